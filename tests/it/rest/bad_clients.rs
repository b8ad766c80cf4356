//! Malicious or broken clients are refused without affecting other clients.

use crate::support::start_server;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

const PUT_HEAD: &str = "PUT /v1/kv/hostile HTTP/1.1\r\nHost: localhost\r\n";

#[test]
fn stalled_member_drops_claims_whose_clients_have_gone() {
    let node = start_server();
    for round in 0..40 {
        node.pause();
        for number in 0..3 {
            let request = format!("PUT /v1/locks/late-{round}/claims/c-{number} HTTP/1.1\r\nHost: localhost\r\n\r\n");
            assert!(node.connect().send(request.as_bytes()));
        }
        node.resume();
        assert!(node.put_raw("/v1/kv/marker", b"").status < 300);
    }
    assert_eq!(node.get_raw("/v1/locks").json()["items"], serde_json::json!([]));
}

#[test]
fn member_that_was_paused_drops_writes_whose_clients_have_gone() {
    let node = start_server();
    node.pause();
    for number in 0..20 {
        let request = format!("PUT /v1/kv/late/{number} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        assert!(node.connect().send(request.as_bytes()));
    }
    std::thread::sleep(Duration::from_secs(2));
    node.resume();
    assert!(node.put_raw("/v1/kv/marker", b"").status < 300);
    assert_eq!(node.get_raw("/v1/kv?prefix=late/").json()["items"], serde_json::json!([]));
}

#[test]
fn client_that_half_closes_is_answered_unless_its_request_waits() {
    let node = start_server();
    // Returns all that arrives until the member closes the connection.
    let send = |request: &str| {
        let mut client = TcpStream::connect(node.url().trim_start_matches("http://")).unwrap();
        client.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        client.write_all(request.as_bytes()).unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        answer
    };
    let value = "v".repeat(1 << 20);
    let put = format!("{PUT_HEAD}Content-Length: 1\r\n\r\nv");
    for (request, answers) in [
        (put.clone(), 1),
        (put.repeat(2), 2),
        (format!("{PUT_HEAD}Transfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n"), 1),
        (format!("{PUT_HEAD}Content-Length: {}\r\n\r\n{value}", value.len()), 1),
    ] {
        assert_eq!(send(&request).matches("HTTP/1.1 20").count(), answers);
    }
    assert!(!send(&format!("{PUT_HEAD}Content-Length: 2\r\n\r\nv")).starts_with("HTTP/1.1 20"));
    assert!(send("GET /v1/kv/hostile HTTP/1.0\r\nHost: localhost\r\n\r\n").ends_with(&value));
    assert!(send("GET /v1/kv/hostile HTTP/1.1\r\nHost: localhost\r\n\r\n").ends_with(&value));
    for request in ["GET /v1/watch?prefix=a", "GET /v1/elections/e?wait=1m", "POST /v1/locks/a/hold"] {
        send(&format!("{request} HTTP/1.1\r\nHost: localhost\r\n\r\n"));
    }
}

#[test]
fn keys_are_decoded_from_the_url_path_without_normalization() {
    let node = start_server();
    for (target, same) in [
        ("/v1/kv/%00%FF", "/v1/kv/AP8?key_encoding=base64url"),
        ("/v1/kv//a//b/", "/v1/kv/%2Fa%2F%2Fb%2F"),
        ("/v1/kv/a%2fb", "/v1/kv/a/b"),
        ("/v1/kv/%2e%2e/x", "/v1/kv/../x"),
        ("/v1/kv/a+b", "/v1/kv/a%2Bb"),
        ("/v1/kv/a%20b", "/v1/kv/YSBi?key_encoding=base64url"),
    ] {
        assert_eq!(node.put_raw(target, target.as_bytes()).status, 201, "{target}");
        let read = node.get_raw(same);
        assert_eq!((read.status, &read.body[..]), (200, target.as_bytes()), "{target} as {same}");
    }
    for (target, status, code) in [
        ("/v1/kv/", 400, "empty-key"),
        ("/v1/kv/?key_encoding=base64url", 400, "empty-key"),
        ("/v1/kv/%", 400, "invalid-parameter"),
        ("/v1/kv/a%f", 400, "invalid-parameter"),
        ("/v1/kv/%zz", 400, "invalid-parameter"),
        ("/v1/kv/a?revision=%zz", 400, "invalid-parameter"),
        ("/v1/kv/a?revision=99999999999999999999", 400, "invalid-parameter"),
        ("/v1/kv/a?timeout=1s&timeout=1s", 400, "invalid-parameter"),
        ("/v1/kv/a*b?key_encoding=base64url", 400, "invalid-parameter"),
    ] {
        let refused = node.get_raw(target);
        assert_eq!((refused.status, &*refused.error_code()), (status, code), "{target}");
    }
    assert_eq!(node.put_raw(&format!("/v1/kv/{}", "k".repeat(4096)), b"").status, 201);
    assert_eq!(node.put_raw(&format!("/v1/kv/{}", "k".repeat(4097)), b"").status, 414);
}

#[test]
fn oversized_body_is_rejected_before_it_is_fully_read() {
    let node = start_server();
    let huge = node.send_raw(format!("{PUT_HEAD}Content-Length: 10000000000\r\n\r\n").as_bytes());
    assert_eq!((huge.status, &*huge.error_code()), (413, "too-large"));
    let beyond = node.send_raw(format!("{PUT_HEAD}Content-Length: 99999999999999999999999\r\n\r\n").as_bytes());
    assert_eq!(beyond.status, 400);
    // An endless chunked body is refused as soon as it exceeds the limit.
    let mut endless = node.connect();
    endless.send(format!("{PUT_HEAD}Transfer-Encoding: chunked\r\n\r\n").as_bytes());
    let chunk = [b"10000\r\n".as_slice(), &[b'x'; 0x10000], b"\r\n"].concat();
    for _ in 0..25 {
        endless.send(&chunk);
    }
    assert_eq!(endless.read_response().map(|answer| answer.status), Some(413));
    let value = vec![b'v'; 1_572_864];
    assert_eq!(node.put_raw("/v1/kv/largest", &value[..value.len() - 7]).status, 201);
    assert_eq!(node.put_raw("/v1/kv/larger", &[&value[..], b"v"].concat()).status, 413);
    assert_eq!(node.get_raw("/v1/kv/larger").status, 404);
}

#[test]
fn oversized_request_headers_are_rejected() {
    let node = start_server();
    let long = node.send_raw(format!("GET / HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "x".repeat(20_000)).as_bytes());
    assert_eq!(long.status, 431);
    let many: String = (0..150).map(|number| format!("X-{number}: x\r\n")).collect();
    assert_eq!(node.send_raw(format!("GET / HTTP/1.1\r\nHost: x\r\n{many}\r\n").as_bytes()).status, 431);
    let mut endless = node.connect();
    endless.send(b"GET / HTTP/1.1\r\n");
    for number in 0..2000 {
        if !endless.send(format!("X-{number}: {}\r\n", "x".repeat(50)).as_bytes()) {
            break;
        }
    }
    assert!(matches!(endless.read_response().map(|answer| answer.status), None | Some(431)));
    assert_eq!(node.get_raw("/livez").status, 200);
}

#[test]
fn malformed_or_deeply_nested_json_is_rejected() {
    let node = start_server();
    let post = |body: &str| {
        let head = format!("POST /v1/txn HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", body.len());
        node.send_raw(&[head.as_bytes(), body.as_bytes()].concat())
    };
    let deep = format!(r#"{{"then":[{{"put":{{"key":"a","value_json":{}}}}}]}}"#, "[".repeat(1000) + &"]".repeat(1000));
    for body in [
        &*deep,
        "[[[[",
        r#"{"then":[]} {}"#,
        r#"{"then":[],"then":[]}"#,
        r#"{"then":[{"put":{"key":"a","value":"1","value_base64":"MQ=="}}]}"#,
        "{\"then\":[{\"put\":{\"key\":\"a\",\"value\":\"\\ud800\"}}]}",
    ] {
        let refused = post(body);
        assert_eq!((refused.status, &*refused.error_code()), (400, "invalid-body"), "{}", &body[..body.len().min(60)]);
    }
    assert_eq!(post("\u{feff}{}").status, 200, "a byte-order mark is no part of the text");
    let nested = r#"{"then":[{"txn":{"then":[]}}]}"#;
    assert_eq!(post(nested).status, 400);
    // A JSON value is stored exactly as it was written.
    let exact = r#"{"then":[{"put":{"key":"exact","value_json":{"b": 1.50, "a":12345678901234567890}}}]}"#;
    assert_eq!(post(exact).status, 200);
    let read = node.get_raw("/v1/kv/exact");
    assert_eq!(read.body, br#"{"b": 1.50, "a":12345678901234567890}"#);
    assert_eq!(read.header("content-type"), Some("application/json"));
}

/// Each case has to wait for a server timeout, so they all run concurrently.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn slow_requests_time_out_but_idle_connections_stay_open() {
    let node = start_server();
    let slow_head = || {
        let mut wire = node.connect();
        wire.send(b"GET / HT");
        assert!(wire.is_closed_within(Duration::from_secs(14)), "a head that does not end");
    };
    let dripping_head = || {
        let mut wire = node.connect();
        wire.send(b"GET / HTTP/1.1\r\nX: ");
        let is_cut_off = (0..32).any(|_| {
            std::thread::sleep(Duration::from_millis(500));
            !wire.send(b"x")
        });
        assert!(is_cut_off, "a head that drips for ever");
    };
    let slow_body = || {
        let mut wire = node.connect();
        wire.send(format!("{PUT_HEAD}Content-Length: 100000\r\n\r\nx").as_bytes());
        let answer = wire.read_response().expect("a refusal");
        assert_eq!((answer.status, &*answer.error_code()), (408, "request-timeout"));
        assert!(String::from_utf8_lossy(&answer.body).contains(r#""applied":"no""#));
    };
    let idle = || {
        let mut wire = node.connect();
        wire.send(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
        assert_eq!(wire.read_response().map(|answer| answer.status), Some(200));
        assert!(!wire.is_closed_within(Duration::from_secs(13)), "kept alive longer than a head may take");
        wire.send(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
        assert_eq!(wire.read_response().map(|answer| answer.status), Some(200));
    };
    std::thread::scope(|scope| {
        scope.spawn(slow_head);
        scope.spawn(dripping_head);
        scope.spawn(slow_body);
        idle();
    });
    assert_eq!(node.get_raw("/v1/kv/hostile").status, 404);
}

#[test]
fn cross_site_browser_requests_are_rejected() {
    let node = start_server();
    let with = |method: &str, headers: &str| {
        let body = if method == "GET" { "" } else { "x" };
        let head = format!("{method} /v1/kv/page HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len());
        node.send_raw(head.as_bytes())
    };
    let foreign = with("PUT", "Host: localhost\r\nOrigin: http://evil.example\r\n");
    assert_eq!((foreign.status, &*foreign.error_code()), (403, "cross-site"));
    assert!(String::from_utf8_lossy(&foreign.body).contains(r#""applied":"no""#));
    assert_eq!(with("PUT", "Host: localhost\r\nSec-Fetch-Site: cross-site\r\n").status, 403);
    assert_eq!(with("GET", "Host: rebound.example\r\nUser-Agent: Mozilla/5.0\r\n").status, 403);
    assert_eq!(with("PUT", "Host: anything.example\r\n").status, 201, "no browser sends this");
    assert_eq!(with("PUT", "Host: localhost:1\r\nOrigin: http://localhost:1\r\n").status, 200);
}
