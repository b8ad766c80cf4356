//! What each feature level changes in what apply decides or stores.
//!
//! Old logs and backups are replayed under the rules of their own level, so every branch on these stays. Invariant: no
//! number here ever changes. A new rule gets a name of its own, at the level of the release in progress. This
//! module must not know which release supports a level.

/// The level of a new cluster, until its members have reported their releases.
pub const INITIAL: u32 = 1;

/// There are users, roles and login tokens.
pub(super) const USERS: u32 = 2;

/// There are named tokens, and atomic groups of changes to users and roles.
pub(super) const NAMED_TOKENS: u32 = 3;
pub(super) const BUILTIN_ROLES: u32 = 3;
pub(super) const NAMESPACES: u32 = 3;
/// A lease has an owner, and a revision has a time and an author.
pub(super) const AUTHORS: u32 = 3;
/// The timeline limits the bytes of history in each of its buckets.
pub(super) const TIMELINE_BY_SIZE: u32 = 3;

pub(super) const GROUPS: u32 = 4;
pub(super) const GUARDS: u32 = 4;
/// A role can grant less than a write, such as taking claims. There is a built-in role `on-call`.
pub(super) const NARROW_RIGHTS: u32 = 4;
/// The last login of a user is recorded, and a change to accounts can require their revision.
pub(super) const LOGIN_RECORDS: u32 = 4;
/// The leases of a deleted user lose their owner.
pub(super) const ORPHANED_LEASES: u32 = 4;
/// An identity provider can grant roles in a namespace, and an author from outside a namespace has a qualified name.
pub(super) const VISITORS: u32 = 4;
/// A write to `REVISION_KEY` raises the revision, and needs the right to write all keys.
pub(super) const REVISION_JUMPS: u32 = 4;
/// A new namespace starts above the revisions of deleted ones.
pub(super) const REVISION_FLOOR: u32 = 4;
/// A rate limit's value includes its rate.
pub(super) const STORED_RATES: u32 = 4;

/// There are schemas and secret marks.
pub(super) const RULES: u32 = 5;
/// Namespaces have colours and guests.
pub(super) const COLORS_AND_GUESTS: u32 = 5;
/// Accounts and idempotency records are limited in bytes.
pub(super) const BYTE_ALLOWANCES: u32 = 5;
/// A user records the revision that created it.
pub(super) const ACCOUNT_CREATION: u32 = 5;
/// A store records the version of the table of groups that placed it.
pub(super) const PLACEMENT_VERSIONS: u32 = 5;
/// A replica that is stuck starts over when its member enrols again.
pub(super) const REPLICA_RESTARTS: u32 = 5;
/// Snapshots may refer to value files, and `AdvanceTime` can force a newer one.
pub const VALUE_FILES: u32 = 5;

/// Snapshots say which records each block has, so they load with damaged or lost values.
pub const OUTLINED_SNAPSHOTS: u32 = 6;
/// The table of groups records whether an operator has set autopilot's mode, which drains are not forced, and
/// pending changes of voters.
pub const AUTOPILOT_RECORDS: u32 = 6;
/// A proposal's outcome has its store's placement version.
pub(super) const PLACEMENT_IN_OUTCOMES: u32 = 6;
/// A visitor's name says which account of that name is meant.
pub(super) const VISITOR_REVISIONS: u32 = 6;
/// An atomic group of changes to accounts does not raise the revision of an account that it leaves unchanged.
pub(super) const KEPT_ACCOUNT_REVISIONS: u32 = 6;

/// A restore skips a revision, so that a watch that is up to date notices it.
pub(super) const RESTORE_SKIPS_REVISION: u32 = 7;
/// A user may exceed its limit of tokens while the table has room.
pub(super) const SPARE_TOKENS: u32 = 7;

/// An instance in maintenance cannot register, and a right to an instance covers the keys about its absence.
pub(super) const MAINTENANCE: u32 = 8;

/// A restore may keep accounts, rules, maintenance and claims. Its entry says whether it does.
pub const RESTORES_KEEP_PRESENT: u32 = 9;

/// An instance can be put into maintenance although the quota is used up.
pub(super) const MAINTENANCE_AT_QUOTA: u32 = 9;

/// An instance whose lease outlives the start of its maintenance is kept, and registered again at the end.
pub(super) const PARKED_INSTANCES: u32 = 9;

/// Secret marks without a wildcard are not limited in number, because no member parses them any more. Apply does not
/// depend on it.
pub(super) const UNLIMITED_PLAIN_MARKS: u32 = 9;

/// A role can have the right `read-masked`.
pub(super) const MASKED_READS: u32 = 9;

/// A restore is announced in the log before its file is sent, and its entry is refused unless it is still open.
pub const ANNOUNCED_RESTORES: u32 = 10;

/// A restore leaves the running leases with their keys, and the instances, as they are.
pub const RESTORES_KEEP_PRESENCE: u32 = 10;

/// A transaction may carry a limit on its reply, and is rolled back if the reply exceeds that.
pub const REPLY_LIMITS: u32 = 10;

/// Group 0's leader tells the others how far its backup location goes. Apply does not depend on it.
pub const LISTED_BACKUP_ENDS: u32 = 10;

/// An entry has elapsed time and the time of day, and stores record the steps of the latter.
pub const TWO_CLOCKS: u32 = 10;

/// A follower may decline commit notices. Apply does not depend on it.
pub const DECLINED_NOTICES: u32 = 10;

/// The lowest level at which a member serves. Code above the state machine may rely on everything up to here.
pub const BASELINE: u32 = 9;
/// The highest level that this release supports.
pub const MAX: u32 = 10;
