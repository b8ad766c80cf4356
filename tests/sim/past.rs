//! A client that queries history, and sometimes reverts keys.

use super::client::{Client, RequestOutcome, put_op, single_op_txn};
use super::ledger::HistoryQuery;
use bytes::Bytes;
use tenure_model::log::Op;
use tenure_model::{DiffOp, KeyRange, KeyValue, LeaseChoice, Revision};
use tenure_service::planner::Planner;
use tenure_service::{Answer, Point, ReadOptions, RevertOp};

const KEYS: u64 = 12;
/// This client's key prefix. It is separate because other checks assume that each value is written only once.
const OWN: &str = "r/";

impl Client {
    pub(crate) async fn run_history_queries(mut self) {
        while !self.should_stop() {
            match self.rng.below(10) {
                0..3 => self.put_or_delete_key().await,
                3..6 => self.diff_revisions().await,
                6..8 => self.find_revision_by_time().await,
                _ => self.revert_keys().await,
            }
            self.sleep_randomly(10, 200).await;
        }
    }

    async fn put_or_delete_key(&mut self) {
        let key = Bytes::from(format!("{OWN}{}", self.rng.below(KEYS)));
        let value = Bytes::from(format!("scribble {}", self.rng.below(3)));
        let op = if self.rng.percent_chance(80) {
            put_op(&key, &value, LeaseChoice::Detach)
        } else {
            Op::Delete { range: KeyRange::key(key), prev_kv: false }
        };
        if let Some(to) = self.pick_running_member() {
            self.txn(to, single_op_txn(op), None).await;
        }
    }

    /// Returns a random recent revision.
    fn pick_recent_revision(&mut self) -> Revision {
        let back = i64::try_from(self.rng.below(80)).unwrap_or(0);
        (self.ledger.highest_acked_revision() - back).max(1)
    }

    async fn diff_revisions(&mut self) {
        let (from, to) = (self.pick_recent_revision(), self.pick_recent_revision());
        let range = KeyRange::prefix(if self.rng.percent_chance(50) { OWN } else { "" });
        let Some(member) = self.pick_running_member() else { return };
        let (context, who) = (self.random_timeout_context(), self.unique_name("compares"));
        let op = DiffOp { range: range.clone(), from, to, resume: None, limit: 10_000, bytes_max: 16 << 20 };
        let asked = self.send_request(member, move |home| {
            Box::pin(async move { home.service.past().diff(&context, ReadOptions::default(), op).await })
        });
        let RequestOutcome::Answer(answer) = asked.await else { return };
        let value = |kv: Option<KeyValue>| kv.map(|kv| kv.value);
        let seen = answer.body.items.into_iter().map(|item| (item.key, value(item.before), value(item.after)));
        let look = HistoryQuery::Diff { who, range, from, to, seen: seen.collect() };
        self.ledger.lock_records().history_queries.push(look);
    }

    async fn find_revision_by_time(&mut self) {
        let newest = self.pick_recent_revision();
        let Some(at_ms) = self.ledger.lock_records().revisions.get(&newest).map(|told| told.events.stamp.at_ms) else {
            return;
        };
        let at_ms = at_ms.saturating_add(self.rng.below(300).saturating_sub(100));
        let Some(member) = self.pick_running_member() else { return };
        let (context, who, floor) =
            (self.random_timeout_context(), self.unique_name("finds"), self.ledger.highest_acked_revision());
        let asked = self.send_request(member, move |home| {
            Box::pin(async move {
                let found =
                    home.service.past().find_revision(&context, ReadOptions::default(), Point::At(at_ms)).await?;
                let body = (found, home.service.past().compacted_revision());
                Ok(Answer { header: home.service.header(), body, replayed: false })
            })
        });
        let RequestOutcome::Answer(answer) = asked.await else { return };
        let (found, compacted) = answer.body;
        self.ledger.lock_records().history_queries.push(HistoryQuery::Find { who, at_ms, found, floor, compacted });
    }

    async fn revert_keys(&mut self) {
        let (to, range) = (self.pick_recent_revision(), KeyRange::prefix(OWN));
        let Some(member) = self.pick_running_member() else { return };
        let (context, who) = (self.random_timeout_context(), self.unique_name("takes back"));
        let op = RevertOp { range: range.clone(), to, seen: None, planner: Planner::default() };
        let asked = self.send_request(member, move |home| {
            Box::pin(async move {
                let plan = home.service.past().plan_revert(&context, op).await?.body;
                home.service.past().carry_out(&context, &plan, None).await
            })
        });
        let RequestOutcome::Answer(answer) = asked.await else { return };
        self.ledger.record_acked_revision(answer.header.revision);
        self.ledger.lock_records().history_queries.push(HistoryQuery::Revert {
            who,
            range,
            to,
            revision: answer.body.revision,
        });
    }
}
