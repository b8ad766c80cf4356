//! Names settings as Spring Boot binds them, with one setting for each item of a list.
//!
//! A property's name is exact. A variable's name has lost its dashes and its case, which Spring ignores in the name of a
//! field, but not in the key of a map. This module must not know where settings go.

use super::json;
use super::properties::{replace_separators, split_elements};
use super::render::{NamedValue, relative_key, to_variable_name};
use crate::client::Entry;
use crate::exit::CliError;
use crate::output::escape_bytes;
use std::collections::BTreeSet;
use tenure_schema::scalars::is_type_hint;
use tenure_schema::tree::Tree;

const EXACT_FORMS: &str = "`tenure run --spring-json` or `tenure get -o properties`";
/// How many names a warning lists.
const WARNED_NAMES_MAX: usize = 5;

/// One scalar of a key's value.
struct Item {
    /// What follows the name of its key, such as `[0].path`.
    suffix: String,
    value: Vec<u8>,
}

/// Returns the items of a list, or else the entry's value. As when Spring reads YAML, an empty list and null become an
/// empty value, and an empty map is left out.
fn split_list(entry: &Entry) -> Vec<Item> {
    let (value, content_type) = (entry.value_bytes(), entry.content_type.as_deref());
    let is_string = content_type.is_some_and(|content_type| is_type_hint(content_type, &value));
    let is_empty_map = value == b"{}" && content_type == Some("application/json");
    let text = entry.value.as_deref().filter(|text| is_empty_map || !is_string && text.trim_start().starts_with('['));
    let Some(Ok(list)) = text.map(json::parse_tree) else { return vec![Item { suffix: String::new(), value }] };
    let mut items = Vec::new();
    add_items(String::new(), list, &mut items);
    items
}

fn add_items(suffix: String, tree: Tree, items: &mut Vec<Item>) {
    match tree {
        Tree::List(list) if !list.is_empty() => {
            for (index, item) in list.into_iter().enumerate() {
                add_items(format!("{suffix}[{index}]"), item, items);
            }
        }
        Tree::Map(members) => {
            for member in members {
                add_items(format!("{suffix}.{}", String::from_utf8_lossy(&member.name)), member.value, items);
            }
        }
        Tree::Text(value) => items.push(Item { suffix, value }),
        Tree::Literal(text) | Tree::Ambiguous(text) if text != "null" => {
            items.push(Item { suffix, value: text.into_bytes() });
        }
        _ => items.push(Item { suffix, value: Vec::new() }),
    }
}

fn to_named_value(key: &[u8], item: Item, name: Option<String>) -> NamedValue {
    NamedValue { key: [key, item.suffix.as_bytes()].concat(), name, value: item.value }
}

/// Returns `db.host` for `db/host`, or `None` if the key is not text.
pub fn to_property_name(key: &[u8], prefix: &[u8]) -> Option<String> {
    Some(replace_separators(str::from_utf8(relative_key(key, prefix)).ok()?, '/', "."))
}

/// Returns the entry as properties, such as `routes[0].path`.
pub fn list_properties(entry: &Entry, prefix: &[u8]) -> Vec<NamedValue> {
    let key = entry.key_bytes();
    let start = to_property_name(&key, prefix);
    let name_item = |item: Item| {
        let name = start.as_ref().map(|start| format!("{start}{}", item.suffix));
        to_named_value(&key, item, name)
    };
    split_list(entry).into_iter().map(name_item).collect()
}

/// Returns a name that is the same for the properties that Spring takes for one, and for their variable.
pub fn to_uniform_name(property: &str) -> String {
    let to_uniform = |(_, element): (usize, &str)| match strip_brackets(element) {
        Some(index) if index.bytes().all(|byte| byte.is_ascii_digit()) => index.to_owned(),
        Some(_) => element.to_owned(),
        None => element.replace(['-', '_'], "").to_ascii_uppercase(),
    };
    split_elements(property).into_iter().map(to_uniform).collect::<Vec<_>>().join("_")
}

fn strip_brackets(element: &str) -> Option<&str> {
    element.strip_prefix('[')?.strip_suffix(']')
}

/// Whether the key is written as a variable, such as `JAVA_OPTS`.
pub fn is_variable_key(key: &[u8], prefix: &[u8]) -> bool {
    relative_key(key, prefix).iter().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
}

fn is_kept_in_variable(word: &str) -> bool {
    word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
}

/// Returns an element of a property's name as part of a variable's name, or `None` if Spring could not map it back.
fn to_word(element: &str) -> Option<String> {
    let word = strip_brackets(element).unwrap_or(element);
    let may_be_field = element.starts_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit())
        && element.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    (is_kept_in_variable(word) || may_be_field).then(|| word.replace(['-', '_'], ""))
}

/// Makes variables, and remembers the names that are right only if they belong to fields.
#[derive(Debug, Clone, Default)]
pub struct SpringVariables {
    respelled_names: BTreeSet<String>,
}

impl SpringVariables {
    /// Returns the entry as variables in the key's own case, such as `routes_0_maxretries`.
    pub fn list_variables(&mut self, entry: &Entry, prefix: &[u8]) -> Result<Vec<NamedValue>, CliError> {
        let key = entry.key_bytes();
        let name_item = |item: Item| {
            let name = self.name_variable(&key, prefix, &item.suffix)?;
            Ok(to_named_value(&key, item, name))
        };
        split_list(entry).into_iter().map(name_item).collect()
    }

    /// `suffix` selects an item of the key's list. Returns `None` if the key makes no name.
    pub fn name_variable(&mut self, key: &[u8], prefix: &[u8], suffix: &str) -> Result<Option<String>, CliError> {
        let Ok(name) = str::from_utf8(relative_key(key, prefix)) else { return Ok(None) };
        let name = name.trim_matches('/');
        // In `db_host` and `DB/POOL_SIZE`, the user has already chosen the variable's name.
        let is_variable_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            || name.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_' | '/'));
        let property = replace_separators(name, '/', ".") + suffix;
        let mut words = Vec::new();
        for (start, element) in split_elements(&property) {
            let is_in_key = start < name.len();
            if is_variable_name && is_in_key {
                words.push(element.to_owned());
                continue;
            }
            // A name inside a value may be secret.
            let describe = || if is_in_key { escape_bytes(element.as_bytes()) } else { format!("a name in {name}") };
            let word = to_word(element).ok_or_else(|| {
                let (key, element) = (escape_bytes(key), describe());
                CliError::other(format!("{key}: Spring cannot get {element} from a variable, so use {EXACT_FORMS}"))
            })?;
            if !is_kept_in_variable(strip_brackets(element).unwrap_or(element)) {
                self.respelled_names.insert(describe());
            }
            words.push(word);
        }
        Ok(to_variable_name(&words.join("_")))
    }

    /// Only the program knows whether a name belongs to a field or to a map.
    pub fn format_warning(&self) -> Option<String> {
        let names = self.respelled_names.iter().take(WARNED_NAMES_MAX).map(String::as_str);
        let mut names = names.collect::<Vec<_>>().join(", ");
        if self.respelled_names.len() > WARNED_NAMES_MAX {
            names += &format!(" and {} more", self.respelled_names.len() - WARNED_NAMES_MAX);
        }
        (!names.is_empty()).then(|| {
            format!(
                "Spring gets these names in lower case and without - and _, which is right for a field but changes the \
                 key of a map: {names}. For exact names, use {EXACT_FORMS}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: &str, value: &str) -> Entry {
        let (key, content_type) = (Some(format!("p/{key}")), Some("application/json".to_owned()));
        Entry { key, value: Some(value.to_owned()), content_type, ..Entry::default() }
    }

    fn join_names(settings: Vec<NamedValue>) -> String {
        settings.into_iter().filter_map(|setting| setting.name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn properties_keep_the_slashes_in_brackets_and_in_lists() {
        for (key, value, names) in [
            ("rules/[/api/**]/roles", "[1, [2]]", "rules.[/api/**].roles[0] rules.[/api/**].roles[1][0]"),
            ("a", r#"[{"[/b]": 1, "c/d": [], "e": {}}]"#, "a[0].[/b] a[0].c/d"),
            ("a[/b", "1", "a[.b"),
            ("jpa/properties[hibernate/format_sql]", "1", "jpa.properties[hibernate.format_sql]"),
            ("a", "{}", ""),
        ] {
            assert_eq!(join_names(list_properties(&entry(key, value), b"p/")), names);
        }
    }

    #[test]
    fn variables_lose_their_dashes_unless_the_key_is_a_variable() {
        let mut variables = SpringVariables::default();
        for (key, value, names) in [
            ("shop/role-map/admin", "[1]", "shop_rolemap_admin_0"),
            ("shop/routes", r#"[{"max_retries": 1, "[id]": 2}]"#, "shop_routes_0_maxretries shop_routes_0_id"),
            ("shop/poolSize", "1", "shop_poolSize"),
            ("hosts[1]/org.example", "1", "hosts_1_org_example"),
            ("db_host", "1", "db_host"),
            ("DB/ALLOWED_HOSTS", "[1]", "DB_ALLOWED_HOSTS_0"),
        ] {
            assert_eq!(join_names(variables.list_variables(&entry(key, value), b"p/").unwrap()), names);
        }
        assert!(variables.format_warning().unwrap().contains(": a name in shop/routes, poolSize, role-map. "));
    }

    #[test]
    fn key_of_a_map_that_a_variable_would_change_is_refused() {
        for name in ["[/api/**]", "[a-b]", "X-Id", "a/b", "a b", "gr\u{fc}n"] {
            let entry = entry("a", &format!(r#"[{{"{name}": 1}}]"#));
            let refusal = SpringVariables::default().list_variables(&entry, b"p/").unwrap_err().to_string();
            assert!(refusal.starts_with("p/a: Spring cannot get") && refusal.contains("--spring-json"), "{refusal}");
        }
    }
}
