//! A member and the long-running commands keep working while nobody reads their output.

use crate::support::rest_client::{Api, start_node};
use crate::support::{binary_path, eventually, install_tls_provider};
use rustix::process::{Pid, Signal, kill_process};
use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::time::Duration;
use tenure_test_support::member::free_address;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Starts `tenure` with both outputs on a full socket, like that of a journal that hangs. Also returns its other end.
fn spawn_blocked(arguments: &str) -> (Child, UnixStream) {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.write(b"\n").is_ok() {}
    writer.set_nonblocking(false).unwrap();
    let output = || OwnedFd::from(writer.try_clone().unwrap());
    let mut command = Command::new(binary_path());
    command.args(arguments.split(' ')).env("TOKIO_WORKER_THREADS", "1").kill_on_drop(true);
    (command.stdin(Stdio::null()).stdout(output()).stderr(output()).spawn().unwrap(), reader)
}

async fn start_blocked_member(data: &tempfile::TempDir, options: &str) -> (Child, UnixStream, Api) {
    install_tls_provider();
    let (address, data) = (free_address(), data.path().join("data"));
    let addresses = format!("--listen-client {address} --listen-peer 127.0.0.1:0");
    let (member, log) = spawn_blocked(&format!("serve --data-dir {} {addresses} {options}", data.display()));
    let api = Api::new(&format!("http://{address}"));
    let is_ready = async || api.try_request("GET", "/readyz", "").await.is_ok_and(|reply| reply.status() == 200);
    eventually("the member is ready", TIMEOUT, is_ready).await;
    (member, log, api)
}

async fn terminate(mut child: Child) -> Option<i32> {
    kill_process(Pid::from_raw(child.id().unwrap().try_into().unwrap()).unwrap(), Signal::TERM).unwrap();
    timeout(TIMEOUT, child.wait()).await.expect("it exits").unwrap().code()
}

#[tokio::test]
async fn member_expires_leases_and_obeys_sigterm() {
    let data = tempfile::tempdir().unwrap();
    let (member, _log, api) = start_blocked_member(&data, "--audit-log stderr").await;
    api.expect_status(200, "PUT /v1/locks/job/claims/dead?ttl=2s", "").await;
    api.wait_until_missing("/v1/locks/job/claims/dead").await;
    assert_eq!(terminate(member).await, Some(0));
}

#[tokio::test]
async fn dropped_lines_are_counted_and_reported() {
    let data = tempfile::tempdir().unwrap();
    let (_member, log, api) = start_blocked_member(&data, "--log-level trace,openraft=trace").await;
    eventually("lines are dropped", TIMEOUT, async || {
        api.put("key", "value").await;
        !String::from_utf8(api.get_bytes("/metrics").await).unwrap().contains("tenure_log_dropped_lines_total 0\n")
    })
    .await;
    log.set_nonblocking(true).unwrap();
    let mut lines = BufReader::new(tokio::net::UnixStream::from_std(log).unwrap()).lines();
    let report = async { while !lines.next_line().await.unwrap().unwrap().contains(r#""dropped_lines":"#) {} };
    timeout(TIMEOUT, report).await.expect("the log reports the gap");
}

#[tokio::test]
async fn fatal_error_does_not_hang_the_exit() {
    let (mut member, _log) = spawn_blocked("serve --config /dev/null/missing");
    assert!(!timeout(TIMEOUT, member.wait()).await.expect("it exits").unwrap().success());
}

#[tokio::test]
async fn commands_renew_and_obey_sigterm() {
    let (node, api) = start_node().await;
    let spawn = |command: &str| spawn_blocked(&format!("--endpoints {} {command}", node.address()));
    let (register, _notes) = spawn("register web/1 --ttl 3s -- sleep 100");
    let is_registered = async || api.read_key("services/web/1").await.is_some();
    eventually("the instance is registered", TIMEOUT, is_registered).await;
    let lease = api.expect_status(201, "POST /v1/leases?ttl=3s", "").await;
    let id = lease["id"].as_str().unwrap();
    let _hold = spawn(&format!("lease hold {id}"));
    api.wait_for_ttl("4s").await;
    api.get(&format!("/v1/leases/{id}")).await;
    assert!(is_registered().await);
    assert_eq!(terminate(register).await, Some(143));
}
