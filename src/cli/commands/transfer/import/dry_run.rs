//! `import --dry-run`: compares the entries of a file with the stored ones. It must not write anything.
//!
//! The member has already checked the same lines in a dry run of its own, which reports only counts.

use crate::args::{Import, OnConflict};
use crate::client::{Entry, Method, Request, bytes_to_json_field};
use crate::commands::keys::decoded_entry::DecodedEntry;
use crate::commands::keys::write::format_key_count;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Number, Value, json};
use std::collections::BTreeMap;
use tenure_dial::files::decode_text;
use tenure_service::planner::KeyState;
use tenure_shell::exit::{CONDITION_FAILED, CliError, DENIED};
use tenure_shell::listing::format_count;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::Session;

/// Keys per read. With the largest values, the response still fits a member's default byte budget.
const KEYS_PER_READ: usize = 64;

/// A line of NDJSON, as the import API takes it.
#[derive(Deserialize)]
struct Line {
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    #[serde(default, deserialize_with = "keep_null")]
    value_json: Option<Box<RawValue>>,
    content_type: Option<String>,
    lease: Option<String>,
    ttl_ms: Option<Number>,
    secret: Option<bool>,
}

/// `"value_json": null` is a value, not a missing field.
fn keep_null<'de, D: Deserializer<'de>>(json: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(json).map(Some)
}

/// What an import would store under a key.
#[derive(Debug)]
struct NewEntry {
    /// `None` for a secret that the export has masked. The import skips it.
    value: Option<Vec<u8>>,
    content_type: Option<String>,
    lease: Option<String>,
    ttl_ms: Option<Number>,
    is_secret: bool,
}

impl NewEntry {
    /// Returns the fields in which the stored entry differs.
    fn differences(&self, stored: &Entry) -> Vec<&'static str> {
        let has_same_lease = match self.lease {
            Some(_) => self.lease == stored.lease,
            None => self.ttl_ms == stored.ttl_ms.map(Number::from),
        };
        let wanted = KeyState { value: self.value.as_deref(), ..KeyState::default() };
        let fields = [
            ("value", DecodedEntry::new(stored).to_state().has_same_value(&wanted)),
            ("content_type", self.content_type == stored.content_type),
            ("lease", has_same_lease),
        ];
        fields.into_iter().filter(|(_, is_same)| !is_same).map(|(name, _)| name).collect()
    }
}

#[derive(Deserialize)]
struct TxnResult {
    results: Vec<GetResult>,
}

#[derive(Deserialize)]
struct GetResult {
    get: Option<Entry>,
}

/// A key that would be created or changed.
struct Change<'k> {
    key: &'k [u8],
    /// Empty if the key is new.
    differences: Vec<&'static str>,
}

impl Change<'_> {
    fn kind(&self) -> &'static str {
        if self.differences.is_empty() { "created" } else { "changed" }
    }

    fn to_json(&self) -> Value {
        let (field, key) = bytes_to_json_field("key", self.key);
        json!({field: key, "change": self.kind(), "differs": self.differences})
    }
}

pub(super) async fn print_changes(
    session: &mut Session,
    mode: Mode,
    args: &Import,
    ndjson: &[u8],
) -> Result<(), CliError> {
    let prefix = args.prefix.as_ref().map_or(&b""[..], |prefix| &prefix.0);
    let entries: Vec<(Vec<u8>, NewEntry)> = parse_entries(ndjson, prefix, args.on_conflict)?.into_iter().collect();
    let (mut changes, mut unchanged, mut skipped) = (Vec::new(), 0_u64, 0_u64);
    for batch in entries.chunks(KEYS_PER_READ) {
        for ((key, entry), stored) in batch.iter().zip(read_stored(session, batch).await?) {
            match stored.get.map(|stored| entry.differences(&stored)) {
                _ if entry.value.is_none() => skipped += 1,
                Some(_) if args.on_conflict == OnConflict::Skip => skipped += 1,
                Some(differences) if differences.is_empty() && entry.is_secret && !is_marked(session, key).await? => {
                    changes.push(Change { key, differences: vec!["secret"] });
                }
                Some(differences) if differences.is_empty() => unchanged += 1,
                differences => changes.push(Change { key, differences: differences.unwrap_or_default() }),
            }
        }
    }
    let created = changes.iter().filter(|change| change.differences.is_empty()).count();
    let changed = changes.len() - created;
    if mode != Mode::Human {
        let keys: Vec<Value> = changes.iter().map(Change::to_json).collect();
        let report = json!({
            "dry_run": true, "created": created, "changed": changed, "unchanged": unchanged, "skipped": skipped,
            "keys": keys,
        });
        return if mode == Mode::Json { session.out.print_json(&report) } else { session.out.print_json_line(&report) };
    }
    let summary = if session.out.is_terminal() {
        let [created, changed, skipped] = [created as u64, changed as u64, skipped].map(format_key_count);
        let unchanged = format_count(unchanged, "key is", "keys are");
        format!("would create {created}, change {changed} and skip {skipped}; {unchanged} already up to date")
    } else {
        format!("would create {created}, change {changed}, skip {skipped}; {unchanged} unchanged")
    };
    session.out.print_line(summary)?;
    for change in &changes {
        let details = match change.differences[..] {
            [] | ["value"] => String::new(),
            _ => format!(" ({})", change.differences.join(", ")),
        };
        session.out.print_line(format!("  {:<8} {}{details}", change.kind(), escape_bytes(change.key)))?;
    }
    Ok(())
}

async fn is_marked(session: &mut Session, key: &[u8]) -> Result<bool, CliError> {
    let answer = session.send(&Request::new(Method::Get, "/v1/schemas").with("key", key)).await?;
    Ok(answer.json::<Value>()?["marked"] == true)
}

async fn read_stored(session: &mut Session, batch: &[(Vec<u8>, NewEntry)]) -> Result<Vec<GetResult>, CliError> {
    let gets: Vec<Value> = batch.iter().map(|(key, _)| json!({"get": {"key_base64": STANDARD.encode(key)}})).collect();
    let mut request = Request::new(Method::Post, "/v1/txn").with_json_body(&json!({"then": gets}));
    request.read_only = true;
    let answer = session.send(&request).await.map_err(|error| match error.exit_code() {
        DENIED => {
            error.with_hint("the import itself is allowed, but --dry-run needs permission to read the keys".to_owned())
        }
        _ => error,
    })?;
    Ok(answer.json::<TxnResult>()?.results)
}

/// Returns the entry that each key would get. NDJSON may repeat a key, which is then a conflict with its earlier line.
fn parse_entries(
    ndjson: &[u8],
    prefix: &[u8],
    on_conflict: OnConflict,
) -> Result<BTreeMap<Vec<u8>, NewEntry>, CliError> {
    let mut entries = BTreeMap::new();
    for (number, text) in (1_u64..).zip(ndjson.split(|byte| *byte == b'\n')) {
        let unreadable = || CliError::other(format!("line {number}: --dry-run cannot read this entry"));
        // Files that were concatenated may each begin with a byte-order mark.
        let text = decode_text(text).map_err(|_| unreadable())?;
        if text.trim_ascii().is_empty() {
            continue;
        }
        let (key, entry) = parse_line(text.as_bytes()).ok_or_else(unreadable)?;
        let key = [prefix, &key].concat();
        if on_conflict == OnConflict::Overwrite || !entries.contains_key(&key) {
            entries.insert(key, entry);
        } else if on_conflict == OnConflict::Fail {
            let message = format!("line {number}: {} is given twice, so the import would fail", escape_bytes(&key));
            return Err(CliError::new(CONDITION_FAILED, message));
        }
    }
    Ok(entries)
}

fn parse_line(text: &[u8]) -> Option<(Vec<u8>, NewEntry)> {
    let line: Line = serde_json::from_slice(text).ok()?;
    let (value, content_type) = match decode_field(line.value, line.value_base64) {
        Some(value) => (Some(value), line.content_type),
        None if line.value_json.is_none() && line.secret == Some(true) => (None, None),
        None => {
            let value = line.value_json?.get().as_bytes().to_vec();
            (Some(value), line.content_type.or_else(|| Some("application/json".to_owned())))
        }
    };
    let entry =
        NewEntry { value, content_type, lease: line.lease, ttl_ms: line.ttl_ms, is_secret: line.secret == Some(true) };
    Some((decode_field(line.key, line.key_base64)?, entry))
}

/// Like members, this takes base64 with or without padding.
fn decode_field(text: Option<String>, base64: Option<String>) -> Option<Vec<u8>> {
    text.map(String::into_bytes).or_else(|| STANDARD_NO_PAD.decode(base64?.trim_end_matches('=')).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_content_type_and_lease_are_compared() {
        let stored = Entry { value: Some("null".to_owned()), ..Entry::default() };
        for (fields, expected) in [
            (r#""value":"null","mod_revision":9"#, &[][..]),
            (r#""value_base64":"bnVsbA""#, &[]),
            (r#""value":"1""#, &["value"]),
            (r#""value_json":null"#, &["content_type"]),
            (r#""value":"","ttl_ms":5000"#, &["value", "lease"]),
        ] {
            let (_, entry) = parse_line(format!(r#"{{"key":"a",{fields}}}"#).as_bytes()).unwrap();
            assert_eq!(entry.differences(&stored), expected, "{fields}");
        }
    }

    #[test]
    fn repeated_key_follows_the_conflict_option() {
        let ndjson = "\u{feff}{\"key\":\"a\",\"value\":\"1\"}\r\n\r\n{\"key\":\"a\",\"value\":\"2\"}".as_bytes();
        let value =
            |on_conflict| parse_entries(ndjson, b"p/", on_conflict).map(|all| all[&b"p/a"[..]].value.clone().unwrap());
        assert_eq!(value(OnConflict::Overwrite).unwrap(), b"2");
        assert_eq!(value(OnConflict::Skip).unwrap(), b"1");
        assert!(value(OnConflict::Fail).unwrap_err().to_string().starts_with("line 3: p/a is given twice"));
    }
}
