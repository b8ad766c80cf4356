//! The clients of a run with groups. Each checks its own results.

use super::{FAULTY_GROUP, FAULTY_MEMBERS, MEMBERS, QUIET_GROUP, QUIET_MEMBERS};
use crate::client::{Client, RequestOutcome, put_op, single_op_txn};
use crate::net::{CallOutcome, MemberHandles};
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_model::group::{GroupId, ReplicaId};
use tenure_model::{Caller, Failure, KeyRange, LeaseChoice, LeaseLabel, RangeOp};
use tenure_raft::MemberId;
use tenure_service::groups::{GroupInfo, GroupState};
use tenure_service::{
    Answer, Context, Kinds, LeaseGrant, OnCompacted, ReadOptions, WatchRequest, WatchStart, WatchStep,
};

pub(super) const FAULTY_NAMESPACE: &str = "faulty";
pub(super) const QUIET_NAMESPACE: &str = "quiet";
const TIMEOUT: Duration = Duration::from_secs(3);
/// A request in the quiet group must not wait for an election.
const QUIET_TIMEOUT: Duration = Duration::from_millis(250);

/// The replicas whose files have been lost, or are about to be.
#[derive(Debug, Default)]
pub(super) struct LostReplicas {
    all: Mutex<Vec<ReplicaId>>,
    due: Mutex<Option<(MemberId, ReplicaId)>>,
}

impl LostReplicas {
    pub(super) fn take_due(&self) -> Option<(MemberId, ReplicaId)> {
        self.due.lock().take()
    }

    /// Whether the group is ready, and every lost replica has been replaced.
    fn has_recovered(&self, group: &GroupInfo) -> bool {
        let (lost, newest) = (self.all.lock(), group.replicas.iter().map(|replica| replica.id.0).max());
        // A description without a newer replica may be from before the loss.
        let is_replaced =
            |id: &ReplicaId| Some(*id) < newest && group.replicas.iter().all(|replica| replica.id.0 != *id);
        group.state == GroupState::Ready && lost.iter().all(is_replaced)
    }
}

pub(super) fn to_names(members: &[MemberId]) -> Vec<String> {
    members.iter().map(|id| format!("m{id}")).collect()
}

pub(super) fn system_context() -> Context {
    Context::new(Caller::System, TIMEOUT)
}

impl Client {
    /// Creates both groups with one namespace each, and turns authentication on.
    pub(super) async fn create_groups(self) {
        let set_up = |home: MemberHandles| async move {
            let (service, context) = (home.service, system_context());
            while service.membership().leader_id().is_none() || service.read_barrier(&context).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            for (members, namespace) in [(FAULTY_MEMBERS, FAULTY_NAMESPACE), (QUIET_MEMBERS, QUIET_NAMESPACE)] {
                let group = service.groups().add(&context, &to_names(&members), TIMEOUT * 3).await?.body.id;
                service.namespace_table().add(&context, namespace, Some(group), Default::default()).await?;
            }
            service.accounts().create(&context, "root".to_owned(), None, vec!["root".to_owned()]).await?;
            service.accounts().enable_auth(&context).await
        };
        match self.net.call_member(1, TIMEOUT * 9, move |home| Box::pin(set_up(home))).await {
            CallOutcome::Response(Ok(_)) => {}
            failed => self.ledger.record_violation(format!("setup: {failed:?}")),
        }
    }

    /// Sends a request to any member until its outcome is known. Returns `None` if the run ends first.
    async fn repeat_until_known<T: Send + 'static, F: Future<Output = Result<Answer<T>, Failure>> + Send + 'static>(
        &mut self,
        request: impl Fn(MemberHandles) -> F + Clone + Send + 'static,
    ) -> Option<RequestOutcome<T>> {
        while !self.should_stop() {
            let (to, request) = (self.pick_running_member()?, request.clone());
            match self.send_request(to, move |home| Box::pin(request(home))).await {
                RequestOutcome::Unknown | RequestOutcome::NotApplied => self.sleep_randomly(0, 10).await,
                known => return Some(known),
            }
        }
        None
    }

    /// Makes one user after another root, and takes that away again. Both must be in force in group 1 once answered.
    pub(super) async fn grant_and_revoke_root(mut self) {
        while self.grant_and_revoke_once().await.is_some() {
            self.sleep_randomly(0, 300).await;
        }
    }

    async fn grant_and_revoke_once(&mut self) -> Option<()> {
        let user = self.unique_name("user").replace(' ', "-");
        let name = user.clone();
        self.repeat_until_known(move |home| {
            let name = name.clone();
            async move { home.service.accounts().create(&system_context(), name, None, vec!["root".to_owned()]).await }
        })
        .await?;
        if !self.may_use_faulty_namespace(&user).await? {
            self.ledger.record_violation(format!("rights: {user} was made root, and is refused in group 1"));
        }
        let name = user.clone();
        self.repeat_until_known(move |home| {
            let name = name.clone();
            async move { home.service.accounts().revoke_role(&system_context(), name, "root".to_owned()).await }
        })
        .await?;
        if self.may_use_faulty_namespace(&user).await? {
            self.ledger.record_violation(format!("rights: {user} is no longer root, and is served in group 1"));
        }
        self.ledger.lock_records().revocations += 1;
        Some(())
    }

    /// Tries a read or a write as this user of the cluster.
    async fn may_use_faulty_namespace(&mut self, user: &str) -> Option<bool> {
        let context = Context::new(Caller::User { name: user.to_owned(), auth_revision: i64::MAX }, TIMEOUT);
        let (key, writes) = (Bytes::from("rights"), self.rng.percent_chance(50));
        let outcome = self.repeat_until_known(move |home| {
            let (context, key) = (context.clone(), key.clone());
            async move {
                let service = home.service.login().enter_public(FAULTY_NAMESPACE).await?;
                let header = if writes {
                    service
                        .kv()
                        .run_txn(&context, single_op_txn(put_op(&key, &key, LeaseChoice::Detach)), None)
                        .await?
                        .header
                } else {
                    service
                        .kv()
                        .range(&context, ReadOptions::default(), RangeOp::at_latest_revision(KeyRange::key(key)))
                        .await?
                        .header
                };
                Ok(Answer { header, body: (), replayed: false })
            }
        });
        Some(matches!(outcome.await?, RequestOutcome::Answer(_)))
    }

    pub(super) async fn describe_group(&mut self, group: GroupId) -> Option<GroupInfo> {
        let to = self.pick_running_member()?;
        match self
            .send_request(to, move |home| Box::pin(async move { home.service.groups().describe(group).await }))
            .await
        {
            RequestOutcome::Answer(answer) => Some(answer.body),
            _ => None,
        }
    }

    /// Gives group 1 other members, and destroys replicas. At most one is lost at a time, so that a majority is left.
    pub(super) async fn move_and_lose_replicas(mut self, lost: Arc<LostReplicas>) {
        while !self.should_stop() {
            self.sleep_randomly(200, 1_500).await;
            if self.rng.percent_chance(30) {
                self.move_faulty_group().await;
            } else if let Some(group) =
                self.describe_group(FAULTY_GROUP).await.filter(|group| lost.has_recovered(group))
            {
                let member = FAULTY_MEMBERS[usize::try_from(self.rng.below(3)).unwrap()];
                let replica = group.replicas.iter().find(|replica| replica.member == format!("m{member}"));
                if let Some(replica) = replica.filter(|_| !self.should_stop()) {
                    lost.all.lock().push(replica.id.0);
                    *lost.due.lock() = Some((member, replica.id.0));
                }
            }
        }
    }

    async fn move_faulty_group(&mut self) {
        let mut members = FAULTY_MEMBERS.to_vec();
        members.push(self.rng.between(4, MEMBERS));
        self.rng.shuffle(&mut members);
        let (Some(to), names) = (self.pick_running_member(), to_names(&members[..3])) else { return };
        let moved = self.send_request(to, move |home| {
            Box::pin(async move {
                home.service.groups().set_members(&system_context(), FAULTY_GROUP, &names, Duration::ZERO).await
            })
        });
        if matches!(moved.await, RequestOutcome::Answer(_)) {
            self.ledger.lock_records().group_changes += 1;
        }
    }

    pub(super) async fn wait_until_groups_are_ready(mut self, lost: Arc<LostReplicas>) {
        // The fault phase ended before this replica was lost.
        if lost.take_due().is_some() {
            lost.all.lock().pop();
        }
        loop {
            let faulty = self.describe_group(FAULTY_GROUP).await.filter(|group| lost.has_recovered(group));
            let quiet = self.describe_group(QUIET_GROUP).await.filter(|group| group.state == GroupState::Ready);
            if [faulty, quiet].iter().all(|group| group.as_ref().is_some_and(|group| group.leader.is_some())) {
                return;
            }
            self.sleep_randomly(50, 100).await;
        }
    }

    /// Keeps one lease and one watch in group 2 for the whole run. Every request must succeed at once.
    pub(super) async fn use_quiet_group(mut self) {
        let (to, is_stopping) = (*self.rng.pick(&QUIET_MEMBERS).unwrap(), self.is_stopping.clone());
        let work = |home: MemberHandles| async move {
            let service = home.service.login().enter_public(QUIET_NAMESPACE).await?;
            let (context, key) = (Context::new(Caller::System, QUIET_TIMEOUT), Bytes::from("k"));
            let grant = LeaseGrant { id: Some(1), ttl_ms: 1_000, label: LeaseLabel::default() };
            let revision = service.lease().grant(&context, grant, None).await?.header.revision;
            let mut watch = service.watches().open(&context, watch_request(&key, revision)).await?.body;
            while !is_stopping.load(Ordering::Relaxed) {
                service.lease().keep_alive(&context, 1).await?;
                let put = single_op_txn(put_op(&key, &key, LeaseChoice::Attach(1)));
                let revision = service.kv().run_txn(&context, put, None).await?.header.revision;
                match tokio::time::timeout(QUIET_TIMEOUT, watch.next()).await {
                    Ok(Some(WatchStep::Changes(changes)))
                        if changes.iter().map(|change| change.events.revision).eq([revision]) => {}
                    other => return Err(Failure::Fault(format!("the watch gave {other:?} for revision {revision}"))),
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Ok(())
        };
        match self.net.call_member(to, Duration::from_secs(60), move |home| Box::pin(work(home))).await {
            CallOutcome::Response(Ok(())) => {}
            failed => self.ledger.record_violation(format!("the quiet group was disturbed: {failed:?}")),
        }
    }
}

fn watch_request(key: &Bytes, after: i64) -> WatchRequest {
    WatchRequest {
        targets: vec![KeyRange::key(key.clone())],
        start: WatchStart::After(after),
        initial: false,
        on_compacted: OnCompacted::Fail,
        kinds: Kinds::ALL,
        prev: false,
        keys_only: false,
        progress_every: None,
        min_revision: None,
    }
}
