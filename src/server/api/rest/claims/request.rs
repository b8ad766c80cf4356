//! Reads the path, query and body of requests for locks, semaphores and elections.

use crate::call::{ALWAYS, Call, NAMESPACE, strip_media_type_parameters};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::rest::codec::fence::validate_claim_name;
use crate::rest::codec::fields::{Fields, QueryOrBodyParams};
use crate::rest::codec::query::{AllowedParams, Query, percent_decode, require_positive};
use crate::rest::leases::parse_metadata;
use crate::rest::ttl::{parse_lease_id, validate_and_round_ttl};
use bytes::Bytes;
use std::time::Duration;
use tenure_model::limits::{CLAIM_WAIT_MAX_MS, ELECTION_VALUE_BYTES_MAX, LEASE_NAME_BYTES_MAX};
use tenure_model::{ClaimKind, ClaimName, LeaseId, LeaseLabel};
use tenure_service::claims::{ClaimRequest, Session};

const ACQUIRE_PARAMS: &[&str] = &["ttl", "wait", "owner", "lease", "enqueue"];
const LOCK: AllowedParams = AllowedParams { allowed: &[ACQUIRE_PARAMS, NAMESPACE, ALWAYS] };
const SEMAPHORE: AllowedParams = AllowedParams { allowed: &[ACQUIRE_PARAMS, &["limit", "permits"], NAMESPACE, ALWAYS] };
const CAMPAIGN: AllowedParams = AllowedParams { allowed: &[ACQUIRE_PARAMS, &["value"], NAMESPACE, ALWAYS] };

const ELECTION_TTL_MS: u64 = 15_000;

/// Reads the name, which is one segment of the path.
pub(super) fn claim_name_from_path(call: &Call, kind: ClaimKind) -> Result<ClaimName, Problem> {
    let name = ClaimName::new(kind, validate_claim_name("name", call.decode_name("name")?)?);
    call.trail.iter().for_each(|trail| trail.record_claim(&name));
    Ok(name)
}

/// Reads the claim's id, which is the last segment of `…/{name}/claims/{lease}`.
pub(super) fn claim_id_from_path(call: &Call) -> Result<String, Problem> {
    let segment = call.raw_path_tail().rsplit('/').next().unwrap_or_default();
    let id = percent_decode(segment).and_then(|bytes| String::from_utf8(bytes).ok());
    let id = id.ok_or_else(|| Problem::invalid_parameter("lease", "the claim's id is not percent-encoded UTF-8"))?;
    validate_claim_name("lease", id)
}

/// Returns the lease id by which the service finds the claim. A lease's id stays itself, and other text is hashed.
pub(super) fn claim_id_to_lease(name: &ClaimName, id: &str) -> LeaseId {
    parse_lease_id("lease", id).unwrap_or_else(|_| name.derive_lease_id(id.as_bytes()))
}

/// Reads the name and the lease of `…/{name}/claims/{lease}`.
pub(super) fn name_and_lease_from_path(call: &Call, kind: ClaimKind) -> Result<(ClaimName, LeaseId), Problem> {
    let name = claim_name_from_path(call, kind)?;
    let lease = claim_id_to_lease(&name, &claim_id_from_path(call)?);
    Ok((name, lease))
}

pub(super) fn has_json_body(call: &Call) -> Result<bool, Problem> {
    let given = call.header_text("content-type")?.unwrap_or_default();
    Ok(strip_media_type_parameters(given).eq_ignore_ascii_case("application/json"))
}

/// A request for a claim, and how to wait for it.
pub(super) struct AcquireRequest {
    pub(super) request: ClaimRequest,
    pub(super) wait: Option<Duration>,
    pub(super) enqueue: bool,
}

pub(super) fn parse_acquire_request(query: &Query, body: &[u8], of: ClaimName) -> Result<AcquireRequest, Problem> {
    let mut scalars = QueryOrBodyParams::new(query, body)?;
    let lease = scalars.take_string("lease")?.map(|text| parse_lease_id("lease", &text)).transpose()?;
    let enqueue = scalars.take_flag("enqueue")?;
    let params = ClaimParams::parse(scalars, body, of.kind)?;
    let wait = params.wait;
    if enqueue && wait.is_some_and(|wait| !wait.is_zero()) {
        return Err(Problem::invalid_parameter(
            "enqueue",
            "`wait` cannot be used with `enqueue`, which returns immediately",
        ));
    }
    Ok(AcquireRequest { request: params.into_request(of, lease)?, wait, enqueue })
}

/// The parameters that every call which may create a claim has.
pub(super) struct ClaimParams {
    pub(super) ttl_ms: Option<u64>,
    pub(super) wait: Option<Duration>,
    pub(super) label: LeaseLabel,
    /// A candidate's value.
    pub(super) value: Option<Bytes>,
    limit: Option<u64>,
    permits: u64,
}

impl ClaimParams {
    /// Reads all that is left in `scalars`, and rejects unknown fields.
    pub(super) fn parse(mut scalars: QueryOrBodyParams<'_, '_>, body: &[u8], kind: ClaimKind) -> Result<Self, Problem> {
        let ttl = scalars.take_duration("ttl")?;
        let owner = scalars.take_string("owner")?;
        let wait = scalars.take_duration("wait")?;
        let (limit, permits) = match kind {
            ClaimKind::Semaphore => {
                let limit = scalars.take_int("limit")?.map(|limit| require_positive("limit", limit)).transpose()?;
                (limit, require_positive("permits", scalars.take_int_or("permits", 1)?)?)
            }
            ClaimKind::Lock | ClaimKind::Election => (None, 1),
        };
        let value = match kind {
            ClaimKind::Election => parse_candidate_value(&mut scalars, body)?,
            ClaimKind::Lock | ClaimKind::Semaphore => None,
        };
        let label = LeaseLabel { name: owner, metadata: parse_metadata(body)? };
        scalars.ignore_field("metadata");
        scalars.reject_unknown_fields()?;
        if wait.is_some_and(|wait| wait > Duration::from_millis(CLAIM_WAIT_MAX_MS)) {
            return Err(Problem::invalid_parameter("wait", "`wait` must be at most 10m")
                .with_hint("to wait longer, repeat PUT …/claims/ID, or use `enqueue` or `hold`"));
        }
        if label.name.as_deref().is_some_and(|owner| {
            owner.is_empty() || owner.len() > LEASE_NAME_BYTES_MAX || owner.chars().any(char::is_control)
        }) {
            let rule = format!("`owner` must be 1 to {LEASE_NAME_BYTES_MAX} bytes without control characters");
            return Err(Problem::invalid_parameter("owner", rule));
        }
        let ttl_ms = ttl.map(|ttl| validate_and_round_ttl("ttl", ttl)).transpose()?;
        Ok(Self { ttl_ms, wait, label, value, limit, permits })
    }

    /// Builds the request. The TTL, owner and metadata of a claim belong to its lease, so only a new lease gets them.
    pub(super) fn into_request(self, of: ClaimName, lease: Option<LeaseId>) -> Result<ClaimRequest, Problem> {
        let Self { ttl_ms, label, value, limit, permits, .. } = self;
        let given =
            [("ttl", ttl_ms.is_some()), ("owner", label.name.is_some()), ("metadata", label.metadata.is_some())];
        let default_ttl_ms =
            if of.kind == ClaimKind::Election { ELECTION_TTL_MS } else { tenure_model::limits::CLAIM_TTL_DEFAULT_MS };
        let session = match (lease, given.into_iter().find(|(_, is_given)| *is_given)) {
            (None, _) => Session::New { ttl_ms: ttl_ms.unwrap_or(default_ttl_ms), label },
            (Some(lease), None) => Session::Lease(lease),
            (Some(_), Some((name, _))) => {
                return Err(Problem::invalid_parameter(
                    name,
                    format!("`{name}` cannot be used with `lease`: the claim takes it from the lease"),
                ));
            }
        };
        Ok(ClaimRequest { of, session, value: value.unwrap_or_default(), permits, limit })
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
fn parse_candidate_value(scalars: &mut QueryOrBodyParams<'_, '_>, body: &[u8]) -> Result<Option<Bytes>, Problem> {
    scalars.ignore_field("value_base64");
    let value = match scalars.take_string("value")? {
        Some(text) => Some(Bytes::from(text)),
        None => Fields::from_optional_body(body)?.take_bytes("value", "value_base64")?,
    };
    value.map(validate_election_value).transpose()
}

pub(super) fn validate_election_value(value: Bytes) -> Result<Bytes, Problem> {
    if value.len() > ELECTION_VALUE_BYTES_MAX {
        let limit = ELECTION_VALUE_BYTES_MAX;
        let problem = format!("`value` is {} bytes, the limit is {limit}", value.len());
        let problem = Problem::new(Code::TooLarge, problem).with_u64_field("limit_bytes", limit as u64);
        return Err(problem.with_hint("store the data in a key and refer to that key here; this limit is fixed"));
    }
    Ok(value)
}
