//! The arguments of the commands that read and write keys.

use super::shared::{RawBytes, ReadFrom, Retry, Trial, raw_bytes_parser};
use crate::cli::completion::key_completer;
use crate::cli::fence::Fence;
use crate::model::KeyPattern;
use crate::node::config::parse;
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser as _, ValueParser};
use std::path::PathBuf;
use std::time::Duration;

/// A key, or with `--prefix` everything that begins with it. `--prefix P` and `P --prefix` are the same.
#[derive(Debug, Args)]
pub(in crate::cli) struct Target {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY", required_unless_present = "prefix")]
    pub(in crate::cli) key: Option<RawBytes>,
    /// Apply the command to all keys with this prefix
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", num_args = 0..=1)]
    pub(in crate::cli) prefix: Option<Option<RawBytes>>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Get {
    #[command(flatten)]
    pub(in crate::cli) target: Target,
    #[command(flatten)]
    pub(in crate::cli) read: ReadFrom,
    /// Also show revisions, version and content type
    #[arg(long, conflicts_with = "prefix")]
    pub(in crate::cli) meta: bool,
    /// If the key does not exist, wait up to this long for it to be created
    #[arg(short, long, value_name = "DURATION", value_parser = parse::duration, conflicts_with_all = ["prefix", "rev"])]
    pub(in crate::cli) wait: Option<Duration>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Put {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// The value; `-` (or nothing) reads standard input, `@FILE` reads a file
    #[arg(value_parser = raw_bytes_parser(), value_name = "VALUE|-|@FILE", allow_negative_numbers = true)]
    pub(in crate::cli) value: Option<RawBytes>,
    /// Write only if the key was last changed at this revision; 0 means that the key must not exist
    #[arg(long, value_name = "REVISION")]
    pub(in crate::cli) cas: Option<u64>,
    /// Write only if the key does not exist
    #[arg(long, conflicts_with = "cas")]
    pub(in crate::cli) create: bool,
    /// Media type to store and return with the value, such as application/json
    #[arg(long, value_name = "TYPE")]
    pub(in crate::cli) content_type: Option<String>,
    /// Delete the key after this time; it never expires early
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) ttl: Option<Duration>,
    /// Attach the key to this lease, so that it is deleted when the lease expires or is revoked
    #[arg(long, value_name = "ID", conflicts_with = "ttl")]
    pub(in crate::cli) lease: Option<String>,
    /// Keep the key's current TTL or lease
    #[arg(long, conflicts_with_all = ["ttl", "lease"])]
    pub(in crate::cli) keep_ttl: bool,
    #[command(flatten)]
    pub(in crate::cli) trial: Trial,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Del {
    #[command(flatten)]
    pub(in crate::cli) target: OptionalTarget,
    /// Delete all keys
    #[arg(long, conflicts_with_all = ["key", "prefix"])]
    pub(in crate::cli) all: bool,
    /// Delete only if the key was last changed at this revision
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["prefix", "all"])]
    pub(in crate::cli) cas: Option<u64>,
    /// Delete nothing; show which keys would be deleted and who watches them
    #[arg(long)]
    pub(in crate::cli) dry_run: bool,
    /// Do not ask for confirmation before deleting many keys
    #[arg(short, long)]
    pub(in crate::cli) yes: bool,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}

/// As `Target`, where something else may stand in for it.
#[derive(Debug, Args)]
pub(in crate::cli) struct OptionalTarget {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY", required_unless_present_any = ["prefix", "all"])]
    pub(in crate::cli) key: Option<RawBytes>,
    /// Apply the command to all keys with this prefix
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", num_args = 0..=1)]
    pub(in crate::cli) prefix: Option<Option<RawBytes>>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Ls {
    /// List the keys with this prefix
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX")]
    pub(in crate::cli) prefix: Option<RawBytes>,
    /// Search all levels for keys like '*color*'. The whole key must match: * is any text, ? is one character
    #[arg(long = "match", value_name = "PATTERN", value_parser = key_pattern_parser())]
    pub(in crate::cli) pattern: Option<KeyPattern>,
    /// List the keys at all levels, not only the next one
    #[arg(short, long)]
    pub(in crate::cli) recursive: bool,
    /// Leave values out of JSON output
    #[arg(long)]
    pub(in crate::cli) keys: bool,
    /// Print only the number of keys
    #[arg(long, conflicts_with_all = ["long", "keys", "recursive"])]
    pub(in crate::cli) count: bool,
    /// Also show each key's revision, version, size and content type
    #[arg(short, long)]
    pub(in crate::cli) long: bool,
    /// Keep watching for changes: redraw the list on a terminal, otherwise print one line per change
    #[arg(short, long, conflicts_with_all = ["count", "rev"])]
    pub(in crate::cli) watch: bool,
    #[command(flatten)]
    pub(in crate::cli) read: ReadFrom,
}

fn key_pattern_parser() -> ValueParser {
    OsStringValueParser::new().try_map(|text| KeyPattern::parse(text.as_encoded_bytes())).into()
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Edit {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Txn {
    /// File with the transaction as JSON: `{"if":[…],"then":[…],"else":[…]}`; `-` reads standard input
    #[arg(short, long, value_name = "FILE|-", default_value = "-")]
    pub(in crate::cli) file: PathBuf,
    /// Prompt for conditions and operations line by line, as etcdctl does
    #[arg(short, long, conflicts_with = "file")]
    pub(in crate::cli) interactive: bool,
    /// Exit with code 4 if the transaction's conditions are not met
    #[arg(long)]
    pub(in crate::cli) strict: bool,
    #[command(flatten)]
    pub(in crate::cli) trial: Trial,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Incr {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// Amount to add; may be negative
    #[arg(value_name = "BY", default_value_t = 1, allow_negative_numbers = true)]
    pub(in crate::cli) by: i64,
    /// Fail if the counter would fall below this value
    #[arg(long, allow_negative_numbers = true)]
    pub(in crate::cli) min: Option<i64>,
    /// Fail if the counter would rise above this value
    #[arg(long, allow_negative_numbers = true)]
    pub(in crate::cli) max: Option<i64>,
    /// Value to start from if the counter does not exist [default: 0]
    #[arg(long, allow_negative_numbers = true)]
    pub(in crate::cli) initial: Option<i64>,
    /// Set the counter to --min or --max instead of failing if it would go past them
    #[arg(long)]
    pub(in crate::cli) clamp: bool,
    /// Delete the counter this long after its last increment
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) ttl: Option<Duration>,
    #[command(flatten)]
    pub(in crate::cli) trial: Trial,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Ratelimit {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// Number of permits allowed in each --per period
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..), required_unless_present = "reset")]
    pub(in crate::cli) limit: Option<u64>,
    /// Period over which --limit permits are refilled, such as 1m
    #[arg(long, value_name = "DURATION", value_parser = parse::duration, required_unless_present = "reset")]
    pub(in crate::cli) per: Option<Duration>,
    /// Maximum number of permits available at once [default: the value of --limit]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) burst: Option<u64>,
    /// Number of permits to take
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) cost: u64,
    /// Show the available permits without taking any
    #[arg(long, conflicts_with_all = ["cost", "reset"])]
    pub(in crate::cli) peek: bool,
    /// Refill all permits of the rate limit
    #[arg(long, conflicts_with_all = ["cost", "limit", "per", "burst"])]
    pub(in crate::cli) reset: bool,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}
