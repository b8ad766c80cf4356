//! Checks a tree of keys against a JSON Schema.
//!
//! The `jsonschema` crate decides what is valid. `graph` tells which subschemas apply where, `document` uses that to
//! turn keys into JSON (with `names`, `scalars` and `yaml`), `cost` bounds the validator's work, `tree_size` estimates
//! memory, and `findings` and `violation` word its errors. `last_valid` saves that work for keys that have not changed.
//! `ratchet` tells which violations a write adds.
//!
//! Invariants: nothing is fetched. Time, memory and stack depth are bounded by the limits in `model::limits`. A violation
//! shows a value only if the caller allows it and the schema does not call it secret. A masked entry is assumed to
//! have a valid value. This module must not know the store, and apply never calls it.

mod cost;
#[cfg(test)]
mod depth_tests;
mod document;
mod findings;
mod formats;
mod graph;
mod last_valid;
mod lint;
pub mod literals;
mod names;
mod pattern;
mod ratchet;
mod read_graph;
pub mod scalars;
#[cfg(test)]
mod tests;
pub mod toml_document;
pub mod tree;
pub mod tree_size;
mod violation;
pub mod yaml;

pub use graph::FieldDescription;
pub use last_valid::ValidKeys;
pub use ratchet::PreviousKeys;

use bytes::Bytes;
use document::{Document, Reading};
use findings::{Finding, Flaw, Part};
use formats::COPIED_BYTES_MAX;
use graph::SchemaGraph;
use jsonschema::{ValidationError, Validator};
use serde_json::Value;
use std::collections::BTreeSet;
use tenure_model::KeyValue;
use tenure_model::Violations;
use tenure_model::key::rules::Scope;
use tenure_model::limits::{CHECK_STEPS_MAX, CHECKED_BYTES_MAX, CHECKED_KEYS_MAX, SCHEMA_BYTES_MAX};

/// How often a document is read again with more ambiguous values flipped. Each round settles one level of unions.
const REREADS_MAX: usize = 3;
/// How many values may be past the validator's limits before a check gives up. Each costs another pass.
const SET_ASIDE_MAX: usize = 4;
/// What YAML's aliases may copy before a check asks for more memory, and the memory of each byte that they count.
const COPIED_BYTES_AT_FIRST: usize = 64 << 10;
const MEMORY_PER_COPIED_BYTE: usize = 16;

/// Answers whether a check may use this many bytes in total.
pub(crate) type MemoryGate<'a> = &'a dyn Fn(usize) -> bool;

/// A compiled schema.
#[derive(Debug)]
pub struct Schema {
    graph: SchemaGraph,
    validator: Validator,
    warnings: BTreeSet<String>,
    /// The memory of its JSON, parts of which the graph and the validator keep.
    tree_bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Only the document is wanted.
    Read,
    Check,
}

/// The result of a check.
#[derive(Debug)]
pub struct Verdict {
    pub violations: Violations,
    /// Makes the next check of the scope faster.
    pub valid_keys: Option<ValidKeys>,
}

/// The keys of a prefix as nested data.
#[derive(Debug)]
pub struct PrefixDocument {
    pub json: Value,
    /// The keys whose values are not strings.
    pub typed_keys: BTreeSet<Bytes>,
}

impl Schema {
    /// # Errors
    /// Why the schema cannot be used, as a clause for the user.
    pub fn compile(source: &[u8]) -> Result<Self, String> {
        let bytes = measure_without_white_space(source);
        if bytes > SCHEMA_BYTES_MAX {
            return Err(format!("it has {bytes} bytes without white space, and the limit is {SCHEMA_BYTES_MAX}"));
        }
        let json: Value = serde_json::from_slice(source).map_err(|error| format!("it is not JSON: {error}"))?;
        // The graph enforces the limits, so it comes first.
        let graph = read_graph::read_graph(&json)?;
        let options = jsonschema::options().offline().with_pattern_options(pattern::bounded_options());
        // pydantic allows times without an offset and fractions of a second, which the standard's formats refuse.
        let options = options
            .should_validate_formats(true)
            .with_format("time", |_: &str| true)
            .with_format("duration", is_duration);
        let validator = options.build(&json).map_err(explain_invalid_schema)?;
        let mut warnings = BTreeSet::new();
        lint::find_typos(&json, &mut warnings);
        Ok(Self { graph, validator, warnings, tree_bytes: tree_size::estimate_json_tree_bytes(source) })
    }

    /// Estimates the memory that `compile` needs: the graph and the validator each copy parts of the JSON.
    pub fn estimate_compile_bytes(source: &[u8]) -> usize {
        let is_parsed = measure_without_white_space(source) <= SCHEMA_BYTES_MAX;
        if is_parsed { 3 * tree_size::estimate_json_tree_bytes(source) } else { 0 }
    }

    /// Returns a sentence for each probable typo in the schema.
    pub fn list_warnings(&self) -> impl Iterator<Item = &String> {
        self.warnings.iter()
    }

    /// Checks the keys of a prefix or the one key that `scope` names. `can_show` says which keys' values may be quoted.
    #[must_use]
    pub fn check(&self, scope: &Bytes, entries: &[KeyValue], can_show: &mut dyn FnMut(&Bytes) -> bool) -> Violations {
        let verdict = self.check_within(scope, entries, &|| None, can_show, &|_| true);
        verdict.expect("all memory is granted").violations
    }

    /// Like `check`, but asks before it uses memory, and leaves out the violations that were there before a write. Returns
    /// `None` if it gets too little memory to decide. `read_previous` is called only if the keys are invalid. If it returns
    /// `None`, every violation counts.
    pub fn check_within(
        &self,
        scope: &Bytes,
        entries: &[KeyValue],
        read_previous: &dyn Fn() -> Option<PreviousKeys>,
        can_show: &mut dyn FnMut(&Bytes) -> bool,
        can_use: MemoryGate<'_>,
    ) -> Option<Verdict> {
        let (scope, mut violations) = (Scope(scope.clone()), Violations::default());
        if is_too_large(entries) {
            let limits = format!("{CHECKED_KEYS_MAX} keys and {} MiB", CHECKED_BYTES_MAX >> 20);
            violations.add(&scope, &scope.0, format!("is too large to check: one schema can cover {limits}"));
            return Some(Verdict { violations, valid_keys: None });
        }
        let (document, reading, used_bytes) = self.examine(&scope, entries, can_use)?;
        if reading.findings.is_empty() {
            // A second reading is guided by the errors of all keys, so a check of a few could not repeat it. And a
            // whole check must still fit into memory once shortened ones have let the document grow.
            let can_shorten = !reading.is_reread && can_use(used_bytes + last_valid::COST_MAX);
            let valid_keys = can_shorten.then(|| ValidKeys::new(entries, reading.cost)).flatten();
            return Some(Verdict { violations, valid_keys });
        }

        let fingerprints = ratchet::list_fingerprints(&document, &reading);
        let Reading { findings, json, .. } = reading;
        drop(json);
        let kept_bytes =
            document::estimate_unparsed_bytes(entries) + findings.iter().map(Finding::memory_bytes).sum::<usize>();
        let can_use_more = |bytes: usize| can_use(bytes.saturating_add(kept_bytes));
        let excused = read_previous().map(|previous| self.list_excused(&scope, &previous, &can_use_more));
        let excused = excused.unwrap_or_default();
        for (finding, fingerprint) in findings.iter().zip(fingerprints) {
            if fingerprint.is_none_or(|fingerprint| !excused.contains(&fingerprint)) {
                violations.push(|| violation::describe_finding(&document, finding, can_show));
            }
        }
        Some(Verdict { violations, valid_keys: None })
    }

    /// Reads and validates all keys. Also returns the memory that the document takes.
    fn examine<'a>(
        &'a self,
        scope: &'a Scope,
        entries: &'a [KeyValue],
        can_use: MemoryGate<'_>,
    ) -> Option<(Document<'a>, Reading, usize)> {
        let document_bytes = measure_entries(entries) + document::estimate_document_bytes(entries);
        let mut copied_bytes = COPIED_BYTES_AT_FIRST;
        loop {
            let used_bytes = document_bytes + copied_bytes * MEMORY_PER_COPIED_BYTE;
            if !can_use(used_bytes) {
                return None;
            }
            let document = Document::new(&self.graph, scope, entries);
            let can_use_more = |bytes: usize| can_use(bytes.saturating_add(used_bytes));
            let reading = self.read_and_validate(&document, Purpose::Check, copied_bytes, &can_use_more);
            if !reading.is_copy_limit_reached || copied_bytes == COPIED_BYTES_MAX {
                return Some((document, reading, used_bytes));
            }
            copied_bytes = COPIED_BYTES_MAX.min(4 * copied_bytes);
        }
    }

    /// Reads the keys below the prefix `scope` as a check does. A value that cannot be parsed stays text.
    #[must_use]
    pub fn read_document(&self, scope: &Bytes, entries: &[KeyValue]) -> PrefixDocument {
        let scope = Scope(scope.clone());
        let document = Document::new(&self.graph, &scope, entries);
        let reading = self.read_and_validate(&document, Purpose::Read, COPIED_BYTES_MAX, &|_| true);
        PrefixDocument { json: reading.json, typed_keys: reading.typed_keys }
    }

    /// Returns the names on the path of a key below the schema's scope. Joined with slashes, they give the key.
    #[must_use]
    pub fn split_key<'k>(&self, rest: &'k str) -> Vec<&'k str> {
        names::split_key(&self.graph, rest, &mut { CHECK_STEPS_MAX })
    }

    fn read_and_validate(
        &self,
        document: &Document<'_>,
        purpose: Purpose,
        copied_bytes_max: usize,
        can_use: MemoryGate<'_>,
    ) -> Reading {
        let steps_max = if purpose == Purpose::Check { CHECK_STEPS_MAX } else { usize::MAX };
        let (mut flipped, mut reading) = (BTreeSet::new(), Reading::default());
        for _ in 0..=REREADS_MAX {
            drop(reading);
            reading = document.read(&flipped, steps_max, copied_bytes_max);
            // A check goes on after a value that cannot be read. That value may be excused, and must then hide nothing.
            let is_read_again = reading.is_copy_limit_reached && copied_bytes_max < COPIED_BYTES_MAX;
            let is_final = |finding: &Finding| finding.part == Part::Unknown || purpose == Purpose::Read;
            if is_read_again || reading.findings.iter().any(is_final) {
                break;
            }
            match self.bound_validation(document, &mut reading, purpose) {
                Ok(steps) => {
                    let mut found = self.validate(&reading, can_use);
                    let unread: BTreeSet<_> = reading.findings.iter().map(|finding| &finding.path).collect();
                    found.retain(|finding| {
                        finding.part == Part::Unknown
                            || !unread.contains(&finding.path)
                            || document.is_folder(&finding.path)
                    });
                    reading.findings.append(&mut found);
                    reading.cost += steps;
                }
                Err(finding) => reading.findings.push(finding),
            }
            // A value such as `8080` was read as JSON, but the branch of a union that applies may ask for text.
            let mistyped = reading.findings.iter().filter(|finding| matches!(finding.flaw, Flaw::Expected { .. }));
            let before = flipped.len();
            flipped.extend(
                mistyped.map(|finding| &finding.path).filter(|path| reading.ambiguous.contains(*path)).cloned(),
            );
            if flipped.len() == before {
                break;
            }
        }
        Reading { is_reread: !flipped.is_empty(), ..reading }
    }

    /// Returns the steps that validation takes. A check first reports and masks a few values that the validator must not
    /// see, so that it can still judge the others.
    fn bound_validation(
        &self,
        document: &Document<'_>,
        reading: &mut Reading,
        purpose: Purpose,
    ) -> Result<usize, Finding> {
        for _ in 0..if purpose == Purpose::Check { SET_ASIDE_MAX } else { 0 } {
            let mut finding = match cost::bound_validation(&self.graph, &reading.json) {
                Err(finding) if !matches!(&finding.flaw, Flaw::Other(reason) if reason == cost::TOO_COMPLEX) => finding,
                bounded => return bounded,
            };
            let Some(holder) = document.find_holder(&finding.path) else { return Err(finding) };
            finding.path.truncate(holder.depth);
            let value = finding.path.iter().try_fold(&mut reading.json, |folder, name| folder.get_mut(name));
            // If it is null already, the cause is the key's name.
            if value.is_none_or(|value| value.take().is_null()) {
                reading.findings.retain(|earlier| earlier.path != finding.path);
                return Err(finding);
            }
            reading.masked.insert(finding.path.clone());
            // If the rules for other keys depend on this value, they cannot be checked without it.
            let is_tested = self.graph.is_tested_from_above(finding.path.iter().map(String::as_str));
            reading.findings.push(finding.with_part(if is_tested { Part::Unknown } else { Part::Stored }));
        }
        cost::bound_validation(&self.graph, &reading.json)
    }

    fn validate(&self, Reading { json, masked, .. }: &Reading, can_use: MemoryGate<'_>) -> Vec<Finding> {
        if self.validator.is_valid(json) {
            return Vec::new();
        }
        if cost::estimate_error_bytes(&self.graph, json).is_some_and(can_use) {
            let findings = findings::from_errors(&self.validator.iter_errors(json).collect::<Vec<_>>(), masked);
            if !findings.is_empty() || !masked.is_empty() {
                return findings;
            }
        }
        vec![
            Finding::new(Vec::new(), "does not match its schema, and is too large to say where")
                .with_part(Part::Unknown),
        ]
    }

    /// Finds a masked key on whose value the rules for other keys depend. Without that value, there is no verdict.
    pub fn find_tested_masked_key<'e>(&self, scope: &Scope, entries: &'e [KeyValue]) -> Option<&'e Bytes> {
        entries.iter().filter(|entry| entry.is_masked()).map(|entry| &entry.key).find(|key| {
            let rest = String::from_utf8_lossy(scope.strip_from(key).unwrap_or_default());
            self.graph.is_tested_from_above(self.list_names(&rest))
        })
    }

    /// Whether `writeOnly` applies to the key `rest` below the schema's scope, or to a part of its value.
    pub fn is_secret(&self, rest: &[u8]) -> bool {
        let rest = String::from_utf8_lossy(rest);
        self.graph.is_secret(names::split_plainly(&rest)) || self.graph.is_secret(self.list_names(&rest))
    }

    pub fn has_secrets(&self) -> bool {
        self.is_secret(b"")
    }

    pub fn describe_field(&self, rest: &[u8]) -> FieldDescription {
        self.graph.find_field(self.list_names(&String::from_utf8_lossy(rest))).describe()
    }

    fn list_names<'k>(&self, rest: &'k str) -> impl Iterator<Item = &'k str> {
        self.split_key(rest).into_iter().filter(|name| !name.is_empty())
    }

    /// A rough size in memory, for a cache.
    pub fn estimate_bytes(&self) -> usize {
        (self.graph.nodes.len() * 1024).max(self.tree_bytes) + self.graph.pattern_bytes
    }
}

fn measure_entries(entries: &[KeyValue]) -> usize {
    entries.iter().map(|entry| entry.key.len() + entry.value.len()).sum()
}

fn is_too_large(entries: &[KeyValue]) -> bool {
    entries.len() > CHECKED_KEYS_MAX || measure_entries(entries) > CHECKED_BYTES_MAX
}

fn measure_without_white_space(json: &[u8]) -> usize {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let counts = |byte: &&u8| {
        is_in_string ^= **byte == b'"' && !is_escaped;
        is_escaped = **byte == b'\\' && !is_escaped;
        is_in_string || !byte.is_ascii_whitespace()
    };
    json.iter().filter(counts).count()
}

fn is_duration(text: &str) -> bool {
    let units = text.strip_prefix('-').unwrap_or(text).strip_prefix('P').unwrap_or_default();
    let is_amount =
        |part: &str| part.trim_start_matches('T').replace(',', ".").parse::<f64>().is_ok_and(f64::is_finite);
    let letters = ['Y', 'M', 'W', 'D', 'H', 'S'];
    units.ends_with(letters) && units.split_terminator(letters).all(is_amount)
}

fn explain_invalid_schema(error: ValidationError<'_>) -> String {
    let reason = match findings::from_errors(std::slice::from_ref(&error), &BTreeSet::new()).pop() {
        Some(Finding { flaw: Flaw::Expected { options, .. }, .. }) => {
            format!("expected {}", findings::join_options(&options))
        }
        _ => findings::shorten(&error.to_string()),
    };
    format!("it is not a valid JSON Schema at #{}: {reason}", error.instance_path())
}
