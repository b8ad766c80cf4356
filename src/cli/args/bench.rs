//! The arguments of `bench`.

use clap::{Args, Subcommand, ValueEnum};
use std::time::Duration;
use tenure_env::parse_duration;

#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// Write into the selected namespace, or into etcd, and leave the keys there. Without this, the benchmark gets a
    /// temporary namespace of its own
    #[arg(long, global = true)]
    pub(crate) in_place: bool,
    #[command(subcommand)]
    pub(crate) command: BenchCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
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
pub(crate) struct BenchCas {
    /// Number of competing clients, each with its own connection; with --grpc, they share 2 connections per endpoint
    #[arg(short, long, value_name = "COUNT", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) clients: u64,
    /// How long to run the benchmark
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub(crate) duration: Duration,
    /// Name of the key that the clients overwrite
    #[arg(long, value_name = "KEY", default_value = "bench-cas")]
    pub(crate) name: String,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(0..=1_048_576))]
    pub(crate) value_size: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(crate) grpc: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BenchLock {
    /// Number of clients competing for the lock, each with its own connection
    #[arg(short, long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) contenders: u64,
    /// With --grpc: share this many connections among the clients
    #[arg(long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) connections: Option<u64>,
    /// How long to run the benchmark
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub(crate) duration: Duration,
    /// Name of the lock that the clients compete for
    #[arg(long, value_name = "NAME", default_value = "bench")]
    pub(crate) name: String,
    /// Use etcd's gRPC lock API (v3lockpb) instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(crate) grpc: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BenchLease {
    /// Number of leases
    #[arg(short, long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(crate) leases: u64,
    /// Number of connections, each granting and renewing one lease at a time; with --grpc, each uses one stream
    #[arg(short, long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) connections: u64,
    /// How long to keep renewing the leases
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub(crate) duration: Duration,
    /// Attach a key to each lease and let all of them expire after this time, instead of renewing them
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) expire: Option<Duration>,
    /// With --expire: number of clients that each write 100 times per second while the leases expire
    #[arg(long, value_name = "COUNT", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(crate) bystanders: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long, conflicts_with = "expire")]
    pub(crate) grpc: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BenchReplay {
    /// Number of revisions to write and then replay
    #[arg(short, long, value_name = "COUNT", default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(crate) revisions: u64,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    pub(crate) value_size: u64,
    /// Number of writing clients, each with its own connection; with --grpc, they share 2 connections per endpoint
    #[arg(short, long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) connections: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(crate) grpc: bool,
}

/// Connections that each send one request after the other.
#[derive(Debug, Subcommand)]
pub(crate) enum BenchLoop {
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
    pub(crate) fn load_args(&self) -> &BenchLoad {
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
pub(crate) struct BenchWatch {
    /// Number of watch streams [default: 1000 over REST, each with its own connection; 10 with --grpc]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(crate) streams: Option<u64>,
    /// With --grpc: number of watches per stream [default: 100]
    #[arg(short, long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=20_000))]
    pub(crate) watches_per_stream: Option<u64>,
    /// With --grpc: number of connections that the streams share [default: 2 per endpoint]
    #[arg(short, long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) connections: Option<u64>,
    /// Number of writes per second to the watched keys
    #[arg(long, value_name = "OPS", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) rate: u64,
    /// How long to keep writing
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub(crate) duration: Duration,
    /// Number of distinct keys; watches and writes are spread evenly across them
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) key_space: u64,
    /// Size of each key in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 32, value_parser = clap::value_parser!(u64).range(8..=4096))]
    pub(crate) key_size: u64,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(16..=1_048_576))]
    pub(crate) value_size: u64,
    /// Prefix of the keys that the benchmark uses
    #[arg(long, value_name = "PREFIX", default_value = "w/")]
    pub(crate) key_prefix: String,
    /// Number of threads that generate load
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(crate) threads: u64,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(crate) grpc: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BenchPut {
    /// Write this many keys in each request, as one transaction
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=128))]
    pub(crate) txn: Option<u64>,
    #[command(flatten)]
    pub(crate) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(crate) struct BenchGet {
    #[command(flatten)]
    pub(crate) read: BenchRead,
    #[command(flatten)]
    pub(crate) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(crate) struct BenchMixed {
    /// Percentage of operations that are reads
    #[arg(long, value_name = "PERCENT", default_value_t = 90, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub(crate) reads: u64,
    #[command(flatten)]
    pub(crate) read: BenchRead,
    #[command(flatten)]
    pub(crate) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(crate) struct BenchRange {
    /// Number of keys in each range
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) limit: u64,
    #[command(flatten)]
    pub(crate) read: BenchRead,
    #[command(flatten)]
    pub(crate) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(crate) struct BenchRead {
    /// Read each member's local data, which may be out of date
    #[arg(long)]
    pub(crate) stale: bool,
    /// Do not create the benchmark's keys before reading them, because an earlier run with --in-place has left them
    #[arg(long)]
    pub(crate) no_fill: bool,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct BenchLoad {
    /// Number of connections to open. Over REST, each sends one request at a time; with --grpc, requests share them
    /// [default: 64 over REST; 2 per endpoint with --grpc]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) connections: Option<u64>,
    /// With --grpc: number of clients, each with one request at a time, spread evenly across the connections [default:
    /// 64]
    #[arg(long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(crate) clients: Option<u64>,
    /// How long to measure
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub(crate) duration: Duration,
    /// Stop after this many operations instead of after --duration
    #[arg(short = 'n', long, conflicts_with = "duration")]
    pub(crate) count: Option<u64>,
    /// How long to generate load before measuring [default: 1s, or none with --count]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) warm_up: Option<Duration>,
    /// Size of each key in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 32, value_parser = clap::value_parser!(u64).range(8..=4096))]
    pub(crate) key_size: u64,
    /// Size of each value in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(0..=1_048_576))]
    pub(crate) value_size: u64,
    /// With --grpc: write different random bytes in each value, instead of repeating one value
    #[arg(long, requires = "grpc")]
    pub(crate) random_values: bool,
    /// Number of distinct keys
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) key_space: u64,
    /// Order in which the benchmark uses its keys: `random` or `sequential`
    #[arg(long, value_name = "ORDER", default_value = "random")]
    pub(crate) keys: KeyOrder,
    /// Total operations per second across all connections [default: as many as possible]
    #[arg(long, value_name = "OPS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) rate: Option<u64>,
    /// Prefix of the keys that the benchmark uses
    #[arg(long, value_name = "PREFIX", default_value = "b/")]
    pub(crate) key_prefix: String,
    /// Number of threads that generate load
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(crate) threads: u64,
    /// Seed for the random key order, to make runs repeatable [default: a random seed]
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Use etcd's JSON gateway (/v3) instead of REST; works with etcd and Tenure
    #[arg(long)]
    pub(crate) etcd: bool,
    /// Use etcd's gRPC API instead of REST; works with etcd and Tenure
    #[arg(long, conflicts_with = "etcd")]
    pub(crate) grpc: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum KeyOrder {
    Sequential,
    Random,
}
