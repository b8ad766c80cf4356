//! Checks whether a set of key ranges covers another range.
//!
//! Invariant: a range is covered exactly if every key visible in it is visible in one of the set's ranges. An empty or
//! inverted range is covered only if its start key is, so a malformed range cannot bypass the check.

use bytes::Bytes;
use tenure_model::{KeyRange, Permission, key};

/// Merges the visible parts of the permissions' ranges into sorted, disjoint ranges.
pub(super) fn merge_permission_ranges<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Vec<KeyRange> {
    let ranges: Vec<KeyRange> = permissions.map(|permission| permission.range.clone()).collect();
    key::union(&ranges)
}

/// Checks whether the lists together cover `range`. Each list must come from `merge_permission_ranges`.
pub(super) fn is_covered<'a, I>(range: &KeyRange, lists: impl Fn() -> I) -> bool
where
    I: Iterator<Item = &'a [KeyRange]>,
{
    let parts = if range.is_empty() { vec![KeyRange::key(range.start.clone())] } else { range.visible_parts() };
    parts.iter().all(|part| {
        // There is no empty key.
        let mut at: &[u8] = if part.start.is_empty() { b"\0" } else { &part.start };
        loop {
            if part.end.as_ref().is_some_and(|end| at >= &end[..]) {
                return true;
            }
            match find_coverage_end(at, lists()) {
                CoverageEnd::Nowhere => return false,
                CoverageEnd::To(end) => at = end,
                CoverageEnd::All => return true,
            }
        }
    })
}

/// How far the ranges that contain a key extend beyond it. A greater value reaches further.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CoverageEnd<'a> {
    Nowhere,
    To(&'a Bytes),
    All,
}

fn find_coverage_end<'a>(at: &[u8], lists: impl Iterator<Item = &'a [KeyRange]>) -> CoverageEnd<'a> {
    let reach = |ranges: &'a [KeyRange]| {
        let after = ranges.partition_point(|range| &range.start[..] <= at);
        match after.checked_sub(1).map(|last| &ranges[last]).filter(|range| range.contains(at)) {
            None => CoverageEnd::Nowhere,
            Some(KeyRange { end: Some(end), .. }) => CoverageEnd::To(end),
            Some(KeyRange { end: None, .. }) => CoverageEnd::All,
        }
    };
    lists.map(reach).max().unwrap_or(CoverageEnd::Nowhere)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tenure_model::Access;

    /// Every key of up to three bytes of a small alphabet, with the edges of the hidden space among them.
    fn sample_keys() -> Vec<Vec<u8>> {
        let mut keys: Vec<Vec<u8>> = [&b"_"[..], b"_tenure", b"_tenure/", b"_tenure/\0", b"_tenure/a", b"_tenure/b"]
            .into_iter()
            .chain([&b"_tenure0"[..], b"_tenure0\0", b"_tenurf"])
            .map(<[u8]>::to_vec)
            .collect();
        let alphabet = [0, b'a', b'b', 0xff];
        for one in alphabet {
            keys.push(vec![one]);
            for two in alphabet {
                keys.push(vec![one, two]);
                keys.extend(alphabet.map(|three| vec![one, two, three]));
            }
        }
        keys
    }

    fn arbitrary_bound() -> impl Strategy<Value = Bytes> {
        prop::sample::select(sample_keys()).prop_map(Bytes::from)
    }

    fn arbitrary_range() -> impl Strategy<Value = KeyRange> {
        prop_oneof![
            4 => (arbitrary_bound(), arbitrary_bound()).prop_map(|(start, end)| KeyRange { start, end: Some(end) }),
            2 => arbitrary_bound().prop_map(KeyRange::key),
            2 => arbitrary_bound().prop_map(KeyRange::prefix),
            1 => arbitrary_bound().prop_map(|start| KeyRange { start, end: None }),
            1 => Just(KeyRange::all()),
        ]
    }

    /// Returns every key that could distinguish two ranges with bounds from `sample_keys`: those keys and their
    /// successors.
    fn probe_keys() -> Vec<Vec<u8>> {
        let after = |key: &Vec<u8>| [&key[..], b"\0"].concat();
        let mut probes: Vec<Vec<u8>> = sample_keys().iter().flat_map(|key| [key.clone(), after(key)]).collect();
        probes.extend(sample_keys().iter().flat_map(|key| tenure_model::key::prefix_end(key)).map(|end| end.to_vec()));
        probes.extend(probes.clone().iter().map(|probe| [&probe[..], b"\0"].concat()));
        probes
    }

    fn is_covered_naively(range: &KeyRange, permissions: &[KeyRange]) -> bool {
        let allowed = |key: &[u8]| permissions.iter().any(|permission| permission.contains_visible(key));
        if range.is_empty() {
            allowed(&range.start)
        } else {
            probe_keys().iter().all(|key| !range.contains_visible(key) || allowed(key))
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(tenure_test_support::settings::short_or_long(100, 600)))]

        #[test]
        fn range_is_covered_exactly_if_all_its_keys_are(
            roles in prop::collection::vec(prop::collection::vec(arbitrary_range(), 0..5), 0..4),
            asked in prop::collection::vec(arbitrary_range(), 1..12),
        ) {
            let all: Vec<KeyRange> = roles.iter().flatten().cloned().collect();
            let lists: Vec<Vec<KeyRange>> = roles
                .into_iter()
                .map(|ranges| {
                    let permissions: Vec<_> =
                        ranges.into_iter().map(|range| Permission { range, access: Access::Read }).collect();
                    merge_permission_ranges(permissions.iter())
                })
                .collect();
            for range in asked.iter().chain(&all) {
                let found = is_covered(range, || lists.iter().map(|list| &list[..]));
                prop_assert_eq!(found, is_covered_naively(range, &all), "{:?} by {:?}", range, all);
            }
        }
    }

    #[test]
    fn single_key_permission_does_not_cover_wider_ranges() {
        let one = [KeyRange::key("a")];
        let by = |range: KeyRange| is_covered(&range, || [&one[..]].into_iter());
        assert!(by(KeyRange::key("a")));
        assert!(!by(KeyRange { start: "a".into(), end: None }));
        assert!(!by(KeyRange { start: "a".into(), end: Some("a\0\0".into()) }));
        assert!(!by(KeyRange { start: "b".into(), end: Some("a".into()) }), "inverted");
        assert!(!by(KeyRange::all()));
    }

    #[test]
    fn all_keys_permission_does_not_cover_hidden_keys() {
        let all = merge_permission_ranges(
            [Permission { range: KeyRange { start: "\0".into(), end: None }, access: Access::Read }].iter(),
        );
        let by = |range: KeyRange| is_covered(&range, || [&all[..]].into_iter());
        assert!(by(KeyRange::all()) && by(KeyRange::prefix("_")) && by(KeyRange::key("_tenure")));
        assert!(!by(KeyRange::prefix("_tenure/")) && !by(KeyRange::key("_tenure/locks/a/1")));
        assert!(!by(KeyRange { start: "_tenure/x".into(), end: Some("b".into()) }));
    }
}
