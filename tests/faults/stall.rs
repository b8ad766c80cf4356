//! Stalled disks. The member immediately rejects requests that need the disk, recovers when the disk does, exits if
//! configured to, and can still be stopped.

use super::server::{LaunchConfig, assert_writes_present, put_numbered_keys, stop};
use super::{eventually_blocking, report_skipped};
use std::time::{Duration, Instant};
use tenure_test_support::http::Client;
use tenure_test_support::strace::Injection;
use tenure_test_support::wait::check_duration;

/// Twice the default maximum election timeout.
const STALLED_AFTER: Duration = Duration::from_millis(1200);

/// Delays the log's next flush by `seconds`.
fn stall_next_flush(pid: u32, seconds: u64, scratch: &std::path::Path) -> Result<Injection, String> {
    let micros = seconds * 1_000_000;
    Injection::attach(pid, &format!("fsync,fdatasync:delay_enter={micros}:when=1"), scratch)
}

/// Starts a write that gets stuck in the log. The thread returns the response, if there is one.
fn start_blocked_write(setup: &LaunchConfig) -> std::thread::JoinHandle<Option<(u16, serde_json::Value)>> {
    let mut client = setup.client();
    std::thread::spawn(move || {
        let answer = client.request("PUT", "/v1/kv/pending?timeout=2s", &[], b"x").ok()?;
        Some((answer.status, answer.json()))
    })
}

fn wait_for_stall(client: &mut Client) {
    eventually_blocking("the stall is noticed", STALLED_AFTER * 10, || {
        let ready = client.get("/readyz").ok()?;
        (ready.status == 503 && String::from_utf8_lossy(&ready.body).contains("[-]disk failed")).then_some(())
    });
}

fn read_alarms(client: &mut Client) -> Vec<String> {
    let status = client.get("/v1/status").expect("an answer").json();
    let alarms = status["alarms"].as_array().expect("a list").iter();
    alarms.map(|alarm| alarm.as_str().expect("a name").to_owned()).collect()
}

fn read_metric(client: &mut Client, name: &str) -> f64 {
    let page = String::from_utf8(client.get("/metrics").expect("an answer").body).expect("text");
    let line = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).map(str::parse);
    line.unwrap_or_else(|| panic!("no metric {name}")).expect("a number")
}

#[test]
fn stalled_disk_rejects_requests_at_once_and_recovers() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &["--disk-stall-abort=0"]);
    let server = setup.start();
    let mut client = setup.client();
    let acknowledged = put_numbered_keys(&mut client, "before", 20, 100);
    let injection = match stall_next_flush(server.pid(), 8, scratch.path()) {
        Ok(injection) => injection,
        Err(why) => return report_skipped("stalled disk", &why),
    };
    let pending = start_blocked_write(&setup);
    wait_for_stall(&mut client);

    let asked = Instant::now();
    let write = client.request("PUT", "/v1/kv/refused", &[], b"x").expect("an answer");
    assert_eq!((write.status, &write.json()["code"]), (503, &"disk-stalled".into()));
    assert_eq!(write.json()["applied"], "no");
    let read = client.get("/v1/kv/before/0").expect("an answer");
    assert_eq!((read.status, &read.json()["code"]), (503, &"disk-stalled".into()));
    check_duration("refusing two requests", asked.elapsed(), STALLED_AFTER);
    assert_eq!(client.get("/v1/kv/before/0?consistency=stale").expect("an answer").status, 200);
    assert_eq!(read_alarms(&mut client), ["slow-disk"]);
    eventually_blocking("the metric tells", Duration::from_secs(30), || {
        (read_metric(&mut client, "tenure_wal_stall_seconds") > 1.0).then_some(())
    });
    let (status, answer) = pending.join().expect("the writer ended").expect("an answer");
    assert_eq!((status, &answer["applied"]), (504, &"unknown".into()), "it was proposed before the stall: {answer}");

    eventually_blocking("writes are accepted again", Duration::from_secs(20), || {
        let answer = client.request("PUT", "/v1/kv/after", &[], b"x").expect("an answer");
        (answer.status < 300).then_some(())
    });
    drop(injection);
    assert_eq!(read_alarms(&mut client), [""; 0]);
    eventually_blocking("the end is noted", Duration::from_secs(30), || {
        setup.output().contains("is responding again").then_some(())
    });
    assert!((read_metric(&mut client, "tenure_wal_stalls_total") - 1.0).abs() < f64::EPSILON);
    let output = setup.output();
    assert_eq!(output.matches("the log's disk is stalled").count(), 1, "said once:\n{output}");
    assert_writes_present(&mut client, &acknowledged);
    assert_eq!(client.get("/v1/kv/refused").expect("an answer").status, 404, "VIOLATION: applied, though refused");
    assert_eq!(
        client.get("/v1/kv/pending").expect("an answer").status,
        200,
        "it was in the log, and the log is durable"
    );
    stop(server);
}

#[test]
fn a_blocked_write_shows_in_the_flush_metric() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let server = setup.start();
    let mut client = setup.client();
    let before = read_metric(&mut client, "tenure_wal_fsync_duration_seconds_sum");
    let injection = match Injection::attach(server.pid(), "pwrite64:delay_enter=900000:when=1", scratch.path()) {
        Ok(injection) => injection,
        Err(why) => return report_skipped("blocked write", &why),
    };
    put_numbered_keys(&mut client, "slow", 1, 100);
    drop(injection);
    let seconds = read_metric(&mut client, "tenure_wal_fsync_duration_seconds_sum") - before;
    assert!(seconds >= 0.9, "flushes took {seconds} s");
    let flushes = read_metric(&mut client, "tenure_wal_fsync_duration_seconds_count");
    let recent = read_metric(&mut client, "tenure_recent_fsync_seconds");
    assert!(recent >= 0.9 / flushes, "the latest of {flushes} flushes took {recent} s each");
    stop(server);
}

#[test]
fn a_disk_that_stays_stalled_ends_the_process() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &["--disk-stall-abort=3s"]);
    let mut server = setup.start();
    let acknowledged = put_numbered_keys(&mut setup.client(), "before", 20, 100);
    let injection = match stall_next_flush(server.pid(), 60, scratch.path()) {
        Ok(injection) => injection,
        Err(why) => return report_skipped("disk that stays stalled", &why),
    };
    let begun = Instant::now();
    let mut client = setup.client();
    let writer = std::thread::spawn(move || client.request("PUT", "/v1/kv/pending?timeout=60s", &[], b"x"));
    eventually_blocking("it gives up", Duration::from_secs(20), || {
        setup.output().contains("disk-stall-abort").then_some(())
    });
    assert!(begun.elapsed() >= Duration::from_secs(3), "it gave up before its time");
    // The process cannot finish exiting until its thread that waits for the disk is released.
    drop(injection);
    let status = server.wait_for_exit(Duration::from_secs(20));
    assert_eq!(status.code(), Some(74), "{}", setup.output());
    let output = setup.output();
    assert!(!output.contains("panicked"), "it ended by a panic:\n{output}");
    let answer = writer.join().expect("the writer ended");
    assert!(answer.is_err(), "VIOLATION: answered {answer:?} without a durable log");
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    stop(server);
}

#[test]
fn a_stalled_member_can_be_stopped() {
    let scratch = tempfile::tempdir().unwrap();
    let flags = ["--disk-stall-abort=0", "--shutdown-timeout=2s"];
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &flags);
    let mut server = setup.start();
    let acknowledged = put_numbered_keys(&mut setup.client(), "before", 20, 100);
    let injection = match stall_next_flush(server.pid(), 60, scratch.path()) {
        Ok(injection) => injection,
        Err(why) => return report_skipped("stop of a stalled member", &why),
    };
    let _pending = start_blocked_write(&setup);
    wait_for_stall(&mut setup.client());
    server.signal(rustix::process::Signal::TERM);
    let began = Instant::now();
    eventually_blocking("it stops without the disk", Duration::from_secs(30), || {
        setup.output().contains("stopped with unfinished work").then_some(())
    });
    check_duration("the stop", began.elapsed(), Duration::from_secs(6));
    drop(injection);
    server.wait_for_exit(Duration::from_secs(20));
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    stop(server);
}
