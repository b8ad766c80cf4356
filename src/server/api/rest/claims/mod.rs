//! Locks, semaphores and elections: `/v1/locks`, `/v1/semaphores`, `/v1/elections`. They share one set of handlers, and
//! the route passes in the kind.

mod election;
mod encode;
pub(crate) mod hold;
mod put;
mod request;

pub(crate) use election::observe;
pub(crate) use election::{get_or_wait_for_leader, put_or_proclaim};
pub(crate) use hold::post as hold;
pub(crate) use put::put_claim;

use super::codec::cursor::{Cursor, hash_filter_parts};
use super::codec::idempotency;
use super::codec::query::AllowedParams;
use super::list::add_next_page_link;
use crate::call::{ALWAYS, Call, NAMESPACE, NAMESPACED_PARAMS, Outcome, READ, parse_read_options};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::receive;
use crate::relay::Progress;
use hyper::StatusCode;
use request::{
    AcquireRequest, allowed_params_for_kind, claim_name_from_path, name_and_lease_from_path, parse_acquire_request,
};
use std::time::Duration;
use tenure_messages::coordination::Page;
use tenure_model::ClaimKind;
use tenure_model::limits::{LIST_PAGE_DEFAULT, LIST_PAGE_MAX, WAIT_MAX_MS};
use tenure_service::claims::{Acquired, ClaimList, SavedClaim};

const LIST: AllowedParams = AllowedParams { allowed: &[&["prefix", "limit", "cursor"], READ, NAMESPACE, ALWAYS] };
const GET: AllowedParams = AllowedParams { allowed: &[READ, NAMESPACE, ALWAYS] };
const BREAK: AllowedParams = AllowedParams { allowed: &[&["token"], NAMESPACE, ALWAYS] };
const CLAIM: AllowedParams = AllowedParams { allowed: &[&["wait"], READ, NAMESPACE, ALWAYS] };

pub(crate) async fn list_queues(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(&LIST)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let name_prefix = query.get_string("prefix")?.unwrap_or_default().to_owned();
    let limit = query.get_positive_int("limit")?.unwrap_or(LIST_PAGE_DEFAULT).min(LIST_PAGE_MAX);
    let filter = hash_filter_parts([kind.plural().as_bytes(), name_prefix.as_bytes()]);
    let resume = query.get_string("cursor")?.map(|text| Cursor::decode(text, filter)).transpose()?;
    let resume = resume.map(|cursor| cursor.resume);
    let list = ClaimList { kind, name_prefix, limit, resume };
    let answer = call.service.claim().list_queues(&context, parse_read_options(&query)?, list).await?;
    let revision = answer.header.revision;
    let next = answer.body.next.map(|resume| Cursor { revision, filter, resume }.encode());
    let items = answer.body.items.iter().map(encode::describe_queue).collect();
    let page = Page { items, read_only: Vec::new(), more: next.is_some(), next };
    let mut answered = call.respond(StatusCode::OK, Some(answer.header), &page)?;
    add_next_page_link(call, page.next.as_deref(), &mut answered);
    Ok(answered)
}

pub(crate) async fn get_queue(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(&GET)?;
    let of = claim_name_from_path(call, kind)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let answer = call.service.claim().get_queue(&context, parse_read_options(&query)?, &of).await?;
    call.respond(StatusCode::OK, Some(answer.header), &encode::describe_queue(&answer.body))
}

pub(crate) async fn acquire(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(allowed_params_for_kind(kind))?;
    let of = claim_name_from_path(call, kind)?;
    call.require_content_type(&["application/json"])?;
    let mut context = call.build_context(&query)?;
    let body = receive::read_whole_body(call).await?;
    let AcquireRequest { request, wait, enqueue } = parse_acquire_request(&query, &body, of)?;
    let continuation = call.continuation();
    let (wait, mut saved) = (continuation.remaining_wait(wait.unwrap_or_default()), continuation.saved_claim());
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let service = call.service.clone();
    let answer = if enqueue {
        service.claim().enqueue(&context, request, idempotency).await?
    } else {
        context.timeout += wait;
        let acquired = service.claim().acquire_or_resume(&context, request, wait, idempotency, &mut saved).await;
        acquired.map_err(|failure| add_saved_claim(call, failure.into(), saved))?
    };
    let (status, claim) = match answer.body {
        Acquired::Held(claim) => (StatusCode::OK, claim),
        Acquired::Waiting(claim) => (StatusCode::ACCEPTED, claim),
        Acquired::Refused { holder, waiting, waited_ms } => {
            let refused =
                encode::not_acquired_error(kind, holder.as_ref(), waiting, continuation.elapsed_ms + waited_ms);
            return Err(add_saved_claim(call, refused.with_header(answer.header), saved));
        }
    };
    let json = Writer::from_message(&encode::describe_claim(&claim));
    idempotency::respond_to_write(call, status, answer.header, answer.replayed, json)
}

/// Lets a request that has a claim continue with it, if it has failed because its namespace has moved.
fn add_saved_claim(call: &Call, problem: Problem, saved: Option<SavedClaim>) -> Problem {
    let Some(saved) = saved.filter(|_| call.service.can_hand_over()) else { return problem };
    let has_moved = problem.cause().is_some_and(|failure| call.service.should_hand_over(failure));
    let problem = problem.with_progress(Progress::Claim(saved));
    if has_moved { problem.with_repeat() } else { problem }
}

pub(crate) async fn get_claim(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(&CLAIM)?;
    let (of, lease) = name_and_lease_from_path(call, kind)?;
    call.require_acceptable_type(&["application/json"])?;
    let mut context = call.build_context(&query)?;
    let wait = query.get_duration("wait")?.unwrap_or_default().min(Duration::from_millis(WAIT_MAX_MS));
    let wait = call.continuation().remaining_wait(wait);
    context.timeout += wait;
    let answer = call.service.claim().get(&context, parse_read_options(&query)?, &of, lease, wait).await?;
    call.respond(StatusCode::OK, Some(answer.header), &encode::describe_claim(&answer.body))
}

pub(crate) async fn release(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    let (of, lease) = name_and_lease_from_path(call, kind)?;
    let context = call.build_context(&query)?;
    let idempotency = idempotency::from_request(call, &query, b"", &context.caller)?;
    let answer = call.service.claim().release(&context, &of, lease, idempotency).await?;
    let mut json = Writer::default();
    json.begin_object();
    json.write_bool("released", true);
    json.write_i64("revision", answer.header.revision);
    json.end_object();
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

pub(crate) async fn force_release(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(&BREAK)?;
    let token = query.get_positive_int("token")?.map(|token| i64::try_from(token).unwrap_or(i64::MAX));
    let of = claim_name_from_path(call, kind)?;
    let context = call.build_context(&query)?;
    idempotency::reject_if_present(call)?;
    let answer = call.service.claim().force_release(&context, &of, token).await?;
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    json.write_field_name("broken");
    json.begin_array();
    answer.body.iter().for_each(|claim| json.write_message(&encode::describe_claim(claim)));
    json.end_array();
    json.write_i64("revision", answer.header.revision);
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}
