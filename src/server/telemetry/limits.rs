//! Metrics for the namespaces that are near a limit, sampled at each scrape.

use super::sampled::{register_scrape_callback, to_const_gauge};
use prometheus_client::encoding::EncodeMetric as _;
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use std::sync::Arc;

#[derive(Debug)]
pub struct LimitSample {
    pub namespace: Arc<str>,
    pub name: &'static str,
    pub used: u64,
    pub limit: u64,
    pub is_reached: bool,
}

/// Registers the metrics. Call it once per registry. `sample` is called at each scrape.
pub fn register(registry: &mut Registry, sample: impl Fn() -> Vec<LimitSample> + Send + Sync + 'static) {
    register_scrape_callback(registry, move |encoder| {
        let samples = sample();
        if samples.is_empty() {
            return Ok(());
        }
        let mut encode = |name, help, value: fn(&LimitSample) -> u64| {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            samples.iter().try_for_each(|of| {
                // Prometheus on Kubernetes adds a label `namespace` of its own.
                let labels = [("tenure_namespace", &*of.namespace), ("limit", of.name)];
                to_const_gauge(value(of)).encode(family.encode_family(&labels)?)
            })
        };
        let help = "What a namespace uses, from 80 % of a limit on or while it is refused. The 100 fullest are listed";
        encode("tenure_namespace_usage", help, |of| of.used)?;
        encode("tenure_namespace_limit", "The limit that a namespace is near", |of| of.limit)?;
        encode("tenure_namespace_limit_reached", "1 while this limit refuses requests", |of| of.is_reached.into())
    });
}
