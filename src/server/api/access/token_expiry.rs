//! Ends a caller's waits and streaming responses when its token is revoked, and the streams also when it expires.
//!
//! Invariant: a stream that is cut off here keeps its lease until the TTL ends, because its holder may still be working.
//! This module must not know what a request waits for.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::future::{Future, pending};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tenure_env::Clock;
use tenure_net::ClientProbe;
use tenure_service::auth::OpenToken;

/// What limits the life of a request that was made with a token. Other credentials have no limits.
#[derive(Debug, Clone, Default)]
pub(crate) struct TokenLimits {
    /// The wall time at which the token expires.
    pub(super) expires_ms: Option<u64>,
    /// The token, if it can be revoked.
    pub(super) revocable: Option<Arc<OpenToken>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenEnd {
    Expired,
    Revoked,
}

/// Returns the last frame of a stream that is cut off: an error, or gRPC's trailers. Either way, the client does not
/// mistake a partial response for a complete one.
pub(super) type LastFrame = fn(TokenEnd) -> Result<Frame<Bytes>, axum::Error>;

impl TokenLimits {
    pub(crate) fn is_revoked(&self) -> bool {
        self.revocable.as_ref().is_some_and(|token| token.is_revoked())
    }

    /// Never completes unless the token is revoked.
    pub(super) async fn wait_until_revoked(&self) {
        match &self.revocable {
            Some(token) => token.wait_until_revoked().await,
            None => pending().await,
        }
    }

    /// Runs `work`, or returns `None` if the token is revoked first.
    pub(crate) async fn run_until_revoked<T>(&self, work: Pin<&mut impl Future<Output = T>>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.wait_until_revoked() => None,
        }
    }

    /// Cuts a stream off when the token ends. A body of known length is returned unchanged.
    pub(crate) fn limit_stream(self, response: Response, clock: &dyn Clock, last_frame: LastFrame) -> Response {
        if (self.expires_ms.is_none() && self.revocable.is_none()) || response.body().size_hint().exact().is_some() {
            return response;
        }
        let left = self.expires_ms.map(|end_ms| Duration::from_millis(end_ms.saturating_sub(clock.wall_ms())));
        let (expiry, limits) = (left.map(tokio::time::sleep), self.clone());
        let end = async move {
            let Some(expiry) = expiry else { return limits.wait_until_revoked().map(|()| TokenEnd::Revoked).await };
            limits.run_until_revoked(std::pin::pin!(expiry)).await.map_or(TokenEnd::Revoked, |()| TokenEnd::Expired)
        };
        let probe = response.extensions().get().cloned();
        response
            .map(|body| Body::new(LimitedBody { body: Some(body), limits: self, end: end.boxed(), probe, last_frame }))
    }
}

struct LimitedBody {
    /// The inner body. It is dropped when the token ends, which frees its resources.
    body: Option<Body>,
    limits: TokenLimits,
    end: BoxFuture<'static, TokenEnd>,
    probe: Option<ClientProbe>,
    last_frame: LastFrame,
}

impl HttpBody for LimitedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = self.get_mut();
        let Some(body) = &mut this.body else { return Poll::Ready(None) };
        let end = match this.end.poll_unpin(cx) {
            Poll::Ready(end) => end,
            Poll::Pending => match ready!(Pin::new(body).poll_frame(cx)) {
                Some(Ok(frame)) if frame.is_data() && this.limits.is_revoked() => TokenEnd::Revoked,
                next => return Poll::Ready(next),
            },
        };
        this.probe.iter().for_each(ClientProbe::mark_cut_off);
        this.body = None;
        Poll::Ready(Some((this.last_frame)(end)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::default()
    }
}
