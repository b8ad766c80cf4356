//! Checks what the user has agreed to, before a restore into the running cluster changes anything.
//!
//! The member makes the same decision for each upload (`service::backup::consent`). A dry run uploads nothing, and a
//! restore of several groups must not be refused halfway. This module must not know how a backup is read or sent.

use super::scope::Scope;
use crate::args::{RestoreTarget, parse_cluster_id};
use crate::client::replies::Items;
use crate::client::{Entry, Method, Request};
use crate::commands::access::tokens::try_fetch;
use std::collections::BTreeMap;
use tenure_messages::access::{AuthStatus, UserList};
use tenure_messages::cluster::Status;
use tenure_messages::data::NamespaceList;
use tenure_model::ROOT;
use tenure_model::namespace::{CLUSTER_NAME, DEFAULT_NAME};
use tenure_service::backup::consent::{self, Accounts, Approval, BackupFacts, Consents, Refusal, TargetFacts};
use tenure_shell::exit::{CONDITION_FAILED, CliError, OTHER};
use tenure_shell::session::Session;

/// What `/v1/status` says about the cluster that is restored.
#[derive(Debug, Clone)]
pub(super) struct ClusterStatus {
    cluster_id: String,
    pub(super) feature_level: u32,
    /// The highest level that the answering member supports.
    pub(super) feature_level_max: u32,
}

impl ClusterStatus {
    pub(super) async fn fetch(session: &mut Session) -> Result<Self, CliError> {
        let Status { cluster_id, feature_level, feature_level_max, .. } =
            session.send(&Request::new(Method::Get, "/v1/status")).await?.json()?;
        Ok(Self { cluster_id, feature_level, feature_level_max })
    }

    pub(super) fn id(&self) -> Result<u64, CliError> {
        parse_cluster_id(&self.cluster_id).map_err(CliError::other)
    }

    pub(super) fn is_confirmed_by_id(&self, target: &RestoreTarget) -> bool {
        target.confirm.as_ref() == Some(&self.cluster_id)
    }

    /// Returns the `confirm` for the upload of one namespace.
    pub(super) fn confirm_namespace<'a>(&'a self, name: &'a str, target: &RestoreTarget) -> &'a str {
        if self.is_confirmed_by_id(target) { &self.cluster_id } else { name }
    }

    pub(super) fn explain(&self, refusal: &Refusal) -> CliError {
        let code = if *refusal == Refusal::OpensData { OTHER } else { CONDITION_FAILED };
        self.add_hint(CliError::new(code, format!("nothing was restored: {refusal}")), refusal.parameter())
    }

    /// Names the option that a refused restore lacks.
    pub(super) fn add_hint(&self, error: CliError, parameter: &str) -> CliError {
        let hint = match parameter {
            "ns" => "to restore that namespace, use --ns NAME --confirm NAME".to_owned(),
            "confirm" => {
                format!("check your endpoints. If you mean to replace that data, use --confirm {}", self.cluster_id)
            }
            "delete_namespaces" => "add --delete-namespaces, or restore each namespace with --ns NAME".to_owned(),
            "with_accounts" => "to restore anyway, with all of the backup's accounts, add --with-accounts".to_owned(),
            "keep_leases" => "to restore anyway, add --keep-leases".to_owned(),
            "without_auth" => "to keep authentication on, restore into a new --data-dir, or use --with-accounts only if the backup had it on. To \
                 restore without it, add --without-auth".to_owned(),
            _ => return error,
        };
        error.with_hint(hint)
    }

    /// Checks that `--confirm` names what is restored.
    pub(super) fn require_confirmation(&self, scope: &Scope, target: &RestoreTarget) -> Result<(), CliError> {
        let name = if let Scope::Namespace(name) = scope { name } else { CLUSTER_NAME };
        if target.confirm.as_deref() == Some(name) || self.is_confirmed_by_id(target) {
            return Ok(());
        }
        let message = match scope {
            Scope::Cluster => {
                format!("restoring the whole cluster needs --confirm {name}. For one namespace, add --ns NAME")
            }
            _ => format!("this restore needs --confirm {name}"),
        };
        Err(CliError::new(CONDITION_FAILED, message))
    }
}

/// Returns a namespace's kind of accounts. The API does not show whether it had any, or keys, that were all removed.
pub(super) async fn fetch_accounts(session: &Session, namespace: &str) -> Result<Accounts, CliError> {
    let listed = session.client.send(&Request::new(Method::Get, "/v1/users").with_namespace(namespace)).await?;
    let UserList { users } = listed.json()?;
    let has_been_used = !users.is_empty()
        || has_keys(session, namespace).await
        || (namespace == DEFAULT_NAME && Scope::Cluster.fetch_namespaces(session).await?.len() > 1);
    Ok(Accounts::new(has_been_used, users.iter().any(|user| user.name != ROOT)))
}

/// A user who may not list all keys cannot show that there are none.
pub(super) async fn has_keys(session: &Session, namespace: &str) -> bool {
    for prefix in ["", "_tenure/"] {
        let request = Request::new(Method::Get, "/v1/kv").with("prefix", prefix).with("limit", "1");
        if try_fetch::<Items<Entry>>(session, &request.with_namespace(namespace))
            .await
            .is_none_or(|page| !page.items.is_empty())
        {
            return true;
        }
    }
    false
}

async fn fetch_target_facts(session: &Session, scope: &Scope, status: &ClusterStatus) -> Result<TargetFacts, CliError> {
    let cluster_id = status.id()?;
    let of_cluster = Request::new(Method::Get, "/v1/auth").with_namespace(DEFAULT_NAME);
    let is_cluster_open = try_fetch::<AuthStatus>(session, &of_cluster).await.is_some_and(|auth| !auth.enabled);
    let namespace = match scope {
        Scope::LostGroup(_) | Scope::LostNamespace(_) => {
            return Ok(TargetFacts::for_lost_namespace(cluster_id, "", !is_cluster_open));
        }
        Scope::Namespace(name) => Some(name.clone()),
        Scope::Cluster => None,
    };
    let name = namespace.as_deref().unwrap_or(DEFAULT_NAME);
    let mut namespaces = BTreeMap::new();
    if namespace.is_none() {
        let listed: NamespaceList = session.client.send(&Request::new(Method::Get, "/v1/namespaces")).await?.json()?;
        namespaces.extend(listed.namespaces.into_iter().filter_map(|found| Some((found.name, found.id?))));
        namespaces.remove(DEFAULT_NAME);
    }
    let auth: AuthStatus = session.client.send(&Request::new(Method::Get, "/v1/auth")).await?.json()?;
    Ok(TargetFacts {
        cluster_id,
        has_keys: has_keys(session, name).await,
        accounts: fetch_accounts(session, name).await?,
        is_auth_enabled: auth.enabled,
        is_protected_by_cluster: namespace.is_some() && !is_cluster_open,
        namespace,
        namespaces,
    })
}

/// # Errors
/// If the member would refuse the restore for lack of a consent.
pub(super) async fn decide(
    session: &Session,
    scope: &Scope,
    status: &ClusterStatus,
    backup: &BackupFacts,
    target: &RestoreTarget,
) -> Result<Approval, CliError> {
    status.require_confirmation(scope, target)?;
    let consents = Consents {
        has_cluster_id: status.is_confirmed_by_id(target),
        with_accounts: target.with_accounts,
        without_auth: target.without_auth,
        delete_namespaces: target.delete_namespaces,
    };
    let facts = fetch_target_facts(session, scope, status).await?;
    consent::decide(backup, &facts, consents).map_err(|refusal| status.explain(&refusal))
}
