//! Says exactly what a rebuild gave. Each group is rebuilt from its own backup, so namespaces can differ in their
//! moment.

use super::GroupState;
use tenure_model::group::GroupId;
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tenure_model::{NamespaceId, Revision};

/// Why the replay of a group's log ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// It reached the wanted moment.
    Reached,
    EndOfBackup,
    /// The newest state was wanted, and the log goes on after a part that is missing.
    Gap,
    /// A namespace moved in, whose data is not in the log.
    Move,
    /// A backup was restored onto one of the group's namespaces.
    Restore,
    /// The next segment continues another history.
    OtherHistory,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupMoment {
    pub group: GroupId,
    /// The state has every write up to this time.
    pub as_of_ms: u64,
    pub ending: Ending,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoredNamespace {
    pub id: NamespaceId,
    pub name: String,
    pub revision: Revision,
    pub moment: GroupMoment,
}

#[derive(Debug, Clone)]
pub struct RestoreSummary {
    pub cluster: u64,
    pub timeline: u32,
    pub has_other_timelines: bool,
    /// Whether the backup of an idle group keeps up with the others. Up to 0.3.0, it looks like one that has stalled.
    pub marks_idle_groups: bool,
    /// The latest moment that any group reached.
    pub at_ms: u64,
    pub namespaces: Vec<RestoredNamespace>,
    /// The namespaces whose data was not found.
    pub missing: Vec<String>,
    /// What is wrong with each image that an older one had to stand in for.
    pub damage: Vec<String>,
    pub is_cluster_auth_enabled: bool,
}

/// Returns the namespaces that the state has, and the names of those that it lacks.
pub(super) fn list_namespaces(state: &GroupState, only: Option<&str>) -> (Vec<RestoredNamespace>, Vec<String>) {
    let listed = std::iter::once((DEFAULT_NAME.into(), DEFAULT_ID)).chain(state.machines.reader().view().namespaces());
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for (name, id) in listed.filter(|(name, _)| only.is_none_or(|only| only == &**name)) {
        let (name, moment) = (name.to_string(), state.added.get(&id).copied().unwrap_or(state.own));
        match state.machines.get(id) {
            Some(store) => {
                found.push(RestoredNamespace { id, name, revision: store.reader().view().revision(), moment })
            }
            None => missing.push(name),
        }
    }
    (found, missing)
}
