//! Answers requests ("questions") from other members by passing each to its topic. Only the leader answers those about
//! lease times, backups, restores and autopilot. Every member answers those about watchers, namespace ports, disk space and itself.
//!
//! Invariant: a keep-alive is answered by the member that tracks the lease's deadline, after it has confirmed its
//! leadership.

use super::cluster::capacity::Resource;
use super::questions::Question;
use super::{Context, Service};
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::{Failure, Fault, Why, codec};
use tenure_raft::LeaderHandler;

/// The handlers hold the service weakly, because the service owns the consensus that keeps them.
pub(super) fn register_handlers(service: &Service) {
    let (consensus, state) = (&service.core.parts().consensus, Arc::downgrade(&service.state));
    let handler: LeaderHandler = Arc::new(move |question: Bytes, timeout| {
        let service = state.upgrade().map(Service::from_state);
        Box::pin(async move {
            let mut service = service.ok_or(Failure::not_proposed(Why::ShuttingDown))?;
            let mut question = codec::decode("question to the leader", &question)?;
            if let Question::In { namespace, question: inner } = question {
                if service.namespace_table().find_in_own_group(namespace).is_err() {
                    // The asking member may have applied the namespace's creation before this one.
                    service.core.read_barrier(&Context::system(timeout)).await?;
                }
                (service, question) = (service.namespace_table().find_in_own_group(namespace)?, *inner);
                service.core.wait_until_open(timeout).await?;
            }
            match question {
                Question::In { .. } => Err(Fault::Invariant("a question within two namespaces".to_owned()).into()),
                Question::KeepAlive { caller, id } => {
                    let answer = service.lease().keep_alive_as_leader(&Context::new(caller, timeout), id).await?;
                    Ok(codec::encode(&(answer.body, answer.header.revision))?.into())
                }
                Question::KeepAlives(asked) => {
                    Ok(codec::encode(&service.lease().keep_alive_batch(&asked, timeout).await?)?.into())
                }
                Question::Activate { namespace, restore } => {
                    service.backup().activate_as_leader(namespace, restore).await
                }
                Question::Restore(never)
                | Question::RestoreWithLeases(never)
                | Question::TakeOver(never)
                | Question::RenewalsDelayed(never) => match never {},
                Question::Watched(_)
                | Question::Room { .. }
                | Question::MemoryRoom { .. }
                | Question::NamespacePorts
                | Question::Report(_)
                | Question::Erase(_)
                | Question::TakeLeadership { .. }
                | Question::Voters { .. }
                | Question::RenewalLags(_)
                | Question::Replica { .. } => Err(Fault::Invariant("that is asked of every member".to_owned()).into()),
                Question::AutopilotStatus => {
                    Ok(codec::encode(&service.autopilot().describe_as_leader().await?)?.into())
                }
                Question::BackupAlarm => Ok(codec::encode(&service.health().describe_backup_alarm())?.into()),
                Question::Left(ids) => {
                    let left: Vec<Option<u64>> = ids.into_iter().map(|id| service.lease().remaining_ms(id)).collect();
                    // A member that has just stepped down finds `None`, which the asker would treat as an expired lease.
                    if !service.core.is_leader() {
                        return Err(Failure::not_proposed(Why::NoLeader));
                    }
                    Ok(codec::encode(&left)?.into())
                }
            }
        })
    });
    consensus.questions().set_leader_handler(handler);
    let state = Arc::downgrade(&service.state);
    consensus.questions().set_member_handler(Arc::new(move |question: Bytes| {
        let mut service = state.upgrade().map(Service::from_state);
        let mut question = codec::decode("question to a member", &question)?;
        if let Question::In { namespace, question: inner } = question {
            service = service.and_then(|service| service.namespace_table().find_by_id(namespace).ok());
            question = *inner;
        }
        match question {
            Question::Room { member, room } => {
                service.inspect(|service| service.disk().record_member_report(Resource::Disk, member, room));
                Ok(Bytes::new())
            }
            Question::MemoryRoom { member, room } => {
                service.inspect(|service| service.disk().record_member_report(Resource::Memory, member, room));
                Ok(Bytes::new())
            }
            Question::RenewalLags(lags) => {
                service.inspect(|service| service.delays().apply_report(&lags));
                Ok(Bytes::new())
            }
            Question::TakeLeadership { group } => {
                service.inspect(|service| service.autopilot().request_leadership(group));
                Ok(Bytes::new())
            }
            Question::Voters { group } => {
                Ok(codec::encode(&service.and_then(|service| service.groups().list_voter_sets(group)))?.into())
            }
            Question::NamespacePorts => {
                Ok(codec::encode(&service.map(|service| service.ports().describe_own_listeners()))?.into())
            }
            Question::Report(request) => {
                let service = service.ok_or_else(|| Fault::Invariant("this member has stopped".to_owned()))?;
                service.reports().build_own_report(request)
            }
            Question::Erase(order) => {
                let service = service.ok_or_else(|| Fault::Invariant("this member has stopped".to_owned()))?;
                Ok(codec::encode(&service.erasure().answer_as_member(order)?)?.into())
            }
            Question::Replica { group, namespaces } => {
                Ok(codec::encode(&service.and_then(|service| service.groups().build_report(group, &namespaces)))?
                    .into())
            }
            Question::Watched(keys) => {
                let watched =
                    service.and_then(|service| Some(service.core.watch_hub().ok()?.find_watched_ranges(&keys)));
                Ok(codec::encode(&watched.unwrap_or_default())?.into())
            }
            _ => Err(Fault::Invariant("that is for the leader to answer".to_owned())),
        }
    }));
}
