//! Bad input to etcd's gRPC API must get the right status, use bounded memory, and not affect other clients.

use crate::support::grpc::{
    EtcdClient, error_code_and_message, etcd, get_op, prefix_range_request, prefix_watch_request, put_op, to_bytes,
};
use crate::support::{Node, http_client, resident_bytes};
use bytes::{BufMut, Bytes, BytesMut};
use etcd::watch_request::RequestUnion;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::{Request, Version};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::time::Duration;
use tokio::net::TcpStream;
use tonic::Code;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn start_node() -> (Node, EtcdClient) {
    let node = Node::start().await;
    let etcd = EtcdClient::connect(node.address()).await;
    (node, etcd)
}

/// Opens a raw HTTP/2 connection, for requests that a gRPC library would not send.
async fn connect_raw_http2(node: &Node) -> SendRequest<Full<Bytes>> {
    let stream = TcpStream::connect(node.address()).await.unwrap();
    let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    sender
}

fn build_grpc_request(path: &str, body: Bytes) -> Request<Full<Bytes>> {
    Request::post(format!("http://localhost{path}"))
        .version(Version::HTTP_2)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(body))
        .unwrap()
}

/// Wraps a message in a gRPC frame whose header declares the length `claimed`.
fn build_grpc_frame(message: &[u8], claimed: usize) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_u8(0);
    frame.put_u32(u32::try_from(claimed).unwrap());
    frame.put_slice(message);
    frame.freeze()
}

/// Sends a call and returns its gRPC status, from the headers or the trailers.
async fn send_for_grpc_status(sender: &mut SendRequest<Full<Bytes>>, request: Request<Full<Bytes>>) -> i32 {
    let answered = async {
        let answer = sender.send_request(request).await.unwrap();
        let (head, body) = answer.into_parts();
        let body = body.collect().await.unwrap();
        let found = head.headers.get("grpc-status").or_else(|| body.trailers()?.get("grpc-status")).cloned();
        found.expect("a status").to_str().unwrap().parse().unwrap()
    };
    tokio::time::timeout(TIMEOUT, answered).await.expect("an answer")
}

#[tokio::test]
async fn out_of_range_enum_values_are_rejected() {
    let (_node, etcd) = start_node().await;
    for request in [
        etcd::RangeRequest { sort_target: 7, ..prefix_range_request("/") },
        etcd::RangeRequest { sort_order: -1, ..prefix_range_request("/") },
        etcd::RangeRequest { sort_target: i32::MAX, sort_order: 1, ..prefix_range_request("/") },
    ] {
        assert_eq!(error_code_and_message(etcd.range(request.clone()).await).0, Code::InvalidArgument, "{request:?}");
        let op = etcd::RequestOp { request: Some(etcd::request_op::Request::RequestRange(request)) };
        let nested = etcd::TxnRequest { success: vec![op], ..Default::default() };
        assert_eq!(error_code_and_message(etcd.txn(nested).await).0, Code::InvalidArgument);
    }
    for (result, target) in [(9, 0), (0, 9), (-1, 0)] {
        let compare = etcd::Compare { result, target, key: to_bytes("k"), ..Default::default() };
        let txn = etcd::TxnRequest { compare: vec![compare], ..Default::default() };
        assert_eq!(error_code_and_message(etcd.txn(txn).await).0, Code::InvalidArgument);
    }
    let alarm = etcd::AlarmRequest { action: 9, ..Default::default() };
    assert_eq!(error_code_and_message(etcd.maintenance().alarm(alarm).await).0, Code::InvalidArgument);
    let downgrade = etcd::DowngradeRequest { action: 9, ..Default::default() };
    assert_eq!(error_code_and_message(etcd.maintenance().downgrade(downgrade).await).0, Code::InvalidArgument);
    let mut watch = etcd.open_watch().await;
    watch.create(etcd::WatchCreateRequest { filters: vec![7, -1], ..prefix_watch_request("/", 0) }).await;
    assert!(watch.next().await.unwrap().created, "an unknown filter filters nothing, as in etcd");
    etcd.put("/a", "1").await;
    assert_eq!(watch.next().await.unwrap().events.len(), 1);
}

#[tokio::test]
async fn unset_oneof_fields_are_rejected_or_use_defaults() {
    let (_node, etcd) = start_node().await;
    let unset = etcd::TxnRequest { success: vec![etcd::RequestOp { request: None }], ..Default::default() };
    assert_eq!(
        error_code_and_message(etcd.txn(unset).await),
        (Code::InvalidArgument, "etcdserver: key not found".to_owned())
    );
    let compare = etcd::Compare { target: 2, key: to_bytes("missing"), ..Default::default() };
    let txn = etcd::TxnRequest { compare: vec![compare], success: vec![put_op("a", "1", 0)], ..Default::default() };
    assert!(etcd.txn(txn).await.unwrap().succeeded, "a revision that is not given is zero");
    let mut sender = connect_raw_http2(&_node).await;
    // Send an empty watch request, then end the stream.
    let ended =
        sender.send_request(build_grpc_request("/etcdserverpb.Watch/Watch", build_grpc_frame(&[], 0))).await.unwrap();
    assert_eq!(ended.status(), 200);
}

#[tokio::test]
async fn range_accepts_negative_limits_and_reversed_bounds() {
    let (_node, etcd) = start_node().await;
    for key in ["a", "b", "c"] {
        etcd.put(key, "1").await;
    }
    let range = |key: &str, end: &str| etcd::RangeRequest {
        key: to_bytes(key),
        range_end: to_bytes(end),
        ..Default::default()
    };
    assert_eq!(etcd.range(etcd::RangeRequest { limit: -5, ..range("a", "z") }).await.unwrap().kvs.len(), 3);
    assert_eq!(etcd.range(etcd::RangeRequest { limit: i64::MIN, ..range("a", "z") }).await.unwrap().kvs.len(), 3);
    assert_eq!(etcd.range(etcd::RangeRequest { revision: -3, ..range("a", "z") }).await.unwrap().kvs.len(), 3);
    let reversed = etcd.range(range("z", "a")).await.unwrap();
    assert_eq!((reversed.kvs.len(), reversed.count), (0, 0));
    let delete = etcd::DeleteRangeRequest { key: to_bytes("z"), range_end: to_bytes("a"), ..Default::default() };
    assert_eq!(etcd.kv().delete_range(delete).await.unwrap().into_inner().deleted, 0);
    let mut watch = etcd.open_watch().await;
    watch.create(etcd::WatchCreateRequest { key: to_bytes("z"), range_end: to_bytes("a"), ..Default::default() }).await;
    let refused = watch.next().await.unwrap();
    assert!(refused.created && refused.canceled && refused.watch_id == -1, "{refused:?}");
    assert_eq!(error_code_and_message(etcd.compact(-1).await).0, Code::OutOfRange);
    let grant = etcd::LeaseGrantRequest { ttl: -7, id: -3 };
    assert!(etcd.lease().lease_grant(grant).await.is_err(), "an id is positive");
    assert_eq!(etcd.range(range("a", "z")).await.unwrap().count, 3);
}

#[tokio::test]
async fn malformed_frames_and_messages_fail_only_their_own_call() {
    let (node, etcd) = start_node().await;
    let mut sender = connect_raw_http2(&node).await;
    let bomb = [0xff; 4 << 10];
    let range = "/etcdserverpb.KV/Range";
    let (invalid, unimplemented, unknown, exhausted) = (3, 12, 2, 8);
    // An unterminated varint, a length past the end of the message, and invalid tags.
    for message in [&bomb[..], &[0x0a, 0xff, 0xff, 0xff, 0xff, 0x07], &[0x00], &[0x0f]] {
        let answer =
            send_for_grpc_status(&mut sender, build_grpc_request(range, build_grpc_frame(message, message.len())))
                .await;
        assert!([invalid, unknown, 13].contains(&answer), "{answer} for {:?}", &message[..message.len().min(8)]);
    }
    // Frames that declare 4 GB, or more bytes than they contain.
    let answer =
        send_for_grpc_status(&mut sender, build_grpc_request(range, build_grpc_frame(b"", 4_000_000_000))).await;
    assert!([exhausted, 11].contains(&answer), "{answer}");
    let answer = send_for_grpc_status(&mut sender, build_grpc_request(range, build_grpc_frame(b"abc", 100))).await;
    assert!([invalid, unknown, 13].contains(&answer), "{answer}");
    // A compressed frame, although compression was not negotiated.
    let mut compressed = build_grpc_frame(b"", 0).to_vec();
    compressed[0] = 1;
    let answer = send_for_grpc_status(&mut sender, build_grpc_request(range, compressed.into())).await;
    assert!([invalid, unimplemented, 13].contains(&answer), "{answer}");
    // Transactions nested 200 levels deep.
    let mut nested = Vec::new();
    for _ in 0..200 {
        let mut outer = vec![0x22];
        put_varint(&mut outer, nested.len());
        outer.extend_from_slice(&nested);
        let mut txn = vec![0x12];
        put_varint(&mut txn, outer.len());
        txn.extend_from_slice(&outer);
        nested = txn;
    }
    let answer = send_for_grpc_status(
        &mut sender,
        build_grpc_request("/etcdserverpb.KV/Txn", build_grpc_frame(&nested, nested.len())),
    )
    .await;
    assert!([invalid, unknown, 13].contains(&answer), "{answer}");
    assert!(etcd.range(prefix_range_request("/")).await.is_ok(), "others go on");
}

fn put_varint(into: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        into.push(u8::try_from(number & 0x7f).unwrap() | 0x80);
        number >>= 7;
    }
    into.push(u8::try_from(number).unwrap());
}

#[tokio::test]
async fn oversized_requests_are_rejected() {
    let (_node, etcd) = start_node().await;
    let large = etcd::PutRequest { key: to_bytes("k"), value: vec![0; 1_600_000].into(), ..Default::default() };
    let too_large = (Code::InvalidArgument, "etcdserver: request is too large".to_owned());
    assert_eq!(error_code_and_message(etcd.kv().put(large).await), too_large);
    let huge = etcd::PutRequest { key: vec![b'k'; 1_500_000].into(), ..Default::default() };
    assert!(etcd.kv().put(huge).await.is_ok(), "as in etcd, only the request has a limit");
    let beyond = etcd::PutRequest { key: vec![b'k'; 5 << 20].into(), ..Default::default() };
    let over_limit = "grpc: received message larger than max (5242885 vs. 2097152)".to_owned();
    assert_eq!(error_code_and_message(etcd.kv().put(beyond).await), (Code::ResourceExhausted, over_limit));
    let create = etcd::WatchCreateRequest { key: vec![b'k'; 3 << 20].into(), ..Default::default() };
    let request = etcd::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut watches = etcd::watch_client::WatchClient::new(etcd.0.clone());
    let mut responses = watches.watch(futures_util::stream::iter([request])).await.unwrap().into_inner();
    assert_eq!(responses.message().await.unwrap_err().code(), Code::ResourceExhausted);
    let many = etcd::TxnRequest { success: (0..129).map(|n| get_op(&n.to_string())).collect(), ..Default::default() };
    assert_eq!(error_code_and_message(etcd.txn(many).await).1, "etcdserver: too many operations in txn request");
    assert_eq!(
        error_code_and_message(etcd.range(etcd::RangeRequest::default()).await).1,
        "etcdserver: key is not provided"
    );
}

#[tokio::test]
async fn half_close_keeps_a_watch_open_but_ends_a_keep_alive_stream() {
    let (_node, etcd) = start_node().await;
    let mut watch = etcd.open_watch().await;
    watch.create(prefix_watch_request("/", 0)).await;
    assert!(watch.next().await.unwrap().created);
    let mut answers = watch.half_close();
    etcd.put("/a", "1").await;
    let event = tokio::time::timeout(TIMEOUT, answers.message()).await.unwrap().unwrap().unwrap();
    assert_eq!(event.events.len(), 1);
    let lease = etcd.grant_lease(60).await;
    let requests = futures_util::stream::iter([etcd::LeaseKeepAliveRequest { id: lease }]);
    let mut renewed = etcd.lease().lease_keep_alive(requests).await.unwrap().into_inner();
    assert_eq!(renewed.message().await.unwrap().unwrap().ttl, 60);
    assert!(tokio::time::timeout(TIMEOUT, renewed.message()).await.unwrap().unwrap().is_none());
}

#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn one_stream_supports_ten_thousand_watches() {
    let (node, etcd) = start_node().await;
    let mut watch = etcd.open_watch().await;
    for n in 0..10_000 {
        watch.create(prefix_watch_request(&format!("/{n}/"), 0)).await;
        // Read the responses as they come: a client that does not read blocks itself.
        if n % 16 == 15 {
            for _ in 0..16 {
                assert!(watch.next().await.unwrap().created);
            }
        }
    }
    etcd.put("/9999/a", "1").await;
    etcd.put("/0/a", "1").await;
    let ids = [watch.next().await.unwrap().watch_id, watch.next().await.unwrap().watch_id];
    assert_eq!(ids, [9999, 0]);
    for id in 0..10_000 {
        watch.send_request(RequestUnion::CancelRequest(etcd::WatchCancelRequest { watch_id: id })).await;
        let canceled = watch.next().await.unwrap();
        assert!(canceled.canceled && canceled.watch_id == id);
    }
    etcd.put("/1/a", "1").await;
    assert!(watch.is_silent(Duration::from_millis(300)).await);
    let bytes = resident_bytes(node.pid()).unwrap();
    assert!(bytes < 500 << 20, "{bytes} bytes");
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn rapid_resets_and_header_floods_do_not_affect_other_clients() {
    let (node, etcd) = start_node().await;
    etcd.put("/a", "1").await;
    for _ in 0..10 {
        let mut sender = connect_raw_http2(&node).await;
        for _ in 0..500 {
            let answer = sender
                .send_request(build_grpc_request("/etcdserverpb.KV/Range", build_grpc_frame(&[0x0a, 1, b'a'], 3)));
            // Poll once so that the request is sent, then drop it, which resets the stream.
            if tokio::time::timeout(Duration::ZERO, answer).await.is_ok_and(|answer| answer.is_err()) {
                break;
            }
        }
    }
    for (count, length) in [(2_000, 10), (10, 20_000)] {
        let mut sender = connect_raw_http2(&node).await;
        let mut flood = build_grpc_request("/etcdserverpb.KV/Range", build_grpc_frame(&[0x0a, 1, b'a'], 3));
        for n in 0..count {
            let name = hyper::header::HeaderName::try_from(format!("x-{n}")).unwrap();
            flood.headers_mut().insert(name, "v".repeat(length).parse().unwrap());
        }
        let answered = tokio::time::timeout(TIMEOUT, sender.send_request(flood)).await.expect("an answer or an end");
        assert!(answered.is_err() || answered.is_ok_and(|answer| answer.status() != 200), "{count} of {length}");
    }
    let answer = tokio::time::timeout(Duration::from_secs(5), etcd.range(prefix_range_request("/")))
        .await
        .expect("at once")
        .unwrap();
    assert_eq!(answer.count, 1);
    assert!(resident_bytes(node.pid()).unwrap() < 500 << 20);
}

#[tokio::test]
async fn unknown_grpc_methods_and_wrong_protocol_requests_are_rejected() {
    let (node, etcd) = start_node().await;
    let mut sender = connect_raw_http2(&node).await;
    let unimplemented = 12;
    for path in ["/v1/kv/a", "/", "/nosuch.Service/Call", "/etcdserverpb.KV/NoSuch", "/etcdserverpb.KV", "/v3/kv/range"]
    {
        assert_eq!(
            send_for_grpc_status(&mut sender, build_grpc_request(path, build_grpc_frame(&[], 0))).await,
            unimplemented,
            "{path}"
        );
    }
    let http = http_client();
    for path in ["/etcdserverpb.KV/Range", "/grpc.health.v1.Health/Check"] {
        let answer = http.post(format!("{}{path}", node.url())).json(&serde_json::json!({"key": "YQ=="})).send();
        assert_eq!(answer.await.unwrap().status(), 404, "{path}");
        let old = http.post(format!("{}{path}", node.url())).header("content-type", "application/grpc").send();
        assert_eq!(old.await.unwrap().status(), 505, "gRPC over HTTP/1.1");
    }
    assert!(etcd.range(prefix_range_request("/")).await.is_ok());
}

#[tokio::test]
async fn grpc_health_and_reflection_services_respond() {
    let (node, _etcd) = start_node().await;
    let mut sender = connect_raw_http2(&node).await;
    let health = "/grpc.health.v1.Health/Check";
    assert_eq!(send_for_grpc_status(&mut sender, build_grpc_request(health, build_grpc_frame(&[], 0))).await, 0);
    let named = b"\x0a\x0fetcdserverpb.KV";
    assert_eq!(
        send_for_grpc_status(&mut sender, build_grpc_request(health, build_grpc_frame(named, named.len()))).await,
        0
    );
    let unknown = b"\x0a\x03abc";
    assert_eq!(
        send_for_grpc_status(&mut sender, build_grpc_request(health, build_grpc_frame(unknown, unknown.len()))).await,
        5
    );
    for version in ["v1", "v1alpha"] {
        // The request sets `list_services`, which is field 7.
        let path = format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
        let answer = sender.send_request(build_grpc_request(&path, build_grpc_frame(b"\x3a\x00", 2))).await.unwrap();
        let body = answer.into_body().collect().await.unwrap().to_bytes();
        for service in ["etcdserverpb.KV", "etcdserverpb.Watch", "v3lockpb.Lock", "grpc.health.v1.Health"] {
            assert!(body.windows(service.len()).any(|window| window == service.as_bytes()), "{version}: {service}");
        }
    }
}

#[tokio::test]
async fn unary_call_needs_exactly_one_message() {
    let node = Node::start().await;
    let mut sender = connect_raw_http2(&node).await;
    for path in ["/etcdserverpb.KV/Txn", "/etcdserverpb.Lease/LeaseLeases"] {
        for (messages, expected) in [(0, Code::Internal), (1, Code::Ok), (2, Code::Internal)] {
            let request = build_grpc_request(path, build_grpc_frame(&[], 0).repeat(messages).into());
            assert_eq!(Code::from(send_for_grpc_status(&mut sender, request).await), expected, "{path}, {messages}");
        }
    }
}
