//! The arguments of the commands that inspect and operate a cluster.

mod autopilot;
mod groups;
mod namespaces;

pub(crate) use autopilot::{AutopilotCommand, AutopilotSettings, MemberDrain};
pub(crate) use groups::*;
pub(crate) use namespaces::*;

use crate::server_flags::ServerFlags;
use clap::builder::{TypedValueParser, ValueParser};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;
use tenure_env::{parse_duration, parse_lifetime};
use tenure_shell::parse_time::RevisionOrTime;
use tenure_shell::session::fence::Fence;

#[derive(Debug, Args)]
#[command(after_help = "\
Queries all members for about a second and changes nothing. Exits with 0 if no action is needed, otherwise 10.
If authentication is on, you need the role `on-call`, `operator` or `root`.")]
pub(crate) struct Doctor {}

#[derive(Debug, Args)]
#[command(after_help = "\
Shows totals for all members. On a terminal, the report refreshes until Ctrl-C; otherwise it is printed once.
If authentication is on, you need the role `root`, because the report shows keys.")]
pub(crate) struct Top {
    /// Print one report and exit, even on a terminal
    #[arg(long)]
    pub(crate) once: bool,
    /// How long to collect data for each report, at most 60s
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_duration, default_value = "2s")]
    pub(crate) lasts: Duration,
    /// Number of rows in each list [default: 10, or as many as fit the terminal]
    #[arg(short = 'n', long, value_name = "COUNT")]
    pub(crate) rows: Option<usize>,
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Refresh the status at this interval, or every 2s if you give none
    #[arg(short, long, value_name = "EVERY", num_args = 0..=1, default_missing_value = "2s", value_parser = parse_duration)]
    pub(crate) watch: Option<Duration>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the members and their health
    #[command(name = "ls")]
    List,
    /// Add a member to the cluster; it joins as a learner, which does not vote
    Add(MemberAdd),
    /// Promote a learner to a voter once it has caught up
    Promote(MemberPromote),
    /// Move a member's vote, replicas and leaders to the others, so that you can remove it
    #[command(after_help = autopilot::DRAIN_HELP)]
    Drain(MemberDrain),
    /// Remove a member from the cluster, even if it is the leader
    Remove(MemberRemove),
    /// Replace a voter: print the command that starts the new member, wait for it to catch up, and remove the old one
    Replace(MemberReplace),
}

#[derive(Debug, Args)]
pub(crate) struct MemberAdd {
    /// Name of the new member, unique in the cluster
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    /// URL at which other members reach the new member, such as http://10.0.0.4:2380
    #[arg(value_name = "PEER_URL")]
    pub(crate) peer_url: String,
    /// URL at which clients reach the new member
    #[arg(long, value_name = "URL")]
    pub(crate) client_url: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct MemberPromote {
    /// Name or id of the learner to promote
    #[arg(value_name = "MEMBER")]
    pub(crate) member: String,
    /// How long to wait for the learner to catch up
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
    pub(crate) wait: Duration,
    /// Promote the learner only once it is at most this many log entries behind the leader [default: 1000]
    #[arg(long, value_name = "ENTRIES")]
    pub(crate) max_lag: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct MemberRemove {
    /// Name or id of the member to remove
    #[arg(value_name = "MEMBER")]
    pub(crate) member: String,
    /// Remove the member even if too few of the remaining voters are reachable for a quorum, or if it holds a
    /// replica of a group
    #[arg(long)]
    pub(crate) force: bool,
    /// Do not ask for confirmation if a group with namespaces would lose its majority. Required for that without a
    /// terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MemberReplace {
    /// Name or id of the voter to replace
    #[arg(value_name = "OLD")]
    pub(crate) old: String,
    /// Name of the new member [default: the old member's name and address, as for a host with a new disk]
    #[arg(value_name = "NAME", requires = "peer_url")]
    pub(crate) name: Option<String>,
    /// URL at which other members reach the new member
    #[arg(value_name = "PEER_URL")]
    pub(crate) peer_url: Option<String>,
    /// How long to wait for the new member to start and catch up [default: 10m if it reuses the old member's name; 60s
    /// if you give a name for it]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) wait: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct Leader {
    #[command(subcommand)]
    pub(crate) command: Option<LeaderCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaderCommand {
    /// Print the leader's name
    Show,
    /// Transfer leadership to another voter
    Move {
        /// Name or id of the new leader [default: the most up-to-date voter]
        #[arg(value_name = "TO")]
        to: Option<String>,
    },
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("target").args(["revision", "keep_revisions", "keep", "erase"]).required(true).multiple(true))]
pub(crate) struct Compact {
    #[command(flatten)]
    pub(crate) up_to: CompactUpTo,
    /// Also remove the discarded versions from every member's files. On its own, it discards all history
    ///
    /// Use this after you have overwritten or deleted a leaked value. Every member rewrites its data, and drops deleted
    /// namespaces and lost replicas too. Backups are not changed. You need the cluster's role `root`.
    #[arg(long)]
    pub(crate) erase: bool,
    /// Do not ask for confirmation of --erase. Without a terminal, nothing is erased unless you give this
    #[arg(short, long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) fence: Fence,
}

#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct CompactUpTo {
    /// Discard versions that were replaced or deleted at or before this revision or time
    #[arg(value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(crate) revision: Option<RevisionOrTime>,
    /// Keep this many of the newest revisions
    #[arg(long, value_name = "COUNT")]
    pub(crate) keep_revisions: Option<u64>,
    /// Keep the history of this most recent period, such as 24h
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    pub(crate) keep: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct Hash {
    /// Fail unless the member is at exactly this revision, waiting for it if it is behind. Older revisions have no
    /// hash: to compare members, leave out --rev and compare the output rows that have the same value in the APPLIED
    /// column
    #[arg(long, value_name = "REVISION")]
    pub(crate) rev: Option<i64>,
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// Number of members to start
    #[arg(short = 'n', long, default_value = "3", value_name = "COUNT", value_parser = member_count_parser())]
    pub(crate) members: usize,
    /// Keep data and logs in this directory; otherwise they are deleted on exit
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Client port of the first member; each further member's port is 100 higher
    #[arg(long, default_value = "2379", value_name = "PORT")]
    pub(crate) client_port: u16,
    /// Peer port of the first member; each further member's port is 100 higher. Each member also uses the port after
    /// its peer port
    #[arg(long, default_value = "2380", value_name = "PORT")]
    pub(crate) peer_port: u16,
}

fn member_count_parser() -> ValueParser {
    clap::value_parser!(u64).range(1..=9).map(|count| usize::try_from(count).unwrap_or(1)).into()
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Check a configuration file without starting anything
    Check(ConfigCheck),
    /// Show every setting, its value and where it comes from
    Show(Box<ConfigShow>),
}

#[derive(Debug, Args)]
pub(crate) struct ConfigCheck {
    /// Configuration file to check, in TOML format
    pub(crate) file: PathBuf,
    /// Fail on warnings too
    #[arg(long)]
    pub(crate) strict: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigShow {
    /// Show a running member's settings instead of those from the local flags, environment and configuration file;
    /// implied by --endpoints
    #[arg(long)]
    pub(crate) running: bool,
    #[command(flatten)]
    pub(crate) flags: ServerFlags,
}
