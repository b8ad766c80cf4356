//! The arguments of `tenure autopilot` and `tenure member drain`.
//!
//! This module must not know which requests the commands send.

use clap::{Args, Subcommand};
use std::time::Duration;
use tenure_env::parse_duration;
use tenure_node::config::parse;

const ON_HELP: &str = "\
Example:
  tenure autopilot on --groups 12 --dead-after 30m

Run it again to change a setting. Those that you leave out keep their values, and a pause goes on.
To see beforehand what it would do first, run `tenure autopilot plan`.";

pub(super) const DRAIN_HELP: &str = "\
Example:
  tenure member drain n2
  tenure member remove n2

Autopilot must be on. Exits with 8 if the drain is not finished after --wait. It then continues by itself.";

#[derive(Debug, Subcommand)]
pub(crate) enum AutopilotCommand {
    /// Show the settings, what each member holds, and the latest steps
    Status,
    /// Show the next step and its reason, or what autopilot is waiting for
    Plan,
    /// Turn autopilot on, or change its settings
    #[command(after_help = ON_HELP)]
    On(AutopilotSettings),
    /// Stop taking steps, such as during maintenance
    Pause,
    /// Continue after a pause
    Resume,
    /// Turn autopilot off; members and groups stay where they are
    Off,
}

#[derive(Debug, Args)]
pub(crate) struct AutopilotSettings {
    /// Promote learners until the cluster has this many voters [initially: 5]
    #[arg(long, value_name = "3|5")]
    pub(crate) voters: Option<u32>,
    /// Number of groups to spread namespaces over; with 0, autopilot manages only members [initially: 6]
    #[arg(long, value_name = "COUNT")]
    pub(crate) groups: Option<u32>,
    /// Number of replicas in each of those groups [initially: 3]
    #[arg(long, value_name = "3|5")]
    pub(crate) replicas: Option<u32>,
    /// Replace a member that has been down for this long [initially: 10m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) dead_after: Option<Duration>,
    /// Give votes, replicas and leaders only to members that have been healthy for this long [initially: 1m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) stable_after: Option<Duration>,
    /// Bytes per second that are sent to a new replica, or 0 for no limit [initially: 64MiB]
    #[arg(long, value_name = "BYTES", value_parser = parse::bytes)]
    pub(crate) bandwidth: Option<u64>,
}

#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct MemberDrain {
    /// Names or ids of the members to drain
    #[arg(value_name = "MEMBER", required = true)]
    pub(crate) members: Vec<String>,
    /// Also remove each member from the cluster as soon as you stop it
    #[arg(long)]
    pub(crate) remove: bool,
    /// Drain even if fewer than three members remain, which survive no failure
    #[arg(long)]
    pub(crate) force: bool,
    /// Skip names that are not in the cluster
    #[arg(long)]
    pub(crate) ignore_missing: bool,
    /// How long to wait until the members hold nothing
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    pub(crate) wait: Duration,
    /// Cancel the drain, so that the members get their share again
    #[arg(long, conflicts_with_all = ["remove", "force", "wait"])]
    pub(crate) cancel: bool,
}
