//! What each namespace held at each moment, as seen in the members' applied state. It knows nothing of the backups.

use super::NAMESPACES;
use crate::groups::find_replica;
use crate::world::World;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use tenure_machine::View;
use tenure_model::{Caller, KeyRange, RangeOp, Revision};

/// A namespace's revision, and a hash of its keys and values.
pub(super) type Contents = (Revision, u64);

pub(super) fn read_contents(view: &View, revision: Revision) -> Option<Contents> {
    let op = RangeOp { revision, ..RangeOp::at_latest_revision(KeyRange::all()) };
    let mut hasher = DefaultHasher::new();
    view.range(&Caller::System, &op).ok()?.kvs.iter().for_each(|entry| (&entry.key, &entry.value).hash(&mut hasher));
    Some((revision, hasher.finish()))
}

#[derive(Debug, Clone, Copy)]
struct Version {
    since_ms: u64,
    contents: Contents,
    /// A restore has erased the history between the previous version and this one.
    follows_restore: bool,
}

/// One history of the cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    versions: BTreeMap<&'static str, Vec<Version>>,
    /// The time at which the disks were rolled back.
    pub(super) end_ms: Option<u64>,
}

impl History {
    /// Records the revisions that any member has applied since the last call.
    pub(super) fn observe(&mut self, world: &World) {
        for member in world.running_members().into_iter().filter_map(|id| world.net().member_handles(id)) {
            let table = member.consensus.reader().view();
            for name in NAMESPACES {
                let Some(id) = table.find_namespace_id(name).or((name == "default").then_some(0)) else { continue };
                let groups = if id == 0 { 0..1 } else { 0..2 };
                for reader in groups.filter_map(|group| find_replica(&member, group)?.readers().get(id)) {
                    self.observe_store(name, &reader.view());
                }
            }
        }
    }

    fn observe_store(&mut self, name: &'static str, view: &View) {
        let versions = self.versions.entry(name).or_default();
        let Some(known) = versions.last().map(|last| last.contents.0) else {
            let first = read_contents(view, view.revision());
            return versions.extend(first.map(|contents| Version { since_ms: 0, contents, follows_restore: false }));
        };
        for revision in (known + 1).max(view.compacted_revision())..=view.revision() {
            let follows_restore = revision == view.compacted_revision();
            let time = |revision| view.find_revision_time(revision).unwrap();
            let since_ms =
                if follows_restore { time(revision + 1) } else { time(revision) }.unwrap_or(view.time_of_day_ms());
            versions.push(Version { since_ms, contents: read_contents(view, revision).unwrap(), follows_restore });
        }
    }

    /// Returns the time and the contents of a namespace's last write.
    pub(super) fn newest(&self, name: &str) -> (u64, Contents) {
        self.versions[name].last().map(|last| (last.since_ms, last.contents)).unwrap()
    }

    /// Whether the namespace had these contents at that time. Any write of the same millisecond may be missing.
    pub(super) fn had(&self, name: &str, at_ms: u64, contents: Contents) -> bool {
        let versions = &self.versions[name];
        let [first, last] = [at_ms - 1, at_ms].map(|at_ms| versions.partition_point(|of| of.since_ms <= at_ms) - 1);
        // Writes just before a restore may never have been seen, and its own time is known only roughly.
        let is_unseen = versions.get(last + 1).is_some_and(|next| {
            next.follows_restore && (versions[last].contents.0 + 1..=next.contents.0).contains(&contents.0)
        });
        self.end_ms.is_none_or(|end_ms| at_ms <= end_ms)
            && (is_unseen || versions[first..=last].iter().any(|version| version.contents == contents))
    }
}
