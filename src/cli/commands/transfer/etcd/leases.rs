//! Mirrors the source's leases in the target, under the same ids, for as long as they live in the source.
//!
//! A copied lease starts with its full granted TTL, since that is what its owner renews it to. Until the cut-over, the
//! owner renews it in the source and the import renews it in the target. After that, the owner has one full TTL to move
//! over.

use super::clusters::{Clusters, PassError};
use crate::client::etcd::{Etcd, Write};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_env::Clock;

/// Minimum interval between renewal rounds.
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct LeaseMirror {
    /// The copied leases by id, each with its TTL in seconds and the time of its next renewal.
    copied: BTreeMap<i64, (i64, Duration)>,
    next_round_at: Duration,
}

impl LeaseMirror {
    pub(super) fn len(&self) -> usize {
        self.copied.len()
    }

    /// Copies all leases, including those that have no keys yet.
    pub(super) async fn copy_all(&mut self, clusters: &mut Clusters) -> Result<(), PassError> {
        for id in list_source_leases(clusters).await? {
            self.ensure_copied(clusters, id).await?;
            self.renew_due(clusters).await?;
        }
        Ok(())
    }

    /// Copies a lease to the target unless it was copied already. Returns false if it is gone in the source.
    pub(super) async fn ensure_copied(&mut self, clusters: &mut Clusters, id: i64) -> Result<bool, PassError> {
        if self.copied.contains_key(&id) {
            return Ok(true);
        }
        let Some(ttl) = clusters.source.call_or_fail(async |etcd| etcd.lease_granted_ttl(id).await).await? else {
            return Ok(false);
        };
        clusters.target.call_or_fail(async |etcd| etcd.grant_lease(id, ttl).await).await?;
        self.copied.insert(id, (ttl, clusters.clock.monotonic() + renewal_interval(ttl)));
        Ok(true)
    }

    /// Renews the leases that are due, and revokes those that are gone in the source.
    pub(super) async fn renew_due(&mut self, clusters: &mut Clusters) -> Result<(), PassError> {
        let now = clusters.clock.monotonic();
        if now < self.next_round_at || self.copied.values().all(|(_, due)| *due > now) {
            return Ok(());
        }
        self.next_round_at = now + RENEWAL_INTERVAL_MIN;
        let living = list_source_leases(clusters).await?;
        let ended: Vec<i64> = self.copied.keys().copied().filter(|id| !living.contains(id)).collect();
        for id in ended {
            clusters.target.call_or_fail(async |etcd| etcd.revoke_lease(id).await).await?;
            self.copied.remove(&id);
        }
        let due = self.copied.iter().filter(|(_, (_, due))| *due <= now).map(|(id, _)| *id).collect();
        self.renew(clusters, due).await
    }

    /// Renews every lease, so that its owner has a full TTL to move over.
    pub(super) async fn renew_all(&mut self, clusters: &mut Clusters) -> Result<(), PassError> {
        let living = list_source_leases(clusters).await?;
        for id in &living {
            self.ensure_copied(clusters, *id).await?;
        }
        self.renew(clusters, living.into_iter().filter(|id| self.copied.contains_key(id)).collect()).await
    }

    /// Recovers after the target did not know a lease of these writes. Either the lease is gone in the source too, or
    /// another pass is needed, because its keys were deleted with it.
    pub(super) async fn recover_missing_leases(
        &mut self,
        clusters: &mut Clusters,
        writes: &[Write],
    ) -> Result<(), PassError> {
        for write in writes {
            let Write::Put { lease, .. } = write else { continue };
            if *lease != 0 && self.copied.remove(lease).is_some() && self.ensure_copied(clusters, *lease).await? {
                return Err(PassError::Recoverable(format!(
                    "lease {lease:x} expired in this cluster before it was renewed"
                )));
            }
        }
        Ok(())
    }

    async fn renew(&mut self, clusters: &mut Clusters, ids: Vec<i64>) -> Result<(), PassError> {
        if ids.is_empty() {
            return Ok(());
        }
        let ended = clusters.target.call_or_fail(async |etcd| etcd.keep_alive(ids.clone()).await).await?;
        let now = clusters.clock.monotonic();
        for id in ids {
            if let Some((ttl, due)) = self.copied.get_mut(&id) {
                *due = now + renewal_interval(*ttl);
            }
        }
        match ended.first() {
            // The lease's keys were deleted with it.
            Some(id) => {
                Err(PassError::Recoverable(format!("lease {id:x} expired in this cluster before it was renewed")))
            }
            None => Ok(()),
        }
    }
}

fn renewal_interval(ttl: i64) -> Duration {
    Duration::from_secs(u64::try_from(ttl).unwrap_or(0)) / 3
}

async fn list_source_leases(clusters: &mut Clusters) -> Result<BTreeSet<i64>, PassError> {
    Ok(clusters.source.call_or_fail(Etcd::leases).await?.into_iter().collect())
}
