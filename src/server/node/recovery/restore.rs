//! Turns a state into a fresh data directory that `serve` boots from. `snapshot restore`, `restore` and `recover`
//! differ only in where they load that state from.
//!
//! The revision jumps ahead (`revision_jump`) and everything older counts as compacted, so that a client that
//! remembers a revision of the lost history is told so. The restored store is another cluster, with identities of its
//! own: members of the old one cannot talk to it.
//! Invariants: a restore that fails leaves nothing behind; the identity is written last, so `serve` refuses a directory
//! whose restore was killed.

use super::left_out::LeftOutGroup;
use super::restore_marker::{Origin, RestoreMarker};
use super::revision_jump::RevisionJump;
use crate::data_dir::encryption;
use crate::data_dir::identity::{DataDir, Identity, IdentityError};
use crate::data_dir::keys::{KeyError, KeyFiles};
use crate::data_dir::permissions::{KEYS_COPY_FILE, KEYS_FILE, RESTORE_MARKER};
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tenure_backup::RestorePoint;
use tenure_backup::scratch;
use tenure_env::{Clock as _, SystemClock, SystemEntropy, format_timestamp};
use tenure_machine::Machines;
pub use tenure_machine::recovery::{RecoveryOutcome, UncertainWrite};
use tenure_model::group::autopilot::AutopilotSettings;
use tenure_model::log::LeasePolicy;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Fault, LogPosition, Revision, codec, limits};
use tenure_raft::{Member, SavedNamespace, Seed, seed_cluster};
use tenure_service::backup::consent::BackupFacts;
use tenure_storage::blocks::{BlockOptions, BlockStore};
use tenure_storage::engine::Engine;
use tenure_storage::memory::MemoryEngine;
use tenure_storage::snapshot::{SnapshotStore, read_file, verify_file};
use thiserror::Error;

pub use tenure_machine::LeftOut;

/// The least that an offline restore adds to the snapshot's revision if the clock cannot tell it how far to jump.
pub const REVISION_BUMP: Revision = limits::LOST_REVISIONS;
/// A small cache is enough, because copying an image does not need values in memory.
const VALUE_CACHE_BYTES: u64 = 16 << 20;
/// `mkfs` creates this in the root of a volume, so it does not count as data.
const LOST_AND_FOUND: &str = "lost+found";

/// Options for creating a fresh data directory.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Plan {
    /// The name of the member that will boot from the directory.
    pub name: String,
    /// The voters of the new cluster, by name and peer URL. If there are none, the member may start alone.
    pub initial_cluster: Vec<(String, String)>,
    /// Directories with different tokens never form one cluster.
    pub initial_cluster_token: String,
    pub drop_leases: bool,
    /// The restored store continues at least this far above the backup's revision.
    pub bump_revision: Revision,
    /// Whether authentication may be off in the new cluster, although it was on in the old one.
    pub without_auth: bool,
    /// The key of the new directory, and of the old one if that is encrypted.
    pub key_files: KeyFiles,
}

impl Plan {
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }
}

/// What a fresh data directory was made from, and what it holds.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Outcome {
    pub source: Source,
    /// The revision of the new store.
    pub revision: Revision,
    /// Keys in all namespaces.
    pub keys: u64,
    pub left_out: LeftOut,
}

/// The state that was restored.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Source {
    pub cluster_id: u64,
    pub moment: RestorePoint,
    /// The last log entry in it.
    pub last: LogPosition,
    /// The size of the snapshot file. 0 for other sources.
    pub file_bytes: u64,
    /// The log entry at which `recover` had to stop, because it names a backup that never reached this member.
    pub stopped_at: Option<u64>,
    /// The namespaces of other groups whose data was not found.
    pub missing_namespaces: Vec<String>,
    /// The keys whose value is lost to disk damage, each after the name of its namespace.
    pub lost_keys: Vec<(Arc<str>, Bytes)>,
    pub uncertain_writes: Vec<UncertainWrite>,
    /// The namespaces whose log `recover` could not read to its end, and the revision that each has reached.
    pub cut_at_damage: Vec<(Arc<str>, Revision)>,
    pub left_out_groups: Vec<LeftOutGroup>,
    pub namespaces: Vec<String>,
    /// `None` unless this is a single namespace that had no authentication of its own.
    pub namespace_auth: Option<NamespaceAuth>,
    /// The namespaces whose accounts are older than the newest that the backup knows.
    pub namespaces_with_old_accounts: Vec<String>,
    pub namespaces_with_tokens: Vec<Arc<str>>,
    /// A new cluster does not take these over, because they may not suit its members.
    pub autopilot: AutopilotSettings,
}

impl Source {
    pub(super) fn record_namespace_auth(&mut self, auth: Option<NamespaceAuth>) {
        self.namespace_auth = auth;
        if auth.is_some() {
            // The namespace's tokens contain its former name, so the new cluster refuses them.
            self.namespaces_with_tokens.clear();
        }
    }

    pub(crate) fn new(cluster_id: u64, state: &Machines) -> Self {
        let view = state.reader().view();
        let moment = RestorePoint { revision: view.revision(), at_ms: view.time_of_day_ms(), entries: 0 };
        let (last, missing_namespaces) = (state.applied().unwrap_or_default(), state.list_missing_namespaces());
        let lost_keys = state.readers().list_lost_keys();
        Self {
            cluster_id,
            moment,
            last,
            file_bytes: 0,
            stopped_at: None,
            missing_namespaces,
            lost_keys,
            uncertain_writes: Vec::new(),
            cut_at_damage: Vec::new(),
            left_out_groups: Vec::new(),
            namespaces: state.readers().list_names(),
            namespace_auth: None,
            namespaces_with_old_accounts: Vec::new(),
            namespaces_with_tokens: state.readers().list_namespaces_with_tokens(),
            autopilot: view.group_table().autopilot.as_ref().map(|table| table.settings).unwrap_or_default(),
        }
    }
}

/// What tells one backup from another. It leaves out the newer decisions that a restore adds, because those change while
/// the old cluster still runs, and its members are restored one after the other.
pub(super) struct BackupContent {
    state_hash: u128,
    root_password_hash: Option<String>,
}

impl BackupContent {
    pub(super) fn new(state: &Machines) -> Self {
        Self { state_hash: state.state_hash(), root_password_hash: state.root_password_hash().map(str::to_owned) }
    }
}

/// A summary of a snapshot file that has passed all checks.
#[derive(Debug, Clone)]
pub struct SnapshotReport {
    pub revision: Revision,
    pub compacted_revision: Revision,
    pub cluster_id: u64,
    pub applied_index: u64,
    pub applied_term: u64,
    pub keys: u64,
    pub bytes: u64,
    /// 64 lower-case hex digits.
    pub sha256: String,
    pub facts: BackupFacts,
}

#[derive(Debug, Error)]
pub enum RestoreError {
    #[error("{path} is not empty; restore into a new or empty data directory")]
    NotEmpty { path: String },
    #[error("not a usable snapshot: {0}")]
    BadSnapshot(String),
    #[error("{0}")]
    OpensData(String),
    #[error("the newest accounts, guards and secret marks in the backup cannot be read: {0}")]
    PresentUnknown(String),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("{0}")]
    Io(String),
}

impl RestoreError {
    /// Converts a fault from reading the source.
    pub(super) fn from_read_fault(fault: Fault) -> Self {
        match fault {
            Fault::Corrupt { what, detail } => Self::BadSnapshot(format!("{what}: {detail}")),
            Fault::Io { .. } | Fault::Invariant(_) => Self::Io(fault.to_string()),
        }
    }

    /// Converts a fault from writing the target directory.
    pub(super) fn from_write_fault(fault: &Fault) -> Self {
        Self::Io(fault.to_string())
    }
}

/// Verifies every block and the digest of `file`, rebuilds its state in memory, and returns a summary.
///
/// # Errors
/// If the file cannot be read or is damaged anywhere.
pub fn inspect(file: &Path) -> Result<SnapshotReport, RestoreError> {
    Ok(inspect_and_load(file)?.0)
}

pub(super) fn inspect_and_load(file: &Path) -> Result<(SnapshotReport, Machines), RestoreError> {
    let summary = verify_file(&*scratch::disk(), file).map_err(RestoreError::from_read_fault)?;
    let machine = load_snapshot_file(file, Arc::new(MemoryEngine::new()))?;
    let view = machine.reader().view();
    let report = SnapshotReport {
        revision: summary.meta.revision,
        compacted_revision: view.compacted_revision(),
        cluster_id: summary.meta.cluster_id,
        applied_index: summary.meta.last.index,
        applied_term: summary.meta.last.term,
        keys: view.stats().keys,
        bytes: summary.file_bytes,
        facts: BackupFacts::new(&summary.meta, &machine),
        sha256: summary.digest.iter().map(|byte| format!("{byte:02x}")).collect(),
    };
    Ok((report, machine))
}

/// Makes a fresh data directory from a snapshot file, or from one of its namespaces.
///
/// # Errors
/// If the file is not a whole snapshot, or the directory is not empty or cannot be written.
pub fn restore_file(
    file: &Path,
    namespace: Option<&str>,
    data_dir: &Path,
    plan: &Plan,
) -> Result<Outcome, RestoreError> {
    let target = TargetDir::create(data_dir, plan)?;
    let summary = verify_file(&*scratch::disk(), file).map_err(RestoreError::from_read_fault)?;
    let mut state = load_snapshot_file(file, open_scratch_engine(&target.scratch_dir())?)?;
    let saved = SavedNamespace::from_meta(&summary.meta);
    // Before 0.8.0, a namespace's file did not say whether its cluster had authentication on. It may have had.
    let was_protected = match &saved {
        Some(saved) => saved.is_cluster_auth_enabled,
        None => state.is_extracted_namespace() || state.reader().view().auth_status().0,
    };
    if let Some(name) = namespace {
        if let Some(saved) = saved.filter(|saved| saved.name != name) {
            return Err(RestoreError::BadSnapshot(format!("it holds only the namespace {}", saved.name)));
        }
        let is_there = if name == DEFAULT_NAME { Ok(()) } else { state.require_own_namespace(name) };
        let extracted = is_there.and_then(|()| state.extract_namespace(name));
        state = extracted.map_err(|rejection| RestoreError::Io(rejection.to_string()))?;
    }
    if state.is_single_group() {
        return Err(RestoreError::BadSnapshot(tenure_machine::SINGLE_GROUP.to_owned()));
    }
    let mut source = Source { file_bytes: summary.file_bytes, ..Source::new(summary.meta.cluster_id, &state) };
    let content = BackupContent::new(&state);
    source.record_namespace_auth(protect_namespace(&mut state, was_protected && !plan.without_auth)?);
    target.mark_restored(&state, &content, &source, plan)?;
    target.write_state(state, source, plan)
}

pub(super) fn load_snapshot_file(file: &Path, engine: Arc<dyn Engine>) -> Result<Machines, RestoreError> {
    let blocks = read_file(&*scratch::disk(), file).map_err(RestoreError::from_read_fault)?;
    Machines::restore(open_store(engine)?, &machine_options(), blocks).map_err(RestoreError::from_read_fault)
}

pub(super) fn open_scratch_engine(dir: &Path) -> Result<Arc<dyn Engine>, RestoreError> {
    scratch::open_engine(dir).map_err(|fault| RestoreError::from_write_fault(&fault))
}

pub(super) fn open_store(engine: Arc<dyn Engine>) -> Result<Arc<BlockStore>, RestoreError> {
    // Every fault is also returned to the caller.
    let told = Arc::new(|fault: &Fault| tracing::debug!(%fault, "storage fault while loading the state"));
    BlockStore::new(engine, BlockOptions::new(told))
        .map(Arc::new)
        .map_err(|fault| RestoreError::from_write_fault(&fault))
}

pub(super) fn machine_options() -> tenure_machine::Options {
    tenure_machine::Options { value_cache_bytes: VALUE_CACHE_BYTES, ..tenure_machine::Options::default() }
}

/// A data directory that is being made. Dropping it before `write_state` has succeeded removes what was written.
pub(super) struct TargetDir {
    data: DataDir,
    existed_before: bool,
    is_complete: bool,
}

impl TargetDir {
    pub(crate) fn create(dir: &Path, plan: &Plan) -> Result<Self, RestoreError> {
        require_empty_dir(dir)?;
        let was_there = dir.exists();
        let mut target = Self { data: DataDir::open(dir)?, existed_before: was_there, is_complete: false };
        encryption::apply_keys(&mut target.data, &plan.key_files)?;
        Ok(target)
    }

    /// A place for files that are needed only while the state is loaded.
    pub(super) fn scratch_dir(&self) -> PathBuf {
        self.data.restore_scratch()
    }

    /// Marks the directory as restored, so that its member looks for peers with the same origin before it serves.
    pub(super) fn mark_restored(
        &self,
        state: &Machines,
        content: &BackupContent,
        source: &Source,
        plan: &Plan,
    ) -> Result<(), RestoreError> {
        let mut voters = plan.initial_cluster.clone();
        voters.sort();
        let is_auth_enabled = state.reader().view().auth_status().0;
        let backup = (source.cluster_id, content.state_hash, &content.root_password_hash, is_auth_enabled);
        let options = (&voters, &plan.initial_cluster_token, !plan.drop_leases, plan.bump_revision.max(REVISION_BUMP));
        let described = codec::encode(&(backup, options)).map_err(|fault| RestoreError::from_write_fault(&fault))?;
        let RestorePoint { revision, at_ms, .. } = source.moment;
        let origin = Origin {
            secret: Sha256::digest(described).into(),
            label: format!("cluster {:x} at revision {revision} ({})", source.cluster_id, format_timestamp(at_ms)),
            is_auth_enabled,
            voters,
        };
        RestoreMarker::new(origin).save(&self.data).map_err(|error| RestoreError::Io(error.to_string()))
    }

    pub(super) fn write_state(
        mut self,
        mut state: Machines,
        source: Source,
        plan: &Plan,
    ) -> Result<Outcome, RestoreError> {
        let identity = Identity { bootstrapped: true, ..Identity::fresh(&SystemEntropy).into_founder(&SystemEntropy) };
        let policy = LeasePolicy::from_keep_flag(!plan.drop_leases);
        let left_out = state.count_dropped_by_restore(policy);
        let now_ms = SystemClock::new().wall_ms();
        let jump = RevisionJump::choose(state.find_highest_revision(), source.moment.at_ms, now_ms, plan.bump_revision);
        state.skip_to_revision(jump.floor);
        let seed = Seed {
            cluster_id: identity.cluster_id,
            id: identity.node_id,
            member: Member { name: plan.name.clone(), incarnation: identity.incarnation.into(), ..Member::default() },
            created_wall_ms: now_ms,
            revision_bump: jump.bump,
        };
        let planted = crate::data_dir::stores::with_offline_log(&self.data, |wal| {
            seed_cluster(
                policy,
                seed,
                &mut state,
                wal,
                &SnapshotStore::open(self.data.snapshot_disk(), self.data.snapshot())?,
            )
        });
        let revision = planted.map_err(|fault| RestoreError::from_write_fault(&fault))?.meta.revision;
        self.data.save(&identity)?;
        self.is_complete = true;
        Ok(Outcome { source, revision, keys: state.count_restored_keys(), left_out })
    }
}

impl Drop for TargetDir {
    /// Ignores errors: leftover files only keep the next restore from using this directory.
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(self.scratch_dir()));
        if self.is_complete {
            return;
        }
        for dir in [self.data.wal(), self.data.snapshot(), self.data.state()] {
            drop(std::fs::remove_dir_all(dir));
        }
        for file in [RESTORE_MARKER, KEYS_FILE, KEYS_COPY_FILE, "LOCK"] {
            drop(std::fs::remove_file(self.data.root.join(file)));
        }
        if !self.existed_before {
            drop(std::fs::remove_dir(&self.data.root));
        }
    }
}

/// Fails unless the directory is missing or empty, so that no data is overwritten.
pub fn require_empty_dir(data_dir: &Path) -> Result<(), RestoreError> {
    let failed = |error: std::io::Error| RestoreError::Io(format!("{}: {error}", data_dir.display()));
    let entries = match std::fs::read_dir(data_dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
    };
    for entry in entries {
        if entry.map_err(failed)?.file_name() != LOST_AND_FOUND {
            return Err(RestoreError::NotEmpty { path: data_dir.display().to_string() });
        }
    }
    Ok(())
}

/// What a restore has done about a namespace that had no authentication of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamespaceAuth {
    TurnedOn,
    LeftOff,
}

/// Protects a namespace that becomes a cluster of its own, where its former cluster's authentication no longer applies.
/// Returns `None` unless `state` is a single namespace that had no authentication of its own.
///
/// # Errors
/// If the namespace needs authentication, and its accounts do not allow that.
pub(super) fn protect_namespace(state: &mut Machines, needs_auth: bool) -> Result<Option<NamespaceAuth>, RestoreError> {
    if !state.is_extracted_namespace() || state.reader().view().auth_status().0 {
        return Ok(None);
    }
    if !needs_auth {
        return Ok(Some(NamespaceAuth::LeftOff));
    }
    let problem = "the namespace has a user named root without the role root, so authentication cannot stay on";
    state.enable_auth().map_err(|_| RestoreError::OpensData(problem.to_owned()))?;
    Ok(Some(NamespaceAuth::TurnedOn))
}
