//! Listens for, accepts and drains HTTP connections (rank 0): HTTP/1.1 and HTTP/2 on one port, with and without TLS.
//! Also dials outgoing connections.
//!
//! Invariants: the number of connections is bounded, and no client takes them all; a connection is closed if it stalls
//! in the middle of a request head, stays idle, or does not read its response; shutdown first lets requests finish,
//! then cuts connections. It must not know routes, or anything else about the product.

mod authority;
mod cause;
mod connection;
mod greeting;
mod limits;
mod listen;
mod ping;
mod places;
mod proxies;
mod quiet;
mod share;
pub mod tls;
mod wire;

#[doc(hidden)]
pub use crate::compat::renamed::net::*;
pub use cause::root_cause;
pub use connection::{AckTimeout, Client, OverCapacity};
pub use greeting::{Encrypted, ServerName, Unprotected};
pub use limits::Limits;
pub use listen::{Listener, Port};
pub(crate) use ping::ClientProbe;
pub use proxies::Proxies;
pub use quiet::LogThrottle;
pub use wire::{DialTimeouts, Security, Wire};

/// A connection wrapped for hyper.
pub type HyperWire = hyper_util::rt::TokioIo<Wire>;
