//! A client for Tenure: keys, watches, locks with fencing, leader election and service discovery.
//!
//! Start with [`Tenure`]. Programs without tokio use [`blocking::Tenure`].
//!
//! ```
//! # tenure_test_node::run(async |t| {
//! # /*
//! let t = tenure_client::Tenure::connect("10.0.0.1,10.0.0.2,10.0.0.3")?;
//! # */
//! let lock = t.lock("deploy").wait(std::time::Duration::from_secs(60)).await?;
//! lock.put("version", "v2").await?; // Err(Error::Fenced) once the lock is lost
//! lock.release().await?;
//! assert_eq!(t.get("version").await?.unwrap().text(), "v2");
//! # Ok(()) });
//! ```
//!
//! # What the client does for you
//!
//! - **It fails over.** If a member is down, cut off from the others, or silent for a second, the call goes to the next
//!   one, until the [timeout](Builder::timeout).
//! - **It repeats writes safely.** Each write has an `Idempotency-Key`, so it is applied once even if its answer is
//!   lost. If no answer arrives in time, you get [`Error::OutcomeUnknown`].
//! - **It renews** a [`Lock`], [`Leadership`] or [`Registration`] in a background task, and counts each TTL from when
//!   the renewal was sent. That task needs a tokio runtime that is not blocked.
//! - **It resumes a [`Watch`]** on another member without a gap, and says when it had to start over.
//!
//! Problems in the background, such as an invalid configuration, are logged with `tracing`. No error or log line
//! contains a password or token.

#![deny(missing_docs, unreachable_pub, unused_must_use, rust_2018_idioms)]
#![deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used, clippy::dbg_macro, clippy::large_futures)]
#![deny(clippy::await_holding_lock, clippy::cast_possible_truncation, clippy::cast_sign_loss)]

mod apply;
pub mod blocking;
mod client;
mod config;
mod error;
#[doc(hidden)]
pub mod internal;
mod keys;
mod lease;
mod live;
mod lock;
mod rate_limit;
mod scope;
mod services;
pub mod testing;
mod txn;
mod update;
mod watch;

pub use apply::{ApplyBuilder, ApplyResult};
pub use client::{Builder, Tenure};
pub use config::ConfigBuilder;
pub use error::{Cause, Error, Holder, Result};
#[doc(inline)]
pub use internal::instance::Instance;
pub use keys::{DeleteBuilder, Entry, PutBuilder};
pub use lease::Lease;
pub use live::{Live, Status};
pub use lock::{ElectBuilder, Leadership, Lock, LockBuilder};
pub use rate_limit::{RateLimit, RateLimitBuilder};
pub use services::{RegisterBuilder, Registration};
pub use tenure_dial::ClientTls;
pub use txn::{Compare, Op, TxnBuilder, TxnResult};
pub use watch::{Change, Revision, Watch, WatchBuilder};
