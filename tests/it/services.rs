//! Service registration and discovery, with the real binary against real members. An instance stays registered while
//! its server runs and passes its check, and generated files follow the registrations.

use crate::support::members::{Client, Cluster};
use crate::support::run::tenure;
use crate::support::{Data, Node, eventually};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::{Value, json};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

const SOON: Duration = Duration::from_secs(30);
/// A TTL so long that no lease expires during a test.
const LONG: &str = "10m";

struct Bench {
    node: Node,
    client: Client,
    folder: tempfile::TempDir,
}

impl Bench {
    async fn start() -> Self {
        let node = Node::start().await;
        let client = Client::of(&node.url());
        Self { node, client, folder: tempfile::tempdir().unwrap() }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn run(&self, arguments: &[&str]) -> Running {
        Running::start(self.node.address(), arguments, &self.file(&format!("said-{}", arguments[0])))
    }

    fn register(&self, arguments: &[&str]) -> Running {
        self.run(&[&["register", "--ttl", LONG], arguments].concat())
    }

    async fn put(&self, key: &str, value: &str) {
        let answer = self.client.answer("PUT", &format!("/v1/kv/{key}"), value).await;
        assert!(answer.status().is_success());
    }

    async fn is_there(&self, key: &str) {
        eventually(key, SOON, async || self.client.get(key).await.is_some()).await;
    }

    async fn is_gone(&self, key: &str) {
        eventually(&format!("{key} is gone"), SOON, async || self.client.get(key).await.is_none()).await;
    }
}

/// A running `tenure` command, and the file that holds its output.
struct Running {
    child: Child,
    said: PathBuf,
}

impl Running {
    fn start(endpoints: &str, arguments: &[&str], said: &Path) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tenure"));
        command.args(["--endpoints", endpoints]).args(arguments);
        let log = std::fs::File::options().create(true).append(true).open(said).unwrap();
        let out = log.try_clone().unwrap();
        let child = command.stdin(Stdio::null()).stdout(out).stderr(log).spawn().unwrap();
        Self { child, said: said.to_owned() }
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    fn said(&self) -> String {
        std::fs::read_to_string(&self.said).unwrap()
    }

    async fn says(&self, text: &str) {
        eventually(text, SOON, async || self.said().contains(text)).await;
    }

    /// Waits for the exit, and returns the exit code, or -1 if the process was killed.
    async fn ended(mut self) -> i32 {
        let mut status = None;
        eventually("it ends", SOON, async || {
            status = self.child.try_wait().unwrap();
            status.is_some()
        })
        .await;
        status.unwrap().code().unwrap_or(-1)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The guard process then stops the wrapped command.
        drop(self.child.kill());
        drop(self.child.wait());
        if std::thread::panicking() {
            println!("--- {}\n{}", self.said.display(), self.said());
        }
    }
}

/// Returns a script for `sh -c` that acts as a server and writes its process id to `pid`.
fn server(pid: &Path) -> String {
    format!("echo $$ >{0}.new; mv {0}.new {0}; exec sleep 1000", pid.display())
}

async fn pid(file: &Path) -> Pid {
    eventually("the server runs", SOON, async || file.exists()).await;
    let pid = std::fs::read_to_string(file).unwrap().trim().parse().unwrap();
    std::fs::remove_file(file).unwrap();
    Pid::from_raw(pid).unwrap()
}

/// Starts an HTTP server that responds with a status that the test can change. With 0, it does not respond at all.
async fn answering(status: u16) -> (String, Arc<AtomicU16>) {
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
async fn an_instance_is_there_while_its_server_runs() {
    let bench = Bench::start().await;
    let (file, key) = (bench.file("pid"), "services/web/1");
    let script = server(&file);
    let start = || {
        let meta = ["--meta", "version=1.4", "--meta", "note=a=\"b\"; }"];
        bench.register(&[&["web/1", "http://10.0.0.7:8080"], &meta[..], &["--", "sh", "-c", &script]].concat())
    };
    // The server itself is killed.
    let running = start();
    let server = pid(&file).await;
    let value: Value = serde_json::from_str(&bench.client.get(key).await.unwrap()).unwrap();
    assert_eq!(value["address"], "http://10.0.0.7:8080");
    assert_eq!(value["meta"], json!({"version": "1.4", "note": "a=\"b\"; }"}));
    kill_process(server, Signal::KILL).unwrap();
    assert_eq!(running.ended().await, 137);
    assert_eq!(bench.client.get(key).await, None);
    // The server is stopped through the wrapper.
    let running = start();
    pid(&file).await;
    running.signal(Signal::TERM);
    assert_eq!(running.ended().await, 143);
    assert_eq!(bench.client.get(key).await, None);
    // Killing the wrapper ends the server, and its ten-minute lease too.
    let mut running = start();
    let server = pid(&file).await;
    running.child.kill().unwrap();
    bench.is_gone(key).await;
    eventually("the server is stopped", SOON, async || test_kill_process(server).is_err()).await;
    // An immediate restart succeeds, whether or not a member has noticed that the previous instance ended.
    for _ in 0..3 {
        let mut running = start();
        pid(&file).await;
        bench.is_there(key).await;
        running.child.kill().unwrap();
    }
    assert_eq!(tenure(bench.node.address(), &["register", "web/1", "--", "sh", "-c", "exit 7"]).code, 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_living_instance_keeps_its_name_and_a_crashed_one_does_not() {
    let data = Data::fresh();
    let mut bench = Bench::start().await;
    bench.node = Node::start_with(&data, &[]).await;
    bench.client = Client::of(&bench.node.url());
    let mut first = bench.register(&["web/1", "10.0.0.7:80"]);
    bench.is_there("services/web/1").await;
    let ran = tenure(bench.node.address(), &["register", "web/1", "10.0.0.8:80", "--", "echo", "never"]).exits(5);
    assert!(ran.out.is_empty() && ran.error.contains("web/1 is registered already"), "{}{}", ran.out, ran.error);
    // An instance started with `--wait` registers once the first one has gone.
    let next = bench.register(&["web/1", "10.0.0.8:80", "--wait", "1m"]);
    next.says("waiting until that ends").await;
    first.signal(Signal::INT);
    let has_changed = async || bench.client.get("services/web/1").await.is_some_and(|value| value.contains("0.0.8:80"));
    eventually("the next one has the name", SOON, has_changed).await;
    first.child.wait().unwrap();
    // The instance dies together with the only member that could notice, so its lease lives on for minutes.
    bench.node.kill();
    drop(next);
    bench.node = bench.node.restart().await;
    bench.client = Client::of(&bench.node.url());
    assert!(bench.client.get("services/web/1").await.unwrap().contains("0.0.8:80"));
    let ran = tenure(bench.node.address(), &["register", "web/1", "--try", "--", "echo", "runs"]).exits(0);
    assert_eq!(ran.out, "runs\n");
    assert_eq!(bench.client.get("services/web/1").await, None);
    // An instance on another host may still be alive, so the new one has to wait until that lease ends.
    tenure(bench.node.address(), &["lease", "grant", "3s", "--id", "b1"]).exits(0);
    bench.put("services/web/1?lease=b1", "10.0.0.9:80").await;
    tenure(bench.node.address(), &["register", "web/1", "--try", "--", "echo", "never"]).exits(5);
    let ran = tenure(bench.node.address(), &["register", "web/1", "--", "echo", "runs"]).exits(0);
    assert!(ran.out == "runs\n" && ran.error.contains("waiting until that ends, at most 18 s"), "{}", ran.error);
    // `register` does not wait for a key that was written without a lease.
    bench.put("services/web/1", "10.0.0.9:80").await;
    let ran = tenure(bench.node.address(), &["register", "web/1", "--wait", "1m"]).exits(5);
    assert!(ran.error.contains("tenure del services/web/1"), "{}", ran.error);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_is_there_while_its_check_passes() {
    let bench = Bench::start().await;
    let (url, status) = answering(503).await;
    let check = format!("{url}/health?deep");
    // The short lease must keep being renewed during checks that take longer than its TTL.
    let times = ["--ttl", "2s", "--every", "100ms", "--check-timeout", "3s"];
    let running = bench.run(&[&["register", "web/1", &url, "--check", &check], &times[..]].concat());
    running.says("is not registered, its check fails: status 503").await;
    assert_eq!(bench.client.get("services/web/1").await, None);
    for failing in [500, 302, 0] {
        status.store(204, Ordering::SeqCst);
        bench.is_there("services/web/1").await;
        status.store(failing, Ordering::SeqCst);
        bench.is_gone("services/web/1").await;
    }
    running.says("no answer within 3s").await;
    // A TCP check needs only a connection, and this one must fail three times before it counts.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = format!("tcp://{}", listener.local_addr().unwrap());
    let check = ["--check", &at, "--every", "100ms", "--failures", "3"];
    let running = bench.register(&[&["db/1", &at], &check[..]].concat());
    bench.is_there("services/db/1").await;
    drop(listener);
    bench.is_gone("services/db/1").await;
    running.signal(Signal::TERM);
    assert_eq!(running.ended().await, 143);
    for wrong in [&["--check", "ftp://h:1"][..], &["--check", &at, "--every", "0"], &["--every", "1s"]] {
        tenure(bench.node.address(), &[&["register", "db/1"], wrong].concat()).exits(2);
    }
}

/// The instance is deregistered before its server receives the signal to stop.
#[tokio::test(flavor = "multi_thread")]
async fn an_instance_leaves_before_its_server_is_told_to_end() {
    let bench = Bench::start().await;
    let (file, found) = (bench.file("pid"), bench.file("found"));
    let look = format!("{} --endpoints {} get services/web/1", env!("CARGO_BIN_EXE_tenure"), bench.node.address());
    let script = format!(
        "trap '{look} 2>{1}; exit 9' TERM; echo $$ >{0}.new; mv {0}.new {0}; while :; do sleep 0.02; done",
        file.display(),
        found.display()
    );
    let running = bench.register(&["web/1", "h:1", "--drain", "1s", "--", "sh", "-c", &script]);
    pid(&file).await;
    running.signal(Signal::TERM);
    assert_eq!(running.ended().await, 9);
    assert!(std::fs::read_to_string(&found).unwrap().contains("does not exist"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_stays_when_members_go() {
    let mut cluster = Cluster::start(3, &[]).await;
    let folder = tempfile::tempdir().unwrap();
    // Use two endpoints, so that it is clear which member holds the lease once the other is gone.
    let endpoints = [0, 1].map(|member| cluster.client_address(member)).join(",");
    let _running = Running::start(&endpoints, &["register", "web/1", "h:1"], &folder.path().join("said"));
    let (key, client) = ("services/web/1", cluster.client(2));
    eventually("it is registered", SOON, async || client.get(key).await.is_some()).await;
    let lease = async || {
        let answer = client.try_answer("GET", &format!("/v1/kv/{key}?format=json"), "").await.ok()?;
        Some(answer.json::<Value>().await.ok()?["lease"].as_str()?.to_owned())
    };
    let first = lease().await.unwrap();
    // Kill the member that holds the lease. Another member takes over before the TTL expires.
    cluster.kill(0);
    let mut second = String::new();
    eventually("another member holds it", SOON, async || {
        second = lease().await.unwrap_or_default();
        !second.is_empty() && second != first
    })
    .await;
    cluster.restart(0).await;
    cluster.ready(&[0, 1, 2]).await;
    // The command also fails over in time from a paused member.
    cluster.pause(1);
    eventually("it is held elsewhere", SOON, async || lease().await.is_some_and(|lease| lease != second)).await;
    cluster.resume(1);
    cluster.ready(&[0, 1, 2]).await;
    let history: Value = client.answer("GET", &format!("/v1/history/{key}"), "").await.json().await.unwrap();
    let kinds: Vec<&str> =
        history["items"].as_array().unwrap().iter().filter_map(|item| item["type"].as_str()).collect();
    assert!(kinds.len() >= 3 && kinds.iter().all(|kind| *kind == "put"), "it was away: {history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_there_while_a_command_runs() {
    let bench = Bench::start().await;
    let file = bench.file("lease");
    let script = format!("echo $TENURE_LEASE >{0}.new; mv {0}.new {0}; exec sleep 1000", file.display());
    let puts = ["--put", "a/1=x=\"1\"", "--put", "a/2="];
    let mut running = bench.run(&[&["lease", "hold", "--ttl", "3s"], &puts[..], &["--", "sh", "-c", &script]].concat());
    eventually("the command runs", SOON, async || file.exists()).await;
    let lease = std::fs::read_to_string(&file).unwrap().trim().to_owned();
    assert_eq!(bench.client.get("a/1").await.unwrap(), "x=\"1\"");
    // If the lease is revoked, the command recreates it with the same id.
    assert_eq!(bench.client.answer("DELETE", &format!("/v1/leases/{lease}"), "").await.status(), 200);
    bench.is_there("a/2").await;
    let again: Value = bench.client.answer("GET", "/v1/kv/a/1?format=json", "").await.json().await.unwrap();
    assert_eq!(again["lease"], lease);
    running.child.kill().unwrap();
    bench.is_gone("a/1").await;
    // An existing lease can be held too. With `--keep`, it and its keys outlive the command.
    let run = |arguments: &[&str]| tenure(bench.node.address(), arguments);
    run(&["lease", "grant", "1m", "--id", "a1"]).exits(0);
    run(&["lease", "hold", "a1", "--keep", "--put", "b=1", "--", "sh", "-c", "exit 3"]).exits(3);
    assert!(run(&["lease", "get", "a1", "--keys"]).exits(0).out.contains("key b"));
    run(&["lease", "hold", "a1", "--", "true"]).exits(0);
    assert_eq!(bench.client.get("b").await, None);
    run(&["lease", "hold", "a1", "--", "true"]).exits(125);
    run(&["lease", "hold", "--put", "b=1", "--fence", "deploy=1", "--", "true"]).exits(125);
    run(&["register", "web/1", "--fence", "deploy=1"]).exits(4);
    run(&["lease", "hold"]).exits(2);
    run(&["lease", "hold", "a1", "--put", "b=1"]).exits(2);
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_are_listed_in_every_form() {
    let bench = Bench::start().await;
    bench.put("services/web/1", r#"{"address":"http://10.0.0.7:8080","meta":{"v":"1.4"}}"#).await;
    bench.put("services/web/2", "[::1]:80").await;
    bench.put("services/web/odd", "10.0.0.9:80; } evil").await;
    bench.put("services/webapp/1", "10.0.0.1:80").await;
    let run = |arguments: &[&str]| tenure(bench.node.address(), &[&["discover"], arguments].concat()).exits(0);
    let listed = run(&["web/"]);
    assert!(listed.error.contains("services/web/odd is left out"), "{}", listed.error);
    let rows: Vec<Vec<&str>> = listed.out.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(
        rows,
        [
            vec!["NAME", "ADDRESS", "NODE", "META"],
            vec!["web/1", "http://10.0.0.7:8080", "-", "v=1.4"],
            vec!["web/2", "[::1]:80", "-"],
        ]
    );
    assert_eq!(run(&["web", "-o", "value"]).out, "http://10.0.0.7:8080\n[::1]:80\n");
    let all = run(&["-o", "json"]).json();
    assert_eq!(all["items"].as_array().unwrap().len(), 3);
    assert_eq!((&all["items"][1]["host"], &all["items"][1]["port"]), (&json!("[::1]"), &json!(80)));
    assert_eq!(run(&["web", "webapp", "-o", "ndjson"]).out.lines().count(), 3);
    assert_eq!(run(&["nobody", "-o", "value"]).out, "");
    // `--watch` reports instances as they come and go.
    let running = bench.run(&["discover", "webapp", "--watch", "-o", "ndjson"]);
    running.says(r#"{"type":"here","name":"webapp","instance":"1","address":"10.0.0.1:80","#).await;
    bench.put("services/webapp/1", "10.0.0.2:80").await;
    running.says(r#"{"type":"changed","name":"webapp","instance":"1","address":"10.0.0.2:80","#).await;
    bench.client.answer("DELETE", "/v1/kv/services/webapp/1", "").await;
    running.says(r#"{"type":"gone","name":"webapp","instance":"1","#).await;
    running.signal(Signal::INT);
    assert_eq!(running.ended().await, 130);
}

/// The nginx and HAProxy templates in `docs/services.md` render to the expected configuration.
#[tokio::test(flavor = "multi_thread")]
async fn the_documented_templates_are_filled() {
    let bench = Bench::start().await;
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/services.md")).unwrap();
    let templates: Vec<&str> = page.split("```jinja\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect();
    let filled = |template: &str| {
        let file = bench.file("template");
        std::fs::write(&file, template).unwrap();
        tenure(bench.node.address(), &["discover", "web", "--template", file.to_str().unwrap()]).exits(0).out
    };
    assert_eq!(templates.len(), 2);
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
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_follows_and_keeps_what_it_has_through_errors_and_outages() {
    let data = Data::fresh();
    let mut bench = Bench::start().await;
    // Use a port that stays the same after a restart.
    let port = crate::support::ports::free_port();
    let listen = ["--listen-client".to_owned(), format!("127.0.0.1:{port}")];
    let serve = async || Node::start_with(&data, &listen.each_ref().map(String::as_str)).await;
    bench.node = serve().await;
    bench.client = Client::of(&bench.node.url());
    let (template, file, told) = (bench.file("template"), bench.file("file"), bench.file("told"));
    let text = "{% for i in services.web %}\n{{ i.host }} {{ i.meta.note | quote }}\n{% endfor %}\n";
    std::fs::write(&template, text).unwrap();
    std::fs::write(&file, "former").unwrap();
    std::fs::set_permissions(&file, PermissionsExt::from_mode(0o640)).unwrap();
    bench.put("services/web/1", r#"{"address":"a:1","meta":{"note":"say \"hi\"; }\n{{ 1 }} \\ ü"}}"#).await;
    // The reload command fails on its first run.
    let script = format!("echo told >>{0}; test $(wc -l <{0}) != 1", told.display());
    let paths = [&template, &file].map(|path| path.to_str().unwrap());
    let arguments = ["discover", "web", "--template", paths[0], "--to", paths[1], "--debounce", "50ms"];
    let running = bench.run(&[&arguments[..], &["--", "sh", "-c", &script]].concat());
    let has = async |text: &str| {
        eventually(text, SOON, async || std::fs::read_to_string(&file).is_ok_and(|there| there == text)).await;
    };
    let first = "a \"say \\\"hi\\\"; }\\n{{ 1 }} \\\\ ü\"\n";
    has(first).await;
    let is_told = async |times| {
        let count = || std::fs::read_to_string(&told).unwrap_or_default().lines().count();
        eventually("the program is told", SOON, async || count() == times).await;
    };
    is_told(2).await;
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
    // The next two changes come with errors in the template, so the file must stay untouched.
    let inode = std::fs::metadata(&file).unwrap().ino();
    std::fs::write(&template, format!("{text}{{{{ services.wbe }}}}\n")).unwrap();
    bench.put("services/web/2", r#"{"address":"b:1","meta":{"note":"2"}}"#).await;
    running.says("template:4: ").await;
    std::fs::write(&template, text.replace("| quote", "")).unwrap();
    bench.put("services/web/2", r#"{"address":"b:2","meta":{"note":"2"}}"#).await;
    running.says("template:2: ").await;
    running.says("is no plain word: write `| quote` behind it").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), first);
    assert_eq!(std::fs::metadata(&file).unwrap().ino(), inode);
    std::fs::write(&template, text).unwrap();
    bench.put("services/web/2", r#"{"address":"b:1","meta":{"note":"2"}}"#).await;
    let both = format!("{first}b \"2\"\n");
    has(&both).await;
    is_told(3).await;
    // An outage must not be treated as an empty list.
    bench.node.kill();
    running.says("no member answers, what is known stays").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), both);
    bench.node = serve().await;
    running.says("the members answer again").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), both);
    bench.client.answer("DELETE", "/v1/kv/services/web/2", "").await;
    has(first).await;
    is_told(4).await;
    running.signal(Signal::TERM);
    assert_eq!(running.ended().await, 143);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_is_signalled_and_too_few_instances_change_nothing() {
    let bench = Bench::start().await;
    let (template, file, number, told) = (bench.file("t"), bench.file("file"), bench.file("pid"), bench.file("told"));
    std::fs::write(&template, "{{ services.web | map(attribute='port') | join(' ') }}").unwrap();
    bench.put("services/web/1", "h:1").await;
    let paths = [&template, &file, &number].map(|path| path.to_str().unwrap());
    let arguments = ["discover", "web", "--template", paths[0], "--to", paths[1], "--debounce", "50ms", "--at-least"];
    let running = bench.run(&[&arguments[..], &["1", "--signal", "HUP", "--pid-file", paths[2]]].concat());
    // The process to signal does not exist yet.
    running.says("trying again").await;
    let script = format!(
        "trap 'echo told >>{0}' HUP; echo $$ >{1}.new; mv {1}.new {1}; while :; do sleep 0.02; done",
        told.display(),
        number.display()
    );
    let mut proxy = Command::new("sh").args(["-c", &script]).spawn().unwrap();
    eventually("it is told", SOON, async || told.exists()).await;
    bench.client.answer("DELETE", "/v1/kv/services/web/1", "").await;
    running.says("web has 0 of at least 1 instances").await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "1");
    proxy.kill().unwrap();
    proxy.wait().unwrap();
    let once = ["discover", "web", "--template", paths[0], "--to", paths[1], "--once"];
    tenure(bench.node.address(), &once).exits(0);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "");
    tenure(bench.node.address(), &["discover", "--template", paths[0]]).exits(2);
    tenure(bench.node.address(), &["discover", "web", "--to", paths[1]]).exits(2);
}
