//! A protection protects, a renewal keeps what was not mentioned, and a trial leaves real data alone.

use crate::cli::configuration::{run, start_shop, write_file};
use crate::cli::delivery::WAIT_FOR;
use crate::support::rest_client::start_node;

#[test]
fn guard_and_schema_take_the_patterns_of_roles() {
    let (_node, shell) = start_shop();
    write_file(&shell, "schema.json", r#"{"properties":{"legacy":{"maxLength":3}}}"#);
    run(&shell, "schema set 'shop/*' schema.json", 0);
    run(&shell, "put shop/legacy longer", 1);
    run(&shell, "guard 'shop/*' --lock deploy", 0);
    run(&shell, "put shop/legacy new", 4);
    for line in ["guard 'shop/*/pool' --lock deploy", "schema set 'shop*' schema.json"] {
        assert!(run(&shell, line, 1).contains("no pattern"), "{line}");
    }
    assert!(run(&shell, "secret add shop/db", 2).contains("write shop/db/"));
    run(&shell, "guard 'shop/*' --remove && $TENURE schema remove 'shop/*' && $TENURE put shop/legacy longer", 0);
}

#[test]
fn write_fails_once_any_enclosing_lock_is_lost() {
    let (_node, shell) = start_shop();
    run(&shell, "ns add other", 0);
    write_file(&shell, "job", r#"env -u TENURE_FENCE $TENURE --ns default lock break outer && exec $TENURE "$@""#);
    for (inner, write, code) in [
        ("sem inner --limit 2", "put k v", 4),
        ("lock inner", "put k v --fence inner=$TENURE_FENCING_TOKEN", 4),
        ("lock inner", "secret add k", 4),
        ("--endpoints $TENURE_ENDPOINTS,$TENURE_ENDPOINTS/ lock inner", "put k v", 4),
        ("--ns other lock inner", "put k v", 0),
        ("--ns other lock inner -- $TENURE --ns default lock last", "put k v", 4),
    ] {
        run(&shell, &format!("lock outer -- $TENURE {inner} -- sh -c 'sh job {write}'"), code);
    }
}

#[tokio::test]
async fn etcds_api_checks_the_fence_in_its_metadata() {
    let (node, api) = start_node().await;
    let put = crate::support::http_client()
        .post(format!("{}/v3/kv/put", node.url()))
        .header("grpc-metadata-tenure-fence", "a=1");
    let refusal = put.body(r#"{"key":"aw==","value":"dg=="}"#).send().await.unwrap().text().await.unwrap();
    assert!(refusal.contains("etcdserver: fenced: "), "{refusal}");
    api.expect_status(404, "GET /v1/kv/k", "").await;
}

#[test]
fn plan_is_refused_if_it_would_lose_a_setting() {
    let (_node, shell) = start_shop();
    let before = shell.put("shop/manual", "1") - 1;
    for command in ["apply base.yaml --prefix shop/", &format!("revert shop/ --to {before}")] {
        for options in ["--yes", "--dry-run"] {
            assert!(run(&shell, &format!("{command} {options} --exclude manaul"), 2).contains("matches no key"));
        }
        run(&shell, &format!("{command} --dry-run --exclude legacy"), 0);
    }
    run(&shell, "apply base.yaml --prefix shop/ --yes --keep-extra --exclude manaul", 0);
    for value in ["old", "other"] {
        run(&shell, &format!("put shop/legacy {value} --ttl 1h"), 0);
        assert!(run(&shell, "apply base.yaml --prefix shop/ --yes", 4).contains("ttl shop/legacy --clear"));
    }
    assert_eq!(run(&shell, "get shop/manual", 0), "1");
    run(&shell, "ttl shop/legacy --clear && $TENURE apply base.yaml --prefix shop/ --yes", 0);
}

#[test]
fn piped_error_message_does_not_replace_the_settings() {
    let (_node, shell) = start_shop();
    let apply = "version && echo '404: Not Found' | $TENURE apply - --prefix shop/ --yes";
    assert!(run(&shell, apply, 1).contains("--from yaml"));
    run(&shell, "version && echo 'legacy: new' | $TENURE apply - --prefix shop/ --yes", 0);
    run(&shell, &format!("{apply} --from yaml"), 0);
}

#[test]
fn read_from_before_the_first_write_sees_an_empty_store() {
    let (_node, shell) = start_shop();
    assert!(run(&shell, "diff shop/ --from 1h", 0).contains("added    shop/legacy"));
    run(&shell, "get shop/legacy --at 1h", 3);
    run(&shell, "revert shop/ --to 1h --yes", 9);
    run(&shell, "put a 1 && $TENURE compact 3 --yes", 0);
    run(&shell, "diff shop/ --from 1h", 9);
}

#[test]
fn list_that_stops_at_its_limit_says_so() {
    let (_node, shell) = start_shop();
    shell.put("shop/legacy", "new");
    for (line, is_cut) in [
        ("log -n 4", true),
        ("log -n 5", false),
        ("history shop/legacy -n 1", true),
        ("history shop/legacy -n 2", false),
    ] {
        assert_eq!(run(&shell, line, 0).contains("raise -n"), is_cut, "{line}");
    }
}

#[test]
fn renewal_keeps_what_is_not_mentioned() {
    let (_node, shell) = start_shop();
    assert!(run(&shell, "put k {} --ttl 1h && $TENURE patch k '{\"a\":1}' && $TENURE ttl k", 0).contains("left of"));
    let show = || shell.run(&["cert", "show", "tls/n1.crt", "-o", "json"]).stdout_json();
    run(&shell, "cert issue --init --server n1 --san a.example,10.0.0.1 --lasts 5y && chmod 640 tls/n1.key", 0);
    let first = show();
    run(&shell, "cert issue --server n1 && ls -l tls/n1.key | grep -q ^-rw-r-----", 0);
    let year = |facts: &serde_json::Value| facts["not_after"].as_str().unwrap()[..4].to_owned();
    assert_eq!((&show()["names"], year(&show())), (&first["names"], year(&first)));
    assert!(run(&shell, "cert issue --client n1", 4).contains("another holder"));
    assert!(run(&shell, "cert revoke tls/n1.crt", 0).contains("also revoking tls/replaced/n1/"));
}

#[test]
fn watch_runs_no_command_with_a_value_that_it_cannot_pass() {
    let (_node, shell) = start_shop();
    run(&shell, "version && head -c 150000 /dev/zero | tr '\\0' x | $TENURE put big", 0);
    assert!(run(&shell, "watch big --initial -- touch ran", 1).contains("--stdin-only"));
    assert!(!shell.file_path("ran").exists());
    let script = r#"$TENURE watch big --initial --stdin-only -- sh -c 'echo "${TENURE_VALUE-unset}"; cat' >got &
        trap "kill $!" EXIT; wait_for unset got; wait_for xxxx got"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
}

#[test]
fn timeout_reaches_the_children_of_a_job_once() {
    let (_node, shell) = start_shop();
    write_file(&shell, "job", "trap 'echo stopped' TERM; touch started; sleep 600; sleep 1");
    let script = r#"setsid $TENURE lock job -- sh job >said & until [ -e started ]; do sleep 0.1; done
        sleep 0.2; kill $!; kill $!; wait $!; cat said"#;
    shell.run_script(script).assert_success().assert_stdout("stopped\n");
}

#[test]
fn bench_leaves_the_store_as_it_was() {
    let (_node, shell) = start_shop();
    let describe = || run(&shell, "log && $TENURE ns ls -o ndjson | wc -l", 0);
    let before = describe();
    for load in ["put -n 50 -c 2", "get -n 50 -c 2 --key-space 10 --grpc", "cas -d 50ms"] {
        run(&shell, &format!("bench {load}"), 0);
    }
    let interrupt = r#"$TENURE bench put -c 1 --rate 10 -d 10m & until $TENURE ns ls | grep -q bench-; do sleep 0.1; done
        kill $!; wait $!"#;
    shell.run_script(interrupt).assert_exit_code(143);
    assert_eq!(describe(), before);
}
