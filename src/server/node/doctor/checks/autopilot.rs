//! Checks whether autopilot is doing its work. It must not know how autopilot decides.

use crate::node::doctor::facts::{ClusterFacts, MemberReport};
use crate::node::doctor::finding::{Finding, Level};

pub(super) fn is_autopilot(examined: &ClusterFacts, state: &str) -> bool {
    examined.member_reports().any(|(_, own)| own.status.autopilot.as_deref() == Some(state))
}

pub(super) fn check_autopilot(examined: &ClusterFacts) -> Vec<Finding> {
    if is_autopilot(examined, "paused") {
        let finding =
            Finding::new(Level::Note, "autopilot-paused", "autopilot is paused, so it replaces no failed member");
        return vec![finding.with_advice("resume it after the maintenance").with_command("tenure autopilot resume")];
    }
    let blockers = examined.member_reports().flat_map(|(_, own)| &own.status.autopilot_blockers);
    let report = |blocker| {
        Finding::new(Level::Soon, "autopilot-blocked", format!("autopilot needs you: {blocker}"))
            .with_advice("it continues by itself once you have resolved this")
            .with_command("tenure autopilot plan")
    };
    blockers.map(report).chain(check_credentials(examined)).collect()
}

fn check_credentials(examined: &ClusterFacts) -> Option<Finding> {
    let is_lacking = |own: &MemberReport| {
        own.status.autopilot.is_some()
            && own.setting("cluster-secret-file").is_empty()
            && own.setting("peer-tls-cert").is_empty()
    };
    let lacking: Vec<&str> =
        examined.member_reports().filter(|(_, own)| is_lacking(own)).map(|(name, _)| name).collect();
    let problem = "without a cluster secret, autopilot cannot let a member back in after it has lost its disk";
    let finding = Finding::new(Level::Note, "autopilot-no-secret", problem);
    (!lacking.is_empty())
        .then(|| finding.with_members(lacking).with_advice("start all members with --cluster-secret-file"))
}
