//! `POST /v1/leases/{id}/hold`: the server renews a lease for as long as the connection is open.
//!
//! Invariants: the response starts only after a first renewal. Each line reports an event, and the last one says why
//! the stream ended. If the client disconnects, its lease is revoked unless it opted out. A member that shuts down
//! revokes nothing, so the client can continue on another member.

use super::fields::Scalars;
use super::leases::id_in_path;
use super::query::Names;
use super::streaming::{NDJSON, reply_with_stream};
use crate::api::body::Body;
use crate::api::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::receive;
use crate::env::{Clock, TaskSet};
use crate::model::limits::HOLD_TIMEOUT_S;
use crate::model::{Failure, LeaseId, Rejection};
use crate::net::Vanishing;
use crate::service::{Context, Service};
use bytes::Bytes;
use futures_util::stream::unfold;
use std::io;
use std::sync::Arc;
use std::time::Duration;

const HOLD: Names = Names { allowed: &[&["revoke_on_disconnect", "every"], NAMESPACE, ALWAYS] };

/// The longest gap between two lines, so that each side notices when the other is gone.
const HEARTBEAT: Duration = Duration::from_secs(5);
/// The delay before retrying a renewal that failed temporarily.
const RETRY: Duration = Duration::from_millis(200);
const EVERY_MIN: Duration = Duration::from_millis(100);
const REVOKE: Duration = Duration::from_secs(10);

pub(crate) async fn post(call: &mut Call) -> Outcome {
    let query = call.query(&HOLD)?;
    let id = id_in_path(call)?;
    call.body_is(&["application/json"])?;
    let mut context = call.context(&query)?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let revoke = scalars.maybe_flag("revoke_on_disconnect")?.unwrap_or(true);
    let every = scalars.duration("every")?;
    scalars.finish()?;
    call.admission = None;
    let answer = call.service.lease().keep_alive(&context, id).await?;
    let ttl = Duration::from_millis(answer.body);
    let every = match every {
        None => ttl / 3,
        Some(every) if every < EVERY_MIN || every > ttl / 2 => {
            let problem = format!("`every` is between 100ms and half of the TTL, which is {} ms", ttl.as_millis());
            return Err(Problem::parameter("every", problem));
        }
        Some(every) => every,
    };
    // A renewal that takes longer than this is retried.
    context.timeout = every.max(Duration::from_secs(1));
    let admission = call.admit_answer(0)?;
    let clock = Arc::clone(&call.state.clock);
    let now = clock.monotonic();
    let held = Held {
        guard: Guard {
            service: call.service.clone(),
            tasks: call.state.tasks.clone(),
            context: context.later(REVOKE),
            id,
            revoke,
        },
        clock,
        context,
        every,
        renew_at: now + every,
        heartbeat_at: now + HEARTBEAT,
        first: Some(renewed(id, answer.body)),
        ended: false,
    };
    let lines = unfold(held, |mut held| async move {
        let line = held.next().await?;
        Some((Ok::<_, io::Error>(line), held))
    });
    let mut reply = reply_with_stream(answer.header, Body::stream(lines).admitted(Some(admission)), NDJSON);
    reply.response.extensions_mut().insert(Vanishing(ttl.min(Duration::from_secs(HOLD_TIMEOUT_S))));
    Ok(reply)
}

struct Held {
    guard: Guard,
    clock: Arc<dyn Clock>,
    context: Context,
    every: Duration,
    renew_at: Duration,
    heartbeat_at: Duration,
    first: Option<Bytes>,
    ended: bool,
}

impl Held {
    /// Returns the next line, or `None` after the last.
    async fn next(&mut self) -> Option<Bytes> {
        if self.ended {
            return None;
        }
        if let Some(first) = self.first.take() {
            return Some(first);
        }
        let service = self.guard.service.clone();
        let line = service.stopping().run_until_cancelled(self.wait()).await;
        let line = line.unwrap_or_else(|| self.end("shutting-down"));
        self.heartbeat_at = self.clock.monotonic() + HEARTBEAT;
        Some(line)
    }

    async fn wait(&mut self) -> Bytes {
        loop {
            if self.heartbeat_at <= self.renew_at {
                self.sleep_until(self.heartbeat_at).await;
                return line(|json| json.text("type", "heartbeat"));
            }
            self.sleep_until(self.renew_at).await;
            let id = self.guard.id;
            let now = self.clock.monotonic();
            match self.guard.service.lease().keep_alive(&self.context, id).await {
                Ok(answer) => {
                    self.renew_at = now + self.every;
                    return renewed(id, answer.body);
                }
                Err(Failure::Rejected(Rejection::LeaseNotFound(_))) => return self.end("lease-not-found"),
                Err(Failure::Rejected(_)) => return self.end("forbidden"),
                // The TTL bounds how long this can go on.
                Err(Failure::Unavailable { .. } | Failure::Fault(_)) => self.renew_at = self.clock.monotonic() + RETRY,
            }
        }
    }

    async fn sleep_until(&self, at: Duration) {
        tokio::time::sleep(at.saturating_sub(self.clock.monotonic())).await;
    }

    fn end(&mut self, code: &str) -> Bytes {
        self.ended = true;
        self.guard.revoke = false;
        line(|json| {
            json.text("type", "ended");
            json.text("code", code);
        })
    }
}

fn renewed(id: LeaseId, ttl_ms: u64) -> Bytes {
    line(|json| {
        json.text("type", "renewed");
        json.text("id", &format!("{id:016x}"));
        json.count("ttl_ms", ttl_ms);
    })
}

fn line(members: impl FnOnce(&mut Writer)) -> Bytes {
    let mut json = Writer::with_capacity(80);
    json.open();
    members(&mut json);
    json.close();
    json.newline();
    json.into_bytes().into()
}

/// Revokes the lease when the stream is dropped before its end.
struct Guard {
    service: Service,
    tasks: TaskSet,
    context: Context,
    id: LeaseId,
    revoke: bool,
}

impl Drop for Guard {
    fn drop(&mut self) {
        if !self.revoke || self.service.stopping().is_cancelled() {
            return;
        }
        let (service, id, context) = (self.service.clone(), self.id, self.context.clone());
        self.tasks.spawn("revoke of a held lease", async move {
            match service.lease().revoke(&context, id, None).await {
                Ok(_) | Err(Failure::Rejected(Rejection::LeaseNotFound(_))) => {}
                Err(failure) => tracing::debug!(%failure, "could not revoke a held lease; it will expire"),
            }
        });
    }
}
