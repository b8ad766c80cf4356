//! Spells a list as Spring binds it, with one setting for each item. This module must not know where settings go.

use super::json;
use super::render::Pair;
use crate::client::Entry;
use crate::schema::scalars::is_type_hint;
use crate::schema::tree::Tree;

/// How an item's index is joined to its list's key.
#[derive(Debug, Clone, Copy)]
pub(crate) enum IndexStyle {
    /// `hosts[0]`, for properties.
    Brackets,
    /// `hosts/0`, which gives the variable `HOSTS_0`.
    Folder,
}

/// Returns the items of a list with their keys, or else the entry as it is. An empty list, an empty map and null become
/// an empty value, as when Spring reads YAML.
pub(crate) fn split_list(entry: &Entry, style: IndexStyle) -> Vec<Pair> {
    let (key, value) = (entry.key_bytes(), entry.value_bytes());
    let is_string = entry.content_type.as_deref().is_some_and(|content_type| is_type_hint(content_type, &value));
    let text = entry.value.as_deref().filter(|text| !is_string && text.trim_start().starts_with('['));
    let Some(Ok(list)) = text.map(json::parse_tree) else { return vec![(key, value)] };
    let mut pairs = Vec::new();
    add_settings(key, list, style, &mut pairs);
    pairs
}

fn add_settings(key: Vec<u8>, tree: Tree, style: IndexStyle, pairs: &mut Vec<Pair>) {
    match tree {
        Tree::List(items) if !items.is_empty() => {
            for (index, item) in items.into_iter().enumerate() {
                let suffix = match style {
                    IndexStyle::Brackets => format!("[{index}]"),
                    IndexStyle::Folder => format!("/{index}"),
                };
                add_settings([&key, suffix.as_bytes()].concat(), item, style, pairs);
            }
        }
        Tree::Map(members) if !members.is_empty() => {
            for member in members {
                add_settings([&key[..], b"/", &member.name].concat(), member.value, style, pairs);
            }
        }
        Tree::Text(text) => pairs.push((key, text)),
        Tree::Literal(text) | Tree::Ambiguous(text) if text != "null" => pairs.push((key, text.into_bytes())),
        _ => pairs.push((key, Vec::new())),
    }
}
