//! Reads JSON: arbitrary trees, and the key listings that Tenure, Consul and etcd write.

pub(super) mod comments;

use super::converted::{Converted, Pair};
use super::line_numbers::{LineIndex, first_content_line};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use tenure_schema::tree::{Member, Tree, check_depth};

/// An object's members in their original order and text, so that numbers keep their digits.
struct ObjectMembers<'t>(Vec<(String, &'t RawValue)>);

impl<'de> Deserialize<'de> for ObjectMembers<'de> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_map(MembersVisitor)
    }
}

struct MembersVisitor;

impl<'de> Visitor<'de> for MembersVisitor {
    type Value = ObjectMembers<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| object.next_entry().transpose()).collect::<Result<_, _>>().map(ObjectMembers)
    }
}

/// Parses a part of the file that starts on `line`. Errors name the line in the file, not in the part.
fn parse_part<'t, T: Deserialize<'t>>(line: usize, part: &'t RawValue) -> Result<T, String> {
    serde_json::from_str(part.get())
        .map_err(|error| format!("line {}: {}", line + error.line().saturating_sub(1), describe_error(&error)))
}

/// Parses the whole file. Errors name the column too, because JSON often has a single line.
pub(super) fn parse_whole<'t, T: Deserialize<'t>>(text: &'t str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        format!("line {}: {} (column {})", error.line().max(1), describe_error(&error), error.column().max(1))
    })
}

/// Returns the error's message without its position.
fn describe_error(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(&*text, |(problem, _)| problem).to_owned()
}

pub(super) fn parse_tree(text: &str) -> Result<Tree, String> {
    read_tree(&LineIndex::new(text), parse_whole(text)?, 0, false)
}

pub(super) fn parse_tree_with_repeated_names(text: &str) -> Result<Tree, String> {
    read_tree(&LineIndex::new(text), parse_whole(text)?, 0, true)
}

fn read_tree(source: &LineIndex<'_>, value: &RawValue, depth: usize, may_repeat: bool) -> Result<Tree, String> {
    let line = source.line_of_slice(value.get());
    check_depth(line, depth)?;
    Ok(match value.get().as_bytes().first() {
        Some(b'{') => {
            let ObjectMembers(members) = parse_part(line, value)?;
            let mut names = BTreeSet::new();
            let members = members.iter().map(|(name, value)| {
                let line = source.line_of_slice(value.get());
                if !may_repeat && !names.insert(name) {
                    return Err(format!("line {line}: {name} is given twice"));
                }
                Ok(Member {
                    name: name.as_bytes().to_vec(),
                    line,
                    value: read_tree(source, value, depth + 1, may_repeat)?,
                })
            });
            Tree::Map(members.collect::<Result<_, _>>()?)
        }
        Some(b'[') => {
            let items: Vec<&RawValue> = parse_part(line, value)?;
            Tree::List(
                items.iter().map(|item| read_tree(source, item, depth + 1, may_repeat)).collect::<Result<_, _>>()?,
            )
        }
        Some(b'"') => Tree::Text(parse_part::<String>(line, value)?.into_bytes()),
        _ => Tree::Literal(value.get().to_owned()),
    })
}

fn decode_base64_field(line: usize, field: &str, base64: &str) -> Result<Vec<u8>, String> {
    STANDARD.decode(base64).map_err(|error| format!("line {line}: the {field} is not base64: {error}"))
}

#[derive(Deserialize)]
struct ConsulPair {
    key: String,
    #[serde(default)]
    flags: u64,
    value: Option<String>,
    namespace: Option<String>,
    partition: Option<String>,
}

pub(super) fn parse_consul_export(text: &str) -> Result<Converted, String> {
    let foreign = |error: String| format!("{error}; this is not what `consul kv export` writes");
    let (source, mut converted) = (LineIndex::new(text), Converted::default());
    for item in parse_whole::<Vec<&RawValue>>(text).map_err(foreign)? {
        let line = source.line_of_slice(item.get());
        let pair: ConsulPair = parse_part(line, item).map_err(foreign)?;
        if pair.flags != 0 {
            converted.add_note(line, "the flags are ignored: Tenure keys have no flags");
        }
        if [pair.namespace, pair.partition].iter().flatten().any(|name| !matches!(&**name, "" | "default")) {
            converted.add_note(line, "Consul's namespace and partition are ignored; use --ns to choose a namespace");
        }
        converted.pairs.push(Pair::new(
            line,
            pair.key,
            decode_base64_field(line, "value", &pair.value.unwrap_or_default())?,
        ));
    }
    Ok(converted)
}

#[derive(Deserialize)]
struct EtcdAnswer<'t> {
    header: Option<IgnoredAny>,
    #[serde(borrow)]
    kvs: Option<Vec<&'t RawValue>>,
    more: Option<&'t RawValue>,
}

#[derive(Deserialize)]
struct EtcdPair {
    key: String,
    value: Option<String>,
    lease: Option<Value>,
}

pub(super) fn parse_etcdctl_output(text: &str) -> Result<Converted, String> {
    let foreign = |error: String| format!("{error}; this is not what `etcdctl get -w json` writes");
    let answer: EtcdAnswer<'_> = parse_whole(text).map_err(foreign)?;
    if answer.header.is_none() && answer.kvs.is_none() {
        return Err(foreign(format!("line {}: the object has neither `header` nor `kvs`", first_content_line(text))));
    }
    let (source, mut converted) = (LineIndex::new(text), Converted::default());
    for item in answer.kvs.unwrap_or_default() {
        let line = source.line_of_slice(item.get());
        let pair: EtcdPair = parse_part(line, item).map_err(foreign)?;
        if pair.lease.is_some_and(|lease| lease != 0 && lease != "0") {
            converted.add_note(line, "leases are ignored: these keys stay until they are deleted");
        }
        let value = decode_base64_field(line, "value", &pair.value.unwrap_or_default())?;
        converted.pairs.push(Pair::new(line, decode_base64_field(line, "key", &pair.key)?, value));
    }
    converted.is_partial = answer.more.is_some_and(|more| more.get() == "true");
    Ok(converted)
}

#[derive(Deserialize)]
struct Listing<'t> {
    #[serde(borrow)]
    items: Option<Vec<&'t RawValue>>,
    more: Option<&'t RawValue>,
    #[serde(default)]
    prefixes: Vec<&'t RawValue>,
}

#[derive(Deserialize)]
struct Entry {
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    content_type: Option<String>,
    lease: Option<String>,
    ttl_ms: Option<u64>,
    #[serde(default)]
    secret: bool,
    #[serde(flatten)]
    others: BTreeMap<String, IgnoredAny>,
}

/// Reads one entry, an array of entries, or a listing that has them as its `items`.
pub(super) fn parse_entries(text: &str) -> Result<Converted, String> {
    let whole: &RawValue = parse_whole(text)?;
    let (source, mut converted) = (LineIndex::new(text), Converted::default());
    let first_line = source.line_of_slice(whole.get());
    let items = if whole.get().starts_with('[') {
        parse_part(first_line, whole)?
    } else {
        let listing: Listing<'_> = parse_part(first_line, whole)?;
        converted.is_partial = listing.more.is_some_and(|more| more.get() == "true") || !listing.prefixes.is_empty();
        listing.items.unwrap_or_else(|| vec![whole])
    };
    converted.pairs =
        items.iter().map(|item| read_entry(source.line_of_slice(item.get()), item)).collect::<Result<_, _>>()?;
    Ok(converted)
}

fn read_entry(line: usize, item: &RawValue) -> Result<Pair, String> {
    const ASSIGNED_BY_STORE: [&str; 4] = ["create_revision", "mod_revision", "version", "size"];
    let entry: Entry = parse_part(line, item)?;
    if let Some(name) = entry.others.keys().find(|name| !ASSIGNED_BY_STORE.contains(&name.as_str())) {
        return Err(format!("line {line}: the field `{name}` cannot be imported"));
    }
    let bytes = |field, text: Option<String>, base64: Option<String>| match (text, base64) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(base64)) => decode_base64_field(line, field, &base64),
        _ => Err(format!("line {line}: an entry needs either `{field}` or `{field}_base64`")),
    };
    let key = bytes("key", entry.key, entry.key_base64)?;
    let is_masked = entry.secret && entry.value.is_none() && entry.value_base64.is_none();
    let value = if is_masked { Vec::new() } else { bytes("value", entry.value, entry.value_base64)? };
    Ok(Pair { is_masked, ..Pair::new(line, key, value) }
        .with_secret(entry.secret)
        .with_field("content_type", entry.content_type)
        .with_field("lease", entry.lease)
        .with_field("ttl_ms", entry.ttl_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consul_and_etcdctl_exports_are_converted() {
        let text = r#"[{"key":"app/","flags":0,"value":""},{"key":"app/a","flags":7,"value":"/w=="}]"#;
        let converted = parse_consul_export(text).unwrap();
        assert_eq!(converted.pairs, [Pair::new(1, "app/", ""), Pair::new(1, "app/a", &b"\xff"[..])]);
        assert!(parse_consul_export("[{\"value\":\"\"}]").unwrap_err().contains("consul kv export"));
        let text =
            r#"{"header":{"cluster_id":1},"kvs":[{"key":"YQ==","value":"MQ==","lease":5},{"key":"Yg=="}],"count":2}"#;
        let converted = parse_etcdctl_output(text).unwrap();
        assert_eq!(converted.pairs, [Pair::new(1, "a", "1"), Pair::new(1, "b", "")]);
        assert!(parse_etcdctl_output(r#"{"a":1}"#).is_err());
        assert!(parse_etcdctl_output(r#"{"kvs":[{"key":"*"}]}"#).is_err());
    }

    #[test]
    fn duplicate_names_are_rejected() {
        assert!(parse_tree(r#"{"a":1,"a":2}"#).unwrap_err().contains("a is given twice"));
        assert!(parse_tree("{\"a\":\n}").unwrap_err().contains("line 2"));
    }

    #[test]
    fn depth_is_limited() {
        let nested = |depth: usize| format!("{{\"a\":{}{}}}", "[".repeat(depth), "]".repeat(depth));
        assert!(parse_tree(&nested(100)).is_ok());
        assert!(parse_tree(&nested(100_000)).unwrap_err().contains("128 levels"));
    }
}
