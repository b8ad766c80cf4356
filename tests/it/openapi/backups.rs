//! The operations on continuous backups, without and with a backup location.

use super::{ContractChecker, NO_HEADERS};
use crate::backups::api::wait_until_restorable;
use crate::support::rest_client::Api;
use crate::support::{Node, TempDataDir};
use tempfile::TempDir;

pub(super) async fn check_all_operations(run: &mut ContractChecker) {
    run.call_and_check("backupsGet", "/v1/backups", NO_HEADERS, "", 200).await;
    run.call_and_check("backupsDryRun", "/v1/backups/dry-run", NO_HEADERS, "", 412).await;

    let backups = TempDir::new().unwrap();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", backups.path().to_str().unwrap()]).await;
    let client = Api::new(&node.url());
    let usual_node = std::mem::replace(&mut run.node, node);
    wait_until_restorable(&client).await;
    run.call_and_check("kvPut", "/v1/kv/%FF", NO_HEADERS, [0xff_u8; 5_000].as_slice(), 201).await;
    let then = wait_until_restorable(&client).await;
    run.call_and_check("kvPut", "/v1/kv/%FF", NO_HEADERS, [0xfe_u8], 200).await;
    run.call_and_check("kvPut", "/v1/kv/new", NO_HEADERS, "text", 201).await;
    run.call_and_check("backupsGet", "/v1/backups", NO_HEADERS, "", 200).await;
    let target = format!("/v1/backups/dry-run?at={then}");
    let result = run.call_and_check("backupsDryRun", &target, NO_HEADERS, "", 200).await.json();
    assert_eq!(result["changes"].as_array().map(Vec::len), Some(2), "{result}");
    run.call_and_check("backupsDryRun", "/v1/backups/dry-run?at=2020-01-01", NO_HEADERS, "", 400).await;
    run.node = usual_node;
}
