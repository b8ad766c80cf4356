//! `POST /v1/import`: reads NDJSON entries line by line and writes them in batched transactions.

use super::apply::write_list_if_any;
use super::codec::fields::{Fields, RequestValue, parse_json_body};
use super::codec::idempotency;
use super::codec::query::AllowedParams;
use super::kv::unexpected_reply_error;
use super::ttl::{parse_lease_id, validate_and_round_ttl};
use super::txn::parse_content_type;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, WRITE, reserve_byte_budget};
use crate::errors::problem::Problem;
use crate::errors::status::{Applied, Code};
use crate::json::Writer;
use crate::receive::{BodyReader, too_large_error};
use crate::relay::{ImportProgress, Progress, Reroute};
use bytes::{Buf, Bytes, BytesMut};
use hyper::StatusCode;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_model::key::rules::to_mark_key;
use tenure_model::limits::{KEY_BYTES_MAX, TXN_OPS_MAX};
use tenure_model::log::{Op, OpReply, Reply, Txn, TxnReply};
use tenure_model::{
    Compare, CompareOp, CompareTarget, Failure, KeyRange, LeaseChoice, LeaseId, PutOp, Rejection, Revision,
};
use tenure_service::{Context, Header};

const PARAMS: AllowedParams = AllowedParams { allowed: &[&["on_conflict", "prefix"], WRITE, NAMESPACE, ALWAYS] };
/// The most entries per transaction. It is one less than the operation limit, because `on_conflict=skip` nests
/// transactions, and a nested one gets only what its parent leaves of the limit.
const BATCH_ENTRIES: usize = TXN_OPS_MAX - 1;
/// The most key and value bytes per transaction. A larger entry is sent alone, so that its transaction is no larger
/// than a plain put.
const BATCH_BYTES: usize = 256 << 10;
/// The most bytes that one byte of a value takes when escaped: `\u0000`.
const ESCAPED_BYTES_MAX: usize = 6;
/// The allowance for an entry's other contents: field names, numbers, key and content type.
const ENTRY_OVERHEAD_BYTES: usize = 8 << 10;
/// The initial share of the byte budget, enough for ordinary lines. A longer line reserves more, or is refused as
/// `throttled`.
const INITIAL_BUDGET_BYTES: usize = 2 * BATCH_BYTES;
/// The most masked entries that the response names.
const NAMED_SECRETS_MAX: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OnConflict {
    Overwrite,
    Skip,
    Fail,
}

pub(crate) async fn post(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PARAMS)?;
    call.require_content_type(&[
        "application/x-ndjson",
        "application/ndjson",
        "application/jsonl",
        "application/json",
        "application/octet-stream",
    ])?;
    idempotency::reject_if_present(call)?;
    let choices = [("overwrite", OnConflict::Overwrite), ("skip", OnConflict::Skip), ("fail", OnConflict::Fail)];
    let on_conflict = query.get_choice("on_conflict", &choices)?.unwrap_or(OnConflict::Overwrite);
    let prefix = Bytes::copy_from_slice(query.get_bytes("prefix").unwrap_or_default());
    let context = call.build_context(&query)?;
    let mut reader = BodyReader::new(call)?;
    call.admission = Some(reserve_byte_budget(&call.service, INITIAL_BUDGET_BYTES)?);
    let done =
        if let Some(Progress::Import(done)) = call.continuation().progress { done } else { ImportProgress::default() };
    let mut import = Import {
        on_conflict,
        prefix,
        context,
        done,
        revision: None,
        header: None,
        batch: Batch::default(),
        skipped_secrets: Vec::new(),
        reserved_bytes: INITIAL_BUDGET_BYTES,
    };
    if let Err(problem) = import.run(call, &mut reader).await {
        return Err(add_progress(call, &mut reader, problem, import.done).await);
    }
    let mut json = Writer::with_capacity(96);
    json.begin_object();
    json.write_u64("imported", import.done.imported);
    json.write_u64("skipped", import.done.skipped);
    write_list_if_any(&mut json, "skipped_secrets", import.skipped_secrets.iter().map(|key| &key[..]));
    json.write_i64("revision", import.revision.unwrap_or(call.service.header().revision));
    if call.dry_run.take().is_some() {
        json.write_bool("dry_run", true);
    }
    json.end_object();
    call.json_response(StatusCode::OK, import.header, json)
}

/// Earlier batches stay committed, so the problem reports how far the import got. After a move, it continues there.
async fn add_progress(call: &Call, reader: &mut BodyReader, problem: Problem, done: ImportProgress) -> Problem {
    let mut problem = problem.with_u64_field("imported", done.imported).with_u64_field("skipped", done.skipped);
    if done.imported > 0 && call.dry_run.is_none() {
        problem = problem.with_applied(Applied::Unknown);
    }
    if call.service.can_hand_over() {
        problem = problem.with_progress(Progress::Import(done));
        if call.service.has_moved() && problem.cause().is_some_and(Reroute::may_help_with) {
            return problem.with_repeat();
        }
    }
    reader.discard_remaining(call).await;
    problem
}

#[derive(Clone, Copy, Default)]
struct LinePosition {
    number: u64,
    /// The offset in the body at which the next line begins.
    end: u64,
}

/// The puts of one transaction, each with its line number.
#[derive(Default)]
struct Batch {
    puts: Vec<(u64, PutOp)>,
    keys: BTreeSet<Bytes>,
    /// Each may take one more operation, for its mark.
    secret_keys: Vec<Bytes>,
    /// The lines that are skipped, because their value is masked.
    masked_lines: u64,
    bytes: usize,
    last_line: LinePosition,
}

struct Import {
    on_conflict: OnConflict,
    prefix: Bytes,
    context: Context,
    done: ImportProgress,
    revision: Option<Revision>,
    header: Option<Header>,
    batch: Batch,
    skipped_secrets: Vec<Bytes>,
    /// The bytes currently reserved in the byte budget.
    reserved_bytes: usize,
}

impl Import {
    async fn run(&mut self, call: &mut Call, reader: &mut BodyReader) -> Result<(), Problem> {
        // Allow for the largest value with every byte escaped, as exports of earlier releases write it.
        let line_max = call.state.options.request_bytes_max.saturating_add(ENTRY_OVERHEAD_BYTES);
        let line_max = line_max.saturating_mul(ESCAPED_BYTES_MAX);
        let mut lines = LineSplitter::default();
        let mut at = LinePosition { number: self.done.lines, end: self.done.body_bytes };
        loop {
            while let Some(line) = lines.next_line() {
                at = LinePosition { number: at.number + 1, end: at.end + line.len() as u64 + 1 };
                self.add_line_to_batch(call, reader, at, &line).await?;
            }
            if lines.buffered_len() > line_max {
                return Err(too_large_error("line", None, line_max).with_u64_field("line", at.number + 1));
            }
            // A line is in memory twice, raw and parsed.
            self.grow_reservation(call, 2 * lines.buffered_len() + self.batch.bytes)?;
            match reader.next_chunk(call).await? {
                Some(chunk) => lines.push(&chunk),
                None => break,
            }
        }
        let last = lines.take_remainder();
        let at = LinePosition { number: at.number + 1, end: at.end + last.len() as u64 };
        self.add_line_to_batch(call, reader, at, &last).await?;
        self.flush_batch(call, reader).await
    }

    /// Grows the reservation to hold `bytes`. It at least doubles, so that a long line needs only a few reservations.
    fn grow_reservation(&mut self, call: &mut Call, bytes: usize) -> Result<(), Problem> {
        if bytes > self.reserved_bytes {
            self.reserved_bytes = bytes.max(2 * self.reserved_bytes);
            // Release the old share first. The longest line may need the whole budget, which cannot be reserved while
            // part of it is held.
            call.admission = None;
            call.admission = Some(reserve_byte_budget(&call.service, self.reserved_bytes)?);
        }
        Ok(())
    }

    async fn add_line_to_batch(
        &mut self,
        call: &Call,
        reader: &mut BodyReader,
        at: LinePosition,
        line: &[u8],
    ) -> Result<(), Problem> {
        if line.trim_ascii().is_empty() {
            return Ok(());
        }
        let number = at.number;
        let Entry { mut put, lease, ttl_ms, is_secret, is_masked } =
            parse_entry(line, &self.prefix).map_err(|problem| problem.with_u64_field("line", number))?;
        if is_masked {
            self.skipped_secrets.extend((self.skipped_secrets.len() < NAMED_SECRETS_MAX).then_some(put.key));
            self.batch.masked_lines += 1;
            self.batch.last_line = at;
            return Ok(());
        }
        let service = &call.service;
        put.lease = match (lease, ttl_ms) {
            (Some(lease), _) if service.lease().is_shared(lease) => LeaseChoice::Attach(lease),
            (_, Some(ttl_ms)) => LeaseChoice::Implicit { id: service.lease().new_id(), ttl_ms },
            // Without its lease, an entry that was meant to expire would stay forever.
            (Some(lease), None) => {
                return Err(
                    Problem::from(Failure::from(Rejection::LeaseNotFound(lease))).with_u64_field("line", number)
                );
            }
            (None, None) => LeaseChoice::Detach,
        };
        let max = call.state.options.request_bytes_max;
        if put.value.len() > max {
            return Err(too_large_error("value", Some(put.value.len() as u64), max).with_u64_field("line", number));
        }
        // An export may have any key that fits in a request of etcd's API.
        let key_bytes_max = KEY_BYTES_MAX.max(max - put.value.len());
        if put.key.len() > key_bytes_max {
            let too_long = Rejection::KeyTooLong { bytes: put.key.len() as u64, limit: key_bytes_max as u64 };
            return Err(Problem::from(too_long).with_u64_field("line", number));
        }
        let bytes = put.key.len() + put.value.len();
        let operations = self.batch.puts.len() + self.batch.secret_keys.len() + 1 + usize::from(is_secret);
        let full = operations > BATCH_ENTRIES || self.batch.bytes + bytes > BATCH_BYTES;
        // A transaction can write a key only once, so a repeated key starts a new batch.
        if full || self.batch.keys.contains(&put.key) {
            self.flush_batch(call, reader).await?;
        }
        self.batch.bytes += bytes;
        self.batch.last_line = at;
        self.batch.keys.insert(put.key.clone());
        self.batch.secret_keys.extend(is_secret.then(|| put.key.clone()));
        self.batch.puts.push((number, put));
        Ok(())
    }

    async fn flush_batch(&mut self, call: &Call, reader: &mut BodyReader) -> Result<(), Problem> {
        let batch = std::mem::take(&mut self.batch);
        if batch.puts.is_empty() {
            self.done.skipped += batch.masked_lines;
            return Ok(());
        }
        let (lines, puts): (Vec<u64>, Vec<PutOp>) = batch.puts.into_iter().unzip();
        let keys: Vec<Bytes> = puts.iter().map(|put| put.key.clone()).collect();
        let began = call.state.clock.monotonic();
        let mut txn = build_batch_txn(self.on_conflict, puts);
        call.service.rules().append_marks(&self.context, &mut txn.success, &batch.secret_keys).await?;
        if self.on_conflict == OnConflict::Skip {
            txn.success[lines.len()..].iter_mut().for_each(|mark| skip_mark_with_its_key(mark, &batch.secret_keys));
        }
        let answer = call.service.kv().run_txn(&self.context, txn, None).await;
        let answer = answer.map_err(|failure| add_line_to_maintenance_error(failure.into(), &lines, &keys))?;
        reader.extend_deadline(call.state.clock.monotonic().saturating_sub(began));
        let Reply::Txn(reply) = answer.body else { return Err(unexpected_reply_error("another command's reply")) };
        self.header = Some(answer.header);
        if !reply.succeeded {
            let at = reply.failed_if.first().and_then(|at| usize::try_from(*at).ok()).unwrap_or(0);
            let (line, key) = (lines.get(at).copied().unwrap_or(0), keys.get(at).cloned().unwrap_or_default());
            let detail = format!("{} of line {line} already exists", String::from_utf8_lossy(&key));
            return Err(Problem::new(Code::KeyExists, detail).with_u64_field("line", line).with_store_key(&key));
        }
        let skipped = reply.results.iter().take(lines.len()).filter(|result| was_skipped(result)).count() as u64;
        self.done.skipped += skipped + batch.masked_lines;
        self.done.imported += lines.len() as u64 - skipped;
        (self.done.lines, self.done.body_bytes) = (batch.last_line.number, batch.last_line.end);
        self.revision = Some(reply.revision);
        Ok(())
    }
}

/// Keeps a key that exists, and is therefore skipped, from being marked. A mark that several long keys share stays.
fn skip_mark_with_its_key(mark: &mut Op, secret_keys: &[Bytes]) {
    let Op::Put(put) = &*mark else { return };
    let mut keys = secret_keys.iter().filter(|key| to_mark_key(key) == put.key);
    if let (Some(key), None) = (keys.next(), keys.next()) {
        *mark = write_if_absent(key, put.clone());
    }
}

fn write_if_absent(key: &Bytes, put: PutOp) -> Op {
    Op::Txn(Box::new(Txn {
        compares: vec![key_absent_compare(key)],
        success: vec![Op::Put(put)],
        failure: Vec::new(),
        reply_limit: None,
    }))
}

fn was_skipped(result: &OpReply) -> bool {
    matches!(result, OpReply::Txn(TxnReply { succeeded: false, .. }))
}

/// Adds the number of the line whose key is in maintenance. Clients expect one in every 409 of an import.
fn add_line_to_maintenance_error(problem: Problem, lines: &[u64], keys: &[Bytes]) -> Problem {
    let Some(Failure::Rejected(Rejection::InMaintenance { key: refused })) = problem.cause() else { return problem };
    match keys.iter().position(|key| String::from_utf8_lossy(key) == *refused) {
        Some(at) => problem.with_u64_field("line", lines[at]),
        None => problem,
    }
}

fn build_batch_txn(on_conflict: OnConflict, puts: Vec<PutOp>) -> Txn {
    match on_conflict {
        OnConflict::Overwrite => Txn { success: puts.into_iter().map(Op::Put).collect(), ..Txn::default() },
        OnConflict::Fail => Txn {
            compares: puts.iter().map(|put| key_absent_compare(&put.key)).collect(),
            success: puts.into_iter().map(Op::Put).collect(),
            failure: Vec::new(),
            reply_limit: None,
        },
        OnConflict::Skip => {
            let one = |put: PutOp| write_if_absent(&put.key.clone(), put);
            Txn { success: puts.into_iter().map(one).collect(), ..Txn::default() }
        }
    }
}

fn key_absent_compare(key: &Bytes) -> Compare {
    Compare { range: KeyRange::key(key.clone()), op: CompareOp::Equal, target: CompareTarget::Version(0) }
}

/// A parsed line: the put, and the lease that the exported entry had.
#[derive(Debug)]
struct Entry {
    put: PutOp,
    lease: Option<LeaseId>,
    ttl_ms: Option<u64>,
    is_secret: bool,
    /// The export has no value for this secret, so `put` must not be written.
    is_masked: bool,
}

/// Parses an `Entry` as a listing writes it. Ignores the revisions and the version, which the store assigns again.
fn parse_entry(line: &[u8], prefix: &Bytes) -> Result<Entry, Problem> {
    let mut fields = Fields::from_object(parse_json_body(line)?, "")?;
    // Detect etcdctl's output, which has the same field names as ours in a different order.
    if fields.names().take(2).eq(["key", "create_revision"]) {
        let hint = "copy directly from etcd with `tenure import --from-etcd URL`, or convert the lines with \
                    `jq -c '{key: (.key | @base64d), value: (.value | @base64d)}'`";
        return Err(Problem::invalid_body(format!(
            "this line is etcdctl output, with the key and value in base64: {hint}"
        )));
    }
    let lease = fields.take_string("lease")?.map(|text| parse_lease_id("lease", &text)).transpose()?;
    let ttl_ms = match fields.take_int("ttl_ms")? {
        None => None,
        Some(ms) => Some(validate_and_round_ttl("ttl_ms", Duration::from_millis(u64::try_from(ms).unwrap_or(0)))?),
    };
    let key = fields.require_key_of_any_length()?;
    let key = if prefix.is_empty() { key } else { [&prefix[..], &key[..]].concat().into() };
    let (is_secret, value) = (fields.take_bool("secret")?.unwrap_or(false), fields.take_value()?);
    let is_masked = is_secret && value.is_none();
    let value = value.or_else(|| is_masked.then(|| RequestValue { value: Bytes::new(), is_json: false }));
    let RequestValue { value, is_json } = value.ok_or_else(|| Problem::invalid_body("the entry has no value"))?;
    let content_type = parse_content_type(&mut fields, is_json)?;
    for assigned in ["create_revision", "mod_revision", "version"] {
        fields.take_int(assigned)?;
    }
    fields.reject_unknown_fields()?;
    let put = PutOp { key, value, content_type, lease: LeaseChoice::Detach, prev_kv: false, ignore_value: false };
    Ok(Entry { put, lease, ttl_ms, is_secret, is_masked })
}

/// Splits chunks into lines.
#[derive(Default)]
struct LineSplitter {
    buffer: BytesMut,
    /// How many bytes of `buffer` are known to contain no newline.
    searched: usize,
}

impl LineSplitter {
    fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    fn next_line(&mut self) -> Option<Bytes> {
        match self.buffer[self.searched..].iter().position(|byte| *byte == b'\n') {
            None => {
                self.searched = self.buffer.len();
                None
            }
            Some(at) => {
                let line = self.buffer.split_to(self.searched + at).freeze();
                self.buffer.advance(1);
                self.searched = 0;
                Some(line)
            }
        }
    }

    fn buffered_len(&self) -> usize {
        self.buffer.len()
    }

    fn take_remainder(&mut self) -> Bytes {
        self.searched = 0;
        std::mem::take(&mut self.buffer).freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::codec::response::{ValueDisplay, entry_to_json};
    use tenure_model::KeyValue;

    #[test]
    fn listing_output_can_be_imported() {
        let kv = KeyValue {
            key: Bytes::from_static(b"\xffa"),
            value: Bytes::from_static(b"\0\xff"),
            value_size: 2,
            content_type: Some("image/png".into()),
            create_revision: 3,
            mod_revision: 4,
            version: 2,
            lease: 0,
        };
        let put = parse_entry(&entry_to_json(&kv, ValueDisplay::Shown), &"p/".into()).unwrap().put;
        assert_eq!((&put.key[..], &put.value, put.content_type), (&b"p/\xffa"[..], &kv.value, kv.content_type.clone()));
        let leased = entry_to_json(&KeyValue { lease: 7, ..kv }, ValueDisplay::Shown);
        assert_eq!(parse_entry(&leased, &Bytes::new()).unwrap().lease, Some(7));
    }

    #[test]
    fn entry_without_value_or_with_a_typo_is_rejected() {
        for line in [
            r#"{"key":"a"}"#,
            r#"{"value":"a"}"#,
            r#"{"key":"a","valu":"1"}"#,
            r#"{"key":"a","value":"1","ttl_ms":0}"#,
            r#"{"key":"a","value":"1","ttl_ms":-5}"#,
            r#"{"key":"a","value":"1","lease":"x"}"#,
            "[]",
            "{",
            r#"{"key":"a","value":"1"} x"#,
        ] {
            assert!(parse_entry(line.as_bytes(), &Bytes::new()).is_err(), "{line}");
        }
    }

    #[test]
    fn lines_are_split_regardless_of_chunk_boundaries() {
        let text = b"a\n\nbb\r\nlast";
        for cut in 0..text.len() {
            let mut lines = LineSplitter::default();
            let mut seen = Vec::new();
            for chunk in [&text[..cut], &text[cut..]] {
                lines.push(chunk);
                seen.extend(std::iter::from_fn(|| lines.next_line()));
            }
            seen.push(lines.take_remainder());
            assert_eq!(seen, [&b"a"[..], b"", b"bb\r", b"last"], "cut at {cut}");
        }
    }

    #[test]
    fn each_conflict_mode_builds_its_own_transaction_shape() {
        let put = parse_entry(br#"{"key":"a","value":"1"}"#, &Bytes::new()).unwrap().put;
        assert!(build_batch_txn(OnConflict::Overwrite, vec![put.clone()]).compares.is_empty());
        assert_eq!(build_batch_txn(OnConflict::Fail, vec![put.clone()]).compares, [key_absent_compare(&put.key)]);
        let skip = build_batch_txn(OnConflict::Skip, vec![put]);
        assert!(skip.compares.is_empty() && matches!(&skip.success[..], [Op::Txn(inner)] if inner.compares.len() == 1));
    }
}
