//! Turns a file's bytes into text. An encoding is never guessed without a warning.
//!
//! This module must not know the syntax of any format.

use super::{Form, line_numbers};
use encoding_rs::Encoding;

pub(crate) fn parse_encoding(name: &str) -> Result<&'static Encoding, String> {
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
pub(crate) fn decode_text(
    bytes: Vec<u8>,
    form: Option<Form>,
    chosen: Option<&'static Encoding>,
    warn: impl FnOnce(String),
) -> Result<String, String> {
    if let Some(encoding) = chosen.filter(|_| Encoding::for_bom(&bytes).is_none()) {
        if encoding != encoding_rs::UTF_8 && !bytes.is_ascii() && std::str::from_utf8(&bytes).is_ok() {
            warn(format!("it looks like UTF-8, but is read as {} because of --encoding", encoding.name()));
        }
        return decode_as(&bytes, encoding);
    }
    match bytes[..] {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err("line 1: the file is in UTF-32; save it as UTF-8".to_owned());
        }
        [0xff, 0xfe, ..] => return decode_utf16(&bytes[2..], u16::from_le_bytes),
        [0xfe, 0xff, ..] => return decode_utf16(&bytes[2..], u16::from_be_bytes),
        // Without a byte-order mark, UTF-16 shows in the zero bytes of its first two characters.
        [1..=0xff, 0, 1..=0xff, 0, ..] => return decode_utf16(&bytes, u16::from_le_bytes),
        [0, 1..=0xff, 0, 1..=0xff, ..] => return decode_utf16(&bytes, u16::from_be_bytes),
        _ => {}
    }
    let error = match String::from_utf8(bytes) {
        Ok(text) => return Ok(text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text)),
        Err(error) => error,
    };
    let line = line_numbers::count_newlines(&error.as_bytes()[..error.utf8_error().valid_up_to()]) + 1;
    if form != Some(Form::Properties) {
        return Err(format!("line {line}: this is not UTF-8; save the file as UTF-8, or import it with --encoding"));
    }
    warn(format!(
        "line {line} is not UTF-8, so the file is read as ISO 8859-1, as Java does; if it has another encoding, name \
         that, as in --encoding gbk"
    ));
    Ok(error.as_bytes().iter().map(|byte| char::from(*byte)).collect())
}

fn decode_as(bytes: &[u8], encoding: &'static Encoding) -> Result<String, String> {
    let (text, has_errors) = encoding.decode_without_bom_handling(bytes);
    let Some(at) = text.find(char::REPLACEMENT_CHARACTER).filter(|_| has_errors) else { return Ok(text.into_owned()) };
    let line = line_numbers::count_newlines(&text.as_bytes()[..at]) + 1;
    Err(format!("line {line}: this is not valid {}; check --encoding", encoding.name()))
}

fn decode_utf16(bytes: &[u8], to_unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let units = bytes.chunks(2).map(|pair| to_unit([pair[0], pair.get(1).copied().unwrap_or_default()]));
    let mut text = String::new();
    for c in char::decode_utf16(units) {
        let Ok(c) = c else {
            let line = line_numbers::count_newlines(text.as_bytes()) + 1;
            return Err(format!(
                "line {line}: the file begins as UTF-16, but this line is not valid UTF-16; save it as UTF-8"
            ));
        };
        text.push(c);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_encoding_is_used_and_a_guess_is_reported() {
        let decode = |bytes: &[u8], name: &str| {
            let mut warning = String::new();
            let text =
                decode_text(bytes.into(), Some(Form::Properties), parse_encoding(name).ok(), |text| warning = text);
            text.map(|text| (text, warning))
        };
        let city = Ok(("\n\u{5317}\u{4eac}".to_owned(), String::new()));
        assert_eq!(decode(b"\n\xb1\xb1\xbe\xa9", "GBK"), city);
        assert_eq!(decode("\u{feff}\n\u{5317}\u{4eac}".as_bytes(), "cp936"), city);
        assert!(decode(b"\n\xb1\xb1", "").unwrap().1.starts_with("line 2 is not UTF-8"));
        assert!(decode(b"\n\xb1", "gbk").unwrap_err().starts_with("line 2: this is not valid GBK"));
    }
}
