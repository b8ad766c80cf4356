//! Fetches the schema of a prefix, for readers of its document. This module must not know what a schema says.

use crate::client::{Method, Request};
use crate::exit::{CliError, DENIED, NOT_FOUND};
use crate::formats::prefix_schema::PrefixSchema;
use crate::session::Session;
use tenure_messages::data::SchemaList;
use tenure_model::key::rules::SCHEMA_PREFIX;
use tenure_schema::Schema;

pub fn allow_stale(request: Request, is_stale: bool) -> Request {
    request.with_optional_param("consistency", is_stale.then_some("stale"))
}

/// Returns the nearest schema at or above a prefix that the user may read, or else the empty one.
pub async fn fetch_prefix_schema(session: &Session, prefix: &[u8], is_stale: bool) -> Result<PrefixSchema, CliError> {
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
