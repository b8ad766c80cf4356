//! Reverts keys to earlier values in a single revision. The command carries the values.

use super::work::Work;
use super::write::Write;
use crate::machine::state::index::{Direction, KeyRecord};
use crate::machine::stop::Stop;
use crate::machine::writer::Machine;
use crate::model::{DeleteReason, LeaseChoice, Rejection, Reply, Revert, RevisionEvents};
use std::sync::Arc;

impl Machine {
    pub(super) fn revert(&mut self, revert: &Revert, events: &mut Vec<RevisionEvents>) -> Result<Reply, Stop> {
        let mut work = Work::begin(self);
        match work.revert(revert) {
            Ok(Counts { written, deleted }) => {
                events.extend(work.commit());
                Ok(Reply::Reverted { written, deleted, revision: self.root.numbers.revision })
            }
            Err(stop) => {
                work.abort();
                Err(stop)
            }
        }
    }
}

struct Counts {
    written: u64,
    deleted: u64,
}

impl Work<'_> {
    fn revert(&mut self, revert: &Revert) -> Result<Counts, Stop> {
        // If `seen` were compacted, deletes made since then could go unnoticed.
        self.source().readable(revert.seen)?;
        if let Some(key) = self.changed_meanwhile(revert)? {
            return Err(Rejection::ChangedMeanwhile { key: key.key.clone(), revision: key.head.main }.into());
        }
        let (mut written, mut deleted) = (0, 0);
        for change in &revert.changes {
            let old = self.indexed(&change.key);
            let live = old.as_deref().filter(|old| old.head.is_live());
            if let Some((value, content_type)) = &change.value {
                let before = live.map_or(0, |live| usize::try_from(live.head.value_size).unwrap_or(usize::MAX));
                self.within_value_limit(value.len(), before)?;
                let content_type = content_type.as_deref().map(|declared| self.machine.content_types.shared(declared));
                let (value, lease) = (value.clone(), LeaseChoice::Keep);
                self.write(Write { key: &change.key, old: old.as_deref(), value, content_type, lease })?;
                written += 1;
            } else if let Some(live) = live {
                self.delete(live, DeleteReason::Deleted)?;
                deleted += 1;
            }
        }
        self.within_limits()?;
        Ok(Counts { written, deleted })
    }

    /// Returns a key in the range that has changed since the revert was planned, and conflicts with it.
    fn changed_meanwhile(&self, revert: &Revert) -> Result<Option<Arc<KeyRecord>>, Stop> {
        for part in revert.range.visible_parts() {
            for key in self.machine.root.index.iter(&part, Direction::Forward, revert.seen) {
                let is_reverted = revert.changes.binary_search_by(|change| change.key.cmp(&key.key)).is_ok();
                if revert.leased || is_reverted || self.was_or_is_plain(key, revert)? {
                    return Ok(Some(Arc::clone(key)));
                }
            }
        }
        Ok(None)
    }

    /// Checks whether a changed key exists without a lease now, or did so at `revert.seen`.
    fn was_or_is_plain(&self, key: &KeyRecord, revert: &Revert) -> Result<bool, Stop> {
        if key.head.is_live() && key.head.lease == 0 {
            return Ok(true);
        }
        match key.at(revert.seen).filter(|before| !before.tombstone) {
            Some(before) => Ok(self.source().fetch(before)?.lease == 0),
            None => Ok(false),
        }
    }
}
