//! Client errors, classified by what the caller can conclude from them.

use serde::Deserialize;
use serde_json::{Map, Value};
use tenure_dial::internal::TlsProblem;
use tenure_dial::root_cause;
use thiserror::Error;

const MASKED_KEY: &str = "masked_key";

/// Whether a refused or lost write may have been applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Applied {
    No,
    Unknown,
}

/// An RFC 9457 problem document, with the API's extra fields.
#[derive(Debug, Clone, Deserialize)]
pub struct Problem {
    #[serde(default)]
    pub code: String,
    #[serde(default)]
    pub title: String,
    #[serde(default)]
    pub status: u16,
    #[serde(default)]
    pub detail: Option<String>,
    #[serde(default)]
    pub hint: Option<String>,
    #[serde(default)]
    pub applied: Option<Applied>,
    #[serde(default)]
    pub retryable: bool,
    #[serde(default)]
    pub revision: Option<i64>,
    #[serde(default)]
    pub request_id: Option<String>,
    #[serde(flatten)]
    pub more: Map<String, Value>,
    /// The raw document as it was received.
    #[serde(skip)]
    pub document: String,
}

/// The categories of error that a script would want to distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    NotFound,
    /// A CAS, transaction or fence failed, or an import found a key that it must not overwrite.
    ConditionFailed,
    /// A claim is held by someone else, a counter is out of range, or a rate limit is reached.
    Held,
    Denied,
    /// Nothing happened. A retry, later or on another member, may succeed.
    Unavailable,
    /// The write may have happened.
    OutcomeUnknown,
    Compacted,
    Usage,
    Other,
}

#[derive(Debug, Clone, Error)]
pub enum Error {
    #[error("{}", .0.summary())]
    Refused(Box<Problem>),
    /// The connection failed before anything was sent.
    #[error("cannot reach {endpoint}: {message}")]
    Unreachable { endpoint: String, message: String, tls: Option<TlsProblem> },
    /// A proxy redirected the request. Members never do that, so nothing was applied.
    #[error("cannot reach {endpoint}: {}", describe_redirect(*status, address.as_deref()))]
    Redirected { endpoint: String, status: u16, address: Option<String> },
    /// The TLS handshake failed before anything was sent.
    #[error("no secure connection to {endpoint}: {message}")]
    Insecure { endpoint: String, message: String, tls: Option<TlsProblem> },
    /// A read got no response.
    #[error("no response from {endpoint}: {message}")]
    NoAnswer { endpoint: String, message: String },
    /// A write was sent but got no response.
    #[error("no response from {endpoint}: {message}; the write may have happened")]
    Lost { endpoint: String, message: String },
    #[error("{endpoint} does not respond like a tenure member: {message}")]
    NotTenure { endpoint: String, message: String },
    #[error("{context}: {message}")]
    Local { context: String, message: String },
    #[error("{0}")]
    Usage(String),
}

impl Error {
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Self::Refused(problem) => problem.kind(),
            Self::Unreachable { .. } | Self::Redirected { .. } | Self::Insecure { .. } | Self::NoAnswer { .. } => {
                Kind::Unavailable
            }
            Self::Lost { .. } => Kind::OutcomeUnknown,
            Self::NotTenure { .. } | Self::Local { .. } => Kind::Other,
            Self::Usage(_) => Kind::Usage,
        }
    }

    #[must_use]
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Refused(problem) => Some(problem),
            _ => None,
        }
    }

    /// Whether a member refused the request with this problem code.
    #[must_use]
    pub fn has_code(&self, code: &str) -> bool {
        self.problem().is_some_and(|problem| problem.code == code)
    }

    /// Returns why no TLS connection was made, if that is what failed.
    #[must_use]
    pub fn tls_problem(&self) -> Option<TlsProblem> {
        match self {
            Self::Unreachable { tls, .. } | Self::Insecure { tls, .. } => *tls,
            _ => None,
        }
    }

    /// Whether the request has reached no member.
    #[must_use]
    pub fn is_undelivered(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Redirected { .. } | Self::Insecure { .. })
    }

    /// Whether nothing answered at the endpoint. A failed TLS handshake or a redirect means that something runs there.
    #[must_use]
    pub fn is_member_down(&self) -> bool {
        matches!(self, Self::Unreachable { tls: None, .. })
    }

    /// Of this error and an earlier endpoint's, returns the one to report. A member's own error says the most, and a
    /// redirect says more than an endpoint that is down.
    pub(super) fn or_more_informative(self, earlier: Option<Self>) -> Self {
        match earlier {
            Some(earlier @ Self::Refused(_)) => earlier,
            Some(earlier @ Self::Redirected { .. }) if self.problem().is_none() => earlier,
            _ => self,
        }
    }

    /// Whether a member refused the request because of this query parameter.
    pub(crate) fn refuses_parameter(&self, name: &str) -> bool {
        self.problem().and_then(|problem| problem.more.get("parameter")).is_some_and(|parameter| parameter == name)
    }

    /// Whether something other than a member has answered, such as a proxy. That does not include the refusal of a
    /// request that is too large, because it would be the same at any time.
    pub(super) fn is_foreign(&self) -> bool {
        match self {
            Self::Refused(problem) => problem.code.is_empty() && !matches!(problem.status, 413 | 414 | 431),
            _ => matches!(self, Self::NotTenure { .. }),
        }
    }

    pub(crate) fn refuses_credentials(&self) -> bool {
        self.has_code("unauthenticated")
    }

    /// Whether the same request may succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self.kind(), Kind::Unavailable | Kind::OutcomeUnknown)
            || self.problem().is_some_and(|problem| problem.status >= 500)
    }

    /// Whether the member may be cut off or hung, so that another one behind the same address could do better.
    pub(super) fn is_member_failure(&self) -> bool {
        match self {
            Self::Refused(problem) => matches!(problem.status, 503 | 504),
            _ => matches!(self, Self::NoAnswer { .. } | Self::Lost { .. }),
        }
    }

    /// Whether this is a write's own result. Other refusals say nothing about an earlier attempt of the same write.
    pub(super) fn is_result_of_write(&self) -> bool {
        matches!(self.kind(), Kind::NotFound | Kind::ConditionFailed | Kind::Held)
    }

    /// Returns true if the request may be retried on another endpoint.
    pub(super) fn can_fail_over(&self, read_only: bool) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Redirected { .. } | Self::Insecure { .. } | Self::NoAnswer { .. } => true,
            Self::Refused(problem) => problem.retryable && (read_only || problem.applied == Some(Applied::No)),
            Self::Lost { .. } | Self::NotTenure { .. } | Self::Local { .. } | Self::Usage(_) => false,
        }
    }

    /// Refuses an entry whose value a member has left out, in the way that a member refuses a read of that key.
    #[must_use]
    pub fn from_masked_key(key: &[u8]) -> Self {
        let key = String::from_utf8_lossy(key);
        let problem = serde_json::json!({
            "code": "forbidden", "title": "Forbidden", "status": 403, "retryable": false, MASKED_KEY: key,
            "detail": format!("permission denied: {} is secret, and you may read it only masked", key.escape_debug()),
            "hint": "its value needs the right `read`, not `read-masked`",
        });
        Self::Refused(Box::new(Problem::decode(403, problem.to_string().as_bytes())))
    }

    /// Whether `from_masked_key` has made this error.
    #[must_use]
    pub fn is_about_masked_key(&self) -> bool {
        self.problem().is_some_and(|problem| problem.more.contains_key(MASKED_KEY))
    }

    pub fn from_local_error(context: impl Into<String>, error: &(dyn std::error::Error + 'static)) -> Self {
        Self::Local { context: context.into(), message: root_cause(error) }
    }
}

fn describe_redirect(status: u16, address: Option<&str>) -> String {
    match address {
        Some(address) => {
            format!(
                "it redirects to {address} (status {status}); if that is the cluster, put that address in the endpoints"
            )
        }
        None => format!("it redirects (status {status}) to no other address; check the proxy in front of it"),
    }
}

impl Problem {
    /// Decodes an error response. One that is not a problem document keeps its status and text.
    pub(super) fn decode(status: u16, body: &[u8]) -> Self {
        let text = String::from_utf8_lossy(body).trim().to_owned();
        let decoded = serde_json::from_slice::<Problem>(body).ok().filter(|problem| !problem.code.is_empty());
        let mut problem = decoded.unwrap_or_else(|| Self {
            code: String::new(),
            title: format!("HTTP status {status}"),
            status,
            detail: (!text.is_empty()).then(|| text.clone()),
            hint: None,
            // Without a problem document the response may be a proxy's, so a write's outcome is unknown.
            applied: (status >= 500).then_some(Applied::Unknown),
            retryable: false,
            revision: None,
            request_id: None,
            more: Map::new(),
            document: String::new(),
        });
        problem.status = status;
        problem.document = text;
        problem
    }

    /// Parses a line of a stream as a problem, which is how a stream reports an error after its headers.
    pub(super) fn from_stream_line(line: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Line {
            r#type: String,
            problem: Option<Value>,
        }
        // There are many lines, so parse only those that look like a problem.
        if !line.windows(9).any(|window| window == b"\"problem\"") {
            return None;
        }
        let parsed: Line = serde_json::from_slice(line).ok()?;
        if parsed.r#type != "problem" {
            return None;
        }
        let document = parsed.problem.map_or_else(|| line.to_vec(), |problem| problem.to_string().into_bytes());
        let status = serde_json::from_slice::<Value>(&document).ok().and_then(|value| value.get("status")?.as_u64());
        Some(Self::decode(status.and_then(|status| u16::try_from(status).ok()).unwrap_or(500), &document))
    }

    #[must_use]
    pub fn kind(&self) -> Kind {
        // A refusal is definite even if parts of the request were applied before it.
        if self.applied == Some(Applied::Unknown) && self.status >= 500 {
            return Kind::OutcomeUnknown;
        }
        match (self.code.as_str(), self.status) {
            ("no-such-route", _) => Kind::Other,
            ("key-exists" | "claim-lost", _) | (_, 412 | 428) => Kind::ConditionFailed,
            ("lock-held" | "leader-exists" | "not-leader" | "limit-mismatch", _) => Kind::Held,
            ("out-of-range" | "overflow" | "rate-limited", _) => Kind::Held,
            (_, 401 | 403) => Kind::Denied,
            (_, 404) => Kind::NotFound,
            (_, 410) => Kind::Compacted,
            (_, 429 | 502 | 503 | 504) => Kind::Unavailable,
            _ => Kind::Other,
        }
    }

    #[must_use]
    pub fn summary(&self) -> String {
        self.detail.clone().unwrap_or_else(|| self.title.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify_response(status: u16, body: &str) -> Kind {
        Problem::decode(status, body.as_bytes()).kind()
    }

    #[test]
    fn problem_documents_map_to_the_right_error_kind() {
        let cases = [
            (404, r#"{"code":"key-not-found"}"#, Kind::NotFound),
            (404, r#"{"code":"no-such-route"}"#, Kind::Other),
            (412, r#"{"code":"precondition-failed","applied":"no"}"#, Kind::ConditionFailed),
            (412, r#"{"code":"txn-not-succeeded"}"#, Kind::ConditionFailed),
            (412, r#"{"code":"fenced"}"#, Kind::ConditionFailed),
            (409, r#"{"code":"key-exists"}"#, Kind::ConditionFailed),
            (409, r#"{"code":"key-exists","applied":"unknown"}"#, Kind::ConditionFailed),
            (409, r#"{"code":"out-of-range"}"#, Kind::Held),
            (409, r#"{"code":"lock-held"}"#, Kind::Held),
            (409, r#"{"code":"not-a-counter"}"#, Kind::Other),
            (429, r#"{"code":"rate-limited"}"#, Kind::Held),
            (429, r#"{"code":"throttled","applied":"no"}"#, Kind::Unavailable),
            (401, r#"{"code":"unauthenticated"}"#, Kind::Denied),
            (403, r#"{"code":"forbidden"}"#, Kind::Denied),
            (410, r#"{"code":"compacted"}"#, Kind::Compacted),
            (503, r#"{"code":"no-leader","applied":"no","retryable":true}"#, Kind::Unavailable),
            (504, r#"{"code":"timeout","applied":"no"}"#, Kind::Unavailable),
            (504, r#"{"code":"outcome-unknown","applied":"unknown"}"#, Kind::OutcomeUnknown),
            (507, r#"{"code":"storage-full","applied":"no"}"#, Kind::Other),
            (400, r#"{"code":"invalid-parameter"}"#, Kind::Other),
            (502, "<html>bad gateway</html>", Kind::OutcomeUnknown),
            (404, "not here", Kind::NotFound),
        ];
        for (status, body, wanted) in cases {
            assert_eq!(classify_response(status, body), wanted, "{status} {body}");
        }
    }

    #[test]
    fn write_fails_over_only_if_it_was_certainly_not_applied() {
        let refused = |body: &str| Error::Refused(Box::new(Problem::decode(503, body.as_bytes())));
        let no = refused(r#"{"code":"no-leader","applied":"no","retryable":true}"#);
        assert!(no.can_fail_over(false) && no.can_fail_over(true));
        let final_no = refused(r#"{"code":"precondition-failed","applied":"no","retryable":false}"#);
        assert!(!final_no.can_fail_over(false) && !final_no.can_fail_over(true));
        let unknown = refused(r#"{"code":"outcome-unknown","applied":"unknown","retryable":true}"#);
        assert!(!unknown.can_fail_over(false));
        let silent = refused(r#"{"code":"not-ready","retryable":true}"#);
        assert!(!silent.can_fail_over(false) && silent.can_fail_over(true));
        let lost = Error::Lost { endpoint: String::new(), message: String::new() };
        assert!(!lost.can_fail_over(false));
    }

    #[test]
    fn the_last_line_of_a_stream_may_be_a_problem() {
        let line = br#"{"type":"problem","problem":{"code":"compacted","status":410,"detail":"revision 3 is gone"}}"#;
        let problem = Problem::from_stream_line(line).unwrap();
        assert_eq!((problem.kind(), problem.summary().as_str()), (Kind::Compacted, "revision 3 is gone"));
        assert!(Problem::from_stream_line(br#"{"key":"problem","value":"\"type\":\"problem\""}"#).is_none());
        assert!(Problem::from_stream_line(br#"{"type":"put","key":"k","value":"problem"}"#).is_none());
    }

    #[test]
    fn problem_keeps_its_raw_document_and_extra_fields() {
        let body = r#"{"code":"precondition-failed","title":"t","detail":"d","hint":"h","current":{"mod_revision":42},"request_id":"01K"}"#;
        let problem = Problem::decode(412, body.as_bytes());
        assert_eq!((problem.summary().as_str(), problem.hint.as_deref()), ("d", Some("h")));
        assert_eq!(problem.more["current"]["mod_revision"], 42);
        assert_eq!(problem.document, body);
    }
}
