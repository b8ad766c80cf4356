//! Violations of a schema as users read them: a key, a place in its value, and a reason. It must not know how they are found.

use serde::{Deserialize, Serialize};
use std::fmt;

/// How many violations the text has.
const PRINTED_MAX: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Violation {
    pub(crate) key: String,
    /// A JSON Pointer into the key's value.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) path: String,
    pub(crate) reason: String,
    pub(crate) scope: String,
}

/// It is displayed with one violation on each line.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Violations {
    #[serde(rename = "violations")]
    pub(crate) listed: Vec<Violation>,
    #[serde(default, rename = "more_violations")]
    pub(crate) omitted: usize,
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
