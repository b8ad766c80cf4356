//! Finds the lease of the claim that a client names by a lease's id.
//!
//! Such a claim uses that very lease, unless the lease was made for something else, such as a claim with the same id on
//! another name. Renewing either would keep both alive, so the claim then gets a separate lease, which is derived from
//! its name and id. Only a lease that was granted explicitly is shared.
//!
//! Invariant: a claim has one of these two leases at a time, and keeps it until it ends. This module must not know how
//! ids are written in requests.

use tenure_machine::View;
use tenure_model::{ClaimName, LeaseId, Revision};

/// Returns the lease of the claim with this id. If there is no such claim, returns the lease of the last one that
/// history remembers, or else `id`.
pub(super) fn resolve_lease(view: &View, of: &ClaimName, id: LeaseId) -> LeaseId {
    if find_token(view, of, id).is_some() {
        return id;
    }
    let separate = of.derive_separate_lease_id(id);
    let last_change = |lease| view.find_last_change(&of.claim_key(lease));
    let is_separate = find_token(view, of, separate).is_some() || last_change(separate) > last_change(id);
    if is_separate { separate } else { id }
}

/// Returns the token of a lease's claim. The caller's rights are checked when the claim itself is read or written.
pub(super) fn find_token(view: &View, of: &ClaimName, lease: LeaseId) -> Option<Revision> {
    view.find_create_revision(&of.claim_key(lease))
}
