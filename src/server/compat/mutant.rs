//! The planted bugs that were released. The options of Raft and of the log name them, so that a test can plant a bug in
//! one member or one log.

use crate::storage::mutant::PlantedBug;

macro_rules! released_mutants {
    ($($name:ident)*) => {
        /// One planted bug.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mutant {
            $($name,)*
        }

        impl From<Mutant> for PlantedBug {
            fn from(mutant: Mutant) -> Self {
                match mutant {
                    $(Mutant::$name => Self::$name,)*
                }
            }
        }

        const fn to_mutant(bug: Option<PlantedBug>) -> Option<Mutant> {
            match bug {
                $(Some(PlantedBug::$name) => Some(Mutant::$name),)*
                _ => None,
            }
        }
    };
}

released_mutants! {
    NoFsyncOnAppend NoFsyncOnVote FsyncErrorIgnored DamagedMiddleCut ApplyAheadOfFlush SnapshotAheadOfFlush LocalReads
    LeaseReadsOnWallClock LateAnswersConfirm AppliedAheadOfData AckBeforeQuorum WatchResumesTwice WatchSkipsCompacted
    WatchSplitsRevision BookmarkAhead RequestIdForgotten StepsAgeRequests FormerLeaderExpires NewLeaderCutsLeases
    TermBeginsUnasked KeepAliveWithoutQuorum SnapshotForgetsRequests SnapshotForgetsLeases ClaimNotConfirmed
    FlipStateByte AppliesToNeighbour
}

/// Returns the bug that `TENURE_MUTANT` selects, if `Mutant` has it.
///
/// # Panics
/// If the name is unknown.
#[cfg(feature = "planted-bugs")]
#[must_use]
pub fn active() -> Option<Mutant> {
    to_mutant(PlantedBug::find_selected())
}

/// No bug is planted in this build.
#[cfg(not(feature = "planted-bugs"))]
#[must_use]
pub const fn active() -> Option<Mutant> {
    to_mutant(PlantedBug::find_selected())
}

/// Returns whether this process was started with this bug.
#[must_use]
pub fn is_active(mutant: Mutant) -> bool {
    PlantedBug::from(mutant).is_active()
}
