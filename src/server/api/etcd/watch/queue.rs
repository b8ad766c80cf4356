//! The outgoing queue of a watch stream. It keeps the order of responses, and is bounded by count and by bytes.
//!
//! One task fills the queue for all watches of a stream, and another sends everything in it as one frame. Tokio usually
//! starts the second task only when the first has paused (its "LIFO slot"). So a change that many watches report takes a
//! few frames, instead of one frame and one system call per watch.
//!
//! The responses are encoded here, because tonic would keep the largest buffer that a stream has ever needed.

use super::super::chunked_response::{FRAME_HEADER_BYTES, build_trailers};
use super::super::pb::etcdserverpb as pb;
use super::super::pb::mvccpb::KeyValue;
use super::codec::{SharedResponse, WatchCodec};
use bytes::Bytes;
use futures_util::Stream;
use futures_util::{StreamExt, stream};
use hyper::body::Frame;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tenure_model::limits::{WATCH_RESPONSES_QUEUED_BYTES_MAX, WATCH_RESPONSES_QUEUED_MAX};
use tenure_service::{WatchBuffer, attach_guard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

/// The bytes per semaphore permit, because permits are counted in `u32`.
const BYTES_PER_PERMIT: usize = 1024;
/// About the most that the other fields of a response, or of an event's entry, take.
const OVERHEAD_BYTES: usize = 64;
const TOTAL_PERMITS: usize = WATCH_RESPONSES_QUEUED_BYTES_MAX / BYTES_PER_PERMIT;

#[derive(Debug)]
pub(super) struct QueuedResponse {
    response: Result<SharedResponse, Status>,
    /// Its room in the member's budget, until it has been written.
    buffer: Option<WatchBuffer>,
    /// Its room in the queue.
    permit: Option<OwnedSemaphorePermit>,
}

impl From<Status> for QueuedResponse {
    fn from(status: Status) -> Self {
        Self { response: Err(status), buffer: None, permit: None }
    }
}

#[derive(Debug, Clone)]
pub(super) struct ResponseSender {
    sender: mpsc::Sender<QueuedResponse>,
    permits: Arc<Semaphore>,
    /// The number of senders waiting for room. No other sender may overtake them.
    waiting: Arc<AtomicUsize>,
}

/// Counts one waiting sender until it is dropped.
struct WaiterGuard<'a>(&'a AtomicUsize);

impl<'a> WaiterGuard<'a> {
    fn new(waiting: &'a AtomicUsize) -> Self {
        waiting.fetch_add(1, Ordering::Relaxed);
        Self(waiting)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Creates a queue, and the stream of the responses that are sent together.
pub(super) fn new_response_queue() -> (ResponseSender, impl Stream<Item = Vec<QueuedResponse>>) {
    let (sender, taken) = mpsc::channel(WATCH_RESPONSES_QUEUED_MAX);
    let batches = stream::unfold(taken, |mut taken: mpsc::Receiver<QueuedResponse>| async move {
        let first = taken.recv().await?;
        let batch = std::iter::once(first).chain(std::iter::from_fn(|| taken.try_recv().ok())).collect();
        Some((batch, taken))
    });
    (ResponseSender { sender, permits: Arc::new(Semaphore::new(TOTAL_PERMITS)), waiting: Arc::default() }, batches)
}

/// Encodes each batch as one frame, and ends with the call's status.
pub(super) fn encode_batches(
    batches: impl Stream<Item = Vec<QueuedResponse>> + Send + 'static,
) -> impl Stream<Item = Result<Frame<Bytes>, Status>> {
    let start = Some((batches.boxed(), WatchCodec::default(), None));
    stream::unfold(start, async |state| {
        let (mut batches, mut codec, ending): (_, _, Option<Status>) = state?;
        let batch = if ending.is_none() { batches.next().await } else { None };
        let Some(batch) = batch else { return Some((build_trailers(&ending.unwrap_or_else(|| Status::ok(""))), None)) };
        let (frame, ending) = encode_batch(&mut codec, batch);
        match ending {
            Some(status) if frame.is_empty() => Some((build_trailers(&status), None)),
            ending => Some((Ok(Frame::data(frame)), Some((batches, codec, ending)))),
        }
    })
}

/// Encodes the responses up to the first error, and returns that too.
fn encode_batch(codec: &mut WatchCodec, batch: Vec<QueuedResponse>) -> (Bytes, Option<Status>) {
    let measure = |response: &SharedResponse| FRAME_HEADER_BYTES + OVERHEAD_BYTES + measure_events(response);
    let mut frame = Vec::with_capacity(batch.iter().flat_map(|queued| &queued.response).map(measure).sum());
    let mut buffers = Vec::with_capacity(batch.len());
    let ending = batch.into_iter().find_map(|QueuedResponse { response, buffer, permit }| {
        buffers.extend(buffer);
        drop(permit);
        response.and_then(|response| codec.encode_frame(response, &mut frame)).err()
    });
    (attach_guard(buffers, frame.into()), ending)
}

impl ResponseSender {
    /// Enqueues a response, waiting for room. Returns false if the client is gone.
    pub(super) async fn send(&self, answer: pb::WatchResponse) -> bool {
        self.send_in_buffer(answer, None).await
    }

    /// Like `send`, and keeps `buffer` until the response has been written.
    pub(super) async fn send_in_buffer(&self, answer: pb::WatchResponse, buffer: Option<WatchBuffer>) -> bool {
        // Usually there is room.
        let Err((answer, buffer)) = self.try_send(answer.into(), buffer) else { return true };
        let _waiting = WaiterGuard::new(&self.waiting);
        let waiting = async {
            // If the client disconnects, queued responses are dropped with their permits, so this cannot wait forever.
            let permit = Arc::clone(&self.permits).acquire_many_owned(permits_needed(&answer)).await.ok()?;
            self.sender.send(QueuedResponse { response: Ok(answer), buffer, permit: Some(permit) }).await.ok()
        };
        waiting.await.is_some()
    }

    /// Enqueues a response without waiting. Gives it back if there is no room or other senders are waiting.
    pub(super) fn try_send(
        &self,
        answer: SharedResponse,
        buffer: Option<WatchBuffer>,
    ) -> Result<(), (SharedResponse, Option<WatchBuffer>)> {
        if self.waiting.load(Ordering::Relaxed) > 0 {
            return Err((answer, buffer));
        }
        let permit = Arc::clone(&self.permits).try_acquire_many_owned(permits_needed(&answer));
        let Some((permit, place)) = permit.ok().zip(self.sender.try_reserve().ok()) else {
            return Err((answer, buffer));
        };
        place.send(QueuedResponse { response: Ok(answer), buffer, permit: Some(permit) });
        Ok(())
    }

    /// Enqueues a final error. Does not wait for a client that has stopped reading.
    pub(super) fn send_final_error(&self, status: Status) {
        self.sender.try_send(status.into()).ok();
    }

    /// Enqueues a final error, waiting for room.
    pub(super) async fn send_error(&self, status: Status) {
        self.sender.send(status.into()).await.ok();
    }

    /// Completes when the client has disconnected.
    pub(super) async fn closed(&self) {
        self.sender.closed().await;
    }
}

/// Returns a little more than the events take when they are encoded.
fn measure_events(answer: &SharedResponse) -> usize {
    let weight = |kv: &KeyValue| OVERHEAD_BYTES + kv.key.len() + kv.value.len();
    answer.content.events.iter().flat_map(|event| [&event.kv, &event.prev_kv]).flatten().map(weight).sum()
}

fn permits_needed(answer: &SharedResponse) -> u32 {
    u32::try_from((measure_events(answer) / BYTES_PER_PERMIT + 1).min(TOTAL_PERMITS)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::super::pb::mvccpb;
    use super::*;

    fn sample_response(id: i64, bytes: usize) -> pb::WatchResponse {
        let kv = KeyValue { value: vec![b'x'; bytes].into(), ..Default::default() };
        let event = mvccpb::Event { kv: Some(kv), ..Default::default() };
        pb::WatchResponse { watch_id: id, events: vec![event], ..Default::default() }
    }

    fn new_queue() -> (ResponseSender, impl Stream<Item = Result<SharedResponse, Status>> + Unpin) {
        let (out, batches) = new_response_queue();
        (out, batches.flat_map(stream::iter).map(|queued| queued.response).boxed())
    }

    /// Polls once.
    fn poll_once<T>(call: impl Future<Output = T>) -> Option<T> {
        futures_util::FutureExt::now_or_never(call)
    }

    #[tokio::test]
    async fn responses_keep_their_order_and_wait_for_capacity() {
        let (out, mut answers) = new_queue();
        for id in 0..4 {
            assert!(out.send(sample_response(id, WATCH_RESPONSES_QUEUED_BYTES_MAX / 4 - 2 * BYTES_PER_PERMIT)).await);
        }
        assert_eq!(
            poll_once(out.send(sample_response(4, WATCH_RESPONSES_QUEUED_BYTES_MAX / 4))),
            None,
            "there is no room"
        );
        assert!(out.send(sample_response(5, 10)).await, "a little is left");
        out.send_final_error(Status::unavailable("over"));
        for id in [0, 1, 2, 3, 5] {
            assert_eq!(answers.next().await.unwrap().unwrap().watch_id, id);
        }
        assert_eq!(answers.next().await.unwrap().unwrap_err().message(), "over");
        assert!(
            out.send(sample_response(6, 10 * WATCH_RESPONSES_QUEUED_BYTES_MAX)).await,
            "more than all of it goes alone"
        );
        assert_eq!(poll_once(out.send(sample_response(7, 1))), None);
        assert_eq!(answers.next().await.unwrap().unwrap().watch_id, 6);
        drop(out);
        assert!(answers.next().await.is_none());
    }

    #[tokio::test]
    async fn waiting_sender_is_not_overtaken() {
        let (out, mut answers) = new_queue();
        assert!(out.send(sample_response(0, WATCH_RESPONSES_QUEUED_BYTES_MAX - 4 * BYTES_PER_PERMIT)).await);
        let large = out.send(sample_response(1, 8 * BYTES_PER_PERMIT));
        let small = out.send(sample_response(2, 1));
        tokio::pin!(large, small);
        assert_eq!(poll_once(large.as_mut()), None);
        assert_eq!(poll_once(small.as_mut()), None);
        assert!(out.try_send(sample_response(3, 1).into(), None).is_err(), "there is room, and who was there before");
        assert_eq!(answers.next().await.unwrap().unwrap().watch_id, 0);
        assert!(large.await && small.await);
        assert!(out.try_send(sample_response(3, 1).into(), None).is_ok());
        for id in 1..4 {
            assert_eq!(answers.next().await.unwrap().unwrap().watch_id, id);
        }
    }

    #[tokio::test]
    async fn full_queue_blocks_and_send_fails_after_disconnect() {
        let (out, answers) = new_queue();
        for id in 0..WATCH_RESPONSES_QUEUED_MAX {
            assert!(out.send(sample_response(id.try_into().unwrap(), 1)).await);
        }
        let waiting = out.clone();
        let waiting = async move { waiting.send(sample_response(0, 1)).await };
        tokio::pin!(waiting);
        assert_eq!(poll_once(waiting.as_mut()), None);
        drop(answers);
        assert!(!waiting.await);
        out.closed().await;
    }

    /// Responses that are sent at the same moment come out in one batch.
    #[tokio::test]
    async fn simultaneous_responses_come_out_in_one_batch() {
        let (out, mut answers) = new_queue();
        let listening = async {
            let mut at_once = 0;
            assert!(answers.next().await.is_some());
            while poll_once(answers.next()).is_some() {
                at_once += 1;
            }
            at_once
        };
        let speaking = futures_util::future::join_all((0..100).map(|id| out.send(sample_response(id, 300))));
        let (at_once, _) = tokio::join!(listening, speaking);
        assert_eq!(at_once, 99);
    }
}
