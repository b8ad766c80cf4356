//! Warns when the name of a lock, semaphore or election looks like a subcommand, as in `tenure lock show`.
//!
//! Such a name is valid, so the command still claims it. Without a warning, it would seem to hang.

use tenure_client::internal::claim::{ClaimKind, ClaimPlan};

pub(super) fn describe_mistaken_name(claim: &ClaimPlan) -> Option<String> {
    let command = match claim.kind {
        ClaimKind::Lock => "lock",
        ClaimKind::Semaphore => "sem",
        ClaimKind::Election => "elect",
    };
    let arguments = match (claim.name.as_str(), claim.kind) {
        ("show" | "get", _) => "status NAME",
        ("add" | "create", ClaimKind::Semaphore) => "NAME --limit COUNT",
        ("add" | "create", _) => "NAME",
        ("remove" | "rm" | "delete", ClaimKind::Election) => "resign NAME --lease ID",
        ("remove" | "rm" | "delete", _) => "break NAME",
        _ => return None,
    };
    Some(format!("this claims {claim} until you press Ctrl-C. You probably meant `tenure {command} {arguments}`"))
}
