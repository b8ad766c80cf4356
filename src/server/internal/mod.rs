//! What the command line and the tests need from the server besides its public API.
//!
//! **This module is not offered to other programs.** Anything in it may change or go away in any release.

pub mod autopilot;

pub use crate::backup::rebuild::RestoreRequest;
pub use crate::backup::rebuild::summary::{Ending, GroupMoment, RestoreSummary, RestoredNamespace};
pub use crate::backup::survey::{ImageStatus, TimelineStatus, describe_location, fetch_group_ends};
pub use crate::backup::timeline::TimelineChoice;
pub use crate::env::simulation::seed_this_thread;
pub use crate::machine::recovery::{RecoveryOutcome, UncertainWrite};
pub use crate::model::backup_periods::{Period, Restorable, RestorableGroup};
pub use crate::model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX, find_pattern_range};
pub use crate::node::config::settings::Settings;
pub use crate::node::recovery::backup_diff::KeyDifferences;
pub use crate::node::recovery::contents::{Comparison, NamespaceContents, RebuiltState, StoreContents};
pub use crate::node::recovery::left_out::LeftOutGroup;
pub use crate::node::recovery::namespace_auth::NamespaceAuth;
pub use crate::node::start::backup_tasks::{BackupTarget, start_backup_tasks};
pub use crate::schema::literals::{read_ambiguous_number, to_json_literal};
pub use crate::schema::scalars::{choose_type_hint, is_type_hint};
pub use crate::schema::tree::{Member, ReadError, Tree, check_depth};
pub use crate::schema::yaml::{YamlDocument, YamlReader};
pub use crate::schema::{PrefixDocument, Schema, Violations};
pub use crate::service::auth::jwt::device::ProofKey;
pub use crate::service::auth::tokens::locate_token;
pub use crate::telemetry::build::{INSTALL_COMMAND, IS_OPTIMISED, UNOPTIMISED_LABEL};
pub use crate::telemetry::memory::has_tight_address_limit;

use crate::backup::{Place, StoreHandle};
use crate::node::config::ConfigError;
use crate::node::restore::{RestoreError, SnapshotReport, Source};
use crate::node::{self, NodeError};
use crate::service::{self, Service};
use crate::storage::simdisk::SimDisk;
use crate::storage::snapshot::SnapshotStore;
use crate::storage::wal::{Recovered, Wal, WalError, WalOptions};
use bytes::Bytes;
use std::path::Path;
use std::sync::Arc;

pub const APPLY_BODY_BYTES_MAX: usize = crate::model::limits::APPLY_BODY_BYTES_MAX;
/// What `--confirm` takes for a whole cluster, besides its id.
pub const CLUSTER_NAME: &str = crate::api::CLUSTER_NAME;

/// Runs one member until it is told to stop. `reread` is called on every SIGHUP.
///
/// # Errors
/// If the member cannot start.
pub fn run_member(
    settings: Settings,
    reread: impl Fn() -> Result<Settings, ConfigError> + Send + Sync + 'static,
) -> Result<(), NodeError> {
    node::run_with_settings(settings, Box::new(reread))
}

/// Tells all members when this one keeps renewals waiting. Runs until stopped.
pub async fn report_delays(service: Service) {
    service::delays::report_delays(service).await;
}

/// Like `node::restore::inspect`, and also describes each namespace.
///
/// # Errors
/// If the file cannot be read or is damaged anywhere.
pub fn inspect_snapshot(file: &Path) -> Result<(SnapshotReport, Vec<NamespaceContents>), RestoreError> {
    node::recovery::contents::inspect_with_namespaces(file)
}

/// Returns the keys whose value is lost to disk damage, each after the name of its namespace.
#[must_use]
pub fn list_lost_keys(source: &Source) -> &[(Arc<str>, Bytes)] {
    &source.lost_keys
}

/// Returns the writes that `recover` has left out, and those whose outcome that may have changed.
#[must_use]
pub fn list_uncertain_writes(source: &Source) -> &[UncertainWrite] {
    &source.uncertain_writes
}

/// Returns the namespaces whose log `recover` could not read to its end, and the revision that each has reached.
#[must_use]
pub fn list_cuts_at_damage(source: &Source) -> &[(Arc<str>, crate::model::Revision)] {
    &source.cut_at_damage
}

/// Returns the groups of which `recover` has not taken everything.
#[must_use]
pub fn list_left_out_groups(source: &Source) -> &[LeftOutGroup] {
    &source.left_out_groups
}

/// Checks that a restore may write to this data directory.
///
/// # Errors
/// If it exists and is not empty.
pub fn require_empty_dir(dir: &Path) -> Result<(), RestoreError> {
    node::restore::require_empty_dir(dir)
}

/// Lets a restore turn authentication on for a single namespace.
pub fn allow_enabling_auth(plan: &mut node::restore::Plan) {
    plan.may_enable_auth = true;
}

/// Returns `None` unless a restored state is a single namespace that had no authentication of its own.
#[must_use]
pub fn read_namespace_auth(source: &Source) -> Option<NamespaceAuth> {
    source.namespace_auth
}

/// Returns the namespaces whose data a restored state has.
#[must_use]
pub fn list_restored_namespaces(source: &Source) -> &[String] {
    &source.namespaces
}

/// Whether a schema marks any key as secret.
#[must_use]
pub fn has_secrets(schema: &Schema) -> bool {
    schema.has_secrets()
}

/// Returns the namespaces of a restored state that have named tokens.
#[must_use]
pub fn list_namespaces_with_tokens(source: &Source) -> &[Arc<str>] {
    &source.namespaces_with_tokens
}

/// Returns the command that gives a new cluster the autopilot settings of a restored state, unless it had the defaults.
#[must_use]
pub fn format_autopilot_command(source: &Source) -> Option<String> {
    source.autopilot.format_command()
}

/// Makes all reads of one simulated file fail, until `make_readable`.
pub fn make_unreadable(disk: &SimDisk, path: &Path) {
    disk.make_unreadable(path);
}

/// Ends the read errors of all files on a simulated disk.
pub fn make_readable(disk: &SimDisk) {
    disk.make_readable();
}

/// Has a simulated store write only while a caller waits for it. Otherwise its thread would race with the running task.
pub fn write_blocks_on_demand(store: &crate::storage::blocks::BlockStore) {
    store.write_on_demand();
}

/// Opens a simulated member's log as a real member does.
///
/// # Errors
/// If the log has damage with which the member must not start.
pub fn open_log_despite_damage(
    disk: &SimDisk,
    options: WalOptions,
    snapshots: &SnapshotStore,
) -> Result<(Wal, Recovered), WalError> {
    crate::raft::open_log(Arc::new(disk.clone()), options, snapshots)
}

/// Whether a log holds entries, or has purged or lost some.
#[must_use]
pub fn has_had_entries(log: &Recovered) -> bool {
    crate::raft::has_had_entries(log)
}

/// Returns a backup location in a simulated store.
#[must_use]
pub fn place_in_store(store: StoreHandle, name: &str) -> Place {
    Place::from_store(store, name)
}

/// Returns what `/v1/backups` calls restorable, or `None` if the member has no backup location.
pub async fn read_restorable(service: &Service) -> Option<Restorable> {
    Some(service::backup::read_status(service).await?.restorable)
}
