//! Keeps members that lost their disks from coming back as an empty store of their own.
//!
//! Such a member has a new TLS key, which its old cluster refuses, so no Raft message reaches it. The cluster therefore
//! "visits" each unreachable member: it calls the peer port and says which member it expects there.
//!
//! Invariants: only a store that was founded at this start and has no users stops serving, and only while it is alone or
//! very new; it stays stopped over restarts; no start waits for a visit that has not come.

use super::client::FormingClient;
use super::progress::WaitLogger;
use super::server::{Expectation, JoinHandler, Question};
use crate::config::Forming;
use crate::error::{NodeError, setting_error};
use futures_util::future::join_all;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::sync_dir;
use tenure_env::{Clock, TaskSet};
use tenure_raft::{Consensus, Member};
use tenure_service::Service;
use tokio_util::sync::CancellationToken;

/// A marker file in the data directory of a store that has stopped serving. It holds the reason.
const FILE: &str = "WRONG-CLUSTER";
const NOTIFY_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The alarm of a store that goes on serving ends after this long without a visit.
const ALARM_DURATION: Duration = Duration::from_secs(15);
/// For this long after several members have formed a cluster, a visit stops them. A living cluster visits much sooner.
const NEW_CLUSTER_TIME: Duration = Duration::from_secs(30);

/// Tells whatever listens at each unreachable member's address which member we expect there. Runs until stopped.
pub(crate) async fn notify_unreachable_members(consensus: Consensus, asker: FormingClient, cluster_id: u64) {
    loop {
        tokio::time::sleep(NOTIFY_INTERVAL).await;
        let visit = async |Member { name, peer_url, .. }| {
            // Usually nobody listens there.
            asker.send_question(&peer_url, Question::Expect(Expectation { cluster_id, name })).await.ok();
        };
        // Skip members that have never joined: the address may be a typo that points to somebody else's store.
        let silent = list_unreachable_members(&consensus).await.into_iter();
        join_all(silent.filter(|member| !member.incarnation.is_awaiting_join()).map(visit)).await;
    }
}

/// Returns the unreachable members that this member should visit. The leader does the visits, or every member if there
/// is none.
async fn list_unreachable_members(consensus: &Consensus) -> Vec<Member> {
    if let Some(states) = consensus.roster().local_states() {
        return states.into_iter().filter(|state| !state.in_reach).map(|state| state.member).collect();
    }
    if consensus.state().leader.is_some() {
        return Vec::new();
    }
    let answers = consensus.roster().describe_all(REQUEST_TIMEOUT).await;
    consensus.roster().other_members().filter(|peer| !answers.contains_key(&peer.id)).map(|peer| peer.member).collect()
}

/// Waits for as long as a cluster keeps visiting this member, if one has.
pub(super) async fn wait_while_expected_elsewhere(reception: &JoinHandler, asker: &FormingClient) {
    let (mut visits, mut progress) = (reception.watch_expectations(), WaitLogger::new(asker));
    loop {
        let Some(Expectation { cluster_id, name }) = visits.borrow_and_update().clone() else { return };
        progress.log_reason(format!(
            "not creating a cluster, because cluster {cluster_id:016x} expects its member {name:?} at this address: \
             restart with a --join that names one of its running members"
        ));
        if tokio::time::timeout(ALARM_DURATION, visits.changed()).await.is_err() {
            return;
        }
    }
}

/// Returns why this store stopped serving in an earlier run, if it did.
///
/// # Errors
/// If the settings now name a cluster. They would be ignored, because the directory is not empty.
pub(crate) fn load_out_of_service_reason(data_dir: &Path, forming: &Forming) -> Result<Option<String>, NodeError> {
    let reason = match tenure_env::read_small_text(data_dir.join(FILE)) {
        Ok(reason) => reason,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        // The file's presence is what counts. Ignoring it would put the mistaken store back in service.
        Err(error) => format!("this store was taken out of service, and the reason in {FILE} cannot be read: {error}"),
    };
    if *forming != Forming::Alone {
        return Err(setting_error(format!(
            "{} holds a separate store that was created by mistake\nhint: empty that directory, then run this command \
             again",
            data_dir.display()
        )));
    }
    tracing::error!("{reason}");
    Ok(Some(reason))
}

/// Raises an alarm or stops serving when another cluster expects one of its members at this address.
pub(crate) struct Detector {
    pub(crate) reception: JoinHandler,
    pub(crate) consensus: Consensus,
    pub(crate) service: Service,
    pub(crate) tasks: TaskSet,
    pub(crate) data_dir: PathBuf,
    pub(crate) was_founded_alone_now: bool,
    pub(crate) was_formed_with_others_now: bool,
    pub(crate) clock: Arc<dyn Clock>,
    /// Cancelled to make connected clients go elsewhere.
    pub(crate) disconnect: CancellationToken,
}

impl Detector {
    pub(crate) async fn run(self) {
        let (mut visits, mut is_alarmed) = (self.reception.watch_expectations(), false);
        let started = self.clock.monotonic();
        while self.service.health().out_of_service_reason().is_none() {
            let was_alarmed = std::mem::replace(
                &mut is_alarmed,
                tokio::time::timeout(ALARM_DURATION, visits.changed()).await.is_ok(),
            );
            self.service.health().set_wrong_cluster_alarm(is_alarmed);
            // Only the visit that raises the alarm counts. Visits repeat twice a second, and would flood the log.
            let visit = visits.borrow_and_update().clone().filter(|_| is_alarmed && !was_alarmed);
            let Some(Expectation { cluster_id, name }) = visit else { continue };
            let problem = format!(
                "cluster {cluster_id:016x} expects its member {name:?} at this address, but this is a separate store"
            );
            let remedy = "If that member lost its disk, stop this process, empty its data directory, and run `tenure member replace` for it";
            // A visit may be meant for an earlier owner of this address, and must not take down a store that is in use.
            // The uptime tells such a store from one that several members have just formed by accident.
            if self.should_keep_serving(self.clock.monotonic().saturating_sub(started)) {
                tracing::warn!("{problem}. {remedy}");
            } else {
                self.stop_serving(format!("{problem}, so it has stopped serving. {remedy}. To keep this store, delete {FILE} in its data directory and restart it")).await;
            }
        }
    }

    fn should_keep_serving(&self, uptime: Duration) -> bool {
        // A visit may be a mistake, such as a reused address, and must not take down a store that is in use. So only a
        // store that looks like it was just created by accident stops.
        let is_still_alone = self.was_founded_alone_now && self.consensus.roster().list().len() <= 1;
        let is_very_new = self.was_formed_with_others_now && uptime < NEW_CLUSTER_TIME;
        !(is_still_alone || is_very_new) || self.service.accounts().has_added_users()
    }

    async fn stop_serving(&self, reason: String) {
        tracing::error!("{reason}");
        self.service.health().take_out_of_service(reason.clone());
        self.disconnect.cancel();

        // After a restart the store no longer counts as new, so without the file it would serve again.
        let dir = self.data_dir.clone();
        let saved = self.tasks.run_blocking(move || {
            let mut file = std::fs::File::create(dir.join(FILE))?;
            file.write_all(reason.as_bytes())?;
            file.sync_all()?;
            sync_dir(&dir)
        });
        if let Some(Err(error)) = saved.await {
            tracing::error!(%error, "{FILE} could not be written: this store would serve again after a restart");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_marker_keeps_the_store_out_of_service() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(load_out_of_service_reason(dir.path(), &Forming::Alone).unwrap(), None);
        std::fs::write(dir.path().join(FILE), b"\xff").unwrap();
        assert!(load_out_of_service_reason(dir.path(), &Forming::Alone).unwrap().is_some());
    }
}
