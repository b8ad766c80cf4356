//! Standard output: modes, colours, and what may be sent to a terminal.

pub mod errors;
pub mod hints;
pub mod progress;
pub mod units;

use super::exit::CliError;
use anstream::{AutoStream, ColorChoice};
use clap::ValueEnum;
use owo_colors::{OwoColorize as _, Style};
use serde::{Deserialize, Serialize};
use std::io::{BufWriter, IsTerminal as _, Stdout, Write as _};
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// What a person sees in place of a secret value.
pub const MASK: &str = "(secret)";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Human-readable text
    #[default]
    Human,
    /// One JSON document
    Json,
    /// One JSON document per line
    Ndjson,
    /// Only the bytes of the value
    Value,
    /// `NAME=value` lines for a shell (get)
    Env,
    /// A flat YAML map (get)
    Yaml,
    /// A Java properties file (get)
    Properties,
}

impl Mode {
    /// The modes that most commands support.
    pub const BASIC: &[Self] = &[Self::Human, Self::Json, Self::Ndjson];
    /// The modes of a command whose result is also a bare value.
    pub const WITH_VALUE: &[Self] = &[Self::Human, Self::Json, Self::Ndjson, Self::Value];

    /// Rejects a mode that the command does not support.
    pub fn require_one_of(self, modes: &[Mode]) -> Result<Self, CliError> {
        if modes.contains(&self) {
            return Ok(self);
        }
        let names: Vec<String> = modes.iter().map(|mode| mode.name()).collect();
        Err(CliError::Usage(format!(
            "this command does not support the output format {}; use one of: {}",
            self.name(),
            names.join(", ")
        )))
    }

    fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Colour {
    Auto,
    Always,
    Never,
}

pub(crate) fn should_colour_stderr(colour: Colour) -> bool {
    should_use_colour(colour, || AutoStream::choice(&std::io::stderr()))
}

/// Decides whether to use colour. `Auto` follows the terminal, NO_COLOR, CLICOLOR and TERM.
fn should_use_colour(colour: Colour, auto: impl Fn() -> ColorChoice) -> bool {
    match colour {
        Colour::Always => true,
        Colour::Never => false,
        Colour::Auto => auto() != ColorChoice::Never,
    }
}

#[derive(Debug)]
pub struct Printer {
    stdout: BufWriter<Stdout>,
    is_terminal: bool,
    use_colour: bool,
}

impl Printer {
    pub fn new(colour: Colour) -> Self {
        let stdout = std::io::stdout();
        let terminal = stdout.is_terminal();
        let colour = should_use_colour(colour, || AutoStream::choice(&std::io::stdout()));
        Self { stdout: BufWriter::new(stdout), is_terminal: terminal, use_colour: colour }
    }

    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Writes bytes unchanged.
    pub fn write_raw(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.stdout.write_all(bytes).map_err(|error| CliError::from_stdout_error(&error))
    }

    /// Clears the terminal and moves the cursor to its top.
    pub fn clear_screen(&mut self) -> Result<(), CliError> {
        self.write_raw(b"\x1b[H\x1b[2J")
    }

    /// Writes a stored value. A pipe gets the exact bytes. For a terminal, control characters are escaped.
    pub fn print_value(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        if self.is_terminal { self.write_raw(escape_multiline_bytes(bytes).as_bytes()) } else { self.write_raw(bytes) }
    }

    /// Prints one line of text. Control characters are escaped, so the text may be untrusted.
    pub fn print_line(&mut self, text: impl AsRef<str>) -> Result<(), CliError> {
        self.print_raw_line(escape_bytes(text.as_ref().as_bytes()))
    }

    /// Like `print_line`, but keeps newlines and tabs.
    pub fn print_lines(&mut self, text: impl AsRef<str>) -> Result<(), CliError> {
        self.print_raw_line(escape_multiline(text.as_ref()))
    }

    /// Like `print_value`, followed by a newline.
    pub fn print_value_line(&mut self, text: impl AsRef<[u8]>) -> Result<(), CliError> {
        self.print_value(text.as_ref())?;
        self.write_raw(b"\n")
    }

    /// Prints a line that may have colour codes. Untrusted text in it must have gone through `escape_bytes` or
    /// `colourize`.
    pub fn print_raw_line(&mut self, text: impl AsRef<str>) -> Result<(), CliError> {
        self.write_raw(text.as_ref().as_bytes())?;
        self.write_raw(b"\n")
    }

    /// Prints a JSON document: indented on a terminal, otherwise on one line.
    pub fn print_json(&mut self, document: &impl Serialize) -> Result<(), CliError> {
        let text = serde_json::to_string(document).map_err(|error| CliError::other(error.to_string()))?;
        if self.is_terminal {
            self.print_raw_line(escape_json_controls(&indent_json(&text)))
        } else {
            self.print_raw_line(text)
        }
    }

    /// Prints a JSON document on one line, even on a terminal.
    pub fn print_json_line(&mut self, document: &impl Serialize) -> Result<(), CliError> {
        let text = serde_json::to_string(document).map_err(|error| CliError::other(error.to_string()))?;
        self.print_raw_json_line(text.as_bytes())
    }

    pub fn print_raw_json_line(&mut self, document: &[u8]) -> Result<(), CliError> {
        let text = String::from_utf8_lossy(document.trim_ascii_end());
        if self.is_terminal { self.print_raw_line(escape_json_controls(&text)) } else { self.print_raw_line(text) }
    }

    /// Prints JSON as the member sent it, keeping unknown fields and the field order.
    pub fn print_raw_json(&mut self, document: &[u8]) -> Result<(), CliError> {
        match std::str::from_utf8(document) {
            Ok(text) if self.is_terminal => self.print_raw_line(escape_json_controls(&indent_json(text))),
            _ => self.print_raw_json_line(document),
        }
    }

    /// Colours one line of text, and escapes its control characters except tabs.
    pub fn colourize(&self, text: &str, style: Style) -> String {
        let text = text.split('\t').map(|cell| escape_bytes(cell.as_bytes())).collect::<Vec<_>>().join("\t");
        if self.use_colour { text.style(style).to_string() } else { text }
    }

    /// Prints a table without borders. A pipe gets it in full. If a terminal is too narrow, the last column is
    /// truncated. If that is not enough, each row is printed as a list.
    pub fn print_table(&mut self, header: &[&str], mut rows: Vec<Vec<String>>) -> Result<(), CliError> {
        let unusual = rows.iter_mut().flatten().filter(|cell| !is_printable_ascii(cell.as_bytes()));
        unusual.for_each(|cell| *cell = escape_bytes(cell.as_bytes()));
        let width = if self.is_terminal { terminal_width() } else { None };
        match choose_layout(header, &rows, width) {
            Layout::List => {
                let label_width = header.iter().map(|name| name.len()).max().unwrap_or(0);
                for (at, row) in rows.iter().enumerate() {
                    if at > 0 {
                        self.print_raw_line("")?;
                    }
                    for (name, cell) in header.iter().zip(row) {
                        let name = self.colourize(&format!("{name:<label_width$}"), Style::new().bold());
                        self.print_raw_line(format!("{name}  {cell}"))?;
                    }
                }
                Ok(())
            }
            Layout::Columns { last_width } => format_columns(header, &rows, last_width, self.use_colour)
                .try_for_each(|line| self.print_raw_line(line)),
        }
    }

    /// Like `print_table`, but a terminal gets "no ITEMS found" instead of an empty table.
    pub fn print_list(&mut self, items: &str, header: &[&str], rows: Vec<Vec<String>>) -> Result<(), CliError> {
        if rows.is_empty() && self.is_terminal {
            return self.print_line(format!("no {items} found"));
        }
        self.print_table(header, rows)
    }

    pub fn flush(&mut self) -> Result<(), CliError> {
        self.stdout.flush().map_err(|error| CliError::from_stdout_error(&error))
    }
}

impl Drop for Printer {
    fn drop(&mut self) {
        // Errors are reported by the explicit call to `flush`.
        self.stdout.flush().ok();
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Layout {
    /// One line per row. The last column is truncated to `last_width`, if that is set.
    Columns { last_width: Option<usize> },
    /// For each row, one `NAME  value` line per column.
    List,
}

const COLUMN_GAP: usize = 2;
const CUT_MARK: &str = "…";
/// The minimum width at which a truncated last column is still useful.
const LAST_WIDTH_MIN: usize = 16;
/// A terminal that reports a smaller width is assumed not to know its size.
const TERMINAL_WIDTH_MIN: u16 = 20;

fn terminal_width() -> Option<u16> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    Some(size.ws_col).filter(|width| *width >= TERMINAL_WIDTH_MIN)
}

/// Does not stop early, so that the compiler can check many bytes at once.
fn is_printable_ascii(bytes: &[u8]) -> bool {
    bytes.iter().fold(true, |all, byte| all & matches!(byte, b' '..=b'~'))
}

fn measure_width(text: &str) -> usize {
    if text.is_ascii() { text.len() } else { text.width() }
}

fn measure_columns(header: &[&str], rows: &[Vec<String>]) -> Vec<usize> {
    let mut widths: Vec<_> = header.iter().map(|name| measure_width(name)).collect();
    for row in rows {
        widths.resize(widths.len().max(row.len()), 0);
        widths.iter_mut().zip(row).for_each(|(width, cell)| *width = measure_width(cell).max(*width));
    }
    widths
}

fn choose_layout(header: &[&str], rows: &[Vec<String>], width: Option<u16>) -> Layout {
    let Some(width) = width.map(usize::from) else { return Layout::Columns { last_width: None } };
    let widths = measure_columns(header, rows);
    let total: usize = widths.iter().sum::<usize>() + COLUMN_GAP * widths.len().saturating_sub(1);
    let last = widths.last().copied().unwrap_or(0);
    let room = width.saturating_sub(total - last);
    if total <= width {
        Layout::Columns { last_width: None }
    } else if room >= LAST_WIDTH_MIN {
        Layout::Columns { last_width: Some(room) }
    } else {
        Layout::List
    }
}

/// Returns the lines of a table.
fn format_columns(
    header: &[&str],
    rows: &[Vec<String>],
    last_width: Option<usize>,
    colour: bool,
) -> impl Iterator<Item = String> {
    let widths = measure_columns(header, rows);
    let format_row = move |cells: &[String]| {
        let mut line = String::with_capacity(cells.iter().map(|cell| cell.len() + COLUMN_GAP).sum());
        for (column, cell) in cells.iter().enumerate() {
            if column + 1 < widths.len() {
                line.push_str(cell);
                line.extend(std::iter::repeat_n(' ', widths[column] + COLUMN_GAP - measure_width(cell)));
            } else if let Some(room) = last_width.filter(|room| measure_width(cell) > *room) {
                let mut used = measure_width(CUT_MARK);
                line.extend(cell.chars().take_while(|c| {
                    used += c.width().unwrap_or(0);
                    used <= room
                }));
                line.push_str(CUT_MARK);
            } else {
                line.push_str(cell);
            }
        }
        line.truncate(line.trim_end().len());
        line
    };
    let title = format_row(&header.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());
    let title = if colour { Style::new().bold().style(title).to_string() } else { title };
    std::iter::once(title).chain(rows.iter().map(move |row| format_row(row)))
}

/// Indents JSON token by token, so that fields keep their order and numbers keep their digits.
fn indent_json(document: &str) -> String {
    let mut text = String::with_capacity(document.len() * 2);
    let (mut depth, mut in_string, mut escaped) = (0_usize, false, false);
    let mut chars = document.chars().peekable();
    while let Some(c) = chars.next() {
        if in_string {
            text.push(c);
            in_string = escaped || c != '"';
            escaped = c == '\\' && !escaped;
            continue;
        }
        match c {
            '{' | '[' => {
                text.push(c);
                while chars.next_if(char::is_ascii_whitespace).is_some() {}
                match chars.next_if(|next| matches!(next, '}' | ']')) {
                    Some(end) => text.push(end),
                    None => {
                        depth += 1;
                        push_indented_newline(&mut text, depth);
                    }
                }
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                push_indented_newline(&mut text, depth);
                text.push(c);
            }
            ',' => {
                text.push(c);
                push_indented_newline(&mut text, depth);
            }
            ':' => text.push_str(": "),
            _ if c.is_ascii_whitespace() => {}
            _ => {
                in_string = c == '"';
                text.push(c);
            }
        }
    }
    text
}

fn push_indented_newline(text: &mut String, depth: usize) {
    text.push('\n');
    text.extend(std::iter::repeat_n("  ", depth));
}

/// Escapes DEL and the C1 control characters in JSON. The standard allows them, but a terminal would act on them.
pub(crate) fn escape_json_controls(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for c in json.chars() {
        match c {
            '\u{7f}'..='\u{9f}' => text.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => text.push(c),
        }
    }
    text
}

/// Like `escape_bytes`, but keeps newlines and tabs.
pub fn escape_multiline(text: &str) -> String {
    escape_multiline_bytes(text.as_bytes())
}

fn escape_multiline_bytes(bytes: &[u8]) -> String {
    let pieces: Vec<String> = bytes
        .split(|byte| *byte == b'\n')
        .map(|line| {
            let cells: Vec<String> = line.split(|byte| *byte == b'\t').map(escape_bytes).collect();
            cells.join("\t")
        })
        .collect();
    pieces.join("\n")
}

/// Converts bytes to text that is safe to display. Control characters and invalid UTF-8 are escaped.
pub fn escape_bytes(bytes: &[u8]) -> String {
    if is_printable_ascii(bytes)
        && let Ok(text) = str::from_utf8(bytes)
    {
        return text.to_owned();
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_control() { text.extend(c.escape_default()) } else { text.push(c) }
        }
        for byte in chunk.invalid() {
            text.push_str(&format!("\\x{byte:02x}"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_never_reach_a_terminal() {
        assert_eq!(escape_bytes("grüße\n\x1b[2J".as_bytes()), "grüße\\n\\u{1b}[2J");
        assert_eq!(escape_bytes(b"a\xff\xfeb\0"), "a\\xff\\xfeb\\u{0}");
        assert_eq!(escape_multiline("a\tb\r\n\x1b[2J\n"), "a\tb\\r\n\\u{1b}[2J\n");
        let escaped = escape_json_controls("{\"a\":\"\u{9b}2J gr\u{fc}n\"}");
        assert_eq!(escaped, "{\"a\":\"\\u009b2J gr\u{fc}n\"}");
    }

    fn to_owned_rows(cells: &[&[&str]]) -> Vec<Vec<String>> {
        cells.iter().map(|row| row.iter().map(|cell| (*cell).to_owned()).collect()).collect()
    }

    fn format_table(header: &[&str], rows: &[Vec<String>], last_width: Option<usize>, colour: bool) -> String {
        format_columns(header, rows, last_width, colour).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn wide_characters_take_two_places() {
        let rows = to_owned_rows(&[&["日本", "日本語です"], &["a", ""]]);
        assert_eq!(format_table(&["K", "V"], &rows, Some(8), false), "K     V\n日本  日本語…\na");
    }

    #[test]
    fn columns_line_up_without_borders() {
        let text = format_table(&["KEY", "VALUE"], &to_owned_rows(&[&["a", "1"], &["long", "22"]]), None, false);
        assert_eq!(text, "KEY   VALUE\na     1\nlong  22");
        assert!(format_table(&["KEY"], &to_owned_rows(&[&["a"]]), None, true).contains('\x1b'));
    }

    #[test]
    fn a_narrow_terminal_cuts_the_last_column_only() {
        let long = "x".repeat(100);
        let cells = to_owned_rows(&[&["key", &long], &["key2", "short"]]);
        assert_eq!(choose_layout(&["KEY", "VALUE"], &cells, None), Layout::Columns { last_width: None });
        assert_eq!(choose_layout(&["KEY", "VALUE"], &cells, Some(200)), Layout::Columns { last_width: None });
        assert_eq!(choose_layout(&["KEY", "VALUE"], &cells, Some(40)), Layout::Columns { last_width: Some(34) });
        let text = format_table(&["KEY", "VALUE"], &cells, Some(34), false);
        assert!(text.lines().all(|line| line.chars().count() <= 40), "{text}");
        assert_eq!(text.lines().count(), 3, "{text}");
        assert!(text.contains("key2  short"), "{text}");
    }

    #[test]
    fn rows_that_do_not_fit_become_lists() {
        let one = to_owned_rows(&[&["aaaaaaaaaa", "bbbbbbbbbb", "cc"]]);
        assert_eq!(choose_layout(&["A", "B", "C"], &one, Some(24)), Layout::List);
        let two = [one.clone(), one].concat();
        assert_eq!(choose_layout(&["A", "B", "C"], &two, Some(24)), Layout::List);
    }

    #[test]
    fn indenting_json_changes_only_whitespace() {
        let document = r#"{"z":[1, 9007199254740993,{"a":"q\"{,:\\"}],"e":{},"f":[ ],"b":null}"#;
        let text = indent_json(document);
        let wanted = "{\n  \"z\": [\n    1,\n    9007199254740993,\n    {\n      \"a\": \"q\\\"{,:\\\\\"\n    }\n  ],\n  \"e\": {},\n  \"f\": [],\n  \"b\": null\n}";
        assert_eq!(text, wanted);
        let value = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        assert_eq!(value(&text), value(document));
    }

    #[test]
    fn unsupported_mode_error_lists_the_supported_modes() {
        let error = Mode::Yaml.require_one_of(&[Mode::Human, Mode::Json]).unwrap_err();
        assert_eq!(error.to_string(), "this command does not support the output format yaml; use one of: human, json");
        assert_eq!(Mode::Json.require_one_of(&[Mode::Json]).unwrap(), Mode::Json);
    }

    #[test]
    fn an_explicit_choice_of_colour_wins() {
        assert!(should_use_colour(Colour::Always, || ColorChoice::Never));
        assert!(!should_use_colour(Colour::Never, || ColorChoice::Always));
        assert!(!should_use_colour(Colour::Auto, || ColorChoice::Never));
    }
}
