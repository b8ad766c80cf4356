//! Live request statistics for `top`, collected at the same point as the audit log. An observation covers one period.
//!
//! Invariants: while no observation is active, a request costs one relaxed load of a flag; an observation uses a fixed
//! amount of memory whatever the requests are, and frees it when it ends.

use super::heaviest::{Heavies, Heaviest};
use super::latency::Latencies;
use super::terms::{Ending, On};
use crate::model::KeyRange;
use crate::model::limits::TOP_REQUESTS_MAX;
use parking_lot::{Mutex, RwLock};
use std::collections::HashMap;
use std::io::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const KEYS: usize = 512;
const CLIENTS: usize = 256;
/// Longer keys are truncated to this length for counting.
const KEY_BYTES_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 128;
const LEVELS_MAX: usize = 8;
/// The maximum number of keys counted for one request.
pub(super) const TOUCHED_MAX: usize = 64;

/// The active observations.
#[derive(Debug, Default)]
pub(super) struct Looks {
    is_any: AtomicBool,
    rounds: RwLock<Vec<Arc<Round>>>,
}

/// The counts of one observation. `None` once it has ended, even if requests that began during it are still running.
#[derive(Debug)]
pub(super) struct Round(Mutex<Option<Counts>>);

#[derive(Debug)]
struct Counts {
    requests: u64,
    kinds: HashMap<(&'static str, &'static str), Kind>,
    keys: Heaviest,
    prefixes: Heaviest,
    clients: Heaviest,
    /// A scratch buffer for building names.
    text: Vec<u8>,
}

#[derive(Debug, Default)]
struct Kind {
    requests: u64,
    failed: u64,
    latencies: Latencies,
}

/// A request that has been answered or abandoned.
pub(super) struct Request<'a> {
    pub(super) api: &'static str,
    pub(super) operation: &'static str,
    pub(super) took: Duration,
    pub(super) ending: Ending,
    pub(super) status: &'a str,
    pub(super) user: Option<&'a str>,
    pub(super) address: Option<IpAddr>,
    pub(super) namespace: Option<&'a str>,
    pub(super) writes: bool,
    pub(super) on: &'a [On],
    /// Keys that were read and are not listed in `on`.
    pub(super) reads: &'a [On],
}

/// The result of an observation.
#[derive(Debug, Default)]
pub struct Seen {
    pub requests: u64,
    /// Statistics per operation, most frequent first.
    pub kinds: Vec<SeenKind>,
    pub keys: Heavies,
    /// The most frequent prefixes. Each ends with a slash.
    pub prefixes: Heavies,
    pub clients: Heavies,
}

#[derive(Debug)]
pub struct SeenKind {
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
pub struct Look {
    looks: Arc<Looks>,
    round: Arc<Round>,
}

impl Looks {
    pub(super) fn rounds(&self) -> Vec<Arc<Round>> {
        // Relaxed is enough: counting need not start or stop at an exact request.
        if self.is_any.load(Ordering::Relaxed) { self.rounds.read().clone() } else { Vec::new() }
    }

    /// Starts an observation. Returns `None` if the maximum number is already active.
    pub(super) fn begin(self: &Arc<Self>) -> Option<Look> {
        let mut rounds = self.rounds.write();
        if rounds.len() >= TOP_REQUESTS_MAX {
            return None;
        }
        let round = Arc::new(Round(Mutex::new(Some(Counts::new()))));
        rounds.push(Arc::clone(&round));
        self.is_any.store(true, Ordering::Relaxed);
        Some(Look { looks: Arc::clone(self), round })
    }
}

impl Look {
    #[must_use]
    pub fn finish(self) -> Seen {
        let counts = self.round.0.lock().take();
        counts.map(Counts::finish).unwrap_or_default()
    }
}

impl Drop for Look {
    fn drop(&mut self) {
        self.round.0.lock().take();
        let mut rounds = self.looks.rounds.write();
        rounds.retain(|round| !Arc::ptr_eq(round, &self.round));
        self.looks.is_any.store(!rounds.is_empty(), Ordering::Relaxed);
    }
}

impl Round {
    pub(super) fn note(&self, request: &Request<'_>) {
        if let Some(counts) = &mut *self.0.lock() {
            counts.note(request);
        }
    }
}

fn cut(text: &[u8], most: usize) -> &[u8] {
    &text[..text.len().min(most)]
}

impl Counts {
    fn new() -> Self {
        Self {
            requests: 0,
            kinds: HashMap::new(),
            keys: Heaviest::new(KEYS),
            prefixes: Heaviest::new(KEYS),
            clients: Heaviest::new(CLIENTS),
            text: Vec::new(),
        }
    }

    fn note(&mut self, request: &Request<'_>) {
        self.requests += 1;
        let kind = self.kinds.entry((request.api, request.operation)).or_default();
        kind.requests += 1;
        kind.failed += u64::from(is_failure(request.ending, request.status));
        kind.latencies.add(u64::try_from(request.took.as_micros()).unwrap_or(u64::MAX));
        self.begin(request.user.map_or(b"", str::as_bytes));
        if let Some(address) = request.address {
            // Writing to a `Vec` cannot fail.
            write!(self.text, "{address}").ok();
        }
        self.clients.add(&self.text, request.writes);
        let touched =
            request.on.iter().map(|on| (on, request.writes)).chain(request.reads.iter().map(|on| (on, false)));
        for (on, writes) in touched.take(TOUCHED_MAX) {
            self.begin(request.namespace.map_or(b"", str::as_bytes));
            self.touch(on, writes);
        }
    }

    /// Starts a name in the scratch buffer with its owner and a zero byte.
    fn begin(&mut self, owner: &[u8]) {
        self.text.clear();
        self.text.extend_from_slice(cut(owner, NAME_BYTES_MAX));
        self.text.push(0);
    }

    fn touch(&mut self, on: &On, writes: bool) {
        let begins = self.text.len();
        let below = match on {
            On::Key(key) => {
                self.text.extend_from_slice(cut(key, KEY_BYTES_MAX));
                self.keys.add(&self.text, writes);
                self.text.len()
            }
            On::Keys(range) => {
                self.text.extend_from_slice(cut(in_common(range), KEY_BYTES_MAX));
                self.text.len()
            }
            _ => return,
        };
        let slashes = (begins..below).filter(|at| self.text[*at] == b'/').take(LEVELS_MAX);
        for at in slashes {
            self.prefixes.add(&self.text[..=at], writes);
        }
    }

    fn finish(self) -> Seen {
        let mut kinds: Vec<SeenKind> = self
            .kinds
            .into_iter()
            .map(|((api, operation), Kind { requests, failed, latencies })| SeenKind {
                api,
                operation,
                requests,
                failed,
                latencies: latencies.buckets(),
            })
            .collect();
        kinds.sort_by_key(|kind| (std::cmp::Reverse(kind.requests), kind.api, kind.operation));
        let (keys, prefixes, clients) = (self.keys.finish(), self.prefixes.finish(), self.clients.finish());
        Seen { requests: self.requests, kinds, keys, prefixes, clients }
    }
}

/// Returns the common prefix of all keys in a range.
fn in_common(range: &KeyRange) -> &[u8] {
    let Some(end) = &range.end else { return b"" };
    let same = range.start.iter().zip(end).take_while(|(start, end)| start == end).count();
    // The prefix `app/` ends at `app0`, but all its keys include the slash.
    if KeyRange::prefix(range.start.clone()) == *range { &range.start } else { &range.start[..same] }
}

/// Whether the outcome counts as a server-side failure. Errors caused by the request itself do not.
fn is_failure(ending: Ending, status: &str) -> bool {
    const CODES: [&str; 6] = ["429", "ResourceExhausted", "Internal", "Unavailable", "DeadlineExceeded", "DataLoss"];
    ending == Ending::Unknown || status.starts_with('5') || CODES.contains(&status)
}

#[cfg(test)]
mod tests {
    use super::super::Heavy;
    use super::*;
    use bytes::Bytes;

    fn request<'a>(on: &'a [On], reads: &'a [On]) -> Request<'a> {
        Request {
            api: "rest",
            operation: "kvPut",
            took: Duration::from_micros(100),
            ending: Ending::Done,
            status: "200",
            user: Some("ann"),
            address: None,
            namespace: None,
            writes: true,
            on,
            reads,
        }
    }

    fn told(heavies: &Heavies) -> Vec<(String, u64, u64)> {
        let text = |heavy: &Heavy| String::from_utf8_lossy(&heavy.thing).replace('\0', "|");
        heavies.things.iter().map(|heavy| (text(heavy), heavy.count, heavy.writes)).collect()
    }

    #[test]
    fn keys_count_with_all_that_they_lie_below() {
        let (looks, key) =
            (Arc::new(Looks::default()), |key: &'static str| On::Key(Bytes::from_static(key.as_bytes())));
        assert!(looks.rounds().is_empty());
        let look = looks.begin().unwrap();
        let list = [On::Keys(KeyRange::prefix("app/db/")), On::Keys(KeyRange::all())];
        let (written, long) = ([key("app/db/host")], [On::Key(vec![b'x'; 10_000].into())]);
        for request in
            [request(&written, &list), Request { namespace: Some("team"), writes: false, ..request(&written, &long) }]
        {
            looks.rounds().iter().for_each(|round| round.note(&request));
        }
        let seen = look.finish();
        let own = |text: &str, count, writes| (text.to_owned(), count, writes);
        assert_eq!(
            told(&seen.keys),
            [own("|app/db/host", 1, 1), own("team|app/db/host", 1, 0), own(&format!("team|{}", "x".repeat(256)), 1, 0)]
        );
        let prefixes = [own("|app/", 2, 1), own("|app/db/", 2, 1), own("team|app/", 1, 0), own("team|app/db/", 1, 0)];
        assert_eq!(told(&seen.prefixes), prefixes);
        assert_eq!((told(&seen.clients), seen.requests), (vec![own("ann|", 2, 1)], 2));
        assert_eq!((seen.kinds[0].requests, seen.kinds[0].failed, seen.kinds[0].latencies.len()), (2, 0, 1));
        assert!(looks.rounds().is_empty(), "nobody looks any more");
    }

    #[test]
    fn few_may_look_at_once_and_what_ends_later_costs_nothing() {
        let looks = Arc::new(Looks::default());
        let mut all: Vec<Look> = std::iter::from_fn(|| looks.begin()).collect();
        assert_eq!(all.len(), TOP_REQUESTS_MAX);
        let under_way = looks.rounds();
        all.pop();
        assert!(looks.begin().is_some());
        all.clear();
        under_way.iter().for_each(|round| round.note(&request(&[], &[])));
        assert!(under_way.iter().all(|round| round.0.lock().is_none()) && looks.rounds().is_empty());
    }

    #[test]
    fn a_request_that_nobody_wants_to_know_of_is_not_even_described() {
        let audit = super::super::Audit::default();
        assert!(audit.begin(|| panic!("nobody asked for it")).is_none());
        let look = audit.look().unwrap();
        let trail = audit.begin(super::super::Request::default).unwrap();
        trail.ended(Ending::Done, "200");
        assert_eq!(look.finish().requests, 1);
        assert!(audit.begin(|| panic!("nobody asks any more")).is_none());
    }

    #[test]
    fn only_what_the_request_did_not_earn_is_a_failure() {
        assert!(
            is_failure(Ending::Failed, "503") && is_failure(Ending::Failed, "429") && is_failure(Ending::Unknown, "")
        );
        assert!(
            !is_failure(Ending::Failed, "404")
                && !is_failure(Ending::Refused, "403")
                && !is_failure(Ending::Done, "Ok")
        );
    }
}
