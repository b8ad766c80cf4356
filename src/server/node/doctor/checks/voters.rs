//! Checks which members vote, and where they run.

use super::LAG_ENTRIES_MAX;
use super::autopilot::is_autopilot;
use super::connectivity::{has_leader, member_names};
use super::groups::{name_group_0, name_groups_on};
use crate::doctor::facts::{ClusterFacts, MemberFacts};
use crate::doctor::finding::{Finding, Level, format_count, join_with_and};
use std::collections::BTreeMap;
use std::net::IpAddr;
use tenure_messages::cluster::MemberRole;
use tenure_model::quote;

/// Checks the number and placement of voters, and reports learners that are ready for promotion.
pub(super) fn check_voters_and_learners(examined: &ClusterFacts) -> Vec<Finding> {
    let voters: Vec<&MemberFacts> = examined.voters().collect();
    let mut findings = Vec::new();
    let is_caught_up_learner = |member: &&MemberFacts| {
        member.info.role == MemberRole::Learner
            && member.report.is_some()
            && member.info.lag_entries.is_some_and(|lag| lag <= LAG_ENTRIES_MAX)
    };
    let spares: Vec<_> = examined.members.iter().filter(is_caught_up_learner).collect();
    match voters.len() {
        0 => {}
        // The later members may be in the entries that it has lost.
        _ if examined.member_reports().any(|(_, own)| own.has_alarm("log-damaged")) => {}
        1 => {
            let problem = match examined.groups.len() {
                ..=1 => "the cluster has only one voting member, so it is unavailable whenever that member is down",
                _ => "group 0 has only one voter, so its namespaces are unavailable whenever that member is down",
            };
            let advice = "add two members so that the cluster survives the loss of one. For each new member, run:";
            let command = "tenure member add NAME http://HOST:2380";
            findings.push(Finding::new(Level::Note, "single", problem).with_advice(advice).with_command(command));
        }
        2 if is_autopilot(examined, "on") && !spares.is_empty() => {
            let spare = &spares[0].info.name;
            let problem = format!("the cluster has two voters and tolerates no failure, although {spare} is healthy");
            let advice =
                format!("autopilot gives no vote to a drained member. If {spare} is drained, add a member, or run:");
            let command = format!("tenure member drain {} --cancel", quote(spare.as_bytes()));
            // A warning would change the exit code during every planned drain.
            findings.push(Finding::new(Level::Note, "even-voters", problem).with_advice(advice).with_command(command));
        }
        count if count % 2 == 0 => {
            let (tolerated, fewer) = (format_count((count - 1) / 2, "failure"), format_count(count - 1, "voter"));
            let problem = format!(
                "the cluster has an even number of voters ({count}). It tolerates {tolerated}, which is no more than it \
                 would with {fewer}"
            );
            let advice = "add or remove a voter to get an odd number. To add one, run:";
            let command = "tenure member add NAME http://HOST:2380";
            // Autopilot leaves an even number, because taking a vote away would gain nothing.
            let level = if is_autopilot(examined, "on") { Level::Note } else { Level::Soon };
            findings.push(Finding::new(level, "even-voters", problem).with_advice(advice).with_command(command));
        }
        _ => {}
    }
    findings.extend(check_voters_sharing_host(&voters, name_group_0(examined)));
    for group in examined.groups.iter().filter(|group| group.id != 0) {
        let voters: Vec<_> =
            examined.members.iter().filter(|member| group.members.contains(&member.info.name)).collect();
        findings.extend(check_voters_sharing_host(&voters, &format!(" in group {}", group.id)));
    }
    let is_ready = |member: &&MemberFacts| {
        is_caught_up_learner(member)
            && has_leader(examined)
            && name_groups_on(examined, &member.info.name).is_none()
            && !is_autopilot(examined, "on")
            && !examined.has_unknown_groups()
    };
    for learner in member_names(examined.members.iter().filter(is_ready)) {
        let problem = format!("{learner} has caught up with the leader but is still a learner, so it does not vote");
        let command = format!("tenure member promote {}", quote(learner.as_bytes()));
        let advice = "if you want it to vote, promote it:";
        findings.push(
            Finding::new(Level::Note, "learner", problem)
                .with_members([learner])
                .with_advice(advice)
                .with_command(command),
        );
    }
    findings
}

/// Reports a host with so many voters that there is no quorum without it.
fn check_voters_sharing_host(voters: &[&MemberFacts], place: &str) -> Option<Finding> {
    let mut hosts: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in voters {
        let authority = member.info.peer_url.rsplit("//").next().unwrap_or_default();
        let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
        hosts.entry(host.trim_matches(['[', ']'])).or_default().push(&member.info.name);
    }
    let (host, here) = hosts.into_iter().max_by_key(|(_, here)| here.len())?;
    // A cluster on loopback addresses is on one machine on purpose.
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    if is_local || here.len() < 2 || voters.len() - here.len() > voters.len() / 2 {
        return None;
    }
    let problem = format!(
        "{} run on the same host ({host}). If that host fails, the quorum{place} is lost",
        join_with_and(&here)
    );
    let advice = "move these members to separate hosts";
    Some(Finding::new(Level::Soon, "one-host", problem).with_members(here).with_advice(advice))
}
