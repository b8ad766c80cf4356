//! Reads the path, query and body of requests for locks, semaphores and elections.

use crate::api::call::{ALWAYS, Call, NAMESPACE};
use crate::api::problem::Problem;
use crate::api::rest::fence::validate_claim_name;
use crate::api::rest::fields::{Fields, QueryOrBodyParams, parse_json_body};
use crate::api::rest::leases::parse_metadata;
use crate::api::rest::query::{AllowedParams, Query};
use crate::api::rest::ttl::{parse_lease_id, validate_and_round_ttl};
use crate::api::status::Code;
use crate::model::limits::{CLAIM_WAIT_MAX_MS, ELECTION_VALUE_BYTES_MAX, LEASE_NAME_BYTES_MAX};
use crate::model::{ClaimKind, ClaimName, LeaseId, LeaseLabel};
use crate::service::claims::{ClaimRequest, Session};
use bytes::Bytes;
use std::time::Duration;

const ACQUIRE_PARAMS: &[&str] = &["ttl", "wait", "owner", "lease", "enqueue"];
const LOCK: AllowedParams = AllowedParams { allowed: &[ACQUIRE_PARAMS, NAMESPACE, ALWAYS] };
const SEMAPHORE: AllowedParams = AllowedParams { allowed: &[ACQUIRE_PARAMS, &["limit", "permits"], NAMESPACE, ALWAYS] };
const CAMPAIGN: AllowedParams = AllowedParams { allowed: &[ACQUIRE_PARAMS, &["value"], NAMESPACE, ALWAYS] };

const CLAIM_TTL: Duration = Duration::from_secs(30);
const ELECTION_TTL: Duration = Duration::from_secs(15);

/// Reads the name, which is one segment of the path.
pub(super) fn claim_name_from_path(call: &Call, kind: ClaimKind) -> Result<ClaimName, Problem> {
    let name = call.decode_name("name")?;
    Ok(ClaimName::new(kind, validate_claim_name("name", name)?))
}

/// Reads the name and the lease of `…/{name}/claims/{lease}`.
pub(super) fn name_and_lease_from_path(call: &Call, kind: ClaimKind) -> Result<(ClaimName, LeaseId), Problem> {
    let lease = call.raw_path_tail().rsplit('/').next().unwrap_or_default();
    Ok((claim_name_from_path(call, kind)?, parse_lease_id("lease", lease)?))
}

/// A request for a claim, and how to wait for it.
pub(super) struct AcquireRequest {
    pub(super) request: ClaimRequest,
    pub(super) wait: Option<Duration>,
    pub(super) enqueue: bool,
}

pub(super) fn parse_acquire_request(query: &Query, body: &[u8], of: ClaimName) -> Result<AcquireRequest, Problem> {
    let mut scalars = QueryOrBodyParams::new(query, body)?;
    let ttl = scalars.take_duration("ttl")?;
    let lease = scalars.take_string("lease")?.map(|text| parse_lease_id("lease", &text)).transpose()?;
    let owner = scalars.take_string("owner")?;
    let (wait, enqueue) = (scalars.take_duration("wait")?, scalars.take_flag("enqueue")?);
    let (limit, permits) = match of.kind {
        ClaimKind::Semaphore => {
            (take_positive_int(&mut scalars, "limit")?, take_positive_int(&mut scalars, "permits")?.unwrap_or(1))
        }
        ClaimKind::Lock | ClaimKind::Election => (None, 1),
    };
    let value = match of.kind {
        ClaimKind::Election => {
            scalars.ignore_field("value_base64");
            parse_candidate_value(&mut scalars, body)?
        }
        ClaimKind::Lock | ClaimKind::Semaphore => Bytes::new(),
    };
    let label = LeaseLabel { name: owner, metadata: parse_metadata(body)? };
    scalars.ignore_field("metadata");
    scalars.reject_unknown_fields()?;
    if wait.is_some_and(|wait| wait > Duration::from_millis(CLAIM_WAIT_MAX_MS)) {
        return Err(Problem::invalid_parameter("wait", "`wait` is at most 10m")
            .with_hint("wait longer with `enqueue`, or with `hold`"));
    }
    if enqueue && wait.is_some_and(|wait| !wait.is_zero()) {
        return Err(Problem::invalid_parameter("enqueue", "`enqueue` answers at once: leave `wait` out"));
    }
    let session = build_lease_session(&of, lease, ttl, label)?;
    Ok(AcquireRequest { request: ClaimRequest { of, session, value, permits, limit }, wait, enqueue })
}

fn take_positive_int(scalars: &mut QueryOrBodyParams<'_, '_>, name: &'static str) -> Result<Option<u64>, Problem> {
    let Some(value) = scalars.take_int(name)? else { return Ok(None) };
    let value = u64::try_from(value).ok().filter(|value| *value > 0);
    value.map(Some).ok_or_else(|| Problem::invalid_parameter(name, format!("`{name}` is at least 1")))
}

/// The owner and metadata of a claim belong to its lease, so they can only be given for a new lease.
fn build_lease_session(
    of: &ClaimName,
    lease: Option<LeaseId>,
    ttl: Option<Duration>,
    label: LeaseLabel,
) -> Result<Session, Problem> {
    let owner = label.name.as_deref();
    if owner.is_some_and(|owner| {
        owner.is_empty() || owner.len() > LEASE_NAME_BYTES_MAX || owner.chars().any(char::is_control)
    }) {
        let rule = format!("`owner` has 1 to {LEASE_NAME_BYTES_MAX} bytes and no control characters");
        return Err(Problem::invalid_parameter("owner", rule));
    }
    let Some(lease) = lease else {
        let default = if of.kind == ClaimKind::Election { ELECTION_TTL } else { CLAIM_TTL };
        return Ok(Session::New { ttl_ms: validate_and_round_ttl("ttl", ttl.unwrap_or(default))?, label });
    };
    let also = [("ttl", ttl.is_some()), ("owner", label.name.is_some()), ("metadata", label.metadata.is_some())];
    match also.iter().find(|(_, given)| *given) {
        Some((name, _)) => {
            Err(Problem::invalid_parameter(name, format!("with `lease`, `{name}` is that of the lease")))
        }
        None => Ok(Session::Lease(lease)),
    }
}

pub(super) fn allowed_params_for_kind(kind: ClaimKind) -> &'static AllowedParams {
    match kind {
        ClaimKind::Lock => &LOCK,
        ClaimKind::Semaphore => &SEMAPHORE,
        ClaimKind::Election => &CAMPAIGN,
    }
}

/// Reads a candidate's `value` from the query or the body, or `value_base64` from the body.
fn parse_candidate_value(scalars: &mut QueryOrBodyParams<'_, '_>, body: &[u8]) -> Result<Bytes, Problem> {
    if let Some(value) = scalars.take_string("value")? {
        return validate_election_value(Bytes::from(value.into_bytes()));
    }
    let encoded = match body {
        [] => None,
        body => Fields::from_object(parse_json_body(body)?, "")?.take_bytes("value", "value_base64")?,
    };
    validate_election_value(encoded.unwrap_or_default())
}

pub(super) fn validate_election_value(value: Bytes) -> Result<Bytes, Problem> {
    if value.len() > ELECTION_VALUE_BYTES_MAX {
        let limit = ELECTION_VALUE_BYTES_MAX;
        let problem = format!("`value` is {} bytes, the limit is {limit}", value.len());
        let problem = Problem::new(Code::TooLarge, problem).with_u64_field("limit_bytes", limit as u64);
        return Err(problem.with_hint("keep the data in a key, and name that key here; this limit is fixed"));
    }
    Ok(value)
}
