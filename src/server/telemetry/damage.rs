//! Metrics for damage to this member's files, in all of its groups together, sampled at each scrape.

use super::sampled::{encode_gauge, register_scrape_callback};
use prometheus_client::encoding::EncodeMetric as _;
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;

#[derive(Debug)]
pub struct DamageSample {
    pub incidents: u64,
    pub repaired: u64,
    pub unrepaired: u64,
    pub blocked_replicas: u64,
    pub lost_versions: u64,
    pub lost_keys: u64,
    /// 0 until every group has been scrubbed.
    pub scrubbed_at_ms: u64,
}

/// Registers the metrics. Call it once per registry. `sample` is called at each scrape.
pub fn register(registry: &mut Registry, sample: impl Fn() -> DamageSample + Send + Sync + 'static) {
    register_scrape_callback(registry, move |encoder| {
        let sample = sample();
        for (name, help, count) in [
            ("tenure_damage_found", "Times that damaged data was found, at most one a minute", sample.incidents),
            ("tenure_damage_repaired", "Damaged versions and files that were repaired", sample.repaired),
        ] {
            ConstCounter::new(count).encode(encoder.encode_descriptor(name, help, None, MetricType::Counter)?)?;
        }
        let gauges = [
            ("tenure_damage_unrepaired", "Damaged versions of which a good copy is being sought", sample.unrepaired),
            (
                "tenure_damage_blocked",
                "Replicas stopped by a write that needs a damaged value",
                sample.blocked_replicas,
            ),
            ("tenure_lost_versions", "Versions of which no member has a good copy", sample.lost_versions),
            ("tenure_lost_keys", "Keys whose current value is lost", sample.lost_keys),
            ("tenure_scrub_end_time_seconds", "When the last scrub ended, or 0", sample.scrubbed_at_ms / 1000),
        ];
        gauges.into_iter().try_for_each(|(name, help, value)| encode_gauge(encoder, name, help, value))
    });
}
