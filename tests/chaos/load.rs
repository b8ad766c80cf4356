//! Concurrent clients for all members: puts, compare-and-swaps, transactions, deletes, counters, and linearizable and
//! stale reads. Two out of three clients are pinned to one member and never retry. The others pick members at random,
//! and retry with an idempotency key until they know the outcome.

use super::fleet::View;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tenure_test_support::act::{RequestOptions, interpret_response, send_action};
use tenure_test_support::http::{Client, RequestError};
use tenure_test_support::op::{Action, Answer, Key, Op, Version};

/// Operations on one key before it is retired. The linearizability search cannot handle many more.
const KEY_OPS_MAX: u32 = 200;
const SLOTS: usize = 40;
/// The first slots hold counters.
const COUNTERS: usize = 4;
const SERVER_TIMEOUT: &str = "2s";
const CLIENT_TIMEOUT: Duration = Duration::from_secs(4);
/// How long an unpinned client keeps retrying.
const RETRY_FOR: Duration = Duration::from_secs(15);

/// The revision that one process reported for a read. Used to check that it never decreases.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ObservedRevision {
    pub(crate) generation: u64,
    pub(crate) call: u64,
    pub(crate) returned: u64,
    pub(crate) revision: i64,
}

#[derive(Debug, Default)]
pub(crate) struct Journal {
    pub(crate) ops: Vec<Op>,
    pub(crate) observed_revisions: Vec<ObservedRevision>,
    /// How many retries the unpinned clients needed.
    pub(crate) retries: u64,
}

#[derive(Debug)]
struct SharedState {
    slots: Mutex<Vec<(Key, u32)>>,
    next: AtomicU64,
    origin: Instant,
    stopping: AtomicBool,
    answered: AtomicU64,
    written: AtomicU64,
    /// The minimum time per operation for each client.
    pace: Duration,
    namespace: Option<&'static str>,
}

impl SharedState {
    fn next_unique_number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    fn new_key_name(&self, slot: usize) -> Key {
        let kind = if slot < COUNTERS { "counter" } else { "key" };
        format!("{kind}/{slot}/{}", self.next_unique_number())
    }

    fn take_key(&self, slot: usize) -> Key {
        let mut slots = self.slots.lock().unwrap();
        slots[slot].1 += 1;
        if slots[slot].1 > KEY_OPS_MAX {
            slots[slot] = (self.new_key_name(slot), 1);
        }
        slots[slot].0.clone()
    }

    fn now(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_nanos()).unwrap()
    }
}

/// The running clients. `stop` returns their combined journal.
#[derive(Debug)]
pub(crate) struct Load {
    board: Arc<SharedState>,
    threads: Vec<std::thread::JoinHandle<Journal>>,
}

impl Load {
    pub(crate) fn start(view: &Arc<View>, clients: usize, pace: Duration, seed: u64) -> Self {
        Self::start_in(None, view, clients, pace, seed)
    }

    pub(crate) fn start_in(
        namespace: Option<&'static str>,
        view: &Arc<View>,
        clients: usize,
        pace: Duration,
        seed: u64,
    ) -> Self {
        let board = SharedState {
            slots: Mutex::default(),
            next: AtomicU64::new(1),
            origin: Instant::now(),
            stopping: AtomicBool::new(false),
            answered: AtomicU64::new(0),
            written: AtomicU64::new(0),
            pace,
            namespace,
        };
        for slot in 0..SLOTS {
            let name = board.new_key_name(slot);
            board.slots.lock().unwrap().push((name, 0));
        }
        let board = Arc::new(board);
        let threads = (0..clients).map(|client| {
            let pinned = (client % 3 != 2).then_some(client % view.len());
            let seed = seed.wrapping_mul(1_000).wrapping_add(client as u64);
            let worker = Worker {
                board: Arc::clone(&board),
                view: Arc::clone(view),
                pinned,
                connections: BTreeMap::new(),
                rng: StdRng::seed_from_u64(seed),
                known: BTreeMap::new(),
                journal: Journal::default(),
            };
            std::thread::spawn(move || worker.run())
        });
        let threads = threads.collect();
        Self { board, threads }
    }

    /// Operations answered so far.
    pub(crate) fn answered_count(&self) -> u64 {
        self.board.answered.load(Ordering::Relaxed)
    }

    /// Writes acknowledged so far.
    pub(crate) fn written_count(&self) -> u64 {
        self.board.written.load(Ordering::Relaxed)
    }

    /// Returns the time on the journals' clock, in nanoseconds.
    pub(crate) fn now(&self) -> u64 {
        self.board.now()
    }

    /// Returns whether a client has panicked.
    pub(crate) fn has_failed(&self) -> bool {
        self.threads.iter().any(std::thread::JoinHandle::is_finished)
    }

    pub(crate) fn stop(self) -> Journal {
        self.board.stopping.store(true, Ordering::Relaxed);
        let mut whole = Journal::default();
        for thread in self.threads {
            let journal = thread.join().expect("a client met an answer that breaks the contract");
            whole.ops.extend(journal.ops);
            whole.observed_revisions.extend(journal.observed_revisions);
            whole.retries += journal.retries;
        }
        whole
    }
}

struct Worker {
    board: Arc<SharedState>,
    view: Arc<View>,
    pinned: Option<usize>,
    connections: BTreeMap<usize, (SocketAddr, Client)>,
    rng: StdRng,
    known: BTreeMap<Key, Option<Version>>,
    journal: Journal,
}

impl Worker {
    fn run(mut self) -> Journal {
        while !self.board.stopping.load(Ordering::Relaxed) {
            let action = self.pick_action();
            let call = self.board.now();
            let answer = self.perform_with_retries(&action);
            let ended = self.board.now();
            self.update_known_versions(&action, &answer);
            let idle = matches!(answer, Answer::No | Answer::Unknown);
            if !idle {
                self.board.answered.fetch_add(1, Ordering::Relaxed);
                if !action.is_read() && !matches!(answer, Answer::Refused { .. }) {
                    self.board.written.fetch_add(1, Ordering::Relaxed);
                }
            }
            let returned = if answer == Answer::Unknown { u64::MAX } else { ended };
            if !(idle && action.is_read()) {
                self.journal.ops.push(Op { call, returned, action, answer });
            }
            let took = Duration::from_nanos(ended - call);
            let least = if idle { self.board.pace.max(Duration::from_millis(5)) } else { self.board.pace };
            std::thread::sleep(least.saturating_sub(took));
        }
        self.journal
    }

    fn pick_action(&mut self) -> Action {
        let slot = self.rng.random_range(0..SLOTS);
        let key = self.board.take_key(slot);
        if slot < COUNTERS {
            return match self.rng.random_range(0..4) {
                0 => Action::Read { key },
                _ => Action::Add { key, by: i64::try_from(self.board.next_unique_number()).unwrap() },
            };
        }
        let value = self.unique_value();
        match self.rng.random_range(0..24) {
            0..7 => Action::Put { key, value },
            7..11 => Action::Cas { expected: self.last_known_version(&key), key, value },
            11..13 => Action::Delete { key },
            13..16 => {
                let mut puts = BTreeMap::from([
                    (self.pick_other_key(slot), self.unique_value()),
                    (self.pick_other_key(slot), self.unique_value()),
                ]);
                puts.insert(key.clone(), value);
                Action::Txn { expected: self.last_known_version(&key), key, puts }
            }
            16..18 => Action::ReadMany { keys: BTreeSet::from([self.pick_other_key(slot), key]) },
            18..21 => Action::StaleRead { key },
            _ => Action::Read { key },
        }
    }

    /// Returns the key of a different slot.
    fn pick_other_key(&mut self, slot: usize) -> Key {
        let slots = SLOTS - COUNTERS;
        let step = self.rng.random_range(1..slots);
        self.board.take_key(COUNTERS + (slot - COUNTERS + step) % slots)
    }

    /// Returns a unique value, occasionally long enough to cross a page boundary in the log.
    fn unique_value(&mut self) -> String {
        let padding = if self.rng.random_ratio(1, 25) { self.rng.random_range(1..6_000) } else { 0 };
        format!("v{}{}", self.board.next_unique_number(), "-".repeat(padding))
    }

    fn last_known_version(&self, key: &Key) -> Option<Version> {
        self.known.get(key).cloned().flatten()
    }

    fn update_known_versions(&mut self, action: &Action, answer: &Answer) {
        // Retired keys are never used again, so drop the cache now and then.
        if self.known.len() > 4 * SLOTS {
            self.known.clear();
        }
        match (action, answer) {
            (Action::Read { key }, Answer::Value { version, .. }) => {
                self.known.insert(key.clone(), version.clone());
            }
            (Action::ReadMany { .. }, Answer::Values { versions, .. }) => self.known.extend(versions.clone()),
            (Action::Delete { key }, Answer::Deleted { .. }) => {
                self.known.insert(key.clone(), None);
            }
            (action, Answer::Written { revision }) => {
                for (key, value) in action.puts() {
                    self.known.insert(key.clone(), Some((*revision, value.clone())));
                }
            }
            _ => {}
        }
    }

    fn perform_with_retries(&mut self, action: &Action) -> Answer {
        let manner = RequestOptions { timeout: Some(SERVER_TIMEOUT.to_owned()), idempotency_key: None };
        if let Some(slot) = self.pinned {
            return self.send_to_member(slot, action, &manner);
        }
        let key = (!action.is_read()).then(|| format!("k{}", self.board.next_unique_number()));
        let manner = RequestOptions { idempotency_key: key, ..manner };
        let begun = Instant::now();
        let mut sent = false;
        loop {
            let slot = self.rng.random_range(0..self.view.len());
            let answer = self.send_to_member(slot, action, &manner);
            sent |= answer == Answer::Unknown;
            let over = self.board.stopping.load(Ordering::Relaxed) || begun.elapsed() > RETRY_FOR;
            match answer {
                Answer::No | Answer::Unknown if !over && !action.is_read() => {
                    self.journal.retries += 1;
                    std::thread::sleep(Duration::from_millis(20));
                }
                // If any attempt may have been applied, the outcome is unknown.
                Answer::No if sent => return Answer::Unknown,
                answer => return answer,
            }
        }
    }

    fn send_to_member(&mut self, slot: usize, action: &Action, manner: &RequestOptions) -> Answer {
        let address = self.view.address(slot);
        let connect = || (address, Client::new(address, CLIENT_TIMEOUT).in_namespace(self.board.namespace));
        let connection = self.connections.entry(slot).or_insert_with(connect);
        if connection.0 != address {
            *connection = connect();
        }
        let (life, call) = (self.view.process_generation(slot), self.board.now());
        match send_action(&mut connection.1, action, manner) {
            Ok(response) => {
                let answer = interpret_response(action, &response);
                // Record reads only. A write's revision comes from the leader, and this member may reach it a little
                // later.
                let own = matches!(action, Action::Read { .. } | Action::StaleRead { .. });
                if let Some(revision) = answer.revision()
                    && own
                    && self.view.process_generation(slot) == life
                {
                    self.journal.observed_revisions.push(ObservedRevision {
                        generation: life,
                        call,
                        returned: self.board.now(),
                        revision,
                    });
                }
                answer
            }
            Err(RequestError::NotSent(_)) => Answer::No,
            Err(RequestError::Unknown(_)) => Answer::Unknown,
        }
    }
}
