//! Live request statistics for `top`, collected at the same point as the audit log. An observation covers one period.
//!
//! Invariants: while no observation is active, a request costs one relaxed load of a flag; an observation uses a fixed
//! amount of memory whatever the requests are, and frees it when it ends.

use super::frequent_items::{FrequencyCounter, FrequentItems};
use super::latency::LatencyHistogram;
use super::request_summary::{AuditTarget, Ending};
use parking_lot::{Mutex, RwLock};
use std::collections::HashMap;
use std::io::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_model::KeyRange;
use tenure_model::limits::TOP_REQUESTS_MAX;

const TRACKED_KEYS: usize = 512;
const TRACKED_CLIENTS: usize = 256;
/// Longer keys are truncated to this length for counting.
const KEY_BYTES_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 128;
const LEVELS_MAX: usize = 8;
/// The maximum number of keys counted for one request.
pub(super) const KEYS_PER_REQUEST_MAX: usize = 64;

/// The active observations.
#[derive(Debug, Default)]
pub(super) struct Observations {
    is_any_active: AtomicBool,
    recorders: RwLock<Vec<Arc<Recorder>>>,
}

/// The counts of one observation. `None` once it has ended, even if requests that began during it are still running.
#[derive(Debug)]
pub(super) struct Recorder(Mutex<Option<Counts>>);

#[derive(Debug)]
struct Counts {
    requests: u64,
    operations: HashMap<(&'static str, &'static str), OperationCounts>,
    keys: FrequencyCounter,
    prefixes: FrequencyCounter,
    clients: FrequencyCounter,
    /// A scratch buffer for building names.
    name_buffer: Vec<u8>,
}

#[derive(Debug, Default)]
struct OperationCounts {
    requests: u64,
    failed: u64,
    latencies: LatencyHistogram,
}

/// A request that has been answered or abandoned.
pub(super) struct FinishedRequest<'a> {
    pub(super) api: &'static str,
    pub(super) operation: &'static str,
    pub(super) took: Duration,
    pub(super) ending: Ending,
    pub(super) status: &'a str,
    pub(super) user: Option<&'a str>,
    pub(super) address: Option<IpAddr>,
    pub(super) namespace: Option<&'a str>,
    pub(super) writes: bool,
    pub(super) targets: &'a [AuditTarget],
    /// Keys that were read and are not listed in `targets`.
    pub(super) reads: &'a [AuditTarget],
}

/// The result of an observation.
#[derive(Debug, Default)]
pub struct RequestStats {
    pub requests: u64,
    /// Statistics per operation, most frequent first.
    pub kinds: Vec<OperationStats>,
    pub keys: FrequentItems,
    /// The most frequent prefixes. Each ends with a slash.
    pub prefixes: FrequentItems,
    pub clients: FrequentItems,
}

#[derive(Debug)]
pub struct OperationStats {
    pub api: &'static str,
    pub operation: &'static str,
    pub requests: u64,
    /// Requests that failed because the member was overloaded or unhealthy. A missing permission or key does not count.
    pub failed: u64,
    /// The latency histogram as (upper bound in microseconds, count).
    pub latencies: Vec<(u64, u64)>,
}

/// An active observation. It ends when dropped.
#[derive(Debug)]
pub(crate) struct Observation {
    observations: Arc<Observations>,
    recorder: Arc<Recorder>,
}

impl Observations {
    pub(super) fn active_recorders(&self) -> Vec<Arc<Recorder>> {
        // Relaxed is enough: counting need not start or stop at an exact request.
        if self.is_any_active.load(Ordering::Relaxed) { self.recorders.read().clone() } else { Vec::new() }
    }

    /// Starts an observation. Returns `None` if the maximum number is already active.
    pub(super) fn start(self: &Arc<Self>) -> Option<Observation> {
        let mut rounds = self.recorders.write();
        if rounds.len() >= TOP_REQUESTS_MAX {
            return None;
        }
        let round = Arc::new(Recorder(Mutex::new(Some(Counts::new()))));
        rounds.push(Arc::clone(&round));
        self.is_any_active.store(true, Ordering::Relaxed);
        Some(Observation { observations: Arc::clone(self), recorder: round })
    }
}

impl Observation {
    #[must_use]
    pub(crate) fn finish(self) -> RequestStats {
        let counts = self.recorder.0.lock().take();
        counts.map(Counts::finish).unwrap_or_default()
    }
}

impl Drop for Observation {
    fn drop(&mut self) {
        self.recorder.0.lock().take();
        let mut rounds = self.observations.recorders.write();
        rounds.retain(|round| !Arc::ptr_eq(round, &self.recorder));
        self.observations.is_any_active.store(!rounds.is_empty(), Ordering::Relaxed);
    }
}

impl Recorder {
    pub(super) fn record_request(&self, request: &FinishedRequest<'_>) {
        if let Some(counts) = &mut *self.0.lock() {
            counts.record_request(request);
        }
    }
}

fn truncate(text: &[u8], most: usize) -> &[u8] {
    &text[..text.len().min(most)]
}

impl Counts {
    fn new() -> Self {
        Self {
            requests: 0,
            operations: HashMap::new(),
            keys: FrequencyCounter::new(TRACKED_KEYS),
            prefixes: FrequencyCounter::new(TRACKED_KEYS),
            clients: FrequencyCounter::new(TRACKED_CLIENTS),
            name_buffer: Vec::new(),
        }
    }

    fn record_request(&mut self, request: &FinishedRequest<'_>) {
        self.requests += 1;
        let kind = self.operations.entry((request.api, request.operation)).or_default();
        kind.requests += 1;
        kind.failed += u64::from(is_server_failure(request.ending, request.status));
        kind.latencies.add(u64::try_from(request.took.as_micros()).unwrap_or(u64::MAX));
        self.start_name(request.user.map_or(b"", str::as_bytes));
        if let Some(address) = request.address {
            // Writing to a `Vec` cannot fail.
            write!(self.name_buffer, "{address}").ok();
        }
        self.clients.add(&self.name_buffer, request.writes);
        let touched =
            request.targets.iter().map(|on| (on, request.writes)).chain(request.reads.iter().map(|on| (on, false)));
        for (on, writes) in touched.take(KEYS_PER_REQUEST_MAX) {
            self.start_name(request.namespace.map_or(b"", str::as_bytes));
            self.count_key_and_prefixes(on, writes);
        }
    }

    /// Starts a name in the scratch buffer with its owner and a zero byte.
    fn start_name(&mut self, owner: &[u8]) {
        self.name_buffer.clear();
        self.name_buffer.extend_from_slice(truncate(owner, NAME_BYTES_MAX));
        self.name_buffer.push(0);
    }

    fn count_key_and_prefixes(&mut self, on: &AuditTarget, writes: bool) {
        let begins = self.name_buffer.len();
        let below = match on {
            AuditTarget::Key(key) => {
                self.name_buffer.extend_from_slice(truncate(key, KEY_BYTES_MAX));
                self.keys.add(&self.name_buffer, writes);
                self.name_buffer.len()
            }
            AuditTarget::Keys(range) => {
                self.name_buffer.extend_from_slice(truncate(common_prefix(range), KEY_BYTES_MAX));
                self.name_buffer.len()
            }
            _ => return,
        };
        let slashes = (begins..below).filter(|at| self.name_buffer[*at] == b'/').take(LEVELS_MAX);
        for at in slashes {
            self.prefixes.add(&self.name_buffer[..=at], writes);
        }
    }

    fn finish(self) -> RequestStats {
        let mut kinds: Vec<OperationStats> = self
            .operations
            .into_iter()
            .map(|((api, operation), OperationCounts { requests, failed, latencies })| OperationStats {
                api,
                operation,
                requests,
                failed,
                latencies: latencies.buckets(),
            })
            .collect();
        kinds.sort_by_key(|kind| (std::cmp::Reverse(kind.requests), kind.api, kind.operation));
        let (keys, prefixes, clients) = (self.keys.finish(), self.prefixes.finish(), self.clients.finish());
        RequestStats { requests: self.requests, kinds, keys, prefixes, clients }
    }
}

/// Returns the common prefix of all keys in a range.
fn common_prefix(range: &KeyRange) -> &[u8] {
    let Some(end) = &range.end else { return b"" };
    let same = range.start.iter().zip(end).take_while(|(start, end)| start == end).count();
    // The prefix `app/` ends at `app0`, but all its keys include the slash.
    if KeyRange::prefix(range.start.clone()) == *range { &range.start } else { &range.start[..same] }
}

/// Whether the outcome counts as a server-side failure. Errors caused by the request itself do not.
fn is_server_failure(ending: Ending, status: &str) -> bool {
    const CODES: [&str; 6] = ["429", "ResourceExhausted", "Internal", "Unavailable", "DeadlineExceeded", "DataLoss"];
    ending == Ending::Unknown || status.starts_with('5') || CODES.contains(&status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::frequent_items::FrequentItem;
    use bytes::Bytes;

    fn build_request<'a>(on: &'a [AuditTarget], reads: &'a [AuditTarget]) -> FinishedRequest<'a> {
        FinishedRequest {
            api: "rest",
            operation: "kvPut",
            took: Duration::from_micros(100),
            ending: Ending::Done,
            status: "200",
            user: Some("ann"),
            address: None,
            namespace: None,
            writes: true,
            targets: on,
            reads,
        }
    }

    fn list_counts(heavies: &FrequentItems) -> Vec<(String, u64, u64)> {
        let text = |heavy: &FrequentItem| String::from_utf8_lossy(&heavy.thing).replace('\0', "|");
        heavies.things.iter().map(|heavy| (text(heavy), heavy.count, heavy.writes)).collect()
    }

    #[test]
    fn key_is_counted_under_each_of_its_prefixes() {
        let (looks, key) = (Arc::new(Observations::default()), |key: &'static str| {
            AuditTarget::Key(Bytes::from_static(key.as_bytes()))
        });
        assert!(looks.active_recorders().is_empty());
        let look = looks.start().unwrap();
        let list = [AuditTarget::Keys(KeyRange::prefix("app/db/")), AuditTarget::Keys(KeyRange::all())];
        let (written, long) = ([key("app/db/host")], [AuditTarget::Key(vec![b'x'; 10_000].into())]);
        for request in [
            build_request(&written, &list),
            FinishedRequest { namespace: Some("team"), writes: false, ..build_request(&written, &long) },
        ] {
            looks.active_recorders().iter().for_each(|round| round.record_request(&request));
        }
        let seen = look.finish();
        let own = |text: &str, count, writes| (text.to_owned(), count, writes);
        assert_eq!(
            list_counts(&seen.keys),
            [own("|app/db/host", 1, 1), own("team|app/db/host", 1, 0), own(&format!("team|{}", "x".repeat(256)), 1, 0)]
        );
        let prefixes = [own("|app/", 2, 1), own("|app/db/", 2, 1), own("team|app/", 1, 0), own("team|app/db/", 1, 0)];
        assert_eq!(list_counts(&seen.prefixes), prefixes);
        assert_eq!((list_counts(&seen.clients), seen.requests), (vec![own("ann|", 2, 1)], 2));
        assert_eq!((seen.kinds[0].requests, seen.kinds[0].failed, seen.kinds[0].latencies.len()), (2, 0, 1));
        assert!(looks.active_recorders().is_empty(), "nobody looks any more");
    }

    #[test]
    fn observations_are_limited_and_ignore_requests_after_they_end() {
        let looks = Arc::new(Observations::default());
        let mut all: Vec<Observation> = std::iter::from_fn(|| looks.start()).collect();
        assert_eq!(all.len(), TOP_REQUESTS_MAX);
        let under_way = looks.active_recorders();
        all.pop();
        assert!(looks.start().is_some());
        all.clear();
        under_way.iter().for_each(|round| round.record_request(&build_request(&[], &[])));
        assert!(under_way.iter().all(|round| round.0.lock().is_none()) && looks.active_recorders().is_empty());
    }

    #[test]
    fn no_trail_is_built_without_a_log_or_an_observation() {
        let audit = super::super::Audit::default();
        assert!(audit.start_trail(|| panic!("nobody asked for it")).is_none());
        let look = audit.start_observation().unwrap();
        let trail = audit.start_trail(super::super::Request::default).unwrap();
        trail.finish(Ending::Done, "200");
        assert_eq!(look.finish().requests, 1);
        assert!(audit.start_trail(|| panic!("nobody asks any more")).is_none());
    }

    #[test]
    fn client_errors_do_not_count_as_server_failures() {
        assert!(
            is_server_failure(Ending::Failed, "503")
                && is_server_failure(Ending::Failed, "429")
                && is_server_failure(Ending::Unknown, "")
        );
        assert!(
            !is_server_failure(Ending::Failed, "404")
                && !is_server_failure(Ending::Refused, "403")
                && !is_server_failure(Ending::Done, "Ok")
        );
    }
}
