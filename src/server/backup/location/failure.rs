//! Turns the library's errors into one stable line, and decides which are worth retrying.

use super::http::{Unreachable, host_and_port};
use object_store::Error;
use std::error::Error as StdError;

const MESSAGE_CHARS_MAX: usize = 200;

fn list_causes(error: &Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    std::iter::successors(Some(error as &(dyn StdError + 'static)), |cause| (*cause).source())
}

fn find_between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

/// Parses the HTTP status from the error's text, because the library exposes it nowhere else. The bucket tests fail if
/// that text changes.
fn parse_http_status(error: &Error) -> Option<u16> {
    find_between(&error.to_string(), "non-2xx status code: ", " ")?.parse().ok()
}

/// Whether the store may accept the same request later.
pub(super) fn is_transient(error: &Error) -> bool {
    match parse_http_status(error) {
        Some(400) => ["RequestTimeout", "ExpiredToken"].iter().any(|code| error.to_string().contains(code)),
        Some(status) => matches!(status, 408 | 409 | 429 | 500 | 502..),
        None => list_causes(error).any(|cause| cause.is::<object_store::client::HttpError>()),
    }
}

/// Whether the store may lack a feature that the request used. File systems report that in many ways.
pub(super) fn may_be_unsupported(error: &Error) -> bool {
    !matches!(error, Error::AlreadyExists { .. })
        && !is_transient(error)
        && matches!(parse_http_status(error), None | Some(400 | 405 | 501))
}

/// Whether the store has answered a request for a range with the whole object, as HTTP allows.
pub(super) fn is_range_ignored(error: &Error) -> bool {
    // `object_store` has no public variant for this error, only its text.
    error.to_string().contains("non-partial response")
}

pub(super) fn is_denied(error: &Error) -> bool {
    parse_http_status(error) == Some(403)
}

pub(super) fn is_bucket_missing(error: &Error) -> bool {
    ["NoSuchBucket", "ContainerNotFound"].iter().any(|code| error.to_string().contains(code))
}

/// Describes an error in one line. Omits the request's duration, so that a repeated failure has the same text and can
/// be recognised.
pub(super) fn describe_store_error(error: &Error) -> String {
    let text = error.to_string();
    if let Some(unreachable) = list_causes(error).find_map(|cause| cause.downcast_ref::<Unreachable>()) {
        let is_metadata = ["169.254.", "metadata.google"].iter().any(|host| unreachable.to_string().contains(host));
        let hint = if is_metadata { "no credentials are set, and this machine has no role: " } else { "" };
        return format!("{hint}{unreachable}");
    }
    let url = text.split(' ').find(|word| word.starts_with("http://") || word.starts_with("https://"));
    let host = url.and_then(host_and_port).unwrap_or_else(|| "the store".to_owned());
    if text.contains("redirect without LOCATION") {
        return format!("{host} says that the bucket is in another region: set AWS_REGION");
    }
    let Some(status) = parse_http_status(error) else { return tenure_net::root_cause(error) };
    let answer = text.split_once(&format!("status code: {status} ")).map_or("", |(_, answer)| answer);
    let answer = match find_between(answer, "<Code>", "</Code>") {
        Some(code) => format!("{code}: {}", find_between(answer, "<Message>", "</Message>").unwrap_or_default()),
        None => answer.split_whitespace().collect::<Vec<_>>().join(" "),
    };
    let line: String = answer.chars().take_while(|letter| !letter.is_control()).take(MESSAGE_CHARS_MAX).collect();
    format!("{host} answered {status} {}", line.trim_end_matches([':', ' ']))
}
