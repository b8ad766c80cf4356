//! Parses requests in protobuf's JSON mapping as etcd's gateway does. It accepts both base64 alphabets, padded or not,
//! and both names of a field, and it ignores unknown fields. Input that two parsers could read differently is refused.

use bytes::Bytes;
use prost::Message;
use prost_reflect::{DeserializeOptions, DynamicMessage, Kind, MessageDescriptor};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};
use std::collections::BTreeSet;
use std::fmt;

/// A JSON value that has no duplicate fields.
#[derive(Debug)]
pub(super) struct Given(pub(super) Value);

impl<'de> Deserialize<'de> for Given {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(Reading)
    }
}

struct Reading;

impl<'de> Visitor<'de> for Reading {
    type Value = Given;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Given, E> {
        Ok(Given(Value::Null))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Given, E> {
        Ok(Given(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Given, E> {
        Ok(Given(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Given, E> {
        Ok(Given(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Given, E> {
        Ok(Given(Number::from_f64(value).map_or(Value::Null, Value::Number)))
    }

    fn visit_str<E>(self, value: &str) -> Result<Given, E> {
        Ok(Given(value.into()))
    }

    fn visit_string<E>(self, value: String) -> Result<Given, E> {
        Ok(Given(value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Given, A::Error> {
        let mut items = Vec::new();
        while let Some(Given(item)) = list.next_element()? {
            items.push(item);
        }
        Ok(Given(items.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Given, A::Error> {
        let mut members = Map::new();
        while let Some((name, Given(value))) = object.next_entry::<String, Given>()? {
            if members.contains_key(&name) {
                return Err(A::Error::custom(format_args!("duplicate field {name:?}")));
            }
            members.insert(name, value);
        }
        Ok(Given(members.into()))
    }
}

/// Encodes a JSON value as a protobuf message.
pub(super) fn to_message(descriptor: &MessageDescriptor, value: Value) -> Result<Bytes, String> {
    if !value.is_object() {
        return Err("expected a JSON object".to_owned());
    }
    each_once(descriptor, &value)?;
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let message = DynamicMessage::deserialize_with_options(descriptor.clone(), value, &options)
        .map_err(|error| error.to_string())?;
    Ok(message.encode_to_vec().into())
}

/// Refuses a field that is given under both of its names, and two fields of the same `oneof`.
fn each_once(descriptor: &MessageDescriptor, value: &Value) -> Result<(), String> {
    let Value::Object(members) = value else { return Ok(()) };
    let mut given = BTreeSet::new();
    for (name, value) in members {
        let field = descriptor.get_field_by_name(name).or_else(|| descriptor.get_field_by_json_name(name));
        let Some(field) = field.filter(|_| !value.is_null()) else { continue };
        let place = field.containing_oneof().map_or_else(|| field.name().to_owned(), |one| one.full_name().to_owned());
        if !given.insert(place) {
            return Err(format!("duplicate field {name:?}: it is given by another name, or one that excludes it is"));
        }
        if let Kind::Message(inner) = field.kind() {
            match value {
                Value::Array(items) => items.iter().try_for_each(|item| each_once(&inner, item))?,
                one => each_once(&inner, one)?,
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::json::to_json;
    use super::super::pb;
    use super::*;
    use prost_reflect::DescriptorPool;
    use serde_json::json;

    fn there_and_back(name: &str, text: &str) -> Result<String, String> {
        let descriptor = DescriptorPool::decode(pb::DESCRIPTORS).unwrap().get_message_by_name(name).unwrap();
        let mut json = Vec::new();
        let Given(value) = serde_json::from_str(text).map_err(|error| error.to_string())?;
        to_json(&descriptor, to_message(&descriptor, value)?.into(), &mut json)?;
        Ok(String::from_utf8(json).unwrap())
    }

    #[test]
    fn integers_are_text_zeros_are_left_out_and_names_are_the_protos() {
        let value = json!({"key": "Zm9v", "rangeEnd": "", "limit": 5, "revision": "9007199254740993",
            "sort_order": "DESCEND", "sort_target": 3, "keys_only": false, "unknown": [1, -2, 0.5, null, "x"]});
        let expected =
            r#"{"key":"Zm9v","limit":"5","revision":"9007199254740993","sort_order":"DESCEND","sort_target":"MOD"}"#;
        assert_eq!(there_and_back("etcdserverpb.RangeRequest", &value.to_string()).unwrap(), expected);
    }

    #[test]
    fn an_enumeration_out_of_range_is_kept_for_the_conversion_to_refuse() {
        let read = there_and_back("etcdserverpb.RangeRequest", r#"{"sort_target": 7}"#).unwrap();
        assert_eq!(read, r#"{"sort_target":7}"#);
    }

    #[test]
    fn either_alphabet_of_base64_padded_or_not() {
        for (text, expected) in
            [("+/8=", "+/8="), ("-_8=", "+/8="), ("-_8", "+/8="), ("+/8", "+/8="), ("Zg", "Zg=="), ("", "")]
        {
            let read = there_and_back("etcdserverpb.PutRequest", &json!({"key": text}).to_string()).unwrap();
            let expected = if expected.is_empty() { "{}".to_owned() } else { json!({"key": expected}).to_string() };
            assert_eq!(read, expected, "{text}");
        }
        for bad in ["Z", "Z g=", "Zg*=", "\u{e4}"] {
            assert!(there_and_back("etcdserverpb.PutRequest", &json!({"key": bad}).to_string()).is_err(), "{bad}");
        }
    }

    #[test]
    fn nothing_is_given_twice() {
        for (name, twice) in [
            ("etcdserverpb.PutRequest", r#"{"key":"Zg==","key":"Zw=="}"#),
            ("etcdserverpb.PutRequest", r#"{"unknown":{"a":1,"a":2}}"#),
            ("etcdserverpb.RangeRequest", r#"{"range_end":"Zg==","rangeEnd":"Zg=="}"#),
            ("etcdserverpb.TxnRequest", r#"{"success":[{"request_put":{"prev_kv":true,"prevKv":false}}]}"#),
            ("etcdserverpb.TxnRequest", r#"{"success":[{"request_put":{},"request_range":{}}]}"#),
        ] {
            let refusal = there_and_back(name, twice).unwrap_err();
            assert!(refusal.contains("duplicate field"), "{twice}: {refusal}");
        }
        let one = r#"{"success":[{"request_put":{"key":"Zg=="},"request_range":null}]}"#;
        assert!(there_and_back("etcdserverpb.TxnRequest", one).is_ok());
    }

    #[test]
    fn only_objects_are_messages() {
        for value in ["null", "[]", "\"a\"", "1"] {
            assert!(there_and_back("etcdserverpb.PutRequest", value).is_err(), "{value}");
        }
    }
}
