//! A request is in the audit log if it returns a secret, and not if it masks one.

use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::{Node, TempDataDir, eventually};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn exactly_the_requests_that_return_a_secret_are_audited() {
    let (data, dir) = (TempDataDir::new(), tempfile::tempdir().unwrap());
    let file = dir.path().join("audit.log");
    let node = Node::start_with(&data, &["--audit-log", file.to_str().unwrap()]).await;
    let api = Api::new(node.address());
    // The secret is on the second page of a stream.
    let mut items: Vec<_> = (0..1_100).map(|at| json!({"key": format!("p/{at}"), "value": ""})).collect();
    items.push(json!({"key": "p/pw", "value": "canary"}));
    let apply = json!({"prefix": "p/", "items": items}).to_string();
    api.expect_status(201, "PUT /v1/kv/_tenure/secrets/p/pw*", "").await;
    let (masked, stream) =
        (api.with_header("tenure-secrets", "mask"), api.with_header("accept", "application/x-ndjson"));
    let requests = [
        (&api, "POST /v1/apply?dry_run", apply.as_str(), true),
        (&api, "POST /v1/apply", &apply, false),
        (&api, "GET /v1/kv/p/1", "", false),
        (&masked, "GET /v1/kv/p/pw", "", true),
        (&api, "GET /v1/kv/p/pw?format=json", "", true),
        (&masked, "GET /v1/kv/p/pw?format=json", "", false),
        (&api, "GET /v1/kv/p/pw?wait=1ms", "", true),
        (&api, "GET /v1/kv?prefix=p/p", "", true),
        (&api, "GET /v1/kv?prefix=p/p&keys_only", "", false),
        (&stream, "GET /v1/kv", "", true),
        (&api, "GET /v1/history/p/pw", "", true),
        (&masked, "GET /v1/history/p/pw", "", false),
        (&api, "GET /v1/watch?prefix=p/p&after=1&wait=10s", "", true),
        (&api, "GET /v1/watch?prefix=p/p&after=1&wait=10s&values=false", "", false),
        (&api, "GET /v1/watch?prefix=p/1&after=1&wait=10s", "", false),
        (&api, "PUT /v1/kv/p/pw?cas=0", "", true),
        (&masked, "PUT /v1/kv/p/pw?cas=0", "", false),
        (&api, "POST /v1/txn", r#"{"then":[{"get":{"key":"p/pw"}}]}"#, true),
        (&api, "POST /v3/kv/range", r#"{"key":"cC9wdw=="}"#, true),
        (&api, "POST /v3/kv/range", r#"{"key":"cC9wdw==","keys_only":true}"#, false),
        (&masked, "DELETE /v1/kv/p/pw?prev", "", true),
    ];
    let mut expected = 0;
    for (at, (client, request, body, has_secret)) in requests.into_iter().enumerate() {
        let answer = client.send(request, body).await.1.to_string();
        assert_eq!(answer.contains("canary") || answer.contains("Y2FuYXJ5"), has_secret, "{request}");
        let (marker, read_log) = (format!("after-{at}"), || std::fs::read_to_string(&file).unwrap());
        api.expect_status(201, &format!("PUT /v1/kv/{marker}"), "").await;
        eventually("the log has caught up", TIMEOUT, async || read_log().contains(&marker)).await;
        let has_secrets =
            |line: &&str| serde_json::from_str::<Value>(line).is_ok_and(|line| line["secrets"].is_array());
        expected += usize::from(has_secret);
        assert_eq!(read_log().lines().filter(has_secrets).count(), expected, "{request}");
        assert!(!read_log().contains("canary"));
    }
}
