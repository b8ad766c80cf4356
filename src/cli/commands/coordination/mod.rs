//! The commands for locks, semaphores, elections, leases, guarded prefixes and rate limits.

pub(crate) mod claims;
pub(crate) mod guards;
pub(crate) mod lease;
pub(crate) mod ratelimit;
