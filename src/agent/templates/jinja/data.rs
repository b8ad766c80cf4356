//! What a template reads: `key()`, `tree()`, `config()` and `services`. It notes what was asked for and is not there.
//!
//! This module must not know how lookups are answered.

use super::Pass;
use super::mask::Mask;
use super::missing::{Optional, list_members};
use super::stored::{Stored, Type, replace_members};
use minijinja::value::{Enumerator, Object, Rest, Value, ValueKind};
use minijinja::{Error, ErrorKind};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_client::internal::instance::InstanceName;
use tenure_shell::formats::numbers::find_spelling;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::templates) enum Lookup {
    Key(String),
    Tree(String),
    Config(String),
    Service(String),
    /// The names of all services that have an instance.
    ServiceNames,
    /// A key of a `Config` that holds a YAML or TOML file. Its result has the file's `text`, and its `settings`, which
    /// are null if it is not valid. It comes with the `Config`, and no template asks for it.
    StoredFile(String),
}

/// The results of lookups. `None` means that no key was found.
pub(in crate::templates) type KeyData = BTreeMap<Lookup, Option<serde_json::Value>>;

/// The keys that a template has looked for in a folder without finding them, the last one last.
type Misses = Arc<Mutex<Vec<String>>>;

/// A loop may look for optional keys without end, and only the last ones can explain an error.
const MISSES_MAX: usize = 1000;
pub(super) const OPTIONAL_KEY_ADVICE: &str = "; if it is optional, give a default as the second argument";

#[derive(Debug)]
pub(super) struct Reader {
    found: BTreeMap<Lookup, Option<Value>>,
    services: Vec<String>,
    mask: Option<Mask>,
    needed: Mutex<BTreeSet<Lookup>>,
    misses: Misses,
}

impl Reader {
    pub(super) fn new(data: &KeyData, services: &[String], pass: Pass, mask: Option<&Mask>) -> Arc<Self> {
        let misses = Misses::default();
        let mut converter = Converter { mask, misses: &misses, strings: Type::String, files: BTreeMap::new() };
        for (lookup, file) in data {
            if let (Lookup::StoredFile(key), Some(file)) = (lookup, file) {
                let settings = match &file["settings"] {
                    serde_json::Value::Null => Err(format!("the file in {key} is not valid")),
                    settings => Ok(converter.convert(settings, Some(&format!("{key}/")))),
                };
                converter.files.insert(file["text"].as_str().unwrap_or_default(), settings);
            }
        }
        let mut convert = |lookup: &Lookup, json: &serde_json::Value| {
            converter.strings = if matches!(lookup, Lookup::Config(_)) { Type::String } else { Type::Unknown };
            match lookup {
                Lookup::Tree(prefix) | Lookup::Config(prefix) => converter.convert(json, Some(prefix)),
                Lookup::Service(_) if pass == Pass::Check => make_optional(&converter.convert(json, None), 0),
                Lookup::Key(_) | Lookup::Service(_) => converter.convert(json, None),
                // Names of services are names in a map, and those are plain text.
                Lookup::ServiceNames => json.as_array().into_iter().flatten().map(serde_json::Value::as_str).collect(),
                Lookup::StoredFile(_) => Value::UNDEFINED,
            }
        };
        let found = data.iter().map(|(lookup, json)| (lookup.clone(), json.as_ref().map(|json| convert(lookup, json))));
        let (found, services) = (found.collect(), services.to_vec());
        Arc::new(Self { found, services, mask: mask.cloned(), needed: Mutex::default(), misses })
    }

    pub(super) fn to_context(self: &Arc<Self>) -> Value {
        let function = |to_lookup: fn(String) -> Lookup| {
            let reader = Arc::clone(self);
            // An `Option` would take `none` for no default.
            Value::from_function(move |name: String, default: Rest<Value>| {
                let name = reader.mask.as_ref().map_or_else(|| name.clone(), |mask| mask.unmask(&name));
                let problem = match (reader.look_up(to_lookup(name.clone())), &default[..], to_lookup(name.clone())) {
                    (_, [_, _, ..], _) => return Err(ErrorKind::TooManyArguments.into()),
                    (Some(value), ..) => return Ok(value),
                    (None, [default], _) if !default.is_undefined() => return Ok(convert_default(default)),
                    (None, _, Lookup::Tree(prefix) | Lookup::Config(prefix)) => {
                        format!("no key begins with {prefix:?}")
                    }
                    (None, ..) => format!("the key {name:?} does not exist"),
                };
                Err(Error::new(ErrorKind::InvalidOperation, problem + OPTIONAL_KEY_ADVICE))
            })
        };
        Value::from_pairs([
            ("key", function(Lookup::Key)),
            ("tree", function(Lookup::Tree)),
            ("config", function(Lookup::Config)),
            ("services", Value::from_object(Services(Arc::clone(self)))),
        ])
    }

    fn look_up(&self, lookup: Lookup) -> Option<Value> {
        self.found.get(&lookup).cloned().unwrap_or_else(|| {
            self.needed.lock().insert(lookup);
            // The rendering goes on, so that one pass finds most lookups.
            Some(Value::from(""))
        })
    }

    pub(super) fn take_needed(&self) -> BTreeSet<Lookup> {
        std::mem::take(&mut self.needed.lock())
    }

    /// Returns the key behind the undefined value of an error, which names only the template's expression.
    pub(super) fn find_missing_key(&self, error: &Error) -> Option<String> {
        let misses = self.misses.lock();
        let Some((_, rest)) = error.detail().and_then(|detail| detail.split_once('`')) else {
            return misses.last().filter(|_| error.kind() == ErrorKind::UndefinedError).cloned();
        };
        let (expression, _) = rest.split_once("` is undefined")?;
        let is_named = |key: &&String| {
            let name = key.rsplit('/').next().unwrap_or(key);
            [format!(".{name}"), format!("[{name:?}]"), format!("['{name}']"), "[...]".to_owned()]
                .iter()
                .any(|end| expression.ends_with(end))
        };
        misses.iter().rev().find(is_named).cloned()
    }
}

/// A default such as `"10"` must behave like the key that it stands in for.
fn convert_default(default: &Value) -> Value {
    let text = default.as_str().filter(|_| !default.is_safe());
    text.map_or_else(|| default.clone(), |text| Value::from_object(Stored::new(text, Type::Unknown, None)))
}

/// Turns JSON into values in which every string, number and boolean is `Stored`.
struct Converter<'a> {
    mask: Option<&'a Mask>,
    misses: &'a Misses,
    /// The type that strings get.
    strings: Type,
    /// The settings of each stored file, by its text.
    files: BTreeMap<&'a str, Result<Value, String>>,
}

impl Converter<'_> {
    /// With a `prefix`, maps are folders of keys.
    fn convert(&self, json: &serde_json::Value, prefix: Option<&str>) -> Value {
        let literal = |text: &str| Value::from_object(Stored::new(text, Type::Literal, None));
        if let Some(spelling) = find_spelling(json) {
            return literal(spelling);
        }
        match json {
            serde_json::Value::Null => Value::from(()),
            serde_json::Value::Bool(_) | serde_json::Value::Number(_) => literal(&json.to_string()),
            serde_json::Value::String(text) => {
                let mut stored = Stored::new(text, self.strings, self.mask);
                stored.settings = self.files.get(text.as_str()).cloned();
                Value::from_object(stored)
            }
            serde_json::Value::Array(items) => items.iter().map(|item| self.convert(item, None)).collect(),
            serde_json::Value::Object(members) => {
                let members = members.iter().map(|(name, inner)| {
                    let inner = self.convert(inner, prefix.map(|prefix| format!("{prefix}{name}/")).as_deref());
                    (self.mask.map_or_else(|| name.clone(), |mask| mask.apply(name)), inner)
                });
                let Some(prefix) = prefix.map(str::to_owned) else { return Value::from_pairs(members) };
                Value::from_object(Folder { prefix, members: members.collect(), misses: Arc::clone(self.misses) })
            }
        }
    }
}

/// Returns what `in` should search for an item. `services` and an `Optional` have a value for every name.
pub(super) fn narrow_container(container: &Value, item: &Value) -> Value {
    match container.downcast_object_ref::<Services>() {
        Some(Services(reader)) if item.as_str().is_some() => {
            let instances = container.get_item(item).unwrap_or_default();
            // A service that is named on the command line of `discover` is listed even without instances.
            let is_listed = instances.is_true() || (!reader.services.is_empty() && !instances.is_undefined());
            is_listed.then(|| item.clone()).into_iter().collect()
        }
        _ => Optional::remove_wrapper(container),
    }
}

/// Makes instances and their metadata optional. An instance's other fields are fixed, so a missing one is mistyped.
fn make_optional(value: &Value, depth: usize) -> Value {
    if !matches!(value.kind(), ValueKind::Seq | ValueKind::Map) {
        return value.clone();
    }
    let members = list_members(value).iter().map(|member| make_optional(member, depth + 1)).collect();
    // The list of instances has depth 0.
    let is_instance = depth == 1;
    Optional::wrap(replace_members(value, members), is_instance.then_some("node"))
}

#[derive(Debug)]
struct Services(Arc<Reader>);

impl Object for Services {
    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        let (Self(reader), name) = (&**self, InstanceName::parse_service(name.as_str()?).ok()?);
        (reader.services.is_empty() || reader.services.contains(&name))
            .then(|| reader.look_up(Lookup::Service(name)))?
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        if self.0.services.is_empty() {
            return Enumerator::Values(list_members(&self.0.look_up(Lookup::ServiceNames).unwrap_or_default()));
        }
        let names: BTreeSet<_> = self.0.services.iter().map(String::as_str).collect();
        Enumerator::Values(names.into_iter().map(Value::from).collect())
    }
}

/// A map that knows its place among the keys.
#[derive(Debug)]
struct Folder {
    prefix: String,
    members: BTreeMap<String, Value>,
    misses: Misses,
}

impl Object for Folder {
    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        let name = name.as_str()?;
        self.members.get(name).cloned().or_else(|| {
            let mut misses = self.misses.lock();
            if misses.len() == MISSES_MAX {
                misses.drain(..MISSES_MAX / 2);
            }
            misses.push(format!("{}{name}", self.prefix));
            None
        })
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Values(self.members.keys().map(|name| Value::from(name.as_str())).collect())
    }
}
