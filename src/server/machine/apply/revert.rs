//! Carries out a planned revert, apply or undo in a single revision. The command carries the values.

use super::txn_in_progress::OpenTxn;
use super::write::KeyWrite;
use crate::error::MachineError;
use crate::state::index::{Direction, KeyRecord};
use crate::writer::Machine;
use tenure_model::log::Reply;
use tenure_model::{DeleteReason, LeaseChoice, Rejection, Revert, RevisionEvents};

impl Machine {
    pub(crate) fn apply_reverts(
        &mut self,
        reverts: &[Revert],
        events: &mut Vec<RevisionEvents>,
    ) -> Result<Reply, MachineError> {
        let RevertCounts { written, deleted } = self.run_in_txn(events, |txn| txn.revert_keys(reverts))?;
        Ok(Reply::Reverted { written, deleted, revision: self.root.numbers.revision })
    }
}

struct RevertCounts {
    written: u64,
    deleted: u64,
}

impl OpenTxn<'_> {
    fn revert_keys(&mut self, reverts: &[Revert]) -> Result<RevertCounts, MachineError> {
        for revert in reverts {
            // If `seen` were compacted, deletes made since then could go unnoticed.
            self.read_source().resolve_read_revision(revert.seen)?;
            if let Some(key) = self.find_revert_conflict(revert)? {
                return Err(Rejection::ChangedMeanwhile { key: key.copy_key(), revision: key.head.main }.into());
            }
        }
        let (mut written, mut deleted) = (0, 0);
        for change in reverts.iter().flat_map(|revert| &revert.changes) {
            let old = self.find_index_entry(&change.key);
            let live = old.as_ref().filter(|old| old.head.is_live());
            if let Some((value, content_type)) = &change.value {
                let before = live.map_or(0, |live| usize::try_from(live.head.value_size).unwrap_or(usize::MAX));
                self.check_value_size(value.len(), before)?;
                let content_type = content_type.as_deref().map(|declared| self.machine.content_types.intern(declared));
                let (value, lease) = (value.clone(), LeaseChoice::Keep);
                self.write_key(KeyWrite { key: &change.key, old: old.as_ref(), value, content_type, lease })?;
                written += 1;
            } else if let Some(live) = live {
                self.delete_key(live, DeleteReason::Deleted)?;
                deleted += 1;
            }
        }
        self.park_or_reregister_instances()?;
        self.check_limits()?;
        self.require_schema_check()?;
        Ok(RevertCounts { written, deleted })
    }

    /// Returns a key in the range that has changed since the revert was planned, and conflicts with it.
    fn find_revert_conflict(&self, revert: &Revert) -> Result<Option<KeyRecord>, MachineError> {
        for part in revert.range.visible_parts() {
            for key in self.machine.root.index.iter(&part, Direction::Forward, revert.seen) {
                let is_reverted = revert.changes.binary_search_by(|change| change.key[..].cmp(key.key())).is_ok();
                if revert.leased || is_reverted || self.is_or_was_unleased(key, revert)? {
                    return Ok(Some(key.clone()));
                }
            }
        }
        Ok(None)
    }

    /// Checks whether a changed key exists without a lease now, or did so at `revert.seen`.
    fn is_or_was_unleased(&self, key: &KeyRecord, revert: &Revert) -> Result<bool, MachineError> {
        if key.head.is_live() && key.lease() == 0 {
            return Ok(true);
        }
        match key.version_at(revert.seen).filter(|before| !before.tombstone) {
            Some(before) => Ok(self.read_source().fetch_record(before)?.lease == 0),
            None => Ok(false),
        }
    }
}
