//! gRPC call metrics, under the names that etcd's dashboards and alerts use.

use super::SECONDS;
use super::totals::{Durations, RequestTotals};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::host_time;

/// The labels of a gRPC method. Only existing methods get labels, so clients cannot invent new ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct GrpcMethod {
    /// `unary`, `server_stream` or `bidi_stream`.
    pub grpc_type: &'static str,
    pub grpc_service: &'static str,
    pub grpc_method: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Handled {
    grpc_type: &'static str,
    grpc_service: &'static str,
    grpc_method: &'static str,
    grpc_code: &'static str,
}

impl Handled {
    fn new(GrpcMethod { grpc_type, grpc_service, grpc_method }: GrpcMethod, grpc_code: &'static str) -> Self {
        Self { grpc_type, grpc_service, grpc_method, grpc_code }
    }
}

#[derive(Debug, Clone)]
pub struct GrpcMetrics {
    started: Family<GrpcMethod, Counter>,
    handled: Family<Handled, Counter>,
    handling: Family<GrpcMethod, Histogram>,
    received: Counter,
    sent: Counter,
}

/// gRPC status names, indexed by code and spelled as in the Go library.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];
/// The codes that correspond to a 5xx status.
const SERVER_ERRORS: [&str; 6] =
    ["Unknown", "DeadlineExceeded", "Unimplemented", "Internal", "Unavailable", "DataLoss"];
const OK: usize = 0;
const CANCELED: usize = 1;
const UNKNOWN: &str = "Unknown";

impl Default for GrpcMetrics {
    fn default() -> Self {
        Self {
            started: Family::default(),
            handled: Family::default(),
            handling: Family::new_with_constructor(|| Histogram::new(SECONDS)),
            received: Counter::default(),
            sent: Counter::default(),
        }
    }
}

impl GrpcMetrics {
    #[must_use]
    pub fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        // As in the `etcd` module, a sub-registry puts these after our own metrics.
        let registry = registry.sub_registry_with_labels(std::iter::empty());
        registry.register("grpc_server_started", "Calls begun", metrics.started.clone());
        registry.register("grpc_server_handled", "Calls ended, by their code", metrics.handled.clone());
        let (help, handling) = ("Time from a call's begin to its end", metrics.handling.clone());
        registry.register_with_unit("grpc_server_handling", help, Unit::Seconds, handling);
        let (received, sent) = (metrics.received.clone(), metrics.sent.clone());
        registry.register("etcd_network_client_grpc_received_bytes", "Bytes of clients' gRPC messages", received);
        registry.register("etcd_network_client_grpc_sent_bytes", "Bytes of gRPC messages to clients", sent);
        metrics
    }

    /// Returns `None` if the method has not been called yet.
    pub fn read_totals(&self, method: GrpcMethod) -> Option<RequestTotals> {
        let requests = self.started.get(&method)?.get();
        let count = |code| Some(self.handled.get(&Handled::new(method, code))?.get());
        let errors = SERVER_ERRORS.into_iter().filter_map(count).sum();
        let histogram = self.handling.get(&method).map(|histogram| histogram.clone());
        Some(RequestTotals {
            requests,
            errors,
            durations: histogram.as_ref().map(Durations::from_histogram).unwrap_or_default(),
        })
    }

    /// Returns the counter of the bytes received.
    pub fn received_bytes(&self) -> Counter {
        self.received.clone()
    }

    #[must_use]
    pub fn begin(&self, method: GrpcMethod) -> GrpcCall {
        self.add_method(method).begin()
    }

    /// Makes the method appear in the metrics.
    pub fn add_method(&self, method: GrpcMethod) -> Arc<MethodMetrics> {
        Arc::new(MethodMetrics {
            method,
            started: self.started.get_or_create_owned(&method),
            succeeded: self.handled.get_or_create_owned(&Handled::new(method, CODES[OK])),
            handling: self.handling.get_or_create_owned(&method),
            all: self.clone(),
        })
    }
}

/// The metrics of one method. A caller keeps them, because finding them by their labels is slow.
#[derive(Debug)]
pub struct MethodMetrics {
    method: GrpcMethod,
    started: Counter,
    succeeded: Counter,
    handling: Histogram,
    all: GrpcMetrics,
}

impl MethodMetrics {
    pub fn begin(self: &Arc<Self>) -> GrpcCall {
        self.started.inc();
        GrpcCall { metrics: Arc::clone(self), started_at: host_time(), code: CANCELED }
    }
}

/// A call in progress. Dropping it counts it as finished, with status `Canceled` unless `note_end` was called.
#[derive(Debug)]
pub struct GrpcCall {
    metrics: Arc<MethodMetrics>,
    started_at: Duration,
    code: usize,
}

impl GrpcCall {
    pub fn note_sent(&self, bytes: usize) {
        self.metrics.all.sent.inc_by(bytes as u64);
    }

    pub fn note_end(&mut self, code: usize) {
        self.code = code;
    }
}

impl Drop for GrpcCall {
    fn drop(&mut self) {
        let MethodMetrics { method, succeeded, handling, all, .. } = &*self.metrics;
        handling.observe(host_time().saturating_sub(self.started_at).as_secs_f64());
        if self.code == OK {
            succeeded.inc();
        } else {
            all.handled.get_or_create(&Handled::new(*method, CODES.get(self.code).copied().unwrap_or(UNKNOWN))).inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_dropped_without_status_counts_as_cancelled() {
        let mut registry = Registry::default();
        let metrics = GrpcMetrics::new(&mut registry);
        let method = GrpcMethod { grpc_type: "unary", grpc_service: "etcdserverpb.KV", grpc_method: "Put" };
        metrics.begin(method).note_end(0);
        drop(metrics.begin(method));
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let labels = r#"grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put""#;
        for line in [
            format!("grpc_server_started_total{{{labels}}} 2"),
            format!("grpc_server_handled_total{{{labels},grpc_code=\"OK\"}} 1"),
            format!("grpc_server_handled_total{{{labels},grpc_code=\"Canceled\"}} 1"),
            format!("grpc_server_handling_seconds_count{{{labels}}} 2"),
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in\n{text}");
        }
    }
}
