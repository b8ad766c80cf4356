//! Backups, restores and recovery cover every group.

use super::{HOLDER, RELAY, RelayPair, add_group, create_namespace, get_with_retries, send_with_retries};
use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::run::{CommandOutput, run_tenure};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// `team` is in group 1, and `home` in group 0.
const NAMESPACES: [&str; 3] = ["default", "home", "team"];

struct Fixture {
    pair: RelayPair,
    dir: TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let pair = RelayPair::start(&["--backup-to", &dir.path().join("backups").to_string_lossy()], &[]).await;
        create_namespace(&pair.relay, "home", Some(0)).await;
        Self { pair, dir }
    }

    /// `DIR` in the line stands for a scratch directory.
    fn run(&self, line: &str) -> CommandOutput {
        let line = line.replace("DIR", &self.dir.path().to_string_lossy());
        run_tenure(&self.pair.cluster.client_address(RELAY), &line.split_whitespace().collect::<Vec<_>>())
    }

    fn expect(&self, code: i32, line: &str, text: &str) {
        let CommandOutput { code: actual, stdout, stderr } = self.run(line);
        assert!(
            actual == code && (stdout.contains(text) || stderr.contains(text)),
            "{line}: {actual} {stdout}{stderr}"
        );
    }

    async fn paint_all(&self, color: &str) {
        for namespace in NAMESPACES {
            let (status, answer) =
                send_with_retries(&self.pair.relay, &format!("PUT /v1/kv/color?ns={namespace}"), color).await;
            assert!(status < 300, "{answer}");
        }
    }

    /// Returns a time that is after all earlier writes, and before all later ones.
    async fn mark_moment(&self) -> String {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let time = self.pair.relay.get("/v1/status").await["time"].as_str().unwrap().to_owned();
        tokio::time::sleep(Duration::from_millis(50)).await;
        time
    }

    /// Waits until both groups have a verified image, and their backups reach beyond this time.
    async fn wait_for_backups(&self, time: &str) {
        eventually("both groups are backed up", 2 * TIMEOUT, async || {
            let status = self.run("backup status --from DIR/backups -o ndjson").stdout;
            let rows: Vec<Value> = status.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
            let covers = |row: &Value| row["proved"] == true && row["until"].as_str() > Some(time);
            [0, 1].iter().all(|group| rows.iter().any(|row| row["group"] == *group && covers(row)))
        })
        .await;
    }

    fn list_images(&self, group: u64) -> Vec<PathBuf> {
        let list = |dir: &Path| std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
        list(&list(&self.dir.path().join("backups"))[0].join(format!("{group}/image")))
    }

    /// Runs a command that writes the data directory `NEW`, and returns a cluster that was started on it.
    async fn start_new_cluster(&self, line: &str, text: &str) -> (Cluster, Api) {
        let mut cluster = Cluster::start(1, &[]).await;
        cluster.kill(0);
        cluster.delete_data_dir(0);
        self.expect(0, &line.replace("NEW", &cluster.data_dir(0).to_string_lossy()), text);
        cluster.restart(0).await;
        let api = Api::new(&cluster.client_address(0));
        (cluster, api)
    }
}

async fn read_colors(api: &Api) -> Vec<String> {
    let mut colors = Vec::new();
    for namespace in NAMESPACES {
        let page = get_with_retries(api, &format!("/v1/kv?prefix=color&ns={namespace}")).await;
        colors.push(page["items"][0]["value"].as_str().unwrap_or_default().to_owned());
    }
    colors
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn any_moment_is_restored_as_a_prefix_a_namespace_everything_or_a_new_cluster() {
    let fixture = Fixture::start().await;
    let api = &fixture.pair.relay;
    api.expect_status(200, "PATCH /v1/namespaces/team", r#"{"max_bytes":5000000}"#).await;
    fixture.paint_all("first").await;
    fixture.wait_for_backups("").await;
    fixture.paint_all("blue").await;
    let moment = fixture.mark_moment().await;
    fixture.paint_all("red").await;
    fixture.wait_for_backups(&moment).await;
    let restore = format!("restore --from DIR/backups --at {moment}");

    let (_cluster, new) = fixture.start_new_cluster(&format!("{restore} --data-dir NEW"), "restored 3 keys").await;
    assert_eq!(read_colors(&new).await, ["blue"; 3]);
    let team = new.get("/v1/namespaces/team").await;
    assert_eq!((&team["group"], &team["max_bytes"]), (&json!(0), &json!(5_000_000)), "{team}");

    let dry_run = api.expect_status(200, &format!("POST /v1/backups/dry-run?ns=team&at={moment}"), "").await;
    assert_eq!(dry_run["written"], 1, "{dry_run}");
    fixture.expect(0, &format!("--ns team {restore} --confirm team --prefix col"), "wrote 1 key,");
    assert_eq!(read_colors(api).await, ["red", "red", "blue"]);
    fixture.paint_all("red").await;
    fixture.expect(0, &format!("--ns team {restore} --confirm team"), "restored");
    assert_eq!(read_colors(api).await, ["red", "red", "blue"]);

    fixture.paint_all("red").await;
    create_namespace(api, "later", Some(1)).await;
    fixture.expect(0, &format!("{restore} --confirm tenure"), "restored namespace team in group 1");
    assert_eq!(read_colors(api).await, ["blue"; 3]);
    assert_eq!(api.get("/v1/namespaces/team").await["group"], 1);
    api.expect_status(404, "GET /v1/kv?ns=later", "").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn namespace_comes_from_its_old_group_until_the_new_one_has_an_image() {
    for (name, to) in [("team", 0), ("home", 1)] {
        let mut fixture = Fixture::start().await;
        fixture.paint_all("first").await;
        fixture.wait_for_backups("").await;
        fixture.paint_all("blue").await;
        let (before, images) = (fixture.mark_moment().await, fixture.list_images(to));
        fixture.expect(0, &format!("ns move {name} --group {to}"), "moved namespace");
        let is_new = |image: &PathBuf| !images.contains(image);
        let is_new_proof = |image: &PathBuf| is_new(image) && image.extension().is_some_and(|kind| kind == "proof");
        eventually("a new image", 2 * TIMEOUT, async || fixture.list_images(to).iter().any(is_new_proof)).await;
        fixture.wait_for_backups(&before).await;
        let (_cluster, new) = fixture.start_new_cluster("restore --from DIR/backups --data-dir NEW", "3 keys").await;
        assert_eq!(read_colors(&new).await, ["blue"; 3]);

        // A leader would soon add the image again.
        [RELAY, HOLDER].into_iter().for_each(|member| fixture.pair.cluster.kill(member));
        fixture.list_images(to).into_iter().filter(is_new).for_each(|image| std::fs::remove_file(image).unwrap());
        let warning = format!("group {to} is restored only up to");
        let (_cluster, new) = fixture.start_new_cluster("restore --from DIR/backups --data-dir NEW", &warning).await;
        assert_eq!(read_colors(&new).await, ["blue"; 3]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn snapshot_has_every_namespace_or_says_what_it_lacks() {
    let mut fixture = Fixture::start().await;
    let api = fixture.pair.relay.clone();
    fixture.paint_all("blue").await;
    fixture.expect(0, "snapshot save DIR/all", "saved");
    fixture.paint_all("red").await;
    let (_cluster, new) = fixture.start_new_cluster("snapshot restore DIR/all --data-dir NEW", "3 keys").await;
    assert_eq!(read_colors(&new).await, ["blue"; 3]);

    fixture.expect(4, "snapshot restore DIR/all --confirm wrong", "needs --confirm tenure");
    let file = std::fs::read(fixture.dir.path().join("all")).unwrap();
    let refused = fixture.pair.cluster.client(RELAY).post_bytes("/v1/restore?confirm=tenure", file).await;
    assert!(refused.text().await.unwrap().contains("team, which is in group 1"));
    assert_eq!(read_colors(&api).await, ["red"; 3]);
    // Each namespace is restored where it is now.
    fixture.expect(0, "ns move team --group 0", "moved namespace");
    fixture.expect(0, "ns move home --group 1", "moved namespace");
    fixture.expect(0, "snapshot restore DIR/all --confirm tenure", "restored namespace home in group 1");
    assert_eq!(read_colors(&api).await, ["blue"; 3]);

    fixture.pair.cluster.kill(HOLDER);
    fixture.expect(7, "snapshot save DIR/none --timeout 1s", "--skip-other-groups");
    fixture.expect(7, "snapshot restore DIR/all --confirm tenure", "group 1 has no leader, so nothing was restored");
    fixture.expect(0, "snapshot save DIR/part --skip-other-groups", "saved");
    fixture.expect(0, "snapshot restore DIR/part --data-dir DIR/partial", "not restored: home");
    assert!(!fixture.dir.path().join("none").exists());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lost_group_comes_back_from_a_survivor_or_the_backup_while_the_others_serve() {
    let mut fixture = Fixture::start().await;
    let api = fixture.pair.relay.clone();
    create_namespace(&api, "other", Some(1)).await;
    let moment = fixture.mark_moment().await;
    api.expect_status(201, "PUT /v1/kv/k?ns=other", "v").await;
    fixture.paint_all("blue").await;
    fixture.wait_for_backups(&moment).await;
    let last = api.expect_status(200, "PUT /v1/kv/color?ns=team", "last").await["revision"].as_i64().unwrap();
    fixture.pair.cluster.kill(HOLDER);
    let survivor = fixture.pair.cluster.data_dir(HOLDER).display().to_string();
    fixture.expect(10, "doctor", "group 1 has no leader");
    fixture.expect(10, "doctor", "it is a member of group 1");

    let recover = format!("recover --data-dir {survivor}");
    let (_cluster, new) =
        fixture.start_new_cluster(&format!("{recover} --into NEW --force-new-cluster"), "4 keys").await;
    assert_eq!(read_colors(&new).await, ["blue", "blue", "last"]);

    fixture.expect(1, &format!("{recover} --group 2 --into DIR/two"), "no replica of group 2");
    fixture.expect(0, &format!("{recover} --group 1 --into DIR/one"), "other, team");
    fixture.expect(1, "snapshot restore DIR/one --data-dir DIR/wrong", "only the namespaces of one group");
    let restore_team = "snapshot restore DIR/one --lost-namespace team --confirm tenure";
    fixture.expect(1, restore_team, "may still serve");
    fixture.expect(2, "member remove n2 --force", "member remove n2 --force --yes");
    fixture.expect(0, "member remove n2 --force --yes", "namespaces (other, team) are lost");
    fixture.expect(10, "doctor", "/backups --lost-group 1 --confirm ");
    fixture.expect(1, "group remove 1", "still has namespaces");
    fixture.expect(0, restore_team, "restored");
    assert_eq!(read_colors(&api).await, ["blue", "blue", "last"]);
    let next = api.expect_status(200, "PUT /v1/kv/color?ns=team", "next").await["revision"].as_i64().unwrap();
    assert!(next > last + 1_000_000_000);

    let restore =
        format!("restore --from DIR/backups --at {} --lost-group 1 --confirm tenure", fixture.mark_moment().await);
    // The backups get a new image after each restore.
    eventually("the other namespace is restored", 2 * TIMEOUT, async || fixture.run(&restore).code == 0).await;
    api.expect_status(200, "GET /v1/kv/k?ns=other", "").await;
    fixture.expect(0, "group remove 1", "deleted group 1");
    assert_eq!(add_group(&api, &["n1"]).await, 2);
    fixture.expect(0, "ns move team --group 2", "moved namespace team to group 2");
    assert_eq!(read_colors(&api).await, ["blue", "blue", "next"]);
    fixture.pair.cluster.kill(RELAY);
    fixture.pair.cluster.restart(RELAY).await;
    assert_eq!(read_colors(&api).await, ["blue", "blue", "next"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn copy_that_lacks_the_end_of_a_group_is_not_its_newest_state() {
    let mut fixture = Fixture::start().await;
    let api = fixture.pair.relay.clone();
    let moment = fixture.mark_moment().await;
    fixture.paint_all("blue").await;
    fixture.wait_for_backups(&moment).await;
    let [live, copy] = ["backups", "copy"].map(|name| fixture.dir.path().join(name));
    assert!(std::process::Command::new("cp").arg("-a").args([live, copy]).status().unwrap().success());
    let moment = fixture.mark_moment().await;
    send_with_retries(&api, "PUT /v1/kv/color?ns=team", "red").await;
    fixture.wait_for_backups(&moment).await;
    fixture.expect(1, "restore --from DIR/copy --confirm tenure", "was written after that");

    fixture.pair.cluster.kill(HOLDER);
    fixture.expect(0, "member remove n2 --force --yes", "");
    for scope in ["--lost-group 1", "--lost-namespace team"] {
        let restore = format!("restore --from DIR/copy {scope} --confirm tenure");
        fixture.expect(1, &restore, "the cluster's backups of group 1 reach");
    }
    fixture.expect(0, "restore --from DIR/backups --lost-group 1 --confirm tenure", "restored namespace team");
    assert_eq!(read_colors(&api).await, ["blue", "blue", "red"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restore_waits_for_a_move() {
    let mut fixture = Fixture::start().await;
    let api = fixture.pair.relay.clone();
    fixture.expect(0, "ns move team --group 0", "");
    fixture.paint_all("blue").await;
    fixture.expect(0, "snapshot save DIR/blue", "");
    fixture.paint_all("red").await;
    fixture.pair.cluster.kill(HOLDER);
    let mover = api.clone();
    tokio::spawn(async move { mover.send("POST /v1/namespaces/team/move", r#"{"group":1}"#).await });
    eventually("the move is shown", TIMEOUT, async || api.get("/v1/groups/1").await["move"].is_object()).await;
    fixture.expect(0, "snapshot restore DIR/blue --confirm tenure", "waiting for namespace team to finish moving");
    assert_eq!(read_colors(&api).await, ["blue"; 3]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn probes_and_metrics_show_a_group_until_it_is_removed() {
    let fixture = Fixture::start().await;
    let RelayPair { cluster, relay, holder } = &fixture.pair;
    fixture.paint_all("blue").await;
    let read = async |api: &Api, target: &str| api.open(&format!("GET {target}"), "").await.text().await.unwrap();
    assert!(read(holder, "/readyz?verbose").await.contains("[+]groups ok"));
    let (on_holder, on_relay) = (read(holder, "/metrics").await, read(relay, "/metrics").await);
    for line in ["tenure_group_is_leader{group=\"1\"} 1", "tenure_group_keys{group=\"1\"} 1"] {
        assert!(on_holder.contains(line) && !on_relay.contains(line), "{line}: {on_holder}");
    }
    assert!(on_relay.contains("tenure_group_namespaces{group=\"1\"} 1"));
    fixture.expect(0, "top --once --for 100ms", "leaders: n1 (group 0), n2 (group 1)");

    fixture.expect(0, "ns delete team --confirm team", "");
    fixture.expect(0, "group remove 1", "deleted group 1");
    eventually("the files are gone", TIMEOUT, async || !cluster.data_dir(HOLDER).join("group/1").exists()).await;
    assert!(!read(holder, "/metrics").await.contains("tenure_group_"));
    assert!(!read(holder, "/readyz?verbose").await.contains("groups"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restore_names_the_namespaces_whose_backup_ends_early() {
    let mut fixture = Fixture::start().await;
    // The group's first image may be older than its namespace.
    let moment = fixture.mark_moment().await;
    fixture.paint_all("blue").await;
    fixture.wait_for_backups(&moment).await;
    fixture.pair.cluster.kill(HOLDER);
    eventually("the restore warns", 3 * TIMEOUT, async || {
        send_with_retries(&fixture.pair.relay, "PUT /v1/kv/color", "red").await;
        tokio::time::sleep(Duration::from_secs(3)).await;
        let data = tempfile::tempdir().unwrap();
        let line = format!("restore --from DIR/backups --data-dir {}/new", data.path().display());
        let warnings = fixture.run(&line).assert_exit_code(0).stderr;
        warnings.lines().any(|line| line.contains("the backup of group 1 ends at") && line.ends_with("missing: team"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn group_on_a_member_without_backups_raises_the_alarm() {
    let dir = tempfile::tempdir().unwrap();
    let pair = RelayPair::start(&[], &["--backup-to", &dir.path().to_string_lossy()]).await;
    eventually("the status has the alarm of the group's leader", TIMEOUT, async || {
        let status = pair.relay.get("/v1/backups").await;
        status["warning"].as_str().is_some_and(|text| text.starts_with("n2: group 1: this member leads without"))
    })
    .await;
    assert_eq!(pair.holder.get("/v1/status").await["alarms"], json!(["backup-behind"]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn status_has_periods_for_each_group_and_an_idle_group_keeps_up() {
    let fixture = Fixture::start().await;
    fixture.paint_all("blue").await;
    fixture.wait_for_backups("").await;
    let moment = fixture.mark_moment().await;
    send_with_retries(&fixture.pair.relay, "PUT /v1/kv/color", "red").await;
    // Nothing is written to group 1 after that moment.
    fixture.wait_for_backups(&moment).await;
    fixture.expect(0, "backup verify", "the backup matches the cluster");

    fixture.expect(0, "ns move home --group 1", "moved namespace");
    eventually("the period of the older image ends at the move", 2 * TIMEOUT, async || {
        let status = fixture.run("backup status --from DIR/backups -o ndjson").stdout;
        let rows = status.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let rows: Vec<Value> = rows.filter(|row| row["group"] == 1 && row["proved"] == true).collect();
        let [.., before, after] = &rows[..] else { return false };
        before["until"].as_str() < after["from"].as_str() && after["group_namespaces"] == json!(["home", "team"])
    })
    .await;
    let status = fixture.pair.relay.get("/v1/backups").await;
    assert_eq!(status["groups"][1]["namespaces"], json!(["home", "team"]), "{status}");
}
