//! Cluster membership: lists members, reports their status, and changes them. Members are addressed by name or by id.

use crate::machine::OWNERS_FEATURE_LEVEL;
use crate::model::group::GROUP_0;
use crate::model::{Failure, Outcome, Rejection, Why, limits};
use crate::raft::{About, Change, Incarnation, Member, MemberState, member_of_replica};
use crate::service::{
    Answer, ClusterMember, ClusterReply, Context, KnownMember, MemberPatch, MemberRole, MemberStanding, Membership,
    NewMember, to_millis,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a member may take to report its status.
pub(in crate::service) const DESCRIBE_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout for the membership change itself, once the learner has caught up.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

impl Membership<'_> {
    /// Describes the cluster and its members. Works even if no other member answers.
    pub async fn describe_cluster(self) -> Answer<ClusterReply> {
        let members = self.describe_all().await;
        let voters = members.iter().filter(|member| member.role == MemberRole::Voter);
        let (count, up) = voters.fold((0u64, 0u64), |(count, up), member| {
            (count + 1, up + u64::from(member.standing != MemberStanding::Unreachable))
        });
        let quorum = count / 2 + 1;
        let leads = members.iter().any(|member| member.standing == MemberStanding::Leader);
        let all_up = members.iter().all(|member| member.standing != MemberStanding::Unreachable);
        let body = ClusterReply {
            id: self.core.member().cluster_id,
            members,
            quorum,
            tolerates: up.saturating_sub(quorum),
            healthy: leads && all_up,
        };
        Answer::new(self.core.header(), body)
    }

    /// The members that this one knows, ordered by id. Asks no other member.
    #[must_use]
    pub fn list(self) -> Vec<KnownMember> {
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

    /// The member that leads this namespace's group, as far as this member knows.
    #[must_use]
    pub fn leader_id(self) -> Option<u64> {
        let state = self.core.parts().consensus.state();
        if self.core.group_id() == GROUP_0 { state.leader } else { state.leader_member.as_ref().map(member_of_replica) }
    }

    /// # Errors
    /// If no member has that name or id.
    pub async fn describe(self, id_or_name: &str) -> Result<Answer<ClusterMember>, Failure> {
        let (id, _) = self.find(id_or_name)?;
        let member = self.describe_all().await.into_iter().find(|member| member.id == id);
        let member = member.ok_or_else(|| Rejection::MemberNotFound(id_or_name.to_owned()))?;
        Ok(Answer::new(self.core.header(), member))
    }

    async fn describe_all(self) -> Vec<ClusterMember> {
        let consensus = self.core.cluster();
        let (states, about) = tokio::join!(
            consensus.roster().fetch_states(DESCRIBE_TIMEOUT),
            consensus.roster().describe_all(DESCRIBE_TIMEOUT)
        );
        let states: BTreeMap<u64, MemberState> =
            states.unwrap_or_default().into_iter().map(|state| (state.id, state)).collect();
        let leader = consensus.state().leader;
        let voters = consensus.roster().voters();
        let one = |(id, member): (u64, Member)| {
            let (state, about) = (states.get(&id), about.get(&id));
            build_cluster_member(id, member, voters.contains(&id), leader, state, about)
        };
        consensus.roster().list().into_iter().map(one).collect()
    }

    pub(in crate::service) fn find(self, id_or_name: &str) -> Result<(u64, Member), Failure> {
        let found = self.core.cluster().roster().find(id_or_name);
        found.ok_or_else(|| Rejection::MemberNotFound(id_or_name.to_owned()).into())
    }

    /// Adds a learner that will join.
    ///
    /// # Errors
    /// If its name is taken, or another change is being made.
    pub async fn add(self, context: &Context, new: NewMember) -> Result<Answer<ClusterMember>, Failure> {
        context.audit_member_change(&new.name)?;
        validate_member_name(&new.name)?;
        let expected = Incarnation::EXPECTED;
        // Releases before that level would not recognise the member that joins in this place.
        let to_vote = new.to_vote && self.core.view().feature_level() >= OWNERS_FEATURE_LEVEL;
        let incarnation = if to_vote { expected.with_auto_promote() } else { expected };
        let member = Member { name: new.name, peer_url: new.peer_url, client_url: new.client_url, incarnation };
        self.apply_change(Change::Add { id: new.id, member }, context.timeout).await
    }

    /// # Errors
    /// If there is no such member, its new name is taken, or another change is being made.
    pub async fn update(
        self,
        context: &Context,
        id_or_name: &str,
        patch: MemberPatch,
    ) -> Result<Answer<ClusterMember>, Failure> {
        context.audit_member_change(id_or_name)?;
        patch.name.as_deref().map_or(Ok(()), validate_member_name)?;
        let (id, _) = self.find(id_or_name)?;
        let MemberPatch { name, peer_url, client_url } = patch;
        self.apply_change(Change::Update { id, name, peer_url, client_url }, context.timeout).await
    }

    /// Makes a learner a voter once it is at most `max_lag` entries behind, waiting at most `wait`.
    ///
    /// # Errors
    /// If it stays behind.
    pub async fn promote(
        self,
        context: &Context,
        id_or_name: &str,
        wait: Duration,
        max_lag: u64,
    ) -> Result<Answer<ClusterMember>, Failure> {
        context.audit_member_change(id_or_name)?;
        let (id, _) = self.find(id_or_name)?;
        self.apply_change(Change::Promote { id, max_lag, wait_ms: to_millis(wait) }, wait + CHANGE_TIMEOUT).await
    }

    /// # Errors
    /// If too few of the other members are reachable, or the member is in another group, unless `force` is set.
    pub async fn remove(
        self,
        context: &Context,
        id_or_name: &str,
        force: bool,
    ) -> Result<Answer<ClusterMember>, Failure> {
        context.audit_member_change(id_or_name)?;
        let before = self.describe(id_or_name).await?.body;
        if !force {
            self.service.groups().ensure_holds_no_replica(before.id)?;
        }
        let change = Change::Remove { id: before.id, force };
        self.core.cluster().membership().change(change, context.timeout).await?;
        Ok(Answer::new(self.core.header(), before))
    }

    /// Moves leadership to the voter `to`, or else to the most up-to-date one. Returns the new leader's name.
    ///
    /// # Errors
    /// If the target is not a voter, or does not take over in time.
    pub async fn transfer_leadership(self, context: &Context, to: Option<&str>) -> Result<Answer<String>, Failure> {
        if let Some(name) = to {
            context.audit_member_change(name)?;
        }
        let to = to.map(|name| self.find(name)).transpose()?.map(|(id, _)| id);
        let id = self.core.cluster().membership().change(Change::Lead { to }, context.timeout).await?;
        let name = self.core.cluster().roster().get(id).map_or_else(|| format!("{id:x}"), |member| member.name);
        Ok(Answer::new(self.core.header(), name))
    }

    pub(super) async fn apply_change(
        self,
        change: Change,
        timeout: Duration,
    ) -> Result<Answer<ClusterMember>, Failure> {
        let consensus = self.core.cluster();
        let id = consensus.membership().change(change, timeout).await?;
        // The leader made the change, and this member may apply it a moment later.
        let known = async {
            loop {
                if let Some(member) = self.describe_all().await.into_iter().find(|member| member.id == id) {
                    return member;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        match tokio::time::timeout(CHANGE_TIMEOUT, known).await {
            Ok(member) => Ok(Answer::new(self.core.header(), member)),
            Err(_) => Err(Failure::Unavailable { why: Why::Timeout, outcome: Outcome::Unknown }),
        }
    }
}

impl MemberRole {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
        }
    }
}

impl MemberStanding {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Unreachable => "unreachable",
        }
    }
}

fn validate_member_name(name: &str) -> Result<(), Failure> {
    if (1..=limits::MEMBER_NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control) {
        return Ok(());
    }
    let problem = format!("expected 1 to {} bytes without control characters", limits::MEMBER_NAME_BYTES_MAX);
    Err(Rejection::Invalid { field: "name".to_owned(), problem }.into())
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
    ClusterMember {
        id,
        name: member.name,
        role: if voter { MemberRole::Voter } else { MemberRole::Learner },
        standing,
        peer_url: member.peer_url,
        client_url: member.client_url,
        version: about.map(|about| about.version.clone()),
        applied_index: about.and_then(|about| about.applied),
        match_index: state.and_then(|state| state.matched),
        lag_entries: state.map(|state| state.lag),
        last_contact_ms: state.and_then(|state| state.last_contact_ms),
        db_bytes: about.map(|about| about.db_bytes),
    }
}
