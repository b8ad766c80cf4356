//! Handles requests from other members while a cluster forms from a backup, and from members that arrive late.
//!
//! Invariants: a voter's slot goes only to the data directory that it was created for, or to a new member if it was
//! never filled. Having the backup admits a member only under a name that is still awaited. This module must not know
//! how the founder is chosen.

use super::{Answer, Card, JOIN_TIMEOUT, JoinHandler, Requester, Told};
use crate::error::{NodeError, setting_error};
use crate::join::secret::Proof;
use crate::recovery::restore_marker::{Phase, RestoreMarker};
use serde::{Deserialize, Serialize};
use tenure_raft::MemberId;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// It has no data, and waits for the members of its `--initial-cluster`.
    Empty,
    /// It was restored, and belongs to no cluster yet.
    Waiting,
    /// It was restored, and is about to found a cluster or is loading its state.
    Starting,
    /// It was restored, and belongs to a cluster.
    Serving,
    /// It was not restored, and takes no part.
    Other,
}

/// A member's restore status, as sent to other members.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) card: Card,
    pub(crate) stage: Stage,
    /// The label of its origin, and a proof of that origin. Both are empty if it was not restored.
    pub(crate) label: String,
    pub(crate) proof: Option<Proof>,
    /// Whether the answering member has the asking member's name in `RestoreMarker::awaited`. Always false in a
    /// question.
    pub(crate) is_awaiting_you: bool,
}

/// This member's restore state.
pub(crate) struct RestoreState {
    marker: Option<RestoreMarker>,
    has_initial_cluster: bool,
    is_founding: bool,
    /// A member of another cluster with the same origin, if one was seen since the last `take_split_cluster_member`.
    split_cluster_member: Option<Card>,
}

impl RestoreState {
    pub(crate) fn new(marker: Option<RestoreMarker>, has_initial_cluster: bool) -> Self {
        Self { marker, has_initial_cluster, is_founding: false, split_cluster_member: None }
    }
}

impl Card {
    /// Returns the id that a restored cluster gives to this member. Copies of one restored directory share their random
    /// id, but each generates its own key.
    pub(crate) fn restored_member_id(&self, key: u128) -> MemberId {
        (self.node_id ^ u64::try_from(key >> 76).unwrap_or_default()) | 1
    }
}

impl JoinHandler {
    pub(crate) fn restore_marker(&self) -> Option<RestoreMarker> {
        self.0.restore.lock().marker.clone()
    }

    /// Saves the marker, and carries out the decision in it.
    pub(crate) async fn save_and_apply_marker(&self, mut marker: RestoreMarker) -> Result<(), NodeError> {
        // Only joining writes a new identity to disk, and the one in memory must match it. Take it now, because
        // `apply_decision` replaces the phase.
        let joined = if let Phase::Joining { identity, .. } = &marker.phase { Some(identity.clone()) } else { None };
        let data = self.0.data.clone();
        let saved = self
            .0
            .tasks
            .run_blocking(move || marker.save(&data).and_then(|()| marker.apply_decision(&data)).map(|()| marker));
        let marker =
            saved.await.ok_or_else(|| setting_error("saving the restore's progress panicked".to_owned()))??;
        if let Some(identity) = joined {
            self.set_identity(identity);
        }
        self.0.restore.lock().marker = Some(marker);
        Ok(())
    }

    pub(crate) fn set_founding(&self, is_founding: bool) {
        self.0.restore.lock().is_founding = is_founding;
    }

    pub(crate) fn take_split_cluster_member(&self) -> Option<Card> {
        self.0.restore.lock().split_cluster_member.take()
    }

    pub(crate) fn restore_report(&self) -> Report {
        let (card, state) = (self.own_card(), self.0.restore.lock());
        let stage = match &state.marker {
            None if state.has_initial_cluster && card.cluster_id == 0 => Stage::Empty,
            None => Stage::Other,
            Some(_) if self.0.consensus.get().is_some() => Stage::Serving,
            Some(marker) if marker.is_undecided() && !state.is_founding => Stage::Waiting,
            Some(_) => Stage::Starting,
        };
        let origin = state.marker.as_ref().map(|marker| &marker.origin);
        let label = origin.map(|origin| origin.label.clone()).unwrap_or_default();
        let proof = origin.and_then(|origin| origin.create_proof(self.0.credentials.key.hash()));
        Report { card, stage, label, proof, is_awaiting_you: false }
    }

    /// Returns whether the member with this key has the same origin, and remembers it if it serves another cluster.
    pub(crate) fn compare_origin(&self, other: &Report, key: u128) -> bool {
        let is_same = self.restore_marker().is_some_and(|marker| marker.origin.verify_proof(other.proof, key));
        let own = self.restore_report();
        if is_same && [own.stage, other.stage] == [Stage::Serving; 2] && own.card.cluster_id != other.card.cluster_id {
            self.0.restore.lock().split_cluster_member = Some(other.card.clone());
        }
        is_same
    }

    pub(super) fn handle_restore_report(&self, other: &Report, visitor: Requester) -> Told {
        self.compare_origin(other, visitor.key);
        let is_awaiting_you = self.restore_marker().is_some_and(|marker| marker.is_awaiting_member(&other.card.name));
        Told::new(Answer::Report(Report { is_awaiting_you, ..self.restore_report() }))
    }

    /// Admits a restored or empty member to this cluster, and answers with its member id.
    ///
    /// A member that the founder has registered with its key needs no membership change, so it can join before there
    /// is a leader. Admitting any other member takes a leader.
    pub(super) async fn handle_restored_join(&self, other: Report, visitor: Requester) -> Result<Told, String> {
        let key = visitor.key;
        let (Some(consensus), Some(marker)) = (self.0.consensus.get(), self.restore_marker()) else {
            return Err(format!("{} is not serving a restored cluster", self.0.card.name));
        };
        let (members, mut member) = (consensus.roster().list(), other.card.to_member(key));
        let (mut node_id, is_awaited) = (other.card.restored_member_id(key), marker.is_awaiting_member(&member.name));
        match members.iter().find(|(_, known)| known.name == member.name && !known.incarnation.is_awaiting_join()) {
            // A late member keeps the id of the slot that it filled. It may be retrying after a lost response.
            // Once the name is no longer awaited, the same key with another id may be a directory that has served
            // and kept only its key. It would get its id back without its votes and entries.
            Some((id, known))
                if known.incarnation.is_same_directory(member.incarnation) && (*id == node_id || is_awaited) =>
            {
                node_id = *id
            }
            // A directory that took over a filled slot would lack the votes and entries that its owner acknowledged.
            Some(_) => return Ok(Told::new(Answer::NameTaken)),
            None => {
                // Having the backup admits a member only under an awaited name. Otherwise any copy of the backup would
                // be a permanent credential for this cluster.
                if !(is_awaited && marker.origin.verify_proof(other.proof, key)) {
                    self.authorize_join(None, visitor, consensus, &members).await?;
                }
                if is_awaited {
                    // An awaited member is meant to vote. If the founder made no slot for it, it joins as a learner,
                    // and without the flag the join would leave it one.
                    member.incarnation = member.incarnation.with_auto_promote();
                }
                let added = consensus.membership().add_joining(node_id, member.clone(), JOIN_TIMEOUT).await;
                node_id = added.map_err(|failure| failure.to_string())?;
                self.audit_join(&member.name, &member.peer_url);
            }
        }

        let met = self.build_introduction(consensus, node_id, key).await?;
        Ok(Told { met, ..Told::new(Answer::Welcome { cluster_id: self.identity().cluster_id, node_id }) })
    }
}
