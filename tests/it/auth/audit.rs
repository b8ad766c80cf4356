//! The audit log records who did what, through every API.

use super::matrix::{etcd, methods, rest};
use super::{Door, Who, b64, node};
use crate::support::grpc::{self, Etcd};
use crate::support::{Node, eventually};
use bytes::{Buf, BufMut, Bytes};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_cli::client::etcd::pb::etcdserverpb as pb;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

const SOON: Duration = Duration::from_secs(10);
/// A stream that stays silent for this long is assumed to be open.
const SILENCE: Duration = Duration::from_millis(500);
/// Operations that need no authentication and reveal no stored data.
const PUBLIC: [&str; 11] = [
    "authWays",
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

struct Audited {
    node: Node,
    door: Door,
    root: Who,
    file: PathBuf,
    _dir: tempfile::TempDir,
}

async fn audited(arguments: &[&str]) -> Audited {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("audit.log");
    let (node, door) = node(&[&["--audit-log", file.to_str().unwrap()], arguments].concat()).await;
    let root = door.secured().await;
    Audited { node, door, root, file, _dir: dir }
}

fn lines(file: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
    whole.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))).collect()
}

impl Audited {
    fn of(&self, request_id: &str) -> Vec<Value> {
        lines(&self.file).into_iter().filter(|line| line["request_id"] == request_id).collect()
    }

    async fn one(&self, request_id: &str) -> Value {
        eventually(request_id, SOON, async || !self.of(request_id).is_empty()).await;
        let mut found = self.of(request_id);
        assert_eq!(found.len(), 1, "{found:?}");
        found.remove(0)
    }

    async fn ask(&self, who: &Who, id: &str, (method, target, body): (&str, &str, &str)) -> reqwest::Response {
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        let request = self.door.http.request(method, format!("{}{target}", self.door.url)).header("x-request-id", id);
        who.sign(request.body(body.to_owned())).send().await.unwrap()
    }
}

#[tokio::test]
async fn every_route_and_method_leaves_one_line_with_its_user() {
    let at = audited(&["--audit-reads", "all"]).await;
    at.door.add_role(&at.root, "both", &[("READWRITE", "m/", "m0"), ("READWRITE", "_tenure/", "_tenure0")]).await;
    at.door.add_user(&at.root, "ann", "pw", Some("both")).await;
    let ann = Who::Basic("ann", "pw");
    let mut expected = Vec::new();
    for route in tenure::api::ROUTES {
        let (target, body) = rest(route.operation_id);
        let id = format!("rest-{}", route.operation_id);
        // Do not read the body: some streams stay silent, and one starts only once its claim is held.
        tokio::time::timeout(SOON, at.ask(&ann, &id, (route.method, target, body))).await.unwrap();
        expected.push((id, "rest", route.operation_id, !PUBLIC.contains(&route.operation_id)));
    }
    for method in methods().iter().filter(|method| !super::matrix::GRPC_ONLY.contains(&method.as_str())) {
        let (path, body) = etcd(method);
        let (id, target) = (format!("etcd-{method}"), format!("/v3/{path}"));
        let first = async {
            let mut answer = at.ask(&ann, &id, ("POST", &target, &body.to_string())).await;
            answer.chunk().await.ok()
        };
        tokio::time::timeout(SILENCE, first).await.ok();
        let name = method.split_once('.').unwrap().1.to_owned();
        expected.push((id, "gateway", name.leak(), method != "Auth.AuthStatus"));
    }
    at.ask(&ann, "last", ("GET", "/v1/kv/m/key", "")).await;
    at.one("last").await;
    let all = lines(&at.file);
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
async fn lines_say_what_was_done_to_what() {
    let at = audited(&["--audit-reads", "secret/"]).await;
    let root = &at.root;
    at.ask(root, "put", ("PUT", "/v1/kv/app/a", "canary-value")).await;
    let put = at.one("put").await;
    assert_eq!(
        (&put["user"], &put["by"], &put["on"], &put["result"], &put["status"]),
        (&json!("root"), &json!("token"), &json!([{"key": "app/a"}]), &json!("done"), &json!("201"))
    );
    assert!(put["revision"].as_i64().unwrap() > 1 && put["time"].as_str().unwrap().ends_with('Z'), "{put}");
    at.ask(root, "stale", ("PUT", "/v1/kv/app/a?cas=1", "canary-value")).await;
    assert_eq!(at.one("stale").await["result"], "failed");
    let txn = json!({"if": [{"key": "app/a", "exists": false}], "then": [{"put": {"key": "no", "value": "x"}}],
        "else": [{"delete": {"prefix": "app/"}}]});
    at.ask(root, "txn", ("POST", "/v1/txn", &txn.to_string())).await;
    assert_eq!(at.one("txn").await["on"], json!([{"prefix": "app/"}]));
    // Failed attempts are logged too.
    at.ask(&Who::Basic("root", "canary-wrong"), "wrong", ("PUT", "/v1/kv/a", "x")).await;
    let wrong = at.one("wrong").await;
    assert_eq!(
        (&wrong["user"], &wrong["result"], &wrong["status"]),
        (&json!("root"), &json!("refused"), &json!("401"))
    );
    let login = |password: &str| json!({"user": "root", "password": password}).to_string();
    at.ask(&Who::Nobody, "login", ("POST", "/v1/auth/login", &login("rootpw"))).await;
    at.ask(&Who::Nobody, "no-login", ("POST", "/v1/auth/login", &login("canary-guess"))).await;
    assert_eq!((&at.one("login").await["user"], &at.one("login").await["result"]), (&json!("root"), &json!("done")));
    assert_eq!(
        (&at.one("no-login").await["user"], &at.one("no-login").await["result"]),
        (&json!("root"), &json!("refused"))
    );
    at.ask(root, "user", ("POST", "/v1/users", r#"{"name":"ann","password":"canary-ann","roles":["reader"]}"#)).await;
    assert_eq!(at.one("user").await["on"], json!([{"user": "ann"}, {"role": "reader"}]));
    at.ask(root, "tried", ("POST", "/v1/users?dry_run", r#"{"name":"eve"}"#)).await;
    assert_eq!(at.one("tried").await["dry_run"], json!(true));
    // Reads are logged only for the prefixes in `--audit-reads`.
    at.ask(root, "seen", ("GET", "/v1/kv?prefix=sec", "")).await;
    at.ask(root, "unseen", ("GET", "/v1/kv/public", "")).await;
    at.ask(root, "unseen", ("GET", "/v1/leases", "")).await;
    assert_eq!(at.one("seen").await["on"], json!([{"prefix": "sec"}]));
    // A lease expiry is logged although no request caused it.
    at.door.call(root, "lease/grant", json!({"ID": "7", "TTL": "1"})).await;
    at.door.call(root, "kv/put", json!({"key": b64("gone"), "value": b64("canary-value"), "lease": "7"})).await;
    let expired = || lines(&at.file).into_iter().find(|line| line["operation"] == "lease_expire");
    eventually("the lease has run out", SOON, async || expired().is_some()).await;
    let expired = expired().unwrap();
    assert_eq!(expired["on"], json!([{"lease": "0000000000000007"}, {"key": "gone"}]), "{expired}");
    assert_eq!((&expired["user"], &expired["by"]), (&json!("root"), &json!("lease")), "{expired}");
    assert!(at.of("unseen").is_empty());
    let text = std::fs::read_to_string(&at.file).unwrap();
    assert!(!text.contains("canary"), "{text}");
}

#[tokio::test]
async fn calls_over_grpc_are_told_each_watch_for_itself() {
    let at = audited(&["--audit-reads", "all"]).await;
    let Who::Token(token) = &at.root else { panic!("a token") };
    let client = Etcd::at(at.node.url().strip_prefix("http://").unwrap()).await;
    let signed = |id: &str, token: &str| {
        let mut request = tonic::Request::new(());
        request.metadata_mut().insert("token", token.parse().unwrap());
        request.metadata_mut().insert("x-request-id", id.parse().unwrap());
        request.metadata().clone()
    };
    let put = |id: &str, token: &str| {
        let put = pb::PutRequest { key: grpc::bytes("k"), value: grpc::bytes("canary"), ..Default::default() };
        tonic::Request::from_parts(signed(id, token), tonic::Extensions::default(), put)
    };
    client.kv().put(put("put", token)).await.unwrap();
    client.kv().put(put("refused", "nonsense")).await.unwrap_err();
    let told = at.one("put").await;
    assert_eq!(
        (&told["api"], &told["operation"], &told["on"]),
        (&json!("grpc"), &json!("Put"), &json!([{"key": "k"}]))
    );
    assert_eq!((&told["user"], &told["status"]), (&json!("root"), &json!("Ok")));
    let refused = at.one("refused").await;
    assert_eq!((&refused["result"], &refused["status"]), (&json!("refused"), &json!("Unauthenticated")));
    let create = |key: &str| {
        let create = pb::WatchCreateRequest { key: grpc::bytes(key), ..Default::default() };
        pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) }
    };
    let asked = futures_util::StreamExt::chain(
        futures_util::stream::iter([create("one"), create("two")]),
        futures_util::stream::pending(),
    );
    let request = tonic::Request::from_parts(signed("watch", token), tonic::Extensions::default(), asked);
    let mut watch = pb::watch_client::WatchClient::new(client.0.clone());
    let stream = watch.watch(request).await.unwrap();
    eventually("both are told", SOON, async || at.of("watch").len() == 2).await;
    drop(stream);
    let on: BTreeSet<String> = at.of("watch").iter().map(|line| line["on"].to_string()).collect();
    assert_eq!(on, BTreeSet::from([r#"[{"key":"one"}]"#.to_owned(), r#"[{"key":"two"}]"#.to_owned()]));
}

/// A gRPC codec that passes message bytes through unchanged.
#[derive(Debug, Clone, Copy, Default)]
struct Raw;

impl Codec for Raw {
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

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put(message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}

/// Each RPC gets an empty message, and must be logged whether it succeeds or fails.
#[tokio::test]
async fn every_rpc_leaves_one_line_with_its_user() {
    let at = audited(&["--audit-reads", "all"]).await;
    at.door.add_role(&at.root, "all", &[("READWRITE", "\0", "\0")]).await;
    at.door.add_user(&at.root, "ann", "pw", Some("all")).await;
    let Who::Token(token) = at.door.token("ann", "pw").await else { panic!("a token") };
    let channel = grpc::channel(at.node.url().strip_prefix("http://").unwrap()).await;
    let mut client = tonic::client::Grpc::new(channel);
    for method in methods() {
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
            if let Ok(mut answers) = client.streaming(request, path, Raw).await {
                answers.get_mut().message().await.ok();
            }
        };
        tokio::time::timeout(SILENCE, first).await.ok();
    }
    at.ask(&at.root, "last", ("GET", "/v1/kv/m/key", "")).await;
    at.one("last").await;
    for method in methods() {
        let is_public = method.starts_with("Health.") || method == "Auth.AuthStatus";
        let of = at.of(&method);
        assert_eq!(of.len(), usize::from(!is_public), "{method}: {of:?}");
        let name = method.split_once('.').unwrap().1;
        for line in of {
            assert_eq!((&line["api"], &line["operation"]), (&json!("grpc"), &json!(name)));
            assert!(line["user"] == "ann" && line["by"] == "token" || name == "Authenticate", "{line}");
        }
    }
}

#[tokio::test]
async fn the_file_is_opened_again_and_without_it_strict_members_change_nothing() {
    let at = audited(&["--audit-strict", "--audit-log-bytes", "64KiB", "--audit-log-files", "1"]).await;
    let moved = at.file.with_extension("old");
    std::fs::rename(&at.file, &moved).unwrap();
    at.node.signal_hangup();
    let put = async |id: &str| at.ask(&at.root, id, ("PUT", "/v1/kv/a", "x")).await.status().as_u16();
    eventually("it is opened again", SOON, async || {
        put("again").await;
        at.file.exists()
    })
    .await;
    // Replace the file with a directory, so that the log cannot be written.
    std::fs::remove_file(&at.file).unwrap();
    std::fs::create_dir(&at.file).unwrap();
    at.node.signal_hangup();
    eventually("changes are refused", SOON, async || put("refused").await == 503).await;
    assert_eq!(at.ask(&at.root, "read", ("GET", "/v1/kv/a", "")).await.status(), 200);
    let refused = at.ask(&at.root, "refused", ("PUT", "/v1/kv/a", "x")).await.text().await.unwrap();
    assert!(refused.contains("audit log"), "{refused}");
    std::fs::remove_dir(&at.file).unwrap();
    eventually("they are not any more", SOON, async || put("done").await == 200).await;
    eventually("what waited is written", SOON, async || !at.of("refused").is_empty() && !at.of("done").is_empty())
        .await;
    let many = "x".repeat(900);
    for _ in 0..80 {
        at.ask(&at.root, "many", ("PUT", &format!("/v1/kv/{many}"), "x")).await;
    }
    let first = PathBuf::from(format!("{}.1", at.file.display()));
    eventually("a full file gives way", SOON, async || first.exists()).await;
    assert!(std::fs::metadata(&at.file).unwrap().len() <= 64 << 10);
}

#[tokio::test]
async fn lines_say_which_token_acted_and_which_rights_changed() {
    let at = audited(&[]).await;
    let made: Value =
        at.ask(&at.root, "made", ("POST", "/v1/tokens", r#"{"name":"ci","user":"root"}"#)).await.json().await.unwrap();
    let token = Who::Token(made["token"].as_str().unwrap().to_owned());
    at.door.add_role(&at.root, "hr", &[("READ", "a", "")]).await;
    at.ask(&token, "set", ("PUT", "/v1/roles/hr", r#"{"rules":[{"actions":["write"],"key":"b"}]}"#)).await;
    let line = at.one("set").await;
    assert_eq!(
        json!([line["token_id"], line["token_name"], line["user_namespace"]]),
        json!([made["id"], "ci", "default"])
    );
    assert_eq!(line["changes"], json!([{"role": "hr", "before": ["read a"], "after": ["write b"]}]));
    at.ask(&at.root, "end", ("DELETE", &format!("/v1/tokens/{}", made["id"].as_str().unwrap()), "")).await;
    assert_eq!(
        at.one("end").await["changes"],
        json!([{"token_id": made["id"], "token_name": "ci", "user": "root", "revoked": true}])
    );
}

#[tokio::test]
async fn a_refusal_reads_the_same_through_both_apis() {
    let at = audited(&[]).await;
    at.door.add_user(&at.root, "ann", "pw", None).await;
    let ann = Who::Basic("ann", "pw");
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
        at.ask(&ann, rest.1, rest).await;
        let _open = at.ask(&ann, path, ("POST", &format!("/v3/{path}"), &body.to_string())).await;
        let [by_rest, by_etcd] = [at.one(rest.1).await, at.one(path).await]
            .map(|line| json!([line["user"], line["result"], line["refusal"]]));
        assert_eq!(by_rest, by_etcd);
        assert_eq!(json!([by_rest[0], by_rest[1], by_rest[2]["target"]]), json!(["ann", "refused", target]));
    }
}
