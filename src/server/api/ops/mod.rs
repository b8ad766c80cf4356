//! The endpoints outside `/v1`: health, version, metrics, the OpenAPI document and a cheat sheet.

mod before_join;
pub(crate) mod health;
pub(crate) mod metrics;
pub(crate) mod openapi;

pub use before_join::respond_before_join;

use super::ETCD_VERSION;
use super::body::Body;
use super::call::{ALWAYS, Call, Outcome, Reply};
use super::json::Writer;
use super::rest::codec::query::AllowedParams;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use hyper::{Response, StatusCode};

const BASIC_PARAMS: AllowedParams = AllowedParams { allowed: &[ALWAYS] };

/// Builds a text response with `Cache-Control: no-cache`.
fn text_response(status: StatusCode, content_type: &'static str, text: impl Into<bytes::Bytes>) -> Reply {
    let mut response = Response::new(Body::from_bytes(text));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    Reply { header: None, response }
}

pub(crate) async fn version(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    let mut json = Writer::with_capacity(128);
    json.begin_object();
    json.write_string("etcdserver", ETCD_VERSION);
    json.write_string("etcdcluster", "3.6.0");
    json.write_string("storage", "3.6.0");
    json.write_string("tenure", env!("CARGO_PKG_VERSION"));
    json.end_object();
    call.json_response(StatusCode::OK, None, json)
}

/// Serves a cheat sheet for somebody who has just found this port.
pub(crate) async fn serve_cheat_sheet(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    let status = call.state.service.health().status();
    let named = call.parts.uri.authority().map(|authority| authority.as_str().to_owned());
    let host = call.parts.headers.get(HOST).and_then(|host| host.to_str().ok()).map(str::to_owned);
    let address = named.or(host).unwrap_or_else(|| call.state.options.listen.to_string());
    let page = format_cheat_sheet(&address, &status.name, status.leader.as_deref().unwrap_or("none"), status.revision);
    Ok(text_response(StatusCode::OK, "text/plain; charset=utf-8", page))
}

fn format_cheat_sheet(address: &str, member: &str, leader: &str, revision: i64) -> String {
    format!(
        "tenure {version} - member {member}, leader {leader}, revision {revision}

console  http://{address}/ui/ in a browser

put      curl -X PUT {address}/v1/kv/hello -d world
get      curl {address}/v1/kv/hello
head     curl -I {address}/v1/kv/hello
list     curl '{address}/v1/kv?prefix=app/&keys_only'
pages    curl -i '{address}/v1/kv?prefix=app/&limit=100'
export   curl -H 'Accept: application/x-ndjson' '{address}/v1/kv?prefix=app/'
create   curl -X PUT '{address}/v1/kv/job?cas=0' -d mine
cas      curl -X PUT -H 'If-Match: \"{revision}\"' {address}/v1/kv/job -d next
wait     curl -H 'If-None-Match: \"{revision}\"' '{address}/v1/kv/job?wait=60s'
delete   curl -X DELETE {address}/v1/kv/hello
watch    curl -N '{address}/v1/watch?prefix=app/'
lease    curl -X POST '{address}/v1/leases?ttl=15s'
lock     curl -X POST '{address}/v1/locks/deploy?ttl=30s&wait=10s'
register curl -X PUT '{address}/v1/services/web/1?ttl=15s' -d 10.0.0.7:8080
discover curl {address}/v1/services/web
count    curl -X POST '{address}/v1/counters/hits?add=1'
history  curl '{address}/v1/history/hello?limit=5'
txn      curl --json '{{\"if\":[{{\"key\":\"a\",\"exists\":false}}],\"then\":[{{\"put\":{{\"key\":\"a\",\"value\":\"1\"}}}}]}}' {address}/v1/txn
status   curl {address}/v1/status
doctor   curl {address}/v1/doctor
metrics  curl {address}/metrics
ready    curl '{address}/readyz?verbose'
openapi  curl {address}/openapi.yaml
",
        version = env!("CARGO_PKG_VERSION"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cheat_sheet_names_this_node() {
        let page = format_cheat_sheet("10.0.0.1:2379", "n1", "n2", 42);
        assert!(
            page.starts_with(&format!("tenure {} - member n1, leader n2, revision 42\n", env!("CARGO_PKG_VERSION")))
        );
        assert!(page.contains("curl 10.0.0.1:2379/v1/kv/hello\n") && page.contains("If-Match: \"42\""), "{page}");
    }
}
