//! The network between the members of `dev`. Peers reach each member through a proxy port in this process, so that the
//! member can be partitioned.
//!
//! The source of a connection is looked up in the kernel's tables (Linux). Where that is not possible, only connections
//! to the member are cut, which is enough to keep it from leading and from hearing a leader.

use crate::cli::exit::CliError;
use crate::env::TaskSet;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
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
        let source = self.find_source_member(peer);
        let mut cut = self.0.partitioned.subscribe();
        let is_cut = move |members: &BTreeSet<usize>| {
            members.contains(&target) || source.is_some_and(|source| members.contains(&source))
        };
        if is_cut(&cut.borrow_and_update()) {
            return;
        }
        let Ok(mut far) = TcpStream::connect(to).await else { return };
        near.set_nodelay(true).and_then(|()| far.set_nodelay(true)).ok();
        tokio::select! {
            // If either side closes or fails, both connections are closed.
            _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
            _ = cut.wait_for(is_cut) => {}
        }
    }

    fn find_source_member(&self, peer: SocketAddr) -> Option<usize> {
        let table = std::fs::read_to_string("/proc/net/tcp").ok()?;
        let inode = find_socket_inode(&table, peer.port())?;
        let socket = format!("socket:[{inode}]");
        let processes = self.0.processes.lock();
        let owner = processes.iter().find(|(process, _)| {
            let files = std::fs::read_dir(format!("/proc/{process}/fd"));
            let mut links =
                files.into_iter().flatten().flatten().filter_map(|file| std::fs::read_link(file.path()).ok());
            links.any(|link| link.to_str() == Some(&socket))
        });
        owner.map(|(_, member)| *member)
    }
}

/// Returns the inode of the connected socket with this local port, from the kernel's table of TCP sockets.
fn find_socket_inode(table: &str, port: u16) -> Option<&str> {
    table.lines().skip(1).find_map(|line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let local = columns.get(1)?.rsplit_once(':')?.1;
        let connected = columns.get(3)? == &"01";
        (connected && u16::from_str_radix(local, 16).ok()? == port).then(|| columns.get(9).copied())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_is_found_by_its_port() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n   \
                     0: 0100007F:094C 00000000:0000 0A 00000000:00000000 00:00000000 00000000  0 0 111 1\n   \
                     1: 0100007F:C350 0100007F:094C 01 00000000:00000000 00:00000000 00000000  0 0 222 1\n";
        assert_eq!(find_socket_inode(table, 50_000), Some("222"));
        assert_eq!(find_socket_inode(table, 2380), None, "a listener is no connection");
    }
}
