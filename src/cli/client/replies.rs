//! The REST replies that several commands read. A reply that only one module reads has its type there.
//!
//! Invariant: a field is required only if every release sends it to every caller. The types have only the fields that
//! commands use, so `-o json` must print the reply itself. This module must not send requests.

use serde::Deserialize;

#[derive(Debug, Deserialize)]
pub(crate) struct Items<T> {
    pub(crate) items: Vec<T>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct WriteResult {
    pub(crate) revision: i64,
    pub(crate) deleted: Option<u64>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Cluster {
    pub(crate) leader: Option<String>,
    pub(crate) term: u64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) role: String,
    pub(crate) state: String,
    pub(crate) lag_entries: Option<u64>,
    pub(crate) peer_url: String,
    pub(crate) client_url: String,
    /// The command that starts a new member.
    pub(crate) join: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct NewLeader {
    pub(crate) leader: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Compaction {
    pub(crate) compacted_revision: i64,
}

/// `G` is `Value` for a command that passes the groups on as JSON.
#[derive(Debug, Deserialize)]
pub(crate) struct GroupList<G = Group> {
    pub(crate) groups: Vec<G>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Group {
    pub(crate) id: u64,
    pub(crate) state: String,
    pub(crate) leader: Option<String>,
    pub(crate) namespaces: u64,
    pub(crate) members: Vec<String>,
    pub(crate) replicas: Vec<Replica>,
    pub(crate) r#move: Option<Move>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Replica {
    pub(crate) id: String,
    pub(crate) member: String,
    pub(crate) role: String,
    pub(crate) state: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Move {
    /// `None` if the caller may not list namespaces.
    pub(crate) namespace: Option<String>,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) stage: String,
    pub(crate) sent_bytes: Option<u64>,
    pub(crate) total_bytes: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct BackupStatus {
    pub(crate) location: Option<String>,
    pub(crate) timeline: Option<u32>,
    pub(crate) warning: Option<String>,
}
