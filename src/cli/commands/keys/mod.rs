//! The commands that read and write keys.

pub(crate) mod copy;
pub(super) mod decoded_entry;
pub(crate) mod edit;
pub(crate) mod read;
pub(crate) mod txn;
mod txn_prompt;
pub(crate) mod write;
