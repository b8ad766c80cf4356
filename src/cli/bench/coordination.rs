//! `bench lock`, `bench lease` and `bench replay`: the cost of coordination. They measure lock hand-over between
//! contenders that each have a lease and release at once; keep-alives; writes while many leases expire at the same
//! moment; and one watch that replays history.

use super::cost;
use super::grpc;
use super::http::{self, HttpConnection, connection_error};
use super::keys::{FILL_TXN_KEYS, REPLAY_KEYS};
use super::tally::LatencyRecorder;
use crate::args::{BenchLease, BenchLock, BenchReplay};
use crate::client::{Client, Credentials, Endpoint};
use futures_util::future::{join_all, try_join_all};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::{Clock as _, Entropy as _, SystemClock, SystemEntropy};
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, print_note};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// Interval for polling whether the leases have expired.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between the writes of each bystander.
const BYSTANDER_EVERY: Duration = Duration::from_millis(10);
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(120);

/// A connection and the authorization headers to send on it.
#[derive(Debug)]
pub(super) struct AuthConnection {
    wire: HttpConnection,
    authorization: String,
}

impl AuthConnection {
    pub(super) async fn open(endpoint: &Endpoint, credentials: &Credentials) -> io::Result<Self> {
        Ok(Self { wire: HttpConnection::open(endpoint).await?, authorization: http::format_auth_headers(credentials) })
    }
}

fn encode_request(method: &str, target: &str, authorization: &str, body: &str) -> Vec<u8> {
    let kind = if body.is_empty() { "" } else { "Content-Type: application/json\r\n" };
    let length = body.len();
    let head = format!("{method} {target} HTTP/1.1\r\nHost: localhost\r\n{authorization}{kind}");
    format!("{head}Content-Length: {length}\r\n\r\n{body}").into_bytes()
}

pub(super) async fn send_expecting_success(
    line: &mut AuthConnection,
    method: &str,
    target: &str,
    body: &str,
) -> io::Result<Vec<u8>> {
    let (status, told) =
        line.wire.send_and_read_body(&encode_request(method, target, &line.authorization, body)).await?;
    if (200..300).contains(&status) {
        return Ok(told);
    }
    let told = String::from_utf8_lossy(&told).into_owned();
    Err(io::Error::other(format!("{method} {target} returned status {status}: {}", told.trim_end())))
}

/// Returns `count` endpoints, chosen round-robin.
pub(super) fn round_robin_endpoints(session: &Session, count: u64) -> Vec<Endpoint> {
    let all = session.client.endpoints();
    (0..count).zip(all.iter().cycle()).map(|(_, endpoint)| endpoint.clone()).collect()
}

pub(super) async fn measure_lock_handover(args: &BenchLock, session: &mut Session) -> Result<(), CliError> {
    if args.grpc {
        return grpc::measure_lock_handover(args, session).await;
    }
    let tally = LatencyRecorder::new()?;
    let released_us = AtomicU64::new(0);
    let first = SystemEntropy.next_u64() >> 2;
    let credentials = session.client.credentials();
    let before = cost::sample_usage(&session.client).await;
    let began = tally.clock.monotonic();
    let contenders =
        round_robin_endpoints(session, args.contenders).into_iter().zip(first..).map(|(endpoint, lease)| {
            let (tally, released_us) = (&tally, &released_us);
            async move {
                let mut wire = AuthConnection::open(&endpoint, credentials).await?;
                send_expecting_success(&mut wire, "POST", &format!("/v1/leases?ttl=10m&id={lease:x}"), "").await?;
                while tally.clock.monotonic().saturating_sub(began) < args.duration {
                    send_expecting_success(
                        &mut wire,
                        "POST",
                        &format!("/v1/locks/{}?wait=60s&lease={lease:x}", args.name),
                        "",
                    )
                    .await?;
                    // We hold the lock, so this timestamp was stored by the previous holder.
                    let released = released_us.load(Ordering::SeqCst);
                    if released > 0 {
                        tally.record(tally.now_us().saturating_sub(released));
                    }
                    released_us.store(tally.now_us(), Ordering::SeqCst);
                    send_expecting_success(
                        &mut wire,
                        "DELETE",
                        &format!("/v1/locks/{}/claims/{lease:016x}", args.name),
                        "",
                    )
                    .await?;
                }
                send_expecting_success(&mut wire, "DELETE", &format!("/v1/leases/{lease:x}"), "").await.map(drop)
            }
        });
    try_join_all(contenders).await.map_err(connection_error)?;
    let took = tally.clock.monotonic().saturating_sub(began);
    let after = cost::sample_usage(&session.client).await;
    tally.build_report("lock hand-over", took, &before, &after).print(session)
}

pub(super) async fn run_lease_bench(args: &BenchLease, session: &mut Session) -> Result<(), CliError> {
    match args.expire {
        Some(within) => measure_mass_expiry(args, within, session).await,
        None if args.grpc => grpc::measure_keep_alive(args, session).await,
        None => measure_keep_alive(args, session).await,
    }
}

async fn measure_keep_alive(args: &BenchLease, session: &mut Session) -> Result<(), CliError> {
    let tally = LatencyRecorder::new()?;
    let first = SystemEntropy.next_u64() >> 2;
    let each = args.leases.div_ceil(args.connections);
    let credentials = session.client.credentials();
    let mut wires = Vec::new();
    for endpoint in round_robin_endpoints(session, args.connections) {
        wires.push(AuthConnection::open(&endpoint, credentials).await.map_err(connection_error)?);
    }
    let of = |at: u64| first + at * each..first + (at + 1) * each;
    let grants = wires.iter_mut().zip(0..).map(|(wire, at)| async move {
        for lease in of(at) {
            send_expecting_success(wire, "POST", &format!("/v1/leases?ttl=10m&id={lease:x}"), "").await?;
        }
        Ok::<_, io::Error>(())
    });
    try_join_all(grants).await.map_err(connection_error)?;
    let before = cost::sample_usage(&session.client).await;
    let began = tally.clock.monotonic();
    let tally = &tally;
    let renewals = wires.iter_mut().zip(0..).map(|(wire, at)| async move {
        for lease in of(at).cycle() {
            let sent = tally.now_us();
            if Duration::from_micros(sent).saturating_sub(began) >= args.duration {
                break;
            }
            send_expecting_success(wire, "POST", &format!("/v1/leases/{lease:x}/keepalive"), "").await?;
            tally.record(tally.now_us().saturating_sub(sent));
        }
        Ok::<_, io::Error>(())
    });
    try_join_all(renewals).await.map_err(connection_error)?;
    let took = tally.clock.monotonic().saturating_sub(began);
    let after = cost::sample_usage(&session.client).await;
    let revokes = wires.iter_mut().zip(0..).map(|(wire, at)| async move {
        for lease in of(at) {
            send_expecting_success(wire, "DELETE", &format!("/v1/leases/{lease:x}"), "").await?;
        }
        Ok::<_, io::Error>(())
    });
    try_join_all(revokes).await.map_err(connection_error)?;
    tally.build_report("keep-alive", took, &before, &after).print(session)
}

/// Writes keys that all expire at the same moment, and measures how that affects other writers.
async fn measure_mass_expiry(args: &BenchLease, within: Duration, session: &mut Session) -> Result<(), CliError> {
    let tally = LatencyRecorder::new()?;
    let prefix = "bench-expire/";
    let began = tally.clock.monotonic();
    let at_ms = || u64::try_from(tally.clock.monotonic().saturating_sub(began).as_millis()).unwrap_or(u64::MAX);
    let end_ms = u64::try_from(within.as_millis()).unwrap_or(u64::MAX);
    let next = AtomicU64::new(0);
    let credentials = session.client.credentials();
    let writers = round_robin_endpoints(session, args.connections).into_iter().map(|endpoint| {
        let next = &next;
        async move {
            let mut wire = AuthConnection::open(&endpoint, credentials).await?;
            loop {
                let from = next.fetch_add(FILL_TXN_KEYS, Ordering::Relaxed);
                if from >= args.leases {
                    return Ok::<_, io::Error>(());
                }
                let left = end_ms.checked_sub(at_ms()).filter(|left| *left >= 1000);
                let left = left.ok_or_else(|| {
                    io::Error::other(
                        "granting the leases took too long: they would expire before the measurement starts",
                    )
                })?;
                let puts = (from..args.leases.min(from + FILL_TXN_KEYS))
                    .map(|at| format!(r#"{{"put":{{"key":"{prefix}{at}","value":"","ttl":"{left}ms"}}}}"#));
                let body = format!(r#"{{"then":[{}]}}"#, puts.collect::<Vec<_>>().join(","));
                send_expecting_success(&mut wire, "POST", "/v1/txn", &body).await?;
            }
        }
    });
    try_join_all(writers).await.map_err(connection_error)?;
    let left = Duration::from_millis(end_ms.saturating_sub(at_ms()));
    print_note(&format!("granted {} leases; they expire in {left:.1?}", args.leases));
    tokio::time::sleep(left.saturating_sub(Duration::from_secs(1))).await;
    let before = cost::sample_usage(&session.client).await;
    let gone = AtomicU64::new(0);
    let bystanders = round_robin_endpoints(session, args.bystanders).into_iter().enumerate().map(|(at, endpoint)| {
        let (gone, tally) = (&gone, &tally);
        async move {
            let mut wire = AuthConnection::open(&endpoint, credentials).await?;
            let mut ticks = tokio::time::interval(BYSTANDER_EVERY);
            while gone.load(Ordering::SeqCst) == 0 {
                ticks.tick().await;
                let sent = tally.now_us();
                send_expecting_success(&mut wire, "PUT", &format!("/v1/kv/bench-bystander/{at}"), "{}").await?;
                tally.record(tally.now_us().saturating_sub(sent));
            }
            Ok::<_, io::Error>(())
        }
    });
    let looking = async {
        let looked = wait_until_prefix_empty(session, prefix, &tally.clock, began + EXPIRY_TIMEOUT + within).await;
        gone.store(at_ms().max(1), Ordering::SeqCst);
        looked
    };
    let (looked, wrote) = tokio::join!(looking, join_all(bystanders));
    looked.map_err(connection_error)?;
    wrote.into_iter().collect::<io::Result<()>>().map_err(connection_error)?;
    let gone_ms = gone.load(Ordering::SeqCst);
    let after = cost::sample_usage(&session.client).await;
    let took = Duration::from_millis(gone_ms.saturating_sub(end_ms) + 1000);
    let mut report = tally.build_report("put beside an expiry", took, &before, &after);
    report.gone_after_s = Some(Duration::from_millis(gone_ms.saturating_sub(end_ms)).as_secs_f64());
    report.print(session)
}

/// Polls until no key with this prefix is left.
async fn wait_until_prefix_empty(
    session: &Session,
    prefix: &str,
    clock: &SystemClock,
    until: Duration,
) -> io::Result<()> {
    let mut wire = AuthConnection::open(&session.client.endpoints()[0], session.client.credentials()).await?;
    let target = format!("/v1/kv?prefix={prefix}&count_only");
    while clock.monotonic() < until {
        let told = send_expecting_success(&mut wire, "GET", &target, "").await?;
        if String::from_utf8_lossy(&told).contains("\"count\":0") {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(io::Error::other("the leases did not expire"))
}

/// Writes the requested number of revisions, then measures reading them on one watch stream.
pub(super) async fn measure_replay(args: &BenchReplay, session: &mut Session) -> Result<(), CliError> {
    if args.grpc {
        return grpc::measure_replay(args, session).await;
    }
    let tally = LatencyRecorder::new()?;
    let value = "x".repeat(usize::try_from(args.value_size).unwrap_or(0));
    let prefix = format!("bench-replay/{:x}/", SystemEntropy.next_u64());
    // Earlier revisions are not part of the run, and may have been compacted.
    let stood = fetch_revision(&session.client).await.map_err(connection_error)?;
    let next = AtomicU64::new(0);
    let credentials = session.client.credentials();
    let writers = round_robin_endpoints(session, args.connections).into_iter().map(|endpoint| {
        let (next, prefix, value) = (&next, &prefix, &value);
        async move {
            let mut wire = AuthConnection::open(&endpoint, credentials).await?;
            while next.fetch_add(1, Ordering::Relaxed) < args.revisions {
                let at = next.load(Ordering::Relaxed) % REPLAY_KEYS;
                send_expecting_success(&mut wire, "PUT", &format!("/v1/kv/{prefix}{at}"), value).await?;
            }
            Ok::<_, io::Error>(())
        }
    });
    try_join_all(writers).await.map_err(connection_error)?;
    let before = cost::sample_usage(&session.client).await;
    let began = tally.clock.monotonic();
    read_watch_events(&session.client, &prefix, stood, args.revisions).await.map_err(connection_error)?;
    let took = tally.clock.monotonic().saturating_sub(began);
    tally.record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    tally.operations.store(args.revisions, Ordering::Relaxed);
    let after = cost::sample_usage(&session.client).await;
    tally.build_report("replayed event", took, &before, &after).print(session)
}

/// Returns the store's current revision.
async fn fetch_revision(client: &Client) -> io::Result<u64> {
    let mut line = AuthConnection::open(&client.endpoints()[0], client.credentials()).await?;
    let told = send_expecting_success(&mut line, "GET", "/v1/kv?prefix=bench-replay/&count_only", "").await?;
    let told: serde_json::Value = serde_json::from_slice(&told)?;
    told["revision"].as_u64().ok_or_else(|| io::Error::other("the list response has no revision"))
}

async fn read_watch_events(client: &Client, prefix: &str, after: u64, events: u64) -> io::Result<()> {
    let mut stream = client.endpoints()[0].dial().await?;
    let target = format!("/v1/watch?prefix={prefix}&after={after}&bookmarks=off");
    stream.write_all(&encode_request("GET", &target, &http::format_auth_headers(client.credentials()), "")).await?;
    stream.flush().await?;
    let mut buffer = vec![0; 256 << 10];
    let mut seen = 0;
    // Count the lines that end with a brace. HTTP headers and chunk framing never do.
    let mut last = 0;
    while seen < events {
        let count = stream.read(&mut buffer).await?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        for byte in &buffer[..count] {
            seen += u64::from(last == b'}' && *byte == b'\n');
            last = *byte;
        }
    }
    Ok(())
}
