//! The arguments of the commands that inspect and operate a cluster.

use crate::cli::fence::Fence;
use crate::cli::server_flags::ServerFlags;
use crate::cli::when::RevisionOrTime;
use crate::node::config::parse;
use clap::builder::{TypedValueParser, ValueParser};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = "\
Asks all members, for about a second, and changes nothing. Exit code 0 if nothing needs doing, else 10.
With authentication on it takes a user with the role `operator` or `root`.")]
pub(in crate::cli) struct Doctor {}

#[derive(Debug, Args)]
#[command(after_help = "\
Asks all members, and adds up what they say. On a terminal that is shown anew until Ctrl-C; otherwise there is one report.
With authentication on it takes a user with the role `root`, since it shows keys.")]
pub(in crate::cli) struct Top {
    /// Write one report, on a terminal, too
    #[arg(long)]
    pub(in crate::cli) once: bool,
    /// How long to count for each report, at most 60s
    #[arg(long = "for", value_name = "DURATION", value_parser = parse::duration, default_value = "2s")]
    pub(in crate::cli) lasts: Duration,
    /// How many lines each list has [default: 10, or what the terminal has room for]
    #[arg(short = 'n', long, value_name = "COUNT")]
    pub(in crate::cli) rows: Option<usize>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Status {
    /// Show it again and again
    #[arg(short, long, value_name = "EVERY", num_args = 0..=1, default_missing_value = "2s", value_parser = parse::duration)]
    pub(in crate::cli) watch: Option<Duration>,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum MemberCommand {
    /// List the members and how they do
    #[command(visible_alias = "list", name = "ls")]
    List,
    /// Announce a new member; it joins as a learner
    Add(MemberAdd),
    /// Make a learner a voter once it has caught up
    Promote(MemberPromote),
    /// Remove a member, also the leader
    Remove(MemberRemove),
    /// Replace a voter: print the command for the new member, wait for it, and remove the old one
    Replace(MemberReplace),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct MemberAdd {
    /// Its name, unique in the cluster
    #[arg(value_name = "NAME")]
    pub(in crate::cli) name: String,
    /// Where other members reach it, such as http://10.0.0.4:2380
    #[arg(value_name = "PEER_URL")]
    pub(in crate::cli) peer_url: String,
    /// Where clients reach it
    #[arg(long, value_name = "URL")]
    pub(in crate::cli) client_url: Option<String>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct MemberPromote {
    /// Name or id
    #[arg(value_name = "MEMBER")]
    pub(in crate::cli) member: String,
    /// How long it may take to catch up
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse::duration)]
    pub(in crate::cli) wait: Duration,
    /// How many entries behind it may be
    #[arg(long, value_name = "ENTRIES")]
    pub(in crate::cli) max_lag: Option<u64>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct MemberRemove {
    /// Name or id
    #[arg(value_name = "MEMBER")]
    pub(in crate::cli) member: String,
    /// Also when too few of the others are in reach
    #[arg(long)]
    pub(in crate::cli) force: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct MemberReplace {
    /// Name or id of the voter that goes
    #[arg(value_name = "OLD")]
    pub(in crate::cli) old: String,
    /// Name of the member that comes [default: the same name and address, for a host with a new disk]
    #[arg(value_name = "NAME", requires = "peer_url")]
    pub(in crate::cli) name: Option<String>,
    /// Where other members reach it
    #[arg(value_name = "PEER_URL")]
    pub(in crate::cli) peer_url: Option<String>,
    /// How long it may take to start and catch up [default: 10m, or 60s with NAME]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) wait: Option<Duration>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Leader {
    #[command(subcommand)]
    pub(in crate::cli) command: Option<LeaderCommand>,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum LeaderCommand {
    /// Print the leader's name
    Show,
    /// Move leadership to a voter, or to the one that is furthest
    Move {
        /// Name or id
        #[arg(value_name = "TO")]
        to: Option<String>,
    },
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Compact {
    #[command(flatten)]
    pub(in crate::cli) up_to: CompactUpTo,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(in crate::cli) struct CompactUpTo {
    /// Forget what was superseded at or before this revision or time
    #[arg(value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) revision: Option<RevisionOrTime>,
    /// Keep this many of the newest revisions
    #[arg(long, value_name = "COUNT")]
    pub(in crate::cli) keep_revisions: Option<u64>,
    /// Keep what is younger than this
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) keep: Option<Duration>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Hash {
    /// Fail unless the member is at exactly this revision; a member that is behind is waited for. Older revisions have no
    /// hash: to compare members, leave out --rev and compare the rows that have the same APPLIED
    #[arg(long, value_name = "REVISION")]
    pub(in crate::cli) rev: Option<i64>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Dev {
    /// How many members
    #[arg(short = 'n', long, default_value = "3", value_name = "COUNT", value_parser = member_count_parser())]
    pub(in crate::cli) members: usize,
    /// Keep data and logs here; without it they are deleted at the end
    #[arg(long, value_name = "DIR")]
    pub(in crate::cli) data_dir: Option<PathBuf>,
    /// Of n1; each further member has one that is 100 higher
    #[arg(long, default_value = "2379", value_name = "PORT")]
    pub(in crate::cli) client_port: u16,
    /// Likewise; the next one is used, too
    #[arg(long, default_value = "2380", value_name = "PORT")]
    pub(in crate::cli) peer_port: u16,
}

fn member_count_parser() -> ValueParser {
    clap::value_parser!(u64).range(1..=9).map(|count| usize::try_from(count).unwrap_or(1)).into()
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum ConfigCommand {
    /// Check a configuration file without starting anything
    Check(ConfigCheck),
    /// Show every setting, its value and where it comes from
    Show(Box<ConfigShow>),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ConfigCheck {
    pub(in crate::cli) file: PathBuf,
    /// Fail on warnings too
    #[arg(long)]
    pub(in crate::cli) strict: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ConfigShow {
    /// Ask the running member instead of reading flags, environment and file here; so does --endpoints
    #[arg(long)]
    pub(in crate::cli) running: bool,
    #[command(flatten)]
    pub(in crate::cli) flags: ServerFlags,
}
