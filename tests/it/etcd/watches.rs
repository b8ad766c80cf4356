//! Checks many watches of every form, on a few gRPC streams of one member, against one record of all writes. Meanwhile
//! readers stall, large values fill the queues, watches are created and cancelled, and clients request progress.
//! `TENURE_WATCHES_SEED` repeats the random choices of an earlier run.

use crate::support::Node;
use crate::support::grpc::{EtcdClient, delete_op, etcd, header_revision, mvccpb, prefix_bounds, put_op};
use bytes::Bytes;
use etcd::watch_create_request::FilterType;
use etcd::watch_request::RequestUnion;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_test_support::settings::short_or_long;

const STREAMS: u64 = 8;
const WATCHES_PER_STREAM: usize = 40;
const WRITERS: usize = 4;
/// The number of keys per writer. No two writers share a key.
const KEYS_PER_WRITER: usize = 6;

/// The changes of one revision, in operation order: each key with its new value, or `None` for a delete.
type Changes = Vec<(Bytes, Option<String>)>;

#[derive(Debug, Default)]
struct WriteRecord(Mutex<BTreeMap<i64, Changes>>);

/// Shortens a value to its sequence number and size, which is all that the test stores.
fn summarize_value(value: &[u8]) -> String {
    let number = value.split(|byte| *byte == b'/').next().unwrap_or_default();
    format!("{}/{}", String::from_utf8_lossy(number), value.len())
}

impl WriteRecord {
    /// Returns the events that a watch should receive, from its start revision up to `upto`.
    fn expected_events(&self, watch: &WatchChecker, upto: i64) -> Vec<WatchEvent> {
        let record = self.0.lock().unwrap();
        let mut state = BTreeMap::new();
        let mut told = Vec::new();
        for (revision, changes) in record.range(..=upto) {
            for (key, value) in changes {
                let former = match value {
                    Some(value) => state.insert(key.clone(), value.clone()),
                    None => state.remove(key),
                };
                let wanted = if value.is_some() { watch.wants_puts } else { watch.wants_deletes };
                if *revision >= watch.start_revision && wanted && watch.covers_key(key) {
                    let (value, former) = (value.clone(), former.filter(|_| watch.wants_prev_kv));
                    told.push(WatchEvent { revision: *revision, key: key.clone(), value, previous_value: former });
                }
            }
        }
        told
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct WatchEvent {
    revision: i64,
    key: Bytes,
    value: Option<String>,
    previous_value: Option<String>,
}

#[derive(Debug)]
struct WatchChecker {
    start: Bytes,
    end: Bytes,
    wants_puts: bool,
    wants_deletes: bool,
    wants_prev_kv: bool,
    /// The first revision that the watch receives.
    start_revision: i64,
    received: Vec<WatchEvent>,
    /// Whether the last response was a fragment.
    last_was_fragment: bool,
    /// The revision of the latest progress notification.
    progress_revision: i64,
}

impl WatchChecker {
    fn covers_key(&self, key: &Bytes) -> bool {
        if self.end.is_empty() { *key == self.start } else { self.start <= *key && *key < self.end }
    }

    fn last_event_revision(&self) -> i64 {
        self.received.last().map_or(0, |told| told.revision)
    }

    fn record_response(&mut self, answer: etcd::WatchResponse) {
        let (at, before) = (header_revision(&answer.header), self.last_event_revision());
        if answer.events.is_empty() {
            assert!(at >= before && at + 1 >= self.start_revision, "progress to {at} after {before}");
            self.progress_revision = at;
        }
        for event in answer.events {
            let deleted = event.r#type == i32::from(mvccpb::event::EventType::Delete);
            let kv = event.kv.unwrap();
            let value = (!deleted).then(|| summarize_value(&kv.value));
            let former = event.prev_kv.map(|kv| summarize_value(&kv.value));
            assert!(
                kv.mod_revision > self.progress_revision,
                "{} after progress to {}",
                kv.mod_revision,
                self.progress_revision
            );
            let is_next = kv.mod_revision > before || self.last_was_fragment && kv.mod_revision == before;
            assert!(is_next, "{} after {before}", kv.mod_revision);
            self.received.push(WatchEvent { revision: kv.mod_revision, key: kv.key, value, previous_value: former });
        }
        self.last_was_fragment = answer.fragment;
    }

    /// Checks that the watch received exactly the expected events up to `upto`.
    fn assert_received_expected(&self, record: &WriteRecord, upto: i64) {
        let due = record.expected_events(self, upto);
        let wrong = self.received.iter().zip(&due).find(|(told, due)| told != due);
        assert!(wrong.is_none(), "told and due: {wrong:?}");
        assert_eq!(self.received.len(), due.len(), "up to {upto}");
    }
}

fn key_name(writer: usize, key: usize) -> String {
    format!("w{writer}/{key}")
}

/// Writes only its own keys, so that it knows what each write changes.
async fn run_writer(etcd: EtcdClient, at: usize, mut rng: StdRng, shared: Arc<SharedState>) {
    let mut there = [false; KEYS_PER_WRITER];
    for number in 0..short_or_long(60_usize, 500) {
        let (mut changes, mut ops) = (Changes::new(), Vec::new());
        let count = if rng.random_bool(0.2) { rng.random_range(2..=KEYS_PER_WRITER) } else { 1 };
        let first = rng.random_range(0..KEYS_PER_WRITER);
        for at_key in (0..count).map(|more| (first + more) % KEYS_PER_WRITER) {
            let name = key_name(at, at_key);
            let delete = there[at_key] && rng.random_bool(0.3);
            there[at_key] = !delete;
            // Some values are large enough to fill a stream's queue.
            let size = if rng.random_bool(0.03) { rng.random_range(1..40_000) } else { 10 };
            let value = format!("{number}/{}", "v".repeat(size));
            ops.push(if delete { delete_op(&name) } else { put_op(&name, &value, 0) });
            changes.push((name.into(), (!delete).then(|| summarize_value(value.as_bytes()))));
        }
        let request = etcd::TxnRequest { success: ops, ..Default::default() };
        let at_revision = header_revision(&etcd.txn(request).await.unwrap().header);
        shared.record.0.lock().unwrap().insert(at_revision, changes);
        shared.latest_revision.fetch_max(at_revision, Ordering::SeqCst);
        if number % 50 == 0 {
            // Give the readers that have not stalled time to catch up.
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}

fn random_watch_request(rng: &mut StdRng, watch_id: i64, newest: i64) -> etcd::WatchCreateRequest {
    let (writer, at) = (rng.random_range(0..WRITERS), rng.random_range(0..KEYS_PER_WRITER));
    let (key, range_end) = match rng.random_range(0..10) {
        0 => prefix_bounds("w"),
        1..4 => prefix_bounds(&format!("w{writer}/")),
        _ => (key_name(writer, at).into(), Bytes::new()),
    };
    let filters = match rng.random_range(0..10) {
        0 => vec![FilterType::Noput.into()],
        1 => vec![FilterType::Nodelete.into()],
        _ => Vec::new(),
    };
    etcd::WatchCreateRequest {
        key,
        range_end,
        // Start at the beginning, slightly in the future, or now.
        start_revision: match rng.random_range(0..5) {
            0 => 1,
            1 => newest + rng.random_range(1..50),
            _ => 0,
        },
        progress_notify: rng.random_bool(0.1),
        prev_kv: rng.random_bool(0.5),
        fragment: rng.random_bool(0.1),
        filters,
        watch_id,
    }
}

#[derive(Debug, Default)]
struct SharedState {
    record: WriteRecord,
    latest_revision: AtomicI64,
    writers_done: AtomicBool,
}

/// Creates and cancels watches on one stream, and stalls now and then. Returns the number of events and of stream-wide
/// progress notifications that it received.
async fn run_reader(etcd: EtcdClient, mut rng: StdRng, shared: Arc<SharedState>) -> (usize, usize) {
    let mut stream = etcd.open_watch().await;
    let mut asked: BTreeMap<i64, etcd::WatchCreateRequest> = BTreeMap::new();
    let mut open: BTreeMap<i64, WatchChecker> = BTreeMap::new();
    let mut canceled: Vec<WatchChecker> = Vec::new();
    let (mut next_id, mut progress) = (1, 0);
    while !shared.writers_done.load(Ordering::SeqCst) {
        let newest = shared.latest_revision.load(Ordering::SeqCst);
        if open.len() + asked.len() < WATCHES_PER_STREAM {
            let create = random_watch_request(&mut rng, next_id, newest);
            asked.insert(next_id, create.clone());
            stream.create(create).await;
            next_id += 1;
        } else if rng.random_bool(0.005) && !open.is_empty() {
            let watch_id = *open.keys().nth(rng.random_range(0..open.len())).unwrap();
            stream.send_request(build_cancel_request(watch_id)).await;
        } else if rng.random_bool(0.02) {
            stream.request_progress().await;
        }
        if rng.random_bool(0.001) {
            tokio::time::sleep(Duration::from_millis(rng.random_range(1..1000))).await;
        }
        // There may be nothing left to receive.
        let Ok(answer) = tokio::time::timeout(Duration::from_millis(200), stream.next()).await else { continue };
        dispatch_response(answer.unwrap(), &mut asked, &mut open, &mut canceled, &mut progress);
    }
    while !asked.is_empty() {
        dispatch_response(stream.next().await.unwrap(), &mut asked, &mut open, &mut canceled, &mut progress);
    }
    let end = shared.latest_revision.load(Ordering::SeqCst);
    let due: BTreeMap<i64, usize> =
        open.iter().map(|(id, watch)| (*id, shared.record.expected_events(watch, end).len())).collect();
    // A watch that was cancelled earlier may still end during this loop.
    while open.iter().any(|(id, watch)| watch.received.len() < due[id]) {
        dispatch_response(stream.next().await.unwrap(), &mut asked, &mut open, &mut canceled, &mut progress);
    }
    // Cancel the watches that start in the future, so that all remaining ones are at the last revision.
    let waiting: Vec<i64> = open.iter().filter(|(_, watch)| watch.start_revision > end).map(|(id, _)| *id).collect();
    for watch_id in waiting {
        stream.send_request(build_cancel_request(watch_id)).await;
    }
    stream.request_progress().await;
    let before = progress;
    while progress == before {
        dispatch_response(stream.next().await.unwrap(), &mut asked, &mut open, &mut canceled, &mut progress);
    }
    canceled.iter().for_each(|watch| watch.assert_received_expected(&shared.record, watch.last_event_revision()));
    open.values().for_each(|watch| watch.assert_received_expected(&shared.record, end));
    (canceled.iter().chain(open.values()).map(|watch| watch.received.len()).sum(), progress)
}

fn build_cancel_request(watch_id: i64) -> RequestUnion {
    RequestUnion::CancelRequest(etcd::WatchCancelRequest { watch_id })
}

fn dispatch_response(
    answer: etcd::WatchResponse,
    asked: &mut BTreeMap<i64, etcd::WatchCreateRequest>,
    open: &mut BTreeMap<i64, WatchChecker>,
    canceled: &mut Vec<WatchChecker>,
    progress: &mut usize,
) {
    let (at, id) = (header_revision(&answer.header), answer.watch_id);
    if answer.created {
        assert!(!answer.canceled, "{answer:?}");
        let create = asked.remove(&id).expect("one that was asked for");
        let without = |filter: FilterType| !create.filters.contains(&filter.into());
        let from = if create.start_revision > 0 { create.start_revision } else { at + 1 };
        let (puts, deletes) = (without(FilterType::Noput), without(FilterType::Nodelete));
        let (start, end, prev) = (create.key, create.range_end, create.prev_kv);
        let told = Vec::new();
        open.insert(
            id,
            WatchChecker {
                start,
                end,
                wants_puts: puts,
                wants_deletes: deletes,
                wants_prev_kv: prev,
                start_revision: from,
                received: told,
                last_was_fragment: false,
                progress_revision: 0,
            },
        );
    } else if id == -1 {
        *progress += 1;
        open.values_mut().for_each(|watch| {
            assert!(at >= watch.last_event_revision(), "progress to {at} after {}", watch.last_event_revision());
            watch.progress_revision = at;
        });
    } else if answer.canceled {
        canceled.extend(open.remove(&id));
    } else {
        open.get_mut(&id).expect("a watch that is open").record_response(answer);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_watch_on_a_shared_stream_gets_exactly_its_events() {
    let seed = tenure_test_support::settings::env_number("TENURE_WATCHES_SEED");
    let seed = seed.unwrap_or_else(|| u64::from(std::process::id()));
    println!("TENURE_WATCHES_SEED={seed}");
    let node = Node::start().await;
    let shared = Arc::new(SharedState { latest_revision: AtomicI64::new(1), ..SharedState::default() });
    let mut readers = Vec::new();
    for at in 0..STREAMS {
        let rng = StdRng::seed_from_u64(seed.wrapping_add(at));
        readers.push(tokio::spawn(run_reader(EtcdClient::connect(node.address()).await, rng, Arc::clone(&shared))));
    }
    let mut writers = Vec::new();
    for at in 0..WRITERS {
        let rng = StdRng::seed_from_u64(seed.wrapping_mul(31).wrapping_add(u64::try_from(at).unwrap()));
        writers.push(tokio::spawn(run_writer(EtcdClient::connect(node.address()).await, at, rng, Arc::clone(&shared))));
    }
    for writer in writers {
        writer.await.unwrap();
    }
    shared.writers_done.store(true, Ordering::SeqCst);
    let (mut events, mut progress) = (0, 0);
    for reader in readers {
        let told = reader.await.unwrap();
        (events, progress) = (events + told.0, progress + told.1);
    }
    let newest = shared.latest_revision.load(Ordering::SeqCst);
    println!("{events} events up to revision {newest}, {progress} answers to how far all watches of a stream are");
    assert!(events > short_or_long(1_000, 20_000), "{events} events prove little");
}
