//! Full and failing disks. On a full disk the member refuses growth and recovers by itself. On a failing disk it exits.

use super::server::{LaunchConfig, assert_writes_present, put_numbered_keys, stop};
use super::{eventually_blocking, report_skipped};
use std::time::Duration;
use tenure_test_support::http::Client;
use tenure_test_support::mount::Mount;
use tenure_test_support::process::ServerProcess;
use tenure_test_support::strace::Injection;

const MIB: u64 = 1 << 20;

#[test]
fn full_disk_rejects_only_growth_and_recovers_by_itself() {
    let mount = match Mount::new(1 << 30) {
        Ok(mount) => mount,
        Err(why) => return report_skipped("full disk", &why),
    };
    let flags = ["--disk-reserve-bytes=64MiB", "--snapshot-bytes=1GiB"];
    let setup = LaunchConfig::new(&mount.path().join("data"), mount.scratch_dir(), &flags);
    let mut server = setup.start();
    let mut client = setup.client();
    let kept = put_numbered_keys(&mut client, "kept", 50, 100);
    let doomed = put_numbered_keys(&mut client, "doomed", 50, 100);

    let ballast = mount.fill(32 * MIB).expect("the disk can be filled");
    let mut attempts = 0;
    let refused = eventually_blocking("growth is refused", Duration::from_secs(30), || {
        attempts += 1;
        let answer = client.request("PUT", &format!("/v1/kv/refused/{attempts}"), &[], b"x").expect("an answer");
        (answer.status >= 300).then_some(answer)
    });
    assert_eq!(refused.status, 507);
    assert_eq!(refused.json()["code"], "storage-full");
    assert_eq!(refused.json()["applied"], "no");
    let absent = client.get(&format!("/v1/kv/refused/{attempts}")).expect("an answer");
    assert_eq!(absent.status, 404, "VIOLATION: applied, though it was refused");
    assert_writes_present(&mut client, &kept);
    for (key, _, _) in &doomed {
        let answer = client.request("DELETE", &format!("/v1/kv/{key}"), &[], b"").expect("an answer");
        assert_eq!(answer.status, 200, "deletes must go on: {}", String::from_utf8_lossy(&answer.body));
        assert_eq!(answer.json()["deleted"], 1);
    }
    let compacted = client.request("POST", "/v1/compact?keep_revisions=10", &[], b"").expect("an answer");
    assert_eq!(compacted.status, 200, "compaction must go on: {}", String::from_utf8_lossy(&compacted.body));

    std::fs::remove_file(ballast).unwrap();
    eventually_blocking("growth is accepted again", Duration::from_secs(30), || {
        let answer = client.request("PUT", "/v1/kv/healed", &[], b"x").expect("an answer");
        (answer.status < 300).then_some(())
    });
    assert!(server.is_running());
    stop(server);
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &kept);
    assert_eq!(setup.client().get("/v1/kv/doomed/7").expect("an answer").status, 404);
    stop(server);
}

fn assert_succeeds(client: &mut Client, method: &str, path: &str) {
    let answer = client.request(method, path, &[], b"").expect("an answer");
    assert!(answer.status < 300, "{method} {path}: {}", String::from_utf8_lossy(&answer.body));
}

/// Puts `keys_per_txn` new keys at a time from several clients, until each is refused.
fn write_until_refused(setup: &LaunchConfig, round: u32, keys_per_txn: usize, key_bytes: usize, value_bytes: usize) {
    let write = |writer: u32| {
        let (mut client, value) = (setup.long_timeout_client(), "v".repeat(value_bytes));
        for number in 0.. {
            let put = |at| {
                let key = format!("junk/{round}/{writer}/{number}/{at:0key_bytes$}");
                serde_json::json!({"put": {"key": key, "value": value}})
            };
            let txn = serde_json::json!({"then": Vec::from_iter((0..keys_per_txn).map(put))}).to_string();
            let headers = [("Content-Type", "application/json")];
            let answer = client.request("POST", "/v1/txn", &headers, txn.as_bytes()).expect("an answer");
            match answer.status {
                200 | 429 | 503 => {}
                507 => return,
                _ => panic!("{}", String::from_utf8_lossy(&answer.body)),
            }
        }
    };
    std::thread::scope(|scope| (0..8).for_each(|writer| drop(scope.spawn(move || write(writer)))));
}

/// Fills a small volume with keys, and empties it as the runbook says. The member is killed before each step.
fn assert_full_disk_can_be_emptied(keys_per_txn: usize, key_bytes: usize, value_bytes: usize) {
    let mount = match Mount::new(96 * MIB) {
        Ok(mount) => mount,
        Err(why) => return report_skipped("emptying a full disk", &why),
    };
    let setup = LaunchConfig::new(&mount.path().join("data"), mount.scratch_dir(), &[]);
    let mut server = setup.start();
    let kept = put_numbered_keys(&mut setup.client(), "kept", 50, 100);
    assert_succeeds(&mut setup.client(), "PUT", "/v1/locks/deploy/claims/me?ttl=10m");
    for round in 0..3 {
        // Snapshots free the log after a refusal, which makes room for a few more keys.
        std::thread::sleep(Duration::from_secs(round.min(1).into()));
        write_until_refused(&setup, round, keys_per_txn, key_bytes, value_bytes);
    }
    assert_succeeds(&mut setup.client(), "PUT", "/v1/services/web/1/maintenance");
    assert_succeeds(&mut setup.client(), "DELETE", "/v1/locks/deploy/claims/me");
    for (method, path) in [("DELETE", "/v1/kv?prefix=junk/"), ("POST", "/v1/compact?keep_revisions=0")] {
        assert!(server.is_running(), "{}", setup.output());
        drop(server);
        server = setup.start();
        assert_succeeds(&mut setup.long_timeout_client(), method, path);
    }
    eventually_blocking("growth is accepted again", Duration::from_secs(60), || {
        (setup.client().request("PUT", "/v1/kv/healed", &[], b"x").expect("an answer").status < 300).then_some(())
    });
    assert_writes_present(&mut setup.client(), &kept);
    assert!(!setup.output().contains("failed to write a snapshot"), "the reserve was too small:\n{}", setup.output());
    stop(server);
}

#[test]
fn disk_that_is_full_of_keys_without_values_can_be_emptied() {
    assert_full_disk_can_be_emptied(100, 200, 0);
}

#[test]
fn disk_that_is_full_of_large_values_can_be_emptied() {
    assert_full_disk_can_be_emptied(1, 1, 500_000);
}

#[test]
fn member_restarts_and_deletes_on_a_disk_without_any_space() {
    let mount = match Mount::new(256 * MIB) {
        Ok(mount) => mount,
        Err(why) => return report_skipped("restart on a full disk", &why),
    };
    let setup = LaunchConfig::new(&mount.path().join("data"), mount.scratch_dir(), &[]);
    let server = setup.start();
    let kept = put_numbered_keys(&mut setup.client(), "kept", 200, 500);
    put_numbered_keys(&mut setup.client(), "doomed", 200, 500);
    stop(server);
    let ballast = mount.fill(0).expect("the disk can be filled");

    let server = setup.start();
    assert_succeeds(&mut setup.client(), "DELETE", "/v1/kv?prefix=doomed/");
    assert_succeeds(&mut setup.client(), "POST", "/v1/compact?keep_revisions=0");
    assert_writes_present(&mut setup.client(), &kept);
    std::fs::remove_file(ballast).unwrap();
    eventually_blocking("growth is accepted again", Duration::from_secs(30), || {
        (setup.client().request("PUT", "/v1/kv/healed", &[], b"x").expect("an answer").status < 300).then_some(())
    });
    stop(server);
}

/// Makes a member's system calls fail until it exits. It must log the reason, and restart with every write that it had
/// acknowledged.
fn assert_exits_on_syscall_failure(test: &str, fault: &str, says: &[&str]) {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let mut server = setup.start();
    let mut acknowledged = put_numbered_keys(&mut setup.client(), "before", 50, 100);
    let injection = match Injection::attach(server.pid(), fault, scratch.path()) {
        Ok(injection) => injection,
        Err(why) => return report_skipped(test, &why),
    };
    setup.clear_output();
    acknowledged.extend(write_until_failure(&setup, &mut server));
    let status = server.wait_for_exit(Duration::from_secs(20));
    assert!(injection.injected_count() > 0, "nothing was made to fail: the run is void");
    drop(injection);
    let output = setup.output();
    assert!(!status.success(), "VIOLATION: ended as if nothing had happened");
    assert!(!output.contains("panicked"), "it ended by a panic:\n{output}");
    let line = output.lines().find(|line| says.iter().all(|word| line.contains(word)));
    assert!(line.is_some(), "no line says {says:?}:\n{output}");
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    put_numbered_keys(&mut setup.client(), "after", 5, 10);
    stop(server);
}

/// Writes until the member fails, which must happen soon. Returns the acknowledged writes.
fn write_until_failure(setup: &LaunchConfig, server: &mut ServerProcess) -> Vec<(String, String, i64)> {
    let mut client = setup.client();
    let mut acknowledged = Vec::new();
    for number in 0..500 {
        let key = format!("during/{number}");
        let Ok(answer) = client.request("PUT", &format!("/v1/kv/{key}"), &[], b"x") else { return acknowledged };
        if answer.status >= 300 {
            return acknowledged;
        }
        acknowledged.push((key, "x".to_owned(), answer.json()["revision"].as_i64().expect("a revision")));
        if !server.is_running() {
            return acknowledged;
        }
    }
    panic!("VIOLATION: five hundred writes were acknowledged while every sync failed")
}

#[test]
fn a_failed_sync_ends_the_process() {
    assert_exits_on_syscall_failure("failed sync", "fsync,fdatasync:error=EIO:when=5+", &["Input/output error"]);
}

#[test]
fn a_sync_that_fails_once_is_not_retried() {
    assert_exits_on_syscall_failure(
        "sync that fails once",
        "fsync,fdatasync:error=EIO:when=3",
        &["Input/output error"],
    );
}

#[test]
fn enospc_on_a_log_write_ends_the_process() {
    assert_exits_on_syscall_failure(
        "full disk under the log",
        "pwrite64,pwritev,pwritev2:error=ENOSPC:when=3+",
        &["No space left"],
    );
}
