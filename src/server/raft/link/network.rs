//! openraft's network, implemented over a `Transport` that carries opaque bytes.
//!
//! openraft's messages are encoded with `protocol::wire`, so a transport need not understand them. Invariants: an
//! unreachable peer never counts as granting a vote (openraft's default for pre-vote would count it); the appends of
//! one stream are answered in order, and the responses end when the stream does; a member that has lost entries that
//! it acknowledged counts as unreachable, unless it knows of the loss and votes accordingly.
//!
//! openraft takes a late response for one to its newest heartbeat, so it may overestimate how recently a quorum answered.
//! Its own linearizable reads and lease reads must therefore never be used. `read_index` replaces them.

use crate::link::commit_notices::CommitNotices;
use crate::link::send_snapshot;
use crate::log::store::LogStore;
use crate::protocol::message::{AppendAnswer, Call, Purpose};
use crate::protocol::transport::{Lane, Peer, Transport, TransportError};
use crate::protocol::types::{LogId, Member, MemberId, Types, Vote};
use crate::protocol::wire::{self, Portable, WireHeartbeatResponse};
use crate::snapshots::stored::SnapshotHandle;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, FuturesUnordered};
use openraft::alias::SnapshotOf;
use openraft::base::{BoxFuture as RaftFuture, BoxStream as RaftStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::type_config::TypeConfigExt;
use openraft::{Instant, OptionalSend};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Fault, codec};
#[cfg(feature = "planted-bugs")]
use tenure_storage::mutant::PlantedBug;
use tenure_telemetry::peers::{PeerCalls, PeerMetrics};

/// How long a vote or a transfer may take, in multiples of the longest election timeout. The voter has to flush first,
/// and a late answer does no harm.
const VOTE_TIMEOUT_FACTOR: u32 = 8;

/// The last entry that a member has acknowledged to this leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Acknowledgement {
    last: Option<LogId>,
    /// Whether the member has since reported a conflict at or before that entry.
    is_disputed: bool,
}

type Acknowledged = Arc<Mutex<Acknowledgement>>;

impl Acknowledgement {
    fn record(&mut self, matching: Option<LogId>) {
        *self = Self { last: self.last.max(matching), is_disputed: false };
    }

    /// Records that the member has accepted a heartbeat, which was sent in the state `before`.
    ///
    /// openraft ignores late acknowledgements, so `last` can be ahead of openraft's matched entry, which is the one that a
    /// heartbeat names. If the member accepts a heartbeat that was sent after the conflict, it still has that entry, and
    /// `last` is lowered to it. Otherwise openraft would never hear of the conflict, and never send another entry.
    fn settle_dispute(&mut self, before: Self, accepted: Option<LogId>) {
        if before.is_disputed && *self == before {
            *self = Self { last: accepted, is_disputed: false };
        }
    }
}

#[derive(Clone)]
pub(crate) struct Network {
    transport: Arc<dyn Transport>,
    log: LogStore,
    /// Records the round-trip times of heartbeats.
    metrics: PeerMetrics,
    election_max: Duration,
    pub(crate) commit_notices: CommitNotices,
    /// By term and member. It outlives a client, because openraft replaces that when the member's details change.
    acknowledged: BTreeMap<(u64, MemberId), Acknowledged>,
    /// For a planted bug: changes whenever a member accepts an append or a heartbeat.
    #[cfg(feature = "planted-bugs")]
    pub(crate) acceptances: tokio::sync::watch::Sender<()>,
}

impl Network {
    pub(crate) fn new(
        transport: Arc<dyn Transport>,
        log: LogStore,
        metrics: PeerMetrics,
        election_max: Duration,
    ) -> Self {
        Self {
            transport,
            log,
            metrics,
            election_max,
            commit_notices: CommitNotices::default(),
            acknowledged: BTreeMap::new(),
            #[cfg(feature = "planted-bugs")]
            acceptances: tokio::sync::watch::Sender::default(),
        }
    }

    fn build_client(&mut self, id: MemberId, member: &Member, append_lane: Lane) -> Client {
        let term = self.log.vote_term();
        // An acknowledgement holds only within its term. A later leader may have replaced those entries, and the
        // conflict would then be mistaken for lost entries.
        self.acknowledged.retain(|(acknowledged_in, _), _| *acknowledged_in == term);
        Client {
            transport: self.transport.clone(),
            peer: Peer { id, member: member.clone() },
            append_lane,
            election_max: self.election_max,
            heartbeats: Mutex::default(),
            acknowledged: self.acknowledged.entry((term, id)).or_default().clone(),
            has_refreshed_snapshot: false,
            call_metrics: self.metrics.calls_to(id),
            commit_notices: self.commit_notices.clone(),
            #[cfg(feature = "planted-bugs")]
            acceptances: self.acceptances.clone(),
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
    peer: Peer,
    append_lane: Lane,
    election_max: Duration,
    /// The heartbeats that are not answered yet. The mutex is never locked: it only makes the client `Sync`.
    heartbeats: Mutex<FuturesUnordered<BoxFuture<'static, AppendResponse>>>,
    acknowledged: Acknowledged,
    /// Whether a fresh snapshot was already written for this member. Once is enough, however fast the log grows.
    has_refreshed_snapshot: bool,
    call_metrics: PeerCalls,
    commit_notices: CommitNotices,
    #[cfg(feature = "planted-bugs")]
    acceptances: tokio::sync::watch::Sender<()>,
}

impl Client {
    fn call<T: DeserializeOwned>(
        &self,
        call: &Call,
        timeout: Duration,
    ) -> impl Future<Output = Result<T, RPCError<Types>>> + use<T> {
        let send = |request: Vec<u8>| self.transport.call(self.peer.clone(), Lane::Control, request.into(), timeout);
        let sent = codec::encode(call).map(send);
        async move {
            let answer = sent.map_err(map_codec_error)?.await.map_err(map_transport_error)?;
            codec::decode("peer's answer", &answer).map_err(map_codec_error)
        }
    }

    async fn call_and_convert<T: Portable>(&self, call: &Call, timeout: Duration) -> Result<T, RPCError<Types>> {
        T::from_wire(self.call(call, timeout).await?).map_err(map_codec_error)
    }

    /// Sends a heartbeat, and returns the last response that arrives within `interval`, even one to an earlier heartbeat.
    ///
    /// openraft sends the next heartbeat only when this returns. If it waited for a slow response, a long round trip or a
    /// lost packet would also hold up the heartbeats after it.
    async fn send_heartbeat(&mut self, beat: AppendEntriesRequest<Types>, interval: Duration) -> AppendResponse {
        let prev_log_id = beat.prev_log_id;
        let call = self.start_heartbeat_call(beat);
        let unanswered = self.heartbeats.get_mut();
        unanswered.push(call);
        let mut responses = std::pin::pin!(unanswered.take_until(tokio::time::sleep(interval)));
        let mut last = None;
        while let Some(response) = responses.next().await {
            // openraft would take a late conflict for one with the entry that the newest heartbeat names.
            let is_stale =
                matches!(response, Ok(Err(AppendError::Conflict { log_id, .. })) if Some(log_id) != prev_log_id);
            if !is_stale && (response.is_ok() || last.is_none()) {
                last = Some(response);
            }
        }
        last.unwrap_or_else(|| Err(late_heartbeat_error()))
    }

    /// A heartbeat is a single call, because openraft would otherwise open a new stream for each one.
    fn start_heartbeat_call(&self, beat: AppendEntriesRequest<Types>) -> BoxFuture<'static, AppendResponse> {
        let (prev_log_id, begun, timeout) = (beat.prev_log_id, Types::now(), self.election_max);
        let (call, round_trip) = (self.call(&Call::Heartbeat(beat), timeout), self.call_metrics.round_trip.clone());
        let (acknowledged, before) = (self.acknowledged.clone(), *self.acknowledged.lock());
        Box::pin(async move {
            let answer = call.await?;
            // After a pause of this process, an old response must not pass for a new one.
            if begun.elapsed() > timeout {
                return Err(late_heartbeat_error());
            }
            round_trip.observe(begun.elapsed().as_secs_f64());
            match answer {
                WireHeartbeatResponse::Success | WireHeartbeatResponse::PartialSuccess(_) => {
                    acknowledged.lock().settle_dispute(before, prev_log_id);
                    Ok(Ok(prev_log_id))
                }
                WireHeartbeatResponse::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote.into()))),
                // A heartbeat names openraft's matched entry, which the member has acknowledged.
                WireHeartbeatResponse::Conflict => Err(lost_entries_error()),
                WireHeartbeatResponse::LostToDamage => {
                    *acknowledged.lock() = Acknowledgement::default();
                    Ok(Err(AppendError::Conflict { log_id: prev_log_id.ok_or_else(lost_entries_error)?, hint: None }))
                }
            }
        })
    }
}

/// For a planted bug: reports each response that accepts its request.
#[cfg(feature = "planted-bugs")]
fn report_acceptances(acceptances: tokio::sync::watch::Sender<()>, answers: AppendResults<'_>) -> AppendResults<'_> {
    Box::pin(answers.inspect(move |answer| {
        acceptances.send_if_modified(|()| matches!(answer, Ok(Ok(_))));
    }))
}

type AppendResponse = Result<AppendResult<Types>, RPCError<Types>>;
type AppendResults<'s> = RaftStream<'s, AppendResponse>;

/// Records an acknowledgement, and turns a conflict with an acknowledged entry into an error. openraft would count such
/// a conflict as a sign of life.
fn check_append_result(
    acknowledged: &mut Acknowledgement,
    result: AppendResult<Types>,
) -> Result<AppendResult<Types>, RPCError<Types>> {
    match &result {
        Ok(matching) => acknowledged.record(*matching),
        Err(AppendError::Conflict { log_id, .. }) if Some(*log_id) <= acknowledged.last => {
            acknowledged.is_disputed = true;
            return Err(lost_entries_error());
        }
        Err(_) => {}
    }
    Ok(result)
}

fn late_heartbeat_error() -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string("no heartbeat was answered in time"))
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
    async fn vote(&mut self, rpc: VoteRequest<Types>, _: RPCOption) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call_and_convert(&Call::Vote(rpc.into()), self.election_max * VOTE_TIMEOUT_FACTOR).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        // A pre-vote needs no flush, and an old grant could start an election that is no longer wanted.
        self.call_and_convert(&Call::PreVote(rpc.into()), self.election_max).await
    }
}

impl NetTransferLeader<Types> for Client {
    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.call_and_convert(&Call::TransferLeader(req), self.election_max * VOTE_TIMEOUT_FACTOR).await
    }
}

impl NetStreamAppend<Types> for Client {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> RaftFuture<'s, Result<AppendResults<'s>, RPCError<Types>>>
    where
        S: futures_util::Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        #[cfg(feature = "planted-bugs")]
        let acceptances = self.acceptances.clone();
        if self.append_lane == Lane::Control {
            let interval = option.hard_ttl();
            let answers: AppendResults<'s> =
                Box::pin(stream::unfold((self, input), move |(this, mut input)| async move {
                    let response = this.send_heartbeat(input.next().await?, interval).await;
                    Some((response, (this, input)))
                }));
            #[cfg(feature = "planted-bugs")]
            let answers = report_acceptances(acceptances, answers);
            return Box::pin(std::future::ready(Ok(answers)));
        }
        let this = &*self;
        #[cfg(feature = "planted-bugs")]
        let (input, sent) = track_sent_appends(input);
        let (declined, declined_receiver) = tokio::sync::watch::channel(None);
        // A request that cannot be encoded ends the request stream, and so the response stream too.
        let requests = this
            .commit_notices
            .coalesce(input, declined_receiver)
            .map(|request| wire::encode(&request).map(Bytes::from));
        let requests = requests.take_while(|request| std::future::ready(request.is_ok()));
        let requests = requests.filter_map(|request| std::future::ready(request.ok())).boxed();
        let answers = this.transport.stream(this.peer.clone(), Lane::Append, requests, option.soft_ttl());
        Box::pin(async move {
            let answers = answers.await.map_err(map_transport_error)?.map(move |answer| {
                let answer = codec::decode("peer's answer", &answer.map_err(map_transport_error)?);
                let AppendAnswer { result, declines_notice } = answer.map_err(map_codec_error)?;
                let through = result.as_ref().ok().copied().flatten().filter(|_| declines_notice);
                declined.send_if_modified(|last| std::mem::replace(last, through) != through);
                check_append_result(&mut this.acknowledged.lock(), result)
            });
            let answers: AppendResults<'s> = Box::pin(answers);
            #[cfg(feature = "planted-bugs")]
            let answers = match PlantedBug::AckBeforeQuorum.is_active() {
                true => ack_appends_on_send(sent, answers),
                false => report_acceptances(acceptances, answers),
            };
            Ok(answers)
        })
    }
}

/// For a planted bug: receives the last log id of each append as soon as it is sent.
#[cfg(feature = "planted-bugs")]
type SentLogIds = tokio::sync::mpsc::Receiver<Option<crate::protocol::types::LogId>>;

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
fn ack_appends_on_send(sent: SentLogIds, answers: AppendResults<'_>) -> AppendResults<'_> {
    let sent = stream::unfold(sent, |mut sent| async move { Some((Some(Ok(Ok(sent.recv().await?))), sent)) });
    let forgotten = answers.map(|answer| answer.err().map(Err));
    Box::pin(stream::select(sent, forgotten).filter_map(std::future::ready))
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
        let (stored, last) = (snapshot.snapshot.clone(), snapshot.meta.last_log_id);
        let exchange = async {
            let offer = send_snapshot::announce_snapshot(
                &*self.transport,
                self.peer.clone(),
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

            stored.note_sent_to(self.peer.id);
            let response = offer.send_remaining().await.map_err(map_transport_error)?;
            self.acknowledged.lock().record(last);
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
    use crate::protocol::types::to_log_id;
    use tenure_model::LogPosition;

    fn log_id(term: u64, index: u64) -> LogId {
        to_log_id(LogPosition { term, node: 1, index })
    }

    #[test]
    fn conflict_is_an_error_only_at_an_acknowledged_entry() {
        let mut acknowledged = Acknowledgement::default();
        let mut is_passed_on = |result| check_append_result(&mut acknowledged, result).is_ok();
        let conflict = |index| Err(AppendError::Conflict { log_id: log_id(5, index), hint: None });
        assert!(is_passed_on(conflict(8)));
        assert!(is_passed_on(Ok(Some(log_id(5, 6)))));
        assert!(is_passed_on(conflict(7)));
        assert!(!is_passed_on(conflict(6)));
    }

    #[test]
    fn only_a_heartbeat_after_the_conflict_takes_an_acknowledgement_back() {
        let conflict = |index| Err(AppendError::Conflict { log_id: log_id(5, index), hint: None });
        let undisputed = Acknowledgement { last: Some(log_id(5, 9)), is_disputed: false };
        let mut acknowledged = undisputed;
        for _ in 0..2 {
            acknowledged.settle_dispute(undisputed, Some(log_id(5, 3)));
            assert!(check_append_result(&mut acknowledged, conflict(6)).is_err());
        }
        acknowledged.settle_dispute(acknowledged, Some(log_id(5, 3)));
        assert!(check_append_result(&mut acknowledged, conflict(6)).is_ok());
        assert!(check_append_result(&mut acknowledged, conflict(3)).is_err());
    }
}
