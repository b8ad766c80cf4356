//! Counts the tries of a change that end without a result, as systemd counts the boots of a new kernel.
//!
//! An instance that is killed cannot say why, and a deploy stops an instance just as a liveness probe does. So one such
//! ending proves nothing, but a change that keeps causing them has failed.
//!
//! Invariant: the instances that had the change at the same time use at most one try for each slot, so one lost host
//! cannot fail it. This module must not know the store, a clock, or what an instance does next.

use super::record::Candidate;
use super::status::ProcessId;
use serde::{Deserialize, Serialize};

const TRIES_PER_SLOT: u64 = 3;

/// What is counted while a change's rollout is unfinished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tries {
    pub(super) candidate: Candidate,
    used: u64,
    /// The instances that try the change or have passed with it. Each is listed before its try begins.
    pub(super) holders: Vec<Holder>,
    /// Whether an instance has died, or a new one has come that may be a successor. A registration outlives a killed
    /// instance, and meanwhile says that the change works. So each holder must then show that it is alive.
    needs_confirmation: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Holder {
    pub(super) instance: String,
    pub(super) process: ProcessId,
    /// How many tries were used when this one began.
    used_before: u64,
    /// Whether it has seen the change everywhere since the last loss.
    has_confirmed: bool,
}

impl Tries {
    pub(super) fn new(candidate: Candidate) -> Self {
        Self { candidate, used: 0, holders: Vec::new(), needs_confirmation: false }
    }

    pub(super) fn begin(&mut self, instance: &str, process: ProcessId, is_new_instance: bool) {
        self.release(process);
        self.holders.push(Holder {
            instance: instance.to_owned(),
            process,
            used_before: self.used,
            has_confirmed: false,
        });
        self.needs_confirmation |= is_new_instance;
    }

    pub(super) fn release(&mut self, process: ProcessId) {
        self.holders.retain(|holder| holder.process != process);
    }

    /// Counts a try that has ended without a result. Returns the number of used tries if none is left.
    pub(super) fn lose(&mut self, process: ProcessId, at_once: u64) -> Option<u64> {
        let holder = self.holders.iter().find(|holder| holder.process == process);
        let used_before = holder.map_or(self.used, |holder| holder.used_before);
        self.used += u64::from(self.used < used_before.saturating_add(at_once));
        self.release(process);
        self.needs_confirmation = true;
        self.holders.iter_mut().for_each(|holder| holder.has_confirmed = false);
        (self.used >= TRIES_PER_SLOT.saturating_mul(at_once)).then_some(self.used)
    }

    /// Called by an instance that sees the change everywhere. Returns whether that is certain.
    pub(super) fn confirm(&mut self, own: ProcessId, is_in_turn: impl Fn(ProcessId) -> bool) -> bool {
        if !self.needs_confirmation {
            return true;
        }
        // After a loss, the holders may be dying one after the other. So all must be alive once the last try has passed.
        if self.used > 0 && self.holders.iter().any(|holder| is_in_turn(holder.process)) {
            self.holders.iter_mut().for_each(|holder| holder.has_confirmed = false);
            return false;
        }
        self.holders.iter_mut().for_each(|holder| holder.has_confirmed |= holder.process == own);
        self.holders.iter().all(|holder| holder.has_confirmed || is_in_turn(holder.process))
    }
}
