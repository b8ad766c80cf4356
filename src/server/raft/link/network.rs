//! openraft's network, implemented over a `Transport` that carries opaque bytes.
//!
//! openraft's messages are encoded with `protocol::wire`, so a transport need not understand them. Invariants: an
//! unreachable peer never counts as granting a vote (openraft's default for pre-vote would count it); the appends of
//! one stream are answered in order, and the responses end when the stream does; no append carries a commit index from
//! a later term than its vote; a member that has lost entries that it acknowledged counts as unreachable.

use crate::model::{Fault, codec};
use crate::raft::link::commit_notices::CommitNotices;
use crate::raft::link::send_snapshot;
use crate::raft::log::store::LogStore;
use crate::raft::protocol::message::{Call, Purpose};
use crate::raft::protocol::transport::{Lane, Peer, Transport, TransportError};
use crate::raft::protocol::types::{LogId, Member, MemberId, Types, Vote};
use crate::raft::protocol::wire::{self, Portable};
use crate::raft::snapshots::stored::SnapshotHandle;
#[cfg(feature = "planted-bugs")]
use crate::storage::mutant::{self, Mutant};
use crate::telemetry::peers::{PeerCalls, PeerMetrics};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use openraft::alias::{SnapshotOf, WatchReceiverOf};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::base::{BoxFuture as RaftFuture, BoxStream as RaftStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::metrics::RaftServerMetrics;
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::TypeConfigExt;
use openraft::{Instant, OptionalSend};
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The pause before retrying an append stream that could not be opened.
const REOPEN_PAUSE: Duration = Duration::from_millis(50);

/// Looks up the current address of a member. openraft keeps one client for as long as a member exists, and does not
/// update it when the member's address changes.
#[derive(Clone, Default)]
pub(crate) struct AddressBook(Arc<OnceLock<ServerMetrics>>);

pub(crate) type ServerMetrics = WatchReceiverOf<Types, RaftServerMetrics<Types>>;

impl AddressBook {
    /// Connects the directory to Raft's metrics, once Raft has started.
    pub(crate) fn attach_metrics(&self, metrics: ServerMetrics) {
        self.0.get_or_init(|| metrics);
    }

    fn find_member(&self, id: MemberId) -> Option<Member> {
        self.0.get()?.borrow_watched().membership_config.membership().get_node(&id).cloned()
    }
}

#[derive(Clone)]
pub(crate) struct Network {
    transport: Arc<dyn Transport>,
    address_book: AddressBook,
    log: LogStore,
    /// Records the round-trip times of heartbeats.
    metrics: PeerMetrics,
    pub(crate) commit_notices: CommitNotices,
}

impl Network {
    pub(crate) fn new(
        transport: Arc<dyn Transport>,
        directory: AddressBook,
        log: LogStore,
        metrics: PeerMetrics,
    ) -> Self {
        Self { transport, address_book: directory, log, metrics, commit_notices: CommitNotices::default() }
    }

    fn build_client(&self, id: MemberId, member: &Member, append_lane: Lane) -> Client {
        let Self { transport, address_book: directory, log, metrics, commit_notices } = self.clone();
        let calls = metrics.calls_to(id);
        Client {
            transport,
            address_book: directory,
            log,
            id,
            member: member.clone(),
            append_lane,
            acknowledged: None,
            has_refreshed_snapshot: false,
            call_metrics: calls,
            commit_notices,
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: MemberId, node: &Member) -> Client {
        self.build_client(target, node, Lane::Append)
    }

    async fn new_heartbeat_client(&mut self, target: MemberId, node: &Member) -> Client {
        self.build_client(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: MemberId, node: &Member) -> Client {
        self.build_client(target, node, Lane::Snapshot)
    }
}

pub(crate) struct Client {
    transport: Arc<dyn Transport>,
    address_book: AddressBook,
    log: LogStore,
    id: MemberId,
    /// The member's details from when this client was created.
    member: Member,
    append_lane: Lane,
    /// The last entry that the member has acknowledged to this client.
    acknowledged: Option<LogId>,
    /// Whether a fresh snapshot was already written for this member. Once is enough, however fast the log grows.
    has_refreshed_snapshot: bool,
    call_metrics: PeerCalls,
    commit_notices: CommitNotices,
}

impl Client {
    fn peer(&self) -> Peer {
        Peer { id: self.id, member: self.address_book.find_member(self.id).unwrap_or_else(|| self.member.clone()) }
    }

    async fn call<T: Portable>(&self, call: &Call, timeout: Duration) -> Result<T, RPCError<Types>> {
        let request = codec::encode(call).map_err(map_codec_error)?;
        let answer = self.transport.call(self.peer(), Lane::Control, request.into(), timeout);
        wire::decode("peer's answer", &answer.await.map_err(map_transport_error)?).map_err(map_codec_error)
    }

    /// Sends a heartbeat as a single call, because openraft would otherwise open a new stream for each one.
    async fn send_heartbeat(
        &self,
        beat: AppendEntriesRequest<Types>,
        timeout: Duration,
    ) -> Result<StreamAppendResult<Types>, RPCError<Types>> {
        let (prev_log_id, begun) = (beat.prev_log_id, Types::now());
        let answer = self.call::<AppendEntriesResponse<Types>>(&Call::Heartbeat(beat), timeout).await?;
        self.call_metrics.round_trip.observe(begun.elapsed().as_secs_f64());
        match answer {
            AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_) => Ok(Ok(prev_log_id)),
            AppendEntriesResponse::HigherVote(vote) => Ok(Err(StreamAppendError::HigherVote(vote))),
            // A heartbeat names the last entry that the member has acknowledged.
            AppendEntriesResponse::Conflict => Err(lost_entries_error()),
        }
    }
}

/// Removes a commit index that belongs to a later leadership of this member.
///
/// openraft checks that a stream's leadership still holds, and only then reads the commit index (its issue 2245). If
/// this member is elected again in between, a follower of the old term would apply entries that were never committed.
/// A leader advances the commit index only to entries of its own, so the entry's leader reveals this case.
fn drop_later_commit(mut append: AppendEntriesRequest<Types>) -> AppendEntriesRequest<Types> {
    append.leader_commit = append.leader_commit.filter(|commit| commit.leader_id <= append.vote.leader_id);
    append
}

/// Records an acknowledgement, and turns a conflict with an acknowledged entry into an error. openraft would count such
/// a conflict as a sign of life.
fn check_append_result(
    acknowledged: &mut Option<LogId>,
    result: StreamAppendResult<Types>,
) -> Result<StreamAppendResult<Types>, RPCError<Types>> {
    match &result {
        Ok(matching) => *acknowledged = (*acknowledged).max(*matching),
        Err(StreamAppendError::Conflict(at)) if Some(*at) <= *acknowledged => return Err(lost_entries_error()),
        Err(_) => {}
    }
    Ok(result)
}

fn lost_entries_error() -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string("the member has lost entries that it acknowledged"))
}

fn map_codec_error(fault: Fault) -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string(fault))
}

fn map_transport_error(error: TransportError) -> RPCError<Types> {
    match error {
        TransportError::Unreachable(why) => RPCError::Unreachable(Unreachable::from_string(why)),
        TransportError::Failed(why) => RPCError::Network(NetworkError::from_string(why)),
    }
}

impl NetBackoff<Types> for Client {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetVote<Types> for Client {
    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(&Call::Vote(rpc), option.soft_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(&Call::PreVote(rpc), option.soft_ttl()).await
    }
}

impl NetTransferLeader<Types> for Client {
    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.call(&Call::TransferLeader(req), option.soft_ttl()).await
    }
}

impl NetStreamAppend<Types> for Client {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> RaftFuture<'s, Result<RaftStream<'s, Result<StreamAppendResult<Types>, RPCError<Types>>>, RPCError<Types>>>
    where
        S: futures_util::Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let input = input.map(drop_later_commit);
        if self.append_lane == Lane::Control {
            let this = &*self;
            let answers: RaftStream<'s, _> =
                Box::pin(input.then(move |beat| this.send_heartbeat(beat, option.hard_ttl())));
            return Box::pin(std::future::ready(Ok(answers)));
        }
        #[cfg(feature = "planted-bugs")]
        let (input, sent) = track_sent_appends(input);
        // Entries that have been purged in the meantime can no longer be sent.
        let log = self.log.clone();
        let gap = Arc::new(AtomicBool::new(false));
        let found = gap.clone();
        let input = input.take_while(move |request| {
            let is_gap = log.is_next_entry_purged(request.prev_log_id);
            found.fetch_or(is_gap, Ordering::Relaxed);
            std::future::ready(!is_gap)
        });
        // A request that cannot be encoded ends the request stream, and so the response stream too.
        let requests = self.commit_notices.coalesce(input).map(|request| wire::encode(&request).map(Bytes::from));
        let requests = requests.take_while(|request| std::future::ready(request.is_ok()));
        let requests = requests.filter_map(|request| std::future::ready(request.ok())).boxed();
        let answers = self.transport.stream(self.peer(), Lane::Append, requests, option.soft_ttl());
        let acknowledged = &mut self.acknowledged;
        Box::pin(async move {
            let answers = match answers.await {
                Ok(answers) => answers,
                Err(error) => {
                    // openraft only backs off before it hands out a request. None was taken here, so it would open the
                    // next stream at once.
                    tokio::time::sleep(REOPEN_PAUSE).await;
                    return Err(map_transport_error(error));
                }
            };
            let answers = answers.map(move |answer| {
                let result = wire::decode("peer's answer", &answer.map_err(map_transport_error)?);
                check_append_result(acknowledged, result.map_err(map_codec_error)?)
            });
            #[cfg(feature = "planted-bugs")]
            if mutant::is_active(Mutant::AckBeforeQuorum) {
                let answers: RaftStream<'s, _> = Box::pin(ack_appends_on_send(sent, answers));
                return Ok(answers);
            }
            let ended = stream::once(async move {
                let why = "entries to send have been purged";
                gap.load(Ordering::Relaxed).then(|| Err(map_transport_error(TransportError::Failed(why.into()))))
            });
            let answers = answers.chain(ended.filter_map(std::future::ready));
            let answers: RaftStream<'s, _> = Box::pin(answers);
            Ok(answers)
        })
    }
}

/// For a planted bug: receives the last log id of each append as soon as it is sent.
#[cfg(feature = "planted-bugs")]
type SentLogIds = tokio::sync::mpsc::Receiver<Option<crate::raft::protocol::types::LogId>>;

#[cfg(feature = "planted-bugs")]
fn track_sent_appends<S>(
    input: S,
) -> (impl futures_util::Stream<Item = AppendEntriesRequest<Types>> + Unpin, SentLogIds)
where
    S: futures_util::Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    let (note, sent) = tokio::sync::mpsc::channel(1024);
    let input = input.map(move |request: AppendEntriesRequest<Types>| {
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        note.try_send(last).ok();
        request
    });
    (input, sent)
}

/// For a planted bug: acknowledges appends as soon as they are sent, and discards the peer's real responses.
#[cfg(feature = "planted-bugs")]
fn ack_appends_on_send<'s>(
    sent: SentLogIds,
    answers: impl futures_util::Stream<Item = Result<StreamAppendResult<Types>, RPCError<Types>>> + Send + 's,
) -> impl futures_util::Stream<Item = Result<StreamAppendResult<Types>, RPCError<Types>>> + Send + 's {
    let sent = stream::unfold(sent, |mut sent| async move { Some((Some(Ok(Ok(sent.recv().await?))), sent)) });
    let forgotten = answers.map(|answer| answer.err().map(Err));
    stream::select(sent, forgotten).filter_map(std::future::ready)
}

impl NetSnapshot<Types> for Client {
    type SnapshotData = SnapshotHandle;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotHandle>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let stored = snapshot.snapshot.clone();
        let exchange = async {
            let offer = send_snapshot::announce_snapshot(
                &*self.transport,
                self.peer(),
                Purpose::Install(vote),
                snapshot,
                option.soft_ttl(),
            );
            let offer = offer.await.map_err(map_transport_error)?;
            // An interrupted transfer is resumed, even if its snapshot is old.
            if offer.offset == 0 && !self.has_refreshed_snapshot && stored.is_too_stale_to_send() {
                drop(offer);
                self.has_refreshed_snapshot = true;
                stored.request_newer_and_wait().await;
                // openraft retries at once with the newest snapshot.
                return Err(map_transport_error(TransportError::Failed(
                    "the log was too long for the snapshot there was".into(),
                )));
            }
            stored.note_sent_to(self.id);
            let response = offer.send_remaining().await.map_err(map_transport_error)?;
            SnapshotResponse::from_wire(response).map_err(map_codec_error)
        };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            result = exchange => result.map_err(StreamingError::from),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::LogPosition;
    use crate::raft::protocol::types::to_log_id;

    fn log_id(term: u64, index: u64) -> LogId {
        to_log_id(LogPosition { term, node: 1, index })
    }

    #[test]
    fn append_keeps_its_commit_index_unless_that_is_from_a_later_term() {
        let send = |commit| {
            let append = AppendEntriesRequest {
                vote: Vote::new_committed(5, 1),
                prev_log_id: Some(log_id(5, 9)),
                entries: Vec::new(),
                leader_commit: Some(commit),
            };
            drop_later_commit(append).leader_commit
        };
        assert_eq!(send(log_id(4, 7)), Some(log_id(4, 7)));
        assert_eq!(send(log_id(5, 8)), Some(log_id(5, 8)));
        assert_eq!(send(log_id(7, 8)), None);
    }

    #[test]
    fn conflict_is_an_error_only_at_an_acknowledged_entry() {
        let mut acknowledged = None;
        let mut is_passed_on = |result| check_append_result(&mut acknowledged, result).is_ok();
        let conflict = |index| Err(StreamAppendError::Conflict(log_id(5, index)));
        assert!(is_passed_on(conflict(8)));
        assert!(is_passed_on(Ok(Some(log_id(5, 6)))));
        assert!(is_passed_on(conflict(7)));
        assert!(!is_passed_on(conflict(6)));
    }
}
