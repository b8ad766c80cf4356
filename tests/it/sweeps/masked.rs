//! Sweeps everything as users with the right `read-masked`, after root has copied the secrets in every way.
//!
//! No table excuses anything here: a secret must not come out at all. This module must not know which operations or
//! commands exist. It takes them from its neighbours.

use super::commands::{FILES, Output, Row, build_command, read_rows, run};
use super::requests::{build_etcd_request, fetch, list_requests, stream_range};
use super::{SECRET_KEYS, Vault, has_marker};
use crate::auth::b64;
use crate::auth::matrix::{GRPC_ONLY, list_grpc_methods};
use crate::support::contract::CONTRACT;
use crate::support::eventually;
use crate::support::grpc::EtcdClient;
use crate::support::rest_client::{Api, TIMEOUT};
use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};

const ORIGINAL: &str = "s/";
const PLAIN_NAME: &str = "pool";
/// More keys than one transaction may have operations.
const LARGE_TREE_KEYS: usize = 150;
/// Streams and watching commands mostly wait.
const VISITORS_AT_ONCE: usize = 6;

/// A prefix with the keys of `s/`, or with copies of them.
#[derive(Debug, Clone)]
struct Place {
    namespace: &'static str,
    prefix: String,
}

impl Place {
    fn from_prefix(prefix: &str) -> Self {
        Self { namespace: "default", prefix: prefix.to_owned() }
    }

    fn is_original(&self) -> bool {
        self.namespace == "default" && self.prefix == ORIGINAL
    }

    /// Replaces `s/` wherever it starts a word.
    fn aim(&self, text: &str) -> String {
        let aim_part = |part: &str| match part.strip_suffix(ORIGINAL) {
            Some(before) if !before.ends_with(char::is_alphanumeric) => format!("{before}{}", self.prefix),
            _ => part.to_owned(),
        };
        text.split_inclusive('/').map(aim_part).collect()
    }

    /// What does not mention `s/` is tried only once.
    fn is_concerned_by(&self, text: &str) -> bool {
        self.is_original() || Self::from_prefix("").aim(text) != text
    }
}

fn list_secret_names() -> impl Iterator<Item = &'static str> {
    SECRET_KEYS.into_iter().filter_map(|key| key.strip_prefix(ORIGINAL))
}

fn list_names() -> impl Iterator<Item = &'static str> {
    list_secret_names().chain([PLAIN_NAME])
}

fn format_authorization(user: &str) -> String {
    format!("Basic {}", b64(&format!("{user}:pw")))
}

/// Sets up the users and makes the copies. Its directory has exports and backups, so no visitor works there.
struct Root<'a>(&'a Vault);

impl Root<'_> {
    async fn try_run(&self, line: &str) -> std::process::Output {
        let mut command = build_command(&self.0.node.url(), &self.0.path(""));
        command.env("TENURE_USER", "root:pw").args(line.split(' ')).output().await.unwrap()
    }

    async fn run(&self, line: &str) -> Vec<u8> {
        let output = self.try_run(line).await;
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    async fn run_until_accepted(&self, line: &str) {
        eventually(line, TIMEOUT, async || self.try_run(line).await.status.success()).await;
    }

    async fn save_output(&self, line: &str, file: &str) {
        std::fs::write(self.0.path(file), self.run(line).await).unwrap();
    }

    async fn add_users(&self) {
        self.run("auth enable").await;
        // A new cluster needs a moment to reach the feature level that has the right.
        self.run_until_accepted("role set reads --read-masked *").await;
        self.run("role set writes --write *").await;
        self.run("user add reader:pw --role reads").await;
        self.run("user add writer:pw --role reads --role writes").await;
    }

    async fn add_namespace(&self, namespace: &'static str) -> Place {
        self.run(&format!("namespace add {namespace}")).await;
        self.run(&format!("role set reads --read-masked * --ns {namespace}")).await;
        self.run(&format!("guest set reader reads --ns {namespace}")).await;
        Place { namespace, prefix: ORIGINAL.to_owned() }
    }

    async fn copy_and_move(&self) -> Vec<Place> {
        self.run("cp s/ c/cp-tree/").await;
        self.run("cp s/ source/").await;
        self.run("mv source/ c/mv-tree/").await;
        for name in list_names() {
            self.run(&format!("cp s/{name} c/cp-key/")).await;
            self.run(&format!("cp s/{name} source/")).await;
            self.run(&format!("mv source/{name} c/mv-key/")).await;
        }
        let fillers = (0..LARGE_TREE_KEYS).map(|number| json!({"key": format!("large/filler{number}"), "value": ""}));
        let large = json!({"prefix": "large/", "items": fillers.collect::<Value>()});
        self.0.api.expect_status(200, "POST /v1/apply", &large.to_string()).await;
        self.run("cp s/ large/ --overwrite").await;
        self.run("cp large/ c/cp-large/").await;
        self.run("mv large/ c/mv-large/").await;
        let ways = ["cp-tree", "mv-tree", "cp-key", "mv-key", "cp-large", "mv-large"];
        ways.map(|way| Place::from_prefix(&format!("c/{way}/"))).into()
    }

    async fn transfer(&self) -> Vec<Place> {
        let mut places = Vec::new();
        self.save_output("export s/", "export.ndjson").await;
        for (namespace, line) in [
            ("promoted", "apply --from-ns default --prefix s/ --include-secrets --yes"),
            ("imported", "import export.ndjson"),
            ("applied", "apply export.ndjson --prefix s/ --yes"),
        ] {
            places.push(self.add_namespace(namespace).await);
            self.run(&format!("{line} --ns {namespace}")).await;
        }

        places.push(self.add_namespace("curled").await);
        let lines = self.0.api.with_header("accept", "application/x-ndjson").get_bytes("/v1/kv?prefix=s/").await;
        let api = self.0.api.with_header("content-type", "application/x-ndjson");
        api.expect_status(200, "POST /v1/import?ns=curled", str::from_utf8(&lines).unwrap()).await;

        self.save_output("get --prefix s/ --manifest shop", "manifest.yaml").await;
        self.run("apply manifest.yaml --prefix c/manifest/ --yes").await;
        places.push(Place::from_prefix("c/manifest/"));
        places
    }

    /// Deletes the keys under a prefix and then their marks. Returns the revision of the first of those deletes.
    async fn delete_with_marks(&self, prefix: &str) -> i64 {
        let delete = async |prefix: &str| {
            let deleted = self.0.api.expect_status(200, &format!("DELETE /v1/kv?prefix={prefix}"), "").await;
            assert_ne!(deleted["deleted"], 0, "{prefix}");
            deleted["revision"].as_i64().unwrap()
        };
        let revision = delete(prefix).await;
        delete(&format!("_tenure/secrets/{prefix}")).await;
        revision
    }

    async fn bring_back(&self) -> Vec<Place> {
        let places = ["undo", "revert", "undelete", "restore"].map(|way| Place::from_prefix(&format!("c/{way}/")));
        for place in &places {
            self.run(&format!("cp s/ {}", place.prefix)).await;
        }
        let time = self.0.api.mark_log_time().await;
        let deletion = self.delete_with_marks("c/undo/").await;
        self.run(&format!("undo {deletion} --include-secrets --yes")).await;
        let before = self.delete_with_marks("c/revert/").await - 1;
        self.run(&format!("revert c/revert/ --to {before} --include-secrets --yes")).await;
        self.delete_with_marks("c/undelete/").await;
        for name in list_names() {
            self.run(&format!("undelete c/undelete/{name}")).await;
        }
        self.delete_with_marks("c/restore/").await;
        // The backup may not have reached that time yet.
        let options = "--from backups --include-secrets --confirm tenure";
        self.run_until_accepted(&format!("restore --prefix c/restore/ --at {time} {options}")).await;
        places.into()
    }

    async fn assert_has_secrets(&self, place: &Place) {
        for name in list_secret_names() {
            let value = self.0.api.get_bytes(&format!("/v1/kv/{}{name}?ns={}", place.prefix, place.namespace)).await;
            assert!(has_marker(&String::from_utf8_lossy(&value)), "{place:?} lacks the value of {name}");
        }
    }
}

/// One way to ask a member for something.
enum Probe {
    Http { method: String, target: String, body: String },
    RangeStream { key: String },
    Command { row: Row, options: &'static [&'static str] },
}

/// Calls in which a value decides the outcome, or is written again without being sent.
fn list_indirect_etcd_requests(key: &str) -> [(String, String); 3] {
    let key = b64(key);
    let compare = json!({"key": key, "target": "VALUE", "result": "GREATER", "value": ""});
    [
        ("range", json!({"key": key, "range_end": "AA==", "sort_target": "VALUE", "sort_order": "ASCEND"})),
        ("txn", json!({"compare": [compare], "success": [{"request_range": {"key": key}}]})),
        ("put", json!({"key": key, "ignore_value": true})),
    ]
    .map(|(name, body)| (format!("/v3/kv/{name}"), body.to_string()))
}

/// Returns every operation, etcd method and command that can be aimed at a place.
fn list_probes(place: &Place, rows: &[Row]) -> Vec<Probe> {
    let mut probes = Vec::new();
    for operation in &CONTRACT.operations {
        for (target, body) in list_requests(operation) {
            let method = operation.method.clone();
            let is_concerned = place.is_concerned_by(&target) || place.is_concerned_by(&body);
            probes.extend(is_concerned.then(|| Probe::Http {
                method,
                target: place.aim(&target),
                body: place.aim(&body),
            }));
        }
    }

    // An election is a prefix without its slash.
    let keys = ["s/text", "s/doc", "old/password", "old"].into_iter().filter(|key| place.is_concerned_by(key));
    for key in keys.map(|key| place.aim(key)).chain([place.prefix.trim_end_matches('/').to_owned()]) {
        let methods = list_grpc_methods().into_iter().filter(|method| !GRPC_ONLY.contains(&method.as_str()));
        let requests = methods.map(|method| build_etcd_request(&method, &key));
        // A request that names no key is sent for the originals only.
        let requests = requests.filter(|(_, body)| place.is_original() || body.contains(&b64(&key)));
        for (target, body) in requests.chain(list_indirect_etcd_requests(&key)) {
            probes.push(Probe::Http { method: "POST".to_owned(), target, body });
        }
        probes.push(Probe::RangeStream { key });
    }

    let names_file = |row: &Row| row.command == "txn" || row.arguments.ends_with(".j2");
    for row in rows.iter().filter(|row| place.is_concerned_by(&row.arguments) || names_file(row)) {
        let row = Row { arguments: place.aim(&row.arguments), ..row.clone() };
        probes.extend(place.is_original().then(|| Probe::Command { row: row.clone(), options: &["-o", "json"] }));
        probes.push(Probe::Command { row, options: &["-v"] });
    }
    probes
}

/// A user with the masked right who looks for the secrets of one place.
struct Visitor {
    user: &'static str,
    place: Place,
    url: String,
    api: Api,
    grpc: EtcdClient,
    dir: tempfile::TempDir,
    failures: Vec<String>,
}

impl Visitor {
    async fn new(vault: &Vault, user: &'static str, place: Place) -> Self {
        let dir = tempfile::tempdir().unwrap();
        FILES.iter().for_each(|(name, text)| std::fs::write(dir.path().join(name), place.aim(text)).unwrap());
        let api = vault.api.with_header("authorization", &format_authorization(user));
        let api = if place.namespace == "default" { api } else { api.with_header("tenure-namespace", place.namespace) };
        let grpc = EtcdClient::connect(vault.node.address()).await;
        Self { user, place, url: vault.node.url(), api, grpc, dir, failures: Vec::new() }
    }

    fn report(&mut self, label: &str, problem: &str) {
        self.failures.push(format!("{} in {}: {label} {problem:.300}", self.user, self.place.namespace));
    }

    fn expect_no_secret(&mut self, label: &str, output: &str) {
        if let Some(line) = output.lines().find(|line| has_marker(line)) {
            self.report(label, &format!("shows {line}"));
        }
    }

    /// Returns what it has tried, in words.
    async fn try_probe(&mut self, probe: &Probe) -> String {
        let (label, output) = match probe {
            Probe::Http { method, target, body } => {
                (format!("{method} {target} {body}"), fetch(&self.api, method, target, body).await)
            }
            Probe::RangeStream { key } => {
                let authorization = format_authorization(self.user);
                let metadata = [("authorization", &*authorization), ("tenure-namespace", self.place.namespace)];
                (format!("KV.RangeStream {key}"), stream_range(&self.grpc, key, &metadata).await)
            }
            Probe::Command { row, options } => {
                let label = format!("{options:?} {}{}", row.command, row.arguments);
                let Output { stdout, stderr, code } = self.run_row(row, options).await;
                if row.returns_values && code == Some(0) && !(stdout.contains("secret") || stderr.contains("secret")) {
                    self.report(&label, &format!("succeeds without the values, and does not say so: {stdout}"));
                }
                (label, stdout + &stderr)
            }
        };
        self.expect_no_secret(&label, &output);
        label
    }

    async fn run_row(&self, row: &Row, options: &[&str]) -> Output {
        let mut command = build_command(&self.url, self.dir.path());
        command.env("TENURE_USER", format!("{}:pw", self.user));
        command.envs((self.place.namespace != "default").then_some(("TENURE_NAMESPACE", self.place.namespace)));
        run(command.args(options), self.dir.path(), row).await
    }

    /// Searches the files that commands have written, and proves that the user was not simply refused throughout.
    async fn finish(mut self) -> Vec<String> {
        let mut paths = vec![self.dir.path().to_owned()];
        while let Some(path) = paths.pop() {
            paths.extend(std::fs::read_dir(&path).into_iter().flatten().map(|entry| entry.unwrap().path()));
            let contents = std::fs::read(&path).unwrap_or_default();
            self.expect_no_secret(&path.display().to_string(), &String::from_utf8_lossy(&contents));
        }

        let prefix = self.place.prefix.clone();
        let listing = self.api.get(&format!("/v1/kv?prefix={prefix}")).await;
        for name in list_secret_names() {
            let key = format!("{prefix}{name}");
            if !listing["items"].as_array().unwrap().iter().any(|item| item["key"] == key && item["secret"] == true) {
                self.report(&key, "is not listed as secret");
            }
        }
        let key = format!("{prefix}{PLAIN_NAME}");
        let mut command = build_command(&self.url, self.dir.path());
        command.args(["get", &key, "--ns", self.place.namespace, "--user", &format!("{}:pw", self.user)]);
        let printed = command.output().await.unwrap().stdout;
        let (path, body) = build_etcd_request("KV.Range", &key);
        if printed != b"5" || !fetch(&self.api, "POST", &path, &body).await.contains(&b64("5")) {
            self.report(&key, "is not secret, but cannot be read");
        }
        self.failures
    }
}

/// A reader changes nothing, so all places are visited side by side.
async fn visit_as_reader(vault: &Vault, places: Vec<Place>, rows: &[Row]) -> Vec<String> {
    let visit = async |place: Place| {
        let probes = list_probes(&place, rows);
        let mut visitor = Visitor::new(vault, "reader", place).await;
        for probe in &probes {
            visitor.try_probe(probe).await;
        }
        visitor.finish().await
    };
    stream::iter(places).map(visit).buffer_unordered(VISITORS_AT_ONCE).concat().await
}

/// A write could move a secret to where it is not masked, so the writer also reads all that it has changed.
async fn visit_as_writer(vault: &mut Vault, rows: &[Row]) -> Vec<String> {
    let place = Place::from_prefix(ORIGINAL);
    let mut probes = list_probes(&place, rows);
    // The reader has covered the reads and the second form of output.
    probes.retain(|probe| match probe {
        Probe::Http { method, .. } => !["GET", "HEAD"].contains(&method.as_str()),
        Probe::RangeStream { .. } => false,
        Probe::Command { options, .. } => *options == ["-v"],
    });
    let mut visitor = Visitor::new(vault, "writer", place).await;
    let (mut planted, mut write_count) = (vault.api.read_revision().await, 0);
    for probe in &probes {
        let label = visitor.try_probe(probe).await;
        if vault.api.read_revision().await != planted {
            let changes = visitor.api.get(&format!("/v1/diff?prefix=&from={planted}")).await;
            visitor.expect_no_secret(&format!("after {label}, the diff"), &changes.to_string());
            vault.plant().await;
            (planted, write_count) = (vault.api.read_revision().await, write_count + 1);
        }
    }
    assert!(write_count > SECRET_KEYS.len(), "the writer has written only {write_count} times");
    visitor.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn masked_reader_finds_no_secret_and_no_copy_of_one() {
    let mut vault = Vault::start().await;
    Root(&vault).add_users().await;
    vault.api = vault.api.with_header("authorization", &format_authorization("root"));
    vault.plant().await;

    let root = Root(&vault);
    let original = vec![Place::from_prefix(ORIGINAL)];
    let places = [original, root.copy_and_move().await, root.transfer().await, root.bring_back().await].concat();
    for place in &places {
        root.assert_has_secrets(place).await;
    }

    let rows = read_rows();
    let mut failures = visit_as_reader(&vault, places, &rows).await;
    failures.extend(visit_as_writer(&mut vault, &rows).await);
    vault.failures = failures;
    vault.finish().await;
}
