//! Announces a restarted member's new URLs until the membership records them.
//!
//! Peers find a member through the membership, so after its peer URL changes nobody reaches it and it sees no leader.
//! It then asks the other members one by one, as a joining member would. Invariant: an operator's changes to the membership
//! stay in place, unless `--advertise-peer` or `--advertise-client` is set, or the leader does not reach this member at
//! its old URL. A recovered member has no URLs in the membership, so it announces the ones derived from its ports.

use crate::config::Settings;
use crate::data_dir::identity::Identity;
use crate::join::client::{FormingClient, PeerResponse};
use crate::join::server::{Answer, Card, Question, Told};
use std::net::SocketAddr;
use std::time::Duration;
use tenure_raft::{Consensus, Member};

/// Timeout for the membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Pause between retries.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// For this many retries, the cluster must have had a leader that has not reached this member.
const UNREACHED_ROUNDS: u32 = 4;

/// The URLs to announce. An empty URL means that the setting was not given.
#[derive(Debug, Clone)]
pub(crate) struct AdvertisedUrls {
    pub(crate) peer_url: String,
    pub(crate) client_url: String,
    /// The URLs derived from this member's ports, used if neither the settings nor the membership have any.
    derived: Card,
}

impl AdvertisedUrls {
    pub(crate) fn new(config: &Settings, derived: Card) -> Self {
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
pub(crate) async fn announce_urls(
    consensus: Consensus,
    identity: Identity,
    mut advertised: AdvertisedUrls,
    asker: FormingClient,
) {
    let (id, mut leader_term) = (identity.node_id, consensus.leader().watch_term());
    loop {
        // A member that has just joined receives the membership a moment later.
        if let Some(known) = consensus.roster().get(id) {
            let wanted = advertised.apply_to_member(&known);
            if wanted == known {
                let Some(url) = find_new_peer_url(&consensus, &advertised, &known, &asker).await else { return };
                advertised.peer_url = url;
                // The member has moved, so its old client URL is outdated too.
                if advertised.client_url.is_empty() {
                    advertised.client_url.clone_from(&advertised.derived.client_url);
                }
                continue;
            }
            let accepted_by = tokio::select! {
                by = submit_urls(&consensus, &identity, &wanted, &asker) => by,
                // If this member has been elected, the others would try to forward the change to its old URL.
                Ok(()) = leader_term.changed(), if !is_alone(&consensus) => continue,
            };
            if let Some(by) = accepted_by {
                let (peer, client) = (&wanted.peer_url, &wanted.client_url);
                tracing::info!(peer, client, by, "updated this member's URLs in the membership");
                return;
            }
            // The change is refused if this member has registered its key in the meantime.
            if consensus.roster().get(id) != Some(known) {
                continue;
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn is_alone(consensus: &Consensus) -> bool {
    consensus.roster().list().len() == 1
}

/// Returns the URL that this member listens on, if it has moved there from the one in the membership. The two also
/// differ behind a proxy, so this waits until the old one has proved useless.
async fn find_new_peer_url(
    consensus: &Consensus,
    advertised: &AdvertisedUrls,
    known: &Member,
    asker: &FormingClient,
) -> Option<String> {
    let (old, new) = (&known.peer_url, &advertised.derived.peer_url);
    // Being elected proves nothing, because a candidate makes all the calls.
    let is_reached = || consensus.state().leader.is_some_and(|leader| leader != consensus.state().id);
    let mut unreached_rounds = 0;
    while unreached_rounds < UNREACHED_ROUNDS {
        if !advertised.peer_url.is_empty() || new == old || is_alone(consensus) || is_reached() {
            return None;
        }
        let has_leader = !consensus.state().is_leader
            && consensus.roster().describe_all(RETRY_PAUSE).await.values().any(|about| about.leads);
        unreached_rounds = if has_leader { unreached_rounds + 1 } else { 0 };
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    let there = asker.send_question(old, Question::Session).await;
    if is_reached() || there.is_ok_and(|there| there.key == asker.settings.tls.key().hash()) {
        return None;
    }
    let parse_ip = |url: &str| Some(url.split_once("://")?.1.parse::<SocketAddr>().ok()?.ip());
    let was_local = parse_ip(old).is_some_and(|ip| ip.is_loopback());
    if parse_ip(new).is_some_and(|ip| !ip.is_unspecified() && (was_local || !ip.is_loopback())) {
        return Some(new.clone());
    }
    tracing::warn!("the leader does not reach this member at {old}. If it has moved, restart it with --advertise-peer");
    None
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
    let reaches_leader = state.is_leader || state.leader.is_some() || is_alone(consensus);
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
