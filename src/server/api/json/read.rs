//! A strict JSON reader (RFC 8259). Numbers are kept as text, so nothing is rounded before the target type is known.
//!
//! Invariant: no tree is built, because it would be many times as large as its text. `parse` checks the whole text, and
//! an array or an object then reads one item at a time from it.

use smallvec::SmallVec;
use std::borrow::Cow;
use tenure_model::limits::JSON_DEPTH_MAX;
use thiserror::Error;

/// A parsed value and its original bytes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Node<'a> {
    pub(crate) raw: &'a [u8],
    pub(crate) value: Value<'a>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Value<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    String(Cow<'a, str>),
    Array(Items<'a>),
    Object(Members<'a>),
}

/// The items of an array that `parse` has checked.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Items<'a>(Reader<'a>);

impl Items<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        self.clone().0.find_next_item().is_none()
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Node<'a>;

    fn next(&mut self) -> Option<Node<'a>> {
        self.0.find_next_item()?;
        self.0.parse_value().ok()
    }
}

/// The fields of an object that `parse` has checked, in their original order. Names are unique.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Members<'a>(Reader<'a>);

impl<'a> Iterator for Members<'a> {
    type Item = (Cow<'a, str>, Node<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.find_next_item()?;
        let name = self.0.parse_string().ok()?;
        self.0.skip_space();
        self.0.consume_if(b':');
        self.0.skip_space();
        Some((name, self.0.parse_value().ok()?))
    }
}

impl Value<'_> {
    /// Returns the type's name with its article, for error messages.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::String(_) => "a string",
            Self::Array(_) => "an array",
            Self::Object(_) => "an object",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{what} at byte {at}")]
pub(crate) struct JsonError {
    pub what: Cow<'static, str>,
    pub at: usize,
}

/// Parses exactly one JSON text.
pub(crate) fn parse(text: &[u8]) -> Result<Node<'_>, JsonError> {
    let text =
        std::str::from_utf8(text).map_err(|error| JsonError { what: "not UTF-8".into(), at: error.valid_up_to() })?;
    let mut reader = Reader { text, ..Reader::default() };
    reader.skip_space();
    let node = reader.parse_value()?;
    reader.skip_space();
    if reader.at == text.len() {
        Ok(node)
    } else {
        Err(reader.error_at_position("unexpected bytes after the JSON value"))
    }
}

/// Returns the offset after the closing quote of the checked string that contains `at`. A string is skipped once for
/// each level above it, so this must be fast.
fn find_string_end(bytes: &[u8], mut at: usize) -> usize {
    while let Some(plain) = bytes.get(at..).and_then(|rest| memchr::memchr2(b'"', b'\\', rest)) {
        at += plain + 1;
        if bytes[at - 1] == b'"' {
            return at;
        }
        at += 1;
    }
    bytes.len()
}

/// A field's name in eight bytes, because one object can have millions.
#[derive(Clone, Copy)]
struct NameRef {
    hash: u32,
    at: u32,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Reader<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    /// The text is known to be valid, so arrays and objects are skipped.
    is_checked: bool,
}

impl<'a> Reader<'a> {
    fn error_at_position(&self, what: impl Into<Cow<'static, str>>) -> JsonError {
        JsonError { what: what.into(), at: self.at }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn consume_if(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.at += usize::from(found);
        found
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    fn parse_value(&mut self) -> Result<Node<'a>, JsonError> {
        let start = self.at;
        let value = match self.peek() {
            Some(b'{') => Value::Object(Members(self.parse_nested(Self::check_object)?)),
            Some(b'[') => Value::Array(Items(self.parse_nested(Self::check_array)?)),
            Some(b'"') => Value::String(self.parse_string()?),
            Some(b'-' | b'0'..=b'9') => Value::Number(self.parse_number()?),
            Some(b't') => self.parse_literal("true", Value::Bool(true))?,
            Some(b'f') => self.parse_literal("false", Value::Bool(false))?,
            Some(b'n') => self.parse_literal("null", Value::Null)?,
            Some(_) => return Err(self.error_at_position("expected a JSON value")),
            None => return Err(self.error_at_position("unexpected end of JSON")),
        };
        Ok(Node { raw: &self.text.as_bytes()[start..self.at], value })
    }

    /// Moves past an array or an object, and returns a reader that is just inside it.
    fn parse_nested(&mut self, check: fn(&mut Self) -> Result<(), JsonError>) -> Result<Self, JsonError> {
        if self.depth == JSON_DEPTH_MAX {
            return Err(self.error_at_position(format!("nested deeper than {JSON_DEPTH_MAX} levels")));
        }
        self.at += 1;
        let inside = Self { is_checked: true, ..*self };
        if self.is_checked {
            self.skip_past_closing_bracket();
        } else {
            self.depth += 1;
            check(self)?;
            self.depth -= 1;
        }
        Ok(inside)
    }

    fn skip_past_closing_bracket(&mut self) {
        let (bytes, mut at, mut open) = (self.text.as_bytes(), self.at, 1_usize);
        while let Some(byte) = bytes.get(at) {
            at += 1;
            match byte {
                b'"' => at = find_string_end(bytes, at),
                b'[' | b'{' => open += 1,
                b']' | b'}' if open == 1 => break,
                b']' | b'}' => open -= 1,
                _ => {}
            }
        }
        self.at = at;
    }

    /// Moves to the next quote, backslash or control character. It tests eight bytes at a time.
    fn skip_plain_text(&mut self) {
        let repeat = |byte: u8| u64::from_le_bytes([byte; 8]);
        // Sets the high bit of the first byte that is below `limit`, and of none before it.
        let mark_below = |word: u64, limit: u8| word.wrapping_sub(repeat(limit)) & !word & repeat(0x80);
        let mut rest = self.text.as_bytes().get(self.at..).unwrap_or_default();
        while let Some((word, after)) = rest.split_first_chunk() {
            let word = u64::from_le_bytes(*word);
            let marks =
                mark_below(word ^ repeat(b'"'), 1) | mark_below(word ^ repeat(b'\\'), 1) | mark_below(word, b' ');
            if marks != 0 {
                self.at += marks.trailing_zeros() as usize / 8;
                return;
            }
            (self.at, rest) = (self.at + 8, after);
        }
        self.at += rest.iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | ..b' ')).count();
    }

    /// Moves to the next item or field of a checked text, and returns its first byte.
    fn find_next_item(&mut self) -> Option<u8> {
        self.skip_space();
        self.consume_if(b',');
        self.skip_space();
        self.peek().filter(|byte| !matches!(byte, b']' | b'}'))
    }

    fn parse_literal(&mut self, word: &str, value: Value<'a>) -> Result<Value<'a>, JsonError> {
        if self.text[self.at..].starts_with(word) {
            self.at += word.len();
            Ok(value)
        } else {
            Err(self.error_at_position("expected a JSON value"))
        }
    }

    fn check_array(&mut self) -> Result<(), JsonError> {
        self.skip_space();
        if self.consume_if(b']') {
            return Ok(());
        }
        loop {
            self.skip_space();
            self.parse_value()?;
            self.skip_space();
            if self.consume_if(b']') {
                return Ok(());
            }
            if !self.consume_if(b',') {
                return Err(self.error_at_position("expected `,` or `]`"));
            }
        }
    }

    fn check_object(&mut self) -> Result<(), JsonError> {
        let mut names = SmallVec::<NameRef, 8>::new();
        self.skip_space();
        if self.consume_if(b'}') {
            return Ok(());
        }
        loop {
            self.skip_space();
            if self.peek() != Some(b'"') {
                return Err(self.error_at_position("expected a field name in quotes"));
            }
            let at = u32::try_from(self.at).map_err(|_| self.error_at_position("too long"))?;
            names.push(NameRef { hash: crc32c::crc32c(self.parse_string()?.as_bytes()), at });
            self.skip_space();
            if !self.consume_if(b':') {
                return Err(self.error_at_position("expected `:`"));
            }
            self.skip_space();
            self.parse_value()?;
            self.skip_space();
            if self.consume_if(b'}') {
                return self.reject_duplicate_names(&mut names);
            }
            if !self.consume_if(b',') {
                return Err(self.error_at_position("expected `,` or `}`"));
            }
        }
    }

    fn reject_duplicate_names(&self, names: &mut [NameRef]) -> Result<(), JsonError> {
        let read = |name: &NameRef| Self { at: name.at as usize, ..*self }.parse_string().unwrap_or_default();
        let compare = |a: &NameRef, b: &NameRef| a.hash.cmp(&b.hash).then_with(|| read(a).cmp(&read(b)));
        names.sort_unstable_by(compare);
        let Some([a, b]) = names.array_windows().find(|[a, b]| compare(a, b).is_eq()) else { return Ok(()) };
        Err(JsonError { what: format!("field `{}` is given twice", read(a)).into(), at: a.at.max(b.at) as usize })
    }

    fn consume_digits(&mut self) -> Result<(), JsonError> {
        if !matches!(self.peek(), Some(b'0'..=b'9')) {
            return Err(self.error_at_position("expected a digit"));
        }
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.at += 1;
        }
        Ok(())
    }

    fn parse_number(&mut self) -> Result<&'a str, JsonError> {
        let start = self.at;
        self.consume_if(b'-');
        if !self.consume_if(b'0') {
            self.consume_digits()?;
        }
        if self.consume_if(b'.') {
            self.consume_digits()?;
        }
        if self.consume_if(b'e') || self.consume_if(b'E') {
            if !self.consume_if(b'+') {
                self.consume_if(b'-');
            }
            self.consume_digits()?;
        }
        Ok(&self.text[start..self.at])
    }

    fn parse_string(&mut self) -> Result<Cow<'a, str>, JsonError> {
        self.at += 1;
        let start = self.at;
        let mut owned: Option<String> = None;
        let mut plain_from = start;
        loop {
            match self.peek() {
                Some(b'"') => {
                    let plain = &self.text[plain_from..self.at];
                    self.at += 1;
                    return Ok(match owned {
                        None => Cow::Borrowed(plain),
                        Some(mut text) => {
                            text.push_str(plain);
                            Cow::Owned(text)
                        }
                    });
                }
                Some(b'\\') => {
                    let text = owned.get_or_insert_with(String::new);
                    text.push_str(&self.text[plain_from..self.at]);
                    self.at += 1;
                    let unescaped = self.parse_escape()?;
                    text.push(unescaped);
                    plain_from = self.at;
                }
                Some(0..=0x1f) => return Err(self.error_at_position("a control character in a string must be escaped")),
                Some(_) => self.skip_plain_text(),
                None => return Err(self.error_at_position("unterminated string")),
            }
        }
    }

    fn parse_escape(&mut self) -> Result<char, JsonError> {
        let Some(byte) = self.peek() else { return Err(self.error_at_position("unterminated string")) };
        self.at += 1;
        Ok(match byte {
            b'"' => '"',
            b'\\' => '\\',
            b'/' => '/',
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => return self.parse_unicode_escape(),
            _ => return Err(self.error_at_position("unknown escape")),
        })
    }

    fn parse_unicode_escape(&mut self) -> Result<char, JsonError> {
        let first = self.parse_four_hex_digits()?;
        let code = match first {
            0xd800..=0xdbff => {
                if !(self.consume_if(b'\\') && self.consume_if(b'u')) {
                    return Err(self.error_at_position("unpaired surrogate"));
                }
                let second = self.parse_four_hex_digits()?;
                if !(0xdc00..=0xdfff).contains(&second) {
                    return Err(self.error_at_position("unpaired surrogate"));
                }
                0x1_0000 + ((first - 0xd800) << 10) + (second - 0xdc00)
            }
            other => other,
        };
        char::from_u32(code).ok_or_else(|| self.error_at_position("unpaired surrogate"))
    }

    fn parse_four_hex_digits(&mut self) -> Result<u32, JsonError> {
        let digits = self.text.as_bytes().get(self.at..self.at + 4);
        let digits = digits.filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let code = digits.and_then(|_| u32::from_str_radix(&self.text[self.at..self.at + 4], 16).ok());
        let code = code.ok_or_else(|| self.error_at_position("expected four hexadecimal digits"))?;
        self.at += 4;
        Ok(code)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn parse_error_message(text: &str) -> String {
        parse(text.as_bytes()).unwrap_err().what.into_owned()
    }

    #[test]
    fn parsed_value_keeps_its_original_bytes() {
        let text = br#" {"a" : [1.50, 12345678901234567890123, {"z":1,"b":2}] } "#;
        let Value::Object(mut members) = parse(text).unwrap().value else { panic!("an object") };
        assert_eq!(members.next().unwrap().1.raw, br#"[1.50, 12345678901234567890123, {"z":1,"b":2}]"#);
    }

    #[test]
    fn duplicates_deep_nesting_and_trailing_bytes_are_rejected() {
        assert_eq!(parse_error_message(r#"{"a":1,"\u0061":2}"#), "field `a` is given twice");
        assert_eq!(parse_error_message("{} {}"), "unexpected bytes after the JSON value");
        assert_eq!(parse_error_message(""), "unexpected end of JSON");
        let deep = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
        assert!(parse(deep(JSON_DEPTH_MAX).as_bytes()).is_ok());
        assert_eq!(parse_error_message(&deep(JSON_DEPTH_MAX + 1)), "nested deeper than 128 levels");
        assert!(parse(&vec![b'['; 1 << 20]).is_err(), "depth is bounded before the stack is");
    }

    #[test]
    fn brackets_and_quotes_in_strings_do_not_end_a_skipped_value() {
        let Value::Array(items) = parse(br#"[ ["]\\", "\"]"] , {"}":[]},[ ] ]"#).unwrap().value else {
            panic!("an array")
        };
        let raw: Vec<_> = items.map(|item| str::from_utf8(item.raw).unwrap()).collect();
        assert_eq!(raw, [r#"["]\\", "\"]"]"#, r#"{"}":[]}"#, "[ ]"]);
    }

    #[test]
    fn special_character_is_found_at_every_place_of_a_long_string() {
        for length in 0..50 {
            let (before, after) = ("x".repeat(length), "ü]".repeat(20));
            let text = format!(r#"[["{before}\"{after}"],"{before}\\"]"#);
            let Value::Array(items) = parse(text.as_bytes()).unwrap().value else { panic!("an array") };
            assert_eq!(items.last().unwrap().value, Value::String(format!("{before}\\").into()));
            assert_eq!(parse(format!("\"{before}\n{after}\"").as_bytes()).unwrap_err().at, length + 1);
        }
    }

    #[test]
    fn strings_are_unescaped_and_lone_surrogates_rejected() {
        let node = parse(br#""a\n\u00e4\ud83d\ude00\/""#).unwrap();
        assert_eq!(node.value, Value::String("a\nä😀/".into()));
        for text in [
            r#""\ud83d""#,
            r#""\ud83dx""#,
            r#""\ude00""#,
            r#""\ud83d\u0041""#,
            "\"\n\"",
            r#""\x""#,
            r#""\u00g0""#,
            "\"\\u12\u{e4}",
        ] {
            assert!(parse(text.as_bytes()).is_err(), "{text}");
        }
    }

    /// Generates valid and slightly damaged JSON, so that both outcomes occur often.
    fn arbitrary_json_text() -> impl Strategy<Value = String> {
        let leaf = prop_oneof![
            Just("null".to_owned()),
            Just("true".to_owned()),
            "-?(0|[1-9][0-9]{0,18})(\\.[0-9]{1,3})?([eE][+-]?[0-9]{1,2})?",
            "\"([ -~äß😀]{0,6})\"",
            "\"\\\\[\"\\\\/bfnrtu0-9]{1,6}\"",
        ];
        let tree = leaf.prop_recursive(4, 24, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(|items| format!("[{}]", items.join(", "))),
                prop::collection::vec(inner, 0..4).prop_map(|items| {
                    let members: Vec<_> =
                        items.iter().enumerate().map(|(i, item)| format!("\"k{i}\":{item}")).collect();
                    format!("{{{}}}", members.join(","))
                }),
            ]
        });
        (tree, any::<prop::sample::Index>(), prop::option::of("[\\[\\]{}:,\"\\\\ 0-9a-z.+-]")).prop_map(
            |(text, at, damage)| match damage {
                None => text,
                Some(damage) => {
                    let mut chars: Vec<char> = text.chars().collect();
                    let at = at.index(chars.len());
                    chars[at] = damage.chars().next().unwrap();
                    chars.into_iter().collect()
                }
            },
        )
    }

    fn equals_serde_value(ours: &Value<'_>, theirs: &serde_json::Value) -> bool {
        match (ours, theirs) {
            (Value::Null, serde_json::Value::Null) => true,
            (Value::Bool(ours), serde_json::Value::Bool(theirs)) => ours == theirs,
            (Value::Number(ours), serde_json::Value::Number(theirs)) => {
                serde_json::from_str::<serde_json::Number>(ours).is_ok_and(|ours| ours == *theirs)
            }
            (Value::String(ours), serde_json::Value::String(theirs)) => ours == theirs,
            (Value::Array(ours), serde_json::Value::Array(theirs)) => {
                ours.clone().count() == theirs.len()
                    && ours.clone().zip(theirs).all(|(o, t)| equals_serde_value(&o.value, t))
            }
            (Value::Object(ours), serde_json::Value::Object(theirs)) => {
                ours.clone().count() == theirs.len()
                    && ours
                        .clone()
                        .all(|(name, node)| theirs.get(&*name).is_some_and(|t| equals_serde_value(&node.value, t)))
            }
            _ => false,
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn agrees_with_serde_json(text in arbitrary_json_text()) {
            match (parse(text.as_bytes()), serde_json::from_str::<serde_json::Value>(&text)) {
                (Ok(ours), Ok(theirs)) => prop_assert!(equals_serde_value(&ours.value, &theirs), "{text}"),
                (Err(_), Err(_)) => {}
                // serde_json refuses numbers beyond f64, and keeps the last of two equal names.
                (Ok(_), Err(error)) => prop_assert!(error.to_string().contains("number out of range"), "{text}: {error}"),
                (Err(error), Ok(_)) => prop_assert!(error.what.contains("twice"), "{text}: {error}"),
            }
        }

        #[test]
        fn never_panics(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _verdict = parse(&bytes);
        }
    }
}
