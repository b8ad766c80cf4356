//! Reads INI files. There is no standard, so a line that common readers take differently gets a note.
//!
//! This module must not know which program a file is for.

use super::converted::{Converted, Pair};
use super::line_numbers::normalize_line_endings;
use super::tree::{check_key_length, check_total_key_bytes};

pub(super) fn parse_ini(text: &str, separator: &str) -> Result<Converted, String> {
    let (mut converted, mut section, mut key_bytes) = (Converted::default(), String::new(), 0);
    // As in Python, a line that is indented further than the entry above it continues that entry's value.
    let mut entry_indent = usize::MAX;
    for (whole, line) in normalize_line_endings(text).lines().zip(1..) {
        let (text, indent) = (whole.trim_ascii(), whole.len() - whole.trim_ascii_start().len());
        if text.is_empty() || text.starts_with([';', '#']) {
            continue;
        }
        if let Some(pair) = converted.pairs.last_mut().filter(|_| indent > entry_indent) {
            pair.value.extend([b"\n", text.as_bytes()].concat());
            if text.contains(['=', '[']) {
                converted.add_note(line, "the line is indented further, so it continues the value above it");
            }
        } else if let Some(header) = text.strip_prefix('[') {
            let name = parse_section(header, separator).ok_or_else(|| format!("line {line}: expected [SECTION]"))?;
            if name == "DEFAULT" {
                converted.add_note(line, "[DEFAULT] is stored like any section: the others do not inherit its values");
            }
            (section, entry_indent) = (name + separator, usize::MAX);
        } else {
            let (name, value) = parse_entry(text, line, &mut converted)?;
            let key = format!("{section}{name}");
            key_bytes += key.len() as u64;
            check_key_length(line, key.as_bytes()).and_then(|()| check_total_key_bytes(line, key_bytes))?;
            let is_quoted = ['"', '\''].iter().any(|quote| text.contains(&format!("{quote}{value}{quote}")));
            converted.add_untyped(Pair::new(line, key, value), is_quoted);
            entry_indent = indent;
        }
    }
    Ok(converted.keep_last_values())
}

/// Git's `[remote "origin"]` has two levels.
fn parse_section(header: &str, separator: &str) -> Option<String> {
    let (name, rest) = header.split_once(']')?;
    let name = Some(name.trim()).filter(|name| !name.is_empty() && is_blank_or_comment(rest))?;
    Some(match name.strip_suffix('"').and_then(|name| name.split_once(" \"")) {
        Some((outer, inner)) => [outer.trim(), inner].join(separator),
        None => name.to_owned(),
    })
}

fn is_blank_or_comment(text: &str) -> bool {
    matches!(text.trim_start().chars().next(), None | Some(';' | '#'))
}

fn parse_entry<'t>(text: &'t str, line: usize, converted: &mut Converted) -> Result<(&'t str, &'t str), String> {
    // A colon ends the name only before a blank, or if there is no `=`. Names like `Logging:Level` are usual in .NET.
    let end = [text.find('='), text.find(": ")].into_iter().flatten().min().or_else(|| text.find(':'));
    let (name, value) = match end {
        Some(end @ 1..) => (text[..end].trim_ascii(), &text[end + 1..]),
        None if !text.contains(char::is_whitespace) => {
            converted.add_note(line, "a name without `=` is stored with an empty value");
            return Ok((text, ""));
        }
        _ if text.starts_with("!include") => {
            return Err(format!("line {line}: other files are not included; remove this line, and import them too"));
        }
        _ => return Err(format!("line {line}: expected [SECTION] or NAME = value")),
    };
    let unquote = |quote| value.trim_ascii().strip_prefix(quote)?.split_once(quote);
    if let Some((inner, _)) = unquote('"').or_else(|| unquote('\'')).filter(|(_, rest)| is_blank_or_comment(rest)) {
        converted.add_note(line, "the quotes are removed; Python would keep them");
        return Ok((name, inner));
    }
    // A `#` at the start of a value is more likely a colour or a channel than a comment.
    let is_comment = |&(at, sign): &(usize, &str)| {
        value[..at].ends_with([' ', '\t']) && (sign == ";" || !value[..at].trim_ascii_end().is_empty())
    };
    let comment = value.match_indices([';', '#']).find(is_comment);
    if comment.is_some() {
        converted.add_note(line, "the comment after the value is removed; Python and .NET would keep it");
    }
    let value = comment.map_or(value, |(at, _)| &value[..at]).trim_ascii();
    if value.contains(['\\', '"', ';', '#']) {
        converted
            .add_note(line, "the value is stored as written; some tools would see a comment, quote or escape in it");
    }
    Ok((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::Form;
    use crate::formats::tests::{convert_to_strings, list_noted_lines, to_string_pairs};

    #[test]
    fn sections_become_folders_and_disputed_lines_get_notes() {
        let text = "top=1\r\n; so\n[db] # main\nurl: a://b?c=d;e\nLog:Level=5 ; high\nhosts = a\n  b\n[remote \"x\"]\n\
                    \tcolor = #f80\n\tname = \"a ; b\"\n\tskip-dns\n";
        let expected = [
            ("top", "1"),
            ("db/url", "a://b?c=d;e"),
            ("db/Log:Level", "5"),
            ("db/hosts", "a\nb"),
            ("remote/x/color", "#f80"),
            ("remote/x/name", "a ; b"),
            ("remote/x/skip-dns", ""),
        ];
        assert_eq!(convert_to_strings(text, Form::Ini), to_string_pairs(&expected));
        assert_eq!(list_noted_lines(text, Form::Ini), [4, 5, 9, 10, 11]);
        for wrong in ["[db", "[]", "[a] b", "= 1", "!include other.cnf"] {
            assert!(parse_ini(&format!("a=1\n{wrong}"), "/").unwrap_err().starts_with("line 2: "), "{wrong}");
        }
    }
}
