//! `/v1/erase`: starts an erasure, and shows how far each member is.
//!
//! This module must not know the steps of an erasure.

use crate::call::{ALWAYS, Call, Outcome};
use crate::json::Writer;
use crate::rest::codec::idempotency;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;
use tenure_service::erasure::{EraseState, EraseStatus, MemberErasure};

const PARAMS: AllowedParams = AllowedParams { allowed: &[ALWAYS] };

pub(crate) async fn start(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PARAMS)?;
    idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    let status = call.service.erasure().start(&context).await?;
    call.json_response(StatusCode::ACCEPTED, None, render_status(&status))
}

pub(crate) async fn get_status(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let status = call.service.erasure().fetch_status(&context).await?;
    call.json_response(StatusCode::OK, None, render_status(&status))
}

fn render_status(status: &EraseStatus) -> Writer {
    let mut json = Writer::default();
    json.begin_object();
    json.write_u64("id", status.id);
    json.write_string("state", name_state(status.state()));
    json.write_field_name("members");
    json.begin_array();
    for MemberErasure { name, has_answered, progress } in &status.members {
        json.begin_object();
        json.write_string("name", name);
        json.write_string("state", if *has_answered { name_state(progress.state()) } else { "unreachable" });
        if let Some(step) = &progress.step {
            json.write_string("step", step);
        }
        write_strings(&mut json, "problems", &progress.problems);
        write_strings(&mut json, "deleted_replicas", &progress.deleted_replicas);
        json.end_object();
    }
    json.end_array();
    write_strings(&mut json, "backups", &status.backups);
    json.end_object();
    json
}

fn name_state(state: EraseState) -> &'static str {
    match state {
        EraseState::Done => "done",
        EraseState::Incomplete => "incomplete",
        EraseState::Running => "running",
    }
}

fn write_strings<'a>(json: &mut Writer, name: &str, items: impl IntoIterator<Item = &'a String>) {
    json.write_field_name(name);
    json.begin_array();
    items.into_iter().for_each(|item| json.write_string_item(item));
    json.end_array();
}
