//! The arguments of `cp` and `mv`.

use super::shared::{RawBytes, Trial, raw_bytes_parser};
use crate::cli::completion::key_completer;
use crate::cli::fence::Fence;
use clap::Args;

const COPY_HELP: &str = "\
It is one transaction: all keys are written at one revision, or none is. A transaction holds up to 126 keys, and as many \
bytes as the members' max-request-bytes allows (1536 KiB by default). Values and content types are kept. History stays \
with the old names.

Exit codes: 3 if SOURCE does not exist; 4 if DESTINATION exists, if somebody changed SOURCE meanwhile, or if a fence is \
missing or lost.";

#[derive(Debug, Args)]
#[command(after_help = COPY_HELP)]
pub(in crate::cli) struct CopyArgs {
    /// A key, or with a slash at its end everything below it
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "SOURCE")]
    pub(in crate::cli) source: RawBytes,
    /// The new name; with a slash at its end, a single key goes below it and keeps the last part of its name
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "DESTINATION")]
    pub(in crate::cli) destination: RawBytes,
    /// Take both as prefixes, even without a slash at their end
    #[arg(long)]
    pub(in crate::cli) prefix: bool,
    /// Write even if DESTINATION exists: keys of the same name are replaced, and its other keys stay
    #[arg(long)]
    pub(in crate::cli) overwrite: bool,
    /// Also take keys that have a TTL or a lease; the new keys never expire
    #[arg(long)]
    pub(in crate::cli) drop_leases: bool,
    #[command(flatten)]
    pub(in crate::cli) trial: Trial,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}
