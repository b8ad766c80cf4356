//! Adds up the request metrics of REST and etcd's API into reads and writes. It must not record anything itself.

use super::operation::{Effect, OperationTotals, TrafficKind};
use super::routes::Operation;
use super::{State, etcd};
use tenure_telemetry::totals::{Durations, RequestTotals};

/// The requests that this member has served since it started.
#[derive(Debug, Default)]
pub struct Traffic {
    pub reads: RequestTotals,
    pub writes: RequestTotals,
}

impl Traffic {
    pub fn read(state: &State) -> Self {
        let rest = Operation::ALL.iter().filter_map(|operation| {
            let def = operation.def();
            let waits = def.effect == Effect::Streams || def.route.path.ends_with("/hold");
            Some(OperationTotals {
                kind: def.traffic_kind()?,
                waits,
                totals: state.http.read_totals(operation.index())?,
            })
        });
        let mut traffic = Self::default();
        for OperationTotals { kind, waits, mut totals } in rest.chain(etcd::read_method_totals(&state.grpc)) {
            if waits {
                totals.durations = Durations::default();
            }
            match kind {
                TrafficKind::Read => traffic.reads.add(totals),
                TrafficKind::Write => traffic.writes.add(totals),
            }
        }
        traffic
    }
}
