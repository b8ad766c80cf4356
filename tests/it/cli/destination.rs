//! Commands, their children, their suggestions and the server's links all mean the cluster and namespace that the user
//! chose.

use super::{Shell, run_to_completion};
use crate::support::{Node, TempDataDir, start_server};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::mpsc;
use tenure_test_support::skip::is_skipped_without;

/// The environment and the `current` context point to `prod`. The contexts `staging` and `team` point to `staging`.
/// The key `where` says which of them a command has reached.
struct TwoClusters {
    shell: Shell,
    staging: Node,
    _prod: Node,
}

impl TwoClusters {
    fn start() -> Self {
        let (prod, staging) = (start_server(), start_server());
        let shell = Shell::new(&prod.url());
        for (name, node) in [("prod", &prod), ("staging", &staging)] {
            let fill = format!(
                "export TENURE_ENDPOINTS={}; $TENURE ns create team && $TENURE put where {name} && \
                 $TENURE --ns team put where {name}-team",
                node.url()
            );
            shell.run_script(&fill).assert_success();
        }
        let (prod_url, url) = (prod.url(), staging.url());
        write_contexts(
            &shell,
            &format!(
                "current = 'prod'\n[contexts.prod]\nendpoints = ['{prod_url}']\nnamespace = 'team'\n\
                 [contexts.staging]\nendpoints = ['{url}']\n\
                 [contexts.team]\nendpoints = ['{url}']\nnamespace = 'team'\n\
                 [contexts.anywhere]\nnamespace = 'default'\n"
            ),
        );
        Self { shell, staging, _prod: prod }
    }
}

fn write_contexts(shell: &Shell, text: &str) {
    std::fs::create_dir_all(shell.file_path(".config/tenure")).unwrap();
    std::fs::write(shell.file_path(".config/tenure/config.toml"), text).unwrap();
}

/// Starts a server that gives every request this response. Returns its URL and the heads of the requests.
pub(super) fn start_mock(response: &'static str) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, heads) = mpsc::channel();
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let lines = BufReader::new(&socket).lines().map_while(Result::ok);
            sender.send(lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")).ok();
            socket.write_all(response.as_bytes()).ok();
            // Closing with an unread body would reset the connection.
            std::io::copy(&mut socket, &mut std::io::sink()).ok();
        }
    });
    (url, heads)
}

const OK: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

#[test]
fn typed_context_wins_over_the_environment_and_loses_to_flags() {
    let clusters = TwoClusters::start();
    for (line, reached, note) in [
        ("$TENURE --context staging", "staging", "--context staging overrides TENURE_ENDPOINTS"),
        (
            "TENURE_NAMESPACE=team $TENURE --context staging",
            "staging",
            "--context staging overrides TENURE_ENDPOINTS, TENURE_NAMESPACE",
        ),
        ("TENURE_NAMESPACE=team $TENURE --context prod", "prod-team", ""),
        ("TENURE_NAMESPACE=team $TENURE --context anywhere", "prod", "--context anywhere overrides TENURE_NAMESPACE"),
        ("$TENURE --context team --endpoints $TENURE_ENDPOINTS --ns default", "prod", ""),
        ("TENURE_CONTEXT=staging $TENURE", "prod", ""),
    ] {
        let ran = clusters.shell.run_script(&format!("{line} get where")).assert_success().assert_stdout(reached);
        assert_eq!(ran.stderr.trim_start_matches("note: ").trim_end(), note, "{line}");
    }
}

#[test]
fn credentials_in_the_environment_do_not_go_to_a_typed_context() {
    let (url, heads) = start_mock(OK);
    let shell = Shell::new("127.0.0.1:1");
    write_contexts(&shell, &format!("[contexts.c]\nendpoints = ['{}']\n", url.trim_start_matches("http://")));
    for variables in [
        "TENURE_TOKEN=canary",
        "TENURE_USER=ann:canary",
        "TENURE_USER=ann TENURE_PASSWORD_FILE=canary",
        "TENURE_CA=canary TENURE_CERT=canary TENURE_KEY_FILE=canary",
    ] {
        for command in ["get k", "run --prefix p -- true"] {
            let ran = shell.run_script(&format!("{variables} $TENURE --context c {command}"));
            assert!(ran.stderr.contains(variables.split('=').next().unwrap()), "{}", ran.stderr);
            assert!(!ran.stderr.contains("canary"), "{}", ran.stderr);
            assert!(!heads.try_recv().unwrap().contains("authorization"), "{variables}");
        }
    }
    shell.run_script("TENURE_TOKEN=canary $TENURE --context c --token typed get k").assert_success();
    assert!(heads.try_recv().unwrap().contains("authorization: Bearer typed"));
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn every_child_reaches_the_cluster_and_namespace_of_its_parent() {
    let clusters = TwoClusters::start();
    let shell = &clusters.shell;
    // The second command ignores the contexts, as a client library does.
    let child = "cd /; $TENURE get where; env -u TENURE_CONTEXT TENURE_CLIENT_CONFIG=/dev/null $TENURE get where";
    std::fs::write(shell.file_path("child"), child).unwrap();
    std::fs::write(shell.file_path("template"), "text").unwrap();
    let flags = format!("--endpoints {} --ns team", clusters.staging.url());
    for (options, reached) in
        [("--context staging", "staging"), ("--context team", "staging-team"), (&flags, "staging-team")]
    {
        for command in [
            "watch where --mode signal=HUP -- sh child",
            "run --prefix none/ --allow-empty -- sh child",
            "lock l -- sh child",
            "sem s --limit 1 -- sh child",
            "elect e -- sh child",
            "lease hold -- sh child",
            "register web/1 -- sh child",
            "discover web --template template --to rendered --once --allow-empty -- sh child",
            "edit where",
        ] {
            let line = format!("rm -f rendered; EDITOR='sh child' TENURE_NAMESPACE=other $TENURE {options} {command}");
            let ran = shell.run_script(&line).assert_success();
            assert_eq!(ran.stdout_text(), reached.repeat(2), "{line}: {}", ran.stderr);
        }
    }
}

#[test]
fn child_gets_the_credentials_of_its_parent_with_absolute_paths() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    shell.run_script("echo secret >pw; $TENURE auth enable --password-file pw && $TENURE put k v").assert_success();
    let line = "rm .config/tenure/logins.json; TENURE_TOKEN=stale $TENURE --user root --password-file pw \
                run --prefix none/ --allow-empty -- sh -c 'cd /; $TENURE get k'";
    shell.run_script(line).assert_success().assert_stdout("v");
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn suggested_commands_repeat_only_the_typed_options() {
    let clusters = TwoClusters::start();
    let (shell, url) = (&clusters.shell, clusters.staging.url());
    shell.run(&["--context", "team", "put", "dir/a", "found"]).assert_success();
    for (environment, typed) in [
        (":".to_owned(), "--context team ".to_owned()),
        ("unset TENURE_ENDPOINTS; export TENURE_CONTEXT=team".to_owned(), String::new()),
        (format!("export TENURE_ENDPOINTS={url} TENURE_NAMESPACE=team"), String::new()),
        ("export TENURE_NAMESPACE=default".to_owned(), format!("--endpoints {url} --ns team ")),
    ] {
        let hint = shell.run_script(&format!("{environment}; $TENURE {typed} get dir/")).assert_exit_code(3).stderr;
        let suggested = hint.split('`').nth(1).unwrap();
        assert_eq!(suggested, format!("tenure {typed}get --prefix dir/"));
        let suggested = suggested.replacen("tenure", "$TENURE", 1);
        shell.run_script(&format!("{environment}; {suggested} -o value")).assert_stdout("found\n");
    }
    // This hint is the server's.
    shell.run(&["--context", "staging", "ns", "set", "team", "--max-keys", "2"]).assert_success();
    let refused = shell.run(&["--context", "team", "put", "third", "v"]).stderr;
    assert!(refused.contains("`tenure --context team namespace set team --max-keys N`"), "{refused}");
    let findings = shell.run(&["--context", "team", "doctor"]);
    let findings = findings.stdout_text();
    assert!(findings.contains("$ tenure --context team --ns default snapshot save"), "{findings}");
}

#[test]
fn curl_line_names_tls_files_by_absolute_path() {
    let shell = Shell::new("127.0.0.1:1");
    shell.run(&["cert", "init"]).assert_success();
    let printed = shell.run(&["--ca", "tls/ca.crt", "--ns", "team", "--curl", "get", "k"]).assert_success();
    let ca = shell.dir.path().canonicalize().unwrap().join("tls/ca.crt");
    printed.assert_stdout(&format!("curl --cacert {} 'https://127.0.0.1:1/v1/kv/k?ns=team'\n", ca.display()));
}

#[test]
fn links_in_responses_keep_the_namespace() {
    if is_skipped_without("curl", "following links") {
        return;
    }
    let node = start_server();
    let shell = Shell::new(&node.url());
    shell.run(&["ns", "create", "team"]).assert_success();
    for (options, target, expected) in [
        ("-X PUT -d first", "/v1/kv/a?ns=team", "first"),
        ("-X PUT -d second -H Tenure-Namespace:team", "/v1/kv/Yg?key_encoding=base64url", "second"),
        ("-H Tenure-Namespace:team", "/v1/kv?limit=1", r#""key":"b""#),
        ("", "/v1/kv?limit=1&ns=team", r#""key":"b""#),
        (r#"-d '{"name":"mine"}'"#, "/v1/roles?ns=team", r#""name":"mine""#),
    ] {
        let head = shell.run_script(&format!("curl -si {options} '{}{target}'", shell.url)).assert_success();
        let link = head.stdout_text().lines().find_map(|line| {
            line.strip_prefix("location: ").or_else(|| line.strip_prefix("link: <")?.split('>').next())
        });
        let follow = format!("curl -sf '{}{}'", shell.url, link.unwrap());
        let followed = shell.run_script(&follow).assert_success();
        assert!(followed.stdout_text().contains(expected), "{follow}: {}", followed.stdout_text());
    }
}

#[test]
fn restore_reads_the_namespace_that_the_context_selects() {
    let backups = tempfile::tempdir().unwrap();
    let place = backups.path().to_str().unwrap();
    let data = TempDataDir::new();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let node = runtime.block_on(Node::start_with(&data, &["--backup-to", place]));
    let shell = Shell::new(&node.url());
    write_contexts(&shell, &format!("[contexts.team]\nendpoints = ['{}']\nnamespace = 'team'\n", shell.url));
    shell
        .run_script("$TENURE put k default && $TENURE ns create team && $TENURE --ns team put k team")
        .assert_success();
    shell.run(&["--ns", "team", "put", "second", "key"]).assert_success();
    // Wait until the backup has both keys of the namespace.
    let wait = format!(
        "for i in $(seq 300); do rm -rf d; $TENURE --ns team restore --from {place} --data-dir d -o json | \
         grep -q '\"keys\":2' && exit; sleep 0.2; done; exit 1"
    );
    shell.run_script(&wait).assert_success();
    shell
        .run(&["--context", "team", "restore", "--from", place, "--prefix", "k", "--confirm", "team"])
        .assert_success();
    shell.run(&["--ns", "team", "get", "k"]).assert_stdout("team");
}

#[test]
fn redirect_is_a_failure_that_names_the_address() {
    let (proxy, _heads) = start_mock(
        "HTTP/1.1 308 Permanent Redirect\r\nlocation: https://db.example/x\r\nconnection: close\r\n\
         content-length: 4\r\n\r\npage",
    );
    let shell = Shell::new(&proxy);
    for (command, code) in [
        ("get k", 7),
        ("put k v", 7),
        ("export", 7),
        ("import --from env", 7),
        ("watch k", 7),
        ("status", 7),
        ("login ann:pw", 7),
        ("snapshot save file", 7),
        ("bench put -n 1", 7),
        ("health", 10),
        ("doctor", 10),
        ("run --prefix p -- true", 125),
    ] {
        let ran = run_to_completion(shell.build_command().args(command.split(' ')), b"A=1\n").assert_exit_code(code);
        let said = format!("{}{}", ran.stdout_text(), ran.stderr);
        assert!(said.contains("redirects to https://db.example:443"), "{command}: {said}");
    }
    assert!(!shell.file_path("file").exists());
    let node = start_server();
    let both = format!("{proxy},{}", node.url());
    shell.run(&["--endpoints", &both, "put", "k", "v"]).assert_success();
    shell.run(&["--endpoints", &both, "get", "k"]).assert_success().assert_stdout("v");
}

#[test]
fn option_without_effect_is_refused_only_if_it_would_have_protected() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    let imported = shell.run_with_stdin(b"A=1\n", &["import", "-", "--from", "env", "--replace"]).assert_success();
    assert_eq!(imported.stderr, "warning: --replace has no effect without --from-etcd\n");
    assert_eq!(shell.run(&["version", "--ns", "a", "-y"]).assert_success().stderr, "");
    let refused = shell.run(&["put", "k", "v", "--endpoints", &node.url(), "--ca", "ca.crt"]).assert_exit_code(2);
    assert_eq!(refused.stderr, "error: --ca has no effect with http:// endpoints: leave it out\n");
    let warned = shell.run_script("TENURE_OUTPUT=json $TENURE ls --long").assert_success();
    assert_eq!(warned.stderr, "warning: --long has no effect with JSON output\n");
    // Only the file's format decides this one.
    let ran = shell.run_with_stdin(b"A=1\n", &["import", "-", "--from", "env", "--separator", "."]);
    assert_eq!(ran.assert_success().stderr, "warning: --separator has no effect on the format env\n");
}
