//! More connections than the connection limit and the open file limit allow. The store keeps running, active
//! connections stay open, and health checks get through.

use crate::support::{Node, TempDataDir, eventually};
use std::net::SocketAddr;
use std::time::Duration;
use tenure_test_support::http::Connection;
use tenure_test_support::skip::is_skipped_unless_linux;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

const TIMEOUT: Duration = Duration::from_secs(30);
/// The store reserves half of these files, and one address may have 112 active connections.
const LOW_FILE_LIMIT_SETUP: &str = "ulimit -n 256; exec";
const WATCH_REQUEST: &[u8] = b"GET /v1/watch?prefix=seen/ HTTP/1.1\r\nHost: localhost\r\n\r\n";

/// Opens a watch and returns the response status, without waiting for the stream to end.
async fn open_watch(stream: &mut TcpStream) -> u16 {
    stream.write_all(WATCH_REQUEST).await.unwrap();
    let mut head = [0; 12];
    stream.read_exact(&mut head).await.unwrap();
    std::str::from_utf8(&head[9..]).unwrap().parse().unwrap()
}

async fn read_until_contains(stream: &mut TcpStream, word: &str) {
    let mut said = Vec::new();
    let reading = async {
        while !String::from_utf8_lossy(&said).contains(word) {
            assert!(stream.read_buf(&mut said).await.unwrap() > 0, "the watch has ended");
        }
    };
    tokio::time::timeout(TIMEOUT, reading).await.expect("the event arrives");
}

fn read_open_file_limits(node: &Node) -> (u64, u64) {
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", node.pid())).unwrap();
    let line = limits.lines().find(|line| line.starts_with("Max open files")).unwrap();
    let mut numbers = line.split_whitespace().skip(3).map(|number| number.parse().unwrap());
    (numbers.next().unwrap(), numbers.next().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_are_closed_before_file_descriptors_run_out() {
    let node = Node::start_in_shell(&TempDataDir::new(), LOW_FILE_LIMIT_SETUP).await;
    let mut working = TcpStream::connect(node.address()).await.unwrap();
    assert_eq!(open_watch(&mut working).await, 200);
    let mut idle = Vec::new();
    for number in 0..300 {
        idle.push(TcpStream::connect(node.address()).await.unwrap());
        if number % 30 == 0 {
            assert_eq!(node.put_raw(&format!("/v1/kv/other/{number}"), b"x").status, 201);
            assert_eq!(node.get_raw("/livez").status, 200);
        }
    }
    assert_eq!(node.put_raw("/v1/kv/seen/last", b"x").status, 201);
    read_until_contains(&mut working, "seen/last").await;
    eventually("who has been idle for longest is closed", TIMEOUT, async || {
        matches!(idle[0].try_read(&mut [0]), Ok(0))
    })
    .await;
    eventually("it is logged", TIMEOUT, async || node.log().concat().contains("idle ones are closed")).await;
    let log = node.log().join("\n");
    assert_eq!(log.matches("idle ones are closed for new ones").count(), 1, "it is said once: {log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn per_client_connection_limit_spares_other_clients_and_health_checks() {
    if is_skipped_unless_linux("the limit per client", "127.0.0.2") {
        return;
    }
    let node = Node::start_in_shell(&TempDataDir::new(), LOW_FILE_LIMIT_SETUP).await;
    let (mut watches, mut refused) = (Vec::new(), 0);
    for _ in 0..150 {
        let mut stream = TcpStream::connect(node.address()).await.unwrap();
        match open_watch(&mut stream).await {
            200 => watches.push(stream),
            status => {
                assert_eq!(status, 429);
                refused += 1;
            }
        }
    }
    assert_eq!((watches.len(), refused), (112, 38));
    let more = node.put_raw("/v1/kv/seen/by-the-same", b"x");
    assert_eq!((more.status, &*more.error_code()), (429, "throttled"));
    assert!(String::from_utf8_lossy(&more.body).contains(r#""applied":"no""#));
    for path in ["/livez", "/readyz", "/health"] {
        assert_eq!(node.get_raw(path).status, 200, "{path}");
    }
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, 2], 0))).unwrap();
    let stream = socket.connect(node.address().parse().unwrap()).await.unwrap().into_std().unwrap();
    let mut other = Connection::from_stream(stream, TIMEOUT).unwrap();
    other.send(b"PUT /v1/kv/seen/by-another HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx");
    assert_eq!(other.read_response().map(|answer| answer.status), Some(201));
    read_until_contains(&mut watches[0], "by-another").await;
    drop(watches);
    eventually("there are places again", TIMEOUT, async || node.put_raw("/v1/kv/later", b"x").status < 300).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn soft_open_file_limit_is_raised_to_the_hard_limit() {
    if is_skipped_unless_linux("the open-file limit", "/proc") {
        return;
    }
    let node = Node::start_in_shell(&TempDataDir::new(), "ulimit -Sn 300; ulimit -Hn 900; exec").await;
    assert_eq!(read_open_file_limits(&node), (900, 900));
}
