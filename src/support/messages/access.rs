//! Users, roles, tokens and logins.

use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
pub struct AuthStatus {
    pub enabled: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct LoginMethods {
    pub password: bool,
    pub oidc: Option<OidcSettings>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct OidcSettings {
    pub issuer: String,
    pub client_id: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct LoginToken {
    pub token: String,
    pub expires_at: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Logout {
    pub ended: bool,
}

/// The reply of `/v1/auth/whoami`. It has no user while authentication is off.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Caller {
    pub user: Option<String>,
    pub roles: Vec<String>,
    pub via: Option<String>,
    pub namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace_color: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secrets_revision: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_namespace: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guest: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub namespace_roles: BTreeMap<String, Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<Rule>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct UserList {
    pub users: Vec<User>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    pub roles: Vec<String>,
    pub has_password: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_login_at: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub namespace_roles: BTreeMap<String, Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<Rule>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holdings: Option<Holdings>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct GuestList {
    pub guests: Vec<Guest>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Guest {
    pub name: String,
    pub roles: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<Rule>>,
}

/// The reply to removing a user or a guest.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Removal {
    pub deleted: u64,
    pub revision: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holdings: Option<Holdings>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Holdings {
    pub tokens: Vec<Token>,
    pub leases: Vec<String>,
    pub claims: Vec<HeldClaim>,
    /// How many leases and claims are not listed.
    pub more: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct HeldClaim {
    pub kind: String,
    pub name: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RoleList {
    pub roles: Vec<Role>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Role {
    pub name: String,
    pub rules: Vec<Rule>,
    pub builtin: bool,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Rule {
    pub actions: Vec<String>,
    /// What the actions apply to, such as `prefix`. It is a map so that the targets of later releases are shown too.
    #[serde(flatten, serialize_with = "serialize_target")]
    pub target: Map<String, Value>,
}

/// A map is sorted by name, but `start` belongs before `end`.
fn serialize_target<S: Serializer>(target: &Map<String, Value>, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = Vec::from_iter(target);
    fields.sort_by_key(|(name, _)| name.starts_with("end"));
    serializer.collect_map(fields)
}

#[derive(Debug, Serialize, Deserialize)]
pub struct TokenList {
    pub tokens: Vec<Token>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Token {
    pub id: String,
    pub name: String,
    pub user: String,
    pub created_at: String,
    pub expires_at: Option<String>,
    pub last_used_at: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct NewToken {
    #[serde(flatten)]
    pub info: Token,
    pub token: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct PermissionCheck {
    pub allowed: bool,
    pub because: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct GrantList {
    pub grants: Vec<Grant>,
}

/// A role that grants a right, and who has that role.
#[derive(Debug, Serialize, Deserialize)]
pub struct Grant {
    pub role: String,
    pub namespace: String,
    pub covers: String,
    /// `None` if the caller may not see who has the role. The same goes for `oidc_claims`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<Vec<String>>,
    /// Claims of the identity provider that give the role, such as `groups=platform`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc_claims: Option<Vec<String>>,
    /// The cluster's users who have the role in its namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guests: Vec<String>,
}
