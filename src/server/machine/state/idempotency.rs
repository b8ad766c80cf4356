//! The stored outcomes of requests that carried an idempotency key.
//!
//! Records age by elapsed time, excluding what the first entry of a term adds to it. Below `levels::TWO_CLOCKS`, that
//! may be a jump that comes from a wrong clock. A record that expires early lets a request run twice.
//!
//! Invariants: `order` lists exactly the records, oldest first. Their clock never goes back, so the oldest are at the
//! front. Records are removed at a fixed rate per proposal, never per batch, so members agree however proposals were
//! batched.

use super::hash::{HashSum, ItemHasher, ItemKind};
use super::scalars::Numbers;
use crate::levels;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tenure_model::log::{Reply, TxnReply};
use tenure_model::{Caller, Fault, Idempotency, Rejection, Revision, codec, limits};
use tenure_storage::mutant::PlantedBug;

/// Expired records removed per proposal: more than one, so that the table shrinks under load.
const EXPIRED_PER_PROPOSAL: usize = 8;
/// The bytes that a record counts against the quota in addition to its scope and outcome.
const RECORD_OVERHEAD_BYTES: u64 = 128;

/// An idempotency key, prefixed with its caller's identity.
type ScopedKey = Arc<[u8]>;

/// A request with an idempotency key, and who made it.
pub(crate) struct ScopedRequest {
    scope: ScopedKey,
    fingerprint: [u8; 16],
}

#[derive(Debug, Clone)]
pub(crate) struct Table {
    records: OrdMap<ScopedKey, Kept>,
    order: OrdMap<u64, ScopedKey>,
    next_sequence: u64,
    bytes: u64,
    max_records: usize,
    clock_offset: Steps,
}

/// How far the records' clock is behind elapsed time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Steps {
    /// The term of the newest batch, or 0 if none has been applied.
    term: u64,
    sum_ms: u64,
}

impl Steps {
    pub(crate) fn hash(self) -> u128 {
        ItemHasher::new(ItemKind::Steps)
            .add_number(self.term.cast_signed())
            .add_number(self.sum_ms.cast_signed())
            .finish()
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
    scope: ScopedKey,
    kept: Kept,
}

impl Portable {
    pub(crate) fn estimate_bytes(&self) -> usize {
        self.scope.len() + self.kept.outcome.len()
    }

    #[cfg(test)]
    pub(crate) fn hash(&self) -> u128 {
        hash_record(&self.scope, &self.kept)
    }
}

pub(crate) enum Lookup {
    Nothing,
    /// The outcome of the original request.
    Outcome(Result<Reply, Rejection>),
    OtherRequest,
}

impl Table {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            records: OrdMap::new(),
            order: OrdMap::new(),
            next_sequence: 0,
            bytes: 0,
            max_records: max,
            clock_offset: Steps::default(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    pub(crate) fn max_records(&self) -> usize {
        self.max_records
    }

    pub(crate) fn is_full(&self, Numbers { feature_level, quota_bytes, .. }: Numbers) -> bool {
        let bytes_max = quota_bytes.saturating_add(limits::IDEMPOTENCY_OVERDRAFT_BYTES);
        self.records.len() >= self.max_records || (feature_level >= levels::BYTE_ALLOWANCES && self.bytes >= bytes_max)
    }

    /// Excludes the jump in elapsed time from the records' clock if `term` is new. Call it before each batch's proposals,
    /// with the amount by which the batch advances elapsed time.
    pub(crate) fn skip_time_jump_on_new_term(&mut self, term: u64, passed_ms: u64, sum: &mut HashSum) {
        if term != self.clock_offset.term {
            let step_ms = if PlantedBug::StepsAgeRequests.is_active() { 0 } else { passed_ms };
            self.set_clock_offset(Steps { term, sum_ms: self.clock_offset.sum_ms.saturating_add(step_ms) }, sum);
        }
    }

    /// For an empty table whose store has got another elapsed time. That may be less than the jumps so far.
    pub(crate) fn restart_clock(&mut self, term: u64, sum: &mut HashSum) {
        self.set_clock_offset(Steps { term, sum_ms: 0 }, sum);
    }

    /// Returns the clock offset. `None` before the first batch, and in states from builds that aged records by log
    /// time.
    pub(crate) fn clock_offset(&self) -> Option<Steps> {
        Some(self.clock_offset).filter(|steps| *steps != Steps::default())
    }

    fn set_clock_offset(&mut self, steps: Steps, sum: &mut HashSum) {
        if let Some(former) = self.clock_offset() {
            sum.remove(former.hash());
        }
        self.clock_offset = steps;
        sum.add(steps.hash());
    }

    /// Converts elapsed time to the records' clock.
    fn to_record_clock_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.clock_offset.sum_ms)
    }

    pub(crate) fn clear(&mut self, sum: &mut HashSum) {
        while let Some((_, scope)) = self.order.get_min() {
            let scope = scope.clone();
            self.remove(&scope, sum);
        }
    }

    /// Removes a few expired records, if there are any.
    pub(crate) fn remove_expired(&mut self, now_ms: u64, sum: &mut HashSum) {
        let clock_ms = self.to_record_clock_ms(now_ms);
        for _ in 0..EXPIRED_PER_PROPOSAL {
            let Some((_, scope)) = self.order.get_min() else { return };
            let scope = scope.clone();
            if self.records.get(&scope).is_some_and(|kept| !is_expired(kept, clock_ms)) {
                return;
            }
            self.remove(&scope, sum);
        }
    }

    pub(crate) fn find_outcome(&self, asked: &ScopedRequest, now_ms: u64) -> Result<Lookup, Fault> {
        let clock_ms = self.to_record_clock_ms(now_ms);
        match self.records.get(&asked.scope).filter(|kept| !is_expired(kept, clock_ms)) {
            None => Ok(Lookup::Nothing),
            Some(kept) if kept.fingerprint != asked.fingerprint => Ok(Lookup::OtherRequest),
            Some(kept) => codec::decode("an idempotency record", &kept.outcome).map(Lookup::Outcome),
        }
    }

    /// Stores the outcome of a request, in a shorter form if it is large. Skips errors of the quota, the disk and the
    /// reply's limit, because a retry may succeed. Also skips a rejection that is too large to store, since it had no
    /// effect.
    pub(crate) fn store_outcome(
        &mut self,
        ScopedRequest { scope, fingerprint }: ScopedRequest,
        outcome: &Result<Reply, Rejection>,
        revision: Revision,
        now_ms: u64,
        sum: &mut HashSum,
    ) -> Result<(), Fault> {
        if let Err(Rejection::QuotaExceeded { .. } | Rejection::DiskFull | Rejection::ReplyOverLimit(_)) = outcome {
            return Ok(());
        }
        let bytes = match (codec::encode_within(outcome, limits::IDEMPOTENCY_REPLY_BYTES_MAX)?, outcome) {
            (Some(bytes), _) => bytes,
            (None, Ok(reply)) => {
                let succeeded = !matches!(reply, Reply::Txn(txn) if !txn.succeeded);
                codec::encode(&Ok::<Reply, Rejection>(Reply::Outcome { succeeded, revision }))?
            }
            (None, Err(_)) => return Ok(()),
        };
        self.remove(&scope, sum);
        let kept = Kept {
            sequence: self.next_sequence,
            fingerprint,
            revision,
            at_ms: self.to_record_clock_ms(now_ms),
            outcome: bytes.into(),
        };
        self.next_sequence += 1;
        self.insert(scope, kept, sum);
        Ok(())
    }

    /// Returns the sequence numbers of the records that have the full reply to a transaction, if `is_wanted` accepts it.
    pub(crate) fn list_txn_outcomes(&self, is_wanted: impl Fn(&TxnReply) -> bool) -> Result<Vec<u64>, Fault> {
        let mut sequences = Vec::new();
        for kept in self.records.values() {
            sequences.extend(decode_txn_reply(kept)?.filter(&is_wanted).map(|_| kept.sequence));
        }
        Ok(sequences)
    }

    /// Replaces a transaction's reply with the short form, which has no values. A retry still does not run again.
    pub(crate) fn shorten_outcome(&mut self, sequence: u64, sum: &mut HashSum) -> Result<(), Fault> {
        let found = self.order.get(&sequence).and_then(|scope| Some((scope.clone(), self.records.get(scope)?.clone())));
        let Some((scope, kept)) = found else { return Ok(()) };
        let Some(TxnReply { succeeded, revision, .. }) = decode_txn_reply(&kept)? else { return Ok(()) };
        let outcome = codec::encode(&Ok::<Reply, Rejection>(Reply::Outcome { succeeded, revision }))?.into();
        self.remove(&scope, sum);
        self.insert(scope, Kept { outcome, ..kept }, sum);
        Ok(())
    }

    fn insert(&mut self, scope: ScopedKey, kept: Kept, sum: &mut HashSum) {
        sum.add(hash_record(&scope, &kept));
        self.bytes += record_bytes(&scope, &kept);
        self.order.insert(kept.sequence, scope.clone());
        self.records.insert(scope, kept);
    }

    fn remove(&mut self, scope: &ScopedKey, sum: &mut HashSum) {
        if let Some(kept) = self.records.remove(scope) {
            self.order.remove(&kept.sequence);
            self.bytes -= record_bytes(scope, &kept);
            sum.remove(hash_record(scope, &kept));
        }
    }

    /// Returns the records, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Portable> + '_ {
        self.order.values().filter_map(|scope| {
            self.records.get(scope).map(|kept| Portable { scope: scope.clone(), kept: kept.clone() })
        })
    }

    /// Loads a record from an image. Records must arrive oldest first.
    pub(crate) fn restore_record(
        &mut self,
        Portable { scope, kept }: Portable,
        sum: &mut HashSum,
    ) -> Result<(), Fault> {
        if kept.sequence < self.next_sequence || self.records.contains_key(&scope) {
            return Err(Fault::corrupt("the image", "idempotency records out of order"));
        }
        self.next_sequence = kept.sequence + 1;
        self.insert(scope, kept, sum);
        Ok(())
    }

    pub(crate) fn restore_clock_offset(&mut self, steps: Steps, sum: &mut HashSum) -> Result<(), Fault> {
        if self.clock_offset().is_some() {
            return Err(Fault::corrupt("the image", "steps of time twice"));
        }
        self.set_clock_offset(steps, sum);
        Ok(())
    }

    pub(crate) fn restore_sequence(&mut self, next: u64) {
        self.next_sequence = self.next_sequence.max(next);
    }
}

fn decode_txn_reply(kept: &Kept) -> Result<Option<TxnReply>, Fault> {
    let outcome: Result<Reply, Rejection> = codec::decode("an idempotency record", &kept.outcome)?;
    Ok(if let Ok(Reply::Txn(txn)) = outcome { Some(txn) } else { None })
}

fn is_expired(kept: &Kept, clock_ms: u64) -> bool {
    clock_ms.saturating_sub(kept.at_ms) > limits::IDEMPOTENCY_KEPT_MS
}

fn hash_record(scope: &[u8], kept: &Kept) -> u128 {
    ItemHasher::new(ItemKind::Idempotency)
        .add_bytes(scope)
        .add_bytes(&kept.fingerprint)
        .add_number(kept.revision)
        .add_number(kept.at_ms.cast_signed())
        .add_bytes(&kept.outcome)
        .finish()
}

fn record_bytes(scope: &[u8], kept: &Kept) -> u64 {
    RECORD_OVERHEAD_BYTES + u64::try_from(scope.len() + kept.outcome.len()).unwrap_or(u64::MAX / 2)
}

impl ScopedRequest {
    /// `created` is that of the caller's account, or 0. It keeps a user from finding the records of an earlier one.
    pub(crate) fn new(caller: &Caller, created: i64, asked: &Idempotency) -> Self {
        let (kind, name) = match caller {
            Caller::Anonymous => (0, ""),
            Caller::System => (1, ""),
            Caller::User { name, .. } => (2, name.as_str()),
            Caller::External { name, .. } => (3, name.as_str()),
            Caller::Tenant { name, .. } => (4, name.as_str()),
        };
        let mut scope = if created == 0 { Vec::new() } else { [&[5][..], &created.to_le_bytes()].concat() };
        scope.push(kind);
        scope.extend_from_slice(&u64::try_from(name.len()).unwrap_or(u64::MAX).to_le_bytes());
        scope.extend_from_slice(name.as_bytes());
        scope.extend_from_slice(asked.key.as_bytes());
        Self { scope: scope.into(), fingerprint: asked.fingerprint }
    }
}
