//! Quotes user-supplied text for shell commands that are printed for people to copy.

/// Returns `word` as one shell word: unchanged if that is safe, otherwise in single quotes.
#[must_use]
pub fn quote(word: &[u8]) -> String {
    let text = String::from_utf8_lossy(word);
    let safe = |c: char| c.is_ascii_alphanumeric() || "_@%+=:,./-".contains(c);
    if !text.is_empty() && text.chars().all(safe) {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
