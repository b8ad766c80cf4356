//! Leaves the excluded keys out of the ranges that a plan compares, so that a change to one does not invalidate the
//! plan.
//!
//! Invariant: every key that is not excluded stays compared. This module must not know what a plan changes.

use tenure_machine::View;
use tenure_model::key::rules::find_pattern_range;
use tenure_model::{HIDDEN_PREFIX, KeyPattern, KeyRange, Revert, Reverted, Revision, limits};

/// The most changed keys that a plan can ignore. Each splits a checked range, and a command has only so many ranges.
const CHANGED_KEYS_MAX: usize = limits::REVERT_KEYS_MAX / 4;

/// Returns the keys that a pattern matches, if they are exactly one range: a key, or all keys with a prefix.
fn find_exact_range(pattern: &KeyPattern) -> Option<KeyRange> {
    let range = find_pattern_range(pattern.as_bytes());
    matches!(pattern.as_bytes()[range.start.len()..], [] | [b'*']).then_some(range)
}

/// Returns the parts of `range` that are in none of the `gaps`, in key order.
fn subtract(range: &KeyRange, mut gaps: Vec<KeyRange>) -> Vec<KeyRange> {
    gaps.sort();
    let (mut parts, mut rest) = (Vec::new(), range.clone());
    for gap in gaps.into_iter().take_while(|gap| range.end.as_ref().is_none_or(|end| gap.start < end)) {
        parts.push(KeyRange { start: rest.start.clone(), end: Some(gap.start) });
        let Some(end) = gap.end else { return parts.into_iter().filter(|part| !part.is_empty()).collect() };
        rest.start = rest.start.max(end);
    }
    parts.into_iter().chain([rest]).filter(|part| !part.is_empty()).collect()
}

/// Returns the parts of `range` that must not have changed since `seen`, in key order.
///
/// Apply knows no patterns, so of a pattern such as `*/password` only the keys that have changed by now are left out. One
/// that first changes while the command is proposed fails it, which is safe.
pub(super) fn list_compared_ranges(
    view: &View,
    range: &KeyRange,
    exclude: &[KeyPattern],
    seen: Revision,
) -> Vec<KeyRange> {
    if exclude.is_empty() {
        return vec![range.clone()];
    }
    let inexact: Vec<_> = exclude.iter().filter(|pattern| find_exact_range(pattern).is_none()).collect();
    let changed = view.list_keys_changed_after(range, seen).take(limits::REVERT_KEYS_MAX);
    let changed = changed.filter(|key| inexact.iter().any(|pattern| pattern.matches(key))).take(CHANGED_KEYS_MAX);
    let gaps = exclude.iter().filter_map(find_exact_range).chain(changed.map(KeyRange::key));
    // A range that began after such a gap would take in the hidden keys.
    let would_reveal = |gap: &KeyRange| gap.start.starts_with(HIDDEN_PREFIX) && !range.start.starts_with(HIDDEN_PREFIX);
    subtract(range, gaps.filter(|gap| !would_reveal(gap)).collect())
}

/// Gives each range its changes. Both are in key order, and each change is in one of the ranges.
pub(super) fn build_reverts(
    ranges: &[KeyRange],
    changes: impl Iterator<Item = Reverted>,
    seen: Revision,
    leased: bool,
) -> Vec<Revert> {
    let mut changes = changes.peekable();
    let to_revert = |range: &KeyRange| {
        let inside = std::iter::from_fn(|| changes.next_if(|change| range.contains(&change.key)));
        Revert { range: range.clone(), seen, leased, changes: inside.collect() }
    };
    ranges.iter().map(to_revert).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_range() -> impl Strategy<Value = KeyRange> {
        prop_oneof!["[ab]{0,3}".prop_map(KeyRange::prefix), "[ab]{1,3}".prop_map(KeyRange::key)]
    }

    proptest! {
        #[test]
        fn parts_hold_exactly_the_keys_outside_the_gaps(
            range in any_range(),
            gaps in proptest::collection::vec(any_range(), 0..4),
            key in "[abc]{1,4}",
        ) {
            let (parts, key) = (subtract(&range, gaps.clone()), key.as_bytes());
            let is_compared = range.contains(key) && !gaps.iter().any(|gap| gap.contains(key));
            prop_assert_eq!(parts.iter().filter(|part| part.contains(key)).count(), usize::from(is_compared));
            prop_assert!(parts.is_sorted_by(|one, next| one.end.as_ref().is_some_and(|end| *end <= next.start)));
        }
    }

    #[test]
    fn only_a_key_or_a_prefix_is_an_exact_range() {
        let find = |text: &str| find_exact_range(&KeyPattern::parse(text.as_bytes()).unwrap());
        assert_eq!((find("a/b"), find("a/*")), (Some(KeyRange::key("a/b")), Some(KeyRange::prefix("a/"))));
        assert_eq!([find("a/*b"), find("a?"), find("a\\*")], [None, None, None]);
    }
}
