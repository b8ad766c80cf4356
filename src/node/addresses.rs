//! A member that comes back under other URLs says so, until the membership has them.
//!
//! Its peers know it by the membership, so with another peer URL none of them reaches it and it hears of no
//! leader: then it asks the others one by one, as a newcomer would. Invariant: only what was set with
//! `--advertise-peer` and `--advertise-client` is announced; what an operator changed in the membership
//! stands if nothing is set. A recovered member has no URLs in the membership, and announces those it derives.

use super::asker::{Asker, Heard};
use super::config::Checked;
use super::identity::Identity;
use super::reception::{Answer, Card, Question, Told};
use crate::raft::{Consensus, Member};
use std::time::Duration;

/// How long the cluster may take to note a change.
const CHANGE: Duration = Duration::from_millis(2_500);
/// Before it is tried again.
const PAUSE: Duration = Duration::from_secs(1);

/// What is to be announced; empty is not.
#[derive(Debug, Clone)]
pub(super) struct Advertised {
    pub(super) peer_url: String,
    pub(super) client_url: String,
    /// The URLs derived from this member's ports, used if neither the settings nor the membership have any.
    derived: Card,
}

impl Advertised {
    pub(super) fn new(config: &Checked, derived: Card) -> Self {
        let client_url = if config.advertise_client_set { config.advertise_client.clone() } else { String::new() };
        Self { peer_url: config.advertise_peer.clone(), client_url, derived }
    }

    fn of_member(&self, known: &Member) -> Member {
        let first_set = |urls: [&String; 3]| urls.into_iter().find(|url| !url.is_empty()).cloned().unwrap_or_default();
        Member {
            peer_url: first_set([&self.peer_url, &known.peer_url, &self.derived.peer_url]),
            client_url: first_set([&self.client_url, &known.client_url, &self.derived.client_url]),
            ..known.clone()
        }
    }
}

/// Runs until the membership has what is advertised.
pub(super) async fn announce(consensus: Consensus, identity: Identity, advertised: Advertised, asker: Asker) {
    let id = identity.node_id;
    loop {
        // A newcomer is told of the membership it is in a moment later.
        if let Some(known) = consensus.roster().get(id) {
            let wanted = advertised.of_member(&known);
            if wanted == known {
                return;
            }
            if let Some(by) = tell(&consensus, &identity, &wanted, &asker).await {
                let (peer, client) = (&wanted.peer_url, &wanted.client_url);
                tracing::info!(peer, client, by, "the membership has this member's new URLs");
                return;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Who took it.
async fn tell(consensus: &Consensus, identity: &Identity, wanted: &Member, asker: &Asker) -> Option<String> {
    let id = identity.node_id;
    let hears_leader = consensus.state().leader.is_some();
    if hears_leader && consensus.membership().add_joining(id, wanted.clone(), CHANGE).await.is_ok() {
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
    for other in consensus.roster().others().map(|peer| peer.member) {
        match asker.ask(&other.peer_url, Question::Join(card.clone())).await {
            Ok(Heard { told: Told { answer: Answer::Welcome { .. }, .. }, .. }) => return Some(other.name),
            Ok(_) => {}
            Err(why) => tracing::debug!(member = %other.name, "the new URLs were not taken: {why}"),
        }
    }
    None
}
