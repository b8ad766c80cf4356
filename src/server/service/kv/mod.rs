//! Keys and transactions. A read waits for a barrier unless it may be stale, and then uses one immutable view.

pub(super) mod absences;
pub mod compactor;
pub(super) mod dry_run;
mod exclusions;
pub(super) mod history;
mod masked_txn;
pub mod planner;
pub(super) mod plans;
pub(super) mod ratelimits;
mod reply_memory;

use super::rules::Purpose;
use super::{Answer, Consistency, Context, HashReply, Kv, OnSecret, ReadOptions, WaitOp};
use bytes::Bytes;
use reply_memory::is_over_limit;
use tenure_machine::View;
use tenure_model::claim::is_valid_name;
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::services::is_maintenance_entry;
use tenure_model::log::{Command, Op, Proposal, Reply, ReplyEncoding, ReplyLimit, Txn};
use tenure_model::{
    Caller, Failure, Guard, HIDDEN_PREFIX, HistoryOp, HistoryPage, Idempotency, KeyPattern, KeyRange, ListOp, ListPage,
    PutOp, RangeOp, RangeReply, Rejection, Revision, Why,
};

/// About what a write adds to the store besides its key and value.
const WRITE_OVERHEAD_BYTES: u64 = 64;

impl Kv<'_> {
    /// Runs a transaction. One that writes nothing is answered like a read.
    pub fn run_txn(
        self,
        context: &Context,
        txn: Txn,
        idempotency: Option<Idempotency>,
    ) -> impl Future<Output = Result<Answer<Reply>, Failure>> {
        self.run_txn_for(ReplyEncoding::Text, context, txn, idempotency)
    }

    /// Like `run_txn`. `encoding` decides how much memory the reply needs, and whether it can have masked entries.
    pub async fn run_txn_for(
        self,
        encoding: ReplyEncoding,
        context: &Context,
        mut txn: Txn,
        mut idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        let _growth = match estimate_growth_bytes(&txn) {
            0 => None,
            bytes => match self.service.disk().admit_growth(bytes, context.timeout).await {
                Err(Failure::Rejected(_)) if self.try_admit_maintenance(&txn) => None,
                admitted => Some(admitted?),
            },
        };
        if let Some(keys) = self.service.memory().count_large_delete(&txn) {
            Box::pin(self.service.memory().wait_until_delete_fits(keys, context.timeout)).await?;
        }
        let mut memory = self.reserve_txn_reply(context, &txn, encoding)?;
        self.validate_new_guards(&txn)?;
        let answer = loop {
            txn.reply_limit = memory.as_ref().map(|memory| memory.limit());
            let retry = memory.is_some().then(|| (txn.clone(), idempotency.clone()));
            let attempt = if self.check_masked_right(&context.caller, &txn)? {
                let on_secret = match encoding {
                    ReplyEncoding::Text => OnSecret::Mask,
                    ReplyEncoding::Streamed => OnSecret::Refuse,
                };
                Box::pin(self.run_masked_txn(context, txn, idempotency, on_secret, memory.as_mut())).await
            } else {
                self.run_txn_unmasked(context, txn, idempotency).await
            };
            match (attempt, memory.as_mut().zip(retry)) {
                (Err(failure), Some((memory, (same_txn, same_idempotency)))) if is_over_limit(&failure) => {
                    memory.grow()?;
                    (txn, idempotency) = (same_txn, same_idempotency);
                }
                (attempt, _) => break attempt?,
            }
        };
        if let Reply::Txn(reply) = &answer.body {
            self.service.rules().audit_txn_reply(context, reply);
        }
        Ok(answer)
    }

    async fn run_txn_unmasked(
        self,
        context: &Context,
        txn: Txn,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        // Only apply can handle idempotency keys, fences and dry runs.
        let may_be_read = idempotency.is_none() && context.fences.is_empty() && context.dry_run.is_none();
        let (on_success, on_failure) = (txn.success.len(), txn.failure.len());
        let mut command = Command::Txn(txn);
        if may_be_read && let Some(answer) = self.try_txn_as_read(context, &command).await? {
            return Ok(answer);
        }
        if let Command::Txn(Txn { reply_limit: limit @ Some(_), .. }) = &mut command
            && context.dry_run.is_none()
            && !self.can_log_reply_limit()
        {
            *limit = None;
        }
        let proposed = self.core.propose(context, command, idempotency).await;
        let mut answer = proposed.inspect_err(|failure| self.service.rules().audit_failure(context, failure))?;
        // If the first attempt was masked, apply has no results of its reads.
        if let (true, Reply::Txn(reply)) = (answer.replayed, &answer.body)
            && reply.results.len() < if reply.succeeded { on_success } else { on_failure }
        {
            masked_txn::drop_results(&mut answer.body);
        }
        Ok(answer)
    }

    /// Admits a transaction that takes an instance out of service, although disk space or memory is low. That is
    /// bounded: a deleted instance cannot register again meanwhile, and the others share an overdraft.
    fn try_admit_maintenance(self, txn: &Txn) -> bool {
        let ([Op::Delete { range, .. }, Op::Put(put)], [] | [Op::Range(_)]) = (&txn.success[..], &txn.failure[..])
        else {
            return false;
        };
        if !range.single_key().is_some_and(|instance| is_maintenance_entry(instance, &put.key, &put.value)) {
            return false;
        }
        let view = self.core.view();
        view.count_keys_in(range) == 1
            || view.count_keys_in(&KeyRange::key(put.key.clone())) == 0 && self.service.disk().try_overdraw()
    }

    /// Checks that the newest state would allow `op` by the caller's rights, its fences and the schemas.
    pub async fn check_op(self, context: &Context, op: Op) -> Result<(), Failure> {
        let txn = Command::Txn(Txn { success: vec![op], ..Txn::default() });
        let proposal = Proposal { fences: context.fences.clone(), ..Proposal::new(context.caller.clone(), txn) };
        self.core.read_barrier(context).await?;
        self.core.view().check_write(&proposal)?;
        if self.core.needs_validation(&self.core.view(), &proposal.command) {
            self.core.simulate_and_validate(context, &proposal, Purpose::DryRun).await?;
        }
        Ok(())
    }

    /// Runs one operation as a transaction without conditions.
    pub async fn run_single_op(
        self,
        context: &Context,
        op: Op,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        self.run_txn(context, Txn { success: vec![op], ..Txn::default() }, idempotency).await
    }

    /// Reads a range as etcd does, at the newest or an earlier revision.
    pub async fn range(
        self,
        context: &Context,
        read: ReadOptions,
        range: RangeOp,
    ) -> Result<Answer<RangeReply>, Failure> {
        context.audit_read(&range.range);
        if range.bytes_max == 0 && range.range.single_key().is_none() {
            return Box::pin(self.read_unbounded_range(context, read, &range)).await;
        }
        self.core.read(context, read, |view| self.read_for_caller(view, context, &range)).await
    }

    async fn read_unbounded_range(
        self,
        context: &Context,
        read: ReadOptions,
        range: &RangeOp,
    ) -> Result<Answer<RangeReply>, Failure> {
        let mut memory = self.reserve_range_reply(context, range)?;
        loop {
            let limit = Some(memory.limit());
            match self
                .core
                .read(context, read, |view| self.read_without_audit(view, &context.caller, range, limit))
                .await
            {
                Err(failure) if is_over_limit(&failure) => memory.grow()?,
                answer => {
                    return answer.inspect(|answer| self.service.rules().audit_entries(context, &answer.body.kvs));
                }
            }
        }
    }

    /// Reads entries whose values go to the caller as they are, and audits the secret ones. A value that is hidden
    /// from the caller is refused.
    pub(super) fn read_for_caller(
        self,
        view: &View,
        context: &Context,
        range: &RangeOp,
    ) -> Result<RangeReply, Failure> {
        let reply = self.read_without_audit(view, &context.caller, range, None)?;
        self.service.rules().audit_entries(context, &reply.kvs);
        Ok(reply)
    }

    fn read_without_audit(
        self,
        view: &View,
        caller: &Caller,
        range: &RangeOp,
        limit: Option<ReplyLimit>,
    ) -> Result<RangeReply, Failure> {
        let reply = self.core.mask_view(view, caller).range_within(range, limit)?;
        if !range.keys_only {
            OnSecret::Refuse.check(&reply.kvs)?;
        }
        Ok(reply)
    }

    /// Reads one page of a listing. Like the other paged reads, it masks the secrets that are hidden from the caller.
    pub async fn list(self, context: &Context, read: ReadOptions, list: ListOp) -> Result<Answer<ListPage>, Failure> {
        context.audit_read(&list.range);
        self.core.read(context, read, |view| self.core.mask_view(view, &context.caller).list(&list)).await
    }

    /// Reads one page of the keys that match `pattern`, in key order and without a count. A page examines a limited
    /// number of keys, so it may be empty although more follow.
    pub async fn search(
        self,
        context: &Context,
        read: ReadOptions,
        list: &ListOp,
        pattern: &KeyPattern,
    ) -> Result<Answer<ListPage>, Failure> {
        context.audit_read(&list.range);
        self.core.read(context, read, |view| self.core.mask_view(view, &context.caller).search(list, pattern)).await
    }

    /// Lists a key's versions, newest first, including deletions. `None` if the retained history has none.
    pub async fn list_versions(
        self,
        context: &Context,
        read: ReadOptions,
        request: HistoryOp,
    ) -> Result<Answer<Option<HistoryPage>>, Failure> {
        context.audit_read(&KeyRange::key(request.key.clone()));
        self.core.read(context, read, |view| self.core.mask_view(view, &context.caller).history(&request)).await
    }

    /// Waits while the key's mod revision is `wait.known` (`None`: while it does not exist), at most `wait.wait`.
    /// Returns the key's state then: changed, unchanged or missing.
    pub async fn wait_for_change(
        self,
        context: &Context,
        read: ReadOptions,
        wait: WaitOp,
    ) -> Result<Answer<RangeReply>, Failure> {
        // Register before the first read, so that no change is missed.
        let mut changes = self.core.watch_hub()?.register_key_wait(wait.key.clone())?;
        let range = RangeOp::at_latest_revision(KeyRange::key(wait.key));
        context.audit_read(&range.range);
        let (mut header, mut view) = self.core.read_view(context, read).await?;
        let over = tokio::time::sleep(wait.wait);
        tokio::pin!(over);
        loop {
            let read_key = || self.read_without_audit(&view, &context.caller, &range, None);
            let body = self.core.read_despite_damage(context, read_key).await?;
            let unchanged = body.kvs.first().map(|kv| kv.mod_revision) == wait.known;
            if !unchanged || over.is_elapsed() {
                self.service.rules().audit_entries(context, &body.kvs);
                return Ok(Answer::new(header, body));
            }
            drop(view);
            self.core.ensure_not_diverged()?;
            tokio::select! {
                running = changes.changed() => if !running {
                    return Err(Failure::not_proposed(Why::ShuttingDown));
                },
                () = &mut over => self.core.confirm_after_wait(context, read).await?,
            }
            view = self.core.view();
            header = self.core.header_at(view.revision());
        }
    }

    /// Returns the logical hash of this member's newest applied state.
    pub async fn hash_state(self, context: &Context, revision: Option<Revision>) -> Result<Answer<HashReply>, Failure> {
        let read = ReadOptions { consistency: Consistency::Stale { max_staleness: None }, min_revision: revision };
        // The hash reveals no key and is needed when members are out of step, so it must work without a leader.
        let (header, view) = self.core.read_view(&Context::system(context.timeout), read).await?;
        let current = view.revision();
        if let Some(requested) = revision.filter(|requested| *requested != current) {
            let compacted = view.compacted_revision();
            if requested < compacted {
                return Err(Rejection::Compacted { requested, compacted, current }.into());
            }
            let problem = format!("the hash is available only for the current revision, {current}; omit `revision`");
            return Err(Rejection::invalid("revision", problem).into());
        }
        let body = HashReply {
            hash: format!("{:032x}", view.state_hash()),
            revision: current,
            compacted_revision: view.compacted_revision(),
            applied_index: view.applied().map_or(0, |position| position.index),
        };
        Ok(Answer::new(header, body))
    }

    /// Rejects the put of a guard that would protect nothing, or whose claim nobody could hold.
    fn validate_new_guards(self, txn: &Txn) -> Result<(), Rejection> {
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                Op::Txn(inner) => self.validate_new_guards(inner)?,
                Op::Put(put) if !put.ignore_value && put.key.starts_with(GUARD_PREFIX.as_bytes()) => {
                    self.validate_guard(put)?
                }
                Op::Add { key, .. } | Op::MergePatch { key, .. } if key.starts_with(GUARD_PREFIX.as_bytes()) => {
                    let problem = "this key is a guard: set it with a put".to_owned();
                    return Err(Rejection::invalid("key", problem));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn validate_guard(self, put: &PutOp) -> Result<(), Rejection> {
        let Some(Guard { prefix, claim }) = Guard::from_entry(&put.key, &put.value) else { return Ok(()) };
        let is_name = str::from_utf8(&put.value).is_ok() && is_valid_name(&claim.name);
        let (field, problem) = if prefix.starts_with(HIDDEN_PREFIX) {
            ("key", "keys below _tenure/ cannot be guarded")
        } else if prefix.contains(&b'*') && !self.core.view().has_key_with_prefix(&prefix) {
            ("key", "a guard takes a prefix such as shop/, and no pattern: with *, it would protect nothing")
        } else if !is_name {
            (
                "value",
                "a guard's value must be a name such as `deploy`, `sem:builders` or `election:scheduler`, without a \
                 newline",
            )
        } else {
            return Ok(());
        };
        Err(Rejection::invalid(field, problem))
    }

    /// Whether this member has the key, and the caller may read it.
    pub fn is_visible_locally(self, caller: &Caller, key: &Bytes) -> bool {
        let read = RangeOp::at_latest_revision(KeyRange::key(key.clone()));
        self.core.mask_view(&self.core.view(), caller).range(&read).is_ok_and(|found| !found.kvs.is_empty())
    }

    /// Answers a transaction that writes nothing like a read, so that losing a race for a key adds nothing to the log.
    async fn try_txn_as_read(self, context: &Context, command: &Command) -> Result<Option<Answer<Reply>>, Failure> {
        let Command::Txn(txn) = command else { return Ok(None) };
        if !self.core.view().would_only_read(&context.caller, txn) {
            return Ok(None);
        }
        self.core.validate_command(command)?;
        context.ensure_command_auditable(command)?;
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let run = || view.run_read_only_txn(&context.caller, txn);
        let Some(reply) = self.core.read_despite_damage(context, run).await? else { return Ok(None) };
        let reply = Reply::Txn(reply);
        if let Some(trail) = &context.trail {
            trail.record_proposal(command, Some(&reply), Some(header.revision), false);
        }
        Ok(Some(Answer::new(header, reply)))
    }
}

/// Returns about how much the transaction can add to the store. Unless that is 0, it is refused while disk space or
/// memory is low.
fn estimate_growth_bytes(txn: &Txn) -> u64 {
    let estimate = |op: &Op| match op {
        Op::Put(PutOp { key, value, .. }) | Op::MergePatch { key, patch: value, .. } => {
            WRITE_OVERHEAD_BYTES + (key.len() + value.len()) as u64
        }
        Op::Add { .. } | Op::RateTake { .. } | Op::Session { .. } => WRITE_OVERHEAD_BYTES,
        Op::Txn(inner) => estimate_growth_bytes(inner),
        Op::Delete { .. } | Op::Range(_) => 0,
    };
    txn.success.iter().chain(&txn.failure).map(estimate).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::capacity::Resource;
    use crate::questions::Room;
    use crate::tests::{ServiceCluster, anonymous_context};
    use crate::{DiskSpace, Service};
    use std::time::Duration;
    use tenure_model::log::{OpReply, TxnReply};
    use tenure_model::{Compare, CompareOp, CompareTarget, LeaseChoice};
    use tenure_raft::tests::LONG;
    use tenure_test_support::wait::eventually;

    const STALE: ReadOptions =
        ReadOptions { consistency: Consistency::Stale { max_staleness: None }, min_revision: None };

    fn put_zeros(key: String, length: usize) -> Op {
        let (key, value, lease) = (key.into(), vec![0; length].into(), LeaseChoice::Detach);
        Op::Put(PutOp { key, value, content_type: None, lease, prev_kv: false, ignore_value: false })
    }

    async fn enable_auth_with_root(service: &Service) {
        let system = Context::system(LONG);
        service.accounts().add(&system, "root".to_owned(), None).await.unwrap();
        service.rbac().add(&system, "root".to_owned()).await.unwrap();
        service.accounts().grant_role(&system, "root".to_owned(), "root".to_owned()).await.unwrap();
        service.accounts().enable_auth(&system).await.unwrap();
    }

    #[tokio::test]
    async fn partitioned_member_judges_stale_reads_by_the_rights_in_its_state() {
        let members = ServiceCluster::start().await;
        let (first, third) = (&members.services[&1], &members.services[&3]);
        let cut_off = |cut: bool| {
            let mut away = members.cluster.net.partitioned.lock();
            if cut { away.extend([3]) } else { away.clear() }
        };
        let short = anonymous_context(Duration::from_millis(50));
        cut_off(true);
        assert!(third.core.read_view(&short, STALE).await.is_ok(), "without authentication, anything goes");
        cut_off(false);
        enable_auth_with_root(first).await;
        eventually("authentication is on there", LONG, async || third.auth().is_enabled()).await;
        assert!(third.core.read_view(&anonymous_context(LONG), STALE).await.is_ok());
        cut_off(true);
        let consensus = &members.cluster.nodes[&3].consensus;
        eventually("it has lost its leader", LONG, async || consensus.state().leader.is_none()).await;
        let (_, view) = third.core.read_view(&short, STALE).await.unwrap();
        let (range, root) =
            (RangeOp::at_latest_revision(KeyRange::all()), view.caller("root".into(), view.auth_status().1));
        assert!(view.range(&root, &range).is_ok() && view.range(&short.caller, &range).is_err());
        let bounded = ReadOptions { consistency: Consistency::Stale { max_staleness: Some(Duration::ZERO) }, ..STALE };
        let refused = third.core.read_view(&short, bounded).await.map(drop).unwrap_err();
        assert!(matches!(refused, Failure::Unavailable { why: Why::TooStale, .. }), "{refused}");
        assert!(third.kv().hash_state(&short, None).await.is_ok(), "what tells of no key takes none");
        cut_off(false);
        assert!(third.core.read_view(&anonymous_context(LONG), STALE).await.is_ok());
        members.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn txn_that_writes_nothing_is_not_appended_to_the_log() {
        let members = ServiceCluster::start().await;
        members.put_key(1, "k", LeaseChoice::Detach).await;
        eventually("all have it", LONG, async || (1..=3).all(|id| members.has_key(id, "k"))).await;
        let log = || members.cluster.nodes[&1].consensus.state().last_log;
        let key = KeyRange::key("k");
        let is_new = Compare { range: key.clone(), op: CompareOp::Equal, target: CompareTarget::Version(0) };
        let (late, look) =
            (Op::Delete { range: key.clone(), prev_kv: false }, Op::Range(RangeOp::at_latest_revision(key)));
        let txn = Txn { compares: vec![is_new], success: vec![late], failure: vec![look], reply_limit: None };
        let before = log();
        for id in 1..=3 {
            let answer = members.services[&id].kv().run_txn(&anonymous_context(LONG), txn.clone(), None).await.unwrap();
            let Reply::Txn(TxnReply { succeeded: false, results, .. }) = answer.body else { panic!("{answer:?}") };
            assert!(matches!(&results[..], [OpReply::Range(found)] if found.kvs.len() == 1), "{results:?}");
        }
        assert_eq!(log(), before);
        let remembered = Idempotency { key: "a".into(), fingerprint: [0; 16] };
        assert!(members.services[&1].kv().run_txn(&anonymous_context(LONG), txn, Some(remembered)).await.is_ok());
        assert!(log() > before, "what is remembered is in the log");
        members.stop().await;
    }

    #[test]
    fn deletes_and_reads_do_not_grow_the_store_but_a_nested_put_does() {
        let delete = Op::Delete { range: KeyRange::all(), prev_kv: false };
        let read = Op::Range(RangeOp::at_latest_revision(KeyRange::all()));
        let mut txn = Txn { success: vec![delete, read], ..Txn::default() };
        assert_eq!(estimate_growth_bytes(&txn), 0);
        let put = Op::Add {
            key: "a".into(),
            by: 1,
            initial: 0,
            min: None,
            max: None,
            clamp: false,
            lease: LeaseChoice::Detach,
        };
        txn.failure.push(Op::Txn(Box::new(Txn { failure: vec![put], ..Txn::default() })));
        assert!(estimate_growth_bytes(&txn) > 0);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn full_disk_admits_only_a_bounded_amount_of_maintenance() {
        let members = ServiceCluster::start().await;
        let (service, context) = (&members.services[&1], anonymous_context(LONG));
        let take_out = async |name: &str| {
            let delete = Op::Delete { range: KeyRange::key(format!("services/{name}")), prev_kv: false };
            let success = vec![delete, put_zeros(format!("_tenure/maintenance/{name}"), 0)];
            service.kv().run_txn(&context, Txn { success, ..Txn::default() }, None).await.map(drop)
        };
        let is_refused = |outcome| matches!(outcome, Err(Failure::Rejected(Rejection::DiskFull)));
        service.kv().run_single_op(&context, put_zeros("services/web/1".into(), 0), None).await.unwrap();
        service.disk().record_member_report(Resource::Disk, 2, Room::TooFewVoters);

        take_out("web/2").await.unwrap();
        service.core.read_barrier(&context).await.unwrap();
        assert!(is_refused(take_out("web/2").await), "it is in maintenance already");
        assert!((0..10_000).any(|_| !service.disk().try_overdraw()));
        assert!(is_refused(take_out("web/3").await), "the overdraft is used up");
        take_out("web/1").await.unwrap();
        members.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn nearly_full_disk_takes_a_backup_that_fits_beside_the_margin() {
        let members = ServiceCluster::start().await;
        let (service, context) = (&members.services[&1], anonymous_context(LONG));
        service.kv().run_single_op(&context, put_zeros("key".into(), 50_000), None).await.unwrap();
        service.core.read_barrier(&context).await.unwrap();
        for (free, fits) in [(200_000, true), (140_000, false)] {
            service.disk().note_usage(true, DiskSpace { free, total: 1 << 30 }, 100_000, 0);
            assert_eq!(service.disk().ensure_local_space().is_ok(), fits, "{free} bytes are free");
        }
        members.stop().await;
    }
}
