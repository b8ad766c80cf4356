//! Injects many faults into one member under load. After each, the member's history is checked against every response
//! that the clients received.

use super::server::{LaunchConfig, stop};
use super::workload::{KeyPool, Workload};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tenure_test_support::check::{Violation, check_history};
use tenure_test_support::http::Client;
use tenure_test_support::linear;
use tenure_test_support::op::{Answer, Key, Log, Op, State};
use tenure_test_support::process::ServerProcess;

const CLIENTS: usize = 8;

#[derive(Debug)]
pub(crate) struct Campaign {
    pub(crate) setup: LaunchConfig,
    pool: Arc<KeyPool>,
    /// The verified state of the store after the last fault.
    state: State,
    log: Log,
    ops: Vec<Op>,
    seed: u64,
    faults: u64,
}

impl Campaign {
    pub(crate) fn new(setup: LaunchConfig, seed: u64) -> Self {
        let (state, log) = (State::empty(), Log::new());
        Self { setup, pool: KeyPool::new(), state, log, ops: Vec::new(), seed, faults: 0 }
    }

    /// Runs load on `server` until `fault` has ended it, and returns the clients' operations. `fault` receives the
    /// server and a function that counts the operations answered so far.
    pub(crate) fn run_load_during_fault(
        &mut self,
        server: ServerProcess,
        fault: impl FnOnce(ServerProcess, &dyn Fn() -> u64),
    ) -> Vec<Op> {
        self.faults += 1;
        let seed = self.seed.wrapping_add(self.faults);
        let load = Workload::start(&self.pool, self.setup.address, CLIENTS, seed);
        fault(server, &|| load.answered_count());
        load.stop()
    }

    /// Checks the operations of one fault window against the restarted member.
    pub(crate) fn verify_fault_window(&mut self, mut ops: Vec<Op>) {
        let restarted = self.pool.now();
        for op in ops.iter_mut().filter(|op| op.answer == Answer::Unknown) {
            op.returned = restarted;
        }
        let mut client = self.setup.client();
        let log = read_log(&mut client, self.state.revision, &collect_keys(&ops));
        if let Err(Violation { kind, detail }) = check_history(&self.state, &ops, &log) {
            panic!("VIOLATION after fault {} (seed {}): {kind:?}: {detail}", self.faults, self.seed);
        }
        self.state.replay(&log);
        self.log.extend(log);
        self.ops.extend(ops);
    }

    /// Runs the final checks: the whole history again, the listing, a graceful restart, and every key's
    /// linearizability. Prints a summary of the run.
    pub(crate) fn run_final_checks(&mut self, server: ServerProcess, name: &str) {
        let seed = self.seed;
        let mut client = self.setup.client();
        assert!(
            read_log(&mut client, 1, &collect_keys(&self.ops)) == self.log,
            "VIOLATION (seed {seed}): history changed after it was read"
        );
        let listed = read_state(&mut client);
        assert!(listed == self.state, "VIOLATION (seed {seed}): the listing is not what history leads to");
        let hash = read_hash(&mut client);
        stop(server);
        let server = self.setup.start();
        let mut client = self.setup.client();
        assert!(read_state(&mut client) == self.state, "VIOLATION (seed {seed}): a graceful restart changed the store");
        assert_eq!(read_hash(&mut client), hash, "VIOLATION (seed {seed}): a graceful restart changed the hash");
        stop(server);
        let keys = match linear::check_linearizability(&self.ops) {
            Ok(keys) => keys,
            Err((key, verdict)) => panic!("VIOLATION (seed {seed}): key {key} is {verdict:?}"),
        };
        let count = |wanted: fn(&Answer) -> bool| self.ops.iter().filter(|op| wanted(&op.answer)).count();
        let unknown = count(|answer| *answer == Answer::Unknown);
        let refused = count(|answer| *answer == Answer::No);
        let answered = self.ops.len() - unknown - refused;
        eprintln!(
            "{name}: {} faults, {answered} operations answered, {unknown} unknown, {refused} not applied, \
             {} revisions, {keys} keys linearizable",
            self.faults,
            self.log.len()
        );
        // A run in which little happened proves little.
        let faults = usize::try_from(self.faults).expect("a count");
        assert!(answered >= 20 * faults, "only {answered} operations through {faults} faults: the run is void");
        assert!(unknown >= faults / 2, "only {unknown} operations were hit by {faults} faults: the run is void");
    }
}

/// Reads the changes after a revision from the histories of `keys` and of all existing keys. A change to any other key
/// shows up as a gap in the revisions.
pub(crate) fn read_log(client: &mut Client, after: i64, keys: &BTreeSet<Key>) -> Log {
    let mut keys = keys.clone();
    let listed = read_state(client).keys.into_iter().filter(|(_, (revision, _))| *revision > after);
    keys.extend(listed.map(|(key, _)| key));
    let mut log = Log::new();
    for key in keys {
        for (revision, value) in read_key_history(client, &key, after) {
            let twice = log.entry(revision).or_default().insert(key.clone(), value);
            assert!(twice.is_none(), "VIOLATION: {key} twice in revision {revision}");
        }
    }
    log
}

/// Versions of one key after a revision, newest first.
fn read_key_history(client: &mut Client, key: &Key, after: i64) -> Vec<(i64, Option<String>)> {
    let mut versions = Vec::new();
    let mut before = String::new();
    loop {
        let answer = client.get(&format!("/v1/history/{key}?limit=1000{before}")).expect("the member answers");
        if answer.status == 404 {
            return versions;
        }
        assert_readable(answer.status, &answer.body);
        let page = answer.json();
        for item in page["items"].as_array().expect("items") {
            let revision = item["revision"].as_i64().expect("a revision");
            if revision <= after {
                return versions;
            }
            let value = (item["type"] == "put").then(|| item["value"].as_str().expect("a text value").to_owned());
            versions.push((revision, value));
        }
        match page["next_before"].as_i64() {
            Some(next) => before = format!("&before={next}"),
            None => return versions,
        }
    }
}

/// A member starts even if it has lost values, and answers a read of one with `value-lost`.
fn assert_readable(status: u16, body: &[u8]) {
    let body = String::from_utf8_lossy(body);
    assert!(!body.contains(r#""code":"value-lost""#), "VIOLATION: an acknowledged value is lost: {body}");
    assert_eq!(status, 200, "{body}");
}

/// Every key that these operations named.
fn collect_keys(ops: &[Op]) -> BTreeSet<Key> {
    ops.iter().flat_map(|op| op.action.keys()).cloned().collect()
}

fn read_state(client: &mut Client) -> State {
    let mut state = State::default();
    let mut cursor = String::new();
    loop {
        let answer = client.get(&format!("/v1/kv?prefix=&limit=1000{cursor}")).expect("the member answers");
        assert_readable(answer.status, &answer.body);
        let page = answer.json();
        state.revision = page["revision"].as_i64().expect("a revision");
        for item in page["items"].as_array().expect("items") {
            let key = item["key"].as_str().expect("a text key").to_owned();
            let value = item["value"].as_str().expect("a text value").to_owned();
            state.keys.insert(key, (item["mod_revision"].as_i64().expect("a revision"), value));
        }
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return state,
        }
    }
}

pub(crate) fn read_hash(client: &mut Client) -> String {
    let answer = super::eventually_blocking("the hash", Duration::from_secs(10), || client.get("/v1/hash").ok());
    answer.json()["hash"].as_str().expect("a hash").to_owned()
}
