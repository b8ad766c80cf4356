//! Every REST operation that takes `ns`, and every call of the JSON gateway, has the same result through a relay as on
//! the holder. Each request goes to two identical namespaces: to one through the relay, and to the other directly. An
//! operation without a request in `auth::matrix` fails the test.

use super::{HOLDER_NAME, LineStream, RelayPair, create_namespace, read_header};
use crate::auth::b64;
use crate::auth::matrix::{GRPC_ONLY, list_grpc_methods, sample_etcd_request, sample_rest_request};
use crate::support::contract::CONTRACT;
use crate::support::rest_client::{Api, pick};
use serde_json::{Value, json};

/// Operations that are refused in this cluster, with their status. `relay` tests a restore, and `auth` a login.
const REFUSED_OPERATIONS: [(&str, u16); 5] =
    [("authPut", 409), ("authLogin", 409), ("authOidc", 409), ("backupsDryRun", 412), ("restore", 412)];

/// The revision at which `populate_namespace` creates the leader key of etcd's election `m/e`.
const LEADER_KEY_REVISION: &str = "2";

/// Two namespaces of group 1 with the same contents.
struct Twins {
    relayed: String,
    direct: String,
    /// The summary of each before any request under test.
    initial: Value,
}

impl Twins {
    async fn create(pair: &RelayPair, suffix: &str) -> Self {
        let suffix = suffix.to_lowercase().replace('.', "-");
        let (relayed, direct) = (format!("relayed-{suffix}"), format!("direct-{suffix}"));
        tokio::join!(populate_namespace(pair, &relayed), populate_namespace(pair, &direct));
        let initial = summarize_namespace(&pair.holder, &direct).await;
        Self { relayed, direct, initial }
    }

    /// Asserts that both namespaces are still alike. Replaces them if the operation has changed them, or will when its
    /// connection closes.
    async fn compare_and_reset(&mut self, pair: &RelayPair, operation: &str) {
        let (relayed, direct) = tokio::join!(
            summarize_namespace(&pair.holder, &self.relayed),
            summarize_namespace(&pair.holder, &self.direct)
        );
        assert_eq!(relayed, direct, "VIOLATION: {operation} has another effect through a relay");
        if direct != self.initial || operation.ends_with("Hold") {
            *self = Self::create(pair, operation).await;
        }
    }
}

/// Creates a namespace with everything that the sample requests refer to.
async fn populate_namespace(pair: &RelayPair, name: &str) {
    create_namespace(&pair.relay, name, Some(1)).await;
    let api = pair.holder.with_header("tenure-namespace", name);
    for (request, body) in [
        ("POST /v1/leases?id=0000000000000001&ttl=10m", ""),
        ("POST /v1/leases?id=0000000000000077&ttl=10m", ""),
        ("PUT /v1/kv/m/e/1?lease=0000000000000001", "leader"),
        ("PUT /v1/kv/m/key", "{}"),
        ("POST /v1/locks/m?lease=0000000000000001", ""),
        ("POST /v1/semaphores/m?limit=2&lease=0000000000000001", ""),
        ("POST /v1/elections/m?lease=0000000000000001", ""),
        ("POST /v1/roles", r#"{"name":"nobody"}"#),
        ("POST /v1/tokens", r#"{"name":"nobody","roles":["reader"]}"#),
    ] {
        let (status, answer) = api.send(request, body).await;
        assert!(status < 300, "{request}: {answer}");
    }
}

async fn summarize_namespace(api: &Api, name: &str) -> Value {
    let [status, users, roles] = ["status", "users", "roles"].map(|path| format!("/v1/{path}?ns={name}"));
    let (status, users, roles) = tokio::join!(api.get(&status), api.get(&users), api.get(&roles));
    json!([pick(&status, &["revision", "compacted_revision", "keys", "leases"]), users["users"], roles["roles"]])
}

/// Returns a target and a body with which the operation succeeds in a populated namespace.
fn build_rest_request(operation: &str) -> (String, &'static str) {
    let (target, body) = match operation {
        "compact" => ("/v1/compact?revision=2", ""),
        "counterGet" => ("/v1/counters/m/count", ""),
        "counterAdd" => ("/v1/counters/m/count?add=1", ""),
        "rateGet" | "rateTake" => ("/v1/ratelimits/m/rate?limit=10&per=1h", ""),
        "rateReset" => ("/v1/ratelimits/m/rate", ""),
        "authLogin" => ("/v1/auth/login", r#"{"user":"nobody","password":"pw"}"#),
        "authLogout" => ("/v1/auth/logout", ""),
        "userAdd" => ("/v1/users", r#"{"name":"ann"}"#),
        "userDelete" => ("/v1/users/nobody?all", ""),
        "roleAdd" => ("/v1/roles", r#"{"name":"app"}"#),
        "rolePut" => ("/v1/roles/app", r#"{"rules":[{"actions":["read"],"all":true}]}"#),
        "rolePatch" => ("/v1/roles/nobody", r#"{"name":"app"}"#),
        "tokenAdd" => ("/v1/tokens", r#"{"name":"ci","roles":["reader"]}"#),
        "tokenDelete" => ("/v1/tokens/{id}", ""),
        _ => sample_rest_request(operation),
    };
    // The claims named `m` are taken, and nothing may expire during the comparison.
    let takes_claim = ["Acquire", "Hold", "Campaign", "ClaimPut"].iter().any(|end| operation.ends_with(end));
    let target = if takes_claim { target.replace("/m", "/free") } else { target.to_owned() };
    (target.replace("ttl=1s", "ttl=10m"), body)
}

fn build_gateway_request(method: &str) -> (&'static str, Value) {
    let (path, mut body) = sample_etcd_request(method);
    match method {
        "KV.Compact" => body["revision"] = json!("2"),
        "Lease.LeaseGrant" => body["TTL"] = json!("600"),
        "Election.Campaign" => body["name"] = json!(b64("m/free")),
        "Election.Proclaim" | "Election.Resign" => body["leader"]["rev"] = json!(LEADER_KEY_REVISION),
        _ => {}
    }
    (path, body)
}

async fn compare_rest_operations(pair: &RelayPair) {
    let mut twins = Twins::create(pair, "rest").await;
    let operations = CONTRACT.operations.iter();
    let operations: Vec<_> = operations.filter(|found| found.parameters.iter().any(|p| p["name"] == "ns")).collect();
    assert!(operations.len() > 70, "{}", operations.len());
    for operation in operations {
        let id = operation.id.as_str();
        let (target, body) = build_rest_request(id);
        let send = async |api: &Api, namespace: &str| {
            let api = match id {
                "kvPatch" => api.with_header("content-type", "application/merge-patch+json"),
                "kvImport" => api.with_header("content-type", "application/x-ndjson"),
                _ => api.clone(),
            };
            let mut target = target.clone();
            if id == "tokenDelete" {
                let list = pair.holder.get(&format!("/v1/tokens?ns={namespace}")).await;
                target = target.replace("{id}", list["tokens"][0]["id"].as_str().unwrap());
            }
            if matches!(id, "guestGet" | "guestDelete") {
                pair.holder.expect_status(200, &format!("PUT {target}?ns={namespace}"), body).await;
            }
            let separator = if target.contains('?') { '&' } else { '?' };
            api.open(&format!("{} {target}{separator}ns={namespace}", operation.method), body).await
        };
        // Both responses stay open during the comparison, because closing a hold changes its namespace.
        let (relayed, direct) = tokio::join!(send(&pair.relay, &twins.relayed), send(&pair.holder, &twins.direct));
        let status = direct.status().as_u16();
        let refusal = REFUSED_OPERATIONS.iter().find(|(refused, _)| *refused == id);
        assert!(refusal.map_or(status < 300, |(_, expected)| status == *expected), "{id}: {:?}", direct.text().await);
        assert_eq!(relayed.status(), status, "VIOLATION: {id} through a relay: {:?}", relayed.text().await);
        assert_eq!(read_header(&relayed, "tenure-served-by"), HOLDER_NAME, "{id}");
        for name in ["tenure-revision", "tenure-leader", "content-type", "etag"] {
            assert_eq!(read_header(&relayed, name), read_header(&direct, name), "VIOLATION: {name} of {id}");
        }
        let terms = [&relayed, &direct].map(|response| to_group_term(read_header(response, "tenure-term")));
        assert_eq!(terms[0], terms[1], "VIOLATION: the term of {id}");
        twins.compare_and_reset(pair, id).await;
    }
}

/// Each namespace adds its own multiple of a billion to the group's term.
fn to_group_term(term: &str) -> u64 {
    term.parse::<u64>().unwrap() % 1_000_000_000
}

async fn compare_gateway_calls(pair: &RelayPair) {
    let mut twins = Twins::create(pair, "gateway").await;
    for method in list_grpc_methods().iter().filter(|method| !GRPC_ONLY.contains(&method.as_str())) {
        let (path, body) = build_gateway_request(method);
        let is_stream = ["Watch.Watch", "Lease.LeaseKeepAlive", "Election.Observe", "Maintenance.Snapshot"];
        let is_stream = is_stream.contains(&method.as_str());
        // The header names the member that served the call, and the namespace's revision.
        let send = async |api: &Api, namespace: &str| {
            let response = api.open(&format!("POST /v3/{path}?ns={namespace}"), &body.to_string()).await;
            let status = response.status().as_u16();
            let mut answer: Value = if is_stream {
                LineStream::new(response).next_line().await["result"].take()
            } else {
                response.json().await.unwrap()
            };
            if let Some(term) = answer.pointer_mut("/header/raft_term") {
                *term = to_group_term(term.as_str().unwrap()).into();
            }
            (status, pick(&answer, &["header", "code"]))
        };
        let (relayed, direct) = tokio::join!(send(&pair.relay, &twins.relayed), send(&pair.holder, &twins.direct));
        assert_eq!(relayed, direct, "VIOLATION: {method} through a relay");
        // Most samples of these services are meant to be refused.
        let may_fail = ["Auth.", "Cluster.", "Maintenance."].iter().any(|service| method.starts_with(service));
        assert!(may_fail || direct.0 == 200 && direct.1[0].is_object(), "{method}: {direct:?}");
        twins.compare_and_reset(pair, method).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_operation_has_the_same_result_through_a_relay() {
    let pair = RelayPair::start(&[], &[]).await;
    pair.relay.expect_status(201, "POST /v1/users", r#"{"name":"nobody"}"#).await;
    let before = summarize_namespace(&pair.relay, "default").await;
    compare_rest_operations(&pair).await;
    compare_gateway_calls(&pair).await;
    let mut after = summarize_namespace(&pair.relay, "default").await;
    after[1][0].as_object_mut().unwrap().remove("namespace_roles");
    assert_eq!(after, before, "VIOLATION: `default` has changed");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn large_apply_passes_a_relay_and_its_message_follows_a_move() {
    let pair = super::RelayPair::start(&[], &[]).await;
    let items: Vec<_> = (0..4).map(|at| json!({"key": format!("p/{at}"), "value": "x".repeat(1 << 20)})).collect();
    let (body, api) = (json!({"prefix": "p/", "items": items}).to_string(), &pair.relay);
    api.with_header("tenure-message", "why").expect_status(200, "POST /v1/apply?ns=team&timeout=30s", &body).await;
    api.expect_status(200, "PATCH /v1/namespaces/team", r#"{"color":"red"}"#).await;
    api.expect_status(200, "POST /v1/namespaces/team/move?timeout=30s", r#"{"group":0}"#).await;
    assert_eq!(api.get("/v1/log?ns=team&keys_only").await["items"][0]["message"], "why");
    assert_eq!(api.get("/v1/auth/whoami?ns=team").await["namespace_color"], "red");
    assert_eq!(api.expect_status(200, "POST /v1/undo?ns=team&prefix=p/", "").await["deleted"], 4);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn schema_and_secret_hold_through_a_relay_and_a_move() {
    let pair = super::RelayPair::start(&[], &[]).await;
    let api = pair.relay.with_header("tenure-secrets", "mask");
    let schema = r#"{"additionalProperties":{"type":"integer","writeOnly":true}}"#;
    api.expect_status(201, "PUT /v1/kv/_tenure/schemas/p/?ns=team", schema).await;
    let write = async {
        for count in 1..=40 {
            assert_eq!(api.expect_status(200, "POST /v1/counters/p/n?ns=team&timeout=30s", "").await["value"], count);
            api.expect_status(422, "PUT /v1/kv/p/n?ns=team&timeout=30s", "x").await;
        }
    };
    let move_twice = async {
        for body in [r#"{"group":0}"#, r#"{"group":1}"#] {
            api.expect_status(200, "POST /v1/namespaces/team/move?timeout=30s", body).await;
            api.expect_status(422, "PUT /v1/kv/p/n?ns=team", "x").await;
        }
    };
    tokio::join!(write, move_twice);
    assert_eq!(api.get("/v1/kv?ns=team").await["items"][0]["secret"], true);
    api.expect_status(201, "PUT /v1/kv/p/n", "`default` has no schema").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn leaders_limit_on_operations_holds_in_every_group_and_in_both_apis() {
    let mut pair = RelayPair::start(&[], &["--max-txn-ops=300"]).await;
    pair.cluster.terminate(super::HOLDER).await;
    pair.cluster.restart(super::HOLDER).await;
    for namespace in ["default", "team"] {
        let api = pair.holder.with_header("tenure-namespace", namespace);
        for (count, status) in [(300, 200), (301, 400)] {
            let puts = |field: &str| -> Value {
                (0..count).map(|at| json!({field: {"key": b64(&format!("k{at}")), "value": ""}})).collect()
            };
            api.expect_status(status, "POST /v1/txn", &json!({"then": puts("put")}).to_string()).await;
            api.expect_status(status, "POST /v3/kv/txn", &json!({"success": puts("request_put")}).to_string()).await;
        }
    }
}
