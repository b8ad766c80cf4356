//! `get` and `ls`.

use crate::args::{Get, Ls, RawBytes, ReadFrom};
use crate::client::{Answer, Client, Entry, Error, Kind, Method, Request, WatchUpdate, format_api_duration, quote};
use crate::commands::masking::{MASK, SKIPPED_SECRET, flag_secrets, require_values};
use crate::commands::{KeyOrPrefix, select_key_or_prefix};
use owo_colors::Style;
use serde::Serialize;
use serde_json::json;
use std::time::Duration;
use tenure_agent::Feed;
use tenure_agent::format_event;
use tenure_client::internal::follow::{Follower, Position};
use tenure_env::host_time;
use tenure_shell::exit::{CliError, NOT_FOUND};
use tenure_shell::folders::{folder_hint, reject_neighbours};
use tenure_shell::formats::indexed::{SpringVariables, list_properties};
use tenure_shell::formats::manifest::write_manifest;
use tenure_shell::formats::nested::Nested;
use tenure_shell::formats::render::{self, NamedValue};
use tenure_shell::output::units::{format_duration_ms, format_size};
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::pages::{Page, Pager};
use tenure_shell::session::{Session, print_note, print_warning, with_read_options};
use tenure_shell::stored_schema::fetch_prefix_schema;

/// A whole listing, in the format of a single page.
#[derive(Debug, Serialize)]
struct Document<'a> {
    revision: i64,
    items: &'a [Entry],
    #[serde(skip_serializing_if = "Option::is_none")]
    prefixes: Option<Vec<String>>,
    more: bool,
}

const KV: &str = "/v1/kv/";
const RANGE: &str = "/v1/kv";
const REDRAW_AFTER: Duration = Duration::from_millis(200);
const RECONNECT_AFTER: Duration = Duration::from_millis(200);
/// Extra time allowed for the response after a wait ends.
const WAIT_MARGIN: Duration = Duration::from_secs(1);
/// `--wait` asks again this often, because a member that is cut off or hangs would miss the key.
const WAIT_STEP: Duration = Duration::from_secs(8);

pub(crate) async fn get(session: &mut Session, args: &Get) -> Result<(), CliError> {
    let is_export = args.tree || args.manifest.is_some();
    if !is_export && !args.exclusions.exclude.is_empty() {
        return Err(CliError::Usage("--exclude needs --tree or --manifest".to_owned()));
    }
    if args.indexed_lists && !matches!(session.mode, Mode::Properties | Mode::Env) {
        return Err(CliError::Usage("--indexed-lists needs -o properties or -o env".to_owned()));
    }
    match select_key_or_prefix(&args.target)? {
        KeyOrPrefix::Key(key) => get_key(session, args, key).await,
        KeyOrPrefix::Prefix(prefix) if is_export => export_configuration(session, args, prefix).await,
        KeyOrPrefix::Prefix(prefix) => get_prefix(session, args, prefix).await,
    }
}

/// JSON says which entries are secret, so that `import` and `apply` keep them secret.
fn flag_secrets_in_json(request: Request, mode: Mode) -> Request {
    if matches!(mode, Mode::Json | Mode::Ndjson) { flag_secrets(request) } else { request }
}

async fn get_key(session: &mut Session, args: &Get, key: &[u8]) -> Result<(), CliError> {
    let mut request = with_read_options(Request::for_key(Method::Get, KV, key), &args.read);
    if let Some(wait) = args.wait {
        request = request.with("wait", format_api_duration(wait)).with_wait(wait);
    }
    let raw = matches!(session.mode, Mode::Human | Mode::Value) && !args.meta;
    if !raw {
        request = flag_secrets_in_json(request.with("format", "json"), session.mode);
    }
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let answer = match args.wait {
        Some(wait) => wait_for_key(&session.client, &request, wait).await.map_err(CliError::from),
        None => session.send(&request).await,
    };
    let answer = answer.map_err(|error| match folder_hint(key, "get --prefix", "prints") {
        Some(hint) if error.exit_code() == NOT_FOUND => error.with_hint(hint),
        _ => error,
    })?;
    if let Some(revision) = answer.header("tenure-read-revision") {
        note_resolved_revision(&args.read, revision);
    }
    if raw {
        session.out.print_value(&answer.body)?;
        // On a terminal, add a newline so that the prompt starts on its own line. Scripts get the exact bytes.
        let newline = session.mode == Mode::Human && session.out.is_terminal() && !answer.body.ends_with(b"\n");
        return if newline { session.out.write_raw(b"\n") } else { Ok(()) };
    }
    match session.mode {
        Mode::Json => session.out.print_raw_json(&answer.body),
        Mode::Ndjson => session.out.print_json_line(&answer.json::<Entry>()?),
        Mode::Human | Mode::Value => print_entry_metadata(session, &answer.json()?),
        Mode::Env | Mode::Yaml | Mode::Properties => print_in_config_format(session, args, &[answer.json()?], b""),
    }
}

/// Waits for the whole time, across broken connections.
async fn wait_for_key(client: &Client, request: &Request, wait: Duration) -> Result<Answer, Error> {
    let deadline = host_time().saturating_add(wait);
    let mut was_connected = false;
    loop {
        let began = host_time();
        let step = deadline.saturating_sub(began).min(WAIT_STEP);
        let request = request.clone().with("wait", format_api_duration(step)).with_wait(step);
        if step.is_zero() {
            return client.send(&request).await;
        }
        // The client gives each endpoint the whole step, so the total needs its own timeout.
        let Ok(result) = tokio::time::timeout(step + WAIT_MARGIN, client.send(&request)).await else {
            client.switch_to_next_endpoint();
            continue;
        };
        let Err(error) = result else { return result };
        let waited = host_time().saturating_sub(began);
        was_connected |= waited > WAIT_MARGIN || !error.is_undelivered();
        match error.kind() {
            Kind::Unavailable if was_connected => tokio::time::sleep(RECONNECT_AFTER).await,
            Kind::NotFound if waited + WAIT_MARGIN > WAIT_STEP => {}
            _ => return Err(error),
        }
    }
}

/// If the user gave a time, notes which revision it resolved to.
fn note_resolved_revision(read: &ReadFrom, revision: impl std::fmt::Display) {
    if read.rev.as_ref().is_some_and(|when| when.revision().is_none()) {
        print_note(&format!("as of revision {revision}"));
    }
}

fn print_entry_metadata(session: &mut Session, entry: &Entry) -> Result<(), CliError> {
    let mut rows = vec![
        ("key", escape_bytes(&entry.key_bytes())),
        ("mod_revision", entry.mod_revision.to_string()),
        ("create_revision", entry.create_revision.to_string()),
        ("version", entry.version.to_string()),
    ];
    rows.extend(entry.content_type.clone().map(|content_type| ("content_type", escape_bytes(content_type.as_bytes()))));
    rows.extend(entry.lease.clone().map(|lease| ("lease", lease)));
    let (is_terminal, size) = (session.out.is_terminal(), entry.value_len());
    if let Some(ms) = entry.ttl_ms {
        let ttl = if is_terminal { format_duration_ms(ms) } else { format_api_duration(Duration::from_millis(ms)) };
        rows.push(("ttl", ttl));
    }
    rows.push(("size", if is_terminal { format_size(size) } else { size.to_string() }));
    rows.push(("value", escape_bytes(&entry.value_bytes())));
    for (name, value) in rows {
        let name = session.out.colourize(&format!("{name:<15}"), Style::new().bold());
        session.out.print_raw_line(format!("{name} {value}"))?;
    }
    Ok(())
}

async fn get_prefix(session: &mut Session, args: &Get, prefix: &[u8]) -> Result<(), CliError> {
    let read = &args.read;
    let request = with_read_options(Request::new(Method::Get, RANGE).with("prefix", prefix), read);
    let request = flag_secrets_in_json(request, session.mode);
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let mut pager = Pager::new(request);
    let mut gathered: Vec<Entry> = Vec::new();
    let mut revision = 0;
    while let Some(page) = pager.next_page(session).await? {
        revision = page.revision;
        match session.mode {
            Mode::Ndjson => page.items.iter().try_for_each(|entry| session.out.print_json_line(entry))?,
            Mode::Value => {
                require_values(&page.items)?;
                for entry in &page.items {
                    session.out.print_value(&entry.value_bytes())?;
                    session.out.write_raw(b"\n")?;
                }
            }
            Mode::Human | Mode::Json | Mode::Env | Mode::Yaml | Mode::Properties => gathered.extend(page.items),
        }
    }
    note_resolved_revision(read, revision);
    match session.mode {
        Mode::Ndjson | Mode::Value => Ok(()),
        Mode::Json => session.out.print_json(&Document { revision, items: &gathered, prefixes: None, more: false }),
        Mode::Human if gathered.is_empty() && session.out.is_terminal() => {
            session.out.print_line(describe_empty_prefix(prefix))
        }
        Mode::Human => {
            let row = |entry: &Entry| {
                let value = if entry.is_masked() { MASK.to_owned() } else { escape_bytes(&entry.value_bytes()) };
                vec![escape_bytes(&entry.key_bytes()), value]
            };
            session.out.print_table(&["KEY", "VALUE"], gathered.iter().map(row).collect())
        }
        Mode::Env | Mode::Yaml | Mode::Properties => {
            require_values(&gathered)?;
            reject_neighbours(session, prefix, gathered.iter().map(Entry::key_bytes))?;
            require_settings(args, &gathered, prefix)?;
            gathered.retain(|entry| session.mode != Mode::Env || !entry.is_folder_marker());
            print_in_config_format(session, args, &gathered, prefix)
        }
    }
}

/// Output that is meant as a program's settings would replace the good ones, if the prefix is misspelled.
fn require_settings(args: &Get, entries: &[Entry], prefix: &[u8]) -> Result<(), CliError> {
    if args.allow_empty || !entries.iter().all(Entry::is_folder_marker) {
        return Ok(());
    }
    let hint = "check the prefix with `tenure ls`, or add --allow-empty if it may have no keys";
    Err(CliError::new(NOT_FOUND, describe_empty_prefix(prefix)).with_hint(hint.to_owned()))
}

/// Prints the prefix as a tree, or as a Kubernetes manifest.
async fn export_configuration(session: &mut Session, args: &Get, prefix: &[u8]) -> Result<(), CliError> {
    let Get { read, exclusions, manifest, .. } = args;
    let modes: &[Mode] =
        if manifest.is_some() { &[Mode::Human, Mode::Yaml] } else { &[Mode::Human, Mode::Yaml, Mode::Json] };
    let mode = session.mode.require_one_of(modes)?;
    if manifest.is_some() && prefix.last().is_some_and(u8::is_ascii_alphanumeric) {
        return Err(CliError::Usage("with --manifest, --prefix must end in a separator, as in shop/".to_owned()));
    }
    let request = with_read_options(Request::new(Method::Get, RANGE).with("prefix", prefix), read);
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let mut page = Pager::new(flag_secrets(request)).read_all(session).await?;
    note_resolved_revision(read, page.revision);
    for typed in exclusions.remove_entries(prefix, &mut page.items)? {
        print_warning(&format!("--exclude {typed} matches no key"));
    }
    page.drop_leased_items();
    if manifest.is_none() && !args.inclusion.include_secrets {
        skip_secrets(args, &mut page.items, prefix)?;
    }
    require_values(&page.items)?;
    require_settings(args, &page.items, prefix)?;
    if let Some(name) = manifest {
        page.items.retain(|entry| !entry.is_folder_marker());
        let text = write_manifest(name, &page.items, prefix, print_warning)?;
        return session.out.print_value(text.as_bytes());
    }
    let schema = fetch_prefix_schema(session, prefix, read.stale).await?;
    let tree = Nested::from_entries(&page.items, prefix, &schema)?;
    let text = if mode == Mode::Json { tree.to_json_text()? } else { tree.to_yaml() };
    session.out.print_value(text.as_bytes())
}

/// A tree is meant for git. Whoever names one key means that key.
fn skip_secrets(args: &Get, entries: &mut Vec<Entry>, prefix: &[u8]) -> Result<(), CliError> {
    let secrets: Vec<_> = entries.extract_if(.., |entry| entry.is_secret && entry.key_bytes() != prefix).collect();
    for entry in &secrets {
        print_warning(&format!("{} {SKIPPED_SECRET}", escape_bytes(&entry.key_bytes())));
    }
    if secrets.is_empty() || args.allow_empty || !entries.iter().all(Entry::is_folder_marker) {
        return Ok(());
    }
    let error = CliError::new(NOT_FOUND, "all selected keys are secret, so the tree would be empty");
    Err(error.with_hint("add --include-secrets, or --allow-empty".to_owned()))
}

fn print_in_config_format(session: &mut Session, args: &Get, entries: &[Entry], prefix: &[u8]) -> Result<(), CliError> {
    let pairs = entries.iter().map(|entry| (entry.key_bytes(), entry.value_bytes()));
    let text = match session.mode {
        Mode::Env if args.indexed_lists => {
            let (mut spring, mut settings) = (SpringVariables::default(), Vec::new());
            for entry in entries {
                settings.extend(spring.list_variables(entry, prefix)?);
            }
            spring.format_warning().iter().for_each(|warning| print_warning(warning));
            render::render_env(settings)?
        }
        Mode::Env => render::render_env(pairs.map(|pair| NamedValue::from_pair_as_variable(pair, prefix)).collect())?,
        Mode::Properties => render::render_properties(
            &entries.iter().flat_map(|entry| list_properties(entry, prefix)).collect::<Vec<_>>(),
        )?,
        Mode::Yaml | Mode::Human | Mode::Json | Mode::Ndjson | Mode::Value => {
            render::render_yaml(&pairs.collect::<Vec<_>>(), prefix)?
        }
    };
    session.out.print_value(text.as_bytes())
}

pub(crate) async fn ls(session: &mut Session, args: &Ls) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let prefix = args.prefix.as_ref().map_or(&b""[..], |prefix| &prefix.0);
    let wants_values = matches!(mode, Mode::Json | Mode::Ndjson) && !args.keys;
    let mut request = with_read_options(Request::new(Method::Get, RANGE).with("prefix", prefix), &args.read)
        .flag("count_only", args.count && !is_search(args))
        .flag("keys_only", args.contains.is_none() && if args.count { is_search(args) } else { !wants_values });
    if wants_values && !args.count {
        request = flag_secrets(request);
    }
    if lists_one_level(args) {
        request = request.with("delimiter", "/");
    }
    if args.contains.is_some() {
        session.reject_curl("ls --contains")?;
    }
    if args.count && is_search(args) {
        session.reject_curl("ls --count --match")?;
        return print_match_count(session, ListingPager::new(request, args), mode).await;
    }
    if session.print_if_curl(&with_pattern(request.clone(), args))? {
        return Ok(());
    }
    if args.count {
        return print_key_count(session, &request, mode).await;
    }
    if !args.watch {
        return print_listing(session, args, mode, request).await.map(drop);
    }
    loop {
        let redraws = session.out.is_terminal();
        if redraws {
            session.out.clear_screen()?;
        }
        let revision = print_listing(session, args, mode, request.clone()).await?;
        session.out.flush()?;
        // This returns only on a terminal, when the listing must be redrawn.
        watch_listing_changes(session, args, mode, prefix, revision, redraws).await?;
    }
}

fn lists_one_level(args: &Ls) -> bool {
    !args.recursive && !args.count && !is_search(args)
}

fn is_search(args: &Ls) -> bool {
    args.pattern.is_some() || args.contains.is_some()
}

fn with_pattern(request: Request, args: &Ls) -> Request {
    match &args.pattern {
        Some(pattern) => request.with("match", pattern.as_bytes()),
        None => request,
    }
}

/// The pages of `ls`. The member applies `--match`, and this applies `--contains`.
struct ListingPager<'a> {
    pager: Pager,
    args: &'a Ls,
}

impl<'a> ListingPager<'a> {
    fn new(request: Request, args: &'a Ls) -> Self {
        Self { pager: Pager::new(with_pattern(request, args)), args }
    }

    async fn next_page(&mut self, session: &mut Session) -> Result<Option<Page>, CliError> {
        let mut page = self.pager.next_page(session).await?;
        if let (Some(page), Some(RawBytes(text))) = (&mut page, &self.args.contains) {
            for masked in page.items.iter().filter(|entry| entry.is_masked() && !text.is_empty()) {
                let key = escape_bytes(&masked.key_bytes());
                print_warning(&format!("{key} is not searched, because you may read it only masked"));
            }
            page.items
                .retain(|entry| text.is_empty() || entry.value_bytes().windows(text.len()).any(|part| part == text));
            for entry in page.items.iter_mut().filter(|entry| self.args.keys && !entry.is_masked()) {
                (entry.size, entry.value, entry.value_base64) = (Some(entry.value_len()), None, None);
            }
        }
        Ok(page)
    }
}

/// With `redraws`, waits for the next change under the prefix. Otherwise prints a line for each change, forever.
async fn watch_listing_changes(
    session: &mut Session,
    args: &Ls,
    mode: Mode,
    prefix: &[u8],
    revision: i64,
    redraws: bool,
) -> Result<(), CliError> {
    let request = Request::new(Method::Get, "/v1/watch").with("prefix", prefix).with("values", "false");
    let position = Position { revision, store: None };
    let mut follow = Feed::new("ls", Follower::from_position(session.client.clone(), request, prefix, position));
    loop {
        let mut events = match follow.next().await? {
            WatchUpdate::Events(events) => events,
            WatchUpdate::Synced(_) | WatchUpdate::Bookmark(_) | WatchUpdate::Reset(_) => continue,
        };
        if let Some(pattern) = &args.pattern {
            events.retain(|event| pattern.matches(&event.key));
            if events.is_empty() {
                continue;
            }
        }
        if redraws {
            // Wait briefly, so that a burst of writes causes only one redraw.
            tokio::time::sleep(REDRAW_AFTER).await;
            return Ok(());
        }
        for event in &events {
            match mode {
                Mode::Json | Mode::Ndjson => session.out.print_value(&event.line)?,
                Mode::Value => session.out.print_value(&event.key)?,
                _ => {
                    let line = format_event(&session.out, event);
                    session.out.write_raw(line.as_bytes())?;
                }
            }
            session.out.write_raw(b"\n")?;
        }
        session.out.flush()?;
    }
}

/// Prints one listing and returns its revision.
async fn print_listing(session: &mut Session, args: &Ls, mode: Mode, request: Request) -> Result<i64, CliError> {
    let mut pager = ListingPager::new(request, args);
    let mut is_empty = true;
    let mut listing = ListingPrinter { long: args.long, needs_header: args.long, ..ListingPrinter::default() };
    while let Some(page) = pager.next_page(session).await? {
        is_empty &= page.items.is_empty() && page.common_prefixes().next().is_none();
        listing.add_page(session, mode, page)?;
    }
    if let Some(pattern) = args.pattern.as_ref().filter(|_| is_empty && mode == Mode::Human) {
        print_note(&describe_failed_search(pattern.as_bytes()));
    } else if is_empty && mode == Mode::Human && session.out.is_terminal() {
        let prefix = args.prefix.as_ref().map_or(&b""[..], |prefix| &prefix.0);
        let text = if is_search(args) { "no key matches".to_owned() } else { describe_empty_prefix(prefix) };
        session.out.print_line(text)?;
    }
    if let Some(RawBytes(prefix)) = args.prefix.as_ref().filter(|prefix| is_empty && prefix.0.contains(&b'*')) {
        let hint =
            format!("hint: a prefix has no wildcards; `tenure ls --match {}` searches for a pattern", quote(prefix));
        print_note(&hint);
    }
    let revision = listing.revision;
    note_resolved_revision(&args.read, revision);
    if mode == Mode::Json {
        let ListingPrinter { entries, common_prefixes: groups, .. } = listing;
        let groups = groups.iter().map(|group| String::from_utf8_lossy(group).into_owned()).collect();
        let prefixes = lists_one_level(args).then_some(groups);
        let document = Document { revision, items: &entries, prefixes, more: false };
        session.out.print_json(&document)?;
    }
    Ok(revision)
}

fn describe_empty_prefix(prefix: &[u8]) -> String {
    if prefix.is_empty() { "no keys found".to_owned() } else { format!("no key begins with {}", escape_bytes(prefix)) }
}

fn describe_failed_search(pattern: &[u8]) -> String {
    let star_unless = |has_star: bool| if has_star { &b""[..] } else { &b"*"[..] };
    let wider = [star_unless(pattern.starts_with(b"*")), pattern, star_unless(pattern.ends_with(b"*"))].concat();
    if wider == pattern {
        return "no key matches".to_owned();
    }
    format!("no key matches; the pattern must match the whole key, so try --match {}", quote(&wider))
}

/// Counts the matches here, because a member searches only a page at a time.
async fn print_match_count(session: &mut Session, mut pager: ListingPager<'_>, mode: Mode) -> Result<(), CliError> {
    let (mut revision, mut count) = (0, 0);
    while let Some(page) = pager.next_page(session).await? {
        revision = page.revision;
        count += page.items.len();
    }
    match mode {
        Mode::Json => session.out.print_json(&json!({ "revision": revision, "count": count })),
        Mode::Ndjson => session.out.print_json_line(&json!({ "revision": revision, "count": count })),
        _ => session.out.print_line(count.to_string()),
    }
}

async fn print_key_count(session: &mut Session, request: &Request, mode: Mode) -> Result<(), CliError> {
    let answer = session.send(request).await?;
    match mode {
        Mode::Json | Mode::Ndjson => session.out.print_raw_json(&answer.body),
        _ => {
            let page: Page = answer.json()?;
            session.out.print_line(page.count.unwrap_or(0).to_string())
        }
    }
}

/// Prints pages as they arrive, or collects them if the output is a single JSON document.
#[derive(Debug, Default)]
struct ListingPrinter {
    long: bool,
    needs_header: bool,
    revision: i64,
    entries: Vec<Entry>,
    common_prefixes: Vec<Vec<u8>>,
}

impl ListingPrinter {
    fn add_page(&mut self, session: &mut Session, mode: Mode, page: Page) -> Result<(), CliError> {
        self.revision = page.revision;
        let groups: Vec<Vec<u8>> = page.common_prefixes().collect();
        match mode {
            Mode::Json => {
                self.entries.extend(page.items);
                self.common_prefixes.extend(groups);
                Ok(())
            }
            Mode::Ndjson => {
                page.items.iter().try_for_each(|entry| session.out.print_json_line(entry))?;
                let group =
                    |group: &Vec<u8>| session.out.print_json_line(&json!({ "prefix": String::from_utf8_lossy(group) }));
                groups.iter().try_for_each(group)
            }
            _ => self.print_rows(session, mode, &page.items, groups),
        }
    }

    /// Prints keys and common prefixes in one sorted list, like a directory listing.
    fn print_rows(
        &mut self,
        session: &mut Session,
        mode: Mode,
        items: &[Entry],
        groups: Vec<Vec<u8>>,
    ) -> Result<(), CliError> {
        let mut rows: Vec<(Vec<u8>, Option<&Entry>)> =
            items.iter().map(|item| (item.key_bytes(), Some(item))).collect();
        rows.extend(groups.into_iter().map(|group| (group, None)));
        rows.sort_by(|left, right| left.0.cmp(&right.0));
        let is_terminal = session.out.is_terminal();
        // A size with a unit needs a wider column.
        let pad = |size: &str| if is_terminal { format!("{size:>11}") } else { size.to_owned() };
        let size_cell = |bytes: u64| if is_terminal { pad(&format_size(bytes)) } else { bytes.to_string() };
        if !(is_terminal && rows.is_empty()) && std::mem::take(&mut self.needs_header) {
            let header = format_long_row("REVISION", "VERSION", &pad("SIZE"), "TYPE", "KEY");
            let header = session.out.colourize(&header, Style::new().bold());
            session.out.print_raw_line(header)?;
        }
        for (key, entry) in rows {
            if mode == Mode::Value {
                session.out.print_value(&key)?;
                session.out.write_raw(b"\n")?;
                continue;
            }
            let name = match entry {
                Some(_) => escape_bytes(&key),
                None => session.out.colourize(&escape_bytes(&key), Style::new().blue().bold()),
            };
            let line = match (self.long, entry) {
                (false, _) => name,
                (true, None) => format_long_row("-", "-", &pad("-"), "-", &name),
                (true, Some(entry)) => format_long_row(
                    &entry.mod_revision.to_string(),
                    &entry.version.to_string(),
                    &if entry.is_masked() { pad(MASK) } else { size_cell(entry.value_len()) },
                    &escape_bytes(entry.content_type.as_deref().unwrap_or("-").as_bytes()),
                    &name,
                ),
            };
            session.out.print_raw_line(line)?;
        }
        Ok(())
    }
}

/// Formats a line of the long listing. The name comes last, so that lines can be printed before all pages have arrived.
fn format_long_row(revision: &str, version: &str, size: &str, content_type: &str, name: &str) -> String {
    format!("{revision:>12} {version:>8} {size:>9}  {content_type:<24} {name}")
}
