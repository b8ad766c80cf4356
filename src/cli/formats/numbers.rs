//! Protects values that would change if they were parsed as numbers, such as `3.10` or an id with 20 digits.
//!
//! This module must not know the syntax of any file format but JSON.

use super::converted::{Converted, Pair};
use crate::client::Entry;
use crate::output::escape_bytes;
use crate::schema::scalars::choose_type_hint;
use crate::schema::tree::Tree;
use serde_json::Number;

const RESPELLED_NOTE: &str = "a value such as 3.10 or 8812e03 is read as a number, so a template writes it as 3.1 or \
    8812000.0. If it is text, declare it as a string in a schema, or in an .env or INI file put it in quotes";

impl Converted {
    /// Adds an entry of a format that has only text. A value that comes back as it was written stays without a type,
    /// so that `PORT="8080"` is still a number.
    pub(super) fn add_untyped(&mut self, mut pair: Pair, is_quoted: bool) {
        let number = serde_json::from_slice::<Number>(&pair.value).ok();
        if number.is_some_and(|number| number.to_string().as_bytes() != pair.value) {
            if is_quoted {
                pair.content_type = choose_type_hint(&Tree::Text(pair.value.clone()));
            } else if !str::from_utf8(&pair.value).is_ok_and(is_whole) {
                self.add_note(pair.line, RESPELLED_NOTE);
            }
        }
        self.pairs.push(pair);
    }
}

fn is_whole(number: &str) -> bool {
    !number.contains(['.', 'e', 'E'])
}

fn loses_digits(word: &str) -> bool {
    let find_significant = |text: &str| {
        let digits = text.split(['e', 'E']).next().unwrap_or_default().replace(['-', '.'], "");
        digits.trim_matches('0').to_owned()
    };
    let is_rounded = |number: Number| is_whole(word) || find_significant(&number.to_string()) != find_significant(word);
    word.parse().is_ok_and(|number: Number| number.is_f64() && word != "-0" && is_rounded(number))
}

/// Turns each whole number of more than 64 bits into a string, because a template would round it. A template may well
/// calculate with a long fraction, so that only gets the warning that is returned. `is_parsed` says whether the
/// template would get anything but the text.
pub(crate) fn keep_digits(entry: &mut Entry, is_parsed: impl FnOnce(&Entry) -> bool) -> Option<String> {
    let json = entry.value.as_deref().filter(|text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok())?;
    let (mut kept, mut rest, mut is_rounded) = (String::new(), json, false);
    while let Some(start) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_digit()) {
        let (before, from_word) = rest.split_at(start);
        let word = &from_word[..measure_word(from_word)];
        let is_long = loses_digits(word);
        is_rounded |= is_long && !is_whole(word);
        let quote = if is_long && is_whole(word) { "\"" } else { "" };
        kept.extend([before, quote, word, quote]);
        rest = &from_word[word.len()..];
    }
    kept.push_str(rest);
    let has_changed = kept.len() > json.len();
    if !(has_changed || is_rounded) || !is_parsed(entry) {
        return None;
    }
    if has_changed {
        (entry.value, entry.content_type) = (Some(kept), Some("application/json".to_owned()));
    }
    let key = escape_bytes(&entry.key_bytes());
    is_rounded.then(|| format!("warning: {key} has a fraction that is rounded to 17 digits; key() gives it as it is"))
}

/// Returns the length of the string or number with which this JSON begins.
fn measure_word(json: &str) -> usize {
    let mut is_escaped = true;
    let is_closing_quote = |c: char| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && c == '\\';
        !was_escaped && c == '"'
    };
    let end = match json.starts_with('"') {
        true => json.find(is_closing_quote).map(|at| at + 1),
        false => json.find(|c: char| !c.is_ascii_digit() && !"+-.eE".contains(c)),
    };
    end.unwrap_or(json.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::{Entropy as _, SeededEntropy};
    use crate::formats::nested::{Nested, read_document};
    use crate::formats::prefix_schema::PrefixSchema;
    use crate::formats::{Form, Layout, convert};
    use serde_json::Value;

    /// Stores a file with the one key `v` as `apply` does. Returns what a template's `config()` prints for it, what
    /// `get --tree` prints, and whether anything has warned.
    fn store_and_read(file: &str, form: Form) -> (String, String, bool) {
        let converted = convert(file, form, Layout { separator: "/", profiles: &[], documents: None }).unwrap();
        let mut entry: Entry = serde_json::from_str(&converted.pairs[0].to_ndjson()).unwrap();
        entry.content_type = entry.content_type.or(converted.pairs[0].content_type.map(str::to_owned));
        let (mut entries, schema) = ([entry], PrefixSchema::default());
        let tree = Nested::from_entries(&entries, b"", &schema).unwrap().to_json_text().unwrap();
        let has_warned = keep_digits(&mut entries[0], |entry| schema.is_parsed(entry, b"")).is_some()
            || converted.notes.contains_key(RESPELLED_NOTE);
        let printed = match read_document(&entries, b"", &schema).unwrap()["v"].take() {
            Value::String(text) => text,
            other => other.to_string(),
        };
        (printed, tree, has_warned)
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
                let (printed, tree, _) = store_and_read(&file, form);
                assert!(printed == text && tree.contains(&text), "{file} gives {printed} and {tree}");
            }
            for form in [Form::Env, Form::Ini, Form::Properties] {
                let (printed, tree, has_warned) = store_and_read(&format!("v={text}"), form);
                assert!((printed == text || has_warned) && tree.contains(&text), "{text} gives {printed} and {tree}");
            }
            if is_whole(&text) && text.parse::<Number>().is_ok() {
                for file in [format!("v: {text}"), format!("v: ['\\', '\"{text}', {text}]")] {
                    let (printed, ..) = store_and_read(&file, Form::Yaml);
                    assert_eq!(printed.matches(&text).count(), file.matches(&text).count(), "{file} gives {printed}");
                }
            }
        }
        let payload = r#"{"id": 40817810099910004312}"#;
        assert_eq!(store_and_read(&format!("v: '{payload}'"), Form::Yaml).0, payload);
        assert!(store_and_read("v: 3.14159265358979323846", Form::Yaml).2 && !store_and_read("v: 3.10", Form::Yaml).2);
    }
}
