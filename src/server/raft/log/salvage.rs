//! Opens a log that may be damaged, and decides what to keep of it.
//!
//! The new log has the entries that continue the newest snapshot without a gap. If the old one went further, the vote
//! records how far, and `state::health` keeps the member from voting as though it had never had the rest.
//!
//! Invariants: a member never goes on with an older vote. A log that loses entries is left alone unless another voter
//! can have them. This module must not know how the entries come back.

use crate::model::{Fault, LogPosition, codec};
use crate::raft::log::vote::StoredVote;
use crate::raft::protocol::entry;
use crate::raft::protocol::types::{LogId, MemberId, Vote, to_log_id, to_position};
use crate::storage::disk::Disk;
use crate::storage::snapshot::SnapshotStore;
use crate::storage::wal::{LogEnd, NewLog, Recovered, Remains, Wal, WalError, WalOptions};
use bytes::Bytes;
use std::path::Path;
use std::sync::Arc;

/// The index in `StoredVote::lost_up_to` if damage hides how far the log went.
const UNKNOWN_INDEX: u64 = u64::MAX;

/// Like `Wal::open`, but first replaces a damaged log where that is safe.
pub(crate) fn open_log(
    disk: Arc<dyn Disk>,
    options: WalOptions,
    snapshots: &SnapshotStore,
) -> Result<(Wal, Recovered), WalError> {
    let error = match Wal::open(disk.clone(), options.clone()) {
        // Records that contradict each other although their checksums fit are not the disk's fault.
        Err(error) if !matches!(error, WalError::Gap { .. } | WalError::Inconsistent { .. }) => error,
        opened => return keep_newer_vote(opened?),
    };
    let remains = Remains::read(&*disk, &options.dir)?;
    let is_damage = remains.has_read_errors || !matches!(error, WalError::Io(Fault::Io { .. }));
    // Without its second copy, the damage may hide a later vote.
    let Some(anchored) = remains.anchored_vote().filter(|_| is_damage) else { return Err(error) };
    let copies = [StoredVote::decode(remains.vote.as_ref())?, StoredVote::decode(anchored)?];
    let mut stored = copies.into_iter().flatten().max_by_key(|stored| stored.vote.leader_id);

    // If no snapshot reaches the purge, the start fetches one.
    let purged = find_purged(&remains)?;
    let kept = choose_entries(&remains, find_newest_snapshot(snapshots)?.max(purged), purged, stored)?;
    if kept.lost_up_to.is_some() {
        if !remains.is_replicated() {
            return Err(error);
        }
        let stored = stored.get_or_insert(StoredVote { vote: Vote::new(0, 0), lost_up_to: None });
        stored.lost_up_to = kept.lost_up_to.as_ref().map(to_position);
    }

    let vote = stored.as_ref().map(StoredVote::encode).transpose()?;
    remains.rewrite(&*disk, &options, NewLog { vote, ..kept.log })?;
    let outcome = if kept.lost_up_to.is_some() { "the rest must come from a leader" } else { "no write is lost" };
    tracing::error!(dir = %options.dir.display(), "found a damaged log, and kept what can be read: {outcome}");
    Wal::open(disk, options)
}

/// After a power cut, damage to the last vote can pass for a torn write. Its second copy is always flushed.
fn keep_newer_vote((wal, mut recovered): (Wal, Recovered)) -> Result<(Wal, Recovered), WalError> {
    let anchored = wal.anchored_vote();
    let leader_of = |vote: &Option<Bytes>| StoredVote::decode(vote.as_ref()).map(|found| Some(found?.vote.leader_id));
    if anchored != recovered.vote {
        if leader_of(&anchored)? > leader_of(&recovered.vote)? {
            recovered.vote = anchored;
        }
        recovered.vote.iter().for_each(|vote| wal.save_vote(vote.clone(), Box::new(drop)));
    }
    Ok((wal, recovered))
}

/// Copies what can be used of the log in `from` to a new one, and does not change the original. Returns whether damage
/// has cost entries.
pub(crate) fn copy_readable_log(
    disk: &dyn Disk,
    from: &Path,
    to: &WalOptions,
    snapshots: &SnapshotStore,
) -> Result<bool, WalError> {
    let (remains, snapshot) = (Remains::read(disk, from)?, find_newest_snapshot(snapshots)?);
    let stored = StoredVote::decode(remains.anchored_vote().unwrap_or(remains.vote.as_ref()))?;
    // Purged entries stay in their segment for a while, and can make up for a damaged snapshot.
    let purged = find_purged(&remains)?;
    let kept = choose_entries(&remains, snapshot, purged.min(snapshot), stored)?;
    let is_before_purge = purged.is_some_and(|purged| kept.log.entries.end <= purged.index);
    remains.rewrite(disk, to, kept.log)?;
    Ok(kept.lost_up_to.is_some() || is_before_purge)
}

/// Whether a log holds entries, or has purged or lost some.
pub(crate) fn has_had_entries(log: &Recovered) -> bool {
    log.has_log() || matches!(StoredVote::decode(log.vote.as_ref()), Ok(Some(StoredVote { lost_up_to: Some(_), .. })))
}

fn find_newest_snapshot(snapshots: &SnapshotStore) -> Result<Option<LogId>, Fault> {
    Ok(snapshots.newest_loadable()?.snapshot.map(|(summary, _)| to_log_id(summary.meta.last)))
}

fn find_purged(remains: &Remains) -> Result<Option<LogId>, Fault> {
    super::store::decode_position(remains.purged.as_ref().map(|(_, position)| &position[..]))
}

struct Kept {
    log: NewLog,
    lost_up_to: Option<LogId>,
}

/// Chooses the entries that continue `base`, which is committed, and as many between `purged` and `base` as possible.
fn choose_entries(
    remains: &Remains,
    base: Option<LogId>,
    purged: Option<LogId>,
    stored: Option<StoredVote>,
) -> Result<Kept, Fault> {
    let next_after = super::store::next_index;
    let id_at = |index| entry::decode_log_id(&remains.read_entry(index)?).map(Some);
    let former_end = find_former_end(remains, stored, next_after(base))?;

    let mut run = remains.find_run(next_after(base)).unwrap_or_default();
    // The damage may hide that entries were truncated. They must not pass for the end of the log.
    while run.end > next_after(base) && id_at(run.end - 1)? > former_end {
        run.end -= 1;
    }
    let continues_base = match base {
        Some(at) if run.contains(&at.index) => id_at(at.index)? == base,
        _ => run.contains(&next_after(base)) && id_at(run.start)? > base,
    };

    let (purged, last) = if !continues_base {
        (base, base)
    } else if run.start <= next_after(purged) {
        (purged, id_at(run.end - 1)?)
    } else {
        // The log records the id of the last purged entry. The entry before the run is unreadable, so use an id we know.
        (id_at(run.start)?.min(base), id_at(run.end - 1)?)
    };
    let encode = |id: LogId| codec::encode(&to_position(&id)).map(|position| (id.index, Bytes::from(position)));
    let log =
        NewLog { vote: None, purged: purged.map(encode).transpose()?, entries: next_after(purged)..next_after(last) };
    let lost_before = stored.and_then(|stored| stored.lost_up_to).map(to_log_id);
    Ok(Kept { log, lost_up_to: former_end.max(lost_before).filter(|end| Some(*end) > last) })
}

/// Returns the last entry of the log before the damage, or a position that is certainly not before it. Returns `None`
/// if it had no entry from `first_needed` on.
fn find_former_end(remains: &Remains, stored: Option<StoredVote>, first_needed: u64) -> Result<Option<LogId>, Fault> {
    let index = match &remains.end {
        Some(end) if end.next_index <= first_needed => return Ok(None),
        Some(LogEnd { last_head: Some(head), .. }) => return entry::decode_log_id(head).map(Some),
        Some(end) => end.next_index - 1,
        None => UNKNOWN_INDEX,
    };
    // A member takes entries only from the leader that it has voted for. Those of term 0 need no vote.
    let leader = stored.map(|stored| stored.vote.leader_id).filter(|leader| leader.term > 0);
    let (term, node) = leader.map_or((0, MemberId::MAX), |leader| (leader.term, leader.node_id));
    let term = if remains.anchored_vote().is_some() { term } else { u64::MAX };
    Ok(Some(to_log_id(LogPosition { term, node, index })))
}
