//! Serves the client port while a member waits for its cluster to form. It reports that the process is alive, so that
//! nothing restarts it, and rejects all other requests. The full API later takes over the same socket.

use futures_util::FutureExt;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_net::Listener;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Before this delay, connections wait in the kernel's backlog. If the cluster forms in time, the full API answers
/// them.
const OPENS_AFTER: Duration = Duration::from_secs(2);
const CONNECTIONS_MAX: usize = 64;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Awaits `forming`, and serves the lobby if that takes longer than `OPENS_AFTER`.
pub(crate) async fn serve_while_forming<T>(
    listener: &Listener,
    tasks: &TaskSet,
    forming: impl Future<Output = T>,
) -> T {
    let mut forming = pin!(forming);
    if let Ok(formed) = timeout(OPENS_AFTER, &mut forming).await {
        return formed;
    }
    let closing = CancellationToken::new();
    match listener.try_clone() {
        Ok(listener) => {
            let limits = crate::ports::limits::build_limits(CONNECTIONS_MAX);
            let serving =
                listener.serve(tenure_api::respond_before_join, limits, tasks.clone(), closing.clone(), DRAIN_TIMEOUT);
            tasks.spawn("lobby", serving.map(drop));
        }
        Err(error) => tracing::warn!(%error, "cannot serve health checks while waiting for the cluster to form"),
    }
    let formed = forming.await;
    closing.cancel();
    formed
}
