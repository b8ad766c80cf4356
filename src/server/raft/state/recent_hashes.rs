//! The state hashes at the most recent log entries, which are used to compare members.

use parking_lot::Mutex;
use std::collections::VecDeque;
use tenure_model::{LogPosition, limits};

/// A bounded list of the state hash after each recent entry.
#[derive(Debug, Default)]
pub(crate) struct HashHistory(Mutex<VecDeque<(LogPosition, u128)>>);

impl HashHistory {
    pub(crate) fn record(&self, at: LogPosition, hash: u128) {
        let mut hashes = self.0.lock();
        debug_assert!(hashes.back().is_none_or(|(last, _)| last.index <= at.index), "hashes must be in log order");
        if hashes.len() == limits::STATE_HASHES_KEPT_MAX {
            hashes.pop_front();
        }
        hashes.push_back((at, hash));
    }

    /// Restarts the list after the state was replaced, because the recorded hashes belong to the old state.
    pub(crate) fn reset(&self, at: Option<LogPosition>, hash: u128) {
        let mut hashes = self.0.lock();
        hashes.clear();
        hashes.extend(at.map(|at| (at, hash)));
    }

    pub(crate) fn newest(&self) -> Option<(LogPosition, u128)> {
        self.0.lock().back().copied()
    }

    pub(crate) fn hash_at(&self, at: LogPosition) -> Option<u128> {
        let hashes = self.0.lock();
        let found = hashes.binary_search_by_key(&at.index, |(noted, _)| noted.index).ok()?;
        hashes.get(found).filter(|(noted, _)| *noted == at).map(|(_, hash)| *hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_found_by_exact_position_and_history_is_bounded() {
        let hashes = HashHistory::default();
        let at = |term, index| LogPosition { term, node: 1, index };
        let last = u64::try_from(limits::STATE_HASHES_KEPT_MAX).unwrap();
        (0..=last).for_each(|index| hashes.record(at(1, index), u128::from(index)));
        assert_eq!(hashes.hash_at(at(1, 0)), None, "the oldest went");
        assert_eq!(hashes.hash_at(at(1, last)), Some(u128::from(last)));
        assert_eq!(hashes.hash_at(at(2, last)), None, "another leader's entry");
        hashes.reset(Some(at(3, 5)), 1);
        assert_eq!((hashes.newest(), hashes.hash_at(at(1, last))), (Some((at(3, 5), 1)), None));
    }
}
