//! What the audit log and live observers both record of a request: what it touched, and how it ended.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::ser::{Serialize, SerializeMap as _, Serializer};
use tenure_model::auth::rule::Target;
use tenure_model::{KeyRange, LeaseId, Need};

/// How a request ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ending {
    #[default]
    Done,
    /// The caller lacked a right, or was not authenticated.
    Refused,
    Failed,
    /// The outcome is unknown: the request may have taken effect.
    Unknown,
}

impl Ending {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}

/// An object that a request changed, read or asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum AuditTarget {
    Key(Bytes),
    Keys(KeyRange),
    Lease(LeaseId),
    User(String),
    Role(String),
    /// A role that is revoked from a user.
    RevokedRole(String),
    Token(String),
    Claims {
        kind: &'static str,
        name: String,
    },
    Member(String),
    Namespace(String),
}

impl AuditTarget {
    pub(super) fn from_range(range: &KeyRange) -> Self {
        range.single_key().map_or_else(|| Self::Keys(range.clone()), |key| Self::Key(key.clone()))
    }

    pub(super) fn from_need(need: &Need) -> Option<Self> {
        match need {
            Need::Read(range) | Need::ReadMasked(range) | Need::Write(range) => Some(match Target::from_range(range) {
                Target::Keys(_) => Self::from_range(range),
                Target::Claims { kind, pattern } => Self::Claims { kind: kind.singular(), name: pattern },
            }),
            Need::Lease(id) | Need::LeaseKeys(id) | Need::Session(id) => Some(Self::Lease(*id)),
            Need::Secret(key) => Some(Self::Key(key.clone())),
            Need::User(name) => Some(Self::User(name.clone())),
            Need::Role(name) => Some(Self::Role(name.clone())),
            Need::Grant | Need::Administer | Need::Operate | Need::Backup | Need::Namespace(_) => None,
        }
    }

    pub(super) fn size_bytes(&self) -> usize {
        match self {
            Self::Key(key) => key.len(),
            Self::Keys(range) => range.start.len() + range.end.as_ref().map_or(0, |end| end.len()),
            Self::User(name)
            | Self::Role(name)
            | Self::RevokedRole(name)
            | Self::Token(name)
            | Self::Claims { name, .. }
            | Self::Member(name)
            | Self::Namespace(name) => name.len(),
            Self::Lease(_) => size_of::<LeaseId>(),
        }
    }

    pub(super) fn overlaps(&self, prefix: &KeyRange) -> bool {
        match self {
            Self::Key(key) => prefix.contains(key),
            Self::Keys(range) => {
                range.end.as_ref().is_none_or(|end| prefix.start < *end)
                    && prefix.end.as_ref().is_none_or(|end| range.start < *end)
            }
            _ => false,
        }
    }
}

impl Serialize for AuditTarget {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut members = to.serialize_map(None)?;
        let mut bytes = |name: &str, bytes: &[u8]| match std::str::from_utf8(bytes) {
            Ok(text) => members.serialize_entry(name, text),
            Err(_) => members.serialize_entry(&format!("{name}_base64"), &STANDARD.encode(bytes)),
        };
        match self {
            Self::Key(key) => bytes("key", key)?,
            Self::Keys(range) if KeyRange::prefix(range.start.clone()) == *range => bytes("prefix", &range.start)?,
            Self::Keys(KeyRange { start, end }) => {
                bytes("from", start)?;
                if let Some(end) = end {
                    bytes("to", end)?;
                }
            }
            Self::Lease(id) => members.serialize_entry("lease", &format!("{id:016x}"))?,
            Self::User(name) => members.serialize_entry("user", name)?,
            Self::Role(name) => members.serialize_entry("role", name)?,
            Self::RevokedRole(name) => {
                members.serialize_entry("role", name)?;
                members.serialize_entry("revoked", &true)?;
            }
            Self::Token(name) => members.serialize_entry("token", name)?,
            Self::Claims { kind, name } => members.serialize_entry(kind, name)?,
            Self::Member(name) => members.serialize_entry("member", name)?,
            Self::Namespace(name) => members.serialize_entry("namespace", name)?,
        }
        members.end()
    }
}
