//! Keeps clients on other hosts out of a member that requires neither logins nor client certificates.
//!
//! Invariant: the member that has the client's connection decides, so a request that it would refuse is never relayed.
//! This module must not know how a protocol formats a refusal.

use super::credentials::client_ip;
use crate::api::State;
use crate::api::relay::Relayed;
use crate::net::tls::Certificate;
use hyper::http::Extensions;

pub(in crate::api) const PROBLEM: &str = "this member serves only its own host, at 127.0.0.1 or ::1, because it requires neither logins nor client certificates";

pub(in crate::api) fn describe_ways_out(state: &State) -> String {
    format!(
        "on the member's host, run `tenure --endpoints localhost:{} auth enable`, or start a new cluster with \
         --initial-root-password-file. To let every host read and change all data, start the members with \
         --allow-open-access",
        state.options.listen.port()
    )
}

/// Whether the request may be served only while authentication is on.
pub(in crate::api) fn needs_authentication(extensions: &Extensions, state: &State) -> bool {
    client_ip(extensions).is_some_and(|address| state.service.auth().needs_credentials_from(address))
        && extensions.get::<Certificate>().is_none()
        && extensions.get::<Relayed>().is_none()
}
