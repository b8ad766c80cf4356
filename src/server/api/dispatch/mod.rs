//! The handlers that the listeners call. They pass each request to its protocol: gRPC, the JSON gateway, the console or
//! REST. For REST, `rest_request` admits a request, `attempt` checks access or relays it, and `run` calls its handler.
//! This module must not know what an operation does.

mod attempt;
mod empty_values;
mod half_close;
mod precheck;
mod relaying;
mod response;
mod rest_request;
mod run;
mod unchecked_conditions;

use super::access::browser;
use super::errors::problem::{Problem, ProblemContext};
use super::errors::status::Code;
use super::etcd::gateway::{self, Gateway};
use super::etcd::{self, Etcd};
use super::relay::{self, Relay};
use super::routes::{ROUTES, RouteMatch};
use super::{State, console, request_id};
use attempt::RestApi;
use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use half_close::allow_half_close_if_plain;
use response::{error_response, reject_before_routing};
use rest_request::handle_rest_request;
use std::ops::ControlFlow;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, LazyLock};
use tenure_net::relay::{RelayHandler, RelayTransport};
use tenure_net::{RequestBody, Unprotected};
use tower::ServiceExt;

/// Paths that a member still serves when it is out of service, for supervisors and for `doctor`.
const OUT_OF_SERVICE_PATHS: [&str; 6] = ["/livez", "/metrics", "/version", "/v1/status", "/v1/cluster", "/v1/config"];

/// Returns the label values of `HttpMetrics`: one per route, then one each for unrouted requests, gRPC and the gateway.
#[must_use]
pub fn operation_ids() -> Vec<&'static str> {
    ROUTES.iter().map(|route| route.operation_id).chain(["none", ETCD_GRPC, ETCD_GATEWAY]).collect()
}

const ETCD_GRPC: &str = "etcdGrpc";
const ETCD_GATEWAY: &str = "etcdGateway";

/// Returns the function that the listener calls for each request. It routes everything this member serves over HTTP,
/// but relays nothing to other members.
pub fn handler<B>(
    state: Arc<State>,
) -> impl Fn(hyper::Request<B>) -> BoxFuture<'static, Response> + Clone + Send + Sync + 'static
where
    B: hyper::body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    let answer = build_handler(state, None);
    move |request| answer(request.map(axum::body::Body::new))
}

/// The handlers of a member that relays requests to other members, and answers those that they relay.
pub struct Handlers {
    state: Arc<State>,
    answer: SharedHandler,
}

impl Handlers {
    pub fn new(state: Arc<State>, transport: Arc<dyn RelayTransport>) -> Self {
        Self { answer: build_handler(Arc::clone(&state), Some(Arc::new(Relay::new(transport)))), state }
    }

    pub fn for_clients(
        self,
    ) -> impl Fn(hyper::Request<RequestBody>) -> BoxFuture<'static, Response> + Clone + Send + Sync + 'static {
        move |request| (self.answer)(allow_half_close_if_plain(request, &self.state))
    }

    pub fn for_monitoring(
        &self,
    ) -> impl Fn(hyper::Request<RequestBody>) -> BoxFuture<'static, Response> + Clone + Send + Sync + use<> {
        let (state, answer) = (Arc::clone(&self.state), Arc::clone(&self.answer));
        move |request| serve_monitoring(&answer, allow_half_close_if_plain(request, &state))
    }

    pub fn for_relayed_requests(&self) -> RelayHandler {
        let (state, answer) = (Arc::clone(&self.state), Arc::clone(&self.answer));
        Arc::new(move |request| {
            let (state, answer) = (Arc::clone(&state), Arc::clone(&answer));
            Box::pin(async move { relay::serve_relayed(&state, &*answer, request).await })
        })
    }
}

fn serve_monitoring(answer: &SharedHandler, request: Request) -> BoxFuture<'static, Response> {
    match request.uri().path() {
        "/health" | "/version" | "/metrics" => answer(request),
        path if path.starts_with("/livez") || path.starts_with("/readyz") => answer(request),
        path => {
            let problem = Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}"));
            let problem = problem.with_hint("this address serves only /livez, /readyz, /health, /version and /metrics");
            let around =
                ProblemContext { is_write: !request.method().is_safe(), revision: None, request_id: "", pretty: false };
            Box::pin(ready(problem.into_response(around).map(axum::body::Body::new)))
        }
    }
}

type SharedHandler = Arc<dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// etcd's gRPC services, and the JSON gateway in front of them.
struct EtcdApi {
    etcd: Arc<Etcd>,
    /// Its descriptors take 1 MiB, and most members never need them.
    gateway: LazyLock<Gateway>,
}

/// Returns a concrete type. Inside generic code, the compiler would inspect all of this state for every trait check.
fn build_handler(state: Arc<State>, relay: Option<Arc<Relay>>) -> SharedHandler {
    let etcd = Arc::new(Etcd::new(Arc::clone(&state), relay.clone()));
    let api = Arc::new(EtcdApi { etcd, gateway: LazyLock::new(Gateway::new) });
    let rest = Arc::new(RestApi { state, relay });
    let router = super::routes::build_router(handle_rest_request).with_state(Arc::clone(&rest));
    Arc::new(move |request| dispatch_by_protocol(&rest, &api, &router, request))
}

fn dispatch_by_protocol(
    rest: &Arc<RestApi>,
    api: &Arc<EtcdApi>,
    router: &Router,
    request: Request,
) -> BoxFuture<'static, Response> {
    let state = &rest.state;
    if request.extensions().get::<Unprotected>().is_some() {
        return Box::pin(ready(reject_plaintext(state, &request)));
    }
    if let Some(why) = state.service.health().out_of_service_reason()
        && !OUT_OF_SERVICE_PATHS.contains(&request.uri().path())
    {
        return Box::pin(ready(reject_out_of_service(state, &request, why)));
    }
    if etcd::is_grpc(request.headers()) {
        return Box::pin(serve_etcd_grpc(Arc::clone(state), Arc::clone(api), request));
    }
    if let Some(found) = RouteMatch::find_key_operation(request.method(), request.uri().path()) {
        return handle_rest_request(Arc::clone(rest), found, request);
    }
    if etcd::is_gateway_path(request.uri().path()) {
        return Box::pin(serve_etcd_gateway(Arc::clone(state), Arc::clone(api), request));
    }
    let request = match console::try_serve_file(request, state) {
        ControlFlow::Break(page) => return Box::pin(ready(page)),
        ControlFlow::Continue(request) => request,
    };
    let answer = router.clone().oneshot(request);
    Box::pin(answer.map(|answer| answer.unwrap_or_else(|never| match never {})))
}

/// Refuses a plaintext request in the client's own protocol. Reveals only that this port requires TLS.
fn reject_plaintext(state: &State, request: &Request) -> Response {
    if etcd::is_grpc(request.headers()) {
        return etcd::status_response(etcd::tls_required_status());
    }
    reject_before_routing(state, request, Problem::new(Code::TlsRequired, "this port accepts only TLS connections"))
}

fn reject_out_of_service(state: &State, request: &Request, why: &str) -> Response {
    if etcd::is_grpc(request.headers()) {
        return etcd::status_response(etcd::unavailable_status(why));
    }
    if etcd::is_gateway_path(request.uri().path()) {
        return gateway::error_response(&etcd::unavailable_status(why));
    }
    reject_before_routing(state, request, Problem::new(Code::NotReady, why).with_hint("use another member"))
}

async fn serve_etcd_grpc(state: Arc<State>, api: Arc<EtcdApi>, request: Request) -> Response {
    let started = state.clock.monotonic();
    let answer = AssertUnwindSafe(api.etcd.serve_grpc(request)).catch_unwind().await;
    let answer =
        answer.unwrap_or_else(|_| report_handler_panic(&state, ETCD_GRPC, etcd::status_response(etcd::panic_status())));
    state.http.observe(
        ROUTES.len() + 1,
        answer.status().as_u16(),
        Some(state.clock.monotonic().saturating_sub(started)),
    );
    answer
}

async fn serve_etcd_gateway(state: Arc<State>, api: Arc<EtcdApi>, request: Request) -> Response {
    let started = state.clock.monotonic();
    let (parts, body) = request.into_parts();
    let origin = parts.headers.clone();
    let mut answer = if let Err(problem) = browser::reject_cross_site(&parts, &state) {
        let request_id = request_id::find_or_generate(&parts.headers, &state);
        error_response(&state.service, problem, &request_id, true, false).map(axum::body::Body::new)
    } else if let Some(preflight) = browser::preflight_response(&parts, &state.options) {
        preflight.map(axum::body::Body::new)
    } else {
        let answer = AssertUnwindSafe(api.gateway.handle_request(&api.etcd, Request::from_parts(parts, body)))
            .catch_unwind()
            .await;
        answer.unwrap_or_else(|_| {
            report_handler_panic(&state, ETCD_GATEWAY, gateway::error_response(&etcd::panic_status()))
        })
    };
    browser::add_cors_headers(&origin, &state.options, answer.headers_mut());
    state.http.observe(
        ROUTES.len() + 2,
        answer.status().as_u16(),
        Some(state.clock.monotonic().saturating_sub(started)),
    );
    answer
}

fn report_handler_panic(state: &State, operation: &str, answer: Response) -> Response {
    state.http.count_panic();
    tracing::error!(operation, "a handler panicked");
    answer
}
