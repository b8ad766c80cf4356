//! The public methods of `Service` and `Consensus` that name released commands, replies or limits.

use super::model::{convert, try_convert};
use crate::machine::Outcome;
use crate::model::backup_policy::BackupTrouble;
use crate::model::group::GroupId;
use crate::model::{Failure, Idempotency, NamespaceLimits, Op, Proposal, Reply, Txn, log};
use crate::raft::Consensus;
use crate::service::{
    Answer, Context, Health, Kv, LimitsAndHosts, NamespaceDetails, NamespaceTable, NamespaceUsage, RateLimits,
    ReadOptions,
};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamespaceInfo {
    pub name: Arc<str>,
    pub limits: NamespaceLimits,
    pub hosts: Vec<String>,
    pub usage: NamespaceUsage,
    /// The namespace was found damaged and is read-only.
    pub is_stopped: bool,
}

impl NamespaceInfo {
    fn from_details(NamespaceDetails { name, limits, hosts, usage, is_stopped, .. }: NamespaceDetails) -> Self {
        Self { name, limits: NamespaceLimits::from_log(limits), hosts, usage, is_stopped }
    }
}

/// A namespace's limits, and the host names by which clients reach it.
pub type NamespaceSettings = (NamespaceLimits, Vec<String>);

/// Adapts a change of the released settings, so that it keeps any other limits.
fn adapt_change(
    change: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
) -> impl FnOnce(LimitsAndHosts) -> LimitsAndHosts {
    |(mut limits, hosts)| {
        let (changed, hosts) = change((NamespaceLimits::from_log(limits), hosts));
        changed.write_to(&mut limits);
        (limits, hosts)
    }
}

fn map_body<T, U>(Answer { header, body, replayed }: Answer<T>, map: impl FnOnce(T) -> U) -> Answer<U> {
    Answer { header, body: map(body), replayed }
}

fn convert_reply(Answer { header, body, replayed }: Answer<log::Reply>) -> Result<Answer<Reply>, Failure> {
    Ok(Answer { header, body: try_convert(&body)?, replayed })
}

impl Consensus {
    /// Proposes a command and waits up to `timeout` for its outcome. Dropping the future does not withdraw the
    /// proposal.
    ///
    /// # Errors
    /// `NotProposed` only if Raft has not appended it and never will.
    pub async fn propose(&self, proposal: &Proposal, timeout: Duration) -> Result<Outcome, Failure> {
        Ok(Outcome::from_log(self.submit(&proposal.to_log()?, timeout).await?)?)
    }
}

impl Kv<'_> {
    /// Runs a transaction. One that writes nothing is answered like a read.
    pub async fn txn(
        self,
        context: &Context,
        txn: Txn,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        convert_reply(self.run_txn(context, convert(&txn), idempotency).await?)
    }

    /// Runs one operation as a transaction without conditions.
    pub async fn run_op(
        self,
        context: &Context,
        op: Op,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        convert_reply(self.run_single_op(context, convert(&op), idempotency).await?)
    }
}

impl Health<'_> {
    /// Records what is wrong with the backups of this handle's group. `None` clears the alarm.
    pub fn set_backup_trouble(self, trouble: Option<String>) {
        self.set_backup_alarm(trouble.map(|text| BackupTrouble::Upload.with_text(text)));
    }
}

impl RateLimits<'_> {
    /// Refills a rate limit.
    pub async fn reset(
        self,
        context: &Context,
        key: &[u8],
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        convert_reply(self.refill(context, key, idempotency).await?)
    }
}

impl NamespaceTable<'_> {
    /// Lists all namespaces, `default` first. Requires the right to administer.
    pub async fn list(self, context: &Context, read: ReadOptions) -> Result<Answer<Vec<NamespaceInfo>>, Failure> {
        let listed = self.list_details(context, read).await?;
        Ok(map_body(listed, |all| all.into_iter().map(NamespaceInfo::from_details).collect()))
    }

    /// Describes a namespace to any of its users. `default` requires the right to administer.
    ///
    /// # Errors
    /// `NamespaceNotFound`, or a missing right.
    pub async fn describe(
        self,
        context: &Context,
        read: ReadOptions,
        name: &str,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        Ok(map_body(self.get_details(context, read, name).await?, NamespaceInfo::from_details))
    }

    /// Creates a namespace. `settings` gets the defaults: the byte quota of `default`, and no other limits.
    pub async fn create(
        self,
        context: &Context,
        name: &str,
        settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        Ok(self.create_in_group(context, name, None, settings).await?.0)
    }

    /// Like `create`, and also returns the namespace's group. Without `group`, the name decides.
    #[doc(hidden)]
    pub async fn create_in_group(
        self,
        context: &Context,
        name: &str,
        group: Option<GroupId>,
        settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
    ) -> Result<(Answer<NamespaceInfo>, GroupId), Failure> {
        let (added, group) = self.add(context, name, group, adapt_change(settings)).await?;
        Ok((map_body(added, NamespaceInfo::from_details), group))
    }

    /// Changes a namespace's limits and host names. `settings` gets the current ones.
    pub async fn update(
        self,
        context: &Context,
        name: &str,
        settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        Ok(map_body(self.change_settings(context, name, adapt_change(settings)).await?, NamespaceInfo::from_details))
    }

    /// Moves a namespace to another group, and returns once that group serves it.
    #[doc(hidden)]
    pub async fn move_to_group(
        self,
        context: &Context,
        name: &str,
        group: GroupId,
        max_pause: Duration,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        Ok(map_body(self.relocate(context, name, group, max_pause).await?, NamespaceInfo::from_details))
    }
}
