//! Looks after a member whose log lacks entries that it has acknowledged.
//!
//! If damage has cost them (`log::salvage`), the member knows its vote and how far its log went. The leader sends the
//! entries again. If only a heartbeat reveals the loss, the disk was rolled back to an older copy, such as a volume
//! snapshot, and the member may also have forgotten a vote.
//!
//! Invariant: a rolled-back member takes no part in Raft, even after a restart. This module must not know how a member
//! is replaced.

use crate::handle::repair::Repairs;
use crate::handle::replica::Replica;
use crate::protocol::types::{LogId, Member, MemberId, to_log_id};
use crate::state::health::{Event, Health};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Fault, codec};
use tenure_storage::Fatal;

const REMINDER_INTERVAL: Duration = Duration::from_secs(15);

/// Waits for the entries that damage has cost, if any. From then on it records the members beside the log, so that a
/// start knows whether it may give up damaged entries, and whom to ask for a snapshot.
pub(super) async fn run(repairs: Arc<Repairs>) {
    let Repairs { replica, roster, wal, .. } = &*repairs;
    if let Some(lost_up_to) = replica.health.get().lost_up_to() {
        repairs.count_incident();
        // The members that the log names may be among what it has lost.
        wal.set_replicated(true);
        let mut entries = pin!(wait_for_entries(&repairs, lost_up_to));
        while tokio::time::timeout(REMINDER_INTERVAL, &mut entries).await.is_err() {
            tracing::error!(
                "this member's log was damaged, and it still waits for a leader to send the lost entries: start all \
                 other members. If read errors have passed, restart this member. See \"Damaged files\" in docs/on-call.md"
            );
        }
        // A log that fails ends the process.
        let Ok(()) = replica.link.log.forget_lost_entries().await else { return };
        replica.health.report(Event::LostEntriesAreBack);
        tracing::info!("got back the log entries that were lost to damage");
    }

    let log = wal.clone();
    match replica.snapshots.run_blocking(move || log.remove_damaged_segments()).await {
        Ok(were_any) => repairs.count_mended_files(were_any.into()),
        Err(fault) => tracing::warn!(%fault, "failed to remove the damaged log, the next start will retry"),
    }

    let record_members = |members: BTreeMap<MemberId, Member>| async move {
        wal.set_replicated(roster.voters().iter().any(|id| *id != replica.link.id));
        let (log, has_others) = (wal.clone(), members.len() > 1);
        let save = move || match has_others || log.read_members().is_some() {
            true => log.save_members(&codec::encode(&members)?.into()),
            false => Ok(()),
        };
        if let Err(fault) = replica.snapshots.run_blocking(save).await {
            tracing::warn!(%fault, "failed to record the members beside the log");
        }
    };
    roster.follow(record_members).await;
}

/// Waits until the log has every entry that a quorum may rely on this member for.
///
/// `lost_up_to` may be further than any log goes. But this member cannot have acknowledged anything that still counts
/// beyond where its leader's log ends now.
async fn wait_for_entries(Repairs { replica, roster, .. }: &Repairs, lost_up_to: LogId) {
    let (link, mut leader_end) = (&replica.link, None);
    while link.log.last_position().map(to_log_id) < Some(lost_up_to) {
        match leader_end {
            Some(index) if link.applier.progress().covers(index) => return,
            Some(_) => {}
            None => {
                let members = roster.fetch_states(replica.options.election_max).await.unwrap_or_default();
                leader_end = members.iter().find(|member| member.leads).and_then(|leader| leader.matched);
            }
        }
        tokio::time::sleep(replica.options.heartbeat).await;
    }
}

pub(super) fn rolled_back_error() -> Fault {
    Fault::corrupt(
        "this member's log",
        "it lacks entries that the member had acknowledged, so the data directory is an older copy. The member may \
         also have forgotten a vote, and must not rejoin. Move its data directory aside, and run `tenure member \
         replace` with its name against the other members",
    )
}

/// Waits until a heartbeat reveals a rollback. Then marks the data directory, and ends the process.
pub(super) async fn exit_when_rolled_back(replica: Arc<Replica>, fatal: Fatal) {
    replica.health.wait_until(Health::is_rolled_back).await;
    // The marker keeps a restart from rejoining. Even without it, this process must not go on.
    let store = replica.snapshots.store().clone();
    if let Err(fault) = replica.snapshots.run_blocking(move || store.mark_rolled_back()).await {
        tracing::warn!(%fault, "failed to mark the data directory as rolled back");
    }
    fatal(&rolled_back_error());
}
