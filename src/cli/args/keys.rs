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
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY", required_unless_present = "prefix")]
    pub(in crate::cli) key: Option<RawBytes>,
    /// Everything that begins with this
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
    /// Wait this long for the key to appear
    #[arg(short, long, value_name = "DURATION", value_parser = parse::duration, conflicts_with_all = ["prefix", "rev"])]
    pub(in crate::cli) wait: Option<Duration>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Put {
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// The value; `-` (or nothing) reads standard input, `@FILE` reads a file
    #[arg(value_parser = raw_bytes_parser(), value_name = "VALUE|-|@FILE", allow_negative_numbers = true)]
    pub(in crate::cli) value: Option<RawBytes>,
    /// Only if the key's revision is this; 0: only if there is no such key
    #[arg(long, value_name = "REVISION")]
    pub(in crate::cli) cas: Option<u64>,
    /// Only if there is no such key
    #[arg(long, conflicts_with = "cas")]
    pub(in crate::cli) create: bool,
    /// Stored with the value and given back with it
    #[arg(long, value_name = "TYPE")]
    pub(in crate::cli) content_type: Option<String>,
    /// Delete the key when this time has passed; never early
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) ttl: Option<Duration>,
    /// Attach the key to this lease: it goes when the lease ends
    #[arg(long, value_name = "ID", conflicts_with = "ttl")]
    pub(in crate::cli) lease: Option<String>,
    /// Leave the key's TTL or lease as it is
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
    /// Every key
    #[arg(long, conflicts_with_all = ["key", "prefix"])]
    pub(in crate::cli) all: bool,
    /// Only if the key's revision is this
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["prefix", "all"])]
    pub(in crate::cli) cas: Option<u64>,
    /// Only say which keys would go, and who watches them
    #[arg(long)]
    pub(in crate::cli) dry_run: bool,
    /// Do not ask before deleting many keys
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
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY", required_unless_present_any = ["prefix", "all"])]
    pub(in crate::cli) key: Option<RawBytes>,
    /// Everything that begins with this
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", num_args = 0..=1)]
    pub(in crate::cli) prefix: Option<Option<RawBytes>>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Ls {
    /// List what begins with this
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX")]
    pub(in crate::cli) prefix: Option<RawBytes>,
    /// Search all levels for keys like '*color*'. The whole key must match: * is any text, ? is one character
    #[arg(long = "match", value_name = "PATTERN", value_parser = key_pattern_parser())]
    pub(in crate::cli) pattern: Option<KeyPattern>,
    /// All levels at once
    #[arg(short, long)]
    pub(in crate::cli) recursive: bool,
    /// Leave values out of JSON
    #[arg(long)]
    pub(in crate::cli) keys: bool,
    /// Only count
    #[arg(long, conflicts_with_all = ["long", "keys", "recursive"])]
    pub(in crate::cli) count: bool,
    /// With revision, version, size and content type
    #[arg(short, long)]
    pub(in crate::cli) long: bool,
    /// Go on showing what changes: on a terminal the listing anew, otherwise a line for each change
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
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Txn {
    /// The transaction as JSON: `{"if":[…],"then":[…],"else":[…]}`; `-` is standard input
    #[arg(short, long, value_name = "FILE|-", default_value = "-")]
    pub(in crate::cli) file: PathBuf,
    /// Ask for compares and operations line by line, as etcdctl does
    #[arg(short, long, conflicts_with = "file")]
    pub(in crate::cli) interactive: bool,
    /// Fail with exit code 4 if the compares do not hold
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
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// What to add; may be negative
    #[arg(value_name = "BY", default_value_t = 1, allow_negative_numbers = true)]
    pub(in crate::cli) by: i64,
    /// Never let it fall below this
    #[arg(long, allow_negative_numbers = true)]
    pub(in crate::cli) min: Option<i64>,
    /// Never let it rise above this
    #[arg(long, allow_negative_numbers = true)]
    pub(in crate::cli) max: Option<i64>,
    /// What a missing counter starts from
    #[arg(long, allow_negative_numbers = true)]
    pub(in crate::cli) initial: Option<i64>,
    /// Stop at the bound instead of failing
    #[arg(long)]
    pub(in crate::cli) clamp: bool,
    /// Delete the counter when this time has passed since its last addition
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
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// How many permits there are in the time of --per
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..), required_unless_present = "reset")]
    pub(in crate::cli) limit: Option<u64>,
    /// The time in which --limit permits come back
    #[arg(long, value_name = "DURATION", value_parser = parse::duration, required_unless_present = "reset")]
    pub(in crate::cli) per: Option<Duration>,
    /// How many can be had at once [default: the limit]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) burst: Option<u64>,
    /// How many to take
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) cost: u64,
    /// Only look
    #[arg(long, conflicts_with_all = ["cost", "reset"])]
    pub(in crate::cli) peek: bool,
    /// Make it full again
    #[arg(long, conflicts_with_all = ["cost", "limit", "per", "burst"])]
    pub(in crate::cli) reset: bool,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}
