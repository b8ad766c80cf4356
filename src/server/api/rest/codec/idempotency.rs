//! `Idempotency-Key`: a client-chosen id for a request. A fingerprint binds it to the request's content.

use super::fence::TENURE_FENCE;
use super::query::Query;
use crate::call::{Call, Outcome};
use crate::errors::problem::Problem;
use crate::json::Writer;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use sha2::{Digest, Sha256};
use tenure_model::limits::IDEMPOTENCY_KEY_BYTES_MAX;
use tenure_model::{Caller, Idempotency};
use tenure_service::Header;

const IDEMPOTENCY_KEY: &str = "idempotency-key";
pub(crate) const IDEMPOTENCY_REPLAYED: HeaderName = HeaderName::from_static("idempotency-replayed");

pub(crate) fn set_replayed_header(headers: &mut HeaderMap, replayed: bool) {
    if replayed {
        headers.insert(IDEMPOTENCY_REPLAYED, HeaderValue::from_static("true"));
    }
}

/// Builds the JSON response to a write, and sets `Idempotency-Replayed` if it is a replay.
pub(crate) fn respond_to_write(
    call: &mut Call,
    status: StatusCode,
    header: Header,
    replayed: bool,
    json: Writer,
) -> Outcome {
    let mut answered = call.json_response(status, Some(header), json)?;
    set_replayed_header(answered.response.headers_mut(), replayed);
    Ok(answered)
}

/// Returns the request's idempotency key and fingerprint, if it has a key.
pub(crate) fn from_request(
    call: &Call,
    query: &Query,
    body: &[u8],
    caller: &Caller,
) -> Result<Option<Idempotency>, Problem> {
    let Some(key) = call.header_text(IDEMPOTENCY_KEY)? else { return Ok(None) };
    if key.is_empty() || key.len() > IDEMPOTENCY_KEY_BYTES_MAX {
        let limit = format!("`Idempotency-Key` must be 1 to {IDEMPOTENCY_KEY_BYTES_MAX} characters long");
        return Err(Problem::invalid_parameter(IDEMPOTENCY_KEY, limit));
    }
    let header = |name: HeaderName| call.parts.headers.get(name).map_or(&b""[..], HeaderValue::as_bytes);
    let mut parts: Vec<&[u8]> = vec![
        call.parts.method.as_str().as_bytes(),
        call.parts.uri.path().as_bytes(),
        // Conditions and the content type are not in the body, but they change what the request means.
        header(IF_MATCH),
        header(IF_NONE_MATCH),
        header(CONTENT_TYPE),
    ];
    // Add fences only if there are any, so that other requests keep their fingerprint from earlier releases.
    let fences: Vec<&[u8]> = call.parts.headers.get_all(TENURE_FENCE).iter().map(HeaderValue::as_bytes).collect();
    if !fences.is_empty() {
        parts.push(b"fences");
        parts.extend(fences);
    }
    match caller {
        Caller::Anonymous => parts.push(b"anonymous"),
        Caller::System => parts.push(b"system"),
        Caller::User { name, auth_revision: _ } => parts.extend([&b"user"[..], name.as_bytes()]),
        Caller::Tenant { name, .. } => parts.extend([&b"tenant"[..], name.as_bytes()]),
        Caller::External { name, .. } => parts.extend([&b"external"[..], name.as_bytes()]),
    }
    parts.extend(query.canonical_pairs().into_iter().flat_map(|(name, value)| [name.as_bytes(), value]));
    parts.push(body);
    Ok(Some(Idempotency { key: key.to_owned(), fingerprint: compute_fingerprint(&parts) }))
}

/// Refuses an `Idempotency-Key` on an operation that cannot honour it, rather than ignoring it.
pub(crate) fn reject_if_present(call: &Call) -> Result<(), Problem> {
    match call.header_text(IDEMPOTENCY_KEY)? {
        None => Ok(()),
        Some(_) => Err(Problem::invalid_parameter(
            IDEMPOTENCY_KEY,
            "this operation runs as several transactions and does not accept `Idempotency-Key`",
        )),
    }
}

/// Returns the first 16 bytes of the SHA-256 of the length-prefixed parts.
fn compute_fingerprint(parts: &[&[u8]]) -> [u8; 16] {
    let mut digest = Sha256::new();
    for part in parts {
        digest.update((part.len() as u64).to_be_bytes());
        digest.update(part);
    }
    let mut fingerprint = [0; 16];
    fingerprint.copy_from_slice(&digest.finalize()[..16]);
    fingerprint
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_are_distinct_and_stable_across_releases() {
        let parts: [&[u8]; 3] = [b"PUT", b"/v1/kv/a", b"1"];
        assert_eq!(compute_fingerprint(&parts), compute_fingerprint(&parts));
        assert_ne!(compute_fingerprint(&parts), compute_fingerprint(&[b"PUT", b"/v1/kv/a1", b""]));
        // Records survive upgrades, so the digest is part of the stored format.
        let hex: String = compute_fingerprint(&[b"a"]).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "3b196fd4907bedf51c3090e9835f2f7c");
    }
}
