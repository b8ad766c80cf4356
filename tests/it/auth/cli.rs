//! The command line against a member with authentication on. Every command sends credentials, every way of giving them
//! works, and no secret is printed.

use super::{Credentials, MemberClient, start_node};
use crate::support::{Node, TempDataDir, binary_path};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::Duration;
use tenure_test_support::process::binary;
use tenure_test_support::skip::{is_skipped_unless_linux, is_skipped_without};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;

const TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const EXIT_DENIED: i32 = 6;

/// Commands to run with authentication on, each with its exit code when no credentials are given.
const COMMANDS: &[(&str, i32)] = &[
    ("put a 1", EXIT_DENIED),
    ("get a", EXIT_DENIED),
    ("ls", EXIT_DENIED),
    ("ls --count", EXIT_DENIED),
    ("incr n", EXIT_DENIED),
    ("history a", EXIT_DENIED),
    ("ttl a", EXIT_DENIED),
    ("txn --file txn.json", EXIT_DENIED),
    ("lease grant 60s --id a1", EXIT_DENIED),
    ("lease keepalive a1", EXIT_DENIED),
    ("lease ls", EXIT_DENIED),
    ("lease revoke a1", EXIT_DENIED),
    ("ratelimit r --limit 10 --per 1s", EXIT_DENIED),
    ("lock l -- true", 125),
    ("lock ls", EXIT_DENIED),
    ("sem s --limit 2 -- true", 125),
    ("elect e --value v -- true", 125),
    ("edit a", EXIT_DENIED),
    ("export -f all.ndjson", EXIT_DENIED),
    ("import all.ndjson", EXIT_DENIED),
    ("status", EXIT_DENIED),
    ("member list", EXIT_DENIED),
    ("leader", EXIT_DENIED),
    ("hash", EXIT_DENIED),
    ("config show --running", EXIT_DENIED),
    ("snapshot save backup.snap --force", EXIT_DENIED),
    ("compact --keep-revisions 1000", EXIT_DENIED),
    ("del n", EXIT_DENIED),
    ("bench put -n 50 -c 2 --key-space 10", EXIT_DENIED),
    ("bench get -n 50 -c 2 --key-space 10", EXIT_DENIED),
    ("bench mixed --etcd -n 50 -c 2 --key-space 10", EXIT_DENIED),
    ("bench watch -s 2 -d 300ms --rate 20", EXIT_DENIED),
    ("bench lock -c 2 -d 300ms", EXIT_DENIED),
    ("bench lease -l 4 -c 2 -d 300ms", EXIT_DENIED),
    ("bench replay -r 100 -c 2", EXIT_DENIED),
];

pub(super) type Env<'a> = &'a [(&'a str, &'a str)];

pub(super) struct Shell {
    url: String,
    dir: tempfile::TempDir,
}

impl Shell {
    pub(super) fn new(url: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("txn.json"), r#"{"then":[{"get":{"key":"a"}}]}"#).unwrap();
        std::fs::write(dir.path().join("password"), "rootpw\n").unwrap();
        Self { url: url.to_owned(), dir }
    }

    /// Builds a command that runs without a terminal, in a minimal environment plus `env`.
    fn build_command(&self, env: Env<'_>, args: &[&str]) -> Command {
        let setsid = if cfg!(target_os = "linux") {
            ["setsid", "--wait"].as_slice()
        } else {
            // macOS has no `setsid` program.
            &["perl", "-MPOSIX", "-e", "setsid; exec @ARGV"]
        };
        let mut command = Command::new(setsid[0]);
        command.args(&setsid[1..]).arg(binary()).args(args);
        command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", self.dir.path()).env("EDITOR", "true");
        command.env("TENURE_ENDPOINTS", &self.url).envs(env.iter().copied()).current_dir(self.dir.path());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    pub(super) async fn run(&self, env: Env<'_>, args: &[&str]) -> (i32, String) {
        let output = tokio::time::timeout(TIMEOUT, self.build_command(env, args).output()).await.unwrap().unwrap();
        let said = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        (output.status.code().unwrap_or(-1), said.concat())
    }

    /// Runs each line, and checks its exit code and a part of its output.
    pub(super) async fn assert_commands(&self, cases: &[(&str, i32, &str)]) {
        for (line, code, said) in cases {
            let (ended, output) = self.run(&[], &split_args(line)).await;
            assert!(ended == *code && output.contains(said), "{line}: expected {code} {said:?}, got {ended}: {output}");
        }
    }

    pub(super) fn file_path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }
}

/// Starts a node with authentication on, and a shell in which root is logged in.
pub(super) async fn start_node_with_auth(arguments: &[&str]) -> (Node, MemberClient, Shell) {
    let (node, door) = start_node(arguments).await;
    let shell = Shell::new(&node.url());
    shell.assert_commands(&[("auth enable --user root:rootpw", 0, "is on")]).await;
    (node, door, shell)
}

pub(super) fn split_args(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_command_sends_credentials() {
    let (node, door) = start_node(&[]).await;
    door.enable_auth().await;
    let shell = Shell::new(&node.url());
    let mut wrong = Vec::new();
    for (line, code) in COMMANDS {
        for (env, code) in [(&[("TENURE_USER", "root:rootpw")][..], 0), (&[], *code)] {
            let (ended, said) = shell.run(env, &split_args(line)).await;
            if ended != code || said.contains("rootpw") {
                wrong.push(format!("{line}: {ended} instead of {code}: {said}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let (_, said) = shell.run(&[], &["ls"]).await;
    assert!(said.contains("--user (TENURE_USER)"), "{said}");
    // Commands that run until they are stopped.
    for line in ["watch --initial", "ls --watch", "lease hold b1"] {
        if line.starts_with("lease") {
            shell.run(&[("TENURE_USER", "root:rootpw")], &split_args("lease grant 60s --id b1")).await;
        }
        let mut child = shell.build_command(&[("TENURE_USER", "root:rootpw")], &split_args(line)).spawn().unwrap();
        let (mut out, mut err) = (
            BufReader::new(child.stdout.take().unwrap()).lines(),
            BufReader::new(child.stderr.take().unwrap()).lines(),
        );
        let first = async {
            tokio::select! { line = out.next_line() => line, line = err.next_line() => line }
        };
        let first = tokio::time::timeout(TIMEOUT, first).await.unwrap().unwrap();
        assert!(first.as_ref().is_some_and(|first| !first.contains("error")), "{line}: {first:?}");
        assert!(child.try_wait().unwrap().is_none(), "{line} goes on");
        child.kill().await.unwrap();
        let (ended, said) = shell.run(&[], &split_args(line)).await;
        assert_eq!(ended, EXIT_DENIED, "{line}, by nobody: {said}");
    }
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn credentials_work_from_flags_env_and_context_and_conflicts_fail() {
    let (node, door) = start_node(&[]).await;
    let super::Credentials::Token(token) = door.enable_auth().await else { panic!("a token") };
    let shell = Shell::new(&node.url());
    let file = shell.file_path("password");
    let fine: &[(Env<'_>, &[&str])] = &[
        (&[], &["ls", "--user", "root:rootpw"]),
        (&[], &["--user", "root:rootpw", "ls"]),
        (&[], &["ls", "--user", "root", "--password-file", &file]),
        (&[("TENURE_USER", "root"), ("TENURE_PASSWORD_FILE", &file)], &["ls"]),
        (&[], &["ls", "--token", &token]),
        (&[("TENURE_TOKEN", &token)], &["ls"]),
        // Flags take precedence over the environment.
        (&[("TENURE_TOKEN", "stale")], &["ls", "--user", "root:rootpw"]),
        (&[("TENURE_USER", "ann:wrong")], &["ls", "--token", &token]),
        (&[("TENURE_USER", "ann:wrong")], &["ls", "--user", "root:rootpw"]),
        (&[("TENURE_PASSWORD_FILE", "/nowhere")], &["ls", "--user", "root:rootpw"]),
        (&[("TENURE_PASSWORD_FILE", "/nowhere")], &["ls", "--token", &token]),
    ];
    for (env, args) in fine {
        let (code, said) = shell.run(env, args).await;
        assert_eq!(code, 0, "{env:?} {args:?}: {said}");
    }
    let config = "current = \"live\"\n[contexts.live]\nuser = \"root\"\npassword_file = \"password\"\n";
    std::fs::write(shell.dir.path().join("client.toml"), config).unwrap();
    let context = [("TENURE_CLIENT_CONFIG", "client.toml")];
    assert_eq!(shell.run(&context, &["ls"]).await.0, 0);
    assert_eq!(shell.run(&context, &["ls", "--user", "root:wrong"]).await.0, EXIT_DENIED);
    let wrong: &[(Env<'_>, &[&str], i32, &str)] = &[
        (&[], &["ls", "--user", "root:canary"], EXIT_DENIED, "authentication failed"),
        (&[], &["ls", "--user", "canary:rootpw"], EXIT_DENIED, "authentication failed"),
        (&[], &["ls", "--token", "canary.1"], EXIT_DENIED, "token"),
        (&[], &["ls", "--token", "canary token"], 2, "visible ASCII"),
        (&[], &["ls", "--user", ":canary"], 2, "NAME or NAME:PASSWORD"),
        (&[], &["ls", "--user", "root"], 2, "--password-file"),
        (&[], &["ls", "--password-file", &file], 2, "--user"),
        (&[], &["ls", "--user", "root:canary", "--token", "canary"], 2, "use only one"),
        (&[("TENURE_USER", "root:canary"), ("TENURE_TOKEN", "canary")], &["ls"], 2, "use only one"),
        (&[("TENURE_USER", "root:canary"), ("TENURE_PASSWORD_FILE", &file)], &["ls"], 2, "use only one"),
        (&[], &["ls", "--token", "canary", "--password-file", &file], 2, "use only one"),
        (&[], &["ls", "--user", "root:canary", "--password-file", &file], 2, "use only one"),
        (&[], &["ls", "--endpoints", "http://root:canary@127.0.0.1:1"], 2, "--user"),
        (&[], &["ls"], EXIT_DENIED, "you must log in"),
    ];
    for (env, args, code, text) in wrong {
        for mode in ["human", "json"] {
            let args = [args, &["-o", mode, "--verbose"][..]].concat();
            let (ended, said) = shell.run(env, &args).await;
            assert_eq!(ended, *code, "{env:?} {args:?}: {said}");
            assert!(said.contains(text), "{env:?} {args:?}: {said}");
            assert!(!said.contains("canary"), "{env:?} {args:?}: {said}");
        }
    }
}

#[tokio::test]
async fn cli_output_never_contains_credentials() {
    let shell = Shell::new("http://127.0.0.1:1");
    let token = [("TENURE_TOKEN", "canary.1")];
    let user = [("TENURE_USER", "ann:canary")];
    let (code, said) = shell.run(&user, &["get", "a", "--curl"]).await;
    assert_eq!((code, said.as_str()), (0, "curl -u ann http://127.0.0.1:1/v1/kv/a\n"));
    // `--curl` sends nothing, so it does not prompt for a password.
    let (code, said) = shell.run(&[], &["get", "a", "--curl", "--user", "ann"]).await;
    assert_eq!((code, said.as_str()), (0, "curl -u ann http://127.0.0.1:1/v1/kv/a\n"));
    let (code, said) = shell.run(&token, &["get", "a", "--curl"]).await;
    let line = "curl -H \"Authorization: Bearer $TENURE_TOKEN\" http://127.0.0.1:1/v1/kv/a\n";
    assert_eq!((code, said.as_str()), (0, line));
    // Commands that contact no member ignore credentials, even conflicting ones.
    assert_eq!(shell.run(&[user[0], token[0]], &["config", "show"]).await.0, 0);
    for env in [&user[..], &token[..]] {
        for args in [&["config", "show"][..], &["--help"], &["get", "--help"], &["get", "a", "--verbose"], &["frob"]] {
            let (_, said) = shell.run(env, args).await;
            assert!(!said.contains("canary") && !said.is_empty(), "{args:?}: {said}");
        }
    }
}

#[tokio::test]
async fn password_prompt_does_not_echo_and_restores_the_terminal() {
    if is_skipped_unless_linux("the password prompt", "util-linux's script") {
        return;
    }
    if is_skipped_without("script", "the password prompt") {
        return;
    }
    let (node, door) = start_node(&[]).await;
    door.enable_auth().await;
    let shell = Shell::new(&node.url());
    // The prompt must not end up in the command's standard output.
    let line = |args: &str| format!("{} {args} >out; echo \"ended $?\"; stty -a", binary());
    for (args, typed, code) in [
        ("ls --count --user root", "rootpw\n", 0),
        ("ls --count --user root", "nonsense\x15rootpwx\x7f\n", 0),
        ("ls --count --user root", "wrongpw\n", EXIT_DENIED),
        ("ls --count --user root", "roo\x03", 130),
    ] {
        let mut command = Command::new("script");
        command.args(["--quiet", "--command", &line(args), "/dev/null"]);
        command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", shell.dir.path()).env("SHELL", "/bin/sh");
        command.env("TENURE_ENDPOINTS", &shell.url).current_dir(shell.dir.path()).kill_on_drop(true);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (mut keys, mut screen) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let mut seen = Vec::new();
        let watched = async {
            let mut asked = false;
            while tokio::io::AsyncReadExt::read_buf(&mut screen, &mut seen).await.unwrap() > 0 {
                if !asked && String::from_utf8_lossy(&seen).contains("password of root: ") {
                    asked = true;
                    // Wait for the terminal to settle before typing, as a person would.
                    tokio::time::sleep(Duration::from_millis(300)).await;
                    keys.write_all(typed.as_bytes()).await.unwrap();
                    keys.flush().await.unwrap();
                }
            }
        };
        tokio::time::timeout(TIMEOUT, watched).await.unwrap();
        let seen = String::from_utf8_lossy(&seen).into_owned();
        assert!(seen.contains(&format!("ended {code}")), "{typed:?}: {seen}");
        assert!(!seen.contains("rootpw") && !seen.contains("wrongpw") && !seen.contains("roo\r"), "{seen}");
        assert!(seen.contains(" echo ") && seen.contains(" icanon ") && seen.contains("isig "), "{seen}");
        let out = std::fs::read_to_string(shell.file_path("out")).unwrap();
        assert_eq!(out.trim(), if code == 0 { "0" } else { "" });
    }
}

/// Covers a token that a script obtains once and passes on.
#[tokio::test]
async fn password_change_invalidates_a_token_passed_to_the_cli() {
    let (node, door) = start_node(&[]).await;
    let root = door.enable_auth().await;
    let super::Credentials::Token(token) = door.log_in("root", "rootpw").await else { panic!("a token") };
    let shell = Shell::new(&node.url());
    let env = [("TENURE_TOKEN", token.as_str())];
    assert_eq!(shell.run(&env, &["put", "a", "1"]).await.0, 0);
    MemberClient::new(node.url())
        .call_etcd(&root, "auth/user/changepw", serde_json::json!({"name": "root", "password": "new"}))
        .await;
    let (code, said) = shell.run(&env, &["put", "a", "2"]).await;
    assert!(code == EXIT_DENIED && !said.contains(&token), "{code} {said}");
    assert_eq!(shell.run(&[("TENURE_USER", "root:new")], &["get", "a"]).await, (0, "1".to_owned()));
}

#[tokio::test]
async fn backup_is_owner_only_and_restore_disables_auth_only_on_request() {
    let (node, door) = start_node(&[]).await;
    let shell = Shell::new(&node.url());
    let root = [("TENURE_USER", "root:rootpw")];
    // Simulate a world-readable file left by an earlier attempt.
    std::fs::write(shell.file_path("before.snap.part"), "").unwrap();
    std::fs::set_permissions(shell.file_path("before.snap.part"), Permissions::from_mode(0o666)).unwrap();
    assert_eq!(shell.run(&[], &split_args("snapshot save before.snap")).await.0, 0);
    door.enable_auth().await;
    assert_eq!(shell.run(&root, &split_args("snapshot save after.snap")).await.0, 0);
    for file in ["before.snap", "after.snap"] {
        let mode = std::fs::metadata(shell.file_path(file)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }
    let let_in = async || door.send_for_status(&Credentials::Anonymous, "GET", "/v1/status", "").await == 200;
    let (ended, said) = shell.run(&root, &split_args("snapshot restore before.snap --confirm tenure")).await;
    assert_eq!((ended, let_in().await), (0, false), "{said}");
    let (ended, said) =
        shell.run(&root, &split_args("snapshot restore before.snap --confirm tenure --with-accounts")).await;
    assert!(ended != 0 && said.contains("authentication") && said.contains("--without-auth"), "{ended}: {said}");
    assert!(!let_in().await);
    let (ended, said) = shell.run(&root, &split_args("snapshot restore after.snap --confirm tenure")).await;
    assert_eq!((ended, let_in().await), (0, false), "{said}");
    let (ended, said) = shell
        .run(&root, &split_args("snapshot restore before.snap --confirm tenure --with-accounts --without-auth"))
        .await;
    assert_eq!((ended, let_in().await), (0, true), "{said}");
    // Authentication is already off, so the restore does not need `--without-auth`.
    assert_eq!(shell.run(&[], &split_args("snapshot restore before.snap --confirm tenure")).await.0, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_root_sets_a_new_password_through_the_local_socket() {
    let data = TempDataDir::new();
    let node = Node::start_with(&data, &[]).await;
    let door = MemberClient::new(node.url());
    let before = door.enable_auth().await;
    let password = data.path().join("../password");
    std::fs::write(&password, "found again\n").unwrap();
    let reset = |dir: std::path::PathBuf| {
        let mut command = std::process::Command::new(binary_path());
        command.args(["auth", "reset-root", "--password-file"]).arg(&password).arg("--data-dir").arg(dir);
        command.output().unwrap()
    };
    let done = reset(data.path());
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let now = Credentials::Basic("root", "found again");
    assert_eq!(door.send_for_status(&now, "PUT", "/v1/kv/a", "1").await, 201);
    assert_eq!(door.send_for_status(&before, "GET", "/v1/kv/a", "").await, 401, "a token of before");
    let elsewhere = reset(data.path().join("../none"));
    let said = String::from_utf8_lossy(&elsewhere.stderr).into_owned();
    assert!(!elsewhere.status.success() && said.contains("none") && said.contains("hint: "), "{said}");
    let mode = |path: &std::path::Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&data.path()), mode(&data.path().join("root.sock")) & 0o077), (0o700, 0));
}

#[tokio::test]
async fn context_logs_in_only_at_its_own_endpoints() {
    let ((own, _, _), (other, _, _)) = (start_node_with_auth(&[]).await, start_node_with_auth(&[]).await);
    let (own, other, shell) = (own.url(), other.url(), Shell::new(&other.url()));
    let set = format!("context set prod --endpoints {own},http://127.0.0.1:1 --user root --password-file password");
    let withheld = "the context prod logs in only at its own endpoints";
    shell
        .assert_commands(&[
            (&set, 0, ""),
            ("--context prod ls", 0, ""),
            (&format!("--context prod --endpoints {} ls", own.trim_start_matches("http://")), 0, ""),
            (&format!("--context prod --endpoints {other} ls"), EXIT_DENIED, withheld),
            (&format!("--context prod --endpoints {own},{other} ls"), EXIT_DENIED, withheld),
            (&format!("--context prod --endpoints {other} --password-file password ls"), 0, ""),
        ])
        .await;
    // This shell's TENURE_ENDPOINTS names the other cluster.
    let (code, said) = shell.run(&[("TENURE_CONTEXT", "prod")], &["ls"]).await;
    assert!(code == EXIT_DENIED && said.contains(withheld), "{said}");
}

#[tokio::test]
async fn logout_also_ends_the_logins_that_later_ones_have_replaced() {
    let (_node, _, shell) = start_node_with_auth(&[]).await;
    let saved = std::fs::read_to_string(shell.file_path(".config/tenure/logins.json")).unwrap();
    let saved: std::collections::BTreeMap<String, String> = serde_json::from_str(&saved).unwrap();
    let with_first = format!("--token {} ls", saved.into_values().next().unwrap());
    let login = ("login root:rootpw", 0, "logged in");
    let steps = [login, login, (&*with_first, 0, ""), ("logout", 0, "logged out"), (&with_first, EXIT_DENIED, "")];
    shell.assert_commands(&steps).await;
}
