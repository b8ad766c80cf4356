//! Compares the index with a linear scan.

use super::super::index::{Index, VisibleRanges, to_visible_ranges};
use super::*;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use tenure_test_support::settings::short_or_long;

fn arbitrary_key() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        prop::collection::vec(prop::sample::select(b"ab\xff\0".to_vec()), 0..4),
        Just(b"_tenure/a".to_vec()),
        Just(b"_tenure0".to_vec()),
        Just(b"_t".to_vec()),
    ]
}

fn arbitrary_range() -> impl Strategy<Value = KeyRange> {
    prop_oneof![
        arbitrary_key().prop_map(KeyRange::key),
        arbitrary_key().prop_map(KeyRange::prefix),
        (arbitrary_key(), proptest::option::of(arbitrary_key()))
            .prop_map(|(start, end)| KeyRange { start: start.into(), end: end.map(Into::into) }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: short_or_long(50, 300),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn index_finds_the_same_watchers_as_a_linear_scan(
        watchers in prop::collection::vec(prop::collection::vec(arbitrary_range(), 1..4), 1..40),
        keys in prop::collection::vec(arbitrary_key(), 1..20),
        removed in prop::collection::vec(any::<prop::sample::Index>(), 0..30),
    ) {
        let mut index = Index::new();
        let mut live: BTreeMap<u64, (VisibleRanges, Vec<KeyRange>)> = BTreeMap::new();
        for (id, targets) in (0_u64..).zip(watchers) {
            let parts = to_visible_ranges(&targets);
            index.insert(&parts, id, &id);
            live.insert(id, (parts, targets));
        }
        let mut removed = removed.into_iter();
        loop {
            for key in &keys {
                let mut found = BTreeSet::new();
                index.for_each_watcher(key, |id| { found.insert(*id); });
                let wanted = live.iter().filter(|(_, (_, targets))| targets.iter().any(|t| t.contains_visible(key)));
                prop_assert_eq!(found, wanted.map(|(id, _)| *id).collect());
            }
            let Some(pick) = removed.next().filter(|_| !live.is_empty()) else { break };
            let id = *live.keys().nth(pick.index(live.len())).expect("the index is within");
            let (parts, _) = live.remove(&id).expect("it is live");
            index.remove(&parts, id);
        }
        for (id, (parts, _)) in live {
            index.remove(&parts, id);
        }
        prop_assert!(index.is_empty());
    }
}
