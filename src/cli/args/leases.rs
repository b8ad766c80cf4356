//! The arguments of `ttl` and `lease`.

use super::shared::{RawBytes, Retry, Trial, raw_bytes_parser};
use crate::cli::completion::key_completer;
use crate::cli::fence::Fence;
use crate::node::config::parse;
use clap::builder::{OsStringValueParser, TypedValueParser, ValueParser};
use clap::{Args, Subcommand};
use std::ffi::OsString;
use std::time::Duration;

#[derive(Debug, Args)]
pub(in crate::cli) struct Ttl {
    /// The key, byte for byte
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(in crate::cli) key: RawBytes,
    /// Give it this long from now on; no new revision, no watcher wakes
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) set: Option<Duration>,
    /// Make it stay
    #[arg(long, conflicts_with = "set")]
    pub(in crate::cli) clear: bool,
    #[command(flatten)]
    pub(in crate::cli) trial: Trial,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum LeaseCommand {
    /// Grant a lease and print its id
    Grant(LeaseGrant),
    /// List leases
    Ls(LeaseLs),
    /// Show a lease
    Get(LeaseGet),
    /// Give a lease its whole TTL again
    Keepalive(LeaseId),
    /// Keep a lease alive until this command ends, or while another runs; then revoke it
    Hold(Box<LeaseHold>),
    /// End a lease and delete its keys
    Revoke(LeaseRevoke),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct LeaseGrant {
    /// Its time to live, such as 15s
    #[arg(value_name = "TTL", value_parser = parse::duration)]
    pub(in crate::cli) ttl: Duration,
    /// What people call it
    #[arg(long)]
    pub(in crate::cli) name: Option<String>,
    /// Its id, 1 to 16 hexadecimal digits; a random one by default
    #[arg(long)]
    pub(in crate::cli) id: Option<String>,
    /// A JSON object to note with it
    #[arg(long, value_name = "JSON")]
    pub(in crate::cli) metadata: Option<String>,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    #[command(flatten)]
    pub(in crate::cli) retry: Retry,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct LeaseLs {
    /// Only leases whose name begins with this
    #[arg(value_name = "PREFIX")]
    pub(in crate::cli) prefix: Option<String>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct LeaseGet {
    #[command(flatten)]
    pub(in crate::cli) lease: LeaseId,
    /// Also list its keys
    #[arg(long)]
    pub(in crate::cli) keys: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct LeaseId {
    /// The lease's id
    #[arg(value_name = "ID")]
    pub(in crate::cli) id: String,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct LeaseRevoke {
    #[command(flatten)]
    pub(in crate::cli) lease: LeaseId,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}

const HOLD_HELP: &str = "\
With COMMAND the lease lives while that runs. Without an ID it is a new one; TENURE_LEASE tells COMMAND which, and `tenure put --lease` \
hangs keys on it. If members could not be reached for longer than its TTL, it is granted again with its --put keys. \
If this command is killed, COMMAND is stopped.

  tenure lease hold --put workers/7=busy -- ./worker

Exit codes: that of COMMAND; 125 if the lease cannot be had, 126 and 127 if COMMAND cannot be run.";

#[derive(Debug, Args)]
#[command(after_help = HOLD_HELP)]
pub(in crate::cli) struct LeaseHold {
    /// The lease's id
    #[arg(value_name = "ID", required_unless_present = "command")]
    pub(in crate::cli) id: Option<String>,
    /// Do not revoke it at the end: it runs out by itself
    #[arg(long)]
    pub(in crate::cli) keep: bool,
    /// Time between renewals; a third of the TTL by default
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) every: Option<Duration>,
    /// Of a new lease: how long it lives while no member can be reached [default: 15s]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration, requires = "command", conflicts_with = "id")]
    pub(in crate::cli) ttl: Option<Duration>,
    /// Store this with the lease; may be given again
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value_parser(), requires = "command")]
    pub(in crate::cli) put: Vec<KeyValueArg>,
    /// Between SIGTERM and SIGKILL for COMMAND if this command is killed
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration, requires = "command")]
    pub(in crate::cli) grace: Duration,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    /// Run this, without a shell
    #[arg(last = true, value_name = "COMMAND")]
    pub(in crate::cli) command: Vec<OsString>,
}

/// A key and its value, byte for byte.
#[derive(Debug, Clone)]
pub(in crate::cli) struct KeyValueArg {
    pub(in crate::cli) key: Vec<u8>,
    pub(in crate::cli) value: Vec<u8>,
}

fn key_value_parser() -> ValueParser {
    let split = |text: OsString| {
        let bytes = text.into_encoded_bytes();
        match bytes.iter().position(|byte| *byte == b'=') {
            Some(at @ 1..) => Ok(KeyValueArg { key: bytes[..at].to_vec(), value: bytes[at + 1..].to_vec() }),
            _ => Err("expected KEY=VALUE"),
        }
    };
    OsStringValueParser::new().try_map(split).into()
}
