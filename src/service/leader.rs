//! What members ask each other: of the leader, what only that can answer, the time of leases and a restore; of all, who
//! watches, where namespaces are served, and whether disks have room.
//!
//! Invariant: a keep-alive is answered by the member that counts the lease's time, after it has made
//! sure that it leads.

use super::disk_room::Room;
use super::{Context, Service};
use crate::machine::LeasePolicy;
use crate::model::namespace::DEFAULT_ID;
use crate::model::{Caller, Failure, Fault, LeaseId, NamespaceId, Revision, Why, codec};
use crate::raft::LeaderHandler;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// Answered by the TTL and the revision it was looked up at.
    KeepAlive { caller: Caller, id: LeaseId },
    /// What is left of these, in order; answered by `Vec<Option<u64>>`.
    Left(Vec<LeaseId>),
    /// Put this staged backup in the place of the state; answered by the new revision.
    Restore([u8; 32]),
    /// Answered by `Together`.
    KeepAlives(Vec<(Caller, LeaseId)>),
    /// Who watches these keys: to any member, answered by `Vec<Watched>`.
    Watched(Vec<Bytes>),
    /// As the service of another namespace than the default one understands it.
    In { namespace: NamespaceId, question: Box<Question> },
    /// As `Restore`, but the backup's leases are kept.
    RestoreWithLeases([u8; 32]),
    /// To every member: what a member whose disk is or was low has found.
    Room { member: u64, room: Room },
    /// To every member: answered by its id and its ports for namespaces.
    NamespacePorts,
}

impl Question {
    pub(super) fn within(self, namespace: NamespaceId) -> Self {
        if namespace == DEFAULT_ID { self } else { Self::In { namespace, question: Box::new(self) } }
    }
}

impl Service {
    /// Answers the questions of other members while this one leads.
    pub(super) fn answer_as_leader(&self) {
        let service = self.downgrade();
        let handler: LeaderHandler = Arc::new(move |question: Bytes, timeout| {
            let service = service.upgrade();
            Box::pin(async move {
                let mut service = service.ok_or(Failure::not_proposed(Why::ShuttingDown))?;
                let mut question = codec::decode("question to the leader", &question)?;
                if let Question::In { namespace, question: inner } = question {
                    if service.numbered(namespace).is_err() {
                        // Whoever asks may have applied its beginning first.
                        service.barrier(&Context::system(timeout)).await?;
                    }
                    (service, question) = (service.numbered(namespace)?, *inner);
                }
                match question {
                    Question::In { .. } => Err(Fault::Invariant("a question within two namespaces".to_owned()).into()),
                    Question::KeepAlive { caller, id } => {
                        let answer = service.keep_alive_here(&Context::new(caller, timeout), id).await?;
                        Ok(codec::encode(&(answer.body, answer.header.revision))?.into())
                    }
                    Question::KeepAlives(asked) => {
                        Ok(codec::encode(&service.keep_alive_together(&asked, timeout).await?)?.into())
                    }
                    Question::Restore(digest) => service.activate_here(LeasePolicy::Drop, digest).await,
                    Question::RestoreWithLeases(digest) => service.activate_here(LeasePolicy::Keep, digest).await,
                    Question::Watched(_) | Question::Room { .. } | Question::NamespacePorts => {
                        Err(Fault::Invariant("that is asked of every member".to_owned()).into())
                    }
                    Question::Left(ids) => {
                        let left: Vec<Option<u64>> = ids.into_iter().map(|id| service.lease_left_ms(id)).collect();
                        Ok(codec::encode(&left)?.into())
                    }
                }
            })
        });
        self.inner.parts.consensus.answer_as_leader(handler);
        let service = self.downgrade();
        self.inner.parts.consensus.answer_others(Arc::new(move |question: Bytes| {
            let mut service = service.upgrade();
            let mut question = codec::decode("question to a member", &question)?;
            if let Question::In { namespace, question: inner } = question {
                service = service.and_then(|service| service.numbered(namespace).ok());
                question = *inner;
            }
            match question {
                Question::Room { member, room } => {
                    service.inspect(|service| service.note_room(member, room));
                    Ok(Bytes::new())
                }
                Question::NamespacePorts => {
                    Ok(codec::encode(&service.map(|service| service.describe_own_ports()))?.into())
                }
                Question::Watched(keys) => {
                    let watched = service.and_then(|service| Some(service.hub().ok()?.watched(&keys)));
                    Ok(codec::encode(&watched.unwrap_or_default())?.into())
                }
                _ => Err(Fault::Invariant("that is for the leader to answer".to_owned())),
            }
        }));
    }

    pub(super) async fn ask<T: DeserializeOwned>(&self, within: Duration, question: Question) -> Result<T, Failure> {
        let question = codec::encode(&question.within(self.namespace_id()))?;
        let answer = self.inner.parts.consensus.ask_leader(question.into(), within).await?;
        Ok(codec::decode("answer of the leader", &answer)?)
    }

    pub(super) async fn activate(
        &self,
        context: &Context,
        policy: LeasePolicy,
        digest: [u8; 32],
    ) -> Result<Revision, Failure> {
        let question = match policy {
            LeasePolicy::Drop => Question::Restore(digest),
            LeasePolicy::Keep => Question::RestoreWithLeases(digest),
        };
        self.ask(context.timeout, question).await
    }

    async fn activate_here(&self, policy: LeasePolicy, digest: [u8; 32]) -> Result<Bytes, Failure> {
        let parts = &self.inner.parts;
        let revision =
            parts.consensus.activate_with(policy, digest, self.namespace_id(), parts.clock.wall_ms()).await?;
        Ok(codec::encode(&revision)?.into())
    }

    /// What the leader knows to be left of these leases; `None` for one that it does not know.
    pub(super) async fn left_elsewhere(
        &self,
        context: &Context,
        ids: Vec<LeaseId>,
    ) -> Result<Vec<Option<u64>>, Failure> {
        self.ask(context.timeout, Question::Left(ids)).await
    }
}
