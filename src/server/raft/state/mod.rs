//! Applies the log to the state machine, and keeps the bookkeeping that goes with it.

pub(super) mod applier;
pub(super) mod blockage;
pub(super) mod continuity;
pub(super) mod health;
mod recent_hashes;
pub(super) mod restored;
pub(super) mod tail;
pub(super) mod trimmer;
