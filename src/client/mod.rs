//! The Rust client for the REST API (rank 5), which the CLI and the tests use. It also has a client for etcd's API, for
//! copying from an etcd.
//!
//! Invariants: a request is built once, as data, and is then either sent or printed as a `curl` line. It is retried on
//! another endpoint only if the first certainly did not apply it: nothing was sent, it was a read, or the response was
//! retryable and said `applied: no`. A write whose connection broke is retried only if it is safe to repeat. Every
//! error says whether a write may have been applied. Outside this module, only the CLI's benchmark, `node::signed` and
//! the backup's bucket connections may use reqwest (`tests/tidy.rs` checks this). It must not know the service, the
//! state machine, terminals or exit codes.

mod compat;
mod credentials;
mod curl;
mod endpoint;
mod entry;
mod error;
pub mod etcd;
mod key;
mod lines;
pub mod oidc;
mod request;
mod transport;
mod watch;

#[doc(hidden)]
pub use crate::client::compat::client::*;
pub use crate::model::quote;
pub use credentials::Credentials;
pub use curl::curl_line;
pub use endpoint::Endpoint;
pub use entry::{Entry, TextOrBase64, bytes_to_json_field};
pub use error::{Applied, Error, Kind, Problem};
pub use key::{encode_component, encode_key_path};
pub use lines::Lines;
pub use request::{Body, Method, Request};
pub(crate) use transport::format_api_duration;
pub use transport::{Answer, Attempt, Client, Options, Stream, Upload};
pub use watch::{ReconnectingWatch, WatchEvent, WatchUpdate};
