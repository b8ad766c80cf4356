//! `POST /v1/revert`: restores keys to an earlier revision.

use super::apply::try_or_carry_out;
use super::codec::fields::QueryOrBodyParams;
use super::codec::idempotency;
use super::codec::query::AllowedParams;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive;
use std::sync::Arc;
use tenure_model::KeyRange;
use tenure_service::planner::{Planner, Source};
use tenure_service::{ChangePlan, RevertOp};

const POST: AllowedParams = AllowedParams {
    allowed: &[
        &["key", "prefix", "start", "end", "all", "to", "unchanged_since", "leased", "include_secrets", "dry_run"],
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
    let (includes_leased, dry_run) = (scalars.take_flag("leased")?, scalars.take_flag("dry_run")?);
    let (exclude, secrets_choice) = (scalars.take_exclude_patterns()?, scalars.take_optional_flag("include_secrets")?);
    let includes_secrets = secrets_choice == Some(true);
    scalars.reject_unknown_fields()?;
    let to = to.ok_or_else(|| Problem::invalid_parameter("to", "`to` is missing: give a revision or a time"))?;
    let to = call.resolve_revision_to_restore(&context, to).await?;
    // The flag may be in the body, which `build_context` does not see.
    context.dry_run = dry_run.then(Arc::default);
    call.dry_run.clone_from(&context.dry_run);
    let named_key = Some(range.start.clone())
        .filter(|start| range.single_key().is_some() || range == KeyRange::prefix(start.clone()));
    let planner = Planner { source: Source::Past, exclude, includes_leased, includes_secrets, named_key };
    let _memory = call.service.memory().admit_plan(&context, 0).await?;
    let planned = call.service.past().plan_revert(&context, RevertOp { range, to, seen, planner }).await?;
    if secrets_choice.is_none() {
        reject_differing_secrets(&planned.body, dry_run)?;
    }
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    if dry_run {
        json.write_i64("unchanged_since", planned.body.seen);
    }
    call.write_revision_with_time(&mut json, "to", to);
    try_or_carry_out(call, &context, planned, idempotency, json).await
}

/// A revert spans many changes. A secret may belong to the others, or may have been rotated because it had leaked, and
/// only the caller knows which. A dry run shows the rest, unless its empty plan would pass for "nothing differs".
fn reject_differing_secrets(plan: &ChangePlan, is_dry_run: bool) -> Result<(), Problem> {
    let Some(key) = plan.skipped_secrets.first().filter(|_| !is_dry_run || plan.changes.is_empty()) else {
        return Ok(());
    };
    let detail = format!(
        "secrets differ, such as {}: set `include_secrets` to true to revert them, or to false to keep them",
        String::from_utf8_lossy(key)
    );
    Err(Problem::invalid_parameter("include_secrets", detail))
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
