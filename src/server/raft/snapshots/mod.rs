//! Snapshots: when one is taken, how it is written while entries continue to be applied, how one is received from a
//! leader, and how far the log may be purged.
//!
//! Invariants: a snapshot is published only after the log up to it is durable on this disk; the log is purged only up
//! to the second-newest snapshot that this process has verified; a snapshot that cannot be written raises an alarm and
//! never loses log entries; a received snapshot replaces the state machine only after it is published. The state
//! machine defines a snapshot's contents, and `storage` its layout on disk.

mod builder;
pub(super) mod fetch;
mod mend;
pub(super) mod own_files;
mod schedule;
pub(super) mod seed;
pub(super) mod space;
pub(super) mod spool;
pub(super) mod staging;
pub(super) mod state_machine;
pub(super) mod stored;
pub(super) mod temp_export;

use crate::protocol::message::{Head, Meta};
use crate::protocol::types::{MemberId, to_log_id, to_position};
use crate::settings::Options;
use crate::snapshots::staging::Staging;
use crate::state::health::SharedHealth;
use crate::state::restored::{MachineFactory, Restored, decode_membership};
use crate::state::tail::LogTail;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::{Clock, TaskSet};
use tenure_machine::Machines;
use tenure_model::{Fault, LogPosition, codec};
use tenure_storage::blocks::BlockStore;
use tenure_storage::snapshot::{SnapshotId, SnapshotImport, SnapshotReader, SnapshotStore, SnapshotSummary};
use tenure_telemetry::metrics::Metrics;
use tokio::sync::{Notify, watch};

/// How many blocks are read ahead while the state machine is restored.
const READ_AHEAD_BLOCKS: usize = 16;

/// How long `request_newer_and_wait` waits for a fresh snapshot.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(15);

/// The pause after a failed write. Each attempt may fill the disk, and the log needs a chance to take its next segment.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Snapshots {
    store: SnapshotStore,
    restorer: MachineFactory,
    id: MemberId,
    cluster_id: u64,
    log_bytes_min: u64,
    tasks: TaskSet,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    current: Mutex<Option<LocalSnapshot>>,
    tail: Arc<LogTail>,
    /// The number of bytes applied since the last snapshot that triggers the next one.
    threshold_bytes: AtomicU64,
    /// How long it took to write or load the newest snapshot.
    last_duration: Mutex<Duration>,
    /// The index of the snapshot that each member was last sent. It needs the log from there on.
    sent: Mutex<BTreeMap<MemberId, u64>>,
    due: Notify,
    newest: watch::Sender<Option<LogPosition>>,
    health: SharedHealth,
    /// The damaged snapshots that the start did without.
    skipped_at_start: Mutex<BTreeSet<PathBuf>>,
    /// Why the last snapshot could not be written.
    failure: Mutex<Option<String>>,
    /// Wakes those who wait when writing a snapshot has failed.
    pub(crate) write_failed: Notify,
    partial: Mutex<Option<PartialSnapshot>>,
    staging: Staging,
}

/// A snapshot in this member's store.
#[derive(Debug, Clone)]
pub(crate) struct LocalSnapshot {
    meta: Meta,
    summary: SnapshotSummary,
}

impl LocalSnapshot {
    fn id(&self) -> SnapshotId {
        SnapshotId::from_meta(&self.summary.meta)
    }
}

/// A partly received snapshot file, kept so that its transfer can resume.
#[derive(Debug)]
pub(crate) struct PartialSnapshot {
    digest: [u8; 32],
    bytes: u64,
    import: SnapshotImport,
}

/// The member that built a snapshot, stored in its file. A snapshot that this member did not build came from a leader.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BuiltBy(pub(crate) MemberId);

impl fmt::Debug for Snapshots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshots").field("current", &self.current).finish_non_exhaustive()
    }
}

impl MachineFactory {
    fn create_empty(&self, store: Arc<BlockStore>) -> Restored {
        Restored { machine: Machines::new(store.clone(), &self.machine), store }
    }

    /// Loads a state machine from a snapshot file into an empty store.
    fn load_into_store(&self, reader: SnapshotReader, store: Arc<BlockStore>) -> Result<Restored, Fault> {
        let reader = reader.keep_references();
        let file = reader.random_access_handle();
        let blocks = reader.read_ahead(READ_AHEAD_BLOCKS)?;
        let machine = Machines::restore_from_file(file, store.clone(), &self.machine, blocks)?;
        Ok(Restored { machine, store })
    }
}

/// Calls `load` with the newest snapshot that is not damaged. Returns `None` if there is none. The damaged ones
/// are added to `reported`.
fn load_newest<T>(
    store: &SnapshotStore,
    reported: &mut BTreeSet<PathBuf>,
    load: impl Fn(SnapshotSummary, SnapshotReader) -> Result<T, Fault>,
) -> Result<Option<T>, Fault> {
    loop {
        let found = store.newest_loadable()?;
        for damaged in found.damaged.iter().filter(|damaged| reported.insert(damaged.path.clone())) {
            tracing::error!(path = %damaged.path.display(), fault = %damaged.fault, "skipping a damaged snapshot");
        }
        let Some((stored, reader)) = found.snapshot else { return Ok(None) };
        let id = SnapshotId::from_meta(&stored.meta);
        match load(stored, reader) {
            // The older snapshot may not need the damaged part.
            Err(_) if store.has_damaged_values(id) => {}
            loaded => return loaded.map(Some),
        }
    }
}

impl Snapshots {
    pub(crate) fn new(
        options: &Options,
        store: SnapshotStore,
        restorer: MachineFactory,
        health: SharedHealth,
        tasks: TaskSet,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
    ) -> Arc<Self> {
        Arc::new(Self {
            store,
            restorer,
            id: options.id,
            cluster_id: options.cluster_id,
            log_bytes_min: options.snapshot_log_bytes,
            tasks,
            clock,
            metrics,
            current: Mutex::new(None),
            tail: Arc::default(),
            threshold_bytes: AtomicU64::new(options.snapshot_log_bytes),
            last_duration: Mutex::default(),
            sent: Mutex::default(),
            due: Notify::new(),
            newest: watch::Sender::new(None),
            health,
            skipped_at_start: Mutex::default(),
            failure: Mutex::new(None),
            write_failed: Notify::new(),
            partial: Mutex::new(None),
            staging: Staging::default(),
        })
    }

    /// Restores the state machine from the newest snapshot that verifies, or creates an empty one. Also returns whether
    /// that snapshot came from a leader.
    pub(crate) async fn restore_newest(self: &Arc<Self>) -> Result<(Restored, bool), Fault> {
        let this = self.clone();
        self.run_blocking(move || {
            let restore = |stored: SnapshotSummary, reader| {
                let BuiltBy(builder) = codec::decode("snapshot's builder", &stored.meta.extra)?;
                let (restored, local) = this.restore_from_file(stored, reader, this.new_block_store()?)?;
                this.set_newest(local);
                Ok((restored, builder != this.id))
            };
            let start_empty = || Ok((this.restorer.create_empty(this.new_block_store()?), false));
            load_newest(&this.store, &mut this.skipped_at_start.lock(), restore)?.map_or_else(start_empty, Ok)
        })
        .await
    }

    pub(crate) fn count_skipped_at_start(&self) -> u64 {
        self.skipped_at_start.lock().len() as u64
    }

    /// Creates an empty block store for the live state. Its threads inherit the priority of the calling thread.
    pub(crate) fn new_block_store(&self) -> Result<Arc<BlockStore>, Fault> {
        (self.restorer.new_store)().inspect(|store| store.allow_overfull_queue())
    }

    /// Loads a snapshot that this process has verified.
    pub(crate) fn restore_from_file(
        &self,
        stored: SnapshotSummary,
        reader: SnapshotReader,
        store: Arc<BlockStore>,
    ) -> Result<(Restored, LocalSnapshot), Fault> {
        self.check_cluster_id(&stored)?;
        let begun = self.clock.monotonic();
        let Restored { machine, store } = self.restorer.load_into_store(reader.skip_digest(), store)?;
        *self.last_duration.lock() = self.clock.monotonic().saturating_sub(begun);

        // Raft continues after the position in the header. If the content ended elsewhere, entries would be skipped or
        // applied twice.
        if machine.applied() != Some(stored.meta.last) {
            let why = format!("it says {:?}, its content {:?}", stored.meta.last, machine.applied());
            return Err(Fault::corrupt("snapshot", why));
        }
        let meta =
            Meta { last_log_id: Some(to_log_id(stored.meta.last)), last_membership: decode_membership(&machine)? };
        Ok((Restored { machine, store }, LocalSnapshot { meta, summary: stored }))
    }

    pub(crate) fn staging(&self) -> &Staging {
        &self.staging
    }

    /// Requests a snapshot, regardless of the log's size.
    pub(crate) fn request_snapshot(&self) {
        self.due.notify_one();
    }

    fn check_cluster_id(&self, stored: &SnapshotSummary) -> Result<(), Fault> {
        if stored.meta.cluster_id == self.cluster_id {
            return Ok(());
        }
        let why = format!(
            "it belongs to cluster {:x}, but this member belongs to {:x}",
            stored.meta.cluster_id, self.cluster_id
        );
        Err(Fault::corrupt("snapshot", why))
    }

    /// Why this member could not write its last snapshot. Its log grows until it can.
    pub(crate) fn last_write_failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// Records `local`, which must be verified, as the newest snapshot.
    pub(crate) fn set_newest(&self, local: LocalSnapshot) {
        *self.failure.lock() = None;
        let at = local.summary.meta.last;
        self.threshold_bytes.store(self.choose_threshold_bytes(&local), Ordering::Relaxed);
        *self.current.lock() = Some(local);
        self.newest.send_replace(Some(at));
    }

    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        self.tasks.run_blocking(work).await.unwrap_or_else(panic_error)
    }

    /// Runs slow work (seconds) that no request waits for on a background thread.
    pub(crate) async fn run_low_priority<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        self.tasks.run_low_priority("snapshot", work).await.unwrap_or_else(panic_error)
    }

    pub(crate) fn log_tail(&self) -> &Arc<LogTail> {
        &self.tail
    }

    /// Requests a snapshot that is newer than `old`, and waits up to `REFRESH_TIMEOUT` for it.
    async fn request_newer_and_wait(&self, old: LogPosition) {
        let mut newest = self.newest.subscribe();
        self.request_snapshot();
        let written = newest.wait_for(|newest| newest.is_some_and(|at| at.index > old.index));
        let written = self.tasks.stopping().run_until_cancelled(written);
        // If none can be written, the old one has to do.
        drop(tokio::time::timeout(REFRESH_TIMEOUT, written).await);
    }

    /// Checks that a received snapshot belongs to this cluster and ends at the announced entry.
    pub(crate) fn check_received(&self, received: &SnapshotSummary, announced: &Head) -> Result<(), Fault> {
        self.check_cluster_id(received)?;
        if Some(received.meta.last) == announced.meta.last_log_id.as_ref().map(to_position) {
            return Ok(());
        }
        let why = format!("announced as of {:?}, it is of {:?}", announced.meta.last_log_id, received.meta.last);
        Err(Fault::corrupt("received snapshot", why))
    }

    pub(crate) fn store(&self) -> &SnapshotStore {
        &self.store
    }

    /// The partly received file of an interrupted transfer, if any.
    pub(crate) fn partial_snapshot(&self) -> &Mutex<Option<PartialSnapshot>> {
        &self.partial
    }
}

fn panic_error<T>() -> Result<T, Fault> {
    Err(Fault::Invariant("work on a snapshot panicked".into()))
}
