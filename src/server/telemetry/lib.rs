//! Metrics and tracing setup. Every metric name is defined here (`metrics`, `http`, `process`, `grpc`, `etcd`, `watch`,
//! `peers`, `member`, `certificates`). Each node has its own registry, so that several nodes in one process do not
//! share counters. It must not know business types.

pub mod build_info;
pub mod certificates;
pub mod damage;
pub mod etcd;
pub mod groups;
pub mod grpc;
pub mod http;
pub mod limits;
pub mod logs;
pub mod member;
pub mod memory;
pub mod metrics;
pub mod peers;
pub mod process;
pub mod recent;
mod sampled;
pub mod stderr;
pub mod totals;
pub mod watch;

pub use http::HttpMetrics;
pub use logs::{LogControl, LogFormat};
pub use metrics::Metrics;
pub use prometheus_client::registry::Registry;

/// The bucket bounds of most duration histograms.
const SECONDS: [f64; 14] = [0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0];
