//! Protects values that would change if they were parsed as numbers, such as `3.10` or an id with 20 digits.
//!
//! This module must not know the syntax of any file format, or how a template uses a value.

use super::converted::{Converted, Pair};
use super::prefix_schema::PrefixSchema;
use crate::client::Entry;
use serde_json::{Number, Value, json};
use tenure_client::Instance;
use tenure_schema::literals::{read_ambiguous_number, to_json_literal};
use tenure_schema::scalars::choose_type_hint;
use tenure_schema::tree::Tree;
use tenure_schema::yaml::YamlReader;

/// A JSON number has no spelling. So the data of a template has a map with only this name in place of a number or a
/// boolean that JSON would spell differently.
const SPELLING: &str = "~tenure:spelling";

/// What YAML's aliases may copy in one value. A document allows as much.
pub(super) const YAML_COPIED_BYTES_MAX: usize = 8 << 20;

impl Converted {
    /// Adds an entry of a format that has only text. A value that comes back as it was written stays without a type,
    /// so that `PORT="8080"` is still a number.
    pub(super) fn add_untyped(&mut self, mut pair: Pair, is_quoted: bool) {
        let number = serde_json::from_slice::<Number>(&pair.value).ok();
        if is_quoted && number.is_some_and(|number| number.to_string().as_bytes() != pair.value) {
            pair.content_type = choose_type_hint(&Tree::Text(pair.value.clone()));
        }
        self.pairs.push(pair);
    }
}

/// Returns the stored text of a number or a boolean, if one of the functions below has kept it.
pub fn find_spelling(json: &Value) -> Option<&str> {
    let text = json.as_object().filter(|members| members.len() == 1)?.get(SPELLING)?.as_str()?;
    // A label can have this form too, and a spelling is printed without quoting.
    (text == text.trim() && parse_literal(text).is_some()).then_some(text)
}

fn parse_literal(text: &str) -> Option<Value> {
    to_json_literal(text).and_then(|json| json.parse().ok()).or_else(|| read_ambiguous_number(text))
}

/// Keeps the spellings in the document of a prefix.
pub fn spell_document(mut document: Value, entries: &[Entry], prefix: &str, schema: &PrefixSchema) -> Value {
    for entry in entries {
        let path = schema.split_key(entry.key.as_deref().and_then(|key| key.get(prefix.len()..)).unwrap_or_default());
        let mut names = path.iter().filter(|name| !name.is_empty());
        if let Some(json) = names.try_fold(&mut document, |json, name| json.get_mut(name)) {
            spell_value(json, entry);
        }
    }
    document
}

/// Returns an instance as a template sees it. Its labels can be any JSON, and `entry` has their spellings.
pub fn spell_instance(instance: &Instance, entry: &Entry) -> Value {
    let mut json = json!(instance);
    spell_value(&mut json, entry);
    json
}

/// Keeps the spellings in the JSON that was parsed from an entry.
pub(super) fn spell_value(json: &mut Value, entry: &Entry) {
    let Some(text) = entry.value.as_deref().filter(|_| !json.is_string()) else { return };
    let text = text.trim_start_matches('\u{feff}');
    let read_yaml = || Some(YamlReader::new(text, YAML_COPIED_BYTES_MAX).read_document().ok()??.tree);
    // A schema may have chosen the format. YAML comes last, because it accepts almost any text.
    let tree = super::json::parse_tree(text).or_else(|_| super::toml::parse_tree(text)).ok().or_else(read_yaml);
    if let Some(tree) = tree {
        copy_spellings(json, &tree);
    }
}

fn copy_spellings(json: &mut Value, tree: &Tree) {
    match (json, tree) {
        (Value::Array(items), Tree::List(trees)) => {
            items.iter_mut().zip(trees).for_each(|(item, tree)| copy_spellings(item, tree));
        }
        (Value::Object(members), Tree::Map(trees)) => {
            for tree in trees {
                if let Some(member) = members.get_mut(&*String::from_utf8_lossy(&tree.name)) {
                    copy_spellings(member, &tree.value);
                }
            }
        }
        (json, Tree::Literal(text) | Tree::Ambiguous(text)) => {
            let usual = json.to_string();
            if usual != *text && parse_literal(text).as_ref() == Some(json) {
                *json = json!({ SPELLING: text });
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::nested::{Nested, read_document};
    use crate::formats::{Form, Layout, convert};
    use tenure_env::{Entropy as _, SeededEntropy};

    /// Stores a file with the one key `v` as `apply` does. Returns the text that a template's `config()` gets for it,
    /// and what `get --tree` prints.
    fn store_and_read(file: &str, form: Form) -> (String, String) {
        let converted = convert(file, form, Layout { separator: "/", profiles: &[], documents: None }).unwrap();
        let mut entry: Entry = serde_json::from_str(&converted.pairs[0].to_ndjson()).unwrap();
        entry.content_type = entry.content_type.or(converted.pairs[0].content_type.map(str::to_owned));
        let (entries, schema) = ([entry], PrefixSchema::default());
        let tree = Nested::from_entries(&entries, b"", &schema).unwrap().to_json_text().unwrap();
        let json = &spell_document(read_document(&entries, b"", &schema).unwrap(), &entries, "", &schema)["v"];
        (find_spelling(json).or(json.as_str()).map_or_else(|| json.to_string(), str::to_owned), tree)
    }

    #[test]
    fn text_comes_back_as_written_and_a_number_loses_no_digit() {
        let random = SeededEntropy::new(1);
        let pick = |from: &[&'static str]| from[usize::try_from(random.next_u64() % from.len() as u64).unwrap()];
        for _ in 0..500 {
            let digits = ["0", "3", "10", "8812", "9007199254740993", "40817810099910004312"];
            let text = [pick(&["", "", "-"]), pick(&digits), pick(&["", "", ".", "e0"]), pick(&digits)].concat();
            for (file, form) in [
                (format!("v=\"{text}\""), Form::Env),
                (format!("v='{text}'"), Form::Env),
                (format!("v = \"{text}\""), Form::Ini),
                (format!("v = \"{text}\""), Form::Toml),
                (format!("v: \"{text}\""), Form::Yaml),
                (format!("{{\"v\": \"{text}\"}}"), Form::Json),
            ] {
                let (printed, tree) = store_and_read(&file, form);
                assert!(printed == text && tree.contains(&text), "{file} gives {printed} and {tree}");
            }
            for form in [Form::Env, Form::Ini, Form::Properties] {
                let (printed, tree) = store_and_read(&format!("v={text}"), form);
                assert!(printed == text && tree.contains(&text), "{text} gives {printed} and {tree}");
            }
            if text.parse::<Number>().is_ok() {
                for file in [format!("v: {text}"), format!("v: ['\\', '\"{text}', {text}]")] {
                    let (printed, _) = store_and_read(&file, Form::Yaml);
                    assert_eq!(printed.matches(&text).count(), file.matches(&text).count(), "{file} gives {printed}");
                }
            }
        }
        let payload = r#"{"id": 40817810099910004312}"#;
        assert_eq!(store_and_read(&format!("v: '{payload}'"), Form::Yaml).0, payload);
        for text in ["3.14159265358979323846", "0x1F", "True", ".5"] {
            assert_eq!(store_and_read(&format!("v: {text}"), Form::Yaml).0, text);
        }
    }
}
