//! The readers of `src/support/shell/formats`, with the checks that the `env` and `properties` targets share.

#![expect(dead_code, reason = "each target calls only one reader")]

#[path = "../../src/support/shell/formats/converted.rs"]
mod converted;
#[path = "../../src/support/shell/formats/documents.rs"]
mod documents;
#[path = "../../src/support/shell/formats/env.rs"]
mod env;
#[path = "../../src/support/shell/formats/line_numbers.rs"]
mod line_numbers;
#[path = "../../src/support/shell/formats/profiles.rs"]
mod profiles;
#[path = "../../src/support/shell/formats/properties.rs"]
mod properties;

use converted::{Converted, Pair};

impl Converted {
    /// Stands in for the method of `numbers`, which needs the server's library and parses no syntax of its own.
    fn add_untyped(&mut self, pair: Pair, _is_quoted: bool) {
        self.pairs.push(pair);
    }
}

pub(crate) mod client {
    pub(crate) fn bytes_to_json_field(_name: &str, _bytes: &[u8]) -> (String, String) {
        unreachable!("the readers write no JSON")
    }
}

pub(crate) fn parse_env(text: &str) -> Result<Converted, String> {
    env::parse_env(text)
}

pub(crate) fn parse_properties(text: &str) -> Result<Converted, String> {
    properties::parse_properties(text, documents::Layout { separator: ".", profiles: &[], documents: None })
}

/// Checks that every entry, note and error names a line of the file, and that the kind of line end makes no difference.
pub(crate) fn check_lines(text: &str, parse: impl Fn(&str) -> Result<Converted, String>) {
    let unix = text.replace("\r\n", "\n").replace('\r', "\n");
    let lines = 1..=unix.lines().count();
    match parse(text) {
        Ok(Converted { pairs, notes, .. }) => {
            assert!(pairs.iter().all(|pair| lines.contains(&pair.line)));
            assert!(notes.values().flatten().all(|line| lines.contains(line)));
        }
        Err(error) => {
            let line = error.strip_prefix("line ").and_then(|rest| rest.split(':').next()?.parse().ok());
            assert!(line.is_some_and(|line| lines.contains(&line)), "{error}");
        }
    }
    let parse = |text: &str| parse(text).map(|converted| (converted.pairs, converted.notes));
    let expected = parse(&unix);
    assert_eq!(parse(&unix.replace('\n', "\r\n")), expected);
    assert_eq!(parse(&unix.replace('\n', "\r")), expected);
}
