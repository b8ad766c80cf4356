//! Uploads and downloads large objects in parts. A failed part is retried on its own.
//!
//! Providers charge for the parts of an unfinished upload, and the library cannot list such uploads. So a marker
//! object, `NAME.XXXXXXXX.upload`, holds the upload's id while it runs, and the next leader aborts the uploads whose
//! markers it finds.

use super::Place;
use super::failure::{is_range_ignored, is_transient, may_be_unsupported};
use crate::error::BackupError;
use crate::scratch::ScratchFile;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::multipart::MultipartStore;
use object_store::{Error, MultipartId, ObjectStoreExt, PutPayload};
use std::io::Write as _;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_env::block_in_place_if;
use tokio::sync::mpsc;

pub(crate) const MARKER_SUFFIX: &str = ".upload";
/// The smallest part that S3 accepts.
const PART_BYTES_MIN: u64 = 5 << 20;
/// Stores allow 10,000 parts. The margin leaves room for the overhead of encryption.
const PARTS_MAX: u64 = 9_000;
const DOWNLOADS_AHEAD: usize = 3;
/// With the pauses between them, this many attempts outlast a five-minute outage.
const UPLOAD_TRIES: u32 = 64;
const DOWNLOAD_TRIES: u32 = 5;
const PAUSE_STEP: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A callback for each attempt. It gets the error, or `None` on success.
pub(crate) type AttemptObserver<'a> = &'a (dyn Fn(Option<&BackupError>) + Sync);

/// Cuts a stream into parts. All but the last have the same size, as Cloudflare R2 requires.
pub(crate) struct PartSplitter {
    chunks: mpsc::Receiver<Result<Bytes, BackupError>>,
    rest: Bytes,
    part_bytes: usize,
    total_bytes: u64,
}

impl PartSplitter {
    pub(crate) fn new(chunks: mpsc::Receiver<Result<Bytes, BackupError>>, expected_bytes: u64) -> Self {
        let part_bytes = expected_bytes.div_ceil(PARTS_MAX).next_multiple_of(1 << 20).max(PART_BYTES_MIN);
        Self {
            chunks,
            rest: Bytes::new(),
            part_bytes: usize::try_from(part_bytes).unwrap_or(usize::MAX),
            total_bytes: 0,
        }
    }

    async fn next_part(&mut self) -> Result<Option<PutPayload>, BackupError> {
        let (mut pieces, mut missing) = (Vec::new(), self.part_bytes);
        while missing > 0 {
            if self.rest.is_empty() {
                let Some(chunk) = self.chunks.recv().await else { break };
                self.rest = chunk?;
                self.total_bytes += u64::try_from(self.rest.len()).unwrap_or(u64::MAX);
            }
            let piece = self.rest.split_to(missing.min(self.rest.len()));
            missing -= piece.len();
            pieces.push(piece);
        }
        Ok((!pieces.is_empty()).then(|| pieces.into_iter().collect()))
    }
}

impl Place {
    /// Uploads a large object as a stream and returns its length. The object appears only once it is complete.
    pub(crate) async fn upload(
        &self,
        name: &str,
        mut parts: PartSplitter,
        observer: AttemptObserver<'_>,
    ) -> Result<u64, BackupError> {
        let fallback =
            self.backend.fallback.as_ref().filter(|_| self.backend.uploads_by_fallback.load(Ordering::Relaxed));
        match &fallback.unwrap_or(&self.backend.client).uploads {
            Some(uploads) => {
                Upload { place: self, uploads: &**uploads, name, observer, is_fallback: fallback.is_some() }
                    .run(&mut parts)
                    .await?
            }
            None => self.write_file(name, &mut parts).await?,
        }
        Ok(parts.total_bytes)
    }

    /// Writes the parts to a file in a directory. If this fails, the library removes the unfinished file.
    async fn write_file(&self, name: &str, parts: &mut PartSplitter) -> Result<(), BackupError> {
        let failed = |error| self.to_backup_error(name, &error);
        let mut upload = self.object_store().put_multipart(&self.object_path(name).await?).await.map_err(failed)?;
        while let Some(part) = parts.next_part().await? {
            upload.put_part(part).await.map_err(failed)?;
        }
        upload.complete().await.map(drop).map_err(failed)
    }

    /// Aborts the upload that a marker names, unless it has ended.
    pub(crate) async fn abort_upload(&self, marker: &str) -> Result<(), BackupError> {
        let name = marker.strip_suffix(MARKER_SUFFIX).and_then(|name| name.rsplit_once('.'));
        let (Some(uploads), Some((name, _))) = (&self.backend.client.uploads, name) else { return Ok(()) };
        let Some(id) = self.get(marker).await? else { return Ok(()) };
        match uploads.abort_multipart(&self.object_path(name).await?, &String::from_utf8_lossy(&id).into_owned()).await
        {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.to_backup_error(name, &error)),
        }
    }

    /// In a directory, removes the images that a killed writer left. The library names them `NAME#1`, and never lists
    /// them.
    pub(crate) async fn remove_unfinished_files(&self, below: &str) -> std::io::Result<()> {
        let Some(dir) = &self.backend.directory else { return Ok(()) };
        let mut entries = tokio::fs::read_dir(dir.join(below)).await?;
        while let Some(entry) = entries.next_entry().await? {
            if entry
                .file_name()
                .to_string_lossy()
                .rsplit_once('#')
                // Smaller objects may be written at this moment.
                .is_some_and(|(name, count)| name.contains(".snap") && count.parse::<u32>().is_ok())
            {
                tokio::fs::remove_file(entry.path()).await?;
            }
        }
        Ok(())
    }

    /// Fetches an object into a new scratch file.
    pub(crate) async fn download(&self, name: &str, file: &std::path::Path) -> Result<(), BackupError> {
        let local = |error: std::io::Error| BackupError::store(&file.display().to_string(), error);
        let path = &self.object_path(name).await?;
        let length = self.object_store().head(path).await.map_err(|error| self.to_backup_error(name, &error))?.size;
        let parts = (0..length.div_ceil(PART_BYTES_MIN)).map(|part| {
            let range = part * PART_BYTES_MIN..length.min((part + 1) * PART_BYTES_MIN);
            retry(DOWNLOAD_TRIES, move || self.object_store().get_range(path, range.clone()), |_| ())
        });
        let mut parts = stream::iter(parts).buffered(DOWNLOADS_AHEAD).boxed();
        let first = parts.next().await;
        if matches!(&first, Some(Err(error)) if is_range_ignored(error)) {
            drop(parts);
            let whole = retry(DOWNLOAD_TRIES, || self.object_store().get(path), |_| ()).await;
            parts = whole.map_err(|error| self.to_backup_error(name, &error))?.into_stream();
        } else {
            parts = stream::iter(first).chain(parts).boxed();
        }
        let mut file = block_in_place_if(true, || ScratchFile::create(file)).map_err(local)?;
        while let Some(part) = parts.try_next().await.map_err(|error| self.to_backup_error(name, &error))? {
            block_in_place_if(true, || file.write_all(&part)).map_err(local)?;
        }
        Ok(())
    }
}

/// Retries transient errors. The limit is on attempts and not on time, so that a slow link gets as many as a fast one.
async fn retry<T, F: Future<Output = Result<T, Error>>>(
    tries: u32,
    request: impl Fn() -> F,
    on_failure: impl Fn(&Error),
) -> Result<T, Error> {
    for count in 1..tries {
        match request().await {
            Err(error) if is_transient(&error) => on_failure(&error),
            settled => return settled,
        }
        tokio::time::sleep(PAUSE_MAX.min(PAUSE_STEP * count)).await;
    }
    request().await
}

/// One upload to a bucket.
struct Upload<'a> {
    place: &'a Place,
    uploads: &'a dyn MultipartStore,
    name: &'a str,
    observer: AttemptObserver<'a>,
    is_fallback: bool,
}

impl Upload<'_> {
    async fn run(&self, parts: &mut PartSplitter) -> Result<(), BackupError> {
        let path = self.place.object_path(self.name).await?;
        let id = self.send_with_retries(|| self.uploads.create_multipart(&path)).await?;
        let marker = format!("{}.{:08x}{MARKER_SUFFIX}", self.name, crc32c::crc32c(id.as_bytes()));
        let sent = self.send_parts(&id, &marker, parts).await;
        if sent.is_ok() || self.uploads.abort_multipart(&path, &id).await.is_ok() {
            // If this fails, the marker is found and deleted later.
            drop(self.place.delete(&marker).await);
        }
        sent
    }

    async fn send_parts(&self, id: &MultipartId, marker: &str, parts: &mut PartSplitter) -> Result<(), BackupError> {
        self.place.put_if_absent(marker, id.clone().into()).await?;
        let (path, mut sent) = (self.place.object_path(self.name).await?, Vec::new());
        while let Some(part) = parts.next_part().await? {
            let number = sent.len();
            sent.push(self.send_with_retries(|| self.uploads.put_part(&path, id, number, part.clone())).await?);
        }
        self.send_with_retries(|| self.uploads.complete_multipart(&path, id, sent.clone())).await.map(drop)
    }

    async fn send_with_retries<T, F: Future<Output = Result<T, Error>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, BackupError> {
        let answer =
            retry(UPLOAD_TRIES, request, |error| (self.observer)(Some(&self.place.to_backup_error(self.name, error))))
                .await;
        (self.observer)(None);
        answer.map_err(|error| {
            // Some stores accept checksums on small objects but not on parts. The next upload tries the other setting.
            if may_be_unsupported(&error) {
                self.place.backend.uploads_by_fallback.store(!self.is_fallback, Ordering::Relaxed);
            }
            self.place.to_backup_error(self.name, &error)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encrypted_image_of_any_size_fits_into_ten_thousand_parts() {
        for bytes in [0, 1 << 20, 9_000 * PART_BYTES_MIN, 49 << 30, 4 << 40] {
            let part_bytes = PartSplitter::new(mpsc::channel(1).1, bytes).part_bytes as u64;
            assert!((5 << 20..5 << 30).contains(&part_bytes));
            assert!((bytes + bytes / 100).div_ceil(part_bytes) <= 10_000, "{bytes}");
        }
    }
}
