//! Holders and candidates outlast a broken connection, and a killed holder does not. Lock waiters, and watches that
//! have never connected, exit in a long outage.

use super::{Fixture, TIMEOUT, send_signal, spawn_cli_at, wait_for_exit};
use crate::support::eventually;
use rustix::process::{Pid, Signal, kill_process_group};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tenure_test_support::process::binary;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// A TCP proxy that closes all connections while it is down.
struct Proxy {
    address: String,
    is_down: watch::Sender<bool>,
}

impl Proxy {
    async fn start(member: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, (is_down, state)) = (listener.local_addr().unwrap().to_string(), watch::channel(false));
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let (mut member, mut state) = (TcpStream::connect(&member).await.unwrap(), state.clone());
                tokio::spawn(async move {
                    tokio::select! {
                        biased;
                        _ = state.wait_for(|is_down| *is_down) => {}
                        _ = tokio::io::copy_bidirectional(&mut client, &mut member) => {}
                    }
                });
            }
        });
        Self { address, is_down }
    }

    fn spawn_cli(&self, line: &str) -> KillOnDrop {
        KillOnDrop(spawn_cli_at(&self.address, &line.split(' ').collect::<Vec<_>>()))
    }

    async fn go_down_for(&self, time: Duration) {
        self.is_down.send_replace(true);
        tokio::time::sleep(time).await;
        self.is_down.send_replace(false);
    }
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

/// Waits until the only lock waiter has renewed its claim. By then, it has received its first response.
async fn wait_until_waiter_has_renewed(bench: &Fixture) {
    let url = format!("{}/metrics", bench.node.url());
    let has_renewed = async || {
        let metrics = bench.http.get(&url).send().await.unwrap().text().await.unwrap();
        let series = r#"tenure_http_requests_total{operation="lockClaimPut",status="2xx"} "#;
        metrics.lines().find_map(|line| line.strip_prefix(series)?.parse::<u64>().ok()) >= Some(3)
    };
    eventually("the waiter has renewed its claim", TIMEOUT, has_renewed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_outlast_their_proxy_but_not_their_process() {
    let bench = Fixture::start().await;
    for line in ["put app/a 1", "lease grant 10m --id a1", "put services/a1 x --lease a1"] {
        assert_eq!(wait_for_exit(bench.spawn_cli(&line.split(' ').collect::<Vec<_>>())).await.0, 0);
    }
    let proxy = Proxy::start(bench.node.address().to_owned()).await;
    let mut holders = [
        "lease hold a1",
        "lease hold --ttl 10m --put services/b=1 -- sleep 100",
        "register web/1 --ttl 10m",
        "run --prefix app/ --restart --rolling app --ttl 10m --settle 1ms -- sleep 100",
    ]
    .map(|line| proxy.spawn_cli(line));
    super::read_first_line(&mut holders[0].0).await;
    let list = async || bench.get_json("/v1/kv?prefix=services/").await;
    eventually("all are registered", TIMEOUT, async || {
        let items = list().await["items"].take();
        // The fifth key is the record of the rollout, which has no lease.
        items[4].is_object() && items.to_string().contains("current")
    })
    .await;
    let before = list().await["revision"].as_i64().unwrap();
    proxy.go_down_for(Duration::from_secs(2)).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(list().await["revision"], before, "a key was deleted or written again");
    drop(holders);
    eventually("all are removed", TIMEOUT, async || list().await["items"][1].is_null()).await;
    assert_eq!(list().await["items"][0]["key"], "services/rolling.app/@rollout");
}

/// Behind a proxy, only the warden can know of the kill. It may see its command end before the wrapper does.
#[tokio::test(flavor = "multi_thread")]
async fn instances_go_when_their_whole_process_group_is_killed() {
    let bench = Fixture::start().await;
    let proxy = Proxy::start(bench.node.address().to_owned()).await;
    let start = |name: &str| {
        let mut command = Command::new(binary());
        command.args(["--endpoints", &proxy.address, "register", name, "--ttl", "10m"]);
        command.args(["--", "sh", "-c", "sleep 0.5; echo up; exec sleep 100"]);
        KillOnDrop(command.process_group(0).stdout(Stdio::piped()).spawn().unwrap())
    };
    let count = async || bench.get_json("/v1/kv?prefix=services/&count_only").await["count"].take();
    let mut instances = ["web/1", "web/2", "web/3", "web/4"].map(start);
    eventually("all are registered", TIMEOUT, async || count().await == 4).await;
    for KillOnDrop(instance) in &mut instances {
        super::read_first_line(instance).await;
        kill_process_group(Pid::from_child(instance), Signal::KILL).unwrap();
    }
    eventually("all are removed", TIMEOUT, async || count().await == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn candidates_go_on_standing_after_a_deleted_claim_and_an_outage() {
    let bench = Fixture::start().await;
    let proxy = Proxy::start(bench.node.address().to_owned()).await;
    let mut candidates = ["elect e --ttl 2s -- sleep 100"; 2].map(|line| proxy.spawn_cli(line));
    let read_waiter = async || bench.get_json("/v1/elections/e").await["candidates"][0]["lease"].clone();
    eventually("both stand", TIMEOUT, async || read_waiter().await.is_string()).await;
    let waiter = read_waiter().await;
    bench.delete(&format!("/v1/elections/e/claims/{}", waiter.as_str().unwrap_or("1"))).await;
    eventually("the waiter is back", TIMEOUT, async || read_waiter().await.is_string()).await;
    proxy.is_down.send_replace(true);
    let never_reached = spawn_cli_at(&proxy.address, &["elect", "e", "--", "true"]);
    assert_eq!(wait_for_exit(never_reached).await.0, 125);
    proxy.go_down_for(Duration::from_secs(4)).await;
    eventually("both stand again", TIMEOUT, async || read_waiter().await.is_string()).await;
    for KillOnDrop(candidate) in &mut candidates {
        send_signal(candidate, Signal::TERM);
        assert_eq!(candidate.wait().unwrap().code(), Some(143));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_outage_ends_lock_waiters_and_watches_that_start_during_it() {
    let bench = Fixture::start().await;
    assert_eq!(bench.post("/v1/locks/l?ttl=10m").await.0, 200);
    let proxy = Proxy::start(bench.node.address().to_owned()).await;
    let spawn = |line: &str| spawn_cli_at(&proxy.address, &line.split(' ').collect::<Vec<_>>());
    // If the outage began before its first response, this waiter would exit with 8 (outcome unknown).
    let without_command = spawn("lock l --ttl 6s");
    wait_until_waiter_has_renewed(&bench).await;
    let waiters = [("lock", 7, without_command), ("lock with a command", 125, spawn("lock l --ttl 6s -- true"))];
    bench.wait_for_lock_waiters("l", 2).await;
    proxy.is_down.send_replace(true);
    let watches = ["watch app/a", "ls app/ --watch"].map(|line| (line, 7, spawn(line)));
    for (line, expected, child) in waiters.into_iter().chain(watches) {
        let (code, _, said) = wait_for_exit(child).await;
        assert_eq!(code, expected, "{line}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_waiter_and_lease_holder_exit_with_3_when_their_lease_is_gone() {
    let bench = Fixture::start().await;
    assert_eq!(bench.post("/v1/locks/l?ttl=10m").await.0, 200);
    let waiter = bench.spawn_cli(&["lock", "l", "--ttl", "12s"]);
    bench.wait_for_lock_waiters("l", 1).await;
    let lease = bench.get_json("/v1/locks/l").await["waiters"][0]["lease"].take();
    let lease = lease.as_str().unwrap();
    let mut holder = bench.spawn_cli(&["lease", "hold", lease]);
    super::read_first_line(&mut holder).await;
    assert_eq!(wait_for_exit(bench.spawn_cli(&["lease", "revoke", lease])).await.0, 0);
    for (name, child) in [("lock", waiter), ("lease hold", holder)] {
        let (code, _, said) = wait_for_exit(child).await;
        assert_eq!(code, 3, "{name}: {said}");
    }
}
