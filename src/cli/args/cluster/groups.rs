//! The arguments of `tenure group`.
//!
//! This module must not know which requests the commands send.

use clap::{Args, Subcommand};
use std::time::Duration;
use tenure_env::parse_duration;

const WAIT_MAX: Duration = Duration::from_secs(600);

const ADD_HELP: &str = "\
Example:
  tenure group add --on n4,n5,n6

Once the group has formed, new namespaces go to the groups above 0, unless you pass --group to
`tenure ns add`.

Exits with 8 if the group is not ready after --wait. It continues to form, so do not add it again.";

const SET_HELP: &str = "\
Example:
  tenure group set 2 --on n4,n5,n7

The group keeps serving during the change.
Exits with 8 if the group is not ready after --wait. The change continues by itself.";

const LEADER_HELP: &str = "\
Example:
  tenure group leader 2 n5

To see the leaders without changing them, run `tenure group ls`.";

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List the groups, their leaders and their replicas
    #[command(name = "ls")]
    List,
    /// Add a group that runs on some of the members
    #[command(after_help = ADD_HELP)]
    Add(GroupPlacement),
    /// Change the members that a group runs on
    #[command(after_help = SET_HELP)]
    Set {
        /// Number of the group
        #[arg(value_name = "GROUP")]
        group: u64,
        #[command(flatten)]
        placement: GroupPlacement,
    },
    /// Remove a group that has no namespaces
    Remove {
        /// Number of the group
        #[arg(value_name = "GROUP")]
        group: u64,
    },
    /// Transfer a group's leadership to another of its voters
    #[command(after_help = LEADER_HELP)]
    Leader {
        /// Number of the group
        #[arg(value_name = "GROUP")]
        group: u64,
        /// Name or id of the member that should lead [default: the most up-to-date voter]
        #[arg(value_name = "TO")]
        to: Option<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct GroupPlacement {
    /// Names or ids of the 1, 3 or 5 members to run the group on, separated by commas
    #[arg(long = "on", value_name = "MEMBER,…", value_delimiter = ',', required = true)]
    pub(crate) members: Vec<String>,
    /// How long to wait for the group to be ready, at most 10m
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_wait)]
    pub(crate) wait: Duration,
}

fn parse_wait(text: &str) -> Result<Duration, String> {
    let wait = parse_duration(text)?;
    if wait <= WAIT_MAX { Ok(wait) } else { Err("expected at most 10m".to_owned()) }
}
