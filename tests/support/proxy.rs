//! A TCP proxy for all traffic between members. Each member has one listener, which identifies the caller from the
//! kernel's socket tables. So each direction of each link can be cut or slowed separately, without root.
//!
//! A cut either holds bytes and delivers them when it heals (like TCP retransmission), or drops them, and then the
//! connection breaks when it heals. Held, dropped and delayed bytes are counted, because a cut that no traffic hit
//! proves nothing.

use crate::ports::free_port;
use crate::sockets::SocketOwners;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener as Bound};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};

const CHUNK_BYTES: usize = 64 << 10;
/// The most chunks in flight on a slow link.
const DELAYED_CHUNKS_MAX: usize = 256;

/// The proxies have their own threads, so that they and a test's clients never wait for each other.
static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap());

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LinkRule {
    #[default]
    Pass,
    Hold,
    Lose,
    Delay(Duration),
}

/// Which of a caller's connections pass nothing. The receiver's own connections to the caller still work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Firewall {
    All,
    New,
}

#[derive(Debug, Default)]
struct State {
    /// By caller and receiver.
    firewalls: Mutex<BTreeMap<(usize, usize), Firewall>>,
    /// The rules by sender and receiver. Other links pass.
    rules: Mutex<BTreeMap<(usize, usize), LinkRule>>,
    changed: watch::Sender<u64>,
    /// Each member's process id, used to identify its connections.
    processes: Mutex<Vec<Option<u32>>>,
    socket_owners: SocketOwners,
    affected_bytes: AtomicU64,
}

impl State {
    fn rule(&self, from: usize, to: usize) -> LinkRule {
        self.rules.lock().unwrap().get(&(from, to)).copied().unwrap_or_default()
    }

    fn count_affected_bytes(&self, bytes: usize) {
        self.affected_bytes.fetch_add(u64::try_from(bytes).unwrap(), Ordering::Relaxed);
    }
}

/// The network between the members.
#[derive(Debug, Clone, Default)]
pub struct Net {
    state: Arc<State>,
}

/// A member's proxy listener. It closes when dropped.
#[derive(Debug)]
pub struct MemberProxy {
    /// The peer URL that the member must advertise.
    pub url: String,
    net: Net,
    member: usize,
    port: u16,
    target: SocketAddr,
    /// Accepts connections. It is `None` while the port is closed.
    task: Option<tokio::task::JoinHandle<()>>,
}

impl MemberProxy {
    /// Refuses new connections, as the member's own port does once its process has died. Call it outside a runtime.
    pub fn close_port(&mut self) {
        if let Some(task) = self.task.take() {
            task.abort();
            drop(RUNTIME.block_on(task));
        }
    }

    pub fn open_port(&mut self) {
        self.task.get_or_insert_with(|| self.net.accept_connections(self.member, self.port, self.target));
    }
}

impl Drop for MemberProxy {
    fn drop(&mut self) {
        self.task.iter().for_each(tokio::task::JoinHandle::abort);
    }
}

impl Net {
    pub fn set_member_pid(&self, member: usize, process: Option<u32>) {
        let mut processes = self.state.processes.lock().unwrap();
        if processes.len() <= member {
            processes.resize(member + 1, None);
        }
        processes[member] = process;
    }

    pub fn list_member_pids(&self) -> Vec<u32> {
        self.state.processes.lock().unwrap().iter().flatten().copied().collect()
    }

    /// Forwards connections from a new port to `member`, which listens at `target`.
    pub fn start_proxy(&self, member: usize, target: SocketAddr) -> MemberProxy {
        let port = free_port();
        let task = Some(self.accept_connections(member, port, target));
        MemberProxy { url: format!("http://127.0.0.1:{port}"), net: self.clone(), member, port, target, task }
    }

    fn accept_connections(&self, member: usize, port: u16, target: SocketAddr) -> tokio::task::JoinHandle<()> {
        let door = Bound::bind((Ipv4Addr::LOCALHOST, port)).expect("a free port");
        door.set_nonblocking(true).unwrap();
        let state = Arc::clone(&self.state);
        RUNTIME.spawn(async move {
            let listener = TcpListener::from_std(door).unwrap();
            while let Ok((stream, from)) = listener.accept().await {
                let state = Arc::clone(&state);
                let door = stream.local_addr().map_or(0, |at| at.port());
                tokio::spawn(async move {
                    let asked = Arc::clone(&state);
                    let caller = tokio::task::spawn_blocking(move || asked.find_calling_member(from.port(), door))
                        .await
                        .unwrap();
                    if let (Some(caller), Ok(onward)) = (caller, TcpStream::connect(target).await) {
                        relay_connection(&state, caller, member, stream, onward).await;
                    }
                });
            }
        })
    }

    pub fn set_link_rule(&self, links: &[(usize, usize)], rule: LinkRule) {
        self.state.rules.lock().unwrap().extend(links.iter().map(|link| (*link, rule)));
        self.state.changed.send_modify(|turn| *turn += 1);
    }

    pub fn set_firewall(&self, calls: &[(usize, usize)], firewall: Firewall) {
        self.state.firewalls.lock().unwrap().extend(calls.iter().map(|call| (*call, firewall)));
        self.state.changed.send_modify(|turn| *turn += 1);
    }

    /// Holds back all bytes between `member` and the other members below `count`.
    pub fn isolate(&self, member: usize, count: usize) {
        let others = (0..count).filter(|other| *other != member);
        self.set_link_rule(
            &others.flat_map(|other| [(member, other), (other, member)]).collect::<Vec<_>>(),
            LinkRule::Hold,
        );
    }

    pub fn heal(&self) {
        self.state.rules.lock().unwrap().clear();
        self.state.firewalls.lock().unwrap().clear();
        self.state.changed.send_modify(|turn| *turn += 1);
    }

    /// Bytes that were held, lost or delayed so far.
    pub fn affected_bytes(&self) -> u64 {
        self.state.affected_bytes.load(Ordering::Relaxed)
    }
}

impl State {
    /// Returns the member that owns the connection from local port `port` to the proxy port `door`.
    fn find_calling_member(&self, port: u16, door: u16) -> Option<usize> {
        // A connection that its caller has given up is never found, so it must not be looked for long.
        const LOOKUPS_MAX: u32 = 5;
        (0..LOOKUPS_MAX).find_map(|look| {
            if look > 0 {
                std::thread::sleep(Duration::from_millis(4));
            }
            let processes = self.processes.lock().unwrap().clone();
            self.socket_owners.find(port, door, &processes)
        })
    }
}

async fn relay_connection(state: &Arc<State>, caller: usize, member: usize, stream: TcpStream, onward: TcpStream) {
    let _best_effort = (stream.set_nodelay(true), onward.set_nodelay(true));
    let (mut changed, firewall) =
        (state.changed.subscribe(), || state.firewalls.lock().unwrap().get(&(caller, member)).copied());
    let (mut near_in, mut near_out) = stream.into_split();
    let (mut far_in, mut far_out) = onward.into_split();
    if firewall().is_none() {
        tokio::select! {
            () = forward_bytes(state, caller, member, &mut near_in, &mut far_out) => return,
            () = forward_bytes(state, member, caller, &mut far_in, &mut near_out) => return,
            () = async { drop(changed.wait_for(|_| firewall() == Some(Firewall::All)).await) } => {}
        }
    }
    // The connection hangs for as long as the firewall is there, and then breaks.
    drop(changed.wait_for(|_| firewall().is_none()).await);
}

/// Forwards bytes in one direction until that direction closes, which ends the other one too.
async fn forward_bytes(
    state: &Arc<State>,
    from: usize,
    to: usize,
    source: &mut OwnedReadHalf,
    sink: &mut OwnedWriteHalf,
) {
    let (delayed, mut due) = mpsc::channel::<(Instant, Vec<u8>)>(DELAYED_CHUNKS_MAX);
    let writing = async move {
        while let Some((at, bytes)) = due.recv().await {
            tokio::time::sleep_until(at.into()).await;
            if sink.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    let reading = async move {
        let mut changed = state.changed.subscribe();
        let mut bytes = vec![0; CHUNK_BYTES];
        let lost = AtomicBool::new(false);
        loop {
            let count = source.read(&mut bytes).await.unwrap_or(0);
            let counted = AtomicBool::new(false);
            let due = loop {
                let turn = *changed.borrow_and_update();
                let rule = state.rule(from, to);
                if rule != LinkRule::Pass && !counted.swap(true, Ordering::Relaxed) {
                    state.count_affected_bytes(count);
                }
                match rule {
                    LinkRule::Pass => break Some(Instant::now()),
                    LinkRule::Delay(by) => break Some(Instant::now() + by),
                    LinkRule::Lose if count > 0 => {
                        lost.store(true, Ordering::Relaxed);
                        break None;
                    }
                    // A cut also blocks the end of the connection.
                    LinkRule::Hold | LinkRule::Lose => {
                        if changed.wait_for(|now| *now != turn).await.is_err() {
                            return;
                        }
                    }
                }
            };
            let Some(at) = due else { continue };
            // A connection that has lost bytes must break.
            let over = count == 0 || lost.load(Ordering::Relaxed);
            if over || delayed.send((at, bytes[..count].to_vec())).await.is_err() {
                return;
            }
        }
    };
    // Bytes that were read before the source closed are still written.
    tokio::join!(reading, writing);
}
