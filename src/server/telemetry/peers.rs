//! Metrics for traffic and calls between members, counted by peer id. The list of peers and their labels is fetched at
//! each scrape. So every peer has its series before anything fails, and a removed member's series disappears.

use super::SECONDS;
use super::sampled::encode_labelled_series;
use parking_lot::Mutex;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::Histogram;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub struct PeerMetrics {
    /// Message bytes, excluding HTTP/2 and TLS overhead.
    pub sent_bytes: Counter,
    pub received_bytes: Counter,
    calls: Arc<Mutex<BTreeMap<u64, PeerCalls>>>,
}

/// Calls to one peer.
#[derive(Debug, Clone)]
pub struct PeerCalls {
    pub failures: Counter,
    /// The round-trip time of heartbeats.
    pub round_trip: Histogram,
}

impl Default for PeerCalls {
    fn default() -> Self {
        Self { failures: Counter::default(), round_trip: Histogram::new(SECONDS) }
    }
}

impl PeerMetrics {
    /// Returns the metrics for calls to one peer. Keep the result, to avoid a lookup on every call.
    #[must_use]
    pub fn calls_to(&self, id: u64) -> PeerCalls {
        self.calls.lock().entry(id).or_default().clone()
    }

    /// Writes one series for each peer, given by its id and the value of its label.
    pub(super) fn encode_series(
        &self,
        encoder: &mut DescriptorEncoder<'_>,
        round_trip: &str,
        failures: &str,
        label: &str,
        peers: &[(u64, String)],
    ) -> fmt::Result {
        let calls: Vec<(&String, PeerCalls)> = peers.iter().map(|(id, value)| (value, self.calls_to(*id))).collect();
        let round_trips = calls.iter().map(|(value, calls)| (value, calls.round_trip.clone()));
        let help = "Round-trip time of heartbeats. Only the leader measures it";
        encode_labelled_series(encoder, round_trip, help, label, round_trips)?;
        let failed = calls.iter().map(|(value, calls)| (value, calls.failures.clone()));
        encode_labelled_series(encoder, failures, "Calls to the member that failed", label, failed)
    }
}
