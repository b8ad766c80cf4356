//! Claims and their queues as JSON.

use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use tenure_model::{ClaimKind, Fence, Revision};
use tenure_service::claims::{Claim, ClaimPutResult, ClaimQueue};

pub(super) fn write_claim(json: &mut Writer, claim: &Claim) {
    json.begin_object();
    write_claim_fields(json, claim, Some(claim.token));
    if let Some(remaining_ms) = claim.remaining_ms {
        json.write_u64("remaining_ms", remaining_ms);
    }
    json.end_object();
}

/// Writes the response to `PUT …/claims/{id}`. A waiting claim shows no token, so that nobody takes it for held.
pub(super) fn write_claim_status(json: &mut Writer, id: &str, ClaimPutResult { claim, waited_ms }: &ClaimPutResult) {
    json.begin_object();
    json.write_string("id", id);
    write_claim_fields(json, claim, claim.held.then_some(claim.token));
    if claim.held {
        json.write_string("fence", &Fence { of: claim.of.clone(), token: claim.token }.to_header_value());
    }
    json.write_u64("waited_ms", *waited_ms);
    json.end_object();
}

fn write_claim_fields(json: &mut Writer, claim: &Claim, token: Option<Revision>) {
    json.write_string("name", &claim.of.name);
    json.write_string("kind", claim.of.kind.singular());
    json.write_string("state", if claim.held { "held" } else { "waiting" });
    json.write_u64("position", claim.position);
    if let Some(token) = token {
        json.write_i64("token", token);
    }
    json.write_string("lease", &format!("{:016x}", claim.lease));
    if let Some(owner) = &claim.label.name {
        json.write_string("owner", owner);
    }
    match claim.of.kind {
        ClaimKind::Lock => {}
        ClaimKind::Semaphore => json.write_u64("permits", claim.permits),
        ClaimKind::Election => json.write_utf8_or_base64("value", "value_base64", &claim.value),
    }
    if let Some(metadata) = &claim.label.metadata {
        json.write_raw_json("metadata", metadata);
    }
    json.write_u64("ttl_ms", claim.ttl_ms);
}

fn write_claim_list<'a>(json: &mut Writer, name: &str, all: impl Iterator<Item = &'a Claim>) {
    json.write_field_name(name);
    json.begin_array();
    all.for_each(|one| write_claim(json, one));
    json.end_array();
}

pub(super) fn write_queue(json: &mut Writer, queue: &ClaimQueue) {
    json.begin_object();
    json.write_string("name", &queue.of.name);
    match queue.of.kind {
        ClaimKind::Lock => {
            let holder = queue.holders().next();
            json.write_bool("held", holder.is_some());
            if let Some(holder) = holder {
                json.write_field_name("holder");
                write_claim(json, holder);
            }
            write_claim_list(json, "waiters", queue.waiters());
        }
        ClaimKind::Semaphore => {
            if let Some(limit) = queue.limit {
                json.write_u64("limit", limit);
            }
            json.write_u64("used", queue.holders().map(|holder| holder.permits).sum());
            write_claim_list(json, "holders", queue.holders());
            write_claim_list(json, "waiters", queue.waiters());
        }
        ClaimKind::Election => {
            json.write_field_name("leader");
            match queue.holders().next() {
                Some(leader) => write_claim(json, leader),
                None => json.write_raw_item(b"null"),
            }
            write_claim_list(json, "candidates", queue.waiters());
        }
    }
    json.write_i64("revision", queue.revision);
    json.end_object();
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
    match holder {
        Some(holder) => write_claim(&mut members, holder),
        None => members.write_raw_item(b"null"),
    }
    members.write_u64("waiting", waiting);
    members.write_u64("waited_ms", waited_ms);
    Problem::new(code, detail).with_fields(&members)
}
