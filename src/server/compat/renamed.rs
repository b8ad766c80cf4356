//! The released names of renamed items, grouped by the public module that has them.
//!
//! Types and functions are re-exported, because a type alias would not keep constructors and `use Enum::*` working. The
//! compiler cannot deprecate a re-export, so they are only hidden from the documentation.

pub(crate) mod api {
    #[doc(hidden)]
    pub use crate::api::{monitoring_handler as monitoring, respond_before_join as lobby};
}

pub(crate) mod backup {
    use crate::backup::*;
    use std::path::Path;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::backup::{
        AlarmCallback as Told, RebuildRequest as Wanted, RestorePoint as Moment, fetch_all_catalogs as clusters,
        fetch_image_proof as proof_of,
    };

    renamed_methods! { Catalog:
        #[must_use] fn reach(self: &Self, image: &Image) -> (u64, u64) = last_restorable_entry;
        #[must_use] fn image_for(self: &Self, at_ms: Option<u64>) -> Option<&Image> = find_image_for_time;
        #[must_use] fn newest_ms(self: &Self) -> u64 = newest_log_time_ms;
    }

    renamed_methods! { Place:
        #[must_use] fn shown(self: &Self) -> &str = display_name;
    }

    renamed_methods! { Seal:
        async fn open(file: Option<&Path>, place: &Place, cluster: &str, writes: bool) -> Result<Self, BackupError> = load_keys;
    }
}

pub(crate) mod env {
    #[doc(hidden)]
    pub use crate::env::{
        block_in_place_if as unhurried, format_timestamp as moment, parse_timestamp as parse_moment,
        sync_then_pause as take_turns, yield_if_background as give_way,
    };
}

pub(crate) mod env_clock {
    #[doc(hidden)]
    pub use crate::env::clock::{format_timestamp as moment, parse_timestamp as parse_moment};
}

/// The released path of three functions that `env` also exports.
pub mod courtesy {
    pub use crate::env::{block_in_place_if, sync_then_pause, yield_if_background};
    #[doc(hidden)]
    pub use crate::env::{
        block_in_place_if as unhurried, sync_then_pause as take_turns, yield_if_background as give_way,
    };
}

pub(crate) mod env_signal {
    use crate::env::signal::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { Signal:
        fn give(self: &Self) = notify;
        async fn heard(self: &Self) = wait;
    }
}

pub(crate) mod env_tasks {
    use crate::env::tasks::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { TaskSet:
        async fn blocking[T: Send + 'static, F: FnOnce() -> T + Send + 'static](self: &Self, work: F) -> Option<T> = run_blocking;
        async fn background[T: Send + 'static, F: FnOnce() -> T + Send + 'static](self: &Self, name: &'static str, work: F) -> Option<T> = run_low_priority;
    }
}

pub(crate) mod machine {
    use crate::machine::*;
    use crate::model::{
        Batch, BuiltinRole, Caller, Command, EventPage, Failure, Fault, KeyRange, KeyValue, LeaseId, LogPosition,
        NamespaceId, Permission, Proposal, Rejection, Revision, Txn, event::PrevRef,
    };
    use crate::storage::blocks::BlockStore;
    use crate::storage::snapshot::SnapshotBytes;
    use bytes::Bytes;
    use std::sync::Arc;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::machine::{
        DetachedEntry as Away, DetachedResult as Back, DryRunResult as Trial, NamedTokenInfo as KeyInfo,
        affects_namespace as concerns,
    };

    renamed_methods! { View:
        #[must_use] fn only_reads(self: &Self, caller: &Caller, txn: &Txn) -> bool = is_read_only_txn;
        #[must_use] fn namespace(self: &Self, name: &str) -> Option<NamespaceId> = find_namespace_id;
        fn allows(self: &Self, caller: &Caller, request: &dyn Request) -> Result<(), Rejection> = check_access;
        fn events_of(self: &Self, ranges: &[KeyRange], from: Revision, max_records: usize) -> Result<EventPage, Failure> = events_in_ranges;
        fn record(self: &Self, prev: PrevRef) -> Result<KeyValue, Failure> = read_previous_version;
        fn made_at(self: &Self, revision: Revision) -> Result<Option<u64>, Fault> = find_revision_time;
        #[must_use] fn surely_reached(self: &Self, at_ms: u64) -> Option<Revision> = revision_reached_by;
        #[must_use] fn revision_within(self: &Self, retained_bytes: u64) -> Option<Revision> = compaction_target_for_size;
        #[must_use] fn shows_lease(self: &Self, caller: &Caller, id: LeaseId) -> bool = can_see_lease;
        #[must_use] fn attached_count(self: &Self, id: LeaseId, limit: usize) -> usize = count_attached_keys;
        #[must_use] fn auth(self: &Self) -> (bool, i64) = auth_status;
        fn keys(self: &Self, caller: &Caller) -> Result<Vec<NamedTokenInfo>, Rejection> = list_named_tokens;
        #[must_use] fn next_token_end_ms(self: &Self) -> Option<u64> = next_token_expiry_ms;
        fn user(self: &Self, caller: &Caller, name: &str) -> Result<Vec<String>, Rejection> = user_roles;
        fn role(self: &Self, caller: &Caller, name: &str) -> Result<Option<Vec<Permission>>, Rejection> = role_permissions;
        #[must_use] fn ready_role(self: &Self, name: &str) -> Option<BuiltinRole> = builtin_role;
        fn try_out(self: &Self, proposal: &Proposal, wall_ms: u64) -> Result<DryRunResult, Fault> = dry_run;
    }

    renamed_methods! { Machines:
        fn restore_over(file: SnapshotBytes, store: Arc<BlockStore>, options: &Options, blocks: impl Iterator<Item = Result<Bytes, Fault>>) -> Result<Self, Fault> = restore_from_file;
        #[must_use] fn keys(self: &Self) -> u64 = count_keys;
        fn renew(self: &mut Self, bump: Revision, at: LogPosition, membership: Bytes) -> Result<Revision, Fault> = start_new_history;
        fn restore_beside(served: &Reader, options: &Options, blocks: impl Iterator<Item = Result<Bytes, Fault>>) -> Result<Self, Fault> = restore_with_shared_storage;
        #[must_use] fn image_of(self: &Self, namespace: NamespaceId) -> Option<Image> = export_namespace;
        fn has_for(self: &Self, name: &str) -> Result<(), Rejection> = require_namespace;
        fn only(self: Self, name: &str) -> Result<Self, Rejection> = extract_namespace;
        fn note(self: &mut Self, at: LogPosition, membership: Option<Bytes>) -> Result<(), Fault> = apply_empty_entry;
        fn take_back(self: &mut Self, back: DetachedResult) -> Changes = reattach;
    }

    renamed_methods! { Readers:
        #[must_use] fn is_long(self: &Self, command: &Command) -> bool = is_slow_command;
        #[must_use] fn root(self: &Self) -> &Reader = default_reader;
        #[must_use] fn of(self: &Self, namespace: NamespaceId) -> Option<Reader> = get;
        #[must_use] fn are_several(self: &Self) -> bool = has_multiple_namespaces;
        #[must_use] fn changed_accounts(self: &Self) -> u64 = account_change_count;
    }

    renamed_methods! { Machine:
        fn renew(self: &mut Self, bump: Revision, at: LogPosition, membership: Bytes) -> Result<Revision, Fault> = start_new_history;
        fn succeed(self: &mut Self, backup: Self, at: LogPosition, batch: &Batch) -> Result<Applied, Fault> = replace_with_backup;
        fn note(self: &mut Self, at: LogPosition, membership: Option<Bytes>) -> Result<(), Fault> = apply_empty_entry;
    }
}

pub(crate) mod model {
    #[doc(hidden)]
    pub use crate::model::{BuiltinRole as ReadyRole, NamedTokenId as KeyId};
}

pub(crate) mod model_auth {
    use crate::model::auth::*;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::model::{BuiltinRole as ReadyRole, NamedTokenId as KeyId};

    renamed_methods! { BuiltinRole:
        #[must_use] fn named(name: &str) -> Option<Self> = from_name;
    }

    renamed_methods! { TokenHash:
        #[must_use] fn first_of(id: NamedTokenId) -> Self = min_with_id;
    }

    renamed_methods! { Access:
        #[must_use] fn reads(self: Self) -> bool = allows_read;
        #[must_use] fn writes(self: Self) -> bool = allows_write;
    }
}

pub(crate) mod model_claim {
    use crate::model::claim::*;
    use crate::model::{KeyRange, LeaseId};
    use bytes::Bytes;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::model::claim::{count_holders as holders, parse_permits as permits};

    renamed_methods! { ClaimKind:
        #[must_use] fn root(self: Self) -> Vec<u8> = key_prefix;
    }

    renamed_methods! { ClaimName:
        #[must_use] fn base(self: &Self) -> Bytes = base_key;
        #[must_use] fn claims(self: &Self) -> KeyRange = claims_range;
        #[must_use] fn claim(self: &Self, lease: LeaseId) -> Bytes = claim_key;
        #[must_use] fn of_key(kind: ClaimKind, key: &[u8]) -> Option<(Self, Option<&[u8]>)> = parse_key;
    }
}

pub(crate) mod model_command {
    use crate::model::command::*;
    use crate::model::{Fence, KeyRange, NamespaceId};
    use tenure_dial::renamed_methods;

    renamed_methods! { Command:
        #[must_use] fn within(self: Self, namespace: NamespaceId) -> Self = in_namespace;
        #[must_use] fn is_brief(self: &Self) -> bool = touches_only_single_keys;
    }

    renamed_methods! { Compare:
        #[must_use] fn holder(fence: Fence) -> Self = from_fence;
    }

    renamed_methods! { RangeOp:
        #[must_use] fn newest(range: KeyRange) -> Self = at_latest_revision;
    }
}

pub(crate) mod model_key {
    use crate::model::key::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { KeyRange:
        #[must_use] fn shows(self: &Self, key: &[u8]) -> bool = contains_visible;
    }
}

pub(crate) mod model_limits {
    #[doc(hidden)]
    pub use crate::model::limits::{
        AUTH_HASHES_PER_SOURCE_MAX as AUTH_HASHES_OF_ONE_MAX, AUTH_NAMED_TOKENS_MAX as AUTH_KEYS_MAX,
        AUTH_PASSWORD_CACHE_MAX as AUTH_REMEMBERED_MAX, AUTH_PASSWORD_CACHE_TTL_S as AUTH_REMEMBERED_S,
        DEAD_VERSIONS_MAX as OUTLIVED_MAX, NAMESPACE_WATCH_RING_BYTES as WATCH_RING_BYTES_BESIDE,
        NAMESPACE_WATCH_STREAMS_MAX as WATCH_STREAMS_BESIDE, OPEN_FILES_RESERVED as OPEN_FILES_KEPT,
        REJECTIONS_LOGGED_MAX as REFUSALS_REMEMBERED, RENEWALS_PER_REQUEST_MAX as RENEWALS_TOGETHER_MAX,
        STATE_HASHES_KEPT_MAX as STATE_MARKS_MAX, WALK_SCANNED_BYTES_MAX as WALK_PASSED_BYTES_MAX,
        WALK_SCANNED_RECORDS_MAX as WALK_PASSED_RECORDS_MAX,
        WATCH_RESPONSES_QUEUED_BYTES_MAX as WATCH_ANSWERS_AHEAD_BYTES,
        WATCH_RESPONSES_QUEUED_MAX as WATCH_ANSWERS_AHEAD,
    };
}

pub(crate) mod model_read {
    use crate::model::KeyRange;
    use crate::model::read::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { ListOp:
        #[must_use] fn newest(range: KeyRange, limit: u64) -> Self = at_latest_revision;
    }
}

pub(crate) mod net {
    use crate::net::*;
    use std::io;
    use std::net::SocketAddr;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::net::{
        AckTimeout as Vanishing, DialTimeouts as Patience, LogThrottle as Quiet, OverCapacity as NoPlace,
    };

    renamed_methods! { Listener:
        async fn and(self: Self, address: SocketAddr, port: Option<Port>) -> io::Result<Self> = also_bind;
        #[must_use] fn behind(self: Self, proxies: Proxies) -> Self = with_proxies;
        fn again(self: &Self) -> io::Result<Self> = try_clone;
    }

    renamed_methods! { LogThrottle:
        fn may_say(self: &Self, what: &str) -> bool = should_log;
    }
}

pub(crate) mod net_tls {
    use crate::net::tls::*;
    use std::sync::Arc;
    use tenure_dial::renamed_methods;
    use tokio::sync::watch;

    #[doc(hidden)]
    pub use crate::net::tls::{
        CertificateInfo as About, LoadedTls as Served, OutgoingTls as Calling, find_rejection_reason as refusal,
        format_unix_seconds as moment, install_crypto_provider as provide, is_plaintext_peer as speaks_no_tls,
        parse_certificate as about, verify_endorsement as known_by,
    };

    renamed_methods! { MemberKey:
        fn make() -> Result<String, TlsError> = generate_pem;
    }

    renamed_methods! { MemberTls:
        #[must_use] fn by_authority(key: Arc<MemberKey>, served: watch::Receiver<Arc<LoadedTls>>) -> Self = from_ca_config;
        #[must_use] fn port(self: &Self) -> ServerTls = server_tls;
        fn calling(self: &Self, known: Option<u128>) -> Result<OutgoingTls, TlsError> = build_outgoing_tls;
        #[must_use] fn vouched(self: &Self) -> Option<String> = endorsement;
        #[must_use] fn still_calls_by(self: &Self, calling: &OutgoingTls) -> bool = is_outgoing_tls_current;
    }

    renamed_methods! { Authority:
        fn found(name: &str, validity: Validity) -> Result<Issued, TlsError> = generate;
    }
}

pub(crate) mod node_backups {
    #[doc(hidden)]
    pub use crate::node::backups::{
        RebuildRequest as Wanted, RestorePoint as Moment, fetch_image_proof as proof_of, read_backup_keys as keys_of,
    };
}

pub(crate) mod node_config {
    use crate::node::config::*;
    use std::net::SocketAddr;
    use tenure_dial::renamed_methods;

    renamed_methods! { Config:
        fn layer(layers: Layers) -> Result<Self, ConfigError> = from_layers;
    }

    renamed_methods! { Checked:
        #[must_use] fn bound(self: Self, address: SocketAddr) -> Self = with_bound_port;
    }
}

pub(crate) mod node_identity {
    use crate::env::entropy::Entropy;
    use crate::node::identity::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { Identity:
        #[must_use] fn founding(self: Self, entropy: &dyn Entropy) -> Self = into_founder;
    }

    renamed_methods! { DataDir:
        fn identity(self: &Self, entropy: &dyn Entropy) -> Result<Identity, IdentityError> = load_or_create_identity;
    }
}

pub(crate) mod peer {
    use crate::net::tls::{MemberKey, TlsError};
    use crate::peer::*;
    use std::sync::Arc;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::peer::{
        JoinTimeKeys as Acquaintances, KnownMembership as Known, MeetClient as Visit, MeetHandler as Meeting,
        PeerServer as Door,
    };

    renamed_methods! { PeerServer:
        fn open(self: &Self, me: Identity, met: JoinTimeKeys, answerer: Arc<dyn Answerer>) = start_admitting;
    }

    renamed_methods! { Introduction:
        fn by(signer: &MemberKey, own: &Self, cluster_id: u64, key: u128, at: u64) -> Result<Self, TlsError> = issue;
        #[must_use] fn text(self: &Self) -> String = to_base64;
        #[must_use] fn read(text: &str) -> Option<Self> = from_base64;
    }

    renamed_methods! { PeerTransport:
        async fn end(self: &Self) = shutdown;
        fn identify(self: &Self, me: Identity, introduction: Introduction) = set_identity;
    }

    renamed_methods! { MeetClient:
        async fn begin(url: &str, settings: &Settings, may_be_plain: bool) -> Result<Self, String> = connect;
    }
}

pub(crate) mod raft {
    use crate::raft::*;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::raft::{DivergenceStatus as Standing, seed_cluster as plant};

    renamed_methods! { Integrity:
        #[must_use] fn standing(self: &Self) -> DivergenceStatus = divergence_status;
    }

    renamed_methods! { State:
        #[must_use] fn is_followed(self: &Self) -> bool = is_confirmed_leader;
    }

    renamed_methods! { DiskStall:
        #[must_use] fn stalled(self: &Self) -> Option<std::time::Duration> = stalled_for;
    }

    renamed_methods! { Incarnation:
        #[must_use] fn of_key(hash: u128) -> Self = from_key_hash;
        #[must_use] fn key(self: Self) -> Option<u128> = key_hash;
        #[must_use] fn is_expected(self: Self) -> bool = is_awaiting_join;
        #[must_use] fn to_vote(self: Self) -> Self = with_auto_promote;
        #[must_use] fn is_to_vote(self: Self) -> bool = has_auto_promote;
        #[must_use] fn is(self: Self, other: Self) -> bool = is_same_directory;
    }
}

pub(crate) mod service {
    use crate::model::{Failure, Revision};
    use crate::service::types::{Change, Context};
    use crate::service::*;
    use bytes::Bytes;
    use std::collections::BTreeSet;
    use std::net::IpAddr;
    use std::sync::Arc;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::service::{
        DryRunEffects as Tried, DryRunKey as TriedKey, NamedTokenInfo as KeyInfo, PresentedCredentials as Shown,
        SlowWatch as Slow,
    };

    renamed_methods! { Admission:
        fn cover(self: &mut Self, bytes: usize) = grow_to;
        #[must_use] fn hold(self: Self, bytes: Bytes) -> Bytes = attach_to;
        #[must_use] fn hold_next(self: &Arc<Self>, bytes: Bytes) -> Bytes = attach_to_chunk;
    }

    renamed_methods! { Invitation:
        fn read(text: &str) -> Result<Self, String> = parse;
    }

    renamed_methods! { Service:
        #[must_use] fn origin(self: &Self) -> (u64, u64, u64) = ids_and_term;
        async fn confirm(self: &Self, context: &Context) -> Result<(), Failure> = read_barrier;
    }

    renamed_methods! { WatchGroup:
        async fn heard(self: &Self) = wait_for_changes;
        #[must_use] fn standing(self: &Self) -> (Revision, BTreeSet<i64>) = progress_and_watch_ids;
        fn read(self: &Self, hand: impl FnMut(i64, Vec<Change>) -> bool) -> bool = deliver_changes;
    }

    renamed_methods! { WatchStream:
        fn is_read_from(self: &Self, address: Option<IpAddr>) = record_client_address;
        #[must_use] fn start(self: &Self) -> Revision = start_revision;
    }
}

pub(crate) mod service_audit {
    use crate::model::{Caller, Failure, LeaseId, Revision};
    use crate::service::audit::*;
    use bytes::Bytes;
    use std::sync::Arc;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::service::audit::{
        AuthMethod as Came, FrequentItem as Heavy, FrequentItems as Heavies, Observation as Look,
        OperationStats as SeenKind, RequestStats as Seen,
    };

    renamed_methods! { FrequentItem:
        #[must_use] fn parts(self: &Self) -> (&[u8], &[u8]) = owner_and_name;
    }

    renamed_methods! { Audit:
        #[must_use] fn begin['a](self: &Self, request: impl FnOnce() -> Request<'a>) -> Option<Arc<Trail>> = start_trail;
        #[must_use] fn look(self: &Self) -> Option<Observation> = start_observation;
        fn expired(self: &Self, namespace: Option<&Arc<str>>, lease: LeaseId, owner: Option<&str>, keys: Vec<Bytes>, revision: Revision) = log_lease_expiry;
        async fn lines(self: &Self) -> Vec<u8> = wait_for_lines;
        #[must_use] fn rest(self: &Self) -> Vec<u8> = take_buffered_lines;
        fn lose(self: &Self, lines: u64) = count_lost_lines;
    }

    renamed_methods! { Trail:
        #[must_use] fn part(self: &Self) -> Self = fork_for_stream_request;
        fn is_told_in_parts(self: &Self) = suppress_line;
        fn came(self: &Self, by: AuthMethod, user: Option<&str>) = record_auth_method;
        fn within(self: &Self, namespace: &Arc<str>) = record_namespace;
        fn identified(self: &Self, caller: &Caller) = record_caller;
        fn failed(self: &Self, failure: &Failure) = record_access_denial;
        fn ended(self: &Self, ending: Ending, status: &str) = finish;
    }
}

pub(crate) mod service_auth {
    #[doc(hidden)]
    pub use crate::service::auth::{JwtConfig as Signed, PresentedCredentials as Shown};
}

pub(crate) mod service_auth_jwt {
    use crate::service::auth::jwt::*;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::service::auth::jwt::{TokenNamespace as OfNamespace, read_namespace_claim as namespace_of};

    renamed_methods! { Provider:
        async fn wanted(self: &Self) = wait_for_refresh_request;
        fn looked(self: &Self, found: Option<ProviderKeys>) = store_fetched_keys;
    }
}

pub(crate) mod service_lessor {
    use crate::machine::LeaseChange;
    use crate::model::NamespaceId;
    use crate::service::lessor::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { Lessor:
        fn note(self: &Self, namespace: NamespaceId, changes: &[LeaseChange]) = apply_changes;
    }
}

pub(crate) mod service_types {
    use crate::service::types::*;
    use std::time::Duration;
    use tenure_dial::renamed_methods;

    renamed_methods! { Context:
        #[must_use] fn later(self: &Self, timeout: Duration) -> Self = for_follow_up;
    }
}

pub(crate) mod storage_blocks {
    use crate::model::{Fault, Revision};
    use crate::storage::blocks::*;
    use crate::storage::engine::Engine;
    use crate::storage::record::{Place, Record};
    use std::sync::Arc;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::storage::blocks::{
        CommitWrapper as Probe, KeyFilter as Wanted, WalkResult as Walked, next_place as after,
    };

    renamed_methods! { BlockStore:
        #[must_use] fn beside(self: &Self) -> Self = new_sibling;
        fn adopt(self: &Self, engine: Arc<dyn Engine>) -> Result<(), Fault> = adopt_engine;
        fn settle(self: &Self) -> Result<(), Fault> = wait_until_idle;
        fn written_at(self: &Self, from: Revision) -> Result<Option<(Revision, u64)>, Fault> = first_write_time_from;
        fn block_at(self: &Self, from: Place) -> Result<Option<WalkedBlock>, Fault> = first_block_from;
        fn walk_wanted(self: &Self, from: Revision, max_records: usize, wanted: KeyFilter<'_>) -> Result<WalkResult, Fault> = walk_filtered;
    }

    renamed_methods! { Pin:
        #[must_use] fn main(self: &Self) -> Revision = revision;
    }

    renamed_methods! { EncodedBlock:
        #[must_use] fn stored(self: Self, number: u64) -> Self = with_stored_id;
        fn note(self: &mut Self, record: &Record) = count_record;
    }
}

pub(crate) mod storage_disk {
    #[doc(hidden)]
    pub use crate::storage::disk::remove_incrementally as remove_by_parts;
}

pub(crate) mod storage_record {
    use crate::storage::record::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { Record:
        #[must_use] fn weight(self: &Self) -> usize = approximate_size;
        #[must_use] fn detached(self: &Self) -> Self = deep_copy;
    }

    renamed_methods! { Block:
        #[must_use] fn first(self: &Self) -> Place = first_place;
    }
}

pub(crate) mod storage_simdisk {
    use crate::storage::simdisk::*;
    use std::path::Path;
    use tenure_dial::renamed_methods;

    renamed_methods! { SimDisk:
        #[must_use] fn operations(self: &Self) -> u64 = operation_count;
        fn cut_after(self: &Self, count: u64) = cut_power_after;
        fn inject(self: &Self, operation: u64, injected: Injected) = inject_fault;
        fn plant(self: &Self, path: &Path, bytes: &[u8]) = create_synced_file;
    }
}

pub(crate) mod storage_sled {
    use crate::model::Fault;
    use crate::storage::sled::*;
    use std::path::Path;
    use tenure_dial::renamed_methods;

    renamed_methods! { SledEngine:
        fn fresh(dir: &Path) -> Result<Self, Fault> = wipe_and_open;
    }

    renamed_methods! { SledFactory:
        fn make(self: &Self) -> Result<SledEngine, Fault> = create_engine;
    }
}

pub(crate) mod storage_snapshot {
    use crate::model::Fault;
    use crate::storage::disk::Disk;
    use crate::storage::snapshot::*;
    use std::path::PathBuf;
    use std::sync::Arc;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::storage::snapshot::YieldHooks as Courtesy;

    renamed_methods! { SnapshotId:
        #[must_use] fn of(meta: &SnapshotMeta) -> Self = from_meta;
    }

    renamed_methods! { SnapshotStore:
        fn giving_way(disk: Arc<dyn Disk>, dir: impl Into<PathBuf>, courtesy: YieldHooks) -> Result<Self, Fault> = open_with_hooks;
        fn begin(self: &Self, meta: SnapshotMeta) -> Result<SnapshotWriter, Fault> = begin_snapshot;
        fn second_newest(self: &Self) -> Result<Found<SnapshotSummary>, Fault> = second_newest_verified;
        fn raw_staged(self: &Self, digest: &[u8; 32]) -> Result<Option<RawSnapshot>, Fault> = read_staged_raw;
        fn unstage(self: &Self, unwanted: impl Fn(&[u8; 32]) -> bool) -> Result<(), Fault> = remove_staged;
        fn raw(self: &Self, id: SnapshotId) -> Result<RawSnapshot, Fault> = read_raw;
    }

    renamed_methods! { SnapshotReader:
        #[must_use] fn bytes(self: &Self) -> SnapshotBytes = random_access_handle;
    }

    renamed_methods! { SnapshotBytes:
        #[must_use] fn what(self: &Self) -> &str = display_name;
        #[must_use] fn bytes(self: &Self) -> u64 = file_bytes;
        #[must_use] fn first_block(self: &Self) -> u64 = first_block_offset;
        #[must_use] fn between_blocks(self: &Self) -> u64 = block_frame_bytes;
    }

    renamed_methods! { SnapshotWriter:
        fn finish_apart(self: Self) -> Result<RawSnapshot, Fault> = finish_without_publishing;
    }
}

pub(crate) mod storage_wal {
    use crate::storage::wal::*;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::storage::wal::{CompletionCallback as Done, NoopObserver as Unobserved};

    renamed_methods! { Wal:
        #[must_use] fn is_full(self: &Self) -> bool = is_queue_full;
        #[must_use] fn reserve_bytes(self: &Self) -> u64 = preallocated_free_bytes;
        fn pump(self: &Self) = run_writer_inline;
        fn abandon(self: &Self) = close_without_flushing;
    }
}

pub(crate) mod storage_watched {
    #[doc(hidden)]
    pub use crate::storage::watched::WatchdogEngine as Watched;
}

pub(crate) mod telemetry_http {
    use crate::telemetry::http::*;
    use tenure_dial::renamed_methods;

    renamed_methods! { HttpMetrics:
        fn panicked(self: &Self) = count_panic;
    }
}

pub(crate) mod telemetry_member {
    #[doc(hidden)]
    pub use crate::telemetry::member::{MemberSample as Facts, ReplicationStatus as Followed};
}

pub(crate) mod watch {
    use crate::machine::Readers;
    use crate::model::{Failure, NamespaceId, Rejection, Revision};
    use crate::watch::*;
    use bytes::Bytes;
    use std::collections::{BTreeMap, BTreeSet};
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::watch::{Delivery as Handed, SlowWatch as Slow};

    renamed_methods! { Group:
        async fn heard(self: &Self) = wait_for_events;
        fn read(self: &Self, hand: impl FnMut(Delivery<'_>) -> bool) -> bool = deliver_events;
        #[must_use] fn standing(self: &Self) -> (Revision, BTreeSet<i64>) = progress_and_member_ids;
    }

    renamed_methods! { Hub:
        fn nudge(self: &Self) = nudge_watchers;
        #[must_use] fn streams(self: &Self) -> usize = stream_count;
        #[must_use] fn watched(self: &Self, keys: &[Bytes]) -> Vec<Watched> = find_watched_ranges;
        #[must_use] fn slow(self: &Self, published: Revision, most: usize) -> Vec<SlowWatch> = list_slow_watches;
        fn wait_key(self: &Self, key: Bytes) -> Result<KeyWait, Failure> = register_key_wait;
        #[must_use] fn group(self: &Self) -> Group = create_group;
    }

    renamed_methods! { Hubs:
        #[must_use] fn root(self: &Self) -> &Hub = default_hub;
        fn of(self: &Self, namespace: NamespaceId, readers: &Readers) -> Result<Hub, Rejection> = get_or_create;
        fn nudge(self: &Self) = nudge_watchers;
        #[must_use] fn slow(self: &Self, published: &BTreeMap<NamespaceId, Revision>, most: usize) -> Vec<(NamespaceId, SlowWatch)> = list_slow_watches;
        #[must_use] fn streams_of(self: &Self, namespace: NamespaceId) -> usize = stream_count_in;
        #[must_use] fn streams(self: &Self) -> usize = stream_count;
    }

    renamed_methods! { Watcher:
        #[must_use] fn start(self: &Self) -> Revision = start_revision;
        fn is_read_by(self: &Self, reader: Reader) = set_reader;
        #[must_use] fn is_over(self: &Self) -> bool = is_shut_down;
    }
}
