//! `history`: former versions of a key, and what each changed.

use crate::args::History;
use crate::client::{Method, Request, from_text_or_base64};
use crate::commands::masking::{MASK, print_masked_diff};
use owo_colors::Style;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use similar::algorithms::{Capture, Compact, Replace, myers};
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_shell::exit::{CliError, NOT_FOUND};
use tenure_shell::folders::folder_hint;
use tenure_shell::output::units::format_size;
use tenure_shell::output::{Mode, Printer, escape_bytes};
use tenure_shell::session::{Session, print_note, print_warning};

const PAGE_MAX: u64 = 1000;
const CONTEXT_LINES: usize = 3;
/// Finding the shortest diff can take quadratic time. After this long, the rest is shown as removed and added.
const DIFF_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug, Deserialize)]
struct HistoryPage {
    revision: i64,
    #[serde(default)]
    compacted_before: i64,
    items: Vec<Value>,
    #[serde(default)]
    more: bool,
    next_before: Option<i64>,
}

/// All requested versions, in the format of a single page.
#[derive(Debug, Serialize)]
struct Document {
    revision: i64,
    compacted_before: i64,
    items: Vec<Value>,
    more: bool,
}

#[derive(Debug, Deserialize)]
struct Item {
    r#type: String,
    revision: i64,
    version: Option<i64>,
    value: Option<String>,
    value_base64: Option<String>,
    #[serde(default)]
    secret: bool,
    reason: Option<String>,
    at: Option<String>,
    by: Option<String>,
    by_namespace: Option<String>,
    message: Option<String>,
}

impl Item {
    fn value_bytes(&self) -> Vec<u8> {
        from_text_or_base64(self.value.as_deref(), self.value_base64.as_deref())
    }

    fn is_put(&self) -> bool {
        self.r#type == "put"
    }

    /// Returns the version of a put, or `None` for a delete.
    fn put_version(&self) -> Option<i64> {
        self.version.filter(|_| self.is_put())
    }

    /// A terminal gets the words of `log`. A pipe gets the API's type and reason, which scripts parse.
    fn describe_change(&self, is_terminal: bool) -> String {
        if is_terminal {
            return describe_event_type(&self.r#type, self.version.unwrap_or(0), self.reason.as_deref()).to_owned();
        }
        match &self.reason {
            Some(reason) if !self.is_put() => format!("{} ({reason})", self.r#type),
            _ => self.r#type.clone(),
        }
    }
}

/// Describes a put or a delete in a word or two.
pub(super) fn describe_event_type(event_type: &str, version: i64, reason: Option<&str>) -> &'static str {
    match (event_type, version, reason) {
        ("put", 1, _) => "created",
        ("put", ..) => "changed",
        (_, _, Some("expired")) => "expired",
        (_, _, Some("lease_revoked")) => "lease ended",
        _ => "deleted",
    }
}

pub(crate) async fn show_history(session: &mut Session, args: &History) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let base = args.secrets.mask_unless_set(Request::for_key(Method::Get, "/v1/history/", &args.key.0));
    // The diff of the oldest version shown needs one more version.
    let wanted = if args.diff { args.limit.saturating_add(1) } else { args.limit };
    let request = base.with("limit", wanted.min(PAGE_MAX).to_string());
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let answer = session.send(&request).await;
    let answer = answer.map_err(|error| match folder_hint(&args.key.0, "log", "lists the changes of") {
        Some(hint) if error.exit_code() == NOT_FOUND => error.with_hint(hint),
        _ => error,
    })?;
    let mut page: HistoryPage = answer.json()?;
    let mut items = std::mem::take(&mut page.items);
    while let Some(before) = page.next_before.filter(|_| page.more && len_as_u64(&items) < wanted) {
        let rest = wanted - len_as_u64(&items);
        let request = request.clone().with("limit", rest.min(PAGE_MAX).to_string()).with("before", before.to_string());
        page = match session.send(&request).await {
            Err(CliError::Client(error)) if error.has_code("value-lost") => {
                print_warning(&format!("the history ends early: {error}"));
                break;
            }
            answer => answer?.json()?,
        };
        items.append(&mut page.items);
    }
    if len_as_u64(&items) > args.limit || (page.more && len_as_u64(&items) == args.limit) {
        note_limit("versions", args.limit);
    }
    if mode == Mode::Human {
        note_cluster_user_writes(&items);
        let parse = |item| {
            serde_json::from_value(item).map_err(|error| CliError::other(format!("invalid history response: {error}")))
        };
        let items = items.into_iter().map(parse).collect::<Result<Vec<Item>, _>>()?;
        return if args.diff {
            print_version_diffs(session, &items, args.limit, page.more)
        } else {
            print_version_table(session, &items)
        };
    }
    items.truncate(usize::try_from(args.limit).unwrap_or(usize::MAX));
    match mode {
        Mode::Ndjson => items.iter().try_for_each(|item| session.out.print_json_line(item)),
        _ => session.out.print_json(&Document {
            revision: page.revision,
            compacted_before: page.compacted_before,
            items,
            more: page.more,
        }),
    }
}

pub(super) fn note_limit(items: &str, limit: u64) {
    print_note(&format!("older {items} are not shown because the limit is {limit}; raise -n to see more"));
}

/// Notes which revisions were written by a user of the cluster, if the list also has a user of this namespace with the
/// same name. The `BY` column has only names, because scripts parse it.
pub(super) fn note_cluster_user_writes(items: &[Value]) {
    let (visits, own): (Vec<_>, Vec<_>) =
        items.iter().flat_map(Item::deserialize).partition(|item| item.by_namespace.is_some());
    let own: BTreeSet<_> = own.iter().map(|item| item.by.as_deref()).collect();
    let visits = visits.iter().filter(|item| own.contains(&item.by.as_deref()));
    let mut revisions: Vec<String> = visits.map(|item| item.revision.to_string()).collect();
    revisions.dedup();
    if !revisions.is_empty() {
        let (noun, verb) = if revisions.len() == 1 { ("revision", "was") } else { ("revisions", "were") };
        print_note(&format!(
            "{noun} {} {verb} written by a cluster user, not by a user of this namespace",
            revisions.join(", ")
        ));
    }
}

fn len_as_u64(items: &[Value]) -> u64 {
    u64::try_from(items.len()).unwrap_or(u64::MAX)
}

fn print_version_table(session: &mut Session, items: &[Item]) -> Result<(), CliError> {
    let is_terminal = session.out.is_terminal();
    let row = |item: &Item| {
        let version = item.put_version().map_or("-".to_owned(), |version| version.to_string());
        let (at, by) = (item.at.clone().unwrap_or_default(), item.by.clone().unwrap_or_default());
        let value = if item.secret { MASK.to_owned() } else { escape_bytes(&item.value_bytes()) };
        vec![item.revision.to_string(), version, item.describe_change(is_terminal), at, by, value]
    };
    let rows = items.iter().map(|item| (row(item), item.message.clone())).collect();
    print_table_with_messages(&mut session.out, &["REVISION", "VERSION", "CHANGE", "AT", "BY", "VALUE"], rows)
}

/// Adds a last column with the first line of each message. Without any message, the table stays as scripts know it.
pub(super) fn print_table_with_messages(
    out: &mut Printer,
    names: &[&str],
    rows: Vec<(Vec<String>, Option<String>)>,
) -> Result<(), CliError> {
    if rows.iter().all(|(_, message)| message.is_none()) {
        return out.print_list("changes", names, rows.into_iter().map(|(row, _)| row).collect());
    }
    let add_message = |(mut row, message): (Vec<String>, Option<String>)| {
        row.push(escape_bytes(message.unwrap_or_default().lines().next().unwrap_or_default().as_bytes()));
        row
    };
    out.print_table(&[names, &["MESSAGE"]].concat(), rows.into_iter().map(add_message).collect())
}

/// Prints a message below a heading, indented so that it cannot be taken for a part of a diff.
pub(super) fn print_message(out: &mut Printer, message: Option<&str>) -> Result<(), CliError> {
    message
        .unwrap_or_default()
        .lines()
        .try_for_each(|line| out.print_line(format!("    {}", escape_bytes(line.as_bytes()))))
}

/// Prints each version, newest first, as a diff against its predecessor. The version that created the key is compared
/// with an empty value.
fn print_version_diffs(session: &mut Session, items: &[Item], limit: u64, more: bool) -> Result<(), CliError> {
    let shown_items = usize::try_from(limit).unwrap_or(usize::MAX).min(items.len());
    for (index, item) in items.iter().take(shown_items).enumerate() {
        let version = item.put_version().map_or(String::new(), |version| format!("  version {version}"));
        let at = item.at.as_ref().map_or(String::new(), |at| format!("  {at}"));
        let by = item.by.as_ref().map_or(String::new(), |by| format!("  by {by}"));
        let change = item.describe_change(session.out.is_terminal());
        let head = format!("revision {}{version}  {change}{at}{by}", item.revision);
        let head = session.out.colourize(&head, Style::new().yellow());
        session.out.print_raw_line(head)?;
        print_message(&mut session.out, item.message.as_deref())?;
        let older = items.get(index + 1);
        if item.secret || older.is_some_and(|older| older.secret) {
            print_masked_diff(&mut session.out)?;
            continue;
        }
        if older.is_none() && (more || item.put_version().is_some_and(|version| version > 1)) {
            session.out.print_line("  (the previous version is no longer in the history)")?;
            continue;
        }
        let before = older.map(Item::value_bytes).unwrap_or_default();
        print_diff(&mut session.out, &before, &item.value_bytes())?;
    }
    Ok(())
}

/// Prints a unified diff of two values, or only their sizes if either is binary.
pub(in crate::commands) fn print_diff(out: &mut Printer, before: &[u8], after: &[u8]) -> Result<(), CliError> {
    for line in diff_lines(before, after) {
        let style = match line.as_bytes().first() {
            Some(b'+') => Style::new().green(),
            Some(b'-') => Style::new().red(),
            _ => Style::new(),
        };
        let line = out.colourize(&line, style);
        out.print_raw_line(line)?;
    }
    Ok(())
}

fn diff_lines(before: &[u8], after: &[u8]) -> Vec<String> {
    let (Ok(before_text), Ok(after_text)) = (std::str::from_utf8(before), std::str::from_utf8(after)) else {
        let [old, new] = [before, after].map(|value| format_size(value.len() as u64));
        return vec![format!("  (binary value: {old} → {new})")];
    };
    let [before, after] = [before_text, after_text].map(|text| text.split_inclusive('\n').collect::<Vec<_>>());
    // `similar`'s other entry points would compile all of its algorithms, which is over a megabyte of code.
    let mut found = Compact::new(Replace::new(Capture::new()), &before, &after);
    let deadline = Some(tenure_env::instant_after(DIFF_TIMEOUT));
    let Ok(()) = myers::diff_deadline(&mut found, &before, 0..before.len(), &after, 0..after.len(), deadline);
    let hunks = similar::group_diff_ops(found.into_inner().into_inner().into_ops(), CONTEXT_LINES);
    let said = hunks.iter().flatten().flat_map(|op| op.iter_changes(&before, &after)).map(|line| {
        let (sign, text) = (line.tag(), line.value());
        format!("{sign}{}", escape_bytes(text.strip_suffix('\n').unwrap_or(text).as_bytes()))
    });
    said.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diff_shows_changed_lines() {
        assert_eq!(diff_lines(b"a\nb\nc\n", b"a\nB\nc\n"), [" a", "-b", "+B", " c"]);
        assert_eq!(diff_lines(b"", b"new"), ["+new"]);
        assert_eq!(diff_lines(b"same", b"same"), Vec::<String>::new());
        assert_eq!(diff_lines(b"\xff", b"text"), ["  (binary value: 1 B → 4 B)"]);
        assert_eq!(diff_lines(b"", b"\x1b[2J\n"), ["+\\u{1b}[2J"]);
    }
}
