//! Logs the cluster events that operators look for: leader changes and their causes, membership changes, and loss of
//! quorum with the names of the missing voters.

use std::collections::BTreeMap;
use std::time::Duration;
use tenure_raft::Consensus;
use tenure_service::{KnownMember, MemberRole, Service};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The poll interval while there is no quorum. It is longer because each poll calls every member.
const NO_QUORUM_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many election timeouts may pass without a leader before the quorum counts as lost.
const LEADERLESS_TIMEOUTS_MAX: u32 = 2;

/// The state that was logged last.
#[derive(Debug, Default)]
struct LoggedState {
    members: BTreeMap<u64, KnownMember>,
    leader: Option<(u64, u64)>,
    /// The unreachable voters. `None` while there is a quorum.
    missing: Option<Vec<String>>,
}

pub(crate) async fn log_cluster_events(consensus: Consensus, service: Service, election_max: Duration) {
    let mut told = LoggedState { members: list_members_by_id(&service), ..LoggedState::default() };
    let mut silent = Duration::ZERO;
    loop {
        let pause = if told.missing.is_some() { NO_QUORUM_POLL_INTERVAL } else { POLL_INTERVAL };
        tokio::time::sleep(pause).await;
        told.log_member_changes(list_members_by_id(&service));
        let state = consensus.state();
        if let Some(leader) = state.leader {
            silent = Duration::ZERO;
            if told.missing.take().is_some() {
                tracing::info!("the cluster has a quorum again");
                service.health().set_missing_voters(Vec::new());
            }
            let was_offered = leader == state.id && consensus.leader().take_offer();
            told.log_leader_change(leader, state.term, leader == state.id, was_offered);
            continue;
        }
        // A member whose disk hangs cannot follow a leader, and has logged that cause already.
        if consensus.storage().stalled_for().is_some() {
            continue;
        }
        silent += pause;
        if silent >= election_max * LEADERLESS_TIMEOUTS_MAX {
            let answered = consensus.roster().describe_all(NO_QUORUM_POLL_INTERVAL).await;
            // A damaged log may no longer say who votes.
            let may_vote =
                |member: &&KnownMember| member.role == MemberRole::Voter || consensus.repairs().lacks_entries();
            let voters = told.members.values().filter(may_vote);
            let mut missing: Vec<String> =
                voters.filter(|member| !answered.contains_key(&member.id)).map(|member| member.name.clone()).collect();
            missing.sort_unstable();
            // A leader may have been elected while we were calling the members.
            if consensus.state().leader.is_none() {
                let is_left_out = answered.values().any(|about| about.leads);
                told.log_quorum_loss(&missing, is_left_out);
                service.health().set_missing_voters(missing);
            }
        }
    }
}

fn list_members_by_id(service: &Service) -> BTreeMap<u64, KnownMember> {
    service.membership().list().into_iter().map(|member| (member.id, member)).collect()
}

impl LoggedState {
    fn member_name(&self, id: u64) -> String {
        self.members.get(&id).map_or_else(|| format!("{id:x}"), |member| member.name.clone())
    }

    fn log_member_changes(&mut self, now: BTreeMap<u64, KnownMember>) {
        for (id, member) in &now {
            let (name, url) = (&member.name, &member.peer_url);
            match (self.members.get(id).map(|before| before.role), member.role) {
                (None, MemberRole::Learner) => tracing::info!(name, url, "a member joined as a learner"),
                (None, MemberRole::Voter) => tracing::info!(name, url, "a member joined as a voter"),
                (Some(MemberRole::Learner), MemberRole::Voter) => {
                    tracing::info!(name, "a learner was promoted to voter")
                }
                _ => {}
            }
        }
        for (id, member) in &self.members {
            if !now.contains_key(id) {
                tracing::info!(name = member.name, url = member.peer_url, "a member was removed");
            }
        }
        self.members = now;
    }

    /// Logs a new leader or term. Only the new leader itself knows why it took over.
    fn log_leader_change(&mut self, now: u64, term: u64, is_here: bool, was_offered: bool) {
        if self.leader == Some((now, term)) {
            return;
        }
        let leader = self.member_name(now);
        let before = self.leader.replace((now, term)).map(|(id, _)| id);
        let former = before.map(|id| self.member_name(id)).unwrap_or_default();
        match before {
            Some(id) if id != now && was_offered => {
                tracing::info!(leader, term, former, "new leader: the previous one transferred leadership");
            }
            Some(id) if id != now && !self.members.contains_key(&id) => {
                tracing::info!(leader, term, former, "new leader: the previous one was removed from the cluster");
            }
            Some(id) if id != now && is_here => {
                tracing::info!(leader, term, former, "new leader: the previous one stopped responding");
            }
            Some(id) if id != now => tracing::info!(leader, term, former, "new leader"),
            Some(_) => tracing::info!(leader, term, "the leader was re-elected"),
            None => tracing::info!(leader, term, "the cluster has a leader"),
        }
    }

    fn log_quorum_loss(&mut self, missing: &[String], is_left_out: bool) {
        if self.missing.as_deref() == Some(missing) {
            return;
        }
        let names = missing.join(", ");
        match missing {
            _ if is_left_out => tracing::warn!(
                "the cluster has a leader, but it does not call this member. Check the network to the peer URL in `tenure \
                 member ls`. If that URL is not this member's, a copy of its data directory has taken its place"
            ),
            [] if self.members.is_empty() => tracing::warn!(
                "no leader has reached this member yet. Check that the others can connect to its --advertise-peer"
            ),
            [] => tracing::warn!("no leader, but all voters are reachable: waiting for an election"),
            _ => tracing::warn!(missing = names, "no leader: writes are blocked because these voters are unreachable"),
        }
        self.missing = Some(missing.to_vec());
    }
}
