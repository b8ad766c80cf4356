//! `/v1/erase`: starts an erasure, and shows how far each member is.
//!
//! This module must not know the steps of an erasure.

use crate::call::{ALWAYS, Call, Outcome};
use crate::rest::codec::idempotency;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;

const PARAMS: AllowedParams = AllowedParams { allowed: &[ALWAYS] };

pub(crate) async fn start(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PARAMS)?;
    idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    let status = call.service.erasure().start(&context).await?;
    call.respond(StatusCode::ACCEPTED, None, &status)
}

pub(crate) async fn get_status(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let status = call.service.erasure().fetch_status(&context).await?;
    call.respond(StatusCode::OK, None, &status)
}
