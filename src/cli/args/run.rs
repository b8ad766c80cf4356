//! The arguments of `run`.

use super::shared::{RawBytes, raw_bytes_parser};
use crate::cli::completion::key_completer;
use crate::node::config::parse;
use clap::Args;
use std::ffi::OsString;
use std::time::Duration;

const RUN_HELP: &str = "\
Names are those of `tenure get -o env`: with --prefix app/, the key app/db/host becomes DB_HOST. They replace inherited \
variables of the same name. COMMAND is not started if two keys of one prefix give the same name, if a value is not text \
or is longer than 100 kB, or if all together are longer than 1 MB. With --restart, such a change or an outage is \
reported, and COMMAND keeps running with the environment that it has.

Signals are passed on to COMMAND, and tenure exits when COMMAND does.

Exit codes: that of COMMAND; 125 if the keys cannot be read or make no environment, 126 and 127 if COMMAND cannot be run.";

#[derive(Debug, Args)]
#[command(after_help = RUN_HELP)]
pub(in crate::cli) struct RunArgs {
    /// Keys that begin with this become variables; may be given again, and later prefixes override earlier ones
    #[arg(long = "prefix", value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", required = true)]
    pub(in crate::cli) prefixes: Vec<RawBytes>,
    /// Stop COMMAND and start it again whenever its environment changes
    #[arg(long)]
    pub(in crate::cli) restart: bool,
    /// Restart once there was no change for this long, or after ten times as long if changes keep coming
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = parse::duration, requires = "restart")]
    pub(in crate::cli) debounce: Duration,
    /// How long COMMAND has after SIGTERM before it is killed, on a restart or when tenure is killed
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse::duration)]
    pub(in crate::cli) grace: Duration,
    /// Run this, without a shell
    #[arg(last = true, value_name = "COMMAND", required = true)]
    pub(in crate::cli) command: Vec<OsString>,
}
