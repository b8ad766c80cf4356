//! Claims and their queues as JSON.

use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use serde_json::value::RawValue;
use tenure_messages::coordination::{self, Queue};
use tenure_messages::data::to_text_or_base64;
use tenure_model::{ClaimKind, Fence};
use tenure_service::claims::{Claim, ClaimPutResult, ClaimQueue};

pub(super) fn describe_claim(claim: &Claim) -> coordination::Claim<&RawValue> {
    let kind = claim.of.kind;
    let (value, value_base64) =
        if kind == ClaimKind::Election { to_text_or_base64(&claim.value) } else { (None, None) };
    coordination::Claim {
        name: claim.of.name.clone(),
        kind: kind.singular().to_owned(),
        state: if claim.held { "held" } else { "waiting" }.to_owned(),
        position: claim.position,
        token: Some(claim.token),
        lease: format!("{:016x}", claim.lease),
        owner: claim.label.name.clone(),
        permits: (kind == ClaimKind::Semaphore).then_some(claim.permits),
        value,
        value_base64,
        metadata: claim.label.metadata.as_ref().and_then(|json| serde_json::from_slice(json).ok()),
        ttl_ms: claim.ttl_ms,
        remaining_ms: claim.remaining_ms,
        id: None,
        fence: None,
        waited_ms: None,
    }
}

/// Returns the response to `PUT …/claims/{id}`. A waiting claim shows no token, so that nobody takes it for held.
pub(super) fn describe_put<'a>(
    id: &str,
    ClaimPutResult { claim, waited_ms }: &'a ClaimPutResult,
) -> coordination::Claim<&'a RawValue> {
    let token = claim.held.then_some(claim.token);
    let fence = token.map(|token| Fence { of: claim.of.clone(), token }.to_header_value());
    let (id, waited_ms) = (Some(id.to_owned()), Some(*waited_ms));
    coordination::Claim { id, token, remaining_ms: None, fence, waited_ms, ..describe_claim(claim) }
}

pub(super) fn describe_queue(queue: &ClaimQueue) -> Queue<&RawValue> {
    let (mut holders, waiters) =
        (queue.holders().map(describe_claim), Some(queue.waiters().map(describe_claim).collect()));
    let common = Queue {
        name: queue.of.name.clone(),
        revision: queue.revision,
        held: None,
        holder: None,
        limit: None,
        used: None,
        holders: None,
        waiters: None,
        leader: None,
        candidates: None,
    };
    match queue.of.kind {
        ClaimKind::Lock => {
            let holder = holders.next();
            Queue { held: Some(holder.is_some()), holder, waiters, ..common }
        }
        ClaimKind::Semaphore => {
            let used = Some(queue.holders().map(|holder| holder.permits).sum());
            Queue { limit: queue.limit, used, holders: Some(holders.collect()), waiters, ..common }
        }
        ClaimKind::Election => Queue { leader: Some(holders.next()), candidates: waiters, ..common },
    }
}

/// Builds the error for a claim that could not be acquired. It names the holder and the number of waiters.
pub(super) fn not_acquired_error(kind: ClaimKind, holder: Option<&Claim>, waiting: u64, waited_ms: u64) -> Problem {
    let code = if kind == ClaimKind::Election { Code::LeaderExists } else { Code::LockHeld };
    let detail = match holder {
        Some(holder) => {
            let owner = holder.label.name.clone().unwrap_or_else(|| format!("lease {:016x}", holder.lease));
            let left = holder.remaining_ms.map(|left_ms| format!(", {} s left", left_ms / 1000)).unwrap_or_default();
            let of = format!("{} '{}'", holder.of.kind.singular(), holder.of.name);
            format!("{of} is held by {owner} (token {}{left}); {waiting} waiting", holder.token)
        }
        None => format!("not acquired in time; {waiting} waiting"),
    };
    let mut members = Writer::default();
    members.write_field_name("holder");
    members.write_message(&holder.map(describe_claim));
    members.write_u64("waiting", waiting);
    members.write_u64("waited_ms", waited_ms);
    Problem::new(code, detail).with_fields(&members)
}
