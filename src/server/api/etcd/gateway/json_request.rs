//! Parses requests in protobuf's JSON mapping as etcd's gateway does. It accepts both base64 alphabets, padded or not
//! and with or without line breaks, and both names of a field. It ignores unknown fields. Input that two parsers could
//! read differently is refused.

use bytes::Bytes;
use prost::Message;
use prost_reflect::{DeserializeOptions, DynamicMessage, Kind, MessageDescriptor};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};
use std::collections::BTreeSet;
use std::fmt;

/// A JSON value that has no duplicate fields.
#[derive(Debug)]
pub(super) struct StrictJson(pub(in crate::etcd) Value);

impl<'de> Deserialize<'de> for StrictJson {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(StrictJsonVisitor)
    }
}

struct StrictJsonVisitor;

impl<'de> Visitor<'de> for StrictJsonVisitor {
    type Value = StrictJson;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<StrictJson, E> {
        Ok(StrictJson(Value::Null))
    }

    fn visit_bool<E>(self, value: bool) -> Result<StrictJson, E> {
        Ok(StrictJson(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<StrictJson, E> {
        Ok(StrictJson(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<StrictJson, E> {
        Ok(StrictJson(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<StrictJson, E> {
        Ok(StrictJson(Number::from_f64(value).map_or(Value::Null, Value::Number)))
    }

    fn visit_str<E>(self, value: &str) -> Result<StrictJson, E> {
        Ok(StrictJson(value.into()))
    }

    fn visit_string<E>(self, value: String) -> Result<StrictJson, E> {
        Ok(StrictJson(value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<StrictJson, A::Error> {
        let mut items = Vec::new();
        while let Some(StrictJson(item)) = list.next_element()? {
            items.push(item);
        }
        Ok(StrictJson(items.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<StrictJson, A::Error> {
        let mut members = Map::new();
        while let Some((name, StrictJson(value))) = object.next_entry::<String, StrictJson>()? {
            if members.contains_key(&name) {
                return Err(A::Error::custom(format_args!("duplicate field {name:?}")));
            }
            members.insert(name, value);
        }
        Ok(StrictJson(members.into()))
    }
}

/// Encodes a JSON value as a protobuf message.
pub(super) fn json_to_protobuf(descriptor: &MessageDescriptor, mut value: Value) -> Result<Bytes, String> {
    if !value.is_object() {
        return Err("expected a JSON object".to_owned());
    }
    normalize_message(descriptor, &mut value)?;
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let message = DynamicMessage::deserialize_with_options(descriptor.clone(), value, &options)
        .map_err(|error| error.to_string())?;
    Ok(message.encode_to_vec().into())
}

/// Normalizes every known field. Refuses a field that is given under both of its names, and two fields of one `oneof`.
fn normalize_message(descriptor: &MessageDescriptor, value: &mut Value) -> Result<(), String> {
    let Value::Object(members) = value else { return Ok(()) };
    let mut given = BTreeSet::new();
    for (name, value) in members {
        let field = descriptor.get_field_by_name(name).or_else(|| descriptor.get_field_by_json_name(name));
        let Some(field) = field.filter(|_| !value.is_null()) else { continue };
        let place = field.containing_oneof().map_or_else(|| field.name().to_owned(), |one| one.full_name().to_owned());
        if !given.insert(place) {
            return Err(format!(
                "duplicate field {name:?}: it is already set under another name, or a mutually exclusive field is set"
            ));
        }
        normalize_field(&field.kind(), value)?;
    }
    Ok(())
}

/// Removes line breaks from base64. The `base64` command wraps its output, and Go's decoder skips the breaks.
fn normalize_field(kind: &Kind, value: &mut Value) -> Result<(), String> {
    match (kind, value) {
        (_, Value::Array(items)) => items.iter_mut().try_for_each(|item| normalize_field(kind, item))?,
        (Kind::Message(descriptor), message) => normalize_message(descriptor, message)?,
        (Kind::Bytes, Value::String(text)) if text.contains('\n') || text.contains('\r') => {
            text.retain(|c| !matches!(c, '\n' | '\r'));
        }
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::gateway::json_response::protobuf_to_json;
    use crate::etcd::pb;
    use prost_reflect::DescriptorPool;
    use serde_json::json;

    fn round_trip_json(name: &str, text: &str) -> Result<String, String> {
        let descriptor = DescriptorPool::decode(pb::DESCRIPTORS).unwrap().get_message_by_name(name).unwrap();
        let mut json = Vec::new();
        let StrictJson(value) = serde_json::from_str(text).map_err(|error| error.to_string())?;
        protobuf_to_json(&descriptor, json_to_protobuf(&descriptor, value)?.into(), &mut json)?;
        Ok(String::from_utf8(json).unwrap())
    }

    #[test]
    fn json_has_string_integers_proto_names_and_no_defaults() {
        let value = json!({"key": "Zm9v", "rangeEnd": "", "limit": 5, "revision": "9007199254740993",
            "sort_order": "DESCEND", "sort_target": 3, "keys_only": false, "unknown": [1, -2, 0.5, null, "x"]});
        let expected =
            r#"{"key":"Zm9v","limit":"5","revision":"9007199254740993","sort_order":"DESCEND","sort_target":"MOD"}"#;
        assert_eq!(round_trip_json("etcdserverpb.RangeRequest", &value.to_string()).unwrap(), expected);
    }

    #[test]
    fn out_of_range_enum_value_is_preserved() {
        let read = round_trip_json("etcdserverpb.RangeRequest", r#"{"sort_target": 7}"#).unwrap();
        assert_eq!(read, r#"{"sort_target":7}"#);
    }

    #[test]
    fn both_base64_alphabets_are_accepted_padded_or_not() {
        for (text, expected) in
            [("+/8=", "+/8="), ("-_8=", "+/8="), ("-_8", "+/8="), ("+/8", "+/8="), ("Zg", "Zg=="), ("", "")]
        {
            let read = round_trip_json("etcdserverpb.PutRequest", &json!({"key": text}).to_string()).unwrap();
            let expected = if expected.is_empty() { "{}".to_owned() } else { json!({"key": expected}).to_string() };
            assert_eq!(read, expected, "{text}");
        }
        for bad in ["Z", "Z g=", "Zg*=", "\u{e4}"] {
            assert!(round_trip_json("etcdserverpb.PutRequest", &json!({"key": bad}).to_string()).is_err(), "{bad}");
        }
    }

    #[test]
    fn line_breaks_are_skipped_in_base64_but_kept_in_strings() {
        let nested = r#"{"success":[{"requestPut":{"key":"Zm\n9v\n","value":"Zg=\r\n="}}]}"#;
        let expected = r#"{"success":[{"request_put":{"key":"Zm9v","value":"Zg=="}}]}"#;
        assert_eq!(round_trip_json("etcdserverpb.TxnRequest", nested).unwrap(), expected);
        let login = r#"{"name":"a","password":"b\nc"}"#;
        assert_eq!(round_trip_json("etcdserverpb.AuthenticateRequest", login).unwrap(), login);
    }

    #[test]
    fn duplicate_fields_are_rejected() {
        for (name, twice) in [
            ("etcdserverpb.PutRequest", r#"{"key":"Zg==","key":"Zw=="}"#),
            ("etcdserverpb.PutRequest", r#"{"unknown":{"a":1,"a":2}}"#),
            ("etcdserverpb.RangeRequest", r#"{"range_end":"Zg==","rangeEnd":"Zg=="}"#),
            ("etcdserverpb.TxnRequest", r#"{"success":[{"request_put":{"prev_kv":true,"prevKv":false}}]}"#),
            ("etcdserverpb.TxnRequest", r#"{"success":[{"request_put":{},"request_range":{}}]}"#),
        ] {
            let refusal = round_trip_json(name, twice).unwrap_err();
            assert!(refusal.contains("duplicate field"), "{twice}: {refusal}");
        }
        let one = r#"{"success":[{"request_put":{"key":"Zg=="},"request_range":null}]}"#;
        assert!(round_trip_json("etcdserverpb.TxnRequest", one).is_ok());
    }

    #[test]
    fn non_object_json_is_rejected() {
        for value in ["null", "[]", "\"a\"", "1"] {
            assert!(round_trip_json("etcdserverpb.PutRequest", value).is_err(), "{value}");
        }
    }
}
