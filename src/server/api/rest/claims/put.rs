//! `PUT …/{name}/claims/{id}`: creates, finds or renews the claim with an id that the client chose.
//!
//! Invariant: the response has a token and a fence only if the claim is held. The call is safe to repeat as it is, so
//! an `Idempotency-Key` is accepted and has no effect.

use super::encode;
use super::request::{
    ClaimParams, claim_id_from_path, claim_id_to_lease, claim_name_from_path, has_json_body, validate_election_value,
};
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::receive;
use crate::rest::codec::fence::{TENURE_FENCE, is_valid_fencing_token};
use crate::rest::codec::fields::QueryOrBodyParams;
use crate::rest::codec::query::AllowedParams;
use crate::rest::ttl::parse_lease_id;
use hyper::StatusCode;
use tenure_model::{ClaimKind, ClaimName, Failure, Rejection, Revision};
use tenure_service::claims::ClaimPut;

const PUT_PARAMS: &[&str] = &["ttl", "wait", "owner", "token", "once"];
const LOCK: AllowedParams = AllowedParams { allowed: &[PUT_PARAMS, NAMESPACE, ALWAYS] };
const SEMAPHORE: AllowedParams = AllowedParams { allowed: &[PUT_PARAMS, &["limit", "permits"], NAMESPACE, ALWAYS] };
const ELECTION: AllowedParams = AllowedParams { allowed: &[PUT_PARAMS, &["value"], NAMESPACE, ALWAYS] };

pub(crate) async fn put_claim(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(match kind {
        ClaimKind::Lock => &LOCK,
        ClaimKind::Semaphore => &SEMAPHORE,
        ClaimKind::Election => &ELECTION,
    })?;
    let (name, id) = (claim_name_from_path(call, kind)?, claim_id_from_path(call)?);
    // A candidate may send its value as the whole body, as it does to publish one.
    let is_raw_value = kind == ClaimKind::Election && !has_json_body(call)?;
    if !is_raw_value {
        call.require_content_type(&["application/json"])?;
    }
    let context = call.build_context(&query)?;
    if !context.fences.is_empty() {
        return Err(Problem::invalid_parameter(
            TENURE_FENCE,
            "this request does not accept a fence: give the claim's `token` instead",
        ));
    }
    let body = receive::read_whole_body(call).await?;
    let json = if is_raw_value { &[][..] } else { &body };
    let mut scalars = QueryOrBodyParams::new(&query, json)?;
    let token = scalars.take_int("token")?;
    if token.is_some_and(|token| !is_valid_fencing_token(token)) {
        return Err(Problem::invalid_parameter(
            "token",
            "`token` must be the fencing token of the held claim, a positive number",
        )
        .with_hint("omit it until you hold the claim"));
    }
    let is_once = scalars.take_flag("once")?;
    let mut params = ClaimParams::parse(scalars, json, kind)?;
    if is_raw_value && !body.is_empty() && params.value.replace(validate_election_value(body.clone())?).is_some() {
        return Err(Problem::invalid_parameter("value", "give `value` in the query or as the body, not both"));
    }
    params.label.name.get_or_insert_with(|| id.clone());
    let (ttl_ms, has_value, wait) = (params.ttl_ms, params.value.is_some(), params.wait.unwrap_or_default());
    let (request, lease) = (params.into_request(name.clone(), None)?, claim_id_to_lease(&name, &id));
    if token.is_none() {
        // A member that was paused finds requests whose clients have gone elsewhere, and have released the claim since.
        // This lets the connection notice that it is closed, and cancel the call before it creates the claim again.
        tokio::task::yield_now().await;
    }
    let continuation = call.continuation();
    let (wait, is_lease_id) = (continuation.remaining_wait(wait), parse_lease_id("lease", &id).is_ok());
    let put = ClaimPut { request, lease, is_lease_id, ttl_ms, has_value, token, wait, is_once };
    let answer = call.service.claim().put(&context, put).await.map_err(|failure| match failure {
        Failure::Rejected(Rejection::LeaseNotFound(_) | Rejection::ClaimNotFound { .. }) => {
            claim_lost_error(&name, token)
        }
        Failure::Unavailable { .. } if call.service.has_moved() => Problem::from(failure).with_repeat(),
        other => other.into(),
    })?;
    let mut answer = answer.ok_or_else(|| {
        let detail = format!("a claim with this id on {name} has already ended, and `once` forbids another");
        let problem = Problem::new(Code::ClaimLost, detail).with_string_field(name.kind.singular(), &name.name);
        problem.with_string_field("parameter", "once").with_hint("to queue again, choose a new id or omit `once`")
    })?;
    answer.body.waited_ms += continuation.elapsed_ms;
    let status = if answer.body.claim.held { StatusCode::OK } else { StatusCode::ACCEPTED };
    call.respond(status, Some(answer.header), &encode::describe_put(&id, &answer.body))
}

fn claim_lost_error(name: &ClaimName, token: Option<Revision>) -> Problem {
    let detail = match token {
        Some(token) => format!("the claim with token {token} no longer holds {name}"),
        None => format!("the claim on {name} ended while it was waiting"),
    };
    Problem::new(Code::ClaimLost, detail).with_string_field(name.kind.singular(), &name.name)
}
