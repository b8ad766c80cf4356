//! Rules as people write them ("take the locks `deploy*`"), and the permissions on key ranges that store them.
//!
//! Invariant: storing the rules that `list_rules` returns gives the same permissions again. It must not know JSON.

use crate::key::{RATE_LIMIT_PREFIX, prefix_end};
use crate::{Access, ClaimKind, ClaimName, KeyRange, Need, Permission};
use bytes::Bytes;
use std::fmt;

pub const CLAIM_KINDS: [ClaimKind; 3] = [ClaimKind::Lock, ClaimKind::Semaphore, ClaimKind::Election];
/// The roles that allow an on-call duty. Its refusal carries `Need::Operate`, whose own text leaves out `on-call`.
pub const ON_CALL_ROLES: &str = "the role root, operator or on-call";
/// A read permission under this prefix encodes the right to take claims on the keys that follow the prefix.
const TAKE_PREFIX: &[u8] = b"_tenure/take/";
/// Like `TAKE_PREFIX`, for the right to read with secrets masked.
const MASKED_PREFIX: &[u8] = b"_tenure/read-masked/";
pub const READ_MASKED: &str = "read-masked";

/// What a rule applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    Keys(KeyRange),
    /// `pattern` is a name, or a name prefix followed by `*`.
    Claims {
        kind: ClaimKind,
        pattern: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Access(Access),
    /// The right to see all claims, and to create and release one's own.
    Take,
    /// The right to read everything but the values of secrets.
    ReadMasked,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rule {
    On {
        action: Action,
        target: Target,
    },
    /// An action of a built-in role that does not apply to keys, such as `backup`.
    Global(&'static str),
}

impl Target {
    pub fn to_ranges(&self) -> Vec<KeyRange> {
        let (kind, pattern) = match self {
            Self::Keys(range) => return vec![range.clone()],
            Self::Claims { kind, pattern } => (*kind, pattern),
        };
        if let Some(beginning) = pattern.strip_suffix('*') {
            return vec![KeyRange::prefix(ClaimName::new(kind, beginning).base_key())];
        }
        let name = ClaimName::new(kind, pattern);
        // A semaphore's limit has a key of its own.
        let limit = (kind == ClaimKind::Semaphore).then(|| KeyRange::key(name.base_key()));
        limit.into_iter().chain([name.claims_range()]).collect()
    }

    /// Returns a claims target if the range starts among claim keys, or else the range itself.
    pub fn from_range(range: &KeyRange) -> Self {
        let found = CLAIM_KINDS.into_iter().find_map(|kind| ClaimName::parse_key(kind, &range.start));
        let Some((ClaimName { kind, name }, claim)) = found else { return Self::Keys(range.clone()) };
        let is_one = claim.is_some() || range.single_key().is_some();
        Self::Claims { kind, pattern: if is_one { name } else { format!("{name}*") } }
    }
}

impl Action {
    pub fn to_permissions(self, target: &Target) -> Vec<Permission> {
        let store = |range: KeyRange| match self {
            Self::Access(access) => Permission { range, access },
            Self::Take => Permission::encode_below(TAKE_PREFIX, &range),
            Self::ReadMasked => Permission::encode_below(MASKED_PREFIX, &range),
        };
        target.to_ranges().into_iter().map(store).collect()
    }
}

impl Permission {
    /// Returns the keys on which this permission lets a user take claims.
    pub fn to_take_range(&self) -> Option<KeyRange> {
        self.decode_below(TAKE_PREFIX)
    }

    /// Returns the keys that this permission lets a user read with secrets masked.
    pub fn to_masked_range(&self) -> Option<KeyRange> {
        self.decode_below(MASKED_PREFIX)
    }

    /// Returns what this permission allows, and on which keys.
    pub fn to_action_and_range(&self) -> (Action, KeyRange) {
        match (self.to_take_range(), self.to_masked_range()) {
            (Some(range), _) => (Action::Take, range),
            (_, Some(range)) => (Action::ReadMasked, range),
            (None, None) => (Action::Access(self.access), self.range.clone()),
        }
    }

    fn encode_below(prefix: &[u8], range: &KeyRange) -> Self {
        let shift = |key: &Bytes| Bytes::from([prefix, key].concat());
        let end = range.end.as_ref().map(shift).or_else(|| prefix_end(prefix));
        Self { range: KeyRange { start: shift(&range.start), end }, access: Access::Read }
    }

    fn decode_below(&self, prefix: &[u8]) -> Option<KeyRange> {
        let unshift = |key: &Bytes| key.strip_prefix(prefix).map(|rest| key.slice_ref(rest));
        let start = unshift(&self.range.start).filter(|start| !start.is_empty() && self.access == Access::Read)?;
        let is_open = self.range.end == prefix_end(prefix);
        let end = if is_open { None } else { Some(unshift(self.range.end.as_ref()?)?) };
        Some(KeyRange { start, end })
    }
}

/// Converts a role's permissions to rules. `permissions` must be sorted.
pub fn list_rules(permissions: &[Permission]) -> Vec<Rule> {
    let to_rule = |permission: &Permission| {
        let (action, range) = permission.to_action_and_range();
        let target = Target::from_range(&range);
        let parts = action.to_permissions(&target);
        if !parts.contains(permission) || parts.iter().any(|part| permissions.binary_search(part).is_err()) {
            return Some(Rule::On { action, target: Target::Keys(range) });
        }
        // A rule that is stored in several parts is listed once.
        (parts.last() == Some(permission)).then_some(Rule::On { action, target })
    };
    permissions.iter().filter_map(to_rule).collect()
}

impl Rule {
    pub fn action_names(&self) -> &[&'static str] {
        match self {
            Self::Global(action) => std::slice::from_ref(action),
            Self::On { action: Action::Take, .. } => &["take"],
            Self::On { action: Action::ReadMasked, .. } => &[READ_MASKED],
            Self::On { action: Action::Access(Access::Read), .. } => &["read"],
            Self::On { action: Action::Access(Access::Write), .. } => &["write"],
            Self::On { target: Target::Claims { .. }, .. } => &["lock"],
            Self::On { target: Target::Keys(_), .. } => &["read", "write"],
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::On { action: Action::ReadMasked, target } = self {
            return write!(f, "read {target}, with secrets masked");
        }
        match self.action_names() {
            ["take"] => f.write_str("acquire")?,
            ["lock"] => f.write_str("manage")?,
            names => f.write_str(&names.join(" and "))?,
        }
        match self {
            Self::Global(_) => Ok(()),
            Self::On { target, .. } => write!(f, " {target}"),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let range = match self {
            Self::Claims { kind, pattern } => {
                return write!(f, "the {} {}", kind.singular(), format_key(pattern.as_bytes()));
            }
            Self::Keys(range) => range,
        };
        let start = format_key(&range.start);
        match &range.end {
            _ if range.single_key().is_some() => f.write_str(&start),
            None if range.start[..] <= b"\0"[..] => f.write_str("every key"),
            _ if KeyRange::prefix(range.start.clone()) == *range => write!(f, "every key that begins with {start}"),
            Some(end) => write!(f, "the keys from {start} up to but excluding {}", format_key(end)),
            None => write!(f, "all keys from {start} onward"),
        }
    }
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(keys) | Self::ReadMasked(keys) => describe_right(f, "read", keys),
            Self::Secret(key) => {
                write!(f, "the right to read the secret {}, which `{READ_MASKED}` does not give", format_key(key))
            }
            Self::Write(keys) => describe_right(f, "write", keys),
            Self::Lease(id) => {
                write!(f, "ownership of lease {id:x}, or the right to write every key that is attached to it")
            }
            Self::LeaseKeys(id) => write!(f, "the right to read every key that is attached to lease {id:x}"),
            Self::Session(id) => {
                write!(f, "ownership of lease {id:x}, or the right to read every key that is attached to it")
            }
            Self::Grant => f.write_str("a login"),
            Self::Administer => f.write_str("the role root"),
            Self::Operate => f.write_str("the role root or operator"),
            Self::Backup => f.write_str("the role root or backup"),
            Self::User(name) => write!(f, "the role root, or to be user {name}"),
            Self::Role(name) => write!(f, "the role root, or the role {name}"),
            Self::Namespace(_) => f.write_str("a role in that namespace, or the cluster's role root"),
        }
    }
}

/// Describes the right to some keys in the terms that `tenure role` uses to grant it.
fn describe_right(f: &mut fmt::Formatter<'_>, action: &str, keys: &KeyRange) -> fmt::Result {
    if let Some(name) = keys.single_key().and_then(|key| key.strip_prefix(RATE_LIMIT_PREFIX.as_bytes())) {
        return write!(f, "the right to use the rate limit {} (--ratelimit)", format_key(name));
    }
    match Target::from_range(keys) {
        target @ Target::Keys(_) => write!(f, "the right to {action} {target}"),
        target @ Target::Claims { kind, .. } => {
            write!(
                f,
                "the right to use {target} (root gives it with `role grant --take-{0}`, or with `role grant --{0}` to \
                 include other users' claims)",
                kind.singular()
            )
        }
    }
}

fn format_key(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => key.escape_ascii().to_string(),
    }
}
