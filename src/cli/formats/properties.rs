//! Reads Java's properties files, and the documents that Spring allows in them. It must not choose among them.

use super::converted::{Converted, Pair};
use super::documents::{Document, Layout, combine};
use super::env::BLANKS;
use super::line_numbers::normalize_line_endings;

pub(super) fn parse_properties(text: &str, layout: Layout<'_>) -> Result<Converted, String> {
    let documents = read_documents(&normalize_line_endings(text), layout)?;
    if layout.documents.is_some() || documents.iter().any(Document::has_conditions) {
        return combine(documents, layout);
    }
    // Outside Spring, `#---` is just a comment.
    let mut all = Converted::default();
    for document in documents.into_iter().map(Document::into_converted) {
        all.add_notes_of(&document);
        all.pairs.extend(document.pairs);
    }
    if !layout.profiles.is_empty() {
        all.add_note(1, "the file has no profiles, so all of it is read");
    }
    Ok(all.keep_last_values())
}

/// Reads the entries as `java.util.Properties` does.
fn read_documents(text: &str, layout: Layout<'_>) -> Result<Vec<Document>, String> {
    let (mut documents, mut current, mut first_line) = (Vec::new(), Converted::default(), 1);
    let (mut lines, mut last_line) = (text.lines().enumerate().peekable(), "");
    let has_conditions = text.contains("spring.config.activate.");
    while let Some((at, line)) = lines.next() {
        let neighbours = [std::mem::replace(&mut last_line, line), lines.peek().map_or("", |(_, next)| next)];
        if let "#---" | "!---" = line.trim_matches(BLANKS) {
            if !line.starts_with(BLANKS) && !neighbours.iter().any(|other| other.starts_with(&line[..1])) {
                documents.push(Document::new(first_line, std::mem::take(&mut current).keep_last_values(), layout));
                first_line = at + 1;
            } else if has_conditions {
                current.add_note(at + 1, "as in Spring, this starts no document: it is indented, or next to a comment");
            }
        }
        let line = line.trim_start_matches(BLANKS);
        // A backslash alone continues nothing, so the next line may still be a comment or empty.
        if line.is_empty() || line == "\\" || line.starts_with(['#', '!']) {
            continue;
        }
        let (mut whole, mut last) = (line.to_owned(), line);
        // A line that ends in an odd number of backslashes continues on the next one.
        while last.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1 {
            whole.pop();
            last = lines.next().map_or("", |(_, next)| next.trim_start_matches(BLANKS));
            whole.push_str(last);
        }
        let (name, value) = split_name_and_value(&whole);
        let unescaped = |text| {
            unescape_property(text).ok_or_else(|| {
                format!("line {}: \\u requires four hex digits, and surrogates must come in pairs", at + 1)
            })
        };
        let (name, value) = (unescaped(name)?, unescaped(value)?);
        // The items of `on-profile[0]` and `on-profile[1]` form one condition.
        let list =
            name.split_once('[').map(|(list, _)| list).filter(|list| list.starts_with("spring.config.activate."));
        let pair = Pair::new(at + 1, list.unwrap_or(&name).replace('.', layout.separator), value);
        match current.pairs.last_mut().filter(|last| list.is_some() && last.key == pair.key) {
            Some(last) => last.value.extend([b",", &pair.value[..]].concat()),
            None => current.add_untyped(pair, false),
        }
    }
    documents.push(Document::new(first_line, current.keep_last_values(), layout));
    Ok(documents)
}

/// Splits a line into name and value at the first unescaped `=`, `:` or blank.
fn split_name_and_value(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.char_indices().find(|(_, c)| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(c));
        is_escaped = *c == '\\' && !is_escaped;
        ends
    });
    let (name, rest) = line.split_at(end.map_or(line.len(), |(at, _)| at));
    let rest = rest.trim_start_matches(BLANKS);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS);
    (name, rest)
}

fn unescape_property(text: &str) -> Option<String> {
    let mut units: Vec<u16> = Vec::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let c = match c {
            '\\' => match chars.next()? {
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                'f' => '\u{c}',
                'u' => {
                    let digits: String = chars.by_ref().take(4).filter(char::is_ascii_hexdigit).collect();
                    units.push(u16::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 4)?);
                    continue;
                }
                other => other,
            },
            c => c,
        };
        units.extend(c.encode_utf16(&mut [0; 2]).iter());
    }
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::Form;
    use crate::formats::tests::{SLASHES, convert_to_strings, list_noted_lines, to_string_pairs};

    #[test]
    fn documents_are_chosen_by_their_profiles() {
        let text = "a=1\n#---\nspring.config.activate.on-profile=dev\na=2\n!--- \n\
                    spring.config.activate.on-profile[0]=eu\nspring.config.activate.on-profile[1]=us\na=3\n";
        for (profile, value) in [("default", b"1"), ("dev", b"2"), ("eu", b"3"), ("us", b"3")] {
            let pairs = parse_properties(text, Layout { profiles: &[profile.to_owned()], ..SLASHES }).unwrap().pairs;
            assert!(matches!(&pairs[..], [only] if only.value == value), "{profile}: {pairs:?}");
        }
        assert_eq!(list_noted_lines(text, Form::Properties), [2, 5]);
        assert_eq!(convert_to_strings("a=1\n#---\na=2", Form::Properties), to_string_pairs(&[("a", "2")]));
        let lists = "a[0]=1\na[1].b=2\nm[x]=3\n#---\nspring.config.activate.on-profile=default\na[0]=4\nm[y]=5";
        assert_eq!(
            convert_to_strings(lists, Form::Properties),
            to_string_pairs(&[("a[0]", "4"), ("m[x]", "3"), ("m[y]", "5")])
        );
        let beside_comment = "a=1\n# for laptops\n#---\nspring.config.activate.on-profile=dev\nb=2";
        assert_eq!(list_noted_lines(beside_comment, Form::Properties), [3]);
    }

    #[test]
    fn backslash_alone_does_not_start_a_property() {
        let text = "\\\n# a comment\n \\\n\n\\\na=1\n";
        assert_eq!(convert_to_strings(text, Form::Properties), to_string_pairs(&[("a", "1")]));
    }

    #[test]
    fn properties_are_parsed_as_java_does() {
        let text = "! old\r\ndb.host = db1\ndb.port:5432\na\\ b c\nlong=one, \\\n   two\nsmile=\\ud83d\\ude00\\t\npath=c:\\\\x\nempty\n";
        let expected = [
            ("db/host", "db1"),
            ("db/port", "5432"),
            ("a b", "c"),
            ("long", "one, two"),
            ("smile", "\u{1f600}\t"),
            ("path", "c:\\x"),
            ("empty", ""),
        ];
        assert_eq!(convert_to_strings(text, Form::Properties), to_string_pairs(&expected));
        assert!(parse_properties("a=1\nb=\\u12", SLASHES).unwrap_err().contains("line 2"));
    }
}
