//! The gRPC health service. A member is serving while it knows a leader and is not shutting down.

use super::pb::grpc::health::v1 as health;
use super::pb::grpc::health::v1::health_check_response::ServingStatus;
use super::{GrpcHandler, ResponseStream};
use futures_util::{StreamExt, stream};
use std::time::Duration;
use tonic::{Request, Status};

/// The service names that can be checked. The empty name means the whole server.
const SERVICES: &[&str] = &[
    "",
    "etcdserverpb.KV",
    "etcdserverpb.Watch",
    "etcdserverpb.Lease",
    "etcdserverpb.Cluster",
    "etcdserverpb.Maintenance",
    "etcdserverpb.Auth",
    "v3lockpb.Lock",
    "v3electionpb.Election",
];
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl GrpcHandler {
    pub(super) async fn check_health(
        &self,
        request: Request<health::HealthCheckRequest>,
    ) -> Result<health::HealthCheckResponse, Status> {
        match self.serving_status(&request.into_inner().service) {
            ServingStatus::ServiceUnknown => Err(Status::not_found("unknown service")),
            status => Ok(health_response(status)),
        }
    }

    pub(super) async fn watch_health(
        &self,
        request: Request<health::HealthCheckRequest>,
    ) -> Result<ResponseStream<health::HealthCheckResponse>, Status> {
        Ok(stream_status_changes(self.clone(), request.into_inner().service))
    }
}

fn stream_status_changes(door: GrpcHandler, service: String) -> ResponseStream<health::HealthCheckResponse> {
    let stopping = door.service().stopping().clone();
    let changes = stream::unfold(None, move |told| {
        let (door, service) = (door.clone(), service.clone());
        async move {
            loop {
                let status = door.serving_status(&service);
                if told != Some(status) {
                    return Some((Ok(health_response(status)), Some(status)));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    });
    changes.take_until(async move { stopping.cancelled().await }).boxed()
}

fn health_response(status: ServingStatus) -> health::HealthCheckResponse {
    health::HealthCheckResponse { status: i32::from(status) }
}

impl GrpcHandler {
    fn serving_status(&self, service: &str) -> ServingStatus {
        if !SERVICES.contains(&service) {
            ServingStatus::ServiceUnknown
        } else if self.has_leader() && !self.service().stopping().is_cancelled() {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        }
    }
}
