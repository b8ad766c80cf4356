//! Chooses which objects to delete next, when the store refuses some of them. It must not know what the objects are.
//!
//! Objects under retention come in long runs, so trying each would waste thousands of requests in every pass. But a run
//! that can never be deleted must not protect the objects behind it. After a refused batch, single objects are
//! therefore probed at doubling distances. Once a probe succeeds, the objects before it are deleted backwards up to the
//! run.

use std::ops::Range;

const BATCH_SIZE: usize = 16;

pub(super) struct DeleteOrder {
    /// The objects after the furthest one that was tried.
    ahead: Range<usize>,
    /// The objects that a successful probe has jumped over.
    skipped: Range<usize>,
    /// How many objects the next probe jumps over. `None` while deletes succeed.
    jump: Option<usize>,
}

impl DeleteOrder {
    pub(super) fn new(count: usize) -> Self {
        Self { ahead: 0..count, skipped: 0..0, jump: None }
    }

    /// Returns the positions of the objects to delete next, or `None` if this pass is over.
    pub(super) fn next_batch(&self) -> Option<Range<usize>> {
        if !self.skipped.is_empty() {
            return Some(self.skipped.end.saturating_sub(BATCH_SIZE).max(self.skipped.start)..self.skipped.end);
        }
        let Range { start, end } = self.ahead;
        (start < end).then(|| match self.jump {
            None => start..end.min(start + BATCH_SIZE),
            Some(jump) => (end - 1).min(start + jump)..end.min(start + jump + 1),
        })
    }

    /// Records whether any object of the batch from `next_batch` was deleted.
    pub(super) fn record_result(&mut self, batch: Range<usize>, has_deleted: bool) {
        if !self.skipped.is_empty() {
            // A refusal on the way back has reached the run that cannot be deleted. Trying the rest would waste
            // requests.
            self.skipped.end = if has_deleted { batch.start } else { self.skipped.start };
            return;
        }
        if has_deleted {
            (self.skipped, self.jump) = (self.ahead.start..batch.start, None);
        } else {
            self.jump = Some(self.jump.map_or(0, |jump| jump * 2 + 1));
        }
        self.ahead.start = batch.end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one pass. Returns the objects that remain, and the number of refused requests.
    fn run_pass(count: usize, is_locked: impl Fn(usize) -> bool) -> (Vec<usize>, usize) {
        let (mut order, mut remaining, mut refused) = (DeleteOrder::new(count), Vec::from_iter(0..count), 0);
        while let Some(batch) = order.next_batch() {
            let locked = batch.clone().filter(|at| is_locked(*at)).count();
            remaining.retain(|at| !batch.contains(at) || is_locked(*at));
            refused += locked;
            order.record_result(batch.clone(), locked < batch.len());
        }
        (remaining, refused)
    }

    #[test]
    fn objects_that_can_never_be_deleted_do_not_protect_later_ones() {
        for locked in [0, 1, 15, 16, 17, 100, 999, 1_000] {
            let (remaining, refused) = run_pass(1_000, |at| at < locked);
            assert_eq!(remaining, Vec::from_iter(0..locked));
            assert!(refused < 4 * BATCH_SIZE, "{refused} refusals for {locked} locked objects");
        }
    }

    #[test]
    fn objects_between_a_legal_hold_and_a_retention_period_are_deleted() {
        let is_locked = |at| !(40..3_000).contains(&at);
        let (remaining, refused) = run_pass(10_000, is_locked);
        assert_eq!(remaining, Vec::from_iter((0..10_000).filter(|at| is_locked(*at))));
        assert!(refused < 6 * BATCH_SIZE, "{refused} refusals");
    }
}
