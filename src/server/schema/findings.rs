//! Reduces the validator's errors to what is wrong at which place. Of a union, it reports the branch that was probably
//! meant.
//!
//! Invariant: a flaw's text comes only from the schema. The value is kept apart, so that it can be left out.
//!
//! This module must not know how keys are stored.

use jsonschema::error::{TypeKind, ValidationErrorKind as Kind};
use jsonschema::{JsonType, ValidationError};
use serde_json::Value;
use std::collections::BTreeSet;

const QUOTED_CHARS_MAX: usize = 160;
const OPTIONS_MAX: usize = 12;

/// The names and positions that lead to a place in a document.
pub(super) type Path = Vec<String>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Finding {
    pub(super) path: Path,
    pub(super) flaw: Flaw,
    /// The value as JSON, if it is a scalar.
    pub(super) value: Option<String>,
    pub(super) part: Part,
}

/// What must stay the same for a finding to be the one that was there before a write. Each includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    /// The names of the map at its place.
    Names,
    /// The value at its place, or that of a map or list above it.
    Value { levels_up: usize },
    /// What is stored in the key at its place, which the document does not show.
    Stored,
    /// The check has stopped, so anything may be wrong.
    Unknown,
}

impl Part {
    const OWN_VALUE: Self = Self::Value { levels_up: 0 };
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Flaw {
    /// The value is none of these types or literals.
    Expected {
        is_type: bool,
        options: Vec<String>,
    },
    UnknownName,
    /// The text continues the name of the place.
    Other(String),
}

impl Finding {
    pub(super) fn new(path: Path, reason: &str) -> Self {
        Self { path, flaw: Flaw::Other(reason.to_owned()), value: None, part: Part::OWN_VALUE }
    }

    /// Estimates its memory, with that of its fingerprint.
    pub(super) fn memory_bytes(&self) -> usize {
        const FIXED_BYTES: usize = 512;
        FIXED_BYTES + self.path.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>()
    }

    pub(super) fn with_part(self, part: Part) -> Self {
        Self { part, ..self }
    }

    pub(super) fn move_below(mut self, name: String) -> Self {
        self.path.insert(0, name);
        self
    }
}

pub(super) fn shorten(text: &str) -> String {
    text.char_indices().nth(QUOTED_CHARS_MAX).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

pub(super) fn join_options(options: &[String]) -> String {
    match options {
        _ if options.len() > OPTIONS_MAX => format!("{} or another allowed value", options[..OPTIONS_MAX].join(", ")),
        [others @ .., last] if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        _ => options.concat(),
    }
}

/// Returns one finding for each place, in the order of the places. The values at the places in `masked` count as valid.
pub(super) fn from_errors(errors: &[ValidationError<'_>], masked: &BTreeSet<Path>) -> Vec<Finding> {
    let mut findings: Vec<_> = errors.iter().flat_map(|error| from_error(error, masked)).collect();
    findings.sort();
    findings.dedup_by(|later, first| {
        let is_same_place = later.path == first.path;
        if is_same_place {
            first.part = first.part.max(later.part);
        }
        is_same_place
    });
    findings
}

pub(super) fn find_path(error: &ValidationError<'_>) -> Path {
    let names = error.instance_path().as_str().split('/').skip(1);
    names.map(|name| name.replace("~1", "/").replace("~0", "~")).collect()
}

fn from_error(error: &ValidationError<'_>, masked: &BTreeSet<Path>) -> Vec<Finding> {
    let path = find_path(error);
    if masked.contains(&path) {
        return Vec::new();
    }
    let below = |name: &str, flaw| Finding {
        path: [&path[..], &[name.to_owned()]].concat(),
        flaw,
        value: None,
        part: Part::OWN_VALUE,
    };
    let literals = |values: &[Value]| Flaw::Expected {
        is_type: false,
        options: values.iter().take(OPTIONS_MAX + 1).map(|value| shorten(&value.to_string())).collect(),
    };
    let flaw = match error.kind() {
        Kind::AnyOf { context } | Kind::OneOfNotValid { context } => {
            let branches: Vec<_> = context.iter().map(|errors| from_errors(errors, masked)).collect();
            let may_match = !masked.is_empty() && branches.iter().any(Vec::is_empty);
            return if may_match { Vec::new() } else { choose_branch(path, branches) };
        }
        // A masked value is validated as `null`. If that fails a subschema, the validator reports all of the subschema's
        // properties as unevaluated, although the real value may pass.
        Kind::UnevaluatedProperties { unexpected }
            if unexpected.iter().any(|name| {
                let below = [&path[..], std::slice::from_ref(name)].concat();
                masked.iter().any(|place| place.starts_with(&below))
            }) =>
        {
            return Vec::new();
        }
        Kind::AdditionalProperties { unexpected } | Kind::UnevaluatedProperties { unexpected } => {
            return unexpected.iter().map(|name| below(name, Flaw::UnknownName)).collect();
        }
        Kind::Required { property } => {
            return vec![below(property.as_str().unwrap_or_default(), Flaw::Other("is required".to_owned()))];
        }
        Kind::PropertyNames { error } => {
            let reason = format!("is not an allowed name: it {}", describe_rule(error.kind()));
            return vec![below(error.instance().as_str().unwrap_or_default(), Flaw::Other(reason))];
        }
        Kind::FalseSchema => return vec![Finding::new(path, "is not allowed")],
        Kind::Type { kind: TypeKind::Single(kind) } => {
            Flaw::Expected { is_type: true, options: vec![name_type(*kind)] }
        }
        Kind::Type { kind: TypeKind::Multiple(kinds) } => {
            Flaw::Expected { is_type: true, options: kinds.iter().map(name_type).collect() }
        }
        Kind::Enum { options } => literals(options.as_array().map_or(&[], Vec::as_slice)),
        Kind::Constant { expected_value } => literals(std::slice::from_ref(expected_value)),
        kind => Flaw::Other(describe_rule(kind)),
    };
    let value = match &**error.instance() {
        Value::Array(_) | Value::Object(_) => None,
        Value::String(text) => Some(Value::from(shorten(text)).to_string()),
        scalar => Some(scalar.to_string()),
    };
    let is_count = matches!(error.kind(), Kind::MinProperties { .. } | Kind::MaxProperties { .. });
    vec![Finding { path, flaw, value, part: if is_count { Part::Names } else { Part::OWN_VALUE } }]
}

fn name_type(kind: JsonType) -> String {
    let name = match kind {
        JsonType::Array => "an array",
        JsonType::Boolean => "true or false",
        JsonType::Integer => "an integer",
        JsonType::Null => "null",
        JsonType::Number => "a number",
        JsonType::Object => "an object",
        JsonType::String => "a string",
    };
    name.to_owned()
}

fn describe_rule(kind: &Kind) -> String {
    let count = |limit: u64, noun: &str| format!("{limit} {noun}{}", if limit == 1 { "" } else { "s" });
    match kind {
        Kind::Minimum { limit } => format!("must be at least {limit}"),
        Kind::Maximum { limit } => format!("must be at most {limit}"),
        Kind::ExclusiveMinimum { limit } => format!("must be more than {limit}"),
        Kind::ExclusiveMaximum { limit } => format!("must be less than {limit}"),
        Kind::MultipleOf { multiple_of } => format!("must be a multiple of {multiple_of}"),
        Kind::MinLength { limit } => format!("must have at least {}", count(*limit, "character")),
        Kind::MaxLength { limit } => format!("must have at most {}", count(*limit, "character")),
        Kind::MinItems { limit } => format!("must have at least {}", count(*limit, "item")),
        Kind::MaxItems { limit } => format!("must have at most {}", count(*limit, "item")),
        Kind::MinProperties { limit } => format!("must have at least {}", count(*limit, "setting")),
        Kind::MaxProperties { limit } => format!("must have at most {}", count(*limit, "setting")),
        Kind::AdditionalItems { .. } | Kind::UnevaluatedItems { .. } => "has too many items".to_owned(),
        Kind::UniqueItems => "must not have the same item twice".to_owned(),
        Kind::Format { format } => format!("must be a valid {format}"),
        Kind::Pattern { pattern } => format!("must match the pattern {}", shorten(pattern)),
        Kind::Not { schema } => format!("must not match {}", shorten(&schema.to_string())),
        Kind::OneOfMultipleValid { .. } => "must match only one of the schema's alternatives".to_owned(),
        other => format!("must satisfy the schema's rule \"{}\"", other.keyword()),
    }
}

/// Rules out the branches of another type, and then those whose tag has another literal. Of the rest, it picks the one
/// with the fewest findings. Unless only one is left, the findings depend on the union's whole value.
fn choose_branch(path: Path, mut branches: Vec<Vec<Finding>>) -> Vec<Finding> {
    branches.retain(|findings| !findings.is_empty());
    let depend_on_union = |finding: Finding| {
        let part = finding.part.max(Part::Value { levels_up: finding.path.len().saturating_sub(path.len()) });
        finding.with_part(part)
    };
    for is_tag in [false, true] {
        if branches.len() == 1 {
            break;
        }
        let is_mismatch = |finding: &&Finding| {
            finding.path.len() == path.len() + usize::from(is_tag)
                && matches!(finding.flaw, Flaw::Expected { is_type, .. } if !(is_tag && is_type))
        };
        let mismatches: Vec<_> = branches.iter().filter_map(|findings| findings.iter().find(is_mismatch)).collect();
        if mismatches.len() < branches.len() {
            branches.retain(|findings| !findings.iter().any(|finding| is_mismatch(&finding)));
        } else if let Some(merged) = merge_expectations(&mismatches) {
            return vec![depend_on_union(merged)];
        }
    }
    if branches.len() == 1 {
        return branches.remove(0);
    }
    let closest = branches.into_iter().min_by_key(Vec::len);
    let closest = closest.map(|findings| findings.into_iter().map(depend_on_union).collect());
    closest.unwrap_or_else(|| vec![Finding::new(path, "matches none of the schema's alternatives")])
}

/// Joins what several branches expect, if they all expect it of the same place.
fn merge_expectations(findings: &[&Finding]) -> Option<Finding> {
    let (first, mut all, mut seen, mut has_type) = (*findings.first()?, Vec::new(), BTreeSet::new(), false);
    for finding in findings {
        let Flaw::Expected { is_type, options } = &finding.flaw else { return None };
        if finding.path != first.path {
            return None;
        }
        all.extend(options.iter().filter(|option| seen.insert(*option)).cloned());
        has_type |= is_type;
    }
    Some(Finding { flaw: Flaw::Expected { is_type: has_type, options: all }, ..first.clone() })
}
