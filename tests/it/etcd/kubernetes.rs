//! The gRPC calls that a Kubernetes apiserver needs from its store, one by one, followed by its overall traffic
//! pattern.

use crate::support::grpc::{
    EtcdClient, WatchStream, delete_op, error_code_and_message, etcd, get_op, header_revision, mvccpb, prefix_bounds,
    prefix_range_request, prefix_watch_request, put_op, require_leader, to_bytes, txn_if_mod_revision,
};
use crate::support::members::Cluster;
use crate::support::rest_client::TIMEOUT;
use crate::support::{Node, eventually, http_client};
use etcd::response_op::Response;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{Duration, Instant};
use tenure_test_support::settings::short_or_long;
use tonic::Code;

const COMPACTED_ERROR: &str = "etcdserver: mvcc: required revision has been compacted";

async fn start_node() -> (Node, EtcdClient) {
    let node = Node::start().await;
    let etcd = EtcdClient::connect(node.address()).await;
    (node, etcd)
}

async fn put_numbered_keys(etcd: &EtcdClient, name: &str, count: usize) -> i64 {
    let mut last = 0;
    for n in 0..count {
        last = etcd.put(&format!("{name}{n:04}"), "v").await;
    }
    last
}

#[tokio::test]
async fn get_of_missing_key_succeeds_and_revision_starts_at_one() {
    let (_node, etcd) = start_node().await;
    let missing = etcd::RangeRequest { key: to_bytes("/registry/pods"), limit: 1, ..Default::default() };
    let answer = etcd.range(missing.clone()).await.unwrap();
    assert_eq!((answer.kvs.len(), answer.count, header_revision(&answer.header)), (0, 0, 1));
    let put = etcd.put("/registry/pods/a", "1").await;
    assert!(header_revision(&etcd.range(missing).await.unwrap().header) >= put, "current revision, read on the prefix");
    let health = etcd::RangeRequest { key: to_bytes("/registry/health"), ..Default::default() };
    assert!(etcd.range(health).await.is_ok());
}

#[tokio::test]
async fn list_pages_share_one_revision_and_report_the_remaining_count() {
    let (_node, etcd) = start_node().await;
    put_numbered_keys(&etcd, "/registry/pods/", 25).await;
    let mut request = etcd::RangeRequest { limit: 10, ..prefix_range_request("/registry/pods/") };
    let mut keys = Vec::new();
    for (page, left) in [(0, 25), (1, 15), (2, 5)] {
        let answer = etcd.range(request.clone()).await.unwrap();
        assert_eq!(answer.count, left, "page {page}: the keys left in the range, whatever the limit");
        assert_eq!(answer.more, page < 2);
        keys.extend(answer.kvs.iter().map(|kv| kv.key.clone()));
        if page == 0 {
            request.revision = header_revision(&answer.header);
            // A key written after the first page must not appear in any page.
            etcd.put("/registry/pods/0011x", "new").await;
        }
        let mut next = answer.kvs.last().unwrap().key.to_vec();
        next.push(0);
        request.key = next.into();
    }
    assert_eq!(keys.len(), 25);
    assert!(keys.is_sorted());
}

#[tokio::test]
async fn list_at_old_revision_returns_the_keys_of_that_revision() {
    let (_node, etcd) = start_node().await;
    let old = put_numbered_keys(&etcd, "/registry/pods/", 3).await;
    etcd.txn(txn_if_mod_revision("/registry/pods/0001", old - 1, delete_op("/registry/pods/0001"), None))
        .await
        .unwrap();
    let then =
        etcd.range(etcd::RangeRequest { revision: old, ..prefix_range_request("/registry/pods/") }).await.unwrap();
    let now = etcd.range(prefix_range_request("/registry/pods/")).await.unwrap();
    assert_eq!((then.count, now.count), (3, 2));
    assert!(then.kvs.iter().all(|kv| kv.mod_revision <= old));
}

#[tokio::test]
async fn counts_are_exact_and_keys_only_has_no_values() {
    let (_node, etcd) = start_node().await;
    put_numbered_keys(&etcd, "/registry/pods/", 30).await;
    let count =
        etcd.range(etcd::RangeRequest { count_only: true, ..prefix_range_request("/registry/pods/") }).await.unwrap();
    assert_eq!((count.count, count.kvs.len()), (30, 0));
    let keys =
        etcd.range(etcd::RangeRequest { keys_only: true, ..prefix_range_request("/registry/pods/") }).await.unwrap();
    assert!(keys.kvs.len() == 30 && keys.kvs.iter().all(|kv| kv.value.is_empty() && kv.mod_revision > 0));
}

#[tokio::test]
async fn range_stream_chunks_concatenate_to_the_range_response() {
    let (_node, etcd) = start_node().await;
    put_numbered_keys(&etcd, "/registry/pods/", 75).await;
    for (limit, pinned) in [(0, 0), (33, 0), (0, 40)] {
        let request = etcd::RangeRequest { limit, revision: pinned, ..prefix_range_request("/registry/pods/") };
        let whole = etcd.range(request.clone()).await.unwrap();
        let mut stream = etcd.kv().range_stream(request).await.unwrap().into_inner();
        let mut chunks = Vec::new();
        while let Some(chunk) = stream.message().await.unwrap() {
            chunks.push(chunk.range_response.expect("a chunk has its part"));
        }
        let (last, firsts) = chunks.split_last().unwrap();
        assert!(!firsts.is_empty(), "more than one chunk");
        assert!(firsts.iter().all(|chunk| chunk.header.is_none() && chunk.count == 0 && !chunk.more));
        assert_eq!((last.count, last.more), (whole.count, whole.more), "limit {limit}, revision {pinned}");
        assert_eq!(header_revision(&last.header), header_revision(&whole.header), "a pinned one tells the latest, too");
        let kvs: Vec<_> = chunks.into_iter().flat_map(|chunk| chunk.kvs).collect();
        assert_eq!(kvs, whole.kvs);
    }
}

#[tokio::test]
async fn range_stream_rejects_sorting_filters_and_compacted_revisions() {
    let (_node, etcd) = start_node().await;
    let refused = [
        etcd::RangeRequest { sort_order: 2, ..prefix_range_request("/") },
        etcd::RangeRequest { sort_order: 1, sort_target: 3, ..prefix_range_request("/") },
        etcd::RangeRequest { min_mod_revision: 1, ..prefix_range_request("/") },
        etcd::RangeRequest { max_create_revision: 1, ..prefix_range_request("/") },
    ];
    for request in refused {
        let status = etcd.kv().range_stream(request).await.expect_err("a refusal");
        assert_eq!(status.code(), Code::Unimplemented);
    }
    put_numbered_keys(&etcd, "/registry/", 3).await;
    // Both are accepted: a sort target without an order means no sorting, and ascending by key is the natural order.
    for fine in [(0, 3), (1, 0)] {
        let request =
            etcd::RangeRequest { sort_order: fine.0, sort_target: fine.1, ..prefix_range_request("/registry/") };
        let answer = etcd.kv().range_stream(request).await.unwrap().into_inner().message().await.unwrap().unwrap();
        assert_eq!(answer.range_response.unwrap().kvs.len(), 3, "{fine:?}");
    }
    etcd.compact(3).await.unwrap();
    let old = etcd::RangeRequest { revision: 2, ..prefix_range_request("/registry/") };
    let answer = match etcd.kv().range_stream(old).await {
        Ok(stream) => stream.into_inner().message().await.map(drop),
        Err(status) => Err(status),
    };
    assert_eq!(error_code_and_message(answer), (Code::OutOfRange, COMPACTED_ERROR.to_owned()));
}

#[tokio::test]
async fn create_update_and_delete_are_guarded_by_the_mod_revision() {
    let (_node, etcd) = start_node().await;
    let created = etcd.txn(txn_if_mod_revision("/k", 0, put_op("/k", "1", 0), None)).await.unwrap();
    let at = header_revision(&created.header);
    assert!(created.succeeded && at == 2);
    assert!(!etcd.txn(txn_if_mod_revision("/k", 0, put_op("/k", "2", 0), None)).await.unwrap().succeeded, "it exists");
    let stale = etcd.txn(txn_if_mod_revision("/k", at - 1, put_op("/k", "2", 0), Some(get_op("/k")))).await.unwrap();
    let Some(Response::ResponseRange(current)) = &stale.responses[0].response else { panic!("{stale:?}") };
    assert_eq!((stale.succeeded, stale.responses.len(), &current.kvs[0].value[..]), (false, 1, &b"1"[..]));
    assert_eq!(header_revision(&stale.header), at, "a failed update takes no revision");
    let updated = etcd.txn(txn_if_mod_revision("/k", at, put_op("/k", "2", 0), Some(get_op("/k")))).await.unwrap();
    assert_eq!(header_revision(&updated.header), at + 1);
    let deleted = etcd.txn(txn_if_mod_revision("/k", at + 1, delete_op("/k"), Some(get_op("/k")))).await.unwrap();
    assert_eq!((deleted.succeeded, header_revision(&deleted.header)), (true, at + 2), "a delete takes a revision");
    let gone = etcd.txn(txn_if_mod_revision("/k", at + 1, delete_op("/k"), Some(get_op("/k")))).await.unwrap();
    let Some(Response::ResponseRange(nothing)) = &gone.responses[0].response else { panic!("{gone:?}") };
    assert!(!gone.succeeded && nothing.kvs.is_empty());
    let recreated = etcd.txn(txn_if_mod_revision("/k", 0, put_op("/k", "3", 0), Some(get_op("/k")))).await.unwrap();
    assert!(recreated.succeeded, "revision 0 with an Else, too");
}

/// Acts like the apiserver's compactor: if `compact_rev_key` is still at version `seen`, records the revision and
/// compacts. Returns whether it won, and the key's current version.
async fn try_compact_as_apiserver(etcd: &EtcdClient, seen: i64, revision: i64) -> (bool, i64) {
    use etcd::compare::{CompareResult, CompareTarget, TargetUnion};
    let compare = etcd::Compare {
        result: i32::from(CompareResult::Equal),
        target: i32::from(CompareTarget::Version),
        key: to_bytes("compact_rev_key"),
        target_union: Some(TargetUnion::Version(seen)),
        ..Default::default()
    };
    let txn = etcd::TxnRequest {
        compare: vec![compare],
        success: vec![put_op("compact_rev_key", &revision.to_string(), 0)],
        failure: vec![get_op("compact_rev_key")],
    };
    let answer = etcd.txn(txn).await.unwrap();
    if !answer.succeeded {
        let Some(Response::ResponseRange(range)) = &answer.responses[0].response else { panic!("{answer:?}") };
        return (false, range.kvs[0].version);
    }
    if revision > 0 {
        etcd.compact(revision).await.unwrap();
    }
    (true, seen + 1)
}

#[tokio::test]
async fn only_one_compactor_wins_the_compare_on_compact_rev_key() {
    let (_node, etcd) = start_node().await;
    let at = put_numbered_keys(&etcd, "/registry/", 10).await;
    assert_eq!(try_compact_as_apiserver(&etcd, 0, 0).await, (true, 1), "no compaction at the first");
    assert_eq!(try_compact_as_apiserver(&etcd, 0, 0).await, (false, 1), "the other apiserver learns the version");
    let mut watch = etcd.open_watch().await;
    watch.create(etcd::WatchCreateRequest { key: to_bytes("compact_rev_key"), ..Default::default() }).await;
    assert!(watch.next().await.unwrap().created);
    assert_eq!(try_compact_as_apiserver(&etcd, 1, at).await, (true, 2));
    let event = watch.next().await.unwrap();
    assert_eq!(&event.events[0].kv.as_ref().unwrap().value[..], at.to_string().as_bytes());
    let gone = etcd.range(etcd::RangeRequest { revision: at - 1, ..prefix_range_request("/registry/") }).await;
    assert_eq!(error_code_and_message(gone), (Code::OutOfRange, COMPACTED_ERROR.to_owned()));
    assert!(etcd.range(etcd::RangeRequest { revision: at, ..prefix_range_request("/registry/") }).await.is_ok());
    assert_eq!(error_code_and_message(etcd.compact(at).await), (Code::OutOfRange, COMPACTED_ERROR.to_owned()));
    let future = etcd.range(etcd::RangeRequest { revision: at + 1000, ..prefix_range_request("/registry/") }).await;
    assert_eq!(error_code_and_message(future).1, "etcdserver: mvcc: required revision is a future revision");
}

#[tokio::test]
async fn watch_delivers_each_change_once_in_order_with_prev_kv() {
    let (_node, etcd) = start_node().await;
    let from = etcd.put("/registry/pods/a", "1").await + 1;
    etcd.put("/registry/pods/a", "2").await;
    let both = etcd::TxnRequest {
        success: vec![put_op("/registry/pods/b", "1", 0), delete_op("/registry/pods/a")],
        ..Default::default()
    };
    let txn = header_revision(&etcd.txn(both).await.unwrap().header);
    let mut watch = etcd.open_watch().await;
    watch.create(prefix_watch_request("/registry/pods/", from)).await;
    assert!(watch.next().await.unwrap().created);
    let mut events = Vec::new();
    while events.len() < 3 {
        events.extend(watch.next().await.unwrap().events);
    }
    let seen: Vec<i64> = events.iter().map(|event| event.kv.as_ref().unwrap().mod_revision).collect();
    assert_eq!(seen, [from, txn, txn]);
    assert_eq!(&events[0].prev_kv.as_ref().unwrap().value[..], b"1", "an update without it is fatal there");
    assert!(events[1].prev_kv.is_none(), "a create has none");
    let deleted = events[2].prev_kv.as_ref().unwrap();
    assert_eq!((&deleted.value[..], events[2].r#type), (&b"2"[..], 1), "a delete tells the object");
}

#[tokio::test]
async fn watch_from_future_revision_sends_no_progress_before_its_start() {
    let (_node, etcd) = start_node().await;
    let at = etcd.put("/a", "1").await;
    let mut watch = etcd.open_watch().await;
    watch.create(etcd::WatchCreateRequest { progress_notify: true, ..prefix_watch_request("/", at + 3) }).await;
    assert!(watch.next().await.unwrap().created);
    watch.request_progress().await;
    etcd.put("/b", "1").await;
    etcd.put("/c", "1").await;
    let third = etcd.put("/d", "1").await;
    let mut events = Vec::new();
    while events.is_empty() {
        let answer = watch.next().await.unwrap();
        assert!(!answer.events.is_empty() || header_revision(&answer.header) >= third - 1, "{answer:?}");
        events = answer.events;
    }
    assert_eq!(events[0].kv.as_ref().unwrap().mod_revision, third);
}

#[tokio::test]
async fn a_watch_from_a_compacted_revision_is_cancelled_before_any_event() {
    let (_node, etcd) = start_node().await;
    let at = put_numbered_keys(&etcd, "/registry/", 5).await;
    etcd.compact(at).await.unwrap();
    let mut watch = etcd.open_watch().await;
    watch.create(prefix_watch_request("/registry/", at - 2)).await;
    let created = watch.next().await.unwrap();
    assert!(created.created && !created.canceled);
    let canceled = watch.next().await.unwrap();
    assert!(canceled.canceled && canceled.events.is_empty());
    assert_eq!((canceled.compact_revision, canceled.watch_id), (at, created.watch_id));
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn watch_with_hasleader_ends_when_there_is_no_leader() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let stays = (leader + 1) % 3;
    let etcd = EtcdClient::connect(&cluster.client_address(stays)).await;
    let mut watch = etcd.open_watch().await;
    watch.create(prefix_watch_request("/", 0)).await;
    assert!(watch.next().await.unwrap().created);
    for member in (0..3).filter(|member| *member != stays) {
        cluster.kill(member);
    }
    let status = watch.next().await.expect_err("the stream ends");
    assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"));
    let refused = etcd.kv().range(require_leader(prefix_range_request("/"))).await;
    assert_eq!(error_code_and_message(refused), (Code::Unavailable, "etcdserver: no leader".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn login_and_renewal_with_hasleader_wait_for_an_election_before_they_are_refused() {
    let mut cluster = Cluster::start(2, &["--election-timeout", "3s..4s"]).await;
    let leader = cluster.wait_for_leader().await;
    let etcd = EtcdClient::connect(&cluster.client_address(1 - leader)).await;
    let (_renew, mut renewed) = renew_without_leader(&etcd, || cluster.kill(leader)).await;
    let login = require_leader(etcd::AuthenticateRequest { name: "ann".into(), password: "pw".into() });
    let mut auth = etcd::auth_client::AuthClient::new(etcd.0.clone());
    tokio::join!(
        assert_refused_after_a_wait("login", auth.authenticate(login)),
        assert_refused_after_a_wait("renewal", renewed.message())
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn renewal_with_hasleader_is_answered_when_a_leader_returns() {
    let cluster = Cluster::start(2, &["--election-timeout", "3s..4s"]).await;
    let leader = cluster.wait_for_leader().await;
    let etcd = EtcdClient::connect(&cluster.client_address(1 - leader)).await;
    let (renew, mut renewed) = renew_without_leader(&etcd, || cluster.pause(leader)).await;
    let early = tokio::time::timeout(Duration::from_millis(200), renewed.message()).await;
    assert!(early.is_err(), "it was answered without a leader: {early:?}");
    cluster.resume(leader);
    assert_eq!(renewed.message().await.unwrap().expect("an answer").ttl, 60);
    renew();
    assert_eq!(renewed.message().await.unwrap().expect("the stream stays open").ttl, 60);
}

/// Opens a renewal stream for a lease of 60 s, and sends one renewal after the member has lost its leader.
/// Returns a function that sends another renewal, and the stream of responses.
async fn renew_without_leader(
    etcd: &EtcdClient,
    stop_leader: impl FnOnce(),
) -> (impl Fn(), tonic::Streaming<etcd::LeaseKeepAliveResponse>) {
    let id = etcd.grant_lease(60).await;
    let (renewals, mut queued) = tokio::sync::mpsc::channel(1);
    let stream = require_leader(futures_util::stream::poll_fn(move |cx| queued.poll_recv(cx)));
    let renewed = etcd.lease().lease_keep_alive(stream).await.unwrap().into_inner();
    stop_leader();
    let mut maintenance = etcd::maintenance_client::MaintenanceClient::new(etcd.0.clone());
    let is_leaderless = async || maintenance.status(etcd::StatusRequest {}).await.unwrap().into_inner().leader == 0;
    eventually("the follower has no leader", TIMEOUT, is_leaderless).await;
    let renew = move || renewals.try_send(etcd::LeaseKeepAliveRequest { id }).unwrap();
    renew();
    (renew, renewed)
}

async fn assert_refused_after_a_wait<T: Debug>(what: &str, call: impl Future<Output = Result<T, tonic::Status>>) {
    let sent = Instant::now();
    assert_eq!(error_code_and_message(call.await), (Code::Unavailable, "etcdserver: no leader".to_owned()), "{what}");
    assert!(sent.elapsed() > Duration::from_millis(500), "the {what} was refused at once");
}

#[tokio::test]
async fn shared_lease_expiry_sends_delete_events_with_prev_kv() {
    let (_node, etcd) = start_node().await;
    let lease = etcd.grant_lease(2).await;
    let success = (0..50).map(|n| put_op(&format!("/registry/events/{n}"), "event", lease)).collect();
    let written = etcd.txn(etcd::TxnRequest { success, ..Default::default() }).await.unwrap();
    let mut watch = etcd.open_watch().await;
    watch.create(prefix_watch_request("/registry/events/", written.header.unwrap().revision + 1)).await;
    assert!(watch.next().await.unwrap().created);
    let mut deleted = Vec::new();
    while deleted.len() < 50 {
        deleted.extend(watch.next().await.unwrap().events);
    }
    assert!(deleted.iter().all(|event| event.r#type == 1));
    assert!(deleted.iter().all(|event| event.prev_kv.as_ref().is_some_and(|kv| &kv.value[..] == b"event")));
    let one = deleted[0].kv.as_ref().unwrap().mod_revision;
    assert!(deleted.iter().all(|event| event.kv.as_ref().unwrap().mod_revision == one), "in one revision");
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn status_reports_db_size_and_a_version_of_at_least_3_6() {
    let cluster = Cluster::start(3, &[]).await;
    for member in 0..3 {
        let etcd = EtcdClient::connect(&cluster.client_address(member)).await;
        let status = etcd.maintenance().status(etcd::StatusRequest {}).await.unwrap().into_inner();
        let version: Vec<u32> = status.version.split('.').map(|part| part.parse().unwrap()).collect();
        assert!(version.len() == 3 && version >= vec![3, 6, 0], "{}", status.version);
        assert!(status.db_size > 0 && status.leader != 0);
    }
}

type Objects = BTreeMap<bytes::Bytes, i64>;

/// An apiserver's cache, built only from one list and its watch.
struct WatchCache {
    watch: WatchStream,
    initial_objects: Objects,
    /// The revision and key of each event, and whether it is a delete.
    events: Vec<(i64, bytes::Bytes, bool)>,
    progress_revision: i64,
}

impl WatchCache {
    /// Processes watch responses until progress has reached `at_least`.
    async fn wait_for_progress(&mut self, at_least: i64) {
        while self.progress_revision < at_least {
            self.watch.request_progress().await;
            // An apiserver requests progress every 100 ms.
            let until = Instant::now() + Duration::from_millis(100);
            while Instant::now() < until && self.progress_revision < at_least {
                let left = until.saturating_duration_since(Instant::now());
                if let Ok(answer) = tokio::time::timeout(left, self.watch.next()).await {
                    self.apply_response(answer.unwrap());
                }
            }
        }
    }

    fn apply_response(&mut self, answer: etcd::WatchResponse) {
        assert!(!answer.canceled, "{answer:?}");
        if answer.events.is_empty() {
            if !answer.created {
                assert_eq!(answer.watch_id, -1, "progress that was asked for");
                self.progress_revision = self.progress_revision.max(header_revision(&answer.header));
            }
            return;
        }
        for event in answer.events {
            let kv = event.kv.unwrap();
            assert!(kv.mod_revision > self.progress_revision, "progress has overtaken an event");
            let deleted = event.r#type == i32::from(mvccpb::event::EventType::Delete);
            assert!(!deleted || event.prev_kv.is_some());
            self.events.push((kv.mod_revision, kv.key, deleted));
        }
    }

    fn objects_at(&self, revision: i64) -> Objects {
        let mut objects = self.initial_objects.clone();
        for (at, key, deleted) in self.events.iter().filter(|(at, ..)| *at <= revision) {
            if *deleted {
                assert!(objects.remove(key).is_some(), "a delete of what was not there");
            } else {
                objects.insert(key.clone(), *at);
            }
        }
        objects
    }
}

#[tokio::test]
async fn apiserver_watch_cache_matches_the_store_under_load() {
    let (_node, etcd) = start_node().await;
    simulate_apiserver(&etcd, Workload { pods: 200, empty_kinds: 99, writes: short_or_long(30, 250) }).await;
}

/// Each apiserver selects its own namespace by host name. All use the same keys, and each compacts independently.
#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn fifty_apiservers_in_separate_namespaces_stay_isolated() {
    let cluster = Cluster::start(3, &["--namespace-domain", "etcd.test"]).await;
    let http = http_client();
    for n in 0..50 {
        let made = http.post(format!("http://{}/v1/namespaces", cluster.client_address(0)));
        let made = made.body(format!(r#"{{"name":"team-{n}"}}"#)).send().await.unwrap();
        assert_eq!(made.status(), 201);
    }
    let servers = (0..50).map(|n| {
        let address = cluster.client_address(n % 3);
        async move {
            let etcd = EtcdClient::connect_with_host(&address, &format!("team-{n}.etcd.test")).await;
            // Each namespace gets different revisions and objects under the same key names.
            simulate_apiserver(&etcd, Workload { pods: 5 + n, empty_kinds: 9, writes: 10 + n }).await;
        }
    });
    join_all(servers).await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    let etcd = EtcdClient::connect(&cluster.client_address(0)).await;
    assert_eq!(etcd.range(prefix_range_request("/")).await.unwrap().count, 0, "the default one is empty");
}

#[derive(Debug, Clone, Copy)]
struct Workload {
    pods: usize,
    /// The number of resource kinds that are watched but have no objects.
    empty_kinds: usize,
    writes: usize,
}

async fn simulate_apiserver(etcd: &EtcdClient, Workload { pods, empty_kinds: kinds, writes }: Workload) {
    put_numbered_keys(etcd, "/registry/pods/", pods).await;
    let listed = etcd.range(prefix_range_request("/registry/pods/")).await.unwrap();
    let from = header_revision(&listed.header) + 1;
    let mut cache = WatchCache {
        watch: etcd.open_watch().await,
        initial_objects: listed.kvs.into_iter().map(|kv| (kv.key, kv.mod_revision)).collect(),
        events: Vec::new(),
        progress_revision: from - 1,
    };
    // Open many watches on one stream. Only the first one sees any objects.
    cache.watch.create(prefix_watch_request("/registry/pods/", from)).await;
    for n in 0..kinds {
        cache.watch.create(prefix_watch_request(&format!("/registry/kind{n}/"), from)).await;
    }
    for _ in 0..=kinds {
        let answer = cache.watch.next().await.unwrap();
        assert!(answer.created && !answer.canceled);
    }
    let writers = (0..4).map(|writer| {
        let etcd = etcd.clone();
        tokio::spawn(async move {
            let lease = etcd.grant_lease(600).await;
            for n in 0..writes {
                let event = format!("/registry/events/{writer}/{n}");
                assert!(
                    etcd.txn(txn_if_mod_revision(&event, 0, put_op(&event, "e", lease), None)).await.unwrap().succeeded
                );
                let pod = format!("/registry/pods/{:04}", (n * 7 + writer) % pods);
                let read = etcd::RangeRequest { key: to_bytes(&pod), ..Default::default() };
                let read = etcd.range(read).await.unwrap();
                let at = read.kvs.first().map_or(0, |kv| kv.mod_revision);
                let write = if n % 10 == 0 && at != 0 { delete_op(&pod) } else { put_op(&pod, "new", 0) };
                // If another writer was faster, the response holds the current object.
                let answer = etcd.txn(txn_if_mod_revision(&pod, at, write, Some(get_op(&pod)))).await.unwrap();
                assert!(answer.succeeded || answer.responses.len() == 1);
            }
        })
    });
    let writers: Vec<_> = writers.collect();
    let mut version = try_compact_as_apiserver(etcd, 0, 0).await.1;
    for round in 0..5 {
        // Simulate a consistent list from the cache: get the current revision, and wait for progress to reach it.
        let (key, _) = prefix_bounds("/registry/pods/");
        let now = header_revision(&etcd.range(etcd::RangeRequest { key, ..Default::default() }).await.unwrap().header);
        cache.wait_for_progress(now).await;
        let seen = cache.progress_revision;
        let exact =
            etcd.range(etcd::RangeRequest { revision: seen, ..prefix_range_request("/registry/pods/") }).await.unwrap();
        let objects: Objects = exact.kvs.into_iter().map(|kv| (kv.key, kv.mod_revision)).collect();
        assert_eq!(cache.objects_at(seen), objects, "round {round}: the cache at {seen} is what the store had then");
        version = try_compact_as_apiserver(etcd, version, now - 1).await.1;
    }
    for writer in writers {
        writer.await.unwrap();
    }
    let listed = etcd.range(prefix_range_request("/registry/pods/")).await.unwrap();
    cache.wait_for_progress(header_revision(&listed.header)).await;
    let objects: Objects = listed.kvs.into_iter().map(|kv| (kv.key, kv.mod_revision)).collect();
    assert_eq!(cache.objects_at(i64::MAX), objects);
    let leased = etcd::RangeRequest { count_only: true, ..prefix_range_request("/registry/events/") };
    assert_eq!(usize::try_from(etcd.range(leased).await.unwrap().count).unwrap(), 4 * writes);
}
