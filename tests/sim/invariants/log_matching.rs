//! Log matching: if two logs have an entry with the same index, term and leader, that entry and the ones before it are
//! identical.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use tenure_raft::MemberId;
use tenure_storage::wal::{Wal, WalEntry};

/// How many entries back each check goes. Older entries have been checked before, or are committed.
const ENTRIES_PER_CHECK: u64 = 64;
const HEADER_BYTES: usize = 26;

#[derive(Debug, Default)]
pub(crate) struct LogMatching {
    /// For each position: the entry's hash, and the position before it.
    seen: BTreeMap<EntryId, (u64, Option<EntryId>)>,
    pub(crate) entries_checked: u64,
}

/// Index, term and leader.
type EntryId = (u64, u64, u64);

fn parse_entry_id(entry: &WalEntry) -> Option<EntryId> {
    let number = |from: usize| Some(u64::from_le_bytes(entry.bytes.get(from..from + 8)?.try_into().ok()?));
    let head = entry.bytes.len() >= HEADER_BYTES;
    head.then(|| Some((number(18)?, number(2)?, number(10)?))).flatten()
}

impl LogMatching {
    pub(crate) fn check_log(&mut self, member: MemberId, wal: &Wal) -> Option<String> {
        let last = wal.last_index()?;
        let first = wal.first_index()?.max(last.saturating_sub(ENTRIES_PER_CHECK));
        let entries = wal.read(first, last + 1, usize::MAX).ok()?;
        let mut before = None;
        for entry in &entries {
            let Some(at) = parse_entry_id(entry) else {
                return Some(format!("log matching: member {member} has an unreadable entry {}", entry.index));
            };
            let mut hasher = DefaultHasher::new();
            entry.bytes.hash(&mut hasher);
            let digest = hasher.finish();
            self.entries_checked += 1;
            let known = self.seen.entry(at).or_insert((digest, before));
            if known.0 != digest {
                return Some(format!("log matching: member {member} has another entry at {at:?} than others"));
            }
            if known.1.is_some() && before.is_some() && known.1 != before {
                return Some(format!(
                    "log matching: before {at:?} member {member} has {before:?}, another has {:?}",
                    known.1
                ));
            }
            known.1 = known.1.or(before);
            before = Some(at);
        }
        None
    }
}
