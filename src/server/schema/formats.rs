//! Parses values that are stored as JSON, YAML or TOML.
//!
//! Invariants: an error gives a line and never any text, because the value may be secret. YAML's aliases can make a value
//! only a few times larger.
//!
//! This module must not know what a schema says.

use serde_json::Value;

const ALIAS_GROWTH_MAX: usize = 8;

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

    /// The error continues the key's name.
    pub(super) fn parse(self, text: &str) -> Result<Value, String> {
        let (name, parsed) = match self {
            Self::Json => ("JSON", serde_json::from_str(text).map_err(|error| Some(error.line() as u64))),
            Self::Yaml => ("YAML", parse_yaml(text)),
            Self::Toml => ("TOML", parse_toml(text)),
        };
        parsed.map_err(|line| match line {
            Some(line) => format!("is not valid {name} at line {line}"),
            None => format!("is not valid {name}"),
        })
    }
}

/// The error is the line, if it is known.
fn parse_yaml(text: &str) -> Result<Value, Option<u64>> {
    let options = serde_saphyr::options! {
        strict_booleans: true,
        with_snippet: false,
        budget: serde_saphyr::budget! { max_total_scalar_bytes: ALIAS_GROWTH_MAX * (text.len() + 1) },
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: text.len() },
    };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| error.location().map(|at| at.line()))
}

fn parse_toml(text: &str) -> Result<Value, Option<u64>> {
    let find_line = |offset| 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count() as u64;
    let table = text.parse::<toml::Table>().map_err(|error| error.span().map(|span| find_line(span.start)))?;
    Ok(toml_to_json(toml::Value::Table(table)))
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
