//! Listens for, accepts and drains HTTP connections: HTTP/1.1 and HTTP/2 on one port, with and without TLS. Outgoing
//! connections are in the crate `tenure-dial`, and re-exported here.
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
pub mod relay;
pub mod tls;
mod turns;
mod upgrade;

pub use connection::Client;
pub use connection::{AckTimeout, KeepConnection, OverCapacity};
pub use counters::PortShare;
pub use half_close::{ProcessClock, RequestBody};
pub use handshake::{Encrypted, ServerName, Unprotected};
pub use hangup::Hangup;
pub use limits::Limits;
pub use listen::{Listener, Port};
pub use log_throttle::LogThrottle;
pub use overload::Overload;
pub use ping::{ClientProbe, StreamEnd};
pub use proxies::Proxies;
pub use tenure_dial::{DialTimeouts, Security};
pub use tenure_dial::{Wire, check_listed_url, root_cause};
pub use turns::{run_in_turns, set_low_priority, watch_backlog};
pub use upgrade::{UpgradeReply, Upgraded, accept_upgrade, is_upgrade_request, request_upgrade};

/// A connection wrapped for hyper.
pub type HyperWire = hyper_util::rt::TokioIo<Wire>;
