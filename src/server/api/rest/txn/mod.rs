//! `POST /v1/txn`: decodes a transaction from JSON and encodes its results.

use super::codec::fence::{is_valid_fencing_token, validate_claim_name};
use super::codec::fields::{Fields, RequestValue, is_null, parse_json_body};
use super::codec::idempotency;
use super::codec::media::{EXPECTED_MEDIA_TYPE, is_media_type};
use super::codec::query::{AllowedParams, parse_integer, unknown_name_error};
use super::codec::response::{self, ValueDisplay};
use super::kv::unexpected_reply_error;
use super::ttl::{LeaseIdGenerator, format_lease_expiry, lease_choice_from_fields, parse_lease_id};
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, WRITE};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::{Items, Members, Node, Value, Writer};
use crate::receive;
use bytes::Bytes;
use hyper::StatusCode;
use tenure_model::limits::{LIST_PAGE_BYTES_MAX, LIST_PAGE_DEFAULT, LIST_PAGE_MAX};
use tenure_model::log::{Op, OpReply, Reply, Txn, TxnReply};
use tenure_model::{
    ClaimKind, ClaimName, Compare, CompareOp, CompareTarget, Fence, KeyRange, KeyValue, LeaseChoice, LeaseId, PutOp,
    RangeOp, RangeSort, Revision, SortOrder,
};

const PARAMS: AllowedParams = AllowedParams { allowed: &[&["strict"], WRITE, NAMESPACE, ALWAYS] };
const OPERATIONS: [&str; 5] = ["put", "delete", "get", "list", "add"];

pub(crate) async fn post(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PARAMS)?;
    call.require_content_type(&["application/json"])?;
    let strict = query.get_flag("strict")?;
    let context = call.build_context(&query)?;
    let body = receive::read_whole_body(call).await?;
    let mut request =
        parse_txn_request(&body, call.service.settings().txn_ops_max(), &|| call.service.lease().new_id())?;
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    for (branch, shapes) in [(&mut request.txn.success, &request.success), (&mut request.txn.failure, &request.failure)]
    {
        let secret_keys = list_secret_keys(branch, shapes);
        if !secret_keys.is_empty() {
            Box::pin(call.service.rules().append_marks(&context, branch, &secret_keys)).await?;
        }
    }
    let answer = call.service.kv().run_txn(&context, request.txn, idempotency).await?;
    let (reply, outcome_only) = match answer.body {
        Reply::Txn(reply) => (reply, false),
        Reply::Outcome { succeeded, revision } => {
            (TxnReply { succeeded, failed_if: Vec::new(), revision, results: Vec::new() }, true)
        }
        _ => return Err(unexpected_reply_error("another command's reply")),
    };
    let shapes = if reply.succeeded { &request.success } else { &request.failure };
    let refused = strict && !reply.succeeded;
    let mut members = call.begin_txn_response(&reply, !refused && shapes.iter().all(ResultShape::is_read))?;
    members.write_bool("succeeded", reply.succeeded);
    let times = LeaseTimeLookup {
        ttl_ms: &|lease| call.service.lease().ttl_ms(lease),
        expires_at: &|lease| format_lease_expiry(call, lease),
    };
    encode_txn_reply(
        &mut members,
        &reply,
        shapes,
        ResponseOptions { include_revision: !refused, outcome_only, times },
    )?;
    if refused {
        let failed: Vec<String> = reply.failed_if.iter().map(u32::to_string).collect();
        let detail = format!("these comparisons failed: {}", failed.join(", "));
        let problem = Problem::new(Code::TxnNotSucceeded, detail).with_fields(&members);
        return Err(call.charge_problem_to_budget(problem).with_header(answer.header));
    }
    // The reply may be large, and only two copies of it were allowed for.
    drop(reply);
    let mut json = Writer::with_capacity(members.len() + 64);
    json.begin_object();
    json.append_fields(&members);
    json.end_object();
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

fn list_secret_keys(branch: &[Op], shapes: &[ResultShape]) -> Vec<Bytes> {
    let secret = branch.iter().zip(shapes).filter(|(_, shape)| **shape == ResultShape::Put { is_secret: true });
    secret.filter_map(|(op, _)| if let Op::Put(put) = op { Some(put.key.clone()) } else { None }).collect()
}

/// A transaction, with the format of each branch's results.
#[derive(Debug)]
struct TxnRequest {
    txn: Txn,
    success: Vec<ResultShape>,
    failure: Vec<ResultShape>,
}

/// The part of an operation that is needed to encode its result.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ResultShape {
    Put { is_secret: bool },
    Delete { prev: bool },
    Get,
    List { values: ValueDisplay, count_only: bool },
    Add,
}

impl ResultShape {
    fn is_read(&self) -> bool {
        matches!(self, Self::Get | Self::List { .. })
    }
}

fn parse_txn_request(body: &[u8], ops_max: usize, new_id: LeaseIdGenerator<'_>) -> Result<TxnRequest, Problem> {
    let mut fields = Fields::from_object(parse_json_body(body)?, "")?;
    let compares = fields.take_array("if")?;
    let success = fields.take_array("then")?;
    let failure = fields.take_array("else")?;
    fields.reject_unknown_fields()?;
    let compares = parse_entries(compares, "if", ops_max, parse_compare)?;
    let success = parse_entries(success, "then", ops_max, |fields| parse_operation(fields, new_id))?;
    let failure = parse_entries(failure, "else", ops_max, |fields| parse_operation(fields, new_id))?;
    let (mut success, success_shapes): (Vec<_>, Vec<_>) = success.into_iter().unzip();
    let (mut failure, failure_shapes): (Vec<_>, Vec<_>) = failure.into_iter().unzip();
    divide_page_byte_limit(&mut success, &success_shapes);
    divide_page_byte_limit(&mut failure, &failure_shapes);
    Ok(TxnRequest {
        txn: Txn { compares, success, failure, reply_limit: None },
        success: success_shapes,
        failure: failure_shapes,
    })
}

/// Divides one page's byte limit among the listings of a branch.
fn divide_page_byte_limit(branch: &mut [Op], shapes: &[ResultShape]) {
    let listings = shapes.iter().filter(|shape| matches!(shape, ResultShape::List { .. })).count();
    let share = u64::try_from(LIST_PAGE_BYTES_MAX / listings.max(1)).unwrap_or(u64::MAX);
    for op in branch {
        if let Op::Range(range) = op {
            range.bytes_max = share;
        }
    }
}

/// Parses the objects of the list `if`, `then` or `else`, which may have up to `ops_max` of them.
fn parse_entries<'a, T>(
    mut items: Items<'a>,
    list: &str,
    ops_max: usize,
    read: impl Fn(Fields<'a>) -> Result<T, Problem>,
) -> Result<Vec<T>, Problem> {
    let read_entry = |(at, node)| read(Fields::from_object(node, format!("{list}[{at}]"))?);
    let entries = items.by_ref().take(ops_max).enumerate().map(read_entry).collect::<Result<Vec<_>, _>>()?;
    let count = entries.len() + items.count();
    if count > ops_max {
        return Err(Problem::invalid_body(format!(
            "`{list}` has {count} entries, the limit is {ops_max} (`max-txn-ops`)"
        )));
    }
    Ok(entries)
}

/// Reads `prefix`, or `start` and `end`. Each can also be given as `…_base64`.
fn parse_key_range(fields: &mut Fields<'_>) -> Result<Option<KeyRange>, Problem> {
    let prefix = fields.take_bytes("prefix", "prefix_base64")?;
    let start = fields.take_bytes("start", "start_base64")?;
    let end = fields.take_bytes("end", "end_base64")?;
    match (prefix, start, end) {
        (None, None, None) => Ok(None),
        (Some(prefix), None, None) => Ok(Some(KeyRange::prefix(prefix))),
        (None, Some(start), Some(end)) if !end.is_empty() => Ok(Some(KeyRange { start, end: Some(end) })),
        _ => Err(fields.invalid_field_error("prefix", "given as either `prefix`, or both `start` and `end`")),
    }
}

fn parse_key_or_range(fields: &mut Fields<'_>) -> Result<KeyRange, Problem> {
    match (fields.take_key_of_any_length()?, parse_key_range(fields)?) {
        (Some(key), None) => Ok(KeyRange::key(key)),
        (None, Some(range)) => Ok(range),
        (None, None) => Err(fields.invalid_field_error("key", "given: specify `key`, `prefix`, or `start` and `end`")),
        (Some(_), Some(_)) => Err(fields.invalid_field_error("key", "allowed together with a range")),
    }
}

fn parse_compare(mut fields: Fields<'_>) -> Result<Compare, Problem> {
    fields.drop_nulls();
    if let Some(fence) = parse_fence_compare(&mut fields)? {
        fields.reject_unknown_fields()?;
        return Ok(Compare::from_fence(fence));
    }
    let range = parse_key_or_range(&mut fields)?;
    let targets = ["exists", "value", "value_base64", "revision", "create_revision", "version", "lease"];
    let mut found = None;
    for target in targets {
        if let Some(node) = fields.take(target) {
            if found.is_some() {
                return Err(fields.invalid_field_error(target, "allowed here: each entry of `if` compares one thing"));
            }
            found = Some((target, node));
        }
    }
    let (target, node) = found
        .ok_or_else(|| fields.invalid_field_error("exists", "given, and neither is any other field to compare"))?;
    let (op, target) = parse_condition(&fields, target, node)?;
    fields.reject_unknown_fields()?;
    Ok(Compare { range, op, target })
}

/// Reads a fence: `{"lock": name, "token": n}`, or the same with `semaphore` or `election`.
fn parse_fence_compare(fields: &mut Fields<'_>) -> Result<Option<Fence>, Problem> {
    let kinds = [("lock", ClaimKind::Lock), ("semaphore", ClaimKind::Semaphore), ("election", ClaimKind::Election)];
    for (member, kind) in kinds {
        if let Some(name) = fields.take_string(member)? {
            let name = validate_claim_name(&fields.field_path(member), name.into_owned())?;
            let token = fields.take_int("token")?.filter(|token| is_valid_fencing_token(*token));
            let token =
                token.ok_or_else(|| fields.invalid_field_error("token", "given, or is not a valid fencing token"))?;
            return Ok(Some(Fence { of: ClaimName::new(kind, name), token }));
        }
    }
    Ok(None)
}

fn parse_condition(
    fields: &Fields<'_>,
    target: &'static str,
    node: Node<'_>,
) -> Result<(CompareOp, CompareTarget), Problem> {
    if target == "exists" {
        return match node.value {
            Value::Bool(true) => Ok((CompareOp::Greater, CompareTarget::Version(0))),
            Value::Bool(false) => Ok((CompareOp::Equal, CompareTarget::Version(0))),
            _ => Err(fields.invalid_field_error(target, "a boolean")),
        };
    }
    let (op, operand) = match node.value {
        Value::Object(members) => parse_compare_operator(fields, target, members)?,
        scalar => (CompareOp::Equal, scalar),
    };
    let target = match (target, operand) {
        ("value", Value::String(text)) => CompareTarget::Value(Bytes::copy_from_slice(text.as_bytes())),
        ("value_base64", Value::String(text)) => {
            let bytes =
                super::codec::keys::from_base64(&text).ok_or_else(|| fields.invalid_field_error(target, "base64"))?;
            CompareTarget::Value(bytes.into())
        }
        ("value" | "value_base64", _) => {
            return Err(fields.invalid_field_error(target, "a string, or an object with one comparison"));
        }
        ("lease", Value::String(text)) => {
            CompareTarget::Lease(if text == "0" { 0 } else { parse_lease_id(target, &text)? })
        }
        ("lease", _) => return Err(fields.invalid_field_error(target, "a lease ID as a string, or `\"0\"` for none")),
        (_, operand) => parse_numeric_target(fields, target, &operand)?,
    };
    Ok((op, target))
}

fn parse_numeric_target(
    fields: &Fields<'_>,
    target: &'static str,
    operand: &Value<'_>,
) -> Result<CompareTarget, Problem> {
    let Value::Number(text) = operand else {
        return Err(fields.invalid_field_error(target, "an integer, or an object with one comparison"));
    };
    let value = parse_integer(text).ok_or_else(|| fields.invalid_field_error(target, "a 64-bit integer"))?;
    Ok(match target {
        "revision" => CompareTarget::ModRevision(value),
        "create_revision" => CompareTarget::CreateRevision(value),
        _ => CompareTarget::Version(value),
    })
}

fn parse_compare_operator<'a>(
    fields: &Fields<'_>,
    target: &'static str,
    members: Members<'a>,
) -> Result<(CompareOp, Value<'a>), Problem> {
    const OPS: [(&str, CompareOp); 6] = [
        ("eq", CompareOp::Equal),
        ("ne", CompareOp::NotEqual),
        ("lt", CompareOp::Less),
        ("lte", CompareOp::LessOrEqual),
        ("gt", CompareOp::Greater),
        ("gte", CompareOp::GreaterOrEqual),
    ];
    let mut members = members.filter(|(_, node)| !is_null(node));
    let (Some((name, node)), None) = (members.next(), members.next()) else {
        return Err(fields.invalid_field_error(target, "an object with exactly one of eq, ne, lt, lte, gt, gte"));
    };
    match OPS.iter().find(|(op, _)| *op == name) {
        Some((_, op)) => Ok((*op, node.value)),
        None => Err(unknown_name_error(&name, OPS.iter().map(|(op, _)| *op))
            .with_string_field("place", &fields.field_path(target))),
    }
}

fn parse_operation(mut fields: Fields<'_>, new_id: LeaseIdGenerator<'_>) -> Result<(Op, ResultShape), Problem> {
    fields.drop_nulls();
    let names: Vec<String> = fields.names().map(str::to_owned).collect();
    let [name] = &names[..] else {
        return Err(Problem::invalid_body(format!(
            "`{}` must contain exactly one operation: {}",
            fields.field_path("").trim_end_matches('.'),
            OPERATIONS.join(", ")
        )));
    };
    if name == "txn" {
        return Err(Problem::invalid_body("transactions cannot be nested"));
    }
    let Some(known) = OPERATIONS.into_iter().find(|known| known == name) else {
        return Err(unknown_name_error(name, OPERATIONS.into_iter()));
    };
    let place = fields.field_path(known);
    let node = fields.take(known).ok_or_else(|| Problem::invalid_body("an operation is missing"))?;
    let mut inner = Fields::from_object(node, place)?;
    let read = match known {
        "put" => parse_put(&mut inner, new_id)?,
        "delete" => parse_delete(&mut inner)?,
        "get" => (
            Op::Range(RangeOp::at_latest_revision(KeyRange::key(inner.require_key_of_any_length()?))),
            ResultShape::Get,
        ),
        "list" => parse_list(&mut inner)?,
        _ => parse_counter_add(&mut inner, new_id)?,
    };
    inner.reject_unknown_fields()?;
    Ok(read)
}

/// Returns the declared `content_type`. For `value_json` it defaults to `application/json`.
pub(super) fn parse_content_type(fields: &mut Fields<'_>, is_json: bool) -> Result<Option<String>, Problem> {
    let declared = fields.take_string("content_type")?;
    match declared {
        None => Ok(is_json.then(|| "application/json".to_owned())),
        Some(declared) if is_media_type(&declared) => Ok(Some(declared.into_owned())),
        Some(_) => Err(fields.invalid_field_error("content_type", EXPECTED_MEDIA_TYPE)),
    }
}

fn parse_put(fields: &mut Fields<'_>, new_id: LeaseIdGenerator<'_>) -> Result<(Op, ResultShape), Problem> {
    let key = fields.require_key()?;
    let lease = lease_choice_from_fields(new_id, fields, LeaseChoice::Detach)?;
    let value = fields.take_value()?;
    let RequestValue { value, is_json } = value
        .ok_or_else(|| fields.invalid_field_error("value", "given: specify `value`, `value_base64` or `value_json`"))?;
    let content_type = parse_content_type(fields, is_json)?;
    let prev_kv = fields.take_bool("prev")?.unwrap_or(false);
    let op = PutOp { key, value, content_type, lease, prev_kv, ignore_value: false };
    Ok((Op::Put(op), ResultShape::Put { is_secret: fields.take_bool("secret")?.unwrap_or(false) }))
}

fn parse_delete(fields: &mut Fields<'_>) -> Result<(Op, ResultShape), Problem> {
    let range = parse_key_or_range(fields)?;
    if range.start.is_empty() && range.end.is_none() {
        return Err(Problem::new(Code::RangeRequired, format!("`{}` is empty", fields.field_path("prefix"))));
    }
    let prev = fields.take_bool("prev")?.unwrap_or(false);
    Ok((Op::Delete { range, prev_kv: prev }, ResultShape::Delete { prev }))
}

fn parse_list(fields: &mut Fields<'_>) -> Result<(Op, ResultShape), Problem> {
    let range = parse_key_range(fields)?.unwrap_or_else(KeyRange::all);
    let limit = match fields.take_int("limit")? {
        None => LIST_PAGE_DEFAULT,
        Some(limit) => {
            let limit = u64::try_from(limit).ok().filter(|limit| *limit > 0);
            limit.ok_or_else(|| fields.invalid_field_error("limit", "at least 1"))?.min(LIST_PAGE_MAX)
        }
    };
    let keys_only = fields.take_bool("keys_only")?.unwrap_or(false);
    let count_only = fields.take_bool("count_only")?.unwrap_or(false);
    let order = match fields.take_string("order")?.as_deref() {
        None | Some("asc") => SortOrder::Ascending,
        Some("desc") => SortOrder::Descending,
        Some(_) => return Err(fields.invalid_field_error("order", "`asc` or `desc`")),
    };
    let sort = match fields.take_string("sort")?.as_deref() {
        None | Some("key") => RangeSort::Key,
        Some("create") => RangeSort::Create,
        Some("mod") => RangeSort::Mod,
        Some("version") => RangeSort::Version,
        Some(_) => return Err(fields.invalid_field_error("sort", "`key`, `create`, `mod` or `version`")),
    };
    let op = RangeOp { limit, keys_only, count_only, order, sort, ..RangeOp::at_latest_revision(range) };
    Ok((Op::Range(op), ResultShape::List { values: ValueDisplay::from_keys_only(keys_only), count_only }))
}

fn parse_counter_add(fields: &mut Fields<'_>, new_id: LeaseIdGenerator<'_>) -> Result<(Op, ResultShape), Problem> {
    let key = fields.require_key()?;
    let lease = lease_choice_from_fields(new_id, fields, LeaseChoice::Keep)?;
    let by = fields.take_int("by")?.unwrap_or(1);
    let initial = fields.take_int("initial")?.unwrap_or(0);
    let (min, max) = (fields.take_int("min")?, fields.take_int("max")?);
    if min.zip(max).is_some_and(|(min, max)| min > max) {
        return Err(fields.invalid_field_error("min", "at most `max`"));
    }
    let clamp = match fields.take_string("on_limit")?.as_deref() {
        None | Some("fail") => false,
        Some("clamp") => true,
        Some(_) => return Err(fields.invalid_field_error("on_limit", "`fail` or `clamp`")),
    };
    Ok((Op::Add { key, by, initial, min, max, clamp, lease }, ResultShape::Add))
}

/// Looks up this member's current TTL and expiry time for the leases in results.
#[derive(Clone, Copy)]
struct LeaseTimeLookup<'a> {
    ttl_ms: &'a dyn Fn(LeaseId) -> Option<u64>,
    expires_at: &'a dyn Fn(LeaseId) -> Option<String>,
}

/// Selects the fields of a response.
#[derive(Clone, Copy)]
struct ResponseOptions<'a> {
    /// Whether to write `revision`. A problem document already has one.
    include_revision: bool,
    /// The results were too large to be kept for this replay.
    outcome_only: bool,
    times: LeaseTimeLookup<'a>,
}

/// Writes the fields that follow `succeeded`.
fn encode_txn_reply(
    json: &mut Writer,
    reply: &TxnReply,
    shapes: &[ResultShape],
    extent: ResponseOptions<'_>,
) -> Result<(), Problem> {
    if !reply.succeeded {
        json.write_field_name("failed_if");
        json.begin_array();
        reply.failed_if.iter().for_each(|at| json.write_raw_item(at.to_string().as_bytes()));
        json.end_array();
    }
    if extent.include_revision {
        json.write_i64("revision", reply.revision);
    }
    json.write_field_name("results");
    json.begin_array();
    // The results of new marks follow those that the caller has asked for.
    if !extent.outcome_only && reply.results.len() < shapes.len() {
        return Err(unexpected_reply_error("another number of results"));
    }
    for (result, shape) in reply.results.iter().zip(shapes) {
        json.begin_object();
        encode_op_result(json, result, shape, reply.revision, extent.times)?;
        json.end_object();
    }
    json.end_array();
    if extent.outcome_only {
        json.write_bool("outcome_only", true);
    }
    Ok(())
}

fn encode_op_result(
    json: &mut Writer,
    result: &OpReply,
    shape: &ResultShape,
    revision: Revision,
    times: LeaseTimeLookup<'_>,
) -> Result<(), Problem> {
    let entry = |json: &mut Writer, kv: &KeyValue, values| {
        response::write_entry_with_ttl(json, kv, values, (times.ttl_ms)(kv.lease))
    };
    match (shape, result) {
        (ResultShape::Put { .. }, OpReply::Put { key, version, created, lease, prev }) => {
            json.write_field_name("put");
            let (version, created, lease, previous) = (*version, *created, *lease, prev.as_ref());
            let expires_at = (times.expires_at)(lease);
            let expires_at = expires_at.as_deref();
            response::write_put_result(
                json,
                &response::PutResult { key, revision, version, created, lease, expires_at, previous },
            );
        }
        (ResultShape::Delete { prev: wanted }, OpReply::Delete { deleted, prev }) => {
            json.write_field_name("delete");
            response::write_delete_result(json, *deleted, revision, wanted.then_some(prev));
        }
        (ResultShape::Get, OpReply::Range(range)) => match range.kvs.first() {
            None => json.write_raw_json("get", b"null"),
            Some(kv) => {
                json.write_field_name("get");
                entry(json, kv, ValueDisplay::Shown);
            }
        },
        (ResultShape::List { values, count_only }, OpReply::Range(range)) => {
            json.write_field_name("list");
            json.begin_object();
            json.write_i64("revision", revision);
            if !count_only {
                json.write_field_name("items");
                json.begin_array();
                range.kvs.iter().for_each(|kv| entry(json, kv, *values));
                json.end_array();
            }
            json.write_u64("count", range.count);
            json.write_bool("more", range.more);
            json.end_object();
        }
        (ResultShape::Add, OpReply::Add { key, value, previous, clamped, .. }) => {
            json.write_field_name("add");
            let (value, previous, clamped) = (*value, *previous, *clamped);
            response::write_counter_result(json, &response::CounterResult { key, value, previous, revision, clamped });
        }
        _ => return Err(unexpected_reply_error("another operation's reply")),
    }
    Ok(())
}

#[cfg(test)]
mod tests;
