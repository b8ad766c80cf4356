//! `bench watch`: many watches and one writer at a fixed rate. It measures the time from sending each change to the
//! member until a watch receives it.
//!
//! Every value begins with the time at which it was sent, taken from the clock that the streams also read. Over REST
//! each stream has its own connection, as with browsers and scripts. Over etcd's gRPC a few streams carry many watches
//! each, as with etcd's clients.

use super::cost::{self, ResourceUsage};
use super::http::{self, HttpConnection};
use super::keys::Keyspace;
use super::tally::{Latency, LatencyRecorder, format_cost, format_latency, per_second};
use super::transport;
use crate::args::BenchWatch;
use crate::client::Endpoint;
use crate::client::etcd::{Etcd, Login};
use bytes::Bytes;
use serde::Serialize;
use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::{Clock as _, TaskSet};
use tenure_shell::exit::CliError;
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::{Session, print_note};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Semaphore;

/// Number of digits in the timestamp at the start of a value.
const STAMP_DIGITS: usize = 16;
/// Defaults: the number of streams over REST, the number over gRPC, and the watches per gRPC stream.
const REST_STREAMS: u64 = 1000;
const GRPC_STREAMS: u64 = 10;
const WATCHES_PER_STREAM: u64 = 100;
/// Maximum number of streams being opened at once.
const OPENING_MAX: usize = 64;
/// After the last write, outstanding events count as missing once nothing has arrived for this long.
const QUIET_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct StreamState {
    deliveries: LatencyRecorder,
    open_streams: AtomicU64,
    broken_streams: AtomicU64,
    /// The credential headers for each request.
    authorization: String,
}

/// The number of streams, and of watches on each.
#[derive(Debug, Clone, Copy)]
struct WatchLayout {
    streams: u64,
    watches_per_stream: u64,
}

#[derive(Debug, Serialize)]
struct Report {
    streams: u64,
    watches: u64,
    broken: u64,
    keys: u64,
    writes: u64,
    writes_per_s: f64,
    expected: u64,
    delivered: u64,
    delivered_per_s: f64,
    latency_us: Latency,
    server_cpu_s: Option<f64>,
    server_cpu_us_per_event: Option<f64>,
    server_rss_bytes: Option<f64>,
    server_rss_bytes_per_stream: Option<f64>,
}

pub(super) async fn measure_delivery(args: &BenchWatch, session: &mut Session) -> Result<(), CliError> {
    let keys = Arc::new(Keyspace::new(&args.key_prefix, args.key_size, args.key_space)?);
    let shared = Arc::new(StreamState {
        deliveries: LatencyRecorder::new()?,
        open_streams: AtomicU64::new(0),
        broken_streams: AtomicU64::new(0),
        authorization: http::format_auth_headers(session.client.credentials()),
    });
    let crowd = WatchLayout {
        streams: args.streams.unwrap_or(if args.grpc { GRPC_STREAMS } else { REST_STREAMS }),
        watches_per_stream: if args.grpc { args.watches_per_stream.unwrap_or(WATCHES_PER_STREAM) } else { 1 },
    };
    let endpoints = session.client.endpoints();
    let dialled = match args.grpc {
        true => transport::grpc_connection_count(args.connections, endpoints.len()).min(crowd.streams),
        false => 0,
    };
    let dialled = transport::connect_grpc(endpoints, session.client.credentials(), dialled)
        .await
        .map_err(CliError::unavailable)?;
    let idle = cost::sample_usage(&session.client).await;
    let tasks = TaskSet::new();
    let opening = Arc::new(Semaphore::new(OPENING_MAX));
    for (index, endpoint) in (0..crowd.streams).zip(endpoints.iter().cycle()) {
        let turn = usize::try_from(index).unwrap_or(0).checked_rem(dialled.len());
        let (opening, shared) = (Arc::clone(&opening), Arc::clone(&shared));
        match turn.and_then(|turn| dialled.get(turn)) {
            Some(etcd) => {
                let watches = index * crowd.watches_per_stream..(index + 1) * crowd.watches_per_stream;
                let watched = watches.map(|watch| keys.key_bytes(watch % args.key_space)).collect();
                tasks.spawn_until_stop("bench stream", run_grpc_stream(etcd.clone(), watched, opening, shared));
            }
            None => {
                let key = key_string(&keys, index % args.key_space);
                tasks.spawn_until_stop("bench stream", run_rest_stream(endpoint.clone(), key, opening, shared));
            }
        }
    }
    while shared.open_streams.load(Ordering::Relaxed) + shared.broken_streams.load(Ordering::Relaxed) < crowd.streams {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let open = shared.open_streams.load(Ordering::Relaxed);
    print_note(&format!("opened {open} watch {}", if open == 1 { "stream" } else { "streams" }));
    let before = cost::sample_usage(&session.client).await;
    let began = shared.deliveries.clock.monotonic();
    let counts = write_at_fixed_rate(args, session, &keys, crowd, &shared).await?;
    let took = shared.deliveries.clock.monotonic().saturating_sub(began);
    wait_for_deliveries(&shared, counts.expected).await;
    let after = cost::sample_usage(&session.client).await;
    let broken = shared.broken_streams.load(Ordering::Relaxed);
    tasks.stop(Duration::from_secs(5)).await;
    let report = Report::new(Counts { broken, ..counts }, &shared, took, &idle, &before, &after);
    match session.mode {
        Mode::Human => report.print_table(&mut session.out)?,
        _ => session.out.print_json(&report)?,
    }
    // The numbers are meaningless if events are missing.
    let complete = broken == 0 && report.delivered == report.expected;
    let message = format!("{} of {} events arrived, {broken} streams broke", report.delivered, report.expected);
    if complete { Ok(()) } else { Err(CliError::unavailable(message)) }
}

fn key_string(keys: &Keyspace, number: u64) -> String {
    let mut name = Vec::new();
    keys.write_key(number, &mut name);
    String::from_utf8_lossy(&name).into_owned()
}

/// Writes at the given rate, and counts the writes and the events that they must cause.
async fn write_at_fixed_rate(
    args: &BenchWatch,
    session: &Session,
    keys: &Keyspace,
    crowd: WatchLayout,
    shared: &StreamState,
) -> Result<Counts, CliError> {
    let watches = crowd.streams * crowd.watches_per_stream;
    let mut writer = Writer::open(session, args.grpc).await?;
    let size = usize::try_from(args.value_size).unwrap_or(0).max(STAMP_DIGITS);
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / u32::try_from(args.rate).unwrap_or(u32::MAX));
    let began = shared.deliveries.clock.monotonic();
    let (mut writes, mut expected) = (0, 0);
    while shared.deliveries.clock.monotonic().saturating_sub(began) < args.duration {
        ticks.tick().await;
        let number = writes % args.key_space;
        let mut value = Vec::with_capacity(size);
        let sent_us = shared.deliveries.clock.monotonic().as_micros();
        // Writing to a Vec cannot fail.
        write!(value, "{sent_us:0STAMP_DIGITS$}").ok();
        value.resize(size, b'x');
        writer.put(keys, number, value).await?;
        writes += 1;
        // Watches are assigned to keys round-robin.
        expected += watches / args.key_space + u64::from(number < watches % args.key_space);
    }
    Ok(Counts { layout: crowd, keys: args.key_space, writes, expected, broken: 0 })
}

enum Writer {
    Rest { wire: HttpConnection, authorization: String },
    Grpc(Box<Etcd>),
}

impl Writer {
    async fn open(session: &Session, grpc: bool) -> Result<Self, CliError> {
        let (endpoint, credentials) = (&session.client.endpoints()[0], session.client.credentials());
        let lost = |error: &dyn std::fmt::Display| CliError::unavailable(format!("the writer's connection: {error}"));
        if grpc {
            let (etcd, _) = Etcd::connect(vec![endpoint.clone()], Login::Shown(credentials.clone()))
                .await
                .map_err(|error| lost(&error))?;
            return Ok(Self::Grpc(Box::new(etcd)));
        }
        let wire = HttpConnection::open(endpoint).await.map_err(|error| lost(&error))?;
        Ok(Self::Rest { wire, authorization: http::format_auth_headers(credentials) })
    }

    async fn put(&mut self, keys: &Keyspace, number: u64, value: Vec<u8>) -> Result<(), CliError> {
        match self {
            Self::Rest { wire, authorization } => {
                let (key, size) = (key_string(keys, number), value.len());
                let head = format!("PUT /v1/kv/{key} HTTP/1.1\r\nHost: localhost\r\n{authorization}");
                let mut request = format!("{head}Content-Length: {size}\r\n\r\n").into_bytes();
                request.extend_from_slice(&value);
                match wire.send_discarding_body(&request).await.map(|head| head.status) {
                    Ok(200..=299) => Ok(()),
                    Ok(status) => Err(CliError::unavailable(format!("a write returned status {status}"))),
                    Err(error) => Err(CliError::unavailable(format!("the writer's connection: {error}"))),
                }
            }
            Self::Grpc(etcd) => etcd
                .put(keys.key_bytes(number), value.into())
                .await
                .map_err(|error| CliError::unavailable(format!("a write failed: {error}"))),
        }
    }
}

/// Waits until all events have arrived, or none has for `QUIET_MAX`.
async fn wait_for_deliveries(shared: &StreamState, expected: u64) {
    let (mut seen, mut at) = (0, shared.deliveries.clock.monotonic());
    loop {
        let delivered = shared.deliveries.operations.load(Ordering::Relaxed);
        let now = shared.deliveries.clock.monotonic();
        if delivered != seen {
            (seen, at) = (delivered, now);
        }
        if delivered >= expected || now.saturating_sub(at) > QUIET_MAX {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Reads one REST watch stream until it breaks or is stopped.
async fn run_rest_stream(endpoint: Endpoint, key: String, opening: Arc<Semaphore>, shared: Arc<StreamState>) {
    if read_rest_events(&endpoint, &key, &opening, &shared).await.is_err() {
        shared.broken_streams.fetch_add(1, Ordering::Relaxed);
    }
}

/// Reads the watches on one gRPC stream until it breaks or is stopped.
async fn run_grpc_stream(etcd: Etcd, keys: Vec<Bytes>, opening: Arc<Semaphore>, shared: Arc<StreamState>) {
    // Stopping the streams drops this future, so it only returns if the stream broke.
    if read_grpc_events(&etcd, keys, &opening, &shared).await.is_none() {
        shared.broken_streams.fetch_add(1, Ordering::Relaxed);
    }
}

async fn read_grpc_events(etcd: &Etcd, keys: Vec<Bytes>, opening: &Semaphore, shared: &StreamState) -> Option<()> {
    let turn = opening.acquire().await.ok()?;
    let mut watches = etcd.watch_keys(keys, 0).await.ok()?;
    drop(turn);
    shared.open_streams.fetch_add(1, Ordering::Relaxed);
    loop {
        let events = watches.next().await.ok()?;
        let now_us = shared.deliveries.now_us();
        for event in &events {
            let sent_us = event.kv.as_ref().and_then(|kv| parse_digits(kv.value.get(..STAMP_DIGITS)?));
            if let Some(sent_us) = sent_us {
                shared.deliveries.record(now_us.saturating_sub(sent_us));
            }
        }
    }
}

fn parse_digits(digits: &[u8]) -> Option<u64> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

async fn read_rest_events(
    endpoint: &Endpoint,
    key: &str,
    opening: &Semaphore,
    shared: &StreamState,
) -> std::io::Result<()> {
    let broken = || std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
    let turn = opening.acquire().await.map_err(|_| broken())?;
    let mut stream = endpoint.dial().await?;
    let request = format!("GET /v1/watch?key={key} HTTP/1.1\r\nHost: localhost\r\n{}\r\n", shared.authorization);
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut buffer = Vec::with_capacity(1 << 10);
    while !buffer.windows(4).any(|window| window == b"\r\n\r\n") {
        if stream.read_buf(&mut buffer).await? == 0 {
            return Err(broken());
        }
    }
    if !buffer.starts_with(b"HTTP/1.1 200") {
        return Err(broken());
    }
    drop(turn);
    shared.open_streams.fetch_add(1, Ordering::Relaxed);
    loop {
        let now_us = shared.deliveries.now_us();
        let mut rest = &buffer[..];
        // Process complete lines. Chunk framing between them is not JSON and is skipped.
        while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
            if let Some(sent_us) = parse_send_time(&rest[..end]) {
                shared.deliveries.record(now_us.saturating_sub(sent_us));
            }
            rest = &rest[end + 1..];
        }
        let used = buffer.len() - rest.len();
        buffer.drain(..used);
        if stream.read_buf(&mut buffer).await? == 0 {
            return Err(broken());
        }
    }
}

/// Returns the timestamp at the start of the value in a JSON line.
fn parse_send_time(line: &[u8]) -> Option<u64> {
    const BEFORE: &[u8] = b"\"value\":\"";
    let at = line.windows(BEFORE.len()).position(|window| window == BEFORE)? + BEFORE.len();
    parse_digits(line.get(at..at + STAMP_DIGITS)?)
}

/// The size of a run and its resulting counts.
#[derive(Debug, Clone, Copy)]
struct Counts {
    layout: WatchLayout,
    keys: u64,
    writes: u64,
    expected: u64,
    broken: u64,
}

impl Report {
    #[expect(clippy::cast_precision_loss, reason = "means for people")]
    fn new(
        counts: Counts,
        shared: &StreamState,
        took: Duration,
        idle: &ResourceUsage,
        before: &ResourceUsage,
        after: &ResourceUsage,
    ) -> Self {
        let Counts { layout: crowd, keys, writes, expected, broken } = counts;
        let delivered = shared.deliveries.operations.load(Ordering::Relaxed);
        let cpu = after.server_cpu_s.zip(before.server_cpu_s).map(|(after, before)| after - before);
        let grown = before.server_rss_bytes.zip(idle.server_rss_bytes).map(|(open, idle)| open - idle);
        Self {
            streams: crowd.streams,
            watches: crowd.streams * crowd.watches_per_stream,
            broken,
            keys,
            writes,
            writes_per_s: per_second(writes, took),
            expected,
            delivered,
            delivered_per_s: per_second(delivered, took),
            latency_us: shared.deliveries.latency_summary(),
            server_cpu_s: cpu,
            server_cpu_us_per_event: cpu.filter(|_| delivered > 0).map(|cpu| cpu * 1e6 / delivered as f64),
            server_rss_bytes: after.server_rss_bytes,
            server_rss_bytes_per_stream: grown.map(|grown| grown / crowd.streams as f64),
        }
    }

    fn print_table(&self, out: &mut Printer) -> Result<(), CliError> {
        let header = [
            "STREAMS",
            "WATCHES",
            "KEYS",
            "WRITES/S",
            "EVENTS",
            "EVENTS/S",
            "P50",
            "P99",
            "MAX",
            "SERVER CPU/EVENT",
            "SERVER RSS",
            "RSS/STREAM",
        ];
        let row = vec![
            self.streams.to_string(),
            self.watches.to_string(),
            self.keys.to_string(),
            format!("{:.0}", self.writes_per_s),
            self.delivered.to_string(),
            format!("{:.0}", self.delivered_per_s),
            format_latency(self.latency_us.p50),
            format_latency(self.latency_us.p99),
            format_latency(self.latency_us.max),
            format_cost(self.server_cpu_us_per_event, 1.0, "µs"),
            format_cost(self.server_rss_bytes, 1_048_576.0, "MiB"),
            format_cost(self.server_rss_bytes_per_stream, 1024.0, "KiB"),
        ];
        out.print_table(&header, vec![row])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn send_time_is_parsed_from_an_event_line() {
        let line = br#"{"type":"put","revision":42,"key":"b/1","value":"0000000000123456xxx","version":2}"#;
        assert_eq!(parse_send_time(line), Some(123_456));
        for other in [&br#"{"type":"bookmark","revision":42}"#[..], b"1f\r", br#""value":"12"#] {
            assert_eq!(parse_send_time(other), None);
        }
    }
}
