//! Adds a full image to the backup when one is due, and reads it back to verify it.

use super::{GroupShipper, TermState};
use crate::catalog::{Catalog, Image};
use crate::encryption::Seal;
use crate::error::BackupError;
use crate::location::PartSplitter;
use crate::rebuild::panic_fault;
use crate::segment::HistoryDigest;
use crate::verify::{self, Proof, StoredProof};
use bytes::Bytes;
use std::io::{self, Write};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::yield_if_background;
use tenure_machine::Verified;
use tenure_model::{Failure, Fault};
use tenure_raft::log_time;
use tenure_storage::snapshot::{RawSnapshot, SnapshotId};
use tokio::sync::mpsc;

/// The timeout for writing an image to this member's disk.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3600);
/// A new image is due once the log since the last one is as large as that image, and at least this large.
const LOG_BYTES_MIN: u64 = 64 << 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The interval if images are due more often than every few minutes.
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(15);
/// The first pause after a failure. It doubles with each further one, up to `CHECK_INTERVAL`.
const RETRY_PAUSE_FIRST: Duration = Duration::from_secs(2);
const CHUNK_BYTES: usize = 1 << 20;
const CHUNKS_AHEAD: usize = 8;

impl GroupShipper {
    pub(super) async fn run_image_loop(&self, work: &TermState) {
        // Log time is 0 until the first command, and an image of that state would be dated 1970.
        if self.consensus.reads().watch_applied().wait_for(|applied| applied.time.elapsed_ms > 0).await.is_err() {
            return;
        }
        let mut backoff = Backoff::new(RETRY_PAUSE_FIRST, CHECK_INTERVAL);
        loop {
            let looked = self.add_image_if_due(work).await;
            self.record_attempt(&mut self.audit.alarms.lock().image, looked.as_ref().err());
            let pause = if let Ok((seal, catalog)) = looked {
                // Nothing is deleted while the check fails, because the older objects may then be the only usable ones.
                self.merge_and_delete_objects(work, seal, &catalog).await;
                backoff.reset();
                (self.retention.image_every / 4).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL)
            } else {
                backoff.next_pause()
            };
            tokio::select! {
                () = self.pause_between_checks(pause) => {}
                () = work.image_check_wakeup.notified() => {}
            }
        }
    }

    async fn add_image_if_due<'a>(&self, work: &'a TermState) -> Result<(&'a Seal, Catalog), BackupError> {
        let seal = self.get_or_load_keys(work).await?;
        // This is read before the listing, or a segment that is shipped in between would seem to be lost.
        let shipped = work.shipped_index();
        let mut catalog = Catalog::fetch(&self.place, &work.folder).await?;
        self.abort_abandoned_uploads(work, &catalog).await;
        if work.has_seen_image.swap(!catalog.images.is_empty(), Ordering::Relaxed) && catalog.images.is_empty() {
            let place = self.place.display_name();
            tracing::warn!(
                group = self.group,
                "{place} has lost all its images, so earlier data cannot be restored; uploading a new one"
            );
        }

        let is_due = self.is_image_due(&catalog, shipped) || !self.check_newest_image_key(work, seal, &catalog).await?;
        // The request is cleared before the snapshot is taken, so that one that arrives later gets its own image.
        let is_wanted = work.wants_image.swap(false, Ordering::Relaxed);
        if is_wanted || is_due {
            self.audit.alarms.lock().is_adding_image = true;
            if let Err(error) = self.add_image(work, seal, &catalog).await {
                // Whoever asked for the image may not ask again, so the request must outlast the failure.
                work.wants_image.fetch_or(is_wanted, Ordering::Relaxed);
                return Err(error);
            }
            self.audit.alarms.lock().is_adding_image = false;
            work.has_seen_image.store(true, Ordering::Relaxed);
            self.audit.wakeup.notify_one();
            catalog.images = Catalog::fetch_images(&self.place, &work.folder).await?.images;
        }

        if let Some(newest) = catalog.newest_verified_image() {
            self.metrics.backup_image_time.set(i64::try_from(newest.at_ms / 1000).unwrap_or(i64::MAX));
        }
        let objects =
            catalog.images.iter().map(|it| it.is_sealed).chain(catalog.segments.iter().map(|it| it.is_sealed));
        let unencrypted = objects.filter(|is_sealed| seal.is_encryption_enabled() && !is_sealed).count();
        self.metrics.backup_unencrypted_objects.set(i64::try_from(unencrypted).unwrap_or(i64::MAX));
        if let Some(coverage) = catalog.find_coverage() {
            (self.on_chain_start)(coverage.unbroken_since_ms);
        }
        Ok((seal, catalog))
    }

    /// Whether a new image is due. `shipped` is an index that was in the backup before the catalog was listed.
    fn is_image_due(&self, catalog: &Catalog, shipped: u64) -> bool {
        let Some(newest) = catalog.newest_verified_image() else { return true };
        let (reached, _) = catalog.last_restorable_entry(newest);
        // A gap or a break stops a restore short of what was shipped. No later write is restorable without a new image.
        if reached < shipped {
            if catalog.last_contiguous_entry(newest).0 < shipped {
                tracing::warn!(
                    group = self.group,
                    after = reached,
                    "part of the backup's log is missing; uploading a new full image"
                );
            }
            return true;
        }

        let log_bytes: u64 = catalog.contiguous_segments_after(newest.index).iter().map(|segment| segment.bytes).sum();
        // A restore replays all the log since the image. Without the size limit, a busy store would have up to
        // `image_every` of writes to replay. The minimum keeps a small store from uploading an image at every check.
        self.is_outdated(newest) || log_bytes >= newest.bytes.max(LOG_BYTES_MIN)
    }

    /// Returns whether the current key decrypts the newest image. If so, makes sure that the image has its copy of the
    /// key object. Fails if the image has changed its size.
    async fn check_newest_image_key(
        &self,
        work: &TermState,
        seal: &Seal,
        catalog: &Catalog,
    ) -> Result<bool, BackupError> {
        let Some(newest) =
            catalog.newest_verified_image().filter(|image| image.is_sealed == seal.is_encryption_enabled())
        else {
            return Ok(false);
        };
        match verify::fetch_proof(&self.place, seal, &work.folder, newest).await {
            Ok(Some(proof)) => {
                if let Err(error) = proof.check_size(newest) {
                    // Without its proof, the image no longer counts as restorable, and the next attempt replaces it.
                    self.place.delete(&work.full_object_name(&newest.proof_object_name(), newest.is_sealed)).await?;
                    work.request_image();
                    return Err(error);
                }
                self.copy_key_object(work, seal, newest).await.map(|()| true)
            }
            // A failed request says nothing about the key, so it is no reason to upload a whole image.
            Err(error @ BackupError::Store { .. }) => Err(error),
            Ok(None) | Err(_) => Ok(false),
        }
    }

    async fn copy_key_object(&self, work: &TermState, seal: &Seal, image: &Image) -> Result<(), BackupError> {
        seal.ensure_key_object(&self.place, &work.full_object_name(&image.key_object_name(), false)).await.map(drop)
    }

    /// Fails if the last two images are unverified and the newer one still cannot be read back, because each retry would
    /// add another. A single one may be a bad object. The regular images go on, since a restore may be able to read them.
    async fn require_readable_images(
        &self,
        work: &TermState,
        seal: &Seal,
        catalog: &Catalog,
    ) -> Result<(), BackupError> {
        let [.., previous, newest] = &catalog.images[..] else { return Ok(()) };
        if previous.is_proved || newest.is_proved || self.is_outdated(newest) {
            return Ok(());
        }
        match Box::pin(self.verify_uploaded_image(work, seal, newest, None)).await {
            Err(error @ (BackupError::Store { .. } | BackupError::Fault(Fault::Io { .. }))) => Err(error),
            _ => Ok(()),
        }
    }

    fn is_outdated(&self, image: &Image) -> bool {
        let now_ms = self.consensus.reads().watch_applied().borrow().time.time_of_day_ms;
        Duration::from_millis(now_ms.abs_diff(image.at_ms)) >= self.retention.image_every
    }

    /// Takes a snapshot of the current state, uploads it and verifies it.
    async fn add_image(&self, work: &TermState, seal: &Seal, catalog: &Catalog) -> Result<(), BackupError> {
        let _lock = self.consensus.storage().backup_work().image_lock.lock().await;
        self.require_readable_images(work, seal, catalog).await?;
        let at = self.consensus.storage().write_snapshot(WRITE_TIMEOUT).await;
        let at = at.map_err(|failure| BackupError::store("writing an image", failure))?;
        // A new image would let the retention delete the ones that still have the value.
        let is_whole = self.consensus.readers().require_current_values(None);
        is_whole.map_err(|fault| BackupError::store("writing an image", Failure::from(fault)))?;

        let expected = self.consensus.storage().recorded_state_hash(at);
        let last_write = self.find_last_write(at.index).await?;
        let at_ms = log_time(last_write.as_slice())?;
        self.mark_clock_steps(work).await?;
        self.record_layout(work).await?;
        let at_ms = at_ms.unwrap_or_else(|| self.consensus.reads().watch_applied().borrow().time.time_of_day_ms);
        let (store, id) = (self.snapshots.clone(), SnapshotId { index: at.index, term: at.term });
        let opened = self.tasks.run_blocking(move || Ok((store.read(id)?.meta().revision, store.read_raw(id)?))).await;
        let (revision, raw) = opened.unwrap_or_else(panic_fault)?;

        let image =
            Image { index: at.index, term: at.term, revision, at_ms, bytes: 0, is_sealed: false, is_proved: false };
        work.own_objects.lock().insert((at.index, at_ms));
        let image = match catalog.images.iter().find(|known| (known.index, known.term) == (at.index, at.term)) {
            Some(known) if known.is_proved => return Ok(()),
            // An earlier attempt uploaded this image, but left no proof. It only needs to be verified.
            Some(known) => known.clone(),
            None => self.upload_image(work, seal, image, raw).await?,
        };
        self.copy_key_object(work, seal, &image).await?;

        // The proof is written last, because it lets the retention delete older images in favor of this one.
        let proof = self.verify_uploaded_image(work, seal, &image, expected).await?;
        let history = last_write.map(|entry| HistoryDigest::from_entry(&entry).to_hex());
        let (keys, load_ms) = (proof.keys, proof.load_ms);
        let text = serde_json::to_vec(&StoredProof { proof, history, bytes: Some(image.bytes) });
        let text = text.map_err(|error| BackupError::store("a proof", error))?;
        let text = if image.is_sealed { seal.encrypt(text)? } else { text.into() };
        self.place.put_if_absent(&work.full_object_name(&image.proof_object_name(), image.is_sealed), text).await?;
        tracing::info!(
            group = self.group,
            at = image.index,
            keys,
            load_ms,
            "verified the backup image by reading it back"
        );
        Ok(())
    }

    async fn upload_image(
        &self,
        work: &TermState,
        seal: &Seal,
        image: Image,
        raw: RawSnapshot,
    ) -> Result<Image, BackupError> {
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let (name, parts) = (
            work.full_object_name(&image.object_name(), seal.is_encryption_enabled()),
            PartSplitter::new(chunks, raw.length()),
        );
        let (sealing, failed) = (seal.clone(), sender.clone());
        let read = self.tasks.run_low_priority("backup", move || {
            if let Err(error) = encrypt_image_into_channel(raw, &sealing, sender) {
                drop(failed.blocking_send(Err(BackupError::store("reading an image", error))));
            }
        });
        let observer = |error: Option<&BackupError>| self.record_attempt(&mut self.audit.alarms.lock().part, error);
        let bytes = tokio::join!(read, self.place.upload(&name, parts, &observer)).1?;
        tracing::info!(group = self.group, at = image.index, bytes, "uploaded a full image to the backup");
        Ok(Image { bytes, is_sealed: seal.is_encryption_enabled(), ..image })
    }

    async fn remove_scratch_dir(&self) -> io::Result<()> {
        let scratch = self.scratch.clone();
        let cleared = self.tasks.run_low_priority("backup", move || verify::remove_scratch_dir(&scratch)).await;
        cleared.unwrap_or_else(|| Err(io::Error::other("removing files panicked")))
    }

    /// Verifies an image by reading it back as a restore would. Deletes the image if it is damaged.
    async fn verify_uploaded_image(
        &self,
        work: &TermState,
        seal: &Seal,
        image: &Image,
        expected: Option<u128>,
    ) -> Result<Proof, BackupError> {
        let local = |error: io::Error| BackupError::store(&self.scratch.display().to_string(), error);
        self.remove_scratch_dir().await.map_err(local)?;
        std::fs::create_dir_all(&self.scratch).map_err(local)?;

        let fetched = verify::download_image(&self.place, seal, &work.folder, image, &self.scratch, &self.tasks).await;
        let loaded = match fetched {
            Ok(file) => {
                let (clock, scratch) = (self.clock.clone(), self.scratch.clone());
                let load = move || {
                    let begun = clock.monotonic();
                    let verified = verify::verify_image(&file, &scratch)?;
                    Ok((verified, clock.monotonic().saturating_sub(begun)))
                };
                self.tasks
                    .run_low_priority("backup proof", load)
                    .await
                    .unwrap_or_else(panic_fault)
                    .map_err(BackupError::from)
            }
            Err(error) => Err(error),
        };
        self.remove_scratch_dir().await.map_err(local)?;

        let loaded = loaded.and_then(|(found, took)| {
            let is_same = found.applied.is_some_and(|at| (at.index, at.term) == (image.index, image.term))
                && expected.is_none_or(|expected| expected == found.state_hash);
            is_same
                .then_some((found, took))
                .ok_or_else(|| BackupError::damaged(&image.object_name(), "its state differs from this member's"))
        });
        // A damaged image must go, or a retry at the same position would verify it again instead of replacing it. Other
        // errors say nothing about the image.
        if let Err(BackupError::Damaged { .. } | BackupError::Fault(Fault::Corrupt { .. })) = &loaded {
            // If it is under retention, it stays without a proof, and so does not count.
            drop(self.place.delete(&work.full_object_name(&image.object_name(), image.is_sealed)).await);
        }

        let (Verified { state_hash: hash, keys, .. }, took) = loaded?;
        let load_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        Ok(Proof { keys, state_hash: format!("{hash:032x}"), load_ms })
    }
}

fn encrypt_image_into_channel(
    raw: RawSnapshot,
    seal: &Seal,
    chunks: mpsc::Sender<Result<Bytes, BackupError>>,
) -> io::Result<()> {
    let mut to = seal.encrypting_writer(ChunkSender { buffer: Vec::new(), chunks })?;
    for chunk in raw {
        to.write_all(&chunk.map_err(io::Error::other)?)?;
        yield_if_background();
    }
    to.finish()?.flush()
}

/// A writer that sends its data to a channel in chunks, and blocks while the channel is full.
struct ChunkSender {
    buffer: Vec<u8>,
    chunks: mpsc::Sender<Result<Bytes, BackupError>>,
}

impl Write for ChunkSender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= CHUNK_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let chunk = Bytes::from(std::mem::take(&mut self.buffer));
        self.chunks.blocking_send(Ok(chunk)).map_err(|_| io::Error::other("the upload has stopped"))
    }
}
