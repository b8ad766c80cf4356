//! Shared test code: calls to the log, a naive model of it, and the check of a recovered log.

use crate::disk::Disk;
use crate::mutant::PlantedBug;
use crate::simdisk::{Operation, SimDisk};
use crate::wal::{CompletionCallback, Fatal, Recovered, Threading, Wal, WalEntry, WalError, WalOptions};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use tenure_model::Fault;

pub(super) const DIR: &str = "/data/wal";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Call {
    /// Appends entries with payloads of these lengths.
    Append(Vec<usize>),
    Vote,
    Committed,
    /// Keeps this many of the live entries.
    Truncate(u64),
    /// Purges up to and including the entry this far after the first live one. That may be past the end of the log.
    Purge(u64),
    /// Writes everything queued since the previous `WriteGroup` as one group.
    WriteGroup,
}

/// The state of a log as a naive implementation would keep it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Model {
    pub vote: Option<Bytes>,
    pub purged: Option<(u64, Bytes)>,
    pub entries: BTreeMap<u64, Bytes>,
    /// The next index of an emptied log, for when no entry or purge determines it.
    next_index_if_empty: u64,
}

/// What the log has reported through its callbacks.
#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// The newest call that was acknowledged.
    pub acked: usize,
    pub rejected: usize,
    pub fatal: usize,
    pub acked_after_fatal: bool,
}

pub(super) struct Driver {
    pub wal: Wal,
    pub disk: SimDisk,
    /// The model after each record, starting with the initial state. Unacknowledged calls may survive in part, record
    /// by record.
    pub history: Vec<Model>,
    pub committed: Vec<Option<Bytes>>,
    pub outcomes: Arc<Mutex<Outcomes>>,
    /// Makes every payload, vote and position unique.
    pub serial: u64,
}

pub(super) fn make_payload(serial: u64, len: usize) -> Bytes {
    let mut bytes = serial.to_le_bytes().repeat(len / 8 + 1);
    bytes.truncate(len);
    bytes.into()
}

pub(super) fn sim_disk_options(segment_bytes: u64, mutant: Option<PlantedBug>, fatal: Fatal) -> WalOptions {
    let mut options = WalOptions::new(DIR, fatal);
    options.segment_bytes = segment_bytes;
    options.cache_bytes = 700;
    options.threading = Threading::Pumped;
    options.mutant = mutant;
    options.keys = crate::encryption::tests::keys_of_this_test();
    options
}

pub(super) fn counting_fatal_handler(told: &Arc<Mutex<Outcomes>>) -> Fatal {
    let told = told.clone();
    Arc::new(move |_| told.lock().fatal += 1)
}

pub(super) fn open_on_sim_disk(
    disk: &SimDisk,
    segment_bytes: u64,
    mutant: Option<PlantedBug>,
    told: &Arc<Mutex<Outcomes>>,
) -> Result<(Wal, Recovered), WalError> {
    Wal::open(Arc::new(disk.clone()), sim_disk_options(segment_bytes, mutant, counting_fatal_handler(told)))
}

/// Reads all entries in three ways, and checks that they agree.
pub(super) fn read_all_entries(wal: &Wal) -> Result<BTreeMap<u64, Bytes>, Fault> {
    let at_once = wal.read(0, u64::MAX, usize::MAX)?;
    let mut one_by_one = Vec::new();
    let mut in_chunks = Vec::new();
    if let (Some(first), Some(last)) = (wal.first_index(), wal.last_index()) {
        for index in first..=last {
            one_by_one.extend(wal.read(index, index + 1, 0)?);
        }
        let mut from = first;
        while from <= last {
            let chunk = wal.read(from, last + 1, 300)?;
            assert!(!chunk.is_empty(), "a read returns at least one entry");
            from += chunk.len() as u64;
            in_chunks.extend(chunk);
        }
    }
    assert_eq!(at_once, one_by_one);
    assert_eq!(at_once, in_chunks);
    Ok(at_once.into_iter().map(|WalEntry { index, bytes }| (index, bytes)).collect())
}

/// Returns the state of an open log as a `Model`.
pub(super) fn model_from_wal(wal: &Wal) -> Model {
    let entries = read_all_entries(wal).expect("an intact log reads");
    let model = Model { vote: wal.vote(), purged: wal.purged(), entries, next_index_if_empty: 0 };
    assert_eq!(wal.first_index(), model.entries.keys().next().copied());
    assert_eq!(wal.last_index(), model.entries.keys().next_back().copied());
    if let (Some(first), Some(last)) = (wal.first_index(), wal.last_index()) {
        assert_eq!(model.entries.len() as u64, last - first + 1, "there is a hole");
        assert!(model.purged.as_ref().is_none_or(|(purged, _)| purged + 1 == first));
    }
    model
}

impl Model {
    pub(super) fn has_same_state(&self, other: &Self) -> bool {
        (&self.vote, &self.purged, &self.entries) == (&other.vote, &other.purged, &other.entries)
    }

    fn next_index(&self) -> u64 {
        let after_last = self.entries.keys().next_back().map(|last| last + 1);
        after_last.or(self.purged.as_ref().map(|(purged, _)| purged + 1)).unwrap_or(self.next_index_if_empty)
    }

    fn append(&mut self, index: u64, bytes: Bytes) {
        self.entries.insert(index, bytes);
    }

    fn truncate(&mut self, last: Option<u64>) {
        self.next_index_if_empty = self.entries.keys().next().copied().unwrap_or(self.next_index());
        self.entries.retain(|index, _| last.is_some_and(|last| *index <= last));
    }

    fn purge(&mut self, index: u64, position: Bytes) {
        if self.purged.as_ref().is_none_or(|(purged, _)| *purged < index) {
            self.purged = Some((index, position));
            self.entries.retain(|live, _| *live > index);
        }
    }
}

impl Driver {
    pub(super) fn open(disk: &SimDisk, segment_bytes: u64, mutant: Option<PlantedBug>) -> Result<Self, WalError> {
        Self::open_with_threading(disk, segment_bytes, mutant, Threading::Pumped)
    }

    pub(super) fn open_with_threading(
        disk: &SimDisk,
        segment_bytes: u64,
        mutant: Option<PlantedBug>,
        threading: Threading,
    ) -> Result<Self, WalError> {
        let told = Arc::new(Mutex::new(Outcomes::default()));
        let mut options = sim_disk_options(segment_bytes, mutant, counting_fatal_handler(&told));
        options.threading = threading;
        let (wal, _) = Wal::open(Arc::new(disk.clone()), options)?;
        let start = model_from_wal(&wal);
        let committed = vec![wal.committed()];
        Ok(Self { wal, disk: disk.clone(), history: vec![start], committed, outcomes: told, serial: 0 })
    }

    /// Returns a callback that acknowledges everything up to the last of the `records` being queued.
    fn ack_callback(&self, records: usize) -> CompletionCallback {
        let told = self.outcomes.clone();
        let call = self.history.len() - 1 + records;
        Box::new(move |outcome| {
            let mut told = told.lock();
            match outcome {
                Ok(()) => {
                    assert!(told.acked < call, "acknowledged out of order");
                    told.acked = call;
                    told.acked_after_fatal |= told.fatal > 0;
                }
                Err(_) => told.rejected += 1,
            }
        })
    }

    pub(super) fn queue_call(&mut self, call: &Call) {
        self.serial += 1;
        let stamp = make_payload(self.serial, 16);
        let mut model = self.history.last().expect("it has a start").clone();
        match call {
            Call::Append(lengths) => {
                let mut entries = Vec::new();
                let done = self.ack_callback(lengths.len().max(1));
                for (at, len) in lengths.iter().enumerate() {
                    self.serial += 1;
                    let entry = WalEntry { index: model.next_index(), bytes: make_payload(self.serial, *len) };
                    model.append(entry.index, entry.bytes.clone());
                    entries.push(entry);
                    if at + 1 < lengths.len() {
                        self.history.push(model.clone());
                    }
                }
                self.wal.append(entries, done);
            }
            Call::Vote => {
                model.vote = Some(stamp.clone());
                self.wal.save_vote(stamp, self.ack_callback(1));
            }
            Call::Committed => {
                self.committed.push(Some(stamp.clone()));
                return self.wal.save_committed(stamp);
            }
            Call::Truncate(kept) => {
                let first = model.entries.keys().next().copied().unwrap_or(model.next_index());
                let last = (first + kept).checked_sub(1).filter(|_| *kept > 0 || model.purged.is_some());
                model.truncate(last);
                self.wal.truncate_after(last, self.ack_callback(1));
            }
            Call::Purge(count) => {
                let first = model.entries.keys().next().copied().unwrap_or(model.next_index());
                let index = first + count;
                model.purge(index, stamp.clone());
                self.wal.purge(index, stamp, self.ack_callback(1));
            }
            Call::WriteGroup => return self.wal.run_writer_inline(),
        }
        self.history.push(model);
    }

    pub(super) fn queue_and_write(&mut self, calls: &[Call]) {
        for call in calls {
            self.queue_call(call);
        }
        self.wal.run_writer_inline();
    }

    pub(super) fn latest_model(&self) -> &Model {
        self.history.last().expect("it has a start")
    }

    /// Checks that a recovered log equals the model after some record, no older than the last acknowledged one. Returns
    /// that record's number.
    pub(super) fn check_recovered(&self, recovered: &Wal) -> Result<usize, String> {
        let found = model_from_wal(recovered);
        let acked = self.outcomes.lock().acked;
        let Some(call) = (acked..self.history.len()).rev().find(|call| self.history[*call].has_same_state(&found))
        else {
            let older = self.history[..acked].iter().position(|model| model.has_same_state(&found));
            return Err(format!("acknowledged up to record {acked}, found that of {older:?}: {found:?}"));
        };
        let committed = recovered.committed();
        if !self.committed.contains(&committed) {
            return Err(format!("committed is {committed:?}, which was never saved"));
        }
        Ok(call)
    }
}

/// Reopens the log and runs `check_recovered` on it.
pub(super) fn reopen_and_check_recovered(
    driver: &Driver,
    disk: &SimDisk,
    segment_bytes: u64,
    mutant: Option<PlantedBug>,
) -> Result<(), String> {
    let told = Arc::new(Mutex::new(Outcomes::default()));
    let (wal, recovered) = open_on_sim_disk(disk, segment_bytes, mutant, &told).map_err(|error| error.to_string())?;
    driver.check_recovered(&wal)?;
    assert_eq!(recovered.first_index, wal.first_index());
    assert_eq!(recovered.last_index, wal.last_index());
    assert_eq!((recovered.vote, recovered.purged), (wal.vote(), wal.purged()));
    wal.close_without_flushing();
    Ok(())
}

/// Returns the operations after the first `skipped`, without those on the anchor.
pub(super) fn trace_segments(disk: &SimDisk, skipped: usize) -> Vec<Operation> {
    let trace = disk.trace().into_iter().skip(skipped);
    trace.filter(|(_, path)| !path.to_string_lossy().contains("ANCHOR")).map(|(operation, _)| operation).collect()
}

pub(super) fn segment_files(disk: &SimDisk) -> Vec<String> {
    file_names_with_suffix(disk, ".wal")
}

pub(super) fn file_names_with_suffix(disk: &SimDisk, suffix: &str) -> Vec<String> {
    let names = disk.list(Path::new(DIR)).unwrap();
    names.into_iter().filter(|name| name.ends_with(suffix)).collect()
}

/// Returns calls of every kind, in groups of different sizes, that span several 2 KiB segments.
pub(super) fn mixed_calls() -> Vec<Call> {
    use Call::{Append, Committed, Purge, Truncate, Vote, WriteGroup};
    vec![
        Vote,
        WriteGroup,
        Append(vec![100]),
        WriteGroup,
        Append(vec![0, 7, 200]),
        Committed,
        Append(vec![300]),
        WriteGroup,
        Vote,
        Append(vec![60; 4]),
        WriteGroup,
        Truncate(5),
        Append(vec![500, 500]),
        WriteGroup,
        Committed,
        Append(vec![900]),
        Append(vec![700]),
        Vote,
        WriteGroup,
        Purge(3),
        Append(vec![10]),
        WriteGroup,
        Append(vec![3000]),
        Truncate(4),
        Append(vec![40, 41]),
        WriteGroup,
        Committed,
        Purge(2),
        WriteGroup,
        Append(vec![1000, 1000, 1000]),
        WriteGroup,
        Vote,
        WriteGroup,
        Purge(50),
        Append(vec![20, 30]),
        WriteGroup,
    ]
}
