//! One member loses its disk, fills it, or restarts. Applications should not notice.

use crate::support::members::Cluster;
use crate::support::rest_client::{Api, Outcome};
use crate::support::run::run_tenure;
use crate::support::{binary_path, eventually, http_client};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tenure_test_support::ports::free_port;
use tokio::io::{AsyncBufReadExt, BufReader};

const TIMEOUT: Duration = Duration::from_secs(60);

async fn wait_for_alarms(cluster: &Cluster, member: usize, alarms: Value) {
    eventually(&format!("n{} has the alarms {alarms}", member + 1), TIMEOUT, async || {
        let Ok(answer) = cluster.client(member).try_request("GET", "/v1/status", "").await else { return false };
        answer.json::<Value>().await.is_ok_and(|status| status["alarms"] == alarms)
    })
    .await;
}

fn format_initial_cluster_setting(cluster: &Cluster) -> String {
    let members: Vec<String> = (0..3).map(|at| format!("n{}={}", at + 1, cluster.peer_url(at))).collect();
    format!("initial-cluster = '{}'", members.join(","))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn follower_on_an_older_copy_of_its_disk_stops_and_is_not_counted() {
    // Only the leader that got the acknowledgements can notice, so there must be no election.
    let mut cluster = Cluster::start(3, &["--election-timeout", "3s..4s"]).await;
    let leader = cluster.wait_for_leader().await;
    let (follower, client) = ((leader + 1) % 3, cluster.client(leader));
    let (data, older) = (cluster.data_dir(follower), tempfile::TempDir::new().unwrap());
    let copy = |from: &Path, to: &Path| {
        assert!(std::process::Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
    };
    cluster.terminate(follower).await;
    copy(&data, &older.path().join("data"));
    cluster.restart(follower).await;
    assert_eq!(client.put("forgotten", "v").await, Outcome::Done);
    let read_cluster = async || client.request("GET", "/v1/cluster", "").await.json::<Value>().await.unwrap();
    eventually("all members have acknowledged the write", TIMEOUT, async || {
        read_cluster().await["members"].as_array().unwrap().iter().all(|member| member["lag_entries"] == 0)
    })
    .await;
    cluster.terminate(follower).await;
    cluster.delete_data_dir(follower);
    copy(&older.path().join("data"), &data);

    cluster.launch(follower);
    assert_eq!(cluster.wait_for_exit(follower).await, Some(74));
    let count_hints = |cluster: &Cluster| cluster.log(follower).matches("tenure member replace").count();
    let hints = count_hints(&cluster);
    assert!(hints > 0, "{}", cluster.log(follower));
    eventually("no failure is tolerated", TIMEOUT, async || read_cluster().await["tolerates"] == 0).await;
    assert_eq!(client.put("later", "v").await, Outcome::Done);

    // A new leader would not know what this member had acknowledged.
    cluster.terminate(leader).await;
    cluster.launch(follower);
    assert_eq!(cluster.wait_for_exit(follower).await, Some(1));
    assert!(count_hints(&cluster) > hints, "{}", cluster.log(follower));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_with_lost_disk_is_replaced_using_the_printed_commands() {
    let mut cluster = Cluster::start(3, &[]).await;
    let address = cluster.client_address(0);
    let run =
        |line: &str| run_tenure(&address, &[&["--user", "root:pw"], &line.split(' ').collect::<Vec<_>>()[..]].concat());
    let list_voters = || {
        let members = run("member ls -o json").assert_exit_code(0).json()["members"].as_array().unwrap().clone();
        let voters = members.into_iter().filter(|member| member["role"] == "voter");
        voters
            .map(|member| format!("{} {} {}", member["name"], member["peer_url"], member["client_url"]))
            .collect::<BTreeSet<_>>()
    };
    run("user add root:pw --role root").assert_exit_code(0);
    assert_eq!(cluster.client(0).request("PUT", "/v1/auth", r#"{"enabled":true}"#).await.status(), 200);
    run("put kept yes").assert_exit_code(0);
    let before = list_voters();
    assert!(run("member replace n3").assert_exit_code(1).stderr.contains("still running"));
    cluster.kill(2);
    cluster.delete_data_dir(2);
    cluster.wait_until_ready(&[0, 1]).await;
    // An abandoned attempt leaves three voters, and the next attempt resumes from there.
    assert!(run("member replace n3 --wait 1s").stderr.contains("run this command again"));
    assert_eq!(list_voters().len(), 3);

    let mut command = tokio::process::Command::new(binary_path());
    command.args(["--endpoints", &address, "--user", "root:pw", "member", "replace", "n3"]);
    let mut replacing = command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(replacing.stdout.take().unwrap()).lines();
    lines.next_line().await.unwrap();
    let start = lines.next_line().await.unwrap().unwrap();
    run("put meanwhile yes").assert_exit_code(0);
    cluster.launch_in_shell(2, &start, &format_initial_cluster_setting(&cluster));
    assert!(tokio::time::timeout(TIMEOUT, replacing.wait()).await.unwrap().unwrap().success(), "{}", cluster.log(2));
    eventually("names and addresses are as before", TIMEOUT, async || list_voters() == before).await;

    // It restarts with its usual settings, and its vote counts.
    cluster.terminate(2).await;
    cluster.restart(2).await;
    cluster.kill(1);
    cluster.wait_until_ready(&[0, 2]).await;
    run("put after yes").assert_exit_code(0);
    assert_eq!(
        run_tenure(&cluster.client_address(2), &["--user", "root:pw", "ls", "--count"])
            .assert_exit_code(0)
            .stdout
            .trim(),
        "3"
    );

    let new = cluster.allocate_member();
    let added = run(&format!("member add n4 {}", cluster.peer_url(new))).assert_exit_code(0).stdout;
    cluster.launch_in_shell(new, added.lines().nth(1).unwrap(), &format_initial_cluster_setting(&cluster));
    run(&format!("member replace n2 n4 {}", cluster.peer_url(new))).assert_exit_code(0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn joining_member_on_wildcard_address_keeps_its_registered_peer_url() {
    let mut cluster = Cluster::start(1, &[]).await;
    let new = cluster.allocate_member();
    let (address, url) = (cluster.client_address(0), cluster.peer_url(new));
    run_tenure(&address, &["member", "add", "n2", &url]).assert_exit_code(0);
    let listen = url.replace("http://127.0.0.1", "0.0.0.0");
    cluster.launch_in_shell(new, &format!("tenure serve --listen-peer {listen} --join {}", cluster.peer_url(0)), "");
    cluster.wait_until_ready(&[new]).await;
    let members = run_tenure(&address, &["member", "ls"]).assert_exit_code(0).stdout;
    assert!(members.contains(&url), "{members}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn empty_store_at_a_members_address_raises_alarm_and_stops_serving() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.kill(2);
    cluster.delete_data_dir(2);
    (0..2).for_each(|member| cluster.pause(member));
    cluster.launch_in_shell(2, "tenure serve", "");
    cluster.wait_until_ready(&[2]).await;
    let watch =
        http_client().get(format!("http://{}/v1/watch?prefix=a", cluster.client_address(2))).send().await.unwrap();
    // One member is enough to tell the empty store about the cluster, even without a quorum.
    cluster.resume(0);
    assert!(tokio::time::timeout(TIMEOUT, watch.bytes()).await.is_ok(), "its watchers are cut off");
    for _ in ["this run", "the next run"] {
        wait_for_alarms(&cluster, 2, json!(["wrong-cluster"])).await;
        for (method, target) in [("GET", "/v1/kv/a"), ("PUT", "/v1/kv/a"), ("GET", "/readyz"), ("POST", "/v3/kv/range")]
        {
            let answer = cluster.client(2).request(method, target, "").await;
            assert_eq!(answer.status(), 503);
            assert!(answer.text().await.unwrap().contains("tenure member replace"));
        }
        assert_eq!(cluster.client(2).request("GET", "/livez", "").await.status(), 200);
        cluster.terminate(2).await;
        cluster.launch_in_shell(2, "tenure serve", "");
    }
    cluster.kill(2);
    cluster.launch_in_shell(2, &format!("tenure serve --join {}", cluster.peer_url(0)), "");
    assert!(cluster.wait_for_exit_and_read_log(2).await.contains("empty that directory"));

    // An established store only warns.
    cluster.resume(1);
    std::fs::remove_file(cluster.data_dir(2).join("WRONG-CLUSTER")).unwrap();
    cluster.launch_in_shell(2, "tenure serve", "");
    wait_for_alarms(&cluster, 2, json!(["wrong-cluster"])).await;
    assert_eq!(cluster.client(2).put("a", "1").await, Outcome::Done);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn first_members_that_all_lose_their_disks_do_not_serve_as_a_second_cluster() {
    let mut cluster = Cluster::start_with_bootstrap_expect(3).await;
    cluster.join_new_member().await;
    for member in 0..3 {
        cluster.kill(member);
        cluster.delete_data_dir(member);
    }
    (0..3).for_each(|member| cluster.launch(member));
    // Either the founder is told in time and waits, or each is told afterwards and stops.
    let has_stopped = |member| cluster.log(member).contains("it has stopped serving");
    let is_known = async || cluster.log(0).contains("not creating a cluster") || (0..3).all(has_stopped);
    eventually("they learn of the first cluster", TIMEOUT, is_known).await;
    for member in (0..3).filter(|member| has_stopped(*member)) {
        wait_for_alarms(&cluster, member, json!(["wrong-cluster"])).await;
        assert_eq!(cluster.client(member).request("PUT", "/v1/kv/a", "").await.status(), 503);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_rejoins_from_a_new_address_and_its_clients_go_on() {
    let mut cluster = Cluster::start_with_bootstrap_expect(3).await;
    let endpoints = [2, 0].map(|member| cluster.client_address(member)).join(",");
    run_tenure(&endpoints, &["lease", "grant", "30s", "--id", "a1"]).assert_exit_code(0);
    let mut hold = tokio::process::Command::new(binary_path());
    hold.args(["--endpoints", &endpoints, "lease", "hold", "a1"]).stdout(Stdio::piped()).kill_on_drop(true);
    let mut hold = hold.spawn().unwrap();
    let mut lines = BufReader::new(hold.stdout.take().unwrap()).lines();
    assert!(lines.next_line().await.unwrap().is_some());
    let mut observe = tokio::process::Command::new(binary_path());
    observe.args(["--endpoints", &endpoints, "elect", "e", "--observe"]).stdout(Stdio::piped()).kill_on_drop(true);
    let mut observe = observe.spawn().unwrap();
    let mut changes = BufReader::new(observe.stdout.take().unwrap()).lines();
    assert_eq!(changes.next_line().await.unwrap().unwrap(), "vacant");
    cluster.terminate(2).await;
    cluster.assign_new_ports(2);
    cluster.launch(2);
    cluster.wait_until_ready(&[2]).await;
    assert!(hold.try_wait().unwrap().is_none(), "it has given up the lease");
    assert!(cluster.client(2).request("POST", "/v1/elections/e?ttl=30s&value=x", "").await.status().is_success());
    assert!(changes.next_line().await.unwrap().unwrap().starts_with("leader x"));
    let listed = cluster.client(2).request("GET", "/v1/cluster", "").await.text().await.unwrap();
    assert!(listed.contains(&cluster.client_address(2)), "{listed}");
    run_tenure(&cluster.client_address(2), &["lease", "revoke", "a1"]).assert_exit_code(0);
    assert_eq!(tokio::time::timeout(TIMEOUT, hold.wait()).await.unwrap().unwrap().code(), Some(3));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restarted_member_holds_writes_until_there_is_a_leader() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.terminate(2).await;
    (0..2).for_each(|member| cluster.pause(member));
    cluster.launch(2);
    let client = cluster.client(2);
    eventually("it lives without a majority", TIMEOUT, async || client.try_request("GET", "/livez", "").await.is_ok())
        .await;
    let resume = async {
        assert_eq!(client.request("PUT", "/v1/kv/a?timeout=300ms", "").await.status(), 503);
        (0..2).for_each(|member| cluster.resume(member));
    };
    let (written, ()) = tokio::join!(client.request("PUT", "/v1/kv/b?timeout=30s", ""), resume);
    assert_eq!(written.status(), 201);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn writes_succeed_only_while_a_quorum_has_disk_space() {
    let mut cluster = Cluster::start(3, &[]).await;
    let (low, full, none) = (json!(["disk-low"]), json!(["storage-full"]), json!([]));
    for (member, reserve, alarms, status) in [
        (1, "900TiB", [&none, &low, &none], 2),
        (2, "900TiB", [&full, &full, &full], 5),
        (1, "1MiB", [&none, &none, &low], 2),
    ] {
        cluster.terminate(member).await;
        cluster.set_member_arguments(member, &[format!("--disk-reserve-bytes={reserve}")]);
        cluster.restart(member).await;
        for (at, alarms) in alarms.into_iter().enumerate() {
            wait_for_alarms(&cluster, at, alarms.clone()).await;
        }
        for at in 0..3 {
            for (method, target) in [("PUT", "/v1/kv/a"), ("GET", "/health")] {
                assert_eq!(
                    cluster.client(at).request(method, target, "").await.status().as_u16() / 100,
                    status,
                    "{at} {target}"
                );
            }
        }
    }
    // Every quorum now includes the member that is low on disk space.
    cluster.kill(1);
    wait_for_alarms(&cluster, 0, full).await;
    cluster.wait_until_ready(&[0, 2]).await;
    assert_eq!(cluster.client(0).request("PUT", "/v1/kv/a", "").await.status(), 507);
    assert_eq!(cluster.client(0).request("DELETE", "/v1/kv/a", "").await.status(), 200);
    cluster.stop().await;
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn writes_succeed_only_while_a_quorum_has_memory() {
    let mut cluster = Cluster::start(3, &["--value-cache-bytes=1GiB"]).await;
    let restart_with_limit = async |cluster: &mut Cluster, member, limit: &str| {
        cluster.terminate(member).await;
        cluster.set_member_arguments(member, &[format!("--memory-limit={limit}")]);
        cluster.restart(member).await;
    };
    restart_with_limit(&mut cluster, 1, "128MiB").await;
    restart_with_limit(&mut cluster, 2, "128MiB").await;
    let (unlimited, value) = (cluster.client(0), "x".repeat(1 << 20));
    for number in 0.. {
        assert!(number < 200, "the writes are not refused");
        let answer = unlimited.request("PUT", &format!("/v1/kv/{number}"), &value).await;
        if answer.status() == 507 {
            assert_eq!(answer.json::<Value>().await.unwrap()["code"], "memory-full");
            break;
        }
    }
    // The members can be so near the mark that freed buffers take them below it again.
    eventually("every way in refuses writes, and doctor says why", TIMEOUT, async || {
        let key = format!("/v1/kv/{}", rand::random::<u64>());
        let is_refused = unlimited.request("PUT", &key, &value).await.status() == 507;
        let of_etcd = unlimited.request("POST", "/v3/kv/put", r#"{"key":"YQ=="}"#).await.text().await.unwrap();
        let doctor = run_tenure(&format!("http://{}", cluster.client_address(0)), &["doctor"]).stdout;
        is_refused && of_etcd.contains("database space exceeded") && doctor.contains("of its 128.00 MiB memory limit")
    })
    .await;
    assert_eq!(unlimited.request("DELETE", "/v1/kv/0", "").await.status(), 200);
    restart_with_limit(&mut cluster, 1, "0").await;
    eventually("one member that is low does not stop writes", TIMEOUT, async || {
        unlimited.request("PUT", "/v1/kv/more", &value).await.status().is_success()
            && cluster.status(2).await["alarms"] == json!(["memory-low"])
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_list_on_a_namespace_port_returns_namespace_addresses() {
    let mut cluster = Cluster::start(3, &[]).await;
    run_tenure(&cluster.client_address(0), &["ns", "create", "team"]).assert_exit_code(0);
    let addresses = [0; 3].map(|_| format!("127.0.0.1:{}", free_port()));
    for (member, address) in addresses.iter().enumerate() {
        cluster.terminate(member).await;
        cluster.set_member_arguments(member, &[format!("--listen-namespace=team={address}")]);
        cluster.restart(member).await;
    }
    let urls = addresses.map(|address| format!("http://{address}"));
    let has_all = async || {
        let list = Api::new(&urls[0]).request("POST", "/v3/cluster/member/list", "{}").await.text().await.unwrap();
        urls.iter().all(|url| list.contains(url))
    };
    eventually("all three are listed", TIMEOUT, has_all).await;
    cluster.kill(2);
    assert!(has_all().await, "a member that is down stays in the list");
    cluster.stop().await;
}
