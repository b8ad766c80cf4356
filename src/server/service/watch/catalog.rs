//! Lists the instances of services, at once or after their next change.
//!
//! Invariant: a list is complete at one revision. This module must not know what an instance's value means.

use crate::{Absences, Admission, Answer, Context, Kinds, OnCompacted, OnSecret, ReadOptions};
use crate::{WatchRequest, WatchStart, WatchStep, Watches};
use std::time::Duration;
use tenure_dial::internal::service_names::{FAILING_PREFIX, MAINTENANCE_PREFIX, SERVICES_PREFIX};
use tenure_model::limits::LIST_PAGE_MAX;
use tenure_model::{Failure, KeyRange, KeyValue, ListOp, Rejection, Revision, Why};

#[derive(Debug, Clone, Copy)]
pub struct CatalogRequest<'a> {
    /// Empty for all services, or of the form `web/`.
    pub scope: &'a str,
    pub revision: Option<Revision>,
    /// The revision after which to wait for a change first, and how long.
    pub wait: Option<(Revision, Duration)>,
    pub lists_absent: bool,
}

/// Encodes a list as it is read, so that only one page of entries is in memory.
pub trait CatalogWriter {
    type Error: From<Failure>;

    fn add_entry(&mut self, entry: &KeyValue);

    /// Charges what is encoded so far while the next page is read. It must not exceed `largest_bytes`.
    fn reserve_memory(&self, largest_bytes: u64) -> Result<Admission, Self::Error>;
}

impl Watches<'_> {
    /// Passes every entry to the writer that `begin` makes for the list's revision.
    pub async fn list_instances<W: CatalogWriter>(
        self,
        context: &Context,
        read: ReadOptions,
        CatalogRequest { scope, revision, wait, lists_absent }: CatalogRequest<'_>,
        begin: impl FnOnce(Revision) -> W,
    ) -> Result<Answer<(W, Option<Absences>)>, W::Error> {
        let to_range = |prefix| KeyRange::prefix(format!("{prefix}{scope}"));
        if let Some((after, wait)) = wait {
            let is_watched =
                |range: &KeyRange| lists_absent && self.service.auth().authorize(&context.caller, range).is_ok();
            let reasons = [FAILING_PREFIX, MAINTENANCE_PREFIX].map(to_range).into_iter().filter(is_watched);
            let targets = reasons.chain([to_range(SERVICES_PREFIX)]).collect();
            Box::pin(self.wait_for_change(context, targets, after, wait)).await?;
        }

        let mut op = ListOp::at_latest_revision(to_range(SERVICES_PREFIX), LIST_PAGE_MAX);
        op.revision = revision.unwrap_or(0);
        let mut answer = self.service.kv().list(context, read, op.clone()).await?;
        op.revision = answer.body.revision;
        let (mut writer, largest_bytes) = (begin(op.revision), self.service.memory().find_largest_bytes());
        loop {
            answer.body.items.iter().for_each(|entry| writer.add_entry(entry));
            let Some(next) = answer.body.next else { break };
            let _memory = writer.reserve_memory(largest_bytes)?;
            answer = self.service.kv().list(context, read, ListOp { resume: Some(next), ..op.clone() }).await?;
        }
        let absences = match lists_absent {
            true => Some(self.service.past().list_absences(context, scope, op.revision).await?),
            false => None,
        };
        Ok(Answer::new(answer.header, (writer, absences)))
    }

    /// Returns at once if the history cannot tell what has changed since `after`, as after a compaction or a restore.
    async fn wait_for_change(
        self,
        context: &Context,
        targets: Vec<KeyRange>,
        after: Revision,
        wait: Duration,
    ) -> Result<(), Failure> {
        let start = WatchStart::After(after);
        if self.is_ahead_of_store(context, start).await? {
            return Ok(());
        }
        let request = WatchRequest {
            targets,
            start,
            initial: false,
            on_compacted: OnCompacted::Fail,
            kinds: Kinds { puts: true, deletes: true },
            prev: false,
            keys_only: true,
            progress_every: None,
            min_revision: None,
        };
        let change = async {
            match self.open_with(context, request, OnSecret::Mask).await?.body.next().await {
                Some(WatchStep::Failed(failure)) => Err(failure),
                Some(_) => Ok(()),
                None => Err(Failure::not_proposed(Why::ShuttingDown)),
            }
        };
        tokio::select! {
            biased;
            changed = change => match changed {
                Err(Failure::Rejected(Rejection::Compacted { .. })) => Ok(()),
                changed => changed,
            },
            () = tokio::time::sleep(wait) => Ok(()),
            failure = self.wait_until_cut_off() => Err(failure),
        }
    }
}
