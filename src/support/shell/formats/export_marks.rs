//! The marks by which an export says how many keys it holds, and where it ends.
//!
//! A mark is white space before the closing brace of a line. So every line is still an entry with the same fields, as
//! programs expect, and earlier releases, which refuse unknown fields, can import it after a downgrade. The first line
//! has the number of keys in binary, with a tab for 1 and a space for 0. The last line has one space. An export of one
//! key needs no marks, since no part of it is valid.
//!
//! A cut always keeps the first mark and loses the last. A file without the first mark is old, handwritten or filtered,
//! and one with both has arrived to its end. This module must not know what an entry holds.

use serde::de::IgnoredAny;
use std::borrow::Cow;

const END_MARK: &str = " ";
/// Of a longer line, only the end is kept.
const LINE_BYTES_MAX: usize = 32 << 20;
/// This holds the longest mark and what follows it.
const LINE_END_BYTES: usize = 128;

/// Returns the line with its mark, if it gets one. `number` counts from 1.
pub fn add_mark(line: &[u8], number: u64, total: u64) -> Cow<'_, [u8]> {
    let mark = match number {
        _ if total < 2 => return line.into(),
        1 => format!("{total:b}").replace('1', "\t").replace('0', " "),
        _ if number == total => END_MARK.to_owned(),
        _ => return line.into(),
    };
    line.strip_suffix(b"}").map_or(line.into(), |fields| [fields, mark.as_bytes(), b"}"].concat().into())
}

fn find_mark(line: &[u8]) -> &[u8] {
    let fields = line.trim_ascii_end().strip_suffix(b"}").unwrap_or_default();
    &fields[fields.trim_ascii_end().len()..]
}

fn parse_total(mark: &[u8]) -> Option<u64> {
    let add_digit = |total: u64, digit: &u8| total.checked_mul(2)?.checked_add(u64::from(*digit == b'\t'));
    mark.iter().try_fold(0, add_digit).filter(|total| mark.starts_with(b"\t") && *total >= 2)
}

/// Whether the first line of `head` says how many keys follow.
pub fn starts_with_total(head: &[u8]) -> bool {
    head.split(|byte| *byte == b'\n').next().is_some_and(|line| parse_total(find_mark(line)).is_some())
}

/// How NDJSON ends.
#[derive(Debug, PartialEq, Eq)]
pub enum Ending {
    /// Nothing shows that its end is missing.
    Whole,
    Empty,
    /// It ends in the middle of this line, or with a member's error in its place. No filter does that.
    Broken {
        line: u64,
    },
    /// The last line of an export is missing. It was cut at the end of a line, or a filter has dropped that line.
    Short {
        found: u64,
        total: u64,
    },
}

/// Follows NDJSON in chunks of any size. It may be several exports, with their lines in any order.
#[derive(Debug, Default)]
pub struct EndingCheck {
    line: Vec<u8>,
    /// The last line that was not blank, and its number.
    last_line: Vec<u8>,
    last_number: u64,
    lines: u64,
    entries: u64,
    total: u64,
    /// The first marks minus the last marks.
    open_exports: i64,
}

impl EndingCheck {
    pub fn push(&mut self, chunk: &[u8]) {
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            if self.line.len() > LINE_BYTES_MAX {
                self.line.drain(..self.line.len() - LINE_END_BYTES);
            }
            self.line.extend_from_slice(part);
            if part.ends_with(b"\n") {
                self.end_line();
            }
        }
    }

    fn end_line(&mut self) {
        self.lines += 1;
        let mark = find_mark(&self.line);
        if let Some(total) = parse_total(mark) {
            self.total = self.total.saturating_add(total);
            self.open_exports += 1;
        } else if mark == END_MARK.as_bytes() {
            // Handwritten JSON often has a space inside both braces, which is no mark.
            self.open_exports -= i64::from(!self.line.starts_with(b"{ "));
        }
        if !self.line.trim_ascii().is_empty() {
            self.entries += 1;
            self.last_number = self.lines;
            std::mem::swap(&mut self.line, &mut self.last_line);
        }
        self.line.clear();
    }

    pub fn finish(mut self) -> Ending {
        self.end_line();
        let last = self.last_line.trim_ascii();
        let is_torn =
            last.starts_with(b"{") && serde_json::from_slice::<IgnoredAny>(last).is_err_and(|error| error.is_eof());
        if self.entries == 0 {
            Ending::Empty
        } else if is_torn || last.starts_with(br#"{"type":"problem""#) {
            Ending::Broken { line: self.last_number }
        } else if self.open_exports > 0 {
            Ending::Short { found: self.entries, total: self.total }
        } else {
            Ending::Whole
        }
    }
}

impl Ending {
    pub fn from_bytes(ndjson: &[u8]) -> Self {
        let mut check = EndingCheck::default();
        check.push(ndjson);
        check.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export_lines(total: u64) -> Vec<String> {
        let to_line = |number| {
            let line = format!(r#"{{"key":"k{number}","value":"{{ }}","version":1}}"#);
            String::from_utf8(add_mark(line.as_bytes(), number, total).into_owned()).unwrap() + "\n"
        };
        (1..=total).map(to_line).collect()
    }

    #[test]
    fn export_that_is_cut_at_any_byte_is_not_whole() {
        for total in 1..=5 {
            let text = export_lines(total).concat();
            for end in 0..=text.len() {
                let mut check = EndingCheck::default();
                text.as_bytes()[..end].chunks(7).for_each(|chunk| check.push(chunk));
                assert_eq!(check.finish() == Ending::Whole, end >= text.len() - 1, "{:?}", &text[..end]);
            }
        }
    }

    #[test]
    fn only_a_filter_that_looks_like_a_cut_is_short() {
        let lines = export_lines(6);
        for (kept, ending) in [
            (&[1, 2][..], Ending::Whole),
            (&[0, 5], Ending::Whole),
            (&[5, 4, 3, 2, 1, 0], Ending::Whole),
            (&[0, 1, 3], Ending::Short { found: 3, total: 6 }),
            (&[0, 1, 0, 1, 2, 3, 4, 5], Ending::Short { found: 8, total: 12 }),
        ] {
            let text: String = kept.iter().map(|at| lines[*at].replace('\n', "\r\n")).collect();
            assert_eq!(Ending::from_bytes(text.as_bytes()), ending, "{kept:?}");
        }
    }

    #[test]
    fn listing_that_ends_with_an_error_is_broken() {
        let text = b"{\"key\":\"a\",\"value\":\"1\"}\n{\"type\":\"problem\",\"problem\":{}}\n";
        assert_eq!(Ending::from_bytes(text), Ending::Broken { line: 2 });
    }
}
