//! Finds the most frequent items among very many, in a fixed amount of memory.
//!
//! This is the space-saving algorithm (Metwally, Agrawal, El Abbadi 2005): a new item replaces the one with the lowest
//! count, and inherits that count. Invariants: a count is never too low, and too high by at most its `excess`; an item
//! that is not listed occurred at most `missed_max` times; the counts add up to the total that was counted.

use std::collections::HashMap;
use std::sync::Arc;

/// A frequent item and its count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FrequentItem {
    pub thing: Arc<[u8]>,
    pub count: u64,
    /// The most by which `count` may be too high.
    pub excess: u64,
    /// The number of writes among the occurrences that are certainly this item's.
    pub writes: u64,
}

impl FrequentItem {
    /// Splits the item into its owner, which may be empty, and its name. `observations` separates them with a zero
    /// byte.
    #[must_use]
    pub fn owner_and_name(&self) -> (&[u8], &[u8]) {
        let zero = self.thing.iter().position(|byte| *byte == 0).unwrap_or(0);
        (&self.thing[..zero], self.thing.get(zero + 1..).unwrap_or_default())
    }
}

#[derive(Debug)]
pub(super) struct FrequencyCounter {
    positions: HashMap<Arc<[u8]>, usize>,
    items: Vec<FrequentItem>,
    capacity: usize,
    /// A lower bound for all counts. Every item before index `next` has a higher count.
    min_count: u64,
    next: usize,
}

impl FrequencyCounter {
    pub(super) fn new(most: usize) -> Self {
        Self { positions: HashMap::new(), items: Vec::new(), capacity: most, min_count: 0, next: 0 }
    }

    pub(super) fn add(&mut self, thing: &[u8], writes: bool) {
        if let Some(place) = self.positions.get(thing) {
            let known = &mut self.items[*place];
            known.count += 1;
            known.writes += u64::from(writes);
            return;
        }
        let thing: Arc<[u8]> = thing.into();
        let new = FrequentItem { thing: Arc::clone(&thing), count: 1, excess: 0, writes: u64::from(writes) };
        if self.items.len() < self.capacity {
            self.positions.insert(thing, self.items.len());
            self.items.push(new);
            return;
        }
        let place = self.find_least_frequent();
        let FrequentItem { thing: former, count, .. } = &self.items[place];
        let excess = *count;
        self.positions.remove(former);
        self.positions.insert(thing, place);
        self.items[place] = FrequentItem { count: excess + 1, excess, ..new };
    }

    /// Returns the index of an item with the lowest count. Counts only rise, so the scan resumes where it stopped until
    /// no item that low is left.
    fn find_least_frequent(&mut self) -> usize {
        loop {
            if let Some(found) = self.items[self.next..].iter().position(|heavy| heavy.count == self.min_count) {
                self.next += found;
                return self.next;
            }
            self.min_count = self.items.iter().map(|heavy| heavy.count).min().unwrap_or(0);
            self.next = 0;
        }
    }

    /// Returns the items, most frequent first, and an upper bound for the count of any other.
    pub(super) fn finish(mut self) -> FrequentItems {
        let missed_max = if self.items.len() < self.capacity {
            0
        } else {
            self.items.iter().map(|heavy| heavy.count).min().unwrap_or(0)
        };
        self.items.sort_by(|a, b| b.count.cmp(&a.count).then_with(|| a.thing.cmp(&b.thing)));
        FrequentItems { things: self.items, missed_max }
    }
}

/// The most frequent things, and an upper bound for the count of any other.
#[derive(Debug, Default)]
pub struct FrequentItems {
    pub things: Vec<FrequentItem>,
    pub missed_max: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use tenure_env::{Entropy as _, SeededEntropy};

    #[test]
    fn counts_are_exact_below_capacity() {
        let mut heaviest = FrequencyCounter::new(4);
        for thing in ["a", "b", "a", "c", "a", "b"] {
            heaviest.add(thing.as_bytes(), thing == "b");
        }
        let FrequentItems { things, missed_max } = heaviest.finish();
        let told: Vec<_> =
            things.iter().map(|heavy| (&*heavy.thing, heavy.count, heavy.excess, heavy.writes)).collect();
        assert_eq!(told, [(&b"a"[..], 3, 0, 0), (b"b", 2, 0, 2), (b"c", 1, 0, 0)]);
        assert_eq!(missed_max, 0);
    }

    /// Compares with exact counts, for distributions from uniform to heavily skewed.
    #[test]
    fn counts_stay_within_their_reported_error_bounds() {
        for seed in 0..tenure_test_support::settings::short_or_long(10, 60) {
            let (entropy, most) = (SeededEntropy::new(seed), 1 + usize::try_from(seed).unwrap() % 40);
            let (mut heaviest, mut exact) = (FrequencyCounter::new(most), BTreeMap::<u64, (u64, u64)>::new());
            let steepness = seed % 5;
            for _ in 0..5_000 {
                let thing = (0..steepness).fold(entropy.next_u64() % 500, |thing, _| entropy.next_u64() % (thing + 1));
                let writes = entropy.next_u64() % 3 == 0;
                heaviest.add(&thing.to_be_bytes(), writes);
                let (count, written) = exact.entry(thing).or_default();
                (*count, *written) = (*count + 1, *written + u64::from(writes));
            }
            let FrequentItems { things, missed_max } = heaviest.finish();
            assert_eq!(things.iter().map(|heavy| heavy.count).sum::<u64>(), 5_000, "seed {seed}");
            assert!(things.len() <= most && missed_max <= 5_000 / u64::try_from(most).unwrap());
            for heavy in things {
                let thing = u64::from_be_bytes(heavy.thing[..].try_into().unwrap());
                let (count, written) = exact.remove(&thing).unwrap();
                assert!(count <= heavy.count && heavy.count - heavy.excess <= count, "seed {seed}: {heavy:?}, {count}");
                assert!(
                    heavy.writes <= written && heavy.writes <= heavy.count - heavy.excess,
                    "seed {seed}: {heavy:?}"
                );
            }
            assert!(exact.values().all(|(count, _)| *count <= missed_max), "seed {seed}: something was missed");
        }
    }
}
