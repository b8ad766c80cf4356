//! Protects a node from cross-site requests that web pages send through a user's browser.
//!
//! A page can send simple requests to any address without a preflight, and its own host name can resolve to 127.0.0.1.
//! Browsers send headers that reveal a request's origin. curl and libraries send none of them and are not affected.

use super::credentials::client_ip;
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::{Body, Options, State};
use hyper::header::{
    ACCEPT_LANGUAGE, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_METHOD, HeaderMap, HeaderName,
    HeaderValue, ORIGIN, REFERER, USER_AGENT, VARY,
};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use std::net::IpAddr;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Refuses cross-origin writes, and browser requests that could come from DNS rebinding.
pub(crate) fn reject_cross_site(parts: &Parts, state: &State) -> Result<(), Problem> {
    let is_local = || client_ip(&parts.extensions).is_some_and(|client| client.is_loopback());
    let relies_on_loopback =
        state.options.listen.ip().is_loopback() || (is_local() && state.service.auth().is_loopback_only());
    check_origin(parts, &state.options, relies_on_loopback)
}

fn check_origin(parts: &Parts, options: &Options, relies_on_loopback: bool) -> Result<(), Problem> {
    // A plain HTTP navigation to a rebound name carries neither Origin nor Sec-Fetch-*, so any sign of a browser
    // counts.
    if relies_on_loopback && is_from_browser(&parts.headers) && !host(parts).is_some_and(is_loopback_host) {
        return Err(Problem::new(
            Code::CrossSite,
            "to prevent DNS rebinding, a browser must use a loopback host name to reach this loopback address",
        )
        .with_hint("use localhost or 127.0.0.1 in the address"));
    }
    if matches!(parts.method, Method::GET | Method::HEAD | Method::OPTIONS) {
        return Ok(());
    }
    let origin = parts.headers.get(ORIGIN);
    if origin.is_some_and(|origin| is_allowed_origin(origin, options)) {
        return Ok(());
    }
    let cross_site = parts.headers.get(SEC_FETCH_SITE).is_some_and(|site| site == "cross-site");
    if cross_site || origin.is_some_and(|origin| !is_same_origin(origin, parts)) {
        return Err(Problem::new(Code::CrossSite, "a page from another origin may not change this store"));
    }
    Ok(())
}

/// Returns the response to a CORS preflight, if the request is one and its origin is allowed.
pub(crate) fn preflight_response(parts: &Parts, options: &Options) -> Option<Response<Body>> {
    let asked = parts.method == Method::OPTIONS && parts.headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    let origin = parts.headers.get(ORIGIN).filter(|origin| is_allowed_origin(origin, options)).filter(|_| asked)?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    allow_origin(headers, origin.clone());
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, HEAD, PUT, PATCH, POST, DELETE"));
    headers.insert(
        ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static(
            "Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Tenure-Fence, Tenure-Message, \
             Tenure-Secrets, X-Request-Id, Last-Event-ID",
        ),
    );
    headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    Some(response)
}

/// Adds the CORS headers that let an allowed origin read the response.
pub(crate) fn add_cors_headers(request: &HeaderMap, options: &Options, answer: &mut HeaderMap) {
    if options.cors_origins.is_empty() {
        return;
    }
    answer.append(VARY, HeaderValue::from_static("Origin"));
    if let Some(origin) = request.get(ORIGIN).filter(|origin| is_allowed_origin(origin, options)) {
        allow_origin(answer, origin.clone());
    }
}

fn allow_origin(headers: &mut HeaderMap, origin: HeaderValue) {
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static(
            "ETag, Link, Tenure-Revision, Tenure-Served-By, Tenure-Leader, Tenure-Term, Tenure-Create-Revision, \
             Tenure-Version, Tenure-Count, Tenure-Lease, Tenure-Wait-Ms, X-Request-Id, Idempotency-Replayed, \
             Tenure-Store, Tenure-Client-Address, Tenure-On-Disconnect, Tenure-Staleness-Ms",
        ),
    );
}

pub(crate) fn is_from_browser(headers: &HeaderMap) -> bool {
    [ORIGIN, SEC_FETCH_SITE, SEC_FETCH_MODE, REFERER, ACCEPT_LANGUAGE].iter().any(|name| headers.contains_key(name))
        || headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
}

fn host(parts: &Parts) -> Option<&str> {
    super::resolve_namespace::request_host(&parts.uri, &parts.headers)
}

/// Strips the port.
fn strip_port(host: &str) -> &str {
    if host.starts_with('[') {
        return host.split_inclusive(']').next().unwrap_or(host);
    }
    host.split(':').next().unwrap_or(host)
}

fn is_loopback_host(host: &str) -> bool {
    let name = strip_port(host).trim_end_matches('.');
    let address = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name);
    let lower = name.to_ascii_lowercase();
    address.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
        || lower == "localhost"
        || lower.ends_with(".localhost")
}

fn is_allowed_origin(origin: &HeaderValue, options: &Options) -> bool {
    options.cors_origins.iter().any(|listed| origin.as_bytes().eq_ignore_ascii_case(listed.as_bytes()))
}

/// Returns true if the origin has the request's own host and port. The origin `null` never does.
fn is_same_origin(origin: &HeaderValue, parts: &Parts) -> bool {
    let (Ok(origin), Some(host)) = (origin.to_str(), host(parts)) else { return false };
    let (scheme, origin_host) = match origin.split_once("://") {
        Some(split) => split,
        None => return false,
    };
    let port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return false,
    };
    let without_port = |host: &str| host.strip_suffix(port).unwrap_or(host).to_ascii_lowercase();
    without_port(origin_host) == without_port(host)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::Request;
    use std::time::Duration;

    const SECOND: Duration = Duration::from_secs(1);

    fn test_options(listen: &str) -> Options {
        Options {
            listen: listen.parse().unwrap(),
            cors_origins: vec!["https://console.example".to_owned()],
            request_bytes_max: 1,
            client_naming: tenure_net::tls::Naming::default(),
            etcd: crate::EtcdOptions { progress_every: SECOND, leader_patience: SECOND },
            namespace_domain: None,
            config: tokio::sync::watch::channel(serde_json::Value::Null).1,
        }
    }

    fn is_request_allowed(listen: &str, method: &str, headers: &[(&str, &str)]) -> bool {
        let mut request = Request::builder().method(method).uri("/v1/kv/a");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        check_origin(
            &request.body(()).unwrap().into_parts().0,
            &test_options(listen),
            listen.parse::<std::net::SocketAddr>().unwrap().ip().is_loopback(),
        )
        .is_ok()
    }

    const LOOPBACK: &str = "127.0.0.1:2379";
    const PUBLIC: &str = "10.0.0.1:2379";

    #[test]
    fn non_browser_clients_are_always_allowed() {
        for method in ["GET", "PUT", "POST", "DELETE"] {
            assert!(is_request_allowed(LOOPBACK, method, &[("host", "node.lan:2379"), ("user-agent", "curl/8")]));
            assert!(is_request_allowed(PUBLIC, method, &[("host", "node.lan:2379")]));
        }
    }

    #[test]
    fn cross_origin_writes_are_rejected() {
        let host = ("host", "10.0.0.1:2379");
        for foreign in [
            ("origin", "http://evil.example"),
            ("origin", "null"),
            ("origin", "http://10.0.0.1:3000"),
            ("origin", "ftp://10.0.0.1:2379"),
            ("sec-fetch-site", "cross-site"),
        ] {
            for method in ["PUT", "POST", "PATCH", "DELETE"] {
                assert!(!is_request_allowed(PUBLIC, method, &[host, foreign]), "{method} {foreign:?}");
            }
            assert!(
                is_request_allowed(PUBLIC, "GET", &[host, foreign]),
                "reading is the browser's own same-origin rule"
            );
        }
        // A page on another port of the same site: `same-site`, but another origin.
        assert!(!is_request_allowed(
            LOOPBACK,
            "POST",
            &[("host", "localhost:2379"), ("sec-fetch-site", "same-site"), ("origin", "http://localhost:3000")]
        ));
    }

    #[test]
    fn same_origin_and_allowed_origins_may_write() {
        let host = ("host", "Node.lan:80");
        assert!(is_request_allowed(
            PUBLIC,
            "PUT",
            &[host, ("origin", "http://node.lan"), ("sec-fetch-site", "same-origin")]
        ));
        assert!(is_request_allowed(
            PUBLIC,
            "PUT",
            &[host, ("origin", "https://console.example"), ("sec-fetch-site", "cross-site")]
        ));
    }

    #[test]
    fn dns_rebinding_is_rejected_on_loopback_even_for_reads() {
        for mark in [("origin", "http://evil.example:2379"), ("user-agent", "Mozilla/5.0"), ("referer", "http://x/")] {
            assert!(!is_request_allowed(LOOPBACK, "GET", &[("host", "evil.example:2379"), mark]), "{mark:?}");
            assert!(is_request_allowed(PUBLIC, "GET", &[("host", "node.lan:2379"), mark]), "{mark:?}");
        }
        for host in
            ["localhost", "localhost:2379", "LOCALHOST.", "a.localhost:1", "127.0.0.1:2379", "127.9.9.9", "[::1]:2379"]
        {
            assert!(is_request_allowed(LOOPBACK, "GET", &[("host", host), ("user-agent", "Mozilla/5.0")]), "{host}");
        }
        for host in ["localhost.evil.example", "127.0.0.1.evil.example", "[::2]:2379", "evil-localhost", ""] {
            assert!(!is_request_allowed(LOOPBACK, "GET", &[("host", host), ("user-agent", "Mozilla/5.0")]), "{host}");
        }
        assert!(!is_request_allowed(LOOPBACK, "GET", &[("user-agent", "Mozilla/5.0")]), "no Host at all");
    }

    #[test]
    fn preflights_are_answered_for_listed_origins_only() {
        let ask = |origin: &str| {
            let request = Request::builder()
                .method("OPTIONS")
                .header("origin", origin)
                .header("access-control-request-method", "PUT");
            preflight_response(&request.body(()).unwrap().into_parts().0, &test_options(PUBLIC))
        };
        assert!(ask("https://evil.example").is_none());
        let response = ask("https://console.example").unwrap();
        assert_eq!(response.headers()[ACCESS_CONTROL_ALLOW_ORIGIN], "https://console.example");
    }
}
