//! Fetches schemas from the cluster, for readers of a prefix's document and for `doctor`. This module must not know
//! what a schema says.

use crate::client::{Method, Request, quote};
use crate::commands::keys::pages::Pager;
use crate::commands::listing::array_items;
use crate::exit::{CliError, DENIED, NOT_FOUND};
use crate::formats::prefix_schema::PrefixSchema;
use crate::internal::{SCHEMA_PREFIX, Schema};
use crate::model::namespace::DEFAULT_NAME;
use crate::node::doctor::{Finding, Level};
use crate::output::escape_bytes;
use crate::session::Session;
use serde_json::Value;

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
        let list: Value =
            session.client.send(&allow_stale(Request::new(Method::Get, "/v1/schemas"), is_stale)).await?.json()?;
        let scopes = array_items(&list["items"]).iter().filter_map(|item| item["scope"].as_str());
        let Some(scope) = scopes.filter(|scope| scope.ends_with('/') && prefix.starts_with(scope)).max() else {
            return Ok(None);
        };
        let request = Request::for_key(Method::Get, "/v1/kv/", format!("{SCHEMA_PREFIX}{scope}").as_bytes());
        let schema = Schema::compile(&session.client.send(&allow_stale(request, is_stale)).await?.body).ok();
        Ok::<_, CliError>(schema.map(|schema| PrefixSchema::new(schema, prefix[scope.len()..].to_owned())))
    };
    match fetch.await {
        // A member before release 0.4.0 has no schemas.
        Err(error) if [NOT_FOUND, DENIED].contains(&error.exit_code()) || is_unknown_route(&error) => {
            Ok(PrefixSchema::default())
        }
        fetched => fetched.map(Option::unwrap_or_default),
    }
}

fn is_unknown_route(error: &CliError) -> bool {
    matches!(error, CliError::Client(error) if error.has_code("no-such-route"))
}

/// Reports the keys that were stored in a schema's place before release 0.4.0, as far as the user may read them.
pub(crate) async fn report_false_schemas(session: &mut Session, findings: &mut Vec<Finding>) {
    let listing = allow_stale(Request::new(Method::Get, "/v1/namespaces"), true);
    let list: Value = session.client.send(&listing).await.and_then(|answer| answer.json()).unwrap_or_default();
    let names = array_items(&list["namespaces"]).iter().filter_map(|namespace| namespace["name"].as_str());
    for name in [DEFAULT_NAME].into_iter().chain(names.filter(|name| *name != DEFAULT_NAME)) {
        let request = allow_stale(Request::new(Method::Get, "/v1/kv").with("prefix", SCHEMA_PREFIX), true);
        let Ok(page) = Pager::new(request.with_namespace(name)).read_all(session).await else { continue };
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
