//! The record of a run: what every member applied, and every client's requests and responses. Some invariants check it
//! during the run, and the rest at the end.

use super::invariants::{ElectionSafety, LogMatching, MemberRevisions, StateMachineSafety};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use tenure_machine::View;
use tenure_model::{ClaimName, Fault, KeyRange, KeyValue, LeaseId, Revision, RevisionEvents};
use tenure_raft::MemberId;

#[derive(Debug, Default)]
pub(crate) struct Ledger(Mutex<Records>);

/// The events of one revision.
#[derive(Debug, Clone)]
pub(crate) struct AppliedRevision {
    pub(crate) events: RevisionEvents,
    /// When they were first applied anywhere.
    pub(crate) first_applied_us: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Records {
    pub(crate) election: ElectionSafety,
    pub(crate) log_matching: LogMatching,
    pub(crate) state_machine: StateMachineSafety,
    pub(crate) member_revisions: MemberRevisions,
    pub(crate) revisions: BTreeMap<Revision, AppliedRevision>,
    /// When a member first applied a revision.
    pub(crate) member_applied_us: BTreeMap<(MemberId, Revision), u64>,
    /// The highest revision acknowledged to any client.
    pub(crate) acked_max: Revision,
    pub(crate) writes: Vec<Write>,
    /// The number of acknowledged writes in other namespaces. Their clients check the results themselves.
    pub(crate) namespace_writes: u64,
    /// The id of every replica that was created in a group other than 0.
    pub(crate) created_replicas: BTreeSet<u64>,
    /// How often a group was given other members, and how often the role root was revoked and then tried.
    pub(crate) group_changes: u64,
    pub(crate) revocations: u64,
    /// What happened to moves: their outcomes, and the steps after which a member was struck.
    pub(crate) move_events: BTreeMap<&'static str, u64>,
    pub(crate) reads: Vec<Read>,
    pub(crate) counters: BTreeMap<Bytes, Counter>,
    pub(crate) streams: Vec<Stream>,
    pub(crate) leases: Vec<LeaseRecord>,
    pub(crate) grants: Vec<LockGrant>,
    pub(crate) history_queries: Vec<HistoryQuery>,
    killed_processes: BTreeSet<(MemberId, u64)>,
    violations: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// Acknowledged, with the revision and whether the compares succeeded.
    Acked {
        revision: Revision,
        succeeded: bool,
    },
    NotApplied,
    Unknown,
}

/// The writes of one transaction branch. Every put value is unique within a run.
#[derive(Debug, Clone, Default)]
pub(crate) struct Branch {
    pub(crate) puts: Vec<(Bytes, Bytes)>,
    pub(crate) deletes: Vec<Bytes>,
}

#[derive(Debug, Clone)]
pub(crate) struct Write {
    pub(crate) who: String,
    pub(crate) success: Branch,
    pub(crate) failure: Branch,
    /// The compares: keys and their expected mod revisions.
    pub(crate) expected: Vec<(Bytes, Revision)>,
    /// The highest revision acknowledged to any client before this write was sent.
    pub(crate) floor: Revision,
    /// Whether the write is retried with an idempotency key.
    pub(crate) is_retried: bool,
    pub(crate) outcome: WriteOutcome,
}

#[derive(Debug, Clone)]
pub(crate) struct Read {
    pub(crate) who: String,
    pub(crate) linearizable: bool,
    pub(crate) floor: Revision,
    /// The revision in the response header. `at` is the revision that was read, which may be older.
    pub(crate) revision: Revision,
    pub(crate) at: Revision,
    pub(crate) range: KeyRange,
    pub(crate) seen: Vec<KeyValue>,
}

/// A counter that is incremented with idempotency keys.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counter {
    pub(crate) acked: Vec<i64>,
    pub(crate) unknown_outcomes: u64,
}

#[derive(Debug, Clone)]
pub(crate) enum WatchMessage {
    Change { events: RevisionEvents, previous: Vec<Option<KeyValue>> },
    Progress(Revision),
}

/// One watch stream, from its start to its end.
#[derive(Debug, Clone)]
pub(crate) struct Stream {
    pub(crate) who: String,
    pub(crate) range: KeyRange,
    pub(crate) after: Revision,
    pub(crate) messages: Vec<WatchMessage>,
}

#[derive(Debug, Clone)]
pub(crate) struct LeaseRecord {
    pub(crate) id: LeaseId,
    pub(crate) key: Bytes,
    pub(crate) ttl_us: u64,
    /// When the last acknowledged renewal, or else the grant, was sent.
    pub(crate) sent_us: u64,
    /// Whether the lease is exempt from checks, because the write of its key was not acknowledged.
    pub(crate) is_exempt: bool,
}

/// A key, and its value at two revisions.
pub(crate) type KeyDiff = (Bytes, Option<Bytes>, Option<Bytes>);

/// The result of a history operation.
#[derive(Debug, Clone)]
pub(crate) enum HistoryQuery {
    Diff {
        who: String,
        range: KeyRange,
        from: Revision,
        to: Revision,
        seen: Vec<KeyDiff>,
    },
    /// A lookup of the newest revision at a time. `floor` is the highest revision acknowledged before the request.
    Find {
        who: String,
        at_ms: u64,
        found: Revision,
        floor: Revision,
        compacted: Revision,
    },
    Revert {
        who: String,
        range: KeyRange,
        to: Revision,
        revision: Revision,
    },
}

#[derive(Debug, Clone)]
pub(crate) struct LockGrant {
    pub(crate) name: ClaimName,
    pub(crate) key: Bytes,
    pub(crate) token: Revision,
    pub(crate) member: MemberId,
    /// The revision in the response header.
    pub(crate) revision: Revision,
    pub(crate) requested_us: u64,
    pub(crate) granted_us: u64,
}

impl Ledger {
    pub(crate) fn lock_records(&self) -> MutexGuard<'_, Records> {
        self.0.lock()
    }

    pub(crate) fn record_violation(&self, violation: String) {
        self.0.lock().violations.push(violation);
    }

    pub(crate) fn forget_history(&self) {
        let mut book = self.0.lock();
        let Records { violations, killed_processes, .. } = std::mem::take(&mut *book);
        *book = Records { violations, killed_processes, ..Records::default() };
    }

    pub(crate) fn violations(&self) -> Vec<String> {
        self.0.lock().violations.clone()
    }

    pub(crate) fn has_violations(&self) -> bool {
        !self.0.lock().violations.is_empty()
    }

    /// Marks a process as killed, so that its later faults are ignored.
    pub(crate) fn record_kill(&self, member: MemberId, life: u64) {
        self.0.lock().killed_processes.insert((member, life));
    }

    /// Records a fatal fault as a violation, unless the process has been killed.
    pub(crate) fn record_fatal_fault(&self, member: MemberId, life: u64, fault: &Fault) {
        let mut book = self.0.lock();
        if !book.killed_processes.contains(&(member, life)) {
            book.violations.push(format!("member {member} ended itself: {fault}"));
        }
    }

    /// Records that a member has applied these revisions. `view` is its state right afterwards.
    pub(crate) fn record_applied(
        &self,
        member: MemberId,
        now_us: u64,
        revisions: &[RevisionEvents],
        view: Option<&View>,
    ) {
        let mut book = self.0.lock();
        let book = &mut *book;
        let mut found = Vec::new();
        for events in revisions {
            book.member_applied_us.entry((member, events.revision)).or_insert(now_us);
            let told = book
                .revisions
                .entry(events.revision)
                .or_insert_with(|| AppliedRevision { events: events.clone(), first_applied_us: now_us });
            found.extend(StateMachineSafety::check_same_events(member, &told.events, events));
        }
        if let Some(view) = view {
            found.extend(book.state_machine.check_applied_state(member, view));
            found.extend(view.applied().and_then(|at| book.election.check_commit(at)));
        }
        book.violations.extend(found);
    }

    /// Returns the highest acknowledged revision, which a request sent now must reflect.
    pub(crate) fn highest_acked_revision(&self) -> Revision {
        self.0.lock().acked_max
    }

    pub(crate) fn record_acked_revision(&self, revision: Revision) {
        let mut book = self.0.lock();
        book.acked_max = book.acked_max.max(revision);
    }
}
