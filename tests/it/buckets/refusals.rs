//! How the backup reacts when the object store refuses requests.

use super::server::{CHECKSUM, Call, delay, refuse};
use super::{LONG, PROMISED, Rig, assert_says, read_alarm, wait_for_alarm, write_key};
use crate::support::members::Client;
use crate::support::{Node, eventually};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;

/// Returns a valid log part with no entries.
fn build_empty_part() -> Bytes {
    let magic = b"TENLOG\x00\x01";
    [&magic[..], &crc32c::crc32c(magic).to_le_bytes()].concat().into()
}

/// Adds parts that each claim one index. `index` gets the part's number and the last index of the real log.
fn add_parts(rig: &Rig, count: u64, index: impl Fn(u64, u64) -> u64) {
    let newest = rig.server.find_keys("/log/").pop().unwrap();
    let (folder, name) = newest.rsplit_once('/').unwrap();
    let last = name.split('-').nth(1).unwrap().parse().unwrap();
    let name = |number| format!("{folder}/{0:020}-{0:020}-0000000001-{number:014}.log", index(number, last));
    rig.server.state().objects.extend((1..=count).map(|number| (name(number), build_empty_part())));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_counts_as_stored_only_if_the_same_entries_are_there() {
    let mut rig = Rig::new().await;
    rig.set_key("a passphrase");
    let mut seen = BTreeSet::new();
    rig.server.set_rule(move |call, _| {
        (call.writes("") && seen.insert(call.key.clone())).then(|| refuse(409, "ConditionalRequestConflict"))
    });
    let node = rig.start().await;
    rig.check_backup(&node, PROMISED).await;

    // The write succeeds, but the member gets an error. It then encrypts the same entries again.
    rig.server.set_rule(|call, objects| {
        (call.writes("/log/") && !objects.contains_key(&call.key)).then(|| {
            objects.insert(call.key.clone(), call.body.clone());
            refuse(403, "AccessDenied")
        })
    });
    rig.check_backup(&node, PROMISED).await;
    assert!(!node.log().concat().contains("other entries"));

    let foreign = rig.server.find_keys("/log/").remove(0);
    rig.server.set_rule(move |call, objects| {
        if call.writes("/log/") {
            objects.insert(call.key.clone(), objects[&foreign].clone());
        }
        None
    });
    write_key(&node).await;
    eventually("the difference is noticed", PROMISED, async || node.log().concat().contains("other entries")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_requires_checksums_and_lacks_conditional_writes_is_detected_once() {
    let rig = Rig::new().await;
    rig.server.set_rule(|call, _| match call.has("if-none-match") {
        true => Some(refuse(501, "NotImplemented")),
        false => (call.writes("") && !call.has(CHECKSUM)).then(|| refuse(400, "InvalidRequest")),
    });
    let node = rig.start().await;
    rig.check_backup(&node, PROMISED).await;
    rig.server.state().calls.clear();
    rig.check_backup(&node, PROMISED).await;
    assert_eq!(rig.server.count_calls(|call| call.has("if-none-match")), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_refuses_checksums_gets_none() {
    for only_on_parts in [false, true] {
        let rig = Rig::new().await;
        rig.server.set_rule(move |call, _| {
            (call.has(CHECKSUM) && (call.has("partNumber") || !only_on_parts)).then(|| refuse(400, "InvalidArgument"))
        });
        rig.check_backup(&rig.start().await, PROMISED).await;
        assert!(rig.server.state().uploads.is_empty(), "the refused upload is aborted");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_aborts_an_interrupted_upload() {
    let rig = Rig::new().await;
    rig.server.set_rule(|call, _| call.has("partNumber").then(|| refuse(503, "SlowDown")));
    let mut node = rig.start().await;
    eventually("a part is sent", PROMISED, async || rig.server.count_calls(|call| call.has("partNumber")) > 0).await;
    node.kill();
    assert_eq!(rig.server.state().uploads.len(), 1);
    rig.server.set_rule(|_, _| None);
    rig.check_backup(&rig.start().await, PROMISED).await;
    assert!(rig.server.state().uploads.is_empty());
    assert!(rig.server.find_keys(".upload").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_under_retention_are_no_failure_and_go_later() {
    let rig = Rig::new().await;
    rig.server.set_rule(|call, _| {
        (call.method == "DELETE" && !call.has("uploadId")).then(|| refuse(403, "RetentionPolicyNotMet"))
    });
    rig.check_backup(&rig.start().await, PROMISED).await;
    add_parts(&rig, 1_200, |_, _| 0);
    let mut node = rig.start().await;
    let count_deletes = || rig.server.count_calls(|call| call.method == "DELETE" && call.key.contains("/log/"));
    eventually("a delete is tried", PROMISED, async || count_deletes() > 0).await;
    rig.check_backup(&node, PROMISED).await;
    assert!(count_deletes() < 100, "refusals end the attempt");
    assert!(!node.log().concat().contains("does not go on") && read_alarm(&node).await.is_none());
    node.kill();
    rig.server.set_rule(|_, _| None);
    let node = rig.start().await;
    eventually("the parts are deleted", LONG, async || rig.server.find_keys("/log/").len() < 20).await;
    rig.check_backup(&node, PROMISED).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hole_in_the_log_is_reported_and_mended_by_an_image() {
    let rig = Rig::new().await;
    let mut node = rig.start().await;
    rig.check_backup(&node, PROMISED).await;
    rig.check_backup(&node, PROMISED).await;
    let lost = rig.server.find_keys("/log/").pop().unwrap();
    rig.check_backup(&node, PROMISED).await;
    node.kill();
    rig.server.state().objects.remove(&lost);
    assert_says(&rig.restore().await.exits(0).error, "a part of the log is missing");
    rig.check_backup(&rig.start().await, PROMISED).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn a_large_encrypted_image_has_equal_parts_and_a_slow_failed_part_is_repeated_alone() {
    let mut rig = Rig::new().await;
    rig.set_key("a passphrase");
    let mut node = Node::start_with(&rig.data, &[]).await;
    for key in 0..22 {
        Client::of(&node.url()).put(&format!("k{key}"), &"v".repeat(500_000)).await;
    }
    node.stop().await;
    let mut refusal = Some(delay(refuse(503, "SlowDown"), Duration::from_secs(6)));
    rig.server.set_rule(move |call, _| refusal.take_if(|_| call.get("partNumber") == "2"));
    let node = rig.start().await;
    eventually("the image is read back", LONG, async || !rig.server.find_keys(".proof").is_empty()).await;
    rig.check_backup(&node, LONG).await;
    assert_eq!(["1", "2", "3"].map(|part| rig.server.count_calls(|call| call.get("partNumber") == part)), [1, 2, 1]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn a_lasting_refusal_becomes_an_alarm_with_host_and_cause() {
    let check = async |applies: fn(&Call) -> bool, status: u16, code: &'static str| {
        let rig = Rig::new().await;
        rig.server.set_rule(move |call, _| applies(call).then(|| refuse(status, code)));
        let node = rig.start().await;
        let cause = format!("{} answered {status} {code}", rig.server.address);
        wait_for_alarm(&node, &cause).await;
        assert_says(&node.log().concat(), &cause);
        assert_says(&rig.run(&["--endpoints", &node.url(), "doctor", "-o", "json"]).await.out, &cause);
    };
    tokio::join!(
        check(|_| true, 404, "NoSuchBucket"),
        check(|call| call.writes("/log/"), 409, "ConditionalRequestConflict"),
        check(|call| call.has("partNumber"), 503, "SlowDown"),
        check(|call| call.has("uploads"), 403, "AccessDenied"),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn a_hundred_thousand_parts_hold_up_neither_shipping_nor_a_restore() {
    let rig = Rig::new().await;
    let mut node = rig.start().await;
    for _ in 0..300 {
        write_key(&node).await;
    }
    rig.check_backup(&node, PROMISED).await;
    node.kill();
    let real = rig.server.state().objects.clone();

    add_parts(&rig, 100_000, |number, last| last + number);
    rig.server.state().page_time = Duration::from_millis(100);
    rig.server.state().calls.clear();
    let has_begun = async || rig.server.count_calls(|call| call.key.contains("/log/")) > 2_000;
    tokio::select! {
    ended = rig.restore() => panic!("the restore ended early: {}", ended.error),
    () = eventually("the restore applies the log", Duration::from_secs(60), has_begun) => {}
    }

    rig.server.state().objects = real;
    add_parts(&rig, 100_000, |_, _| 0);
    rig.server.state().page_time = Duration::from_secs(1);
    let _node = rig.start().await;
    eventually("shipping resumes", PROMISED, async || rig.server.count_calls(|call| call.writes("/log/")) > 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn small_parts_are_merged_though_none_can_be_deleted() {
    let rig = Rig::new().await;
    let mut node = rig.start().await;
    rig.check_backup(&node, PROMISED).await;
    rig.server.set_rule(|call, _| (call.method == "DELETE").then(|| refuse(403, "RetentionPolicyNotMet")));
    let enough = rig.server.find_keys("/log/").len() + 60;
    while rig.server.find_keys("/log/").len() < enough {
        write_key(&node).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    node.kill();
    let node = rig.start().await;
    let count = |method: &str| rig.server.count_calls(|call| call.method == method && call.key.contains("/log/"));
    eventually("the parts are merged", PROMISED, async || count("DELETE") > 0).await;
    rig.server.state().calls.clear();
    rig.check_backup(&node, PROMISED).await;
    assert!(count("GET") < 50, "a restore reads the merged part");
}
