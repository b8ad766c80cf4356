//! Says which namespaces and tokens a restore into the running cluster affects, and makes its dry run.
//!
//! Invariants: nothing here changes the cluster. The announcement neither loads the backup nor fails, so it cannot keep a
//! damaged cluster from being restored.

use super::outcome::{restore_error_to_cli, warn_about_missing_namespaces};
use super::restore_groups::{index_groups_by_namespace, is_confirmed};
use crate::args::RestoreTarget;
use crate::client::replies::{AuthStatus, Caller, TokenList};
use crate::client::{Method, Request};
use crate::commands::access::auth::WHOAMI;
use crate::commands::access::tokens::try_fetch;
use crate::exit::{CONDITION_FAILED, CliError, NOT_FOUND};
use crate::internal::{CLUSTER_NAME, NamespaceContents, inspect_snapshot};
use crate::model::namespace::DEFAULT_NAME;
use crate::output::Mode;
use crate::session::{Session, print_note};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// How long listing the namespaces, or all their tokens, may delay a restore.
const LISTING_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(PartialEq, Eq)]
enum Scope {
    Cluster,
    Namespace(String),
    LostNamespace(String),
    LostGroup(u64),
}

/// What a restore does to one namespace.
#[derive(Serialize)]
struct Effect {
    name: String,
    action: &'static str,
    /// The names of the tokens. `None` if they could not be listed.
    revoked_tokens: Option<Vec<String>>,
}

impl Effect {
    fn describe(&self) -> String {
        let tokens = match self.revoked_tokens.as_deref() {
            None => " and revoke all its tokens".to_owned(),
            Some([]) => String::new(),
            Some(names) => format!(" and revoke its tokens: {}", names.join(", ")),
        };
        format!("{} the namespace {}{tokens}", self.action, self.name)
    }
}

/// Returns the namespace that the session's requests go to. A token, a port or a host name can choose it too.
pub(super) async fn fetch_target_namespace(session: &Session) -> Result<String, CliError> {
    if let Some(name) = session.client.namespace() {
        return Ok(name.to_owned());
    }
    match session.client.send(&Request::new(Method::Get, WHOAMI)).await {
        // A member of 0.1.0 has neither this route nor namespaces.
        Err(error) if error.has_code("no-such-route") => Ok(DEFAULT_NAME.to_owned()),
        answer => Ok(answer?.json::<Caller>()?.namespace),
    }
}

impl Scope {
    async fn fetch(session: &Session, target: &RestoreTarget) -> Result<Self, CliError> {
        Ok(match (target.lost_group, &target.lost_namespace) {
            (Some(group), _) => Self::LostGroup(group),
            (_, Some(name)) => Self::LostNamespace(name.clone()),
            _ => match fetch_target_namespace(session).await? {
                name if name == DEFAULT_NAME => Self::Cluster,
                name => Self::Namespace(name),
            },
        })
    }

    async fn fetch_namespaces(&self, session: &Session) -> Result<Vec<String>, CliError> {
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

    async fn plan_replacements(&self, session: &Session, names: Vec<String>) -> Vec<Effect> {
        let mut effects: Vec<_> =
            names.into_iter().map(|name| Effect { name, action: "replace", revoked_tokens: None }).collect();
        // A lost group cannot answer.
        if matches!(self, Self::Cluster | Self::Namespace(_)) {
            let add_tokens = async {
                for effect in &mut effects {
                    let request = Request::new(Method::Get, "/v1/tokens").with_namespace(&effect.name);
                    let listed = try_fetch::<TokenList>(session, &request).await;
                    effect.revoked_tokens =
                        listed.map(|list| list.tokens.into_iter().map(|token| token.name).collect());
                }
            };
            timeout(LISTING_TIMEOUT, add_tokens).await.ok();
        }
        effects
    }

    async fn require_confirmation(&self, session: &Session, target: &RestoreTarget) -> Result<(), CliError> {
        let (is_right, name) = match self {
            Self::Namespace(name) => (target.confirm.as_ref() == Some(name), name.as_str()),
            _ => (target.confirm.as_deref() == Some(CLUSTER_NAME) || is_confirmed(session, target).await, CLUSTER_NAME),
        };
        if is_right {
            return Ok(());
        }
        let message = match self {
            Self::Cluster => {
                format!("restoring the whole cluster needs --confirm {name}. For one namespace, add --ns NAME")
            }
            _ => format!("this restore needs --confirm {name}"),
        };
        Err(CliError::new(CONDITION_FAILED, message))
    }
}

fn read_namespaces(file: &Path) -> Result<Vec<NamespaceContents>, CliError> {
    Ok(inspect_snapshot(file).map_err(restore_error_to_cli)?.1)
}

/// Refuses `--ns default` if the restore would affect other namespaces too.
pub(super) async fn require_only_default(
    session: &Session,
    file: &Path,
    target: &RestoreTarget,
) -> Result<(), CliError> {
    let scope = Scope::fetch(session, target).await?;
    if scope != Scope::Cluster
        || (scope.fetch_namespaces(session).await?.len() == 1 && read_namespaces(file)?.len() == 1)
    {
        return Ok(());
    }
    let message = "nothing was restored: the namespace default holds the cluster's users and its list of namespaces, so \
                   it cannot be replaced on its own";
    let hint = "to restore only its keys, use `restore --prefix ''`. To restore every namespace, leave out --ns";
    Err(CliError::new(CONDITION_FAILED, message.to_owned()).with_hint(hint.to_owned()))
}

pub(super) async fn announce_restore(session: &Session, target: &RestoreTarget) {
    let scope = Scope::fetch(session, target).await.unwrap_or(Scope::Cluster);
    if scope.require_confirmation(session, target).await.is_err() {
        return;
    }
    if scope == Scope::Cluster {
        print_note(
            "this restores the whole cluster: it ends all logins, creates any namespace that only the backup has, and \
             deletes any that the backup lacks",
        );
    }
    let Ok(Ok(names)) = timeout(LISTING_TIMEOUT, scope.fetch_namespaces(session)).await else { return };
    for mut effect in scope.plan_replacements(session, names).await {
        if scope == Scope::Cluster && effect.name != DEFAULT_NAME {
            effect.action = "replace or delete";
        }
        print_note(&format!("about to {}", effect.describe()));
    }
}

/// `fields` are added to the JSON output.
pub(super) async fn print_dry_run(
    session: &mut Session,
    file: &Path,
    target: &RestoreTarget,
    mut fields: Map<String, Value>,
) -> Result<(), CliError> {
    session.reject_curl("a dry run of a restore")?;
    let scope = Scope::fetch(session, target).await?;
    let auth: AuthStatus = session.send(&Request::new(Method::Get, "/v1/auth")).await?.json()?;
    scope.require_confirmation(session, target).await?;
    let (names, backup) = (scope.fetch_namespaces(session).await?, read_namespaces(file)?);
    if names.is_empty() {
        return Err(CliError::new(NOT_FOUND, "that group has no namespaces".to_owned()));
    }
    let mut effects = scope.plan_replacements(session, names).await;
    let find_store = |name: &str| backup.iter().find(|saved| saved.name == name).and_then(|saved| saved.store);
    if scope == Scope::Cluster {
        let default = find_store(DEFAULT_NAME).ok_or_else(|| CliError::other("the backup has only one group"))?;
        if auth.enabled && !default.is_auth_enabled && !target.without_auth {
            return Err(CliError::other(
                "this restore of the whole cluster would turn authentication off, so it needs --without-auth. If the \
                 file holds a single namespace, add --ns NAME instead",
            ));
        }
        match_with_backup(&mut effects, &backup);
    } else if let Some(lacking) = effects.iter().find(|effect| find_store(&effect.name).is_none()) {
        // The snapshot of a single namespace calls it `default`.
        if backup.len() > 1 || find_store(DEFAULT_NAME).is_none() || target.lost_group.is_some() {
            return Err(CliError::other(format!("the backup lacks the namespace {}", lacking.name)));
        }
    }
    if session.mode != Mode::Human {
        fields.extend([("dry_run".to_owned(), true.into()), ("namespaces".to_owned(), json!(effects))]);
        return session.out.print_json(&Value::Object(fields));
    }
    effects.iter().try_for_each(|effect| session.out.print_line(format!("would {}", effect.describe())))
}

/// Works out which namespaces a restore of the whole cluster deletes, creates or cannot restore.
fn match_with_backup(effects: &mut Vec<Effect>, backup: &[NamespaceContents]) {
    for effect in effects.iter_mut().filter(|effect| backup.iter().all(|saved| saved.name != effect.name)) {
        effect.action = "delete";
    }
    let mut missing = Vec::new();
    for NamespaceContents { name, store, .. } in backup {
        if store.is_none() {
            missing.push(name.clone());
        } else if effects.iter().all(|effect| effect.name != *name) {
            effects.push(Effect { name: name.clone(), action: "create", revoked_tokens: Some(Vec::new()) });
        }
    }
    effects.retain(|effect| !missing.contains(&effect.name));
    warn_about_missing_namespaces(&missing);
}
