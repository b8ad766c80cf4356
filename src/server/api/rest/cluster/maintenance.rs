//! Maintenance endpoints: this member's status, hash, settings, log level and snapshot, plus compaction and restore.

use crate::body::Body;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, Reply};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive::BodyReader;
use crate::rest::codec::fields::QueryOrBodyParams;
use crate::rest::codec::query::{AllowedParams, parse_choice};
use crate::{ETCD_VERSION, receive};
use futures_util::stream::unfold;
use hyper::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use std::io;
use std::time::Duration;
use tenure_env::format_timestamp as wall_moment;
use tenure_messages::cluster::{BackupTrouble, Certificate, Compaction, Id, LostKey, Restored, Status};
use tenure_messages::data::to_text_or_base64;
use tenure_model::backup_policy;
use tenure_model::group::autopilot::AutopilotMode;
use tenure_model::namespace::CLUSTER_NAME;
use tenure_model::{Caller, to_millis};
use tenure_net::tls::format_unix_seconds;
use tenure_service::backup::consent::{Consents, Refusal};
use tenure_service::{
    CertificateEnd, CompactTarget, Header, ReadOptions, RestoreFailure, RestoreOptions, SLOW_DISK, Service,
};

const BASIC_PARAMS: AllowedParams = AllowedParams { allowed: &[ALWAYS] };
const COMPACT: AllowedParams = AllowedParams { allowed: &[&["revision", "keep_revisions", "keep"], NAMESPACE, ALWAYS] };
const RESTORE: AllowedParams = AllowedParams {
    allowed: &[
        NAMESPACE,
        &["confirm", "with_accounts", "without_auth", "keep_leases", "delete_namespaces", "lost_namespace"],
        ALWAYS,
    ],
};
const SNAPSHOT: AllowedParams = AllowedParams { allowed: &[NAMESPACE, &["skip_other_groups"], ALWAYS] };
const STATUS: AllowedParams = AllowedParams { allowed: &[&["vitals"], NAMESPACE, ALWAYS] };
const HASH: AllowedParams = AllowedParams { allowed: &[&["revision"], NAMESPACE, ALWAYS] };
const LOG_LEVEL: AllowedParams = AllowedParams { allowed: &[&["level", "for"], ALWAYS] };
const LEVELS: [(&str, &str); 5] =
    [("error", "error"), ("warn", "warn"), ("info", "info"), ("debug", "debug"), ("trace", "trace")];
/// The longest time for a temporary log level, which is meant for brief debugging.
const LOG_LEVEL_DURATION_MAX: Duration = Duration::from_secs(24 * 3600);

pub(crate) async fn compact(call: &mut Call) -> Outcome {
    let query = call.parse_query(&COMPACT)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let targets = (
        scalars.take_revision_or_time("revision")?,
        scalars.take_non_negative_int("keep_revisions")?,
        scalars.take_duration("keep")?,
    );
    scalars.reject_unknown_fields()?;
    let target = match targets {
        (Some(point), None, None) => {
            // A time before the history leaves nothing to compact.
            CompactTarget::Revision(call.service.past().find_revision(&context, ReadOptions::default(), point).await?)
        }
        (None, Some(revisions), None) => CompactTarget::KeepRevisions(revisions),
        (None, None, Some(age)) => CompactTarget::KeepAge(age),
        _ => {
            return Err(Problem::invalid_parameter(
                "revision",
                "give exactly one of `revision`, `keep_revisions` or `keep`",
            ));
        }
    };
    if !matches!(target, CompactTarget::Revision(_)) {
        // A follower that lags would keep more than was asked for, and an erasure would then miss it.
        call.service.read_barrier(&context).await?;
    }
    let answer = call.service.past().compact(&context, target).await?;
    call.respond(StatusCode::OK, Some(answer.header), &Compaction { compacted_revision: answer.body })
}

pub(crate) async fn get_status(call: &mut Call) -> Outcome {
    let query = call.parse_query(&STATUS)?;
    call.require_acceptable_type(&["application/json"])?;
    let mut status = describe_status(&call.service, Some(&call.caller), call.state.clock.wall_ms());
    // The vitals name other namespaces. Outside a namespace, `/metrics` and `/readyz` show the same to anybody.
    if query.get_flag("vitals")? && call.service.namespace().is_none() {
        status.vitals = call.service.reports().read_vitals().map(Box::new);
    }
    call.respond(StatusCode::OK, None, &status)
}

/// Without a `caller`, it has only what every user may see.
pub(super) fn describe_status(service: &Service, caller: Option<&Caller>, now_ms: u64) -> Status {
    let status = service.health().status();
    // Omit disk space while the disk is stalled, because the last measurement may be out of date.
    let space = status.disk_space.filter(|_| !status.alarms.contains(&SLOW_DISK));
    let autopilot = Some(service.autopilot().mode()).filter(|mode| *mode != AutopilotMode::Off);
    let broken_links = service.groups().list_broken_links();
    let cut_off = service.membership().list().into_iter().filter(|member| broken_links.contains(&member.id));
    let lost_keys = caller.into_iter().flat_map(|caller| service.health().list_lost_keys(caller)).map(|lost| {
        let (key, key_base64) = to_text_or_base64(&lost.key);
        LostKey { namespace: lost.namespace.to_string(), key, key_base64, mod_revision: lost.revision }
    });
    let describe_certificate = |end: CertificateEnd| Certificate {
        usage: end.usage.to_owned(),
        subject: end.subject,
        not_after: format_unix_seconds(end.ends),
    };
    Status {
        name: status.name.to_string(),
        id: Id(status.id),
        cluster_id: format!("{:016x}", status.cluster_id),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        etcd_version: ETCD_VERSION.to_owned(),
        leader: status.leader.map(|name| name.to_string()),
        is_leader: status.is_leader,
        learner: status.learner,
        term: status.term,
        raft_index: status.raft_index,
        applied_index: status.applied_index,
        revision: status.revision,
        compacted_revision: status.compacted_revision,
        feature_level: status.feature_level,
        feature_level_max: status.feature_level_max,
        db_bytes: status.db_bytes,
        db_bytes_in_use: status.db_bytes_in_use,
        quota_bytes: status.quota_bytes,
        keys: status.keys,
        leases: status.leases,
        watchers: status.watchers,
        uptime_ms: status.uptime_ms,
        disk_free_bytes: space.map(|space| space.free),
        disk_total_bytes: space.map(|space| space.total),
        time: Some(wall_moment(now_ms)),
        alarms: status.alarms.into_iter().map(str::to_owned).collect(),
        autopilot: autopilot.map(|mode| mode.name().to_owned()),
        autopilot_blockers: autopilot.map(|_| service.autopilot().list_blockers()),
        missing: status.missing,
        broken_links: cut_off.map(|member| member.name).collect(),
        lost_keys: lost_keys.collect(),
        backup_trouble: service.health().backup_alarm().map(|alarm| match alarm.trouble {
            backup_policy::BackupTrouble::Settings => BackupTrouble::Settings,
            backup_policy::BackupTrouble::Timeline => BackupTrouble::Timeline,
            backup_policy::BackupTrouble::Key => BackupTrouble::Key,
            backup_policy::BackupTrouble::Location => BackupTrouble::Location,
            backup_policy::BackupTrouble::Upload => BackupTrouble::Upload,
        }),
        snapshot_failure: status.snapshot_failure,
        apply_stall: status.apply_stall,
        certificates: status.certificates.ends.into_iter().map(describe_certificate).collect(),
        certificate_failure: status.certificates.failure,
        encryption: service.health().encryption(),
        vitals: None,
    }
}

pub(crate) async fn get_state_hash(call: &mut Call) -> Outcome {
    let query = call.parse_query(&HASH)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let answer = call.service.kv().hash_state(&context, query.get_revision("revision")?).await?;
    // A hash always describes this member's own state, so staleness does not apply.
    let header = Header { staleness_ms: None, ..answer.header };
    call.respond(StatusCode::OK, Some(header), &answer.body)
}

pub(crate) async fn get_config(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let mut json = Writer::default();
    let config = call.state.options.config.borrow().to_string();
    json.write_raw_item(config.as_bytes());
    call.json_response(StatusCode::OK, None, json)
}

pub(crate) async fn set_log_level(call: &mut Call) -> Outcome {
    let query = call.parse_query(&LOG_LEVEL)?;
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let level = scalars.take_string("level")?;
    let duration = scalars.take_duration("for")?;
    scalars.reject_unknown_fields()?;
    let level = level.ok_or_else(|| Problem::invalid_parameter("level", "`level` is missing"))?;
    let level = parse_choice("level", &level, &LEVELS)?;
    let previous = call.state.logs.level();
    let set = match duration {
        None => call.state.logs.set(level),
        Some(duration) if duration.is_zero() || duration > LOG_LEVEL_DURATION_MAX => {
            return Err(Problem::invalid_parameter("for", "`for` must be between 1ms and 24h"));
        }
        Some(duration) => call.state.logs.set_for(level, duration, &call.state.tasks),
    };
    set.map_err(|error| Problem::invalid_parameter("level", error.to_string()))?;
    tracing::info!(level, previous, "log level changed");
    let mut json = Writer::with_capacity(64);
    json.begin_object();
    json.write_string("level", level);
    json.write_string("previous", &previous);
    if let Some(duration) = duration {
        json.write_u64("for_ms", to_millis(duration));
    }
    json.end_object();
    call.json_response(StatusCode::OK, None, json)
}

/// Replaces the whole store with an uploaded snapshot. `confirm` guards against restoring into the wrong cluster.
pub(crate) async fn restore_snapshot(call: &mut Call) -> Outcome {
    let query = call.parse_query(&RESTORE)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    call.require_content_type(&["application/octet-stream"])?;
    let (id, confirmed) = (format!("{:016x}", call.service.header().cluster_id), query.get_string("confirm")?);
    let consents = Consents {
        has_cluster_id: confirmed == Some(&id),
        with_accounts: query.get_flag("with_accounts")?,
        without_auth: query.get_flag("without_auth")?,
        delete_namespaces: query.get_flag("delete_namespaces")?,
    };
    let options = RestoreOptions {
        consents,
        keep_leases: query.get_optional_flag("keep_leases")?,
        lost_namespace: query.get_string("lost_namespace")?.map(str::to_owned),
    };
    if options.lost_namespace.is_some() && call.service.namespace().is_some() {
        return Err(Problem::invalid_parameter("lost_namespace", "give `lost_namespace` or `ns`, not both"));
    }
    let mut reader = BodyReader::new(call)?;
    let (whole, named) = match call.service.namespace() {
        Some(name) => (format!("the namespace {name}"), name.to_string()),
        None => (format!("cluster {CLUSTER_NAME} ({id})"), CLUSTER_NAME.to_owned()),
    };
    if !consents.has_cluster_id && confirmed != Some(&named) {
        reader.discard_remaining(call).await;
        let detail = format!("this replaces all data in {whole}");
        let hint = format!("to proceed, add confirm={named} to the query");
        return Err(Problem::new(Code::PreconditionFailed, detail).with_hint(hint));
    }
    reader.reserve_chunk_budget(call)?;
    let service = call.service.clone();
    let mut upload = service.backup().begin_upload().await?;
    let mut bytes = 0;
    while let Some(chunk) = reader.next_chunk(call).await? {
        bytes += chunk.len() as u64;
        service.backup().check_upload_size(&context, bytes)?;
        upload = upload.write(chunk).await?;
    }
    let answer = service.backup().restore(&context, upload, options).await.map_err(explain_restore_failure)?;
    let restored = Restored {
        revision: answer.body.revision,
        backup_time: wall_moment(answer.body.backup_ms),
        left_out: serde_json::json!(answer.body.left_out),
        restored_accounts: answer.body.restored_accounts,
        kept_rules: answer.body.kept_rules,
        missing_members: answer.body.missing,
    };
    call.respond(StatusCode::OK, Some(answer.header), &restored)
}

fn explain_refusal(refusal: &Refusal) -> Problem {
    let hint = match refusal {
        Refusal::SingleNamespace { name } => {
            format!("to restore that namespace, add ns={0}&confirm={0}", name.as_deref().unwrap_or("NAME"))
        }
        Refusal::OtherCluster { target_id, .. } => format!("if you mean to replace it, use confirm={target_id:016x}"),
        Refusal::DeletesNamespaces(_) => "to delete them, add delete_namespaces".to_owned(),
        Refusal::ReusedName(_) => "to restore anyway, with all of the backup's accounts, add with_accounts".to_owned(),
        Refusal::UpgradeInProgress => "to restore anyway, add keep_leases".to_owned(),
        Refusal::OpensData => "to accept that, add without_auth".to_owned(),
    };
    let code = if *refusal == Refusal::OpensData { Code::InvalidParameter } else { Code::PreconditionFailed };
    Problem::new(code, refusal.to_string()).with_string_field("parameter", refusal.parameter()).with_hint(hint)
}

fn explain_restore_failure(failure: RestoreFailure) -> Problem {
    let (problem, missing) = match failure {
        RestoreFailure::Refused(refusal) => return explain_refusal(&refusal),
        RestoreFailure::Failed { failure, missing } => (Problem::from(failure), missing),
    };
    if missing.is_empty() {
        return problem;
    }
    problem.with_hint(format!(
        "{} did not receive the backup. Make sure they are running and have disk space, or restore into new data \
         directories with `tenure snapshot restore --data-dir`",
        missing.join(", ")
    ))
}

pub(crate) async fn download_snapshot(call: &mut Call) -> Outcome {
    let query = call.parse_query(&SNAPSHOT)?;
    let context = call.build_context(&query)?;
    let with_other_groups = !query.get_flag("skip_other_groups")?;
    let taken = call.service.backup().take_snapshot_of_groups(&context, with_other_groups).await;
    let has_others = with_other_groups && call.service.namespace().is_none() && call.service.groups().has_others();
    let answer = taken.map_err(|failure| match Problem::from(failure) {
        problem if has_others && problem.code() == Code::NoLeader => problem
            .with_detail("a group that has namespaces has no leader".to_owned())
            .with_hint("`tenure group ls` shows which; --skip-other-groups (`skip_other_groups`) saves only group 0"),
        problem => problem,
    })?;
    let mut header = answer.header;
    header.revision = answer.body.revision;
    let of = call.service.namespace().map_or("tenure", |name| name);
    let name = format!("attachment; filename=\"{of}-{}.snap\"", answer.body.revision);
    let length = answer.body.length;
    let stopping = call.service.stopping().clone();
    let chunks = unfold((answer.body.chunks, stopping), |(mut chunks, stopping)| async move {
        let chunk = match stopping.run_until_cancelled(chunks.recv()).await {
            Some(chunk) => chunk?.map_err(|fault| io::Error::other(fault.to_string())),
            // Fail the stream. If it ended cleanly, the snapshot would look complete until its digest is checked.
            None => Err(io::Error::other("this member is shutting down")),
        };
        Some((chunk, (chunks, stopping)))
    });
    let mut response = Response::new(Body::from_sized_stream(length, chunks));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    if let Ok(name) = HeaderValue::try_from(name) {
        headers.insert(CONTENT_DISPOSITION, name);
    }
    Ok(Reply { header: Some(header), response })
}
