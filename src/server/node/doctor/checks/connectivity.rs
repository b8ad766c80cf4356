//! Checks which members are reachable, which vote, and whether they agree on state, time and release.

use super::LAG_ENTRIES_MAX;
use super::autopilot::is_autopilot;
use super::groups::{describe_outage, name_group_0, name_groups_on};
use super::maintenance::advice_for_tls_failure;
use crate::model::quote;
use crate::node::doctor::facts::{ClockOffset, ClusterFacts, MemberFacts, MemberReport};
use crate::node::doctor::finding::{Finding, Level, join_with_and};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// Tolerated clock skew. A clock kept by NTP is only a few milliseconds off.
const CLOCK_SKEW_MS_MAX: i64 = 500;
/// An upgrade does not explain leader changes that come more often than this and exceed `ELECTIONS_AT_START`.
const MINUTES_PER_ELECTION_MIN: u64 = 10;
const ELECTIONS_AT_START: f64 = 5.0;

fn quorum_size(examined: &ClusterFacts) -> usize {
    examined.voters().count() / 2 + 1
}

fn member_names<'a>(members: impl IntoIterator<Item = &'a MemberFacts>) -> Vec<&'a str> {
    members.into_iter().map(|member| member.info.name.as_str()).collect()
}

fn knows_leader(own: &MemberReport) -> bool {
    own.status.leader.is_some()
}

fn count_running_voters(examined: &ClusterFacts) -> usize {
    examined.voters().filter(|voter| voter.has_answered() || voter.info.state != "unreachable").count()
}

/// A member may still name a leader after the majority is gone.
fn has_leader(examined: &ClusterFacts) -> bool {
    examined.member_reports().any(|(_, own)| knows_leader(own))
        && count_running_voters(examined) >= quorum_size(examined)
}

/// An interrupted replacement leaves `NAME-replaced` behind, and the original command resumes it.
fn format_replace_command(name: &str) -> String {
    format!("tenure member replace {}", quote(name.strip_suffix("-replaced").unwrap_or(name).as_bytes()))
}

/// Reports servers of another cluster at a member's address or at an endpoint that the user named.
pub(super) fn check_wrong_cluster(examined: &ClusterFacts) -> Vec<Finding> {
    let misplaced = |store: &str| {
        let problem =
            format!("{store} runs at the address of another cluster's member, and does not have that cluster's data");
        Finding::new(Level::Now, "wrong-cluster", problem).with_advice(
            "its log names that cluster: run doctor there. If this is a member that lost its disk, stop it, empty its data \
             directory, and run `tenure member replace NAME` against that cluster",
        )
    };
    let mut findings: Vec<Finding> =
        examined.members.iter().filter_map(|member| check_address_taken_over(examined, member)).collect();
    for stranger in &examined.foreign_stores {
        if examined.members.iter().any(|member| member.other_cluster.as_ref() == Some(&stranger.cluster_id)) {
            continue;
        }
        findings.push(if stranger.is_misplaced {
            misplaced(&format!("the store at {}", stranger.url))
        } else {
            let problem =
                format!("{} belongs to cluster {}, not to {}", stranger.url, stranger.cluster_id, examined.view.id);
            Finding::new(Level::Now, "wrong-cluster", problem)
                .with_advice("name the members of one cluster in --endpoints")
        });
    }
    let alarmed = examined.member_reports().filter(|(_, own)| own.has_alarm("wrong-cluster"));
    findings.extend(alarmed.map(|(name, _)| misplaced(name).with_members([name])));
    findings
}

fn check_address_taken_over(examined: &ClusterFacts, member: &MemberFacts) -> Option<Finding> {
    let (name, url, other) = (&member.info.name, &member.info.client_url, member.other_cluster.as_ref()?);
    let problem = format!(
        "another cluster ({other}) answers at the address of {name} ({url}): clients there do not see this cluster's data"
    );
    let finding = Finding::new(Level::Now, "wrong-cluster", problem).with_members([name]);
    Some(if !has_leader(examined) {
        finding.with_advice("if you made it with `tenure recover` or a restore, stop the former members. Otherwise stop it, and bring back a quorum")
    } else if member.info.state == "unreachable" {
        let advice = "stop it, empty its data directory (keep a copy if clients wrote there), and replace the member";
        finding.with_advice(advice).with_command(format_replace_command(name))
    } else {
        finding.with_advice(format!("the other members still reach {name}: correct its advertise-client"))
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
        if let Some(examiner) = &examined.examiner {
            // A member that is cut off sees the same as one that has outlived the others. Recovering from it would split
            // the cluster.
            let place = name_group_0(examined);
            let problem =
                format!("{examiner} reaches {answering} of {all} voters, which is no quorum: it cannot write{place}");
            let advice = format!(
                "bring back {}. If they are running, {examiner} is cut off from them; `tenure doctor` asks each member directly",
                join_with_and(member_names(down.iter().copied()))
            );
            let finding = Finding::new(Level::Now, "no-quorum", problem).with_members(member_names(down));
            return vec![finding.with_advice(advice).with_command("tenure doctor")];
        }
        let problem =
            format!("there is no quorum: {answering} of {all} voters answer, so {}", describe_outage(examined));
        let advice = format!(
            "bring back {}. If too many of them are lost for good, begin a new cluster with what one member holds",
            join_with_and(member_names(down.iter().copied()))
        );
        let command = "tenure recover --data-dir DIR --into NEW-DIR --force-new-cluster";
        return vec![
            Finding::new(Level::Now, "no-quorum", problem)
                .with_members(member_names(down))
                .with_advice(advice)
                .with_command(command),
        ];
    }
    let problem = format!(
        "nobody leads, though {} answer: {}",
        join_with_and(member_names(up.iter().copied())),
        describe_outage(examined)
    );
    let missing = up.iter().filter_map(|member| Some((&member.info.name, &member.report.as_ref()?.status.missing)));
    let missing: Vec<String> = missing
        .filter(|(_, missing)| !missing.is_empty())
        .map(|(name, missing)| format!("{name} does not reach {}", join_with_and(missing)))
        .collect();
    let between = "look at the network between their peer ports, and at their logs";
    let advice = if missing.is_empty() { between.to_owned() } else { format!("{}: {between}", missing.join("; ")) };
    vec![Finding::new(Level::Now, "no-leader", problem).with_advice(advice)]
}

/// Reports members that we or their peers cannot reach, and endpoints that do not respond.
pub(super) fn check_reachability(examined: &ClusterFacts) -> Vec<Finding> {
    let has_leader = has_leader(examined);
    let mut findings: Vec<Finding> =
        examined.members.iter().filter_map(|member| check_member_reachable(examined, member, has_leader)).collect();
    for silent in examined.silent_endpoints.iter().filter(|silent| advice_for_tls_failure(&silent.reason).is_none()) {
        let problem = format!("no member answers at {}: {}", silent.url, silent.reason);
        let advice = "if a member should run there, start it (`tenure serve`); otherwise correct --endpoints";
        findings.push(Finding::new(Level::Now, "endpoint", problem).with_advice(advice));
    }
    findings
}

fn check_member_reachable(examined: &ClusterFacts, member: &MemberFacts, has_leader: bool) -> Option<Finding> {
    let name = &member.info.name;
    let is_lost = member.info.state == "unreachable";
    if let Some(own) = &member.report {
        if !has_leader || knows_leader(own) {
            return None;
        }
        let place = name_group_0(examined);
        let problem =
            format!("{name} answers clients, but does not hear the leader{place}: what it can still read may be old");
        let advice = if own.has_alarm("slow-disk") {
            "it follows the leader again once its disk answers"
        } else {
            "look at the network between the members' peer ports, and at its log"
        };
        return Some(Finding::new(Level::Now, "cut-off", problem).with_members([name]).with_advice(advice));
    }
    // Other checks report these causes.
    if member.other_cluster.is_some() || advice_for_tls_failure(&member.failure_reason).is_some() {
        return None;
    }
    if examined.examiner.is_some() && (member.cannot_report || !is_lost && has_leader) {
        let problem = format!("{name} was not looked at: {}", member.failure_reason);
        let finding = Finding::new(Level::Soon, "not-examined", problem).with_members([name]);
        return Some(finding.with_advice("`tenure doctor` asks each member directly").with_command("tenure doctor"));
    }
    if !is_lost && has_leader {
        let problem = format!("{name} was not looked at: {} ({})", member.failure_reason, member.info.client_url);
        let advice = "the other members reach it: name the address that leads to it from here with --endpoints, or \
                      correct its advertise-client if clients cannot use it either";
        return Some(Finding::new(Level::Soon, "not-examined", problem).with_members([name]).with_advice(advice));
    }
    let problem = format!("{name} does not answer: {} ({})", member.failure_reason, member.info.client_url);
    if member.info.role != "voter" {
        let advice = match name_groups_on(examined, name) {
            Some(groups) => format!("start it again; it is a member of {groups}"),
            None if examined.has_unknown_groups() => "start it again".to_owned(),
            None if is_autopilot(examined, "on") => {
                "it holds nothing: start it again, or remove it with `tenure member remove`".to_owned()
            }
            None => "start it again; it is a learner, so nothing else depends on it".to_owned(),
        };
        return Some(Finding::new(Level::Soon, "unreachable", problem).with_members([name]).with_advice(advice));
    }
    if !has_leader {
        let advice =
            "start it again on its data, or look at its host and network; members cannot be changed without a quorum";
        return Some(Finding::new(Level::Now, "unreachable", problem).with_members([name]).with_advice(advice));
    }
    let spare = count_running_voters(examined).saturating_sub(quorum_size(examined));
    let place = name_group_0(examined);
    let rest = match spare {
        0 => format!("; if another voter fails, nothing can be written{place}"),
        spare => format!("; {spare} more may fail before nothing can be written{place}"),
    };
    let advice = "start it again, or look at its host and network. If its disk is lost, let a new one take its place";
    let command =
        if is_autopilot(examined, "on") { "tenure autopilot plan".to_owned() } else { format_replace_command(name) };
    Some(
        Finding::new(Level::Now, "unreachable", problem + &rest)
            .with_members([name])
            .with_advice(advice)
            .with_command(command),
    )
}

/// Reports members that know of a second cluster created from the same restore.
pub(super) fn check_split_restore(examined: &ClusterFacts) -> Vec<Finding> {
    let names: Vec<&str> =
        examined.member_reports().filter(|(_, own)| own.has_alarm("split-restore")).map(|(name, _)| name).collect();
    if names.is_empty() {
        return Vec::new();
    }
    let problem = format!(
        "one restore has made two clusters, and both take writes; the log of {} names the other",
        join_with_and(&names)
    );
    let advice = "choose the one to keep. Export what you need from the other, stop its members, and start them with \
                  an empty --data-dir and --join";
    vec![Finding::new(Level::Now, "split-restore", problem).with_members(names).with_advice(advice)]
}

/// Reports members whose state may have diverged, and stopped namespaces.
pub(super) fn check_corruption_alarms(examined: &ClusterFacts) -> Vec<Finding> {
    let having = |alarm| -> Vec<&str> {
        examined.member_reports().filter(|(_, own)| own.has_alarm(alarm)).map(|(name, _)| name).collect()
    };
    let mut findings = Vec::new();
    let corrupt = having("corrupt");
    if !corrupt.is_empty() {
        let problem = format!("{} may have another state than the majority", join_with_and(&corrupt));
        let advice = "the state is taken from another member by itself. If the alarm stays, members are missing to decide \
                      who is right: bring them back, or remove the one that is wrong. If it comes again, test that host's memory";
        findings.push(
            Finding::new(Level::Now, "corrupt", problem)
                .with_members(corrupt)
                .with_advice(advice)
                .with_command("tenure hash"),
        );
    }
    if !having("namespace-stopped").is_empty() {
        let problem = "something was found broken in a namespace, which is only read from now on";
        let advice = "restore a backup of it, or delete it; `tenure -o json ns ls` says which one it is";
        let command = "tenure --ns NAME snapshot restore FILE --confirm NAME";
        findings.push(Finding::new(Level::Now, "namespace-stopped", problem).with_advice(advice).with_command(command));
    }
    findings
}

pub(super) fn check_replication_lag(examined: &ClusterFacts) -> Vec<Finding> {
    let behind = |member: &MemberFacts| {
        let (before, later) = (member.info.lag_entries?, member.lag_after_pause?);
        let name = &member.info.name;
        // Unreachable members are reported by another check.
        if before.min(later) <= LAG_ENTRIES_MAX || member.info.state == "unreachable" {
            return None;
        }
        let (trend, advice) = if later < before {
            ("and catches up", "wait; if that goes on for long, its disk or network is slower than the others'")
        } else {
            ("and does not catch up", "its disk, processor or network is slower than the others': compare them")
        };
        let problem = format!("{name} is {later} log entries behind {trend}");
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
    let advice = "let NTP (chrony, systemd-timesyncd) keep the clocks. Leases do not go by them, but the times of versions and \
                  the ends of tokens and certificates do";
    let wrong = |(name, clock): &(&str, ClockOffset)| {
        let ahead = clock.ahead_ms - right.ahead_ms;
        if ahead.abs() - clock.error_ms - right.error_ms <= CLOCK_SKEW_MS_MAX {
            return None;
        }
        let off = Duration::from_millis(ahead.unsigned_abs() / 100 * 100);
        let (off, side) = (humantime::format_duration(off), if ahead > 0 { "ahead of" } else { "behind" });
        // With two clocks, we cannot know which one is wrong.
        let (others, whom) = match clocks.len() {
            2 => (format!("that of {middle}"), vec![middle, name]),
            _ => ("the others'".to_owned(), vec![*name]),
        };
        let problem = format!("the clock of {name} is {off} {side} {others}");
        Some(Finding::new(Level::Soon, "clock", problem).with_members(whom).with_advice(advice))
    };
    clocks.iter().filter_map(wrong).collect()
}

/// Reports frequent leader changes.
pub(super) fn check_leader_changes(examined: &ClusterFacts) -> Vec<Finding> {
    let first = examined.leader().and_then(|(_, own)| {
        check_election_rate(own, own.metrics_after.value("tenure_raft_leader_changes_total"), "the leader")
    });
    // The metrics do not tell autopilot's transfers from elections.
    let others =
        examined.group_leaders().filter(|(_, own)| own.status.autopilot.is_none()).filter_map(|(group, own)| {
            let changes = own.metrics_after.value_in_group("leader_changes_total", group);
            check_election_rate(own, changes, &format!("the leader of group {group}"))
        });
    first.into_iter().chain(others).collect()
}

fn check_election_rate(own: &MemberReport, changes: f64, leader: &str) -> Option<Finding> {
    let (name, minutes) = (&own.status.name, own.status.uptime_ms / 60_000);
    let expected = f64::from(u32::try_from(minutes / MINUTES_PER_ELECTION_MIN).unwrap_or(u32::MAX));
    if changes <= expected.max(ELECTIONS_AT_START) {
        return None;
    }
    let problem = format!("{leader} has changed {changes} times in the {minutes} minutes since {name} was started");
    let advice = "the log of each member says why. Slow disks, busy hosts and a network that loses packets do that; where \
                  they cannot be helped, raise election-timeout on all members";
    Some(Finding::new(Level::Soon, "elections", problem).with_advice(advice))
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
    let waits = if level < newest {
        format!("; the feature level stays at {level} instead of {newest} until all are, and with it what came since")
    } else {
        String::new()
    };
    if releases.len() > 1 {
        let each: Vec<String> =
            releases.iter().map(|(version, names)| format!("{} {version}", join_with_and(names))).collect();
        let problem = format!("members are of different releases: {}{waits}", each.join(", "));
        let advice = "finish the upgrade member by member, each once `/readyz` of the one before answers 200";
        return vec![Finding::new(Level::Soon, "releases", problem).with_advice(advice)];
    }
    let unheard: Vec<&str> = member_names(examined.members.iter().filter(|member| member.info.version.is_none()));
    if waits.is_empty() || unheard.is_empty() {
        return Vec::new();
    }
    let problem =
        format!("the feature level stays at {level} instead of {newest} until {} answers", join_with_and(&unheard));
    let advice = "bring it back, or remove it";
    vec![Finding::new(Level::Soon, "feature-level", problem).with_members(unheard).with_advice(advice)]
}

/// Checks the number and placement of voters, and reports learners that are ready for promotion.
pub(super) fn check_voters_and_learners(examined: &ClusterFacts) -> Vec<Finding> {
    let voters: Vec<&MemberFacts> = examined.voters().collect();
    let mut findings = Vec::new();
    match voters.len() {
        0 => {}
        1 => {
            let problem = match examined.groups.len() {
                ..=1 => "there is one member, and no copy of what it holds: while it is down, so is the store",
                _ => "group 0 has one voter: while it is down, so are that group's namespaces",
            };
            let advice = "two more make a cluster that any one of them may leave";
            let command = "tenure member add NAME http://HOST:2380";
            findings.push(Finding::new(Level::Note, "single", problem).with_advice(advice).with_command(command));
        }
        count if count % 2 == 0 => {
            let (may_fail, fewer) = ((count - 1) / 2, count - 1);
            let problem = format!("{count} members vote, of which {may_fail} may fail: no more than of {fewer}");
            let advice = "add a voter, or remove one";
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
        member.info.role == "learner"
            && name_groups_on(examined, &member.info.name).is_none()
            && !is_autopilot(examined, "on")
            && !examined.has_unknown_groups()
            && member.report.is_some()
            && member.info.lag_entries.is_some_and(|lag| lag <= LAG_ENTRIES_MAX)
    };
    for learner in member_names(examined.members.iter().filter(is_ready)) {
        let problem = format!("{learner} is up with the others and does not vote");
        let command = format!("tenure member promote {}", quote(learner.as_bytes()));
        let advice = "promote it, unless it is to stay a learner";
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
    let problem = format!("{} are all on {host}: without that host there is no quorum{place}", join_with_and(&here));
    let advice = "let them run on hosts that do not fail together";
    Some(Finding::new(Level::Soon, "one-host", problem).with_members(here).with_advice(advice))
}
