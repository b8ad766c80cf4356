//! Lists the members, finds one by name or id, and reports their status. It changes nothing, and must not know the groups.

use crate::{Answer, ClusterInfo, ClusterMember, KnownMember, MemberRole, MemberStanding, Roster};
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_messages::cluster::Id;
use tenure_model::namespace::CLUSTER_NAME;
use tenure_model::{Failure, Rejection};
use tenure_raft::{About, Member, MemberState};

/// How long a member may take to report its status.
pub(crate) const DESCRIBE_TIMEOUT: Duration = Duration::from_millis(500);

impl Roster<'_> {
    /// Describes the cluster and its members. Works even if no other member answers.
    pub(crate) async fn describe_cluster(self) -> Answer<ClusterInfo> {
        let members = self.describe_all().await;
        let voters = members.iter().filter(|member| member.role == MemberRole::Voter);
        let (count, up) = voters.fold((0u64, 0u64), |(count, up), member| {
            (count + 1, up + u64::from(member.state != MemberStanding::Unreachable))
        });
        let quorum = count / 2 + 1;
        let leads = members.iter().any(|member| member.state == MemberStanding::Leader);
        let all_up = members.iter().all(|member| member.state != MemberStanding::Unreachable);
        let header = self.core.header();
        let body = ClusterInfo {
            id: format!("{:016x}", self.core.member().cluster_id),
            name: CLUSTER_NAME.to_owned(),
            revision: header.revision,
            term: header.term,
            leader: header.leader_name.as_deref().map(str::to_owned),
            members,
            quorum,
            tolerates: up.saturating_sub(quorum),
            healthy: leads && all_up,
            version: env!("CARGO_PKG_VERSION").to_owned(),
        };
        Answer::new(header, body)
    }

    /// The members that this one knows, ordered by id. Asks no other member.
    pub(crate) fn list(self) -> Vec<KnownMember> {
        let voters = self.core.cluster().roster().voters();
        let known = |(id, member): (u64, Member)| KnownMember {
            id,
            name: member.name,
            role: if voters.contains(&id) { MemberRole::Voter } else { MemberRole::Learner },
            peer_url: member.peer_url,
            client_url: member.client_url,
        };
        self.core.cluster().roster().list().into_iter().map(known).collect()
    }

    pub(crate) async fn describe_all(self) -> Vec<ClusterMember> {
        let consensus = self.core.cluster();
        let (states, about) = tokio::join!(
            consensus.roster().fetch_states(DESCRIBE_TIMEOUT),
            consensus.roster().describe_all(DESCRIBE_TIMEOUT)
        );
        let states: BTreeMap<u64, MemberState> =
            states.unwrap_or_default().into_iter().map(|state| (state.id, state)).collect();
        // This member may be the only one that does not hear from the leader.
        let leader = consensus.state().leader.or(about.iter().find(|(_, about)| about.leads).map(|(id, _)| *id));
        let voters = consensus.roster().voters();
        let one = |(id, member): (u64, Member)| {
            let (state, about) = (states.get(&id), about.get(&id));
            build_cluster_member(id, member, voters.contains(&id), leader, state, about)
        };
        consensus.roster().list().into_iter().map(one).collect()
    }

    pub(crate) fn find(self, id_or_name: &str) -> Result<(u64, Member), Failure> {
        let found = self.core.cluster().roster().find(id_or_name);
        found.ok_or_else(|| Rejection::MemberNotFound(id_or_name.to_owned()).into())
    }
}

fn build_cluster_member(
    id: u64,
    member: Member,
    voter: bool,
    leader: Option<u64>,
    state: Option<&MemberState>,
    about: Option<&About>,
) -> ClusterMember {
    let standing = match about {
        None => MemberStanding::Unreachable,
        Some(about) if about.leads => MemberStanding::Leader,
        Some(_) if leader.is_some() => MemberStanding::Follower,
        Some(_) => MemberStanding::Candidate,
    };
    // A leader knows nothing about the log of a member that has not answered it, unless that member has never run.
    let is_lag_known = |state: &&MemberState| state.last_contact_ms.or(state.matched).is_some();
    let lag_entries =
        state.filter(|state| is_lag_known(state) || member.incarnation.is_awaiting_join()).map(|at| at.lag);
    ClusterMember {
        id: Id(id),
        name: member.name,
        role: if voter { MemberRole::Voter } else { MemberRole::Learner },
        state: standing,
        peer_url: member.peer_url,
        client_url: member.client_url,
        version: about.map(|about| about.version.clone()),
        applied_index: about.and_then(|about| about.applied),
        match_index: state.and_then(|state| state.matched),
        lag_entries,
        last_contact_ms: state.and_then(|state| state.last_contact_ms),
        db_bytes: about.map(|about| about.db_bytes),
    }
}
