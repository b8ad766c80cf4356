//! Finds out which process opened a local TCP connection.
//!
//! Invariant: the cost does not depend on how many sockets the host has. Linux is asked for one socket by its addresses
//! (`sock_diag(7)`), whereas reading `/proc/net/tcp` walks all of them. Elsewhere, `lsof` lists the sockets of the
//! given processes only. This module must not know members.

use std::net::SocketAddr;

/// Returns the one of `processes` that has the socket from `local` to `remote` open.
#[cfg(target_os = "linux")]
pub(super) fn find_socket_owner(local: SocketAddr, remote: SocketAddr, processes: &[u32]) -> Option<u32> {
    let inode = find_socket_inode(local, remote)?;
    processes.iter().copied().find(|process| is_socket_owner(*process, inode))
}

/// Returns the one of `processes` that has the socket from `local` to `remote` open.
#[cfg(not(target_os = "linux"))]
pub(super) fn find_socket_owner(local: SocketAddr, remote: SocketAddr, processes: &[u32]) -> Option<u32> {
    static WARNING: std::sync::Once = std::sync::Once::new();
    let processes: Vec<String> = processes.iter().map(u32::to_string).collect();
    let mut lsof = std::process::Command::new("/usr/sbin/lsof");
    lsof.args(["-b", "-w", "-n", "-P", "-a", "-iTCP", "-Fpn", "-p", &processes.join(",")]);
    // The exit status is ignored, because `lsof` also fails if just one of the processes has exited.
    match tenure_env::block_in_place_if(true, || lsof.output()) {
        Ok(output) => parse_socket_owner(&String::from_utf8_lossy(&output.stdout), local, remote),
        Err(error) => {
            let note = format!("cannot run lsof, so a partitioned member still reaches the others: {error}");
            WARNING.call_once(|| tenure_shell::session::print_note(&note));
            None
        }
    }
}

/// Parses the output of `lsof -Fpn`, where a line `pPID` precedes the lines `nLOCAL->REMOTE` of that process.
#[cfg(any(test, not(target_os = "linux")))]
fn parse_socket_owner(listing: &str, local: SocketAddr, remote: SocketAddr) -> Option<u32> {
    let (before, _) = listing.split_once(&format!("\nn{local}->{remote}\n"))?;
    before.lines().rev().find_map(|line| line.strip_prefix('p'))?.parse().ok()
}

/// Whether the process has the socket with this inode open.
#[cfg(target_os = "linux")]
fn is_socket_owner(process: u32, inode: u32) -> bool {
    let socket = format!("socket:[{inode}]");
    let files = std::fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    files.filter_map(|file| std::fs::read_link(file.path()).ok()).any(|link| link.to_str() == Some(&socket))
}

/// Returns the inode of the IPv4 socket that is connected from `local` to `remote`.
#[cfg(target_os = "linux")]
fn find_socket_inode(local: SocketAddr, remote: SocketAddr) -> Option<u32> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lsof_output_names_the_process_at_the_local_end() {
        let listing = "p7\nf9\nn127.0.0.1:80->127.0.0.1:5000\np8\nf3\nn*:81\nf4\nn127.0.0.1:5000->127.0.0.1:80\n";
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        assert_eq!(parse_socket_owner(listing, address(5000), address(80)), Some(8));
        assert_eq!(parse_socket_owner(listing, address(80), address(5000)), Some(7));
        assert_eq!(parse_socket_owner(listing, address(5000), address(8)), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn socket_is_found_by_its_addresses() {
        use std::net::{TcpListener, TcpStream};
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
