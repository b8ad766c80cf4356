//! Describes the tokens, leases and claims that a user or guest holds.
//!
//! It must not send requests.

use crate::client::quote;
use crate::commands::listing::{array_items, format_cell, format_count};
use crate::session::print_note;
use serde_json::Value;

pub(super) fn describe_tokens(holdings: &Value) -> Vec<String> {
    array_items(&holdings["tokens"])
        .iter()
        .map(|token| format!("token {} ({})", format_cell(&token["name"]), format_cell(&token["id"])))
        .collect()
}

pub(super) fn describe_leases(holdings: &Value) -> Vec<String> {
    let leases = array_items(&holdings["leases"]).iter().map(|id| format!("lease {}", format_cell(id)));
    let claims = array_items(&holdings["claims"])
        .iter()
        .map(|claim| format!("a claim on the {} {}", format_cell(&claim["kind"]), format_cell(&claim["name"])));
    let more = holdings["more"]
        .as_u64()
        .filter(|more| *more > 0)
        .map(|more| format_count(more, "more lease or claim", "more leases and claims"));
    leases.chain(claims).chain(more).collect()
}

/// Says what has become of the leases of a removed user or guest. `command` is `user` or `guest`.
pub(super) fn report_leases(holdings: &Value, have_ended: bool, command: &str, name: &str) {
    let leases = describe_leases(holdings);
    leases
        .iter()
        .for_each(|lease| print_note(&format!("{} {lease}", if have_ended { "revoked" } else { "still active:" })));
    if !have_ended && !leases.is_empty() {
        let name = quote(name.as_bytes());
        print_note(&format!(
            "leases and claims stay active until they expire. To revoke them now: tenure {command} remove --all {name}"
        ));
    }
}
