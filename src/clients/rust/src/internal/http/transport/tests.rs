//! Tests of the failover rules, against scripted members.

use super::super::{Kind, Lines};
use super::*;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

/// What a scripted member does with each request in turn.
#[derive(Clone)]
enum MockAction {
    Respond(&'static str),
    /// Reads the request, then closes the connection without responding.
    HangUp,
    /// Reads the request and stays silent.
    StaySilent,
}

struct MockMember {
    endpoint: Endpoint,
    received: Arc<Mutex<Vec<String>>>,
}

impl MockMember {
    fn start(acts: &[MockAction]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = Endpoint::parse(&listener.local_addr().unwrap().to_string()).unwrap();
        let seen = Arc::new(Mutex::new(Vec::new()));
        let (acts, heard) = (acts.to_vec(), Arc::clone(&seen));
        thread::spawn(move || {
            for act in acts {
                let (mut socket, _) = listener.accept().unwrap();
                heard.lock().push(read_request(&mut socket));
                match act {
                    MockAction::Respond(text) => socket.write_all(text.as_bytes()).unwrap(),
                    MockAction::HangUp => {}
                    // Block until the client gives up and closes the connection.
                    MockAction::StaySilent => drop(socket.read(&mut [0]).unwrap_or(0)),
                }
            }
        });
        Self { endpoint, received: seen }
    }

    fn received_requests(&self) -> Vec<String> {
        self.received.lock().clone()
    }
}

/// Reads a request's headers and as much body as `Content-Length` announces.
fn read_request(socket: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    loop {
        let mut buffer = [0; 4096];
        let read = socket.read(&mut buffer).unwrap();
        bytes.extend_from_slice(&buffer[..read]);
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let announced =
                head.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ").map(str::to_owned));
            if body.len() >= announced.map_or(0, |length| length.parse().unwrap()) {
                return text;
            }
        }
        assert!(read > 0, "the request broke off: {text}");
    }
}

/// An endpoint that refuses connections.
fn closed_endpoint() -> Endpoint {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    Endpoint::parse(&listener.local_addr().unwrap().to_string()).unwrap()
}

const OK: MockAction = MockAction::Respond("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 3\r\n\r\nyes");
const NO_LEADER: MockAction = MockAction::Respond(concat!(
    "HTTP/1.1 503 x\r\nconnection: close\r\ncontent-type: application/problem+json\r\ncontent-length: 74\r\n\r\n",
    r#"{"code":"no-leader","title":"No leader","applied":"no","retryable":true } "#
));
const OUTCOME_UNKNOWN: MockAction = MockAction::Respond(concat!(
    "HTTP/1.1 504 x\r\ntenure-served-by: n1\r\nconnection: close\r\ncontent-length: 64\r\n\r\n",
    r#"{"code":"outcome-unknown","applied":"unknown","retryable":true} "#
));

fn build_client(endpoints: &[&Endpoint], timeout: Duration) -> Client {
    let endpoints = endpoints.iter().map(|endpoint| (*endpoint).clone()).collect();
    Client::new(Options {
        endpoints,
        timeout,
        send_timeout: false,
        credentials: Credentials::default(),
        namespace: None,
    })
    .unwrap()
}

fn put_request() -> Request {
    Request::for_key(Method::Put, "/v1/kv/", b"k").body(Body::Inline(Bytes::from_static(b"v")))
}

fn get_request() -> Request {
    Request::for_key(Method::Get, "/v1/kv/", b"k")
}

const FIVE_S: Duration = Duration::from_secs(5);

#[tokio::test]
async fn write_fails_over_when_it_was_certainly_not_applied() {
    let (refusing, taking) = (MockMember::start(&[NO_LEADER]), MockMember::start(&[OK, OK]));
    let client = build_client(&[&closed_endpoint(), &refusing.endpoint, &taking.endpoint], FIVE_S);
    let answer = client.send(&put_request()).await.unwrap();
    assert_eq!((answer.status(), &answer.body[..]), (200, &b"yes"[..]));
    assert_eq!(answer.endpoint(), taking.endpoint.base_url());
    let outcomes: Vec<String> = client.take_attempts().into_iter().map(|attempt| attempt.outcome).collect();
    assert_eq!(outcomes.len(), 3, "{outcomes:?}");
    assert!(outcomes[0].starts_with("cannot reach") && outcomes[1] == "No leader" && outcomes[2] == "status 200");
    // The endpoint that answered is asked first from now on.
    client.send(&put_request()).await.unwrap();
    assert_eq!((refusing.received_requests().len(), taking.received_requests().len()), (1, 2));
    assert!(
        taking.received_requests()[0].starts_with("PUT /v1/kv/k HTTP/1.1\r\n")
            && taking.received_requests()[0].ends_with("\r\n\r\nv")
    );
}

#[tokio::test]
async fn a_write_that_may_have_happened_is_never_sent_again() {
    for act in [
        OUTCOME_UNKNOWN,
        MockAction::HangUp,
        MockAction::StaySilent,
        MockAction::Respond("HTTP/1.1 502 x\r\ncontent-length: 0\r\n\r\n"),
        MockAction::Respond("HTTP/1.1 404 x\r\ncontent-length: 0\r\n\r\n"),
    ] {
        let (first, second) = (MockMember::start(&[act]), MockMember::start(&[OK]));
        let client = build_client(&[&first.endpoint, &second.endpoint], Duration::from_millis(200));
        let error = client.send(&put_request()).await.unwrap_err();
        assert_eq!(error.kind(), Kind::OutcomeUnknown, "{error}");
        assert_eq!((first.received_requests().len(), second.received_requests().len()), (1, 0));
    }
}

#[tokio::test]
async fn read_fails_over_after_any_transient_failure() {
    let forbidden_by_proxy = MockAction::Respond("HTTP/1.1 403 x\r\ncontent-length: 0\r\n\r\n");
    for act in [NO_LEADER, MockAction::HangUp, MockAction::StaySilent, forbidden_by_proxy] {
        let (first, second) = (MockMember::start(&[act]), MockMember::start(&[OK]));
        let client = build_client(&[&first.endpoint, &second.endpoint], Duration::from_millis(200));
        assert_eq!(&client.send(&get_request()).await.unwrap().body[..], b"yes");
    }
}

#[tokio::test]
async fn non_retryable_error_stops_failover() {
    let missing = "HTTP/1.1 404 x\r\ncontent-length: 24\r\n\r\n{\"code\":\"key-not-found\"}";
    let (first, second) = (MockMember::start(&[MockAction::Respond(missing)]), MockMember::start(&[OK]));
    let client = build_client(&[&first.endpoint, &second.endpoint], FIVE_S);
    assert_eq!(client.send(&get_request()).await.unwrap_err().kind(), Kind::NotFound);
    assert!(second.received_requests().is_empty());
}

#[tokio::test]
async fn member_error_is_preferred_over_an_unreachable_endpoint() {
    let refusing = MockMember::start(&[NO_LEADER]);
    let client = build_client(&[&refusing.endpoint, &closed_endpoint()], FIVE_S);
    let error = client.send(&put_request()).await.unwrap_err();
    assert_eq!((error.to_string().as_str(), error.kind()), ("No leader", Kind::Unavailable));
}

#[tokio::test]
async fn all_endpoints_unreachable_is_reported_as_unavailable() {
    let error = build_client(&[&closed_endpoint(), &closed_endpoint()], FIVE_S).send(&put_request()).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Unavailable);
    assert!(matches!(error, Error::Unreachable { .. }), "{error:?}");
}

#[tokio::test]
async fn timeout_is_sent_to_the_server_when_enabled() {
    let script = MockMember::start(&[OK]);
    let options = Options {
        endpoints: vec![script.endpoint.clone()],
        timeout: Duration::from_millis(2500),
        send_timeout: true,
        namespace: None,
        credentials: Credentials::default(),
    };
    Client::new(options).unwrap().send(&get_request()).await.unwrap();
    assert!(
        script.received_requests()[0].starts_with("GET /v1/kv/k?timeout=2500ms HTTP/1.1"),
        "{:?}",
        script.received_requests()
    );
}

#[tokio::test]
async fn lines_can_span_chunks_and_a_broken_stream_is_an_error() {
    let chunks =
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\n{\"a\r\n5\r\n\":1}\n\r\n7\r\n\n{}\n{}\n\r\n";
    let whole: &'static str = Box::leak(format!("{chunks}0\r\n\r\n").into_boxed_str());
    let script = MockMember::start(&[
        MockAction::Respond(whole),
        MockAction::Respond(Box::leak(chunks.to_owned().into_boxed_str())),
    ]);
    let client = build_client(&[&script.endpoint], FIVE_S);
    let mut lines = Lines::new(client.open_stream(&get_request().streaming()).await.unwrap());
    for wanted in ["{\"a\":1}", "{}", "{}"] {
        assert_eq!(lines.next().await.unwrap().unwrap(), wanted.as_bytes());
    }
    assert_eq!(lines.next().await.unwrap(), None);
    let client = super::tests::build_client(&[&script.endpoint], FIVE_S);
    let mut lines = Lines::new(client.open_stream(&get_request().streaming()).await.unwrap());
    for _ in 0..3 {
        lines.next().await.unwrap().unwrap();
    }
    assert_eq!(lines.next().await.unwrap_err().kind(), Kind::Unavailable);
}

#[tokio::test]
async fn file_body_is_read_when_the_request_is_sent() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("value");
    std::fs::write(&path, b"from a file").unwrap();
    let script = MockMember::start(&[OK]);
    let client = build_client(&[&script.endpoint], FIVE_S);
    client.send(&put_request().body(Body::File(path.clone()))).await.unwrap();
    assert!(script.received_requests()[0].ends_with("\r\n\r\nfrom a file"));
    std::fs::remove_file(&path).unwrap();
    let error = client.send(&put_request().body(Body::File(path))).await.unwrap_err();
    assert!(matches!(error, Error::Local { .. }), "{error:?}");
}

const BAD_GATEWAY: MockAction =
    MockAction::Respond("HTTP/1.1 502 x\r\nconnection: close\r\n\r\n{\"code\":\"upstream\"}");

#[tokio::test]
async fn only_idempotent_requests_are_retried_after_a_proxy_error() {
    let keyed = put_request().header("Idempotency-Key", "1");
    let renewal = Request::new(Method::Post, "/v1/leases/1/keepalive");
    for request in [&get_request(), &keyed, &renewal] {
        let (proxy, member) = (MockMember::start(&[BAD_GATEWAY]), MockMember::start(&[OK]));
        build_client(&[&proxy.endpoint, &member.endpoint], FIVE_S).send(request).await.unwrap();
    }
    // A later "not applied" says nothing about the first attempt.
    let (proxy, member) = (MockMember::start(&[BAD_GATEWAY]), MockMember::start(&[NO_LEADER]));
    let error = build_client(&[&proxy.endpoint, &member.endpoint], FIVE_S).send(&keyed).await.unwrap_err();
    assert_eq!(error.kind(), Kind::OutcomeUnknown);

    let (proxy, member) = (MockMember::start(&[BAD_GATEWAY, BAD_GATEWAY]), MockMember::start(&[OK]));
    let client = build_client(&[&proxy.endpoint, &member.endpoint], FIVE_S);
    assert_eq!(client.send(&put_request()).await.unwrap_err().kind(), Kind::OutcomeUnknown);
    client.send(&put_request()).await.expect("the next write starts at the other endpoint");
}

#[tokio::test]
async fn a_stream_that_ends_cleanly_but_early_is_an_error() {
    for answer in ["HTTP/1.0 200 OK\r\ntenure-count: 2\r\n\r\n{}\n", "HTTP/1.0 200 OK\r\n\r\n{}\n{\"ke"] {
        let proxy = MockMember::start(&[MockAction::Respond(answer)]);
        let mut lines = Lines::new(build_client(&[&proxy.endpoint], FIVE_S).open_stream(&get_request()).await.unwrap());
        assert_eq!(lines.next().await.unwrap().unwrap(), "{}");
        assert_eq!(lines.next().await.unwrap_err().kind(), Kind::Unavailable, "{answer}");
    }
}

fn patience_for(seconds: u64) -> Patience {
    Patience { hedge_after: Duration::from_millis(50), ..Patience::for_timeout(Duration::from_secs(seconds)) }
}

#[tokio::test]
async fn repeatable_write_passes_silent_and_failing_members_with_one_idempotency_key() {
    let members = [&[MockAction::StaySilent][..], &[OUTCOME_UNKNOWN], &[NO_LEADER, OK]].map(MockMember::start);
    let client = build_client(&members.each_ref().map(|member| &member.endpoint), Duration::from_secs(60));
    let request = put_request().with_new_idempotency_key().unwrap();
    assert_eq!(client.send_repeatedly(&request, patience_for(30)).await.unwrap().answer.body, "yes");
    let key = &request.headers[0].1;
    let received: Vec<String> = members.iter().flat_map(MockMember::received_requests).collect();
    assert!(received.len() >= 3 && received.iter().all(|request| request.contains(key)), "{received:?}");
    assert_eq!(client.current.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn repeated_write_is_unknown_only_if_an_attempt_may_have_applied_it() {
    const FORBIDDEN: MockAction =
        MockAction::Respond("HTTP/1.1 403 x\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    let cases = [
        (NO_LEADER, NO_LEADER, Kind::Unavailable),
        (NO_LEADER, FORBIDDEN, Kind::Denied),
        (MockAction::HangUp, NO_LEADER, Kind::OutcomeUnknown),
        (MockAction::HangUp, FORBIDDEN, Kind::OutcomeUnknown),
    ];
    for (first, second, wanted) in cases {
        let (first, second) = (MockMember::start(&[first]), MockMember::start(&[second]));
        let client = build_client(&[&first.endpoint, &second.endpoint], Duration::from_secs(60));
        let one_by_one = Patience { hedge_after: Duration::from_secs(60), until: None };
        assert_eq!(client.send_repeatedly(&put_request(), one_by_one).await.unwrap_err().kind(), wanted);
    }
    for (request, wanted) in [(put_request(), Kind::OutcomeUnknown), (get_request(), Kind::Unavailable)] {
        let silent = MockMember::start(&[MockAction::StaySilent]);
        let client = build_client(&[&silent.endpoint], Duration::from_secs(60));
        assert_eq!(client.send_repeatedly(&request, patience_for(1)).await.unwrap_err().kind(), wanted);
    }
}

const REDIRECT: MockAction = MockAction::Respond(
    "HTTP/1.1 308 x\r\nlocation: https://db.example/v1/kv/k?canary\r\nconnection: close\r\ncontent-length: 4\r\n\r\npage",
);

#[tokio::test]
async fn redirect_fails_over_and_is_reported_with_its_address() {
    for request in [get_request(), put_request()] {
        let (proxy, member) = (MockMember::start(&[REDIRECT; 3]), MockMember::start(&[OK]));
        let answer = build_client(&[&proxy.endpoint, &member.endpoint], FIVE_S).send(&request).await.unwrap();
        assert_eq!(&answer.body[..], b"yes");
        let client = build_client(&[&proxy.endpoint, &closed_endpoint()], FIVE_S);
        let repeated = client.send_repeatedly(&request, Patience::ONE_ROUND).await.unwrap_err();
        for error in [repeated, client.send(&request).await.unwrap_err()] {
            let text = error.to_string();
            assert_eq!(error.kind(), Kind::Unavailable);
            assert!(text.contains("redirects to https://db.example:443 ") && !text.contains("canary"), "{text}");
        }
    }
}

#[tokio::test]
async fn not_modified_is_an_answer_only_to_a_conditional_request() {
    const NOT_MODIFIED: MockAction = MockAction::Respond("HTTP/1.1 304 x\r\nconnection: close\r\n\r\n");
    let member = MockMember::start(&[NOT_MODIFIED; 2]);
    let client = build_client(&[&member.endpoint], FIVE_S);
    assert_eq!(client.send(&get_request().header("If-None-Match", "\"2\"")).await.unwrap().status(), 304);
    assert!(matches!(client.send(&get_request()).await, Err(Error::Redirected { .. })));
}
