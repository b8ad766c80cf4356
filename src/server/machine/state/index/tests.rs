//! Compares the tree with a `BTreeMap`, including old snapshots, and checks its structure.

use super::node::{INNER_MAX, LEAF_MAX, Node, Summary};
use super::*;
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeMap;
use tenure_test_support::settings::short_or_long;

/// Maps each key to its newest revision and whether it is live. Every key also has an older version at revision 1.
type Model = BTreeMap<u16, (Revision, bool)>;

/// Maps numbers to keys in the same order. The keys share long and short prefixes, end in zeros, and are prefixes of
/// each other.
fn key_bytes(key: u16) -> Bytes {
    let stems = ["", "a", "a/long/common/beginning/", "a/long/common/beginning/of/ten/more", "b"];
    let stem = (key / 150).min(4);
    let [high, low] = (key - 150 * stem).to_be_bytes();
    let mut name = [stems[usize::from(stem)].as_bytes(), &[high, low / 4]].concat();
    name.extend(std::iter::repeat_n(0, usize::from(low % 4)));
    name.into()
}

#[test]
fn generated_keys_are_in_ascending_order() {
    assert!((1..6000).all(|key| key_bytes(key - 1) < key_bytes(key)));
}

fn build_record(key: u16, main: Revision, live: bool) -> KeyRecord {
    let head = Head { main, create: main, version: i64::from(live), hash: [0; 2], value_size: 0, sub: 0 };
    let older = VersionRef { main: 1, sub: 0, tombstone: key.is_multiple_of(2) };
    let details = Details { history: History::default().with_appended(older), ..Details::default() };
    KeyRecord::new(&key_bytes(key), head, details, Caching::Later)
}

fn key_range(from: u16, to: Option<u16>) -> KeyRange {
    KeyRange { start: key_bytes(from), end: to.map(key_bytes) }
}

/// Checks order, bounds, sizes, summaries and depth. Returns the depth.
fn assert_tree_invariants(node: &Node, sum: Summary, is_root: bool) -> usize {
    let actual = node.compute_summary();
    assert_eq!((actual.entries, actual.live), (sum.entries, sum.live));
    assert!(actual.newest <= sum.newest);
    match node {
        Node::Leaf(records) => {
            assert!(records.len() <= LEAF_MAX && (is_root || records.len() > 0));
            let records = records.items();
            assert!(records.windows(2).all(|pair| pair[0].key() < pair[1].key()));
            1
        }
        Node::Inner(inner) => {
            assert!(inner.children.len() <= INNER_MAX && inner.children.len() >= if is_root { 2 } else { 1 });
            assert_eq!(inner.bounds.len() + 1, inner.children.len());
            let depths: Vec<usize> =
                inner.children.iter().map(|c| assert_tree_invariants(&c.node, c.summary, false)).collect();
            assert!(depths.windows(2).all(|pair| pair[0] == pair[1]));
            for (at, bound) in inner.bounds.items().iter().enumerate() {
                assert!(last_key(&inner.children[at].node) < bound && first_key(&inner.children[at + 1].node) >= bound);
            }
            depths[0] + 1
        }
    }
}

fn first_key(node: &Node) -> &[u8] {
    match node {
        Node::Leaf(records) => records.items()[0].key(),
        Node::Inner(inner) => first_key(&inner.children[0].node),
    }
}

fn last_key(node: &Node) -> &[u8] {
    match node {
        Node::Leaf(records) => records.items()[records.len() - 1].key(),
        Node::Inner(inner) => last_key(&inner.children[inner.children.len() - 1].node),
    }
}

fn assert_matches_model(index: &Index, model: &Model, bounds: &[(u16, Option<u16>, Revision)]) {
    assert_eq!(index.entry_count(), model.len() as u64);
    assert_eq!(index.live_key_count(), model.values().filter(|state| state.1).count() as u64);
    for &(from, to, revision) in bounds {
        let range = key_range(from, to);
        let inside: Vec<(u16, (Revision, bool))> = model
            .iter()
            .filter(|(key, _)| range.contains(&key_bytes(**key)))
            .map(|(key, state)| (*key, *state))
            .collect();
        let alive = |key: u16, (main, live): (Revision, bool)| match revision {
            revision if revision >= main => live,
            revision => revision >= 1 && !key.is_multiple_of(2),
        };
        let count = inside.iter().filter(|(key, state)| alive(*key, *state)).count();
        assert_eq!(index.count_at_revision(&range, revision), count as u64, "{range:?} at {revision}");
        let newer = |at: Revision| inside.iter().filter(move |(_, state)| state.0 > at).map(|(key, _)| key_bytes(*key));
        for newer_than in [0, revision] {
            let forward: Vec<Bytes> =
                index.iter(&range, Direction::Forward, newer_than).map(|record| record.copy_key()).collect();
            assert_eq!(forward, newer(newer_than).collect::<Vec<_>>());
            let backward: Vec<Bytes> =
                index.iter(&range, Direction::Backward, newer_than).map(|record| record.copy_key()).collect();
            assert_eq!(backward, newer(newer_than).collect::<Vec<_>>().into_iter().rev().collect::<Vec<_>>());
        }
        assert_eq!(index.get(&key_bytes(from)).map(|record| record.head.main), model.get(&from).map(|state| state.0));
    }
}

fn arbitrary_bounds() -> impl Strategy<Value = Vec<(u16, Option<u16>, Revision)>> {
    proptest::collection::vec((0..700u16, proptest::option::of(0..700u16), 0..900i64), 6)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: short_or_long(12, 48), ..ProptestConfig::default() })]

    #[test]
    fn index_and_its_old_snapshots_agree_with_a_btree_map(
        initial in 0..500u16,
        steps in proptest::collection::vec((0..8u8, 0..600u16, any::<bool>()), 0..800),
        snapshot_every in 1..200usize,
        bounds in arbitrary_bounds(),
    ) {
        let mut model: Model = (0..initial).map(|key| (key, (2, true))).collect();
        let mut index = Index::from_sorted((0..initial).map(|key| build_record(key, 2, true)).collect());
        let mut snapshots = vec![(index.clone(), model.clone())];
        for (at, (kind, key, live)) in steps.into_iter().enumerate() {
            let main = 3 + Revision::try_from(at).unwrap();
            // Runs of removals empty whole nodes.
            match kind {
                0..=3 => {
                    let old = index.insert(build_record(key, main, live));
                    prop_assert_eq!(old.map(|old| old.head.main), model.insert(key, (main, live)).map(|old| old.0));
                }
                4 | 5 => {
                    let old = index.remove(&key_bytes(key));
                    prop_assert_eq!(old.map(|old| old.head.main), model.remove(&key).map(|old| old.0));
                }
                _ => {
                    for key in key..key + 12 {
                        index.remove(&key_bytes(key));
                        model.remove(&key);
                    }
                }
            }
            if at % snapshot_every == 0 {
                snapshots.push((index.clone(), model.clone()));
            }
        }
        snapshots.push((index, model));
        for (index, model) in &snapshots {
            assert_tree_invariants(&index.root, index.summary, true);
            assert_matches_model(index, model, &bounds);
        }
    }
}

#[test]
fn insert_copies_nodes_only_when_the_tree_is_shared() {
    let mut index = Index::from_sorted((0..5000).map(|key| build_record(key, 2, true)).collect());
    let leaves = |index: &Index| {
        fn collect_node_pointers(node: &Arc<Node>, out: &mut Vec<*const Node>) {
            out.push(Arc::as_ptr(node));
            if let Node::Inner(inner) = &**node {
                inner.children.iter().for_each(|child| collect_node_pointers(&child.node, out));
            }
        }
        let mut out = Vec::new();
        collect_node_pointers(&index.root, &mut out);
        out
    };
    let before = leaves(&index);
    index.insert(build_record(77, 3, false));
    assert_eq!(leaves(&index), before);
    let shared = index.clone();
    index.insert(build_record(78, 4, false));
    let copied = leaves(&index).iter().zip(&before).filter(|(a, b)| a != b).count();
    assert!((2..=4).contains(&copied), "{copied} nodes copied");
    assert_eq!(leaves(&shared), before);
    assert_eq!((shared.live_key_count(), index.live_key_count()), (4999, 4998));
}

#[test]
fn ascending_inserts_leave_full_leaves() {
    let mut index = Index::default();
    for key in 0..3200 {
        index.insert(build_record(key, 2, true));
    }
    fn count_leaves(node: &Node) -> usize {
        match node {
            Node::Leaf(_) => 1,
            Node::Inner(inner) => inner.children.iter().map(|child| count_leaves(&child.node)).sum(),
        }
    }
    assert_eq!(count_leaves(&index.root), 100);
    assert_tree_invariants(&index.root, index.summary, true);
}
