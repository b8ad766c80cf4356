//! Turns a file's bytes into text. An encoding is never guessed without a warning.
//!
//! This module must not know the syntax of any format.

use super::Form;
use encoding_rs::{Encoding, UTF_8};
use tenure_dial::files::{TextError, decode_text_as};

pub fn parse_encoding(name: &str) -> Result<&'static Encoding, String> {
    // Python and Windows have their own names for some encodings.
    let label = match name.to_ascii_lowercase().as_str() {
        "latin-1" => "latin1",
        "cp932" => "shift_jis",
        "cp936" => "gbk",
        "cp949" => "euc-kr",
        "cp950" => "big5",
        _ => name,
    };
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or_else(|| "expected an encoding such as gbk, shift_jis, euc-kr, windows-1251 or latin1".to_owned())
}

/// Decodes a file's text, in the encoding of its byte-order mark, or else the chosen one, or else UTF-8.
pub fn decode_text(
    bytes: &[u8],
    form: Option<Form>,
    chosen: Option<&'static Encoding>,
    mut warn: impl FnMut(String),
) -> Result<String, String> {
    let is_marked = Encoding::for_bom(bytes).is_some();
    if let Some(encoding) = chosen.filter(|chosen| *chosen != UTF_8)
        && !is_marked
        && !bytes.is_ascii()
        && str::from_utf8(bytes).is_ok()
    {
        warn(format!("it looks like UTF-8, but is read as {} because of --encoding", encoding.name()));
    }
    match decode_text_as(bytes, chosen.unwrap_or(UTF_8)) {
        Ok(text) => Ok(text.into_owned()),
        Err(error) if is_marked => Err(error.to_string()),
        Err(TextError::Malformed { line, encoding }) if chosen.is_some() => {
            Err(format!("line {line}: this is not valid {}; check --encoding", encoding.name()))
        }
        Err(TextError::Malformed { line, .. }) if form == Some(Form::Properties) => {
            warn(format!(
                "line {line} is not UTF-8, so the file is read as ISO 8859-1, as Java does; if it has another \
                 encoding, name that, as in --encoding gbk"
            ));
            Ok(encoding_rs::mem::decode_latin1(bytes).into_owned())
        }
        Err(error) => Err(format!("{error}, or import it with --encoding")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_encoding_is_used_and_a_guess_is_reported() {
        let decode = |bytes: &[u8], name: &str| {
            let mut warning = String::new();
            let text = decode_text(bytes, Some(Form::Properties), parse_encoding(name).ok(), |text| warning = text);
            text.map(|text| (text, warning))
        };
        let city = Ok(("\n\u{5317}\u{4eac}".to_owned(), String::new()));
        assert_eq!(decode(b"\n\xb1\xb1\xbe\xa9", "GBK"), city);
        assert_eq!(decode("\u{feff}\n\u{5317}\u{4eac}".as_bytes(), "cp936"), city);
        assert!(decode(b"\n\xb1\xb1", "").unwrap().1.starts_with("line 2 is not UTF-8"));
        assert!(decode(b"\n\xb1", "gbk").unwrap_err().starts_with("line 2: this is not valid GBK"));
    }

    #[test]
    fn utf16_without_a_mark_needs_the_option() {
        let bytes = b"a\0=\0\xfc\0";
        let refusal = decode_text(bytes, Some(Form::Properties), None, drop).unwrap_err();
        assert!(refusal.contains("zero byte") && refusal.contains("--encoding"), "{refusal}");
        assert_eq!(decode_text(bytes, None, parse_encoding("utf-16le").ok(), drop).unwrap(), "a=\u{fc}");
    }
}
