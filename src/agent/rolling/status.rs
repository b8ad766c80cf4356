//! What an instance says about itself in its registration, where people and the other instances can see it.
//!
//! Invariant: a status has no configuration values, nor a hash of them. This module must not know what a state leads to.

use super::version::{Change, Divergence};
use serde::{Deserialize, Serialize};

/// A random number. A restarted container has the same host name and process id as before.
pub(super) type ProcessId = u32;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum State {
    Starting,
    /// It has the newest version.
    Current,
    Waiting,
    Changing,
    FallingBack,
    FellBack,
    /// Neither version works, and it keeps trying both.
    Failing,
    /// It leaves the newest version alone, because that has failed on another instance.
    Held,
    /// The newest keys cannot be read, or make no version.
    Blocked,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Status {
    pub(super) state: State,
    /// The last version that worked, or else the one that the program was started with.
    pub(super) change: Change,
    /// What separates that version from the newest.
    pub(super) divergence: Option<Divergence>,
    /// Whether the check has begun to fail after the program had settled.
    pub(super) is_unhealthy: bool,
    /// The revision that has failed, and why.
    pub(super) failure: Option<(Option<i64>, String)>,
}

impl Status {
    pub(super) fn is_serving(&self) -> bool {
        !self.is_unhealthy
            && !matches!(self.state, State::Starting | State::Changing | State::FallingBack | State::Failing)
    }

    /// Whether a restore has taken its version out of the history.
    pub(super) fn has_abandoned_version(&self) -> bool {
        self.divergence.as_ref().is_some_and(|divergence| divergence.after.is_none())
    }

    /// Returns the revision that this instance itself has tried in vain, and why.
    pub(super) fn find_own_failure(&self) -> Option<(Option<i64>, String)> {
        self.failure.clone().filter(|_| !matches!(self.state, State::Held | State::Starting))
    }

    /// Whether it is healthy, and has its newest version, from `revision` or later. With `None`, any revision will do.
    pub(super) fn is_current_at(&self, revision: Option<i64>) -> bool {
        self.state == State::Current && !self.is_unhealthy && self.change.revision >= revision
    }
}

/// A registered instance.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Peer {
    pub(super) name: String,
    pub(super) process: ProcessId,
    pub(super) status: Status,
}

/// The value of an instance's key. `discover` shows `node` and `meta`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Registration {
    node: String,
    meta: Meta,
    process: ProcessId,
    source: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    divergence: Option<Divergence>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Meta {
    #[serde(skip_serializing_if = "Option::is_none")]
    failed: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    health: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<String>,
    state: State,
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
}

impl Registration {
    pub(super) fn new(
        node: String,
        process: ProcessId,
        Status { state, change, divergence, is_unhealthy, failure }: Status,
    ) -> Self {
        let (failed, why) = failure.unzip();
        let [failed, revision] = [failed.flatten(), change.revision].map(|revision| Some(revision?.to_string()));
        let meta = Meta { failed, health: is_unhealthy.then(|| "failing".to_owned()), revision, state, why };
        Self { node, meta, process, source: change.source, divergence }
    }

    pub(super) fn into_peer(self, name: String) -> Peer {
        let Meta { failed, health, revision, state, why } = self.meta;
        let [failed, revision] = [failed, revision].map(|text| text?.parse().ok());
        let (change, failure) = (Change { revision, source: self.source }, why.map(|why| (failed, why)));
        let Self { process, divergence, .. } = self;
        let status = Status { state, change, divergence, is_unhealthy: health.is_some(), failure };
        Peer { name, process, status }
    }
}
