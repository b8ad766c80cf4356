//! Counts and prints benchmark results. It must not know which protocol the benchmarks speak.

use super::cost::ResourceUsage;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde::Serialize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::{Clock as _, SystemClock};
use tenure_shell::exit::CliError;
use tenure_shell::output::Mode;
use tenure_shell::session::Session;

/// The upper bound of the histogram. It is longer than any deadline of the server.
pub(super) const LATENCY_US_MAX: u64 = 120_000_000;
const SIGNIFICANT_DIGITS: u8 = 3;

/// The result of `bench cas`, `lock`, `lease` or `replay`, in the order of the columns.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    operation: &'static str,
    operations: u64,
    ops_per_s: f64,
    /// Latency per operation. For a lock, the time from sending the release until the next holder learns that it holds
    /// the lock. For an expiry, the latency of the bystanders' writes.
    latency_us: Latency,
    server_cpu_us_per_op: Option<f64>,
    server_rss_bytes: Option<f64>,
    /// Time from the end of the TTLs until every key was deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) gone_after_s: Option<f64>,
}

#[derive(Debug, Serialize)]
pub(super) struct Latency {
    mean: f64,
    pub(super) p50: u64,
    pub(super) p99: u64,
    pub(super) max: u64,
}

/// The operation count and latencies of a run.
#[derive(Debug)]
pub(super) struct LatencyRecorder {
    pub(super) clock: SystemClock,
    latency_us: Mutex<Histogram<u64>>,
    pub(super) operations: AtomicU64,
}

impl LatencyRecorder {
    pub(super) fn new() -> Result<Self, CliError> {
        Ok(Self { clock: SystemClock::new(), latency_us: Mutex::new(new_histogram()?), operations: AtomicU64::new(0) })
    }

    pub(super) fn now_us(&self) -> u64 {
        u64::try_from(self.clock.monotonic().as_micros()).unwrap_or(u64::MAX)
    }

    pub(super) fn record(&self, latency_us: u64) {
        self.operations.fetch_add(1, Ordering::Relaxed);
        // A latency beyond the histogram's range is recorded as its maximum.
        self.latency_us.lock().saturating_record(latency_us);
    }

    pub(super) fn latency_summary(&self) -> Latency {
        let all = self.latency_us.lock();
        Latency { mean: all.mean(), p50: all.value_at_quantile(0.5), p99: all.value_at_quantile(0.99), max: all.max() }
    }

    #[expect(clippy::cast_precision_loss, reason = "means for people")]
    pub(super) fn build_report(
        &self,
        operation: &'static str,
        took: Duration,
        before: &ResourceUsage,
        after: &ResourceUsage,
    ) -> Report {
        let operations = self.operations.load(Ordering::Relaxed);
        let cpu = after.server_cpu_s.zip(before.server_cpu_s).map(|(after, before)| after - before);
        Report {
            operation,
            operations,
            ops_per_s: per_second(operations, took),
            latency_us: self.latency_summary(),
            server_cpu_us_per_op: cpu.filter(|_| operations > 0).map(|cpu| cpu * 1e6 / operations as f64),
            server_rss_bytes: after.server_rss_bytes,
            gone_after_s: None,
        }
    }
}

impl Report {
    pub(super) fn print(&self, session: &mut Session) -> Result<(), CliError> {
        if session.mode != Mode::Human {
            return session.out.print_json(self);
        }
        let mut header = vec!["OP", "OPS", "OPS/S", "P50", "P99", "MAX", "SERVER CPU/OP", "SERVER RSS"];
        let mut row = vec![
            self.operation.to_owned(),
            self.operations.to_string(),
            format!("{:.0}", self.ops_per_s),
            format_latency(self.latency_us.p50),
            format_latency(self.latency_us.p99),
            format_latency(self.latency_us.max),
            format_cost(self.server_cpu_us_per_op, 1.0, "µs"),
            format_cost(self.server_rss_bytes, 1_048_576.0, "MiB"),
        ];
        if let Some(gone) = self.gone_after_s {
            header.push(if session.out.is_terminal() { "ALL DELETED AFTER" } else { "GONE AFTER" });
            row.push(format!("{gone:.2} s"));
        }
        session.out.print_table(&header, vec![row])
    }
}

pub(super) fn new_histogram() -> Result<Histogram<u64>, CliError> {
    Histogram::new_with_bounds(1, LATENCY_US_MAX, SIGNIFICANT_DIGITS)
        .map_err(|error| CliError::other(format!("histogram: {error}")))
}

#[expect(clippy::cast_precision_loss, reason = "a rate for people")]
pub(super) fn per_second(count: u64, elapsed: Duration) -> f64 {
    count as f64 / elapsed.as_secs_f64().max(1e-9)
}

#[expect(clippy::cast_precision_loss, reason = "milliseconds for people")]
pub(super) fn format_latency(us: u64) -> String {
    format!("{:.2} ms", us as f64 / 1000.0)
}

pub(super) fn format_cost(value: Option<f64>, scale: f64, unit: &str) -> String {
    value.map_or("unknown".to_owned(), |value| format!("{:.1} {unit}", value / scale))
}
