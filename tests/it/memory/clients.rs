//! Clients that ask for much and then stop: they neither read the response nor finish the request.

use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::client::conn::http2::SendRequest;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use std::convert::Infallible;
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

/// How many clients start at the same time.
const CONCURRENCY: usize = 64;
/// A request that gets no response in this time is taken to be waiting.
const PATIENCE: Duration = Duration::from_millis(300);

/// The open connections of stalled clients, and how many were refused.
#[derive(Debug, Default)]
pub(super) struct Stalled {
    pub(super) refused: usize,
    _sockets: Vec<TcpStream>,
    responses: Vec<hyper::Response<Incoming>>,
    tasks: JoinSet<()>,
    grpc_sockets: Vec<ShutDownOnDrop>,
}

/// hyper keeps a connection open for as long as a request's body goes on, even if the response is dropped.
#[derive(Debug)]
struct ShutDownOnDrop(std::net::TcpStream);

impl Drop for ShutDownOnDrop {
    fn drop(&mut self) {
        drop(self.0.shutdown(std::net::Shutdown::Both));
    }
}

pub(super) fn format_request(method_and_target: &str, body: &str) -> Vec<u8> {
    format!("{method_and_target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into()
}

pub(super) fn encode_frame(message: &impl Message) -> Bytes {
    [&[0][..], &u32::try_from(message.encoded_len()).unwrap().to_be_bytes(), &message.encode_to_vec()].concat().into()
}

async fn connect(address: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    // A member keeps connections for other addresses than the busiest.
    socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    socket.connect(address.parse().unwrap()).await.expect("VIOLATION: the member has died")
}

/// Sends `request` on each of `count` connections, and reads at most the status.
pub(super) async fn stall_over_http_1(address: &str, count: usize, request: &[u8]) -> Stalled {
    let start = async |_| {
        let (mut socket, mut status) = (connect(address).await, [0; 12]);
        let exchange = async {
            socket.write_all(request).await.ok()?;
            socket.read_exact(&mut status).await.ok()
        };
        // An idle connection shows only later that it has been closed.
        let patience = if request.is_empty() { Duration::ZERO } else { PATIENCE };
        let is_open = tokio::time::timeout(patience, exchange).await.map_or(true, |read| read.is_some());
        (is_open && !matches!(&status[9..], b"429" | b"507")).then_some(socket)
    };
    let started: Vec<_> = stream::iter(0..count).map(start).buffer_unordered(CONCURRENCY).collect().await;
    let sockets: Vec<_> = started.into_iter().flatten().collect();
    Stalled { refused: count - sockets.len(), _sockets: sockets, ..Stalled::default() }
}

type EndlessBody = http_body_util::combinators::UnsyncBoxBody<Bytes, Infallible>;

/// What each stream of a stalled HTTP/2 client sends.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) path: &'static str,
    pub(super) body: Bytes,
    pub(super) ends: bool,
}

/// Opens `streams` gRPC calls on each of `connections`. A stream takes 64 KiB of its response.
pub(super) async fn stall_over_grpc(address: &str, connections: usize, streams: usize, call: &Call) -> Stalled {
    let mut stalled = Stalled::default();
    for _ in 0..connections {
        let mut client = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
        client.initial_stream_window_size(65_535);
        let socket = connect(address).await;
        stalled.grpc_sockets.push(ShutDownOnDrop(socket.as_fd().try_clone_to_owned().unwrap().into()));
        let (sender, connection): (SendRequest<EndlessBody>, _) = client.handshake(TokioIo::new(socket)).await.unwrap();
        stalled.tasks.spawn(async move { drop(connection.await) });
        let start = |_| {
            let rest = if call.ends { stream::empty().boxed() } else { stream::pending().boxed() };
            let body = StreamBody::new(stream::iter([Ok(Frame::data(call.body.clone()))]).chain(rest)).boxed_unsync();
            let request = hyper::Request::post(format!("http://{address}{}", call.path));
            let request = request.header("content-type", "application/grpc").header("te", "trailers");
            Box::pin(sender.clone().send_request(request.body(body).unwrap()))
        };
        let mut waiting: stream::FuturesUnordered<_> = (0..streams).map(start).collect();
        let patience = if call.ends || call.path.ends_with("Watch") { 100 * PATIENCE } else { PATIENCE / 3 };
        while let Ok(Some(response)) = tokio::time::timeout(patience, waiting.next()).await {
            match response {
                Ok(response) if !response.headers().contains_key("grpc-status") => stalled.responses.push(response),
                _ => stalled.refused += 1,
            }
        }
        stalled.tasks.spawn(async move { drop(waiting.collect::<Vec<_>>().await) });
    }
    stalled
}
