//! Listens for, accepts and drains HTTP connections (rank 0): HTTP/1.1 and HTTP/2 on one port, with and without TLS.
//! Outgoing connections are in the crate `tenure-dial`, and re-exported here.
//!
//! Invariants: the number of connections is bounded, and no client takes them all; a connection is closed if it stalls
//! in the middle of a request head, stays idle, or does not read its response; shutdown first lets requests finish,
//! then cuts connections. It must not know routes, or anything else about the product.

mod authority;
mod connection;
mod connection_slots;
mod counters;
mod drain;
mod half_close;
mod handshake;
mod handshake_queue;
mod hangup;
mod limits;
mod listen;
mod log_throttle;
mod overload;
mod ping;
mod proxies;
pub(crate) mod relay;
pub mod tls;
mod turns;
mod upgrade;

pub use connection::Client;
pub(crate) use connection::{AckTimeout, KeepConnection, OverCapacity};
pub(crate) use counters::PortShare;
pub(crate) use half_close::{ProcessClock, RequestBody};
pub(crate) use handshake::{Encrypted, ServerName, Unprotected};
pub(crate) use hangup::Hangup;
pub(crate) use limits::Limits;
pub(crate) use listen::{Listener, Port};
pub(crate) use log_throttle::LogThrottle;
pub(crate) use overload::Overload;
pub(crate) use ping::{ClientProbe, StreamEnd};
pub(crate) use proxies::Proxies;
pub(crate) use tenure_dial::{DialTimeouts, Security};
pub use tenure_dial::{Wire, root_cause};
pub(crate) use turns::{run_in_turns, set_low_priority, watch_backlog};
pub(crate) use upgrade::{UpgradeReply, Upgraded, accept_upgrade, is_upgrade_request, request_upgrade};

/// A connection wrapped for hyper.
pub type HyperWire = hyper_util::rt::TokioIo<Wire>;
