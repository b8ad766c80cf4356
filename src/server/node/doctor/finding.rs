//! The findings of `doctor`. Each says what is wrong, where, and what to do.

use serde::{Serialize, Serializer};
use std::fmt::Display;

/// The urgency of a finding, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Something is broken, or about to break.
    Now,
    /// It still works, but needs attention.
    Soon,
    /// For information only. No action is needed.
    Note,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub level: Level,
    /// The name of the check. It is stable, so scripts can rely on it.
    pub check: &'static str,
    /// The affected members. Empty if the finding concerns the whole cluster.
    pub members: Vec<String>,
    pub problem: String,
    pub advice: String,
    #[serde(serialize_with = "or_null")]
    pub command: String,
}

/// Serializes an empty command as null.
fn or_null<S: Serializer>(command: &str, to: S) -> Result<S::Ok, S::Error> {
    if command.is_empty() { to.serialize_none() } else { to.serialize_str(command) }
}

impl Finding {
    pub(super) fn new(level: Level, check: &'static str, problem: impl Into<String>) -> Self {
        let (problem, advice, command) = (problem.into(), String::new(), String::new());
        Self { level, check, members: Vec::new(), problem, advice, command }
    }

    pub(super) fn with_members<S: AsRef<str>>(self, members: impl IntoIterator<Item = S>) -> Self {
        Self { members: members.into_iter().map(|name| name.as_ref().to_owned()).collect(), ..self }
    }

    pub(super) fn with_advice(self, advice: impl Into<String>) -> Self {
        Self { advice: advice.into(), ..self }
    }

    /// The command is shown below the advice, which must introduce it and end with a colon.
    pub(super) fn with_command(self, command: impl Into<String>) -> Self {
        debug_assert!(self.advice.ends_with(':'), "the advice does not introduce the command: {}", self.advice);
        Self { command: command.into(), ..self }
    }
}

/// Formats a count with a regular noun, as in `1 voter` or `3 voters`.
pub(super) fn format_count(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let suffix = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{suffix}")
}

/// Joins names as `n1`, `n1 and n2`, or `n1, n2 and n3`.
pub(super) fn join_with_and<S: AsRef<str>>(names: impl IntoIterator<Item = S>) -> String {
    let names: Vec<String> = names.into_iter().map(|name| name.as_ref().to_owned()).collect();
    match names.split_last() {
        None => "no member".to_owned(),
        Some((only, [])) => only.clone(),
        Some((last, rest)) => format!("{} and {last}", rest.join(", ")),
    }
}
