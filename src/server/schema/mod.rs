//! Checks a tree of keys against a JSON Schema (rank 1).
//!
//! The `jsonschema` crate decides what is valid. `outline` tells which subschemas apply where, `document` uses that to
//! turn keys into JSON, `cost` bounds the validator's work, and `findings` and `violation` word its errors.
//!
//! Invariants: nothing is fetched. Time, memory and stack depth are bounded by the limits in `model::limits`. A violation
//! shows a value only if the caller allows it and the schema does not call it secret. This module must not know the
//! store, and apply never calls it.

mod cost;
mod document;
mod findings;
mod formats;
mod lint;
mod outline;
mod pattern;
mod read_outline;
#[cfg(test)]
mod tests;
mod violation;

pub(crate) use outline::FieldDescription;
pub use violation::Violations;

use crate::model::KeyValue;
use crate::model::key::rules::Scope;
use crate::model::limits::{CHECKED_BYTES_MAX, CHECKED_KEYS_MAX, SCHEMA_BYTES_MAX};
use bytes::Bytes;
use document::Document;
use findings::{Finding, Flaw};
use jsonschema::{ValidationError, Validator};
use outline::Outline;
use serde_json::Value;
use std::collections::BTreeSet;

/// How often a document is read again with more of its ambiguous values as text. Each round settles one level of unions.
const REREADS_MAX: usize = 3;

/// A compiled schema.
#[derive(Debug)]
pub struct Schema {
    outline: Outline,
    validator: Validator,
    warnings: BTreeSet<String>,
}

impl Schema {
    /// # Errors
    /// Why the schema cannot be used, as a clause for the user.
    pub fn compile(source: &[u8]) -> Result<Self, String> {
        if source.len() > SCHEMA_BYTES_MAX {
            return Err(format!("it has {} bytes, and the limit is {SCHEMA_BYTES_MAX}", source.len()));
        }
        let json: Value = serde_json::from_slice(source).map_err(|error| format!("it is not JSON: {error}"))?;
        // The outline enforces the limits, so it comes first.
        let outline = read_outline::read_outline(&json)?;
        let options = jsonschema::options().offline().with_pattern_options(pattern::bounded_options());
        // pydantic allows times without an offset and fractions of a second, which the standard's formats refuse.
        let options = options
            .should_validate_formats(true)
            .with_format("time", |_: &str| true)
            .with_format("duration", is_duration);
        let validator = options.build(&json).map_err(explain_invalid_schema)?;
        let mut warnings = BTreeSet::new();
        lint::find_typos(&json, &mut warnings);
        Ok(Self { outline, validator, warnings })
    }

    /// Returns a sentence for each probable typo in the schema.
    pub fn list_warnings(&self) -> impl Iterator<Item = &String> {
        self.warnings.iter()
    }

    /// Checks the keys of a prefix or the one key that `scope` names. `can_show` says which keys' values may be quoted.
    #[must_use]
    pub fn check(&self, scope: &Bytes, entries: &[KeyValue], can_show: &mut dyn FnMut(&Bytes) -> bool) -> Violations {
        let (scope, mut violations) = (Scope(scope.clone()), Violations::default());
        let bytes: usize = entries.iter().map(|entry| entry.key.len() + entry.value.len()).sum();
        if entries.len() > CHECKED_KEYS_MAX || bytes > CHECKED_BYTES_MAX {
            let limits = format!("{CHECKED_KEYS_MAX} keys and {} MiB", CHECKED_BYTES_MAX >> 20);
            violations.add(&scope, &scope.0, format!("is too large to check: one schema can cover {limits}"));
            return violations;
        }
        let document = Document::new(&self.outline, &scope, entries);
        for finding in self.find_flaws(&document) {
            violations.add_finding(&document, &finding, can_show);
        }
        violations
    }

    fn find_flaws(&self, document: &Document<'_>) -> Vec<Finding> {
        let (mut as_text, mut findings) = (BTreeSet::new(), Vec::new());
        for _ in 0..=REREADS_MAX {
            let reading = document.read(&as_text);
            if !reading.findings.is_empty() {
                return reading.findings;
            }
            findings = self.validate(&reading.json);
            // A value such as `8080` was read as JSON, but the branch of a union that applies may ask for text.
            let mistyped = findings.iter().filter(|finding| matches!(finding.flaw, Flaw::Expected { .. }));
            let before = as_text.len();
            as_text.extend(
                mistyped.map(|finding| &finding.path).filter(|path| reading.ambiguous.contains(*path)).cloned(),
            );
            if as_text.len() == before {
                break;
            }
        }
        findings
    }

    fn validate(&self, json: &Value) -> Vec<Finding> {
        if let Err(finding) = cost::bound_validation(&self.outline, json) {
            return vec![finding];
        }
        if self.validator.is_valid(json) {
            return Vec::new();
        }
        let mut findings = Vec::new();
        if cost::can_list_errors(&self.outline, json) {
            findings = findings::from_errors(&self.validator.iter_errors(json).collect::<Vec<_>>());
        }
        if findings.is_empty() {
            findings.push(Finding::new(Vec::new(), "does not match its schema, and is too large to say where"));
        }
        findings
    }

    /// Whether `writeOnly` applies to the key `rest` below the schema's scope, or to a part of its value.
    pub(crate) fn is_secret(&self, rest: &[u8]) -> bool {
        self.outline.is_secret(document::split_key(rest))
    }

    pub(crate) fn has_secrets(&self) -> bool {
        self.is_secret(b"")
    }

    pub(crate) fn describe_field(&self, rest: &[u8]) -> FieldDescription {
        self.outline.find_field(document::split_key(rest)).describe()
    }

    /// A rough size in memory, for a cache.
    pub(crate) fn estimate_bytes(&self) -> usize {
        self.outline.nodes.len() * 1024 + self.outline.pattern_count * pattern::TYPICAL_BYTES
    }
}

fn is_duration(text: &str) -> bool {
    let units = text.strip_prefix('-').unwrap_or(text).strip_prefix('P').unwrap_or_default();
    let is_amount =
        |part: &str| part.trim_start_matches('T').replace(',', ".").parse::<f64>().is_ok_and(f64::is_finite);
    let letters = ['Y', 'M', 'W', 'D', 'H', 'S'];
    units.ends_with(letters) && units.split_terminator(letters).all(is_amount)
}

fn explain_invalid_schema(error: ValidationError<'_>) -> String {
    let reason = match findings::from_errors(std::slice::from_ref(&error)).pop() {
        Some(Finding { flaw: Flaw::Expected { options, .. }, .. }) => {
            format!("expected {}", findings::join_options(&options))
        }
        _ => findings::shorten(&error.to_string()),
    };
    format!("it is not a valid JSON Schema at #{}: {reason}", error.instance_path())
}
