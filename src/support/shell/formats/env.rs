//! Reads env files, which shells, Docker Compose, systemd, and the dotenv libraries of Node and Python each read in
//! their own way. A line that they take differently gets a note, unless `get -o env` writes it that way.
//!
//! This module must not know the environment: it expands no variables and runs no commands.

use super::converted::{Converted, Pair};
use std::iter::Peekable;
use std::str::Chars;

/// Only these count as blanks. Others, such as a no-break space, are part of a value.
pub(super) const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];
const UNCLOSED_QUOTE: &str = "a quote is not closed; add the closing quote";
/// The words that a shell allows before a name.
const KEYWORDS: [&str; 3] = ["export", "readonly", "declare -x"];

const BACKTICKS: &str = "the text between the backticks is stored, as Node does; a shell would run it";
const COMMENT: &str = "the comment after the value is removed; systemd would keep it";
const ESCAPE: &str = "the escape is resolved, as Compose does; some other tools would keep the backslash";
const HASH_SIGN: &str = "the value is stored with its `#`; Node would end it there";
const JOINED: &str = "the text after the closing quote is added to the value, as only shells and systemd do";
const SHELL_SYNTAX: &str = "the value is stored as written; a shell would interpret its special characters";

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
        if name.is_empty() && delimiter.is_none() || name.starts_with(['#', ';']) {
            self.take_line();
            return Ok(());
        }
        let rest = KEYWORDS.iter().find_map(|keyword| name.strip_prefix(keyword));
        let name = rest.filter(|rest| rest.starts_with(BLANKS)).map_or(name, str::trim_start);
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
        let is_quoted = matches!(self.chars.clone().find(|c| !BLANKS.contains(c)), Some('\'' | '"' | '`'));
        let value = self.parse_value()?;
        self.converted.add_untyped(Pair::new(self.entry_line, name, value), is_quoted);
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

    fn add_note(&mut self, text: &'static str) {
        self.converted.add_note(self.entry_line, text);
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
            return Ok(self.try_read_backticks().unwrap_or_else(|| self.read_unquoted(blanks)));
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
                Some('\\') => value.extend(self.take_char().filter(|c| *c != '\n')),
                Some(' ' | '\t') => break,
                Some(c) => {
                    self.add_note(JOINED);
                    self.push_and_note_variable(&mut value, c);
                }
            }
        }
        match self.take_line().trim_start().chars().next() {
            None => {}
            Some('#') => self.add_note(COMMENT),
            Some(_) => {
                return Err("unexpected text after the quoted value; move it inside the quotes, or put `#` before it");
            }
        }
        Ok(value)
    }

    fn read_unquoted(&mut self, blanks: String) -> String {
        let line = blanks + &self.take_until(|c| c == '\n');
        // As in a shell, `#` starts a comment only after a blank.
        let comment = line.match_indices('#').find(|(at, _)| line[..*at].ends_with(BLANKS));
        let value = comment.map_or(&*line, |(at, _)| &line[..at]).trim_matches(BLANKS);
        if value.split('$').skip(1).any(|rest| rest.starts_with(is_variable_start)) {
            self.note_unexpanded_variable();
        }
        let has_shell_syntax = value.contains(['\'', '"', '`', '\\', ';', '&', '|']) || value.starts_with('~');
        let notes = [(comment.is_some(), COMMENT), (value.contains('#'), HASH_SIGN), (has_shell_syntax, SHELL_SYNTAX)];
        notes.into_iter().filter(|(applies, _)| *applies).for_each(|(_, note)| self.add_note(note));
        self.take_char();
        value.to_owned()
    }

    /// Reads the value if all of it is in backticks.
    fn try_read_backticks(&mut self) -> Option<String> {
        let mut ahead = self.chars.clone();
        ahead.next_if_eq(&'`')?;
        ahead.find(|c| *c == '`')?;
        if !matches!(ahead.find(|c| !BLANKS.contains(c)), None | Some('#' | '\n' | '\r')) {
            return None;
        }
        self.take_char();
        let value = self.take_until(|c| c == '`');
        self.take_line();
        self.add_note(BACKTICKS);
        Some(value)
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
                        self.add_note(ESCAPE);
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
                '\\' if self.peek_char().is_some_and(|c| "nrt\"\\$`\n".contains(c)) => {
                    self.add_note(ESCAPE);
                    match self.take_char().ok_or(UNCLOSED_QUOTE)? {
                        'n' => value.push('\n'),
                        'r' => value.push('\r'),
                        't' => value.push('\t'),
                        '\n' => {}
                        other => value.push(other),
                    }
                }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::Form;
    use crate::formats::tests::{convert_to_strings, list_noted_lines, to_string_pairs};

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
        assert_eq!(notes.into_values().collect::<Vec<_>>(), [vec![7], vec![5], vec![3], vec![1, 2, 3]]);
    }

    #[test]
    fn line_that_dialects_read_differently_gets_a_note() {
        for (text, value, is_disputed) in [
            ("A=`{\"a\": \"it's #2\"}` # so", "{\"a\": \"it's #2\"}", true),
            ("A=`a\nb`", "a\nb", true),
            ("A=`pwd`/bin", "`pwd`/bin", true),
            ("A=a#b", "a#b", true),
            ("A=a # b", "a", true),
            (r"A=C:\data", r"C:\data", true),
            (r#"A={"a":1}"#, r#"{"a":1}"#, true),
            (r#"A="a\nb""#, "a\nb", true),
            (r#"A="a"b"#, "ab", true),
            (r#"A="C:\data #1""#, r"C:\data #1", false),
            ("; so=1\ndeclare -x A=a b", "a b", false),
        ] {
            assert_eq!(convert_to_strings(text, Form::Env), to_string_pairs(&[("A", value)]), "{text}");
            assert_eq!(list_noted_lines(text, Form::Env) == [1], is_disputed, "{text}");
        }
    }
}
