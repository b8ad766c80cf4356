//! The connection slots ("places") of one port. Decides which idle connection to evict for a new one, and which
//! requests are over the limit.
//!
//! Invariants: a connection with a request in flight keeps its slot; busy connections are capped so that a new one can
//! get in, and capped per address so that other clients can work; a new connection examines a bounded number of others.
//! It must not know what the requests are.

use super::connection::Activity;
use super::counters::{AddressCounters, Counters, PortCounters, PortShare};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

/// The number of connections sampled, evenly spread, to pick one to evict. This takes a few microseconds.
const EVICTION_SAMPLE_SIZE: usize = 1_024;
/// Evictions per new connection. More than one, to make up for arrivals that found nothing to evict.
const EVICTIONS_PER_ARRIVAL: usize = 2;

/// The connection slots of one port.
#[derive(Debug)]
pub(super) struct Slots {
    /// The most slots that there may be, however much memory is spare.
    capacity_max: usize,
    free: Arc<Semaphore>,
    port: Arc<PortCounters>,
    table: Mutex<Table>,
    /// A warning that slots ran out has been logged. Cleared once fewer than half are in use.
    has_warned: AtomicBool,
}

#[derive(Debug, Default)]
struct Table {
    taken: Vec<Option<Occupant>>,
    vacant: Vec<usize>,
    addresses: HashMap<IpAddr, Arc<AddressCounters>>,
    /// The number of connections that have not been asked to close.
    retained: usize,
    sample_offset: usize,
}

#[derive(Debug)]
struct Occupant {
    client: IpAddr,
    address: Arc<AddressCounters>,
    activity: Arc<Activity>,
    close: CancellationToken,
    is_retained: bool,
}

/// Holds a connection's slot until dropped.
#[derive(Debug)]
pub(super) struct Slot {
    slots: Arc<Slots>,
    index: usize,
    _permit: OwnedSemaphorePermit,
    pub(super) activity: Arc<Activity>,
    /// Cancelled when the connection should close.
    pub(super) close: CancellationToken,
}

impl Slots {
    pub(super) fn new(capacity_max: usize, share: PortShare) -> Arc<Self> {
        let (free, port) = (Arc::new(Semaphore::new(0)), Arc::new(PortCounters { share, ..PortCounters::default() }));
        Arc::new(Self { capacity_max, free, port, table: Mutex::default(), has_warned: AtomicBool::new(false) })
    }

    fn capacity(&self) -> usize {
        self.port.capacity.load(Relaxed)
    }

    /// Follows the port's share. Slots are given up only as far as that leaves a reserve for new connections.
    fn resize(&self) {
        let (table, PortShare { connections, extra, .. }) = (self.table.lock(), &self.port.share);
        let wanted = connections.saturating_add(extra.load(Relaxed)).min(self.capacity_max);
        if let Some(added) = wanted.checked_sub(self.capacity()) {
            self.free.add_permits(added);
            self.port.capacity.store(wanted, Relaxed);
        } else if table.retained < self.port.busy_max() {
            let removed =
                self.free.forget_permits((self.capacity() - wanted).min(self.port.busy_max() - table.retained));
            self.port.capacity.fetch_sub(removed, Relaxed);
        }
    }

    /// Takes a slot for a connection that closes on `stop`. If needed, evicts an idle connection and waits for it to
    /// close. Returns `None` if no slot became free in time.
    pub(super) async fn acquire(
        self: &Arc<Self>,
        client: IpAddr,
        stop: &CancellationToken,
        within: Duration,
    ) -> Option<Slot> {
        self.resize();
        self.evict_idle();
        let counted = tokio::time::timeout(within, Arc::clone(&self.free).acquire_owned()).await;
        let counted = counted.inspect_err(|_| self.port.share.overload.record_refusal()).ok()?.ok()?;
        self.port.arrivals.fetch_add(1, Relaxed);
        let mut table = self.table.lock();
        let address = Arc::clone(table.addresses.entry(client).or_default());
        let share = Counters { port: Arc::clone(&self.port), address: Arc::clone(&address) };
        let (activity, leave) = (Arc::new(Activity::new(share)), stop.child_token());
        let occupant =
            Occupant { client, address, activity: Arc::clone(&activity), close: leave.clone(), is_retained: true };
        let number = table.insert(occupant);
        Some(Slot { slots: Arc::clone(self), index: number, _permit: counted, activity, close: leave })
    }

    fn evict_idle(&self) {
        let mut table = self.table.lock();
        for _ in 0..EVICTIONS_PER_ARRIVAL {
            if table.retained < self.port.busy_max() {
                return;
            }
            let Some(other) = table.pick_eviction_victim() else { return };
            other.is_retained = false;
            other.close.cancel();
            let (address, held) = (other.client, other.address.open.load(Relaxed));
            table.retained -= 1;
            self.warn_full_once("idle ones are closed for new ones", address, held);
        }
    }

    /// Logs a warning once, and not again until enough slots have been freed.
    fn warn_full_once(&self, what_happens: &str, address: IpAddr, held: usize) {
        if !self.has_warned.swap(true, Relaxed) {
            tracing::warn!(
                most = self.capacity(),
                %address,
                held,
                "connection limit reached: {what_happens}; check whether a client at this address leaks connections"
            );
        }
    }

    /// Waits until all slots are free.
    pub(super) async fn wait_until_all_free(&self) {
        let all = u32::try_from(self.capacity()).unwrap_or(u32::MAX);
        // This cannot fail, because the semaphore is never closed.
        drop(self.free.acquire_many(all).await);
    }
}

impl Table {
    fn insert(&mut self, occupant: Occupant) -> usize {
        self.retained += 1;
        occupant.address.open.fetch_add(1, Relaxed);
        if let Some(number) = self.vacant.pop() {
            self.taken[number] = Some(occupant);
            return number;
        }
        self.taken.push(Some(occupant));
        self.taken.len() - 1
    }

    /// Picks an idle connection to evict from a sample: the longest idle one of the address with the most connections.
    fn pick_eviction_victim(&mut self) -> Option<&mut Occupant> {
        let step = self.taken.len().div_ceil(EVICTION_SAMPLE_SIZE).max(1);
        self.sample_offset = (self.sample_offset + 1) % step;
        let seen = self.taken.iter_mut().skip(self.sample_offset).step_by(step).flatten();
        let can_go = seen.filter(|other| other.is_retained && other.activity.is_idle());
        can_go.max_by_key(|other| (other.address.open.load(Relaxed), Reverse(other.activity.idle_since())))
    }

    fn remove(&mut self, number: usize) {
        let Some(occupant) = self.taken[number].take() else { return };
        self.vacant.push(number);
        self.retained -= usize::from(occupant.is_retained);
        if occupant.address.open.fetch_sub(1, Relaxed) == 1 {
            self.addresses.remove(&occupant.client);
        }
    }
}

impl Slot {
    /// Logs that a request on this connection was over the limit.
    pub(super) fn warn_over_limit(&self, client: IpAddr) {
        if self.slots.has_warned.load(Relaxed) {
            return;
        }
        let held = self.slots.table.lock().addresses.get(&client).map_or(0, |address| address.open.load(Relaxed));
        self.slots.warn_full_once("busy ones stay open, and requests on new ones are rejected", client, held);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut table = self.slots.table.lock();
        table.remove(self.index);
        if table.retained < self.slots.capacity() / 2 {
            self.slots.has_warned.store(false, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counters::Load;

    const SHORT_WAIT: Duration = Duration::from_millis(1);

    fn client_address(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    struct TestPort(Arc<Slots>, CancellationToken);

    impl TestPort {
        fn new() -> Self {
            Self(Slots::new(16, PortShare::default()), CancellationToken::new())
        }

        async fn acquire_slot(&self, from: u8) -> Option<Slot> {
            self.0.acquire(client_address(from), &self.1, SHORT_WAIT).await
        }

        async fn acquire_slots(&self, from: u8, count: usize) -> Vec<Slot> {
            let mut taken = Vec::new();
            for _ in 0..count {
                taken.push(self.acquire_slot(from).await.unwrap());
            }
            taken
        }
    }

    fn list_evicted(places: &[Slot]) -> Vec<usize> {
        (0..places.len()).filter(|at| places[*at].close.is_cancelled()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn longest_idle_connection_is_evicted_and_busy_ones_stay() {
        let port = TestPort::new();
        let held = port.acquire_slots(1, 15).await;
        let watch = held[0].activity.begin_request();
        drop(held[1].activity.begin_request());
        assert_eq!(list_evicted(&held), [0; 0]);
        let newcomer = port.acquire_slot(1).await.unwrap();
        assert_eq!(list_evicted(&held), [2], "one works, and one has just worked");
        assert!(port.acquire_slot(1).await.is_none(), "until somebody has really gone there is no more");
        drop((watch, newcomer));
    }

    #[tokio::test(start_paused = true)]
    async fn eviction_picks_the_address_with_most_connections() {
        let port = TestPort::new();
        let bystander = port.acquire_slot(2).await.unwrap();
        let held = port.acquire_slots(1, 14).await;
        let newcomer = port.acquire_slot(3).await.unwrap();
        assert!(!bystander.close.is_cancelled());
        assert_eq!(list_evicted(&held), [0]);
        drop(newcomer);
    }

    #[tokio::test(start_paused = true)]
    async fn busy_connections_are_capped_per_address_and_per_port() {
        let port = TestPort::new();
        let mut held = port.acquire_slots(1, 15).await;
        let work: Vec<_> = held.iter().map(|place| place.activity.begin_request()).collect();
        let has_place: Vec<_> = work.iter().map(|request| request.load == Load::HasRoom).collect();
        assert_eq!(has_place.iter().filter(|has| **has).count(), 14, "the last is for another address");
        assert!(!has_place[14]);
        drop(work);
        held.truncate(14);
        let work: Vec<_> = held.iter().map(|place| place.activity.begin_request()).collect();
        let other = port.acquire_slot(2).await.unwrap();
        let other_work = other.activity.begin_request();
        assert_eq!(other_work.load, Load::HasRoom);
        let another = port.acquire_slot(3).await.unwrap();
        let another_work = another.activity.begin_request();
        assert_eq!(another_work.load, Load::Full, "it got in, for what does not last");
        assert_eq!(another.activity.begin_request().load, Load::Full);
        drop((work, other_work));
        assert_eq!(another.activity.begin_request().load, Load::HasRoom);
    }

    #[tokio::test(start_paused = true)]
    async fn slots_follow_the_spare_memory_and_keep_a_reserve_for_essential_requests() {
        let share = PortShare { connections: 32, ..PortShare::default() };
        let port = TestPort(Slots::new(64, share.clone()), CancellationToken::new());
        let mut held = Vec::new();
        let mut begin_request = async || {
            let slot = port.acquire_slot(1).await.unwrap();
            let request = slot.activity.begin_request();
            let load = request.load;
            held.push((slot, request));
            load
        };
        for _ in 0..28 {
            assert_eq!(begin_request().await, Load::HasRoom);
        }
        assert_eq!([begin_request().await, begin_request().await], [Load::OnReserve, Load::Full]);
        share.extra.store(1_000, Relaxed);
        assert_eq!((begin_request().await, port.0.capacity()), (Load::HasRoom, 64));
        held.clear();
        share.extra.store(0, Relaxed);
        port.acquire_slot(1).await.unwrap();
        assert_eq!(port.0.capacity(), 32);
    }

    #[tokio::test(start_paused = true)]
    async fn dropped_slots_leave_no_state_behind() {
        let port = TestPort::new();
        drop(port.acquire_slots(1, 16).await);
        port.0.wait_until_all_free().await;
        let table = port.0.table.lock();
        assert_eq!((table.retained, table.addresses.len(), table.vacant.len()), (0, 0, 16));
        assert_eq!(port.0.port.busy.load(Relaxed), 0);
    }
}
