//! Locks on a real server: mutual exclusion, order, hand-over, what ends a claim, a paused holder, and the command
//! line's wrapper.

use crate::support::{Node, check_duration, eventually, http_client};
use serde_json::{Value, json};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tenure_test_support::process::binary;
use tenure_test_support::settings::size_for_run;
use tenure_test_support::skip::is_skipped_without;

const TIMEOUT: Duration = Duration::from_secs(20);

async fn post_for_json(client: &reqwest::Client, url: String) -> (u16, Value) {
    let answer = client.post(url).send().await.expect("an answer");
    (answer.status().as_u16(), answer.json().await.unwrap())
}

async fn get_json(node: &Node, path: &str) -> Value {
    http_client().get(format!("{}{path}", node.url())).send().await.unwrap().json().await.unwrap()
}

async fn release_lock(client: &reqwest::Client, node: &Node, name: &str, lease: &Value) -> u16 {
    let url = format!("{}/v1/locks/{name}/claims/{}", node.url(), lease.as_str().unwrap());
    client.delete(url).send().await.unwrap().status().as_u16()
}

/// Fifty clients compete. Only one holds the lock at a time, fencing tokens only grow, and no client starves.
#[tokio::test(flavor = "multi_thread")]
async fn lock_is_mutually_exclusive_among_fifty_clients() {
    let node = Arc::new(Node::start().await);
    let (inside, newest, grants) =
        (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicI64::new(0)), Arc::new(AtomicUsize::new(0)));
    let clients = (0..50).map(|_| {
        let (node, inside, newest, grants) = (node.clone(), inside.clone(), newest.clone(), grants.clone());
        tokio::spawn(async move {
            let client = http_client();
            for _ in 0..3 {
                let (status, claim) =
                    post_for_json(&client, format!("{}/v1/locks/one?ttl=30s&wait=60s", node.url())).await;
                assert_eq!(status, 200, "{claim}");
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "two hold at a time");
                let token = claim["token"].as_i64().unwrap();
                assert!(newest.swap(token, Ordering::SeqCst) < token, "a token that does not grow");
                grants.fetch_add(1, Ordering::SeqCst);
                inside.fetch_sub(1, Ordering::SeqCst);
                assert_eq!(release_lock(&client, &node, "one", &claim["lease"]).await, 200);
            }
        })
    });
    for client in clients.collect::<Vec<_>>() {
        client.await.unwrap();
    }
    assert_eq!(grants.load(Ordering::SeqCst), 150);
    assert_eq!(get_json(&node, "/v1/locks/one").await["held"], json!(false));
    let left = get_json(&node, "/v1/kv?prefix=_tenure/locks/&count_only").await;
    assert_eq!(left["count"], json!(0), "a claim was left behind");
}

#[tokio::test(flavor = "multi_thread")]
async fn waiters_get_the_lock_in_fifo_order() {
    pass_lock_through_queue().await;
}

/// Waiters are woken by the release rather than by a timer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "timed: `.ci/run timed` runs it"]
async fn waiters_get_the_lock_without_delay() {
    check_duration("each hand-over", pass_lock_through_queue().await, Duration::from_millis(500));
}

/// Checks that waiters are served first come, first served. Returns the average time of a hand-over.
async fn pass_lock_through_queue() -> Duration {
    let node = Arc::new(Node::start().await);
    let client = http_client();
    let (_, first) = post_for_json(&client, format!("{}/v1/locks/q?ttl=60s", node.url())).await;
    let mut waiters = Vec::new();
    for at in 0..8_usize {
        let (node, client) = (node.clone(), client.clone());
        let waiting = node.clone();
        waiters.push(tokio::spawn(async move {
            let (status, claim) =
                post_for_json(&client, format!("{}/v1/locks/q?ttl=60s&wait=60s&owner=w{at}", node.url())).await;
            assert_eq!(status, 200, "{claim}");
            let held = Instant::now();
            assert_eq!(release_lock(&client, &node, "q", &claim["lease"]).await, 200);
            (claim["token"].as_i64().unwrap(), held)
        }));
        eventually("the waiter is queued", TIMEOUT, async || {
            get_json(&waiting, "/v1/locks/q").await["waiters"].as_array().unwrap().len() == at + 1
        })
        .await;
    }
    let released = Instant::now();
    assert_eq!(release_lock(&client, &node, "q", &first["lease"]).await, 200);
    let mut last = (0, released);
    for waiter in waiters {
        let (token, held) = waiter.await.unwrap();
        assert!(token > last.0 && held >= last.1, "out of order");
        last = (token, held);
    }
    last.1.duration_since(released) / 8
}

#[tokio::test(flavor = "multi_thread")]
async fn disconnected_waiter_leaves_the_queue() {
    let node = Node::start().await;
    let client = http_client();
    post_for_json(&client, format!("{}/v1/locks/w?ttl=60s", node.url())).await;
    for path in ["w?wait=60s", "w/hold"] {
        let request = client.post(format!("{}/v1/locks/{path}", node.url()));
        let waiting =
            tokio::spawn(async move { request.send().await.map(|mut answer| async move { answer.chunk().await }) });
        let queued = async |count| get_json(&node, "/v1/locks/w").await["waiters"].as_array().unwrap().len() == count;
        eventually("it waits", TIMEOUT, async || queued(1).await).await;
        waiting.abort();
        drop(waiting);
        eventually("it has left", TIMEOUT, async || queued(0).await).await;
    }
    assert_eq!(get_json(&node, "/v1/locks/w").await["held"], json!(true), "the holder stays");
}

/// A holder that stops renewing loses the lock after its TTL, never before. Its later fenced writes are refused.
#[tokio::test(flavor = "multi_thread")]
async fn lease_expiry_passes_the_lock_on_and_fences_the_former_holder() {
    let node = Node::start().await;
    let client = http_client();
    let began = Instant::now();
    let (_, first) = post_for_json(&client, format!("{}/v1/locks/f?ttl=1s", node.url())).await;
    let (status, second) = post_for_json(&client, format!("{}/v1/locks/f?ttl=60s&wait=30s", node.url())).await;
    assert_eq!(status, 200, "{second}");
    assert!(began.elapsed() >= Duration::from_secs(1), "handed over early");
    assert!(second["token"].as_i64() > first["token"].as_i64());
    let put = async |token: &Value| {
        let request = client.put(format!("{}/v1/kv/guarded", node.url())).header("tenure-fence", format!("f={token}"));
        request.body("x").send().await.unwrap().status().as_u16()
    };
    assert_eq!(put(&second["token"]).await, 201);
    assert_eq!(put(&first["token"]).await, 412);
    assert_eq!(put(&second["token"]).await, 200);
}

/// Builds a wrapper command as a script would start it. A non-empty `script` is run with `sh -c`.
fn build_wrapper_command(node: &Node, arguments: &[&str], script: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(["--endpoints", node.address()]).args(arguments);
    if !script.is_empty() {
        command.args(["--", "sh", "-c", script]);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

async fn run_to_completion(mut command: Command) -> (i32, String, String) {
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (output.status.code().unwrap_or(-1), text(output.stdout), text(output.stderr))
}

#[tokio::test(flavor = "multi_thread")]
async fn wrapper_forwards_exit_codes_and_exports_the_claim_in_env_vars() {
    let node = Node::start().await;
    let say = "echo $TENURE_LOCK_NAME $TENURE_FENCING_TOKEN $TENURE_LEASE $TENURE_FENCE; exit 7";
    let (code, out, err) = run_to_completion(build_wrapper_command(&node, &["lock", "a/b", "--ttl", "10s"], say)).await;
    assert_eq!(code, 7, "{err}");
    let words: Vec<&str> = out.split_whitespace().collect();
    assert_eq!((words[0], words[3]), ("a/b", format!("a%2Fb={}", words[1]).as_str()), "{out}");
    assert_eq!(get_json(&node, "/v1/locks/a%2Fb").await["held"], json!(false), "released at the end");
    assert_eq!(run_to_completion(build_wrapper_command(&node, &["lock", "a"], "kill -9 $$")).await.0, 137);
    let mut missing = build_wrapper_command(&node, &["lock", "a"], "");
    missing.args(["--", "/nowhere/command"]);
    assert_eq!(run_to_completion(missing).await.0, 127);
    let client = http_client();
    post_for_json(&client, format!("{}/v1/locks/a?ttl=60s&owner=other", node.url())).await;
    let (code, _, err) = run_to_completion(build_wrapper_command(&node, &["lock", "a", "--try"], "echo no")).await;
    assert!(code == 5 && err.contains("held by other"), "{code} {err}");
    assert_eq!(
        run_to_completion(build_wrapper_command(&node, &["lock", "a", "-n", "-E", "75"], "echo no")).await.0,
        75
    );
    assert_eq!(run_to_completion(build_wrapper_command(&node, &["lock", "a", "-w", "200ms"], "echo no")).await.0, 5);
    assert_eq!(get_json(&node, "/v1/locks/a").await["waiters"], json!([]), "gave up its place");
    assert_eq!(run_to_completion(build_wrapper_command(&node, &["sem", "s", "--limit", "2"], "exit 3")).await.0, 3);
    assert_eq!(run_to_completion(build_wrapper_command(&node, &["elect", "e", "--value", "n1"], "exit 4")).await.0, 4);
    assert_eq!(run_to_completion(build_wrapper_command(&node, &["elect", "e", "--leader"], "")).await.0, 3);
    let (code, out, _) = run_to_completion(build_wrapper_command(&node, &["lock", "ls"], "")).await;
    assert!(code == 0 && out.contains("other"), "{out}");
    assert_eq!(run_to_completion(build_wrapper_command(&node, &["lock", "break", "a"], "")).await.0, 0);
    let mut dead = Command::new(binary());
    dead.args(["--endpoints", "127.0.0.1:1", "lock", "a", "--", "true"]).stderr(Stdio::null());
    assert_eq!(run_to_completion(dead).await.0, 125);
}

fn send_signal(child: &std::process::Child, signal: rustix::process::Signal) {
    rustix::process::kill_process(rustix::process::Pid::from_child(child), signal).unwrap();
}

async fn wait_for_exit_code(mut child: std::process::Child) -> i32 {
    tokio::task::spawn_blocking(move || child.wait().unwrap().code().unwrap_or(-1)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn wrapper_forwards_signals_and_kills_its_command_on_lock_loss() {
    use rustix::process::Signal;
    let node = Node::start().await;
    let held = async || get_json(&node, "/v1/locks/sig").await["held"] == json!(true);
    let child = build_wrapper_command(&node, &["lock", "sig"], "trap 'exit 9' USR1; while :; do sleep 0.05; done")
        .spawn()
        .unwrap();
    eventually("it holds", TIMEOUT, async || held().await).await;
    // The shell may not have set its trap yet, so repeat the signal until it exits.
    let mut child = Some(child);
    let mut code = None;
    eventually("the command ends by the signal", TIMEOUT, async || {
        let running = child.as_mut().unwrap();
        if let Some(status) = running.try_wait().unwrap() {
            code = status.code();
            return true;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
        rustix::process::kill_process(rustix::process::Pid::from_child(running), Signal::USR1).ok();
        false
    })
    .await;
    assert!(code == Some(9) || code == Some(138), "{code:?}");
    // When the lock is lost, the command is killed although it ignores SIGTERM, and the wrapper exits with 125.
    let child = build_wrapper_command(
        &node,
        &["lock", "sig", "--ttl", "3s", "--grace", "1s"],
        "trap '' TERM; while :; do sleep 0.05; done",
    )
    .spawn()
    .unwrap();
    eventually("it holds again", TIMEOUT, async || held().await).await;
    let lease = get_json(&node, "/v1/locks/sig").await["holder"]["lease"].as_str().unwrap().to_owned();
    let revoked = http_client().delete(format!("{}/v1/leases/{lease}", node.url())).send().await.unwrap();
    assert_eq!(revoked.status(), 200);
    assert_eq!(wait_for_exit_code(child).await, 125);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrapper_stops_its_command_if_renewal_fails() {
    kill_server_under_wrapper().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "timed: `.ci/run timed` runs it"]
async fn wrapper_stops_its_command_before_the_ttl_if_renewal_fails() {
    check_duration("stopping the command", kill_server_under_wrapper().await, Duration::from_secs(3));
}

/// Checks that a wrapper with a TTL of 3 s stops its command once the server is gone. Returns how long that took.
async fn kill_server_under_wrapper() -> Duration {
    let mut node = Node::start().await;
    let child = build_wrapper_command(
        &node,
        &["lock", "cut", "--ttl", "3s", "--grace", "1s"],
        "trap '' TERM; while :; do sleep 0.05; done",
    )
    .spawn()
    .unwrap();
    eventually("it holds", TIMEOUT, async || get_json(&node, "/v1/locks/cut").await["held"] == json!(true)).await;
    node.kill();
    let cut = Instant::now();
    assert_eq!(wait_for_exit_code(child).await, 125);
    cut.elapsed()
}

/// A holder is paused for longer than its TTL, then resumes and writes. None of its fenced writes may land after the
/// next holder's. `TENURE_LOCK_ROUNDS` raises the number of rounds.
#[tokio::test(flavor = "multi_thread")]
async fn paused_holder_cannot_overwrite_the_next_holders_writes() {
    use rustix::process::Signal;
    if is_skipped_without("curl", "a paused lock holder") {
        return;
    }
    let rounds = size_for_run("TENURE_LOCK_ROUNDS", 3, 12);
    let node = Node::start().await;
    let client = http_client();
    for round in 0..rounds {
        let name = format!("r{round}");
        let url = format!("{}/v1/kv/{name}", node.url());
        // The holder writes under its fence as fast as it can. `-f` makes curl fail when a write is refused.
        let script = format!(
            "while curl -sf -o /dev/null -X PUT -H \"Tenure-Fence: $TENURE_FENCE\" -d old {url}; do :; done; exit 5"
        );
        let mut holder = Command::new("sh");
        let (status, claim) = post_for_json(&client, format!("{}/v1/locks/{name}?ttl=1s", node.url())).await;
        assert_eq!(status, 200);
        holder.args(["-c", &script]).env("TENURE_FENCE", format!("{name}={}", claim["token"]));
        // Use a separate process group. In an orphaned group, the kernel sends SIGHUP to a stopped process when other
        // tests' commands exit.
        holder.process_group(0);
        let mut holder = holder.spawn().unwrap();
        // On a busy machine, the lock may expire before the first write.
        eventually("it writes", TIMEOUT, async || {
            client.get(&url).send().await.unwrap().status() == 200
                || get_json(&node, &format!("/v1/locks/{name}")).await["held"] == false
        })
        .await;
        send_signal(&holder, Signal::STOP);
        let (status, next) = post_for_json(&client, format!("{}/v1/locks/{name}?ttl=30s&wait=30s", node.url())).await;
        assert_eq!(status, 200);
        let fence = format!("{name}={}", next["token"]);
        let put = client.put(&url).header("tenure-fence", fence).body("new").send().await.unwrap();
        assert!(put.status().is_success(), "{}", put.status());
        send_signal(&holder, Signal::CONT);
        let ended = tokio::task::spawn_blocking(move || holder.wait().unwrap()).await.unwrap();
        assert_eq!(ended.code(), Some(5), "the stopped holder was told, round {round}: {ended}");
        assert_eq!(client.get(&url).send().await.unwrap().text().await.unwrap(), "new", "round {round}");
    }
}

/// Long queues are answered from a cache of their order.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn a_long_queue_is_served_in_order_while_waiters_leave() {
    let node = Node::start().await;
    let client = http_client();
    for (path, options, holders) in [("locks/l", "", 1), ("semaphores/s", "&limit=3", 3), ("elections/e", "", 1)] {
        let mut queue = Vec::new();
        for _ in 0..40 {
            let (_, claim) = post_for_json(&client, format!("{}/v1/{path}?enqueue&ttl=1h{options}", node.url())).await;
            queue.push(format!("{}/v1/{path}/claims/{}", node.url(), claim["lease"].as_str().unwrap()));
        }
        let read = async |url: String| client.get(url).send().await.unwrap().json::<Value>().await.unwrap();
        while queue.len() > holders + 3 {
            client.delete(queue.remove(holders + 1)).send().await.unwrap();
            let next = read(format!("{}?wait=30s", queue[holders]));
            let (next, _) = tokio::join!(next, client.delete(queue.remove(0)).send());
            assert_eq!(next["state"], "held", "{path}");
            assert_eq!(read(queue[holders].clone()).await["state"], "waiting", "{path}");
            assert_eq!(read(queue[queue.len() - 1].clone()).await["position"], queue.len() - 1, "{path}");
        }
    }
}
