//! Clients that switch over after an import still hold revisions from the source.

use super::{PATIENCE, ended, two};
use crate::support::eventually;
use crate::support::grpc::{Etcd, Watch, listing, revision, watching};
use crate::support::run::tenure;

async fn watch_after(store: &Etcd, seen: i64) -> Watch {
    let mut watch = store.watch().await;
    watch.create(watching("pods/", seen + 1)).await;
    assert!(watch.next().await.unwrap().created);
    watch
}

#[tokio::test]
async fn a_client_that_watches_across_the_switch_misses_nothing() {
    for has_history in [false, true] {
        let (source, from, target, to) = two().await;
        eventually("feature level 4", PATIENCE, async || target.log().concat().contains("feature level rises")).await;
        if has_history {
            to.put("own", "mine").await;
        }
        let (mut watch, mut seen) = (watch_after(&from, 1).await, 0);
        for round in 0..50 {
            from.put("pods/a", &round.to_string()).await;
            seen = watch.next().await.unwrap().events[0].kv.as_ref().unwrap().mod_revision;
        }
        let (code, _, said) = ended(&source.url(), &target.url(), &["--until-synced", "--replace"]).await;
        assert!(code == 0 && !said.contains("warning"), "{said}");

        watch = watch_after(&to, seen).await;
        let first = watch.next().await.unwrap();
        let listed = to.range(listing("pods/")).await.unwrap();
        assert!(listed.kvs[0].mod_revision > seen + 1_000_000);
        if has_history {
            assert_eq!(first.events[0].kv.as_ref(), listed.kvs.first(), "the watch resumes");
            tenure(target.address(), &["undelete", "own"]).exits(0);
            assert_eq!(tenure(target.address(), &["get", "own"]).exits(0).out.trim(), "mine");
            assert_eq!(tenure(target.address(), &["log", "-o", "ndjson"]).exits(0).out.lines().count(), 4);
        } else {
            assert!(first.canceled && first.compact_revision > seen, "it is told to list again: {first:?}");
            watch = watch_after(&to, revision(&listed.header)).await;
        }
        to.put("pods/b", "new").await;
        assert_eq!(watch.next().await.unwrap().events[0].kv.as_ref().unwrap().value, "new");
    }
}
