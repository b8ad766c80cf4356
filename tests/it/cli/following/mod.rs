//! Commands that follow or download, when the store is replaced or restored, or a member hangs or has no leader.

mod bad_days;

use super::Shell;
use super::watch::start_proxy;
use crate::support::{Node, eventually};
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::process::binary;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

const TIMEOUT: Duration = Duration::from_secs(30);

struct Running {
    child: Child,
    /// The working directory. Its file `output` has standard output and standard error.
    dir: TempDir,
}

impl Running {
    fn start(endpoints: &str, arguments: &str) -> Self {
        let dir = TempDir::new().unwrap();
        let output = std::fs::File::create(dir.path().join("output")).unwrap();
        let file = || output.try_clone().unwrap();
        let mut command = Command::new(binary());
        command.env_clear().current_dir(&dir).env("TENURE_ENDPOINTS", endpoints).args(arguments.split(' '));
        command.env("XDG_STATE_HOME", dir.path());
        let child = command.stdout(file()).stderr(file()).kill_on_drop(true).spawn().unwrap();
        Self { child, dir }
    }

    fn read_output(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("output")).unwrap()
    }

    async fn wait_for(&self, text: &str) {
        eventually(text, TIMEOUT, async || self.read_output().contains(text)).await;
    }

    async fn wait_for_exit(&mut self) -> Option<i32> {
        tokio::time::timeout(TIMEOUT, self.child.wait()).await.unwrap().unwrap().code()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_report_an_outage_and_notice_another_store() {
    let (mut old, new) = tokio::join!(Node::start(), Node::start());
    let shell = Shell::new(&old.url());
    shell.run_script("$TENURE put k old").assert_success();
    // The new store has a higher revision, so only its name shows that it is a different store.
    Shell::new(&new.url()).run_script("$TENURE put k new && $TENURE put other 1").assert_success();
    let (url, target) = start_proxy(&old).await;
    let resume = format!("watch k --after 1 --checkpoint {} -- echo handled", shell.file_path("seen").display());
    let [mut plain, listing, observer] =
        [&resume, "watch k --initial", "elect e --observe"].map(|line| Running::start(&url, line));
    plain.wait_for("handled").await;
    listing.wait_for("k old").await;
    observer.wait_for("vacant").await;
    old.kill();
    listing.wait_for("not current").await;
    observer.wait_for("not current").await;
    *target.lock().unwrap() = new.address().to_owned();
    listing.wait_for("k new").await;
    listing.wait_for("current again").await;
    observer.wait_for("current again").await;
    assert_eq!(plain.wait_for_exit().await, Some(9));
    let mut again = Running::start(&url, &resume);
    assert_eq!(again.wait_for_exit().await, Some(9));
    again.wait_for("seen: add --initial").await;

    // Release 0.5.0 saved only a revision.
    shell.run_script("rm seen.store; echo 99 >seen").assert_success();
    assert_eq!(Running::start(&url, &resume).wait_for_exit().await, Some(9));
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_keep_their_state_while_a_new_store_is_empty() {
    let (mut old, new) = tokio::join!(Node::start(), Node::start());
    let (shell, new_shell) = (Shell::new(&old.url()), Shell::new(&new.url()));
    let setup = r#"
        $TENURE put shop/host db1 && $TENURE put services/web/1 h:81 && $TENURE put services/api/1 '{"address": "h:91", "meta": {"v": 3.10}}'
        echo 'echo "started with $HOST"; exec sleep 1000' >app
        echo '{{ key("shop/host", "localhost") }}' >host.j2
        echo '{% for i in services.web + services.api %}{{ i.port }}{{ i.meta.v | default("") }};{% endfor %}.' >ports.j2"#;
    shell.run_script(setup).assert_success();
    let (url, target) = start_proxy(&old).await;
    let here = shell.file_path("app").with_file_name("").display().to_string();
    let [run, directory, defaults, ports, listing, dns] = [
        "run --prefix shop/ --restart -- /bin/sh ./app",
        "render --prefix shop/ --to ./files",
        "render ./host.j2 --to ./host",
        "discover web api --template ./ports.j2 --to ./ports",
        "discover web --watch",
        "dns --listen 127.0.0.1:0 --cache ./dns",
    ]
    .map(|line| Running::start(&url, &line.replace("./", &format!("{here}/"))));
    let read = |name: &str| std::fs::read_to_string(shell.file_path(name)).unwrap_or_default().trim().to_owned();
    let wait_for_files = async |expected: [&str; 3]| {
        eventually(expected[2], TIMEOUT, async || ["files/host", "host", "ports"].map(read) == expected).await;
    };
    run.wait_for("started with db1").await;
    listing.wait_for("h:81").await;
    wait_for_files(["db1", "db1", "81;913.10;."]).await;
    eventually("the cache is saved", TIMEOUT, async || read("dns").contains("h:81")).await;

    *target.lock().unwrap() = new.address().to_owned();
    old.kill();
    let restarted_dns = Running::start(&url, &format!("dns --listen 127.0.0.1:0 --cache {here}/dns"));
    for follower in [&run, &directory, &defaults, &ports, &listing, &dns, &restarted_dns] {
        follower.wait_for("--allow-empty").await;
    }
    wait_for_files(["db1", "db1", "81;913.10;."]).await;
    assert!(read("dns").contains("h:81"));

    // The first service to come back does not drop the other.
    new_shell.run_script("$TENURE put shop/host db2 && $TENURE put services/web/2 h:82").assert_success();
    wait_for_files(["db2", "db2", "82;913.10;."]).await;
    run.wait_for("started with db2").await;
    assert_eq!(run.read_output().matches("started with").count(), 2);
    new_shell.run_script("$TENURE put services/api/1 h:91 && $TENURE del --prefix services/").assert_success();
    new_shell.run_script("$TENURE del shop/host").assert_success();
    wait_for_files(["db2", "localhost", "."]).await;
    listing.wait_for("gone    web/1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_drop_instances_that_left_the_same_store_without_a_trace() {
    let node = Node::start().await;
    let shell = Shell::new(&node.url());
    let setup = r"
        $TENURE snapshot save empty && $TENURE put services/web/1 h:81
        echo '{% for i in services.web %}{{ i.port }};{% endfor %}.' >ports.j2";
    shell.run_script(setup).assert_success();
    let here = shell.file_path("ports").with_file_name("").display().to_string();
    let start = |line: &str| Running::start(&node.url(), &line.replace("./", &format!("{here}/")));
    let wait_for_file = async |name: &str, is_right: fn(&str) -> bool| {
        let read = || std::fs::read_to_string(shell.file_path(name)).unwrap_or_default();
        eventually(name, TIMEOUT, async || is_right(read().trim())).await;
    };
    let [_ports, listing, allowing, mut cached] = [
        "discover web --template ./ports.j2 --to ./ports",
        "discover web --watch",
        "dns --listen 127.0.0.1:0 --allow-empty --cache ./allowing",
        "dns --listen 127.0.0.1:0 --cache ./dns",
    ]
    .map(start);
    listing.wait_for("h:81").await;
    wait_for_file("ports", |text| text == "81;.").await;
    wait_for_file("allowing", |text| text.contains("h:81")).await;
    wait_for_file("dns", |text| text.contains("h:81")).await;
    cached.child.kill().await.unwrap();

    // Like a compaction, a restore leaves no delete in the history.
    shell.run_script("$TENURE snapshot restore empty --confirm tenure").assert_success();
    let _restarted = start("dns --listen 127.0.0.1:0 --cache ./dns");
    listing.wait_for("gone    web/1").await;
    allowing.wait_for("for 5 minutes").await;
    wait_for_file("ports", |text| text == ".").await;
    wait_for_file("dns", |text| text.contains(r#""instances":{}"#)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_with_a_password_survives_a_restore() {
    let node = Node::start().await;
    let shell = Shell::new(&node.url());
    let run_as_root = |line: &str| {
        shell.run_script(&format!("$TENURE --user root:s3cret {line}")).assert_success();
    };
    for line in ["auth enable", "put k good", "snapshot save saved", "put k bad"] {
        run_as_root(line);
    }
    let watch = Running::start(&node.url(), "--user root:s3cret watch k --initial");
    watch.wait_for("k bad").await;
    run_as_root("snapshot restore saved --confirm tenure");
    watch.wait_for("k good").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_pass_a_hung_member() {
    let (node, hung) = (Node::start().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let endpoints = format!("{},{}", hung.local_addr().unwrap(), node.address());
    let start = |line| Running::start(&endpoints, &format!("--timeout 10s {line}"));
    let observer = start("elect e --observe");
    for mut command in ["discover web", "export", "snapshot save saved"].map(start) {
        assert_eq!(command.wait_for_exit().await, Some(0));
    }
    observer.wait_for("vacant").await;
}

/// Starts a load balancer that gives its first connection to `intercept`, and then each to the member.
async fn start_balancer<F>(member: &Node, intercept: fn(TcpStream) -> F) -> String
where
    F: Future<Output = TcpStream> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, member) = (listener.local_addr().unwrap().to_string(), member.address().to_owned());
    tokio::spawn(async move {
        let mut intercept = Some(intercept);
        while let Ok((mut inside, _)) = listener.accept().await {
            let (intercept, member) = (intercept.take(), member.clone());
            tokio::spawn(async move {
                if let Some(intercept) = intercept {
                    inside = intercept(inside).await;
                }
                let mut outside = TcpStream::connect(member).await?;
                tokio::io::copy_bidirectional(&mut inside, &mut outside).await
            });
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_may_take_longer_than_the_timeout_while_the_member_lives() {
    let node = Node::start().await;
    let delay = |connection| async {
        tokio::time::sleep(Duration::from_millis(3500)).await;
        connection
    };
    let mut save = Running::start(&start_balancer(&node, delay).await, "--timeout 2s snapshot save saved");
    assert_eq!(save.wait_for_exit().await, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_that_answered_no_leader_is_not_used_again() {
    let node = Node::start().await;
    let refuse = |mut connection: TcpStream| async move {
        let body = r#"{"code":"no-leader","applied":"no","retryable":true}"#;
        let response = format!("HTTP/1.1 503 x\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        while let Ok(1..) = connection.read(&mut [0; 4096]).await {
            connection.write_all(response.as_bytes()).await.ok();
        }
        connection
    };
    Running::start(&start_balancer(&node, refuse).await, "discover web --watch -o json").wait_for("\"items\"").await;
}
