//! The arguments of `lock`, `sem`, `elect` and `guard`.

use super::{RawBytes, raw_bytes_parser};
use crate::cli::exit::HELD;
use crate::node::config::parse;
use clap::{Args, Subcommand};
use std::ffi::OsString;
use std::time::Duration;

const HOLD_HELP: &str = "\
COMMAND is stopped, with all that it started, when the claim is lost or cannot be renewed in time, and when this process \
is killed. Its environment tells it what it holds: TENURE_LOCK_NAME, TENURE_SEMAPHORE_NAME or TENURE_ELECTION_NAME, \
TENURE_FENCING_TOKEN and TENURE_LEASE; and TENURE_FENCE, which every `tenure` that writes heeds.

Exit codes: that of COMMAND; 5 if it is held by others and not waited for, 125 if it is lost or the members cannot be asked, \
126 and 127 if COMMAND cannot be run; without COMMAND those of every `tenure`.

Only a fence helps where nobody can stop COMMAND in time: on a host that stands still, if its guard is killed as well, and \
if it runs as another user. Where there is no /proc, what it started itself is not stopped. What it leaves running when it \
ends by itself runs on.";

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = HOLD_HELP)]
pub(in crate::cli) struct Lock {
    #[command(subcommand)]
    pub(in crate::cli) command: Option<ClaimCommand>,
    #[command(flatten)]
    pub(in crate::cli) hold: HoldArgs,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = HOLD_HELP)]
pub(in crate::cli) struct Sem {
    #[command(subcommand)]
    pub(in crate::cli) command: Option<ClaimCommand>,
    /// How many permits there are; the first caller sets it
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) limit: Option<u64>,
    /// How many permits to take
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) permits: u64,
    #[command(flatten)]
    pub(in crate::cli) hold: HoldArgs,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = HOLD_HELP)]
pub(in crate::cli) struct Elect {
    #[command(subcommand)]
    pub(in crate::cli) command: Option<ElectCommand>,
    /// What the leader is known for, such as its address
    #[arg(long, value_name = "VALUE", default_value = "")]
    pub(in crate::cli) value: String,
    /// Follow who leads instead of standing
    #[arg(long, conflicts_with_all = ["leader", "value"])]
    pub(in crate::cli) observe: bool,
    /// Print the leader's value: exit code 3 if nobody leads
    #[arg(long, conflicts_with = "value")]
    pub(in crate::cli) leader: bool,
    /// Do not stand again when the office is lost
    #[arg(long)]
    pub(in crate::cli) once: bool,
    #[command(flatten)]
    pub(in crate::cli) hold: HoldArgs,
}

/// How a claim is had and held, and what runs meanwhile.
#[derive(Debug, Args)]
pub(in crate::cli) struct HoldArgs {
    /// What is claimed
    #[arg(value_name = "NAME", required = true)]
    pub(in crate::cli) name: Option<String>,
    /// Do not wait
    #[arg(short = 'n', long = "try", conflicts_with = "wait")]
    pub(in crate::cli) once_only: bool,
    /// Wait this long [default: without end]
    #[arg(short, long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) wait: Option<Duration>,
    /// How long it stays held if this process vanishes
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse::duration)]
    pub(in crate::cli) ttl: Duration,
    /// Between SIGTERM and SIGKILL for a command whose claim is in danger [default: 5s, at most a third of the TTL]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) grace: Option<Duration>,
    /// What others see it as [default: host:pid]
    #[arg(long, value_name = "TEXT")]
    pub(in crate::cli) owner: Option<String>,
    /// Exit code when it is not had
    #[arg(short = 'E', long, value_name = "CODE", default_value_t = HELD)]
    pub(in crate::cli) conflict_exit_code: u8,
    /// Runs while it is held, and is stopped before anybody else can hold it; after a `break`, at the next renewal
    #[arg(last = true, value_name = "COMMAND")]
    pub(in crate::cli) command_line: Vec<OsString>,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum ClaimCommand {
    /// List what is claimed, by whom, and how many wait
    Ls(ClaimLs),
    /// Show one and its queue
    Status(ClaimNamed),
    /// Give a claim up
    Release(ClaimLeased),
    /// Take it from whoever holds it
    Break(ClaimNamed),
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum ElectCommand {
    /// List elections, their leaders, and how many wait
    Ls(ClaimLs),
    /// Show one and its candidates
    Status(ClaimNamed),
    /// Give the office, or the candidature, up
    Resign(ClaimLeased),
    /// Publish another value as the leader
    Proclaim(Proclaim),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ClaimLs {
    /// Only names that begin with this
    #[arg(value_name = "PREFIX")]
    pub(in crate::cli) prefix: Option<String>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ClaimNamed {
    #[arg(value_name = "NAME")]
    pub(in crate::cli) name: String,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ClaimLeased {
    #[arg(value_name = "NAME")]
    pub(in crate::cli) name: String,
    /// The claim's lease
    #[arg(long, value_name = "ID", env = "TENURE_LEASE")]
    pub(in crate::cli) lease: String,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Proclaim {
    #[command(flatten)]
    pub(in crate::cli) claim: ClaimLeased,
    /// What the leader is known for
    #[arg(value_name = "VALUE")]
    pub(in crate::cli) value: String,
}

const GUARD_HELP: &str = "\
Without an option, this lists the guards that cover PREFIX or lie below it, or all guards.

Once a prefix is guarded, write to it from a command that holds the claim:
  tenure lock deploy -- tenure put app/version v2
Other writes fail with exit code 4. Keys still expire with their lease.";

#[derive(Debug, Args)]
#[command(after_help = GUARD_HELP)]
pub(in crate::cli) struct GuardArgs {
    /// The start of the keys to guard, byte for byte
    #[arg(value_parser = raw_bytes_parser(), value_name = "PREFIX")]
    pub(in crate::cli) prefix: Option<RawBytes>,
    /// Require the fence of this lock
    #[arg(long, value_name = "NAME", group = "change", requires = "prefix")]
    pub(in crate::cli) lock: Option<String>,
    /// Require the fence of a holder of this semaphore
    #[arg(long, value_name = "NAME", group = "change", requires = "prefix")]
    pub(in crate::cli) sem: Option<String>,
    /// Require the fence of this election's leader
    #[arg(long, value_name = "NAME", group = "change", requires = "prefix")]
    pub(in crate::cli) election: Option<String>,
    /// Remove the guard of PREFIX
    #[arg(long, group = "change", requires = "prefix")]
    pub(in crate::cli) remove: bool,
}
