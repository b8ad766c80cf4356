//! Clients that request a lot and read little. `--admission-bytes` bounds the data buffered for them in every API,
//! further requests are refused, and health checks still get a response.

use crate::support::grpc::{EtcdClient, etcd, prefix_bounds, prefix_range_request, put_op};
use crate::support::{Node, TempDataDir, eventually, resident_bytes};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

const ADMISSION_BUDGET: &str = "16MiB";
const VALUES: usize = 8;
const VALUE_BYTES: usize = 1 << 20;
const READERS: usize = 24;
/// The allowed memory growth: the budget, plus per-connection buffers and what the allocator retains.
const GROWTH_BYTES_MAX: u64 = 64 << 20;
const TIMEOUT: Duration = Duration::from_secs(20);

/// Sends a request with a tiny receive buffer and reads only the status. Returns the status and the open connection.
async fn start_slow_http_read(node: &Node, request: &str) -> (u16, TcpStream) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    let mut stream = socket.connect(node.address().parse().unwrap()).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    tokio::time::timeout(TIMEOUT, stream.read_exact(&mut status)).await.expect("an answer in time").unwrap();
    (std::str::from_utf8(&status[9..]).unwrap().parse().unwrap(), stream)
}

fn format_post_request(path: &str, body: &str) -> String {
    format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Starts a gRPC range with a small flow-control window. Returns the gRPC status if the call was refused, and the
/// response.
async fn start_slow_grpc_read(node: &Node) -> (Option<String>, hyper::Response<Incoming>) {
    let stream = TcpStream::connect(node.address()).await.unwrap();
    let mut client = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
    client.initial_stream_window_size(65_535).initial_connection_window_size(65_535);
    let (mut sender, connection) = client.handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let (key, range_end) = prefix_bounds("big/");
    let message = etcd::RangeRequest { key, range_end, ..etcd::RangeRequest::default() }.encode_to_vec();
    let frame = [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), &message].concat();
    let request = hyper::Request::post(format!("{}/etcdserverpb.KV/Range", node.url()))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(Bytes::from(frame)))
        .unwrap();
    let answer = tokio::time::timeout(TIMEOUT, sender.send_request(request)).await.expect("an answer in time").unwrap();
    let status = answer.headers().get("grpc-status").map(|status| status.to_str().unwrap().to_owned());
    (status, answer)
}

/// Checks that some readers were served, the rest were refused, and the member's memory stayed near the budget.
fn assert_within_budget(form: &str, answered: usize, refused: usize, grown: u64) {
    assert!(answered > 0 && answered + refused == READERS, "{form}: {answered} answered, {refused} refused");
    assert!(refused >= READERS / 2, "{form}: {answered} answered at once");
    assert!(grown < GROWTH_BYTES_MAX, "{form}: {} MiB more for {answered} slow readers", grown >> 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_write_is_charged_to_the_budget_only_once() {
    let node = Node::start_with(&TempDataDir::new(), &["--admission-bytes", "2MiB"]).await;
    let body = format!(r#"{{"key":"YQ==","value":"{}"}}"#, "YWFh".repeat(370_000));
    let (status, _) = start_slow_http_read(&node, &format_post_request("/v3/kv/put", &body)).await;
    assert_eq!(status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn page_of_masked_secrets_is_served_while_the_budget_is_full() {
    let node = Node::start_with(&TempDataDir::new(), &["--admission-bytes", "2MiB"]).await;
    assert_eq!(node.put_raw("/v1/kv/_tenure/secrets/big/*", b"").status, 201);
    // As JSON, this value is six times as large, which is more than the kernel buffers.
    assert_eq!(node.put_raw("/v1/kv/big/0", &vec![1; VALUE_BYTES]).status, 201);
    let request = |header| format!("GET /v1/kv?prefix=big/ HTTP/1.1\r\nHost: localhost\r\n{header}\r\n");
    // A write's share is released just after its response, so the first reader may be refused.
    let mut readers = Vec::new();
    eventually("a reader holds the budget", TIMEOUT, async || {
        let (status, reader) = start_slow_http_read(&node, &request("")).await;
        readers.push(reader);
        status == 200
    })
    .await;
    assert_eq!(start_slow_http_read(&node, &request("")).await.0, 429);
    assert_eq!(start_slow_http_read(&node, &request("Tenure-Secrets: mask\r\n")).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn memory_buffered_for_slow_readers_is_bounded_in_every_api() {
    let node = Node::start_with(&TempDataDir::new(), &["--admission-bytes", ADMISSION_BUDGET]).await;
    for number in 0..VALUES {
        let value = vec![b'a' + u8::try_from(number).unwrap(); VALUE_BYTES];
        assert_eq!(node.put_raw(&format!("/v1/kv/big/{number}"), &value).status, 201);
    }
    let before = resident_bytes(node.pid()).unwrap();
    let grown = || resident_bytes(node.pid()).unwrap().saturating_sub(before);
    // `big/` and `big0` in base64.
    let range = r#"{"key":"YmlnLw==","range_end":"YmlnMA=="}"#;
    let forms = [
        ("a page", "GET /v1/kv?prefix=big/ HTTP/1.1\r\nHost: localhost\r\n\r\n".to_owned()),
        ("lines", "GET /v1/kv?prefix=big/ HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n".to_owned()),
        ("a transaction", format_post_request("/v1/txn", r#"{"then":[{"list":{"prefix":"big/"}}]}"#)),
        ("the gateway", format_post_request("/v3/kv/range", range)),
        (
            "the gateway's transaction",
            format_post_request("/v3/kv/txn", &format!(r#"{{"success":[{{"request_range":{range}}}]}}"#)),
        ),
    ];
    for (form, request) in forms {
        let mut readers = Vec::new();
        for _ in 0..READERS {
            readers.push(start_slow_http_read(&node, &request).await);
        }
        let count = |status| readers.iter().filter(|(found, _)| *found == status).count();
        assert_within_budget(form, count(200), count(429), grown());
        for path in ["/livez", "/readyz", "/health"] {
            assert_eq!(node.get_raw(path).status, 200, "{path} beside {form}");
        }
        drop(readers);
        eventually("the budget is free again", TIMEOUT, async || start_slow_http_read(&node, &request).await.0 == 200)
            .await;
    }
    let mut readers = Vec::new();
    for _ in 0..READERS {
        readers.push(start_slow_grpc_read(&node).await);
    }
    let refused = readers.iter().filter(|(status, _)| status.as_deref() == Some("8")).count();
    let answered = readers.iter().filter(|(status, _)| status.is_none()).count();
    assert_within_budget("gRPC", answered, refused, grown());
    drop(readers);
    eventually("the budget is free again", TIMEOUT, async || start_slow_grpc_read(&node).await.0.is_none()).await;
}

/// A long range read is interleaved with other requests. It must still show one revision, even if that is compacted in
/// the meantime.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn long_range_read_is_consistent_during_writes_and_compaction() {
    const KEYS: usize = 2_500;
    let node = Node::start().await;
    let etcd = EtcdClient::connect(node.address()).await;
    let key = |number: usize| format!("many/{number:04}");
    for from in (0..KEYS).step_by(125) {
        let success = (from..from + 125).map(|number| put_op(&key(number), "0", 0)).collect();
        etcd.txn(etcd::TxnRequest { success, ..Default::default() }).await.unwrap();
    }
    for (limit, read, more) in
        [(0, KEYS, false), (1000, 1000, true), (1001, 1001, true), (2499, 2499, true), (2500, KEYS, false)]
    {
        let reply = etcd.range(etcd::RangeRequest { limit, ..prefix_range_request("many/") }).await.unwrap();
        assert_eq!((reply.kvs.len(), reply.more, reply.count), (read, more, 2500), "a limit of {limit}");
        assert!(reply.kvs.iter().enumerate().all(|(number, kv)| kv.key == key(number)), "a limit of {limit}");
    }
    let writes = async {
        for number in 1..200 {
            let success = [0, 1500, KEYS - 1].map(|at| put_op(&key(at), &number.to_string(), 0)).to_vec();
            let written = etcd.txn(etcd::TxnRequest { success, ..Default::default() }).await.unwrap();
            etcd.compact(written.header.unwrap().revision).await.unwrap();
        }
    };
    let reads = async {
        loop {
            let reply = etcd.range(prefix_range_request("many/")).await.unwrap();
            assert_eq!(reply.kvs.len(), KEYS);
            let values = [0, 1500, KEYS - 1].map(|at| &reply.kvs[at].value);
            assert!(values[0] == values[1] && values[1] == values[2], "{values:?} at one revision");
        }
    };
    tokio::select! {
        () = writes => {}
        () = reads => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn history_of_large_values_is_paginated_by_size() {
    let node = Node::start().await;
    let mut revisions = Vec::new();
    for _ in 0..6 {
        let written = node.put_raw("/v1/kv/large", &vec![b'v'; VALUE_BYTES]);
        revisions.insert(0, written.header("tenure-revision").unwrap().to_owned());
    }
    let (mut found, mut before, mut pages) = (Vec::new(), String::new(), 0);
    loop {
        let page = node.get_raw(&format!("/v1/history/large?limit=100{before}"));
        assert!(page.body.len() < 5 * VALUE_BYTES, "{}", page.body.len());
        let page: serde_json::Value = serde_json::from_slice(&page.body).unwrap();
        found.extend(page["items"].as_array().unwrap().iter().map(|item| item["revision"].to_string()));
        pages += 1;
        if page["more"] == false {
            break;
        }
        before = format!("&before={}", page["next_before"]);
    }
    assert_eq!((found, pages), (revisions, 2));
}
