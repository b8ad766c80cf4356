//! The cluster's users who have roles in a namespace: `/v1/guests`.

use super::accounts::{
    missing_field_error, parse_body_fields, parse_removal, read_write_request, respond_removed, take_string_array,
};
use super::rules::describe_rules;
use crate::call::{Call, NAMESPACED_PARAMS, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use hyper::StatusCode;
use tenure_messages::access;
use tenure_model::Failure;
use tenure_model::auth::guest::Guest;

fn describe_guest(guest: &Guest) -> access::Guest {
    access::Guest { name: guest.user.clone(), roles: guest.roles.clone(), rules: None }
}

fn explain_unknown_user(failure: Failure, detail: String, hint: &'static str) -> Problem {
    let problem = Problem::from(failure);
    if problem.code() == Code::UserNotFound { problem.with_detail(detail).with_hint(hint) } else { problem }
}

fn explain_unknown_guest(failure: Failure, name: &str) -> Problem {
    explain_unknown_user(
        failure,
        format!("{name} is not a guest of this namespace"),
        "`tenure guest ls` lists the guests",
    )
}

pub(crate) async fn list_guests(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.accounts().list_guests(&call.build_context(&query)?).await?;
    let guests = answer.body.iter().map(describe_guest).collect();
    call.respond(StatusCode::OK, Some(answer.header), &access::GuestList { guests })
}

pub(crate) async fn get_guest(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, name) = (call.build_context(&query)?, call.require_name("name", "user")?);
    let found = call.service.accounts().describe_guest(&context, &name).await;
    let answer = found.map_err(|failure| explain_unknown_guest(failure, &name))?;
    let rules = Some(describe_rules(call.service.rbac().list_rules(&answer.body.roles)));
    call.respond(StatusCode::OK, Some(answer.header), &access::Guest { rules, ..describe_guest(&answer.body) })
}

pub(crate) async fn put_guest(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "user")?;
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let roles = take_string_array(&mut fields, "roles")?.ok_or_else(|| missing_field_error("roles"))?;
    fields.reject_unknown_fields()?;
    if roles.is_empty() {
        let problem = Problem::invalid_body("`roles` is empty").with_string_field("parameter", "roles");
        return Err(problem.with_hint("give at least one role, or remove the guest with DELETE"));
    }
    let answer = call.service.accounts().set_guest(&context, &name, roles).await.map_err(|failure| {
        let hint = "a guest needs an account in the namespace default: ask the cluster's root for one";
        explain_unknown_user(failure, format!("the cluster has no user {name}"), hint)
    })?;
    call.respond(StatusCode::OK, Some(answer.header), &describe_guest(&answer.body))
}

pub(crate) async fn delete_guest(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "user")?;
    let (context, ends_leases) = parse_removal(call)?;
    let removed = call.service.accounts().remove_guest(&context, &name, ends_leases).await;
    respond_removed(call, removed.map_err(|failure| explain_unknown_guest(failure, &name))?)
}
