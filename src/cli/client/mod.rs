//! The clients that the command line and the tests use (rank 5): the HTTP layer of the crate `tenure-client`, `curl`
//! lines, OpenID Connect, and a client for etcd's API, for copying from an etcd. New programs use `tenure-client`.
//!
//! Outside this module and that crate, only the CLI's benchmark, `node::tasks::jwt_keys` and the backup's bucket
//! connections may use reqwest (`tests/tidy` checks this). It must not know the service, the state machine, terminals
//! or exit codes.

mod curl;
pub(crate) mod direct;
pub mod etcd;
pub mod oidc;
pub(crate) mod replies;

pub use crate::model::quote;
pub use curl::curl_line;
#[doc(inline)]
pub use tenure_client::internal::http::{
    Answer, Applied, Attempt, Body, Client, Credentials, Endpoint, Entry, Error, Kind, Lines, Method, Options, Problem,
    ReconnectingWatch, Request, Stream, TextOrBase64, Upload, WatchEvent, WatchUpdate, bytes_to_json_field,
    encode_component, encode_key_path,
};
pub(crate) use tenure_client::internal::http::{check_credentials_allowed, format_api_duration, is_local_host};
