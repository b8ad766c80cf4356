//! `POST /v1/leases/{id}/hold`: the server renews a lease for as long as the connection is open.
//!
//! Invariants: the response starts only after a first renewal. Each line reports an event, and the last one says why
//! the stream ended. If the client disconnects, its lease is revoked unless it opted out. A member that shuts down
//! revokes nothing, so the client can continue on another member. An HTTP/2 client must answer a ping before each
//! renewal. With `renew=false` the client renews by itself, and the stream only ties the lease to the connection.
//!
//! With `unless_renewed`, a stream cannot end a lease that was renewed since the stream went silent. How the stream has
//! ended says when that was (`find_silence_start`).

use super::lease_id_from_path;
use crate::access::credentials::Relayed;
use crate::body::Body;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::receive;
use crate::relay::disconnect::{
    RENEWAL_IN_FLIGHT, TENURE_CLIENT_CLOSED, TENURE_ON_DISCONNECT, UNLESS_RENEWED, WATCHING_ACK_TIMEOUT,
    wait_for_ending,
};
use crate::relay::{HoldTtl, Progress, ResumePoint};
use crate::rest::codec::fields::QueryOrBodyParams;
use crate::rest::codec::query::AllowedParams;
use crate::rest::codec::streaming::{NDJSON, reply_with_stream};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::stream::unfold;
use hyper::header::HeaderValue;
use hyper::{StatusCode, Version};
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::service_names::LOST_CONTACT_TAG;
use tenure_env::{Clock, TaskSet};
use tenure_model::limits::HOLD_TIMEOUT_S;
use tenure_model::{Failure, LeaseId, Rejection};
use tenure_net::{AckTimeout, ClientProbe, StreamEnd};
use tenure_service::{Context, ReadOptions, Service};

const HOLD: AllowedParams =
    AllowedParams { allowed: &[&["revoke_on_disconnect", "unless_renewed", "every", "renew"], NAMESPACE, ALWAYS] };

/// The longest gap between two lines, so that each side notices when the other is gone.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// The delay before retrying a renewal that failed temporarily.
const RETRY_DELAY: Duration = Duration::from_millis(200);
const RENEW_INTERVAL_MIN: Duration = Duration::from_millis(100);
const REVOKE_TIMEOUT: Duration = Duration::from_secs(10);
/// With `unless_renewed`, how long a renewal may take that is on its way when the stream ends.
const DISCONNECT_GRACE: Duration = Duration::from_millis(1500);
/// The kernel refuses a timeout of more than 24 days.
const ACK_TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

pub(crate) async fn hold_lease(call: &mut Call) -> Outcome {
    let query = call.parse_query(&HOLD)?;
    let id = lease_id_from_path(call)?;
    call.require_content_type(&["application/json"])?;
    let mut context = call.build_context(&query)?;
    let is_relayed = call.parts.extensions.get::<Relayed>().is_some();
    if is_relayed && call.parts.headers.contains_key(TENURE_CLIENT_CLOSED) {
        let silence_start = ready(Some(call.state.clock.monotonic() + RENEWAL_IN_FLIGHT));
        let (service, context) = (call.service.clone(), context.for_follow_up(REVOKE_TIMEOUT));
        let revoke = revoke_unless_renewed(service, context, id, silence_start, || StreamEnd::ClosedByClient);
        call.state.tasks.spawn("revoke of a held lease", revoke);
        return call.json_response(StatusCode::OK, None, Writer::default());
    }
    let body = receive::read_whole_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let revoke = scalars.take_flag_or("revoke_on_disconnect", true)?;
    let unless_renewed = scalars.take_flag_or("unless_renewed", false)?;
    let renews = scalars.take_flag_or("renew", true)?;
    let every = scalars.take_duration("every")?;
    scalars.reject_unknown_fields()?;
    call.admission = None;
    let answer = call.service.lease().keep_alive(&context, id).await?;
    let ttl = Duration::from_millis(answer.body);
    let every = match every {
        None => ttl / 3,
        Some(every) if every < RENEW_INTERVAL_MIN || every > ttl / 2 => {
            let problem = format!("`every` must be between 100ms and half of the TTL, which is {} ms", ttl.as_millis());
            return Err(Problem::invalid_parameter("every", problem));
        }
        Some(every) => every,
    };
    // A renewal that takes longer than this is retried.
    context.timeout = every.max(Duration::from_secs(1));
    let admission = call.reserve_response_budget(0)?;
    let clock = Arc::clone(&call.state.clock);
    let now = clock.monotonic();
    let (probe, resume_point) = (ClientProbe::default(), ResumePoint::default());
    let held = LeaseHoldStream {
        guard: RevokeOnDrop {
            service: call.service.clone(),
            tasks: call.state.tasks.clone(),
            context: context.for_follow_up(REVOKE_TIMEOUT),
            id,
            revoke,
            unless_renewed,
            is_relayed,
            probe: probe.clone(),
            clock: Arc::clone(&clock),
            opened_at: now,
            last_line_at: None,
        },
        clock,
        context,
        renews,
        renew_interval: every,
        renew_at: now + every,
        heartbeat_at: now + HEARTBEAT_INTERVAL,
        first_line: Some(format_renewed_line(id, answer.body)),
        ended: false,
        resume_point: resume_point.clone(),
    };
    // An idle stream should be small, so its state and its calls to the leader are boxed.
    let lines = unfold(Box::new(held), |mut held| async move {
        let line = held.next_line().await?;
        Some((Ok::<_, io::Error>(line), held))
    });
    let mut reply = reply_with_stream(answer.header, Body::from_stream(lines).with_admission(Some(admission)), NDJSON);
    let ack_timeout = ttl.min(match unless_renewed {
        true if !renews && call.parts.version < Version::HTTP_2 => WATCHING_ACK_TIMEOUT,
        true => ACK_TIMEOUT_MAX,
        false => Duration::from_secs(HOLD_TIMEOUT_S),
    });
    reply.response.extensions_mut().insert(AckTimeout(ack_timeout));
    reply.response.extensions_mut().insert(probe);
    let on_disconnect = match (revoke, unless_renewed) {
        (false, _) => "keep",
        (true, false) => "revoke",
        (true, true) => UNLESS_RENEWED,
    };
    reply.response.headers_mut().insert(TENURE_ON_DISCONNECT, HeaderValue::from_static(on_disconnect));
    if call.service.namespace().is_some() {
        reply.response.extensions_mut().insert(resume_point);
    }
    if renews {
        reply.response.extensions_mut().insert(HoldTtl(ttl));
    }
    Ok(reply)
}

struct LeaseHoldStream {
    guard: RevokeOnDrop,
    clock: Arc<dyn Clock>,
    context: Context,
    /// False if the client renews by itself. The stream then only checks whether the lease has ended.
    renews: bool,
    renew_interval: Duration,
    renew_at: Duration,
    heartbeat_at: Duration,
    first_line: Option<Bytes>,
    ended: bool,
    resume_point: ResumePoint,
}

impl LeaseHoldStream {
    /// Returns the next line, or `None` after the last.
    async fn next_line(&mut self) -> Option<Bytes> {
        if self.ended {
            return None;
        }
        if let Some(first) = self.first_line.take() {
            return Some(first);
        }
        let service = self.guard.service.clone();
        let line = service.stopping().run_until_cancelled(self.wait_for_renewal_or_heartbeat()).await;
        if line.is_none() && service.has_moved() && service.can_hand_over() {
            self.resume_point.set_progress(Progress::Stream);
            return None;
        }
        let line = line.unwrap_or_else(|| self.end_with_code("shutting-down"));
        let now = self.clock.monotonic();
        (self.guard.last_line_at, self.heartbeat_at) = (Some(now), now + HEARTBEAT_INTERVAL);
        Some(line)
    }

    async fn wait_for_renewal_or_heartbeat(&mut self) -> Bytes {
        loop {
            if self.heartbeat_at <= self.renew_at {
                self.sleep_until(self.heartbeat_at).await;
                return format_json_line(|json| json.write_string("type", "heartbeat"));
            }
            self.sleep_until(self.renew_at).await;
            let id = self.guard.id;
            let next_check = self.clock.monotonic() + self.renew_interval;
            if !self.renews
                || tokio::time::timeout(self.renew_interval, self.guard.probe.wait_for_client()).await.is_err()
            {
                if self.has_lease_ended().await {
                    return self.end_with_code("lease-not-found");
                }
                self.renew_at = next_check;
                continue;
            }
            let now = self.clock.monotonic();
            match Box::pin(self.guard.service.lease().keep_alive(&self.context, id)).await {
                Ok(answer) => {
                    self.renew_at = now + self.renew_interval;
                    return format_renewed_line(id, answer.body);
                }
                Err(Failure::Rejected(Rejection::LeaseNotFound(_))) => return self.end_with_code("lease-not-found"),
                Err(Failure::Rejected(_)) => return self.end_with_code("forbidden"),
                // The TTL bounds how long this can go on.
                Err(Failure::Unavailable { .. } | Failure::Fault(_)) => {
                    self.renew_at = self.clock.monotonic() + RETRY_DELAY
                }
            }
        }
    }

    /// A lease that is missing here is looked up again after a barrier, because this member may be behind.
    async fn has_lease_ended(&self) -> bool {
        let (leases, id) = (self.guard.service.lease(), self.guard.id);
        leases.ttl_ms(id).is_none()
            && matches!(
                Box::pin(leases.describe(&self.context, ReadOptions::default(), id, None)).await,
                Err(Failure::Rejected(_))
            )
    }

    async fn sleep_until(&self, at: Duration) {
        tokio::time::sleep(at.saturating_sub(self.clock.monotonic())).await;
    }

    fn end_with_code(&mut self, code: &str) -> Bytes {
        self.ended = true;
        self.guard.revoke = false;
        format_json_line(|json| {
            json.write_string("type", "ended");
            json.write_string("code", code);
        })
    }
}

fn format_renewed_line(id: LeaseId, ttl_ms: u64) -> Bytes {
    format_json_line(|json| {
        json.write_string("type", "renewed");
        json.write_string("id", &format!("{id:016x}"));
        json.write_u64("ttl_ms", ttl_ms);
    })
}

fn format_json_line(members: impl FnOnce(&mut Writer)) -> Bytes {
    let mut json = Writer::with_capacity(80);
    json.begin_object();
    members(&mut json);
    json.end_object();
    json.end_line();
    json.into_bytes().into()
}

/// Revokes the lease when the stream is dropped before its end.
struct RevokeOnDrop {
    service: Service,
    tasks: TaskSet,
    context: Context,
    id: LeaseId,
    revoke: bool,
    unless_renewed: bool,
    /// The probe sees only a relaying member. If the client closes the stream, that member says so with another
    /// request.
    is_relayed: bool,
    probe: ClientProbe,
    clock: Arc<dyn Clock>,
    opened_at: Duration,
    /// When the last line was sent. The first does not count, because it answers a request that has just got through.
    last_line_at: Option<Duration>,
}

impl RevokeOnDrop {
    /// Returns the moment after which a renewal shows that the client has outlived its stream. `None` if the end of the
    /// stream says nothing about the client.
    ///
    /// | The stream | Silent since | Why |
    /// |---|---|---|
    /// | was closed | now | the client's host does that when the process dies |
    /// | was reset soon after a line | unknown | a firewall may have answered, without the client noticing |
    /// | was reset at another time | it opened | a killed process had unread lines, or the network did it |
    /// | timed out, or this member was paused | unknown | the client may have moved on long ago |
    fn find_silence_start(&self) -> impl Future<Output = Option<Duration>> + use<> {
        let (probe, service, opened_at, now) =
            (self.probe.clone(), self.service.clone(), self.opened_at, self.clock.monotonic());
        let may_be_response = self.last_line_at.is_some_and(|sent_at| now <= sent_at + WATCHING_ACK_TIMEOUT);
        async move {
            match wait_for_ending(&probe, &service).await {
                StreamEnd::ClosedByClient => Some(now + RENEWAL_IN_FLIGHT),
                StreamEnd::Reset if !may_be_response => Some(opened_at + RENEWAL_IN_FLIGHT),
                StreamEnd::Reset | StreamEnd::Broken => None,
            }
        }
    }
}

impl Drop for RevokeOnDrop {
    fn drop(&mut self) {
        let knows_nothing = self.probe.is_cut_off() || (self.unless_renewed && self.is_relayed);
        if !self.revoke || self.service.stopping().is_cancelled() || knows_nothing {
            return;
        }
        let (service, id, context) = (self.service.clone(), self.id, self.context.clone());
        let probe = self.probe.clone();
        let revoke = match self.unless_renewed {
            true => revoke_unless_renewed(service, context, id, self.find_silence_start(), move || probe.find_ending())
                .boxed(),
            false => async move {
                let ending = wait_for_ending(&probe, &service).await;
                revoke_lease(service, context, id, ending).await
            }
            .boxed(),
        };
        self.tasks.spawn("revoke of a held lease", revoke);
    }
}

async fn revoke_unless_renewed(
    service: Service,
    context: Context,
    id: LeaseId,
    silence_start: impl Future<Output = Option<Duration>>,
    find_ending: impl FnOnce() -> StreamEnd,
) {
    let is_abandoned = service.lease().stays_unrenewed(id, silence_start, DISCONNECT_GRACE);
    if service.stopping().run_until_cancelled(is_abandoned).await == Some(true) {
        revoke_lease(service, context, id, find_ending()).await;
    }
}

/// Unless the client has closed the stream, it may still be running. The revoke's message tells readers so.
async fn revoke_lease(service: Service, context: Context, id: LeaseId, ending: StreamEnd) {
    let service = match ending {
        StreamEnd::ClosedByClient => service,
        StreamEnd::Reset | StreamEnd::Broken => {
            service.with_message(&format!("{LOST_CONTACT_TAG}the connection that held the lease broke"))
        }
    };
    match service.lease().revoke(&context, id, None).await {
        Ok(_) | Err(Failure::Rejected(Rejection::LeaseNotFound(_))) => {}
        Err(failure) => tracing::debug!(%failure, "could not revoke a held lease; it will expire"),
    }
}
