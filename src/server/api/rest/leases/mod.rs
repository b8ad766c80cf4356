//! Leases, which serve as sessions: `/v1/leases`. `hold` has its own module.

pub(crate) mod hold;

use super::codec::fields::{Fields, QueryOrBodyParams};
use super::codec::idempotency;
use super::codec::query::AllowedParams;
use super::list::add_next_page_link;
use super::ttl::{parse_lease_id, validate_and_round_ttl};
use crate::call::{ALWAYS, Call, NAMESPACE, NAMESPACED_PARAMS, Outcome, READ, WRITE, parse_read_options};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::{Value, Writer};
use crate::receive;
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};
use serde_json::value::RawValue;
use tenure_messages::coordination::{AttachedKey, Lease, Page, Renewed};
use tenure_messages::data::{Deleted, to_text_or_base64};
use tenure_model::limits::{LEASE_METADATA_BYTES_MAX, LEASE_NAME_BYTES_MAX, LIST_PAGE_DEFAULT, LIST_PAGE_MAX};
use tenure_model::{LeaseId, LeaseLabel};
use tenure_service::{LeaseGrant, LeaseList, LeaseState};

const GRANT: AllowedParams = AllowedParams { allowed: &[&["ttl", "name", "id"], WRITE, NAMESPACE, ALWAYS] };
const LIST: AllowedParams = AllowedParams { allowed: &[&["prefix", "limit", "cursor"], READ, NAMESPACE, ALWAYS] };
const GET: AllowedParams = AllowedParams { allowed: &[&["keys"], READ, NAMESPACE, ALWAYS] };
const REVOKE: AllowedParams = AllowedParams { allowed: &[WRITE, NAMESPACE, ALWAYS] };

/// Parses the lease id between the route's fixed part and the next slash.
pub(super) fn lease_id_from_path(call: &Call) -> Result<LeaseId, Problem> {
    let text = call.raw_path_tail().split('/').next().unwrap_or_default();
    parse_lease_id("id", text)
}

/// Reads the parameters of a new lease.
fn parse_grant_request(scalars: &mut QueryOrBodyParams<'_, '_>, body: &[u8]) -> Result<LeaseGrant, Problem> {
    let ttl = scalars.take_duration("ttl")?.ok_or_else(|| {
        Problem::invalid_parameter("ttl", "`ttl` is missing")
            .with_hint("for example curl -X POST '…/v1/leases?ttl=15s'")
    })?;
    let id = scalars.take_string("id")?.map(|text| parse_lease_id("id", &text)).transpose()?;
    let name = scalars.take_string("name")?;
    if name
        .as_ref()
        .is_some_and(|name| name.is_empty() || name.len() > LEASE_NAME_BYTES_MAX || name.chars().any(char::is_control))
    {
        let problem = format!("`name` must be 1 to {LEASE_NAME_BYTES_MAX} bytes without control characters");
        return Err(Problem::invalid_parameter("name", problem));
    }
    let metadata = parse_metadata(body)?;
    Ok(LeaseGrant { id, ttl_ms: validate_and_round_ttl("ttl", ttl)?, label: LeaseLabel { name, metadata } })
}

/// Returns the body's `metadata` object as its original bytes.
pub(super) fn parse_metadata(body: &[u8]) -> Result<Option<Bytes>, Problem> {
    let mut fields = Fields::from_optional_body(body)?;
    let Some(node) = fields.take("metadata") else { return Ok(None) };
    if !matches!(node.value, Value::Object(_)) {
        return Err(fields.invalid_field_error("metadata", "an object"));
    }
    if node.raw.len() > LEASE_METADATA_BYTES_MAX {
        let limit = LEASE_METADATA_BYTES_MAX;
        let problem = format!("`metadata` is {} bytes of JSON, the limit is {limit}", node.raw.len());
        let problem = Problem::new(Code::TooLarge, problem).with_u64_field("limit_bytes", limit as u64);
        return Err(problem.with_hint("store the data in a key and refer to that key here; this limit is fixed"));
    }
    Ok(Some(Bytes::copy_from_slice(node.raw)))
}

pub(crate) async fn grant(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GRANT)?;
    call.require_content_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let body = receive::read_whole_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let grant = parse_grant_request(&mut scalars, &body)?;
    scalars.ignore_field("metadata");
    scalars.reject_unknown_fields()?;
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let answer = call.service.lease().grant(&context, grant, idempotency).await?;
    let location = call.link_in_namespace(&format!("/v1/leases/{:016x}", answer.body.id));
    let mut answered = call.respond(StatusCode::CREATED, Some(answer.header), &describe_lease(&answer.body))?;
    let headers = answered.response.headers_mut();
    if let Ok(location) = HeaderValue::try_from(location) {
        headers.insert(LOCATION, location);
    }
    idempotency::set_replayed_header(headers, answer.replayed);
    Ok(answered)
}

pub(crate) async fn list(call: &mut Call) -> Outcome {
    let query = call.parse_query(&LIST)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let limit = query.get_positive_int("limit")?.unwrap_or(LIST_PAGE_DEFAULT).min(LIST_PAGE_MAX);
    let bad_cursor = || Problem::new(Code::BadCursor, "the cursor does not belong to a list of leases");
    let from = match query.get_string("cursor")? {
        None => 0,
        Some(cursor) => parse_lease_id("cursor", cursor).map_err(|_| bad_cursor())?,
    };
    let list = LeaseList {
        name_prefix: query.get_string("prefix")?.unwrap_or_default().to_owned(),
        implicit: false,
        from,
        limit: usize::try_from(limit).unwrap_or(usize::MAX),
    };
    let answer = call.service.lease().list(&context, parse_read_options(&query)?, list).await?;
    let to_hex = |id: LeaseId| format!("{id:016x}");
    let page = Page {
        items: answer.body.items.iter().map(describe_lease).collect(),
        read_only: answer.body.read_only.into_iter().map(to_hex).collect(),
        more: answer.body.next.is_some(),
        next: answer.body.next.map(to_hex),
    };
    let mut answered = call.respond(StatusCode::OK, Some(answer.header), &page)?;
    add_next_page_link(call, page.next.as_deref(), &mut answered);
    Ok(answered)
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET)?;
    let id = lease_id_from_path(call)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let most = usize::try_from(LIST_PAGE_MAX).unwrap_or(usize::MAX);
    let keys = query.get_flag("keys")?.then_some(most);
    let answer = call.service.lease().describe(&context, parse_read_options(&query)?, id, keys).await?;
    call.respond(StatusCode::OK, Some(answer.header), &describe_lease(&answer.body))
}

pub(crate) async fn keep_alive(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    let id = lease_id_from_path(call)?;
    let context = call.build_context(&query)?;
    let answer = call.service.lease().keep_alive(&context, id).await?;
    call.respond(StatusCode::OK, Some(answer.header), &Renewed { id: format!("{id:016x}"), ttl_ms: answer.body })
}

pub(crate) async fn revoke(call: &mut Call) -> Outcome {
    let query = call.parse_query(&REVOKE)?;
    let id = lease_id_from_path(call)?;
    let context = call.build_context(&query)?;
    let idempotency = idempotency::from_request(call, &query, b"", &context.caller)?;
    let answer = call.service.lease().revoke(&context, id, idempotency).await?;
    let json = Writer::from_message(&Deleted { deleted: answer.body, revision: answer.header.revision });
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

fn describe_lease(LeaseState { id, ttl_ms, remaining_ms, implicit: _, label, keys }: &LeaseState) -> Lease<&RawValue> {
    let metadata = label.metadata.as_ref().and_then(|json| serde_json::from_slice(json).ok());
    let keys = keys.as_ref().map(|keys| {
        keys.iter().map(|key| to_text_or_base64(key)).map(|(key, key_base64)| AttachedKey { key, key_base64 }).collect()
    });
    Lease {
        id: format!("{id:016x}"),
        name: label.name.clone(),
        metadata,
        ttl_ms: *ttl_ms,
        remaining_ms: *remaining_ms,
        keys,
    }
}
