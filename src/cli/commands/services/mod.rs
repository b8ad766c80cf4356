//! The commands that register services and find them.

pub(in crate::commands) mod absent;
pub(crate) mod discover;
pub(crate) mod dns;
pub(in crate::commands) mod lost;
pub(crate) mod maintenance;
pub(crate) mod register;
