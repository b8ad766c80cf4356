//! The data of every release must open whole, and what the last release accepted must keep working.

mod api;
mod buckets;
mod cluster;
mod data;
mod encrypted;
pub(crate) mod flags;
mod record;

use std::collections::BTreeSet;

/// Asserts that `found` is exactly what `tests/released/accepted.txt` lists in its lines of this kind.
#[track_caller]
fn assert_differences_are_accepted(kind: &str, found: &[String]) {
    let list = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/accepted.txt")).unwrap();
    let prefix = format!("{kind}: ");
    let accepted: BTreeSet<_> = list.lines().filter_map(|line| line.strip_prefix(&prefix)).collect();
    let found: BTreeSet<_> = found.iter().map(String::as_str).collect();
    let format_lines = |lines: BTreeSet<&str>| Vec::from_iter(lines.iter().map(|line| format!("{prefix}{line}\n")));
    assert!(
        found == accepted,
        "Fix these differences from the last release, or add them to tests/released/accepted.txt:\n{}\n\
         Remove these from it, because they no longer occur:\n{}",
        format_lines(&found - &accepted).concat(),
        format_lines(&accepted - &found).concat(),
    );
}
