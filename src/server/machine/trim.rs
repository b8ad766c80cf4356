//! Removes data that compaction made unreadable, in bounded steps between batches.
//!
//! The index is trimmed first. The stored records between the previous step and the compacted revision name the keys
//! that changed, and each of these keys loses its unreadable versions. Deletes at the compacted revision itself stay
//! until the next compaction, because watchers can still get that revision's events. The block store is trimmed once no
//! reader holds an older root. Only the index update needs the machine; reading records and trimming blocks run
//! concurrently with apply.
//!
//! Invariants: no reply and no hash depends on how far trimming has got. Only one step runs at a time.

use crate::read::Reader;
use crate::state::index::VersionRef;
use crate::state::root::Root;
use crate::state::values::ValueCache;
use crate::writer::Machine;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use tenure_model::{Fault, Revision};
use tenure_storage::record::Record;

/// What the caller should do after `Reader::trim`.
#[derive(Debug)]
pub enum TrimStep {
    /// Pass this to `Machine::trim_index`.
    Index(TrimCandidates),
    /// More work is ready now.
    More,
    /// There is nothing to do, or a reader or an image still holds the data to remove.
    Rest,
}

/// Keys that may lose versions: those written after `above` and up to `upto`, which is at most the compacted revision.
pub struct TrimCandidates {
    values: Arc<ValueCache>,
    above: Revision,
    upto: Revision,
    keys: Vec<(Bytes, Revision)>,
}

impl fmt::Debug for TrimCandidates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compacted").field("above", &self.above).field("upto", &self.upto).finish_non_exhaustive()
    }
}

/// The cleanup left after `Machine::trim_index`. It does not need the machine.
#[must_use]
#[derive(Debug)]
pub struct Trimmed {
    values: Arc<ValueCache>,
    /// Versions that are no longer indexed: those that this step removed, and those that earlier writes removed.
    dead: [Vec<VersionRef>; 2],
    /// The previous root. Data that only it refers to is freed when this struct is dropped.
    _previous_root: Option<Arc<Root>>,
}

impl Trimmed {
    /// Marks the removed versions as dead in the block store.
    pub fn finish(self) {
        for place in self.dead.iter().flatten() {
            self.values.store.note_dead(place.main, place.sub);
            self.values.remove_superseded(*place);
        }
    }
}

impl Reader {
    /// Runs the part of a trim step that does not need the machine, examining about `budget` records. Data that a
    /// reader or an image still holds is left for a later call, so call this again after `Rest` too. It also switches
    /// the store to the blocks of a new snapshot.
    ///
    /// # Errors
    /// A fault of the block store.
    pub fn trim(&self, budget: usize) -> Result<TrimStep, Fault> {
        let root = self.published.newest();
        let oldest_trimmed = self.published.min_trimmed_revision(&root.values);
        root.values.store.adopt_offered_blocks(oldest_trimmed)?;
        if root.trimmed_revision < root.numbers.compacted {
            return root.find_trim_candidates(budget.max(1)).map(TrimStep::Index);
        }
        let upto = root.trimmed_revision;
        if root.values.trimmed_revision() >= upto || oldest_trimmed < upto {
            return Ok(TrimStep::Rest);
        }
        // If this root does not need a record of those revisions, no later root does.
        let needed =
            |main, sub, record: &Record| root.index.get(&record.key).is_some_and(|key| key.has_version(main, sub));
        let progress = root.values.store.trim(upto, &needed, budget.max(1))?;
        if !progress.more && !progress.pinned {
            root.values.set_trimmed_revision(upto);
        }
        Ok(if progress.more { TrimStep::More } else { TrimStep::Rest })
    }
}

impl Root {
    fn find_trim_candidates(&self, budget: usize) -> Result<TrimCandidates, Fault> {
        let (above, compacted) = (self.trimmed_revision, self.numbers.compacted);
        let store = &self.values.store;
        let gap_changes = store.count_gap_changes();
        // The deletes at the previous compacted revision were kept for that revision's events.
        let before = store.walk_present(above, 1)?.into_iter().filter(|record| record.main == above);
        let records = store.walk_present(above + 1, budget)?;
        let within = records.partition_point(|record| record.main <= compacted);
        let reached = if within < records.len() { None } else { records.last().map(|record| record.main) };
        let upto = reached.unwrap_or(compacted);
        let present = before.chain(records.into_iter().take(within)).map(|record| (record.key, record.main));
        let missing = store.list_missing(above..=upto).into_iter().map(|((main, _), missing)| (missing.key, main));
        if store.count_gap_changes() != gap_changes {
            return Err(Fault::damaged_value("the history was repaired while it was read"));
        }
        // Looking the keys up here first shortens the machine's own lookups.
        let loses = |(key, main): &(Bytes, Revision)| {
            self.index.get(key).is_some_and(|key| key.plan_trim(*main, compacted) != (0, false))
        };
        let keys = present.chain(missing).filter(loses).collect();
        Ok(TrimCandidates { values: Arc::clone(&self.values), above, upto, keys })
    }
}

impl Machine {
    /// Removes unreadable versions from the index.
    pub fn trim_index(&mut self, compacted: &TrimCandidates) -> Trimmed {
        let mut dead = Vec::with_capacity(compacted.keys.len());
        let (mut outlived, mut former) = (Vec::new(), None);
        // Skip the step if an image was installed in the meantime.
        if Arc::ptr_eq(&self.values, &compacted.values) && self.root.trimmed_revision == compacted.above {
            for (key, main) in &compacted.keys {
                self.trim_key(key, *main, &mut dead);
            }
            self.root.trimmed_revision = compacted.upto;
            if self.root.trimmed_revision == self.root.numbers.compacted {
                // Release these only now: a root trimmed up to the previous compaction may still have readers.
                outlived = std::mem::take(&mut self.dead_versions);
            }
            former = Some(self.published.publish(self.root.clone()));
        }
        Trimmed { values: Arc::clone(&compacted.values), dead: [dead, outlived], _previous_root: former }
    }

    /// Removes the versions that a key's write at `main` superseded, now that it is compacted. That is usually one
    /// version, so a step over a hot key's records takes no longer than any other.
    fn trim_key(&mut self, key: &[u8], main: Revision, dead: &mut Vec<VersionRef>) {
        let compacted = self.root.numbers.compacted;
        let index = &mut self.root.index;
        let Some(record) = index.get(key).cloned() else { return };
        let (gone, whole) = record.plan_trim(main, compacted);
        dead.extend((0..gone).map(|at| record.history().get(at)));
        if whole {
            debug_assert!(!record.head.is_live(), "trimming must not remove a key that exists");
            dead.push(record.head.place());
            index.remove(key);
        } else if gone > 0 {
            let trimmed = record.with_history(record.history().without_oldest(gone));
            self.values.start_tracking(&trimmed);
            index.insert(trimmed);
            self.values.stop_tracking(&record);
        }
    }
}
