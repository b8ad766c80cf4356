//! Finds the guards that cover a key or a range (`model::guard`).
//!
//! The cost is one index lookup while there are no guards, and otherwise grows with the number of guards that share the
//! start of the key, not with the number of all guards. This module must not know fences.

use super::{ReadSource, View};
use crate::levels;
use crate::state::index::{Direction, KeyRecord};
use bytes::Bytes;
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::HIDDEN_END;
use tenure_model::{Fault, Guard, HIDDEN_PREFIX, KeyRange};

const GUARDS_START: Bytes = Bytes::from_static(GUARD_PREFIX.as_bytes());
const GUARDS_END: Bytes = Bytes::from_static(b"_tenure/guards0");

impl<'a> ReadSource<'a> {
    pub(crate) fn has_guards(&self) -> bool {
        let all = KeyRange { start: GUARDS_START, end: Some(GUARDS_END) };
        self.root.numbers.feature_level >= levels::GUARDS
            && self.iter_guard_keys(&all, Direction::Forward).next().is_some()
    }

    /// Returns every guard that covers a part of `range`, whether or not keys exist there.
    pub(crate) fn find_guards(&self, range: &KeyRange) -> Result<Vec<Guard>, Fault> {
        let start = if range.start.starts_with(HIDDEN_PREFIX) { HIDDEN_END } else { &range.start };
        if range.end.as_ref().is_some_and(|end| end[..] <= *start) {
            return Ok(Vec::new());
        }
        // The prefix of such a guard either begins `start`, or comes after it within the range.
        let start = Guard::key(start);
        let inside = KeyRange {
            start: [&start[..], &[0]].concat().into(),
            end: Some(range.end.as_ref().map_or(GUARDS_END, |end| Guard::key(end))),
        };
        let keys =
            self.find_enclosing_guard_keys(&start).into_iter().chain(self.iter_guard_keys(&inside, Direction::Forward));
        keys.filter_map(|key| {
            self.read_current_value(key).map(|value| Guard::from_entry(key.key(), &value)).transpose()
        })
        .collect()
    }

    /// Returns the guard keys that `key` begins with, longest first.
    fn find_enclosing_guard_keys(&self, mut key: &[u8]) -> Vec<&'a KeyRecord> {
        let mut found = Vec::new();
        loop {
            let up_to_key = KeyRange { start: GUARDS_START, end: Some([key, &[0]].concat().into()) };
            let Some(nearest) = self.iter_guard_keys(&up_to_key, Direction::Backward).next() else { return found };
            let common = nearest.key().iter().zip(key).take_while(|(left, right)| left == right).count();
            if common == nearest.key().len() {
                found.push(nearest);
                key = &key[..common - 1];
            } else {
                // No key lies between the two, so any further match is a prefix of both.
                key = &key[..common];
            }
        }
    }

    fn iter_guard_keys(&self, range: &KeyRange, direction: Direction) -> impl Iterator<Item = &'a KeyRecord> + use<'a> {
        let keys = self.root.index.iter(range, direction, 0).skip_deleted_by(self.newest);
        keys.filter(|key| key.head.is_live())
    }
}

impl View {
    pub fn is_guarded(&self, key: &Bytes) -> Result<bool, Fault> {
        let source = self.read_source();
        Ok(source.has_guards() && !source.find_guards(&KeyRange::key(key.clone()))?.is_empty())
    }
}
