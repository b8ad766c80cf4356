//! The `changes` of an audit line: users, roles and tokens before and after.
//!
//! It must not know passwords, tokens or their hashes. A token's id does not help to find the token.

use serde_json::{Value, json};
use tenure_machine::AccountChange;
use tenure_model::auth::rule::Rule;

pub(super) fn describe_change(change: &AccountChange) -> Value {
    let describe = |rules: &Vec<Rule>| rules.iter().map(ToString::to_string).collect::<Vec<_>>();
    match change {
        AccountChange::Role { name, before, after } => {
            json!({"role": name, "before": before.as_ref().map(describe), "after": after.as_ref().map(describe)})
        }
        AccountChange::User { name, before, after, has_new_password } => {
            json!({"user": name, "before": before, "after": after, "password_changed": has_new_password})
        }
        AccountChange::Guest { before, after: guest } => {
            let [before, after] = [before, &guest.roles].map(|roles| (!roles.is_empty()).then_some(roles));
            json!({"guest": guest.user, "namespace": guest.namespace, "before": before, "after": after})
        }
        AccountChange::TokenCreated(token) | AccountChange::TokenRevoked(token) => {
            let (id, is_revoked) = (format!("{:016x}", token.id), matches!(change, AccountChange::TokenRevoked(_)));
            json!({"token_id": id, "token_name": token.name, "user": token.user, "revoked": is_revoked})
        }
    }
}
