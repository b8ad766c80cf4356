//! Finds the members that `--join` leads to. It must not know what is decided from them.

use super::client::{DiscoveredMember, FormingClient};
use super::server::{Card, JoinHandler, find_cluster_in_refusal};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use tenure_peer::MeetError;
use tenure_raft::MemberId;

#[derive(Default)]
pub(super) struct Discovery {
    /// The other members that answered, ordered by name.
    pub(super) found: Vec<DiscoveredMember>,
    /// The member that answered at each address in `--join`. This member may be one of them.
    pub(super) listed: BTreeMap<String, MemberId>,
}

/// The addresses in `--join` whose last answer was a refusal, with its reason. A cluster may run there. A refusal
/// that names one still counts after the address has fallen silent.
pub(super) type Refusals = BTreeMap<String, String>;

/// Returns the URLs in `join`, and those of all members that this one has heard of.
pub(super) fn list_known_urls(join: &[String], reception: &JoinHandler) -> Vec<String> {
    let heard = reception.discovered_members().into_iter().map(|card| card.peer_url);
    heard.chain(join.iter().cloned()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Asks every known member for its card, and then those that they know.
pub(super) async fn discover_members(
    join: &[String],
    reception: &JoinHandler,
    asker: &FormingClient,
    refusals: &mut Refusals,
) -> Discovery {
    // Members pass on only cards without a cluster, and this member must be found until its cluster has started.
    let own = Card { cluster_id: 0, ..reception.own_card() };
    let (mut asked, mut found) = (BTreeSet::from([own.peer_url.clone()]), BTreeMap::new());
    let mut listed = BTreeMap::new();
    if join.contains(&own.peer_url) {
        listed.insert(own.peer_url.clone(), own.node_id);
    }
    loop {
        let mut urls = list_known_urls(join, reception);
        urls.retain(|url| asked.insert(url.clone()));
        if urls.is_empty() {
            found.remove(&(own.name, own.node_id));
            return Discovery { found: found.into_values().collect(), listed };
        }
        let answers = join_all(urls.iter().map(|url| asker.fetch_card(url, &own))).await;
        for (url, answer) in urls.iter().zip(answers) {
            let (member, others) = match answer {
                Ok(answer) => answer,
                Err(MeetError::Refused(why)) if join.contains(url) => {
                    refusals.insert(url.clone(), why);
                    continue;
                }
                Err(_) => {
                    refusals.retain(|refuser, why| refuser != url || find_cluster_in_refusal(why).is_some());
                    continue;
                }
            };
            refusals.remove(url);
            if join.contains(url) {
                listed.insert(url.clone(), member.card.node_id);
                reception.record_listed_member(url, member.key);
            }
            others.into_iter().for_each(|other| reception.record_discovered_member(other));
            found.insert((member.card.name.clone(), member.card.node_id), member);
        }
    }
}
