//! The commands that read, write and follow keys.

pub(in crate::commands) mod cache_file;
pub(crate) mod copy;
pub(crate) mod edit;
pub(super) mod follow;
pub(super) mod pages;
pub(crate) mod read;
pub(crate) mod run;
pub(crate) mod txn;
mod txn_prompt;
pub(crate) mod watch;
pub(crate) mod write;
