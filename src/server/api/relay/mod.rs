//! Lets any member answer for any namespace. A member that has no voting replica of the namespace's group passes the
//! request to one that has (a holder), and the response back, without decoding either.
//!
//! Invariants: a request takes at most one hop; the holder identifies the caller, decides, and writes the audit line;
//! what the relay says about the client is believed only on the peer port. It must not know how members are reached.

mod continuation;
pub(super) mod disconnect;
mod envelope;
mod holder;
mod holds;
mod recording;
mod reroute;
mod resume;
mod route;
mod sender;
mod stalled;

pub(super) use continuation::{Continuation, ImportProgress, Progress, WatchProgress};
pub(super) use holder::serve_relayed;
pub(super) use holds::HoldTtl;
pub(super) use reroute::{RepeatableRequest, Reroute};
pub(super) use resume::{ResumePoint, append_resume_trailer, resume_after_moves};
pub(super) use route::{Destination, Route, find_home_of_unknown_user};
pub(super) use sender::Relay;
