//! `restore --prefix`: makes the keys under a prefix in a running cluster match a backup, by the planner's rule.
//!
//! The restore is atomic if it fits into one transaction or one apply. Otherwise it takes several transactions, each of
//! which succeeds only if its keys have not changed in the meantime. A secret is sent as one, so the member marks it.

use crate::args::Restore;
use crate::client::{Answer, Entry, Error, Lines, Method, Request, bytes_to_json_field};
use crate::commands::keys::copy::{build_item, with_bytes};
use crate::commands::keys::decoded_entry::DecodedEntry;
use crate::commands::masking::{flag_secrets, missing_choice_error};
use futures_util::{TryStreamExt as _, stream};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use tenure_client::TxnResult;
use tenure_messages::data::SchemaList;
use tenure_model::KeyValue;
use tenure_model::limits::{APPLY_BODY_BYTES_MAX, KEY_BYTES_MAX, TXN_OPS_MAX};
use tenure_node::recovery::point_in_time::BackupEntry;
use tenure_service::planner::{Action, KeyState, Planner};
use tenure_shell::exit::{CONDITION_FAILED, CliError};
use tenure_shell::folders::reject_neighbours;
use tenure_shell::output::escape_bytes;
use tenure_shell::pages::Page;
use tenure_shell::session::fence::Fence;
use tenure_shell::session::{Session, print_warning};

/// How many keys are looked up at once.
const LOOKUPS_MAX: usize = 16;
/// Well below the default limit of a request.
const BATCH_BYTES: usize = 1 << 20;

/// The number of keys that the restore wrote, deleted and skipped.
#[derive(Debug, Default)]
pub(super) struct RestoreCounts {
    pub(in crate::commands) written: usize,
    pub(in crate::commands) deleted: usize,
    /// Keys that differ but were skipped because they are attached to leases.
    pub(super) skipped_leased: usize,
    pub(super) skipped_secrets: Vec<Vec<u8>>,
}

fn key_json_field(key: &[u8]) -> Map<String, Value> {
    let (name, text) = bytes_to_json_field("key", key);
    Map::from_iter([(name, text.into())])
}

type Entries = BTreeMap<Vec<u8>, Entry>;

/// Also returns the keys whose value is lost to disk damage. Their entries have no value.
async fn fetch_current_entries(session: &mut Session, prefix: &[u8]) -> Result<(Entries, BTreeSet<Vec<u8>>), CliError> {
    let list = |prefix: &[u8]| flag_secrets(Request::new(Method::Get, "/v1/kv").with("prefix", prefix));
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

/// Also counts the cluster's marks for the keys that it lacks. A secret may have been marked after the backup, and
/// deleted because it had leaked.
async fn add_current_marks(session: &Session, now: &Entries, then: &mut [BackupEntry]) -> Result<(), CliError> {
    let missing = then.iter_mut().filter(|then| !then.is_secret && !now.contains_key(&*then.entry.key));
    // A key that is too long to be asked about is restored by the backup's marks alone.
    let missing = missing.filter(|then| then.entry.lease == 0 && then.entry.key.len() <= KEY_BYTES_MAX);
    let look_up = async |then: &mut BackupEntry| {
        let request = Request::new(Method::Get, "/v1/schemas").with("key", &then.entry.key);
        then.is_secret = session.client.send(&request).await?.json::<SchemaList>()?.secret == Some(true);
        Ok(())
    };
    stream::iter(missing.map(Ok)).try_for_each_concurrent(LOOKUPS_MAX, look_up).await
}

/// The part of a transaction that restores one key.
struct Change {
    compare: Value,
    op: Value,
    /// Its mark may take one more operation.
    is_secret: bool,
}

fn build_put(entry: &KeyValue, is_secret: bool) -> Value {
    let mut put = key_json_field(&entry.key);
    let (name, text) = bytes_to_json_field("value", &entry.value);
    put.insert(name, text.into());
    put.extend(entry.content_type.clone().map(|declared| ("content_type".to_owned(), declared.into())));
    put.extend(is_secret.then(|| ("secret".to_owned(), true.into())));
    put.into()
}

/// Returns the change that restores a key which differs from the backup.
fn plan_key_change(key: &[u8], before: Option<&Entry>, after: Option<&KeyValue>, is_secret: bool) -> Change {
    let mut compare = key_json_field(key);
    match before {
        Some(before) => compare.insert("revision".to_owned(), before.mod_revision.into()),
        None => compare.insert("exists".to_owned(), false.into()),
    };
    let op = match after {
        Some(after) => json!({ "put": build_put(after, is_secret) }),
        None => json!({ "delete": key_json_field(key) }),
    };
    Change { compare: compare.into(), op, is_secret }
}

pub(super) async fn restore_prefix(
    session: &mut Session,
    prefix: &[u8],
    mut then: Vec<BackupEntry>,
    args: &Restore,
) -> Result<RestoreCounts, CliError> {
    let (now, lost) = fetch_current_entries(session, prefix).await?;
    let (includes_secrets, is_dry_run) = (args.include_secrets, args.target.dry_run);
    if !includes_secrets {
        add_current_marks(session, &now, &mut then).await?;
    }
    let then: BTreeMap<Vec<u8>, BackupEntry> = then.into_iter().map(|then| (then.entry.key.to_vec(), then)).collect();
    let planner = Planner {
        includes_secrets,
        named_key: (!args.skip_secrets).then(|| prefix.to_vec().into()),
        ..Planner::default()
    };
    reject_neighbours(session, prefix, now.keys().chain(then.keys()))?;
    let mut done = RestoreCounts::default();
    let (mut changes, mut items) = (Vec::new(), Vec::new());
    let mut can_apply = true;
    for key in now.keys().chain(then.keys()).collect::<BTreeSet<_>>() {
        let (before, after) = (now.get(key), then.get(key));
        let decoded = before.map(DecodedEntry::new);
        let current = decoded.as_ref().map(DecodedEntry::to_state);
        let wanted = after.map(|after| KeyState::from_entry(&after.entry, after.is_secret));
        let is_secret = wanted.is_some_and(|wanted| wanted.is_secret || current.is_some_and(|it| it.is_secret));
        let (action, after) = (planner.choose_action(key, current, wanted), after.map(|after| &after.entry));
        match action {
            Action::Keep | Action::Exclude => {}
            Action::SkipLeased => done.skipped_leased += 1,
            Action::SkipSecret => done.skipped_secrets.push(key.clone()),
            Action::Write => done.written += 1,
            Action::Delete => done.deleted += 1,
        }
        if matches!(action, Action::Write | Action::Delete) {
            changes.push(plan_key_change(key, before, after, is_secret));
        }
        match (action, before, after) {
            (Action::Write, _, Some(after)) => {
                // An apply does not write a key only to remove its content type.
                can_apply &= after.content_type.is_some() || current.is_none_or(|it| it.value != Some(&after.value));
                items.push(build_put(after, is_secret));
            }
            // An apply would skip the secret that the prefix names.
            (Action::Delete, Some(deleted), _) => can_apply &= includes_secrets || !deleted.is_secret,
            // An apply skips the others by itself, whatever their values are by then.
            (_, Some(kept), _) if kept.lease.is_none() && (includes_secrets || !kept.is_secret) => {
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
    if let Some(key) = done.skipped_secrets.first().filter(|_| !args.skip_secrets) {
        return Err(missing_choice_error(key));
    }
    let batches = split_into_batches(&changes).len();
    if batches > 1 {
        if can_apply && try_apply(session, prefix, items, includes_secrets).await? {
            return Ok(done);
        }
        print_warning(&format!("this restore does not fit into one apply, so it is made in {batches} steps"));
    }
    send_changes(session, &changes).await.map(|()| done)
}

/// Makes the prefix equal to `items` at one revision. Returns false if transactions may succeed where this cannot.
async fn try_apply(
    session: &mut Session,
    prefix: &[u8],
    items: Vec<Value>,
    includes_secrets: bool,
) -> Result<bool, CliError> {
    let body =
        json!({ "items": items, "allow_empty": true, "include_secrets": includes_secrets, "all": prefix.is_empty() });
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
    let (mut batches, mut start, mut bytes, mut operations) = (Vec::new(), 0, 0, 0);
    for (at, change) in changes.iter().enumerate() {
        let size = change.compare.to_string().len() + change.op.to_string().len();
        let needed = 1 + usize::from(change.is_secret);
        if operations + needed > TXN_OPS_MAX || (at > start && bytes + size > BATCH_BYTES) {
            batches.push(&changes[start..at]);
            (start, bytes, operations) = (at, 0, 0);
        }
        bytes += size;
        operations += needed;
    }
    batches.extend(Some(&changes[start..]).filter(|rest| !rest.is_empty()));
    batches
}

/// Writes the lost values under `prefix` again. An older value is never put in the place of one.
pub(super) async fn restore_lost_values(
    session: &mut Session,
    prefix: &[u8],
    then: Vec<BackupEntry>,
    is_dry_run: bool,
) -> Result<RestoreCounts, CliError> {
    let (now, mut lost) = fetch_current_entries(session, prefix).await?;
    let mut changes = Vec::new();
    for after in then.iter().map(|then| &then.entry).filter(|after| after.lease == 0) {
        let before = now.get(&*after.key).filter(|before| before.mod_revision == after.mod_revision);
        if before.is_some() && lost.remove(&*after.key) {
            changes.push(plan_key_change(&after.key, before, Some(after), before.is_some_and(|it| it.is_secret)));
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

/// Sends a fence that may be of another namespace or cluster only if a guard asks for one.
async fn send_write(session: &Session, request: Request) -> Result<Answer, CliError> {
    let needs_fence = |error: &Error| error.has_code("fence-required");
    let mut answer = session.client.send(&Fence::in_scope().add_to_request(request.clone())).await;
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
