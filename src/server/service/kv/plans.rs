//! Plans an apply or an undo as reverts, which carry their values and fail if their ranges have changed since the plan.
//!
//! Invariants: a plan reads at one revision and changes nothing. Its memory is bounded by the limits of a revert.

use super::exclusions::{build_reverts, list_compared_ranges};
use super::history::{PlanSize, STALE_READ, is_attached_to_lease};
use crate::machine::View;
use crate::model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX, Scope};
use crate::model::{
    Caller, ChangesOp, DeleteReason, DiffOp, Difference, Failure, HistoryItem, HistoryOp, KeyPattern, KeyRange,
    KeyValue, ListOp, Need, Rejection, Revert, Reverted, Revision, Stamp, limits,
};
use crate::schema::scalars::is_type_hint;
use crate::service::{Answer, Context, Past, ReadOptions};
use bytes::Bytes;
use std::collections::BTreeMap;

/// A value and its content type.
pub(crate) type TypedValue = (Bytes, Option<String>);

/// A request to make the keys under a prefix equal to `items`.
#[derive(Debug)]
pub(crate) struct ApplyOp {
    pub(crate) prefix: Bytes,
    pub(crate) items: BTreeMap<Bytes, TypedValue>,
    /// Keys that are neither written nor deleted.
    pub(crate) exclude: Vec<KeyPattern>,
    pub(crate) keeps_extra: bool,
    /// Keys on leases are treated like any other.
    pub(crate) includes_leased: bool,
    /// Another prefix, whose keys are deleted in the same revision.
    pub(crate) delete_prefix: Option<Bytes>,
    /// The schema that the prefix gets in the same revision.
    pub(crate) schema: Option<Bytes>,
    /// The revision to plan at. `None` uses the current one.
    pub(crate) seen: Option<Revision>,
}

#[derive(Debug)]
pub(crate) struct PlannedChange {
    pub(crate) key: Bytes,
    /// Once the plan holds too many bytes of former values, the others have only their size. So has a lost one.
    pub(crate) before: Option<KeyValue>,
    pub(crate) after: Option<TypedValue>,
    /// The revision that wrote the older of the two values, if one is stored.
    pub(crate) written_at: Option<Revision>,
}

impl PlannedChange {
    fn new(key: Bytes, before: Option<KeyValue>, after: Option<TypedValue>) -> Self {
        Self { key, written_at: before.as_ref().map(|kv| kv.mod_revision), before, after }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ChangePlan {
    pub(crate) seen: Revision,
    /// In key order.
    pub(crate) changes: Vec<PlannedChange>,
    pub(crate) unchanged: u64,
    pub(crate) excluded: u64,
    /// Keys that differ, but are attached to leases.
    pub(crate) left_alone: u64,
    /// Those of them for which an apply has another value.
    pub(crate) blocked_keys: Vec<Bytes>,
    /// The patterns of `exclude` that have matched no key.
    pub(crate) unused_patterns: Vec<KeyPattern>,
    /// The ranges that must not have changed since `seen`, in key order.
    ranges: Vec<KeyRange>,
    includes_leased: bool,
    size: PlanSize,
    former_bytes: usize,
}

/// A key that an apply may overwrite.
#[derive(Default)]
struct Stored {
    entry: Option<KeyValue>,
    is_lost: bool,
}

impl Stored {
    fn read(view: &View, caller: &Caller, key: &Bytes, seen: Revision) -> Result<Self, Failure> {
        match view.get(caller, key, seen) {
            Err(failure) if failure.is_value_lost() => {
                Ok(Self { entry: Some(view.find_lost_entry(key, seen).ok_or(failure)?), is_lost: true })
            }
            entry => Ok(Self { entry: entry?, is_lost: false }),
        }
    }
}

fn has_wanted_type(stored: &KeyValue, wanted: Option<&str>) -> bool {
    let is_hint = |content_type| is_type_hint(content_type, &stored.value);
    match (stored.content_type.as_deref(), wanted) {
        // Most sources have no content types, so leaving one out is no reason to write a key.
        (stored, None) => !stored.is_some_and(is_hint),
        // `get --tree` prints JSON as a string if that is the only way to keep its bytes.
        (Some("application/json"), Some(wanted)) if is_hint(wanted) => true,
        (stored, wanted) => stored == wanted,
    }
}

impl ChangePlan {
    fn add_change(&mut self, mut change: PlannedChange) {
        if !self.size.add_change(&change.key, change.after.as_ref().map(|(value, _)| value)) {
            return;
        }
        if let Some(before) = &mut change.before {
            self.former_bytes += before.value.len();
            if self.former_bytes > limits::REVERT_BYTES_MAX {
                before.value = Bytes::new();
            }
        }
        self.changes.push(change);
    }

    /// Plans one key of an apply.
    fn add_key(&mut self, op: &ApplyOp, key: Bytes, stored: Stored, wanted: Option<TypedValue>) {
        let Stored { entry: stored, is_lost } = stored;
        let is_same = stored.as_ref().zip(wanted.as_ref()).is_some_and(|(stored, (value, content_type))| {
            !is_lost && stored.value == value && has_wanted_type(stored, content_type.as_deref())
        });
        if op.exclude.iter().any(|pattern| pattern.matches(&key)) {
            self.excluded += 1;
            self.unused_patterns.retain(|pattern| !pattern.matches(&key));
        } else if is_same || (wanted.is_none() && op.keeps_extra && key.starts_with(&op.prefix)) {
            self.unchanged += 1;
        } else if !op.includes_leased && stored.as_ref().is_some_and(|stored| stored.lease != 0) {
            self.left_alone += 1;
            self.blocked_keys.extend(wanted.map(|_| key));
        } else {
            self.add_change(PlannedChange::new(key, stored, wanted));
        }
    }

    pub(crate) fn to_reverts(&self) -> Vec<Revert> {
        let changes =
            self.changes.iter().map(|change| Reverted { key: change.key.clone(), value: change.after.clone() });
        build_reverts(&self.ranges, changes, self.seen, self.includes_leased)
    }
}

impl Past<'_> {
    /// # Errors
    /// `TooManyOps` or `TooLarge` if more would change than in one revert.
    pub(crate) async fn plan_apply(self, context: &Context, mut op: ApplyOp) -> Result<Answer<ChangePlan>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let seen = op.seen.unwrap_or(view.revision());
        let mut plan = ChangePlan {
            seen,
            includes_leased: op.includes_leased,
            unused_patterns: op.exclude.clone(),
            ..ChangePlan::default()
        };
        let ranges: Vec<_> = op.delete_prefix.iter().chain([&op.prefix]).cloned().map(KeyRange::prefix).collect();
        let mut schema_range = None;
        if let Some(schema) = op.schema.take() {
            let key = Scope(op.prefix.clone()).to_schema_key();
            let stored = Stored::read(&view, &context.caller, &key, seen)?.entry;
            // An unchanged schema is left out, so that it needs no right to write.
            if stored.as_ref().is_none_or(|stored| stored.value != schema) {
                schema_range = Some(KeyRange::key(key.clone()));
                plan.add_change(PlannedChange::new(key, stored, Some((schema, Some("application/json".to_owned())))));
            } else if let Some(revision) = view.find_last_change(&key).filter(|revision| *revision > seen) {
                return Err(Rejection::ChangedMeanwhile { key, revision }.into());
            }
        }
        drop(view);
        for range in &ranges {
            let mut list =
                ListOp { revision: seen, ..ListOp::at_latest_revision(range.clone(), limits::LIST_PAGE_DEFAULT) };
            loop {
                let page = match self.service.kv().list(context, STALE_READ, list.clone()).await {
                    // One lost value fails its whole page, so read the remaining values one by one.
                    Err(failure) if failure.is_value_lost() && !list.keys_only => {
                        list.keys_only = true;
                        continue;
                    }
                    page => page?.body,
                };
                for entry in page.items {
                    let key = entry.key.clone();
                    let stored = if list.keys_only {
                        let read = |view: &View| Stored::read(view, &context.caller, &key, seen);
                        self.core.read(context, STALE_READ, read).await?.body
                    } else {
                        Stored { entry: Some(entry), is_lost: false }
                    };
                    let wanted = op.items.remove(&key);
                    plan.add_key(&op, key, stored, wanted);
                }
                list.resume = page.next;
                if list.resume.is_none() {
                    break;
                }
                tokio::task::yield_now().await;
            }
        }
        for (key, wanted) in std::mem::take(&mut op.items) {
            plan.add_key(&op, key, Stored::default(), Some(wanted));
        }
        plan.size.check()?;
        plan.changes.sort_by(|one, other| one.key.cmp(&other.key));
        let view = self.core.view();
        let compared = ranges.iter().flat_map(|range| list_compared_ranges(&view, range, &op.exclude, seen));
        plan.ranges = compared.chain(schema_range).collect();
        plan.ranges.sort();
        Ok(Answer::new(header, plan))
    }

    /// Returns when and by whom a version was written, unless it has been compacted or lost. It checks no rights.
    pub(crate) fn find_stamp(self, KeyValue { key, mod_revision, .. }: &KeyValue) -> Option<Stamp> {
        let op = HistoryOp { key: key.clone(), limit: 1, before: Some(mod_revision + 1), keys_only: true };
        let (HistoryItem::Put(_, stamp) | HistoryItem::Delete { stamp, .. }) =
            self.core.view().history(&Caller::System, &op).ok()??.items.pop()?;
        Some(stamp)
    }

    /// Returns the newest revision that changed a prefix or one of its schemas, other than through leases.
    pub(crate) async fn find_newest_change(self, context: &Context, prefix: Bytes) -> Result<Revision, Failure> {
        let schemas = KeyRange::prefix([SCHEMA_PREFIX.as_bytes(), &prefix].concat());
        let of_keys = self.find_newest_change_in(context, KeyRange::prefix(prefix)).await?;
        // A caller who may read a prefix may read its schemas, but only one at a time.
        let of_schemas = self.find_newest_change_in(&Context::system(context.timeout), schemas).await?;
        of_keys.max(of_schemas).ok_or_else(|| {
            let problem = "the history has no change under this prefix".to_owned();
            Rejection::invalid("prefix", problem).into()
        })
    }

    async fn find_newest_change_in(self, context: &Context, range: KeyRange) -> Result<Option<Revision>, Failure> {
        let mut op = ChangesOp { range, before: None, limit: limits::HISTORY_PAGE_MAX, keys_only: true };
        loop {
            let page = self.list_changes(context, ReadOptions::default(), op.clone()).await?.body;
            let newest = page.items.iter().find_map(|changed| match &changed.item {
                HistoryItem::Put(kv, _) => (kv.lease == 0).then_some(kv.mod_revision),
                HistoryItem::Delete { revision, reason, .. } => (*reason == DeleteReason::Deleted).then_some(*revision),
            });
            if newest.is_some() || page.next.is_none() {
                return Ok(newest);
            }
            op.before = page.next;
        }
    }

    /// Plans the reverse of what a revision did under `prefix`. The caller needs rights only for the keys that it changed.
    pub(crate) async fn plan_undo(
        self,
        context: &Context,
        revision: Revision,
        prefix: Bytes,
    ) -> Result<Answer<ChangePlan>, Failure> {
        let range = KeyRange::prefix(prefix.clone());
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        // This refusal names no key that the caller may not read.
        let may_read_all = view.require_access(&context.caller, &Need::Read(range.clone()));
        drop(view);
        let system = Context::new(Caller::System, context.timeout);
        let (limit, bytes_max) = (limits::LIST_PAGE_DEFAULT, limits::LIST_PAGE_BYTES_MAX);
        let mut plan = ChangePlan { seen: revision, ..ChangePlan::default() };
        // Rules are hidden from `range`, but old data may not fit the schema that was set with the new.
        let rules = [SCHEMA_PREFIX, SECRET_PREFIX].map(|rules| KeyRange::prefix([rules.as_bytes(), &prefix].concat()));
        for searched in [range].into_iter().chain(rules) {
            let mut diff = DiffOp { range: searched, from: revision, to: revision - 1, resume: None, limit, bytes_max };
            loop {
                let page = self.diff_with(&system, STALE_READ, diff.clone(), View::diff_for_overwrite).await?.body;
                let view = self.core.view();
                for difference in page.items {
                    let key = KeyRange::key(difference.key.clone());
                    context.audit_read(&key);
                    view.require_access(&context.caller, &Need::Read(key)).or_else(|_| may_read_all.clone())?;
                    if is_attached_to_lease(&difference) {
                        plan.left_alone += 1;
                    } else {
                        let Difference { key, before, after, .. } = difference;
                        let written_at = after.as_ref().or(before.as_ref()).map(|kv| kv.mod_revision);
                        let after = after.map(|kv| (kv.value, kv.content_type));
                        plan.add_change(PlannedChange { key, before, after, written_at });
                    }
                }
                diff.resume = page.next;
                if diff.resume.is_none() {
                    break;
                }
            }
        }
        plan.changes.sort_by(|one, other| one.key.cmp(&other.key));
        plan.size.check()?;
        let ranges = plan.changes.iter().map(|change| KeyRange::key(change.key.clone())).collect();
        Ok(Answer::new(header, ChangePlan { ranges, ..plan }))
    }
}
