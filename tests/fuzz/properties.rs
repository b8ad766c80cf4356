//! Fuzzes the properties reader, with each input as a file and as an escaped name and value that must come back
//! unchanged. It includes the reader's source file, so it must not depend on the program.

#![no_main]

mod formats;

use formats::client;

/// Escapes text as `java.util.Properties` does when it stores a name.
fn escape(text: &str) -> String {
    let escape_unit = |unit: u16| match u8::try_from(unit).map(char::from) {
        Ok(c @ (' ' | '\\' | '=' | ':' | '#' | '!')) => format!("\\{c}"),
        Ok(c) if c.is_ascii_graphic() => c.to_string(),
        _ => format!("\\u{unit:04X}"),
    };
    text.encode_utf16().map(escape_unit).collect()
}

libfuzzer_sys::fuzz_target!(|text: &str| {
    formats::check_lines(text, formats::parse_properties);
    let escaped = escape(text);
    let pairs = formats::parse_properties(&format!("{escaped}={escaped}\n")).expect("a valid file").pairs;
    assert!(matches!(&pairs[..], [only] if only.key == text.as_bytes() && only.value == only.key), "{pairs:?}");
});
