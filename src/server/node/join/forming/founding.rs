//! The steps that all ways into a cluster share: choosing a cluster id, adopting members, and joining as a learner.
//! This module must not know who should take them.

use crate::data_dir::identity::Identity;
use crate::error::NodeError;
use crate::join::client::{DiscoveredMember, FormingClient, PeerResponse};
use crate::join::progress::WaitLogger;
use crate::join::server::{Answer, Asked, JoinHandler, Question, Told};
use crate::join::wrong_cluster::wait_while_expected_elsewhere;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_raft::{Member, MemberId};

pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The result of forming or joining a cluster.
#[derive(Debug)]
pub(crate) struct FormedCluster {
    pub(crate) identity: Identity,
    /// The initial members, set only on the founder. It initialises Raft with them if it has no log.
    pub(crate) members: Option<BTreeMap<MemberId, Member>>,
}

/// Founds a cluster whose members are fixed. If another founder has adopted this member meanwhile, it stays in that
/// cluster instead.
pub(super) async fn found_new_cluster(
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
pub(super) async fn choose_cluster_id(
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
pub(super) async fn adopt_members(
    reception: &JoinHandler,
    asker: &FormingClient,
    others: &[DiscoveredMember],
) -> Result<FormedCluster, String> {
    let identity = reception.identity();
    let own = DiscoveredMember { card: reception.own_card(), key: asker.settings.tls.key().hash() };
    let all = || others.iter().chain([&own]);
    let keys: Vec<u128> = all().map(|found| found.key).collect();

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
    if !others.is_empty() {
        let names: Vec<&str> = others.iter().map(|found| found.card.name.as_str()).collect();
        tracing::info!(members = names.join(", "), "exchanged TLS keys with the new cluster's members");
    }

    let members = all().map(|DiscoveredMember { card, key }| (card.node_id, card.to_member(*key)));
    Ok(FormedCluster { identity, members: Some(members.collect()) })
}

/// Asks to join as a learner, and retries until a member accepts.
pub(super) async fn join_as_learner(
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
