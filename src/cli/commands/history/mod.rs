//! The commands that show and undo earlier changes.

pub(crate) mod changes;
pub(crate) mod versions;
