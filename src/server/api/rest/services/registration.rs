//! Registers an instance, renews and deregisters it, and starts and ends its maintenance.
//!
//! Invariants: a registration replaces only one that has the same address and a TTL of its own. Repeating it makes no
//! revision. A condition is about the key that the path stands for: the instance's, or that of its maintenance.
//! This module must not know how services are listed.

use super::instance::Instance;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, WRITE};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::{Value, Writer};
use crate::receive;
use crate::rest::codec::conditions::{Conditions, strong_etag};
use crate::rest::codec::fields::{Fields, strip_byte_order_mark};
use crate::rest::codec::query::{AllowedParams, Query};
use crate::rest::codec::secrets::SecretPolicy;
use crate::rest::codec::{idempotency, keys, response};
use crate::rest::kv::unexpected_reply_error;
use crate::rest::ttl::validate_and_round_ttl;
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::ETAG;
use tenure_dial::internal::service_names::{
    Address, INSTANCE_BYTES_MAX, InstanceName, RESOLVER_FIELD, check_instance_size, is_plain_word,
};
use tenure_model::limits::MESSAGE_BYTES_MAX;
use tenure_model::log::{Op, OpReply, Reply, Txn, TxnReply};
use tenure_model::{
    Compare, CompareOp, CompareTarget, Failure, KeyRange, KeyValue, LeaseChoice, PutOp, RangeOp, Revision,
};
use tenure_service::{Answer, Context, Header, Priority, ReadOptions, Sender};

const REGISTER: AllowedParams = AllowedParams { allowed: &[&["ttl"], WRITE, NAMESPACE, ALWAYS] };
const CHANGE: AllowedParams = AllowedParams { allowed: &[WRITE, NAMESPACE, ALWAYS] };
const BODY_HINT: &str = r#"send 10.0.0.7:8080, or {"address":"10.0.0.7:8080","meta":{"tags":"blue"}}"#;
/// How often a registration starts over if another request has changed its key meanwhile.
const ATTEMPTS: usize = 5;

fn parse_instance_name(call: &Call) -> Result<InstanceName, Problem> {
    let instance = call.raw_path_tail().split('/').nth(1).unwrap_or_default();
    let instance = keys::decode_name(instance, call.parts.uri.query(), "instance")?;
    let name = format!("{}/{instance}", call.decode_name("name")?);
    name.parse().map_err(|why: String| Problem::invalid_parameter("name", why))
}

async fn read_entry(call: &Call, context: &Context, name: &InstanceName) -> Result<Answer<Option<KeyValue>>, Problem> {
    // The value is never returned, so this is not audited as the read of a secret.
    SecretPolicy::from_request(call)?.take_over_audit();
    let read = RangeOp::at_latest_revision(KeyRange::key(name.store_key()));
    let Answer { header, body, replayed } = call.service.kv().range(context, ReadOptions::default(), read).await?;
    Ok(Answer { header, body: body.kvs.into_iter().next(), replayed })
}

/// What a request asks to register.
struct Registration {
    name: InstanceName,
    address: Address,
    ttl_ms: u64,
    /// The fields `node` and `meta`, if it has them.
    other_fields: Writer,
}

impl Registration {
    fn parse(name: InstanceName, query: &Query, body: &[u8]) -> Result<Self, Problem> {
        let ttl = query.get_duration("ttl")?.ok_or_else(|| {
            Problem::invalid_parameter("ttl", "`ttl` is missing")
                .with_hint("add ?ttl=15s, and repeat the request every 5 s to stay registered")
        })?;
        let (body, mut other_fields) = (strip_byte_order_mark(body).trim_ascii(), Writer::default());
        let address = match body.starts_with(b"{") {
            true => Self::parse_fields(body, &mut other_fields)?,
            false => String::from_utf8_lossy(body).into_owned(),
        };
        let address =
            address.parse().map_err(|why| Problem::invalid_body(format!("`address`: {why}")).with_hint(BODY_HINT))?;
        let registration = Self { name, address, ttl_ms: validate_and_round_ttl("ttl", ttl)?, other_fields };
        check_instance_size(registration.encode_value(true).len()).map_err(|why| {
            Problem::new(Code::TooLarge, why).with_u64_field("limit_bytes", INSTANCE_BYTES_MAX as u64)
        })?;
        Ok(registration)
    }

    /// Returns the address.
    fn parse_fields(body: &[u8], other_fields: &mut Writer) -> Result<String, Problem> {
        let mut fields = Fields::from_optional_body(body)?;
        let address = fields.take_string("address")?;
        match fields.take("meta") {
            Some(meta) if matches!(meta.value, Value::Object(_)) => other_fields.write_raw_json("meta", meta.raw),
            Some(_) => return Err(fields.invalid_field_error("meta", "an object")),
            None => {}
        }
        match fields.take_string("node")? {
            Some(node) if is_plain_word(&node) => other_fields.write_string("node", &node),
            Some(_) => return Err(fields.invalid_field_error("node", "a host name")),
            None => {}
        }
        fields.reject_unknown_fields().map_err(|problem| problem.with_hint(BODY_HINT))?;
        Ok(address.ok_or_else(|| Problem::invalid_body("`address` is missing"))?.into_owned())
    }

    fn encode_value(&self, has_resolver_field: bool) -> Bytes {
        let mut json = Writer::with_capacity(128 + self.other_fields.len());
        json.begin_object();
        if has_resolver_field {
            json.write_string(RESOLVER_FIELD, &format!("{}:{}", self.address.host, self.address.port));
        }
        json.write_string("address", self.address.as_str());
        if self.other_fields.len() > 0 {
            json.append_fields(&self.other_fields);
        }
        json.end_object();
        json.into_bytes().into()
    }

    fn reject_if_taken(&self, call: &Call, entry: &KeyValue) -> Result<(), Problem> {
        let address = Instance::from_entry(&entry.key, &entry.value).and_then(|instance| instance.address);
        let how = match entry.lease {
            _ if address.as_ref() != Some(&self.address) => "with another address",
            0 => "without a TTL",
            lease if call.service.lease().is_shared(lease) => "by a program that holds a lease for it",
            _ => return Ok(()),
        };
        Err(Problem::new(Code::NameTaken, format!("{} is already registered {how}", self.name)))
    }

    /// Returns `None` if the key has changed since it was read.
    async fn renew_or_write(
        &self,
        call: &Call,
        context: &Context,
        conditions: &Conditions,
    ) -> Result<Option<Stored>, Problem> {
        let Answer { header, body, .. } = read_entry(call, context, &self.name).await?;
        let current = body.as_ref();
        let failed = conditions.list_failed(current);
        if !failed.is_empty() {
            return Err(condition_error(conditions, &self.name.to_string(), current, &failed).with_header(header));
        }
        current.map_or(Ok(()), |entry| self.reject_if_taken(call, entry)).map_err(|taken| taken.with_header(header))?;
        // A schema may refuse the resolver's field. An instance that is stored without it stays so.
        let short_value = self.encode_value(false);
        let is_short = current.is_some_and(|entry| entry.value == short_value);
        let put = PutOp {
            key: self.name.store_key().into(),
            value: self.encode_value(!is_short),
            content_type: Some("application/json".to_owned()),
            lease: LeaseChoice::Implicit { id: call.service.lease().new_id(), ttl_ms: self.ttl_ms },
            prev_kv: false,
            ignore_value: false,
        };
        if current.is_some()
            && let Some(Answer { header, body, .. }) = call.service.lease().renew_if_unchanged(context, &put).await?
        {
            let stored = Stored { header, revision: body.mod_revision, is_new: false };
            return Ok(conditions.list_failed(Some(&body)).is_empty().then_some(stored));
        }
        // The request was counted as a renewal, but turns out to be a write.
        let counted = call.service.namespace_table().count_request(|| Sender::from(&call.caller), Some(Priority::Bulk));
        counted.map_err(Failure::from)?;
        let seen = current.map_or(0, |entry| entry.mod_revision);
        match put_if_unchanged(call, context, put.clone(), seen).await {
            Err(problem) if problem.code() == Code::SchemaViolation && !is_short => {
                put_if_unchanged(call, context, PutOp { value: short_value, ..put }, seen).await
            }
            written => written,
        }
    }
}

fn condition_error(conditions: &Conditions, subject: &str, current: Option<&KeyValue>, failed: &[u32]) -> Problem {
    Problem::new(Code::PreconditionFailed, conditions.describe_failure(subject.as_bytes(), current, failed))
}

struct Stored {
    header: Header,
    revision: Revision,
    is_new: bool,
}

async fn put_if_unchanged(
    call: &Call,
    context: &Context,
    put: PutOp,
    seen: Revision,
) -> Result<Option<Stored>, Problem> {
    let range = KeyRange::key(put.key.clone());
    let compare = Compare { range, op: CompareOp::Equal, target: CompareTarget::ModRevision(seen) };
    let txn = Txn { compares: vec![compare], success: vec![Op::Put(put)], failure: Vec::new(), reply_limit: None };
    let Answer { header, body, .. } = call.service.kv().run_txn(context, txn, None).await?;
    let Reply::Txn(TxnReply { succeeded, revision, .. }) = body else {
        return Err(unexpected_reply_error("another command's reply"));
    };
    Ok(succeeded.then_some(Stored { header, revision, is_new: seen == 0 }))
}

pub(crate) async fn register(call: &mut Call) -> Outcome {
    let query = call.parse_query(&REGISTER)?;
    let (name, context) = (parse_instance_name(call)?, call.build_context(&query)?);
    let conditions = Conditions::from_write_request(call, None, &name.store_key().into())?;
    let body = receive::read_whole_body(call).await?;
    let registration = Registration::parse(name, &query, &body)?;
    idempotency::reject_if_present(call)?;

    for _ in 0..ATTEMPTS {
        if let Some(stored) = registration.renew_or_write(call, &context, &conditions).await? {
            return respond_with_registration(call, &registration, stored);
        }
    }
    Err(Problem::new(Code::NameTaken, format!("other requests keep changing {}", registration.name)))
}

fn respond_with_registration(call: &mut Call, registration: &Registration, stored: Stored) -> Outcome {
    let mut json = Writer::with_capacity(128);
    json.begin_object();
    json.write_string("name", &registration.name.service);
    json.write_string("instance", &registration.name.instance);
    json.write_i64("revision", stored.revision);
    json.write_bool("created", stored.is_new);
    json.write_u64("ttl_ms", registration.ttl_ms);
    json.end_object();
    let status = if stored.is_new { StatusCode::CREATED } else { StatusCode::OK };
    let mut reply = call.json_response(status, Some(stored.header), json)?;
    reply.response.headers_mut().insert(ETAG, strong_etag(stored.revision));
    Ok(reply)
}

pub(crate) async fn deregister(call: &mut Call) -> Outcome {
    let query = call.parse_query(&CHANGE)?;
    let name = parse_instance_name(call)?;
    let (context, lease) = (call.build_context(&query)?, call.service.lease().new_id());
    let record = call.service.past().plan_deletion_record(&context, &name, lease).await?;
    let deleted = delete_and_put(call, &query, Subject::instance(&name), name.store_key(), record).await;
    deleted.map_err(|problem| match problem.code() {
        Code::StorageFull => problem.with_hint(format!(
            "{name} has lost contact, and its deletion cannot be recorded; `tenure maintenance {name}` takes it out anyway"
        )),
        _ => problem,
    })
}

pub(crate) async fn start_maintenance(call: &mut Call) -> Outcome {
    let query = call.parse_query(&CHANGE)?;
    let name = parse_instance_name(call)?;
    let body = receive::read_whole_body(call).await?;
    let reason = str::from_utf8(&body).ok().map(str::trim).filter(|reason| reason.len() <= MESSAGE_BYTES_MAX);
    let reason = reason.ok_or_else(|| {
        Problem::invalid_body(format!("the reason must be text of at most {MESSAGE_BYTES_MAX} bytes"))
    })?;
    let context = call.build_context(&query)?;
    if read_entry(call, &context, &name).await?.body.is_some_and(|entry| entry.lease == 0) {
        let problem = format!(
            "{name} has no TTL, so nothing would register it again: delete the key {} instead, and put it back later",
            name.store_key()
        );
        return Err(Problem::invalid_parameter("name", problem));
    }
    let put = PutOp {
        key: name.maintenance_key().into(),
        value: reason.to_owned().into(),
        content_type: None,
        lease: LeaseChoice::Detach,
        prev_kv: false,
        ignore_value: false,
    };
    delete_and_put(call, &query, Subject::maintenance(&name), name.store_key(), Some(put)).await
}

pub(crate) async fn end_maintenance(call: &mut Call) -> Outcome {
    let query = call.parse_query(&CHANGE)?;
    let name = parse_instance_name(call)?;
    let ended = delete_and_put(call, &query, Subject::maintenance(&name), name.maintenance_key(), None).await;
    ended.map_err(|problem| match problem.code() {
        Code::SchemaViolation => problem.with_hint(format!(
            "{name} would return with its former value; to prevent that, run `tenure del {}` first",
            name.store_key()
        )),
        // Name the right that roles usually have. It covers the hidden key.
        Code::Forbidden => {
            problem.with_detail(format!("permission denied: you need the right to write {}", name.store_key()))
        }
        _ => problem,
    })
}

/// What the conditions of a request are about.
struct Subject {
    key: Bytes,
    description: String,
}

impl Subject {
    fn instance(name: &InstanceName) -> Self {
        Self { key: name.store_key().into(), description: name.to_string() }
    }

    fn maintenance(name: &InstanceName) -> Self {
        Self { key: name.maintenance_key().into(), description: format!("the maintenance of {name}") }
    }
}

/// Deletes the key in one transaction with `put`, and responds with whether it existed.
async fn delete_and_put(call: &mut Call, query: &Query, subject: Subject, key: String, put: Option<PutOp>) -> Outcome {
    let context = call.build_context(query)?;
    let conditions = Conditions::from_write_request(call, None, &subject.key)?;
    let body = put.as_ref().map_or(&b""[..], |put| &put.value);
    let idempotency = idempotency::from_request(call, query, body, &context.caller)?;
    let delete = Op::Delete { range: KeyRange::key(key), prev_kv: false };
    let read = RangeOp { keys_only: true, ..RangeOp::at_latest_revision(KeyRange::key(subject.key)) };
    let txn = Txn {
        compares: conditions.compares.clone(),
        success: [delete].into_iter().chain(put.map(Op::Put)).collect(),
        failure: if conditions.compares.is_empty() { Vec::new() } else { vec![Op::Range(read)] },
        reply_limit: None,
    };
    let Answer { header, body, replayed } = call.service.kv().run_txn(&context, txn, idempotency).await?;
    let mut json = Writer::with_capacity(64);
    match body {
        Reply::Txn(TxnReply { succeeded: false, results, failed_if, .. }) => {
            let current = if let Some(OpReply::Range(range)) = results.first() { range.kvs.first() } else { None };
            return Err(condition_error(&conditions, &subject.description, current, &failed_if).with_header(header));
        }
        Reply::Outcome { succeeded: false, .. } => {
            return Err(condition_error(&conditions, &subject.description, None, &[]).with_header(header));
        }
        Reply::Txn(TxnReply { revision, results, .. }) => match results.first() {
            Some(OpReply::Delete { deleted, .. }) => response::write_delete_result(&mut json, *deleted, revision, None),
            _ => return Err(unexpected_reply_error("another operation's reply")),
        },
        Reply::Outcome { revision, .. } => response::write_outcome_only_replay(&mut json, None, revision),
        _ => return Err(unexpected_reply_error("another command's reply")),
    }
    idempotency::respond_to_write(call, StatusCode::OK, header, replayed, json)
}
