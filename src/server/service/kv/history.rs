//! The history of keys: finds the revision at a given time, lists changes, reverts them, and compacts.

use crate::{Answer, ChangePlan, CompactTarget, Consistency, Context, Past, ReadOptions};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::format_timestamp;
use tenure_machine::View;
use tenure_model::log::{Command, Reply};
use tenure_model::{
    Changed, ChangesOp, ChangesPage, DiffOp, DiffPage, Difference, Failure, HistoryItem, Idempotency, Rejection,
    Revert, Revision, to_millis,
};

/// A point in history, given as a revision or as a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    Revision(Revision),
    /// A time in ms since 1970.
    At(u64),
    Ago(Duration),
}

pub struct ResolvedPoint {
    pub revision: Revision,
    /// Set if the time is before the history. `revision` is then only the oldest that is left.
    pub before_history: Option<BeforeHistory>,
}

/// A time whose state the store does not know. All times are in ms since 1970.
#[derive(Debug, Clone, Copy)]
pub struct BeforeHistory {
    pub requested_ms: u64,
    pub oldest_revision: Revision,
    /// `None` if nothing was written since the history began.
    pub oldest_ms: Option<u64>,
}

impl ResolvedPoint {
    /// Whether some changes after this point may have been discarded.
    pub fn is_compacted(&self) -> bool {
        self.before_history.is_some_and(|before| before.oldest_revision > 1)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RevertReply {
    pub written: u64,
    pub deleted: u64,
    /// The revision of the revert, or the store's current one if there was nothing to do.
    pub revision: Revision,
}

/// Past revisions never change, so reading them needs no further barrier.
pub(super) const STALE_READ: ReadOptions =
    ReadOptions { consistency: Consistency::Stale { max_staleness: None }, min_revision: None };

fn ambiguous_time_error(at_ms: u64, revisions: &[Revision]) -> Rejection {
    let revisions: Vec<String> = revisions.iter().map(Revision::to_string).collect();
    let (time, revisions) = (format_timestamp(at_ms), revisions.join(" or "));
    Rejection::invalid(
        "time",
        format!(
            "the clock was changed, so {time} can mean revision {revisions}. Give one of them instead, or pick one with `tenure log`"
        ),
    )
}

impl Past<'_> {
    /// Resolves a point to a revision. A time before the retained history gives the oldest retained revision.
    pub async fn find_revision(self, context: &Context, read: ReadOptions, point: Point) -> Result<Revision, Failure> {
        Ok(self.resolve_point(context, read, point).await?.revision)
    }

    /// Returns the revision that divides history at a point: it and all later ones were written after the point.
    pub fn find_first_revision_after(self, ResolvedPoint { revision, before_history }: ResolvedPoint) -> Revision {
        // A time before the retained history resolves to a revision that was written after it.
        let is_later = before_history.is_some() && self.find_time(revision).is_some();
        if is_later { revision } else { revision.saturating_add(1) }
    }

    pub async fn resolve_point(
        self,
        context: &Context,
        read: ReadOptions,
        point: Point,
    ) -> Result<ResolvedPoint, Failure> {
        let (at_ms, ago_ms) = match point {
            Point::Revision(revision) => return Ok(ResolvedPoint { revision, before_history: None }),
            Point::At(at_ms) => (Some(at_ms), 0),
            Point::Ago(ago) => (None, to_millis(ago)),
        };
        if at_ms.is_none() && matches!(read.consistency, Consistency::Linearizable) {
            Box::pin(self.core.parts().consensus.reads().confirm_time(context.timeout)).await?;
        }
        let (_, view) = self.core.read_view(context, read).await?;
        let (log, wall_ms) = (view.time_at(self.core.estimate_elapsed_ms()), self.core.parts().clock.wall_ms());
        // The estimate lags by the time that the last entry took to get here.
        let now_ms = if log.agrees_with(wall_ms) { log.time_of_day_ms.max(wall_ms) } else { log.time_of_day_ms };
        let (revisions, at_ms) = match at_ms {
            Some(at_ms) => (view.find_revisions_at(at_ms, now_ms)?, at_ms),
            None => view.find_revisions_by_age(ago_ms, now_ms)?,
        };
        let revision = match revisions[..] {
            [revision] => revision,
            ref several => return Err(ambiguous_time_error(at_ms, several).into()),
        };
        let mut before_history = None;
        if revision <= view.compacted_revision().max(1) {
            let oldest_ms = view.find_history_start_time()?;
            let before = BeforeHistory { requested_ms: at_ms, oldest_revision: revision, oldest_ms };
            before_history = (at_ms < oldest_ms.unwrap_or(now_ms)).then_some(before);
        }
        Ok(ResolvedPoint { revision, before_history })
    }

    /// Returns when a revision was written, if that is known.
    #[must_use]
    pub fn find_time(self, revision: Revision) -> Option<u64> {
        self.core.view().find_revision_time(revision).ok().flatten()
    }

    /// Returns the message that a revision was written with. It checks no rights.
    pub fn find_message(self, revision: Revision) -> Option<Arc<str>> {
        self.core.view().find_message(revision)
    }

    /// Lists the newest changes in a range.
    pub async fn list_changes(
        self,
        context: &Context,
        read: ReadOptions,
        op: ChangesOp,
    ) -> Result<Answer<ChangesPage>, Failure> {
        context.audit_read(&op.range);
        self.core.read(context, read, |view| self.core.mask_view(view, &context.caller).changes(&op)).await
    }

    /// Like `list_changes`, but ends the listing at revision `oldest`.
    pub async fn list_changes_back_to(
        self,
        context: &Context,
        read: ReadOptions,
        op: ChangesOp,
        oldest: Revision,
    ) -> Result<Answer<ChangesPage>, Failure> {
        let is_wanted = |changed: &Changed| match &changed.item {
            HistoryItem::Put(kv, _) => kv.mod_revision >= oldest,
            HistoryItem::Delete { revision, .. } => *revision >= oldest,
        };
        context.audit_read(&op.range);
        let (header, view) = self.core.read_view(context, read).await?;
        let list = |op: &ChangesOp| self.core.mask_view(&view, &context.caller).changes(op);
        let mut page = self.core.read_despite_damage(context, || list(&op)).await?;
        page.items.retain(is_wanted);
        if page.next.is_some() {
            // Offer another page only if it would not be empty.
            let following = ChangesOp { before: page.next, limit: 1, keys_only: true, ..op };
            if !list(&following)?.items.iter().any(is_wanted) {
                page.next = None;
            }
        }
        Ok(Answer::new(header, page))
    }

    /// Compares a range at two revisions. Returns one page, which is either full or the last.
    pub async fn diff(self, context: &Context, read: ReadOptions, op: DiffOp) -> Result<Answer<DiffPage>, Failure> {
        self.diff_with(context, read, op, |view, op| self.core.mask_view(view, &context.caller).diff(op, false)).await
    }

    pub(super) async fn diff_with(
        self,
        context: &Context,
        read: ReadOptions,
        op: DiffOp,
        diff: impl Fn(&View, &DiffOp) -> Result<DiffPage, Failure>,
    ) -> Result<Answer<DiffPage>, Failure> {
        context.audit_read(&op.range);
        let (header, mut view) = self.core.read_view(context, read).await?;
        let mut page = self.core.read_despite_damage(context, || diff(&view, &op)).await?;
        while page.next.is_some() {
            let left = op.limit.saturating_sub(len_as_u64(&page.items));
            let room = op.bytes_max.saturating_sub(page.items.iter().map(difference_bytes).sum());
            if left == 0 || room == 0 {
                break;
            }
            drop(view);
            tokio::task::yield_now().await;
            view = self.core.view();
            let step = DiffOp { resume: page.next.take(), limit: left, bytes_max: room, ..op.clone() };
            let step = self.core.read_despite_damage(context, || diff(&view, &step)).await?;
            page.items.extend(step.items);
            page.next = step.next;
        }
        Ok(Answer::new(header, page))
    }

    /// Carries out a plan atomically, at one revision.
    ///
    /// # Errors
    /// `ChangedMeanwhile` if its keys have changed since the plan was made.
    pub async fn carry_out(
        self,
        context: &Context,
        plan: &ChangePlan,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<RevertReply>, Failure> {
        if let Some(key) = plan.missing_values.first() {
            let problem = format!(
                "{} is secret, and its source has no value for it: read the source with a full right, or exclude the key",
                String::from_utf8_lossy(key)
            );
            return Err(Rejection::invalid("items", problem).into());
        }
        let reverts = plan.to_reverts();
        let changes = reverts.iter().flat_map(|revert| &revert.changes);
        let sizes = changes.filter_map(|change| Some(change.key.len() + change.value.as_ref()?.0.len()));
        let _growth = match sizes.reduce(|sum, bytes| sum + bytes) {
            Some(bytes) => Some(self.service.disk().admit_growth(bytes as u64, context.timeout).await?),
            None => None,
        };
        let command =
            <[Revert; 1]>::try_from(reverts).map_or_else(Command::Reverts, |[revert]| Command::Revert(revert));
        let Answer { header, body, replayed } = self.core.propose(context, command, idempotency).await?;
        match body {
            Reply::Reverted { written, deleted, revision } => {
                Ok(Answer { header, body: RevertReply { written, deleted, revision }, replayed })
            }
            other => Err(Failure::Fault(format!("a revert was answered with {other:?}"))),
        }
    }

    /// Discards the history before `target`. Returns the compacted revision.
    pub async fn compact(self, context: &Context, target: CompactTarget) -> Result<Answer<Revision>, Failure> {
        let view = self.core.view();
        let (current, compacted) = (view.revision(), view.compacted_revision());
        let revision = match target {
            CompactTarget::Revision(revision) => revision,
            CompactTarget::KeepRevisions(keep) => current.saturating_sub(keep),
            CompactTarget::KeepAge(age) => {
                // Elapsed time stands still while nothing is written, as when the store is full.
                let now_ms = view.time_at(self.core.estimate_elapsed_ms()).elapsed_ms;
                view.revision_reached_by(now_ms.saturating_sub(to_millis(age))).unwrap_or(compacted)
            }
        };
        // Keeping more history than exists is a no-op. Only an explicit revision can be an error.
        if revision <= compacted && !matches!(target, CompactTarget::Revision(_)) {
            view.require_access(&context.caller, &Command::Compact { revision })?;
            return Ok(Answer::new(self.core.header_at(current), compacted));
        }
        let answer = self.core.propose(context, Command::Compact { revision }, None).await?;
        match answer.body {
            Reply::Compact { compacted_revision, .. } => Ok(Answer::new(answer.header, compacted_revision)),
            other => Err(Failure::Fault(format!("a compaction was answered with {other:?}"))),
        }
    }

    /// The oldest revision whose state can still be read here.
    #[must_use]
    pub fn compacted_revision(self) -> Revision {
        self.core.view().compacted_revision()
    }
}

fn len_as_u64<T>(items: &[T]) -> u64 {
    u64::try_from(items.len()).unwrap_or(u64::MAX)
}

fn difference_bytes(difference: &Difference) -> usize {
    let states = [&difference.before, &difference.after];
    states.into_iter().flatten().map(|kv| kv.key.len() + kv.value.len()).sum()
}
