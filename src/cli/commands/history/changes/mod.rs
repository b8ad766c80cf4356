//! `log`, `diff`, `revert` and `undelete`.

mod namespaces;

use super::approval::require_approval;
use super::versions::{
    describe_event_type, note_limit, print_diff as line_diff, print_message, print_table_with_messages,
};
use crate::args::{Below, Diff, Log, Revert, Undelete};
use crate::client::replies::Items;
use crate::client::{Answer, Method, Request, from_text_or_base64};
use crate::commands::configuration::omissions::Omissions;
use crate::commands::exclusions::reject_unmatched;
use crate::commands::keys::write::{Summary, describe_writes, format_key_count, print_response};
use crate::commands::masking::{
    CHOICE_NEEDED, MASK, choose_secrets, describe_mark, explain_refused_mark, missing_choice_error, print_masked_diff,
    reject_skip_of_named_secret,
};
use owo_colors::Style;
use serde::Deserialize;
use serde_json::{Value, json};
use tenure_env::{Clock as _, SystemClock};
use tenure_shell::exit::{self, CliError};
use tenure_shell::folders::{folder_hint, note_folder_hint};
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::pages::Pager;
use tenure_shell::parse_time::RevisionOrTime;
use tenure_shell::session::{Session, print_note, with_idempotency_key};

const PAGE_MAX: u64 = 1000;

/// A revision and the time at which it was written.
#[derive(Debug, Deserialize)]
struct Point {
    revision: i64,
    at: Option<String>,
}

impl Point {
    /// Returns text such as `revision 2 (24m 3s ago)`. Omits the age if it is unknown or the clocks disagree.
    fn describe_with_age(&self) -> String {
        let at = self.at.as_ref().and_then(|at| at.parse::<jiff::Timestamp>().ok());
        let at_ms = at.and_then(|at| u64::try_from(at.as_millisecond()).ok());
        match at_ms.and_then(|at_ms| SystemClock::new().wall_ms().checked_sub(at_ms)) {
            Some(age_ms) => format!("revision {} ({} ago)", self.revision, format_duration_ms(age_ms)),
            None => format!("revision {}", self.revision),
        }
    }

    fn describe_with_time(&self) -> String {
        let at = self.at.as_ref().map(|at| format!(" ({at})")).unwrap_or_default();
        format!("revision {}{at}", self.revision)
    }
}

impl std::fmt::Display for Point {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "revision {}", self.revision)?;
        self.at.as_ref().map_or(Ok(()), |at| write!(f, ", {at}"))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct State {
    secret: bool,
    value: Option<String>,
    value_base64: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Item {
    key: Option<String>,
    key_base64: Option<String>,
    /// This field and the next two are set in the items of a diff.
    change: String,
    before: Option<State>,
    after: Option<State>,
    /// `false` in a plan if the caller may read the stored value only masked.
    compared: Option<bool>,
    /// This field and those below describe a change in the log.
    r#type: String,
    version: i64,
    reason: Option<String>,
    secret: bool,
    value: Option<String>,
    value_base64: Option<String>,
    revision: i64,
    at: Option<String>,
    by: Option<String>,
    message: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Page {
    from: Option<Point>,
    to: Option<Point>,
    items: Vec<Value>,
    next: Option<String>,
    /// This field and the next are set only in a page of the log.
    #[serde(default)]
    compacted_before: i64,
    #[serde(default)]
    shortened: bool,
}

#[derive(Debug, Deserialize)]
struct Planned {
    unchanged_since: i64,
    to: Point,
    written: u64,
    deleted: u64,
    left_alone: u64,
    items: Vec<Value>,
}

/// The response to a revert, an apply or an undo.
#[derive(Debug, Deserialize)]
pub(in crate::commands) struct Done {
    revision: i64,
    written: u64,
    deleted: u64,
}

impl Done {
    pub(in crate::commands) fn print(session: &mut Session, mode: Mode, answer: &Answer) -> Result<(), CliError> {
        let place = session.client.namespace().map(|name| format!(" in {name}")).unwrap_or_default();
        print_response(session, mode, answer, |done: Self| done.summarize(&place))
    }

    fn summarize(self, place: &str) -> Summary {
        let Self { revision, written, deleted } = self;
        Summary::new(
            format!("wrote {written} and deleted {}{place}, revision {revision}", format_key_count(deleted)),
            revision,
        )
        .on_terminal(match describe_writes(("wrote", written), ("deleted", deleted)) {
            Some(writes) => format!("{writes}{place}, revision {revision}"),
            None => format!("no keys were changed{place}, revision {revision}"),
        })
    }
}

fn decode_text_or_base64(text: Option<&String>, base64: Option<&String>) -> Vec<u8> {
    from_text_or_base64(text.map(String::as_str), base64.map(String::as_str))
}

impl Item {
    fn from_json(item: &Value) -> Result<Self, CliError> {
        serde_json::from_value(item.clone()).map_err(|error| CliError::other(format!("invalid response: {error}")))
    }

    fn key_bytes(&self) -> Vec<u8> {
        decode_text_or_base64(self.key.as_ref(), self.key_base64.as_ref())
    }

    fn escaped_key(&self) -> String {
        escape_bytes(&self.key_bytes())
    }
}

impl State {
    fn value_or_empty(state: Option<&Self>) -> Vec<u8> {
        state.map_or_else(Vec::new, |state| decode_text_or_base64(state.value.as_ref(), state.value_base64.as_ref()))
    }
}

/// Adds the selected key or prefix to the request.
fn with_key_or_prefix(request: Request, below: &Below) -> Request {
    match (&below.path, &below.prefix) {
        (Some(path), _) if path.0.ends_with(b"/") => request.with("prefix", &path.0),
        (Some(key), _) => request.with("key", &key.0),
        (None, Some(prefix)) => request.with("prefix", &prefix.0),
        (None, None) => request,
    }
}

/// Whether `since` lies after `until`. Only the member can compare a revision with a time.
fn is_reversed(since: &RevisionOrTime, until: &RevisionOrTime) -> bool {
    match (since.revision(), until.revision()) {
        (Some(since), Some(until)) => since > until,
        // Times are in UTC and of equal length, so they sort as text.
        (None, None) => since.to_string() > until.to_string(),
        _ => false,
    }
}

pub(crate) async fn show_change_log(session: &mut Session, args: &Log) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    if let (Some(since), Some(until)) = (&args.since, &args.until)
        && is_reversed(since, until)
    {
        return Err(CliError::Usage(format!("--since ({since}) is later than --until ({until}); swap them")));
    }
    let request = with_key_or_prefix(Request::new(Method::Get, "/v1/log"), &args.below)
        .with_optional_param("since", args.since.as_ref())
        .with_optional_param("until", args.until.as_ref())
        .with_optional_param("before", args.before.as_ref());
    let mut request = args.secrets.mask_unless_set(request).with("limit", args.limit.min(PAGE_MAX).to_string());
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let (mut items, mut has_more): (Vec<Value>, _) = (Vec::new(), false);
    loop {
        let page: Page = session.send(&request).await?.json()?;
        items.extend(page.items);
        let is_empty = items.is_empty() && page.next.is_none();
        if page.shortened || mode == Mode::Human && is_empty && page.compacted_before > 0 {
            print_note(&format!("changes up to revision {} have been compacted", page.compacted_before));
        }
        let left = args.limit.saturating_sub(u64::try_from(items.len()).unwrap_or(u64::MAX));
        if left == 0 && page.next.is_some() {
            has_more = true;
            note_limit("changes", args.limit);
        }
        let Some(next) = page.next.filter(|_| left > 0) else { break };
        request = request.with("cursor", next).with("limit", left.min(PAGE_MAX).to_string());
    }
    match mode {
        Mode::Json => session.out.print_json(&json!({ "items": items, "more": has_more })),
        Mode::Ndjson => items.iter().try_for_each(|item| session.out.print_json_line(item)),
        _ => {
            let row = |item: &Value| {
                let item = Item::from_json(item)?;
                let value = escape_bytes(&decode_text_or_base64(item.value.as_ref(), item.value_base64.as_ref()));
                let value = if item.secret { MASK.to_owned() } else { value };
                let what = describe_event_type(&item.r#type, item.version, item.reason.as_deref()).to_owned();
                let key = item.escaped_key();
                let (at, by) = (item.at.unwrap_or_default(), item.by.unwrap_or_default());
                Ok((vec![item.revision.to_string(), at, by, what, key, value], item.message))
            };
            let rows = items.iter().map(row).collect::<Result<Vec<_>, CliError>>()?;
            super::versions::note_cluster_user_writes(&items);
            print_table_with_messages(&mut session.out, &["REVISION", "AT", "BY", "CHANGE", "KEY", "VALUE"], rows)
        }
    }
}

pub(crate) async fn show_diff(session: &mut Session, args: &Diff) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let differs = match &args.with {
        Some(other) => Box::pin(namespaces::compare(session, mode, args, other)).await?,
        None => compare_revisions(session, mode, args).await?,
    };
    session.out.flush()?;
    if differs && args.exit_code { Err(CliError::SilentExit(exit::CONDITION_FAILED)) } else { Ok(()) }
}

/// Prints the differences, and returns whether there are any.
async fn compare_revisions(session: &mut Session, mode: Mode, args: &Diff) -> Result<bool, CliError> {
    let request = with_key_or_prefix(Request::new(Method::Get, "/v1/diff"), &args.below);
    let [from, to] = [&args.from, &args.to].map(|point| point.as_ref().map(RevisionOrTime::to_parameter));
    let request = request.with_optional_param("from", from).with_optional_param("to", to);
    let mut request = args.secrets.mask_unless_set(request).flag("keys_only", args.keys);
    if session.print_if_curl(&request)? {
        return Ok(false);
    }
    let mut all: Vec<Value> = Vec::new();
    let (mut ends, mut count) = (None, 0);
    loop {
        let page: Page = session.send(&request).await?.json()?;
        if ends.is_none() {
            ends = page.from.zip(page.to);
            if let (Mode::Human, Some((from, to))) = (mode, &ends) {
                print_note(&format!("comparing {} with {}", from.describe_with_time(), to.describe_with_time()));
            }
        }
        count += page.items.len();
        match mode {
            Mode::Json => all.extend(page.items),
            Mode::Ndjson => page.items.iter().try_for_each(|item| session.out.print_json_line(item))?,
            _ => page.items.iter().try_for_each(|item| print_key_diff(session, item, args.keys))?,
        }
        let Some(next) = page.next else { break };
        request = request.with("cursor", next);
    }
    match (mode, ends) {
        (Mode::Json, Some((from, to))) => {
            let point = |point: &Point| json!({ "revision": point.revision, "at": point.at });
            session.out.print_json(&json!({ "from": point(&from), "to": point(&to), "items": all }))?;
        }
        (Mode::Human, _) if count == 0 => print_note("no differences"),
        _ => {}
    }
    Ok(count > 0)
}

/// Prints how a key changed, when and by whom, followed by a diff of its value.
fn print_key_diff(session: &mut Session, item: &Value, keys_only: bool) -> Result<(), CliError> {
    let item = Item::from_json(item)?;
    let at = item.at.as_ref().map_or(String::new(), |at| format!("  {at}"));
    let by = item.by.as_ref().map_or(String::new(), |by| format!("  by {by}"));
    // A terminal gets the words of `log`. A pipe gets those of the API, which scripts parse.
    let change = match item.change.as_str() {
        "added" if session.out.is_terminal() => "created",
        "removed" if session.out.is_terminal() => "deleted",
        change => change,
    };
    let (key, revision) = (item.escaped_key(), item.revision);
    let head = if session.out.is_terminal() {
        format!("{change:<8} {key}  (last changed at revision {revision}{})", format!("{at}{by}").replace("  ", ", "))
    } else {
        format!("{change:<8} {key}  revision {revision}{at}{by}")
    };
    let head = session.out.colourize(&head, Style::new().yellow());
    session.out.print_raw_line(head)?;
    if keys_only {
        return Ok(());
    }
    print_message(&mut session.out, item.message.as_deref())?;
    if item.compared == Some(false) && item.before.is_some() && item.after.is_some() {
        return session.out.print_line(format!("  {MASK}, possibly unchanged"));
    }
    if item.before.iter().chain(&item.after).any(|state| state.secret) {
        return print_masked_diff(&mut session.out);
    }
    line_diff(
        &mut session.out,
        &State::value_or_empty(item.before.as_ref()),
        &State::value_or_empty(item.after.as_ref()),
    )
}

pub(crate) async fn revert(session: &mut Session, args: &Revert) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    if args.below.path.is_none() && args.below.prefix.is_none() && !args.all {
        return Err(CliError::Usage("specify a key, a directory like app/, --prefix, or --all".to_owned()));
    }
    let request = with_key_or_prefix(Request::new(Method::Post, "/v1/revert"), &args.below).flag("all", args.all);
    let mut request = request.with("to", args.to.to_parameter()).flag("leased", args.leased);
    let choice = args.inclusion.includes_secrets();
    // Without a choice, the plan only shows whether one is needed. A curl line leaves that to the member.
    if choice.is_some() || !session.is_curl_mode() {
        request = choose_secrets(request, choice == Some(true));
    }
    let prefix = args.below.prefix.as_ref().or(args.below.path.as_ref());
    reject_skip_of_named_secret(session, prefix.filter(|_| choice == Some(false))).await?;
    let prefix = prefix.map_or(&[][..], |prefix| &prefix.0);
    let exclude = args.exclusions.to_patterns(prefix);
    if !exclude.is_empty() {
        request = request.with_json_body(&json!({ "exclude": exclude }));
    }
    let request = args.fence.add_to_request(with_idempotency_key(request, &args.retry));
    let trial = args.secrets.mask_unless_set(request.clone()).flag("dry_run", true);
    if session.print_if_curl(if args.dry_run { &trial } else { &request })? {
        return Ok(());
    }
    let mut answer = session.send(&trial).await.map_err(explain_refused_mark)?;
    let planned: Planned = answer.json()?;
    if mode == Mode::Human {
        if session.out.is_terminal() && !planned.items.is_empty() {
            session.out.print_line(format!("changes needed to revert to revision {}:", planned.to.revision))?;
        }
        planned.items.iter().try_for_each(|item| print_planned_change(session, item))?;
    }
    let omissions = Omissions::from_answer(&answer)?;
    omissions.add_to_answer(&mut answer)?;
    omissions.print(mode, &mut session.out)?;
    if planned.deleted > 0 && !exclude.is_empty() {
        let mut entries = Vec::new();
        for revision in [planned.to.revision, planned.unchanged_since] {
            let listing = Request::new(Method::Get, "/v1/kv").with("prefix", prefix).flag("keys_only", true);
            entries.extend(Pager::new(listing.with("revision", revision.to_string())).read_all(session).await?.items);
        }
        reject_unmatched(&args.exclusions.remove_entries(prefix, &mut entries)?, planned.deleted)?;
    }
    if let Some(key) = omissions.find_skipped_secret().filter(|_| choice.is_none()) {
        if !args.dry_run || planned.items.is_empty() {
            return Err(missing_choice_error(key));
        }
        print_note(CHOICE_NEEDED);
    }
    if args.dry_run && mode != Mode::Human {
        return session.out.print_raw_json(&answer.body);
    }
    let Planned { unchanged_since, to, written: writes, deleted, left_alone, .. } = planned;
    if left_alone > 0 {
        print_note(&format!(
            "skipped {} with a TTL or a lease; add --leased to include such keys",
            format_key_count(left_alone)
        ));
    }
    let Some(changes) = describe_writes(("write", writes), ("delete", deleted)) else {
        let other = if left_alone > 0 || omissions.find_skipped_secret().is_some() { " other" } else { "" };
        print_note(&format!("nothing to revert: no{other} differences from {}", to.describe_with_time()));
        return Ok(());
    };
    if args.dry_run && session.out.is_terminal() {
        return session.out.print_line(format!("would {changes} to revert to {}", to.describe_with_age()));
    }
    if args.dry_run {
        return session
            .out
            .print_line(format!("would write {writes} and delete {}, as at {to}", format_key_count(deleted)));
    }
    require_approval(args.yes, &format!("Revert to {}? This will {changes}.", to.describe_with_age()))?;
    // Apply exactly the plan that was shown, or nothing.
    let request = request.with("to", to.revision.to_string()).with("unchanged_since", unchanged_since.to_string());
    let mut answer = session.send(&request).await.map_err(explain_refused_mark)?;
    Omissions::from_answer(&answer)?.add_to_answer(&mut answer)?;
    Done::print(session, mode, &answer)
}

fn print_planned_change(session: &mut Session, json: &Value) -> Result<(), CliError> {
    let item = Item::from_json(json)?;
    match describe_mark(&item.key_bytes(), item.after.is_none()) {
        Some(line) => session.out.print_line(line),
        None => print_key_diff(session, json, false),
    }
}

pub(crate) async fn undelete(session: &mut Session, args: &Undelete) -> Result<(), CliError> {
    let (command, effect) = ("revert --to TIME", "restores");
    let Err(error) = undelete_key(session, args).await else {
        note_folder_hint(&args.key.0, command, effect);
        return Ok(());
    };
    Err(match folder_hint(&args.key.0, command, effect) {
        Some(hint) if matches!(error.exit_code(), exit::NOT_FOUND | exit::OTHER) => error.with_hint(hint),
        None if matches!(&error, CliError::Client(error) if error.has_code("key-not-found")) => {
            error.with_hint("the history has no record of it; if it was compacted, look for it in a backup".to_owned())
        }
        _ => error,
    })
}

async fn undelete_key(session: &mut Session, args: &Undelete) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    session.reject_curl("undelete")?;
    let request = Request::for_key(Method::Get, "/v1/history/", &args.key.0).with("limit", "2").flag("keys_only", true);
    let newest: Items<Item> = session.send(&request).await?.json()?;
    let key = escape_bytes(&args.key.0);
    let deleted = match newest.items.as_slice() {
        [newest, ..] if newest.r#type == "put" => {
            return Err(CliError::other(format!(
                "{key} is not deleted: it exists, last written at revision {}",
                newest.revision
            )));
        }
        [deleted, before] if before.r#type == "put" => deleted.revision,
        _ => {
            let problem = format!("the value that {key} had before it was deleted is no longer in the history");
            return Err(CliError::new(exit::COMPACTED, problem));
        }
    };
    let request = Request::new(Method::Post, "/v1/revert").with("key", &args.key.0).flag("leased", true);
    let request = request.with("to", (deleted - 1).to_string()).with("unchanged_since", deleted.to_string());
    let answer = session.send(&args.fence.add_to_request(request)).await.map_err(explain_refused_mark)?;
    print_response(session, mode, &answer, |done: Done| {
        Summary::new(format!("restored {key}, revision {}", done.revision), done.revision)
    })
}
