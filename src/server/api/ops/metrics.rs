//! `/metrics`, in the classic Prometheus text format, or in OpenMetrics if the client asks for it.

use super::text_response;
use crate::State;
use crate::call::{Call, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use hyper::StatusCode;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tenure_service::Status;
use tenure_telemetry::etcd::register_cluster_version;

const PROMETHEUS_TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const MEDIA_TYPES: [&str; 2] = ["text/plain", "application/openmetrics-text"];

pub(crate) async fn metrics(call: &mut Call) -> Outcome {
    // Scrapers may be configured with parameters of their own, so none are refused here.
    let mut page = String::with_capacity(64 << 10);
    let written = if call.service.namespace().is_some() {
        encode(&mut page, &build_namespace_registry(&call.service.health().status()))
    } else {
        write_member_metrics(&mut page, &call.state)
    };
    written.map_err(|_| Problem::new(Code::Internal, "the metrics could not be written"))?;
    // A client that accepts neither type gets the classic format.
    let is_open = call.negotiate_media_type(&MEDIA_TYPES).is_ok_and(|chosen| chosen == MEDIA_TYPES[1]);
    Ok(if is_open {
        text_response(StatusCode::OK, OPEN_METRICS, page)
    } else {
        text_response(StatusCode::OK, PROMETHEUS_TEXT, to_prometheus_text(&page))
    })
}

/// Writes all metrics of this member as OpenMetrics.
pub(crate) fn write_member_metrics(page: &mut String, state: &State) -> std::fmt::Result {
    state.service.health().update_size_metrics();
    encode(page, &state.registry)
}

/// Builds the metrics that a namespace's users see, under etcd's metric names.
fn build_namespace_registry(status: &Status) -> Registry {
    let number = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    let mut registry = Registry::default();
    for (name, help, value) in [
        ("etcd_server_has_leader", "1 if a leader is known", i64::from(status.leader.is_some())),
        ("etcd_server_is_leader", "1 if this member leads", i64::from(status.is_leader)),
        ("etcd_server_quota_backend_bytes", "Quota of logical bytes", number(status.quota_bytes)),
        ("etcd_mvcc_db_total_size_in_bytes", "Live and retained logical bytes", number(status.db_bytes_in_use)),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", "Live and retained logical bytes", number(status.db_bytes_in_use)),
        ("etcd_debugging_mvcc_keys_total", "Live keys", number(status.keys)),
        ("etcd_debugging_mvcc_watcher_total", "Open watch streams", number(status.watchers)),
        ("etcd_debugging_mvcc_current_revision", "The newest revision", status.revision),
        ("etcd_debugging_mvcc_compact_revision", "The compacted revision", status.compacted_revision),
        ("tenure_leases", "Leases", number(status.leases)),
    ] {
        let gauge: Gauge = Gauge::default();
        gauge.set(value);
        registry.register(name, help, gauge);
    }
    register_cluster_version(&mut registry);
    registry
}

/// Converts OpenMetrics to the classic format. There, `HELP` and `TYPE` lines use the sample's name (with `_total` for
/// a counter), and there are no `UNIT` or `EOF` lines.
fn to_prometheus_text(page: &str) -> String {
    let mut text = String::with_capacity(page.len());
    let mut help = None;
    for line in page.lines() {
        if let Some(told) = line.strip_prefix("# HELP ") {
            help = told.split_once(' ');
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|told| told.split_once(' ')) {
            let (suffix, kind) = match kind {
                "counter" => ("_total", kind),
                "info" => ("_info", "gauge"),
                "stateset" => ("", "gauge"),
                "unknown" => ("", "untyped"),
                _ => ("", kind),
            };
            if let Some((_, said)) = help.take().filter(|(of, _)| *of == name) {
                text.extend(["# HELP ", name, suffix, " ", said, "\n"]);
            }
            text.extend(["# TYPE ", name, suffix, " ", kind, "\n"]);
        } else if !line.starts_with("# ") {
            text.extend([line, "\n"]);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_version_metric_matches_the_reported_etcd_version() {
        let major_and_minor = crate::ETCD_VERSION.rsplit_once('.').unwrap().0;
        assert_eq!(major_and_minor, tenure_telemetry::etcd::CLUSTER_VERSION);
    }

    #[test]
    fn help_and_type_lines_use_the_sample_name() {
        let open = "# HELP a_bytes Sent.\n# TYPE a_bytes counter\n# UNIT a_bytes bytes\na_bytes_total{x=\"# \"} 5\n\
                    # HELP b Now.\n# TYPE b gauge\nb 1\n# HELP v Built.\n# TYPE v info\nv_info{v=\"1\"} 1\n# EOF\n";
        let expected = "# HELP a_bytes_total Sent.\n# TYPE a_bytes_total counter\na_bytes_total{x=\"# \"} 5\n\
                        # HELP b Now.\n# TYPE b gauge\nb 1\n# HELP v_info Built.\n# TYPE v_info gauge\nv_info{v=\"1\"} 1\n";
        assert_eq!(to_prometheus_text(open), expected);
    }
}
