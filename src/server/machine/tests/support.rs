//! Test support: a machine on an in-memory engine, and helpers that build requests.

use crate::apply::AppliedBatch;
use crate::image::restore::RestoredMachines;
use crate::{Machine, Machines, Options, Spill, TrimStep, Verified};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tenure_model::log::{Batch, Command, Op, Outcome, Proposal, Reply, Txn, TxnReply};
use tenure_model::{
    Caller, Compare, CompareOp, CompareTarget, Fault, Idempotency, KeyRange, LeaseChoice, LogPosition, PutOp, RangeOp,
    Rejection, Revision,
};
use tenure_storage::blocks::{BlockOptions, BlockStore};
use tenure_storage::memory::MemoryEngine;
use tenure_storage::simdisk::SimDisk;
use tenure_storage::snapshot::{SnapshotBytes, SnapshotMeta, SnapshotReader, SnapshotStore};

pub(crate) fn new_block_store() -> Arc<BlockStore> {
    let fatal = Arc::new(|fault: &Fault| panic!("the block store failed: {fault}"));
    Arc::new(BlockStore::new(Arc::new(MemoryEngine::new()), BlockOptions::new(fatal)).unwrap())
}

/// A machine, with the term, index and time of its log.
pub(super) struct Rig {
    pub(super) machine: Machine,
    pub(super) term: u64,
    pub(super) index: u64,
    pub(super) now_ms: u64,
    pub(super) options: Options,
}

impl Rig {
    pub(super) fn new() -> Self {
        Self::with_options(Options::default())
    }

    pub(super) fn with_options(options: Options) -> Self {
        Self { machine: Machine::new(new_block_store(), &options), term: 1, index: 0, now_ms: 1_000_000, options }
    }

    pub(super) fn apply(&mut self, proposals: Vec<Proposal>) -> AppliedBatch {
        self.index += 1;
        let at = LogPosition { term: self.term, node: 1, index: self.index };
        let batch = Batch { proposed_at_ms: self.now_ms, elapsed_ms: 0, proposals };
        self.machine.apply_batch(at, &batch).unwrap()
    }

    pub(super) fn apply_for_outcome(&mut self, command: Command) -> Outcome {
        self.apply(vec![anonymous_proposal(command)]).outcomes.remove(0)
    }

    pub(super) fn apply_command(&mut self, command: Command) -> Result<Reply, Rejection> {
        self.apply_for_outcome(command).result
    }

    pub(super) fn apply_proposal(&mut self, proposal: Proposal) -> Result<Reply, Rejection> {
        self.apply(vec![proposal]).outcomes.remove(0).result
    }

    pub(super) fn apply_txn(&mut self, txn: Txn) -> Result<TxnReply, Rejection> {
        match self.apply_command(Command::Txn(txn))? {
            Reply::Txn(reply) => Ok(reply),
            other => panic!("a transaction was answered {other:?}"),
        }
    }

    pub(super) fn apply_ops(&mut self, ops: Vec<Op>) -> Result<TxnReply, Rejection> {
        self.apply_txn(Txn { success: ops, ..Txn::default() })
    }

    /// Puts a key and returns the revision.
    pub(super) fn put(&mut self, key: &str, value: &str) -> Revision {
        self.apply_ops(vec![put_op(key, value)]).unwrap().revision
    }

    pub(super) fn delete(&mut self, range: KeyRange) -> Revision {
        self.apply_ops(vec![Op::Delete { range, prev_kv: false }]).unwrap().revision
    }

    pub(super) fn trim_fully(&mut self) {
        while self.machine.trim_step(3).unwrap() {}
    }

    pub(super) fn read_range(&self, op: &RangeOp) -> tenure_model::RangeReply {
        self.machine.reader().view().range(&Caller::Anonymous, op).unwrap()
    }

    pub(super) fn image_blocks(&self) -> Vec<Bytes> {
        image_blocks(&self.machine)
    }

    pub(super) fn restore_copy(&self) -> Self {
        let machine = restore_machine(&self.options, self.image_blocks()).unwrap();
        Self { machine, options: self.options.clone(), ..*self }
    }
}

/// Returns the machine of `default`, whether or not its table lists other namespaces.
fn into_default_machine(restored: RestoredMachines) -> Machine {
    restored.machines.into_iter().next().unwrap().1
}

impl Machine {
    pub(super) fn restore(
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        RestoredMachines::load(None, store, options, blocks).map(into_default_machine)
    }

    pub(super) fn restore_from_file(
        file: SnapshotBytes,
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        RestoredMachines::load(Some(file), store, options, blocks).map(into_default_machine)
    }

    /// Runs one complete trim step. Returns true if more work is ready now.
    pub(super) fn trim_step(&mut self, budget: usize) -> Result<bool, Fault> {
        match self.reader().trim(budget)? {
            TrimStep::Index(compacted) => self.trim_index(&compacted).finish(),
            TrimStep::More => {}
            TrimStep::Rest => return Ok(false),
        }
        Ok(true)
    }

    /// Whether anything is left to trim, possibly only after readers release it.
    pub(super) fn has_pending_trim(&self) -> bool {
        self.values.trimmed_revision() < self.root.numbers.compacted
    }
}

pub(super) fn image_blocks(machine: &Machine) -> Vec<Bytes> {
    let mut blocks = Vec::new();
    let mut keep = |block: &[u8]| {
        blocks.push(Bytes::copy_from_slice(block));
        Ok(())
    };
    machine.image().write_to(&|| Ok(()), &mut keep).unwrap();
    blocks
}

/// Restores a machine from blocks in memory and from a file, and checks that both agree.
pub(super) fn restore_machine(options: &Options, blocks: Vec<Bytes>) -> Result<Machine, Fault> {
    let file = write_snapshot_file(&blocks);
    assert_verify_agrees_with_restore(options, &blocks);
    let from_memory = Machine::restore(new_block_store(), options, blocks.into_iter().map(Ok));
    let from_file = Machine::restore_from_file(file.random_access_handle(), new_block_store(), options, file);
    let [memory, file] = [&from_memory, &from_file].map(|restored| restored.as_ref().map(Machine::state_hash));
    assert_eq!(format!("{memory:?}"), format!("{file:?}"));
    from_file
}

#[derive(Default)]
struct MemorySpill(BTreeMap<usize, Vec<u8>>);

impl Spill for MemorySpill {
    fn append(&mut self, pile: usize, bytes: &[u8]) -> io::Result<()> {
        self.0.entry(pile).or_default().extend(bytes);
        Ok(())
    }

    fn take(&mut self, pile: usize) -> io::Result<Box<dyn io::Read>> {
        Ok(Box::new(io::Cursor::new(self.0.remove(&pile).unwrap())))
    }
}

/// Checking an image as a stream must accept, refuse and report the same as loading it.
pub(super) fn assert_verify_agrees_with_restore(options: &Options, blocks: &[Bytes]) {
    let read = || blocks.iter().cloned().map(Ok);
    let loaded = Machines::restore(new_block_store(), options, read()).ok();
    let loaded =
        loaded.map(|all| Verified { applied: all.applied(), state_hash: all.state_hash(), keys: all.count_keys() });
    assert_eq!(Machines::verify(new_block_store(), options, read(), &mut MemorySpill::default()).ok(), loaded);
}

pub(super) fn write_snapshot_file(blocks: &[Bytes]) -> SnapshotReader {
    let snapshots = SnapshotStore::open(Arc::new(SimDisk::new()), "/snapshot").unwrap();
    let last = LogPosition { term: 1, node: 1, index: 1 };
    let (membership, extra) = (Bytes::new(), Bytes::new());
    let meta = SnapshotMeta { cluster_id: 1, last, membership, revision: 1, created_wall_ms: 0, extra };
    let mut writer = snapshots.begin_snapshot(meta).unwrap();
    blocks.iter().for_each(|block| writer.write_block(block).unwrap());
    writer.finish().unwrap();
    snapshots.newest_verified().unwrap().snapshot.unwrap().1
}

pub(super) fn anonymous_proposal(command: Command) -> Proposal {
    Proposal::new(Caller::Anonymous, command)
}

pub(super) fn idempotent_proposal(key: &str, fingerprint: u8, command: Command) -> Proposal {
    let idempotency = Some(Idempotency { key: key.into(), fingerprint: [fingerprint; 16] });
    Proposal { idempotency, ..anonymous_proposal(command) }
}

pub(super) fn put_op(key: &str, value: &str) -> Op {
    put_op_with_lease(key, value, LeaseChoice::Detach)
}

pub(super) fn put_op_with_lease(key: &str, value: &str, lease: LeaseChoice) -> Op {
    Op::Put(PutOp {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        content_type: None,
        lease,
        prev_kv: true,
        ignore_value: false,
    })
}

pub(super) fn delete_op(key: &str) -> Op {
    Op::Delete { range: single_key_range(key), prev_kv: true }
}

pub(super) fn get_op(key: &str) -> Op {
    Op::Range(RangeOp::at_latest_revision(single_key_range(key)))
}

pub(super) fn single_key_range(key: &str) -> KeyRange {
    KeyRange::key(Bytes::copy_from_slice(key.as_bytes()))
}

pub(super) fn add_op(key: &str, by: i64) -> Op {
    Op::Add {
        key: Bytes::copy_from_slice(key.as_bytes()),
        by,
        initial: 0,
        min: None,
        max: None,
        clamp: false,
        lease: LeaseChoice::Keep,
    }
}

pub(super) fn build_compare(key: &str, op: CompareOp, target: CompareTarget) -> Compare {
    Compare { range: single_key_range(key), op, target }
}

pub(super) fn build_txn(compares: Vec<Compare>, success: Vec<Op>, failure: Vec<Op>) -> Txn {
    Txn { compares, success, failure, reply_limit: None }
}
