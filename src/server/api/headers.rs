//! Looks up request headers that hyper has no constant for. It must not know what a header means.
//!
//! The server looks for about eight such headers in each request, and usually finds none. Scanning a request's few
//! headers is cheaper than `HeaderMap::get`, which validates and hashes the name on every call.

use hyper::header::{HeaderMap, HeaderValue};

/// Returns all values of a header, in order. `name` must be in lower case.
pub(super) fn list_header_values<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a HeaderValue> {
    debug_assert!(!name.contains(char::is_uppercase), "{name} would never be found");
    headers.iter().filter(move |(known, _)| known.as_str() == name).map(|(_, value)| value)
}

/// Returns the first value of a header. `name` must be in lower case.
pub(super) fn find_header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a HeaderValue> {
    list_header_values(headers, name).next()
}
