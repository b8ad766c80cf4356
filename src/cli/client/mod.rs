//! The clients that the command line and the tests use: the HTTP layer of the crate `tenure-client`, `curl`
//! lines, OpenID Connect, gRPC's health check, and a client for etcd's API, for copying from an etcd. Only what the
//! tests use is `pub`.
//!
//! Outside this module and that crate, only the CLI's benchmark, `node::tasks::jwt_keys` and the backup's bucket
//! connections may use reqwest (`tests/tidy` checks this). It must not know the service, the state machine, terminals
//! or exit codes.

mod curl;
pub(crate) mod direct;
pub mod etcd;
pub(crate) mod grpc_health;
pub(crate) mod oidc;
pub(crate) mod replies;

pub(crate) use curl::curl_line;
pub(crate) use tenure_client::internal::http::{
    Answer, Applied, Kind, Lines, Problem, Stream, Upload, WatchEvent, WatchUpdate, bytes_to_json_field,
    check_credentials_allowed, encode_component, format_api_duration, from_text_or_base64,
};
pub use tenure_client::internal::http::{Body, Client, Credentials, Endpoint, Entry, Error, Method, Options, Request};
pub(crate) use tenure_model::quote;
