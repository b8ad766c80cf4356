//! Moves frames between a socket and one end of the protocol, and checks that the other end is still running.
//!
//! Each end sends keep-alives without being asked. With ping and reply, a ping could wait behind a large frame on a slow
//! link, and a healthy peer would look dead. This module must not know what the frames mean.

use super::frame::{Frame, FrameCodec};
use futures_util::{SinkExt, StreamExt};
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tenure_telemetry::peers::PeerMetrics;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Sleep, sleep};
use tokio_util::codec::Framed;

/// An end that has sent nothing for a whole tick sends a keep-alive.
const TICK: Duration = Duration::from_millis(500);
/// No more frames are taken while this many bytes wait for the socket.
const WRITE_BUFFER_BYTES: usize = 64 << 10;

/// The caller or the responder.
pub(super) trait Role {
    /// Ready if `receive` may be called. It need not wake the task if `poll_outgoing` is what makes room.
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()>;
    /// Handles a frame. An error closes the connection.
    fn receive(&mut self, frame: Frame) -> io::Result<()>;
    fn poll_outgoing(&mut self, cx: &mut Context<'_>) -> Poll<Frame>;
}

/// Runs the connection until it fails, or the other end has been silent for `silence_max`. Returns the reason.
pub(super) async fn pump_frames(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    role: &mut impl Role,
    silence_max: Duration,
    metrics: &PeerMetrics,
) -> io::Error {
    let mut pump = Pump {
        framed: Framed::new(socket, FrameCodec),
        metrics,
        tick: Box::pin(sleep(TICK)),
        has_sent: false,
        silence: Duration::ZERO,
        silence_max,
    };
    let Err(error) = poll_fn(|cx| pump.poll(role, cx)).await;
    error
}

struct Pump<'a, S> {
    framed: Framed<S, FrameCodec>,
    metrics: &'a PeerMetrics,
    tick: Pin<Box<Sleep>>,
    /// Whether a frame was sent since the last tick.
    has_sent: bool,
    /// How long nothing has arrived, counted in ticks so that a pause of this process does not count.
    silence: Duration,
    silence_max: Duration,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Pump<'_, S> {
    fn poll(&mut self, role: &mut impl Role, cx: &mut Context<'_>) -> Poll<io::Result<Infallible>> {
        loop {
            let is_backpressured = self.read_frames(role, cx)?;
            self.check_tick(is_backpressured, cx)?;
            let has_taken_frames = self.take_outgoing_frames(role, cx)?;
            let was_full = self.is_write_buffer_full();
            let is_flushed = self.framed.poll_flush_unpin(cx)?.is_ready();
            let can_continue = (was_full && is_flushed) || (is_backpressured && has_taken_frames);
            if !can_continue {
                return Poll::Pending;
            }
        }
    }

    /// Passes on the frames that have arrived. Returns true if it stopped because `role` has no room.
    fn read_frames(&mut self, role: &mut impl Role, cx: &mut Context<'_>) -> io::Result<bool> {
        while role.poll_ready(cx).is_ready() {
            let buffered = self.framed.read_buffer().len();
            let next = self.framed.poll_next_unpin(cx);
            if next.is_ready() || self.framed.read_buffer().len() > buffered {
                self.silence = Duration::ZERO;
            }
            let Poll::Ready(frame) = next else { return Ok(false) };
            let frame = frame.ok_or_else(|| io::Error::other("the peer closed the connection"))??;
            self.metrics.received_bytes.inc_by(frame.message_bytes() as u64);
            if frame != Frame::KeepAlive {
                role.receive(frame)?;
            }
        }
        Ok(true)
    }

    /// Encodes outgoing frames until the write buffer is full. Returns true if there were any.
    fn take_outgoing_frames(&mut self, role: &mut impl Role, cx: &mut Context<'_>) -> io::Result<bool> {
        let mut has_taken = false;
        while !self.is_write_buffer_full()
            && let Poll::Ready(frame) = role.poll_outgoing(cx)
        {
            self.metrics.sent_bytes.inc_by(frame.message_bytes() as u64);
            self.framed.start_send_unpin(frame)?;
            has_taken = true;
        }
        self.has_sent |= has_taken;
        Ok(has_taken)
    }

    fn is_write_buffer_full(&self) -> bool {
        self.framed.write_buffer().len() >= WRITE_BUFFER_BYTES
    }

    /// Sends a keep-alive if one is due, and counts the silence unless this end has stopped reading.
    fn check_tick(&mut self, has_stopped_reading: bool, cx: &mut Context<'_>) -> io::Result<()> {
        while self.tick.as_mut().poll(cx).is_ready() {
            self.tick.set(sleep(TICK));
            if !std::mem::take(&mut self.has_sent) && self.framed.write_buffer().is_empty() {
                self.framed.start_send_unpin(Frame::KeepAlive)?;
            }
            if self.silence >= self.silence_max {
                let why = format!("the peer sent nothing for {} ms", self.silence.as_millis());
                return Err(io::Error::new(io::ErrorKind::TimedOut, why));
            }
            self.silence = if has_stopped_reading { Duration::ZERO } else { self.silence + TICK };
        }
        Ok(())
    }
}
