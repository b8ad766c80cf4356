//! `POST …/{name}/hold`: holds a claim for as long as the connection is open, and streams its state.
//!
//! Invariants: each line is the claim's current state. If the claim ends or the member shuts down, the last line is a
//! problem. A client that disconnects, or that stops answering HTTP/2 pings, keeps the claim no longer than its lease.

use super::request::{AcquireRequest, allowed_params_for_kind, claim_name_from_path, parse_acquire_request};
use super::{add_saved_claim, encode};
use crate::body::Body;
use crate::call::{Call, Outcome};
use crate::errors::problem::{Problem, ProblemContext};
use crate::json::Writer;
use crate::receive;
use crate::relay::{HoldTtl, Progress, ResumePoint};
use crate::rest::codec::idempotency;
use crate::rest::codec::streaming::{NDJSON, reply_with_stream};
use bytes::Bytes;
use futures_util::stream::unfold;
use std::io;
use std::time::Duration;
use tenure_model::limits::HOLD_TIMEOUT_S;
use tenure_model::{ClaimKind, to_millis};
use tenure_net::AckTimeout;
use tenure_service::Service;
use tenure_service::claims::{Acquired, Hold, HoldStep, SavedClaim};

pub(crate) async fn post(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.parse_query(allowed_params_for_kind(kind))?;
    let of = claim_name_from_path(call, kind)?;
    call.require_content_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let body = receive::read_whole_body(call).await?;
    let AcquireRequest { request, wait, enqueue } = parse_acquire_request(&query, &body, of)?;
    if enqueue {
        return Err(Problem::invalid_parameter(
            "enqueue",
            "`enqueue` cannot be used with `hold`, which reports when the claim is acquired",
        ));
    }
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    call.admission = None;
    let admission = call.reserve_response_budget(0)?;
    let continuation = call.continuation();
    let mut saved = continuation.saved_claim();
    let wait_ms = wait.map_or(0, to_millis);
    // A stream that has begun reports the end of its wait in a line, which a wait of zero would not do.
    let least = if saved.is_some() { Duration::from_millis(1) } else { Duration::ZERO };
    let wait = wait.map(|wait| continuation.remaining_wait(wait).max(least.min(wait)));
    let answer = call.service.claim().hold_or_resume(&context, request, wait, idempotency, &mut saved).await;
    let answer = answer.map_err(|failure| add_saved_claim(call, failure.into(), saved))?;
    let hold = match answer.body {
        Ok(hold) => hold,
        Err(Acquired::Refused { holder, waiting, waited_ms }) => {
            let refused = encode::not_acquired_error(kind, holder.as_ref(), waiting, waited_ms);
            return Err(add_saved_claim(call, refused.with_header(answer.header), saved));
        }
        Err(_) => return Err(super::super::kv::unexpected_reply_error("a claim that is none")),
    };
    let (probe, own_ttl) = (hold.client_probe(), hold.own_ttl());
    let resume_point = ResumePoint::default();
    let stream = ClaimHoldStream {
        hold: Some(hold),
        kind,
        request_id: call.request_id.clone(),
        service: call.service.clone(),
        saved,
        wait_ms,
        resume_point: resume_point.clone(),
    };
    let lines = unfold(stream, |mut stream| async move {
        let line = stream.next_line().await?;
        Some((Ok::<_, io::Error>(line), stream))
    });
    let mut reply = reply_with_stream(answer.header, Body::from_stream(lines).with_admission(Some(admission)), NDJSON);
    reply.response.extensions_mut().insert(AckTimeout(Duration::from_secs(HOLD_TIMEOUT_S)));
    reply.response.extensions_mut().insert(probe);
    if call.service.namespace().is_some() {
        reply.response.extensions_mut().insert(resume_point);
    }
    if let Some(ttl) = own_ttl {
        reply.response.extensions_mut().insert(HoldTtl(ttl));
    }
    idempotency::set_replayed_header(reply.response.headers_mut(), answer.replayed);
    Ok(reply)
}

struct ClaimHoldStream {
    /// `None` after the last line.
    hold: Option<Hold>,
    kind: ClaimKind,
    request_id: String,
    service: Service,
    saved: Option<SavedClaim>,
    wait_ms: u64,
    resume_point: ResumePoint,
}

impl ClaimHoldStream {
    async fn next_line(&mut self) -> Option<Bytes> {
        let step = self.hold.as_mut()?.next().await;
        let mut json = Writer::with_capacity(256);
        match step {
            HoldStep::Stands(claim) => json.write_message(&encode::describe_claim(&claim)),
            HoldStep::Refused { holder, waiting } => {
                let refused = encode::not_acquired_error(self.kind, holder.as_ref(), waiting, self.wait_ms);
                self.end_with_problem(&mut json, &refused);
            }
            HoldStep::Lost(failure) if self.service.should_hand_over(&failure) => {
                self.resume_point.set_progress(Progress::Claim(self.saved?));
                return None;
            }
            HoldStep::Lost(failure) => self.end_with_problem(&mut json, &Problem::from(failure)),
        }
        json.end_line();
        Some(json.into_bytes().into())
    }

    fn end_with_problem(&mut self, json: &mut Writer, problem: &Problem) {
        self.hold = None;
        write_problem_line(json, problem, &self.request_id);
    }
}

/// Writes a problem as a line of the stream, because the status code has already been sent.
pub(super) fn write_problem_line(json: &mut Writer, problem: &Problem, request_id: &str) {
    let around = ProblemContext { is_write: false, revision: None, request_id, pretty: false };
    json.begin_object();
    json.write_string("type", "problem");
    json.write_raw_json("problem", &problem.to_json(around));
    json.end_object();
}
