//! Opens connections for gRPC with the endpoint's TLS settings.

use crate::client::Endpoint;
use hyper_util::rt::TokioIo;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tenure_dial::Wire;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;

#[derive(Debug, Clone)]
pub struct Dialler(pub Endpoint);

impl Service<Uri> for Dialler {
    type Response = TokioIo<Wire>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<TokioIo<Wire>>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let endpoint = self.0.clone();
        Box::pin(async move { Ok(TokioIo::new(endpoint.dial_http2().await?)) })
    }
}
