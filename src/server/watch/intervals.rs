//! An interval tree: finds the key ranges that contain a key without visiting the others.
//!
//! It is a treap ordered by `(start, end)`, in which each node stores the greatest end in its subtree. Equal ranges
//! share a node, so ten thousand watchers of one prefix are one node. Priorities come from a counter passed through a
//! mixing function. Callers choose ranges, not priorities, so the depth stays logarithmic.

use bytes::Bytes;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use tenure_model::KeyRange;

#[derive(Debug)]
pub(super) struct IntervalTree<T> {
    root: Link<T>,
    inserted: u64,
}

type Link<T> = Option<Box<Node<T>>>;

#[derive(Debug)]
struct Node<T> {
    range: KeyRange,
    /// The greatest end in this subtree; `None` is unbounded.
    end_max: Option<Bytes>,
    priority: u64,
    members: BTreeMap<u64, T>,
    left: Link<T>,
    right: Link<T>,
}

impl<T> IntervalTree<T> {
    pub(super) fn new() -> Self {
        Self { root: None, inserted: 0 }
    }

    pub(super) fn insert(&mut self, range: &KeyRange, id: u64, member: T) {
        if let Some(node) = find(&mut self.root, range) {
            node.members.insert(id, member);
            return;
        }
        self.inserted += 1;
        let node = Node {
            range: range.clone(),
            end_max: range.end.clone(),
            priority: hash_to_priority(self.inserted),
            members: BTreeMap::from([(id, member)]),
            left: None,
            right: None,
        };
        self.root = insert(self.root.take(), Box::new(node));
    }

    pub(super) fn remove(&mut self, range: &KeyRange, id: u64) {
        let Some(node) = find(&mut self.root, range) else { return };
        node.members.remove(&id);
        if node.members.is_empty() {
            self.root = remove(self.root.take(), range);
        }
    }

    /// Calls `hit` for every member of every range that contains `key`; returns the nodes visited.
    pub(super) fn for_each_member_at(&self, key: &[u8], hit: &mut impl FnMut(&T)) -> usize {
        visit_nodes_containing(&self.root, key, &mut |node| node.members.values().for_each(&mut *hit))
    }

    /// Calls `hit` for every range that contains `key`, with how many members it has.
    pub(super) fn for_each_range_at(&self, key: &[u8], hit: &mut impl FnMut(&KeyRange, usize)) {
        visit_nodes_containing(&self.root, key, &mut |node| hit(&node.range, node.members.len()));
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.root.is_none()
    }
}

impl<T> Node<T> {
    fn update_end_max(&mut self) {
        let below = [&self.left, &self.right];
        let ends = below.into_iter().flatten().map(|node| &node.end_max);
        self.end_max = ends.fold(self.range.end.clone(), |max, end| match compare_ends(end, &max) {
            Ordering::Greater => end.clone(),
            Ordering::Less | Ordering::Equal => max,
        });
    }
}

fn compare_ends(a: &Option<Bytes>, b: &Option<Bytes>) -> Ordering {
    match (a, b) {
        (None, None) => Ordering::Equal,
        (None, Some(_)) => Ordering::Greater,
        (Some(_), None) => Ordering::Less,
        (Some(a), Some(b)) => a.cmp(b),
    }
}

fn compare_ranges(a: &KeyRange, b: &KeyRange) -> Ordering {
    a.start.cmp(&b.start).then_with(|| compare_ends(&a.end, &b.end))
}

fn find<'a, T>(mut link: &'a mut Link<T>, range: &KeyRange) -> Option<&'a mut Node<T>> {
    while let Some(node) = link {
        match compare_ranges(range, &node.range) {
            Ordering::Less => link = &mut node.left,
            Ordering::Greater => link = &mut node.right,
            Ordering::Equal => return Some(node),
        }
    }
    None
}

fn insert<T>(link: Link<T>, mut new: Box<Node<T>>) -> Link<T> {
    match link {
        None => Some(new),
        Some(mut node) if node.priority >= new.priority => {
            if compare_ranges(&new.range, &node.range).is_lt() {
                node.left = insert(node.left.take(), new);
            } else {
                node.right = insert(node.right.take(), new);
            }
            node.update_end_max();
            Some(node)
        }
        Some(node) => {
            (new.left, new.right) = split(Some(node), &new.range);
            new.update_end_max();
            Some(new)
        }
    }
}

/// Splits a tree into the nodes before `range` and those after it. `range` itself must not be in the tree.
fn split<T>(link: Link<T>, range: &KeyRange) -> (Link<T>, Link<T>) {
    let Some(mut node) = link else { return (None, None) };
    if compare_ranges(&node.range, range).is_lt() {
        let (left, right) = split(node.right.take(), range);
        node.right = left;
        node.update_end_max();
        (Some(node), right)
    } else {
        let (left, right) = split(node.left.take(), range);
        node.left = right;
        node.update_end_max();
        (left, Some(node))
    }
}

fn remove<T>(link: Link<T>, range: &KeyRange) -> Link<T> {
    let mut node = link?;
    match compare_ranges(range, &node.range) {
        Ordering::Less => node.left = remove(node.left.take(), range),
        Ordering::Greater => node.right = remove(node.right.take(), range),
        Ordering::Equal => return merge(node.left.take(), node.right.take()),
    }
    node.update_end_max();
    Some(node)
}

fn merge<T>(left: Link<T>, right: Link<T>) -> Link<T> {
    match (left, right) {
        (None, other) | (other, None) => other,
        (Some(mut left), Some(right)) if left.priority >= right.priority => {
            left.right = merge(left.right.take(), Some(right));
            left.update_end_max();
            Some(left)
        }
        (left, Some(mut right)) => {
            right.left = merge(left, right.left.take());
            right.update_end_max();
            Some(right)
        }
    }
}

fn visit_nodes_containing<T>(link: &Link<T>, key: &[u8], hit: &mut impl FnMut(&Node<T>)) -> usize {
    let Some(node) = link else { return 0 };
    if node.end_max.as_ref().is_some_and(|end| &end[..] <= key) {
        return 1;
    }
    let mut visited = 1 + visit_nodes_containing(&node.left, key, hit);
    if &node.range.start[..] <= key {
        if node.range.contains(key) {
            hit(node);
        }
        visited += visit_nodes_containing(&node.right, key, hit);
    }
    visited
}

/// SplitMix64's finaliser.
fn hash_to_priority(counter: u64) -> u64 {
    let mut x = counter.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}
