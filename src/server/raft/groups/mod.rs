//! The Raft groups of one member: group 0, and this member's replicas of the others. It passes each peer's request to
//! the replica that it is for.
//!
//! Invariants: group 0's messages are the same as without other groups; a replica never gets a message that is meant
//! for another, not even for its predecessor on this member. A `Consensus` must not know which group it belongs to, and
//! this module must not know the table that says where groups run.

mod address;
mod delivery;
mod export;
mod reconfigure;
mod transport;

pub use delivery::{CopyProgress, TargetReplicas};
pub use reconfigure::{MembershipStep, plan_membership_step, take_membership_step};
pub use transport::{GroupTransport, build_replica_node, member_of_replica};

use crate::handle::consensus::Consensus;
use crate::protocol::transport::{Lane, ResponseStream, TransportError};
use address::Address;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tenure_model::group::{GroupId, ReplicaId};
use tokio_util::sync::CancellationToken;

/// A handle that is cheap to clone.
#[derive(Debug, Clone)]
pub struct Groups(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    cluster: Consensus,
    replicas: RwLock<BTreeMap<Address, Consensus>>,
    /// The delivery that this member is making.
    delivery: RwLock<Weak<delivery::Delivery>>,
}

impl Groups {
    #[must_use]
    pub fn new(cluster: Consensus) -> Self {
        Self(Arc::new(Inner { cluster, replicas: RwLock::default(), delivery: RwLock::default() }))
    }

    /// Returns group 0.
    #[must_use]
    pub fn cluster(&self) -> &Consensus {
        &self.0.cluster
    }

    /// Returns this member's running replica of a group other than 0.
    #[must_use]
    pub fn find_replica(&self, group: GroupId) -> Option<Consensus> {
        let replicas = self.0.replicas.read();
        replicas.iter().find(|(address, _)| address.group == group).map(|(_, consensus)| consensus.clone())
    }

    pub fn insert(&self, group: GroupId, replica: ReplicaId, consensus: Consensus) {
        self.0.replicas.write().insert(Address { group, replica }, consensus);
    }

    pub fn remove(&self, group: GroupId, replica: ReplicaId) {
        self.0.replicas.write().remove(&Address { group, replica });
    }

    fn list_all(&self) -> Vec<Consensus> {
        std::iter::once(&self.0.cluster).chain(self.0.replicas.read().values()).cloned().collect()
    }

    fn find_by_address(&self, address: Address) -> Option<Consensus> {
        self.0.replicas.read().get(&address).cloned()
    }

    /// Answers one request from a peer's `Transport::call`.
    ///
    /// # Errors
    /// The same as for `Responder::answer`.
    pub async fn answer(&self, request: Bytes) -> Result<Bytes, TransportError> {
        let replica;
        let (consensus, request) = match Address::split_off(&request) {
            None => (&self.0.cluster, request),
            Some((address, request)) => {
                replica = self.find_by_address(address);
                let Some(replica) = &replica else { return Ok(address::NO_SUCH_REPLICA) };
                (replica, request)
            }
        };
        consensus.responder().answer(request).await
    }

    /// Answers the requests of a peer's `Transport::stream`. The first one says which group the stream is for.
    pub fn answer_stream(&self, lane: Lane, mut requests: BoxStream<'static, Bytes>) -> ResponseStream {
        let groups = self.clone();
        let open = async move {
            let Some(first) = requests.next().await else { return stream::empty().boxed() };
            // Streams for group 0 carry no address, so the first message is already a request, and must be put back.
            let Some((address, _)) = Address::split_off(&first) else {
                let requests = stream::iter([first]).chain(requests).boxed();
                return groups.cluster().responder().answer_stream(lane, requests);
            };
            match groups.find_by_address(address) {
                Some(replica) => replica.responder().answer_stream(lane, requests),
                None => stream::iter([Ok(address::NO_SUCH_REPLICA)]).boxed(),
            }
        };
        stream::once(open).flatten().boxed()
    }

    /// Transfers the leadership of every group to another member, and declines later transfers to this one.
    pub async fn resign(&self) {
        join_all(self.list_all().iter().map(|consensus| consensus.leader().resign())).await;
    }

    /// Shuts every group down once `drained` is cancelled. A group without a leader goes first: its open requests cannot
    /// finish, and shutting it down fails them, so that they get a response.
    pub async fn shut_down_when(&self, drained: &CancellationToken) {
        let shut_down = async |consensus: &Consensus| {
            drained.run_until_cancelled(consensus.leader().wait_until_leaderless()).await;
            consensus.shutdown().await;
        };
        join_all(self.list_all().iter().map(shut_down)).await;
    }
}
