//! A stand-in for `src/cli/formats/converted.rs`, with the checks that the `env` and `properties` targets share.

#[derive(Debug, PartialEq)]
pub(crate) struct Pair {
    pub(crate) line: usize,
    pub(crate) key: String,
    pub(crate) value: String,
}

impl Pair {
    pub(crate) fn new(line: usize, key: impl Into<String>, value: impl Into<String>) -> Self {
        Self { line, key: key.into(), value: value.into() }
    }
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Converted {
    pub(crate) pairs: Vec<Pair>,
    pub(crate) notes: Vec<(usize, &'static str)>,
}

impl Converted {
    pub(crate) fn add_note(&mut self, line: usize, text: &'static str) {
        self.notes.push((line, text));
    }
}

/// Checks that every entry, note and error names a line of the file, and that the kind of line end makes no difference.
pub(crate) fn check_lines(text: &str, parse: impl Fn(&str) -> Result<Converted, String>) {
    let unix = text.replace("\r\n", "\n").replace('\r', "\n");
    let lines = 1..=unix.lines().count();
    match parse(text) {
        Ok(Converted { pairs, notes }) => {
            assert!(pairs.is_sorted_by(|a, b| a.line < b.line));
            assert!(pairs.iter().all(|pair| lines.contains(&pair.line)));
            assert!(notes.iter().all(|(line, _)| lines.contains(line)));
        }
        Err(error) => {
            let line = error.strip_prefix("line ").and_then(|rest| rest.split(':').next()?.parse().ok());
            assert!(line.is_some_and(|line| lines.contains(&line)), "{error}");
        }
    }
    let expected = parse(&unix);
    assert_eq!(parse(&unix.replace('\n', "\r\n")), expected);
    assert_eq!(parse(&unix.replace('\n', "\r")), expected);
}
