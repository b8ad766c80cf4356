//! Receives queries over UDP and TCP.
//!
//! Invariants: a client can cost only one query and one response of memory, and none can end the listeners. This module
//! must not know what a query says.

use super::message::{Transport, respond};
use super::udp::Socket;
use super::zone::Zone;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

const QUERY_BYTES_MAX: usize = 4096;
/// A further connection closes the oldest one, so idle clients cannot keep others out.
const CONNECTIONS_MAX: usize = 200;
/// How long a connection may take to send its next query and read the response.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Returns the address with the port that was chosen.
pub(super) async fn start(address: SocketAddr, zone: &Arc<Zone>, tasks: &TaskSet) -> io::Result<SocketAddr> {
    let tcp = TcpListener::bind(address).await?;
    let address = tcp.local_addr()?;
    tasks.spawn_until_stop("dns over udp", serve_udp(Socket::bind(address).await?, Arc::clone(zone)));
    tasks.spawn_until_stop("dns over tcp", serve_tcp(tcp, Arc::clone(zone), tasks.clone()));
    Ok(address)
}

async fn serve_udp(socket: Socket, zone: Arc<Zone>) {
    let mut query = vec![0; QUERY_BYTES_MAX];
    loop {
        let Ok(received) = socket.receive(&mut query).await else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        if let Some(response) = respond(&zone, &query[..received.length], Transport::Udp, received.local_address) {
            socket.reply(&received, &response).await.ok();
        }
    }
}

async fn serve_tcp(listener: TcpListener, zone: Arc<Zone>, tasks: TaskSet) {
    let mut connections = VecDeque::<CancellationToken>::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Most likely, the process is out of file descriptors.
            connections.pop_front().inspect(CancellationToken::cancel);
            sleep(RETRY_DELAY).await;
            continue;
        };
        connections.retain(|closed| !closed.is_cancelled());
        if connections.len() == CONNECTIONS_MAX {
            connections[0].cancel();
        }
        let (closed, zone) = (tasks.stopping().child_token(), Arc::clone(&zone));
        connections.push_back(closed.clone());
        tasks.spawn("dns connection", async move {
            closed.run_until_cancelled(serve_connection(stream, &zone)).await;
            closed.cancel();
        });
        // In a burst, each client should get its answer before it has become the oldest.
        tokio::task::yield_now().await;
    }
}

async fn serve_connection(mut stream: TcpStream, zone: &Zone) {
    stream.set_nodelay(true).ok();
    while let Ok(Ok(())) = timeout(EXCHANGE_TIMEOUT, answer_next_query(&mut stream, zone)).await {}
}

async fn answer_next_query(stream: &mut TcpStream, zone: &Zone) -> io::Result<()> {
    let length = usize::from(stream.read_u16().await?);
    if length > QUERY_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut query = vec![0; length];
    stream.read_exact(&mut query).await?;
    let mut response =
        respond(zone, &query, Transport::Tcp, stream.local_addr()?.ip()).ok_or(io::ErrorKind::InvalidData)?;
    let length = u16::try_from(response.len()).map_err(io::Error::other)?;
    response.splice(..0, length.to_be_bytes());
    stream.write_all(&response).await
}
