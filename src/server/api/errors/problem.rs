//! RFC 9457 problem documents.

use super::status::{Applied, Code, classify_failure};
use crate::body::Body;
use crate::json::{Writer, pretty_print};
use crate::relay::{Progress, Reroute};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use hyper::{Response, StatusCode};
use std::borrow::Cow;
use tenure_model::{Failure, Rejection, Revision};
use tenure_service::{Admission, Header};

/// An API error. It is boxed so that rare failures do not enlarge every successful result.
#[derive(Debug)]
pub(crate) struct Problem(Box<Inner>);

#[derive(Debug)]
struct Inner {
    code: Code,
    detail: Option<String>,
    hint: Option<Cow<'static, str>>,
    applied: Option<Applied>,
    extra_fields: Writer,
    header: Option<Header>,
    /// A response header that lists the supported alternatives, such as `Allow`.
    alternatives: Option<(HeaderName, String)>,
    retry_after_s: Option<u64>,
    admission: Option<Admission>,
    cause: Option<Failure>,
    /// Whether `detail` only says that a user or a role does not exist.
    is_about_missing_account: bool,
    /// Whether the request should be sent to its namespace's group again.
    should_repeat: bool,
    /// Whether a retry can help, although it usually cannot with this code.
    is_retryable: bool,
    progress: Option<Progress>,
}

/// Request context that the dispatcher adds to every problem.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProblemContext<'a> {
    pub(crate) is_write: bool,
    pub revision: Option<Revision>,
    pub(crate) request_id: &'a str,
    pub(crate) pretty: bool,
}

impl Problem {
    pub(crate) fn new(code: Code, detail: impl Into<String>) -> Self {
        let detail = Some(detail.into());
        let inner = Inner {
            code,
            detail,
            hint: None,
            applied: None,
            extra_fields: Writer::default(),
            header: None,
            alternatives: None,
            retry_after_s: None,
            admission: None,
            cause: None,
            is_about_missing_account: false,
            should_repeat: false,
            is_retryable: false,
            progress: None,
        };
        Self(Box::new(inner))
    }

    /// Creates an `invalid-parameter` problem for a query parameter, header or JSON field.
    pub(crate) fn invalid_parameter(name: &str, detail: impl Into<String>) -> Self {
        Self::new(Code::InvalidParameter, detail).with_string_field("parameter", name)
    }

    pub(crate) fn invalid_body(detail: impl Into<String>) -> Self {
        Self::new(Code::InvalidBody, detail)
    }

    /// Returns the sentence that describes the error.
    pub(crate) fn detail(&self) -> &str {
        self.0.detail.as_deref().unwrap_or_default()
    }

    pub(crate) fn with_detail(mut self, detail: String) -> Self {
        (self.0.detail, self.0.is_about_missing_account) = (Some(detail), false);
        self
    }

    /// Takes the service failure that caused this problem, if any.
    pub(crate) fn take_cause(&mut self) -> Option<Failure> {
        self.0.cause.take()
    }

    pub(crate) fn cause(&self) -> Option<&Failure> {
        self.0.cause.as_ref()
    }

    pub(crate) fn with_string_field(mut self, name: &str, value: &str) -> Self {
        self.0.extra_fields.write_string(name, value);
        self
    }

    pub(crate) fn with_u64_field(mut self, name: &str, value: u64) -> Self {
        self.0.extra_fields.write_u64(name, value);
        self
    }

    /// Adds a field whose value is already JSON.
    pub(crate) fn with_json_field(mut self, name: &str, json: &[u8]) -> Self {
        self.0.extra_fields.write_raw_json(name, json);
        self
    }

    pub(crate) fn with_fields(mut self, members: &Writer) -> Self {
        self.0.extra_fields.append_fields(members);
        self
    }

    pub(crate) fn with_store_key(mut self, key: &[u8]) -> Self {
        self.0.extra_fields.write_store_key(key);
        self
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<Cow<'static, str>>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    pub(crate) fn with_applied(mut self, applied: Applied) -> Self {
        self.0.applied = Some(applied);
        self.0.should_repeat &= applied == Applied::No;
        self
    }

    /// Marks the request to be sent again to its namespace's new group, even though it may have changed something.
    pub(crate) fn with_repeat(mut self) -> Self {
        self.0.should_repeat = true;
        self
    }

    pub(crate) fn mark_retryable(mut self) -> Self {
        self.0.is_retryable = true;
        self
    }

    /// Records how far the request has got, so that a repeat continues from there.
    pub(crate) fn with_progress(mut self, progress: Progress) -> Self {
        self.0.progress = Some(progress);
        self
    }

    /// Adds the namespace's name if the problem is about a quota, a limit, or a user or role that does not exist there.
    pub(crate) fn with_namespace_name(mut self, namespace: &str) -> Self {
        if self.0.is_about_missing_account {
            self.0.detail = Some(format!("{} in the namespace {namespace}", self.detail()));
        }
        if matches!(self.0.code, Code::StorageFull | Code::LimitReached) {
            self.0.detail = self.0.detail.map(|detail| format!("namespace {namespace}: {detail}"));
            self.0.extra_fields.write_string("namespace", namespace);
        }
        self
    }

    /// Sets the service's response header, unless it is already set.
    pub(crate) fn with_header_if_unset(mut self, header: Header) -> Self {
        self.0.header.get_or_insert(header);
        self
    }

    pub(crate) fn with_header(mut self, header: Header) -> Self {
        self.0.header = Some(header);
        self
    }

    /// Lists the supported alternatives in a response header such as `Allow` or `Accept`.
    pub(crate) fn with_alternatives(mut self, header: HeaderName, all: &[&str]) -> Self {
        self.0.alternatives = Some((header, all.join(", ")));
        self
    }

    pub(crate) fn with_retry_after(mut self, seconds: u64) -> Self {
        self.0.retry_after_s = Some(seconds);
        self
    }

    pub(crate) fn with_admission(mut self, admission: Admission) -> Self {
        self.0.admission = Some(admission);
        self
    }

    /// Appends the unreachable voters to the detail, if any are known.
    pub(crate) fn append_unreachable_voters(&mut self, missing: &[String]) {
        if let Some(detail) = self.0.detail.as_mut().filter(|_| !missing.is_empty()) {
            detail.push_str(&format!("; these voters cannot be reached: {}", missing.join(", ")));
        }
    }

    /// Returns the size in bytes of the problem's extra JSON fields.
    pub(crate) fn extra_fields_len(&self) -> usize {
        self.0.extra_fields.len()
    }

    pub(crate) fn code(&self) -> Code {
        self.0.code
    }

    /// Takes the service's response header. There is one if the failure came after the service responded.
    pub(crate) fn take_header(&mut self) -> Option<Header> {
        self.0.header.take()
    }

    /// Returns the problem document, without a final newline.
    pub(crate) fn to_json(&self, around: ProblemContext<'_>) -> Vec<u8> {
        let inner = &*self.0;
        let facts = inner.code.info();
        let mut json = Writer::with_capacity(256);
        json.begin_object();
        json.write_string("type", &format!("urn:tenure:problem:{}", facts.slug));
        json.write_string("code", facts.slug);
        json.write_string("title", facts.title);
        json.write_i64("status", i64::from(facts.status));
        if let Some(detail) = &inner.detail {
            json.write_string("detail", detail);
        }
        if let Some(hint) = inner.hint.as_deref().or(facts.hint) {
            json.write_string("hint", hint);
        }
        if around.is_write {
            let applied = match inner.applied {
                Some(Applied::Unknown) => "unknown",
                Some(Applied::No) | None => "no",
            };
            json.write_string("applied", applied);
        }
        json.write_bool("retryable", facts.retryable || inner.is_retryable);
        if let Some(revision) = around.revision {
            json.write_i64("revision", revision);
        }
        if !around.request_id.is_empty() {
            json.write_string("request_id", around.request_id);
        }
        if inner.extra_fields.len() > 0 {
            json.append_fields(&inner.extra_fields);
        }
        json.end_object();
        if around.pretty { pretty_print(&json.into_bytes()) } else { json.into_bytes() }
    }

    /// Writes a short form of the problem into an open JSON object, for a line of a stream.
    pub(crate) fn write_summary(&self, json: &mut Writer) {
        let inner = &*self.0;
        let facts = inner.code.info();
        json.write_string("code", facts.slug);
        json.write_i64("status", i64::from(facts.status));
        json.write_string("detail", inner.detail.as_deref().unwrap_or(facts.title));
        json.write_bool("retryable", facts.retryable);
        if inner.extra_fields.len() > 0 {
            json.append_fields(&inner.extra_fields);
        }
    }

    pub(crate) fn into_response(mut self, around: ProblemContext<'_>) -> Response<Body> {
        let mut text = self.to_json(around);
        text.push(b'\n');
        let facts = self.0.code.info();
        let mut response = Response::new(Body::from_bytes(text).with_admission(self.0.admission.take()));
        *response.status_mut() = StatusCode::from_u16(facts.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        // A write that timed out before it was proposed can be retried at once.
        if facts.retryable && !(around.is_write && self.0.code == Code::Timeout) {
            headers.insert(RETRY_AFTER, self.0.retry_after_s.unwrap_or(1).into());
        }
        if self.0.code == Code::Unauthenticated {
            // Not Basic, which would make browsers ask for a password.
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some((header, all)) = self.0.alternatives
            && let Ok(all) = HeaderValue::try_from(all)
        {
            headers.insert(header, all);
        }
        headers.extend(self.0.progress.clone().map(Progress::into_headers).unwrap_or_default());
        if self.0.should_repeat {
            response.extensions_mut().insert(Reroute::Repeat);
        }
        response
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let verdict = classify_failure(&failure);
        let detail = match &failure {
            // Internal details belong in the log, not in the response.
            Failure::Fault(_) => "this member has failed".to_owned(),
            Failure::Rejected(_) | Failure::Unavailable { .. } => failure.to_string(),
        };
        let mut problem = Self::new(verdict.code, detail).with_applied(verdict.applied);
        problem.0.extra_fields = verdict.extra_fields;
        problem.0.is_about_missing_account = matches!(verdict.code, Code::UserNotFound | Code::RoleNotFound);
        problem.0.should_repeat = Reroute::may_help_with(&failure);
        problem.0.cause = Some(failure);
        problem
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Self {
        Failure::from(rejection).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem_to_json(problem: &Problem, mutates: bool) -> String {
        let around = ProblemContext { is_write: mutates, revision: Some(57), request_id: "01K", pretty: false };
        String::from_utf8(problem.to_json(around)).unwrap()
    }

    #[test]
    fn problem_json_matches_the_documented_format() {
        let problem = Problem::new(Code::PreconditionFailed, "a is at revision 42, If-Match asked for 12")
            .with_json_field("current", br#"{"key":"a"}"#);
        let expected = concat!(
            r#"{"type":"urn:tenure:problem:precondition-failed","code":"precondition-failed","#,
            r#""title":"Precondition failed","status":412,"detail":"a is at revision 42, If-Match asked for 12","#,
            r#""hint":"read the key again and retry with the new ETag","applied":"no","retryable":false,"#,
            r#""revision":57,"request_id":"01K","current":{"key":"a"}}"#
        );
        assert_eq!(problem_to_json(&problem, true), expected);
    }

    #[test]
    fn read_errors_omit_the_applied_field() {
        let problem = Problem::from(Failure::from(Rejection::Compacted { requested: 3, compacted: 9, current: 57 }));
        let text = problem_to_json(&problem, false);
        assert!(!text.contains("applied"), "{text}");
        assert!(text.contains(r#""compacted_revision":9"#), "{text}");
    }

    #[test]
    fn fault_response_hides_internal_details() {
        let text = problem_to_json(&Failure::Fault("/var/lib/x: EIO".into()).into(), true);
        assert!(!text.contains("EIO") && text.contains(r#""applied":"unknown""#), "{text}");
    }
}
