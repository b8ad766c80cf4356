//! Copies every key at one revision, page by page, and batches the writes for both the copy and the changes that
//! follow.

use super::accounts::AccountCopier;
use super::clusters::{Clusters, PassError};
use super::leases::LeaseMirror;
use crate::client::etcd::{Etcd, EtcdError, Write};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_model::key::REVISION_KEY;
use tenure_node::restore::REVISION_BUMP;
use tenure_shell::exit::CliError;
use tenure_shell::output::progress::Progress;
use tenure_shell::session::print_warning;

/// Target size of a page, which is read into memory as a whole.
const PAGE_BYTES: usize = 4 << 20;
const PAGE_KEYS_FIRST: i64 = 100;
const PAGE_KEYS_MAX: i64 = 10_000;
/// Limits for one transaction. etcd's own limits are 128 operations and 1.5 MiB.
pub(super) const TXN_WRITES_MAX: usize = 100;
pub(super) const TXN_BYTES_MAX: usize = 1 << 20;
/// Maximum attempts for a write whose leases keep expiring just before it.
const LEASE_TRIES_MAX: u32 = 5;
/// A cluster that has just formed needs a moment to reach the feature level at which its revision can be raised.
const RAISE_TRIES_MAX: u32 = 6;
const RAISE_PAUSE: Duration = Duration::from_millis(500);

/// The state of one import.
#[derive(Debug)]
pub(super) struct EtcdImport {
    pub(super) clusters: Clusters,
    pub(super) leases: LeaseMirror,
    pub(super) accounts: AccountCopier,
    pub(super) until_synced: bool,
    /// Whether the target may have keys that the source lacks, which must then be deleted.
    pub(super) should_delete_extra_keys: bool,
    pub(super) keys_copied: u64,
    pub(super) changes_applied: u64,
}

impl EtcdImport {
    /// Raises the target's revision far above the source's, because clients that move over still hold the source's
    /// revisions.
    async fn raise_target_revision(&mut self) -> Result<(), PassError> {
        let (_, there) = self.clusters.source.call_or_fail(Etcd::count_keys).await?;
        let (_, here) = self.clusters.target.call_or_fail(Etcd::count_keys).await?;
        let wanted = there.saturating_add(REVISION_BUMP);
        // An earlier pass or import has already raised it enough.
        if here > wanted - REVISION_BUMP / 2 {
            return Ok(());
        }
        let mut why = "not all members run 0.3 or later".to_owned();
        for _ in 0..RAISE_TRIES_MAX {
            let put = || vec![Write::Put { key: REVISION_KEY.into(), value: wanted.to_string().into(), lease: 0 }];
            let reached =
                match self.clusters.target.call_with_retry(async |etcd| etcd.write_in_txn(put()).await).await? {
                    Ok(reached) => reached,
                    Err(error) => {
                        why = error.to_string();
                        break;
                    }
                };
            self.write_batch(vec![Write::Delete { key: REVISION_KEY.into() }]).await?;
            if reached >= wanted {
                return Ok(());
            }
            tokio::time::sleep(RAISE_PAUSE).await;
        }
        print_warning(&format!(
            "the revision could not be raised above etcd's ({why}). After the cut-over, restart every client \
             that watches, or it will miss changes"
        ));
        Ok(())
    }

    /// Copies everything, starting with users and roles. Returns the source revision that was copied.
    pub(super) async fn copy_all(&mut self) -> Result<i64, PassError> {
        self.accounts.copy_users_and_roles(&mut self.clusters).await?;
        self.raise_target_revision().await?;
        self.leases.copy_all(&mut self.clusters).await?;
        let (mut start, mut revision, mut limit) = (Bytes::from_static(b"\0"), 0, PAGE_KEYS_FIRST);
        let mut progress: Option<Progress> = None;
        loop {
            let read = async |etcd: &Etcd| etcd.read_page((start.clone(), None), revision, limit, false).await;
            let page =
                self.clusters.source.call_with_retry(read).await?.map_err(|error| self.classify_read_error(error))?;
            if revision == 0 {
                revision = page.revision;
            }
            let bar = progress.get_or_insert_with(|| Progress::for_items("copying", "keys", page.count));
            let end = page.kvs.last().filter(|_| page.more).map(|kv| successor_key(&kv.key));
            let bytes: usize = page.kvs.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
            if self.should_delete_extra_keys {
                self.delete_extra_keys(start.clone(), end.clone(), page.kvs.iter().map(|kv| kv.key.clone())).await?;
            }
            let count = page.kvs.len();
            let mut writes = Vec::with_capacity(count.min(TXN_WRITES_MAX));
            for kv in page.kvs {
                let put = Write::Put { key: kv.key, value: kv.value, lease: kv.lease };
                self.add_to_batch(&mut writes, put).await?;
            }
            self.write_batch(writes).await?;
            self.keys_copied += u64::try_from(count).unwrap_or_default();
            bar.advance(count);
            self.leases.renew_due(&mut self.clusters).await?;
            let Some(end) = end else { return Ok(revision) };
            start = end;
            limit = if bytes > PAGE_BYTES { limit / 2 } else { limit * 2 }.clamp(1, PAGE_KEYS_MAX);
        }
    }

    pub(super) fn classify_read_error(&self, error: EtcdError) -> PassError {
        match error {
            EtcdError::Compacted { .. } => {
                PassError::Recoverable("etcd has compacted the next revision to be read".to_owned())
            }
            error => self.clusters.source.convert_error(error).into(),
        }
    }

    /// Deletes the target's keys in this range that are not among the source's keys, `there`.
    async fn delete_extra_keys(
        &mut self,
        mut start: Bytes,
        end: Option<Bytes>,
        there: impl Iterator<Item = Bytes>,
    ) -> Result<(), PassError> {
        let there: BTreeSet<Bytes> = there.collect();
        loop {
            let read = async |etcd: &Etcd| etcd.read_page((start.clone(), end.clone()), 0, 1_000, true).await;
            let page = self.clusters.target.call_or_fail(read).await?;
            let next = page.kvs.last().filter(|_| page.more).map(|kv| successor_key(&kv.key));
            let mut writes = Vec::new();
            for kv in page.kvs.into_iter().filter(|kv| !there.contains(&kv.key)) {
                self.add_to_batch(&mut writes, Write::Delete { key: kv.key }).await?;
            }
            self.write_batch(writes).await?;
            let Some(next) = next else { return Ok(()) };
            start = next;
        }
    }

    /// Adds a write to the batch. Flushes the batch first if it is full or already has that key.
    pub(super) async fn add_to_batch(&mut self, writes: &mut Vec<Write>, write: Write) -> Result<(), PassError> {
        let bytes: usize = writes.iter().map(Write::size_bytes).sum();
        let again = writes.iter().any(|known| known.key() == write.key());
        if again || writes.len() >= TXN_WRITES_MAX || bytes + write.size_bytes() > TXN_BYTES_MAX {
            self.write_batch(std::mem::take(writes)).await?;
        }
        writes.push(write);
        Ok(())
    }

    /// Writes a batch to the target, after copying the leases that its keys are attached to.
    pub(super) async fn write_batch(&mut self, mut writes: Vec<Write>) -> Result<(), PassError> {
        if writes.is_empty() {
            return Ok(());
        }
        for _ in 0..LEASE_TRIES_MAX {
            for write in &mut writes {
                if let Write::Put { key, lease, .. } = write
                    && *lease != 0
                    && !self.leases.ensure_copied(&mut self.clusters, *lease).await?
                {
                    // The lease has ended in the source, and this version of the key with it. The import may stop before
                    // it reaches that deletion, so neither this version nor an older one may stay in the target.
                    *write = Write::Delete { key: key.clone() };
                }
            }
            let sent =
                self.clusters.target.call_with_retry(async |etcd| etcd.write_in_txn(writes.clone()).await).await?;
            match sent {
                Ok(_) => return Ok(()),
                Err(EtcdError::LeaseNotFound { .. }) => {
                    self.leases.recover_missing_leases(&mut self.clusters, &writes).await?
                }
                Err(EtcdError::Refused { endpoint, message }) => {
                    let largest = writes.iter().max_by_key(|write| write.size_bytes());
                    let of = largest.map(|write| {
                        format!(
                            " (the largest of these keys, with {} bytes: {})",
                            write.size_bytes(),
                            escape_key(write.key())
                        )
                    });
                    let message = format!("{message}{}", of.unwrap_or_default());
                    return Err(self.clusters.target.convert_error(EtcdError::Refused { endpoint, message }).into());
                }
                Err(error) => return Err(self.clusters.target.convert_error(error).into()),
            }
        }
        Err(CliError::other("leases expire faster than they can be copied").into())
    }
}

fn escape_key(key: &[u8]) -> String {
    key.escape_ascii().to_string()
}

/// Returns the smallest key that sorts after this one.
fn successor_key(key: &[u8]) -> Bytes {
    let mut next = key.to_vec();
    next.push(0);
    next.into()
}
