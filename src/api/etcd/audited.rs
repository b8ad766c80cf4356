//! Calls as the audit log tells them: one line each, when the answer begins. Of a stream of watches, each watch has one.

use super::super::access::{client, find_rest_operation, known_method, method_administers, method_admits};
use super::super::dispatch::given_id;
use crate::service::audit::{Ending, Request as Told, Trail};
use crate::service::{Admits, Service};
use axum::extract::Request;
use hyper::header::HeaderMap;
use std::sync::Arc;
use tonic::Code;

/// Marks a call that came through the JSON gateway.
#[derive(Debug, Clone, Copy)]
pub(super) struct ByGateway;

/// Notes that a call has come; `None` if nobody wants to know.
pub(super) fn begin(service: &Service, request: &mut Request) -> Option<Arc<Trail>> {
    let path = request.uri().path();
    let trail = service.audit().begin(|| {
        let (_, operation) = known_method(path).unwrap_or_default();
        Told {
            api: if request.extensions().get::<ByGateway>().is_some() { "gateway" } else { "grpc" },
            operation,
            address: client(request.extensions()),
            request_id: given_id(request.headers()).unwrap_or_default(),
            administers: method_administers(operation),
            is_public: method_admits(path) == Admits::Anybody,
        }
    })?;
    if let Some(operation) = known_method(path).and_then(|(_, method)| find_rest_operation(method)) {
        trail.note_action(operation.name_action());
    }
    request.extensions_mut().insert(Arc::clone(&trail));
    Some(trail)
}

/// A call that failed says so in the head of its answer.
pub(super) fn ended(trail: &Trail, headers: &HeaderMap) {
    let code = headers.get("grpc-status").and_then(|code| code.to_str().ok()?.parse::<i32>().ok());
    ended_with(trail, code.map_or(Code::Ok, Code::from));
}

pub(super) fn ended_with(trail: &Trail, code: Code) {
    let ending = match code {
        Code::Ok => Ending::Done,
        Code::PermissionDenied | Code::Unauthenticated => Ending::Refused,
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown => Ending::Unknown,
        _ => Ending::Failed,
    };
    trail.ended(ending, &format!("{code:?}"));
}
