//! The messages for those who run a cluster.

pub mod autopilot;
mod groups;
mod maintenance;
mod members;
pub mod top;
pub mod vitals;

pub use groups::*;
pub use maintenance::*;
pub use members::*;

/// Displays a value as its JSON string, without the quotes.
macro_rules! display_as_in_json {
    ($($name:ty),*) => {$(
        impl std::fmt::Display for $name {
            fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                serde::Serialize::serialize(self, to)
            }
        }
    )*};
}

display_as_in_json!(Id, MemberRole, MemberStanding, GroupState);
