//! One end of a stream: the items to send, and a bounded queue of the items that have arrived.
//!
//! Invariants: items keep their order; the reader's stream ends without an error only if the other end ended it that
//! way. This module must not know which end it serves.

use super::frame::{Frame, StreamEvent};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, stream};
use std::task::{Context, Poll, ready};
use tenure_raft::TransportError;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio_util::sync::PollSender;

/// How many items may wait for their reader. Then the connection stops reading.
const INBOX_ITEMS_MAX: usize = 8;

pub(super) type Items = BoxStream<'static, Result<Bytes, TransportError>>;

/// The queue that incoming events go to.
pub(super) struct Inbox {
    sender: PollSender<StreamEvent>,
    /// An event that did not fit into the queue.
    overflow: Option<StreamEvent>,
}

/// Returns an inbox and the stream that reads it. The stream fails if the inbox is dropped before it gets an end.
pub(super) fn new_inbox() -> (Inbox, Items) {
    let (sender, receiver) = mpsc::channel(INBOX_ITEMS_MAX);
    let mut receiver = Some(receiver);
    let items = stream::poll_fn(move |cx| {
        let Some(open) = &mut receiver else { return Poll::Ready(None) };
        let error = match ready!(open.poll_recv(cx)) {
            Some(StreamEvent::Item(item)) => return Poll::Ready(Some(Ok(item))),
            Some(StreamEvent::End) => None,
            Some(StreamEvent::Error(why)) => Some(why),
            None => Some("the connection has ended, or another stream has replaced this one".to_owned()),
        };
        receiver = None;
        Poll::Ready(error.map(|why| Err(TransportError::Failed(why))))
    });
    (Inbox { sender: PollSender::new(sender), overflow: None }, items.boxed())
}

pub(super) struct OpenStream {
    number: u64,
    inbox: Inbox,
    /// `None` once the end has been sent.
    outgoing: Option<Items>,
}

impl OpenStream {
    pub(super) fn new(number: u64, inbox: Inbox, outgoing: Items) -> Self {
        Self { number, inbox, outgoing: Some(outgoing) }
    }

    pub(super) fn has_sent_end(&self) -> bool {
        self.outgoing.is_none()
    }

    pub(super) fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Inbox { sender, overflow } = &mut self.inbox;
        if overflow.is_some() {
            let has_reader = ready!(sender.poll_reserve(cx)).is_ok();
            if let Some(event) = overflow.take().filter(|_| has_reader) {
                sender.send_item(event).ok();
            }
        }
        Poll::Ready(())
    }

    /// Queues an event. It is dropped if it belongs to an earlier stream, or if the reader is gone.
    pub(super) fn receive(&mut self, number: u64, event: StreamEvent) {
        if number == self.number
            && let Some(Err(TrySendError::Full(event))) = self.inbox.sender.get_ref().map(|open| open.try_send(event))
        {
            self.inbox.overflow = Some(event);
        }
    }

    pub(super) fn poll_outgoing(&mut self, cx: &mut Context<'_>) -> Poll<Frame> {
        let Some(outgoing) = &mut self.outgoing else { return Poll::Pending };
        let end = match ready!(outgoing.poll_next_unpin(cx)) {
            Some(Ok(item)) => return Poll::Ready(Frame::Stream(self.number, StreamEvent::Item(item))),
            Some(Err(error)) => StreamEvent::Error(error.to_string()),
            None => StreamEvent::End,
        };
        self.outgoing = None;
        Poll::Ready(Frame::Stream(self.number, end))
    }
}
