//! Mirrors the source's leases in the target, under the same ids, for as long as they live in the source.
//!
//! A copied lease starts with its full granted TTL, since that is what its owner renews it to. Until the cut-over, the
//! owner renews it in the source and the import renews it in the target. After that, the owner has one full TTL to move
//! over.

use super::clusters::{Clusters, Halt};
use crate::client::etcd::{Etcd, Write};
use crate::env::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Minimum interval between renewal rounds.
const ROUND: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Leases {
    /// The copied leases by id, each with its TTL in seconds and the time of its next renewal.
    held: BTreeMap<i64, (i64, Duration)>,
    next: Duration,
}

impl Leases {
    pub(super) fn len(&self) -> usize {
        self.held.len()
    }

    /// Copies all leases, including those that have no keys yet.
    pub(super) async fn copy_all(&mut self, clusters: &mut Clusters) -> Result<(), Halt> {
        for id in list_living(clusters).await? {
            self.copy(clusters, id).await?;
            self.renew_due(clusters).await?;
        }
        Ok(())
    }

    /// Copies a lease to the target unless it was copied already. Returns false if it is gone in the source.
    pub(super) async fn copy(&mut self, clusters: &mut Clusters, id: i64) -> Result<bool, Halt> {
        if self.held.contains_key(&id) {
            return Ok(true);
        }
        let Some(ttl) = clusters.source.call(async |etcd| etcd.granted(id).await).await? else { return Ok(false) };
        clusters.target.call(async |etcd| etcd.grant(id, ttl).await).await?;
        self.held.insert(id, (ttl, clusters.clock.monotonic() + third(ttl)));
        Ok(true)
    }

    /// Renews the leases that are due, and revokes those that are gone in the source.
    pub(super) async fn renew_due(&mut self, clusters: &mut Clusters) -> Result<(), Halt> {
        let now = clusters.clock.monotonic();
        if now < self.next || self.held.values().all(|(_, due)| *due > now) {
            return Ok(());
        }
        self.next = now + ROUND;
        let living = list_living(clusters).await?;
        let ended: Vec<i64> = self.held.keys().copied().filter(|id| !living.contains(id)).collect();
        for id in ended {
            clusters.target.call(async |etcd| etcd.revoke(id).await).await?;
            self.held.remove(&id);
        }
        let due = self.held.iter().filter(|(_, (_, due))| *due <= now).map(|(id, _)| *id).collect();
        self.renew(clusters, due).await
    }

    /// Renews every lease, so that its owner has a full TTL to move over.
    pub(super) async fn renew_all(&mut self, clusters: &mut Clusters) -> Result<(), Halt> {
        let living = list_living(clusters).await?;
        for id in &living {
            self.copy(clusters, *id).await?;
        }
        self.renew(clusters, living.into_iter().filter(|id| self.held.contains_key(id)).collect()).await
    }

    /// Recovers after the target did not know a lease of these writes. Either the lease is gone in the source too, or
    /// another pass is needed, because its keys were deleted with it.
    pub(super) async fn copy_again(&mut self, clusters: &mut Clusters, writes: &[Write]) -> Result<(), Halt> {
        for write in writes {
            let Write::Put { lease, .. } = write else { continue };
            if *lease != 0 && self.held.remove(lease).is_some() && self.copy(clusters, *lease).await? {
                return Err(Halt::Again(format!("lease {lease:x} ended here before it was renewed")));
            }
        }
        Ok(())
    }

    async fn renew(&mut self, clusters: &mut Clusters, ids: Vec<i64>) -> Result<(), Halt> {
        if ids.is_empty() {
            return Ok(());
        }
        let ended = clusters.target.call(async |etcd| etcd.keep_alive(ids.clone()).await).await?;
        let now = clusters.clock.monotonic();
        for id in ids {
            if let Some((ttl, due)) = self.held.get_mut(&id) {
                *due = now + third(*ttl);
            }
        }
        match ended.first() {
            // The lease's keys were deleted with it.
            Some(id) => Err(Halt::Again(format!("lease {id:x} ended here before it was renewed"))),
            None => Ok(()),
        }
    }
}

fn third(ttl: i64) -> Duration {
    Duration::from_secs(u64::try_from(ttl).unwrap_or(0)) / 3
}

async fn list_living(clusters: &mut Clusters) -> Result<BTreeSet<i64>, Halt> {
    Ok(clusters.source.call(Etcd::leases).await?.into_iter().collect())
}
