//! Offers other members the records in the log entries that this one does not know to be committed.
//!
//! If this member is far behind, those entries may have been committed long ago. They may then hold the last copy of a
//! value, and the snapshot that this member needs will replace them.
//!
//! Invariant: this member's own stores are only read. This module must not know how a copy is verified.

use crate::handle::replica::Replica;
use crate::snapshots::own_files::{OwnFiles, UncommittedPuts};
use parking_lot::Mutex;
use std::time::Duration;
use tenure_machine::Copies;
use tenure_model::{Fault, LogPosition, NamespaceId, Revision};
use tenure_storage::record::Place;

/// For this long, a replay that has met a read error is repeated. An error that lasts must not hold back the asker's
/// snapshots for ever.
const RETRY_TIME: Duration = Duration::from_secs(15);

/// Keeps the result of the last replay, which may take longer than a call waits for its answer.
#[derive(Debug, Default)]
pub(super) struct UncommittedRecords(Mutex<Option<Replay>>);

#[derive(Debug)]
struct Replay {
    log_end: LogPosition,
    puts: UncommittedPuts,
    /// Set while the replay is to be repeated.
    retry_until: Option<Duration>,
}

/// Returns 0 if this member has no such store.
pub(super) fn find_revision(replica: &Replica, namespace: NamespaceId) -> Revision {
    replica.link.applier.readers().get(namespace).map_or(0, |reader| reader.begin_repair().revision())
}

impl UncommittedRecords {
    /// Answers for positions after the store's revision, or returns `None` if the asker has to call again. It blocks.
    pub(super) fn find_copies(
        &self,
        replica: &Replica,
        files: &OwnFiles,
        namespace: NamespaceId,
        places: &[Place],
    ) -> Result<Option<Copies>, Fault> {
        let (Some(mut replay), Some(log_end)) = (self.0.try_lock(), replica.link.log.last_position()) else {
            return Ok(None);
        };
        let (applier, now) = (&replica.link.applier, replica.clock().monotonic());
        let is_stopping = || replica.tasks.stopping().is_cancelled();
        replay.take_if(|replay| replay.log_end != log_end);
        if let Some(until) = replay.as_ref().map_or(Some(now + RETRY_TIME), |replay| replay.retry_until) {
            let (applied, stores) = (applier.progress().applied, applier.readers().begin_repairs(|_| true));
            let puts = files.list_uncommitted_puts(&stores, applied, &is_stopping);
            let retry_until = (puts.has_met_read_error && now < until).then_some(until);
            *replay = Some(Replay { log_end, puts, retry_until });
        }
        let Some(Replay { puts, retry_until: None, .. }) = &*replay else { return Ok(None) };

        // `puts` may lack a record that was applied meanwhile, or that a replay did not reach because of a shutdown.
        let revision = find_revision(replica, namespace);
        if is_stopping() || places.first().is_some_and(|(main, _)| *main <= revision) {
            return Ok(None);
        }
        Copies::from_uncommitted(places, puts.by_store.get(&namespace).map_or(&[], Vec::as_slice)).map(Some)
    }

    /// Frees the records once this member has caught up.
    pub(super) fn forget_if_applied(&self, replica: &Replica) {
        if let Some(mut replay) = self.0.try_lock() {
            replay.take_if(|replay| replica.link.applier.progress().covers(replay.log_end.index));
        }
    }
}
