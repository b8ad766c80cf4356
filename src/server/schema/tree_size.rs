//! Estimates from a text how much memory its parsed tree takes, so that the memory can be reserved first.
//!
//! Invariant: an estimate allocates nothing, and errs on the high side, also for a text that turns out to be invalid.
//! This module must not know how much memory the member can spare.

/// A value in an array that has just grown, and whose old buffer is not freed yet.
const ITEM_BYTES: usize = 96;
const ARRAY_BYTES: usize = 128;
/// The first node of a B-tree, which even an object with one field needs.
pub(super) const OBJECT_BYTES: usize = 640;
const FIELD_BYTES: usize = 64;

/// Estimates the `serde_json::Value` of the first JSON value in `text`, without the text of its strings.
pub fn estimate_json_tree_bytes(text: &[u8]) -> usize {
    let text = text.trim_ascii_start();
    if !matches!(text.first(), Some(b'[' | b'{')) {
        return 0;
    }
    let (mut bytes, mut at, mut open, mut is_in_string) = (0, 0, 0_usize, false);
    while at < text.len() && (at == 0 || open > 0) {
        match text[at] {
            b'\\' => at += 1,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {
                at += memchr::memchr2(b'"', b'\\', &text[at..]).unwrap_or(text.len() - at);
                continue;
            }
            b'[' => (bytes, open) = (bytes + ARRAY_BYTES, open + 1),
            b'{' => (bytes, open) = (bytes + OBJECT_BYTES, open + 1),
            b']' | b'}' => open -= 1,
            b',' => bytes += ITEM_BYTES,
            b':' => bytes += FIELD_BYTES,
            _ => {}
        }
        at += 1;
    }
    bytes
}

/// Counts every sign that can begin a value, also in strings and comments. It leaves out what aliases copy.
pub(super) fn estimate_yaml_tree_bytes(text: &[u8]) -> usize {
    // The parser may hold all tokens of a line, and its tree is then converted to JSON.
    const NODE_BYTES: usize = 5 * ITEM_BYTES;
    let measure = |(at, byte): (usize, &u8)| match byte {
        b':' | b'?' | b'{' => OBJECT_BYTES + NODE_BYTES,
        b',' | b'[' | b'&' | b'!' | b'#' => NODE_BYTES,
        b'-' if text.get(at + 1).is_none_or(u8::is_ascii_whitespace) => NODE_BYTES,
        _ => 4,
    };
    text.iter().enumerate().map(measure).sum()
}

/// Counts every sign that can begin a value or a table, also in strings and comments.
pub(super) fn estimate_toml_tree_bytes(text: &[u8]) -> usize {
    let measure = |byte: &u8| match byte {
        // The parser's tables are larger than JSON's objects, and both exist at once.
        b'.' | b'{' | b'[' => 4 * OBJECT_BYTES,
        b',' | b'=' => 4 * ITEM_BYTES,
        // The parser keeps a token and an event for each of these.
        b'\n' | b' ' | b'\t' | b'#' | b']' | b'}' | b'"' | b'\'' => ITEM_BYTES,
        _ => 4,
    };
    text.iter().map(measure).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_estimate_skips_strings_and_ends_with_the_first_value() {
        let first = br#"{"a":"[,\"{"}"#;
        assert_eq!(estimate_json_tree_bytes(first), OBJECT_BYTES + FIELD_BYTES);
        assert_eq!(estimate_json_tree_bytes(b" [1,2] [3,4]"), ARRAY_BYTES + ITEM_BYTES);
        assert_eq!(estimate_json_tree_bytes(b"[[1,"), 2 * ARRAY_BYTES + ITEM_BYTES);
        assert_eq!(estimate_json_tree_bytes(b"]a,b"), 0);
    }
}
