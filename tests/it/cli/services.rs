//! Service registration and discovery, with the real binary against real members. An instance stays registered while
//! its server runs and passes its check, and generated files follow the registrations.

use crate::support::members::Cluster;
use crate::support::rest_client::Api;
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::{Value, json};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;
use tenure_test_support::process::binary;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

const TIMEOUT: Duration = Duration::from_secs(30);
/// A TTL so long that no lease expires during a test.
const LONG_TTL: &str = "10m";

struct Fixture {
    node: Node,
    client: Api,
    dir: tempfile::TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let node = Node::start().await;
        let client = Api::new(&node.url());
        Self { node, client, dir: tempfile::tempdir().unwrap() }
    }

    fn file_path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn spawn_command(&self, arguments: &[&str]) -> RunningCommand {
        RunningCommand::start(self.node.address(), arguments, &self.file_path(&format!("said-{}", arguments[0])))
    }

    async fn enable_authentication(&self) {
        run_tenure(self.node.address(), &["user", "add", "root:password", "--role", "root"]).assert_exit_code(0);
        self.client.expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
    }

    fn run_as_root(&self, line: &str) {
        let words: Vec<_> = line.split(' ').chain(["--user", "root:password"]).collect();
        run_tenure(self.node.address(), &words).assert_exit_code(0);
    }

    fn spawn_register(&self, arguments: &[&str]) -> RunningCommand {
        self.spawn_command(&[&["register", "--ttl", LONG_TTL], arguments].concat())
    }

    async fn put(&self, key: &str, value: &str) {
        let answer = self.client.request("PUT", &format!("/v1/kv/{key}"), value).await;
        assert!(answer.status().is_success());
    }

    async fn wait_for_key(&self, key: &str) {
        eventually(key, TIMEOUT, async || self.client.read_key(key).await.is_some()).await;
    }

    async fn wait_until_deleted(&self, key: &str) {
        eventually(&format!("{key} is gone"), TIMEOUT, async || self.client.read_key(key).await.is_none()).await;
    }
}

/// A running `tenure` command, and the file that holds its output.
struct RunningCommand {
    child: Child,
    output_path: PathBuf,
}

impl RunningCommand {
    fn start(endpoints: &str, arguments: &[&str], said: &Path) -> Self {
        super::wrappers::enable_signals_for_children();
        let mut command = Command::new(binary());
        command.args(["--endpoints", endpoints]).args(arguments);
        // `discover --to` backs its file up here during a reload. The default is in the developer's home directory.
        command.env("XDG_STATE_HOME", said.with_extension("state"));
        let log = std::fs::File::options().create(true).append(true).open(said).unwrap();
        let out = log.try_clone().unwrap();
        let child = command.stdin(Stdio::null()).stdout(out).stderr(log).spawn().unwrap();
        Self { child, output_path: said.to_owned() }
    }

    fn send_signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    fn read_output(&self) -> String {
        std::fs::read_to_string(&self.output_path).unwrap()
    }

    async fn wait_for_output(&self, text: &str) {
        eventually(text, TIMEOUT, async || self.read_output().contains(text)).await;
    }

    /// Waits for the exit, and returns the exit code, or -1 if the process was killed.
    async fn wait_for_exit(mut self) -> i32 {
        let mut status = None;
        eventually("it ends", TIMEOUT, async || {
            status = self.child.try_wait().unwrap();
            status.is_some()
        })
        .await;
        status.unwrap().code().unwrap_or(-1)
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        // The warden then stops the wrapped command.
        drop(self.child.kill());
        drop(self.child.wait());
        if std::thread::panicking() {
            println!("--- {}\n{}", self.output_path.display(), self.read_output());
        }
    }
}

/// Returns a script for `sh -c` that acts as a server and writes its process id to `pid`.
fn build_server_script(pid: &Path) -> String {
    format!("echo $$ >{0}.new; mv {0}.new {0}; exec sleep 1000", pid.display())
}

async fn wait_for_pid_file(file: &Path) -> Pid {
    eventually("the server runs", TIMEOUT, async || file.exists()).await;
    let pid = std::fs::read_to_string(file).unwrap().trim().parse().unwrap();
    std::fs::remove_file(file).unwrap();
    Pid::from_raw(pid).unwrap()
}

/// Starts an HTTP server that responds with a status that the test can change. With 0, it does not respond at all.
async fn start_health_server(status: u16) -> (String, Arc<AtomicU16>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, status) = (format!("http://{}", listener.local_addr().unwrap()), Arc::new(AtomicU16::new(status)));
    let answered = Arc::clone(&status);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let status = answered.load(Ordering::SeqCst);
            tokio::spawn(async move {
                let mut head = vec![0; 4096];
                let length = stream.read(&mut head).await.unwrap_or(0);
                let is_asked = head[..length].starts_with(b"GET /health?deep HTTP/1.1\r\n");
                match if is_asked { status } else { 404 } {
                    0 => std::future::pending().await,
                    status => {
                        let answer = format!("HTTP/1.1 {status} X\r\nLocation: /\r\nContent-Length: 2\r\n\r\nok");
                        stream.write_all(answer.as_bytes()).await.ok();
                    }
                }
            });
        }
    });
    (url, status)
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_is_registered_only_while_its_server_runs() {
    let bench = Fixture::start().await;
    let (file, key) = (bench.file_path("pid"), "services/web/1");
    let script = build_server_script(&file);
    let start = || {
        let meta = ["--meta", "version=1.4", "--meta", "note=a=\"b\"; }"];
        bench.spawn_register(&[&["web/1", "http://10.0.0.7:8080"], &meta[..], &["--", "sh", "-c", &script]].concat())
    };
    // The server itself is killed.
    let running = start();
    let server = wait_for_pid_file(&file).await;
    let value: Value = serde_json::from_str(&bench.client.read_key(key).await.unwrap()).unwrap();
    assert_eq!(value["address"], "http://10.0.0.7:8080");
    assert_eq!(value["meta"], json!({"version": "1.4", "note": "a=\"b\"; }"}));
    kill_process(server, Signal::KILL).unwrap();
    assert_eq!(running.wait_for_exit().await, 137);
    assert_eq!(bench.client.read_key(key).await, None);
    // The server is stopped through the wrapper.
    let running = start();
    wait_for_pid_file(&file).await;
    running.send_signal(Signal::TERM);
    assert_eq!(running.wait_for_exit().await, 143);
    assert_eq!(bench.client.read_key(key).await, None);
    // Killing the wrapper ends the server, and its ten-minute lease too.
    let mut running = start();
    let server = wait_for_pid_file(&file).await;
    running.child.kill().unwrap();
    bench.wait_until_deleted(key).await;
    eventually("the server is stopped", TIMEOUT, async || test_kill_process(server).is_err()).await;
    // An immediate restart succeeds, whether or not a member has noticed that the previous instance ended.
    for _ in 0..3 {
        let mut running = start();
        wait_for_pid_file(&file).await;
        bench.wait_for_key(key).await;
        running.child.kill().unwrap();
    }
    assert_eq!(run_tenure(bench.node.address(), &["register", "web/1", "--", "sh", "-c", "exit 7"]).code, 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_name_is_reusable_only_after_its_holder_is_gone() {
    let data = TempDataDir::new();
    let mut bench = Fixture::start().await;
    bench.node = Node::start_with(&data, &[]).await;
    bench.client = Api::new(&bench.node.url());
    let mut first = bench.spawn_register(&["web/1", "10.0.0.7:80"]);
    bench.wait_for_key("services/web/1").await;
    let ran = run_tenure(bench.node.address(), &["register", "web/1", "10.0.0.8:80", "--", "echo", "never"])
        .assert_exit_code(5);
    assert!(
        ran.stdout.is_empty() && ran.stderr.contains("web/1 is already registered"),
        "{}{}",
        ran.stdout,
        ran.stderr
    );
    // An instance started with `--wait` registers once the first one has gone.
    let next = bench.spawn_register(&["web/1", "10.0.0.8:80", "--wait", "1m"]);
    next.wait_for_output("for that registration to end").await;
    first.send_signal(Signal::INT);
    let has_changed =
        async || bench.client.read_key("services/web/1").await.is_some_and(|value| value.contains("0.0.8:80"));
    eventually("the next one has the name", TIMEOUT, has_changed).await;
    first.child.wait().unwrap();
    // The instance dies together with the only member that could notice, so its lease lives on for minutes.
    bench.node.kill();
    drop(next);
    bench.node = bench.node.restart().await;
    bench.client = Api::new(&bench.node.url());
    assert!(bench.client.read_key("services/web/1").await.unwrap().contains("0.0.8:80"));
    let ran =
        run_tenure(bench.node.address(), &["register", "web/1", "--try", "--", "echo", "runs"]).assert_exit_code(0);
    assert_eq!(ran.stdout, "runs\n");
    assert_eq!(bench.client.read_key("services/web/1").await, None);
    // An instance on another host may still be alive, so the new one has to wait until that lease ends.
    run_tenure(bench.node.address(), &["lease", "grant", "3s", "--id", "b1"]).assert_exit_code(0);
    bench.put("services/web/1?lease=b1", "10.0.0.9:80").await;
    run_tenure(bench.node.address(), &["register", "web/1", "--try", "--", "echo", "never"]).assert_exit_code(5);
    let ran = run_tenure(bench.node.address(), &["register", "web/1", "--", "echo", "runs"]).assert_exit_code(0);
    assert!(
        ran.stdout == "runs\n" && ran.stderr.contains("waiting up to 18 s for that registration"),
        "{}",
        ran.stderr
    );
    // `register` does not wait for a key that was written without a lease.
    bench.put("services/web/1", "10.0.0.9:80").await;
    let ran = run_tenure(bench.node.address(), &["register", "web/1", "--wait", "1m"]).assert_exit_code(5);
    assert!(ran.stderr.contains(" del services/web/1`"), "{}", ran.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_is_registered_only_while_its_health_check_passes() {
    let bench = Fixture::start().await;
    let (url, status) = start_health_server(503).await;
    let check = format!("{url}/health?deep");
    // The short lease must keep being renewed during checks that take longer than its TTL.
    let times = ["--ttl", "2s", "--every", "100ms", "--check-timeout", "3s"];
    let running = bench.spawn_command(&[&["register", "web/1", &url, "--check", &check], &times[..]].concat());
    running.wait_for_output("is not registered because its check fails: status 503").await;
    assert_eq!(bench.client.read_key("services/web/1").await, None);
    for failing in [500, 302, 0] {
        status.store(204, Ordering::SeqCst);
        bench.wait_for_key("services/web/1").await;
        status.store(failing, Ordering::SeqCst);
        bench.wait_until_deleted("services/web/1").await;
    }
    running.wait_for_output("no response within 3s").await;
    // A TCP check needs only a connection, and this one must fail three times before it counts.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = format!("tcp://{}", listener.local_addr().unwrap());
    let check = ["--check", &at, "--every", "100ms", "--failures", "3"];
    let running = bench.spawn_register(&[&["db/1", &at], &check[..]].concat());
    bench.wait_for_key("services/db/1").await;
    drop(listener);
    bench.wait_until_deleted("services/db/1").await;
    running.send_signal(Signal::TERM);
    assert_eq!(running.wait_for_exit().await, 143);
    for wrong in [&["--check", "ftp://h:1"][..], &["--check", &at, "--every", "0"], &["--every", "1s"]] {
        run_tenure(bench.node.address(), &[&["register", "db/1"], wrong].concat()).assert_exit_code(2);
    }
}

/// The instance is deregistered before its server receives the signal to stop.
#[tokio::test(flavor = "multi_thread")]
async fn instance_is_deregistered_before_its_server_gets_sigterm() {
    let bench = Fixture::start().await;
    let (file, found) = (bench.file_path("pid"), bench.file_path("found"));
    let look = format!("{} --endpoints {} get services/web/1", binary(), bench.node.address());
    let script = format!(
        "trap '{look} 2>{1}; exit 9' TERM; echo $$ >{0}.new; mv {0}.new {0}; while :; do sleep 0.02; done",
        file.display(),
        found.display()
    );
    let running = bench.spawn_register(&["web/1", "h:1", "--drain", "1s", "--", "sh", "-c", &script]);
    wait_for_pid_file(&file).await;
    running.send_signal(Signal::TERM);
    assert_eq!(running.wait_for_exit().await, 9);
    assert!(std::fs::read_to_string(&found).unwrap().contains("does not exist"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn instance_stays_registered_when_members_fail() {
    let mut cluster = Cluster::start(3, &[]).await;
    let folder = tempfile::tempdir().unwrap();
    // Use two endpoints, so that it is clear which member holds the lease once the other is gone.
    let endpoints = [0, 1].map(|member| cluster.client_address(member)).join(",");
    let _running = RunningCommand::start(&endpoints, &["register", "web/1", "h:1"], &folder.path().join("said"));
    let (key, client) = ("services/web/1", cluster.client(2));
    eventually("it is registered", TIMEOUT, async || client.read_key(key).await.is_some()).await;
    let lease = async || {
        let answer = client.try_request("GET", &format!("/v1/kv/{key}?format=json"), "").await.ok()?;
        Some(answer.json::<Value>().await.ok()?["lease"].as_str()?.to_owned())
    };
    let first = lease().await.unwrap();
    // Kill the member that holds the lease. Another member takes over before the TTL expires.
    cluster.kill(0);
    eventually("the others serve", TIMEOUT, async || lease().await.is_some()).await;
    cluster.restart(0).await;
    cluster.wait_until_ready(&[0, 1, 2]).await;
    // The command's renewals fail over from a paused member, so it outlives a key that gets the same TTL afterwards.
    cluster.pause(1);
    eventually("the timer is set", TIMEOUT, async || {
        client.try_request("PUT", "/v1/kv/timer?ttl=15s", "").await.is_ok_and(|answer| answer.status().is_success())
    })
    .await;
    eventually("the timer has expired", TIMEOUT, async || client.read_key("timer").await.is_none()).await;
    assert!(client.read_key(key).await.is_some(), "the registration expired");
    cluster.resume(1);
    cluster.wait_until_ready(&[0, 1, 2]).await;
    let history: Value = client.request("GET", &format!("/v1/history/{key}"), "").await.json().await.unwrap();
    let kinds: Vec<&str> =
        history["items"].as_array().unwrap().iter().filter_map(|item| item["type"].as_str()).collect();
    assert_eq!(kinds, ["put"], "it was away or written again: {history}");
    assert_eq!(lease().await, Some(first));
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_hold_keeps_its_keys_while_the_command_runs() {
    let bench = Fixture::start().await;
    let file = bench.file_path("lease");
    let script = format!("echo $TENURE_LEASE >{0}.new; mv {0}.new {0}; exec sleep 1000", file.display());
    let puts = ["--put", "a/1=x=\"1\"", "--put", "a/2="];
    let mut running =
        bench.spawn_command(&[&["lease", "hold", "--ttl", "3s"], &puts[..], &["--", "sh", "-c", &script]].concat());
    eventually("the command runs", TIMEOUT, async || file.exists()).await;
    let lease = std::fs::read_to_string(&file).unwrap().trim().to_owned();
    assert_eq!(bench.client.read_key("a/1").await.unwrap(), "x=\"1\"");
    // If the lease is revoked, the command recreates it with the same id.
    assert_eq!(bench.client.request("DELETE", &format!("/v1/leases/{lease}"), "").await.status(), 200);
    bench.wait_for_key("a/2").await;
    let again: Value = bench.client.request("GET", "/v1/kv/a/1?format=json", "").await.json().await.unwrap();
    assert_eq!(again["lease"], lease);
    running.child.kill().unwrap();
    bench.wait_until_deleted("a/1").await;
    // An existing lease can be held too. With `--keep`, it and its keys outlive the command.
    let run = |arguments: &[&str]| run_tenure(bench.node.address(), arguments);
    run(&["lease", "grant", "1m", "--id", "a1"]).assert_exit_code(0);
    run(&["lease", "hold", "a1", "--keep", "--put", "b=1", "--", "sh", "-c", "exit 3"]).assert_exit_code(3);
    assert!(run(&["lease", "get", "a1", "--keys"]).assert_exit_code(0).stdout.contains("key b"));
    run(&["lease", "hold", "a1", "--", "true"]).assert_exit_code(0);
    assert_eq!(bench.client.read_key("b").await, None);
    run(&["lease", "hold", "a1", "--", "true"]).assert_exit_code(125);
    run(&["lease", "hold", "--put", "b=1", "--fence", "deploy=1", "--", "true"]).assert_exit_code(125);
    run(&["register", "web/1", "--fence", "deploy=1"]).assert_exit_code(4);
    run(&["lease", "hold"]).assert_exit_code(2);
    run(&["lease", "hold", "a1", "--put", "b=1"]).assert_exit_code(2);
}

#[tokio::test(flavor = "multi_thread")]
async fn discover_lists_instances_in_every_output_format() {
    let bench = Fixture::start().await;
    bench.put("services/web/1", r#"{"address":"http://10.0.0.7:8080","meta":{"v":"1.4"}}"#).await;
    bench.put("services/web/2", "[::1]:80").await;
    bench.put("services/web/odd", "10.0.0.9:80; } evil").await;
    bench.put("services/webapp/1", "10.0.0.1:80").await;
    let run =
        |arguments: &[&str]| run_tenure(bench.node.address(), &[&["discover"], arguments].concat()).assert_exit_code(0);
    let listed = run(&["web/"]);
    assert!(listed.stderr.contains("skipping services/web/odd"), "{}", listed.stderr);
    let rows: Vec<Vec<&str>> = listed.stdout.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(
        rows,
        [
            vec!["NAME", "ADDRESS", "NODE", "META"],
            vec!["web/1", "http://10.0.0.7:8080", "-", "v=1.4"],
            vec!["web/2", "[::1]:80", "-"],
        ]
    );
    assert_eq!(run(&["web", "-o", "value"]).stdout, "http://10.0.0.7:8080\n[::1]:80\n");
    let all = run(&["-o", "json"]).json();
    assert_eq!(all["items"].as_array().unwrap().len(), 3);
    assert_eq!((&all["items"][1]["host"], &all["items"][1]["port"]), (&json!("[::1]"), &json!(80)));
    assert_eq!(run(&["web", "webapp", "-o", "ndjson"]).stdout.lines().count(), 3);
    assert_eq!(run(&["nobody", "-o", "value"]).stdout, "");
    // `--watch` reports instances as they come and go.
    let running = bench.spawn_command(&["discover", "webapp", "--watch", "-o", "ndjson"]);
    running.wait_for_output(r#"{"type":"here","name":"webapp","instance":"1","address":"10.0.0.1:80","#).await;
    bench.put("services/webapp/1", "10.0.0.2:80").await;
    running.wait_for_output(r#"{"type":"changed","name":"webapp","instance":"1","address":"10.0.0.2:80","#).await;
    bench.client.request("DELETE", "/v1/kv/services/webapp/1", "").await;
    running.wait_for_output(r#"{"type":"gone","name":"webapp","instance":"1","#).await;
    running.send_signal(Signal::INT);
    assert_eq!(running.wait_for_exit().await, 130);
}

/// The nginx and HAProxy templates in `docs/services.md` render to the expected configuration.
#[tokio::test(flavor = "multi_thread")]
async fn documented_nginx_and_haproxy_templates_render_correctly() {
    let bench = Fixture::start().await;
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/services.md")).unwrap();
    let templates: Vec<&str> = page.split("```jinja\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect();
    let filled = |template: &str| {
        let file = bench.file_path("template");
        std::fs::write(&file, template).unwrap();
        run_tenure(bench.node.address(), &["discover", "web", "--template", file.to_str().unwrap(), "--allow-empty"])
            .assert_exit_code(0)
            .stdout
    };
    assert_eq!(templates.len(), 4);
    assert_eq!(filled(templates[0]), "upstream web {\n    server 127.0.0.1:1 down;\n}\n");
    assert_eq!(filled(templates[1]), "backend web\n    balance roundrobin\n");
    bench.put("services/web/a", r#"{"address":"http://10.0.0.7:8080","meta":{"weight":"5"}}"#).await;
    bench.put("services/web/b", "[::1]:80").await;
    bench.put("services/web/c", "{}").await;
    let nginx = "upstream web {\n    server 10.0.0.7:8080 weight=5;\n    server [::1]:80 weight=1;\n}\n";
    assert_eq!(filled(templates[0]), nginx);
    let haproxy = "backend web\n    balance roundrobin\n    server a 10.0.0.7:8080 weight 5 check\n    \
                   server b [::1]:80 weight 1 check\n";
    assert_eq!(filled(templates[1]), haproxy);
    let [prometheus, traefik] = [2, 3].map(|at| serde_saphyr::from_str::<Value>(&filled(templates[at])).unwrap());
    assert_eq!(prometheus[1], json!({"targets": ["[::1]:80"], "labels": {"instance": "b"}}));
    assert_eq!(traefik["http"]["services"]["web"]["loadBalancer"]["servers"][1]["url"], "http://[::1]:80");
    // The proxies refuse a whole file for one weight that is out of their range.
    for (weight, in_nginx, in_haproxy) in [
        (json!("10 %"), 1, 1),
        (json!("abc"), 1, 1),
        (json!(["2", "3"]), 1, 1),
        (json!(null), 1, 1),
        (json!("-1"), 1, 0),
        (json!(0), 1, 0),
        (json!(2.5), 2, 2),
        (json!("1000"), 1000, 256),
        (json!("99999999999999999999"), 65_535, 256),
    ] {
        bench.put("services/web/a", &json!({"address": "h:1", "meta": {"weight": weight}}).to_string()).await;
        assert!(filled(templates[0]).contains(&format!("h:1 weight={in_nginx};")), "{weight}");
        assert!(filled(templates[1]).contains(&format!("h:1 weight {in_haproxy} ")), "{weight}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rendered_file_tracks_instances_and_survives_errors_and_outages() {
    let data = TempDataDir::new();
    let mut bench = Fixture::start().await;
    // Use a port that stays the same after a restart.
    let port = tenure_test_support::ports::free_port();
    let listen = ["--listen-client".to_owned(), format!("127.0.0.1:{port}")];
    let serve = async || Node::start_with(&data, &listen.each_ref().map(String::as_str)).await;
    bench.node = serve().await;
    bench.client = Api::new(&bench.node.url());
    let (template, file, told) = (bench.file_path("template"), bench.file_path("file"), bench.file_path("told"));
    let text = "{% for i in services.web %}\n{{ i.host }} {{ i.meta.note | quote }}\n{% endfor %}\n";
    std::fs::write(&template, text).unwrap();
    std::fs::write(&file, "former").unwrap();
    std::fs::set_permissions(&file, PermissionsExt::from_mode(0o640)).unwrap();
    bench.put("services/web/1", r#"{"address":"a:1","meta":{"note":"say \"hi\"; }\n{{ 1 }} \\ ü"}}"#).await;
    // The reload command fails on its first run.
    let script = format!("echo told >>{0}; test $(wc -l <{0}) != 1", told.display());
    let paths = [&template, &file].map(|path| path.to_str().unwrap());
    let arguments = ["discover", "web", "--template", paths[0], "--to", paths[1], "--debounce", "50ms"];
    let running = bench.spawn_command(&[&arguments[..], &["--", "sh", "-c", &script]].concat());
    let has = async |text: &str| {
        eventually(text, TIMEOUT, async || std::fs::read_to_string(&file).is_ok_and(|there| there == text)).await;
    };
    let first = "a \"say \\\"hi\\\"; }\\n{{ 1 }} \\\\ ü\"\n";
    has(first).await;
    let is_told = async |times| {
        let count = || std::fs::read_to_string(&told).unwrap_or_default().lines().count();
        eventually("the program is told", TIMEOUT, async || count() == times).await;
    };
    is_told(2).await;
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
    // The next two changes come with errors in the template, so the file must stay untouched.
    let inode = std::fs::metadata(&file).unwrap().ino();
    std::fs::write(&template, format!("{text}{{{{ services.wbe }}}}\n")).unwrap();
    bench.put("services/web/2", r#"{"address":"b:1","meta":{"note":"2"}}"#).await;
    running.wait_for_output("template:4: ").await;
    std::fs::write(&template, text.replace("| quote", "")).unwrap();
    bench.put("services/web/2", r#"{"address":"b:2","meta":{"note":"2"}}"#).await;
    running.wait_for_output("template:2: ").await;
    running.wait_for_output("needs quoting: add `| quote`").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), first);
    assert_eq!(std::fs::metadata(&file).unwrap().ino(), inode);
    std::fs::write(&template, text).unwrap();
    bench.put("services/web/2", r#"{"address":"b:1","meta":{"note":"2"}}"#).await;
    let both = format!("{first}b \"2\"\n");
    has(&both).await;
    is_told(3).await;
    // An outage must not be treated as an empty list.
    bench.node.kill();
    running.wait_for_output("Connection refused").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), both);
    bench.node = serve().await;
    running.wait_for_output("the members are responding again").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), both);
    bench.client.request("DELETE", "/v1/kv/services/web/2", "").await;
    has(first).await;
    is_told(4).await;
    running.send_signal(Signal::TERM);
    assert_eq!(running.wait_for_exit().await, 143);
}

#[tokio::test(flavor = "multi_thread")]
async fn discover_signals_a_process_and_keeps_the_file_if_too_few_instances() {
    // A shell cannot trap a signal that it inherits as ignored, as under `nohup`. A handled one is reset for children.
    let _hangups = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap();
    let bench = Fixture::start().await;
    let (template, file, number, told) =
        (bench.file_path("t"), bench.file_path("file"), bench.file_path("pid"), bench.file_path("told"));
    std::fs::write(&template, "{{ services.web | map(attribute='port') | join(' ') }}").unwrap();
    bench.put("services/web/1", "h:1").await;
    let paths = [&template, &file, &number].map(|path| path.to_str().unwrap());
    let arguments = ["discover", "web", "--template", paths[0], "--to", paths[1], "--debounce", "50ms", "--at-least"];
    let running = bench.spawn_command(&[&arguments[..], &["1", "--signal", "HUP", "--pid-file", paths[2]]].concat());
    // The process to signal does not exist yet.
    running.wait_for_output("; retrying").await;
    // The script exits once its pid file is deleted. After a failure, it would otherwise keep the test's output open.
    let script = format!(
        "trap 'echo told >>{0}' HUP; echo $$ >{1}.new; mv {1}.new {1}; while [ -e {1} ]; do sleep 0.02; done",
        told.display(),
        number.display()
    );
    let mut proxy = Command::new("sh").args(["-c", &script]).spawn().unwrap();
    eventually("it is told", TIMEOUT, async || told.exists()).await;
    bench.client.request("DELETE", "/v1/kv/services/web/1", "").await;
    running.wait_for_output("web has 0 instances, but needs at least 1").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "1");
    proxy.kill().unwrap();
    proxy.wait().unwrap();
    let once = ["discover", "web", "--template", paths[0], "--to", paths[1], "--once"];
    run_tenure(bench.node.address(), &once).assert_exit_code(0);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "");
    run_tenure(bench.node.address(), &["discover", "--template", paths[0]]).assert_exit_code(2);
    run_tenure(bench.node.address(), &["discover", "web", "--to", paths[1]]).assert_exit_code(2);
}

#[tokio::test(flavor = "multi_thread")]
async fn register_refuses_a_repeated_label() {
    let rig = Fixture::start().await;
    let repeated = run_tenure(rig.node.address(), &["register", "web/1", "--meta", "tags=a", "--meta", "tags=b"]);
    assert!(repeated.assert_exit_code(2).stderr.contains("write --meta tags=a,b"));
}

/// Asks over TCP for a service's A records, until the response has this code and this many of them.
async fn wait_for_dns(address: &str, service: char, expected: (u8, u8)) {
    let query = format!("\0\x22id\0\0\0\x01\0\0\0\0\0\0\x01{service}\x07service\x06tenure\0\0\x01\0\x01");
    eventually(&format!("{service} gives {expected:?}"), TIMEOUT, async || {
        let (mut stream, mut head) = (tokio::net::TcpStream::connect(address).await.unwrap(), [0; 10]);
        stream.write_all(query.as_bytes()).await.unwrap();
        stream.read_exact(&mut head).await.unwrap();
        (head[5] & 0xF, head[9]) == expected
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dns_publishes_what_its_user_may_read_and_outlives_the_store() {
    let (found, missing, refused) = ((0, 1), (3, 0), (5, 0));
    let mut rig = Fixture::start().await;
    rig.enable_authentication().await;
    let run = |line: &str| rig.run_as_root(line);
    ["role add dns --read services/", "role grant dns --read services/a/"].into_iter().for_each(run);
    ["user add dns:password --role dns", "put services/b/1 10.0.0.2:80"].into_iter().for_each(run);
    let dns = rig.spawn_command(&["dns", "--listen", "127.0.0.1:0", "--user", "dns:password"]);
    dns.wait_for_output("\n").await;
    let output = dns.read_output();
    let address = output.split_whitespace().find(|word| word.starts_with("127.0.0.1:")).unwrap();
    let _idle: Vec<_> = (0..220).map(|_| std::net::TcpStream::connect(address).unwrap()).collect();
    wait_for_dns(address, 'b', found).await;

    run("role revoke dns --read services/");
    wait_for_dns(address, 'b', refused).await;
    wait_for_dns(address, 'a', missing).await;
    run("put services/a/1 10.0.0.1:80 --ttl 1s");
    dns.wait_for_output("all instances of a have lost contact").await;
    rig.node.stop().await;
    dns.wait_for_output("not current").await;
    wait_for_dns(address, 'a', found).await;
    dns.send_signal(Signal::TERM);
    assert_eq!(dns.wait_for_exit().await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn dns_and_status_watch_keep_trying_until_they_are_given_access() {
    let rig = Fixture::start().await;
    rig.enable_authentication().await;
    let run = |line: &str| rig.run_as_root(line);
    ["role add dns", "user add dns:password --role dns", "put services/a/1 10.0.0.1:80"].into_iter().for_each(run);

    let dns = rig.spawn_command(&["dns", "--listen", "127.0.0.1:0", "--user", "dns:password"]);
    dns.wait_for_output("your role needs --read services/").await;
    run("role grant dns --read services/");
    let output = dns.read_output();
    let address = output.split_whitespace().find(|word| word.starts_with("127.0.0.1:")).unwrap();
    wait_for_dns(address, 'a', (0, 1)).await;

    let status = rig.spawn_command(&["status", "--watch", "--user", "late:password"]);
    status.wait_for_output("authentication failed").await;
    run("user add late:password --role root");
    status.wait_for_output("leader").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn discover_says_why_an_instance_is_absent() {
    let rig = Fixture::start().await;
    let run = |arguments: &[&str]| run_tenure(rig.node.address(), arguments).assert_exit_code(0).stdout;
    let wait_for = async |reason: &str, message: &str| {
        let is_listed =
            || run(&["discover", "--absent"]).lines().any(|line| line.contains(reason) && line.contains(message));
        eventually(reason, TIMEOUT, async || is_listed()).await;
    };
    let (url, status) = start_health_server(503).await;
    let url = url + "/health?deep";
    let arguments = ["web/1", "h:1", "--check", &url, "--every", "100ms", "--check-timeout", "20s"];
    let instance = rig.spawn_register(&arguments);
    wait_for("check-failed", "503").await;
    status.store(200, Ordering::SeqCst);
    rig.wait_for_key("services/web/1").await;
    assert_eq!(run(&["discover", "web", "--absent", "-o", "ndjson"]), "");

    run(&["namespace", "add", "team"]);
    run_tenure(rig.node.address(), &["maintenance", "web/l", "a typo"]).assert_exit_code(3);
    run(&["--ns", "team", "maintenance", "web/1", "elsewhere", "--allow-unknown"]);
    assert!(run(&["--ns", "team", "discover", "--absent"]).contains("elsewhere"));
    assert!(rig.client.read_key("services/web/1").await.is_some());
    run(&["maintenance", "web/1", "new\ndisk"]);
    instance.wait_for_output("it is in maintenance").await;
    instance.send_signal(Signal::TERM);
    instance.wait_for_exit().await;
    let pid_file = rig.file_path("pid");
    let instance = rig.spawn_register(&["web/1", "h:1", "--", "sh", "-c", &build_server_script(&pid_file)]);
    wait_for_pid_file(&pid_file).await;
    wait_for("maintenance", "new\\ndisk").await;
    run(&["maintenance", "web/1", "--end"]);
    rig.wait_for_key("services/web/1").await;
    instance.send_signal(Signal::TERM);
    wait_for("deregistered", "h:1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn at_least_keeps_all_instances_that_lost_contact_together() {
    let rig = Fixture::start().await;
    let (template, file) = (rig.file_path("t"), rig.file_path("file"));
    std::fs::write(&template, "{{ services.web | map(attribute='port') | join(' ') }}").unwrap();
    for port in 1..=4 {
        rig.put(&format!("services/web/{port}?ttl=1h"), &format!("h:{port}")).await;
    }
    let paths = [&template, &file].map(|path| path.to_str().unwrap());
    let arguments = ["discover", "web", "--template", paths[0], "--to", paths[1], "--at-least", "1"];
    let running = rig.spawn_command(&arguments);
    let wait_for_file = async |ports: &str| {
        eventually(ports, TIMEOUT, async || std::fs::read_to_string(&file).is_ok_and(|text| text == ports)).await;
    };
    wait_for_file("1 2 3 4").await;
    rig.client.expect_status(200, "DELETE /v1/services/web/2", "").await;
    for (expired, ports) in [(1, "3 4"), (3, "4"), (4, "1 3 4")] {
        rig.client.expect_status(200, &format!("PUT /v1/ttl/services/web/{expired}?ttl=1s"), "").await;
        wait_for_file(ports).await;
    }
    running.wait_for_output("keeping 3 instances of web that lost contact").await;
    let (all, all_file) = (rig.file_path("all"), rig.file_path("all-file"));
    std::fs::write(&all, "{% for name, list in services | items %}{{ name }} {{ list | length }}{% endfor %}").unwrap();
    let _all =
        rig.spawn_command(&["render", all.to_str().unwrap(), "--to", all_file.to_str().unwrap(), "--at-least", "1"]);
    eventually("all", TIMEOUT, async || std::fs::read_to_string(&all_file).is_ok_and(|text| text == "web 3")).await;
    run_tenure(rig.node.address(), &[&arguments[..], &["--once"]].concat()).assert_exit_code(1);
    rig.put("services/web/3", "h:3").await;
    wait_for_file("3").await;
}

async fn wait_for_text(file: &Path, expected: &str) {
    let what = format!("the file has {expected:?}");
    eventually(&what, TIMEOUT, async || std::fs::read_to_string(file).is_ok_and(|text| text == expected)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_removes_instances_from_a_file_that_has_too_few() {
    let rig = Fixture::start().await;
    let (template, file) = (rig.file_path("t"), rig.file_path("file"));
    let text = "{% for name in services %}{{ name }}={{ services[name] | join(attribute='port') }};{% endfor %}";
    std::fs::write(&template, text).unwrap();
    for (service, port) in [("api", 1), ("api", 2), ("api", 3), ("web", 4), ("web", 5), ("web", 6)] {
        rig.put(&format!("services/{service}/{port}?ttl=1h"), &format!("10.0.0.{port}:{port}")).await;
    }
    let paths = [&template, &file].map(|path| path.to_str().unwrap());
    let arguments =
        ["discover", "api", "web", "--template", paths[0], "--to", paths[1], "--debounce", "50ms", "--at-least", "3"];
    let send = async |request: &str| rig.client.expect_status(200, request, "").await;
    let running = rig.spawn_command(&arguments);
    wait_for_text(&file, "api=123;web=456;").await;

    // A slip with a prefix keeps the file, but not an instance that is taken out of either service.
    run_tenure(rig.node.address(), &["del", "--prefix", "services/api/", "--yes"]).assert_exit_code(0);
    running.wait_for_output("api has 0 instances, but needs at least 3").await;
    send("PUT /v1/services/web/4/maintenance").await;
    wait_for_text(&file, "api=123;web=56;").await;
    send("PUT /v1/services/api/1/maintenance").await;
    wait_for_text(&file, "api=23;web=56;").await;

    send("PUT /v1/ttl/services/web/5?ttl=1s").await;
    send("PUT /v1/ttl/services/web/6?ttl=1s").await;
    running.wait_for_output("keeping 2 instances of web that lost contact").await;
    running.send_signal(Signal::TERM);
    running.wait_for_exit().await;
    send("DELETE /v1/services/web/5").await;
    let _running = rig.spawn_command(&arguments);
    wait_for_text(&file, "api=23;web=6;").await;
    send("PUT /v1/services/web/6/maintenance").await;
    wait_for_text(&file, "api=23;web=;").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_removes_instances_that_dns_keeps() {
    let rig = Fixture::start().await;
    let cache = rig.file_path("cache");
    let dns = rig.spawn_command(&["dns", "--listen", "127.0.0.1:0", "--cache", cache.to_str().unwrap()]);
    dns.wait_for_output("\n").await;
    let output = dns.read_output();
    let address = output.split_whitespace().find(|word| word.starts_with("127.0.0.1:")).unwrap();
    for number in 1..=3 {
        rig.put(&format!("services/a/{number}?ttl=1h"), &format!("10.0.0.{number}:80")).await;
    }
    wait_for_dns(address, 'a', (0, 3)).await;
    for number in 1..=3 {
        rig.client.expect_status(200, &format!("PUT /v1/ttl/services/a/{number}?ttl=1s"), "").await;
    }
    dns.wait_for_output("answering with the last 3").await;
    rig.client.expect_status(200, "PUT /v1/services/a/1/maintenance", "").await;
    wait_for_dns(address, 'a', (0, 2)).await;
    rig.client.expect_status(200, "DELETE /v1/services/a/2", "").await;
    wait_for_dns(address, 'a', (0, 1)).await;
    dns.send_signal(Signal::TERM);
    assert_eq!(dns.wait_for_exit().await, 0);
    let saved: Value = serde_json::from_slice(&std::fs::read(cache).unwrap()).unwrap();
    assert_eq!(saved["instances"], json!({"services/a/3": "10.0.0.3:80"}));
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_with_an_odd_label_is_left_out_and_the_file_follows_the_others() {
    let rig = Fixture::start().await;
    let (template, file) = (rig.file_path("t"), rig.file_path("file"));
    std::fs::write(&template, "{% for i in services.web %}{{ i.port }}={{ i.meta.weight }};{% endfor %}").unwrap();
    let put = async |port: u16, meta: Value| {
        let value = json!({"address": format!("h:{port}"), "meta": meta});
        rig.put(&format!("services/web/{port}?ttl=1h"), &value.to_string()).await;
    };
    for (port, meta) in (1..).zip([json!({"weight": "1"}), json!({"weight": "10 %"}), json!({}), json!({"weight": 4})])
    {
        put(port, meta).await;
    }
    let paths = [&template, &file].map(|path| path.to_str().unwrap());
    let arguments = ["discover", "web", "--template", paths[0], "--to", paths[1]];
    let run_once = async |more: &[&str], code| {
        let (arguments, said) = ([&arguments[..], &["--once"], more].concat(), rig.file_path("once"));
        std::fs::write(&said, "").unwrap();
        assert_eq!(RunningCommand::start(rig.node.address(), &arguments, &said).wait_for_exit().await, code);
        std::fs::read_to_string(said).unwrap()
    };
    assert!(run_once(&["--at-least", "3"], 1).await.contains("web has 2 instances"));
    // Nothing says that the odd instances are not in this file, and in use.
    std::fs::write(&file, "by another program").unwrap();
    assert!(run_once(&[], 1).await.contains("the label `weight` of web/2"));
    std::fs::remove_file(&file).unwrap();
    assert!(run_once(&[], 0).await.contains("leaving out web/2"));
    wait_for_text(&file, "1=1;4=4;").await;

    let running = rig.spawn_command(&[&arguments[..], &["--debounce", "50ms"]].concat());
    running.wait_for_output("the label `weight` of web/2").await;
    rig.client.expect_status(200, "DELETE /v1/services/web/1", "").await;
    wait_for_text(&file, "4=4;").await;
    rig.client.expect_status(200, "PUT /v1/services/web/4/maintenance", "").await;
    wait_for_text(&file, "").await;
    // Without any instance that works, a new run cannot tell odd labels from a faulty template.
    run_once(&[], 1).await;
    put(2, json!({"weight": "10"})).await;
    wait_for_text(&file, "2=10;").await;
    for name in ["web/2", "web/3"] {
        assert_eq!(running.read_output().matches(&format!("leaving out {name}")).count(), 1);
    }
}
