//! The commands that register services and find them.

pub(crate) mod absent;
pub(crate) mod discover;
pub(crate) mod dns;
pub(crate) mod lost;
pub(crate) mod maintenance;
pub(crate) mod register;
