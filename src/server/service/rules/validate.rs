//! Judges the state that a write would leave: the rules that it sets, and the keys under each schema that it touches.
//! Only the violations that it adds count, unless it sets that schema.
//!
//! Invariants: validation runs off the async workers, and each namespace runs one at a time. A violation quotes a value
//! only if the caller may read it, and it is secret neither before nor after the write. A dry run and a plan are judged
//! without the stored values that their caller may read only masked.
//!
//! This module must not know how the write is proposed.

use super::cache::{PassedKeys, SchemaCache};
use super::masking::HiddenSecrets;
use super::secrets::Secrets;
use crate::cluster::memory_pools::explain_oversized_tree;
use crate::core::Core;
use crate::{ChangePlan, Context, Rules};
use bytes::Bytes;
use std::cell::Cell;
use std::sync::Arc;
use tenure_machine::{DryRunOutcome, Mask, Preview, View};
use tenure_model::Violations;
use tenure_model::key::rules::{SECRET_PREFIX, Scope};
use tenure_model::limits::memory_shares::SCHEMA_CHECK_BYTES;
use tenure_model::limits::{SCHEMAS_MAX, SCHEMAS_PER_WRITE_MAX, SECRET_PATTERNS_MAX};
use tenure_model::log::{Command, Proposal};
use tenure_model::{
    Caller, Failure, Fault, HIDDEN_PREFIX, KeyPattern, KeyRange, KeyValue, NamespaceId, Need, Rejection, Revision, Why,
};
use tenure_schema::{PreviousKeys, Schema, ValidKeys, Verdict};

/// A dry run that adds no violation.
pub(crate) struct ValidTrial {
    pub(crate) result: DryRunOutcome,
    pub(crate) seen: Revision,
    pub(super) digest: u128,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Write,
    DryRun,
}

/// Hides the secrets that a write leaves alone and that its caller may read only masked, and those that a plan lacks.
#[derive(Debug)]
struct UnknownValues<'a> {
    /// In key order.
    missing: &'a [Bytes],
    view: &'a View,
    caller: &'a Caller,
    hidden: HiddenSecrets<'a>,
}

impl Mask for UnknownValues<'_> {
    fn hides(&self, key: &[u8], written_at: Revision) -> bool {
        self.missing.binary_search_by(|missing| missing[..].cmp(key)).is_ok()
            || written_at <= self.view.revision()
                && self.hidden.hides(key, written_at)
                && self.view.require_access(self.caller, &Need::ReadMasked(KeyRange::key(key.to_vec()))).is_ok()
    }
}

fn invalid(field: &str, problem: String) -> Failure {
    Rejection::invalid(field, problem).into()
}

struct Validation {
    /// The state before the write.
    view: View,
    namespace: NamespaceId,
    cache: SchemaCache,
    caller: Caller,
    /// The memory that is reserved, and the most that the member can spare.
    reserved_bytes: usize,
    largest_bytes: u64,
    /// The most memory that was asked for and can be had. If that is not reserved, the work starts again with more.
    wanted_bytes: Cell<usize>,
}

impl Validation {
    fn can_use(&self, bytes: usize) -> bool {
        if bytes as u64 <= self.largest_bytes {
            self.wanted_bytes.set(self.wanted_bytes.get().max(bytes));
        }
        bytes <= self.reserved_bytes
    }

    fn reserve(&self, bytes: usize) -> Result<(), Rejection> {
        self.can_use(bytes).then_some(()).ok_or_else(|| explain_oversized_tree(self.largest_bytes))
    }

    /// Returns `None` if `source` is no schema. `kept_bytes` are in use already.
    fn check_entries(
        &self,
        source: &[u8],
        scope: &Scope,
        entries: &[KeyValue],
        kept_bytes: usize,
        read_previous: &dyn Fn() -> Option<PreviousKeys>,
        can_show: &mut dyn FnMut(&Bytes) -> bool,
    ) -> Result<Option<Verdict>, Rejection> {
        let schema_bytes = kept_bytes + self.cache.estimate_compile_bytes(source);
        self.reserve(schema_bytes)?;
        let Ok(schema) = self.cache.compile(source) else { return Ok(None) };
        if let Some(key) = schema.find_tested_masked_key(scope, entries) {
            return Err(Rejection::secret_hidden(key));
        }
        let can_use = |bytes: usize| self.can_use(bytes.saturating_add(schema_bytes));
        let verdict = schema.check_within(&scope.0, entries, read_previous, can_show, &can_use);
        verdict.ok_or_else(|| explain_oversized_tree(self.largest_bytes)).map(Some)
    }

    /// Judges only the values that have changed since the scope last passed. `None` is no verdict.
    fn accept_changed_values(
        &self,
        preview: &Preview,
        scope: &Scope,
        source: &[u8],
        kept_bytes: usize,
        mask: Option<&dyn Mask>,
    ) -> Option<ValidKeys> {
        // The time of a shortened check could tell a caller something about values that it may not read.
        self.view.require_access(&self.caller, &scope.to_range()).ok()?;
        let (schema, passed) = self.cache.find_passed_keys(self.namespace, scope, source)?;
        let changed = preview.read_changed_values(scope, &passed.version, mask)?;
        schema.accept_changed_values(scope, &changed, &passed.keys, &|bytes| {
            self.can_use(bytes.saturating_add(kept_bytes))
        })
    }

    fn check(&self, preview: &Preview, purpose: Purpose, missing: &[Bytes]) -> Result<(), Failure> {
        let Self { view, caller, cache, .. } = self;
        if missing.is_empty() && !view.has_masked_right(caller) {
            return self.check_with(preview, None).map(drop);
        }
        let mask = UnknownValues { missing, view, caller, hidden: HiddenSecrets::new(view, caller, cache) };
        let (Some(masked_key), Purpose::Write) = (self.check_with(preview, Some(&mask))?, purpose) else {
            return Ok(());
        };
        // A write must leave the real values valid too. If it does not, the caller learns no more than that.
        match self.check_with(preview, None) {
            Err(Failure::Rejected(Rejection::SchemaViolation(_))) => Err(Rejection::secret_hidden(&masked_key).into()),
            checked => checked.map(drop),
        }
    }

    /// Returns the first key whose value the mask has kept from being checked.
    fn check_with(&self, preview: &Preview, mask: Option<&dyn Mask>) -> Result<Option<Bytes>, Failure> {
        let mut secrets = Secrets::new(self.view.clone(), self.cache.clone());
        // `secrets` keeps all new schemas until the end.
        let kept_bytes = preview.iter_new_rules().map(|(_, value)| Schema::estimate_compile_bytes(value)).sum();
        self.reserve(kept_bytes)?;
        for (key, value) in preview.iter_new_rules() {
            self.check_rule(preview, key, value)?;
            secrets.plan_rule(key, Some(value));
        }
        let mut can_show = |key: &Bytes| self.can_read(key) && !secrets.contains(key);
        let (mut violations, mut checked, mut masked_key) = (Violations::default(), 0, None);
        let mut count_check = || {
            checked += 1;
            match checked > SCHEMAS_PER_WRITE_MAX {
                true => Err(invalid("keys", format!("one write can touch {SCHEMAS_PER_WRITE_MAX} schemas: split it"))),
                false => Ok(()),
            }
        };
        for scope in preview.list_scopes() {
            let Some(stored) = preview.read_schema(scope)? else { continue };
            let keep_passed = |keys| {
                let passed = PassedKeys { keys, version: preview.identify_scope(scope) };
                self.cache.keep_passed_keys(self.namespace, scope, &stored.value, passed);
            };
            if let Some(keys) = self.accept_changed_values(preview, scope, &stored.value, kept_bytes, mask) {
                count_check()?;
                keep_passed(keys);
                continue;
            }
            let (entries, repaired) = match preview.read_scope(scope, mask) {
                // Lost values would block each other's repair. So a write that replaces nothing else is judged only by
                // its own keys, and the last such write by the whole scope.
                Err(fault) if fault.is_value_lost() => {
                    let written = preview.list_written_keys(scope);
                    if written.iter().any(|key| self.view.find_lost_entry(key, Revision::MAX).is_none()) {
                        return Err(fault.into());
                    }
                    (preview.read_scope_without_lost_values(scope, mask)?, Some(written))
                }
                entries => (entries?, None),
            };
            // A schema may come before its data, and a single key may be deleted. A prefix may not lose required keys.
            if entries.is_empty() && !(scope.is_prefix() && preview.has_written_under(scope)) {
                continue;
            }
            masked_key = masked_key.or_else(|| entries.iter().find(|kv| kv.is_masked()).map(|kv| kv.key.clone()));
            count_check()?;
            let fault = Cell::new(None);
            let read_previous = || self.read_previous(preview, scope, mask).map_err(|it| fault.set(Some(it))).ok()?;
            let found =
                self.check_entries(&stored.value, scope, &entries, kept_bytes, &read_previous, &mut can_show)?;
            fault.take().map_or(Ok(()), Err)?;
            // Before release 0.4.0, anything could be stored under a schema's key. `doctor` names such keys.
            if let Some(Verdict { violations: mut found, valid_keys }) = found {
                valid_keys.filter(|_| repaired.is_none()).into_iter().for_each(keep_passed);
                repaired.iter().for_each(|keys| found.retain_keys(keys));
                violations.append(found);
            }
        }
        if violations.is_empty() { Ok(masked_key) } else { Err(Rejection::SchemaViolation(violations).into()) }
    }

    /// Returns the keys whose violations may stay, or `None` if the write sets the schema, which all keys must match.
    fn read_previous(
        &self,
        preview: &Preview,
        scope: &Scope,
        mask: Option<&dyn Mask>,
    ) -> Result<Option<PreviousKeys>, Fault> {
        let written = preview.list_written_keys(scope);
        if written.contains(&&scope.to_schema_key()) {
            return Ok(None);
        }
        let hidden = HiddenSecrets::new(&self.view, &self.caller, &self.cache);
        let is_hidden = |key: &Bytes| self.view.find_last_change(key).is_some_and(|at| hidden.hides(key, at));
        let is_unreadable = |key: &&Bytes| !self.can_read(key) || is_hidden(key);
        let unreadable_writes = written.into_iter().filter(is_unreadable).cloned().collect();
        Ok(Some(PreviousKeys { entries: self.view.read_scope_without_lost_values(scope, mask)?, unreadable_writes }))
    }

    /// Whether the caller may read the key, at least masked.
    fn can_read(&self, key: &Bytes) -> bool {
        self.view.require_access(&self.caller, &Need::ReadMasked(KeyRange::key(key.clone()))).is_ok()
    }

    fn check_rule(&self, preview: &Preview, key: &[u8], value: &[u8]) -> Result<(), Failure> {
        let too_many = |limit, what, fix| Err(invalid("key", format!("a namespace can have {limit} {what}: {fix}")));
        if let Some(scope) = Scope::from_schema_key(key) {
            if !scope.is_valid() {
                return Err(invalid(
                    "key",
                    "a schema needs a key or a prefix outside _tenure/, such as shop/".to_owned(),
                ));
            }
            if scope.0.contains(&b'*') && !self.view.has_key_with_prefix(&scope.0) {
                let problem =
                    "a schema takes a key or a folder such as shop/, and no pattern: with *, it would check nothing";
                return Err(invalid("key", problem.to_owned()));
            }
            if preview.count_schemas() > SCHEMAS_MAX.max(self.view.list_scopes().len()) {
                return too_many(SCHEMAS_MAX, "schemas", "remove one first");
            }
            self.cache.compile(value).map_err(|why| invalid("schema", why))?;
        } else if let Some(pattern) = key.strip_prefix(SECRET_PREFIX.as_bytes()) {
            if pattern.starts_with(HIDDEN_PREFIX) {
                return Err(invalid("key", "keys below _tenure/ cannot be secret".to_owned()));
            }
            if preview.count_secret_patterns() > SECRET_PATTERNS_MAX.max(self.view.count_secret_patterns()) {
                return too_many(
                    SECRET_PATTERNS_MAX,
                    "secret patterns",
                    "remove one, or mark many keys with one wildcard",
                );
            }
            KeyPattern::parse(pattern).map_err(|why| invalid("key", why))?;
        }
        Ok(())
    }
}

impl Core {
    /// Tries a proposal on the newest state. Only a violation or a bad rule is returned as a rejection; apply's own
    /// rejections are in the trial's result.
    pub(crate) async fn simulate_and_validate(
        &self,
        context: &Context,
        proposal: &Proposal,
        purpose: Purpose,
    ) -> Result<ValidTrial, Failure> {
        let (proposal, elapsed_ms) = (proposal.clone(), self.estimate_elapsed_ms());
        let work = move |validation: &Validation| {
            let (result, preview) = validation.view.preview_proposal(&proposal, elapsed_ms)?;
            validation.check(&preview, purpose, &[])?;
            Ok(ValidTrial { result, seen: validation.view.revision(), digest: preview.digest() })
        };
        self.run_validation(context, work).await
    }

    async fn run_validation<T: Send + 'static>(
        &self,
        context: &Context,
        work: impl Fn(&Validation) -> Result<T, Failure> + Send + Sync + 'static,
    ) -> Result<T, Failure> {
        let run = async {
            let turn = Arc::new(Arc::clone(&self.namespace.share.validation_lock).lock_owned().await);
            let (work, mut reserved_bytes) = (Arc::new(work), SCHEMA_CHECK_BYTES);
            loop {
                let permit = (Arc::clone(&turn), self.schema_cache().checks.take(reserved_bytes).await);
                let (cache, caller) = (self.schema_cache().clone(), context.caller.clone());
                let (largest_bytes, wanted_bytes) = (cache.largest_check_bytes(), Cell::new(0));
                let validation = Validation {
                    view: self.view(),
                    namespace: self.namespace.id,
                    cache,
                    caller,
                    reserved_bytes,
                    largest_bytes,
                    wanted_bytes,
                };
                let work = Arc::clone(&work);
                let attempt = move || {
                    // The thread outlives a cancelled request.
                    let _permit = permit;
                    (work(&validation), validation.wanted_bytes.get())
                };
                let (result, wanted_bytes) = self.parts().tasks.run_blocking(attempt).await?;
                if wanted_bytes <= reserved_bytes {
                    return Some(result);
                }
                // The margin saves attempts if several schemas each need a little more.
                reserved_bytes = wanted_bytes.saturating_add(wanted_bytes / 4);
            }
        };
        let done = tokio::time::timeout(context.timeout, run).await.map_err(|_| Failure::not_proposed(Why::Timeout))?;
        done.unwrap_or_else(|| Err(Failure::Fault("the check of a schema failed unexpectedly".to_owned())))
    }
}

impl Rules<'_> {
    /// Whether the stored keys match their schema. They may not, because the end of a lease is not checked.
    pub async fn is_scope_valid(self, context: &Context, scope: Scope) -> Result<bool, Failure> {
        let work = move |validation: &Validation| {
            let view = &validation.view;
            let (Some(stored), entries) = (view.read_schema(&scope)?, view.read_scope(&scope)?) else {
                return Ok(true);
            };
            let found = validation.check_entries(&stored.value, &scope, &entries, 0, &|| None, &mut |_| false)?;
            Ok(found.is_some_and(|found| entries.is_empty() && !scope.is_prefix() || found.violations.is_empty()))
        };
        self.core.run_validation(context, work).await
    }

    /// Validates a plan without asking for the right to write or for fences. The caller has read the plan's ranges.
    pub async fn validate_plan(self, context: &Context, plan: &ChangePlan) -> Result<(), Failure> {
        let command = Command::Reverts(plan.to_reverts());
        if !self.core.needs_validation(&self.core.view(), &command) {
            return Ok(());
        }
        let missing = plan.missing_values.clone();
        let work = move |validation: &Validation| {
            validation.check(&validation.view.preview_reverts(command.list_reverts())?, Purpose::DryRun, &missing)
        };
        self.core.run_validation(context, work).await
    }
}
