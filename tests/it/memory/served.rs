//! Work that exceeds a share, but fits in the member's memory or can be streamed. It must be served.

use super::clients::{format_request, stall_over_http_1};
use super::{LIMIT, Member, TIMEOUT, VALUE_BYTES};
use crate::support::grpc::{EtcdClient, etcd, prefix_range_request, to_request_op};
use crate::support::{Node, TempDataDir, eventually};
use serde_json::Value;
use std::time::Duration;
use tenure_test_support::run::run_tenure;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn range_that_is_too_large_to_keep_is_streamed() {
    let node = Node::start_with(&TempDataDir::new(), &LIMIT).await;
    let member = Member::from_node(&node);
    member.put_values("big/", 40, VALUE_BYTES);
    member.put_values("big/small", 20, 100);
    let mut kv = EtcdClient::connect(node.address()).await.kv().max_decoding_message_size(usize::MAX);
    for (sort_order, limit) in [(0, 0), (2, 0), (0, 50)] {
        let range = etcd::RangeRequest { sort_order, limit, ..prefix_range_request("big/") };
        let streamed = kv.range(range.clone()).await.unwrap().into_inner();
        // A transaction builds its reply in memory.
        let success = vec![to_request_op(etcd::request_op::Request::RequestRange(range))];
        let mut reply = kv.txn(etcd::TxnRequest { success, ..Default::default() }).await.unwrap().into_inner();
        let Some(etcd::response_op::Response::ResponseRange(whole)) = reply.responses.remove(0).response else {
            panic!()
        };
        assert!(streamed == etcd::RangeResponse { header: reply.header, ..whole }, "order {sort_order}, limit {limit}");
    }

    // `big/` and `big0` in base64.
    let answer = member.client().request("POST", "/v3/kv/range", &[], br#"{"key":"YmlnLw==","range_end":"YmlnMA=="}"#);
    let reply: Value = serde_json::from_slice(&answer.unwrap().body).unwrap();
    let lengths = reply["kvs"].as_array().unwrap().iter().map(|kv| kv["value"].as_str().unwrap().len());
    assert_eq!((lengths.sum::<usize>(), reply["count"].as_str()), (40 * 1_333_336 + 20 * 136, Some("60")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn watches_borrow_memory_until_writes_need_it() {
    let node = Node::start_with(&TempDataDir::new(), &LIMIT).await;
    let member = Member::from_node(&node);
    let watchers = stall_over_http_1(&member.address, 2_000, &format_request("GET /v1/watch?prefix=quiet/", "")).await;
    assert_eq!(watchers.refused, 0);
    assert!(member.client().get("/metrics").unwrap().text().contains("tenure_admission_refused_total 0"));

    // `quiet` in base64. The gateway's watches take the most memory.
    let watch = format_request("POST /v3/watch", r#"{"create_request":{"key":"cXVpZXQ="}}"#);
    let _more = stall_over_http_1(&member.address, 2_000, &watch).await;
    for number in 0..60 {
        let put = || member.client().request("PUT", &format!("/v1/kv/big/{number}"), &[], &vec![0; VALUE_BYTES]);
        eventually("the watches make room for a write", TIMEOUT, async || put().unwrap().status < 300).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn bulk_reads_are_shed_first_and_an_export_waits_for_room() {
    let node = Node::start_with(&TempDataDir::new(), &["--admission-bytes", "16MiB"]).await;
    let member = Member::from_node(&node);
    member.put_values("big/", 8, VALUE_BYTES);
    let readers = stall_over_http_1(&member.address, 6, &format_request("GET /v1/kv?prefix=big/", "")).await;
    let get_status = |target: &str| member.client().get(target).unwrap().status;
    eventually("listings are refused", TIMEOUT, async || get_status("/v1/kv?prefix=big/") == 429).await;
    assert_eq!(["/v1/kv/big/0", "/v1/config"].map(get_status), [200; 2]);

    let address = member.address.clone();
    let export = tokio::task::spawn_blocking(move || run_tenure(&address, &["export", "big/", "--timeout", "60s"]));
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(!export.is_finished());
    drop(readers);
    assert_eq!(export.await.unwrap().assert_exit_code(0).stdout.lines().count(), 8);
}
