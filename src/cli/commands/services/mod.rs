//! The commands that register services and find them.

pub(crate) mod discover;
pub(crate) mod dns;
pub(crate) mod register;
