//! Reads a request body, with limits on size and time. The body is charged to the byte budget before it is read.

use super::call::{Call, reserve_byte_budget};
use super::errors::problem::Problem;
use super::errors::status::Code;
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::Version;
use hyper::body::Body as _;
use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, EXPECT};
use std::time::Duration;
use sync_wrapper::SyncWrapper;
use tenure_model::limits::{BODY_GRACE_S, BODY_RATE_BYTES_PER_S};
use tokio::sync::Semaphore;

pub(super) const SMALLER_VALUE_HINT: &str = "send a smaller request, or raise `max-request-bytes` on all members";
/// A body of unknown length is admitted in steps of this size, as it arrives.
const STEP_BYTES: usize = 64 << 10;
/// Fixed overhead that every request is charged in the byte budget, on top of its body.
const REQUEST_OVERHEAD_BYTES: usize = 512;
/// A refused body is read to its end and discarded if at most this many bytes remain.
const DISCARD_BYTES_MAX: u64 = 8 << 20;
const DISCARD_TIME: Duration = Duration::from_secs(2);
/// How long a refused HTTP/2 body is discarded after the response, and how many at once.
const BACKGROUND_DISCARD_TIME: Duration = Duration::from_secs(30);
static BACKGROUND_DISCARDS: Semaphore = Semaphore::const_new(1_024);

/// Reads the whole body. An oversized body is refused before reading if it declares its length, and otherwise as soon
/// as it exceeds the limit.
pub(crate) async fn read_whole_body(call: &mut Call) -> Result<Bytes, Problem> {
    read_body_up_to(call, call.state.options.request_bytes_max).await
}

/// Like `read_whole_body`, but refuses a content type other than JSON.
pub(crate) async fn read_json_body(call: &mut Call) -> Result<Bytes, Problem> {
    call.require_content_type(&["application/json"])?;
    read_whole_body(call).await
}

pub(crate) async fn read_body_up_to(call: &mut Call, max: usize) -> Result<Bytes, Problem> {
    let mut reader = BodyReader::new(call)?;
    let announced = reader.declared_length();
    if announced.is_some_and(|bytes| bytes > max as u64) {
        reader.discard_remaining(call).await;
        return Err(too_large_error("body", announced, max));
    }
    let admitted = announced.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(max);
    // Take one permit for the largest possible size. It is held for long only if the body arrives slowly.
    let admission = reserve_byte_budget(&call.state.service, admitted.min(max) + REQUEST_OVERHEAD_BYTES);
    // Otherwise the connection would close under the client's retry.
    if admission.is_err() && call.parts.version < Version::HTTP_2 {
        reader.discard_remaining(call).await;
    }
    call.admission = Some(admission?);
    let Some(first) = reader.next_chunk(call).await? else { return Ok(Bytes::new()) };
    let mut all = match reader.body.as_ref().is_none_or(hyper::body::Body::is_end_stream) {
        true if first.len() <= max => return Ok(first),
        _ => BytesMut::from(first),
    };
    loop {
        if all.len() > max {
            drop(all);
            reader.discard_remaining(call).await;
            return Err(too_large_error("body", None, max));
        }
        match reader.next_chunk(call).await? {
            Some(chunk) => all.extend_from_slice(&chunk),
            None => return Ok(all.freeze()),
        }
    }
}

/// `bytes` is `None` if reading stopped at the limit.
pub(crate) fn too_large_error(what: &str, bytes: Option<u64>, limit: usize) -> Problem {
    let size = bytes.map(|bytes| format!(": it has {bytes}")).unwrap_or_default();
    let problem = Problem::new(Code::TooLarge, format!("the {what} is longer than {limit} bytes{size}"));
    problem.with_u64_field("limit_bytes", limit as u64).with_hint(SMALLER_VALUE_HINT)
}

/// Reads a body chunk by chunk and enforces the minimum transfer rate.
#[derive(Debug)]
pub(crate) struct BodyReader {
    body: Option<axum::body::Body>,
    received: u64,
    /// The start of the grace period on the monotonic clock. It starts when reading starts.
    grace_started_at: Duration,
}

impl BodyReader {
    /// Takes the request's body. Refuses a `Content-Encoding`, because the body would be stored undecoded.
    pub(crate) fn new(call: &mut Call) -> Result<Self, Problem> {
        let encoding = call.parts.headers.get(CONTENT_ENCODING);
        if encoding.is_some_and(|encoding| !encoding.as_bytes().eq_ignore_ascii_case(b"identity")) {
            return Err(Problem::new(Code::UnsupportedMediaType, "the body's Content-Encoding is not supported")
                .with_hint("send the body uncompressed, without Content-Encoding")
                .with_alternatives(ACCEPT_ENCODING, &["identity"]));
        }
        // hyper refuses lengths that are not numbers, but one that overflows u64 would be treated as unknown.
        let announced = call.parts.headers.get(CONTENT_LENGTH);
        if announced.is_some_and(|length| length.to_str().ok().and_then(|text| text.parse::<u64>().ok()).is_none()) {
            return Err(Problem::invalid_body("Content-Length is not a number of bytes"));
        }
        Ok(Self {
            body: call.body.take().map(SyncWrapper::into_inner),
            received: 0,
            grace_started_at: call.state.clock.monotonic(),
        })
    }

    pub(crate) fn declared_length(&self) -> Option<u64> {
        self.body.as_ref().map_or(Some(0), |body| body.size_hint().exact())
    }

    /// Discards the rest of a refused body, because a client that is cut off while it sends never reads the response.
    ///
    /// A short rest is read here, so that the request ends cleanly. A longer one is discarded after the response: by
    /// `net` when an HTTP/1 connection closes, and by a task for an HTTP/2 stream.
    pub(crate) async fn discard_remaining(&mut self, call: &Call) {
        self.discard_short_remainder(call).await;
        if call.parts.version == Version::HTTP_2
            && let Some(body) = self.body.take().filter(|body| !body.is_end_stream())
            && let Ok(permit) = BACKGROUND_DISCARDS.try_acquire()
        {
            call.state.tasks.spawn_until_stop("discard a body", async move {
                discard_stream(body).await;
                drop(permit);
            });
        }
    }

    async fn discard_short_remainder(&mut self, call: &Call) {
        // A client that sent `Expect` is waiting, so there is nothing to read.
        if call.parts.headers.contains_key(EXPECT)
            || self.declared_length().is_some_and(|bytes| bytes > DISCARD_BYTES_MAX)
        {
            return;
        }
        let end = self.received + DISCARD_BYTES_MAX;
        let rest = async { while self.received <= end && matches!(self.next_chunk(call).await, Ok(Some(_))) {} };
        // Do not wait for a client that has stopped sending, because it is reading the response.
        drop(tokio::time::timeout(DISCARD_TIME, rest).await);
    }

    /// Extends the deadline by `pause`, so that our own waiting does not count against the sender.
    pub(crate) fn extend_deadline(&mut self, pause: Duration) {
        self.grace_started_at += pause;
    }

    /// Returns the next chunk, or `None` at the end.
    pub(crate) async fn next_chunk(&mut self, call: &Call) -> Result<Option<Bytes>, Problem> {
        let Some(body) = &mut self.body else { return Ok(None) };
        loop {
            let frame = if body.is_end_stream() {
                None
            } else {
                let left = time_left_for_sender(
                    self.received,
                    call.state.clock.monotonic().saturating_sub(self.grace_started_at),
                );
                tokio::time::timeout(left, body.frame()).await.map_err(|_| too_slow_error())?
            };
            match frame {
                None => return Ok(None),
                Some(Err(error)) => {
                    tracing::debug!(%error, "could not read the request body");
                    return Err(Problem::invalid_body("the request body is incomplete"));
                }
                Some(Ok(frame)) => {
                    // Ignore trailers.
                    let Ok(chunk) = frame.into_data() else { continue };
                    self.received += chunk.len() as u64;
                    return Ok(Some(chunk));
                }
            }
        }
    }

    /// Reserves budget for the part of a streamed body that is in memory at one time.
    pub(crate) fn reserve_chunk_budget(&self, call: &mut Call) -> Result<(), Problem> {
        call.admission = Some(reserve_byte_budget(&call.state.service, STEP_BYTES)?);
        Ok(())
    }
}

/// Keeps an HTTP/2 stream open until the client stops sending. Dropping the body resets the stream, which some clients,
/// such as curl 7.88, report as an error in place of the response.
async fn discard_stream(mut body: axum::body::Body) {
    let rest = async { while let Some(Ok(_)) = body.frame().await {} };
    drop(tokio::time::timeout(BACKGROUND_DISCARD_TIME, rest).await);
}

/// Returns how long the sender has left to deliver its next bytes.
fn time_left_for_sender(received: u64, passed: Duration) -> Duration {
    let allowed = BODY_GRACE_S.saturating_add(received / BODY_RATE_BYTES_PER_S);
    Duration::from_secs(allowed).saturating_sub(passed)
}

fn too_slow_error() -> Problem {
    Problem::new(
        Code::RequestTimeout,
        format!(
            "the body arrived at less than {BODY_RATE_BYTES_PER_S} bytes per second after the first {BODY_GRACE_S} s"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sender_gets_a_grace_period_then_a_minimum_rate() {
        assert_eq!(time_left_for_sender(0, Duration::ZERO), Duration::from_secs(10));
        assert_eq!(time_left_for_sender(0, Duration::from_secs(10)), Duration::ZERO);
        assert_eq!(time_left_for_sender(5 * 1024, Duration::from_secs(10)), Duration::from_secs(5));
        assert_eq!(
            time_left_for_sender(u64::MAX, Duration::from_secs(9)),
            Duration::from_secs(10 + u64::MAX / 1024 - 9)
        );
    }
}
