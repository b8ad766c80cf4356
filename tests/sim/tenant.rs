//! A client that works in its own namespaces, with a counter and leased keys. Its operations are not recorded in the
//! ledger, so any that leaked into the default namespace would be detected there.

use super::client::{Client, RequestOutcome, put_op, single_op_txn};
use bytes::Bytes;
use tenure_model::log::{Op, Reply};
use tenure_model::{KeyRange, LeaseChoice, LeaseLabel, RangeOp};
use tenure_service::{Answer, LeaseGrant, NamespacePatch, ReadOptions};

/// A namespace, and the counts of increments that bound its counter.
#[derive(Default)]
pub(crate) struct TenantNamespace {
    name: String,
    acked: i64,
    unknown: i64,
}

impl Client {
    pub(crate) async fn run_namespace_workload(mut self) {
        let mut stay = self.create_namespace().await;
        while !self.should_stop() {
            match self.rng.below(100) {
                0..50 => self.increment_namespace_counter(&mut stay).await,
                50..75 => self.check_namespace_counter(&stay).await,
                75..92 => self.put_leased_namespace_key(&stay).await,
                92..96 => self.limit_or_delete_namespace(&stay.name, true).await,
                _ => {
                    self.limit_or_delete_namespace(&stay.name, false).await;
                    stay = self.create_namespace().await;
                }
            }
            self.sleep_randomly(0, 80).await;
        }
    }

    /// Increments and checks the counter of a namespace that lasts for the whole run.
    pub(crate) async fn run_counter_workload(mut self, name: &str) {
        let mut stay = TenantNamespace { name: name.to_owned(), ..TenantNamespace::default() };
        while !self.should_stop() {
            self.increment_namespace_counter(&mut stay).await;
            self.check_namespace_counter(&stay).await;
            self.sleep_randomly(0, 20).await;
        }
    }

    /// Creates a namespace with a new name. Retries until that succeeds.
    pub(crate) async fn create_namespace(&mut self) -> TenantNamespace {
        loop {
            let name = self.unique_name("n").replace(' ', "-");
            if let Some(to) = self.pick_running_member() {
                let (context, new) = (self.random_timeout_context(), name.clone());
                let made = self.send_request(to, move |home| {
                    Box::pin(async move {
                        home.service.namespace_table().add(&context, &new, None, NamespacePatch::default()).await
                    })
                });
                if matches!(made.await, RequestOutcome::Answer(..)) || self.should_stop() {
                    return TenantNamespace { name, ..TenantNamespace::default() };
                }
            }
            self.sleep_randomly(20, 200).await;
        }
    }

    /// If `stays`, sets limits on the namespace that are never reached. Otherwise deletes it.
    async fn limit_or_delete_namespace(&mut self, name: &str, stays: bool) {
        let Some(to) = self.pick_running_member() else { return };
        let (context, name, keys) = (self.random_timeout_context(), name.to_owned(), 1000 + self.rng.below(10));
        let changed = self.send_request(to, move |home| {
            Box::pin(async move {
                if !stays {
                    return home.service.namespace_table().delete(&context, &name).await;
                }
                let set = NamespacePatch { keys: Some(Some(keys)), ..NamespacePatch::default() };
                let Answer { header, replayed, .. } =
                    home.service.namespace_table().change_settings(&context, &name, set).await?;
                Ok(Answer { header, replayed, body: () })
            })
        });
        drop(changed.await);
    }

    async fn txn_in_namespace(&mut self, stay: &TenantNamespace, op: Op) -> RequestOutcome<Reply> {
        let Some(to) = self.pick_running_member() else { return RequestOutcome::NotApplied };
        let (context, name) = (self.random_timeout_context(), stay.name.clone());
        let asked = self.send_request(to, move |home| {
            Box::pin(async move {
                home.service.login().enter_public(&name).await?.kv().run_txn(&context, single_op_txn(op), None).await
            })
        });
        asked.await
    }

    async fn increment_namespace_counter(&mut self, stay: &mut TenantNamespace) {
        let (key, lease) = ("counter".into(), LeaseChoice::Keep);
        let add = Op::Add { key, by: 1, initial: 0, min: None, max: None, clamp: false, lease };
        match self.txn_in_namespace(stay, add).await {
            RequestOutcome::Answer(..) => {
                stay.acked += 1;
                self.ledger.lock_records().namespace_writes += 1;
            }
            RequestOutcome::Unknown => stay.unknown += 1,
            RequestOutcome::Rejected | RequestOutcome::NotApplied => {}
        }
    }

    async fn check_namespace_counter(&mut self, stay: &TenantNamespace) {
        let Some(to) = self.pick_running_member() else { return };
        let (context, name) = (self.random_timeout_context(), stay.name.clone());
        let asked = self.send_request(to, move |home| {
            Box::pin(async move {
                let range = RangeOp::at_latest_revision(KeyRange::key("counter"));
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
            RequestOutcome::Answer(answer) => answer.body.kvs,
            // The namespace is gone, and so are its acknowledged writes.
            RequestOutcome::Rejected if stay.acked > 0 => {
                return self.ledger.record_violation(format!("namespaces: {} is gone, and nobody ended it", stay.name));
            }
            _ => return,
        };
        let value = found.first().map_or("0".into(), |kv| String::from_utf8_lossy(&kv.value).into_owned());
        let sound = value.parse().is_ok_and(|value| (stay.acked..=stay.acked + stay.unknown).contains(&value));
        if !sound {
            let (least, most) = (stay.acked, stay.acked + stay.unknown);
            let what = format!("namespaces: the counter of {} is {value}, not from {least} to {most}", stay.name);
            self.ledger.record_violation(what);
        }
    }

    /// Grants a lease, attaches a key, and never renews it. Both must expire by themselves.
    async fn put_leased_namespace_key(&mut self, stay: &TenantNamespace) {
        let (Some(to), Ok(id)) = (self.pick_running_member(), i64::try_from(self.rng.next() >> 2)) else { return };
        let (context, name, ttl_ms) =
            (self.random_timeout_context(), stay.name.clone(), self.rng.between(1_000, 3_000));
        let grant = LeaseGrant { id: Some(id), ttl_ms, label: LeaseLabel::default() };
        let granted = self.send_request(to, move |home| {
            Box::pin(async move {
                home.service.login().enter_public(&name).await?.lease().grant(&context, grant, None).await
            })
        });
        if matches!(granted.await, RequestOutcome::Answer(..)) {
            let (key, value) = (Bytes::from(self.unique_name("leased")), Bytes::from_static(b"v"));
            drop(self.txn_in_namespace(stay, put_op(&key, &value, LeaseChoice::Attach(id))).await);
        }
    }
}
