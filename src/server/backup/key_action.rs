//! Decides what a restore of keys does to one key. `restore --prefix` and its dry run share this rule.
//!
//! It must not know where the two versions of the key come from.

use crate::model::KeyValue;

/// The parts of a key's version that a restore compares.
#[derive(Debug, Clone, Copy)]
pub struct KeyContent<'a> {
    pub value: &'a [u8],
    pub content_type: Option<&'a str>,
    pub has_lease: bool,
}

impl<'a> From<&'a KeyValue> for KeyContent<'a> {
    fn from(entry: &'a KeyValue) -> Self {
        Self { value: &entry.value, content_type: entry.content_type.as_deref(), has_lease: entry.lease != 0 }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyAction {
    /// The key already matches the backup.
    Keep,
    /// The key differs, but it is attached to a lease now.
    SkipLeased,
    Write,
    Delete,
}

impl KeyAction {
    /// Compares the current version with the backup's. A key that had a lease in the backup counts as absent there,
    /// because a backup must not make anybody an owner.
    #[must_use]
    pub fn choose(current: Option<KeyContent<'_>>, backup: Option<KeyContent<'_>>) -> Self {
        match (current, backup.filter(|backup| !backup.has_lease)) {
            (None, None) => Self::Keep,
            (Some(now), Some(then)) if now.value == then.value && now.content_type == then.content_type => Self::Keep,
            (Some(now), _) if now.has_lease => Self::SkipLeased,
            (_, Some(_)) => Self::Write,
            (Some(_), None) => Self::Delete,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_content_types_are_restored_but_leased_keys_are_not() {
        let plain = KeyContent { value: b"a", content_type: None, has_lease: false };
        let other = Some(KeyContent { value: b"b", ..plain });
        let typed = Some(KeyContent { content_type: Some("text/html"), ..plain });
        let leased = Some(KeyContent { has_lease: true, ..plain });
        let cases = [
            (Some(plain), Some(plain), KeyAction::Keep),
            (Some(plain), other, KeyAction::Write),
            (Some(plain), typed, KeyAction::Write),
            (None, other, KeyAction::Write),
            (other, None, KeyAction::Delete),
            (other, leased, KeyAction::Delete),
            (None, leased, KeyAction::Keep),
            (leased, other, KeyAction::SkipLeased),
            (leased, None, KeyAction::SkipLeased),
        ];
        for (current, backup, expected) in cases {
            assert_eq!(KeyAction::choose(current, backup), expected, "{current:?} to {backup:?}");
        }
    }
}
