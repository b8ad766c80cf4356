//! The end that dialled the connection. It sends the calls of an exchange, and opens streams.
//!
//! It must not know which peer it talks to.

use super::frame::{Frame, protocol_error};
use super::pump::{Role, pump_frames};
use super::stream::{Inbox, Items, OpenStream, new_inbox};
use crate::codec::Call;
use crate::exchange::ResponseReader;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use std::io;
use std::task::{Context, Poll};
use std::time::Duration;
use tenure_raft::TransportError;
use tenure_telemetry::peers::PeerMetrics;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;

struct NewStream {
    requests: Items,
    responses: Inbox,
}

/// Opens streams on a connection. It is cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct StreamOpener(mpsc::Sender<NewStream>);

impl StreamOpener {
    /// Sends `requests` and returns their responses. The connection's previous stream fails.
    ///
    /// # Errors
    /// If the connection has ended. No request was sent then.
    pub(crate) async fn open(&self, requests: BoxStream<'static, Bytes>) -> Result<Items, TransportError> {
        let (inbox, responses) = new_inbox();
        match self.0.send(NewStream { requests: requests.map(Ok).boxed(), responses: inbox }).await {
            Ok(()) => Ok(responses),
            Err(_) => Err(TransportError::Unreachable("the connection has ended".to_owned())),
        }
    }
}

/// Returns the opener of streams, and a future that runs the connection until it fails and then returns the reason.
pub(crate) fn run_caller<'a>(
    socket: impl AsyncRead + AsyncWrite + Unpin + 'a,
    calls: impl Stream<Item = Call> + Send + 'static,
    responses: &'a ResponseReader,
    silence_max: Duration,
    metrics: &'a PeerMetrics,
) -> (StreamOpener, impl Future<Output = io::Error> + 'a) {
    let (opener, new_streams) = mpsc::channel(1);
    let mut caller = Caller { calls: calls.fuse().boxed(), responses, new_streams, streams_opened: 0, stream: None };
    (StreamOpener(opener), async move { pump_frames(socket, &mut caller, silence_max, metrics).await })
}

struct Caller<'a> {
    calls: BoxStream<'static, Call>,
    responses: &'a ResponseReader,
    new_streams: mpsc::Receiver<NewStream>,
    streams_opened: u64,
    stream: Option<OpenStream>,
}

impl Role for Caller<'_> {
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.stream.as_mut().map_or(Poll::Ready(()), |stream| stream.poll_ready(cx))
    }

    fn receive(&mut self, frame: Frame) -> io::Result<()> {
        match (frame, &mut self.stream) {
            (Frame::Response(response), _) => self.responses.deliver_response(response),
            (Frame::Stream(number, event), Some(stream)) => stream.receive(number, event),
            _ => return Err(protocol_error("an unexpected frame")),
        }
        Ok(())
    }

    fn poll_outgoing(&mut self, cx: &mut Context<'_>) -> Poll<Frame> {
        if let Poll::Ready(Some(call)) = self.calls.poll_next_unpin(cx) {
            return Poll::Ready(Frame::Call(call));
        }
        if let Poll::Ready(Some(NewStream { requests, responses })) = self.new_streams.poll_recv(cx) {
            self.streams_opened += 1;
            self.stream = Some(OpenStream::new(self.streams_opened, responses, requests));
            return Poll::Ready(Frame::Open(self.streams_opened));
        }
        self.stream.as_mut().map_or(Poll::Pending, |stream| stream.poll_outgoing(cx))
    }
}
