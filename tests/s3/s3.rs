//! Backups to a real local S3 server that is slow, returns errors, drops connections and loses its bucket.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: it fails by panics and starts tasks")]

use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{Body, HttpError};
use serde_json::Value;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::node::{Node, TempDataDir};
use tenure_test_support::process::binary_path;
use tenure_test_support::rest_client::Api;
use tenure_test_support::run::CommandOutput;
use tenure_test_support::wait::{check_duration, eventually};
use tokio::net::TcpListener;

const TIMEOUT: Duration = Duration::from_secs(60);
const BUCKET: &str = "backups";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultMode {
    Healthy = 0,
    Slow = 1,
    /// Every other request is answered 503.
    Unavailable = 2,
    /// Every other request has its connection dropped.
    DropsConnections = 3,
    /// The bucket does not exist.
    BucketMissing = 4,
}

struct FaultyS3Server {
    _root: TempDir,
    address: String,
    fault_mode: Arc<AtomicU8>,
}

async fn serve_with_fault(
    service: S3Service,
    mood: &AtomicU8,
    request: Request<hyper::body::Incoming>,
    count: u64,
) -> Result<Response<Body>, HttpError> {
    let is_odd = count % 2 == 1;
    match mood.load(Ordering::SeqCst) {
        mood if mood == FaultMode::Slow as u8 => tokio::time::sleep(Duration::from_millis(300)).await,
        mood if mood == FaultMode::Unavailable as u8 && is_odd => {
            let unavailable = Response::builder().status(StatusCode::SERVICE_UNAVAILABLE);
            return Ok(unavailable.body(Body::empty()).unwrap());
        }
        mood if mood == FaultMode::BucketMissing as u8 => {
            return Ok(Response::builder().status(StatusCode::NOT_FOUND).body(Body::empty()).unwrap());
        }
        mood if mood == FaultMode::DropsConnections as u8 && is_odd => {
            return Err(HttpError::from_std_error(Box::new(std::io::Error::other("the connection breaks"))));
        }
        _ => {}
    }
    hyper::service::Service::call(&service, request).await
}

impl FaultyS3Server {
    async fn start() -> Self {
        let root = TempDir::new().unwrap();
        std::fs::create_dir(root.path().join(BUCKET)).unwrap();
        let mut builder = S3ServiceBuilder::new(s3s_fs::FileSystem::new(root.path()).unwrap());
        builder.set_auth(SimpleAuth::from_single("id", "secret"));
        let service = builder.build();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, mood) = (listener.local_addr().unwrap().to_string(), Arc::new(AtomicU8::new(0)));
        let (asked, moods) = (Arc::new(AtomicU64::new(0)), mood.clone());
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (service, mood, asked) = (service.clone(), moods.clone(), asked.clone());
                let answer = hyper::service::service_fn(move |request| {
                    let (service, mood, count) = (service.clone(), mood.clone(), asked.fetch_add(1, Ordering::SeqCst));
                    async move { serve_with_fault(service, &mood, request, count).await }
                });
                tokio::spawn(async move {
                    drop(Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(socket), answer).await);
                });
            }
        });
        Self { _root: root, address, fault_mode: mood }
    }

    fn set_fault_mode(&self, mood: FaultMode) {
        self.fault_mode.store(mood as u8, Ordering::SeqCst);
    }

    fn env_vars(&self) -> [(&'static str, String); 7] {
        [
            ("AWS_ACCESS_KEY_ID", "id".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
            ("AWS_REGION", "here".to_owned()),
            ("AWS_ENDPOINT", format!("http://{}", self.address)),
            ("AWS_ALLOW_HTTP", "true".to_owned()),
            ("TENURE_SNAPSHOT_BYTES", "200KiB".to_owned()),
            ("TENURE_BACKUP_TO", format!("s3://{BUCKET}/some/where")),
        ]
    }

    fn run_cli(&self, arguments: &[&str]) -> CommandOutput {
        let mut command = Command::new(binary_path());
        let output = command.env_clear().envs(self.env_vars()).args(arguments).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        CommandOutput {
            code: output.status.code().unwrap_or(-1),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    /// Waits until everything written before this call can be restored.
    async fn wait_until_backed_up(&self, client: &Api, what: &str) {
        let now = client.mark_log_time().await;
        eventually(what, TIMEOUT, async || {
            let lines = self.run_cli(&["backup", "status", "-o", "ndjson"]).stdout;
            let mut lines = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
            lines.any(|line| line["proved"] == true && line["until"].as_str().is_some_and(|until| until >= &*now))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_survive_s3_faults_and_catch_up_after_an_outage() {
    let store = FaultyS3Server::start().await;
    let variables = store.env_vars().map(|(name, value)| format!("{name}='{value}'")).join(" ");
    let node = Node::start_in_shell(&TempDataDir::new(), &format!("{variables} exec")).await;
    let client = Api::new(&node.url());
    let mut written = 0;
    let mut write = async || {
        written += 1;
        client.put(&format!("k{written}"), "v").await;
    };
    write().await;
    for mood in [FaultMode::Healthy, FaultMode::Slow, FaultMode::Unavailable, FaultMode::DropsConnections] {
        store.set_fault_mode(mood);
        write().await;
        let holds = store.wait_until_backed_up(&client, "the backup goes on");
        let (_, ()) = tokio::join!(holds, async {
            for _ in 0..20 {
                write().await;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
    }
    store.set_fault_mode(FaultMode::BucketMissing);
    write().await;
    let has_alarm = async || {
        let status: Value = client.request("GET", "/v1/status", "").await.json().await.unwrap();
        status["alarms"].as_array().unwrap().iter().any(|alarm| alarm == "backup-behind")
    };
    eventually("it is an alarm", TIMEOUT, has_alarm).await;
    let begun = std::time::Instant::now();
    write().await;
    check_duration("a write while the bucket is missing", begun.elapsed(), Duration::from_secs(2));
    // Write more than the log retains, so that the backup has to start over with a full image.
    let long = "v".repeat(20_000);
    for _ in 0..40 {
        client.put("long", &long).await;
    }
    let meanwhile = client.mark_log_time().await;
    for _ in 0..40 {
        client.put("long", &long).await;
    }
    store.set_fault_mode(FaultMode::Healthy);
    write().await;
    store.wait_until_backed_up(&client, "the backup catches up").await;
    eventually("the alarm is over", TIMEOUT, async || !has_alarm().await).await;
    let data = TempDataDir::new();
    let dir = data.path().display().to_string();
    let missing = store.run_cli(&["restore", "--at", &meanwhile, "--data-dir", &dir]).assert_exit_code(1);
    assert!(missing.stderr.contains("part of the log is missing"), "{}", missing.stderr);
    store.run_cli(&["restore", "--data-dir", &dir]).assert_exit_code(0);
    let restored = Node::start_with(&data, &[]).await;
    let restored = Api::new(&restored.url());
    for key in 1..=written {
        assert_eq!(restored.read_key(&format!("k{key}")).await.as_deref(), Some("v"), "k{key} of {written}");
    }
}
