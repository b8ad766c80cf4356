//! RFC 7396 merge patch, applied to JSON text.
//!
//! Invariants: anything the patch does not touch keeps its text. In particular, numbers are never parsed into floats.
//! The result is compact (no white space outside strings), the members of every patched object are sorted by name in
//! byte order, and the same input gives the same bytes everywhere.

use serde::de::{Deserializer as _, Error, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;
use std::ops::Range;
use tenure_model::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PatchError {
    /// The stored value is not JSON.
    Target,
    /// The patch is not JSON, or nested too deep.
    Patch,
}

/// `target` with `patch` merged into it.
pub(crate) fn merge(target: &[u8], patch: &[u8]) -> Result<Vec<u8>, PatchError> {
    let target = parse_json(target).ok_or(PatchError::Target)?;
    let patch = parse_json(patch).ok_or(PatchError::Patch)?;
    let mut out = String::with_capacity(target.len() + patch.len());
    merge_into(&mut out, Some(target), patch, 0)?;
    Ok(out.into_bytes())
}

fn parse_json(bytes: &[u8]) -> Option<&str> {
    serde_json::from_str(std::str::from_utf8(bytes).ok()?).ok().map(RawValue::get)
}

fn merge_into(out: &mut String, target: Option<&str>, patch: &str, depth: usize) -> Result<(), PatchError> {
    if depth >= limits::JSON_DEPTH_MAX {
        return Err(PatchError::Patch);
    }
    if !is_object(patch) {
        write_compact_json(out, patch);
        return Ok(());
    }
    let target = target.filter(|target| is_object(target)).unwrap_or("{}");
    let old = SortedObject::parse(target).ok_or(PatchError::Target)?;
    let changes = SortedObject::parse(patch).ok_or(PatchError::Patch)?;
    let (mut old, mut changes) = (old.iter().peekable(), changes.iter().peekable());
    out.push('{');
    let mut separator = "";
    while let Some(name) = old.peek().into_iter().chain(changes.peek()).map(|(name, _)| *name).min() {
        let [old, change] =
            [&mut old, &mut changes].map(|members| members.next_if(|(next, _)| *next == name).map(|(_, value)| value));
        if change == Some("null") {
            continue;
        }
        out.push_str(separator);
        separator = ",";
        out.push_str(&serde_json::to_string(name).map_err(|_| PatchError::Patch)?);
        out.push(':');
        match (old, change) {
            (old, Some(change)) => merge_into(out, old, change, depth + 1)?,
            (Some(old), None) => write_compact_json(out, old),
            (None, None) => unreachable!("a member comes from one of the two"),
        }
    }
    out.push('}');
    Ok(())
}

/// The members of an object by name. Of two with the same name, the later one counts.
///
/// It keeps only offsets, because apply cannot wait for memory, and a map would be twenty times as large as the text.
struct SortedObject<'a> {
    text: &'a str,
    /// All names, unescaped.
    names: String,
    members: Vec<MemberOffsets>,
}

struct MemberOffsets {
    name: Range<u32>,
    value: Range<u32>,
}

fn slice<'a>(text: &'a str, offsets: &Range<u32>) -> &'a str {
    &text[offsets.start as usize..offsets.end as usize]
}

impl<'a> SortedObject<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let empty = Self { text, names: String::new(), members: Vec::new() };
        let Self { names, mut members, .. } = serde_json::Deserializer::from_str(text).deserialize_map(empty).ok()?;
        let name = |member: &MemberOffsets| slice(&names, &member.name);
        members.sort_unstable_by(|a, b| name(a).cmp(name(b)).then(b.value.start.cmp(&a.value.start)));
        members.dedup_by(|a, b| name(a) == name(b));
        Some(Self { text, names, members })
    }

    fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.members.iter().map(|member| (slice(&self.names, &member.name), slice(self.text, &member.value)))
    }
}

impl<'a> Visitor<'a> for SortedObject<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut object: A) -> Result<Self, A::Error> {
        let to_offsets = |start: usize, text: &str| {
            let end = u32::try_from(start + text.len()).map_err(A::Error::custom)?;
            Ok(u32::try_from(start).map_err(A::Error::custom)?..end)
        };
        while let Some((name, value)) = object.next_entry::<String, &RawValue>()? {
            let value = to_offsets(value.get().as_ptr().addr() - self.text.as_ptr().addr(), value.get())?;
            self.members.push(MemberOffsets { name: to_offsets(self.names.len(), &name)?, value });
            self.names.push_str(&name);
        }
        Ok(self)
    }
}

fn is_object(value: &str) -> bool {
    value.trim_ascii_start().starts_with('{')
}

fn write_compact_json(out: &mut String, value: &str) {
    let mut in_string = false;
    let mut escaped = false;
    for character in value.chars() {
        if in_string {
            in_string = escaped || character != '"';
            escaped = !escaped && character == '\\';
        } else if character.is_ascii_whitespace() {
            continue;
        } else {
            in_string = character == '"';
        }
        out.push(character);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    fn merge_strings(target: &str, patch: &str) -> String {
        String::from_utf8(merge(target.as_bytes(), patch.as_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn merge_matches_the_rfc_7396_examples() {
        for (target, patch, result) in [
            (r#"{"a":"b"}"#, r#"{"a":"c"}"#, r#"{"a":"c"}"#),
            (r#"{"a":"b"}"#, r#"{"b":"c"}"#, r#"{"a":"b","b":"c"}"#),
            (r#"{"a":"b"}"#, r#"{"a":null}"#, r"{}"),
            (r#"{"a":"b","b":"c"}"#, r#"{"a":null}"#, r#"{"b":"c"}"#),
            (r#"{"a":["b"]}"#, r#"{"a":"c"}"#, r#"{"a":"c"}"#),
            (r#"{"a":"c"}"#, r#"{"a":["b"]}"#, r#"{"a":["b"]}"#),
            (r#"{"a":{"b":"c"}}"#, r#"{"a":{"b":"d","c":null}}"#, r#"{"a":{"b":"d"}}"#),
            (r#"{"a":[{"b":"c"}]}"#, r#"{"a":[1]}"#, r#"{"a":[1]}"#),
            (r#"["a","b"]"#, r#"["c","d"]"#, r#"["c","d"]"#),
            (r#"{"a":"b"}"#, r#"["c"]"#, r#"["c"]"#),
            (r#"{"a":"foo"}"#, "null", "null"),
            (r#"{"a":"foo"}"#, r#""bar""#, r#""bar""#),
            (r#"{"e":null}"#, r#"{"a":1}"#, r#"{"a":1,"e":null}"#),
            (r"[1,2]", r#"{"a":"b","c":null}"#, r#"{"a":"b"}"#),
            (r"{}", r#"{"a":{"bb":{"ccc":null}}}"#, r#"{"a":{"bb":{}}}"#),
        ] {
            assert_eq!(merge_strings(target, patch), result, "{target} + {patch}");
        }
    }

    #[test]
    fn untouched_numbers_keep_their_text() {
        let odd = "1.10,1e400,0.1e-7,123456789012345678901234567890.5,-0,1E+2";
        assert_eq!(
            merge_strings(&format!(r#"{{ "n" : [ {odd} ], "x": 1 }}"#), r#"{"x": 2.50}"#),
            format!(r#"{{"n":[{odd}],"x":2.50}}"#)
        );
    }

    #[test]
    fn strings_keep_white_space_quotes_and_escapes() {
        assert_eq!(
            merge_strings(r#" {"k \" \\" : "a \" b\\" , "z": [ "  ", {"q" : 1} ] } "#, r#"{"y":"\u0041 b"}"#),
            r#"{"k \" \\":"a \" b\\","y":"\u0041 b","z":["  ",{"q":1}]}"#
        );
    }

    #[test]
    fn names_are_compared_unescaped_and_the_last_of_two_counts() {
        let merged = merge_strings(r#"{"b":1,"":0,"\u0061":1,"a":2,"":3}"#, r#"{"b":null,"\u0062":4,"c":5,"c":null}"#);
        assert_eq!(merged, r#"{"":3,"a":2,"b":4}"#);
        assert_eq!(merge(br#"{"\ud800":1}"#, br#"{"\ud800":1}"#), Err(PatchError::Target));
        assert_eq!(merge(b"{}", br#"{"\ud800":1}"#), Err(PatchError::Patch));
    }

    #[test]
    fn invalid_target_and_invalid_patch_give_different_errors() {
        assert_eq!(merge(b"nope", b"{}"), Err(PatchError::Target));
        assert_eq!(merge(b"{} trailing", b"{}"), Err(PatchError::Target));
        assert_eq!(merge(b"\xff", b"{}"), Err(PatchError::Target));
        assert_eq!(merge(b"{}", b"{"), Err(PatchError::Patch));
        let deep = format!("{}1{}", r#"{"a":"#.repeat(1000), "}".repeat(1000));
        assert_eq!(merge(b"{}", deep.as_bytes()), Err(PatchError::Patch));
    }

    fn arbitrary_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(json!(null)),
            any::<i32>().prop_map(|n| json!(n)),
            "[a-c \\\\\"]{0,4}".prop_map(|s| json!(s))
        ];
        leaf.prop_recursive(4, 24, 4, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..3).prop_map(Value::Array),
                proptest::collection::btree_map("[a-d]", inner, 0..4).prop_map(|map| json!(map)),
            ]
        })
    }

    proptest! {
        #[test]
        fn merge_agrees_with_the_json_patch_crate(target in arbitrary_json(), patch in arbitrary_json()) {
            let mut expected = target.clone();
            json_patch::merge(&mut expected, &patch);
            let spaced = serde_json::to_string_pretty(&target).unwrap();
            prop_assert_eq!(merge_strings(&spaced, &patch.to_string()), expected.to_string());
        }
    }
}
