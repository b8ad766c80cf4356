//! The client port while a member waits for the others of a cluster that forms: it says that the process lives, so
//! that nobody restarts it, and refuses the rest. Afterwards the same socket is served with everything.

use crate::api;
use crate::env::TaskSet;
use crate::net::Listener;
use futures_util::FutureExt;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Until then requests wait with the kernel, and are answered by the member itself if it is there by then.
const OPENS_AFTER: Duration = Duration::from_secs(2);
const CONNECTIONS_MAX: usize = 64;
const DRAIN: Duration = Duration::from_secs(1);

/// Open while `forming` takes longer than usual.
pub(super) async fn beside<T>(listener: &Listener, tasks: &TaskSet, forming: impl Future<Output = T>) -> T {
    let mut forming = pin!(forming);
    if let Ok(formed) = timeout(OPENS_AFTER, &mut forming).await {
        return formed;
    }
    let closing = CancellationToken::new();
    match listener.again() {
        Ok(listener) => {
            let limits = super::ports::limits(CONNECTIONS_MAX);
            let serving = listener.serve(api::lobby, limits, tasks.clone(), closing.clone(), DRAIN);
            tasks.spawn("lobby", serving.map(drop));
        }
        Err(error) => tracing::warn!(%error, "nobody is told that this member waits"),
    }
    let formed = forming.await;
    closing.cancel();
    formed
}
