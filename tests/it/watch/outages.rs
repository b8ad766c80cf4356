//! What a watch claims while its member is cut off, and when it resumes from a place that is not safe.

use super::Fixture;
use crate::support::members::Cluster;
use crate::support::rest_client::TIMEOUT;
use futures_util::FutureExt as _;
use reqwest::Response;
use std::time::Duration;
use tokio::time::timeout;

async fn read_until(stream: &mut Response, text: &str) {
    let read = async { while !str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap().contains(text) {} };
    timeout(TIMEOUT, read).await.expect(text);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_last_entry_of_the_initial_state_is_not_partial() {
    let rig = Fixture::start().await;
    // Large values make several pages.
    for key in ["c/1", "a/3", "a/2", "a/1"] {
        rig.put(key, "x".repeat(600_000)).await;
    }
    let mut stream = rig.open_watch("prefix=a/&prefix=b/&prefix=c/&prefix=d/&initial").await;
    for is_partial in [true, true, true, false] {
        assert_eq!(stream.expect_line().await["partial"] == true, is_partial);
    }
    assert_eq!(stream.expect_line().await["type"], "synced");
}

#[tokio::test(flavor = "multi_thread")]
async fn revision_of_another_store_gives_a_reset_or_an_error() {
    let (old, new) = tokio::join!(Fixture::start(), Fixture::start());
    new.put("a", "fresh").await;
    let mut resumed = new.open_watch("key=a&initial&after=40").await;
    assert_ne!(resumed.header("tenure-store"), old.open_watch("key=a").await.header("tenure-store"));
    assert_eq!(resumed.expect_line().await["type"], "reset");
    assert_eq!(resumed.expect_line().await["value"], "fresh");
    let refused = crate::support::http_client().get(new.url("/v1/watch?key=a")).header("last-event-id", "40");
    assert_eq!(refused.send().await.unwrap().status(), 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn bookmark_covers_every_write_before_its_time() {
    let (rig, sent) = (Fixture::start().await, tokio::time::Instant::now());
    let mut stream = rig.open_watch("key=a&bookmarks=1s").await;
    let mut writes = Vec::new();
    while sent.elapsed() < Duration::from_secs(3) {
        writes.push((rig.put("b", "x").await, sent.elapsed()));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let mut confirmed = Duration::ZERO;
    while confirmed < Duration::from_secs(3) {
        let bookmark = stream.expect_line().await;
        confirmed = Duration::from_millis(bookmark["confirmed_ms"].as_u64().unwrap_or(0));
        assert!(confirmed <= sent.elapsed() && sent.elapsed() < TIMEOUT, "{bookmark}");
        let covered =
            writes.iter().filter(|(_, acknowledged)| *acknowledged <= confirmed).map(|(revision, _)| *revision);
        assert!(covered.max() <= bookmark["revision"].as_i64(), "{bookmark}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_that_is_cut_off_does_not_look_current_and_goes_on_afterwards() {
    let cluster = Cluster::start_with_proxies(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let api = cluster.client((leader + 1) % 3);
    let browser = api.with_header("sec-fetch-mode", "cors");
    let mut watch = api.open("GET /v1/watch?key=a&bookmarks=1s", "").await;
    let mut observer = api.open("GET /v1/elections/job/observe?bookmarks=1s", "").await;
    let events = browser.open("GET /v1/watch?key=a&format=sse&bookmarks=off", "").await;
    let waiting_read = api.spawn("GET /v1/kv/a?wait=8s&timeout=1s");
    tokio::join!(read_until(&mut watch, "bookmark"), read_until(&mut observer, "bookmark"));

    cluster.net().isolate((leader + 1) % 3, 3);
    cluster.client(leader).expect_status(201, "PUT /v1/kv/a", "missed").await;
    let fall_silent = async |stream: &mut Response| {
        while let Ok(line) = timeout(Duration::from_secs(5), stream.chunk()).await {
            line.unwrap().expect("the stream stays open");
        }
    };
    let poll = api.open("GET /v1/watch?key=a&wait=5m", "");
    let all = async { tokio::join!(poll, events.text(), fall_silent(&mut watch), fall_silent(&mut observer)) };
    let (poll, events, (), ()) = timeout(TIMEOUT, all.boxed_local()).await.unwrap();
    assert_eq!((poll.status().as_u16(), poll.headers()["connection"].as_bytes()), (503, &b"close"[..]));
    assert_eq!(waiting_read.await.unwrap().0, 503);
    assert!(events.unwrap().contains("id: 1\nevent: problem\n"));
    assert!(api.open("GET /v1/watch?key=a&initial", "").await.headers().contains_key("tenure-staleness-ms"));

    cluster.net().heal();
    tokio::join!(read_until(&mut watch, "missed"), read_until(&mut observer, "bookmark"));
}

#[tokio::test(flavor = "multi_thread")]
async fn long_poll_gets_410_only_if_it_is_ahead_of_the_whole_cluster() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let (writer, lagging) = (cluster.client(leader), (leader + 1) % 3);
    let follower = cluster.client(lagging);
    cluster.pause(lagging);
    for _ in 0..50 {
        writer.request("PUT", "/v1/kv/k", &"x".repeat(100_000)).await.error_for_status().unwrap();
    }
    let seen = writer.read_revision().await.as_i64().unwrap();
    // The poll waits in the member's socket, and so arrives before the member has caught up.
    let poll = follower.spawn(&format!("GET /v1/watch?after={seen}&wait=1ms"));
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.resume(lagging);
    let (status, answer) = poll.await.unwrap();
    assert!(status >= 503 || status == 200 && answer["revision"] == seen, "{status} {answer}");

    let ahead = format!("GET /v1/watch?after={}&wait=30s", seen + 1);
    let problem = follower.expect_problem((410, "compacted"), &ahead, "").await;
    assert!(problem["detail"].as_str().unwrap().ends_with(&format!("which is at {seen}")), "{problem}");
    assert_eq!(follower.expect_status(200, &format!("{ahead}&initial&key=none"), "").await["revision"], seen);
    cluster.stop().await;
}
