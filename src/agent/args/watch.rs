//! The arguments of `watch`.

use clap::{Args, ValueEnum};
use rustix::process::Signal;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use tenure_env::parse_duration;
use tenure_shell::args::{RawBytes, parse_signal_name, raw_bytes_parser};
use tenure_shell::completion::key_completer;
use tenure_shell::parse_time::RevisionOrTime;

/// The value of a `--prefix` that has none. No argument can contain this character.
pub const BARE_PREFIX: &str = "\0";

#[derive(Debug, Args)]
#[command(after_help = WATCH_HELP)]
pub struct Watch {
    /// Keys to watch, exactly as typed; with a bare `--prefix`, they are treated as prefixes [default: all keys]
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub keys: Vec<RawBytes>,
    /// Watch all keys with this prefix; may be repeated
    #[arg(long = "prefix", value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", num_args = 0..=1, default_missing_value = BARE_PREFIX)]
    pub prefixes: Vec<RawBytes>,
    /// Start with the changes after this revision or time, instead of now
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub after: Option<RevisionOrTime>,
    /// Report the current keys first, then their changes
    #[arg(long)]
    pub initial: bool,
    /// Report only changes of these types: `put`, `delete` [default: both]
    #[arg(long, value_name = "TYPE,…", value_delimiter = ',')]
    pub types: Vec<ChangeType>,
    /// Include the key's previous value with each change
    #[arg(long)]
    pub prev: bool,
    /// Save the last revision seen in this file, and resume after it on the next run. If COMMAND fails, tenure exits
    /// with its exit code, and the next run repeats all changes of that revision
    ///
    /// FILE.store records which store the revision is from.
    #[arg(long, value_name = "FILE")]
    pub checkpoint: Option<PathBuf>,
    /// How to run COMMAND: `each` (once per change), `latest` (for the newest change only), `restart` (keep it running
    /// and restart it on changes), or `signal=HUP` (keep it running and send it that signal on changes)
    #[arg(long, value_name = "MODE", default_value = "each", value_parser = RunMode::parse, requires = "command")]
    pub mode: RunMode,
    /// Unless --mode is `each`: wait until the keys have not changed for this long before running, restarting or
    /// signalling COMMAND
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = parse_duration, requires = "command")]
    pub debounce: Duration,
    /// When tenure stops COMMAND: how long it has to exit after SIGTERM before it gets SIGKILL
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration, requires = "command")]
    pub grace: Duration,
    /// Give COMMAND the values only on standard input, so that they may be large or binary
    #[arg(long, requires = "command")]
    pub stdin_only: bool,
    /// Command to run on changes, without a shell
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

const WATCH_HELP: &str = "\
COMMAND gets TENURE_EVENT (put or delete), TENURE_KEY, TENURE_REVISION, TENURE_VALUE and TENURE_PREV_VALUE \
as environment variables, and the event as JSON on standard input. If a value has a NUL or more than 100 kB, the watch \
fails, unless you give --stdin-only.
Modes:
  each         run COMMAND once for each change, one at a time (the default)
  latest       run COMMAND for the newest change; changes during a run cause one more run
  restart      start COMMAND, and restart it on each change
  signal=HUP   start COMMAND, send it this signal on each change, and exit when it exits
When interrupted, tenure stops COMMAND and exits with 130 (SIGINT) or 143 (SIGTERM).";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ChangeType {
    Put,
    Delete,
}

impl ChangeType {
    pub fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Delete => "delete",
        }
    }
}

/// How `watch` runs its command when changes arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunMode {
    Each,
    Latest,
    Restart,
    Signal(Signal),
}

impl RunMode {
    fn parse(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            None if text == "each" => Ok(Self::Each),
            None if text == "latest" => Ok(Self::Latest),
            None if text == "restart" => Ok(Self::Restart),
            Some(("signal", name)) => parse_signal_name(name).map(Self::Signal),
            _ => Err("expected each, latest, restart or signal=NAME".to_owned()),
        }
    }
}
