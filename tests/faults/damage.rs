//! Corrupted files. Damage before the end of the log is never skipped, a damaged snapshot is never trusted, and the
//! error says what to do.

use super::eventually_blocking;
use super::server::{LaunchConfig, assert_writes_present, crash, put_numbered_keys, stop};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::Fault;
use tenure_storage::realdisk::RealDisk;
use tenure_storage::wal::{Wal, WalEntry, WalOptions};
use tenure_test_support::process::{ServerProcess, binary_path};
use tenure_test_support::run::run_tenure;

fn flip_bit(path: &Path, at: usize) {
    let mut bytes = std::fs::read(path).unwrap();
    bytes[at] ^= 0x10;
    std::fs::write(path, bytes).unwrap();
}

/// Returns the offset at which a preallocated file's trailing zeros begin.
fn written_len(path: &Path) -> usize {
    tenure_test_support::zeros::len_without_trailing_zeros(&std::fs::read(path).unwrap())
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn damage_in_the_middle_of_the_log_fails_the_start_with_a_hint() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &["--snapshot-bytes=1GiB"]);
    let server = setup.start();
    let acknowledged = put_numbered_keys(&mut setup.client(), "key", 100, 2_000);
    crash(server);
    let log = setup.list_files("wal", ".wal").pop().expect("a log");
    let middle = written_len(&log) / 2;
    flip_bit(&log, middle);
    let before = std::fs::read(&log).unwrap();
    let said = setup.start_expecting_failure();
    let name = log.file_name().unwrap().to_string_lossy().into_owned();
    assert!(said.contains(&name), "it does not name the file {name}:\n{said}");
    assert!(said.contains("damaged"), "it does not say that it is damaged:\n{said}");
    assert!(said.contains("backup"), "it does not say what to do:\n{said}");
    assert!(std::fs::read(&log).unwrap() == before, "VIOLATION: the refused start changed the log");
    setup.start_expecting_failure();
    flip_bit(&log, middle);
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    stop(server);
}

#[test]
fn zeroed_log_end_fails_the_start_and_recover_says_how_far_it_got() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let server = setup.start();
    let acknowledged = put_numbered_keys(&mut setup.client(), "key", 100, 200);
    crash(server);
    let log = setup.list_files("wal", ".wal").pop().expect("a log");
    let mut bytes = std::fs::read(&log).unwrap();
    bytes[written_len(&log) - 4096..][..4096].fill(0);
    std::fs::write(&log, &bytes).unwrap();
    assert!(setup.start_expecting_failure().contains("tenure recover"));

    let new = LaunchConfig::new(&scratch.path().join("new"), scratch.path(), &[]);
    let mut recover = Command::new(binary_path());
    recover.args(["recover", "--name=n", "--force-new-cluster", "-ojson", "--data-dir"]).arg(&setup.data_dir);
    let output = recover.arg("--into").arg(&new.data_dir).output().unwrap();
    let said: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let reached = said["cut_at_damage"][0]["revision"].as_i64().unwrap();
    assert!(reached > 80 && std::fs::read(&log).unwrap() == bytes, "{said}");
    let server = new.start();
    for (key, _, revision) in acknowledged {
        assert_eq!(new.client().get(&format!("/v1/kv/{key}")).unwrap().status == 200, revision <= reached, "{key}");
    }
    stop(server);
}

fn list_entries(dir: &Path) -> String {
    let listed = Command::new("find").arg(dir).args(["-printf", "%p %s %m %T@\n"]).output().unwrap();
    String::from_utf8(listed.stdout).unwrap()
}

#[test]
fn copy_of_a_running_member_is_refused_with_the_command_that_opens_it() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("it's a copy"), scratch.path(), &[]);
    let server = setup.start();
    let copied = put_numbered_keys(&mut setup.client(), "early", 5, 200);
    let log = setup.list_files("wal", ".wal").pop().expect("a log");
    let bytes = std::fs::read(&log).unwrap();
    put_numbered_keys(&mut setup.client(), "late", 5, 200);
    crash(server);
    std::fs::write(&log, bytes).unwrap();

    let said = setup.start_expecting_failure();
    assert!(said.contains("copied while its member ran"), "{said}");
    let command = said.rsplit('`').nth(1).unwrap();
    let before = list_entries(&setup.data_dir);
    let mut shell = Command::new("/bin/sh");
    let output = shell.args(["-c", command]).env("PATH", binary_path().parent().unwrap()).output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    assert_eq!(list_entries(&setup.data_dir), before, "recover must work on a read-only directory");
    let new = LaunchConfig::new(&scratch.path().join("it's a copy-recovered"), scratch.path(), &[]);
    let server = new.start();
    for (key, value, _) in copied {
        assert_eq!(new.client().get(&format!("/v1/kv/{key}")).unwrap().body, value.as_bytes(), "{key}");
    }
    stop(server);
}

#[test]
fn recover_names_a_namespace_that_the_damaged_log_of_group_0_does_not_list() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &["--name=n"]);
    let server = setup.start();
    let run = |line: &str| run_tenure(&setup.address.to_string(), &line.split(' ').collect::<Vec<_>>());
    for line in ["group add --on n", "put a CANARY", "ns add payments --group 1", "--ns payments put b kept"] {
        run(line).assert_exit_code(0);
    }
    stop(server);
    let log = setup.list_files("wal", ".wal").pop().expect("a log");
    flip_bit(&log, std::fs::read(&log).unwrap().windows(6).position(|bytes| bytes == b"CANARY").unwrap());

    let (old, new) = (setup.data_dir.display(), scratch.path().join("new"));
    let output = run(&format!("recover --data-dir {old} --into {} --name n --force-new-cluster -ojson", new.display()));
    assert!(output.stderr.contains("--group 1 --into"), "{}", output.stderr);
    assert_eq!(output.json()["left_out_groups"][0]["namespaces"], serde_json::json!(["payments"]));
}

#[test]
fn torn_log_tail_is_truncated() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &["--snapshot-bytes=1GiB"]);
    let server = setup.start();
    let acknowledged = put_numbered_keys(&mut setup.client(), "key", 20, 200);
    crash(server);
    let log = setup.list_files("wal", ".wal").pop().expect("a log");
    let mut bytes = std::fs::read(&log).unwrap();
    let end = written_len(&log).next_multiple_of(512);
    bytes[end..end + 300].fill(0xA5);
    std::fs::write(&log, bytes).unwrap();
    for _ in 0..2 {
        let server = setup.start();
        assert_writes_present(&mut setup.client(), &acknowledged);
        crash(server);
    }
}

#[test]
fn a_damaged_newest_snapshot_is_replaced_by_the_older_one_and_the_log() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &["--snapshot-bytes=64KiB"]);
    let server = setup.start();
    let mut acknowledged = Vec::new();
    let mut round = 0;
    eventually_blocking("two snapshots", Duration::from_secs(60), || {
        round += 1;
        acknowledged.extend(put_numbered_keys(&mut setup.client(), &format!("round/{round}"), 40, 2_000));
        (setup.list_files("snapshot", ".snap").len() >= 2).then_some(())
    });
    acknowledged.extend(put_numbered_keys(&mut setup.client(), "last", 5, 100));
    stop(server);
    let newest = setup.list_files("snapshot", ".snap").pop().expect("a snapshot");
    flip_bit(&newest, written_len(&newest) / 2);
    setup.clear_output();
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    let said = setup.output();
    let name = newest.file_name().unwrap().to_string_lossy().into_owned();
    let warned = said.lines().any(|line| line.contains("damaged") && line.contains(&name));
    assert!(warned, "no warning names {name}:\n{said}");
    put_numbered_keys(&mut setup.client(), "after", 5, 10);
    stop(server);
    let server = setup.start();
    assert_writes_present(&mut setup.client(), &acknowledged);
    stop(server);
}

/// Starts a member, and writes large values until both of its snapshots refer to the first value file. Returns the
/// acknowledged writes too.
fn start_with_value_files(scratch: &Path) -> (LaunchConfig, ServerProcess, Vec<(String, String, i64)>) {
    let setup = LaunchConfig::new(&scratch.join("data"), scratch, &["--snapshot-bytes=64KiB"]);
    let server = setup.start();
    let (mut acknowledged, mut round) = (Vec::new(), 0);
    eventually_blocking("several value files", Duration::from_secs(60), || {
        round += 1;
        acknowledged.extend(put_numbered_keys(&mut setup.client(), &format!("round/{round}"), 20, 8_000));
        (setup.list_files("snapshot", ".values").len() >= 6).then_some(())
    });
    (setup, server, acknowledged)
}

/// Whether the log of a stopped member has lost its first entries.
fn is_log_purged(setup: &LaunchConfig) -> bool {
    let options = WalOptions::new(setup.data_dir.join("wal"), Arc::new(|fault: &Fault| panic!("{fault}")));
    let (wal, recovered) = Wal::open(Arc::new(RealDisk), options).unwrap();
    wal.close();
    recovered.purged.is_some()
}

/// Returns a stopped member whose first value file has the only copy of its values.
fn prepare_purged_log(scratch: &Path) -> (LaunchConfig, Vec<(String, String, i64)>) {
    let (setup, server, mut acknowledged) = start_with_value_files(scratch);
    crash(server);
    // The log is purged in the background. Until then, the member can start from the log alone.
    let mut round = 0;
    eventually_blocking("the log is purged", Duration::from_secs(60), || {
        if is_log_purged(&setup) {
            return Some(());
        }
        round += 1;
        let server = setup.start();
        acknowledged.extend(put_numbered_keys(&mut setup.client(), &format!("more/{round}"), 40, 8_000));
        crash(server);
        None
    });
    (setup, acknowledged)
}

#[test]
fn only_member_names_the_key_of_a_damaged_value_and_serves_all_others() {
    let scratch = tempfile::tempdir().unwrap();
    let (setup, mut acknowledged) = prepare_purged_log(scratch.path());
    let file = setup.list_files("snapshot", ".values").remove(0);
    flip_bit(&file, 1_000);
    let server = setup.start();
    let is_lost = |(key, _, _): &(String, String, i64)| {
        let answer = setup.client().get(&format!("/v1/kv/{key}")).unwrap();
        answer.status == 500
            && answer.json()["code"] == "value-lost"
            && answer.json()["detail"].to_string().contains(key)
    };
    let (key, _, _) = acknowledged.remove(acknowledged.iter().position(is_lost).expect("one key is lost"));
    assert_writes_present(&mut setup.client(), &acknowledged);
    assert!(setup.output().contains(&*file.file_name().unwrap().to_string_lossy()), "the log names no file");
    assert_eq!(setup.client().get("/v1/status").unwrap().json()["lost_keys"][0]["key"], key);
    let report = setup.client().get("/v1/doctor").unwrap().json().to_string();
    assert!(report.contains(&format!("tenure del {key}")), "{report}");
    assert_eq!(setup.client().get("/v1/snapshot").unwrap().json()["code"], "value-lost");
    assert!(setup.client().request("DELETE", &format!("/v1/kv/{key}"), &[], b"").unwrap().status < 300);
    assert_eq!(setup.client().get("/v1/snapshot").unwrap().status, 200);
    stop(server);
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn command_that_doctor_prints_restores_a_lost_value_and_changes_no_other_key() {
    let scratch = tempfile::tempdir().unwrap();
    let (mut setup, mut acknowledged) = prepare_purged_log(scratch.path());
    let backups = scratch.path().join("backups");
    setup.flags.push(format!("--backup-to={}", backups.display()));
    let run = |command: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &command.replacen("tenure", r#""$0""#, 1)]).arg(binary_path());
        shell.env("TENURE_ENDPOINTS", setup.address.to_string()).env("TENURE_BACKUP_TO", &backups).output().unwrap()
    };
    let server = setup.start();
    eventually_blocking("a backup", Duration::from_secs(60), || {
        run("tenure backup verify").status.success().then_some(())
    });
    stop(server);
    flip_bit(&setup.list_files("snapshot", ".values")[0], 1_000);
    let server = setup.start();
    let key = eventually_blocking("a lost key", Duration::from_secs(60), || {
        setup.client().get("/v1/status").unwrap().json()["lost_keys"][0]["key"].as_str().map(str::to_owned)
    });
    let report = setup.client().get("/v1/doctor").unwrap().json();
    let finding = report["findings"].as_array().unwrap().iter().find(|finding| finding["check"] == "values-damaged");
    acknowledged.extend(put_numbered_keys(&mut setup.client(), &key, 1, 10));
    let restored = run(finding.unwrap()["command"].as_str().unwrap());
    assert!(restored.status.success(), "{restored:?}");
    let (_, value, _) = acknowledged.remove(acknowledged.iter().position(|(other, _, _)| *other == key).unwrap());
    assert_eq!(setup.client().get(&format!("/v1/kv/{key}")).unwrap().body, value.as_bytes());
    assert_writes_present(&mut setup.client(), &acknowledged);
    stop(server);
}

#[test]
fn missing_newest_log_file_fails_every_start() {
    let scratch = tempfile::tempdir().unwrap();
    let disk = Arc::new(RealDisk);
    let fatal = Arc::new(|fault: &Fault| panic!("{fault}"));
    let options = WalOptions { segment_bytes: 16 << 10, ..WalOptions::new(scratch.path(), fatal) };
    let (wal, _) = Wal::open(disk.clone(), options.clone()).unwrap();
    for index in 0..5 {
        wal.append(vec![WalEntry { index, bytes: vec![7; 10_000].into() }], Box::new(|result| result.unwrap()));
    }
    wal.close();
    let files = std::fs::read_dir(scratch.path()).unwrap().map(|entry| entry.unwrap().path());
    let newest = files.filter(|path| path.extension().is_some_and(|suffix| suffix == "wal")).max().unwrap();
    std::fs::remove_file(&newest).unwrap();
    for _ in 0..2 {
        let said = Wal::open(disk.clone(), options.clone()).unwrap_err().to_string();
        assert!(said.contains(&format!("{} is missing", newest.file_name().unwrap().display())), "{said}");
    }
}
