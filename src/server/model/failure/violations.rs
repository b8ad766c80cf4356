//! Violations of a schema as users read them: a key, a place in its value, and a reason. It must not know how they are found.

use crate::key::rules::Scope;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How many violations the text has.
const PRINTED_MAX: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    pub key: String,
    /// A JSON Pointer into the key's value.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub path: String,
    pub reason: String,
    pub scope: String,
}

/// It is displayed with one violation on each line.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Violations {
    #[serde(rename = "violations")]
    pub listed: Vec<Violation>,
    #[serde(default, rename = "more_violations")]
    pub omitted: usize,
}

impl Violations {
    const LISTED_MAX: usize = 100;

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    pub fn add(&mut self, scope: &Scope, key: &[u8], reason: String) {
        let to_text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        self.push(|| Violation { key: to_text(key), path: String::new(), reason, scope: to_text(&scope.0) });
    }

    /// Keeps all if some are omitted, because those may concern the keys.
    pub fn retain_keys(&mut self, keys: &[&Bytes]) {
        if self.omitted == 0 {
            self.listed.retain(|violation| keys.iter().any(|key| String::from_utf8_lossy(key) == violation.key));
        }
    }

    pub fn append(&mut self, other: Self) {
        self.omitted += other.omitted;
        other.listed.into_iter().for_each(|violation| self.push(|| violation));
    }

    /// Only counts the violation if the list is full.
    pub fn push(&mut self, build: impl FnOnce() -> Violation) {
        if self.listed.len() < Self::LISTED_MAX { self.listed.push(build()) } else { self.omitted += 1 }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, path, reason, scope } = self;
        let key = if key.is_empty() { "the configuration" } else { key };
        let place = if path.is_empty() { key.to_owned() } else { format!("{key} at {path}") };
        // A name must not be able to start a line of its own.
        write!(f, "{} {reason}", place.replace('\n', "\\n"))?;
        if reason.ends_with('?') || scope.is_empty() { Ok(()) } else { write!(f, " (schema of {scope})") }
    }
}

impl fmt::Display for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [only] = &self.listed[..] {
            return only.fmt(f);
        }
        let total = self.listed.len() + self.omitted;
        write!(f, "{total} settings do not match their schema:")?;
        self.listed.iter().take(PRINTED_MAX).try_for_each(|violation| write!(f, "\n  {violation}"))?;
        if total > PRINTED_MAX { write!(f, "\n  and {} more", total - PRINTED_MAX) } else { Ok(()) }
    }
}
