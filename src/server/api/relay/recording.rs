//! Keeps the most recent part of a request's body, so that another attempt can read it again.
//!
//! Invariants: all recordings share one budget, and only the newest attempt can read. This module must not know why a
//! request is repeated.

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tenure_env::Clock;
use tenure_service::{Admission, Pool};

const KEPT_BYTES_MAX: u64 = 4 << 20;
/// A request on a stream has been answered, or has timed out, long before this.
const COPY_AGE_MAX: Duration = Duration::from_secs(30);

/// Dropping it stops the recording. The last attempt can still read to the end.
#[derive(Debug)]
pub(super) struct Recording(Arc<Mutex<Shared>>);

#[derive(Debug, Default)]
struct Shared {
    rest: Body,
    length: Option<u64>,
    received: u64,
    memory: Option<Pool>,
    /// Consecutive chunks that end at `received`.
    kept: VecDeque<KeptChunk>,
    /// Set if nobody will rewind, or if a repeat would take a body that broke off for a whole one.
    is_final: bool,
    /// Set if only recent copies are kept.
    clock: Option<Arc<dyn Clock>>,
    attempt: u32,
    attempt_offset: u64,
}

#[derive(Debug)]
struct KeptChunk {
    offset: u64,
    bytes: Bytes,
    received_at: Duration,
    _budget: Admission,
}

impl Recording {
    pub(super) fn new(body: Body, memory: Pool) -> Self {
        let (length, memory) = (body.size_hint().exact(), Some(memory));
        Self(Arc::new(Mutex::new(Shared { length, rest: body, memory, ..Shared::default() })))
    }

    /// Copies each chunk, because a small one can hold on to a large buffer, and drops the old ones.
    pub(super) fn keep_recent_copies(&self, clock: Arc<dyn Clock>) {
        self.0.lock().clock = Some(clock);
    }

    /// Returns the body of the newest attempt.
    pub(super) fn open(&self) -> Body {
        let shared = self.0.lock();
        Body::new(RecordedBody { shared: Arc::clone(&self.0), attempt: shared.attempt, offset: shared.attempt_offset })
    }

    /// Begins an attempt that reads from `offset`. Returns false if that part of the body is gone.
    pub(super) fn try_rewind(&self, offset: u64) -> bool {
        let mut shared = self.0.lock();
        let oldest = shared.kept.front().map_or(shared.received, |chunk| chunk.offset);
        if shared.is_final || !(oldest..=shared.received).contains(&offset) {
            return false;
        }
        (shared.attempt, shared.attempt_offset) = (shared.attempt + 1, offset);
        true
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.0.lock().is_final = true;
    }
}

impl Shared {
    fn keep(&mut self, bytes: &Bytes) {
        let (offset, now) = (self.received, self.clock.as_ref().map_or(Duration::ZERO, |clock| clock.monotonic()));
        self.received += bytes.len() as u64;
        match self.memory.as_ref().filter(|_| !self.is_final).and_then(|memory| memory.try_take(bytes.len())) {
            Some(budget) => {
                // Only `keep_recent_copies` sets the clock, and it asks for copies. A chunk shares the buffer that it
                // was read into, so a clone would keep more memory alive than the budget counts.
                let bytes = if self.clock.is_some() { Bytes::copy_from_slice(bytes) } else { bytes.clone() };
                self.kept.push_back(KeptChunk { offset, bytes, received_at: now, _budget: budget });
            }
            // The older chunks go too, because a repeat that began in them would skip this one.
            None => self.kept.clear(),
        }
        let is_old = |chunk: &KeptChunk| now.saturating_sub(chunk.received_at) > COPY_AGE_MAX;
        while self.kept.front().is_some_and(|chunk| self.received - chunk.offset > KEPT_BYTES_MAX || is_old(chunk)) {
            self.kept.pop_front();
        }
    }

    fn find_kept(&self, offset: u64) -> Option<Bytes> {
        let index = self.kept.partition_point(|chunk| chunk.offset + chunk.bytes.len() as u64 <= offset);
        let chunk = self.kept.get(index)?;
        Some(chunk.bytes.slice(usize::try_from(offset.checked_sub(chunk.offset)?).ok()?..))
    }
}

/// One attempt's body: the kept chunks, and then the rest.
struct RecordedBody {
    shared: Arc<Mutex<Shared>>,
    attempt: u32,
    offset: u64,
}

impl HttpBody for RecordedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { shared, attempt, offset } = &mut *self;
        let mut shared = shared.lock();
        // An older attempt must not take chunks from the newest one. It gets an error, because a clean end would make
        // its part of the body look complete.
        if shared.attempt != *attempt {
            return Poll::Ready(Some(Err(axum::Error::new("the request has been sent elsewhere"))));
        }
        if let Some(chunk) = shared.find_kept(*offset) {
            *offset += chunk.len() as u64;
            return Poll::Ready(Some(Ok(Frame::data(chunk))));
        }
        let frame = ready!(Pin::new(&mut shared.rest).poll_frame(cx));
        match &frame {
            Some(Ok(frame)) => frame.data_ref().into_iter().for_each(|chunk| shared.keep(chunk)),
            // A repeat would not see this error, and could take the truncated body for a whole one.
            Some(Err(_)) => shared.is_final = true,
            None => shared.rest = Body::empty(),
        }
        *offset = shared.received;
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        let shared = self.shared.lock();
        shared.attempt == self.attempt && self.offset == shared.received && shared.rest.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let length = self.shared.lock().length;
        length.map(|length| SizeHint::with_exact(length.saturating_sub(self.offset))).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    fn record(chunks: Vec<Result<Bytes, std::io::Error>>) -> Recording {
        Recording::new(Body::from_stream(futures_util::stream::iter(chunks)), Pool::new(64 << 20))
    }

    #[tokio::test]
    async fn repeat_reads_from_any_offset_that_was_reached_before() {
        for (frames, reached) in [0, 1, 3, 4, 4].into_iter().enumerate() {
            for offset in 0..=reached {
                let recording = record(["a", "bc", "d"].map(|chunk| Ok(chunk.into())).into());
                let mut first = recording.open();
                for _ in 0..frames {
                    first.frame().await;
                }
                assert!(!recording.try_rewind(reached as u64 + 1) && recording.try_rewind(offset as u64));
                let second = recording.open();
                drop(recording);
                assert!(first.frame().await.unwrap().is_err());
                assert_eq!(second.collect().await.unwrap().to_bytes(), "abcd"[offset..]);
            }
        }
    }

    #[tokio::test]
    async fn only_the_end_of_a_large_body_is_kept() {
        let large = record(vec![Ok(vec![0; KEPT_BYTES_MAX.try_into().unwrap()].into()), Ok("x".into())]);
        assert_eq!(large.open().collect().await.unwrap().to_bytes().len() as u64, KEPT_BYTES_MAX + 1);
        assert!(!large.try_rewind(0) && large.try_rewind(KEPT_BYTES_MAX));
        assert_eq!(large.open().collect().await.unwrap().to_bytes(), "x");
    }

    #[tokio::test]
    async fn stream_keeps_only_its_recent_requests() {
        let recording = record(["a", "b", "c"].map(|chunk| Ok(chunk.into())).into());
        let clock = Arc::new(tenure_env::ManualClock::new(0));
        recording.keep_recent_copies(clock.clone());
        let mut body = recording.open();
        while body.frame().await.is_some() {
            clock.advance(COPY_AGE_MAX);
        }
        assert!(!recording.try_rewind(0) && recording.try_rewind(1));
    }

    #[tokio::test]
    async fn broken_body_is_not_repeated() {
        let broken = record(vec![Ok("x".into()), Err(std::io::Error::other("reset"))]);
        assert!(broken.open().collect().await.is_err());
        assert!(!broken.try_rewind(0));
    }
}
