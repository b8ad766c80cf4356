//! Gets a member without data into a cluster: it founds one alone, forms one with others, or joins one.
//!
//! When several members form a cluster, the one with the lowest name is the founder. It collects the others'
//! identities, picks a random cluster id, has each of them persist it, and only then initialises Raft with all of them.
//! Invariants: a member belongs to at most one cluster and persists that before it confirms it, so two clusters can
//! never share a member. A member that lost its data is not mistaken for a new one with the same name. This module must
//! not know what Raft does.

use super::client::{DiscoveredMember, FormingClient, PeerResponse};
use super::progress::WaitLogger;
use super::server::{Answer, Asked, Card, JoinHandler, Question, Told};
use super::wrong_cluster::wait_while_expected_elsewhere;
use crate::node::config::Forming;
use crate::node::data_dir::identity::Identity;
use crate::node::data_dir::member_key::Met;
use crate::node::error::{NodeError, setting_error};
use crate::node::recovery::restore_forming::{JoinOutcome, try_join_restored_cluster};
use crate::raft::{Member, MemberId};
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

/// Waits until this member belongs to a cluster. Returns at once if it already has a log.
pub(in crate::node) async fn form_or_join_cluster(
    forming: &Forming,
    has_log: bool,
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<FormedCluster, NodeError> {
    let identity = reception.identity();
    // A member that was adopted or has joined gets its log from the leader. A founder without a log still has to
    // initialise Raft, so its cluster id alone does not count.
    let begun = has_log || identity.bootstrapped || (identity.cluster_id != 0 && !identity.founder);
    if begun {
        return Ok(FormedCluster { identity, members: None });
    }
    match forming {
        Forming::Alone => found_new_cluster(reception, asker, BTreeMap::new()).await,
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
            match asker.fetch_card(url, &own).await.and_then(|(found, _)| require_name(found, name)) {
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

    let cards = found_others.into_values().map(|found| (found.card.node_id, found)).collect();
    found_new_cluster(reception, asker, cards).await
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
    let mut progress = WaitLogger::new(asker);
    loop {
        // A founder that crashed after saving the cluster's id must find the others again, and initialise Raft.
        if let Some(identity) = reception.identity_if_in_cluster().filter(|identity| !identity.founder) {
            return Ok(FormedCluster { identity, members: None });
        }

        let mut urls: Vec<String> = join.to_vec();
        urls.extend(reception.discovered_members().into_iter().map(|card| card.peer_url));
        urls.sort();
        urls.dedup();
        let mut found: BTreeMap<MemberId, DiscoveredMember> = BTreeMap::new();
        for url in urls.iter().filter(|url| **url != own.peer_url) {
            if let Ok((met, others)) = asker.fetch_card(url, &own).await {
                others.into_iter().for_each(|other| reception.record_discovered_member(other));
                found.insert(met.card.node_id, met);
            }
        }
        found.remove(&own.node_id);

        let own_cluster = reception.identity().cluster_id;
        let has_found_running_cluster =
            found.values().any(|DiscoveredMember { card, .. }| card.begun && card.cluster_id != own_cluster);
        // Founding a cluster next to a running one would split the store. But a founder may have adopted this member
        // while the requests were in flight, and then it must not join anywhere else.
        if has_found_running_cluster && reception.identity_if_in_cluster().is_none() {
            tracing::info!("found an existing cluster: joining it");
            return self::join_as_learner(&urls, reception, asker).await;
        }

        if found.len() + 1 >= expect {
            let order = |card: &Card| (card.name.clone(), card.node_id);
            let mut all: Vec<DiscoveredMember> = found.into_values().collect();
            all.sort_by_key(|found| order(&found.card));
            let lower = all.iter().filter(|found| order(&found.card) < order(&own)).count();
            if all.iter().any(|found| found.card.name == own.name) {
                return Err(setting_error(format!(
                    "another member is also named {:?}; give each its own --name",
                    own.name
                )));
            }
            // Every member sorts the same way, so members that have found each other agree on one founder.
            if lower == 0 {
                let others = all.into_iter().take(expect - 1).map(|found| (found.card.node_id, found)).collect();
                return self::found_new_cluster(reception, asker, others).await;
            }
            progress.log_reason(format!("waiting for {} to create the cluster", all[0].card.name));
        } else {
            progress.log_reason(format!("found {} of {expect} members, waiting for the others", found.len() + 1));
        }
        reception.wait_for_adoption(RETRY_PAUSE).await;
    }
}

/// Founds the cluster: picks its id, unless that happened before a crash, and has the other members persist it. If
/// another founder has adopted this member meanwhile, it stays in that cluster instead.
async fn found_new_cluster(
    reception: &JoinHandler,
    asker: &FormingClient,
    others: BTreeMap<MemberId, DiscoveredMember>,
) -> Result<FormedCluster, NodeError> {
    let mut identity = reception.identity();
    while identity.cluster_id == 0 {
        // If these members have lost their disks, they would form an empty store in place of their old cluster.
        if !others.is_empty() {
            // A lone founder need not wait, because `wrong_cluster::Guard` can stop its store for as long as it is
            // alone and has no users. A store formed with others can be stopped only while it is very new.
            wait_while_expected_elsewhere(reception, asker).await;
        }
        let as_founder = identity.into_founder(&*asker.entropy);
        if reception.try_choose_cluster(as_founder.cluster_id) {
            // The id is saved before anybody hears of it. Members that have adopted it would refuse another one after
            // a crash of the founder.
            reception.save_identity(as_founder)?;
        } else {
            reception.wait_for_adoption(RETRY_PAUSE).await;
        }
        identity = reception.identity();
    }
    if !identity.founder {
        return Ok(FormedCluster { identity, members: None });
    }

    let mut progress = WaitLogger::new(asker);
    // If any member runs a release without keys, all are identified by incarnation number until it is upgraded.
    let by_key = others.values().all(|found| found.key.is_some());
    let own_key = asker.settings.tls.key().hash();
    let keys: Vec<u128> = others.values().filter_map(|found| found.key).chain([own_key]).filter(|_| by_key).collect();

    for DiscoveredMember { card, key } in others.values() {
        loop {
            let question = Question::Adopt {
                cluster_id: identity.cluster_id,
                node_id: card.node_id,
                incarnation: card.incarnation,
                founder: reception.own_card().name,
            };
            let why =
                match asker.send_request(&card.peer_url, Asked { members: keys.clone(), ..Asked::new(question) }).await
                {
                    // The membership will hold the key that was seen earlier, and admits the member with no other.
                    Ok(heard) if heard.key == *key => break,
                    Ok(_) => "its key has changed".to_owned(),
                    Err(why) => why,
                };
            progress.log_reason(format!("waiting for {} to agree to the new cluster ({why})", card.name));
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
    if by_key && !others.is_empty() {
        let names: Vec<&str> = others.values().map(|found| found.card.name.as_str()).collect();
        tracing::info!(members = names.join(", "), "exchanged TLS keys with the new cluster's members");
    }

    let member = |DiscoveredMember { card, key }: DiscoveredMember| card.to_member(key.filter(|_| by_key));
    let mut members: BTreeMap<MemberId, Member> = others.into_iter().map(|(id, found)| (id, member(found))).collect();
    members.insert(identity.node_id, member(DiscoveredMember { card: reception.own_card(), key: Some(own_key) }));
    Ok(FormedCluster { identity, members: Some(members) })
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
