//! The arguments of the commands that read and write keys.

use super::{Exclusions, IncludeSecrets, RawBytes, ReadFrom, Retry, Trial, raw_bytes_parser};
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser as _, ValueParser};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use tenure_env::parse_duration;
use tenure_model::KeyPattern;
use tenure_shell::completion::key_completer;
use tenure_shell::formats::manifest::parse_object_name;
use tenure_shell::session::fence::Fence;

/// A key, or with `--prefix` everything that begins with it. `--prefix P` and `P --prefix` are the same.
#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY", required_unless_present = "range")]
    pub(crate) key: Option<RawBytes>,
    /// Apply the command to all keys with this prefix
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", num_args = 0..=1, group = "range")]
    pub(crate) prefix: Option<Option<RawBytes>>,
    /// Apply the command to all keys
    #[arg(long, conflicts_with = "key", group = "range")]
    pub(crate) all: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Get {
    #[command(flatten)]
    pub(crate) target: Target,
    #[command(flatten)]
    pub(crate) read: ReadFrom,
    /// Also show revisions, version and content type
    #[arg(long, conflicts_with_all = ["prefix", "all"])]
    pub(crate) meta: bool,
    /// If the key does not exist, wait up to this long for it to be created
    #[arg(short, long, value_name = "DURATION", value_parser = parse_duration, conflicts_with_all = ["prefix", "all", "rev"])]
    pub(crate) wait: Option<Duration>,
    /// With --prefix: print nested YAML, or JSON with -o json, which `tenure apply` reads back. Secret keys are skipped
    #[arg(long, requires = "range", conflicts_with_all = ["meta", "wait"])]
    pub(crate) tree: bool,
    /// With --prefix: print a ConfigMap with this name for `kubectl apply`, and a Secret for the secret keys
    #[arg(long, value_name = "NAME", value_parser = parse_object_name, requires = "range", conflicts_with_all = ["meta", "wait", "tree"])]
    pub(crate) manifest: Option<String>,
    /// With -o env: name the variables as Spring does, with one for each item of a list, such as HOSTS_0. With
    /// -o properties, each item always has its own line
    #[arg(long, conflicts_with_all = ["tree", "manifest"])]
    pub(crate) indexed_lists: bool,
    /// With --tree, --manifest or -o env, yaml or properties: succeed even if the prefix has no keys
    #[arg(long, requires = "range")]
    pub(crate) allow_empty: bool,
    #[command(flatten)]
    pub(crate) exclusions: Exclusions,
    #[command(flatten)]
    pub(crate) inclusion: IncludeSecrets,
}

#[derive(Debug, Args)]
pub(crate) struct Patch {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    /// The fields to set, such as '{"pool":25}'; null removes a field. `-` reads standard input, `@FILE` reads a file
    #[arg(value_parser = raw_bytes_parser(), value_name = "JSON|-|@FILE")]
    pub(crate) patch: RawBytes,
    /// Write only if the key was last changed at this revision
    #[arg(long, value_name = "REVISION")]
    pub(crate) cas: Option<u64>,
    #[command(flatten)]
    pub(crate) trial: Trial,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

#[derive(Debug, Args)]
pub(crate) struct Put {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    /// The value; `-` reads standard input, `@FILE` reads a file. After `--`, it is stored exactly as typed
    #[arg(value_parser = raw_bytes_parser(), value_name = "VALUE|-|@FILE", allow_negative_numbers = true)]
    pub(crate) value: Option<RawBytes>,
    #[arg(skip)]
    pub(crate) separator: Option<Separator>,
    /// Write only if the key was last changed at this revision; 0 means that the key must not exist
    #[arg(long, value_name = "REVISION")]
    pub(crate) cas: Option<u64>,
    /// Write only if the key does not exist
    #[arg(long, conflicts_with = "cas")]
    pub(crate) create: bool,
    /// Media type to store and return with the value, such as application/json
    #[arg(long, value_name = "TYPE")]
    pub(crate) content_type: Option<String>,
    /// Delete the key after this time; it never expires early
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) ttl: Option<Duration>,
    /// Attach the key to this lease, so that it is deleted when the lease expires or is revoked
    #[arg(long, value_name = "ID", conflicts_with = "ttl")]
    pub(crate) lease: Option<String>,
    /// Keep the key's current TTL or lease
    #[arg(long, conflicts_with_all = ["ttl", "lease"])]
    pub(crate) keep_ttl: bool,
    #[command(flatten)]
    pub(crate) trial: Trial,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

/// Where the `--` of a `put` stands. Clap does not record that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Separator {
    BeforeKey,
    BeforeValue,
}

impl Separator {
    /// No option can follow a `--`, so the value is then the last argument.
    pub(crate) fn find(arguments: &[OsString], key: &RawBytes) -> Option<Self> {
        match arguments {
            [.., dashes, typed_key, _] if dashes == "--" && typed_key.as_encoded_bytes() == key.0 => {
                Some(Self::BeforeKey)
            }
            [.., dashes, _] if dashes == "--" => Some(Self::BeforeValue),
            _ => None,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Del {
    #[command(flatten)]
    pub(crate) target: Target,
    /// Delete only if the key was last changed at this revision
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["prefix", "all"])]
    pub(crate) cas: Option<u64>,
    /// Delete nothing; show which keys would be deleted and who watches them
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation before deleting many keys. Without a terminal, --all needs this
    #[arg(short, long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

#[derive(Debug, Args)]
pub(crate) struct Ls {
    /// List the keys with this prefix
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX")]
    pub(crate) prefix: Option<RawBytes>,
    /// Search all levels for keys like '*color*'. The whole key must match: * is any text, ? is one character
    #[arg(long = "match", value_name = "PATTERN", value_parser = key_pattern_parser())]
    pub(crate) pattern: Option<KeyPattern>,
    /// Search all levels for keys whose values contain this text, in the same case. It reads every value
    #[arg(long, value_name = "TEXT", value_parser = raw_bytes_parser(), conflicts_with = "watch")]
    pub(crate) contains: Option<RawBytes>,
    /// List the keys at all levels, not only the next one
    #[arg(short, long)]
    pub(crate) recursive: bool,
    /// Leave values out of JSON output
    #[arg(long)]
    pub(crate) keys: bool,
    /// Print only the number of keys
    #[arg(long, conflicts_with_all = ["long", "keys", "recursive"])]
    pub(crate) count: bool,
    /// Also show each key's revision, version, size and content type
    #[arg(short, long)]
    pub(crate) long: bool,
    /// Keep watching for changes: redraw the list on a terminal, otherwise print one line per change
    #[arg(short, long, conflicts_with_all = ["count", "rev"])]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) read: ReadFrom,
}

fn key_pattern_parser() -> ValueParser {
    OsStringValueParser::new().try_map(|text| KeyPattern::parse(text.as_encoded_bytes())).into()
}

#[derive(Debug, Args)]
pub(crate) struct Edit {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    #[command(flatten)]
    pub(crate) fence: Fence,
}

#[derive(Debug, Args)]
pub(crate) struct Txn {
    /// File with the transaction as JSON: `{"if":[…],"then":[…],"else":[…]}`; `-` reads standard input
    #[arg(short, long, value_name = "FILE|-", default_value = "-")]
    pub(crate) file: PathBuf,
    /// Prompt for conditions and operations line by line, as etcdctl does
    #[arg(short, long, conflicts_with = "file")]
    pub(crate) interactive: bool,
    /// Exit with code 4 if the conditions are not met, even if the transaction has an `else`, which then does not run
    #[arg(long)]
    pub(crate) strict: bool,
    #[command(flatten)]
    pub(crate) trial: Trial,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

#[derive(Debug, Args)]
pub(crate) struct Incr {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    /// Amount to add; may be negative
    #[arg(value_name = "BY", default_value_t = 1, allow_negative_numbers = true)]
    pub(crate) by: i64,
    /// Fail if the counter would fall below this value
    #[arg(long, allow_negative_numbers = true)]
    pub(crate) min: Option<i64>,
    /// Fail if the counter would rise above this value
    #[arg(long, allow_negative_numbers = true)]
    pub(crate) max: Option<i64>,
    /// Value to start from if the counter does not exist [default: 0]
    #[arg(long, allow_negative_numbers = true)]
    pub(crate) initial: Option<i64>,
    /// Set the counter to --min or --max instead of failing if it would go past them
    #[arg(long)]
    pub(crate) clamp: bool,
    /// Delete the counter this long after its last increment
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) trial: Trial,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

#[derive(Debug, Args)]
pub(crate) struct Ratelimit {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    /// Number of permits allowed in each --per period
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..), required_unless_present = "reset")]
    pub(crate) limit: Option<u64>,
    /// Period over which --limit permits are refilled, such as 1m
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, required_unless_present = "reset")]
    pub(crate) per: Option<Duration>,
    /// Maximum number of permits available at once [default: the value of --limit]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) burst: Option<u64>,
    /// Number of permits to take
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) cost: u64,
    /// Show the available permits without taking any
    #[arg(long, conflicts_with_all = ["cost", "reset"])]
    pub(crate) peek: bool,
    /// Refill all permits of the rate limit
    #[arg(long, conflicts_with_all = ["cost", "limit", "per", "burst"])]
    pub(crate) reset: bool,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}
