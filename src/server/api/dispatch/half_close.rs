//! Decides which requests are plain: they finish although their client has closed its sending side.
//!
//! A client that has gone looks the same. So a request is not plain if it may last long, or if it can create, renew or
//! release a claim: run late, it could bring back a claim that was released, or end the next one. The decision comes
//! before routing, so this module must not know more than the method and the URL.

use crate::State;
use crate::priority::asks_to_wait;
use axum::body::Body;
use hyper::{Method, Request, Uri, Version};
use std::sync::Arc;
use std::time::Duration;
use tenure_model::to_millis;
use tenure_net::{ProcessClock, RequestBody};

/// A member that was paused reads the requests that have piled up within this time.
const BACKLOG_READ_TIME: Duration = Duration::from_secs(1);

impl ProcessClock for State {
    fn monotonic_ms(&self) -> u64 {
        to_millis(self.clock.monotonic())
    }

    fn has_just_resumed(&self) -> bool {
        self.service.lease().was_paused_within(BACKLOG_READ_TIME)
    }
}

pub(super) fn allow_half_close_if_plain(request: Request<RequestBody>, state: &Arc<State>) -> Request<Body> {
    if request.version() < Version::HTTP_2 && is_plain(request.method(), request.uri()) {
        request.body().allow_half_close(state);
    }
    request.map(Body::new)
}

fn is_plain(method: &Method, uri: &Uri) -> bool {
    let path = uri.path();
    !asks_to_wait(uri) && (path.starts_with("/v1/kv/") || is_plain_path(method, path))
}

fn is_plain_path(method: &Method, path: &str) -> bool {
    let mut segments = path.split('/').skip(1);
    match [(); 4].map(|()| segments.next().unwrap_or_default()) {
        ["v1", "locks" | "semaphores" | "elections", _, rest] => method.is_safe() && rest != "observe",
        ["v1", "watch" | "snapshot", ..] | ["v1", "leases", _, "hold"] | ["v1", "backups", "dry-run", _] => false,
        // The concurrency recipes of etcd take a lock with a transaction.
        ["v3" | "v3beta", service, call, _] => !matches!(
            (service, call),
            ("watch" | "lock", _)
                | ("election", "campaign" | "proclaim" | "resign" | "observe")
                | ("kv", "txn")
                | ("maintenance", "snapshot")
        ),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dispatch::precheck::Lifetime;
    use crate::operation::Effect;
    use crate::routes::Operation;

    #[test]
    fn operations_are_plain_unless_they_last_long_or_change_claims() {
        for &operation in Operation::ALL {
            let def = operation.def();
            let uri: Uri = def.route.path.replace(['{', '}'], "").parse().unwrap();
            let is_claim = ["/v1/locks", "/v1/semaphores", "/v1/elections"].map(|root| uri.path().starts_with(root));
            let expected = match operation {
                // It lasts only as long as its body.
                Operation::KvImport => true,
                // Only one runs at a time.
                Operation::BackupsDryRun => false,
                _ if def.effect == Effect::Streams || (def.effect.is_write() && is_claim.contains(&true)) => false,
                _ => Lifetime::from_request(operation, &uri) == Lifetime::Short,
            };
            assert_eq!(is_plain(&def.route.method.parse().unwrap(), &uri), expected, "{operation:?}");
        }
        for (target, expected) in [
            ("/v1/kv/watch/hold", true),
            ("/v1/kv/a?wait=1m", false),
            ("/v3/kv/put", true),
            ("/v3beta/kv/txn", false),
            ("/v3/lock/lock", false),
            ("/v3/watch", false),
        ] {
            assert_eq!(is_plain(&Method::POST, &target.parse().unwrap()), expected, "{target}");
        }
    }
}
