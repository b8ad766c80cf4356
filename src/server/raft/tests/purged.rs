//! When a requested range of the log has been purged, later entries are never sent in its place.

use super::*;
use crate::log::store::LogStore;
use crate::protocol::types::{LogBatch, LogId, Types, to_log_id};
use openraft::EntryPayload;
use openraft::alias::EntryOf;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use tenure_model::LogPosition;

pub(super) fn log_id_at(index: u64) -> LogId {
    to_log_id(LogPosition { term: 1, node: 1, index })
}

fn build_entry(index: u64) -> EntryOf<Types> {
    let payload = EntryPayload::Normal(LogBatch { bytes: Bytes::from_static(b"x") });
    EntryOf::<Types> { log_id: log_id_at(index), payload }
}

/// Returns a log of entries 0 to 30 that is purged up to entry 20.
async fn build_purged_log() -> LogStore {
    let (wal, recovered) = open_wal(&SimDisk::new(), &Arc::default());
    let _driver = DiskDriver::start(wal.clone(), BlockStores::default());
    let mut log = LogStore::new(wal, &recovered).unwrap();
    log.append((0..=30).map(build_entry).collect::<Vec<_>>(), IOFlushed::noop()).await.unwrap();
    log.purge(log_id_at(20)).await.unwrap();
    wait_until_purged(&mut log).await;
    log
}

#[tokio::test(start_paused = true)]
async fn range_that_starts_in_the_purged_part_returns_no_entries() {
    let mut log = build_purged_log().await;
    let read = async |log: &mut LogStore, from, to| {
        let entries = log.limited_get_log_entries(from, to).await.unwrap();
        entries.iter().map(|entry| entry.log_id.index).collect::<Vec<_>>()
    };
    assert_eq!(read(&mut log, 10, 31).await, [] as [u64; 0], "entries from 21 on are not those from 10 on");
    assert_eq!(read(&mut log, 20, 31).await, [] as [u64; 0]);
    assert_eq!(read(&mut log, 21, 31).await, (21..31).collect::<Vec<_>>());
}

/// Waits until the log's writer has processed the purge.
async fn wait_until_purged(log: &mut LogStore) {
    for _ in 0..1000 {
        if log.limited_get_log_entries(20, 21).await.unwrap().is_empty() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("the log is not purged");
}
