//! Fetches schemas from the cluster, for readers of a prefix's document and for `doctor`. This module must not know
//! what a schema says.

use crate::client::{Method, Request, quote};
use crate::commands::keys::pages::{Page, Pager};
use crate::exit::{CliError, DENIED, NOT_FOUND};
use crate::formats::prefix_schema::PrefixSchema;
use crate::output::escape_bytes;
use crate::session::Session;
use tenure_messages::data::{NamespaceList, SchemaInfo, SchemaList};
use tenure_model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_node::doctor::facts::ClusterFacts;
use tenure_node::doctor::{Finding, Level};
use tenure_schema::Schema;

fn allow_stale(request: Request, is_stale: bool) -> Request {
    request.with_optional_param("consistency", is_stale.then_some("stale"))
}

/// Returns the nearest schema at or above a prefix that the user may read, or else the empty one.
pub(crate) async fn fetch_prefix_schema(
    session: &Session,
    prefix: &[u8],
    is_stale: bool,
) -> Result<PrefixSchema, CliError> {
    let Some(prefix) = str::from_utf8(prefix).ok().filter(|prefix| prefix.ends_with('/')) else {
        return Ok(PrefixSchema::default());
    };
    let fetch = async {
        let list: SchemaList =
            session.client.send(&allow_stale(Request::new(Method::Get, "/v1/schemas"), is_stale)).await?.json()?;
        let scopes = list.items.iter().filter_map(|item| item.scope.as_deref());
        let Some(scope) = scopes.filter(|scope| scope.ends_with('/') && prefix.starts_with(scope)).max() else {
            return Ok(None);
        };
        let request = Request::for_key(Method::Get, "/v1/kv/", format!("{SCHEMA_PREFIX}{scope}").as_bytes());
        let schema = Schema::compile(&session.client.send(&allow_stale(request, is_stale)).await?.body).ok();
        Ok::<_, CliError>(schema.map(|schema| PrefixSchema::new(schema, prefix[scope.len()..].to_owned())))
    };
    match fetch.await {
        Err(error) if [NOT_FOUND, DENIED].contains(&error.exit_code()) => Ok(PrefixSchema::default()),
        fetched => fetched.map(Option::unwrap_or_default),
    }
}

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
