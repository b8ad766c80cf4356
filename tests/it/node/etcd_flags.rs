//! etcd's flags have the effect that their users expect.

use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::{Node, TempDataDir, eventually};

async fn start_with_history(flags: &[&str]) -> (Node, TempDataDir, Api) {
    let data = TempDataDir::new();
    let node = Node::start_with(&data, flags).await;
    let api = Api::new(node.address());
    for at in 0..5 {
        api.expect_status(201, &format!("PUT /v1/kv/k{at}"), "").await;
    }
    (node, data, api)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn compaction_by_revisions_spares_only_the_recent_ones() {
    let (_node, _data, sparing) =
        start_with_history(&["--auto-compaction-mode=revision", "--auto-compaction-retention=1"]).await;
    // This member starts later, so the first has had its turn when this one compacts.
    let (_node, _data, brief) = start_with_history(&["--auto-compact=1", "--auto-compact-min-age=1s"]).await;
    eventually("old revisions are compacted", 2 * TIMEOUT, async || {
        brief.send("PUT /v1/kv/later", "").await;
        brief.send("GET /v1/kv/k0?revision=2", "").await.1["code"] == "compacted"
    })
    .await;
    sparing.expect_status(200, "GET /v1/kv/k0?revision=2", "").await;
}
