//! `bench cas`: clients that compete to update one key with compare-and-swap.
//!
//! Each attempt is one transaction: it writes the key if its version is the expected one, and reads it otherwise. Only
//! successful swaps count as operations, so the cost of the failed attempts is included in theirs. It must not know
//! how other benchmarks choose their keys.

use super::coordination::{AuthConnection, round_robin_endpoints, send_expecting_success};
use super::http::connection_error;
use super::tally::LatencyRecorder;
use super::{cost, grpc, transport};
use crate::args::BenchCas;
use crate::client::Entry;
use crate::client::etcd::{Etcd, SwapOutcome};
use bytes::Bytes;
use futures_util::future::try_join_all;
use serde::Deserialize;
use serde_json::json;
use std::io;
use tenure_env::Clock as _;
use tenure_shell::exit::CliError;
use tenure_shell::session::Session;

enum SwapClient {
    Rest(AuthConnection),
    Grpc(Box<Etcd>),
}

#[derive(Debug, Deserialize)]
struct SwapResult {
    succeeded: bool,
    results: Vec<GetResult>,
}

#[derive(Debug, Deserialize)]
struct GetResult {
    get: Option<Entry>,
}

impl SwapClient {
    async fn swap(&mut self, key: &str, version: i64, value: &str) -> Result<SwapOutcome, CliError> {
        match self {
            Self::Rest(connection) => swap_over_rest(connection, key, version, value).await.map_err(connection_error),
            Self::Grpc(etcd) => {
                let [key, value] = [key, value].map(|text| Bytes::copy_from_slice(text.as_bytes()));
                etcd.compare_and_swap(key, version, value).await.map_err(CliError::unavailable)
            }
        }
    }
}

async fn swap_over_rest(
    connection: &mut AuthConnection,
    key: &str,
    version: i64,
    value: &str,
) -> io::Result<SwapOutcome> {
    let txn = json!({
        "if": [{"key": key, "version": version}],
        "then": [{"put": {"key": key, "value": value}}],
        "else": [{"get": {"key": key}}],
    });
    let response = send_expecting_success(connection, "POST", "/v1/txn", &txn.to_string()).await?;
    let response: SwapResult = serde_json::from_slice(&response)?;
    if response.succeeded {
        return Ok(SwapOutcome::Swapped);
    }
    let current = response.results.into_iter().find_map(|result| result.get);
    Ok(SwapOutcome::Conflict { version: current.map_or(0, |entry| entry.version) })
}

async fn connect_clients(args: &BenchCas, session: &Session) -> Result<Vec<SwapClient>, CliError> {
    if args.grpc {
        let count = transport::grpc_connection_count(None, session.client.endpoints().len());
        let connections = grpc::open_connections(session, count.min(args.clients)).await?;
        let shared = (0..args.clients).zip(connections.iter().cycle());
        return Ok(shared.map(|(_, etcd)| SwapClient::Grpc(Box::new(etcd.clone()))).collect());
    }
    let endpoints = round_robin_endpoints(session, args.clients);
    let opened = endpoints.iter().map(|endpoint| AuthConnection::open(endpoint, session.client.credentials()));
    Ok(try_join_all(opened).await.map_err(connection_error)?.into_iter().map(SwapClient::Rest).collect())
}

pub(super) async fn measure_swaps(args: &BenchCas, session: &mut Session) -> Result<(), CliError> {
    let tally = LatencyRecorder::new()?;
    let value = "x".repeat(usize::try_from(args.value_size).unwrap_or(0));
    let clients = connect_clients(args, session).await?;
    let before = cost::sample_usage(&session.client).await;
    let began = tally.clock.monotonic();
    let contenders = clients.into_iter().map(|mut client| {
        let (tally, value) = (&tally, &value);
        async move {
            let mut expected = 0;
            while tally.clock.monotonic().saturating_sub(began) < args.duration {
                let sent = tally.now_us();
                match client.swap(&args.name, expected, value).await? {
                    SwapOutcome::Swapped => {
                        tally.record(tally.now_us().saturating_sub(sent));
                        expected += 1;
                    }
                    SwapOutcome::Conflict { version } => expected = version,
                }
            }
            Ok::<_, CliError>(())
        }
    });
    try_join_all(contenders).await?;
    let took = tally.clock.monotonic().saturating_sub(began);
    let after = cost::sample_usage(&session.client).await;
    tally.build_report("compare-and-swap", took, &before, &after).print(session)
}
