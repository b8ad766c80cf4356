//! The store as a stream of bytes, for backups: the newest state, written once to the snapshot
//! directory like any other snapshot and read from there, so that a slow download pins nothing.

use super::{Answer, Context, Service, SnapshotStream, fault};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{Failure, Revision, Why};
use crate::storage::snapshot::{RawSnapshot, SnapshotId};
use std::sync::Arc;

/// Chunks read ahead of a slow client.
const CHUNKS_AHEAD: usize = 4;

impl Service {
    /// A full image of the store as bytes, ending in its SHA-256. Chunks come through a bounded channel.
    pub async fn snapshot(&self, context: &Context) -> Result<Answer<SnapshotStream>, Failure> {
        self.barrier(context).await?;
        let tasks = self.inner.parts.tasks.clone();
        let (revision, raw) = match self.namespace_id() {
            DEFAULT_ID => self.whole_snapshot(context).await?,
            namespace => {
                self.ensure_local_disk_room()?;
                // One after the other: each is a file on this disk until it has been fetched.
                let turn = Arc::clone(&self.inner.imaging).acquire_owned();
                let turn = tokio::time::timeout(context.timeout, turn).await;
                let turn = turn.map_err(|_| Failure::not_proposed(Why::Overloaded))?;
                let written = self.inner.parts.consensus.image_of(namespace).await;
                drop(turn);
                written?
            }
        };
        let length = raw.length();
        let (sender, chunks) = tokio::sync::mpsc::channel(CHUNKS_AHEAD);
        // The reads block; they end with the file, with the client, or, as the channel's other end is
        // dropped with the connection, at shutdown.
        let reads = tasks.clone();
        tasks.spawn("snapshot download", async move {
            let read = move || {
                for chunk in raw {
                    if sender.blocking_send(chunk).is_err() {
                        return;
                    }
                }
            };
            if reads.blocking(read).await.is_none() {
                tracing::error!("reading a snapshot panicked");
            }
        });
        let body = SnapshotStream { revision, length, chunks };
        Ok(self.answer(self.header_at(revision), body, false))
    }

    /// Of all namespaces.
    async fn whole_snapshot(&self, context: &Context) -> Result<(Revision, RawSnapshot), Failure> {
        let at = self.inner.parts.consensus.trigger_snapshot(context.timeout).await?;
        let (store, tasks) = (&self.inner.parts.snapshots, &self.inner.parts.tasks);
        let (store, id) = (store.clone(), SnapshotId { index: at.index, term: at.term });
        let opened = tasks.blocking(move || Ok((store.read(id)?.meta().revision, store.raw(id)?))).await;
        let panicked = || Err(crate::model::Fault::Invariant("opening a snapshot panicked".to_owned()));
        opened.unwrap_or_else(panicked).map_err(|problem| fault(&problem))
    }
}
