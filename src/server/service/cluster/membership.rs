//! Cluster membership: adds, changes, promotes and removes members. Members are addressed by name or by id.

use crate::{
    Answer, ClusterInfo, ClusterMember, Context, KnownMember, MemberPatch, MemberStanding, Membership, NewMember,
};
use std::time::Duration;
use tenure_model::group::GROUP_0;
use tenure_model::{Failure, Outcome, Rejection, Why, limits, to_millis};
use tenure_raft::{Change, Incarnation, Member, member_of_replica};

/// The timeout for the membership change itself, once the learner has caught up.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a recovered member may take to record its peer URL and its key. It is below a client's default timeout.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(3);

impl Membership<'_> {
    /// Describes the cluster and its members. Works even if no other member answers.
    pub async fn describe_cluster(self) -> Answer<ClusterInfo> {
        self.service.roster().describe_cluster().await
    }

    /// The members that this one knows, ordered by id. Asks no other member.
    #[must_use]
    pub fn list(self) -> Vec<KnownMember> {
        self.service.roster().list()
    }

    /// The member that leads this namespace's group, as far as this member knows.
    #[must_use]
    pub fn leader_id(self) -> Option<u64> {
        let state = self.core.parts().consensus.state();
        if self.core.group_id() == GROUP_0 { state.leader } else { state.leader_member.as_ref().map(member_of_replica) }
    }

    pub async fn wait_out_election(self) {
        self.core.parts().consensus.leader().wait_out_election().await;
    }

    pub async fn wait_until_leaderless_for(self, patience: Duration) {
        self.core.parts().consensus.leader().wait_until_leaderless_for(patience).await;
    }

    /// # Errors
    /// If no member has that name or id.
    pub async fn describe(self, id_or_name: &str) -> Result<Answer<ClusterMember>, Failure> {
        let (id, _) = self.service.roster().find(id_or_name)?;
        let member = self.service.roster().describe_all().await.into_iter().find(|member| member.id.0 == id);
        let member = member.ok_or_else(|| Rejection::MemberNotFound(id_or_name.to_owned()))?;
        Ok(Answer::new(self.core.header(), member))
    }

    /// Waits until the membership has the peer URL and the key that a join command needs. The only member of a restored
    /// or recovered cluster records them just after it starts. Returns false if there is still no peer URL.
    pub async fn wait_for_peer_url(self) -> bool {
        let list = || self.core.cluster().roster().list();
        let is_incomplete = |member: &Member| member.peer_url.is_empty() || member.incarnation.key_hash().is_none();
        let announced = async {
            while list().len() == 1 && list().values().all(is_incomplete) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        // If this member has not announced its key in time, the join command is printed without `--join-token`.
        drop(tokio::time::timeout(ANNOUNCE_TIMEOUT, announced).await);
        list().values().any(|member| !member.peer_url.is_empty())
    }

    /// Fails if another running member has this peer address, because the member `id_or_name` could never be reached there.
    /// The address of a member that is down can be given to its successor.
    pub async fn reject_peer_url_in_use(self, id_or_name: &str, peer_url: &str) -> Result<(), Failure> {
        let to_address = |url: &str| {
            let address = url.rsplit("://").next().unwrap_or(url).trim_end_matches('/').to_ascii_lowercase();
            address.strip_prefix("localhost:").map_or_else(|| address.clone(), |port| format!("127.0.0.1:{port}"))
        };
        let own_id = self.service.roster().find(id_or_name).ok().map(|(id, _)| id);
        let has_address = |id: u64, url: &str| Some(id) != own_id && to_address(url) == to_address(peer_url);
        // Asking the members how they are takes time, and is rarely needed.
        if !self.core.cluster().roster().list().iter().any(|(id, member)| has_address(*id, &member.peer_url)) {
            return Ok(());
        }
        let mut members = self.service.roster().describe_all().await;
        members.retain(|member| member.state != MemberStanding::Unreachable);
        let Some(other) = members.iter().find(|member| has_address(member.id.0, &member.peer_url)) else {
            return Ok(());
        };
        let problem =
            format!("`peer_url` belongs to {}, which is running: give each member its own host or port", other.name);
        Err(Rejection::invalid("peer_url", problem).into())
    }

    /// Adds a learner that will join.
    ///
    /// # Errors
    /// If its name or its peer address is taken, or another change is being made.
    pub async fn add(self, context: &Context, new: NewMember) -> Result<Answer<ClusterMember>, Failure> {
        context.audit_member_change(&new.name)?;
        validate_member_name(&new.name)?;
        self.reject_peer_url_in_use(&new.name, &new.peer_url).await?;
        let expected = Incarnation::EXPECTED;
        let incarnation = if new.to_vote { expected.with_auto_promote() } else { expected };
        let member = Member { name: new.name, peer_url: new.peer_url, client_url: new.client_url, incarnation };
        self.apply_change(Change::Add { id: new.id, member }, context.timeout).await
    }

    /// # Errors
    /// If there is no such member, its new name or peer address is taken, or another change is being made.
    pub async fn update(
        self,
        context: &Context,
        id_or_name: &str,
        patch: MemberPatch,
    ) -> Result<Answer<ClusterMember>, Failure> {
        context.audit_member_change(id_or_name)?;
        patch.name.as_deref().map_or(Ok(()), validate_member_name)?;
        let (id, _) = self.service.roster().find(id_or_name)?;
        let MemberPatch { name, peer_url, client_url } = patch;
        if let Some(peer_url) = &peer_url {
            self.reject_peer_url_in_use(id_or_name, peer_url).await?;
        }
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
        let (id, _) = self.service.roster().find(id_or_name)?;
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
            self.service.groups().ensure_holds_no_replica(before.id.0)?;
        }
        let change = Change::Remove { id: before.id.0, force };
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
        let to = to.map(|name| self.service.roster().find(name)).transpose()?.map(|(id, _)| id);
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
                if let Some(member) =
                    self.service.roster().describe_all().await.into_iter().find(|member| member.id.0 == id)
                {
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

fn validate_member_name(name: &str) -> Result<(), Failure> {
    if (1..=limits::MEMBER_NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control) {
        return Ok(());
    }
    let problem = format!("expected 1 to {} bytes without control characters", limits::MEMBER_NAME_BYTES_MAX);
    Err(Rejection::invalid("name", problem).into())
}
