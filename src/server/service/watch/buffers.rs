//! The budget for what watches have read, and their clients have not taken yet.
//!
//! Invariants: a client that keeps up gets small events whatever the others hold; a client is cut off only if another
//! waits for the memory that it has held for a while, or if its loan is recalled. This module must not know what is
//! sent, or how a client is cut off.

use crate::admission::{Budget, BudgetUser};
use crate::{Admission, Watches};
use parking_lot::Mutex;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tenure_model::limits::SMALL_MESSAGE_BYTES_MAX;
use tenure_model::limits::memory_shares::MemoryShares;
use tenure_model::{Failure, Why};

/// How long a watch waits for buffer space before it ends.
const BUFFER_WAIT: Duration = Duration::from_secs(10);
/// A client that has held a buffer for this long without taking any counts as stalled.
const STALL_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(crate) struct WatchBuffers {
    budget: Arc<Budget>,
    clients: Mutex<Clients>,
}

#[derive(Debug, Default)]
struct Clients {
    all: Vec<Weak<WatchClient>>,
    /// When they were last checked for stalls.
    checked_at: Duration,
}

/// The client of one stream, which may carry many watches.
pub struct WatchClient {
    /// The number of its buffers that count against the budget, and how many such it has finished so far.
    held: AtomicU64,
    finished: AtomicU64,
    /// The value of `finished` at the last check for stalls, if it held a buffer then.
    finished_at_check: Mutex<Option<u64>>,
    /// The bytes of its small buffers that the budget had no room for.
    uncounted_bytes: AtomicUsize,
    /// Whether the stream was opened beyond the guaranteed share of long requests.
    is_on_loan: AtomicBool,
    cut_off: Box<dyn Fn() + Send + Sync>,
}

/// Room for one message. Keep it until the message has been written.
#[derive(Debug)]
pub struct WatchBuffer {
    /// `None` if it does not count against the budget.
    admission: Option<Admission>,
    bytes: usize,
    client: Arc<WatchClient>,
}

impl Default for WatchBuffers {
    fn default() -> Self {
        let budget = Arc::new(Budget::new(MemoryShares::default().watch_buffer_bytes));
        Self { budget, clients: Mutex::default() }
    }
}

impl WatchBuffers {
    pub(crate) fn resize(&self, bytes: u64) {
        self.budget.resize(bytes);
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.budget.used_bytes()
    }

    /// Cuts off up to `count_max` of the streams that use borrowed memory, the newest first. Returns how many.
    /// They stay marked, because a stream whose response has not begun can only be cut off by a later call.
    pub(crate) fn cut_off_borrowers(&self, count_max: usize) -> u64 {
        let (clients, mut count) = (self.clients.lock(), 0);
        let newest_first = clients.all.iter().rev().filter_map(Weak::upgrade);
        for client in newest_first.filter(|client| client.is_on_loan.load(Relaxed)).take(count_max) {
            (client.cut_off)();
            count += 1;
        }
        count
    }

    /// Returns how many it has cut off.
    fn cut_off_stalled_clients(&self, now: Duration) -> u64 {
        let (mut clients, mut count) = (self.clients.lock(), 0);
        if now < clients.checked_at + STALL_TIME {
            return 0;
        }
        clients.checked_at = now;
        for client in clients.all.iter().filter_map(Weak::upgrade) {
            let (has_buffer, finished) = (client.held.load(Relaxed) > 0, client.finished.load(Relaxed));
            let is_stalled = has_buffer && *client.finished_at_check.lock() == Some(finished);
            *client.finished_at_check.lock() = has_buffer.then_some(finished);
            if is_stalled {
                (client.cut_off)();
                count += 1;
            }
        }
        count
    }
}

impl WatchClient {
    pub(super) fn new(cut_off: impl Fn() + Send + Sync + 'static) -> Arc<Self> {
        let (held, finished, finished_at_check, uncounted_bytes, is_on_loan) = Default::default();
        Arc::new(Self { held, finished, finished_at_check, uncounted_bytes, is_on_loan, cut_off: Box::new(cut_off) })
    }

    fn hold(self: &Arc<Self>, admission: Admission, bytes: usize) -> WatchBuffer {
        self.held.fetch_add(1, Relaxed);
        WatchBuffer { admission: Some(admission), bytes, client: Arc::clone(self) }
    }

    fn try_hold_uncounted(self: &Arc<Self>, bytes: usize) -> Option<WatchBuffer> {
        let fits = |held: usize| held.checked_add(bytes).filter(|sum| *sum <= SMALL_MESSAGE_BYTES_MAX);
        self.uncounted_bytes.try_update(Relaxed, Relaxed, fits).ok()?;
        Some(WatchBuffer { admission: None, bytes, client: Arc::clone(self) })
    }
}

impl fmt::Debug for WatchClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WatchClient").field("held", &self.held).finish_non_exhaustive()
    }
}

impl WatchBuffer {
    pub(super) fn has_room_for(&self, bytes: usize) -> bool {
        bytes <= self.bytes
    }

    /// Counts the message's size once it is encoded, even beyond the limit.
    pub fn grow_to(&mut self, bytes: usize) {
        self.admission.iter_mut().for_each(|admission| admission.grow_to(bytes));
    }
}

impl Drop for WatchBuffer {
    fn drop(&mut self) {
        if self.admission.is_some() {
            self.client.finished.fetch_add(1, Relaxed);
            self.client.held.fetch_sub(1, Relaxed);
        } else {
            self.client.uncounted_bytes.fetch_sub(self.bytes, Relaxed);
        }
    }
}

impl Watches<'_> {
    /// Registers the client of a stream. `cut_off` is called if it stalls while others need its buffers, or if its
    /// loan is recalled, and should close its connection.
    pub fn register_client(self, cut_off: impl Fn() + Send + Sync + 'static) -> Arc<WatchClient> {
        let (client, all) = (WatchClient::new(cut_off), &mut self.state.clients.lock().all);
        client.is_on_loan.store(self.service.memory().count_borrowed_long_requests() > 0, Relaxed);
        if all.len() == all.capacity() {
            all.retain(|client| client.strong_count() > 0);
            // Growing now keeps the next sweep as far away as this one was long.
            all.reserve(all.len());
        }
        all.push(Arc::downgrade(&client));
        client
    }

    fn budget_user(self) -> BudgetUser {
        let held_bytes = Arc::clone(&self.core.namespace.share.watch_buffer_bytes);
        BudgetUser { held_bytes, has_neighbours: self.core.has_other_namespaces() }
    }

    pub(super) fn try_take_buffer(self, client: &Arc<WatchClient>, bytes: usize) -> Option<WatchBuffer> {
        match self.state.budget.try_acquire(&self.budget_user(), bytes) {
            Some(admission) => Some(client.hold(admission, bytes)),
            None => client.try_hold_uncounted(bytes),
        }
    }

    pub(super) async fn wait_for_buffer(self, client: &Arc<WatchClient>, bytes: usize) -> Result<WatchBuffer, Failure> {
        let wait_in_line = async {
            let _first = self.core.namespace.share.buffer_wait_lock.lock().await;
            client.hold(self.state.budget.acquire(&self.budget_user(), bytes).await, bytes)
        };
        let make_room = async {
            loop {
                let cut_off = self.state.cut_off_stalled_clients(self.core.parts().clock.monotonic());
                self.core.parts().metrics.admission_refused.inc_by(cut_off);
                tokio::time::sleep(POLL_INTERVAL).await;
                if let Some(buffer) = client.try_hold_uncounted(bytes) {
                    return buffer;
                }
            }
        };
        tokio::select! {
            biased;
            buffer = wait_in_line => Ok(buffer),
            buffer = make_room => Ok(buffer),
            () = tokio::time::sleep(BUFFER_WAIT) => {
                self.core.parts().metrics.admission_refused.inc();
                Err(Failure::not_proposed(Why::Overloaded))
            }
            () = self.core.shutdown_token().cancelled() => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_that_takes_nothing_between_two_checks_is_cut_off() {
        let (buffers, cut) = (WatchBuffers::default(), Arc::new(Mutex::new(Vec::new())));
        let [stalled, slow, idle] = ["stalled", "slow", "idle"].map(|name| {
            let cut = Arc::clone(&cut);
            let client = WatchClient::new(move || cut.lock().push(name));
            buffers.clients.lock().all.push(Arc::downgrade(&client));
            client
        });
        let hold = |client: &Arc<WatchClient>| client.hold(buffers.budget.force_acquire(&BudgetUser::default(), 9), 9);
        let (_kept, first, _second, _small) = (hold(&stalled), hold(&slow), hold(&slow), idle.try_hold_uncounted(9));
        buffers.cut_off_stalled_clients(STALL_TIME);
        buffers.cut_off_stalled_clients(STALL_TIME + POLL_INTERVAL);
        assert!(cut.lock().is_empty());
        drop(first);
        buffers.cut_off_stalled_clients(2 * STALL_TIME);
        assert_eq!(*cut.lock(), ["stalled"]);
    }

    #[test]
    fn client_holds_only_a_few_kib_outside_the_budget() {
        let client = WatchClient::new(|| {});
        let first = client.try_hold_uncounted(SMALL_MESSAGE_BYTES_MAX).unwrap();
        assert!(client.try_hold_uncounted(1).is_none());
        drop(first);
        assert!(client.try_hold_uncounted(1).is_some());
    }
}
