//! Explains a forbidden REST request. The caller gets a list of its rights, and the audit log gets the request's
//! target.
//!
//! It must not change a refusal's status or code, or reveal anything but the caller's own rights.

use super::problem::Problem;
use super::status::Code;
use crate::call::Call;
use crate::receive;
use serde::Deserialize;
use std::time::Duration;
use tenure_model::auth::rule::ON_CALL_ROLES;
use tenure_model::{Failure, Need, Rejection};

/// For a refused request to one of these collections, the audit log records the name of the item.
const COLLECTIONS: [&str; 6] = ["users", "guests", "roles", "tokens", "members", "namespaces"];
const RULES_SHOWN_MAX: usize = 8;
/// How long a refusal waits for a body that names its target.
const BODY_WAIT: Duration = Duration::from_secs(1);

/// Records the failure in the audit trail, and adds a hint to a `forbidden` problem. Returns other problems unchanged.
pub(crate) async fn audit_and_explain_forbidden(call: &mut Call, mut problem: Problem) -> Problem {
    if let (Some(trail), Some(failure)) = (&call.trail, problem.cause()) {
        trail.record_access_denial(failure);
    }
    if problem.code() != Code::Forbidden {
        return problem;
    }
    if call.operation.is_on_call_duty
        && matches!(problem.cause(), Some(Failure::Rejected(Rejection::PermissionDenied(Need::Operate))))
    {
        problem = problem.with_detail(format!("permission denied: you need {ON_CALL_ROLES}"));
    }
    if let Some(trail) = call.trail.clone()
        && let Some(kind) = call.operation.route.path.split('/').find(|part| COLLECTIONS.contains(part))
        && let Some(name) = read_target_name(call).await
    {
        trail.record_target(kind, &name);
    }
    if call.service.namespace().is_none()
        && let Some(home) = call.service.namespace_table().find_caller_namespace(&call.caller).namespace()
    {
        return problem.with_hint(format!(
            "you are a user of the namespace {home}, but this request requires a user of the cluster"
        ));
    }
    if call.service.accounts().is_guest(&call.caller)
        && call.caller.account().is_some()
        && call.service.auth().authorize(&call.caller, &Need::Grant).is_err()
    {
        return problem
            .with_hint("you have no role in this namespace: its root can give you one with `tenure guest set`");
    }
    let roles = call.service.rbac().list_caller_roles(&call.caller);
    let mut rules = call.service.rbac().list_rules(&roles);
    let shown: Vec<String> = rules.by_ref().take(RULES_SHOWN_MAX).map(|rule| rule.to_string()).collect();
    let more = if rules.next().is_some() { "; `tenure whoami` lists the rest" } else { "" };
    if shown.is_empty() {
        problem.with_hint("you have no permissions here: ask root for a role")
    } else {
        problem.with_hint(format!("your permissions: {}{more}", shown.join("; ")))
    }
}

/// Reads the target's name from the path, or else from the body.
async fn read_target_name(call: &mut Call) -> Option<String> {
    #[derive(Deserialize)]
    struct Named {
        name: String,
    }
    if call.operation.route.path.contains('{') {
        return call.decode_name("name").ok();
    }
    let body = tokio::time::timeout(BODY_WAIT, receive::read_whole_body(call)).await.ok()?.ok()?;
    Some(serde_json::from_slice::<Named>(&body).ok()?.name)
}
