//! The transport of a replica in a group other than 0. It finds the member that runs a replica, and addresses each
//! message to that replica.
//!
//! Invariant: addresses and keys come from group 0's membership alone, so a group's log never has an outdated one. It
//! must not know what the messages mean.

use super::address::{Address, NO_SUCH_REPLICA};
use crate::handle::consensus::Consensus;
use crate::protocol::transport::{Lane, Peer, ResponseStream, Transport, TransportError};
use crate::protocol::types::{Member, MemberId};
use bytes::Bytes;
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::group::{GroupId, ReplicaId};

/// Shorter pauses are added up, because a timer is only accurate to a millisecond.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// Builds a replica's entry in its group's membership. The member's id takes the place of the incarnation.
pub fn build_replica_node(member: MemberId, name: String) -> Member {
    Member { name, incarnation: member.into(), ..Member::default() }
}

/// Returns the member that runs the replica with this entry.
pub fn member_of_replica(node: &Member) -> MemberId {
    MemberId::try_from(node.incarnation.0).unwrap_or_default()
}

pub struct GroupTransport {
    pub group: GroupId,
    pub cluster: Consensus,
    /// Reaches members, and is used by this replica alone.
    pub members: Arc<dyn Transport>,
    /// Whether a member runs another replica in place of this one. A connection carries one stream of appends, which a
    /// lost replica must not take from its successor while both are in the membership.
    pub is_superseded: Box<dyn Fn(MemberId, ReplicaId) -> bool + Send + Sync>,
    /// Returns the most bytes per second to send to a replica. A stream that opens without a limit never gets one.
    pub find_bandwidth: Arc<dyn Fn(ReplicaId) -> Option<u64> + Send + Sync>,
}

impl fmt::Debug for GroupTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupTransport").field("group", &self.group).finish_non_exhaustive()
    }
}

impl GroupTransport {
    fn find_member(&self, replica: &Peer) -> Result<Peer, TransportError> {
        let id = member_of_replica(&replica.member);
        let missing = || TransportError::Unreachable(format!("{} is not a member", replica.member.name));
        Ok(Peer { id, member: self.cluster.roster().get(id).ok_or_else(missing)? })
    }
}

/// Delays each message by the time that it takes at the replica's current limit.
fn limit_bandwidth(
    requests: BoxStream<'static, Bytes>,
    find_bandwidth: impl Fn() -> Option<u64> + Send + 'static,
) -> BoxStream<'static, Bytes> {
    let mut owed = Duration::ZERO;
    let paced = requests.then(move |request| {
        let micros = find_bandwidth().and_then(|rate| (request.len() as u64 * 1_000_000).checked_div(rate));
        owed += Duration::from_micros(micros.unwrap_or(0));
        let pause = (owed >= PAUSE_MIN).then(|| tokio::time::sleep(std::mem::take(&mut owed)));
        OptionFuture::from(pause).map(|_| request)
    });
    paced.boxed()
}

fn not_running_error() -> TransportError {
    TransportError::Unreachable("the member does not run this replica".to_owned())
}

fn check_response(response: Result<Bytes, TransportError>) -> Result<Bytes, TransportError> {
    match response {
        Ok(bytes) if bytes == NO_SUCH_REPLICA => Err(not_running_error()),
        response => response,
    }
}

impl Transport for GroupTransport {
    fn is_port_closed(&self, peer: Peer) -> BoxFuture<'static, bool> {
        match self.find_member(&peer) {
            Ok(member) => self.members.is_port_closed(member),
            Err(_) => Box::pin(std::future::ready(false)),
        }
    }

    fn call(
        &self,
        peer: Peer,
        lane: Lane,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let request = Address { group: self.group, replica: peer.id }.prepend_to(&request);
        let sent = self.find_member(&peer).map(|member| self.members.call(member, lane, request, timeout));
        Box::pin(async move { check_response(sent?.await) })
    }

    fn stream(
        &self,
        peer: Peer,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<ResponseStream, TransportError>> {
        if (self.is_superseded)(member_of_replica(&peer.member), peer.id) {
            return Box::pin(std::future::ready(Err(not_running_error())));
        }
        let address = Address { group: self.group, replica: peer.id }.prepend_to(&[]);
        let (find_bandwidth, replica) = (Arc::clone(&self.find_bandwidth), peer.id);
        let requests = match find_bandwidth(replica) {
            Some(_) => limit_bandwidth(requests, move || find_bandwidth(replica)),
            None => requests,
        };
        let requests = stream::iter([address]).chain(requests).boxed();
        let opened = self.find_member(&peer).map(|member| self.members.stream(member, lane, requests, timeout));
        Box::pin(async move { Ok(opened?.await?.map(check_response).boxed()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn small_and_large_messages_are_sent_at_the_limit() {
        for (count, bytes) in [(3, 1_000_000), (3_000, 1_000)] {
            let (messages, began) = (vec![Bytes::from(vec![0; bytes]); count], tokio::time::Instant::now());
            assert_eq!(limit_bandwidth(stream::iter(messages).boxed(), || Some(1_000_000)).count().await, count);
            assert_eq!(began.elapsed().as_secs(), 3);
        }
    }
}
