//! An ordered copy-on-write table of small rows, packed tightly enough for a million entries.
//!
//! Rows are stored in runs, each an allocation of exactly its size, and a tree finds the run. The rows are not in the
//! tree itself because its nodes reserve spare capacity.
//!
//! Invariants: rows ascend within a run and from run to run. No run is empty or longer than `RUN_MAX`. A run is keyed
//! by a bound that is at most its first row and above every earlier row. Cloning is O(1), and a change copies one run
//! and the tree's path to it.

use imbl::OrdMap;
use std::cmp::Ordering;
use std::sync::Arc;

/// Runs are short because a change copies a whole run. Each has about 60 bytes of overhead.
const RUN_MAX: usize = 32;
/// A run shorter than this is merged with a neighbour if the result has room to grow.
const RUN_MIN: usize = RUN_MAX / 4;
const MERGED_RUN_MAX: usize = RUN_MAX * 3 / 4;

pub(super) trait Row: Clone {
    /// A position in the order of rows, used as the key of a run.
    type Bound: Ord + Clone;

    /// The bound at exactly this row.
    fn bound(&self) -> Self::Bound;

    /// A cheap bound above `left` and not above this row.
    fn bound_after(&self, left: &Self) -> Self::Bound;

    fn compare_to_bound(&self, bound: &Self::Bound) -> Ordering;
}

#[derive(Debug, Clone)]
pub(super) struct PackedTable<T: Row> {
    runs: OrdMap<T::Bound, Arc<[T]>>,
    len: usize,
}

impl<T: Row> Default for PackedTable<T> {
    fn default() -> Self {
        Self { runs: OrdMap::new(), len: 0 }
    }
}

fn search<T: Row>(run: &[T], bound: &T::Bound) -> Result<usize, usize> {
    run.binary_search_by(|row| row.compare_to_bound(bound))
}

/// Returns a copy of `run` with `row` inserted at `at`. With `instead`, `row` replaces the item there.
fn copy_run_with_row<T: Row>(run: &[T], at: usize, row: T, instead: bool) -> Arc<[T]> {
    let (left, right) = run.split_at(at);
    left.iter().cloned().chain([row]).chain(right.iter().skip(usize::from(instead)).cloned()).collect()
}

impl<T: Row> PackedTable<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, bound: &T::Bound) -> Option<&T> {
        let (_, run) = self.runs.get_prev(bound)?;
        search(run, bound).ok().and_then(|at| run.get(at))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.runs.values().flat_map(|run| run.iter())
    }

    /// Returns the rows at or above `from`.
    pub(super) fn range(&self, from: T::Bound) -> impl Iterator<Item = &T> {
        let first = self.runs.get_prev(&from).map_or_else(|| from.clone(), |(bound, _)| bound.clone());
        let rows = self.runs.range::<_, T::Bound>(first..).flat_map(|(_, run)| run.iter());
        rows.skip_while(move |row| row.compare_to_bound(&from) == Ordering::Less)
    }

    /// Inserts a row and returns the one that it replaces.
    pub(super) fn insert(&mut self, row: T) -> Option<T> {
        let bound = row.bound();
        let Some((first, run)) = self.runs.get_prev_mut(&bound) else {
            self.insert_lowest(row);
            return None;
        };
        match search(run, &bound) {
            Ok(at) => {
                let old = run[at].clone();
                match Arc::get_mut(run) {
                    Some(rows) => rows[at] = row,
                    None => *run = copy_run_with_row(run, at, row, true),
                }
                Some(old)
            }
            Err(at) => {
                self.len += 1;
                if run.len() < RUN_MAX {
                    *run = copy_run_with_row(run, at, row, false);
                } else {
                    let (first, run) = (first.clone(), Arc::clone(run));
                    self.split_run_and_insert(first, &run, at, row);
                }
                None
            }
        }
    }

    /// Inserts a row that sorts before all others.
    fn insert_lowest(&mut self, row: T) {
        self.len += 1;
        match self.runs.get_min().cloned() {
            Some((first, run)) if run.len() < RUN_MAX => {
                self.runs.remove(&first);
                self.runs.insert(row.bound(), copy_run_with_row(&run, 0, row, false));
            }
            _ => drop(self.runs.insert(row.bound(), [row].into())),
        }
    }

    /// Splits a full run in two and inserts `row`. Inserts in ascending order leave full runs.
    fn split_run_and_insert(&mut self, first: T::Bound, run: &[T], at: usize, row: T) {
        let middle = if at == run.len() { at } else { run.len() / 2 };
        let (left, right) = run.split_at(middle);
        let (left, right): (Arc<[T]>, Arc<[T]>) = if at < middle {
            (copy_run_with_row(left, at, row, false), right.into())
        } else {
            (left.into(), copy_run_with_row(right, at - middle, row, false))
        };
        if let (Some(last), Some(next)) = (left.last(), right.first()) {
            self.runs.insert(next.bound_after(last), Arc::clone(&right));
        }
        self.runs.insert(first, left);
    }

    pub(super) fn remove(&mut self, bound: &T::Bound) -> Option<T> {
        let (first, run) = self.runs.get_prev(bound)?;
        let at = search(run, bound).ok()?;
        let old = run.get(at).cloned()?;
        let first = first.clone();
        let left: Arc<[T]> = run[..at].iter().chain(&run[at + 1..]).cloned().collect();
        self.len -= 1;
        if left.is_empty() {
            self.runs.remove(&first);
        } else {
            self.store_or_merge_run(first, left);
        }
        Some(old)
    }

    /// Stores a run that has lost a row, merging it with a neighbour if both are short.
    fn store_or_merge_run(&mut self, first: T::Bound, run: Arc<[T]>) {
        if run.len() < RUN_MIN {
            let fits = |(_, other): &(&T::Bound, &Arc<[T]>)| run.len() + other.len() <= MERGED_RUN_MAX;
            let owned = |(bound, other): (&T::Bound, &Arc<[T]>)| (bound.clone(), Arc::clone(other));
            let before = self.runs.range::<_, T::Bound>(..&first).next_back().filter(fits).map(owned);
            if let Some((bound, before)) = before {
                self.runs.remove(&first);
                self.runs.insert(bound, before.iter().chain(run.iter()).cloned().collect());
                return;
            }
            let next = self.runs.range::<_, T::Bound>(&first..).nth(1).filter(fits).map(owned);
            if let Some((bound, next)) = next {
                self.runs.remove(&bound);
                self.runs.insert(first, run.iter().chain(next.iter()).cloned().collect());
                return;
            }
        }
        self.runs.insert(first, run);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    /// A key of two parts and a value.
    #[derive(Debug, Clone, PartialEq, Eq)]
    struct Item((u8, u8), u32);

    impl Row for Item {
        type Bound = (u8, Option<u8>);

        fn bound(&self) -> Self::Bound {
            (self.0.0, Some(self.0.1))
        }

        fn bound_after(&self, left: &Self) -> Self::Bound {
            (self.0.0, (self.0.0 == left.0.0).then_some(self.0.1))
        }

        fn compare_to_bound(&self, bound: &Self::Bound) -> Ordering {
            self.bound().cmp(bound)
        }
    }

    fn assert_invariants(packed: &PackedTable<Item>) {
        let rows: Vec<&Item> = packed.iter().collect();
        assert_eq!(rows.len(), packed.len());
        assert!(rows.windows(2).all(|pair| pair[0].0 < pair[1].0));
        let mut last: Option<&Item> = None;
        for (bound, run) in &packed.runs {
            assert!((1..=RUN_MAX).contains(&run.len()));
            let is_above = last.is_none_or(|last| last.compare_to_bound(bound) == Ordering::Less);
            assert!(is_above && run[0].compare_to_bound(bound) != Ordering::Less);
            last = run.last();
        }
    }

    #[derive(Debug, Clone)]
    enum Step {
        Insert((u8, u8), u32),
        Remove((u8, u8)),
        Share,
    }

    fn arbitrary_step() -> impl Strategy<Value = Step> {
        let key = || (0..4_u8, 0..100_u8);
        prop_oneof![
            5 => (key(), any::<u32>()).prop_map(|(key, value)| Step::Insert(key, value)),
            4 => key().prop_map(Step::Remove),
            1 => Just(Step::Share),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(tenure_test_support::settings::short_or_long(24, 256)))]
        #[test]
        fn table_and_its_clones_agree_with_a_btree_map(steps in proptest::collection::vec(arbitrary_step(), 0..1500)) {
            let (mut packed, mut model) = (PackedTable::default(), BTreeMap::new());
            let mut shared = None;
            for step in steps {
                match step {
                    Step::Insert(key, value) => {
                        let old = packed.insert(Item(key, value)).map(|item| item.1);
                        prop_assert_eq!(old, model.insert(key, value));
                    }
                    Step::Remove(key) => {
                        let old = packed.remove(&(key.0, Some(key.1))).map(|item| item.1);
                        prop_assert_eq!(old, model.remove(&key));
                    }
                    Step::Share => shared = Some((packed.clone(), model.clone())),
                }
            }
            for (packed, model) in shared.into_iter().chain([(packed, model)]) {
                assert_invariants(&packed);
                let all: Vec<_> = packed.iter().map(|item| (item.0, item.1)).collect();
                prop_assert_eq!(&all, &model.clone().into_iter().collect::<Vec<_>>());
                for high in 0..5_u8 {
                    for low in [None, Some(0), Some(50)] {
                        let from = (high, low.unwrap_or(0));
                        let bound = (high, low);
                        let found: Vec<_> = packed.range(bound).map(|item| item.0).collect();
                        prop_assert_eq!(found, model.range(from..).map(|(key, _)| *key).collect::<Vec<_>>());
                        let value = low.and_then(|low| model.get(&(high, low)));
                        prop_assert_eq!(packed.get(&bound).map(|item| &item.1), value);
                    }
                }
            }
        }
    }

    #[test]
    fn ascending_inserts_fill_runs_and_removals_merge_them() {
        let mut packed = PackedTable::default();
        let keys = || (0..200_u8).flat_map(|high| (0..200_u8).map(move |low| (high, low)));
        for key in keys() {
            packed.insert(Item(key, 0));
        }
        assert_invariants(&packed);
        assert_eq!(packed.runs.len(), 40_000 / RUN_MAX);
        for key in keys().filter(|key| key.1 % 16 != 0) {
            packed.remove(&(key.0, Some(key.1)));
        }
        assert_invariants(&packed);
        assert!(packed.runs.len() < packed.len() / 4, "{} runs of {} rows", packed.runs.len(), packed.len());
    }
}
