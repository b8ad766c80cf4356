//! The commands that show and undo earlier changes.

pub(in crate::commands) mod approval;
pub(crate) mod changes;
pub(crate) mod versions;
