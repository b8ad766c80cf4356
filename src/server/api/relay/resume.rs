//! Continues a watch stream in its namespace's new group, on the client's existing connection.
//!
//! The member that serves the stream ends it with a trailer, which holds the query parameters that continue it. The
//! member that the client is connected to then sends the request again with those, and appends the new stream.
//!
//! Invariant: the client never sees the trailer. This module must not know the format of the stream.

use super::Reroute;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use std::sync::{Arc, OnceLock};

const RESUME_WITH: HeaderName = HeaderName::from_static("tenure-resume-with");
/// It would take precedence over the new parameters.
const LAST_EVENT_ID: &str = "last-event-id";

/// A response extension: the parameters that continue a stream, which its handler sets before the stream ends.
#[derive(Debug, Clone, Default)]
pub(in crate::api) struct ResumeParams(pub(in crate::api) Arc<OnceLock<String>>);

/// On the serving member, appends the trailer to a stream whose handler may ask for one.
pub(in crate::api) fn append_resume_trailer(mut response: Response) -> Response {
    let Some(ResumeParams(params)) = response.extensions_mut().remove() else { return response };
    response.extensions_mut().insert(Reroute::Resume);
    let trailer = stream::once(async move {
        let value = HeaderValue::try_from(params.get()?).ok()?;
        Some(Ok(Frame::trailers(HeaderMap::from_iter([(RESUME_WITH, value)]))))
    });
    response.map(|body| Body::new(StreamBody::new(BodyStream::new(body).chain(trailer.filter_map(std::future::ready)))))
}

/// Returns a body that goes on with the response of `send` whenever it ends with the trailer. If that response is an
/// error, the body just ends, and the client gets the error when it reconnects.
pub(in crate::api) fn resume_after_moves(
    body: Body,
    request: Parts,
    send: impl Fn(Request) -> BoxFuture<'static, Response> + Send + Sync + 'static,
) -> Body {
    Body::from_stream(stream::unfold((body, Box::new((request, send))), |(mut body, resumer)| async move {
        loop {
            let trailers = match body.frame().await?.map(Frame::into_data) {
                Ok(Ok(chunk)) => return Some((Ok(chunk), (body, resumer))),
                Ok(Err(frame)) => frame.into_trailers().ok()?,
                Err(error) => return Some((Err(error), (Body::empty(), resumer))),
            };
            let (request, send) = &*resumer;
            let response = send(replace_params(request, trailers.get(RESUME_WITH)?.to_str().ok()?)?).await;
            body = Some(response).filter(|response| response.status().is_success())?.into_body();
        }
    }))
}

fn replace_params(request: &Parts, params: &str) -> Option<Request> {
    let name_of = |pair: &str| pair.split('=').next().unwrap_or_default().to_owned();
    let replaced: Vec<String> = params.split('&').map(name_of).collect();
    let pairs = request.uri.query().into_iter().flat_map(|query| query.split('&'));
    let pairs: Vec<&str> = pairs.filter(|pair| !replaced.contains(&name_of(pair))).chain([params]).collect();
    let mut uri = request.uri.clone().into_parts();
    uri.path_and_query = Some(format!("{}?{}", request.uri.path(), pairs.join("&")).parse().ok()?);
    let mut request = request.clone();
    request.uri = hyper::Uri::from_parts(uri).ok()?;
    request.headers.remove(LAST_EVENT_ID);
    Some(Request::from_parts(request, Body::empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_position_replaces_the_one_that_the_client_gave() {
        let request =
            Request::get("http://a.example/v1/watch?after=3&key=after%3D&timeout=9s").header(LAST_EVENT_ID, "5");
        let resumed = replace_params(&request.body(()).unwrap().into_parts().0, "after=7&timeout=20ms").unwrap();
        assert_eq!(resumed.uri(), "http://a.example/v1/watch?key=after%3D&after=7&timeout=20ms");
        assert!(resumed.headers().is_empty());
    }
}
