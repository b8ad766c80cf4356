//! Revoking a token or logging out ends everything that was opened with that token, on the holder and through a relay.

use super::auth::{enable_auth, with_token};
use super::{LineStream, RelayPair};
use crate::auth::b64;
use crate::coordination::guards::log_in;
use crate::support::eventually;
use crate::support::rest_client::{Api, TIMEOUT};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::task::JoinHandle;

const SECRET: &str = "rotated";

/// The streams and waits of one client in `team`.
struct OpenRequests {
    name: String,
    streams: Vec<LineStream>,
    waits: Vec<JoinHandle<(u16, Value)>>,
}

impl OpenRequests {
    /// `name` must be hexadecimal, because it is also a lease id.
    async fn open(api: &Api, root: &Api, name: &str) -> Self {
        let revision = root.expect_status(201, &format!("PUT /v1/kv/{name}"), "first").await["revision"].clone();
        root.expect_status(200, &format!("POST /v1/locks/busy-{name}?ttl=10m"), "").await;
        api.expect_status(201, &format!("POST /v1/leases?id={name}&ttl=10m"), "").await;
        let lease = i64::from_str_radix(name, 16).unwrap().to_string();
        let etcd_lock = json!({"name": b64(&format!("etcd-{name}")), "lease": lease});
        root.expect_status(200, "POST /v3/lock/lock", &json!({"name": etcd_lock["name"]}).to_string()).await;
        let mut streams = Vec::new();
        for (request, body) in [
            (format!("GET /v1/watch?key={name}&initial"), String::new()),
            (format!("GET /v1/elections/{name}/observe"), String::new()),
            (format!("POST /v1/leases/{name}/hold"), String::new()),
            (format!("POST /v1/locks/held-{name}/hold?ttl=10m"), String::new()),
            ("POST /v3/watch".to_owned(), json!({"create_request": {"key": b64(name)}}).to_string()),
        ] {
            let mut stream = LineStream::open(api, &request, &body).await;
            stream.next_line().await;
            streams.push(stream);
        }
        let etcd_api = api.clone();
        let waits = vec![
            api.spawn(&format!("GET /v1/watch?key={name}&after={revision}&wait=50s")),
            api.spawn(&format!("POST /v1/locks/busy-{name}?ttl=10m&wait=50s")),
            tokio::spawn(async move { etcd_api.send("POST /v3/lock/lock", &etcd_lock.to_string()).await }),
        ];
        wait_for_waiters(root, name, 1).await;
        Self { name: name.to_owned(), streams, waits }
    }

    async fn assert_all_end(self, root: &Api) {
        let name = &self.name;
        for mut stream in self.streams {
            let read_rest = async {
                while let Ok(Some(chunk)) = stream.response.chunk().await {
                    stream.unread.extend(chunk);
                }
            };
            tokio::time::timeout(TIMEOUT, read_rest).await.expect("the stream ends");
            let rest = String::from_utf8_lossy(&stream.unread);
            assert!(!rest.contains(SECRET) && !rest.contains(&b64(SECRET)), "{rest}");
        }
        for wait in self.waits {
            let (status, answer) = wait.await.unwrap();
            assert_eq!(status, 401, "{answer}");
        }
        wait_for_waiters(root, name, 0).await;
        // The holder may still be working, so what it held stays until its TTL ends.
        root.expect_status(200, &format!("GET /v1/leases/{name}"), "").await;
        assert!(root.get(&format!("/v1/locks/held-{name}")).await["holder"].is_object());
    }
}

/// Waits until REST's lock and etcd's lock each have this many waiters.
async fn wait_for_waiters(root: &Api, name: &str, count: usize) {
    eventually(&format!("each lock has {count} waiters"), TIMEOUT, async || {
        let etcd_queue = root.get(&format!("/v1/kv?prefix=etcd-{name}/")).await;
        let waiting = root.get(&format!("/v1/locks/busy-{name}")).await["waiters"].as_array().unwrap().len();
        waiting == count && etcd_queue["items"].as_array().unwrap().len() == count + 1
    })
    .await;
}

fn in_team(api: &Api) -> Api {
    api.with_header("tenure-namespace", "team")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn revoked_token_ends_its_streams_and_waits_and_no_others() {
    let pair = RelayPair::start(&[], &[]).await;
    enable_auth(&pair).await;
    let cluster = log_in(&pair.holder, "root:rootpw");
    let root = in_team(&cluster);
    let log_in_as_ann =
        async || root.expect_status(200, "POST /v1/auth/login", r#"{"user":"ann","password":"annpw"}"#).await;
    let other = in_team(&with_token(&pair.relay, &log_in_as_ann().await));
    let mut unaffected = LineStream::open(&other, "GET /v1/watch?key=last", "").await;

    for (member, name) in [(&pair.relay, "a1"), (&pair.holder, "a2")] {
        let ann = in_team(&with_token(member, &log_in_as_ann().await));
        let open = OpenRequests::open(&ann, &root, name).await;
        ann.expect_status(200, "POST /v1/auth/logout", "").await;
        root.expect_status(200, &format!("PUT /v1/kv/{name}"), SECRET).await;
        open.assert_all_end(&root).await;
    }
    // This token is stored in group 0, and is used in group 1.
    let token = cluster.expect_status(201, "POST /v1/tokens", r#"{"name":"deploy","user":"root"}"#).await;
    let open = OpenRequests::open(&in_team(&with_token(&pair.relay, &token)), &root, "a3").await;
    cluster.expect_status(200, &format!("DELETE /v1/tokens/{}", token["id"].as_str().unwrap()), "").await;
    root.expect_status(200, "PUT /v1/kv/a3", SECRET).await;
    open.assert_all_end(&root).await;

    root.expect_status(201, "PUT /v1/kv/last", "v").await;
    assert_eq!(unaffected.next_event().await["key"], "last");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn open_stream_keeps_its_token_alive_and_survives_turning_authentication_off() {
    let pair = RelayPair::start(&["--auth-token-ttl", "3s"], &[]).await;
    enable_auth(&pair).await;
    let root = log_in(&pair.relay, "root:rootpw");
    let login = json!({"name": "root", "password": "rootpw"}).to_string();
    let used = with_token(&pair.relay, &pair.relay.expect_status(200, "POST /v3/auth/authenticate", &login).await);
    let mut watch = LineStream::open(&used, "GET /v1/watch?key=k", "").await;
    let idle = with_token(&pair.relay, &pair.relay.expect_status(200, "POST /v3/auth/authenticate", &login).await);
    tokio::time::sleep(Duration::from_secs(6)).await;
    root.expect_status(201, "PUT /v1/kv/advances-log-time", "").await;
    idle.expect_status(401, "GET /v1/kv/k", "").await;
    used.expect_status(404, "GET /v1/kv/k", "").await;

    root.expect_status(200, "PUT /v1/auth", r#"{"enabled":false}"#).await;
    pair.relay.expect_status(201, "PUT /v1/kv/k", "v").await;
    assert_eq!(watch.next_event().await["key"], "k");
}
