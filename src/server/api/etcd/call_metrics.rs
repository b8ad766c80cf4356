//! Metrics for gRPC calls: bytes received and sent, and each call's final status.

use super::methods::{METHODS, MethodDef};
use crate::headers::find_header;
use crate::operation::OperationTotals;
use axum::body::Body as Plain;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::HeaderMap;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use tenure_telemetry::grpc::{GrpcCall, GrpcMethod, GrpcMetrics, MethodMetrics};

fn to_labels(method: &MethodDef) -> GrpcMethod {
    GrpcMethod { grpc_type: method.grpc_type, grpc_service: method.service_name(), grpc_method: method.name() }
}

/// The metrics of each of `METHODS`, from its first call on.
pub(super) struct MetricsByMethod(Box<[OnceLock<Arc<MethodMetrics>>]>);

impl MetricsByMethod {
    pub(super) fn new() -> Self {
        Self(METHODS.iter().map(|_| OnceLock::new()).collect())
    }

    pub(super) fn begin_call(&self, metrics: &GrpcMetrics, method: &MethodDef) -> GrpcCall {
        match METHODS.iter().zip(&self.0).find(|(known, _)| known.path == method.path) {
            Some((_, slot)) => slot.get_or_init(|| metrics.add_method(to_labels(method))).begin(),
            None => metrics.begin(to_labels(method)),
        }
    }
}

/// Returns the totals of each method that counts as traffic. They include calls through the JSON gateway.
pub(crate) fn read_method_totals(metrics: &GrpcMetrics) -> impl Iterator<Item = OperationTotals> {
    METHODS.iter().filter_map(|method| {
        let waits = method.grpc_type != "unary" || method.is_long();
        Some(OperationTotals { kind: method.traffic_kind?, waits, totals: metrics.read_totals(to_labels(method))? })
    })
}

pub(super) fn count_received_bytes(request: Request, metrics: &GrpcMetrics) -> Request {
    let received = metrics.received_bytes();
    let note = move |frame: &Frame<Bytes>| {
        received.inc_by(frame.data_ref().map_or(0, Bytes::len) as u64);
    };
    request.map(|body| Plain::new(MeasuredBody { body, on_frame: note }))
}

pub(super) fn count_sent_bytes(answer: Response, mut call: GrpcCall) -> Response {
    // A call that is refused at once has no body.
    record_final_status(&mut call, answer.headers());
    let note = move |frame: &Frame<Bytes>| {
        call.note_sent(frame.data_ref().map_or(0, Bytes::len));
        if let Some(trailers) = frame.trailers_ref() {
            record_final_status(&mut call, trailers);
        }
    };
    answer.map(|body| Plain::new(MeasuredBody { body, on_frame: note }))
}

fn record_final_status(call: &mut GrpcCall, headers: &HeaderMap) {
    let code = find_header(headers, "grpc-status").and_then(|code| code.to_str().ok()?.parse().ok());
    if let Some(code) = code {
        call.note_end(code);
    }
}

/// A body that passes each frame to `on_frame`. `on_frame` is dropped with the body.
struct MeasuredBody<F> {
    body: Plain,
    on_frame: F,
}

impl<F: FnMut(&Frame<Bytes>) + Unpin> Body for MeasuredBody<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame {
            (self.on_frame)(frame);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
