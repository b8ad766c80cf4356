//! The receiving side of the peer protocol: decodes another member's request and encodes the response.
//!
//! The transport passes requests in after it has authenticated the sender. Invariants: a snapshot is handed to Raft
//! only if it is complete, matches its digest, belongs to this cluster, and is consistent with the vote it came with
//! and with what is committed here (openraft panics otherwise).

use crate::handle::consensus::Consensus;
use crate::handle::export::{answer_export, answer_fetch};
use crate::handle::replica::Replica;
use crate::handle::unblock::find_fate;
use crate::link::commit_demand::AwaitedEntries;
use crate::link::read_index::Requester;
use crate::protocol::message::{AppendAnswer, Call, Change, Head, Purpose};
use crate::protocol::transport::{Lane, ResponseStream, TransportError, to_transport_error};
use crate::protocol::types::{MemberId, Types};
use crate::protocol::wire::{self, Portable, WireHeartbeatResponse};
use crate::snapshots::spool::Spool;
use crate::snapshots::stored::SnapshotHandle;
use crate::state::health::{Event, Health};
use crate::state::restored::RestoreTarget;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, AppendError};
use openraft::{Instant as _, Snapshot};
use serde::Serialize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_model::{Failure, Outcome, Why, codec, to_millis};
use tokio::sync::oneshot;

/// Answers the requests of other members.
#[derive(Debug, Clone, Copy)]
pub struct Responder<'a>(&'a Consensus);

impl Consensus {
    #[must_use]
    pub fn responder(&self) -> Responder<'_> {
        Responder(self)
    }
}

impl Responder<'_> {
    /// Answers one request from a peer's `Transport::call`.
    ///
    /// # Errors
    /// If the request cannot be decoded, or Raft has stopped on this member.
    pub async fn answer(self, request: Bytes) -> Result<Bytes, TransportError> {
        let (consensus, replica) = (self.0, self.0.replica());
        let call = codec::decode::<Call>("peer's request", &request).map_err(to_transport_error)?;
        let is_for_raft =
            matches!(call, Call::Vote(_) | Call::PreVote(_) | Call::TransferLeader(_) | Call::Heartbeat(_));
        // A rolled-back member may have forgotten its vote, and must not vote again before the process ends.
        if is_for_raft && !replica.takes_part_in_raft() {
            return Err(to_transport_error("this member shuts down"));
        }

        match call {
            Call::Vote(vote) => encode_response(&consensus.elections().answer_vote(vote).await?.to_wire()),
            Call::PreVote(vote) => encode_response(
                &Box::pin(consensus.elections().answer_pre_vote(vote.into_request(None))).await?.to_wire(),
            ),
            Call::TransferLeader(to) if *to.to_node_id() == replica.link.id && !replica.health.get().may_lead() => {
                Err(to_transport_error("this member's log is damaged"))
            }
            Call::TransferLeader(transfer) => {
                consensus.leader().record_transfer_offer();
                replica.link.suspicion.lock().record_transfer();
                encode_response(
                    &replica.link.raft.handle_transfer_leader(transfer).await.map_err(to_transport_error)?.to_wire(),
                )
            }
            Call::Heartbeat(beat) => encode_response(&self.answer_heartbeat(beat).await?),
            Call::Propose(batch) => encode_response(&match replica.ensure_writable() {
                Ok(()) => replica.batcher.propose_while_leading(batch, consensus.leader().watch_term()).await,
                Err(failure) => vec![Err(failure); batch.len()],
            }),
            Call::RetiredReadIndex => Err(to_transport_error("this release no longer answers that call")),
            Call::ReadIndexFor { id, term, remaining_ms } => {
                let (asker, timeout) = (Requester { id, term }, Duration::from_millis(remaining_ms));
                self.release_and_encode_index(&consensus.reads().get_read_index_for_follower(asker, timeout).await)
            }
            Call::Ask { question, remaining_ms } => encode_response(
                &consensus.questions().answer_as_leader(question, Duration::from_millis(remaining_ms)).await,
            ),
            Call::AskAny(question) => encode_response(&consensus.questions().answer_as_member(&question)),
            Call::Change { change, remaining_ms } => {
                encode_response(&self.run_change_in_task(change, Duration::from_millis(remaining_ms)).await)
            }
            // A rolled-back member may have forgotten a later term, and would confirm a leader that has been replaced.
            Call::IsLatestTerm(_) if replica.health.get().is_rolled_back() => {
                Err(to_transport_error("this member shuts down"))
            }
            Call::IsLatestTerm(term) => encode_response(&(replica.link.log.vote_term() <= term)),
            Call::WouldLead => encode_response(&consensus.leader().can_accept_transfer()),
            Call::IsMember(id) => encode_response(&consensus.roster().contains(id)),
            Call::About => encode_response(&consensus.roster().describe_self()),
            Call::Members => encode_response(&consensus.roster().local_states()),
            Call::StateHash(at) => encode_response(&consensus.integrity().wait_for_hash(at).await),
            Call::Verdict(verdict) => {
                consensus.integrity().accept_verdict(&verdict);
                encode_response(&())
            }
            Call::SendImage { to, at_least, remaining_ms } => encode_response(
                &consensus.integrity().send_repair_snapshot(to, at_least, Duration::from_millis(remaining_ms)).await,
            ),
            Call::SendStaged { to, digest } => {
                encode_response(&consensus.restores().send_backup_if_staged(to, digest).await)
            }
            Call::Adopt { id, namespace, digest } => {
                encode_response(&consensus.restores().adopt_as_leader(id, RestoreTarget { namespace, digest }).await)
            }
            Call::FindCopies { namespace, places } => {
                encode_response(&consensus.repairs().find_copies(namespace, places).await)
            }
            Call::FindFate { index, position } => encode_response(&find_fate(replica, (index, position))),
            Call::ProbeLink { id, member } => {
                encode_response(&Box::pin(consensus.reachability().call_back(id, member)).await)
            }
            Call::ListLinks { missed } => {
                encode_response(&Box::pin(consensus.reachability().list_links(&missed)).await)
            }
            Call::FlushDelay => {
                let oldest = replica.link.log.flush_tracker().find_oldest_unflushed();
                encode_response(&oldest.map(|entry| to_millis(entry.submitted_at.elapsed())))
            }
            Call::WallClock => encode_response(&replica.clock().wall_ms()),
        }
    }

    async fn answer_heartbeat(
        self,
        beat: AppendEntriesRequest<Types>,
    ) -> Result<WireHeartbeatResponse, TransportError> {
        let replica = self.0.replica();
        // Read this first, because the entries may come back before Raft's response is looked at.
        let lost_up_to = replica.health.get().lost_up_to();
        let term = beat.vote.leader_id.term;
        let response = replica.link.raft.append_entries(beat).await.map_err(to_transport_error)?;
        if !matches!(response, Err(AppendError::HigherVote(_))) {
            replica.link.suspicion.lock().record_heartbeat(term, replica.clock().monotonic());
        }
        match response {
            Ok(_) => replica.link.leader_contact.record(),
            // A heartbeat names an entry that this member has acknowledged, so a conflict means that its disk has lost
            // that entry.
            Err(AppendError::Conflict { log_id, .. }) if Some(log_id) <= lost_up_to => {
                replica.link.leader_contact.record();
                return Ok(WireHeartbeatResponse::LostToDamage);
            }
            Err(AppendError::Conflict { .. }) => replica.health.report(Event::RolledBack),
            Err(AppendError::HigherVote(_)) => {}
        }
        // A heartbeat needs no disk, but the leader must not count on a member that cannot store entries.
        if response.is_ok() && replica.is_disk_stalled() {
            return Err(to_transport_error("this member's disk is stalled"));
        }
        Ok(response.into())
    }

    /// Encodes a read index, and releases the commit notice that the follower needs to reach that index.
    fn release_and_encode_index(self, index: &Result<u64, Failure>) -> Result<Bytes, TransportError> {
        self.0.replica().link.commit_notices.release();
        encode_response(index)
    }

    /// Runs a membership change in its own task. The change blocks all other changes, and a response future is only
    /// polled while the peer is reading it.
    async fn run_change_in_task(self, change: Change, within: Duration) -> Result<MemberId, Failure> {
        let (consensus, (done, outcome)) = (self.0.clone(), oneshot::channel());
        self.0.replica().tasks.spawn_until_stop("change of members", async move {
            drop(done.send(consensus.membership().change_as_leader(change, within).await));
        });
        outcome
            .await
            .unwrap_or_else(|_| Err(Failure::Unavailable { why: Why::ShuttingDown, outcome: Outcome::Unknown }))
    }

    /// Answers the requests of a peer's `Transport::stream`, in order. The answers end with the requests, or at the
    /// first error.
    pub fn answer_stream(self, lane: Lane, requests: BoxStream<'static, Bytes>) -> ResponseStream {
        match lane {
            Lane::Append => drop_repeated_responses(self.answer_appends(requests)),
            Lane::Control => self.answer_appends(requests),
            Lane::Snapshot => self.answer_snapshot(requests),
        }
    }

    fn answer_appends(self, requests: BoxStream<'static, Bytes>) -> ResponseStream {
        // A request that cannot be decoded ends the stream, as a broken connection would.
        let receiver = self.0.clone();
        let requests = requests
            .map(|request| wire::decode::<AppendEntriesRequest<Types>>("peer's append", &request))
            .take_while(move |request| std::future::ready(request.is_ok() && receiver.replica().takes_part_in_raft()))
            .filter_map(|request| std::future::ready(request.ok()));
        let (declines_notice, mut awaited) = (Arc::new(AtomicBool::new(false)), AwaitedEntries::default());
        let (receiver, verdict) = (self.0.clone(), Arc::clone(&declines_notice));
        let requests = requests.inspect(move |request| {
            let Replica { link, batcher, .. } = receiver.replica();
            awaited.judge_append(link, batcher, request).inspect(|it| verdict.store(*it, Ordering::Relaxed));
        });
        let (contact, mut open_stream) = (self.0.replica().link.leader_contact.clone(), None);
        let answers = self.0.replica().link.raft.stream_append(requests).map(move |answer| {
            let answer = answer.map_err(to_transport_error)?;
            // A conflict also counts as contact with the leader. Only a sender with an older term does not.
            if !matches!(answer, Err(AppendError::HigherVote(_))) {
                contact.record();
                open_stream.get_or_insert_with(|| contact.track_stream());
            }
            encode_response(&AppendAnswer { result: answer, declines_notice: declines_notice.load(Ordering::Relaxed) })
        });
        answers.boxed()
    }

    /// Receives a snapshot and responds twice: first with the number of bytes already here, then with the result.
    fn answer_snapshot(self, mut requests: BoxStream<'static, Bytes>) -> ResponseStream {
        let consensus = self.0.clone();
        let open = async move {
            let head = requests.next().await.ok_or_else(|| to_transport_error("an empty snapshot stream"))?;
            let head: Head = codec::decode("snapshot head", &head).map_err(to_transport_error)?;
            match head.purpose {
                Purpose::Export(namespace) => return Ok(answer_export(&consensus, namespace).await),
                Purpose::Fetch { member, at_least } => return Ok(answer_fetch(&consensus, member, at_least).await),
                _ => {}
            }
            let spool = consensus.responder().open_spool(&head).await?;
            let held = encode_response(&spool.bytes);
            let taken = async move { consensus.responder().receive_snapshot(head, spool, requests).await };
            Ok::<_, TransportError>(stream::iter([held]).chain(stream::once(taken)).boxed())
        };
        stream::once(open).try_flatten().boxed()
    }

    /// Refuses an unwanted snapshot before any of it is sent.
    async fn open_spool(self, head: &Head) -> Result<Spool, TransportError> {
        // openraft panics if it is given a snapshot that contradicts the committed log or the sender's vote.
        match &head.purpose {
            Purpose::Install(vote) => {
                let Some(last) = head.meta.last_log_id else { return Err(to_transport_error("a snapshot of nothing")) };
                let committed = self.0.replica().link.raft.metrics().borrow_watched().local_committed;
                let contradicts_committed =
                    committed.is_some_and(|committed| last > committed && last.index <= committed.index);
                if contradicts_committed {
                    return Err(to_transport_error("the snapshot contradicts what is committed here"));
                }
                if !vote.committed || last.leader_id > vote.leader_id {
                    return Err(to_transport_error("the snapshot is newer than the leader that sends it"));
                }
            }
            Purpose::Repair if !self.0.replica().health.get().needs_rebuild() => {
                return Err(to_transport_error("the state of this member is not to be rebuilt"));
            }
            Purpose::Repair | Purpose::Stage { .. } | Purpose::Export(_) | Purpose::Fetch { .. } => {}
        }
        self.0.replica().snapshots.open_spool(head).await.map_err(to_transport_error)
    }

    async fn receive_snapshot(
        self,
        head: Head,
        spool: Spool,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, TransportError> {
        let import =
            self.0.replica().snapshots.receive_and_verify(&head, spool, requests).await.map_err(to_transport_error)?;
        match head.purpose {
            Purpose::Install(vote) => {
                let index = import.summary().meta.last.index;
                let snapshot = Snapshot { meta: head.meta, snapshot: SnapshotHandle::Received(import.into()) };
                let link = &self.0.replica().link;
                link.leader_contact.record();

                // Raft installs it after the entries that it has already passed on to be applied. If one of those is
                // stuck on a damaged value, it must be skipped, or the snapshot would wait behind it.
                let skip_stuck_entries = async {
                    link.applier.health.wait_until(Health::is_blocked).await;
                    link.applier.abandon_state_for(index);
                    std::future::pending().await
                };
                let response = tokio::select! {
                    biased;
                    response = link.install_snapshot(vote, snapshot) => response,
                    never = skip_stuck_entries => never,
                };
                encode_response(&response?.to_wire())
            }
            Purpose::Repair => {
                encode_response(&self.0.integrity().install_repair_snapshot(import).await.map_err(to_transport_error)?)
            }
            Purpose::Stage { namespace, .. } => {
                encode_response(&self.0.restores().receive_file(*import, namespace).await)
            }
            Purpose::Export(_) | Purpose::Fetch { .. } => Err(to_transport_error("an export sends no snapshot")),
        }
    }
}

/// Drops each response that equals the previous one.
///
/// After each write, the leader announces the commit index with an empty append, which gets the same response again.
/// Sending it would only make Raft do needless work on the leader.
fn drop_repeated_responses(answers: ResponseStream) -> ResponseStream {
    let mut last = None;
    let is_new = move |answer: &Result<Bytes, TransportError>| {
        let answer = answer.as_ref().ok().cloned();
        let is_new = answer.is_none() || answer != last;
        last = answer;
        std::future::ready(is_new)
    };
    answers.filter(is_new).boxed()
}

fn encode_response(answer: &impl Serialize) -> Result<Bytes, TransportError> {
    codec::encode(answer).map(Bytes::from).map_err(to_transport_error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn consecutive_equal_responses_are_dropped() {
        let answers = ["5", "5", "6", "6", "6", "5"].map(|answer| Ok(Bytes::from(answer)));
        let answers = stream::iter(answers).chain(stream::once(std::future::ready(Err(to_transport_error("it ends")))));
        let told = drop_repeated_responses(answers.boxed()).collect::<Vec<_>>().now_or_never().unwrap();
        let told =
            told.into_iter().map(|answer| answer.ok().map(|answer| String::from_utf8_lossy(&answer).into_owned()));
        let expected = [Some("5"), Some("6"), Some("5"), None].map(|answer| answer.map(str::to_owned));
        assert_eq!(told.collect::<Vec<_>>(), expected);
    }
}
