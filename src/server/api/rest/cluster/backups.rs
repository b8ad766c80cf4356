//! `/v1/backups`: the state of the continuous backups, and a restore from them as a dry run.
//!
//! It must not know how backups are stored or rebuilt.

use crate::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::rest::codec::query::AllowedParams;
use crate::rest::codec::response::ValueDisplay;
use crate::rest::codec::secrets::SecretPolicy;
use hyper::StatusCode;
use tenure_env::format_timestamp;
use tenure_model::backup_periods::{Period, Restorable};
use tenure_model::key::rules::to_mark_key;
use tenure_model::namespace::CLUSTER_NAME;
use tenure_model::{KeyRange, quote};
use tenure_service::Service;
use tenure_service::backup::continuous::{BackupSettings, BackupStatus, RestoreDryRunError, RestoredKey};
use tenure_service::backup::read_status;

const STATUS: AllowedParams = AllowedParams { allowed: &[ALWAYS] };
const DRY_RUN: AllowedParams = AllowedParams { allowed: &[&["at", "prefix"], NAMESPACE, ALWAYS] };

pub(crate) async fn get_status(call: &mut Call) -> Outcome {
    call.parse_query(&STATUS)?;
    call.require_acceptable_type(&["application/json"])?;
    let backups = call.service.continuous_backup();
    let status = read_status(&call.service).await;
    let mut json = Writer::with_capacity(512);
    json.begin_object();
    json.write_bool("enabled", status.is_some());
    if let Some((settings, status)) = backups.settings().zip(status) {
        write_status(&mut json, settings, &status);
    }
    json.end_object();
    call.json_response(StatusCode::OK, None, json)
}

fn write_status(json: &mut Writer, settings: &BackupSettings, status: &BackupStatus) {
    json.write_string("location", &settings.location);
    json.write_bool("encrypted", settings.key_file.is_some());
    if let Some(warning) = &status.warning {
        json.write_string("warning", warning);
    }
    let Restorable { timeline, periods, groups } = &status.restorable;
    json.write_u64("timeline", (*timeline).into());
    if let Some((first, last)) = periods.first().zip(periods.last()) {
        json.write_field_name("restorable");
        write_period(json, Period { from_ms: first.from_ms, to_ms: last.to_ms });
    }
    write_periods(json, periods);
    json.write_field_name("groups");
    json.begin_array();
    for group in groups {
        json.begin_object();
        json.write_u64("id", group.group);
        json.write_field_name("namespaces");
        json.write_raw_item(serde_json::Value::from(group.namespaces.as_slice()).to_string().as_bytes());
        write_periods(json, &group.periods);
        json.end_object();
    }
    json.end_array();
    json.write_field_name("images");
    json.begin_array();
    for image in &status.images {
        json.begin_object();
        json.write_string("at", &format_timestamp(image.at_ms));
        json.write_u64("bytes", image.bytes);
        json.write_bool("verified", image.is_verified);
        json.end_object();
    }
    json.end_array();
}

fn write_periods(json: &mut Writer, periods: &[Period]) {
    json.write_field_name("periods");
    json.begin_array();
    periods.iter().for_each(|period| write_period(json, *period));
    json.end_array();
}

fn write_period(json: &mut Writer, period: Period) {
    json.begin_object();
    json.write_string("from", &format_timestamp(period.from_ms));
    json.write_string("to", &format_timestamp(period.to_ms));
    json.end_object();
}

pub(crate) async fn dry_run_restore(call: &mut Call) -> Outcome {
    let query = call.parse_query(&DRY_RUN)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let policy = SecretPolicy::from_request(call)?;
    // The prefix must be text, because it becomes part of a command line.
    let prefix = query.get_string("prefix")?.unwrap_or_default();
    let service = call.service.clone();
    let backups = service.continuous_backup();
    let at_ms = query.get_revision_or_time("at")?.map(|point| backups.resolve_time(point)).transpose()?;
    let outcome = backups.dry_run_restore(&context, at_ms, KeyRange::prefix(prefix.to_owned())).await;
    let answer = outcome.map_err(|error| explain_refusal(error, &service, at_ms))?;
    let found = answer.body;
    let mut json = Writer::with_capacity(4 << 10);
    json.begin_object();
    json.write_string("at", &format_timestamp(found.at_ms));
    json.write_i64("revision", found.revision);
    json.write_u64("written", found.written);
    json.write_u64("deleted", found.deleted);
    json.write_u64("unchanged", found.unchanged);
    json.write_u64("left_alone", found.skipped_leased);
    json.write_u64("skipped_secrets", found.skipped_secrets);
    json.write_bool("more", found.has_more);
    json.write_field_name("changes");
    json.begin_array();
    let mut secrets = policy.build_filter(&service);
    for change in &found.changes {
        if change.is_secret {
            secrets.add_planned_rule(&to_mark_key(&change.key), b"");
        }
        // The backup's value may be older than any rule.
        write_change(&mut json, change, secrets.choose_display(&change.key, Some(0), false));
    }
    json.end_array();
    // Even an empty prefix is given. Without one, the command would also replace other namespaces.
    let command = format!(
        "{} --confirm {}{}",
        format_restore_command(&service, Some(found.target_ms)),
        service.namespace().map_or(CLUSTER_NAME, |name| &**name),
        if prefix.is_empty() { " --all-keys".to_owned() } else { format_flag("prefix", prefix) }
    );
    json.write_string("command", &command);
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

fn write_change(json: &mut Writer, change: &RestoredKey, values: ValueDisplay) {
    json.begin_object();
    json.write_store_key(&change.key);
    json.write_string("type", if change.restored.is_some() { "put" } else { "delete" });
    values.write_secret_flag(json);
    if values == ValueDisplay::Masked {
        return json.end_object();
    }
    if let Some(value) = &change.restored {
        json.write_utf8_or_base64("value", "value_base64", value);
    }
    if let Some(value) = &change.current {
        json.write_utf8_or_base64("current", "current_base64", value);
    }
    if change.is_truncated {
        json.write_bool("truncated", true);
    }
    json.end_object();
}

/// Formats a flag for a shell, with a space in front.
fn format_flag(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!(" --{name}{separator}{}", quote(value.as_bytes()))
}

/// Returns the part of a `tenure restore` command that selects the backup and the moment.
fn format_restore_command(service: &Service, at_ms: Option<u64>) -> String {
    let settings = service.continuous_backup().settings();
    let flags = [
        ("ns", service.namespace().map(|name| name.to_string())),
        ("from", settings.map(|settings| settings.location.clone())),
        ("backup-key-file", settings.and_then(|settings| settings.key_file.clone())),
        ("cluster", Some(format!("{:016x}", service.header().cluster_id))),
        ("at", at_ms.map(format_timestamp)),
    ];
    let flags: String = flags.into_iter().filter_map(|(name, value)| Some(format_flag(name, &value?))).collect();
    format!("tenure restore{flags}")
}

fn explain_refusal(error: RestoreDryRunError, service: &Service, at_ms: Option<u64>) -> Problem {
    let restore_elsewhere = || {
        let command = format_restore_command(service, at_ms);
        format!(
            "to inspect the data as of that time, run this on another machine and serve the result: `{command} \
             --data-dir restored`"
        )
    };
    match error {
        RestoreDryRunError::NotSetUp => Problem::new(Code::PreconditionFailed, "this member has no continuous backup")
            .with_hint("start all members with `tenure serve --backup-to DIR|URL`"),
        RestoreDryRunError::NoImage => Problem::new(Code::PreconditionFailed, "the backup has no image yet")
            .with_hint("try again when the leader has written one; `tenure doctor` reports if it cannot"),
        RestoreDryRunError::Busy => Problem::new(Code::Throttled, "another dry run is running on this member")
            .with_hint("try again when it has finished, or use another member"),
        RestoreDryRunError::NotCovered(why) => Problem::invalid_parameter("at", why)
            .with_hint("choose another time; `tenure backup status` lists the periods that can be restored"),
        RestoreDryRunError::Unreachable(why) => Problem::new(Code::NotReady, why).with_hint(restore_elsewhere()),
        RestoreDryRunError::CannotRebuild(why) => {
            Problem::new(Code::PreconditionFailed, why).with_hint(restore_elsewhere())
        }
        RestoreDryRunError::Failed(failure) => failure.into(),
    }
}
