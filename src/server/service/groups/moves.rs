//! An operator's request to move a namespace to another group.
//!
//! Invariants: the request only begins the move and waits, so the move does not depend on this member; repeating the
//! request waits for the same move. It must not know the steps of a move.

use super::mover::PREPARE_TIMEOUT;
use crate::model::group::{GroupCommand, GroupId};
use crate::model::{Failure, NamespaceId, Rejection, RejectionKind};
use crate::service::{Context, Groups, mark_outcome_unknown, to_millis};
use std::time::Duration;

impl Groups<'_> {
    /// Returns once the group `to` serves the namespace.
    ///
    /// # Errors
    /// `ChangeInProgress` while another move is under way, `DiskFull`, `MoveUndone`, or an unknown outcome.
    pub(in crate::service) async fn move_namespace(
        self,
        context: &Context,
        namespace: NamespaceId,
        to: GroupId,
        max_pause: Duration,
    ) -> Result<(), Failure> {
        self.core.cluster().read_barrier(context.timeout).await?;
        let table = self.core.group_table();
        let (id, max_pause) = match table.current_move.filter(|current| current.namespace == namespace) {
            None if table.group_of_namespace(namespace) == to => return self.wait_until_applied(context, to).await,
            Some(current) if current.to == to => (current.id, Duration::from_millis(current.max_pause_ms)),
            _ => {
                self.service.disk().ensure_target_has_space(to)?;
                let begin = GroupCommand::BeginMove { namespace, to, max_pause_ms: to_millis(max_pause) };
                (self.propose(&begin, context.timeout).await?, max_pause)
            }
        };
        let patience = PREPARE_TIMEOUT + max_pause + context.timeout;
        self.wait_for_table(patience, |table| table.is_move_over(id)).await.map_err(mark_outcome_unknown)?;
        self.confirm_outcome(context, namespace, to).await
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
            return Err(RejectionKind::MoveUndone.with_problem(problem).into());
        }
        self.wait_until_applied(context, to).await
    }
}
