//! Code shared by all simulated clients: choosing a member, sending operations, and recording the results.

use super::ledger::{Branch, Ledger, Read, Write, WriteOutcome};
use super::net::{CallOutcome, MemberHandles, Net};
use super::rng::Rng;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_model::log::{Op, Reply, Txn};
use tenure_model::{
    Caller, Compare, CompareOp, CompareTarget, Failure, Idempotency, KeyRange, KeyValue, LeaseChoice, Outcome, PutOp,
    RangeOp, Revision,
};
use tenure_raft::MemberId;
use tenure_service::{Answer, Consistency, Context, ReadOptions};

/// The client's own timeout. It is longer than any request's timeout.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(9);

pub(crate) struct Client {
    pub(crate) name: String,
    pub(crate) net: Net,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) rng: Rng,
    pub(crate) is_stopping: Arc<AtomicBool>,
    pub(crate) caller: Caller,
    pub(crate) writes_large_values: bool,
    name_counter: u64,
}

/// The outcome of a request.
pub(crate) enum RequestOutcome<T> {
    Answer(Answer<T>),
    Rejected,
    NotApplied,
    Unknown,
}

impl Client {
    pub(crate) fn new(name: String, (net, ledger): (&Net, &Arc<Ledger>), rng: Rng, ending: &Arc<AtomicBool>) -> Self {
        Self {
            name,
            net: net.clone(),
            ledger: ledger.clone(),
            rng,
            is_stopping: ending.clone(),
            caller: Caller::Anonymous,
            writes_large_values: false,
            name_counter: 0,
        }
    }

    pub(crate) fn should_stop(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed) || self.ledger.has_violations()
    }

    pub(crate) async fn sleep_randomly(&mut self, low_ms: u64, high_ms: u64) {
        tokio::time::sleep(Duration::from_millis(self.rng.between(low_ms, high_ms))).await;
    }

    /// Returns a unique name.
    pub(crate) fn unique_name(&mut self, what: &str) -> String {
        self.name_counter += 1;
        format!("{what} {}-{}", self.name, self.name_counter)
    }

    pub(crate) fn pick_running_member(&mut self) -> Option<MemberId> {
        let running = self.net.running_members();
        self.rng.pick(&running).copied()
    }

    pub(crate) fn random_timeout_context(&mut self) -> Context {
        Context::new(self.caller.clone(), Duration::from_millis(self.rng.between(300, 2_500)))
    }

    /// Sends a request to a member and classifies the outcome. A fault response is a violation.
    pub(crate) async fn send_request<T: Send + 'static>(
        &self,
        to: MemberId,
        ask: impl FnOnce(MemberHandles) -> BoxFuture<'static, Result<Answer<T>, Failure>> + Send + 'static,
    ) -> RequestOutcome<T> {
        match self.net.call_member(to, CLIENT_TIMEOUT, ask).await {
            CallOutcome::Response(Ok(answer)) => RequestOutcome::Answer(answer),
            // No run destroys the last copy of a value.
            CallOutcome::Response(Err(Failure::Rejected(rejection))) if rejection.to_string().contains("is lost") => {
                self.ledger.record_violation(format!("lost value: member {to} answered: {rejection}"));
                RequestOutcome::Rejected
            }
            CallOutcome::Response(Err(Failure::Rejected(_))) => RequestOutcome::Rejected,
            CallOutcome::Response(Err(Failure::Unavailable { outcome: Outcome::NotProposed, .. }))
            | CallOutcome::NotSent => RequestOutcome::NotApplied,
            CallOutcome::Response(Err(Failure::Unavailable { outcome: Outcome::Unknown, .. })) | CallOutcome::Lost => {
                RequestOutcome::Unknown
            }
            CallOutcome::Response(Err(Failure::Fault(fault))) => {
                self.ledger.record_violation(format!("{}: member {to} answered with a fault: {fault}", self.name));
                RequestOutcome::Unknown
            }
        }
    }

    /// Proposes a transaction through a member. Returns its outcome, and the reply if one arrived.
    pub(crate) async fn txn(
        &mut self,
        to: MemberId,
        txn: Txn,
        idempotency: Option<Idempotency>,
    ) -> (WriteOutcome, Option<Reply>) {
        let context = self.random_timeout_context();
        let asked = self.send_request(to, move |home| {
            Box::pin(async move { home.service.kv().run_txn(&context, txn, idempotency).await })
        });
        match asked.await {
            RequestOutcome::Answer(answer) => {
                self.ledger.record_acked_revision(answer.header.revision);
                let (succeeded, revision) = match &answer.body {
                    Reply::Txn(reply) => (reply.succeeded, reply.revision),
                    Reply::Outcome { succeeded, revision } => (*succeeded, *revision),
                    other => {
                        self.ledger
                            .record_violation(format!("{}: a transaction was answered with {other:?}", self.name));
                        (false, 0)
                    }
                };
                (WriteOutcome::Acked { revision, succeeded }, Some(answer.body))
            }
            RequestOutcome::Rejected | RequestOutcome::NotApplied => (WriteOutcome::NotApplied, None),
            RequestOutcome::Unknown => (WriteOutcome::Unknown, None),
        }
    }

    /// Performs and records a write. With an idempotency key, it makes up to 12 attempts on random members.
    pub(crate) async fn write(&mut self, write: Write, txn: Txn) -> (WriteOutcome, Option<Reply>) {
        let floor = self.ledger.highest_acked_revision();
        let idempotency = write.is_retried.then(|| idempotency_key(&write.who));
        let (mut fate, mut reply) = (WriteOutcome::NotApplied, None);
        let mut unknown = false;
        for _ in 0..if write.is_retried { 12 } else { 1 } {
            let Some(to) = self.pick_running_member() else {
                self.sleep_randomly(50, 200).await;
                continue;
            };
            (fate, reply) = self.txn(to, txn.clone(), idempotency.clone()).await;
            unknown |= fate == WriteOutcome::Unknown;
            if matches!(fate, WriteOutcome::Acked { .. }) {
                break;
            }
            if write.is_retried {
                self.sleep_randomly(20, 400).await;
            }
        }
        // A rejected retry says nothing about an earlier attempt with an unknown outcome.
        if unknown && fate == WriteOutcome::NotApplied {
            fate = WriteOutcome::Unknown;
        }
        let write = Write { floor, outcome: fate, ..write };
        self.ledger.lock_records().writes.push(write);
        (fate, reply)
    }

    /// Performs and records a read on a random member. Returns the keys that it saw.
    pub(crate) async fn read(&mut self, range: KeyRange, linearizable: bool, at: Revision) -> Option<Vec<KeyValue>> {
        let to = self.pick_running_member()?;
        self.read_from(to, range, linearizable, at).await
    }

    pub(crate) async fn read_from(
        &mut self,
        to: MemberId,
        range: KeyRange,
        linearizable: bool,
        at: Revision,
    ) -> Option<Vec<KeyValue>> {
        let who = self.unique_name("read");
        let (context, floor) = (self.random_timeout_context(), self.ledger.highest_acked_revision());
        let consistency =
            if linearizable { Consistency::Linearizable } else { Consistency::Stale { max_staleness: None } };
        let read = ReadOptions { consistency, min_revision: None };
        let op = RangeOp { revision: at, ..RangeOp::at_latest_revision(range.clone()) };
        let asked = self
            .send_request(to, move |home| Box::pin(async move { home.service.kv().range(&context, read, op).await }));
        let RequestOutcome::Answer(answer) = asked.await else { return None };
        let revision = answer.header.revision;
        if linearizable {
            self.ledger.record_acked_revision(revision);
        }
        let seen = answer.body.kvs;
        let at = if at == 0 { revision } else { at };
        let who = format!("{who} (member {to}, linearizable: {linearizable})");
        self.ledger.lock_records().reads.push(Read {
            who,
            linearizable,
            floor,
            revision,
            at,
            range,
            seen: seen.clone(),
        });
        Some(seen)
    }
}

pub(crate) fn idempotency_key(name: &str) -> Idempotency {
    Idempotency { key: name.to_owned(), fingerprint: [7; 16] }
}

pub(crate) fn put_op(key: &Bytes, value: &Bytes, lease: LeaseChoice) -> Op {
    Op::Put(PutOp {
        key: key.clone(),
        value: value.clone(),
        content_type: None,
        lease,
        prev_kv: false,
        ignore_value: false,
    })
}

pub(crate) fn compare_mod_revision(key: &Bytes, revision: Revision) -> Compare {
    Compare { range: KeyRange::key(key.clone()), op: CompareOp::Equal, target: CompareTarget::ModRevision(revision) }
}

pub(crate) fn single_op_txn(op: Op) -> Txn {
    Txn { success: vec![op], ..Txn::default() }
}

/// Creates the record of a write whose outcome is not known yet.
pub(crate) fn new_write_record(who: String, success: Branch) -> Write {
    Write {
        who,
        success,
        failure: Branch::default(),
        expected: Vec::new(),
        floor: 0,
        is_retried: false,
        outcome: WriteOutcome::NotApplied,
    }
}
