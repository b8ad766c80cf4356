//! Leases: none expires earlier than its TTL after the last acknowledged renewal was sent, whatever happens to leaders,
//! clocks and processes. (The healing phase checks that each lease does expire in bounded time.)

use crate::ledger::Records;
use tenure_model::{DeleteReason, EventKind};

/// Tolerance, because members' and clients' clocks advance in ticks.
const SLACK_US: u64 = 20_000;

pub(crate) fn check(book: &Records) -> Vec<String> {
    let mut found = Vec::new();
    for told in book.revisions.values() {
        for event in told.events.events.iter().filter(|event| event.kind == EventKind::Delete(DeleteReason::Expired)) {
            let lives = book.leases.iter().filter(|life| life.key == event.kv.key && !life.is_exempt);
            found.extend(lives.filter_map(|life| {
                let due_us = life.sent_us + life.ttl_us;
                (told.first_applied_us + SLACK_US < due_us).then(|| {
                    format!(
                        "leases: {:x} of {:?} ended {} ms before the TTL of {} ms after its last answered renewal",
                        life.id,
                        life.key,
                        (due_us - told.first_applied_us) / 1000,
                        life.ttl_us / 1000
                    )
                })
            }));
        }
    }
    found
}
