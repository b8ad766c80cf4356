//! What counts as the password in a file. Members and clients must agree on that.

/// Strips trailing blank lines. Spaces at the end of the password's own line are kept.
#[must_use]
pub fn trim_file_password(text: &str) -> &str {
    let content = text.trim_end().len();
    text[content..].find(['\r', '\n']).map_or(text, |line_end| &text[..content + line_end])
}
