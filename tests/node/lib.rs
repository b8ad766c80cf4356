//! Starts a real node for a test of `tenure-client`.
//!
//! The node is a child process that runs the same test again. The first thing that the test does is to call `run` or
//! `start`, and there the child becomes the node. So use it only where the process runs one test, as a documentation
//! example does.

use std::error::Error;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;
use tenure_client::Tenure;
use tenure_node::config::{Config, ConfigError, Layers, Settings};

pub type Outcome<T> = Result<T, Box<dyn Error>>;

/// Set in the child process.
const IS_NODE: &str = "TEST_NODE_OF_TENURE_CLIENT";

/// A node that is killed when this is dropped.
#[derive(Debug)]
pub struct Node {
    child: Child,
    pub url: String,
    _dir: TempDir,
}

/// Runs `test` with a client of a new node.
///
/// # Panics
/// The node does not start, or the test fails.
pub fn run(test: impl AsyncFnOnce(Tenure) -> Outcome<()>) {
    let node = start();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let outcome = runtime.block_on(async {
        let tenure = Tenure::builder(&node.url).timeout(std::time::Duration::from_secs(60)).build()?;
        // A new node is not its own leader yet.
        tenure.get("ready").await?;
        test(tenure).await
    });
    outcome.expect("the example succeeds");
}

/// Starts a node, and makes its directory the current one.
///
/// # Panics
/// The node does not start.
#[must_use]
pub fn start() -> Node {
    if std::env::var_os(IS_NODE).is_some() {
        let ended = serve();
        panic!("the node has ended: {ended:?}");
    }
    spawn().expect("the node starts")
}

fn serve() -> Outcome<()> {
    Ok(tenure_node::run(load_config()?, std::sync::Arc::new(load_config))?)
}

fn load_config() -> Result<Settings, ConfigError> {
    let flags = [
        ("data-dir", "data"),
        ("listen-client", "127.0.0.1:0"),
        ("listen-peer", "127.0.0.1:0"),
        ("log-format", "json"),
        ("log-level", "error"),
    ];
    let flags = flags.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    Settings::from_config(&Config::from_layers(Layers { flags, ..Layers::default() })?)
}

fn spawn() -> Outcome<Node> {
    let (dir, mut command) = (tempfile::tempdir()?, Command::new(std::env::current_exe()?));
    std::env::set_current_dir(&dir)?;
    let child = command.args(std::env::args_os().skip(1)).env(IS_NODE, "1").stderr(Stdio::piped()).spawn()?;
    let mut node = Node { child, url: String::new(), _dir: dir };
    let mut log = String::new();
    for line in BufReader::new(node.child.stderr.as_mut().ok_or("stderr is not piped")?).lines() {
        let line = line?;
        if let Some(url) = serde_json::from_str::<serde_json::Value>(&line).unwrap_or_default()["rest"].as_str() {
            node.url = url.trim_end_matches("/v1").to_owned();
            break;
        }
        log += &line;
    }
    if node.url.is_empty() { Err(format!("the node ended before it served: {log}").into()) } else { Ok(node) }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}
