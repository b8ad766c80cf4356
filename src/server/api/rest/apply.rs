//! `POST /v1/apply` makes a prefix equal to a list of keys, and `POST /v1/undo` reverses one revision. Both make a plan,
//! and then show it or carry it out at one revision.

use super::changes::write_value_object;
use super::codec::dry_run::write_keys_and_watchers;
use super::codec::fields::{Fields, QueryOrBodyParams};
use super::codec::idempotency;
use super::codec::message::{TENURE_MESSAGE, write_message};
use super::codec::query::AllowedParams;
use super::codec::response::{ValueDisplay, write_time_and_author};
use super::codec::secrets::SecretPolicy;
use super::txn::parse_content_type;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, WRITE};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive;
use bytes::Bytes;
use hyper::StatusCode;
use std::collections::BTreeMap;
use tenure_model::limits::APPLY_BODY_BYTES_MAX;
use tenure_model::{HIDDEN_PREFIX, Idempotency, KeyPattern, KeyRange, KeyValue};
use tenure_service::planner::{Planner, Source};
use tenure_service::{Answer, ApplyItem, ApplyOp, ChangePlan, Context, PlannedChange};

const APPLY: AllowedParams = AllowedParams { allowed: &[&["plan_only"], WRITE, NAMESPACE, ALWAYS] };
const UNDO: AllowedParams =
    AllowedParams { allowed: &[&["revision", "prefix", "include_secrets"], WRITE, NAMESPACE, ALWAYS] };
const PARSED_VALUE_BYTES: usize = 200;

pub(crate) async fn apply(call: &mut Call) -> Outcome {
    let query = call.parse_query(&APPLY)?;
    let context = call.build_context(&query)?;
    call.require_content_type(&["application/json"])?;
    let body = receive::read_body_up_to(call, call.state.options.request_bytes_max.max(APPLY_BODY_BYTES_MAX)).await?;
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let _memory = call.service.memory().admit_plan(&context, estimate_parsed_bytes(&body)).await?;
    let planned = call.service.past().plan_apply(&context, parse_apply(&body)?).await?;
    let ChangePlan { seen, unchanged, excluded, .. } = planned.body;
    // A plan that lacks a value cannot be tried.
    let is_plan_only =
        query.get_flag("plan_only")? || (context.dry_run.is_some() && !planned.body.missing_values.is_empty());
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    json.write_u64("unchanged", unchanged);
    json.write_u64("excluded", excluded);
    let ChangePlan { blocked_keys, missing_secrets, unused_patterns, .. } = &planned.body;
    write_list_if_any(&mut json, "missing_secrets", missing_secrets.iter().map(|key| &key[..]));
    write_list_if_any(&mut json, "blocked_keys", blocked_keys.iter().map(|key| &key[..]));
    write_list_if_any(&mut json, "unused_exclude", unused_patterns.iter().map(KeyPattern::as_bytes));
    if is_plan_only || context.dry_run.is_some() {
        json.write_i64("unchanged_since", seen);
        json.write_i64("revision", planned.header.revision);
    }
    if !is_plan_only {
        return try_or_carry_out(call, &context, planned, idempotency, json).await;
    }
    call.dry_run = None;
    call.trail.iter().for_each(|trail| trail.mark_dry_run());
    call.service.rules().validate_plan(&context, &planned.body).await?;
    write_plan(call, &mut json, &planned.body)?;
    json.end_object();
    call.json_response(StatusCode::OK, Some(planned.header), json)
}

/// The names are for people, so bytes that are not UTF-8 are replaced.
pub(super) fn write_list_if_any<'a>(json: &mut Writer, field: &str, names: impl Iterator<Item = &'a [u8]>) {
    let names: Vec<_> = names.map(String::from_utf8_lossy).collect();
    if !names.is_empty() {
        json.write_raw_json(field, serde_json::json!(names).to_string().as_bytes());
    }
}

pub(crate) async fn undo(call: &mut Call) -> Outcome {
    let query = call.parse_query(&UNDO)?;
    let context = call.build_context(&query)?;
    let body = receive::read_json_body(call).await?;
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let (revision, prefix) = (scalars.take_int("revision")?, scalars.take_bytes("prefix", "prefix_base64")?);
    // Half of a revision, such as the old host with the new password, is a state that never existed.
    let includes_secrets = scalars.take_optional_flag("include_secrets")?.unwrap_or(true);
    let planner = Planner { includes_secrets, named_key: prefix.clone(), ..Planner::default() };
    scalars.reject_unknown_fields()?;
    let (revision, prefix) = match (revision, prefix) {
        (Some(..2), _) => return Err(Problem::invalid_parameter("revision", "`revision` must be 2 or more")),
        (Some(revision), prefix) => (revision, prefix.unwrap_or_default()),
        (None, Some(prefix)) => (call.service.past().find_newest_change(&context, prefix).await?, Bytes::new()),
        (None, None) => return Err(Problem::invalid_parameter("revision", "give `revision`, `prefix`, or both")),
    };
    let _memory = call.service.memory().admit_plan(&context, 0).await?;
    let planned = call.service.past().plan_undo(&context, revision, prefix, &planner).await?;
    if !call.parts.headers.contains_key(TENURE_MESSAGE) {
        call.service = call.service.with_message(&format!("Undo revision {revision}"));
    }
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    json.write_field_name("undoes");
    json.begin_object();
    json.write_i64("revision", revision);
    // Only a key in the plan shows that the caller may read the message.
    if !planned.body.changes.is_empty() || !planned.body.skipped_secrets.is_empty() {
        write_message(&mut json, &call.service, revision);
    }
    json.end_object();
    if context.dry_run.is_some() {
        json.write_i64("revision", planned.header.revision);
    }
    try_or_carry_out(call, &context, planned, idempotency, json).await
}

/// Completes the object that `json` has begun.
pub(super) async fn try_or_carry_out(
    call: &mut Call,
    context: &Context,
    planned: Answer<ChangePlan>,
    idempotency: Option<Idempotency>,
    mut json: Writer,
) -> Outcome {
    // Skip the generic dry-run response, because this one reports the changes in full.
    let dry_run = call.dry_run.take();
    let idempotency = idempotency.filter(|_| dry_run.is_none());
    let answer = call.service.past().carry_out(context, &planned.body, idempotency).await?;
    if let Some(dry_run) = dry_run {
        write_plan(call, &mut json, &planned.body)?;
        write_keys_and_watchers(call, &mut json, &dry_run.take().unwrap_or_default()).await;
    } else {
        json.write_i64("revision", answer.body.revision);
        write_counts(&mut json, answer.body.written, answer.body.deleted, &planned.body);
    }
    json.end_object();
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

fn write_counts(json: &mut Writer, written: u64, deleted: u64, plan: &ChangePlan) {
    json.write_u64("written", written);
    json.write_u64("deleted", deleted);
    json.write_u64("left_alone", plan.left_alone);
    write_list_if_any(json, "skipped_secrets", plan.skipped_secrets.iter().map(|key| &key[..]));
}

fn write_plan(call: &Call, json: &mut Writer, plan: &ChangePlan) -> Result<(), Problem> {
    let policy = SecretPolicy::from_request(call)?;
    // A caller who may read a secret only masked does not get its own new value back either.
    let masking = call.service.auth().has_masked_right(&call.caller).then(|| policy.clone().with_masks());
    let build_filter = |policy| {
        let mut secrets = SecretPolicy::build_filter(policy, &call.service);
        for PlannedChange { key, after, .. } in &plan.changes {
            after.iter().for_each(|(value, _)| secrets.add_planned_rule(key, value));
        }
        secrets
    };
    let (mut as_requested, mut always_masked) = (build_filter(&policy), masking.as_ref().map(build_filter));
    let written = plan.changes.iter().filter(|change| change.after.is_some()).count() as u64;
    json.write_bool("dry_run", true);
    write_counts(json, written, plan.changes.len() as u64 - written, plan);
    json.write_field_name("items");
    json.begin_array();
    let mut stamps = BTreeMap::new();
    for PlannedChange { key, before, after, written_at, undone, is_uncompared } in &plan.changes {
        let can_read = || call.service.auth().authorize(&call.caller, &KeyRange::key(key.clone())).is_ok();
        let secrets = always_masked.as_mut().filter(|_| !can_read()).unwrap_or(&mut as_requested);
        json.begin_object();
        json.write_store_key(key);
        let change = match (before, after) {
            (None, _) => "added",
            (_, None) => "removed",
            _ => "changed",
        };
        json.write_string("change", change);
        if *is_uncompared {
            json.write_bool("compared", false);
        }
        // Most keys were written together, and a stamp is read from the history.
        let find_write = |before: &KeyValue| {
            let stamp = stamps.entry(before.mod_revision).or_insert_with(|| call.service.past().find_stamp(before));
            (before.mod_revision, stamp.clone().unwrap_or_default())
        };
        if let Some((revision, stamp)) = undone.clone().or_else(|| before.as_ref().map(find_write)) {
            json.write_i64("revision", revision);
            write_time_and_author(json, &stamp);
            write_message(json, &call.service, revision);
        }
        if let Some(before) = before {
            json.write_field_name("before");
            write_value_object(
                json,
                before,
                secrets.choose_display(key, *written_at, before.value.len() as u64 != before.value_size),
            );
        }
        if let Some((value, content_type)) = after {
            json.write_field_name("after");
            json.begin_object();
            let is_missing = plan.missing_values.binary_search(key).is_ok();
            let display =
                if is_missing { ValueDisplay::Masked } else { secrets.choose_display(key, *written_at, false) };
            display.write_value(json, value, value.len() as u64);
            content_type.iter().for_each(|content_type| json.write_string("content_type", content_type));
            json.end_object();
        }
        json.end_object();
    }
    json.end_array();
    Ok(())
}

/// Estimates the memory that a body takes once it is parsed. Many short values take far more than their text.
fn estimate_parsed_bytes(body: &[u8]) -> usize {
    let (mut values, mut is_in_string, mut is_escaped) = (0, false, false);
    for byte in body {
        match byte {
            _ if std::mem::take(&mut is_escaped) => {}
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            b',' | b'[' | b'{' if !is_in_string => values += 1,
            _ => {}
        }
    }
    body.len() + values * PARSED_VALUE_BYTES
}

fn parse_apply(body: &[u8]) -> Result<ApplyOp, Problem> {
    let mut fields = Fields::from_optional_body(body)?;
    let prefix = match (take_prefix(&mut fields, "prefix", "prefix_base64")?, fields.take_bool("all")? == Some(true)) {
        (Some(prefix), false) if !prefix.is_empty() => prefix,
        (None, true) => Bytes::new(),
        _ => {
            let problem = Problem::new(Code::RangeRequired, "the request does not say which keys it is about");
            return Err(problem.with_hint("give a non-empty `prefix`, or `all` for the whole namespace"));
        }
    };
    let delete_prefix = take_prefix(&mut fields, "delete_prefix", "delete_prefix_base64")?;
    if delete_prefix.as_ref().is_some_and(|other| other.starts_with(&prefix) || prefix.starts_with(other)) {
        return Err(fields.invalid_field_error("delete_prefix", "outside `prefix`: the two must not overlap"));
    }
    let (items, exclude) = (take_items(&mut fields, &prefix)?, fields.take_exclude_patterns()?);
    let seen = fields.take_int("unchanged_since")?;
    if seen.is_some_and(|seen| seen < 1) {
        return Err(fields.invalid_field_error("unchanged_since", "a revision"));
    }
    let schema = fields.take_string("schema")?.map(|text| Bytes::copy_from_slice(text.as_bytes()));
    if schema.is_some() && !prefix.ends_with(b"/") {
        return Err(fields.invalid_field_error("schema", "given with a prefix that ends in a slash"));
    }
    let mut take_flag = |name| fields.take_bool(name).map(Option::unwrap_or_default);
    let (keeps_extra, includes_leased) = (take_flag("keep_extra")?, take_flag("leased")?);
    let (includes_secrets, may_be_empty) = (take_flag("include_secrets")?, take_flag("allow_empty")?);
    fields.reject_unknown_fields()?;
    if includes_leased && items.values().any(|item| item.value.is_none() && !item.is_secret) {
        return Err(Problem::invalid_body("with `leased`, an item that `expires` is written, so it needs a value"));
    }
    if items.is_empty() && !may_be_empty {
        let problem = Problem::invalid_body("`items` is missing or empty").with_string_field("parameter", "items");
        return Err(problem.with_hint("to delete all keys under the prefix, add `allow_empty`"));
    }
    let source = Source::Items { kept_prefix: keeps_extra.then(|| prefix.clone()) };
    // Such a request deletes only the tree that it moves. Skipping secrets would leave them in both places.
    let includes_secrets = includes_secrets || (keeps_extra && delete_prefix.is_some());
    let named_key = items.get(&prefix).is_some_and(|item| item.is_promoted).then(|| prefix.clone());
    let planner = Planner { source, exclude, includes_leased, includes_secrets, named_key };
    Ok(ApplyOp { prefix, items, planner, delete_prefix, schema, seen })
}

fn take_prefix(
    fields: &mut Fields<'_>,
    name: &'static str,
    base64_name: &'static str,
) -> Result<Option<Bytes>, Problem> {
    match fields.take_bytes(name, base64_name)? {
        Some(prefix) if prefix.starts_with(HIDDEN_PREFIX) => Err(fields.invalid_field_error(name, "outside _tenure/")),
        prefix => Ok(prefix),
    }
}

fn take_items(fields: &mut Fields<'_>, prefix: &Bytes) -> Result<BTreeMap<Bytes, ApplyItem>, Problem> {
    let mut items = BTreeMap::new();
    for (at, node) in fields.take_array("items")?.enumerate() {
        let mut item = Fields::from_object(node, format!("items[{at}]"))?;
        let key = item.require_key()?;
        if !key.starts_with(prefix) || key.starts_with(HIDDEN_PREFIX) {
            return Err(item.invalid_field_error("key", "under the prefix, and outside _tenure/"));
        }
        let mut take_flag = |name| item.take_bool(name).map(Option::unwrap_or_default);
        let (is_secret, has_lease, is_promoted) = (take_flag("secret")?, take_flag("expires")?, take_flag("promoted")?);
        let value = item.take_value()?;
        if value.is_none() && !is_secret && !has_lease {
            return Err(item.invalid_field_error("value", "given"));
        }
        let content_type = parse_content_type(&mut item, value.as_ref().is_some_and(|value| value.is_json))?;
        let value = value.map(|value| value.value);
        if items.insert(key, ApplyItem { value, content_type, has_lease, is_secret, is_promoted }).is_some() {
            return Err(item.invalid_field_error("key", "unique: an earlier item has the same key"));
        }
        item.reject_unknown_fields()?;
    }
    Ok(items)
}
