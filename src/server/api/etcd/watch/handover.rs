//! Takes a stream's watches along to their namespace's new group. They keep their ids, and the client is not told.
//!
//! Invariant: the stream is handed over only if every watch has recorded where it continues. Otherwise it ends, and
//! the client resumes as after a lost connection. This module must not know how the new group is reached.

use super::super::errors::moved_status;
use super::super::pb::etcdserverpb as pb;
use super::{Opening, Session, SharedStreamState, StreamEnd};
use crate::relay::{Progress, WatchProgress};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use prost::Message;
use tenure_net::relay::CONTINUATION_BYTES_MAX;
use tonic::Status;

#[derive(Clone, PartialEq, Message)]
struct WatchList {
    #[prost(message, repeated, tag = "1")]
    watches: Vec<pb::WatchCreateRequest>,
}

impl SharedStreamState {
    /// Returns the status that hands the stream over. Call this once all watches have stopped.
    pub(super) fn build_handover(&self) -> Option<Status> {
        let moved = std::mem::take(&mut *self.moved_watches.lock());
        let is_complete = self.watches.list_ids().iter().all(|id| moved.contains_key(id));
        let progress = WatchProgress {
            body_bytes: self.handled.as_ref()?.bytes(),
            next_id: self.watches.next_id(),
            is_progress_requested: self.watches.is_round_running(),
            encoded_watches: BASE64_STANDARD
                .encode(WatchList { watches: moved.into_values().collect() }.encode_to_vec()),
        };
        (is_complete && progress.encoded_watches.len() <= CONTINUATION_BYTES_MAX)
            .then(|| moved_status(Progress::Watches(progress)))
    }
}

impl Session {
    /// Opens the watches that the stream had in the previous group.
    pub(super) async fn take_over(&self, progress: WatchProgress) -> Result<(), StreamEnd> {
        let encoded = BASE64_STANDARD.decode(progress.encoded_watches).map_err(|_| StreamEnd::Closed)?;
        self.shared.watches.set_next_id(progress.next_id);
        for create in WatchList::decode(&encoded[..]).map_err(|_| StreamEnd::Closed)?.watches {
            match self.open_watch(create.clone(), Opening::AfterMove).await {
                Err(StreamEnd::Stopping) => self.shared.record_moved_watch(create),
                other => other?,
            }
        }
        if progress.is_progress_requested {
            self.shared.watches.start_or_queue_round(self.shared.handler.service().header().revision);
            self.send_progress_if_ready().await?;
        }
        Ok(())
    }
}
