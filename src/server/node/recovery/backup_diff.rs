//! Compares the current keys with those of a rebuilt backup, in bounded memory.
//!
//! It must not know where the backup came from, or who asks.

use bytes::Bytes;
use std::collections::VecDeque;
use tenure_env::yield_if_background;
use tenure_machine::View;
use tenure_model::{Caller, Failure, KeyRange, KeyValue, RangeOp, Revision, Why};
use tenure_service::Secrets;
use tenure_service::backup::continuous::{RestoreDryRun, RestoredKey};
use tenure_service::planner::{Action, KeyState, Pair, Planner};
use tokio_util::sync::CancellationToken;

const CHANGES_MAX: usize = 200;
const DIFFERING_KEYS_LISTED: usize = 3;
const VALUE_BYTES_MAX: usize = 4 << 10;
const PAGE_KEYS: u64 = 1_000;
const PAGE_BYTES: u64 = 1 << 20;

/// Reads a range in key order, one page at a time.
struct KeyCursor<'a> {
    view: &'a View,
    /// 0 selects the newest revision.
    revision: Revision,
    page: VecDeque<KeyValue>,
    /// The range after the page, or `None` if the page is the last.
    rest: Option<KeyRange>,
}

impl<'a> KeyCursor<'a> {
    fn new(view: &'a View, range: &KeyRange) -> Self {
        Self { view, revision: 0, page: VecDeque::new(), rest: Some(range.clone()) }
    }

    fn refill(&mut self) -> Result<(), Failure> {
        if self.page.is_empty()
            && let Some(range) = self.rest.take()
        {
            let op = RangeOp {
                revision: self.revision,
                limit: PAGE_KEYS,
                bytes_max: PAGE_BYTES,
                ..RangeOp::at_latest_revision(range)
            };
            let reply = self.view.range(&Caller::System, &op)?;
            let next_start =
                reply.kvs.last().filter(|_| reply.more).and_then(|last| KeyRange::key(last.key.clone()).end);
            self.rest = next_start.map(|start| KeyRange { start, end: op.range.end });
            self.page = reply.kvs.into();
        }
        Ok(())
    }
}

fn take_next_pair(before: &mut KeyCursor<'_>, after: &mut KeyCursor<'_>) -> Result<Option<Pair<KeyValue>>, Failure> {
    before.refill()?;
    after.refill()?;
    Ok(Pair::take_next(&mut before.page, &mut after.page, |entry| entry.key.clone()))
}

#[derive(Debug, Clone, Default)]
pub struct KeyDifferences {
    pub keys_in_backup: u64,
    pub count: u64,
    pub first_keys: Vec<Bytes>,
}

/// Compares all keys of a backup with those that a later state had at the backup's revision.
pub(super) fn find_differences(later: &View, backup: &View) -> Result<KeyDifferences, Failure> {
    let mut later = KeyCursor { revision: backup.revision(), ..KeyCursor::new(later, &KeyRange::all()) };
    let (mut backup, mut found) = (KeyCursor::new(backup, &KeyRange::all()), KeyDifferences::default());
    // A key's lease can change without a new revision.
    let without_lease = |entry: KeyValue| KeyValue { lease: 0, ..entry };
    while let Some(pair) = take_next_pair(&mut later, &mut backup)? {
        let key = pair.find_either().map(|entry| entry.key.clone());
        let Pair { before: expected, after: restored } = pair;
        found.keys_in_backup += u64::from(restored.is_some());
        if expected.map(without_lease) != restored.map(without_lease) {
            found.count += 1;
            found.first_keys.extend(key.filter(|_| found.first_keys.len() < DIFFERING_KEYS_LISTED));
        }
    }
    Ok(found)
}

/// Counts what a restore of `range` would do, and lists the first changes. The times and the revision are left at zero.
pub(super) fn compare_keys(
    current: &View,
    backup: &View,
    range: &KeyRange,
    cancelled: &CancellationToken,
) -> Result<RestoreDryRun, Failure> {
    let [mut current_secrets, mut backup_secrets] = [current, backup].map(|view| Secrets::from_view(view.clone()));
    let (mut current, mut backup) = (KeyCursor::new(current, range), KeyCursor::new(backup, range));
    let planner = Planner { named_key: Some(range.start.clone()), ..Planner::default() };
    let mut found = RestoreDryRun::default();
    while let Some(pair) = take_next_pair(&mut current, &mut backup)? {
        if cancelled.is_cancelled() {
            return Err(Failure::not_proposed(Why::ShuttingDown));
        }
        yield_if_background();
        let key = pair.find_either().map(|entry| entry.key.clone()).unwrap_or_default();
        let Pair { before: now, after: restored } = pair;
        let is_secret = current_secrets.contains(&key) || (restored.is_some() && backup_secrets.contains(&key));
        let [before, after] = [&now, &restored].map(|side| side.as_ref().map(|it| KeyState::from_entry(it, is_secret)));
        let action = planner.choose_action(&key, before, after);
        *match action {
            Action::Keep | Action::Exclude => &mut found.unchanged,
            Action::SkipLeased => &mut found.skipped_leased,
            Action::SkipSecret => &mut found.skipped_secrets,
            Action::Write => &mut found.written,
            Action::Delete => &mut found.deleted,
        } += 1;
        if !matches!(action, Action::Write | Action::Delete) {
            continue;
        }
        if found.changes.len() == CHANGES_MAX {
            found.has_more = true;
            continue;
        }
        found.changes.push(RestoredKey {
            key: Bytes::copy_from_slice(&key),
            is_secret,
            is_truncated: restored.iter().chain(&now).any(|entry| entry.value.len() > VALUE_BYTES_MAX),
            restored: restored.map(|entry| truncate_value(&entry.value)),
            current: now.map(|entry| truncate_value(&entry.value)),
        });
    }
    Ok(found)
}

/// Copies the start of a value, so that the rest can be freed. Text is cut between characters, so that it stays text.
fn truncate_value(value: &[u8]) -> Bytes {
    let length = match std::str::from_utf8(value) {
        Ok(text) => text.floor_char_boundary(VALUE_BYTES_MAX),
        Err(_) => value.len().min(VALUE_BYTES_MAX),
    };
    Bytes::copy_from_slice(&value[..length])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_cut_between_characters() {
        assert_eq!(truncate_value("€".repeat(2_000).as_bytes()), "€".repeat(1_365));
        assert_eq!(truncate_value(&[0xff; 5_000]).len(), VALUE_BYTES_MAX);
        assert_eq!(truncate_value(b"short"), "short");
    }
}
