//! A client that queries history, and sometimes reverts keys.

use super::client::{Client, Settled, one, put};
use super::ledger::Look;
use bytes::Bytes;
use tenure::model::{DiffOp, KeyRange, KeyValue, LeaseChoice, Op, Revision};
use tenure::service::{Answer, Point, ReadOptions, RevertOp};

const KEYS: u64 = 12;
/// This client's key prefix. It is separate because other checks assume that each value is written only once.
const OWN: &str = "r/";

impl Client {
    pub(crate) async fn look_back(mut self) {
        while !self.is_over() {
            match self.rng.below(10) {
                0..3 => self.scribble().await,
                3..6 => self.compare().await,
                6..8 => self.find().await,
                _ => self.take_back().await,
            }
            self.think(10, 200).await;
        }
    }

    async fn scribble(&mut self) {
        let key = Bytes::from(format!("{OWN}{}", self.rng.below(KEYS)));
        let value = Bytes::from(format!("scribble {}", self.rng.below(3)));
        let op = if self.rng.percent(80) {
            put(&key, &value, LeaseChoice::Detach)
        } else {
            Op::Delete { range: KeyRange::key(key), prev_kv: false }
        };
        if let Some(to) = self.anyone() {
            self.txn(to, one(op), None).await;
        }
    }

    /// Returns a random recent revision.
    fn lately(&mut self) -> Revision {
        let back = i64::try_from(self.rng.below(80)).unwrap_or(0);
        (self.ledger.floor() - back).max(1)
    }

    async fn compare(&mut self) {
        let (from, to) = (self.lately(), self.lately());
        let range = KeyRange::prefix(if self.rng.percent(50) { OWN } else { "" });
        let Some(member) = self.anyone() else { return };
        let (context, who) = (self.context(), self.fresh("compares"));
        let op = DiffOp { range: range.clone(), from, to, resume: None, limit: 10_000, bytes_max: 16 << 20 };
        let asked = self.ask(member, move |home| {
            Box::pin(async move { home.service.past().diff(&context, ReadOptions::default(), op).await })
        });
        let Settled::Answer(answer) = asked.await else { return };
        let value = |kv: Option<KeyValue>| kv.map(|kv| kv.value);
        let seen = answer.body.items.into_iter().map(|item| (item.key, value(item.before), value(item.after)));
        let look = Look::Diff { who, range, from, to, seen: seen.collect() };
        self.ledger.book().looks.push(look);
    }

    async fn find(&mut self) {
        let newest = self.lately();
        let Some(at_ms) = self.ledger.book().told.get(&newest).map(|told| told.events.stamp.at_ms) else { return };
        let at_ms = at_ms.saturating_add(self.rng.below(200));
        let Some(member) = self.anyone() else { return };
        let (context, who, floor) = (self.context(), self.fresh("finds"), self.ledger.floor());
        let asked = self.ask(member, move |home| {
            Box::pin(async move {
                let found =
                    home.service.past().find_revision(&context, ReadOptions::default(), Point::At(at_ms)).await?;
                let body = (found, home.service.past().compacted_revision());
                Ok(Answer { header: home.service.header(), body, replayed: false })
            })
        });
        let Settled::Answer(answer) = asked.await else { return };
        let (found, compacted) = answer.body;
        self.ledger.book().looks.push(Look::Find { who, at_ms, found, floor, compacted });
    }

    async fn take_back(&mut self) {
        let (to, range) = (self.lately(), KeyRange::prefix(OWN));
        let Some(member) = self.anyone() else { return };
        let (context, who) = (self.context(), self.fresh("takes back"));
        let op = RevertOp { range: range.clone(), to, seen: None, leased: false };
        let asked = self.ask(member, move |home| {
            Box::pin(async move {
                let plan = home.service.past().plan_revert(&context, op).await?.body;
                home.service.past().revert(&context, plan, None).await
            })
        });
        let Settled::Answer(answer) = asked.await else { return };
        self.ledger.acked(answer.header.revision);
        self.ledger.book().looks.push(Look::Revert { who, range, to, revision: answer.body.revision });
    }
}
