//! `/v1/autopilot`, and the drain of a member.
//!
//! This module must not know how autopilot decides.

use super::groups::read_group_request;
use super::members::{BASIC_PARAMS, member_name_from_path};
use crate::call::{ALWAYS, Call, Outcome};
use crate::errors::problem::Problem;
use crate::receive;
use crate::rest::access::accounts::parse_body_fields;
use crate::rest::codec::fields::QueryOrBodyParams;
use crate::rest::codec::idempotency::reject_if_present;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;
use tenure_env::format_timestamp;
use tenure_messages::cluster::autopilot::{AutopilotStatus, MemberStatus, Step, Wait};
use tenure_messages::cluster::{Id, MemberRole};
use tenure_model::group::autopilot::{AutopilotMode, AutopilotPatch, Departure, StepRecord};
use tenure_model::to_millis;
use tenure_service::autopilot::{self, DrainOptions, StepDescription};
use tenure_service::{Context, mark_outcome_unknown};

const DRAIN: AllowedParams = AllowedParams { allowed: &[&["remove", "force"], ALWAYS] };
const MODES: [AutopilotMode; 3] = [AutopilotMode::On, AutopilotMode::Paused, AutopilotMode::Off];

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.autopilot().describe(&call.build_context(&query)?).await?;
    call.respond(StatusCode::OK, Some(answer.header), &describe_status(answer.body))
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
    call.respond(StatusCode::OK, Some(answer.header), &describe_status(answer.body))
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

/// The service's type travels between members, so it cannot change along with the message.
fn describe_status(status: autopilot::AutopilotStatus) -> AutopilotStatus {
    let autopilot::AutopilotStatus { settings, next, waits, members, managed_groups, recent_steps } = status;
    let describe_step = |step: StepRecord| {
        let StepRecord { wall_ms, action, text, reason } = step;
        Step { time: Some(format_timestamp(wall_ms)), action, text, reason }
    };
    AutopilotStatus {
        state: settings.mode.name().to_owned(),
        voters: settings.voters,
        groups: settings.groups,
        replicas: settings.replicas,
        dead_after_ms: settings.dead_after_ms,
        stable_after_ms: settings.stable_after_ms,
        bandwidth: settings.bandwidth,
        next: next.map(|StepDescription { action, text, reason }| Step { time: None, action, text, reason }),
        waiting: waits.into_iter().map(|wait| Wait { text: wait.text, needs_operator: wait.needs_operator }).collect(),
        members: members.into_iter().map(describe_member).collect(),
        managed_groups,
        steps: recent_steps.into_iter().map(describe_step).collect(),
    }
}

fn describe_member(member: autopilot::MemberStatus) -> MemberStatus {
    let drain = member.departure.map(|departure| match departure {
        Departure::Replaced { .. } => "replaced",
        _ if member.is_voter || !member.groups.is_empty() => "draining",
        _ => "drained",
    });
    MemberStatus {
        id: Id(member.id),
        name: member.name,
        zone: Some(member.zone).filter(|zone| !zone.is_empty()),
        role: if member.is_voter { MemberRole::Voter } else { MemberRole::Learner },
        health: member.health.name().to_owned(),
        drain: drain.map(str::to_owned),
        groups: member.groups,
        leads: member.leads,
    }
}
