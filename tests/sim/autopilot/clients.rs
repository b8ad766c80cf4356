//! The operator's requests, and those that a member without data sends at its start. Each is repeated until it succeeds.

use super::Admitted;
use crate::client::Client;
use crate::host::{LIFE_STEP, build_member};
use crate::net::{CallOutcome, MemberHandles};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::group::autopilot::AutopilotPatch;
use tenure_raft::MemberId;
use tenure_service::Context;
use tenure_service::autopilot::{DrainOptions, Readmission};

const TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    /// Sends a request to random members until one returns a value. Returns `None` if the run has failed.
    async fn repeat<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &mut self,
        request: impl FnOnce(MemberHandles) -> F + Clone + Send + 'static,
    ) -> Option<T> {
        while !self.ledger.has_violations() {
            if let Some(to) = self.pick_running_member() {
                let request = request.clone();
                let outcome = self.net.call_member(to, 2 * TIMEOUT, move |home| Box::pin(request(home))).await;
                if let CallOutcome::Response(Some(value)) = outcome {
                    return Some(value);
                }
            }
            self.sleep_randomly(50, 300).await;
        }
        None
    }

    pub(super) async fn configure_autopilot(mut self, patch: AutopilotPatch) {
        self.repeat(move |home| async move {
            home.service.autopilot().configure(&Context::system(TIMEOUT), patch).await.ok()
        })
        .await;
    }

    pub(super) async fn create_namespaces(mut self, names: &'static [&'static str]) {
        for name in names {
            let create = move |home: MemberHandles| async move {
                let created =
                    home.service.namespace_table().add(&Context::system(TIMEOUT), name, None, Default::default()).await;
                let exists = home.consensus.reader().view().namespaces().iter().any(|(known, _)| &**known == *name);
                (created.is_ok() || exists).then_some(())
            };
            self.repeat(create).await;
        }
    }

    pub(super) async fn drain_member(mut self, id: MemberId) {
        let drain = move |home: MemberHandles| async move {
            let drained = home
                .service
                .autopilot()
                .drain(&Context::system(TIMEOUT), &format!("{id:x}"), DrainOptions { removes: true, is_forced: false })
                .await;
            // An earlier attempt may have gone all the way.
            (drained.is_ok() || drained.is_err_and(|failure| format!("{failure:?}").contains("MemberNotFound")))
                .then_some(())
        };
        self.repeat(drain).await;
    }

    /// Joins as a member with an empty disk. One that has had an earlier life takes the place of that.
    pub(super) async fn join_cluster(mut self, id: MemberId, admitted: Admitted) {
        let join = move |home: MemberHandles| async move {
            if id < LIFE_STEP {
                return home.consensus.membership().add_joining(id, build_member(id), TIMEOUT).await.ok();
            }
            match home.service.autopilot().readmit(id, build_member(id)).await {
                Readmission::Accepted(id) => Some(id),
                Readmission::NotYet(_) | Readmission::NotApplicable => None,
            }
        };
        match self.repeat(join).await {
            Some(given) if given != id => {
                self.ledger.record_violation(format!("old id: member {given} has lost its disk, and may vote again"));
            }
            given => admitted.lock().extend(given),
        }
    }

    /// Sets `status` to `Ok` once autopilot has had nothing to do twice in a row. Until then, it holds the last status.
    pub(super) async fn wait_until_settled(mut self, status: Arc<Mutex<Result<(), String>>>) {
        let describe = |home: MemberHandles| async move {
            home.service.autopilot().describe(&Context::system(TIMEOUT)).await.ok().map(|answer| answer.body)
        };
        let mut was_settled = false;
        while let Some(answer) = self.repeat(describe).await {
            if std::mem::replace(&mut was_settled, answer.is_settled()) && was_settled {
                *status.lock() = Ok(());
                return;
            }
            *status.lock() = Err(format!("{:?}", answer));
            self.sleep_randomly(1_500, 1_500).await;
        }
    }
}
