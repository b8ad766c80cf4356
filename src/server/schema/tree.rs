//! A file's names and values as they were written, whatever its format. This module must not know keys.

use tenure_model::limits::JSON_DEPTH_MAX;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tree {
    Text(Vec<u8>),
    /// A number, `true`, `false` or `null`, as it was written.
    Literal(String),
    /// What only some versions of YAML read as a number, such as `0755` and `1_000`.
    Ambiguous(String),
    List(Vec<Tree>),
    Map(Vec<Member>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub name: Vec<u8>,
    pub line: usize,
    pub value: Tree,
}

impl Tree {
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        Self::Text(text.as_bytes().to_vec())
    }
}

/// Why a file cannot be read.
#[derive(Debug)]
pub struct ReadError {
    pub(super) line: usize,
    /// It may quote the file, unless it is about a limit.
    pub(super) problem: String,
    pub(super) is_limit: bool,
}

impl From<ReadError> for String {
    fn from(ReadError { line, problem, .. }: ReadError) -> Self {
        format!("line {line}: {problem}")
    }
}

/// Says what is wrong with a tree that is too deep, and the fix.
pub(super) fn explain_depth_limit() -> String {
    format!("the nesting exceeds the limit of {JSON_DEPTH_MAX} levels; flatten it")
}

/// The limit for all formats. `depth` is the number of maps and lists around a value, however they were written.
///
/// # Errors
/// If a value at this depth is nested too deeply.
pub fn check_depth(line: usize, depth: usize) -> Result<(), ReadError> {
    if depth > JSON_DEPTH_MAX {
        return Err(ReadError { line, problem: explain_depth_limit(), is_limit: true });
    }
    Ok(())
}
