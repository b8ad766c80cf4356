//! Describes what a snapshot file or a rebuilt backup holds, and compares the two. It must not know where they came from.

use super::backup_diff::{KeyDifferences, find_differences};
use super::restore::{RestoreError, SnapshotReport, inspect_and_load, load_snapshot_file, open_scratch_engine};
use std::path::Path;
use tenure_backup::rebuild::RestoreRequest;
use tenure_backup::rebuild::summary::RestoreSummary;
use tenure_backup::scratch;
use tenure_env::TaskSet;
use tenure_machine::{Machines, View};
use tenure_model::group::GroupId;
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tenure_model::{Caller, NamespaceId, Revision};
use tenure_service::backup::kept_rules::Rules;
use tenure_storage::snapshot::verify_file;

/// One namespace of a state.
#[derive(Debug, Clone)]
pub struct NamespaceContents {
    pub name: String,
    pub group: GroupId,
    /// `None` if the state lists the namespace without its data.
    pub store: Option<StoreContents>,
    pub rules: Rules,
}

#[derive(Debug, Clone, Copy)]
pub struct StoreContents {
    pub revision: Revision,
    /// The time of the last command.
    pub at_ms: u64,
    pub keys: u64,
    pub leases: u64,
    /// Those of the leases that are only the TTL of a plain key.
    pub data_leases: u64,
    /// Whether it has an instance or a key on a lease that is not a claim.
    pub has_presence: bool,
    pub users: usize,
    pub roles: usize,
    pub is_auth_enabled: bool,
    pub has_had_accounts: bool,
}

fn list_ids(machines: &Machines) -> Vec<(String, NamespaceId)> {
    let default = (!machines.is_single_group()).then(|| (DEFAULT_NAME.to_owned(), DEFAULT_ID));
    let others = machines.reader().view().namespaces().into_iter().map(|(name, id)| (name.to_string(), id));
    default.into_iter().chain(others).collect()
}

fn view_store(machines: &Machines, id: NamespaceId) -> Option<View> {
    machines.get(id).map(|store| store.reader().view())
}

pub fn inspect_with_namespaces(file: &Path) -> Result<(SnapshotReport, Vec<NamespaceContents>), RestoreError> {
    inspect_and_load(file).map(|(report, machines)| (report, list_contents(&machines)))
}

fn list_contents(machines: &Machines) -> Vec<NamespaceContents> {
    let table = machines.reader().view().group_table().clone();
    let describe = |view: View| StoreContents {
        revision: view.revision(),
        at_ms: view.time_of_day_ms(),
        keys: view.stats().keys,
        leases: view.stats().leases,
        data_leases: view.count_data_leases(),
        has_presence: view.has_presence_besides_claims(),
        users: view.users(&Caller::System).map_or(0, |users| users.len()),
        roles: view.roles(&Caller::System).map_or(0, |roles| roles.len()),
        is_auth_enabled: view.auth_status().0,
        has_had_accounts: view.has_had_accounts(),
    };
    let each = list_ids(machines).into_iter().map(|(name, id)| NamespaceContents {
        name,
        group: table.placements.get(&id).map_or(table.own_group, |placement| placement.group),
        store: view_store(machines, id).map(describe),
        rules: view_store(machines, id).map(|view| view.list_guards_and_schemas()).unwrap_or_default(),
    });
    each.collect()
}

/// How a namespace of a backup compares with the running cluster.
#[derive(Debug, Clone)]
pub enum Comparison {
    /// The keys were compared at the backup's revision.
    Compared {
        revision: Revision,
        differences: KeyDifferences,
        is_newest: bool,
    },
    /// The cluster does not have the backup's revision, for this reason.
    NotComparable(String),
    /// The backup lists the namespace without its data.
    DataMissing,
    OnlyInCluster,
    OnlyInBackup,
}

/// A state that was rebuilt from the continuous backups, in files that the caller removes.
#[derive(Debug)]
pub struct RebuiltState {
    machines: Machines,
    pub summary: RestoreSummary,
}

impl RebuiltState {
    /// # Errors
    /// If the backup has no such state, or is damaged.
    pub async fn load(request: &RestoreRequest, dir: &Path, tasks: &TaskSet) -> Result<Self, RestoreError> {
        let (rebuilt, summary) = super::point_in_time::rebuild(request, dir, tasks).await?;
        Ok(Self { machines: rebuilt.machines, summary })
    }

    /// Returns a namespace's store, or `None` if the state lacks it.
    #[must_use]
    pub fn view_namespace(&self, name: &str) -> Option<View> {
        view_store(&self.machines, list_ids(&self.machines).into_iter().find(|(listed, _)| listed == name)?.1)
    }

    /// Compares each namespace with the history in a later snapshot of the cluster. `dir` is for working files.
    ///
    /// # Errors
    /// If the file cannot be read or is damaged.
    pub fn compare_with_snapshot(&self, file: &Path, dir: &Path) -> Result<Vec<(String, Comparison)>, RestoreError> {
        verify_file(&*scratch::disk(), file).map_err(RestoreError::from_read_fault)?;
        let cluster = load_snapshot_file(file, open_scratch_engine(dir)?)?;
        let (ours, theirs) = (list_ids(&self.machines), list_ids(&cluster));
        let mut all = Vec::new();
        for namespace @ (name, id) in &ours {
            let live = view_store(&cluster, *id).filter(|_| theirs.contains(namespace));
            let comparison = match (view_store(&self.machines, *id), live) {
                (_, None) => Comparison::OnlyInBackup,
                (None, Some(_)) => Comparison::DataMissing,
                (Some(backup), Some(live)) => compare_stores(&backup, &live),
            };
            all.push((name.clone(), comparison));
        }
        let new = theirs.iter().filter(|namespace| !ours.contains(namespace));
        Ok(all.into_iter().chain(new.map(|(name, _)| (name.clone(), Comparison::OnlyInCluster))).collect())
    }
}

fn compare_stores(backup: &View, live: &View) -> Comparison {
    let (revision, current) = (backup.revision(), live.revision());
    if revision > current {
        return Comparison::NotComparable(format!(
            "the backup has revision {revision}, but the cluster only {current}"
        ));
    }
    match find_differences(live, backup) {
        Ok(differences) => Comparison::Compared { revision, differences, is_newest: revision == current },
        Err(failure) => Comparison::NotComparable(failure.to_string()),
    }
}
