//! Continues a stream in its namespace's new group, on the client's existing connection.
//!
//! The member that serves the stream ends it with a trailer, which says where to continue. The member that the client
//! is connected to then sends the request again, and appends the new stream.
//!
//! Invariant: the client never sees that trailer. This module must not know the format of the stream.

use super::{Progress, RepeatableRequest, Reroute};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::{Body as _, Frame};
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use std::sync::{Arc, OnceLock};
use tenure_net::ClientProbe;

const RESUME_WITH: HeaderName = HeaderName::from_static("tenure-resume-with");
/// It would take precedence over the new parameters.
const LAST_EVENT_ID: &str = "last-event-id";

/// A response extension: where a stream continues. Its handler sets that before the stream ends.
#[derive(Debug, Clone, Default)]
pub(crate) struct ResumePoint(Arc<OnceLock<HeaderMap>>);

impl ResumePoint {
    /// Continues with these query parameters in place of the client's.
    pub(crate) fn set_params(&self, params: String) {
        self.0.get_or_init(|| HeaderValue::try_from(params).into_iter().map(|value| (RESUME_WITH, value)).collect());
    }

    pub(crate) fn set_progress(&self, progress: Progress) {
        self.0.get_or_init(|| progress.into_headers());
    }
}

/// On the serving member, appends the trailer to a stream whose handler may ask for one.
pub(crate) fn append_resume_trailer(mut response: Response) -> Response {
    let Some(ResumePoint(trailers)) = response.extensions_mut().remove() else { return response };
    response.extensions_mut().insert(Reroute::Resume);
    let trailer = stream::once(async move { Some(Ok(Frame::trailers(trailers.get()?.clone()))) });
    response.map(|body| Body::new(StreamBody::new(BodyStream::new(body).chain(trailer.filter_map(std::future::ready)))))
}

/// Makes a stream go on with the response of `send` whenever it ends with the trailer. If that response is an error,
/// the stream just ends, and the client gets the error when it reconnects.
pub(crate) fn resume_after_moves(
    response: Response,
    request: RepeatableRequest,
    send: impl Fn(&mut RepeatableRequest) -> BoxFuture<'_, Response> + Send + 'static,
) -> Response {
    let probe = response.extensions().get().cloned();
    response.map(|body| {
        let frames = stream::unfold(
            Box::new(Resumer { body, request, probe, send: Box::new(send) }),
            |mut resumer| async move { Some((resumer.next_frame().await?, resumer)) },
        );
        Body::new(StreamBody::new(frames.fuse()))
    })
}

type SendRequest = dyn Fn(&mut RepeatableRequest) -> BoxFuture<'_, Response> + Send;

struct Resumer {
    body: Body,
    request: RepeatableRequest,
    /// The probe of the first response. Only that one is attached to the client's connection.
    probe: Option<ClientProbe>,
    send: Box<SendRequest>,
}

impl Resumer {
    async fn next_frame(&mut self) -> Option<Result<Frame<Bytes>, axum::Error>> {
        loop {
            let end = match self.body.frame().await?.map(Frame::into_trailers) {
                // `into_trailers` gives a data frame back as its error. The stream itself has not failed.
                Ok(Err(data)) => return Some(Ok(data)),
                Ok(Ok(trailers)) => Ok(trailers),
                Err(error) => Err(error),
            };

            // Trailers or an error end this body. It is dropped now, so that it is not polled again and holds nothing
            // while the next stream opens.
            self.body = Body::empty();
            // A broken stream does not say where to continue, so the client gets the error and must reconnect.
            let Ok(mut trailers) = end else { return end.err().map(Err) };

            // This removes the resume point from the trailers even if no stream follows, so the client never sees it.
            match self.open_next_stream(&mut trailers).await {
                Some(body) => self.body = body,
                // Any trailers that are left are the status of a gRPC stream, which its client needs.
                None => return (!trailers.is_empty()).then(|| Ok(Frame::trailers(trailers))),
            }
        }
    }

    async fn open_next_stream(&mut self, trailers: &mut HeaderMap) -> Option<Body> {
        // The trailers give either progress or new query parameters. With neither, the stream has really ended.
        if !self.request.take_progress(trailers) {
            replace_params(&mut self.request.parts, trailers.remove(RESUME_WITH)?.to_str().ok()?)?;
        }
        // The request's body broke off, or is no longer kept from the resume point on. The new stream would miss or
        // repeat some of what the client sent.
        if !self.request.prepare_resume() {
            return None;
        }

        let sent = (self.send)(&mut self.request);
        let (parts, body) = sent.await.into_parts();
        // Only the first response is attached to the client's connection, so the new probe could not ping the client.
        if let (Some(first), Some(next)) = (&self.probe, parts.extensions.get::<ClientProbe>()) {
            next.share_connection_of(first);
        }
        // A gRPC error has the status 200, but no body.
        (parts.status.is_success() && !body.is_end_stream()).then_some(body)
    }
}

fn replace_params(request: &mut Parts, params: &str) -> Option<()> {
    let name_of = |pair: &str| pair.split('=').next().unwrap_or_default().to_owned();
    let replaced: Vec<String> = params.split('&').map(name_of).collect();
    let pairs = request.uri.query().into_iter().flat_map(|query| query.split('&'));
    let pairs: Vec<&str> = pairs.filter(|pair| !replaced.contains(&name_of(pair))).chain([params]).collect();
    let mut uri = request.uri.clone().into_parts();
    uri.path_and_query = Some(format!("{}?{}", request.uri.path(), pairs.join("&")).parse().ok()?);
    request.uri = hyper::Uri::from_parts(uri).ok()?;
    request.headers.remove(LAST_EVENT_ID);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_position_replaces_the_one_that_the_client_gave() {
        let request =
            hyper::Request::get("http://a.example/v1/watch?after=3&key=after%3D&timeout=9s").header(LAST_EVENT_ID, "5");
        let mut resumed = request.body(()).unwrap().into_parts().0;
        replace_params(&mut resumed, "after=7&timeout=20ms").unwrap();
        assert_eq!(resumed.uri, "http://a.example/v1/watch?key=after%3D&after=7&timeout=20ms");
        assert!(resumed.headers.is_empty());
    }
}
