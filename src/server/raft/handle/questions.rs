//! Questions that higher layers ask the leader or all other members. It must not know what they mean.

use crate::handle::replica::{Replica, retry_until_leader};
use crate::handle::roster::Roster;
use crate::proposals::batcher::Route;
use crate::protocol::message::Call;
use crate::protocol::transport::{Lane, Peer, TransportError};
use crate::protocol::types::MemberId;
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_model::{Failure, Fault, Why, to_millis};

/// The pause before a question that reached no leader is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// Answers a question that a member sent to the leader, within the given time.
pub type LeaderHandler = Arc<dyn Fn(Bytes, Duration) -> BoxFuture<'static, Result<Bytes, Failure>> + Send + Sync>;
/// Answers another member's question without waiting.
pub(crate) type MemberHandler = Arc<dyn Fn(Bytes) -> Result<Bytes, Fault> + Send + Sync>;

/// Sends questions to other members, and passes theirs to the registered handlers.
pub struct Questions {
    replica: Arc<Replica>,
    roster: Arc<Roster>,
    leader_handler: OnceLock<LeaderHandler>,
    member_handler: OnceLock<MemberHandler>,
}

impl fmt::Debug for Questions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Questions").finish_non_exhaustive()
    }
}

impl Questions {
    pub(super) fn new(replica: Arc<Replica>, roster: Arc<Roster>) -> Self {
        Self { replica, roster, leader_handler: OnceLock::new(), member_handler: OnceLock::new() }
    }

    /// Sets the handler that answers `ask_leader` while this member leads. Only the first call counts.
    pub fn set_leader_handler(&self, handler: LeaderHandler) {
        self.leader_handler.get_or_init(|| handler);
    }

    /// Sets the handler that answers `ask_others`. Only the first call counts.
    pub fn set_member_handler(&self, handler: MemberHandler) {
        self.member_handler.get_or_init(|| handler);
    }

    /// Asks the leader, which may be this member. Waits for a leader until the question has been sent to one.
    ///
    /// # Errors
    /// The handler's error, or an unknown outcome after `timeout` or if the answer was lost.
    pub async fn ask_leader(&self, question: Bytes, timeout: Duration) -> Result<Bytes, Failure> {
        retry_until_leader(timeout, RETRY_PAUSE, || self.ask_leader_once(&question, timeout)).await
    }

    /// Like `ask_leader`, for a question that is harmless to repeat. If the leader is replaced before it answers, the
    /// next one is asked.
    pub async fn ask_newest_leader(&self, question: Bytes, timeout: Duration) -> Result<Bytes, Failure> {
        let attempt = || async {
            let answer = self.replica.link.run_until_leader_is_replaced(self.ask_leader_once(&question, timeout)).await;
            answer.unwrap_or(Err(Failure::not_proposed(Why::NoLeader)))
        };
        retry_until_leader(timeout, RETRY_PAUSE, attempt).await
    }

    async fn ask_leader_once(&self, question: &Bytes, timeout: Duration) -> Result<Bytes, Failure> {
        match self.replica.link.route_to_leader() {
            Route::Here { .. } => self.answer_as_leader(question.clone(), timeout).await,
            Route::To(leader) => {
                let call = Call::Ask { question: question.clone(), remaining_ms: to_millis(timeout) };
                self.replica.link.call_leader(leader, Lane::Control, &call, timeout).await
            }
            Route::Nowhere => Err(Failure::not_proposed(Why::NoLeader)),
        }
    }

    /// Asks all other members at the same time. Members that do not answer, or cannot, are left out.
    pub async fn ask_others(&self, question: Bytes, timeout: Duration) -> Vec<Bytes> {
        let (link, call) = (&self.replica.link, Call::AskAny(question));
        let asked =
            self.roster.other_members().map(|peer| link.call::<Option<Bytes>>(peer, Lane::Control, &call, timeout));
        join_all(asked).await.into_iter().flatten().flatten().collect()
    }

    /// Asks one member, which may be this one. Returns `None` if it has no answer, as for a question that its release
    /// does not know. The answer may be large, so it travels on the snapshot lane, where it delays no heartbeat or write.
    pub async fn ask_member(
        &self,
        id: MemberId,
        question: Bytes,
        timeout: Duration,
    ) -> Result<Option<Bytes>, TransportError> {
        if id == self.replica.link.id {
            return Ok(self.answer_as_member(&question));
        }
        let member = self.roster.get(id).ok_or_else(|| TransportError::Unreachable("it is not a member".to_owned()))?;
        self.replica.link.call(Peer { id, member }, Lane::Snapshot, &Call::AskAny(question), timeout).await
    }

    pub(super) async fn answer_as_leader(&self, question: Bytes, timeout: Duration) -> Result<Bytes, Failure> {
        self.replica.ensure_ready()?;
        match self.leader_handler.get() {
            Some(handler) if self.replica.link.is_leader() => handler(question, timeout).await,
            _ => Err(Failure::not_proposed(Why::NoLeader)),
        }
    }

    pub(super) fn answer_as_member(&self, question: &Bytes) -> Option<Bytes> {
        self.member_handler.get()?(question.clone()).ok()
    }
}
