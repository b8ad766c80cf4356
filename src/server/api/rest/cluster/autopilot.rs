//! `/v1/autopilot`, and the drain of a member.
//!
//! This module must not know how autopilot decides.

use super::groups::read_group_request;
use super::members::{BASIC_PARAMS, member_name_from_path};
use crate::call::{ALWAYS, Call, Outcome};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::receive;
use crate::rest::access::accounts::{parse_body_fields, respond_with_json, write_string_or_null};
use crate::rest::codec::fields::QueryOrBodyParams;
use crate::rest::codec::idempotency::reject_if_present;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;
use tenure_env::format_timestamp;
use tenure_model::group::autopilot::{AutopilotMode, AutopilotPatch, Departure, StepRecord};
use tenure_model::to_millis;
use tenure_service::autopilot::{AutopilotStatus, DrainOptions, MemberStatus, StepDescription};
use tenure_service::{Context, mark_outcome_unknown};

const DRAIN: AllowedParams = AllowedParams { allowed: &[&["remove", "force"], ALWAYS] };
const MODES: [AutopilotMode; 3] = [AutopilotMode::On, AutopilotMode::Paused, AutopilotMode::Off];

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.autopilot().describe(&call.build_context(&query)?).await?;
    respond_with_json(call, StatusCode::OK, answer.header, |json| write_status(json, &answer.body))
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let (context, body) = read_group_request(call).await?;
    call.service.autopilot().configure(&context, parse_patch(&body)?).await?;
    respond_after_change(call, &context).await
}

pub(crate) async fn drain_member(call: &mut Call) -> Outcome {
    let query = call.parse_query(&DRAIN)?;
    reject_if_present(call)?;
    let (context, name) = (call.build_context(&query)?, member_name_from_path(call)?);
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let options = DrainOptions { removes: scalars.take_flag("remove")?, is_forced: scalars.take_flag("force")? };
    scalars.reject_unknown_fields()?;
    call.service.autopilot().drain(&context, &name, options).await?;
    respond_after_change(call, &context).await
}

pub(crate) async fn cancel_drain(call: &mut Call) -> Outcome {
    let query = call.parse_query(&BASIC_PARAMS)?;
    reject_if_present(call)?;
    let (context, name) = (call.build_context(&query)?, member_name_from_path(call)?);
    call.service.autopilot().cancel_drain(&context, &name).await?;
    respond_after_change(call, &context).await
}

async fn respond_after_change(call: &mut Call, context: &Context) -> Outcome {
    let answer = call.service.autopilot().describe(context).await.map_err(mark_outcome_unknown)?;
    respond_with_json(call, StatusCode::OK, answer.header, |json| write_status(json, &answer.body))
}

fn parse_patch(body: &[u8]) -> Result<AutopilotPatch, Problem> {
    let mut fields = parse_body_fields(body)?;
    let wrong_state = fields.invalid_field_error("state", "`on`, `paused` or `off`");
    let mode = fields.take_string("state")?.map(|state| MODES.into_iter().find(|mode| mode.name() == state));
    let mut take_count = |name| {
        let count = fields.take_int(name)?.map(u64::try_from).transpose();
        count.map_err(|_| fields.invalid_field_error(name, "a number that is not negative"))
    };
    let patch = AutopilotPatch {
        mode: mode.map(|mode| mode.ok_or(wrong_state)).transpose()?,
        voters: take_count("voters")?,
        groups: take_count("groups")?,
        replicas: take_count("replicas")?,
        bandwidth: take_count("bandwidth")?,
        dead_after_ms: fields.take_duration("dead_after")?.map(to_millis),
        stable_after_ms: fields.take_duration("stable_after")?.map(to_millis),
    };
    fields.reject_unknown_fields().map(|()| patch)
}

fn write_status(json: &mut Writer, status: &AutopilotStatus) {
    let AutopilotStatus { settings, next, waits, members, managed_groups, recent_steps } = status;
    json.begin_object();
    json.write_string("state", settings.mode.name());
    json.write_u64("voters", settings.voters);
    json.write_u64("groups", settings.groups);
    json.write_u64("replicas", settings.replicas);
    json.write_u64("dead_after_ms", settings.dead_after_ms);
    json.write_u64("stable_after_ms", settings.stable_after_ms);
    json.write_u64("bandwidth", settings.bandwidth);
    if let Some(StepDescription { action, text, reason }) = next {
        json.write_field_name("next");
        json.begin_object();
        write_step(json, action, text, reason);
        json.end_object();
    }
    write_objects(json, "waiting", waits, |json, wait| {
        json.write_string("text", &wait.text);
        json.write_bool("needs_operator", wait.needs_operator);
    });
    write_objects(json, "members", members, write_member);
    write_numbers(json, "managed_groups", managed_groups);
    write_objects(json, "steps", recent_steps, |json, StepRecord { wall_ms, action, text, reason }| {
        json.write_string("time", &format_timestamp(*wall_ms));
        write_step(json, action, text, reason);
    });
    json.end_object();
}

fn write_step(json: &mut Writer, action: &str, text: &str, reason: &str) {
    json.write_string("action", action);
    json.write_string("text", text);
    json.write_string("reason", reason);
}

fn write_member(json: &mut Writer, member: &MemberStatus) {
    json.write_string("id", &format!("{:016x}", member.id));
    json.write_string("name", &member.name);
    write_string_or_null(json, "zone", Some(member.zone.as_str()).filter(|zone| !zone.is_empty()));
    json.write_string("role", if member.is_voter { "voter" } else { "learner" });
    json.write_string("health", member.health.name());
    let drain = member.departure.as_ref().map(|departure| match departure {
        Departure::Replaced { .. } => "replaced",
        _ if member.is_voter || !member.groups.is_empty() => "draining",
        _ => "drained",
    });
    write_string_or_null(json, "drain", drain);
    write_numbers(json, "groups", &member.groups);
    write_numbers(json, "leads", &member.leads);
}

fn write_objects<T>(json: &mut Writer, name: &str, items: &[T], write_fields: impl Fn(&mut Writer, &T)) {
    json.write_field_name(name);
    json.begin_array();
    for item in items {
        json.begin_object();
        write_fields(json, item);
        json.end_object();
    }
    json.end_array();
}

fn write_numbers(json: &mut Writer, name: &str, numbers: &[u64]) {
    json.write_field_name(name);
    json.begin_array();
    numbers.iter().for_each(|number| json.write_u64_item(*number));
    json.end_array();
}
