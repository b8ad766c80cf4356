//! The member's byte budgets: one for requests and responses in flight, and one for what watches have handed over. They
//! can be resized at run time.
//!
//! Invariants: reserved bytes are released exactly once; a lone namespace may use the whole budget, and one of several
//! at most as much as it leaves free, so that there is always room for another.

use super::Admitter;
use crate::model::{Failure, Why};
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use tokio::sync::Notify;

#[derive(Debug)]
pub(super) struct Budget {
    taken: AtomicU64,
    limit: AtomicU64,
    waiting: AtomicUsize,
    freed: Notify,
}

/// The namespace that reserves from a budget.
#[derive(Debug, Clone)]
pub(super) struct Taker {
    /// The bytes that the namespace holds.
    pub(super) own: Arc<AtomicU64>,
    pub(super) has_neighbours: bool,
}

impl Taker {
    /// Returns the most that this namespace can reserve, however much it asks for.
    fn most(&self, limit: u64) -> u64 {
        if self.has_neighbours { (limit / 2).max(1) } else { limit }
    }

    fn fits(&self, taken: u64, more: u64, limit: u64) -> bool {
        let own = self.own.load(Ordering::Relaxed).saturating_add(more);
        !self.has_neighbours || own <= limit.saturating_sub(taken)
    }
}

impl Budget {
    pub(super) fn new(limit: u64) -> Self {
        let (taken, limit) = (AtomicU64::new(0), AtomicU64::new(limit.max(1)));
        Self { taken, limit, waiting: AtomicUsize::new(0), freed: Notify::new() }
    }

    /// Changes the limit. Existing reservations stay, even if they exceed it.
    pub(super) fn resize(&self, limit: u64) {
        self.limit.store(limit.max(1), Ordering::Relaxed);
    }

    pub(super) fn taken(&self) -> u64 {
        self.taken.load(Ordering::Relaxed)
    }

    /// Reserves `bytes` if they fit. A larger request than the namespace could ever get is capped, so that nothing is
    /// refused forever.
    pub(super) fn take(self: &Arc<Self>, by: &Taker, bytes: usize) -> Option<Admission> {
        let limit = self.limit.load(Ordering::Relaxed);
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX).clamp(1, by.most(limit));
        self.reserve(by, bytes, limit).then(|| Admission { budget: Arc::clone(self), own: Arc::clone(&by.own), bytes })
    }

    fn reserve(&self, by: &Taker, more: u64, limit: u64) -> bool {
        let fits = |taken: u64| taken.checked_add(more).filter(|sum| *sum <= limit && by.fits(taken, more, limit));
        let is_taken = self.taken.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fits).is_ok();
        if is_taken {
            by.own.fetch_add(more, Ordering::Relaxed);
        }
        is_taken
    }

    /// Like `take`, but waits until there is room.
    pub(super) async fn wait(self: &Arc<Self>, by: &Taker, bytes: usize) -> Admission {
        loop {
            let freed = self.freed.notified();
            tokio::pin!(freed);
            freed.as_mut().enable();
            let _waits = Waits::new(&self.waiting);
            if let Some(admission) = self.take(by, bytes) {
                return admission;
            }
            freed.await;
        }
    }

    /// Grows a reservation by `bytes`, and returns whether that fitted. The total is capped as in `take`.
    fn extend(&self, held: &mut Admission, has_neighbours: bool, bytes: usize) -> bool {
        let limit = self.limit.load(Ordering::Relaxed);
        let by = Taker { own: Arc::clone(&held.own), has_neighbours };
        let wanted = held.bytes.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX)).min(by.most(limit));
        let more = wanted.saturating_sub(held.bytes);
        let grows = more == 0 || self.reserve(&by, more, limit);
        held.bytes += if grows { more } else { 0 };
        grows
    }

    /// Reserves `bytes` even beyond the limit. Other reservations then fail until enough has been released.
    fn charge(self: &Arc<Self>, by: &Taker, bytes: usize) -> Admission {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.taken.fetch_add(bytes, Ordering::Relaxed);
        by.own.fetch_add(bytes, Ordering::Relaxed);
        Admission { budget: Arc::clone(self), own: Arc::clone(&by.own), bytes }
    }

    fn give_back(&self, own: &AtomicU64, bytes: u64) {
        own.fetch_sub(bytes, Ordering::Relaxed);
        self.taken.fetch_sub(bytes, Ordering::SeqCst);
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.freed.notify_waiters();
        }
    }
}

/// A guard that counts a waiter, and stays correct if the wait is cancelled.
struct Waits<'a>(&'a AtomicUsize);

impl<'a> Waits<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::SeqCst);
        Self(count)
    }
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Admitter<'_> {
    /// Reserves `bytes`, or fails at once with `Overloaded` if they exceed the budget. Hold the permit until the answer
    /// has been sent.
    pub fn admit(self, bytes: usize) -> Result<Admission, Failure> {
        self.state.take(&self.taker(), bytes).ok_or_else(|| self.refuse())
    }

    /// Adds `bytes` to a permit, or fails like `admit`.
    pub fn extend(self, admission: &mut Admission, bytes: usize) -> Result<(), Failure> {
        let grows = self.state.extend(admission, self.core.has_neighbours(), bytes);
        if grows { Ok(()) } else { Err(self.refuse()) }
    }

    /// Counts bytes that can no longer be refused, such as the answer to a committed write. `admit` refuses other
    /// requests instead.
    pub fn charge(self, bytes: usize) -> Admission {
        self.state.charge(&self.taker(), bytes)
    }

    /// Resizes the budget. Requests in flight keep their permits.
    pub fn set_limit(self, bytes: u64) {
        self.state.resize(bytes);
    }

    pub(crate) fn used_bytes(self) -> u64 {
        self.state.taken.load(Ordering::Relaxed)
    }

    pub(crate) fn limit(self) -> u64 {
        self.state.limit.load(Ordering::Relaxed)
    }

    fn taker(self) -> Taker {
        Taker { own: Arc::clone(&self.core.namespace.share.in_flight), has_neighbours: self.core.has_neighbours() }
    }

    fn refuse(self) -> Failure {
        self.core.parts().metrics.admission_refused.inc();
        Failure::not_proposed(Why::Overloaded)
    }
}

/// Holds a share of the member's byte budget until dropped.
#[must_use]
pub struct Admission {
    budget: Arc<Budget>,
    own: Arc<AtomicU64>,
    bytes: u64,
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Admission({} bytes)", self.bytes)
    }
}

impl Admission {
    /// Grows the reservation to at least `bytes`, even beyond the limit.
    pub fn cover(&mut self, bytes: usize) {
        let missing = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_sub(self.bytes);
        if missing > 0 {
            self.budget.taken.fetch_add(missing, Ordering::Relaxed);
            self.own.fetch_add(missing, Ordering::Relaxed);
            self.bytes += missing;
        }
    }

    /// Moves up to `bytes` into a new reservation.
    pub fn split(&mut self, bytes: usize) -> Self {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX).min(self.bytes);
        self.bytes -= bytes;
        Self { budget: Arc::clone(&self.budget), own: Arc::clone(&self.own), bytes }
    }

    /// Ties this reservation to `bytes`. It is released once the last part of them has been written and dropped.
    #[must_use]
    pub fn hold(self, bytes: Bytes) -> Bytes {
        held(self, bytes)
    }

    /// Like `hold`, for consecutive chunks that share one reservation.
    #[must_use]
    pub fn hold_next(self: &Arc<Self>, bytes: Bytes) -> Bytes {
        held(Arc::clone(self), bytes)
    }
}

struct Held<T> {
    bytes: Bytes,
    _share: T,
}

impl<T> AsRef<[u8]> for Held<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn held<T: Send + 'static>(share: T, bytes: Bytes) -> Bytes {
    Bytes::from_owner(Held { bytes, _share: share })
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.budget.give_back(&self.own, self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alone() -> Taker {
        Taker { own: Arc::default(), has_neighbours: false }
    }

    #[test]
    fn each_of_several_may_have_as_much_as_it_leaves_free() {
        let budget = Arc::new(Budget::new(1_200));
        let [greedy, other, late] = [(); 3].map(|()| Taker { own: Arc::default(), has_neighbours: true });
        let fill = |by: &Taker| std::iter::from_fn(|| budget.take(by, 1)).collect::<Vec<_>>();
        let first = fill(&greedy);
        assert_eq!(first.len(), 600);
        let second = fill(&other);
        assert_eq!(second.len(), 300);
        let whole = budget.take(&late, usize::MAX);
        assert!(whole.is_none() && budget.take(&late, 100).is_some(), "there is room for who comes now");
        assert!(budget.take(&greedy, 1).is_none());
        drop((first, second));
        let whole = budget.take(&late, usize::MAX).unwrap();
        assert_eq!((whole.bytes, budget.taken()), (600, 600));
        drop(whole);
        assert_eq!([&greedy, &other, &late].map(|by| by.own.load(Ordering::Relaxed)), [0; 3]);
    }

    #[tokio::test]
    async fn who_waits_goes_on_when_there_is_room() {
        let budget = Arc::new(Budget::new(100));
        let all = budget.take(&alone(), 100).unwrap();
        let by = alone();
        let mut waiting = std::pin::pin!(budget.wait(&by, 50));
        assert!(futures_util::poll!(&mut waiting).is_pending());
        drop(all);
        assert_eq!(waiting.await.bytes, 50);
        assert_eq!((budget.taken(), budget.waiting.load(Ordering::Relaxed)), (0, 0));
    }

    #[test]
    fn what_does_not_fit_is_refused_until_something_is_given_back() {
        let budget = Arc::new(Budget::new(100));
        let first = budget.take(&alone(), 60).unwrap();
        assert!(budget.take(&alone(), 41).is_none());
        let second = budget.take(&alone(), 40).unwrap();
        assert!(budget.take(&alone(), 0).is_none(), "nothing is free of charge");
        drop(first);
        let third = budget.take(&alone(), 60).unwrap();
        drop((second, third));
        assert_eq!(budget.taken.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn more_than_everything_waits_its_turn_and_then_goes_alone() {
        let budget = Arc::new(Budget::new(100));
        let small = budget.take(&alone(), 1).unwrap();
        assert!(budget.take(&alone(), usize::MAX).is_none());
        drop(small);
        let all = budget.take(&alone(), usize::MAX).unwrap();
        assert!(budget.take(&alone(), 1).is_none());
        drop(all);
        assert!(budget.take(&alone(), 100).is_some());
    }

    #[test]
    fn a_smaller_budget_takes_nothing_away_and_a_larger_one_gives_at_once() {
        let budget = Arc::new(Budget::new(100));
        let held = budget.take(&alone(), 80).unwrap();
        budget.resize(50);
        assert!(budget.take(&alone(), 1).is_none());
        budget.resize(200);
        let more = budget.take(&alone(), 120).unwrap();
        budget.resize(50);
        drop((held, more));
        assert!(budget.take(&alone(), 50).is_some());
    }

    #[test]
    fn what_must_be_answered_counts_beyond_the_limit_and_others_are_refused() {
        let budget = Arc::new(Budget::new(100));
        let mut write = budget.take(&alone(), 10).unwrap();
        write.cover(5);
        assert_eq!(write.bytes, 10);
        write.cover(150);
        assert!(budget.take(&alone(), 1).is_none());
        drop(write.split(100));
        assert_eq!(budget.taken.load(Ordering::Relaxed), 50);
        let other = budget.charge(&alone(), 70);
        assert!(budget.take(&alone(), 1).is_none());
        drop((write, other));
        assert_eq!(budget.taken.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn what_grows_is_refused_where_it_does_not_fit_unless_it_has_everything() {
        let budget = Arc::new(Budget::new(100));
        let (mut first, second) = (budget.take(&alone(), 60).unwrap(), budget.take(&alone(), 30).unwrap());
        assert!(!budget.extend(&mut first, false, 11) && budget.extend(&mut first, false, 10));
        assert_eq!((first.bytes, budget.taken.load(Ordering::Relaxed)), (70, 100));
        drop(second);
        assert!(budget.extend(&mut first, false, 1000) && budget.extend(&mut first, false, 1000));
        drop(first);
        assert_eq!(budget.taken.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn bytes_count_until_the_last_part_of_them_is_dropped() {
        let budget = Arc::new(Budget::new(100));
        let taken = || budget.taken.load(Ordering::Relaxed);
        let mut share = budget.take(&alone(), 60).unwrap();
        let mut bytes = share.split(40).hold(Bytes::from_static(b"an answer"));
        drop(share);
        let rest = bytes.split_off(3);
        drop(bytes);
        assert_eq!((&rest[..], taken()), (&b"answer"[..], 40));
        drop(rest);
        assert_eq!(taken(), 0);

        let share = Arc::new(budget.take(&alone(), 30).unwrap());
        let pages = [share.hold_next(Bytes::from_static(b"1")), share.hold_next(Bytes::from_static(b"2"))];
        drop(share);
        assert_eq!(taken(), 30, "several count once");
        drop(pages);
        assert_eq!(taken(), 0);
    }
}
