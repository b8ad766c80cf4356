//! Puts each line of the table in `docs/internals/memory.md` at ten times its share, on a member with 256 MiB, while
//! another client writes. The member must stay below its limit, take that client's writes, and get its memory back.
//! The bystanders must lose nothing.

mod bystanders;
mod clients;
mod parsing;
mod replies;
mod served;

use crate::support::grpc::{EtcdClient, etcd, prefix_range_request, prefix_watch_request, put_op, to_request_op};
use crate::support::members::Cluster;
use crate::support::rest_client::Api;
use crate::support::{Node, TempDataDir, eventually};
use bystanders::{Bystanders, TTL_SECONDS, run_doctor, write_mark};
use clients::{Call, Stalled, encode_frame, format_request, stall_over_grpc, stall_over_http_1};
use futures_util::future::{LocalBoxFuture, join_all};
use hyper::body::Bytes;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tenure_test_support::http::Client;

const MIB: u64 = 1 << 20;
const LIMIT: [&str; 2] = ["--memory-limit", "256MiB"];
/// Above this, the member refuses writes.
const USED_BYTES_MAX: u64 = 256 * MIB / 100 * 85;
/// What may stay after the clients have gone: the caches that they have filled.
const KEPT_BYTES_MAX: u64 = 56 * MIB;
const TIMEOUT: Duration = Duration::from_secs(60);
const VALUE_BYTES: usize = 1_000_000;
/// While a test opens ten thousand connections, others take many times as long to connect.
static MANY_CONNECTIONS: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Measures a member's memory as it does itself.
fn read_used_bytes(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("VIOLATION: the member has died");
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() * 1024 + 32 * MIB
}

/// A member under test.
struct Member {
    address: String,
    pid: u32,
    namespace: Option<&'static str>,
    bystanders: Option<Bystanders>,
}

impl Member {
    fn new(address: String, pid: u32, namespace: Option<&'static str>) -> Self {
        let files = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).unwrap();
        Self { address, pid, namespace, bystanders: None }
    }

    fn from_node(node: &Node) -> Self {
        Self::new(node.address().to_owned(), node.pid(), None)
    }

    fn with_bystanders(self) -> Self {
        Self { bystanders: Some(Bystanders::start(&self)), ..self }
    }

    fn client(&self) -> Client {
        Client::new(self.address.parse().unwrap(), TIMEOUT).in_namespace(self.namespace)
    }

    fn put_values(&self, prefix: &str, count: usize, bytes: usize) {
        let (mut client, value) = (self.client(), vec![0xfe; bytes]);
        for number in 0..count {
            let answer = client.request("PUT", &format!("/v1/kv/{prefix}{number}?timeout=60s"), &[], &value).unwrap();
            assert!(answer.status < 300, "VIOLATION: a write is refused: {}", answer.text());
        }
    }

    /// Runs `load`, which returns what it keeps open, while another client writes values of `written_bytes`. Returns the
    /// member's peak.
    #[expect(clippy::print_stderr, reason = "the figures show how much room the shares leave")]
    async fn stay_below_limit<T>(&self, line: &str, written_bytes: usize, load: impl Future<Output = T>) -> u64 {
        let (before, pid, mut client) = (read_used_bytes(self.pid), self.pid, self.client());
        let (is_over, peak) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let meter = std::thread::spawn({
            let (is_over, peak) = (is_over.clone(), peak.clone());
            move || {
                while !is_over.load(Relaxed) {
                    peak.fetch_max(read_used_bytes(pid), Relaxed);
                    std::thread::sleep(Duration::from_millis(5));
                }
            }
        });
        let writer = std::thread::spawn({
            let is_over = is_over.clone();
            move || {
                while !is_over.load(Relaxed) {
                    let answer = client.request("PUT", "/v1/kv/probe?timeout=60s", &[], &vec![b'v'; written_bytes]);
                    answer
                        .map_err(|error| format!("{error:?}"))
                        .and_then(|answer| (answer.status < 300).then_some(()).ok_or(answer.text()))?;
                    std::thread::sleep(Duration::from_millis(50));
                }
                Ok::<_, String>(())
            }
        });
        let held = load.await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        if let Some(bystanders) = &self.bystanders {
            bystanders.assert_leases_are_renewed(self);
            bystanders.assert_watch_is_complete(self);
            run_doctor(self);
        }
        is_over.store(true, Relaxed);
        let (written, measured) = tokio::task::block_in_place(|| (writer.join().unwrap(), meter.join()));
        drop(held);
        let peak = peak.load(Relaxed);
        eprintln!("{line}: from {} to at most {} MiB", before / MIB, peak / MIB);
        assert!(measured.is_ok() && peak < USED_BYTES_MAX, "VIOLATION: {line} take {} MiB", peak / MIB);
        assert_eq!(written, Ok(()), "VIOLATION: a write fails beside {line}");
        peak
    }

    /// Like `stay_below_limit`, for memory that must come back.
    async fn survive<T>(&self, line: &str, written_bytes: usize, load: impl Future<Output = T>) {
        let (pid, before) = (self.pid, read_used_bytes(self.pid));
        let peak = self.stay_below_limit(line, written_bytes, load).await;
        let what = format!("the memory of {line} comes back");
        eventually(&what, TIMEOUT, async || {
            read_used_bytes(pid) < before + KEPT_BYTES_MAX.min((peak.max(before) - before) / 2 + 16 * MIB)
        })
        .await;
        // The allocator returns freed memory a second or two late, and it would count towards the next load's peak.
        eventually("the memory stops falling", TIMEOUT, async || {
            let earlier = read_used_bytes(pid);
            tokio::time::sleep(Duration::from_secs(2)).await;
            read_used_bytes(pid) + MIB > earlier
        })
        .await;
    }

    /// Like `survive`, for clients of which some must be refused.
    async fn refuse(&self, line: &str, written_bytes: usize, load: impl Future<Output = Stalled>) {
        let count_refusals = || {
            let page = self.client().get("/metrics").unwrap().text();
            page.lines().find(|line| line.starts_with("tenure_admission_refused_total")).unwrap().to_owned()
        };
        let load = async {
            let (before, stalled) = (count_refusals(), load.await);
            // The clients wait only briefly for a response, so a late refusal shows only in the metric.
            eventually(&format!("{line} reach their share"), TIMEOUT, async || {
                stalled.refused > 0 || count_refusals() != before
            })
            .await;
            stalled
        };
        self.survive(line, written_bytes, load).await;
    }
}

fn encode_watch(prefix: &str, start_revision: i64) -> Bytes {
    let create = etcd::watch_request::RequestUnion::CreateRequest(prefix_watch_request(prefix, start_revision));
    encode_frame(&etcd::WatchRequest { request_union: Some(create) })
}

fn call_watch(body: Bytes) -> Call {
    Call { path: "/etcdserverpb.Watch/Watch", body, ends: false }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn store_of_four_times_the_limit_can_be_read_in_every_way() {
    let node = Node::start_with(&TempDataDir::new(), &LIMIT).await;
    let (member, values) = (Member::from_node(&node).with_bystanders(), 1_075);
    member.put_values("big/", values, VALUE_BYTES);
    let export = async {
        let request = reqwest::Client::new().get(format!("{}/v1/kv?prefix=big/", node.url()));
        let (mut response, mut lines) = (request.header("accept", "application/x-ndjson").send().await.unwrap(), 0);
        while let Some(chunk) = response.chunk().await.unwrap() {
            lines += chunk.iter().filter(|byte| **byte == b'\n').count();
        }
        assert_eq!(lines, values);
    };
    member.survive("an export", 100_000, export).await;

    let (etcd, all) = (EtcdClient::connect(node.address()).await, prefix_range_request("big/"));
    let descending = etcd::RangeRequest { sort_order: 2, ..all.clone() };
    let by_value = etcd::RangeRequest { sort_order: 1, sort_target: 4, limit: 1, ..all.clone() };
    let large_replies = async {
        for range in [&all, &descending] {
            let reply = etcd.kv().max_decoding_message_size(usize::MAX).range(range.clone()).await;
            assert_eq!(reply.unwrap().into_inner().kvs.len(), values);
        }
        let mut refusals = vec![etcd.range(by_value.clone()).await.err()];
        for range in [&all, &descending, &by_value] {
            let success = vec![to_request_op(etcd::request_op::Request::RequestRange(range.clone()))];
            refusals.push(etcd.txn(etcd::TxnRequest { success, ..Default::default() }).await.err());
        }
        for refusal in refusals {
            assert!(refusal.expect("it is refused").message().contains("raise the member's memory limit"));
        }
        assert_eq!(etcd.range(etcd::RangeRequest { limit: 3, ..descending }).await.unwrap().kvs.len(), 3);
        let deleted = member.client().request("DELETE", "/v1/kv?prefix=big/&prev", &[], b"").unwrap();
        assert_eq!(deleted.error_code(), "memory-full");
        // A plan does not hold the values that it would delete.
        let reverted = member.client().request("POST", "/v1/revert?prefix=big/&to=1&dry_run", &[], b"").unwrap();
        assert_eq!(reverted.json()["deleted"], values);
    };
    member.survive("large replies", 100_000, large_replies).await;

    let address = node.address();
    // The kernel takes the first megabytes of each response.
    for (line, target) in [("pages", "/v1/kv?prefix=big/"), ("long polls", "/v1/watch?prefix=big/&after=1&wait=1s")] {
        member
            .refuse(line, 100_000, stall_over_http_1(address, 100, &format_request(&format!("GET {target}"), "")))
            .await;
    }
    let body = encode_frame(&etcd::RangeRequest { limit: 2, ..all });
    let range = Call { path: "/etcdserverpb.KV/Range", body, ends: true };
    member.refuse("ranges", 100_000, stall_over_grpc(address, 4, 50, &range)).await;
    let read_first = to_request_op(etcd::request_op::Request::RequestRange(etcd::RangeRequest {
        key: "big/0".into(),
        ..Default::default()
    }));
    let body =
        encode_frame(&etcd::TxnRequest { success: vec![put_op("other", "v", 0), read_first], ..Default::default() });
    let write = Call { path: "/etcdserverpb.KV/Txn", body, ends: true };
    member.refuse("small writes with large replies", 100_000, stall_over_grpc(address, 12, 50, &write)).await;
    let from_history = format_request("GET /v1/watch?prefix=big/&after=1", "");
    member.survive("watches that catch up", 100_000, stall_over_http_1(address, 300, &from_history)).await;
    let listing = format_request("GET /v1/watch?prefix=big/&initial", "");
    member.survive("watches that list", 100_000, stall_over_http_1(address, 300, &listing)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn member_survives_ten_times_its_connections_and_requests() {
    let _alone = MANY_CONNECTIONS.lock().await;
    let node = Node::start_with(&TempDataDir::new(), &LIMIT).await;
    let (member, address) = (Member::from_node(&node).with_bystanders(), node.address());
    member.survive("idle connections", 100_000, stall_over_http_1(address, 16_400, b"")).await;
    for (line, request) in [
        ("watches", "GET /v1/watch?prefix=quiet/"),
        ("waiting reads", "GET /v1/kv/missing?wait=10m"),
        ("waiters for a lock", "POST /v1/locks/l?ttl=10m&wait=10m"),
    ] {
        let load = async {
            let stalled = stall_over_http_1(address, 11_700, &format_request(request, "")).await;
            let renewed = member.client().request("PUT", "/v1/locks/held/claims/h?ttl=10m&wait=0s", &[], b"").unwrap();
            assert!(renewed.status < 300, "VIOLATION: a lock cannot be renewed beside {line}");
            stalled
        };
        member.refuse(line, 100_000, load).await;
    }
    let one_watch = call_watch(encode_watch("quiet/", 0));
    member.refuse("streams", 100_000, stall_over_grpc(address, 40, 250, &one_watch)).await;
    let many_watches = call_watch(encode_watch("quiet/", 0).repeat(1_500).into());
    member.survive("watches on streams", 100_000, stall_over_grpc(address, 55, 1, &many_watches)).await;
    // What each load leaves must not add up, as it would if idle workers kept their pages.
    let kept = read_used_bytes(member.pid) / MIB;
    assert!(kept < 128, "VIOLATION: {kept} MiB stay in use after the clients have gone");
    let unfinished = Call { path: "/etcdserverpb.KV/Put", body: Bytes::from_static(b"\0\0\0\0\x09"), ends: false };
    member.refuse("open requests", 100_000, stall_over_grpc(address, 144, 250, &unfinished)).await;

    // Large uploads share their budget with all large writes.
    let upload = format_request("PUT /v1/kv/upload", &"v".repeat(VALUE_BYTES));
    member.refuse("uploads", 100, stall_over_http_1(address, 400, &upload[..upload.len() - 1])).await;
    let put =
        encode_frame(&etcd::PutRequest { key: "k".into(), value: vec![0; VALUE_BYTES].into(), ..Default::default() });
    let upload = Call { body: put.slice(..put.len() - 1), ..unfinished };
    member.refuse("uploads over gRPC", 100, stall_over_grpc(address, 40, 10, &upload)).await;
}

/// The overload takes its places while the bystanders are paused, so they have to get in last.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn bystanders_come_back_to_a_member_that_is_overloaded_after_its_restart() {
    let _alone = MANY_CONNECTIONS.lock().await;
    let mut cluster = Cluster::start(1, &LIMIT).await;
    let mut member = Member::new(cluster.client_address(0), cluster.pid(0), None);
    member.put_values("big/", 8, VALUE_BYTES);
    let (bystanders, address) = (Bystanders::start(&member), &member.address.clone());
    let [watch, page] = ["GET /v1/watch?prefix=quiet/", "GET /v1/kv?prefix=big/"].map(|line| format_request(line, ""));
    let unfinished = Call { path: "/etcdserverpb.KV/Put", body: Bytes::from_static(b"\0\0\0\0\x09"), ends: false };
    let loads: [(&str, LocalBoxFuture<'_, Stalled>); 3] = [
        ("watches", Box::pin(stall_over_http_1(address, 6_500, &watch))),
        ("pages", Box::pin(stall_over_http_1(address, 40, &page))),
        ("open requests", Box::pin(stall_over_grpc(address, 20, 250, &unfinished))),
    ];
    for (line, load) in loads {
        bystanders.signal(Signal::STOP);
        let paused_at = Instant::now();
        cluster.kill(0);
        cluster.restart(0).await;
        member.pid = cluster.pid(0);
        let load = async {
            let stalled = load.await;
            write_mark(&member);
            let pause = paused_at.elapsed();
            assert!(pause.as_secs() < u64::from(TTL_SECONDS) * 2 / 3, "the test paused the bystanders for {pause:?}");
            bystanders.signal(Signal::CONT);
            bystanders.assert_leases_are_renewed(&member);
            assert!(run_doctor(&member).contains(&"refused".to_owned()), "doctor does not report the {line}");
            stalled
        };
        member.stay_below_limit(line, 100_000, load).await;
        // A watch may have to wait for room, but misses nothing.
        bystanders.assert_watch_is_complete(&member);
        bystanders.assert_leases_are_renewed(&member);
    }
}

/// Writes more than the kernel buffers for stalled watchers, and checks that one that reads gets every value.
async fn write_to_stalled_watchers(member: &Member, stalled: Stalled) -> Stalled {
    let query = member.namespace.map(|name| format!("&ns={name}")).unwrap_or_default();
    let (mut after, mut events) = (member.client().get("/v1/kv?prefix=app/").unwrap().revision(), 0);
    tokio::task::block_in_place(|| member.put_values("app/", 8, 700_000));
    eventually("a watcher that reads gets all events", TIMEOUT, async || {
        let url = format!("http://{}/v1/watch?prefix=app/&after={after}&wait=30s{query}", member.address);
        let polled: serde_json::Value = reqwest::get(url).await.unwrap().json().await.unwrap();
        after = polled["revision"].as_i64().filter(|_| polled["events"].is_array()).unwrap_or(after);
        events += polled["events"].as_array().map_or(0, Vec::len);
        events == 8
    })
    .await;
    stalled
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn member_survives_watchers_that_stop_reading() {
    let node = Node::start_with(&TempDataDir::new(), &LIMIT).await;
    let (member, address) = (Member::from_node(&node).with_bystanders(), node.address());
    // `app/` and `app0` in base64.
    let create = r#"{"create_request":{"key":"YXBwLw==","range_end":"YXBwMA=="}}"#;
    for (line, request) in [
        ("watchers", format_request("GET /v1/watch?prefix=app/", "")),
        ("the gateway's watchers", format_request("POST /v3/watch", create)),
    ] {
        let load = async { write_to_stalled_watchers(&member, stall_over_http_1(address, 300, &request).await).await };
        member.survive(line, 100_000, load).await;
    }
    let watch = call_watch(encode_watch("app/", 0));
    let load = async { write_to_stalled_watchers(&member, stall_over_grpc(address, 300, 1, &watch).await).await };
    member.survive("etcd's watchers", 100_000, load).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn member_survives_many_plans_and_schemas() {
    let node = Node::start_with(&TempDataDir::new(), &LIMIT).await;
    let (member, api) = (Member::from_node(&node).with_bystanders(), Api::new(node.address()));
    member.put_values("plan/", 8, VALUE_BYTES);
    let items =
        |count: usize| (0..count).map(|at| json!({"key": format!("plan/{at}"), "value": "v"})).collect::<Vec<_>>();
    let [small, huge] = [8, 450_000].map(|count| json!({"prefix": "plan/", "items": items(count)}).to_string());
    let plans = async {
        let statuses =
            join_all((0..20).map(async |_| api.send("POST /v1/apply?plan_only&timeout=60s", &small).await.0)).await;
        assert!(statuses.contains(&200) && statuses.iter().all(|status| [200, 429].contains(status)), "{statuses:?}");
        api.expect_problem((507, "memory-full"), "POST /v1/apply?plan_only", &huge).await;
    };
    member.survive("plans", 100, plans).await;
    let unread = format_request("POST /v1/apply?plan_only&timeout=20s", &small);
    member.refuse("unread plans", 100, stall_over_http_1(node.address(), 40, &unread)).await;

    let build_apply = |number: usize| {
        let rule =
            |at| (format!("p{at}"), json!({"type": "string", "pattern": format!("^[a-z]{{1,{}}}{number}$", 20 + at)}));
        let schema = json!({"properties": (0..100).map(rule).collect::<serde_json::Map<_, _>>()}).to_string();
        let items = (0..5_000).map(|at| json!({"key": format!("app/k{at}"), "value": "v".repeat(100)}));
        (
            format!("team{number}"),
            json!({"prefix": "app/", "schema": schema, "items": items.collect::<Vec<_>>()}).to_string(),
        )
    };
    let applies: Vec<_> = (0..40).map(build_apply).collect();
    let check = async |(name, apply): &(String, String)| {
        api.expect_status(201, "POST /v1/namespaces?timeout=60s", &json!({"name": name}).to_string()).await;
        let request = format!("POST /v1/apply?plan_only&timeout=60s&ns={name}");
        eventually("the plan is checked", 5 * TIMEOUT, async || api.send(&request, apply).await.0 == 200).await;
    };
    member.survive("schemas", 100, join_all(applies.iter().map(check))).await;
}

/// Starts two members. The second holds each namespace in a group of its own, so the first relays their requests.
async fn start_relay_and_holder(namespaces: &[&str]) -> Cluster {
    let cluster = crate::groups::start_two_members(&LIMIT, &[]).await;
    let api = Api::new(&cluster.client_address(0));
    for name in namespaces {
        let group = crate::groups::add_group(&api, &["n2"]).await;
        crate::groups::create_namespace(&api, name, Some(group)).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn members_survive_eight_groups_and_relayed_watchers() {
    const NAMESPACES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let cluster = start_relay_and_holder(&NAMESPACES).await;
    let select = |at, name| Member::new(cluster.client_address(at), cluster.pid(at), Some(name));
    let fill = async { NAMESPACES.into_iter().for_each(|name| select(1, name).put_values("big/", 400, 100_000)) };
    // What a group has of its own is caches, which stay full.
    select(1, "a").stay_below_limit("eight groups", 100_000, fill).await;

    let (relay, watch) = (select(0, "a"), format_request("GET /v1/watch?prefix=app/&ns=a", ""));
    let load = async { write_to_stalled_watchers(&relay, stall_over_http_1(&relay.address, 300, &watch).await).await };
    select(1, "b")
        .survive("relayed watchers, on the holder", 100_000, relay.survive("relayed watchers", 100_000, load))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn stalled_relayed_watchers_give_up_their_buffers() {
    let cluster = start_relay_and_holder(&["a"]).await;
    let relay = Member::new(cluster.client_address(0), cluster.pid(0), Some("a"));
    // Twenty watchers use up the memory for unread events. With hundreds, most would time out while waiting for it.
    let stalled = stall_over_http_1(&relay.address, 20, &format_request("GET /v1/watch?prefix=app/&ns=a", "")).await;
    let stalled = write_to_stalled_watchers(&relay, stalled).await;
    // The first writes have filled the sockets of the stalled watchers, so each now holds a buffer on the member.
    write_to_stalled_watchers(&relay, stalled).await;
}
