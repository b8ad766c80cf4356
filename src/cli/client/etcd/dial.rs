//! Opens connections for gRPC with the endpoint's TLS settings.

use crate::client::Endpoint;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tenure_net::HyperWire;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;

#[derive(Debug, Clone)]
pub(in crate::client) struct Dialler(pub(in crate::client) Endpoint);

impl Service<Uri> for Dialler {
    type Response = HyperWire;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<HyperWire>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let endpoint = self.0.clone();
        Box::pin(async move { Ok(HyperWire::new(endpoint.dial_http2().await?)) })
    }
}
