//! One health check of a service, by HTTP request, gRPC's health protocol or TCP connect.
//!
//! Invariant: each check has its own connection and a timeout. This module must not know what a failure leads to.

mod grpc;

use std::path::Path;
use std::time::Duration;
use tenure_client::internal::instance::Address;
use tenure_dial::ClientFiles;
use tenure_shell::client::{Client, Credentials, Endpoint, Method, Options, Request};
use tenure_shell::exit::CliError;
use tokio::net::TcpStream;

const LINE_CHARS_MAX: usize = 200;

#[derive(Debug)]
pub(crate) struct HealthProbe {
    protocol: Protocol,
    timeout: Duration,
}

#[derive(Debug)]
enum Protocol {
    Http {
        client: Box<Client>,
        request: Request,
    },
    Grpc {
        endpoint: Endpoint,
        service: String,
    },
    /// The `HOST:PORT` to connect to.
    Tcp(String),
}

impl HealthProbe {
    pub(crate) fn new(at: &Address, authorities: Option<&Path>, timeout: Duration) -> Result<Self, CliError> {
        let authority = format!("{}:{}", at.host, at.port);
        let parse_endpoint = |scheme: &str| {
            let files = ClientFiles { authorities: authorities.map(Path::to_owned), ..ClientFiles::default() };
            Endpoint::parse_all([format!("{scheme}://{authority}").as_str()].into_iter(), &files)
        };
        let protocol = match at.scheme.as_deref() {
            Some(scheme @ ("http" | "https")) => {
                let options = Options {
                    endpoints: parse_endpoint(scheme)?,
                    timeout,
                    send_timeout: false,
                    credentials: Credentials::default(),
                    namespace: None,
                };
                let path = if at.path.starts_with('/') { at.path.clone() } else { format!("/{}", at.path) };
                let request = Request::new(Method::Get, path).header("Connection", "close");
                Protocol::Http { client: Box::new(Client::new(options)?), request }
            }
            Some(scheme @ ("grpc" | "grpcs")) if !at.path.contains('?') => Protocol::Grpc {
                endpoint: parse_endpoint(if scheme == "grpcs" { "https" } else { "http" })?.remove(0),
                service: at.path.strip_prefix('/').unwrap_or_default().to_owned(),
            },
            Some("tcp") if at.path.is_empty() => Protocol::Tcp(authority),
            _ => {
                return Err(CliError::Usage(format!(
                    "the check {at}: expected http://, https://, grpc://HOST:PORT[/SERVICE], grpcs:// or tcp://HOST:PORT"
                )));
            }
        };
        Ok(Self { protocol, timeout })
    }

    /// Returns why the check has failed, if it has.
    pub(crate) async fn run(&self) -> Result<(), String> {
        let outcome = tokio::time::timeout(self.timeout, self.run_without_limit()).await;
        outcome.unwrap_or_else(|_| Err(format!("no response within {:?}", self.timeout)))
    }

    async fn run_without_limit(&self) -> Result<(), String> {
        match &self.protocol {
            Protocol::Tcp(authority) => match TcpStream::connect(authority).await {
                Ok(_) => Ok(()),
                Err(error) => Err(format!("{authority}: {error}")),
            },
            Protocol::Http { client, request } => match client.fetch_http_status(request).await {
                Ok(200..=299) => Ok(()),
                Ok(status) => Err(format!("status {status}")),
                Err(error) => Err(error.to_string()),
            },
            Protocol::Grpc { endpoint, service } => {
                Box::pin(grpc::require_serving(endpoint, service)).await.map_err(|why| to_plain_line(&why))
            }
        }
    }
}

/// Shortens another program's text for a check's message, and removes its colours and control characters.
pub(crate) fn to_plain_line(text: &str) -> String {
    let text = anstream::adapter::strip_str(text).to_string().replace(char::is_control, " ");
    text.trim().chars().take(LINE_CHARS_MAX).collect()
}
