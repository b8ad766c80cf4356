//! Collects what each member reports about itself: its status, samples, recent audit lines and the doctor's facts.
//!
//! Invariants: members are asked over the peer channel, all at the same time, and one that does not answer fails only
//! its own entry. The API layer has checked the caller's rights. It must not know what the `Reporter`'s documents say.

use super::samples::{Sample, SampleHistory};
use crate::backup::idle_groups::GroupProgress;
use crate::questions::{Question, ReportRequest};
use crate::{Context, Reports, Service};
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_messages::cluster::vitals::Vitals;
use tenure_model::backup_policy::BackupPolicy;
use tenure_model::{Failure, Fault, Why, codec};
use tenure_raft::REDIAL_PAUSE_MAX;
use tenure_telemetry::process::resident_bytes;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long collected samples are reused. Anybody may ask for them, and they share a connection with snapshots, so the
/// number of clients must not affect the traffic between members.
const SAMPLES_TTL: Duration = Duration::from_secs(1);

/// A document that the API serves about its own member.
#[derive(Debug, Clone, Copy)]
pub enum Document {
    Status,
    /// The status with the vitals, and with what only operators may see.
    FullStatus,
    Settings,
    /// Only a `PageCheckup` needs this.
    Metrics,
}

/// The parts of a report that only higher layers can provide.
pub trait Reporter: Debug + Send + Sync {
    /// Returns `None` once the API has shut down.
    fn render(&self, document: Document) -> Option<String>;

    /// Returns `None` once the API has shut down.
    fn read_vitals(&self) -> Option<Vitals>;

    /// Runs the doctor's checks on the cluster, and returns their report.
    fn examine_cluster<'a>(&self, service: &'a Service, context: &'a Context) -> BoxFuture<'a, String>;
}

#[derive(Debug, Default)]
pub(crate) struct ReportState {
    reporter: OnceLock<Box<dyn Reporter>>,
    samples: Mutex<SampleHistory>,
    /// The lock is held while the members are asked, so that concurrent requests share the answers.
    collected: tokio::sync::Mutex<Option<CollectedSamples>>,
}

#[derive(Debug)]
struct CollectedSamples {
    expires: Duration,
    members: Arc<[MemberAnswer<Vec<Sample>>]>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct StatusReport {
    pub status: String,
    pub memory_bytes: Option<u64>,
}

/// What the doctor needs to know about a member, as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct Checkup {
    pub status: String,
    pub settings: String,
}

/// What a member of 0.8.0 sends and expects instead of a `Checkup`.
#[derive(Debug, Serialize, Deserialize)]
pub struct PageCheckup {
    pub status: String,
    pub settings: String,
    pub metrics: String,
    pub backup_warning: Option<String>,
}

/// Why a member gave no report. It has no details such as addresses, because anybody may ask for samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoReport {
    Unreachable,
    TimedOut,
    Unsupported,
}

impl NoReport {
    /// Returns a sentence for the user, with `member` as its subject.
    pub fn describe(self, member: &str) -> String {
        match self {
            Self::Unreachable => format!("{member} cannot be reached on its peer port"),
            Self::TimedOut => format!("{member} did not answer within {} s", ANSWER_TIMEOUT.as_secs()),
            Self::Unsupported => format!("{member} runs a release that cannot report this, or is still starting"),
        }
    }
}

#[derive(Debug)]
pub struct MemberAnswer<T> {
    pub name: String,
    pub report: Result<T, NoReport>,
}

impl Reports<'_> {
    /// Only the first call counts.
    pub fn set_reporter(self, reporter: Box<dyn Reporter>) {
        self.state.reporter.get_or_init(|| reporter);
    }

    pub fn read_vitals(self) -> Option<Vitals> {
        self.state.reporter.get()?.read_vitals()
    }

    pub fn record_sample(self, sample: Sample) {
        self.state.samples.lock().push(sample);
    }

    pub async fn collect_statuses(self) -> Vec<MemberAnswer<StatusReport>> {
        self.ask_all(ReportRequest::Status).await
    }

    /// Returns each member's samples, oldest first.
    pub async fn collect_samples(self) -> Arc<[MemberAnswer<Vec<Sample>>]> {
        let clock = &self.core.parts().clock;
        let mut collected = self.state.collected.lock().await;
        if let Some(fresh) = collected.as_ref().filter(|collected| clock.monotonic() < collected.expires) {
            return Arc::clone(&fresh.members);
        }
        let members: Arc<[_]> = self.ask_all(ReportRequest::Samples).await.into();
        *collected = Some(CollectedSamples { expires: clock.monotonic() + SAMPLES_TTL, members: Arc::clone(&members) });
        members
    }

    /// Returns each member's newest audit lines, newest first, or `None` for a member without an audit log. In `default`
    /// these are all lines, and in another namespace only its own.
    pub async fn collect_audit_lines(self, limit: usize) -> Vec<MemberAnswer<Option<Vec<Bytes>>>> {
        let namespace = (!self.core.is_default()).then_some(self.core.namespace.id);
        self.ask_all(ReportRequest::AuditLines { namespace, limit }).await
    }

    pub(crate) async fn collect_backup_policies(self) -> Vec<MemberAnswer<Option<BackupPolicy>>> {
        self.ask_all(ReportRequest::BackupPolicy).await
    }

    /// Returns the first backup alarm of any member. Each group's leader knows only its own.
    pub(crate) async fn find_backup_alarm(self) -> Option<String> {
        let answers = self.ask_all::<Option<String>>(ReportRequest::BackupAlarm).await;
        answers.into_iter().find_map(|answer| Some(format!("{}: {}", answer.name, answer.report.ok()??)))
    }

    /// Returns the progress of each group whose leader answers.
    pub(crate) async fn collect_group_progress(self) -> Vec<GroupProgress> {
        let answers = self.ask_all::<Vec<GroupProgress>>(ReportRequest::GroupProgress).await;
        answers.into_iter().filter_map(|answer| answer.report.ok()).flatten().collect()
    }

    pub async fn fetch_checkup(self, member: u64) -> Result<Checkup, NoReport> {
        self.ask(member, &Question::Report(ReportRequest::Checkup)).await
    }

    pub async fn fetch_page_checkup(self, member: u64) -> Result<PageCheckup, NoReport> {
        self.ask(member, &Question::Report(ReportRequest::PageCheckup)).await
    }

    /// Returns the doctor's report.
    pub async fn examine_cluster(self, context: &Context) -> Result<String, Failure> {
        let reporter = self.state.reporter.get().ok_or(Failure::not_proposed(Why::NotReady))?;
        Ok(reporter.examine_cluster(self.service, context).await)
    }

    async fn ask_all<T: DeserializeOwned>(self, request: ReportRequest) -> Vec<MemberAnswer<T>> {
        self.ask_every_member(&Question::Report(request)).await
    }

    /// Returns the answers sorted by the members' names. An order to erase is tried twice, because no later poll would
    /// make up for it.
    pub(crate) async fn ask_every_member<T: DeserializeOwned>(self, question: &Question) -> Vec<MemberAnswer<T>> {
        let mut members = self.service.membership().list();
        members.sort_by(|a, b| a.name.cmp(&b.name));
        let asked = members.into_iter().map(|member| async move {
            let mut report = self.ask(member.id, question).await;
            // A member that has just come back is unreachable until the pause between dials ends. It ignores an order
            // that it already has.
            if matches!((question, &report), (Question::Erase(Some(_)), Err(NoReport::Unreachable))) {
                tokio::time::sleep(REDIAL_PAUSE_MAX).await;
                report = self.ask(member.id, question).await;
            }
            MemberAnswer { report, name: member.name }
        });
        join_all(asked).await
    }

    async fn ask<T: DeserializeOwned>(self, member: u64, question: &Question) -> Result<T, NoReport> {
        let question = codec::encode(question).map_err(|_| NoReport::Unsupported)?;
        // The transport gets more time, because its errors do not tell a timeout from a broken connection.
        let asked = self.core.cluster().questions().ask_member(member, question.into(), ANSWER_TIMEOUT * 2);
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, asked).await.map_err(|_| NoReport::TimedOut)?;
        let answer = answer.map_err(|_| NoReport::Unreachable)?.ok_or(NoReport::Unsupported)?;
        codec::decode("a member's report", &answer).map_err(|_| NoReport::Unsupported)
    }

    pub(crate) fn build_own_report(self, request: ReportRequest) -> Result<Bytes, Fault> {
        let render = |document| {
            let text = self.state.reporter.get().and_then(|reporter| reporter.render(document));
            text.ok_or_else(|| Fault::Invariant("this member serves no API".to_owned()))
        };
        let report = match request {
            ReportRequest::Status => {
                codec::encode(&StatusReport { status: render(Document::Status)?, memory_bytes: resident_bytes() })
            }
            ReportRequest::Checkup => {
                codec::encode(&Checkup { status: render(Document::FullStatus)?, settings: render(Document::Settings)? })
            }
            ReportRequest::PageCheckup => codec::encode(&PageCheckup {
                status: render(Document::FullStatus)?,
                settings: render(Document::Settings)?,
                metrics: render(Document::Metrics)?,
                backup_warning: self.service.health().describe_backup_alarm(),
            }),
            ReportRequest::BackupPolicy => codec::encode(&self.service.continuous_backup().own_policy()),
            ReportRequest::BackupAlarm => codec::encode(&self.service.health().describe_backup_alarm()),
            ReportRequest::GroupProgress => codec::encode(&self.service.continuous_backup().list_own_progress()),
            ReportRequest::Headroom => codec::encode(&self.service.disk().headroom()),
            ReportRequest::CopyProgress => codec::encode(&self.service.groups().own_copy_progress()),
            ReportRequest::Autopilot => codec::encode(&self.service.autopilot().build_own_report()),
            ReportRequest::Samples => codec::encode(&self.state.samples.lock().list()),
            ReportRequest::AuditLines { namespace, limit } => {
                codec::encode(&self.service.audit().list_recent_lines(namespace, limit))
            }
        };
        Ok(report?.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::questions::EraseOrder;
    use crate::tests::ServiceCluster;

    #[tokio::test(start_paused = true)]
    async fn order_to_erase_outlasts_the_pause_between_dials() {
        let members = ServiceCluster::start().await;
        let partitioned = &members.cluster.net.partitioned;
        let is_reached = async |order, outage| {
            let question = Question::Erase(order);
            partitioned.lock().insert(3);
            let (answers, ()) = tokio::join!(members.services[&1].reports().ask_every_member::<()>(&question), async {
                tokio::time::sleep(outage).await;
                partitioned.lock().clear();
            });
            let [_, _, third] = &answers[..] else { panic!("{answers:?}") };
            third.report != Err(NoReport::Unreachable)
        };
        let order = Some(EraseOrder { id: 1, table_version: 0, replicas_issued: 0 });
        let (margin, pause) = (Duration::from_millis(10), REDIAL_PAUSE_MAX);
        assert!(is_reached(order, pause - margin).await);
        assert!(!is_reached(order, pause + margin).await, "a member that is down holds up the erasure no longer");
        assert!(!is_reached(None, margin).await, "a poll does not wait");
        members.stop().await;
    }
}
