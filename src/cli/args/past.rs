//! The arguments of the commands that show and undo changes.

use super::{Exclusions, RawBytes, Retry, Reveal, SecretsChoice, raw_bytes_parser};
use clap::Args;
use tenure_shell::completion::key_completer;
use tenure_shell::parse_time::RevisionOrTime;
use tenure_shell::session::fence::Fence;

/// A key, or with a slash at its end everything below it; or any other prefix.
#[derive(Debug, Args)]
pub(crate) struct Below {
    /// A key; with a trailing slash, all keys under that prefix
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY|DIR/")]
    pub(crate) path: Option<RawBytes>,
    /// Apply the command to all keys with this prefix
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", conflicts_with = "path")]
    pub(crate) prefix: Option<RawBytes>,
}

#[derive(Debug, Args)]
pub(crate) struct History {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    /// Show what each version changed
    #[arg(long)]
    pub(crate) diff: bool,
    /// Maximum number of versions to show, newest first
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 100)]
    pub(crate) limit: u64,
    #[command(flatten)]
    pub(crate) secrets: Reveal,
}

#[derive(Debug, Args)]
pub(crate) struct Log {
    #[command(flatten)]
    pub(crate) below: Below,
    /// Show only changes after this revision, or after a time such as 2h (ago) or 'yesterday 18:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(crate) since: Option<RevisionOrTime>,
    /// Show only changes up to and including this revision or time
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse, conflicts_with = "before")]
    pub(crate) until: Option<RevisionOrTime>,
    /// Show only changes before this revision or time
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(crate) before: Option<RevisionOrTime>,
    /// Maximum number of changes to show, newest first
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: u64,
    #[command(flatten)]
    pub(crate) secrets: Reveal,
}

#[derive(Debug, Args)]
pub(crate) struct Diff {
    #[command(flatten)]
    pub(crate) below: Below,
    /// Revision or time to compare from, such as 1h (ago) or 'yesterday 9:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse, required_unless_present = "with")]
    pub(crate) from: Option<RevisionOrTime>,
    /// Revision or time to compare to [default: now]
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(crate) to: Option<RevisionOrTime>,
    /// Compare with the same keys in this namespace, instead of with an earlier time
    #[arg(long, value_name = "NAMESPACE", conflicts_with_all = ["from", "to"])]
    pub(crate) with: Option<String>,
    /// Show only the keys that differ, not their values
    #[arg(long)]
    pub(crate) keys: bool,
    /// Exit with 4 if there are differences
    #[arg(long)]
    pub(crate) exit_code: bool,
    #[command(flatten)]
    pub(crate) secrets: Reveal,
}

#[derive(Debug, Args)]
pub(crate) struct Revert {
    #[command(flatten)]
    pub(crate) below: Below,
    /// Revert all keys
    #[arg(long, conflicts_with_all = ["path", "prefix"])]
    pub(crate) all: bool,
    /// Revision or time to revert to, such as 1h (ago) or 'yesterday 9:00'
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(crate) to: RevisionOrTime,
    #[command(flatten)]
    pub(crate) exclusions: Exclusions,
    /// Also revert keys that are attached to leases, such as those of locks and services
    #[arg(long)]
    pub(crate) leased: bool,
    #[command(flatten)]
    pub(crate) inclusion: SecretsChoice,
    /// Only show what would change
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation. Without a terminal, nothing is changed unless you give this
    #[arg(short, long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) secrets: Reveal,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

#[derive(Debug, Args)]
pub(crate) struct Undelete {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    #[command(flatten)]
    pub(crate) fence: Fence,
}
