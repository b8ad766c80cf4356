//! Builds JSON responses in a single buffer.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter};
use std::io;
use tenure_model::limits::LIST_PAGE_BYTES_MAX;

/// Appends object fields and array items. The writer inserts commas, and the caller must balance brackets.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    buffer: Vec<u8>,
    needs_comma: bool,
}

impl Writer {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self { buffer: Vec::with_capacity(bytes), needs_comma: false }
    }

    pub(crate) fn from_message(message: &impl serde::Serialize) -> Self {
        let mut json = Self::with_capacity(256);
        json.write_message(message);
        json
    }

    /// Turns a complete object into the fields that `append_fields` takes.
    pub(crate) fn into_fields(mut self) -> Self {
        self.buffer.pop();
        self.buffer.remove(0);
        self
    }

    pub(crate) fn len(&self) -> usize {
        self.buffer.len()
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.buffer
    }

    fn write_comma_if_needed(&mut self) {
        if self.needs_comma {
            self.buffer.push(b',');
        }
        self.needs_comma = false;
    }

    /// Opens an object, as an array item or as the value after `write_field_name`.
    pub(crate) fn begin_object(&mut self) {
        self.write_comma_if_needed();
        self.buffer.push(b'{');
    }

    pub(crate) fn end_object(&mut self) {
        self.buffer.push(b'}');
        self.needs_comma = true;
    }

    pub(crate) fn begin_array(&mut self) {
        self.write_comma_if_needed();
        self.buffer.push(b'[');
    }

    pub(crate) fn end_array(&mut self) {
        self.buffer.push(b']');
        self.needs_comma = true;
    }

    /// Ends a line of NDJSON.
    pub(crate) fn end_line(&mut self) {
        self.buffer.push(b'\n');
        self.needs_comma = false;
    }

    /// Appends raw bytes between JSON texts.
    pub(crate) fn append_raw_bytes(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
        self.needs_comma = false;
    }

    /// Writes a field's name, which its value must follow. The name is not escaped, so it must be plain ASCII.
    pub(crate) fn write_field_name(&mut self, name: &str) {
        self.write_comma_if_needed();
        self.buffer.push(b'"');
        self.buffer.extend_from_slice(name.as_bytes());
        self.buffer.extend_from_slice(b"\":");
    }

    pub(crate) fn write_string_item(&mut self, text: &str) {
        self.write_comma_if_needed();
        push_escaped_string(&mut self.buffer, text);
        self.needs_comma = true;
    }

    pub(crate) fn write_raw_item(&mut self, json: &[u8]) {
        self.write_comma_if_needed();
        self.buffer.extend_from_slice(json);
        self.needs_comma = true;
    }

    /// Writes a type of `tenure_messages` as an item, or as the value of the field whose name was just written.
    pub(crate) fn write_message(&mut self, message: &impl serde::Serialize) {
        self.write_comma_if_needed();
        let mut serializer = serde_json::Serializer::with_formatter(&mut self.buffer, SameEscapes);
        message.serialize(&mut serializer).expect("a message has only strings as keys");
        self.needs_comma = true;
    }

    pub(crate) fn write_string(&mut self, name: &str, text: &str) {
        self.write_field_name(name);
        self.write_string_item(text);
    }

    pub(crate) fn write_i64(&mut self, name: &str, value: i64) {
        self.write_field_name(name);
        let mut digits = to_reversed_digits(value.unsigned_abs());
        if value < 0 {
            digits.push(b'-');
        }
        digits.reverse();
        self.write_raw_item(&digits);
    }

    pub(crate) fn write_u64(&mut self, name: &str, value: u64) {
        self.write_field_name(name);
        self.write_u64_item(value);
    }

    pub(crate) fn write_u64_item(&mut self, value: u64) {
        let mut digits = to_reversed_digits(value);
        digits.reverse();
        self.write_raw_item(&digits);
    }

    pub(crate) fn write_bool(&mut self, name: &str, value: bool) {
        self.write_raw_json(name, if value { b"true" } else { b"false" });
    }

    /// Writes a field whose value is already JSON.
    pub(crate) fn write_raw_json(&mut self, name: &str, json: &[u8]) {
        self.write_field_name(name);
        self.write_raw_item(json);
    }

    /// Writes bytes as a string under `name` if they are UTF-8, and otherwise as base64 under `base64_name`.
    pub(crate) fn write_utf8_or_base64(&mut self, name: &str, base64_name: &str, bytes: &[u8]) {
        match std::str::from_utf8(bytes) {
            Ok(text) => self.write_string(name, text),
            Err(_) => self.write_string(base64_name, &BASE64_STANDARD.encode(bytes)),
        }
    }

    /// Appends the fields that another writer collected without enclosing brackets.
    pub(crate) fn append_fields(&mut self, members: &Writer) {
        self.write_raw_item(&members.buffer);
    }

    /// Writes a key as `key` or `key_base64`.
    pub(crate) fn write_store_key(&mut self, key: &[u8]) {
        self.write_utf8_or_base64("key", "key_base64", key);
    }
}

/// Makes serde escape a string as `push_escaped_string` does.
struct SameEscapes;

impl Formatter for SameEscapes {
    fn write_char_escape<W: ?Sized + io::Write>(&mut self, writer: &mut W, escape: CharEscape) -> io::Result<()> {
        match escape {
            CharEscape::Backspace => writer.write_all(br"\u0008"),
            CharEscape::FormFeed => writer.write_all(br"\u000c"),
            other => CompactFormatter.write_char_escape(writer, other),
        }
    }
}

/// Returns the decimal digits in reverse order.
fn to_reversed_digits(mut value: u64) -> Digits {
    let mut digits = Digits::default();
    loop {
        digits.push(b"0123456789"[usize::try_from(value % 10).unwrap_or(0)]);
        value /= 10;
        if value == 0 {
            return digits;
        }
    }
}

/// A stack buffer for the 20 digits of `u64::MAX` and a sign.
#[derive(Default)]
struct Digits {
    bytes: [u8; 21],
    len: usize,
}

impl Digits {
    fn push(&mut self, byte: u8) {
        self.bytes[self.len] = byte;
        self.len += 1;
    }

    fn reverse(&mut self) {
        self.bytes[..self.len].reverse();
    }
}

impl std::ops::Deref for Digits {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

fn needs_escape(byte: u8) -> bool {
    (byte < 0x20) | (byte == b'"') | (byte == b'\\')
}

fn push_escaped_string(buffer: &mut Vec<u8>, text: &str) {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    buffer.push(b'"');
    let mut rest = text.as_bytes();
    // Most strings need no escapes. Unlike `any`, a fold does not stop early, so the compiler can vectorise it.
    let has_escapes = rest.iter().fold(false, |found, &byte| found | needs_escape(byte));
    while has_escapes && let Some(at) = rest.iter().position(|&byte| needs_escape(byte)) {
        buffer.extend_from_slice(&rest[..at]);
        match rest[at] {
            b'"' => buffer.extend_from_slice(b"\\\""),
            b'\\' => buffer.extend_from_slice(b"\\\\"),
            b'\n' => buffer.extend_from_slice(b"\\n"),
            b'\r' => buffer.extend_from_slice(b"\\r"),
            b'\t' => buffer.extend_from_slice(b"\\t"),
            control => {
                buffer.extend_from_slice(b"\\u00");
                buffer.extend([HEX[usize::from(control >> 4)], HEX[usize::from(control & 15)]]);
            }
        }
        rest = &rest[at + 1..];
    }
    buffer.extend_from_slice(rest);
    buffer.push(b'"');
}

/// Indents compact JSON by two spaces, keeping order and numbers as they are. Returns the text unchanged if that would
/// add more than a page: indentation makes a deeply nested value a hundred times as large.
pub(crate) fn pretty_print(compact: &[u8]) -> Vec<u8> {
    let bytes_max = compact.len() + LIST_PAGE_BYTES_MAX;
    let mut out = Vec::with_capacity(bytes_max.min(compact.len() * 2));
    let (mut depth, mut in_string, mut escaped) = (0_usize, false, false);
    let line = |out: &mut Vec<u8>, depth: usize| {
        out.push(b'\n');
        out.resize(out.len() + depth * 2, b' ');
    };
    let mut bytes = compact.iter().copied().peekable();
    while let Some(byte) = bytes.next() {
        if out.len() >= bytes_max {
            out.clear();
            out.extend_from_slice(compact);
            out.shrink_to_fit();
            break;
        }
        if in_string {
            out.push(byte);
            in_string = escaped || byte != b'"';
            escaped = !escaped && byte == b'\\';
            continue;
        }
        match byte {
            b'{' | b'[' => {
                out.push(byte);
                if bytes.peek().is_some_and(|&next| next == byte + 2) {
                    continue;
                }
                depth += 1;
                line(&mut out, depth);
            }
            b'}' | b']' => {
                if out.last() != Some(&(byte - 2)) {
                    depth = depth.saturating_sub(1);
                    line(&mut out, depth);
                }
                out.push(byte);
            }
            b',' => {
                out.push(byte);
                line(&mut out, depth);
            }
            b':' => out.extend_from_slice(b": "),
            other => {
                in_string = other == b'"';
                out.push(other);
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn messages_are_escaped_like_other_strings() {
        let text: String = ('\0'..'\u{100}').collect();
        let (mut by_hand, mut by_serde) = (Writer::default(), Writer::default());
        by_hand.write_string_item(&text);
        by_serde.write_message(&text);
        assert_eq!(by_serde.into_bytes(), by_hand.into_bytes());
    }

    #[test]
    fn writer_inserts_commas_between_fields_and_items() {
        let mut json = Writer::default();
        json.begin_object();
        json.write_i64("a", i64::MIN);
        json.write_u64("b", u64::MAX);
        json.write_field_name("c");
        json.begin_array();
        json.write_string_item("x\"\u{1}");
        json.begin_object();
        json.end_object();
        json.end_array();
        json.write_utf8_or_base64("value", "value_base64", b"\xff\x00");
        json.end_object();
        json.end_line();
        json.begin_object();
        json.end_object();
        let expected = concat!(
            r#"{"a":-9223372036854775808,"b":18446744073709551615,"c":["x\"\u0001",{}],"value_base64":"/wA="}"#,
            "\n{}"
        );
        assert_eq!(String::from_utf8(json.into_bytes()).unwrap(), expected);
    }

    #[test]
    fn pretty_indents_and_keeps_empty_brackets_together() {
        let text = pretty_print(br#"{"a":[],"b":{"c":[1,"x,{\"}"]},"d":{}}"#);
        let expected =
            "{\n  \"a\": [],\n  \"b\": {\n    \"c\": [\n      1,\n      \"x,{\\\"}\"\n    ]\n  },\n  \"d\": {}\n}";
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }

    #[test]
    fn one_special_character_is_escaped_wherever_it_is() {
        for special in ['\0', '\n', '\x1f', '"', '\\'] {
            for position in 0..=70 {
                let mut text = "a".repeat(70);
                text.insert(position, special);
                let mut json = Writer::default();
                json.write_string_item(&text);
                assert_eq!(json.into_bytes(), serde_json::to_vec(&text).unwrap());
            }
        }
    }

    proptest! {
        #[test]
        fn any_string_round_trips(text: String) {
            let mut json = Writer::default();
            json.write_string_item(&text);
            let bytes = json.into_bytes();
            prop_assert_eq!(serde_json::from_slice::<String>(&bytes).unwrap(), text.clone());
            prop_assert_eq!(serde_json::from_slice::<String>(&pretty_print(&bytes)).unwrap(), text);
        }
    }
}
