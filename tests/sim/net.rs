//! The simulated network between members and clients: one queue of messages (parcels), ordered by arrival time.
//!
//! Calls and streams between members behave like real connections: a message arrives once, and in order within a
//! stream, or the connection breaks. Calls can overtake each other. Only calls on the control lane may be duplicated. A
//! parcel that hits a cut link is lost, and its connection is reset later or never. A parcel sent before a member
//! restarted never reaches the new process.

use super::rng::Rng;
use super::swarm::RunParameters;
use super::teardown::{DropInOrder, spawn_in_order};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_raft::{Consensus, Groups, Lane, MemberId, Peer, Transport, TransportError};
use tenure_service::Service;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// The network address of all clients.
pub(crate) const CLIENTS: MemberId = 0;
/// A typical timeout of a request.
const HOLD_TIMEOUT: Duration = Duration::from_secs(1);

/// Handles to a running member.
#[derive(Clone)]
pub(crate) struct MemberHandles {
    pub(crate) runtime: Handle,
    pub(crate) consensus: Consensus,
    pub(crate) groups: Groups,
    pub(crate) service: Service,
    pub(crate) generation: u64,
}

type Action = Box<dyn FnOnce() + Send>;

/// Which of a caller's connections fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Firewall {
    All,
    New,
    /// Like `All`, but a new connection is always refused at once, as by a port that nobody listens on.
    Reject,
}

struct NetState {
    now_us: u64,
    rng: Rng,
    swarm: RunParameters,
    /// Parcels in flight, keyed by arrival time and a sequence number that breaks ties.
    in_flight: BTreeMap<(u64, u64), Message>,
    last_sequence: u64,
    cut: BTreeSet<(MemberId, MemberId)>,
    /// By caller and receiver. The receiver's own connections to the caller still work.
    firewalls: BTreeMap<(MemberId, MemberId), Firewall>,
    /// Extra latency between a member and the other members.
    slow_us: BTreeMap<MemberId, u64>,
    /// For each link, the start and end of the period in which its parcels are held.
    held_us: BTreeMap<(MemberId, MemberId), (u64, u64)>,
    members: BTreeMap<MemberId, MemberHandles>,
    is_healed: bool,
    delivered_count: u64,
    event_hash: u32,
}

/// A hash of all events up to a moment: who sent a parcel to whom and when, and what the members told each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    at_us: u64,
    pub(crate) hash: u32,
}

struct Message {
    from: MemberId,
    to: MemberId,
    /// Which process of the member it is addressed to. `None` for clients.
    generation: Option<u64>,
    action: Action,
}

#[derive(Clone)]
pub(crate) struct Net(Arc<Mutex<NetState>>);

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Net")
    }
}

impl Net {
    pub(crate) fn new(swarm: &RunParameters, rng: Rng) -> Self {
        Self(Arc::new(Mutex::new(NetState {
            now_us: 0,
            rng,
            swarm: swarm.clone(),
            in_flight: BTreeMap::new(),
            last_sequence: 0,
            cut: BTreeSet::new(),
            firewalls: BTreeMap::new(),
            slow_us: BTreeMap::new(),
            held_us: BTreeMap::new(),
            members: BTreeMap::new(),
            is_healed: false,
            delivered_count: 0,
            event_hash: 0,
        })))
    }

    pub(crate) fn now_us(&self) -> u64 {
        self.0.lock().now_us
    }

    pub(crate) fn record_event(&self, event: &[u8]) {
        let mut wires = self.0.lock();
        wires.event_hash = crc32c::crc32c_append(wires.event_hash, event);
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        let wires = self.0.lock();
        Fingerprint { at_us: wires.now_us, hash: wires.event_hash }
    }

    pub(crate) fn delivered_count(&self) -> u64 {
        self.0.lock().delivered_count
    }

    pub(crate) fn register_member(&self, id: MemberId, home: MemberHandles) {
        self.0.lock().members.insert(id, home);
    }

    pub(crate) fn unregister_member(&self, id: MemberId) {
        let gone = self.0.lock().members.remove(&id);
        drop(gone);
    }

    pub(crate) fn member_handles(&self, id: MemberId) -> Option<MemberHandles> {
        self.0.lock().members.get(&id).cloned()
    }

    pub(crate) fn running_members(&self) -> Vec<MemberId> {
        self.0.lock().members.keys().copied().collect()
    }

    pub(crate) fn cut_link(&self, from: MemberId, to: MemberId) {
        self.0.lock().cut.insert((from, to));
    }

    pub(crate) fn restore_link(&self, from: MemberId, to: MemberId) {
        self.0.lock().cut.remove(&(from, to));
    }

    pub(crate) fn set_firewall(&self, caller: MemberId, receiver: MemberId, firewall: Option<Firewall>) {
        let firewalls = &mut self.0.lock().firewalls;
        match firewall {
            Some(firewall) => firewalls.insert((caller, receiver), firewall),
            None => firewalls.remove(&(caller, receiver)),
        };
    }

    pub(crate) fn set_extra_latency(&self, to: MemberId, by_us: u64) {
        self.0.lock().slow_us.insert(to, by_us);
    }

    /// Holds the parcels that would arrive during `between_us`, and delivers them after it.
    pub(crate) fn hold_messages(&self, from: MemberId, to: MemberId, between_us: (u64, u64)) {
        self.0.lock().held_us.insert((from, to), between_us);
    }

    /// Returns a running member with extra latency, if there is one.
    pub(crate) fn find_slowed_member(&self) -> Option<MemberId> {
        let wires = self.0.lock();
        let slow = wires.slow_us.iter().filter(|(id, by_us)| **by_us > 0 && wires.members.contains_key(id));
        slow.map(|(id, _)| *id).next()
    }

    /// Returns a member that still believes it leads, although another leads in a later term.
    pub(crate) fn find_deposed_leader(&self) -> Option<MemberId> {
        let wires = self.0.lock();
        let term_of = |home: &MemberHandles| *home.consensus.leader().watch_term().borrow();
        let leaders: Vec<_> = wires.members.iter().filter_map(|(id, home)| Some((term_of(home)?, *id))).collect();
        leaders.iter().min().filter(|_| leaders.len() > 1).map(|(_, id)| *id)
    }

    /// Ends all network faults: from now on nothing is lost, duplicated, cut or slowed.
    pub(crate) fn heal(&self) {
        let mut wires = self.0.lock();
        wires.is_healed = true;
        wires.cut.clear();
        wires.firewalls.clear();
        wires.slow_us.clear();
        wires.held_us.clear();
    }

    /// Advances the time, and delivers the parcels that are due.
    pub(crate) fn deliver_due_messages(&self, now_us: u64) {
        self.0.lock().now_us = now_us;
        loop {
            let parcel = {
                let mut wires = self.0.lock();
                let due = wires.in_flight.first_key_value().map(|(key, _)| *key).filter(|(at, _)| *at <= now_us);
                let Some(parcel) = due.and_then(|key| wires.in_flight.remove(&key)) else { return };
                let there = wires.members.get(&parcel.to).map(|home| home.generation);
                let stale = parcel.generation.is_some() && parcel.generation != there;
                if wires.is_cut(parcel.from, parcel.to) {
                    wires.drop_and_reset_later(parcel);
                    continue;
                }
                wires.delivered_count += 1;
                if stale {
                    // The reset travels back like data, so it does not overtake what the dead process has sent.
                    let at = wires.pick_arrival_us(parcel.to, parcel.from);
                    wires.drop_at(at, parcel.action);
                    continue;
                }
                parcel
            };
            (parcel.action)();
        }
    }

    /// Sends a parcel that runs `action` on arrival, or drops it if the connection is lost. Returns the arrival time,
    /// so that later parcels can be ordered after it.
    fn send(&self, from: MemberId, to: MemberId, after: u64, action: impl FnOnce() + Send + 'static) -> u64 {
        self.record_event([self.now_us(), from, to].map(u64::to_le_bytes).as_flattened());
        let mut wires = self.0.lock();
        let life = wires.members.get(&to).map(|home| home.generation);
        let at = wires.pick_arrival_us(from, to).max(after);
        if to != CLIENTS && life.is_none() {
            wires.drop_at(at, Box::new(action));
            return at;
        }
        let parcel = Message { from, to, generation: life, action: Box::new(action) };
        let lost = wires.should_drop(from, to);
        if lost {
            wires.drop_and_reset_later(parcel);
        } else {
            wires.enqueue(at, parcel);
        }
        at
    }

    fn should_duplicate(&self, lane: Lane) -> bool {
        let mut wires = self.0.lock();
        let often = wires.swarm.duplication_rate;
        lane == Lane::Control && !wires.is_healed && wires.rng.below(10_000) < often
    }

    /// Returns the transport for member `from`.
    pub(crate) fn transport_for(&self, from: MemberId) -> SimTransport {
        SimTransport { net: self.clone(), from, connections: Arc::default() }
    }

    /// Runs `ask` on a member and returns the result to the client. Call it on the clients' runtime.
    pub(crate) async fn call_member<T: Send + 'static>(
        &self,
        to: MemberId,
        patience: Duration,
        ask: impl FnOnce(MemberHandles) -> BoxFuture<'static, T> + Send + 'static,
    ) -> CallOutcome<T> {
        if self.member_handles(to).is_none() {
            tokio::time::sleep(Duration::from_millis(1)).await;
            return CallOutcome::NotSent;
        }
        let (give, take) = oneshot::channel();
        let net = self.clone();
        self.send(CLIENTS, to, 0, move || {
            let Some(home) = net.member_handles(to) else { return };
            let back = net.clone();
            spawn_in_order(&home.runtime.clone(), async move {
                // A real member holds its clients back like this, and refuses them when their timeout has passed.
                let hold = async {
                    while !home.service.settings().has_baseline_level() {
                        tokio::time::sleep(Duration::from_millis(20)).await;
                    }
                };
                let is_served = tokio::time::timeout(HOLD_TIMEOUT, hold).await.is_ok();
                let answer = if is_served { CallOutcome::Response(ask(home).await) } else { CallOutcome::NotSent };
                back.send(to, CLIENTS, 0, move || drop(give.send(answer)));
            });
        });
        match tokio::time::timeout(patience, take).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) | Err(_) => CallOutcome::Lost,
        }
    }
}

/// The network outcome of a client's request.
#[derive(Debug)]
pub(crate) enum CallOutcome<T> {
    Response(T),
    /// It may have reached the member.
    Lost,
    /// The member was down, or has refused it unread.
    NotSent,
}

impl NetState {
    fn is_cut(&self, from: MemberId, to: MemberId) -> bool {
        self.cut.contains(&(from, to))
    }

    fn pick_arrival_us(&mut self, from: MemberId, to: MemberId) -> u64 {
        let (low, high) = self.swarm.delay_us;
        let slow = |id: MemberId| self.slow_us.get(&id).copied().unwrap_or(0);
        let slow_us = if from == CLIENTS || to == CLIENTS { 0 } else { slow(from).max(slow(to)) };
        let at = self.now_us + self.rng.between(low, high) + slow_us;
        match self.held_us.get(&(from, to)) {
            // Release held parcels in order, but 32 times faster than they were sent.
            Some((since, until)) if (*since..*until).contains(&at) => until + (at - since) / 32,
            _ => at,
        }
    }

    fn should_drop(&mut self, from: MemberId, to: MemberId) -> bool {
        let often = match (from, to) {
            (_, CLIENTS) => self.swarm.response_loss_rate,
            (CLIENTS, _) => 0,
            _ => self.swarm.loss_rate,
        };
        !self.is_healed && self.rng.below(10_000) < often
    }

    fn enqueue(&mut self, at: u64, parcel: Message) {
        self.last_sequence += 1;
        self.in_flight.insert((at, self.last_sequence), parcel);
    }

    /// Drops a parcel. Its connection hangs for a while and is then reset.
    fn drop_and_reset_later(&mut self, parcel: Message) {
        let reset_us = self.now_us + self.rng.between(1_000, 1_500_000);
        self.drop_at(reset_us, parcel.action);
    }

    /// Dropping an action is how its sender learns that the connection is gone.
    fn drop_at(&mut self, reset_us: u64, action: Action) {
        self.enqueue(
            reset_us,
            Message { from: CLIENTS, to: CLIENTS, generation: None, action: Box::new(move || drop(action)) },
        );
    }
}

#[derive(Debug, Clone)]
pub(crate) struct SimTransport {
    net: Net,
    from: MemberId,
    connections: Arc<Mutex<Vec<Connection>>>,
}

/// A connection to one process of a member.
#[derive(Debug, PartialEq, Eq)]
struct Connection {
    to: MemberId,
    generation: u64,
    lane: Lane,
}

fn connection_lost_error() -> TransportError {
    TransportError::Failed("the connection was lost".into())
}

impl SimTransport {
    /// Checks whether a connection is open, or can be made. The error is how long the failure takes to notice.
    fn try_connect(&self, to: MemberId, lane: Lane) -> Result<(), Duration> {
        let (mut wires, mut open, from) = (self.net.0.lock(), self.connections.lock(), self.from);
        let generation = wires.members.get(&to).ok_or(Duration::from_millis(1))?.generation;
        let connection = Connection { to, generation, lane };
        let is_open = open.contains(&connection);
        let firewall = wires.firewalls.get(&(from, to)).copied();
        if firewall.is_some_and(|firewall| firewall != Firewall::New || !is_open) {
            open.retain(|other| *other != connection);
            // A firewall may refuse the connection, or drop its packets.
            let is_refused = firewall == Some(Firewall::Reject) || wires.rng.percent_chance(50);
            return Err(Duration::from_millis(if is_refused { 1 } else { 1_200 }));
        }
        // On a cut link, half of the calls use an existing connection that is not yet known to be dead.
        if (wires.is_cut(from, to) || wires.is_cut(to, from)) && wires.rng.percent_chance(50) {
            return Err(Duration::from_millis(wires.rng.between(5, 150)));
        }
        open.extend((!is_open).then_some(connection));
        Ok(())
    }

    fn send_call(&self, to: MemberId, request: Bytes, answer: Option<oneshot::Sender<Result<Bytes, TransportError>>>) {
        let (net, from) = (self.net.clone(), self.from);
        net.record_event(&request);
        self.net.send(from, to, 0, move || {
            let Some(home) = net.member_handles(to) else { return };
            let back = net.clone();
            spawn_in_order(&home.runtime.clone(), async move {
                let answered = home.groups.answer(request).await;
                back.record_event(answered.as_deref().unwrap_or_default());
                if let Some(answer) = answer {
                    back.send(to, from, 0, move || drop(answer.send(answered)));
                }
            });
        });
    }
}

impl Transport for SimTransport {
    fn is_port_closed(&self, peer: Peer) -> BoxFuture<'static, bool> {
        let (mut wires, from, to) = (self.net.0.lock(), self.from, peer.id);
        // A cut link may also refuse connections, so that a leader is taken for dead although it runs.
        let is_closed = !wires.members.contains_key(&to)
            || wires.firewalls.contains_key(&(from, to))
            || (wires.is_cut(from, to) && wires.rng.percent_chance(50));
        let round_trip_us = 2 * (wires.pick_arrival_us(from, to) - wires.now_us);
        Box::pin(async move {
            tokio::time::sleep(Duration::from_micros(round_trip_us)).await;
            is_closed
        })
    }

    fn call(
        &self,
        peer: Peer,
        lane: Lane,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let wire = self.clone();
        Box::pin(async move {
            if let Err(after) = wire.try_connect(peer.id, lane) {
                tokio::time::sleep(after.min(timeout)).await;
                return Err(TransportError::Unreachable(format!("no way to {}", peer.id)));
            }
            let (give, take) = oneshot::channel();
            if wire.net.should_duplicate(lane) {
                wire.send_call(peer.id, request.clone(), None);
            }
            wire.send_call(peer.id, request, Some(give));
            match tokio::time::timeout(timeout, take).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(_)) => Err(connection_lost_error()),
                Err(_) => Err(TransportError::Failed("no answer in time".into())),
            }
        })
    }

    fn stream(
        &self,
        peer: Peer,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, TransportError>>, TransportError>> {
        let wire = self.clone();
        Box::pin(async move {
            if let Err(after) = wire.try_connect(peer.id, lane) {
                tokio::time::sleep(after.min(timeout)).await;
                return Err(TransportError::Unreachable(format!("no way to {}", peer.id)));
            }
            Ok(wire.open_stream(peer.id, lane, requests))
        })
    }
}

impl SimTransport {
    fn open_stream(
        &self,
        to: MemberId,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        let broken = CancellationToken::new();
        let (up, at_peer) = mpsc::unbounded_channel::<Bytes>();
        let (down, at_home) = mpsc::unbounded_channel::<Result<Bytes, TransportError>>();
        let way = StreamDirection::new(&self.net, (self.from, to), &broken);
        let back = StreamDirection::new(&self.net, (to, self.from), &broken);
        let serve = {
            let (net, broken) = (self.net.clone(), broken.clone());
            move || {
                let Some(home) = net.member_handles(to) else { return broken.cancel() };
                spawn_in_order(&home.runtime.clone(), async move {
                    let requests = stream::unfold((at_peer, broken.clone()), |(mut at_peer, broken)| async move {
                        let next = broken.run_until_cancelled(at_peer.recv()).await??;
                        Some((next, (at_peer, broken)))
                    });
                    let mut answers = home.groups.answer_stream(lane, requests.boxed());
                    while let Some(Some(answer)) = broken.run_until_cancelled(answers.next()).await {
                        net.record_event(answer.as_deref().unwrap_or_default());
                        let down = down.clone();
                        back.send(move || drop(down.send(answer)));
                    }
                    back.send(move || drop(down));
                });
            }
        };
        way.send(serve);
        let (way, ended) = (Arc::new(way), broken.child_token());
        let open = ResponseStream { way: way.clone(), ended: ended.clone(), responses: at_home };
        let sender = RequestSender { way, up };
        spawn_in_order(&Handle::current(), async move {
            let (mut requests, RequestSender { way, up }) = (requests, &sender);
            while let Some(Some(request)) = ended.run_until_cancelled(requests.next()).await {
                if matches!(way.net.0.lock().firewalls.get(&(way.from, way.to)), Some(Firewall::All | Firewall::Reject))
                {
                    return way.broken.cancel();
                }
                way.net.record_event(&request);
                let up = up.clone();
                way.send(move || drop(up.send(request)));
            }
        });
        stream::unfold(Some(DropInOrder::new(open)), |open| async move {
            let mut open = open?;
            let broken = open.get_mut().way.broken.clone();
            match broken.run_until_cancelled(open.get_mut().responses.recv()).await {
                Some(Some(answer)) => Some((answer, Some(open))),
                Some(None) => None,
                None => Some((Err(connection_lost_error()), None)),
            }
        })
        .boxed()
    }
}

/// Dropping it ends a stream's requests. The peer learns that after the link's delay, also if the caller was killed.
struct RequestSender {
    way: Arc<StreamDirection>,
    up: mpsc::UnboundedSender<Bytes>,
}

impl Drop for RequestSender {
    fn drop(&mut self) {
        let last_sender = self.up.clone();
        self.way.send(move || drop(last_sender));
    }
}

/// The caller's end of a stream. Dropping it ends the stream, which the peer learns after the link's delay.
struct ResponseStream {
    way: Arc<StreamDirection>,
    ended: CancellationToken,
    responses: mpsc::UnboundedReceiver<Result<Bytes, TransportError>>,
}

impl Drop for ResponseStream {
    fn drop(&mut self) {
        self.ended.cancel();
        let broken = self.way.broken.clone();
        self.way.send(move || broken.cancel());
    }
}

/// One direction of a stream. It delivers in order and without gaps, or it breaks.
struct StreamDirection {
    net: Net,
    from: MemberId,
    to: MemberId,
    last_arrival_us: AtomicU64,
    sent: AtomicU64,
    received: Arc<AtomicU64>,
    broken: CancellationToken,
}

/// A guard that breaks the stream if its parcel is dropped before it arrives.
struct DeliveryGuard {
    broken: CancellationToken,
    arrived: bool,
}

impl Drop for DeliveryGuard {
    fn drop(&mut self) {
        if !self.arrived {
            self.broken.cancel();
        }
    }
}

impl StreamDirection {
    fn new(net: &Net, (from, to): (MemberId, MemberId), broken: &CancellationToken) -> Self {
        Self {
            net: net.clone(),
            from,
            to,
            last_arrival_us: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            received: Arc::default(),
            broken: broken.clone(),
        }
    }

    fn send(&self, action: impl FnOnce() + Send + 'static) {
        let number = self.sent.fetch_add(1, Ordering::Relaxed);
        let received = self.received.clone();
        let carried = DeliveryGuard { broken: self.broken.clone(), arrived: false };
        let at = self.net.send(self.from, self.to, self.last_arrival_us.load(Ordering::Relaxed), move || {
            // Capture the whole guard, so that it is dropped with the closure.
            let mut carried = carried;
            // After a loss, nothing more arrives on this stream.
            let in_order = received.compare_exchange(number, number + 1, Ordering::Relaxed, Ordering::Relaxed);
            if in_order.is_ok() && !carried.broken.is_cancelled() {
                carried.arrived = true;
                action();
            }
        });
        self.last_arrival_us.store(at, Ordering::Relaxed);
    }
}
