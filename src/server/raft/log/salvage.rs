//! Opens a log that may be damaged, and decides what to keep of it.
//!
//! The new log has the entries that continue the newest snapshot without a gap. If the old one went further, the vote
//! records how far, and `state::health` keeps the member from voting as though it had never had the rest.
//!
//! The old log is set aside until the entries are back. Each start reads it again, because a read error may have passed.
//!
//! Invariants: a member never goes on with an older vote. A log that loses entries is left alone unless another voter
//! can have them. This module must not know how the entries come back.
//!
//! # Why this is safe
//!
//! A committed entry reaches every later leader, because a member votes only for a log that is at least as up to date
//! as its own. After a salvage, a candidate's log must reach both the member's `last` entry and `lost_up_to`
//! (`Health::may_vote_for`). While it has such a bound, the member does not stand for election (`Health::may_lead`). So
//! the later of the two must not be before any entry that the member has acknowledged and that is, or may become,
//! committed. A bound that is too late costs only availability: the member refuses more votes, and does not serve.
//!
//! Both are an `Option<LogId>`. Ids are ordered by term, leader and index, as Raft orders logs in an election, and
//! `None` comes before every id. In these two, `None` means "no entry": an empty log, or nothing lost. A number that
//! damage hides becomes `u64::MAX` instead. The `max` of two bounds therefore covers the entries of both, and the `min`
//! of two bounds on the same entries still covers them.
//!
//! 1. `find_former_end` returns a bound on the entries of one log. It is `None` only if the log had no index beyond the
//!    committed entry that the new log starts from. Such entries either lead up to that one, or can never be committed.
//! 2. `choose_entries` leaves out entries beyond that bound, because they were truncated. It keeps the bound unless the
//!    remaining entries reach it (`find_loss`).
//! 3. The stored vote has a bound on all older logs. `choose_best_log` takes the `max` of both bounds. It lowers the
//!    stored one only by reading where those logs ended, and drops the result only if the kept entries reach it.
//! 4. A log without its anchor may have lost its stored bound, which would then read as `None`. So `open_log` does not
//!    salvage such a log. If it was set aside, neither it nor any older log lowers the bound.
//! 5. `replace_log` writes the bound and the new log atomically, so a crash cannot leave the log without its bound.

use crate::log::store::next_index;
use crate::log::vote::StoredVote;
use crate::protocol::entry;
use crate::protocol::types::{LogId, MemberId, Vote, to_log_id, to_position};
use bytes::Bytes;
use std::path::Path;
use std::sync::Arc;
use tenure_model::{Fault, LogPosition, codec};
use tenure_storage::disk::{Disk, is_host_fault};
use tenure_storage::encryption::Keyring;
use tenure_storage::snapshot::SnapshotStore;
use tenure_storage::wal::{LogEnd, NewLog, Recovered, Remains, Wal, WalError, WalOptions};

/// The index in `StoredVote::lost_up_to` if damage hides how far the log went.
const UNKNOWN_INDEX: u64 = u64::MAX;

/// Like `Wal::open`, but first replaces a damaged log where that is safe, and takes back what can be read again of the
/// logs that it has replaced.
pub fn open_log(
    disk: Arc<dyn Disk>,
    options: WalOptions,
    snapshots: &SnapshotStore,
) -> Result<(Wal, Recovered), WalError> {
    let error = match Wal::open(disk.clone(), options.clone()) {
        Ok(opened) => return recall_lost_entries(keep_newer_vote(opened)?, disk, options, snapshots),
        // Records that contradict each other although their checksums fit are not the disk's fault.
        Err(error @ (WalError::Gap { .. } | WalError::Inconsistent { .. } | WalError::CannotDecrypt { .. })) => {
            return Err(error);
        }
        Err(WalError::Io(fault)) if is_host_fault(&fault) => return Err(fault.into()),
        Err(error) => error,
    };
    let remains = Remains::read(&*disk, &options.dir, &options.keys)?;
    let is_damage = remains.has_read_errors || !matches!(error, WalError::Io(Fault::Io { .. }));
    // Without its second copy, the damage may hide a later vote.
    if !is_damage || remains.anchored_vote().is_none() {
        return Err(error);
    }
    let older = remains.read_set_aside(&*disk, &options.dir)?;
    let best = choose_best_log(&remains, &older, Purpose::Start, find_newest_snapshot(snapshots)?)?;
    let is_cut = best.lost_up_to.is_some();
    if is_cut && !remains.is_replicated() {
        return Err(error);
    }
    replace_log(&remains, best, &*disk, &options)?;
    let outcome = if is_cut { "the rest must come from a leader" } else { "no write is lost" };
    tracing::error!(dir = %options.dir.display(), cause = %first_sentence(&error), "found a damaged log, and kept what can be read: {outcome}");
    Wal::open(disk, options)
}

/// The rest of the error is advice for a member that does not start.
fn first_sentence(error: &WalError) -> String {
    error.to_string().split(". ").next().unwrap_or_default().to_owned()
}

/// Writes the log again if it has lost entries, and more can be read now than when it was salvaged.
fn recall_lost_entries(
    (wal, recovered): (Wal, Recovered),
    disk: Arc<dyn Disk>,
    options: WalOptions,
    snapshots: &SnapshotStore,
) -> Result<(Wal, Recovered), WalError> {
    let Some(StoredVote { lost_up_to: Some(lost_up_to), .. }) = StoredVote::decode(recovered.vote.as_ref())? else {
        return Ok((wal, recovered));
    };
    wal.close();
    let remains = Remains::read(&*disk, &options.dir, &options.keys)?;
    let older = remains.read_set_aside(&*disk, &options.dir)?;
    let best = choose_best_log(&remains, &older, Purpose::Start, find_newest_snapshot(snapshots)?)?;
    let last_index = recovered.last_index.or(recovered.purged.map(|(index, _)| index));
    let has_gained = best.last.map(|id| id.index) > last_index || best.lost_up_to < Some(to_log_id(lost_up_to));
    // A read error now would cost entries, and must not pass for a gain.
    if has_gained && !remains.has_read_errors {
        replace_log(&remains, best, &*disk, &options)?;
        tracing::info!(dir = %options.dir.display(), "took back log entries that an earlier start could not read");
    }
    keep_newer_vote(Wal::open(disk, options)?)
}

fn replace_log(current: &Remains, best: Kept<'_>, disk: &dyn Disk, options: &WalOptions) -> Result<(), Fault> {
    let lost_up_to = best.lost_up_to.as_ref().map(to_position);
    let vote = find_vote(current)?.map(|stored| stored.vote).or(lost_up_to.map(|_| Vote::new(0, 0)));
    let vote = vote.map(|vote| StoredVote { vote, lost_up_to }.encode()).transpose()?;
    current.rewrite(best.source, disk, options, NewLog { vote, ..best.to_new_log()? })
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
pub fn copy_readable_log(
    disk: &dyn Disk,
    from: &Path,
    keys: &Keyring,
    to: &WalOptions,
    snapshots: &SnapshotStore,
) -> Result<bool, WalError> {
    let remains = Remains::read(disk, from, keys)?;
    let older = remains.read_set_aside(disk, from)?;
    let best = choose_best_log(&remains, &older, Purpose::Recover, find_newest_snapshot(snapshots)?)?;
    remains.rewrite(best.source, disk, to, best.to_new_log()?)?;
    Ok(best.lost_up_to.is_some() || best.last < find_purged(&remains)?.max(find_purged(best.source)?))
}

/// Whether a log holds entries, or has purged or lost some.
pub fn has_had_entries(log: &Recovered) -> bool {
    log.has_log() || matches!(StoredVote::decode(log.vote.as_ref()), Ok(Some(StoredVote { lost_up_to: Some(_), .. })))
}

fn find_newest_snapshot(snapshots: &SnapshotStore) -> Result<Option<LogId>, Fault> {
    Ok(snapshots.newest_loadable()?.snapshot.map(|(summary, _)| to_log_id(summary.meta.last)))
}

fn find_purged(remains: &Remains) -> Result<Option<LogId>, Fault> {
    super::store::decode_position(remains.purged.as_ref().map(|(_, position)| &position[..]))
}

/// Returns the newer copy of the vote.
fn find_vote(remains: &Remains) -> Result<Option<StoredVote>, Fault> {
    let copies = [StoredVote::decode(remains.vote.as_ref())?, StoredVote::decode(remains.anchored_vote().flatten())?];
    Ok(copies.into_iter().flatten().max_by_key(|stored| stored.vote.leader_id))
}

/// What the new log is for.
#[derive(Clone, Copy)]
enum Purpose {
    /// If no snapshot reaches the purge, the member fetches one.
    Start,
    /// There are only these files. Purged entries stay in their segment for a while, and can make up for a damaged snapshot.
    Recover,
}

/// The entries after `purged` and up to `last` that one log can give.
struct Kept<'a> {
    source: &'a Remains,
    purged: Option<LogId>,
    last: Option<LogId>,
    lost_up_to: Option<LogId>,
}

impl Kept<'_> {
    fn to_new_log(&self) -> Result<NewLog, Fault> {
        let encode = |id: LogId| codec::encode(&to_position(&id)).map(|position| (id.index, Bytes::from(position)));
        let entries = next_index(self.purged)..next_index(self.last);
        Ok(NewLog { vote: None, purged: self.purged.map(encode).transpose()?, entries })
    }

    /// Whether this has all that `other` has, and more. Two logs with the same entry agree up to there.
    fn extends(&self, other: &Self) -> Result<bool, Fault> {
        let is_longer = next_index(self.last) > next_index(other.last);
        match other.last.filter(|last| is_longer && last.index >= next_index(self.purged)) {
            Some(last) => Ok(read_id(self.source, last.index)? == other.last),
            None => Ok(is_longer && other.last <= self.purged),
        }
    }
}

/// Chooses between the current log and the `older` ones that it has replaced, which are ordered newest first.
///
/// Each log's vote records how far the logs before it may have gone. That is only an upper bound. It is replaced by the
/// real end of the next older log, provided that this log and all newer ones still have their anchors.
fn choose_best_log<'a>(
    current: &'a Remains,
    older: &'a [Remains],
    purpose: Purpose,
    snapshot: Option<LogId>,
) -> Result<Kept<'a>, Fault> {
    let choose = |log: &'a Remains| {
        let purged = find_purged(log)?.max(find_purged(current)?);
        match purpose {
            Purpose::Start => choose_entries(log, snapshot.max(purged), purged),
            Purpose::Recover => choose_entries(log, snapshot, purged.min(snapshot)),
        }
    };
    let find_recorded_loss = |log| Ok::<_, Fault>(find_vote(log)?.and_then(|stored| stored.lost_up_to).map(to_log_id));
    let mut best = choose(current)?;
    // `latest_end` is the furthest end of the logs read so far, and `unverified_loss` the bound on all older ones.
    // After each round, the latest of these two and `best.last` covers every entry that a quorum may rely on.
    let (recorded_loss, mut latest_end) = (find_recorded_loss(current)?, best.lost_up_to);
    let (mut unverified_loss, mut have_all_anchors) = (recorded_loss, true);
    // Without a loss, the older logs are leftovers, whose entries a leader may have replaced since.
    for log in older.iter().take_while(|_| recorded_loss.is_some()) {
        let kept = choose(log)?;
        have_all_anchors &= log.anchored_vote().is_some();
        if have_all_anchors {
            // The member had no entry beyond the bound, whatever this log seems to hold.
            latest_end = latest_end.max(kept.lost_up_to).max(kept.last.min(unverified_loss));
            unverified_loss = find_recorded_loss(log)?;
        }
        // Without an anchor, entries that were truncated can pass for the end of a log.
        if (have_all_anchors || kept.last <= unverified_loss) && kept.extends(&best)? {
            best = kept;
        }
        if unverified_loss.is_none() {
            break;
        }
    }
    Ok(Kept { lost_up_to: find_loss(latest_end.max(unverified_loss), best.last), ..best })
}

/// Returns `former_end`, unless a log that ends at `last` is at least as up to date.
fn find_loss(former_end: Option<LogId>, last: Option<LogId>) -> Option<LogId> {
    if former_end > last { former_end } else { None }
}

fn read_id(remains: &Remains, index: u64) -> Result<Option<LogId>, Fault> {
    entry::decode_log_id(&remains.read_entry(index)?).map(Some)
}

/// Chooses the entries that continue `base`, which is committed, and as many between `purged` and `base` as possible.
/// The result's `lost_up_to` is only about this log.
fn choose_entries(remains: &Remains, base: Option<LogId>, purged: Option<LogId>) -> Result<Kept<'_>, Fault> {
    let id_at = |index| read_id(remains, index);
    let former_end = find_former_end(remains, find_vote(remains)?, next_index(base))?;

    let mut run = remains.find_run(next_index(base)).unwrap_or_default();
    // The damage may hide that entries were truncated. They must not pass for the end of the log.
    while run.end > next_index(base) && id_at(run.end - 1)? > former_end {
        run.end -= 1;
    }
    let continues_base = match base {
        Some(at) if run.contains(&at.index) => id_at(at.index)? == base,
        _ => run.contains(&next_index(base)) && id_at(run.start)? > base,
    };

    let (purged, last) = if !continues_base {
        (base, base)
    } else if run.start <= next_index(purged) {
        (purged, id_at(run.end - 1)?)
    } else {
        // The log records the id of the last purged entry. The entry before the run is unreadable, so use an id we know.
        (id_at(run.start)?.min(base), id_at(run.end - 1)?)
    };
    Ok(Kept { source: remains, purged, last, lost_up_to: find_loss(former_end, last) })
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The order is openraft's, so an upgrade could change it.
    #[test]
    fn log_ids_have_the_order_that_the_safety_argument_needs() {
        let id = |term, node, index| Some(to_log_id(LogPosition { term, node, index }));
        let ascending =
            [None, id(0, 0, 0), id(1, 1, 9), id(1, 1, UNKNOWN_INDEX), id(1, 2, 1), id(2, 1, 1), id(u64::MAX, 0, 0)];
        for pair in ascending.windows(2) {
            assert_eq!((find_loss(pair[1], pair[0]), find_loss(pair[0], pair[1])), (pair[1], None));
        }
    }
}
