//! Finds out which process opened a local TCP connection (Linux).
//!
//! Invariant: the cost does not depend on how many sockets the host has. The kernel is asked for one socket by its
//! addresses (`sock_diag(7)`), whereas reading `/proc/net/tcp` walks all of them. This module must not know members.

use std::net::SocketAddr;

/// Whether the process has the socket with this inode open.
pub(super) fn is_socket_owner(process: u32, inode: u32) -> bool {
    let socket = format!("socket:[{inode}]");
    let files = std::fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    files.filter_map(|file| std::fs::read_link(file.path()).ok()).any(|link| link.to_str() == Some(&socket))
}

/// Returns the inode of the IPv4 socket that is connected from `local` to `remote`.
#[cfg(target_os = "linux")]
pub(super) fn find_socket_inode(local: SocketAddr, remote: SocketAddr) -> Option<u32> {
    use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};

    const REQUEST_BYTES: u32 = 72;
    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLM_F_REQUEST: u16 = 1;
    const AF_INET: u8 = 2;
    const IPPROTO_TCP: u8 = 6;
    /// The offsets of `nlmsg_type` and `idiag_inode` in the response.
    const TYPE_OFFSET: usize = 4;
    const INODE_OFFSET: usize = 84;

    let (SocketAddr::V4(local), SocketAddr::V4(remote)) = (local, remote) else { return None };
    // A `struct nlmsghdr`, followed by a `struct inet_diag_req_v2`.
    let fields: [&[u8]; 14] = [
        &REQUEST_BYTES.to_ne_bytes(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &[0; 8], // No sequence number or sender.
        &[AF_INET, IPPROTO_TCP, 0, 0],
        &[0xff; 4], // Any state.
        &local.port().to_be_bytes(),
        &remote.port().to_be_bytes(),
        &local.ip().octets(),
        &[0; 12], // Addresses are padded to 16 bytes.
        &remote.ip().octets(),
        &[0; 12],
        &[0; 4],    // Any interface.
        &[0xff; 8], // No cookie.
    ];
    let kernel =
        socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(netlink::SOCK_DIAG)).ok()?;
    send(&kernel, &fields.concat(), SendFlags::empty()).ok()?;
    // The kernel has queued its response by the time `send` returns.
    let mut response = [0_u8; 512];
    let (length, _) = recv(&kernel, &mut response[..], RecvFlags::DONTWAIT).ok()?;
    let response = response.get(..length)?;
    let kind = u16::from_ne_bytes(*response.get(TYPE_OFFSET..)?.first_chunk()?);
    let inode = u32::from_ne_bytes(*response.get(INODE_OFFSET..)?.first_chunk()?);
    (kind == SOCK_DIAG_BY_FAMILY).then_some(inode)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn find_socket_inode(_: SocketAddr, _: SocketAddr) -> Option<u32> {
    None
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn socket_is_found_by_its_addresses() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (local, remote) = (client.local_addr().unwrap(), client.peer_addr().unwrap());
        let inode = find_socket_inode(local, remote).unwrap();
        assert_eq!(u64::from(inode), rustix::fs::fstat(&client).unwrap().st_ino);
        assert!(is_socket_owner(std::process::id(), inode));
        assert!(!is_socket_owner(std::os::unix::process::parent_id(), inode));
        assert_eq!(find_socket_inode(local, local), None);
    }
}
