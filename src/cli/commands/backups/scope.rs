//! Says what a backup or a restore covers: the cluster, unless the user has typed `--ns` or named a lost group.
//!
//! Invariant: no variable, context, token or address narrows it. This module must not know what a backup holds.

use crate::args::{Command, Global, RestoreTarget, SnapshotCommand};
use crate::client::{Method, Request, WHOAMI};
use std::collections::BTreeMap;
use tenure_messages::access::Caller;
use tenure_messages::data::NamespaceList;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, context, print_note};

#[derive(PartialEq, Eq)]
pub(super) enum Scope {
    Cluster,
    Namespace(String),
    LostNamespace(String),
    LostGroup(u64),
}

/// `restore --prefix` is an ordinary write, so it goes to the namespace that any other write would.
pub(crate) fn is_narrowed_only_by_option(command: &Command) -> bool {
    match command {
        Command::Snapshot(SnapshotCommand::Save(_) | SnapshotCommand::Restore(_)) => true,
        Command::Restore(restore) => restore.prefix.is_none(),
        _ => false,
    }
}

/// Turns off the namespace that the environment or a context has selected.
pub(crate) fn drop_inherited_namespace(global: &mut Global) {
    if global.is_typed("namespace") {
        return;
    }
    // A command that needs the context reports an error in it when it opens its session.
    let inherited = global.namespace.take().or_else(|| context::load(global.context.as_deref()).ok()?.namespace);
    let Some(name) = inherited else { return };
    // The user cannot give an empty name. It keeps the session from falling back to the context's namespace.
    global.namespace = Some(String::new());
    if name != DEFAULT_NAME {
        print_note(&format!(
            "{name} is selected, but only a typed --ns narrows a backup or a restore. For {name} alone, add --ns {name}"
        ));
    }
}

/// Returns the namespace that the session's requests go to. A token, a port or a host name can choose it too.
pub(super) async fn fetch_target_namespace(session: &Session) -> Result<String, CliError> {
    if let Some(name) = session.client.namespace() {
        return Ok(name.to_owned());
    }
    Ok(session.client.send(&Request::new(Method::Get, WHOAMI)).await?.json::<Caller>()?.namespace)
}

/// Returns the namespace that was typed, or `None` for the cluster.
///
/// # Errors
/// If the token or the address would narrow the command to a namespace that was not typed.
pub(super) async fn require_typed_namespace(session: &Session) -> Result<Option<String>, CliError> {
    if let Some(typed) = session.client.namespace() {
        return Ok(Some(typed.to_owned()).filter(|name| name != DEFAULT_NAME));
    }
    // A damaged cluster may not be able to say, and must still be saved and restored. The file records what it holds,
    // and the member checks what `--confirm` names.
    let chosen = if session.is_curl_mode() { None } else { fetch_target_namespace(session).await.ok() };
    let Some(name) = chosen.filter(|name| name != DEFAULT_NAME) else { return Ok(None) };
    let error = CliError::Usage(format!(
        "your token or endpoint belongs to the namespace {name}, so this cannot cover the whole cluster. For {name} \
         alone, add --ns {name}"
    ));
    Err(error)
}

impl Scope {
    pub(super) async fn fetch(session: &Session, target: &RestoreTarget) -> Result<Self, CliError> {
        Ok(match (target.lost_group, &target.lost_namespace) {
            (Some(group), _) => Self::LostGroup(group),
            (_, Some(name)) => Self::LostNamespace(name.clone()),
            _ => require_typed_namespace(session).await?.map_or(Self::Cluster, Self::Namespace),
        })
    }

    pub(super) fn is_lost(&self) -> bool {
        matches!(self, Self::LostNamespace(_) | Self::LostGroup(_))
    }

    /// Returns the running cluster's namespaces that are in this scope.
    pub(super) async fn fetch_namespaces(&self, session: &Session) -> Result<Vec<String>, CliError> {
        if let Self::Namespace(name) | Self::LostNamespace(name) = self {
            return Ok(vec![name.clone()]);
        }
        let listed = session.client.send(&Request::new(Method::Get, "/v1/namespaces")).await?;
        let mut groups = index_groups_by_namespace(&listed.json()?);
        groups.insert(DEFAULT_NAME.to_owned(), 0);
        if let Self::LostGroup(lost) = self {
            groups.retain(|_, group| group == lost);
        }
        Ok(groups.into_keys().collect())
    }
}

pub(super) fn index_groups_by_namespace(listed: &NamespaceList) -> BTreeMap<String, u64> {
    listed.namespaces.iter().filter_map(|namespace| Some((namespace.name.clone(), namespace.group?))).collect()
}
