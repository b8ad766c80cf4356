//! The command line against a member with authentication on. Every command sends credentials, every way of giving them
//! works, and no secret is printed.

use super::{Door, Who, node};
use crate::support::skip::is_skipped_without;
use crate::support::{Data, Node, binary};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;

const LONG: Duration = Duration::from_secs(60);
pub(super) const DENIED: i32 = 6;

/// Commands to run with authentication on, each with its exit code when no credentials are given.
const COMMANDS: &[(&str, i32)] = &[
    ("put a 1", DENIED),
    ("get a", DENIED),
    ("ls", DENIED),
    ("ls --count", DENIED),
    ("incr n", DENIED),
    ("history a", DENIED),
    ("ttl a", DENIED),
    ("txn --file txn.json", DENIED),
    ("lease grant 60s --id a1", DENIED),
    ("lease keepalive a1", DENIED),
    ("lease ls", DENIED),
    ("lease revoke a1", DENIED),
    ("ratelimit r --limit 10 --per 1s", DENIED),
    ("lock l -- true", 125),
    ("lock ls", DENIED),
    ("sem s --limit 2 -- true", 125),
    ("elect e --value v -- true", 125),
    ("edit a", DENIED),
    ("export -f all.ndjson", DENIED),
    ("import all.ndjson", DENIED),
    ("status", DENIED),
    ("member list", DENIED),
    ("leader", DENIED),
    ("hash", DENIED),
    ("config show --running", DENIED),
    ("snapshot save backup.snap --force", DENIED),
    ("compact --keep-revisions 1000", DENIED),
    ("del n", DENIED),
    ("bench put -n 50 -c 2 --key-space 10", 7),
    ("bench get -n 50 -c 2 --key-space 10", 7),
    ("bench mixed --etcd -n 50 -c 2 --key-space 10", 7),
    ("bench watch -s 2 -d 300ms --rate 20", 7),
    ("bench lock -c 2 -d 300ms", 7),
    ("bench lease -l 4 -c 2 -d 300ms", 7),
    ("bench replay -r 100 -c 2", 7),
];

pub(super) type Env<'a> = &'a [(&'a str, &'a str)];

pub(super) struct Shell {
    url: String,
    dir: tempfile::TempDir,
}

impl Shell {
    pub(super) fn on(url: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("txn.json"), r#"{"then":[{"get":{"key":"a"}}]}"#).unwrap();
        std::fs::write(dir.path().join("password"), "rootpw\n").unwrap();
        Self { url: url.to_owned(), dir }
    }

    /// Builds a command that runs without a terminal, in a minimal environment plus `env`.
    fn command(&self, env: Env<'_>, args: &[&str]) -> Command {
        let mut command = Command::new("setsid");
        command.arg("--wait").arg(env!("CARGO_BIN_EXE_tenure")).args(args);
        command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", self.dir.path()).env("EDITOR", "true");
        command.env("TENURE_ENDPOINTS", &self.url).envs(env.iter().copied()).current_dir(self.dir.path());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    pub(super) async fn run(&self, env: Env<'_>, args: &[&str]) -> (i32, String) {
        let output = tokio::time::timeout(LONG, self.command(env, args).output()).await.unwrap().unwrap();
        let said = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        (output.status.code().unwrap_or(-1), said.concat())
    }

    /// Runs each line, and checks its exit code and a part of its output.
    pub(super) async fn expect(&self, cases: &[(&str, i32, &str)]) {
        for (line, code, said) in cases {
            let (ended, output) = self.run(&[], &words(line)).await;
            assert!(ended == *code && output.contains(said), "{line}: expected {code} {said:?}, got {ended}: {output}");
        }
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }
}

/// Starts a node with authentication on, and a shell in which root is logged in.
pub(super) async fn start_secured(arguments: &[&str]) -> (Node, Door, Shell) {
    let (node, door) = node(arguments).await;
    let shell = Shell::on(&node.url());
    shell.expect(&[("auth enable --user root:rootpw", 0, "is on")]).await;
    (node, door, shell)
}

pub(super) fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[tokio::test]
async fn every_command_says_who_asks() {
    let (node, door) = node(&[]).await;
    door.secured().await;
    let shell = Shell::on(&node.url());
    let mut wrong = Vec::new();
    for (line, code) in COMMANDS {
        for (env, code) in [(&[("TENURE_USER", "root:rootpw")][..], 0), (&[], *code)] {
            let (ended, said) = shell.run(env, &words(line)).await;
            if ended != code || said.contains("rootpw") {
                wrong.push(format!("{line}: {ended} instead of {code}: {said}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let (_, said) = shell.run(&[], &["ls"]).await;
    assert!(said.contains("--user or TENURE_USER"), "{said}");
    // Commands that run until they are stopped.
    for line in ["watch --prefix --initial", "ls --watch", "lease hold b1"] {
        if line.starts_with("lease") {
            shell.run(&[("TENURE_USER", "root:rootpw")], &words("lease grant 60s --id b1")).await;
        }
        let mut child = shell.command(&[("TENURE_USER", "root:rootpw")], &words(line)).spawn().unwrap();
        let (mut out, mut err) = (
            BufReader::new(child.stdout.take().unwrap()).lines(),
            BufReader::new(child.stderr.take().unwrap()).lines(),
        );
        let first = async {
            tokio::select! { line = out.next_line() => line, line = err.next_line() => line }
        };
        let first = tokio::time::timeout(LONG, first).await.unwrap().unwrap();
        assert!(first.as_ref().is_some_and(|first| !first.contains("error")), "{line}: {first:?}");
        assert!(child.try_wait().unwrap().is_none(), "{line} goes on");
        child.kill().await.unwrap();
        let (ended, said) = shell.run(&[], &words(line)).await;
        assert_eq!(ended, DENIED, "{line}, by nobody: {said}");
    }
}

#[tokio::test]
async fn in_whichever_way_it_is_said() {
    let (node, door) = node(&[]).await;
    let super::Who::Token(token) = door.secured().await else { panic!("a token") };
    let shell = Shell::on(&node.url());
    let file = shell.path("password");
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
    assert_eq!(shell.run(&context, &["ls", "--user", "root:wrong"]).await.0, DENIED);
    let wrong: &[(Env<'_>, &[&str], i32, &str)] = &[
        (&[], &["ls", "--user", "root:canary"], DENIED, "authentication failed"),
        (&[], &["ls", "--user", "canary:rootpw"], DENIED, "authentication failed"),
        (&[], &["ls", "--token", "canary.1"], DENIED, "token"),
        (&[], &["ls", "--token", "canary token"], 2, "visible ASCII"),
        (&[], &["ls", "--user", ":canary"], 2, "NAME or NAME:PASSWORD"),
        (&[], &["ls", "--user", "root"], 2, "--password-file"),
        (&[], &["ls", "--password-file", &file], 2, "--user"),
        (&[], &["ls", "--user", "root:canary", "--token", "canary"], 2, "say one of them"),
        (&[("TENURE_USER", "root:canary"), ("TENURE_TOKEN", "canary")], &["ls"], 2, "say one of them"),
        (&[("TENURE_USER", "root:canary"), ("TENURE_PASSWORD_FILE", &file)], &["ls"], 2, "say one of them"),
        (&[], &["ls", "--token", "canary", "--password-file", &file], 2, "say one of them"),
        (&[], &["ls", "--user", "root:canary", "--password-file", &file], 2, "say one of them"),
        (&[], &["ls", "--endpoints", "http://root:canary@127.0.0.1:1"], 2, "--user"),
        (&[], &["ls"], DENIED, "this needs a user"),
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
async fn nothing_that_is_printed_holds_a_secret() {
    let shell = Shell::on("http://127.0.0.1:1");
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
async fn a_password_is_asked_for_at_the_terminal_and_not_shown_there() {
    if is_skipped_without("script", "the password prompt") {
        return;
    }
    let (node, door) = node(&[]).await;
    door.secured().await;
    let shell = Shell::on(&node.url());
    // The prompt must not end up in the command's standard output.
    let line = |args: &str| format!("{} {args} >out; echo \"ended $?\"; stty -a", env!("CARGO_BIN_EXE_tenure"));
    for (args, typed, code) in [
        ("ls --count --user root", "rootpw\n", 0),
        ("ls --count --user root", "nonsense\x15rootpwx\x7f\n", 0),
        ("ls --count --user root", "wrongpw\n", DENIED),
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
        tokio::time::timeout(LONG, watched).await.unwrap();
        let seen = String::from_utf8_lossy(&seen).into_owned();
        assert!(seen.contains(&format!("ended {code}")), "{typed:?}: {seen}");
        assert!(!seen.contains("rootpw") && !seen.contains("wrongpw") && !seen.contains("roo\r"), "{seen}");
        assert!(seen.contains(" echo ") && seen.contains(" icanon ") && seen.contains("isig "), "{seen}");
        let out = std::fs::read_to_string(shell.path("out")).unwrap();
        assert_eq!(out.trim(), if code == 0 { "0" } else { "" });
    }
}

/// Covers a token that a script obtains once and passes on.
#[tokio::test]
async fn a_token_of_the_command_line_ends_with_its_password() {
    let (node, door) = node(&[]).await;
    let root = door.secured().await;
    let super::Who::Token(token) = door.token("root", "rootpw").await else { panic!("a token") };
    let shell = Shell::on(&node.url());
    let env = [("TENURE_TOKEN", token.as_str())];
    assert_eq!(shell.run(&env, &["put", "a", "1"]).await.0, 0);
    Door::new(node.url())
        .call(&root, "auth/user/changepw", serde_json::json!({"name": "root", "password": "new"}))
        .await;
    let (code, said) = shell.run(&env, &["put", "a", "2"]).await;
    assert!(code == DENIED && !said.contains(&token), "{code} {said}");
    assert_eq!(shell.run(&[("TENURE_USER", "root:new")], &["get", "a"]).await, (0, "1".to_owned()));
}

#[tokio::test]
async fn a_backup_is_its_owners_and_lets_everybody_in_only_if_that_is_asked_for() {
    let (node, door) = node(&[]).await;
    let shell = Shell::on(&node.url());
    let root = [("TENURE_USER", "root:rootpw")];
    // Simulate a world-readable file left by an earlier attempt.
    std::fs::write(shell.path("before.snap.part"), "").unwrap();
    std::fs::set_permissions(shell.path("before.snap.part"), Permissions::from_mode(0o666)).unwrap();
    assert_eq!(shell.run(&[], &words("snapshot save before.snap")).await.0, 0);
    door.secured().await;
    assert_eq!(shell.run(&root, &words("snapshot save after.snap")).await.0, 0);
    for file in ["before.snap", "after.snap"] {
        let mode = std::fs::metadata(shell.path(file)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }
    let let_in = async || door.status(&Who::Nobody, "GET", "/v1/status", "").await == 200;
    let (ended, said) = shell.run(&root, &words("snapshot restore before.snap --confirm tenure")).await;
    assert!(ended != 0 && said.contains("authentication") && said.contains("--without-auth"), "{ended}: {said}");
    assert!(!let_in().await);
    let (ended, said) = shell.run(&root, &words("snapshot restore after.snap --confirm tenure")).await;
    assert_eq!((ended, let_in().await), (0, false), "{said}");
    let (ended, said) = shell.run(&root, &words("snapshot restore before.snap --confirm tenure --without-auth")).await;
    assert_eq!((ended, let_in().await), (0, true), "{said}");
    // Authentication is already off, so the restore does not need `--without-auth`.
    assert_eq!(shell.run(&[], &words("snapshot restore before.snap --confirm tenure")).await.0, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_has_the_host_sets_roots_forgotten_password_anew() {
    let data = Data::fresh();
    let node = Node::start_with(&data, &[]).await;
    let door = Door::new(node.url());
    let before = door.secured().await;
    let password = data.path().join("../password");
    std::fs::write(&password, "found again\n").unwrap();
    let reset = |dir: std::path::PathBuf| {
        let mut command = std::process::Command::new(binary());
        command.args(["auth", "reset-root", "--password-file"]).arg(&password).arg("--data-dir").arg(dir);
        command.output().unwrap()
    };
    let done = reset(data.path());
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let now = Who::Basic("root", "found again");
    assert_eq!(door.status(&now, "PUT", "/v1/kv/a", "1").await, 201);
    assert_eq!(door.status(&before, "GET", "/v1/kv/a", "").await, 401, "a token of before");
    let elsewhere = reset(data.path().join("../none"));
    let said = String::from_utf8_lossy(&elsewhere.stderr).into_owned();
    assert!(!elsewhere.status.success() && said.contains("none") && said.contains("hint: "), "{said}");
    let mode = |path: &std::path::Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&data.path()), mode(&data.path().join("root.sock")) & 0o077), (0o700, 0));
}
