//! How members that were restored from one backup become one cluster.
//!
//! Each asks the others that it knows by name or URL. If one serves the same origin, the member joins it. Otherwise the
//! lowest name among those that wait founds the cluster: it announces that, and then asks the others once more. Of two
//! members that can reach each other, at most one therefore becomes a founder.
//!
//! Invariant: after a restore with `--initial-cluster` all named members are voters from the start, and each binds
//! itself to one cluster only, so at most one cluster can elect a leader. Without that flag a member starts alone if it
//! must, and `watch_for_split` keeps asking. This module must not know what is on disk.

use super::asker::{Asker, Heard};
use super::config::Forming;
use super::error::{NodeError, setting};
use super::identity::Identity;
use super::keys::Met;
use super::progress::Progress;
use super::reception::{Answer, Question, Reception, Report, Stage, Told};
use super::restore_mark::{Contact, Mark, Origin, Phase};
use crate::raft::{Consensus, Member, MemberId};
use crate::service::Service;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a founder waits for members that it could do without.
const GRACE: Duration = Duration::from_secs(3);
/// With `GRACE`, this keeps a start alone below ten seconds even if the other hosts drop all packets.
const ASK_TIMEOUT: Duration = Duration::from_millis(1_500);
const ASK_PAUSE: Duration = Duration::from_millis(200);
const WATCH_PAUSE: Duration = Duration::from_secs(1);
/// The alarm ends when the other cluster has been silent for this long.
const SPLIT_SILENCE: Duration = Duration::from_secs(10);
/// How long we keep contacting a configured member that has not joined. After that, having restored the same backup
/// no longer lets it join.
const AWAITED_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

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

async fn survey_peers(contacts: &[Contact], reception: &Reception, asker: &Asker) -> Survey {
    let asked = contacts.iter().map(|contact| async move {
        match tokio::time::timeout(ASK_TIMEOUT, asker.ask(&contact.url, Question::Report(reception.report()))).await {
            Ok(Ok(Heard { told: Told { answer: Answer::Report(report), .. }, key: Some(key) })) => {
                let has_same_origin = reception.compare_origin(&report, key);
                Ok(Peer { contact: contact.clone(), report, key, has_same_origin })
            }
            Ok(Err(why)) => Err(why),
            Ok(Ok(_)) | Err(_) => Err(format!("{} does not answer", contact.url)),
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

fn list_others(members: &[(String, String)], own_name: &str) -> Vec<Contact> {
    let others = members.iter().filter(|(name, _)| name != own_name);
    others.map(|(name, url)| Contact { name: Some(name.clone()), url: url.clone() }).collect()
}

enum Decision<'a> {
    Join(&'a Peer),
    /// Start the cluster, with these peers as voters too.
    Found(Vec<&'a Peer>),
    Wait(String),
    /// This member was restored differently from this peer, which already serves or has the lower name.
    Refuse(&'a Peer),
}

/// The inputs to a restored member's decision, apart from its peers' answers.
struct Rules<'a> {
    origin: &'a Origin,
    name: &'a str,
    key: u128,
    /// Every member that answers has shown the cluster's secret, or a certificate of its authority.
    are_peers_verified: bool,
}

impl Rules<'_> {
    fn decide<'a>(&self, Survey { peers, failures }: &'a Survey, waited: Duration) -> Decision<'a> {
        let at = |stage| peers.iter().filter(move |peer| peer.report.stage == stage);
        if let Some(peer) = at(Stage::Serving).find(|peer| peer.has_same_origin) {
            return Decision::Join(peer);
        }
        if let Some(peer) = at(Stage::Serving).find(|peer| peer.report.is_awaiting_you) {
            return Decision::Refuse(peer);
        }
        let is_lower = |peer: &&Peer| (peer.report.card.name.as_str(), peer.key) < (self.name, self.key);
        for peer in at(Stage::Starting).chain(at(Stage::Waiting).filter(is_lower)) {
            if peer.has_same_origin || peer.report.stage == Stage::Starting {
                return Decision::Wait(format!("waiting for {} to start the restored cluster", peer.report.card.name));
            }
            // With named voters, the majority decides which origin counts.
            if self.origin.voters.is_empty() {
                return Decision::Refuse(peer);
            }
        }
        let present: Vec<&Peer> = peers.iter().filter(|peer| self.find_objection(peer).is_none()).collect();
        let absent: Vec<String> =
            peers.iter().filter_map(|peer| self.find_objection(peer)).chain(failures.clone()).collect();
        let has_majority = present.len() + 1 > self.origin.voters.len() / 2;
        if has_majority && (absent.is_empty() || waited >= GRACE) {
            return Decision::Found(present);
        }
        Decision::Wait(format!("restored from a backup, and waiting for other members: {}", absent.join("; ")))
    }

    /// Returns the reason why a peer cannot be one of the initial voters, if there is one.
    fn find_objection(&self, peer: &Peer) -> Option<String> {
        let Report { card, stage, label, .. } = &peer.report;
        let objection = match stage {
            _ if peer.contact.name.as_ref() != Some(&card.name) => "is not listed there by --initial-cluster",
            Stage::Waiting if peer.has_same_origin => return None,
            Stage::Waiting => &format!("was restored from another backup or with other options, from {label}"),
            Stage::Empty if self.are_peers_verified || !self.origin.is_auth_enabled => return None,
            Stage::Empty => {
                "has no data, and the backup has authentication on: restore it too, or give all members \
                 --cluster-secret-file or --peer-tls-cert"
            }
            Stage::Starting | Stage::Serving | Stage::Other => "was not restored from this backup",
        };
        Some(format!("{} at {} {objection}", card.name, peer.contact.url))
    }
}

/// Waits until a restored member has founded or joined its cluster. Returns at once for any other member.
pub(super) async fn settle(forming: &Forming, reception: &Reception, asker: &Asker) -> Result<(), NodeError> {
    let Some(mut mark) = reception.mark().filter(Mark::is_undecided) else { return Ok(()) };
    let (name, tls) = (reception.card().name, &asker.settings.tls);
    mark.awaited = list_contacts(&mark, forming, &name)?;
    let are_peers_verified = asker.secret.is_some() || tls.is_by_authority;
    let rules = Rules { origin: &mark.origin, name: &name, key: tls.key().hash(), are_peers_verified };
    let (began, mut progress, mut is_founding) = (asker.clock.monotonic(), Progress::new(asker), false);
    mark.phase = loop {
        let survey = survey_peers(&mark.awaited, reception, asker).await;
        let decision = rules.decide(&survey, asker.clock.monotonic().saturating_sub(began));
        let was_founding = std::mem::replace(&mut is_founding, matches!(decision, Decision::Found(_)));
        reception.set_founding(is_founding);
        match decision {
            Decision::Found(present) if was_founding => break plan_founding(&mark, &present, reception, asker),
            Decision::Found(_) => continue,
            Decision::Join(peer) => match ask_for_place(peer, reception, asker).await? {
                Place::Given { identity, met } => break Phase::Joining { identity, met },
                Place::NotYet(why) => progress.say(why),
            },
            Decision::Wait(why) => progress.say(why),
            Decision::Refuse(Peer { report, .. }) => {
                return Err(setting(format!(
                    "{other} was restored from another backup or with other options: {other} from {}, this member from {}\nhint: empty this data directory, and restore the same backup with the same options as for {other}",
                    report.label,
                    mark.origin.label,
                    other = report.card.name,
                )));
            }
        }
        tokio::time::sleep(ASK_PAUSE).await;
    };
    reception.update_mark(mark).await
}

fn list_contacts(mark: &Mark, forming: &Forming, name: &str) -> Result<Vec<Contact>, NodeError> {
    let voters = &mark.origin.voters;
    match forming {
        _ if mark.voter_url(name).is_some() => Ok(list_others(voters, name)),
        _ if !voters.is_empty() => {
            let names: Vec<&str> = voters.iter().map(|(name, _)| name.as_str()).collect();
            Err(setting(format!(
                "this data directory was restored for the members {}, but this one is called {name}\nhint: start it with the --name that you restored it with",
                names.join(", ")
            )))
        }
        Forming::Alone => Ok(Vec::new()),
        Forming::Static(members) => Ok(list_others(members, name)),
        Forming::Expect { join: urls, .. } | Forming::Join(urls) => {
            Ok(urls.iter().map(|url| Contact { name: None, url: url.clone() }).collect())
        }
    }
}

fn plan_founding(mark: &Mark, present: &[&Peer], reception: &Reception, asker: &Asker) -> Phase {
    let own = reception.card();
    let mut voters: BTreeMap<MemberId, Member> =
        [(own.node_id, own.member(Some(asker.settings.tls.key().hash())))].into();
    voters.extend(
        present.iter().map(|Peer { report, key, .. }| (report.card.restored_id(*key), report.card.member(Some(*key)))),
    );
    for (name, url) in &mark.origin.voters {
        if voters.values().all(|voter| voter.name != *name) {
            let expected = Member { name: name.clone(), peer_url: url.clone(), ..Member::default() };
            voters.insert(Identity::fresh(&*asker.entropy).node_id, expected);
        }
    }
    let names = voters.values().map(|voter| voter.name.as_str()).collect::<Vec<_>>().join(", ");
    tracing::info!(backup = mark.origin.label, voters = names, "founding the restored cluster");
    if voters.len() <= mark.awaited.len() {
        tracing::warn!(
            "starting without some of the members that the settings name. If they were restored too and cannot reach \
             this one, they form a second cluster. Restoring with --initial-cluster rules that out"
        );
    }
    Phase::Founding { founder: own.node_id, voters }
}

/// A restored cluster's answer to a member that wants to join it.
pub(super) enum Place {
    Given { identity: Identity, met: Met },
    NotYet(String),
}

async fn ask_for_place(peer: &Peer, reception: &Reception, asker: &Asker) -> Result<Place, NodeError> {
    let (url, other) = (&peer.contact.url, &peer.report.card.name);
    let why = match asker.ask(url, Question::JoinRestored(reception.report())).await {
        Ok(heard) if heard.key != Some(peer.key) => "it has another key now".to_owned(),
        Ok(Heard { told: Told { answer: Answer::Welcome { cluster_id, node_id }, met, .. }, .. }) => {
            tracing::info!(cluster = format!("{cluster_id:x}"), through = other, "joining the restored cluster");
            let identity =
                Identity { cluster_id, node_id, bootstrapped: false, founder: false, ..reception.identity() };
            return Ok(Place::Given { identity, met });
        }
        Ok(_) => {
            return Err(setting(format!(
                "{other} serves a restored cluster that has a member called {} already, with another data directory\nhint: remove that member with `tenure member remove`, then start this one with an empty --data-dir and --join {url}",
                reception.card().name
            )));
        }
        Err(why) => why,
    };
    Ok(Place::NotYet(format!("waiting for {other} to admit this member to the restored cluster ({why})")))
}

/// Asks a restored cluster to admit this empty member. Returns `None` if no peer in `members` is forming such a cluster
/// or waiting for this member.
pub(super) async fn find_place(
    members: &[(String, String)],
    reception: &Reception,
    asker: &Asker,
) -> Result<Option<Place>, NodeError> {
    let Survey { peers, .. } = survey_peers(&list_others(members, &reception.card().name), reception, asker).await;
    if let Some(peer) = peers.iter().find(|peer| peer.report.stage == Stage::Serving && peer.report.is_awaiting_you) {
        return ask_for_place(peer, reception, asker).await.map(Some);
    }
    let restored = peers.iter().find(|peer| matches!(peer.report.stage, Stage::Waiting | Stage::Starting));
    Ok(restored
        .map(|peer| Place::NotYet(format!("waiting for {} to start the restored cluster", peer.report.card.name))))
}

/// Keeps asking the members that have not arrived, and raises an alarm while one of them serves a second cluster.
pub(super) async fn watch_for_split(reception: Reception, asker: Asker, consensus: Consensus, service: Service) {
    let (began, mut twin_heard_at) = (asker.clock.monotonic(), None);
    while let Some(mut mark) = reception.mark() {
        let Survey { peers, .. } = survey_peers(&mark.awaited, &reception, &asker).await;
        let (own, members, before) = (reception.identity(), consensus.roster().list(), mark.awaited.len());
        let is_ours = |Report { card, stage, .. }: &Report| {
            card.cluster_id == own.cluster_id && matches!(stage, Stage::Serving | Stage::Other)
        };
        mark.awaited.retain(|contact| !peers.iter().any(|peer| peer.contact == *contact && is_ours(&peer.report)));
        if !mark.origin.voters.is_empty() && members.contains_key(&own.node_id) {
            // A named voter that is no longer in the membership has been removed.
            mark.awaited.retain(|contact| members.values().any(|member| contact.name.as_ref() == Some(&member.name)));
        }
        let is_overdue = asker.clock.monotonic().saturating_sub(began) > AWAITED_MAX;
        if is_overdue && mark.origin.voters.is_empty() && twin_heard_at.is_none() {
            mark.awaited.clear();
        }
        if mark.awaited.len() < before
            && let Err(error) = reception.update_mark(mark).await
        {
            tracing::warn!(%error, "could not save which members have joined");
        }
        let now = asker.clock.monotonic();
        if let Some(twin) = reception.take_twin()
            && twin_heard_at.replace(now).is_none()
        {
            let (member, url, cluster) = (twin.name, twin.peer_url, format!("{:x}", twin.cluster_id));
            tracing::error!(
                member,
                url,
                cluster,
                "one restore has made two clusters, and both accept writes: run `tenure doctor`"
            );
        }
        twin_heard_at.take_if(|heard_at| now.saturating_sub(*heard_at) > SPLIT_SILENCE);
        service.health().set_split_alarm(twin_heard_at.is_some());
        tokio::time::sleep(WATCH_PAUSE).await;
    }
}
