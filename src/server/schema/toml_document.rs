//! Parses TOML for members and the command line, within the limit on depth.
//!
//! The `toml` crate limits brackets and the names of one dotted key separately, so together they can make thousands of
//! levels. Even dropping such a tree overflows the stack. Invariant: the depth is counted before a tree is built. This
//! module must not know keys.

use super::tree::{ReadError, check_depth};
use tenure_model::limits::JSON_DEPTH_MAX;
use toml::Spanned;
use toml::de::{DeTable, DeValue};
use toml_parser::parser::{Event, EventKind, RecursionGuard, parse_document};
use toml_parser::{Expected, ParseError, Source};

/// The `toml` crate's own limit on open brackets, and on the names of one key.
const BRACKETS_MAX: u32 = 80;

/// # Errors
/// If the text is not TOML, or is nested too deeply.
pub fn parse_toml(text: &str) -> Result<Spanned<DeTable<'_>>, ReadError> {
    check_written_depth(text)?;
    let table = DeTable::parse(text).map_err(|error| describe_error(text, &error))?;
    match table.get_ref().values().find_map(|value| find_too_deep(value, 1)) {
        Some(offset) => check_depth(find_line(text, offset), usize::MAX).map(|()| table),
        None => Ok(table),
    }
}

pub(super) fn describe_error(text: &str, error: &toml::de::Error) -> ReadError {
    let line = find_line(text, error.span().map_or(0, |span| span.start));
    ReadError { line, problem: error.message().trim_end().to_owned(), is_limit: false }
}

fn find_line(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

/// Counts a level for each name and each array. It misses the lists that `[[…]]` has made of the names in a header, so the
/// tree can be up to `BRACKETS_MAX` levels deeper. It also refuses bad syntax, from which the crate would build a tree too.
fn check_written_depth(text: &str) -> Result<(), ReadError> {
    // The depth of the values in the current table, and in each open bracket, before their own names.
    let (mut table_depth, mut open) = (0, Vec::new());
    let (mut depth, mut too_deep_at, mut error) = (0, None, None::<ParseError>);
    let mut count = |event: Event| {
        match event.kind() {
            EventKind::StdTableOpen | EventKind::ArrayTableOpen => depth = 0,
            EventKind::StdTableClose | EventKind::ArrayTableClose => table_depth = depth,
            EventKind::SimpleKey => depth += 1,
            EventKind::InlineTableOpen => open.push(depth),
            EventKind::ArrayOpen => {
                depth += 1;
                open.push(depth);
                // An empty array has no value at that depth.
                return;
            }
            kind @ (EventKind::Scalar | EventKind::InlineTableClose | EventKind::ArrayClose) => {
                open.truncate(open.len().saturating_sub(usize::from(kind != EventKind::Scalar)));
                depth = open.last().copied().unwrap_or(table_depth);
            }
            _ => return,
        }
        if depth > JSON_DEPTH_MAX {
            too_deep_at.get_or_insert(event.span().start());
        }
    };
    let tokens = Source::new(text).lex().into_vec();
    parse_document(&tokens, &mut RecursionGuard::new(&mut count, BRACKETS_MAX), &mut error);
    if let Some(offset) = too_deep_at {
        return check_depth(find_line(text, offset), usize::MAX);
    }
    error.map_or(Ok(()), |error| Err(describe_syntax_error(text, &error)))
}

fn describe_syntax_error(text: &str, error: &ParseError) -> ReadError {
    let describe = |expected: &Expected| match expected {
        Expected::Literal("\n") => Some("newline".to_owned()),
        Expected::Literal(literal) => Some(format!("`{literal}`")),
        Expected::Description(description) => Some((*description).to_owned()),
        _ => None,
    };
    let expected: Vec<_> = error.expected().unwrap_or_default().iter().filter_map(describe).collect();
    let problem = match expected.join(", ") {
        expected if expected.is_empty() => error.description().to_owned(),
        expected => format!("{}, expected {expected}", error.description()),
    };
    ReadError { line: find_line(text, error.unexpected().map_or(0, |span| span.start())), problem, is_limit: false }
}

/// Returns the offset of the first value that is past the limit.
fn find_too_deep(value: &Spanned<DeValue<'_>>, depth: usize) -> Option<usize> {
    match value.get_ref() {
        _ if depth > JSON_DEPTH_MAX => Some(value.span().start),
        DeValue::Array(items) => items.iter().find_map(|item| find_too_deep(item, depth + 1)),
        DeValue::Table(table) => table.values().find_map(|member| find_too_deep(member, depth + 1)),
        _ => None,
    }
}
