//! `Tenure-Secrets`: a client that only displays values asks for secret ones to be left out, or to be marked.
//!
//! Invariants: without the header, only an export and a masked entry say that a key is secret. A masked value has no
//! stand-in that a program could store. A secret value that is written to a response is audited.
//!
//! This module must not know how secret patterns are stored.

use super::response::ValueDisplay;
use crate::call::Call;
use crate::errors::problem::Problem;
use std::sync::Arc;
use tenure_model::{KeyRange, KeyValue, Revision};
use tenure_service::audit::Trail;
use tenure_service::{Secrets, Service};

pub(in crate::rest) const TENURE_SECRETS: &str = "tenure-secrets";

/// How one request treats secret values.
#[derive(Debug, Clone)]
pub(in crate::rest) struct SecretPolicy {
    display: ValueDisplay,
    /// `None` without an audit log.
    trail: Option<Arc<Trail>>,
}

impl SecretPolicy {
    pub(in crate::rest) fn from_request(call: &Call) -> Result<Self, Problem> {
        let display = match call.header_text(TENURE_SECRETS)? {
            None => ValueDisplay::Shown,
            Some("mask") => ValueDisplay::Masked,
            Some("mark") => ValueDisplay::Marked,
            Some(_) => return Err(Problem::invalid_parameter(TENURE_SECRETS, "`Tenure-Secrets` must be mask or mark")),
        };
        Ok(Self { display, trail: call.trail.clone().filter(|trail| trail.is_auditing_secrets()) })
    }

    /// For an export, whose marks must reach the import even if nobody has asked for them.
    pub(in crate::rest) fn with_marks(self) -> Self {
        if self.is_requested() { self } else { Self { display: ValueDisplay::Marked, ..self } }
    }

    pub(in crate::rest) fn with_masks(self) -> Self {
        Self { display: ValueDisplay::Masked, ..self }
    }

    /// Keeps the service from auditing what it reads, because every value of the response goes through a `SecretFilter`.
    pub(in crate::rest) fn take_over_audit(&self) {
        self.trail.iter().for_each(|trail| trail.leave_secrets_to_api());
    }

    pub(in crate::rest) fn is_requested(&self) -> bool {
        self.display != ValueDisplay::Shown
    }

    pub(in crate::rest) fn masks(&self) -> bool {
        self.display == ValueDisplay::Masked
    }

    /// Call it after the read, so that the rules are at least as new as the values.
    pub(in crate::rest) fn build_filter(&self, service: &Service) -> SecretFilter<'_> {
        let is_needed = self.is_requested() || self.trail.is_some();
        SecretFilter { policy: self, secrets: is_needed.then(|| service.rules().find_secrets()) }
    }
}

#[derive(Debug)]
pub(in crate::rest) struct SecretFilter<'a> {
    policy: &'a SecretPolicy,
    secrets: Option<Secrets>,
}

impl SecretFilter<'_> {
    pub(in crate::rest) fn add_planned_rule(&mut self, key: &[u8], value: &[u8]) {
        self.secrets.iter_mut().for_each(|secrets| secrets.plan_rule(key, Some(value)));
    }

    /// Like `choose_display`, for a stored entry. The service may have masked it already.
    pub(in crate::rest) fn choose_entry_display(&mut self, kv: &KeyValue, keys_only: bool) -> ValueDisplay {
        if kv.is_masked() {
            ValueDisplay::Masked
        } else {
            self.choose_display(&kv.key, Some(kv.mod_revision), keys_only)
        }
    }

    /// Returns how to write the value that a key got at a revision, and audits it if a secret is about to be shown. Two
    /// values of one key go by the older one, because a diff shows both. `None` is for a value that is not stored yet.
    pub(in crate::rest) fn choose_display(
        &mut self,
        key: &[u8],
        written_at: Option<Revision>,
        keys_only: bool,
    ) -> ValueDisplay {
        let is_secret = self.secrets.as_mut().is_some_and(|secrets| match written_at {
            Some(revision) => secrets.contains_version(key, revision),
            None => secrets.contains(key),
        });
        match (is_secret, self.policy.display, keys_only) {
            (false, ..) | (_, ValueDisplay::Shown, true) => ValueDisplay::from_keys_only(keys_only),
            (_, ValueDisplay::Masked, _) | (.., true) => ValueDisplay::Masked,
            (_, display, false) => {
                self.policy.trail.iter().for_each(|trail| trail.record_secret_read(&KeyRange::key(key.to_vec())));
                display
            }
        }
    }
}
