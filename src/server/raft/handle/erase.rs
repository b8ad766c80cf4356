//! The steps that remove compacted data from one replica's history, log and snapshots, while it serves.
//!
//! Invariants: the log and the snapshots go the usual way, once two newer snapshots are verified, so a crash at any step
//! loses nothing. A step succeeds only after it has seen its result. It must not know other groups.

use crate::handle::consensus::Consensus;
use crate::handle::replica::Replica;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_model::group::GroupCommand;
use tenure_model::log::{Command, Proposal};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Caller, Failure, Fault, NamespaceId, Why};
use tenure_storage::blocks::EraseStep;
use thiserror::Error;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Each attempt to remove staged files may read the whole log.
const STAGED_POLL_INTERVAL: Duration = Duration::from_millis(250);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a group may be without a quorum.
const QUORUM_PATIENCE: Duration = Duration::from_secs(20);
/// How long a request, a transfer or a backup may hold on to old data.
const PATIENCE: Duration = Duration::from_secs(60);
const BLOCKS_PER_STEP: usize = 64;
const OUTCOMES_PER_PROPOSAL: usize = 1024;
/// The disk space needed for each byte of history: two snapshots, and engines that are half full.
const SPACE_FACTOR: u64 = 4;

/// Why data could not be erased, in words for the operator.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct EraseError(pub String);

impl From<Fault> for EraseError {
    fn from(fault: Fault) -> Self {
        Self(fault.to_string())
    }
}

impl From<Failure> for EraseError {
    fn from(failure: Failure) -> Self {
        Self(failure.to_string())
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Eraser<'a>(pub &'a Consensus);

impl<'a> Eraser<'a> {
    fn replica(self) -> &'a Replica {
        self.0.replica()
    }

    /// Waits until this replica has applied all that its group has committed.
    pub async fn catch_up(self) -> Result<(), EraseError> {
        self.retry_while_unavailable(|| self.0.read_barrier(ATTEMPT_TIMEOUT)).await?;
        self.replica().link.applier.wait_for_long_commands().await;
        Ok(())
    }

    /// Removes compacted values from the idempotency records. Every later image of the state is free of them.
    pub async fn shorten_outcomes(self) -> Result<(), EraseError> {
        for namespace in self.0.readers().ids() {
            let Some(reader) = self.0.readers().get(namespace) else { continue };
            let sequences = self.run_blocking(move || reader.list_outcomes_to_shorten()).await?;
            for sequences in sequences.chunks(OUTCOMES_PER_PROPOSAL) {
                self.commit(namespace, Command::ShortenOutcomes { sequences: sequences.to_vec() }).await?;
            }
        }
        Ok(())
    }

    /// An erasure rewrites everything, and must not fill the disks of all members at once.
    pub async fn ensure_disk_space(self) -> Result<(), EraseError> {
        let Replica { link, snapshots, .. } = self.replica();
        let needed = SPACE_FACTOR * link.applier.block_store().shared_content_bytes() + self.0.wal().segment_bytes();
        let store = snapshots.store().clone();
        let free = self.run_blocking(move || store.measure_free_bytes()).await?;
        if free < needed {
            let (needed, free) = (needed.div_ceil(1 << 20), free >> 20);
            return Err(EraseError(format!("erasing needs {needed} MiB of free disk space, but there are {free} MiB")));
        }
        Ok(())
    }

    /// Rewrites the history blocks that have dead records.
    pub async fn erase_dead_records(self) -> Result<(), EraseError> {
        let applier = &self.replica().link.applier;
        applier.block_store().begin_erasure();
        for namespace in self.0.readers().ids() {
            self.erase_in_namespace(namespace).await?;
        }
        let obstacle = "a request or a restore still uses a namespace that was deleted, moved or replaced";
        self.wait_for(obstacle, || applier.block_store().has_erased_dead_records().then_some(())).await
    }

    async fn erase_in_namespace(self, namespace: NamespaceId) -> Result<(), EraseError> {
        let Some(reader) = self.0.readers().get(namespace) else { return Ok(()) };
        let compacted = reader.view().compacted_revision();
        // `try_begin_erasure` also waits for the trim, but only for `PATIENCE`. Without this loop, a long trim would
        // fail the erasure with an error that blames a request or a snapshot.
        while self.0.readers().get(namespace).is_some_and(|reader| !reader.is_trimmed_to(compacted)) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let obstacle = "a request or a snapshot still reads the compacted history";
        let eraser = Arc::new(self.wait_for(obstacle, || reader.try_begin_erasure()).await?);
        loop {
            let eraser = Arc::clone(&eraser);
            let erase_some = move || {
                let mut steps = std::iter::repeat_with(|| eraser.erase_in_next_block()).take(BLOCKS_PER_STEP);
                steps.find(|step| !matches!(step, Ok(EraseStep::More))).unwrap_or(Ok(EraseStep::More))
            };
            match self.run_blocking(erase_some).await? {
                EraseStep::More => {}
                EraseStep::Busy => tokio::time::sleep(POLL_INTERVAL).await,
                EraseStep::Done => return Ok(()),
            }
        }
    }

    /// Copies the rewritten history to new engines. The old ones delete their files when their last readers have gone.
    /// Returns the number of the last value file from before.
    pub async fn replace_engines(self) -> Result<u64, EraseError> {
        let store = self.replica().link.applier.block_store();
        let last_value_file = self.replica().snapshots.store().value_files().last_number();
        store.replace_engines();
        while store.is_replacing_engines()? {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(last_value_file)
    }

    /// Returns once the log and the snapshot directory have no file from before the call, except for value files after
    /// `last_value_file`.
    pub async fn replace_log_and_snapshots(self, last_value_file: u64) -> Result<(), EraseError> {
        let (wal, snapshots) = (self.0.wal().clone(), &self.replica().snapshots);
        let segment = wal.cut_segment()?;
        // Two snapshots are kept, and the log is purged only up to the older one, so it takes two new ones.
        let older_snapshot = self.write_newer_snapshot().await?;
        // Otherwise the log could be kept for a follower that is behind.
        self.replica().unwanted_index.store(older_snapshot, Ordering::Relaxed);
        self.write_newer_snapshot().await?;

        self.wait_until_deleted(move || wal.find_segment_before(segment)).await?;
        self.unstage_files().await?;
        let snapshots = Arc::clone(snapshots);
        self.wait_until_deleted(move || {
            drop(snapshots.partial_snapshot().lock().take());
            snapshots.store().find_leftover(older_snapshot, last_value_file)
        })
        .await
    }

    /// Removes the files of past and abandoned restores. The log must have been purged.
    async fn unstage_files(self) -> Result<(), EraseError> {
        let deadline = self.now() + QUORUM_PATIENCE;
        while let Err(kept) = self.0.restores().remove_unneeded_files().await {
            if self.now() >= deadline {
                return Err(EraseError(kept.to_string()));
            }
            tokio::time::sleep(STAGED_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Writes a snapshot that is newer than every entry so far, and returns its index.
    async fn write_newer_snapshot(self) -> Result<u64, EraseError> {
        self.commit(DEFAULT_ID, Command::Group(GroupCommand::AdvanceTime)).await?;
        let (storage, applied) = (self.0.storage(), self.0.state().applied.unwrap_or(0));
        let obstacle = "the continuous backup still needs the log: see `tenure backup status`";
        self.wait_for(obstacle, || (!storage.backup_work().needs_entry(applied)).then_some(())).await?;
        loop {
            match storage.write_snapshot(ATTEMPT_TIMEOUT).await {
                Err(Failure::Unavailable { why: Why::Timeout, .. }) => {}
                written => return Ok(written?.index),
            }
            // Another attempt would ask for a still newer snapshot, and a large one would never be in time.
            if let Some(index) = self.0.state().snapshot.filter(|index| *index >= applied) {
                return Ok(index);
            }
            if let Some(failure) = storage.snapshot_failure() {
                return Err(EraseError(format!("a snapshot cannot be written: {failure}")));
            }
        }
    }

    /// Runs `work` at a time when this replica is not reading back a backup image.
    pub async fn run_between_backup_images(
        self,
        work: impl FnOnce() -> Result<(), Fault> + Send + 'static,
    ) -> Result<(), EraseError> {
        let lock = tokio::time::timeout(PATIENCE, self.0.storage().backup_work().image_lock.lock()).await;
        let _lock = lock.map_err(|_| EraseError("a backup image is still being uploaded or verified".to_owned()))?;
        self.run_blocking(work).await
    }

    /// Proposes a command that is safe to repeat, and waits until it is applied here.
    async fn commit(self, namespace: NamespaceId, command: Command) -> Result<(), EraseError> {
        let proposal = Proposal::new(Caller::System, command).in_namespace(namespace);
        let outcome = self.retry_while_unavailable(|| self.0.submit(&proposal, ATTEMPT_TIMEOUT)).await?;
        outcome.result.map_err(Failure::from)?;
        self.catch_up().await
    }

    async fn retry_while_unavailable<T, F: Future<Output = Result<T, Failure>>>(
        self,
        attempt: impl Fn() -> F,
    ) -> Result<T, Failure> {
        let deadline = self.now() + QUORUM_PATIENCE;
        loop {
            match attempt().await {
                Err(Failure::Unavailable { .. }) if self.now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
                settled => return settled,
            }
        }
    }

    /// Waits until `poll` returns something. `obstacle` is the error if it does not.
    pub async fn wait_for<T>(self, obstacle: &str, poll: impl Fn() -> Option<T>) -> Result<T, EraseError> {
        let deadline = self.now() + PATIENCE;
        while self.now() < deadline {
            if let Some(found) = poll() {
                return Ok(found);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(EraseError(obstacle.to_owned()))
    }

    /// Waits until `find_file`, which may block, finds none.
    pub async fn wait_until_deleted(
        self,
        find_file: impl FnOnce() -> Result<Option<PathBuf>, Fault> + Clone + Send + 'static,
    ) -> Result<(), EraseError> {
        let deadline = self.now() + PATIENCE;
        while let Some(path) = self.run_blocking(find_file.clone()).await? {
            if self.now() >= deadline {
                return Err(EraseError(format!("{} is still in use", path.display())));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    pub async fn run_blocking<T: Send + 'static>(
        self,
        work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, EraseError> {
        Ok(self.replica().snapshots.run_blocking(work).await?)
    }

    fn now(self) -> Duration {
        self.replica().clock().monotonic()
    }
}
