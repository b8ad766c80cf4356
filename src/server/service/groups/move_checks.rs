//! Refuses a move that cannot succeed, before its namespace is frozen.
//!
//! The estimates are optimistic, so that no move that would work is refused. That the target is reachable is checked
//! by the move's first stage. This module must not know the other steps of a move.

use super::mover::PREPARE_TIMEOUT;
use crate::cluster::capacity::Headroom;
use crate::namespaces::NamespaceReport;
use crate::questions::{Question, ReportRequest};
use crate::{Groups, NamespaceUsage};
use futures_util::future::join_all;
use std::time::Duration;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::{Failure, NamespaceId, Rejection};

const MIB: u64 = 1 << 20;
/// About ten times the speed of a move on two slow cores, to allow for faster machines.
const COPY_BYTES_PER_SECOND_MAX: u64 = 250 * MIB;
/// A key's name and index entry. Values are not counted, because their cache is bounded.
const MEMORY_BYTES_PER_KEY: u64 = 200;
/// The target keeps the copied file, and loads it into its store.
const COPIES_ON_DISK: u64 = 2;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A member of the target group. Its headroom is `None` if it does not answer.
struct TargetMember {
    name: String,
    headroom: Option<Headroom>,
}

impl Groups<'_> {
    pub(super) async fn check_move(
        self,
        namespace: NamespaceId,
        to: GroupId,
        max_pause: Duration,
    ) -> Result<(), Failure> {
        if to == GROUP_0 {
            // `check_headroom` counts group 0's learners too, and assumes that a silent member has room. It alone could
            // let a move start while the group refuses writes for lack of space.
            self.service.disk().ensure_cluster_has_space()?;
        } else if !self.core.group_table().groups.contains_key(&to) {
            // The proposal reports an unknown group.
            return Ok(());
        }
        let Ok(usage) = tokio::time::timeout(PREPARE_TIMEOUT, self.wait_for_usage(namespace)).await else {
            let from = self.core.group_table().group_of_namespace(namespace);
            let problem = format!("the move was not started, because no member of group {from} answers");
            return Err(Rejection::MoveUndone(problem).into());
        };
        let usage = usage?;
        let members = self.list_holders(to).into_iter().map(|member| async move {
            let headroom = self.ask_member(member.id, &Question::Report(ReportRequest::Headroom)).await;
            TargetMember { name: member.name, headroom }
        });
        check_headroom(&usage, &join_all(members).await)?;
        Ok(check_pause(usage.bytes, max_pause)?)
    }

    /// Asks the namespace's group until one of its members answers.
    async fn wait_for_usage(self, namespace: NamespaceId) -> Result<NamespaceUsage, Rejection> {
        loop {
            let table = self.core.group_table();
            let from = table.group_of_namespace(namespace);
            // Group 0 has no entry in the table. Every member holds it, so there is no need to ask another.
            let Some(group) = table.groups.get(&from) else {
                let reader = self.core.cluster().readers().get(namespace);
                return Ok(reader.map(|reader| NamespaceReport::new(&reader.view()).usage).unwrap_or_default());
            };
            // A surviving replica may still report the usage, but a lost group cannot commit the freeze. The move would
            // start, and block other moves until it times out.
            if self.is_lost(group) {
                let problem = format!("the move was not started, because group {from} is lost: restore its namespaces");
                return Err(Rejection::MoveUndone(problem));
            }
            if let Some((_, report)) = self.fetch_namespace_reports(from, vec![namespace]).await.pop() {
                return Ok(report.usage);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// A group takes writes while most of its members have disk space. But each one that lacks memory would be killed.
fn check_headroom(usage: &NamespaceUsage, members: &[TargetMember]) -> Result<(), Rejection> {
    let known = || members.iter().filter_map(|member| Some((&member.name, member.headroom?)));
    let disk_bytes = usage.bytes.saturating_mul(COPIES_ON_DISK);
    if known().filter(|(_, headroom)| headroom.disk_bytes <= disk_bytes).count() > members.len() / 2 {
        return Err(Rejection::DiskFull);
    }
    let needed = usage.keys.saturating_mul(MEMORY_BYTES_PER_KEY);
    match known().filter_map(|(name, headroom)| Some((headroom.memory_bytes?, name))).min() {
        Some((free, name)) if free < needed => Err(Rejection::MemoryFull(format!(
            "the namespace needs at least {} MiB of memory, and {name} has {} MiB left",
            needed.div_ceil(MIB),
            free / MIB
        ))),
        _ => Ok(()),
    }
}

fn check_pause(bytes: u64, max_pause: Duration) -> Result<(), Rejection> {
    let least = Duration::from_millis(bytes.saturating_mul(1000) / COPY_BYTES_PER_SECOND_MAX);
    if least <= max_pause {
        return Ok(());
    }
    Err(Rejection::MoveUndone(format!(
        "the move was not started, because copying {} MiB takes at least {least:?}, and often ten times as long; the \
         pause is limited to {max_pause:?}",
        bytes.div_ceil(MIB)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_members_need_the_disk_space_and_all_need_the_memory() {
        let usage = NamespaceUsage { keys: MIB, bytes: 100 * MIB, ..NamespaceUsage::default() };
        let check = |headrooms: [Option<(u64, u64)>; 3]| {
            let to_headroom = |(disk, memory)| Headroom { disk_bytes: disk * MIB, memory_bytes: Some(memory * MIB) };
            let members = headrooms.map(|mib| TargetMember { name: "n4".into(), headroom: mib.map(to_headroom) });
            check_headroom(&usage, &members)
        };
        assert_eq!(check([Some((201, 200)), Some((0, 200)), None]), Ok(()));
        assert_eq!(check([Some((199, 200)), Some((0, 200)), None]), Err(Rejection::DiskFull));
        let problem = "the namespace needs at least 200 MiB of memory, and n4 has 199 MiB left".to_owned();
        assert_eq!(check([Some((201, 199)), Some((201, 999)), None]), Err(Rejection::MemoryFull(problem)));
    }
}
