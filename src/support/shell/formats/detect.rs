//! The formats of files, and how to tell them apart: by the file's name, by their first line, or for JSON by its
//! whole shape. Any other text is YAML.
//!
//! Invariant: a text that two formats would read differently is refused, not guessed. It must not convert anything.

use super::json::comments::blank_comments;
use super::json::parse_whole;
use super::line_numbers::{LineIndex, first_content_line};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::ValueEnum;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::path::Path;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Form {
    /// The output of `export`: an object like {"key":"app/host","value":"db1"} on each line
    Ndjson,
    /// A JSON tree of names and values, whose paths become keys; it may have comments
    Json,
    /// A YAML tree of names and values
    Yaml,
    /// A TOML tree of names and values
    Toml,
    /// `NAME=value` lines
    Env,
    /// Java properties; a dot in a name becomes the separator
    Properties,
    /// An INI file; a section becomes a folder
    Ini,
    /// The output of `consul kv export`
    Consul,
    /// The output of `etcdctl get -w json`
    Etcdctl,
    /// The output of `get -o json`, or a JSON array of entries
    Entries,
}

impl Form {
    /// Whether the file lists whole keys, as a store has written them.
    pub fn is_export(self) -> bool {
        matches!(self, Self::Ndjson | Self::Entries | Self::Consul | Self::Etcdctl)
    }
}

/// Returns the form that a file's name implies, if any.
pub fn detect_by_file_name(file: &Path) -> Option<Form> {
    let name = file.file_name()?.to_string_lossy().to_lowercase();
    match name.rsplit_once('.')?.1 {
        "yaml" | "yml" => Some(Form::Yaml),
        "toml" => Some(Form::Toml),
        "ini" | "cnf" => Some(Form::Ini),
        "jsonc" => Some(Form::Json),
        "env" => Some(Form::Env),
        "properties" => Some(Form::Properties),
        "ndjson" | "jsonl" => Some(Form::Ndjson),
        _ if name.starts_with(".env") => Some(Form::Env),
        _ => None,
    }
}

type Object<'t> = BTreeMap<String, &'t RawValue>;

const ENTRY_FIELDS: [&str; 12] = [
    "key",
    "key_base64",
    "value",
    "value_base64",
    "value_json",
    "content_type",
    "lease",
    "ttl_ms",
    "size",
    "create_revision",
    "mod_revision",
    "version",
];

/// Whether a file that starts like this is sent as NDJSON without looking at the rest.
pub fn is_ndjson(head: &str) -> bool {
    let head = blank_comments(head);
    let head = head.trim_start();
    let (first_line, rest) = head.split_once('\n').unwrap_or((head, ""));
    head.is_empty() || !rest.trim().is_empty() && parse_object(first_line).is_some()
}

/// Whether the text begins as a JSON array or object does. YAML's `{name: value}` does not.
fn starts_as_json(text: &str) -> bool {
    let text = text.trim_start();
    let is_bare_name = |rest: &str| rest.trim_start().starts_with(char::is_alphabetic);
    text.starts_with('[') || text.strip_prefix('{').is_some_and(|rest| !is_bare_name(rest))
}

/// Whether the first thing after any comments sets a variable, as `LOG_LEVEL=debug` does. No YAML tree begins like that.
fn is_env(head: &str) -> bool {
    let name = find_first_statement(head).and_then(|line| line.trim_start_matches("export ").split_once('='));
    name.is_some_and(|(name, _)| name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_')))
}

fn find_first_statement(head: &str) -> Option<&str> {
    head.split(['\r', '\n']).map(str::trim).find(|line| !line.is_empty() && !line.starts_with([';', '#']))
}

/// Whether the first thing after any comments is a `[section]`.
fn is_ini(head: &str) -> bool {
    let name = find_first_statement(head).and_then(|line| line.strip_prefix('[')?.strip_suffix(']'));
    name.is_some_and(|name| {
        name.starts_with(char::is_alphabetic) && !name.contains(',') && !matches!(name, "true" | "false" | "null")
    })
}

pub fn detect_by_content(text: &str) -> Result<Form, String> {
    if is_ini(text) {
        return Ok(Form::Ini);
    }
    if is_ndjson(text) {
        return Ok(Form::Ndjson);
    }
    if is_env(text) {
        return Ok(Form::Env);
    }
    let text = &blank_comments(text);
    if !starts_as_json(text) {
        return Ok(Form::Yaml);
    }
    let whole: &RawValue = parse_whole(text)
        .map_err(|error| format!("{error}; this is not valid JSON. If it has another format, name that with --from"))?;
    match parse_object(whole.get()) {
        Some(object) => detect_object_format(&object, whole.get().contains('\n'))
            .map_err(|why| format!("line {}: {why}", first_content_line(text))),
        None => detect_array_format(text),
    }
}

fn detect_object_format(object: &Object<'_>, has_several_lines: bool) -> Result<Form, String> {
    let header = object.get("header").and_then(|header| parse_object(header.get()));
    if header.is_some_and(|header| header.contains_key("cluster_id"))
        && has_only_fields(object, &["header", "kvs", "more", "count"])
    {
        return Ok(Form::Etcdctl);
    }
    let has_items = object.get("items").is_some_and(|items| items.get().starts_with('['));
    if has_items && object.contains_key("revision") && object.contains_key("more") {
        return Ok(Form::Entries);
    }
    if !has_key_field(object) {
        return Ok(Form::Json);
    }
    let has_value = ["value", "value_base64", "value_json"].iter().any(|name| object.contains_key(*name));
    match (has_several_lines, has_value, has_only_entry_fields(object)) {
        (false, true, _) | (false, _, true) => Ok(Form::Ndjson),
        (true, _, true) if object.contains_key("mod_revision") => Ok(Form::Entries),
        (true, true, true) | (false, false, false) => {
            Err("this could be one entry (--from entries) or a tree of names (--from json); choose one".to_owned())
        }
        (true, ..) => Ok(Form::Json),
    }
}

fn detect_array_format(text: &str) -> Result<Form, String> {
    let (mut is_consul, mut could_be_consul) = (true, true);
    for item in parse_whole::<Vec<&RawValue>>(text)? {
        let Some(item) = parse_object(item.get()).filter(has_key_field) else {
            let line = LineIndex::new(text).line_of_slice(item.get());
            return Err(format!(
                "line {line}: an array must hold objects with `key` and `value`; to store it as one value, use `tenure put KEY @FILE`"
            ));
        };
        let has_consul_fields = has_only_fields(&item, &["key", "flags", "value", "namespace", "partition"]);
        is_consul &= has_consul_fields && item.contains_key("flags");
        could_be_consul &= item.get("value").is_none_or(|value| is_base64(value))
            && !item.contains_key("mod_revision")
            && !item.contains_key("secret")
            && !item.contains_key("key_base64")
            && !item.contains_key("value_base64");
    }
    match (is_consul, could_be_consul) {
        (true, _) => Ok(Form::Consul),
        (false, true) => Err(format!(
            "line {}: the values could be plain text (--from entries) or base64 (--from consul); choose one",
            first_content_line(text)
        )),
        (false, false) => Ok(Form::Entries),
    }
}

fn parse_object(text: &str) -> Option<Object<'_>> {
    serde_json::from_str(text).ok()
}

fn has_only_fields(object: &Object<'_>, names: &[&str]) -> bool {
    object.keys().all(|name| names.contains(&name.as_str()))
}

/// Settings often have a `secret` beside a `key`, but then it is no boolean.
fn has_only_entry_fields(object: &Object<'_>) -> bool {
    let is_mark = |name: &str, value: &RawValue| name == "secret" && matches!(value.get(), "true" | "false");
    object.iter().all(|(name, value)| ENTRY_FIELDS.contains(&name.as_str()) || is_mark(name, value))
}

/// Whether the first line is an entry, as in an export.
pub(super) fn starts_with_entry(head: &str) -> bool {
    head.trim_start().lines().next().and_then(parse_object).is_some_and(|object| has_key_field(&object))
}

fn has_key_field(object: &Object<'_>) -> bool {
    ["key", "key_base64"].iter().any(|name| object.get(*name).is_some_and(|key| key.get().starts_with('"')))
}

fn is_base64(value: &RawValue) -> bool {
    serde_json::from_str::<Option<String>>(value.get())
        .is_ok_and(|text| STANDARD.decode(text.unwrap_or_default()).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_is_recognised_by_its_whole_shape() {
        for (text, form) in [
            ("{\"key\":\"a\",\"value\":\"1\"}\n{\"key\"", Form::Ndjson),
            (r#"{"value":"","key_base64":"/w=="}"#, Form::Ndjson),
            ("# so\nurl: http://a/b=c", Form::Yaml),
            ("{size: 1}", Form::Yaml),
            ("# so\nexport A_1=b: c", Form::Env),
            ("", Form::Ndjson),
            ("; so\n[db]\nhost = a", Form::Ini),
            (r#"{"count":1,"header":{"cluster_id":1},"kvs":[{"key":"YQ=="}]}"#, Form::Etcdctl),
            (r#"{"header":{"cluster_id":"eu"},"footer":"x"}"#, Form::Json),
            (r#"{"header":"x","cluster_id":1}"#, Form::Json),
            (r#"{"key":{"a":1}}"#, Form::Json),
            (r#"{"keyboard":"de","items":[1]}"#, Form::Json),
            ("{\n\"key\":\"secret\",\"region\":\"eu\"}", Form::Json),
            (r#"[{"key":"a","flags":0,"value":"5432"}]"#, Form::Consul),
            (r#"[{"key":"a","value":"5432"},{"key":"b","value":"db1"}]"#, Form::Entries),
            (r#"[{"key":"a","value":"5432","mod_revision":2}]"#, Form::Entries),
            (r#"{"key":"a","secret":true}"#, Form::Ndjson),
            ("{\n\"key\":\"a\",\"value\":\"1\",\"secret\":\"b\"}", Form::Json),
            ("{\n\"key\":\"a\",\"value\":\"1\",\"secret\":true,\"mod_revision\":2}", Form::Entries),
            (r#"{"revision":2,"items":[],"more":false}"#, Form::Entries),
            ("{\n\"key\":\"a\",\"value\":\"1\",\"mod_revision\":2}", Form::Entries),
        ] {
            assert_eq!(detect_by_content(text), Ok(form), "{text}");
        }
    }

    #[test]
    fn ambiguous_format_is_rejected_with_the_options() {
        for (text, option) in [
            (r#"[{"key":"a","value":"5432"}]"#, "--from consul"),
            ("{\n\"key\":\"a\",\"value\":\"1\"}", "--from json"),
            (r#"{"key":"a","vaule":"1"}"#, "--from json"),
        ] {
            let refusal = detect_by_content(text).unwrap_err();
            assert!(refusal.contains(option) && refusal.contains("--from entries"), "{text}: {refusal}");
        }
        assert!(detect_by_content("[1, 2]").unwrap_err().contains("tenure put"));
    }
}
