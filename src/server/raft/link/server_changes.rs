//! Wakes tasks when Raft's vote, role, leader or membership changes. openraft's own channel also reports every contact with
//! the leader, which would wake each of those tasks for every write. This module must not know what they do.

use super::RaftNode;
use crate::protocol::types::Types;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use tenure_env::TaskSet;
use tokio::sync::watch;

/// The channel closes when Raft ends.
pub(crate) fn watch_server_changes(raft: &RaftNode, tasks: &TaskSet) -> watch::Receiver<()> {
    let (mut server, (changed, changes)) = (raft.server_metrics(), watch::channel(()));
    let summarize = |server: &RaftServerMetrics<Types>| {
        (server.vote, server.state, server.current_leader, *server.membership_config.log_id())
    };
    tasks.spawn_until_stop("server changes", async move {
        loop {
            let seen = summarize(&server.borrow_and_update());
            changed.send_replace(());
            while summarize(&server.borrow_and_update()) == seen {
                if server.changed().await.is_err() {
                    return;
                }
            }
        }
    });
    changes
}
