//! Parses values that are stored as JSON, YAML or TOML.
//!
//! Invariants: an error gives a line and never any text, because the value may be secret. YAML's aliases can copy only a
//! bounded amount for all values together. No result is deeper than `tree::check_depth` allows.
//!
//! This module must not know what a schema says.

use super::findings::Path;
use super::literals::{read_ambiguous_number, to_json_literal};
use super::toml_document::{describe_error, parse_toml};
use super::tree::{Member, ReadError, Tree, check_depth, explain_depth_limit};
use super::tree_size::{estimate_json_tree_bytes, estimate_toml_tree_bytes, estimate_yaml_tree_bytes};
use super::yaml::YamlReader;
use serde::Deserialize as _;
use serde_json::Value;

pub(super) const COPIED_BYTES_MAX: usize = 8 << 20;

/// What reading YAML needs besides the text.
pub(super) struct YamlOptions<'a> {
    pub(super) copied_bytes_left: &'a mut usize,
    /// Whether a word such as `0755` is a number at this place within the value.
    pub(super) wants_number: &'a mut dyn FnMut(&[String]) -> bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Yaml,
    Toml,
}

impl Format {
    /// Accepts forms such as `text/x-yaml` and `application/ld+json; charset=utf-8`.
    pub(super) fn from_content_type(content_type: &str) -> Option<Self> {
        let name = content_type.split(';').next()?.trim().rsplit(['/', '+']).next()?;
        Self::from_name(name.trim_start_matches("x-"))
    }

    pub(super) fn from_file_name(key: &[u8]) -> Option<Self> {
        Self::from_name(str::from_utf8(key).ok()?.rsplit_once('.')?.1)
    }

    fn from_name(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "json" => Some(Self::Json),
            "yaml" | "yml" => Some(Self::Yaml),
            "toml" => Some(Self::Toml),
            _ => None,
        }
    }

    pub(super) fn estimate_tree_bytes(self, text: &[u8]) -> usize {
        match self {
            Self::Json => estimate_json_tree_bytes(text),
            Self::Yaml => estimate_yaml_tree_bytes(text),
            Self::Toml => estimate_toml_tree_bytes(text),
        }
    }

    /// The error continues the key's name.
    pub(super) fn parse(self, text: &str, options: YamlOptions<'_>) -> Result<Value, String> {
        let (name, parsed) = match self {
            Self::Json => ("JSON", parse_json(text)),
            Self::Yaml => ("YAML", parse_yaml(text, options)),
            Self::Toml => ("TOML", read_toml_as_json(text)),
        };
        parsed.map_err(|ReadError { line, problem, is_limit }| match is_limit {
            true => format!("cannot be checked: at line {line}, {problem}"),
            false => format!("is not valid {name} at line {line}"),
        })
    }
}

pub(super) fn parse_json(text: &str) -> Result<Value, ReadError> {
    let json = serde_json::from_str(text).map_err(|error| {
        // `serde_json` has the same limit, and no code for this error.
        let is_limit = error.to_string().starts_with("recursion limit");
        ReadError {
            line: error.line(),
            problem: if is_limit { explain_depth_limit() } else { String::new() },
            is_limit,
        }
    })?;
    // Under one reserved name, `serde_json` parses a string as JSON, and counts its levels anew.
    check_depth(1, measure_depth(&json)).map(|()| json)
}

/// Counts the levels of maps and lists.
pub(super) fn measure_depth(json: &Value) -> usize {
    match json {
        Value::Array(items) => 1 + items.iter().map(measure_depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(measure_depth).max().unwrap_or(0),
        _ => 0,
    }
}

fn parse_yaml(text: &str, options: YamlOptions<'_>) -> Result<Value, ReadError> {
    let mut reader = YamlReader::new(text.trim_start_matches('\u{feff}'), *options.copied_bytes_left);
    let mut read_only_document = || {
        let Some(first) = reader.read_document()? else { return Ok(None) };
        let Some(second) = reader.read_document()? else { return Ok(Some(first.tree)) };
        let problem = "a second document begins, and one key can have only one".to_owned();
        Err(ReadError { line: second.start_line, problem, is_limit: true })
    };
    let tree = read_only_document();
    *options.copied_bytes_left = options.copied_bytes_left.saturating_sub(reader.copied_bytes());
    Ok(tree?.map_or(Value::Null, |tree| yaml_to_json(tree, &mut Path::new(), options.wants_number)))
}

fn yaml_to_json(tree: Tree, path: &mut Path, wants_number: &mut dyn FnMut(&[String]) -> bool) -> Value {
    let mut convert_below = |name: String, tree| {
        path.push(name);
        let json = yaml_to_json(tree, path, wants_number);
        (path.pop().unwrap_or_default(), json)
    };
    match tree {
        Tree::Text(text) => String::from_utf8_lossy(&text).into(),
        Tree::Literal(text) => to_json_literal(&text).and_then(|json| json.parse().ok()).unwrap_or_default(),
        Tree::List(items) => {
            items.into_iter().enumerate().map(|(at, item)| convert_below(at.to_string(), item).1).collect()
        }
        Tree::Map(members) => members
            .into_iter()
            .map(|Member { name, value, .. }| convert_below(String::from_utf8_lossy(&name).into(), value))
            .collect(),
        Tree::Ambiguous(text) => read_ambiguous_number(&text).filter(|_| wants_number(path)).unwrap_or(text.into()),
    }
}

fn read_toml_as_json(text: &str) -> Result<Value, ReadError> {
    // This fails for a number that is out of range.
    let table = toml::Table::deserialize(toml::de::Deserializer::from(parse_toml(text)?));
    Ok(toml_to_json(toml::Value::Table(table.map_err(|error| describe_error(text, &error))?)))
}

fn toml_to_json(value: toml::Value) -> Value {
    match value {
        toml::Value::String(text) => text.into(),
        toml::Value::Integer(number) => number.into(),
        toml::Value::Float(number) if number.is_finite() => number.into(),
        toml::Value::Float(number) => number.to_string().into(),
        toml::Value::Boolean(flag) => flag.into(),
        toml::Value::Datetime(time) => time.to_string().into(),
        toml::Value::Array(items) => items.into_iter().map(toml_to_json).collect(),
        toml::Value::Table(table) => table.into_iter().map(|(name, value)| (name, toml_to_json(value))).collect(),
    }
}
