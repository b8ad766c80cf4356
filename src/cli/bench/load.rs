//! Runs one phase of a benchmark: the request loop of each client, and the state that the clients share.

use super::http::{self, HttpConnection};
use super::keys::{Keyspace, Rng, Values};
use super::request::{self, Operation, RequestEncoder};
use super::tally::{LATENCY_US_MAX, new_histogram, per_second};
use super::transport::{self, Api, ClientConnection, ConnectionPlan, RequestFailure};
use crate::args::{BenchLoad, BenchLoop, KeyOrder};
use crate::client::etcd::Etcd;
use crate::client::{Client, Credentials, Endpoint};
use futures_util::future::join_all;
use hdrhistogram::Histogram;
use indicatif::ProgressBar;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::{Clock, SystemClock, TaskSet};
use tenure_shell::exit::CliError;
use tenure_shell::session::print_note;

const RECONNECT_AFTER: Duration = Duration::from_millis(50);
const PROGRESS_EVERY: Duration = Duration::from_millis(250);
const LINE_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Workload {
    Put,
    /// Each request writes this many keys at once.
    Txn {
        keys: u64,
    },
    Reads {
        percent: u64,
        stale: bool,
    },
    /// Each request reads this many adjacent keys.
    Range {
        keys: u64,
        stale: bool,
    },
    /// Each request counts the whole key space.
    Count {
        stale: bool,
    },
}

impl From<&BenchLoop> for Workload {
    fn from(command: &BenchLoop) -> Self {
        match command {
            BenchLoop::Put(put) => put.txn.map_or(Self::Put, |keys| Self::Txn { keys }),
            BenchLoop::Get(get) => Self::Reads { percent: 100, stale: get.read.stale },
            BenchLoop::Mixed(mixed) => Self::Reads { percent: mixed.reads, stale: mixed.read.stale },
            BenchLoop::Range(range) => Self::Range { keys: range.limit, stale: range.read.stale },
            BenchLoop::Count(count) => Self::Count { stale: count.read.stale },
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum StopCondition {
    Elapsed(Duration),
    /// Stop after this many single-key operations.
    Count(u64),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Phase {
    pub(super) workload: Workload,
    pub(super) until: StopCondition,
    pub(super) rate: Option<u64>,
    pub(super) order: KeyOrder,
}

impl Phase {
    /// Returns a phase that writes every key of the key space once.
    pub(super) fn for_prefill(key_space: u64, txn_keys: u64) -> Self {
        Self {
            workload: Workload::Txn { keys: txn_keys },
            until: StopCondition::Count(key_space),
            rate: None,
            order: KeyOrder::Sequential,
        }
    }
}

/// The settings shared by all phases of a run.
#[derive(Debug)]
pub(super) struct Plan {
    endpoints: Vec<Endpoint>,
    credentials: Credentials,
    connection_plan: ConnectionPlan,
    keys: Arc<Keyspace>,
    value: Arc<str>,
    grpc_values: Values,
    seed: u64,
}

/// The results of a phase.
#[derive(Debug)]
pub(super) struct PhaseResults {
    pub(super) requests: u64,
    pub(super) operations: u64,
    pub(super) elapsed: Duration,
    /// Latency of successful requests (not of single operations), in microseconds.
    pub(super) latency_us: Histogram<u64>,
    pub(super) errors: BTreeMap<String, u64>,
}

impl PhaseResults {
    pub(super) fn error_count(&self) -> u64 {
        self.errors.values().sum()
    }

    pub(super) fn require_any_success(&self) -> Result<(), CliError> {
        match (self.requests, self.errors.keys().next()) {
            (0, Some(error)) => Err(CliError::unavailable(format!("no request succeeded: {error}"))),
            _ => Ok(()),
        }
    }

    pub(super) fn require_no_errors(&self, what: &str) -> Result<(), CliError> {
        match self.errors.iter().next() {
            Some((error, count)) => Err(CliError::unavailable(format!("{what} failed {count} times: {error}"))),
            None => Ok(()),
        }
    }
}

/// State shared by the clients of a phase.
#[derive(Debug)]
struct PhaseState {
    clock: SystemClock,
    deadline: Duration,
    /// Operations not yet handed out.
    operations_left: AtomicU64,
    operations_done: AtomicU64,
    results: Mutex<PhaseResults>,
}

impl Plan {
    pub(super) fn new(load: &BenchLoad, client: &Client, seed: u64) -> Result<Self, CliError> {
        let reach = ConnectionPlan::from_args(load, client.endpoints().len());
        let mut rng = Rng::new(seed);
        let size = usize::try_from(load.value_size).unwrap_or(0);
        // Letters only: the same bytes are fine in a body and in JSON.
        let letter = |number: u64| char::from(b'a' + u8::try_from(number % 26).unwrap_or(0));
        let value: String = (0..size).map(|_| letter(rng.next())).collect();
        Ok(Self {
            endpoints: client.endpoints().to_vec(),
            credentials: client.credentials().clone(),
            connection_plan: reach,
            keys: Arc::new(Keyspace::new(&load.key_prefix, load.key_size, load.key_space)?),
            grpc_values: if load.random_values {
                Values::random(size, rng)
            } else {
                Values::from_one(value.as_bytes())
            },
            value: request::encode_value(reach.api == Api::Gateway, value),
            seed,
        })
    }

    /// Opens a link for each client up front, so that we measure requests and not a burst of handshakes.
    async fn connect_clients(&self) -> Result<Vec<ClientConnection>, CliError> {
        let clients = self.connection_plan.clients;
        if self.connection_plan.api == Api::Grpc {
            let dialled = transport::connect_grpc(&self.endpoints, &self.credentials, self.connection_plan.connections)
                .await
                .map_err(CliError::unavailable)?;
            let link = |(client, etcd): (u64, &Etcd)| ClientConnection::Grpc {
                etcd: Box::new(etcd.clone()),
                keys: Arc::clone(&self.keys),
                values: self.grpc_values.with_seed(self.seed.wrapping_add(client)),
            };
            return Ok((0..clients).zip(dialled.iter().cycle()).map(link).collect());
        }
        let lanes = || (0..clients).zip(self.endpoints.iter().cycle()).map(|(_, endpoint)| endpoint);
        // If a connection fails here, its client retries it and counts the error.
        let wires = join_all(lanes().map(HttpConnection::open)).await;
        let link = |(endpoint, wire): (&Endpoint, std::io::Result<HttpConnection>)| {
            let authorization = http::format_auth_headers(&self.credentials);
            let lines = format!("host: {}\r\n{authorization}", endpoint.authority());
            let gateway = self.connection_plan.api == Api::Gateway;
            let requests = RequestEncoder::new(gateway, Arc::clone(&self.keys), Arc::clone(&self.value), lines);
            ClientConnection::new_http(endpoint.clone(), requests, wire.ok())
        };
        Ok(lanes().zip(wires).map(link).collect())
    }

    pub(super) async fn run_phase(&self, phase: &Phase, label: &'static str) -> Result<PhaseResults, CliError> {
        self.keys.reset_sequence();
        let (deadline, left) = match phase.until {
            StopCondition::Elapsed(duration) => (duration, u64::MAX),
            StopCondition::Count(count) => (Duration::MAX, count),
        };
        let histogram = new_histogram()?;
        let links = self.connect_clients().await?;
        let shared = Arc::new(PhaseState {
            clock: SystemClock::new(),
            deadline,
            operations_left: AtomicU64::new(left),
            operations_done: AtomicU64::new(0),
            results: Mutex::new(PhaseResults {
                requests: 0,
                operations: 0,
                elapsed: Duration::ZERO,
                latency_us: histogram,
                errors: BTreeMap::new(),
            }),
        });
        let tasks = TaskSet::new();
        for (link, index) in links.into_iter().zip(0_u64..) {
            let lane = Worker {
                keys: Arc::clone(&self.keys),
                rng: Rng::new(self.seed ^ index.wrapping_mul(0xa076_1d64_78bd_642f)),
                phase: *phase,
                index,
                worker_count: self.connection_plan.clients,
                txn_keys: Vec::new(),
                shared: Arc::clone(&shared),
            };
            tasks.spawn("bench client", lane.run(link));
        }
        show_progress(&shared, &tasks, label, phase.until).await;
        let shared = Arc::into_inner(shared).ok_or_else(|| CliError::other("a benchmark client did not finish"))?;
        let mut tally = shared.results.into_inner();
        tally.elapsed = shared.clock.monotonic();
        Ok(tally)
    }
}

/// Shows progress until the last client of the phase has finished.
async fn show_progress(shared: &PhaseState, tasks: &TaskSet, label: &'static str, until: StopCondition) {
    let bar = std::io::stderr().is_terminal().then(|| match until {
        StopCondition::Elapsed(_) => ProgressBar::new_spinner(),
        StopCondition::Count(count) => ProgressBar::new(count),
    });
    let mut last_line = Duration::ZERO;
    // `stop` only signals and waits. The clients finish on their own.
    while !tasks.stop(PROGRESS_EVERY).await {
        let (now, done) = (shared.clock.monotonic(), shared.operations_done.load(Ordering::Relaxed));
        let text = format!("{label}: {done} operations, {:.0}/s", per_second(done, now));
        match &bar {
            Some(bar) => {
                bar.set_position(done);
                bar.set_message(text);
            }
            None if now.saturating_sub(last_line) >= LINE_EVERY => {
                last_line = now;
                print_note(&text);
            }
            None => {}
        }
    }
    if let Some(bar) = bar {
        bar.finish_and_clear();
    }
}

/// A client's next request. The keys of a transaction are in `Worker::txn_keys`.
enum NextRequest {
    Single(Operation<'static>),
    Txn,
}

/// One client.
struct Worker {
    keys: Arc<Keyspace>,
    rng: Rng,
    phase: Phase,
    index: u64,
    worker_count: u64,
    /// Keys of the transaction that is being built.
    txn_keys: Vec<u64>,
    shared: Arc<PhaseState>,
}

impl Worker {
    async fn run(mut self, mut link: ClientConnection) {
        let mut turn: u64 = 0;
        while self.shared.clock.monotonic() < self.shared.deadline {
            let keys = self.reserve_operations();
            if keys == 0 {
                return;
            }
            // With a fixed rate, latency counts from when the request was due, so that stalls are not hidden.
            let due = self.scheduled_start(turn);
            turn += 1;
            if let Some(due) = due {
                if due >= self.shared.deadline {
                    return;
                }
                tokio::time::sleep(due.saturating_sub(self.shared.clock.monotonic())).await;
            }
            let ask = self.next_request(keys);
            let start = due.unwrap_or_else(|| self.shared.clock.monotonic());
            let (outcome, keys) = match ask {
                NextRequest::Single(ask) => (link.send_request(ask).await, 1),
                NextRequest::Txn => (
                    link.send_request(Operation::Txn { keys: &self.txn_keys }).await,
                    u64::try_from(self.txn_keys.len()).unwrap_or(0),
                ),
            };
            let took = self.shared.clock.monotonic().saturating_sub(start);
            let lost = outcome.as_ref().is_err_and(|missed| missed.is_connection_lost);
            self.record_outcome(outcome, keys, took);
            if lost {
                tokio::time::sleep(RECONNECT_AFTER).await;
            }
        }
    }

    /// Reserves operations for the next request and returns how many. Returns 0 when none are left.
    fn reserve_operations(&self) -> u64 {
        let wanted = match self.phase.workload {
            Workload::Txn { keys } => keys,
            Workload::Put | Workload::Reads { .. } | Workload::Range { .. } | Workload::Count { .. } => 1,
        };
        let rest = |left: u64| Some(if left == u64::MAX { left } else { left.saturating_sub(wanted) });
        let before = self.shared.operations_left.try_update(Ordering::Relaxed, Ordering::Relaxed, rest);
        before.unwrap_or(0).min(wanted)
    }

    /// Returns when this client's request number `turn` should start, if there is a fixed rate.
    fn scheduled_start(&self, turn: u64) -> Option<Duration> {
        let rate = u128::from(self.phase.rate?);
        let position = u128::from(turn) * u128::from(self.worker_count) + u128::from(self.index);
        Some(Duration::from_nanos(u64::try_from(position * 1_000_000_000 / rate).unwrap_or(u64::MAX)))
    }

    fn next_key(&mut self) -> u64 {
        match self.phase.order {
            KeyOrder::Sequential => self.keys.next_sequential_index(),
            KeyOrder::Random => self.keys.random_index(&mut self.rng),
        }
    }

    /// Chooses the next request, with up to `keys` operations.
    fn next_request(&mut self, keys: u64) -> NextRequest {
        match self.phase.workload {
            Workload::Reads { percent, stale } if self.rng.next() % 100 < percent => {
                NextRequest::Single(Operation::Get { key: self.next_key(), stale })
            }
            Workload::Put | Workload::Reads { .. } => NextRequest::Single(Operation::Put { key: self.next_key() }),
            Workload::Range { keys, stale } => {
                // Keep the whole range within the key space.
                let from = self.next_key() % self.keys.count().saturating_sub(keys).max(1);
                NextRequest::Single(Operation::Range { from, limit: keys, stale })
            }
            Workload::Count { stale } => NextRequest::Single(Operation::Count { stale }),
            Workload::Txn { .. } => {
                // A transaction may write each key only once.
                self.txn_keys.clear();
                for _ in 0..keys {
                    let key = self.next_key();
                    if !self.txn_keys.contains(&key) {
                        self.txn_keys.push(key);
                    }
                }
                NextRequest::Txn
            }
        }
    }

    fn record_outcome(&self, outcome: Result<(), RequestFailure>, keys: u64, took: Duration) {
        let mut tally = self.shared.results.lock();
        match outcome {
            Ok(()) => {
                tally.requests += 1;
                tally.operations += keys;
                let micros = u64::try_from(took.as_micros()).unwrap_or(LATENCY_US_MAX);
                tally.latency_us.saturating_record(micros.clamp(1, LATENCY_US_MAX));
                self.shared.operations_done.fetch_add(keys, Ordering::Relaxed);
            }
            Err(missed) => *tally.errors.entry(missed.reason).or_default() += 1,
        }
    }
}
