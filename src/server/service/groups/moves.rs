//! An operator's request to move a namespace to another group.
//!
//! Invariants: the request only begins the move and waits, so the move does not depend on this member; repeating the
//! request waits for the same move. It must not know the steps of a move.

use super::mover::PREPARE_TIMEOUT;
use super::{CopyProgress, MoveStage};
use crate::questions::{Question, ReportRequest};
use crate::{Context, Groups, mark_outcome_unknown};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::time::Duration;
use tenure_model::group::{GroupCommand, GroupId};
use tenure_model::{Failure, NamespaceId, Rejection, to_millis};

impl Groups<'_> {
    /// Returns once the group `to` serves the namespace.
    ///
    /// # Errors
    /// `ChangeInProgress` while another move is under way, a failed check, `MoveUndone`, or an unknown outcome.
    pub(crate) async fn move_namespace(
        self,
        context: &Context,
        namespace: NamespaceId,
        to: GroupId,
        max_pause: Duration,
    ) -> Result<(), Failure> {
        self.core.cluster().read_barrier(context.timeout).await?;
        let table = self.core.group_table();
        let (id, max_pause) = match table.current_move.filter(|current| current.namespace == namespace) {
            // An earlier request may have finished the move, but the target may not have opened the namespace yet.
            None if table.group_of_namespace(namespace) == to => return self.wait_until_applied(context, to).await,
            // A repeated request waits for the move that is under way, instead of being refused because of it.
            Some(current) if current.to == to => (current.id, Duration::from_millis(current.max_pause_ms)),
            _ => {
                // While another move is under way, the proposal is refused anyway.
                if table.current_move.is_none() {
                    self.check_move(namespace, to, max_pause).await?;
                }
                let begin = GroupCommand::BeginMove { namespace, to, max_pause_ms: to_millis(max_pause) };
                (self.propose(&begin, context.timeout).await?, max_pause)
            }
        };

        // The move goes on without this request, so a failure to wait says nothing about its outcome.
        let patience = PREPARE_TIMEOUT + max_pause + context.timeout;
        self.wait_for_table(patience, |table| table.is_move_over(id)).await.map_err(mark_outcome_unknown)?;
        self.confirm_outcome(context, namespace, to).await
    }

    /// Returns how much of the moving namespace has been sent, or `None` while nothing is being sent.
    pub async fn fetch_copy_progress(self) -> Option<CopyProgress> {
        let current = self.core.group_table().current_move.filter(|current| current.stage == MoveStage::Copying)?;
        let question = Question::Report(ReportRequest::CopyProgress);
        let holders = self.list_holders(current.from).into_iter();
        let answers: FuturesUnordered<_> = holders.map(|member| self.ask_member(member.id, &question)).collect();
        answers.filter_map(std::future::ready).next().await
    }

    pub(crate) fn own_copy_progress(self) -> Option<CopyProgress> {
        self.state.raft.get()?.copy_progress()
    }

    async fn confirm_outcome(self, context: &Context, namespace: NamespaceId, to: GroupId) -> Result<(), Failure> {
        let view = self.core.table_view();
        let name =
            view.name_of_namespace(namespace).ok_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()))?;
        let group = view.group_table().group_of_namespace(namespace);
        drop(view);
        if group != to {
            let problem = format!(
                "the move was undone, because group {to} did not take {name} in time; it stays in group {group}"
            );
            return Err(Rejection::MoveUndone(problem).into());
        }
        self.wait_until_applied(context, to).await
    }
}
