//! `GET /v1/schemas`: lists schemas, and describes one key. Schemas are written as keys (`model::key::rules`).
//!
//! This module must not know how a schema is compiled.

use super::codec::keys::validate_key;
use super::codec::query::AllowedParams;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, parse_read_options};
use bytes::Bytes;
use hyper::StatusCode;
use serde_json::value::to_raw_value;
use tenure_messages::data::{SchemaInfo, SchemaList, to_text_or_base64};

const GET: AllowedParams = AllowedParams { allowed: &[&["key", "check"], READ, NAMESPACE, ALWAYS] };

pub(crate) async fn list(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET)?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, read) = (call.build_context(&query)?, parse_read_options(&query)?);
    let key = query.get_bytes("key").map(|key| validate_key(Bytes::copy_from_slice(key))).transpose()?;
    let should_check = query.get_flag("check")?;
    let answer = call.service.rules().list_schemas(&context, read, key.as_ref()).await?;
    let mut items = Vec::new();
    for item in answer.body.items {
        let (scope, scope_base64) = to_text_or_base64(&item.scope.0);
        let valid =
            if should_check { Some(call.service.rules().is_scope_valid(&context, item.scope).await?) } else { None };
        let field = item.field.and_then(|field| to_raw_value(&serde_json::json!(field)).ok());
        items.push(SchemaInfo { scope, scope_base64, revision: item.revision, valid, field });
    }
    let (secret, marked) = answer.body.is_secret.zip(answer.body.is_marked).unzip();
    let list = SchemaList { revision: answer.header.revision, secret, marked, items };
    call.respond(StatusCode::OK, Some(answer.header), &list)
}
