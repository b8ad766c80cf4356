//! Records a cleanly stopped cluster of three, which `released::cluster` later starts. Each member has a snapshot, and
//! a log that goes on after it.

use super::{
    RELEASE, SMALL_SNAPSHOT_FLAG, SMALL_VALUE_BYTES, add_second_group, assert_has_value_file, assert_not_recorded,
    format_one_per_line, is_supported, query_all_contents, send_if_supported, set_up, write_large_values,
    write_sample_data,
};
use crate::released::cluster::{CONTENTS_FILE, FOLDER, FixedCluster};
use crate::released::data::{
    diff_against_recorded, download_backup, increment_with_idempotency_key, wait_for_current_level,
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes tests/released; run once for each release"]
async fn record_stopped_cluster() {
    assert_not_recorded(FOLDER);
    let mut cluster = FixedCluster::reserve(&RELEASE).await;
    cluster.start(&[SMALL_SNAPSHOT_FLAG]);
    let first = &cluster.members[0];
    if is_supported("ns=") {
        wait_for_current_level(first, "default").await;
    }
    set_up(first).await;
    write_large_values(first, "early", SMALL_VALUE_BYTES).await;
    write_sample_data(first, "early", "1").await;
    if is_supported("/v1/groups") {
        add_second_group(first, &["n1", "n2", "n3"]).await;
    }
    for member in &cluster.members {
        // The download also leaves a snapshot in the data directory.
        download_backup(member).await;
    }
    // A larger limit keeps the second half out of the snapshots.
    cluster.stop();
    cluster.start(&[]);
    let second = &cluster.members[1];
    write_sample_data(second, "late", "2").await;
    send_if_supported(second, "PUT /v1/kv/color?ns=placed late").await;
    assert!(increment_with_idempotency_key(second).await.status().is_success());
    let mut contents = query_all_contents(second, &["early", "placed", "large", "late"]).await;
    for (_, namespace) in contents.iter_mut().filter(|(request, _)| request.contains("/v1/namespaces/")) {
        // The order of the members depends on who leads.
        namespace.as_object_mut().unwrap().remove("members");
    }
    for member in &cluster.members {
        assert_eq!(diff_against_recorded(member, &contents).await, [""; 0], "{}", member.name());
    }
    cluster.stop();
    cluster.members.iter().for_each(|member| assert_has_value_file(&member.data_dir));
    for member in &cluster.members {
        RELEASE.pack(&format!("{FOLDER}/{}", member.name()), &member.data_dir);
    }
    std::fs::write(RELEASE.file_path(FOLDER).join(CONTENTS_FILE), format_one_per_line(&contents)).unwrap();
}
