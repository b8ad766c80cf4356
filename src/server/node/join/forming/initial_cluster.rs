//! Forms a cluster from the members that `--initial-cluster` lists. The one with the lowest name founds it, and the
//! others wait for it. This module must not know how a founder adopts a member.

use super::founding::{FormedCluster, RETRY_PAUSE, found_new_cluster};
use crate::data_dir::identity::Identity;
use crate::data_dir::member_key::Met;
use crate::error::{NodeError, setting_error};
use crate::join::client::{DiscoveredMember, FormingClient, PeerResponse};
use crate::join::progress::WaitLogger;
use crate::join::server::{Answer, Card, JoinHandler, Question};
use crate::recovery::restore_forming::{JoinOutcome, try_join_restored_cluster};
use std::collections::BTreeMap;

pub(super) async fn form_from_initial_cluster(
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
        if let Ok((found, _)) = &described {
            reception.record_listed_member(url, found.key);
        }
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
