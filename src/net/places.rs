//! The connection slots ("places") of one port. Decides which idle connection to evict for a new one, and which
//! requests are over the limit.
//!
//! Invariants: a connection with a request in flight keeps its slot; busy connections are capped so that a new one can
//! get in, and capped per address so that other clients can work; a new connection examines a bounded number of others.
//! It must not know what the requests are.

use super::connection::Activity;
use super::share::{Address, Port, Share};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

/// One slot in this many is reserved for new connections, and another for addresses other than the busiest.
const PARTS: usize = 16;
/// The number of connections sampled, evenly spread, to pick one to evict. This takes a few microseconds.
const LOOKS: usize = 1_024;
/// Evictions per new connection. More than one, to make up for arrivals that found nothing to evict.
const GO_AT_ONCE: usize = 2;

/// The connection slots of one port.
#[derive(Debug)]
pub(super) struct Places {
    most: usize,
    free: Arc<Semaphore>,
    port: Arc<Port>,
    table: Mutex<Table>,
    /// A warning that slots ran out has been logged. Cleared once fewer than half are in use.
    told: AtomicBool,
}

#[derive(Debug, Default)]
struct Table {
    taken: Vec<Option<Occupant>>,
    vacant: Vec<usize>,
    addresses: HashMap<IpAddr, Arc<Address>>,
    /// The number of connections that have not been asked to close.
    staying: usize,
    looked: usize,
}

#[derive(Debug)]
struct Occupant {
    client: IpAddr,
    address: Arc<Address>,
    activity: Arc<Activity>,
    leave: CancellationToken,
    stays: bool,
}

/// Holds a connection's slot until dropped.
#[derive(Debug)]
pub(super) struct Place {
    places: Arc<Places>,
    number: usize,
    _counted: OwnedSemaphorePermit,
    pub(super) activity: Arc<Activity>,
    /// Cancelled when the connection should close.
    pub(super) leave: CancellationToken,
}

impl Places {
    pub(super) fn new(most: usize) -> Arc<Self> {
        let part = (most / PARTS).max(1);
        let at_work_max = most.saturating_sub(part).max(1);
        let port = Port { at_work_max, at_work_of_one_max: at_work_max.saturating_sub(part).max(1), ..Port::default() };
        let (free, table) = (Arc::new(Semaphore::new(most)), Mutex::default());
        Arc::new(Self { most, free, port: Arc::new(port), table, told: AtomicBool::new(false) })
    }

    /// Takes a slot for a connection that closes on `stop`. If needed, evicts an idle connection and waits for it to
    /// close. Returns `None` if no slot became free in time.
    pub(super) async fn take(
        self: &Arc<Self>,
        client: IpAddr,
        stop: &CancellationToken,
        within: Duration,
    ) -> Option<Place> {
        self.make_room();
        let counted = tokio::time::timeout(within, Arc::clone(&self.free).acquire_owned()).await.ok()?.ok()?;
        self.port.arrivals.fetch_add(1, Relaxed);
        let mut table = self.table.lock();
        let address = Arc::clone(table.addresses.entry(client).or_default());
        let share = Share { port: Arc::clone(&self.port), address: Arc::clone(&address) };
        let (activity, leave) = (Arc::new(Activity::new(share)), stop.child_token());
        let occupant = Occupant { client, address, activity: Arc::clone(&activity), leave: leave.clone(), stays: true };
        let number = table.seat(occupant);
        Some(Place { places: Arc::clone(self), number, _counted: counted, activity, leave })
    }

    fn make_room(&self) {
        let mut table = self.table.lock();
        for _ in 0..GO_AT_ONCE {
            if table.staying < self.port.at_work_max {
                return;
            }
            let Some(other) = table.who_can_go() else { return };
            other.stays = false;
            other.leave.cancel();
            let (address, held) = (other.client, other.address.open.load(Relaxed));
            table.staying -= 1;
            self.tell("idle ones are closed for new ones", address, held);
        }
    }

    /// Logs a warning once, and not again until enough slots have been freed.
    fn tell(&self, what_happens: &str, address: IpAddr, held: usize) {
        if !self.told.swap(true, Relaxed) {
            tracing::warn!(
                most = self.most,
                %address,
                held,
                "connection limit reached: {what_happens}; check whether a client at this address leaks connections"
            );
        }
    }

    /// Waits until all slots are free.
    pub(super) async fn are_free(&self) {
        let all = u32::try_from(self.most).unwrap_or(u32::MAX);
        // This cannot fail, because the semaphore is never closed.
        drop(self.free.acquire_many(all).await);
    }
}

impl Table {
    fn seat(&mut self, occupant: Occupant) -> usize {
        self.staying += 1;
        occupant.address.open.fetch_add(1, Relaxed);
        if let Some(number) = self.vacant.pop() {
            self.taken[number] = Some(occupant);
            return number;
        }
        self.taken.push(Some(occupant));
        self.taken.len() - 1
    }

    /// Picks an idle connection to evict from a sample: the longest idle one of the address with the most connections.
    fn who_can_go(&mut self) -> Option<&mut Occupant> {
        let step = self.taken.len().div_ceil(LOOKS).max(1);
        self.looked = (self.looked + 1) % step;
        let seen = self.taken.iter_mut().skip(self.looked).step_by(step).flatten();
        let can_go = seen.filter(|other| other.stays && other.activity.is_idle());
        can_go.max_by_key(|other| (other.address.open.load(Relaxed), Reverse(other.activity.idle_since())))
    }

    fn leave(&mut self, number: usize) {
        let Some(occupant) = self.taken[number].take() else { return };
        self.vacant.push(number);
        self.staying -= usize::from(occupant.stays);
        if occupant.address.open.fetch_sub(1, Relaxed) == 1 {
            self.addresses.remove(&occupant.client);
        }
    }
}

impl Place {
    /// Logs that a request on this connection was over the limit.
    pub(super) fn tell_crowded(&self, client: IpAddr) {
        if self.places.told.load(Relaxed) {
            return;
        }
        let held = self.places.table.lock().addresses.get(&client).map_or(0, |address| address.open.load(Relaxed));
        self.places.tell("busy ones stay open, and requests on new ones are rejected", client, held);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut table = self.places.table.lock();
        table.leave(self.number);
        if table.staying < self.places.most / 2 {
            self.places.told.store(false, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_millis(1);

    fn address(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    struct Port16(Arc<Places>, CancellationToken);

    impl Port16 {
        fn new() -> Self {
            Self(Places::new(16), CancellationToken::new())
        }

        async fn take(&self, from: u8) -> Option<Place> {
            self.0.take(address(from), &self.1, SOON).await
        }

        async fn take_many(&self, from: u8, count: usize) -> Vec<Place> {
            let mut taken = Vec::new();
            for _ in 0..count {
                taken.push(self.take(from).await.unwrap());
            }
            taken
        }
    }

    fn gone(places: &[Place]) -> Vec<usize> {
        (0..places.len()).filter(|at| places[*at].leave.is_cancelled()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn who_has_been_idle_for_longest_goes_and_who_works_stays() {
        let port = Port16::new();
        let held = port.take_many(1, 15).await;
        let watch = held[0].activity.begin_request();
        drop(held[1].activity.begin_request());
        assert_eq!(gone(&held), [0; 0]);
        let newcomer = port.take(1).await.unwrap();
        assert_eq!(gone(&held), [2], "one works, and one has just worked");
        assert!(port.take(1).await.is_none(), "until somebody has really gone there is no more");
        drop((watch, newcomer));
    }

    #[tokio::test(start_paused = true)]
    async fn the_address_that_holds_most_makes_room() {
        let port = Port16::new();
        let bystander = port.take(2).await.unwrap();
        let held = port.take_many(1, 14).await;
        let newcomer = port.take(3).await.unwrap();
        assert!(!bystander.leave.is_cancelled());
        assert_eq!(gone(&held), [0]);
        drop(newcomer);
    }

    #[tokio::test(start_paused = true)]
    async fn connections_at_work_leave_places_for_others_and_for_newcomers() {
        let port = Port16::new();
        let mut held = port.take_many(1, 15).await;
        let work: Vec<_> = held.iter().map(|place| place.activity.begin_request()).collect();
        let has_place: Vec<_> = held.iter().map(|place| place.activity.has_place()).collect();
        assert_eq!(has_place.iter().filter(|has| **has).count(), 14, "the last is for another address");
        assert!(!has_place[14]);
        drop(work);
        held.truncate(14);
        let work: Vec<_> = held.iter().map(|place| place.activity.begin_request()).collect();
        let other = port.take(2).await.unwrap();
        let other_work = other.activity.begin_request();
        assert!(other.activity.has_place());
        let another = port.take(3).await.unwrap();
        let another_work = another.activity.begin_request();
        assert!(!another.activity.has_place(), "it got in, for what does not last");
        drop((work, other_work));
        assert!(!another.activity.has_place(), "as long as it is at it");
        drop(another_work);
        drop(another.activity.begin_request());
        assert!(another.activity.has_place());
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_left_of_who_has_gone() {
        let port = Port16::new();
        drop(port.take_many(1, 16).await);
        port.0.are_free().await;
        let table = port.0.table.lock();
        assert_eq!((table.staying, table.addresses.len(), table.vacant.len()), (0, 0, 16));
        assert_eq!(port.0.port.at_work.load(Relaxed), 0);
    }
}
