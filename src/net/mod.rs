//! Listening, accepting and draining HTTP connections (rank 0): HTTP/1.1 and HTTP/2 on one port, with and without TLS;
//! and dialling others.
//!
//! Invariants: the number of connections is bounded, and no client takes them all; a connection that
//! is silent in the middle of a request's head, that stays idle, or that does not take its answer is
//! closed; shutdown first lets requests finish, then cuts. It must not know routes, or anything else of the product.

mod authority;
mod cause;
mod connection;
mod greeting;
mod limits;
mod listen;
mod places;
mod proxies;
mod quiet;
mod share;
pub mod tls;
mod wire;

pub use cause::root_cause;
pub use connection::{Client, NoPlace, Vanishing};
pub use greeting::{Encrypted, ServerName, Unprotected};
pub use limits::Limits;
pub use listen::{Listener, Port};
pub use proxies::Proxies;
pub use quiet::Quiet;
pub use wire::{Patience, Security, Wire};

/// A connection as hyper takes it.
pub type HyperWire = hyper_util::rt::TokioIo<Wire>;
