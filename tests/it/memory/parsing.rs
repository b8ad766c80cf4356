//! Sends data whose parsed tree would be many times its text, four requests at once, to a member with four workers that
//! dies if it allocates more than 256 MiB.

use super::TIMEOUT;
use crate::support::grpc::{EtcdClient, etcd};
use crate::support::{Node, TempDataDir};
use futures_util::future::join_all;
use serde_json::json;
use tenure_test_support::http::{Client, Response};

const AT_ONCE: usize = 4;

struct CappedMember(Node);

impl CappedMember {
    async fn start() -> Self {
        Self(Node::start_in_shell(&TempDataDir::new(), "ulimit -d 262144; TOKIO_WORKER_THREADS=4 exec").await)
    }

    fn send(&self, request: &str, body: &str) -> Response {
        let (method, path) = request.split_once(' ').unwrap();
        let patch = [("Content-Type", "application/merge-patch+json")];
        let path = format!("{path}{}timeout=60s", if path.contains('?') { '&' } else { '?' });
        let mut client = Client::new(self.0.address().parse().unwrap(), TIMEOUT);
        let response = client.request(method, &path, if method == "PATCH" { &patch } else { &[] }, body.as_bytes());
        response.unwrap_or_else(|error| panic!("VIOLATION: no response to {request}: {error:?}"))
    }

    /// One response must have the status `wanted`. The others may be refused for lack of memory.
    fn expect(&self, wanted: u16, request: &str, body: &str) {
        let responses = std::thread::scope(|scope| {
            [(); AT_ONCE].map(|()| scope.spawn(|| self.send(request, body))).map(|sender| sender.join().unwrap())
        });
        let statuses = responses.each_ref().map(|response| response.status);
        let is_allowed = |status: &u16| [wanted, 429, 507].contains(status) || (wanted, *status) == (201, 200);
        let first = responses[0].text();
        assert!(statuses.contains(&wanted) && statuses.iter().all(is_allowed), "{request}: {statuses:?} {first:.300}");
    }
}

/// Returns a JSON array of about this many bytes.
fn repeat(item: &str, bytes: usize) -> String {
    format!("[{}]", vec![item; bytes / (item.len() + 1)].join(","))
}

fn build_wide_object() -> String {
    format!("{{{}}}", (0..140_000).map(|name| format!(r#""{name:x}":0"#)).collect::<Vec<_>>().join(","))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn rest_bodies_and_instances_fit_in_a_capped_member() {
    let member = CappedMember::start().await;
    let (nested, wide) = (repeat("[[0]]", 1_400_000), build_wide_object());
    for request in [
        "POST /v1/txn",
        "POST /v1/import",
        "POST /v1/undo",
        "POST /v1/leases",
        "POST /v1/locks/l",
        "POST /v1/counters/c",
        "POST /v1/namespaces",
        "POST /v1/users",
        "PUT /v1/services/web/1?ttl=1m",
    ] {
        member.expect(400, request, &format!(r#"{{"unknown":{nested}}}"#));
    }
    member.expect(400, "POST /v1/txn", &wide);
    member.expect(400, "POST /v1/txn", &format!(r#"{{"then":{}}}"#, repeat("{}", 1_400_000)));
    member.expect(400, "POST /v1/users", &format!(r#"{{"name":"a","roles":{}}}"#, repeat(r#""a""#, 1_400_000)));
    let entry = format!(r#"{{"key":"a/k","value_json":{nested}}}"#);
    member.expect(200, "POST /v1/txn", &format!(r#"{{"then":[{{"put":{entry}}}]}}"#));
    member.expect(200, "POST /v1/import", &entry);
    member.expect(507, "POST /v1/apply", &format!(r#"{{"prefix":"a/","items":{}}}"#, repeat("{}", 3_000_000)));
    member.expect(201, "PUT /v1/kv/wide", &wide);
    member.expect(200, "PATCH /v1/kv/wide?dry_run", &wide);
    member.expect(200, "PATCH /v1/kv/wide", &wide);

    let instance = |data: &str| format!(r#"{{"address":"127.0.0.1:1","meta":{{"tags":{data}}}}}"#);
    let refusal = member.send("PUT /v1/services/web/1?ttl=1m", &instance(&nested));
    assert!(refusal.status == 413 && refusal.text().contains("a key of its own"), "{}", refusal.text());
    member.expect(201, "PUT /v1/kv/services/web/1", &instance(&nested));
    let listed = &member.send("GET /v1/services/web", "").json()["items"][0];
    assert_eq!([&listed["port"], &listed["meta"], &listed["oversized"]], [&json!(1), &json!({}), &json!(true)]);
    let deep = instance(&["[".repeat(100), repeat("0", 60_000), "]".repeat(100)].concat());
    for number in 2..12 {
        assert_eq!(member.send(&format!("PUT /v1/services/web/{number}?ttl=10m"), &deep).status, 201);
    }
    for query in ["", "/web?pretty", "/web?absent&after=1&wait=1s"] {
        member.expect(200, &format!("GET /v1/services{query}"), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn etcd_requests_fit_in_a_capped_member() {
    let member = CappedMember::start().await;
    let put = |bytes| format!(r#"{{"key":"YQ==","unknown":{}}}"#, repeat(r#"{"":0}"#, bytes));
    member.expect(200, "POST /v3/kv/put", &put(130_000));
    member.expect(429, "POST /v3/kv/put", &put(3_000_000));
    member.expect(429, "POST /v3/kv/txn", &format!(r#"{{"success":{}}}"#, repeat("{}", 3_000_000)));
    assert!(member.send("POST /v3/lease/keepalive", &put(3_000_000)).text().contains("memory limit"));

    let client = EtcdClient::connect(member.0.address()).await;
    let txn = |ops| client.txn(etcd::TxnRequest { success: vec![Default::default(); ops], ..Default::default() });
    for refusal in join_all([700_000; AT_ONCE].map(txn)).await {
        assert!(refusal.unwrap_err().message().contains("memory limit"));
    }
    assert!(txn(10_000).await.unwrap_err().message().contains("too many operations"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn schema_checks_fit_in_a_capped_member() {
    let member = CappedMember::start().await;
    let schema = r#"{"additionalProperties":{"type":["array","object"],"items":{"type":["object","array"]}}}"#;
    member.expect(201, "PUT /v1/kv/_tenure/schemas/s/", schema);
    let aliases = |count| format!("- &a {}\n{}", repeat("{a: {b: 0}}", 12_000), "- *a\n".repeat(count));
    // What fits needs just under 32 MiB, which this member can always spare.
    for (key, fits, too_large) in [
        ("a.json", repeat(r#"{"":0}"#, 250_000), repeat(r#"{"":0}"#, 1_500_000)),
        ("a.yaml", repeat("[0]", 100_000), repeat("a: 0", 1_500_000)),
        ("a.yaml", aliases(5), aliases(80)),
        ("a.toml", format!("a={}", repeat("{b.c=0}", 40_000)), format!("a={}", repeat("{b.c=0}", 1_500_000))),
    ] {
        member.expect(507, &format!("PUT /v1/kv/s/{key}"), &too_large);
        member.expect(200, &format!("PUT /v1/kv/s/{key}?dry_run"), &fits);
    }
    // Each item has an error, and each error has the whole path.
    member.expect(422, "PUT /v1/kv/s/a.json", &repeat("0", 500_000));
    member.expect(422, &format!("PUT /v1/kv/s/{}", "k".repeat(4_000)), &repeat("0", 100_000));
    let large_schema = format!(r#"{{"enum":{}}}"#, repeat(r#"{"":0}"#, 90_000));
    member.expect(201, "PUT /v1/kv/_tenure/schemas/e/", &large_schema);
    member.expect(200, "GET /v1/schemas?key=e/a", "");
}
