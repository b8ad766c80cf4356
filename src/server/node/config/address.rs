//! Settings that hold addresses. `tenure_dial::Address` parses them; this module adds each setting's defaults.
//!
//! Invariant: a usable URL is stored as typed, because members compare their URLs as text. This module must
//! not know where a setting comes from.

use super::MetricsAddress;
use std::net::{SocketAddr, ToSocketAddrs};
use tenure_dial::Address;

pub(super) const CLIENT_PORT: u16 = 2379;
pub(super) const PEER_PORT: u16 = 2380;

/// Resolves an address to listen on. Without `default_port`, the address must have a port.
pub(super) fn resolve(address: &Address, default_port: Option<u16>) -> Result<SocketAddr, String> {
    let host = address.host();
    let port = address.port().or(default_port).ok_or_else(|| format!("the port is missing; write {host}:PORT"))?;
    if let Ok(address) = format!("{host}:{port}").parse() {
        return Ok(address);
    }
    let found = (host.trim_matches(['[', ']']), port).to_socket_addrs().ok().and_then(|mut found| found.next());
    found.ok_or_else(|| format!("cannot resolve the host {host:?}; expected HOST:PORT such as 127.0.0.1:{port}"))
}

pub(super) fn listen_client(text: &str) -> Result<Vec<SocketAddr>, String> {
    text.split(',').map(|one| resolve(&Address::parse(one)?, Some(CLIENT_PORT))).collect()
}

/// The scheme is ignored, because members use TLS whether it says `http` or `https`.
pub(super) fn listen_peer(text: &str) -> Result<SocketAddr, String> {
    resolve(&Address::parse(text)?, Some(PEER_PORT))
}

pub(super) fn listen_metrics(text: &str) -> Result<Option<MetricsAddress>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let address = Address::parse(text)?;
    Ok(Some(MetricsAddress { address: resolve(&address, None)?, is_secure: address.scheme() == Some("https") }))
}

/// Returns the schemes in a list of addresses or of `NAME=ADDRESS`.
pub(super) fn list_schemes(text: &str) -> Vec<&'static str> {
    let addresses = text.split(',').map(|one| one.split_once('=').map_or(one, |(_, address)| address));
    addresses.filter_map(|address| Address::parse(address).ok()?.scheme()).collect()
}

/// Parses the URL that clients are told. A URL with a scheme may do without a port, as it does behind a proxy.
pub(super) fn client_url(text: &str, default_scheme: &str, default_port: u16) -> Result<String, String> {
    if is_usable_url(text) {
        return Ok(text.to_owned());
    }
    let address = Address::parse(text)?;
    match (address.scheme(), address.port()) {
        (Some(scheme), None) => Ok(format!("{scheme}://{}", address.host())),
        _ => address.to_url(default_scheme, default_port),
    }
}

/// Parses the URL that other members are told.
pub(super) fn peer_url(text: &str, default_port: u16) -> Result<String, String> {
    if is_usable_url(text) && final_port(text).is_some_and(|port| port > 0) {
        return Ok(text.to_owned());
    }
    Address::parse(text)?.to_url("http", default_port)
}

/// Parses the list of members to join. These URLs are not stored.
pub(super) fn join_urls(text: &str) -> Result<Vec<String>, String> {
    let parse_one = |text: &str| Address::parse(text)?.to_url("http", PEER_PORT);
    text.split(',').map(str::trim).filter(|one| !one.is_empty()).map(parse_one).collect()
}

/// Parses the origin of a web page. It has no defaults, because it must equal what a browser sends.
pub(super) fn origin(text: &str) -> Result<String, String> {
    if text.contains('*') {
        return Err("wildcards are not supported; list each origin as SCHEME://HOST[:PORT]".to_owned());
    }
    if is_usable_url(text) {
        return Ok(text.to_owned());
    }
    let address = Address::parse(text)?;
    let port = address.port().map(|port| format!(":{port}")).unwrap_or_default();
    let authority = format!("{}{port}", address.host());
    let scheme = address.scheme().ok_or_else(|| format!("write https://{authority} or http://{authority}"))?;
    Ok(format!("{scheme}://{authority}"))
}

/// Whether this is a whole URL that can be dialled as it is written.
fn is_usable_url(text: &str) -> bool {
    let authority = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://"));
    let is_plain = |authority: &&str| !authority.contains(|c: char| c == '/' || c.is_whitespace());
    authority
        .filter(is_plain)
        .is_some_and(|authority| Address::parse(text).is_ok_and(|address| authority.contains(address.host())))
}

fn final_port(url: &str) -> Option<u16> {
    url.rsplit_once(':')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_an_address_gives_the_same_url() {
        for (url, spellings) in [
            ("http://db:2380", &["db", "db:2380", "db/", " db:2380/ ", "http://db", "HTTP://db:2380//", "[db]"][..]),
            ("https://Db:1", &["https://Db:1", "Https://Db:1/"]),
            ("http://10.0.0.1:2380", &["10.0.0.1", "[10.0.0.1]:2380"]),
            ("http://[::1]:2380", &["::1", "[::1]", "[::1]:2380/", "http://[::1]/"]),
            ("http://[::1]:23800", &["::1:23800"]),
            ("http://[fe80::1%eth0]:2380", &["fe80::1%eth0", "fe80::1%eth0:2380"]),
        ] {
            for text in spellings {
                assert_eq!(peer_url(text, PEER_PORT).as_deref(), Ok(url), "{text}");
                assert_eq!(join_urls(text), Ok(vec![url.to_owned()]), "{text}");
            }
        }
    }

    #[test]
    fn ambiguous_and_invalid_addresses_are_refused_with_the_right_spelling() {
        for (text, fix) in [
            ("::1:2379", "write [::1]:2379 if 2379 is the port, or [::1:2379] if"),
            ("https://::1:2379", "write https://[::1]:2379 if"),
            ("2379", "write 127.0.0.1:2379, or 0.0.0.0:2379"),
            (":2379", "write 127.0.0.1:2379, or 0.0.0.0:2379"),
            ("http://db:1/v1", "write http://db:1"),
            ("http:/db:1", "expected http://HOST:PORT"),
            ("db:", "not a port"),
            ("db:65536", "not a port"),
            ("db:1:2", "too many colons"),
            ("[::1", "[::1]:2379"),
            ("[::1]2379", "[::1]:2379"),
            ("[db:1]", "[::1]:2379"),
            ("tcp://db:1", "expected http://HOST:PORT"),
            ("unix:///run/etcd", "Unix sockets"),
            ("", "expected"),
            ("http://", "expected"),
            ("a b", "expected"),
            ("http://ann:canary@db:1/x", "cannot contain a user"),
        ] {
            let problem = Address::parse(text).unwrap_err();
            assert!(problem.contains(fix) && !problem.contains("canary"), "{text}: {problem}");
        }
        assert!(peer_url("db:0", PEER_PORT).is_err() && peer_url("db", 0).is_err() && join_urls("db:0").is_err());
        assert_eq!(listen_metrics("127.0.0.1").unwrap_err(), "the port is missing; write 127.0.0.1:PORT");
        assert_eq!(origin("a.example/").unwrap_err(), "write https://a.example or http://a.example");
    }

    #[test]
    fn usable_urls_are_stored_as_typed() {
        for text in ["http://DB:02380", "https://[0::1]:1"] {
            assert_eq!(peer_url(text, PEER_PORT).as_deref(), Ok(text));
            assert_eq!(client_url(text, "https", 1).as_deref(), Ok(text));
        }
        for text in ["http://::1:2380", "http://:2380"] {
            assert!(
                peer_url(text, PEER_PORT).is_err() && client_url(text, "https", 1).is_err() && join_urls(text).is_err()
            );
        }
        for text in ["https://db", "https://db/"] {
            assert_eq!(client_url(text, "http", 1).as_deref(), Ok("https://db"));
            assert_eq!(origin(text).as_deref(), Ok("https://db"));
        }
    }

    #[test]
    fn listen_addresses_get_the_default_port() {
        let found = listen_client("127.0.0.1, http://[::1]/,[fe80::1%2]:0").unwrap();
        let found: Vec<String> = found.iter().map(SocketAddr::to_string).collect();
        assert_eq!(found, ["127.0.0.1:2379", "[::1]:2379", "[fe80::1%2]:0"]);
        assert_eq!(listen_peer("https://0.0.0.0/").unwrap().to_string(), "0.0.0.0:2380");
        assert!(listen_metrics("HTTPS://127.0.0.1:1/").unwrap().unwrap().is_secure);
        assert_eq!(list_schemes("a=https://h:1, b=h:2,http://h"), ["https", "http"]);
    }
}
