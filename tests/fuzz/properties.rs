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
    let [only] = &pairs[..] else { panic!("{pairs:?}") };
    if only.key == text.as_bytes() {
        assert_eq!(only.value, only.key);
        return;
    }
    // The name was that of a list's first item.
    assert!(text.as_bytes().starts_with(&[&only.key[..], b"[0]"].concat()), "{only:?}");
    let list: Vec<serde_json::Value> = serde_json::from_slice(&only.value).expect("a list");
    assert!(list[0].to_string().contains(&serde_json::Value::from(text).to_string()), "{only:?}");
});
