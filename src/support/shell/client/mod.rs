//! The HTTP layer of the crate `tenure-client`, and what commands add to it: `curl` lines, OpenID Connect, and
//! connections for gRPC. It must not know terminals or exit codes.

mod curl;
pub mod dial;
pub mod oidc;

pub use curl::curl_line;
pub use tenure_client::internal::http::{
    Answer, Applied, Body, Client, Credentials, Endpoint, Entry, Error, Kind, Lines, Method, Options, Problem, Request,
    Stream, Upload, WatchEvent, WatchUpdate, bytes_to_json_field, check_credentials_allowed, encode_component,
    format_api_duration, from_text_or_base64,
};
pub use tenure_model::quote;

pub const WHOAMI: &str = "/v1/auth/whoami";
