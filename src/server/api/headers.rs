//! Finds the request headers that HTTP's library has no constant for. It must not know what a header means.
//!
//! Each request is asked for about eight of them, and usually has none. `HeaderMap::get` validates and hashes the name
//! each time, which costs more than comparing it with the few headers that a request has.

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
