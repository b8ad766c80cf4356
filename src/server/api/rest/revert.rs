//! `POST /v1/revert`: restores keys to an earlier revision.

use super::changes::write_differences;
use super::codec::dry_run::write_keys_and_watchers;
use super::codec::fields::QueryOrBodyParams;
use super::codec::idempotency;
use super::codec::query::AllowedParams;
use super::codec::secrets::SecretPolicy;
use crate::api::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::api::errors::problem::Problem;
use crate::api::errors::status::Code;
use crate::api::json::Writer;
use crate::api::receive;
use crate::model::KeyRange;
use crate::service::{ReadOptions, RevertOp};
use hyper::StatusCode;
use std::sync::Arc;

const POST: AllowedParams = AllowedParams {
    allowed: &[
        &["key", "prefix", "start", "end", "all", "to", "unchanged_since", "leased", "dry_run"],
        NAMESPACE,
        ALWAYS,
    ],
};

pub(crate) async fn post(call: &mut Call) -> Outcome {
    let query = call.parse_query(&POST)?;
    let mut context = call.build_context(&query)?;
    let body = receive::read_json_body(call).await?;
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let range = parse_revert_range(&mut scalars)?;
    let (to, seen) = (scalars.take_revision_or_time("to")?, scalars.take_non_negative_int("unchanged_since")?);
    let (leased, dry_run) = (scalars.take_flag("leased")?, scalars.take_flag("dry_run")?);
    let exclude = scalars.take_exclude_patterns()?;
    scalars.reject_unknown_fields()?;
    let to = to.ok_or_else(|| Problem::invalid_parameter("to", "`to` is missing: give a revision or a time"))?;
    let to = call.resolve_revision(&context, ReadOptions::default(), Some(to)).await?;
    // Skip the generic dry-run response, because this handler reports the changes in full.
    call.dry_run = None;
    context.dry_run = dry_run.then(Arc::default);
    let _memory = call.service.memory().admit_plan(&context, 0).await?;
    let planned =
        call.service.past().plan_revert_except(&context, RevertOp { range, to, seen, leased }, &exclude).await?;
    let plan = planned.body;
    let (seen, left) = (plan.seen, plan.left);
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    if let Some(dry_run) = context.dry_run.clone() {
        // Run the revert as a dry run, to find out whether it would be refused.
        call.service.past().revert_except(&context, plan.clone(), &exclude, None).await?;
        let tried = dry_run.take().unwrap_or_default();
        json.write_bool("dry_run", true);
        json.write_i64("unchanged_since", seen);
        call.write_revision_with_time(&mut json, "to", to);
        write_counts(&mut json, tried.written, tried.deleted, left);
        write_differences(&mut json, &call.service, &plan.changes, &SecretPolicy::from_request(call)?, false);
        write_keys_and_watchers(call, &mut json, &tried).await;
        json.end_object();
        return call.json_response(StatusCode::OK, Some(planned.header), json);
    }
    let answer = call.service.past().revert_except(&context, plan, &exclude, idempotency).await?;
    json.write_i64("revision", answer.body.revision);
    call.write_revision_with_time(&mut json, "to", to);
    write_counts(&mut json, answer.body.written, answer.body.deleted, left);
    json.end_object();
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

pub(super) fn write_counts(json: &mut Writer, written: u64, deleted: u64, left: u64) {
    json.write_u64("written", written);
    json.write_u64("deleted", deleted);
    json.write_u64("left_alone", left);
}

/// Reads the range to revert. It must be given in exactly one way, and omitting it never means all keys.
fn parse_revert_range(scalars: &mut QueryOrBodyParams<'_, '_>) -> Result<KeyRange, Problem> {
    let (key, prefix) = (scalars.take_bytes("key", "key_base64")?, scalars.take_bytes("prefix", "prefix_base64")?);
    let span = (scalars.take_bytes("start", "start_base64")?, scalars.take_bytes("end", "end_base64")?);
    let all = scalars.take_flag("all")?;
    match (key, prefix, span, all) {
        (Some(key), None, (None, None), false) => Ok(KeyRange::key(super::codec::keys::validate_key(key)?)),
        (None, Some(prefix), (None, None), false) if !prefix.is_empty() => Ok(KeyRange::prefix(prefix)),
        (None, None, (Some(start), Some(end)), false) if !end.is_empty() => Ok(KeyRange { start, end: Some(end) }),
        (None, None, (None, None), true) => Ok(KeyRange::all()),
        _ => {
            let detail = "the request selects no keys to revert, or selects them in more than one way";
            let hint = "give exactly one of these: `key`; `prefix`; `start` with `end`; `all=true`";
            Err(Problem::new(Code::RangeRequired, detail).with_hint(hint))
        }
    }
}
