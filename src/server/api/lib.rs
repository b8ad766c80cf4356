//! The HTTP APIs. They only translate requests into calls to `service`.
//!
//! Invariants: a handler decodes the request, calls `service` and encodes the result. Every failure goes
//! through `status`. Unknown parameters and JSON fields are refused, never ignored. A failed write says whether it may
//! have been applied. Each REST operation is one row in `routes`, and every protocol identifies the caller through
//! `access::check`. It must not know raft, the state machine or storage.

// The future of a gRPC call nests deeper than the compiler's default limit.
#![recursion_limit = "256"]

mod accept;
mod access;
mod address;
mod body;
mod call;
mod console;
mod dispatch;
mod errors;
mod etcd;
mod headers;
mod json;
mod long_request;
mod operation;
mod ops;
mod priority;
mod receive;
mod relay;
mod request_id;
mod rest;
mod routes;
mod traffic;

pub use body::Body;
pub use dispatch::handler;
pub use dispatch::{Handlers, operation_ids};
pub use ops::respond_before_join;
pub use rest::cluster::reports::render_document;
pub use routes::ROUTES;
pub use traffic::Traffic;

use std::net::SocketAddr;
use std::sync::Arc;
use tenure_env::{Clock, Entropy, TaskSet};
use tenure_net::tls::Naming;
use tenure_service::Service;
use tenure_telemetry::grpc::GrpcMetrics;
use tenure_telemetry::{HttpMetrics, LogControl, Registry};
use tokio::sync::watch;

/// The etcd release whose API `/version` and `/v1/status` claim to implement.
pub(crate) const ETCD_VERSION: &str = "3.6.5";

/// The settings that the APIs need.
#[derive(Debug, Clone)]
pub struct Options {
    /// The address of the client listener. A loopback address turns on the protection against DNS rebinding.
    pub listen: SocketAddr,
    /// Allowed CORS origins, as `scheme://host[:port]`.
    pub cors_origins: Vec<String>,
    pub request_bytes_max: usize,
    /// Which name in a client certificate is the user name.
    pub client_naming: Naming,
    pub etcd: EtcdOptions,
    /// The domain whose subdomains select a namespace: `NAME.DOMAIN`.
    pub namespace_domain: Option<String>,
    /// The effective settings for `/v1/config`, secrets masked.
    pub config: watch::Receiver<serde_json::Value>,
}

/// Settings that affect only etcd clients.
#[derive(Debug, Clone, Copy)]
pub struct EtcdOptions {
    /// The interval between progress notifications, for watches that request them.
    pub progress_every: std::time::Duration,
    /// How long a watch stream that requires a leader stays open without one.
    pub leader_patience: std::time::Duration,
}

/// State that all handlers share.
#[derive(Debug)]
pub struct State {
    pub service: Service,
    /// The metrics registry. Every metric is registered before the first scrape.
    pub registry: Registry,
    pub http: HttpMetrics,
    pub grpc: GrpcMetrics,
    pub logs: LogControl,
    pub clock: Arc<dyn Clock>,
    pub entropy: Arc<dyn Entropy>,
    pub tasks: TaskSet,
    pub options: Options,
}
