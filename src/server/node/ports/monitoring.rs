//! The monitoring port. It serves health checks and metrics, and needs no client certificate or user.

use super::limits;
use crate::config::Settings;
use crate::error::{NodeError, io_error};
use futures_util::FutureExt;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_net::Listener;
use tenure_net::tls::ServerTls;

const CONNECTIONS_MAX: usize = 64;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The monitoring listener, if one is configured.
#[derive(Debug)]
pub(crate) struct MetricsPort {
    listener: Option<Listener>,
    is_secure: bool,
}

impl MetricsPort {
    pub(crate) async fn bind(config: &Settings) -> Result<Self, NodeError> {
        let Some(at) = config.listen_metrics else { return Ok(Self { listener: None, is_secure: false }) };
        let failed = io_error(format!("listen on {} for metrics", at.address), "--listen-metrics");
        let listener = Listener::bind(at.address).await.map_err(failed)?;
        Ok(Self { listener: Some(listener), is_secure: at.is_secure })
    }

    /// Enables TLS if `listen-metrics` asks for it.
    pub(crate) fn with_tls(self, tls: Option<ServerTls>) -> Self {
        let tls = tls.filter(|_| self.is_secure);
        Self { listener: self.listener.map(|listener| listener.with_tls(tls)), ..self }
    }

    pub(crate) fn serve(self, handlers: &tenure_api::Handlers, tasks: &TaskSet) {
        let Some(listener) = self.listener else { return };
        let (allowed, stopping) = (limits::build_limits(CONNECTIONS_MAX), tasks.stopping().clone());
        let serving = listener.serve(handlers.for_monitoring(), allowed, tasks.clone(), stopping, DRAIN_TIMEOUT);
        tasks.spawn("metrics port", serving.map(drop));
    }
}
