//! A client that changes the membership through random members: it adds, promotes and removes members.

use super::client::{Client, RequestOutcome};
use super::host::build_member;
use super::net::MemberHandles;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tenure_raft::MemberId;
use tenure_service::{Context, NewMember};

/// Requests between the operator and the world: membership changes to make, and hosts to start or retire.
#[derive(Debug, Default)]
pub(crate) struct MembershipRequests {
    /// Changes that were requested but have not started.
    pub(crate) pending_changes: u64,
    pub(crate) hosts_to_start: Vec<MemberId>,
    pub(crate) hosts_to_remove: Vec<MemberId>,
    pub(crate) next_id: MemberId,
    pub(crate) completed_changes: u64,
}

/// The cluster keeps at least `VOTERS_MIN` voters and at most `MEMBERS_MAX` members.
const VOTERS_MIN: usize = 3;
const MEMBERS_MAX: usize = 6;
const JOIN_TIMEOUT: Duration = Duration::from_secs(2);

impl Client {
    pub(crate) async fn run_membership_changes(mut self, orders: Arc<Mutex<MembershipRequests>>) {
        while !self.should_stop() {
            self.sleep_randomly(50, 150).await;
            let wanted = std::mem::take(&mut orders.lock().pending_changes);
            if wanted > 0 && self.add_or_remove_member(&orders).await.is_some() {
                orders.lock().completed_changes += 1;
            }
        }
    }

    async fn add_or_remove_member(&mut self, orders: &Mutex<MembershipRequests>) -> Option<()> {
        let (members, voters) = self.list_members_and_voters()?;
        let grows = members.len() < MEMBERS_MAX && (voters.len() <= VOTERS_MIN || self.rng.percent_chance(50));
        if grows { self.add_and_promote_member(orders).await } else { self.remove_voter(orders, &voters).await }
    }

    /// Returns the members and the voters, according to a random member.
    fn list_members_and_voters(&mut self) -> Option<(Vec<MemberId>, Vec<MemberId>)> {
        let to = self.pick_running_member()?;
        let home = self.net.member_handles(to)?;
        let members = home.consensus.roster().list().into_keys().collect();
        Some((members, home.consensus.roster().voters().into_iter().collect()))
    }

    async fn add_and_promote_member(&mut self, orders: &Mutex<MembershipRequests>) -> Option<()> {
        let id = {
            let mut orders = orders.lock();
            orders.next_id += 1;
            orders.next_id
        };
        let at = build_member(id);
        // A member that is added in etcd's way becomes a voter automatically.
        let to_vote = self.rng.percent_chance(50);
        let new = NewMember { id, name: at.name, peer_url: at.peer_url, client_url: at.client_url, to_vote };
        let (to, context) = (self.pick_running_member()?, self.random_timeout_context());
        let added = self
            .send_request(to, move |home| Box::pin(async move { home.service.membership().add(&context, new).await }));
        // If the outcome is unknown, start the member just in case.
        if matches!(added.await, RequestOutcome::Rejected | RequestOutcome::NotApplied) {
            return None;
        }
        orders.lock().hosts_to_start.push(id);
        // Send the join request that its process would send at startup. It may be applied twice, or not at all.
        let to = self.pick_running_member()?;
        let join = move |home: MemberHandles| -> BoxFuture<'static, _> {
            Box::pin(async move { home.consensus.membership().add_joining(id, build_member(id), JOIN_TIMEOUT).await })
        };
        drop(self.net.call_member(to, JOIN_TIMEOUT, join).await);
        for _ in 0..6 {
            self.sleep_randomly(200, 800).await;
            let to = self.pick_running_member()?;
            let name = format!("m{id}");
            let promoted = self.send_request(to, move |home| {
                Box::pin(async move {
                    home.service
                        .membership()
                        .promote(&Context::system(Duration::from_secs(5)), &name, Duration::from_secs(2), 50)
                        .await
                })
            });
            match promoted.await {
                RequestOutcome::Answer(..) => return Some(()),
                _ if self.should_stop() => return None,
                _ => {}
            }
        }
        None
    }

    async fn remove_voter(&mut self, orders: &Mutex<MembershipRequests>, voters: &[MemberId]) -> Option<()> {
        let out = *self.rng.pick(voters).filter(|_| voters.len() > VOTERS_MIN)?;
        let (to, context, name) = (self.pick_running_member()?, self.random_timeout_context(), format!("m{out}"));
        let removed = self.send_request(to, move |home| {
            Box::pin(async move { home.service.membership().remove(&context, &name, false).await })
        });
        match removed.await {
            RequestOutcome::Answer(..) => {
                orders.lock().hosts_to_remove.push(out);
                Some(())
            }
            _ => None,
        }
    }
}
