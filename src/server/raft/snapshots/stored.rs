//! The snapshot handle that openraft holds, and the installation of a received snapshot.

use crate::protocol::message::Meta;
use crate::protocol::types::{MemberId, Types};
use crate::snapshots::{FAILURE_PAUSE, Snapshots};
use crate::state::restored::{Digest, Restored};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use openraft::Snapshot;
use openraft::alias::SnapshotOf;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tenure_model::Fault;
use tenure_storage::disk::is_disk_full_fault;
use tenure_storage::snapshot::{RawSnapshot, SnapshotId, SnapshotSummary, VerifiedImport};

/// A fresh snapshot is written before sending if the log has grown by more than the snapshot threshold divided by this.
const STALE_THRESHOLD_DIVISOR: u64 = 8;

/// The handle to a snapshot file that openraft holds.
#[derive(Clone)]
pub(crate) enum SnapshotHandle {
    /// A snapshot in this member's store.
    Local {
        stored: SnapshotSummary,
        snapshots: Arc<Snapshots>,
    },
    /// A snapshot that was received in full and verified, but is not published yet.
    Received(Arc<VerifiedImport>),
    /// A staged backup, stored next to the snapshots.
    Staged {
        digest: Digest,
        bytes: u64,
        snapshots: Arc<Snapshots>,
    },
    /// The image of a moving namespace, in a temporary file.
    Exported {
        digest: Digest,
        file: Arc<RawSnapshot>,
        snapshots: Arc<Snapshots>,
    },
    Nothing,
}

impl fmt::Debug for SnapshotHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local { stored, .. } => write!(f, "{:?}", stored.meta.last),
            Self::Received(import) => write!(f, "received {:?}", import.summary().meta.last),
            Self::Staged { bytes, .. } => write!(f, "staged, {bytes} bytes"),
            Self::Exported { file, .. } => write!(f, "exported, {} bytes", file.length()),
            Self::Nothing => f.write_str("none"),
        }
    }
}

/// The file to send.
enum Source {
    Snapshot(SnapshotId),
    Staged(Digest),
    Exported(Arc<RawSnapshot>),
}

impl SnapshotHandle {
    /// Returns the stored file's digest and length, if this member can send it.
    pub(crate) fn digest_and_size(&self) -> Option<([u8; 32], u64)> {
        match self {
            Self::Local { stored, .. } => Some((stored.digest, stored.file_bytes)),
            Self::Staged { digest, bytes, .. } => Some((*digest, *bytes)),
            Self::Exported { digest, file, .. } => Some((*digest, file.length())),
            Self::Received(_) | Self::Nothing => None,
        }
    }

    /// Whether the file that is sent has to be assembled from this snapshot and its value files.
    pub(crate) fn needs_assembly(&self) -> bool {
        let Self::Local { stored, snapshots } = self else { return false };
        snapshots.store.has_references(SnapshotId::from_meta(&stored.meta))
    }

    /// Returns the length of the file that is sent. That may mean reading many values.
    pub(crate) async fn measure_sent_bytes(&self) -> Result<u64, Fault> {
        let Self::Local { stored, snapshots } = self else {
            return Ok(self.digest_and_size().map_or(0, |(_, bytes)| bytes));
        };
        let (store, id) = (snapshots.store.clone(), SnapshotId::from_meta(&stored.meta));
        snapshots.run_blocking(move || Ok(store.read_raw(id)?.length())).await
    }

    /// Records that `member` is receiving this snapshot, so that the log after it is kept.
    pub(crate) fn note_sent_to(&self, member: MemberId) {
        if let Self::Local { stored, snapshots } = self {
            snapshots.sent.lock().insert(member, stored.meta.last.index);
        }
    }

    /// Whether the log has grown so much since this snapshot that a fresh one should be sent. Applying those entries
    /// takes the receiver many times longer than loading the same data from a snapshot.
    pub(crate) fn is_too_stale_to_send(&self) -> bool {
        let Self::Local { snapshots, .. } = self else { return false };
        snapshots.health.get().may_snapshot_and_purge()
            && snapshots.tail.bytes_not_in_snapshot()
                > snapshots.threshold_bytes.load(Ordering::Relaxed) / STALE_THRESHOLD_DIVISOR
    }

    /// Requests a fresh snapshot and waits a limited time for it.
    pub(crate) async fn request_newer_and_wait(&self) {
        if let Self::Local { stored, snapshots } = self {
            snapshots.request_newer_and_wait(stored.meta.last).await;
        }
    }

    /// Streams the file's bytes from `offset` on. On an error the stream ends early, which the receiver detects.
    pub(crate) fn into_chunks(self, offset: u64) -> BoxStream<'static, Bytes> {
        let (snapshots, opened) = match self {
            Self::Local { stored, snapshots } => (snapshots, Source::Snapshot(SnapshotId::from_meta(&stored.meta))),
            Self::Staged { digest, snapshots, .. } => (snapshots, Source::Staged(digest)),
            Self::Exported { file, snapshots, .. } => (snapshots, Source::Exported(file)),
            // A received snapshot is not published yet, so the store has no file to send.
            Self::Received(_) | Self::Nothing => return stream::empty().boxed(),
        };
        let begin = async move {
            let store = snapshots.store.clone();
            let open = move || {
                let mut raw = match opened {
                    Source::Snapshot(id) => store.read_raw(id)?,
                    Source::Exported(file) => file.reopen(),
                    Source::Staged(digest) => match store.read_staged_raw(&digest)? {
                        Some(raw) => raw,
                        None => return Err(Fault::Invariant("a staged backup is gone".into())),
                    },
                };
                raw.seek(offset);
                Ok(raw)
            };
            let raw = snapshots.run_blocking(open).await;
            raw.inspect_err(|fault| tracing::warn!(%fault, "cannot send a snapshot to another member"))
                .ok()
                .map(|raw| (raw, snapshots))
        };
        let next = |state: Option<(RawSnapshot, Arc<Snapshots>)>| async move {
            let (mut raw, snapshots) = state?;
            let (piece, raw) = snapshots.run_blocking(move || Ok((raw.next().transpose()?, raw))).await.ok()?;
            piece.map(|piece| (piece, Some((raw, snapshots))))
        };
        stream::once(begin).flat_map(move |state| stream::unfold(state, next)).boxed()
    }
}

impl Snapshots {
    /// The newest snapshot, for sending.
    pub(crate) fn newest_snapshot(self: &Arc<Self>) -> Option<SnapshotOf<Types, SnapshotHandle>> {
        let local = self.current.lock().clone()?;
        Some(Snapshot {
            meta: local.meta,
            snapshot: SnapshotHandle::Local { stored: local.summary, snapshots: self.clone() },
        })
    }

    /// Installs a peer's state, for a member that is behind, has diverged or is blocked.
    ///
    /// It loads the file, and waits until `prepare` has made the log and apply ready for it. It publishes only a file
    /// that has loaded, because that removes older snapshots. It calls `replace_state` last, so that a restart finds the
    /// state that was served.
    pub(crate) async fn install<F: Future<Output = Result<(), Fault>>>(
        self: &Arc<Self>,
        import: Arc<VerifiedImport>,
        prepare: impl FnOnce(Meta) -> F,
        replace_state: impl FnOnce(Restored) -> Result<(), Fault> + Send + 'static,
    ) -> Result<(), Fault> {
        let this = self.clone();
        // The store will serve requests later, so create it at normal priority and not on the background thread.
        let store = self.run_blocking(move || this.new_block_store()).await?;
        let (this, file) = (self.clone(), import.clone());
        let load = move || this.restore_from_file(file.summary().clone(), file.read()?, store);
        let (restored, local) = self.run_low_priority(load).await?;

        prepare(local.meta.clone()).await?;
        // Raft cannot take the snapshot back, so this waits until the directory has room for its name. A shutdown
        // leaves the same files as a crash here.
        loop {
            let file = import.clone();
            match self.run_blocking(move || file.publish()).await {
                Err(fault) if is_disk_full_fault(&fault) && !self.tasks.stopping().is_cancelled() => {
                    *self.failure.lock() = Some(fault.to_string());
                }
                published => break published.map(drop)?,
            }
            self.tasks.stopping().run_until_cancelled(tokio::time::sleep(FAILURE_PAUSE)).await;
        }
        let this = self.clone();
        self.run_blocking(move || {
            let replaced = replace_state(restored);
            this.set_newest(local);
            replaced
        })
        .await
    }
}
