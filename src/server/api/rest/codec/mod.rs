//! The parts of requests and responses that several operations share. It must not know any one operation.

pub(crate) mod conditions;
pub(super) mod cursor;
pub(crate) mod dry_run;
pub(crate) mod fence;
pub(super) mod fields;
pub(super) mod idempotency;
pub(crate) mod keys;
pub(super) mod media;
pub(crate) mod message;
pub(crate) mod query;
pub(super) mod response;
pub(super) mod revision;
pub(super) mod secrets;
pub(super) mod streaming;
