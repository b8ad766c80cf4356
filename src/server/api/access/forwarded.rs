//! Reads the headers in which a proxy names its client.
//!
//! Invariant: any client can send them, so they only take trust away. Limits and logs never use them.

use hyper::header::{HeaderMap, HeaderName};
use std::net::{IpAddr, SocketAddr};

pub(crate) fn is_forwarding_header(name: &HeaderName) -> bool {
    matches!(
        name.as_str(),
        "forwarded"
            | "x-forwarded-for"
            | "x-real-ip"
            | "x-envoy-external-address"
            | "cf-connecting-ip"
            | "true-client-ip"
    )
}

/// Whether any hop is not at a loopback address. One that a proxy hides, as with `unknown`, counts too.
pub(super) fn is_forwarded_from_other_host(headers: &HeaderMap) -> bool {
    headers.iter().filter(|(name, _)| is_forwarding_header(name)).any(|(name, value)| {
        let text = String::from_utf8_lossy(value.as_bytes()).to_ascii_lowercase();
        let start = if name == "forwarded" { "for=" } else { "" };
        let mut hops = text.split([',', ';']).filter_map(|part| part.trim().strip_prefix(start));
        hops.any(|hop| !hop.is_empty() && !is_loopback(hop.trim_matches('"')))
    })
}

fn is_loopback(hop: &str) -> bool {
    let with_port = || hop.parse::<SocketAddr>().map(|address| address.ip());
    let address = hop.trim_matches(['[', ']']).parse::<IpAddr>().or_else(|_| with_port());
    address.is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_hop_must_be_on_this_host() {
        for (name, value, is_other_host) in [
            ("x-forwarded-for", "127.0.0.1, ::1, ::ffff:127.0.0.1, 127.0.0.1:9", false),
            ("x-forwarded-for", "127.0.0.1, 192.0.2.7", true),
            ("x-forwarded-for", "192.0.2.7,127.0.0.1", true),
            ("x-forwarded-for", "unknown", true),
            ("x-real-ip", "2001:db8::1", true),
            ("forwarded", r#"for="[::1]:4711";proto=https;by=192.0.2.1, for="[::1]""#, false),
            ("forwarded", "proto=http; For=192.0.2.7", true),
            ("forwarded", "for=127.0.0.1, for=_hidden", true),
            ("x-request-id", "192.0.2.7", false),
        ] {
            let headers = HeaderMap::from_iter([(HeaderName::from_static(name), value.parse().unwrap())]);
            assert_eq!(is_forwarded_from_other_host(&headers), is_other_host, "{name}: {value}");
        }
    }
}
