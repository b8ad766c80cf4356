//! A program that embeds the server, the client and the command line, written against commit a5eadfb.
//!
//! Invariant: it uses only what that commit has. If it stops compiling, restore the library's API instead of changing it.
//! It starts itself as a child process twice: once as a node, and once as the command line.

#![allow(deprecated, reason = "old paths must keep working")]

use std::error::Error;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;
use tenure::node::config::{Checked, Config, ConfigError, Layers};
use tenure_cli::client::{Body, Client, Credentials, Endpoint, Kind, Method, Options, Request};

type Outcome<T> = Result<T, Box<dyn Error>>;

/// The environment variable that gives a child process its role.
const ROLE: &str = "DEPENDENT_ROLE";

fn main() -> Outcome<ExitCode> {
    match std::env::var(ROLE).as_deref() {
        Ok("node") => tenure::node::run(load_config()?, Box::new(load_config))?,
        Ok("cli") => return Ok(tenure_cli::cli::run()),
        _ => use_all_three()?,
    }
    Ok(ExitCode::SUCCESS)
}

fn load_config() -> Result<Checked, ConfigError> {
    let flags = [
        ("data-dir", "data"),
        ("listen-client", "127.0.0.1:0"),
        ("listen-peer", "127.0.0.1:0"),
        ("log-format", "json"),
        ("log-level", "error"),
    ];
    let flags = flags.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    Config::layer(Layers { flags, ..Layers::default() })?.check()
}

fn use_all_three() -> Outcome<()> {
    let dir = tempfile::tempdir()?;
    let mut node = Node(child_command("node", dir.path())?.stderr(Stdio::piped()).spawn()?);
    let url = node.read_url()?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(put_and_get(&url))?;

    let get = |key| child_command("cli", dir.path())?.args(["get", key, "-o", "value", "--endpoints", &url]).output();
    let found = get("greeting")?;
    assert_eq!((found.status.code(), found.stdout.trim_ascii_end()), (Some(0), &b"hello"[..]), "{found:?}");
    assert_eq!(get("missing")?.status.code(), Some(3));
    Ok(())
}

async fn put_and_get(url: &str) -> Outcome<()> {
    let client = Client::new(Options {
        endpoints: vec![Endpoint::parse(url)?],
        timeout: Duration::from_secs(30),
        send_timeout: true,
        credentials: Credentials::default(),
        namespace: None,
    })?;
    let request = |method, key| Request::on_key(method, "/v1/kv/", key);
    let put = client.send(&request(Method::Put, b"greeting").body(Body::Inline("hello".into()))).await?;
    assert_eq!(put.status(), 201);
    assert_eq!(client.send(&request(Method::Get, b"greeting")).await?.body, "hello");
    let missing = client.send(&request(Method::Get, b"missing")).await;
    assert_eq!(missing.err().map(|error| error.kind()), Some(Kind::NotFound));
    Ok(())
}

/// The child gets an empty environment, so that the user's settings and logins do not reach it.
fn child_command(role: &str, dir: &Path) -> std::io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env_clear().env(ROLE, role).current_dir(dir);
    Ok(command)
}

/// The node's process. It is killed when this is dropped.
struct Node(Child);

impl Node {
    /// Waits for the line that says where the node serves.
    fn read_url(&mut self) -> Outcome<String> {
        let mut log = String::new();
        for line in BufReader::new(self.0.stderr.as_mut().ok_or("stderr is not piped")?).lines() {
            let line = line?;
            if let Some(url) = serde_json::from_str::<serde_json::Value>(&line).unwrap_or_default()["rest"].as_str() {
                return Ok(url.trim_end_matches("/v1").to_owned());
            }
            log += &line;
        }
        Err(format!("the node ended before it served: {log}").into())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}
