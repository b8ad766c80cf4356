//! Checks which members are reachable, and whether they agree on state, time and release.

use super::LAG_ENTRIES_MAX;
use super::autopilot::{advise_on_lost_identity, is_autopilot, join_startable_members, parse_lost_name};
use super::groups::{describe_outage, name_group_0, name_groups_on, name_leaderless_groups_on};
use super::latency::advise_on_latency;
use super::maintenance::{advice_for_tls_failure, format_rough_duration};
use crate::doctor::facts::{ClockOffset, ClusterFacts, MemberFacts, MemberReport};
use crate::doctor::finding::{Finding, Level, join_with_and};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_messages::cluster::{MemberRole, MemberStanding};
use tenure_model::{quote, to_millis};

/// Tolerated clock skew. A clock kept by NTP is only a few milliseconds off.
const CLOCK_SKEW_MS_MAX: i64 = 500;
/// Log time may be this far ahead of a clock without a finding.
const LOG_TIME_LEAD_MAX: Duration = Duration::from_secs(60);
/// An upgrade does not explain leader changes that come more often than this and exceed `ELECTIONS_AT_START`.
const MINUTES_PER_ELECTION_MIN: u64 = 10;
const ELECTIONS_AT_START: u64 = 5;
const RECENT_ELECTIONS_MAX: u64 = 5;
const RESTART_ADVICE: &str = "start it again. If it is running, check its log and its network";

fn quorum_size(examined: &ClusterFacts) -> usize {
    examined.voters().count() / 2 + 1
}

pub(super) fn member_names<'a>(members: impl IntoIterator<Item = &'a MemberFacts>) -> Vec<&'a str> {
    members.into_iter().map(|member| member.info.name.as_str()).collect()
}

fn advise_on_slow_voters(examined: &ClusterFacts) -> Option<String> {
    advise_on_latency(examined, |name| examined.voters().any(|voter| voter.info.name == name))
}

fn knows_leader(own: &MemberReport) -> bool {
    own.status.leader.is_some()
}

fn count_running_voters(examined: &ClusterFacts) -> usize {
    examined.voters().filter(|voter| voter.has_answered() || voter.info.state != MemberStanding::Unreachable).count()
}

/// A member may still name a leader after the majority is gone.
pub(super) fn has_leader(examined: &ClusterFacts) -> bool {
    examined.member_reports().any(|(_, own)| knows_leader(own))
        && count_running_voters(examined) >= quorum_size(examined)
}

/// An interrupted replacement leaves `NAME-replaced` behind, and the original command resumes it.
pub(super) fn format_replace_command(name: &str) -> String {
    format!("tenure member replace {}", quote(name.strip_suffix("-replaced").unwrap_or(name).as_bytes()))
}

/// Reports servers of another cluster at a member's address or at an endpoint that the user named.
pub(super) fn check_wrong_cluster(examined: &ClusterFacts) -> Vec<Finding> {
    let misplaced = |store: &str| {
        let problem = format!(
            "{store} is running at an address that belongs to a member of another cluster, but does not have that \
             cluster's data"
        );
        Finding::new(Level::Now, "wrong-cluster", problem).with_advice(
            "find that cluster in the server's log, and run doctor against it. If this server is a member that lost \
             its disk, stop it, empty its data directory, and run `tenure member replace NAME` against that cluster",
        )
    };
    let mut findings: Vec<Finding> =
        examined.members.iter().filter_map(|member| check_address_taken_over(examined, member)).collect();
    for stranger in &examined.foreign_stores {
        if examined.members.iter().any(|member| member.other_cluster.as_ref() == Some(&stranger.cluster_id)) {
            continue;
        }
        findings.push(if stranger.is_misplaced {
            misplaced(&format!("the server at {}", stranger.url))
        } else {
            let problem = format!(
                "the endpoint {} belongs to a different cluster ({}) than the one being checked ({})",
                stranger.url, stranger.cluster_id, examined.view.id
            );
            Finding::new(Level::Now, "wrong-cluster", problem)
                .with_advice("list only members of the same cluster in --endpoints")
        });
    }
    let alarmed = examined.member_reports().filter(|(_, own)| own.has_alarm("wrong-cluster"));
    findings.extend(alarmed.map(|(name, _)| misplaced(name).with_members([name])));
    findings
}

fn check_address_taken_over(examined: &ClusterFacts, member: &MemberFacts) -> Option<Finding> {
    let (name, url, other) = (&member.info.name, &member.info.client_url, member.other_cluster.as_ref()?);
    let problem = format!(
        "the server at {name}'s address ({url}) belongs to a different cluster ({other}). Clients that connect to it \
         do not see this cluster's data"
    );
    let finding = Finding::new(Level::Now, "wrong-cluster", problem).with_members([name]);
    Some(if !has_leader(examined) {
        finding.with_advice(
            "if you created that cluster with `tenure recover` or a restore, stop the former members. Otherwise, stop \
             that server and start enough members to regain a quorum",
        )
    } else if member.info.state == MemberStanding::Unreachable {
        let advice =
            "stop that server, empty its data directory (keep a copy if clients wrote to it), and replace the member:";
        finding.with_advice(advice).with_command(format_replace_command(name))
    } else {
        finding.with_advice(format!(
            "the other members can still reach {name}, so its advertised address is wrong. Correct its \
             --advertise-client"
        ))
    })
}

/// Reports that there is no quorum, or no leader.
pub(super) fn check_quorum(examined: &ClusterFacts) -> Vec<Finding> {
    if has_leader(examined) || examined.members.is_empty() {
        return Vec::new();
    }
    let (up, down): (Vec<&MemberFacts>, Vec<&MemberFacts>) =
        examined.voters().partition(|member| member.has_answered());
    if up.len() < quorum_size(examined) {
        let (answering, all) = (up.len(), up.len() + down.len());
        let down = member_names(down);
        if let Some(examiner) = &examined.examiner {
            // A member that is cut off sees the same as one that has outlived the others. Recovering from it would
            // split the cluster.
            let place = name_group_0(examined);
            let problem = format!(
                "{examiner} has no quorum: it can reach only {answering} of {all} voters, so it cannot accept \
                 writes{place}"
            );
            let advice = match join_startable_members(&down) {
                Some(names) => format!(
                    "check {names}, and start any member that has stopped. If all are running, {examiner} is cut off \
                     by a network problem. To check each member directly, run:"
                ),
                None => "check each member directly from the command line:".to_owned(),
            };
            let finding = Finding::new(Level::Now, "no-quorum", problem).with_members(down);
            return vec![finding.with_advice(advice).with_command("tenure doctor")];
        }
        let problem = format!(
            "the cluster has no quorum: {answering} of {all} voters responded, so {}",
            describe_outage(examined)
        );
        let advice = match join_startable_members(&down) {
            Some(names) => format!(
                "start {names}. If a majority of the voters is permanently lost, create a new cluster from a surviving \
                 member's data instead:"
            ),
            None => "the missing voters have lost their disks. Create a new cluster from a surviving member's data:"
                .to_owned(),
        };
        let command = "tenure recover --data-dir DIR --into NEW-DIR --force-new-cluster";
        return vec![
            Finding::new(Level::Now, "no-quorum", problem).with_members(down).with_advice(advice).with_command(command),
        ];
    }
    let problem = format!(
        "the cluster has no leader although {} responded, so {}",
        join_with_and(member_names(up.iter().copied())),
        describe_outage(examined)
    );
    let missing = up.iter().filter_map(|member| Some((&member.info.name, &member.report.as_ref()?.status.missing)));
    let missing: Vec<String> = missing
        .filter(|(_, missing)| !missing.is_empty())
        .map(|(name, missing)| format!("{name} cannot reach {}", join_with_and(missing)))
        .collect();
    let between = "check the members' logs and the network between their peer ports";
    let advice = match (advise_on_slow_voters(examined), missing.join("; ")) {
        (Some(slow), missing) if missing.is_empty() => {
            format!("{slow}. Also check that no firewall blocks the peer ports")
        }
        (Some(slow), missing) => format!("{missing}: {between}. Also, {slow}"),
        // Heartbeats that time out are not measured.
        (None, missing) if missing.is_empty() => format!("{between}. By default, a round trip may take about 300 ms"),
        (None, missing) => format!("{missing}: {between}"),
    };
    vec![Finding::new(Level::Now, "no-leader", problem).with_advice(advice)]
}

/// Reports the members that answered, when none of them knows the voters.
pub(super) fn report_unknown_cluster(examined: &ClusterFacts) -> Vec<Finding> {
    let names = member_names(&examined.members);
    let problem =
        format!("cannot check the cluster through {}: not caught up with a leader yet", join_with_and(&names));
    let advice = "start any member that has stopped, and name all members in --endpoints. If the others have a leader, \
                  check that they can connect to the address in --advertise-peer";
    vec![Finding::new(Level::Now, "not-examined", problem).with_members(names).with_advice(advice)]
}

/// Reports members that we or their peers cannot reach.
pub(super) fn check_reachability(examined: &ClusterFacts) -> Vec<Finding> {
    let has_leader = has_leader(examined);
    examined.members.iter().filter_map(|member| check_member_reachable(examined, member, has_leader)).collect()
}

pub(super) fn check_silent_endpoints(examined: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for silent in examined.silent_endpoints.iter().filter(|silent| advice_for_tls_failure(&silent.reason).is_none()) {
        let problem = format!("cannot reach a member at {}: {}", silent.url, silent.reason);
        let advice = "if a member should be running there, start it with its usual settings and data directory. \
                      Otherwise, correct --endpoints";
        findings.push(Finding::new(Level::Now, "endpoint", problem).with_advice(advice));
    }
    findings
}

/// Reports running members between which the network fails.
pub(super) fn check_links(examined: &ClusterFacts) -> Vec<Finding> {
    let is_running = |name: &&str| examined.member_reports().any(|(known, _)| known == *name);
    let mut reported = BTreeSet::new();
    let report = |(name, own): (_, &MemberReport)| {
        // Both ends may have noticed.
        let is_new = |other: &&str| reported.insert(BTreeSet::from([name, *other].map(str::to_owned)));
        let others: Vec<&str> =
            own.status.broken_links.iter().map(String::as_str).filter(is_running).filter(is_new).collect();
        let problem = format!(
            "the network fails between {name} and {}{}, in one direction or both. If another member fails, writes may stop",
            if others.len() > 1 { "each of " } else { "" },
            join_with_and(&others)
        );
        let advice = "check the firewalls and routes between their peer ports. Until then, the voter with the most \
                      working links leads";
        let is_end = |known: &str| known == name || others.contains(&known);
        let is_cut_off = examined.member_reports().any(|(known, its)| is_end(known) && its.status.leader.is_none());
        let finding =
            Finding::new(if is_cut_off { Level::Now } else { Level::Soon }, "broken-link", problem).with_advice(advice);
        (!others.is_empty()).then(|| finding.with_members([name].into_iter().chain(others)))
    };
    examined.member_reports().filter_map(report).collect()
}

/// Reports members that follow another leader than the newest.
pub(super) fn check_leader_agreement(examined: &ClusterFacts) -> Vec<Finding> {
    let Some((leader, newest)) = examined.leader() else { return Vec::new() };
    let report = |(name, own): (&str, &MemberReport)| {
        let former =
            own.status.leader.as_ref().filter(|former| *former != leader && own.status.term < newest.status.term)?;
        let problem = format!("the members disagree: {leader} leads, but {name} still takes {former} for the leader");
        let advice = "this is normal just after an election. Run doctor again";
        Some(Finding::new(Level::Note, "disagreement", problem).with_members([name]).with_advice(advice))
    };
    examined.member_reports().filter_map(report).collect()
}

fn check_member_reachable(examined: &ClusterFacts, member: &MemberFacts, has_leader: bool) -> Option<Finding> {
    let name = &member.info.name;
    let is_lost = member.info.state == MemberStanding::Unreachable;
    if let Some(own) = &member.report {
        if !has_leader || knows_leader(own) {
            return None;
        }
        let place = name_group_0(examined);
        let problem = format!(
            "{name} responds to clients but has lost contact with the leader{place}, so any data that it returns may \
             be out of date"
        );
        let advice = if own.has_alarm("slow-disk") {
            "fix its stalled disk. The member reconnects to the leader once the disk responds".to_owned()
        } else {
            format!("check its log, and that the other members can reach it at {}", member.info.peer_url)
        };
        return Some(Finding::new(Level::Now, "cut-off", problem).with_members([name]).with_advice(advice));
    }
    // Other checks report these causes.
    if member.other_cluster.is_some() || advice_for_tls_failure(&member.failure_reason).is_some() {
        return None;
    }
    let is_voter = member.info.role == MemberRole::Voter;
    if let Some(original) = parse_lost_name(name) {
        let mut problem =
            format!("{original} lost its disk and rejoined as a new member. The old member is still listed as {name}");
        if is_voter && has_leader {
            problem = format!("{problem}. {}", describe_failure_tolerance(examined));
        }
        let level = if is_voter { Level::Now } else { Level::Soon };
        let finding = Finding::new(level, "unreachable", problem).with_members([name]);
        return Some(advise_on_lost_identity(examined, finding, name, has_leader));
    }
    if examined.examiner.is_some() && (member.cannot_report || !is_lost && has_leader) {
        let problem = format!("{name} could not be checked: {}", member.failure_reason);
        let finding = Finding::new(Level::Soon, "not-examined", problem).with_members([name]);
        return Some(
            finding
                .with_advice("check it from the command line, which contacts each member directly:")
                .with_command("tenure doctor"),
        );
    }
    if !is_lost && has_leader {
        let problem = format!("{name} could not be checked{}", describe_failure(member));
        let advice = "the other members can reach it. Pass an address that works from this host with --endpoints. If \
                      clients cannot reach it either, correct its --advertise-client";
        return Some(Finding::new(Level::Soon, "not-examined", problem).with_members([name]).with_advice(advice));
    }
    let problem = format!("{name} is unreachable{}", describe_failure(member));
    if !is_voter {
        let advice = match name_groups_on(examined, name) {
            Some(groups) => format!("start it again, because it is a member of {groups}"),
            None if examined.has_unknown_groups() => "start it again".to_owned(),
            None if is_autopilot(examined, "on") => {
                "it has no vote and no replicas. Start it again, or remove it with `tenure member remove`".to_owned()
            }
            None => "start it again. It is a learner, so the quorum is not affected".to_owned(),
        };
        return Some(Finding::new(Level::Soon, "unreachable", problem).with_members([name]).with_advice(advice));
    }
    if !has_leader {
        let advice = "start it with its existing data directory, or check its host and network. You cannot replace \
                      members while the cluster has no leader";
        return Some(Finding::new(Level::Now, "unreachable", problem).with_members([name]).with_advice(advice));
    }
    let problem = format!("{problem}. {}", describe_failure_tolerance(examined));
    let finding = Finding::new(Level::Now, "unreachable", problem).with_members([name]);
    let (next_step, command) = if is_autopilot(examined, "on") {
        ("To see what autopilot will do if it stays down, run:", "tenure autopilot plan".to_owned())
    } else if let Some(groups) = name_leaderless_groups_on(examined, name) {
        let advice = format!(
            "{RESTART_ADVICE}. Do not replace it now, because there is no leader in {groups}. If its disk is lost, follow \
             \"Lost group\" in the manual (docs/on-call.md)"
        );
        return Some(finding.with_advice(advice));
    } else {
        ("If its disk is lost, replace the member:", format_replace_command(name))
    };
    Some(finding.with_advice(format!("{RESTART_ADVICE}. {next_step}")).with_command(command))
}

/// Returns the end of a sentence that says where a member was contacted, and why that failed.
fn describe_failure(member: &MemberFacts) -> String {
    match member.info.client_url.as_str() {
        "" => format!(": {}", member.failure_reason),
        url => format!(" at {url}: {}", member.failure_reason),
    }
}

/// Returns a sentence that says how many more voters can fail.
fn describe_failure_tolerance(examined: &ClusterFacts) -> String {
    let place = name_group_0(examined);
    match count_running_voters(examined).saturating_sub(quorum_size(examined)) {
        0 => format!("If another voter fails, writes{place} will stop"),
        spare => format!("Writes{place} will stop if {} more voters fail", spare + 1),
    }
}

/// Reports members whose `--join` leads to another cluster, and those that it leads to.
pub(super) fn check_second_cluster(examined: &ClusterFacts) -> Vec<Finding> {
    let names: Vec<&str> =
        examined.member_reports().filter(|(_, own)| own.has_alarm("second-cluster")).map(|(name, _)| name).collect();
    if names.is_empty() {
        return Vec::new();
    }
    let problem = "members that were meant to be in one cluster seem to be in two. Both may accept writes, and grant the \
                   same lock";
    let advice = format!(
        "to find the other member, search the log of {} for \"second cluster\". Choose one cluster to keep, and export any \
         data that you need from the unwanted one. Then stop its members, empty their data directories, and restart \
         them with --join and without --bootstrap-expect. If the clusters are meant to be separate, correct --join",
        join_with_and(&names)
    );
    vec![Finding::new(Level::Now, "second-cluster", problem).with_members(names).with_advice(advice)]
}

/// Reports members that know of a second cluster created from the same restore.
pub(super) fn check_split_restore(examined: &ClusterFacts) -> Vec<Finding> {
    let names: Vec<&str> =
        examined.member_reports().filter(|(_, own)| own.has_alarm("split-restore")).map(|(name, _)| name).collect();
    if names.is_empty() {
        return Vec::new();
    }
    let problem = "after a restore, the members formed two separate clusters instead of one. Both are accepting writes";
    let advice = format!(
        "to find the other cluster's address, search the log of {} for \"two clusters\". Choose one cluster to keep, \
         and export any data that you need from the unwanted one. Then stop its members, empty their data \
         directories, and restart them with --join pointing to the remaining cluster",
        join_with_and(&names)
    );
    vec![Finding::new(Level::Now, "split-restore", problem).with_members(names).with_advice(advice)]
}

/// Reports members whose state may have diverged.
pub(super) fn check_corrupt_members(examined: &ClusterFacts) -> Vec<Finding> {
    let names: Vec<&str> =
        examined.member_reports().filter(|(_, own)| own.has_alarm("corrupt")).map(|(name, _)| name).collect();
    if names.is_empty() {
        return Vec::new();
    }
    let suspects = join_with_and(&names);
    let problem = format!("the data on {suspects} may be corrupt: its hash does not match the other members' hashes");
    let advice = format!(
        "start any members that are down, and wait a few minutes. The data is repaired automatically if most members \
         are healthy. If the hashes still differ, replace {suspects} and check for faulty RAM. To compare the hashes, \
         run:"
    );
    let finding = Finding::new(Level::Now, "corrupt", problem).with_members(names);
    vec![finding.with_advice(advice).with_command("tenure hash")]
}

/// Reports namespaces that have become read-only because their data is damaged.
pub(super) fn check_stopped_namespaces(examined: &ClusterFacts) -> Vec<Finding> {
    let finding = |problem: String, first_step: &str, name: &str| {
        let advice = format!(
            "{first_step}. A restore discards all later writes, so first save the keys with `tenure --ns {name} export \
             --file {name}.ndjson`. To restore a snapshot file, run:"
        );
        Finding::new(Level::Now, "namespace-stopped", problem)
            .with_advice(advice)
            .with_command(format!("tenure --ns {name} snapshot restore FILE --confirm {name}"))
    };
    let names = examined.member_reports().flat_map(|(_, own)| &own.vitals.stopped_namespaces);
    let names: BTreeSet<&str> = names.map(String::as_str).collect();
    // The alarm and the vitals are not read at the same moment.
    if names.is_empty() && examined.member_reports().any(|(_, own)| own.has_alarm("namespace-stopped")) {
        let problem = "the data in one of the namespaces is damaged, so that namespace is now read-only".to_owned();
        return vec![finding(problem, "run `tenure ns ls` to see which one, and restore it from a backup", "NAME")];
    }
    let report = |name| {
        let problem = format!("the data in namespace {name} is damaged, so the namespace is now read-only");
        finding(problem, "restore it from a backup", name)
    };
    names.into_iter().map(report).collect()
}

pub(super) fn check_replication_lag(examined: &ClusterFacts) -> Vec<Finding> {
    let behind = |member: &MemberFacts| {
        let (before, later) = (member.info.lag_entries?, member.lag_after_pause?);
        let name = &member.info.name;
        // Unreachable members are reported by another check.
        if before.min(later) <= LAG_ENTRIES_MAX || member.info.state == MemberStanding::Unreachable {
            return None;
        }
        let (trend, advice) = if later < before {
            (
                "but is catching up",
                "wait for it to catch up. If that takes long, check whether its disk or network is slow",
            )
        } else {
            ("and is not catching up", "check whether its disk, CPU or network is slower than on the other members")
        };
        let problem = format!("{name} is {later} log entries behind the leader {trend}");
        Some(Finding::new(Level::Soon, "lag", problem).with_members([name]).with_advice(advice))
    };
    examined.members.iter().filter_map(behind).collect()
}

/// Reports clocks that differ from the median.
pub(super) fn check_clock_skew(examined: &ClusterFacts) -> Vec<Finding> {
    let clocks = examined.member_reports().map(|(name, own)| (name, own.clock));
    let mut clocks: Vec<(&str, ClockOffset)> = clocks.filter(|(_, clock)| clock.error_ms < i64::MAX).collect();
    clocks.sort_by_key(|(_, clock)| clock.ahead_ms);
    let Some((middle, right)) = clocks.get(clocks.len().saturating_sub(1) / 2).copied() else { return Vec::new() };
    let advice = "synchronize the clocks with NTP (chrony or systemd-timesyncd). A wrong clock affects timestamps and \
                  the expiry of tokens and certificates, but not leases";
    let wrong = |(name, clock): &(&str, ClockOffset)| {
        let ahead = clock.ahead_ms - right.ahead_ms;
        if ahead.abs() - clock.error_ms - right.error_ms <= CLOCK_SKEW_MS_MAX {
            return None;
        }
        let off = match ahead.unsigned_abs() {
            ms @ ..10_000 => format!("{}.{} seconds", ms / 1_000, ms % 1_000 / 100),
            ms => format_rough_duration(ms.saturating_add(500)),
        };
        let side = if ahead > 0 { "ahead of" } else { "behind" };
        // With two clocks, we cannot know which one is wrong.
        let (others, whom) = match clocks.len() {
            2 => (format!("the clock on {middle}"), vec![middle, name]),
            _ => ("the other members' clocks".to_owned(), vec![*name]),
        };
        let problem = format!("the clock on {name} is {off} {side} {others}");
        Some(Finding::new(Level::Soon, "clock", problem).with_members(whom).with_advice(advice))
    };
    clocks.iter().filter_map(wrong).collect()
}

/// Reports a time of day in the log that is ahead of the clocks. Below feature level 10, it cannot go back.
pub(super) fn check_log_time(examined: &ClusterFacts) -> Vec<Finding> {
    let leads =
        examined.member_reports().map(|(name, own)| (Duration::from_secs(own.vitals.log_time_ahead_seconds), name));
    // To a member whose own clock is behind, the right time seems to be ahead.
    let skews = check_clock_skew(examined);
    let is_skewed = |name: &str| skews.iter().any(|skew| skew.members == [name]);
    let leads: Vec<_> = leads.filter(|(lead, name)| *lead > LOG_TIME_LEAD_MAX && !is_skewed(name)).collect();
    let Some((lead_ms, _)) = leads.iter().max().map(|(lead, name)| (to_millis(*lead), name)) else { return Vec::new() };
    let members: Vec<&str> = leads.iter().map(|(_, name)| *name).collect();
    let lead = format_rough_duration(lead_ms);
    let problem = format!(
        "new writes are timestamped {lead} ahead of the clock on {}, probably because a member's clock was set too far \
         forward. If you use `--at TIME` to read or restore the data as of a given time, you will get older data than \
         you expect",
        join_with_and(&members)
    );
    let advice = "check NTP on every member, and finish any upgrade: from 0.9.0 on, timestamps follow a corrected clock at \
                  once. Until then, find the last write that you want to include in `tenure log`, and pass its \
                  timestamp to `--at`";
    vec![Finding::new(Level::Soon, "log-time", problem).with_members(members).with_advice(advice)]
}

/// Reports frequent leader changes.
pub(super) fn check_leader_changes(examined: &ClusterFacts) -> Vec<Finding> {
    let first = examined.leader().and_then(|(_, own)| {
        let changes = own.vitals.replica(0).leader_changes;
        check_election_rate(own, changes, "the leader", advise_on_slow_voters(examined))
            .or_else(|| check_recent_elections(examined, own))
    });
    // The vitals do not tell autopilot's transfers from elections.
    let others =
        examined.group_leaders().filter(|(_, own)| own.status.autopilot.is_none()).filter_map(|(group, own)| {
            let changes = own.vitals.replica(group).leader_changes;
            let members = &examined.groups.iter().find(|known| known.id == group)?.members;
            let cause = advise_on_latency(examined, |name| members.iter().any(|member| member == name));
            check_election_rate(own, changes, &format!("the leader of group {group}"), cause)
        });
    first.into_iter().chain(others).collect()
}

/// Reports a burst of elections that a long uptime would hide. It is only a note, because it may be planned maintenance.
fn check_recent_elections(examined: &ClusterFacts, leader: &MemberReport) -> Option<Finding> {
    let changes = leader.vitals.recent.leader_changes;
    let advice = advise_on_slow_voters(examined).filter(|_| changes > RECENT_ELECTIONS_MAX)?;
    let problem =
        format!("the leader has changed {changes} times in the last ten minutes. Each election briefly pauses writes");
    Some(Finding::new(Level::Note, "elections", problem).with_advice(advice))
}

fn check_election_rate(own: &MemberReport, changes: u64, leader: &str, cause: Option<String>) -> Option<Finding> {
    let (name, minutes) = (&own.status.name, own.status.uptime_ms / 60_000);
    if changes <= (minutes / MINUTES_PER_ELECTION_MIN).max(ELECTIONS_AT_START) {
        return None;
    }
    let uptime = format_rough_duration(own.status.uptime_ms);
    let problem = format!(
        "{leader} has changed {changes} times since {name} started {uptime} ago. Each election briefly pauses writes"
    );
    let advice = "check the members' logs for the cause, such as a slow disk, an overloaded host or packet loss. If \
                  you cannot fix it, raise --election-timeout on all members";
    Some(Finding::new(Level::Soon, "elections", problem).with_advice(cause.as_deref().unwrap_or(advice)))
}

/// Reports mixed releases, and a feature level that is held back.
pub(super) fn check_versions(examined: &ClusterFacts) -> Vec<Finding> {
    let mut releases: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in &examined.members {
        if let Some(version) = &member.info.version {
            releases.entry(version).or_default().push(&member.info.name);
        }
    }
    let levels = || examined.member_reports().map(|(_, own)| &own.status);
    let (level, newest) = (
        levels().map(|status| status.feature_level).max().unwrap_or(0),
        levels().map(|status| status.feature_level_max).max().unwrap_or(0),
    );
    let waits =
        if level < newest { ". New features are unavailable until all are upgraded".to_owned() } else { String::new() };
    if releases.len() > 1 {
        let each: Vec<String> =
            releases.iter().map(|(version, names)| format!("{version} on {}", join_with_and(names))).collect();
        let problem = format!("the members run different versions: {}{waits}", each.join(", "));
        let advice = "upgrade the remaining members one at a time. Wait until each returns 200 for `/readyz` before you upgrade the next";
        return vec![Finding::new(Level::Soon, "releases", problem).with_advice(advice)];
    }
    let unheard: Vec<&str> = member_names(examined.members.iter().filter(|member| member.info.version.is_none()));
    if waits.is_empty() || unheard.is_empty() {
        return Vec::new();
    }
    let problem = format!(
        "new features are unavailable because the version of {} is unknown (the feature level is {level} of {newest})",
        join_with_and(&unheard)
    );
    let advice = match join_startable_members(&unheard) {
        Some(names) => format!("start or remove {names}"),
        None => {
            "the feature level rises once the old identities of members that lost their disks are removed".to_owned()
        }
    };
    vec![Finding::new(Level::Soon, "feature-level", problem).with_members(unheard).with_advice(advice)]
}
