//! Gets a member without data into a cluster: it founds one alone, forms one with others, or joins one.
//!
//! When several members form a cluster, the one with the lowest name is the founder. It collects the others'
//! identities, picks a random cluster id, has each of them persist it, and only then initialises Raft with all of them.
//! Invariants: a member belongs to at most one cluster and persists that before it confirms it, so two clusters can
//! never share a member. A member that lost its data is not mistaken for a new one with the same name. This module must
//! not know what Raft does.

mod expected_count;
mod founding;
mod initial_cluster;

use super::client::FormingClient;
use super::server::JoinHandler;
use crate::config::Forming;
use crate::error::NodeError;
use expected_count::form_with_expected_count;
use founding::{found_new_cluster, join_as_learner};
use initial_cluster::form_from_initial_cluster;
use tenure_storage::wal::Recovered;

pub(crate) use founding::FormedCluster;

/// Waits until this member belongs to a cluster. Returns at once if it already has a log.
pub(crate) async fn form_or_join_cluster(
    forming: &Forming,
    stored: &Recovered,
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<FormedCluster, NodeError> {
    let identity = reception.identity();
    // A member that was adopted or has joined gets its log from the leader. A founder without a log still has to
    // initialise Raft, so its cluster id alone does not count.
    let awaits_log = identity.cluster_id != 0 && !identity.founder;
    // A vote shows that the cluster has started.
    let may_founder_have_given_up = matches!(forming, Forming::Expect { .. }) && stored.vote.is_none();
    if tenure_raft::has_had_entries(stored) || identity.bootstrapped || (awaits_log && !may_founder_have_given_up) {
        return Ok(FormedCluster { identity, members: None });
    }
    match forming {
        Forming::Alone => found_new_cluster(reception, asker, &[]).await,
        Forming::Static(members) => form_from_initial_cluster(members, reception, asker).await,
        Forming::Expect { expect, join } => form_with_expected_count(*expect, join, reception, asker).await,
        Forming::Join(urls) => join_as_learner(urls, reception, asker).await,
    }
}
