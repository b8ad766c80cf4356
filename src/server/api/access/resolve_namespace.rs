//! Finds the namespace that a request is addressed to. It can be named by the port, the host name, the name in the TLS
//! handshake, the `ns` parameter or a header.
//!
//! Invariants: all sources that name a namespace must agree, or the request is refused. A host name under the namespace
//! domain is never served from the default namespace.

use crate::State;
use crate::errors::problem::Problem;
use crate::headers::list_header_values;
use crate::rest::codec::query;
use hyper::Uri;
use hyper::header::{HOST, HeaderMap};
use hyper::http::Extensions;
use std::sync::Arc;
use tenure_model::namespace::{DEFAULT_NAME, NAMESPACE_HEADER};
use tenure_net::{Port, ServerName};

/// A request extension with the namespace that was already resolved. The etcd gateway passes it on.
#[derive(Debug, Clone)]
pub(crate) struct ResolvedNamespace(pub(crate) Arc<str>);

/// Returns the namespace that the request names, whether it exists or not.
pub(crate) fn resolve_namespace(
    uri: &Uri,
    headers: &HeaderMap,
    extensions: &Extensions,
    state: &State,
) -> Result<Option<Arc<str>>, Problem> {
    if let Some(ResolvedNamespace(found)) = extensions.get() {
        return Ok(Some(Arc::clone(found)));
    }
    let asked = query::parse_namespace_param(uri.query())?.map(|name| ("`ns`", Arc::from(name)));
    // A header that is not UTF-8 matches no existing namespace.
    let header = list_header_values(headers, NAMESPACE_HEADER).map(|name| String::from_utf8_lossy(name.as_bytes()));
    let header = header.map(|name| ("`Tenure-Namespace`", Arc::from(name)));
    let port = extensions.get::<Port>().map(|Port(name)| ("the port", Arc::clone(name)));
    let by_host = state.options.namespace_domain.is_some() || state.service.namespace_table().has_hosts();
    let of = |host: &str| find_namespace_by_host(host, state);
    let named = || Some(("the host name", of(request_host(uri, headers)?)?));
    let shaken = || Some(("the name in the TLS handshake", of(&extensions.get::<ServerName>()?.0)?));
    let hosts = if by_host { [named(), shaken()] } else { [None, None] };
    let mut said = [port, asked].into_iter().chain(hosts).flatten().chain(header);
    let Some((by, name)) = said.next() else { return Ok(None) };
    match said.find(|(_, other)| *other != name) {
        Some((other_by, other)) => {
            let problem = format!("{by} selects the namespace {name}, but {other_by} selects {other}");
            Err(Problem::invalid_parameter("ns", problem))
        }
        None => Ok(Some(name)),
    }
}

/// Returns the request's host, including the port.
pub(crate) fn request_host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    let host = match uri.authority() {
        Some(authority) => authority.as_str(),
        None => headers.get(HOST)?.to_str().ok()?,
    };
    // etcdctl 3.4 sends a URL as the host, and `net` rewrites its scheme to one of these prefixes.
    Some(host.strip_prefix("httpsx--").or_else(|| host.strip_prefix("httpx--")).unwrap_or(host))
}

/// Maps a host name to a namespace. A namespace's own host names take precedence, because they may be under the
/// namespace domain too.
pub(crate) fn find_namespace_by_host(host: &str, state: &State) -> Option<Arc<str>> {
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_end_matches('.').to_ascii_lowercase();
    state
        .service
        .namespace_table()
        .find_by_host(&name)
        .or_else(|| strip_domain_suffix(&name, state.options.namespace_domain.as_deref()?))
}

fn strip_domain_suffix(host: &str, domain: &str) -> Option<Arc<str>> {
    host.strip_suffix(domain)?.strip_suffix('.').filter(|label| !label.is_empty()).map(Arc::from)
}

/// Returns true if `named` is a namespace other than the default one, which holds the cluster-wide resources.
pub(crate) fn is_non_default_namespace(named: Option<&str>) -> bool {
    named.is_some_and(|name| name != DEFAULT_NAME)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subdomain_selects_a_namespace() {
        let below = |host| strip_domain_suffix(host, "etcd.example").map(|name| name.to_string());
        assert_eq!(below("team-a.etcd.example").as_deref(), Some("team-a"));
        assert_eq!(below("n1.team-a.etcd.example").as_deref(), Some("n1.team-a"), "which there cannot be");
        for other in ["etcd.example", ".etcd.example", "myetcd.example", "team-a.etcd.example.com", ""] {
            assert_eq!(below(other), None, "{other}");
        }
    }
}
