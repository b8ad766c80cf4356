//! Shows the plan of an apply or an undo, and asks whether to carry it out.

use crate::args::Approval;
use crate::client::Entry;
use crate::commands::history::approval::require_approval;
use crate::commands::history::versions::print_diff;
use crate::commands::masking::{MASK, describe_mark};
use owo_colors::Style;
use serde::Deserialize;
use tenure_schema::scalars::is_type_hint;
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::output::units::format_size;
use tenure_shell::output::{Printer, escape_bytes};

/// A longer value is shown as a diff below its key.
const INLINE_VALUE_BYTES_MAX: usize = 60;
const KEY_COLUMN_CHARS_MAX: usize = 50;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Plan {
    pub(super) items: Vec<Change>,
    pub(super) unchanged_since: i64,
    pub(super) undoes: Undone,
    pub(super) deleted: u64,
    unchanged: u64,
    excluded: u64,
    pub(super) left_alone: u64,
    watched: Vec<Watched>,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Undone {
    pub(super) revision: i64,
    pub(super) message: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Watched {
    watchers: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Change {
    /// Only its key is set.
    #[serde(flatten)]
    name: Entry,
    before: Option<Entry>,
    after: Option<Entry>,
    /// `false` if the caller may read one of the values only masked.
    compared: Option<bool>,
    /// This field and those below describe the write of `before`.
    revision: Option<i64>,
    at: Option<String>,
    by: Option<String>,
    message: Option<String>,
}

/// Returns a value that fits on its key's line.
fn format_inline(entry: &Entry, is_terminal: bool) -> Option<String> {
    if let Some(size) = entry.size {
        return Some(if is_terminal { format!("({})", format_size(size)) } else { format!("({size} bytes)") });
    }
    let value = entry.value_bytes();
    if value.len() > INLINE_VALUE_BYTES_MAX || value.trim_ascii_end().contains(&b'\n') {
        return None;
    }
    let added_type = entry.content_type.as_deref().filter(|content_type| is_type_hint(content_type, &value));
    if added_type.is_some() && value.is_empty() {
        return Some("null".to_owned());
    }
    let needs_quotes = value.is_empty()
        || added_type.is_some_and(|added_type| added_type.starts_with("text/"))
        || value.trim_ascii() != value;
    Some(if needs_quotes { format!("\"{}\"", escape_bytes(&value)) } else { escape_bytes(&value) })
}

impl Change {
    pub(super) fn key(&self) -> Vec<u8> {
        self.name.key_bytes()
    }

    fn describe_mark(&self) -> Option<String> {
        describe_mark(&self.key(), self.after.is_none())
    }

    fn print(&self, out: &mut Printer, width: usize) -> Result<(), CliError> {
        if let Some(line) = self.describe_mark() {
            let line =
                out.colourize(&line, if self.after.is_none() { Style::new().red() } else { Style::new().green() });
            return out.print_raw_line(line);
        }
        let is_secret = self.before.iter().chain(&self.after).any(Entry::is_masked);
        let (sign, style, values) = match (&self.before, &self.after) {
            (_, None) => ('-', Style::new().red(), Some(String::new())),
            (None, _) if is_secret => ('+', Style::new().green(), Some(MASK.to_owned())),
            (Some(_), _) if self.compared == Some(false) => {
                ('~', Style::new().yellow(), Some(format!("{MASK}, possibly unchanged")))
            }
            _ if is_secret => ('~', Style::new().yellow(), Some(MASK.to_owned())),
            (None, Some(after)) => ('+', Style::new().green(), format_inline(after, out.is_terminal())),
            (Some(before), Some(after)) if before.size.is_none() && before.value_bytes() == after.value_bytes() => {
                let [old, new] = [before, after]
                    .map(|entry| escape_bytes(entry.content_type.as_deref().unwrap_or("none").as_bytes()));
                ('~', Style::new().yellow(), Some(format!("content type {old} → {new}")))
            }
            (Some(before), Some(after)) => {
                let values = format_inline(before, out.is_terminal()).zip(format_inline(after, out.is_terminal()));
                ('~', Style::new().yellow(), values.map(|(old, new)| format!("{old} → {new}")))
            }
        };
        let key = escape_bytes(&self.key());
        let line = format!("{sign} {key:<width$}  {}", values.as_deref().unwrap_or_default());
        let line = out.colourize(line.trim_end(), style);
        out.print_raw_line(line)?;
        if values.is_some() {
            return Ok(());
        }
        let [before, after] = [&self.before, &self.after].map(|entry| entry.as_ref().map(Entry::value_bytes));
        print_diff(out, &before.unwrap_or_default(), &after.unwrap_or_default())
    }

    /// Says whose write would be lost, because it may be a hotfix that the files lack.
    fn print_last_write(&self, out: &mut Printer) -> Result<(), CliError> {
        let Some(revision) = self.revision else { return Ok(()) };
        let mut line = format!("    last changed at revision {revision}");
        line.extend(self.at.iter().map(|at| format!(", {at}")));
        line.extend(self.by.iter().map(|by| format!(", by {by}")));
        line.extend(self.message.iter().filter_map(|text| text.lines().next()).map(|first| format!(": {first}")));
        let line = out.colourize(&escape_bytes(line.as_bytes()), Style::new().dimmed());
        out.print_raw_line(line)
    }
}

impl Plan {
    /// Whether it deletes keys, and the source has none of the stored ones.
    pub(super) fn replaces_all_keys(&self) -> bool {
        let is_update = |change: &Change| change.before.is_some() && change.after.is_some();
        self.deleted > 0 && self.unchanged == 0 && !self.items.iter().any(is_update)
    }

    pub(super) fn print_changes(&self, out: &mut Printer) -> Result<(), CliError> {
        let values = self.items.iter().filter(|change| change.describe_mark().is_none());
        let widths = values.map(|change| escape_bytes(&change.key()).chars().count());
        let width = widths.max().unwrap_or(0).min(KEY_COLUMN_CHARS_MAX);
        for change in &self.items {
            change.print(out, width)?;
            // An undo replaces only the writes of the revision that it names.
            if self.undoes.revision == 0 {
                change.print_last_write(out)?;
            }
        }
        out.flush()
    }

    pub(super) fn count_changes(&self) -> String {
        format_count(self.items.len() as u64, "change", "changes")
    }

    /// Returns a sentence about what stays as it is, and who will notice the rest. It begins with a space, or is empty.
    pub(super) fn describe_rest(&self) -> String {
        let keys = |number| format_count(number, "key is", "keys are");
        let watchers = self.watched.iter().map(|watched| watched.watchers).sum();
        let parts = [
            (self.unchanged, format!("{} unchanged", keys(self.unchanged))),
            (self.excluded, format!("{} excluded", keys(self.excluded))),
            (self.left_alone, format!("{} skipped because of a TTL or a lease", keys(self.left_alone))),
            (watchers, format!("{} will be notified", format_count(watchers, "watcher", "watchers"))),
        ];
        let parts: Vec<_> = parts.into_iter().filter(|(number, _)| *number > 0).map(|(_, text)| text).collect();
        match parts.split_last() {
            None => String::new(),
            Some((only, [])) => format!(" {only}."),
            Some((last, others)) => format!(" {}, and {last}.", others.join(", ")),
        }
    }

    /// Returns only if the plan may be carried out.
    pub(super) fn require_approval(&self, approval: &Approval, question: &str) -> Result<(), CliError> {
        if self.items.is_empty() {
            return Ok(());
        }
        require_approval(approval.yes, &format!("{question}{}", self.describe_rest()))
    }
}
