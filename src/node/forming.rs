//! Gets a member without data into a cluster: it founds one alone, forms one with others, or joins one.
//!
//! When several members form a cluster, the one with the lowest name is the founder. It collects the others'
//! identities, picks a random cluster id, has each of them persist it, and only then initialises Raft with all of them.
//! Invariants: a member belongs to at most one cluster and persists that before it confirms it, so two clusters can
//! never share a member. A member that lost its data is not mistaken for a new one with the same name. This module must
//! not know what Raft does.

use super::asker::{Asker, Found, Heard};
use super::config::Forming;
use super::error::{NodeError, setting};
use super::identity::Identity;
use super::keys::Met;
use super::progress::Progress;
use super::reception::{Answer, Asked, Card, Question, Reception, Told};
use super::restore_forming::{Place, find_place};
use crate::raft::{Member, MemberId};
use std::collections::BTreeMap;
use std::time::Duration;

const ASK_PAUSE: Duration = Duration::from_millis(200);

/// The result of forming or joining a cluster.
#[derive(Debug)]
pub(super) struct Formed {
    pub(super) identity: Identity,
    /// The initial members, set only on the founder. It initialises Raft with them if it has no log.
    pub(super) members: Option<BTreeMap<MemberId, Member>>,
}

/// Waits until this member belongs to a cluster. Returns at once if it already has a log.
pub(super) async fn form(
    forming: &Forming,
    has_log: bool,
    reception: &Reception,
    asker: &Asker,
) -> Result<Formed, NodeError> {
    let identity = reception.identity();
    let begun = has_log || identity.bootstrapped || (identity.cluster_id != 0 && !identity.founder);
    if begun {
        return Ok(Formed { identity, members: None });
    }
    match forming {
        Forming::Alone => found(reception, asker, BTreeMap::new()).await,
        Forming::Static(members) => form_static(members, reception, asker).await,
        Forming::Expect { expect, join } => form_expected(*expect, join, reception, asker).await,
        Forming::Join(urls) => join(urls, reception, asker).await,
    }
}

async fn form_static(members: &[(String, String)], reception: &Reception, asker: &Asker) -> Result<Formed, NodeError> {
    let own = reception.card();
    let mut others: Vec<&(String, String)> = members.iter().filter(|(name, _)| *name != own.name).collect();
    others.sort();
    let first = others.first().filter(|(name, _)| *name < own.name);
    let mut progress = Progress::new(asker);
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
            match asker.describe(url, &own).await.and_then(|(found, _)| named(found, name)) {
                Ok(found) => {
                    let card = &found.card;
                    if let Err(refusal) = refuse_lost_disk(card, &reception.identity()) {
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
        match find_place(members, reception, asker).await? {
            Some(Place::Given { identity, met }) => return take_place(&identity, met, reception).await,
            Some(Place::NotYet(why)) => progress.say(why),
            None => progress.say(verdict.map(|()| format!("waiting for {}", missing.join(", ")))?),
        }
        tokio::time::sleep(ASK_PAUSE).await;
    }
    let cards = found_others.into_values().map(|found| (found.card.node_id, found)).collect();
    found(reception, asker, cards).await
}

async fn take_place(place: &Identity, met: Met, reception: &Reception) -> Result<Formed, NodeError> {
    Ok(Formed { identity: reception.joined(place.cluster_id, place.node_id, met).await?, members: None })
}

fn named(found: Found, name: &str) -> Result<Found, String> {
    let there = &found.card.name;
    if there == name { Ok(found) } else { Err(format!("the member there is called {there}")) }
}

/// Fails if the peer already runs another cluster. A member without data cannot enter it under a name that it knows.
fn refuse_lost_disk(card: &Card, own: &Identity) -> Result<(), NodeError> {
    if !card.begun || card.cluster_id == own.cluster_id {
        return Ok(());
    }
    Err(setting(format!(
        "{} belongs to cluster {:x} already, and this member's data directory is empty: it is not a member of it, or has lost its disk\nhint: run `tenure member replace NAME` for a lost disk, or `tenure member add` for a new member, and start this one with the --join that it prints",
        card.name, card.cluster_id
    )))
}

async fn wait_for_founder(
    founder: &str,
    url: &str,
    members: &[(String, String)],
    reception: &Reception,
    asker: &Asker,
) -> Result<Formed, NodeError> {
    let mut progress = Progress::new(asker);
    loop {
        if let Some(identity) = reception.adopted() {
            return Ok(Formed { identity, members: None });
        }
        let described = asker.describe(url, &reception.card()).await;
        // Ask this second, so that a restored cluster that has just started is not mistaken for a foreign one.
        match (find_place(members, reception, asker).await?, described) {
            // The founder may have adopted this member while the requests were in flight.
            _ if reception.adopted().is_some() => {}
            (Some(Place::Given { identity, met }), _) => return take_place(&identity, met, reception).await,
            (Some(Place::NotYet(why)), _) => progress.say(why),
            (None, Ok((found, _))) => {
                refuse_lost_disk(&found.card, &reception.identity())?;
                progress.say(format!("waiting for {founder} to found the cluster"));
            }
            (None, Err(why)) => progress.say(format!("waiting for {founder} ({why})")),
        }
        reception.wait_adopted(ASK_PAUSE).await;
    }
}

async fn form_expected(
    expect: usize,
    join: &[String],
    reception: &Reception,
    asker: &Asker,
) -> Result<Formed, NodeError> {
    let own = reception.card();
    let mut progress = Progress::new(asker);
    loop {
        if let Some(identity) = reception.adopted() {
            return Ok(Formed { identity, members: None });
        }
        let mut urls: Vec<String> = join.to_vec();
        urls.extend(reception.met().into_iter().map(|card| card.peer_url));
        urls.sort();
        urls.dedup();
        let mut found: BTreeMap<MemberId, Found> = BTreeMap::new();
        for url in urls.iter().filter(|url| **url != own.peer_url) {
            if let Ok((met, others)) = asker.describe(url, &own).await {
                others.into_iter().for_each(|other| reception.meet(other));
                found.insert(met.card.node_id, met);
            }
        }
        found.remove(&own.node_id);
        let own_cluster = reception.identity().cluster_id;
        if found.values().any(|Found { card, .. }| card.begun && card.cluster_id != own_cluster)
            && reception.adopted().is_none()
        {
            tracing::info!("found an existing cluster: joining it");
            return self::join(&urls, reception, asker).await;
        }
        if found.len() + 1 >= expect {
            let order = |card: &Card| (card.name.clone(), card.node_id);
            let mut all: Vec<Found> = found.into_values().collect();
            all.sort_by_key(|found| order(&found.card));
            let lower = all.iter().filter(|found| order(&found.card) < order(&own)).count();
            if all.iter().any(|found| found.card.name == own.name) {
                return Err(setting(format!("another member is called {:?} too; give each its own --name", own.name)));
            }
            if lower == 0 {
                let others = all.into_iter().take(expect - 1).map(|found| (found.card.node_id, found)).collect();
                return self::found(reception, asker, others).await;
            }
            progress.say(format!("waiting for {} to found the cluster", all[0].card.name));
        } else {
            progress.say(format!("found {} of {expect} members, waiting for the others", found.len() + 1));
        }
        reception.wait_adopted(ASK_PAUSE).await;
    }
}

/// Founds the cluster: picks its id, unless that happened before a crash, and has the other members persist it.
async fn found(reception: &Reception, asker: &Asker, others: BTreeMap<MemberId, Found>) -> Result<Formed, NodeError> {
    let mut identity = reception.identity();
    if identity.cluster_id == 0 {
        identity = identity.founding(&*asker.entropy);
        reception.save_identity(identity.clone())?;
    }
    let mut progress = Progress::new(asker);
    // If any member runs a release without keys, all are identified by incarnation number until it is upgraded.
    let by_key = others.values().all(|found| found.key.is_some());
    let own_key = asker.settings.tls.key().hash();
    let keys: Vec<u128> = others.values().filter_map(|found| found.key).chain([own_key]).filter(|_| by_key).collect();
    for Found { card, key } in others.values() {
        loop {
            let question = Question::Adopt {
                cluster_id: identity.cluster_id,
                node_id: card.node_id,
                incarnation: card.incarnation,
                founder: reception.card().name,
            };
            let why =
                match asker.ask_saying(&card.peer_url, Asked { members: keys.clone(), ..Asked::of(question) }).await {
                    Ok(heard) if heard.key == *key => break,
                    Ok(_) => "it has another key now".to_owned(),
                    Err(why) => why,
                };
            progress.say(format!("waiting for {} to agree to the new cluster ({why})", card.name));
            tokio::time::sleep(ASK_PAUSE).await;
        }
    }
    if by_key && !others.is_empty() {
        let names: Vec<&str> = others.values().map(|found| found.card.name.as_str()).collect();
        tracing::info!(members = names.join(", "), "the new cluster's members are now identified by their keys");
    }
    let member = |Found { card, key }: Found| card.member(key.filter(|_| by_key));
    let mut members: BTreeMap<MemberId, Member> = others.into_iter().map(|(id, found)| (id, member(found))).collect();
    members.insert(identity.node_id, member(Found { card: reception.card(), key: Some(own_key) }));
    Ok(Formed { identity, members: Some(members) })
}

/// Asks to join as a learner, and retries until a member accepts.
async fn join(urls: &[String], reception: &Reception, asker: &Asker) -> Result<Formed, NodeError> {
    let mut progress = Progress::new(asker);
    let card = reception.card();
    loop {
        let mut problems = Vec::new();
        for url in urls.iter().filter(|url| **url != card.peer_url) {
            match asker.ask(url, Question::Join(card.clone())).await {
                Ok(Heard { told: Told { answer: Answer::Welcome { cluster_id, node_id }, met, .. }, .. }) => {
                    let identity = reception.joined(cluster_id, node_id, met).await?;
                    tracing::info!(cluster = format!("{cluster_id:x}"), "joined as a learner");
                    return Ok(Formed { identity, members: None });
                }
                Ok(_) => problems.push(format!("{url} answered something else")),
                Err(why) => problems.push(why),
            }
        }
        progress.say(format!("waiting to join the cluster: {}", problems.join("; ")));
        tokio::time::sleep(ASK_PAUSE * 5).await;
    }
}
