//! One watch of a stream: sends its changes and its progress until it is cancelled, fails or moves.
//!
//! This module must not know the stream's requests.

use super::super::convert::header_to_proto;
use super::super::pb::etcdserverpb as pb;
use super::progress::{ReportOutcome, WatchSignal};
use super::{
    SharedStreamState, compacted_cancel_response, events_response, format_cancel_reason, header_at_revision,
    progress_response,
};
use crate::etcd::unavailable_status;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{AuthRefusal, Failure, Rejection, Revision};
use tenure_service::{Change, WatchStep, WatchStream};
use tokio_util::sync::DropGuard;

/// The delay before asking a watch again that has not yet reached the revision of a progress request.
const PROGRESS_RETRY_DELAY: Duration = Duration::from_millis(2);

/// A running watch.
pub(super) struct RunningWatch {
    pub(super) shared: Arc<SharedStreamState>,
    pub(super) id: i64,
    pub(super) stream: WatchStream,
    pub(super) fragment: bool,
    /// The compacted revision when the watch began. Changes up to this revision are sent without previous values.
    pub(super) compacted: Revision,
    pub(super) progress_notify: bool,
    pub(super) signal: Arc<WatchSignal>,
    /// Kept only if the namespace can move.
    pub(super) request: Option<Box<pb::WatchCreateRequest>>,
    /// Signals when dropped, so that a cancel request can wait for the watch's last response.
    pub(super) _ended: DropGuard,
}

impl RunningWatch {
    pub(super) async fn run(mut self: Box<Self>) {
        loop {
            let step = tokio::select! {
                biased;
                () = self.signal.wait() => {
                    if !self.signal.should_end() {
                        self.stream.request_progress();
                        continue;
                    }
                    let canceled = pb::WatchResponse {
                        header: Some(header_to_proto(&self.shared.handler.service().header())),
                        watch_id: self.id,
                        canceled: true,
                        ..pb::WatchResponse::default()
                    };
                    Box::pin(self.shared.out.send(canceled)).await;
                    return;
                }
                step = self.stream.next() => step,
            };
            let going_on = match step {
                Some(WatchStep::Changes(changes)) => Box::pin(self.send_changes(changes)).await,
                Some(WatchStep::Progress(revision)) => Box::pin(self.handle_progress(revision)).await,
                Some(WatchStep::Failed(failure)) => {
                    if Box::pin(self.send_failure(failure)).await {
                        self.shared.watches.remove(self.id);
                        Box::pin(self.shared.send_progress_if_ready()).await;
                    }
                    false
                }
                // These steps occur only with an initial listing, which etcd watches never request.
                Some(WatchStep::Listed(_) | WatchStep::Synced(_) | WatchStep::Reset(_)) => true,
                None => return self.record_position_if_moved(),
            };
            // If the client was not told that the watch ended, it stays registered, so that no progress notification
            // covers it.
            if !going_on {
                return;
            }
        }
    }

    fn record_position_if_moved(&mut self) {
        let Some((request, delivered)) = self.request.take().zip(self.stream.find_resume_revision()) else { return };
        let start_revision = delivered.saturating_add(1);
        self.shared.record_moved_watch(pb::WatchCreateRequest { watch_id: self.id, start_revision, ..*request });
    }

    async fn send_changes(&mut self, mut changes: Vec<Change>) -> bool {
        let compacted = changes.iter_mut().take_while(|change| change.events.revision <= self.compacted);
        compacted.for_each(|change| change.previous.clear());
        let Some(revision) = changes.last().map(|change| change.events.revision) else { return true };
        self.shared.watches.record_sent_revision(revision);
        let whole = events_response(header_at_revision(&self.shared.handler, revision), self.id, &changes);
        let most = self.shared.handler.state.options.request_bytes_max;
        if !self.fragment || whole.encoded_len() <= most {
            return self.shared.out.send_in_buffer(whole, self.stream.take_buffer()).await;
        }
        for part in split_into_fragments(whole, most) {
            let buffer = if part.fragment { None } else { self.stream.take_buffer() };
            if !self.shared.out.send_in_buffer(part, buffer).await {
                return false;
            }
        }
        true
    }

    async fn handle_progress(&mut self, revision: Revision) -> bool {
        match self.shared.watches.record_progress(self.id, revision) {
            ReportOutcome::NotRequested if self.progress_notify => {
                self.shared.out.send(progress_response(&self.shared.handler, self.id, revision)).await
            }
            ReportOutcome::NotRequested => true,
            ReportOutcome::Behind => {
                tokio::time::sleep(PROGRESS_RETRY_DELAY).await;
                self.stream.request_progress();
                true
            }
            ReportOutcome::Recorded => self.shared.send_progress_if_ready().await,
        }
    }

    async fn send_failure(&mut self, failure: Failure) -> bool {
        let answer = match failure {
            Failure::Rejected(Rejection::Compacted { compacted, .. }) => {
                compacted_cancel_response(&self.shared.handler, self.id, compacted)
            }
            // The client may have the new password or a certificate, and reconnects only if its stream ends.
            Failure::Rejected(Rejection::Auth(AuthRefusal::OldRevision)) if !self.shared.has_token => {
                self.shared.out.send_error(unavailable_status("the password was changed")).await;
                return false;
            }
            failure if self.shared.end_if_temporary(&failure).await => return false,
            failure => pb::WatchResponse {
                header: Some(header_to_proto(&self.shared.handler.service().header())),
                watch_id: self.id,
                canceled: true,
                cancel_reason: format_cancel_reason(&failure),
                ..pb::WatchResponse::default()
            },
        };
        self.shared.out.send(answer).await
    }
}

/// Splits a response into fragments of roughly `bytes_max` at most, each with at least one event. All but the last have
/// `fragment` set.
fn split_into_fragments(whole: pb::WatchResponse, bytes_max: usize) -> Vec<pb::WatchResponse> {
    let empty = pb::WatchResponse { events: Vec::new(), ..whole.clone() };
    let mut parts = Vec::new();
    let (mut part, mut bytes) = (empty.clone(), empty.encoded_len());
    for event in whole.events {
        let size = event.encoded_len() + 8;
        if !part.events.is_empty() && bytes + size > bytes_max {
            parts.push(pb::WatchResponse { fragment: true, ..std::mem::replace(&mut part, empty.clone()) });
            bytes = empty.encoded_len();
        }
        bytes += size;
        part.events.push(event);
    }
    parts.push(part);
    parts
}

#[cfg(test)]
mod tests {
    use super::super::mvccpb;
    use super::*;

    #[test]
    fn fragments_keep_every_event_and_flag_all_but_the_last() {
        let event = |size: usize| {
            let kv = mvccpb::KeyValue { value: vec![b'x'; size].into(), ..Default::default() };
            mvccpb::Event { kv: Some(kv), ..Default::default() }
        };
        let events: Vec<_> = [10, 900, 50, 50, 2000, 1].map(event).into();
        let whole = pb::WatchResponse { watch_id: 7, events: events.clone(), ..Default::default() };
        let parts = split_into_fragments(whole, 1000);
        let flags: Vec<bool> = parts.iter().map(|part| part.fragment).collect();
        assert_eq!(flags, [true, true, true, false]);
        assert!(parts.iter().all(|part| part.watch_id == 7 && !part.events.is_empty()));
        assert_eq!(parts.into_iter().flat_map(|part| part.events).collect::<Vec<_>>(), events);
    }
}
