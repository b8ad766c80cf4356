//! What members tell each other before they are in one cluster, and this member's answers.
//!
//! Invariants: the identity here is the one on disk; it is bound to a cluster once. A restored member is bound only
//! when it founds or joins.

mod restored;

pub(super) use restored::{Report, RestoreState, Stage};

use super::error::NodeError;
use super::identity::{DataDir, Identity};
use super::keys::Met;
use super::secret::{Proof, Secret};
use crate::env::{Clock, TaskSet};
use crate::model::limits::MEMBER_NAME_BYTES_MAX;
use crate::model::{Why, codec};
use crate::net::tls::MemberKey;
use crate::peer::{Introduction, Meeting};
use crate::raft::{Consensus, Incarnation, Member, MemberId};
use crate::service::Invitation;
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// Members met before there is a cluster; more are not remembered.
const MET_MAX: usize = 64;
/// How long a cluster may take to take a member in.
const JOIN: Duration = Duration::from_millis(2_500);
/// Before it is looked again whether this member knows whom the leader took in.
const LOOK: Duration = Duration::from_millis(10);

/// A member as it describes itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Card {
    pub(super) name: String,
    pub(super) node_id: MemberId,
    pub(super) incarnation: u64,
    /// 0 if it has none.
    pub(super) cluster_id: u64,
    /// Its cluster has begun: it holds a log.
    pub(super) begun: bool,
    pub(super) peer_url: String,
    pub(super) client_url: String,
}

impl Card {
    /// Known by its key, or without one by its data directory's number.
    pub(super) fn member(&self, key: Option<u128>) -> Member {
        Member {
            name: self.name.clone(),
            peer_url: self.peer_url.clone(),
            client_url: self.client_url.clone(),
            incarnation: key.map_or(self.incarnation.into(), Incarnation::of_key),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// This is who I am; who are you, and whom have you met?
    Describe(Card),
    /// Belong to this new cluster.
    Adopt { cluster_id: u64, node_id: MemberId, incarnation: u64, founder: String },
    /// Take me in as a learner; or, from a member, note where I am now.
    Join(Card),
    /// Which process are you? Never asked without TLS.
    Session,
    /// This is my part in a restore; what is yours?
    Report(Report),
    /// Give me my place in your restored cluster.
    JoinRestored(Report),
    /// My cluster expects a member at your address.
    Expect(Expectation),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Expectation {
    pub(super) cluster_id: u64,
    pub(super) name: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Answer {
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
}

/// A question as it is put over TLS.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Asked {
    pub(super) question: Question,
    pub(super) proof: Option<Proof>,
    /// Of `tenure member add`.
    pub(super) token: Option<String>,
    /// With `Adopt`: the keys of the new cluster's members, by their hashes.
    pub(super) members: Vec<u128>,
}

/// An answer as it is given over TLS.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Told {
    pub(super) answer: Answer,
    pub(super) proof: Option<Proof>,
    /// With `Welcome`.
    pub(super) met: Met,
}

impl Asked {
    pub(super) fn of(question: Question) -> Self {
        Self { question, proof: None, token: None, members: Vec::new() }
    }
}

impl Told {
    pub(super) fn of(answer: Answer) -> Self {
        Self { answer, proof: None, met: Met::default() }
    }
}

/// Who asks.
#[derive(Debug, Clone, Copy)]
struct Visitor {
    /// The hash of the key that it has shown; `None` without TLS.
    key: Option<u128>,
    /// It has the secret that this member has.
    is_proven: bool,
}

/// A cheap handle.
#[derive(Debug, Clone)]
pub(super) struct Reception(Arc<Inner>);

struct Inner {
    data: Arc<DataDir>,
    tasks: TaskSet,
    /// Its place in the cluster is filled in from the identity.
    card: Card,
    /// It waits to be adopted by a founder.
    adoptable: bool,
    identity: watch::Sender<Identity>,
    pass: Pass,
    met: Mutex<BTreeMap<MemberId, Card>>,
    restore: Mutex<RestoreState>,
    /// What another cluster said last.
    expectation: watch::Sender<Option<Expectation>>,
    consensus: OnceLock<Consensus>,
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reception").field("identity", &*self.identity.borrow()).finish_non_exhaustive()
    }
}

/// What newcomers are judged by, and what they get from this member.
#[derive(Debug, Clone)]
pub(super) struct Pass {
    pub(super) key: Arc<MemberKey>,
    pub(super) secret: Option<Secret>,
    /// Nobody reaches this member without a certificate of its authority.
    pub(super) is_by_authority: bool,
    pub(super) clock: Arc<dyn Clock>,
    /// Of this process.
    pub(super) session: u64,
}

/// Under which name and where this member is reached.
#[derive(Debug, Clone)]
pub(super) struct Reachable {
    pub(super) name: String,
    pub(super) peer_url: String,
    pub(super) client_url: String,
}

impl Reception {
    pub(super) fn new(
        data: Arc<DataDir>,
        identity: Identity,
        at: Reachable,
        pass: Pass,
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
            adoptable,
            identity,
            pass,
            met,
            restore,
            expectation: watch::Sender::new(None),
            consensus,
        }))
    }

    pub(super) fn identity(&self) -> Identity {
        self.0.identity.borrow().clone()
    }

    /// From now on newcomers are taken in.
    pub(super) fn open(&self, consensus: Consensus) {
        self.0.consensus.get_or_init(|| consensus);
    }

    pub(super) fn card(&self) -> Card {
        let identity = self.identity();
        let begun =
            identity.bootstrapped || self.0.consensus.get().is_some_and(|inside| inside.state().last_log.is_some());
        Card { node_id: identity.node_id, cluster_id: identity.cluster_id, begun, ..self.0.card.clone() }
    }

    /// Notes another member that has no cluster yet.
    pub(super) fn meet(&self, card: Card) {
        let mut met = self.0.met.lock();
        let known = met.contains_key(&card.node_id);
        if card.node_id != self.0.card.node_id && (known || met.len() < MET_MAX) {
            met.insert(card.node_id, card);
        }
    }

    pub(super) fn watch_expectations(&self) -> watch::Receiver<Option<Expectation>> {
        self.0.expectation.subscribe()
    }

    pub(super) fn met(&self) -> Vec<Card> {
        self.0.met.lock().values().cloned().collect()
    }

    /// The identity, once it is bound to a cluster.
    pub(super) fn adopted(&self) -> Option<Identity> {
        Some(self.identity()).filter(|identity| identity.cluster_id != 0)
    }

    pub(super) async fn wait_adopted(&self, within: Duration) {
        let mut identity = self.0.identity.subscribe();
        // Whether it was adopted is looked at again by who waits.
        drop(tokio::time::timeout(within, identity.wait_for(|identity| identity.cluster_id != 0)).await);
    }

    /// What was saved is now this member's identity.
    fn become_(&self, identity: Identity) {
        self.0.identity.send_replace(identity);
    }

    pub(super) fn save_identity(&self, identity: Identity) -> Result<(), NodeError> {
        self.0.data.save(&identity)?;
        self.become_(identity);
        Ok(())
    }

    async fn bind(&self, identity: Identity, met: Met) -> Result<(), NodeError> {
        let (data, saved) = (self.0.data.clone(), identity.clone());
        let save = move || {
            met.save(&data.root)?;
            data.save(&saved).map_err(NodeError::from)
        };
        match self.0.tasks.blocking(save).await {
            Some(result) => result?,
            None => return Err(super::error::setting("saving the identity panicked".to_owned())),
        }
        self.become_(identity);
        Ok(())
    }

    /// A cluster took this member in, under this number.
    pub(super) async fn joined(&self, cluster_id: u64, node_id: MemberId, met: Met) -> Result<Identity, NodeError> {
        let identity = Identity { cluster_id, node_id, ..self.identity() };
        self.bind(identity.clone(), met).await?;
        Ok(identity)
    }

    pub(super) fn meeting(&self) -> Meeting {
        let this = self.clone();
        Arc::new(move |question: Bytes, key| {
            let this = this.clone();
            Box::pin(async move { this.hear(&question, key).await })
        })
    }

    /// Without TLS, question and answer are those that releases without it know.
    async fn hear(&self, question: &Bytes, key: Option<u128>) -> Result<Bytes, String> {
        let Pass { key: own, secret, .. } = &self.0.pass;
        let failed = |fault: crate::model::Fault| fault.to_string();
        let Some(key) = key else {
            if self.speaks_only_tls() {
                return Err(
                    "members speak TLS to each other here, and who asks does not: is its release too old?".into()
                );
            }
            let asked = Asked::of(codec::decode("peer's question", question).map_err(failed)?);
            let told = self.answer(asked, Visitor { key: None, is_proven: false }).await?;
            return codec::encode(&told.answer).map(Bytes::from).map_err(failed);
        };
        let asked: Asked = codec::decode("peer's question", question).map_err(failed)?;
        let is_proven = secret.as_ref().is_some_and(|secret| secret.is_proven(asked.proof, key, own.hash()));
        let forms = !matches!(asked.question, Question::Join(_) | Question::Session);
        if forms && secret.is_some() && !is_proven {
            return Err(format!("{} is given only to who has the same --cluster-secret-file", self.0.card.name));
        }
        let mut told = self.answer(asked, Visitor { key: Some(key), is_proven }).await?;
        told.proof = secret.as_ref().and_then(|secret| secret.proof(own.hash(), key));
        codec::encode(&told).map(Bytes::from).map_err(failed)
    }

    fn speaks_only_tls(&self) -> bool {
        let id = self.identity().node_id;
        let own = self.0.consensus.get().and_then(|inside| inside.roster().get(id));
        self.0.pass.secret.is_some() || own.is_some_and(|own| own.incarnation.key().is_some())
    }

    async fn answer(&self, asked: Asked, visitor: Visitor) -> Result<Told, String> {
        match asked.question {
            Question::Describe(_) if matches!(self.report().stage, Stage::Waiting | Stage::Starting) => {
                Err(format!("{} was restored from a backup, and does not serve yet", self.0.card.name))
            }
            Question::Expect(expectation) => {
                if expectation.cluster_id != self.identity().cluster_id
                    && expectation.name.len() <= MEMBER_NAME_BYTES_MAX
                {
                    self.0.expectation.send_replace(Some(expectation));
                }
                Ok(Told::of(Answer::Noted))
            }
            Question::Report(other) => Ok(self.answer_report(&other, visitor)),
            Question::JoinRestored(other) => self.welcome_restored(other, visitor).await,
            Question::Describe(card) => {
                if self.0.adoptable && card.cluster_id == 0 {
                    self.meet(card);
                }
                Ok(Told::of(Answer::Card { card: self.card(), others: self.met() }))
            }
            Question::Adopt { cluster_id, node_id, incarnation, founder } => {
                let met = Met { members: asked.members, ..Met::default() };
                self.adopt(cluster_id, node_id, incarnation, &founder, met).await.map(|()| Told::of(Answer::Adopted))
            }
            Question::Join(card) => self.welcome(card, asked.token.as_deref(), visitor).await,
            Question::Session => Ok(Told::of(Answer::Session(self.0.pass.session))),
        }
    }

    async fn adopt(
        &self,
        cluster_id: u64,
        node_id: MemberId,
        incarnation: u64,
        founder: &str,
        met: Met,
    ) -> Result<(), String> {
        let own = self.identity();
        if (own.node_id, own.incarnation) != (node_id, incarnation) {
            return Err(format!("{} has got another data directory meanwhile", self.0.card.name));
        }
        if own.cluster_id == cluster_id {
            return Ok(());
        }
        if own.cluster_id != 0 {
            return Err(format!(
                "{} belongs to cluster {:x} already: give it an empty data directory, or correct the members' settings",
                self.0.card.name, own.cluster_id
            ));
        }
        if !self.0.adoptable {
            return Err(format!("{} is not waiting for a cluster to be founded", self.0.card.name));
        }
        let identity = Identity { cluster_id, ..own };
        let by_key = !met.members.is_empty();
        self.bind(identity, met).await.map_err(|error| error.to_string())?;
        let cluster = format!("{cluster_id:x}");
        tracing::info!(cluster, founder, by_key, "belongs to a new cluster, and knows its members");
        Ok(())
    }

    async fn welcome(&self, card: Card, token: Option<&str>, visitor: Visitor) -> Result<Told, String> {
        let Some(consensus) = self.0.consensus.get() else {
            return Err(format!("{} has not joined a cluster itself yet", self.0.card.name));
        };
        // A member with new URLs asks like a newcomer, and may have come to the wrong address.
        if card.begun && card.cluster_id != self.identity().cluster_id {
            return Err(format!("{} belongs to another cluster than {}", card.name, self.0.card.name));
        }
        let (cluster_id, members) = (self.identity().cluster_id, consensus.roster().list());
        // While members know each other by numbers, one of them may be of a release that knows no keys.
        let key = visitor.key.filter(|_| self.speaks_by_key(&members));
        let member = card.member(key);
        let is_known = members.values().any(|known| known.incarnation.is(member.incarnation));
        let place = if is_known { None } else { self.let_in(token, visitor, consensus, &members).await? };
        let joined = consensus.membership().add_joining(place.unwrap_or(card.node_id), member, JOIN).await;
        let refused = |failure: crate::model::Failure| match failure {
            crate::model::Failure::Unavailable { why: Why::NoLeader, .. } => "the cluster has no leader now".to_owned(),
            other => other.to_string(),
        };
        let node_id = joined.map_err(refused)?;
        let mut told = Told::of(Answer::Welcome { cluster_id, node_id });
        if let Some(key) = key {
            told.met = self.introduce(consensus, node_id, key).await?;
        }
        Ok(told)
    }

    fn speaks_by_key(&self, members: &BTreeMap<MemberId, Member>) -> bool {
        members.get(&self.identity().node_id).is_some_and(|own| own.incarnation.key().is_some())
    }

    /// Whether a newcomer may come in, and in whose place.
    async fn let_in(
        &self,
        token: Option<&str>,
        visitor: Visitor,
        consensus: &Consensus,
        members: &BTreeMap<MemberId, Member>,
    ) -> Result<Option<MemberId>, String> {
        if let (Some(token), Some(key)) = (token, visitor.key) {
            let (invitation, now) = (Invitation::read(token)?, Duration::from_millis(self.0.pass.clock.wall_ms()));
            invitation.check(self.identity().cluster_id, members, key, now)?;
            return Ok(Some(invitation.place));
        }
        // Authentication may have been turned on a moment ago.
        consensus.read_barrier(JOIN).await.map_err(|failure| failure.to_string())?;
        let (is_auth_enabled, _) = consensus.reader().view().auth();
        let Pass { secret, is_by_authority, .. } = &self.0.pass;
        if visitor.is_proven || *is_by_authority || (secret.is_none() && !is_auth_enabled) {
            return Ok(None);
        }
        Err("this cluster takes nobody in unasked: start the new member with the command that `tenure member add` prints, with the cluster's --cluster-secret-file, or with a certificate by --peer-tls-cert if all members have one".to_owned())
    }

    /// What a newcomer needs until it has the membership, and for those that have not heard of it.
    async fn introduce(&self, consensus: &Consensus, id: MemberId, key: u128) -> Result<Met, String> {
        let hears = async {
            while consensus.roster().get(id).and_then(|member| member.incarnation.key()) != Some(key) {
                tokio::time::sleep(LOOK).await;
            }
        };
        tokio::time::timeout(JOIN, hears).await.map_err(|_| format!("{} is behind", self.0.card.name))?;
        let (at, members) = (consensus.roster().latest_index(), consensus.roster().list());
        let data = self.0.data.clone();
        let own = self.0.tasks.blocking(move || Met::load(&data.root)).await;
        let own = own.and_then(Result::ok).unwrap_or_default().introduction();
        let introduction = Introduction::by(&self.0.pass.key, &own, self.identity().cluster_id, key, at);
        let introduction = introduction.map_err(|error| error.to_string())?.text();
        Ok(Met { members: members.values().filter_map(|member| member.incarnation.key()).collect(), introduction })
    }
}
