//! Raises an alarm when two clusters meet.
//!
//! With `--bootstrap-expect`, members form a cluster although a minority of the addresses in their `--join` are silent.
//! A cluster may be running there, behind a firewall. So they go on asking.
//!
//! Invariants: the alarm needs another cluster's id, because a member that is still waiting, or one of this cluster with
//! a newer secret, refuses requests too. Neither cluster stops serving, because only an operator knows which one to keep.

use super::client::FormingClient;
use super::server::{JoinHandler, find_cluster_in_refusal};
use crate::config::Forming;
use futures_util::future::join_all;
use std::time::Duration;
use tenure_raft::Consensus;
use tenure_service::Service;

const ASK_INTERVAL: Duration = Duration::from_secs(3);
/// The alarm ends after this long without evidence of the other cluster.
const ALARM_DURATION: Duration = Duration::from_secs(15);

pub(crate) struct SecondClusterDetector {
    pub(crate) reception: JoinHandler,
    pub(crate) asker: FormingClient,
    pub(crate) consensus: Consensus,
    pub(crate) service: Service,
}

impl SecondClusterDetector {
    /// Runs until stopped.
    pub(crate) async fn run(self, forming: Forming) {
        let urls = if let Forming::Expect { join, .. } = forming { join } else { Vec::new() };
        tokio::join!(join_all(urls.iter().map(|url| self.poll_join_address(url))), self.update_alarm());
    }

    async fn poll_join_address(&self, url: &str) {
        let mut has_warned = false;
        loop {
            tokio::time::sleep(ASK_INTERVAL).await;
            let own = self.reception.own_card();
            if self.consensus.roster().list().values().any(|member| member.peer_url == url) {
                return;
            }
            match self.asker.fetch_card(url, &own).await {
                Ok((found, _)) if found.card.cluster_id == own.cluster_id => return,
                Ok((found, _)) => self.reception.note_if_in_other_cluster(&found.card),
                Err(error) => match find_cluster_in_refusal(&error.to_string()) {
                    Some(cluster_id) if cluster_id == own.cluster_id => return,
                    Some(_) => self.reception.note_second_cluster(format!("at {url}, {error}")),
                    None if std::mem::replace(&mut has_warned, true) => {}
                    None => {
                        tracing::warn!(url, %error, "cannot tell whether another cluster runs at this address in --join")
                    }
                },
            }
        }
    }

    async fn update_alarm(&self) {
        let mut reports = self.reception.watch_second_cluster();
        while reports.changed().await.is_ok() {
            let evidence = reports.borrow_and_update().clone();
            tracing::error!("found a second cluster: {evidence}. Run `tenure doctor`");
            self.service.health().set_second_cluster_alarm(true);
            while tokio::time::timeout(ALARM_DURATION, reports.changed()).await.is_ok() {}
            self.service.health().set_second_cluster_alarm(false);
        }
    }
}
