//! The headers that every response carries, and the responses for errors. This module must not know what has caused an
//! error.

use crate::body::Body;
use crate::errors::problem::{Problem, ProblemContext};
use crate::errors::status::Code;
use crate::{State, request_id};
use axum::extract::Request;
use axum::response::Response;
use hyper::StatusCode;
use hyper::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use tenure_service::{Header, Service};

const TENURE_REVISION: HeaderName = HeaderName::from_static("tenure-revision");
pub(super) const TENURE_SERVED_BY: HeaderName = HeaderName::from_static("tenure-served-by");
const TENURE_LEADER: HeaderName = HeaderName::from_static("tenure-leader");
const TENURE_TERM: HeaderName = HeaderName::from_static("tenure-term");
const TENURE_STALENESS_MS: HeaderName = HeaderName::from_static("tenure-staleness-ms");

pub(super) fn reject_before_routing(state: &State, request: &Request, problem: Problem) -> Response {
    let request_id = request_id::find_or_generate(request.headers(), state);
    error_response(&state.service, problem, &request_id, !request.method().is_safe(), false).map(axum::body::Body::new)
}

pub(super) fn error_response(
    service: &Service,
    mut problem: Problem,
    request_id: &str,
    mutates: bool,
    pretty: bool,
) -> hyper::Response<Body> {
    let header = problem.take_header().unwrap_or_else(|| service.header());
    let around = ProblemContext { is_write: mutates, revision: Some(header.revision), request_id, pretty };
    if matches!(problem.code(), Code::NoLeader | Code::Timeout) {
        problem.append_unreachable_voters(&service.health().missing_voters());
    }
    if problem.code() == Code::NotReady
        && service.health().out_of_service_reason().is_none()
        && let Some(why) = service.health().explain_unknown_state()
    {
        problem = problem.with_detail(why.to_owned());
    }
    if problem.code() == Code::Internal {
        tracing::error!(request_id, "a request failed with an internal error");
    }
    let mut response = problem.into_response(around);
    add_member_headers(response.headers_mut(), &header);
    response
}

/// Adds the headers that say which member responded, and at which revision and term.
pub(super) fn add_member_headers(headers: &mut HeaderMap, header: &Header) {
    headers.reserve(6);
    headers.insert(TENURE_REVISION, header.revision.into());
    headers.insert(TENURE_SERVED_BY, name_to_header_value(&header.member_name));
    if let Some(leader) = &header.leader_name {
        headers.insert(TENURE_LEADER, name_to_header_value(leader));
    }
    headers.insert(TENURE_TERM, header.term.into());
    if let Some(staleness_ms) = header.staleness_ms {
        headers.insert(TENURE_STALENESS_MS, staleness_ms.into());
    }
}

/// Converts a member's name to a header value, percent-encoding it if necessary.
pub(super) fn name_to_header_value(name: &str) -> HeaderValue {
    HeaderValue::try_from(name).unwrap_or_else(|_| {
        let encoded = utf8_percent_encode(name, CONTROLS).to_string();
        HeaderValue::try_from(encoded).unwrap_or(HeaderValue::from_static("unnamed"))
    })
}

/// Turns a response into the response to HEAD: the same headers and `Content-Length`, but no body.
pub(super) fn into_head_response(response: hyper::Response<Body>) -> hyper::Response<Body> {
    let (mut parts, body) = response.into_parts();
    let bodiless = matches!(parts.status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    if let Some(length) = body.len().filter(|_| !bodiless) {
        parts.headers.insert(CONTENT_LENGTH, length.into());
    }
    hyper::Response::from_parts(parts, Body::empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_name_is_percent_encoded_when_header_invalid() {
        assert_eq!(name_to_header_value("n1"), "n1");
        assert_eq!(name_to_header_value("knöt\n"), "knöt\n".replace('ö', "%C3%B6").replace('\n', "%0A"));
    }
}
