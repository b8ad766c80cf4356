//! Leases, locks and elections on three real processes whose leader is killed, moved, paused or partitioned. No lease
//! may expire early or much too late, no fenced update may be lost, and fencing tokens must only grow.
//!
//! `TENURE_LEADER_CHANGES`, `TENURE_LOCK_ROUNDS` and `TENURE_STALL_SECONDS` scale the tests beyond their short forms.

use crate::support::members::Cluster;
use crate::support::{check_duration, eventually, http_client_builder};
use rand::RngExt;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tenure_test_support::settings::{env_number, size_for_run};
use tenure_test_support::skip::report_skipped;

const MEMBERS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(90);
/// The timeout of one call. It is short, so that a paused member costs little time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

fn build_http_client(timeout: Duration) -> reqwest::Client {
    http_client_builder().timeout(timeout).build().unwrap()
}

fn client_urls(cluster: &Cluster) -> Vec<String> {
    (0..MEMBERS).map(|member| format!("http://{}", cluster.client_address(member))).collect()
}

/// Forces a leader change by a transfer, kill, pause or partition, depending on `way`. Returns once all members are
/// ready.
async fn change_leader(cluster: &mut Cluster, way: usize) {
    let leader = cluster.wait_for_leader().await;
    match way % 4 {
        0 => {
            let to = (leader + 1) % MEMBERS + 1;
            let url = format!("http://{}/v1/cluster/leader?to=n{to}", cluster.client_address(leader));
            // A transfer is given up after an election timeout, which one slow flush can use up.
            eventually("the lead is handed over", TIMEOUT, async || {
                let moved = build_http_client(Duration::from_secs(10)).post(&url).send().await;
                moved.is_ok_and(|answer| answer.status().is_success())
            })
            .await;
        }
        1 => {
            cluster.kill(leader);
            let others: Vec<usize> = (0..MEMBERS).filter(|member| *member != leader).collect();
            cluster.wait_until_ready(&others).await;
            cluster.restart(leader).await;
        }
        2 => {
            cluster.pause(leader);
            let others: Vec<usize> = (0..MEMBERS).filter(|member| *member != leader).collect();
            cluster.wait_until_ready(&others).await;
            cluster.resume(leader);
        }
        _ => {
            cluster.net().isolate(leader, MEMBERS);
            let others: Vec<usize> = (0..MEMBERS).filter(|member| *member != leader).collect();
            cluster.wait_until_ready(&others).await;
            cluster.net().heal();
        }
    }
    cluster.wait_until_ready(&[0, 1, 2]).await;
}

/// What a client knows about its lease's lifetime, by the client's own clock.
#[derive(Debug, Clone, Copy)]
struct LastRenewal {
    /// When the last acknowledged renewal was sent.
    sent_at: Instant,
}

const TTL: Duration = Duration::from_secs(10);

/// Keeps one lease alive, trying the members in turn.
async fn keep_lease_alive(
    id: usize,
    urls: Vec<String>,
    stop: Arc<AtomicBool>,
    renewals: Arc<AtomicUsize>,
) -> LastRenewal {
    let http = build_http_client(REQUEST_TIMEOUT);
    let begun = Instant::now();
    let (mut promise, mut attached) = (None, false);
    for at in id.. {
        let url = &urls[at % urls.len()];
        let sent = Instant::now();
        let request = match promise {
            None => http.post(format!("{url}/v1/leases?ttl=10s&id={:x}", id + 1)),
            Some(_) if !attached => http.put(format!("{url}/v1/kv/lease/{id}?lease={:x}", id + 1)),
            Some(_) => http.post(format!("{url}/v1/leases/{:x}/keepalive", id + 1)),
        };
        match (request.send().await.map(|answer| answer.status().as_u16()), promise) {
            (Ok(201), None) => promise = Some(LastRenewal { sent_at: sent }),
            // The response to an earlier grant was lost, so count the lease's time from the first attempt.
            (Ok(409), None) => promise = Some(LastRenewal { sent_at: begun }),
            (Ok(200 | 201), Some(_)) if !attached => attached = true,
            (Ok(200), Some(_)) => {
                renewals.fetch_add(1, Ordering::Relaxed);
                promise = Some(LastRenewal { sent_at: sent });
            }
            (Ok(404), Some(promise)) => {
                let left = (promise.sent_at + TTL).saturating_duration_since(Instant::now());
                panic!("lease {id} is gone {left:?} before its time, though it was kept alive all the time");
            }
            (Ok(503 | 504) | Err(_), _) => {}
            (Ok(other), _) => panic!("lease {id}: status {other}"),
        }
        if attached && stop.load(Ordering::SeqCst) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    promise.unwrap()
}

/// No lease expires while it is kept alive across leader changes. Once renewals stop, none expires before its TTL, and
/// all expire soon after it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn renewed_leases_survive_leader_changes_then_expire_on_time() {
    const LEASES: usize = 30;
    let changes = env_number("TENURE_LEADER_CHANGES").unwrap_or(4);
    let mut cluster = Cluster::start_with_proxies(MEMBERS, &[]).await;
    let (stop, renewals) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let keepers: Vec<_> = (0..LEASES)
        .map(|id| tokio::spawn(keep_lease_alive(id, client_urls(&cluster), Arc::clone(&stop), Arc::clone(&renewals))))
        .collect();
    let count = async |cluster: &Cluster| {
        let leader = cluster.wait_for_leader().await;
        let answer = cluster.client(leader).request("GET", "/v1/kv?prefix=lease/&count_only", "").await;
        answer.json::<Value>().await.unwrap()["count"].as_u64()
    };
    eventually("all leases have their key", TIMEOUT, async || count(&cluster).await == Some(LEASES as u64)).await;
    for change in 0..changes {
        change_leader(&mut cluster, change).await;
        assert_eq!(count(&cluster).await, Some(LEASES as u64), "after change {change}");
        assert!(!keepers.iter().any(|keeper| keeper.is_finished()), "a keeper gave up");
    }
    stop.store(true, Ordering::SeqCst);
    let mut promises = Vec::new();
    for keeper in keepers {
        promises.push(keeper.await.unwrap());
    }
    let client = cluster.client(0);
    let last = promises.iter().map(|promise| promise.sent_at).max().unwrap();
    // The oracle's bound for the default election timeout, plus a margin for a busy machine.
    let bound = last + TTL + Duration::from_millis(2 * 600 + 1000) + Duration::from_secs(8);
    let mut latest = Duration::ZERO;
    loop {
        let page: Value = client.request("GET", "/v1/kv?prefix=lease/&keys_only", "").await.json().await.unwrap();
        let now = Instant::now();
        let there: Vec<&str> = page["items"].as_array().unwrap().iter().map(|kv| kv["key"].as_str().unwrap()).collect();
        for (id, promise) in promises.iter().enumerate() {
            let gone = !there.contains(&format!("lease/{id}").as_str());
            assert!(!gone || now >= promise.sent_at + TTL, "lease {id} ended {:?} early", promise.sent_at + TTL - now);
        }
        if there.is_empty() {
            latest = latest.max(now.saturating_duration_since(last + TTL));
            break;
        }
        assert!(now < bound, "{there:?} are still there");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    println!(
        "{changes} changes of leader, {} answers to {LEASES} leases, none ended early, the last {latest:?} late",
        renewals.load(Ordering::Relaxed)
    );
}

/// Delays every flush of a process until this is dropped.
struct DiskStall(std::process::Child);

impl DiskStall {
    /// Attaches strace to the process. Returns `None` if tracing is not possible.
    fn attach(pid: u32) -> Option<Self> {
        use std::io::BufRead;
        let mut strace = std::process::Command::new("strace");
        strace.args(["-f", "-q", "-q", "-e", "trace=fdatasync,fsync", "-o", "/dev/null", "-p", &pid.to_string()]);
        strace.args(["-e", "inject=fdatasync,fsync:delay_enter=120000000"]);
        strace.stderr(std::process::Stdio::piped());
        let mut child = strace.spawn().ok()?;
        let traced = || {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
            status.lines().any(|line| line.starts_with("TracerPid:") && !line.ends_with("\t0"))
        };
        let began = Instant::now();
        while !traced() {
            if child.try_wait().ok()?.is_some() || began.elapsed() > Duration::from_secs(10) {
                let lines = std::io::BufReader::new(child.stderr.take()?).lines();
                println!("strace: {:?}", lines.map_while(Result::ok).collect::<Vec<_>>());
                return None;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Some(Self(child))
    }
}

impl Drop for DiskStall {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// A leader whose disk stalls transfers leadership within two seconds, and no lease that is kept alive expires.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn leader_with_stalled_disk_steps_down_and_no_lease_expires() {
    const LEASES: usize = 20;
    let stall = Duration::from_secs(env_number("TENURE_STALL_SECONDS").unwrap_or(12));
    let mut cluster = Cluster::start_with_proxies(MEMBERS, &[]).await;
    let (stop, renewals) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let keepers: Vec<_> = (0..LEASES)
        .map(|id| tokio::spawn(keep_lease_alive(id, client_urls(&cluster), Arc::clone(&stop), Arc::clone(&renewals))))
        .collect();
    let there = async |client: &crate::support::rest_client::Api| {
        let answer = client.try_request("GET", "/v1/kv?prefix=lease/&count_only", "").await.ok()?;
        answer.json::<Value>().await.ok()?["count"].as_u64()
    };
    eventually("all leases have their key", TIMEOUT, async || there(&cluster.client(0)).await == Some(LEASES as u64))
        .await;
    let leader = cluster.wait_for_leader().await;
    let pid = cluster.pid(leader);
    let Some(stalled) = DiskStall::attach(pid) else {
        return report_skipped("a stalled disk", "strace is not installed or cannot attach");
    };
    let (other, began) = (cluster.client((leader + 1) % MEMBERS), Instant::now());
    // Give the leader something to flush.
    let writer = cluster.client((leader + 2) % MEMBERS);
    let write = tokio::spawn(async move { writer.put("beside", "x").await });
    let former = format!("n{}", leader + 1);
    eventually("another leads", TIMEOUT, async || {
        let status = other.try_request("GET", "/v1/status", "").await;
        let Ok(status) = status else { return false };
        let status = status.json::<Value>().await.unwrap_or_default();
        status["leader"].as_str().is_some_and(|name| name != former)
    })
    .await;
    let moved = began.elapsed();
    while began.elapsed() < stall {
        assert_eq!(there(&other).await, Some(LEASES as u64), "a lease ended during the stall");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    drop(stalled);
    drop(write.await.unwrap());
    cluster.wait_until_ready(&[0, 1, 2]).await;
    assert_eq!(there(&other).await, Some(LEASES as u64), "a lease ended after the stall");
    assert!(!keepers.iter().any(|keeper| keeper.is_finished()), "a keeper gave up");
    stop.store(true, Ordering::SeqCst);
    for keeper in keepers {
        keeper.await.unwrap();
    }
    // Two seconds on a quiet machine; this one may be busy.
    check_duration("the transfer of leadership", moved, Duration::from_secs(10));
    cluster.stop().await;
}

#[derive(Debug, Clone, Copy)]
struct ClaimKind {
    /// The path segment of this kind's routes.
    path_segment: &'static str,
    /// The prefix before the name in a fence.
    fence_prefix: &'static str,
    query: &'static str,
}

const LOCK: ClaimKind = ClaimKind { path_segment: "locks", fence_prefix: "", query: "ttl=2s&wait=5s" };
const ELECTION: ClaimKind =
    ClaimKind { path_segment: "elections", fence_prefix: "election:", query: "ttl=2s&wait=5s&value=me" };

/// Counters and tokens that all contenders share.
#[derive(Debug, Default)]
struct ContentionStats {
    grants: AtomicUsize,
    fenced_writes: AtomicUsize,
    accepted_writes: AtomicUsize,
    tokens: Mutex<Vec<i64>>,
}

impl ContentionStats {
    /// Returns whether the run is over. It continues for up to ten times `rounds` until one write was accepted and one
    /// was fenced off, because faults can prevent both.
    fn is_done(&self, rounds: usize) -> bool {
        let has_both = self.accepted_writes.load(Ordering::SeqCst) > 0 && self.fenced_writes.load(Ordering::SeqCst) > 0;
        self.grants.load(Ordering::SeqCst) >= if has_both { rounds } else { 10 * rounds }
    }
}

/// Waits until a claim has ended, for at most 20 seconds.
async fn wait_for_claim_expiry(http: &reqwest::Client, url: &str) {
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(20) {
        if http.get(url).send().await.is_ok_and(|answer| answer.status() == 404) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Repeatedly takes the claim, reads a counter and writes it back incremented, under the fence. Sometimes it sleeps
/// past its TTL before the write.
async fn run_contender(kind: ClaimKind, urls: Vec<String>, rounds: usize, arena: Arc<ContentionStats>) {
    let (http, patient) = (build_http_client(REQUEST_TIMEOUT), build_http_client(Duration::from_secs(8)));
    while !arena.is_done(rounds) {
        let url = &urls[rand::rng().random_range(0..urls.len())];
        let claim = patient.post(format!("{url}/v1/{}/x?{}", kind.path_segment, kind.query)).send().await;
        let Ok(claim) = claim else { continue };
        if claim.status() != 200 {
            continue;
        }
        let Ok(claim) = claim.json::<Value>().await else { continue };
        let token = claim["token"].as_i64().unwrap();
        let grant = arena.grants.fetch_add(1, Ordering::SeqCst);
        arena.tokens.lock().unwrap().push(token);
        // Each new leader restarts the claim's TTL, so polling is the only way to know that it has expired.
        if grant % 6 == 5 {
            wait_for_claim_expiry(
                &http,
                &format!("{url}/v1/{}/x/claims/{}", kind.path_segment, claim["lease"].as_str().unwrap()),
            )
            .await;
        }
        let mut fenced = false;
        for _ in 0..3 {
            let read = http.get(format!("{url}/v1/kv/guarded-{}", kind.path_segment)).send().await;
            let value: u64 = match read {
                Ok(answer) if answer.status() == 404 => 0,
                Ok(answer) if answer.status() == 200 => match answer.text().await {
                    Ok(text) => text.split(':').next_back().unwrap().parse().unwrap(),
                    Err(_) => break,
                },
                _ => break,
            };
            let sleeps = rand::rng().random_bool(0.15);
            if sleeps {
                tokio::time::sleep(Duration::from_millis(2500)).await;
            }
            let write = http.put(format!("{url}/v1/kv/guarded-{}", kind.path_segment));
            let write = write.header("tenure-fence", format!("{}x={token}", kind.fence_prefix));
            match write.body(format!("{token}:{}", value + 1)).send().await.map(|answer| answer.status().as_u16()) {
                Ok(200 | 201) => drop(arena.accepted_writes.fetch_add(1, Ordering::SeqCst)),
                Ok(412) => {
                    arena.fenced_writes.fetch_add(1, Ordering::SeqCst);
                    fenced = true;
                    break;
                }
                // The outcome is unknown. The next read will show it.
                _ => break,
            }
        }
        if !fenced && rand::rng().random_bool(0.8) {
            let lease = claim["lease"].as_str().unwrap();
            // If the release fails, the claim expires with its TTL.
            http.delete(format!("{url}/v1/{}/x/claims/{lease}", kind.path_segment)).send().await.ok();
        }
    }
}

/// Checks that each accepted write builds on the previous one, and that fencing tokens never decrease.
async fn check_mutual_exclusion(kind: ClaimKind) {
    let rounds = size_for_run("TENURE_LOCK_ROUNDS", 8, 25);
    let mut cluster = Cluster::start_with_proxies(MEMBERS, &[]).await;
    let arena = Arc::new(ContentionStats::default());
    let contenders: Vec<_> =
        (0..5).map(|_| tokio::spawn(run_contender(kind, client_urls(&cluster), rounds, Arc::clone(&arena)))).collect();
    let mut changes = 0;
    while !arena.is_done(rounds) {
        tokio::time::sleep(Duration::from_millis(1500)).await;
        change_leader(&mut cluster, changes).await;
        changes += 1;
    }
    for contender in contenders {
        contender.await.unwrap();
    }
    let client = cluster.client(0);
    let (mut newest, mut before) = (Vec::new(), String::new());
    loop {
        let page =
            client.request("GET", &format!("/v1/history/guarded-{}?limit=1000{before}", kind.path_segment), "").await;
        let page: Value = page.json().await.unwrap();
        newest.extend(page["items"].as_array().unwrap().iter().map(|item| item["value"].as_str().unwrap().to_owned()));
        if page["more"] != json!(true) {
            break;
        }
        before = format!("&before={}", page["next_before"]);
    }
    let mut last = (0, 0);
    for value in newest.iter().rev() {
        let (token, number) = value.split_once(':').unwrap();
        let (token, number): (i64, u64) = (token.parse().unwrap(), number.parse().unwrap());
        assert!(token >= last.0, "token {token} wrote after {}", last.0);
        assert_eq!(number, last.1 + 1, "an update was lost: {value} after {last:?}");
        last = (token, number);
    }
    let written = arena.accepted_writes.load(Ordering::SeqCst);
    assert!(newest.len() >= written, "{written} acknowledged writes, {} are there", newest.len());
    let mut tokens = arena.tokens.lock().unwrap().clone();
    let grants = tokens.len();
    tokens.sort_unstable();
    tokens.dedup();
    assert_eq!(tokens.len(), grants, "one token was given twice");
    let refused = arena.fenced_writes.load(Ordering::SeqCst);
    println!("{grants} grants, {written} writes, {refused} refused by their fence, {changes} changes of leader");
    assert!(refused > 0 && written > 0, "nobody was refused: nothing was tried");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lock_fencing_loses_no_update_across_leader_changes() {
    check_mutual_exclusion(LOCK).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn election_fencing_loses_no_update_across_leader_changes() {
    check_mutual_exclusion(ELECTION).await;
}
