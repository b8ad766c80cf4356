//! The end that accepted the connection. It answers calls and streams of appends.
//!
//! Invariant: at most `PEER_CALLS_MAX` calls run at a time. It must not know what a request means.

use super::frame::{Frame, protocol_error};
use super::pump::{Role, pump_frames};
use super::stream::{OpenStream, new_inbox};
use crate::codec::CallResponse;
use crate::handler::{Answerer, answer_call};
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, ready};
use futures_util::stream::FuturesUnordered;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tenure_model::limits;
use tenure_raft::Lane;
use tenure_telemetry::peers::PeerMetrics;
use tokio::io::{AsyncRead, AsyncWrite};

/// How long a caller may be silent. This only frees the connection: the caller has given up on it long before.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Runs the connection until it fails, and returns the reason. `is_admitted` is asked again for each stream.
pub(crate) async fn run_responder(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    answerer: Arc<dyn Answerer>,
    is_admitted: impl Fn() -> bool,
    metrics: &PeerMetrics,
) -> io::Error {
    let mut responder = Responder { answerer, is_admitted, calls: FuturesUnordered::new(), stream: None };
    pump_frames(socket, &mut responder, SILENCE_MAX, metrics).await
}

struct Responder<F> {
    answerer: Arc<dyn Answerer>,
    is_admitted: F,
    calls: FuturesUnordered<BoxFuture<'static, CallResponse>>,
    stream: Option<OpenStream>,
}

impl<F: Fn() -> bool> Role for Responder<F> {
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.calls.len() >= limits::PEER_CALLS_MAX {
            return Poll::Pending;
        }
        self.stream.as_mut().map_or(Poll::Ready(()), |stream| stream.poll_ready(cx))
    }

    fn receive(&mut self, frame: Frame) -> io::Result<()> {
        match frame {
            Frame::Call(call) => self.calls.push(Box::pin(answer_call(Arc::clone(&self.answerer), call))),
            Frame::Open(_) if !(self.is_admitted)() => return Err(io::Error::other("the peer is no longer admitted")),
            Frame::Open(number) => {
                let (inbox, requests) = new_inbox();
                let requests = requests.filter_map(|request| ready(request.ok())).boxed();
                self.stream = Some(OpenStream::new(number, inbox, self.answerer.answer_stream(Lane::Append, requests)));
            }
            Frame::Stream(number, event) => {
                // The responses may have ended while more requests were on their way.
                if let Some(stream) = &mut self.stream {
                    stream.receive(number, event);
                }
            }
            Frame::Response(_) | Frame::KeepAlive => return Err(protocol_error("a frame that is not a request")),
        }
        Ok(())
    }

    fn poll_outgoing(&mut self, cx: &mut Context<'_>) -> Poll<Frame> {
        if !self.calls.is_empty()
            && let Poll::Ready(Some(response)) = self.calls.poll_next_unpin(cx)
        {
            return Poll::Ready(Frame::Response(response));
        }
        let frame = self.stream.as_mut().map_or(Poll::Pending, |stream| stream.poll_outgoing(cx));
        self.stream.take_if(|stream| stream.has_sent_end());
        frame
    }
}
