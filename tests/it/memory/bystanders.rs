//! Real clients that must lose nothing while others overload their member: etcd's client with a lock and a watch, a
//! registered instance, and `doctor`.

use super::{Member, TIMEOUT};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;
use std::time::Duration;
use tempfile::NamedTempFile;
use tenure_test_support::process::binary_path;
use tenure_test_support::run::run_tenure;
use tenure_test_support::skip::is_skipped_without;
use tenure_test_support::wait::eventually_blocking;
use tokio::process::{Child, Command};

pub(super) const TTL_SECONDS: u32 = 20;

pub(super) struct Bystanders {
    processes: Vec<Child>,
    /// What etcd's watch has printed. `None` without `etcdctl`.
    events: Option<NamedTempFile>,
    /// The entries of the lock and the instance, which must never be written again.
    entries: Vec<Value>,
}

fn get_json(member: &Member, target: &str) -> Value {
    let answer = member.client().get(target).unwrap();
    assert_eq!(answer.status, 200, "VIOLATION: {target}: {}", answer.text());
    serde_json::from_slice(&answer.body).unwrap()
}

fn list_entries(member: &Member) -> Vec<Value> {
    let list = |prefix| get_json(member, &format!("/v1/kv?prefix={prefix}"))["items"].as_array().unwrap().clone();
    ["services/", "job/"].into_iter().flat_map(list).collect()
}

impl Bystanders {
    pub(super) fn start(member: &Member) -> Self {
        let spawn = |mut command: Command, arguments: &str, output: Stdio| {
            command.args(["--endpoints", &member.address]).args(arguments.split(' '));
            command.stdout(output).kill_on_drop(true).spawn().unwrap()
        };
        let register = format!("register web/1 127.0.0.1:1 --ttl {TTL_SECONDS}s");
        let mut processes = vec![spawn(Command::new(binary_path()), &register, Stdio::null())];
        let events = (!is_skipped_without("etcdctl", "etcd's client beside an overload")).then(|| {
            let events = NamedTempFile::new().unwrap();
            processes.push(spawn(Command::new("etcdctl"), &format!("lock --ttl {TTL_SECONDS} job"), Stdio::null()));
            processes.push(spawn(Command::new("etcdctl"), "watch mark --rev 1", events.reopen().unwrap().into()));
            events
        });
        let entries = eventually_blocking("the bystanders have started", TIMEOUT, || {
            Some(list_entries(member)).filter(|entries| entries.len() == 1 + usize::from(events.is_some()))
        });
        let bystanders = Self { processes, events, entries };
        bystanders.assert_watch_is_complete(member);
        // A key is visible before its client has the answer, and a client that is interrupted then gives up.
        bystanders.assert_leases_are_renewed(member);
        bystanders
    }

    pub(super) fn signal(&self, signal: Signal) {
        for process in &self.processes {
            kill_process(Pid::from_raw(process.id().unwrap().try_into().unwrap()).unwrap(), signal).unwrap();
        }
    }

    /// Waits until the lock and the instance have both been renewed.
    pub(super) fn assert_leases_are_renewed(&self, member: &Member) {
        let (mut remaining_ms, mut renewed) = (BTreeMap::new(), BTreeSet::new());
        eventually_blocking("the bystanders renew their leases", TIMEOUT, || {
            std::thread::sleep(Duration::from_millis(200));
            for lease in self.entries.iter().map(|entry| entry["lease"].as_str().unwrap()) {
                let now_ms = get_json(member, &format!("/v1/leases/{lease}"))["remaining_ms"].as_u64().unwrap();
                renewed.extend(remaining_ms.insert(lease, now_ms).filter(|before| now_ms > *before).map(|_| lease));
            }
            (renewed.len() == self.entries.len()).then_some(())
        });
        assert_eq!(list_entries(member), self.entries, "VIOLATION: a bystander has lost its key");
    }

    /// Changes the watched key, and waits until the watch has printed each of its versions once.
    pub(super) fn assert_watch_is_complete(&self, member: &Member) {
        let (Some(events), versions) = (&self.events, write_mark(member)) else { return };
        eventually_blocking("etcd's watch has every event", TIMEOUT, || {
            (std::fs::read_to_string(events.path()).unwrap().matches("PUT").count() as u64 == versions).then_some(())
        });
    }
}

/// Changes the watched key, and returns its version.
pub(super) fn write_mark(member: &Member) -> u64 {
    let answer = member.client().request("PUT", "/v1/kv/mark?timeout=60s", &[], b"v").unwrap();
    serde_json::from_slice::<Value>(&answer.body).unwrap()["version"].as_u64().unwrap()
}

/// Returns the names of `doctor`'s findings. It must be able to examine the member.
pub(super) fn run_doctor(member: &Member) -> Vec<String> {
    let output = run_tenure(&member.address, &["doctor", "-o", "json", "--timeout", "60s"]);
    let report: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("VIOLATION: {output:?}"));
    let findings = report["findings"].as_array().unwrap();
    assert!(
        findings.iter().all(|finding| finding["level"] != "now" || finding["check"] == "flush"),
        "VIOLATION: {report}"
    );
    findings.iter().map(|finding| finding["check"].as_str().unwrap().to_owned()).collect()
}
