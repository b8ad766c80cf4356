//! The operations that ask every member: `/v1/cluster/status`, `/v1/cluster/metrics`, `/v1/doctor` and `/v1/audit`.
//!
//! Invariant: a member that gives no report has a `problem` in its entry, and never fails the request.

use super::maintenance::describe_status;
use crate::State;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::ops::metrics::write_member_metrics;
use crate::rest::codec::query::AllowedParams;
use bytes::Bytes;
use hyper::StatusCode;
use tenure_messages::cluster::Status;
use tenure_model::{Caller, Need};
use tenure_service::audit::{RECENT_LINES_MAX, read_line_time};
use tenure_service::observe::reports::{Document, MemberAnswer};
use tenure_service::observe::samples::{SAMPLE_INTERVAL_MS, SERIES, Sample};

const BASIC_PARAMS: AllowedParams = AllowedParams { allowed: &[ALWAYS] };
const SAMPLES: AllowedParams = AllowedParams { allowed: &[&["after_ms"], ALWAYS] };
const AUDIT: AllowedParams = AllowedParams { allowed: &[&["limit"], NAMESPACE, ALWAYS] };
const AUDIT_LIMIT_DEFAULT: i64 = 200;

/// Renders one of this member's documents, for a report to another member.
pub fn render_document(state: &State, document: Document) -> Option<String> {
    let status = |caller| describe_status(&state.service, caller, state.clock.wall_ms());
    match document {
        Document::Status => serde_json::to_string(&status(None)).ok(),
        Document::FullStatus => {
            let vitals = state.service.reports().read_vitals().map(Box::new);
            serde_json::to_string(&Status { vitals, ..status(Some(&Caller::System)) }).ok()
        }
        Document::Settings => Some(state.options.config.borrow().to_string()),
        Document::Metrics => {
            let mut page = String::new();
            write_member_metrics(&mut page, state).ok()?;
            Some(page)
        }
    }
}

pub(crate) async fn get_statuses(call: &mut Call) -> Outcome {
    // The access check admits the users of every namespace. This admits only those who may read the status of
    // `default`.
    call.service.auth().authorize(&call.caller, &Need::Grant)?;
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let members = call.service.reports().collect_statuses().await;
    let mut json = Writer::with_capacity(1024 * members.len());
    json.begin_object();
    write_members(&mut json, &members, |json, report| {
        json.write_raw_json("status", report.status.as_bytes());
        if let Some(bytes) = report.memory_bytes {
            json.write_u64("memory_bytes", bytes);
        }
    });
    json.end_object();
    call.json_response(StatusCode::OK, None, json)
}

pub(crate) async fn get_samples(call: &mut Call) -> Outcome {
    let query = call.parse_query(&SAMPLES)?;
    call.require_acceptable_type(&["application/json"])?;
    let after_ms = u64::try_from(query.get_int("after_ms")?.unwrap_or(0)).map_err(|_| {
        Problem::invalid_parameter("after_ms", "`after_ms` must be a time in milliseconds since 1970, and not negative")
    })?;
    let members = call.service.reports().collect_samples().await;
    let mut json = Writer::default();
    json.begin_object();
    json.write_u64("interval_ms", SAMPLE_INTERVAL_MS);
    write_members(&mut json, &members, |json, samples| {
        write_samples(json, &samples[samples.partition_point(|sample| sample.at_ms <= after_ms)..]);
    });
    json.end_object();
    call.json_response(StatusCode::OK, None, json)
}

fn write_samples(json: &mut Writer, samples: &[Sample]) {
    write_numbers(json, "at_ms", samples.iter().map(|sample| Some(sample.at_ms)));
    json.write_field_name("series");
    json.begin_object();
    for (at, name) in SERIES.into_iter().enumerate() {
        write_numbers(json, name, samples.iter().map(|sample| sample.values.get(at).copied().flatten()));
    }
    json.end_object();
}

fn write_numbers(json: &mut Writer, name: &str, numbers: impl Iterator<Item = Option<u64>>) {
    json.write_field_name(name);
    json.begin_array();
    for number in numbers {
        match number {
            Some(number) => json.write_u64_item(number),
            None => json.write_raw_item(b"null"),
        }
    }
    json.end_array();
}

pub(crate) async fn examine_cluster(call: &mut Call) -> Outcome {
    let query = call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let report = call.service.reports().examine_cluster(&context).await?;
    let mut json = Writer::default();
    json.write_raw_item(report.as_bytes());
    call.json_response(StatusCode::OK, None, json)
}

pub(crate) async fn list_audit_lines(call: &mut Call) -> Outcome {
    let query = call.parse_query(&AUDIT)?;
    call.require_acceptable_type(&["application/json"])?;
    let limit = usize::try_from(query.get_int("limit")?.unwrap_or(AUDIT_LIMIT_DEFAULT)).ok();
    let limit = limit.filter(|limit| (1..=RECENT_LINES_MAX).contains(limit)).ok_or_else(|| {
        Problem::invalid_parameter("limit", format!("`limit` must be between 1 and {RECENT_LINES_MAX}"))
    })?;
    let members = call.service.reports().collect_audit_lines(limit).await;
    let mut lines: Vec<&Bytes> =
        members.iter().filter_map(|member| member.report.as_ref().ok()?.as_ref()).flatten().collect();
    // The sort is stable, so a member's lines from the same millisecond keep their order.
    lines.sort_by(|a, b| read_line_time(b).cmp(read_line_time(a)));
    let mut json = Writer::default();
    json.begin_object();
    write_members(&mut json, &members, |json, lines| json.write_bool("enabled", lines.is_some()));
    json.write_field_name("items");
    json.begin_array();
    lines.into_iter().take(limit).for_each(|line| json.write_raw_item(line));
    json.end_array();
    json.end_object();
    call.json_response(StatusCode::OK, None, json)
}

/// Writes the field `members`. Each entry has a name, and either the fields that `write_report` adds or a problem.
fn write_members<T>(json: &mut Writer, members: &[MemberAnswer<T>], write_report: impl Fn(&mut Writer, &T)) {
    json.write_field_name("members");
    json.begin_array();
    for MemberAnswer { name, report } in members {
        json.begin_object();
        json.write_string("name", name);
        match report {
            Ok(report) => write_report(json, report),
            Err(why) => json.write_string("problem", &why.describe(name)),
        }
        json.end_object();
    }
    json.end_array();
}
