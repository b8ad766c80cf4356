//! Gets back what a member's own snapshots and log still have: records that are missing from its state, those of its
//! uncommitted entries, or the whole state of a stopped member.
//!
//! A record is read from a snapshot, or else rebuilt by applying the log to that snapshot in a scratch store. Invariant:
//! the files are only read. This module must not know other members.

use crate::protocol::entry;
use crate::snapshots::mend::{load_mended, scan_snapshots};
use crate::snapshots::seed::{Replayed, RestoreEntry, replay_entry_with, replay_until_restore};
use crate::snapshots::{Snapshots, load_newest};
use crate::state::restored::{MachineFactory, NewStore};
use openraft::EntryPayload;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_machine::recovery::{Recovery, UncertainWrite};
use tenure_machine::{Machines, Repair, SalvagedImage};
use tenure_model::log::Batch;
use tenure_model::{Fault, LogPosition, NamespaceId, limits};
use tenure_storage::blocks::Search;
use tenure_storage::disk::is_disk_full_fault;
use tenure_storage::record::Record;
use tenure_storage::snapshot::{SnapshotId, SnapshotStore};
use tenure_storage::wal::{Wal, WalEntry};

const RECOVERY_SEARCHES_MAX: usize = 3;

pub struct OwnFiles {
    wal: Wal,
    snapshots: SnapshotStore,
    factory: MachineFactory,
}

/// The puts in the log entries that this member does not know to be committed.
#[derive(Debug, Default)]
pub(crate) struct UncommittedPuts {
    /// Each namespace's puts, sorted by revision and by position within it.
    pub(crate) by_store: BTreeMap<NamespaceId, Vec<Arc<Record>>>,
    /// Whether a read error cut the replay short. A later replay may then find more puts.
    pub(crate) has_met_read_error: bool,
}

/// The state at the end of a stopped member's log.
pub struct RecoveredState {
    pub machines: Machines,
    /// The entry before which the replay had to stop, because it names a backup that never reached the member.
    pub stopped_at: Option<u64>,
    pub uncertain_writes: Vec<UncertainWrite>,
}

impl Snapshots {
    pub(crate) fn own_files(&self, wal: Wal) -> OwnFiles {
        OwnFiles { wal, snapshots: self.store.clone(), factory: self.restorer.clone() }
    }
}

fn has_open_search(repairs: &[(NamespaceId, Repair)]) -> bool {
    repairs.iter().any(|(_, repair)| !repair.list_wanted(Some(Search::NotHere)).is_empty())
}

fn copy_records(scratch: &Machines, repairs: &[(NamespaceId, Repair)]) -> Result<(), Fault> {
    for (namespace, repair) in repairs {
        let Some(source) = scratch.readers().get(*namespace).map(|reader| reader.begin_repair()) else { continue };
        let mut wanted = &repair.list_wanted(None)[..];
        while !wanted.is_empty() {
            let copies = source.find_copies(wanted, false)?;
            repair.accept_copies(&copies)?;
            wanted = &wanted[copies.answered..];
        }
    }
    Ok(())
}

/// A record that the snapshot has may still be wanted: after a compaction, only a replay shows that an older version is
/// from the same history.
fn can_replay_help(snapshot: &Machines, repairs: &[(NamespaceId, Repair)]) -> bool {
    repairs.iter().any(|(namespace, repair)| {
        let source = snapshot.readers().get(*namespace).map(|reader| reader.begin_repair());
        repair.list_wanted(None).into_iter().any(|at| source.as_ref().is_none_or(|source| source.can_ever_have(at)))
    })
}

impl OwnFiles {
    pub fn new(wal: Wal, snapshots: SnapshotStore, new_store: NewStore, machine: tenure_machine::Options) -> Self {
        Self { wal, snapshots, factory: MachineFactory { new_store, machine } }
    }

    /// Looks for the missing records that it has not looked for yet, in the log up to entry `applied`. Those that it
    /// does not find become `Search::NotHere`. Returns `false` if some have to be looked for again.
    pub fn search(
        &self,
        repairs: &[(NamespaceId, Repair)],
        applied: u64,
        is_stopping: &dyn Fn() -> bool,
    ) -> Result<bool, Fault> {
        self.search_while_disk_has_room(repairs, applied, is_stopping)?;
        Ok(!has_open_search(repairs))
    }

    /// Returns the fault of a full disk, if that has cut the search short.
    fn search_while_disk_has_room(
        &self,
        repairs: &[(NamespaceId, Repair)],
        applied: u64,
        is_stopping: &dyn Fn() -> bool,
    ) -> Result<Option<Fault>, Fault> {
        let (mut is_conclusive, mut full_disk) = (true, None);
        for base in self.list_bases()? {
            if !has_open_search(repairs) || is_stopping() {
                break;
            }
            if let Err(fault) = self.search_from(base, repairs, applied, is_stopping) {
                tracing::debug!(%fault, ?base, "could not rebuild all records from a snapshot and the log");
                is_conclusive &= !matches!(fault, Fault::Io { .. });
                full_disk = full_disk.or(Some(fault).filter(is_disk_full_fault));
            }
        }
        if has_open_search(repairs)
            && let Err(fault) = self.search_damaged_snapshots(repairs, applied, is_stopping)
        {
            tracing::debug!(%fault, "could not search all of the damaged snapshots");
            is_conclusive &= !matches!(fault, Fault::Io { .. });
            full_disk = full_disk.or(Some(fault).filter(is_disk_full_fault));
        }

        for (_, repair) in repairs {
            // A search that was cut short by shutdown or a full disk does not show that a record is absent.
            if is_stopping() || full_disk.is_some() {
                break;
            }
            let mut places = repair.list_wanted(Some(Search::NotHere));
            if !is_conclusive {
                // A read error may pass. Giving up on the other records would let go of their last copy.
                repair.retain_in_value_files(&mut places);
            }
            repair.advance_search(&places, Search::NotHere);
        }
        Ok(full_disk)
    }

    /// Returns the puts after the entry `applied`, which the live `stores` have reached. It replays the log in scratch
    /// stores, on each snapshot in turn. If no replay reaches the log's end, the one that got furthest counts.
    pub(crate) fn list_uncommitted_puts(
        &self,
        stores: &[(NamespaceId, Repair)],
        applied: Option<LogPosition>,
        is_stopping: &dyn Fn() -> bool,
    ) -> UncommittedPuts {
        let (mut puts, mut reached) = (UncommittedPuts::default(), applied.map(|at| at.index));
        let Some((_, live)) = stores.first() else { return puts };
        let revisions: BTreeMap<_, _> = stores.iter().map(|(id, store)| (*id, store.revision())).collect();
        let list_new_puts = |(id, store): (NamespaceId, Repair)| {
            store.list_puts_after(revisions.get(&id).copied().unwrap_or(0)).map(|records| (id, records))
        };
        let Ok(bases) = self.list_bases() else { return UncommittedPuts { has_met_read_error: true, ..puts } };
        for base in bases {
            let replayed = self.load_base(base, live).and_then(|mut scratch| {
                let replayed = self.replay(&mut scratch, live, u64::MAX, is_stopping);
                let last = scratch.applied().map(|at| at.index);
                if last > reached {
                    let stores = scratch.readers().begin_repairs(|_| true);
                    puts.by_store = stores.into_iter().map(list_new_puts).collect::<Result<_, _>>()?;
                    reached = last;
                }
                replayed
            });
            if reached >= self.wal.last_index() || is_stopping() {
                return UncommittedPuts { has_met_read_error: false, ..puts };
            }
            if let Err(fault) = replayed {
                tracing::debug!(%fault, ?base, "could not apply the whole log to a snapshot");
                puts.has_met_read_error |= matches!(fault, Fault::Io { .. });
            }
        }
        puts
    }

    /// Returns the states from which a replay can begin. First comes `None` for the empty state, if the log was never
    /// purged. The snapshots follow from the newest on.
    fn list_bases(&self) -> Result<Vec<Option<SnapshotId>>, Fault> {
        let snapshots = self.snapshots.list_ids()?.into_iter().rev().map(Some);
        Ok(self.wal.purged().is_none().then_some(None).into_iter().chain(snapshots).collect())
    }

    /// Looks for the missing records in the snapshot `base`, if there is one, and in the log after it.
    fn search_from(
        &self,
        base: Option<SnapshotId>,
        repairs: &[(NamespaceId, Repair)],
        applied: u64,
        is_stopping: &dyn Fn() -> bool,
    ) -> Result<(), Fault> {
        let Some((_, live)) = repairs.first() else { return Ok(()) };
        if let Some(id) = base {
            let records = self.load_scratch(id, None)?;
            copy_records(&records, repairs)?;
            if !can_replay_help(&records, repairs) {
                return Ok(());
            }
        }
        self.search_log(self.load_base(base, live)?, repairs, applied, is_stopping)
    }

    /// Looks in the intact blocks of the snapshots that do not load. Then it mends each from the others, to look in the
    /// log after it. The last resort is the log by itself.
    fn search_damaged_snapshots(
        &self,
        repairs: &[(NamespaceId, Repair)],
        applied: u64,
        is_stopping: &dyn Fn() -> bool,
    ) -> Result<(), Fault> {
        let Some((_, live)) = repairs.first() else { return Ok(()) };
        let images = scan_snapshots(&self.snapshots, is_stopping)?;
        let damaged = || images.iter().filter(|image| image.is_damaged());
        for image in damaged() {
            repairs.iter().try_for_each(|(namespace, repair)| repair.accept_salvaged(*namespace, image))?;
        }
        let search_after = |image: &SalvagedImage| {
            let ((_, file), store) = (image.file().header()?, (self.factory.new_store)()?);
            let scratch = Machines::load_scratch(file, store, &self.factory.machine, image.mend(&images), Some(live))?;
            self.search_log(scratch, repairs, applied, is_stopping)
        };
        let mut searched = Ok(());
        // The oldest has the most log after it.
        for image in damaged().rev().take_while(|_| has_open_search(repairs) && !is_stopping()) {
            match search_after(image) {
                Err(fault @ Fault::Io { .. }) => searched = Err(fault),
                Err(fault) => tracing::debug!(%fault, "could not rebuild all records from a mended snapshot"),
                Ok(()) => {}
            }
        }
        if damaged().next().is_some() && has_open_search(repairs) {
            searched = searched.and(self.search_logged_puts(repairs, is_stopping));
        }
        images.iter().try_for_each(|image| image.file().require_no_read_error()).and(searched)
    }

    /// Looks for current values in the log without applying it.
    fn search_logged_puts(
        &self,
        repairs: &[(NamespaceId, Repair)],
        is_stopping: &dyn Fn() -> bool,
    ) -> Result<(), Fault> {
        let (Some(mut next), Some(last)) = (self.wal.first_index(), self.wal.last_index()) else { return Ok(()) };
        while next <= last && !is_stopping() {
            let entries = self.wal.read(next, last + 1, limits::LOG_CACHE_BYTES)?;
            for logged in &entries {
                let EntryPayload::Normal(batch) = entry::decode(&logged.bytes)?.payload else { continue };
                let batch = Batch::decode(&batch.bytes)?;
                repairs.iter().try_for_each(|(namespace, repair)| repair.accept_logged_puts(*namespace, &batch))?;
            }
            next = entries.last().map_or(last, |logged| logged.index) + 1;
        }
        Ok(())
    }

    fn search_log(
        &self,
        mut scratch: Machines,
        repairs: &[(NamespaceId, Repair)],
        applied: u64,
        is_stopping: &dyn Fn() -> bool,
    ) -> Result<(), Fault> {
        let Some((_, live)) = repairs.first() else { return Ok(()) };
        // Later entries may be uncommitted, so their records must not pass for this member's history.
        let replayed = self.replay(&mut scratch, live, applied, is_stopping);

        // What was applied before a fault is still right.
        copy_records(&scratch, repairs)?;
        replayed
    }

    /// Applies the log up to entry `last` to scratch stores. It also stops at an entry that restores a backup.
    fn replay(
        &self,
        scratch: &mut Machines,
        live: &Repair,
        last: u64,
        is_stopping: &dyn Fn() -> bool,
    ) -> Result<(), Fault> {
        let voided = self.snapshots.list_voided()?;
        let replayed = replay_until_restore(&self.wal, scratch, |scratch, logged| {
            if logged.index > last || is_stopping() {
                return Ok(Replayed::Later);
            }
            replay_entry_with(scratch, &entry::without_voided(logged, &voided)?, None, |scratch, at, batch| {
                scratch.apply_to_scratch(at, batch, live)
            })
        });
        replayed.map(drop)
    }

    fn load_base(&self, base: Option<SnapshotId>, live: &Repair) -> Result<Machines, Fault> {
        match base {
            Some(id) => self.load_scratch(id, Some(live)),
            None => Ok(Machines::new_scratch((self.factory.new_store)()?, &self.factory.machine)),
        }
    }

    fn load_scratch(&self, id: SnapshotId, live: Option<&Repair>) -> Result<Machines, Fault> {
        let reader = self.snapshots.read(id)?.keep_references();
        let (file, store) = (reader.random_access_handle(), (self.factory.new_store)()?);
        Machines::load_scratch(file, store, &self.factory.machine, reader, live)
    }

    /// Builds the state at the end of the log, committed or not. Records of which these files have no copy are lost.
    pub fn recover_state(&self) -> Result<RecoveredState, Fault> {
        let load = |_, reader| self.factory.load_into_store(reader, (self.factory.new_store)()?);
        let mut loaded = load_newest(&self.snapshots, &mut BTreeSet::new(), load)?.map(|loaded| loaded.machine);
        if let (None, Some((purged, _))) = (&loaded, self.wal.purged()) {
            loaded = load_mended(&self.snapshots, purged..=u64::MAX, &|| false, |_, file, blocks| {
                Machines::restore_from_file(file, (self.factory.new_store)()?, &self.factory.machine, blocks)
            })?;
        }
        let mut machines = match loaded {
            Some(machines) => machines,
            None => self.factory.create_empty((self.factory.new_store)()?).machine,
        };

        let (voided, mut recovery, mut stopped_at) = (self.snapshots.list_voided()?, Recovery::default(), None);
        let mut apply = |machines: &mut Machines, logged: &WalEntry| {
            replay_entry_with(machines, &entry::without_voided(logged, &voided)?, None, |machines, at, batch| {
                recovery.apply_batch(machines, at, batch, |machines| self.repair_or_give_up(machines))
            })
        };

        self.repair_or_give_up(&machines)?;
        while let Some(RestoreEntry { at, batch, wanted }) = replay_until_restore(&self.wal, &mut machines, &mut apply)?
        {
            let Some(file) = self.snapshots.read_staged(&wanted.digest)? else {
                // The later entries build on the restored state, so they cannot be applied without it.
                stopped_at = Some(at.index);
                break;
            };
            let backup = Machines::restore_with_shared_storage(&machines.reader(), &self.factory.machine, file)?;
            machines.restore_backup(wanted.single_namespace(), backup, at, &batch)?;
        }
        Ok(RecoveredState { machines, stopped_at, uncertain_writes: recovery.uncertain_writes })
    }

    fn repair_or_give_up(&self, machines: &Machines) -> Result<(), Fault> {
        let repairs = machines.readers().list_repairs();
        repairs.iter().try_for_each(|(_, repair)| repair.salvage_all())?;
        // A read error may pass. One that stays must not prevent the recovery.
        for _ in 0..RECOVERY_SEARCHES_MAX {
            let applied = machines.applied().map_or(0, |at| at.index);
            match self.search_while_disk_has_room(&repairs, applied, &|| false)? {
                _ if !has_open_search(&repairs) => break,
                Some(full_disk) => return Err(full_disk),
                None => {}
            }
        }

        // There are no other members to ask. A record that stayed merely missing would have the replay retry its entry
        // forever.
        repairs.iter().for_each(|(_, repair)| repair.advance_search(&repair.list_wanted(None), Search::Lost));
        Ok(())
    }
}
