//! `POST …/{name}/hold`: holds a claim for as long as the connection is open, and streams its state.
//!
//! Invariants: each line is the claim's current state. If the claim ends, the last line is a problem. A client that
//! disconnects or stops reading keeps the claim no longer than its lease.

use super::encode;
use super::request::{Asked, query_names, read_name, read_request};
use crate::api::body::Body;
use crate::api::call::{Call, Outcome};
use crate::api::json::Writer;
use crate::api::problem::{Around, Problem};
use crate::api::receive;
use crate::api::rest::idempotency;
use crate::api::rest::streaming::{NDJSON, reply_with_stream};
use crate::model::ClaimKind;
use crate::model::limits::HOLD_TIMEOUT_S;
use crate::net::Vanishing;
use crate::service::claims::{Acquired, Hold, HoldStep};
use bytes::Bytes;
use futures_util::stream::unfold;
use std::io;
use std::time::Duration;

pub(crate) async fn post(call: &mut Call, kind: ClaimKind) -> Outcome {
    let query = call.query(query_names(kind))?;
    let of = read_name(call, kind)?;
    call.body_is(&["application/json"])?;
    let context = call.context(&query)?;
    idempotency::refuse(call)?;
    let body = receive::whole(call).await?;
    let Asked { request, wait, enqueue } = read_request(&query, &body, of)?;
    if enqueue {
        return Err(Problem::parameter("enqueue", "`hold` is told when it holds: leave `enqueue` out"));
    }
    call.admission = None;
    let admission = call.admit_answer(0)?;
    let answer = call.service.claim().hold(&context, request, wait).await?;
    let hold = match answer.body {
        Ok(hold) => hold,
        Err(Acquired::Refused { holder, waiting, waited_ms }) => {
            return Err(encode::refusal(kind, holder.as_ref(), waiting, waited_ms).header(answer.header));
        }
        Err(_) => return Err(super::super::kv::foreign("a claim that is none")),
    };
    let telling = Telling { hold: Some(hold), kind, request_id: call.request_id.clone() };
    let lines = unfold(telling, |mut telling| async move {
        let line = telling.next().await?;
        Some((Ok::<_, io::Error>(line), telling))
    });
    let mut reply = reply_with_stream(answer.header, Body::stream(lines).admitted(Some(admission)), NDJSON);
    reply.response.extensions_mut().insert(Vanishing(Duration::from_secs(HOLD_TIMEOUT_S)));
    Ok(reply)
}

struct Telling {
    /// `None` after the last line.
    hold: Option<Hold>,
    kind: ClaimKind,
    request_id: String,
}

impl Telling {
    async fn next(&mut self) -> Option<Bytes> {
        let step = self.hold.as_mut()?.next().await;
        let mut json = Writer::with_capacity(256);
        match step {
            HoldStep::Stands(claim) => encode::claim(&mut json, &claim),
            HoldStep::Refused { holder, waiting } => {
                self.end(&mut json, &encode::refusal(self.kind, holder.as_ref(), waiting, 0));
            }
            HoldStep::Lost(failure) => self.end(&mut json, &Problem::from(failure)),
        }
        json.newline();
        Some(json.into_bytes().into())
    }

    fn end(&mut self, json: &mut Writer, problem: &Problem) {
        self.hold = None;
        problem_line(json, problem, &self.request_id);
    }
}

/// Writes a problem as a line of the stream, because the status code has already been sent.
pub(super) fn problem_line(json: &mut Writer, problem: &Problem, request_id: &str) {
    let around = Around { mutates: false, revision: None, request_id, pretty: false };
    json.open();
    json.text("type", "problem");
    json.raw("problem", &problem.to_json(around));
    json.close();
}
