//! Encodes keys and other bytes for URLs. A key is the rest of the path, percent-encoded except for `/`. Keys that
//! clients or proxies might rewrite are sent as base64url instead.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

/// Encodes everything except RFC 3986's unreserved characters.
const COMPONENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Also leaves `/`, `:` and `,` unencoded. They are harmless in a query value, and prefixes stay readable.
const QUERY_VALUE: &AsciiSet = &COMPONENT.remove(b'/').remove(b':').remove(b',');
const PATH: &AsciiSet = &QUERY_VALUE.remove(b'@').remove(b'=');

/// Percent-encodes everything but unreserved characters.
#[must_use]
pub fn encode_component(bytes: &[u8]) -> String {
    percent_encode(bytes, COMPONENT).to_string()
}

pub(super) fn encode_query_value(bytes: &[u8]) -> String {
    percent_encode(bytes, QUERY_VALUE).to_string()
}

/// Encodes `key` for a path, and returns whether it needs `key_encoding=base64url`.
///
/// URL libraries and proxies resolve `.` and `..` and merge slashes even when these are percent-encoded. Some also turn
/// backslashes into slashes, or refuse control bytes. Such keys are sent as base64url.
#[must_use]
pub fn encode_key_path(key: &[u8]) -> (String, bool) {
    if is_path_unsafe(key) {
        (URL_SAFE_NO_PAD.encode(key), true)
    } else {
        (percent_encode(key, PATH).to_string(), false)
    }
}

/// Returns `name` as base64url if it would not survive as one segment of a path.
pub(super) fn base64_if_path_unsafe(name: &str) -> Option<String> {
    (name.contains('/') || is_path_unsafe(name.as_bytes())).then(|| URL_SAFE_NO_PAD.encode(name))
}

fn is_path_unsafe(key: &[u8]) -> bool {
    key.iter().any(|byte| byte.is_ascii_control() || *byte == b'\\')
        || key.starts_with(b"/")
        || key.windows(2).any(|pair| pair == b"//")
        || key.split(|byte| *byte == b'/').any(|segment| segment == b"." || segment == b"..")
}

#[cfg(test)]
mod tests {
    use super::*;
    use percent_encoding::percent_decode_str;
    use proptest::prelude::*;

    #[test]
    fn ordinary_keys_stay_readable() {
        assert_eq!(encode_key_path(b"app/db/host"), ("app/db/host".to_owned(), false));
        assert_eq!(encode_key_path(b"web/10.0.0.7:8080"), ("web/10.0.0.7:8080".to_owned(), false));
        assert_eq!(encode_key_path("a b?c#d%ü".as_bytes()), ("a%20b%3Fc%23d%25%C3%BC".to_owned(), false));
    }

    #[test]
    fn path_unsafe_keys_are_sent_as_base64url() {
        for key in [&b"/registry/../x"[..], b".", b"a/./b", b"/a", b"a//b", b"a\\b", b"nul\0", b"tab\t"] {
            let (path, base64url) = encode_key_path(key);
            assert!(base64url);
            assert_eq!(URL_SAFE_NO_PAD.decode(path).unwrap(), key);
        }
        assert!(!encode_key_path(b"...").1);
    }

    proptest! {
        #[test]
        fn every_key_survives_url_parsing(key in proptest::collection::vec(any::<u8>(), 1..40)) {
            let (path, base64url) = encode_key_path(&key);
            let url = reqwest::Url::parse(&format!("http://h/v1/kv/{path}?x")).unwrap();
            let rest = url.path().strip_prefix("/v1/kv/").unwrap().to_owned();
            let back = if base64url {
                URL_SAFE_NO_PAD.decode(rest).unwrap()
            } else {
                percent_decode_str(&rest).collect()
            };
            prop_assert_eq!(back, key);
        }

        #[test]
        fn query_values_survive_url_parsing(value in proptest::collection::vec(any::<u8>(), 0..40)) {
            let url = reqwest::Url::parse(&format!("http://h/v1/kv?p={}", encode_query_value(&value))).unwrap();
            let back: Vec<u8> = percent_decode_str(url.query().unwrap().strip_prefix("p=").unwrap()).collect();
            prop_assert_eq!(back, value);
        }
    }
}
