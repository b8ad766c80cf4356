//! Reads `NAME=value` files: env files of shells and Compose, and Java properties.

use super::converted::{Converted, Pair};
use std::iter::Peekable;
use std::str::Chars;

/// Only these count as blanks. Others, such as a no-break space, are part of a value.
const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// Parses an env file. Quoting works as in a shell. An unquoted value runs to the end of the line or to a comment.
pub(super) fn parse_env(text: &str) -> Result<Converted, String> {
    let has_unix_lines = text.split_inclusive('\n').any(|line| line.ends_with('\n') && !line.ends_with("\r\n"));
    let mut reader =
        EnvReader { chars: text.chars().peekable(), line: 1, has_unix_lines, converted: Converted::default() };
    while reader.chars.peek().is_some() {
        let start = reader.line;
        let name: String = reader.take_until(|c| matches!(c, '=' | '\n'));
        let name = name.trim_start().trim_end();
        if name.is_empty() && reader.chars.peek() != Some(&'=') || name.starts_with('#') {
            reader.take_until(|c| c == '\n');
            reader.take_char();
            continue;
        }
        let name = name.strip_prefix("export ").map_or(name, str::trim_start).to_owned();
        let fits = |c: char| c.is_alphanumeric() || "_.-/".contains(c);
        if reader.take_char() != Some('=') || name.is_empty() || !name.chars().all(fits) {
            return Err(format!("line {start}: expected NAME=value"));
        }
        let value = reader.parse_value()?;
        reader.converted.pairs.push(Pair::new(start, name, value));
    }
    Ok(reader.converted)
}

/// Normalizes all line endings to Unix style.
fn normalize_line_endings(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

struct EnvReader<'t> {
    chars: Peekable<Chars<'t>>,
    line: usize,
    /// Whether the file has Unix line endings. If so, a carriage return within quotes is part of the value. Otherwise
    /// it ends a line.
    has_unix_lines: bool,
    converted: Converted,
}

impl EnvReader<'_> {
    /// Takes the next character. Any kind of line end comes back as `\n`.
    fn take_char(&mut self) -> Option<char> {
        let taken = self.peek_char()?;
        if self.chars.next() == Some('\r') {
            self.chars.next_if_eq(&'\n');
        }
        self.line += usize::from(taken == '\n');
        Some(taken)
    }

    fn peek_char(&mut self) -> Option<char> {
        self.chars.peek().map(|c| if *c == '\r' { '\n' } else { *c })
    }

    fn take_quoted_char(&mut self) -> Option<char> {
        self.chars.next_if(|c| *c == '\r' && self.has_unix_lines).or_else(|| self.take_char())
    }

    fn note_unexpanded_variable(&mut self) {
        self.converted.add_note(self.line, "variables are not expanded: the value is stored with its `$`");
    }

    /// Takes the characters before the first one that matches `is_end`.
    fn take_until(&mut self, is_end: impl Fn(char) -> bool) -> String {
        let mut text = String::new();
        while self.peek_char().is_some_and(|c| !is_end(c)) {
            text.extend(self.take_char());
        }
        text
    }

    fn parse_value(&mut self) -> Result<String, String> {
        let blanks = self.take_until(|c| !BLANKS.contains(&c));
        if !matches!(self.chars.peek(), Some('\'' | '"')) {
            let line = blanks + &self.take_until(|c| c == '\n');
            // As in a shell, `#` starts a comment only after a blank.
            let comment = line.match_indices('#').find(|(at, _)| line[..*at].ends_with(BLANKS));
            let value = comment.map_or(&*line, |(at, _)| &line[..at]).trim_matches(BLANKS);
            if value.split('$').skip(1).any(|rest| rest.starts_with(is_variable_start)) {
                self.note_unexpanded_variable();
            }
            self.take_char();
            return Ok(value.to_owned());
        }
        let start = self.line;
        let open = || format!("line {start}: a quote does not end");
        let mut value = String::new();
        // Adjacent pieces form one word, as in 'it'\''s'.
        loop {
            match self.take_char() {
                None | Some('\n') => return Ok(value),
                Some('\'') => loop {
                    match self.take_quoted_char().ok_or_else(open)? {
                        '\'' => break,
                        c => value.push(c),
                    }
                },
                Some('"') => loop {
                    match self.take_quoted_char().ok_or_else(open)? {
                        '$' if self.peek_char().is_some_and(is_variable_start) => {
                            self.note_unexpanded_variable();
                            value.push('$');
                        }
                        '"' => break,
                        '\\' => match self.take_char().ok_or_else(open)? {
                            'n' => value.push('\n'),
                            'r' => value.push('\r'),
                            't' => value.push('\t'),
                            c @ ('"' | '\\' | '$' | '`') => value.push(c),
                            '\n' => {}
                            other => value.extend(['\\', other]),
                        },
                        c => value.push(c),
                    }
                },
                Some('\\') => value.extend(self.take_char()),
                Some(' ' | '\t') => {
                    let rest = self.take_until(|c| c == '\n');
                    self.take_char();
                    return match rest.trim_start() {
                        "" => Ok(value),
                        comment if comment.starts_with('#') => Ok(value),
                        _ => Err(format!("line {start}: something follows the quoted value")),
                    };
                }
                Some(c) => value.push(c),
            }
        }
    }
}

fn is_variable_start(c: char) -> bool {
    c.is_ascii_alphabetic() || matches!(c, '_' | '{' | '(')
}

/// Parses a properties file as `java.util.Properties` does.
pub(super) fn parse_properties(text: &str, separator: &str) -> Result<Converted, String> {
    let mut pairs = Vec::new();
    let text = normalize_line_endings(text);
    let mut lines = text.lines().enumerate();
    while let Some((at, line)) = lines.next() {
        let line = line.trim_start_matches(BLANKS);
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut whole = line.to_owned();
        // A line that ends in an odd number of backslashes continues on the next one.
        while whole.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1 {
            whole.pop();
            whole.push_str(lines.next().map_or("", |(_, next)| next.trim_start_matches(BLANKS)));
        }
        let (name, value) = split_name_and_value(&whole);
        let unescaped = |text| {
            unescape_property(text)
                .ok_or_else(|| format!("line {}: \\u takes four hex digits, and surrogates come in pairs", at + 1))
        };
        pairs.push(Pair::new(at + 1, unescaped(name)?.replace('.', separator), unescaped(value)?));
    }
    Ok(Converted { pairs, ..Converted::default() })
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
    use crate::cli::forms::Form;
    use crate::cli::forms::tests::{convert_to_strings, to_string_pairs};

    #[test]
    fn env_files_support_comments_quotes_and_export() {
        let text = "# a comment\r\n\r\nHOST=db1\r\nexport PORT = 5432 # usual\r\nEMPTY=\r\nSAID='it'\\''s' \r\n\
                    MOTTO=\"two\\nlines \\\"q\\\"\" # so\r\nURL=http://a/#b\r\nSPACED=a b\r\nNONE= # nothing\r\n\
                    COLOR=#ff8800\t# a # b\r\nKEY='a\r\nb'\r\nUNIT=5\u{a0}";
        let expected = [
            ("HOST", "db1"),
            ("PORT", "5432"),
            ("EMPTY", ""),
            ("SAID", "it's"),
            ("MOTTO", "two\nlines \"q\""),
            ("URL", "http://a/#b"),
            ("SPACED", "a b"),
            ("NONE", ""),
            ("COLOR", "#ff8800"),
            ("KEY", "a\nb"),
            ("UNIT", "5\u{a0}"),
        ];
        assert_eq!(convert_to_strings(text, Form::Env), to_string_pairs(&expected));
        assert_eq!(convert_to_strings(&text.replace("\r\n", "\r"), Form::Env), to_string_pairs(&expected));
        for (wrong, line) in [("A=1\nB", "line 2"), ("A='x", "line 1"), ("A='x' y", "line 1"), ("A B=1", "line 1")] {
            assert!(parse_env(wrong).unwrap_err().contains(line), "{wrong}");
        }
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
        assert!(parse_properties("a=1\nb=\\u12", "/").unwrap_err().contains("line 2"));
    }
}
