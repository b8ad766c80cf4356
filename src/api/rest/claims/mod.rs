//! Locks, semaphores and elections: `/v1/locks`, `/v1/semaphores`, `/v1/elections`. They share one set of handlers, and
//! the route passes in the kind.

mod election;
mod encode;
mod hold;
mod request;

pub(crate) use election::{observe, proclaim, watch_leader};
pub(crate) use hold::post as hold;

use super::cursor::{Cursor, filter_hash};
use super::idempotency;
use super::list::link_next;
use super::query::Names;
use crate::api::call::{ALWAYS, Call, IN_NAMESPACE, NAMESPACE, Outcome, READ, read_options};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::receive;
use crate::model::ClaimKind;
use crate::model::limits::{LIST_PAGE_DEFAULT, LIST_PAGE_MAX, WAIT_MAX_MS};
use crate::service::claims::{Acquired, ClaimList};
use hyper::StatusCode;
use request::{Asked, query_names, read_name, read_name_and_lease, read_request};
use std::time::Duration;

const LIST: Names = Names { allowed: &[&["prefix", "limit", "cursor"], READ, NAMESPACE, ALWAYS] };
const GET: Names = Names { allowed: &[READ, NAMESPACE, ALWAYS] };
const CLAIM: Names = Names { allowed: &[&["wait"], READ, NAMESPACE, ALWAYS] };

pub(crate) async fn list(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.query(&LIST)?;
    call.accepts(&["application/json"])?;
    let context = call.context(&query)?;
    let name_prefix = query.text("prefix")?.unwrap_or_default().to_owned();
    let limit = query.count("limit")?.unwrap_or(LIST_PAGE_DEFAULT).min(LIST_PAGE_MAX);
    let filter = filter_hash([kind.plural().as_bytes(), name_prefix.as_bytes()]);
    let resume = query.text("cursor")?.map(|text| Cursor::decode(text, filter)).transpose()?;
    let resume = resume.map(|cursor| cursor.resume);
    let list = ClaimList { kind, name_prefix, limit, resume };
    let answer = call.service.claim().list_queues(&context, read_options(&query)?, list).await?;
    let mut json = Writer::with_capacity(64 + answer.body.items.len() * 256);
    json.open();
    json.name("items");
    json.open_list();
    answer.body.items.iter().for_each(|queue| encode::queue(&mut json, queue));
    json.close_list();
    json.bool("more", answer.body.next.is_some());
    let revision = answer.header.revision;
    let next = answer.body.next.map(|resume| Cursor { revision, filter, resume }.encode());
    if let Some(next) = &next {
        json.text("next", next);
    }
    json.close();
    let mut answered = call.json(StatusCode::OK, Some(answer.header), json)?;
    link_next(call, next.as_deref(), &mut answered);
    Ok(answered)
}

pub(crate) async fn get(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.query(&GET)?;
    let of = read_name(call, kind)?;
    call.accepts(&["application/json"])?;
    let context = call.context(&query)?;
    let answer = call.service.claim().get_queue(&context, read_options(&query)?, &of).await?;
    let mut json = Writer::with_capacity(256);
    encode::queue(&mut json, &answer.body);
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn acquire(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.query(query_names(kind))?;
    let of = read_name(call, kind)?;
    call.body_is(&["application/json"])?;
    let mut context = call.context(&query)?;
    let body = receive::whole(call).await?;
    let Asked { request, wait, enqueue } = read_request(&query, &body, of)?;
    let wait = wait.unwrap_or_default();
    let idempotency = idempotency::of(call, &query, &body, &context.caller)?;
    if idempotency.is_some() && !wait.is_zero() {
        return Err(Problem::parameter("idempotency-key", "a call that waits takes no `Idempotency-Key`")
            .hint("grant a lease and name it: the same lease asking again gets the same claim"));
    }
    let service = call.service.clone();
    let answer = if enqueue {
        service.claim().enqueue(&context, request, idempotency).await?
    } else {
        context.timeout += wait;
        service.claim().acquire(&context, request, wait, idempotency).await?
    };
    let (status, claim) = match answer.body {
        Acquired::Held(claim) => (StatusCode::OK, claim),
        Acquired::Waiting(claim) => (StatusCode::ACCEPTED, claim),
        Acquired::Refused { holder, waiting, waited_ms } => {
            return Err(encode::refusal(kind, holder.as_ref(), waiting, waited_ms).header(answer.header));
        }
    };
    let mut json = Writer::with_capacity(256);
    encode::claim(&mut json, &claim);
    idempotency::written(call, status, answer.header, answer.replayed, json)
}

pub(crate) async fn claim_get(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.query(&CLAIM)?;
    let (of, lease) = read_name_and_lease(call, kind)?;
    call.accepts(&["application/json"])?;
    let mut context = call.context(&query)?;
    let wait = query.duration("wait")?.unwrap_or_default().min(Duration::from_millis(WAIT_MAX_MS));
    context.timeout += wait;
    let answer = call.service.claim().get(&context, read_options(&query)?, &of, lease, wait).await?;
    let mut json = Writer::with_capacity(256);
    encode::claim(&mut json, &answer.body);
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn release(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    let (of, lease) = read_name_and_lease(call, kind)?;
    let context = call.context(&query)?;
    let idempotency = idempotency::of(call, &query, b"", &context.caller)?;
    let answer = call.service.claim().release(&context, &of, lease, idempotency).await?;
    let mut json = Writer::default();
    json.open();
    json.bool("released", true);
    json.int("revision", answer.header.revision);
    json.close();
    idempotency::written(call, StatusCode::OK, answer.header, answer.replayed, json)
}

pub(crate) async fn break_claims(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    let of = read_name(call, kind)?;
    let context = call.context(&query)?;
    idempotency::refuse(call)?;
    let answer = call.service.claim().force_release(&context, &of).await?;
    let mut json = Writer::with_capacity(256);
    json.open();
    json.name("broken");
    json.open_list();
    answer.body.iter().for_each(|claim| encode::claim(&mut json, claim));
    json.close_list();
    json.int("revision", answer.header.revision);
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}
