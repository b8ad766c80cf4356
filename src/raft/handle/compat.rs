//! The former methods of `Consensus`. Each forwards to the topic that now owns it.

use crate::machine::{LeasePolicy, Machines};
use crate::model::{Failure, Fault, LogPosition, NamespaceId, Revision};
use crate::raft::handle::consensus::Consensus;
use crate::raft::handle::questions::{LeaderHandler, MemberHandler};
use crate::raft::handle::restore::Staged;
use crate::raft::link::agreement::Standing;
use crate::raft::protocol::message::{About, Change, MemberState};
use crate::raft::protocol::transport::{Lane, TransportError};
use crate::raft::protocol::types::{Member, MemberId};
use crate::raft::state::applier::Progress;
use crate::storage::snapshot::{RawSnapshot, VerifiedImport};
use crate::storage::wal::WalEntry;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

macro_rules! moved {
    ($on:ty => $part:ident():) => {};
    ($on:ty => $part:ident(): $vis:vis async fn $old:ident($($arg:ident: $type:ty),*) $(-> $out:ty)? = $new:ident; $($rest:tt)*) => {
        impl $on {
            $vis async fn $old(&self, $($arg: $type),*) $(-> $out)? {
                self.$part().$new($($arg),*).await
            }
        }
        moved! { $on => $part(): $($rest)* }
    };
    ($on:ty => $part:ident(): $vis:vis fn $old:ident($($arg:ident: $type:ty),*) $(-> $out:ty)? = $new:ident; $($rest:tt)*) => {
        impl $on {
            $vis fn $old(&self, $($arg: $type),*) $(-> $out)? {
                self.$part().$new($($arg),*)
            }
        }
        moved! { $on => $part(): $($rest)* }
    };
}

moved! { Consensus => reads():
    pub async fn leader_barrier(timeout: Duration) -> Result<(), Failure> = confirm_leadership;
    pub async fn back(namespace: NamespaceId, timeout: Duration) -> Result<(), Failure> = wait_for_namespace;
    pub fn applied() -> watch::Receiver<Progress> = watch_applied;
}

moved! { Consensus => roster():
    pub fn member(id: MemberId) -> Option<Member> = get;
    pub fn members() -> BTreeMap<MemberId, Member> = list;
    pub fn members_since() -> Option<u64> = committed_index;
    pub fn members_at() -> u64 = latest_index;
    pub fn member_states_here() -> Option<Vec<MemberState>> = local_states;
    pub async fn member_states(timeout: Duration) -> Result<Vec<MemberState>, Failure> = fetch_states;
    pub fn about() -> About = describe_self;
    pub async fn about_members(timeout: Duration) -> BTreeMap<MemberId, About> = describe_all;
    pub fn note_db_bytes(bytes: u64) = set_db_bytes;
    pub fn has_member(id: MemberId) -> Option<bool> = contains;
    pub async fn removed() = wait_until_removed;
    pub fn voters() -> BTreeSet<MemberId> = voters;
    pub fn find_member(id_or_name: &str) -> Option<(MemberId, Member)> = find;
}

moved! { Consensus => leader():
    pub fn leading() -> watch::Receiver<Option<u64>> = watch_term;
    pub fn leadership() -> (u64, Option<MemberId>) = term_and_leader;
    pub fn leader_name() -> Option<Arc<str>> = name;
    pub fn was_offered_the_lead() -> bool = take_offer;
    pub async fn forsaken() = wait_until_leaderless;
    pub async fn leave() = resign;
    pub async fn hand_over() = transfer;
}

moved! { Consensus => membership():
    pub async fn bootstrap(members: BTreeMap<MemberId, Member>) -> Result<(), Fault> = bootstrap;
    pub async fn change(change: Change, timeout: Duration) -> Result<MemberId, Failure> = change;
    pub async fn take_in(id: MemberId, member: Member, timeout: Duration) -> Result<MemberId, Failure> = add_joining;
}

moved! { Consensus => questions():
    pub fn answer_as_leader(handler: LeaderHandler) = set_leader_handler;
    pub fn answer_others(handler: MemberHandler) = set_member_handler;
    pub async fn ask_leader(question: Bytes, timeout: Duration) -> Result<Bytes, Failure> = ask_leader;
    pub async fn ask_others(question: Bytes, timeout: Duration) -> Vec<Bytes> = ask_others;
}

moved! { Consensus => integrity():
    pub fn standing() -> Standing = standing;
}

moved! { Consensus => restores():
    pub(crate) async fn stage_where_possible(staged: &Staged) -> Result<Vec<String>, Failure> = stage_on_others;
    pub(crate) fn ensure_staged_enough(missing_voters: &[String]) -> Result<(), Failure> = ensure_enough_staged;
    pub async fn unstage(digest: [u8; 32]) = unstage;
    pub(crate) async fn activate_with(policy: LeasePolicy, digest: [u8; 32], namespace: NamespaceId, wall_ms: u64) -> Result<Revision, Failure> = activate;
}

moved! { Consensus => storage():
    pub async fn logged(from: u64, bytes_max: usize) -> Result<Option<Vec<WalEntry>>, Fault> = read_log;
    pub fn first_logged() -> u64 = first_log_index;
    pub fn state_hash_noted(at: LogPosition) -> Option<u128> = recorded_state_hash;
    pub async fn trigger_snapshot(timeout: Duration) -> Result<LogPosition, Failure> = write_snapshot;
    pub fn snapshot_failure() -> Option<String> = snapshot_failure;
    pub fn disk_stalled() -> Option<Duration> = stalled_for;
    pub async fn image_of(namespace: NamespaceId) -> Result<(Revision, RawSnapshot), Failure> = export_namespace;
}

moved! { Consensus => responder():
    pub async fn answer(request: Bytes) -> Result<Bytes, TransportError> = answer;
    pub fn answer_stream(lane: Lane, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Result<Bytes, TransportError>> = answer_stream;
}

impl Consensus {
    pub async fn stage(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<Staged, Failure> {
        self.restores().stage(import, namespace, |_| ()).await.map(|(staged, ())| staged)
    }

    pub async fn stage_elsewhere(&self, staged: &Staged) -> Result<(), Failure> {
        self.restores().ensure_enough_staged(&self.restores().stage_on_others(staged).await?)
    }

    pub async fn activate(&self, digest: [u8; 32], namespace: NamespaceId, wall_ms: u64) -> Result<Revision, Failure> {
        self.restores().activate(LeasePolicy::Drop, digest, namespace, wall_ms).await
    }

    pub(crate) async fn stage_and_inspect<T>(
        &self,
        import: VerifiedImport,
        namespace: NamespaceId,
        inspect: impl FnOnce(&Machines) -> T,
    ) -> Result<(Staged, T), Failure> {
        self.restores().stage(import, namespace, inspect).await
    }
}
