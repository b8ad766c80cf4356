//! The commands that inspect and operate a cluster.

pub(crate) mod autopilot;
pub(crate) mod config;
pub(crate) mod doctor;
mod erase;
pub(crate) mod groups;
pub(crate) mod member;
pub(crate) mod namespaces;
mod own_member;
pub(crate) mod status;
pub(crate) mod top;

use std::time::Duration;

/// Time allowed for a membership change itself, in addition to the wait for learners.
const MEMBER_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
