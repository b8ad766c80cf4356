//! The errors of the public API, by what a program can do about them.

use crate::Entry;
use crate::internal::http::{self, Kind};
use serde_json::Value;
use std::fmt;

/// The result of a call to Tenure.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why a call failed. Only after [`Error::OutcomeUnknown`] may a failed write have been applied.
///
/// ```
/// # use tenure_client::Error;
/// # tenure_test_node::run(async |t| {
/// t.put("jobs/1", "mine").create().await?;
/// match t.put("jobs/1", "yours").create().await {
///     Err(Error::Conflict(Some(current))) => assert_eq!(current.text(), "mine"),
///     other => panic!("{other:?}"),
/// }
/// # Ok(()) });
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The condition of a write does not hold. This has the key as it is now, or `None` if it does not exist.
    #[error("{}", describe_conflict(.0.as_deref()))]
    Conflict(Option<Box<Entry>>),
    /// Somebody else has the lock, the permits, the leadership or the instance's name.
    #[error("{}", .0.message)]
    Held(Holder),
    /// The lease, lock, leadership or registration is lost or released. Stop the work that depends on it.
    #[error("the lease, lock, leadership or registration is no longer held")]
    Fenced,
    /// No member served the call in time. Nothing has changed, so you can try again.
    #[error("{0}")]
    Unavailable(Cause),
    /// The write may or may not have been applied. Read the key to find out.
    #[error("{0}")]
    OutcomeUnknown(Cause),
    /// The revision that a watch needs is no longer in the history.
    #[error("{0}")]
    Compacted(Cause),
    /// The credentials are wrong, or lack the permission. That includes a secret that you may read only masked.
    #[error("{0}")]
    Denied(Cause),
    /// An argument, a setting or a configuration is not valid.
    #[error("{0}")]
    Invalid(Cause),
    /// Any other error, such as a full store. [`Cause::code`] names it.
    #[error("{0}")]
    Other(Cause),
}

fn describe_conflict(current: Option<&Entry>) -> String {
    match current {
        Some(entry) => format!("the condition does not hold: the key is at revision {}", entry.revision),
        None => "the condition does not hold: the key does not exist".to_owned(),
    }
}

/// Who has what you asked for.
#[derive(Debug, Clone)]
pub struct Holder {
    pub(crate) message: String,
    pub(crate) owner: Option<String>,
}

impl Holder {
    /// Returns the holder's label, if it is known: by default `HOST:PID` for a claim, and the host for an instance.
    #[must_use]
    pub fn owner(&self) -> Option<&str> {
        self.owner.as_deref()
    }
}

/// The details of an error. It prints what went wrong and, if a member said so, what to do.
#[derive(Debug, Clone)]
pub struct Cause {
    message: String,
    code: Option<String>,
}

impl Cause {
    /// Returns the REST API's name for the error, such as `fence-required`, if it came from a member.
    #[must_use]
    pub fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error {
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::Invalid(Cause { message: message.into(), code: None })
    }

    pub(crate) fn other(message: impl Into<String>) -> Self {
        Self::Other(Cause { message: message.into(), code: None })
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::Unavailable(Cause { message: message.into(), code: None })
    }
}

#[doc(hidden)]
impl From<http::Error> for Error {
    fn from(error: http::Error) -> Self {
        let problem = error.problem();
        let field = |name: &str| problem.and_then(|problem| problem.more.get(name));
        let code = problem.map(|problem| problem.code.clone()).filter(|code| !code.is_empty());
        let message = match problem.and_then(|problem| problem.hint.as_ref()) {
            Some(hint) => format!("{error} ({hint})"),
            None => error.to_string(),
        };
        let variant = match (code.as_deref().unwrap_or_default(), error.kind()) {
            (_, Kind::OutcomeUnknown) => Self::OutcomeUnknown,
            ("precondition-failed", _) => {
                let current = field("current").and_then(|current| serde_json::from_value(current.clone()).ok());
                return match current.as_ref().map(Entry::from_json).transpose() {
                    Ok(current) => Self::Conflict(current.map(Box::new)),
                    Err(masked) => masked,
                };
            }
            ("fenced" | "claim-lost" | "not-leader", _) => return Self::Fenced,
            ("lock-held" | "leader-exists", _) => {
                let owner = field("holder").and_then(|holder| holder.get("owner")).and_then(Value::as_str);
                return Self::Held(Holder { message: error.to_string(), owner: owner.map(str::to_owned) });
            }
            (_, Kind::Unavailable) => Self::Unavailable,
            (_, Kind::Compacted) => Self::Compacted,
            (_, Kind::Denied) => Self::Denied,
            (_, Kind::Usage) => Self::Invalid,
            _ if problem.is_some_and(|problem| matches!(problem.status, 400 | 413 | 414)) => Self::Invalid,
            _ => Self::Other,
        };
        variant(Cause { message, code })
    }
}
