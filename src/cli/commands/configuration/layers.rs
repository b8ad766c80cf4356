//! Merges the sources of an apply as trees: maps merge, and anything else replaces what was there, with all below it.
//!
//! Invariant: among sources without maps, such as properties files, a key may also be a folder. This module must not
//! know a file's syntax.

use crate::client::Entry;
use std::collections::{BTreeMap, BTreeSet};
use tenure_shell::formats::prefix_schema::PrefixSchema;
use tenure_shell::formats::strip_list_index;
use tenure_shell::output::escape_bytes;

/// How many keys a warning names.
const NAMED_KEYS_MAX: usize = 5;

/// The settings of a source, by their whole keys.
pub(super) type Layer = BTreeMap<Vec<u8>, Setting>;

#[derive(Debug)]
pub(super) struct Setting {
    pub(super) entry: Entry,
    /// Where the name of each map around the value ends, counted from the key's end. `None` if its source has no maps.
    pub(super) folders: Option<Vec<usize>>,
    /// Whether a name such as `hosts[0]` is an item of a list, as it is in a settings file.
    pub(super) may_be_item: bool,
    /// Whether it is null only because nothing follows its name.
    pub(super) is_implicit_null: bool,
    /// As `Pair::item_keys`, without the prefix.
    pub(super) item_keys: Vec<Vec<u8>>,
    /// Whether it comes from another namespace or cluster.
    pub(super) is_promoted: bool,
}

impl From<Entry> for Setting {
    fn from(entry: Entry) -> Self {
        Self {
            entry,
            folders: None,
            may_be_item: false,
            is_implicit_null: false,
            item_keys: Vec::new(),
            is_promoted: false,
        }
    }
}

impl Setting {
    /// Whether `folder`, with which `key` begins, is a map around this setting.
    fn is_in_folder(&self, key: &[u8], folder: &[u8], separator: &[u8]) -> bool {
        match &self.folders {
            Some(folders) => folders.contains(&(key.len() - folder.len())),
            None => !separator.is_empty() && key[folder.len()..].starts_with(separator),
        }
    }

    fn is_null(&self) -> bool {
        self.entry.value.as_deref() == Some("") && self.entry.content_type.as_deref() == Some("application/yaml")
    }

    fn is_empty_map(&self) -> bool {
        self.folders.is_some()
            && self.entry.value.as_deref() == Some("{}")
            && self.entry.content_type.as_deref() == Some("application/json")
    }
}

fn iter_below(layer: &Layer, start: Vec<u8>) -> impl Iterator<Item = (&Vec<u8>, &Setting)> {
    layer.range(start.clone()..).take_while(move |(key, _)| key.starts_with(&start))
}

pub(super) fn add_layer(all: &mut Layer, mut later: Layer, separator: &str) {
    let (separator, mut replaced, mut lists) = (separator.as_bytes(), Vec::new(), BTreeSet::new());
    if all.is_empty() {
        return *all = later;
    }
    later.retain(|key, setting| {
        let has_maps = |earlier: &Setting| setting.folders.is_some() || earlier.folders.is_some();
        let above = (0..key.len()).map(|end| &key[..end]).filter(|folder| setting.is_in_folder(key, folder, separator));
        replaced.extend(above.filter(|folder| all.get(*folder).is_some_and(has_maps)).map(<[u8]>::to_vec));

        let list = strip_list_index(key);
        if setting.may_be_item && lists.insert(list.to_vec()) {
            let items = iter_below(all, [list, b"["].concat()).map(|(item, _)| item);
            replaced.extend(items.filter(|item| strip_list_index(item) == list).cloned());
            replaced.push(list.to_vec());
        }

        let below = iter_below(all, [key, separator].concat());
        let mut below =
            below.filter(|(inner, earlier)| has_maps(earlier) && earlier.is_in_folder(inner, key, separator));
        if setting.is_empty_map() {
            return below.next().is_none();
        }
        replaced.extend(below.map(|(inner, _)| inner.clone()));
        true
    });
    replaced.iter().for_each(|key| drop(all.remove(key)));
    all.extend(later);
}

/// Fails if a name without a value in `later` would replace a map, as when only comments are left of a section.
pub(super) fn reject_empty_sections(all: &Layer, later: &Layer, separator: &str) -> Result<(), String> {
    let separator = separator.as_bytes();
    let describe = |(key, _): (&Vec<u8>, _)| {
        let below = iter_below(all, [key, separator].concat());
        let mut below = below.filter(|(inner, earlier)| earlier.is_in_folder(inner, key, separator));
        let (example, key) = (escape_bytes(below.next()?.0), escape_bytes(key));
        Some(format!(
            "{key} has no value, which would delete what earlier files have below it, such as {example}. Set it to \
             {{}} to keep those keys, or to null to delete them"
        ))
    };
    let mut empty = later.iter().filter(|(_, setting)| setting.is_implicit_null && setting.is_null());
    empty.find_map(describe).map_or(Ok(()), Err)
}

/// Warns where `server.port` stands beside `server/port`. Spring takes them for one setting.
pub(super) fn warn_about_dotted_names(all: &Layer, separator: &str) -> Vec<String> {
    let mut seen = BTreeMap::new();
    let find_twin = |key: &'_ Vec<u8>| {
        let undotted = key.split(|byte| *byte == b'.').collect::<Vec<_>>().join(separator.as_bytes());
        let (twin, key) = (escape_bytes(&seen.insert(undotted, key.clone())?), escape_bytes(key));
        Some(format!("{twin} and {key} are two keys, so neither overrides the other: write the name in one way"))
    };
    all.iter()
        .filter(|(_, setting)| setting.may_be_item)
        .map(|(key, _)| key)
        .filter_map(find_twin)
        .take(NAMED_KEYS_MAX)
        .collect()
}

/// Warns where the documents of one file make a key both a value and a map. They do not merge as trees, because one file
/// must give the keys that it always has.
pub(super) fn warn_about_hidden_keys(all: &Layer, separator: &str) -> Vec<String> {
    let is_hidden = |(key, setting): &(&Vec<u8>, &Setting)| {
        let mut below =
            iter_below(all, [key, separator.as_bytes()].concat()).filter(|(_, inner)| inner.folders.is_some());
        setting.folders.is_some()
            && !setting.is_empty_map()
            && below.any(|(inner, its)| its.is_in_folder(inner, key, separator.as_bytes()))
    };
    let warn = |(key, _): (&Vec<u8>, _)| {
        format!("{} is hidden by the keys below it: to replace a map, use a separate file", escape_bytes(key))
    };
    all.iter().filter(is_hidden).map(warn).take(NAMED_KEYS_MAX).collect()
}

/// Returns the paths below `prefix` that have a slash in one of their names.
pub(super) fn list_names_with_slashes(all: &Layer, prefix: &[u8], separator: &str) -> Vec<Vec<String>> {
    let list_names = |(key, setting): (&Vec<u8>, &Setting)| {
        let ends = setting.folders.as_ref()?.iter().map(|distance| key.len() - distance).chain([key.len()]);
        let mut start = prefix.len();
        let names = ends.map(|end| String::from_utf8_lossy(&key[std::mem::replace(&mut start, end + 1)..end]).into());
        Some(names.collect()).filter(|names: &Vec<String>| names.iter().any(|name| name.contains('/')))
    };
    all.iter().filter(|_| separator == "/").filter_map(list_names).collect()
}

/// Warns about the names that `schema` does not read back as they were written.
pub(super) fn warn_about_slashes(paths: &[Vec<String>], schema: &PrefixSchema) -> Option<String> {
    let split = paths.iter().filter(|path| schema.split_key(&path.join("/")) != **path);
    let names: BTreeSet<_> =
        split.flatten().filter(|name| name.contains('/')).map(|name| escape_bytes(name.as_bytes())).collect();
    let more = if names.len() > NAMED_KEYS_MAX {
        format!(" and {} more", names.len() - NAMED_KEYS_MAX)
    } else {
        String::new()
    };
    let named = Vec::from_iter(names.into_iter().take(NAMED_KEYS_MAX)).join(", ");
    (!named.is_empty())
        .then(|| format!("a slash in a name makes a folder, which hides a key of its name, unless a schema describes the name: {named}{more}"))
}
