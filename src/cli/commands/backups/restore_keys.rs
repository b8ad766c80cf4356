//! `restore --prefix`: makes the keys under a prefix in a running cluster match a backup exactly.
//!
//! The restore is atomic if it fits into one transaction or one apply. Otherwise it takes several transactions, each of
//! which succeeds only if its keys have not changed in the meantime. Keys attached to leases are left alone, both in the
//! cluster and in the backup, because a backup must not grant ownership.

use crate::client::{Answer, Entry, Error, Lines, Method, Request, bytes_to_json_field};
use crate::commands::keys::copy::{build_item, with_bytes};
use crate::commands::keys::pages::Page;
use crate::exit::{CONDITION_FAILED, CliError};
use crate::model::KeyValue;
use crate::model::limits::APPLY_BODY_BYTES_MAX;
use crate::model::limits::TXN_OPS_MAX;
use crate::node::backups::{KeyAction, KeyContent};
use crate::output::escape_bytes;
use crate::session::fence::Fence;
use crate::session::{Session, print_warning};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use tenure_client::TxnResult;

/// Well below the default limit of a request.
const BATCH_BYTES: usize = 1 << 20;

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
                let first = response.json::<Page>()?.items.into_iter().next();
                if let Some(whole) = first.filter(|first| first.key_bytes() == *key) {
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

fn build_put(key: &[u8], entry: &KeyValue) -> Value {
    let mut put = key_json_field(key);
    let (name, text) = bytes_to_json_field("value", &entry.value);
    put.insert(name, text.into());
    put.extend(entry.content_type.clone().map(|declared| ("content_type".to_owned(), declared.into())));
    put.into()
}

/// Returns the change that restores a key which differs from the backup.
fn plan_key_change(key: &[u8], before: Option<&Entry>, after: Option<&KeyValue>) -> Change {
    let mut compare = key_json_field(key);
    match before {
        Some(before) => compare.insert("revision".to_owned(), before.mod_revision.into()),
        None => compare.insert("exists".to_owned(), false.into()),
    };
    let op = match after {
        Some(after) => json!({ "put": build_put(key, after) }),
        None => json!({ "delete": key_json_field(key) }),
    };
    Change { compare: compare.into(), op }
}

pub(super) async fn restore_prefix(
    session: &mut Session,
    prefix: &[u8],
    then: Vec<KeyValue>,
    is_dry_run: bool,
) -> Result<RestoreCounts, CliError> {
    let (now, lost) = fetch_current_entries(session, prefix).await?;
    let then: BTreeMap<Vec<u8>, KeyValue> = then.into_iter().map(|entry| (entry.key.to_vec(), entry)).collect();
    let mut done = RestoreCounts::default();
    let (mut changes, mut items) = (Vec::new(), Vec::new());
    let mut can_apply = true;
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
        match (action, before, after) {
            (KeyAction::Write, _, Some(after)) => {
                // An apply does not write a key only to remove its content type.
                can_apply &=
                    after.content_type.is_some() || before.is_none_or(|kept| kept.value_bytes() != after.value);
                items.push(build_put(key, after));
            }
            (KeyAction::Keep | KeyAction::SkipLeased, Some(kept), _) if kept.lease.is_none() => {
                // An apply would replace a lost value that has to stay with an empty one.
                can_apply &= !lost.contains(key);
                items.push(build_item(key, kept));
            }
            _ => {}
        }
    }
    if is_dry_run {
        return Ok(done);
    }
    let batches = split_into_batches(&changes).len();
    if batches > 1 {
        if can_apply && try_apply(session, prefix, items).await? {
            return Ok(done);
        }
        print_warning(&format!("this restore does not fit into one apply, so it is made in {batches} steps"));
    }
    send_changes(session, &changes).await.map(|()| done)
}

/// Makes the prefix equal to `items` at one revision. Returns false if transactions may succeed where this cannot.
async fn try_apply(session: &mut Session, prefix: &[u8], items: Vec<Value>) -> Result<bool, CliError> {
    let body = json!({ "items": items, "allow_empty": true, "all": prefix.is_empty() });
    let body = if prefix.is_empty() { body } else { with_bytes(body, "prefix", prefix) };
    if body.to_string().len() > APPLY_BODY_BYTES_MAX {
        return Ok(false);
    }
    // Transactions also take long and hidden keys, and need fewer rights.
    let is_limit =
        |error: &Error| error.problem().is_some_and(|problem| matches!(problem.status, 400 | 403 | 404 | 413 | 414));
    match send_write(session, Request::new(Method::Post, "/v1/apply").with_json_body(&body)).await {
        Err(CliError::Client(error)) if is_limit(&error) => Ok(false),
        answer => answer.map(|_| true),
    }
}

/// Splits changes into runs that fit into one transaction each.
fn split_into_batches(changes: &[Change]) -> Vec<&[Change]> {
    let (mut batches, mut start, mut bytes) = (Vec::new(), 0, 0);
    for (at, change) in changes.iter().enumerate() {
        let size = change.compare.to_string().len() + change.op.to_string().len();
        if at - start == TXN_OPS_MAX || (at > start && bytes + size > BATCH_BYTES) {
            batches.push(&changes[start..at]);
            (start, bytes) = (at, 0);
        }
        bytes += size;
    }
    batches.extend(Some(&changes[start..]).filter(|rest| !rest.is_empty()));
    batches
}

/// Writes the lost values under `prefix` again. An older value is never put in the place of one.
pub(super) async fn restore_lost_values(
    session: &mut Session,
    prefix: &[u8],
    then: Vec<KeyValue>,
    is_dry_run: bool,
) -> Result<RestoreCounts, CliError> {
    let (now, mut lost) = fetch_current_entries(session, prefix).await?;
    let mut changes = Vec::new();
    for after in &then {
        let before = now.get(&*after.key).filter(|before| before.mod_revision == after.mod_revision);
        if before.is_some() && lost.remove(&*after.key) {
            changes.push(plan_key_change(&after.key, before, Some(after)));
        }
    }
    if !is_dry_run {
        send_changes(session, &changes).await?;
    }
    if lost.is_empty() {
        return Ok(RestoreCounts { written: changes.len(), ..RestoreCounts::default() });
    }
    let keys: Vec<_> = lost.iter().map(|key| format!("'{}'", escape_bytes(key))).collect();
    Err(CliError::Failed {
        message: format!(
            "cannot restore {}: the backup lacks that value, or the key has a lease. Values restored: {}",
            keys.join(", "),
            if is_dry_run { 0 } else { changes.len() }
        ),
        hint: Some(
            "write each of those keys again, or delete it. `tenure history KEY` may have an older value".to_owned(),
        ),
        code: CONDITION_FAILED,
    })
}

/// Sends `TENURE_FENCE` only if a guard asks for it, because it may name a lock of another namespace or cluster.
async fn send_write(session: &Session, request: Request) -> Result<Answer, CliError> {
    let needs_fence = |error: &Error| error.has_code("fence-required");
    let mut answer = session.client.send(&request).await;
    if answer.as_ref().is_err_and(needs_fence) {
        answer = session.client.send(&Fence::from_environment().add_to_request(request)).await;
    }
    let hint = "hold it while you restore, as in `tenure lock NAME -- tenure restore …`, or set TENURE_FENCE to its \
                holder's NAME=TOKEN. Use `sem:NAME` for a semaphore and `election:NAME` for an election";
    match answer {
        Err(error) if needs_fence(&error) => Err(CliError::from(error).with_hint(hint.to_owned())),
        answer => Ok(answer?),
    }
}

async fn send_changes(session: &mut Session, changes: &[Change]) -> Result<(), CliError> {
    for part in split_into_batches(changes) {
        let (compares, ops): (Vec<&Value>, Vec<&Value>) =
            part.iter().map(|change| (&change.compare, &change.op)).unzip();
        let request = Request::new(Method::Post, "/v1/txn").with_json_body(&json!({ "if": compares, "then": ops }));
        let answer: TxnResult = send_write(session, request).await?.json()?;
        if !answer.succeeded {
            return Err(CliError::Failed {
                message: "a key was changed during the restore".to_owned(),
                hint: Some("some keys are not restored yet: run the command again".to_owned()),
                code: CONDITION_FAILED,
            });
        }
    }
    Ok(())
}
