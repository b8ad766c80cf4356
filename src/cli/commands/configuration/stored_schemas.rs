//! Checks the stored schemas and secret marks for `doctor`. This module must not know what a schema says.

use crate::client::{Method, Request, quote};
use tenure_messages::data::{NamespaceList, SchemaInfo, SchemaList};
use tenure_model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_node::doctor::facts::ClusterFacts;
use tenure_node::doctor::{Finding, Level};
use tenure_schema::Schema;
use tenure_shell::output::escape_bytes;
use tenure_shell::pages::{Page, Pager};
use tenure_shell::session::Session;
use tenure_shell::stored_schema::allow_stale;

/// Reports the trees that no longer match their schema, the keys that were stored in a schema's place before release
/// 0.4.0, and secrets in unencrypted backups, as far as the user may read them.
pub(crate) async fn report_rule_problems(session: &mut Session, examined: &ClusterFacts, findings: &mut Vec<Finding>) {
    let mut unencrypted = describe_unencrypted_backups(examined);
    let listing = allow_stale(Request::new(Method::Get, "/v1/namespaces"), true);
    let list: NamespaceList = session.client.send(&listing).await.and_then(|answer| answer.json()).unwrap_or_default();
    let names = list.namespaces.iter().map(|namespace| namespace.name.as_str());
    for name in [DEFAULT_NAME].into_iter().chain(names.filter(|name| *name != DEFAULT_NAME)) {
        let request = allow_stale(Request::new(Method::Get, "/v1/kv").with("prefix", SCHEMA_PREFIX), true);
        let Ok(page) = Pager::new(request.with_namespace(name)).read_all(session).await else { continue };
        if !page.items.is_empty() {
            findings.extend(find_invalid_trees(session, name).await);
        }
        let mut schemas = page.items.iter().filter_map(|entry| Schema::compile(&entry.value_bytes()).ok());
        if unencrypted.is_some()
            && (schemas.any(|schema| schema.has_secrets()) || has_secret_patterns(session, name).await)
        {
            findings.extend(unencrypted.take());
        }
        for entry in page.items {
            let (key, Err(why)) = (entry.key_bytes(), Schema::compile(&entry.value_bytes())) else { continue };
            findings.push(Finding {
                level: Level::Note,
                check: "not-a-schema",
                members: Vec::new(),
                problem: format!(
                    "the key {} in the namespace {name} is not a schema, because {why}",
                    escape_bytes(&key)
                ),
                advice: "it checks nothing, but the values that it would cover are masked. Move it, or delete it:"
                    .to_owned(),
                command: format!("tenure --ns {name} del {}", quote(&key)),
            });
        }
    }
}

/// Returns the finding that applies if there are secrets.
fn describe_unencrypted_backups(examined: &ClusterFacts) -> Option<Finding> {
    let plain = examined
        .member_reports()
        .filter(|(_, own)| !own.setting("backup-to").is_empty() && own.setting("backup-key-file").is_empty());
    let members: Vec<String> = plain.map(|(name, _)| name.to_owned()).collect();
    (!members.is_empty()).then(|| Finding {
        level: Level::Note,
        check: "backup-unencrypted",
        members,
        problem: "some keys are secret, but the backups are not encrypted".to_owned(),
        advice: "anyone who can read the backups can read the secrets. See \"Encrypt\" in docs/backups.md".to_owned(),
        command: String::new(),
    })
}

async fn has_secret_patterns(session: &Session, namespace: &str) -> bool {
    let request = Request::new(Method::Get, "/v1/kv").with("prefix", SECRET_PREFIX).with("limit", "1");
    let answer = session.client.send(&allow_stale(request.with_namespace(namespace), true)).await;
    answer.and_then(|answer| answer.json::<Page>()).is_ok_and(|page| !page.items.is_empty())
}

async fn find_invalid_trees(session: &Session, namespace: &str) -> Vec<Finding> {
    let request = Request::new(Method::Get, "/v1/schemas").flag("check", true).with_namespace(namespace);
    let answer = session.client.send(&allow_stale(request, true)).await;
    let list: SchemaList = answer.and_then(|answer| answer.json()).unwrap_or_default();
    let describe = |item: &SchemaInfo| {
        let scope = item.scope_bytes();
        Finding {
            level: Level::Soon,
            check: "schema-violation",
            members: Vec::new(),
            problem: format!(
                "{} in the namespace {namespace} no longer matches its schema, so programs may read invalid settings",
                escape_bytes(&scope)
            ),
            advice: "a key may have expired, or a backup was restored. `tenure schema set` with --dry-run names the \
                     keys that do not match. To see the latest changes, run:"
                .to_owned(),
            command: format!("tenure --ns {namespace} log --prefix={}", quote(&scope)),
        }
    };
    list.items.iter().filter(|item| item.valid == Some(false)).map(describe).collect()
}
