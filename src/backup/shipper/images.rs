//! Adds a full image to the backup when one is due, and reads it back to verify it.

use super::{Shipper, Term};
use crate::backup::catalog::{Catalog, Image};
use crate::backup::error::BackupError;
use crate::backup::place::Parts;
use crate::backup::proof::{self, Proof};
use crate::backup::rebuild::panicked;
use crate::backup::seal::Seal;
use crate::env::give_way;
use crate::machine::Verified;
use crate::model::{Fault, LogPosition};
use crate::raft::log_time;
use crate::storage::snapshot::{RawSnapshot, SnapshotId};
use bytes::Bytes;
use std::io::{self, Write};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;

/// The timeout for writing an image to this member's disk.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3600);
/// A new image is due once the log since the last one is as large as that image, and at least this large.
const LOG_BYTES_MIN: u64 = 64 << 20;
const LOOK: Duration = Duration::from_secs(60);
/// The first pause after a failure. It doubles with each further one, up to `LOOK`.
const LOOK_AFTER_FAILURE: Duration = Duration::from_secs(2);
const CHUNK_BYTES: usize = 1 << 20;
const CHUNKS_AHEAD: usize = 8;

impl Shipper {
    pub(super) async fn keep_images(&self, work: &Term) {
        let mut backoff = LOOK_AFTER_FAILURE;
        loop {
            let looked = self.look_after_images(work).await;
            self.note(&mut work.troubles.lock().image, looked.as_ref().err());
            let pause = if let Ok((seal, catalog)) = looked {
                self.merge_and_delete_objects(work, seal, &catalog).await;
                backoff = LOOK_AFTER_FAILURE;
                LOOK
            } else {
                let pause = backoff;
                backoff = LOOK.min(pause * 2);
                pause
            };
            drop(tokio::time::timeout(pause, work.look.notified()).await);
        }
    }

    async fn look_after_images<'a>(&self, work: &'a Term) -> Result<(&'a Seal, Catalog), BackupError> {
        let seal = self.seal(work).await?;
        let shipped = work.shipped.load(Ordering::Relaxed);
        let mut catalog = Catalog::fetch(&self.place, &self.group()).await?;
        self.abort_uploads(work, &catalog).await;
        let is_due = self.is_due(&catalog, shipped) || !self.check_newest_image(seal, &catalog).await?;
        let is_wanted = work.wants_image.swap(false, Ordering::Relaxed);
        if is_wanted || is_due {
            if let Err(error) = self.add_image(work, seal, &catalog).await {
                work.wants_image.fetch_or(is_wanted, Ordering::Relaxed);
                return Err(error);
            }
            catalog.images = Catalog::fetch_images(&self.place, &self.group()).await?.images;
        }
        if let Some(newest) = catalog.find_newest_proved() {
            self.metrics.backup_image_time.set(i64::try_from(newest.at_ms / 1000).unwrap_or(i64::MAX));
        }
        Ok((seal, catalog))
    }

    /// Whether a new image is due. `shipped` is an index that was in the backup before the catalog was listed.
    fn is_due(&self, catalog: &Catalog, shipped: u64) -> bool {
        let Some(newest) = catalog.find_newest_proved() else { return true };
        let (reached, _) = catalog.reach(newest);
        if reached < shipped {
            tracing::warn!(after = reached, "part of the backup's log is missing; adding a new full image");
            return true;
        }
        let now_ms = self.consensus.reads().watch_applied().borrow().now_ms;
        let every_ms = u64::try_from(self.retention.image_every.as_millis()).unwrap_or(u64::MAX);
        let log_bytes: u64 = catalog.chain(newest.index).iter().map(|segment| segment.bytes).sum();
        now_ms.saturating_sub(newest.at_ms) >= every_ms || log_bytes >= newest.bytes.max(LOG_BYTES_MIN)
    }

    /// Returns whether the current key decrypts the newest image. If so, makes sure that the image has its copy of the
    /// key object.
    async fn check_newest_image(&self, seal: &Seal, catalog: &Catalog) -> Result<bool, BackupError> {
        let Some(newest) = catalog.find_newest_proved().filter(|image| image.is_sealed == seal.is_on()) else {
            return Ok(false);
        };
        match proof::fetch_proof(&self.place, seal, &self.group(), newest).await {
            Ok(Some(_)) => self.copy_key_object(seal, newest).await.map(|()| true),
            Err(error @ BackupError::Store { .. }) => Err(error),
            Ok(None) | Err(_) => Ok(false),
        }
    }

    async fn copy_key_object(&self, seal: &Seal, image: &Image) -> Result<(), BackupError> {
        seal.ensure_key_object(&self.place, &self.name_object(&image.key_name(), false)).await.map(drop)
    }

    /// Takes a snapshot of the current state, uploads it and verifies it.
    async fn add_image(&self, work: &Term, seal: &Seal, catalog: &Catalog) -> Result<(), BackupError> {
        let at = self.consensus.storage().write_snapshot(WRITE_TIMEOUT).await;
        let at = at.map_err(|failure| BackupError::store("writing an image", failure))?;
        let expected = self.consensus.storage().recorded_state_hash(at);
        let at_ms = match self.consensus.storage().read_log(at.index, 1).await? {
            Some(entries) => log_time(&entries)?,
            None => None,
        };
        let at_ms = at_ms.unwrap_or_else(|| self.consensus.reads().watch_applied().borrow().now_ms);
        let (store, id) = (self.snapshots.clone(), SnapshotId { index: at.index, term: at.term });
        let opened = self.tasks.blocking(move || Ok((store.read(id)?.meta().revision, store.raw(id)?))).await;
        let (revision, raw) = opened.unwrap_or_else(panicked)?;
        let image =
            Image { index: at.index, term: at.term, revision, at_ms, bytes: 0, is_sealed: false, is_proved: false };
        let image = match catalog.images.iter().find(|known| (known.index, known.term) == (at.index, at.term)) {
            Some(known) if known.is_proved => return Ok(()),
            Some(known) => known.clone(),
            None => self.send(work, seal, image, raw).await?,
        };
        self.copy_key_object(seal, &image).await?;
        self.prove(seal, &image, at, expected).await
    }

    async fn send(&self, work: &Term, seal: &Seal, image: Image, raw: RawSnapshot) -> Result<Image, BackupError> {
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let (name, parts) = (self.name_object(&image.name(), seal.is_on()), Parts::new(chunks, raw.length()));
        let (sealing, failed) = (seal.clone(), sender.clone());
        let read = self.tasks.background("backup", move || {
            if let Err(error) = write_closed(raw, &sealing, sender) {
                drop(failed.blocking_send(Err(BackupError::store("reading an image", error))));
            }
        });
        let observer = |error: Option<&BackupError>| self.note(&mut work.troubles.lock().part, error);
        let bytes = tokio::join!(read, self.place.upload(&name, parts, &observer)).1?;
        tracing::info!(at = image.index, bytes, "uploaded a full image to the backup");
        Ok(Image { bytes, is_sealed: seal.is_on(), ..image })
    }

    async fn clear_scratch(&self) -> io::Result<()> {
        let scratch = self.scratch.clone();
        let cleared = self.tasks.background("backup", move || proof::clear(&scratch)).await;
        cleared.unwrap_or_else(|| Err(io::Error::other("removing files panicked")))
    }

    /// Verifies an image by reading it back as a restore would, and stores the proof. Deletes the image if it is
    /// damaged.
    async fn prove(
        &self,
        seal: &Seal,
        image: &Image,
        at: LogPosition,
        expected: Option<u128>,
    ) -> Result<(), BackupError> {
        let local = |error: io::Error| BackupError::store(&self.scratch.display().to_string(), error);
        self.clear_scratch().await.map_err(local)?;
        std::fs::create_dir_all(&self.scratch).map_err(local)?;
        let fetched = proof::fetch(&self.place, seal, &self.group(), image, &self.scratch, &self.tasks).await;
        let loaded = match fetched {
            Ok(file) => {
                let (clock, scratch) = (self.clock.clone(), self.scratch.clone());
                let load = move || {
                    let begun = clock.monotonic();
                    let verified = proof::verify(&file, &scratch)?;
                    Ok((verified, clock.monotonic().saturating_sub(begun)))
                };
                self.tasks.background("backup proof", load).await.unwrap_or_else(panicked).map_err(BackupError::from)
            }
            Err(error) => Err(error),
        };
        self.clear_scratch().await.map_err(local)?;
        let name = |bare: &str| self.name_object(bare, image.is_sealed);
        let loaded = loaded.and_then(|(found, took)| {
            let is_same = found.applied == Some(at) && expected.is_none_or(|expected| expected == found.state_hash);
            is_same
                .then_some((found, took))
                .ok_or_else(|| BackupError::damaged(&image.name(), "it holds another state than this member's"))
        });
        if let Err(BackupError::Damaged { .. } | BackupError::Fault(Fault::Corrupt { .. })) = &loaded {
            // If it is under retention, it stays without a proof, and so does not count.
            drop(self.place.delete(&name(&image.name())).await);
        }
        let (Verified { state_hash: hash, keys, .. }, took) = loaded?;
        let load_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        let proof = Proof { keys, state_hash: format!("{hash:032x}"), load_ms };
        let text = serde_json::to_vec(&proof).map_err(|error| BackupError::store("a proof", error))?;
        let text = if image.is_sealed { seal.close(text)? } else { text.into() };
        self.place.put(&name(&image.proof_name()), text).await?;
        tracing::info!(at = image.index, keys, load_ms, "verified the backup image by reading it back");
        Ok(())
    }
}

fn write_closed(raw: RawSnapshot, seal: &Seal, chunks: mpsc::Sender<Result<Bytes, BackupError>>) -> io::Result<()> {
    let mut to = seal.closing(Chunked { held: Vec::new(), chunks })?;
    for chunk in raw {
        to.write_all(&chunk.map_err(io::Error::other)?)?;
        give_way();
    }
    to.finish()?.flush()
}

/// A writer that sends its data to a channel in chunks, and blocks while the channel is full.
struct Chunked {
    held: Vec<u8>,
    chunks: mpsc::Sender<Result<Bytes, BackupError>>,
}

impl Write for Chunked {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.held.extend_from_slice(bytes);
        if self.held.len() >= CHUNK_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.held.is_empty() {
            return Ok(());
        }
        let chunk = Bytes::from(std::mem::take(&mut self.held));
        self.chunks.blocking_send(Ok(chunk)).map_err(|_| io::Error::other("nobody takes it any more"))
    }
}
