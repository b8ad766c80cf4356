//! Known bugs that a test run can switch on, as positive controls that prove the checks find them.
//!
//! Only `scripts/mutants.sh` builds with the feature `planted-bugs`. Without it, nothing reads `TENURE_MUTANT` and no
//! bug can be switched on. It must not know what the code that plants a bug does.

/// One planted bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// Log entries are acknowledged without a sync.
    NoFsyncOnAppend,
    /// A vote is acknowledged without a sync.
    NoFsyncOnVote,
    /// A failed sync is treated as successful.
    FsyncErrorIgnored,
    /// Damage in the middle of the log is cut off like a torn tail.
    DamagedMiddleCut,
    /// Entries are applied before this disk holds them.
    ApplyAheadOfFlush,
    /// A snapshot is published before this disk holds the log up to it.
    SnapshotAheadOfFlush,
    /// A linearizable read is served locally, without a read barrier.
    LocalReads,
    /// A read barrier stays valid for an election timeout, measured by the wall clock.
    LeaseReadsOnWallClock,
    /// A late response to an append that was sent before a read counts as that read's barrier.
    LateAnswersConfirm,
    /// An entry counts as applied before its data can be read.
    AppliedAheadOfData,
    /// The leader assumes that a follower has entries that were only sent to it.
    AckBeforeQuorum,
    /// A watch starts at the revision that it should start after.
    WatchResumesTwice,
    /// A watch that has fallen behind compaction silently skips the missing events.
    WatchSkipsCompacted,
    /// The events of one revision are delivered in two parts.
    WatchSplitsRevision,
    /// A bookmark reports the store's revision instead of the stream's.
    BookmarkAhead,
    /// A retried request is treated as a new one.
    RequestIdForgotten,
    /// Idempotency records age by the jump in log time at the start of a term.
    StepsAgeRequests,
    /// A former leader can expire leases.
    FormerLeaderExpires,
    /// A new leader does not give leases their full TTL.
    NewLeaderCutsLeases,
    /// A term starts before a quorum has reported its wall clocks.
    TermBeginsUnasked,
    /// A member that believes it is the leader answers keep-alives without confirming that with a quorum.
    KeepAliveWithoutQuorum,
    /// A snapshot has no idempotency records.
    SnapshotForgetsRequests,
    /// A snapshot has no leases.
    SnapshotForgetsLeases,
    /// A claim is granted from this member's local state, which may be stale.
    ClaimNotConfirmed,
    /// Apply flips a byte of any value that begins with "flip".
    FlipStateByte,
    /// A command is applied to the next namespace instead of its own.
    AppliesToNeighbour,
}

#[cfg(feature = "planted-bugs")]
impl Mutant {
    const ALL: &[Self] = &[
        Self::NoFsyncOnAppend,
        Self::NoFsyncOnVote,
        Self::FsyncErrorIgnored,
        Self::DamagedMiddleCut,
        Self::ApplyAheadOfFlush,
        Self::SnapshotAheadOfFlush,
        Self::LocalReads,
        Self::LeaseReadsOnWallClock,
        Self::LateAnswersConfirm,
        Self::AppliedAheadOfData,
        Self::AckBeforeQuorum,
        Self::WatchResumesTwice,
        Self::WatchSkipsCompacted,
        Self::WatchSplitsRevision,
        Self::BookmarkAhead,
        Self::RequestIdForgotten,
        Self::StepsAgeRequests,
        Self::FormerLeaderExpires,
        Self::NewLeaderCutsLeases,
        Self::TermBeginsUnasked,
        Self::KeepAliveWithoutQuorum,
        Self::AppliesToNeighbour,
        Self::SnapshotForgetsRequests,
        Self::SnapshotForgetsLeases,
        Self::ClaimNotConfirmed,
        Self::FlipStateByte,
    ];

    fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mutant| format!("{mutant:?}") == name)
    }
}

/// The planted bugs that were added after `Mutant` was released, which cannot get more variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LaterMutant {
    /// A replica that has lost its directory comes back under its old id.
    BlankReplicaKeepsNumber,
    /// A change to who is root is answered before every group has applied it.
    RightsAnsweredEarly,
    /// A relayed request is served from `default`.
    RelayForgetsNamespace,
    /// The peer port takes relayed requests from callers that are not members.
    RelayAdmitsAnybody,
    /// A namespace that is frozen for a move accepts writes.
    FrozenAcceptsWrites,
    /// A moving namespace's copy opens before the table has decided.
    CopyOpensEarly,
    /// A leader continues whatever log it finds in the backup, and a restore follows it by index alone.
    BackupSplicesHistories,
    /// The status of the backups gives every group the time of the newest one.
    BackupHidesStalledGroup,
    /// A leader without the key adds plain text to encrypted backups.
    BackupUploadsPlainText,
    /// A leader without a backup location raises no alarm.
    BackupMissesLeaderWithoutLocation,
    /// Only the leader that ships a move knows that the backup needs an image.
    BackupForgetsMove,
    /// A snapshot refers to a value file that was not synced.
    ValueFileNotSynced,
    /// A value file is removed although the older snapshot refers to it.
    ValueFileRemovedEarly,
    /// A member that has lost its disk comes back under its old id, and so votes again.
    WipedMemberKeepsId,
    /// A group removes a replica before its successor votes.
    ReplicaRemovedEarly,
    /// Autopilot makes a member a leader that has only just started.
    LeaderSentToStartingMember,
    /// Revoking a lease damages its namespace, except in `default`. It lets a test create a damaged namespace.
    RevokeDamagesNamespace,
    /// A record from a damaged block is put back without a check of its hash.
    RepairTrustsDamagedBlock,
    /// A value counts as lost although a member that may have it has not answered.
    RepairGivesUpEarly,
    /// A new replica gets its vote before the one that it replaces has lost its own.
    NewcomerVotesFirst,
    /// A leader stays although another voter could serve more members.
    LeaderIgnoresBrokenLinks,
}

#[cfg(feature = "planted-bugs")]
impl LaterMutant {
    const ALL: &[Self] = &[
        Self::BlankReplicaKeepsNumber,
        Self::RightsAnsweredEarly,
        Self::RelayForgetsNamespace,
        Self::RelayAdmitsAnybody,
        Self::FrozenAcceptsWrites,
        Self::CopyOpensEarly,
        Self::BackupSplicesHistories,
        Self::BackupHidesStalledGroup,
        Self::BackupUploadsPlainText,
        Self::BackupMissesLeaderWithoutLocation,
        Self::BackupForgetsMove,
        Self::ValueFileNotSynced,
        Self::ValueFileRemovedEarly,
        Self::WipedMemberKeepsId,
        Self::ReplicaRemovedEarly,
        Self::LeaderSentToStartingMember,
        Self::RevokeDamagesNamespace,
        Self::RepairTrustsDamagedBlock,
        Self::RepairGivesUpEarly,
        Self::NewcomerVotesFirst,
        Self::LeaderIgnoresBrokenLinks,
    ];

    fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mutant| format!("{mutant:?}") == name)
    }

    /// Returns whether this process was started with this bug.
    pub(crate) fn is_active(self) -> bool {
        static ACTIVE: std::sync::OnceLock<Option<LaterMutant>> = std::sync::OnceLock::new();
        *ACTIVE.get_or_init(|| Self::from_name(&read_selected_name()?)) == Some(self)
    }
}

#[cfg(not(feature = "planted-bugs"))]
impl LaterMutant {
    /// No bug is planted in this build.
    #[expect(clippy::unused_self, reason = "the same call in both builds")]
    pub(crate) const fn is_active(self) -> bool {
        false
    }
}

#[cfg(feature = "planted-bugs")]
fn read_selected_name() -> Option<String> {
    std::env::var("TENURE_MUTANT").ok().filter(|name| !name.is_empty())
}

/// Returns the bug selected by `TENURE_MUTANT`, which is read once.
///
/// # Panics
/// If the name is unknown. Otherwise a mistyped name would look like a check that missed the bug.
#[cfg(feature = "planted-bugs")]
#[must_use]
pub fn active() -> Option<Mutant> {
    static ACTIVE: std::sync::OnceLock<Option<Mutant>> = std::sync::OnceLock::new();
    *ACTIVE.get_or_init(|| {
        let name = read_selected_name().filter(|name| LaterMutant::from_name(name).is_none())?;
        let mutant = Mutant::from_name(&name);
        assert!(mutant.is_some(), "TENURE_MUTANT={name} names no mutant");
        mutant
    })
}

/// No bug is planted in this build.
#[cfg(not(feature = "planted-bugs"))]
#[must_use]
pub const fn active() -> Option<Mutant> {
    None
}

/// Returns whether this process was started with this bug.
#[must_use]
pub fn is_active(mutant: Mutant) -> bool {
    active() == Some(mutant)
}
