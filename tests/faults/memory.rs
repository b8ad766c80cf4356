//! Real memory limits. The member refuses growth before it reaches one, and can still restart, delete and compact.

use super::eventually_blocking;
use super::server::{LaunchConfig, crash, stop};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_test_support::http::{Client, Response};
use tenure_test_support::skip::print_skipped;

const MIB: u64 = 1 << 20;
const KEYS_PER_TXN: usize = 100;
const KEYS_PER_PREFIX: usize = 2_000;
/// Long keys fill the memory with few requests, and cannot be evicted like values.
const KEY_PADDING_BYTES: usize = 300;
const PATIENCE: Duration = Duration::from_secs(60);

/// Puts the next keys, under a prefix such as `p/0/` and one for this transaction.
fn put_keys(client: &mut Client, first: usize) -> Response {
    let prefix = format!("p/{}/{}/", first / KEYS_PER_PREFIX, first % KEYS_PER_PREFIX / KEYS_PER_TXN);
    let padding = "k".repeat(KEY_PADDING_BYTES);
    let put = |number| json!({"put": {"key": format!("{prefix}{number}{padding}"), "value": "v"}});
    let txn = json!({"then": (first..first + KEYS_PER_TXN).map(put).collect::<Vec<_>>()});
    client
        .request("POST", "/v1/txn", &[("content-type", "application/json")], txn.to_string().as_bytes())
        .expect("VIOLATION: it died")
}

fn request(client: &mut Client, method: &str, target: &str) -> serde_json::Value {
    let answer = client.request(method, target, &[], b"").expect("VIOLATION: it died");
    assert!(answer.status < 300, "{method} {target}: {}", String::from_utf8_lossy(&answer.body));
    answer.json()
}

/// Deletes a prefix, in small parts if the member asks for that.
fn delete_prefix(client: &mut Client, prefix: usize) {
    let whole = client.request("DELETE", &format!("/v1/kv?prefix=p/{prefix}/&timeout=300ms"), &[], b"");
    if whole.expect("VIOLATION: it died").status != 200 {
        for part in 0..KEYS_PER_PREFIX / KEYS_PER_TXN {
            request(client, "DELETE", &format!("/v1/kv?prefix=p/{prefix}/{part}/&timeout=60s"));
        }
    }
}

fn read_used_bytes(client: &mut Client) -> u64 {
    let page = String::from_utf8(client.get("/metrics").unwrap().body).unwrap();
    page.lines().find_map(|line| line.strip_prefix("tenure_memory_used_bytes ")).unwrap().parse().unwrap()
}

struct PrintOutputOnPanic<'a>(&'a LaunchConfig);

impl Drop for PrintOutputOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.0.output());
        }
    }
}

fn fill_restart_delete_and_write(prelude: String) {
    let scratch = tempfile::tempdir().unwrap();
    let mut setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    setup.prelude = Some(prelude);
    let _output = PrintOutputOnPanic(&setup);
    let (server, mut client) = (setup.start(), setup.long_timeout_client());
    let mut keys = 0;
    let refused = loop {
        match put_keys(&mut client, keys) {
            answer if answer.status == 200 => keys += KEYS_PER_TXN,
            answer => break answer.json(),
        }
    };
    assert_eq!(
        [&refused["status"], &refused["code"], &refused["applied"]],
        [&json!(507), &json!("memory-full"), &json!("no")]
    );
    assert!(keys > 4 * KEYS_PER_PREFIX, "it took only {keys} keys");
    let too_large =
        client.request("DELETE", "/v1/kv?prefix=p/&timeout=1s", &[], b"").expect("VIOLATION: it died").json();
    assert!(too_large["detail"].as_str().is_some_and(|detail| detail.contains("keys at once")), "{too_large}");

    crash(server);
    let (server, mut client) = (setup.start(), setup.long_timeout_client());
    assert_eq!(request(&mut client, "GET", "/v1/status")["keys"], keys, "VIOLATION: keys are lost");
    for prefix in 0..=keys / KEYS_PER_PREFIX {
        delete_prefix(&mut client, prefix);
        request(&mut client, "POST", "/v1/compact?keep_revisions=1");
    }
    eventually_blocking("growth is accepted again", PATIENCE, || {
        (put_keys(&mut client, 0).status == 200).then_some(())
    });
    stop(server);
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn idle_member_returns_the_memory_of_deleted_keys() {
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let (server, mut client) = (setup.start(), setup.long_timeout_client());
    for first in (0..150_000).step_by(KEYS_PER_TXN) {
        assert_eq!(put_keys(&mut client, first).status, 200);
    }
    request(&mut client, "DELETE", "/v1/kv?prefix=p/&timeout=60s");
    // A compaction keeps the deletes of its own revision.
    for key in ["a", "b"] {
        request(&mut client, "PUT", &format!("/v1/kv/{key}"));
    }
    request(&mut client, "POST", "/v1/compact?keep_revisions=1");
    // Full caches and buffers stay, which is over 100 MB.
    let mut peak_bytes = 0;
    eventually_blocking("a third of the memory goes back to the system", PATIENCE, || {
        let used_bytes = read_used_bytes(&mut client);
        peak_bytes = peak_bytes.max(used_bytes);
        (used_bytes < peak_bytes / 3 * 2).then_some(())
    });
    stop(server);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn member_survives_being_filled_under_ulimit() {
    // The program's own pages count too, and a debug build is large.
    let program_bytes = std::fs::metadata(tenure_test_support::process::binary_path()).unwrap().len();
    fill_restart_delete_and_write(format!("ulimit -v {}", (program_bytes + 360 * MIB) / 1024));
}

/// A cgroup below this process's own, removed when it is dropped.
struct Cgroup(PathBuf);

impl Cgroup {
    fn create(limit_bytes: u64) -> std::io::Result<Self> {
        let memberships = std::fs::read_to_string("/proc/self/cgroup")?;
        let find =
            |controller| memberships.lines().find_map(|line| line.split_once(controller)).map(|(_, group)| group);
        let (parent, file) = match find(":memory:/") {
            Some(group) => (Path::new("/sys/fs/cgroup/memory").join(group), "memory.limit_in_bytes"),
            None => (Path::new("/sys/fs/cgroup").join(find("::/").unwrap_or_default()), "memory.max"),
        };
        let path = parent.join(format!("tenure-test-{}", std::process::id()));
        std::fs::create_dir(&path)?;
        let cgroup = Self(path);
        std::fs::write(cgroup.0.join(file), limit_bytes.to_string()).map(|()| cgroup)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        drop(std::fs::remove_dir(&self.0));
    }
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn member_survives_being_filled_in_a_cgroup() {
    match Cgroup::create(256 * MIB) {
        Ok(cgroup) => fill_restart_delete_and_write(format!("echo $$ >{}/cgroup.procs", cgroup.0.display())),
        // Root cannot always create one either, so this skip is never a failure.
        Err(error) => print_skipped("memory in a cgroup", &format!("none can be created here: {error}")),
    }
}
