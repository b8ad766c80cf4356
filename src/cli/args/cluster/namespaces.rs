//! The arguments of `tenure namespace`.

use clap::{Args, Subcommand};
use std::time::Duration;
use tenure_env::{parse_duration, parse_lifetime};
use tenure_node::config::parse;

const MOVE_HELP: &str = "\
The namespace keeps its revisions, history, leases, locks, users and idempotency keys. If you interrupt this command, the
cluster finishes or undoes the move by itself. It is safe to repeat.

Example:
  tenure ns move team-b --group 2";

#[derive(Debug, Subcommand)]
pub(crate) enum NamespaceCommand {
    /// List namespaces and their usage
    #[command(name = "ls")]
    List,
    /// Create a namespace, which is a separate store within the cluster
    #[command(name = "add")]
    Create(NamespaceCreate),
    /// Show a namespace's usage and limits
    Show(NamespaceName),
    /// Change a namespace's limits or host names; settings that you leave out are kept
    Set(NamespaceSet),
    /// Move a namespace to another group; its clients wait while the data is copied
    #[command(after_help = MOVE_HELP)]
    Move(NamespaceMove),
    /// Move all namespaces of group 0 to the other groups, one at a time; `default` stays
    Spread {
        /// Undo a move if the namespace's clients have to wait longer than this, at most 10m
        #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_max_pause)]
        max_pause: Duration,
    },
    /// Delete a namespace and everything in it
    #[command(name = "remove")]
    Delete(NamespaceDelete),
}

#[derive(Debug, Args)]
pub(crate) struct NamespaceName {
    /// Name of the namespace: lower-case letters, digits and hyphens
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct NamespaceCreate {
    #[command(flatten)]
    pub(crate) settings: NamespaceSet,
    /// Number of the group that stores the namespace [default: one of the groups above 0, or group 0 if none has formed]
    #[arg(long, value_name = "GROUP")]
    pub(crate) group: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct NamespaceSet {
    #[command(flatten)]
    pub(crate) of: NamespaceName,
    /// Maximum number of keys, or `none` for no limit
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(crate) max_keys: Option<Limit<u64>>,
    /// Storage quota, such as 64MiB [default: the quota of the namespace `default`]
    #[arg(long, value_name = "BYTES", value_parser = parse::bytes)]
    pub(crate) max_bytes: Option<u64>,
    /// Maximum number of leases, or `none` for no limit
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(crate) max_leases: Option<Limit<u64>>,
    /// How long to keep previous versions of keys, or `none` to use the members' --auto-compact setting
    #[arg(long, value_name = "DURATION", value_parser = limit_parser(parse_lifetime))]
    pub(crate) max_history: Option<Limit<Duration>>,
    /// Maximum requests per second on each member, or `none`; renewals, claims and logins are counted apart
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(crate) max_requests: Option<Limit<u64>>,
    /// Maximum number of open watches on each member, or `none` for no limit
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(crate) max_watches: Option<Limit<u64>>,
    /// Host names that select this namespace, separated by commas
    #[arg(long = "host", value_name = "HOST,…", value_delimiter = ',', default_value_if("no_hosts", "true", ""))]
    pub(crate) hosts: Option<Vec<String>>,
    /// Remove all host names
    // No code reads this field: the flag makes `hosts` default to one empty name, which means no hosts.
    #[arg(long, conflicts_with = "hosts")]
    no_hosts: bool,
    /// The color in which the console shows the namespace
    #[arg(long, value_name = "COLOR", value_parser = ["red", "orange", "yellow", "green", "blue", "purple", "none"])]
    pub(crate) console_color: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct NamespaceMove {
    #[command(flatten)]
    pub(crate) of: NamespaceName,
    /// Number of the group that should store the namespace
    #[arg(long, value_name = "GROUP")]
    pub(crate) group: u64,
    /// Undo the move if the namespace's clients have to wait longer than this, at most 10m
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_max_pause)]
    pub(crate) max_pause: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct NamespaceDelete {
    #[command(flatten)]
    pub(crate) of: NamespaceName,
    /// Repeat the namespace's name to confirm. Without this, the command only shows what would be deleted
    #[arg(long, value_name = "NAME")]
    pub(crate) confirm: Option<String>,
}

/// A limit given on the command line. `None` removes the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limit<T>(pub(crate) Option<T>);

fn limit_parser<T>(parse: fn(&str) -> Result<T, String>) -> impl Fn(&str) -> Result<Limit<T>, String> + Clone {
    move |text| if text == "none" { Ok(Limit(None)) } else { parse(text).map(|limit| Limit(Some(limit))) }
}

fn parse_count(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "expected a number, or `none`".to_owned())
}

fn parse_max_pause(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_millis(1)..=Duration::from_secs(600);
    Some(parse_duration(text)?).filter(|pause| allowed.contains(pause)).ok_or_else(|| "expected 1ms to 10m".to_owned())
}
