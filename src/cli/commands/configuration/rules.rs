//! `tenure schema` and `tenure secret`. Schemas and secret patterns are ordinary keys (`model::key::rules`).
//!
//! This module must not know how a write is validated.

use super::sources::read_schema;
use crate::args::{History, RawBytes, Reveal, SchemaCommand, SchemaSet, SecretCommand};
use crate::client::replies::WriteResult;
use crate::client::{Body, Method, Request, bytes_to_json_field, quote};
use crate::commands::history::versions::show_history;
use crate::commands::keys::write::{Summary, print_response};
use serde_json::{Value, json};
use tenure_messages::data::{SchemaInfo, SchemaList};
use tenure_model::KeyPattern;
use tenure_model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX, find_pattern_range};
use tenure_shell::exit::{CliError, NOT_FOUND};
use tenure_shell::folders::find_first_key;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::pages::Pager;
use tenure_shell::session::fence::Fence;
use tenure_shell::session::{Session, print_note};

const KV: &str = "/v1/kv/";

fn to_key(prefix: &str, name: &[u8]) -> Vec<u8> {
    [prefix.as_bytes(), name].concat()
}

/// Returns the name of a stored guard or schema. `shop/*` means `shop/`, unless a rule has exactly that name.
pub(in crate::commands) async fn find_rule_name<'a>(session: &Session, root: &str, typed: &'a RawBytes) -> &'a [u8] {
    let is_stored = async || session.client.send(&Request::for_key(Method::Get, KV, &to_key(root, &typed.0))).await;
    if typed.0.ends_with(b"*") && is_stored().await.is_err() { typed.strip_wildcard() } else { &typed.0 }
}

pub(crate) async fn run_schema_command(session: &mut Session, command: &SchemaCommand) -> Result<(), CliError> {
    let missing = |scope: &[u8]| {
        format!("{} has no schema of its own; `tenure schema ls` lists the schemas", escape_bytes(scope))
    };
    let explain = |error: CliError, scope| match &error {
        CliError::Client(refusal) if refusal.has_code("key-not-found") => error.with_message(missing(scope)),
        _ => error,
    };
    match command {
        SchemaCommand::Set(args) => set_schema(session, args).await,
        SchemaCommand::Show(name) => {
            let scope = find_rule_name(session, SCHEMA_PREFIX, &name.scope).await;
            show_schema(session, scope).await.map_err(|error| explain(error, scope))
        }
        SchemaCommand::Ls => list_schemas(session).await,
        SchemaCommand::History { name, limit } => {
            let scope = find_rule_name(session, SCHEMA_PREFIX, &name.scope).await;
            let key = RawBytes(to_key(SCHEMA_PREFIX, scope));
            let history = History { key, diff: true, limit: *limit, secrets: Reveal { reveal: true } };
            show_history(session, &history).await.map_err(|error| match error {
                // That hint is about folders of ordinary keys.
                CliError::WithHint { error, .. } => explain(*error, scope),
                error => explain(error, scope),
            })
        }
        SchemaCommand::Rm(name) => {
            let scope = find_rule_name(session, SCHEMA_PREFIX, &name.scope).await;
            let done = format!("removed the schema of {}", escape_bytes(scope));
            remove_rule(session, &to_key(SCHEMA_PREFIX, scope), &done, missing(scope)).await
        }
        SchemaCommand::Check(args) => super::check::check_files(args, session.mode, &mut session.out),
    }
}

async fn set_schema(session: &mut Session, args: &SchemaSet) -> Result<(), CliError> {
    let typed = &args.name.scope;
    // A schema describes a folder or a key. The member refuses any other pattern.
    let scope = if typed.0.ends_with(b"/*") { typed.strip_wildcard() } else { &typed.0 };
    let shown = escape_bytes(scope);
    reject_folder_without_slash(session, scope, "schema").await?;
    let request = Request::for_key(Method::Put, KV, &to_key(SCHEMA_PREFIX, scope)).flag("dry_run", args.dry_run);
    let request =
        request.header("Content-Type", "application/json").body(Body::Inline(read_schema(&args.file)?.text.into()));
    let done = if args.dry_run {
        format!("would set the schema of {shown} (the stored keys match it)")
    } else {
        format!("set the schema of {shown}")
    };
    put_rule(session, request, &done).await.map_err(|error| match &error {
        CliError::Client(refusal) if refusal.has_code("schema-violation") => error.with_hint(
            "the schema was not set: fix these keys first, or change both together with `tenure apply --schema`"
                .to_owned(),
        ),
        _ => error,
    })
}

/// A schema or a secret pattern for `shop` covers none of the keys under `shop/`.
async fn reject_folder_without_slash(session: &mut Session, scope: &[u8], rule: &str) -> Result<(), CliError> {
    let folder = [scope, b"/"].concat();
    let listing = Request::new(Method::Get, "/v1/kv").with("prefix", &folder);
    if scope.ends_with(b"/") || has_any_key(session, listing).await != Some(true) {
        return Ok(());
    }
    match session.client.send(&Request::for_key(Method::Get, KV, scope)).await {
        Err(error) if error.has_code("key-not-found") => Err(CliError::Usage(format!(
            "{} is a folder and not a key, so this {rule} would protect nothing: write {}",
            escape_bytes(scope),
            quote(&folder)
        ))),
        _ => Ok(()),
    }
}

/// Returns `None` on an error, because whoever sets a rule may lack the right to list its keys.
async fn has_any_key(session: &mut Session, listing: Request) -> Option<bool> {
    if session.is_curl_mode() {
        return None;
    }
    Some(find_first_key(session, listing).await.ok()?.is_some())
}

async fn show_schema(session: &mut Session, scope: &[u8]) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    match session.send_or_print_curl(&Request::for_key(Method::Get, KV, &to_key(SCHEMA_PREFIX, scope))).await? {
        None => Ok(()),
        Some(answer) if mode == Mode::Ndjson => session.out.print_json_line(&answer.json::<Value>()?),
        Some(answer) => session.out.print_value(&[answer.body.trim_ascii_end(), b"\n"].concat()),
    }
}

async fn list_schemas(session: &mut Session) -> Result<(), CliError> {
    let request = Request::new(Method::Get, "/v1/schemas").flag("check", true);
    let Some(list) = session.fetch_or_print_json::<SchemaList>(&request).await? else { return Ok(()) };
    let is_terminal = session.out.is_terminal();
    let to_row = |item: &SchemaInfo| {
        let state = match (item.valid == Some(true), is_terminal) {
            (true, true) => "all keys match",
            (false, true) => "some keys do not match",
            (true, false) => "valid",
            (false, false) => "invalid",
        };
        vec![escape_bytes(&item.scope_bytes()), item.revision.to_string(), state.to_owned()]
    };
    let rows: Vec<Vec<String>> = list.items.iter().map(to_row).collect();
    let columns = if is_terminal { ["APPLIES TO", "REVISION", "STATUS"] } else { ["SCOPE", "REVISION", "KEYS"] };
    session.out.print_list("schemas", &columns, rows)
}

pub(crate) async fn run_secret_command(session: &mut Session, command: &SecretCommand) -> Result<(), CliError> {
    match command {
        SecretCommand::Add(name) => add_secret(session, &name.pattern).await,
        SecretCommand::Ls => list_secrets(session).await,
        SecretCommand::Rm(name) => {
            let (key, shown) = (to_key(SECRET_PREFIX, name.pattern.as_bytes()), escape_bytes(name.pattern.as_bytes()));
            let missing = format!("{shown} is not a secret pattern; `tenure secret ls` lists the patterns");
            remove_rule(session, &key, &format!("removed the secret pattern {shown}"), missing).await
        }
    }
}

async fn add_secret(session: &mut Session, pattern: &KeyPattern) -> Result<(), CliError> {
    let pattern = pattern.as_bytes();
    reject_folder_without_slash(session, pattern, "pattern").await?;
    let request = Request::for_key(Method::Put, KV, &to_key(SECRET_PREFIX, pattern)).body(Body::Inline("".into()));
    put_rule(session, request, &format!("keys matching {} are now treated as secret", escape_bytes(pattern))).await?;
    let search =
        Request::new(Method::Get, "/v1/kv").with("prefix", find_pattern_range(pattern).start).with("match", pattern);
    if session.mode == Mode::Human && has_any_key(session, search).await == Some(false) {
        session.out.flush()?;
        print_note("note: no such key exists yet. Patterns are case-sensitive and must match the whole key");
    }
    Ok(())
}

async fn list_secrets(session: &mut Session) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let request = Request::new(Method::Get, "/v1/kv").with("prefix", SECRET_PREFIX);
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let keys: Vec<_> =
        Pager::new(request).read_all(session).await?.items.iter().map(|entry| entry.key_bytes()).collect();
    let mut patterns = keys.iter().filter_map(|key| key.strip_prefix(SECRET_PREFIX.as_bytes()));
    let to_json = |pattern| {
        let (field, pattern) = bytes_to_json_field("pattern", pattern);
        json!({ field: pattern })
    };
    match mode {
        Mode::Json => session.out.print_json(&json!({ "items": patterns.map(to_json).collect::<Vec<_>>() })),
        Mode::Ndjson => patterns.try_for_each(|pattern| session.out.print_json_line(&to_json(pattern))),
        _ => session.out.print_list(
            "secret patterns",
            &["PATTERN"],
            patterns.map(|pattern| vec![escape_bytes(pattern)]).collect(),
        ),
    }
}

async fn put_rule(session: &mut Session, request: Request, done: &str) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = Fence::from_environment().add_to_request(request);
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    print_response(session, mode, &answer, |result| summarize(done, &result))
}

async fn remove_rule(session: &mut Session, key: &[u8], done: &str, missing: String) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = Fence::from_environment().add_to_request(Request::for_key(Method::Delete, KV, key));
    let Some(answer) = session.send_or_print_curl(&request).await? else {
        return Ok(());
    };
    if answer.json::<WriteResult>()?.deleted == Some(0) {
        return Err(CliError::new(NOT_FOUND, missing));
    }
    print_response(session, mode, &answer, |result| summarize(done, &result))
}

fn summarize(done: &str, WriteResult { revision, .. }: &WriteResult) -> Summary {
    Summary::new(format!("{done}, revision {revision}"), revision)
}
