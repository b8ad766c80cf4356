//! Says which namespaces, tokens, passwords and guards a restore into the running cluster affects, and makes its dry
//! run.
//!
//! Invariants: nothing here changes the cluster. The announcement never fails, so it cannot keep a damaged cluster from
//! being restored. It loads the backup only to compare guards.

use super::outcome::{restore_error_to_cli, warn_about_missing_namespaces};
use super::restore_groups::{index_groups_by_namespace, is_confirmed};
use crate::args::RestoreTarget;
use crate::client::replies::{AuthStatus, Caller, Items, TokenList, UserList};
use crate::client::{Entry, Method, Request, quote};
use crate::commands::access::auth::WHOAMI;
use crate::commands::access::tokens::{try_fetch, try_get};
use crate::exit::{CONDITION_FAILED, CliError, NOT_FOUND};
use crate::model::guard::{GUARD_PREFIX, Guard};
use crate::model::namespace::CLUSTER_NAME;
use crate::model::namespace::DEFAULT_NAME;
use crate::node::recovery::contents::{NamespaceContents, inspect_with_namespaces};
use crate::output::{Mode, escape_bytes};
use crate::session::{Session, print_note, print_warning};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// How long listing the namespaces, or all that they would lose, may delay a restore.
const LISTING_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(PartialEq, Eq)]
enum Scope {
    Cluster,
    Namespace(String),
    LostNamespace(String),
    LostGroup(u64),
}

/// What a restore does to one namespace.
#[derive(Default, Serialize)]
struct Effect {
    name: String,
    action: &'static str,
    /// The names of the tokens. `None` if they could not be listed.
    revoked_tokens: Option<Vec<String>>,
    /// The users who have a password. No API shows whether the backup has another one.
    #[serde(skip)]
    users: Vec<String>,
    #[serde(skip)]
    guards: Vec<Guard>,
}

impl Effect {
    fn warn_about_losses(&self, backup: Option<&[NamespaceContents]>) {
        let name = &self.name;
        if !self.users.is_empty() {
            print_warning(&format!(
                "the namespace {name} gets the backup's users, even those removed since, and their passwords. If \
                 you have changed that of {}, set it again with `tenure --ns {name} user passwd NAME`",
                escape_bytes(self.users.join(" or ").as_bytes())
            ));
        }
        let Some(backup) = backup else { return };
        // The snapshot of a single namespace calls it `default`.
        let saved = backup.iter().find(|saved| saved.name == *name || backup.len() == 1);
        for Guard { prefix, claim } in self.guards.iter().filter(|own| !saved.is_some_and(|it| it.guards.contains(own)))
        {
            print_warning(&format!(
                "the backup lacks one of your guards. To set it again, run `tenure --ns {name} guard {} --{} {}`",
                quote(prefix),
                claim.kind.singular().replace("semaphore", "sem"),
                quote(claim.name.as_bytes())
            ));
        }
    }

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
    Ok(session.client.send(&Request::new(Method::Get, WHOAMI)).await?.json::<Caller>()?.namespace)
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
            names.into_iter().map(|name| Effect { name, action: "replace", ..Effect::default() }).collect();
        // A lost group cannot answer.
        if matches!(self, Self::Cluster | Self::Namespace(_)) {
            let add_details = async {
                for effect in &mut effects {
                    let get = |path| Request::new(Method::Get, path).with_namespace(&effect.name);
                    let listed = try_fetch::<TokenList>(session, &get("/v1/tokens")).await;
                    effect.revoked_tokens =
                        listed.map(|list| list.tokens.into_iter().map(|token| token.name).collect());
                    let users = try_fetch::<UserList>(session, &get("/v1/users")).await.map(|list| list.users);
                    effect.users = users.into_iter().flatten().filter(|it| it.has_password).map(|it| it.name).collect();
                    let guards = try_fetch::<Items<Entry>>(session, &get("/v1/kv").with("prefix", GUARD_PREFIX)).await;
                    let guards = guards.into_iter().flat_map(|page| page.items);
                    effect.guards =
                        guards.filter_map(|it| Guard::from_entry(&it.key_bytes(), &it.value_bytes())).collect();
                }
            };
            timeout(LISTING_TIMEOUT, add_details).await.ok();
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
    Ok(inspect_with_namespaces(file).map_err(restore_error_to_cli)?.1)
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

pub(super) async fn announce_restore(session: &Session, file: &Path, target: &RestoreTarget) {
    let scope = Scope::fetch(session, target).await.unwrap_or(Scope::Cluster);
    if scope.require_confirmation(session, target).await.is_err() {
        return;
    }
    let is_for_people = session.mode == Mode::Human;
    if scope == Scope::Cluster && is_for_people {
        print_note(
            "this restores the whole cluster: it ends all logins, creates any namespace that only the backup has, and \
             deletes any that the backup lacks",
        );
    }
    let Ok(Ok(names)) = timeout(LISTING_TIMEOUT, scope.fetch_namespaces(session)).await else { return };
    let mut effects = scope.plan_replacements(session, names).await;
    for effect in effects.iter_mut().filter(|_| is_for_people) {
        if scope == Scope::Cluster && effect.name != DEFAULT_NAME {
            effect.action = "replace or delete";
        }
        print_note(&format!("about to {}", effect.describe()));
    }
    let has_guards = effects.iter().any(|effect| !effect.guards.is_empty());
    // A member may be able to read a backup that this release cannot.
    let backup = has_guards.then(|| read_namespaces(file).ok()).flatten();
    effects.iter().for_each(|effect| effect.warn_about_losses(backup.as_deref()));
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
    require_readable_by_members(session, &backup).await?;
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
    effects
        .iter()
        .filter(|effect| effect.action == "replace")
        .for_each(|effect| effect.warn_about_losses(Some(&backup)));
    if session.mode != Mode::Human {
        fields.extend([("dry_run".to_owned(), true.into()), ("namespaces".to_owned(), json!(effects))]);
        return session.out.print_json(&Value::Object(fields));
    }
    effects.iter().try_for_each(|effect| session.out.print_line(format!("would {}", effect.describe())))
}

async fn require_readable_by_members(session: &Session, backup: &[NamespaceContents]) -> Result<(), CliError> {
    let level = backup.iter().filter_map(|saved| Some(u64::from(saved.store?.feature_level))).max();
    // A user of one namespace may not ask this.
    let status: Value = try_get(session, "/v1/status").await.unwrap_or_default();
    let is_below = |field: &str| status[field].as_u64().is_some_and(|known| Some(known) < level);
    if is_below("feature_level_max") {
        let error = CliError::other("the backup is from a newer release than the members run, so they would refuse it");
        return Err(error.with_hint("upgrade them first, or restore it with --data-dir".to_owned()));
    }
    if is_below("feature_level") {
        print_warning("the backup is from a newer release than some members run. Upgrade them first");
    }
    Ok(())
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
            effects.push(Effect {
                name: name.clone(),
                action: "create",
                revoked_tokens: Some(Vec::new()),
                ..Effect::default()
            });
        }
    }
    effects.retain(|effect| !missing.contains(&effect.name));
    warn_about_missing_namespaces(&missing);
}
