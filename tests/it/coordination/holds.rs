//! What keeps a claim, a lease or a key alive, and what ends it: streams that hold, clients that stand still, members
//! that shut down, and `PUT /v1/kv/KEY?renew`.

use crate::coordination::guards::{enable_auth, log_in};
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, INVALID_PARAMETER, KINDS, TIMEOUT, pick, start_node};
use crate::support::{Node, binary_path, eventually};
use http_body_util::Empty;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

/// A TTL that a test can wait for, and that a busy machine still renews in time.
const SHORT_TTL: &str = "4s";

/// The response to a `…/hold` request. Dropping it closes the connection.
struct HoldStream {
    response: reqwest::Response,
    unread: Vec<u8>,
}

impl HoldStream {
    async fn open(api: &Api, request: &str, body: &str) -> Self {
        let response = api.open(request, body).await;
        assert_eq!(response.status(), 200, "{request}");
        Self { response, unread: Vec::new() }
    }

    async fn next_line(&mut self) -> Option<Value> {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                return Some(serde_json::from_slice(self.unread.drain(..=end).as_slice()).unwrap());
            }
            self.unread.extend(self.response.chunk().await.unwrap()?);
        }
    }

    async fn last_line(mut self) -> Value {
        let mut last = Value::Null;
        while let Some(line) = self.next_line().await {
            last = line;
        }
        last
    }
}

/// Grants a lease, and attaches a key that is named like the lease.
async fn grant_lease_with_key(api: &Api, id: &str, ttl: &str) {
    api.expect_status(201, &format!("POST /v1/leases?id={id}&ttl={ttl}"), "").await;
    api.expect_status(201, &format!("PUT /v1/kv/{id}?lease={id}"), "x").await;
}

/// Waits until a key is deleted, and returns the reason.
async fn wait_for_deletion(api: &Api, key: &str) -> Value {
    api.wait_until_missing(&format!("/v1/kv/{key}")).await;
    api.get(&format!("/v1/history/{key}")).await["items"][0]["reason"].take()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn shutdown_leaves_held_claims_in_place_and_withdraws_waiting_ones() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let follower = (leader + 1) % 3;
    let (api, other) = (Api::new(&cluster.client_address(follower)), Api::new(&cluster.client_address(leader)));
    let (mut streams, mut holders) = (Vec::new(), Vec::new());
    for (kind, options) in KINDS {
        for state in ["held", "waiting"] {
            let mut stream = HoldStream::open(&api, &format!("POST /v1/{kind}s/job/hold?ttl=10m{options}"), "").await;
            let claim = stream.next_line().await.unwrap();
            assert_eq!(claim["state"], state, "{claim}");
            streams.push(stream);
            holders.extend((state == "held").then_some((kind, claim)));
        }
    }
    cluster.terminate(follower).await;
    for stream in streams {
        let last = stream.last_line().await;
        assert!(last["type"] == "problem" && last["problem"]["code"] == "shutting-down", "{last}");
    }
    for (kind, claim) in holders {
        let (lease, token) = (claim["lease"].as_str().unwrap(), &claim["token"]);
        let path = format!("/v1/{kind}s/job/claims/{lease}");
        assert_eq!(other.expect_status(200, &format!("PUT {path}?ttl=10m&token={token}"), "").await["state"], "held");
        other.expect_status(200, &format!("DELETE {path}"), "").await;
    }
    // A waiter that was left behind would hold now, for its whole TTL.
    for (kind, _) in KINDS {
        other.wait_until_unclaimed(kind, "job").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hold_with_an_idempotency_key_outlives_its_connection() {
    let (_node, api) = start_node().await;
    for (kind, options) in KINDS {
        let keyed = api.with_header("idempotency-key", kind);
        let request = format!("POST /v1/{kind}s/job/hold?ttl=10m{options}");
        let claim = HoldStream::open(&keyed, &request, "").await.next_line().await.unwrap();
        // A hold without a key ends with its connection. By then the member has seen the first disconnect too.
        let unkeyed = HoldStream::open(&api, &request, "").await.next_line().await.unwrap();
        api.wait_until_missing(&format!("/v1/{kind}s/job/claims/{}", unkeyed["lease"].as_str().unwrap())).await;

        let mut again = HoldStream::open(&keyed, &request, "").await;
        assert_eq!(again.response.headers()["idempotency-replayed"], "true");
        assert_eq!(pick(&again.next_line().await.unwrap(), &["state", "token"]), json!(["held", claim["token"]]));
        let release = format!("DELETE /v1/{kind}s/job/claims/{}", claim["lease"].as_str().unwrap());
        api.expect_status(200, &release, "").await;
        assert_eq!(again.last_line().await["type"], "problem");
        keyed.expect_status(404, &request, "").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn hold_stops_reporting_its_claim_without_a_quorum() {
    let mut cluster = Cluster::start(2, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let api = Api::new(&cluster.client_address(1 - leader));
    let mut stream = HoldStream::open(&api, "POST /v1/locks/job/hold?ttl=2s", "").await;
    assert_eq!(stream.next_line().await.unwrap()["state"], "held");
    cluster.kill(leader);
    let killed = Instant::now();
    // Lines from before the kill may still arrive. Then the stream must be silent for longer than the TTL.
    while let Ok(Some(line)) = tokio::time::timeout(Duration::from_secs(3), stream.next_line()).await {
        assert!(killed.elapsed() < TIMEOUT, "it still reports {line}");
    }
}

/// An HTTP/2 client that holds a lease and a lock, both with the same name.
struct Http2Holder {
    /// Cancelling this stops all reads and writes of the client, and leaves its socket open.
    freeze: CancellationToken,
    _sender: SendRequest<Empty<Bytes>>,
    _responses: Vec<hyper::Response<Incoming>>,
}

impl Http2Holder {
    async fn start(node: &Node, api: &Api, name: &str) -> Self {
        let mut socket = TcpStream::connect(node.address()).await.unwrap();
        // hyper answers pings in a task of its own, so the test stops a relay in front of it.
        let (client_end, mut relay_end) = tokio::io::duplex(1 << 16);
        let freeze = CancellationToken::new();
        let frozen = freeze.clone();
        tokio::spawn(async move {
            frozen.run_until_cancelled(tokio::io::copy_bidirectional(&mut socket, &mut relay_end)).await;
            std::future::pending::<()>().await;
            drop((socket, relay_end));
        });
        let (mut sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(client_end)).await.unwrap();
        tokio::spawn(connection);
        grant_lease_with_key(api, name, SHORT_TTL).await;
        let mut responses = Vec::new();
        for target in [format!("/v1/leases/{name}/hold"), format!("/v1/locks/{name}/hold?ttl={SHORT_TTL}")] {
            let request = hyper::Request::post(format!("{}{target}", node.url())).body(Empty::<Bytes>::new()).unwrap();
            let response = sender.send_request(request).await.unwrap();
            assert_eq!(response.status(), 200, "{target}");
            responses.push(response);
        }
        Self { freeze, _sender: sender, _responses: responses }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn http2_client_keeps_what_it_holds_only_while_it_answers_pings() {
    let (node, api) = start_node().await;
    let _live = Http2Holder::start(&node, &api, "a1").await;
    // HTTP/1.1 has no pings, so this client keeps its lock although it never reads.
    let _quiet = HoldStream::open(&api, &format!("POST /v1/locks/quiet/hold?ttl={SHORT_TTL}"), "").await;
    let frozen = Http2Holder::start(&node, &api, "b2").await;
    frozen.freeze.cancel();
    assert_eq!(wait_for_deletion(&api, "b2").await, "expired");
    eventually("the frozen client loses its lock", TIMEOUT, async || api.get("/v1/locks/b2").await["held"] == false)
        .await;
    // These have the same TTL and are older, so they have been renewed.
    assert_eq!(api.get("/v1/kv/a1").await, "x");
    for name in ["a1", "quiet"] {
        assert_eq!(api.get(&format!("/v1/locks/{name}")).await["held"], true, "{name}");
    }
    // A busy machine may cause other warnings, such as for a slow disk.
    let log = node.log();
    assert!(!log.iter().any(|line| line.contains("h2::") || line.contains("PING")), "{log:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_hold_without_renewals_only_reports_the_end_and_revokes_on_disconnect() {
    let (_node, api) = start_node().await;
    grant_lease_with_key(&api, "a1", "10m").await;
    let mut lasting = HoldStream::open(&api, "POST /v1/leases/a1/hold?renew=false&every=200ms", "").await;
    grant_lease_with_key(&api, "a2", SHORT_TTL).await;
    let mut expiring = HoldStream::open(&api, "POST /v1/leases/a2/hold", r#"{"renew":false,"every":"200ms"}"#).await;
    grant_lease_with_key(&api, "a3", "10m").await;
    drop(HoldStream::open(&api, "POST /v1/leases/a3/hold?renew=false", "").await);
    assert_eq!(wait_for_deletion(&api, "a3").await, "lease_revoked");

    let ended = json!({"type": "ended", "code": "lease-not-found"});
    assert_eq!(expiring.next_line().await.unwrap()["type"], "renewed");
    assert_eq!(wait_for_deletion(&api, "a2").await, "expired");
    assert_eq!(expiring.last_line().await, ended);
    for expected in ["renewed", "heartbeat"] {
        assert_eq!(lasting.next_line().await.unwrap()["type"], expected);
    }
    api.expect_status(200, "DELETE /v1/leases/a1", "").await;
    assert_eq!(lasting.last_line().await, ended);
}

/// A running `tenure` command. It is killed when dropped.
struct RunningCommand(Child);

impl RunningCommand {
    fn start(node: &Node, arguments: &[&str]) -> Self {
        let mut command = Command::new(binary_path());
        command.args(["--endpoints", node.address()]).args(arguments);
        // In the tests' own process group, a stopped process would get SIGHUP when other tests' commands exit.
        command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Self(command.spawn().unwrap())
    }

    fn send_signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn stopped_command_loses_its_lease_with_the_ttl_and_a_killed_one_at_once() {
    let (node, api) = start_node().await;
    let mut commands = Vec::new();
    for (id, signal, reason) in [("a1", Signal::KILL, "lease_revoked"), ("a2", Signal::STOP, "expired")] {
        let (name, key) = (format!("web/{id}"), format!("services/web/{id}"));
        let register = RunningCommand::start(&node, &["register", &name, "host:80", "--ttl", SHORT_TTL]);
        let request = format!("GET /v1/kv/{key}");
        eventually("it is registered", TIMEOUT, async || api.send(&request, "").await.0 == 200).await;
        commands.push((register, key, signal, reason));
        grant_lease_with_key(&api, id, SHORT_TTL).await;
        commands.push((RunningCommand::start(&node, &["lease", "hold", id]), id.to_owned(), signal, reason));
    }
    api.wait_for_ttl(SHORT_TTL).await;
    for (command, key, signal, _) in &commands {
        api.get(&format!("/v1/kv/{key}")).await;
        command.send_signal(*signal);
    }
    for (_, key, _, reason) in &commands {
        assert_eq!(wait_for_deletion(&api, key).await, *reason, "{key}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn renew_restarts_or_sets_the_ttl_without_a_revision_or_an_event() {
    let (_node, api) = start_node().await;
    let first = api.expect_status(201, "PUT /v1/kv/k", "up").await;
    api.expect_status(201, "PUT /v1/kv/other", "x").await;
    let revision = api.read_revision().await;
    for (ttl, ttl_ms) in [("1m", 60_000), ("2m", 120_000)] {
        let request = format!("PUT /v1/kv/k?ttl={ttl}&renew");
        let set = api.expect_status(200, &request, "up").await;
        assert_eq!(api.get("/v1/ttl/k").await["ttl_ms"], ttl_ms);
        let renewed = api.expect_renewal(&set["lease"], 200, &request, "up").await;
        for answer in [set, renewed] {
            assert_eq!(pick(&answer, &["revision", "version"]), json!([first["revision"], 1]));
        }
    }
    assert_eq!(api.read_revision().await, revision);
    api.expect_status(201, "PUT /v1/kv/marker", "x").await;
    let polled = api.get(&format!("/v1/watch?after={revision}&wait=30s")).await;
    assert_eq!(polled["events"][0]["key"], "marker", "{polled}");
}

#[tokio::test(flavor = "multi_thread")]
async fn renew_is_an_ordinary_put_if_the_key_differs_or_is_gone() {
    let (_node, api) = start_node().await;
    let renew = "PUT /v1/kv/k?ttl=1m&renew";
    api.expect_status(201, "PUT /v1/kv/k?ttl=1s&renew", "up").await;
    assert_eq!(wait_for_deletion(&api, "k").await, "expired");
    assert_eq!(api.expect_status(201, renew, "up").await["version"], 1);
    assert_eq!(api.expect_status(200, renew, "down").await["version"], 2);
    let typed = api.with_header("content-type", "text/csv");
    for _ in 0..2 {
        assert_eq!(typed.expect_status(200, renew, "down").await["version"], 3);
    }
    // The key leaves a lease that others may use, instead of changing that lease's TTL.
    grant_lease_with_key(&api, "a1", "10m").await;
    assert_eq!(api.expect_status(200, "PUT /v1/kv/a1?ttl=1m&renew", "x").await["version"], 2);
    assert_eq!(api.get("/v1/leases/a1").await["ttl_ms"], 600_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn renew_needs_a_ttl_and_takes_no_conditions() {
    let (_node, api) = start_node().await;
    let (if_match, if_none_match) = (api.with_header("if-match", "*"), api.with_header("if-none-match", "*"));
    let table = [
        (&api, ""),
        (&api, "&ttl=1m&cas=0"),
        (&api, "&ttl=1m&prev"),
        (&if_match, "&ttl=1m"),
        (&if_none_match, "&ttl=1m"),
    ];
    for (client, query) in table {
        let problem = client.expect_problem(INVALID_PARAMETER, &format!("PUT /v1/kv/k?renew{query}"), "up").await;
        assert_eq!(problem["parameter"], "renew", "{query}");
    }
    api.expect_status(404, "GET /v1/kv/k", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn renew_does_not_tell_a_write_only_user_whether_the_value_matches() {
    let (node, api) = start_node().await;
    enable_auth(&node, &api, "--write w/ --read r/").await;
    let (root, ann) = (log_in(&api, "root:rootpw"), log_in(&api, "ann:a"));
    for key in ["w/k", "r/k"] {
        root.expect_status(201, &format!("PUT /v1/kv/{key}?ttl=1m"), "secret").await;
    }
    assert_eq!(root.expect_status(200, "PUT /v1/kv/w/k?ttl=1m&renew", "secret").await["version"], 1);
    assert_eq!(ann.expect_status(200, "PUT /v1/kv/w/k?ttl=1m&renew", "secret").await["version"], 2);
    ann.expect_status(403, "PUT /v1/kv/r/k?ttl=1m&renew", "secret").await;
}
