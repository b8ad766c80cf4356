//! Leases on a real member never expire early by the client's clock, and only slightly late. This also holds across
//! kill -9, a pause and a shutdown.

use crate::support::{Node, check_duration, eventually, http_client};
use futures_util::StreamExt;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tenure_test_support::settings::size_for_run;

const TIMEOUT: Duration = Duration::from_secs(20);
const SHORT_TTL: Duration = Duration::from_secs(1);

/// A minimal HTTP client for one node.
struct Client {
    http: reqwest::Client,
    url: String,
}

impl Client {
    fn new(node: &Node) -> Self {
        Self { http: http_client(), url: node.url() }
    }

    async fn send_request(&self, method: &str, target: &str) -> (u16, Value) {
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        let answer = self.http.request(method, format!("{}{target}", self.url)).send().await.expect("an answer");
        let status = answer.status().as_u16();
        (status, serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap_or(Value::Null))
    }

    async fn key_exists(&self, key: &str) -> bool {
        self.send_request("HEAD", &format!("/v1/kv/{key}")).await.0 == 200
    }

    async fn put(&self, target: &str) -> Value {
        let (status, body) = self.send_request("PUT", target).await;
        assert!(matches!(status, 200 | 201), "{target}: {status} {body}");
        body
    }

    async fn grant_lease(&self, id: &str, ttl: &str) {
        let (status, body) = self.send_request("POST", &format!("/v1/leases?id={id}&ttl={ttl}")).await;
        assert_eq!(status, 201, "{body}");
    }

    /// Waits until the key is gone, and returns when the first response that showed this arrived.
    async fn wait_until_deleted(&self, key: &str) -> Instant {
        let mut at = Instant::now();
        eventually("the key is gone", TIMEOUT, async || {
            let exists = self.key_exists(key).await;
            at = Instant::now();
            !exists
        })
        .await;
        at
    }

    /// Renews `key` for three times `SHORT_TTL`, and waits until it expires. It must outlive each renewal by that TTL,
    /// and also the request that started its TTL, which was sent at `renewed`. Returns the number of renewals.
    async fn renew_and_let_expire(&self, key: &str, (method, target): (&str, &str), mut renewed: Instant) -> u32 {
        let (begun, mut renewals) = (Instant::now(), 0);
        // On a busy machine, a renewal may come too late.
        while begun.elapsed() < 3 * SHORT_TTL && self.key_exists(key).await {
            let sent = Instant::now();
            let (status, body) = self.send_request(method, target).await;
            if status == 404 {
                assert!(renewed.elapsed() >= SHORT_TTL, "refused {:?} after the last renewal", renewed.elapsed());
                break;
            }
            assert_eq!((status, &body["ttl_ms"]), (200, &json!(1000)));
            (renewed, renewals) = (sent, renewals + 1);
            tokio::time::sleep(SHORT_TTL / 5).await;
        }
        let lived = self.wait_until_deleted(key).await - renewed;
        assert!(lived >= SHORT_TTL, "gone {lived:?} after the last renewal was sent");
        renewals
    }

    /// Returns the time since the lease was granted or renewed.
    async fn read_age(&self, id: &str) -> Duration {
        let (_, lease) = self.send_request("GET", &format!("/v1/leases/{id}")).await;
        let [ttl, remaining] = ["ttl_ms", "remaining_ms"].map(|name| lease[name].as_u64().unwrap());
        Duration::from_millis(ttl.saturating_sub(remaining))
    }

    async fn read_metric(&self, name: &str) -> f64 {
        let text = self.http.get(format!("{}/metrics", self.url)).send().await.unwrap().text().await.unwrap();
        let line = text.lines().find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("no {name} in {text}"));
        line.rsplit(' ').next().unwrap().parse().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_keys_expire_and_none_early() {
    expire_many_keys().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "timed: `.ci/run timed` runs it"]
async fn many_keys_expire_with_little_delay() {
    // This includes a flush. The lessor's own tests have the exact bound.
    check_duration("the median delay of an expiry", expire_many_keys().await, Duration::from_secs(1));
}

/// Checks that each key expires once, and not early. Returns the median delay.
///
/// `TENURE_EXPIRIES` raises the number of keys, up to the 10,000 that fit on one page.
async fn expire_many_keys() -> Duration {
    let keys: usize = size_for_run("TENURE_EXPIRIES", 200, 1000);
    // Long enough for all puts to finish first. Otherwise expiries would queue behind them.
    const TTL: Duration = Duration::from_secs(5);
    let node = Node::start().await;
    let client = Client::new(&node);
    let watch = client.http.get(format!("{}/v1/watch?prefix=brief/&types=delete", client.url));
    let mut deletes = watch.timeout(TTL + 3 * TIMEOUT).send().await.unwrap();
    let puts = futures_util::stream::iter(0..keys).map(|at| {
        let client = &client;
        async move {
            let key = format!("brief/{at:05}");
            let sent = Instant::now();
            client.put(&format!("/v1/kv/{key}?ttl={}s", TTL.as_secs())).await;
            (key, (sent, Instant::now()))
        }
    });
    let mut left: BTreeMap<String, (Instant, Instant)> = puts.buffer_unordered(16).collect().await;
    let (mut late, mut unread) = (Vec::new(), Vec::new());
    while !left.is_empty() {
        unread.extend(deletes.chunk().await.expect("all keys expire").expect("the watch goes on"));
        let now = Instant::now();
        while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
            let event: Value = serde_json::from_slice(unread.drain(..=end).as_slice()).unwrap();
            let Some(key) = event["key"].as_str() else { continue };
            let (sent, answered) = left.remove(key).expect("each key expires once");
            assert!(now >= sent + TTL, "{key} was gone {:?} after its put was sent", now - sent);
            late.push(now.saturating_duration_since(answered + TTL));
        }
    }
    late.sort();
    let count = f64::from(u32::try_from(keys).unwrap());
    for name in ["tenure_lease_expiry_lateness_seconds_count", "tenure_leases_expired_total"] {
        eventually(name, TIMEOUT, async || client.read_metric(name).await == count).await;
    }
    let (_, history) = client.send_request("GET", "/v1/history/brief/00007").await;
    assert_eq!(history["items"][0]["reason"], json!("expired"), "{history}");
    late[keys / 2]
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_lives_while_renewed_and_deletes_its_keys_on_expiry() {
    let node = Node::start().await;
    let client = Client::new(&node);
    let mut granted = Instant::now();
    eventually("both keys are put before their lease expires", TIMEOUT, async || {
        granted = Instant::now();
        client.grant_lease("a1", "1s").await;
        client.send_request("PUT", "/v1/kv/one?lease=a1").await.0 < 300
            && client.send_request("PUT", "/v1/kv/two?lease=a1").await.0 < 300
    })
    .await;
    client.put("/v1/kv/two").await;
    let renewals = client.renew_and_let_expire("one", ("POST", "/v1/leases/a1/keepalive"), granted).await;
    // The put without a lease detached `two` from the lease.
    assert!(client.key_exists("two").await);
    let (status, body) = client.send_request("POST", "/v1/leases/a1/keepalive").await;
    assert_eq!((status, body["code"].as_str()), (404, Some("lease-not-found")));
    assert!(client.read_metric("tenure_lease_keepalives_total").await >= f64::from(renewals));
}

#[tokio::test(flavor = "multi_thread")]
async fn refreshing_a_key_ttl_creates_no_new_version() {
    let node = Node::start().await;
    let client = Client::new(&node);
    let sent = Instant::now();
    let put = client.put("/v1/kv/presence/ann?ttl=1s").await;
    client.renew_and_let_expire("presence/ann", ("PUT", "/v1/ttl/presence/ann?ttl=1s"), sent).await;
    let (_, history) = client.send_request("GET", "/v1/history/presence/ann").await;
    let [expiry, version] = &history["items"].as_array().unwrap()[..] else { panic!("{history}") };
    assert_eq!((&expiry["reason"], &version["revision"]), (&json!("expired"), &put["revision"]), "{history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_get_their_full_ttl_after_kill_and_restart() {
    const TTL: Duration = Duration::from_secs(3);
    let mut node = Node::start().await;
    let client = Client::new(&node);
    let granted = Instant::now();
    client.grant_lease("a1", "3s").await;
    client.put("/v1/kv/shared?lease=a1").await;
    client.put("/v1/kv/own?ttl=3s").await;
    client.grant_lease("a2", "1h").await;
    client.put("/v1/kv/long?lease=a2").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    node.kill();
    let begun = Instant::now();
    // On a busy machine, the keys may have expired before the kill.
    let earliest_expiry = if begun < granted + TTL { begun + TTL } else { begun };
    let node = node.restart().await;
    let ready = Instant::now();
    let client = Client::new(&node);
    assert!(client.read_age("a2").await <= begun.elapsed());
    let (shared, own) = tokio::join!(client.wait_until_deleted("shared"), client.wait_until_deleted("own"));
    for (key, gone) in [("shared", shared), ("own", own)] {
        assert!(gone >= earliest_expiry, "{key} was gone {:?} after the restart", gone - begun);
        check_duration("the expiry after the restart", gone - ready, TTL + Duration::from_secs(3));
    }
    assert!(client.key_exists("long").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn renewal_response_matches_lease_state_after_a_member_pause() {
    let node = Node::start().await;
    let client = Client::new(&node);
    for id in ["a1", "a2"] {
        client.grant_lease(id, "2s").await;
        client.put(&format!("/v1/kv/{id}?lease={id}")).await;
    }
    client.put("/v1/kv/later?ttl=1m").await;
    node.pause();
    let renewal = async { client.send_request("POST", "/v1/leases/a1/keepalive").await };
    let resumed = async {
        tokio::time::sleep(Duration::from_secs(4)).await;
        node.resume();
    };
    // The renewal is sent while the member is paused, and answered after both TTLs have passed.
    let ((status, _), ()) = tokio::join!(renewal, resumed);
    match status {
        // The lease was renewed after the pause.
        200 => assert!(client.key_exists("a1").await),
        404 => assert!(!client.key_exists("a1").await),
        other => panic!("status {other}"),
    }
    client.wait_until_deleted("a2").await;
    assert!(client.key_exists("later").await);
    assert_eq!(client.send_request("POST", "/v1/leases/a2/keepalive").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn hold_renews_while_connected_and_revokes_on_disconnect() {
    let node = Node::start().await;
    let client = Client::new(&node);
    for id in ["a1", "a2"] {
        client.grant_lease(id, "10m").await;
        client.put(&format!("/v1/kv/{id}?lease={id}")).await;
    }
    let granted = Instant::now();
    // Each hold uses its own client, so that dropping the response closes the connection.
    let hold = async |target: &str| {
        let http = http_client();
        http.post(format!("{}{target}", node.url())).send().await.expect("an answer")
    };
    let mut first = hold("/v1/leases/a1/hold?every=200ms").await;
    let mut second = hold("/v1/leases/a2/hold?revoke_on_disconnect=false&every=200ms").await;
    for (id, stream) in [("a1", &mut first), ("a2", &mut second)] {
        let mut lines = String::new();
        while lines.matches(r#""type":"renewed""#).count() < 5 {
            lines += std::str::from_utf8(&stream.chunk().await.unwrap().expect("a line")).unwrap();
        }
        let age = client.read_age(id).await;
        assert!(age + Duration::from_millis(500) < granted.elapsed(), "{id} was last renewed {age:?} ago: {lines}");
    }
    let let_go = Instant::now();
    drop((second, first));
    client.wait_until_deleted("a1").await;
    let (_, history) = client.send_request("GET", "/v1/history/a1").await;
    assert_eq!(history["items"][0]["reason"], json!("lease_revoked"), "{history}");
    // The other lease is neither revoked nor renewed.
    eventually("it ages", TIMEOUT, async || client.read_age("a2").await > Duration::from_secs(1)).await;
    check_duration("ending both holds", let_go.elapsed(), Duration::from_secs(10));
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_ends_the_hold_stream_without_revoking_the_lease() {
    let mut node = Node::start().await;
    let client = Client::new(&node);
    client.grant_lease("a1", "5s").await;
    client.put("/v1/kv/a1?lease=a1").await;
    let held = client.http.post(format!("{}/v1/leases/a1/hold", node.url())).send().await.unwrap();
    let (status, text) = tokio::join!(node.stop(), held.text());
    assert!(status.success());
    assert!(text.unwrap().ends_with("{\"type\":\"ended\",\"code\":\"shutting-down\"}\n"));
    let node = node.restart().await;
    assert!(Client::new(&node).key_exists("a1").await);
}
