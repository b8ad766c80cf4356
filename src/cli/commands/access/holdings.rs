//! Describes the tokens, leases and claims that a user or guest holds.
//!
//! It must not send requests.

use crate::client::quote;
use tenure_messages::access::Holdings;
use tenure_shell::listing::format_count;
use tenure_shell::session::print_note;

pub(super) fn describe_tokens(holdings: &Holdings) -> Vec<String> {
    holdings.tokens.iter().map(|token| format!("token {} ({})", token.name, token.id)).collect()
}

pub(super) fn describe_leases(holdings: &Holdings) -> Vec<String> {
    let leases = holdings.leases.iter().map(|id| format!("lease {id}"));
    let claims = holdings.claims.iter().map(|claim| format!("a claim on the {} {}", claim.kind, claim.name));
    let more =
        (holdings.more > 0).then(|| format_count(holdings.more, "more lease or claim", "more leases and claims"));
    leases.chain(claims).chain(more).collect()
}

/// Says what has become of the leases of a removed user or guest. `command` is `user` or `guest`.
pub(super) fn report_leases(holdings: &Holdings, have_ended: bool, command: &str, name: &str) {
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
