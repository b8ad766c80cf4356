//! etcd's `Lease` service. TTLs are whole seconds here and milliseconds in `service`.

use super::codec::handled_requests::HandledRequests;
use super::convert::header_to_proto;
use super::errors::{LEASE_TTL_TOO_LARGE, asks_for_leader, etcd_error_to_status, moved_status, translate_size_error};
use super::pb::etcdserverpb as pb;
use super::{GrpcHandler, ResponseStream};
use crate::relay::Progress;
use futures_util::{StreamExt, stream};
use tenure_model::{Failure, Need, Rejection, Why};
use tenure_service::{Context, LeaseGrant, LeaseList, ReadOptions};
use tonic::{Request, Status, Streaming};

/// etcd's minimum TTL (with its default election timeout) and maximum TTL.
const TTL_MIN_S: i64 = 2;
const TTL_MAX_S: i64 = 9_000_000_000;
/// How many renewals of one stream run concurrently. Further ones wait.
const CONCURRENT_KEEP_ALIVES_MAX: usize = 16;
const LEASES_PER_PAGE: usize = 10_000;

impl GrpcHandler {
    pub(super) async fn lease_grant(
        &self,
        request: Request<pb::LeaseGrantRequest>,
    ) -> Result<pb::LeaseGrantResponse, Status> {
        let context = self.unary_context(&request)?;
        let request = request.into_inner();
        if request.ttl > TTL_MAX_S {
            return Err(etcd_error_to_status(LEASE_TTL_TOO_LARGE));
        }
        let ttl_ms = seconds_to_ms(request.ttl.max(TTL_MIN_S));
        let id = Some(request.id).filter(|id| *id != 0);
        let grant = LeaseGrant { id, ttl_ms, ..LeaseGrant::default() };
        let answer = self
            .service()
            .lease()
            .grant(&context, grant, None)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::LeaseGrantResponse {
            header: Some(header_to_proto(&answer.header)),
            id: answer.body.id,
            ttl: ms_to_seconds(answer.body.ttl_ms),
            error: String::new(),
        })
    }

    pub(super) async fn lease_revoke(
        &self,
        request: Request<pb::LeaseRevokeRequest>,
    ) -> Result<pb::LeaseRevokeResponse, Status> {
        let context = self.unary_context(&request)?;
        let id = request.into_inner().id;
        let answer = self
            .service()
            .lease()
            .revoke(&context, id, None)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::LeaseRevokeResponse { header: Some(header_to_proto(&answer.header)) })
    }

    pub(super) fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<ResponseStream<pb::LeaseKeepAliveResponse>, Status> {
        let context = self.stream_context(&request)?;
        Ok(stream_keep_alive_responses(self.clone(), context, request))
    }

    pub(super) async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<pb::LeaseTimeToLiveResponse, Status> {
        let context = self.unary_context(&request)?;
        let pb::LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        if keys {
            // Require access to all of the keys, because a partial list would look complete.
            let allowed = self.service().auth().require(&context, &Need::LeaseKeys(id));
            allowed.map_err(|failure| self.audit_failure_to_status(&failure))?;
        }
        let keys = keys.then_some(usize::MAX);
        match self.service().lease().describe(&context, ReadOptions::default(), id, keys).await {
            Ok(answer) => Ok(pb::LeaseTimeToLiveResponse {
                header: Some(header_to_proto(&answer.header)),
                id,
                ttl: ms_to_seconds(answer.body.remaining_ms),
                granted_ttl: ms_to_seconds(answer.body.ttl_ms),
                keys: answer.body.keys.unwrap_or_default(),
            }),
            Err(Failure::Rejected(Rejection::LeaseNotFound(_))) => {
                let header = Some(header_to_proto(&self.service().header()));
                Ok(pb::LeaseTimeToLiveResponse { header, id, ttl: -1, ..Default::default() })
            }
            Err(failure) => Err(self.audit_failure_to_status(&failure)),
        }
    }

    pub(super) async fn lease_leases(
        &self,
        request: Request<pb::LeaseLeasesRequest>,
    ) -> Result<pb::LeaseLeasesResponse, Status> {
        let context = self.unary_context(&request)?;
        let mut leases = Vec::new();
        let mut list = LeaseList { implicit: true, limit: LEASES_PER_PAGE, ..LeaseList::default() };
        loop {
            let page = self.service().lease().list(&context, ReadOptions::default(), list.clone()).await;
            let page = page.map_err(|failure| self.audit_failure_to_status(&failure))?;
            leases.extend(page.body.items.iter().map(|lease| pb::LeaseStatus { id: lease.id }));
            match page.body.next {
                Some(next) => list.from = next,
                None => {
                    let header = Some(header_to_proto(&page.header));
                    return Ok(pb::LeaseLeasesResponse { header, leases });
                }
            }
        }
    }

    async fn keep_alive(
        &self,
        context: &Context,
        id: i64,
        needs_leader: bool,
    ) -> Result<pb::LeaseKeepAliveResponse, Failure> {
        if needs_leader && !self.has_leader() {
            // An error would end the stream, and every client with a password would log in again at once.
            self.service().membership().wait_out_election().await;
            if !self.has_leader() {
                return Err(Failure::not_proposed(Why::NoLeader));
            }
        }
        match self.service().lease().keep_alive(context, id).await {
            Ok(answer) => Ok(pb::LeaseKeepAliveResponse {
                header: Some(header_to_proto(&answer.header)),
                id,
                ttl: ms_to_seconds(answer.body),
            }),
            // Report an expired lease with a TTL of 0, and keep the stream open.
            Err(Failure::Rejected(Rejection::LeaseNotFound(_))) => {
                Ok(pb::LeaseKeepAliveResponse { header: Some(header_to_proto(&self.service().header())), id, ttl: 0 })
            }
            Err(failure) => Err(failure),
        }
    }
}

fn stream_keep_alive_responses(
    handler: GrpcHandler,
    context: Context,
    request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
) -> ResponseStream<pb::LeaseKeepAliveResponse> {
    let needs_leader = asks_for_leader(request.metadata().as_ref());
    let answered = request.extensions().get::<HandledRequests>().cloned();
    let (renewer, stopping) = (handler.clone(), handler.service().stopping().clone());
    // The outer error is that of the request stream, and the inner one that of a renewal.
    let renewals = request.into_inner().map(move |request| {
        let (handler, context) = (renewer.clone(), context.clone());
        let request = request.map_err(|status| translate_size_error(&status).unwrap_or(status));
        // Boxed, because `buffered` keeps room for one of these even while it has none.
        Box::pin(async move { Ok::<_, Status>(handler.keep_alive(&context, request?.id, needs_leader).await) })
    });
    let renewals = renewals.buffered(CONCURRENT_KEEP_ALIVES_MAX).take_until(stopping.clone().cancelled_owned());
    let stopped = stream::once(async { Ok(Err(Failure::not_proposed(Why::ShuttingDown))) });
    let renewals = renewals.chain(stopped.filter(move |_| std::future::ready(stopping.is_cancelled())));
    let answers = renewals.map(move |renewal| match (renewal?, &answered) {
        (Ok(answer), answered) => {
            answered.iter().for_each(HandledRequests::mark_next_handled);
            Ok(answer)
        }
        (Err(failure), Some(answered)) if handler.service().should_hand_over(&failure) => {
            Err(moved_status(Progress::Renewals { body_bytes: answered.bytes() }))
        }
        (Err(failure), _) => Err(handler.audit_failure_to_status(&failure)),
    });
    // The stream ends after the first error.
    let answers = answers.scan(false, |failed, answer| {
        let over = std::mem::replace(failed, answer.is_err());
        std::future::ready((!over).then_some(answer))
    });
    answers.boxed()
}

fn seconds_to_ms(seconds: i64) -> u64 {
    u64::try_from(seconds).unwrap_or_default().saturating_mul(1000)
}

fn ms_to_seconds(ms: u64) -> i64 {
    i64::try_from(ms / 1000).unwrap_or(i64::MAX)
}
