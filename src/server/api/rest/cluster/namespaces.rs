//! `/v1/namespaces`: namespaces, their usage and their limits.

use super::groups::read_group_request;
use crate::call::{ALWAYS, Call, Outcome, READ, WRITE, parse_read_options};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::rest::access::accounts::{
    missing_field_error, parse_body_fields, read_write_request, respond_deleted, take_string_array,
    with_location_header,
};
use crate::rest::codec::fields::Fields;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;
use std::ops::RangeInclusive;
use std::time::Duration;
use tenure_model::group::GroupId;
use tenure_model::namespace::NamespaceColor;
use tenure_service::NamespacePatch;

const GET_PARAMS: AllowedParams = AllowedParams { allowed: &[READ, ALWAYS] };
const MAX_PAUSE_DEFAULT: Duration = Duration::from_secs(30);
const MAX_PAUSE_RANGE: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(600);
const DELETE: AllowedParams = AllowedParams { allowed: &[&["confirm"], WRITE, ALWAYS] };

fn take_settings(fields: &mut Fields<'_>) -> Result<NamespacePatch, Problem> {
    let bytes = match take_limit_field(fields, "max_bytes", Fields::take_int)? {
        Some(None) => {
            return Err(fields.invalid_field_error("max_bytes", "a number: a namespace always has a quota"));
        }
        bytes => bytes.flatten(),
    };
    let (keys, leases) = (
        take_limit_field(fields, "max_keys", Fields::take_int)?,
        take_limit_field(fields, "max_leases", Fields::take_int)?,
    );
    let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    let history_ms =
        take_limit_field(fields, "max_history", |fields, name| Ok(fields.take_duration(name)?.map(millis)))?;
    let (requests, watches) = (
        take_limit_field(fields, "max_requests", Fields::take_int)?,
        take_limit_field(fields, "max_watches", Fields::take_int)?,
    );
    let hosts = take_string_array(fields, "hosts")?;
    Ok(NamespacePatch { bytes, keys, leases, history_ms, requests, watches, hosts, color: None })
}

/// Reads a limit. Returns `None` if the field is absent, and `Some(None)` for `null`, which removes the limit.
fn take_limit_field<'a>(
    fields: &mut Fields<'a>,
    name: &'static str,
    read: impl FnOnce(&mut Fields<'a>, &'static str) -> Result<Option<i64>, Problem>,
) -> Result<Option<Option<u64>>, Problem> {
    if fields.take_null(name) {
        return Ok(Some(None));
    }
    let wrong = fields.invalid_field_error(name, "greater than 0, or null for no limit");
    match read(fields, name)? {
        None => Ok(None),
        Some(limit) => u64::try_from(limit).ok().filter(|limit| *limit > 0).map(|limit| Some(Some(limit))).ok_or(wrong),
    }
}

/// Returns `Some(None)` for `null`, which removes the colour.
fn take_color_field(fields: &mut Fields<'_>) -> Result<Option<Option<NamespaceColor>>, Problem> {
    if fields.take_null("color") {
        return Ok(Some(None));
    }
    let Some(name) = fields.take_string("color")? else { return Ok(None) };
    let color = NamespaceColor::ALL.into_iter().find(|color| color.name() == name);
    let expected = format!("one of {}", NamespaceColor::ALL.map(NamespaceColor::name).join(", "));
    color.map(|color| Some(Some(color))).ok_or_else(|| fields.invalid_field_error("color", &expected))
}

fn take_group_field(fields: &mut Fields<'_>) -> Result<Option<GroupId>, Problem> {
    let wrong = fields.invalid_field_error("group", "a group's number, such as 1");
    fields.take_int("group")?.map(GroupId::try_from).transpose().map_err(|_| wrong)
}

pub(crate) async fn list_namespaces(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer =
        call.service.namespace_table().list_details(&call.build_context(&query)?, parse_read_options(&query)?).await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let name = call.require_name("name", "namespace")?;
    let answer = call
        .service
        .namespace_table()
        .get_details(&call.build_context(&query)?, parse_read_options(&query)?, &name)
        .await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn add(call: &mut Call) -> Outcome {
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let name = fields.take_string("name")?.ok_or_else(|| missing_field_error("name"))?.into_owned();
    let wanted = take_settings(&mut fields)?;
    let (group, color) = (take_group_field(&mut fields)?, take_color_field(&mut fields)?);
    fields.reject_unknown_fields()?;
    let answer = call.service.namespace_table().add(&context, &name, group, NamespacePatch { color, ..wanted }).await?;
    let reply = call.respond(StatusCode::CREATED, Some(answer.header), &answer.body)?;
    Ok(with_location_header(call, reply, "namespaces", &name))
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "namespace")?;
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let mut wanted = take_settings(&mut fields)?;
    wanted.color = take_color_field(&mut fields)?;
    fields.reject_unknown_fields()?;
    let answer = call.service.namespace_table().change_settings(&context, &name, wanted).await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn move_to_group(call: &mut Call) -> Outcome {
    let name = call.raw_path_tail().split('/').next().unwrap_or_default().to_owned();
    let (context, body) = read_group_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let group = take_group_field(&mut fields)?;
    let wrong = fields.invalid_field_error("max_pause", "a duration between 1ms and 10m");
    let max_pause = fields.take_duration("max_pause")?.unwrap_or(MAX_PAUSE_DEFAULT);
    if !MAX_PAUSE_RANGE.contains(&max_pause) {
        return Err(wrong);
    }
    fields.reject_unknown_fields()?;
    let group = group.ok_or_else(|| missing_field_error("group"))?;
    let moved = call.service.namespace_table().relocate(&context, &name, group, max_pause).await;
    let answer = moved.map_err(|failure| match Problem::from(failure) {
        problem if problem.code() == Code::ChangeInProgress => problem
            .with_detail("another move is under way".to_owned())
            .with_hint("retry once GET /v1/groups no longer shows it"),
        problem if problem.code() == Code::OutcomeUnknown => {
            problem.with_hint("the cluster finishes or undoes the move by itself: repeat this request to wait for it")
        }
        problem => problem,
    })?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn delete(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "namespace")?;
    let query = call.parse_query(&DELETE)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    if query.get_string("confirm")? != Some(&*name) {
        let info = call.service.namespace_table().get_details(&context, parse_read_options(&query)?, &name).await?.body;
        let keys = if info.unavailable { "all its keys".to_owned() } else { format!("its {} keys", info.keys) };
        let detail = format!("this permanently deletes the namespace {name} and {keys}");
        let hint = format!("to proceed, add confirm={name} to the query");
        return Err(Problem::new(Code::PreconditionFailed, detail).with_hint(hint));
    }
    let answer = call.service.namespace_table().delete(&context, &name).await?;
    respond_deleted(call, answer.header)
}
