//! The two clusters of an import, and how calls to them are retried. It must not know what is copied.

use crate::client::Endpoint;
use crate::client::etcd::{Etcd, EtcdError, Login, ServerInfo};
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::{Clock as _, SystemClock};
use tenure_shell::exit::{self, CliError};

/// How long a call to a cluster that does not answer is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The reason why a pass stopped.
#[derive(Debug)]
pub(super) enum PassError {
    /// Another pass can recover from this.
    Recoverable(String),
    Failed(CliError),
}

impl From<CliError> for PassError {
    fn from(error: CliError) -> Self {
        Self::Failed(error)
    }
}

#[derive(Debug)]
pub(super) struct Clusters {
    pub(super) source: Cluster,
    pub(super) target: Cluster,
    pub(super) clock: SystemClock,
}

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) etcd: Etcd,
    pub(super) about: ServerInfo,
    /// The hint for a user who may have given the wrong address.
    address_hint: &'static str,
}

impl Cluster {
    pub(super) async fn connect(
        endpoints: Vec<Endpoint>,
        login: Login,
        address_hint: &'static str,
    ) -> Result<Self, CliError> {
        let (etcd, about) = Etcd::connect(endpoints, login).await.map_err(|error| to_cli_error(error, address_hint))?;
        Ok(Self { etcd, about, address_hint })
    }

    /// Retries a call for a minute, on each endpoint in turn. The outer error means that the cluster stayed
    /// unavailable.
    pub(super) async fn call_with_retry<T>(
        &mut self,
        call: impl AsyncFn(&Etcd) -> Result<T, EtcdError>,
    ) -> Result<Result<T, EtcdError>, CliError> {
        let (clock, mut backoff) = (SystemClock::new(), Backoff::new(PAUSE_FIRST, PAUSE_MAX));
        let deadline = clock.monotonic() + RETRY_TIMEOUT;
        loop {
            match call(&self.etcd).await {
                Err(error) if error.is_retryable() && clock.monotonic() < deadline => {}
                Err(error @ EtcdError::Unavailable { .. }) => return Err(self.convert_error(error)),
                answer => return Ok(answer),
            }
            tokio::time::sleep(backoff.next_pause()).await;
            self.etcd.fail_over().await;
        }
    }

    /// Like `call_with_retry`, for a caller that handles no error itself.
    pub(super) async fn call_or_fail<T>(
        &mut self,
        call: impl AsyncFn(&Etcd) -> Result<T, EtcdError>,
    ) -> Result<T, CliError> {
        self.call_with_retry(call).await?.map_err(|error| self.convert_error(error))
    }

    pub(super) fn convert_error(&self, error: EtcdError) -> CliError {
        to_cli_error(error, self.address_hint)
    }
}

fn to_cli_error(error: EtcdError, address_hint: &str) -> CliError {
    let (code, hint) = match &error {
        EtcdError::Usage(text) => return CliError::Usage(text.clone()),
        EtcdError::Unavailable { .. } => (exit::UNAVAILABLE, Some(address_hint)),
        EtcdError::NotEtcd { .. } => (exit::OTHER, Some(address_hint)),
        EtcdError::Compacted { .. } => (exit::COMPACTED, None),
        EtcdError::Denied { .. } | EtcdError::LoggedOut { .. } => (
            exit::DENIED,
            Some("--etcd-user sets the user for etcd, and --user the user for this cluster; the role root is required"),
        ),
        EtcdError::LeaseNotFound { .. } => (exit::NOT_FOUND, None),
        EtcdError::Refused { .. } => (exit::OTHER, None),
    };
    CliError::Failed { message: error.to_string(), hint: hint.map(str::to_owned), code }
}
