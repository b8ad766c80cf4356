//! The handler of the requests that the peer port has admitted, whichever protocol they arrived in.
//!
//! It must not know sockets, or how callers are admitted.

use super::admission::KnownMembership;
use super::codec::{Call, CallResponse};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use std::fmt::Debug;
use std::sync::Arc;
use tenure_raft::{Consensus, Groups, Lane, MemberId, TransportError};

/// Handles admitted requests once this member belongs to a cluster.
pub trait Answerer: Debug + Send + Sync + 'static {
    fn answer(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, TransportError>>;
    fn answer_stream(
        &self,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, TransportError>>;
    fn known(&self) -> KnownMembership;
    /// Whether this member leads and knows that `id` is not a member.
    fn has_removed(&self, id: MemberId) -> bool;
}

impl Answerer for Consensus {
    fn answer(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let consensus = self.clone();
        Box::pin(async move { consensus.responder().answer(request).await })
    }

    fn answer_stream(
        &self,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        self.responder().answer_stream(lane, requests)
    }

    fn known(&self) -> KnownMembership {
        let members = self.roster().list().into_iter().map(|(id, member)| (id, member.incarnation)).collect();
        KnownMembership { members, since: self.roster().committed_index() }
    }

    fn has_removed(&self, id: MemberId) -> bool {
        self.roster().contains(id) == Some(false)
    }
}

impl Answerer for Groups {
    fn answer(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let groups = self.clone();
        Box::pin(async move { Self::answer(&groups, request).await })
    }

    fn answer_stream(
        &self,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        Self::answer_stream(self, lane, requests)
    }

    fn known(&self) -> KnownMembership {
        self.cluster().known()
    }

    fn has_removed(&self, id: MemberId) -> bool {
        self.cluster().has_removed(id)
    }
}

/// Answers one call, and gives up after its timeout, because the caller has stopped waiting by then.
pub(super) async fn answer_call(
    answerer: Arc<dyn Answerer>,
    Call { number, timeout: within, request }: Call,
) -> CallResponse {
    let outcome = match tokio::time::timeout(within, answerer.answer(request)).await {
        Ok(Ok(answer)) if answer.len() > CallResponse::OUTCOME_MAX => {
            Err(format!("the response of {} bytes is too long", answer.len()))
        }
        Ok(outcome) => outcome.map_err(|error| error.to_string()),
        Err(_) => Err("no response in time".to_owned()),
    };
    CallResponse { number, outcome }
}
