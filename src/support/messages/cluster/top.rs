//! `/v1/top`: a member's current activity.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One member's statistics.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MemberActivity {
    pub member: String,
    pub for_ms: u64,
    pub requests: u64,
    pub operations: Vec<OperationActivity>,
    pub keys: Counts,
    pub prefixes: Counts,
    pub clients: Counts,
    pub watches: Vec<Watch>,
    pub sizes: Option<Vec<Size>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct OperationActivity {
    pub api: String,
    pub operation: String,
    pub requests: u64,
    pub failed: u64,
    pub latency_us: Vec<(u64, u64)>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Counts {
    pub missed_max: u64,
    pub items: Vec<Count>,
}

/// The key, prefix or client that a count refers to, as members report it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Subject {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// An approximate request count: at most `requests`, and at least `requests - excess`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    #[serde(flatten)]
    pub subject: Subject,
    pub requests: u64,
    pub excess: u64,
    pub writes: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The member that reported the watch. Only the command line fills it in.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub member: String,
    pub behind: u64,
    pub from_history: bool,
    #[serde(flatten)]
    pub reader: Subject,
    pub on: Vec<BTreeMap<String, String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    #[serde(flatten)]
    pub subject: Subject,
    pub keys: u64,
    pub bytes: u64,
}

impl Count {
    pub fn lower_bound(&self) -> u64 {
        self.requests - self.excess.min(self.requests)
    }
}
