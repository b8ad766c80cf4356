//! The clients of a run: writers, readers, watchers, lease holders and lock holders.

use super::client::{
    Client, RequestOutcome, compare_mod_revision, idempotency_key, new_write_record, put_op, single_op_txn,
};
use super::invariants::FENCED_PREFIX;
use super::ledger::{Branch, LeaseRecord, Ledger, LockGrant, Stream, WatchMessage, Write, WriteOutcome};
use super::net::CallOutcome;
use bytes::Bytes;
use std::time::Duration;
use tenure_model::log::{Op, OpReply, Reply, Txn};
use tenure_model::{ClaimKind, ClaimName, Fence, KeyRange, LeaseChoice, LeaseLabel, Revision};
use tenure_raft::MemberId;
use tenure_service::claims::{Acquired, ClaimRequest, Session};
use tenure_service::{Change, Context, Kinds, LeaseGrant, OnCompacted, WatchRequest, WatchStart, WatchStep};

const KEYS: u64 = 10;
const COUNTERS: u64 = 2;

fn numbered_key(number: u64) -> Bytes {
    format!("k/{number}").into()
}

impl Client {
    fn random_key(&mut self) -> Bytes {
        numbered_key(self.rng.below(KEYS))
    }

    fn unique_value(&mut self) -> (String, Bytes) {
        let who = self.unique_name("write");
        let is_large = self.writes_large_values && self.rng.percent_chance(40);
        let padding = if is_large { self.rng.between(1_000, 8_000) } else { self.rng.below(80) };
        (who.clone(), format!("{who} {}", "x".repeat(usize::try_from(padding).unwrap_or(0))).into())
    }

    /// Writes and reads until the run ends.
    pub(crate) async fn run_key_workload(mut self) {
        while !self.should_stop() {
            match self.rng.below(100) {
                0..20 => self.put_random_key().await,
                20..32 => self.run_nested_txn().await,
                32..46 => self.compare_and_swap().await,
                46..52 => self.delete_random_key().await,
                52..62 => self.increment_counter().await,
                62..66 => self.put_key_with_ttl().await,
                66..82 => drop(self.read_random_range(true).await),
                82..94 => drop(self.read_random_range(false).await),
                _ => self.read_past_revision().await,
            }
            self.sleep_randomly(0, 60).await;
        }
    }

    /// Reads from one member continuously, so that a read is usually pending there when a fault hits.
    pub(crate) async fn read_continuously(mut self, member: MemberId) {
        while !self.should_stop() {
            self.read_from(member, KeyRange::prefix("k/"), true, 0).await;
            self.sleep_randomly(20, 200).await;
        }
    }

    async fn put_random_key(&mut self) {
        let (key, (who, value)) = (self.random_key(), self.unique_value());
        let repeated = self.rng.percent_chance(30);
        let txn = single_op_txn(put_op(&key, &value, LeaseChoice::Detach));
        let branch = Branch { puts: vec![(key, value)], deletes: Vec::new() };
        self.write(Write { is_retried: repeated, ..new_write_record(who, branch) }, txn).await;
    }

    /// Runs a nested transaction that writes keys in either branch.
    async fn run_nested_txn(&mut self) {
        let (who, value) = self.unique_value();
        let first = self.rng.below(KEYS);
        let keys: Vec<Bytes> = (0..3).map(|at| numbered_key((first + at) % KEYS)).collect();
        let expected: Revision = if self.rng.percent_chance(70) { self.read_mod_revision(&keys[0]).await } else { 0 };
        let put_one = |at: usize, suffix: &str| {
            let value = Bytes::from([&value[..], suffix.as_bytes()].concat());
            (put_op(&keys[at], &value, LeaseChoice::Detach), (keys[at].clone(), value))
        };
        let ((a, wrote_a), (b, wrote_b), (c, wrote_c)) = (put_one(0, "a"), put_one(1, "b"), put_one(2, "c"));
        let inner = Txn { success: vec![b], ..Txn::default() };
        let txn = Txn {
            compares: vec![compare_mod_revision(&keys[0], expected)],
            success: vec![a, Op::Txn(Box::new(inner))],
            failure: vec![c],
            reply_limit: None,
        };
        let write = Write {
            failure: Branch { puts: vec![wrote_c], deletes: Vec::new() },
            expected: vec![(keys[0].clone(), expected)],
            ..new_write_record(who, Branch { puts: vec![wrote_a, wrote_b], deletes: Vec::new() })
        };
        self.write(write, txn).await;
    }

    async fn read_mod_revision(&mut self, key: &Bytes) -> Revision {
        let linearizable = self.rng.percent_chance(50);
        let seen = self.read(KeyRange::key(key.clone()), linearizable, 0).await;
        seen.and_then(|seen| seen.first().map(|kv| kv.mod_revision)).unwrap_or(0)
    }

    /// Reads a key, then does a compare-and-swap on it.
    async fn compare_and_swap(&mut self) {
        let (key, (who, value)) = (self.random_key(), self.unique_value());
        let expected = self.read_mod_revision(&key).await;
        let txn = Txn {
            compares: vec![compare_mod_revision(&key, expected)],
            success: vec![put_op(&key, &value, LeaseChoice::Detach)],
            failure: Vec::new(),
            reply_limit: None,
        };
        let branch = Branch { puts: vec![(key.clone(), value)], deletes: Vec::new() };
        self.write(Write { expected: vec![(key, expected)], ..new_write_record(who, branch) }, txn).await;
    }

    async fn delete_random_key(&mut self) {
        let (key, who) = (self.random_key(), self.unique_name("delete"));
        let txn = single_op_txn(Op::Delete { range: KeyRange::key(key.clone()), prev_kv: true });
        self.write(new_write_record(who, Branch { puts: Vec::new(), deletes: vec![key] }), txn).await;
    }

    /// Increments a counter, with up to 15 attempts under one idempotency key.
    async fn increment_counter(&mut self) {
        let (counter, who) = (Bytes::from(format!("c/{}", self.rng.below(COUNTERS))), self.unique_name("add"));
        let add = Op::Add {
            key: counter.clone(),
            by: 1,
            initial: 0,
            min: None,
            max: None,
            clamp: false,
            lease: LeaseChoice::Keep,
        };
        let mut settled = None;
        let mut unknown = false;
        for _ in 0..15 {
            if let Some(to) = self.pick_running_member() {
                match self.txn(to, single_op_txn(add.clone()), Some(idempotency_key(&who))).await {
                    (WriteOutcome::Acked { .. }, reply) => {
                        settled = reply;
                        break;
                    }
                    (WriteOutcome::Unknown, _) => unknown = true,
                    (WriteOutcome::NotApplied, _) => {}
                }
            }
            self.sleep_randomly(20, 500).await;
        }
        let mut book = self.ledger.lock_records();
        let counter = book.counters.entry(counter).or_default();
        match settled {
            Some(Reply::Txn(reply)) => match reply.results.first() {
                Some(OpReply::Add { value, .. }) => counter.acked.push(*value),
                _ => counter.unknown_outcomes += 1,
            },
            Some(_) => counter.unknown_outcomes += 1,
            None => counter.unknown_outcomes += u64::from(unknown),
        }
    }

    /// Writes a key with its own TTL.
    async fn put_key_with_ttl(&mut self) {
        let (who, value) = self.unique_value();
        let key = Bytes::from(format!("t/{who}"));
        let ttl_ms = self.rng.between(1_000, 2_500);
        let Ok(id) = i64::try_from(self.rng.next() >> 2) else { return };
        let txn = single_op_txn(put_op(&key, &value, LeaseChoice::Implicit { id, ttl_ms }));
        let sent_us = self.net.now_us();
        let branch = Branch { puts: vec![(key.clone(), value)], deletes: Vec::new() };
        let (fate, _) = self.write(new_write_record(who, branch), txn).await;
        let void = !matches!(fate, WriteOutcome::Acked { .. });
        self.ledger.lock_records().leases.push(LeaseRecord {
            id,
            key,
            ttl_us: ttl_ms * 1000,
            sent_us,
            is_exempt: void,
        });
    }

    async fn read_random_range(&mut self, linearizable: bool) -> Option<()> {
        let range = match self.rng.below(3) {
            0 => KeyRange::prefix("k/"),
            _ => KeyRange::key(self.random_key()),
        };
        self.read(range, linearizable, 0).await.map(drop)
    }

    async fn read_past_revision(&mut self) {
        let newest = self.ledger.highest_acked_revision();
        let back = i64::try_from(self.rng.below(60)).unwrap_or(0);
        if newest > back + 1 {
            let linearizable = self.rng.percent_chance(50);
            self.read(KeyRange::prefix("k/"), linearizable, newest - back).await;
        }
    }

    /// Opens one watch after another on random members, usually resuming where the last one ended.
    pub(crate) async fn run_watch_workload(mut self) {
        let mut position: Option<Revision> = None;
        while !self.should_stop() {
            let Some(to) = self.pick_running_member() else {
                self.sleep_randomly(50, 200).await;
                continue;
            };
            let range = match self.rng.below(4) {
                0 => KeyRange::key(self.random_key()),
                1 => KeyRange::prefix("k/"),
                2 => KeyRange::prefix("t/"),
                _ => KeyRange::all(),
            };
            // Usually resume from the last stream. Otherwise start a little before or after the newest revision.
            let after = match self.rng.below(4) {
                0 => self.ledger.highest_acked_revision() - 30 + i64::try_from(self.rng.below(45)).unwrap_or(0),
                _ => position.unwrap_or(1),
            };
            position = self.read_watch_stream(to, range, after.max(1)).await;
            self.sleep_randomly(1, 100).await;
        }
    }

    /// Reads one watch stream for a while. Returns the revision that it reached, or `None` if it was compacted.
    async fn read_watch_stream(&mut self, to: MemberId, range: KeyRange, after: Revision) -> Option<Revision> {
        let who = format!("{} (member {to})", self.unique_name("watch"));
        let request = WatchRequest {
            targets: vec![range.clone()],
            start: WatchStart::After(after),
            initial: false,
            on_compacted: OnCompacted::Fail,
            kinds: Kinds::ALL,
            prev: self.rng.percent_chance(50),
            keys_only: false,
            progress_every: Some(Duration::from_millis(self.rng.between(40, 300))),
            min_revision: None,
        };
        let lasts = Duration::from_millis(self.rng.between(300, 4_000));
        // A slow reader falls out of the ring buffer, and perhaps behind a compaction.
        let pause = Duration::from_millis(if self.rng.percent_chance(50) { self.rng.between(50, 1_200) } else { 0 });
        let (context, ledger) = (self.random_timeout_context(), self.ledger.clone());
        let at = {
            let mut book = self.ledger.lock_records();
            book.streams.push(Stream { who, range, after, messages: Vec::new() });
            book.streams.len() - 1
        };
        let reading = self.net.call_member(to, lasts * 3, move |home| {
            Box::pin(async move {
                let mut stream = home.service.watches().open(&context, request).await.ok()?.body;
                let reading = async {
                    while let Some(step) = stream.next().await {
                        if !record_watch_step(&ledger, at, step) {
                            return false;
                        }
                        tokio::time::sleep(pause).await;
                    }
                    true
                };
                tokio::time::timeout(lasts, reading).await.ok().or(Some(true))
            })
        });
        match reading.await {
            CallOutcome::Response(Some(true)) | CallOutcome::Lost | CallOutcome::NotSent => {
                let book = self.ledger.lock_records();
                let last = book.streams[at].messages.last().map(|said| match said {
                    WatchMessage::Change { events, .. } => events.revision,
                    WatchMessage::Progress(revision) => *revision,
                });
                Some(last.unwrap_or(after).max(after))
            }
            CallOutcome::Response(_) => None,
        }
    }

    /// Grants leases, renews each for a while, and lets it expire.
    pub(crate) async fn run_lease_workload(mut self) {
        while !self.should_stop() {
            self.grant_and_renew_lease().await;
            self.sleep_randomly(10, 300).await;
        }
    }

    async fn grant_and_renew_lease(&mut self) -> Option<()> {
        let (who, value) = self.unique_value();
        let key = Bytes::from(format!("l/{who}"));
        let ttl_ms = self.rng.between(1_000, 3_000);
        let id = i64::try_from(self.rng.next() >> 2).ok()?;
        let (to, context) = (self.pick_running_member()?, self.random_timeout_context());
        let mut sent_us = self.net.now_us();
        let grant = LeaseGrant { id: Some(id), ttl_ms, label: LeaseLabel::default() };
        let granted = self.send_request(to, move |home| {
            Box::pin(async move { home.service.lease().grant(&context, grant, None).await })
        });
        let RequestOutcome::Answer(..) = granted.await else { return None };
        let branch = Branch { puts: vec![(key.clone(), value.clone())], deletes: Vec::new() };
        let (fate, _) = self
            .write(new_write_record(who, branch), single_op_txn(put_op(&key, &value, LeaseChoice::Attach(id))))
            .await;
        let at = {
            let mut book = self.ledger.lock_records();
            let void = !matches!(fate, WriteOutcome::Acked { .. });
            book.leases.push(LeaseRecord { id, key, ttl_us: ttl_ms * 1000, sent_us, is_exempt: void });
            book.leases.len() - 1
        };
        for _ in 0..self.rng.below(16) {
            self.sleep_randomly(ttl_ms / 8, ttl_ms / 3).await;
            let deposed = self.net.find_deposed_leader();
            let Some(to) = deposed.or_else(|| self.pick_running_member()).filter(|_| !self.should_stop()) else {
                break;
            };
            sent_us = self.net.now_us();
            let context = self.random_timeout_context();
            let kept = self.send_request(to, move |home| {
                Box::pin(async move { home.service.lease().keep_alive(&context, id).await })
            });
            match kept.await {
                RequestOutcome::Answer(..) => self.ledger.lock_records().leases[at].sent_us = sent_us,
                RequestOutcome::Rejected => return None,
                RequestOutcome::NotApplied | RequestOutcome::Unknown => continue,
            }
            // A later renewal would hide it if the deposed leader had answered without a quorum.
            if deposed.is_some() {
                break;
            }
        }
        Some(())
    }

    /// Acquires locks, writes with their fencing tokens, and releases them or lets them expire.
    pub(crate) async fn run_lock_workload(mut self) {
        while !self.should_stop() {
            self.acquire_and_use_lock().await;
            self.sleep_randomly(5, 200).await;
        }
    }

    async fn acquire_and_use_lock(&mut self) -> Option<()> {
        let name = format!("lock-{}", self.rng.below(2));
        let of = ClaimName::new(ClaimKind::Lock, name.clone());
        // Prefer a lagging member, where a grant based on stale state would show.
        let slowed = self.net.find_slowed_member().filter(|_| self.rng.percent_chance(70));
        let to = slowed.or_else(|| self.pick_running_member())?;
        let wait = Duration::from_millis(self.rng.between(100, 4_000));
        let session = Session::New { ttl_ms: self.rng.between(1_000, 1_800), label: LeaseLabel::default() };
        let request = ClaimRequest { of: of.clone(), session, value: Bytes::new(), permits: 1, limit: None };
        let context = Context { timeout: Duration::from_secs(3), ..self.random_timeout_context() };
        let asked_us = self.net.now_us();
        let asked = self.send_request(to, move |home| {
            Box::pin(async move { home.service.claim().acquire(&context, request, wait, None).await })
        });
        let RequestOutcome::Answer(answer) = asked.await else { return None };
        let Acquired::Held(claim) = answer.body else { return None };
        self.ledger.lock_records().grants.push(LockGrant {
            name: of.clone(),
            key: claim.key.clone(),
            token: claim.token,
            member: to,
            revision: answer.header.revision,
            requested_us: asked_us,
            granted_us: self.net.now_us(),
        });
        let lease = claim.lease;
        for _ in 0..self.rng.below(4) {
            // Sometimes longer than the lease lasts: then the fence must refuse.
            self.sleep_randomly(10, 500).await;
            self.put_with_fence(&name, Fence { of: of.clone(), token: claim.token }).await;
        }
        if self.rng.percent_chance(70) {
            let (to, context) = (self.pick_running_member()?, self.random_timeout_context());
            let released = self.send_request(to, move |home| {
                Box::pin(async move { home.service.claim().release(&context, &of, lease, None).await })
            });
            released.await;
        }
        Some(())
    }

    async fn put_with_fence(&mut self, name: &str, fence: Fence) -> Option<()> {
        let key = Bytes::from([FENCED_PREFIX, name.as_bytes()].concat());
        let value = Bytes::from(fence.token.to_string());
        let (to, context) = (self.pick_running_member()?, self.random_timeout_context());
        let context = Context { fences: vec![fence], ..context };
        let txn = single_op_txn(put_op(&key, &value, LeaseChoice::Detach));
        let asked = self.send_request(to, move |home| {
            Box::pin(async move { home.service.kv().run_txn(&context, txn, None).await })
        });
        if let RequestOutcome::Answer(answer) = asked.await {
            self.ledger.record_acked_revision(answer.header.revision);
        }
        Some(())
    }
}

/// Records one step of a watch stream. Returns false if the stream has ended.
fn record_watch_step(ledger: &Ledger, at: usize, step: WatchStep) -> bool {
    let more: Vec<WatchMessage> = match step {
        WatchStep::Changes(changes) => {
            let said = |Change { events, previous }| WatchMessage::Change { events, previous };
            changes.into_iter().map(said).collect()
        }
        WatchStep::Progress(revision) => vec![WatchMessage::Progress(revision)],
        WatchStep::Failed(_) => return false,
        other => {
            ledger.record_violation(format!("watch: a plain stream said {other:?}"));
            return false;
        }
    };
    ledger.lock_records().streams[at].messages.extend(more);
    true
}
