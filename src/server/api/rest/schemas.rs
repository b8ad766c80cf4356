//! `GET /v1/schemas`: lists schemas, and describes one key. Schemas are written as keys (`model::key::rules`).
//!
//! This module must not know how a schema is compiled.

use super::codec::keys::validate_key;
use super::codec::query::AllowedParams;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, parse_read_options};
use crate::json::Writer;
use bytes::Bytes;
use hyper::StatusCode;

const GET: AllowedParams = AllowedParams { allowed: &[&["key", "check"], READ, NAMESPACE, ALWAYS] };

pub(crate) async fn list(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET)?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, read) = (call.build_context(&query)?, parse_read_options(&query)?);
    let key = query.get_bytes("key").map(|key| validate_key(Bytes::copy_from_slice(key))).transpose()?;
    let should_check = query.get_flag("check")?;
    let answer = call.service.rules().list_schemas(&context, read, key.as_ref()).await?;
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    json.write_i64("revision", answer.header.revision);
    if let Some((is_secret, is_marked)) = answer.body.is_secret.zip(answer.body.is_marked) {
        json.write_bool("secret", is_secret);
        json.write_bool("marked", is_marked);
    }
    json.write_field_name("items");
    json.begin_array();
    for item in &answer.body.items {
        json.begin_object();
        json.write_utf8_or_base64("scope", "scope_base64", &item.scope.0);
        json.write_i64("revision", item.revision);
        if should_check {
            json.write_bool("valid", call.service.rules().is_scope_valid(&context, item.scope.clone()).await?);
        }
        if let Some(field) = &item.field {
            json.write_raw_json("field", serde_json::json!(field).to_string().as_bytes());
        }
        json.end_object();
    }
    json.end_array();
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}
