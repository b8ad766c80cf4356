//! The arguments of `watch`.

use super::shared::{RawBytes, parse_signal_name, raw_bytes_parser};
use crate::cli::completion::key_completer;
use crate::cli::when::RevisionOrTime;
use crate::node::config::parse;
use clap::{Args, ValueEnum};
use rustix::process::Signal;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = WATCH_HELP)]
pub(in crate::cli) struct Watch {
    /// Keys to follow, byte for byte; with a bare `--prefix`, what begins with them; without any, every key
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) keys: Vec<RawBytes>,
    /// Follow everything that begins with this; may be given again
    #[arg(long = "prefix", value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", num_args = 0..=1, default_missing_value = "")]
    pub(in crate::cli) prefixes: Vec<RawBytes>,
    /// Begin after this revision or time instead of now
    #[arg(long, value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) after: Option<RevisionOrTime>,
    /// First the present state, then its changes
    #[arg(long)]
    pub(in crate::cli) initial: bool,
    /// Only changes of these types
    #[arg(long, value_name = "TYPE,…", value_delimiter = ',')]
    pub(in crate::cli) types: Vec<ChangeType>,
    /// Also ask for the entry before each change
    #[arg(long)]
    pub(in crate::cli) prev: bool,
    /// Keep the last revision seen in this file, and resume after it
    #[arg(long, value_name = "FILE")]
    pub(in crate::cli) checkpoint: Option<PathBuf>,
    /// How COMMAND follows changes: each, latest, restart or signal=NAME
    #[arg(long, value_name = "MODE", default_value = "each", value_parser = RunMode::parse, requires = "command")]
    pub(in crate::cli) mode: RunMode,
    /// latest, restart, signal: wait until there was no change for this long
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = parse::duration, requires = "command")]
    pub(in crate::cli) debounce: Duration,
    /// How long COMMAND has after SIGTERM before it is killed
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse::duration, requires = "command")]
    pub(in crate::cli) grace: Duration,
    /// Run this, without a shell
    #[arg(last = true, value_name = "COMMAND")]
    pub(in crate::cli) command: Vec<OsString>,
}

const WATCH_HELP: &str = "\
COMMAND gets TENURE_EVENT (put or delete), TENURE_KEY, TENURE_REVISION, TENURE_VALUE and TENURE_PREV_VALUE
in its environment where they fit there (no NUL, at most 100 kB), and the event as JSON on standard input.
Modes:
  each         run it for every change, one after another (the default)
  latest       run it for the newest change; those that come while it runs are one more run
  restart      run it, and stop and start it again with every change
  signal=HUP   run it from the start, and send it this signal with every change; its end is ours
Interrupted, tenure ends COMMAND and exits with 130 (SIGINT) or 143 (SIGTERM).";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum ChangeType {
    Put,
    Delete,
}

impl ChangeType {
    pub(in crate::cli) fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Delete => "delete",
        }
    }
}

/// How `watch` runs its command when changes arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) enum RunMode {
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
            _ => Err("it is each, latest, restart or signal=NAME".to_owned()),
        }
    }
}
