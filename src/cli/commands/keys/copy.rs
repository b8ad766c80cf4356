//! `cp` and `mv`: read the source, then write the destination in one transaction, or with an apply if it is too large.
//!
//! Invariant: the transaction succeeds only if the source still has exactly the keys and values that were read. So a
//! move never deletes a key that it has not copied. A secret is sent as one, so the member marks the copy or refuses it.
//! This module must not know about guards or rights; the member checks them.

use super::write::{format_key_count, print_dry_run};
use crate::args::CopyArgs;
use crate::client::replies::WriteResult;
use crate::client::{Entry, Error, Method, Request, bytes_to_json_field, quote};
use crate::commands::masking::{explain_refused_mark, flag_secrets, require_values};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tenure_model::KeyRange;
use tenure_model::limits::{REQUEST_BYTES_CEILING, REVERT_KEYS_MAX, TXN_OPS_MAX};
use tenure_shell::exit::{CONDITION_FAILED, CliError, NOT_FOUND, OTHER, OUTCOME_UNKNOWN};
use tenure_shell::folders::reject_neighbours;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::pages::{Page, Pager};
use tenure_shell::session::Session;

/// Each key takes one compare. Two more check the destination and the source's leases.
const TXN_KEYS_MAX: usize = TXN_OPS_MAX - 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Copy,
    Move,
}

struct Source {
    /// In key order.
    entries: Vec<Entry>,
    /// The revision at which a tree was read.
    seen: i64,
}

pub(crate) async fn copy_or_move(session: &mut Session, args: &CopyArgs, action: Action) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    session.reject_curl(if action == Action::Copy { "cp" } else { "mv" })?;
    let plan = Plan::new(args, action)?;
    let Source { entries, seen } = match plan.is_tree() {
        true => read_tree(session, &plan).await?,
        false => read_key(session, &plan).await?,
    };
    reject_neighbours(session, plan.source, entries.iter().map(Entry::key_bytes))?;
    plan.check_leases(&entries)?;
    let prepare = |request: Request| args.fence.add_to_request(request.flag("dry_run", args.trial.dry_run));
    let mut sent = None;
    // The mark of a secret may take an operation too.
    if entries.len() + entries.iter().filter(|entry| entry.is_secret).count() <= TXN_KEYS_MAX {
        let request = Request::new(Method::Post, "/v1/txn").flag("strict", true);
        sent = Some(session.client.send(&prepare(request.with_json_body(&plan.build_txn(&entries)))).await);
    }
    let is_too_large = |error: &Error| plan.is_tree() && error.problem().is_some_and(|problem| problem.status == 413);
    let sent = match sent.filter(|sent| !sent.as_ref().is_err_and(is_too_large)) {
        Some(sent) => sent,
        None => {
            check_destination(session, &plan, &entries, seen).await?;
            let request = Request::new(Method::Post, "/v1/apply").with_json_body(&plan.build_apply(&entries, seen));
            session.client.send(&prepare(request)).await
        }
    };
    let answer = sent.map_err(|error| plan.explain_txn_error(error))?;
    if args.trial.dry_run {
        return print_dry_run(session, mode, &answer);
    }
    let WriteResult { revision, .. } = answer.json()?;
    let (verb, count) = (if action == Action::Copy { "copied" } else { "moved" }, entries.len());
    let document = json!({ verb: count, "revision": revision });
    match mode {
        Mode::Json => session.out.print_json(&document),
        Mode::Ndjson => session.out.print_json_line(&document),
        Mode::Value => session.out.print_line(revision.to_string()),
        _ => session.out.print_line(format!("{verb} {}, revision {revision}", format_key_count(count as u64))),
    }
}

async fn read_key(session: &mut Session, plan: &Plan<'_>) -> Result<Source, CliError> {
    let request = Request::for_key(Method::Get, "/v1/kv/", plan.source).with("format", "json");
    match session.client.send(&flag_secrets(request)).await {
        Ok(answer) => Ok(Source { entries: vec![answer.json()?], seen: 0 }),
        Err(error) if error.has_code("key-not-found") => {
            let tree = quote(&[plan.source, b"/"].concat());
            Err(CliError::from(error)
                .with_hint(format!("to include every key under it, end the name with a slash: {tree}")))
        }
        Err(error) => Err(error.into()),
    }
}

/// Checks that the destination may be written, as of revision `seen`. The apply fails if it changes after that.
async fn check_destination(
    session: &mut Session,
    plan: &Plan<'_>,
    entries: &[Entry],
    seen: i64,
) -> Result<(), CliError> {
    let listing = Request::new(Method::Get, "/v1/kv").with("prefix", &plan.destination).flag("keys_only", true);
    let mut pager = Pager::new(listing.with("revision", seen.to_string()));
    let written: BTreeSet<Vec<u8>> = entries.iter().map(|entry| plan.rename(&entry.key_bytes())).collect();
    while let Some(page) = pager.next_page(session).await? {
        if !plan.args.overwrite && !page.items.is_empty() {
            return Err(plan.destination_exists_error());
        }
        if let Some(entry) =
            page.items.iter().find(|entry| entry.lease.is_some() && written.contains(&entry.key_bytes()))
        {
            let message =
                format!("{} has a TTL or a lease, so the copy would expire", escape_bytes(&entry.key_bytes()));
            return Err(CliError::other(message).with_hint("delete that key first".to_owned()));
        }
    }
    Ok(())
}

/// Stops as soon as the entries cannot be written at one revision.
async fn read_tree(session: &mut Session, plan: &Plan<'_>) -> Result<Source, CliError> {
    // A move writes each key and deletes it.
    let keys_max = if plan.action == Action::Move { REVERT_KEYS_MAX / 2 } else { REVERT_KEYS_MAX };
    let listing = Request::new(Method::Get, "/v1/kv").with("prefix", plan.source);
    let mut pager = Pager::new(flag_secrets(listing.clone()));
    let (mut entries, mut bytes, mut seen) = (Vec::new(), 0, 0);
    while let Some(page) = pager.next_page(session).await? {
        require_values(&page.items)?;
        bytes += page.items.iter().map(Entry::value_len).sum::<u64>();
        entries.extend(page.items);
        seen = page.revision;
        if entries.len() > keys_max {
            let request = listing.flag("count_only", true).with("revision", page.revision.to_string());
            let count = session.send(&request).await?.json::<Page>()?.count.unwrap_or_default();
            return Err(plan.too_large_error(&format!("it has {count} keys, and the limit is {keys_max}")));
        }
        if bytes > REQUEST_BYTES_CEILING as u64 {
            return Err(plan.too_large_error(&format!("it has more than {REQUEST_BYTES_CEILING} bytes")));
        }
    }
    if entries.is_empty() {
        return Err(CliError::new(NOT_FOUND, format!("no key begins with {}", escape_bytes(plan.source))));
    }
    Ok(Source { entries, seen })
}

#[derive(Debug)]
struct Plan<'a> {
    args: &'a CopyArgs,
    action: Action,
    source: &'a [u8],
    /// What replaces `source` in each key.
    destination: Vec<u8>,
    /// The first key after the source tree. `None` if the source is a single key.
    tree_end: Option<Vec<u8>>,
}

impl<'a> Plan<'a> {
    fn new(args: &'a CopyArgs, action: Action) -> Result<Self, CliError> {
        let (source, mut destination) = (args.source.0.as_slice(), args.destination.0.clone());
        let refuse = |problem: String| Err(CliError::Usage(problem));
        let is_tree = args.prefix || source.ends_with(b"/");
        if !is_tree && destination.ends_with(b"/") {
            destination.extend(source.rsplit(|byte| *byte == b'/').next().unwrap_or(source));
        }
        let (from, to) = (escape_bytes(source), escape_bytes(&destination));
        if is_tree && !args.prefix && !destination.ends_with(b"/") {
            return refuse(format!("{from} is a tree, so end DESTINATION with a slash too ({to}/), or add --prefix"));
        }
        if source == destination {
            return refuse(format!("SOURCE and DESTINATION are both {from}"));
        }
        if is_tree && (source.starts_with(&destination) || destination.starts_with(source)) {
            return refuse(format!("{from} and {to} overlap: use a temporary prefix outside both, in two steps"));
        }
        let tree_end = match KeyRange::prefix(source.to_vec()).end {
            _ if !is_tree => None,
            Some(end) => Some(end.to_vec()),
            None => return refuse(format!("{from} consists only of 0xff bytes: use a longer prefix")),
        };
        Ok(Self { args, action, source, destination, tree_end })
    }

    fn is_tree(&self) -> bool {
        self.tree_end.is_some()
    }

    fn check_leases(&self, entries: &[Entry]) -> Result<(), CliError> {
        match entries.iter().find(|entry| entry.lease.is_some()) {
            Some(entry) if !self.args.drop_leases => Err(CliError::Failed {
                message: format!(
                    "{} has a TTL or a lease, which the new key would lose",
                    escape_bytes(&entry.key_bytes())
                ),
                hint: Some("add --drop-leases if the new keys should never expire".to_owned()),
                code: OTHER,
            }),
            _ => Ok(()),
        }
    }

    /// Builds the transaction. Without `--overwrite`, its first compare checks the destination.
    fn build_txn(&self, entries: &[Entry]) -> Value {
        let scope = if self.is_tree() { "prefix" } else { "key" };
        let (mut compares, mut operations) = (Vec::new(), Vec::new());
        if !self.args.overwrite {
            compares.push(with_bytes(json!({ "exists": false }), scope, &self.destination));
        }
        if !self.args.drop_leases {
            // Setting a TTL does not change a key's revision.
            compares.push(with_bytes(json!({ "lease": "0" }), scope, self.source));
        }
        let keys: Vec<Vec<u8>> = entries.iter().map(Entry::key_bytes).collect();
        for (at, (entry, key)) in entries.iter().zip(&keys).enumerate() {
            let unchanged = json!({ "revision": entry.mod_revision });
            compares.push(match &self.tree_end {
                // The ranges cover the whole tree, with one key each. A changed or added key has a higher revision,
                // and an empty range has revision 0, so one compare per key detects all three.
                Some(tree_end) => {
                    let start = if at == 0 { self.source } else { key };
                    with_bytes(with_bytes(unchanged, "start", start), "end", keys.get(at + 1).unwrap_or(tree_end))
                }
                None => with_bytes(unchanged, "key", key),
            });
            operations.push(json!({ "put": build_item(&self.rename(key), entry) }));
        }
        if self.action == Action::Move {
            operations.push(json!({ "delete": with_bytes(json!({}), scope, self.source) }));
        }
        json!({ "if": compares, "then": operations })
    }

    fn rename(&self, key: &[u8]) -> Vec<u8> {
        [&self.destination, key.strip_prefix(self.source).unwrap_or_default()].concat()
    }

    fn build_apply(&self, entries: &[Entry], seen: i64) -> Value {
        let items: Vec<_> = entries.iter().map(|entry| build_item(&self.rename(&entry.key_bytes()), entry)).collect();
        let apply = json!({ "items": items, "keep_extra": true, "leased": true, "unchanged_since": seen });
        let apply = with_bytes(apply, "prefix", &self.destination);
        if self.action == Action::Move { with_bytes(apply, "delete_prefix", self.source) } else { apply }
    }

    fn destination_exists_error(&self) -> CliError {
        let to = escape_bytes(&self.destination);
        let (message, hint) = match self.is_tree() {
            true => (
                format!("keys that begin with {to} already exist"),
                "add --overwrite to replace keys of the same name; the others stay",
            ),
            false => (format!("{to} already exists"), "add --overwrite to replace it"),
        };
        CliError::Failed { message, hint: Some(hint.to_owned()), code: CONDITION_FAILED }
    }

    fn explain_txn_error(&self, error: Error) -> CliError {
        match error.problem() {
            Some(problem) if problem.code == "txn-not-succeeded" => {
                let is_first = problem.more.get("failed_if").is_some_and(|failed| failed[0] == 0);
                if is_first && !self.args.overwrite {
                    return self.destination_exists_error();
                }
                let from = escape_bytes(self.source);
                let message = format!("another client changed {from} in the meantime, so nothing was written");
                CliError::Failed { message, hint: Some("try again".to_owned()), code: CONDITION_FAILED }
            }
            Some(problem) if problem.status == 413 && self.is_tree() => self.too_large_error(&problem.summary()),
            _ => match CliError::from(error) {
                error if error.exit_code() == OUTCOME_UNKNOWN => {
                    let look = format!("tenure ls {}", quote(&self.destination));
                    error.with_hint(format!("either all keys were written or none: `{look}` shows which"))
                }
                error => explain_refused_mark(error),
            },
        }
    }

    fn too_large_error(&self, reason: &str) -> CliError {
        let source = quote(self.source);
        let [from, to] = [self.source, &self.destination].map(|name| Value::from(String::from_utf8_lossy(name)));
        let rename = quote(format!(".key |= {to} + ltrimstr({from})").as_bytes());
        let conflict = if self.args.overwrite { "" } else { " --on-conflict fail" };
        let mut hint = format!(
            "take one subtree at a time. If it need not be atomic, run `tenure export {source} | jq -c {rename} | \
             tenure import{conflict}`"
        );
        if self.action == Action::Move {
            hint.push_str(&format!(", then `tenure del --prefix {source}`"));
        }
        let message = format!("{} is too large for one revision: {reason}", escape_bytes(self.source));
        CliError::Failed { message, hint: Some(hint), code: OTHER }
    }
}

pub(in crate::commands) fn with_bytes(mut object: Value, name: &str, bytes: &[u8]) -> Value {
    let (name, text) = bytes_to_json_field(name, bytes);
    object[name] = text.into();
    object
}

/// Returns a key with the entry's value, content type and mark, as a transaction and an apply take it.
pub(in crate::commands) fn build_item(key: &[u8], entry: &Entry) -> Value {
    if entry.is_masked() {
        return with_bytes(json!({ "secret": true }), "key", key);
    }
    let value = entry.value_bytes();
    let encoded = STANDARD.encode(&value);
    // JSON's escapes can make text six times as long, so the shorter form is sent.
    let mut put = match entry.value.as_deref().map(Value::from) {
        Some(text) if text.to_string().len() <= encoded.len() + "_base64\"\"".len() => json!({ "value": text }),
        _ => json!({ "value_base64": encoded }),
    };
    if let Some(content_type) = &entry.content_type {
        put["content_type"] = content_type.as_str().into();
    }
    if entry.is_secret {
        put["secret"] = true.into();
    }
    with_bytes(put, "key", key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use clap::Parser as _;

    fn parse_args(words: &[&str]) -> CopyArgs {
        let cli = Cli::try_parse_from([&["tenure", "mv"], words].concat()).unwrap();
        let Command::Mv(args) = cli.command else { unreachable!() };
        args
    }

    fn plan_move(args: &CopyArgs) -> Result<Plan<'_>, CliError> {
        Plan::new(args, Action::Move)
    }

    fn entry(key: &str, value: &str, mod_revision: i64) -> Entry {
        Entry { key: Some(key.to_owned()), value: Some(value.to_owned()), mod_revision, ..Entry::default() }
    }

    #[test]
    fn destination_follows_the_final_slashes() {
        for (words, destination, is_tree) in [
            (&["a", "ab"][..], "ab", false),
            (&["app/db/host", "old/"], "old/host", false),
            (&["app/", "app2/"], "app2/", true),
            (&["user:", "person:", "--prefix"], "person:", true),
        ] {
            let args = parse_args(words);
            let plan = plan_move(&args).unwrap();
            assert_eq!((plan.destination.as_slice(), plan.is_tree()), (destination.as_bytes(), is_tree));
        }
    }

    #[test]
    fn overlapping_or_unclear_names_are_usage_errors() {
        for words in
            [&["a", "a"][..], &["a/b", "a/"], &["a/", "a/b/"], &["a/b/", "a/"], &["a", "ab", "--prefix"], &["a/", "b"]]
        {
            assert_eq!(plan_move(&parse_args(words)).unwrap_err().exit_code(), 2, "{words:?}");
        }
    }

    #[test]
    fn compares_cover_the_whole_source_tree() {
        let typed = Entry { content_type: Some("text/plain".to_owned()), ..entry("a/x", "1", 7) };
        let txn = plan_move(&parse_args(&["a/", "b/"])).unwrap().build_txn(&[typed, entry("a/y", "\0\0\0", 3)]);
        let expected = json!({
            "if": [
                { "prefix": "b/", "exists": false },
                { "prefix": "a/", "lease": "0" },
                { "start": "a/", "end": "a/y", "revision": 7 },
                { "start": "a/y", "end": "a0", "revision": 3 },
            ],
            "then": [
                { "put": { "key": "b/x", "value": "1", "content_type": "text/plain" } },
                { "put": { "key": "b/y", "value_base64": "AAAA" } },
                { "delete": { "prefix": "a/" } },
            ],
        });
        assert_eq!(txn, expected);
    }

    #[test]
    fn the_largest_tree_fits_into_a_transaction() {
        let entries: Vec<Entry> = (0..TXN_KEYS_MAX).map(|at| entry(&format!("a/{at:03}"), "", 1)).collect();
        let txn = plan_move(&parse_args(&["a/", "b/"])).unwrap().build_txn(&entries);
        assert!(["if", "then"].iter().all(|list| txn[list].as_array().unwrap().len() <= TXN_OPS_MAX));
    }
}
