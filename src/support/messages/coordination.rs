//! Leases, locks, semaphores, elections and rate limits.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

/// One page of a list of leases or queues.
#[derive(Debug, Serialize, Deserialize)]
pub struct Page<T> {
    pub items: Vec<T>,
    /// The ids of the leases that the caller may not change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_only: Vec<String>,
    pub more: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The server sends `metadata` as it was given, and does not copy it. So its `M` is `&RawValue`, here and in a claim.
#[derive(Debug, Serialize, Deserialize)]
pub struct Lease<M = Value> {
    pub id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<M>,
    pub ttl_ms: u64,
    pub remaining_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<Vec<AttachedKey>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct AttachedKey {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
}

/// A member's answer to a renewal.
#[derive(Debug, Serialize, Deserialize)]
pub struct Renewed {
    pub id: String,
    pub ttl_ms: u64,
}

/// Only the reply to `PUT …/claims/{id}` has `id`, `fence` and `waited_ms`, and only it may lack `token`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Claim<M = Box<RawValue>> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    pub name: String,
    pub kind: String,
    pub state: String,
    pub position: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<i64>,
    pub lease: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permits: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<M>,
    pub ttl_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remaining_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fence: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waited_ms: Option<u64>,
}

/// A lock, semaphore or election. Each kind fills in only some of the fields.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Queue<M = Box<RawValue>> {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holder: Option<Claim<M>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holders: Option<Vec<Claim<M>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiters: Option<Vec<Claim<M>>>,
    /// `Some(None)` is written as `null`, which is read as `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<Option<Claim<M>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidates: Option<Vec<Claim<M>>>,
    pub revision: i64,
}

impl Queue {
    pub fn all_holders(&self) -> impl Iterator<Item = &Claim> {
        self.holder.iter().chain(self.leader.iter().flatten()).chain(self.holders.iter().flatten())
    }

    pub fn all_waiters(&self) -> impl Iterator<Item = &Claim> {
        self.waiters.iter().chain(&self.candidates).flatten()
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct RateDecision {
    pub allowed: bool,
    pub limit: u64,
    pub remaining: u64,
    pub retry_after_ms: u64,
    pub reset_ms: u64,
}
