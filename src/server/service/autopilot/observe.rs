//! Collects the facts: each member tracks its own health, and the leader asks all of them.
//!
//! Invariants: a member counts as dead only after one leader has found it silent for the whole time; only monotonic
//! clocks are used. It must not judge the facts.
//!
//! A member measures its own healthy time, so that a new leader need not start that count from zero. Only the leader
//! measures a member's silence, so a new leader does start that one from zero.

use super::facts::{ClusterFacts, GroupFacts, MemberFacts, MemberHealth};
use crate::cluster::capacity::Resource;
use crate::questions::{Question, ReportRequest};
use crate::{Autopilot, Service};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_model::codec::Since;
use tenure_model::group::autopilot::{AutopilotSettings, AutopilotTable};
use tenure_model::group::{Group, GroupId, GroupTable, Stage};
use tenure_model::{Failure, Why, codec, to_millis};
use tenure_raft::MemberState;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// A member that cannot serve for at most this long, as during an election, still counts as healthy.
const HEALTH_GAP_MAX: Duration = Duration::from_secs(3);
/// If nobody was asked for this long, a silent member may have been running in between.
const OBSERVATION_GAP_MAX: Duration = Duration::from_secs(30);
/// A copy has stalled once its receiver has known no leader for this long.
const CUT_OFF_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct OwnHealth {
    pub(super) zone: String,
    /// The first and the last check of the latest run of successful ones.
    healthy_between: Option<(Duration, Duration)>,
    /// What was committed at the last successful check. The next one succeeds only once that has been applied.
    due_index: Option<u64>,
}

/// What a member tells the leader.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MemberReport {
    id: u64,
    version: String,
    zone: String,
    healthy_for_ms: Option<u64>,
    has_room: bool,
    /// The term of each group that it leads, other than group 0.
    led_terms: BTreeMap<GroupId, u64>,
    #[serde(with = "Since::<6>")]
    broken_links: BTreeSet<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Observations {
    /// The term in which this member has collected them.
    term: u64,
    collected_at: Option<Duration>,
    members: BTreeMap<u64, Observation>,
    /// Since when each member that should get a replica of a group has known no leader there.
    leaderless_since: BTreeMap<(GroupId, u64), Duration>,
}

#[derive(Debug, Default)]
struct Observation {
    /// The latest report, which may be from before the member fell silent.
    report: Option<MemberReport>,
    silent_since: Option<Duration>,
    is_healthy: bool,
    last_unhealthy_at: Option<Duration>,
    /// When it last reported a broken link to each other member.
    link_broken_at: BTreeMap<u64, Duration>,
}

impl Observation {
    fn update(&mut self, report: Option<MemberReport>, state: &MemberState, now: Duration) {
        self.is_healthy = state.is_caught_up() && report.as_ref().is_some_and(|report| report.healthy_for_ms.is_some());
        // A member that answers Raft but gives no report is still starting.
        self.silent_since = self.silent_since.or(Some(now)).filter(|_| report.is_none() && !state.in_reach);
        self.last_unhealthy_at = if self.is_healthy { self.last_unhealthy_at } else { Some(now) };
        self.link_broken_at.extend(report.iter().flat_map(|report| &report.broken_links).map(|other| (*other, now)));
        self.report = report.or(self.report.take());
    }

    /// Like a member, a link must work for a while before it is trusted. Leaders would otherwise follow one that flaps.
    fn list_unstable_links(&self, settings: AutopilotSettings, now: Duration) -> BTreeSet<u64> {
        let is_recent = |at: &Duration| to_millis(now.saturating_sub(*at)) <= settings.stable_after_ms;
        self.link_broken_at.iter().filter(|(_, at)| is_recent(at)).map(|(other, _)| *other).collect()
    }

    fn judge_health(&self, settings: AutopilotSettings, now: Duration) -> MemberHealth {
        let ms_since = |moment| to_millis(now.saturating_sub(moment));
        // The member's own count outlasts a change of leader, so an election does not make every member `Starting`
        // again. It is capped by the last time that the leader saw the member lag or fail to report.
        let own_ms = self.report.as_ref().and_then(|report| report.healthy_for_ms).unwrap_or(0);
        let healthy_ms = self.last_unhealthy_at.map_or(own_ms, |moment| own_ms.min(ms_since(moment)));
        match self.silent_since {
            Some(since) if ms_since(since) >= settings.dead_after_ms => MemberHealth::Dead,
            Some(_) => MemberHealth::Down,
            None if !self.is_healthy => MemberHealth::Unready,
            None if healthy_ms < settings.stable_after_ms => MemberHealth::Starting,
            None => MemberHealth::Stable,
        }
    }
}

impl Observations {
    fn find_leader(&self, group: GroupId) -> Option<u64> {
        // A silent member's last report is kept, and may still claim groups that it no longer leads.
        let answering = self.members.iter().filter(|(_, seen)| seen.silent_since.is_none());
        let claims = answering.filter_map(|(id, seen)| Some((*seen.report.as_ref()?.led_terms.get(&group)?, *id)));
        // A deposed leader may not have noticed yet.
        claims.max().map(|(_, member)| member)
    }

    fn describe_member(&self, state: &MemberState, table: &AutopilotTable, now: Duration) -> MemberFacts {
        let seen = self.members.get(&state.id);
        let report = seen.and_then(|seen| seen.report.as_ref());
        MemberFacts {
            name: state.member.name.clone(),
            zone: report.map(|report| &report.zone).or(table.zones.get(&state.id)).cloned().unwrap_or_default(),
            version: report.map(|report| report.version.clone()),
            is_voter: state.voter,
            health: seen.map_or(MemberHealth::Down, |seen| seen.judge_health(table.settings, now)),
            departure: table.departures.get(&state.id).cloned(),
            is_drain_guarded: table.guarded_drains.contains(&state.id),
            has_room: report.is_some_and(|report| report.has_room),
            broken_links: seen.map(|seen| seen.list_unstable_links(table.settings, now)).unwrap_or_default(),
        }
    }

    fn describe_group(&self, id: GroupId, group: &Group, table: &GroupTable, now: Duration) -> GroupFacts {
        let leaderless = self.leaderless_since.range((id, 0)..=(id, u64::MAX));
        GroupFacts {
            is_managed: table.is_managed(id),
            is_formed: group.stage == Stage::Formed,
            is_in_use: table.list_namespaces_in(id).next().is_some()
                || !group.pending_deletions.is_empty()
                || table.current_move.is_some_and(|current| current.to == id),
            is_settled: group.is_settled(),
            members: group.members.clone(),
            replicas: group.replicas.keys().copied().collect(),
            voters: group.list_holders().collect(),
            leader: self.find_leader(id),
            cut_off: leaderless.filter(|(_, since)| now >= **since + CUT_OFF_TIME).map(|(at, _)| at.1).collect(),
        }
    }
}

impl Autopilot<'_> {
    /// Call this more often than once in `HEALTH_GAP_MAX`.
    pub(super) fn check_own_health(self) {
        let (cluster, now) = (self.core.cluster(), self.now());
        let (state, mut own) = (cluster.state(), self.state.own.lock());
        if cluster.leader().can_accept_transfer() && state.leader.is_some() && state.applied >= own.due_index {
            own.due_index = state.committed;
            let run = own.healthy_between.filter(|(_, last)| now.saturating_sub(*last) <= HEALTH_GAP_MAX);
            own.healthy_between = Some((run.map_or(now, |(first, _)| first), now));
        }
    }

    pub(crate) fn build_own_report(self) -> MemberReport {
        self.check_own_health();
        let find_led_term = |replica: Service| {
            let state = replica.core.parts().consensus.state();
            state.is_confirmed_leader().then(|| (replica.core.group_id(), state.term))
        };
        let led_terms = self.service.groups().list_running().into_iter().filter_map(find_led_term).collect();
        let has_room = !self.service.disk().is_low_on(Resource::Disk) && !self.service.memory().is_near_limit();
        let broken_links = self.service.groups().list_broken_links();
        let (now, own) = (self.now(), self.state.own.lock());
        let run = own.healthy_between.filter(|(_, last)| now.saturating_sub(*last) <= HEALTH_GAP_MAX);
        MemberReport {
            id: self.core.member().id,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            zone: own.zone.clone(),
            healthy_for_ms: run.map(|(first, last)| to_millis(last.saturating_sub(first))),
            has_room,
            led_terms,
            broken_links,
        }
    }

    /// On the leader, returns the facts and the table that they come from. It asks the members again unless their
    /// answers are newer than `age_max`.
    pub(super) async fn collect_facts(self, age_max: Duration) -> Result<(ClusterFacts, AutopilotTable), Failure> {
        let (cluster, mut observed) = (self.core.cluster(), self.state.observed.lock().await);
        let is_newer =
            |seen: &Observations, age| seen.collected_at.is_some_and(|at| self.now().saturating_sub(at) < age);
        let term = cluster.state().term;
        // A silent member may have been running while this one did not lead or did not ask. Counting that time could
        // declare it dead too early.
        if observed.term != term || !is_newer(&observed, OBSERVATION_GAP_MAX) {
            *observed = Observations { term, ..Observations::default() };
        }

        let reports = if is_newer(&observed, age_max) { None } else { Some(self.collect_reports().await?) };
        if let Some(reports) = &reports {
            let leaderless = self.list_leaderless_receivers(reports).await;
            let find_since = |copy| (copy, observed.leaderless_since.get(&copy).copied().unwrap_or(self.now()));
            observed.leaderless_since = leaderless.into_iter().map(find_since).collect();
        }

        // The barrier also passes on a follower, but `local_states` is `None` there. If the term is unchanged too, this
        // member has led throughout the observations.
        cluster.read_barrier(BARRIER_TIMEOUT).await?;
        let states = cluster.roster().local_states().filter(|_| cluster.state().term == term);
        let states = states.ok_or(Failure::not_proposed(Why::NoLeader))?;
        let now = self.now();
        if let Some(mut reports) = reports {
            observed.members.retain(|id, _| states.iter().any(|state| state.id == *id));
            for state in &states {
                observed.members.entry(state.id).or_default().update(reports.remove(&state.id), state, now);
            }
            observed.collected_at = Some(now);
        }

        let groups = self.core.group_table();
        let table = groups.autopilot.clone().unwrap_or_default();
        let facts = ClusterFacts {
            settings: table.settings,
            leader: self.core.member().id,
            members: states.iter().map(|state| (state.id, observed.describe_member(state, &table, now))).collect(),
            groups: groups
                .groups
                .iter()
                .map(|(id, group)| (*id, observed.describe_group(*id, group, &groups, now)))
                .collect(),
            next_group: groups.last_group + 1,
        };
        Ok((facts, table))
    }

    /// Returns the members that should get a replica of a group that has a leader, but do not know that leader.
    async fn list_leaderless_receivers(self, reports: &BTreeMap<u64, MemberReport>) -> Vec<(GroupId, u64)> {
        let (table, mut copies) = (self.core.group_table(), Vec::new());
        let has_leader = |id| reports.values().any(|report| report.led_terms.contains_key(id));
        for (id, group) in table.groups.iter().filter(|(id, _)| has_leader(*id)) {
            let is_receiver = |to: &&u64| reports.contains_key(to) && group.list_holders().all(|holder| holder != **to);
            let receivers: Vec<u64> = group.members.iter().filter(is_receiver).copied().collect();
            copies.push((*id, receivers));
        }
        let ask = async |(id, receivers): (GroupId, Vec<u64>)| {
            let mut leaderless = Vec::new();
            for to in receivers {
                leaderless.extend((!self.service.groups().knows_leader(to, id).await).then_some((id, to)));
            }
            leaderless
        };
        join_all(copies.into_iter().map(ask)).await.concat()
    }

    async fn collect_reports(self) -> Result<BTreeMap<u64, MemberReport>, Failure> {
        let question = codec::encode(&Question::Report(ReportRequest::Autopilot))?;
        let answers = self.core.cluster().questions().ask_others(question.into(), ANSWER_TIMEOUT).await;
        let reports = answers.iter().filter_map(|answer| codec::decode("a member's report", answer).ok());
        Ok(reports.chain([self.build_own_report()]).map(|report: MemberReport| (report.id, report)).collect())
    }
}
