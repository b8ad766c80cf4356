//! The source's leases, held here under the same ids for as long as they live there.
//!
//! A copied lease begins with the whole TTL that it was granted, since that is what its owner renews it to.
//! Until the cut-over its owner renews it there, and so this does here; from then on the owner has a whole
//! TTL to come over.

use super::clusters::{Clusters, Halt};
use crate::client::etcd::{Etcd, Write};
use crate::env::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Between looks at which leases are due.
const ROUND: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Leases {
    /// The TTL in seconds of each, and when it is to be renewed.
    held: BTreeMap<i64, (i64, Duration)>,
    next: Duration,
}

impl Leases {
    pub(super) fn len(&self) -> usize {
        self.held.len()
    }

    /// All leases that there are, also those that no key hangs on yet.
    pub(super) async fn copy_all(&mut self, clusters: &mut Clusters) -> Result<(), Halt> {
        for id in list_living(clusters).await? {
            self.copy(clusters, id).await?;
            self.renew_due(clusters).await?;
        }
        Ok(())
    }

    /// Has a lease here as it is there; false if it has ended there.
    pub(super) async fn copy(&mut self, clusters: &mut Clusters, id: i64) -> Result<bool, Halt> {
        if self.held.contains_key(&id) {
            return Ok(true);
        }
        let Some(ttl) = clusters.source.call(async |etcd| etcd.granted(id).await).await? else { return Ok(false) };
        clusters.target.call(async |etcd| etcd.grant(id, ttl).await).await?;
        self.held.insert(id, (ttl, clusters.clock.monotonic() + third(ttl)));
        Ok(true)
    }

    /// Renews what is due and lives there; ends what has ended there.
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

    /// Gives every lease its whole TTL, for its owner to come over.
    pub(super) async fn renew_all(&mut self, clusters: &mut Clusters) -> Result<(), Halt> {
        let living = list_living(clusters).await?;
        for id in &living {
            self.copy(clusters, *id).await?;
        }
        self.renew(clusters, living.into_iter().filter(|id| self.held.contains_key(id)).collect()).await
    }

    /// After one of the leases of these writes was not known here: it has ended there, too, or another pass
    /// is needed, since keys went with it.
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
            // Its keys are gone with it.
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
