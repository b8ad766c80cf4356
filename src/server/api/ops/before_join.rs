//! The responses of a member that does not belong to a cluster yet.

use super::text_response;
use crate::body::Body;
use crate::errors::problem::{Problem, ProblemContext};
use crate::errors::status::Code;
use hyper::{Request, Response, StatusCode};
use std::future::{Ready, ready};

/// Refuses everything except `/livez`. That must succeed, or a supervisor would restart this process while it waits for
/// the other members.
pub fn respond_before_join<B>(request: Request<B>) -> Ready<Response<Body>> {
    if request.uri().path() == "/livez" {
        return ready(text_response(StatusCode::OK, "text/plain; charset=utf-8", "ok\n").response);
    }
    let mutates = !request.method().is_safe();
    let detail = "this member is waiting for the other members of its cluster; its log says why";
    let problem = Problem::new(Code::NotReady, detail);
    ready(problem.into_response(ProblemContext { is_write: mutates, revision: None, request_id: "", pretty: false }))
}
