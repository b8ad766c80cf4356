//! Decodes keys from URL paths. A key can be any bytes, and is taken from the raw URI without normalization.

use super::query::{Query, percent_decode};
use crate::errors::problem::Problem;
use base64::Engine as _;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use tenure_model::Rejection;
use tenure_model::limits::KEY_BYTES_MAX;

const OPTIONAL_PADDING: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
/// Accepts input with or without padding, because shells tend to strip it and libraries tend to add it.
const BASE64URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, OPTIONAL_PADDING);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, OPTIONAL_PADDING);

pub(crate) const KEY_ENCODING: &[&str] = &["key_encoding"];

/// Decodes the key that follows the route's fixed part. It does not check the key's length.
pub(crate) fn decode_key_from_path(raw: &str, query: &Query) -> Result<Bytes, Problem> {
    let is_base64 = is_base64_requested(query, "key_encoding")?;
    let key = if raw.contains('%') {
        let decoded = percent_decode(raw);
        Bytes::from(decoded.ok_or_else(|| Problem::invalid_parameter("key", "the key has a malformed percent escape"))?)
    } else {
        Bytes::copy_from_slice(raw.as_bytes())
    };
    if !is_base64 {
        return Ok(key);
    }
    let key = BASE64URL.decode(&key).map_err(|_| Problem::invalid_parameter("key", "the key is not base64url"))?;
    Ok(key.into())
}

fn is_base64_requested(query: &Query, parameter: &str) -> Result<bool, Problem> {
    Ok(query.get_choice(parameter, &[("percent", false), ("base64url", true)])?.unwrap_or(false))
}

/// Decodes a name from one path segment, using the `name_encoding` in the raw query.
pub(crate) fn decode_name(segment: &str, raw_query: Option<&str>, parameter: &str) -> Result<String, Problem> {
    let bytes = percent_decode(segment);
    let (bytes, encoding) =
        if is_base64_requested(&Query::parse_single_param(raw_query, "name_encoding")?, "name_encoding")? {
            (bytes.and_then(|bytes| BASE64URL.decode(bytes).ok()), "base64url")
        } else {
            (bytes, "percent")
        };
    let name = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    name.ok_or_else(|| Problem::invalid_parameter(parameter, format!("the name is not {encoding}-encoded UTF-8")))
}

pub(crate) fn validate_key(key: Bytes) -> Result<Bytes, Problem> {
    if key.is_empty() {
        return Err(Rejection::EmptyKey.into());
    }
    if key.len() > KEY_BYTES_MAX {
        return Err(Rejection::KeyTooLong { bytes: key.len() as u64, limit: KEY_BYTES_MAX as u64 }.into());
    }
    Ok(key)
}

/// Decodes the value of a `…_base64` field.
pub(crate) fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}

pub(crate) fn to_base64url(bytes: &[u8]) -> String {
    base64::prelude::BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

pub(crate) fn from_base64url(text: &str) -> Option<Vec<u8>> {
    BASE64URL.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::super::query::AllowedParams;
    use super::*;
    use crate::errors::status::Code;
    use proptest::prelude::*;

    const NAMES: AllowedParams = AllowedParams { allowed: &[KEY_ENCODING] };

    fn decode_test_key(raw: &str, query: &str) -> Result<Vec<u8>, Code> {
        let query = Query::parse(Some(query), &NAMES).unwrap();
        decode_key_from_path(raw, &query)
            .and_then(validate_key)
            .map(|key| key.to_vec())
            .map_err(|problem| problem.code())
    }

    #[test]
    fn path_keys_are_decoded_without_normalization() {
        let table: [(&str, &[u8]); 8] = [
            ("app/db/host", b"app/db/host"),
            ("app%2Fdb", b"app/db"),
            ("//a//", b"//a//"),
            ("a+b", b"a+b"),
            ("%00%ff", b"\0\xff"),
            ("%2e%2e/x", b"../x"),
            ("a%25b", b"a%b"),
            ("ä", "ä".as_bytes()),
        ];
        for (raw, expected) in table {
            assert_eq!(decode_test_key(raw, ""), Ok(expected.to_vec()), "{raw}");
        }
    }

    #[test]
    fn invalid_keys_are_rejected_with_specific_codes() {
        assert_eq!(decode_test_key("", ""), Err(Code::EmptyKey));
        assert_eq!(decode_test_key("a%", ""), Err(Code::InvalidParameter));
        assert_eq!(decode_test_key("%g0", ""), Err(Code::InvalidParameter));
        assert_eq!(decode_test_key(&"a".repeat(4096), "").map(|key| key.len()), Ok(4096));
        assert_eq!(decode_test_key(&"a".repeat(4097), ""), Err(Code::KeyTooLong));
        assert_eq!(decode_test_key(&"%61".repeat(4096), "").map(|key| key.len()), Ok(4096), "decoded bytes count");
        assert_eq!(decode_test_key("a", "key_encoding=hex"), Err(Code::InvalidParameter));
    }

    #[test]
    fn base64url_padding_is_optional_and_bad_input_rejected() {
        assert_eq!(decode_test_key("L3JlZ2lzdHJ5Ly4uL3g", "key_encoding=base64url"), Ok(b"/registry/../x".to_vec()));
        assert_eq!(decode_test_key("YQ%3D%3D", "key_encoding=base64url"), Ok(b"a".to_vec()));
        assert_eq!(decode_test_key("YQ==", "key_encoding=base64url"), Ok(b"a".to_vec()));
        assert_eq!(decode_test_key("a/b", "key_encoding=base64url"), Err(Code::InvalidParameter));
        assert_eq!(decode_test_key("", "key_encoding=base64url"), Err(Code::EmptyKey));
    }

    proptest! {
        #[test]
        fn any_key_round_trips_in_percent_and_base64url(bytes in prop::collection::vec(any::<u8>(), 1..64)) {
            let escaped: String = bytes.iter().map(|byte| format!("%{byte:02X}")).collect();
            prop_assert_eq!(decode_test_key(&escaped, ""), Ok(bytes.clone()));
            prop_assert_eq!(decode_test_key(&to_base64url(&bytes), "key_encoding=base64url"), Ok(bytes));
        }
    }
}
