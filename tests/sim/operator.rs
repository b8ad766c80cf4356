//! A client that changes the membership through random members: it adds, promotes and removes members.

use super::client::{Client, Settled};
use super::host::member;
use super::net::Home;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tenure::raft::MemberId;
use tenure::service::{Context, NewMember};

/// Requests between the operator and the world: membership changes to make, and hosts to start or retire.
#[derive(Debug, Default)]
pub(crate) struct Orders {
    /// Changes that were requested but have not started.
    pub(crate) wanted: u64,
    pub(crate) boot: Vec<MemberId>,
    pub(crate) retire: Vec<MemberId>,
    pub(crate) next_id: MemberId,
    pub(crate) done: u64,
}

/// The cluster keeps at least `VOTERS_MIN` voters and at most `MEMBERS_MAX` members.
const VOTERS_MIN: usize = 3;
const MEMBERS_MAX: usize = 6;
const JOIN: Duration = Duration::from_secs(2);

impl Client {
    pub(crate) async fn operate(mut self, orders: Arc<Mutex<Orders>>) {
        while !self.is_over() {
            self.think(50, 150).await;
            let wanted = std::mem::take(&mut orders.lock().wanted);
            if wanted > 0 && self.change(&orders).await.is_some() {
                orders.lock().done += 1;
            }
        }
    }

    async fn change(&mut self, orders: &Mutex<Orders>) -> Option<()> {
        let (members, voters) = self.standing()?;
        let grows = members.len() < MEMBERS_MAX && (voters.len() <= VOTERS_MIN || self.rng.percent(50));
        if grows { self.grow(orders).await } else { self.shrink(orders, &voters).await }
    }

    /// Returns the members and the voters, according to a random member.
    fn standing(&mut self) -> Option<(Vec<MemberId>, Vec<MemberId>)> {
        let to = self.anyone()?;
        let home = self.net.home(to)?;
        let members = home.consensus.roster().list().into_keys().collect();
        Some((members, home.consensus.roster().voters().into_iter().collect()))
    }

    async fn grow(&mut self, orders: &Mutex<Orders>) -> Option<()> {
        let id = {
            let mut orders = orders.lock();
            orders.next_id += 1;
            orders.next_id
        };
        let at = member(id);
        // A member that is added in etcd's way becomes a voter automatically.
        let to_vote = self.rng.percent(50);
        let new = NewMember { id, name: at.name, peer_url: at.peer_url, client_url: at.client_url, to_vote };
        let (to, context) = (self.anyone()?, self.context());
        let added =
            self.ask(to, move |home| Box::pin(async move { home.service.membership().add(&context, new).await }));
        // If the outcome is unknown, start the member just in case.
        if matches!(added.await, Settled::Refused | Settled::No) {
            return None;
        }
        orders.lock().boot.push(id);
        // Send the join request that its process would send at startup. It may be applied twice, or not at all.
        let to = self.anyone()?;
        let join = move |home: Home| -> BoxFuture<'static, _> {
            Box::pin(async move { home.consensus.membership().add_joining(id, member(id), JOIN).await })
        };
        drop(self.net.ask(to, JOIN, join).await);
        for _ in 0..6 {
            self.think(200, 800).await;
            let to = self.anyone()?;
            let name = format!("m{id}");
            let promoted = self.ask(to, move |home| {
                Box::pin(async move {
                    home.service
                        .membership()
                        .promote(&Context::system(Duration::from_secs(5)), &name, Duration::from_secs(2), 50)
                        .await
                })
            });
            match promoted.await {
                Settled::Answer(..) => return Some(()),
                _ if self.is_over() => return None,
                _ => {}
            }
        }
        None
    }

    async fn shrink(&mut self, orders: &Mutex<Orders>, voters: &[MemberId]) -> Option<()> {
        let out = *self.rng.pick(voters).filter(|_| voters.len() > VOTERS_MIN)?;
        let (to, context, name) = (self.anyone()?, self.context(), format!("m{out}"));
        let removed = self.ask(to, move |home| {
            Box::pin(async move { home.service.membership().remove(&context, &name, false).await })
        });
        match removed.await {
            Settled::Answer(..) => {
                orders.lock().retire.push(out);
                Some(())
            }
            _ => None,
        }
    }
}
