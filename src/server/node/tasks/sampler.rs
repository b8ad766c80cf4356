//! Samples this member's figures for `GET /v1/cluster/metrics`.
//!
//! Invariant: it only reads metrics that are recorded anyway, so requests do no work for it. It must not know other
//! members.

use std::sync::Arc;
use std::time::Duration;
use tenure_api::Traffic;
use tenure_service::observe::samples::{SAMPLE_INTERVAL_MS, SERIES, Sample};
use tenure_telemetry::totals::Durations;
use tenure_telemetry::{Metrics, process};

/// After a longer gap, such as a pause of the process, the counts do not describe one interval and are dropped.
const GAP_MAX: Duration = Duration::from_millis(2 * SAMPLE_INTERVAL_MS);

/// The running totals at one moment.
struct Totals {
    taken_at: Duration,
    traffic: Traffic,
    proposals: u64,
    fsyncs: Durations,
    applies: Durations,
    cpu_time: Option<Duration>,
}

impl Totals {
    fn read(state: &tenure_api::State, metrics: &Metrics) -> Self {
        Self {
            taken_at: state.clock.monotonic(),
            traffic: Traffic::read(state),
            proposals: metrics.proposals_committed.get(),
            fsyncs: Durations::from_histogram(&metrics.wal_fsync),
            applies: Durations::from_histogram(&metrics.apply_duration),
            cpu_time: process::cpu_time(),
        }
    }
}

/// The first totals are read before this returns, so the first sample has every request since the start.
pub(crate) fn run(state: Arc<tenure_api::State>, metrics: Metrics) -> impl Future<Output = ()> {
    let mut before = Totals::read(&state, &metrics);
    async move {
        let mut wait_ms = SAMPLE_INTERVAL_MS - state.clock.wall_ms() % SAMPLE_INTERVAL_MS;
        loop {
            tokio::time::sleep(Duration::from_millis(wait_ms)).await;
            let (now_ms, totals) = (state.clock.wall_ms(), Totals::read(&state, &metrics));
            // Round to the nearest multiple, because the timer may fire a little early by the wall clock.
            let at_ms = (now_ms + SAMPLE_INTERVAL_MS / 2) / SAMPLE_INTERVAL_MS * SAMPLE_INTERVAL_MS;
            if totals.taken_at.saturating_sub(before.taken_at) < GAP_MAX {
                let values = compute_values(&state, &before, &totals).into();
                state.service.reports().record_sample(Sample { at_ms, values });
            }
            (before, wait_ms) = (totals, at_ms + SAMPLE_INTERVAL_MS - now_ms);
        }
    }
}

/// Returns the values in the order of `SERIES`.
fn compute_values(state: &tenure_api::State, before: &Totals, after: &Totals) -> [Option<u64>; SERIES.len()] {
    let count = |total: fn(&Totals) -> u64| Some(total(after).saturating_sub(total(before)));
    let p99 = |durations: fn(&Totals) -> &Durations| durations(after).estimate_p99_us_since(durations(before));
    let cpu_time = after.cpu_time.zip(before.cpu_time).map(|(after, before)| after.saturating_sub(before));
    let status = state.service.health().status();
    [
        count(|totals| totals.traffic.reads.requests),
        count(|totals| totals.traffic.writes.requests),
        count(|totals| totals.traffic.reads.errors + totals.traffic.writes.errors),
        count(|totals| totals.proposals),
        p99(|totals| &totals.traffic.reads.durations),
        p99(|totals| &totals.traffic.writes.durations),
        p99(|totals| &totals.fsyncs),
        p99(|totals| &totals.applies),
        Some(status.watchers),
        Some(status.keys),
        Some(status.leases),
        Some(status.db_bytes_in_use),
        Some(status.db_bytes),
        process::resident_bytes(),
        cpu_time.and_then(|time| u64::try_from(time.as_millis()).ok()),
    ]
}
