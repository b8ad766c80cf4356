//! Maintenance endpoints: this member's status, hash, settings, log level and snapshot, plus compaction and restore.

use super::cluster::CLUSTER_NAME;
use super::fields::Scalars;
use super::query::{Names, choose};
use crate::api::body::Body;
use crate::api::call::{ALWAYS, Call, IN_NAMESPACE, NAMESPACE, Outcome, Reply};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::receive::Reader;
use crate::api::status::Code;
use crate::api::{ETCD_VERSION, receive};
use crate::env::moment as wall_moment;
use crate::net::tls::moment;
use crate::service::{
    CompactTarget, FEATURE_LEVEL_MAX, Header, ReadOptions, RestoreFailure, RestoreOptions, SLOW_DISK,
};
use futures_util::stream::unfold;
use hyper::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use std::io;
use std::time::Duration;

const PLAIN: Names = Names { allowed: &[ALWAYS] };
const COMPACT: Names = Names { allowed: &[&["revision", "keep_revisions", "keep"], NAMESPACE, ALWAYS] };
const RESTORE: Names = Names { allowed: &[NAMESPACE, &["confirm", "without_auth", "keep_leases"], ALWAYS] };
const HASH: Names = Names { allowed: &[&["revision"], NAMESPACE, ALWAYS] };
const LOG_LEVEL: Names = Names { allowed: &[&["level", "for"], ALWAYS] };
const LEVELS: [(&str, &str); 5] =
    [("error", "error"), ("warn", "warn"), ("info", "info"), ("debug", "debug"), ("trace", "trace")];
/// The longest time for a temporary log level, which is meant for brief debugging.
const LOG_LEVEL_FOR_MAX: Duration = Duration::from_secs(24 * 3600);

pub(crate) async fn compact(call: &mut Call) -> Outcome {
    let query = call.query(&COMPACT)?;
    super::idempotency::refuse(call)?;
    let context = call.context(&query)?;
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let targets = (scalars.point("revision")?, scalars.revision("keep_revisions")?, scalars.duration("keep")?);
    scalars.finish()?;
    let target = match targets {
        (Some(point), None, None) => {
            CompactTarget::Revision(call.locate(&context, ReadOptions::default(), Some(point)).await?)
        }
        (None, Some(revisions), None) => CompactTarget::KeepRevisions(revisions),
        (None, None, Some(age)) => CompactTarget::KeepAge(age),
        _ => {
            return Err(Problem::parameter("revision", "give exactly one of `revision`, `keep_revisions` or `keep`"));
        }
    };
    let answer = call.service.past().compact(&context, target).await?;
    let mut json = Writer::with_capacity(48);
    json.open();
    json.int("compacted_revision", answer.body);
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn status(call: &mut Call) -> Outcome {
    call.query(&IN_NAMESPACE)?;
    call.accepts(&["application/json"])?;
    let status = call.service.health().status();
    // Omit disk space while the disk is stalled, because the last measurement may be out of date.
    let space = status.disk_space.filter(|_| !status.alarms.contains(&SLOW_DISK));
    let mut json = Writer::with_capacity(1024);
    json.open();
    json.text("name", &status.name);
    json.text("id", &format!("{:016x}", status.id));
    json.text("cluster_id", &format!("{:016x}", status.cluster_id));
    json.text("version", env!("CARGO_PKG_VERSION"));
    json.text("etcd_version", ETCD_VERSION);
    match &status.leader {
        Some(leader) => json.text("leader", leader),
        None => json.raw("leader", b"null"),
    }
    json.bool("is_leader", status.is_leader);
    json.bool("learner", status.learner);
    let numbers = [("term", status.term), ("raft_index", status.raft_index), ("applied_index", status.applied_index)];
    numbers.into_iter().for_each(|(name, value)| json.count(name, value));
    json.int("revision", status.revision);
    json.int("compacted_revision", status.compacted_revision);
    let numbers = [
        ("feature_level", u64::from(status.feature_level)),
        ("feature_level_max", u64::from(FEATURE_LEVEL_MAX)),
        ("db_bytes", status.db_bytes),
        ("db_bytes_in_use", status.db_bytes_in_use),
        ("quota_bytes", status.quota_bytes),
        ("keys", status.keys),
        ("leases", status.leases),
        ("watchers", status.watchers),
        ("uptime_ms", status.uptime_ms),
    ];
    numbers.into_iter().for_each(|(name, value)| json.count(name, value));
    if let Some(space) = space {
        json.count("disk_free_bytes", space.free);
        json.count("disk_total_bytes", space.total);
    }
    json.text("time", &wall_moment(call.state.clock.wall_ms()));
    json.name("alarms");
    json.open_list();
    status.alarms.iter().for_each(|alarm| json.item_text(alarm));
    json.close_list();
    if !status.missing.is_empty() {
        json.name("missing");
        json.open_list();
        status.missing.iter().for_each(|name| json.item_text(name));
        json.close_list();
    }
    if let Some(why) = &status.snapshot_failure {
        json.text("snapshot_failure", why);
    }
    if !status.certificates.ends.is_empty() {
        json.name("certificates");
        json.open_list();
        for certificate in &status.certificates.ends {
            json.open();
            json.text("usage", certificate.usage);
            json.text("subject", &certificate.subject);
            json.text("not_after", &moment(certificate.ends));
            json.close();
        }
        json.close_list();
    }
    if let Some(why) = &status.certificates.failure {
        json.text("certificate_failure", why);
    }
    json.close();
    call.json(StatusCode::OK, None, json)
}

pub(crate) async fn hash(call: &mut Call) -> Outcome {
    let query = call.query(&HASH)?;
    call.accepts(&["application/json"])?;
    let context = call.context(&query)?;
    let answer = call.service.kv().hash_state(&context, query.revision("revision")?).await?;
    // A hash always describes this member's own state, so staleness does not apply.
    let header = Header { staleness_ms: None, ..answer.header };
    let mut json = Writer::with_capacity(160);
    json.open();
    json.text("hash", &answer.body.hash);
    json.int("revision", answer.body.revision);
    json.int("compacted_revision", answer.body.compacted_revision);
    json.count("applied_index", answer.body.applied_index);
    json.close();
    call.json(StatusCode::OK, Some(header), json)
}

pub(crate) async fn config(call: &mut Call) -> Outcome {
    call.query(&PLAIN)?;
    call.accepts(&["application/json"])?;
    let mut json = Writer::default();
    let config = call.state.options.config.borrow().to_string();
    json.item_raw(config.as_bytes());
    call.json(StatusCode::OK, None, json)
}

pub(crate) async fn log_level(call: &mut Call) -> Outcome {
    let query = call.query(&LOG_LEVEL)?;
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let level = scalars.text("level")?;
    let duration = scalars.duration("for")?;
    scalars.finish()?;
    let level = level.ok_or_else(|| Problem::parameter("level", "`level` is missing"))?;
    let level = choose("level", &level, &LEVELS)?;
    let previous = call.state.logs.level();
    let set = match duration {
        None => call.state.logs.set(level),
        Some(duration) if duration.is_zero() || duration > LOG_LEVEL_FOR_MAX => {
            return Err(Problem::parameter("for", "`for` is between 1ms and 24h"));
        }
        Some(duration) => call.state.logs.set_for(level, duration, &call.state.tasks),
    };
    set.map_err(|error| Problem::parameter("level", error.to_string()))?;
    tracing::info!(level, previous, "log level changed");
    let mut json = Writer::with_capacity(64);
    json.open();
    json.text("level", level);
    json.text("previous", &previous);
    if let Some(duration) = duration {
        json.count("for_ms", u64::try_from(duration.as_millis()).unwrap_or(u64::MAX));
    }
    json.close();
    call.json(StatusCode::OK, None, json)
}

/// Replaces the whole store with an uploaded snapshot. `confirm` guards against restoring into the wrong cluster.
pub(crate) async fn restore(call: &mut Call) -> Outcome {
    let query = call.query(&RESTORE)?;
    super::idempotency::refuse(call)?;
    let context = call.context(&query)?;
    call.body_is(&["application/octet-stream"])?;
    let options = RestoreOptions { without_auth: query.flag("without_auth")?, keep_leases: query.flag("keep_leases")? };
    let mut reader = Reader::new(call)?;
    let id = format!("{:016x}", call.service.header().cluster_id);
    let (whole, named) = match call.service.namespace() {
        Some(name) => (format!("the namespace {name}"), name.to_string()),
        None => (format!("cluster {CLUSTER_NAME} ({id})"), CLUSTER_NAME.to_owned()),
    };
    let is_id = |confirmed: &str| call.service.namespace().is_none() && confirmed == id;
    if !query.text("confirm")?.is_some_and(|confirmed| confirmed == named || is_id(confirmed)) {
        reader.discard(call).await;
        let detail = format!("this replaces everything in {whole}");
        let hint = format!("add confirm={named} to the query if that is what you want");
        return Err(Problem::new(Code::PreconditionFailed, detail).hint(hint));
    }
    reader.admit(call)?;
    let service = call.service.clone();
    let mut upload = service.backup().begin_upload().await?;
    while let Some(chunk) = reader.next(call).await? {
        upload = upload.write(chunk).await?;
    }
    let answer = service.backup().restore_with(&context, upload, options).await.map_err(explain_restore_failure)?;
    let restored = answer.body;
    let mut json = Writer::with_capacity(160);
    json.open();
    json.int("revision", restored.revision);
    json.text("backup_time", &wall_moment(restored.backup_ms));
    json.raw("left_out", serde_json::json!(restored.left_out).to_string().as_bytes());
    json.name("missing_members");
    json.open_list();
    restored.missing.iter().for_each(|name| json.item_text(name));
    json.close_list();
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

fn explain_restore_failure(RestoreFailure { failure, missing }: RestoreFailure) -> Problem {
    let problem = Problem::from(failure);
    if missing.is_empty() {
        return problem;
    }
    problem.hint(format!(
        "{} did not take it. Bring them back and check their disk space, or restore into fresh data directories with \
         `tenure snapshot restore --data-dir`",
        missing.join(", ")
    ))
}

pub(crate) async fn snapshot(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    let context = call.context(&query)?;
    let answer = call.service.backup().take_snapshot(&context).await?;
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
    let mut response = Response::new(Body::sized(length, chunks));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    if let Ok(name) = HeaderValue::try_from(name) {
        headers.insert(CONTENT_DISPOSITION, name);
    }
    Ok(Reply { header: Some(header), response })
}
