//! Reads the path, query and body of requests for locks, semaphores and elections.

use crate::api::call::{ALWAYS, Call, NAMESPACE};
use crate::api::problem::Problem;
use crate::api::rest::fence::checked_name;
use crate::api::rest::fields::{Fields, Scalars, parse_body};
use crate::api::rest::leases::metadata;
use crate::api::rest::query::{Names, Query};
use crate::api::rest::ttl::{lease_id, ttl_ms};
use crate::api::status::Code;
use crate::model::limits::{CLAIM_WAIT_MAX_MS, ELECTION_VALUE_BYTES_MAX, LEASE_NAME_BYTES_MAX};
use crate::model::{ClaimKind, ClaimName, LeaseId, LeaseLabel};
use crate::service::claims::{ClaimRequest, Session};
use bytes::Bytes;
use std::time::Duration;

const ASK: &[&str] = &["ttl", "wait", "owner", "lease", "enqueue"];
const LOCK: Names = Names { allowed: &[ASK, NAMESPACE, ALWAYS] };
const SEMAPHORE: Names = Names { allowed: &[ASK, &["limit", "permits"], NAMESPACE, ALWAYS] };
const CAMPAIGN: Names = Names { allowed: &[ASK, &["value"], NAMESPACE, ALWAYS] };

const CLAIM_TTL: Duration = Duration::from_secs(30);
const ELECTION_TTL: Duration = Duration::from_secs(15);

/// Reads the name, which is one segment of the path.
pub(super) fn read_name(call: &Call, kind: ClaimKind) -> Result<ClaimName, Problem> {
    let name = call.decode_name("name")?;
    Ok(ClaimName::new(kind, checked_name("name", name)?))
}

/// Reads the name and the lease of `…/{name}/claims/{lease}`.
pub(super) fn read_name_and_lease(call: &Call, kind: ClaimKind) -> Result<(ClaimName, LeaseId), Problem> {
    let lease = call.raw_key().rsplit('/').next().unwrap_or_default();
    Ok((read_name(call, kind)?, lease_id("lease", lease)?))
}

/// A request for a claim, and how to wait for it.
pub(super) struct Asked {
    pub(super) request: ClaimRequest,
    pub(super) wait: Option<Duration>,
    pub(super) enqueue: bool,
}

pub(super) fn read_request(query: &Query, body: &[u8], of: ClaimName) -> Result<Asked, Problem> {
    let mut scalars = Scalars::new(query, body)?;
    let ttl = scalars.duration("ttl")?;
    let lease = scalars.text("lease")?.map(|text| lease_id("lease", &text)).transpose()?;
    let owner = scalars.text("owner")?;
    let (wait, enqueue) = (scalars.duration("wait")?, scalars.flag("enqueue")?);
    let (limit, permits) = match of.kind {
        ClaimKind::Semaphore => (positive(&mut scalars, "limit")?, positive(&mut scalars, "permits")?.unwrap_or(1)),
        ClaimKind::Lock | ClaimKind::Election => (None, 1),
    };
    let value = match of.kind {
        ClaimKind::Election => {
            scalars.skip("value_base64");
            read_value(&mut scalars, body)?
        }
        ClaimKind::Lock | ClaimKind::Semaphore => Bytes::new(),
    };
    let label = LeaseLabel { name: owner, metadata: metadata(body)? };
    scalars.skip("metadata");
    scalars.finish()?;
    if wait.is_some_and(|wait| wait > Duration::from_millis(CLAIM_WAIT_MAX_MS)) {
        return Err(
            Problem::parameter("wait", "`wait` is at most 10m").hint("wait longer with `enqueue`, or with `hold`")
        );
    }
    if enqueue && wait.is_some_and(|wait| !wait.is_zero()) {
        return Err(Problem::parameter("enqueue", "`enqueue` answers at once: leave `wait` out"));
    }
    let session = session(&of, lease, ttl, label)?;
    Ok(Asked { request: ClaimRequest { of, session, value, permits, limit }, wait, enqueue })
}

fn positive(scalars: &mut Scalars<'_, '_>, name: &'static str) -> Result<Option<u64>, Problem> {
    let Some(value) = scalars.int(name)? else { return Ok(None) };
    let value = u64::try_from(value).ok().filter(|value| *value > 0);
    value.map(Some).ok_or_else(|| Problem::parameter(name, format!("`{name}` is at least 1")))
}

/// The owner and metadata of a claim belong to its lease, so they can only be given for a new lease.
fn session(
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
        return Err(Problem::parameter("owner", rule));
    }
    let Some(lease) = lease else {
        let default = if of.kind == ClaimKind::Election { ELECTION_TTL } else { CLAIM_TTL };
        return Ok(Session::New { ttl_ms: ttl_ms("ttl", ttl.unwrap_or(default))?, label });
    };
    let also = [("ttl", ttl.is_some()), ("owner", label.name.is_some()), ("metadata", label.metadata.is_some())];
    match also.iter().find(|(_, given)| *given) {
        Some((name, _)) => Err(Problem::parameter(name, format!("with `lease`, `{name}` is that of the lease"))),
        None => Ok(Session::Lease(lease)),
    }
}

pub(super) fn query_names(kind: ClaimKind) -> &'static Names {
    match kind {
        ClaimKind::Lock => &LOCK,
        ClaimKind::Semaphore => &SEMAPHORE,
        ClaimKind::Election => &CAMPAIGN,
    }
}

/// Reads a candidate's `value` from the query or the body, or `value_base64` from the body.
fn read_value(scalars: &mut Scalars<'_, '_>, body: &[u8]) -> Result<Bytes, Problem> {
    if let Some(value) = scalars.text("value")? {
        return checked_value(Bytes::from(value.into_bytes()));
    }
    let encoded = match body {
        [] => None,
        body => Fields::of(parse_body(body)?, "")?.bytes("value", "value_base64")?,
    };
    checked_value(encoded.unwrap_or_default())
}

pub(super) fn checked_value(value: Bytes) -> Result<Bytes, Problem> {
    if value.len() > ELECTION_VALUE_BYTES_MAX {
        let limit = ELECTION_VALUE_BYTES_MAX;
        let problem = format!("`value` is {} bytes, the limit is {limit}", value.len());
        let problem = Problem::new(Code::TooLarge, problem).count("limit_bytes", limit as u64);
        return Err(problem.hint("keep the data in a key, and name that key here; this limit is fixed"));
    }
    Ok(value)
}
