//! `/v1/autopilot`: what autopilot sees, what it would do next, and what it has done.

use super::{Id, MemberRole};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub struct AutopilotStatus {
    pub state: String,
    pub voters: u64,
    pub groups: u64,
    pub replicas: u64,
    pub dead_after_ms: u64,
    pub stable_after_ms: u64,
    pub bandwidth: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<Step>,
    pub waiting: Vec<Wait>,
    pub members: Vec<MemberStatus>,
    pub managed_groups: Vec<u64>,
    pub steps: Vec<Step>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Step {
    /// `None` for a step that has not been taken yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    pub action: String,
    pub text: String,
    pub reason: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Wait {
    pub text: String,
    pub needs_operator: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct MemberStatus {
    pub id: Id,
    pub name: String,
    pub zone: Option<String>,
    pub role: MemberRole,
    pub health: String,
    pub drain: Option<String>,
    pub groups: Vec<u64>,
    pub leads: Vec<u64>,
}
