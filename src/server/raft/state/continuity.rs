//! Decides whether the state that a replica starts with continues the one that it had before.
//!
//! A new replica's state is empty, and damage can set a state back by any amount. Neither shows who may access the store
//! now. This module must not know how a replica catches up.

use crate::log::store::{LogStore, next_index};
use crate::protocol::entry;
use crate::protocol::types::{LogId, MemberId, Membership};
use openraft::EntryPayload;
use tenure_machine::Readers;
use tenure_model::log::Batch;
use tenure_model::{Fault, limits};

/// Whether the state at entry `applied`, which has this membership, has every restriction of access that the replica may
/// have applied before this start.
pub(crate) fn has_latest_access_rules(
    id: MemberId,
    applied: Option<LogId>,
    membership: &Membership,
    readers: &Readers,
    log: &LogStore,
) -> Result<bool, Fault> {
    // A replica that was stopped during its first copy has an intact log, but only of the time before it joined.
    let has_joined = membership.get_node(&id).is_some_and(|own| !own.incarnation.is_awaiting_join());
    if !has_joined || log.lost_at_startup().is_some() {
        return Ok(false);
    }

    // The stored commit index lags, and a salvaged log has none. So entries that were applied before may now wait for a
    // leader.
    let has_auth = readers.all().values().any(|reader| reader.view().auth_status().0);
    let (mut next, end) = (next_index(applied), log.last_position().map_or(0, |at| at.index + 1));
    while next < end {
        let entries = log.read_raw_entries(next, end, limits::LOG_CACHE_BYTES)?;
        for logged in &entries {
            if let EntryPayload::Normal(batch) = entry::decode(&logged.bytes)?.payload
                && Batch::decode(&batch.bytes)?.may_restrict_access(has_auth)
            {
                return Ok(false);
            }
        }
        next = entries.last().map_or(end, |last| last.index + 1);
    }
    Ok(true)
}
