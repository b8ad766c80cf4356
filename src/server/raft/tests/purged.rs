//! When a requested range of the log has been purged, later entries are never sent in its place.

use super::*;
use crate::model::LogPosition;
use crate::raft::link::network::{AddressBook, Network};
use crate::raft::log::store::LogStore;
use crate::raft::protocol::types::{LogBatch, LogId, Types, Vote, to_log_id};
use crate::raft::protocol::wire;
use crate::telemetry::peers::PeerMetrics;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use openraft::EntryPayload;
use openraft::alias::EntryOf;
use openraft::errors::RPCError;
use openraft::network::{NetStreamAppend, RPCOption, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};

fn log_id_at(index: u64) -> LogId {
    to_log_id(LogPosition { term: 1, node: 1, index })
}

fn build_entry(index: u64) -> EntryOf<Types> {
    let payload = EntryPayload::Normal(LogBatch { bytes: Bytes::from_static(b"x") });
    EntryOf::<Types> { log_id: log_id_at(index), payload }
}

/// Returns a log of entries 0 to 30 that is purged up to entry 20.
async fn build_purged_log() -> LogStore {
    let (wal, recovered) = open_wal(&SimDisk::new(), &Arc::default(), Threading::Own);
    let mut log = LogStore::new(wal, &recovered).unwrap();
    log.append((0..=30).map(build_entry).collect::<Vec<_>>(), IOFlushed::noop()).await.unwrap();
    log.purge(log_id_at(20)).await.unwrap();
    log
}

#[tokio::test]
async fn range_that_starts_in_the_purged_part_returns_no_entries() {
    let mut log = build_purged_log().await;
    let read = async |log: &mut LogStore, from, to| {
        let entries = log.limited_get_log_entries(from, to).await.unwrap();
        entries.iter().map(|entry| entry.log_id.index).collect::<Vec<_>>()
    };
    wait_until_purged(&mut log).await;
    assert_eq!(read(&mut log, 10, 31).await, [] as [u64; 0], "entries from 21 on are not those from 10 on");
    assert_eq!(read(&mut log, 20, 31).await, [] as [u64; 0]);
    assert_eq!(read(&mut log, 21, 31).await, (21..31).collect::<Vec<_>>());
    assert!(log.is_next_entry_purged(None) && log.is_next_entry_purged(Some(log_id_at(19))));
    assert!(!log.is_next_entry_purged(Some(log_id_at(20))) && !log.is_next_entry_purged(Some(log_id_at(30))));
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

/// A transport that records its requests. Streams get no responses, and calls get a heartbeat response.
#[derive(Debug, Default)]
struct RecordingTransport(Arc<Mutex<Vec<Bytes>>>);

impl Transport for RecordingTransport {
    fn call(&self, _: Peer, _: Lane, request: Bytes, _: Duration) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        self.0.lock().push(request);
        let answer = wire::encode(&AppendEntriesResponse::<Types>::Conflict).unwrap();
        Box::pin(async move { Ok(answer.into()) })
    }

    fn stream(
        &self,
        _: Peer,
        _: Lane,
        requests: BoxStream<'static, Bytes>,
        _: Duration,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, TransportError>>, TransportError>> {
        let sent = self.0.clone();
        let taken = requests.filter_map(move |request| {
            sent.lock().push(request);
            std::future::ready(None)
        });
        Box::pin(async move { Ok(taken.boxed()) })
    }
}

fn build_append_after(index: u64) -> AppendEntriesRequest<Types> {
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id_at(index)),
        entries: Vec::new(),
        leader_commit: None,
    }
}

#[tokio::test]
async fn append_stream_fails_at_purged_entries_but_heartbeats_continue() {
    let log = build_purged_log().await;
    let (sent, option) = (RecordingTransport::default(), RPCOption::new(LONG));
    let kept = sent.0.clone();
    let mut network = Network::new(Arc::new(sent), AddressBook::default(), log, PeerMetrics::default());
    let requests = || stream::iter([25, 20, 5, 26].map(build_append_after)).boxed();

    let mut client = network.new_client(2, &build_member(2)).await;
    let answers: Vec<_> = client.stream_append(requests(), option.clone()).await.unwrap().collect().await;
    assert_eq!(
        std::mem::take(&mut *kept.lock()).len(),
        2,
        "the third is about entries that are gone, nothing follows it"
    );
    let [Err(error)] = answers.as_slice() else { panic!("{answers:?}") };
    assert!(error.to_string().contains("purged"), "{error}");

    let mut heartbeats = network.new_heartbeat_client(2, &build_member(2)).await;
    let answers: Vec<_> = heartbeats.stream_append(requests(), option).await.unwrap().collect().await;
    assert_eq!(kept.lock().len(), 4, "heartbeats carry no entries");
    // The transport answers each heartbeat with a conflict, which means that the member has lost entries.
    let is_lost = |answer: &Result<_, RPCError<Types>>| matches!(answer, Err(RPCError::Unreachable(_)));
    assert!(answers.len() == 4 && answers.iter().all(is_lost), "{answers:?}");
}
