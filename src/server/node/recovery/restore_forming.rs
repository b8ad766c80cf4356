//! How members that were restored from one backup become one cluster.
//!
//! Each asks the others that it knows by name or URL. If one serves the same origin, the member joins it. Otherwise the
//! lowest name among those that wait founds the cluster: it announces that, and then asks the others once more. Of two
//! members that can reach each other, at most one therefore becomes a founder.
//!
//! Invariants: every quorum of a new cluster is a majority of the members that the restore or the settings list. Each
//! binds itself to one cluster only, so at most one cluster can elect a leader. Members whose lists differ can still found
//! two, so `watch_for_split` keeps asking. This module must not know what is on disk.

use super::restore_marker::{Contact, Origin, Phase, RestoreMarker};
use crate::config::{Forming, Settings};
use crate::data_dir::identity::Identity;
use crate::data_dir::member_key::Met;
use crate::error::{NodeError, setting_error};
use crate::join::client::{FormingClient, PeerResponse};
use crate::join::progress::WaitLogger;
use crate::join::server::{Answer, JoinHandler, Question, Report, Stage, Told};
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;
use tenure_dial::Address;
use tenure_raft::{Consensus, Member, MemberId};
use tenure_service::Service;
use tenure_service::auth::OpenAccess;

/// How long a founder waits for members that it could do without.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
/// This and `GRACE_PERIOD` are short, so that a member starts within ten seconds even if its peers drop all packets.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const SPLIT_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The alarm ends when the other cluster has been silent for this long.
const SPLIT_ALARM_TIMEOUT: Duration = Duration::from_secs(10);
/// How long we keep contacting a configured member that has not joined. After that, having restored the same backup
/// no longer lets it join.
const LATE_JOIN_WINDOW: Duration = Duration::from_secs(7 * 24 * 3_600);

/// Another member that answered.
struct Peer {
    contact: Contact,
    report: Report,
    key: u128,
    has_same_origin: bool,
}

/// The result of asking every contact once.
#[derive(Default)]
struct Survey {
    peers: Vec<Peer>,
    /// Why the rest did not answer.
    failures: Vec<String>,
}

async fn survey_peers(contacts: &[Contact], reception: &JoinHandler, asker: &FormingClient) -> Survey {
    let asked = contacts.iter().map(|contact| async move {
        match tokio::time::timeout(
            REQUEST_TIMEOUT,
            asker.send_question(&contact.url, Question::Report(reception.restore_report())),
        )
        .await
        {
            Ok(Ok(PeerResponse { response: Told { answer: Answer::Report(report), .. }, key })) => {
                let has_same_origin = reception.compare_origin(&report, key);
                Ok(Peer { contact: contact.clone(), report, key, has_same_origin })
            }
            Ok(Err(why)) => Err(why),
            Ok(Ok(_)) | Err(_) => Err(format!("{} does not respond", contact.url)),
        }
    });
    let mut survey = Survey::default();
    for answer in join_all(asked).await {
        match answer {
            // `--join` may name this member too.
            Ok(peer) if peer.key == asker.settings.tls.key().hash() => {}
            Ok(peer) => survey.peers.push(peer),
            Err(why) => survey.failures.push(why),
        }
    }
    survey
}

fn list_other_members(members: &[(String, String)], own_name: &str) -> Vec<Contact> {
    let others = members.iter().filter(|(name, _)| name != own_name);
    others.map(|(name, url)| Contact { name: Some(name.clone()), url: url.clone() }).collect()
}

enum Decision<'a> {
    Join(&'a Peer),
    /// Start the cluster, with these peers as voters too.
    FoundCluster(Vec<&'a Peer>),
    Wait(String),
    /// This member was restored differently from this peer, which already serves or has the lower name.
    Reject(&'a Peer),
}

/// The inputs to a restored member's decision, apart from its peers' answers.
struct FoundingRules<'a> {
    origin: &'a Origin,
    name: &'a str,
    key: u128,
    /// Every member that answers has shown the cluster's secret, or a certificate of its authority.
    are_peers_verified: bool,
    open_access: OpenAccess,
    /// Whether the list is an `--initial-cluster`, and not a `--join`.
    are_names_listed: bool,
}

impl FoundingRules<'_> {
    fn decide_to_found_or_join<'a>(&self, Survey { peers, failures }: &'a Survey, waited: Duration) -> Decision<'a> {
        let at = |stage| peers.iter().filter(move |peer| peer.report.stage == stage);
        if let Some(peer) = at(Stage::Serving).find(|peer| peer.has_same_origin) {
            return Decision::Join(peer);
        }
        if let Some(peer) = at(Stage::Serving).find(|peer| peer.report.is_awaiting_you) {
            return Decision::Reject(peer);
        }
        let is_lower = |peer: &&Peer| (peer.report.card.name.as_str(), peer.key) < (self.name, self.key);
        for peer in at(Stage::Starting).chain(at(Stage::Waiting).filter(is_lower)) {
            if peer.has_same_origin || peer.report.stage == Stage::Starting {
                return Decision::Wait(format!("waiting for {} to start the restored cluster", peer.report.card.name));
            }
            // With named voters, the majority decides which origin counts.
            if self.origin.voters.is_empty() {
                return Decision::Reject(peer);
            }
        }
        let present: Vec<&Peer> = peers.iter().filter(|peer| self.find_reason_to_exclude(peer).is_none()).collect();
        let absent: Vec<String> =
            peers.iter().filter_map(|peer| self.find_reason_to_exclude(peer)).chain(failures.clone()).collect();
        let listed_count = 1 + peers.len() + failures.len();
        let majority = listed_count / 2 + 1;
        // Absent members become voters only if their names are known. Otherwise a quorum of those that are present must
        // be a majority of the list, or two founders that share a member could each have one.
        let needed = if self.are_names_listed { majority } else { majority.max(2 * majority - 2) };
        if present.len() + 1 >= needed && (absent.is_empty() || waited >= GRACE_PERIOD) {
            return Decision::FoundCluster(present);
        }
        let mut reason = format!(
            "restored from a backup, and waiting for other members, because the cluster needs {needed} of the \
             {listed_count} that are listed: {}",
            absent.join("; ")
        );
        if self.origin.voters.is_empty() {
            reason +=
                ". To start this member alone, remove initial-cluster, join and bootstrap-expect from its settings";
        }
        Decision::Wait(reason)
    }

    /// Returns the reason why a peer cannot be one of the initial voters, if there is one.
    fn find_reason_to_exclude(&self, peer: &Peer) -> Option<String> {
        let Report { card, stage, label, .. } = &peer.report;
        let objection = match stage {
            _ if peer.contact.name.as_ref().is_some_and(|listed| *listed != card.name) => {
                "is not listed at that address in --initial-cluster"
            }
            _ if card.name == self.name => "has the same --name as this member",
            Stage::Waiting if peer.has_same_origin => return None,
            Stage::Waiting => &format!("was restored from another backup or with other options, from {label}"),
            Stage::Empty if !self.are_names_listed => "has no data: restore it too",
            Stage::Empty if self.may_get_data(&peer.contact.url) => return None,
            Stage::Empty => {
                "has no data, and no credential to get it: restore it too, or give all members --cluster-secret-file \
                 or --peer-tls-cert"
            }
            Stage::Starting | Stage::Serving | Stage::Other => "was not restored from this backup",
        };
        Some(format!("{} at {} {objection}", card.name, peer.contact.url))
    }

    /// Whether an empty member at this URL could join the restored cluster.
    fn may_get_data(&self, url: &str) -> bool {
        let address = Address::parse(url).ok().and_then(|address| match address.host() {
            "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
            host => host.trim_matches(['[', ']']).parse().ok(),
        });
        self.are_peers_verified || (!self.origin.is_auth_enabled && self.open_access.admits(address))
    }
}

/// Waits until a restored member has founded or joined its cluster. Returns at once for any other member.
pub(crate) async fn found_or_join_restored_cluster(
    config: &Settings,
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<(), NodeError> {
    let Some(mut marker) = reception.restore_marker().filter(RestoreMarker::is_undecided) else { return Ok(()) };
    let (name, tls) = (reception.own_card().name, &asker.settings.tls);
    marker.awaited = list_contacts(&marker, &config.forming, &name)?;
    let are_peers_verified = asker.secret.is_some() || tls.is_by_authority;
    let rules = FoundingRules {
        origin: &marker.origin,
        name: &name,
        key: tls.key().hash(),
        are_peers_verified,
        open_access: config.to_open_policy().access,
        are_names_listed: marker.awaited.iter().all(|contact| contact.name.is_some()),
    };
    let (began, mut progress, mut is_founding) = (asker.clock.monotonic(), WaitLogger::new(asker), false);
    marker.phase = loop {
        let survey = survey_peers(&marker.awaited, reception, asker).await;
        let decision = rules.decide_to_found_or_join(&survey, asker.clock.monotonic().saturating_sub(began));
        let was_founding = std::mem::replace(&mut is_founding, matches!(decision, Decision::FoundCluster(_)));
        reception.set_founding(is_founding);
        match decision {
            Decision::FoundCluster(present) if was_founding => {
                break plan_founding(&marker, &present, reception, asker);
            }
            Decision::FoundCluster(_) => continue,
            Decision::Join(peer) => match request_to_join(peer, reception, asker).await? {
                JoinOutcome::Accepted { identity, met } => break Phase::Joining { identity, met },
                JoinOutcome::NotYet(why) => progress.log_reason(why),
            },
            Decision::Wait(why) => progress.log_reason(why),
            Decision::Reject(Peer { report, .. }) => {
                return Err(setting_error(format!(
                    "{other} was restored from another backup or with other options: {other} from {}, this member from {}\nhint: empty this data directory, and restore the same backup with the same options as for {other}",
                    report.label,
                    marker.origin.label,
                    other = report.card.name,
                )));
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    };
    reception.save_and_apply_marker(marker).await
}

fn list_contacts(marker: &RestoreMarker, forming: &Forming, name: &str) -> Result<Vec<Contact>, NodeError> {
    let voters = &marker.origin.voters;
    match forming {
        _ if marker.voter_url(name).is_some() => Ok(list_other_members(voters, name)),
        _ if !voters.is_empty() => {
            let names: Vec<&str> = voters.iter().map(|(name, _)| name.as_str()).collect();
            Err(setting_error(format!(
                "this data directory was restored for the members {}, but this member is named {name}\nhint: start it \
                 with the --name that you restored it with",
                names.join(", ")
            )))
        }
        Forming::Alone => Ok(Vec::new()),
        Forming::Static(members) => Ok(list_other_members(members, name)),
        Forming::Expect { join: urls, .. } | Forming::Join(urls) => {
            Ok(urls.iter().map(|url| Contact { name: None, url: url.clone() }).collect())
        }
    }
}

fn plan_founding(marker: &RestoreMarker, present: &[&Peer], reception: &JoinHandler, asker: &FormingClient) -> Phase {
    let own = reception.own_card();
    let mut voters: BTreeMap<MemberId, Member> = [(own.node_id, own.to_member(asker.settings.tls.key().hash()))].into();
    voters.extend(
        present
            .iter()
            .map(|Peer { report, key, .. }| (report.card.restored_member_id(*key), report.card.to_member(*key))),
    );
    for (name, url) in marker.awaited.iter().filter_map(|contact| Some((contact.name.as_ref()?, &contact.url))) {
        if voters.values().all(|voter| voter.name != *name) {
            let expected = Member { name: name.clone(), peer_url: url.clone(), ..Member::default() };
            voters.insert(Identity::fresh(&*asker.entropy).node_id, expected);
        }
    }
    let names = voters.values().map(|voter| voter.name.as_str()).collect::<Vec<_>>().join(", ");
    tracing::info!(backup = marker.origin.label, voters = names, "creating the restored cluster");
    Phase::Founding { founder: own.node_id, voters }
}

/// A restored cluster's answer to a member that wants to join it.
pub(crate) enum JoinOutcome {
    Accepted { identity: Identity, met: Met },
    NotYet(String),
}

async fn request_to_join(
    peer: &Peer,
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<JoinOutcome, NodeError> {
    let (url, other) = (&peer.contact.url, &peer.report.card.name);
    let why = match asker.send_question(url, Question::JoinRestored(reception.restore_report())).await {
        Ok(heard) if heard.key != peer.key => "its key has changed".to_owned(),
        Ok(PeerResponse { response: Told { answer: Answer::Welcome { cluster_id, node_id }, met, .. }, .. }) => {
            tracing::info!(cluster = format!("{cluster_id:x}"), through = other, "joining the restored cluster");
            let identity =
                Identity { cluster_id, node_id, bootstrapped: false, founder: false, ..reception.identity() };
            return Ok(JoinOutcome::Accepted { identity, met });
        }
        Ok(_) => {
            return Err(setting_error(format!(
                "{other} serves a restored cluster that already has a member named {}, with a different data \
                 directory\nhint: remove that member with `tenure member remove`, then start this one with an empty \
                 --data-dir and --join {url}",
                reception.own_card().name
            )));
        }
        Err(why) => why,
    };
    Ok(JoinOutcome::NotYet(format!("waiting for {other} to admit this member to the restored cluster ({why})")))
}

/// Asks a restored cluster to admit this empty member. Returns `None` if no peer in `members` is forming such a cluster
/// or waiting for this member.
pub(crate) async fn try_join_restored_cluster(
    members: &[(String, String)],
    reception: &JoinHandler,
    asker: &FormingClient,
) -> Result<Option<JoinOutcome>, NodeError> {
    let Survey { peers, .. } =
        survey_peers(&list_other_members(members, &reception.own_card().name), reception, asker).await;
    if let Some(peer) = peers.iter().find(|peer| peer.report.stage == Stage::Serving && peer.report.is_awaiting_you) {
        return request_to_join(peer, reception, asker).await.map(Some);
    }
    let restored = peers.iter().find(|peer| matches!(peer.report.stage, Stage::Waiting | Stage::Starting));
    Ok(restored.map(|peer| {
        JoinOutcome::NotYet(format!("waiting for {} to start the restored cluster", peer.report.card.name))
    }))
}

/// Keeps asking the members that have not arrived, and raises an alarm while one of them serves a second cluster.
pub(crate) async fn watch_for_split(
    reception: JoinHandler,
    asker: FormingClient,
    consensus: Consensus,
    service: Service,
) {
    let (began, mut twin_heard_at) = (asker.clock.monotonic(), None);
    while let Some(mut marker) = reception.restore_marker() {
        let Survey { peers, .. } = survey_peers(&marker.awaited, &reception, &asker).await;
        let (own, members, before) = (reception.identity(), consensus.roster().list(), marker.awaited.len());
        let is_ours = |Report { card, stage, .. }: &Report| {
            card.cluster_id == own.cluster_id && matches!(stage, Stage::Serving | Stage::Other)
        };
        marker.awaited.retain(|contact| !peers.iter().any(|peer| peer.contact == *contact && is_ours(&peer.report)));
        if !marker.origin.voters.is_empty() && members.contains_key(&own.node_id) {
            // A named voter that is no longer in the membership has been removed.
            marker.awaited.retain(|contact| members.values().any(|member| contact.name.as_ref() == Some(&member.name)));
        }
        let is_overdue = asker.clock.monotonic().saturating_sub(began) > LATE_JOIN_WINDOW;
        if is_overdue && marker.origin.voters.is_empty() && twin_heard_at.is_none() {
            marker.awaited.clear();
        }
        if marker.awaited.len() < before
            && let Err(error) = reception.save_and_apply_marker(marker).await
        {
            tracing::warn!(%error, "could not save which members have joined");
        }
        let now = asker.clock.monotonic();
        if let Some(twin) = reception.take_split_cluster_member()
            && twin_heard_at.replace(now).is_none()
        {
            let (member, url, cluster) = (twin.name, twin.peer_url, format!("{:x}", twin.cluster_id));
            tracing::error!(
                member,
                url,
                cluster,
                "one restore has created two clusters, and both accept writes: run `tenure doctor`"
            );
        }
        twin_heard_at.take_if(|heard_at| now.saturating_sub(*heard_at) > SPLIT_ALARM_TIMEOUT);
        service.health().set_split_restore_alarm(twin_heard_at.is_some());
        tokio::time::sleep(SPLIT_POLL_INTERVAL).await;
    }
}
