//! Forms a cluster with `--bootstrap-expect`, from members that find each other through `--join`. Each round reads the
//! member's `State`, looks at the other members, and takes the `Step` that `choose_step` returns.
//!
//! Members that see different peers can each become a founder. So a founder looks at all members again after it has
//! saved its id, and gives that id up for good if it sees another. Of two founders that can find each other, at least
//! one does. An adopted member starts Raft only once its cluster has started, and is free again if its founder gives
//! up, or if it finds another cluster running. No member founds a cluster while one in `--join` refuses it.
//!
//! Invariant: a cluster's first members include a majority of the addresses in `--join`. A member belongs to one cluster
//! only, so one list cannot found two, as long as each address leads to one member. A minority of silent addresses may
//! still hide a cluster that was founded with another list, so `second_cluster` goes on asking them. This module must not
//! know what Raft does.

use super::founding::{FormedCluster, RETRY_PAUSE, adopt_members, choose_cluster_id, join_as_learner};
use crate::data_dir::identity::Identity;
use crate::error::{NodeError, setting_error};
use crate::join::client::{DiscoveredMember, FormingClient};
use crate::join::discovery::{Discovery, Refusals, discover_members, list_known_urls};
use crate::join::progress::WaitLogger;
use crate::join::server::JoinHandler;
use std::collections::BTreeSet;
use tenure_raft::MemberId;

const NEVER_STARTED_HINT: &str =
    "If this lasts and the cluster has never served, stop its members, empty their data directories, and start again";
const UNLISTED_MEMBERS: &str = "members that --join does not list. Those on other hosts count only if all have the same \
     --cluster-secret-file, or --peer-tls-cert";

/// The state of a member that has no log yet. A founder can change it from `Free` to `Adopted` at any moment.
///
/// The state is derived from the saved identity, and from whether the cluster has contacted this member. That contact
/// is not saved, so a restart can turn `Settled` back into `Adopted`.
#[derive(Debug, Clone, Copy)]
enum State {
    /// It belongs to no cluster.
    Free,
    /// A founder has adopted it, and may yet give up.
    Adopted { cluster_id: u64, founder_key: u128 },
    /// Its own attempt to found a cluster has failed, or was cut short by a crash.
    FailedFounder,
    /// Its cluster has called it, which shows that the cluster has started. Or it has no founder that could give up, as
    /// after joining a running cluster.
    Settled,
}

impl State {
    fn read(identity: &Identity, reception: &JoinHandler) -> Result<Self, NodeError> {
        let cluster_id = identity.cluster_id;
        if identity.founder {
            return Ok(Self::FailedFounder);
        }
        if cluster_id == 0 {
            return Ok(Self::Free);
        }
        Ok(match reception.load_founder_key()? {
            Some(founder_key) if !reception.was_called_by(cluster_id) => Self::Adopted { cluster_id, founder_key },
            _ => Self::Settled,
        })
    }
}

#[derive(Debug)]
enum Step {
    /// Start Raft in the cluster that this member belongs to.
    Start,
    /// Give up the cluster id, and be `Free` again.
    Leave,
    JoinRunningCluster,
    /// Create a cluster with these members, unless another member is creating one too.
    TryToFound(Vec<DiscoveredMember>),
    /// Log this reason, and look again.
    Wait(String),
    FailForDuplicateName,
}

/// What a member was started with.
struct BootstrapOptions<'a> {
    own_name: &'a str,
    own_id: MemberId,
    member_count: usize,
    join: &'a [String],
}

pub(super) async fn form_with_expected_count(
    member_count: usize,
    join: &[String],
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<FormedCluster, NodeError> {
    let own_name = &reception.own_card().name;
    let options = BootstrapOptions { own_name, own_id: reception.identity().node_id, member_count, join };
    let (mut progress, mut refusals) = (WaitLogger::new(asker), Refusals::new());
    loop {
        let identity = reception.identity();
        let state = State::read(&identity, reception)?;
        let others = match state {
            State::Free | State::Adopted { .. } => discover_members(join, reception, asker, &mut refusals).await,
            State::FailedFounder | State::Settled => Discovery::default(),
        };
        // Cards from before an adoption say nothing about the new cluster.
        if reception.identity() != identity {
            continue;
        }
        match choose_step(state, others, &refusals, &options) {
            Step::Start => return Ok(FormedCluster { identity, members: None }),
            Step::Leave => reception.leave_unformed_cluster().await?,
            Step::JoinRunningCluster => {
                tracing::info!("found an existing cluster: joining it");
                reception.refuse_adoptions();
                reception.leave_unformed_cluster().await?;
                return join_as_learner(&list_known_urls(join, reception), reception, asker).await;
            }
            Step::TryToFound(others) => {
                // After a failure, the state is `FailedFounder`, or `Adopted` if another founder was first.
                if let Some(formed) = found_unless_contested(&others, join, reception, asker, &mut refusals).await? {
                    return Ok(formed);
                }
            }
            Step::Wait(reason) => {
                progress.log_reason(reason);
                // `wait_for_adoption` would return at once if this member has a cluster id.
                match state {
                    State::Free => reception.wait_for_adoption(RETRY_PAUSE).await,
                    _ => tokio::time::sleep(RETRY_PAUSE).await,
                }
            }
            Step::FailForDuplicateName => {
                let problem = format!("another member is also named {own_name:?}; give each its own --name");
                return Err(setting_error(problem));
            }
        }
    }
}

fn choose_step(state: State, others: Discovery, refusals: &Refusals, options: &BootstrapOptions<'_>) -> Step {
    let running_clusters = || others.found.iter().filter(|found| found.card.begun).map(|found| found.card.cluster_id);
    let has_given_up = |founder_key, cluster_id| {
        others.found.iter().any(|found| found.key == founder_key && found.card.cluster_id != cluster_id)
    };
    match state {
        State::Settled => Step::Start,
        // The next attempt may pick other members, so it needs a new id. A member that kept this one, and was left out,
        // would wait for a log forever.
        State::FailedFounder => Step::Leave,
        State::Adopted { cluster_id, .. } if running_clusters().any(|id| id == cluster_id) => Step::Start,
        // Founding a cluster next to a running one would split the store.
        State::Adopted { .. } | State::Free if running_clusters().next().is_some() => Step::JoinRunningCluster,
        State::Adopted { cluster_id, founder_key } if has_given_up(founder_key, cluster_id) => Step::Leave,
        State::Adopted { .. } => {
            Step::Wait(format!("waiting for the member that is creating the cluster to start it. {NEVER_STARTED_HINT}"))
        }
        State::Free => choose_whether_to_found(others, refusals, options),
    }
}

/// Chooses the step of a free member that has found no running cluster.
fn choose_whether_to_found(others: Discovery, refusals: &Refusals, options: &BootstrapOptions<'_>) -> Step {
    let (Discovery { mut found, listed }, &BootstrapOptions { own_name, own_id, member_count, join }) =
        (others, options);
    let addresses: BTreeSet<&str> = join.iter().map(String::as_str).collect();
    let majority = addresses.len() / 2 + 1;
    let silent = addresses.iter().copied().filter(|url| !listed.contains_key(*url)).collect::<Vec<_>>().join(", ");
    let cards = || found.iter().map(|found| &found.card);
    if let Some(why) = refusals.values().next() {
        Step::Wait(format!(
            "not creating a cluster, because a member in --join refuses this one, and may belong to a running \
             cluster: {why}. Correct the settings of either member, or remove that address from --join"
        ))
    } else if listed.len() < majority {
        Step::Wait(format!(
            "waiting for {silent}: a new cluster needs {majority} of the {} addresses in --join, because one may be \
             running at those that do not answer",
            addresses.len()
        ))
    } else if found.len() + 1 < member_count {
        let others = if silent.is_empty() { UNLISTED_MEMBERS } else { &silent };
        Step::Wait(format!("found {} of {member_count} members, waiting for {others}", found.len() + 1))
    } else if cards().any(|card| card.name == own_name) {
        Step::FailForDuplicateName
    } else if let Some(card) = cards().find(|card| card.cluster_id != 0) {
        Step::Wait(format!("waiting for the cluster that {} is in to start. {NEVER_STARTED_HINT}", card.name))
    } else if let Some(card) = cards().find(|card| card.name.as_str() < own_name) {
        Step::Wait(format!("waiting for {} to create the cluster", card.name))
    } else {
        // Founders may not hear of each other, because a restarted member forgets whom it has met. Each takes a majority
        // of the members in --join, even if that is more than it expects, so that two founders cannot both succeed.
        let count_addresses = |id: MemberId| listed.values().filter(|listed| **listed == id).count();
        found.sort_by_key(|found| count_addresses(found.card.node_id) == 0);
        let (mut taken, mut covered) = (1, count_addresses(own_id));
        found.retain(|found| {
            let is_needed = taken < member_count || covered < majority;
            (taken, covered) = (taken + 1, covered + count_addresses(found.card.node_id));
            is_needed
        });
        Step::TryToFound(found)
    }
}

/// Founds a cluster with `others`. Returns `None` if there may be another founder, or if one of them has lost its data.
async fn found_unless_contested(
    others: &[DiscoveredMember],
    join: &[String],
    reception: &JoinHandler,
    asker: &FormingClient,
    refusals: &mut Refusals,
) -> Result<Option<FormedCluster>, NodeError> {
    let identity = choose_cluster_id(reception, asker, others).await?;
    if !identity.founder {
        return Ok(None);
    }
    let is_in_the_way = |DiscoveredMember { card, key }: &DiscoveredMember| {
        let replaces = |old: &DiscoveredMember| {
            old.card.name == card.name
                && old.card.peer_url == card.peer_url
                && (old.card.node_id, old.key) != (card.node_id, *key)
        };
        ![0, identity.cluster_id].contains(&card.cluster_id) || others.iter().any(replaces)
    };
    let mut progress = WaitLogger::new(asker);
    while !discover_members(join, reception, asker, refusals).await.found.iter().any(is_in_the_way)
        && refusals.is_empty()
    {
        match adopt_members(reception, asker, others).await {
            Ok(formed) => return Ok(Some(formed)),
            Err(why) => progress.log_reason(why),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::join::server::Card;

    /// The member `n<id>`. Its key is its id.
    fn member(id: u64, cluster_id: u64, begun: bool) -> DiscoveredMember {
        let (name, peer_url, client_url) = (format!("n{id}"), String::new(), String::new());
        let card = Card { name, node_id: id, incarnation: 0, cluster_id, begun, peer_url, client_url };
        DiscoveredMember { card, key: id.into() }
    }

    /// Returns the step of `n2`, which expects `member_count` members and has those with the ids `join` in its `--join`.
    fn step_with_list(state: State, found: &[DiscoveredMember], member_count: usize, join: &[u64]) -> Step {
        let has_answered = |id: &u64| *id == 2 || found.iter().any(|found| found.card.node_id == *id);
        let listed = join.iter().copied().filter(has_answered).map(|id| (format!("host{id}"), id)).collect();
        let join: Vec<String> = join.iter().map(|id| format!("host{id}")).collect();
        let options = BootstrapOptions { own_name: "n2", own_id: 2, member_count, join: &join };
        choose_step(state, Discovery { found: found.to_vec(), listed }, &Refusals::new(), &options)
    }

    fn step(state: State, found: &[DiscoveredMember]) -> Step {
        step_with_list(state, found, 3, &[5])
    }

    #[test]
    fn founders_include_a_majority_of_the_listed_members() {
        let choose = |found: &[u64], member_count, join: &[u64]| {
            let found: Vec<_> = found.iter().map(|id| member(*id, 0, false)).collect();
            match step_with_list(State::Free, &found, member_count, join) {
                Step::TryToFound(others) => Ok(others.iter().map(|found| found.card.node_id).collect::<Vec<_>>()),
                Step::Wait(reason) => Err(reason),
                other => panic!("{other:?}"),
            }
        };
        let six = [2, 3, 4, 7, 8, 9];
        assert!(choose(&[3, 4], 3, &six).unwrap_err().starts_with("waiting for host7, host8, host9: "));
        assert!(choose(&[3, 4, 5, 6], 3, &six).is_err(), "members that are not listed make no majority");
        assert_eq!(choose(&[3, 4, 5, 7, 8], 3, &six), Ok(vec![3, 4, 7]));
        assert_eq!(choose(&[3, 4, 7], 3, &[2, 3, 4, 7, 8]), Ok(vec![3, 4]));
        assert_eq!(choose(&[3], 3, &[2, 3, 4]).unwrap_err(), "found 2 of 3 members, waiting for host4");
        assert_eq!(choose(&[], 1, &[2]), Ok(vec![]));
        assert!(choose(&[], 1, &[2, 3]).is_err());
    }

    #[test]
    fn adopted_member_stays_until_its_founder_gives_up_or_another_cluster_runs() {
        let adopted = State::Adopted { cluster_id: 7, founder_key: 1 };
        assert!(matches!(step(adopted, &[]), Step::Wait(_)));
        assert!(matches!(step(adopted, &[member(1, 7, false), member(3, 8, false)]), Step::Wait(_)));
        assert!(matches!(step(adopted, &[member(1, 0, false)]), Step::Leave));
        assert!(matches!(step(adopted, &[member(3, 8, true)]), Step::JoinRunningCluster));
        // Member 4 runs the adopted cluster, so this member starts, even beside an empty founder and another cluster.
        assert!(matches!(step(adopted, &[member(1, 0, false), member(3, 8, true), member(4, 7, true)]), Step::Start));
    }

    #[test]
    fn only_the_lowest_free_member_founds_and_takes_the_members_in_join_first() {
        let free = |ids: &[u64]| step(State::Free, &ids.iter().map(|id| member(*id, 0, false)).collect::<Vec<_>>());
        let Step::TryToFound(others) = free(&[3, 4, 5]) else { panic!("it does not found a cluster") };
        assert_eq!(others.iter().map(|found| found.card.node_id).collect::<Vec<_>>(), [5, 3]);
        for ids in [&[5][..], &[1, 5], &[3, 4]] {
            assert!(matches!(free(ids), Step::Wait(_)), "{ids:?}");
        }
        assert!(matches!(free(&[2, 5]), Step::FailForDuplicateName));
        assert!(matches!(step(State::Free, &[member(3, 8, false), member(5, 0, false)]), Step::Wait(_)));
        assert!(matches!(step(State::Free, &[member(5, 8, true)]), Step::JoinRunningCluster));
    }
}
