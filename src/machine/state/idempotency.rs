//! The stored outcomes of requests that carried an idempotency key.
//!
//! Records age by log time, excluding its jump at the start of a term. That jump may be time without a leader, but it
//! may also come from one wrong clock that started the previous term in the past. A record that expires early lets a
//! request run twice.
//!
//! Invariants: `order` lists exactly the records, oldest first. Their clock never goes back, so the oldest are at the
//! front. Records are removed at a fixed rate per proposal, never per batch, so members agree however proposals were
//! batched.

use super::hash::{Kind, Part, Sum};
use crate::model::{Caller, Fault, Idempotency, Rejection, Reply, Revision, codec, limits};
use crate::storage::mutant::{self, Mutant};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Expired records removed per proposal: more than one, so that the table shrinks under load.
const EXPIRED_PER_PROPOSAL: usize = 8;
/// The bytes that a record counts against the quota in addition to its scope and outcome.
const RECORD_OVERHEAD_BYTES: u64 = 128;

/// An idempotency key, prefixed with its caller's identity.
type Scope = Arc<[u8]>;

#[derive(Debug, Clone)]
pub(crate) struct Table {
    records: OrdMap<Scope, Kept>,
    order: OrdMap<u64, Scope>,
    next: u64,
    bytes: u64,
    max: usize,
    steps: Steps,
}

/// How far the records' clock is behind log time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Steps {
    /// The term of the newest batch, or 0 if none has been applied.
    term: u64,
    sum_ms: u64,
}

impl Steps {
    pub(crate) fn hash(self) -> u128 {
        Part::new(Kind::Steps).number(self.term.cast_signed()).number(self.sum_ms.cast_signed()).finish()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Kept {
    sequence: u64,
    fingerprint: [u8; 16],
    revision: Revision,
    /// When the record was stored, by the records' clock.
    at_ms: u64,
    /// An encoded `Result<Reply, Rejection>`.
    outcome: Arc<[u8]>,
}

/// The image format of a record.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Portable {
    scope: Scope,
    kept: Kept,
}

impl Portable {
    pub(crate) fn size(&self) -> usize {
        self.scope.len() + self.kept.outcome.len()
    }

    #[cfg(test)]
    pub(crate) fn hash(&self) -> u128 {
        hash_of(&self.scope, &self.kept)
    }
}

pub(crate) enum Found {
    Nothing,
    /// The outcome of the original request.
    Outcome(Result<Reply, Rejection>),
    OtherRequest,
}

impl Table {
    pub(crate) fn new(max: usize) -> Self {
        Self { records: OrdMap::new(), order: OrdMap::new(), next: 0, bytes: 0, max, steps: Steps::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn next_sequence(&self) -> u64 {
        self.next
    }

    pub(crate) fn max(&self) -> usize {
        self.max
    }

    pub(crate) fn is_full(&self) -> bool {
        self.records.len() >= self.max
    }

    /// Excludes the jump in log time from the records' clock if `term` is new. Call it before each batch's proposals,
    /// with the amount by which the batch advances log time.
    pub(crate) fn pass(&mut self, term: u64, passed_ms: u64, sum: &mut Sum) {
        if term != self.steps.term {
            let step_ms = if mutant::is_active(Mutant::StepsAgeRequests) { 0 } else { passed_ms };
            self.set_steps(Steps { term, sum_ms: self.steps.sum_ms.saturating_add(step_ms) }, sum);
        }
    }

    /// Returns the clock offset. `None` before the first batch, and in states from builds that aged records by log
    /// time.
    pub(crate) fn steps(&self) -> Option<Steps> {
        Some(self.steps).filter(|steps| *steps != Steps::default())
    }

    fn set_steps(&mut self, steps: Steps, sum: &mut Sum) {
        if let Some(former) = self.steps() {
            sum.remove(former.hash());
        }
        self.steps = steps;
        sum.add(steps.hash());
    }

    /// Converts log time to the records' clock.
    fn clock_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.steps.sum_ms)
    }

    pub(crate) fn clear(&mut self, sum: &mut Sum) {
        while let Some((_, scope)) = self.order.get_min() {
            let scope = scope.clone();
            self.remove(&scope, sum);
        }
    }

    /// Removes a few expired records, if there are any.
    pub(crate) fn expire(&mut self, now_ms: u64, sum: &mut Sum) {
        let clock_ms = self.clock_ms(now_ms);
        for _ in 0..EXPIRED_PER_PROPOSAL {
            let Some((_, scope)) = self.order.get_min() else { return };
            let scope = scope.clone();
            if self.records.get(&scope).is_some_and(|kept| !is_expired(kept, clock_ms)) {
                return;
            }
            self.remove(&scope, sum);
        }
    }

    pub(crate) fn find(&self, caller: &Caller, asked: &Idempotency, now_ms: u64) -> Result<Found, Fault> {
        let clock_ms = self.clock_ms(now_ms);
        match self.records.get(&scope(caller, &asked.key)).filter(|kept| !is_expired(kept, clock_ms)) {
            None => Ok(Found::Nothing),
            Some(kept) if kept.fingerprint != asked.fingerprint => Ok(Found::OtherRequest),
            Some(kept) => codec::decode("an idempotency record", &kept.outcome).map(Found::Outcome),
        }
    }

    /// Stores the outcome of a request, in a shorter form if it is large. Skips quota and disk-full errors, because a
    /// retry may succeed. Also skips a rejection that is too large to store, since it had no effect.
    pub(crate) fn record(
        &mut self,
        caller: &Caller,
        asked: &Idempotency,
        outcome: &Result<Reply, Rejection>,
        revision: Revision,
        now_ms: u64,
        sum: &mut Sum,
    ) -> Result<(), Fault> {
        if let Err(Rejection::QuotaExceeded { .. } | Rejection::DiskFull) = outcome {
            return Ok(());
        }
        let mut bytes = codec::encode(outcome)?;
        if bytes.len() > limits::IDEMPOTENCY_REPLY_BYTES_MAX {
            let Ok(reply) = outcome else { return Ok(()) };
            let succeeded = !matches!(reply, Reply::Txn(txn) if !txn.succeeded);
            bytes = codec::encode(&Ok::<Reply, Rejection>(Reply::Outcome { succeeded, revision }))?;
        }
        let scope = scope(caller, &asked.key);
        self.remove(&scope, sum);
        let kept = Kept {
            sequence: self.next,
            fingerprint: asked.fingerprint,
            revision,
            at_ms: self.clock_ms(now_ms),
            outcome: bytes.into(),
        };
        self.next += 1;
        self.insert(scope, kept, sum);
        Ok(())
    }

    fn insert(&mut self, scope: Scope, kept: Kept, sum: &mut Sum) {
        sum.add(hash_of(&scope, &kept));
        self.bytes += bytes_of(&scope, &kept);
        self.order.insert(kept.sequence, scope.clone());
        self.records.insert(scope, kept);
    }

    fn remove(&mut self, scope: &Scope, sum: &mut Sum) {
        if let Some(kept) = self.records.remove(scope) {
            self.order.remove(&kept.sequence);
            self.bytes -= bytes_of(scope, &kept);
            sum.remove(hash_of(scope, &kept));
        }
    }

    /// Returns the records, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Portable> + '_ {
        self.order.values().filter_map(|scope| {
            self.records.get(scope).map(|kept| Portable { scope: scope.clone(), kept: kept.clone() })
        })
    }

    /// Loads a record from an image. Records must arrive oldest first.
    pub(crate) fn restore(&mut self, Portable { scope, kept }: Portable, sum: &mut Sum) -> Result<(), Fault> {
        if kept.sequence < self.next || self.records.contains_key(&scope) {
            return Err(Fault::corrupt("the image", "idempotency records out of order"));
        }
        self.next = kept.sequence + 1;
        self.insert(scope, kept, sum);
        Ok(())
    }

    pub(crate) fn restore_steps(&mut self, steps: Steps, sum: &mut Sum) -> Result<(), Fault> {
        if self.steps().is_some() {
            return Err(Fault::corrupt("the image", "steps of time twice"));
        }
        self.set_steps(steps, sum);
        Ok(())
    }

    pub(crate) fn restore_sequence(&mut self, next: u64) {
        self.next = self.next.max(next);
    }
}

fn is_expired(kept: &Kept, clock_ms: u64) -> bool {
    clock_ms.saturating_sub(kept.at_ms) > limits::IDEMPOTENCY_KEPT_MS
}

fn hash_of(scope: &[u8], kept: &Kept) -> u128 {
    Part::new(Kind::Idempotency)
        .field(scope)
        .field(&kept.fingerprint)
        .number(kept.revision)
        .number(kept.at_ms.cast_signed())
        .field(&kept.outcome)
        .finish()
}

fn bytes_of(scope: &[u8], kept: &Kept) -> u64 {
    RECORD_OVERHEAD_BYTES + u64::try_from(scope.len() + kept.outcome.len()).unwrap_or(u64::MAX / 2)
}

fn scope(caller: &Caller, key: &str) -> Scope {
    let (kind, name) = match caller {
        Caller::Anonymous => (0, ""),
        Caller::System => (1, ""),
        Caller::User { name, .. } => (2, name.as_str()),
        Caller::External { name, .. } => (3, name.as_str()),
        Caller::Tenant { name, .. } => (4, name.as_str()),
    };
    let mut scope = vec![kind];
    scope.extend_from_slice(&u64::try_from(name.len()).unwrap_or(u64::MAX).to_le_bytes());
    scope.extend_from_slice(name.as_bytes());
    scope.extend_from_slice(key.as_bytes());
    scope.into()
}
