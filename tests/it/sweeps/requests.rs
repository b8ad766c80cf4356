//! Sweeps the REST operations and etcd's methods.

use super::{SECRET_KEYS, Vault};
use crate::auth::matrix::{GRPC_ONLY, list_grpc_methods, sample_etcd_request};
use crate::support::contract::{CONTRACT, Operation};
use crate::support::grpc::{EtcdClient, etcd};
use crate::support::rest_client::{Api, TIMEOUT};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::time::Duration;

/// These return real values, and masked ones with `Tenure-Secrets: mask`.
const MASKING: &str = "kvList historyGet logGet diffGet revert apply undo";
/// These return real values in at least one form, whatever the header says.
const RETURNING: &str = "kvGet kvPut kvPatch kvDelete kvDeleteRange txn watch counterGet counterAdd";
const RETURNING_IN_ETCD: &str =
    "KV.Range KV.RangeStream KV.Put KV.DeleteRange KV.Txn Watch.Watch Election.Leader Election.Observe";
/// A snapshot may be compressed, and a backup may not have the secrets yet.
const MAY_RETURN: &str = "snapshotGet backupsDryRun Maintenance.Snapshot";

/// Each operation gets all queries whose parameters it has.
const QUERIES: &str = "prefix=s/ prefix=old/ key=s/text prefix=s/&from=1 prefix=old/&from=1 prefix=s/&to=2&dry_run \
    prefix=s/&dry_run prefix=s/&prev prefix=s/&after=1&wait=1s prefix=old/&after=1 prev prev&dry_run cas=0 format=json \
    max=1 limit=1&per=1m ttl=1h dry_run plan_only prefix=s/&to=2&dry_run&include_secrets \
    prefix=s/&dry_run&include_secrets prefix=s/&initial&wait=1s";
/// How long a stream may be silent before it counts as read.
const SILENCE: Duration = Duration::from_millis(250);

fn is_listed(list: &str, name: &str) -> bool {
    list.split_whitespace().any(|listed| listed == name)
}

fn list_bodies(operation: &Operation) -> Vec<String> {
    let apply =
        |schema: Value| json!({"prefix": "s/", "keep_extra": true, "allow_empty": true, "schema": schema.to_string()});
    let mut bodies = match operation.id.as_str() {
        "txn" => SECRET_KEYS
            .iter()
            .flat_map(|key| [json!({"get": {"key": key}}), json!({"add": {"key": key, "max": 1}})])
            .chain([json!({"list": {"prefix": "s/"}})])
            .map(|op| json!({"if": [{"key": "s/text", "value": "x"}], "else": [op]}))
            .collect(),
        "apply" => vec![
            json!({"prefix": "s/", "allow_empty": true}),
            json!({"prefix": "s/", "allow_empty": true, "include_secrets": true}),
            json!({"prefix": "old/", "items": [{"key": "old/password", "value": "other"}]}),
            // The stored secrets break these schemas.
            apply(json!({"additionalProperties": {"type": "boolean"}})),
            apply(json!({"enum": [1]})),
        ],
        "kvPatch" => vec![json!({"a": 1})],
        _ => Vec::new(),
    };
    bodies.extend((!operation.request_content.is_empty()).then(|| json!({})));
    bodies.iter().map(Value::to_string).chain([String::new()]).collect()
}

fn list_targets(operation: &Operation) -> Vec<String> {
    let has_parameter =
        |pair: &str| operation.parameters.iter().any(|known| known["name"].as_str() == pair.split('=').next());
    let queries: Vec<_> =
        QUERIES.split_whitespace().filter(|query| query.split('&').all(has_parameter)).chain([""]).collect();
    let keys = if operation.path.contains("{key}") { &SECRET_KEYS[..] } else { &[""] };
    let path = operation.path.replace("{name}", "s").replace("{id}", "1").replace("{lease}", "1");
    let path = path.replace("{instance}", "1");
    keys.iter().flat_map(|key| queries.iter().map(|query| format!("{}?{query}", path.replace("{key}", key)))).collect()
}

/// Returns each target with each body.
pub(super) fn list_requests(operation: &Operation) -> Vec<(String, String)> {
    let bodies = list_bodies(operation);
    list_targets(operation).iter().flat_map(|target| bodies.iter().map(|body| (target.clone(), body.clone()))).collect()
}

/// Returns the headers and the body.
pub(super) async fn fetch(api: &Api, method: &str, target: &str, body: &str) -> String {
    let patching = api.with_header("content-type", "application/merge-patch+json");
    let api = if method == "PATCH" { &patching } else { api };
    // An election without a leader sends not even headers.
    let patience = if target.ends_with("/observe") { 4 * SILENCE } else { TIMEOUT };
    let Ok(mut response) = tokio::time::timeout(patience, api.request(method, target, body)).await else {
        return String::new();
    };
    let (mut text, is_stream) = (format!("{:?}\n", response.headers()), response.content_length().is_none());
    let patience = if is_stream { SILENCE } else { TIMEOUT };
    while let Ok(Ok(Some(chunk))) = tokio::time::timeout(patience, response.chunk()).await {
        text += &String::from_utf8_lossy(&chunk);
    }
    text
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn no_operation_gives_out_a_secret_unaudited() {
    let mut vault = Vault::start().await;
    let (plain, masked) = (vault.api.clone(), vault.api.with_header("tenure-secrets", "mask"));
    for operation in &CONTRACT.operations {
        let (id, method, mut has_returned) = (operation.id.as_str(), operation.method.as_str(), false);
        let must_return = is_listed(MASKING, id) || is_listed(RETURNING, id);
        for (target, body) in &list_requests(operation) {
            let label = format!("{method} {target} {body}");
            if is_listed(MASKING, id) {
                vault.expect_no_secret(&label, &fetch(&masked, method, target, body).await);
            }
            if must_return || is_listed(MAY_RETURN, id) {
                has_returned |= vault.expect_audit(&label, async || fetch(&plain, method, target, body).await).await;
            } else {
                vault.expect_no_secret(&label, &fetch(&plain, method, target, body).await);
            }
            if !["GET", "HEAD"].contains(&method) {
                vault.plant().await;
            }
        }
        vault.failures.extend((must_return && !has_returned).then(|| format!("no request made {id} return a secret")));
    }
    vault.finish().await;
}

/// Aims a sample request at a key, in each field that can name one.
fn aim_at(request: &mut Value, key: &str) {
    for (name, value) in request.as_object_mut().into_iter().flatten() {
        if ["key", "name"].contains(&name.as_str()) {
            *value = STANDARD.encode(key).into();
        }
        aim_at(value, key);
    }
}

/// Returns the gateway's path and the body of a call that is aimed at a key.
pub(super) fn build_etcd_request(method: &str, key: &str) -> (String, String) {
    let (path, mut body) = sample_etcd_request(method);
    let range = json!({"key": STANDARD.encode(key), "range_end": "AA=="});
    match method {
        "KV.DeleteRange" => body = json!({"key": "", "prev_kv": true}),
        "KV.Txn" => body = json!({"success": [{"request_range": range}]}),
        "Watch.Watch" => body = json!({"create_request": {"key": "", "start_revision": "1"}}),
        _ => {}
    }
    aim_at(&mut body, key);
    (format!("/v3/{path}"), body.to_string())
}

/// Calls `KV.RangeStream`, which the gateway lacks, and returns the first message or the error.
pub(super) async fn stream_range(client: &EtcdClient, key: &str, metadata: &[(&'static str, &str)]) -> String {
    let mut request = tonic::Request::new(etcd::RangeRequest { key: key.to_owned().into(), ..Default::default() });
    for (name, value) in metadata {
        request.metadata_mut().insert(*name, value.parse().unwrap());
    }
    let first = async { client.kv().range_stream(request).await?.into_inner().message().await };
    format!("{:?}", first.await)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn no_etcd_method_gives_out_a_secret_unaudited() {
    let mut vault = Vault::start().await;
    let (api, client) = (vault.api.clone(), EtcdClient::connect(vault.node.address()).await);
    for method in &list_grpc_methods() {
        let call = async |key: &str| {
            if method == "KV.RangeStream" {
                return stream_range(&client, key, &[]).await;
            }
            if GRPC_ONLY.contains(&method.as_str()) {
                return String::new();
            }
            let (path, body) = build_etcd_request(method, key);
            fetch(&api, "POST", &path, &body).await
        };
        let (must_return, mut has_returned) = (is_listed(RETURNING_IN_ETCD, method), false);
        // An election is a prefix without its slash.
        for key in ["s/text", "old/password", "old"] {
            if must_return || is_listed(MAY_RETURN, method) {
                has_returned |= vault.expect_audit(method, async || call(key).await).await;
                vault.plant().await;
            } else {
                vault.expect_no_secret(method, &call(key).await);
            }
        }
        vault
            .failures
            .extend((must_return && !has_returned).then(|| format!("no request made {method} return a secret")));
    }
    vault.finish().await;
}
