//! Ordered iteration over a range of the index, forwards or backwards.

use super::key::KeyRecord;
use super::node::Node;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::{KeyRange, Revision};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Forward,
    Backward,
}

/// Yields the entries of one range in order. To skip ahead, create a new iterator at the new bound, which costs one
/// descent.
#[derive(Debug)]
pub(crate) struct Iter<'a> {
    /// The nodes from the root down, each with the position of its next child or entry. When iterating backwards, that
    /// position is stored plus one.
    path: Vec<(&'a Node, usize)>,
    direction: Direction,
    /// The bound at which iteration stops.
    limit: Option<Bytes>,
    newer_than: Revision,
    /// Subtrees whose keys were all deleted by this revision are skipped.
    deleted_by: Revision,
}

impl<'a> Iter<'a> {
    pub(super) fn new(root: &'a Arc<Node>, range: &KeyRange, direction: Direction, newer_than: Revision) -> Self {
        let mut iter = Self { path: Vec::new(), direction, limit: None, newer_than, deleted_by: 0 };
        if range.is_empty() {
            return iter;
        }
        match direction {
            Direction::Forward => {
                iter.limit.clone_from(&range.end);
                iter.seek(root, Some(&range.start));
            }
            Direction::Backward => {
                iter.limit = Some(range.start.clone());
                iter.seek(root, range.end.as_deref());
            }
        }
        iter
    }

    /// Lets the iterator skip keys that were deleted by `revision`. A busy lock leaves one such key per handover.
    pub(crate) fn skip_deleted_by(self, revision: Revision) -> Self {
        Self { deleted_by: revision, ..self }
    }

    /// Positions the iterator before the first key at or after `key`. Backwards, that is just after the last smaller
    /// key.
    fn seek(&mut self, root: &'a Arc<Node>, key: Option<&[u8]>) {
        let mut node: &'a Node = root;
        loop {
            match node {
                Node::Leaf(records) => {
                    let at = key.map_or(records.len(), |key| records.lower_bound(key));
                    self.path.push((node, at));
                    return;
                }
                Node::Inner(inner) => {
                    let at = key.map_or(inner.children.len() - 1, |key| inner.find_child_index(key));
                    // Store the position of the child to visit after this one.
                    let next = if self.direction == Direction::Forward { at + 1 } else { at };
                    self.path.push((node, next));
                    node = &inner.children[at].node;
                }
            }
        }
    }

    fn is_within_range(&self, record: &KeyRecord) -> bool {
        match (self.direction, &self.limit) {
            (_, None) => true,
            (Direction::Forward, Some(end)) => record.key() < end,
            (Direction::Backward, Some(start)) => record.key() >= start,
        }
    }

    /// Advances within the deepest node and returns the position. Pops the node and returns `None` if it is exhausted.
    fn advance_in_node(&mut self, size: usize) -> Option<usize> {
        let (_, position) = self.path.last_mut()?;
        match self.direction {
            Direction::Forward if *position < size => {
                *position += 1;
                Some(*position - 1)
            }
            Direction::Backward if *position > 0 => {
                *position -= 1;
                Some(*position)
            }
            Direction::Forward | Direction::Backward => {
                self.path.pop();
                None
            }
        }
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = &'a KeyRecord;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (node, _) = *self.path.last()?;
            match node {
                Node::Leaf(records) => {
                    let Some(at) = self.advance_in_node(records.len()) else { continue };
                    let record = &records.items()[at];
                    if !self.is_within_range(record) {
                        self.path.clear();
                        return None;
                    }
                    if record.head.main > self.newer_than {
                        return Some(record);
                    }
                }
                Node::Inner(inner) => {
                    let Some(at) = self.advance_in_node(inner.children.len()) else { continue };
                    let child = &inner.children[at];
                    let is_deleted = child.summary.live == 0 && child.summary.newest <= self.deleted_by;
                    if is_deleted || child.summary.newest <= self.newer_than {
                        continue;
                    }
                    let start = match (self.direction, &*child.node) {
                        (Direction::Forward, _) => 0,
                        (Direction::Backward, Node::Leaf(records)) => records.len(),
                        (Direction::Backward, Node::Inner(inner)) => inner.children.len(),
                    };
                    self.path.push((&child.node, start));
                }
            }
        }
    }
}
