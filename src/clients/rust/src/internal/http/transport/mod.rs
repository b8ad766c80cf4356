//! Sends requests, and decides when to fail over to another address.

mod hang;
mod names;
mod pool;
mod repeat;
mod retry;

use super::endpoint::{check_advertised_endpoint, check_credentials_allowed};
use super::{Applied, Body, Credentials, Endpoint, Error, Kind, Method, Problem, Request, run_detached};
use crate::internal::time::Instant;
use bytes::Bytes;
use hang::{HangDetector, wait_unless_hung};
use hyper_util::client::legacy::connect::HttpInfo;
use names::Names;
use parking_lot::Mutex;
use pool::Pool;
use reqwest::header::{AUTHORIZATION, HeaderMap};
use retry::RetryState;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::io::Read;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tenure_dial::internal::TlsProblem;
use tenure_dial::{ClientFiles, ClientTls, find_rejection_reason, root_cause};
use tokio::io::AsyncRead;
use tokio_util::io::ReaderStream;

pub(crate) use repeat::Patience;

/// Names the namespace of the caller's account, in a request that is about the cluster.
const USER_NAMESPACE_HEADER: &str = "tenure-user-namespace";
/// How many attempts are kept for `take_attempts`.
const ATTEMPTS_MAX: usize = 64;
/// Extra time after the deadline, so that the server's more precise timeout error can arrive first.
const DEADLINE_GRACE: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// A stream that is silent for longer than this is considered dead.
const STREAM_SILENCE_MAX: Duration = Duration::from_secs(60);
/// How long a member that does not hang may take to prepare a download, on top of the timeout.
const PREPARATION_MAX: Duration = Duration::from_secs(600);
/// The largest value or transaction that is read into memory. The server's own limit is lower.
const BODY_BYTES_MAX: u64 = 64 << 20;
const UPLOAD_CHUNK_BYTES: usize = 64 << 10;

#[derive(Debug, Clone)]
pub struct Options {
    pub endpoints: Vec<Endpoint>,
    /// The timeout for each endpoint that is tried.
    pub timeout: Duration,
    /// Send the timeout to the server too. Otherwise the server uses its default.
    pub send_timeout: bool,
    /// The credentials that are sent with every request.
    pub credentials: Credentials,
    /// The namespace for requests. `None` means the credentials' own namespace, or the default one.
    pub namespace: Option<String>,
}

/// A record of one attempt on one endpoint, for `--verbose`.
#[derive(Debug, Clone)]
pub struct Attempt {
    pub endpoint: String,
    pub outcome: String,
    pub request_id: Option<String>,
}

/// One address of an endpoint. Failover goes through all routes.
#[derive(Debug, Clone, Copy)]
struct Route<'a> {
    endpoint: &'a Endpoint,
    /// The position among the addresses of the endpoint's name.
    address_index: usize,
}

/// Clones share their connections and their choice of endpoint.
#[derive(Debug, Clone)]
pub struct Client {
    pool: Arc<Mutex<Pool>>,
    names: Names,
    options: Arc<Options>,
    /// The index of the route to try first, normally the last one that responded.
    current: Arc<AtomicUsize>,
    retries: Arc<Mutex<RetryState>>,
    /// See `keep_serving`, `repeat_reads` and `redirect_warnings`.
    is_serving: bool,
    repeats_reads: bool,
    warn: fn(&str),
    attempts: Arc<Mutex<VecDeque<Attempt>>>,
    /// The value of `Tenure-Message` for every request that may write.
    message_header: Option<Arc<str>>,
}

impl Client {
    pub fn new(options: Options) -> Result<Self, Error> {
        if options.endpoints.is_empty() {
            return Err(Error::Usage("no endpoint is configured".to_owned()));
        }
        if !options.credentials.is_anonymous() {
            check_credentials_allowed(&options.endpoints, "--ca")?;
        }
        let tls = match options.endpoints.iter().find_map(Endpoint::tls) {
            Some(tls) => tls.clone(),
            None => ClientTls::with_no_roots().map_err(|error| Error::from_local_error("TLS", &error))?,
        };
        let names = Names::default();
        Ok(Self {
            pool: Arc::new(Mutex::new(Pool::new(names.clone(), tls, options.timeout.min(CONNECT_TIMEOUT_MAX)))),
            names,
            options: Arc::new(options),
            current: Arc::default(),
            retries: Arc::default(),
            is_serving: false,
            repeats_reads: false,
            warn: |message| tracing::warn!("{message}"),
            attempts: Arc::default(),
            message_header: None,
        })
    }

    /// Makes every write of the client carry this message.
    #[must_use]
    pub fn with_message(self, message: Option<&str>) -> Self {
        Self { message_header: message.map(|text| super::encode_component(text.as_bytes()).into()), ..self }
    }

    /// Returns a client for requests about a member itself. With a namespace, they may be relayed to another member.
    #[must_use]
    pub fn without_namespace(&self) -> Self {
        Self { options: Arc::new(Options { namespace: None, ..Options::clone(&self.options) }), ..self.clone() }
    }

    /// Returns a client for another namespace, with the same login.
    #[must_use]
    pub fn with_namespace(&self, namespace: String) -> Self {
        let credentials = self.options.credentials.clone().with_namespace(Some(namespace.clone()));
        let options = Options { namespace: Some(namespace), credentials, ..Options::clone(&self.options) };
        Self { options: Arc::new(options), ..self.clone() }
    }

    /// Makes the client load its TLS files again when they change.
    #[must_use]
    pub fn follow_tls_files(self, files: &ClientFiles) -> Self {
        self.pool.lock().follow_files(files.clone());
        self
    }

    #[must_use]
    pub fn endpoints(&self) -> &[Endpoint] {
        &self.options.endpoints
    }

    #[must_use]
    pub fn credentials(&self) -> &Credentials {
        &self.options.credentials
    }

    /// Starts later requests at the next endpoint, because the current one is not responding.
    pub fn switch_to_next_endpoint(&self) {
        self.prefer_route(self.current.load(Ordering::Relaxed) + 1);
    }

    /// Each address of a name counts as an endpoint. So this changes when a name is looked up.
    fn count_routes(&self) -> usize {
        self.endpoints().iter().map(|endpoint| self.names.count_addresses(endpoint)).sum()
    }

    /// Returns the route with this index, which wraps around.
    fn find_route(&self, index: usize) -> Route<'_> {
        let routes = self.endpoints().iter().flat_map(|endpoint| {
            (0..self.names.count_addresses(endpoint)).map(move |address_index| Route { endpoint, address_index })
        });
        let routes: Vec<_> = routes.collect();
        routes[index % routes.len()]
    }

    fn prefer_route(&self, index: usize) {
        self.current.store(index % self.count_routes(), Ordering::Relaxed);
    }

    /// Returns the attempts since the last call, or the newest of them if there were many.
    #[must_use]
    pub fn take_attempts(&self) -> Vec<Attempt> {
        std::mem::take(&mut *self.attempts.lock()).into()
    }

    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        self.options.namespace.as_deref()
    }

    fn add_namespace(&self, request: &Request) -> Request {
        let request = request.clone();
        match &self.options.namespace {
            Some(namespace) if !request.has_param("ns") => {
                let request = request.with_namespace(namespace);
                let is_about_cluster = !request.has_param("ns") && request.path.starts_with("/v1/");
                if is_about_cluster { request.header(USER_NAMESPACE_HEADER, namespace.clone()) } else { request }
            }
            _ => request,
        }
    }

    /// Returns the request as it will be sent: with its namespace, and with the timeout if `send_timeout` is set.
    #[must_use]
    pub fn prepare_request(&self, request: &Request) -> Request {
        let tell = self.options.send_timeout && !request.streams && request.path.starts_with("/v1/");
        let mut request = self.add_namespace(request);
        if let Some(message) = self.message_header.as_deref().filter(|_| request.method != super::Method::Get) {
            request = request.header("Tenure-Message", message);
        }
        if tell { request.with("timeout", format_api_duration(self.options.timeout)) } else { request }
    }

    /// Sends a request and reads the whole response. A redirect or a status of 400 or more is an error.
    pub async fn send(&self, request: &Request) -> Result<Answer, Error> {
        if self.repeats_reads && request.read_only {
            return Box::pin(self.send_read(request)).await;
        }
        let stream = self.open_stream(request).await?;
        stream.read_whole_body(self.request_timeout(request)).await
    }

    /// Like `send`, but only to this endpoint.
    pub async fn send_to(&self, endpoint: &Endpoint, request: &Request) -> Result<Answer, Error> {
        let request = self.prepare_request(request);
        let route = Route { endpoint, address_index: 0 };
        let stream = self.send_with_current_credentials(route, &request, load_body(&request.body)?).await?;
        stream.read_whole_body(self.request_timeout(&request)).await
    }

    /// Sends a request, failing over where that is safe, and reads the response headers.
    pub async fn open_stream(&self, request: &Request) -> Result<Stream, Error> {
        let request = self.prepare_request(request);
        let body = load_body(&request.body)?;
        let first = self.current.load(Ordering::Relaxed);
        let (mut failure, mut uncertain) = (None, None);
        for index in (first..).take_while(|index| index - first < self.count_routes()) {
            match self.send_with_current_credentials(self.find_route(index), &request, body.clone()).await {
                Ok(stream) => {
                    self.prefer_route(index);
                    return Ok(stream);
                }
                Err(error @ Error::Lost { .. }) => {
                    // A proxy accepts connections while its member is down, so later requests must start elsewhere.
                    self.prefer_route(index + 1);
                    uncertain = Some(error);
                    if !request.is_idempotent() {
                        break;
                    }
                }
                Err(error) if error.can_fail_over(request.read_only) || (request.read_only && error.is_foreign()) => {
                    failure = Some(error.or_more_informative(failure));
                }
                Err(error) => {
                    self.prefer_route(index + usize::from(error.is_foreign()));
                    return Err(uncertain.filter(|_| !error.is_result_of_write()).unwrap_or(error));
                }
            }
        }
        Err(uncertain.or(failure).unwrap_or_else(|| Error::Usage("no endpoint is configured".to_owned())))
    }

    /// Like `open_stream`, but only at the address that `other` came from.
    pub(crate) async fn open_stream_beside(&self, other: &Stream, request: &Request) -> Result<Stream, Error> {
        let endpoint = self.endpoints().iter().find(|known| known.base_url() == other.endpoint());
        let endpoint = endpoint.ok_or_else(|| Error::Usage(format!("{} is not an endpoint", other.endpoint())))?;
        let route = Route { endpoint, address_index: other.address_index };
        self.send_with_current_credentials(route, &self.prepare_request(request), load_body(&request.body)?).await
    }

    /// Sends the request again if its credentials are refused and have been replaced.
    async fn send_with_current_credentials(
        &self,
        route: Route<'_>,
        request: &Request,
        body: Option<Bytes>,
    ) -> Result<Stream, Error> {
        let (credentials, body) = (self.credentials(), || body.clone().map(Into::into));
        let sent_with = credentials.authorization_header();
        match self.send_and_record_attempt(route, request, body()).await {
            Err(error) if error.refuses_credentials() => {
                Box::pin(credentials.read_again()).await;
                if credentials.authorization_header() == sent_with {
                    return Err(error);
                }
            }
            outcome => return outcome,
        }
        self.send_and_record_attempt(route, request, body()).await
    }

    /// Sends a body that can be read only once to the endpoint that responded last.
    pub async fn upload(&self, request: &Request, body: Upload) -> Result<Answer, Error> {
        let route = self.find_route(self.current.load(Ordering::Relaxed));
        let stream = self.send_and_record_attempt(route, &self.prepare_request(request), Some(body.0)).await?;
        stream.read_whole_body(self.request_timeout(request)).await
    }

    fn request_timeout(&self, request: &Request) -> Option<Duration> {
        (!request.streams).then(|| self.options.timeout + request.wait + DEADLINE_GRACE)
    }

    async fn send_and_record_attempt(
        &self,
        route: Route<'_>,
        request: &Request,
        body: Option<reqwest::Body>,
    ) -> Result<Stream, Error> {
        let sent = Instant::now();
        let outcome = self.send_and_check_status(route, request, body).await;
        if outcome.as_ref().is_err_and(Error::is_member_failure) {
            self.pool.lock().discard_connections(route, sent);
        }
        self.retries.lock().record(&outcome);
        let (text, request_id) = match &outcome {
            Ok(stream) => (format!("status {}", stream.head.status), stream.header("x-request-id").map(str::to_owned)),
            // A schema's refusal quotes values, and only the caller knows whether it has copied them from secrets.
            Err(Error::Refused(problem)) if problem.status == 422 => {
                ("status 422".to_owned(), problem.request_id.clone())
            }
            Err(error) => (error.to_string(), error.problem().and_then(|problem| problem.request_id.clone())),
        };
        let mut attempts = self.attempts.lock();
        // Keep this bounded, because a client may run for weeks before its attempts are collected.
        if attempts.len() == ATTEMPTS_MAX {
            attempts.pop_front();
        }
        attempts.push_back(Attempt { endpoint: route.endpoint.to_string(), outcome: text, request_id });
        outcome
    }

    /// Sends a request to a server that is not Tenure, reads the whole response, and returns its status.
    pub async fn fetch_http_status(&self, request: &Request) -> Result<u16, Error> {
        let stream = self.send_raw(self.find_route(0), request, None).await?;
        Ok(stream.read_whole_body(self.request_timeout(request)).await?.status())
    }

    /// Sends a request and reads the response headers, whatever the status.
    async fn send_raw(
        &self,
        route: Route<'_>,
        request: &Request,
        body: Option<reqwest::Body>,
    ) -> Result<Stream, Error> {
        let method = match request.method {
            Method::Get => reqwest::Method::GET,
            Method::Put => reqwest::Method::PUT,
            Method::Post => reqwest::Method::POST,
            Method::Patch => reqwest::Method::PATCH,
            Method::Delete => reqwest::Method::DELETE,
        };
        let Route { endpoint, address_index } = route;
        // `new` has checked the client's own endpoints, but a caller of `send_to` may have learned of others.
        if !self.credentials().is_anonymous() {
            check_advertised_endpoint(endpoint, self.endpoints())?;
        }
        // Nothing has been sent, and the name server or the token function may work again in a moment.
        let unreachable = |message| Error::Unreachable { endpoint: endpoint.to_string(), message, tls: None };
        // Only a timeout that the user has set shortens the look-up.
        let least = if self.options.send_timeout { Duration::ZERO } else { names::FIRST_LOOKUP_TIMEOUT };
        let limit = self.options.timeout.max(least);
        Box::pin(self.names.wait_until_known(endpoint, limit)).await.map_err(unreachable)?;
        let authorization = Box::pin(self.options.credentials.fetch_authorization(self.options.timeout)).await;
        let authorization = authorization.map_err(unreachable)?;
        let http = self.pool.lock().find_http_client(route)?;
        let mut builder = http.request(method, format!("{}{}", endpoint.base_url(), request.path_and_query()));
        for (name, value) in &request.headers {
            builder = builder.header(*name, value);
        }
        if let Some(authorization) = authorization {
            builder = builder.header(AUTHORIZATION, authorization);
        }
        let limit = match self.options.timeout + request.wait + DEADLINE_GRACE {
            // An upload is answered only when it is complete.
            _ if request.streams && body.is_some() => Duration::MAX,
            limit if request.is_slow_to_prepare() => limit + PREPARATION_MAX,
            limit => limit,
        };
        if let Some(body) = body {
            builder = builder.body(body);
        }
        if let Some(deadline) = self.request_timeout(request) {
            builder = builder.timeout(deadline);
        }
        let detector = request.streams.then(|| Box::new(HangDetector::new(http, endpoint, self.options.timeout)));
        let while_preparing = detector.as_deref().filter(|_| request.is_slow_to_prepare());
        let response = wait_unless_hung(while_preparing, limit, Box::pin(builder.send()))
            .await
            .ok_or_else(|| no_response_error(endpoint.to_string(), request.read_only, "timed out".to_owned()))?
            .map_err(|error| classify_transport_error(endpoint, request.read_only, &error))?;
        let head = ResponseHead {
            status: response.status().as_u16(),
            headers: response.headers().clone(),
            endpoint: endpoint.to_string(),
        };
        let is_download = response.content_length().is_some() || head.header("tenure-count").is_some();
        Ok(Stream {
            head,
            response,
            address_index,
            read_only: request.read_only,
            detector: detector.filter(|_| is_download),
        })
    }

    async fn send_and_check_status(
        &self,
        route: Route<'_>,
        request: &Request,
        body: Option<reqwest::Body>,
    ) -> Result<Stream, Error> {
        let (stream, endpoint) = (self.send_raw(route, request, body).await?, || route.endpoint.to_string());
        // A member sends `Tenure-Served-By`, except before it has joined a cluster. Then it sends a retryable problem.
        let names_member = stream.header("tenure-served-by").is_some();
        match stream.head.status {
            ..300 if !names_member && stream.header("content-type").is_some_and(|it| it.starts_with("text/html")) => {
                return Err(Error::NotTenure { endpoint: endpoint(), message: "it sent a web page".to_owned() });
            }
            ..300 => return Ok(stream),
            304 if request.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("if-none-match")) => {
                return Ok(stream);
            }
            status @ 300..400 => {
                return Err(Error::Redirected {
                    endpoint: endpoint(),
                    status,
                    address: stream.find_redirect_address(),
                });
            }
            _ => {}
        }
        // The status already gives the outcome. A truncated body only loses the explanation.
        let (head, status) = (stream.head.clone(), stream.head.status);
        let body = stream.read_whole_body(Some(DEADLINE_GRACE)).await.map(|answer| answer.body).unwrap_or_default();
        let mut problem = Problem::decode(status, &body);
        // nginx can turn a 502 into a 404 after it has passed the request on, so a write's outcome is unknown here too.
        let is_outage =
            (status == 404 && problem.code.is_empty()) || (matches!(status, 502..=504) && !problem.retryable);
        if is_outage && !names_member {
            return Err(
                head.truncated_response_error(request.read_only, format!("a proxy responded with status {status}"))
            );
        }
        if problem.code.is_empty() && !names_member {
            let text = problem.detail.filter(|text| !text.starts_with('<')).map(|text| format!(": {text:.200}"));
            let text = text.unwrap_or_default();
            problem.detail =
                Some(format!("{} responded with status {status}, but not as a member does{text}", endpoint()));
        }
        if request.read_only {
            problem.applied = Some(Applied::No);
            // A request that waits for a claim gets this from a member that shuts down.
            problem.retryable |= problem.code == "outcome-unknown";
        }
        Err(Error::Refused(Box::new(problem)))
    }
}

/// Formats a duration as the API reads it.
#[must_use]
pub fn format_api_duration(duration: Duration) -> String {
    match duration.subsec_millis() {
        0 => format!("{}s", duration.as_secs()),
        _ => format!("{}ms", duration.as_millis()),
    }
}

/// Classifies a failure without a response by whether anything may have been sent.
fn classify_transport_error(endpoint: &Endpoint, read_only: bool, error: &reqwest::Error) -> Error {
    let endpoint = endpoint.to_string();
    if error.is_builder() {
        return Error::from_local_error("request", error);
    }
    let tls = TlsProblem::from_error(error);
    if let Some(message) = find_rejection_reason(error) {
        return Error::Insecure { endpoint, message, tls };
    }
    if error.is_connect() {
        let message = if error.is_timeout() { "connecting timed out".to_owned() } else { root_cause(error) };
        return Error::Unreachable { endpoint, message, tls };
    }
    let message = if error.is_timeout() { "timed out".to_owned() } else { root_cause(error) };
    no_response_error(endpoint, read_only, message)
}

/// A read without a whole response can be retried, but a write's outcome is unknown.
fn no_response_error(endpoint: String, read_only: bool, message: String) -> Error {
    if read_only { Error::NoAnswer { endpoint, message } } else { Error::Lost { endpoint, message } }
}

fn load_body(body: &Body) -> Result<Option<Bytes>, Error> {
    match body {
        Body::None => Ok(None),
        Body::Inline(bytes) => Ok(Some(bytes.clone())),
        Body::File(path) => read_file(path).map(Some),
        Body::Stdin => read_bounded("standard input", std::io::stdin().lock()).map(Some),
    }
}

fn read_file(path: &Path) -> Result<Bytes, Error> {
    let name = path.display().to_string();
    let file = std::fs::File::open(path).map_err(|error| Error::from_local_error(&name, &error))?;
    read_bounded(&name, file)
}

fn read_bounded(name: &str, source: impl Read) -> Result<Bytes, Error> {
    let mut bytes = Vec::new();
    source.take(BODY_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|error| Error::from_local_error(name, &error))?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > BODY_BYTES_MAX {
        return Err(Error::Usage(format!(
            "{name} has more than {BODY_BYTES_MAX} bytes, which is too long for a value"
        )));
    }
    Ok(bytes.into())
}

/// A body that is streamed as it is read.
#[derive(Debug)]
pub struct Upload(reqwest::Body);

impl Upload {
    pub fn from_reader(reader: impl AsyncRead + Send + 'static) -> Self {
        Self(reqwest::Body::wrap_stream(ReaderStream::with_capacity(reader, UPLOAD_CHUNK_BYTES)))
    }
}

#[derive(Debug, Clone)]
struct ResponseHead {
    status: u16,
    headers: HeaderMap,
    endpoint: String,
}

impl ResponseHead {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    fn truncated_response_error(&self, read_only: bool, message: String) -> Error {
        no_response_error(self.endpoint.clone(), read_only, message)
    }
}

/// A response whose body has not been read yet.
#[derive(Debug)]
pub struct Stream {
    head: ResponseHead,
    response: reqwest::Response,
    /// With the endpoint, it identifies the route.
    address_index: usize,
    read_only: bool,
    /// Only for a download. Other streams are silent between their events.
    detector: Option<Box<HangDetector>>,
}

impl Stream {
    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.head.endpoint
    }

    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.header(name)
    }

    #[must_use]
    pub fn content_length(&self) -> Option<u64> {
        self.response.content_length()
    }

    pub(crate) fn local_address(&self) -> Option<SocketAddr> {
        self.response.extensions().get::<HttpInfo>().map(HttpInfo::local_addr)
    }

    /// Returns the next chunk, or `None` at a clean end.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let began = Instant::now();
        match wait_unless_hung(self.detector.as_deref(), STREAM_SILENCE_MAX, self.response.chunk()).await {
            Some(chunk) => chunk.map_err(|error| self.broken_stream_error(root_cause(&error))),
            None => Err(self.broken_stream_error(format!("silent for {} s", began.elapsed().as_secs()))),
        }
    }

    /// Returns the other server that `Location` names, as an endpoint. The port is explicit, because endpoints default
    /// to 2379. The rest of the URL is left out, because it may hold secrets.
    fn find_redirect_address(&self) -> Option<String> {
        let from = self.response.url();
        let to = from.join(self.header("location")?).ok().filter(|to| to.origin() != from.origin())?;
        Some(format!("{}://{}:{}", to.scheme(), to.host_str()?, to.port_or_known_default()?))
    }

    pub(super) fn broken_stream_error(&self, message: String) -> Error {
        self.head.truncated_response_error(self.read_only, message)
    }

    async fn read_whole_body(self, deadline: Option<Duration>) -> Result<Answer, Error> {
        let Self { head, response, read_only, .. } = self;
        let body = match deadline {
            None => response.bytes().await,
            Some(deadline) => match tokio::time::timeout(deadline, response.bytes()).await {
                Ok(body) => body,
                Err(_) => {
                    return Err(
                        head.truncated_response_error(read_only, "timed out in the middle of the response".to_owned())
                    );
                }
            },
        };
        let body = body.map_err(|error| head.truncated_response_error(read_only, root_cause(&error)))?;
        Ok(Answer { head, body })
    }
}

#[derive(Debug, Clone)]
pub struct Answer {
    head: ResponseHead,
    pub body: Bytes,
}

impl Answer {
    #[must_use]
    pub fn status(&self) -> u16 {
        self.head.status
    }

    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.head.endpoint
    }

    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.header(name)
    }

    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.body).map_err(|error| Error::NotTenure {
            endpoint: self.head.endpoint.clone(),
            message: format!("the response is not the expected JSON: {error}"),
        })
    }
}

#[cfg(test)]
mod tests;
