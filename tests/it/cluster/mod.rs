//! Clusters of real processes: what survives the loss of a member, and the changes that an operator makes.

mod joining;
mod peers;
mod replacing;
mod reports;

use crate::support::members::Cluster;
use crate::support::rest_client::{NO_ANSWER, Outcome};
use crate::support::{check_duration, eventually, http_client};
use reqwest::StatusCode;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Background writers that record the outcome of each write until they are stopped.
struct WriteLoad {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicUsize>,
    writers: Vec<tokio::task::JoinHandle<Vec<(String, Outcome, Duration)>>>,
}

impl WriteLoad {
    /// Starts one writer for each member in `through`.
    fn start(cluster: &Cluster, through: &[usize], tag: &str) -> Self {
        let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let writers = through.iter().enumerate().map(|(at, &member)| {
            let (stop, done) = (stop.clone(), done.clone());
            let (client, tag) = (cluster.client(member), format!("{tag}-{at}-{member}"));
            tokio::spawn(async move {
                let mut seen = Vec::new();
                for i in 0.. {
                    if stop.load(Ordering::SeqCst) {
                        break;
                    }
                    let key = format!("{tag}-{i}");
                    let began = Instant::now();
                    let outcome = client.put(&key, "v").await;
                    match outcome {
                        Outcome::Done => {
                            done.fetch_add(1, Ordering::SeqCst);
                        }
                        Outcome::NotDone(_) | Outcome::Unknown(_) => {
                            tokio::time::sleep(Duration::from_millis(10)).await
                        }
                    }
                    seen.push((key, outcome, began.elapsed()));
                }
                seen
            })
        });
        let writers = writers.collect();
        Self { stop, acknowledged: done, writers }
    }

    async fn wait_for_writes(&self, some: usize) {
        eventually("writes are done", TIMEOUT, async || self.acknowledged.load(Ordering::SeqCst) >= some).await;
    }

    async fn finish(self) -> Vec<(String, Outcome, Duration)> {
        self.stop.store(true, Ordering::SeqCst);
        let mut all = Vec::new();
        for writer in self.writers {
            all.extend(writer.await.unwrap());
        }
        all
    }
}

/// Checks that every acknowledged write exists, and that no write reported as not applied does.
async fn assert_outcomes_match_store(cluster: &Cluster, member: usize, writes: &[(String, Outcome, Duration)]) {
    let client = cluster.client(member);
    for (key, outcome, _) in writes {
        let there = client.read_key(key).await.is_some();
        match outcome {
            Outcome::Done => assert!(there, "{key} was acknowledged and is lost"),
            Outcome::NotDone(why) => assert!(!there, "{key} was said not to have happened ({why}), and is there"),
            Outcome::Unknown(_) => {}
        }
    }
}

fn count_outcomes(writes: &[(String, Outcome, Duration)]) -> (usize, usize, usize) {
    let done = writes.iter().filter(|(_, outcome, _)| *outcome == Outcome::Done).count();
    let unknown = writes.iter().filter(|(_, outcome, _)| matches!(outcome, Outcome::Unknown(_))).count();
    (done, unknown, writes.len() - done - unknown)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_member_serves_reads_and_writes_and_state_hashes_match() {
    let mut cluster = Cluster::start(3, &[]).await;
    for writer in 0..3 {
        let key = format!("by-{writer}");
        assert_eq!(cluster.client(writer).put(&key, "v").await, Outcome::Done);
        for reader in 0..3 {
            let answer = cluster.client(reader).request("GET", &format!("/v1/kv/{key}"), "").await;
            assert_eq!(answer.status(), StatusCode::OK, "written through {writer}, read through {reader}");
            assert_eq!(answer.headers()["tenure-served-by"], format!("n{}", reader + 1).as_str());
            assert!(answer.headers().contains_key("tenure-leader") && answer.headers().contains_key("tenure-term"));
        }
    }
    let writes = WriteLoad::start(&cluster, &[0, 0, 1, 1, 2, 2], "load");
    writes.wait_for_writes(100).await;
    let writes = writes.finish().await;
    let (done, unknown, refused) = count_outcomes(&writes);
    assert!(done > 50 && unknown == 0 && refused == 0, "{done} done, {unknown} unknown, {refused} refused");
    let revision = cluster.status(0).await["revision"].as_i64().unwrap();
    for member in 0..3 {
        let target = format!("/v1/kv/by-0?consistency=stale&min_revision={revision}");
        assert_eq!(cluster.client(member).request("GET", &target, "").await.status(), StatusCode::OK);
    }
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    // A retry with the same idempotency key is not applied again, even through another member.
    let add = |member: usize| {
        let client = cluster.client(member).with_header("idempotency-key", "one");
        async move { client.expect_status(200, "POST /v1/counters/c?add=1", "").await }
    };
    assert_eq!(add(0).await["value"], add(1).await["value"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_and_none_are_lost_when_the_leader_is_killed() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let others: Vec<usize> = (0..3).filter(|member| *member != leader).collect();
    let load = WriteLoad::start(&cluster, &others, "killed");
    load.wait_for_writes(20).await;
    cluster.kill(leader);
    load.wait_for_writes(load.acknowledged.load(Ordering::SeqCst) + 20).await;
    let writes = load.finish().await;
    let (done, unknown, refused) = count_outcomes(&writes);
    assert!(done > 20, "{done} done, {unknown} unknown, {refused} refused");
    let longest = writes.iter().map(|(_, _, took)| *took).max().unwrap();
    check_duration("the slowest write", longest, Duration::from_secs(3));
    assert_outcomes_match_store(&cluster, others[0], &writes).await;
    cluster.restart(leader).await;
    assert_outcomes_match_store(&cluster, leader, &writes).await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn graceful_leader_stop_fails_no_write_sent_to_followers() {
    // No election timeout passes before a write's deadline, so writes succeed only if the leader hands over.
    let mut cluster = Cluster::start(3, &["--election-timeout=15s..30s"]).await;
    let leader = cluster.wait_for_leader().await;
    let others: Vec<usize> = (0..3).filter(|member| *member != leader).collect();
    let load = WriteLoad::start(&cluster, &others, "planned");
    load.wait_for_writes(20).await;
    cluster.terminate(leader).await;
    load.wait_for_writes(load.acknowledged.load(Ordering::SeqCst) + 20).await;
    let writes = load.finish().await;
    let failed: Vec<_> = writes.iter().filter(|(_, outcome, _)| *outcome != Outcome::Done).collect();
    let longest = writes.iter().map(|(_, _, took)| *took).max().unwrap();
    assert!(failed.is_empty(), "{failed:?}");
    check_duration("the slowest write", longest, Duration::from_secs(1));
    cluster.restart(leader).await;
    assert_outcomes_match_store(&cluster, leader, &writes).await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn gracefully_stopping_member_never_reports_an_unknown_write_outcome() {
    const WRITERS: usize = 8;
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    for stopping in [leader, (leader + 1) % 3] {
        let load = WriteLoad::start(&cluster, &[stopping; WRITERS], &format!("stopped-{stopping}"));
        load.wait_for_writes(20 * WRITERS).await;
        cluster.terminate(stopping).await;
        let writes = load.finish().await;
        let is_in_doubt = |outcome: &Outcome| matches!(outcome, Outcome::Unknown(why) if !why.starts_with(NO_ANSWER));
        let in_doubt: Vec<_> = writes.iter().filter(|(_, outcome, _)| is_in_doubt(outcome)).collect();
        assert!(in_doubt.is_empty(), "{in_doubt:?}");
        cluster.restart(stopping).await;
        assert_outcomes_match_store(&cluster, stopping, &writes).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn leaderless_member_stops_promptly_despite_pending_requests() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let left = (leader + 1) % 3;
    cluster.terminate(leader).await;
    cluster.kill((leader + 2) % 3);
    let client = cluster.client(left);
    eventually("the lost leader is noticed", TIMEOUT, async || fetch_leader_name(&client).await.is_null()).await;
    let ask = |method: &'static str, target: &'static str| {
        let client = client.clone();
        tokio::spawn(async move { client.request(method, target, "").await })
    };
    let count_pending = async || {
        let metrics = String::from_utf8(client.get_bytes("/metrics").await).unwrap();
        let count = metrics.lines().find_map(|line| line.strip_prefix("tenure_raft_proposals_pending "));
        count.unwrap().parse::<u64>().unwrap()
    };
    // A member that has only just started may have a proposal of its own.
    let (own, asked) = (count_pending().await, Instant::now());
    let write = ask("PUT", "/v1/kv/waits?timeout=1m");
    let read = ask("GET", "/v1/kv/waits?timeout=1m&consistency=linearizable");
    eventually("the write waits", TIMEOUT, async || count_pending().await > own).await;
    let began = Instant::now();
    cluster.terminate(left).await;
    assert!(asked.elapsed() < Duration::from_secs(60), "the member stopped only when the requests timed out");
    check_duration("the stop", began.elapsed(), Duration::from_secs(5));
    for (request, applied) in [(write, Value::from("no")), (read, Value::Null)] {
        let answer = request.await.unwrap();
        assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(answer.json::<Value>().await.unwrap()["applied"], applied);
    }
    for member in 0..3 {
        cluster.launch(member);
    }
    cluster.wait_until_ready(&[0, 1, 2]).await;
    assert_eq!(cluster.client(left).read_key("waits").await, None);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_paused_serves_no_stale_linearizable_read() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let other = (leader + 1) % 3;
    assert_eq!(cluster.client(leader).put("k", "old").await, Outcome::Done);
    cluster.pause(leader);
    let began = Instant::now();
    while cluster.client(other).put("k", "new").await != Outcome::Done {
        assert!(began.elapsed() < TIMEOUT, "no new leader");
    }
    // Send the reads before the old leader resumes.
    let client = cluster.client(leader);
    let reads: Vec<_> = (0..20)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move { client.read_key("k").await })
        })
        .collect();
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.resume(leader);
    for read in reads {
        let value = read.await.unwrap();
        assert!(value.is_none() || value.as_deref() == Some("new"), "a stale read: {value:?}");
    }
    let after = cluster.client(leader);
    eventually("the paused member reads again", TIMEOUT, async || after.read_key("k").await.as_deref() == Some("new"))
        .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn follower_without_quorum_rejects_writes_and_names_missing_members() {
    check_survivor_without_quorum(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn leader_without_quorum_rejects_writes_and_names_missing_members() {
    check_survivor_without_quorum(0).await;
}

/// Kills all members but one. The survivor is `behind` positions after the leader, so 0 is the leader itself.
async fn check_survivor_without_quorum(behind: usize) {
    let mut cluster = Cluster::start(3, &[]).await;
    assert_eq!(cluster.client(0).put("before", "v").await, Outcome::Done);
    let leader = cluster.wait_for_leader().await;
    let left = (leader + behind) % 3;
    for member in (0..3).filter(|member| *member != left) {
        cluster.kill(member);
    }
    let client = cluster.client(left);
    eventually("the lost leader is noticed", TIMEOUT, async || fetch_leader_name(&client).await.is_null()).await;
    eventually("the metrics say so", TIMEOUT, async || {
        let metrics = String::from_utf8(client.get_bytes("/metrics").await).unwrap();
        metrics.contains("\ntenure_raft_has_leader 0") && metrics.contains("\ntenure_raft_is_leader 0")
    })
    .await;
    let own: Value =
        client.request("GET", &format!("/v1/cluster/members/n{}", left + 1), "").await.json().await.unwrap();
    assert_eq!(own["state"], "candidate");
    let killed = (0..3).filter(|member| *member != left).map(|member| format!("n{}", member + 1)).collect::<Vec<_>>();
    eventually("it says who is missing", TIMEOUT, async || {
        let status: Value = client.request("GET", "/v1/status", "").await.json().await.unwrap();
        status["missing"] == json!(killed)
    })
    .await;
    let missing = format!("\"missing\":\"{}\"", killed.join(", "));
    eventually("the log names them", TIMEOUT, async || cluster.log(left).contains(&missing)).await;
    let refused = client.request("PUT", "/v1/kv/lost?timeout=1s", "v").await;
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    let problem: Value = refused.json().await.unwrap();
    assert_eq!((&problem["code"], &problem["applied"]), (&"no-leader".into(), &"no".into()), "{problem}");
    assert!(problem["detail"].as_str().unwrap().ends_with(&killed.join(", ")), "{problem}");
    let read = client.request("GET", "/v1/kv/before?timeout=1s", "").await;
    assert!(!read.status().is_success(), "a linearizable read without a majority");
    let stale = client.request("GET", "/v1/kv/before?consistency=stale", "").await;
    assert_eq!((stale.status(), stale.headers().get("tenure-leader")), (StatusCode::OK, None));
    let bound = client.request("GET", "/v1/kv/before?consistency=stale&max_staleness=10ms&timeout=1s", "").await;
    assert_eq!(bound.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(bound.json::<Value>().await.unwrap()["code"], "too-stale");
    for member in (0..3).filter(|member| *member != left) {
        cluster.launch(member);
    }
    cluster.wait_until_ready(&[0, 1, 2]).await;
    assert_eq!(client.read_key("before").await.as_deref(), Some("v"));
    assert_eq!(client.read_key("lost").await, None);
    eventually("the quorum is told", TIMEOUT, async || cluster.log(left).contains("has a quorum again")).await;
    cluster.stop().await;
}

async fn fetch_leader_name(client: &crate::support::rest_client::Api) -> Value {
    client.request("GET", "/v1/status", "").await.json::<Value>().await.unwrap()["leader"].clone()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn one_member_grows_to_three_without_a_failed_write_and_shrinks_again() {
    let mut cluster = Cluster::start(1, &[]).await;
    let load = WriteLoad::start(&cluster, &[0, 0], "grown");
    for _ in 0..2 {
        let member = cluster.join_new_member().await;
        let promoted = format!("/v1/cluster/members/n{}/promote?wait=30s", member + 1);
        let answer = cluster.client(0).request("POST", &promoted, "").await;
        assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
    }
    load.wait_for_writes(load.acknowledged.load(Ordering::SeqCst) + 51).await;
    let writes = load.finish().await;
    let failed: Vec<_> = writes.iter().filter(|(_, outcome, _)| *outcome != Outcome::Done).collect();
    assert!(failed.is_empty() && writes.len() > 50, "{failed:?} of {}", writes.len());
    let seen: Value = cluster.client(2).request("GET", "/v1/cluster", "").await.json().await.unwrap();
    assert_eq!((&seen["quorum"], &seen["tolerates"], &seen["healthy"]), (&2.into(), &1.into(), &true.into()), "{seen}");
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    // The cluster survives the loss of the first member, because the others have all the data.
    cluster.kill(0);
    assert_outcomes_match_store(&cluster, 1, &writes).await;
    cluster.restart(0).await;
    // The leader itself is removed, through another member.
    let leader = cluster.wait_for_leader().await;
    let other = (leader + 1) % 3;
    let removed = format!("/v1/cluster/members/n{}", leader + 1);
    let answer = cluster.client(other).request("DELETE", &removed, "").await;
    assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
    assert_eq!(cluster.client(other).put("after", "v").await, Outcome::Done);
    let why = cluster.wait_for_exit_and_read_log(leader).await;
    assert!(why.contains("was removed from its cluster"), "{why}");
    let seen: Value = cluster.client(other).request("GET", "/v1/cluster/members", "").await.json().await.unwrap();
    assert_eq!(seen["members"].as_array().unwrap().len(), 2, "{seen}");
    // With one of two members down, the other cannot be removed: the cluster could not continue.
    let last = (leader + 2) % 3;
    cluster.kill(last);
    eventually("its silence is noticed", TIMEOUT, async || {
        let target = format!("/v1/cluster/members/n{}?timeout=2s", other + 1);
        let answer = cluster.client(other).request("DELETE", &target, "").await;
        !answer.status().is_success()
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_member_catches_up_by_snapshot_and_replaces_a_lost_member() {
    let mut cluster = Cluster::start(3, &["--snapshot-bytes", "32KiB"]).await;
    let value = "x".repeat(4096);
    for i in 0..60 {
        assert_eq!(cluster.client(i % 3).put(&format!("k{i}"), &value).await, Outcome::Done);
    }
    // A wiped member must not come back under its name.
    let leader = cluster.wait_for_leader().await;
    let lost = (leader + 1) % 3;
    cluster.kill(lost);
    cluster.delete_data_dir(lost);
    cluster.launch(lost);
    let why = cluster.wait_for_exit_and_read_log(lost).await;
    assert!(why.contains("lost its disk") || why.contains("has lost"), "{why}");
    let newcomer = cluster.join_new_member().await;
    let status = cluster.status(newcomer).await;
    assert_eq!(status["learner"], true, "{status}");
    eventually("the newcomer has it all", TIMEOUT, async || {
        cluster.client(newcomer).request("GET", "/v1/kv/k59?consistency=stale", "").await.status() == StatusCode::OK
    })
    .await;
    let target = format!("/v1/cluster/members/n{}/replace", lost + 1);
    let body = format!(r#"{{"name":"n{}","peer_url":"{}"}}"#, newcomer + 1, cluster.peer_url(newcomer));
    let answer = cluster.client(leader).request("POST", &target, &body).await;
    assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
    let seen: Value = cluster.client(newcomer).request("GET", "/v1/cluster", "").await.json().await.unwrap();
    assert_eq!((&seen["quorum"], &seen["healthy"]), (&2.into(), &true.into()), "{seen}");
    let rest: Vec<usize> = (0..4).filter(|member| *member != lost).collect();
    cluster.assert_same_state_hash(&rest).await;
    // With the new member, the cluster can again survive the loss of one member.
    cluster.kill(leader);
    assert_eq!(cluster.client(newcomer).put("after", "v").await, Outcome::Done);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn leadership_transfers_to_the_requested_member() {
    let mut cluster = Cluster::start(3, &[]).await;
    for to in [1, 2, 0] {
        let answer = cluster.client(0).request("POST", &format!("/v1/cluster/leader?to=n{}", to + 1), "").await;
        assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
        assert_eq!(cluster.wait_for_leader().await, to);
        assert_eq!(cluster.client(to).put("k", "v").await, Outcome::Done);
    }
    let unknown = cluster.client(0).request("POST", "/v1/cluster/leader?to=n9", "").await;
    assert_eq!(unknown.status(), StatusCode::NOT_FOUND);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn members_bootstrap_a_cluster_from_one_seed_address() {
    let mut cluster = Cluster::start_with_bootstrap_expect(3).await;
    for member in 0..3 {
        assert_eq!(cluster.client(member).put(&format!("k{member}"), "v").await, Outcome::Done);
    }
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn peer_port_rejects_clients_garbage_and_foreign_members() {
    let mut cluster = Cluster::start(3, &[]).await;
    let http = http_client();
    let answer = http.get(format!("{}/v1/kv/a", cluster.peer_url(0))).send().await.unwrap();
    assert_eq!(answer.status(), StatusCode::MISDIRECTED_REQUEST);
    assert!(answer.text().await.unwrap().contains("--listen-client"));
    eventually("a line says what to correct", TIMEOUT, async || cluster.log(0).contains("peer port")).await;
    // Garbage, or a frame that declares an oversized length, closes only its own connection.
    for bytes in [&b"\x00\x01\x02garbage\r\n\r\n"[..], b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\xff\xff\xff"] {
        cluster.send_raw_to_peer_port(0, bytes).await;
    }
    assert_eq!(cluster.client(0).put("a", "v").await, Outcome::Done);
    // A member of another cluster is not allowed to join.
    let mut other = Cluster::start(1, &[]).await;
    let stranger = other.restart_first_with_join(&cluster.peer_url(1)).await;
    assert!(stranger.is_err(), "a member of one cluster was taken into another");
    other.stop().await;
    cluster.stop().await;
}
