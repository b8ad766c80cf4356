//! The bytes of the rejections that have no tag of their own. Each is written as an `Invalid` with a reserved `field`.
//!
//! Invariants: nothing else knows the reserved names, and they never change. A new one has spaces, so that no request has
//! such a field.

use super::Rejection;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const SCHEMA_VIOLATION: &str = "schema violation";
const IN_MAINTENANCE: &str = "in maintenance";
/// What follows the key in the stored problem of `InMaintenance`.
const MAINTENANCE_SUFFIX: &str = " is in maintenance";

/// Defines both directions of the conversion from one table, for the variants that hold only their problem.
macro_rules! reserved_fields {
    ($($variant:ident = $field:literal,)*) => {
        fn to_stored(rejection: &Rejection) -> Option<Rejection> {
            Some(match rejection {
                $(Rejection::$variant(problem) => Rejection::invalid($field, problem),)*
                Rejection::SchemaViolation(found) => Rejection::invalid(SCHEMA_VIOLATION, serde_json::json!(found).to_string()),
                Rejection::InMaintenance { key } => Rejection::invalid(IN_MAINTENANCE, format!("{key}{MAINTENANCE_SUFFIX}")),
                _ => return None,
            })
        }

        fn from_stored(stored: &Rejection) -> Option<Rejection> {
            let Rejection::Invalid { field, problem } = stored else { return None };
            Some(match field.as_str() {
                $($field => Rejection::$variant(problem.clone()),)*
                SCHEMA_VIOLATION => Rejection::SchemaViolation(serde_json::from_str(problem).ok()?),
                IN_MAINTENANCE => Rejection::InMaintenance { key: problem.strip_suffix(MAINTENANCE_SUFFIX)?.to_owned() },
                _ => return None,
            })
        }
    };
}

reserved_fields! {
    FenceRequired = "Tenure-Fence",
    GroupNotFound = "group_id",
    NamespaceClosed = "moving_namespace",
    MemberHoldsReplica = "the member is in use",
    MoveUndone = "the move failed",
    TooManyRequests = "too many requests",
    SchemaUnchecked = "not checked",
    MemoryFull = "not enough memory",
    TooLargeForMemory = "too large for the memory",
    ReplyOverLimit = "the reply is over its limit",
    CannotDrain = "the drain is refused",
    ValueLost = "a value is lost",
}

// `Self::serialize` and `Self::deserialize` are the derived functions here, and not these.
impl Serialize for Rejection {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(to_stored(self).as_ref().unwrap_or(self), serializer)
    }
}

impl<'de> Deserialize<'de> for Rejection {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(deserializer).map(|stored| from_stored(&stored).unwrap_or(stored))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn variants_keep_the_bytes_of_their_reserved_fields() {
        let json = r#"{"more_violations":2,"violations":[{"key":"a","reason":"is wrong","scope":"s"}]}"#;
        let violations: crate::Violations = serde_json::from_str(json).unwrap();
        let (json, text) = (serde_json::json!(violations).to_string(), || "why".to_owned());
        for (rejection, field, problem) in [
            (Rejection::FenceRequired(text()), "Tenure-Fence", "why"),
            (Rejection::GroupNotFound(text()), "group_id", "why"),
            (Rejection::NamespaceClosed(text()), "moving_namespace", "why"),
            (Rejection::MemberHoldsReplica(text()), "the member is in use", "why"),
            (Rejection::MoveUndone(text()), "the move failed", "why"),
            (Rejection::TooManyRequests(text()), "too many requests", "why"),
            (Rejection::SchemaUnchecked(text()), "not checked", "why"),
            (Rejection::MemoryFull(text()), "not enough memory", "why"),
            (Rejection::TooLargeForMemory(text()), "too large for the memory", "why"),
            (Rejection::ReplyOverLimit(text()), "the reply is over its limit", "why"),
            (Rejection::CannotDrain(text()), "the drain is refused", "why"),
            (Rejection::ValueLost(text()), "a value is lost", "why"),
            (Rejection::SchemaViolation(violations), "schema violation", &json),
            (Rejection::InMaintenance { key: "a".into() }, "in maintenance", "a is in maintenance"),
            (Rejection::invalid("group", "why"), "group", "why"),
        ] {
            let bytes = codec::encode(&(19_u8, field, problem)).unwrap();
            assert_eq!(codec::encode(&rejection).unwrap(), bytes);
            assert_eq!(codec::decode::<Rejection>("a rejection", &bytes).unwrap(), rejection);
        }
    }
}
