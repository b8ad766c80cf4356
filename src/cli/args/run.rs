//! The arguments of `run`.

use super::shared::{RawBytes, raw_bytes_parser};
use crate::completion::key_completer;
use crate::node::config::parse;
use clap::Args;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

const RUN_HELP: &str = "\
Variables are named as in `tenure get -o env`: with --prefix app/, the key app/db/host becomes DB_HOST. They \
replace inherited variables of the same name. COMMAND is not started if two keys under one prefix map to the same \
name, if a value is not text or is longer than 100 kB, or if the total exceeds 1 MB. With --restart, such a change \
or an outage is reported, and COMMAND keeps running with its current environment.

Signals are passed on to COMMAND, and tenure exits when COMMAND does.

Exit codes: that of COMMAND; 125 if the keys cannot be read or converted to variables; 126 or 127 if COMMAND cannot \
be run.";

#[derive(Debug, Args)]
#[command(after_help = RUN_HELP)]
pub(crate) struct RunArgs {
    /// Turn the keys with this prefix into environment variables; may be repeated, and later prefixes override earlier
    /// ones
    #[arg(long = "prefix", value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", required = true)]
    pub(crate) prefixes: Vec<RawBytes>,
    /// Keep the case of the keys' names, as TF_VAR_region and http_proxy need
    #[arg(long)]
    pub(crate) keep_case: bool,
    /// Do not start or restart COMMAND if a prefix has no keys
    #[arg(long)]
    pub(crate) fail_if_empty: bool,
    /// Save the variables in this file, and start COMMAND from it if no member responds. Only you can read a new file
    #[arg(long, value_name = "FILE")]
    pub(crate) cache: Option<PathBuf>,
    /// Restart COMMAND whenever its environment changes
    #[arg(long)]
    pub(crate) restart: bool,
    /// With --restart: restart COMMAND once the keys have not changed for this long, or after ten times as long if
    /// changes keep coming
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = parse::duration, requires = "restart")]
    pub(crate) debounce: Duration,
    /// How long COMMAND has to exit after SIGTERM before it gets SIGKILL, on a restart or if tenure itself dies
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse::duration)]
    pub(crate) grace: Duration,
    /// Command to run, without a shell
    #[arg(last = true, value_name = "COMMAND", required = true)]
    pub(crate) command: Vec<OsString>,
}
