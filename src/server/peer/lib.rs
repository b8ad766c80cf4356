//! The transport between members. It carries opaque bytes, with three connections to each peer, so that neither a large
//! append nor a snapshot delays a heartbeat. Appends and calls use `frames`. Snapshots use gRPC streams. Clients'
//! requests that are relayed to another member have a connection of their own.
//!
//! Invariants: no request is answered until both ends have shown that they belong to one cluster and have the identity
//! that the other expects; a request reported as "never sent" was never sent; an unreachable peer is retried with
//! growing, jittered pauses. It must not know what the bytes mean, or what handles them.

mod admission;
mod codec;
mod exchange;
mod frames;
mod handler;
mod hello;
mod introduction;
mod link;
mod lookup;
mod meet_client;
mod recent_admissions;
mod server;
mod transport;

#[cfg(test)]
mod tests;

pub use admission::JoinTimeKeys;
pub use hello::Identity;
pub use introduction::Introduction;
pub use meet_client::{MeetClient, MeetError};
pub use server::{MeetHandler, PeerServer};
pub use transport::Settings;
pub use transport::{PeerRelay, PeerTransport};
