//! The messages that `tests/generated` generates from `proto/`. Nothing here is handwritten, and
//! the generated code does not depend on ours.
#![allow(
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    reason = "generated code keeps its own style"
)]

include!("../../../support/generated/server/etcd.rs");

/// The encoded `FileDescriptorSet`, for reflection and the JSON gateway.
pub(crate) const DESCRIPTORS: &[u8] = include_bytes!("../../../support/generated/server/etcd.bin");
