//! A cluster that a released version has stopped must start with this version, on all members at once. It must hold
//! what that release reported, and reach the current feature level, also if one member is gone or damaged.
//! `record::cluster` creates the folders.
//!
//! These tests use only the API. They must not know how the server treats older feature levels.

use crate::released::data::{
    RecordedResponses, Release, assert_auth_still_enforced, assert_idempotency_key_replayed, assert_no_differences,
    build_root_request, diff_against_recorded, download_backup, find_files, send_as_root, wait_for_current_level,
};
use crate::support::{binary_path, eventually};
use serde_json::{Value, json};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::member::{Member, set_initial_cluster};
use tenure_test_support::process::{PROCESS_TIMEOUT, read_log};
use tenure_test_support::skip::is_skipped_unless_linux;
use tenure_test_support::zeros::len_without_trailing_zeros;

pub(crate) const FOLDER: &str = "cluster";
/// The file in `FOLDER` that has the release's responses.
pub(crate) const CONTENTS_FILE: &str = "contents.json";

/// The recordings have these ports, so they cannot change. They are below those of `free_port`.
const RESERVATION_PORT: u16 = 11_380;
const PEER_PORTS: [u16; 3] = [11_381, 11_382, 11_383];
const CLIENT_PORTS: [u16; 3] = [11_391, 11_392, 11_393];
/// Long enough for all other tests that want the same addresses, also those of another test process.
const RESERVATION_TIMEOUT: Duration = Duration::from_secs(900);
/// The first release that keeps a second copy of its vote. Without that, damage to the log may hide a vote, so the member
/// must not repair it.
const FIRST_WITH_ANCHOR: [u8; 3] = [0, 6, 0];

/// Three members on the addresses of one release's recording. Members store each other's addresses, so each release
/// has a loopback address of its own, and the tests take turns in using it.
#[derive(Debug)]
pub(crate) struct FixedCluster {
    pub(crate) members: Vec<Member>,
    /// These come last, so that the members have ended before their files and addresses are given up.
    _root: TempDir,
    _reservation: TcpListener,
}

/// Automatic compaction is off, so that history does not expire during the test.
fn launch(member: &mut Member, flags: &[&str]) {
    let mut command = member.build_command(&binary_path());
    command.args(["--auto-compact", "off"]).args(flags);
    member.spawn(command);
}

impl FixedCluster {
    /// Waits until the addresses are free. The members are not started, and have no data.
    pub(crate) async fn reserve(release: &Release) -> Self {
        let [major, minor, patch] = release.version();
        let host = Ipv4Addr::new(127, 100 + major, minor, 1 + patch);
        let mut reservation = None;
        eventually(&format!("{host}:{RESERVATION_PORT} is free"), RESERVATION_TIMEOUT, async || {
            reservation = TcpListener::bind((host, RESERVATION_PORT)).ok();
            reservation.is_some()
        })
        .await;
        let root = TempDir::new().unwrap();
        let mut members = Vec::from_iter((1..=3).map(|number| Member::new(root.path(), number)));
        for (at, member) in members.iter_mut().enumerate() {
            (member.client, member.peer) = ((host, CLIENT_PORTS[at]).into(), (host, PEER_PORTS[at]).into());
        }
        set_initial_cluster(&mut members);
        Self { members, _root: root, _reservation: reservation.unwrap() }
    }

    /// Starts the members that are not running, and waits until all know a leader and serve.
    pub(crate) fn start(&mut self, flags: &[&str]) {
        self.members.iter_mut().filter(|member| member.process.is_none()).for_each(|member| launch(member, flags));
        for member in &mut self.members {
            let ready = member.process.as_mut().unwrap().wait_until_ready(PROCESS_TIMEOUT);
            ready.unwrap_or_else(|problem| panic!("{} at {} {problem}", member.name(), member.client));
        }
    }

    pub(crate) fn stop(&mut self) {
        for member in &mut self.members {
            let status = member.process.as_mut().unwrap().terminate(PROCESS_TIMEOUT);
            assert!(status.success(), "{} has ended with {status}", member.name());
            member.process = None;
        }
    }
}

impl Drop for FixedCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.members.iter_mut().for_each(Member::print_report);
        }
    }
}

/// A release's cluster in the hands of this version.
#[derive(Debug)]
struct Upgrade<'a> {
    release: &'a Release,
    cluster: FixedCluster,
    contents: RecordedResponses,
    /// One namespace of each group.
    namespaces: &'static [&'static str],
}

impl<'a> Upgrade<'a> {
    async fn unpack(release: &'a Release) -> Self {
        let cluster = FixedCluster::reserve(release).await;
        for member in &cluster.members {
            release.unpack(&format!("{FOLDER}/{}", member.name()), &member.data_dir);
        }
        let contents: RecordedResponses =
            serde_json::from_str(&release.read_file(&format!("{FOLDER}/{CONTENTS_FILE}"))).unwrap();
        assert!(contents.len() > 10, "too little is compared: {contents:?}");
        let has_groups = contents.contains_key("GET /v1/namespaces/placed");
        Self { release, cluster, contents, namespaces: if has_groups { &["default", "placed"] } else { &["default"] } }
    }

    /// Starts the members that are not running, and waits until all serve every group.
    async fn start(&mut self) {
        self.cluster.start(&[]);
        for member in &self.cluster.members {
            for namespace in self.namespaces {
                eventually(&format!("{} serves {namespace}", member.name()), PROCESS_TIMEOUT, async || {
                    let read = build_root_request(member, "GET", &format!("/v1/kv?count_only&ns={namespace}"));
                    read.send().await.unwrap().status().is_success()
                })
                .await;
            }
        }
    }

    async fn restart(&mut self) {
        self.cluster.stop();
        self.start().await;
    }

    async fn wait_for_current_level(&self) {
        for member in &self.cluster.members {
            for namespace in self.namespaces {
                wait_for_current_level(member, namespace).await;
            }
        }
    }

    async fn assert_recorded_contents(&self, when: &str) {
        for member in &self.cluster.members {
            let complaints = diff_against_recorded(member, &self.contents).await;
            assert_no_differences(self.release, &format!("on {} {when}", member.name()), &complaints);
            assert_auth_still_enforced(member).await;
            assert_idempotency_key_replayed(member).await;
        }
    }

    /// Increments a counter in each group through each member. `before` is how many increments it has had.
    async fn assert_writable(&self, before: usize) {
        for namespace in self.namespaces {
            for (at, member) in self.cluster.members.iter().enumerate() {
                let written = send_as_root(member, &format!("POST /v1/counters/upgraded?ns={namespace}")).await;
                assert_eq!(written["value"], before + at + 1, "{:?}, {namespace}", self.release);
            }
        }
    }

    async fn wait_for_equal_hashes(&self) {
        for namespace in self.namespaces {
            eventually(&format!("all members have one hash for {namespace}"), PROCESS_TIMEOUT, async || {
                let mut hashes = Vec::new();
                for member in &self.cluster.members {
                    hashes.push(send_as_root(member, &format!("GET /v1/hash?ns={namespace}")).await["hash"].take());
                }
                hashes.iter().all(|hash| hash.is_string() && *hash == hashes[0])
            })
            .await;
        }
    }

    /// Checks that n2 refuses to start on its damaged log, and replaces it as the error advises.
    async fn replace_damaged_member(&mut self) {
        let mut damaged = self.cluster.members.remove(1);
        launch(&mut damaged, &[]);
        let status = damaged.process.take().unwrap().wait_for_exit(PROCESS_TIMEOUT);
        let log = read_log(&damaged.log_path());
        assert!(!status.success() && log.contains("tenure member replace"), "{:?}: {status}\n{log}", self.release);
        self.start().await;
        let replace = "POST /v1/cluster/members/n2/replace?timeout=30s";
        // With authentication on, the new member needs a token. n1 can issue one once it has registered its own key.
        eventually(&format!("{:?} prints a join token", self.release), PROCESS_TIMEOUT, async || {
            let prepared = send_as_root(&self.cluster.members[0], &format!("{replace}&prepare")).await;
            let join = prepared["join"].as_str().unwrap().split(' ').skip_while(|word| *word != "--join");
            damaged.arguments = join.map(str::to_owned).collect();
            damaged.arguments.iter().any(|word| word == "--join-token")
        })
        .await;
        std::fs::remove_dir_all(&damaged.data_dir).unwrap();
        self.cluster.members.insert(1, damaged);
        self.cluster.start(&[]);
        send_as_root(&self.cluster.members[0], replace).await;
        eventually("the new member votes in every group", PROCESS_TIMEOUT, async || {
            let listed = send_as_root(&self.cluster.members[0], "GET /v1/groups").await;
            listed["groups"].as_array().unwrap().iter().all(|group| {
                let replicas = group["replicas"].as_array().unwrap();
                let is_new_voter = |replica: &Value| replica["member"] == "n2" && replica["role"] == "voter";
                group["state"] == "ready" && replicas.len() == 3 && replicas.iter().any(is_new_voter)
            })
        })
        .await;
    }

    async fn wait_for_no_alarms(&self) {
        for member in &self.cluster.members {
            for namespace in self.namespaces {
                eventually(&format!("{} has no alarm for {namespace}", member.name()), PROCESS_TIMEOUT, async || {
                    send_as_root(member, &format!("GET /v1/status?ns={namespace}")).await["alarms"] == json!([])
                })
                .await;
            }
        }
    }
}

fn list_releases() -> Vec<Release> {
    let is_skipped = is_skipped_unless_linux("clusters of released versions", "loopback addresses besides 127.0.0.1");
    if is_skipped { Vec::new() } else { Release::list_with(FOLDER) }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn stopped_clusters_of_released_versions_start_with_their_recorded_contents() {
    for release in list_releases() {
        let mut upgrade = Upgrade::unpack(&release).await;
        upgrade.start().await;
        upgrade.wait_for_current_level().await;
        upgrade.assert_recorded_contents("at the first start").await;
        // At the next start, n1 loads a snapshot of this version, while the others still load the release's.
        download_backup(&upgrade.cluster.members[0]).await;
        upgrade.restart().await;
        upgrade.assert_recorded_contents("at the second start").await;
        upgrade.assert_writable(0).await;
        upgrade.restart().await;
        upgrade.assert_writable(3).await;
        upgrade.wait_for_equal_hashes().await;
        upgrade.wait_for_no_alarms().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn two_members_of_a_released_cluster_serve_and_remove_the_third() {
    for release in list_releases() {
        let mut upgrade = Upgrade::unpack(&release).await;
        upgrade.cluster.members.pop();
        upgrade.start().await;
        upgrade.assert_recorded_contents("without n3").await;
        upgrade.assert_writable(0).await;
        // Only a member that holds a replica of another group needs force.
        let removal = format!("DELETE /v1/cluster/members/n3?force={}&timeout=30s", upgrade.namespaces.len() > 1);
        send_as_root(&upgrade.cluster.members[0], &removal).await;
        upgrade.wait_for_current_level().await;
        upgrade.assert_writable(2).await;
        upgrade.restart().await;
        let cluster = send_as_root(&upgrade.cluster.members[1], "GET /v1/cluster").await;
        let mut names = Vec::from_iter(cluster["members"].as_array().unwrap().iter().map(|member| &member["name"]));
        names.sort_by_key(|name| Value::as_str(name));
        assert_eq!(names, ["n1", "n2"]);
        upgrade.assert_writable(4).await;
        upgrade.wait_for_equal_hashes().await;
    }
}

/// Inverts a byte in the middle of the file's data. In a log segment, also one near its end, after the snapshots.
fn damage_file(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    let length = len_without_trailing_zeros(&bytes);
    // Zeros may be padding, which no checksum covers.
    let mut invert_from = |start: usize| *bytes[start..].iter_mut().find(|byte| **byte != 0).unwrap() ^= 0xff;
    invert_from(length / 2);
    if path.extension().is_some_and(|extension| extension == "wal") {
        invert_from(length * 9 / 10);
    }
    std::fs::write(path, bytes).unwrap();
}

/// Damages those files of n2 that have one of these suffixes, in all its groups.
async fn assert_damage_is_repaired(suffixes: &[&str]) {
    for release in list_releases() {
        let mut upgrade = Upgrade::unpack(&release).await;
        let data_dir = &upgrade.cluster.members[1].data_dir;
        let files = Vec::from_iter(suffixes.iter().flat_map(|suffix| find_files(data_dir, suffix)));
        if files.is_empty() {
            assert!(suffixes == [".values"] && release.version() < [0, 4, 0], "{release:?} has no {suffixes:?}");
            continue;
        }
        files.iter().for_each(|path| damage_file(path));
        if suffixes.contains(&".wal") && release.version() < FIRST_WITH_ANCHOR {
            upgrade.replace_damaged_member().await;
        }
        upgrade.start().await;
        upgrade.wait_for_current_level().await;
        upgrade.wait_for_no_alarms().await;
        upgrade.assert_recorded_contents("after the repair").await;
        upgrade.wait_for_equal_hashes().await;
        // Without n3, nothing is served unless n2 can read its repaired files and vote.
        upgrade.cluster.stop();
        upgrade.cluster.members.pop();
        upgrade.start().await;
        upgrade.assert_recorded_contents("after the repair and a restart").await;
        upgrade.assert_writable(0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn damaged_log_in_a_released_cluster_is_repaired() {
    assert_damage_is_repaired(&[".wal"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn damaged_snapshots_in_a_released_cluster_are_repaired() {
    assert_damage_is_repaired(&[".snap"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn damaged_value_files_in_a_released_cluster_are_repaired() {
    assert_damage_is_repaired(&[".values"]).await;
}

/// The member has no intact copy of its own, so the data can come only from the others.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_of_a_released_cluster_with_all_data_files_damaged_is_repaired() {
    assert_damage_is_repaired(&[".wal", ".snap", ".values"]).await;
}
