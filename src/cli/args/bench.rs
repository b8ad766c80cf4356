//! The arguments of `bench`.

use crate::node::config::parse;
use clap::{Args, Subcommand, ValueEnum};
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum BenchCommand {
    #[command(flatten)]
    Loop(BenchLoop),
    /// Measure how fast writes reach many watchers
    Watch(BenchWatch),
    /// Measure compare-and-swap on one key that many clients compete for
    Cas(BenchCas),
    /// Measure how fast one lock passes between competing clients
    Lock(BenchLock),
    /// Measure lease renewals, or many leases expiring at once
    Lease(BenchLease),
    /// Measure how fast one watch stream replays history
    Replay(BenchReplay),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchCas {
    /// Number of competing clients, each with its own connection; with --grpc, they share 2 connections per endpoint
    #[arg(short, long, value_name = "COUNT", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) clients: u64,
    /// How long to run the benchmark
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Name of the key that the clients overwrite
    #[arg(long, value_name = "KEY", default_value = "bench-cas")]
    pub(in crate::cli) name: String,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(0..=1_048_576))]
    pub(in crate::cli) value_size: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchLock {
    /// Number of clients competing for the lock, each with its own connection
    #[arg(short, long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) contenders: u64,
    /// With --grpc: share this many connections among the clients
    #[arg(long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: Option<u64>,
    /// How long to run the benchmark
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Name of the lock that the clients compete for
    #[arg(long, value_name = "NAME", default_value = "bench")]
    pub(in crate::cli) name: String,
    /// Use etcd's gRPC lock API (v3lockpb) instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchLease {
    /// Number of leases
    #[arg(short, long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(in crate::cli) leases: u64,
    /// Number of connections, each granting and renewing one lease at a time; with --grpc, each uses one stream
    #[arg(short, long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: u64,
    /// How long to keep renewing the leases
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Attach a key to each lease and let all of them expire after this time, instead of renewing them
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) expire: Option<Duration>,
    /// With --expire: number of clients that each write 100 times per second while the leases expire
    #[arg(long, value_name = "COUNT", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(in crate::cli) bystanders: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long, conflicts_with = "expire")]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchReplay {
    /// Number of revisions to write and then replay
    #[arg(short, long, value_name = "COUNT", default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(in crate::cli) revisions: u64,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    pub(in crate::cli) value_size: u64,
    /// Number of writing clients, each with its own connection; with --grpc, they share 2 connections per endpoint
    #[arg(short, long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(in crate::cli) grpc: bool,
}

/// Connections that each send one request after the other.
#[derive(Debug, Subcommand)]
pub(in crate::cli) enum BenchLoop {
    /// Measure writes
    Put(BenchPut),
    /// Measure reads of single keys
    Get(BenchGet),
    /// Measure a mix of reads and writes
    Mixed(BenchMixed),
    /// Measure reads of key ranges
    Range(BenchRange),
    /// Measure requests that count all the benchmark's keys
    Count(BenchGet),
}

impl BenchLoop {
    pub(in crate::cli) fn load_args(&self) -> &BenchLoad {
        match self {
            Self::Put(put) => &put.load,
            Self::Get(get) => &get.load,
            Self::Mixed(mixed) => &mixed.load,
            Self::Range(range) => &range.load,
            Self::Count(count) => &count.load,
        }
    }
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchWatch {
    /// Number of watch streams [default: 1000 over REST, each with its own connection; 10 with --grpc]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(in crate::cli) streams: Option<u64>,
    /// With --grpc: number of watches per stream [default: 100]
    #[arg(short, long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=20_000))]
    pub(in crate::cli) watches_per_stream: Option<u64>,
    /// With --grpc: number of connections that the streams share [default: 2 per endpoint]
    #[arg(short, long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: Option<u64>,
    /// Number of writes per second to the watched keys
    #[arg(long, value_name = "OPS", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) rate: u64,
    /// How long to keep writing
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Number of distinct keys; watches and writes are spread evenly across them
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) key_space: u64,
    /// Size of each key in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 32, value_parser = clap::value_parser!(u64).range(8..=4096))]
    pub(in crate::cli) key_size: u64,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(16..=1_048_576))]
    pub(in crate::cli) value_size: u64,
    /// Prefix of the keys that the benchmark uses
    #[arg(long, value_name = "PREFIX", default_value = "w/")]
    pub(in crate::cli) key_prefix: String,
    /// Number of threads that generate load
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(in crate::cli) threads: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchPut {
    /// Write this many keys in each request, as one transaction
    #[arg(long, alias = "pipeline", value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=128))]
    pub(in crate::cli) txn: Option<u64>,
    #[command(flatten)]
    pub(in crate::cli) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchGet {
    #[command(flatten)]
    pub(in crate::cli) read: BenchRead,
    #[command(flatten)]
    pub(in crate::cli) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchMixed {
    /// Percentage of operations that are reads
    #[arg(long, value_name = "PERCENT", default_value_t = 90, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub(in crate::cli) reads: u64,
    #[command(flatten)]
    pub(in crate::cli) read: BenchRead,
    #[command(flatten)]
    pub(in crate::cli) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchRange {
    /// Number of keys in each range
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) limit: u64,
    #[command(flatten)]
    pub(in crate::cli) read: BenchRead,
    #[command(flatten)]
    pub(in crate::cli) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchRead {
    /// Read each member's local data, which may be out of date
    #[arg(long)]
    pub(in crate::cli) stale: bool,
    /// Do not create the benchmark's keys before reading them; use this if they exist from an earlier run
    #[arg(long)]
    pub(in crate::cli) no_fill: bool,
}

#[derive(Debug, Clone, Args)]
pub(in crate::cli) struct BenchLoad {
    /// Number of connections to open. Over REST, each sends one request at a time; with --grpc, requests share them
    /// [default: 64 over REST; 2 per endpoint with --grpc]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: Option<u64>,
    /// With --grpc: number of clients, each with one request at a time, spread evenly across the connections [default:
    /// 64]
    #[arg(long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(in crate::cli) clients: Option<u64>,
    /// How long to measure
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Stop after this many operations instead of after --duration
    #[arg(short = 'n', long, conflicts_with = "duration")]
    pub(in crate::cli) count: Option<u64>,
    /// How long to generate load before measuring [default: 1s, or none with --count]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) warm_up: Option<Duration>,
    /// Size of each key in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 32, value_parser = clap::value_parser!(u64).range(8..=4096))]
    pub(in crate::cli) key_size: u64,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(0..=1_048_576))]
    pub(in crate::cli) value_size: u64,
    /// Number of distinct keys
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) key_space: u64,
    /// Order in which the benchmark uses its keys: `random` or `sequential`
    #[arg(long, value_name = "ORDER", default_value = "random")]
    pub(in crate::cli) keys: KeyOrder,
    /// Total operations per second across all connections [default: as many as possible]
    #[arg(long, value_name = "OPS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) rate: Option<u64>,
    /// Prefix of the keys that the benchmark uses
    #[arg(long, value_name = "PREFIX", default_value = "b/")]
    pub(in crate::cli) key_prefix: String,
    /// Number of threads that generate load
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(in crate::cli) threads: u64,
    /// Seed for the random key order, to make runs repeatable [default: a random seed]
    #[arg(long)]
    pub(in crate::cli) seed: Option<u64>,
    /// Use etcd's JSON gateway (/v3) instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(in crate::cli) etcd: bool,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long, conflicts_with = "etcd")]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum KeyOrder {
    Sequential,
    Random,
}
