//! Which namespace a request is addressed to: by the port that it came to, by its host name, by the one that its
//! connection asked for, by `ns` and by a header.
//!
//! Invariants: all that say one say the same, or the request is refused; a name below the domain of namespaces is never
//! served from the default one.

use super::State;
use super::problem::Problem;
use super::rest::query;
use crate::model::namespace::{DEFAULT_NAME, NAMESPACE_HEADER};
use crate::net::{Port, ServerName};
use hyper::Uri;
use hyper::header::{HOST, HeaderMap};
use hyper::http::Extensions;
use std::sync::Arc;

/// A request's extension: what was found for it. etcd's gateway passes it on.
#[derive(Debug, Clone)]
pub(super) struct Addressed(pub(super) Arc<str>);

/// The name of the namespace that is said, there be one or not.
pub(super) fn namespace(
    uri: &Uri,
    headers: &HeaderMap,
    extensions: &Extensions,
    state: &State,
) -> Result<Option<Arc<str>>, Problem> {
    if let Some(Addressed(found)) = extensions.get() {
        return Ok(Some(Arc::clone(found)));
    }
    let asked = query::namespace(uri.query())?.map(|name| ("`ns`", Arc::from(name)));
    // What is no text names none that there is.
    let header = headers.get_all(NAMESPACE_HEADER).into_iter().map(|name| String::from_utf8_lossy(name.as_bytes()));
    let header = header.map(|name| ("`Tenure-Namespace`", Arc::from(name)));
    let port = extensions.get::<Port>().map(|Port(name)| ("the port", Arc::clone(name)));
    let by_host = state.options.namespace_domain.is_some() || state.service.namespace_table().has_hosts();
    let of = |host: &str| of_host(host, state);
    let named = || Some(("the host name", of(host(uri, headers)?)?));
    let shaken = || Some(("the name in the TLS handshake", of(&extensions.get::<ServerName>()?.0)?));
    let hosts = if by_host { [named(), shaken()] } else { [None, None] };
    let mut said = [port, asked].into_iter().chain(hosts).flatten().chain(header);
    let Some((by, name)) = said.next() else { return Ok(None) };
    match said.find(|(_, other)| *other != name) {
        Some((other_by, other)) => {
            let problem = format!("{by} says the namespace {name}, and {other_by} says {other}");
            Err(Problem::parameter("ns", problem))
        }
        None => Ok(Some(name)),
    }
}

/// With its port.
pub(super) fn host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    let host = match uri.authority() {
        Some(authority) => authority.as_str(),
        None => headers.get(HOST)?.to_str().ok()?,
    };
    // What `net` makes of the URLs that etcdctl 3.4 gives for hosts.
    Some(host.strip_prefix("httpsx--").or_else(|| host.strip_prefix("httpx--")).unwrap_or(host))
}

/// Its own host names come first: they may be below the domain, too.
fn of_host(host: &str, state: &State) -> Option<Arc<str>> {
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_end_matches('.').to_ascii_lowercase();
    state
        .service
        .namespace_table()
        .find_by_host(&name)
        .or_else(|| below(&name, state.options.namespace_domain.as_deref()?))
}

fn below(host: &str, domain: &str) -> Option<Arc<str>> {
    host.strip_suffix(domain)?.strip_suffix('.').filter(|label| !label.is_empty()).map(Arc::from)
}

/// Whether this is another namespace than the one that has what is the cluster's.
pub(super) fn is_beside(named: Option<&str>) -> bool {
    named.is_some_and(|name| name != DEFAULT_NAME)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_below_the_domain_names_one() {
        let below = |host| below(host, "etcd.example").map(|name| name.to_string());
        assert_eq!(below("team-a.etcd.example").as_deref(), Some("team-a"));
        assert_eq!(below("n1.team-a.etcd.example").as_deref(), Some("n1.team-a"), "which there cannot be");
        for other in ["etcd.example", ".etcd.example", "myetcd.example", "team-a.etcd.example.com", ""] {
            assert_eq!(below(other), None, "{other}");
        }
    }
}
