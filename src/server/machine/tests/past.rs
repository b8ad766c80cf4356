//! Compares reads of the past (revision at a time, diffs, changes) and reverts with a record of every write, across
//! compaction, trimming, restarts, and leaders whose clocks are behind log time.

use super::generate::TestRng;
use super::support::{Rig, anonymous_proposal, put_op, put_op_with_lease};
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_model::log::{Command, Op, Proposal, Reply, TxnReply};
use tenure_model::{
    Caller, ChangesOp, DeleteReason, DiffOp, HistoryItem, KeyRange, LeaseChoice, Rejection, Revert, Reverted, Revision,
};
use tenure_test_support::settings::size_for_run;

const KEYS: u64 = 200;

type Versions = BTreeMap<Revision, Option<Bytes>>;

/// Every write, with its time.
#[derive(Default)]
struct WriteLog {
    keys: BTreeMap<Bytes, Versions>,
    times: Vec<u64>,
    changes: BTreeMap<Revision, Vec<Bytes>>,
}

impl WriteLog {
    fn value_at(&self, key: &Bytes, revision: Revision) -> Option<&Bytes> {
        self.keys.get(key)?.range(..=revision).next_back()?.1.as_ref()
    }

    /// Revisions begin at 1, the empty store.
    fn revision_at_time(&self, at_ms: u64, oldest: Revision) -> Revision {
        (self.times.partition_point(|time| *time <= at_ms) as Revision + 1).max(oldest)
    }

    fn expected_diff(
        &self,
        range: &KeyRange,
        from: Revision,
        to: Revision,
    ) -> Vec<(Bytes, Option<Bytes>, Option<Bytes>)> {
        let keys = self.keys.keys().filter(|key| range.contains_visible(key));
        let states = keys.map(|key| (key.clone(), self.value_at(key, from).cloned(), self.value_at(key, to).cloned()));
        states.filter(|(_, before, after)| before != after).collect()
    }
}

struct Scenario {
    rig: Rig,
    record: WriteLog,
    dice: TestRng,
    compacted: Revision,
}

impl Scenario {
    fn current_revision(&self) -> Revision {
        self.record.times.len() as Revision + 1
    }

    fn apply(&mut self, command: Command) -> Result<Reply, Rejection> {
        let applied = self.rig.apply(vec![anonymous_proposal(command)]);
        let now_ms = self.rig.machine.reader().view().time_of_day_ms();
        for revision in &applied.events {
            self.record.times.push(now_ms);
            assert_eq!(revision.revision, self.current_revision());
            for event in revision.events.iter() {
                let value = (event.kv.version > 0).then(|| event.kv.value.clone());
                self.record.keys.entry(event.kv.key.clone()).or_default().insert(revision.revision, value);
                self.record.changes.entry(revision.revision).or_default().push(event.kv.key.clone());
            }
        }
        applied.outcomes.into_iter().next().unwrap().result
    }

    fn random_key(&mut self) -> String {
        let number = self.dice.below(KEYS);
        // Half of the writes go to a few hot keys.
        let number = if self.dice.one_in(2) { number % 5 } else { number };
        format!("{}/{}", ["app", "app/db", "web"][number as usize % 3], number)
    }

    fn random_range(&mut self) -> KeyRange {
        let prefix = self.dice.pick(&["", "app/", "app/db/", "web/1", "nothing"]);
        KeyRange::prefix(prefix)
    }

    fn random_readable_revision(&mut self) -> Revision {
        let oldest = self.compacted.max(1);
        oldest + self.dice.below((self.current_revision() - oldest) as u64 + 1) as Revision
    }

    fn apply_random_write(&mut self) {
        // The leader's clock may be behind what was applied: log time does not go back.
        self.rig.now_ms = match self.dice.below(50) {
            0 => self.rig.now_ms.saturating_sub(5_000),
            1 => self.rig.now_ms + 60_000,
            few => self.rig.now_ms + few % 3,
        };
        let (key, other) = (self.random_key(), self.random_key());
        let value = self.dice.below(4).to_string();
        match self.dice.below(100) {
            0..70 => drop(self.apply(single_op_txn(put_op(&key, &value)))),
            70..80 => drop(self.apply(single_op_txn(Op::Delete { range: KeyRange::key(key), prev_kv: false }))),
            80..90 if key != other => {
                let ops = vec![put_op(&key, &value), put_op(&other, "both")];
                self.apply(Command::Txn(tenure_model::log::Txn { success: ops, ..Default::default() })).unwrap();
            }
            90 => {
                let id = self.dice.next() as i64 & i64::MAX;
                drop(self.apply(single_op_txn(put_op_with_lease(
                    &key,
                    "leased",
                    LeaseChoice::Implicit { id, ttl_ms: 5000 },
                ))));
                if self.dice.one_in(2) {
                    drop(self.apply(Command::LeaseRevoke { id, reason: DeleteReason::Expired }));
                }
            }
            _ => {}
        }
    }

    fn compact_randomly(&mut self) {
        let revision = self.random_readable_revision();
        if let Ok(Reply::Compact { compacted_revision, .. }) = self.apply(Command::Compact { revision }) {
            self.compacted = compacted_revision;
        }
        if self.dice.one_in(2) {
            self.rig.trim_fully();
        }
    }

    fn check_historical_reads(&mut self) {
        let view = self.rig.machine.reader().view();
        let oldest = self.compacted.max(1);
        let times = &self.record.times;
        let at_ms = times[self.dice.below(times.len() as u64) as usize] + self.dice.below(3) - 1;
        assert_eq!(
            view.find_revisions_at(at_ms, view.time_of_day_ms()).unwrap(),
            [self.record.revision_at_time(at_ms, oldest)],
            "at {at_ms}"
        );
        let (range, from, to) = (self.random_range(), self.random_readable_revision(), self.random_readable_revision());
        let told = self.read_paged_diff(&range, from, to);
        assert_eq!(told, self.record.expected_diff(&range, from, to), "{range:?} from {from} to {to}");
        self.check_changes(&range);
    }

    /// Reads a diff in small pages.
    fn read_paged_diff(
        &mut self,
        range: &KeyRange,
        from: Revision,
        to: Revision,
    ) -> Vec<(Bytes, Option<Bytes>, Option<Bytes>)> {
        let view = self.rig.machine.reader().view();
        let limit = 1 + self.dice.below(40);
        let mut op = DiffOp { range: range.clone(), from, to, resume: None, limit, bytes_max: 4096 };
        let mut told = Vec::new();
        loop {
            let page = view.diff(&Caller::Anonymous, &op).unwrap();
            for item in page.items {
                let last = self.record.keys[&item.key].range(..=from.max(to)).next_back().unwrap();
                assert_eq!((item.revision, item.stamp.at_ms), (*last.0, self.record.times[*last.0 as usize - 2]));
                told.push((item.key, item.before.map(|kv| kv.value), item.after.map(|kv| kv.value)));
            }
            op.resume = page.next;
            if op.resume.is_none() {
                return told;
            }
        }
    }

    fn check_changes(&mut self, range: &KeyRange) {
        let view = self.rig.machine.reader().view();
        let position = (self.random_readable_revision(), 0);
        let before = self.dice.one_in(2).then_some(position);
        let mut op = ChangesOp { range: range.clone(), before, limit: 1 + self.dice.below(20), keys_only: false };
        let mut told = Vec::new();
        while told.len() < 60 {
            let page = view.changes(&Caller::Anonymous, &op).unwrap();
            told.extend(page.items.into_iter().map(|changed| match changed.item {
                HistoryItem::Put(kv, _) => (kv.mod_revision, changed.key),
                HistoryItem::Delete { revision, .. } => (revision, changed.key),
            }));
            op.before = page.next;
            if op.before.is_none() {
                break;
            }
        }
        let below = before.map_or(Revision::MAX, |(revision, _)| revision);
        let kept = self.record.changes.range(self.compacted..below).rev();
        let changes = kept.flat_map(|(revision, keys)| keys.iter().rev().map(|key| (*revision, key.clone())));
        // Versions that were superseded at the compacted revision itself are not reported.
        let wanted: Vec<_> = changes.filter(|(_, key)| range.contains_visible(key)).take(told.len()).collect();
        assert_eq!(told, wanted, "{range:?} before {before:?}");
    }

    /// Reverts a random range to an earlier revision. The record does not track leases, so leased keys are reverted
    /// too.
    fn revert_randomly(&mut self) {
        let (range, to, seen) = (self.random_range(), self.random_readable_revision(), self.current_revision());
        let changes = self.record.expected_diff(&range, seen, to).into_iter();
        let changes =
            changes.map(|(key, _, value)| Reverted { key, value: value.map(|value| (value, None)) }).collect();
        if self.dice.one_in(4) {
            self.apply_random_write();
        }
        let changed = self.record.expected_diff(&range, seen, self.current_revision());
        let command = Command::Revert(Revert { range: range.clone(), seen, leased: true, changes });
        match self.apply(command) {
            Ok(Reply::Reverted { revision, .. }) => {
                assert!(changed.is_empty(), "{changed:?} was written since {seen}");
                assert_eq!(self.record.expected_diff(&range, revision, to), []);
            }
            Err(Rejection::ChangedMeanwhile { key, revision }) => {
                assert!(revision > seen && self.record.keys[&key].contains_key(&revision));
            }
            other => panic!("a revert was answered with {other:?}"),
        }
    }
}

fn single_op_txn(op: Op) -> Command {
    Command::Txn(tenure_model::log::Txn { success: vec![op], ..Default::default() })
}

#[test]
fn message_is_stored_once_survives_an_image_and_goes_with_its_history() {
    let mut rig = Rig::new();
    let explained = |ops| Proposal {
        message: Some("why".into()),
        ..super::support::anonymous_proposal(super::auth::txn_command(ops))
    };
    let find = |rig: &Rig, revision| rig.machine.reader().view().find_message(revision);
    rig.apply_proposal(explained(vec![super::support::put_op("a", ""), super::support::put_op("b", "")])).unwrap();
    rig.apply_proposal(explained(vec![super::support::delete_op("none")])).unwrap();
    let plain = rig.put("c", "");
    let mut copy = rig.restore_copy();
    assert_eq!([find(&copy, plain - 1), find(&copy, plain)], [Some("why".into()), None]);
    copy.apply_command(Command::Compact { revision: plain }).unwrap();
    assert_eq!(find(&copy.restore_copy(), plain - 1), None);
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn time_lookups_diffs_and_reverts_match_the_recorded_writes() {
    let mut rig = Rig::new();
    rig.apply_command(Command::RaiseFeatureLevel { level: 3 }).unwrap();
    let mut run = Scenario { rig, record: WriteLog::default(), dice: TestRng(7), compacted: 0 };
    run.apply(single_op_txn(put_op("app/first", "1"))).unwrap();
    for operation in 1..=size_for_run("TENURE_HISTORY_OPERATIONS", 4_000, 10_000) {
        run.apply_random_write();
        if operation % 25 == 0 {
            run.check_historical_reads();
        }
        if operation % 90 == 0 {
            run.revert_randomly();
        }
        if operation % 1500 == 0 {
            run.compact_randomly();
        }
        if operation % 4000 == 0 {
            run.rig = run.rig.restore_copy();
            run.check_historical_reads();
        }
    }
    assert!(run.current_revision() > 1000);
}

#[test]
fn revert_ignores_leased_keys_and_rejects_concurrent_changes() {
    let mut rig = Rig::new();
    rig.put("app/a", "old");
    let then = rig.put("app/b", "old");
    let lease = |id| LeaseChoice::Implicit { id, ttl_ms: 5000 };
    rig.apply_ops(vec![put_op("app/a", "new"), put_op_with_lease("app/live", "1", lease(7))]).unwrap();
    let seen = rig.machine.reader().view().revision();
    let back = |changes: &[(&str, Option<&str>)], leased| {
        let value = |value: &str| (Bytes::copy_from_slice(value.as_bytes()), None);
        let reverted = |(key, text): &(&str, Option<&str>)| Reverted {
            key: Bytes::copy_from_slice(key.as_bytes()),
            value: text.map(value),
        };
        let changes = changes.iter().map(reverted).collect();
        Command::Revert(Revert { range: KeyRange::prefix("app/"), seen, leased, changes })
    };
    let changes = [("app/a", Some("old"))];
    // Updating, expiring or creating a leased key does not block the revert, unless the revert includes leased keys.
    rig.apply_ops(vec![
        put_op_with_lease("app/live", "2", LeaseChoice::Keep),
        put_op_with_lease("app/other", "1", lease(8)),
    ])
    .unwrap();
    rig.apply_command(Command::LeaseRevoke { id: 7, reason: DeleteReason::Expired }).unwrap();
    let refused = rig.apply_command(back(&changes, true));
    assert!(matches!(refused, Err(Rejection::ChangedMeanwhile { .. })), "{refused:?}");
    let Ok(Reply::Reverted { written: 1, deleted: 0, revision }) = rig.apply_command(back(&changes, false)) else {
        panic!()
    };
    assert_eq!(revision, then + 4);
    // Now `app/a` itself has changed since `seen`.
    let refused = rig.apply_command(back(&changes, false));
    assert_eq!(refused, Err(Rejection::ChangedMeanwhile { key: "app/a".into(), revision }));
    for wrong in [back(&[("app/b", None), ("app/a", None)], false), back(&[("web", None)], false)] {
        assert!(matches!(rig.apply_command(wrong), Err(Rejection::Invalid { .. })));
    }
}

#[test]
fn revert_is_atomic() {
    let mut rig = Rig::new();
    rig.put("a", "1");
    rig.put("b", "1");
    let seen = rig.machine.reader().view().revision();
    let (before, large) = (rig.machine.state_hash(), Bytes::from(vec![b'x'; 1000]));
    rig.apply_command(Command::SetQuota { bytes: 800 }).unwrap();
    let full = rig.machine.state_hash();
    let changes =
        vec![Reverted { key: "a".into(), value: None }, Reverted { key: "b".into(), value: Some((large, None)) }];
    let command = Command::Revert(Revert { range: KeyRange::all(), seen, leased: false, changes });
    assert_eq!(rig.apply_command(command), Err(Rejection::QuotaExceeded { quota_bytes: 800 }));
    assert!(rig.machine.state_hash() == full && before != full);
    let Ok(TxnReply { revision, .. }) = rig.apply_ops(vec![super::support::get_op("a")]) else { panic!() };
    assert_eq!(revision, seen);
}

#[test]
fn dry_run_does_not_change_the_state() {
    let mut rig = Rig::new();
    rig.put("a", "1");
    let view = rig.machine.reader().view();
    let (hash, held) = (rig.machine.state_hash(), view.stats().cached_value_bytes);
    let txn = vec![put_op("a", "2"), put_op("b", "3")];
    let command = Command::Txn(tenure_model::log::Txn { success: txn, ..Default::default() });
    let trial = view.simulate(&anonymous_proposal(command.clone()), 0).unwrap();
    assert_eq!(trial.events[0].events.len(), 2);
    let view = rig.machine.reader().view();
    assert_eq!((rig.machine.state_hash(), view.stats().cached_value_bytes), (hash, held));
    assert_eq!(trial.outcome.result, rig.apply_command(command), "it says what would happen");
    assert!(view.simulate(&anonymous_proposal(Command::Compact { revision: 9 }), 0).unwrap().outcome.result.is_err());
}

/// With this many keys, small pages come from the stored history and one large page comes from the index.
#[test]
fn small_pages_of_changes_add_up_to_one_large_page() {
    let mut rig = Rig::new();
    for writes in 1..60 {
        rig.apply_ops((0..writes).map(|at| put_op(&format!("{}/{writes}/{at}", at % 2), "v")).collect()).unwrap();
    }
    rig.delete(KeyRange::prefix("0/"));
    rig.apply_command(Command::Compact { revision: 10 }).unwrap();
    rig.trim_fully();
    let view = rig.machine.reader().view();
    let read = |before, limit| {
        view.changes(&Caller::System, &ChangesOp { range: KeyRange::prefix("0/"), before, limit, keys_only: false })
            .unwrap()
    };
    let pages = std::iter::successors(Some(read(None, 3)), |page| page.next.map(|next| read(Some(next), 3)));
    let paged: Vec<_> = pages.flat_map(|page| page.items).collect();
    assert!(paged.len() > 1000);
    assert!(format!("{paged:?}") == format!("{:?}", read(None, 10_000).items));
}
