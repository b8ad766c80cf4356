//! Byte budgets, which can be resized at run time, and the one for requests and responses in flight.
//!
//! Invariants: reserved bytes are released exactly once; a lone namespace may use the whole budget, and one of several
//! at most as much as it leaves free, so that there is always room for another; a reservation is refused only after
//! those of a lower priority.

use super::Admitter;
use super::cluster::lending::Account;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use tenure_model::limits::SMALL_MESSAGE_BYTES_MAX;
use tenure_model::{Failure, Why};
use tokio::sync::Notify;

/// The order in which work is refused, by every limit. The later ones may exceed a limit by a reserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Reads of many keys, and new watch streams and waits. Every request has this priority unless it has a reason for
    /// more.
    Bulk,
    /// The responses to reads of one key, and watches on a stream that is already open.
    Ordinary,
    /// The replies to writes, and claims that wait in a queue or are held over a connection.
    Write,
    /// What `doctor` asks, and deletes over REST. These free a member that is full, but no lease depends on them.
    Upkeep,
    /// Releases, claims that do not wait, and the bodies of requests.
    Essential,
    Login,
    /// Renewals of leases and claims.
    Renewal,
}

impl Priority {
    pub fn is_essential(self) -> bool {
        self >= Self::Upkeep
    }

    pub(super) fn add_reserve(self, limit: u64) -> u64 {
        limit.saturating_add(match self {
            Self::Bulk => 0,
            Self::Ordinary => limit / 8,
            Self::Write => limit / 8 * 2,
            Self::Upkeep | Self::Essential | Self::Login | Self::Renewal => limit / 8 * 3,
        })
    }
}

#[derive(Debug)]
pub(super) struct Budget {
    used: AtomicU64,
    /// What the budget is guaranteed. `limit` also has what it may borrow.
    share: AtomicU64,
    limit: AtomicU64,
    waiting: AtomicUsize,
    freed: Notify,
}

/// The namespace that reserves from a budget.
#[derive(Debug, Clone, Default)]
pub(super) struct BudgetUser {
    /// The bytes that the namespace holds.
    pub(super) held_bytes: Arc<AtomicU64>,
    pub(super) has_neighbours: bool,
}

impl BudgetUser {
    /// Returns the most that this namespace can reserve, however much it asks for.
    fn max_bytes(&self, limit: u64) -> u64 {
        if self.has_neighbours { (limit / 2).max(1) } else { limit }
    }

    fn fits_fair_share(&self, taken: u64, more: u64, limit: u64) -> bool {
        let own = self.held_bytes.load(Ordering::Relaxed).saturating_add(more);
        !self.has_neighbours || own <= limit.saturating_sub(taken)
    }
}

impl Budget {
    pub(super) fn new(limit: u64) -> Self {
        let [used, share, limit] = [0, limit.max(1), limit.max(1)].map(AtomicU64::new);
        Self { used, share, limit, waiting: AtomicUsize::new(0), freed: Notify::new() }
    }

    /// Changes the share, and ends any loan. Existing reservations stay, even if they exceed it.
    pub(super) fn resize(&self, share: u64) {
        self.share.store(share.max(1), Ordering::Relaxed);
        self.limit.store(share.max(1), Ordering::Relaxed);
    }

    /// Lets the budget grow by `spare_bytes` beyond what it holds now, but not beyond `ceiling`. It always keeps its share.
    pub(super) fn lend(&self, spare_bytes: u64, ceiling: u64) {
        let account = Account { share: self.share(), limit: self.limit(), used: self.used_bytes() };
        self.limit.store(account.find_next_limit(spare_bytes, ceiling), Ordering::Relaxed);
    }

    pub(super) fn share(&self) -> u64 {
        self.share.load(Ordering::Relaxed)
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    pub(super) fn limit(&self) -> u64 {
        self.limit.load(Ordering::Relaxed)
    }

    /// Reserves `bytes` if they fit. A larger request than the namespace could ever get is capped, so that nothing is
    /// refused forever.
    pub(super) fn try_acquire(self: &Arc<Self>, by: &BudgetUser, bytes: usize) -> Option<Admission> {
        self.try_acquire_as(Priority::Bulk, by, bytes)
    }

    fn try_acquire_as(self: &Arc<Self>, priority: Priority, by: &BudgetUser, bytes: usize) -> Option<Admission> {
        let limit = self.limit();
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX).clamp(1, by.max_bytes(limit));
        self.try_reserve(by, bytes, priority.add_reserve(limit)).then(|| Admission {
            budget: Arc::clone(self),
            namespace_bytes: Arc::clone(&by.held_bytes),
            bytes,
        })
    }

    fn try_reserve(&self, by: &BudgetUser, more: u64, limit: u64) -> bool {
        let fits =
            |taken: u64| taken.checked_add(more).filter(|sum| *sum <= limit && by.fits_fair_share(taken, more, limit));
        let is_taken = self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, fits).is_ok();
        if is_taken {
            by.held_bytes.fetch_add(more, Ordering::Relaxed);
        }
        is_taken
    }

    /// Like `try_acquire`, but waits until there is room.
    pub(super) async fn acquire(self: &Arc<Self>, by: &BudgetUser, bytes: usize) -> Admission {
        loop {
            let freed = self.freed.notified();
            tokio::pin!(freed);
            freed.as_mut().enable();
            let _waits = WaiterGuard::new(&self.waiting);
            if let Some(admission) = self.try_acquire(by, bytes) {
                return admission;
            }
            freed.await;
        }
    }

    /// Grows a reservation by `bytes`, and returns whether that fitted. The total is capped as in `try_acquire`.
    fn try_extend(&self, held: &mut Admission, has_neighbours: bool, bytes: usize) -> bool {
        let limit = self.limit.load(Ordering::Relaxed);
        let by = BudgetUser { held_bytes: Arc::clone(&held.namespace_bytes), has_neighbours };
        let wanted = held.bytes.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX)).min(by.max_bytes(limit));
        let more = wanted.saturating_sub(held.bytes);
        let grows = more == 0 || self.try_reserve(&by, more, limit);
        held.bytes += if grows { more } else { 0 };
        grows
    }

    /// Reserves `bytes` even beyond the limit. Other reservations then fail until enough has been released.
    pub(super) fn force_acquire(self: &Arc<Self>, by: &BudgetUser, bytes: usize) -> Admission {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.used.fetch_add(bytes, Ordering::Relaxed);
        by.held_bytes.fetch_add(bytes, Ordering::Relaxed);
        Admission { budget: Arc::clone(self), namespace_bytes: Arc::clone(&by.held_bytes), bytes }
    }

    fn release(&self, own: &AtomicU64, bytes: u64) {
        own.fetch_sub(bytes, Ordering::Relaxed);
        self.used.fetch_sub(bytes, Ordering::SeqCst);
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.freed.notify_waiters();
        }
    }
}

/// A budget that all namespaces draw on alike. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Pool {
    budget: Arc<Budget>,
    user: BudgetUser,
}

impl Pool {
    pub fn new(bytes: u64) -> Self {
        Self { budget: Arc::new(Budget::new(bytes)), user: BudgetUser::default() }
    }

    pub(super) fn resize(&self, bytes: u64) {
        self.budget.resize(bytes);
    }

    pub fn try_take(&self, bytes: usize) -> Option<Admission> {
        self.budget.try_acquire(&self.user, bytes)
    }

    pub(super) fn try_take_as(&self, priority: Priority, bytes: usize) -> Option<Admission> {
        self.budget.try_acquire_as(priority, &self.user, bytes)
    }

    pub(super) fn budget(&self) -> &Budget {
        &self.budget
    }

    pub(super) async fn take(&self, bytes: usize) -> Admission {
        self.budget.acquire(&self.user, bytes).await
    }
}

/// A guard that counts a waiter, and stays correct if the wait is cancelled.
struct WaiterGuard<'a>(&'a AtomicUsize);

impl<'a> WaiterGuard<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::SeqCst);
        Self(count)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Admitter<'_> {
    /// Reserves `bytes`, or fails at once with `Overloaded` if they are more than a few KiB and exceed the budget. Hold
    /// the permit until the answer has been sent.
    pub fn admit(self, bytes: usize) -> Result<Admission, Failure> {
        self.admit_as(Priority::Bulk, bytes)
    }

    /// Like `admit`, for a request's body.
    pub fn admit_request(self, bytes: usize) -> Result<Admission, Failure> {
        self.admit_as(Priority::Essential, bytes)
    }

    pub fn admit_as(self, priority: Priority, bytes: usize) -> Result<Admission, Failure> {
        // On a busy member the budget is never quite empty, so a huge reply must not need all of it.
        let limit = usize::try_from(self.limit()).unwrap_or(usize::MAX);
        let by = self.budget_user();
        match self.state.try_acquire_as(priority, &by, bytes.min(limit - limit / 8)) {
            Some(admission) => Ok(admission),
            // The number of open requests bounds these.
            None if bytes <= SMALL_MESSAGE_BYTES_MAX => Ok(self.state.force_acquire(&by, 0)),
            None => Err(self.reject_overloaded()),
        }
    }

    /// Adds `bytes` to a permit, or fails like `admit`.
    pub fn extend(self, admission: &mut Admission, bytes: usize) -> Result<(), Failure> {
        if self.try_extend(admission, bytes) { Ok(()) } else { Err(self.reject_overloaded()) }
    }

    /// Like `extend`, but returns false if the bytes do not fit, and does not count that as a refused request.
    pub fn try_extend(self, admission: &mut Admission, bytes: usize) -> bool {
        self.state.try_extend(admission, self.core.has_other_namespaces(), bytes)
    }

    /// Counts bytes that can no longer be refused, such as the answer to a committed write. `admit` refuses other
    /// requests instead.
    pub fn charge(self, bytes: usize) -> Admission {
        self.state.force_acquire(&self.budget_user(), bytes)
    }

    /// Resizes the budget. Requests in flight keep their permits.
    pub fn set_limit(self, bytes: u64) {
        self.state.resize(bytes);
    }

    pub fn used_bytes(self) -> u64 {
        self.state.used.load(Ordering::Relaxed)
    }

    pub fn limit(self) -> u64 {
        self.state.limit()
    }

    fn budget_user(self) -> BudgetUser {
        BudgetUser {
            held_bytes: Arc::clone(&self.core.namespace.share.in_flight_bytes),
            has_neighbours: self.core.has_other_namespaces(),
        }
    }

    /// Counts a refusal for the metrics and `doctor`, and returns its failure.
    pub fn reject_overloaded(self) -> Failure {
        self.core.parts().metrics.admission_refused.inc();
        Failure::not_proposed(Why::Overloaded)
    }
}

/// Holds a share of the member's byte budget until dropped.
#[must_use]
pub struct Admission {
    budget: Arc<Budget>,
    namespace_bytes: Arc<AtomicU64>,
    bytes: u64,
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Admission({} bytes)", self.bytes)
    }
}

impl Admission {
    /// Grows the reservation to at least `bytes`, even beyond the limit.
    pub fn grow_to(&mut self, bytes: usize) {
        let missing = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_sub(self.bytes);
        if missing > 0 {
            self.budget.used.fetch_add(missing, Ordering::Relaxed);
            self.namespace_bytes.fetch_add(missing, Ordering::Relaxed);
            self.bytes += missing;
        }
    }

    /// Moves up to `bytes` into a new reservation.
    pub fn split(&mut self, bytes: usize) -> Self {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX).min(self.bytes);
        self.bytes -= bytes;
        Self { budget: Arc::clone(&self.budget), namespace_bytes: Arc::clone(&self.namespace_bytes), bytes }
    }

    /// Ties this reservation to `bytes`. It is released once the last part of them has been written and dropped.
    #[must_use]
    pub fn attach_to(self, bytes: Bytes) -> Bytes {
        attach_guard(self, bytes)
    }

    /// Like `attach_to`, for consecutive chunks that share one reservation.
    #[must_use]
    pub fn attach_to_chunk(self: &Arc<Self>, bytes: Bytes) -> Bytes {
        attach_guard(Arc::clone(self), bytes)
    }
}

struct GuardedBytes<T> {
    bytes: Bytes,
    _share: T,
}

impl<T> AsRef<[u8]> for GuardedBytes<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Keeps `share` until the last part of `bytes` has been dropped.
pub fn attach_guard<T: Send + 'static>(share: T, bytes: Bytes) -> Bytes {
    Bytes::from_owner(GuardedBytes { bytes, _share: share })
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.budget.release(&self.namespace_bytes, self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sole_namespace() -> BudgetUser {
        BudgetUser { held_bytes: Arc::default(), has_neighbours: false }
    }

    #[test]
    fn namespace_may_reserve_only_as_much_as_it_leaves_free() {
        let budget = Arc::new(Budget::new(1_200));
        let [greedy, other, late] = [(); 3].map(|()| BudgetUser { held_bytes: Arc::default(), has_neighbours: true });
        let fill = |by: &BudgetUser| std::iter::from_fn(|| budget.try_acquire(by, 1)).collect::<Vec<_>>();
        let first = fill(&greedy);
        assert_eq!(first.len(), 600);
        let second = fill(&other);
        assert_eq!(second.len(), 300);
        let whole = budget.try_acquire(&late, usize::MAX);
        assert!(whole.is_none() && budget.try_acquire(&late, 100).is_some(), "there is room for who comes now");
        assert!(budget.try_acquire(&greedy, 1).is_none());
        drop((first, second));
        let whole = budget.try_acquire(&late, usize::MAX).unwrap();
        assert_eq!((whole.bytes, budget.used_bytes()), (600, 600));
        drop(whole);
        assert_eq!([&greedy, &other, &late].map(|by| by.held_bytes.load(Ordering::Relaxed)), [0; 3]);
    }

    #[tokio::test]
    async fn waiter_proceeds_when_bytes_are_released() {
        let budget = Arc::new(Budget::new(100));
        let all = budget.try_acquire(&sole_namespace(), 100).unwrap();
        let by = sole_namespace();
        let mut waiting = std::pin::pin!(budget.acquire(&by, 50));
        assert!(futures_util::poll!(&mut waiting).is_pending());
        drop(all);
        assert_eq!(waiting.await.bytes, 50);
        assert_eq!((budget.used_bytes(), budget.waiting.load(Ordering::Relaxed)), (0, 0));
    }

    #[test]
    fn lower_priorities_leave_room_for_higher_ones() {
        let (budget, by) = (Arc::new(Budget::new(800)), sole_namespace());
        let fill = |priority| Vec::from_iter(std::iter::from_fn(|| budget.try_acquire_as(priority, &by, 1)));
        let held = [Priority::Bulk, Priority::Ordinary, Priority::Write, Priority::Essential].map(fill);
        assert_eq!(held.each_ref().map(Vec::len), [800, 100, 100, 100]);
    }

    #[test]
    fn request_over_budget_is_rejected_until_bytes_are_released() {
        let budget = Arc::new(Budget::new(100));
        let first = budget.try_acquire(&sole_namespace(), 60).unwrap();
        assert!(budget.try_acquire(&sole_namespace(), 41).is_none());
        let second = budget.try_acquire(&sole_namespace(), 40).unwrap();
        assert!(budget.try_acquire(&sole_namespace(), 0).is_none(), "nothing is free of charge");
        drop(first);
        let third = budget.try_acquire(&sole_namespace(), 60).unwrap();
        drop((second, third));
        assert_eq!(budget.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn oversized_request_is_admitted_only_when_budget_is_unused() {
        let budget = Arc::new(Budget::new(100));
        let small = budget.try_acquire(&sole_namespace(), 1).unwrap();
        assert!(budget.try_acquire(&sole_namespace(), usize::MAX).is_none());
        drop(small);
        let all = budget.try_acquire(&sole_namespace(), usize::MAX).unwrap();
        assert!(budget.try_acquire(&sole_namespace(), 1).is_none());
        drop(all);
        assert!(budget.try_acquire(&sole_namespace(), 100).is_some());
    }

    #[test]
    fn resize_keeps_reservations_and_applies_immediately() {
        let budget = Arc::new(Budget::new(100));
        let held = budget.try_acquire(&sole_namespace(), 80).unwrap();
        budget.resize(50);
        assert!(budget.try_acquire(&sole_namespace(), 1).is_none());
        budget.resize(200);
        let more = budget.try_acquire(&sole_namespace(), 120).unwrap();
        budget.resize(50);
        drop((held, more));
        assert!(budget.try_acquire(&sole_namespace(), 50).is_some());
    }

    #[test]
    fn forced_reservation_may_exceed_limit_and_blocks_others() {
        let budget = Arc::new(Budget::new(100));
        let mut write = budget.try_acquire(&sole_namespace(), 10).unwrap();
        write.grow_to(5);
        assert_eq!(write.bytes, 10);
        write.grow_to(150);
        assert!(budget.try_acquire(&sole_namespace(), 1).is_none());
        drop(write.split(100));
        assert_eq!(budget.used.load(Ordering::Relaxed), 50);
        let other = budget.force_acquire(&sole_namespace(), 70);
        assert!(budget.try_acquire(&sole_namespace(), 1).is_none());
        drop((write, other));
        assert_eq!(budget.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn extension_over_limit_is_rejected_unless_it_is_the_only_reservation() {
        let budget = Arc::new(Budget::new(100));
        let (mut first, second) =
            (budget.try_acquire(&sole_namespace(), 60).unwrap(), budget.try_acquire(&sole_namespace(), 30).unwrap());
        assert!(!budget.try_extend(&mut first, false, 11) && budget.try_extend(&mut first, false, 10));
        assert_eq!((first.bytes, budget.used.load(Ordering::Relaxed)), (70, 100));
        drop(second);
        assert!(budget.try_extend(&mut first, false, 1000) && budget.try_extend(&mut first, false, 1000));
        drop(first);
        assert_eq!(budget.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn reservation_lasts_until_last_slice_of_its_bytes_is_dropped() {
        let budget = Arc::new(Budget::new(100));
        let taken = || budget.used.load(Ordering::Relaxed);
        let mut share = budget.try_acquire(&sole_namespace(), 60).unwrap();
        let mut bytes = share.split(40).attach_to(Bytes::from_static(b"an answer"));
        drop(share);
        let rest = bytes.split_off(3);
        drop(bytes);
        assert_eq!((&rest[..], taken()), (&b"answer"[..], 40));
        drop(rest);
        assert_eq!(taken(), 0);

        let share = Arc::new(budget.try_acquire(&sole_namespace(), 30).unwrap());
        let pages = [share.attach_to_chunk(Bytes::from_static(b"1")), share.attach_to_chunk(Bytes::from_static(b"2"))];
        drop(share);
        assert_eq!(taken(), 30, "several count once");
        drop(pages);
        assert_eq!(taken(), 0);
    }
}
