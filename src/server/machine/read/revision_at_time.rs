//! Maps a log time to a revision.

use super::ReadSource;
use crate::state::scalars::Numbers;
use tenure_model::{Fault, Revision};

impl ReadSource<'_> {
    /// Returns the newest revision at a log time, or the oldest retained revision if the time is earlier than that.
    /// Records from older releases have no timestamps, so for them the result may be too old by the timeline's
    /// granularity.
    pub(crate) fn revision_at_time(&self, at_ms: u64) -> Result<Revision, Fault> {
        let Numbers { revision: current, compacted, .. } = self.root.numbers;
        let oldest = compacted.max(1);
        // Every revision above `high` was written later. A skipped revision gets the time of the next stored one.
        let (mut low, mut high, mut is_dated) = (oldest, current, false);
        while low < high {
            let middle = high - (high - low) / 2;
            match self.root.values.store.first_write_time_from(middle)? {
                Some((_, written_ms)) if written_ms <= at_ms => (low, is_dated) = (middle, written_ms != 0),
                _ => high = middle - 1,
            }
        }
        let store = &self.root.values.store;
        // The search has passed over missing records. If the next revision has no others, it may be the answer.
        if low < current && store.first_write_time_from(low + 1)?.is_none_or(|(next, _)| next > low + 1) {
            store.get(low + 1, 0)?;
        }
        if is_dated {
            return Ok(low);
        }
        Ok(self.root.timeline.revision_at_time(at_ms, current).unwrap_or(oldest).clamp(oldest, low))
    }
}
