//! A UDP socket that replies from the address that was asked. On a host with several addresses, the system might choose
//! another, and the client would discard the reply. This module must not know what a datagram says.

use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage};
use nix::sys::socket::{recvmsg, sendmsg, setsockopt, sockopt};
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd as _;
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Room for the one control message that is turned on, aligned for its header.
#[repr(align(8))]
struct ControlBuffer([u8; 64]);

pub(super) struct Socket {
    inner: UdpSocket,
    bound_to: IpAddr,
}

pub(super) struct Received {
    pub(super) length: usize,
    client: SockaddrStorage,
    /// The address of this host to which the client sent the datagram.
    pub(super) local_address: IpAddr,
}

impl Socket {
    pub(super) async fn bind(address: SocketAddr) -> io::Result<Self> {
        let inner = UdpSocket::bind(address).await?;
        match address {
            _ if !address.ip().is_unspecified() => {}
            SocketAddr::V4(_) => setsockopt(&inner, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&inner, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
        Ok(Self { inner, bound_to: address.ip() })
    }

    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<Received> {
        let try_receive = || {
            let (mut parts, mut control) = ([IoSliceMut::new(buffer)], ControlBuffer([0; _]));
            let message = recvmsg(self.inner.as_raw_fd(), &mut parts, Some(&mut control.0[..]), MsgFlags::empty())?;
            let asked = message.cmsgs()?.find_map(|control| match control {
                ControlMessageOwned::Ipv4PacketInfo(info) => Some(IpAddr::from(info.ipi_addr.s_addr.to_ne_bytes())),
                ControlMessageOwned::Ipv6PacketInfo(info) => Some(IpAddr::from(info.ipi6_addr.s6_addr)),
                _ => None,
            });
            let client = message.address.ok_or(io::ErrorKind::InvalidData)?;
            Ok(Received { length: message.bytes, client, local_address: asked.unwrap_or(self.bound_to) })
        };
        self.inner.async_io(Interest::READABLE, try_receive).await
    }

    pub(super) async fn reply(&self, to: &Received, bytes: &[u8]) -> io::Result<()> {
        let (v4, v6);
        let source = match to.local_address {
            _ if !self.bound_to.is_unspecified() => None,
            IpAddr::V4(asked) => {
                let ipi_spec_dst = in_addr { s_addr: u32::from_ne_bytes(asked.octets()) };
                v4 = in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr: in_addr { s_addr: 0 } };
                Some(ControlMessage::Ipv4PacketInfo(&v4))
            }
            IpAddr::V6(asked) => {
                v6 = in6_pktinfo { ipi6_addr: in6_addr { s6_addr: asked.octets() }, ipi6_ifindex: 0 };
                Some(ControlMessage::Ipv6PacketInfo(&v6))
            }
        };
        let send = |source: &[ControlMessage<'_>]| {
            sendmsg(self.inner.as_raw_fd(), &[IoSlice::new(bytes)], source, MsgFlags::empty(), Some(&to.client))
        };
        // A broadcast or multicast address cannot be a source, so then the system chooses one.
        let try_send = || Ok(send(source.as_slice()).or_else(|_| send(&[]))?);
        self.inner.async_io(Interest::WRITABLE, try_send).await.map(drop)
    }
}
