//! gRPC's reflection service, which tonic implements. This module must not know the services that it describes.

use super::chunked_response::{BudgetPolicy, BudgetedBody};
use super::codec::incoming::take_charged_body;
use super::{GrpcHandler, pb};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use std::convert::Infallible;
use std::sync::LazyLock;
use tonic::Status;
use tonic_reflection::server::Builder;
use tower::Service;
use tower::util::BoxCloneSyncService;

/// The build has validated the descriptors. If they are refused anyway, everything but reflection still works.
type Reflection = LazyLock<Option<BoxCloneSyncService<Request, Response<tonic::body::Body>, Infallible>>>;

pub(super) static V1: Reflection = LazyLock::new(|| configure().build_v1().ok().map(BoxCloneSyncService::new));
pub(super) static V1_ALPHA: Reflection =
    LazyLock::new(|| configure().build_v1alpha().ok().map(BoxCloneSyncService::new));

fn configure() -> Builder<'static> {
    Builder::configure().register_encoded_file_descriptor_set(pb::DESCRIPTORS)
}

pub(super) async fn serve(version: &Reflection, grpc: &GrpcHandler, request: &mut Request) -> Result<Response, Status> {
    let mut reflection = Option::clone(version).ok_or_else(|| Status::unimplemented("reflection is not available"))?;
    *request.body_mut() = take_charged_body(request, grpc.service(), grpc.message_bytes_max());
    let Ok(response) = reflection.call(std::mem::take(request)).await;
    Ok(response.map(|body| Body::new(BudgetedBody::new(body, grpc.service(), BudgetPolicy::FailIfExhausted))))
}
