//! The audit log records who did what, through every API.

use super::matrix::{list_grpc_methods, sample_etcd_request, sample_rest_request};
use super::{Credentials, MemberClient, b64, start_node};
use crate::support::grpc::{self, EtcdClient};
use crate::support::{Node, eventually};
use bytes::{Buf, BufMut, Bytes};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_commands::client::etcd::pb::etcdserverpb as pb;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

const TIMEOUT: Duration = Duration::from_secs(10);
/// A stream that stays silent for this long is assumed to be open.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(500);
/// Operations that need no authentication and reveal no stored data.
const PUBLIC_OPERATIONS: [&str; 12] = [
    "authWays",
    "clusterMetricsGet",
    "livez",
    "livezCheck",
    "readyz",
    "readyzCheck",
    "health",
    "version",
    "metrics",
    "openapiYaml",
    "openapiJson",
    "root",
];

struct AuditedNode {
    node: Node,
    client: MemberClient,
    root: Credentials,
    log_path: PathBuf,
    _dir: tempfile::TempDir,
}

async fn start_audited_node(arguments: &[&str]) -> AuditedNode {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("audit.log");
    let (node, door) = start_node(&[&["--audit-log", file.to_str().unwrap()], arguments].concat()).await;
    let root = door.enable_auth().await;
    AuditedNode { node, client: door, root, log_path: file, _dir: dir }
}

fn read_audit_log(file: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
    whole.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))).collect()
}

impl AuditedNode {
    fn find_entries(&self, request_id: &str) -> Vec<Value> {
        read_audit_log(&self.log_path).into_iter().filter(|line| line["request_id"] == request_id).collect()
    }

    async fn wait_for_single_entry(&self, request_id: &str) -> Value {
        eventually(request_id, TIMEOUT, async || !self.find_entries(request_id).is_empty()).await;
        let mut found = self.find_entries(request_id);
        assert_eq!(found.len(), 1, "{found:?}");
        found.remove(0)
    }

    async fn send_with_request_id(
        &self,
        who: &Credentials,
        id: &str,
        (method, target, body): (&str, &str, &str),
    ) -> reqwest::Response {
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        let request =
            self.client.http.request(method, format!("{}{target}", self.client.url)).header("x-request-id", id);
        who.add_to_request(request.body(body.to_owned())).send().await.unwrap()
    }
}

#[tokio::test]
async fn every_rest_and_gateway_call_logs_one_entry_with_its_user() {
    let at = start_audited_node(&["--audit-reads", "all"]).await;
    at.client.add_role(&at.root, "both", &[("READWRITE", "m/", "m0"), ("READWRITE", "_tenure/", "_tenure0")]).await;
    at.client.add_user(&at.root, "ann", "pw", Some("both")).await;
    let ann = Credentials::Basic("ann", "pw");
    let mut expected = Vec::new();
    for route in tenure_api::ROUTES {
        let (target, body) = sample_rest_request(route.operation_id);
        let id = format!("rest-{}", route.operation_id);
        // Do not read the body: some streams stay silent, and one starts only once its claim is held.
        tokio::time::timeout(TIMEOUT, at.send_with_request_id(&ann, &id, (route.method, target, body))).await.unwrap();
        expected.push((id, "rest", route.operation_id, !PUBLIC_OPERATIONS.contains(&route.operation_id)));
    }
    for method in list_grpc_methods().iter().filter(|method| !super::matrix::GRPC_ONLY.contains(&method.as_str())) {
        let (path, body) = sample_etcd_request(method);
        let (id, target) = (format!("etcd-{method}"), format!("/v3/{path}"));
        let first = async {
            let mut answer = at.send_with_request_id(&ann, &id, ("POST", &target, &body.to_string())).await;
            answer.chunk().await.ok()
        };
        tokio::time::timeout(SILENCE_TIMEOUT, first).await.ok();
        let name = method.split_once('.').unwrap().1.to_owned();
        expected.push((id, "gateway", name.leak(), method != "Auth.AuthStatus"));
    }
    at.send_with_request_id(&ann, "last", ("GET", "/v1/kv/m/key", "")).await;
    at.wait_for_single_entry("last").await;
    let all = read_audit_log(&at.log_path);
    let mut wrong = Vec::new();
    for (id, api, operation, is_told) in expected {
        // A claim held by a connection is released afterwards, which adds a line without a status.
        let is_later = |line: &&Value| operation.ends_with("Hold") && line["status"].is_null();
        let of: Vec<&Value> = all.iter().filter(|line| line["request_id"] == *id && !is_later(line)).collect();
        let fits = |line: &&Value| {
            let is_login = matches!(operation, "authOidc" | "authLogin" | "Authenticate");
            line["api"] == api
                && line["operation"] == operation
                && line["address"] == "127.0.0.1"
                && (is_login || line["user"] == "ann" && line["by"] == "password")
        };
        if of.len() != usize::from(is_told) || !of.iter().all(fits) {
            wrong.push(format!("{id}: {of:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn entries_record_user_target_and_result_but_no_secrets() {
    let at = start_audited_node(&["--audit-reads", "secret/"]).await;
    let root = &at.root;
    at.send_with_request_id(root, "put", ("PUT", "/v1/kv/app/a", "canary-value")).await;
    let put = at.wait_for_single_entry("put").await;
    assert_eq!(
        (&put["user"], &put["by"], &put["on"], &put["result"], &put["status"]),
        (&json!("root"), &json!("token"), &json!([{"key": "app/a"}]), &json!("done"), &json!("201"))
    );
    assert!(put["revision"].as_i64().unwrap() > 1 && put["time"].as_str().unwrap().ends_with('Z'), "{put}");
    at.send_with_request_id(root, "stale", ("PUT", "/v1/kv/app/a?cas=1", "canary-value")).await;
    assert_eq!(at.wait_for_single_entry("stale").await["result"], "failed");
    let txn = json!({"if": [{"key": "app/a", "exists": false}], "then": [{"put": {"key": "no", "value": "x"}}],
        "else": [{"delete": {"prefix": "app/"}}]});
    at.send_with_request_id(root, "txn", ("POST", "/v1/txn", &txn.to_string())).await;
    assert_eq!(at.wait_for_single_entry("txn").await["on"], json!([{"prefix": "app/"}]));
    // Failed attempts are logged too.
    at.send_with_request_id(&Credentials::Basic("root", "canary-wrong"), "wrong", ("PUT", "/v1/kv/a", "x")).await;
    let wrong = at.wait_for_single_entry("wrong").await;
    assert_eq!(
        (&wrong["user"], &wrong["result"], &wrong["status"]),
        (&json!("root"), &json!("refused"), &json!("401"))
    );
    let login = |password: &str| json!({"user": "root", "password": password}).to_string();
    at.send_with_request_id(&Credentials::Anonymous, "login", ("POST", "/v1/auth/login", &login("rootpw"))).await;
    at.send_with_request_id(&Credentials::Anonymous, "no-login", ("POST", "/v1/auth/login", &login("canary-guess")))
        .await;
    assert_eq!(
        (&at.wait_for_single_entry("login").await["user"], &at.wait_for_single_entry("login").await["result"]),
        (&json!("root"), &json!("done"))
    );
    assert_eq!(
        (&at.wait_for_single_entry("no-login").await["user"], &at.wait_for_single_entry("no-login").await["result"]),
        (&json!("root"), &json!("refused"))
    );
    at.send_with_request_id(
        root,
        "user",
        ("POST", "/v1/users", r#"{"name":"ann","password":"canary-ann","roles":["reader"]}"#),
    )
    .await;
    assert_eq!(at.wait_for_single_entry("user").await["on"], json!([{"user": "ann"}, {"role": "reader"}]));
    at.send_with_request_id(root, "tried", ("POST", "/v1/users?dry_run", r#"{"name":"eve"}"#)).await;
    assert_eq!(at.wait_for_single_entry("tried").await["dry_run"], json!(true));
    // Reads are logged only for the prefixes in `--audit-reads`.
    at.send_with_request_id(root, "seen", ("GET", "/v1/kv?prefix=sec", "")).await;
    at.send_with_request_id(root, "unseen", ("GET", "/v1/kv/public", "")).await;
    at.send_with_request_id(root, "unseen", ("GET", "/v1/leases", "")).await;
    assert_eq!(at.wait_for_single_entry("seen").await["on"], json!([{"prefix": "sec"}]));
    // A lease expiry is logged although no request caused it.
    at.client.call_etcd(root, "lease/grant", json!({"ID": "7", "TTL": "1"})).await;
    at.client.call_etcd(root, "kv/put", json!({"key": b64("gone"), "value": b64("canary-value"), "lease": "7"})).await;
    let expired = || read_audit_log(&at.log_path).into_iter().find(|line| line["operation"] == "lease_expire");
    eventually("the lease has run out", TIMEOUT, async || expired().is_some()).await;
    let expired = expired().unwrap();
    assert_eq!(expired["on"], json!([{"lease": "0000000000000007"}, {"key": "gone"}]), "{expired}");
    assert_eq!((&expired["user"], &expired["by"]), (&json!("root"), &json!("lease")), "{expired}");
    assert!(at.find_entries("unseen").is_empty());
    let text = std::fs::read_to_string(&at.log_path).unwrap();
    assert!(!text.contains("canary"), "{text}");
}

#[tokio::test]
async fn grpc_calls_are_logged_with_one_entry_per_watch() {
    let at = start_audited_node(&["--audit-reads", "all"]).await;
    let Credentials::Token(token) = &at.root else { panic!("a token") };
    let client = EtcdClient::connect(at.node.url().strip_prefix("http://").unwrap()).await;
    let signed = |id: &str, token: &str| {
        let mut request = tonic::Request::new(());
        request.metadata_mut().insert("token", token.parse().unwrap());
        request.metadata_mut().insert("x-request-id", id.parse().unwrap());
        request.metadata().clone()
    };
    let put = |id: &str, token: &str| {
        let put = pb::PutRequest { key: grpc::to_bytes("k"), value: grpc::to_bytes("canary"), ..Default::default() };
        tonic::Request::from_parts(signed(id, token), tonic::Extensions::default(), put)
    };
    client.kv().put(put("put", token)).await.unwrap();
    client.kv().put(put("refused", "nonsense")).await.unwrap_err();
    let told = at.wait_for_single_entry("put").await;
    assert_eq!(
        (&told["api"], &told["operation"], &told["on"]),
        (&json!("grpc"), &json!("Put"), &json!([{"key": "k"}]))
    );
    assert_eq!((&told["user"], &told["status"]), (&json!("root"), &json!("Ok")));
    let refused = at.wait_for_single_entry("refused").await;
    assert_eq!((&refused["result"], &refused["status"]), (&json!("refused"), &json!("Unauthenticated")));
    let create = |key: &str| {
        let create = pb::WatchCreateRequest { key: grpc::to_bytes(key), ..Default::default() };
        pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) }
    };
    let asked = futures_util::StreamExt::chain(
        futures_util::stream::iter([create("one"), create("two")]),
        futures_util::stream::pending(),
    );
    let request = tonic::Request::from_parts(signed("watch", token), tonic::Extensions::default(), asked);
    let mut watch = pb::watch_client::WatchClient::new(client.0.clone());
    let stream = watch.watch(request).await.unwrap();
    eventually("both are told", TIMEOUT, async || at.find_entries("watch").len() == 2).await;
    drop(stream);
    let on: BTreeSet<String> = at.find_entries("watch").iter().map(|line| line["on"].to_string()).collect();
    assert_eq!(on, BTreeSet::from([r#"[{"key":"one"}]"#.to_owned(), r#"[{"key":"two"}]"#.to_owned()]));
}

/// A gRPC codec that passes message bytes through unchanged.
#[derive(Debug, Clone, Copy, Default)]
struct RawCodec;

impl Codec for RawCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put(message);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}

/// Each RPC gets an empty message, and must be logged whether it succeeds or fails.
#[tokio::test]
async fn every_grpc_method_logs_one_entry_with_its_user() {
    let at = start_audited_node(&["--audit-reads", "all"]).await;
    at.client.add_role(&at.root, "all", &[("READWRITE", "\0", "\0")]).await;
    at.client.add_user(&at.root, "ann", "pw", Some("all")).await;
    let Credentials::Token(token) = at.client.log_in("ann", "pw").await else { panic!("a token") };
    let channel = grpc::connect_channel(at.node.url().strip_prefix("http://").unwrap()).await;
    let mut client = tonic::client::Grpc::new(channel);
    for method in list_grpc_methods() {
        let package = match method.split('.').next().unwrap() {
            "Lock" => "v3lockpb",
            "Election" => "v3electionpb",
            "Health" => "grpc.health.v1",
            _ => "etcdserverpb",
        };
        // The audit log records watches, not watch streams, so create a watch.
        let message = Bytes::from_static(if method == "Watch.Watch" { &[0x0a, 0x00] } else { &[] });
        let mut request = tonic::Request::new(futures_util::stream::iter([message]));
        request.metadata_mut().insert("token", token.parse().unwrap());
        request.metadata_mut().insert("x-request-id", method.parse().unwrap());
        let path = format!("/{package}.{}", method.replace('.', "/")).parse().unwrap();
        client.ready().await.unwrap();
        let first = async {
            if let Ok(mut answers) = client.streaming(request, path, RawCodec).await {
                answers.get_mut().message().await.ok();
            }
        };
        tokio::time::timeout(SILENCE_TIMEOUT, first).await.ok();
    }
    at.send_with_request_id(&at.root, "last", ("GET", "/v1/kv/m/key", "")).await;
    at.wait_for_single_entry("last").await;
    for method in list_grpc_methods() {
        let is_public = method.starts_with("Health.") || method == "Auth.AuthStatus";
        let of = at.find_entries(&method);
        assert_eq!(of.len(), usize::from(!is_public), "{method}: {of:?}");
        let name = method.split_once('.').unwrap().1;
        for line in of {
            assert_eq!((&line["api"], &line["operation"]), (&json!("grpc"), &json!(name)));
            assert!(line["user"] == "ann" && line["by"] == "token" || name == "Authenticate", "{line}");
        }
    }
}

#[tokio::test]
async fn log_reopens_and_rotates_and_strict_mode_rejects_unlogged_writes() {
    let at = start_audited_node(&["--audit-strict", "--audit-log-bytes", "64KiB", "--audit-log-files", "1"]).await;
    let moved = at.log_path.with_extension("old");
    std::fs::rename(&at.log_path, &moved).unwrap();
    at.node.signal_hangup();
    let put = async |id: &str| at.send_with_request_id(&at.root, id, ("PUT", "/v1/kv/a", "x")).await.status().as_u16();
    eventually("it is opened again", TIMEOUT, async || {
        put("again").await;
        at.log_path.exists()
    })
    .await;
    // Replace the file with a directory, so that the log cannot be written.
    std::fs::remove_file(&at.log_path).unwrap();
    std::fs::create_dir(&at.log_path).unwrap();
    at.node.signal_hangup();
    eventually("changes are refused", TIMEOUT, async || put("refused").await == 503).await;
    assert_eq!(at.send_with_request_id(&at.root, "read", ("GET", "/v1/kv/a", "")).await.status(), 200);
    let refused = at.send_with_request_id(&at.root, "refused", ("PUT", "/v1/kv/a", "x")).await.text().await.unwrap();
    assert!(refused.contains("audit log"), "{refused}");
    std::fs::remove_dir(&at.log_path).unwrap();
    eventually("they are not any more", TIMEOUT, async || put("done").await == 200).await;
    eventually("what waited is written", TIMEOUT, async || {
        !at.find_entries("refused").is_empty() && !at.find_entries("done").is_empty()
    })
    .await;
    let many = "x".repeat(900);
    for _ in 0..80 {
        at.send_with_request_id(&at.root, "many", ("PUT", &format!("/v1/kv/{many}"), "x")).await;
    }
    let first = PathBuf::from(format!("{}.1", at.log_path.display()));
    eventually("a full file gives way", TIMEOUT, async || first.exists()).await;
    assert!(std::fs::metadata(&at.log_path).unwrap().len() <= 64 << 10);
}

#[tokio::test]
async fn entries_record_the_acting_token_and_permission_changes() {
    let at = start_audited_node(&[]).await;
    let made: Value = at
        .send_with_request_id(&at.root, "made", ("POST", "/v1/tokens", r#"{"name":"ci","user":"root"}"#))
        .await
        .json()
        .await
        .unwrap();
    let token = Credentials::Token(made["token"].as_str().unwrap().to_owned());
    at.client.add_role(&at.root, "hr", &[("READ", "a", "")]).await;
    at.send_with_request_id(&token, "set", ("PUT", "/v1/roles/hr", r#"{"rules":[{"actions":["write"],"key":"b"}]}"#))
        .await;
    let line = at.wait_for_single_entry("set").await;
    assert_eq!(
        json!([line["token_id"], line["token_name"], line["user_namespace"]]),
        json!([made["id"], "ci", "default"])
    );
    assert_eq!(line["changes"], json!([{"role": "hr", "before": ["read a"], "after": ["write b"]}]));
    at.send_with_request_id(&at.root, "end", ("DELETE", &format!("/v1/tokens/{}", made["id"].as_str().unwrap()), ""))
        .await;
    assert_eq!(
        at.wait_for_single_entry("end").await["changes"],
        json!([{"token_id": made["id"], "token_name": "ci", "user": "root", "revoked": true}])
    );
}

#[tokio::test]
async fn rejection_is_logged_identically_for_rest_and_etcd_apis() {
    let at = start_audited_node(&[]).await;
    at.client.add_user(&at.root, "ann", "pw", None).await;
    let ann = Credentials::Basic("ann", "pw");
    for (rest, path, body, target) in [
        (("PUT", "/v1/kv/a", ""), "kv/put", json!({"key": b64("a")}), json!({"key": "a"})),
        (
            ("GET", "/v1/kv?prefix=a", ""),
            "kv/range",
            json!({"key": b64("a"), "range_end": b64("b")}),
            json!({"prefix": "a"}),
        ),
        (("GET", "/v1/watch?key=a", ""), "watch", json!({"create_request": {"key": b64("a")}}), json!({"key": "a"})),
        (("POST", "/v1/locks/d", ""), "lock/lock", json!({"name": b64("_tenure/locks/d")}), json!({"lock": "d"})),
        (("POST", "/v1/users", r#"{"name":"eve"}"#), "auth/user/add", json!({"name": "eve"}), json!({"user": "eve"})),
        (("PATCH", "/v1/users/root", "{}"), "auth/user/changepw", json!({"name": "root"}), json!({"user": "root"})),
        (("DELETE", "/v1/roles/hr", ""), "auth/role/delete", json!({"role": "hr"}), json!({"role": "hr"})),
        (
            ("POST", "/v1/auth/login", r#"{"user":"ann","password":""}"#),
            "auth/authenticate",
            json!({"name": "ann"}),
            json!(null),
        ),
    ] {
        at.send_with_request_id(&ann, rest.1, rest).await;
        let _open = at.send_with_request_id(&ann, path, ("POST", &format!("/v3/{path}"), &body.to_string())).await;
        let [by_rest, by_etcd] = [at.wait_for_single_entry(rest.1).await, at.wait_for_single_entry(path).await]
            .map(|line| json!([line["user"], line["result"], line["refusal"]]));
        assert_eq!(by_rest, by_etcd);
        assert_eq!(json!([by_rest[0], by_rest[1], by_rest[2]["target"]]), json!(["ann", "refused", target]));
    }
}

#[tokio::test]
async fn request_that_changed_nothing_says_so_and_a_comparison_is_a_read() {
    let at = start_audited_node(&["--audit-reads", "prod/"]).await;
    let compare = r#"{"if":[{"key":"prod/db","value":"guess"}],"then":[{"put":{"key":"x","value":"1"}}]}"#;
    let only_compare =
        json!({"compare": [{"key": b64("prod/db"), "target": "VALUE", "value": b64("guess")}]}).to_string();
    let compared = json!([{"key": "prod/db"}]);
    for (number, (request, expected)) in [
        (("PUT", "/v1/kv/prod/db", "host"), json!([null, null, null])),
        (("DELETE", "/v1/kv?prefix=prod/&dry_run", ""), json!([false, true, null])),
        (("DELETE", "/v1/kv?prefix=none/", ""), json!([false, null, null])),
        (("POST", "/v1/txn", compare), json!([false, null, compared])),
        (("POST", "/v1/txn?dry_run", compare), json!([false, true, compared])),
        (("POST", "/v3/kv/txn", &only_compare), json!([false, null, compared])),
        (("PATCH", "/v1/users/root", r#"{"roles":["root"]}"#), json!([false, null, null])),
        (("PUT", "/v1/auth", r#"{"enabled":true}"#), json!([false, null, null])),
        (("POST", "/v1/roles", r#"{"name":"app"}"#), json!([null, null, null])),
    ]
    .into_iter()
    .enumerate()
    {
        at.send_with_request_id(&at.root, &number.to_string(), request).await;
        let line = at.wait_for_single_entry(&number.to_string()).await;
        assert_eq!(line["result"], "done", "{line}");
        assert_eq!(json!([line["changed"], line["dry_run"], line["compared"]]), expected, "{line}");
    }
    for (id, replayed) in [("first", json!(null)), ("again", json!(true))] {
        let request = at.client.http.put(format!("{}/v1/kv/k", at.client.url)).header("idempotency-key", "once");
        at.root.add_to_request(request.header("x-request-id", id)).send().await.unwrap();
        let line = at.wait_for_single_entry(id).await;
        assert_eq!((&line["replayed"], line["changed"] == false), (&replayed, replayed == true), "{line}");
    }
}

#[tokio::test]
async fn waiter_writes_one_line_that_names_its_lock() {
    let at = start_audited_node(&[]).await;
    at.send_with_request_id(&at.root, "holder", ("PUT", "/v1/locks/deploy/claims/holder?ttl=1m", "")).await;
    for _ in 0..3 {
        let request = ("PUT", "/v1/locks/deploy/claims/waiter?ttl=1m&wait=10ms", "");
        assert_eq!(at.send_with_request_id(&at.root, "waiter", request).await.status(), 202);
    }
    at.send_with_request_id(&at.root, "last", ("DELETE", "/v1/locks/deploy/claims/waiter", "")).await;
    for id in ["last", "waiter"] {
        assert_eq!(at.wait_for_single_entry(id).await["claim"], json!({"lock": "deploy"}));
    }
}
