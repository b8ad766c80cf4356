//! Judges the state that a write would leave: the rules that it sets, and the keys under each schema that it touches.
//!
//! Invariants: validation runs off the async workers, and each namespace runs one at a time. A violation quotes a value
//! only if the caller may read it, and it is secret neither before nor after the write.
//!
//! This module must not know how the write is proposed.

use super::cache::SchemaCache;
use super::secrets::Secrets;
use crate::machine::{DryRunOutcome, Preview, View};
use crate::model::Violations;
use crate::model::key::rules::{SECRET_PREFIX, Scope};
use crate::model::limits::memory_shares::SCHEMA_CHECK_BYTES;
use crate::model::limits::{SCHEMAS_MAX, SCHEMAS_PER_WRITE_MAX, SECRET_PATTERNS_MAX};
use crate::model::log::{Command, Proposal};
use crate::model::{Caller, Failure, HIDDEN_PREFIX, KeyPattern, KeyRange, Rejection, Revert, Revision, Why};
use crate::service::core::Core;
use crate::service::{Context, Rules};
use bytes::Bytes;
use std::sync::Arc;

/// A dry run whose result is valid.
pub(in crate::service) struct ValidTrial {
    pub(in crate::service) result: DryRunOutcome,
    pub(in crate::service) seen: Revision,
    pub(super) digest: u128,
}

fn invalid(field: &str, problem: String) -> Failure {
    Rejection::invalid(field, problem).into()
}

struct Validation {
    /// The state before the write.
    view: View,
    cache: SchemaCache,
    caller: Caller,
}

impl Validation {
    fn check(&self, preview: &Preview) -> Result<(), Failure> {
        let mut secrets = Secrets::new(self.view.clone(), self.cache.clone());
        for (key, value) in preview.iter_new_rules() {
            self.check_rule(preview, key, value)?;
            secrets.add_planned_rule(key, value);
        }
        let mut can_show = |key: &Bytes| {
            self.view.require_access(&self.caller, &KeyRange::key(key.clone())).is_ok() && !secrets.contains(key)
        };
        let (mut violations, mut checked) = (Violations::default(), 0);
        for scope in preview.list_scopes() {
            let Some(stored) = preview.read_schema(scope)? else { continue };
            let (entries, repaired) = match preview.read_scope(scope) {
                // Lost values would block each other's repair. So a write that replaces nothing else is judged only by
                // its own keys, and the last such write by the whole scope.
                Err(fault) if fault.is_value_lost() => {
                    let written = preview.list_written_keys(scope);
                    if written.iter().any(|key| self.view.find_lost_entry(key, Revision::MAX).is_none()) {
                        return Err(fault.into());
                    }
                    (preview.read_scope_without_lost_values(scope)?, Some(written))
                }
                entries => (entries?, None),
            };
            // A schema may come before its data, and a single key may be deleted. A prefix may not lose required keys.
            if entries.is_empty() && !(scope.is_prefix() && preview.has_written_under(scope)) {
                continue;
            }
            checked += 1;
            if checked > SCHEMAS_PER_WRITE_MAX {
                return Err(invalid("keys", format!("one write can touch {SCHEMAS_PER_WRITE_MAX} schemas: split it")));
            }
            // Before release 0.4.0, anything could be stored under a schema's key. `doctor` names such keys.
            if let Ok(schema) = self.cache.compile(&stored.value) {
                let mut found = schema.check(&scope.0, &entries, &mut can_show);
                repaired.iter().for_each(|keys| found.retain_keys(keys));
                violations.append(found);
            }
        }
        if violations.is_empty() { Ok(()) } else { Err(Rejection::SchemaViolation(violations).into()) }
    }

    fn check_rule(&self, preview: &Preview, key: &[u8], value: &[u8]) -> Result<(), Failure> {
        let too_many =
            |limit, what| Err(invalid("key", format!("a namespace can have {limit} {what}: remove one first")));
        if let Some(scope) = Scope::from_schema_key(key) {
            if !scope.is_valid() {
                return Err(invalid(
                    "key",
                    "a schema needs a key or a prefix outside _tenure/, such as shop/".to_owned(),
                ));
            }
            if preview.count_schemas() > SCHEMAS_MAX.max(self.view.list_scopes().len()) {
                return too_many(SCHEMAS_MAX, "schemas");
            }
            self.cache.compile(value).map_err(|why| invalid("schema", why))?;
        } else if let Some(pattern) = key.strip_prefix(SECRET_PREFIX.as_bytes()) {
            if pattern.starts_with(HIDDEN_PREFIX) {
                return Err(invalid("key", "keys below _tenure/ cannot be secret".to_owned()));
            }
            if preview.count_secret_patterns()
                > SECRET_PATTERNS_MAX.max(self.view.list_secret_patterns(Revision::MAX).count())
            {
                return too_many(SECRET_PATTERNS_MAX, "secret patterns");
            }
            KeyPattern::parse(pattern).map_err(|why| invalid("key", why))?;
        }
        Ok(())
    }
}

impl Core {
    /// Tries a proposal on the newest state. Only a violation or a bad rule is returned as a rejection; apply's own
    /// rejections are in the trial's result.
    pub(in crate::service) async fn simulate_and_validate(
        &self,
        context: &Context,
        proposal: &Proposal,
    ) -> Result<ValidTrial, Failure> {
        let (proposal, wall_ms) = (proposal.clone(), self.parts().clock.wall_ms());
        let work = move |validation: Validation| {
            let (result, preview) = validation.view.preview_proposal(&proposal, wall_ms)?;
            validation.check(&preview)?;
            Ok(ValidTrial { result, seen: validation.view.revision(), digest: preview.digest() })
        };
        self.run_validation(context, work).await
    }

    async fn run_validation<T: Send + 'static>(
        &self,
        context: &Context,
        work: impl FnOnce(Validation) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let run = async {
            let permit = Arc::clone(&self.namespace.share.validation_lock).lock_owned().await;
            let permit = (permit, self.schema_cache().checks.take(SCHEMA_CHECK_BYTES).await);
            let validation =
                Validation { view: self.view(), cache: self.schema_cache().clone(), caller: context.caller.clone() };
            let work = move || {
                // The thread outlives a cancelled request.
                let _permit = permit;
                work(validation)
            };
            self.parts().tasks.run_blocking(work).await
        };
        let done = tokio::time::timeout(context.timeout, run).await.map_err(|_| Failure::not_proposed(Why::Timeout))?;
        done.unwrap_or_else(|| Err(Failure::Fault("the check of a schema failed unexpectedly".to_owned())))
    }
}

impl Rules<'_> {
    /// Whether the stored keys match their schema. They may not, because the end of a lease is not checked.
    pub(crate) async fn is_scope_valid(self, context: &Context, scope: Scope) -> Result<bool, Failure> {
        let work = move |Validation { view, cache, .. }| {
            let (Some(stored), entries) = (view.read_schema(&scope)?, view.read_scope(&scope)?) else {
                return Ok(true);
            };
            let Ok(schema) = cache.compile(&stored.value) else { return Ok(false) };
            Ok(entries.is_empty() && !scope.is_prefix() || schema.check(&scope.0, &entries, &mut |_| false).is_empty())
        };
        self.core.run_validation(context, work).await
    }

    /// Validates a plan without asking for the right to write or for fences. The caller has read the plan's ranges.
    pub(crate) async fn validate_plan(self, context: &Context, reverts: Vec<Revert>) -> Result<(), Failure> {
        let command = Command::Reverts(reverts);
        if !self.core.needs_validation(&self.core.view(), &command) {
            return Ok(());
        }
        let work =
            move |validation: Validation| validation.check(&validation.view.preview_reverts(command.list_reverts())?);
        self.core.run_validation(context, work).await
    }
}
