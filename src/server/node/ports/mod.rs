//! The ports that a member listens on, with their limits and certificates. It must not know what the requests mean.

pub(super) mod certificates;
pub(super) mod limits;
pub(super) mod monitoring;
pub(super) mod peer;
