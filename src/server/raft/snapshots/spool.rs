//! Receives a snapshot from another member in chunks, and resumes after a broken connection.
//!
//! The sender announces the file and its digest. The receiver replies with how much of that file it already has, the
//! sender sends the rest, and the receiver replies once more at the end. Invariants: each side holds only one chunk in
//! memory, and the file grows on the receiver's disk; a file is used only when it is complete and matches its digest;
//! at most one partial file is kept, and none across a restart.

use crate::protocol::message::{Head, Purpose};
use crate::snapshots::{PartialSnapshot, Snapshots};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use std::sync::Arc;
use tenure_model::Fault;
use tenure_storage::snapshot::{SnapshotImport, VerifiedImport};

/// A file that is being received. If it is dropped while incomplete, the partial file is kept for another attempt.
pub(crate) struct Spool {
    snapshots: Arc<Snapshots>,
    digest: [u8; 32],
    /// The number of bytes received so far.
    pub bytes: u64,
    import: Option<SnapshotImport>,
}

impl Spool {
    fn write(&mut self, piece: &[u8], bytes_max: u64) -> Result<(), Fault> {
        self.bytes += u64::try_from(piece.len()).unwrap_or(u64::MAX);
        let fits = self.bytes <= bytes_max;
        let written = match self.import.as_mut().filter(|_| fits) {
            Some(import) => import.write(piece),
            None => Err(Fault::corrupt("received snapshot", "it is longer than it was said to be")),
        };
        // The file no longer matches `self.bytes`, so `drop` must not keep it for a resumed transfer.
        if written.is_err() {
            self.import = None;
        }
        written
    }

    fn verify(mut self, is_assembled: bool) -> Result<VerifiedImport, Fault> {
        let import = self.import.take().ok_or_else(|| Fault::Invariant("a spool without a file".into()))?;
        let verified = import.verify()?;
        // The sender did not know the digest of an assembled file in advance, so the announced one only identifies it.
        if is_assembled || verified.summary().digest == self.digest {
            return Ok(verified);
        }
        Err(Fault::corrupt("received snapshot", "its digest is another than was announced"))
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        // An empty file has nothing to resume, and must not displace a partial file that has.
        if let Some(import) = self.import.take().filter(|_| self.bytes > 0) {
            *self.snapshots.partial_snapshot().lock() =
                Some(PartialSnapshot { digest: self.digest, bytes: self.bytes, import });
        }
    }
}

/// Clients wait for the image of a moving namespace.
fn is_urgent(head: &Head) -> bool {
    matches!(head.purpose, Purpose::Stage { is_move: true, .. })
}

impl Snapshots {
    /// Opens the file that `head` announces, resuming a partial file if there is one.
    pub(crate) async fn open_spool(self: &Arc<Self>, head: &Head) -> Result<Spool, Fault> {
        let kept = self.partial_snapshot().lock().take();
        let (digest, snapshots) = (head.digest, self.clone());
        if let Some(PartialSnapshot { bytes, import, .. }) =
            kept.filter(|kept| kept.digest == digest && kept.bytes <= head.bytes)
        {
            return Ok(Spool { snapshots, digest, bytes, import: Some(import) });
        }

        let store = self.store().clone();
        let mut import = self.run_blocking(move || store.import()).await?;
        if is_urgent(head) {
            import.skip_pauses();
        }
        Ok(Spool { snapshots, digest, bytes: 0, import: Some(import) })
    }

    /// Receives the rest of the file and verifies all of it. Does not publish it.
    pub(crate) async fn receive_and_verify(
        self: &Arc<Self>,
        head: &Head,
        mut spool: Spool,
        mut pieces: BoxStream<'static, Bytes>,
    ) -> Result<Box<VerifiedImport>, Fault> {
        let bytes_max = head.bytes;
        while spool.bytes < bytes_max {
            let Some(piece) = pieces.next().await else {
                let detail = format!("it broke off after {} of {bytes_max} bytes, which are kept", spool.bytes);
                return Err(Fault::corrupt("received snapshot", detail));
            };
            spool = self.run_blocking(move || spool.write(&piece, bytes_max).map(|()| spool)).await?;
        }

        let is_assembled = head.is_assembled;
        let verified = match is_urgent(head) {
            true => self.run_blocking(move || spool.verify(is_assembled)).await?,
            false => self.run_low_priority(move || spool.verify(is_assembled)).await?,
        };

        // A staged backup may come from another cluster, and it is announced without a log position.
        if !matches!(head.purpose, Purpose::Stage { .. }) {
            self.check_received(verified.summary(), head)?;
        }
        Ok(Box::new(verified))
    }
}
