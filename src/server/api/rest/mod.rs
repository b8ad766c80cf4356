//! The REST API under `/v1`, with one module per group of operations. They share `codec` to read requests and
//! write responses.

pub(super) mod access;
pub(crate) mod apply;
pub(crate) mod changes;
pub(crate) mod claims;
pub(super) mod cluster;
pub(super) mod codec;
pub(crate) mod counters;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod kv;
pub(crate) mod leases;
pub(crate) mod list;
pub(crate) mod ratelimits;
pub(crate) mod revert;
pub(crate) mod schemas;
pub(crate) mod services;
pub(crate) mod ttl;
pub(crate) mod txn;
pub(crate) mod watch;
