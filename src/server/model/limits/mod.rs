//! All limits in one place. Each says what it bounds and what happens when it is reached. A memory limit lowers some of
//! them (`memory_shares`).

pub mod memory_shares;

/// Revisions stay below 2^53 so that JSON parsers keep them exact. A larger one in a request is refused.
pub const REVISION_MAX: i64 = (1 << 53) - 1;
/// How far the revision of a restored store jumps if nobody knows how far the lost history got, and no clock can help.
pub const LOST_REVISIONS: i64 = 1_000_000_000;
/// How far an import or a restore may raise the revision. It leaves room for more writes than a store will ever see.
pub const REVISION_JUMP_MAX: i64 = 1 << 51;
/// Maximum key length in bytes over REST. Longer keys are refused (`key-too-long`).
pub const KEY_BYTES_MAX: usize = 4096;
/// Maximum size of a request body (etcd's default). Larger ones are refused (`too-large`).
pub const REQUEST_BYTES_MAX: usize = 1_572_864;
/// Maximum operations, and maximum compares, in one transaction (etcd's default). More are refused.
pub const TXN_OPS_MAX: usize = 128;
/// Maximum length of a lock, semaphore or election name. Longer ones are refused.
pub const NAME_BYTES_MAX: usize = 256;
/// The TTL of a lock or semaphore by default.
pub const CLAIM_TTL_DEFAULT_MS: u64 = 30_000;
/// How long nobody gets a claim after a restore that does not know the holders. Apply uses it, so it must not change.
pub const RESTORE_HOLD_MS: u64 = 30_000;
const _: () = assert!(RESTORE_HOLD_MS >= CLAIM_TTL_DEFAULT_MS, "a holder with the default TTL must have stopped");
/// Maximum `wait` on locks, semaphores and elections. A longer one is refused.
pub const CLAIM_WAIT_MAX_MS: u64 = 600_000;
/// Maximum size of an election candidate's value. Larger ones are refused.
pub const ELECTION_VALUE_BYTES_MAX: usize = 4096;
/// Maximum fences on one write. More are refused.
pub const FENCES_MAX: usize = 64;
/// The timeout for etcd clients that set no deadline (etcd's default).
pub const TIMEOUT_ETCD_MS: u64 = 7_000;
/// Maximum watches on one etcd stream. More are refused.
pub const WATCHES_PER_STREAM_MAX: usize = 20_000;
/// Maximum responses queued on one etcd watch stream, and maximum bytes of their keys and values. When the queue is
/// full, the stream's watches wait. An oversized response is queued alone. The queue should fit one response for each
/// watch of the same key on a stream, so that they are sent together.
pub const WATCH_RESPONSES_QUEUED_MAX: usize = 1024;
pub const WATCH_RESPONSES_QUEUED_BYTES_MAX: usize = 1 << 20;
/// Maximum nesting depth of transactions. Deeper ones are refused.
pub const TXN_DEPTH_MAX: usize = 32;
/// Default and maximum number of entries in a list page.
pub const LIST_PAGE_DEFAULT: u64 = 1000;
pub const LIST_PAGE_MAX: u64 = 10_000;
/// Maximum bytes of keys and values in a list page. The page ends early at this size.
pub const LIST_PAGE_BYTES_MAX: usize = 4 << 20;
/// Default and maximum number of entries in a history page.
pub const HISTORY_PAGE_DEFAULT: u64 = 100;
pub const HISTORY_PAGE_MAX: u64 = 1000;
/// Maximum keys, and bytes of keys and values, that one revert may change, because it blocks apply. Larger reverts are
/// refused.
pub const REVERT_KEYS_MAX: usize = 10_000;
pub const REVERT_BYTES_MAX: usize = 8 << 20;
/// Maximum size of the body of an apply. It also holds the keys that do not change.
pub const APPLY_BODY_BYTES_MAX: usize = 16 << 20;

/// The limits of one schema: its size, its levels of JSON, its subschemas and its different patterns.
pub const SCHEMA_BYTES_MAX: usize = 256 << 10;
pub const SCHEMA_DEPTH_MAX: usize = 32;
pub const SCHEMA_PARTS_MAX: usize = 5_000;
pub const SCHEMA_PATTERNS_MAX: usize = 128;
/// Maximum keys, and bytes of keys and values, under one schema. Every write there reads all of them.
pub const CHECKED_KEYS_MAX: usize = 10_000;
pub const CHECKED_BYTES_MAX: usize = 2 << 20;
/// Maximum work of one check. A step is roughly one subschema applied to one value.
pub const CHECK_STEPS_MAX: usize = 1_000_000;
pub const LOOKAROUND_TEXT_BYTES_MAX: usize = 1024;
/// Maximum schemas and secret patterns in one namespace.
pub const SCHEMAS_MAX: usize = 1_000;
pub const SECRET_PATTERNS_MAX: usize = 256;
pub const SCHEMAS_PER_WRITE_MAX: usize = 128;
/// How long other writers wait for one that has lost a race under a schema, and how many such writers are remembered.
pub const SCHEMA_TURN_MS: u64 = 500;
pub const SCHEMA_QUEUE_MAX: usize = 256;

/// Maximum size of the message of a write.
pub const MESSAGE_BYTES_MAX: usize = 1024;
/// Maximum keys listed in the response to a dry run. The rest are only counted.
pub const DRY_RUN_KEYS_MAX: usize = 1000;
/// Maximum proposals and bytes in one log entry. Beyond that, the batcher starts another entry.
pub const BATCH_PROPOSALS_MAX: usize = 256;
pub const BATCH_BYTES_MAX: usize = 512 << 10;
/// Maximum batches proposed but not yet applied. At the limit, the batcher waits.
pub const BATCHES_IN_FLIGHT_MAX: usize = 2;
/// Maximum proposals waiting for the batcher. More are refused (`throttled`, not applied).
pub const PROPOSAL_QUEUE_MAX: usize = 16_384;
/// Each namespace may queue this many proposals, even if other namespaces have filled the queue.
pub const PROPOSAL_QUEUE_SHARE_MIN: usize = 256;
/// Default limit on bytes of requests and responses in flight on one member. More are refused (`throttled`).
pub const ADMISSION_BYTES_DEFAULT: u64 = 256 << 20;
/// Bytes of log kept in memory for replication and apply. Older entries are read from disk.
pub const LOG_CACHE_BYTES: usize = 16 << 20;
/// What is left of that cache, and of the ring buffer of recent events, after a burst of writes.
pub const IDLE_CACHE_BYTES: usize = 1 << 20;
/// The largest size of a write-ahead log segment.
pub const WAL_SEGMENT_BYTES: u64 = 64 << 20;
/// Maximum bytes of log records queued or being written. Further appends wait for the disk.
pub const WAL_QUEUE_BYTES_MAX: usize = 32 << 20;
/// Maximum size of a log record. Appending a larger one is a bug in the caller.
pub const WAL_RECORD_BYTES_MAX: usize = 64 << 20;
/// Hard limit on a request body or value, whatever is configured, so that it fits in a log record with its overhead.
pub const REQUEST_BYTES_CEILING: usize = WAL_RECORD_BYTES_MAX - (1 << 20);
/// How long the log must be idle before its writer marks the end as durable.
pub const WAL_IDLE_MARK_MS: u64 = 200;
/// Default bytes of current values kept in memory. Other values are read from the store.
pub const VALUE_CACHE_BYTES_DEFAULT: u64 = 512 << 20;
/// Maximum bytes of history not yet written to the engine. At the limit, apply waits for the engine.
pub const WRITE_BEHIND_BYTES_MAX: usize = 64 << 20;
/// The target size of a history block. It is below the engine's blob threshold.
pub const BLOCK_BYTES_TARGET: usize = 14 << 10;
/// The number of verified history blocks cached in memory, and the largest block cached. Others are fetched again.
pub const BLOCK_CACHE_BLOCKS: u64 = 256;
pub const BLOCK_CACHE_BLOCK_BYTES_MAX: usize = 2 * BLOCK_BYTES_TARGET;
/// One step of a history scan ends after the revision that takes it to this size.
pub const WALK_BYTES_MAX: usize = 4 << 20;
/// A step that filters by key also ends after the revision at which it has scanned this many records or bytes. Other
/// waiting work then gets a turn before the scan continues.
pub const WALK_SCANNED_RECORDS_MAX: usize = 16_384;
pub const WALK_SCANNED_BYTES_MAX: usize = 16 << 20;
/// Maximum size of a snapshot block and of the metadata in a snapshot's header. Larger ones are neither written nor
/// read. A block's length field has four bytes, and a huge value gets a block of its own.
pub const SNAPSHOT_BLOCK_BYTES_MAX: usize = 0xffff_ffff;
pub const SNAPSHOT_META_BYTES_MAX: usize = 1 << 20;
/// How long an engine call may take before it counts as hanging.
pub const ENGINE_WATCHDOG_S: u64 = 10;
/// The cache size of each history engine. There are at most about sixteen engines. In addition, an engine holds on to
/// up to eight times as much that was written to it, and to recently read pages. The writer thread releases those pages once
/// they exceed the cache size, and the reader does at four times that size.
pub const ENGINE_CACHE_BYTES: u64 = 4 << 20;
/// Idempotency records: retention, maximum count, and maximum sizes of the stored reply and the key. The retention
/// lasts ten minutes even if a leader's clock runs 10% fast.
pub const IDEMPOTENCY_KEPT_MS: u64 = 660_000;
pub const IDEMPOTENCY_RECORDS_MAX: usize = 1_000_000;
pub const IDEMPOTENCY_REPLY_BYTES_MAX: usize = 4096;
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;
/// How far a store's idempotency records alone may exceed its quota. Deletes and failed comparisons store one even if the
/// store is full.
pub const IDEMPOTENCY_OVERDRAFT_BYTES: u64 = 1 << 20;
/// How far a store may exceed its quota by putting instances into maintenance that are not registered.
pub const MAINTENANCE_OVERDRAFT_BYTES: u64 = 1 << 20;
/// Default quota on the store's logical bytes. Growth beyond it is refused (`storage-full`).
pub const QUOTA_BYTES_DEFAULT: u64 = 2 << 30;
/// How long, in elapsed time, a write refused by the quota keeps the alarm on. After that it takes another refusal.
pub const QUOTA_REFUSAL_KEPT_MS: u64 = 600_000;
/// Share of the quota (in percent) above which automatic compaction shortens its retention.
pub const QUOTA_PRESSURE_PERCENT: u64 = 75;
/// Default retention of history: its maximum age, its fraction of the quota (one part in this many), and its maximum
/// bytes. A version counts as at least 64 bytes, and takes a quarter of that in memory. Live data takes priority over
/// history.
pub const HISTORY_AGE_MS: u64 = 30 * 24 * 3_600_000;
pub const HISTORY_QUOTA_PART: u64 = 4;
pub const HISTORY_BYTES_MAX: u64 = 1 << 30;
/// Maximum namespaces besides `default`, and maximum host names of each.
pub const NAMESPACES_MAX: usize = 10_000;
pub(crate) const NAMESPACE_HOSTS_MAX: usize = 16;
/// Maximum lengths of a host name and a namespace name, as in DNS.
pub(crate) const HOST_NAME_BYTES_MAX: usize = 253;
pub(crate) const NAMESPACE_NAME_BYTES_MAX: usize = 63;
/// Default and maximum request timeout.
pub const TIMEOUT_DEFAULT_MS: u64 = 5_000;
pub const TIMEOUT_MAX_MS: u64 = 60_000;
/// Maximum `wait` on GET and watch. A longer one is clamped.
pub const WAIT_MAX_MS: u64 = 600_000;
/// Maximum events that a watch stream holds at once. Later events wait in the ring buffer, then in history.
pub const WATCH_QUEUE_EVENTS_MAX: usize = 1_000;
/// Maximum bytes that a watch stream holds at once. It always holds at least one revision, whatever its size.
pub const WATCH_QUEUE_BYTES_MAX: usize = 64 << 10;
/// Maximum bytes handed to watch streams but not yet read by their clients, on one member. A stream that gets no share
/// in time ends with `throttled`, and can be resumed.
pub(crate) const WATCH_BUFFERED_BYTES_MAX: u64 = 256 << 20;
/// Maximum bytes in one page of a watch's initial listing.
pub const WATCH_PAGE_BYTES_MAX: usize = 256 << 10;
/// Minimum, maximum and default interval of the bookmarks that show that a watch stream is alive.
pub const BOOKMARK_MIN_MS: u64 = 1_000;
pub const BOOKMARK_MAX_MS: u64 = 300_000;
pub const BOOKMARK_DEFAULT_MS: u64 = 5_000;
/// Default and maximum events in a long-poll response, and its maximum bytes. Revisions are never split, so the last
/// one may exceed these limits.
pub const WATCH_POLL_EVENTS_DEFAULT: u64 = 1_000;
pub const WATCH_POLL_EVENTS_MAX: u64 = 10_000;
pub const WATCH_POLL_BYTES_MAX: usize = 4 << 20;
/// Size of the ring buffer that keeps recent events in memory for watchers that lag a little.
pub const WATCH_RING_BYTES_MAX: usize = 32 << 20;
/// The ring buffer size and the maximum streams of each watched namespace other than `default`.
pub const NAMESPACE_WATCH_RING_BYTES: usize = 256 << 10;
pub const NAMESPACE_WATCH_STREAMS_MAX: usize = WATCH_STREAMS_MAX / 4;
/// Maximum concurrent history reads for lagging watchers. Further reads wait.
pub const WATCH_CATCH_UPS_MAX: usize = 8;
/// Maximum targets of one watch stream, and maximum streams on one member. More are refused.
pub const WATCH_TARGETS_MAX: usize = 64;
pub const WATCH_STREAMS_MAX: usize = 100_000;
/// The minimum lease TTL, enforced by the state machine, and the maximum, enforced by REST.
pub const LEASE_TTL_MIN_MS: u64 = 1_000;
pub const LEASE_TTL_MAX_MS: u64 = 365 * 24 * 3_600_000;
/// Maximum bytes of a lease's name, and of its metadata as JSON text. Longer ones are refused.
pub const LEASE_NAME_BYTES_MAX: usize = 256;
pub const LEASE_METADATA_BYTES_MAX: usize = 4096;
/// Maximum lease renewals in one request to the leader.
pub const RENEWALS_PER_REQUEST_MAX: usize = 4096;
/// Maximum leases, and attached keys, that the lessor expires or checkpoints in one proposal. The rest go into the next
/// one. A single lease may have more keys.
pub const LEASE_BATCH_MAX: usize = 1000;
pub const LEASE_BATCH_KEYS_MAX: usize = 4000;
/// Maximum lease changes buffered while a new leader's lessor loads the leases. Beyond that, it loads them again.
pub const LEASE_JOURNAL_MAX: usize = 65_536;
/// Maximum length of a declared content type in bytes. Longer ones are refused.
pub const CONTENT_TYPE_BYTES_MAX: usize = 256;
/// Maximum JSON nesting depth anywhere. Deeper JSON is refused. The limit of `serde_json` itself is also 128.
pub const JSON_DEPTH_MAX: usize = 128;
/// Maximum bytes and headers of a request head. A larger one gets status 431.
pub const HEAD_BYTES_MAX: usize = 16 << 10;
pub const HEADERS_MAX: usize = 100;
/// A request head must arrive within this time. After the grace period, a body must arrive at least at this rate.
pub const HEAD_TIMEOUT_S: u64 = 10;
pub const BODY_GRACE_S: u64 = 10;
pub const BODY_RATE_BYTES_PER_S: u64 = 1024;
/// A connection is closed after this long without a request, or when its peer stops reading a response for this long.
pub const IDLE_TIMEOUT_S: u64 = 300;
pub const STALL_TIMEOUT_S: u64 = 60;
/// The same timeout for connections that hold a lease or a claim, which is released when they close.
pub const HOLD_TIMEOUT_S: u64 = 15;
/// Maximum client connections on one member. Beyond that, idle ones are closed. A low limit on open files or on memory
/// reduces it.
pub const CONNECTIONS_MAX: usize = 64_000;
/// Maximum open requests on all connections of a port. More are refused (`throttled`).
pub const OPEN_REQUESTS_MAX: usize = 1 << 16;
/// A request, a response or an event of up to this size is never refused for lack of buffers.
pub const SMALL_MESSAGE_BYTES_MAX: usize = 4 << 10;
/// A parsed request of up to this size takes no memory from a budget, besides that for its text.
pub const SMALL_TREE_BYTES_MAX: usize = 64 << 10;
/// File descriptors reserved for the store and for other members. Client connections cannot use them.
pub const OPEN_FILES_RESERVED: usize = 384;
/// Default free disk space below which growth is refused. The rest is reserved for the log.
pub const DISK_RESERVE_BYTES_DEFAULT: u64 = 256 << 20;
/// Maximum size of a message between members. A larger one closes its stream.
pub const PEER_MESSAGE_BYTES_MAX: usize = WAL_RECORD_BYTES_MAX + (1 << 20);
/// Maximum concurrent requests on one connection. This is the limit that all ports start from (`node::ports::limits`).
pub const STREAMS_MAX: u32 = 256;
/// Maximum calls handled concurrently on one peer connection. Further calls wait at the caller.
pub const PEER_CALLS_MAX: usize = 256;
/// The number of log entries whose state hash is kept for comparison with other members. Older hashes are dropped.
pub const STATE_HASHES_KEPT_MAX: usize = 4096;
/// Maximum connections on the peer port, where each peer has three. Beyond that, idle ones are closed.
pub const PEER_CONNECTIONS_MAX: usize = 256;
/// Maximum distinct refusals of unknown callers that a port logs in five minutes. Further ones are not logged.
pub const REJECTIONS_LOGGED_MAX: usize = 16;
/// Maximum length of a member name. Longer ones are refused.
pub const MEMBER_NAME_BYTES_MAX: usize = 256;
/// Maximum users, roles, and roles per user. More are refused.
pub const AUTH_USERS_MAX: usize = 10_000;
pub const AUTH_ROLES_MAX: usize = 10_000;
pub const AUTH_USER_ROLES_MAX: usize = 256;
/// Maximum roles that the guests of one namespace have in total. More are refused.
pub const AUTH_GUEST_ROLES_MAX: usize = 1_000;
/// A store's users and roles do not count against its quota. They may take as many bytes again, and at least this many.
pub const AUTH_ALLOWANCE_BYTES_MIN: u64 = 1 << 20;
/// Maximum permissions of one role, and maximum bytes of their keys. More are refused.
pub const AUTH_ROLE_PERMISSIONS_MAX: usize = 4_096;
pub const AUTH_ROLE_BYTES_MAX: usize = 1 << 20;
/// Maximum length of a user or role name. Longer ones are refused.
pub const AUTH_NAME_BYTES_MAX: usize = 256;
/// Maximum tokens per user and in total. At the per-user limit, a new token replaces the one that would expire first.
/// At the total limit, it is refused.
pub const AUTH_USER_TOKENS_MAX: usize = 10_000;
pub const AUTH_TOKENS_MAX: usize = 100_000;
/// From feature level 7 on, the per-user limit applies only once the namespace's tokens exceed it by this many, so that a
/// fleet can share one password. The total limit is higher by the same number, so that other users lose no room.
pub const AUTH_SPARE_TOKENS: usize = 40_000;
/// Maximum named tokens, which need not expire, and maximum user and role changes in one atomic command.
pub const AUTH_NAMED_TOKENS_MAX: usize = 10_000;
pub const AUTH_CHANGES_MAX: usize = 8_192;
/// Minimum and maximum TTL of a token.
pub const AUTH_TOKEN_TTL_MIN_S: u64 = 1;
pub const AUTH_TOKEN_TTL_MAX_S: u64 = 30 * 24 * 3600;
/// Maximum used tokens waiting for renewal on one member. One proposal renews them all. Others are renewed on their
/// next use.
pub const AUTH_RENEWALS_MAX: usize = 1_024;
/// Maximum passwords being hashed at once on one member, and waiting to be hashed. More are refused (`throttled`).
pub const AUTH_HASHES_AT_ONCE: usize = 1;
pub const AUTH_HASHES_WAITING_MAX: usize = 64;
/// The share of that queue for one user name, whether or not the user exists, and for one address. One user at one
/// address gets half. More are refused, so that password guessing cannot crowd out other logins.
pub const AUTH_HASHES_PER_SOURCE_MAX: usize = 32;
/// Maximum length of a password in bytes. Longer ones are refused.
pub const AUTH_PASSWORD_BYTES_MAX: usize = 1_024;
/// How many password check results, right or wrong, one member caches, and for how long. This helps clients that send a
/// password with every request. For a right password, the time counts from its last use.
pub const AUTH_PASSWORD_CACHE_MAX: usize = 1_024;
pub const AUTH_PASSWORD_CACHE_TTL_S: u64 = 60;
/// Maximum compacted versions that writes have removed from the index but that are not yet reported to the block store.
/// Further ones wait for the trimmer. Each takes 24 bytes.
pub const DEAD_VERSIONS_MAX: usize = 1 << 20;
/// Maximum concurrent `top` requests on one member. More are refused.
pub const TOP_REQUESTS_MAX: usize = 8;
