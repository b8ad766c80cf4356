//! Clients that switch over after an import still hold revisions from the source.

use super::{TIMEOUT, run_import, start_source_and_target};
use crate::support::eventually;
use crate::support::grpc::{EtcdClient, WatchStream, header_revision, prefix_range_request, prefix_watch_request};
use crate::support::run::run_tenure;

async fn open_watch_after(store: &EtcdClient, seen: i64) -> WatchStream {
    let mut watch = store.open_watch().await;
    watch.create(prefix_watch_request("pods/", seen + 1)).await;
    assert!(watch.next().await.unwrap().created);
    watch
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn watch_from_a_source_revision_resumes_or_is_told_to_relist() {
    for has_history in [false, true] {
        let (source, from, target, to) = start_source_and_target().await;
        eventually("feature level 4", TIMEOUT, async || target.log().concat().contains("cluster's feature level"))
            .await;
        if has_history {
            to.put("own", "mine").await;
        }
        let (mut watch, mut seen) = (open_watch_after(&from, 1).await, 0);
        for round in 0..50 {
            from.put("pods/a", &round.to_string()).await;
            seen = watch.next().await.unwrap().events[0].kv.as_ref().unwrap().mod_revision;
        }
        let (code, _, said) = run_import(&source.url(), &target.url(), &["--until-synced", "--replace"]).await;
        assert!(code == 0 && !said.contains("warning"), "{said}");

        watch = open_watch_after(&to, seen).await;
        let first = watch.next().await.unwrap();
        let listed = to.range(prefix_range_request("pods/")).await.unwrap();
        assert!(listed.kvs[0].mod_revision > seen + 1_000_000);
        if has_history {
            assert_eq!(first.events[0].kv.as_ref(), listed.kvs.first(), "the watch resumes");
            run_tenure(target.address(), &["undelete", "own"]).assert_exit_code(0);
            assert_eq!(run_tenure(target.address(), &["get", "own"]).assert_exit_code(0).stdout.trim(), "mine");
            assert_eq!(
                run_tenure(target.address(), &["log", "-o", "ndjson"]).assert_exit_code(0).stdout.lines().count(),
                4
            );
        } else {
            assert!(first.canceled && first.compact_revision > seen, "it is told to list again: {first:?}");
            watch = open_watch_after(&to, header_revision(&listed.header)).await;
        }
        to.put("pods/b", "new").await;
        assert_eq!(watch.next().await.unwrap().events[0].kv.as_ref().unwrap().value, "new");
    }
}
