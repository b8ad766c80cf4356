//! The rejections that `Rejection` has no variant for. It is a released type, so each is an `Invalid` with a reserved
//! `field`.
//!
//! Invariants: nothing else knows the reserved names. A new one has spaces, so no request has such a field. Those without
//! are stored, or sent between members, and must stay.

use crate::model::Rejection;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RejectionKind {
    /// A write below a guarded prefix lacks the guard's fence.
    FenceRequired,
    GroupNotFound,
    /// The namespace's store is closed for a move.
    NamespaceClosed,
    MemberHoldsReplica,
    MoveUndone,
    /// The request exceeds a namespace's limit per second.
    TooManyRequests,
    /// A write under a schema was not validated against the current state. The member validates it and tries again.
    SchemaUnchecked,
    /// The problem is read with `schema::Violations::from_rejection`.
    SchemaViolation,
    MemoryFull,
    /// A delete, a reply or a plan needs more memory than the member has left.
    TooLargeForMemory,
    CannotDrain,
    /// The request needs a value of which no member has a good copy.
    ValueLost,
    /// An operator has taken the service instance out.
    InMaintenance,
}

const RESERVED_FIELDS: [(RejectionKind, &str); 13] = [
    (RejectionKind::FenceRequired, "Tenure-Fence"),
    (RejectionKind::GroupNotFound, "group_id"),
    (RejectionKind::NamespaceClosed, "moving_namespace"),
    (RejectionKind::MemberHoldsReplica, "the member is in use"),
    (RejectionKind::MoveUndone, "the move failed"),
    (RejectionKind::TooManyRequests, "too many requests"),
    (RejectionKind::SchemaUnchecked, "not checked"),
    (RejectionKind::SchemaViolation, "schema violation"),
    (RejectionKind::MemoryFull, "not enough memory"),
    (RejectionKind::TooLargeForMemory, "too large for the memory"),
    (RejectionKind::CannotDrain, "the drain is refused"),
    (RejectionKind::ValueLost, "a value is lost"),
    (RejectionKind::InMaintenance, "in maintenance"),
];

impl RejectionKind {
    pub(crate) fn with_problem(self, problem: String) -> Rejection {
        let (_, field) = RESERVED_FIELDS.iter().find(|(kind, _)| *kind == self).expect("every kind has a row");
        Rejection::Invalid { field: (*field).to_owned(), problem }
    }
}

impl Rejection {
    /// Returns `None` for a rejection that its variant describes.
    pub(crate) fn kind(&self) -> Option<RejectionKind> {
        let Self::Invalid { field, .. } = self else { return None };
        RESERVED_FIELDS.iter().find(|(_, reserved)| field == reserved).map(|(kind, _)| *kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_error_about_a_field_has_no_kind() {
        for field in ["member", "move", "group", "fence", "namespace"] {
            assert_eq!(Rejection::Invalid { field: field.to_owned(), problem: String::new() }.kind(), None);
        }
        assert!(RESERVED_FIELDS.iter().all(|(kind, _)| kind.with_problem(String::new()).kind() == Some(*kind)));
    }
}
