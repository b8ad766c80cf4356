//! etcd's watch and keep-alive streams stay open while their namespace moves. Not every client library reconnects.

use super::long_requests::{add_groups_and_move_around, start_without_groups};
use super::{LineStream, RELAY};
use crate::support::grpc::{EtcdClient, WatchStream, prefix_watch_request};
use serde_json::json;
use tenure_commands::client::etcd::pb::etcdserverpb as etcd;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

const HOST: &str = "team.etcd.test:2379";
/// Enough for the list of watches to exceed HTTP/2's usual limit on headers.
const IDLE_WATCHES: i64 = 300;

/// Creates a watch, asks for progress, and cancels the watch. Each request must be answered exactly once.
async fn create_and_cancel(stream: &mut WatchStream) -> i64 {
    stream.create(prefix_watch_request("brief", 0)).await;
    let etcd::WatchResponse { watch_id, created, canceled, .. } = stream.next().await.unwrap();
    assert!(created && !canceled);
    stream.request_progress().await;
    assert_eq!(stream.next().await.unwrap().watch_id, -1);
    stream.send_request(etcd::watch_request::RequestUnion::CancelRequest(etcd::WatchCancelRequest { watch_id })).await;
    let last = stream.next().await.unwrap();
    assert_eq!((last.watch_id, last.canceled), (watch_id, true));
    watch_id
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn watches_keep_their_ids_and_get_each_event_once() {
    let (cluster, api, _) = start_without_groups().await;
    let client = EtcdClient::connect_with_host(&cluster.client_address(RELAY), HOST).await;
    let (mut events, mut busy) = (client.open_watch().await, client.open_watch().await);
    for id in 0..IDLE_WATCHES {
        events.create(prefix_watch_request(&format!("idle/{id:060}"), 0)).await;
        assert_eq!(events.next().await.unwrap().watch_id, id);
    }
    events.create(etcd::WatchCreateRequest { watch_id: 777, ..prefix_watch_request("k", 0) }).await;
    let first_term = events.next().await.unwrap().header.unwrap().raft_term;
    let done = CancellationToken::new();
    let write = async {
        let mut written = Vec::new();
        while !done.is_cancelled() {
            written.push(client.put("k", "v").await);
        }
        written
    };
    let churn = async {
        let mut last_id = -1;
        while !done.is_cancelled() {
            let id = create_and_cancel(&mut busy).await;
            assert!(id > std::mem::replace(&mut last_id, id), "no id is used twice");
        }
    };
    let moves = async {
        add_groups_and_move_around(&api).await;
        done.cancel();
    };
    let (written, (), ()) = tokio::join!(write, churn, moves);

    let mut seen = Vec::new();
    while seen.len() < written.len() {
        let response = events.next().await.unwrap();
        assert_eq!((response.watch_id, response.created), (777, false));
        seen.extend(response.events.iter().map(|event| event.kv.as_ref().unwrap().mod_revision));
    }
    assert_eq!(seen, written);
    client.put(&format!("idle/{:060}", 0), "v").await;
    let last = events.next().await.unwrap();
    assert_eq!((last.watch_id, last.events.len()), (0, 1));
    assert!(last.header.unwrap().raft_term > first_term);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn each_renewal_is_answered_once_and_the_gateway_follows_too() {
    let (cluster, api, team) = start_without_groups().await;
    let client = EtcdClient::connect_with_host(&cluster.client_address(RELAY), HOST).await;
    let leases = [client.grant_lease(600).await, client.grant_lease(600).await, client.grant_lease(600).await];
    let (requests, mut unsent) = mpsc::channel(leases.len());
    let unsent = futures_util::stream::poll_fn(move |cx| unsent.poll_recv(cx));
    let mut answers = client.lease().lease_keep_alive(unsent).await.unwrap().into_inner();
    let mut watch = LineStream::open(&team, "POST /v3/watch", r#"{"create_request":{"key":"aw=="}}"#).await;
    assert_eq!(watch.next_line().await["result"]["created"], true);
    let renew = async {
        loop {
            for id in leases {
                requests.send(etcd::LeaseKeepAliveRequest { id }).await.unwrap();
            }
            for id in leases {
                assert_eq!(answers.message().await.unwrap().map(|answer| (answer.id, answer.ttl)), Some((id, 600)));
            }
        }
    };
    let use_gateway = async {
        loop {
            let put = team.expect_status(200, "POST /v3/kv/put", r#"{"key":"aw=="}"#).await;
            assert_eq!(watch.next_line().await["result"]["events"][0]["kv"]["mod_revision"], put["header"]["revision"]);
            let mut once =
                LineStream::open(&team, "POST /v3/lease/keepalive", &json!({"ID": leases[0]}).to_string()).await;
            assert_eq!(once.next_line().await["result"]["TTL"], "600");
        }
    };
    tokio::select! {
        () = add_groups_and_move_around(&api) => {}
        () = renew => {}
        () = use_gateway => {}
    }
}
