//! The arguments of `cp` and `mv`.

use super::{RawBytes, Trial, raw_bytes_parser};
use clap::Args;
use tenure_shell::completion::key_completer;
use tenure_shell::session::fence::Fence;

const COPY_HELP: &str = "\
All keys are written at one revision, or none are. That works for up to 8 MiB, and 10,000 keys for cp or 5,000 for mv. \
Values and content types are kept, and the copy of a secret is secret. History stays with the old names.

Exit codes: 3 if SOURCE does not exist; 4 if DESTINATION exists, if another client changed SOURCE in the meantime, \
or if a lock, permit or leadership that the write requires is not held.";

#[derive(Debug, Args)]
#[command(after_help = COPY_HELP)]
pub(crate) struct CopyArgs {
    /// Key to copy or move; with a trailing slash, all keys under that prefix
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "SOURCE")]
    pub(crate) source: RawBytes,
    /// New key or prefix. With a trailing slash, a single key is placed under it and keeps the last part of its name
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "DESTINATION")]
    pub(crate) destination: RawBytes,
    /// Treat SOURCE and DESTINATION as prefixes, even without a trailing slash
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Write even if DESTINATION exists: keys with the same name are replaced, and other keys are kept
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Include keys that have a TTL or a lease; the new keys never expire
    #[arg(long)]
    pub(crate) drop_leases: bool,
    #[command(flatten)]
    pub(crate) trial: Trial,
    #[command(flatten)]
    pub(crate) fence: Fence,
}
