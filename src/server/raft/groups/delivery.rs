//! The source's side of a move: it sends the frozen namespace's image to the target's replicas, and has their leader
//! adopt it.
//!
//! Invariants: an image is adopted only after a majority of the target's voters have stored and loaded it; a delivery
//! can be repeated by any replica of the source. This module must not know how the move is decided.

use super::{GroupTransport, Groups};
use crate::handle::consensus::Consensus;
use crate::link::send_snapshot::announce_snapshot;
use crate::protocol::message::{Call, Meta, Purpose};
use crate::protocol::transport::{Lane, Peer, ResponseStream, Transport, TransportError};
use crate::protocol::types::MemberId;
use crate::snapshots::stored::SnapshotHandle;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, FuturesUnordered};
use openraft::Snapshot;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_model::group::moves::Move;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::{Failure, Why, codec};

/// How long the other replicas get once a majority has the image. A slower one fetches it from its own group.
const STRAGGLER_WAIT: Duration = Duration::from_millis(500);
const ADOPT_TIMEOUT: Duration = Duration::from_secs(2);
const ADOPT_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The replicas of a group, under their ids in that group.
#[derive(Debug)]
pub struct TargetReplicas {
    pub all: Vec<Peer>,
    pub voters: BTreeSet<u64>,
}

/// How much of a moving namespace's image has been sent to most of the target's replicas.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct CopyProgress {
    pub sent_bytes: u64,
    pub total_bytes: u64,
}

pub(super) struct Delivery {
    current: Move,
    target: TargetReplicas,
    transport: Arc<dyn Transport>,
    total_bytes: u64,
    /// One counter for each replica that has accepted the offer.
    sent_bytes: Mutex<Vec<Arc<AtomicU64>>>,
}

impl Groups {
    /// Returns once the target has adopted the namespace that `source` has frozen.
    ///
    /// # Errors
    /// `NotStaged` if too few of the target's replicas took the image, or a rejection if the move is over.
    pub async fn deliver_namespace(
        &self,
        source: &Consensus,
        current: Move,
        target: TargetReplicas,
    ) -> Result<(), Failure> {
        let image = source.storage().export_frozen(current.id).await?;
        let not_frozen = || Failure::not_proposed(Why::NotReady);
        let image = image.ok_or_else(not_frozen)?;
        let (digest, total_bytes) = image.digest_and_size().ok_or_else(not_frozen)?;
        let transport = self.build_transport_to(current.to);
        let delivery = Arc::new(Delivery { current, target, transport, total_bytes, sent_bytes: Mutex::default() });
        *self.0.delivery.write() = Arc::downgrade(&delivery);
        let staged = delivery.stage_on_majority(&image).await;
        source.storage().discard_export(image);
        staged?;
        delivery.adopt(digest).await
    }

    pub fn copy_progress(&self) -> Option<CopyProgress> {
        let delivery = self.0.delivery.read().upgrade()?;
        let mut sent: Vec<u64> = delivery.sent_bytes.lock().iter().map(|sent| sent.load(Ordering::Relaxed)).collect();
        sent.sort_unstable();
        let sent_bytes = sent.into_iter().nth_back(delivery.target.voters.len() / 2).unwrap_or(0);
        Some(CopyProgress { sent_bytes, total_bytes: delivery.total_bytes })
    }

    /// Returns a transport that reaches the replicas of any group, whether or not this member has one.
    pub(super) fn build_transport_to(&self, group: GroupId) -> Arc<dyn Transport> {
        let members = Arc::new(LocalFirst(self.clone()));
        if group == GROUP_0 {
            return members;
        }
        let (cluster, is_superseded) = (self.cluster().clone(), Box::new(|_, _| false));
        Arc::new(GroupTransport { group, cluster, members, is_superseded, find_bandwidth: Arc::new(|_| None) })
    }
}

impl Delivery {
    async fn stage_on_majority(&self, image: &SnapshotHandle) -> Result<(), Failure> {
        let mut sends: FuturesUnordered<_> = self.target.all.iter().map(|peer| self.stage_on(peer, image)).collect();
        // The target applies nothing after the adoption until it has the image. So the image must survive the same
        // failures as a committed entry, and learners do not count.
        let mut missing = self.target.voters.len() / 2 + 1;
        while missing > 0 {
            let staged = sends.next().await.ok_or(Failure::not_proposed(Why::NotStaged))?;
            missing -= usize::from(staged.is_some_and(|id| self.target.voters.contains(&id)));
        }
        tokio::time::timeout(STRAGGLER_WAIT, sends.count()).await.ok();
        Ok(())
    }

    /// Returns the replica's id if it has stored and loaded the image.
    async fn stage_on(&self, peer: &Peer, image: &SnapshotHandle) -> Option<MemberId> {
        let snapshot = Snapshot { meta: Meta::default(), snapshot: image.clone() };
        let purpose = Purpose::Stage { namespace: self.current.namespace, is_move: true };
        let timeout = Duration::from_millis(self.current.max_pause_ms);
        let sent = async {
            let offer = announce_snapshot(&*self.transport, peer.clone(), purpose, snapshot, timeout).await?;
            self.sent_bytes.lock().push(Arc::clone(&offer.sent_bytes));
            offer.send_remaining().await
        };
        let error = match sent.await {
            Ok(Ok(())) => return Some(peer.id),
            Ok(Err::<(), Failure>(failure)) => failure.to_string(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(member = peer.member.name, error, "failed to send a moving namespace to a member");
        None
    }

    /// Asks all replicas until their leader has answered.
    async fn adopt(&self, digest: [u8; 32]) -> Result<(), Failure> {
        let Move { id, namespace, .. } = self.current;
        let request = Bytes::from(codec::encode(&Call::Adopt { id, namespace, digest })?);
        loop {
            let ask = |peer: &Peer| self.transport.call(peer.clone(), Lane::Control, request.clone(), ADOPT_TIMEOUT);
            let mut answers: FuturesUnordered<_> = self.target.all.iter().map(ask).collect();
            while let Some(answer) = answers.next().await {
                let Ok(answer) = answer else { continue };
                match codec::decode("the answer to an adoption", &answer)? {
                    // `NotStaged` means that the leader lacks the image. Asking again cannot help, so the caller has to
                    // deliver it again.
                    Err(Failure::Unavailable { why, .. }) if why != Why::NotStaged => {}
                    settled => return settled,
                }
            }
            tokio::time::sleep(ADOPT_RETRY_PAUSE).await;
        }
    }
}

/// Reaches any member over group 0's connections, and this one directly.
#[derive(Debug)]
struct LocalFirst(Groups);

impl Transport for LocalFirst {
    fn call(
        &self,
        peer: Peer,
        lane: Lane,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let (groups, link) = (self.0.clone(), self.0.cluster().link());
        if peer.id != link.id {
            return link.transport.call(peer, lane, request, timeout);
        }
        let timed_out = |_| TransportError::Failed("this member's replica did not answer in time".to_owned());
        Box::pin(async move { tokio::time::timeout(timeout, groups.answer(request)).await.map_err(timed_out)? })
    }

    fn stream(
        &self,
        peer: Peer,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<ResponseStream, TransportError>> {
        let link = self.0.cluster().link();
        if peer.id != link.id {
            return link.transport.stream(peer, lane, requests, timeout);
        }
        Box::pin(std::future::ready(Ok(self.0.answer_stream(lane, requests))))
    }
}
