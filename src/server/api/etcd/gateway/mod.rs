//! etcd's JSON gateway. Each path maps to a gRPC method, which is called in process with the same bytes that a gRPC
//! client would send.
//!
//! Invariants: this module only does framing. Semantics, conversions and etcd's error messages belong to the gRPC
//! services. A request body is limited in size and time, and a streaming body is read as it arrives.

mod json_request;
mod json_response;

use super::audit::ByGateway;
use super::chunked_response::{FRAME_HEADER_BYTES, PIECE_BYTES};
use super::errors::{failure_to_status, oversized_message_status};
use super::methods::METHODS;
use super::{Etcd, pb, post_required_response};
use crate::access::forwarded::is_forwarding_header;
use crate::access::resolve_namespace::{self, ResolvedNamespace};
use crate::request_id::X_REQUEST_ID;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::{Stream, StreamExt, stream};
use http_body_util::BodyExt;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode, Version, http};
use json_request::{StrictJson, json_to_protobuf};
use json_response::{Chunks, JsonTranscoder, protobuf_to_json};
use prost_reflect::{DescriptorPool, MessageDescriptor, MethodDescriptor};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::Clock;
use tenure_model::limits::{BODY_GRACE_S, BODY_RATE_BYTES_PER_S, SMALL_MESSAGE_BYTES_MAX};
use tenure_net::Hangup;
use tenure_net::tls::Certificate;
use tenure_net::{Client, Encrypted};
use tenure_schema::tree_size::estimate_json_tree_bytes;
use tenure_service::{Admission, Service, attach_guard};
use tonic::{Code, Status};

/// A JSON body may be this many times the request limit, to allow for base64, field names and whitespace.
const JSON_FACTOR: usize = 2;
/// Headers with this prefix are forwarded as gRPC metadata.
const METADATA_PREFIX: &str = "grpc-metadata-";
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

#[derive(Debug)]
pub(crate) struct Gateway {
    methods: BTreeMap<&'static str, MethodDescriptor>,
}

impl Gateway {
    pub(crate) fn new() -> Self {
        let pool = DescriptorPool::decode(pb::DESCRIPTORS).unwrap_or_default();
        let methods = METHODS.iter().flat_map(|row| {
            let service = pool.get_service_by_name(row.service_name());
            let method = service.and_then(|service| service.methods().find(|known| known.name() == row.name()));
            row.gateway_paths.iter().filter_map(move |path| Some((*path, method.clone()?)))
        });
        Self { methods: methods.collect() }
    }

    pub(crate) async fn handle_request(&self, etcd: &Arc<Etcd>, request: Request) -> Response {
        let path = request.uri().path();
        let path = path.strip_prefix("/v3beta").or_else(|| path.strip_prefix("/v3")).unwrap_or(path);
        let Some(method) = self.methods.get(path) else { return error_response(&Status::not_found("Not Found")) };
        if request.method() != Method::POST {
            return post_required_response();
        }
        let (parts, body) = request.into_parts();
        let reader = BodyReader::new(body, etcd);
        let fault = RequestStreamError::default();
        let body = if method.is_client_streaming() {
            Body::from_stream(json_stream_to_grpc_frames(reader, method.input(), Arc::clone(&fault)))
        } else {
            let announced = parts.headers.get(hyper::header::CONTENT_LENGTH);
            let announced = announced.and_then(|length| length.to_str().ok()?.parse().ok());
            let admitted =
                etcd.handler.reserve_byte_budget(announced.unwrap_or(reader.bytes_max).min(reader.bytes_max));
            let read = match admitted {
                Ok(admission) => reader.read_single_message(&method.input()).await.map(|frame| (admission, frame)),
                Err(status) => Err(status),
            };
            match read {
                // This share covers only the frame. The gRPC handler charges for processing the message.
                Ok((admission, frame)) => Body::from(admission.attach_to(frame)),
                Err(status) => return error_response(&status),
            }
        };
        let named = match resolve_namespace::resolve_namespace(
            &parts.uri,
            &parts.headers,
            &parts.extensions,
            &etcd.handler.state,
        ) {
            Ok(named) => named,
            Err(problem) => {
                return error_response(&Status::invalid_argument(format!("etcdserver: {}", problem.detail())));
            }
        };
        let Ok(mut call) = build_grpc_request(method, &parts, body) else {
            return error_response(&Status::invalid_argument("a request header cannot be converted to gRPC metadata"));
        };
        if let Some(named) = named {
            call.extensions_mut().insert(ResolvedNamespace(named));
        }
        let answer = etcd.serve_grpc(call).await;
        let service = etcd.handler.service().clone();
        match method.is_server_streaming() {
            true => stream_response_to_json(answer, method, service, fault).await,
            false => unary_response_to_json(answer, method, service).await,
        }
    }
}

/// Builds the request that a gRPC client would send.
fn build_grpc_request(method: &MethodDescriptor, given: &Parts, body: Body) -> Result<Request, http::Error> {
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let mut call = http::Request::post(path).version(Version::HTTP_2).body(body)?;
    if let Some(client) = given.extensions.get::<Client>() {
        call.extensions_mut().insert(*client);
    }
    if let Some(encrypted) = given.extensions.get::<Encrypted>() {
        call.extensions_mut().insert(*encrypted);
    }
    if let Some(certificate) = given.extensions.get::<Certificate>() {
        call.extensions_mut().insert(certificate.clone());
    }
    call.extensions_mut().insert(ByGateway);
    let headers = call.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(hyper::header::TE, HeaderValue::from_static("trailers"));
    if let Some(host) = resolve_namespace::request_host(&given.uri, &given.headers) {
        headers.insert(HOST, HeaderValue::try_from(host)?);
    }
    for (name, value) in &given.headers {
        let name = match name.as_str().strip_prefix(METADATA_PREFIX) {
            Some(rest) if !rest.starts_with("grpc-") => HeaderName::try_from(rest)?,
            Some(_) => continue,
            None if [AUTHORIZATION, GRPC_TIMEOUT, X_REQUEST_ID].contains(name) => name.clone(),
            None => continue,
        };
        headers.insert(name, value.clone());
    }
    for (name, value) in given.headers.iter().filter(|(name, _)| is_forwarding_header(name)) {
        headers.append(name, value.clone());
    }
    Ok(call)
}

/// The error that ended a request stream, such as an invalid message. The service only sees that the stream ended.
type RequestStreamError = Arc<OnceLock<Status>>;

/// Reads a request body, enforcing the minimum transfer rate and the size limit.
struct BodyReader {
    body: Body,
    bytes_max: usize,
    received: usize,
    clock: Arc<dyn Clock>,
    started_at: Duration,
    service: Service,
    /// The memory of a stream's buffer, which never shrinks.
    buffer_memory: Option<Admission>,
    charged_bytes: usize,
}

impl BodyReader {
    fn new(body: Body, etcd: &Arc<Etcd>) -> Self {
        let most = etcd.handler.state.options.request_bytes_max.saturating_mul(JSON_FACTOR);
        // etcd has another error for requests up to the gRPC message limit, so those must fit here as base64.
        let most = most.max(etcd.handler.message_bytes_max().saturating_add(etcd.handler.message_bytes_max() / 2));
        let clock = Arc::clone(&etcd.handler.state.clock);
        let since = clock.monotonic();
        let (service, charged_bytes) = (etcd.handler.service().clone(), SMALL_MESSAGE_BYTES_MAX);
        Self {
            body,
            bytes_max: most,
            received: 0,
            clock,
            started_at: since,
            service,
            buffer_memory: None,
            charged_bytes,
        }
    }

    /// Takes the memory for converting the first message in `json`, which exists as JSON and as protobuf at once.
    /// Its text has been charged already.
    fn admit_conversion(&self, json: &[u8]) -> Result<Option<Admission>, Status> {
        let admitted = self.service.memory().admit_tree(2 * estimate_json_tree_bytes(json));
        admitted.map_err(|failure| failure_to_status(&failure))
    }

    /// Appends a chunk to a stream's buffer, within the size limit and the byte budget.
    fn append_chunk(&mut self, buffer: &mut BytesMut, chunk: &[u8]) -> Result<(), Status> {
        let bytes = buffer.len() + chunk.len();
        if bytes > self.bytes_max {
            return Err(oversized_message_status(bytes, self.bytes_max));
        }
        if bytes > self.charged_bytes {
            (self.buffer_memory, self.charged_bytes) = (None, 2 * bytes);
            let admitted = self.service.admission().admit_request(self.charged_bytes);
            self.buffer_memory = Some(admitted.map_err(|failure| failure_to_status(&failure))?);
        }
        buffer.extend_from_slice(chunk);
        Ok(())
    }

    /// Takes the first message out of a stream's buffer and frames it for gRPC. Returns `None` if it is incomplete.
    fn take_message(&self, buffer: &mut BytesMut, descriptor: &MessageDescriptor) -> Result<Option<Bytes>, Status> {
        let _memory = self.admit_conversion(buffer)?;
        let mut values = serde_json::Deserializer::from_slice(buffer).into_iter::<StrictJson>();
        match values.next() {
            Some(Ok(StrictJson(value))) => {
                let taken = values.byte_offset();
                buffer.advance(taken);
                json_to_grpc_frame(descriptor, value).map(Some)
            }
            Some(Err(error)) if !error.is_eof() => Err(Status::invalid_argument(error.to_string())),
            Some(Err(_)) | None => Ok(None),
        }
    }

    /// Reads a stream's next message and frames it for gRPC. Returns `None` at the end.
    async fn read_next_message(
        &mut self,
        buffer: &mut BytesMut,
        descriptor: &MessageDescriptor,
    ) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(frame) = self.take_message(buffer, descriptor)? {
                return Ok(Some(frame));
            }
            let Some(chunk) = self.next_chunk(true).await? else { return Ok(None) };
            self.append_chunk(buffer, &chunk)?;
        }
    }

    /// Returns the next chunk, or `None` at the end. `patient` turns off the rate check.
    async fn next_chunk(&mut self, patient: bool) -> Result<Option<Bytes>, Status> {
        loop {
            let frame = if patient {
                self.body.frame().await
            } else {
                let earned = u64::try_from(self.received).unwrap_or(u64::MAX) / BODY_RATE_BYTES_PER_S;
                let allowed = Duration::from_secs(BODY_GRACE_S.saturating_add(earned));
                let left = allowed.saturating_sub(self.clock.monotonic().saturating_sub(self.started_at));
                let slow = |_| Status::deadline_exceeded("the request body arrived too slowly");
                tokio::time::timeout(left, self.body.frame()).await.map_err(slow)?
            };
            match frame {
                None => return Ok(None),
                Some(Err(_)) => return Err(Status::invalid_argument("the request body is incomplete")),
                Some(Ok(frame)) => {
                    let Ok(bytes) = frame.into_data() else { continue };
                    self.received = self.received.saturating_add(bytes.len());
                    return Ok(Some(bytes));
                }
            }
        }
    }

    /// Reads a call's single message and frames it for gRPC. Ignores anything after the first JSON value.
    async fn read_single_message(mut self, descriptor: &MessageDescriptor) -> Result<Bytes, Status> {
        let mut all = BytesMut::new();
        while let Some(bytes) = self.next_chunk(false).await? {
            if all.len() + bytes.len() > self.bytes_max {
                return Err(oversized_message_status(all.len() + bytes.len(), self.bytes_max));
            }
            all.extend_from_slice(&bytes);
        }
        let _memory = self.admit_conversion(&all)?;
        match serde_json::Deserializer::from_slice(&all).into_iter::<StrictJson>().next() {
            // As in etcd, an empty body is a message with no fields.
            None => json_to_grpc_frame(descriptor, json!({})),
            Some(Err(error)) => Err(Status::invalid_argument(error.to_string())),
            Some(Ok(StrictJson(value))) => json_to_grpc_frame(descriptor, value),
        }
    }
}

fn json_to_grpc_frame(descriptor: &MessageDescriptor, value: Value) -> Result<Bytes, Status> {
    let message = json_to_protobuf(descriptor, value).map_err(Status::invalid_argument)?;
    let length = u32::try_from(message.len()).map_err(|_| super::etcd_error_to_status(super::errors::TOO_LARGE))?;
    let mut frame = BytesMut::with_capacity(FRAME_HEADER_BYTES + message.len());
    frame.put_u8(0);
    frame.put_u32(length);
    frame.put(message);
    Ok(frame.freeze())
}

/// Converts a streaming body to gRPC frames, each as soon as its message is complete.
fn json_stream_to_grpc_frames(
    reader: BodyReader,
    descriptor: MessageDescriptor,
    fault: RequestStreamError,
) -> impl Stream<Item = io::Result<Bytes>> + Send {
    let start = Some((reader, BytesMut::new(), descriptor, fault));
    stream::unfold(start, async |state| {
        let (mut reader, mut buffer, descriptor, fault) = state?;
        match reader.read_next_message(&mut buffer, &descriptor).await.transpose()? {
            Ok(frame) => Some((Ok(frame), Some((reader, buffer, descriptor, fault)))),
            Err(status) => {
                let error = io::Error::new(io::ErrorKind::InvalidData, status.message().to_owned());
                // Nothing is read after the first error, so this is set only once.
                drop(fault.set(status));
                Some((Err(error), None))
            }
        }
    })
}

/// Splits a gRPC response body into messages, followed by its final status.
struct GrpcMessageReader {
    body: Body,
    buffer: Chunks,
    final_status: Option<Status>,
    last_frame: Bytes,
}

impl GrpcMessageReader {
    fn new(answer: Response) -> Self {
        let (parts, body) = answer.into_parts();
        // A call that failed immediately has its status in the headers.
        let ended = Status::from_header_map(&parts.headers);
        Self { body, buffer: Chunks::default(), final_status: ended, last_frame: Bytes::new() }
    }

    /// Returns the frame that ended the last message, unless an earlier message has taken it.
    fn take_last_frame(&mut self) -> Bytes {
        std::mem::take(&mut self.last_frame)
    }

    /// Reads the next message's frame header, and returns its length.
    async fn next_length(&mut self) -> Result<Option<usize>, Status> {
        if !self.fill_buffer(FRAME_HEADER_BYTES).await? {
            return Ok(None);
        }
        self.buffer.advance(1);
        Ok(Some(usize::try_from(self.buffer.get_u32()).unwrap_or(usize::MAX)))
    }

    async fn next_message(&mut self) -> Result<Option<Chunks>, Status> {
        let Some(length) = self.next_length().await? else { return Ok(None) };
        Ok(self.fill_buffer(length).await?.then(|| self.buffer.split_to(length)))
    }

    /// Returns false if the response ends before the buffer has this many bytes.
    async fn fill_buffer(&mut self, bytes: usize) -> Result<bool, Status> {
        while self.buffer.remaining() < bytes {
            let Some(chunk) = self.next_chunk().await? else { return Ok(false) };
            self.last_frame = chunk.clone();
            self.buffer.push(chunk);
        }
        Ok(true)
    }

    async fn next_chunk(&mut self) -> Result<Option<Bytes>, Status> {
        while let Some(frame) = self.body.frame().await {
            match frame.map_err(|_| incomplete_response_status())?.into_data() {
                Ok(chunk) => return Ok(Some(chunk)),
                Err(frame) => {
                    self.final_status =
                        frame.trailers_ref().and_then(Status::from_header_map).or(self.final_status.take());
                }
            }
        }
        match self.final_status.take() {
            Some(status) if status.code() != Code::Ok => Err(status),
            _ => Ok(None),
        }
    }
}

fn incomplete_response_status() -> Status {
    Status::internal("the response is incomplete")
}

/// A unary response that is read and converted piece by piece.
struct JsonPieces {
    frames: GrpcMessageReader,
    transcoder: JsonTranscoder,
    service: Service,
    has_more: bool,
}

impl JsonPieces {
    async fn next_piece(&mut self) -> Result<Bytes, Status> {
        let mut json = Vec::new();
        while self.has_more && json.len() < PIECE_BYTES {
            if self.transcoder.needs_input() {
                self.transcoder.push(self.frames.next_chunk().await?.ok_or_else(incomplete_response_status)?);
            }
            self.has_more = self.transcoder.write_at_least(&mut json, PIECE_BYTES).map_err(Status::internal)?;
        }
        Ok(self.service.admission().charge(json.len()).attach_to(json.into()))
    }
}

/// Converts a unary response to JSON. A large one is converted in pieces as the client reads it.
async fn unary_response_to_json(answer: Response, method: &MethodDescriptor, service: Service) -> Response {
    let mut frames = GrpcMessageReader::new(answer);
    let length = match frames.next_length().await {
        Ok(Some(length)) => length,
        Ok(None) => return error_response(&Status::internal("the call returned no response")),
        Err(status) => return error_response(&status),
    };
    let transcoder = JsonTranscoder::new(&method.output(), frames.buffer.split_to(length)).with_length(length);
    let mut pieces = JsonPieces { frames, transcoder, service, has_more: true };
    match pieces.next_piece().await {
        Ok(all) if !pieces.has_more => json_response(StatusCode::OK, Body::from(all)),
        Ok(first) => {
            let rest = stream::try_unfold(pieces, async |mut pieces| {
                if !pieces.has_more {
                    return Ok(None);
                }
                tokio::task::yield_now().await;
                Ok(Some((pieces.next_piece().await.map_err(io::Error::other)?, pieces)))
            });
            json_response(StatusCode::OK, Body::from_stream(stream::iter([Ok::<_, io::Error>(first)]).chain(rest)))
        }
        Err(status) => error_response(&status),
    }
}

/// Converts a streaming response to one JSON line per message. The headers wait for the first message, because it may
/// be an error.
async fn stream_response_to_json(
    answer: Response,
    method: &MethodDescriptor,
    service: Service,
    fault: RequestStreamError,
) -> Response {
    let hangup = answer.extensions().get::<Hangup>().cloned();
    let mut frames = GrpcMessageReader::new(answer);
    let waits = method.is_client_streaming();
    let first = match waits {
        // Do not wait, because the first message depends on what the client sends next.
        true => None,
        false => match frames.next_message().await {
            Err(status) => return stream_error_response(&status),
            Ok(first) => Some(first),
        },
    };
    let output = method.output();
    let lines = stream::unfold(Some((frames, first)), move |state| {
        let (output, service, fault) = (output.clone(), service.clone(), Arc::clone(&fault));
        async move {
            let (mut frames, first) = state?;
            let message = match first {
                Some(first) => Ok(first),
                None => frames.next_message().await,
            };
            match message.and_then(|message| message.map(|message| message_to_json_line(&output, message)).transpose())
            {
                Ok(None) => fault.get().map(|status| (Ok(format_stream_error(status)), None)),
                // The frame of a watch holds a part of the budget for watches.
                Ok(Some(line)) if waits => {
                    let line = attach_guard(frames.take_last_frame(), line);
                    Some((Ok::<_, io::Error>(line), Some((frames, None))))
                }
                Ok(Some(line)) => {
                    Some((Ok(service.admission().charge(line.len()).attach_to(line)), Some((frames, None))))
                }
                Err(status) => Some((Ok(format_stream_error(fault.get().unwrap_or(&status))), None)),
            }
        }
    });
    let mut response = json_response(StatusCode::OK, Body::from_stream(lines.boxed()));
    hangup.map(|hangup| response.extensions_mut().insert(hangup));
    // Otherwise nginx holds events back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

fn message_to_json_line(output: &MessageDescriptor, message: Chunks) -> Result<Bytes, Status> {
    let mut json = br#"{"result":"#.to_vec();
    protobuf_to_json(output, message, &mut json).map_err(Status::internal)?;
    json.extend_from_slice(b"}\n");
    json.shrink_to_fit();
    Ok(json.into())
}

fn json_response(status: StatusCode, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response.headers_mut().insert(hyper::header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

pub(crate) fn error_response(status: &Status) -> Response {
    let (code, message) = (i32::from(status.code()), status.message());
    let body = json!({"error": message, "code": code, "message": message});
    json_response(grpc_code_to_http_status(status.code()), Body::from(body.to_string()))
}

fn format_stream_error(status: &Status) -> Bytes {
    let http = grpc_code_to_http_status(status.code());
    // etcd called it `grpc_code` up to 3.5, and `code` since.
    let error = json!({"error": {
        "code": i32::from(status.code()),
        "grpc_code": i32::from(status.code()),
        "http_code": http.as_u16(),
        "message": status.message(),
        "http_status": http.canonical_reason().unwrap_or_default(),
    }});
    format!("{error}\n").into()
}

fn stream_error_response(status: &Status) -> Response {
    json_response(grpc_code_to_http_status(status.code()), Body::from(format_stream_error(status)))
}

/// Maps a gRPC code to an HTTP status, as other gRPC gateways do.
fn grpc_code_to_http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gateway_paths_cover_every_grpc_method() {
        let gateway = Gateway::new();
        assert_eq!(
            gateway.methods.len(),
            METHODS.iter().flat_map(|row| row.gateway_paths).count(),
            "a path is used twice, or its method is not there"
        );
        let pool = DescriptorPool::decode(pb::DESCRIPTORS).unwrap();
        let known: Vec<String> = pool
            .services()
            .filter(|service| service.package_name() != "grpc.health.v1")
            .flat_map(|service| service.methods().map(|method| method.full_name().to_owned()).collect::<Vec<_>>())
            // etcd's gateway has no path for it.
            .filter(|name| name != "etcdserverpb.KV.RangeStream")
            .collect();
        for name in known {
            assert!(gateway.methods.values().any(|method| method.full_name() == name), "{name} has no path");
        }
    }
}
