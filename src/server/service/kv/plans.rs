//! Plans an apply, a revert or an undo. It reads both sides, asks the `planner` about each key, and turns the result into
//! reverts, which carry their values and fail if their ranges have changed since the plan.
//!
//! Invariants: a plan reads at one revision and changes nothing. Its memory is bounded by the limits of a revert. A
//! secret value that it writes is marked by the same revision. It never has a value that is hidden from its caller.

use super::exclusions::{build_reverts, list_compared_ranges};
use super::history::STALE_READ;
use super::planner::{Action, KeyState, Planner};
use crate::core::Core;
use crate::{Answer, Context, Past, ReadOptions, Secrets};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tenure_machine::View;
use tenure_model::failure::TooMany;
use tenure_model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX, Scope};
use tenure_model::{
    Caller, ChangesOp, DeleteReason, DiffOp, DiffPage, Difference, Failure, HIDDEN_PREFIX, HistoryItem, HistoryOp,
    KeyPattern, KeyRange, KeyValue, ListOp, Need, Rejection, Revert, Reverted, Revision, Stamp, limits,
};

/// A value and its content type.
type TypedValue = (Bytes, Option<String>);

/// What an apply wants a key to be.
#[derive(Debug)]
pub struct ApplyItem {
    /// `None` if the source has masked it, or if the key has a lease there.
    pub value: Option<Bytes>,
    pub content_type: Option<String>,
    pub has_lease: bool,
    pub is_secret: bool,
    pub is_promoted: bool,
}

/// A request to make the keys under a prefix equal to `items`.
#[derive(Debug)]
pub struct ApplyOp {
    pub prefix: Bytes,
    pub items: BTreeMap<Bytes, ApplyItem>,
    pub planner: Planner,
    /// Another prefix, whose keys are deleted in the same revision.
    pub delete_prefix: Option<Bytes>,
    /// The schema that the prefix gets in the same revision.
    pub schema: Option<Bytes>,
    /// The revision to plan at. `None` uses the current one.
    pub seen: Option<Revision>,
}

/// A request to revert a range of keys to an earlier revision.
#[derive(Debug, Clone)]
pub struct RevertOp {
    pub range: KeyRange,
    pub to: Revision,
    /// The revision that the caller last saw. The revert is refused if the range has changed since. `None` uses the
    /// current one.
    pub seen: Option<Revision>,
    pub planner: Planner,
}

#[derive(Debug, Default)]
pub struct PlannedChange {
    pub key: Bytes,
    /// Once the plan holds too many bytes of former values, the others have only their size. So has a lost one.
    pub before: Option<KeyValue>,
    pub after: Option<TypedValue>,
    /// The revision that wrote the older of the two values, if one is stored.
    pub written_at: Option<Revision>,
    /// The write or deletion that this change takes back. An apply leaves it to `Past::find_stamp`.
    pub undone: Option<(Revision, Stamp)>,
    /// The key may already have this value, because one of the two is masked for the caller.
    pub is_uncompared: bool,
}

impl PlannedChange {
    fn new(key: Bytes, before: Option<KeyValue>, after: Option<TypedValue>) -> Self {
        Self { key, written_at: before.as_ref().map(|kv| kv.mod_revision), before, after, ..Self::default() }
    }
}

/// The size of a plan. It goes on counting beyond the limits, so that the error reports the real size.
#[derive(Debug, Default)]
struct PlanSize {
    keys: usize,
    bytes: usize,
}

impl PlanSize {
    fn check(&self) -> Result<(), Rejection> {
        if self.keys > limits::REVERT_KEYS_MAX {
            let (count, limit) = (self.keys as u64, limits::REVERT_KEYS_MAX as u64);
            return Err(Rejection::TooManyOps { what: TooMany::Keys, count, limit });
        }
        if self.bytes > limits::REVERT_BYTES_MAX {
            return Err(Rejection::TooLarge { bytes: self.bytes as u64, limit: limits::REVERT_BYTES_MAX as u64 });
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
pub struct ChangePlan {
    pub seen: Revision,
    /// In key order.
    pub changes: Vec<PlannedChange>,
    pub unchanged: u64,
    pub excluded: u64,
    /// Keys that differ, but are attached to leases.
    pub left_alone: u64,
    /// Those of them that have a lease on only one side of an apply.
    pub blocked_keys: Vec<Bytes>,
    /// At most `REVERT_KEYS_MAX` of them.
    pub skipped_secrets: Vec<Bytes>,
    /// Those of them that an apply has an item for, but that are not stored.
    pub missing_secrets: Vec<Bytes>,
    /// The items to write that have no value, in key order. Such a plan has empty values for them, and can only be shown.
    pub missing_values: Vec<Bytes>,
    /// The patterns of `exclude` that have matched no key.
    pub unused_patterns: Vec<KeyPattern>,
    /// The ranges that must not have changed since `seen`, in key order.
    ranges: Vec<KeyRange>,
    /// The keys that must be secret afterwards.
    secret_keys: Vec<Bytes>,
    /// The new marks among `changes`, in key order. They are planned at the newest revision, and not at `seen`.
    marks: Vec<Revert>,
    includes_leased: bool,
    size: PlanSize,
    former_bytes: usize,
}

/// Reads a key that an apply may overwrite. A lost value has only its size, and a hidden one is masked.
fn read_stored(
    core: &Core,
    view: &View,
    caller: &Caller,
    key: &Bytes,
    seen: Revision,
) -> Result<Option<KeyValue>, Failure> {
    match core.mask_view(view, caller).get(key, seen) {
        Err(failure) if failure.is_value_lost() => Ok(Some(view.find_lost_entry(key, seen).ok_or(failure)?)),
        entry => entry,
    }
}

fn to_state<'a>(secrets: &mut Secrets, entry: Option<&'a KeyValue>) -> Option<KeyState<'a>> {
    entry.map(|entry| {
        KeyState::from_entry(entry, entry.is_masked() || secrets.contains_version(&entry.key, entry.mod_revision))
    })
}

fn to_diff_op(range: KeyRange, from: Revision, to: Revision) -> DiffOp {
    DiffOp { range, from, to, resume: None, limit: limits::LIST_PAGE_DEFAULT, bytes_max: limits::LIST_PAGE_BYTES_MAX }
}

impl ChangePlan {
    fn new(planner: &Planner, seen: Revision) -> Self {
        Self {
            seen,
            includes_leased: planner.includes_leased,
            unused_patterns: planner.exclude.clone(),
            ..Self::default()
        }
    }

    fn add_change(&mut self, mut change: PlannedChange) {
        self.size.keys += 1;
        self.size.bytes += change.key.len() + change.after.as_ref().map_or(0, |(value, _)| value.len());
        if self.size.check().is_err() {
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

    /// Makes the change, or records why it is left out.
    fn add_action(&mut self, action: Action, change: PlannedChange) {
        match action {
            Action::Write | Action::Delete => self.add_change(change),
            Action::Keep => self.unchanged += 1,
            Action::Exclude => {
                self.excluded += 1;
                self.unused_patterns.retain(|pattern| !pattern.matches(&change.key));
            }
            Action::SkipLeased => self.left_alone += 1,
            Action::SkipSecret if self.skipped_secrets.len() == limits::REVERT_KEYS_MAX => {}
            Action::SkipSecret => self.skipped_secrets.push(Bytes::copy_from_slice(&change.key)),
        }
    }

    /// Plans one key of an apply.
    fn add_item(
        &mut self,
        planner: &Planner,
        secrets: &mut Secrets,
        key: Bytes,
        stored: Option<KeyValue>,
        item: Option<ApplyItem>,
    ) {
        let current = to_state(secrets, stored.as_ref());
        let wanted = item.as_ref().map(|item| KeyState {
            value: item.value.as_deref(),
            content_type: item.content_type.as_deref(),
            has_lease: item.has_lease,
            // A key that is not stored yet may be secret here too.
            is_secret: item.is_secret || (item.is_promoted && stored.is_none() && secrets.contains(&key)),
            is_promoted: item.is_promoted,
        });
        let action = planner.choose_action(&key, current, wanted);
        let is_missing = action == Action::Write && wanted.is_some_and(|wanted| wanted.value.is_none());
        match (action, current, wanted) {
            (Action::Write | Action::Keep, _, Some(wanted)) if wanted.is_secret => self.secret_keys.push(key.clone()),
            (Action::SkipSecret, None, _) if self.missing_secrets.len() < limits::REVERT_KEYS_MAX => {
                self.missing_secrets.push(key.clone());
            }
            (Action::SkipLeased, None, _) => return,
            (Action::SkipLeased, Some(current), Some(wanted)) if current.has_lease != wanted.has_lease => {
                self.blocked_keys.push(key.clone());
            }
            _ => {}
        }
        self.missing_values.extend(is_missing.then(|| key.clone()));
        let is_uncompared = is_missing || (item.is_some() && stored.as_ref().is_some_and(KeyValue::is_masked));
        let after = item.map(|item| (item.value.unwrap_or_default(), item.content_type));
        self.add_action(action, PlannedChange { is_uncompared, ..PlannedChange::new(key, stored, after) });
    }

    /// Plans one key of a revert or an undo. Only a caller who may see a secret may bring it back.
    fn add_difference(
        &mut self,
        planner: &Planner,
        secrets: &mut Secrets,
        difference: Difference,
    ) -> Result<(), Rejection> {
        let Difference { key, before, after, revision, stamp } = difference;
        let (current, wanted) = (to_state(secrets, before.as_ref()), to_state(secrets, after.as_ref()));
        let action = planner.choose_action(&key, current, wanted);
        if action == Action::Write && after.as_ref().is_some_and(KeyValue::is_masked) {
            return Err(Rejection::secret_hidden(&key));
        }
        if action == Action::Write && wanted.is_some_and(|wanted| wanted.is_secret) && self.size.check().is_ok() {
            self.secret_keys.push(key.clone());
        }
        let written_at = before.iter().chain(&after).map(|kv| kv.mod_revision).min();
        let (after, undone) = (after.map(|kv| (kv.value, kv.content_type)), Some((revision, stamp)));
        self.add_action(action, PlannedChange { key, before, after, written_at, undone, is_uncompared: false });
        Ok(())
    }

    /// Notes the scope's secret keys, so that they get marks if the plan replaces the schema that makes them secret.
    fn keep_secrets_of(&mut self, scope: &Scope, view: &View, secrets: &mut Secrets) {
        let covered = scope.to_range();
        let keys = view.list_keys_changed_after(&covered, 0);
        let live = keys.filter(|key| view.find_create_revision(key).is_some()).take(limits::CHECKED_KEYS_MAX);
        self.secret_keys.extend(live.filter(|key| secrets.contains_version(key, Revision::MAX)));
    }

    /// Adds the marks that the plan's secrets lack, puts the changes in order, and checks the limits.
    fn finish(&mut self, mut secrets: Secrets, newest: Revision) -> Result<(), Rejection> {
        for PlannedChange { key, after, .. } in &self.changes {
            secrets.plan_rule(key, after.as_ref().map(|(value, _)| &value[..]));
        }
        let deleted: BTreeSet<_> = self.changes.iter().filter(|it| it.after.is_none()).map(|it| &it.key).collect();
        self.secret_keys.retain(|key| !deleted.contains(key));
        for key in secrets.plan_marks(&std::mem::take(&mut self.secret_keys)) {
            let (range, value) = (KeyRange::key(key.clone()), Some((Bytes::new(), None)));
            self.add_change(PlannedChange::new(key.clone(), None, value.clone()));
            self.marks.push(Revert { range, seen: newest, leased: false, changes: vec![Reverted { key, value }] });
        }
        self.changes.sort_by(|one, other| one.key.cmp(&other.key));
        self.ranges.sort();
        self.missing_values.sort();
        self.size.check()
    }

    pub(crate) fn to_reverts(&self) -> Vec<Revert> {
        let is_mark = |key: &Bytes| self.marks.binary_search_by(|mark| mark.range.start.cmp(key)).is_ok();
        let changes = self.changes.iter().filter(|change| !is_mark(&change.key));
        let changes = changes.map(|change| Reverted { key: change.key.clone(), value: change.after.clone() });
        if self.marks.is_empty() {
            return build_reverts(&self.ranges, changes, self.seen, self.includes_leased);
        }
        // A range must not overlap those of the marks, which are hidden keys.
        let mut ranges: Vec<_> = self.ranges.iter().flat_map(KeyRange::visible_parts).collect();
        ranges.sort();
        let mut reverts = build_reverts(&ranges, changes, self.seen, self.includes_leased);
        reverts.extend(self.marks.iter().cloned());
        reverts.sort_by(|one, other| one.range.cmp(&other.range));
        reverts
    }
}

impl Past<'_> {
    /// # Errors
    /// `TooManyOps` or `TooLarge` if more would change than in one revert.
    pub async fn plan_apply(self, context: &Context, mut op: ApplyOp) -> Result<Answer<ChangePlan>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let seen = op.seen.unwrap_or(view.revision());
        let mut plan = ChangePlan::new(&op.planner, seen);
        let ranges: Vec<_> = op.delete_prefix.iter().chain([&op.prefix]).cloned().map(KeyRange::prefix).collect();
        if let Some(schema) = op.schema.take() {
            let key = Scope(op.prefix.clone()).to_schema_key();
            let stored = read_stored(self.core, &view, &context.caller, &key, seen)?;
            // An unchanged schema is left out, so that it needs no right to write.
            if stored.as_ref().is_none_or(|stored| stored.value != schema) {
                plan.ranges.push(KeyRange::key(key.clone()));
                plan.keep_secrets_of(&Scope(op.prefix.clone()), &view, &mut self.service.rules().find_secrets());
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
                let mut secrets = self.service.rules().find_secrets();
                for entry in page.items {
                    let key = entry.key.clone();
                    let stored = if list.keys_only {
                        let read = |view: &View| read_stored(self.core, view, &context.caller, &key, seen);
                        self.core.read(context, STALE_READ, read).await?.body
                    } else {
                        Some(entry)
                    };
                    let item = op.items.remove(&key);
                    plan.add_item(&op.planner, &mut secrets, key, stored, item);
                }
                list.resume = page.next;
                if list.resume.is_none() {
                    break;
                }
                drop(secrets);
                tokio::task::yield_now().await;
            }
        }
        let (view, mut secrets) = (self.core.view(), self.service.rules().find_secrets());
        for (key, item) in op.items {
            plan.add_item(&op.planner, &mut secrets, key, None, Some(item));
        }
        plan.ranges
            .extend(ranges.iter().flat_map(|range| list_compared_ranges(&view, range, &op.planner.exclude, seen)));
        plan.finish(secrets, view.revision())?;
        Ok(Answer::new(header, plan))
    }

    /// Works out what a revert would change.
    ///
    /// # Errors
    /// `TooManyOps` or `TooLarge` if that is more than one revert may change.
    pub async fn plan_revert(self, context: &Context, op: RevertOp) -> Result<Answer<ChangePlan>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let mut plan = ChangePlan::new(&op.planner, op.seen.unwrap_or(view.revision()));
        drop(view);
        let diff = to_diff_op(op.range.clone(), plan.seen, op.to);
        let read = |view: &View, op: &DiffOp| self.core.mask_view(view, &context.caller).diff(op, true);
        self.visit_differences(context, diff, read, |secrets, difference| {
            plan.add_difference(&op.planner, secrets, difference)
        })
        .await?;
        let view = self.core.view();
        plan.ranges = list_compared_ranges(&view, &op.range, &op.planner.exclude, plan.seen);
        plan.finish(self.service.rules().find_secrets(), view.revision())?;
        Ok(Answer::new(header, plan))
    }

    async fn visit_differences(
        self,
        context: &Context,
        mut diff: DiffOp,
        read: impl Fn(&View, &DiffOp) -> Result<DiffPage, Failure>,
        mut visit: impl FnMut(&mut Secrets, Difference) -> Result<(), Rejection>,
    ) -> Result<(), Failure> {
        loop {
            let page = self.diff_with(context, STALE_READ, diff.clone(), &read).await?.body;
            let mut secrets = self.service.rules().find_secrets();
            page.items.into_iter().try_for_each(|difference| visit(&mut secrets, difference))?;
            diff.resume = page.next;
            if diff.resume.is_none() {
                return Ok(());
            }
        }
    }

    /// Returns when and by whom a version was written, unless it has been compacted or lost. It checks no rights.
    pub fn find_stamp(self, KeyValue { key, mod_revision, .. }: &KeyValue) -> Option<Stamp> {
        let op = HistoryOp { key: key.clone(), limit: 1, before: Some(mod_revision + 1), keys_only: true };
        let (HistoryItem::Put(_, stamp) | HistoryItem::Delete { stamp, .. }) =
            self.core.view().history(&Caller::System, &op).ok()??.items.pop()?;
        Some(stamp)
    }

    /// Returns the newest revision that changed a prefix or one of its schemas, other than through leases.
    pub async fn find_newest_change(self, context: &Context, prefix: Bytes) -> Result<Revision, Failure> {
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
    pub async fn plan_undo(
        self,
        context: &Context,
        revision: Revision,
        prefix: Bytes,
        planner: &Planner,
    ) -> Result<Answer<ChangePlan>, Failure> {
        let range = KeyRange::prefix(prefix.clone());
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        // This refusal names no key that the caller may not read.
        let range_access = view.require_access(&context.caller, &Need::ReadMasked(range.clone()));
        drop(view);
        let system = Context::new(Caller::System, context.timeout);
        let mut plan = ChangePlan::new(planner, revision);
        // Rules are hidden from `range`, but old data may not fit the schema that was set with the new.
        let rules = [SCHEMA_PREFIX, SECRET_PREFIX].map(|rules| KeyRange::prefix([rules.as_bytes(), &prefix].concat()));
        let read = |view: &View, op: &DiffOp| self.core.mask_view(view, &context.caller).diff_unchecked(op);
        let mut has_changed_values = false;
        // The rules come last, so that it is known by then whether the revision has changed values too.
        for searched in [range].into_iter().chain(rules) {
            self.visit_differences(
                &system,
                to_diff_op(searched, revision, revision - 1),
                read,
                |secrets, difference| {
                    has_changed_values |= !difference.key.starts_with(HIDDEN_PREFIX);
                    // Undoing a change of values must not unmask a secret. So keep the marks that the revision added,
                    // and mark the keys that are secret only through a schema that it set.
                    if has_changed_values
                        && difference.after.is_none()
                        && difference.key.starts_with(SECRET_PREFIX.as_bytes())
                    {
                        return Ok(());
                    }
                    let (view, key) = (self.core.view(), KeyRange::key(difference.key.clone()));
                    context.audit_read(&key);
                    view.require_access(&context.caller, &Need::ReadMasked(key)).or_else(|_| range_access.clone())?;
                    if let Some(scope) = Scope::from_schema_key(&difference.key).filter(|_| has_changed_values) {
                        plan.keep_secrets_of(&scope, &view, secrets);
                    }
                    plan.add_difference(planner, secrets, difference)
                },
            )
            .await?;
        }
        plan.ranges = plan.changes.iter().map(|change| KeyRange::key(change.key.clone())).collect();
        plan.finish(self.service.rules().find_secrets(), self.core.view().revision())?;
        Ok(Answer::new(header, plan))
    }
}
