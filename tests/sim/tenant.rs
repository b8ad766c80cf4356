//! A client that works in its own namespaces, with a counter and leased keys. Its operations are not recorded in the
//! ledger, so any that leaked into the default namespace would be detected there.

use super::client::{Client, Settled, one, put};
use bytes::Bytes;
use tenure::model::{KeyRange, LeaseChoice, LeaseLabel, NamespaceLimits, Op, RangeOp, Reply};
use tenure::service::{Answer, LeaseGrant, ReadOptions};

/// A namespace, and the counts of increments that bound its counter.
#[derive(Default)]
struct Stay {
    name: String,
    acked: i64,
    unknown: i64,
}

impl Client {
    pub(crate) async fn dwell(mut self) {
        let mut stay = self.settle().await;
        while !self.is_over() {
            match self.rng.below(100) {
                0..50 => self.add_there(&mut stay).await,
                50..75 => self.check_there(&stay).await,
                75..92 => self.lease_there(&stay).await,
                92..96 => self.manage(&stay.name, true).await,
                _ => {
                    self.manage(&stay.name, false).await;
                    stay = self.settle().await;
                }
            }
            self.think(0, 80).await;
        }
    }

    /// Creates a namespace with a new name. Retries, because that fails until all members support namespaces.
    async fn settle(&mut self) -> Stay {
        loop {
            let name = self.fresh("n").replace(' ', "-");
            if let Some(to) = self.anyone() {
                let (context, new) = (self.context(), name.clone());
                let made = self.ask(to, move |home| {
                    Box::pin(
                        async move { home.service.namespace_table().create(&context, &new, |limits| limits).await },
                    )
                });
                if matches!(made.await, Settled::Answer(..)) || self.is_over() {
                    return Stay { name, ..Stay::default() };
                }
            }
            self.think(20, 200).await;
        }
    }

    /// If `stays`, sets limits on the namespace that are never reached. Otherwise deletes it.
    async fn manage(&mut self, name: &str, stays: bool) {
        let Some(to) = self.anyone() else { return };
        let (context, name, keys) = (self.context(), name.to_owned(), 1000 + self.rng.below(10));
        let changed = self.ask(to, move |home| {
            Box::pin(async move {
                if !stays {
                    return home.service.namespace_table().delete(&context, &name).await;
                }
                let set = |(limits, hosts)| (NamespaceLimits { keys: Some(keys), ..limits }, hosts);
                let Answer { header, replayed, .. } =
                    home.service.namespace_table().update(&context, &name, set).await?;
                Ok(Answer { header, replayed, body: () })
            })
        });
        drop(changed.await);
    }

    async fn txn_there(&mut self, stay: &Stay, op: Op) -> Settled<Reply> {
        let Some(to) = self.anyone() else { return Settled::No };
        let (context, name) = (self.context(), stay.name.clone());
        let asked = self.ask(to, move |home| {
            Box::pin(
                async move { home.service.login().enter_public(&name).await?.kv().txn(&context, one(op), None).await },
            )
        });
        asked.await
    }

    async fn add_there(&mut self, stay: &mut Stay) {
        let (key, lease) = ("counter".into(), LeaseChoice::Keep);
        let add = Op::Add { key, by: 1, initial: 0, min: None, max: None, clamp: false, lease };
        match self.txn_there(stay, add).await {
            Settled::Answer(..) => {
                stay.acked += 1;
                self.ledger.book().elsewhere += 1;
            }
            Settled::Unknown => stay.unknown += 1,
            Settled::Refused | Settled::No => {}
        }
    }

    async fn check_there(&mut self, stay: &Stay) {
        let Some(to) = self.anyone() else { return };
        let (context, name) = (self.context(), stay.name.clone());
        let asked = self.ask(to, move |home| {
            Box::pin(async move {
                let range = RangeOp::newest(KeyRange::key("counter"));
                home.service
                    .login()
                    .enter_public(&name)
                    .await?
                    .kv()
                    .range(&context, ReadOptions::default(), range)
                    .await
            })
        });
        let found = match asked.await {
            Settled::Answer(answer) => answer.body.kvs,
            // The namespace is gone, and so are its acknowledged writes.
            Settled::Refused if stay.acked > 0 => {
                return self.ledger.violate(format!("namespaces: {} is gone, and nobody ended it", stay.name));
            }
            _ => return,
        };
        let value = found.first().map_or("0".into(), |kv| String::from_utf8_lossy(&kv.value).into_owned());
        let sound = value.parse().is_ok_and(|value| (stay.acked..=stay.acked + stay.unknown).contains(&value));
        if !sound {
            let (least, most) = (stay.acked, stay.acked + stay.unknown);
            let what = format!("namespaces: the counter of {} is {value}, not from {least} to {most}", stay.name);
            self.ledger.violate(what);
        }
    }

    /// Grants a lease, attaches a key, and never renews it. Both must expire by themselves.
    async fn lease_there(&mut self, stay: &Stay) {
        let (Some(to), Ok(id)) = (self.anyone(), i64::try_from(self.rng.next() >> 2)) else { return };
        let (context, name, ttl_ms) = (self.context(), stay.name.clone(), self.rng.between(1_000, 3_000));
        let grant = LeaseGrant { id: Some(id), ttl_ms, label: LeaseLabel::default() };
        let granted = self.ask(to, move |home| {
            Box::pin(async move {
                home.service.login().enter_public(&name).await?.lease().grant(&context, grant, None).await
            })
        });
        if matches!(granted.await, Settled::Answer(..)) {
            let (key, value) = (Bytes::from(self.fresh("leased")), Bytes::from_static(b"v"));
            drop(self.txn_there(stay, put(&key, &value, LeaseChoice::Attach(id))).await);
        }
    }
}
