//! The API that a benchmark uses. With REST or etcd's JSON gateway, each client has its own HTTP/1.1 connection. With
//! etcd's gRPC, clients share a few HTTP/2 connections, as in etcd's own `benchmark`.

use super::http::HttpConnection;
use super::keys::{Keyspace, Values};
use super::request::{Operation, RequestEncoder};
use crate::args::BenchLoad;
use crate::client::etcd::{Etcd, EtcdError, Login, RangeQuery, Write, range_end};
use crate::client::{Credentials, Endpoint};
use futures_util::future::try_join_all;
use std::sync::Arc;
use tenure_model::KeyRange;

/// Default number of clients.
const DEFAULT_CLIENTS: u64 = 64;
/// Default number of HTTP/2 connections to each endpoint.
const CONNECTIONS_PER_ENDPOINT: u64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Api {
    Rest,
    Gateway,
    Grpc,
}

/// The API that a benchmark uses, and its number of connections and clients.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionPlan {
    pub(super) api: Api,
    pub(super) connections: u64,
    /// Number of clients. Each has one request in flight at a time.
    pub(super) clients: u64,
}

/// The reason why a request failed.
#[derive(Debug)]
pub(super) struct RequestFailure {
    pub(super) reason: String,
    /// Whether the connection was lost.
    pub(super) is_connection_lost: bool,
}

impl From<EtcdError> for RequestFailure {
    fn from(error: EtcdError) -> Self {
        Self { is_connection_lost: matches!(error, EtcdError::Unavailable { .. }), reason: error.to_string() }
    }
}

impl ConnectionPlan {
    pub(super) fn from_args(load: &BenchLoad, endpoints: usize) -> Self {
        let door = match (load.grpc, load.etcd) {
            (true, _) => Api::Grpc,
            (_, true) => Api::Gateway,
            _ => Api::Rest,
        };
        if door != Api::Grpc {
            let clients = load.connections.unwrap_or(DEFAULT_CLIENTS);
            return Self { api: door, connections: clients, clients };
        }
        let clients = load.clients.unwrap_or(DEFAULT_CLIENTS);
        Self { api: door, connections: grpc_connection_count(load.connections, endpoints).min(clients), clients }
    }
}

/// Returns the number of HTTP/2 connections to open: as requested, or by default a few per endpoint.
pub(super) fn grpc_connection_count(asked: Option<u64>, endpoints: usize) -> u64 {
    asked.unwrap_or_else(|| CONNECTIONS_PER_ENDPOINT * u64::try_from(endpoints).unwrap_or(1))
}

impl Api {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Rest => "rest",
            Self::Gateway => "etcd-json",
            Self::Grpc => "etcd-grpc",
        }
    }
}

/// Opens `count` gRPC connections, spread round-robin over the endpoints.
pub(super) async fn connect_grpc(
    endpoints: &[Endpoint],
    credentials: &Credentials,
    count: u64,
) -> Result<Vec<Etcd>, String> {
    let shown = || Login::Shown(credentials.clone());
    let dialled =
        (0..count).zip(endpoints.iter().cycle()).map(|(_, endpoint)| Etcd::connect(vec![endpoint.clone()], shown()));
    let dialled = try_join_all(dialled).await.map_err(|error| error.to_string())?;
    Ok(dialled.into_iter().map(|(etcd, _)| etcd).collect())
}

/// One client's connection, with the state it needs to build requests.
pub(super) enum ClientConnection {
    Http { endpoint: Endpoint, requests: Box<RequestEncoder>, request: Vec<u8>, wire: Option<HttpConnection> },
    Grpc { etcd: Box<Etcd>, keys: Arc<Keyspace>, values: Values },
}

impl ClientConnection {
    pub(super) fn new_http(endpoint: Endpoint, requests: RequestEncoder, wire: Option<HttpConnection>) -> Self {
        Self::Http { endpoint, requests: Box::new(requests), request: Vec::with_capacity(64 << 10), wire }
    }

    /// Sends one request and reads the whole response. If the connection is lost, the next call reconnects.
    pub(super) async fn send_request(&mut self, ask: Operation<'_>) -> Result<(), RequestFailure> {
        match self {
            Self::Http { endpoint, requests, request, wire } => {
                requests.encode_operation(request, ask);
                let outcome = send_http_request(endpoint, request, wire).await;
                if outcome.is_err() {
                    *wire = None;
                }
                match outcome {
                    Ok(200..=299) => Ok(()),
                    Ok(status) => Err(RequestFailure { reason: format!("status {status}"), is_connection_lost: false }),
                    Err(error) => Err(RequestFailure { reason: error.to_string(), is_connection_lost: true }),
                }
            }
            Self::Grpc { etcd, keys, values } => send_grpc_request(etcd, keys, values, ask).await,
        }
    }
}

async fn send_http_request(
    endpoint: &Endpoint,
    request: &[u8],
    wire: &mut Option<HttpConnection>,
) -> std::io::Result<u16> {
    let connection = match wire {
        Some(connection) => connection,
        None => wire.insert(HttpConnection::open(endpoint).await?),
    };
    let head = connection.send_discarding_body(request).await?;
    if head.closes_connection {
        *wire = None;
    }
    Ok(head.status)
}

async fn send_grpc_request(
    etcd: &Etcd,
    keys: &Keyspace,
    values: &mut Values,
    ask: Operation<'_>,
) -> Result<(), RequestFailure> {
    let (span, wanted) = match ask {
        Operation::Put { key } => {
            return Ok(etcd.put(keys.key_bytes(key), values.next_value()).await?);
        }
        Operation::Txn { keys: numbers } => {
            let put = |number: &u64| Write::Put { key: keys.key_bytes(*number), value: values.next_value(), lease: 0 };
            etcd.write_in_txn(numbers.iter().map(put).collect()).await?;
            return Ok(());
        }
        Operation::Get { key, stale } => {
            (RangeQuery { key: keys.key_bytes(key), serializable: stale, ..RangeQuery::default() }, 1)
        }
        Operation::Range { from, limit, stale } => {
            let (key, end) = (keys.key_bytes(from), keys.key_bytes(from + limit));
            (RangeQuery { key, end, serializable: stale, ..RangeQuery::default() }, limit)
        }
        Operation::Count { stale } => {
            let KeyRange { start, end } = keys.range();
            (
                RangeQuery {
                    key: start,
                    end: range_end(end),
                    serializable: stale,
                    count_only: true,
                    ..RangeQuery::default()
                },
                0,
            )
        }
    };
    let found = etcd.read_range_summary(span).await?;
    // A server that returns too few keys would look faster than it is.
    if found.count < wanted || usize::try_from(wanted).is_ok_and(|wanted| found.kvs < wanted) {
        return Err(RequestFailure {
            reason: format!("{} keys instead of {wanted}", found.kvs),
            is_connection_lost: false,
        });
    }
    Ok(())
}
