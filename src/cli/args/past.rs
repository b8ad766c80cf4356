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
    /// A key; with a trailing slash, all keys under that prefix
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY|DIR/")]
    pub(in crate::cli) path: Option<RawBytes>,
    /// Apply the command to all keys with this prefix
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", conflicts_with = "path")]
    pub(in crate::cli) prefix: Option<RawBytes>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct History {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// Show what each version changed
    #[arg(long)]
    pub(in crate::cli) diff: bool,
    /// Maximum number of versions to show, newest first
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 100)]
    pub(in crate::cli) limit: u64,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Log {
    #[command(flatten)]
    pub(in crate::cli) below: Below,
    /// Show only changes after this revision, or after a time such as 2h (ago) or 'yesterday 18:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) since: Option<RevisionOrTime>,
    /// Show only changes up to and including this revision or time
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse, conflicts_with = "before")]
    pub(in crate::cli) until: Option<RevisionOrTime>,
    /// Show only changes before this revision or time
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) before: Option<RevisionOrTime>,
    /// Maximum number of changes to show, newest first
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) limit: u64,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Diff {
    #[command(flatten)]
    pub(in crate::cli) below: Below,
    /// Revision or time to compare from, such as 1h (ago) or 'yesterday 9:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse, required_unless_present = "with")]
    pub(in crate::cli) from: Option<RevisionOrTime>,
    /// Revision or time to compare to [default: now]
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) to: Option<RevisionOrTime>,
    /// Compare with the same keys in this namespace, instead of with an earlier time
    #[arg(long, value_name = "NAMESPACE", value_parser = NonEmptyStringValueParser::new(), conflicts_with_all = ["from", "to"])]
    pub(in crate::cli) with: Option<String>,
    /// Show only the keys that differ, not their values
    #[arg(long)]
    pub(in crate::cli) keys: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Revert {
    #[command(flatten)]
    pub(in crate::cli) below: Below,
    /// Revert all keys
    #[arg(long, conflicts_with_all = ["path", "prefix"])]
    pub(in crate::cli) all: bool,
    /// Revision or time to revert to, such as 1h (ago) or 'yesterday 9:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) to: RevisionOrTime,
    /// Also revert keys that are attached to leases, such as those of locks and services
    #[arg(long)]
    pub(in crate::cli) leased: bool,
    /// Only show what would change
    #[arg(long)]
    pub(in crate::cli) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(in crate::cli) yes: bool,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Undelete {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}
