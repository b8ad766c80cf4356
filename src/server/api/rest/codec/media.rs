//! Validates a value's content type: RFC 9110's `type/subtype`, with parameters. The type is served back as
//! `Content-Type`, so an invalid one would break readers.

use tenure_model::limits::CONTENT_TYPE_BYTES_MAX;

/// Describes a valid content type, for error messages.
pub(in crate::rest) const EXPECTED_MEDIA_TYPE: &str =
    "a media type such as `text/plain; charset=utf-8`, at most 256 bytes";

pub(in crate::rest) fn is_media_type(text: &str) -> bool {
    text.len() <= CONTENT_TYPE_BYTES_MAX && validate_media_type(text.as_bytes()).is_some()
}

fn validate_media_type(text: &[u8]) -> Option<()> {
    let rest = skip_token(text)?.strip_prefix(b"/")?;
    let mut rest = skip_token(rest)?;
    while !rest.is_empty() {
        rest = skip_parameter(skip_whitespace(skip_whitespace(rest).strip_prefix(b";")?))?;
    }
    Some(())
}

/// Skips one `name=value` parameter, or an empty one as between two semicolons, and returns the rest.
fn skip_parameter(text: &[u8]) -> Option<&[u8]> {
    let Some(rest) = skip_token(text) else { return Some(text).filter(|text| text.is_empty() || text[0] == b';') };
    let rest = rest.strip_prefix(b"=")?;
    match rest.strip_prefix(b"\"") {
        Some(quoted) => skip_quoted_string(quoted),
        None => skip_token(rest),
    }
}

fn skip_quoted_string(mut text: &[u8]) -> Option<&[u8]> {
    loop {
        text = match text {
            [b'"', rest @ ..] => return Some(rest),
            [b'\\', b'\t' | b' '..=b'~', rest @ ..] => rest,
            [b'\\', ..] => return None,
            [b'\t' | b' '..=b'~', rest @ ..] => rest,
            _ => return None,
        };
    }
}

fn skip_whitespace(text: &[u8]) -> &[u8] {
    let end = text.iter().position(|byte| !matches!(byte, b' ' | b'\t')).unwrap_or(text.len());
    &text[end..]
}

/// Skips a token of at least one character and returns the rest.
fn skip_token(text: &[u8]) -> Option<&[u8]> {
    let in_token = |byte: &u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(byte);
    let end = text.iter().position(|byte| !in_token(byte)).unwrap_or(text.len());
    (end > 0).then(|| &text[end..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_media_types_are_accepted() {
        for fine in [
            "text/plain",
            "application/vnd.api+json",
            "text/plain; charset=utf-8",
            "text/plain;charset=utf-8 ; q=1",
            "multipart/form-data; boundary=\"a b; \\\" c\"",
            "a/b;",
            "a/b; ;c=d",
            "*/*",
        ] {
            assert!(is_media_type(fine), "{fine}");
        }
        for wrong in [
            "",
            "json",
            "text/",
            "/plain",
            "text/plain/more",
            "text plain",
            "text/plain charset=utf-8",
            "text/plain; charset",
            "text/plain; charset=",
            "text/plain; =utf-8",
            "text/plain; a=\"b",
            "text/plain; a=\"b\\",
            "text/plain; a=\"b\"c",
            "text/plain ",
            " text/plain",
            "text/pl\u{e4}in",
            "text/plain; a=b\nc",
        ] {
            assert!(!is_media_type(wrong), "{wrong}");
        }
        assert!(!is_media_type(&format!("text/{}", "x".repeat(CONTENT_TYPE_BYTES_MAX))));
    }
}
