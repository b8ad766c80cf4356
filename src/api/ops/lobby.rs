//! The responses of a member that does not belong to a cluster yet.

use super::text;
use crate::api::body::Body;
use crate::api::problem::{Around, Problem};
use crate::api::status::Code;
use hyper::{Request, Response, StatusCode};
use std::future::{Ready, ready};

/// Refuses everything except `/livez`. That must succeed, or a supervisor would restart this process while it waits for
/// the other members.
pub fn lobby<B>(request: Request<B>) -> Ready<Response<Body>> {
    if request.uri().path() == "/livez" {
        return ready(text(StatusCode::OK, "text/plain; charset=utf-8", "ok\n").response);
    }
    let mutates = !request.method().is_safe();
    let problem = Problem::new(Code::NotReady, "this member waits for the others of its cluster");
    ready(problem.into_response(Around { mutates, revision: None, request_id: "", pretty: false }))
}
