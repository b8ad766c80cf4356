//! Restores a moment of the continuous backups into a data directory, a snapshot file or a list of keys, and says exactly
//! what that gave.

use super::backups::{Restored, write_snapshot_file};
use super::restore::{BackupContent, Outcome, Plan, RestoreError, Source, TargetDir, protect_namespace};
use std::path::{Path, PathBuf};
use tenure_backup::rebuild::RestoreRequest;
use tenure_backup::rebuild::summary::RestoreSummary;
use tenure_backup::{Rebuilt, RestorePoint, rebuild_groups, rebuild_with_summary};
use tenure_env::TaskSet;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Caller, KeyRange, KeyValue, RangeOp};
use tenure_raft::SavedNamespace;
use tenure_service::Secrets;

/// A key as a backup has it.
#[derive(Debug)]
pub struct BackupEntry {
    pub entry: KeyValue,
    /// By the backup's own rules.
    pub is_secret: bool,
}

/// Which accounts, guards, schemas, secret marks, maintenance and claims go with the data of an earlier moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PresentFrom {
    /// The newest that the backup knows.
    Newest,
    NewestExceptAccounts,
    /// Those of that moment. This saves a second rebuild if a running cluster has newer ones anyway.
    Moment,
}

struct UpdatedState {
    rebuilt: Rebuilt,
    content: BackupContent,
    summary: RestoreSummary,
    /// Whether the data needed a login, as far as the backup knows.
    was_protected: bool,
    namespaces_with_old_accounts: Vec<String>,
}

fn create_scratch_dir(scratch: &Path) -> Result<(), RestoreError> {
    std::fs::create_dir_all(scratch).map_err(|error| RestoreError::Io(format!("{}: {error}", scratch.display())))
}

pub(super) async fn rebuild(
    request: &RestoreRequest,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<(Rebuilt, RestoreSummary), RestoreError> {
    create_scratch_dir(dir)?;
    Ok(rebuild_with_summary(request, dir, tasks).await?)
}

/// Rebuilds the wanted moment, and gives it the newest decisions that the backup knows (`Machines::keep_newer_decisions`).
async fn rebuild_with_present(
    request: &RestoreRequest,
    present: PresentFrom,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<UpdatedState, RestoreError> {
    let (rebuilt, summary) = rebuild(request, dir, tasks).await?;
    let (was_protected, content) = (summary.is_cluster_auth_enabled, BackupContent::new(&rebuilt.machines));
    let mut state = UpdatedState { rebuilt, content, summary, was_protected, namespaces_with_old_accounts: Vec::new() };
    if request.at_ms.is_none() || present == PresentFrom::Moment {
        return Ok(state);
    }
    let (newest, dir) =
        (RestoreRequest { at_ms: None, cluster: Some(state.summary.cluster), ..request.clone() }, dir.join("newest"));
    create_scratch_dir(&dir)?;
    let (only, keeps_accounts) = (request.namespace.as_deref(), present == PresentFrom::Newest);
    let extracted = state.summary.namespaces.iter().find(|found| Some(&*found.name) == only).map(|found| found.id);
    let machines = &mut state.rebuilt.machines;
    let updated = rebuild_groups(&newest, only, &dir, tasks).await.and_then(|(newest, summary)| {
        let lacking = machines.keep_newer_decisions(&newest.machines, extracted, keeps_accounts)?;
        let was_enabled = summary.is_cluster_auth_enabled || newest.machines.is_auth_enabled_in(only);
        Ok((lacking, was_enabled))
    });
    match updated {
        Ok(updated) => (state.namespaces_with_old_accounts, state.was_protected) = updated,
        Err(error) if keeps_accounts => return Err(RestoreError::PresentUnknown(error.to_string())),
        Err(error) => request.place.warn(&format!(
            "guards, secret marks and maintenance are those of the restored moment, because the newest state cannot \
             be read: {error}"
        )),
    }
    if !keeps_accounts {
        state.namespaces_with_old_accounts = machines.readers().list_names();
    }
    Ok(state)
}

/// Makes a fresh data directory.
///
/// # Errors
/// If the backup has no such state, or the directory is not empty or cannot be written. Also if authentication would be
/// off without consent.
pub async fn write_data_dir(
    request: &RestoreRequest,
    dir: &Path,
    plan: Plan,
    present: PresentFrom,
    tasks: &TaskSet,
) -> Result<(Outcome, RestoreSummary), RestoreError> {
    let target = TargetDir::create(dir, &plan)?;
    let UpdatedState { rebuilt, content, summary, was_protected, namespaces_with_old_accounts } =
        rebuild_with_present(request, present, &target.scratch_dir(), tasks).await?;
    let Rebuilt { mut machines, cluster, moment } = rebuilt;
    let written = tasks.run_blocking(move || {
        let mut source = Source { moment, namespaces_with_old_accounts, ..Source::new(cluster, &machines) };
        let needs_auth = was_protected && !plan.without_auth;
        source.record_namespace_auth(protect_namespace(&mut machines, needs_auth)?);
        if needs_auth && !machines.reader().view().auth_status().0 {
            let problem = "authentication was off at that moment, so its accounts would leave the new cluster open";
            return Err(RestoreError::OpensData(problem.to_owned()));
        }
        target.mark_restored(&machines, &content, &source, &plan)?;
        Ok((target.write_state(machines, source, &plan)?, summary))
    });
    written.await.unwrap_or_else(|| Err(RestoreError::Io("writing the data directory panicked".to_owned())))
}

/// Writes a snapshot file into an empty directory.
///
/// # Errors
/// If the backup has no such state, or the directory cannot be written.
pub async fn write_file(
    request: &RestoreRequest,
    dir: &Path,
    present: PresentFrom,
    tasks: &TaskSet,
) -> Result<((PathBuf, Restored), RestoreSummary), RestoreError> {
    let UpdatedState { rebuilt: Rebuilt { machines, cluster, moment }, summary, was_protected, .. } =
        rebuild_with_present(request, present, &dir.join("work"), tasks).await?;
    let saved = request.namespace.clone().map(|name| SavedNamespace { name, is_cluster_auth_enabled: was_protected });
    let dir = dir.to_owned();
    let written = tasks.run_blocking(move || {
        let file = write_snapshot_file(&machines, cluster, saved.as_ref(), &dir);
        let file = file.map_err(|fault| RestoreError::from_write_fault(&fault))?;
        Ok(((file, Restored { cluster, moment, revision: moment.revision, keys: machines.count_keys() }), summary))
    });
    written.await.unwrap_or_else(|| Err(RestoreError::Io("writing the file panicked".to_owned())))
}

/// Returns the keys under a prefix, in key order.
///
/// # Errors
/// As `write_file`.
pub async fn read_keys(
    request: &RestoreRequest,
    prefix: &[u8],
    dir: &Path,
    tasks: &TaskSet,
) -> Result<((Vec<BackupEntry>, RestorePoint), RestoreSummary), RestoreError> {
    create_scratch_dir(dir)?;
    let (Rebuilt { machines, moment, .. }, summary) = match request.namespace {
        Some(_) => rebuild_with_summary(request, dir, tasks).await?,
        None => rebuild_groups(request, Some(DEFAULT_NAME), dir, tasks).await?,
    };
    let range = RangeOp::at_latest_revision(KeyRange::prefix(prefix.to_vec()));
    let view = machines.reader().view();
    let found = view.range(&Caller::System, &range).map_err(|failure| RestoreError::Io(failure.to_string()))?;
    let mut secrets = Secrets::from_view(view);
    let entries = found.kvs.into_iter().map(|entry| BackupEntry { is_secret: secrets.contains(&entry.key), entry });
    Ok(((entries.collect(), moment), summary))
}
