//! What `recover` reports about the replicas that it has not taken whole.

use serde::Serialize;

/// An item of `left_out_groups` in the output of `tenure recover -o json`.
#[derive(Debug, Clone, Serialize)]
pub struct LeftOutGroup {
    pub group: u64,
    /// Empty if nothing of the replica was taken.
    pub namespaces: Vec<String>,
    pub reason: String,
}
