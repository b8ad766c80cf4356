//! `/v1/groups`: the Raft groups and their members.
//!
//! This module must not know how a group is changed.

use super::members::{self, BASIC_PARAMS, check_wait};
use crate::call::{Call, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::receive;
use crate::rest::access::accounts::{
    missing_field_error, parse_body_fields, respond_deleted, take_string_array, with_location_header,
};
use bytes::Bytes;
use hyper::StatusCode;
use std::time::Duration;
use tenure_messages::cluster::{GroupInfo, GroupList, NewLeader};
use tenure_model::Need;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_service::{Answer, Context};

const WAIT_DEFAULT: Duration = Duration::from_secs(30);

/// Parses the id at the start of the path's tail.
pub(crate) fn parse_group_id(path_tail: &str) -> Option<GroupId> {
    path_tail.split('/').next().filter(|id| id.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()
}

fn group_id_from_path(call: &Call) -> Result<GroupId, Problem> {
    let wrong = || Problem::invalid_parameter("id", "`id` must be a group's number, such as 1");
    parse_group_id(call.raw_path_tail()).ok_or_else(wrong)
}

pub(crate) async fn list(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let mut answer = call.service.groups().list().await;
    hide_names_and_add_progress(call, &mut answer.body).await;
    call.respond(StatusCode::OK, Some(answer.header), &GroupList { groups: answer.body })
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.groups().describe(group_id_from_path(call)?).await?;
    respond_with_group(call, StatusCode::OK, answer).await
}

pub(crate) async fn add(call: &mut Call) -> Outcome {
    let MembersRequest { context, members, wait } = read_members_request(call).await?;
    let answer = call.service.groups().add(&context, &members, wait).await?;
    let id = answer.body.id.to_string();
    let reply = respond_with_group(call, StatusCode::CREATED, answer).await?;
    Ok(with_location_header(call, reply, "groups", &id))
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let id = group_id_from_path(call)?;
    let MembersRequest { context, members, wait } = read_members_request(call).await?;
    let answer = call.service.groups().set_members(&context, id, &members, wait).await?;
    respond_with_group(call, StatusCode::OK, answer).await
}

pub(crate) async fn delete(call: &mut Call) -> Outcome {
    let id = group_id_from_path(call)?;
    let query = call.parse_query(&BASIC_PARAMS)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    let answer = call.service.groups().remove(&context, id).await?;
    respond_deleted(call, answer.header)
}

pub(crate) async fn transfer_leadership(call: &mut Call) -> Outcome {
    let id = group_id_from_path(call)?;
    if id == GROUP_0 {
        return members::transfer_leadership(call).await;
    }
    let (context, to) = members::read_leader_request(call).await?;
    let moved = call.service.groups().transfer_leadership(&context, id, to.as_deref()).await;
    let answer = moved.map_err(|failure| match Problem::from(failure) {
        problem if problem.code() == Code::NotAVoter => {
            let detail = format!("{} in group {id}", problem.detail());
            problem.with_detail(detail).with_hint(format!("GET /v1/groups/{id} lists the group's voters"))
        }
        problem => problem,
    })?;
    call.respond(StatusCode::OK, Some(answer.header), &NewLeader { leader: answer.body })
}

struct MembersRequest {
    context: Context,
    members: Vec<String>,
    wait: Duration,
}

/// Reads a change that takes neither `dry_run` nor an idempotency key.
pub(super) async fn read_group_request(call: &mut Call) -> Result<(Context, Bytes), Problem> {
    let query = call.parse_query(&BASIC_PARAMS)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    call.require_content_type(&["application/json"])?;
    Ok((context, receive::read_whole_body(call).await?))
}

async fn read_members_request(call: &mut Call) -> Result<MembersRequest, Problem> {
    let (context, body) = read_group_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let members = take_string_array(&mut fields, "members")?;
    let wait = check_wait(fields.take_duration("wait")?.unwrap_or(WAIT_DEFAULT))?;
    fields.reject_unknown_fields()?;
    Ok(MembersRequest { context, members: members.ok_or_else(|| missing_field_error("members"))?, wait })
}

async fn respond_with_group(call: &mut Call, status: StatusCode, mut answer: Answer<GroupInfo>) -> Outcome {
    hide_names_and_add_progress(call, std::slice::from_mut(&mut answer.body)).await;
    call.respond(status, Some(answer.header), &answer.body)
}

/// Adds the progress of a move. Any user may see the groups, but only root learns which namespaces exist.
async fn hide_names_and_add_progress(call: &mut Call, groups: &mut [GroupInfo]) {
    let shows_names = call.service.auth().authorize(&call.caller, &Need::Administer).is_ok();
    let copy = call.service.groups().fetch_copy_progress().await;
    for current in groups.iter_mut().filter_map(|group| group.current_move.as_mut()) {
        current.namespace.take_if(|_| !shows_names);
        (current.sent_bytes, current.total_bytes) = copy.map(|copy| (copy.sent_bytes, copy.total_bytes)).unzip();
    }
}
