//! Deserializes keys such as `db/host` into nested types. The type decides whether a value is text or JSON.
//!
//! Invariant: an error names the key but never shows its value, which may be a secret.

use super::Values;
use serde::de::value::{Error, MapDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error as _, IntoDeserializer, Visitor};
use serde_json::Value;
use std::collections::BTreeMap;

/// Deeper keys keep their remaining slashes, so that no key can overflow the stack.
const DEPTH_MAX: usize = 32;

/// Returns the value, or a message that continues the prefix.
pub(super) fn deserialize<T: DeserializeOwned>(values: &Values) -> Result<T, String> {
    let mut root = Node::default();
    for (key, text) in values {
        let parts = key.splitn(DEPTH_MAX, '/').filter(|part| !part.is_empty());
        let node = parts.fold(&mut root, |node, part| node.children.entry(part).or_default());
        node.leaf = Some(Leaf { key, text });
    }
    T::deserialize(root).map_err(|error| {
        let message = error.to_string();
        message.strip_prefix(KEY_MARK).map_or_else(|| format!(": {message}"), str::to_owned)
    })
}

/// Starts a message that begins with a key.
const KEY_MARK: char = '\0';

/// A key, a folder of keys, or both. If it is both, the folder counts.
#[derive(Default)]
struct Node<'a> {
    leaf: Option<Leaf<'a>>,
    children: BTreeMap<&'a str, Node<'a>>,
}

#[derive(Clone, Copy)]
struct Leaf<'a> {
    key: &'a str,
    text: &'a str,
}

impl Leaf<'_> {
    /// Returns the value as JSON, or as a string if it is not JSON.
    fn to_json(self) -> Value {
        serde_json::from_str(self.text).unwrap_or_else(|_| self.text.into())
    }

    fn read<T>(self, value: Value, read: impl FnOnce(Value) -> serde_json::Result<T>) -> Result<T, Error> {
        read(value).map_err(|error| {
            let message = error.to_string();
            let expected = message.rsplit_once(", expected ").map(|(_, expected)| format!(": expected {expected}"));
            Error::custom(format!("{KEY_MARK}{} does not fit its field{}", self.key, expected.unwrap_or_default()))
        })
    }
}

impl<'a> Node<'a> {
    fn as_leaf(&self) -> Option<Leaf<'a>> {
        self.leaf.filter(|_| self.children.is_empty())
    }
}

impl<'de> IntoDeserializer<'de> for Node<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Node<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.as_leaf() {
            Some(leaf) => leaf.read(leaf.to_json(), |json| json.deserialize_any(visitor)),
            None => MapDeserializer::new(self.children.into_iter()).deserialize_any(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.as_leaf() {
            Some(leaf) => leaf.read(leaf.text.into(), |text| text.deserialize_any(visitor)),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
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
        match self.as_leaf() {
            Some(leaf) => leaf.read(leaf.to_json(), |json| json.deserialize_enum(name, variants, visitor)),
            None => visitor.visit_enum(serde::de::value::MapAccessDeserializer::new(MapDeserializer::new(
                self.children.into_iter(),
            ))),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 bytes byte_buf unit unit_struct seq tuple tuple_struct map
        struct identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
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
        deserialize(&values.iter().map(|(key, text)| ((*key).to_owned(), (*text).to_owned())).collect())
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
