//! Reads and discards what a client still sends after its HTTP/1 connection has been closed for writing.
//!
//! A request can be refused before its body has been read. Closing a socket with unread data resets the connection, so
//! a client that is still sending would get a write error instead of the response (RFC 9112 §9.6). Invariants: draining
//! is bounded in time and keeps no data. This module must not know why the connection closes.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Some clients read the response only after they have sent the whole body. They get this long to send it.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(30);
/// A client that sends nothing for this long has stopped sending.
const SILENCE_MAX: Duration = Duration::from_secs(5);
const BUFFER_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub(super) struct Drain {
    deadline: Pin<Box<Sleep>>,
    silence: Pin<Box<Sleep>>,
}

impl Drain {
    pub(super) fn new() -> Self {
        Self { deadline: Box::pin(sleep(DRAIN_TIME_MAX)), silence: Box::pin(sleep(SILENCE_MAX)) }
    }

    /// Completes when the client closes its side, the connection fails, or a time limit is reached.
    pub(super) fn poll(&mut self, socket: &mut (impl AsyncRead + Unpin), cx: &mut Context<'_>) -> Poll<()> {
        if self.deadline.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        let (mut bytes, mut has_read) = ([0; BUFFER_BYTES], false);
        // tokio's cooperative budget ends this loop even if the client sends faster than we read.
        loop {
            let mut buffer = ReadBuf::new(&mut bytes);
            match Pin::new(&mut *socket).poll_read(cx, &mut buffer) {
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => has_read = true,
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => break,
            }
        }
        if has_read {
            self.silence.set(sleep(SILENCE_MAX));
        }
        self.silence.as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, poll_fn};
    use tokio::io::{AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::timeout;

    /// Checks that draining ends after `seconds`, give or take half a second.
    async fn assert_ends_after(seconds: u64, client: impl AsyncFnOnce(DuplexStream)) {
        let (near, mut far) = duplex(1024);
        let mut drain = Drain::new();
        let check = async {
            let early = Duration::from_secs(seconds) - Duration::from_millis(500);
            assert!(timeout(early, poll_fn(|cx| drain.poll(&mut far, cx))).await.is_err(), "ended early");
            assert!(timeout(Duration::from_secs(1), poll_fn(|cx| drain.poll(&mut far, cx))).await.is_ok(), "went on");
        };
        let send = async {
            client(near).await;
            pending::<()>().await;
        };
        tokio::select! {
            () = check => {}
            () = send => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn draining_ends_when_the_client_closes_falls_silent_or_takes_too_long() {
        assert_ends_after(2, async |_open| sleep(Duration::from_secs(2)).await).await;
        assert_ends_after(5, async |_open| pending().await).await;
        assert_ends_after(30, async |mut client| {
            while client.write_all(&[0; 4096]).await.is_ok() {
                sleep(Duration::from_secs(1)).await;
            }
        })
        .await;
    }
}
