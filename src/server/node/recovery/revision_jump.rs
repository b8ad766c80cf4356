//! Chooses the revision at which a restored store continues.
//!
//! Nothing records how far the lost history got, or an earlier restore of the same backup. But no store makes a million
//! revisions a second. So a restore continues at the number of microseconds since a fixed date, which is above all that
//! earlier ones have reached. That works until the year 2097, and stays below 2^53. This module must not read a clock.

use tenure_model::Revision;
use tenure_model::limits::{LOST_REVISIONS, REVISION_JUMP_MAX};

/// 2026-01-01. A recent date keeps the numbers short.
const EPOCH_MS: u64 = 1_767_225_600_000;
const REVISIONS_PER_MS: u64 = 1_000;

/// Each namespace's revision is raised to `floor`, and then by `bump`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RevisionJump {
    pub(super) floor: Revision,
    pub(super) bump: Revision,
}

impl RevisionJump {
    /// `highest` is the highest revision in a backup from `taken_ms`. The user asks to skip at least `asked` revisions.
    pub(super) fn choose(highest: Revision, taken_ms: u64, now_ms: u64, asked: Revision) -> Self {
        let by_clock = count_revisions_between(EPOCH_MS, now_ms);
        if highest.saturating_add(asked) < by_clock {
            return Self { floor: by_clock, bump: 0 };
        }
        // The store is ahead of this clock, or the user wants it to be. A later restore must still jump further.
        Self {
            floor: by_clock.min(highest),
            bump: asked.max(LOST_REVISIONS) + count_revisions_between(taken_ms, now_ms),
        }
    }
}

/// The result is capped, so that a clock that is centuries ahead leaves room for writes.
fn count_revisions_between(from_ms: u64, to_ms: u64) -> Revision {
    let count = to_ms.saturating_sub(from_ms).saturating_mul(REVISIONS_PER_MS);
    Revision::try_from(count).unwrap_or(Revision::MAX).min(REVISION_JUMP_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::limits::REVISION_MAX;

    const TAKEN_MS: u64 = EPOCH_MS + 365 * 86_400_000;

    fn restore(highest: Revision, taken_ms: u64, now_ms: u64, asked: Revision) -> Revision {
        let RevisionJump { floor, bump } = RevisionJump::choose(highest, taken_ms, now_ms, asked);
        highest.max(floor) + bump
    }

    #[test]
    fn later_restore_is_above_what_an_earlier_one_has_reached() {
        let first = restore(7, TAKEN_MS, TAKEN_MS + 1_000, 0);
        let of_first = restore(first + 100_000, TAKEN_MS + 2_000, TAKEN_MS + 3_000, 0);
        let again = restore(7, TAKEN_MS, TAKEN_MS + 4_000, 0);
        assert!(7 + LOST_REVISIONS < first && first + 200_000 < of_first && of_first + 100_000 < again);
    }

    #[test]
    fn restores_differ_even_if_the_store_is_ahead_of_the_clock() {
        for (highest, asked) in [(REVISION_JUMP_MAX, 0), (7, REVISION_JUMP_MAX)] {
            let [first, second] = [1_000, 2_000].map(|ms| restore(highest, TAKEN_MS, TAKEN_MS + ms, asked));
            assert!(highest + asked.max(LOST_REVISIONS) <= first && first + 100_000 < second);
        }
    }

    #[test]
    fn wrong_clock_still_jumps_and_leaves_room() {
        assert_eq!(restore(7, TAKEN_MS, 0, 0), 7 + LOST_REVISIONS);
        assert!(restore(7, TAKEN_MS, u64::MAX, 0) < REVISION_MAX / 2);
    }
}
