//! etcd's messages and service clients, which `tests/generated` generates from the same definitions as the
//! server side. Nothing here is handwritten.
#![allow(
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    reason = "generated code keeps its own style"
)]

include!("../../../support/generated/client/etcd.rs");
