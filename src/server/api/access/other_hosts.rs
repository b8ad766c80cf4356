//! Keeps clients on other hosts out of a member that requires neither logins nor client certificates.
//!
//! Invariant: the member that has the client's connection decides. It relays no request that it would refuse, and
//! marks those that need a login, because the holder may not have heard yet that authentication is on. This module must not know how a protocol formats a refusal.

use super::credentials::{Relayed, client_ip};
use super::forwarded::is_forwarded_from_other_host;
use crate::State;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::http::Extensions;
use hyper::http::request::Parts;
use tenure_net::tls::Certificate;
use tenure_service::auth::OpenPolicy;

const NEEDS_LOGIN: HeaderName = HeaderName::from_static("tenure-needs-login");

pub(crate) const PROBLEM: &str = "this member serves only its own host, at 127.0.0.1 or ::1, because it requires neither logins nor client certificates";

pub(crate) fn describe_ways_out(state: &State) -> String {
    state.service.auth().open_policy().map(OpenPolicy::describe_ways_out).unwrap_or_default()
}

/// Whether the request may be served only while authentication is on.
pub(crate) fn needs_authentication(headers: &HeaderMap, extensions: &Extensions, state: &State) -> bool {
    if extensions.get::<Relayed>().is_some() {
        return headers.contains_key(NEEDS_LOGIN);
    }
    let known_address = |address| (!is_forwarded_from_other_host(headers)).then_some(address);
    client_ip(extensions).is_some_and(|address| state.service.auth().needs_credentials_from(known_address(address)))
        && extensions.get::<Certificate>().is_none()
}

pub(crate) fn mark_before_relaying(parts: &mut Parts, state: &State) {
    if needs_authentication(&parts.headers, &parts.extensions, state) {
        parts.headers.insert(NEEDS_LOGIN, HeaderValue::from_static("true"));
    }
}
