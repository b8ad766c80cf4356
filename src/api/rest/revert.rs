//! `POST /v1/revert`: restores keys to an earlier revision.

use super::changes::write_differences;
use super::dto::Values;
use super::fields::Scalars;
use super::idempotency;
use super::query::Names;
use super::trial::write_keys;
use crate::api::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::receive;
use crate::api::status::Code;
use crate::model::KeyRange;
use crate::service::{ReadOptions, RevertOp};
use hyper::StatusCode;
use std::sync::Arc;

const POST: Names = Names {
    allowed: &[
        &["key", "prefix", "start", "end", "all", "to", "unchanged_since", "leased", "dry_run"],
        NAMESPACE,
        ALWAYS,
    ],
};

pub(crate) async fn post(call: &mut Call) -> Outcome {
    let query = call.query(&POST)?;
    let mut context = call.context(&query)?;
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let idempotency = idempotency::of(call, &query, &body, &context.caller)?;
    let mut scalars = Scalars::new(&query, &body)?;
    let range = range(&mut scalars)?;
    let (to, seen) = (scalars.point("to")?, scalars.revision("unchanged_since")?);
    let (leased, dry_run) = (scalars.flag("leased")?, scalars.flag("dry_run")?);
    scalars.finish()?;
    let to = to.ok_or_else(|| Problem::parameter("to", "`to` is missing: a revision or a time"))?;
    let to = call.locate(&context, ReadOptions::default(), Some(to)).await?;
    // Skip the generic dry-run response, because this handler reports the changes in full.
    call.dry_run = None;
    context.dry_run = dry_run.then(Arc::default);
    let planned = call.service.past().plan_revert(&context, RevertOp { range, to, seen, leased }).await?;
    let plan = planned.body;
    let (seen, left) = (plan.seen, plan.left);
    let mut json = Writer::with_capacity(256);
    json.open();
    if let Some(dry_run) = context.dry_run.clone() {
        // Run the revert as a dry run, to find out whether it would be refused.
        call.service.past().revert(&context, plan.clone(), None).await?;
        let tried = dry_run.take().unwrap_or_default();
        json.bool("dry_run", true);
        json.int("unchanged_since", seen);
        call.write_revision(&mut json, "to", to);
        write_counts(&mut json, tried.written, tried.deleted, left);
        write_differences(&mut json, &plan.changes, Values::Shown);
        write_keys(call, &mut json, &tried).await;
        json.close();
        return call.json(StatusCode::OK, Some(planned.header), json);
    }
    let answer = call.service.past().revert(&context, plan, idempotency).await?;
    json.int("revision", answer.body.revision);
    call.write_revision(&mut json, "to", to);
    write_counts(&mut json, answer.body.written, answer.body.deleted, left);
    json.close();
    idempotency::written(call, StatusCode::OK, answer.header, answer.replayed, json)
}

fn write_counts(json: &mut Writer, written: u64, deleted: u64, left: u64) {
    json.count("written", written);
    json.count("deleted", deleted);
    json.count("left_alone", left);
}

/// Reads the range to revert. It must be given in exactly one way, and omitting it never means all keys.
fn range(scalars: &mut Scalars<'_, '_>) -> Result<KeyRange, Problem> {
    let (key, prefix) = (scalars.bytes("key", "key_base64")?, scalars.bytes("prefix", "prefix_base64")?);
    let span = (scalars.bytes("start", "start_base64")?, scalars.bytes("end", "end_base64")?);
    let all = scalars.flag("all")?;
    match (key, prefix, span, all) {
        (Some(key), None, (None, None), false) => Ok(KeyRange::key(super::keys::checked(key)?)),
        (None, Some(prefix), (None, None), false) if !prefix.is_empty() => Ok(KeyRange::prefix(prefix)),
        (None, None, (Some(start), Some(end)), false) if !end.is_empty() => Ok(KeyRange { start, end: Some(end) }),
        (None, None, (None, None), true) => Ok(KeyRange::all()),
        _ => {
            let detail = "it is not said, or in more than one way, which keys to revert";
            let hint = "give `key`, `prefix`, `start` and `end`, or `all`";
            Err(Problem::new(Code::RangeRequired, detail).hint(hint))
        }
    }
}
