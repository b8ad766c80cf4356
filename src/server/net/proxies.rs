//! The PROXY protocol, versions 1 and 2, by which load balancers report the client's address.
//!
//! Invariants: only configured addresses are trusted; they must send the header; the header's size is bounded.

use ppp::{HeaderResult, v1, v2};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The longest version 1 line, and the longest version 2 payload that is sent in practice.
const LINE_BYTES_MAX: usize = 107;
const V2_PAYLOAD_BYTES_MAX: usize = 4 << 10;
const V2_HEAD_BYTES: usize = 16;
const V2_FIRST: u8 = b'\r';

/// The addresses of trusted load balancers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies(Arc<[Network]>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Network {
    address: IpAddr,
    bits: u8,
}

impl Proxies {
    /// Parses a comma-separated list of addresses and networks such as `10.0.0.0/8`.
    ///
    /// # Errors
    /// An entry is neither an address nor a network.
    pub fn parse(text: &str) -> Result<Self, String> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let network = |part: &str| {
            let wrong = || format!("{part:?} is neither an address nor a network such as 10.0.0.0/8");
            let (address, bits) = part.split_once('/').map_or((part, None), |(address, bits)| (address, Some(bits)));
            let address: IpAddr = address.parse().map_err(|_| wrong())?;
            let all = if address.is_ipv4() { 32 } else { 128 };
            let bits = bits.map_or(Ok(all), str::parse).map_err(|_| wrong())?;
            if bits > all { Err(wrong()) } else { Ok(Network { address, bits }) }
        };
        Ok(Self(parts.map(network).collect::<Result<_, _>>()?))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(address))
    }
}

impl Network {
    fn contains(self, address: IpAddr) -> bool {
        let bits = |address: IpAddr| match address {
            IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
            IpAddr::V6(address) => address.to_bits(),
        };
        let differing = bits(self.address) ^ bits(address);
        self.address.is_ipv4() == address.is_ipv4() && differing.leading_zeros() >= u32::from(self.bits)
    }
}

/// Reads the PROXY header and returns the client's address, or `None` if the connection is the load balancer's own.
pub(super) async fn read_proxy_header(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut said = vec![stream.read_u8().await?];
    if said[0] == V2_FIRST {
        said.resize(V2_HEAD_BYTES, 0);
        stream.read_exact(&mut said[1..]).await?;
        let rest = usize::from(u16::from_be_bytes([said[14], said[15]]));
        if rest > V2_PAYLOAD_BYTES_MAX {
            return Err(invalid_header_error());
        }
        said.resize(V2_HEAD_BYTES + rest, 0);
        stream.read_exact(&mut said[V2_HEAD_BYTES..]).await?;
    } else {
        while said.last() != Some(&b'\n') && said[0] == b'P' && said.len() < LINE_BYTES_MAX {
            said.push(stream.read_u8().await?);
        }
    }
    match HeaderResult::parse(&said) {
        HeaderResult::V1(Ok(header)) => Ok(match header.addresses {
            v1::Addresses::Tcp4(both) => Some(both.source_address.into()),
            v1::Addresses::Tcp6(both) => Some(both.source_address.into()),
            v1::Addresses::Unknown => None,
        }),
        HeaderResult::V2(Ok(header)) => Ok(match (header.command, header.addresses) {
            (v2::Command::Proxy, v2::Addresses::IPv4(both)) => Some(both.source_address.into()),
            (v2::Command::Proxy, v2::Addresses::IPv6(both)) => Some(both.source_address.into()),
            _ => None,
        }),
        HeaderResult::V1(Err(_)) | HeaderResult::V2(Err(_)) => {
            // This may be a person with a browser, so answer in HTTP.
            stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\nexpected a PROXY header\n").await?;
            Err(invalid_header_error())
        }
    }
}

fn invalid_header_error() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it does not begin with a PROXY header")
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    async fn send_and_parse_header(bytes: &[u8]) -> Result<Option<String>, io::ErrorKind> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut server = listener.accept().await.unwrap().0;
        client.write_all(&[bytes, b"GET"].concat()).await.unwrap();
        client.shutdown().await.unwrap();
        let found = read_proxy_header(&mut server).await.map_err(|error| error.kind())?;
        let mut rest = Vec::new();
        server.read_to_end(&mut rest).await.unwrap();
        assert_eq!(rest, b"GET", "what follows is the client's");
        Ok(found.map(|address| address.to_string()))
    }

    #[tokio::test]
    async fn v1_and_v2_headers_yield_the_client_address() {
        let v2 = |command: u8, family: u8, rest: &[u8]| {
            let length = u16::try_from(rest.len()).unwrap().to_be_bytes();
            [b"\r\n\r\n\0\r\nQUIT\n", &[command, family][..], &length, rest].concat()
        };
        let v4 = [10, 1, 2, 3, 10, 0, 0, 1, 0, 80, 0, 81];
        assert_eq!(
            send_and_parse_header(b"PROXY TCP4 10.1.2.3 10.0.0.1 80 81\r\n").await,
            Ok(Some("10.1.2.3".to_owned()))
        );
        assert_eq!(send_and_parse_header(b"PROXY TCP6 fe80::1 ::1 80 81\r\n").await, Ok(Some("fe80::1".to_owned())));
        assert_eq!(send_and_parse_header(b"PROXY UNKNOWN\r\n").await, Ok(None));
        assert_eq!(send_and_parse_header(&v2(0x21, 0x11, &v4)).await, Ok(Some("10.1.2.3".to_owned())));
        assert_eq!(
            send_and_parse_header(&v2(0x21, 0x11, &[&v4[..], &[4, 0, 1, 0]].concat())).await,
            Ok(Some("10.1.2.3".to_owned()))
        );
        assert_eq!(send_and_parse_header(&v2(0x20, 0x00, &[])).await, Ok(None), "a health check of its own");
        for odd in [&b"GET / HTTP/1.1\r\n"[..], b"PROXY TCP4 x\r\n", &[b'P'; 200], &v2(0x21, 0x11, &[0; 5_000])] {
            assert_eq!(
                send_and_parse_header(odd).await,
                Err(io::ErrorKind::InvalidData),
                "{}",
                String::from_utf8_lossy(odd)
            );
        }
    }

    #[test]
    fn networks_contain_their_addresses() {
        let proxies = Proxies::parse("10.1.0.0/16, 192.168.0.1,fe80::/10").unwrap();
        let contain = |address: &str| proxies.contains(address.parse().unwrap());
        assert!(contain("10.1.255.255") && contain("192.168.0.1") && contain("fe80::1"));
        assert!(!contain("10.2.0.0") && !contain("192.168.0.2") && !contain("::1"));
        assert!(Proxies::parse("0.0.0.0/0").unwrap().contains("1.2.3.4".parse().unwrap()));
        assert!(!Proxies::default().contains("1.2.3.4".parse().unwrap()));
        for wrong in ["10.0.0.0/33", "x", "10.0.0.0/", "10.0.0.0/-1"] {
            assert!(Proxies::parse(wrong).is_err(), "{wrong}");
        }
    }
}
