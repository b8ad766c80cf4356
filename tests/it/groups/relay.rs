//! A relay passes on the namespace however it is named, and carries large bodies and streams in both directions.

use super::{HOLDER_NAME, LineStream, RELAY, RelayPair, grpc, read_header};
use crate::auth::b64;
use crate::support::grpc::{EtcdClient, etcd, to_bytes};
use crate::support::rest_client::{Api, TIMEOUT, pick};
use crate::support::{eventually, http_client};
use serde_json::{Value, json};
use std::time::Duration;
use tenure_model::limits::REQUEST_BYTES_MAX;
use tenure_test_support::ports::free_port;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

/// Asserts that `key` exists in `team` and not in `default`.
async fn assert_only_in_team(pair: &RelayPair, key: &str) {
    let in_team = pair.holder.send(&format!("GET /v1/kv/{key}?ns=team"), "").await.0;
    let in_default = pair.relay.send(&format!("GET /v1/kv/{key}"), "").await.0;
    assert_eq!((in_team, in_default), (200, 404), "VIOLATION: {key} was not written to its namespace alone");
}

/// `auth` tests the remaining way, a token.
async fn check_ways_to_name_a_namespace(pair: &RelayPair, namespace_address: &str) {
    let address = pair.cluster.client_address(RELAY);
    let relay = &pair.relay;
    let check_http = async |way: &str, api: &Api, query: &str| {
        let response = api.open(&format!("PUT /v1/kv/rest/{way}{query}"), "v").await;
        assert_eq!(response.status(), 201, "{way}");
        assert_only_in_team(pair, &format!("rest/{way}")).await;
        for name in ["tenure-served-by", "tenure-leader"] {
            assert_eq!(read_header(&response, name), HOLDER_NAME, "{name} by {way}");
        }
        let key = format!("gateway/{way}");
        api.expect_status(200, &format!("POST /v3/kv/put{query}"), &json!({"key": b64(&key)}).to_string()).await;
        assert_only_in_team(pair, &key).await;
    };
    check_http("query", relay, "?ns=team").await;
    check_http("header", &relay.with_header("tenure-namespace", "team"), "").await;
    check_http("port", &Api::new(namespace_address), "").await;
    check_http("domain", &relay.with_header("host", "team.etcd.test:2379"), "").await;
    relay.expect_status(200, "PATCH /v1/namespaces/team", r#"{"hosts":["etcd.team.example"]}"#).await;
    check_http("host", &relay.with_header("host", "etcd.team.example"), "").await;

    EtcdClient::connect(namespace_address).await.put("grpc/port", "v").await;
    EtcdClient::connect_with_host(&address, "team.etcd.test").await.put("grpc/domain", "v").await;
    let mut put = tonic::Request::new(etcd::PutRequest { key: to_bytes("grpc/header"), ..Default::default() });
    put.metadata_mut().insert("tenure-namespace", "team".parse().unwrap());
    EtcdClient::connect(&address).await.kv().put(put).await.unwrap();
    for key in ["grpc/port", "grpc/domain", "grpc/header"] {
        assert_only_in_team(pair, key).await;
    }

    Api::new(namespace_address).expect_status(400, "PUT /v1/kv/k?ns=default", "v").await;
    relay.expect_problem((404, "namespace-not-found"), "PUT /v1/kv/k?ns=nowhere", "v").await;
}

async fn check_large_value_head_and_not_modified(pair: &RelayPair) {
    let value: String = (0..1 << 17).map(|number| format!("{number:08}")).collect();
    pair.relay.expect_status(201, "PUT /v1/kv/large?ns=team", &value).await;
    for api in [&pair.holder, &pair.relay] {
        let read = api.open("GET /v1/kv/large?ns=team", "").await.text().await.unwrap();
        assert!(read == value, "{} bytes that differ from the value", read.len());
    }
    let head = pair.relay.open("HEAD /v1/kv/large?ns=team", "").await;
    assert_eq!((head.status().as_u16(), read_header(&head, "content-length")), (200, "1048576"));
    let conditional = pair.relay.with_header("if-none-match", read_header(&head, "etag"));
    let unchanged = conditional.open("GET /v1/kv/large?ns=team", "").await;
    assert_eq!((unchanged.status().as_u16(), read_header(&unchanged, "etag")), (304, read_header(&head, "etag")));
    assert_eq!(read_header(&unchanged, "tenure-served-by"), HOLDER_NAME);
    assert_eq!(pair.relay.open("HEAD /v1/kv/missing?ns=team", "").await.status(), 404);
}

async fn check_body_over_the_limit(pair: &RelayPair) {
    let length = REQUEST_BYTES_MAX + 1;
    let body = "x".repeat(length);
    for rest in [
        format!("Content-Length: {length}\r\n\r\n{body}"),
        format!("Transfer-Encoding: chunked\r\n\r\n{length:x}\r\n{body}\r\n0\r\n\r\n"),
    ] {
        let mut socket = TcpStream::connect(pair.cluster.client_address(RELAY)).await.unwrap();
        let request = format!("PUT /v1/kv/oversized?ns=team HTTP/1.1\r\nHost: localhost\r\n{rest}");
        // The member may answer and close the connection before it has read everything.
        socket.write_all(request.as_bytes()).await.ok();
        let (mut reader, mut status_line) = (BufReader::new(socket), String::new());
        tokio::time::timeout(TIMEOUT, reader.read_line(&mut status_line)).await.unwrap().unwrap();
        assert!(status_line.starts_with("HTTP/1.1 413"), "{status_line}");
    }
    pair.relay.expect_status(404, "GET /v1/kv/oversized?ns=team", "").await;
}

/// The first entries must be written while the request is still open, so the relay cannot have buffered it.
async fn check_streamed_import(pair: &RelayPair) {
    let (sender, mut receiver) = mpsc::channel::<std::io::Result<String>>(1);
    let body = reqwest::Body::wrap_stream(futures_util::stream::poll_fn(move |cx| receiver.poll_recv(cx)));
    let url = format!("http://{}/v1/import?ns=team", pair.cluster.client_address(RELAY));
    let response = tokio::spawn(http_client().post(url).timeout(2 * TIMEOUT).body(body).send());
    let count_keys = async || pair.holder.get("/v1/kv?ns=team&prefix=import/&count_only").await["count"].take();
    let format_entries = |part: &str| -> String {
        (0..300)
            .map(|number| format!("{}\n", json!({"key": format!("import/{part}/{number}"), "value": "v"})))
            .collect()
    };
    sender.send(Ok(format_entries("first"))).await.unwrap();
    eventually("the first entries are written", TIMEOUT, async || count_keys().await != 0).await;
    sender.send(Ok(format_entries("second"))).await.unwrap();
    drop(sender);
    let answer: Value = response.await.unwrap().unwrap().json().await.unwrap();
    assert_eq!(answer["imported"], 600, "{answer}");
    assert_eq!(count_keys().await, 600);
}

async fn check_watches_and_long_polls(pair: &RelayPair) {
    let relay = pair.relay.with_header("tenure-namespace", "team");
    let holder = pair.holder.with_header("tenure-namespace", "team");
    let wait_for_watchers = async |count: u64| {
        let what = format!("the holder has {count} watchers");
        eventually(&what, TIMEOUT, async || holder.get("/v1/status").await["watchers"] == count).await;
    };
    let revision = holder.expect_status(201, "PUT /v1/kv/watched", "old").await["revision"].take();
    let mut watch = LineStream::open(&relay, &format!("GET /v1/watch?key=watched&after={revision}"), "").await;
    let create = json!({"create_request": {"key": b64("watched")}}).to_string();
    let mut gateway_watch = LineStream::open(&relay, "POST /v3/watch", &create).await;
    assert_eq!(gateway_watch.next_line().await["result"]["created"], true);
    let event_poll = relay.spawn(&format!("GET /v1/watch?key=watched&after={revision}&wait=30s"));
    let key_poll = relay.with_header("if-none-match", &format!("\"{revision}\"")).spawn("GET /v1/kv/watched?wait=30s");
    wait_for_watchers(4).await;

    pair.relay.expect_status(201, "PUT /v1/kv/watched?ns=default", "other").await;
    holder.expect_status(200, "PUT /v1/kv/watched", "new").await;
    assert_eq!(pick(&watch.next_event().await, &["type", "value"]), json!(["put", "new"]));
    assert_eq!(gateway_watch.next_line().await["result"]["events"][0]["kv"]["value"], b64("new"));
    assert_eq!(event_poll.await.unwrap().1["events"][0]["value"], "new");
    assert_eq!(key_poll.await.unwrap(), (200, json!("new")));
    drop((watch, gateway_watch));
    wait_for_watchers(0).await;
    pair.relay.expect_status(200, "DELETE /v1/kv/watched", "").await;
}

async fn check_snapshot_and_restore(pair: &RelayPair) {
    let client = pair.cluster.client(RELAY);
    let count_keys = async || pair.relay.get("/v1/kv?ns=team&count_only").await["count"].take();
    let count = count_keys().await;
    let snapshot = client.get_bytes("/v1/snapshot?ns=team").await;
    pair.relay.expect_status(200, "DELETE /v1/kv?ns=team&prefix=rest/", "").await;
    pair.relay.expect_status(201, "PUT /v1/kv/later?ns=team", "v").await;
    let restored = client.post_bytes("/v1/restore?ns=team&confirm=team", snapshot).await;
    assert_eq!(restored.status(), 200, "{:?}", restored.text().await);
    assert_eq!(count_keys().await, count);
    assert_only_in_team(pair, "rest/query").await;
    pair.relay.expect_status(404, "GET /v1/kv/later?ns=team", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn relay_carries_namespaces_bodies_and_streams() {
    let namespace_address = format!("127.0.0.1:{}", free_port());
    // Only the relay has a port for the namespace.
    let port = ["--listen-namespace", &format!("team={namespace_address}")];
    let pair = RelayPair::start(&["--namespace-domain", "etcd.test"], &port).await;
    check_ways_to_name_a_namespace(&pair, &namespace_address).await;
    check_large_value_head_and_not_modified(&pair).await;
    check_body_over_the_limit(&pair).await;
    check_streamed_import(&pair).await;
    check_watches_and_long_polls(&pair).await;
    check_snapshot_and_restore(&pair).await;
    tokio::time::timeout(2 * TIMEOUT, Box::pin(grpc::check_all_services(&pair))).await.expect("no gRPC call hangs");
    let default = pair.relay.get("/v1/status").await;
    assert_eq!(pick(&default, &["keys", "leases"]), json!([0, 0]), "VIOLATION: `default` is not empty");
}

/// Sends a request's head to the relay, and returns once the relay has begun to pass the request on.
async fn begin_request(pair: &RelayPair, request: &str, body_bytes: usize) -> BufReader<TcpStream> {
    let mut socket = BufReader::new(TcpStream::connect(pair.cluster.client_address(RELAY)).await.unwrap());
    let headers = format!("Host: localhost\r\nExpect: 100-continue\r\nContent-Length: {body_bytes}");
    socket.write_all(format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).await.unwrap();
    assert_eq!(read_line(&mut socket).await, "HTTP/1.1 100 Continue");
    assert_eq!(read_line(&mut socket).await, "");
    socket
}

async fn read_line(socket: &mut BufReader<TcpStream>) -> String {
    tokio::time::timeout(TIMEOUT, socket.lines().next_line()).await.expect("a response").unwrap().expect("a line")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn stopping_relay_finishes_a_slow_write_and_ends_a_wait() {
    // The long shutdown timeout makes the test fail if the shutdown waits for the blocked lock request.
    let mut pair = RelayPair::start(&[], &["--shutdown-timeout", "5m"]).await;
    assert!(pair.holder.send("POST /v1/locks/job?ns=team&ttl=10m", "").await.0 < 300);
    let mut claim = begin_request(&pair, "POST /v1/locks/job?ns=team&ttl=10m&wait=5m", 2).await;
    claim.write_all(b"{}").await.unwrap();
    let mut write = begin_request(&pair, "PUT /v1/kv/slow?ns=team", 1).await;
    tokio::join!(pair.cluster.terminate(RELAY), async {
        // This is longer than the `SHUTDOWN_GRACE` that every relayed request gets.
        tokio::time::sleep(Duration::from_millis(1500)).await;
        write.write_all(b"v").await.unwrap();
        assert_eq!(read_line(&mut write).await, "HTTP/1.1 201 Created");
        assert_eq!(read_line(&mut claim).await, "HTTP/1.1 504 Gateway Timeout");
    });
}
