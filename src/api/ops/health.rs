//! Health endpoints: `/livez` and `/readyz` in the format of Kubernetes, and `/health` in etcd's.

use super::text;
use crate::api::call::{Call, NAMESPACE, Outcome};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::rest::query::{Names, Query};
use crate::api::status::Code;
use crate::service::{
    BACKUP, CERTIFICATE, Check, DISK_LOW, NAMESPACE_STOPPED, SNAPSHOT_FAILED, SPLIT_RESTORE, WRONG_CLUSTER,
};
use hyper::StatusCode;
use std::time::Duration;

const PROBE: Names = Names { allowed: &[&["verbose", "exclude", "timeout", "pretty"]] };
const HEALTH: Names = Names { allowed: &[NAMESPACE, &["serializable", "exclude", "timeout", "pretty"]] };
const REPEATABLE: &[&str] = &["exclude"];
/// Probes time out after about a second, so respond before that.
const PROBE_TIMEOUT: Duration = Duration::from_millis(900);
const PLAIN: &str = "text/plain; charset=utf-8";

/// Liveness means only that the process responds. Waiting for a quorum here would get the process restarted.
pub(crate) async fn livez(call: &mut Call) -> Outcome {
    let query = call.query_repeating(&PROBE, REPEATABLE)?;
    let alive = [Check { name: "ping", result: Ok(()), vital: true }];
    answer(call, &query, "livez", &alive)
}

pub(crate) async fn readyz(call: &mut Call) -> Outcome {
    let query = call.query_repeating(&PROBE, REPEATABLE)?;
    let timeout = query.duration("timeout")?.unwrap_or(PROBE_TIMEOUT);
    let checks = call.state.service.health().check_readiness(timeout).await;
    answer(call, &query, "readyz", &checks)
}

/// Returns the names in `exclude`, which may be comma-separated, repeated, or both.
fn excluded(query: &Query) -> Vec<String> {
    let lists = query.all("exclude").map(String::from_utf8_lossy).collect::<Vec<_>>();
    lists.iter().flat_map(|list| list.split(',')).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Returns etcd's name for a check that etcd also has.
fn etcds_name(check: &'static str) -> &'static str {
    match check {
        "ping" | "running" => "serializable_read",
        "linearizable-read" => "linearizable_read",
        "no-corrupt-alarm" => "data_corruption",
        other => other,
    }
}

fn is_called(check: &Check, name: &str) -> bool {
    name == check.name || name == etcds_name(check.name)
}

/// Reports all checks, or only the one that the path names after `what`.
fn answer(call: &mut Call, query: &Query, what: &str, checks: &[Check]) -> Outcome {
    let path = call.parts.uri.path();
    let Some(name) = path.strip_prefix('/').and_then(|path| path.strip_prefix(what)?.strip_prefix('/')) else {
        return probe(query, what, checks).map(|(status, page)| text(status, PLAIN, page));
    };
    let Some(check) = checks.iter().find(|check| is_called(check, name)) else {
        return Err(Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}")).hint(there_are(checks)));
    };
    let status = if is_failing(check) { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    Ok(text(status, PLAIN, if check.result.is_ok() { "ok\n".to_owned() } else { format_line(check) }))
}

fn there_are(checks: &[Check]) -> String {
    let names: Vec<&str> = checks.iter().map(|check| check.name).collect();
    format!("there are the checks {}", names.join(", "))
}

/// Only vital checks can fail. The others just warn.
fn is_failing(check: &Check) -> bool {
    check.vital && check.result.is_err()
}

fn format_line(check: &Check) -> String {
    match &check.result {
        Ok(()) => format!("[+]{} ok\n", check.name),
        Err(why) if !check.vital => format!("[!]{} warning: {why}\n", check.name),
        Err(why) => format!("[-]{} failed: {why}\n", check.name),
    }
}

/// Formats the checks as the Kubernetes API server does: `[+]name ok` lines and a verdict.
fn probe(query: &Query, what: &str, checks: &[Check]) -> Result<(StatusCode, String), Problem> {
    let excluded = excluded(query);
    let unknown = excluded.iter().filter(|name| !checks.iter().any(|check| is_called(check, name)));
    // Always warn about unknown names, because a mistyped name excludes nothing.
    let warnings: String = unknown
        .map(|name| format!("[!]exclude warning: no check is called {name:?}; {}\n", there_are(checks)))
        .collect();
    let mut page = String::new();
    let mut failed = false;
    for check in checks {
        if excluded.iter().any(|name| is_called(check, name)) {
            page.push_str(&format!("[+]{} excluded: ok\n", check.name));
            continue;
        }
        page.push_str(&format_line(check));
        failed |= is_failing(check);
    }
    Ok(if failed {
        (StatusCode::SERVICE_UNAVAILABLE, warnings + &page + what + " check failed\n")
    } else if query.flag("verbose")? {
        (StatusCode::OK, warnings + &page + what + " check passed\n")
    } else {
        (StatusCode::OK, warnings + "ok\n")
    })
}

/// Serves etcd's `/health`. Checks alarms and, unless `serializable` is set, the leader and a linearizable read.
pub(crate) async fn health(call: &mut Call) -> Outcome {
    let query = call.query_repeating(&HEALTH, REPEATABLE)?;
    let serializable = query.flag("serializable")?;
    let timeout = query.duration("timeout")?.unwrap_or(PROBE_TIMEOUT);
    let excluded = excluded(&query);
    let status = call.service.health().status();
    // A stopped namespace is reported by that namespace's own health check, not by the cluster's.
    let is_elsewhere = |alarm: &str| alarm == NAMESPACE_STOPPED && call.service.namespace().is_none();
    let alarms = status.alarms.iter().filter(|alarm| {
        ![SNAPSHOT_FAILED, CERTIFICATE, BACKUP, SPLIT_RESTORE, DISK_LOW, WRONG_CLUSTER].contains(*alarm)
            && !is_elsewhere(alarm)
    });
    let alarm = alarms.map(|alarm| etcd_alarm(alarm)).find(|alarm| !excluded.contains(alarm));
    let reason = match alarm {
        Some(alarm) => format!("ALARM {alarm}"),
        None if serializable => String::new(),
        None if status.leader.is_none() => "RAFT NO LEADER".to_owned(),
        None => {
            let checks = call.state.service.health().check_readiness(timeout).await;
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
    json.open();
    // A string, as in etcd.
    json.text("health", if healthy { "true" } else { "false" });
    json.text("reason", &reason);
    json.close();
    call.json(if healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, None, json)
}

fn etcd_alarm(alarm: &str) -> String {
    match alarm {
        "storage-full" => "NOSPACE".to_owned(),
        other => other.to_ascii_uppercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checks() -> Vec<Check> {
        vec![
            Check { name: "leader", result: Ok(()), vital: true },
            Check { name: "read", result: Err("the deadline passed".to_owned()), vital: true },
            Check { name: "snapshot", result: Err("no room".to_owned()), vital: false },
        ]
    }

    fn probed(raw: &str, checks: &[Check]) -> (u16, String) {
        let query = Query::parse_with(Some(raw), &PROBE, &[], REPEATABLE).unwrap();
        probe(&query, "readyz", checks).map(|(status, page)| (status.as_u16(), page)).unwrap()
    }

    #[test]
    fn a_failed_check_is_shown_and_may_be_excluded() {
        let expected =
            "[+]leader ok\n[-]read failed: the deadline passed\n[!]snapshot warning: no room\nreadyz check failed\n";
        assert_eq!(probed("", &checks()), (503, expected.to_owned()));
        assert_eq!(probed("exclude=read", &checks()), (200, "ok\n".to_owned()));
        let expected = "[+]leader ok\n[+]read excluded: ok\n[!]snapshot warning: no room\nreadyz check passed\n";
        assert_eq!(probed("exclude=read&verbose", &checks()), (200, expected.to_owned()));
        assert_eq!(probed("exclude=leader&exclude=read", &checks()).0, 200);
        let (status, page) = probed("exclude=rade&exclude=read", &checks());
        let warning =
            "[!]exclude warning: no check is called \"rade\"; there are the checks leader, read, snapshot\nok\n";
        assert_eq!((status, page.as_str()), (200, warning));
    }
}
