//! Maps a time of day to a revision.

use super::ReadSource;
use crate::state::scalars::Numbers;
use tenure_model::log::time::Occurrence;
use tenure_model::{Fault, Revision};

impl ReadSource<'_> {
    /// Returns the newest revision at a time of day, or the oldest one of the occurrence if the time is earlier than that.
    /// Records from older releases have no timestamps, so for them the result may be too old by the timeline's
    /// granularity.
    pub(crate) fn revision_at_time(&self, at_ms: u64, within: Occurrence) -> Result<Revision, Fault> {
        let Numbers { revision: current, compacted, .. } = self.root.numbers;
        let oldest = within.after.map_or(compacted.max(1), |step| step.revision);
        let newest = within.before.map_or(current, |step| step.revision);
        // Every revision above `high` was written later. A skipped revision gets the time of the next stored one.
        let (mut low, mut high, mut is_dated) = (oldest, newest, false);
        while low < high {
            let middle = high - (high - low) / 2;
            match self.root.values.store.first_write_time_from(middle)? {
                Some((main, written_ms)) if written_ms <= at_ms && main <= newest => {
                    (low, is_dated) = (middle, written_ms != 0)
                }
                _ => high = middle - 1,
            }
        }
        let store = &self.root.values.store;
        // The search has passed over missing records. If the next revision has no others, it may be the answer.
        if low < newest && store.first_write_time_from(low + 1)?.is_none_or(|(next, _)| next > low + 1) {
            store.get(low + 1, 0)?;
        }
        if is_dated || low == oldest {
            return Ok(low);
        }
        Ok(self.root.timeline.revision_at_time(at_ms, current).unwrap_or(oldest).clamp(oldest, low))
    }
}
