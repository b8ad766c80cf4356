//! The arguments of `lock`, `sem`, `elect` and `guard`.

mod subcommand_names;

pub(crate) use subcommand_names::*;

use super::{RawBytes, raw_bytes_parser};
use clap::{Args, Subcommand};
use std::ffi::OsString;
use std::time::Duration;
use tenure_env::parse_duration;
use tenure_shell::exit::HELD;

const HOLD_HELP: &str = "\
Your hold on NAME is called a claim. \
COMMAND and every process that it started are stopped if the claim is lost or cannot be renewed in time, or if \
tenure is killed. COMMAND gets these environment variables: TENURE_LOCK_NAME, TENURE_SEMAPHORE_NAME or \
TENURE_ELECTION_NAME; TENURE_FENCING_TOKEN; TENURE_LEASE; and TENURE_FENCE, which makes `tenure` commands and the \
client libraries write only while this claim and all enclosing ones are held.

Exit codes: that of COMMAND; 3 if your claim is deleted while it waits; 5 if another client holds the claim and you \
do not wait for it; 125 if the claim is lost or the cluster is unreachable; 126 or 127 if COMMAND cannot be run. \
Without COMMAND, the usual exit codes apply. Without --once, `elect` stands again after a lost or deleted claim, and \
waits out every outage after it has reached the cluster.

COMMAND cannot be stopped in time if the host is paused, if its warden process is killed too, or if it \
runs as another user. In those cases your data is safe only if writes check the fencing token. On Linux without \
/proc, the child processes of COMMAND are not stopped. On macOS, those whose parent has already exited may be missed. \
Processes that COMMAND leaves behind when it exits keep running.

A signal that tenure inherits as ignored, such as SIGHUP under nohup, stays ignored for COMMAND too. On a terminal, \
COMMAND shares the process group of tenure, so it gets a signal to that group twice. If tenure is blocked for two \
seconds after SIGTERM or SIGINT, it exits, and COMMAND is stopped.";

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = HOLD_HELP)]
pub(crate) struct Lock {
    #[command(subcommand)]
    pub(crate) command: Option<ClaimCommand>,
    #[command(flatten)]
    pub(crate) hold: HoldArgs,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = HOLD_HELP)]
pub(crate) struct Sem {
    #[command(subcommand)]
    pub(crate) command: Option<ClaimCommand>,
    /// Total number of permits in the semaphore; the first client to use the semaphore sets it
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Number of permits to acquire
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) permits: u64,
    #[command(flatten)]
    pub(crate) hold: HoldArgs,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = HOLD_HELP)]
pub(crate) struct Elect {
    #[command(subcommand)]
    pub(crate) command: Option<ElectCommand>,
    /// Value to publish while you are the leader, such as your address
    #[arg(long, value_name = "VALUE", default_value = "")]
    pub(crate) value: String,
    /// Print each change of the election's leader instead of becoming a candidate
    #[arg(long, conflicts_with_all = ["leader", "value"])]
    pub(crate) observe: bool,
    /// Print the --value that the election's leader published; exit with code 3 if there is no leader
    #[arg(long, conflicts_with = "value")]
    pub(crate) leader: bool,
    /// Exit after losing leadership instead of becoming a candidate again
    #[arg(long)]
    pub(crate) once: bool,
    #[command(flatten)]
    pub(crate) hold: HoldArgs,
}

/// The options that `lock`, `sem` and `elect` share.
#[derive(Debug, Args)]
pub(crate) struct HoldArgs {
    /// Name of the lock, semaphore or election. If it is that of a subcommand, or `list`, put an option such as --ttl
    /// before it
    #[arg(value_name = "NAME", required = true)]
    pub(crate) name: Option<String>,
    /// Fail immediately instead of waiting if NAME is held by another client
    #[arg(short = 'n', long = "try", conflicts_with = "wait")]
    pub(crate) once_only: bool,
    /// Give up after waiting this long [default: wait forever]
    #[arg(short, long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) wait: Option<Duration>,
    /// How long you keep holding NAME if this process stops renewing it
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_duration)]
    pub(crate) ttl: Duration,
    /// How long COMMAND has to exit after SIGTERM before it gets SIGKILL, when you are about to lose NAME. At most half
    /// of --ttl [default: 5s or a third of --ttl, whichever is less]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) grace: Option<Duration>,
    /// Name under which other clients see you as a holder or in the queue [default: host:pid]
    #[arg(long, value_name = "TEXT")]
    pub(crate) owner: Option<String>,
    /// Exit code to use if --try or --wait gives up
    #[arg(short = 'E', long, value_name = "CODE", default_value_t = HELD)]
    pub(crate) conflict_exit_code: u8,
    /// Command to run while you hold NAME. It is stopped before another client can take over; after a forced release
    /// (`break`), it is stopped at the next renewal
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command_line: Vec<OsString>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClaimCommand {
    /// List the locks or semaphores in use, their holders, and how many clients are waiting
    #[command(alias = "list")]
    Ls(ClaimLs),
    /// Show the holders and the queue of a lock or semaphore
    Status(ClaimNamed),
    /// Release a lock or semaphore permits, or stop waiting for them
    Release(ClaimLeased),
    /// Force the release of a lock or semaphore, whoever holds it
    Break(ClaimNamed),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ElectCommand {
    /// List elections, their leaders, and how many candidates are waiting
    #[command(alias = "list")]
    Ls(ClaimLs),
    /// Show an election's leader and candidates
    Status(ClaimNamed),
    /// Give up leadership, or withdraw as a candidate
    Resign(ClaimLeased),
    /// Change the value that you publish as the leader
    Proclaim(Proclaim),
}

#[derive(Debug, Args)]
pub(crate) struct ClaimLs {
    /// List only names with this prefix
    #[arg(value_name = "PREFIX")]
    pub(crate) prefix: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ClaimNamed {
    /// Name of the lock, semaphore or election
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct ClaimLeased {
    /// Name of the lock, semaphore or election
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    /// Id of the lease with which you hold NAME, or wait for it
    #[arg(long, value_name = "ID", env = "TENURE_LEASE")]
    pub(crate) lease: String,
}

#[derive(Debug, Args)]
pub(crate) struct Proclaim {
    #[command(flatten)]
    pub(crate) claim: ClaimLeased,
    /// New value to publish, such as the leader's address
    #[arg(value_name = "VALUE")]
    pub(crate) value: String,
}

const GUARD_HELP: &str = "\
Without an option, this lists the guards that overlap PREFIX, or all guards if you give no PREFIX.

Once a prefix is guarded, write to it from a command that holds the lock, permit or leadership:
  tenure lock deploy -- tenure put app/version v2
Other writes fail with exit code 4. Keys still expire with their lease.";

#[derive(Debug, Args)]
#[command(after_help = GUARD_HELP)]
pub(crate) struct GuardArgs {
    /// Prefix of the keys to guard, such as shop/ or 'shop/*'
    #[arg(value_parser = raw_bytes_parser(), value_name = "PREFIX")]
    pub(crate) prefix: Option<RawBytes>,
    /// Allow writes under PREFIX only from the holder of this lock, who must send its fencing token (--fence)
    #[arg(long, value_name = "NAME", group = "change", requires = "prefix")]
    pub(crate) lock: Option<String>,
    /// Allow writes under PREFIX only from holders of this semaphore, who must send their fencing token (--fence)
    #[arg(long, value_name = "NAME", group = "change", requires = "prefix")]
    pub(crate) sem: Option<String>,
    /// Allow writes under PREFIX only from this election's leader, who must send its fencing token (--fence)
    #[arg(long, value_name = "NAME", group = "change", requires = "prefix")]
    pub(crate) election: Option<String>,
    /// Remove the guard of PREFIX, so that writes there no longer need its lock, permit or leadership
    #[arg(long, group = "change", requires = "prefix")]
    pub(crate) remove: bool,
}
