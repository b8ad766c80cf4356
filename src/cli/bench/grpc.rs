//! `bench lock`, `lease` and `replay` over etcd's gRPC: the same runs as over REST, against a member or an etcd.

use super::cost;
use super::http::connection_error;
use super::keys::REPLAY_KEYS;
use super::tally::LatencyRecorder;
use super::transport;
use crate::args::{BenchLease, BenchLock, BenchReplay};
use crate::client::etcd::{Etcd, EtcdError, KeepAliveStream, RangeQuery, range_end};
use bytes::Bytes;
use futures_util::future::try_join_all;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::{Clock as _, Entropy as _, SystemEntropy};
use tenure_model::KeyRange;
use tenure_shell::exit::CliError;
use tenure_shell::session::Session;

const LEASE_TTL_S: i64 = 600;

pub(super) async fn open_connections(session: &Session, count: u64) -> Result<Vec<Etcd>, CliError> {
    let (endpoints, credentials) = (session.client.endpoints(), session.client.credentials());
    transport::connect_grpc(endpoints, credentials, count).await.map_err(connection_error)
}

/// Returns a random start for a range of lease ids, so that they do not collide with other leases.
fn random_first_lease_id() -> i64 {
    i64::try_from(SystemEntropy.next_u64() >> 2).unwrap_or(1)
}

fn saturating_i64(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) async fn measure_lock_handover(args: &BenchLock, session: &mut Session) -> Result<(), CliError> {
    let tally = LatencyRecorder::new()?;
    let released_us = AtomicU64::new(0);
    let first = random_first_lease_id();
    let connections = open_connections(session, args.connections.unwrap_or(args.contenders)).await?;
    let before = cost::sample_usage(&session.client).await;
    let began = tally.clock.monotonic();
    let contenders = (0..args.contenders).zip(connections.iter().cycle()).map(|(contender, etcd)| {
        let (tally, released_us, lease) = (&tally, &released_us, first + saturating_i64(contender));
        let name = Bytes::copy_from_slice(args.name.as_bytes());
        async move {
            etcd.grant_lease(lease, LEASE_TTL_S).await?;
            while tally.clock.monotonic().saturating_sub(began) < args.duration {
                let held = etcd.lock(name.clone(), lease).await?;
                // We hold the lock, so this timestamp was stored by the previous holder.
                let released = released_us.load(Ordering::SeqCst);
                if released > 0 {
                    tally.record(tally.now_us().saturating_sub(released));
                }
                released_us.store(tally.now_us(), Ordering::SeqCst);
                etcd.unlock(held).await?;
            }
            etcd.revoke_lease(lease).await
        }
    });
    try_join_all(contenders).await.map_err(CliError::unavailable)?;
    let took = tally.clock.monotonic().saturating_sub(began);
    let after = cost::sample_usage(&session.client).await;
    tally.build_report("lock hand-over", took, &before, &after).print(session)
}

pub(super) async fn measure_keep_alive(args: &BenchLease, session: &mut Session) -> Result<(), CliError> {
    let tally = LatencyRecorder::new()?;
    let first = random_first_lease_id();
    let each = args.leases.div_ceil(args.connections);
    let of =
        |connection: u64| (connection * each..(connection + 1) * each).map(move |lease| first + saturating_i64(lease));
    let connections = open_connections(session, args.connections).await?;
    let granted = connections.iter().zip(0..).map(|(etcd, connection)| async move {
        for lease in of(connection) {
            etcd.grant_lease(lease, LEASE_TTL_S).await?;
        }
        etcd.open_keep_alive_stream(of(connection).next().unwrap_or(first)).await
    });
    let mut streams: Vec<KeepAliveStream> = try_join_all(granted).await.map_err(CliError::unavailable)?;
    let before = cost::sample_usage(&session.client).await;
    let began = tally.clock.monotonic();
    let counted = &tally;
    let renewals = streams.iter_mut().zip(0..).map(|(stream, connection)| async move {
        for lease in of(connection).cycle() {
            let sent = counted.now_us();
            if Duration::from_micros(sent).saturating_sub(began) >= args.duration {
                break;
            }
            stream.renew(lease).await?;
            counted.record(counted.now_us().saturating_sub(sent));
        }
        Ok::<_, EtcdError>(())
    });
    try_join_all(renewals).await.map_err(CliError::unavailable)?;
    let took = tally.clock.monotonic().saturating_sub(began);
    let after = cost::sample_usage(&session.client).await;
    let revoked = connections.iter().zip(0..).map(|(etcd, connection)| async move {
        for lease in of(connection) {
            etcd.revoke_lease(lease).await?;
        }
        Ok::<_, EtcdError>(())
    });
    try_join_all(revoked).await.map_err(CliError::unavailable)?;
    tally.build_report("keep-alive", took, &before, &after).print(session)
}

pub(super) async fn measure_replay(args: &BenchReplay, session: &mut Session) -> Result<(), CliError> {
    let tally = LatencyRecorder::new()?;
    let value = Bytes::from("x".repeat(usize::try_from(args.value_size).unwrap_or(0)));
    let prefix = format!("bench-replay/{:x}/", SystemEntropy.next_u64());
    let endpoints = session.client.endpoints().len();
    let connections =
        open_connections(session, transport::grpc_connection_count(None, endpoints).min(args.connections)).await?;
    let span = RangeQuery { key: Bytes::from(prefix.clone()), ..RangeQuery::default() };
    let stood = connections[0].read_range_summary(span).await.map_err(CliError::unavailable)?.revision;
    let next = AtomicU64::new(0);
    let writers = (0..args.connections).zip(connections.iter().cycle()).map(|(_, etcd)| {
        let (next, prefix, value) = (&next, &prefix, &value);
        async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= args.revisions {
                    return Ok::<_, EtcdError>(());
                }
                etcd.put(format!("{prefix}{}", number % REPLAY_KEYS).into(), value.clone()).await?;
            }
        }
    });
    try_join_all(writers).await.map_err(CliError::unavailable)?;
    let before = cost::sample_usage(&session.client).await;
    let began = tally.clock.monotonic();
    let KeyRange { start, end } = KeyRange::prefix(prefix);
    let watched = connections[0].watch_range((start, range_end(end)), stood + 1).await;
    let mut watched = watched.map_err(CliError::unavailable)?;
    let mut seen = 0;
    while seen < args.revisions {
        let events = watched.next().await.map_err(CliError::unavailable)?;
        seen += u64::try_from(events.len()).unwrap_or(0);
    }
    let took = tally.clock.monotonic().saturating_sub(began);
    tally.record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    tally.operations.store(args.revisions, Ordering::Relaxed);
    let after = cost::sample_usage(&session.client).await;
    tally.build_report("replayed event", took, &before, &after).print(session)
}
