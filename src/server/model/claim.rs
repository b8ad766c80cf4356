//! Claims, the mechanism behind locks, semaphores and elections. A claim is a key `_tenure/<kind>/<escaped name>/<lease
//! in hex>` attached to its lease. Its create revision is its fencing token, and the claims on a name queue in token
//! order. etcd's concurrency package uses the same layout, so its locks and ours exclude each other.
//!
//! Invariant: one name's claims never fall under another name's prefix, because `/` is escaped in names.

use super::limits::NAME_BYTES_MAX;
use super::{HIDDEN_PREFIX, KeyRange, KeyValue, LeaseId, Rejection, Revision};
use bytes::Bytes;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;

/// The key that exists for a short time after a restore that does not know who holds which claim.
pub const RESTORE_HOLD_KEY: &str = "_tenure/restored";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClaimKind {
    Lock,
    Semaphore,
    Election,
}

impl ClaimKind {
    pub const ALL: [Self; 3] = [Self::Lock, Self::Semaphore, Self::Election];

    /// Returns the plural form that keys and paths use.
    #[must_use]
    pub fn plural(self) -> &'static str {
        match self {
            Self::Lock => "locks",
            Self::Semaphore => "semaphores",
            Self::Election => "elections",
        }
    }

    #[must_use]
    pub fn singular(self) -> &'static str {
        match self {
            Self::Lock => "lock",
            Self::Semaphore => "semaphore",
            Self::Election => "election",
        }
    }

    /// Returns the tag that marks a name of this kind in a fence or a guard.
    fn tag(self) -> &'static str {
        match self {
            Self::Lock => "lock:",
            Self::Semaphore => "sem:",
            Self::Election => "election:",
        }
    }

    /// Splits the tag off a name such as `sem:builders`. A name without one is a lock's.
    pub fn split_tag(text: &str) -> (Self, &str) {
        Self::ALL
            .into_iter()
            .find_map(|kind| Some((kind, text.strip_prefix(kind.tag())?)))
            .unwrap_or((Self::Lock, text))
    }

    /// Returns the key prefix shared by all names of this kind.
    #[must_use]
    pub fn key_prefix(self) -> Vec<u8> {
        [HIDDEN_PREFIX, self.plural().as_bytes(), b"/"].concat()
    }
}

/// Identifies a lock, semaphore or election.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClaimName {
    pub kind: ClaimKind,
    pub name: String,
}

impl fmt::Display for ClaimName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind.singular(), self.name)
    }
}

impl ClaimName {
    #[must_use]
    pub fn new(kind: ClaimKind, name: impl Into<String>) -> Self {
        Self { kind, name: name.into() }
    }

    /// Returns the name with its kind's tag, which a lock needs only if its name begins like a tag.
    #[must_use]
    pub fn to_tagged(&self) -> String {
        let is_plain = self.kind == ClaimKind::Lock && ClaimKind::split_tag(&self.name).1 == self.name;
        if is_plain { self.name.clone() } else { format!("{}{}", self.kind.tag(), self.name) }
    }

    /// Derives a lease id from bytes that identify one claim on this name. Clients rely on finding the same lease
    /// again, so this must never change.
    pub fn derive_lease_id(&self, claim_id: &[u8]) -> LeaseId {
        // The prefix ends at the first `/` after the name, so different names and ids never hash the same bytes.
        let digest = Sha256::new().chain_update(self.claims_prefix()).chain_update(claim_id).finalize();
        let mut first = [0; 8];
        first.copy_from_slice(&digest[..8]);
        (LeaseId::from_be_bytes(first) & LeaseId::MAX).max(1)
    }

    /// Derives the lease of a claim whose id is that of a lease which it may not share. This must never change either.
    pub fn derive_separate_lease_id(&self, id: LeaseId) -> LeaseId {
        // No other claim hashes this text, because it is a lease's id.
        self.derive_lease_id(format!("{id:x}").as_bytes())
    }

    /// Returns this name's key without a claim suffix. A semaphore's limit is stored there.
    #[must_use]
    pub fn base_key(&self) -> Bytes {
        let mut key = self.kind.key_prefix();
        escape(&self.name, &mut key);
        key.into()
    }

    fn claims_prefix(&self) -> Vec<u8> {
        let mut prefix = self.base_key().to_vec();
        prefix.push(b'/');
        prefix
    }

    /// Returns the key range of all claims on this name.
    #[must_use]
    pub fn claims_range(&self) -> KeyRange {
        KeyRange::prefix(self.claims_prefix())
    }

    /// Returns the key of a lease's claim. The lease id is hexadecimal without leading zeros, as etcd's clients write
    /// it.
    #[must_use]
    pub fn claim_key(&self, lease: LeaseId) -> Bytes {
        let mut key = self.claims_prefix();
        key.extend_from_slice(format!("{lease:x}").as_bytes());
        key.into()
    }

    /// Splits a key under the kind's root into its name and the part after the slash. That part is `None` for the
    /// key that `base_key` returns. Returns `None` for keys that do not follow this layout.
    #[must_use]
    pub fn parse_key(kind: ClaimKind, key: &[u8]) -> Option<(Self, Option<&[u8]>)> {
        let rest = key.strip_prefix(&kind.key_prefix()[..])?;
        let (name, claim) = match rest.iter().position(|byte| *byte == b'/') {
            Some(at) => (&rest[..at], Some(&rest[at + 1..])),
            None => (rest, None),
        };
        Some((Self { kind, name: unescape(name)? }, claim))
    }
}

/// Whether a key is a claim on one of our locks, semaphores or elections.
pub fn is_own_claim_key(key: &[u8]) -> bool {
    let has_kind = |kind| ClaimName::parse_key(kind, key).is_some_and(|(_, claim)| claim.is_some());
    key.starts_with(HIDDEN_PREFIX) && ClaimKind::ALL.into_iter().any(has_kind)
}

/// Whether a key that is attached to `lease` is a claim. etcd's clients put theirs below any prefix, and name them after
/// their lease.
pub fn is_claim_key(key: &[u8], lease: LeaseId) -> bool {
    key.ends_with(format!("/{lease:x}").as_bytes()) || is_own_claim_key(key)
}

/// Returns the key of another lease's claim on the same name.
pub fn rename_claim_key(key: &[u8], lease: LeaseId) -> Bytes {
    let name_end = key.iter().rposition(|byte| *byte == b'/').unwrap_or(key.len());
    [&key[..name_end], format!("/{lease:x}").as_bytes()].concat().into()
}

/// Whether a lock, semaphore or election may have this name.
pub fn is_valid_name(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control)
}

/// Rejects the name of an etcd lock or election that is among our claims, but is not escaped as we escape it. Its
/// holder would not exclude ours.
pub fn check_etcd_name(name: &[u8]) -> Result<(), Rejection> {
    let Some(hidden) = name.strip_prefix(HIDDEN_PREFIX) else { return Ok(()) };
    let hidden = String::from_utf8_lossy(hidden);
    let Some((plural, given)) = hidden.split_once('/') else { return Ok(()) };
    let Some(kind) = ClaimKind::ALL.into_iter().find(|kind| kind.plural() == plural) else { return Ok(()) };
    // etcd's clients add the final slash themselves.
    let meant = unescape(given.trim_end_matches('/').replace("%2f", "%2F").as_bytes()).unwrap_or_default();
    let meant = ClaimName::new(kind, meant);
    let right = meant.base_key();
    let (name, right) = (String::from_utf8_lossy(name), String::from_utf8_lossy(&right));
    if name == right {
        return Ok(());
    }
    let problem = format!("{name} would not exclude the holders of Tenure's {meant}: use the name {right}");
    Err(Rejection::invalid("name", problem))
}

/// Escapes `%` and `/`. There is only one encoding, so different names get different keys.
fn escape(name: &str, key: &mut Vec<u8>) {
    for byte in name.bytes() {
        match byte {
            b'/' => key.extend_from_slice(b"%2F"),
            b'%' => key.extend_from_slice(b"%25"),
            other => key.push(other),
        }
    }
}

/// Reverses `escape`. It is lenient, so a key that another client escaped differently still has a name.
fn unescape(escaped: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(escaped).ok()?;
    Some(text.replace("%2F", "/").replace("%25", "%"))
}

/// A condition that a claim is still held. It is checked in the same apply as the command that it guards.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    pub of: ClaimName,
    pub token: Revision,
}

impl Fence {
    /// Returns the fence as a client sends it in `Tenure-Fence`.
    #[must_use]
    pub fn to_header_value(&self) -> String {
        const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b',').add(b'%');
        format!("{}={}", utf8_percent_encode(&self.of.to_tagged(), ESCAPED), self.token)
    }
}

/// Returns how many semaphore permits a claim asks for, which its value holds as decimal text. Any other value, such as
/// the empty one of a third-party client, asks for one permit.
#[must_use]
pub fn parse_permits(value: &[u8]) -> u64 {
    let number = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    number.filter(|permits| *permits > 0).unwrap_or(1)
}

/// Returns how many claims at the front of the queue are holders. `sorted` must be in token order. A waiting claim is
/// never overtaken, so later small claims cannot starve one that needs many permits.
#[must_use]
pub fn count_holders(of: &ClaimName, limit: u64, sorted: &[KeyValue]) -> usize {
    count_holders_by_permits(of, limit, sorted.iter().map(|claim| parse_permits(&claim.value)))
}

/// Like `count_holders`, given the permits that each claim asks for.
pub fn count_holders_by_permits(of: &ClaimName, limit: u64, wanted: impl Iterator<Item = u64>) -> usize {
    if of.kind != ClaimKind::Semaphore {
        return wanted.take(1).count();
    }
    let mut used = 0_u64;
    wanted
        .take_while(|permits| {
            used = used.saturating_add(*permits);
            used <= limit
        })
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn lock_name(text: &str) -> ClaimName {
        ClaimName::new(ClaimKind::Lock, text)
    }

    #[test]
    fn claim_range_excludes_locks_with_longer_names() {
        assert_eq!(lock_name("deploy").claim_key(0x3f9a), "_tenure/locks/deploy/3f9a");
        assert!(!lock_name("a").claims_range().contains(&lock_name("a/b").claim_key(1)));
        assert!(!lock_name("a").claims_range().contains(&lock_name("ab").claim_key(1)));
        assert!(!lock_name("a").claims_range().contains(&lock_name("a").base_key()));
        assert_ne!(lock_name("a/b").base_key(), lock_name("a%2Fb").base_key());
    }

    #[test]
    fn waiting_claim_for_many_permits_is_not_overtaken() {
        let semaphore = ClaimName::new(ClaimKind::Semaphore, "s");
        let claim = |permits: &'static str| KeyValue {
            key: "k".into(),
            value: permits.into(),
            value_size: 0,
            content_type: None,
            create_revision: 1,
            mod_revision: 1,
            version: 1,
            lease: 1,
        };
        let claims = [claim("2"), claim("3"), claim("1"), claim("")];
        let held = |limit| count_holders(&semaphore, limit, &claims);
        assert_eq!([held(1), held(2), held(4), held(5), held(6), held(7)], [0, 1, 1, 2, 3, 4]);
        assert_eq!(count_holders(&lock_name("l"), 7, &claims), 1);
        assert_eq!(count_holders(&lock_name("l"), 7, &[]), 0);
    }

    #[test]
    fn derived_lease_id_is_stable_and_depends_on_the_name() {
        let id = ClaimName::new(ClaimKind::Lock, "deploy").derive_lease_id(b"worker-1");
        assert_eq!(format!("{id:016x}"), "4457fcfa562d2a2e");
        assert_eq!(lock_name("deploy").derive_separate_lease_id(0xdb1), lock_name("deploy").derive_lease_id(b"db1"));
        assert_ne!(id, ClaimName::new(ClaimKind::Election, "deploy").derive_lease_id(b"worker-1"));
    }

    #[test]
    fn misspelled_etcd_name_is_rejected_with_the_right_one() {
        for name in ["deploy/prod", "_tenure/other/a/b", "_tenure/locks/a", "_tenure/locks/a%2Fb%25%252f"] {
            assert_eq!(check_etcd_name(name.as_bytes()), Ok(()), "{name}");
        }
        for (given, right) in [
            ("locks/a/b", "locks/a%2Fb"),
            ("locks/a%2fb", "locks/a%2Fb"),
            ("locks/a/", "locks/a"),
            ("elections/100%", "elections/100%25"),
            ("semaphores/a%2Fb/c", "semaphores/a%2Fb%2Fc"),
        ] {
            let error = check_etcd_name(format!("_tenure/{given}").as_bytes()).unwrap_err().to_string();
            assert!(error.ends_with(&format!("use the name _tenure/{right}")), "{error}");
        }
    }

    proptest! {
        #[test]
        fn claim_name_round_trips_through_its_keys(text in "[a-z/%2F5\u{e4}]{1,8}", lease in 1..i64::MAX) {
            let of = lock_name(&text);
            let claim = of.claim_key(lease);
            let hex = format!("{lease:x}");
            let (found, rest) = ClaimName::parse_key(ClaimKind::Lock, &claim).unwrap();
            prop_assert_eq!((&found, rest), (&of, Some(hex.as_bytes())));
            let base = of.base_key();
            prop_assert_eq!(check_etcd_name(&base), Ok(()));
            prop_assert_eq!(ClaimName::parse_key(ClaimKind::Lock, &base), Some((of, None)));
        }
    }
}
