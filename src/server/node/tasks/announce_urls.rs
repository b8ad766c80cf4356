//! Announces a restarted member's new URLs until the membership records them.
//!
//! Peers find a member through the membership, so after its peer URL changes nobody reaches it and it sees no leader.
//! It then asks the other members one by one, as a joining member would. Invariant: only URLs set with
//! `--advertise-peer` and `--advertise-client` are announced. If they are not set, an operator's changes to the
//! membership stay in place. A recovered member has no URLs in the membership, so it announces the ones derived from
//! its ports.

use crate::node::config::Settings;
use crate::node::data_dir::identity::Identity;
use crate::node::join::client::{FormingClient, PeerResponse};
use crate::node::join::server::{Answer, Card, Question, Told};
use crate::raft::{Consensus, Member};
use std::time::Duration;

/// Timeout for the membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Pause between retries.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The URLs to announce. An empty URL means that the setting was not given.
#[derive(Debug, Clone)]
pub(in crate::node) struct AdvertisedUrls {
    pub(in crate::node) peer_url: String,
    pub(in crate::node) client_url: String,
    /// The URLs derived from this member's ports, used if neither the settings nor the membership have any.
    derived: Card,
}

impl AdvertisedUrls {
    pub(in crate::node) fn new(config: &Settings, derived: Card) -> Self {
        let client_url = if config.advertise_client_set { config.advertise_client.clone() } else { String::new() };
        Self { peer_url: config.advertise_peer.clone(), client_url, derived }
    }

    fn apply_to_member(&self, known: &Member) -> Member {
        let first_set = |urls: [&String; 3]| urls.into_iter().find(|url| !url.is_empty()).cloned().unwrap_or_default();
        Member {
            peer_url: first_set([&self.peer_url, &known.peer_url, &self.derived.peer_url]),
            client_url: first_set([&self.client_url, &known.client_url, &self.derived.client_url]),
            ..known.clone()
        }
    }
}

/// Retries until the membership contains the advertised URLs.
pub(in crate::node) async fn announce_urls(
    consensus: Consensus,
    identity: Identity,
    advertised: AdvertisedUrls,
    asker: FormingClient,
) {
    let (id, mut leader_term) = (identity.node_id, consensus.leader().watch_term());
    loop {
        // A member that has just joined receives the membership a moment later.
        if let Some(known) = consensus.roster().get(id) {
            let wanted = advertised.apply_to_member(&known);
            if wanted == known {
                return;
            }
            let accepted_by = tokio::select! {
                by = submit_urls(&consensus, &identity, &wanted, &asker) => by,
                // If this member has been elected, the others would try to forward the change to its old URL.
                Ok(()) = leader_term.changed() => continue,
            };
            if let Some(by) = accepted_by {
                let (peer, client) = (&wanted.peer_url, &wanted.client_url);
                tracing::info!(peer, client, by, "updated this member's URLs in the membership");
                return;
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Submits the new URLs, locally or through another member. Returns the name of the member that accepted them.
async fn submit_urls(
    consensus: &Consensus,
    identity: &Identity,
    wanted: &Member,
    asker: &FormingClient,
) -> Option<String> {
    let id = identity.node_id;
    let state = consensus.state();
    let reaches_leader = state.is_leader || state.leader.is_some();
    if reaches_leader && consensus.membership().add_joining(id, wanted.clone(), CHANGE_TIMEOUT).await.is_ok() {
        return Some("this member".to_owned());
    }
    let card = Card {
        name: wanted.name.clone(),
        node_id: id,
        incarnation: identity.incarnation,
        cluster_id: identity.cluster_id,
        begun: true,
        peer_url: wanted.peer_url.clone(),
        client_url: wanted.client_url.clone(),
    };
    for other in consensus.roster().other_members().map(|peer| peer.member) {
        match asker.send_question(&other.peer_url, Question::Join(card.clone())).await {
            Ok(PeerResponse { response: Told { answer: Answer::Welcome { .. }, .. }, .. }) => return Some(other.name),
            Ok(_) => {}
            Err(why) => tracing::debug!(member = %other.name, "the new URLs were not accepted: {why}"),
        }
    }
    None
}
