//! etcd's `Lock` and `Election` services. They queue keys named `<name>/<lease in hex>` under any name, as etcd's
//! concurrency package does. REST's locks are those under `_tenure/locks/`.
//!
//! In etcd these services are clients of the store, so a store error comes out as `Unknown` with the error's text. This
//! module does the same.

use super::convert::{header_to_proto, key_value_into_proto};
use super::errors::moved_status;
use super::pb::etcdserverpb as pb;
use super::pb::v3electionpb as election;
use super::pb::v3lockpb as lock;
use super::{GrpcHandler, ResponseStream, parse_grpc_timeout};
use crate::relay::{Continuation, Progress, Reroute};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use tenure_model::log::{Op, Txn};
use tenure_model::{CompareOp, CompareTarget, Failure, HIDDEN_PREFIX, LeaseChoice, LeaseId};
use tenure_service::{Context, QueueEntry, QueueObserver, QueueRequest};
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Status};

const NO_LEADER: &str = "election: no leader";
const NOT_LEADER: &str = "election: not leader";
const LEADER_FIELD_MISSING: &str = "\"leader\" field must be provided";
const DEADLINE_EXCEEDED: &str = "context deadline exceeded";
/// The TTL of the lease that is created for a call without one.
const SESSION_TTL_MS: u64 = 60_000;

fn unknown_status(text: impl Into<String>) -> Status {
    Status::new(Code::Unknown, text)
}

/// Finds the names below `_tenure/` whose queues a transaction joins as etcd's concurrency package does: it puts a leased
/// key `<name>/<lease>` if that does not exist.
pub(super) fn find_joined_queues(txn: &Txn) -> Vec<&[u8]> {
    let mut names = Vec::new();
    for op in &txn.success {
        if let Op::Put(put) = op
            && put.key.starts_with(HIDDEN_PREFIX)
            && matches!(put.lease, LeaseChoice::Attach(_))
            && txn.compares.iter().any(|compare| {
                matches!((&compare.op, &compare.target), (CompareOp::Equal, CompareTarget::CreateRevision(0)))
                    && compare.range.single_key() == Some(&put.key)
            })
            && let Some(slash) = put.key.iter().rposition(|byte| *byte == b'/')
        {
            names.push(&put.key[..slash]);
        }
    }
    names
}

impl GrpcHandler {
    pub(super) async fn lock(&self, request: Request<lock::LockRequest>) -> Result<lock::LockResponse, Status> {
        let context = self.unary_context(&request)?;
        let lock::LockRequest { name, lease } = request.get_ref().clone();
        let (at, entry) = self.enqueue_and_wait(&context, name, lease, None, request.metadata()).await?;
        Ok(lock::LockResponse { header: Some(at), key: entry.key })
    }

    pub(super) async fn unlock(&self, request: Request<lock::UnlockRequest>) -> Result<lock::UnlockResponse, Status> {
        let context = self.unary_context(&request)?;
        let op = super::convert::parse_delete_request(pb::DeleteRangeRequest {
            key: request.into_inner().key,
            ..pb::DeleteRangeRequest::default()
        });
        let op = op.map_err(|status| unknown_status(status.message()))?;
        let answer = self
            .service()
            .kv()
            .run_single_op(&context, op, None)
            .await
            .map_err(|failure| self.failure_to_unknown_status(&failure))?;
        Ok(lock::UnlockResponse { header: Some(header_to_proto(&answer.header)) })
    }

    pub(super) async fn campaign(
        &self,
        request: Request<election::CampaignRequest>,
    ) -> Result<election::CampaignResponse, Status> {
        let context = self.unary_context(&request)?;
        let election::CampaignRequest { name, lease, value } = request.get_ref().clone();
        let (at, entry) = self.enqueue_and_wait(&context, name.clone(), lease, Some(value), request.metadata()).await?;
        let leader = election::LeaderKey { name, key: entry.key, rev: entry.token, lease: entry.lease };
        Ok(election::CampaignResponse { header: Some(at), leader: Some(leader) })
    }

    pub(super) async fn proclaim(
        &self,
        request: Request<election::ProclaimRequest>,
    ) -> Result<election::ProclaimResponse, Status> {
        let context = self.unary_context(&request)?;
        let election::ProclaimRequest { leader, value } = request.into_inner();
        let entry = leader_key_to_queue_entry(leader)?;
        let answer = self.service().queue().set_value(&context, &entry, value).await;
        let answer = answer.map_err(|failure| self.failure_to_unknown_status(&failure))?;
        if !answer.body {
            return Err(unknown_status(NOT_LEADER));
        }
        Ok(election::ProclaimResponse { header: Some(header_to_proto(&answer.header)) })
    }

    pub(super) async fn leader(
        &self,
        request: Request<election::LeaderRequest>,
    ) -> Result<election::LeaderResponse, Status> {
        let context = self.unary_context(&request)?;
        let answer = self.service().queue().get_first(&context, request.into_inner().name).await;
        let answer = answer.map_err(|failure| self.failure_to_unknown_status(&failure))?;
        let kv = answer.body.ok_or_else(|| unknown_status(NO_LEADER))?;
        Ok(election::LeaderResponse {
            header: Some(header_to_proto(&answer.header)),
            kv: Some(key_value_into_proto(kv)),
        })
    }

    pub(super) async fn observe(
        &self,
        request: Request<election::LeaderRequest>,
    ) -> Result<ResponseStream<election::LeaderResponse>, Status> {
        let context = self.stream_context(&request)?;
        let name = request.into_inner().name;
        self.service().watches().catch_up().await;
        let observer = self
            .service()
            .queue()
            .observe(&context, name)
            .map_err(|failure| self.failure_to_unknown_status(&failure))?;
        Ok(stream_leader_changes(self.clone(), observer))
    }

    pub(super) async fn resign(
        &self,
        request: Request<election::ResignRequest>,
    ) -> Result<election::ResignResponse, Status> {
        let context = self.unary_context(&request)?;
        let entry = leader_key_to_queue_entry(request.into_inner().leader)?;
        let answer = self
            .service()
            .queue()
            .leave(&context, &entry)
            .await
            .map_err(|failure| self.failure_to_unknown_status(&failure))?;
        Ok(election::ResignResponse { header: Some(header_to_proto(&answer.header)) })
    }
}

fn stream_leader_changes(door: GrpcHandler, observer: QueueObserver) -> ResponseStream<election::LeaderResponse> {
    let leaders = stream::unfold(Some(observer), move |observer| {
        let door = door.clone();
        async move {
            let mut observer = observer?;
            match observer.next().await {
                Ok((at, kv)) => {
                    let leader = election::LeaderResponse {
                        header: Some(header_to_proto(&at)),
                        kv: Some(key_value_into_proto(kv)),
                    };
                    Some((Ok(leader), Some(observer)))
                }
                Err(failure) => {
                    let moved = door.to_moved_status(&failure, Progress::Stream);
                    Some((Err(moved.unwrap_or_else(|| door.audit_failure_to_status(&failure))), None))
                }
            }
        }
    });
    leaders.boxed()
}

fn leader_key_to_queue_entry(leader: Option<election::LeaderKey>) -> Result<QueueEntry, Status> {
    let election::LeaderKey { key, rev, lease, .. } = leader.ok_or_else(|| unknown_status(LEADER_FIELD_MISSING))?;
    Ok(QueueEntry { key, token: rev, lease })
}

impl GrpcHandler {
    fn failure_to_unknown_status(&self, failure: &Failure) -> Status {
        let status = self.audit_failure_to_status(failure);
        // After a move, keep the status, because it makes the call repeat in the new group.
        if Reroute::may_help_with(failure) && self.service().has_moved() {
            status
        } else {
            unknown_status(status.message())
        }
    }

    /// Returns the status that continues a call in the namespace's new group, if a move has made it fail.
    fn to_moved_status(&self, failure: &Failure, progress: Progress) -> Option<Status> {
        self.service().should_hand_over(failure).then(|| moved_status(progress))
    }

    /// Joins the queue and waits to reach its front. A cancelled call leaves the queue.
    async fn enqueue_and_wait(
        &self,
        context: &Context,
        name: Bytes,
        lease: LeaseId,
        value: Option<Bytes>,
        metadata: &MetadataMap,
    ) -> Result<(pb::ResponseHeader, QueueEntry), Status> {
        let request = QueueRequest { name, lease: Some(lease).filter(|id| *id != 0), ttl_ms: SESSION_TTL_MS, value };
        let continuation = Continuation::from_request(metadata.as_ref(), self.service());
        let mut saved = continuation.saved_claim();
        let entered = self.service().queue().enter_or_resume(context, request, &mut saved);
        let entered = match parse_grpc_timeout(metadata.as_ref()).map(|wait| continuation.remaining_wait(wait)) {
            Some(wait) => tokio::time::timeout(wait, entered).await.map_err(|_| unknown_status(DEADLINE_EXCEEDED))?,
            None => entered.await,
        };
        let answer = entered.map_err(|failure| {
            let moved = saved.and_then(|saved| self.to_moved_status(&failure, Progress::Claim(saved)));
            moved.unwrap_or_else(|| self.failure_to_unknown_status(&failure))
        })?;
        Ok((header_to_proto(&answer.header), answer.body))
    }
}
