//! Lets any member answer for any namespace. A member that has no voting replica of the namespace's group passes the
//! request to one that has (a holder), and the response back, without decoding either.
//!
//! Invariants: a request is relayed at most once; the holder identifies the caller, decides, and writes the audit line;
//! what the relay says about the client is believed only on the peer port. It must not know how members are reached.

mod envelope;
mod holder;
mod holds;
mod route;
mod sender;

pub(super) use holder::{Relayed, serve_relayed};
pub(super) use holds::HoldTtl;
pub(super) use route::{Destination, Route};
pub(super) use sender::Relay;
