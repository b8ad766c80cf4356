//! Gets a member without data into a cluster: it founds one alone, forms one with others, or joins one.
//!
//! When several members form a cluster, the one with the lowest name is the founder. It collects the others'
//! identities, picks a random cluster id, has each of them persist it, and only then initialises Raft with all of them.
//! Invariants: a member belongs to at most one cluster and persists that before it confirms it, so two clusters can
//! never share a member. A member that lost its data is not mistaken for a new one with the same name. This module must
//! not know what Raft does.
//!
//! With `--bootstrap-expect`, members that see different peers can each become a founder. So a founder looks at all
//! members again after it has saved its id, and gives that id up for good if it sees another. Of two founders that can
//! find each other, at least one does. An adopted member starts Raft only once its cluster has started, and is free
//! again if its founder gives up, or if it finds another cluster running. No member founds a cluster while one in `--join`
//! refuses it. Silent addresses cannot hold it back, so `second_cluster` goes on asking them.

use super::client::{DiscoveredMember, FormingClient, PeerResponse};
use super::discovery::{Discovery, Refusals, discover_members, list_known_urls};
use super::progress::WaitLogger;
use super::server::{Answer, Asked, Card, JoinHandler, Question, Told};
use super::wrong_cluster::wait_while_expected_elsewhere;
use crate::node::config::Forming;
use crate::node::data_dir::identity::Identity;
use crate::node::data_dir::member_key::Met;
use crate::node::error::{NodeError, setting_error};
use crate::node::recovery::restore_forming::{JoinOutcome, try_join_restored_cluster};
use crate::raft::{Member, MemberId};
use crate::storage::wal::Recovered;
use std::collections::BTreeMap;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The result of forming or joining a cluster.
#[derive(Debug)]
pub(in crate::node) struct FormedCluster {
    pub(in crate::node) identity: Identity,
    /// The initial members, set only on the founder. It initialises Raft with them if it has no log.
    pub(in crate::node) members: Option<BTreeMap<MemberId, Member>>,
}

const NEVER_STARTED_HINT: &str =
    "If this lasts and the cluster has never served, stop its members, empty their data directories, and start again";

/// Waits until this member belongs to a cluster. Returns at once if it already has a log.
pub(in crate::node) async fn form_or_join_cluster(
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
    if crate::raft::has_had_entries(stored) || identity.bootstrapped || (awaits_log && !may_founder_have_given_up) {
        return Ok(FormedCluster { identity, members: None });
    }
    match forming {
        Forming::Alone => found_new_cluster(reception, asker, &[]).await,
        Forming::Static(members) => form_from_initial_cluster(members, reception, asker).await,
        Forming::Expect { expect, join } => form_with_expected_count(*expect, join, reception, asker).await,
        Forming::Join(urls) => join_as_learner(urls, reception, asker).await,
    }
}

async fn form_from_initial_cluster(
    members: &[(String, String)],
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<FormedCluster, NodeError> {
    let own = reception.own_card();
    let mut others: Vec<&(String, String)> = members.iter().filter(|(name, _)| *name != own.name).collect();
    others.sort();
    let first = others.first().filter(|(name, _)| *name < own.name);
    let mut progress = WaitLogger::new(asker);
    // Only the lowest name founds the cluster. Two founders could each wait forever for the other to agree.
    if let Some((founder, url)) = first {
        return wait_for_founder(founder, url, members, reception, asker).await;
    }

    let mut found_others = BTreeMap::new();
    loop {
        let (mut missing, mut verdict) = (Vec::new(), Ok(()));
        for (name, url) in &others {
            if found_others.contains_key(name.as_str()) {
                continue;
            }
            match asker
                .fetch_card(url, &own)
                .await
                .map_err(String::from)
                .and_then(|(found, _)| require_name(found, name))
            {
                Ok(found) => {
                    let card = &found.card;
                    if let Err(refusal) = reject_if_in_other_cluster(card, &reception.identity()) {
                        // This is not final yet. That cluster may have been restored and await this member, or may
                        // readmit it.
                        verdict = Err(refusal);
                        continue;
                    }
                    tracing::info!(member = %card.name, url = %url, "found a member of the new cluster");
                    found_others.insert(name.as_str(), found);
                }
                Err(why) => missing.push(format!("{name} ({why})")),
            }
        }
        if missing.is_empty() && verdict.is_ok() {
            break;
        }

        match try_join_restored_cluster(members, reception, asker).await? {
            Some(JoinOutcome::Accepted { identity, met }) => {
                return save_restored_membership(&identity, met, reception).await;
            }
            Some(JoinOutcome::NotYet(why)) => progress.log_reason(why),
            None if verdict.is_ok() => progress.log_reason(format!("waiting for {}", missing.join(", "))),
            None => match try_rejoin(members, reception, asker).await? {
                Rejoin::Accepted(formed) => return Ok(formed),
                Rejoin::NotYet(why) => progress.log_reason(why),
                Rejoin::Refused => verdict?,
            },
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }

    found_new_cluster(reception, asker, &found_others.into_values().collect::<Vec<_>>()).await
}

enum Rejoin {
    Accepted(FormedCluster),
    NotYet(String),
    Refused,
}

/// Asks the other initial members whether autopilot lets this one take its old place.
async fn try_rejoin(
    members: &[(String, String)],
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<Rejoin, NodeError> {
    let (card, mut outcome) = (reception.own_card(), Rejoin::Refused);
    // Only the cluster secret or a certificate lets a member take the place of another.
    let has_credentials = asker.secret.is_some() || asker.settings.tls.is_by_authority;
    for (_, url) in members.iter().filter(|(name, _)| has_credentials && *name != card.name) {
        let Ok(PeerResponse { response, .. }) = asker.send_question(url, Question::Rejoin(card.clone())).await else {
            continue;
        };
        match response.answer {
            Answer::Welcome { cluster_id, node_id } => {
                let identity = reception.record_join(cluster_id, node_id, response.met).await?;
                tracing::info!(cluster = format!("{cluster_id:x}"), "rejoined as a new member");
                return Ok(Rejoin::Accepted(FormedCluster { identity, members: None }));
            }
            Answer::NotYet(why) => outcome = Rejoin::NotYet(format!("waiting to rejoin the cluster: {why}")),
            _ => {}
        }
    }
    Ok(outcome)
}

async fn save_restored_membership(
    place: &Identity,
    met: Met,
    reception: &JoinHandler,
) -> Result<FormedCluster, NodeError> {
    Ok(FormedCluster { identity: reception.record_join(place.cluster_id, place.node_id, met).await?, members: None })
}

fn require_name(found: DiscoveredMember, name: &str) -> Result<DiscoveredMember, String> {
    let there = &found.card.name;
    if there == name { Ok(found) } else { Err(format!("the member there is named {there}")) }
}

/// Fails if the peer already runs another cluster. A member without data cannot enter it under a name that it knows.
fn reject_if_in_other_cluster(card: &Card, own: &Identity) -> Result<(), NodeError> {
    if !card.begun || card.cluster_id == own.cluster_id {
        return Ok(());
    }
    Err(setting_error(format!(
        "{} already belongs to cluster {:x}, and this member's data directory is empty: this member is not part of \
         that cluster, or has lost its disk\nhint: run `tenure member replace NAME` for a lost disk, or `tenure \
         member add` for a new member, and start this one with the --join that it prints",
        card.name, card.cluster_id
    )))
}

async fn wait_for_founder(
    founder: &str,
    url: &str,
    members: &[(String, String)],
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<FormedCluster, NodeError> {
    let mut progress = WaitLogger::new(asker);
    loop {
        if let Some(identity) = reception.identity_if_in_cluster() {
            return Ok(FormedCluster { identity, members: None });
        }
        let described = asker.fetch_card(url, &reception.own_card()).await;
        // Ask this second, so that a restored cluster that has just started is not mistaken for a foreign one.
        match (try_join_restored_cluster(members, reception, asker).await?, described) {
            // The founder may have adopted this member while the requests were in flight.
            _ if reception.identity_if_in_cluster().is_some() => {}
            (Some(JoinOutcome::Accepted { identity, met }), _) => {
                return save_restored_membership(&identity, met, reception).await;
            }
            (Some(JoinOutcome::NotYet(why)), _) => progress.log_reason(why),
            (None, Ok((found, _))) if !found.card.begun => {
                progress.log_reason(format!("waiting for {founder} to create the cluster"));
            }
            (None, described) => match (try_rejoin(members, reception, asker).await?, described) {
                (Rejoin::Accepted(formed), _) => return Ok(formed),
                (Rejoin::NotYet(why), Ok(_)) => progress.log_reason(why),
                (Rejoin::Refused, Ok((found, _))) => reject_if_in_other_cluster(&found.card, &reception.identity())?,
                (_, Err(why)) => progress.log_reason(format!("waiting for {founder} ({why})")),
            },
        }
        reception.wait_for_adoption(RETRY_PAUSE).await;
    }
}

async fn form_with_expected_count(
    expect: usize,
    join: &[String],
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<FormedCluster, NodeError> {
    let own = reception.own_card();
    let (mut progress, mut refusals) = (WaitLogger::new(asker), Refusals::new());
    loop {
        let identity = reception.identity();
        // An attempt has failed or was cut short by a crash. The next one may pick other members, so it needs a new id:
        // a member that kept this one, and was left out, would wait for a log forever.
        if identity.founder {
            reception.leave_unformed_cluster().await?;
            continue;
        }
        let is_bound = identity.cluster_id != 0;
        let founder_key = if is_bound { reception.load_founder_key()? } else { None };
        // A member that has joined a running cluster has no founder that could give up.
        let was_not_adopted_by_key = is_bound && founder_key.is_none();
        if was_not_adopted_by_key || reception.was_called_by(identity.cluster_id) {
            return Ok(FormedCluster { identity, members: None });
        }

        let Discovery { mut found, seeds } = discover_members(join, reception, asker, &mut refusals).await;
        // Cards from before an adoption say nothing about the new cluster.
        if reception.identity() != identity {
            continue;
        }
        let cards = || found.iter().map(|found| &found.card);
        if cards().any(|card| card.begun && card.cluster_id == identity.cluster_id) {
            return Ok(FormedCluster { identity, members: None });
        }
        // Founding a cluster next to a running one would split the store.
        if cards().any(|card| card.begun) {
            tracing::info!("found an existing cluster: joining it");
            reception.refuse_adoptions();
            reception.leave_unformed_cluster().await?;
            return join_as_learner(&list_known_urls(join, reception), reception, asker).await;
        }

        if is_bound {
            let has_founder_given_up =
                found.iter().any(|found| found.key == founder_key && found.card.cluster_id != identity.cluster_id);
            if has_founder_given_up {
                reception.leave_unformed_cluster().await?;
            } else {
                progress.log_reason(format!(
                    "waiting for the member that is creating the cluster to start it. {NEVER_STARTED_HINT}"
                ));
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            continue;
        }
        if let Some(why) = refusals.values().next() {
            progress.log_reason(format!(
                "not creating a cluster, because a member in --join refuses this one, and may belong to a running \
                 cluster: {why}. Correct the settings of either member, or remove that address from --join"
            ));
        } else if found.len() + 1 < expect {
            progress.log_reason(format!("found {} of {expect} members, waiting for the others", found.len() + 1));
        } else if cards().any(|card| card.name == own.name) {
            return Err(setting_error(format!(
                "another member is also named {:?}; give each its own --name",
                own.name
            )));
        } else if let Some(card) = cards().find(|card| card.cluster_id != 0) {
            progress
                .log_reason(format!("waiting for the cluster that {} is in to start. {NEVER_STARTED_HINT}", card.name));
        } else if let Some(card) = cards().find(|card| card.name < own.name) {
            progress.log_reason(format!("waiting for {} to create the cluster", card.name));
        } else if seeds.is_empty() {
            progress.log_reason(format!("waiting for a member that --join names ({})", join.join(", ")));
        } else {
            // Founders may not hear of each other, because a restarted member forgets whom it has met. Each takes the
            // members in --join first, so that two founders who reach the same one cannot both succeed.
            found.sort_by_key(|found| !seeds.contains(&found.card.node_id));
            let others = &found[..expect - 1];
            if let Some(formed) = found_unless_contested(others, join, reception, asker, &mut refusals).await? {
                return Ok(formed);
            }
        }
        reception.wait_for_adoption(RETRY_PAUSE).await;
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

/// Founds a cluster whose members are fixed. If another founder has adopted this member meanwhile, it stays in that
/// cluster instead.
async fn found_new_cluster(
    reception: &JoinHandler,
    asker: &FormingClient,
    others: &[DiscoveredMember],
) -> Result<FormedCluster, NodeError> {
    let identity = choose_cluster_id(reception, asker, others).await?;
    if !identity.founder {
        return Ok(FormedCluster { identity, members: None });
    }
    let mut progress = WaitLogger::new(asker);
    loop {
        match adopt_members(reception, asker, others).await {
            Ok(formed) => return Ok(formed),
            Err(why) => progress.log_reason(why),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Makes this member a founder, unless it has a cluster id already. Returns its identity.
async fn choose_cluster_id(
    reception: &JoinHandler,
    asker: &FormingClient,
    others: &[DiscoveredMember],
) -> Result<Identity, NodeError> {
    if reception.identity_if_in_cluster().is_none() {
        // If these members have lost their disks, they would form an empty store in place of their old cluster.
        if !others.is_empty() {
            // A lone founder need not wait, because `wrong_cluster::Detector` can stop its store for as long as it is
            // alone and has no users. A store formed with others can be stopped only while it is very new.
            wait_while_expected_elsewhere(reception, asker).await;
        }
        // The id is saved before anybody hears of it. With --initial-cluster, the founder needs it again after a crash.
        // With --bootstrap-expect, other founders must see it.
        reception.try_become_founder(reception.identity().into_founder(&*asker.entropy)).await?;
    }
    Ok(reception.identity())
}

/// Has the other members persist this founder's cluster id. The error says which one has not, and why.
async fn adopt_members(
    reception: &JoinHandler,
    asker: &FormingClient,
    others: &[DiscoveredMember],
) -> Result<FormedCluster, String> {
    let identity = reception.identity();
    let own = DiscoveredMember { card: reception.own_card(), key: Some(asker.settings.tls.key().hash()) };
    let all = || others.iter().chain([&own]);
    // If any member runs a release without keys, all are identified by incarnation number until it is upgraded.
    let by_key = others.iter().all(|found| found.key.is_some());
    let keys: Vec<u128> = all().filter_map(|found| found.key).filter(|_| by_key).collect();

    for DiscoveredMember { card, key } in others {
        let question = Question::Adopt {
            cluster_id: identity.cluster_id,
            node_id: card.node_id,
            incarnation: card.incarnation,
            founder: own.card.name.clone(),
        };
        let why =
            match asker.send_request(&card.peer_url, Asked { members: keys.clone(), ..Asked::new(question) }).await {
                // The membership will hold the key that was seen earlier, and admits the member with no other.
                Ok(heard) if heard.key == *key => continue,
                Ok(_) => "its key has changed".to_owned(),
                Err(why) => why.to_string(),
            };
        return Err(format!("waiting for {} to agree to the new cluster ({why})", card.name));
    }
    if by_key && !others.is_empty() {
        let names: Vec<&str> = others.iter().map(|found| found.card.name.as_str()).collect();
        tracing::info!(members = names.join(", "), "exchanged TLS keys with the new cluster's members");
    }

    let members = all().map(|DiscoveredMember { card, key }| (card.node_id, card.to_member(key.filter(|_| by_key))));
    Ok(FormedCluster { identity, members: Some(members.collect()) })
}

/// Asks to join as a learner, and retries until a member accepts.
async fn join_as_learner(
    urls: &[String],
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<FormedCluster, NodeError> {
    let mut progress = WaitLogger::new(asker);
    let card = reception.own_card();
    loop {
        let mut problems = Vec::new();
        for url in urls.iter().filter(|url| **url != card.peer_url) {
            match asker.send_question(url, Question::Join(card.clone())).await {
                Ok(PeerResponse {
                    response: Told { answer: Answer::Welcome { cluster_id, node_id }, met, .. },
                    ..
                }) => {
                    let identity = reception.record_join(cluster_id, node_id, met).await?;
                    tracing::info!(cluster = format!("{cluster_id:x}"), "joined as a learner");
                    return Ok(FormedCluster { identity, members: None });
                }
                Ok(_) => problems.push(format!("{url} sent an unexpected response")),
                Err(why) => problems.push(why),
            }
        }
        progress.log_reason(format!("waiting to join the cluster: {}", problems.join("; ")));
        tokio::time::sleep(RETRY_PAUSE * 5).await;
    }
}
