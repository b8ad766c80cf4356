//! The arguments of `bench`.

use crate::node::config::parse;
use clap::{Args, Subcommand, ValueEnum};
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum BenchCommand {
    #[command(flatten)]
    Loop(BenchLoop),
    /// Follow keys with many streams while they are written
    Watch(BenchWatch),
    /// Hand one lock around
    Lock(BenchLock),
    /// Keep leases alive, or let them all run out at once
    Lease(BenchLease),
    /// Read a history on one stream
    Replay(BenchReplay),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchLock {
    /// Clients that want it, each on a connection of its own
    #[arg(short, long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) contenders: u64,
    /// With --grpc: connections that the clients share instead
    #[arg(long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: Option<u64>,
    /// How long
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// The lock's name
    #[arg(long, value_name = "NAME", default_value = "bench")]
    pub(in crate::cli) name: String,
    /// Speak etcd's gRPC instead (v3lockpb): to an etcd, or a member
    #[arg(long)]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchLease {
    /// How many leases
    #[arg(short, long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(in crate::cli) leases: u64,
    /// Connections that grant and renew them, one after the other; with --grpc on one stream each
    #[arg(short, long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: u64,
    /// How long to renew
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Instead of renewing, let them all end after this long, each with a key
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) expire: Option<Duration>,
    /// Clients that write 100 times a second each while the leases end
    #[arg(long, value_name = "COUNT", default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(in crate::cli) bystanders: u64,
    /// Speak etcd's gRPC instead: to an etcd, or a member
    #[arg(long, conflicts_with = "expire")]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchReplay {
    /// Revisions to write and then to read
    #[arg(short, long, value_name = "COUNT", default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(in crate::cli) revisions: u64,
    /// Bytes of a value
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    pub(in crate::cli) value_size: u64,
    /// Clients that write them, each on a connection of its own; with --grpc they share 2 to each endpoint
    #[arg(short, long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: u64,
    /// Speak etcd's gRPC instead: to an etcd, or a member
    #[arg(long)]
    pub(in crate::cli) grpc: bool,
}

/// Connections that each send one request after the other.
#[derive(Debug, Subcommand)]
pub(in crate::cli) enum BenchLoop {
    /// Write
    Put(BenchPut),
    /// Read single keys
    Get(BenchGet),
    /// Read and write
    Mixed(BenchMixed),
    /// Read ranges of keys
    Range(BenchRange),
    /// Count all keys of the key space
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
    /// Streams [default: 1000, each on a connection of its own; with --grpc 10]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(in crate::cli) streams: Option<u64>,
    /// With --grpc: watches on each stream [default: 100]
    #[arg(short, long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=20_000))]
    pub(in crate::cli) watches_per_stream: Option<u64>,
    /// With --grpc: connections that the streams share [default: 2 to each endpoint]
    #[arg(short, long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: Option<u64>,
    /// Writes a second
    #[arg(long, value_name = "OPS", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) rate: u64,
    /// How long to write
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Distinct keys; streams, or watches, and writes are dealt to them in turn
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) key_space: u64,
    /// Bytes of a key
    #[arg(long, value_name = "BYTES", default_value_t = 32, value_parser = clap::value_parser!(u64).range(8..=4096))]
    pub(in crate::cli) key_size: u64,
    /// Bytes of a value
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(16..=1_048_576))]
    pub(in crate::cli) value_size: u64,
    /// What the keys begin with
    #[arg(long, value_name = "PREFIX", default_value = "w/")]
    pub(in crate::cli) key_prefix: String,
    /// Threads of the load generator
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(in crate::cli) threads: u64,
    /// Speak etcd's gRPC instead: to an etcd, or a member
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
    /// Reads among 100 operations
    #[arg(long, value_name = "PERCENT", default_value_t = 90, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub(in crate::cli) reads: u64,
    #[command(flatten)]
    pub(in crate::cli) read: BenchRead,
    #[command(flatten)]
    pub(in crate::cli) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchRange {
    /// Keys in each range
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) limit: u64,
    #[command(flatten)]
    pub(in crate::cli) read: BenchRead,
    #[command(flatten)]
    pub(in crate::cli) load: BenchLoad,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct BenchRead {
    /// Read any member's state, even if it lags
    #[arg(long)]
    pub(in crate::cli) stale: bool,
    /// The keys are there already: do not write them first
    #[arg(long)]
    pub(in crate::cli) no_fill: bool,
}

#[derive(Debug, Clone, Args)]
pub(in crate::cli) struct BenchLoad {
    /// Connections [default: 64, each with one request at a time; with --grpc 2 to each endpoint, which the clients share]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(in crate::cli) connections: Option<u64>,
    /// With --grpc: clients, each with one request at a time, dealt to the connections in turn [default: 64]
    #[arg(long, value_name = "COUNT", requires = "grpc", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(in crate::cli) clients: Option<u64>,
    /// How long to measure
    #[arg(short, long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(in crate::cli) duration: Duration,
    /// Stop after this many operations instead
    #[arg(short = 'n', long, conflicts_with = "duration")]
    pub(in crate::cli) count: Option<u64>,
    /// Load before measuring [default: 1s, none with --count]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) warm_up: Option<Duration>,
    /// Bytes of a key
    #[arg(long, value_name = "BYTES", default_value_t = 32, value_parser = clap::value_parser!(u64).range(8..=4096))]
    pub(in crate::cli) key_size: u64,
    /// Bytes of a value
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u64).range(0..=1_048_576))]
    pub(in crate::cli) value_size: u64,
    /// Distinct keys
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) key_space: u64,
    /// In which order keys are used
    #[arg(long, value_name = "ORDER", default_value = "random")]
    pub(in crate::cli) keys: KeyOrder,
    /// Operations a second over all connections, instead of as many as possible
    #[arg(long, value_name = "OPS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(in crate::cli) rate: Option<u64>,
    /// What the keys begin with
    #[arg(long, value_name = "PREFIX", default_value = "b/")]
    pub(in crate::cli) key_prefix: String,
    /// Threads of the load generator
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    pub(in crate::cli) threads: u64,
    /// Makes the order of random keys repeatable
    #[arg(long)]
    pub(in crate::cli) seed: Option<u64>,
    /// Speak to etcd's JSON gateway (/v3) instead: an etcd, or a member
    #[arg(long)]
    pub(in crate::cli) etcd: bool,
    /// Speak etcd's gRPC instead: to an etcd, or a member
    #[arg(long, conflicts_with = "etcd")]
    pub(in crate::cli) grpc: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum KeyOrder {
    Sequential,
    Random,
}
