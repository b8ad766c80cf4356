//! The arguments of `ttl` and `lease`.

use super::{RawBytes, Retry, Trial, raw_bytes_parser};
use clap::builder::{OsStringValueParser, TypedValueParser, ValueParser};
use clap::{Args, Subcommand};
use std::ffi::OsString;
use std::time::Duration;
use tenure_env::parse_duration;
use tenure_shell::completion::key_completer;
use tenure_shell::session::fence::Fence;

#[derive(Debug, Args)]
pub(crate) struct Ttl {
    /// The key, exactly as typed
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "KEY")]
    pub(crate) key: RawBytes,
    /// Expire the key this long from now; this creates no revision and notifies no watchers
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) set: Option<Duration>,
    /// Remove the TTL, so that the key never expires
    #[arg(long, conflicts_with = "set")]
    pub(crate) clear: bool,
    #[command(flatten)]
    pub(crate) trial: Trial,
    #[command(flatten)]
    pub(crate) fence: Fence,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaseCommand {
    /// Grant a lease and print its id
    Grant(LeaseGrant),
    /// List leases
    Ls(LeaseLs),
    /// Show a lease and its remaining time
    #[command(name = "show")]
    Get(LeaseGet),
    /// Renew a lease once, resetting it to its full TTL
    Keepalive(LeaseId),
    /// Keep renewing a lease until interrupted, or while a command runs; then revoke the lease
    Hold(Box<LeaseHold>),
    /// Revoke a lease and delete its keys
    Revoke(LeaseRevoke),
}

#[derive(Debug, Args)]
pub(crate) struct LeaseGrant {
    /// How long the lease lasts unless it is renewed, such as 15s
    #[arg(value_name = "TTL", value_parser = parse_duration)]
    pub(crate) ttl: Duration,
    /// Human-readable name for the lease
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Id for the lease, 1 to 16 hexadecimal digits [default: random]
    #[arg(long)]
    pub(crate) id: Option<String>,
    /// JSON object to store with the lease
    #[arg(long, value_name = "JSON")]
    pub(crate) metadata: Option<String>,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

#[derive(Debug, Args)]
pub(crate) struct LeaseLs {
    /// List only leases whose name has this prefix
    #[arg(value_name = "PREFIX")]
    pub(crate) prefix: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct LeaseGet {
    #[command(flatten)]
    pub(crate) lease: LeaseId,
    /// Also list the keys attached to the lease
    #[arg(long)]
    pub(crate) keys: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LeaseId {
    /// Id of the lease
    #[arg(value_name = "ID")]
    pub(crate) id: String,
}

#[derive(Debug, Args)]
pub(crate) struct LeaseRevoke {
    #[command(flatten)]
    pub(crate) lease: LeaseId,
    #[command(flatten)]
    pub(crate) fence: Fence,
}

const HOLD_HELP: &str = "\
With COMMAND, the lease is renewed while COMMAND runs. Without ID, a new lease is granted. COMMAND gets the lease \
id in TENURE_LEASE and can attach keys with `tenure put --lease`. If the lease expires or is revoked, \
it is granted again with its --put keys. If tenure is killed, COMMAND is stopped.

  tenure lease hold --put workers/7=busy -- ./worker

Exit codes: that of COMMAND; 125 if the lease cannot be obtained; 126 or 127 if COMMAND cannot be run.";

#[derive(Debug, Args)]
#[command(after_help = HOLD_HELP)]
pub(crate) struct LeaseHold {
    /// Id of the lease to renew; leave it out to grant a new lease for COMMAND
    #[arg(value_name = "ID", required_unless_present = "command")]
    pub(crate) id: Option<String>,
    /// Let the lease expire instead of revoking it on exit
    #[arg(long)]
    pub(crate) keep: bool,
    /// Time between renewals of the lease [default: a third of its TTL]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) every: Option<Duration>,
    /// TTL of a new lease: how long it lasts without a renewal [default: 15s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "command", conflicts_with = "id")]
    pub(crate) ttl: Option<Duration>,
    /// Store this key and attach it to the lease; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value_parser(), requires = "command")]
    pub(crate) put: Vec<KeyValueArg>,
    /// If tenure itself dies, such as by `kill -9`, its warden process sends COMMAND SIGTERM, and SIGKILL after this long
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration, requires = "command")]
    pub(crate) grace: Duration,
    #[command(flatten)]
    pub(crate) fence: Fence,
    /// Command to run while the lease is held, without a shell
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

/// A key and its value, byte for byte.
#[derive(Debug, Clone)]
pub(crate) struct KeyValueArg {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Vec<u8>,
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
