//! What a template reads: `key()`, `tree()`, `config()` and `services`. It notes what was asked for and is not there.
//!
//! This module must not know how lookups are answered.

use super::Pass;
use super::mask::Mask;
use super::missing::{Optional, list_members};
use minijinja::value::{Enumerator, Object, Rest, Serde, Value};
use minijinja::{Error, ErrorKind, State};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_client::internal::instance::InstanceName;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::commands::templates) enum Lookup {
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

/// The name of a variable that no template can write. It maps the text of each stored file to its `key` and `settings`.
pub(super) const STORED_FILES: &str = "stored files";

/// The results of lookups. `None` means that no key was found.
pub(in crate::commands::templates) type KeyData = BTreeMap<Lookup, Option<serde_json::Value>>;

/// The keys that a template has looked for in a folder without finding them, the last one last.
type Misses = Arc<Mutex<Vec<String>>>;

/// A loop may look for optional keys without end, and only the last ones can explain an error.
const MISSES_MAX: usize = 1000;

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
        let convert = |lookup: &Lookup, json: &serde_json::Value| {
            let json = mask.map_or_else(|| json.clone(), |mask| mask.apply_to_json(json));
            match lookup {
                Lookup::Tree(prefix) | Lookup::Config(prefix) => Folder::convert(json, prefix, &misses),
                Lookup::StoredFile(key) => {
                    let settings = Folder::convert(json["settings"].clone(), &format!("{key}/"), &misses);
                    let text = Value::from(json["text"].as_str());
                    Value::from_pairs([("text", text), ("key", key.as_str().into()), ("settings", settings)])
                }
                Lookup::Service(_) if pass == Pass::Check => convert_instances(json, 0),
                Lookup::Key(_) | Lookup::Service(_) | Lookup::ServiceNames => Value::from(Serde(json)),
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
                    (None, [default], _) if !default.is_undefined() => return Ok(default.clone()),
                    (None, _, Lookup::Tree(prefix) | Lookup::Config(prefix)) => {
                        format!("no key begins with {prefix:?}")
                    }
                    (None, ..) => format!("the key {name:?} does not exist"),
                };
                let advice = "; if it is optional, give a default as the second argument";
                Err(Error::new(ErrorKind::InvalidOperation, problem + advice))
            })
        };
        let files = self.found.iter().filter(|(lookup, _)| matches!(lookup, Lookup::StoredFile(_)));
        let files = files.filter_map(|(_, file)| Some((file.as_ref()?.get_attr("text").ok()?, file.clone()?)));
        Value::from_pairs([
            (STORED_FILES, Value::from_pairs(files)),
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

/// A stored file is text, so that it can be printed. This returns its settings, and any other value unchanged.
pub(super) fn open_stored_file(state: &State<'_, '_>, value: &Value) -> Result<Value, Error> {
    let files = value.as_str().and_then(|_| state.lookup(STORED_FILES));
    let Some(file) = files.and_then(|files| files.get_item(value).ok()).filter(|file| !file.is_undefined()) else {
        return Ok(value.clone());
    };
    let (key, settings) = (file.get_attr("key")?, file.get_attr("settings")?);
    if settings.is_none() {
        return Err(Error::new(ErrorKind::InvalidOperation, format!("the file in {key} is not valid")));
    }
    Ok(settings)
}

/// Returns what `in` should search for an item. `services` and an `Optional` have a value for every name.
/// `==` and `!=` get the same operand, which does not change their result.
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
fn convert_instances(json: serde_json::Value, depth: usize) -> Value {
    let convert = |inner| convert_instances(inner, depth + 1);
    let converted = match json {
        serde_json::Value::Array(items) => items.into_iter().map(convert).collect(),
        serde_json::Value::Object(members) => {
            Value::from_pairs(members.into_iter().map(|(name, inner)| (name, convert(inner))))
        }
        json => return Value::from(Serde(json)),
    };
    // The list of instances has depth 0.
    let is_instance = depth == 1;
    Optional::wrap(converted, is_instance.then_some("node"))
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

impl Folder {
    fn convert(json: serde_json::Value, prefix: &str, misses: &Misses) -> Value {
        let serde_json::Value::Object(members) = json else {
            return Value::from(Serde(json));
        };
        let convert = |(name, inner): (String, _)| {
            let inner = Self::convert(inner, &format!("{prefix}{name}/"), misses);
            (name, inner)
        };
        let members = members.into_iter().map(convert).collect();
        Value::from_object(Self { prefix: prefix.to_owned(), members, misses: Arc::clone(misses) })
    }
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
