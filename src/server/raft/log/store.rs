//! Stores Raft's log, vote and commit index in the write-ahead log.
//!
//! Invariants: every write goes through the log's single queue, in the order in which openraft issues them; an append
//! returns at once and reports when it is durable; a vote is durable before it is answered; saving the commit index
//! never causes a sync of its own. It must not know what a batch means.

use crate::log::flushed::FlushTracker;
use crate::log::vote::StoredVote;
use crate::protocol::entry::{self, Entry};
use crate::protocol::types::{LogId, Member, MemberId, Types, Vote, to_log_id, to_position};
use openraft::alias::EntryOf;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use tenure_env::block_in_place_if;
use tenure_model::{Fault, LogPosition, codec};
use tenure_storage::wal::{CompletionCallback, Recovered, Wal, WalEntry};
use tokio::sync::oneshot;

/// The size limit of one read from the log while collecting entries.
const READ_BYTES: usize = 8 << 20;
/// The size limit of the entries in one message to a follower.
const REPLICATE_BYTES: usize = 1 << 20;

#[derive(Debug, Clone)]
pub(crate) struct LogStore {
    wal: Wal,
    flush_tracker: Arc<FlushTracker>,
    state: Arc<Mutex<State>>,
    /// The last entry that was in the log at startup.
    last_at_startup: Option<LogId>,
}

#[derive(Debug, Default)]
struct State {
    vote: Option<Vote>,
    /// The last vote that was passed to the log, durable or not.
    stored_vote: Option<StoredVote>,
    /// How far the log may have gone before damage cut it short.
    lost_at_startup: Option<LogId>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
}

impl LogStore {
    /// # Errors
    /// A fault if the recovered log cannot be read or is inconsistent.
    pub(crate) fn new(wal: Wal, recovered: &Recovered) -> Result<Self, Fault> {
        let stored_vote = StoredVote::decode(recovered.vote.as_ref())?;
        // A member starts without a leader. Otherwise it would wait out the lease of one that may have stopped too.
        let vote = stored_vote.map(|stored| Vote { committed: false, ..stored.vote });
        let committed = decode_position(recovered.committed.as_deref())?;
        let purged = decode_position(recovered.purged.as_ref().map(|(_, position)| &**position))?;
        let last = match recovered.last_index {
            Some(index) => Some(read_log_id(&wal, index)?),
            None => purged,
        };

        // Committed entries are never truncated, so this log has lost some, and they may have been acknowledged.
        if committed.map(|id| id.index) > last.map(|id| id.index) {
            return Err(Fault::corrupt(
                "log",
                format!("entries up to {committed:?} were committed, but the log ends at {last:?}"),
            ));
        }

        let flushed = Arc::new(FlushTracker::new(next_index(last)));
        let lost_at_startup = stored_vote.and_then(|stored| stored.lost_up_to).map(to_log_id);
        let state = Arc::new(Mutex::new(State { vote, stored_vote, lost_at_startup, committed, purged, last }));
        Ok(Self { wal, flush_tracker: flushed, state, last_at_startup: last })
    }

    pub(crate) fn lost_at_startup(&self) -> Option<LogId> {
        self.state.lock().lost_at_startup
    }

    /// Records that the lost entries are back, once all that was appended is durable.
    pub(crate) async fn forget_lost_entries(&self) -> io::Result<()> {
        let last = self.state.lock().last;
        self.state.lock().lost_at_startup = last;
        // The vote's second copy can reach the disk before entries that were queued with it.
        let (done, flushed) = new_flush_waiter();
        self.wal.append(Vec::new(), done);
        flushed.await?;
        self.store_vote(|stored| stored.map(|stored| StoredVote { lost_up_to: None, ..stored })).await
    }

    async fn store_vote(&self, change: impl FnOnce(Option<StoredVote>) -> Option<StoredVote>) -> io::Result<()> {
        let (done, flushed) = new_flush_waiter();
        {
            // The lock keeps an older vote from being queued after a newer one.
            let mut state = self.state.lock();
            let Some(stored) = change(state.stored_vote) else { return Ok(()) };
            state.stored_vote = Some(stored);
            self.wal.save_vote(stored.encode().map_err(to_io_error)?, done);
        }
        flushed.await
    }

    /// Makes Raft wait for a leader before it applies the log, instead of applying the committed part at its start.
    pub(crate) fn forget_committed(&self) {
        self.state.lock().committed = None;
    }

    /// See `Wal::save_members`.
    pub(crate) fn read_saved_members(&self) -> Option<BTreeMap<MemberId, Member>> {
        codec::decode("members", &self.wal.read_members()?).ok()
    }

    pub(crate) fn flush_tracker(&self) -> &Arc<FlushTracker> {
        &self.flush_tracker
    }

    /// Returns the term of the vote on disk. A member persists a later term before it acknowledges a vote or entries in
    /// that term.
    pub(crate) fn vote_term(&self) -> u64 {
        self.state.lock().vote.map_or(0, |vote| vote.leader_id.term)
    }

    pub(crate) fn last_position(&self) -> Option<LogPosition> {
        self.state.lock().last.as_ref().map(to_position)
    }

    /// Returns the index of the last entry that was in the log at startup, if it is from `term`. The leader of that
    /// term may have acknowledged writes up to there before the restart.
    pub(crate) fn startup_last_index_in_term(&self, term: u64) -> Option<u64> {
        self.last_at_startup.filter(|last| last.leader_id.term == term).map(|last| last.index)
    }

    pub(crate) fn had_entry_at_startup(&self, index: u64) -> bool {
        [self.last_at_startup, self.lost_at_startup()].iter().flatten().any(|last| last.index >= index)
    }

    /// Makes the log fit a peer's snapshot that ends at the committed entry `at`. Call it before Raft starts.
    pub(crate) async fn make_way_for_snapshot(&mut self, at: LogId) -> io::Result<()> {
        // The vote must not be older than the snapshot's last entry. A later vote stays, or this member could vote
        // twice in one term.
        let vote = Vote::new(at.leader_id.term, at.leader_id.node_id);
        if self.state.lock().vote.is_none_or(|own| own.leader_id < vote.leader_id) {
            self.save_vote(&vote).await?;
        }

        if let Some(index) = self.find_contradicted_tail(at)? {
            let before = self.read_entries(index.saturating_sub(1), index, 1)?.pop().map(|entry| entry.log_id);
            let purged = self.state.lock().purged;
            self.truncate_after(before.or(purged)).await?;
        }
        Ok(())
    }

    /// Returns the index from which the committed entry `at` proves that this log was never committed: that of the first
    /// entry from a later leader up to `at`, or else of a different entry in its place.
    ///
    /// The entries before it must stay, because this member may have acknowledged them to the current leader.
    pub(crate) fn find_contradicted_tail(&self, at: LogId) -> io::Result<Option<u64>> {
        let (mut low, end) = {
            let state = self.state.lock();
            (next_index(state.purged), next_index(state.last).min(at.index.saturating_add(1)))
        };
        // Leaders never go down along a log, so the contradicted entries are at the end of this range.
        let mut high = end;
        while low < high {
            let middle = low + (high - low) / 2;
            // An entry that has just been purged was committed.
            let own = self.read_entries(middle, middle + 1, 1)?.pop().map(|entry| entry.log_id);
            if own.is_some_and(|own| own.leader_id > at.leader_id || (own.index == at.index && own != at)) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok((low < end).then_some(low))
    }

    /// Purges a log that ends before a peer's snapshot, as a crash after its installation leaves it. Call it before Raft
    /// starts. openraft does the same only if the last entry is not from a later leader than the snapshot's.
    pub(crate) async fn finish_snapshot_install(&mut self, snapshot: Option<LogPosition>) -> Result<(), Fault> {
        if let Some(at) = snapshot.filter(|at| self.last_position().is_none_or(|last| last.index < at.index)) {
            self.purge(to_log_id(at)).await.map_err(|error| Fault::io("update the log", &error))?;
        }
        Ok(())
    }

    pub(crate) fn purged_position(&self) -> Option<LogPosition> {
        self.state.lock().purged.as_ref().map(to_position)
    }

    /// Reads entries from the log without decoding them.
    pub(crate) fn read_raw_entries(&self, from: u64, to: u64, max_bytes: usize) -> Result<Vec<WalEntry>, Fault> {
        self.wal.read(from, to, max_bytes)
    }

    fn read_entries(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let entries = self.wal.read(from, to, max_bytes).map_err(to_io_error)?;
        entries.iter().map(|logged| entry::decode(&logged.bytes).map_err(to_io_error)).collect()
    }
}

fn read_log_id(wal: &Wal, index: u64) -> Result<LogId, Fault> {
    let entries = wal.read(index, index + 1, 1)?;
    let [only] = entries.as_slice() else {
        return Err(Fault::corrupt("log", format!("entry {index} cannot be read")));
    };
    let id = entry::decode_log_id(&only.bytes)?;
    if id.index == index {
        Ok(id)
    } else {
        Err(Fault::corrupt("log", format!("entry {index} says it is {}", id.index)))
    }
}

pub(super) fn decode_position(bytes: Option<&[u8]>) -> Result<Option<LogId>, Fault> {
    match bytes {
        Some(bytes) => Ok(Some(to_log_id(codec::decode::<LogPosition>("log position", bytes)?))),
        None => Ok(None),
    }
}

pub(crate) fn next_index(last: Option<LogId>) -> u64 {
    last.map_or(0, |id| id.index + 1)
}

pub(crate) fn to_io_error(fault: Fault) -> io::Error {
    io::Error::other(fault)
}

fn new_flush_waiter() -> (CompletionCallback, impl Future<Output = io::Result<()>>) {
    let (send, receive) = oneshot::channel();
    let done: CompletionCallback = Box::new(move |result| drop(send.send(result)));
    let wait = async move {
        match receive.await {
            Ok(result) => result.map_err(to_io_error),
            Err(_) => Err(io::Error::other("the log was closed")),
        }
    };
    (done, wait)
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<EntryOf<Types>>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (first, end) = {
            let state = self.state.lock();
            (next_index(state.purged), next_index(state.last))
        };
        let mut from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        }
        .max(first);
        let to = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(to) => *to,
            Bound::Unbounded => u64::MAX,
        }
        .min(end);

        let mut found = Vec::new();
        while from < to {
            let more = self.read_entries(from, to, READ_BYTES)?;
            let Some(last) = more.last() else {
                return Err(io::Error::other(format!("entry {from} is not in the log")));
            };
            from = last.log_id.index + 1;
            found.extend(more);
        }
        Ok(found)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<EntryOf<Types>>, io::Error> {
        if start >= end {
            return Ok(Vec::new());
        }
        let mut found = self.read_entries(start, end, REPLICATE_BYTES)?;
        // openraft does not purge what it still reads. If it did, later entries must not take their place.
        if found.first().is_some_and(|entry| entry.log_id.index != start) {
            found.clear();
        }
        Ok(found)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.state.lock().vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let state = self.state.lock();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        // openraft saves a vote again, as `committed`, when its candidate has won. `LogStore::new` clears that flag, so it
        // needs no flush, which on a slow disk would use up the new leader's lease.
        if self.state.lock().vote.is_none_or(|saved| saved.leader_id != vote.leader_id) {
            self.store_vote(|old| Some(StoredVote { vote: *vote, lost_up_to: old.and_then(|old| old.lost_up_to) }))
                .await?;
        }
        // The term and the candidate may be visible only once they are durable, because a crash would take them back.
        self.state.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        if let Some(committed) = committed {
            let bytes = codec::encode(&to_position(&committed)).map_err(to_io_error)?;
            self.wal.save_committed(bytes.into());
            self.state.lock().committed = Some(committed);
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.state.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
        I::IntoIter: Send,
    {
        let mut last = None;
        let mut logged = Vec::new();
        for entry in entries {
            logged.push(WalEntry { index: entry.log_id.index, bytes: entry::encode(&entry).map_err(to_io_error)? });
            last = Some(entry.log_id);
        }

        if last.is_some() {
            self.state.lock().last = last;
        }

        let next = next_index(last);
        let flushed = self.flush_tracker.clone();
        let generation = flushed.record_submitted(next);
        let done = Box::new(move |result: Result<(), Fault>| {
            // Apply waits for the flushed index, so a failed write must not advance it.
            if result.is_ok() {
                flushed.record_flushed(generation, next);
            }
            callback.io_completed(result.map_err(to_io_error));
        });
        block_in_place_if(self.wal.is_queue_full(), || self.wal.append(logged, done));
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        // A different first entry comes from a different `initialize`, so this log belongs to another cluster.
        let Some(keep) = last_log_id else {
            return Err(io::Error::other(
                "the log's first entry contradicts the leader's: it belongs to another cluster",
            ));
        };

        // Lower the flushed index first, so that it never covers the new entries that reuse these indexes.
        let generation = self.flush_tracker.record_truncation(keep.index + 1);
        self.state.lock().last = Some(keep);
        let flushed = self.flush_tracker.clone();
        let (done, wait) = new_flush_waiter();
        self.wal.truncate_after(keep.index, done);
        wait.await?;
        // Appends that were still in flight have the old generation, so their flushes were ignored. The log writes in
        // order, so the entries that were kept are durable now.
        flushed.record_flushed(generation, keep.index + 1);
        Ok(())
    }

    /// Does not wait for the disk. The purged entries are in a verified snapshot, so it does not matter when they are
    /// removed.
    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let bytes = codec::encode(&to_position(&log_id)).map_err(to_io_error)?;
        let beyond = {
            let mut state = self.state.lock();
            state.purged = Some(log_id);
            // A snapshot from another member can reach past the end of the log, which then continues after it.
            let beyond = state.last.is_none_or(|last| last.index <= log_id.index);
            if beyond {
                state.last = Some(log_id);
            }
            beyond
        };

        // No append will report the indexes that the log skips, so the purge does. Otherwise a task that waits for one
        // of them to be durable would hang until the next append.
        let flushed = self.flush_tracker.clone();
        let generation = flushed.record_submitted(if beyond { log_id.index + 1 } else { 0 });
        let done = Box::new(move |result: Result<(), Fault>| {
            if result.is_ok() && beyond {
                flushed.record_flushed(generation, log_id.index + 1);
            }
        });
        self.wal.purge(log_id.index, bytes.into(), done);
        Ok(())
    }
}
