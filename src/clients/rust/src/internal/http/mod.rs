//! Requests to the REST API, and failover between endpoints.
//!
//! Invariants: a request is built once, as data. It is retried on another endpoint only if the first certainly did not
//! apply it, or if it is safe to repeat. Every error says whether a write may have been applied. It must not know what
//! requests mean.

mod credentials;
#[cfg(feature = "program")]
mod dial;
mod endpoint;
mod entry;
mod error;
mod key;
mod lines;
mod request;
mod transport;
mod watch;

pub use credentials::Credentials;
pub use endpoint::{Endpoint, check_credentials_allowed};
pub use entry::Entry;
pub use error::{Applied, Error, Kind, Problem};
pub use key::{encode_component, encode_key_path};
pub use lines::Lines;
pub use request::{Body, Method, Request};
pub use tenure_dial::internal::trim_file_password;
pub use tenure_messages::data::{bytes_to_json_field, from_text_or_base64};
pub(crate) use transport::Patience;
pub use transport::{Answer, Attempt, Client, Options, Stream, Upload, format_api_duration};
pub(crate) use watch::ReconnectingWatch;
pub use watch::{WatchEvent, WatchUpdate};

/// Returns a number from the system's random source, which forked processes do not share.
pub(crate) fn random() -> Result<u64, Error> {
    getrandom::u64().map_err(|error| Error::Local { context: "random numbers".to_owned(), message: error.to_string() })
}

/// Runs a blocking call on a thread of its own. tokio's threads would delay the program's exit until it returns.
fn run_detached(call: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    std::thread::Builder::new().name("tenure-blocking".to_owned()).spawn(call).map(drop)
}
