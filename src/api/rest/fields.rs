//! Reads the fields of JSON bodies with strict types, and with errors that name the field's path. Also reads the scalar
//! parameters of POST actions, which may come in the query or the body.

use super::keys::{checked, from_base64};
use super::query::{Query, choose, not_a_duration, parse_duration, unknown};
use super::when::{not_a_point, parse_point};
use crate::api::json::{Node, Value, parse};
use crate::api::problem::Problem;
use crate::service::Point;
use bytes::Bytes;
use std::borrow::Cow;
use std::time::Duration;

/// Strips the byte-order mark that Windows programs put at the start of text.
pub(crate) fn unmarked(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}

pub(crate) fn parse_body(body: &[u8]) -> Result<Node<'_>, Problem> {
    parse(unmarked(body)).map_err(|error| Problem::body(format!("the body is not acceptable JSON: {error}")))
}

/// A JSON object whose fields are taken one by one. Any field left at the end is refused as unknown.
#[derive(Debug)]
pub(crate) struct Fields<'a> {
    /// The object's path for error messages, such as `then[0].put`. Empty for the body itself.
    place: String,
    members: Vec<(Cow<'a, str>, Node<'a>)>,
    taken: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    pub(crate) fn of(node: Node<'a>, place: impl Into<String>) -> Result<Self, Problem> {
        let place = place.into();
        match node.value {
            Value::Object(members) => Ok(Self { place, members, taken: Vec::new() }),
            other => {
                let what = if place.is_empty() { "the body" } else { &place };
                Err(Problem::body(format!("{what} is {}, not an object", other.kind())))
            }
        }
    }

    pub(crate) fn none() -> Self {
        Self { place: String::new(), members: Vec::new(), taken: Vec::new() }
    }

    /// Returns a field's path, for error messages.
    pub(crate) fn path(&self, name: &str) -> String {
        if self.place.is_empty() { name.to_owned() } else { format!("{}.{name}", self.place) }
    }

    pub(crate) fn wrong(&self, name: &str, expected: &str) -> Problem {
        let path = self.path(name);
        Problem::body(format!("`{path}` is not {expected}")).text("parameter", &path)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.members.iter().map(|(name, _)| &**name)
    }

    pub(crate) fn take(&mut self, name: &'static str) -> Option<Node<'a>> {
        self.taken.push(name);
        let at = self.members.iter().position(|(known, _)| known == name)?;
        Some(self.members.swap_remove(at).1)
    }

    /// Takes a field if it is `null`, and returns whether it was.
    pub(crate) fn take_null(&mut self, name: &str) -> bool {
        let before = self.members.len();
        self.members.retain(|(known, node)| known != name || !matches!(node.value, Value::Null));
        self.members.len() < before
    }

    /// Fails if a field has not been taken.
    pub(crate) fn finish(self) -> Result<(), Problem> {
        match self.members.first() {
            None => Ok(()),
            Some((name, _)) => {
                let problem = unknown(name, self.taken.iter().copied());
                Err(if self.place.is_empty() { problem } else { problem.text("place", &self.place) })
            }
        }
    }

    pub(crate) fn bool(&mut self, name: &'static str) -> Result<Option<bool>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(None),
            Some(Value::Bool(value)) => Ok(Some(value)),
            Some(_) => Err(self.wrong(name, "a boolean")),
        }
    }

    pub(crate) fn int(&mut self, name: &'static str) -> Result<Option<i64>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(None),
            Some(Value::Number(text)) => text.parse().map(Some).map_err(|_| self.wrong(name, "a 64-bit integer")),
            Some(_) => Err(self.wrong(name, "a 64-bit integer")),
        }
    }

    pub(crate) fn text(&mut self, name: &'static str) -> Result<Option<Cow<'a, str>>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(self.wrong(name, "a string")),
        }
    }

    pub(crate) fn list(&mut self, name: &'static str) -> Result<Vec<Node<'a>>, Problem> {
        match self.take(name).map(|node| node.value) {
            None => Ok(Vec::new()),
            Some(Value::Array(items)) => Ok(items),
            Some(_) => Err(self.wrong(name, "an array")),
        }
    }

    pub(crate) fn duration(&mut self, name: &'static str) -> Result<Option<Duration>, Problem> {
        let place = self.path(name);
        let duration = match self.take(name).map(|node| node.value) {
            None => return Ok(None),
            Some(Value::String(text)) => parse_duration(&text),
            Some(Value::Number(text)) => text.parse().ok().map(Duration::from_secs),
            Some(_) => None,
        };
        duration.map(Some).ok_or_else(|| not_a_duration(&place))
    }

    /// Reads bytes given as text under `name` or as base64 under `base64_name`, but not both.
    pub(crate) fn bytes(&mut self, name: &'static str, base64_name: &'static str) -> Result<Option<Bytes>, Problem> {
        let encoded = self.text(base64_name)?;
        match (self.text(name)?, encoded) {
            (Some(_), Some(_)) => Err(self.wrong(name, &format!("possible together with `{base64_name}`"))),
            (Some(text), None) => Ok(Some(Bytes::from(text.into_owned().into_bytes()))),
            (None, Some(encoded)) => {
                let bytes = from_base64(&encoded).ok_or_else(|| self.wrong(base64_name, "base64"))?;
                Ok(Some(bytes.into()))
            }
            (None, None) => Ok(None),
        }
    }

    /// Reads `key` or `key_base64`, and refuses a key that is empty or too long.
    pub(crate) fn key(&mut self) -> Result<Option<Bytes>, Problem> {
        self.bytes("key", "key_base64")?.map(checked).transpose()
    }

    pub(crate) fn require_key(&mut self) -> Result<Bytes, Problem> {
        match self.key()? {
            Some(key) => Ok(key),
            None => {
                let path = self.path("key");
                Err(Problem::body(format!("`{path}` (or `{path}_base64`) is missing")).text("parameter", &path))
            }
        }
    }

    /// Reads `value`, `value_base64` or `value_json`.
    pub(crate) fn value(&mut self) -> Result<Option<GivenValue>, Problem> {
        let json = self.take("value_json");
        match (self.bytes("value", "value_base64")?, json) {
            (Some(_), Some(_)) => Err(self.wrong("value_json", "possible together with another form of the value")),
            (Some(value), None) => Ok(Some(GivenValue { value, is_json: false })),
            // Keep the original bytes, so that nothing is rounded, reordered or escaped differently.
            (None, Some(node)) => Ok(Some(GivenValue { value: Bytes::copy_from_slice(node.raw), is_json: true })),
            (None, None) => Ok(None),
        }
    }
}

#[derive(Debug)]
pub(crate) struct GivenValue {
    pub(crate) value: Bytes,
    /// The value was given as `value_json`.
    pub(crate) is_json: bool,
}

/// The scalar parameters of a POST action, from the query or the JSON body. A parameter given in both must have the
/// same value.
#[derive(Debug)]
pub(crate) struct Scalars<'q, 'a> {
    query: &'q Query,
    fields: Fields<'a>,
}

impl<'q, 'a> Scalars<'q, 'a> {
    /// Parses the body. An empty body has no fields.
    pub(crate) fn new(query: &'q Query, body: &'a [u8]) -> Result<Self, Problem> {
        let fields = if body.is_empty() { Fields::none() } else { Fields::of(parse_body(body)?, "")? };
        Ok(Self { query, fields })
    }

    /// Marks a body field as known without reading it, because it is read elsewhere.
    pub(crate) fn skip(&mut self, name: &'static str) {
        self.fields.take(name);
    }

    pub(crate) fn int(&mut self, name: &'static str) -> Result<Option<i64>, Problem> {
        agree(name, self.query.int(name)?, self.fields.int(name)?)
    }

    pub(crate) fn revision(&mut self, name: &'static str) -> Result<Option<i64>, Problem> {
        match self.int(name)? {
            Some(negative) if negative < 0 => Err(Problem::parameter(name, format!("`{name}` is never negative"))),
            value => Ok(value),
        }
    }

    /// Reads bytes given as text, or in the body as base64 under `base64_name`.
    pub(crate) fn bytes(&mut self, name: &'static str, base64_name: &'static str) -> Result<Option<Bytes>, Problem> {
        let query = self.query.bytes(name).map(Bytes::copy_from_slice);
        agree(name, query, self.fields.bytes(name, base64_name)?)
    }

    /// Reads a revision or a time. In the body, a revision may also be a JSON number.
    pub(crate) fn point(&mut self, name: &'static str) -> Result<Option<Point>, Problem> {
        let wrong = || not_a_point(name);
        let body = match self.fields.take(name).map(|node| node.value) {
            None => None,
            Some(Value::String(text)) => Some(parse_point(&text).ok_or_else(wrong)?),
            Some(Value::Number(text)) => Some(parse_point(text).ok_or_else(wrong)?),
            Some(_) => return Err(wrong()),
        };
        agree(name, self.query.point(name)?, body)
    }

    pub(crate) fn duration(&mut self, name: &'static str) -> Result<Option<Duration>, Problem> {
        agree(name, self.query.duration(name)?, self.fields.duration(name)?)
    }

    pub(crate) fn text(&mut self, name: &'static str) -> Result<Option<String>, Problem> {
        agree(name, self.query.text(name)?.map(str::to_owned), self.fields.text(name)?.map(Cow::into_owned))
    }

    pub(crate) fn choice<T: Copy>(&mut self, name: &'static str, choices: &[(&str, T)]) -> Result<Option<T>, Problem> {
        self.text(name)?.map(|text| choose(name, &text, choices)).transpose()
    }

    /// Reads a boolean that defaults to false.
    pub(crate) fn flag(&mut self, name: &'static str) -> Result<bool, Problem> {
        Ok(self.maybe_flag(name)?.unwrap_or(false))
    }

    pub(crate) fn maybe_flag(&mut self, name: &'static str) -> Result<Option<bool>, Problem> {
        agree(name, self.query.maybe_flag(name)?, self.fields.bool(name)?)
    }

    pub(crate) fn finish(self) -> Result<(), Problem> {
        self.fields.finish()
    }
}

fn agree<T: PartialEq>(name: &str, query: Option<T>, body: Option<T>) -> Result<Option<T>, Problem> {
    match (query, body) {
        (Some(query), Some(body)) if query != body => {
            Err(Problem::parameter(name, format!("`{name}` differs between the query and the body")))
        }
        (query, body) => Ok(query.or(body)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::query::Names;
    use super::*;
    use crate::api::problem::Around;

    fn fields(text: &str) -> Fields<'_> {
        Fields::of(parse(text.as_bytes()).unwrap(), "then[0].put").unwrap()
    }

    fn text(problem: Problem) -> String {
        let around = Around { mutates: false, revision: None, request_id: "", pretty: false };
        String::from_utf8(problem.to_json(around)).unwrap()
    }

    #[test]
    fn a_misspelt_member_is_refused_with_a_suggestion_and_its_place() {
        let mut put = fields(r#"{"key":"a","vlaue":"1"}"#);
        put.require_key().unwrap();
        put.value().unwrap();
        let problem = text(put.finish().unwrap_err());
        assert!(
            problem.contains(r#""suggestion":"value""#) && problem.contains(r#""place":"then[0].put""#),
            "{problem}"
        );
    }

    #[test]
    fn values_come_in_one_of_three_forms() {
        let read = |body| fields(body).value().unwrap().map(|given| (given.value, given.is_json));
        assert_eq!(read(r#"{"value":"\u00e4"}"#), Some((Bytes::from("ä"), false)));
        assert_eq!(read(r#"{"value_base64":"/wA="}"#), Some((Bytes::from_static(b"\xff\0"), false)));
        assert_eq!(read(r#"{"value_base64":"/wA"}"#), Some((Bytes::from_static(b"\xff\0"), false)));
        let json = r#"{"value_json":{"b": 1.0, "a":12345678901234567890}}"#;
        assert_eq!(read(json), Some((Bytes::from(r#"{"b": 1.0, "a":12345678901234567890}"#), true)));
        assert_eq!(read("{}"), None);
        for both in
            [r#"{"value":"a","value_base64":"YQ=="}"#, r#"{"value":"a","value_json":1}"#, r#"{"value_base64":"?"}"#]
        {
            assert!(fields(both).value().is_err(), "{both}");
        }
    }

    #[test]
    fn wrong_types_name_their_place() {
        let problem = text(fields(r#"{"by":"1"}"#).int("by").unwrap_err());
        assert!(problem.contains("`then[0].put.by` is not a 64-bit integer"), "{problem}");
        for wrong in [r#"{"by":1.0}"#, r#"{"by":9223372036854775808}"#, r#"{"by":null}"#] {
            assert!(fields(wrong).int("by").is_err(), "{wrong}");
        }
        assert!(fields(r#"{"key":""}"#).require_key().is_err());
        assert!(fields(r#"{}"#).require_key().is_err());
    }

    #[test]
    fn scalars_by_query_and_body_must_agree() {
        let names = Names { allowed: &[&["add", "for", "on_limit"]] };
        let query = Query::parse(Some("add=5&for=1m"), &names).unwrap();
        let mut scalars = Scalars::new(&query, br#"{"add":5,"for":60,"on_limit":"clamp"}"#).unwrap();
        assert_eq!(scalars.int("add").unwrap(), Some(5));
        assert_eq!(scalars.duration("for").unwrap(), Some(Duration::from_secs(60)));
        assert_eq!(scalars.choice("on_limit", &[("fail", 0), ("clamp", 1)]).unwrap(), Some(1));
        scalars.finish().unwrap();
        let mut scalars = Scalars::new(&query, br#"{"add":6}"#).unwrap();
        assert!(text(scalars.int("add").unwrap_err()).contains(r#""parameter":"add""#));
        assert!(Scalars::new(&query, b"[]").is_err());
        assert!(Scalars::new(&query, b"").is_ok());
    }
}
