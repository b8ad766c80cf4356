//! One table: each bad day against each command that follows the store.
//!
//! The setting `shop/host` and the instance `services/web/1` always get the same address, 10.0.0.N. So whatever a
//! command delivers, it shows a number N, or nothing.

use super::{Running, Shell};

use crate::support::{Node, eventually};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Settings,
    Events,
    /// These end when they lose their rights.
    Discovery,
    Dns,
}

/// Each command, and the file that shows what it delivers. `output` is its standard output.
const COMMANDS: [(Kind, &str, &str); 9] = [
    (Kind::Settings, "run --prefix shop/ --restart -- /bin/sh ./app", "seen"),
    (Kind::Settings, "run --prefix shop/ --restart --rolling r --settle 100ms -- /bin/sh ./app", "seen"),
    (Kind::Settings, "render ./host.j2 --to seen", "seen"),
    (Kind::Settings, "render ./host.j2 --to seen --rolling f --settle 100ms", "seen"),
    (Kind::Settings, "render --prefix shop/ --to files", "files/host"),
    (Kind::Events, "watch --prefix shop/ --initial -- /bin/sh ./handler", "seen"),
    (Kind::Discovery, "discover web --watch -o json", "output"),
    (Kind::Discovery, "discover web --template ./web.j2 --to seen", "seen"),
    (Kind::Dns, "dns --listen 127.0.0.1:0 --cache seen", "seen"),
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Outcome {
    Delivers(u8),
    DeliversNothing,
    /// It keeps delivering this, and says that it is not current.
    Keeps(u8),
    IsDenied,
}

struct Reader {
    kind: Kind,
    line: &'static str,
    file: &'static str,
    process: Running,
}

impl Reader {
    fn read_delivered(&self) -> Option<u8> {
        let text = std::fs::read_to_string(self.process.dir.path().join(self.file)).unwrap_or_default();
        let last = text.lines().rfind(|line| self.file != "output" || line.starts_with('{'))?;
        last.split_once("10.0.0.")?.1[..1].parse().ok()
    }
}

struct Fleet {
    shell: Shell,
    /// The address to which the proxy in front of the commands forwards. A change closes their connections.
    route: watch::Sender<String>,
    readers: Vec<Reader>,
    node: Node,
}

async fn start_switch(route: watch::Receiver<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut inside, _)) = listener.accept().await {
            let mut route = route.clone();
            let member = route.borrow_and_update().clone();
            tokio::spawn(async move {
                let Ok(mut outside) = TcpStream::connect(member).await else { return };
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut inside, &mut outside) => {}
                    _ = route.changed() => {}
                }
            });
        }
    });
    address
}

impl Fleet {
    /// With `has_logins`, the commands log in as a user with the role `app`.
    async fn start(has_logins: bool) -> Self {
        let node = Node::start().await;
        let (shell, route) = (Shell::new(&node.url()), watch::Sender::new(node.address().to_owned()));
        let files = r#"
            echo 'echo "$HOST" >seen; exec sleep 1000' >app
            echo 'echo "$TENURE_VALUE" >seen' >handler
            echo '{{ config("shop/", {}).host | default("none") }}' >host.j2
            echo '{% for i in services.web %}{{ i.host }}{% endfor %}.' >web.j2"#;
        shell.run_script(files).assert_success();
        let mut fleet = Self { shell, route, readers: Vec::new(), node };
        fleet.write(1);
        if has_logins {
            fleet.run("--user root:s3cret auth enable");
            fleet.run("--user root:s3cret role add app --read shop/ --read services/web/");
            for name in ["r", "f"] {
                let rights = format!("--read services/rolling.{name}/ --write services/rolling.{name}/");
                fleet.run(&format!("--user root:s3cret role grant app {rights} --take-semaphore rolling.{name}"));
            }
            fleet.run("--user root:s3cret user add app:password --role app");
        }
        let (endpoint, here) =
            (start_switch(fleet.route.subscribe()).await, fleet.shell.file_path("").display().to_string());
        let login = if has_logins { "--user app:password " } else { "" };
        let start = |(kind, line, file): (Kind, &'static str, _)| {
            let process = Running::start(&endpoint, &format!("{login}{}", line.replace("./", &here)));
            Reader { kind, line, file, process }
        };
        fleet.readers = COMMANDS.map(start).into();
        fleet.expect(|_| Outcome::Delivers(1)).await;
        fleet
    }

    fn run(&self, line: &str) {
        self.shell.run_script(&format!("$TENURE {line}")).assert_success();
    }

    fn write(&self, number: u8) {
        write_to(&self.shell, "", number);
    }

    fn connect(&self, member: &str) {
        self.route.send_replace(member.to_owned());
    }

    async fn expect(&mut self, find_outcome: impl Fn(Kind) -> Outcome) {
        for reader in &mut self.readers {
            let outcome = find_outcome(reader.kind);
            let delivered = match outcome {
                Outcome::Delivers(number) | Outcome::Keeps(number) => Some(number),
                Outcome::DeliversNothing => None,
                Outcome::IsDenied => {
                    assert_eq!(reader.process.wait_for_exit().await, Some(6), "{}", reader.line);
                    continue;
                }
            };
            let has_outcome = async || {
                let has_warned = || reader.process.read_output().contains("not current");
                (!matches!(outcome, Outcome::Keeps(_)) || has_warned()) && reader.read_delivered() == delivered
            };
            eventually(&format!("{}: {outcome:?}", reader.line), TIMEOUT, has_outcome).await;
        }
        self.readers.retain(|reader| find_outcome(reader.kind) != Outcome::IsDenied);
    }
}

fn write_to(shell: &Shell, login: &str, number: u8) {
    let put = format!("$TENURE {login} put");
    shell
        .run_script(&format!("{put} shop/host 10.0.0.{number} && {put} services/web/1 10.0.0.{number}:80"))
        .assert_success();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn outage_and_compaction_meanwhile() {
    let mut fleet = Fleet::start(false).await;
    fleet.connect("");
    fleet.expect(|_| Outcome::Keeps(1)).await;
    fleet.write(2);
    fleet.connect(fleet.node.address());
    fleet.expect(|_| Outcome::Delivers(2)).await;

    fleet.connect("");
    fleet.write(3);
    fleet.run(&format!("compact {}", fleet.shell.put("other", "1")));
    fleet.connect(fleet.node.address());
    fleet.expect(|_| Outcome::Delivers(3)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restore() {
    let mut fleet = Fleet::start(false).await;
    fleet.run("snapshot save saved");
    fleet.write(2);
    fleet.expect(|_| Outcome::Delivers(2)).await;
    fleet.run("snapshot restore saved --confirm tenure --keep-leases");
    fleet.expect(|_| Outcome::Delivers(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_last_key() {
    let mut fleet = Fleet::start(false).await;
    fleet.run("del shop/host && $TENURE del services/web/1");
    fleet.expect(|kind| if kind == Kind::Settings { Outcome::Keeps(1) } else { Outcome::DeliversNothing }).await;
    fleet.write(2);
    fleet.expect(|_| Outcome::Delivers(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn new_store() {
    let (mut fleet, new) = tokio::join!(Fleet::start(false), Node::start());
    fleet.connect(new.address());
    for reader in &fleet.readers {
        reader.process.wait_for("was replaced").await;
    }
    fleet.expect(|kind| if kind == Kind::Events { Outcome::DeliversNothing } else { Outcome::Keeps(1) }).await;
    write_to(&Shell::new(&new.url()), "", 2);
    fleet.expect(|_| Outcome::Delivers(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lost_rights() {
    let (mut fleet, root) = (Fleet::start(true).await, "--user root:s3cret");
    fleet.run(&format!("{root} role revoke app --read shop/ --read services/web/"));
    write_to(&fleet.shell, root, 2);
    let find_outcome = |kind| match kind {
        Kind::Settings => Outcome::Keeps(1),
        Kind::Events | Kind::Discovery => Outcome::IsDenied,
        Kind::Dns => Outcome::DeliversNothing,
    };
    fleet.expect(find_outcome).await;
    fleet.run(&format!("{root} role grant app --read shop/ --read services/web/"));
    fleet.expect(|_| Outcome::Delivers(2)).await;
}
