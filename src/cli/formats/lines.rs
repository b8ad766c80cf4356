//! Reads `NAME=value` files: env files of shells and Compose, and Java properties.

use super::converted::{Converted, Pair};
use std::iter::Peekable;
use std::str::Chars;

/// Only these count as blanks. Others, such as a no-break space, are part of a value.
const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];
const UNCLOSED_QUOTE: &str = "a quote is not closed; add the closing quote";

/// Parses an env file. An unquoted value runs to the end of the line or to a comment.
///
/// Shells and Docker disagree about `\'` within single quotes. A shell ends the value there, as in `'C:\data\'`, and
/// Docker reads a quote, as in `'it\'s'`. The shell's reading is preferred, because `get -o env` writes for shells.
pub(super) fn parse_env(text: &str) -> Result<Converted, String> {
    let mut shell = EnvReader::new(text, Dialect::Shell);
    let as_shell = shell.read_all();
    if as_shell.is_ok() && !shell.suspects_escaped_quote {
        return Ok(shell.converted);
    }
    let mut docker = EnvReader::new(text, Dialect::Docker);
    match (as_shell, docker.read_all()) {
        (_, Ok(())) => Ok(docker.converted),
        (Ok(()), Err(_)) => Ok(shell.converted),
        // The reading that got further is more likely the one that the author meant.
        (Err(_), Err(why)) if docker.entry_line >= shell.entry_line => {
            Err(format!("line {}: {why}", docker.entry_line))
        }
        (Err(why), Err(_)) => Err(format!("line {}: {why}", shell.entry_line)),
    }
}

/// Normalizes all line endings to Unix style.
fn normalize_line_endings(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    /// A backslash has no meaning within single quotes.
    Shell,
    /// `\'` within single quotes is a quote, unless it is the last thing on its line.
    Docker,
}

struct EnvReader<'t> {
    chars: Peekable<Chars<'t>>,
    dialect: Dialect,
    line: usize,
    /// The line on which the current entry starts. Errors name this line.
    entry_line: usize,
    /// Whether a `\'` was read as a closing quote in a place such as `'it\'s'`. Any later apostrophe, even in a
    /// comment, makes such a file valid for a shell by accident.
    suspects_escaped_quote: bool,
    /// Whether the file has Unix line endings. If so, a carriage return within quotes is part of the value. Otherwise
    /// it ends a line.
    has_unix_lines: bool,
    converted: Converted,
}

impl<'t> EnvReader<'t> {
    fn new(text: &'t str, dialect: Dialect) -> Self {
        Self {
            chars: text.chars().peekable(),
            dialect,
            line: 1,
            entry_line: 1,
            suspects_escaped_quote: false,
            has_unix_lines: text.split_inclusive('\n').any(|line| line.ends_with('\n') && !line.ends_with("\r\n")),
            converted: Converted::default(),
        }
    }

    fn read_all(&mut self) -> Result<(), &'static str> {
        while self.chars.peek().is_some() {
            self.entry_line = self.line;
            self.read_entry()?;
        }
        Ok(())
    }

    /// Reads `NAME=value`, `NAME: value`, a name alone, a comment or an empty line.
    fn read_entry(&mut self) -> Result<(), &'static str> {
        let name = self.take_until(|c| matches!(c, '=' | ':' | '\n'));
        let name = name.trim();
        let delimiter = self.peek_char().filter(|c| *c != '\n');
        if name.is_empty() && delimiter.is_none() || name.starts_with('#') {
            self.take_line();
            return Ok(());
        }
        let name = name.strip_prefix("export").filter(|rest| rest.starts_with(BLANKS)).map_or(name, str::trim_start);
        self.take_char();
        if delimiter.is_none() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
            // Docker takes the value of such a name from its own environment.
            let note = "a name without `=` has no value, so it is skipped; if it continues the line above, put that \
                value in quotes";
            self.converted.add_note(self.entry_line, note);
            return Ok(());
        }
        if delimiter.is_none() || name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-/".contains(c)) {
            return Err("expected NAME=value or NAME: value");
        }
        if delimiter == Some(':') && self.chars.clone().take(2).eq(['/', '/']) {
            return Err("this is a URL without a name; write NAME=URL on one line");
        }
        if delimiter == Some(':') && self.chars.clone().find(|c| c.is_whitespace() || "='\"".contains(*c)) == Some('=')
        {
            return Err(
                "the name could end at `:` or at `=`; put a space after the colon, or remove the colon from the name",
            );
        }
        let value = self.parse_value()?;
        self.converted.pairs.push(Pair::new(self.entry_line, name, value));
        Ok(())
    }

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

    /// Takes the rest of the line and its line end. Returns the text without the line end.
    fn take_line(&mut self) -> String {
        let text = self.take_until(|c| c == '\n');
        self.take_char();
        text
    }

    fn parse_value(&mut self) -> Result<String, &'static str> {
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
        let mut value = String::new();
        // Adjacent pieces form one word, as in 'it'\''s'.
        loop {
            match self.take_char() {
                None | Some('\n') => return Ok(value),
                Some('\'') => {
                    // Only shells join pieces, and they have no escaped quotes.
                    if self.read_single_quoted(&mut value)? {
                        break;
                    }
                }
                Some('"') => self.read_double_quoted(&mut value)?,
                Some('\\') => value.extend(self.take_char()),
                Some(' ' | '\t') => break,
                Some(c) => self.push_and_note_variable(&mut value, c),
            }
        }
        match self.take_line().trim_start().chars().next() {
            None | Some('#') => Ok(value),
            Some(_) => Err("unexpected text after the quoted value; move it inside the quotes, or put `#` before it"),
        }
    }

    /// Reads up to and including the closing quote. Returns whether there was an escaped quote before it.
    fn read_single_quoted(&mut self, value: &mut String) -> Result<bool, &'static str> {
        let mut has_escaped_quote = false;
        loop {
            match self.take_quoted_char().ok_or(UNCLOSED_QUOTE)? {
                '\'' => return Ok(has_escaped_quote),
                '\\' if self.chars.next_if_eq(&'\'').is_some() => {
                    if self.is_quote_escaped(has_escaped_quote)? {
                        has_escaped_quote = true;
                        value.push('\'');
                    } else {
                        value.push('\\');
                        return Ok(false);
                    }
                }
                c => value.push(c),
            }
        }
    }

    /// Decides whether the `\'` that was just taken is an escaped quote, or a backslash and the closing quote.
    fn is_quote_escaped(&mut self, follows_escaped_quote: bool) -> Result<bool, &'static str> {
        let has_later_quote = self.chars.clone().find(|c| matches!(c, '\'' | '\n' | '\r')) == Some('\'');
        if self.dialect == Dialect::Shell {
            self.suspects_escaped_quote |= has_later_quote && self.peek_char().is_some_and(|c| !"\\'\" \t".contains(c));
            return Ok(false);
        }
        if follows_escaped_quote {
            return Ok(true);
        }
        let is_before_blank = self.peek_char().is_some_and(|c| BLANKS.contains(&c));
        match self.chars.clone().find(|c| !BLANKS.contains(c)) {
            Some('#') if is_before_blank && has_later_quote => {
                Err("`\\'` could be a quote within the value or its end; write the value in double quotes")
            }
            Some('#') => Ok(!is_before_blank),
            None | Some('\n' | '\r') => Ok(false),
            Some(_) => Ok(true),
        }
    }

    /// Reads up to and including the closing quote.
    fn read_double_quoted(&mut self, value: &mut String) -> Result<(), &'static str> {
        loop {
            match self.take_quoted_char().ok_or(UNCLOSED_QUOTE)? {
                '"' => return Ok(()),
                '\\' => match self.take_char().ok_or(UNCLOSED_QUOTE)? {
                    'n' => value.push('\n'),
                    'r' => value.push('\r'),
                    't' => value.push('\t'),
                    c @ ('"' | '\\' | '$' | '`') => value.push(c),
                    '\n' => {}
                    other => value.extend(['\\', other]),
                },
                c => self.push_and_note_variable(value, c),
            }
        }
    }

    fn push_and_note_variable(&mut self, value: &mut String, c: char) {
        if c == '$' && self.peek_char().is_some_and(is_variable_start) {
            self.note_unexpanded_variable();
        }
        value.push(c);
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
    use crate::formats::Form;
    use crate::formats::tests::{convert_to_strings, to_string_pairs};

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
        for (wrong, line) in [("A=1\nB C", "line 2"), ("A='x", "line 1"), ("A='x' y", "line 1"), ("A B=1", "line 1")] {
            assert!(parse_env(wrong).unwrap_err().contains(line), "{wrong}");
        }
    }

    #[test]
    fn env_files_are_read_as_docker_documents_them() {
        for (text, value) in [
            (r"A='Let\'s go'", "Let's go"),
            (r"A='say \'hi\'' # a comment", "say 'hi'"),
            (r"A='say \'hi\' # twice'", "say 'hi' # twice"),
            (r"A='\'\''", "''"),
            ("A='it\\'s'\n# don't", "it's"),
            ("A='it\\'s\ntwo lines'", "it's\ntwo lines"),
            (r#"A="{\"a\": \"b\"}""#, r#"{"a": "b"}"#),
            (r"A='a\tb'", r"a\tb"),
            ("A: b=c:d # a comment", "b=c:d"),
            ("A:b", "b"),
            ("A : 'b c'", "b c"),
            ("A:", ""),
            ("A=b: c", "b: c"),
            ("export\tA=b", "b"),
            ("FROM_OUTSIDE\nA=b", "b"),
        ] {
            assert_eq!(convert_to_strings(text, Form::Env), to_string_pairs(&[("A", value)]), "{text}");
        }
    }

    #[test]
    fn backslash_before_a_closing_quote_is_kept() {
        for (text, value) in [
            (r"A='C:\data\'", r"C:\data\"),
            (r"A='C:\data\' # it's here", r"C:\data\"),
            ("A='C:\\data\\'\n# the users'", r"C:\data\"),
            (r"A='C:\data\'file", r"C:\data\file"),
            (r"A='C:\data\'x'\y'", r"C:\data\x\y"),
            ("A='a\\'\\''\n#'", "a\\'\n#"),
        ] {
            assert_eq!(convert_to_strings(text, Form::Env), to_string_pairs(&[("A", value)]), "{text}");
        }
        let mixed = "A='C:\\data\\'\nB='it\\'s'\nC='D:\\' # a drive\n";
        let expected = [("A", r"C:\data\"), ("B", "it's"), ("C", r"D:\")];
        assert_eq!(convert_to_strings(mixed, Form::Env), to_string_pairs(&expected));
    }

    #[test]
    fn ambiguous_env_lines_are_rejected() {
        for (text, start) in [
            ("A=1\nLogging:Level=debug", "line 2: the name could end"),
            ("A='it\\'s so'\nB='a\\' # b'", "line 2: `\\'` could be"),
            ("A='it\\'s'\n\nB C", "line 3: expected"),
            ("A=1\n: 2", "line 2: expected"),
        ] {
            let refusal = parse_env(text).unwrap_err();
            assert!(refusal.starts_with(start), "{text}: {refusal}");
        }
    }

    #[test]
    fn env_notes_name_variables_and_names_without_values() {
        let text = "A=${X:-1}\nB: \"${X}\"\nC='a'${X}\nD='${X}'\nE=\"\\${X}\"\nF=5$\nG\n";
        let notes = parse_env(text).unwrap().notes;
        assert_eq!(notes.into_values().collect::<Vec<_>>(), [vec![7], vec![1, 2, 3]]);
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
        assert!(parse_properties("a=1\nb=\\u12", "/").unwrap_err().contains("line 2"));
    }
}
