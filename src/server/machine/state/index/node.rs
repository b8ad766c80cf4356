//! The nodes of the copy-on-write tree: insertion, removal, bulk building.
//!
//! Invariants: leaves hold keys in rising order; `bounds[i]` is above every key of child `i` and not
//! above any of child `i + 1`; all leaves have one depth; every node but the root holds at least one
//! entry; a child's summary covers exactly what lies below it (`newest` may be too high after a
//! removal, never too low). A shared node is never changed: `Arc::make_mut` copies it.

use super::key::KeyRecord;
use super::sorted::SortedKeys;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::Revision;

pub(super) const LEAF_MAX: usize = 32;
pub(super) const INNER_MAX: usize = 32;
const LEAF_MIN: usize = LEAF_MAX / 4;
const INNER_MIN: usize = INNER_MAX / 4;
/// Entries per node in a bulk build. It leaves room so that the first inserts do not split every node.
const BULK_FILL: usize = 26;

#[derive(Debug, Clone)]
pub(super) enum Node {
    Leaf(SortedKeys<KeyRecord>),
    Inner(Inner),
}

#[derive(Debug, Clone)]
pub(super) struct Inner {
    /// The keys that separate the children. Shared, so that copying the node updates one reference count, not one per
    /// bound.
    pub(super) bounds: Arc<SortedKeys<Bytes>>,
    pub(super) children: Vec<Child>,
}

#[derive(Debug, Clone)]
pub(super) struct Child {
    pub(super) node: Arc<Node>,
    pub(super) summary: Summary,
}

/// Aggregates over a subtree.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    /// The number of keys, including deleted keys that still have history.
    pub(crate) entries: u64,
    /// The number of keys that exist now.
    pub(crate) live: u64,
    /// An upper bound on the keys' newest revisions. A subtree with `newest <= r` has not changed since `r`.
    pub(crate) newest: Revision,
}

impl Summary {
    fn from_record(record: &KeyRecord) -> Self {
        Self { entries: 1, live: u64::from(record.head.is_live()), newest: record.head.main }
    }

    fn combine(self, other: Self) -> Self {
        Self {
            entries: self.entries + other.entries,
            live: self.live + other.live,
            newest: self.newest.max(other.newest),
        }
    }

    pub(super) fn with_record_replaced(self, old: Option<&KeyRecord>, new: Option<&KeyRecord>) -> Self {
        let old = old.map(Self::from_record).unwrap_or_default();
        let new = new.map(Self::from_record).unwrap_or_default();
        Self {
            entries: self.entries + new.entries - old.entries,
            live: self.live + new.live - old.live,
            newest: self.newest.max(new.newest),
        }
    }
}

impl Node {
    pub(super) fn compute_summary(&self) -> Summary {
        match self {
            Self::Leaf(records) => {
                records.items().iter().map(Summary::from_record).fold(Summary::default(), Summary::combine)
            }
            Self::Inner(inner) => {
                inner.children.iter().map(|child| child.summary).fold(Summary::default(), Summary::combine)
            }
        }
    }

    fn entry_count(&self) -> usize {
        match self {
            Self::Leaf(records) => records.len(),
            Self::Inner(inner) => inner.children.len(),
        }
    }

    fn is_underfull(&self) -> bool {
        match self {
            Self::Leaf(records) => records.len() < LEAF_MIN,
            Self::Inner(inner) => inner.children.len() < INNER_MIN,
        }
    }
}

impl Inner {
    /// Returns the position of the child that would hold `key`.
    pub(super) fn find_child_index(&self, key: &[u8]) -> usize {
        match self.bounds.search(key) {
            Ok(at) => at + 1,
            Err(at) => at,
        }
    }

    /// Takes the node's child if merging has left only one.
    fn take_only_child(&mut self) -> Option<Child> {
        if self.children.len() == 1 { self.children.pop() } else { None }
    }
}

/// The result of an insert: the replaced entry and, if the node split, the separating bound and the new right sibling.
pub(super) struct InsertResult {
    pub(super) old: Option<KeyRecord>,
    pub(super) split: Option<(Bytes, Child)>,
}

pub(super) fn insert(node: &mut Arc<Node>, record: KeyRecord) -> InsertResult {
    match Arc::make_mut(node) {
        Node::Leaf(records) => insert_into_leaf(records, record),
        Node::Inner(inner) => {
            let at = inner.find_child_index(record.key());
            let child = &mut inner.children[at];
            let new = record.clone();
            let InsertResult { old, split } = insert(&mut child.node, record);
            child.summary = match &split {
                None => child.summary.with_record_replaced(old.as_ref(), Some(&new)),
                Some(_) => child.node.compute_summary(),
            };
            let split = split.and_then(|(bound, right)| {
                inner.bounds = insert_bound(inner.bounds.items(), at, bound);
                inner.children.insert(at + 1, right);
                split_inner(inner)
            });
            InsertResult { old, split }
        }
    }
}

fn insert_into_leaf(records: &mut SortedKeys<KeyRecord>, record: KeyRecord) -> InsertResult {
    let at = match records.search(record.key()) {
        Ok(at) => return InsertResult { old: Some(records.replace(at, record)), split: None },
        Err(at) => at,
    };
    if records.len() < LEAF_MAX {
        records.insert(at, record);
        return InsertResult { old: None, split: None };
    }
    // Split at the end on an append, so that inserts in ascending order leave full leaves.
    let cut = if at == records.len() { at } else { records.len() / 2 };
    let mut right = records.split_off(cut);
    if at >= cut {
        right.insert(at - cut, record);
    } else {
        records.insert(at, record);
    }
    InsertResult { old: None, split: Some(build_leaf(right)) }
}

/// Builds a leaf and returns it with its lower bound.
fn build_leaf(records: Vec<KeyRecord>) -> (Bytes, Child) {
    let bound = records.first().map(KeyRecord::copy_key).unwrap_or_default();
    let node = Arc::new(Node::Leaf(SortedKeys::new(records)));
    let sum = node.compute_summary();
    (bound, Child { node, summary: sum })
}

fn build_bounds(keys: impl Iterator<Item = Bytes>) -> Arc<SortedKeys<Bytes>> {
    Arc::new(SortedKeys::new(keys.collect()))
}

fn split_inner(inner: &mut Inner) -> Option<(Bytes, Child)> {
    let count = inner.children.len();
    if count <= INNER_MAX {
        return None;
    }
    let cut = count / 2;
    let children = inner.children.split_off(cut);
    let old = inner.bounds.clone();
    let old = old.items();
    let bound = old[cut - 1].clone();
    let right = build_bounds(old[cut..].iter().cloned());
    inner.bounds = build_bounds(old[..cut - 1].iter().cloned());
    let node = Arc::new(Node::Inner(Inner { bounds: right, children }));
    let sum = node.compute_summary();
    Some((bound, Child { node, summary: sum }))
}

fn insert_bound(old: &[Bytes], at: usize, bound: Bytes) -> Arc<SortedKeys<Bytes>> {
    build_bounds(old[..at].iter().cloned().chain([bound]).chain(old[at..].iter().cloned()))
}

pub(super) fn remove(node: &mut Arc<Node>, key: &[u8]) -> Option<KeyRecord> {
    match Arc::make_mut(node) {
        Node::Leaf(records) => records.search(key).ok().map(|at| records.remove(at)),
        Node::Inner(inner) => {
            let at = inner.find_child_index(key);
            let child = &mut inner.children[at];
            let old = remove(&mut child.node, key)?;
            child.summary = child.summary.with_record_replaced(Some(&old), None);
            if child.node.is_underfull() {
                rebalance_child(inner, at);
            }
            Some(old)
        }
    }
}

/// Merges an underfull child with a sibling, and splits the result if it is too large for one node.
fn rebalance_child(inner: &mut Inner, at: usize) {
    let Some(left) = at.checked_sub(1).or((inner.children.len() > 1).then_some(0)) else { return };
    let right = inner.children.remove(left + 1);
    let old = inner.bounds.clone();
    let old = old.items();
    let child = &mut inner.children[left];
    let rest = merge_siblings(Arc::make_mut(&mut child.node), &right.node, &old[left]);
    child.summary = child.node.compute_summary();
    let (before, after) = (old[..left].iter().cloned(), old[left + 1..].iter().cloned());
    match rest {
        Some((bound, right)) => {
            inner.bounds = build_bounds(before.chain([bound]).chain(after));
            inner.children.insert(left + 1, right);
        }
        None => inner.bounds = build_bounds(before.chain(after)),
    }
}

fn merge_siblings(left: &mut Node, right: &Node, bound: &Bytes) -> Option<(Bytes, Child)> {
    match (left, right) {
        (Node::Leaf(records), Node::Leaf(more)) => {
            let mut all = std::mem::replace(records, SortedKeys::new(Vec::new())).into_items();
            all.extend(more.items().iter().cloned());
            let rest = if all.len() > LEAF_MAX { all.split_off(all.len() / 2) } else { Vec::new() };
            *records = SortedKeys::new(all);
            (!rest.is_empty()).then(|| build_leaf(rest))
        }
        (Node::Inner(inner), Node::Inner(more)) => {
            let old = inner.bounds.clone();
            inner.bounds = build_bounds(old.items().iter().chain([bound]).chain(more.bounds.items()).cloned());
            inner.children.extend(more.children.iter().cloned());
            split_inner(inner)
        }
        _ => unreachable!("siblings have one depth"),
    }
}

/// Adds a level to the tree if an insert split the root.
pub(super) fn grow_root(root: &mut Arc<Node>, split: Option<(Bytes, Child)>) {
    if let Some((bound, right)) = split {
        let sum = root.compute_summary();
        let left = Child { node: root.clone(), summary: sum };
        *root = Arc::new(Node::Inner(Inner { bounds: build_bounds([bound].into_iter()), children: vec![left, right] }));
    }
}

pub(super) fn shrink_root(root: &mut Arc<Node>) {
    while root.entry_count() == 1 {
        let Node::Inner(inner) = Arc::make_mut(root) else { return };
        let Some(child) = inner.take_only_child() else { return };
        *root = child.node;
    }
}

/// Builds a tree from records in strictly increasing key order.
pub(super) fn build_tree(records: Vec<KeyRecord>) -> Arc<Node> {
    let mut level: Vec<(Bytes, Child)> = split_evenly(records, BULK_FILL).map(build_leaf).collect();
    while level.len() > 1 {
        level = split_evenly(level, BULK_FILL)
            .map(|group| {
                let (mut keys, children): (Vec<Bytes>, Vec<Child>) = group.into_iter().unzip();
                let first = keys.remove(0);
                let node = Arc::new(Node::Inner(Inner { bounds: build_bounds(keys.into_iter()), children }));
                let sum = node.compute_summary();
                (first, Child { node, summary: sum })
            })
            .collect();
    }
    level.pop().map_or_else(|| build_leaf(Vec::new()).1.node, |(_, child)| child.node)
}

/// Splits `items` into the fewest chunks of at most `most` items, as evenly as possible.
fn split_evenly<T>(items: Vec<T>, most: usize) -> impl Iterator<Item = Vec<T>> {
    let chunks = items.len().div_ceil(most);
    let total = items.len();
    let mut items = items.into_iter();
    (0..chunks).map(move |chunk| {
        let size = total * (chunk + 1) / chunks - total * chunk / chunks;
        let mut out = Vec::with_capacity(size);
        out.extend(items.by_ref().take(size));
        out
    })
}
