//! The REST replies that several commands read. A reply that only one module reads has its type there.
//!
//! Invariant: a field is required only if every release sends it to every caller. The types have only the fields that
//! commands use, so `-o json` must print the reply itself. This module must not send requests.

use super::TextOrBase64;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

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
pub(crate) struct AuthStatus {
    pub(crate) enabled: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct LoginMethods {
    pub(crate) password: bool,
    pub(crate) oidc: Option<OidcSettings>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct OidcSettings {
    pub(crate) issuer: String,
    pub(crate) client_id: String,
    #[serde(default)]
    pub(crate) scopes: Vec<String>,
}

/// The reply of `/v1/auth/whoami`. It has no user while authentication is off.
#[derive(Debug, Deserialize)]
pub(crate) struct Caller {
    pub(crate) user: Option<String>,
    pub(crate) roles: Vec<String>,
    pub(crate) via: Option<String>,
    pub(crate) namespace: String,
    pub(crate) user_namespace: Option<String>,
    #[serde(default)]
    pub(crate) is_guest: bool,
    #[serde(default)]
    pub(crate) namespace_roles: BTreeMap<String, Vec<String>>,
    pub(crate) rules: Option<Vec<Rule>>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct UserList {
    pub(crate) users: Vec<User>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct User {
    pub(crate) name: String,
    pub(crate) roles: Vec<String>,
    pub(crate) has_password: bool,
    pub(crate) last_login_at: Option<String>,
    #[serde(default)]
    pub(crate) namespace_roles: BTreeMap<String, Vec<String>>,
    pub(crate) rules: Option<Vec<Rule>>,
    #[serde(default)]
    pub(crate) holdings: Holdings,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Guest {
    pub(crate) name: String,
    pub(crate) roles: Vec<String>,
    pub(crate) rules: Option<Vec<Rule>>,
}

/// The reply to removing a user or a guest.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Removal {
    #[serde(default)]
    pub(crate) holdings: Holdings,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct Holdings {
    pub(crate) tokens: Vec<Token>,
    pub(crate) leases: Vec<String>,
    pub(crate) claims: Vec<HeldClaim>,
    pub(crate) more: u64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct HeldClaim {
    pub(crate) kind: String,
    pub(crate) name: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Role {
    pub(crate) name: String,
    pub(crate) rules: Vec<Rule>,
    pub(crate) builtin: bool,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rule {
    pub(crate) actions: Vec<String>,
    /// What the actions apply to, such as `prefix`. It is a map so that the targets of later releases are shown too.
    #[serde(flatten)]
    pub(crate) target: Map<String, Value>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct TokenList {
    pub(crate) tokens: Vec<Token>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Token {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) user: String,
    pub(crate) created_at: String,
    pub(crate) expires_at: Option<String>,
    pub(crate) last_used_at: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct PermissionCheck {
    pub(crate) allowed: bool,
    pub(crate) because: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Grant {
    pub(crate) role: String,
    pub(crate) namespace: String,
    pub(crate) covers: String,
    /// `None` if the caller may not see who has the role. The same goes for `oidc_claims`.
    pub(crate) users: Option<Vec<String>>,
    pub(crate) oidc_claims: Option<Vec<String>>,
    #[serde(default)]
    pub(crate) guests: Vec<String>,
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

/// The reply of `/v1/schemas`. It has `secret` only if the request names a key.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct SchemaList {
    pub(crate) secret: Option<bool>,
    pub(crate) items: Vec<SchemaInfo>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct SchemaInfo {
    pub(crate) scope: Option<String>,
    pub(crate) scope_base64: Option<String>,
    pub(crate) revision: i64,
    pub(crate) valid: Option<bool>,
}

impl SchemaInfo {
    pub(crate) fn scope_bytes(&self) -> Vec<u8> {
        TextOrBase64 { text: self.scope.as_deref(), base64: self.scope_base64.as_deref() }.to_bytes()
    }
}
