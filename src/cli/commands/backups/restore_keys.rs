//! `restore --prefix`: makes the keys under a prefix in a running cluster match a backup exactly.
//!
//! Changes are sent in transactions, each of which succeeds only if its keys have not changed in the meantime. Keys
//! attached to leases are left alone, both in the cluster and in the backup, because a backup must not grant ownership.

use crate::client::{Entry, Lines, Method, Request, bytes_to_json_field};
use crate::exit::{CONDITION_FAILED, CliError};
use crate::model::KeyValue;
use crate::model::limits::TXN_OPS_MAX;
use crate::node::backups::{KeyAction, KeyContent};
use crate::output::escape_bytes;
use crate::session::Session;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The number of keys that the restore wrote, deleted and skipped.
#[derive(Debug, Default)]
pub(super) struct RestoreCounts {
    pub(in crate::commands) written: usize,
    pub(in crate::commands) deleted: usize,
    /// Keys that differ but were skipped because they are attached to leases.
    pub(super) skipped_leased: usize,
}

fn key_json_field(key: &[u8]) -> Map<String, Value> {
    let (name, text) = bytes_to_json_field("key", key);
    Map::from_iter([(name, text.into())])
}

type Entries = BTreeMap<Vec<u8>, Entry>;

/// Also returns the keys whose value is lost to disk damage. Their entries have no value.
async fn fetch_current_entries(session: &mut Session, prefix: &[u8]) -> Result<(Entries, BTreeSet<Vec<u8>>), CliError> {
    let list = |prefix: &[u8]| Request::new(Method::Get, "/v1/kv").with("prefix", prefix);
    // A listing that breaks off does not say why. Any other cause fails the requests below too.
    if let Ok(entries) = stream_entries(session, list(prefix)).await {
        return Ok((entries, BTreeSet::new()));
    }
    let mut lost = BTreeSet::new();
    let mut entries = stream_entries(session, list(prefix).with("keys_only", "true")).await?;
    for (key, entry) in &mut entries {
        match session.send(&list(key).with("limit", "1")).await {
            Ok(response) => {
                let first = serde_json::from_value::<Entry>(response.json::<Value>()?["items"][0].take());
                if let Some(whole) = first.ok().filter(|first| first.key_bytes() == *key) {
                    *entry = whole;
                }
            }
            Err(CliError::Client(error)) if error.has_code("value-lost") => drop(lost.insert(key.clone())),
            Err(error) => return Err(error),
        }
    }
    Ok((entries, lost))
}

async fn stream_entries(session: &mut Session, request: Request) -> Result<Entries, CliError> {
    let mut lines = Lines::new(
        session.open_stream(&request.header("Accept", crate::commands::transfer::export::NDJSON).streaming()).await?,
    );
    let mut entries = BTreeMap::new();
    while let Some(line) = lines.next().await? {
        let entry: Entry = serde_json::from_slice(&line).map_err(|error| CliError::other(error.to_string()))?;
        entries.insert(entry.key_bytes(), entry);
    }
    Ok(entries)
}

/// The part of a transaction that restores one key.
struct Change {
    compare: Value,
    op: Value,
}

fn choose_action(before: Option<&Entry>, after: Option<&KeyValue>) -> KeyAction {
    let value = before.map(Entry::value_bytes).unwrap_or_default();
    let current = before.map(|before| KeyContent {
        value: &value,
        content_type: before.content_type.as_deref(),
        has_lease: before.lease.is_some(),
    });
    KeyAction::choose(current, after.map(KeyContent::from))
}

/// Returns the change that restores a key which differs from the backup.
fn plan_key_change(key: &[u8], before: Option<&Entry>, after: Option<&KeyValue>) -> Change {
    let mut compare = key_json_field(key);
    match before {
        Some(before) => compare.insert("revision".to_owned(), before.mod_revision.into()),
        None => compare.insert("exists".to_owned(), false.into()),
    };
    let op = match after {
        Some(after) => {
            let mut put = key_json_field(key);
            let (name, text) = bytes_to_json_field("value", &after.value);
            put.insert(name, text.into());
            put.extend(after.content_type.clone().map(|declared| ("content_type".to_owned(), declared.into())));
            json!({ "put": put })
        }
        None => json!({ "delete": key_json_field(key) }),
    };
    Change { compare: compare.into(), op }
}

pub(super) async fn restore_prefix(
    session: &mut Session,
    prefix: &[u8],
    then: Vec<KeyValue>,
) -> Result<RestoreCounts, CliError> {
    let (now, lost) = fetch_current_entries(session, prefix).await?;
    let then: BTreeMap<Vec<u8>, KeyValue> = then.into_iter().map(|entry| (entry.key.to_vec(), entry)).collect();
    let mut done = RestoreCounts::default();
    let mut changes = Vec::new();
    let keys = now.keys().chain(then.keys().filter(|key| !now.contains_key(*key)));
    for key in keys {
        let (before, after) = (now.get(key), then.get(key));
        let action = match choose_action(before, after) {
            KeyAction::Keep if lost.contains(key) => KeyAction::Write,
            action => action,
        };
        match action {
            KeyAction::Keep => {}
            KeyAction::SkipLeased => done.skipped_leased += 1,
            KeyAction::Write => done.written += 1,
            KeyAction::Delete => done.deleted += 1,
        }
        if matches!(action, KeyAction::Write | KeyAction::Delete) {
            changes.push(plan_key_change(key, before, after));
        }
    }
    send_changes(session, &changes).await.map(|()| done)
}

/// Writes the lost values under `prefix` again. An older value is never put in the place of one.
pub(super) async fn restore_lost_values(
    session: &mut Session,
    prefix: &[u8],
    then: Vec<KeyValue>,
) -> Result<RestoreCounts, CliError> {
    let (now, mut lost) = fetch_current_entries(session, prefix).await?;
    let mut changes = Vec::new();
    for after in &then {
        let before = now.get(&*after.key).filter(|before| before.mod_revision == after.mod_revision);
        if before.is_some() && lost.remove(&*after.key) {
            changes.push(plan_key_change(&after.key, before, Some(after)));
        }
    }
    send_changes(session, &changes).await?;
    if lost.is_empty() {
        return Ok(RestoreCounts { written: changes.len(), ..RestoreCounts::default() });
    }
    let keys: Vec<_> = lost.iter().map(|key| format!("'{}'", escape_bytes(key))).collect();
    Err(CliError::Failed {
        message: format!(
            "cannot restore {}: the backup lacks that value, or the key has a lease. Values restored: {}",
            keys.join(", "),
            changes.len()
        ),
        hint: Some(
            "write each of those keys again, or delete it. `tenure history KEY` may have an older value".to_owned(),
        ),
        code: CONDITION_FAILED,
    })
}

async fn send_changes(session: &mut Session, changes: &[Change]) -> Result<(), CliError> {
    for part in changes.chunks(TXN_OPS_MAX) {
        let (compares, ops): (Vec<&Value>, Vec<&Value>) =
            part.iter().map(|change| (&change.compare, &change.op)).unzip();
        let request = Request::new(Method::Post, "/v1/txn").with_json_body(&json!({ "if": compares, "then": ops }));
        let answer: Value = session.send(&request).await?.json()?;
        if answer["succeeded"] != true {
            return Err(CliError::Failed {
                message: "a key was changed during the restore".to_owned(),
                hint: Some("some keys are not restored yet: run the command again".to_owned()),
                code: CONDITION_FAILED,
            });
        }
    }
    Ok(())
}
