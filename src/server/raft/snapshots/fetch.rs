//! Downloads an image that another member is asked for. A member whose snapshots are damaged gets one this way before
//! it starts Raft.
//!
//! Invariant: such a member keeps its vote, and every log entry that the snapshot does not contradict.

use crate::log::store::LogStore;
use crate::protocol::message::{Call, Head, Meta, Purpose};
use crate::protocol::transport::{Lane, Peer, Transport};
use crate::protocol::types::{Membership, to_log_id};
use crate::protocol::{entry, wire};
use crate::snapshots::Snapshots;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use openraft::EntryPayload;
use std::time::Duration;
use tenure_model::{Failure, Fault, Why, codec, limits};
use tenure_storage::snapshot::{SnapshotStore, VerifiedImport};

/// The time limit for writing and sending one image.
pub(crate) const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(600);
/// For how long a starting member keeps asking its peers, which may be starting too.
const FETCH_PATIENCE: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Returns the newest membership in the log, or else in the header of a snapshot. As a last resort, it takes the
/// members that were saved beside the log, all as voters.
fn find_membership(log: &LogStore, store: &SnapshotStore) -> Result<Option<Membership>, Fault> {
    let [mut next, end] = [log.purged_position(), log.last_position()].map(|at| at.map_or(0, |at| at.index + 1));
    let mut newest = None;
    while next < end {
        let entries = log.read_raw_entries(next, end, limits::LOG_CACHE_BYTES)?;
        for logged in &entries {
            if let EntryPayload::Membership(membership) = entry::decode(&logged.bytes)?.payload {
                newest = Some(membership);
            }
        }
        next = entries.last().map_or(end, |last| last.index + 1);
    }
    let read_header = |id| wire::decode("membership", &store.read(id).ok()?.meta().membership).ok();
    Ok(newest
        .or(store.list_ids()?.into_iter().find_map(read_header))
        .or_else(|| log.read_saved_members().map(Membership::from)))
}

impl Snapshots {
    /// Asks `peer` for the image that `purpose` names, and stores it in a temporary file.
    pub(crate) async fn download(
        &self,
        transport: &dyn Transport,
        peer: Peer,
        purpose: Purpose,
    ) -> Result<VerifiedImport, Failure> {
        let head = Head { purpose, meta: Meta::default(), digest: [0; 32], bytes: 0, is_assembled: false };
        let requests = stream::iter([Bytes::from(codec::encode(&head)?)]).boxed();
        let unreachable = || Failure::not_proposed(Why::NoLeader);
        let download = async {
            let opened = transport.stream(peer, Lane::Snapshot, requests, DOWNLOAD_TIMEOUT).await;
            let mut responses = opened.map_err(|_| unreachable())?;
            let first = responses.next().await.and_then(Result::ok).ok_or_else(unreachable)?;
            let mut missing = codec::decode::<Result<u64, Failure>>("the answer to an export", &first)??;

            let store = self.store.clone();
            let mut import = self.run_blocking(move || store.import()).await?;
            while missing > 0 {
                let chunk = responses.next().await.and_then(Result::ok).ok_or_else(unreachable)?;
                missing = missing.saturating_sub(chunk.len() as u64);
                import = self.run_blocking(move || import.write(&chunk).map(|()| import)).await?;
            }
            Ok(self.run_blocking(move || import.verify()).await?)
        };
        tokio::time::timeout(DOWNLOAD_TIMEOUT, download).await.unwrap_or(Err(Failure::not_proposed(Why::Timeout)))
    }

    /// Publishes a peer's snapshot that reaches the start of the log. Returns whether a peer has sent one.
    pub(crate) async fn fetch_from_peers(&self, log: &LogStore, transport: &dyn Transport) -> Result<bool, Fault> {
        let (own_log, store) = (log.clone(), self.store.clone());
        let Some(membership) = self.run_blocking(move || find_membership(&own_log, &store)).await? else {
            return Ok(false);
        };
        let others = membership.nodes().filter(|(id, _)| **id != self.id);
        let peers: Vec<_> = others.map(|(id, member)| Peer { id: *id, member: member.clone() }).collect();

        let deadline = self.clock.monotonic() + FETCH_PATIENCE;
        while !peers.is_empty() && self.clock.monotonic() < deadline && !self.tasks.stopping().is_cancelled() {
            for peer in &peers {
                let name = &peer.member.name;
                match self.fetch_from(peer, log, transport).await {
                    Ok(()) => {
                        tracing::info!(from = name, "fetched a snapshot to replace this member's damaged ones");
                        return Ok(true);
                    }
                    Err(failure) => tracing::warn!(from = name, %failure, "failed to fetch a snapshot, will retry"),
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Ok(false)
    }

    async fn fetch_from(&self, peer: &Peer, log: &LogStore, transport: &dyn Transport) -> Result<(), Failure> {
        // A peer that hangs would otherwise use up the time of a whole download.
        let probe = transport.call(peer.clone(), Lane::Control, codec::encode(&Call::WallClock)?.into(), PROBE_TIMEOUT);
        probe.await.map_err(|error| Failure::Fault(error.to_string()))?;

        // An older snapshot would leave a gap before the first entry that the log still has.
        let at_least = log.purged_position().map_or(0, |at| at.index);
        let import = self.download(transport, peer.clone(), Purpose::Fetch { member: self.id, at_least }).await?;
        self.check_cluster_id(import.summary())?;

        // Adjust the log before publishing. After a crash in between, the member would otherwise start from a snapshot
        // that its log contradicts.
        let made_way = log.clone().make_way_for_snapshot(to_log_id(import.summary().meta.last)).await;
        made_way.map_err(|error| Fault::io("update the log", &error))?;
        Ok(self.run_blocking(move || import.publish().map(drop)).await?)
    }
}
