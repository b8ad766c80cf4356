//! Operations on a single key: `/v1/kv/{key}`.

use super::codec::conditions::{Conditions, ETagList, parse_etag_header, strong_etag, weak_etag};
use super::codec::fields::strip_byte_order_mark;
use super::codec::keys::KEY_ENCODING;
use super::codec::media::{EXPECTED_MEDIA_TYPE, is_media_type};
use super::codec::query::{AllowedParams, Query};
use super::codec::secrets::{SecretFilter, SecretPolicy, TENURE_SECRETS};
use super::codec::{idempotency, response};
use super::ttl::{LEASE_PARAMS, format_lease_expiry, lease_choice_from_query};
use crate::body::Body;
use crate::call::{
    ALWAYS, Call, NAMESPACE, Outcome, READ, Reply as Answered, WRITE, parse_read_options, strip_media_type_parameters,
};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::{Writer, parse};
use crate::receive;
use bytes::Bytes;
use hyper::header::{
    CACHE_CONTROL, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderMap, HeaderName, HeaderValue,
    IF_MATCH, IF_NONE_MATCH, LOCATION, VARY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};
use std::mem;
use std::time::Duration;
use tenure_model::limits::WAIT_MAX_MS;
use tenure_model::log::{Op, OpReply, Reply, Txn, TxnReply};
use tenure_model::{Failure, Fault, KeyRange, KeyValue, LeaseChoice, PutOp, RangeOp, Revision, Why};
use tenure_service::{Answer, Context, Header, Priority, ReadOptions, Sender, WaitOp};

const TENURE_CREATE_REVISION: HeaderName = HeaderName::from_static("tenure-create-revision");
/// The revision that a historical read was served at.
const TENURE_READ_REVISION: HeaderName = HeaderName::from_static("tenure-read-revision");
const TENURE_VERSION: HeaderName = HeaderName::from_static("tenure-version");
const TENURE_LEASE: HeaderName = HeaderName::from_static("tenure-lease");
pub(super) const TENURE_WAIT_MS: HeaderName = HeaderName::from_static("tenure-wait-ms");
/// Defined by RFC 5789.
const ACCEPT_PATCH: HeaderName = HeaderName::from_static("accept-patch");
const MERGE_PATCH: &str = "application/merge-patch+json";
const TENURE_TTL_MS: HeaderName = HeaderName::from_static("tenure-ttl-ms");

const GET: AllowedParams =
    AllowedParams { allowed: &[&["revision", "at", "format", "wait"], READ, KEY_ENCODING, NAMESPACE, ALWAYS] };
const HEAD: AllowedParams =
    AllowedParams { allowed: &[&["revision", "at", "format"], READ, KEY_ENCODING, NAMESPACE, ALWAYS] };
const PUT: AllowedParams =
    AllowedParams { allowed: &[&["cas", "prev", "renew"], LEASE_PARAMS, KEY_ENCODING, WRITE, NAMESPACE, ALWAYS] };
const PATCH: AllowedParams =
    AllowedParams { allowed: &[&["cas", "prev"], LEASE_PARAMS, KEY_ENCODING, WRITE, NAMESPACE, ALWAYS] };
const DELETE: AllowedParams = AllowedParams { allowed: &[&["cas", "prev"], KEY_ENCODING, WRITE, NAMESPACE, ALWAYS] };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Raw,
    Json,
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let is_head = call.parts.method == hyper::Method::HEAD;
    let query = call.parse_query(if is_head { &HEAD } else { &GET })?;
    let key = call.decode_key(&query)?;
    let context = call.build_context(&query)?;
    let read = parse_read_options(&query)?;
    let format = query.get_choice("format", &[("raw", Format::Raw), ("json", Format::Json)])?.unwrap_or(Format::Raw);
    let revision = call.resolve_revision(&context, read, query.get_read_revision_or_time()?).await?;
    let (matches, none_match) = (parse_etag_header(call, &IF_MATCH)?, parse_etag_header(call, &IF_NONE_MATCH)?);
    let wait = query.get_duration("wait")?.map(|wait| wait.min(Duration::from_millis(WAIT_MAX_MS)));
    let policy = SecretPolicy::from_request(call)?;
    if format == Format::Json {
        policy.take_over_audit();
    }
    let answer = match wait {
        None => {
            let range = RangeOp { revision, ..RangeOp::at_latest_revision(KeyRange::key(key.clone())) };
            call.service.kv().range(&context, read, range).await?
        }
        Some(_) if revision != 0 => {
            return Err(Problem::invalid_parameter(
                "wait",
                "`revision` cannot be used with `wait`, which watches the current state",
            ));
        }
        Some(wait) => {
            let wait = call.continuation().remaining_wait(wait);
            wait_for_change(call, context, read, key.clone(), none_match.as_ref(), wait).await?
        }
    };
    let header = answer.header;
    let Some(mut kv) = answer.body.kvs.into_iter().next() else {
        let missing = match revision {
            0 => key_not_found_error(&key),
            _ => {
                let detail = format!("{} did not exist at revision {revision}", String::from_utf8_lossy(&key));
                Problem::new(Code::KeyNotFound, detail).with_store_key(&key)
            }
        };
        return Err(missing.with_header(header));
    };
    if matches.is_some_and(|tags| !tags.matches_entry(&kv)) {
        let key = String::from_utf8_lossy(&key);
        let detail = format!("{key} is at revision {}, which does not match `If-Match`", kv.mod_revision);
        return Err(Problem::new(Code::PreconditionFailed, detail).with_header(header));
    }
    let unchanged = none_match.is_some_and(|tags| tags.matches_entry(&kv));
    let ttl_ms = call.service.lease().ttl_ms(kv.lease);
    let mut answered = match (unchanged, format) {
        (true, _) => not_modified_response(header),
        (false, Format::Raw) => raw_value_response(call, header, &mut kv)?,
        (false, Format::Json) => {
            let mut json = Writer::with_capacity(kv.value.len() + kv.key.len() + 160);
            let values = policy.build_filter(&call.service).choose_display(&key, Some(kv.mod_revision), false);
            response::write_entry_with_ttl(&mut json, &kv, values, ttl_ms);
            call.json_response(StatusCode::OK, Some(header), json)?
        }
    };
    let headers = answered.response.headers_mut();
    add_entry_headers(headers, &kv);
    if format == Format::Json {
        headers.append(VARY, HeaderValue::from_static(TENURE_SECRETS));
    }
    if policy.is_requested() {
        // A key can become secret without getting a new ETag.
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
    if revision != 0 {
        headers.insert(TENURE_READ_REVISION, revision.into());
    }
    if let Some(ttl_ms) = ttl_ms {
        // The JSON body includes the remaining TTL, which keeps changing, so the ETag is weak.
        if format == Format::Json {
            headers.insert(ETAG, weak_etag(kv.mod_revision));
        }
        headers.insert(TENURE_TTL_MS, ttl_ms.into());
    }
    if let Some(wait) = wait {
        headers.insert(TENURE_WAIT_MS, u64::try_from(wait.as_millis()).unwrap_or(WAIT_MAX_MS).into());
    }
    Ok(answered)
}

pub(super) fn key_not_found_error(key: &Bytes) -> Problem {
    Problem::new(Code::KeyNotFound, format!("{} does not exist", String::from_utf8_lossy(key))).with_store_key(key)
}

async fn wait_for_change(
    call: &Call,
    mut context: Context,
    read: ReadOptions,
    key: Bytes,
    none_match: Option<&ETagList>,
    wait: Duration,
) -> Result<Answer<tenure_model::RangeReply>, Problem> {
    let known = match none_match {
        None => None,
        Some(ETagList::Revisions(revisions)) if revisions.len() <= 1 => revisions.first().copied(),
        Some(_) => {
            return Err(Problem::invalid_parameter(
                "if-none-match",
                "with `wait`, give exactly one ETag: the last one you received",
            ));
        }
    };
    context.timeout += wait;
    let waited = call.service.kv().wait_for_change(&context, read, WaitOp { key, known, wait });
    match call.service.stopping().run_until_cancelled(waited).await {
        Some(answer) => Ok(answer?),
        None => Err(Failure::not_proposed(Why::ShuttingDown).into()),
    }
}

/// Responds with the raw value, moved out of `kv`, and its stored content type. The sandbox policy keeps a stored web
/// page from running with this origin. The resource policy keeps another origin from loading a stored script or style.
fn raw_value_response(call: &Call, header: Header, kv: &mut KeyValue) -> Outcome {
    let admission = call.reserve_response_budget(kv.value.len())?;
    let declared = kv.content_type.as_deref().and_then(|declared| HeaderValue::try_from(declared).ok());
    let undeclared = || match std::str::from_utf8(&kv.value) {
        Ok(_) => HeaderValue::from_static("text/plain; charset=utf-8"),
        Err(_) => HeaderValue::from_static("application/octet-stream"),
    };
    let has_own_type = declared.is_some();
    let (content_type, is_empty) = (declared.unwrap_or_else(undeclared), kv.value.is_empty());
    let mut response = Response::new(Body::from_bytes(mem::take(&mut kv.value)).with_admission(Some(admission)));
    let headers = response.headers_mut();
    headers.reserve(16);
    headers.insert(CONTENT_TYPE, content_type);
    // A get bypasses the router, and over HTTP/2 hyper adds the length only to a body that is not empty.
    if is_empty {
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if has_own_type {
        headers.insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    }
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox; default-src 'none'"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Ok(Answered { header: Some(header), response })
}

pub(super) fn not_modified_response(header: Header) -> Answered {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Answered { header: Some(header), response }
}

fn add_entry_headers(headers: &mut HeaderMap, kv: &KeyValue) {
    headers.insert(ETAG, strong_etag(kv.mod_revision));
    headers.insert(TENURE_CREATE_REVISION, kv.create_revision.into());
    headers.insert(TENURE_VERSION, kv.version.into());
    if kv.lease != 0
        && let Ok(lease) = HeaderValue::try_from(format!("{:016x}", kv.lease))
    {
        headers.insert(TENURE_LEASE, lease);
    }
}

/// Returns the content type to store. The default of `curl -d` counts as no type.
fn parse_content_type(call: &Call) -> Result<Option<String>, Problem> {
    match call.header_text(CONTENT_TYPE.as_str())? {
        None | Some("" | "application/x-www-form-urlencoded") => Ok(None),
        Some(declared) if is_media_type(declared) => Ok(Some(declared.to_owned())),
        Some(_) => {
            Err(Problem::invalid_parameter("content-type", format!("`Content-Type` is not {EXPECTED_MEDIA_TYPE}")))
        }
    }
}

pub(crate) async fn put(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PUT)?;
    let key = call.decode_key(&query)?;
    let content_type = parse_content_type(call)?;
    let write = ConditionalWrite::prepare(call, &query, key.clone())?;
    let value = receive::read_whole_body(call).await?;
    let idempotency = idempotency::from_request(call, &query, &value, &write.context.caller)?;
    let lease = lease_choice_from_query(call, &query, LeaseChoice::Detach)?;
    let put = PutOp { key, value, content_type, lease, prev_kv: write.prev_kv, ignore_value: false };
    if query.get_flag("renew")? {
        if let Some(renewed) = Box::pin(write.renew_if_unchanged(call, &put)).await? {
            return Ok(renewed);
        }
        // The request was counted as a renewal, but turns out to be a write.
        let counted = call.service.namespace_table().count_request(|| Sender::from(&call.caller), Some(Priority::Bulk));
        counted.map_err(tenure_model::Failure::from)?;
    }
    write.run(call, Op::Put(put), idempotency).await
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PATCH)?;
    let key = call.decode_key(&query)?;
    let given = call.header_text(CONTENT_TYPE.as_str())?.unwrap_or_default();
    let essence = strip_media_type_parameters(given);
    if !essence.eq_ignore_ascii_case(MERGE_PATCH) {
        return Err(Problem::new(Code::UnsupportedMediaType, format!("patches of type `{given}` are not supported"))
            .with_hint("send an RFC 7396 patch as Content-Type: application/merge-patch+json")
            .with_alternatives(ACCEPT_PATCH, &[MERGE_PATCH]));
    }
    let write = ConditionalWrite::prepare(call, &query, key.clone())?;
    let patch = receive::read_whole_body(call).await?;
    let patch = patch.slice_ref(strip_byte_order_mark(&patch));
    parse(&patch).map_err(|error| Problem::invalid_body(format!("cannot parse the patch as JSON: {error}")))?;
    let idempotency = idempotency::from_request(call, &query, &patch, &write.context.caller)?;
    let lease = lease_choice_from_query(call, &query, LeaseChoice::Keep)?;
    let op = Op::MergePatch { key, patch, prev_kv: write.prev_kv, lease };
    write.run(call, op, idempotency).await
}

pub(crate) async fn delete(call: &mut Call) -> Outcome {
    let query = call.parse_query(&DELETE)?;
    let key = call.decode_key(&query)?;
    let write = ConditionalWrite::prepare(call, &query, key.clone())?;
    let idempotency = idempotency::from_request(call, &query, b"", &write.context.caller)?;
    let op = Op::Delete { range: KeyRange::key(key), prev_kv: write.prev_kv };
    write.run(call, op, idempotency).await
}

/// A conditional write of one key.
struct ConditionalWrite {
    key: Bytes,
    prev_kv: bool,
    context: Context,
    conditions: Conditions,
}

impl ConditionalWrite {
    /// Runs every check that does not need the body.
    fn prepare(call: &Call, query: &Query, key: Bytes) -> Result<Self, Problem> {
        let conditions = Conditions::from_write_request(call, query.get_revision("cas")?, &key)?;
        Ok(Self { context: call.build_context(query)?, prev_kv: query.get_flag("prev")?, conditions, key })
    }

    /// Responds with the key's current revision if only its TTL has to be renewed.
    async fn renew_if_unchanged(&self, call: &mut Call, put: &PutOp) -> Result<Option<Answered>, Problem> {
        if !matches!(put.lease, LeaseChoice::Implicit { .. }) {
            return Err(
                Problem::invalid_parameter("renew", "`renew` needs `ttl`").with_hint("for example ?ttl=15s&renew")
            );
        }
        if !self.conditions.compares.is_empty() || self.prev_kv {
            let problem =
                "`renew` writes unconditionally and cannot be used with `cas`, `prev`, If-Match or If-None-Match";
            return Err(Problem::invalid_parameter("renew", problem));
        }
        let Some(Answer { header, body: kv, .. }) = call.service.lease().renew_if_unchanged(&self.context, put).await?
        else {
            return Ok(None);
        };
        let result = OpReply::Put { key: kv.key, version: kv.version, created: false, lease: kv.lease, prev: None };
        self.success_response(call, header, kv.mod_revision, result).map(Some)
    }

    async fn run(mut self, call: &mut Call, op: Op, idempotency: Option<tenure_model::Idempotency>) -> Outcome {
        let compares = std::mem::take(&mut self.conditions.compares);
        // If the condition fails, read the current entry for the error response.
        let failure = match compares.is_empty() {
            true => Vec::new(),
            false => vec![Op::Range(RangeOp::at_latest_revision(KeyRange::key(self.key.clone())))],
        };
        let txn = Txn { compares, success: vec![op], failure, reply_limit: None };
        let policy = SecretPolicy::from_request(call)?;
        if !self.prev_kv {
            policy.take_over_audit();
        }
        let answer = call.service.kv().run_txn(&self.context, txn, idempotency).await?;
        let Answer { header, body, replayed } = answer;
        let mut answered = match body {
            Reply::Txn(TxnReply { succeeded: true, revision, results, .. }) => {
                let result =
                    results.into_iter().next().ok_or_else(|| unexpected_reply_error("an empty transaction"))?;
                self.success_response(call, header, revision, result)?
            }
            Reply::Txn(TxnReply { results, failed_if, .. }) => {
                let problem = self.precondition_failed_error(results, &failed_if, policy.build_filter(&call.service));
                return Err(call.charge_problem_to_budget(problem).with_header(header));
            }
            Reply::Outcome { succeeded: true, revision } => {
                let mut json = Writer::default();
                response::write_outcome_only_replay(&mut json, Some(&self.key), revision);
                call.json_response(StatusCode::OK, Some(header), json)?
            }
            Reply::Outcome { .. } => {
                return Err(self
                    .precondition_failed_error(Vec::new(), &[], policy.build_filter(&call.service))
                    .with_header(header));
            }
            _ => return Err(unexpected_reply_error("another command's reply")),
        };
        idempotency::set_replayed_header(answered.response.headers_mut(), replayed);
        Ok(answered)
    }

    fn success_response(&self, call: &mut Call, header: Header, revision: Revision, result: OpReply) -> Outcome {
        let (version, created, lease, prev) = match result {
            OpReply::Put { version, created, lease, prev, .. } => (version, created, lease, prev),
            OpReply::MergePatch { version, lease, prev, .. } => (version, false, lease, prev),
            OpReply::Delete { deleted, prev } => {
                let mut json = Writer::with_capacity(64);
                response::write_delete_result(&mut json, deleted, revision, self.prev_kv.then_some(&prev));
                return call.json_response(StatusCode::OK, Some(header), json);
            }
            _ => return Err(unexpected_reply_error("another operation's reply")),
        };
        let mut json = Writer::with_capacity(96 + self.key.len());
        let (previous, expires_at) = (prev.as_ref(), format_lease_expiry(call, lease));
        let expires_at = expires_at.as_deref();
        response::write_put_result(
            &mut json,
            &response::PutResult { key: &self.key, revision, version, created, lease, expires_at, previous },
        );
        let status = if created { StatusCode::CREATED } else { StatusCode::OK };
        let mut answered = call.json_response(status, Some(header), json)?;
        let headers = answered.response.headers_mut();
        headers.insert(ETAG, strong_etag(revision));
        if created && let Ok(location) = HeaderValue::try_from(format_key_location(call)) {
            headers.insert(LOCATION, location);
        }
        Ok(answered)
    }

    fn precondition_failed_error(
        &self,
        results: Vec<OpReply>,
        failed_if: &[u32],
        mut secrets: SecretFilter<'_>,
    ) -> Problem {
        let current = match results.into_iter().next() {
            Some(OpReply::Range(range)) => range.kvs.into_iter().next(),
            _ => None,
        };
        let detail = self.conditions.describe_failure(&self.key, current.as_ref(), failed_if);
        let problem = Problem::new(Code::PreconditionFailed, detail);
        match current {
            Some(kv) => problem
                .with_json_field("current", &response::entry_to_json(&kv, secrets.choose_entry_display(&kv, false))),
            None => problem,
        }
    }
}

/// Reports that the state machine returned the wrong kind of reply. That is a bug on our side, and the write has
/// already happened.
pub(super) fn unexpected_reply_error(what: &str) -> Problem {
    tracing::error!(what, "the state machine returned an unexpected reply");
    Failure::from(Fault::Invariant(format!("{what} was answered"))).into()
}

/// Returns the link to the key that the request names.
fn format_key_location(call: &Call) -> String {
    let uri = &call.parts.uri;
    let encoding = uri.query().unwrap_or_default().split('&').find(|part| part.starts_with("key_encoding="));
    let target = encoding.map_or_else(|| uri.path().to_owned(), |encoding| format!("{}?{encoding}", uri.path()));
    call.link_in_namespace(&target)
}
