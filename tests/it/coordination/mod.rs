//! Leases, locks, semaphores, elections and guarded prefixes.

mod bad_input;
mod claim_ids;
mod failover;
pub(crate) mod guards;
mod holds;
mod leases;
mod locks;
pub(crate) mod outages;
mod rust_client;
