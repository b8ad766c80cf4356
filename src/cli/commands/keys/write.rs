//! `put`, `patch`, `del` and `incr`.

use crate::args::{Del, Incr, Patch, Put, RawBytes, Separator};
use crate::client::replies::Items;
use crate::client::{self, Answer, Body, Entry, Method, Request, format_api_duration, from_text_or_base64};
use crate::commands::access::rights::can_read_key;
use crate::commands::history::approval::{can_prompt, require_approval};
use crate::commands::masking::{hide_secret_counter, mask_secrets};
use crate::commands::{KeyOrPrefix, select_key_or_prefix};
use serde::Deserialize;
use serde_json::Value;
use std::ffi::OsStr;
use std::io::{BufRead as _, IsTerminal as _};
use std::os::unix::ffi::OsStrExt as _;
use tenure_dial::files::{read_text, read_text_from};
use tenure_messages::data::Deleted;
use tenure_shell::exit::CliError;
use tenure_shell::folders::{note_folder_hint, reject_stored_neighbours};
use tenure_shell::formats::FILE_BYTES_MAX;
use tenure_shell::listing::format_count;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, print_note, print_warning, with_idempotency_key};

#[derive(Debug, Deserialize)]
struct PutResult {
    revision: i64,
    version: i64,
    created: bool,
}

#[derive(Debug, Deserialize)]
struct Counter {
    value: i64,
}

pub(crate) async fn put(session: &mut Session, args: &Put) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let body = choose_put_body(args)?;
    let mut request =
        Request::for_key(Method::Put, "/v1/kv/", &args.key.0).with_optional_param("cas", args.cas).body(body);
    request = request
        .with_optional_param("ttl", args.ttl.map(format_api_duration))
        .with_optional_param("lease", args.lease.as_ref());
    request = request.flag("keep_ttl", args.keep_ttl);
    request = mask_current_value(request, args.create || args.cas.is_some());
    if args.create {
        request = request.header("If-None-Match", "*");
    }
    if let Some(content_type) = &args.content_type {
        request = request.header("Content-Type", content_type.clone());
    }
    let request =
        args.fence.add_to_request(with_idempotency_key(request, &args.retry)).flag("dry_run", args.trial.dry_run);
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    if args.value.is_none() {
        require_standard_input()?;
    }
    let answer =
        session.send(&request).await.map_err(|error| explain_failed_precondition(error, &args.key.0, args.cas))?;
    if args.trial.dry_run {
        return print_dry_run(session, mode, &answer);
    }
    print_response(session, mode, &answer, summarize_put)?;
    if mode == Mode::Human
        && args.content_type.is_none()
        && let Some(dropped) = find_former_content_type(session, &args.key.0, &answer).await
    {
        session.out.flush()?;
        print_warning(&format!(
            "the key has lost its content type, so programs may read it differently. To keep it, put it \
             again with --content-type {}",
            client::quote(dropped.as_bytes())
        ));
    }
    Ok(())
}

/// Decides where the value comes from. The hints say how to edit the typed command, because a suggested new command
/// would lack options such as `--cas`.
fn choose_put_body(args: &Put) -> Result<Body, CliError> {
    let Some(RawBytes(value)) = &args.value else { return Ok(Body::Stdin) };
    let typed = client::quote(value);
    let refuse =
        |problem: String, hint: String| Err(CliError::Usage(format!("{problem}: nothing was written")).with_hint(hint));
    let refuse_ambiguous = |source: &str, fix: String| {
        let hint = format!("to read {source}, {fix}. To store the text, move -- behind the key");
        refuse(format!("after --, {typed} could be the value or {source}"), hint)
    };
    // A script writes `put -- "$KEY" -` for the sake of the key, and may still mean standard input.
    match (args.separator, parse_body(value)) {
        (None, _) if value == b"@" => refuse("@ names no file".to_owned(), "to store @, put -- before it".to_owned()),
        (None, body) => Ok(body),
        (Some(Separator::BeforeKey), Body::Stdin) => refuse_ambiguous("standard input", "leave out the -".to_owned()),
        (Some(Separator::BeforeKey), Body::File(path)) if path.exists() => {
            refuse_ambiguous("the file", format!("write < {} instead", client::quote(&value[1..])))
        }
        (Some(_), _) => Ok(Body::Inline(value.clone().into())),
    }
}

/// In CI and cron, standard input is empty, so `put KEY $UNSET` would empty the key.
fn require_standard_input() -> Result<(), CliError> {
    let stdin = std::io::stdin();
    if stdin.is_terminal() {
        print_note("reading the value from standard input; press Ctrl-D to finish");
    }
    if !stdin.lock().fill_buf().map_err(|error| CliError::io("standard input", &error))?.is_empty() {
        return Ok(());
    }
    let hint = "for an empty value, add '' to the command, or add - if standard input may be empty. Put -- before a \
                value that begins with a dash";
    Err(CliError::Usage("there is no value, and standard input is empty: nothing was written".to_owned())
        .with_hint(hint.to_owned()))
}

/// It serves only a warning, so it returns `None` on an error. It reads no value, so that no secret is audited.
async fn find_former_content_type(session: &Session, key: &[u8], put: &Answer) -> Option<String> {
    let revision = put.json::<PutResult>().ok().filter(|put| !put.created)?.revision - 1;
    // The audit log would record a refused read, which the user never asked for.
    if !can_read_key(session, key).await {
        return None;
    }
    let request = Request::new(Method::Get, "/v1/kv").with("start", key).with("end", [key, b"\0"].concat());
    let request = request.with("revision", revision.to_string()).flag("keys_only", true);
    let page: Items<Entry> = session.client.send(&request).await.ok()?.json().ok()?;
    page.items.into_iter().next()?.content_type
}

/// The error of a failed condition has the current value, and `-o json` prints it.
fn mask_current_value(request: Request, has_condition: bool) -> Request {
    if has_condition { mask_secrets(request) } else { request }
}

/// Reads a body that is a text file or standard input, because a member takes only UTF-8. A `curl` line names the file.
pub(super) fn read_text_body(session: &Session, body: Body) -> Result<Body, CliError> {
    let text = match body {
        _ if session.is_curl_mode() => return Ok(body),
        Body::None | Body::Inline(_) => return Ok(body),
        Body::File(path) => read_text(&path).map_err(|error| CliError::io(&path.display().to_string(), &error)),
        Body::Stdin => {
            read_text_from(std::io::stdin(), FILE_BYTES_MAX).map_err(|error| CliError::io("standard input", &error))
        }
    };
    Ok(Body::Inline(text?.into()))
}

fn parse_body(argument: &[u8]) -> Body {
    match argument {
        b"-" => Body::Stdin,
        [b'@', path @ ..] if !path.is_empty() => Body::File(OsStr::from_bytes(path).into()),
        value => Body::Inline(value.to_vec().into()),
    }
}

pub(crate) async fn patch(session: &mut Session, args: &Patch) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = Request::for_key(Method::Patch, "/v1/kv/", &args.key.0).with_optional_param("cas", args.cas);
    let request = mask_current_value(request, args.cas.is_some());
    let request = request.header("Content-Type", "application/merge-patch+json");
    let request = request.body(read_text_body(session, parse_body(&args.patch.0))?);
    let request =
        args.fence.add_to_request(with_idempotency_key(request, &args.retry)).flag("dry_run", args.trial.dry_run);
    let sent = session.send_or_print_curl(&request).await;
    match sent.map_err(|error| explain_failed_precondition(error, &args.key.0, args.cas))? {
        None => Ok(()),
        Some(answer) if args.trial.dry_run => print_dry_run(session, mode, &answer),
        Some(answer) => print_response(session, mode, &answer, summarize_put),
    }
}

fn summarize_put(put: PutResult) -> Summary {
    match put.created {
        true => Summary::new(format!("created, revision {}", put.revision), put.revision),
        false => Summary::new(format!("updated, revision {}, version {}", put.revision, put.version), put.revision),
    }
}

/// Rewords a failed precondition to describe the key's actual state.
fn explain_failed_precondition(error: CliError, key: &[u8], cas: Option<u64>) -> CliError {
    let CliError::Client(client::Error::Refused(problem)) = &error else { return error };
    if problem.code != "precondition-failed" {
        return error;
    }
    let at = problem.more.get("current").and_then(|current| current.get("mod_revision")?.as_i64());
    let key = escape_bytes(key);
    let message = match (at, cas.filter(|cas| *cas > 0)) {
        (Some(at), None) => format!("{key} already exists, at revision {at}"),
        (Some(at), Some(cas)) => format!("{key} is at revision {at}, not at {cas}"),
        (None, _) => format!("{key} does not exist"),
    };
    error.with_message(message)
}

pub(crate) async fn del(session: &mut Session, args: &Del) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let range = Request::new(Method::Delete, "/v1/kv");
    let (request, question) = match select_key_or_prefix(&args.target)? {
        KeyOrPrefix::Key(key) => {
            let request = Request::for_key(Method::Delete, "/v1/kv/", key).with_optional_param("cas", args.cas);
            (mask_current_value(request, args.cas.is_some()), None)
        }
        KeyOrPrefix::Prefix(_) if args.target.all => (range.flag("all", true), Some("all keys".to_owned())),
        KeyOrPrefix::Prefix(prefix) => {
            reject_stored_neighbours(session, prefix).await?;
            (range.with("prefix", prefix), Some(format!("all keys that begin with {}", escape_bytes(prefix))))
        }
    };
    let request = args.fence.add_to_request(with_idempotency_key(request, &args.retry));
    let final_request = request.clone().flag("dry_run", args.dry_run);
    if session.print_if_curl(&final_request)? {
        return Ok(());
    }
    // `--prefix` says what it deletes, so a script needs no --yes for it.
    if let Some(keys) = question.filter(|_| !args.yes && !args.dry_run && (args.target.all || can_prompt())) {
        let mut trial = request.flag("dry_run", true);
        trial.headers.clear();
        let found: Deleted = session.send(&trial).await?.json()?;
        require_approval(false, &format!("Delete {keys} ({})?", format_key_count(found.deleted)))?;
    }
    let key = args.target.key.as_ref().map_or(&b""[..], |key| &key.0);
    let answer =
        session.send(&final_request).await.map_err(|error| explain_failed_precondition(error, key, args.cas))?;
    if let Ok(KeyOrPrefix::Prefix([folder @ .., b'*']) | KeyOrPrefix::Key([folder @ .., b'*'])) =
        select_key_or_prefix(&args.target)
        && !folder.is_empty()
    {
        let folder = client::quote(folder);
        print_note(&format!("hint: * is no wildcard here; `tenure del --prefix {folder}` deletes all keys below it"));
    } else if args.target.prefix.is_none() {
        let command = if args.dry_run { "del --dry-run --prefix" } else { "del --prefix" };
        note_folder_hint(key, command, if args.dry_run { "previews deleting" } else { "deletes" });
    }
    if args.dry_run {
        return print_dry_run(session, mode, &answer);
    }
    print_response(session, mode, &answer, |done: Deleted| {
        Summary::new(format!("deleted {}, revision {}", done.deleted, done.revision), done.deleted).on_terminal(
            match done.deleted {
                0 => "no matching key exists, so nothing was deleted".to_owned(),
                deleted => format!("deleted {}, revision {}", format_key_count(deleted), done.revision),
            },
        )
    })
}

pub(crate) async fn incr(session: &mut Session, args: &Incr) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let mut request = Request::for_key(Method::Post, "/v1/counters/", &args.key.0)
        .with_optional_param("add", (args.by != 1).then_some(args.by))
        .with_optional_param("initial", args.initial)
        .with_optional_param("min", args.min)
        .with_optional_param("max", args.max)
        .with_optional_param("ttl", args.ttl.map(format_api_duration));
    if args.clamp {
        request = request.with("on_limit", "clamp");
    }
    let request =
        args.fence.add_to_request(with_idempotency_key(request, &args.retry)).flag("dry_run", args.trial.dry_run);
    let answer = match session.send_or_print_curl(&request).await {
        Ok(Some(answer)) => answer,
        Ok(None) => return Ok(()),
        Err(error) => return Err(hide_secret_counter(session, &args.key.0, error).await),
    };
    if args.trial.dry_run {
        return print_dry_run(session, mode, &answer);
    }
    print_response(session, mode, &answer, |counter: Counter| Summary::new(counter.value.to_string(), counter.value))
}

#[derive(Debug, Deserialize)]
struct Tried {
    succeeded: Option<bool>,
    #[serde(default)]
    written: u64,
    deleted: u64,
    revision: i64,
    keys: Vec<TriedKey>,
    watched: Vec<WatchedRange>,
}

#[derive(Debug, Deserialize)]
struct TriedKey {
    #[serde(flatten)]
    name: Entry,
    change: String,
}

#[derive(Debug, Deserialize)]
struct WatchedRange {
    watchers: u64,
    /// `key`, `prefix`, or `start` and `end`, each as text or as base64.
    #[serde(flatten)]
    range: Value,
}

/// Prints the result of a dry run: which keys would change, and which watches would see it.
pub(in crate::commands) fn print_dry_run(session: &mut Session, mode: Mode, answer: &Answer) -> Result<(), CliError> {
    let tried: Tried = match mode {
        Mode::Json | Mode::Ndjson => return print_response(session, mode, answer, |_: Value| Summary::default()),
        _ => answer.json()?,
    };
    if mode == Mode::Value {
        return session.out.print_line((tried.written + tried.deleted).to_string());
    }
    let bytes = |of: &Value, name: &str| {
        let (text, base64) = (of[name].as_str(), of[format!("{name}_base64")].as_str());
        (text.or(base64).is_some()).then(|| escape_bytes(&from_text_or_base64(text, base64)))
    };
    if tried.succeeded == Some(false) {
        session.out.print_line("the conditions are not met, so the `else` branch would run")?;
    }
    let counts = match (tried.written, tried.deleted) {
        (0, deleted) => format!("delete {deleted}"),
        (written, 0) => format!("write {written}"),
        (written, deleted) => format!("write {written} and delete {deleted}"),
    };
    let is_terminal = session.out.is_terminal();
    session.out.print_line(match describe_writes(("write", tried.written), ("delete", tried.deleted)) {
        _ if !is_terminal => format!("would {counts}, revision {}", tried.revision),
        Some(writes) => format!("would {writes}"),
        None => "would change nothing".to_owned(),
    })?;
    for key in &tried.keys {
        let change = match key.change.as_str() {
            "added" | "created" if is_terminal => "would create",
            "changed" if is_terminal => "would update",
            "removed" | "deleted" if is_terminal => "would delete",
            change => change,
        };
        session.out.print_line(format!("  {change:<8} {}", escape_bytes(&key.name.key_bytes())))?;
    }
    let unlisted = (tried.written + tried.deleted).saturating_sub(tried.keys.len() as u64);
    if unlisted > 0 {
        print_note(&format!("the list leaves out {}", format_key_count(unlisted)));
    }
    for watched in &tried.watched {
        let what = match (bytes(&watched.range, "key"), bytes(&watched.range, "prefix")) {
            (Some(key), _) => format!("key {key}"),
            (None, Some(prefix)) if prefix.is_empty() => "every key".to_owned(),
            (None, Some(prefix)) => format!("prefix {prefix}"),
            (None, None) => {
                let [start, end] = ["start", "end"].map(|name| bytes(&watched.range, name).unwrap_or_default());
                format!("range {start} to {end}")
            }
        };
        session.out.print_line(if is_terminal {
            let watchers = format_count(watched.watchers, "watcher", "watchers");
            format!("would notify {watchers} of {what}")
        } else {
            format!("  watched  {what}, by {}", watched.watchers)
        })?;
    }
    Ok(())
}

pub(in crate::commands) fn format_key_count(count: u64) -> String {
    format_count(count, "key", "keys")
}

/// Returns a phrase such as `wrote 2 keys and deleted 1 key` from two verbs with their counts. Omits a count of zero,
/// and returns `None` if both are zero.
pub(in crate::commands) fn describe_writes(written: (&str, u64), deleted: (&str, u64)) -> Option<String> {
    let parts = [written, deleted].into_iter().filter(|(_, count)| *count > 0);
    let parts: Vec<String> = parts.map(|(verb, count)| format!("{verb} {}", format_key_count(count))).collect();
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// A short description of a response.
#[derive(Default)]
pub(in crate::commands) struct Summary {
    text: String,
    /// Replaces `text` on a terminal, where no script depends on the wording.
    terminal_text: Option<String>,
    /// The output of `-o value`.
    value: String,
}

impl Summary {
    pub(in crate::commands) fn new(text: impl Into<String>, value: impl ToString) -> Self {
        Self { text: text.into(), terminal_text: None, value: value.to_string() }
    }

    pub(in crate::commands) fn on_terminal(self, text: String) -> Self {
        Self { terminal_text: Some(text), ..self }
    }
}

/// Prints a response as JSON, or its summary.
pub(in crate::commands) fn print_response<T: for<'de> Deserialize<'de>>(
    session: &mut Session,
    mode: Mode,
    answer: &Answer,
    summarize: impl Fn(T) -> Summary,
) -> Result<(), CliError> {
    match mode {
        Mode::Json => session.out.print_raw_json(&answer.body),
        Mode::Ndjson => session.out.print_raw_json_line(&answer.body),
        Mode::Value => session.out.print_value_line(summarize(answer.json()?).value),
        _ => {
            let Summary { text, terminal_text, .. } = summarize(answer.json()?);
            let text = terminal_text.filter(|_| session.out.is_terminal()).unwrap_or(text);
            session.out.print_lines(text)
        }
    }
}
