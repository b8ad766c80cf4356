//! The frame protocol: length-prefixed messages on one connection. It costs less than gRPC, which needs HTTP/2's flow
//! control and several tasks for each message.
//!
//! A connection carries any number of calls, and one stream at a time. A new stream replaces the previous one. One task
//! on each end does all of its reading and writing.
//!
//! Invariants: buffers are bounded; each end keeps writing while it cannot read, and the reverse; a connection is
//! closed if the other end goes silent. A stream whose reader stalls delays the connection's calls, so the control lane
//! carries no streams. After a few seconds of that, TCP's timeout for unacknowledged data closes the connection. This
//! module must not know how a connection is opened, or who is admitted.

mod caller;
mod frame;
mod pump;
mod responder;
mod stream;
#[cfg(test)]
mod tests;

pub(super) use caller::{StreamOpener, run_caller};
pub(super) use responder::run_responder;

/// The protocol's name in the HTTP `Upgrade` header.
pub(super) const PROTOCOL: &str = "tenure-frames/1";
