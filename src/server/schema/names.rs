//! Splits a key into the names on its path. A slash ends a name, unless the schema has a place only for the longer name.
//!
//! Invariant: joining the names with slashes gives the key. This module must not know any value.

use super::cost::BYTES_PER_STEP;
use super::graph::{Field, SchemaGraph};
use jsonschema::JsonType;

/// As in the clients, deeper keys keep their remaining slashes.
pub(super) const DEPTH_MAX: usize = 32;
/// How many slashes the name of a map may have.
const SLASHES_MAX: usize = 8;

/// Splits at every slash.
pub(super) fn split_plainly(key: &str) -> impl Iterator<Item = &str> {
    key.splitn(DEPTH_MAX, '/').filter(|name| !name.is_empty())
}

/// Splits a key as the schema needs it. Two slashes in a row give an empty name. `steps_left` bounds the work of looking
/// at the schema: once it is 0, the rest is split at every slash.
pub(super) fn split_key<'k>(graph: &SchemaGraph, key: &'k str, steps_left: &mut usize) -> Vec<&'k str> {
    let (mut names, mut rest, mut field) = (Vec::new(), key, graph.root_field());
    while let Some(slash) = rest.find('/').filter(|_| names.len() + 1 < DEPTH_MAX) {
        *steps_left = steps_left.saturating_sub(field.count_steps() * (1 + rest.len() / BYTES_PER_STEP));
        let longer = if *steps_left > 0 { measure_name_with_slash(&field, rest, slash) } else { None };
        let (name, after) = rest.split_at(longer.unwrap_or(slash));
        let Some(after) = after.strip_prefix('/') else { break };
        if !name.is_empty() && *steps_left > 0 {
            field = field.find_child(name);
        }
        names.push(name);
        rest = after;
    }
    names.push(rest);
    names
}

fn find_first_name(key: &str) -> &str {
    split_plainly(key).next().unwrap_or_default()
}

fn takes_no_map(field: &Field<'_>) -> bool {
    let types = field.list_types();
    !types.is_empty() && !types.contains(JsonType::Object)
}

/// Returns the length of the first name in `rest`, if it goes on after the first `slash`.
fn measure_name_with_slash(field: &Field<'_>, rest: &str, slash: usize) -> Option<usize> {
    let begins_rest = |name: &&str| {
        rest.strip_prefix(name).is_some_and(|after| matches!(after.get(..1), Some("/")) || after.is_empty())
    };
    if let Some(length) = field.list_names_starting_with(&rest[..=slash]).filter(begins_rest).map(str::len).max() {
        return Some(length);
    }
    if field.has_name(find_first_name(rest)) {
        return None;
    }
    // This is an entry of a map, such as a label or a route.
    let first = field.find_child(&rest[..slash]);
    let is_blocked = slash == 0 || first.is_forbidden();
    if (is_blocked || takes_no_map(&first)) && takes_no_map(&field.find_child(rest)) {
        return Some(rest.len());
    }
    let is_blocked = is_blocked || first.find_child(find_first_name(&rest[slash..])).is_forbidden();
    let mut ends = rest.match_indices('/').skip(1).take(if is_blocked { SLASHES_MAX } else { 0 }).map(|(end, _)| end);
    ends.find(|end| field.find_child(&rest[..*end]).has_name(find_first_name(&rest[*end..])))
}
