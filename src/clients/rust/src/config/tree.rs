//! Deserializes keys such as `db/host` into nested types. The type decides whether a value is text or JSON.
//!
//! Invariant: an error names the key but never shows its value, which may be a secret.

use super::Values;
use super::value::Reading;
use serde::de::value::{MapAccessDeserializer, MapDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error as _, IntoDeserializer, Visitor};
use serde_json::Value;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::vec;

/// Deeper keys keep their remaining slashes, so that no key can overflow the stack.
const DEPTH_MAX: usize = 32;

/// Returns the value, or a message that continues the prefix.
pub(super) fn deserialize<T: DeserializeOwned>(values: &Values) -> Result<T, String> {
    let readings: Vec<_> = values.iter().map(|(key, stored)| (key, stored.read())).collect();
    let mut root = Node::default();
    for (key, value) in &readings {
        root.insert(key, Leaf { key, value }, DEPTH_MAX);
    }
    loop {
        let has_joined_names = &Cell::new(false);
        match T::deserialize(Reader { item: root.to_item(), map: None, has_joined_names }) {
            Ok(value) => return Ok(value),
            Err(_) if has_joined_names.get() => {}
            Err(Error::InKey(message)) => return Err(message),
            Err(Error::Other(message)) => return Err(format!(": {message}")),
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum Error {
    /// The message begins with the key.
    #[error("{0}")]
    InKey(String),
    #[error("{0}")]
    Other(String),
}

impl serde::de::Error for Error {
    fn custom<T: std::fmt::Display>(message: T) -> Self {
        Self::Other(message.to_string())
    }
}

/// A key, a folder of keys, or both. If it is both, the folder counts.
#[derive(Default)]
struct Node<'a> {
    leaf: Option<Leaf<'a>>,
    children: BTreeMap<&'a str, Node<'a>>,
    /// All keys below it, by the rest of their names.
    descendants: Vec<(&'a str, Leaf<'a>)>,
    /// Whether it has turned out to be a map of single values, whose names keep their slashes.
    is_flat: Cell<bool>,
}

#[derive(Clone, Copy)]
struct Leaf<'a> {
    key: &'a str,
    value: &'a Reading,
}

impl Leaf<'_> {
    fn read<T>(self, value: Value, read: impl FnOnce(Value) -> serde_json::Result<T>) -> Result<T, Error> {
        read(value).map_err(|error| {
            let message = error.to_string();
            let expected = message.rsplit_once(", expected ").map(|(_, expected)| format!(": expected {expected}"));
            Error::InKey(format!("{} does not fit its field{}", self.key, expected.unwrap_or_default()))
        })
    }
}

impl<'a> Node<'a> {
    fn insert(&mut self, rest: &'a str, leaf: Leaf<'a>, depth_left: usize) {
        let trimmed = rest.trim_start_matches('/');
        if trimmed.is_empty() {
            return self.leaf = Some(leaf);
        }
        self.descendants.push((rest, leaf));
        let (name, after) = trimmed.split_once('/').filter(|_| depth_left > 1).unwrap_or((trimmed, ""));
        self.children.entry(name).or_default().insert(after, leaf, depth_left - 1);
    }

    fn to_item(&'a self) -> Item<'a> {
        self.leaf.filter(|_| self.children.is_empty()).map_or(Item::Folder(self), Item::Key)
    }
}

#[derive(Clone, Copy)]
enum Item<'a> {
    Key(Leaf<'a>),
    Folder(&'a Node<'a>),
}

#[derive(Clone, Copy)]
struct Reader<'a> {
    item: Item<'a>,
    /// The folder above, if it is read as a map.
    map: Option<&'a Node<'a>>,
    has_joined_names: &'a Cell<bool>,
}

impl<'a> Reader<'a> {
    fn read_folder<'de>(
        self,
        node: &'a Node<'a>,
        is_map: bool,
    ) -> MapDeserializer<'de, vec::IntoIter<(&'a str, Self)>, Error> {
        let below = |item| Self { item, map: is_map.then_some(node), ..self };
        let entries: Vec<_> = if node.is_flat.get() {
            node.descendants.iter().map(|(name, leaf)| (*name, below(Item::Key(*leaf)))).collect()
        } else {
            node.children.iter().map(|(name, child)| (*name, below(child.to_item()))).collect()
        };
        MapDeserializer::new(entries.into_iter())
    }

    /// Reads a field that cannot be a folder. If a map has one there, that is a name such as `example.org/team`.
    fn read_single<'de, V: Visitor<'de>>(self, to_json: fn(&Reading) -> Value, visitor: V) -> Result<V::Value, Error> {
        match (self.item, self.map) {
            (Item::Key(leaf), _) => leaf.read(to_json(leaf.value), |json| json.deserialize_any(visitor)),
            (Item::Folder(_), Some(map)) if !map.is_flat.replace(true) => {
                self.has_joined_names.set(true);
                Err(Error::custom("a name has a slash"))
            }
            (Item::Folder(_), _) => self.deserialize_any(visitor),
        }
    }
}

impl<'de> IntoDeserializer<'de, Error> for Reader<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! read_single {
    ($to_json:expr => $($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.read_single($to_json, visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.item {
            Item::Key(leaf) if leaf.value.prefers_text => self.deserialize_str(visitor),
            Item::Key(_) => self.deserialize_seq(visitor),
            Item::Folder(node) => self.read_folder(node, false).deserialize_any(visitor),
        }
    }

    read_single!(|value| value.text.as_str().into() => deserialize_str deserialize_string deserialize_char);
    read_single!(|value| value.json.clone() => deserialize_bool deserialize_f32 deserialize_f64 deserialize_seq
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_unit);

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.item {
            Item::Key(_) => self.deserialize_seq(visitor),
            Item::Folder(node) => self.read_folder(node, true).deserialize_any(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.item {
            Item::Key(_) => self.deserialize_seq(visitor),
            Item::Folder(_) => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.item {
            Item::Key(leaf) if leaf.value.is_null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.item {
            Item::Key(leaf) => {
                let Reading { text, json, .. } = leaf.value;
                let json = if variants.contains(&text.as_str()) { text.as_str().into() } else { json.clone() };
                leaf.read(json, |json| json.deserialize_enum(name, variants, visitor))
            }
            Item::Folder(node) => visitor.visit_enum(MapAccessDeserializer::new(self.read_folder(node, false))),
        }
    }

    serde::forward_to_deserialize_any! { bytes byte_buf unit_struct identifier ignored_any }
}

#[cfg(test)]
mod tests {
    use super::super::value::Stored;
    use super::*;
    use serde::Deserialize;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Settings {
        version: String,
        db: Database,
        mode: Option<Mode>,
        #[serde(default)]
        hosts: Vec<String>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Database {
        port: u16,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Mode {
        Fast,
    }

    fn read(values: &[(&str, &str)]) -> Result<Settings, String> {
        deserialize(&values.iter().map(|(key, text)| store(key, text, None)).collect())
    }

    fn store(key: &str, text: &str, content_type: Option<&str>) -> (String, Stored) {
        (key.to_owned(), Stored { text: text.to_owned(), content_type: content_type.map(str::to_owned) })
    }

    #[test]
    fn the_type_overrides_a_hint_and_keeps_slashes_in_names() {
        #[derive(Debug, PartialEq)]
        struct Hinted(u16, u16, String, Option<String>);
        let (yaml, string) = (Some("application/yaml"), Some("text/plain; type=string"));
        let read_one = |text, content_type| Values::from([store("", text, content_type)]);
        let found = Hinted(
            deserialize(&read_one("8080", string)).unwrap(),
            deserialize(&read_one("0755", yaml)).unwrap(),
            deserialize(&read_one("True", yaml)).unwrap(),
            deserialize(&read_one("", yaml)).unwrap(),
        );
        assert_eq!(found, Hinted(8080, 493, "True".to_owned(), None));
        let labels = Values::from([store("a", "1", None), store("example.org/team", "2", None)]);
        let labels: BTreeMap<String, u8> = deserialize(&labels).unwrap();
        assert_eq!(labels, [("a".to_owned(), 1), ("example.org/team".to_owned(), 2)].into());
    }

    #[test]
    fn the_type_decides_whether_a_value_is_text_or_json() {
        let wanted = Settings {
            version: "1.10".to_owned(),
            db: Database { port: 5432 },
            mode: Some(Mode::Fast),
            hosts: vec!["a".to_owned()],
        };
        for db in [("db/port", "5432\n"), ("db", r#"{"port":5432}"#)] {
            let deep = "x/".repeat(2_000);
            let values = [("version", "1.10"), db, ("mode", "fast"), ("hosts", r#"["a"]"#), (deep.as_str(), "{")];
            assert_eq!(read(&values).as_ref(), Ok(&wanted));
        }
    }

    #[test]
    fn errors_name_the_key_but_not_its_value() {
        let error = read(&[("version", ""), ("db/port", "canary")]).unwrap_err();
        assert_eq!(error, "db/port does not fit its field: expected u16");
        assert_eq!(read(&[("version", "")]).unwrap_err(), ": missing field `db`");
    }
}
