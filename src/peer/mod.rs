//! The transport between members (rank 5). It carries opaque bytes over gRPC streams, with three connections to each
//! peer, so that neither a large append nor a snapshot delays a heartbeat.
//!
//! Invariants: no request is answered until both ends have shown that they belong to one cluster and have the identity
//! that the other expects; a request reported as "never sent" was never sent; an unreachable peer is retried with
//! growing, jittered pauses. It must not know what the bytes mean, or what handles them.

mod admission;
mod codec;
mod door;
mod exchange;
mod hello;
mod introduction;
mod link;
mod transport;
mod visit;

#[cfg(test)]
mod tests;

pub use admission::{Acquaintances, Known};
pub use door::{Answerer, Door, Meeting};
pub use hello::Identity;
pub use introduction::Introduction;
pub use transport::{PeerTransport, Settings};
pub use visit::Visit;
