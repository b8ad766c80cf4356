//! The clients that move namespaces, and those that check that a namespace takes writes in one place only.

use super::clients::{FAULTY_NAMESPACE, QUIET_NAMESPACE, system_context};
use super::find_replica;
use crate::client::{Client, RequestOutcome, single_op_txn};
use crate::net::{CallOutcome, MemberHandles};
use futures_util::future::join_all;
use std::time::Duration;
use tenure_model::group::GroupId;
use tenure_model::log::{Command, Op, OpReply, Proposal, Reply};
use tenure_model::{Caller, Failure, LeaseChoice};
use tenure_service::Answer;

const WRITE_TIMEOUT: Duration = Duration::from_millis(300);

impl Client {
    /// Moves any namespace to any group. Some moves get too little time, so that they are undone at any step.
    pub(super) async fn move_namespaces(mut self) {
        while !self.should_stop() {
            self.sleep_randomly(0, 100).await;
            let Some(to) = self.pick_running_member() else { continue };
            let (group, choice) = (self.rng.below(3), self.rng.next());
            let max_pause_ms = if self.rng.percent_chance(35) { self.rng.between(1, 120) } else { 2_000 };
            let moved = self.send_request(to, move |home| Box::pin(move_any(home, choice, group, max_pause_ms)));
            if let RequestOutcome::Answer(Answer { body: outcome, .. }) = moved.await {
                *self.ledger.lock_records().move_events.entry(outcome).or_default() += 1;
            }
        }
    }

    /// Increments a counter in each group's log, wherever the table places the namespace. If two groups took writes, or
    /// one took a write that the other lacks, a value would be acknowledged twice.
    pub(super) async fn write_into_every_group(mut self, namespace: &'static str) {
        let mut highest = 0;
        while !self.should_stop() {
            self.sleep_randomly(0, 10).await;
            let Some(to) = self.pick_running_member() else { continue };
            let increments = (0..3).map(|group| {
                self.net.call_member(to, 2 * WRITE_TIMEOUT, move |home| Box::pin(increment(home, group, namespace)))
            });
            let acknowledged = join_all(increments).await.into_iter().filter_map(|outcome| match outcome {
                CallOutcome::Response(value) => value,
                _ => None,
            });
            let mut values: Vec<i64> = acknowledged.collect();
            values.sort_unstable();
            for value in values {
                if value <= highest {
                    let what = format!("two places: {namespace} acknowledged {value} after {highest}, on member {to}");
                    self.ledger.record_violation(what);
                }
                highest = value;
            }
        }
    }
}

/// Returns the move's outcome.
async fn move_any(
    home: MemberHandles,
    choice: u64,
    group: GroupId,
    max_pause_ms: u64,
) -> Result<Answer<&'static str>, Failure> {
    let listed = home.consensus.reader().view().namespaces();
    // The two that last are listed twice, because their clients check the most.
    let names: Vec<&str> = listed.iter().map(|(name, _)| &**name).chain([FAULTY_NAMESPACE, QUIET_NAMESPACE]).collect();
    let name = names[usize::try_from(choice % names.len() as u64).unwrap()];
    let (context, max_pause) = (system_context(), Duration::from_millis(max_pause_ms));
    let body = match home.service.namespace_table().relocate(&context, name, group, max_pause).await {
        Ok(_) => "finished",
        Err(failure) if failure.to_string().contains("undone") => "undone",
        Err(failure) => return Err(failure),
    };
    Ok(Answer { header: home.service.header(), body, replayed: false })
}

/// Returns the counter's new value if the group acknowledged the write.
async fn increment(home: MemberHandles, group: GroupId, namespace: &str) -> Option<i64> {
    let (_, id) = home.consensus.reader().view().namespaces().into_iter().find(|(name, _)| &**name == namespace)?;
    let (key, lease) = ("everywhere".into(), LeaseChoice::Keep);
    let add = Op::Add { key, by: 1, initial: 0, min: None, max: None, clamp: false, lease };
    let command = Command::Txn(single_op_txn(add));
    let proposal = Proposal::new(Caller::System, command).in_namespace(id);
    let Reply::Txn(reply) = find_replica(&home, group)?.submit(&proposal, WRITE_TIMEOUT).await.ok()?.result.ok()?
    else {
        return None;
    };
    match reply.results[..] {
        [OpReply::Add { value, .. }] => Some(value),
        _ => None,
    }
}
