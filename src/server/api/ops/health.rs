//! Health endpoints: `/livez` and `/readyz` in the format of Kubernetes, and `/health` in etcd's.

use super::text_response;
use crate::call::{Call, NAMESPACE, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::rest::codec::query::{AllowedParams, Query};
use hyper::StatusCode;
use std::time::Duration;
use tenure_service::{
    APPLY_STALLED, AUTOPILOT_BLOCKED, BACKUP, CERTIFICATE, Check, DISK_LOW, MEMORY_FULL, MEMORY_LOW, NAMESPACE_STOPPED,
    RENEWALS_DELAYED, SECOND_CLUSTER, SNAPSHOT_FAILED, SPLIT_RESTORE, VALUES_DAMAGED, WRONG_CLUSTER,
};

const PROBE_PARAMS: AllowedParams = AllowedParams { allowed: &[&["verbose", "exclude", "timeout", "pretty"]] };
const HEALTH_PARAMS: AllowedParams =
    AllowedParams { allowed: &[NAMESPACE, &["serializable", "exclude", "timeout", "pretty"]] };
const REPEATABLE: &[&str] = &["exclude"];
/// Probes time out after about a second, so respond before that.
const PROBE_TIMEOUT: Duration = Duration::from_millis(900);
const TEXT_PLAIN: &str = "text/plain; charset=utf-8";

/// Liveness means only that the process responds. Waiting for a quorum here would get the process restarted.
pub(crate) async fn livez(call: &mut Call) -> Outcome {
    let query = call.parse_query_with_repeats(&PROBE_PARAMS, REPEATABLE)?;
    let alive = [Check { name: "ping", result: Ok(()), vital: true }];
    respond_with_checks(call, &query, "livez", &alive)
}

pub(crate) async fn readyz(call: &mut Call) -> Outcome {
    let query = call.parse_query_with_repeats(&PROBE_PARAMS, REPEATABLE)?;
    let timeout = query.get_duration("timeout")?.unwrap_or(PROBE_TIMEOUT);
    let checks = call.state.service.health().check_readiness(timeout).await;
    respond_with_checks(call, &query, "readyz", &checks)
}

/// Returns the names in `exclude`, which may be comma-separated, repeated, or both.
fn parse_excluded_checks(query: &Query) -> Vec<String> {
    let lists = query.get_all("exclude").map(String::from_utf8_lossy).collect::<Vec<_>>();
    lists.iter().flat_map(|list| list.split(',')).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Returns etcd's name for a check that etcd also has.
fn etcd_check_name(check: &'static str) -> &'static str {
    match check {
        "ping" | "running" => "serializable_read",
        "linearizable-read" => "linearizable_read",
        "no-corrupt-alarm" => "data_corruption",
        other => other,
    }
}

fn check_has_name(check: &Check, name: &str) -> bool {
    name == check.name || name == etcd_check_name(check.name)
}

/// Reports all checks, or only the one that the path names after `what`.
fn respond_with_checks(call: &mut Call, query: &Query, what: &str, checks: &[Check]) -> Outcome {
    let path = call.parts.uri.path();
    let Some(name) = path.strip_prefix('/').and_then(|path| path.strip_prefix(what)?.strip_prefix('/')) else {
        return format_probe_report(query, what, checks).map(|(status, page)| text_response(status, TEXT_PLAIN, page));
    };
    let Some(check) = checks.iter().find(|check| check_has_name(check, name)) else {
        return Err(Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}"))
            .with_hint(format_available_checks(checks)));
    };
    let status = if is_failing(check) { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    Ok(text_response(
        status,
        TEXT_PLAIN,
        if check.result.is_ok() { "ok\n".to_owned() } else { format_check_line(check) },
    ))
}

fn format_available_checks(checks: &[Check]) -> String {
    let names: Vec<&str> = checks.iter().map(|check| check.name).collect();
    format!("the available checks are {}", names.join(", "))
}

/// Only vital checks can fail. The others just warn.
fn is_failing(check: &Check) -> bool {
    check.vital && check.result.is_err()
}

fn format_check_line(check: &Check) -> String {
    match &check.result {
        Ok(()) => format!("[+]{} ok\n", check.name),
        Err(why) if !check.vital => format!("[!]{} warning: {why}\n", check.name),
        Err(why) => format!("[-]{} failed: {why}\n", check.name),
    }
}

/// Formats the checks as the Kubernetes API server does: `[+]name ok` lines and a verdict.
fn format_probe_report(query: &Query, what: &str, checks: &[Check]) -> Result<(StatusCode, String), Problem> {
    let excluded = parse_excluded_checks(query);
    let unknown = excluded.iter().filter(|name| !checks.iter().any(|check| check_has_name(check, name)));
    // Always warn about unknown names, because a mistyped name excludes nothing.
    let warnings: String = unknown
        .map(|name| format!("[!]exclude warning: no check is called {name:?}; {}\n", format_available_checks(checks)))
        .collect();
    let mut page = String::new();
    let mut failed = false;
    for check in checks {
        if excluded.iter().any(|name| check_has_name(check, name)) {
            page.push_str(&format!("[+]{} excluded: ok\n", check.name));
            continue;
        }
        page.push_str(&format_check_line(check));
        failed |= is_failing(check);
    }
    Ok(if failed {
        (StatusCode::SERVICE_UNAVAILABLE, warnings + &page + what + " check failed\n")
    } else if query.get_flag("verbose")? {
        (StatusCode::OK, warnings + &page + what + " check passed\n")
    } else {
        (StatusCode::OK, warnings + "ok\n")
    })
}

/// Serves etcd's `/health`. Checks alarms and, unless `serializable` is set, the leader and a linearizable read.
pub(crate) async fn health(call: &mut Call) -> Outcome {
    let query = call.parse_query_with_repeats(&HEALTH_PARAMS, REPEATABLE)?;
    let serializable = query.get_flag("serializable")?;
    let timeout = query.get_duration("timeout")?.unwrap_or(PROBE_TIMEOUT);
    let excluded = parse_excluded_checks(&query);
    let status = call.service.health().status();
    // A stopped namespace is reported by that namespace's own health check, not by the cluster's.
    let is_elsewhere = |alarm: &str| alarm == NAMESPACE_STOPPED && call.service.namespace().is_none();
    let alarms = status.alarms.iter().filter(|alarm| {
        ![
            SNAPSHOT_FAILED,
            CERTIFICATE,
            BACKUP,
            SPLIT_RESTORE,
            SECOND_CLUSTER,
            DISK_LOW,
            MEMORY_LOW,
            VALUES_DAMAGED,
            WRONG_CLUSTER,
            AUTOPILOT_BLOCKED,
            RENEWALS_DELAYED,
            APPLY_STALLED,
        ]
        .contains(*alarm)
            && !is_elsewhere(alarm)
    });
    let alarm = alarms.map(|alarm| etcd_alarm_name(alarm)).find(|alarm| !excluded.contains(alarm));
    let reason = match alarm {
        Some(alarm) => format!("ALARM {alarm}"),
        None if serializable => String::new(),
        None if status.leader.is_none() => "RAFT NO LEADER".to_owned(),
        None => {
            let checks = call.service.health().check_readiness(timeout).await;
            checks
                .into_iter()
                .filter(|check| check.vital)
                .find_map(|check| check.result.err())
                .map(|why| format!("RANGE ERROR:{why}"))
                .unwrap_or_default()
        }
    };
    let healthy = reason.is_empty();
    let mut json = Writer::with_capacity(64);
    json.begin_object();
    // A string, as in etcd.
    json.write_string("health", if healthy { "true" } else { "false" });
    json.write_string("reason", &reason);
    json.end_object();
    call.json_response(if healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, None, json)
}

fn etcd_alarm_name(alarm: &str) -> String {
    match alarm {
        "storage-full" | MEMORY_FULL => "NOSPACE".to_owned(),
        other => other.to_ascii_uppercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_checks() -> Vec<Check> {
        vec![
            Check { name: "leader", result: Ok(()), vital: true },
            Check { name: "read", result: Err("the deadline passed".to_owned()), vital: true },
            Check { name: "snapshot", result: Err("no room".to_owned()), vital: false },
        ]
    }

    fn run_probe(raw: &str, checks: &[Check]) -> (u16, String) {
        let query = Query::parse_with_extra_names(Some(raw), &PROBE_PARAMS, &[], REPEATABLE).unwrap();
        format_probe_report(&query, "readyz", checks).map(|(status, page)| (status.as_u16(), page)).unwrap()
    }

    #[test]
    fn a_failed_check_is_shown_and_may_be_excluded() {
        let expected =
            "[+]leader ok\n[-]read failed: the deadline passed\n[!]snapshot warning: no room\nreadyz check failed\n";
        assert_eq!(run_probe("", &sample_checks()), (503, expected.to_owned()));
        assert_eq!(run_probe("exclude=read", &sample_checks()), (200, "ok\n".to_owned()));
        let expected = "[+]leader ok\n[+]read excluded: ok\n[!]snapshot warning: no room\nreadyz check passed\n";
        assert_eq!(run_probe("exclude=read&verbose", &sample_checks()), (200, expected.to_owned()));
        assert_eq!(run_probe("exclude=leader&exclude=read", &sample_checks()).0, 200);
        let (status, page) = run_probe("exclude=rade&exclude=read", &sample_checks());
        let warning =
            "[!]exclude warning: no check is called \"rade\"; the available checks are leader, read, snapshot\nok\n";
        assert_eq!((status, page.as_str()), (200, warning));
    }
}
