//! Periodic health checks of a service, by HTTP request or TCP connect.
//!
//! Invariant: each check has its own connection and a timeout.

use crate::args::Register;
use crate::client::{Client, Credentials, Endpoint, Method, Options, Request};
use crate::exit::CliError;
use crate::net::tls::ClientFiles;
use std::time::Duration;
use tenure_client::internal::instance::Address;
use tenure_client::internal::register::Health;
use tokio::net::TcpStream;
use tokio::sync::watch;

/// Maximum interval between checks until the first one passes.
const STARTUP_INTERVAL_MAX: Duration = Duration::from_millis(500);
const EVERY_MIN: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct HealthCheck {
    probe: Probe,
    interval: Duration,
    timeout: Duration,
    failure_threshold: u32,
}

#[derive(Debug)]
enum Probe {
    Http {
        client: Box<Client>,
        request: Request,
    },
    /// The `HOST:PORT` to connect to.
    Tcp(String),
}

impl HealthCheck {
    pub(super) fn from_args(args: &Register, at: &Address) -> Result<Self, CliError> {
        if args.every < EVERY_MIN || args.check_timeout < EVERY_MIN {
            return Err(CliError::Usage("--every and --check-timeout must be at least 100ms".to_owned()));
        }
        let authority = format!("{}:{}", at.host, at.port);
        let way = match at.scheme.as_deref() {
            Some(scheme @ ("http" | "https")) => {
                let files = ClientFiles { authorities: args.check_ca.clone(), ..ClientFiles::default() };
                let options = Options {
                    endpoints: Endpoint::parse_all([format!("{scheme}://{authority}").as_str()].into_iter(), &files)?,
                    timeout: args.check_timeout,
                    send_timeout: false,
                    credentials: Credentials::default(),
                    namespace: None,
                };
                let path = if at.path.starts_with('/') { at.path.clone() } else { format!("/{}", at.path) };
                let request = Request::new(Method::Get, path).header("Connection", "close");
                Probe::Http { client: Box::new(Client::new(options)?), request }
            }
            Some("tcp") if at.path.is_empty() => Probe::Tcp(authority),
            _ => return Err(CliError::Usage(format!("--check {at}: expected http://, https:// or tcp://HOST:PORT"))),
        };
        Ok(Self { probe: way, interval: args.every, timeout: args.check_timeout, failure_threshold: args.failures })
    }

    /// Runs checks forever, and publishes every change of health.
    pub(super) async fn run_forever(&self, health: &watch::Sender<Health>) -> std::convert::Infallible {
        let (mut failed, mut has_passed) = (0_u32, false);
        loop {
            let outcome = tokio::time::timeout(self.timeout, self.probe_once()).await;
            let outcome = outcome.unwrap_or_else(|_| Err(format!("no response within {:?}", self.timeout)));
            failed = if outcome.is_ok() { 0 } else { failed.saturating_add(1) };
            has_passed |= outcome.is_ok();
            let now = match outcome {
                Ok(()) => Some(Health::Passing),
                Err(why) if failed >= self.failure_threshold => Some(Health::Failing(why)),
                Err(_) => None,
            };
            health.send_if_modified(|health| match now {
                Some(now) if *health != Health::Leaving && *health != now => {
                    *health = now;
                    true
                }
                _ => false,
            });
            tokio::time::sleep(if has_passed { self.interval } else { self.interval.min(STARTUP_INTERVAL_MAX) }).await;
        }
    }

    async fn probe_once(&self) -> Result<(), String> {
        match &self.probe {
            Probe::Tcp(authority) => match TcpStream::connect(authority).await {
                Ok(_) => Ok(()),
                Err(error) => Err(format!("{authority}: {error}")),
            },
            Probe::Http { client, request } => match client.fetch_http_status(request).await {
                Ok(200..=299) => Ok(()),
                Ok(status) => Err(format!("status {status}")),
                Err(error) => Err(error.to_string()),
            },
        }
    }
}
