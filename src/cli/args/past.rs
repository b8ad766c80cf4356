//! The arguments of the commands that show and undo changes.

use super::shared::{RawBytes, Retry, raw_bytes_parser};
use crate::cli::completion::key_completer;
use crate::cli::fence::Fence;
use crate::cli::when::RevisionOrTime;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;

/// A key, or with a slash at its end everything below it; or any other prefix.
#[derive(Debug, Args)]
pub(in crate::cli) struct Below {
    /// A key, or with a slash at its end everything below it
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY|DIR/")]
    pub(in crate::cli) path: Option<RawBytes>,
    /// Everything that begins with this
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", conflicts_with = "path")]
    pub(in crate::cli) prefix: Option<RawBytes>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct History {
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// Show what each version changed
    #[arg(long)]
    pub(in crate::cli) diff: bool,
    /// How many versions, newest first
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 100)]
    pub(in crate::cli) limit: u64,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Log {
    #[command(flatten)]
    pub(in crate::cli) below: Below,
    /// Only what came after this revision, or after a time such as 2h (ago) or 'yesterday 18:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) since: Option<RevisionOrTime>,
    /// Only what came up to and including this revision or time
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse, conflicts_with = "before")]
    pub(in crate::cli) until: Option<RevisionOrTime>,
    /// Only what came before this revision or time
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) before: Option<RevisionOrTime>,
    /// How many changes, newest first
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) limit: u64,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Diff {
    #[command(flatten)]
    pub(in crate::cli) below: Below,
    /// Since when: a revision, or a time such as 1h or 'yesterday 9:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse, required_unless_present = "with")]
    pub(in crate::cli) from: Option<RevisionOrTime>,
    /// Until when [default: now]
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) to: Option<RevisionOrTime>,
    /// Compare with the same keys in this namespace, instead of with an earlier time
    #[arg(long, value_name = "NAMESPACE", value_parser = NonEmptyStringValueParser::new(), conflicts_with_all = ["from", "to"])]
    pub(in crate::cli) with: Option<String>,
    /// Only name the keys
    #[arg(long)]
    pub(in crate::cli) keys: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Revert {
    #[command(flatten)]
    pub(in crate::cli) below: Below,
    /// Every key
    #[arg(long, conflicts_with_all = ["path", "prefix"])]
    pub(in crate::cli) all: bool,
    /// What it was then: a revision, or a time such as 1h or 'yesterday 9:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) to: RevisionOrTime,
    /// Also keys that hang on leases, as those of locks and of services do
    #[arg(long)]
    pub(in crate::cli) leased: bool,
    /// Only show what would change
    #[arg(long)]
    pub(in crate::cli) dry_run: bool,
    /// Do not ask
    #[arg(short, long)]
    pub(in crate::cli) yes: bool,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Undelete {
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}
