//! Decides whether a backup may go onto the running cluster, and whose accounts count afterwards.
//!
//! The member decides before it stages a backup. The command line asks the same question for a dry run, and before the
//! first of several groups is restored. This module must not know where the facts come from.

use std::collections::BTreeMap;
use std::fmt;
use tenure_machine::{Machines, levels};
use tenure_model::NamespaceId;
use tenure_model::log::KeptPresent;
use tenure_raft::SavedNamespace;
use tenure_storage::snapshot::SnapshotMeta;

/// What a backup holds.
#[derive(Debug, Clone)]
pub struct BackupFacts {
    pub cluster_id: u64,
    pub feature_level: u32,
    /// Whether it is of one namespace, and not of a cluster.
    pub is_single_namespace: bool,
    /// `None` for a cluster, and in the files of releases before 0.8.0.
    pub saved_namespace: Option<SavedNamespace>,
    /// The namespaces besides `default`.
    pub namespaces: BTreeMap<String, NamespaceId>,
    /// Whether its `default` has authentication on, and which other namespaces have turned it on for themselves.
    pub is_auth_enabled: bool,
    pub namespaces_with_auth: Vec<String>,
}

impl BackupFacts {
    pub fn new(meta: &SnapshotMeta, backup: &Machines) -> Self {
        let view = backup.reader().view();
        let namespaces: BTreeMap<_, _> =
            view.namespaces().into_iter().map(|(name, id)| (name.to_string(), id)).collect();
        Self {
            cluster_id: meta.cluster_id,
            feature_level: view.feature_level(),
            is_single_namespace: backup.is_extracted_namespace(),
            saved_namespace: SavedNamespace::from_meta(meta),
            namespaces_with_auth: namespaces
                .keys()
                .filter(|name| backup.is_auth_enabled_in(Some(name)))
                .cloned()
                .collect(),
            namespaces,
            is_auth_enabled: view.auth_status().0,
        }
    }
}

/// The state of what a restore replaces.
#[derive(Debug, Clone)]
pub struct TargetFacts {
    pub cluster_id: u64,
    /// `None` for the whole cluster.
    pub namespace: Option<String>,
    /// The namespaces besides `default`, if the whole cluster is replaced.
    pub namespaces: BTreeMap<String, NamespaceId>,
    pub has_keys: bool,
    pub accounts: Accounts,
    pub is_auth_enabled: bool,
    /// Whether this is a namespace that its cluster protects, whatever its own accounts say.
    pub is_protected_by_cluster: bool,
}

impl TargetFacts {
    /// Nobody knows any more what a namespace of a lost group had, or whether it had authentication on.
    #[must_use]
    pub fn for_lost_namespace(cluster_id: u64, name: &str, is_protected_by_cluster: bool) -> Self {
        Self {
            cluster_id,
            namespace: Some(name.to_owned()),
            namespaces: BTreeMap::new(),
            has_keys: true,
            accounts: Accounts::Lost,
            is_auth_enabled: false,
            is_protected_by_cluster,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Accounts {
    /// There has never been an account, a key or a namespace.
    Unused,
    /// The store has been used, but has no user besides root.
    OnlyRoot,
    /// There are users besides root.
    InUse,
    /// The accounts are unknown, because their group is lost.
    Lost,
}

impl Accounts {
    #[must_use]
    pub fn new(has_been_used: bool, has_users_besides_root: bool) -> Self {
        match (has_been_used, has_users_besides_root) {
            (false, _) => Self::Unused,
            (true, false) => Self::OnlyRoot,
            (true, true) => Self::InUse,
        }
    }
}

/// What the user has agreed to.
#[derive(Debug, Clone, Copy, Default)]
pub struct Consents {
    /// The restore was confirmed with the cluster's id, which fits no other cluster.
    pub has_cluster_id: bool,
    pub with_accounts: bool,
    pub without_auth: bool,
    pub delete_namespaces: bool,
}

/// Why a restore needs more than the user has agreed to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    SingleNamespace {
        name: Option<String>,
    },
    OtherCluster {
        backup_id: u64,
        target_id: u64,
    },
    DeletesNamespaces(Vec<String>),
    ReusedName(String),
    /// `decide` does not find this one, because it depends on the keys of both sides.
    UpgradeInProgress,
    OpensData,
}

impl Refusal {
    /// Returns the parameter of the restore that has to change.
    #[must_use]
    pub fn parameter(&self) -> &'static str {
        match self {
            Self::SingleNamespace { .. } => "ns",
            Self::OtherCluster { .. } => "confirm",
            Self::DeletesNamespaces(_) => "delete_namespaces",
            Self::ReusedName(_) => "with_accounts",
            Self::UpgradeInProgress => "keep_leases",
            Self::OpensData => "without_auth",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SingleNamespace { name: Some(name) } => {
                write!(f, "the backup holds only the namespace {name}, so it cannot replace a cluster")
            }
            Self::SingleNamespace { name: None } => {
                write!(f, "the backup holds only one namespace, so it cannot replace a cluster")
            }
            Self::OtherCluster { backup_id, target_id } => write!(
                f,
                "the backup is of cluster {backup_id:016x}, but this is cluster {target_id:016x}, which has data of its own"
            ),
            Self::DeletesNamespaces(names) => write!(
                f,
                "the backup is from an earlier release, and restoring it deletes the namespaces that it lacks: {}",
                names.join(", ")
            ),
            Self::ReusedName(name) => write!(
                f,
                "the namespace {name} was deleted since the backup, and added again by hand or by a restore. It may \
                 belong to other people now, so remove it first, or restore each namespace on its own"
            ),
            Self::UpgradeInProgress => write!(
                f,
                "until all members run 0.9.0, a restore also takes back the keys on leases and the registered instances, \
                 which can give a leader's key to its former holder. Finish the upgrade first"
            ),
            Self::OpensData => write!(
                f,
                "authentication would be off after this restore, so anyone whom the cluster serves would have full access"
            ),
        }
    }
}

/// A restore that may go ahead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Approval {
    pub present: KeptPresent,
    pub turns_auth_off: bool,
}

impl Approval {
    /// Whether a namespace keeps its accounts. One that has never been used gets the backup's.
    #[must_use]
    pub fn keeps_accounts(self, has_been_used: bool) -> bool {
        self.present.keeps_accounts && has_been_used
    }
}

/// Whether a restore at this feature level leaves the running keys on leases, and the instances, as they are.
#[must_use]
pub fn keeps_presence_at(feature_level: u32) -> bool {
    feature_level >= levels::RESTORES_KEEP_PRESENCE
}

/// # Errors
/// The first consent that is missing.
pub fn decide(backup: &BackupFacts, target: &TargetFacts, consents: Consents) -> Result<Approval, Refusal> {
    let (is_own, is_whole) = (backup.cluster_id == target.cluster_id, target.namespace.is_none());
    let has_data = target.has_keys || !target.namespaces.is_empty();
    if is_whole && has_data && backup.is_single_namespace {
        return Err(Refusal::SingleNamespace { name: backup.saved_namespace.as_ref().map(|saved| saved.name.clone()) });
    }
    if !is_own && has_data && !consents.has_cluster_id {
        return Err(Refusal::OtherCluster { backup_id: backup.cluster_id, target_id: target.cluster_id });
    }
    let deleted: Vec<_> =
        target.namespaces.keys().filter(|name| !backup.namespaces.contains_key(*name)).cloned().collect();
    if backup.feature_level < levels::RESTORES_KEEP_PRESENT && !deleted.is_empty() && !consents.delete_namespaces {
        return Err(Refusal::DeletesNamespaces(deleted));
    }

    let is_reused = |name: &String, id: NamespaceId| backup.namespaces.get(name).is_some_and(|old| *old != id);
    if let Some((name, _)) = target.namespaces.iter().find(|(name, id)| is_reused(name, **id))
        && is_own
        && target.is_auth_enabled
        && !consents.with_accounts
    {
        return Err(Refusal::ReusedName(name.clone()));
    }

    // A cluster that was set up to receive this backup has made no decision yet, except to require logins.
    let is_new = !is_own && !has_data && target.accounts != Accounts::InUse;
    let takes_accounts = consents.with_accounts
        || target.accounts == Accounts::Lost
        || (is_new && (backup.is_auth_enabled || !target.is_auth_enabled));
    let is_same_cluster = is_own && target.accounts != Accounts::Lost;
    let present = KeptPresent { keeps_accounts: !takes_accounts, is_same_cluster };
    let approval = Approval { present, turns_auth_off: false };

    let keeps_accounts = approval.keeps_accounts(target.accounts != Accounts::Unused);
    let brings_auth = match target.namespace.as_ref().filter(|name| backup.namespaces.contains_key(*name)) {
        Some(name) => backup.namespaces_with_auth.contains(name),
        None => backup.is_auth_enabled,
    };
    let is_enabled = if keeps_accounts { target.is_auth_enabled } else { brings_auth };
    let was_protected = brings_auth
        || backup.is_auth_enabled
        || backup.saved_namespace.as_ref().is_some_and(|saved| saved.is_cluster_auth_enabled);
    // A cluster that has turned authentication off since its own backup has decided that for this data too.
    let needs_auth = target.is_auth_enabled || (was_protected && !is_own);
    if needs_auth && !is_enabled && !target.is_protected_by_cluster && !consents.without_auth {
        return Err(Refusal::OpensData);
    }
    Ok(Approval { turns_auth_off: target.is_auth_enabled && !is_enabled, ..approval })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: Consents =
        Consents { has_cluster_id: false, with_accounts: false, without_auth: false, delete_namespaces: false };
    const BY_ID: Consents = Consents { has_cluster_id: true, ..NONE };

    fn backup(cluster_id: u64) -> BackupFacts {
        BackupFacts {
            cluster_id,
            feature_level: levels::MAX,
            is_single_namespace: false,
            saved_namespace: None,
            namespaces: BTreeMap::new(),
            is_auth_enabled: true,
            namespaces_with_auth: Vec::new(),
        }
    }

    fn production() -> TargetFacts {
        TargetFacts {
            cluster_id: 1,
            namespace: None,
            namespaces: [("billing".to_owned(), 1)].into(),
            has_keys: true,
            accounts: Accounts::InUse,
            is_auth_enabled: true,
            is_protected_by_cluster: false,
        }
    }

    fn new_cluster() -> TargetFacts {
        TargetFacts { namespaces: BTreeMap::new(), has_keys: false, accounts: Accounts::OnlyRoot, ..production() }
    }

    fn keeps_accounts(backup: &BackupFacts, target: &TargetFacts, consents: Consents) -> Result<bool, Refusal> {
        decide(backup, target, consents).map(|approval| approval.keeps_accounts(true))
    }

    #[test]
    fn another_clusters_backup_needs_the_id_unless_the_target_is_empty() {
        assert_eq!(keeps_accounts(&backup(1), &production(), NONE), Ok(true));
        let refusal = Refusal::OtherCluster { backup_id: 2, target_id: 1 };
        assert_eq!(keeps_accounts(&backup(2), &production(), NONE), Err(refusal));
        assert_eq!(keeps_accounts(&backup(2), &production(), BY_ID), Ok(true));
        assert_eq!(keeps_accounts(&backup(2), &new_cluster(), NONE), Ok(false));
        assert_eq!(keeps_accounts(&backup(1), &new_cluster(), NONE), Ok(true), "its keys were only deleted");
    }

    #[test]
    fn one_namespace_never_replaces_a_cluster_with_data() {
        let all = Consents { has_cluster_id: true, with_accounts: true, without_auth: true, delete_namespaces: true };
        let single = BackupFacts { is_single_namespace: true, ..backup(1) };
        assert_eq!(decide(&single, &production(), all), Err(Refusal::SingleNamespace { name: None }));
        assert!(decide(&single, &new_cluster(), NONE).is_ok());
    }

    #[test]
    fn backup_of_an_earlier_release_needs_consent_to_delete_namespaces() {
        let old = BackupFacts { feature_level: levels::RESTORES_KEEP_PRESENT - 1, ..backup(1) };
        assert_eq!(decide(&old, &production(), NONE), Err(Refusal::DeletesNamespaces(vec!["billing".to_owned()])));
        assert!(decide(&old, &production(), Consents { delete_namespaces: true, ..NONE }).is_ok());
    }

    #[test]
    fn namespace_with_a_reused_name_does_not_get_the_former_ones_data() {
        let with_id = |id| BackupFacts { namespaces: [("billing".to_owned(), id)].into(), ..backup(1) };
        assert!(decide(&with_id(1), &production(), NONE).is_ok());
        assert_eq!(decide(&with_id(7), &production(), NONE), Err(Refusal::ReusedName("billing".to_owned())));
    }

    #[test]
    fn authentication_stays_on_without_consent() {
        let open = |cluster_id| BackupFacts { is_auth_enabled: false, ..backup(cluster_id) };
        assert_eq!(keeps_accounts(&open(1), &production(), NONE), Ok(true));
        assert_eq!(keeps_accounts(&open(2), &new_cluster(), NONE), Ok(true));
        let with_accounts = Consents { with_accounts: true, ..NONE };
        assert_eq!(decide(&open(1), &production(), with_accounts), Err(Refusal::OpensData));
        let opened = decide(&open(1), &production(), Consents { without_auth: true, ..with_accounts });
        assert!(opened.unwrap().turns_auth_off);

        let open_target = TargetFacts { is_auth_enabled: false, ..production() };
        assert_eq!(decide(&backup(2), &open_target, BY_ID), Err(Refusal::OpensData));
        assert!(decide(&backup(1), &open_target, NONE).is_ok());

        // The namespace relied on its cluster's authentication, which does not come along.
        let with_team = BackupFacts { namespaces: [("team".to_owned(), 1)].into(), ..backup(2) };
        let (namespace, accounts) = (Some("team".to_owned()), Accounts::Unused);
        let new_team = TargetFacts { namespace, accounts, is_auth_enabled: false, ..new_cluster() };
        assert_eq!(decide(&with_team, &new_team, NONE), Err(Refusal::OpensData));
    }
}
