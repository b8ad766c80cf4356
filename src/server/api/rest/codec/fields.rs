//! Reads the fields of JSON bodies with strict types, and with errors that name the field's path. Also reads the scalar
//! parameters of POST actions, which may come in the query or the body.
//!
//! Generated clients send `null` for what they were not given, so `null` counts as absent. The exceptions are
//! `value_json` on its own, and the fields that are read with `take_null`.

use super::keys::{from_base64, validate_key};
use super::query::{
    Query, invalid_duration_error, parse_choice, parse_duration, parse_integer, round_to_millis, unknown_name_error,
};
use super::revision::{invalid_revision_or_time_error, parse_revision_or_time};
use crate::errors::problem::Problem;
use crate::json::{Items, Node, Value, parse};
use bytes::Bytes;
use std::borrow::Cow;
use std::time::Duration;
use tenure_model::KeyPattern;
use tenure_service::Point;

/// No request has nearly this many fields in one object.
const FIELDS_MAX: usize = 256;

/// Strips the byte-order mark that Windows programs put at the start of text.
pub(crate) fn strip_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}

pub(crate) fn parse_json_body(body: &[u8]) -> Result<Node<'_>, Problem> {
    parse(strip_byte_order_mark(body))
        .map_err(|error| Problem::invalid_body(format!("cannot parse the body as JSON: {error}")))
}

pub(crate) fn is_null(node: &Node<'_>) -> bool {
    matches!(node.value, Value::Null)
}

/// A JSON object whose fields are taken one by one. Any field left at the end is refused as unknown.
#[derive(Debug)]
pub(crate) struct Fields<'a> {
    /// The object's path for error messages, such as `then[0].put`. Empty for the body itself.
    object_path: String,
    remaining: Vec<(Cow<'a, str>, Node<'a>)>,
    taken: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    pub(crate) fn from_object(node: Node<'a>, place: impl Into<String>) -> Result<Self, Problem> {
        let place = place.into();
        let what = if place.is_empty() { "the body" } else { &place };
        let Value::Object(members) = node.value else {
            return Err(Problem::invalid_body(format!("{what} is {}, not an object", node.value.type_name())));
        };
        let remaining: Vec<_> = members.take(FIELDS_MAX + 1).collect();
        if remaining.len() > FIELDS_MAX {
            let problem = format!("{what} has more than {FIELDS_MAX} fields: send only those that this request takes");
            return Err(Problem::invalid_body(problem));
        }
        Ok(Self { object_path: place, remaining, taken: Vec::with_capacity(16) })
    }

    /// Parses a body that may be empty or `null`.
    pub(crate) fn from_optional_body(body: &'a [u8]) -> Result<Self, Problem> {
        let node = if body.is_empty() { None } else { Some(parse_json_body(body)?) };
        match node.filter(|node| !is_null(node)) {
            Some(node) => Self::from_object(node, ""),
            None => Ok(Self { object_path: String::new(), remaining: Vec::new(), taken: Vec::new() }),
        }
    }

    /// Returns a field's path, for error messages.
    pub(crate) fn field_path(&self, name: &str) -> String {
        if self.object_path.is_empty() { name.to_owned() } else { [&self.object_path, ".", name].concat() }
    }

    pub(crate) fn invalid_field_error(&self, name: &str, expected: &str) -> Problem {
        let path = self.field_path(name);
        Problem::invalid_body(format!("`{path}` is not {expected}")).with_string_field("parameter", &path)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.remaining.iter().map(|(name, _)| &**name)
    }

    pub(crate) fn take(&mut self, name: &'static str) -> Option<Node<'a>> {
        self.take_even_if_null(name).filter(|node| !is_null(node))
    }

    /// Drops all fields that are `null`. It is for objects whose fields are alternatives, of which only one is read.
    pub(crate) fn drop_nulls(&mut self) {
        self.remaining.retain(|(_, node)| !is_null(node));
    }

    fn take_even_if_null(&mut self, name: &'static str) -> Option<Node<'a>> {
        self.taken.push(name);
        let at = self.remaining.iter().position(|(known, _)| known == name)?;
        Some(self.remaining.swap_remove(at).1)
    }

    /// Takes a field if it is `null`, and returns whether it was.
    pub(crate) fn take_null(&mut self, name: &str) -> bool {
        let before = self.remaining.len();
        self.remaining.retain(|(known, node)| known != name || !is_null(node));
        self.remaining.len() < before
    }

    /// Fails if a field has not been taken.
    pub(crate) fn reject_unknown_fields(self) -> Result<(), Problem> {
        match self.remaining.first() {
            None => Ok(()),
            Some((name, _)) => {
                let problem = unknown_name_error(name, self.taken.iter().copied());
                Err(if self.object_path.is_empty() {
                    problem
                } else {
                    problem.with_string_field("place", &self.object_path)
                })
            }
        }
    }

    pub(crate) fn take_bool(&mut self, name: &'static str) -> Result<Option<bool>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(None),
            Some(Value::Bool(value)) => Ok(Some(value)),
            Some(_) => Err(self.invalid_field_error(name, "a boolean")),
        }
    }

    pub(crate) fn take_int(&mut self, name: &'static str) -> Result<Option<i64>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(None),
            Some(Value::Number(text)) => {
                parse_integer(text).map(Some).ok_or_else(|| self.invalid_field_error(name, "a 64-bit integer"))
            }
            Some(_) => Err(self.invalid_field_error(name, "a 64-bit integer")),
        }
    }

    pub(crate) fn take_string(&mut self, name: &'static str) -> Result<Option<Cow<'a, str>>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(self.invalid_field_error(name, "a string")),
        }
    }

    pub(crate) fn take_array(&mut self, name: &'static str) -> Result<Items<'a>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(Items::default()),
            Some(Value::Array(items)) => Ok(items),
            Some(_) => Err(self.invalid_field_error(name, "an array")),
        }
    }

    pub(crate) fn take_exclude_patterns(&mut self) -> Result<Vec<KeyPattern>, Problem> {
        // Every key is matched against every pattern.
        const PATTERNS_MAX: usize = 256;
        let nodes = self.take_array("exclude")?;
        if nodes.clone().count() > PATTERNS_MAX {
            return Err(self.invalid_field_error("exclude", &format!("a list of at most {PATTERNS_MAX} patterns")));
        }
        let parse = |node: Node<'_>| match node.value {
            Value::String(text) => {
                KeyPattern::parse(text.as_bytes()).map_err(|why| Problem::invalid_parameter("exclude", why))
            }
            _ => Err(self.invalid_field_error("exclude", "a list of strings")),
        };
        nodes.map(parse).collect()
    }

    pub(crate) fn take_duration(&mut self, name: &'static str) -> Result<Option<Duration>, Problem> {
        let duration = match self.take(name).map(|node| node.value) {
            None => return Ok(None),
            Some(Value::String(text)) => parse_duration(&text),
            Some(Value::Number(text)) => parse_integer(text)
                .map(Duration::from_secs)
                .or_else(|| round_to_millis(text.parse::<f64>().ok()? * 1000.0)),
            Some(_) => None,
        };
        duration.map(Some).ok_or_else(|| invalid_duration_error(&self.field_path(name)))
    }

    /// Reads bytes given as text under `name` or as base64 under `base64_name`, but not both.
    pub(crate) fn take_bytes(
        &mut self,
        name: &'static str,
        base64_name: &'static str,
    ) -> Result<Option<Bytes>, Problem> {
        let encoded = self.take_string(base64_name)?;
        match (self.take_string(name)?, encoded) {
            (Some(_), Some(_)) => {
                Err(self.invalid_field_error(name, &format!("allowed together with `{base64_name}`")))
            }
            (Some(text), None) => Ok(Some(Bytes::from(text.into_owned().into_bytes()))),
            (None, Some(encoded)) => {
                let bytes = from_base64(&encoded).ok_or_else(|| self.invalid_field_error(base64_name, "base64"))?;
                Ok(Some(bytes.into()))
            }
            (None, None) => Ok(None),
        }
    }

    /// Reads `key` or `key_base64`, and refuses a key that is empty or too long.
    pub(crate) fn take_key(&mut self) -> Result<Option<Bytes>, Problem> {
        self.take_bytes("key", "key_base64")?.map(validate_key).transpose()
    }

    /// etcd's API stores longer keys than REST does. They can still be read, deleted and imported.
    pub(crate) fn take_key_of_any_length(&mut self) -> Result<Option<Bytes>, Problem> {
        match self.take_bytes("key", "key_base64")? {
            Some(key) if key.is_empty() => Err(tenure_model::Rejection::EmptyKey.into()),
            key => Ok(key),
        }
    }

    pub(crate) fn require_key(&mut self) -> Result<Bytes, Problem> {
        validate_key(self.require_key_of_any_length()?)
    }

    pub(crate) fn require_key_of_any_length(&mut self) -> Result<Bytes, Problem> {
        match self.take_key_of_any_length()? {
            Some(key) => Ok(key),
            None => {
                let path = self.field_path("key");
                Err(Problem::invalid_body(format!("`{path}` (or `{path}_base64`) is missing"))
                    .with_string_field("parameter", &path))
            }
        }
    }

    /// Reads `value`, `value_base64` or `value_json`.
    pub(crate) fn take_value(&mut self) -> Result<Option<RequestValue>, Problem> {
        let json = self.take_even_if_null("value_json");
        match (self.take_bytes("value", "value_base64")?, json) {
            (Some(_), Some(json)) if !is_null(&json) => {
                Err(self.invalid_field_error("value_json", "allowed together with `value` or `value_base64`"))
            }
            (Some(value), _) => Ok(Some(RequestValue { value, is_json: false })),
            // Keep the original bytes, so that nothing is rounded, reordered or escaped differently.
            (None, Some(node)) => Ok(Some(RequestValue { value: Bytes::copy_from_slice(node.raw), is_json: true })),
            (None, None) => Ok(None),
        }
    }
}

#[derive(Debug)]
pub(crate) struct RequestValue {
    pub value: Bytes,
    /// The value was given as `value_json`.
    pub(crate) is_json: bool,
}

/// The scalar parameters of a POST action, from the query or the JSON body. A parameter given in both must have the
/// same value, unless one of the two is its default.
#[derive(Debug)]
pub(crate) struct QueryOrBodyParams<'q, 'a> {
    query: &'q Query,
    fields: Fields<'a>,
}

impl<'q, 'a> QueryOrBodyParams<'q, 'a> {
    /// Parses the body. An empty body has no fields.
    pub(crate) fn new(query: &'q Query, body: &'a [u8]) -> Result<Self, Problem> {
        Ok(Self { query, fields: Fields::from_optional_body(body)? })
    }

    /// A list can only be in the body.
    pub(crate) fn take_exclude_patterns(&mut self) -> Result<Vec<KeyPattern>, Problem> {
        self.fields.take_exclude_patterns()
    }

    /// Marks a body field as known without reading it, because it is read elsewhere.
    pub(crate) fn ignore_field(&mut self, name: &'static str) {
        self.fields.take(name);
    }

    pub(crate) fn take_int(&mut self, name: &'static str) -> Result<Option<i64>, Problem> {
        merge_query_and_body_value(name, self.query.get_int(name)?, self.fields.take_int(name)?)
    }

    pub(crate) fn take_non_negative_int(&mut self, name: &'static str) -> Result<Option<i64>, Problem> {
        match self.take_int(name)? {
            Some(negative) if negative < 0 => {
                Err(Problem::invalid_parameter(name, format!("`{name}` must not be negative")))
            }
            value => Ok(value),
        }
    }

    /// Reads bytes given as text, or in the body as base64 under `base64_name`.
    pub(crate) fn take_bytes(
        &mut self,
        name: &'static str,
        base64_name: &'static str,
    ) -> Result<Option<Bytes>, Problem> {
        let query = self.query.get_bytes(name).map(Bytes::copy_from_slice);
        merge_query_and_body_value(name, query, self.fields.take_bytes(name, base64_name)?)
    }

    /// Reads a revision or a time. In the body, a revision may also be a JSON number.
    pub(crate) fn take_revision_or_time(&mut self, name: &'static str) -> Result<Option<Point>, Problem> {
        let wrong = || invalid_revision_or_time_error(name);
        let body = match self.fields.take(name).map(|node| node.value) {
            None => None,
            Some(Value::String(text)) => Some(parse_revision_or_time(&text).ok_or_else(wrong)?),
            Some(Value::Number(text)) => Some(
                parse_integer::<i64>(text)
                    .and_then(|number| parse_revision_or_time(&number.to_string()))
                    .ok_or_else(wrong)?,
            ),
            Some(_) => return Err(wrong()),
        };
        merge_query_and_body_value(name, self.query.get_revision_or_time(name)?, body)
    }

    pub(crate) fn take_duration(&mut self, name: &'static str) -> Result<Option<Duration>, Problem> {
        merge_query_and_body_value(name, self.query.get_duration(name)?, self.fields.take_duration(name)?)
    }

    pub(crate) fn take_string(&mut self, name: &'static str) -> Result<Option<String>, Problem> {
        merge_query_and_body_value(
            name,
            self.query.get_string(name)?.map(str::to_owned),
            self.fields.take_string(name)?.map(Cow::into_owned),
        )
    }

    /// Reads one of `choices`. The first is the default.
    pub(crate) fn take_choice<T: Copy>(&mut self, name: &'static str, choices: &[(&str, T)]) -> Result<T, Problem> {
        let (body, default) = (self.fields.take_string(name)?, choices.first().map_or("", |(text, _)| text));
        parse_choice(name, merge_with_default(name, self.query.get_string(name)?, body.as_deref(), default)?, choices)
    }

    /// Reads a boolean that defaults to false.
    pub(crate) fn take_flag(&mut self, name: &'static str) -> Result<bool, Problem> {
        self.take_flag_or(name, false)
    }

    pub(crate) fn take_flag_or(&mut self, name: &'static str, default: bool) -> Result<bool, Problem> {
        merge_with_default(name, self.query.get_optional_flag(name)?, self.fields.take_bool(name)?, default)
    }

    pub(crate) fn take_optional_flag(&mut self, name: &'static str) -> Result<Option<bool>, Problem> {
        merge_query_and_body_value(name, self.query.get_optional_flag(name)?, self.fields.take_bool(name)?)
    }

    pub(crate) fn take_int_or(&mut self, name: &'static str, default: i64) -> Result<i64, Problem> {
        merge_with_default(name, self.query.get_int(name)?, self.fields.take_int(name)?, default)
    }

    pub(crate) fn reject_unknown_fields(self) -> Result<(), Problem> {
        self.fields.reject_unknown_fields()
    }
}

/// A default counts as not given, because generated clients spell it out in one place while you set the other.
fn merge_with_default<T: PartialEq>(name: &str, query: Option<T>, body: Option<T>, default: T) -> Result<T, Problem> {
    let (query, body) = (query.filter(|value| *value != default), body.filter(|value| *value != default));
    Ok(merge_query_and_body_value(name, query, body)?.unwrap_or(default))
}

fn merge_query_and_body_value<T: PartialEq>(
    name: &str,
    query: Option<T>,
    body: Option<T>,
) -> Result<Option<T>, Problem> {
    match (query, body) {
        (Some(query), Some(body)) if query != body => {
            Err(Problem::invalid_parameter(name, format!("`{name}` differs between the query and the body")))
        }
        (query, body) => Ok(query.or(body)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::query::AllowedParams;
    use super::*;
    use crate::errors::problem::ProblemContext;

    fn parse_fields(text: &str) -> Fields<'_> {
        Fields::from_object(parse(text.as_bytes()).unwrap(), "then[0].put").unwrap()
    }

    fn problem_to_json(problem: Problem) -> String {
        let around = ProblemContext { is_write: false, revision: None, request_id: "", pretty: false };
        String::from_utf8(problem.to_json(around)).unwrap()
    }

    #[test]
    fn misspelled_field_is_rejected_with_suggestion_and_path() {
        let mut put = parse_fields(r#"{"key":"a","vlaue":"1"}"#);
        put.require_key().unwrap();
        put.take_value().unwrap();
        let problem = problem_to_json(put.reject_unknown_fields().unwrap_err());
        assert!(
            problem.contains(r#""suggestion":"value""#) && problem.contains(r#""place":"then[0].put""#),
            "{problem}"
        );
    }

    #[test]
    fn value_is_given_as_exactly_one_of_text_base64_or_json() {
        let read = |body| parse_fields(body).take_value().unwrap().map(|given| (given.value, given.is_json));
        assert_eq!(read(r#"{"value":"\u00e4"}"#), Some((Bytes::from("ä"), false)));
        assert_eq!(read(r#"{"value_base64":"/wA="}"#), Some((Bytes::from_static(b"\xff\0"), false)));
        assert_eq!(read(r#"{"value_base64":"/wA"}"#), Some((Bytes::from_static(b"\xff\0"), false)));
        let json = r#"{"value_json":{"b": 1.0, "a":12345678901234567890}}"#;
        assert_eq!(read(json), Some((Bytes::from(r#"{"b": 1.0, "a":12345678901234567890}"#), true)));
        assert_eq!(read("{}"), None);
        for both in
            [r#"{"value":"a","value_base64":"YQ=="}"#, r#"{"value":"a","value_json":1}"#, r#"{"value_base64":"?"}"#]
        {
            assert!(parse_fields(both).take_value().is_err(), "{both}");
        }
    }

    #[test]
    fn type_errors_name_the_field_path() {
        let problem = problem_to_json(parse_fields(r#"{"by":"1"}"#).take_int("by").unwrap_err());
        assert!(problem.contains("`then[0].put.by` is not a 64-bit integer"), "{problem}");
        for wrong in [r#"{"by":1.5}"#, r#"{"by":9223372036854775808}"#] {
            assert!(parse_fields(wrong).take_int("by").is_err(), "{wrong}");
        }
        assert!(parse_fields(r#"{"key":""}"#).require_key().is_err());
        assert!(parse_fields(r#"{}"#).require_key().is_err());
    }

    #[test]
    fn null_counts_as_absent_except_for_value_json_alone() {
        let mut put = parse_fields(r#"{"by":null,"value":"1","value_base64":null,"value_json":null}"#);
        assert_eq!(put.take_int("by").unwrap(), None);
        assert_eq!(put.take_value().unwrap().unwrap().value, "1");
        put.reject_unknown_fields().unwrap();
        assert_eq!(parse_fields(r#"{"value":null,"value_json":null}"#).take_value().unwrap().unwrap().value, "null");
        assert!(parse_fields(r#"{"vlaue":null}"#).reject_unknown_fields().is_err());
        Fields::from_optional_body(b"null").unwrap().reject_unknown_fields().unwrap();
    }

    #[test]
    fn default_in_one_place_yields_to_a_value_in_the_other() {
        let query = Query::parse(
            Some("add=1&cost=3&dry_run=False"),
            &AllowedParams { allowed: &[&["add", "cost", "dry_run"]] },
        );
        let (query, body) = (query.unwrap(), br#"{"add":3,"cost":1,"dry_run":true}"#);
        let mut scalars = QueryOrBodyParams::new(&query, body).unwrap();
        assert_eq!((scalars.take_int_or("add", 1).unwrap(), scalars.take_int_or("cost", 1).unwrap()), (3, 3));
        assert!(scalars.take_flag("dry_run").unwrap());
        assert!(QueryOrBodyParams::new(&query, br#"{"cost":2}"#).unwrap().take_int_or("cost", 1).is_err());
    }

    #[test]
    fn parameter_in_both_query_and_body_must_match() {
        let names = AllowedParams { allowed: &[&["add", "for", "on_limit"]] };
        let query = Query::parse(Some("add=5&for=1m"), &names).unwrap();
        let mut scalars = QueryOrBodyParams::new(&query, br#"{"add":5,"for":60,"on_limit":"clamp"}"#).unwrap();
        assert_eq!(scalars.take_int("add").unwrap(), Some(5));
        assert_eq!(scalars.take_duration("for").unwrap(), Some(Duration::from_secs(60)));
        assert_eq!(scalars.take_choice("on_limit", &[("fail", 0), ("clamp", 1)]).unwrap(), 1);
        scalars.reject_unknown_fields().unwrap();
        let mut scalars = QueryOrBodyParams::new(&query, br#"{"add":6}"#).unwrap();
        assert!(problem_to_json(scalars.take_int("add").unwrap_err()).contains(r#""parameter":"add""#));
        assert!(QueryOrBodyParams::new(&query, b"[]").is_err());
        assert!(QueryOrBodyParams::new(&query, b"").is_ok());
    }
}
