//! Links between members that can be cut, using one proxy in front of each member's peer port.
//!
//! A cut link stops forwarding but keeps its connections open, like a network that drops all packets. Bytes in flight
//! arrive when the link heals. The caller is identified by the socket's owner.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_test_support::sockets::SocketOwners;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often to look up a connection's owner. A process may connect before its id is in our list.
const OWNER_LOOKUPS_MAX: usize = 200;

#[derive(Debug, Default)]
struct Shared {
    /// Process ids by member.
    pids: Arc<Mutex<Vec<Option<u32>>>>,
    socket_owners: SocketOwners,
    /// The cut links, as sender and receiver.
    cut: Mutex<BTreeSet<(usize, usize)>>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Links(Arc<Shared>);

impl Links {
    /// Starts a proxy for a member's peer port, and returns the proxy's port.
    pub(crate) fn start_proxy(&self, to: usize, peer_port: u16) -> u16 {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let port = listener.local_addr().unwrap().port();
        let links = self.clone();
        tokio::spawn(async move {
            let listener = TcpListener::from_std(listener).unwrap();
            while let Ok((inside, address)) = listener.accept().await {
                let links = links.clone();
                tokio::spawn(async move {
                    let Some(from) = links.find_calling_member(address.port(), port).await else { return };
                    let Ok(outside) = TcpStream::connect(("127.0.0.1", peer_port)).await else { return };
                    inside.set_nodelay(true).ok();
                    outside.set_nodelay(true).ok();
                    let ((a_read, a_write), (b_read, b_write)) = (inside.into_split(), outside.into_split());
                    tokio::select! {
                        () = links.forward_bytes((from, to), a_read, b_write) => {}
                        () = links.forward_bytes((to, from), b_read, a_write) => {}
                    }
                });
            }
        });
        port
    }

    /// Returns each member's current or most recent process id.
    pub(crate) fn pids(&self) -> Arc<Mutex<Vec<Option<u32>>>> {
        Arc::clone(&self.0.pids)
    }

    pub(crate) fn set_pid(&self, member: usize, pid: Option<u32>) {
        let mut pids = self.0.pids.lock().unwrap();
        if pids.len() <= member {
            pids.resize(member + 1, None);
        }
        pids[member] = pid;
    }

    /// Cuts the link in one direction.
    pub(crate) fn cut(&self, from: usize, to: usize) {
        self.0.cut.lock().unwrap().insert((from, to));
    }

    /// Cuts all links to and from a member.
    pub(crate) fn isolate(&self, member: usize, members: usize) {
        for other in (0..members).filter(|other| *other != member) {
            self.cut(member, other);
            self.cut(other, member);
        }
    }

    pub(crate) fn heal(&self) {
        self.0.cut.lock().unwrap().clear();
    }

    fn is_cut(&self, link: (usize, usize)) -> bool {
        self.0.cut.lock().unwrap().contains(&link)
    }

    async fn forward_bytes(&self, link: (usize, usize), mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let mut bytes = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut bytes).await {
            while self.is_cut(link) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            if to.write_all(&bytes[..count]).await.is_err() {
                return;
            }
        }
    }

    async fn find_calling_member(&self, port: u16, door: u16) -> Option<usize> {
        for _ in 0..OWNER_LOOKUPS_MAX {
            let pids = self.0.pids.lock().unwrap().clone();
            if let Some(member) = self.0.socket_owners.find(port, door, &pids) {
                return Some(member);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        None
    }
}
