//! Replaces the special characters in stored text with private-use characters, and back.
//!
//! Invariant: masked text holds only plain words and private-use characters. It must not know templates.

use serde_json::{Map, Value};
use std::collections::BTreeSet;
use tenure_client::internal::instance::is_plain_word;

/// The start of Unicode's two private-use planes.
const FIRST_STAND_IN: u32 = 0xf_0000;

#[derive(Debug, Clone)]
pub(super) struct Mask {
    /// The characters to mask, sorted. A character's index is the offset of its stand-in.
    special: Vec<char>,
}

impl Mask {
    /// `also_special` has the characters that a plain word may have, but that this file's syntax gives a meaning.
    pub(super) fn new<'a>(values: impl Iterator<Item = &'a Value>, also_special: &str) -> Self {
        let is_special = |c: &char| also_special.contains(*c) || !is_plain_word(c.encode_utf8(&mut [0; 4]));
        let mut special = BTreeSet::new();
        for value in values {
            map_json_strings(value, &mut |text| {
                special.extend(text.chars().filter(is_special));
                String::new()
            });
        }
        Self { special: special.into_iter().collect() }
    }

    pub(super) fn has_special_chars(&self, text: &str) -> bool {
        text.chars().any(|c| self.special.binary_search(&c).is_ok())
    }

    pub(super) fn apply(&self, text: &str) -> String {
        let stand_in = |at: usize| char::from_u32(FIRST_STAND_IN + u32::try_from(at).ok()?);
        text.chars().map(|c| self.special.binary_search(&c).map_or(c, |at| stand_in(at).unwrap_or(char::MAX))).collect()
    }

    pub(super) fn unmask(&self, text: &str) -> String {
        let original = |c: char| self.special.get(u32::from(c).checked_sub(FIRST_STAND_IN)? as usize).copied();
        text.chars().map(|c| original(c).unwrap_or(c)).collect()
    }

    pub(super) fn apply_to_json(&self, value: &Value) -> Value {
        map_json_strings(value, &mut |text| self.apply(text))
    }

    pub(super) fn unmask_json(&self, value: &Value) -> Value {
        map_json_strings(value, &mut |text| self.unmask(text))
    }
}

/// Applies `change` to every string in `value`, including object keys.
fn map_json_strings(value: &Value, change: &mut dyn FnMut(&str) -> String) -> Value {
    match value {
        Value::String(text) => change(text).into(),
        Value::Array(items) => items.iter().map(|item| map_json_strings(item, change)).collect(),
        Value::Object(members) => map_object_strings(members, change).into(),
        other => other.clone(),
    }
}

fn map_object_strings(members: &Map<String, Value>, change: &mut dyn FnMut(&str) -> String) -> Map<String, Value> {
    members.iter().map(|(name, value)| (change(name), map_json_strings(value, change))).collect()
}
