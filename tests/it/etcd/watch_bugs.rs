//! End-to-end tests on three real processes for watch bugs that etcd had, named by their etcd issue numbers. Each bug
//! also has a test in the component that could have it: `watch::tests::etcd_bugs` (#15220, #15271, #17247, #17529,
//! #18089, #20221), `machine::tests` (#17247, #17780, #18667, #19179), `watch` here (#17780), and `chaos::etcd_issues`
//! for bugs that do not involve watches (#13766, #14370, #14685, #18055, #20271, #20418).

use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, Outcome};
use serde_json::Value;
use std::collections::VecDeque;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(90);

/// Reads one watch stream line by line.
struct WatchStream {
    response: reqwest::Response,
    buffer: Vec<u8>,
    parsed_lines: VecDeque<Value>,
}

impl WatchStream {
    async fn open(client: &Api, query: &str) -> Self {
        let response = client.request("GET", &format!("/v1/watch?{query}"), "").await;
        assert_eq!(response.status(), 200, "{query}");
        Self { response, buffer: Vec::new(), parsed_lines: VecDeque::new() }
    }

    /// Returns the next line, or `None` if nothing arrives within `patience`.
    async fn next_line_within(&mut self, patience: Duration) -> Option<Value> {
        while self.parsed_lines.is_empty() {
            let chunk = tokio::time::timeout(patience, self.response.chunk()).await.ok()?;
            self.buffer.extend_from_slice(&chunk.unwrap().expect("the stream goes on"));
            while let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                self.parsed_lines.push_back(serde_json::from_slice(&line).unwrap());
            }
        }
        self.parsed_lines.pop_front()
    }

    async fn expect_line(&mut self) -> Value {
        self.next_line_within(TIMEOUT).await.expect("a line comes")
    }
}

fn revision(line: &Value) -> i64 {
    line["revision"].as_i64().unwrap()
}

async fn put_key(client: &Api, key: &str, value: &str) -> i64 {
    let answer: Value = client.request("PUT", &format!("/v1/kv/{key}"), value).await.json().await.unwrap();
    answer["revision"].as_i64().unwrap_or_else(|| panic!("{answer}"))
}

/// In etcd, a watch went back in time on a member that was partitioned and then caught up from a snapshot.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn issue_15271_watch_continues_in_order_after_snapshot_install() {
    const WRITES: usize = 300;
    let mut cluster = Cluster::start_with_proxies(3, &["--auto-compact", "off", "--snapshot-bytes", "256KiB"]).await;
    let leader = cluster.wait_for_leader().await;
    let behind = (leader + 1) % 3;
    let (writer, reader) = (cluster.client(leader), cluster.client(behind));
    let first = put_key(&writer, "w/0", "x").await;
    eventually("the member has it", TIMEOUT, async || reader.read_key("w/0").await.is_some()).await;
    let mut old = WatchStream::open(&reader, &format!("prefix=w/&after={}", first - 1)).await;
    assert_eq!(revision(&old.expect_line().await), first);
    cluster.net().isolate(behind, 3);
    let value = "x".repeat(8_000);
    let mut written = Vec::new();
    for at in 0..WRITES {
        written.push(put_key(&writer, &format!("w/{}", at % 7), &value).await);
    }
    let installs = |log: &str| log.matches("snapshot").count();
    let before = installs(&cluster.log(behind));
    cluster.net().heal();
    cluster.wait_until_ready(&[0, 1, 2]).await;
    // A watch opened on the member only now must deliver the same events.
    let mut new = WatchStream::open(&reader, &format!("prefix=w/&after={first}")).await;
    written.push(put_key(&writer, "w/last", "x").await);
    for stream in [&mut old, &mut new] {
        let (mut seen, mut told) = (0, first);
        while seen < written.len() {
            let line = stream.expect_line().await;
            if line["type"] == "bookmark" {
                assert!(revision(&line) >= told, "a bookmark went back: {line} after {told}");
                let next = written[seen];
                assert!(revision(&line) < next, "a bookmark passed over {next}: {line}");
                told = revision(&line);
                continue;
            }
            assert_eq!((&line["type"], revision(&line)), (&"put".into(), written[seen]), "after {told}");
            (seen, told) = (seen + 1, revision(&line));
        }
    }
    println!("{} lines on snapshots in its log before, {} after", before, installs(&cluster.log(behind)));
    cluster.stop().await;
}

/// In etcd, a watch on a future revision received old events or progress notifications. One member lags here.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn issues_15220_and_20221_future_watch_is_silent_until_its_revision() {
    let mut cluster = Cluster::start_with_proxies(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let behind = (leader + 1) % 3;
    let writer = cluster.client(leader);
    let now = put_key(&writer, "f", "x").await;
    let start = now + 20;
    let mut streams = Vec::new();
    for member in 0..3 {
        streams.push(WatchStream::open(&cluster.client(member), &format!("after={start}&bookmarks=1s")).await);
    }
    cluster.net().isolate(behind, 3);
    for _ in now..start {
        put_key(&writer, "f", "x").await;
    }
    for (member, stream) in streams.iter_mut().enumerate() {
        let told = stream.next_line_within(Duration::from_millis(300)).await;
        // A member that has reached the start revision may send a bookmark for it.
        let fine = told.as_ref().is_none_or(|line| line["type"] == "bookmark" && revision(line) == start);
        assert!(fine && (member != behind || told.is_none()), "member {member}: {told:?}");
    }
    cluster.net().heal();
    eventually("it is written", TIMEOUT, async || cluster.client(behind).put("f", "y").await == Outcome::Done).await;
    for stream in &mut streams {
        loop {
            let line = stream.expect_line().await;
            assert!(revision(&line) >= start, "{line} before {start}");
            if line["type"] == "put" {
                assert_eq!(revision(&line), start + 1);
                break;
            }
        }
    }
    cluster.stop().await;
}
