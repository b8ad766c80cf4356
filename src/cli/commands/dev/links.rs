//! The network between the members of `dev`. Peers reach each member through a proxy port in this process, so that the
//! member can be partitioned.
//!
//! The source of a connection is looked up once some member is partitioned. If that fails, only connections to the
//! member are cut.

use super::sockets::find_socket_owner;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use tenure_env::TaskSet;
use tenure_shell::exit::CliError;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[derive(Debug, Clone, Default)]
pub(super) struct PeerProxy(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// The members that are currently partitioned.
    partitioned: watch::Sender<BTreeSet<usize>>,
    /// Maps process ids to members.
    processes: Mutex<BTreeMap<u32, usize>>,
}

impl PeerProxy {
    pub(super) fn set_partitioned(&self, member: usize, cut: bool) {
        self.0.partitioned.send_modify(|members| {
            if cut {
                members.insert(member);
            } else {
                members.remove(&member);
            }
        });
    }

    pub(super) fn register_process(&self, process: u32, member: usize) {
        let mut processes = self.0.processes.lock();
        processes.retain(|_, known| *known != member);
        processes.insert(process, member);
    }

    /// Forwards connections that arrive at `from` to the member's real peer port, `to`.
    pub(super) fn start_forwarding(
        &self,
        target: usize,
        from: SocketAddr,
        to: SocketAddr,
        tasks: &TaskSet,
    ) -> Result<(), CliError> {
        let shown = from.to_string();
        let listener = std::net::TcpListener::bind(from).map_err(|error| CliError::io(&shown, &error))?;
        listener.set_nonblocking(true).map_err(|error| CliError::io(&shown, &error))?;
        let listener = TcpListener::from_std(listener).map_err(|error| CliError::io(&shown, &error))?;
        let (links, pipes) = (self.clone(), tasks.clone());
        tasks.spawn_until_stop("link", async move {
            // `accept` fails if too many files are open. The peer then reconnects.
            loop {
                if let Ok((stream, peer)) = listener.accept().await {
                    pipes.spawn_until_stop("link", links.clone().forward_connection(target, stream, peer, to));
                }
            }
        });
        Ok(())
    }

    async fn forward_connection(self, target: usize, mut near: TcpStream, peer: SocketAddr, to: SocketAddr) {
        let Ok(proxy) = near.local_addr() else { return };
        let forward = async {
            let Ok(mut far) = TcpStream::connect(to).await else { return };
            near.set_nodelay(true).and_then(|()| far.set_nodelay(true)).ok();
            // If either side closes or fails, both connections are closed.
            tokio::io::copy_bidirectional(&mut near, &mut far).await.ok();
        };
        tokio::select! {
            // Check for a partition first, so that no byte crosses one.
            biased;
            () = self.wait_until_cut(target, peer, proxy) => {}
            () = forward => {}
        }
    }

    /// Completes when the member at either end of the connection from `peer` to `proxy` is partitioned.
    async fn wait_until_cut(&self, target: usize, peer: SocketAddr, proxy: SocketAddr) {
        let mut partitioned = self.0.partitioned.subscribe();
        // Waiting cannot fail, because `self` holds the sender.
        partitioned.wait_for(|members| !members.is_empty()).await.ok();
        // The lookup starts a process on macOS, so it is skipped if its result cannot matter.
        if partitioned.borrow().contains(&target) {
            return;
        }
        let ends = [Some(target), self.find_source_member(peer, proxy)];
        partitioned.wait_for(|members| ends.iter().flatten().any(|end| members.contains(end))).await.ok();
    }

    fn find_source_member(&self, peer: SocketAddr, proxy: SocketAddr) -> Option<usize> {
        let processes: Vec<u32> = self.0.processes.lock().keys().copied().collect();
        let owner = find_socket_owner(peer, proxy, &processes)?;
        self.0.processes.lock().get(&owner).copied()
    }
}
