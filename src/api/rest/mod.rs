//! The REST API under `/v1`, with one module per group of operations. They share `query`, `keys`, `fields` and
//! `conditions` to read requests, and `dto` to write responses.

pub(crate) mod accounts;
pub(crate) mod auth;
pub(crate) mod backups;
pub(crate) mod changes;
pub(crate) mod claims;
pub(crate) mod cluster;
pub(crate) mod conditions;
pub(crate) mod counters;
pub(crate) mod cursor;
pub(crate) mod dto;
pub(crate) mod fence;
pub(crate) mod fields;
pub(crate) mod history;
pub(crate) mod hold;
pub(crate) mod idempotency;
pub(crate) mod import;
pub(crate) mod keys;
pub(crate) mod kv;
pub(crate) mod leases;
pub(crate) mod list;
pub(crate) mod maintenance;
mod media;
pub(crate) mod namespaces;
pub(crate) mod oidc;
pub(crate) mod query;
pub(crate) mod ratelimits;
pub(crate) mod reports;
pub(crate) mod revert;
mod rules;
mod streaming;
pub(crate) mod top;
pub(crate) mod trial;
pub(crate) mod ttl;
pub(crate) mod txn;
pub(crate) mod watch;
mod when;
