//! How the backup reacts when the object store refuses requests.

use super::server::{CHECKSUM_HEADER, S3Request, build_error_response, build_response, with_delay};
use super::{BACKUP_DEADLINE, Fixture, LONG_TIMEOUT, assert_contains, read_backup_alarm, write_key};
use crate::support::rest_client::Api;
use crate::support::{Node, eventually};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;

/// Returns a valid log part with no entries.
fn build_empty_log_part() -> Bytes {
    let magic = b"TENLOG\x00\x01";
    [&magic[..], &crc32c::crc32c(magic).to_le_bytes()].concat().into()
}

/// Adds parts that each claim one index. `index` gets the part's number and the last index of the real log.
fn add_empty_log_parts(rig: &Fixture, count: u64, index: impl Fn(u64, u64) -> u64) {
    let newest = rig.server.find_keys("/log/").pop().unwrap();
    let (folder, name) = newest.rsplit_once('/').unwrap();
    let last = name.split('-').nth(1).unwrap().parse().unwrap();
    let name = |number| format!("{folder}/{0:020}-{0:020}-0000000001-{number:014}.log", index(number, last));
    rig.server.lock_state().objects.extend((1..=count).map(|number| (name(number), build_empty_log_part())));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn upload_conflict_counts_as_success_only_if_stored_entries_match() {
    let mut rig = Fixture::new().await;
    rig.set_backup_key("a passphrase");
    let mut seen = BTreeSet::new();
    rig.server.set_rule(move |call, _| {
        (call.is_put_to("") && seen.insert(call.key.clone()))
            .then(|| build_error_response(409, "ConditionalRequestConflict"))
    });
    let node = rig.start_node().await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;

    // The write succeeds, but the member gets an error. It then encrypts the same entries again.
    rig.server.set_rule(|call, objects| {
        (call.is_put_to("/log/") && !objects.contains_key(&call.key)).then(|| {
            objects.insert(call.key.clone(), call.body.clone());
            build_error_response(403, "AccessDenied")
        })
    });
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    assert!(!node.log().concat().contains("its entries differ"));

    let foreign = rig.server.find_keys("/log/").remove(0);
    rig.server.set_rule(move |call, objects| {
        if call.is_put_to("/log/") {
            objects.insert(call.key.clone(), objects[&foreign].clone());
        }
        None
    });
    write_key(&node).await;
    eventually("the difference is noticed", BACKUP_DEADLINE, async || {
        node.log().concat().contains("its entries differ")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn required_checksums_and_missing_conditional_puts_are_detected_once() {
    let rig = Fixture::new().await;
    rig.server.set_rule(|call, _| match call.has_header_or_param("if-none-match") {
        true => Some(build_error_response(501, "NotImplemented")),
        false => (call.is_put_to("") && !call.has_header_or_param(CHECKSUM_HEADER))
            .then(|| build_error_response(400, "InvalidRequest")),
    });
    let node = rig.start_node().await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    rig.server.lock_state().requests.clear();
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    assert_eq!(rig.server.count_requests(|call| call.has_header_or_param("if-none-match")), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn backup_omits_checksums_if_the_store_rejects_them() {
    for only_on_parts in [false, true] {
        let rig = Fixture::new().await;
        rig.server.set_rule(move |call, _| {
            (call.has_header_or_param(CHECKSUM_HEADER) && (call.has_header_or_param("partNumber") || !only_on_parts))
                .then(|| build_error_response(400, "InvalidArgument"))
        });
        rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
        assert!(rig.server.lock_state().uploads.is_empty(), "the refused upload is aborted");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_multipart_upload_is_aborted_after_restart() {
    let rig = Fixture::new().await;
    rig.server
        .set_rule(|call, _| call.has_header_or_param("partNumber").then(|| build_error_response(503, "SlowDown")));
    let mut node = rig.start_node().await;
    eventually("a part is sent", BACKUP_DEADLINE, async || {
        rig.server.count_requests(|call| call.has_header_or_param("partNumber")) > 0
    })
    .await;
    node.kill();
    assert_eq!(rig.server.lock_state().uploads.len(), 1);
    rig.server.set_rule(|_, _| None);
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
    assert!(rig.server.lock_state().uploads.is_empty());
    assert!(rig.server.find_keys(".upload").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn retention_locked_objects_raise_no_alarm_and_are_deleted_later() {
    let rig = Fixture::new().await;
    rig.server.set_rule(|call, _| {
        (call.method == "DELETE" && !call.has_header_or_param("uploadId"))
            .then(|| build_error_response(403, "RetentionPolicyNotMet"))
    });
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
    add_empty_log_parts(&rig, 1_200, |_, _| 0);
    let mut node = rig.start_node().await;
    let count_deletes = || rig.server.count_requests(|call| call.method == "DELETE" && call.key.contains("/log/"));
    eventually("a delete is tried", BACKUP_DEADLINE, async || count_deletes() > 0).await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    assert!(count_deletes() < 100, "refusals end the attempt");
    assert!(!node.log().concat().contains("backup is failing") && read_backup_alarm(&node).await.is_none());
    node.kill();
    rig.server.set_rule(|_, _| None);
    let node = rig.start_node().await;
    eventually("the parts are deleted", LONG_TIMEOUT, async || rig.server.find_keys("/log/").len() < 20).await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn missing_log_part_is_reported_and_repaired_by_a_new_image() {
    let rig = Fixture::new().await;
    let mut node = rig.start_node().await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    let lost = rig.server.find_keys("/log/").pop().unwrap();
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    node.kill();
    rig.server.lock_state().objects.remove(&lost);
    assert_contains(&rig.run_restore().await.assert_exit_code(0).stderr, "part of the log is missing");
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn large_image_uploads_in_equal_parts_and_retries_only_the_failed_one() {
    let mut rig = Fixture::new().await;
    rig.set_backup_key("a passphrase");
    let mut node = Node::start_with(&rig.data, &[]).await;
    for key in 0..22 {
        Api::new(&node.url()).put(&format!("k{key}"), &"v".repeat(500_000)).await;
    }
    node.stop().await;
    let mut refusal = Some(with_delay(build_error_response(503, "SlowDown"), Duration::from_secs(6)));
    rig.server.set_rule(move |call, _| refusal.take_if(|_| call.header_or_param("partNumber") == "2"));
    let node = rig.start_node().await;
    eventually("the image is read back", LONG_TIMEOUT, async || !rig.server.find_keys(".proof").is_empty()).await;
    rig.write_and_verify_backup(&node, LONG_TIMEOUT).await;
    assert_eq!(
        ["1", "2", "3"].map(|part| rig.server.count_requests(|call| call.header_or_param("partNumber") == part)),
        [1, 2, 1]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn persistent_store_error_raises_an_alarm_with_host_and_cause() {
    let check = async |applies: fn(&S3Request) -> bool, status: u16, code: &'static str| {
        let rig = Fixture::new().await;
        rig.server.set_rule(move |call, _| applies(call).then(|| build_error_response(status, code)));
        let node = rig.start_node().await;
        let cause = format!("{} answered {status} {code}", rig.server.address);
        eventually(&cause, BACKUP_DEADLINE, async || {
            // While an image has every write, the backup is not behind.
            write_key(&node).await;
            read_backup_alarm(&node).await.is_some_and(|alarm| alarm.contains(&cause))
        })
        .await;
        eventually("the cause is logged", BACKUP_DEADLINE, async || node.log().concat().contains(&cause)).await;
        assert_contains(&rig.run_cli(&["--endpoints", &node.url(), "doctor", "-o", "json"]).await.stdout, &cause);
    };
    tokio::join!(
        check(|_| true, 404, "NoSuchBucket"),
        check(|call| call.is_put_to("/log/"), 409, "ConditionalRequestConflict"),
        check(|call| call.has_header_or_param("partNumber"), 503, "SlowDown"),
        check(|call| call.has_header_or_param("uploads"), 403, "AccessDenied"),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn hundred_thousand_log_parts_delay_neither_uploads_nor_restore() {
    let rig = Fixture::new().await;
    let mut node = rig.start_node().await;
    for _ in 0..300 {
        write_key(&node).await;
    }
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    node.kill();
    let real = rig.server.lock_state().objects.clone();

    add_empty_log_parts(&rig, 100_000, |number, last| last + number);
    rig.server.lock_state().list_page_delay = Duration::from_millis(100);
    rig.server.lock_state().requests.clear();
    let has_begun = async || rig.server.count_requests(|call| call.key.contains("/log/")) > 2_000;
    tokio::select! {
    ended = rig.run_restore() => panic!("the restore ended early: {}", ended.stderr),
    () = eventually("the restore applies the log", Duration::from_secs(60), has_begun) => {}
    }

    rig.server.lock_state().objects = real;
    add_empty_log_parts(&rig, 100_000, |_, _| 0);
    rig.server.lock_state().list_page_delay = Duration::from_secs(1);
    let _node = rig.start_node().await;
    eventually("shipping resumes", BACKUP_DEADLINE, async || {
        rig.server.count_requests(|call| call.is_put_to("/log/")) > 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn small_log_parts_are_merged_even_if_deletes_are_rejected() {
    let rig = Fixture::new().await;
    let mut node = rig.start_node().await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    rig.server
        .set_rule(|call, _| (call.method == "DELETE").then(|| build_error_response(403, "RetentionPolicyNotMet")));
    let enough = rig.server.find_keys("/log/").len() + 60;
    while rig.server.find_keys("/log/").len() < enough {
        write_key(&node).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    node.kill();
    let node = rig.start_node().await;
    let count = |method: &str| rig.server.count_requests(|call| call.method == method && call.key.contains("/log/"));
    eventually("the parts are merged", BACKUP_DEADLINE, async || count("DELETE") > 0).await;
    rig.server.lock_state().requests.clear();
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    assert!(count("GET") < 50, "a restore reads the merged part");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_refused_write_does_not_turn_conditional_writes_off() {
    let rig = Fixture::new().await;
    let mut seen = BTreeSet::new();
    // A token service that fails answers like this too.
    rig.server.set_rule(move |call, _| {
        (call.is_put_to("") && seen.insert(call.key.clone()) && seen.len() <= 2)
            .then(|| build_error_response(400, "IDPCommunicationError"))
    });
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
    let is_unconditional = |call: &S3Request| call.is_put_to("/log/") && !call.has_header_or_param("if-none-match");
    assert_eq!(rig.server.count_requests(is_unconditional), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn path_is_stored_as_written_unless_an_earlier_release_encoded_it() {
    let mut rig = Fixture::new().await;
    rig.set_env(&[("TENURE_BACKUP_TO", "s3://bucket/büro/~a")]);
    let assert_all_below = |rig: &Fixture, root: &str| {
        let keys = rig.server.find_keys("");
        assert!(!keys.is_empty() && keys.iter().all(|key| key.starts_with(root)), "{keys:?}");
    };
    let mut node = rig.start_node().await;
    rig.write_and_verify_backup(&node, BACKUP_DEADLINE).await;
    node.kill();
    assert_all_below(&rig, "büro/~a/");

    let objects = std::mem::take(&mut rig.server.lock_state().objects);
    let encoded = objects.into_iter().map(|(key, bytes)| (key.replace("büro/~a", "b%C3%BCro/%7Ea"), bytes));
    rig.server.lock_state().objects = encoded.collect();
    rig.run_restore().await.assert_exit_code(0);
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
    assert_all_below(&rig, "b%C3%BCro/%7Ea/");
}

#[tokio::test(flavor = "multi_thread")]
async fn store_that_ignores_ranges_is_read_back() {
    let rig = Fixture::new().await;
    rig.server.set_rule(|call, objects| {
        let object = objects.get(&call.key).filter(|_| call.has_header_or_param("range"))?;
        Some(build_response(200, object.clone()))
    });
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn unreadable_images_do_not_pile_up() {
    let rig = Fixture::new().await;
    let reads_image = |call: &S3Request| call.method == "GET" && call.key.ends_with(".snap");
    rig.server.set_rule(move |call, _| reads_image(call).then(|| build_error_response(403, "AccessDenied")));
    let node = rig.start_node().await;
    eventually("the third attempt has failed", LONG_TIMEOUT, async || {
        write_key(&node).await;
        rig.server.count_requests(reads_image) >= 3
    })
    .await;
    assert_eq!(rig.server.find_keys(".snap").len(), 2);
    rig.server.set_rule(|_, _| None);
    rig.write_and_verify_backup(&node, LONG_TIMEOUT).await;
}
