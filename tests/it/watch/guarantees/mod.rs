//! Checks the watch guarantees on three real processes. A thousand streams of every form are compared with one record
//! of all changes, while members are killed, stopped, paused and partitioned, history is compacted, and some readers
//! stall. No event may be lost, duplicated or reordered, no revision may be split, and memory must stay bounded.
//!
//! The test runs for `TENURE_PROOF_SECONDS`, and up to three times as long until `TENURE_PROOF_EVENTS` events have been
//! delivered. `TENURE_PROOF_STREAMS` and `TENURE_PROOF_WRITERS` scale it beyond the short form, and `TENURE_PROOF_SEED`
//! repeats the random choices of an earlier run.

mod oracle;
mod reader;
mod stream;
mod traffic;

use crate::support::members::Cluster;
use crate::support::{eventually, http_client_builder};
use oracle::{ChangeRecord, GROUPS, KEY_COUNT, KEYS_PER_GROUP, key_name};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use reader::{Reader, SharedState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tenure_test_support::proxy::{LinkRule, Net};
use tokio::task::JoinSet;

const MEMBERS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(90);
/// The number of revisions that a compaction keeps.
const REVISIONS_KEPT: i64 = 60;
/// The memory limit for a member in the debug build, whatever its readers do. It covers 1,000 streams, the ring, the
/// member's budget for streams, caches, and the log's tail.
const RSS_MAX: u64 = 700 << 20;

fn env_number_or(name: &str, default: u64) -> u64 {
    tenure_test_support::settings::env_number(name).unwrap_or(default)
}

/// Picks random keys for a stream to watch. Returns them as a mask, with the query that selects them.
fn pick_random_watch_keys(rng: &mut StdRng) -> (Vec<bool>, String) {
    let mut wanted = vec![false; KEY_COUNT];
    let mut query = String::new();
    let mut want = |keys: std::ops::Range<usize>| wanted[keys].fill(true);
    match rng.random_range(0..100) {
        0..2 => {
            want(0..KEY_COUNT);
            query += "&prefix=g";
        }
        2..20 => {
            let (from, to) = (rng.random_range(0..GROUPS - 3), rng.random_range(1..3));
            want(from * KEYS_PER_GROUP..(from + to) * KEYS_PER_GROUP);
            query += &format!("&start=g{from:02}/&end=g{:02}/", from + to);
        }
        _ => {
            for _ in 0..rng.random_range(1..4) {
                if rng.random_bool(0.5) {
                    let key = rng.random_range(0..KEY_COUNT);
                    want(key..key + 1);
                    query += &format!("&key={}", key_name(key));
                } else {
                    let group = rng.random_range(0..GROUPS);
                    want(group * KEYS_PER_GROUP..(group + 1) * KEYS_PER_GROUP);
                    query += &format!("&prefix=g{group:02}/");
                }
            }
        }
    }
    (wanted, query)
}

fn spawn_readers(streams: usize, seed: u64, shared: &Arc<SharedState>) -> JoinSet<Result<Reader, String>> {
    let mut set = JoinSet::new();
    for member in 0..MEMBERS {
        set.spawn(Reader::new_recorder(member, Arc::clone(shared), seed).run());
    }
    for at in 0..streams {
        let mut rng = StdRng::seed_from_u64(seed.wrapping_add(1000 + u64::try_from(at).unwrap()));
        let (wanted, query) = pick_random_watch_keys(&mut rng);
        set.spawn(Reader::new(at, (wanted, query), Arc::clone(shared), rng).run());
    }
    set
}

/// Injects one fault after another until the time is up, and counts them by kind.
#[derive(Debug, Default)]
struct Nemesis {
    kills: usize,
    stops: usize,
    pauses: usize,
    partitions: usize,
}

impl Nemesis {
    async fn inject_faults(&mut self, cluster: &mut Cluster, rng: &mut StdRng, enough: impl Fn() -> bool) {
        while !enough() {
            tokio::time::sleep(Duration::from_millis(rng.random_range(1000..3000))).await;
            let leads = rng.random_bool(0.5);
            let member = if leads { cluster.wait_for_leader().await } else { rng.random_range(0..MEMBERS) };
            let lasting = Duration::from_millis(rng.random_range(300..2500));
            match rng.random_range(0..10) {
                0..3 => {
                    self.kills += 1;
                    cluster.kill(member);
                    tokio::time::sleep(lasting / 3).await;
                    cluster.restart(member).await;
                }
                3 => {
                    self.stops += 1;
                    cluster.terminate(member).await;
                    cluster.restart(member).await;
                }
                4..7 => {
                    self.pauses += 1;
                    cluster.pause(member);
                    tokio::time::sleep(lasting).await;
                    cluster.resume(member);
                }
                way => {
                    self.partitions += 1;
                    match way {
                        7 => cluster.net().set_link_rule(&[(member, (member + 1) % MEMBERS)], LinkRule::Hold),
                        _ => cluster.net().isolate(member, MEMBERS),
                    }
                    tokio::time::sleep(lasting).await;
                    cluster.net().heal();
                }
            }
            cluster.wait_until_ready(&[0, 1, 2]).await;
        }
    }
}

/// Repeatedly compacts history that is already in the record. Returns the number of successful compactions.
async fn run_compactor(shared: Arc<SharedState>, stop: Arc<AtomicBool>, mut rng: StdRng) -> usize {
    let http = http_client_builder().timeout(Duration::from_secs(2)).build().unwrap();
    let mut done = 0;
    while !stop.load(Ordering::SeqCst) {
        tokio::time::sleep(Duration::from_millis(700)).await;
        let upto = {
            let mut record = shared.record.lock().unwrap();
            let upto = record.last_revision() - REVISIONS_KEPT;
            if upto <= record.compacted_revision {
                continue;
            }
            record.compacted_revision = upto;
            upto
        };
        let member = &shared.addresses[rng.random_range(0..MEMBERS)];
        let answer = http.post(format!("http://{member}/v1/compact?revision={upto}")).send().await;
        done += usize::from(answer.is_ok_and(|answer| answer.status().is_success()));
    }
    done
}

/// Samples the members' resident memory, and returns the highest value seen.
async fn track_peak_memory(net: Net, stop: Arc<AtomicBool>) -> u64 {
    let mut most = 0;
    while !stop.load(Ordering::SeqCst) {
        tokio::time::sleep(Duration::from_millis(200)).await;
        most = net.list_member_pids().into_iter().filter_map(crate::support::resident_bytes).fold(most, u64::max);
    }
    most
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn watches_deliver_every_event_once_and_in_order_under_faults() {
    let seconds = env_number_or("TENURE_PROOF_SECONDS", 20);
    let streams = usize::try_from(env_number_or("TENURE_PROOF_STREAMS", 1000)).unwrap();
    let writers = usize::try_from(env_number_or("TENURE_PROOF_WRITERS", 6)).unwrap();
    let wanted = env_number_or("TENURE_PROOF_EVENTS", 30_000);
    let seed = env_number_or("TENURE_PROOF_SEED", u64::from(std::process::id()));
    println!("TENURE_PROOF_SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let mut cluster =
        Cluster::start_with_proxies(MEMBERS, &["--auto-compact", "off", "--snapshot-bytes", "1MiB"]).await;
    let after = cluster.status(0).await["revision"].as_i64().unwrap();
    let addresses: Vec<String> = (0..MEMBERS).map(|member| cluster.client_address(member)).collect();
    let urls: Vec<String> = addresses.iter().map(|address| format!("http://{address}")).collect();
    let shared = Arc::new(SharedState::new(ChangeRecord::starting_after(after), addresses));
    let stop = Arc::new(AtomicBool::new(false));
    let mut set = spawn_readers(streams, seed, &shared);
    let traffic: Vec<_> = (0..writers)
        .map(|at| tokio::spawn(traffic::run_writer(at, urls.clone(), rng.random(), Arc::clone(&stop))))
        .collect();
    let compactor =
        tokio::spawn(run_compactor(Arc::clone(&shared), Arc::clone(&stop), StdRng::seed_from_u64(rng.random())));
    let memory = tokio::spawn(track_peak_memory(cluster.net().clone(), Arc::clone(&stop)));
    let mut nemesis = Nemesis::default();
    let begun = Instant::now();
    let enough = || {
        let spent = begun.elapsed() / u32::try_from(seconds).unwrap().max(1);
        spent >= Duration::from_secs(if shared.delivered_events() < wanted { 3 } else { 1 })
    };
    let failed = async {
        match set.join_next().await {
            Some(Ok(Err(wrong))) => wrong,
            other => format!("a reader ended: {other:?}"),
        }
    };
    tokio::select! {
        () = nemesis.inject_faults(&mut cluster, &mut rng, enough) => {}
        wrong = failed => panic!("{wrong}"),
    }
    stop.store(true, Ordering::SeqCst);
    let mut writes = Vec::new();
    for writer in traffic {
        writes.extend(writer.await.unwrap());
    }
    let (compactions, most) = (compactor.await.unwrap(), memory.await.unwrap());
    // Let the remaining TTLs expire before reading the final revision.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let end = cluster.status(cluster.wait_for_leader().await).await["revision"].as_i64().unwrap();
    eventually("the record is complete", TIMEOUT, async || shared.record.lock().unwrap().last_revision() >= end).await;
    shared.set_final_revision(end);
    let (mut events, mut bookmarks, mut gaps, mut opened) = (0, 0, 0, 0);
    let ended = tokio::time::timeout(TIMEOUT, async {
        while let Some(reader) = set.join_next().await {
            let reader = reader.unwrap().unwrap_or_else(|wrong| panic!("{wrong}"));
            events += reader.checker.events;
            bookmarks += reader.checker.bookmarks;
            gaps += reader.checker.gaps;
            opened += reader.connections_opened;
        }
    });
    assert!(ended.await.is_ok(), "{} streams did not come to the end, {end}", set.len());
    let record = shared.record.lock().unwrap();
    traffic::assert_writes_match_record(&record, after, &writes);
    println!(
        "{events} events, {bookmarks} bookmarks and {gaps} told gaps on {streams} streams opened {opened} times, of {} \
         revisions by {} writes; {nemesis:?}, {compactions} compactions; at most {} MiB in a member",
        record.last_revision() - after,
        writes.len(),
        most >> 20
    );
    assert!(events > 5_000 && opened > u64::try_from(streams).unwrap() && compactions > 0, "too little happened");
    assert!(
        nemesis.kills + nemesis.pauses + nemesis.partitions + nemesis.stops >= 3,
        "too little was done: {nemesis:?}"
    );
    assert!(most < RSS_MAX, "a member used {most} bytes");
}
