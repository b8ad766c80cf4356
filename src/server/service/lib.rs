//! The command core, which defines every operation for any client. The REST and etcd APIs translate onto it. It is
//! designed for an ideal client and shaped by neither.
//!
//! It validates, admits by bytes, authorises early (apply decides), proposes with a deadline, and reads behind a
//! barrier. Invariants: every write carries a `Caller` and a deadline; every failure says whether the write may have
//! happened. It must not know HTTP, JSON field names or protobuf.
//!
//! `Service` is a handle on one namespace. Operations are grouped by topic, as in `service.lease().grant(..)`. A topic
//! borrows the `Core` and its own state, so getting one is free. Topics call each other in one direction only.
//! Each Raft group on a member has a `State` of its own, and shares the topics that describe the member.

mod admission;
pub mod audit;
pub mod auth;
pub mod autopilot;
pub mod backup;
pub mod claims;
pub mod cluster;
mod core;
pub mod delays;
pub mod erasure;
pub mod groups;
mod kv;
pub mod leader;
mod leases;
mod namespaces;
pub mod observe;
mod questions;
mod rules;
#[cfg(test)]
mod tests;
pub mod types;
mod watch;

pub use self::core::{Member, Parts};
pub use admission::{Admission, Pool, Priority, attach_guard};
pub use auth::{Admits, KeyHolder, PresentedCredentials, RoleInfo, StoredRole};
pub use auth::{AuthStatus, Password, Token};
pub use backup::{RestoreFailure, RestoreOptions, Upload};
pub use claims::etcd_queues::{QueueEntry, QueueObserver, QueueRequest};
pub use cluster::feature_level::OutdatedMember;
pub use cluster::join_tokens::Invitation;
pub use cluster::replicated;
pub use kv::absences::{Absence, AbsenceReason, Absences};
pub use kv::compactor;
pub use kv::dry_run::{DryRun, DryRunEffects, DryRunKey, KeyChange};
pub use kv::history::Point;
pub use kv::history::{BeforeHistory, ResolvedPoint};
pub use kv::planner;
pub use kv::plans::{ApplyItem, ApplyOp, PlannedChange};
pub use kv::plans::{ChangePlan, RevertOp};
pub use kv::ratelimits::RateState;
pub use leases::lessor;
pub use leases::lessor::Lessor;
pub use leases::{KeyTtl, LeaseGrant, LeasePage};
pub use leases::{LeaseList, LeaseState};
pub use namespaces::NamespacePatch;
pub(crate) use namespaces::NamespaceUsage;
pub use namespaces::hold_shares::CountedHold;
pub use namespaces::request_budget::Sender;
pub use namespaces::request_limit::CountedRequest;
pub use observe::certificates::CERTIFICATE;
pub use observe::certificates::{CertificateEnd, Certificates};
pub use observe::health::BACKUP;
pub use observe::health::{
    APPLY_STALLED, AUTOPILOT_BLOCKED, DISK_LOW, LOG_DAMAGED, MEMORY_FULL, MEMORY_LOW, NAMESPACE_STOPPED,
    RENEWALS_DELAYED, SECOND_CLUSTER, SLOW_DISK, SNAPSHOT_FAILED, SPLIT_RESTORE, VALUES_DAMAGED, WRONG_CLUSTER,
};
pub use observe::top;
pub use observe::top::PrefixSize;
pub use observe::top::Top;
pub use rules::masking::OnSecret;
pub use rules::secrets::Secrets;
pub use tenure_machine::{NamedTokenInfo, NarrowRight, RequiredRights, UserInfo, UserResources};
pub use tenure_storage::mutant::PlantedBug;
pub use tenure_watch::SlowWatch;
pub use tenure_watch::Watched;
pub use types::*;
pub use watch::WatchGroup;
pub use watch::WatchStream;
pub use watch::buffers::{WatchBuffer, WatchClient};
pub use watch::catalog::{CatalogRequest, CatalogWriter};
pub use watch::liveness::BookmarkTimer;
pub use watch::publisher::Watchers;

use self::core::{Core, GroupReplica, Namespace};
use admission::Budget;
use audit::Audit;
use auth::{AuthState, PasswordState, PlanLock, TokenState};
use autopilot::AutopilotState;
use backup::BackupState;
use backup::continuous::ContinuousBackupState;
use cluster::capacity::DiskState;
use cluster::memory::MemoryState;
use delays::DelayState;
use erasure::ErasureState;
use groups::LocalGroups;
use leases::renewals::Renewals;
use namespaces::member_usage::Shares;
use namespaces::ports::KnownPorts;
use observe::health::HealthState;
use observe::reports::ReportState;
use observe::top::PrefixSizeCache;
use rules::cache::SchemaCache;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::Failure;
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tokio_util::sync::CancellationToken;
use watch::buffers::WatchBuffers;

#[derive(Debug, Clone)]
pub struct Options {
    pub member: Member,
    pub admission_bytes: u64,
    /// How long a token stays valid after its last use.
    pub token_ttl: Duration,
    pub signed: auth::JwtConfig,
}

/// A cheap handle on one member's command core, as one namespace sees it.
#[derive(Debug, Clone)]
pub struct Service {
    core: Arc<Core>,
    state: Arc<State>,
}

/// Defines each topic's handle, its accessor on `Service`, and its field in `State`. A row is
/// `accessor => Handle(service) { field: State }`. Only a topic with `(service)` can reach other topics and namespaces.
macro_rules! topics {
    ($(
        $(#[$doc:meta])* $vis:vis $name:ident => $topic:ident $(($service:ident))? $({ $field:ident: $state:ty })?;
    )*) => {
        /// The state of all topics. Every handle on a namespace of one group shares it.
        #[derive(Debug)]
        struct State {
            /// The core of the group's root store, which is `default` in group 0. Kept so that a handle on it needs no
            /// allocation.
            root: Arc<Core>,
            /// The handle on `default`, unless this is group 0.
            cluster: Option<Service>,
            $($($field: $state,)?)*
        }
        $(
            $(#[$doc])*
            #[derive(Debug, Clone, Copy)]
            $vis struct $topic<'a> {
                core: &'a Core,
                $($service: &'a Service,)?
                $(state: &'a $state,)?
            }

            impl Service {
                $(#[$doc])*
                #[must_use]
                $vis fn $name(&self) -> $topic<'_> {
                    $topic { core: &self.core, $($service: self,)? $(state: &self.state.$field,)? }
                }
            }
        )*
    };
}

// A topic calls only those above it, which `tests/tidy` checks.
topics! {
    /// Admits requests by the bytes that they hold in flight.
    pub admission => Admitter { admission: Arc<Budget> };
    /// Tracks disk space on this member, and whether enough members have disk space and memory.
    pub disk => Disk { disk: Arc<DiskState> };
    /// Changes the replicated settings and the feature level.
    pub settings => ClusterSettings;
    /// Lists the members and reports their status.
    pub(crate) roster => Roster;
    /// Finds the Raft groups and their replicas, and changes the table of groups.
    pub groups => Groups(service) { groups: Arc<LocalGroups> };
    /// Tracks this member's use of memory, and hands out its shares.
    pub memory => Memory(service) { memory: Arc<MemoryState> };
    /// Reports that renewals are delayed on this member.
    pub delays => Delays(service) { delays: Arc<DelayState> };
    /// Looks up and manages namespaces.
    pub namespace_table => NamespaceTable(service) { shares: Shares };
    /// Lists and changes the members of the cluster.
    pub membership => Membership(service);
    /// Promotes, replaces and drains members, and places groups, without an operator.
    pub autopilot => Autopilot(service) { autopilot: Arc<AutopilotState> };
    /// Knows the ports on which members serve single namespaces.
    pub ports => Ports(service) { ports: Arc<KnownPorts> };
    /// Reports whether authentication is on, and what a caller may do.
    pub auth => Auth(service) { auth: AuthState };
    /// Checks and hashes passwords.
    pub passwords => PasswordChecker { passwords: Arc<PasswordState> };
    /// Describes schemas, and tells which keys are secret.
    pub rules => Rules;
    /// Reads and writes keys.
    pub kv => Kv(service);
    /// Reads, reverts and compacts the history of keys.
    pub past => Past(service);
    /// Takes permits from rate limits.
    pub rate_limit => RateLimits(service);
    /// Grants, renews and revokes leases, and sets the TTLs of keys.
    pub lease => Leases(service) { renewals: Renewals };
    /// Opens watches, and limits the bytes that their readers have not taken yet.
    pub watches => Watches(service) { watch_buffers: Arc<WatchBuffers> };
    /// Acquires and releases locks, semaphores and leadership in elections.
    pub claim => Claims(service);
    /// Runs the queues behind etcd's lock and election services.
    pub queue => Queues(service);
    /// Manages users, and turns authentication on and off.
    pub accounts => Accounts(service);
    /// Manages roles and their permissions.
    pub rbac => Roles(service) { role_plans: PlanLock };
    /// Creates, checks and revokes tokens.
    pub tokens => Tokens(service) { tokens: TokenState };
    /// Identifies callers, and issues tokens for passwords.
    pub login => Login(service);
    /// Takes and restores backups.
    pub backup => Backups(service) { backups: Arc<BackupState> };
    /// Shows what the member is busy with.
    pub activity => Activity(service) { sums: PrefixSizeCache };
    /// Shows the continuous backups, and tries a restore from them.
    pub continuous_backup => ContinuousBackup(service) { continuous_backup: Arc<ContinuousBackupState> };
    /// Reports the member's status and alarms.
    pub health => Health(service) { health: Arc<HealthState> };
    /// Collects what each member reports about itself.
    pub reports => Reports(service) { reports: Arc<ReportState> };
    /// Erases compacted history from the files of all members.
    pub erasure => Erasure(service) { erasure: Arc<ErasureState> };
}

impl Service {
    #[must_use]
    pub fn new(parts: Parts, options: Options) -> Self {
        let (started, shares) = (parts.clock.monotonic(), Shares::default());
        let root = build_root_namespace(&parts, &shares);
        let (watch_buffers, schemas) = (Arc::<WatchBuffers>::default(), SchemaCache::default());
        parts.audit.set_namespace_reader(parts.consensus.reader());
        Self::start(State {
            admission: Arc::new(Budget::new(options.admission_bytes)),
            auth: AuthState::new(options.signed),
            autopilot: Arc::default(),
            backups: Arc::default(),
            cluster: None,
            continuous_backup: Arc::default(),
            delays: Arc::default(),
            disk: Arc::default(),
            erasure: Arc::default(),
            groups: Arc::default(),
            health: Arc::new(HealthState::new(started)),
            memory: Arc::new(MemoryState::new(Arc::clone(&watch_buffers), schemas.clone())),
            passwords: Arc::new(PasswordState::new(&parts)),
            ports: Arc::default(),
            renewals: Renewals::default(),
            reports: Arc::default(),
            role_plans: PlanLock::default(),
            shares,
            sums: PrefixSizeCache::default(),
            tokens: TokenState::new(options.token_ttl),
            watch_buffers,
            root: Arc::new(Core::new(parts, options.member, None, root, schemas)),
        })
    }

    /// Builds the service of another group on this member, and returns the handle on its root store.
    fn start_group(&self, parts: Parts, replica: GroupReplica) -> Self {
        let (member, shares) = (&self.state, Shares::default());
        let root = build_root_namespace(&parts, &shares);
        Self::start(State {
            admission: Arc::clone(&member.admission),
            auth: AuthState::new(member.auth.jwt_config.clone()),
            autopilot: Arc::clone(&member.autopilot),
            backups: Arc::clone(&member.backups),
            cluster: Some(self.default_namespace_handle()),
            continuous_backup: Arc::clone(&member.continuous_backup),
            delays: Arc::clone(&member.delays),
            disk: Arc::clone(&member.disk),
            erasure: Arc::clone(&member.erasure),
            groups: Arc::clone(&member.groups),
            health: Arc::clone(&member.health),
            memory: Arc::clone(&member.memory),
            passwords: Arc::clone(&member.passwords),
            ports: Arc::clone(&member.ports),
            renewals: Renewals::default(),
            reports: Arc::clone(&member.reports),
            role_plans: PlanLock::default(),
            shares,
            sums: PrefixSizeCache::default(),
            tokens: TokenState::new(member.tokens.idle_ttl),
            watch_buffers: Arc::clone(&member.watch_buffers),
            root: Arc::new(Core::new(
                parts,
                self.core.member().clone(),
                Some(replica),
                root,
                self.core.schema_cache().clone(),
            )),
        })
    }

    fn start(state: State) -> Self {
        let service = Self::from_state(Arc::new(state));
        leader::register_handlers(&service);
        service
    }

    fn from_state(state: Arc<State>) -> Self {
        Self { core: Arc::clone(&state.root), state }
    }

    /// Returns a handle on the root store of this handle's group.
    fn root_handle(&self) -> Self {
        Self::from_state(Arc::clone(&self.state))
    }

    /// Returns a handle on `default`, whose users and roles are the cluster's.
    fn default_namespace_handle(&self) -> Self {
        self.state.cluster.clone().unwrap_or_else(|| self.root_handle())
    }

    /// Returns a handle whose writes store `message` with their revisions.
    pub fn with_message(&self, message: &str) -> Self {
        Self { core: Arc::new(self.core.with_message(message)), state: Arc::clone(&self.state) }
    }

    /// The name of this handle's namespace, or `None` for `default`.
    #[must_use]
    pub fn namespace(&self) -> Option<&Arc<str>> {
        (!self.core.is_default()).then_some(&self.core.namespace.name)
    }

    /// The audit log, in which the APIs record who did what.
    #[must_use]
    pub fn audit(&self) -> &Audit {
        &self.core.parts().audit
    }

    /// Returns the header that an answer would carry now. Does not wait for a barrier.
    #[must_use]
    pub fn header(&self) -> Header {
        self.core.header()
    }

    /// Returns the cluster's id, this member's id and the term. These parts of a header are nearly free to get.
    #[must_use]
    pub fn ids_and_term(&self) -> (u64, u64, u64) {
        let (term, _) = self.core.parts().consensus.leader().term_and_leader();
        (self.core.member().cluster_id, self.core.member().id, self.core.to_client_term(term))
    }

    /// Returns a token that is cancelled when shutdown begins, or when the namespace moves to another group. Streams
    /// and waits end on it.
    #[must_use]
    pub fn stopping(&self) -> &CancellationToken {
        self.core.shutdown_token()
    }

    /// Whether the namespace has moved to another group since this handle was made.
    pub fn has_moved(&self) -> bool {
        self.core.has_moved()
    }

    /// Whether a request that has done a part of its work could continue in another group.
    pub fn can_hand_over(&self) -> bool {
        !self.core.is_default()
    }

    /// Whether a request has failed because its namespace has moved, and can continue in the new group.
    pub fn should_hand_over(&self, failure: &Failure) -> bool {
        matches!(failure, Failure::Unavailable { .. }) && self.has_moved() && self.can_hand_over()
    }

    /// Waits until this member has applied everything that a linearizable read must see.
    pub async fn read_barrier(&self, context: &Context) -> Result<(), Failure> {
        self.core.read_barrier(context).await
    }
}

fn build_root_namespace(parts: &Parts, shares: &Shares) -> Namespace {
    let share = shares.get_or_insert(DEFAULT_ID, |_| true);
    Namespace::new(DEFAULT_ID, DEFAULT_NAME, parts.consensus.reader(), share)
}
