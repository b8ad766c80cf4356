//! Asks any gRPC server for its health, with the protocol `grpc.health.v1`.
//!
//! Invariant: each call has its own connection, and sends no credentials. This module must not know timeouts, or what a
//! failure leads to.

use pb::HealthCheckRequest;
use pb::health_check_response::ServingStatus;
use pb::health_client::HealthClient;
use std::error::Error;
use tenure_dial::root_cause;
use tenure_shell::client::Endpoint;
use tenure_shell::client::dial::Dialler;
use tonic::transport::Channel;
use tonic::{Code, Status};

#[allow(
    dead_code,
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    reason = "generated code keeps its own style"
)]
mod pb {
    include!("../../support/generated/messages/grpc.health.v1.rs");
    include!("../../support/generated/client/grpc.health.v1.rs");
}

/// Returns what the server said instead of `SERVING`, if it did. An empty `service` means the whole server.
pub(crate) async fn require_serving(endpoint: &Endpoint, service: &str) -> Result<(), String> {
    let channel =
        connect(endpoint).await.map_err(|error| format!("{}: {}", endpoint.authority(), root_cause(&*error)))?;
    let response = HealthClient::new(channel).check(HealthCheckRequest { service: service.to_owned() }).await;
    let number = response.map_err(|status| describe_failure(&status, endpoint, service))?.into_inner().status;
    match ServingStatus::try_from(number) {
        Ok(ServingStatus::Serving) => Ok(()),
        Ok(status) => Err(format!("status {}", status.as_str_name())),
        Err(_) => Err(format!("status {number}")),
    }
}

async fn connect(endpoint: &Endpoint) -> Result<Channel, Box<dyn Error + Send + Sync>> {
    // The dialler handles TLS, so the URL is always `http`. Requests still name the real scheme, as some servers demand.
    let settings = tonic::transport::Endpoint::from_shared(format!("http://{}", endpoint.authority()))?;
    Ok(settings.origin(endpoint.base_url().parse()?).connect_with_connector(Dialler(endpoint.clone())).await?)
}

fn describe_failure(status: &Status, endpoint: &Endpoint, service: &str) -> String {
    // Only a status that stands for a failed connection has a source.
    if let Some(cause) = status.source() {
        let hint = if endpoint.tls().is_some() { "" } else { "; if it uses TLS, write grpcs://" };
        return format!("{} sent no gRPC response ({}){hint}", endpoint.authority(), root_cause(cause));
    }
    match status.code() {
        Code::NotFound => format!("the server's health service does not know the service {service:?}"),
        Code::Unimplemented => "the server has no health service (grpc.health.v1.Health)".to_owned(),
        code => format!("gRPC error {code:?}: {}", status.message()),
    }
}
