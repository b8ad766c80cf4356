//! The parts of requests and responses that several operations share. It must not know any one operation.

pub(in crate::api) mod conditions;
pub(super) mod cursor;
pub(in crate::api) mod dry_run;
pub(in crate::api) mod fence;
pub(super) mod fields;
pub(super) mod idempotency;
pub(in crate::api) mod keys;
pub(super) mod media;
pub(crate) mod message;
pub(in crate::api) mod query;
pub(super) mod response;
pub(super) mod revision;
pub(super) mod secrets;
pub(super) mod streaming;
