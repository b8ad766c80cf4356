//! `--rolling`: a fleet takes a change in turns, and a bad one stops at the first instance.

use super::configuration::{start_shop, write_file};
use super::delivery::WAIT_FOR;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::{binary_path, eventually, http_client_builder};
use futures_util::future::join_all;
use serde_json::Value;
use std::convert::Infallible;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tenure_test_support::ports::free_port;
use tokio::process::{Child, Command};

/// `fleet PATTERN COUNT` waits until that many instances have a status that matches.
const FLEET: &str = r#"
    fleet() {
        for _ in $(seq 300); do [ "$($TENURE discover rolling.shop | grep -c -e "$1")" = "$2" ] && return; sleep 0.1; done
        echo "not $2 of $1" >&2; $TENURE discover rolling.shop >&2; cat log* >&2; exit 1
    }
    trap 'kill $pids' EXIT
"#;

#[test]
fn bad_variables_stop_at_the_first_instance_and_stay_out_of_the_cache() {
    let (_node, shell) = start_shop();
    write_file(&shell, "app", "echo $DB_POOL >>started; [ $DB_POOL -gt 0 ] 2>/dev/null && exec sleep 1000");
    let script = r#"
        start() {
            $TENURE run --prefix shop/ --restart --rolling shop --settle 3s --debounce 1ms --cache cache -- sh app >log$1 2>&1 &
            pids="$pids $!"
        }
        start 1; start 2
        fleet 'revision=2 state=current' 2
        bad=$($TENURE put shop/db/pool 4O -o value)
        fleet "failed=$bad revision=2 state=fell-back" 1; fleet 'revision=2 state=held' 1
        start 3
        fleet 'revision=2 state=held' 2
        [ "$(grep -c 4O started)" = 1 ] && ! grep -q 4O cache || exit 1
        $TENURE undo $bad --yes
        fleet state=current 3
        [ "$(wc -l <started)" -eq 5 ]"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn instance_whose_fallback_fails_too_keeps_its_turn_until_a_fix() {
    let (_node, shell) = start_shop();
    write_file(&shell, "app", "echo $DB_POOL >>started$1; [ ! -e broken -o $DB_POOL = 50 ] && exec sleep 1000");
    let script = r#"
        for n in 1 2; do
            $TENURE run --prefix shop/ --restart --rolling shop --settle 1s -- sh app $n >log$n 2>&1 &
            pids="$pids $!"
        done
        fleet state=current 2
        touch broken; $TENURE put shop/db/pool 30
        fleet state=failing 1
        $TENURE put shop/db/pool 40
        for _ in $(seq 300); do grep -q 40 started? && break; sleep 0.1; done
        [ "$(grep -l -e 30 -e 40 started? | wc -l)" -eq 1 ] || exit 1
        fixed=$($TENURE put shop/db/pool 50 -o value)
        fleet "revision=$fixed state=current" 2"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn count_of_turns_can_change() {
    let (_node, shell) = start_shop();
    let script = r#"
        for count in 1 2; do
            for n in 1 2 3; do
                $TENURE run --prefix shop/ --restart --rolling shop --settle 2s --at-once $count -- sleep 1000 >log$n 2>&1 &
                pids="$pids $!"
            done
            fleet state=current 3
            revision=$($TENURE put shop/db/pool 3$count -o value)
            fleet state=waiting $((3 - count)); fleet state=changing $count
            fleet "revision=$revision state=current" 3
            kill $pids; pids=; fleet state= 0
        done"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn failure_outlasts_the_fleet_and_reaches_whoever_waits() {
    let (_node, shell) = start_shop();
    write_file(&shell, "app", "echo $DB_POOL >>started; [ $DB_POOL -gt 0 ] 2>/dev/null && exec sleep 1000");
    let script = r#"
        start() {
            $TENURE run --prefix shop/ --restart --rolling shop --settle 1s --debounce 1ms -- sh app >>log 2>&1 &
            pids=$!
        }
        start; $TENURE discover rolling.shop --rollout shop/ --wait 30s || exit 1
        $TENURE put other 1; $TENURE put other 2; $TENURE compact --keep-revisions 0
        $TENURE discover rolling.shop --rollout shop/ --wait 30s || exit 1
        bad=$($TENURE put shop/db/pool 4O -o value)
        $TENURE discover rolling.shop --rollout $bad 2>said; [ $? = 10 ] || exit 2
        grep -q ":$pids: the command ended" said && grep -q " undo $bad" said || exit 3
        kill $pids; wait $pids; start
        fleet 'revision=2 state=held' 1
        [ "$(grep -c 4O started)" = 1 ] && [ -z "$($TENURE discover 2>&1 | grep @)" ] || exit 4
        $TENURE undo $bad --yes
        $TENURE discover rolling.shop --rollout shop/ --wait 30s || exit 5
        $TENURE discover rolling.shop --rollout $bad; [ $? = 10 ] || exit 6
        $TENURE discover rolling.shop --rollout 9999 --wait 100ms; [ $? = 8 ]"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn corrected_template_is_rolled_out_and_a_new_host_gets_the_last_good_file() {
    let (_node, shell) = start_shop();
    let script = r#"
        start() {
            $TENURE render t --to out$1 --check '! grep -q typo {}' --rolling shop --settle 1ms -- true >log$1 2>&1 &
            pids="$pids $!"
        }
        echo old | tee out1 out2; echo '{{ key("shop/db/pool") }} typo' >t
        start 1; start 2; fleet state=fell-back 1; fleet state=held 1
        echo '{{ key("shop/db/pool") }}' >t; sleep 15; fleet state=current 2
        $TENURE put shop/db/pool typo; fleet state=held 1
        echo packaged default >out4
        start 3; start 4; fleet "revision=2 state=held" 3
        [ "$(cat out? | xargs)" = '20 20 20 20' ]"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn deploy_and_crash_loop_do_not_keep_a_change_out() {
    let (_node, shell) = start_shop();
    write_file(&shell, "app", "echo $DB_POOL >>started; while [ ! -e gone-$DB_POOL ]; do sleep 0.1; done; exit 1");
    let script = r#"
        start() {
            $TENURE run --prefix shop/ --restart --rolling shop --settle 2s --debounce 1ms -- sh app >>log 2>&1 &
            pids=$!
        }
        start; fleet state=current 1
        $TENURE put shop/db/pool 30; fleet state=changing 1
        kill $pids; wait $pids; start
        $TENURE discover rolling.shop --rollout shop/ --wait 30s || exit 1
        touch gone-30; wait $pids
        $TENURE put shop/db/pool 40; start
        $TENURE discover rolling.shop --rollout shop/ --wait 30s || exit 2
        [ "$(uniq started | xargs)" = '20 30 40' ]"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn next_instance_tries_after_a_turn_is_cut_short() {
    let (_node, shell) = start_shop();
    let app = "import os, socket, sys, time
while os.environ['DB_POOL'] == '30' and not os.path.exists('database'): time.sleep(0.1)
server = socket.create_server(('127.0.0.1', int(sys.argv[1])))
while True: server.accept()[0].close()";
    write_file(&shell, "app", app);
    let script = r#"
        start() {
            $TENURE run --prefix shop/ --restart --rolling shop --settle 1s --ttl 3s --health tcp://127.0.0.1:$1 -- \
                python3 app $1 >log$1 2>&1 &
            pids="$pids $!"
        }
        start $ONE; start $OTHER; fleet state=current 2
        $TENURE put shop/db/pool 30; fleet state=changing 1
        hung=$($TENURE discover rolling.shop | sed -n 's/^[^ 	]*:\([0-9]*\).*state=changing.*/\1/p')
        sleep 1; kill $hung; wait $hung; fleet state=changing 1
        touch database
        $TENURE discover rolling.shop --rollout shop/ --wait 30s && fleet state=current 1"#;
    let ports = format!("ONE={} OTHER={}", free_port(), free_port());
    shell.run_script(&format!("{ports}{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn instance_that_may_not_register_still_takes_turns_and_falls_back() {
    let (_node, shell) = start_shop();
    write_file(&shell, "app", "echo $DB_POOL >>started; [ $DB_POOL -gt 0 ] && exec sleep 1000");
    let script = r#"
        $TENURE auth enable --user root:secret && $TENURE role add app --read shop/ --take-semaphore rolling.shop &&
            $TENURE user add app:secret --role app || exit 1
        $TENURE --user app:secret run --prefix shop/ --restart --rolling shop --settle 200ms -- sh app >log 2>&1 &
        pids=$!
        wait_for 20 started; $TENURE put shop/db/pool 30; wait_for 'is in effect' log
        $TENURE put shop/db/pool 0; wait_for 'does not work' log; sleep 2
        [ "$(xargs <started)" = '20 30 0 30' ] || { cat started log >&2; exit 2; }"#;
    shell.run_script(&format!("{WAIT_FOR}{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn restored_value_that_fails_is_not_in_effect() {
    let (_node, shell) = start_shop();
    write_file(&shell, "app", "[ ! -e revoked-$PW ] && exec sleep 1000");
    let script = r#"
        $TENURE put secrets/pw old; $TENURE snapshot save saved; $TENURE put secrets/pw new
        for n in 1 2; do
            $TENURE run --prefix shop/ --prefix secrets/ --restart --rolling shop --settle 1s -- sh app >log$n 2>&1 &
            pids="$pids $!"
        done
        fleet state=current 2
        touch revoked-old; $TENURE snapshot restore saved --confirm tenure
        $TENURE discover rolling.shop --rollout secrets/ --wait 30s 2>said; [ $? = 10 ] || exit 1
        grep -q 'a restore' said || exit 2
        fleet state=fell-back 1; fleet state=held 1
        ! $TENURE get --prefix services/ | grep -w -e old -e new -e pw || exit 3
        $TENURE put secrets/pw newer
        $TENURE discover rolling.shop --rollout secrets/ --wait 30s"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn good_file_that_fails_on_one_host_is_tried_there_once() {
    let (_node, shell) = start_shop();
    let script = r#"
        start() {
            $TENURE render t --to out$1 --rolling shop --settle 1ms -- sh -c "$2" >log$1 2>&1 &
            pids="$pids $!"
        }
        echo '{{ key("shop/db/pool") }}' >t; echo default >out2
        start 1 true; fleet state=current 1
        start 2 'cat out2 >>seen; grep -q default out2'; fleet state=fell-back 1
        sleep 3; [ "$(xargs <seen)" = '20 default' ]"#;
    shell.run_script(&format!("{FLEET}{script}")).assert_success();
}

#[test]
fn render_puts_the_last_good_file_back() {
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", "{{ key('shop/db/pool') }}\n");
    let script = r#"
        $TENURE render t.j2 --to out --rolling shop --settle 1ms --debounce 1ms -- sh -c 'cat out >>seen; ! grep -q 4O out' >log 2>&1 &
        pids=$!
        fleet state=current 1
        $TENURE put shop/db/pool 4O; fleet state=fell-back 1
        [ "$(cat out)" = 20 ] || exit 1
        $TENURE put shop/db/pool 40; wait_for 40 seen
        $TENURE del shop/db/pool; fleet state=blocked 1"#;
    shell.run_script(&format!("{WAIT_FOR}{FLEET}{script}")).assert_success();
    assert_eq!(std::fs::read_to_string(shell.file_path("seen")).unwrap(), "20\n4O\n20\n40\n");
}

#[test]
fn render_falls_back_to_what_an_earlier_process_replaced() {
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", "{{ key('shop/db/pool') }}\n");
    write_file(&shell, "out", "good\n");
    let script = r"
        $TENURE render t.j2 --to out --once -- false
        $TENURE render t.j2 --to out --rolling shop --settle 1ms -- grep -q good out >log 2>&1 &
        pids=$!
        fleet state=fell-back 1";
    shell.run_script(&format!("{WAIT_FOR}{FLEET}{script}")).assert_success();
    assert_eq!(std::fs::read_to_string(shell.file_path("out")).unwrap(), "good\n");
}

/// Answers with `POOL`. It crashes unless that is a number, and never becomes healthy with 0. With 500, it crashes
/// soon after it has settled. It is unhealthy while a file `down-POOL` or `down-PORT` exists.
const SERVER: &str = r#"
import http.server, os, signal, sys, time
pool = int(os.environ["POOL"])
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if pool and not any(os.path.exists(f"down-{n}") for n in (pool, sys.argv[1])) else 503)
        self.send_header("Content-Length", str(len(str(pool))))
        self.end_headers()
        self.wfile.write(str(pool).encode())
    def log_message(self, *_):
        pass
time.sleep(0.3)
signal.alarm(2 if pool == 500 else 0)
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"#;

async fn fetch(port: u16) -> Option<String> {
    let response = http_client_builder().build().unwrap().get(format!("http://127.0.0.1:{port}/")).send().await;
    response.ok()?.error_for_status().ok()?.text().await.ok()
}

fn start_instance(dir: &Path, endpoints: &str, port: u16) -> Child {
    let mut command = Command::new(binary_path());
    command.args([
        "--endpoints",
        endpoints,
        "run",
        "--prefix",
        "shop/",
        "--restart",
        "--rolling",
        "shop",
        "--ttl",
        "4s",
    ]);
    command.args(["--check", &format!("http://127.0.0.1:{port}/"), "--settle", "1s", "--healthy-within", "5s"]);
    command.args(["--", "python3", "-c", SERVER, &port.to_string()]);
    command.current_dir(dir).stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap()
}

fn start_nginx(dir: &Path, port: u16, backends: &[u16]) -> Child {
    let servers =
        backends.iter().map(|port| format!("server 127.0.0.1:{port} max_fails=0;")).collect::<Vec<_>>().concat();
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};")).concat();
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}} http {{ access_log off; {paths} upstream shop {{ {servers} }} \
         server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://shop; proxy_next_upstream error http_503; }} }} }}"
    );
    std::fs::write(dir.join("nginx.conf"), config).unwrap();
    Command::new("nginx")
        .arg("-p")
        .arg(dir)
        .args(["-c", "nginx.conf", "-e", "nginx.log"])
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

/// Returns the process id and the state of each instance.
async fn list_states(api: &Api) -> Vec<(u32, String)> {
    let (_, listed) = api.send("GET /v1/kv?prefix=services/rolling.shop/", "").await;
    let parse = |item: &Value| {
        let value: Value = serde_json::from_str(item["value"].as_str()?).ok()?;
        Some((item["key"].as_str()?.rsplit(':').next()?.parse().ok()?, value["meta"]["state"].as_str()?.to_owned()))
    };
    listed["items"].as_array().into_iter().flatten().filter_map(parse).collect()
}

/// Returns the instance that is changing.
async fn wait_for_a_turn(api: &Api, instances: &[Child]) -> usize {
    loop {
        if let Some((pid, _)) = list_states(api).await.iter().find(|(_, state)| state == "changing") {
            return instances.iter().position(|instance| instance.id() == Some(*pid)).unwrap();
        }
    }
}

/// Starts the instances that have exited again, as a supervisor would, until all leave the change alone and serve
/// `pool`.
async fn restart_until_held(
    api: &Api,
    instances: &mut [Child],
    ports: &[u16],
    pool: &str,
    start: impl Fn(u16) -> Child,
) {
    let supervise = async {
        let is_behind = |(_, state): &&(u32, String)| state == "held" || state == "fell-back";
        while list_states(api).await.iter().filter(is_behind).count() < ports.len() {
            for (instance, port) in instances.iter_mut().zip(ports) {
                if instance.try_wait().unwrap().is_some() && fetch(*port).await.is_none() {
                    *instance = start(*port);
                }
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(3 * TIMEOUT, supervise).await.expect("all instances hold back");
    assert_eq!(join_all(ports.iter().copied().map(fetch)).await, vec![Some(pool.to_owned()); ports.len()]);
}

async fn wait_for_fleet(api: &Api, ports: &[u16], pool: &str, fell_back: usize) {
    eventually(&format!("all serve {pool}"), 3 * TIMEOUT, async || {
        let states = list_states(api).await;
        let count = |wanted: &str| states.iter().filter(|(_, state)| state == wanted).count();
        let settled = if fell_back == 0 { count("current") } else { count("held") + fell_back };
        let answers = join_all(ports.iter().copied().map(fetch)).await;
        (count("fell-back"), settled) == (fell_back, ports.len())
            && answers.iter().all(|text| text.as_deref() == Some(pool))
    })
    .await;
}

/// Runs `work` under constant requests, none of which may fail. At most one of the five instances may be down besides
/// those that were killed.
async fn require_service_during(proxy: u16, ports: &[u16], killed: usize, work: impl Future<Output = ()>) {
    let request_forever = async {
        loop {
            assert!(fetch(proxy).await.is_some(), "VIOLATION: a request through nginx has failed");
            let serving = join_all(ports.iter().copied().map(fetch)).await.iter().flatten().count();
            assert!(serving + killed >= 4, "VIOLATION: only {serving} instances serve");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = work => {}
        never = request_forever => { let _: Infallible = never; }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs nginx: .ci/run proxies"]
async fn four_of_five_instances_always_serve_behind_nginx() {
    let (mut cluster, dir) = (Cluster::start(3, &[]).await, tempfile::tempdir().unwrap());
    let leader = cluster.wait_for_leader().await;
    let api = cluster.client((leader + 1) % 3);
    let endpoints = (0..3).map(|at| cluster.client_address((leader + at) % 3)).collect::<Vec<_>>().join(",");
    api.put("shop/pool", "20").await;
    let (proxy, ports) = (free_port(), [(); 5].map(|()| free_port()));
    let _nginx = start_nginx(dir.path(), proxy, &ports);
    let mut instances = ports.map(|port| start_instance(dir.path(), &endpoints, port));
    wait_for_fleet(&api, &ports, "20", 0).await;

    let changes = async {
        api.put("shop/pool", "30").await;
        wait_for_fleet(&api, &ports, "30", 0).await;
        for bad in ["4O", "0"] {
            api.put("shop/pool", bad).await;
            wait_for_fleet(&api, &ports, "30", 1).await;
            api.expect_status(200, "POST /v1/undo?prefix=shop/", "").await;
            wait_for_fleet(&api, &ports, "30", 0).await;
        }
        api.put("shop/pool", "40").await;
        wait_for_a_turn(&api, &instances).await;
        api.put("shop/pool", "50").await;
        wait_for_fleet(&api, &ports, "50", 0).await;
        api.put("shop/pool", "60").await;
        wait_for_a_turn(&api, &instances).await;
        cluster.kill(leader);
        wait_for_fleet(&api, &ports, "60", 0).await;
    };
    require_service_during(proxy, &ports, 0, changes).await;

    let start = |port| start_instance(dir.path(), &endpoints, port);
    // One instance is killed in its turn, and one is stopped by a liveness probe while it hangs.
    let stop_in_turn = async {
        for (pool, signal, delay_ms) in [("70", "-KILL", 0), ("0", "-TERM", 2000)] {
            api.put("shop/pool", pool).await;
            let at = wait_for_a_turn(&api, &instances).await;
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            Command::new("kill").args([signal, &instances[at].id().unwrap().to_string()]).status().await.unwrap();
            instances[at].wait().await.unwrap();
            eventually("its program has ended", TIMEOUT, async || fetch(ports[at]).await.is_none()).await;
            // The next instance tries the change. The good one then reaches all, and the one that hangs fails.
            instances[at] = start(ports[at]);
            wait_for_fleet(&api, &ports, "70", usize::from(pool == "0")).await;
        }
    };
    require_service_during(proxy, &ports, 1, stop_in_turn).await;

    // By the time the first instance crashes, the second has begun its turn.
    let crash_late = async {
        api.put("shop/pool", "500").await;
        wait_for_a_turn(&api, &instances).await;
        restart_until_held(&api, &mut instances, &ports, "70", start).await;
    };
    require_service_during(proxy, &ports, 1, crash_late).await;

    let down = |name: u16| dir.path().join(format!("down-{name}"));
    let change_beside_an_unhealthy_instance = async {
        std::fs::write(down(ports[0]), "").unwrap();
        tokio::time::sleep(Duration::from_secs(5)).await;
        api.put("shop/pool", "80").await;
        tokio::time::sleep(Duration::from_secs(3)).await;
        std::fs::remove_file(down(ports[0])).unwrap();
        wait_for_fleet(&api, &ports, "80", 0).await;
    };
    require_service_during(proxy, &ports, 0, change_beside_an_unhealthy_instance).await;

    // The database fails over, and the new one takes longer than `--healthy-within`.
    [80, 90].into_iter().for_each(|pool| std::fs::write(down(pool), "").unwrap());
    api.put("shop/pool", "90").await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    std::fs::remove_file(down(90)).unwrap();
    wait_for_fleet(&api, &ports, "90", 0).await;
}
