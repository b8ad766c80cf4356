//! Audit logging for gRPC calls. Each call gets one line, when its response starts. On a watch stream, each watch gets
//! its own line.

use super::methods::MethodDef;
use crate::access::credentials::client_ip;
use crate::headers::find_header;
use crate::request_id;
use axum::extract::Request;
use hyper::header::HeaderMap;
use std::sync::Arc;
use tenure_service::audit::{Ending, Request as Told, Trail};
use tenure_service::{Admits, Service};
use tonic::Code;

/// Marks a call that came through the JSON gateway.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ByGateway;

/// Begins the audit trail of a call. Returns `None` if nothing is audited.
pub(super) fn begin_audit_trail(service: &Service, method: &MethodDef, request: &mut Request) -> Option<Arc<Trail>> {
    let trail = service.audit().start_trail(|| Told {
        api: if request.extensions().get::<ByGateway>().is_some() { "gateway" } else { "grpc" },
        operation: method.name(),
        address: client_ip(request.extensions()),
        request_id: request_id::find_in_headers(request.headers()).unwrap_or_default(),
        administers: method.is_always_audited,
        is_public: method.required_access.admits == Admits::Anybody,
    })?;
    if let Some(name) = method.audit_name {
        trail.record_action(name);
    }
    request.extensions_mut().insert(Arc::clone(&trail));
    Some(trail)
}

/// Ends the trail with the `grpc-status` of the response headers, which is where a failed call reports it.
pub(super) fn end_trail_from_headers(trail: &Trail, headers: &HeaderMap) {
    end_trail_with_code(trail, read_code(headers));
}

pub(super) fn is_access_denied(headers: &HeaderMap) -> bool {
    code_to_ending(read_code(headers)) == Ending::Refused
}

fn read_code(headers: &HeaderMap) -> Code {
    find_header(headers, "grpc-status")
        .and_then(|code| code.to_str().ok()?.parse::<i32>().ok())
        .map_or(Code::Ok, Code::from)
}

pub(super) fn end_trail_with_code(trail: &Trail, code: Code) {
    trail.finish(code_to_ending(code), &format!("{code:?}"));
}

fn code_to_ending(code: Code) -> Ending {
    match code {
        Code::Ok => Ending::Done,
        Code::PermissionDenied | Code::Unauthenticated => Ending::Refused,
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown => Ending::Unknown,
        _ => Ending::Failed,
    }
}
