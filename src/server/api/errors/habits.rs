//! Tells a client that has sent a request of Consul, or of etcd's old API, which request does the same here.
//!
//! It changes only the hint of a refusal, and must not know the store.

use super::problem::Problem;
use super::status::Code;
use hyper::Method;
use hyper::http::request::Parts;

/// The beginning of a request, the parameters that it must have, and Tenure's request. `{path}` is the rest of the
/// path, `{name}` is that as one segment, and `{value}` is the first parameter's value. The first row that matches is
/// used.
const HABITS: &[(&str, &[&str], &str)] = &[
    ("GET /v1/kv/", &["index", "recurse"], "GET /v1/watch?prefix={path}&after={value}&wait=5m"),
    ("GET /v1/kv/", &["index"], "GET /v1/watch?key={path}&after={value}&wait=5m"),
    ("GET /v1/kv/", &["keys"], "GET /v1/kv?prefix={path}&keys_only"),
    ("GET /v1/kv/", &["recurse"], "GET /v1/kv?prefix={path}"),
    ("GET /v1/kv/", &["stale"], "GET /v1/kv/{path}?consistency=stale"),
    ("GET /v1/kv/", &["raw"], "GET /v1/kv/{path}"),
    ("GET /v1/kv/", &["consistent"], "GET /v1/kv/{path}"),
    ("DELETE /v1/kv/", &["recurse"], "DELETE /v1/kv?prefix={path}"),
    ("PUT /v1/kv/", &["acquire"], "POST /v1/locks/{name}?lease={value}"),
    ("PUT /v1/kv/", &["release"], "DELETE /v1/locks/{name}/claims/{value}"),
    ("PUT /v1/session/create", &[], "POST /v1/leases?ttl=15s"),
    ("PUT /v1/session/renew/", &[], "POST /v1/leases/{path}/keepalive"),
    ("PUT /v1/session/destroy/", &[], "DELETE /v1/leases/{path}"),
    ("PUT /v1/agent/service/register", &[], "PUT /v1/services/NAME/INSTANCE?ttl=15s with the body HOST:8080"),
    ("PUT /v1/agent/service/deregister/", &[], "DELETE /v1/services/NAME/{path}"),
    ("GET /v1/agent/services", &[], "GET /v1/services"),
    ("GET /v1/catalog/services", &[], "GET /v1/services"),
    ("GET /v1/catalog/service/", &[], "GET /v1/services/{path}"),
    ("GET /v1/health/service/", &[], "GET /v1/services/{path}"),
    ("GET /v1/agent/members", &[], "GET /v1/cluster/members"),
    ("GET /v1/status/", &[], "GET /v1/cluster"),
    ("GET /v2/keys/", &["recursive"], "GET /v1/kv?prefix={path}"),
    ("GET /v2/keys/", &[], "GET /v1/kv/{path}"),
    ("PUT /v2/keys/", &[], "PUT /v1/kv/{path} with the body VALUE"),
    ("DELETE /v2/keys/", &[], "DELETE /v1/kv/{path}"),
];

/// Parameters that a translation keeps, or may drop without changing what the request does.
const HARMLESS_PARAMS: &[&str] = &["", "ns", "wait", "passing", "pretty"];

pub(crate) fn add_translation(problem: Problem, request: &Parts) -> Problem {
    if !matches!(problem.code(), Code::InvalidParameter | Code::NoSuchRoute) {
        return problem;
    }
    match translate(&request.method, request.uri.path(), request.uri.query().unwrap_or_default()) {
        Some(translated) => problem.with_hint(format!("in Tenure, that is {translated}")),
        None => problem,
    }
}

fn translate(method: &Method, path: &str, query: &str) -> Option<String> {
    let find_value = |name: &str| {
        let mut params = query.split('&').map(|param| param.split_once('=').unwrap_or((param, "")));
        params.find(|(found, _)| *found == name).map(|(_, value)| value)
    };
    let request = format!("{method} {path}");
    let (rest, params, translated) = HABITS.iter().find_map(|(start, params, translated)| {
        let rest = request.strip_prefix(start).filter(|_| params.iter().all(|name| find_value(name).is_some()))?;
        Some((rest, params, translated))
    })?;
    let mut names = query.split('&').filter_map(|param| param.split('=').next());
    if !names.all(|name| params.contains(&name) || HARMLESS_PARAMS.contains(&name)) {
        return None;
    }
    // These escapes mean the same in a path, and are needed in a query.
    let rest = rest.replace('&', "%26").replace('+', "%2B").replace('{', "%7B");
    let value = params.first().and_then(|name| find_value(name)).unwrap_or_default();
    let translated = translated.replace("{path}", &rest).replace("{name}", &rest.replace('/', "%2F"));
    let translated = translated.replace("{value}", value);
    let Some(namespace) = find_value("ns") else { return Some(translated) };
    let (target, body) = translated.split_at(translated.find(" with ").unwrap_or(translated.len()));
    Some(format!("{target}{}ns={namespace}{body}", if target.contains('?') { '&' } else { '?' }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translation_never_drops_a_condition() {
        assert_eq!(translate(&Method::DELETE, "/v1/kv/a/", "recurse&cas=7"), None);
        assert_eq!(translate(&Method::PUT, "/v2/keys/a", "prevExist=false"), None);
    }

    /// `tests/it/cli/newcomers` sends each request in `requests.txt`, and then the request that the hint suggests.
    #[test]
    fn every_row_has_a_request_in_the_tests() {
        let requests = include_str!("../../../../tests/it/cli/newcomers/requests.txt");
        for (start, params, _) in HABITS {
            let is_example = |line: &str| line.starts_with(start) && params.iter().all(|name| line.contains(name));
            assert!(requests.lines().any(is_example), "{start} {params:?}");
        }
    }
}
