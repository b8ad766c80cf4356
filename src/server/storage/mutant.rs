//! Known bugs that a test run can switch on, as positive controls that prove the checks find them.
//!
//! Only the builds for checks have the feature `planted-bugs`. Without it, nothing reads `TENURE_MUTANT` and no bug can
//! be switched on. It must not know what the code that plants a bug does.

/// Defines `PlantedBug`, and the list of its variants.
macro_rules! planted_bugs {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum PlantedBug {
            $($(#[$doc])* $name,)*
        }

        #[cfg(feature = "planted-bugs")]
        const ALL: &[PlantedBug] = &[$(PlantedBug::$name),*];
    };
}

planted_bugs! {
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
    /// A member whose log is damaged votes as though it had never had the lost entries.
    VoteIgnoresLostEntries,
}

impl PlantedBug {
    /// Returns whether this process was started with this bug.
    pub fn is_active(self) -> bool {
        Self::find_selected() == Some(self)
    }

    /// Returns the bug that `TENURE_MUTANT` selects, which is read once.
    ///
    /// # Panics
    /// If the name is unknown. Otherwise a mistyped name would look like a check that missed the bug.
    #[cfg(feature = "planted-bugs")]
    pub fn find_selected() -> Option<Self> {
        static SELECTED: std::sync::OnceLock<Option<PlantedBug>> = std::sync::OnceLock::new();
        *SELECTED.get_or_init(|| {
            let name = std::env::var("TENURE_MUTANT").ok().filter(|name| !name.is_empty())?;
            let bug = ALL.iter().copied().find(|bug| format!("{bug:?}") == name);
            assert!(bug.is_some(), "TENURE_MUTANT={name} names no mutant");
            bug
        })
    }

    /// No bug is planted in this build.
    #[cfg(not(feature = "planted-bugs"))]
    pub const fn find_selected() -> Option<Self> {
        None
    }
}
