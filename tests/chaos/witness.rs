//! Background observers. A recorder logs what every revision changed, using any reachable member. One listener per
//! member records that member's watch events. An onlooker records each term's leader, and a compactor compacts history
//! behind the recorder.

use super::fleet::View;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_test_support::http::{Client, Response};
use tenure_test_support::op::Log;

const WAIT: &str = "1s";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// How many revisions stay readable behind the recorder's position.
const KEPT_REVISIONS: i64 = 500;
const COMPACT_EVERY: Duration = Duration::from_secs(2);
const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(60);

/// One watch response from one member, covering revisions `after + 1 ..= upto`.
#[derive(Debug)]
pub(crate) struct WatchDigest {
    pub(crate) slot: usize,
    pub(crate) after: i64,
    pub(crate) upto: i64,
    pub(crate) digest: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Observations {
    pub(crate) log: Log,
    pub(crate) watch_digests: Vec<WatchDigest>,
    pub(crate) leaders: Leaders,
    pub(crate) compactions: u64,
    /// Violations that the observers found during the run.
    pub(crate) violations: Vec<String>,
}

/// The members that reported themselves as leader, by term. Our Raft orders leaders by term and member id, so two may
/// claim one term. Only one of them can commit anything, and they count as one.
pub(crate) type Leaders = BTreeMap<u64, BTreeSet<String>>;

#[derive(Debug)]
struct Shared {
    view: Arc<View>,
    namespace: Option<&'static str>,
    stopping: AtomicBool,
    /// The last revision that the recorder has logged.
    position: AtomicI64,
    leaders: Mutex<Leaders>,
    violations: Mutex<Vec<String>>,
}

impl Shared {
    fn connect(&self, address: SocketAddr) -> Client {
        Client::new(address, REQUEST_TIMEOUT).in_namespace(self.namespace)
    }

    fn should_stop(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    fn record_violation(&self, what: String) {
        let mut violations = self.violations.lock().unwrap();
        if violations.len() < 20 {
            violations.push(what);
        }
    }
}

#[derive(Debug)]
pub(crate) struct Observers {
    shared: Arc<Shared>,
    recorder: std::thread::JoinHandle<Log>,
    listeners: Vec<std::thread::JoinHandle<Vec<WatchDigest>>>,
    leader_tracker: std::thread::JoinHandle<()>,
    compactor: std::thread::JoinHandle<u64>,
}

impl Observers {
    pub(crate) fn start(view: &Arc<View>) -> Self {
        Self::start_in(None, view)
    }

    /// Leaders and terms are those of group 0 in any case.
    pub(crate) fn start_in(namespace: Option<&'static str>, view: &Arc<View>) -> Self {
        let shared = Arc::new(Shared {
            namespace,
            view: Arc::clone(view),
            stopping: AtomicBool::new(false),
            position: AtomicI64::new(1),
            leaders: Mutex::default(),
            violations: Mutex::default(),
        });
        let listeners = (0..view.len()).map(|slot| {
            let shared = Arc::clone(&shared);
            std::thread::spawn(move || record_member_watch(&shared, slot))
        });
        let listeners = listeners.collect();
        let (one, two, three) = (Arc::clone(&shared), Arc::clone(&shared), Arc::clone(&shared));
        let recorder = std::thread::spawn(move || record_changes(&one));
        let onlooker = std::thread::spawn(move || track_leaders(&two));
        let compactor = std::thread::spawn(move || compact_periodically(&three));
        Self { shared, recorder, listeners, leader_tracker: onlooker, compactor }
    }

    /// How many leaders there have been.
    pub(crate) fn leader_count(&self) -> usize {
        self.shared.leaders.lock().unwrap().len()
    }

    pub(crate) fn last_recorded_revision(&self) -> i64 {
        self.shared.position.load(Ordering::Relaxed)
    }

    pub(crate) fn stop(self) -> Observations {
        self.shared.stopping.store(true, Ordering::Relaxed);
        let log = self.recorder.join().expect("the recorder ended");
        let heard = self.listeners.into_iter().flat_map(|listener| listener.join().expect("a listener ended"));
        let heard = heard.collect();
        self.leader_tracker.join().expect("the onlooker ended");
        let compactions = self.compactor.join().expect("the compactor ended");
        let leaders = std::mem::take(&mut *self.shared.leaders.lock().unwrap());
        let violations = std::mem::take(&mut *self.shared.violations.lock().unwrap());
        Observations { log, watch_digests: heard, leaders, compactions, violations }
    }
}

/// Polls for events after a revision. `Ok` holds the revision up to which they are complete, and the events.
fn poll_events(client: &mut Client, after: i64) -> Option<Result<(i64, Log), Response>> {
    let target = format!("/v1/watch?prefix=&after={after}&wait={WAIT}&limit=1000");
    let answer = client.get(&target).ok()?;
    if answer.status != 200 {
        return Some(Err(answer));
    }
    let body = answer.json();
    let mut log = Log::new();
    for event in body["events"].as_array().expect("events") {
        let revision = event["revision"].as_i64().expect("a revision");
        let key = event["key"].as_str().expect("a text key").to_owned();
        let value = (event["type"] == "put").then(|| event["value"].as_str().expect("a text value").to_owned());
        log.entry(revision).or_default().insert(key, value);
    }
    Some(Ok((body["revision"].as_i64().expect("a revision"), log)))
}

fn record_changes(shared: &Shared) -> Log {
    let mut whole = Log::new();
    let (mut slot, mut after) = (0, 1);
    let mut client = None;
    while !shared.should_stop() {
        let address = shared.view.address(slot);
        let connection: &mut Client = client.get_or_insert_with(|| shared.connect(address));
        match poll_events(connection, after) {
            Some(Ok((upto, log))) => {
                let ordered = upto >= after && log.keys().all(|revision| *revision > after && *revision <= upto);
                if !ordered {
                    shared.record_violation(format!("a watch after {after} answered {:?} up to {upto}", log.keys()));
                }
                after = after.max(upto);
                whole.extend(log);
                shared.position.store(after, Ordering::Relaxed);
            }
            other => {
                if let Some(Err(answer)) = &other
                    && answer.status == 410
                {
                    // Compaction never passes the recorder's position, so this is a violation.
                    shared.record_violation(format!("a watch after {after} was refused: {}", body_text(answer)));
                    return whole;
                }
                (slot, client) = ((slot + 1) % shared.view.len(), None);
                std::thread::sleep(Duration::from_millis(20));
            }
        }
    }
    whole
}

fn body_text(answer: &Response) -> String {
    String::from_utf8_lossy(&answer.body).into_owned()
}

fn record_member_watch(shared: &Shared, slot: usize) -> Vec<WatchDigest> {
    let mut heard = Vec::new();
    let mut after = 1;
    let mut address = shared.view.address(slot);
    let mut client = shared.connect(address);
    while !shared.should_stop() {
        if address != shared.view.address(slot) {
            address = shared.view.address(slot);
            client = shared.connect(address);
        }
        match poll_events(&mut client, after) {
            Some(Ok((upto, log))) => {
                if upto < after {
                    shared.record_violation(format!("slot {slot}: a watch after {after} went back to {upto}"));
                }
                heard.push(WatchDigest { slot, after, upto, digest: hash_log(log.iter()) });
                after = after.max(upto);
            }
            Some(Err(answer)) if answer.status == 410 => {
                let compacted = answer.json()["compacted_revision"].as_i64();
                let Some(compacted) = compacted else {
                    shared.record_violation(format!("slot {slot}: no compacted_revision in {}", body_text(&answer)));
                    return heard;
                };
                if compacted <= after {
                    shared.record_violation(format!(
                        "slot {slot}: after {after} refused for {compacted}: {}",
                        body_text(&answer)
                    ));
                }
                after = compacted;
            }
            _ => std::thread::sleep(Duration::from_millis(50)),
        }
    }
    heard
}

pub(crate) fn hash_log<'a>(log: impl Iterator<Item = (&'a i64, &'a BTreeMap<String, Option<String>>)>) -> u64 {
    let mut hasher = DefaultHasher::new();
    for entry in log {
        entry.hash(&mut hasher);
    }
    hasher.finish()
}

fn track_leaders(shared: &Shared) {
    let mut terms: BTreeMap<u64, u64> = BTreeMap::new();
    while !shared.should_stop() {
        for slot in 0..shared.view.len() {
            let life = shared.view.process_generation(slot);
            let mut client = Client::new(shared.view.address(slot), Duration::from_millis(150));
            let Some(status) = client.get("/v1/status").ok().filter(|answer| answer.status == 200) else { continue };
            let status: Value = status.json();
            let term = status["term"].as_u64().unwrap_or(0);
            if life != shared.view.process_generation(slot) {
                continue;
            }
            let newest = terms.entry(life).or_insert(term);
            if term < *newest {
                shared.record_violation(format!("{} went back from term {newest} to {term}", status["name"]));
            }
            *newest = term.max(*newest);
            if status["is_leader"] == true {
                let name = status["name"].as_str().unwrap_or_default().to_owned();
                shared.leaders.lock().unwrap().entry(term).or_default().insert(name);
            }
        }
        std::thread::sleep(STATUS_POLL_INTERVAL);
    }
}

fn compact_periodically(shared: &Shared) -> u64 {
    let (mut done, mut turn, mut last) = (0, 0, 0);
    while !shared.should_stop() {
        std::thread::sleep(COMPACT_EVERY);
        let upto = shared.position.load(Ordering::Relaxed) - KEPT_REVISIONS;
        if upto <= last {
            continue;
        }
        turn += 1;
        let mut client = shared.connect(shared.view.address(turn % shared.view.len()));
        let answer = client.request("POST", &format!("/v1/compact?revision={upto}"), &[], b"");
        if answer.is_ok_and(|answer| answer.status == 200) {
            (done, last) = (done + 1, upto);
        }
    }
    done
}
