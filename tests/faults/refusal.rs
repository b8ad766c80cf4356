//! Tests that unusable data directories are refused, and that SIGTERM stops the member in time.

use super::eventually_blocking;
use super::server::{LaunchConfig, STOP_TIMEOUT, assert_writes_present, put_numbered_keys, stop};
use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};
use tenure_test_support::wait::check_duration;

#[test]
fn second_process_on_the_same_data_dir_fails_to_start() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let mut server = setup.start();
    let acknowledged = put_numbered_keys(&mut setup.client(), "key", 5, 10);
    let second_scratch = tempfile::tempdir().unwrap();
    let second = LaunchConfig::new(&setup.data_dir, second_scratch.path(), &[]);
    let said = second.start_expecting_failure();
    assert!(said.contains("another process"), "it does not say why:\n{said}");
    assert!(server.is_running());
    assert_writes_present(&mut setup.client(), &acknowledged);
    stop(server);
}

#[test]
fn identity_copy_that_is_missing_with_its_checksum_fails_the_start() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let server = setup.start();
    let acknowledged = put_numbered_keys(&mut setup.client(), "key", 5, 10);
    stop(server);
    for lost in ["IDENTITY", "wal/IDENTITY"] {
        let (path, aside) = (setup.data_dir.join(lost), scratch.path().join("aside"));
        std::fs::rename(&path, &aside).unwrap();
        std::fs::remove_file(path.with_extension("crc")).unwrap();
        let said = setup.start_expecting_failure();
        assert!(said.contains(lost) && said.contains("hint"), "{lost}:\n{said}");
        assert!(!path.exists(), "{lost} was made anew by a refused start");
        std::fs::rename(&aside, &path).unwrap();
    }
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    stop(server);
}

#[test]
fn lost_log_fails_the_start() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let server = setup.start();
    put_numbered_keys(&mut setup.client(), "key", 5, 10);
    stop(server);
    for entry in std::fs::read_dir(setup.data_dir.join("wal")).unwrap().flatten() {
        if entry.file_name() != "IDENTITY" {
            std::fs::remove_file(entry.path()).unwrap();
        }
    }
    let said = setup.start_expecting_failure();
    assert!(said.contains("lost") && said.contains("hint"), "it does not say what happened and what to do:\n{said}");
}

#[test]
fn sigterm_ends_waits_and_idle_connections_in_time() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let mut server = setup.start();
    let mut client = setup.client();
    let acknowledged = put_numbered_keys(&mut client, "key", 1, 10);
    let waits: Vec<_> = (0..4)
        .map(|number| {
            let mut waiter = setup.long_timeout_client();
            std::thread::spawn(move || waiter.get(&format!("/v1/kv/absent/{number}?wait=60s")))
        })
        .collect();
    let mut half_sent = TcpStream::connect(setup.address).unwrap();
    half_sent.write_all(b"PUT /v1/kv/never HTTP/1.1\r\nhost: localhost\r\ncontent-length: 100\r\n\r\nhalf").unwrap();
    eventually_blocking("the blocked reads have arrived", Duration::from_secs(10), || {
        (client.get("/v1/status").ok()?.json()["watchers"].as_u64()? >= 4).then_some(())
    });
    let began = Instant::now();
    let status = server.terminate(STOP_TIMEOUT);
    assert!(status.success(), "ended with {status}:\n{}", setup.output());
    check_duration("the stop", began.elapsed(), Duration::from_secs(15));
    for wait in waits {
        // Expect a 404 or 503, or at worst a closed connection.
        let over = wait.join().expect("the waiter ended");
        assert!(over.as_ref().map_or(true, |answer| matches!(answer.status, 404 | 503)), "{over:?}");
    }
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    assert_eq!(setup.client().get("/v1/kv/never").expect("an answer").status, 404);
    stop(server);
}
