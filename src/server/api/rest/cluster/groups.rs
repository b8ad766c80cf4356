//! `/v1/groups`: the Raft groups and their members.
//!
//! This module must not know how a group is changed.

use super::members::{self, BASIC_PARAMS, check_wait};
use crate::call::{Call, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive;
use crate::rest::access::accounts::{
    missing_field_error, parse_body_fields, respond_deleted, respond_with_json, respond_with_list, take_string_array,
    with_location_header, write_string_array, write_string_or_null,
};
use bytes::Bytes;
use hyper::StatusCode;
use std::time::Duration;
use tenure_model::Need;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_service::groups::{CopyProgress, GroupInfo, MoveInfo, MoveStage, ReplicaInfo};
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
    let answer = call.service.groups().list().await;
    let shows_names = may_see_namespaces(call);
    let copy = call.service.groups().fetch_copy_progress().await;
    respond_with_list(call, "groups", &answer, |json, group| write_group(json, group, copy, shows_names))
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.groups().describe(group_id_from_path(call)?).await?;
    respond_with_group(call, StatusCode::OK, &answer).await
}

pub(crate) async fn add(call: &mut Call) -> Outcome {
    let MembersRequest { context, members, wait } = read_members_request(call).await?;
    let answer = call.service.groups().add(&context, &members, wait).await?;
    let reply = respond_with_group(call, StatusCode::CREATED, &answer).await?;
    Ok(with_location_header(call, reply, "groups", &answer.body.id.to_string()))
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let id = group_id_from_path(call)?;
    let MembersRequest { context, members, wait } = read_members_request(call).await?;
    let answer = call.service.groups().set_members(&context, id, &members, wait).await?;
    respond_with_group(call, StatusCode::OK, &answer).await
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
    members::respond_with_leader(call, answer)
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

/// Any user may see the groups, but only root learns which namespaces exist.
fn may_see_namespaces(call: &Call) -> bool {
    call.service.auth().authorize(&call.caller, &Need::Administer).is_ok()
}

async fn respond_with_group(call: &mut Call, status: StatusCode, answer: &Answer<GroupInfo>) -> Outcome {
    let shows_names = may_see_namespaces(call);
    let copy = call.service.groups().fetch_copy_progress().await;
    respond_with_json(call, status, answer.header.clone(), |json| write_group(json, &answer.body, copy, shows_names))
}

fn write_group(json: &mut Writer, group: &GroupInfo, copy: Option<CopyProgress>, shows_names: bool) {
    let GroupInfo { id, state, leader, namespaces, members, replicas, current_move } = group;
    json.begin_object();
    json.write_u64("id", *id);
    json.write_string("state", state.name());
    write_string_or_null(json, "leader", leader.as_deref());
    json.write_u64("namespaces", *namespaces as u64);
    write_string_array(json, "members", members);
    json.write_field_name("replicas");
    json.begin_array();
    replicas.iter().for_each(|replica| write_replica(json, replica));
    json.end_array();
    if let Some(MoveInfo { namespace, from, to, stage }) = current_move {
        json.write_field_name("move");
        json.begin_object();
        write_string_or_null(json, "namespace", shows_names.then_some(namespace));
        json.write_u64("from", *from);
        json.write_u64("to", *to);
        let stage = match stage {
            MoveStage::Preparing => "preparing",
            MoveStage::Copying => "copying",
        };
        json.write_string("stage", stage);
        if let Some(CopyProgress { sent_bytes, total_bytes }) = copy {
            json.write_u64("sent_bytes", sent_bytes);
            json.write_u64("total_bytes", total_bytes);
        }
        json.end_object();
    }
    json.end_object();
}

fn write_replica(json: &mut Writer, ReplicaInfo { id, member, role, standing, applied_index }: &ReplicaInfo) {
    json.begin_object();
    json.write_string("id", &format!("{id:016x}"));
    json.write_string("member", member);
    json.write_string("role", role.name());
    json.write_string("state", standing.name());
    match applied_index {
        Some(index) => json.write_u64("applied_index", *index),
        None => json.write_raw_json("applied_index", b"null"),
    }
    json.end_object();
}
