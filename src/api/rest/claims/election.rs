//! The operations that only elections have: proclaiming a value, waiting for another leader, and observing leaders.

use super::encode;
use super::hold::problem_line;
use super::request::{checked_value, read_name, read_name_and_lease};
use crate::api::body::Body;
use crate::api::call::{ALWAYS, Call, IN_NAMESPACE, NAMESPACE, Outcome, READ, read_options};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::receive;
use crate::api::rest::conditions::{Tags, etag, header_tags};
use crate::api::rest::fields::{Fields, parse_body};
use crate::api::rest::idempotency;
use crate::api::rest::query::Names;
use crate::api::rest::streaming::{NDJSON, SSE, SSE_RETRY, reply_with_stream};
use crate::api::rest::watch::seen_last;
use crate::model::ClaimKind;
use crate::model::limits::WAIT_MAX_MS;
use crate::service::Consistency;
use crate::service::claims::{Leader, Observer};
use bytes::Bytes;
use futures_util::stream::unfold;
use hyper::StatusCode;
use hyper::header::{ETAG, IF_NONE_MATCH};
use std::io;
use std::time::Duration;

const WATCH: Names = Names { allowed: &[&["wait"], READ, NAMESPACE, ALWAYS] };
const OBSERVE: Names = Names { allowed: &[&["bookmarks", "format"], READ, NAMESPACE, ALWAYS] };

const BOOKMARKS: Duration = Duration::from_secs(5);

/// Handles `GET /v1/elections/{name}`. The ETag is the leader's token.
pub(crate) async fn watch_leader(call: &mut Call) -> Outcome {
    let query = call.query(&WATCH)?;
    let of = read_name(call, ClaimKind::Election)?;
    call.accepts(&["application/json"])?;
    let known = match header_tags(call, &IF_NONE_MATCH)? {
        None => None,
        Some(Tags::Of(revisions)) if revisions.len() <= 1 => revisions.first().copied(),
        Some(_) => return Err(Problem::parameter("if-none-match", "give the one ETag that is known")),
    };
    let given = call.parts.headers.contains_key(IF_NONE_MATCH);
    let mut context = call.context(&query)?;
    let wait = query.duration("wait")?.unwrap_or_default().min(Duration::from_millis(WAIT_MAX_MS));
    context.timeout += wait;
    let service = call.service.clone();
    let answer = service.claim().wait_for_new_leader(&context, read_options(&query)?, &of, known, wait).await?;
    let leader = answer.body.holders().next().map(|leader| leader.token);
    let unchanged = given && leader.is_some() && leader == known;
    let mut answered = if unchanged {
        super::super::kv::not_modified(answer.header)
    } else {
        let mut json = Writer::with_capacity(256);
        encode::queue(&mut json, &answer.body);
        call.json(StatusCode::OK, Some(answer.header), json)?
    };
    if let Some(token) = leader {
        answered.response.headers_mut().insert(ETAG, etag(token));
    }
    Ok(answered)
}

/// Handles `PUT …/claims/{lease}`. The value is the raw body, or a field of a JSON body.
pub(crate) async fn proclaim(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    let (of, lease) = read_name_and_lease(call, ClaimKind::Election)?;
    let context = call.context(&query)?;
    let given = call.header_text("content-type")?.unwrap_or_default();
    let is_json =
        given.split(';').next().is_some_and(|essence| essence.trim().eq_ignore_ascii_case("application/json"));
    let body = receive::whole(call).await?;
    let idempotency = idempotency::of(call, &query, &body, &context.caller)?;
    let value = if is_json {
        let mut fields = Fields::of(parse_body(&body)?, "")?;
        let value = fields.bytes("value", "value_base64")?.ok_or_else(|| fields.wrong("value", "there"))?;
        fields.finish()?;
        value
    } else {
        body
    };
    let value = checked_value(value)?;
    let answer = call.service.claim().proclaim(&context, &of, lease, value, idempotency).await?;
    let mut json = Writer::with_capacity(256);
    encode::claim(&mut json, &answer.body);
    idempotency::written(call, StatusCode::OK, answer.header, answer.replayed, json)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Lines,
    Events,
}

/// Handles `GET …/{name}/observe`, which streams changes of leader.
pub(crate) async fn observe(call: &mut Call) -> Outcome {
    let query = call.query(&OBSERVE)?;
    let of = read_name(call, ClaimKind::Election)?;
    let accepted = if call.accepted(&[NDJSON, SSE])? == SSE { Form::Events } else { Form::Lines };
    let form = query.choice("format", &[("ndjson", Form::Lines), ("sse", Form::Events)])?.unwrap_or(accepted);
    let bookmarks = match query.text("bookmarks")? {
        Some("off") => None,
        _ => Some(query.duration("bookmarks")?.unwrap_or(BOOKMARKS)),
    };
    let bounds = Duration::from_secs(1)..=Duration::from_secs(300);
    if bookmarks.is_some_and(|every| !bounds.contains(&every)) {
        return Err(Problem::parameter("bookmarks", "`bookmarks` is `off`, or 1s to 5m"));
    }
    let context = call.context(&query)?;
    let mut read = read_options(&query)?;
    let seen = seen_last(call)?;
    // A client that reconnects must not be sent a leader older than the last one it saw.
    if read.consistency != Consistency::Linearizable {
        read.min_revision = read.min_revision.max(seen);
    }
    let admission = call.admit_answer(0)?;
    let answer = call.service.claim().observe_election(&context, read, &of).await?;
    let (observer, request_id) = (Some(answer.body), call.request_id.clone());
    let telling = Telling { observer, begun: false, form, bookmarks, request_id };
    let lines = unfold(telling, |mut telling| async move {
        let line = telling.next().await?;
        Some((Ok::<_, io::Error>(line), telling))
    });
    let content_type = if form == Form::Events { SSE } else { NDJSON };
    Ok(reply_with_stream(answer.header, Body::stream(lines).admitted(Some(admission)), content_type))
}

struct Telling {
    /// `None` after the last line.
    observer: Option<Observer>,
    begun: bool,
    form: Form,
    bookmarks: Option<Duration>,
    request_id: String,
}

impl Telling {
    async fn next(&mut self) -> Option<Bytes> {
        if !std::mem::replace(&mut self.begun, true) && self.form == Form::Events {
            return Some(Bytes::from_static(SSE_RETRY));
        }
        let observer = self.observer.as_mut()?;
        let pause = self.bookmarks.unwrap_or(Duration::MAX);
        let told = match tokio::time::timeout(pause, observer.next()).await {
            Ok(told) => told,
            Err(_) => {
                let revision = observer.revision();
                return Some(self.line("bookmark", Some(revision), |json| json.int("revision", revision)));
            }
        };
        match told {
            Ok(Leader { claim: None, revision }) => {
                Some(self.line("vacant", Some(revision), |json| json.int("revision", revision)))
            }
            Ok(Leader { claim: Some(leader), revision }) => Some(self.line("leader", Some(revision), |json| {
                json.int("revision", revision);
                json.int("token", leader.token);
                json.bytes("value", "value_base64", &leader.value);
                if let Some(owner) = &leader.label.name {
                    json.text("owner", owner);
                }
                json.text("lease", &format!("{:016x}", leader.lease));
            })),
            Err(failure) => {
                self.observer = None;
                let mut json = Writer::default();
                problem_line(&mut json, &Problem::from(failure), &self.request_id);
                Some(self.framed("problem", None, json))
            }
        }
    }

    fn line(&self, kind: &str, id: Option<i64>, write: impl FnOnce(&mut Writer)) -> Bytes {
        let mut json = Writer::with_capacity(128);
        json.open();
        json.text("type", kind);
        write(&mut json);
        json.close();
        self.framed(kind, id, json)
    }

    fn framed(&self, kind: &str, id: Option<i64>, json: Writer) -> Bytes {
        let data = json.into_bytes();
        if self.form == Form::Lines {
            return [&data[..], b"\n"].concat().into();
        }
        let id = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
        [format!("event: {kind}\n{id}data: ").as_bytes(), &data, b"\n\n"].concat().into()
    }
}
