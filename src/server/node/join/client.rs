//! Sends requests to other members' peer ports, with credentials, before this member is in their cluster.
//!
//! Invariants: a join token or a proof of the cluster secret is sent only over TLS. A token is sent only to members
//! that were in the cluster when it was created.

use super::secret::Secret;
use super::server::{Answer, Asked, Card, Question, Told};
use crate::error::{NodeError, setting_error};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, Entropy};
use tenure_model::codec;
use tenure_peer::{MeetClient, MeetError, Settings};
use tenure_raft::{Consensus, MemberId};
use tenure_service::Invitation;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a start waits for an answer from its own address. That allows for one dead name server.
const OWN_ADDRESS_TIMEOUT: Duration = Duration::from_secs(7);

#[derive(Debug, Clone)]
pub(crate) struct FormingClient {
    pub(crate) settings: Settings,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) secret: Option<Secret>,
    /// The join token, as text and parsed.
    pub(crate) invitation: Option<(String, Invitation)>,
}

/// A peer's response and the key that it presented.
#[derive(Debug)]
pub(crate) struct PeerResponse {
    pub(crate) response: Told,
    /// The hash of the peer's key.
    pub(crate) key: u128,
}

impl FormingClient {
    pub(crate) async fn send_question(&self, url: &str, question: Question) -> Result<PeerResponse, String> {
        Ok(self.send_request(url, Asked::new(question)).await?)
    }

    pub(super) async fn send_request(&self, url: &str, mut asked: Asked) -> Result<PeerResponse, MeetError> {
        let failed = |fault: tenure_model::Fault| MeetError::Silent(fault.to_string());
        let joins = matches!(asked.question, Question::Join(_));
        let invitation = self.invitation.as_ref().filter(|_| joins && !self.settings.tls.is_by_authority);
        let visit = MeetClient::dial(url, &self.settings).await?;

        let (key, own) = (visit.key, self.settings.tls.key().hash());
        if let Some((token, invitation)) = invitation {
            // The token is a credential, and whoever listens at a wrong address must not get it.
            if !invitation.members.contains(&key) {
                let why = format!("{url}: the server there was not a member when the token was created");
                return Err(MeetError::Refused(why));
            }
            asked.token = Some(token.clone());
        }
        asked.proof = self.secret.as_ref().and_then(|secret| secret.create_proof(own, key));

        let (told, by) = visit.send(codec::encode(&asked).map_err(failed)?.into(), REQUEST_TIMEOUT).await?;
        let told: Told = codec::decode("peer's answer", &told).map_err(failed)?;
        // A peer that is recognized by its key does not have to prove the secret: a token names the members' keys, and a
        // copy of this data directory has this member's.
        let is_recognized = invitation.is_some() || matches!(asked.question, Question::Session) && key == own;
        if !is_recognized && self.secret.as_ref().is_some_and(|secret| !secret.verify_proof(told.proof, key, own)) {
            let why = format!("{url}: the member there has no --cluster-secret-file, or a different secret");
            return Err(MeetError::Refused(why));
        }
        Ok(PeerResponse { response: told, key: by })
    }

    /// Returns the member at `url`, and the cards of the members that it has met.
    pub(super) async fn fetch_card(&self, url: &str, own: &Card) -> Result<(DiscoveredMember, Vec<Card>), MeetError> {
        let PeerResponse { response: told, key } =
            self.send_request(url, Asked::new(Question::Describe(own.clone()))).await?;
        match told.answer {
            Answer::Card { card, others } => Ok((DiscoveredMember { card, key }, others)),
            _ => Err(MeetError::Refused(format!("{url} sent an unexpected response"))),
        }
    }

    /// Fails if another process runs with a copy of this data directory. Two processes with one identity could vote for
    /// two leaders.
    pub(crate) async fn reject_duplicate_process(
        &self,
        consensus: &Consensus,
        id: MemberId,
        session: u64,
    ) -> Result<(), NodeError> {
        let members = consensus.roster().list();
        // A lone member has no peers that could count its vote twice. A copy of it is a separate store, which this
        // check would keep from starting while the original runs.
        let Some(own) = members.get(&id).filter(|_| members.len() > 1) else { return Ok(()) };
        // A member may be unable to reach its own advertised address, and that must not keep it from starting.
        let asked = tokio::time::timeout(OWN_ADDRESS_TIMEOUT, self.send_question(&own.peer_url, Question::Session));
        let Ok(Ok(heard)) = asked.await else { return Ok(()) };
        let is_itself = matches!(heard.response.answer, Answer::Session(there) if there == session);
        // Only a copy of this data directory has the same key. Any other server at that address is not a duplicate.
        if is_itself || heard.key != self.settings.tls.key().hash() {
            return Ok(());
        }
        Err(setting_error(format!(
            "another process is running with a copy of this data directory, at {}\nhint: for a new member, give this \
             one an empty --data-dir and start it with --join; to move the member, stop the other process first",
            own.peer_url
        )))
    }
}

/// A member that answered, and the hash of the key that it presented.
#[derive(Debug, Clone)]
pub(super) struct DiscoveredMember {
    pub(crate) card: Card,
    pub(crate) key: u128,
}
