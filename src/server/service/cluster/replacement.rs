//! Prepares for a new member to replace a voter, possibly under the voter's own name and address. In a cluster with
//! groups it can also replace a learner, which may vote in one of them.
//!
//! Invariants: the voters do not change here, so the cluster tolerates as many failures as before; every step can be
//! repeated after an interruption. It must not know how the new member is started.

use super::membership::CHANGE_TIMEOUT;
use crate::{Answer, ClusterMember, Context, MemberPatch, MemberStanding, Membership, NewMember};
use std::time::Duration;
use tenure_model::{Failure, Rejection, to_millis};
use tenure_raft::{Change, Member};

/// Names are unique, so a member whose successor keeps its name gets this suffix until the swap.
const OUTGOING_SUFFIX: &str = "-replaced";

#[derive(Debug, Clone, Copy)]
pub struct Replacement {
    pub old: u64,
    /// The id of the new member, which is a learner.
    pub new: u64,
    pub has_joined: bool,
}

impl Membership<'_> {
    /// Replaces a voter: adds the new member as a learner if needed, waits for it to catch up, and swaps the two in one
    /// change. The new member takes the old one's place in the other groups too. The successor of a learner stays one.
    ///
    /// # Errors
    /// The same as for `add`, `promote` and `remove`.
    pub async fn replace(
        self,
        context: &Context,
        old: &str,
        new: NewMember,
        wait: Duration,
        max_lag: u64,
    ) -> Result<Answer<ClusterMember>, Failure> {
        let Replacement { old, new: id, .. } = self.prepare_replacement(context, old, new).await?;
        let clock = &self.core.parts().clock;
        let until = clock.monotonic() + wait;
        let has_replicas = self.service.groups().hand_over_replicas(context, old, id).await?;
        if !self.core.cluster().roster().voters().contains(&old) {
            self.service.groups().wait_until_member_left(old, wait).await?;
            self.remove(context, &format!("{old:x}"), false).await?;
            return self.describe(&format!("{id:x}")).await;
        }
        // While it runs, the old member may be part of a group's majority.
        if has_replicas && self.describe(&format!("{old:x}")).await?.body.state != MemberStanding::Unreachable {
            self.service.groups().wait_until_member_left(old, wait).await?;
        }
        let wait = until.saturating_sub(clock.monotonic());
        self.apply_change(Change::Replace { old, new: id, max_lag, wait_ms: to_millis(wait) }, wait + CHANGE_TIMEOUT)
            .await
    }

    /// Finds the member being replaced, with the name that it had before any replacement began.
    pub fn find_outgoing_member(self, id_or_name: &str) -> Result<(u64, Member), Failure> {
        let roster = self.core.cluster().roster();
        let (named, renamed) = (roster.find(id_or_name), roster.find(&format!("{id_or_name}{OUTGOING_SUFFIX}")));
        let voter = [&named, &renamed].into_iter().flatten().find(|(id, _)| roster.voters().contains(id));
        let learner = renamed.as_ref().or(named.as_ref()).filter(|_| self.service.groups().has_others());
        let Some((id, member)) = voter.or(learner).cloned() else {
            return Err(match named {
                Some(_) => Rejection::NotAVoter(id_or_name.to_owned()),
                None => Rejection::MemberNotFound(id_or_name.to_owned()),
            }
            .into());
        };
        let name = member.name.strip_suffix(OUTGOING_SUFFIX).unwrap_or(&member.name).to_owned();
        Ok((id, Member { name, ..member }))
    }

    /// Adds the new member as a learner, unless it is one already.
    pub async fn prepare_replacement(
        self,
        context: &Context,
        old: &str,
        new: NewMember,
    ) -> Result<Replacement, Failure> {
        context.audit_member_change(old)?;
        context.audit_member_change(&new.name)?;
        self.core.read_barrier(context).await?;
        let (old, outgoing) = self.find_outgoing_member(old)?;
        self.service.groups().ensure_not_sole_member(old)?;
        let old_id = format!("{old:x}");
        let namesake = self.core.cluster().roster().find(&new.name);
        if let Some((id, known)) = &namesake
            && *id != old
            && known.peer_url == new.peer_url
        {
            return Ok(Replacement { old, new: *id, has_joined: !known.incarnation.is_awaiting_join() });
        }
        if namesake.is_some_and(|(id, _)| id == old) {
            if outgoing.peer_url == new.peer_url
                && self.describe(&old_id).await?.body.state != MemberStanding::Unreachable
            {
                let problem = format!(
                    "{} is still running at that address: stop it first, or name another host for the new member",
                    new.name
                );
                return Err(Rejection::invalid("peer_url", problem).into());
            }
            let patch = MemberPatch { name: Some(format!("{}{OUTGOING_SUFFIX}", new.name)), ..MemberPatch::default() };
            self.update(context, &old_id, patch).await?;
        }
        Ok(Replacement { old, new: self.add(context, new).await?.body.id.0, has_joined: false })
    }
}
