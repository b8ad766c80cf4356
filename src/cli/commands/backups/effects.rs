//! Says what a restore into the running cluster does to each namespace, and makes its dry run.
//!
//! Invariants: nothing here changes the cluster. The announcement never fails, so it cannot keep a damaged cluster from
//! being restored, and it does not load the backup.

use super::consent::{self, ClusterStatus};
use super::outcome::{describe_kept_rule, restore_error_to_cli, warn_about_missing_namespaces};
use super::scope::Scope;
use crate::args::RestoreTarget;
use crate::client::{Method, Request};
use crate::commands::access::tokens::try_fetch;
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::path::Path;
use std::time::Duration;
use tenure_messages::access::TokenList;
use tenure_messages::cluster::{KeptRule, RuleChange, RuleKind, Status};
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::rules::SCHEMA_PREFIX;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_node::recovery::contents::{NamespaceContents, StoreContents, inspect_with_namespaces};
use tenure_service::backup::consent::{self as decision, Accounts, Approval, BackupFacts, Refusal};
use tenure_service::backup::kept_rules::{self, Rules};
use tenure_shell::exit::{CONDITION_FAILED, CliError, NOT_FOUND};
use tenure_shell::listing::format_count;
use tenure_shell::output::Mode;
use tenure_shell::pages::Pager;
use tenure_shell::session::{Session, print_note, print_warning};
use tokio::time::timeout;

/// How long listing the namespaces may delay a restore.
const LISTING_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Action {
    Replace,
    Create,
    Delete,
}

/// What a restore does to one namespace.
#[derive(Serialize)]
struct Effect {
    name: String,
    action: Action,
    /// Whether it gets the backup's users and roles.
    restores_accounts: bool,
    /// The names of the tokens. `None` if they could not be listed.
    revoked_tokens: Option<Vec<String>>,
    /// How many of the backup's leases come back.
    leases: u64,
}

impl Effect {
    fn describe(&self) -> String {
        let Self { name, leases, .. } = self;
        let mut text = match self.action {
            Action::Replace => format!("would replace the data of the namespace {name}"),
            Action::Create => format!("would create the namespace {name} without guests"),
            Action::Delete => format!("would delete the namespace {name}"),
        };
        if *leases > 0 {
            text += &format!(", with {}", format_count(*leases, "lease or TTL", "leases and TTLs"));
        }
        if self.restores_accounts {
            text += ", and give it the backup's users and passwords";
        }
        text + &match self.revoked_tokens.as_deref() {
            None => ", and revoke all its tokens".to_owned(),
            Some([]) => String::new(),
            Some(names) => format!(", and revoke its tokens: {}", names.join(", ")),
        }
    }
}

/// A backup that was loaded to look at it.
pub(super) struct InspectedBackup {
    pub(super) facts: BackupFacts,
    namespaces: Vec<NamespaceContents>,
}

impl InspectedBackup {
    pub(super) fn read(file: &Path) -> Result<Self, CliError> {
        let (report, namespaces) = inspect_with_namespaces(file).map_err(restore_error_to_cli)?;
        Ok(Self { facts: report.facts, namespaces })
    }

    /// Returns what a namespace would get. A backup's only store can be restored under any name.
    fn find_namespace(&self, name: &str, scope: &Scope) -> Option<&NamespaceContents> {
        let is_any = self.namespaces.len() == 1 && matches!(scope, Scope::Namespace(_) | Scope::LostNamespace(_));
        self.namespaces.iter().find(|saved| saved.name == name || (is_any && saved.name == DEFAULT_NAME))
    }

    fn find_store(&self, name: &str, scope: &Scope) -> Option<StoreContents> {
        self.find_namespace(name, scope)?.store
    }
}

/// Refuses `--ns default` if the restore would affect other namespaces too.
pub(super) async fn require_only_default(session: &Session, file: &Path) -> Result<(), CliError> {
    if Scope::Cluster.fetch_namespaces(session).await?.len() == 1 && InspectedBackup::read(file)?.namespaces.len() == 1
    {
        return Ok(());
    }
    let message = "nothing was restored: the namespace default holds the cluster's users and its list of namespaces, so \
                   it cannot be replaced on its own";
    let hint = "to restore only its keys, use `restore --all-keys`, with --include-secrets or --skip-secrets. \
                To restore every namespace, leave out --ns";
    Err(CliError::new(CONDITION_FAILED, message.to_owned()).with_hint(hint.to_owned()))
}

/// Refuses a restore that would take back keys on leases because some members still run the last release. Such a member
/// does not check that, and the others would refuse only after some groups have been restored.
pub(super) async fn require_presence_to_stay(
    session: &Session,
    file: &Path,
    scope: &Scope,
    target: &RestoreTarget,
    status: &ClusterStatus,
) -> Result<(), CliError> {
    if decision::keeps_presence_at(status.feature_level) || scope.is_lost() {
        return Ok(());
    }
    if target.keep_leases || target.drop_leases {
        print_warning(
            "until all members run 0.9.0, this restore also deletes or replaces the keys on leases and the instances of \
             running programs",
        );
        return Ok(());
    }
    // A pipe can be read only once.
    let backup = file.is_file().then(|| InspectedBackup::read(file)).transpose()?;
    for name in scope.fetch_namespaces(session).await? {
        let Some(running) = fetch_status_if_written(session, &name).await else { continue };
        let saved = backup.as_ref().and_then(|backup| backup.find_store(&name, scope));
        if running.leases > 0 || saved.is_some_and(|saved| saved.has_presence) {
            return Err(status.explain(&Refusal::UpgradeInProgress));
        }
    }
    Ok(())
}

/// Returns a namespace's status, unless it has never had a key. One that was added again starts at a later revision.
async fn fetch_status_if_written(session: &Session, namespace: &str) -> Option<Status> {
    let request = Request::new(Method::Get, "/v1/status").with_namespace(namespace);
    try_fetch::<Status>(session, &request)
        .await
        .filter(|status| status.revision > 1 && (status.db_bytes_in_use > 0 || status.compacted_revision > 0))
}

pub(super) async fn announce_restore(session: &Session, scope: &Scope) {
    if session.mode != Mode::Human {
        return;
    }
    if *scope == Scope::Cluster {
        print_note(
            "this restores the whole cluster: it creates any namespace that only the backup has, and deletes any that \
             the backup lacks",
        );
    }
    if let Ok(Ok(names)) = timeout(LISTING_TIMEOUT, scope.fetch_namespaces(session)).await {
        let or_delete = if *scope == Scope::Cluster { " or delete" } else { "" };
        print_note(&format!("about to replace{or_delete} the data in these namespaces: {}", names.join(", ")));
    }
}

/// `fields` are added to the JSON output.
pub(super) async fn print_dry_run(
    session: &mut Session,
    file: &Path,
    scope: &Scope,
    target: &RestoreTarget,
    mut fields: Map<String, Value>,
) -> Result<(), CliError> {
    session.reject_curl("a dry run of a restore")?;
    let status = ClusterStatus::fetch(session).await?;
    status.require_confirmation(scope, target)?;
    let (names, backup) = (scope.fetch_namespaces(session).await?, InspectedBackup::read(file)?);
    if names.is_empty() {
        return Err(CliError::new(NOT_FOUND, "that group has no namespaces".to_owned()));
    }
    require_readable_by_members(&status, &backup.facts)?;
    if *scope == Scope::Cluster && backup.find_store(DEFAULT_NAME, scope).is_none() {
        return Err(CliError::other(
            "the backup has only the namespaces of one group: restore it with --lost-group or --ns",
        ));
    }
    let approval = consent::decide(session, scope, &status, &backup.facts, target).await?;
    Box::pin(require_presence_to_stay(session, file, scope, target, &status)).await?;
    let keeps_presence = decision::keeps_presence_at(status.feature_level) && !scope.is_lost();
    let (mut effects, mut kept_rules) = (Vec::new(), Vec::new());
    for (name, action) in plan_actions(names, &backup, scope)? {
        let store = backup.find_store(&name, scope);
        let has_been_used = action == Action::Replace
            && !scope.is_lost()
            && consent::fetch_accounts(session, &name).await? != Accounts::Unused;
        let keeps_accounts = action == Action::Replace && approval.keeps_accounts(has_been_used);
        let has_had_keys =
            action == Action::Replace && !scope.is_lost() && fetch_status_if_written(session, &name).await.is_some();
        if let Some(saved) = backup.find_namespace(&name, scope).filter(|_| has_had_keys) {
            kept_rules.extend(find_kept_rules(session, &name, &saved.rules, approval).await);
        }
        effects.push(Effect {
            restores_accounts: !keeps_accounts && store.is_some_and(|store| store.has_had_accounts),
            revoked_tokens: match action {
                // A lost group cannot answer.
                _ if scope.is_lost() => None,
                Action::Replace | Action::Delete if !keeps_accounts => fetch_token_names(session, &name).await,
                _ => Some(Vec::new()),
            },
            leases: match store.filter(|_| !target.drop_leases) {
                Some(store) if keeps_presence && has_had_keys && !target.keep_leases => store.data_leases,
                Some(store) => store.leases,
                None => 0,
            },
            name,
            action,
        });
    }
    if session.mode != Mode::Human {
        fields.extend([
            ("dry_run".to_owned(), true.into()),
            ("keeps_present".to_owned(), (!scope.is_lost()).into()),
            ("kept_rules".to_owned(), json!(kept_rules)),
            ("namespaces".to_owned(), json!(effects)),
        ]);
        return session.out.print_json(&Value::Object(fields));
    }
    effects.iter().try_for_each(|effect| session.out.print_line(effect.describe()))?;
    if target.drop_leases {
        session.out.print_line("would leave out the backup's leases, and its keys with a lease or TTL")?;
    }
    if keeps_presence {
        session.out.print_line("would keep the keys on leases and the registered instances as they are now")?;
    }
    kept_rules.iter().for_each(|rule| print_note(&describe_kept_rule(rule)));
    session.out.print_line(describe_present(approval, scope, effects.iter().any(|effect| effect.restores_accounts)))
}

fn describe_present(approval: Approval, scope: &Scope, restores_accounts: bool) -> String {
    const RULES: &str = "guards, schemas, secret marks and maintenance";
    const HOLD: &str = "grant no lock until its former holder has had to stop";
    let kept = approval.present;
    let accounts = match (kept.keeps_accounts, restores_accounts) {
        (false, _) => "",
        (true, false) => "accounts, tokens, ",
        (true, true) => "all other accounts and tokens, and the ",
    };
    match (scope.is_lost(), kept.is_same_cluster) {
        (true, _) => format!("would take {RULES} from the backup, and {HOLD}"),
        (false, true) => format!("would keep {accounts}locks, {RULES} as they are now"),
        (false, false) => format!("would keep {accounts}locks, {RULES}, add the backup's rules to them, and {HOLD}"),
    }
}

/// Returns the guards and schemas that would differ from the backup's. It leaves out those that may come back: a removed
/// schema does if it covers a restored value, and so does every rule of another cluster.
async fn find_kept_rules(session: &mut Session, namespace: &str, saved: &Rules, approval: Approval) -> Vec<KeptRule> {
    let mut running = Rules::new();
    for prefix in [GUARD_PREFIX, SCHEMA_PREFIX] {
        let request = Request::new(Method::Get, "/v1/kv").with("prefix", prefix).with_namespace(namespace);
        // A group without a leader must not keep the dry run from showing the rest.
        let Ok(page) = Pager::new(request).read_all(session).await else { return Vec::new() };
        running.extend(page.items.iter().map(|entry| (entry.key_bytes().into(), entry.value_bytes().into())));
    }
    let mut kept = kept_rules::compare(namespace, saved, &running);
    kept.retain(|rule| {
        rule.change != RuleChange::Removed || (rule.kind == RuleKind::Guard && approval.present.is_same_cluster)
    });
    kept
}

async fn fetch_token_names(session: &Session, namespace: &str) -> Option<Vec<String>> {
    let listed =
        try_fetch::<TokenList>(session, &Request::new(Method::Get, "/v1/tokens").with_namespace(namespace)).await;
    listed.map(|list| list.tokens.into_iter().map(|token| token.name).collect())
}

fn require_readable_by_members(status: &ClusterStatus, backup: &BackupFacts) -> Result<(), CliError> {
    if status.feature_level_max < backup.feature_level {
        let error = CliError::other("the backup is from a newer release than the members run, so they would refuse it");
        return Err(error.with_hint("upgrade them first, or restore it with --data-dir".to_owned()));
    }
    if status.feature_level < backup.feature_level {
        print_warning("the backup is from a newer release than some members run. Upgrade them first");
    }
    Ok(())
}

/// Works out which namespaces a restore replaces, deletes or creates. `running` are those in its scope.
fn plan_actions(
    running: Vec<String>,
    backup: &InspectedBackup,
    scope: &Scope,
) -> Result<Vec<(String, Action)>, CliError> {
    if *scope != Scope::Cluster {
        if let Some(lacking) = running.iter().find(|name| backup.find_store(name, scope).is_none()) {
            return Err(CliError::other(format!("the backup lacks the namespace {lacking}")));
        }
        return Ok(running.into_iter().map(|name| (name, Action::Replace)).collect());
    }
    let saved = || backup.namespaces.iter();
    let missing: Vec<_> = saved().filter(|saved| saved.store.is_none()).map(|saved| saved.name.clone()).collect();
    warn_about_missing_namespaces(&missing);
    let created: Vec<_> = saved().map(|saved| saved.name.clone()).filter(|name| !running.contains(name)).collect();
    let choose = |name: String| {
        let action = if saved().any(|saved| saved.name == name) { Action::Replace } else { Action::Delete };
        (name, action)
    };
    let all = running.into_iter().map(choose).chain(created.into_iter().map(|name| (name, Action::Create)));
    Ok(all.filter(|(name, _)| !missing.contains(name)).collect())
}
