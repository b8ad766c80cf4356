//! Metrics that are sampled at each scrape, so that no code has to keep them up to date. It must not know what they
//! measure.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeCounterValue, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use std::fmt::{self, Debug};

/// A gauge's name, help text and value.
pub(super) type GaugeSample = (&'static str, &'static str, u64);

/// Registers one gauge per row. Call it once per registry. `sample` is called at each scrape.
pub(super) fn register_gauges<const N: usize>(
    registry: &mut Registry,
    sample: impl Fn() -> [GaugeSample; N] + Send + Sync + 'static,
) {
    register_scrape_callback(registry, move |encoder| {
        sample().into_iter().try_for_each(|(name, help, value)| encode_gauge(encoder, name, help, value))
    });
}

/// Registers a callback that writes its own metrics into each scrape. Use it for metrics with labels.
pub(super) fn register_scrape_callback<F>(registry: &mut Registry, write: F)
where
    F: Fn(&mut DescriptorEncoder<'_>) -> fmt::Result + Send + Sync + 'static,
{
    registry.register_collector(Box::new(CallbackCollector(write)));
}

struct CallbackCollector<F>(F);

impl<F> Debug for CallbackCollector<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sampled")
    }
}

impl<F> Collector for CallbackCollector<F>
where
    F: Fn(&mut DescriptorEncoder<'_>) -> fmt::Result + Send + Sync + 'static,
{
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        (self.0)(&mut encoder)
    }
}

pub(super) fn to_const_gauge(value: u64) -> ConstGauge<i64> {
    ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX))
}

/// Writes one gauge into a scrape.
pub(super) fn encode_gauge(encoder: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: u64) -> fmt::Result {
    let metric = to_const_gauge(value);
    metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
}

/// Writes one counter into a scrape.
pub(super) fn encode_counter(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: impl EncodeCounterValue,
) -> fmt::Result {
    let metric = ConstCounter::new(value);
    metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
}

/// Writes a metric with one series per label value. Writes nothing if there are no series.
pub(super) fn encode_labelled_series<M: EncodeMetric>(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    label: &str,
    series: impl IntoIterator<Item = (impl AsRef<str>, M)>,
) -> fmt::Result {
    let mut series = series.into_iter().peekable();
    let Some((_, first)) = series.peek() else { return Ok(()) };
    let mut family = encoder.encode_descriptor(name, help, None, first.metric_type())?;
    series.try_for_each(|(value, metric)| metric.encode(family.encode_family(&[(label, value.as_ref())])?))
}
