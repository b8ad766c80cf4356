//! The requests ("questions") that members send each other. The order of variants and fields is part of the peer
//! protocol.

use super::core::Core;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tenure_model::group::GroupId;
use tenure_model::log::Restore;
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Caller, Failure, LeaseId, NamespaceId, Revision, codec};

/// What a member reports about disk space or memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Room {
    Enough,
    /// The reporting member is low on it, but the cluster can do without it.
    LowHere,
    TooFewVoters,
}

/// Has no value. A variant with it only keeps the tag of a question that no member asks any more.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Retired {}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// Renews a lease. The answer is the TTL and the revision at which it was read.
    KeepAlive {
        caller: Caller,
        id: LeaseId,
    },
    /// The answer is the remaining time of each lease, as a `Vec<Option<u64>>`.
    Left(Vec<LeaseId>),
    Restore(Retired),
    /// Renews a batch of leases. The answer is a `Renewed`.
    KeepAlives(Vec<(Caller, LeaseId)>),
    /// Asks any member for its watchers of these keys. The answer is a `Vec<Watched>`.
    Watched(Vec<Bytes>),
    /// A question about a namespace other than `default`.
    In {
        namespace: NamespaceId,
        question: Box<Question>,
    },
    RestoreWithLeases(Retired),
    /// A disk space report to all members, from a member whose disk is or was low.
    Room {
        member: u64,
        room: Room,
    },
    /// Asks any member for its id and its ports for namespaces.
    NamespacePorts,
    /// Asks any member for a report about itself.
    Report(ReportRequest),
    /// Asks the leader what is wrong with the backups. The answer is an `Option<String>`.
    BackupAlarm,
    /// Asks any member about its replica of a group, and these namespaces in it. The answer is an
    /// `Option<ReplicaReport>`.
    Replica {
        group: GroupId,
        namespaces: Vec<NamespaceId>,
    },
    TakeOver(Retired),
    /// Asks any member how far its erasure is, after giving it this order. The answer is an `EraseReport`.
    Erase(Option<EraseOrder>),
    /// Like `Room`, from a member that is or was low on memory.
    MemoryRoom {
        member: u64,
        room: Room,
    },
    /// Asks the leader of group 0 for an `AutopilotStatus`.
    AutopilotStatus,
    /// Asks any member to take over the leadership of a group. The answer is empty, and does not wait for that.
    TakeLeadership {
        group: GroupId,
    },
    /// Asks any member for the newest voters in its log of a group. The answer is an `Option<Vec<VoterSet>>`.
    Voters {
        group: GroupId,
    },
    RenewalsDelayed(Retired),
    /// Tells all members how far this one is behind with the renewals in a namespace, or else in all.
    RenewalLags(Vec<(Option<NamespaceId>, Duration)>),
    /// Restores a staged backup into a namespace, or into all. The answer is the new revision.
    Activate {
        namespace: NamespaceId,
        restore: Restore,
    },
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum ReportRequest {
    /// The answer is a `StatusReport`.
    Status,
    /// The answer is a `PageCheckup`. Only members of 0.8.0 ask this, or are asked it.
    PageCheckup,
    /// The answer is a `Vec<Sample>`, oldest first.
    Samples,
    /// The answer is an `Option<Vec<Bytes>>`: the lines, newest first, or `None` if the member has no audit log.
    AuditLines { namespace: Option<NamespaceId>, limit: usize },
    /// The answer is an `Option<BackupPolicy>` with the member's own settings.
    BackupPolicy,
    /// The answer is an `Option<String>`: what is wrong with the backups of the groups that the member leads.
    BackupAlarm,
    /// The answer is a `Vec<GroupProgress>`, for the groups that the member leads.
    GroupProgress,
    /// The answer is an `Option<Headroom>`.
    Headroom,
    /// The answer is an `Option<CopyProgress>`, for the moving namespace that the member is sending.
    CopyProgress,
    /// The answer is autopilot's `MemberReport`.
    Autopilot,
    /// The answer is a `Checkup`.
    Checkup,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EraseOrder {
    /// An index in group 0's log, so a later erasure has a greater id.
    pub(super) id: u64,
    /// The counters of the table of groups. They show whether data may have travelled between members meanwhile.
    pub(super) table_version: u64,
    pub(super) replicas_issued: u64,
}

impl Question {
    pub(super) fn scope_to_namespace(self, namespace: NamespaceId) -> Self {
        if namespace == DEFAULT_ID { self } else { Self::In { namespace, question: Box::new(self) } }
    }

    pub(super) async fn ask_leader<T: DeserializeOwned>(self, core: &Core, timeout: Duration) -> Result<T, Failure> {
        let is_repeatable = matches!(self, Self::KeepAlive { .. } | Self::KeepAlives(_) | Self::Left(_));
        let question = codec::encode(&self.scope_to_namespace(core.namespace.id))?.into();
        let questions = core.parts().consensus.questions();
        let answer = if is_repeatable {
            questions.ask_newest_leader(question, timeout).await?
        } else {
            questions.ask_leader(question, timeout).await?
        };
        Ok(codec::decode("answer of the leader", &answer)?)
    }
}

/// The leader's answer to a batch of renewals.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Renewed {
    /// The TTLs, in the order of the batch. A lease with `None` has to be renewed individually.
    pub(super) ttls_ms: Vec<Option<u64>>,
    pub(super) revision: Revision,
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::log::{KeptPresent, LeasePolicy, RestoreKind};
    use tenure_raft::tests::check_message;

    #[test]
    fn questions_keep_their_bytes() {
        let ann = || Caller::User { name: "ann".into(), auth_revision: 3 };
        let lags = vec![(Some(4), Duration::from_millis(1_500)), (None, Duration::ZERO)];
        let restore = Restore {
            digest: [1; 32],
            leases: LeasePolicy::Keep,
            kind: RestoreKind::Takeover(2),
            id: None,
            present: Some(KeptPresent { keeps_accounts: true, is_same_cluster: false }),
        };
        for (name, question) in [
            ("keep-alive", Question::KeepAlive { caller: ann(), id: 7 }),
            ("left", Question::Left(vec![7])),
            ("keep-alives", Question::KeepAlives(vec![(ann(), 7)])),
            ("watched", Question::Watched(vec!["key".into()])),
            ("in", Question::Left(vec![7]).scope_to_namespace(4)),
            ("room", Question::Room { member: 2, room: Room::LowHere }),
            ("namespace-ports", Question::NamespacePorts),
            ("backup-alarm", Question::BackupAlarm),
            ("replica", Question::Replica { group: 1, namespaces: vec![4] }),
            ("erase", Question::Erase(Some(EraseOrder { id: 7, table_version: 8, replicas_issued: 9 }))),
            ("memory-room", Question::MemoryRoom { member: 2, room: Room::TooFewVoters }),
            ("autopilot-status", Question::AutopilotStatus),
            ("take-leadership", Question::TakeLeadership { group: 1 }),
            ("voters", Question::Voters { group: 1 }),
            ("renewal-lags", Question::RenewalLags(lags)),
            ("activate", Question::Activate { namespace: 4, restore }),
        ] {
            check_message(&format!("question-{name}"), &question);
        }
        let reports = [
            ReportRequest::Status,
            ReportRequest::PageCheckup,
            ReportRequest::Samples,
            ReportRequest::AuditLines { namespace: Some(4), limit: 9 },
            ReportRequest::BackupPolicy,
            ReportRequest::BackupAlarm,
            ReportRequest::GroupProgress,
            ReportRequest::Headroom,
            ReportRequest::CopyProgress,
            ReportRequest::Autopilot,
        ];
        check_message("question-reports", &reports.map(Question::Report));
        check_message("renewed", &Renewed { ttls_ms: vec![Some(500), None], revision: 8 });
    }
}
