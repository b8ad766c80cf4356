//! Tests what steps of the clock do to history, tokens and rate limits, in every store of a log.

use super::Log;
use crate::tests::namespaces::{LIMITS, put_in_namespace, system_proposal};
use crate::{View, levels};
use tenure_model::log::{AuthCommand, Batch, Command, NamespaceCommand, Op, OpReply, Proposal, Reply, Txn};
use tenure_model::{LogPosition, LogTime, NamespaceId, Rate, TokenHash};

const HOUR: u64 = 3_600_000;
const YEAR: u64 = 365 * 24 * HOUR;
const START: u64 = 50 * YEAR;
const TOKEN: [u8; 32] = [1; 32];

/// A log with the namespace 1, a token for ten hours, and a leader whose clocks the test sets.
struct Store {
    log: Log,
    term: u64,
    time: LogTime,
}

impl Store {
    /// It has only one clock so far, as 0.8.0 leaves it.
    fn with_one_clock(now_ms: u64) -> Self {
        let (log, time) = (Log::at_level(levels::TWO_CLOCKS), LogTime { elapsed_ms: 0, time_of_day_ms: now_ms });
        let mut store = Self { log, term: 1, time };
        let token = AuthCommand::KeyCreate {
            hash: TokenHash::new(TOKEN),
            name: "ci".into(),
            user: "ci".into(),
            ttl_ms: Some(10 * HOUR),
        };
        for command in [
            Command::Namespace(NamespaceCommand::Create { name: "team".into(), limits: LIMITS, hosts: Vec::new() }),
            Command::Auth(AuthCommand::UserAdd { name: "ci".into(), password: None }),
            Command::Auth(token),
        ] {
            store.apply(system_proposal(command));
        }
        store.apply(put_in_namespace(1, &["k"]));
        store.time.elapsed_ms = now_ms;
        store
    }

    fn new() -> Self {
        let mut store = Self::with_one_clock(START);
        store.wait(0);
        store
    }

    fn build_entry(&mut self, proposals: Vec<Proposal>) -> (LogPosition, Batch) {
        let LogTime { elapsed_ms, time_of_day_ms: proposed_at_ms } = self.time;
        (LogPosition { term: self.term, ..self.log.next_position() }, Batch { proposed_at_ms, elapsed_ms, proposals })
    }

    /// Also checks that the resulting state survives a snapshot.
    fn apply(&mut self, proposal: Proposal) -> Reply {
        let (at, batch) = self.build_entry(vec![proposal]);
        let reply = self.log.machines.apply_batch(at, &batch).unwrap().outcomes.remove(0).result.unwrap();
        assert_eq!(self.log.take_backup().state_hash(), self.log.machines.state_hash());
        reply
    }

    fn wait(&mut self, passed_ms: u64) {
        self.time = self.time.after(passed_ms);
        self.apply(put_in_namespace(0, &[]));
    }

    fn set_clock(&mut self, time_of_day_ms: u64) {
        self.time.time_of_day_ms = time_of_day_ms;
        self.wait(0);
    }

    fn view(&self, namespace: NamespaceId) -> View {
        self.log.machines.readers().get(namespace).unwrap().view()
    }

    fn find_revisions(&self, at_ms: u64) -> Vec<i64> {
        self.view(1).find_revisions_at(at_ms, self.time.time_of_day_ms).unwrap()
    }

    fn accepts_token(&self) -> bool {
        self.view(0).token(&TokenHash::new(TOKEN)).is_some()
    }
}

#[test]
fn step_ages_no_history() {
    let mut store = Store::new();
    store.term += 1;
    store.set_clock(START + YEAR);
    store.wait(HOUR);
    let view = store.view(1);
    let find_older_than = |age_ms: u64| view.revision_reached_by(view.time().elapsed_ms - age_ms);
    assert_eq!([HOUR, HOUR + 1].map(find_older_than), [Some(2), None]);
}

#[test]
fn token_is_refused_past_its_end_and_dies_once_its_lifetime_was_seen() {
    let mut store = Store::new();
    store.set_clock(START + 10 * HOUR);
    assert!(!store.accepts_token());
    store.set_clock(START - YEAR);
    store.wait(10 * HOUR - 1);
    assert!(store.accepts_token());
    store.wait(1);
    store.set_clock(START);
    assert!(!store.accepts_token());
}

#[test]
fn idle_namespace_knows_when_the_clock_was_set_back() {
    let mut store = Store::new();
    store.wait(3 * HOUR);
    store.set_clock(START + HOUR);
    store.wait(HOUR);
    store.apply(put_in_namespace(1, &["k"]));
    store.wait(3 * HOUR);
    let found = [3, 5, 7].map(|half_hours| store.find_revisions(START + half_hours * HOUR / 2));
    assert_eq!(found, [vec![2], vec![2, 3], vec![3]]);
}

#[test]
fn upgrade_heals_a_clock_that_was_ahead_or_behind() {
    for old_ms in [START + YEAR, START - 2 * HOUR] {
        let mut store = Store::with_one_clock(old_ms);
        store.set_clock(START);
        store.wait(HOUR);
        store.apply(put_in_namespace(1, &["k"]));
        let stamps = [2, 3].map(|revision| store.view(1).find_revision_time(revision).unwrap());
        assert_eq!(stamps, [Some(old_ms), Some(START + HOUR)]);
        assert_eq!([old_ms, START + 1, START + HOUR].map(|at_ms| store.find_revisions(at_ms)), [[2], [2], [3]]);
        assert!(store.accepts_token());
        store.wait(9 * HOUR);
        assert!(!store.accepts_token());
    }
}

#[test]
fn rate_limit_refills_during_a_downtime_but_not_by_a_step() {
    let mut store = Store::new();
    let take = |store: &mut Store| {
        let (rate, lease) = (Rate { interval_ns: HOUR * 1_000_000, burst: 1 }, store.log.index as i64);
        let txn = Txn { success: vec![Op::RateTake { key: "r".into(), rate, cost: 1, lease }], ..Txn::default() };
        let Reply::Txn(reply) = store.apply(system_proposal(Command::Txn(txn)).in_namespace(1)) else { panic!() };
        matches!(reply.results[0], OpReply::RateTake { allowed: true, .. })
    };
    assert!(take(&mut store));
    store.term += 1;
    store.wait(1);
    store.set_clock(START + 2 * HOUR);
    assert!(!take(&mut store));
    store.term += 1;
    store.set_clock(START + 4 * HOUR);
    assert!(take(&mut store));
}

#[test]
fn restore_of_an_earlier_moment_gives_no_token_its_lifetime_back() {
    let mut store = Store::new();
    let mut earlier = store.log.take_backup();
    store.wait(9 * HOUR);
    earlier.keep_newer_decisions(&store.log.machines, None, true).unwrap();
    store.log.machines = earlier;
    store.time = LogTime { elapsed_ms: START, time_of_day_ms: START - YEAR };
    store.wait(HOUR - 1);
    assert!(store.accepts_token());
    store.wait(1);
    assert!(!store.accepts_token());
}
