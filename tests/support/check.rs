//! The revision-order checker. It checks every operation of one fault window against the store's own log of what each
//! revision changed. It runs in linear time.
//!
//! The rules: an acknowledged write is at its revision, with exactly its changes. A write with an unknown outcome
//! appears at most once, and a rejected write never. Every change comes from some operation. An operation that started
//! after another finished does not see an older revision. Every response matches the state at the revision that it
//! names.

use crate::op::{Action, Answer, Key, Log, Op, State, Version};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A revision is missing from the store's log.
    Gap,
    /// An acknowledged write is not at its revision.
    LostWrite,
    /// A revision holds more or other changes than its write made.
    WrongChanges,
    /// A write was applied more than once.
    Duplicate,
    /// A write was applied although the client was told that it was not.
    AppliedNo,
    /// A change matches no operation.
    Phantom,
    /// A later operation got an older revision.
    RealTime,
    /// An answer names a revision that the store never reached.
    FutureRevision,
    /// A read does not match the state at its revision.
    WrongRead,
    /// A condition was evaluated incorrectly.
    WrongCondition,
    /// A counter's value does not match its history.
    WrongSum,
    /// A delete reported the wrong count.
    WrongDelete,
}

#[derive(Debug, Clone)]
pub struct Violation {
    pub kind: Kind,
    pub detail: String,
}

type CheckResult = Result<(), Violation>;

fn violation(kind: Kind, detail: String) -> CheckResult {
    Err(Violation { kind, detail })
}

/// Checks the operations of one window. `base` is the state at its start, and `log` holds all changes since. Every
/// operation must have started within the window and be finished (the store has been restarted since).
pub fn check_history(base: &State, ops: &[Op], log: &Log) -> CheckResult {
    let view = HistoryChecker::new(base, log);
    view.check_no_gaps()?;
    view.check_real_time_order(ops)?;
    for op in ops {
        view.check_response(op)?;
    }
    view.check_attribution(ops)
}

struct HistoryChecker<'a> {
    base: &'a State,
    log: &'a Log,
    last: i64,
    /// Each key's versions in the window, in order.
    versions: BTreeMap<&'a Key, Vec<(i64, Option<&'a String>)>>,
}

impl<'a> HistoryChecker<'a> {
    fn new(base: &'a State, log: &'a Log) -> Self {
        let mut versions: BTreeMap<&Key, Vec<(i64, Option<&String>)>> = BTreeMap::new();
        for (revision, changes) in log {
            for (key, value) in changes {
                versions.entry(key).or_default().push((*revision, value.as_ref()));
            }
        }
        let last = log.last_key_value().map_or(base.revision, |(revision, _)| *revision);
        Self { base, log, last, versions }
    }

    fn check_no_gaps(&self) -> CheckResult {
        for (expected, (revision, changes)) in (self.base.revision + 1..).zip(self.log) {
            if expected != *revision || changes.is_empty() {
                return violation(Kind::Gap, format!("revision {expected} is missing, {revision} follows"));
            }
        }
        Ok(())
    }

    fn version_at(&self, key: &Key, revision: i64) -> Option<Version> {
        let versions = self.versions.get(key).map_or(&[][..], Vec::as_slice);
        let upto = versions.partition_point(|(at, _)| *at <= revision);
        match upto.checked_sub(1) {
            Some(last) => versions[last].1.map(|value| (versions[last].0, value.clone())),
            None => self.base.keys.get(key).cloned(),
        }
    }

    fn check_real_time_order(&self, ops: &[Op]) -> CheckResult {
        let dated = |op: &&Op| op.answer.revision().is_some() && !matches!(op.action, Action::StaleRead { .. });
        let mut by_call: Vec<&Op> = ops.iter().filter(dated).collect();
        let mut by_return = by_call.clone();
        by_call.sort_by_key(|op| op.call);
        by_return.sort_by_key(|op| op.returned);
        let mut returned = by_return.into_iter().peekable();
        let mut floor = self.base.revision;
        for op in by_call {
            while let Some(earlier) = returned.next_if(|earlier| earlier.returned < op.call) {
                floor = floor.max(earlier.answer.revision().unwrap_or(0));
            }
            let revision = op.answer.revision().unwrap_or(0);
            let own = is_acknowledged_change(&op.answer);
            if revision < floor || own && revision == floor {
                return violation(Kind::RealTime, format!("after revision {floor} was answered: {op:?}"));
            }
        }
        Ok(())
    }

    fn check_response(&self, op: &Op) -> CheckResult {
        let Some(revision) = op.answer.revision() else { return Ok(()) };
        if revision > self.last {
            let kind = if is_acknowledged_change(&op.answer) { Kind::LostWrite } else { Kind::FutureRevision };
            return violation(kind, format!("the store ends at {}: {op:?}", self.last));
        }
        match (&op.action, &op.answer) {
            (Action::Read { key } | Action::StaleRead { key }, Answer::Value { version, .. }) => {
                let actual = self.version_at(key, revision);
                let wrong = || violation(Kind::WrongRead, format!("the key was {actual:?}: {op:?}"));
                if actual == *version { Ok(()) } else { wrong() }
            }
            (Action::ReadMany { .. }, Answer::Values { versions, .. }) => {
                let wrong = versions.iter().find(|(key, version)| self.version_at(key, revision) != **version);
                let Some((key, _)) = wrong else { return Ok(()) };
                violation(Kind::WrongRead, format!("{key} was {:?}: {op:?}", self.version_at(key, revision)))
            }
            (Action::Cas { key, expected, .. } | Action::Txn { key, expected, .. }, Answer::Refused { .. }) => {
                let held = self.version_at(key, revision) == *expected;
                if held { violation(Kind::WrongCondition, format!("refused, but it held: {op:?}")) } else { Ok(()) }
            }
            (action, Answer::Written { .. }) => {
                self.check_condition(op, revision)?;
                let changes = action.puts().into_iter().map(|(key, value)| (key.clone(), Some(value.clone())));
                self.check_revision_changes(op, revision, &changes.collect())
            }
            (Action::Delete { key }, Answer::Deleted { count, .. }) => self.check_delete(op, key, revision, *count),
            (Action::Add { key, by }, Answer::Sum { value, .. }) => {
                let before = self.version_at(key, revision - 1).map_or(Ok(0), |(_, text)| text.parse::<i64>());
                if before != Ok(value - by) {
                    return violation(Kind::WrongSum, format!("the counter was {before:?}: {op:?}"));
                }
                self.check_revision_changes(op, revision, &BTreeMap::from([(key.clone(), Some(value.to_string()))]))
            }
            _ => panic!("the journal holds an answer that does not fit: {op:?}"),
        }
    }

    fn check_condition(&self, op: &Op, revision: i64) -> CheckResult {
        let (Action::Cas { key, expected, .. } | Action::Txn { key, expected, .. }) = &op.action else {
            return Ok(());
        };
        let before = self.version_at(key, revision - 1);
        let wrong = || violation(Kind::WrongCondition, format!("done, but the key was {before:?}: {op:?}"));
        if before == *expected { Ok(()) } else { wrong() }
    }

    fn check_revision_changes(&self, op: &Op, revision: i64, wanted: &BTreeMap<Key, Option<String>>) -> CheckResult {
        let found = self.log.get(&revision);
        if found == Some(wanted) {
            return Ok(());
        }
        let present = found.is_some_and(|found| wanted.iter().any(|change| found.get(change.0) == Some(change.1)));
        let kind = if present { Kind::WrongChanges } else { Kind::LostWrite };
        violation(kind, format!("revision {revision} is {found:?}: {op:?}"))
    }

    fn check_delete(&self, op: &Op, key: &Key, revision: i64, count: u64) -> CheckResult {
        if count == 0 {
            let nothing = self.version_at(key, revision).is_none();
            return if nothing { Ok(()) } else { violation(Kind::WrongDelete, format!("it was there: {op:?}")) };
        }
        if count != 1 || self.version_at(key, revision - 1).is_none() {
            return violation(Kind::WrongDelete, format!("{op:?}"));
        }
        self.check_revision_changes(op, revision, &BTreeMap::from([(key.clone(), None)]))
    }

    /// Checks that every change can be attributed to exactly one operation.
    fn check_attribution(&self, ops: &[Op]) -> CheckResult {
        let mut open = CandidateWrites::new(ops);
        let acknowledged: BTreeSet<i64> =
            ops.iter().filter(|op| is_acknowledged_change(&op.answer)).filter_map(|op| op.answer.revision()).collect();
        for (revision, changes) in self.log {
            if acknowledged.contains(revision) {
                open.check_not_duplicated(*revision, changes)?;
                continue;
            }
            let before = |key: &Key| self.version_at(key, revision - 1);
            open.attribute_revision(*revision, changes, &before)?;
        }
        Ok(())
    }
}

fn is_acknowledged_change(answer: &Answer) -> bool {
    match answer {
        Answer::Written { .. } | Answer::Sum { .. } => true,
        Answer::Deleted { count, .. } => *count > 0,
        Answer::Refused { .. } | Answer::Value { .. } | Answer::Values { .. } | Answer::No | Answer::Unknown => false,
    }
}

/// Operations that may still explain a revision that no client saw acknowledged.
struct CandidateWrites<'a> {
    writers: BTreeMap<&'a String, &'a Op>,
    used: BTreeSet<*const Op>,
    deletes: BTreeMap<&'a Key, u64>,
    adds: BTreeMap<(&'a Key, i64), &'a Op>,
}

impl<'a> CandidateWrites<'a> {
    fn new(ops: &'a [Op]) -> Self {
        let mut open =
            Self { writers: BTreeMap::new(), used: BTreeSet::new(), deletes: BTreeMap::new(), adds: BTreeMap::new() };
        for op in ops {
            for (_, value) in op.action.puts() {
                open.writers.insert(value, op);
            }
            match (&op.action, &op.answer) {
                (Action::Delete { key }, Answer::Unknown) => *open.deletes.entry(key).or_default() += 1,
                (Action::Add { key, by }, _) => {
                    open.adds.insert((key, *by), op);
                }
                _ => {}
            }
        }
        open
    }

    /// Checks that a value from an acknowledged write appears only at that write's revision.
    fn check_not_duplicated(&mut self, revision: i64, changes: &BTreeMap<Key, Option<String>>) -> CheckResult {
        for value in changes.values().flatten() {
            if let Some(op) = self.writers.get(value)
                && op.answer.revision() != Some(revision)
            {
                return violation(Kind::Duplicate, format!("also at revision {revision}: {op:?}"));
            }
        }
        Ok(())
    }

    fn attribute_revision(
        &mut self,
        revision: i64,
        changes: &BTreeMap<Key, Option<String>>,
        before: &dyn Fn(&Key) -> Option<Version>,
    ) -> CheckResult {
        let Some((key, value)) = changes.first_key_value() else { return Ok(()) };
        let Some(value) = value else { return self.attribute_delete(revision, changes, key) };
        let writer = self.writers.get(value).copied().or_else(|| {
            let previous = before(key).map_or(Some(0), |(_, text)| text.parse::<i64>().ok())?;
            let by = value.parse::<i64>().ok()?.checked_sub(previous)?;
            self.adds.iter().find(|((k, b), _)| *k == key && *b == by).map(|(_, op)| *op)
        });
        let Some(op) = writer else {
            return violation(Kind::Phantom, format!("nobody wrote {changes:?} of revision {revision}"));
        };
        match op.answer {
            Answer::Unknown => {}
            Answer::No | Answer::Refused { .. } => {
                return violation(Kind::AppliedNo, format!("done at revision {revision}: {op:?}"));
            }
            _ => return violation(Kind::Duplicate, format!("also at revision {revision}: {op:?}")),
        }
        if !self.used.insert(op) {
            return violation(Kind::Duplicate, format!("again at revision {revision}: {op:?}"));
        }
        let whole: BTreeMap<Key, Option<String>> = match &op.action {
            Action::Add { key, .. } => BTreeMap::from([(key.clone(), Some(value.clone()))]),
            action => action.puts().into_iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect(),
        };
        if whole != *changes {
            return violation(Kind::WrongChanges, format!("revision {revision} is {changes:?}: {op:?}"));
        }
        if let Action::Cas { key, expected, .. } | Action::Txn { key, expected, .. } = &op.action
            && before(key) != *expected
        {
            return violation(Kind::WrongCondition, format!("done at {revision} on {:?}: {op:?}", before(key)));
        }
        Ok(())
    }

    fn attribute_delete(&mut self, revision: i64, changes: &BTreeMap<Key, Option<String>>, key: &Key) -> CheckResult {
        match self.deletes.get_mut(key) {
            Some(left) if *left > 0 && changes.len() == 1 => {
                *left -= 1;
                Ok(())
            }
            _ => violation(Kind::Phantom, format!("nobody deleted {changes:?} of revision {revision}")),
        }
    }
}
