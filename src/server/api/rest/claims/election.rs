//! The operations that only elections have: proclaiming a value, waiting for another leader, and observing leaders.

use super::encode;
use super::hold::write_problem_line;
use super::request::{claim_name_from_path, has_json_body, name_and_lease_from_path, validate_election_value};
use crate::body::Body;
use crate::call::{ALWAYS, Call, NAMESPACE, NAMESPACED_PARAMS, Outcome, READ, parse_read_options};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::receive;
use crate::relay::ResumePoint;
use crate::rest::codec::conditions::{ETagList, parse_etag_header, strong_etag};
use crate::rest::codec::fields::{Fields, parse_json_body};
use crate::rest::codec::idempotency;
use crate::rest::codec::query::{AllowedParams, Query};
use crate::rest::codec::streaming::{NDJSON, SSE, SSE_RETRY, reply_with_stream};
use crate::rest::watch::read_last_event_id;
use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::stream::unfold;
use hyper::StatusCode;
use hyper::header::{ETAG, IF_NONE_MATCH};
use std::io;
use std::time::Duration;
use tenure_model::ClaimKind;
use tenure_model::limits::WAIT_MAX_MS;
use tenure_service::claims::{Leader, Observer};
use tenure_service::{BookmarkTimer, Consistency, Service};

const WATCH: AllowedParams = AllowedParams { allowed: &[&["wait"], READ, NAMESPACE, ALWAYS] };
const OBSERVE: AllowedParams = AllowedParams { allowed: &[&["bookmarks", "format"], READ, NAMESPACE, ALWAYS] };

const BOOKMARK_INTERVAL_DEFAULT: Duration = Duration::from_secs(5);

/// Handles `GET /v1/elections/{name}`. The ETag is the leader's token.
pub(crate) async fn get_or_wait_for_leader(call: &mut Call) -> Outcome {
    let query = call.parse_query(&WATCH)?;
    let of = claim_name_from_path(call, ClaimKind::Election)?;
    call.require_acceptable_type(&["application/json"])?;
    let known = match parse_etag_header(call, &IF_NONE_MATCH)? {
        None => None,
        Some(ETagList::Revisions(revisions)) if revisions.len() <= 1 => revisions.first().copied(),
        Some(_) => {
            return Err(Problem::invalid_parameter(
                "if-none-match",
                "give exactly one ETag: the last one you received",
            ));
        }
    };
    let given = call.parts.headers.contains_key(IF_NONE_MATCH);
    let mut context = call.build_context(&query)?;
    let wait = query.get_duration("wait")?.unwrap_or_default().min(Duration::from_millis(WAIT_MAX_MS));
    let wait = call.continuation().remaining_wait(wait);
    context.timeout += wait;
    let service = call.service.clone();
    let answer = service.claim().wait_for_new_leader(&context, parse_read_options(&query)?, &of, known, wait).await?;
    let leader = answer.body.holders().next().map(|leader| leader.token);
    let unchanged = given && leader.is_some() && leader == known;
    let mut answered = if unchanged {
        super::super::kv::not_modified_response(answer.header)
    } else {
        call.respond(StatusCode::OK, Some(answer.header), &encode::describe_queue(&answer.body))?
    };
    if let Some(token) = leader {
        answered.response.headers_mut().insert(ETAG, strong_etag(token));
    }
    Ok(answered)
}

/// Handles `PUT …/claims/{lease}`. With `ttl` it is the call that locks have too. Without, it only publishes a value.
pub(crate) async fn put_or_proclaim(call: &mut Call) -> Outcome {
    if Query::parse_single_param(call.parts.uri.query(), "ttl")?.contains("ttl") {
        Box::pin(super::put_claim(call, ClaimKind::Election)).await
    } else {
        proclaim(call).await
    }
}

/// Publishes the leader's value, which is the raw body or a field of a JSON body.
async fn proclaim(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    let (of, lease) = name_and_lease_from_path(call, ClaimKind::Election)?;
    let context = call.build_context(&query)?;
    let is_json = has_json_body(call)?;
    let body = receive::read_whole_body(call).await?;
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let value = if is_json {
        let mut fields = Fields::from_object(parse_json_body(&body)?, "")?;
        let value =
            fields.take_bytes("value", "value_base64")?.ok_or_else(|| fields.invalid_field_error("value", "there"))?;
        fields.reject_unknown_fields()?;
        value
    } else {
        body
    };
    let value = validate_election_value(value)?;
    let answer = call.service.claim().proclaim(&context, &of, lease, value, idempotency).await?;
    let json = Writer::from_message(&encode::describe_claim(&answer.body));
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StreamFormat {
    Ndjson,
    Sse,
}

/// Handles `GET …/{name}/observe`, which streams changes of leader.
pub(crate) async fn observe(call: &mut Call) -> Outcome {
    let query = call.parse_query(&OBSERVE)?;
    let of = claim_name_from_path(call, ClaimKind::Election)?;
    let accepted =
        if call.negotiate_media_type(&[NDJSON, SSE])? == SSE { StreamFormat::Sse } else { StreamFormat::Ndjson };
    let form = query
        .get_choice("format", &[("ndjson", StreamFormat::Ndjson), ("sse", StreamFormat::Sse)])?
        .unwrap_or(accepted);
    let bookmarks = match query.get_string("bookmarks")? {
        Some("off") => None,
        _ => Some(query.get_duration("bookmarks")?.unwrap_or(BOOKMARK_INTERVAL_DEFAULT)),
    };
    let bounds = Duration::from_secs(1)..=Duration::from_secs(300);
    if bookmarks.is_some_and(|every| !bounds.contains(&every)) {
        return Err(Problem::invalid_parameter(
            "bookmarks",
            "`bookmarks` must be `off`, or a duration between 1s and 5m",
        ));
    }
    let context = call.build_context(&query)?;
    let mut read = parse_read_options(&query)?;
    let seen = read_last_event_id(call)?;
    // A client that reconnects must not be sent a leader older than the last one it saw.
    if read.consistency != Consistency::Linearizable {
        read.min_revision = read.min_revision.max(seen);
    }
    let admission = call.reserve_response_budget(0)?;
    let answer = call.service.claim().observe_election(&context, read, &of).await?;
    let (observer, request_id) = (Some(answer.body), call.request_id.clone());
    let resume_point = ResumePoint::default();
    let telling = LeaderStream {
        observer,
        has_started: false,
        format: form,
        bookmarks: bookmarks.map(|every| BookmarkTimer::new(call.service.clone(), every)),
        request_id,
        service: call.service.clone(),
        resume_point: resume_point.clone(),
    };
    let lines = unfold(telling, |mut telling| async move {
        let line = telling.next_event().await?;
        Some((Ok::<_, io::Error>(line), telling))
    });
    let content_type = if form == StreamFormat::Sse { SSE } else { NDJSON };
    let body = Body::from_stream(lines).with_admission(Some(admission));
    let mut reply = reply_with_stream(answer.header, body, content_type);
    if call.service.namespace().is_some() {
        reply.response.extensions_mut().insert(resume_point);
    }
    Ok(reply)
}

struct LeaderStream {
    /// `None` after the last line.
    observer: Option<Observer>,
    has_started: bool,
    format: StreamFormat,
    bookmarks: Option<BookmarkTimer>,
    request_id: String,
    service: Service,
    /// Set if the stream ends because its namespace has moved, so that it continues in the new group.
    resume_point: ResumePoint,
}

impl LeaderStream {
    async fn next_event(&mut self) -> Option<Bytes> {
        if !std::mem::replace(&mut self.has_started, true) && self.format == StreamFormat::Sse {
            return Some(Bytes::from_static(SSE_RETRY));
        }
        let observer = self.observer.as_mut()?;
        let told = tokio::select! {
            biased;
            told = observer.next() => told,
            Some(()) = OptionFuture::from(self.bookmarks.as_mut().map(BookmarkTimer::wait_until_due)) => {
                let revision = observer.revision();
                return Some(
                    self.format_event("bookmark", Some(revision), |json| json.write_i64("revision", revision)),
                );
            }
        };
        match told {
            Ok(Leader { claim: None, revision }) => {
                Some(self.format_event("vacant", Some(revision), |json| json.write_i64("revision", revision)))
            }
            Ok(Leader { claim: Some(leader), revision }) => Some(self.format_event("leader", Some(revision), |json| {
                json.write_i64("revision", revision);
                json.write_i64("token", leader.token);
                json.write_utf8_or_base64("value", "value_base64", &leader.value);
                if let Some(owner) = &leader.label.name {
                    json.write_string("owner", owner);
                }
                json.write_string("lease", &format!("{:016x}", leader.lease));
            })),
            Err(_) if self.service.has_moved() => {
                self.resume_point.set_params(format!("min_revision={}", observer.revision()));
                None
            }
            Err(failure) => {
                self.observer = None;
                let mut json = Writer::default();
                write_problem_line(&mut json, &Problem::from(failure), &self.request_id);
                Some(self.frame_as_ndjson_or_sse("problem", None, json))
            }
        }
    }

    fn format_event(&self, kind: &str, id: Option<i64>, write: impl FnOnce(&mut Writer)) -> Bytes {
        let mut json = Writer::with_capacity(128);
        json.begin_object();
        json.write_string("type", kind);
        write(&mut json);
        json.end_object();
        self.frame_as_ndjson_or_sse(kind, id, json)
    }

    fn frame_as_ndjson_or_sse(&self, kind: &str, id: Option<i64>, json: Writer) -> Bytes {
        let data = json.into_bytes();
        if self.format == StreamFormat::Ndjson {
            return [&data[..], b"\n"].concat().into();
        }
        let id = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
        [format!("event: {kind}\n{id}data: ").as_bytes(), &data, b"\n\n"].concat().into()
    }
}
