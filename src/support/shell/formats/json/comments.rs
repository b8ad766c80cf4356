//! Turns JSON with comments and trailing commas into plain JSON.
//!
//! Invariant: they are replaced by blanks, so errors keep their line and column. This module must not know what the
//! JSON describes, and leaves all errors to the parser.

pub(in crate::formats) fn blank_comments(text: &str) -> String {
    let (mut plain, mut rest) = (Vec::with_capacity(text.len()), text.as_bytes());
    // The start of the last token, and the place of a comma that would be trailing if a bracket came next.
    let (mut previous, mut comma) = (b',', None);
    while let Some(&first) = rest.first() {
        let comment = measure_comment(rest);
        let (token, after) = rest.split_at(comment.unwrap_or_else(|| measure_token(rest)));
        rest = after;
        if comment.is_some() {
            plain.extend(token.iter().map(|byte| if *byte == b'\n' { b'\n' } else { b' ' }));
            continue;
        }
        if !first.is_ascii_whitespace() {
            if let Some(at) = comma.filter(|_| b"]}".contains(&first)) {
                plain[at] = b' ';
            }
            comma = (first == b',' && !b"[{,".contains(&previous)).then_some(plain.len());
            previous = first;
        }
        plain.extend_from_slice(token);
    }
    String::from_utf8(plain).expect("only whole characters were replaced")
}

fn measure_comment(text: &[u8]) -> Option<usize> {
    match text {
        [b'/', b'/', ..] => Some(text.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(text.len())),
        [b'/', b'*', rest @ ..] => rest.windows(2).position(|pair| pair == b"*/").map(|at| at + 4),
        _ => None,
    }
}

/// A string is one token, and so is a comment that never ends.
fn measure_token(text: &[u8]) -> usize {
    let mut is_escaped = false;
    let is_closing_quote = |byte: &u8| {
        let was_escaped = is_escaped;
        is_escaped = *byte == b'\\' && !was_escaped;
        *byte == b'"' && !was_escaped
    };
    match text {
        [b'"', rest @ ..] => rest.iter().position(is_closing_quote).map_or(text.len(), |at| at + 2),
        [b'/', b'*', ..] => text.len(),
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use crate::formats::tests::{convert_to_strings, to_string_pairs};
    use crate::formats::{Form, detect_by_content};

    #[test]
    fn comments_and_trailing_commas_are_ignored_outside_strings() {
        let text = "// \u{fc}\"\n{\"url\": \"a://b/*\\\",]\\\\\", /* two\nlines */ \"list\": [1, // one\n],}\n// end";
        assert_eq!(detect_by_content(text), Ok(Form::Json));
        assert_eq!(convert_to_strings(text, Form::Json), to_string_pairs(&[("url", "a://b/*\",]\\"), ("list", "[1]")]));
        for wrong in ["/*\n*/ {\"a\": [1,,]}", "{\n\"a\": 1 /* }"] {
            assert!(detect_by_content(wrong).unwrap_err().starts_with("line 2: "), "{wrong}");
        }
    }
}
