//! Writes the initial log and snapshot of a single-member cluster that starts from an existing state. Also replays a
//! former member's log to recover its state.
//!
//! The files look as if bootstrap's first entry had produced the state, and that entry had then been purged after a
//! snapshot. A member that starts on them elects itself.

use crate::log::store::LogStore;
use crate::protocol::types::{Member, MemberId, to_log_id, to_position};
use crate::protocol::{entry, wire};
use crate::snapshots::BuiltBy;
use crate::state::restored::{Digest, RestoreTarget};
use bytes::Bytes;
use openraft::{EntryPayload, Membership};
use std::collections::BTreeMap;
use std::sync::mpsc;
use tenure_machine::Machines;
use tenure_model::log::{Batch, LeasePolicy, RestoreKind};
use tenure_model::{Fault, LogPosition, Revision, codec, limits};
use tenure_storage::snapshot::{SnapshotMeta, SnapshotStore, SnapshotSummary};
use tenure_storage::wal::{CompletionCallback, Wal, WalEntry};

/// The identity of the new cluster and of its first member.
#[derive(Debug, Clone)]
pub struct Seed {
    pub cluster_id: u64,
    pub id: MemberId,
    pub member: Member,
    pub created_wall_ms: u64,
    /// The amount to add to the state's revision.
    pub revision_bump: Revision,
}

/// Prepares `machine` for a new cluster and writes it as that cluster's first snapshot. The log and the snapshot
/// directory must be empty. Everything is durable on return.
pub fn seed_cluster(
    policy: LeasePolicy,
    seed: Seed,
    machine: &mut Machines,
    wal: &Wal,
    snapshots: &SnapshotStore,
) -> Result<SnapshotSummary, Fault> {
    // This is the position of bootstrap's first entry.
    let at = LogPosition { term: 0, node: seed.id, index: 0 };
    let members: Membership<MemberId, Member> = BTreeMap::from([(seed.id, seed.member)]).into();
    let membership = wire::encode(&members)?;
    let revision = machine.start_new_history(policy, seed.revision_bump, at, membership.clone().into())?;

    let mut writer = snapshots.begin_snapshot(SnapshotMeta {
        cluster_id: seed.cluster_id,
        last: at,
        membership: membership.into(),
        revision,
        created_wall_ms: seed.created_wall_ms,
        extra: codec::encode(&BuiltBy(seed.id))?.into(),
    })?;
    machine.image().write_to(&|| Ok(()), &mut |bytes| writer.write_block(bytes))?;
    let summary = writer.finish()?;

    let purged = codec::encode(&at)?.into();
    write_durably(|done| wal.purge(at.index, purged, done))?;
    Ok(summary)
}

/// Writes a restored cluster's voters as log entry 1, before its founder first starts Raft. Does nothing if the log
/// already has entries, so it can be repeated after a crash.
///
/// No joint configuration is needed: the single voter that `seed_cluster` wrote has never run, so it has committed
/// nothing.
pub fn write_initial_voters(wal: &Wal, founder: MemberId, voters: BTreeMap<MemberId, Member>) -> Result<(), Fault> {
    if wal.last_index().is_some_and(|last| last > 0) {
        return Ok(());
    }
    let at = LogPosition { term: 0, node: founder, index: 1 };
    let bytes =
        entry::encode(&entry::Entry { log_id: to_log_id(at), payload: EntryPayload::Membership(voters.into()) })?;
    write_durably(|done| wal.append(vec![WalEntry { index: at.index, bytes }], done))
}

fn write_durably(write: impl FnOnce(CompletionCallback)) -> Result<(), Fault> {
    let (send, durable) = mpsc::sync_channel(1);
    // The send cannot fail: the receiver waits below for as long as the log can call this.
    write(Box::new(move |result| drop(send.send(result))));
    durable.recv().unwrap_or_else(|_| Err(Fault::Invariant("the log was closed".into())))
}

/// Applies every entry of the log that `machine` lacks, committed or not.
///
/// # Errors
/// If entries between the machine's state and the log are missing, or cannot be read or applied.
pub fn replay(wal: &Wal, machine: &mut Machines) -> Result<(), Fault> {
    let apply = |machine: &mut Machines, logged: &WalEntry| replay_entry(machine, &logged.bytes, None);
    let Some(RestoreEntry { at, .. }) = replay_until_restore(wal, machine, apply)? else { return Ok(()) };
    Err(Fault::Invariant(format!("entry {} restored a backup: start from that backup", at.index)))
}

/// Has `apply` replay the entries that `machine` lacks, until it declines one. Returns that entry if it is a restore.
pub(super) fn replay_until_restore(
    wal: &Wal,
    machine: &mut Machines,
    mut apply: impl FnMut(&mut Machines, &WalEntry) -> Result<Replayed, Fault>,
) -> Result<Option<RestoreEntry>, Fault> {
    let mut next = machine.applied().map_or(0, |at| at.index + 1);
    let (Some(first), Some(last)) = (wal.first_index(), wal.last_index()) else { return Ok(None) };
    if next < first {
        let detail = format!("the entries before {first} are gone, and no intact snapshot covers them");
        return Err(Fault::corrupt("the log", detail));
    }

    while next <= last {
        let entries = wal.read(next, last + 1, limits::LOG_CACHE_BYTES)?;
        // Going on past a gap would silently build a state that lacks writes.
        if entries.first().is_none_or(|first| first.index != next) {
            return Err(Fault::corrupt("the log", format!("entry {next} cannot be read")));
        }
        for logged in entries {
            match apply(machine, &logged)? {
                Replayed::Applied => next = logged.index + 1,
                Replayed::Later => return Ok(None),
                Replayed::Restores => return Ok(RestoreEntry::parse(&logged.bytes)),
            }
        }
    }
    Ok(None)
}

/// The result of replaying one log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replayed {
    Applied,
    /// The entry was not applied, because its time is after the limit.
    Later,
    /// The entry was not applied, because it restores a backup, whose data is not in the log.
    Restores,
}

/// Applies one encoded log entry, unless its time is later than `until_ms`.
///
/// # Errors
/// If the entry cannot be decoded or applied.
pub fn replay_entry(machine: &mut Machines, logged: &Bytes, until_ms: Option<u64>) -> Result<Replayed, Fault> {
    replay_entry_with(machine, logged, until_ms, |machine, at, batch| machine.apply_batch(at, batch).map(drop))
}

/// Like `replay_entry`, but has `apply_batch` apply the entry's proposals.
pub(super) fn replay_entry_with(
    machine: &mut Machines,
    logged: &Bytes,
    until_ms: Option<u64>,
    apply_batch: impl FnOnce(&mut Machines, LogPosition, &Batch) -> Result<(), Fault>,
) -> Result<Replayed, Fault> {
    let entry = entry::decode(logged)?;
    let at = to_position(&entry.log_id);
    match entry.payload {
        EntryPayload::Blank => machine.apply_empty_entry(at, None)?,
        EntryPayload::Membership(members) => machine.apply_empty_entry(at, Some(wire::encode(&members)?.into()))?,
        EntryPayload::Normal(batch) => {
            let batch = Batch::decode(&batch.bytes)?;
            if until_ms.is_some_and(|until_ms| batch.proposed_at_ms > until_ms) {
                return Ok(Replayed::Later);
            }
            let Some(wanted) = RestoreTarget::from_batch(&batch) else {
                return apply_batch(machine, at, &batch).map(|()| Replayed::Applied);
            };
            // A restore that is refused changes nothing and needs no file. Stopping there would leave out the entries
            // after it for no reason.
            if machine.try_apply_restore_without_file(wanted.single_namespace(), at, &batch)?.is_none() {
                return Ok(Replayed::Restores);
            }
        }
    }
    Ok(Replayed::Applied)
}

/// Whether this encoded log entry restores a backup.
#[must_use]
pub fn is_restore(logged: &Bytes) -> bool {
    RestoreEntry::parse(logged).is_some()
}

/// Whether this encoded log entry has commands. Only those have a time.
pub fn has_commands(logged: &Bytes) -> bool {
    entry::is_batch(logged)
}

/// Returns the time of this encoded entry, if it adopts a moving namespace.
pub fn find_adoption_time(logged: &Bytes) -> Option<u64> {
    let RestoreEntry { batch, .. } = RestoreEntry::parse(logged)?;
    matches!(batch.restore_kind(), RestoreKind::Adoption(_)).then_some(batch.proposed_at_ms)
}

/// A log entry that replaces the state with a backup.
pub(super) struct RestoreEntry {
    pub(super) at: LogPosition,
    pub(super) batch: Batch,
    pub(super) wanted: RestoreTarget,
}

impl RestoreEntry {
    fn parse(logged: &Bytes) -> Option<Self> {
        // Such an entry holds little but a digest, so longer ones need not be decoded.
        const BYTES_MAX: usize = 256;
        let entry = (logged.len() <= BYTES_MAX).then(|| entry::decode(logged))?.ok()?;
        let EntryPayload::Normal(batch) = entry.payload else { return None };
        let batch = Batch::decode(&batch.bytes).ok()?;
        Some(Self { at: to_position(&entry.log_id), wanted: RestoreTarget::from_batch(&batch)?, batch })
    }
}

/// Returns the digests of the backups that entries in the log refer to.
pub(crate) fn find_restore_digests(log: &LogStore) -> Result<Vec<Digest>, Fault> {
    let [mut next, end] = [log.purged_position(), log.last_position()].map(|at| at.map_or(0, |at| at.index + 1));
    let mut digests = Vec::new();
    while next < end {
        let entries = log.read_raw_entries(next, end, limits::LOG_CACHE_BYTES)?;
        digests.extend(entries.iter().filter_map(|logged| Some(RestoreEntry::parse(&logged.bytes)?.wanted.digest)));
        next = entries.last().ok_or_else(|| Fault::Invariant(format!("entry {next} has left the log")))?.index + 1;
    }
    Ok(digests)
}

/// Returns the time of the last of these entries that has one.
///
/// # Errors
/// If an entry cannot be decoded.
pub fn log_time(entries: &[WalEntry]) -> Result<Option<u64>, Fault> {
    for logged in entries.iter().rev() {
        if let EntryPayload::Normal(batch) = entry::decode(&logged.bytes)?.payload {
            return Ok(Some(Batch::decode(&batch.bytes)?.proposed_at_ms));
        }
    }
    Ok(None)
}
