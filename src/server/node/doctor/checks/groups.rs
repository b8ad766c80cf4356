//! Checks the Raft groups other than 0.

use super::LAG_ENTRIES_MAX;
use super::autopilot::{is_autopilot, join_startable_members};
use super::latency::advise_on_latency;
use crate::doctor::facts::ClusterFacts;
use crate::doctor::finding::{Finding, Level, join_with_and};
use tenure_messages::cluster::{GroupInfo, GroupState, MemberRole, MemberStanding, MoveInfo};

pub(super) fn check_groups(examined: &ClusterFacts) -> Vec<Finding> {
    if examined.has_unknown_groups() {
        let finding =
            Finding::new(Level::Soon, "not-examined", "the groups could not be listed, so their state is unknown");
        return vec![
            finding
                .with_advice("run doctor again, or list the groups to see the error:")
                .with_command("tenure group ls"),
        ];
    }
    let others = examined.groups.iter().filter(|group| group.id != 0);
    let findings = others.filter_map(|group| check_group(examined, group).or_else(|| check_lag(examined, group)));
    findings.chain(find_move(examined)).collect()
}

fn check_group(examined: &ClusterFacts, group: &GroupInfo) -> Option<Finding> {
    let can_change_members = examined.view.leader.is_some();
    let GroupInfo { id, state, leader, namespaces, .. } = group;
    let is_up = |member: &&String| {
        group.replicas.iter().any(|up| up.member == **member && up.state != MemberStanding::Unreachable)
    };
    // A replica that is leaving may still vote.
    let voters =
        || group.replicas.iter().filter(|replica| replica.role != MemberRole::Learner).map(|replica| &replica.member);
    let leaving = voters().filter(|voter| !group.members.contains(voter));
    let down: Vec<&String> = group.members.iter().chain(leaving).filter(|member| !is_up(member)).collect();
    let level = if *namespaces > 0 { Level::Now } else { Level::Soon };
    let finding = if *state == GroupState::Lost {
        let problem = format!("Raft group {id} has permanently lost a majority of its voters");
        if *namespaces == 0 {
            return Some(
                Finding::new(level, "group-lost", problem)
                    .with_advice("it has no namespaces, so no data is lost. Remove the group:")
                    .with_command(format!("tenure group remove {id}")),
            );
        }
        let finding = Finding::new(level, "group-lost", format!("{problem}, so its namespaces are unavailable"));
        advise_on_lost_group(examined, finding, *id)
    } else if leader.is_none() && *state != GroupState::Forming {
        let advice = match join_startable_members(&down) {
            None if down.is_empty() => "check its members' logs and the network between their peer ports".to_owned(),
            None => "its missing members have lost their disks: follow \"Lost group\" in the manual (docs/on-call.md)"
                .to_owned(),
            Some(names) if !can_change_members => format!("start {names}"),
            Some(names) => format!(
                "start {names}. If that is impossible, do not replace any member: follow \"Lost group\" in \
                 the manual (docs/on-call.md)"
            ),
        };
        let has_quorum = voters().filter(is_up).count() > group.members.len() / 2;
        let slow = advise_on_latency(examined, |name| group.members.iter().any(|member| member == name));
        let advice = match slow {
            Some(slow) if has_quorum => format!("{slow}. Also, {advice}"),
            _ => advice,
        };
        let effect = if *namespaces > 0 {
            ", so its namespaces are unavailable"
        } else {
            ". It has no namespaces, so no clients are affected"
        };
        let problem = format!("Raft group {id} has no leader{effect}");
        Finding::new(level, "group-no-leader", problem).with_advice(advice)
    } else if !down.is_empty() {
        let is_at_risk = *state != GroupState::Forming && voters().filter(is_up).count() <= group.members.len() / 2 + 1;
        let risk = if is_at_risk { ". If another replica fails, the group will be unavailable" } else { "" };
        let (replicas, are) = if down.len() == 1 { ("replica", "is") } else { ("replicas", "are") };
        let problem = format!("the {replicas} of Raft group {id} on {} {are} down{risk}", join_with_and(&down));
        let is_running = |name: &&String| examined.member_reports().any(|(known, _)| known == *name);
        let advice = match (join_startable_members(&down), is_autopilot(examined, "on")) {
            (Some(names), _) if down.iter().all(is_running) => {
                format!("clients can reach {names}, so check the log there, and the network between the peer ports")
            }
            (Some(names), true) => {
                format!("start {names}, or run `tenure autopilot plan` to see when autopilot will move the replicas")
            }
            (Some(names), false) => {
                format!("start {names}, or move the group to other members with `tenure group set`")
            }
            (None, true) => "a disk was lost. Run `tenure autopilot plan` to see when autopilot will replace its \
                             replicas"
                .to_owned(),
            (None, false) => "a disk was lost. Move the group to other members with `tenure group set`".to_owned(),
        };
        Finding::new(if is_at_risk { level } else { Level::Soon }, "group-replica-down", problem).with_advice(advice)
    } else if matches!(state, GroupState::Forming | GroupState::Changing) {
        let activity = if *state == GroupState::Forming { "being created" } else { "changing its members" };
        Finding::new(Level::Note, "group-changing", format!("Raft group {id} is {activity}"))
            .with_advice("no action is needed. To follow the progress, run:")
            .with_command("tenure group ls")
    } else if group.members.len() == 1 && *namespaces > 0 {
        Finding::new(
            Level::Note,
            "single",
            format!(
                "Raft group {id} has only one replica, so its namespaces are unavailable whenever that member is down"
            ),
        )
        .with_advice("run the group on three members so that it survives the loss of one:")
        .with_command(format!("tenure group set {id} --on NAME,NAME,NAME"))
    } else {
        return None;
    };
    Some(finding.with_members(down))
}

fn advise_on_lost_group(examined: &ClusterFacts, finding: Finding, id: u64) -> Finding {
    let Some(backups) = examined.member_reports().find_map(|(_, own)| own.format_backup_options()) else {
        return finding.with_advice(
            "no backups are configured, so recover them from a surviving member of the group. The steps are under \
             \"Lost group\" in docs/on-call.md",
        );
    };
    let cluster = &examined.view.id;
    finding
        .with_advice(
            "restore these namespaces from the backup. Any writes that were not backed up will be lost. The command \
             includes this cluster's ID as confirmation:",
        )
        .with_command(format!("tenure restore{backups} --lost-group {id} --confirm {cluster}"))
}

/// Reports a replica that, even after the pause, is far behind where another was before it.
fn check_lag(examined: &ClusterFacts, group: &GroupInfo) -> Option<Finding> {
    let replicas = || examined.member_reports().filter(|(name, _)| group.members.iter().any(|member| member == name));
    let newest = replicas().map(|(_, own)| own.vitals_before_pause.replica(group.id).applied_index).max()?;
    let (oldest, name) = replicas().map(|(name, own)| (own.vitals.replica(group.id).applied_index, name)).min()?;
    let lag = newest.checked_sub(oldest).filter(|lag| *lag > LAG_ENTRIES_MAX)?;
    let finding =
        Finding::new(Level::Soon, "lag", format!("{name} is {lag} log entries behind in Raft group {}", group.id));
    Some(finding.with_members([name]).with_advice("if it does not catch up, check whether its disk or network is slow"))
}

/// Returns " in group 0" if the cluster has other groups, or may have.
pub(super) fn name_group_0(examined: &ClusterFacts) -> &'static str {
    if examined.groups.len() > 1 || examined.has_unknown_groups() { " in group 0" } else { "" }
}

fn name_groups(examined: &ClusterFacts, is_wanted: impl Fn(&GroupInfo) -> bool) -> Option<String> {
    let wanted = examined.groups.iter().filter(|group| group.id != 0 && is_wanted(group));
    let ids: Vec<String> = wanted.map(|group| group.id.to_string()).collect();
    (!ids.is_empty()).then(|| format!("{} {}", if ids.len() == 1 { "group" } else { "groups" }, join_with_and(&ids)))
}

/// Names the groups that run on a member, as in "groups 1 and 2".
pub(super) fn name_groups_on(examined: &ClusterFacts, member: &String) -> Option<String> {
    let has_replica = |group: &GroupInfo| group.replicas.iter().any(|replica| replica.member == *member);
    name_groups(examined, |group| group.members.contains(member) || has_replica(group))
}

/// Names the groups of this member that have lost their leader, as in "groups 1 and 2".
pub(super) fn name_leaderless_groups_on(examined: &ClusterFacts, member: &String) -> Option<String> {
    name_groups(examined, |group| {
        group.leader.is_none() && group.state != GroupState::Forming && group.members.contains(member)
    })
}

/// Says what it means that group 0 has no leader.
pub(super) fn describe_outage(examined: &ClusterFacts) -> String {
    match name_groups(examined, |group| group.leader.is_some() && group.namespaces > 0) {
        Some(groups) => format!(
            "the namespaces in group 0 are unavailable and cluster users cannot log in. The namespaces in {groups} \
             are still available"
        ),
        None if examined.has_unknown_groups() => "writes in group 0 fail".to_owned(),
        None => "all writes fail".to_owned(),
    }
}

fn find_move(examined: &ClusterFacts) -> Option<Finding> {
    let MoveInfo { namespace, from, to, .. } = examined.groups.iter().find_map(|group| group.current_move.as_ref())?;
    let what = namespace.as_ref().map_or_else(|| "a namespace".to_owned(), |name| format!("namespace {name}"));
    let problem = format!("{what} is being moved from Raft group {from} to Raft group {to}");
    let finding = Finding::new(Level::Note, "namespace-moving", problem);
    Some(finding.with_advice("no action is needed. To follow the progress, run:").with_command("tenure group ls"))
}

#[cfg(test)]
mod tests {
    use super::super::run_checks;
    use super::super::tests::{healthy_cluster, make_unreachable};
    use super::*;
    use crate::doctor::facts::{MemberFacts, MemberReport};
    use serde_json::{Value, json};
    use tenure_messages::cluster::ClusterMember;
    use tenure_messages::cluster::vitals::{ReplicaVitals, Vitals};

    fn judge(changes: &Value, down: &[&str]) -> Vec<(Level, &'static str, Vec<String>)> {
        let members = ["n4", "n5", "n6"];
        let state = |member| if down.contains(&member) { "unreachable" } else { "follower" };
        let replicas = members.map(|member| json!({"member": member, "state": state(member)}));
        let mut group = json!({"id": 1, "state": "ready", "leader": "n4", "namespaces": 2, "members": members, "replicas": replicas});
        changes.as_object().unwrap().iter().for_each(|(name, value)| group[name] = value.clone());
        let facts = ClusterFacts { groups: vec![serde_json::from_value(group).unwrap()], ..ClusterFacts::default() };
        check_groups(&facts).into_iter().map(|found| (found.level, found.check, found.members)).collect()
    }

    #[test]
    fn vitals_show_a_lagging_replica_and_groups_that_were_not_listed() {
        let member = |(name, applied_index): (&str, u64)| {
            let replicas = [(1, ReplicaVitals { applied_index, ..ReplicaVitals::default() })].into();
            let vitals = Box::new(Vitals { has_other_groups: true, replicas, ..Vitals::default() });
            let report = Some(MemberReport { vitals_before_pause: vitals.clone(), vitals, ..MemberReport::default() });
            MemberFacts {
                info: ClusterMember { name: name.into(), ..ClusterMember::default() },
                report,
                ..MemberFacts::default()
            }
        };
        let facts =
            ClusterFacts { members: [("n4", 5_000), ("n5", 3_999)].map(member).into(), ..ClusterFacts::default() };
        assert_eq!(check_groups(&facts)[0].check, "not-examined");
        let group = json!({"id": 1, "state": "ready", "namespaces": 1, "members": ["n4", "n5"], "replicas": []});
        assert_eq!(check_lag(&facts, &serde_json::from_value(group).unwrap()).unwrap().members, ["n5"]);
    }

    #[test]
    fn replacing_a_member_is_not_advised_while_its_group_has_no_leader() {
        let mut examined = healthy_cluster(3);
        make_unreachable(&mut examined, 3);
        for (leader, command) in [(None, ""), (Some("n2"), "tenure member replace n3")] {
            let group = json!({"id": 1, "state": "ready", "leader": leader, "namespaces": 1, "members": ["n2", "n3"], "replicas": []});
            examined.groups = vec![serde_json::from_value(group).unwrap()];
            let findings = run_checks(&examined);
            assert_eq!(findings.iter().find(|found| found.check == "unreachable").unwrap().command, command);
        }
    }

    #[test]
    fn each_state_of_a_group_has_one_finding() {
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(judge(&json!({}), &[]), []);
        assert_eq!(judge(&json!({"id": 0, "leader": null}), &["n5"]), []);
        assert_eq!(judge(&json!({}), &["n5"]), [(Level::Now, "group-replica-down", names(&["n5"]))]);
        assert_eq!(judge(&json!({"members": ["n4"]}), &[]), [(Level::Note, "single", vec![])]);
        let moving = json!({"state": "changing", "members": ["n4", "n6", "n7"]});
        assert_eq!(judge(&moving, &["n5"]), [(Level::Now, "group-replica-down", names(&["n7", "n5"]))]);
        let down = ["n5", "n6"];
        assert_eq!(judge(&json!({"leader": null}), &down), [(Level::Now, "group-no-leader", names(&down))]);
        assert_eq!(judge(&json!({"leader": null, "state": "lost"}), &down), [(Level::Now, "group-lost", names(&down))]);
        assert_eq!(judge(&json!({"state": "lost", "namespaces": 0}), &down), [(Level::Soon, "group-lost", vec![])]);
        assert_eq!(judge(&json!({"state": "changing"}), &[]), [(Level::Note, "group-changing", vec![])]);
        let moving = json!({"move": {"namespace": "team", "from": 0, "to": 1}});
        assert_eq!(judge(&moving, &[]), [(Level::Note, "namespace-moving", vec![])]);
    }
}
