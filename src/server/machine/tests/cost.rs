//! Benchmarks. Run them by hand with optimisation:
//! `cargo test --release --package tenure-machine tests::cost -- --ignored --nocapture`.
//!
//! Times are this thread's CPU time, so that a busy machine does not distort them.
#![expect(clippy::print_stdout, reason = "tells what it measured")]

use super::generate::TestRng;
use super::support::{anonymous_proposal, get_op, image_blocks};
use crate::{Machine, Options};
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::log::{Batch, Command, Op, Txn};
use tenure_model::{Caller, Fault, KeyRange, LeaseChoice, LogPosition, PutOp, RangeOp, Revert, Reverted, limits};
use tenure_storage::blocks::{BlockOptions, BlockStore};
use tenure_storage::sled::SledEngine;

const KEYS: u64 = 1_000_000;
const BATCH: u64 = 64;
/// The size of a busy server's batches.
const SMALL_BATCH: u64 = 12;
const FEW_KEYS: u64 = 10_000;

fn open_block_store(dir: &std::path::Path) -> Arc<BlockStore> {
    let fatal = Arc::new(|fault: &Fault| panic!("the block store failed: {fault}"));
    Arc::new(BlockStore::new(Arc::new(SledEngine::wipe_and_open(dir).unwrap()), BlockOptions::new(fatal)).unwrap())
}

/// Nanoseconds that this thread has been on a CPU.
fn cpu_ns() -> u64 {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    statistics.split_whitespace().next().unwrap().parse().unwrap()
}

struct CpuInstant(u64);

impl CpuInstant {
    fn now() -> Self {
        Self(cpu_ns())
    }

    fn elapsed(&self) -> std::time::Duration {
        std::time::Duration::from_nanos(cpu_ns() - self.0)
    }
}

fn rss_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
    statm.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 4096
}

fn scattered_key(n: u64) -> Bytes {
    // Scattered over the key space.
    format!("app/{:028x}", u128::from(n.wrapping_mul(0x9e37_79b9_7f4a_7c15))).into_bytes().into()
}

/// Returns batches of puts, encoded as they are in the log.
fn encode_put_batches(keys: impl Iterator<Item = u64>, fill: u8) -> impl Iterator<Item = Vec<u8>> {
    encode_put_batches_of_size(BATCH, keys, fill)
}

fn encode_put_batches_of_size(size: u64, keys: impl Iterator<Item = u64>, fill: u8) -> impl Iterator<Item = Vec<u8>> {
    let mut keys = keys.peekable();
    std::iter::from_fn(move || {
        keys.peek()?;
        let proposals = keys
            .by_ref()
            .take(size as usize)
            .map(|n| {
                let put = Op::Put(PutOp {
                    key: scattered_key(n),
                    value: vec![fill; 256].into(),
                    content_type: None,
                    lease: LeaseChoice::Detach,
                    prev_kv: false,
                    ignore_value: false,
                });
                anonymous_proposal(Command::Txn(Txn { success: vec![put], ..Txn::default() }))
            })
            .collect();
        Some(Batch { proposed_at_ms: 1, elapsed_ms: 1, proposals }.encode().unwrap())
    })
}

struct Loader {
    index: u64,
    apply_ns: u128,
    puts: u128,
}

impl Loader {
    fn apply_and_time(&mut self, machine: &mut Machine, batches: impl Iterator<Item = Vec<u8>>, what: &str) {
        (self.apply_ns, self.puts) = (0, 0);
        for bytes in batches {
            self.index += 1;
            let batch: Batch = Batch::decode(&bytes).unwrap();
            self.puts += batch.proposals.len() as u128;
            let start = CpuInstant::now();
            machine.apply_batch(LogPosition { term: 1, node: 1, index: self.index }, &batch).unwrap();
            self.apply_ns += start.elapsed().as_nanos();
        }
        println!("{what}: {} ns per put", self.apply_ns / self.puts);
    }
}

fn large_quota_options() -> Options {
    Options { quota_bytes: u64::MAX / 4, ..Options::default() }
}

fn new_machine_and_loader(dir: &std::path::Path) -> (Machine, Loader) {
    (Machine::new(open_block_store(&dir.join("a")), &large_quota_options()), Loader { index: 0, apply_ns: 0, puts: 0 })
}

#[test]
#[ignore = "measures; takes a minute"]
fn of_a_million_keys() {
    let dir = tempfile::tempdir().unwrap();
    let before = rss_bytes();
    let (mut machine, mut loader) = new_machine_and_loader(dir.path());
    loader.apply_and_time(&mut machine, encode_put_batches(0..KEYS, b'a'), "new keys");
    println!("RSS per key: {} bytes", (rss_bytes() - before) / KEYS);
    let mut dice = TestRng(1);
    let scattered: Vec<u64> = (0..200_000).map(|_| dice.below(KEYS)).collect();
    loader.apply_and_time(&mut machine, encode_put_batches(scattered.into_iter(), b'b'), "scattered overwrites");
    loader.apply_and_time(&mut machine, encode_put_batches((0..200_000).map(|_| 7), b'c'), "one hot key");
    let view = machine.reader().view();
    let anybody = Caller::Anonymous;
    let start = CpuInstant::now();
    for _ in 0..100_000 {
        let Op::Range(op) = get_op(std::str::from_utf8(&scattered_key(dice.below(KEYS))).unwrap()) else {
            unreachable!()
        };
        assert_eq!(view.range(&anybody, &op).unwrap().kvs.len(), 1);
    }
    println!("point read: {} ns", start.elapsed().as_nanos() / 100_000);
    let start = CpuInstant::now();
    for _ in 0..100 {
        let op = RangeOp {
            limit: 1000,
            ..RangeOp::at_latest_revision(KeyRange { start: scattered_key(dice.below(KEYS)), end: None })
        };
        view.range(&anybody, &op).unwrap();
    }
    println!("range of 1000: {} us", start.elapsed().as_micros() / 100);
    drop(view);
    let start = CpuInstant::now();
    let revision = machine.reader().view().revision();
    let batch =
        Batch { proposed_at_ms: 2, elapsed_ms: 2, proposals: vec![anonymous_proposal(Command::Compact { revision })] };
    machine.apply_batch(LogPosition { term: 1, node: 1, index: loader.index + 1 }, &batch).unwrap();
    let (mut steps, mut longest) = (0, 0);
    loop {
        let step = CpuInstant::now();
        let more = machine.trim_step(1000).unwrap();
        longest = longest.max(step.elapsed().as_micros());
        steps += 1;
        if !more {
            break;
        }
    }
    println!("compaction: {} ms in {steps} steps, the longest {longest} us", start.elapsed().as_millis());
    measure_image_and_restore(&machine, &dir.path().join("b"));
}

/// Measures overwrites of a small set of keys.
#[test]
#[ignore = "measures; takes a minute"]
fn of_few_keys() {
    let dir = tempfile::tempdir().unwrap();
    let (mut machine, mut loader) = new_machine_and_loader(dir.path());
    loader.apply_and_time(&mut machine, encode_put_batches(0..FEW_KEYS, b'a'), "new keys");
    let mut dice = TestRng(1);
    for round in 1..=5 {
        let keys: Vec<u64> = (0..100_000).map(|_| dice.below(FEW_KEYS)).collect();
        loader.apply_and_time(
            &mut machine,
            encode_put_batches_of_size(SMALL_BATCH, keys.into_iter(), b'b'),
            &format!("overwrites {round}"),
        );
    }
}

/// Measures how long apply blocks while it reverts up to ten thousand keys out of a million, and the cost of finding
/// the revision at a time.
#[test]
#[ignore = "measures; takes a minute"]
fn of_a_large_revert() {
    let dir = tempfile::tempdir().unwrap();
    let (mut machine, mut loader) = new_machine_and_loader(dir.path());
    loader.apply_and_time(&mut machine, encode_put_batches(0..KEYS, b'a'), "new keys");
    for keys in [100, 1000, limits::REVERT_KEYS_MAX as u64] {
        for round in 0..5 {
            let seen = machine.reader().view().revision();
            let value = || Some((vec![b'r'; 100].into(), Some("application/json".to_owned())));
            let mut changes: Vec<Reverted> =
                (0..keys).map(|n| Reverted { key: scattered_key(n * 97 + round), value: value() }).collect();
            changes.sort_by(|one, next| one.key.cmp(&next.key));
            let revert = Revert { range: KeyRange::prefix("app/"), seen, leased: false, changes };
            let batch = Batch {
                proposed_at_ms: 1,
                elapsed_ms: 1,
                proposals: vec![anonymous_proposal(Command::Revert(revert))],
            };
            let bytes = batch.encode().unwrap();
            loader.index += 1;
            let start = CpuInstant::now();
            let batch: Batch = Batch::decode(&bytes).unwrap();
            let decoded = start.elapsed();
            let applied = machine.apply_batch(LogPosition { term: 1, node: 1, index: loader.index }, &batch).unwrap();
            println!(
                "revert of {keys}: {} us, of which {} to decode",
                start.elapsed().as_micros(),
                decoded.as_micros()
            );
            assert!(applied.outcomes[0].result.is_ok());
        }
    }
    let view = machine.reader().view();
    let start = CpuInstant::now();
    for at_ms in 0..1000 {
        view.find_revisions_at(at_ms, 1000).unwrap();
    }
    println!("revision at a time: {} us", start.elapsed().as_micros() / 1000);
}

/// Measures the cost of leases on keys that already exist. The leader's lessor takes 64 bytes more per lease.
#[test]
#[ignore = "measures; takes a minute"]
fn of_a_million_leases() {
    let dir = tempfile::tempdir().unwrap();
    let (mut machine, mut loader) = new_machine_and_loader(dir.path());
    loader.apply_and_time(&mut machine, encode_put_batches(0..KEYS, b'a'), "new keys");
    let before = rss_bytes();
    let id = |n: u64| i64::try_from(n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 1).unwrap() | 1;
    let mut ns = 0;
    for first in (0..KEYS).step_by(BATCH as usize) {
        let set = |n| anonymous_proposal(Command::TtlSet { key: scattered_key(n), id: id(n), ttl_ms: 60_000 });
        let proposals = (first..first + BATCH).map(set).collect();
        loader.index += 1;
        let start = CpuInstant::now();
        let batch = Batch { proposed_at_ms: 1, elapsed_ms: 1, proposals };
        let applied = machine.apply_batch(LogPosition { term: 1, node: 1, index: loader.index }, &batch).unwrap();
        ns += start.elapsed().as_nanos();
        assert!(applied.outcomes.iter().all(|outcome| outcome.result.is_ok()));
    }
    assert_eq!(machine.reader().view().stats().leases, KEYS);
    println!("{} ns per lease; RSS per lease: {} bytes", ns / u128::from(KEYS), (rss_bytes() - before) / KEYS);
}

fn measure_image_and_restore(machine: &Machine, dir: &std::path::Path) {
    let start = CpuInstant::now();
    let blocks = image_blocks(machine);
    let bytes: usize = blocks.iter().map(Bytes::len).sum();
    println!("image: {} ms, {bytes} bytes", start.elapsed().as_millis());
    let before = rss_bytes();
    let start = CpuInstant::now();
    let restored = Machine::restore(open_block_store(dir), &large_quota_options(), blocks.into_iter().map(Ok)).unwrap();
    println!("restore: {} ms", start.elapsed().as_millis());
    println!("RSS of the restored per key: {} bytes", (rss_bytes().saturating_sub(before)) / KEYS);
    assert_eq!(restored.reader().view().state_hash(), machine.reader().view().state_hash());
}
