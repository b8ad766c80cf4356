//! The messages that members exchange before they are in the same cluster, and this member's handlers for them.
//!
//! Invariants: the identity in memory matches the one on disk, and stays bound to its cluster once Raft runs. A
//! restored member is bound only when it founds or joins a cluster.

mod restored;
#[cfg(test)]
mod tests;

pub(crate) use restored::{Report, RestoreState, Stage};

use super::secret::{Proof, Secret};
use crate::data_dir::identity::{DataDir, Identity};
use crate::data_dir::member_key::Met;
use crate::error::{NodeError, setting_error};
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::{Clock, TaskSet};
use tenure_model::limits::MEMBER_NAME_BYTES_MAX;
use tenure_model::{Rejection, Why, codec};
use tenure_net::tls::MemberKey;
use tenure_peer::{Introduction, MeetHandler};
use tenure_raft::{Consensus, Incarnation, Member, MemberId};
use tenure_service::auth::{AuthMode, OpenAccess};
use tenure_service::autopilot::Readmission;
use tenure_service::{Invitation, Service};
use tokio::sync::watch;

/// The most members that are remembered while a cluster forms.
const DISCOVERED_MAX: usize = 64;
/// Timeout for adding a member to the cluster.
const JOIN_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The poll interval while waiting for a new member to appear in the local membership.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A refusal is only text. That of a running member ends with this and its cluster's id. Other releases parse
/// it, so it must never change.
const CLUSTER_IN_REFUSAL: &str = "; it belongs to cluster ";

/// A member's description of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Card {
    pub(crate) name: String,
    pub(crate) node_id: MemberId,
    pub(crate) incarnation: u64,
    /// 0 if the member has no cluster.
    pub(crate) cluster_id: u64,
    /// Whether the member's cluster has started, which means that the member has a log.
    pub(crate) begun: bool,
    pub(crate) peer_url: String,
    pub(crate) client_url: String,
}

impl Card {
    /// Builds the membership entry. It identifies the member by `key`.
    pub(crate) fn to_member(&self, key: u128) -> Member {
        Member {
            name: self.name.clone(),
            peer_url: self.peer_url.clone(),
            client_url: self.client_url.clone(),
            incarnation: Incarnation::from_key_hash(key),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Question {
    /// Introduces the sender, and asks for the receiver's card and the cards that it has collected.
    Describe(Card),
    /// Asks the receiver to bind itself to this new cluster.
    Adopt { cluster_id: u64, node_id: MemberId, incarnation: u64, founder: String },
    /// Asks to join as a learner. From an existing member, it updates that member's URLs.
    Join(Card),
    /// Asks for the receiver's process session number. Sent only over TLS.
    Session,
    /// Sends the sender's restore status, and asks for the receiver's.
    Report(Report),
    /// Asks to join the receiver's restored cluster.
    JoinRestored(Report),
    /// Says that the sender's cluster expects one of its members at the receiver's address.
    Expect(Expectation),
    /// Asks to take the place of the member with the sender's name. Unlike `Join`, it adds no new name.
    Rejoin(Card),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Expectation {
    pub(crate) cluster_id: u64,
    pub(crate) name: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Card {
        card: Card,
        others: Vec<Card>,
    },
    Adopted,
    Welcome {
        cluster_id: u64,
        node_id: MemberId,
    },
    Session(u64),
    Report(Report),
    /// Another data directory has joined under that name.
    NameTaken,
    Noted,
    /// The sender of `Rejoin` should ask again, for this reason.
    NotYet(String),
}

/// A request over TLS: the question and its credentials.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Asked {
    pub(super) question: Question,
    pub(crate) proof: Option<Proof>,
    /// The join token from `tenure member add`.
    pub(super) token: Option<String>,
    /// For `Adopt`: the key hashes of the new cluster's members, with the founder's last.
    pub(crate) members: Vec<u128>,
}

/// A response over TLS.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Told {
    pub(crate) answer: Answer,
    pub(crate) proof: Option<Proof>,
    /// For `Welcome`: the members' keys and the new member's introduction.
    pub(crate) met: Met,
}

impl Asked {
    pub(crate) fn new(question: Question) -> Self {
        Self { question, proof: None, token: None, members: Vec::new() }
    }
}

impl Told {
    pub(crate) fn new(answer: Answer) -> Self {
        Self { answer, proof: None, met: Met::default() }
    }
}

/// The sender of a request.
#[derive(Debug, Clone, Copy)]
struct Requester {
    /// The hash of the key that it presented.
    key: u128,
    /// Whether it proved that it has this member's cluster secret.
    has_proven_secret: bool,
    address: Option<IpAddr>,
}

/// Handles requests to form or join a cluster. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct JoinHandler(Arc<Inner>);

struct Inner {
    data: Arc<DataDir>,
    tasks: TaskSet,
    /// This member's card. `JoinHandler::own_card` fills in the cluster fields from the identity.
    card: Card,
    /// Whether a founder may adopt this member into a new cluster.
    is_adoptable: AtomicBool,
    /// Whether this member tells new members about each other.
    shares_cards: bool,
    identity: watch::Sender<Identity>,
    credentials: Credentials,
    discovered: Mutex<BTreeMap<MemberId, Card>>,
    /// The key that has answered at each address that this member's settings list.
    listed_keys: Mutex<BTreeMap<String, u128>>,
    restore: Mutex<RestoreState>,
    /// The latest `Expect` message from another cluster.
    expectation: watch::Sender<Option<Expectation>>,
    /// The latest evidence of a second cluster, in words for the log.
    second_cluster: watch::Sender<String>,
    was_adopted: AtomicBool,
    /// The cluster id of the latest `Expect` message from this member's own cluster.
    called_by: AtomicU64,
    /// Held while the identity is checked and saved, because several founders may ask at once.
    identity_lock: Mutex<()>,
    consensus: OnceLock<Consensus>,
    service: OnceLock<Service>,
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reception").field("identity", &*self.identity.borrow()).finish_non_exhaustive()
    }
}

/// This member's credentials, which it uses to check joining members and to endorse them.
#[derive(Debug, Clone)]
pub(crate) struct Credentials {
    pub(crate) key: Arc<MemberKey>,
    pub(crate) secret: Option<Secret>,
    /// Whether the peer port requires a certificate from the members' CA.
    pub(crate) uses_peer_ca: bool,
    /// Who may join without a credential while authentication is off.
    pub(crate) open_access: OpenAccess,
    pub(crate) clock: Arc<dyn Clock>,
    /// A random number that identifies this process.
    pub(crate) session: u64,
}

/// This member's name and URLs.
#[derive(Debug, Clone)]
pub(crate) struct NameAndUrls {
    pub(crate) name: String,
    pub(crate) peer_url: String,
    pub(crate) client_url: String,
}

impl JoinHandler {
    pub(crate) fn new(
        data: Arc<DataDir>,
        identity: Identity,
        at: NameAndUrls,
        pass: Credentials,
        adoptable: bool,
        restore: RestoreState,
        tasks: TaskSet,
    ) -> Self {
        let card = Card {
            name: at.name,
            node_id: identity.node_id,
            incarnation: identity.incarnation,
            cluster_id: 0,
            begun: false,
            peer_url: at.peer_url,
            client_url: at.client_url,
        };
        let (identity, met) = (watch::Sender::new(identity), Mutex::new(BTreeMap::new()));
        let (restore, consensus) = (Mutex::new(restore), OnceLock::new());
        Self(Arc::new(Inner {
            data,
            tasks,
            card,
            is_adoptable: AtomicBool::new(adoptable),
            shares_cards: adoptable,
            identity,
            credentials: pass,
            discovered: met,
            listed_keys: Mutex::default(),
            restore,
            expectation: watch::Sender::new(None),
            second_cluster: watch::Sender::default(),
            was_adopted: AtomicBool::new(false),
            called_by: AtomicU64::new(0),
            identity_lock: Mutex::new(()),
            consensus,
            service: OnceLock::new(),
        }))
    }

    pub(crate) fn identity(&self) -> Identity {
        self.0.identity.borrow().clone()
    }

    /// Starts accepting join requests.
    pub(crate) fn accept_joins(&self, consensus: Consensus) {
        self.0.consensus.get_or_init(|| consensus);
    }

    /// Starts accepting members that have lost their disks.
    pub(crate) fn accept_rejoins(&self, service: Service) {
        self.0.service.get_or_init(|| service);
    }

    pub(crate) fn own_card(&self) -> Card {
        let identity = self.identity();
        let begun =
            identity.bootstrapped || self.0.consensus.get().is_some_and(|inside| inside.state().last_log.is_some());
        Card { node_id: identity.node_id, cluster_id: identity.cluster_id, begun, ..self.0.card.clone() }
    }

    /// Notes another member that has no cluster yet.
    pub(super) fn record_discovered_member(&self, card: Card) {
        let mut met = self.0.discovered.lock();
        let known = met.contains_key(&card.node_id);
        if card.node_id != self.0.card.node_id && (known || met.len() < DISCOVERED_MAX) {
            met.insert(card.node_id, card);
        }
    }

    /// Notes who answers at an address from the settings. That member may adopt this one without a credential.
    pub(super) fn record_listed_member(&self, url: &str, key: u128) {
        self.0.listed_keys.lock().insert(url.to_owned(), key);
    }

    pub(super) fn watch_expectations(&self) -> watch::Receiver<Option<Expectation>> {
        self.0.expectation.subscribe()
    }

    /// Notes a member that this one has asked, or was asked by, if their running clusters differ.
    pub(super) fn note_if_in_other_cluster(&self, other: &Card) {
        let own = self.own_card();
        if other.begun && own.begun && ![0, own.cluster_id].contains(&other.cluster_id) {
            let Card { name, peer_url, cluster_id, .. } = other;
            self.note_second_cluster(format!(
                "the member {name:?} at {peer_url:?} belongs to cluster {cluster_id:016x}"
            ));
        }
    }

    pub(super) fn note_second_cluster(&self, evidence: String) {
        self.0.second_cluster.send_replace(evidence);
    }

    pub(super) fn watch_second_cluster(&self) -> watch::Receiver<String> {
        self.0.second_cluster.subscribe()
    }

    /// Whether a founder has taken this member into a new cluster since it started.
    pub(crate) fn was_adopted(&self) -> bool {
        self.0.was_adopted.load(Ordering::Relaxed)
    }

    /// Whether this cluster has tried to reach this member, which proves that it has started.
    pub(super) fn was_called_by(&self, cluster_id: u64) -> bool {
        cluster_id != 0 && self.0.called_by.load(Ordering::Relaxed) == cluster_id
    }

    /// Returns the key of the founder that adopted this member. `None` if it got into its cluster in another way, or
    /// if a member runs a release without keys.
    pub(super) fn load_founder_key(&self) -> Result<Option<u128>, NodeError> {
        let Met { members, introduction } = Met::load(&self.0.data.root)?;
        Ok(members.last().copied().filter(|_| introduction.is_empty()))
    }

    pub(super) fn refuse_adoptions(&self) {
        self.0.is_adoptable.store(false, Ordering::Relaxed);
    }

    pub(super) fn discovered_members(&self) -> Vec<Card> {
        self.0.discovered.lock().values().cloned().collect()
    }

    /// Returns the identity if it is bound to a cluster.
    pub(super) fn identity_if_in_cluster(&self) -> Option<Identity> {
        Some(self.identity()).filter(|identity| identity.cluster_id != 0)
    }

    pub(super) async fn wait_for_adoption(&self, within: Duration) {
        let mut identity = self.0.identity.subscribe();
        // The result is not needed, because the caller checks `identity_if_in_cluster` again.
        drop(tokio::time::timeout(within, identity.wait_for(|identity| identity.cluster_id != 0)).await);
    }

    /// Replaces the identity in memory. It must have been saved already.
    fn set_identity(&self, identity: Identity) {
        self.0.identity.send_replace(identity);
    }

    fn save_identity(&self, identity: Identity) -> Result<(), NodeError> {
        self.0.data.save(&identity)?;
        self.set_identity(identity);
        Ok(())
    }

    /// Runs one change at a time, and to its end even if the request that asked for it is dropped.
    async fn change_identity<T: Send + 'static>(
        &self,
        change: impl FnOnce(&Self) -> Result<T, NodeError> + Send + 'static,
    ) -> Result<T, NodeError> {
        let this = self.clone();
        let changed = self.0.tasks.run_blocking(move || {
            let _one_at_a_time = this.0.identity_lock.lock();
            change(&this)
        });
        changed.await.unwrap_or_else(|| Err(setting_error("saving the identity panicked".to_owned())))
    }

    async fn save_identity_and_peers(&self, identity: Identity, met: Met) -> Result<(), NodeError> {
        self.change_identity(move |this| {
            met.save(&this.0.data.root)?;
            this.save_identity(identity)
        })
        .await
    }

    /// Saves a founder's identity, unless another founder has adopted this member.
    pub(super) async fn try_become_founder(&self, founder: Identity) -> Result<(), NodeError> {
        self.change_identity(|this| if this.identity().cluster_id == 0 { this.save_identity(founder) } else { Ok(()) })
            .await
    }

    /// Frees this member for another cluster. It must have no log, and must not have started Raft.
    pub(super) async fn leave_unformed_cluster(&self) -> Result<(), NodeError> {
        self.change_identity(|this| {
            let Some(own) = this.identity_if_in_cluster() else { return Ok(()) };
            tracing::info!(cluster = format!("{:x}", own.cluster_id), "leaving a cluster that did not finish forming");
            this.0.was_adopted.store(false, Ordering::Relaxed);
            this.save_identity(Identity { cluster_id: 0, founder: false, ..own })
        })
        .await
    }

    /// Saves that this member joined `cluster_id` as `node_id`, and returns the new identity.
    pub(super) async fn record_join(
        &self,
        cluster_id: u64,
        node_id: MemberId,
        met: Met,
    ) -> Result<Identity, NodeError> {
        let identity = Identity { cluster_id, node_id, ..self.identity() };
        self.save_identity_and_peers(identity.clone(), met).await?;
        Ok(identity)
    }

    pub(crate) fn to_peer_callback(&self) -> MeetHandler {
        let this = self.clone();
        Arc::new(move |question: Bytes, key, address| {
            let this = this.clone();
            Box::pin(async move { this.handle_request(&question, key, address).await })
        })
    }

    /// Decodes, authenticates and answers a request.
    async fn handle_request(&self, question: &Bytes, key: u128, address: Option<IpAddr>) -> Result<Bytes, String> {
        let Credentials { key: own, secret, .. } = &self.0.credentials;
        let failed = |fault: tenure_model::Fault| fault.to_string();
        let asked: Asked = codec::decode("peer's question", question).map_err(failed)?;
        let is_proven = secret.as_ref().is_some_and(|secret| secret.verify_proof(asked.proof, key, own.hash()));
        // A join may bring a token instead of the secret, and `handle_join` checks its credentials.
        // `Session` may come from a copy of this data directory that was started without the secret. It would take a
        // refusal for an unreachable address, and run as a duplicate of this member.
        let forms = !matches!(asked.question, Question::Join(_) | Question::Session);
        if forms && secret.is_some() && !is_proven {
            let own = self.own_card();
            let refusal = format!("{} accepts only members that have the same --cluster-secret-file", own.name);
            return Err(add_cluster_to_refusal(refusal, &own));
        }

        let mut told = self.dispatch_request(asked, Requester { key, has_proven_secret: is_proven, address }).await?;
        told.proof = secret.as_ref().and_then(|secret| secret.create_proof(own.hash(), key));
        codec::encode(&told).map(Bytes::from).map_err(failed)
    }

    async fn dispatch_request(&self, asked: Asked, visitor: Requester) -> Result<Told, String> {
        match asked.question {
            // Its card would look like that of a new member, and the sender could try to form an empty cluster with it.
            Question::Describe(_) if matches!(self.restore_report().stage, Stage::Waiting | Stage::Starting) => {
                Err(format!("{} was restored from a backup and is not serving yet", self.0.card.name))
            }
            Question::Expect(expectation) => {
                // This member's own cluster also sends this when it cannot reach the member. That must not raise the
                // wrong-cluster alarm, or stop a new store.
                if expectation.cluster_id == self.identity().cluster_id {
                    self.0.called_by.store(expectation.cluster_id, Ordering::Relaxed);
                } else if expectation.name.len() <= MEMBER_NAME_BYTES_MAX {
                    self.0.expectation.send_replace(Some(expectation));
                }
                Ok(Told::new(Answer::Noted))
            }
            Question::Report(other) => Ok(self.handle_restore_report(&other, visitor)),
            Question::JoinRestored(other) => self.handle_restored_join(other, visitor).await,
            Question::Describe(card) => {
                self.note_if_in_other_cluster(&card);
                // Otherwise, new members whose --join names only this one would never find each other.
                if self.0.shares_cards && card.cluster_id == 0 && self.may_form_with(visitor) {
                    self.record_discovered_member(card);
                }
                Ok(Told::new(Answer::Card { card: self.own_card(), others: self.discovered_members() }))
            }
            Question::Adopt { .. } if !self.may_form_with(visitor) => Err(format!(
                "{} has not found this member at an address in its settings: list it there, or give all members the same \
                 --cluster-secret-file",
                self.0.card.name
            )),
            Question::Adopt { cluster_id, node_id, incarnation, founder } => {
                let met = Met { members: asked.members, ..Met::default() };
                self.handle_adopt(cluster_id, node_id, incarnation, &founder, met)
                    .await
                    .map(|()| Told::new(Answer::Adopted))
            }
            Question::Join(card) => self.handle_join(card, asked.token.as_deref(), visitor).await,
            Question::Rejoin(card) => match self.readmit(&card, visitor).await {
                Readmission::Accepted(id) => self.build_welcome(id, visitor.key).await,
                Readmission::NotYet(why) => Ok(Told::new(Answer::NotYet(why))),
                Readmission::NotApplicable => Err(format!("autopilot does not readmit {}", card.name)),
            },
            Question::Session => Ok(Told::new(Answer::Session(self.0.credentials.session))),
        }
    }

    async fn handle_adopt(
        &self,
        cluster_id: u64,
        node_id: MemberId,
        incarnation: u64,
        founder: &str,
        met: Met,
    ) -> Result<(), String> {
        let founder = founder.to_owned();
        let adopt = move |this: &Self| Ok(this.accept_adoption(cluster_id, node_id, incarnation, &founder, &met));
        self.change_identity(adopt).await.map_err(|error| error.to_string())?
    }

    fn accept_adoption(
        &self,
        cluster_id: u64,
        node_id: MemberId,
        incarnation: u64,
        founder: &str,
        met: &Met,
    ) -> Result<(), String> {
        let own = self.identity();
        // The founder puts the identity that it saw into the membership. Another directory could never fill that place.
        if (own.node_id, own.incarnation) != (node_id, incarnation) {
            return Err(format!("{} now has a different data directory", self.0.card.name));
        }
        // The founder asks again after a lost response or a restart, and cannot go on until it gets a yes.
        if own.cluster_id == cluster_id {
            return Ok(());
        }
        // The first cluster may already count this member as a voter, even if it has no log yet.
        if own.cluster_id != 0 {
            return Err(format!(
                "{} already belongs to cluster {:x}: give it an empty data directory, or correct the members' settings",
                self.0.card.name, own.cluster_id
            ));
        }
        // This member is about to join a running cluster, or to found one alone. It would found it under the adopted
        // id, and two separate clusters would share that id.
        if !self.0.is_adoptable.load(Ordering::Relaxed) {
            return Err(format!("{} is not waiting for a cluster to be created", self.0.card.name));
        }

        let identity = Identity { cluster_id, ..own };
        self.0.was_adopted.store(true, Ordering::Relaxed);
        // The id must be durable before the answer, or another founder could adopt this member after a crash.
        met.save(&self.0.data.root).and_then(|()| self.save_identity(identity)).map_err(|error| error.to_string())?;
        let cluster = format!("{cluster_id:x}");
        tracing::info!(cluster, founder, "joined a newly created cluster");
        Ok(())
    }

    async fn handle_join(&self, card: Card, token: Option<&str>, visitor: Requester) -> Result<Told, String> {
        let Some(consensus) = self.0.consensus.get() else {
            return Err(format!("{} has not joined a cluster itself yet", self.0.card.name));
        };
        // A member with new URLs sends a join request too, and may have reached the wrong address.
        if card.begun && card.cluster_id != self.identity().cluster_id {
            return Err(format!("{} and {} belong to different clusters", card.name, self.0.card.name));
        }

        let members = consensus.roster().list();
        let key = visitor.key;
        let mut member = card.to_member(key);
        // A member from the data of 0.1.0 can register its key only once the leader reaches it at its new URL.
        let is_keyless = members.values().any(|known| known.incarnation.is_same_directory(card.incarnation.into()));
        if is_keyless {
            member.incarnation = card.incarnation.into();
        }

        // A known member is retrying or has new URLs. The membership identifies it, so it needs no token.
        let is_known = members.values().any(|known| known.incarnation.is_same_directory(member.incarnation));
        // The audit log belongs to the service.
        if !is_known && self.0.service.get().is_none() {
            return Err(format!("{} is still starting", self.0.card.name));
        }
        let place = if is_known { None } else { self.authorize_join(token, visitor, consensus, &members).await? };
        // This may be a member that has lost its disk. Adding it would fail, because its name is taken.
        if !is_known && place.is_none() {
            match self.readmit(&card, visitor).await {
                Readmission::Accepted(id) => return self.build_welcome(id, key).await,
                Readmission::NotYet(why) => return Err(why),
                Readmission::NotApplicable => {}
            }
            if let Some(service) = self.0.service.get() {
                let checked = service.membership().reject_peer_url_in_use(&card.name, &card.peer_url).await;
                checked.map_err(|failure| format!("check --advertise-peer: {failure}"))?;
            }
        }

        let joined = consensus.membership().add_joining(place.unwrap_or(card.node_id), member, JOIN_TIMEOUT).await;
        let refused = |failure: tenure_model::Failure| match failure {
            tenure_model::Failure::Unavailable { why: Why::NoLeader, .. } => "the cluster has no leader now".to_owned(),
            tenure_model::Failure::Rejected(Rejection::MemberExists(name)) => format!(
                "a member named {name} already exists. If it has lost its disk, run `tenure member replace`; autopilot \
                 replaces it only if all members have --cluster-secret-file or certificates"
            ),
            other => other.to_string(),
        };
        let id = joined.map_err(refused)?;
        // A retry is logged too, because the attempt that added the member may have timed out.
        if !is_known || !card.begun {
            self.audit_join(&card.name, &card.peer_url);
        }
        self.build_welcome(id, key).await
    }

    fn audit_join(&self, name: &str, peer_url: &str) {
        if let Some(service) = self.0.service.get() {
            service.audit().log_member_join(name, &format!("joined with the peer URL {peer_url}"));
        }
    }

    /// Only the cluster secret or a certificate lets a member take the place of another.
    async fn readmit(&self, card: &Card, visitor: Requester) -> Readmission {
        let is_proven = visitor.has_proven_secret || self.0.credentials.uses_peer_ca;
        match self.0.service.get() {
            _ if !is_proven || card.begun => Readmission::NotApplicable,
            Some(service) => {
                let readmission = service.autopilot().readmit(card.node_id, card.to_member(visitor.key)).await;
                if matches!(readmission, Readmission::Accepted(_)) {
                    self.audit_join(&card.name, &card.peer_url);
                }
                readmission
            }
            None => Readmission::NotYet(format!("{} is still starting", self.0.card.name)),
        }
    }

    async fn build_welcome(&self, node_id: MemberId, key: u128) -> Result<Told, String> {
        let mut told = Told::new(Answer::Welcome { cluster_id: self.identity().cluster_id, node_id });
        if let Some(consensus) = self.0.consensus.get() {
            told.met = self.build_introduction(consensus, node_id, key).await?;
        }
        Ok(told)
    }

    /// Checks that a new member may join. Returns the member id that its join token names, if it has one.
    async fn authorize_join(
        &self,
        token: Option<&str>,
        visitor: Requester,
        consensus: &Consensus,
        members: &BTreeMap<MemberId, Member>,
    ) -> Result<Option<MemberId>, String> {
        if let Some(token) = token {
            let (invitation, now) =
                (Invitation::parse(token)?, Duration::from_millis(self.0.credentials.clock.wall_ms()));
            invitation.check(self.identity().cluster_id, members, visitor.key, now)?;
            return Ok(Some(invitation.place));
        }

        // Authentication may have been turned on a moment ago.
        consensus.read_barrier(JOIN_TIMEOUT).await.map_err(|failure| failure.to_string())?;
        // A new cluster may be about to turn it on, too.
        let is_known_to_be_off = self.0.service.get().is_some_and(|service| service.auth().mode() == AuthMode::Off);
        if self.may_join(visitor, !is_known_to_be_off) {
            return Ok(None);
        }
        Err("this cluster requires credentials to join: start the new member with the command that `tenure member \
             add` prints, with the cluster's --cluster-secret-file, or with --peer-tls-cert if all members have one"
            .to_owned())
    }

    /// Whether the caller may be one of a new cluster's first members, which get all its data. No cluster requires
    /// logins before it exists.
    fn may_form_with(&self, visitor: Requester) -> bool {
        self.may_join(visitor, false) || self.0.listed_keys.lock().values().any(|key| *key == visitor.key)
    }

    /// Whether a caller without a token may have the cluster's data: it has a credential, or would be served as a client.
    fn may_join(&self, visitor: Requester, requires_logins: bool) -> bool {
        let Credentials { secret, uses_peer_ca, open_access, .. } = &self.0.credentials;
        let is_open_to_caller = secret.is_none() && !requires_logins && open_access.admits(visitor.address);
        visitor.has_proven_secret || *uses_peer_ca || is_open_to_caller
    }

    /// Builds what a new member needs until it has the membership: the members' keys, and an introduction for members
    /// that do not know it yet.
    async fn build_introduction(&self, consensus: &Consensus, id: MemberId, key: u128) -> Result<Met, String> {
        let hears = async {
            while consensus.roster().get(id).and_then(|member| member.incarnation.key_hash()) != Some(key) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(JOIN_TIMEOUT, hears).await.map_err(|_| format!("{} is behind", self.0.card.name))?;
        let (at, members) = (consensus.roster().latest_index(), consensus.roster().list());
        let data = self.0.data.clone();
        let own = self.0.tasks.run_blocking(move || Met::load(&data.root)).await;
        let own = own.and_then(Result::ok).unwrap_or_default().parse_introduction();
        let introduction = Introduction::issue(&self.0.credentials.key, &own, self.identity().cluster_id, key, at);
        let introduction = introduction.map_err(|error| error.to_string())?.to_base64();
        Ok(Met { members: members.values().filter_map(|member| member.incarnation.key_hash()).collect(), introduction })
    }
}

fn add_cluster_to_refusal(refusal: String, own: &Card) -> String {
    if own.begun { format!("{refusal}{CLUSTER_IN_REFUSAL}{:016x}", own.cluster_id) } else { refusal }
}

pub(super) fn find_cluster_in_refusal(refusal: &str) -> Option<u64> {
    u64::from_str_radix(refusal.rsplit_once(CLUSTER_IN_REFUSAL)?.1, 16).ok()
}
