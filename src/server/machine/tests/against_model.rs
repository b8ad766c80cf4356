//! Compares the machine with the naive model under random proposals, interleaved with compaction, trims, restores and
//! reads. Also applies the same log in different ways.

use super::generate::{TestRng, random_key, random_next_time_ms, random_proposal, random_range, random_range_op};
use super::model::{Model, ModelEvent, ModelLease, expected_listing};
use super::support::{Rig, image_blocks, restore_machine};
use crate::read::{ReadSource, iter_live_keys};
use crate::state::hash::{self, HashSum};
use crate::state::index::Direction;
use crate::state::{leases, root};
use crate::{LeaseInfo, Machine, Options, View, validate_command};
use bytes::Bytes;
use std::hash::{BuildHasher, Hasher};
use tenure_model::log::{Batch, Command, Proposal, Reply};
use tenure_model::{
    Caller, Delimiter, Failure, HistoryItem, HistoryOp, KeyRange, KeyValue, ListOp, LogPosition, RangeSort, Rejection,
    RevisionEvents, SortOrder,
};
use tenure_test_support::settings::short_or_long;

const ANYBODY: Caller = Caller::Anonymous;

/// Returns fixed seeds plus fresh random ones. Set `TENURE_SEED` to rerun a single seed.
pub(super) fn choose_seeds(fixed: u64, fresh: u64) -> Vec<u64> {
    if let Ok(seed) = std::env::var("TENURE_SEED") {
        return vec![seed.parse().expect("TENURE_SEED is a number")];
    }
    let random = std::collections::hash_map::RandomState::new().build_hasher().finish();
    (0..fixed).chain((0..fresh).map(|n| random.wrapping_add(n))).collect()
}

/// Prints the seed when its test fails.
pub(super) struct PrintSeedOnPanic(pub(super) u64);

impl Drop for PrintSeedOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            #[expect(clippy::print_stderr, reason = "the seed of a failed test")]
            {
                eprintln!("failed with TENURE_SEED={}", self.0);
            }
        }
    }
}

fn random_options(dice: &mut TestRng) -> Options {
    Options {
        value_cache_bytes: dice.pick(&[0, 2000, 1 << 20]),
        idempotency_records_max: dice.pick(&[3, 1000]),
        ..Options::default()
    }
}

// Split into two tests so that they run in parallel.
#[test]
fn the_machine_agrees_with_the_model() {
    compare_with_model(choose_seeds(short_or_long(10, 100), 0));
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn the_machine_agrees_with_the_model_on_new_seeds() {
    compare_with_model(choose_seeds(0, short_or_long(10, 100)));
}

fn compare_with_model(seeds: Vec<u64>) {
    let mut only_read = 0;
    for seed in seeds {
        let _announce = PrintSeedOnPanic(seed);
        let mut dice = TestRng(seed);
        let options = random_options(&mut dice);
        let mut model = Model::new(options.quota_bytes, options.idempotency_records_max);
        let mut rig = Rig::with_options(options);
        let mut applied = 0;
        while applied < 520 {
            // Alternate between two terms: only a change of term matters, and the generator proposes in both.
            rig.term = if dice.one_in(8) { 3 - rig.term } else { rig.term };
            rig.now_ms = random_next_time_ms(&mut dice, rig.now_ms);
            let proposals: Vec<Proposal> =
                (0..=dice.below(4)).map(|_| random_proposal(&mut dice, model.revision)).collect();
            applied += proposals.len();
            only_read += usize::from(apply_and_compare_batch(&mut rig, &mut model, &proposals));
            match dice.below(12) {
                0 => drop(rig.machine.trim_step(1 + dice.below(20) as usize).unwrap()),
                1 => assert_reads_match(&rig, &model, &mut dice),
                2 => assert_listings_match(&rig, &model, &mut dice),
                3 => assert_histories_match(&rig, &model, &mut dice),
                _ => {}
            }
            if dice.one_in(60) {
                rig.trim_fully();
            }
            if dice.one_in(60) {
                rig = rig.restore_copy();
            }
            if dice.one_in(30) {
                assert_whole_state_matches(&rig, &model);
            }
        }
        assert_whole_state_matches(&rig, &model);
        rig.trim_fully();
        assert_whole_state_matches(&rig, &model);
    }
    assert!(only_read > 0, "no transaction was one that only reads");
}

/// Applies a batch to both machine and model, and compares them. Returns whether the first proposal was a read-only
/// transaction.
fn apply_and_compare_batch(rig: &mut Rig, model: &mut Model, proposals: &[Proposal]) -> bool {
    let before = model.revision;
    let read = run_first_proposal_as_read(&rig.machine.reader().view(), proposals);
    let applied = rig.apply(proposals.to_vec());
    if let Some(read) = &read {
        assert_eq!(Some(read), applied.outcomes.first().map(|outcome| &outcome.result), "{:#?}", proposals.first());
    }
    for (proposal, outcome) in proposals.iter().zip(&applied.outcomes) {
        let (result, replayed) = model.apply((rig.term, rig.now_ms), proposal);
        assert_eq!((&outcome.result, outcome.replayed), (&result, replayed), "{proposal:#?}");
    }
    assert_eq!(applied.revision, model.revision);
    let view = rig.machine.reader().view();
    assert_eq!(view.revision(), model.revision);
    assert_events_match(&view, model, &applied.events, before + 1, 0);
    read.is_some()
}

/// Runs the first proposal on a view, without the log, if it is a read-only transaction.
fn run_first_proposal_as_read(view: &View, proposals: &[Proposal]) -> Option<Result<Reply, Rejection>> {
    let valid =
        proposals.first().filter(|proposal| proposal.fences.is_empty() && validate_command(&proposal.command).is_ok());
    let Some(Proposal { caller, idempotency: None, command: Command::Txn(txn), .. }) = valid else { return None };
    let read = match view.run_read_only_txn(caller, txn) {
        Ok(reply) => reply.map(|reply| Ok(Reply::Txn(reply))),
        Err(Failure::Rejected(rejection)) => Some(Err(rejection)),
        Err(other) => panic!("{other:?}"),
    };
    assert_eq!(read.is_some(), view.would_only_read(caller, txn));
    read
}

/// Compares events with the model's. Previous versions are expected only at revisions above `prev_above`.
fn assert_events_match(view: &View, model: &Model, events: &[RevisionEvents], from: i64, prev_above: i64) {
    let revisions: Vec<i64> = events.iter().map(|events| events.revision).collect();
    let expected: Vec<i64> = (from..).take(events.len()).collect();
    assert_eq!(revisions, expected);
    for RevisionEvents { revision, events, .. } in events {
        let expected = &model.events[revision];
        assert_eq!(events.len(), expected.len());
        for (event, ModelEvent { kind, kv, prev }) in events.iter().zip(expected) {
            assert_eq!((&event.kind, &event.kv), (kind, kv));
            assert_eq!(event.prev.is_some(), prev.is_some() && *revision > prev_above, "at {revision}");
            // Compaction may have come right after, in the same batch.
            if let (Some(place), Some(prev)) = (event.prev, prev)
                && *revision > model.compacted
            {
                assert_eq!(view.read_previous_version(place).unwrap(), *prev);
            }
        }
    }
}

/// Compares all readable events in `targets` with the model's.
fn assert_filtered_events_match(view: &View, model: &Model, targets: &[KeyRange]) {
    let shown = |kv: &KeyValue| targets.iter().any(|target| target.contains_visible(&kv.key));
    let (mut told, mut next) = (Vec::new(), model.compacted);
    while next <= model.revision {
        let page = view.events_in_ranges(targets, next, 7).unwrap();
        assert!(page.upto >= next && page.upto <= model.revision);
        assert!(page.revisions.iter().all(|events| (next..=page.upto).contains(&events.revision)));
        for RevisionEvents { revision, events, .. } in page.revisions {
            assert!(!events.is_empty());
            told.extend(events.iter().map(|event| (revision, event.kind.clone(), event.kv.clone())));
        }
        next = page.upto + 1;
    }
    let expected = model.events.range(model.compacted..).flat_map(|(revision, events)| {
        let events = events.iter().filter(|event| shown(&event.kv));
        events.map(|event| (*revision, event.kind.clone(), event.kv.clone()))
    });
    assert_eq!(told, expected.collect::<Vec<_>>());
}

fn assert_reads_match(rig: &Rig, model: &Model, dice: &mut TestRng) {
    let view = rig.machine.reader().view();
    for _ in 0..20 {
        let op = random_range_op(dice, model.revision);
        let expected = model.read_range(&model.state, &op);
        match (view.range(&ANYBODY, &op), expected) {
            (Ok(found), Ok(expected)) => assert_eq!(found, expected, "{op:?}"),
            (Err(Failure::Rejected(found)), Err(expected)) => assert_eq!(found, expected),
            other => panic!("{op:?}: {other:?}"),
        }
        let (key, revision) = (random_key(dice), op.revision);
        if let Some(keys) = model.keys_at_revision(revision) {
            assert_eq!(view.get(&ANYBODY, &key, revision).unwrap(), keys.get(&key).cloned());
        }
    }
}

fn assert_listings_match(rig: &Rig, model: &Model, dice: &mut TestRng) {
    let view = rig.machine.reader().view();
    for _ in 0..10 {
        let range = if dice.one_in(2) { KeyRange::all() } else { random_range(dice) };
        let revision = if dice.one_in(2) { 0 } else { dice.random_revision(model.revision) };
        let Some(keys) = model.keys_at_revision(revision) else { continue };
        let delimiter = dice.one_in(2).then(|| Delimiter {
            bytes: dice.pick(&[Bytes::from("/"), Bytes::from("x/"), Bytes::from_static(b"\xff")]),
            prefix_len: dice.pick(&[0, 0, 1, 2]),
        });
        let after = if dice.one_in(3) { dice.random_revision(model.revision) } else { 0 };
        let order = dice.pick(&[SortOrder::Ascending, SortOrder::Descending]);
        let grouping = delimiter.as_ref().map(|delimiter| (&delimiter.bytes[..], delimiter.prefix_len));
        let expected = expected_listing(&keys, &range, after, grouping, order);
        let mut op = ListOp {
            range,
            resume: None,
            revision,
            limit: 1 + dice.below(7),
            bytes_max: dice.pick(&[1, 300, 1 << 20]),
            keys_only: false,
            count: true,
            count_only: false,
            delimiter,
            modified_after: (after > 0).then_some(after),
            order,
            sort: RangeSort::Key,
        };
        let mut items = Vec::new();
        let mut prefixes = Vec::new();
        loop {
            let page = view.list(&ANYBODY, &op).unwrap();
            let entries = page.items.len() + page.prefixes.len();
            assert!(entries as u64 <= op.limit && (entries > 0 || page.next.is_none()));
            assert_eq!(page.count, Some(keys.keys().filter(|key| op.range.contains_visible(key)).count() as u64));
            assert_eq!(page.more, page.next.is_some());
            items.extend(page.items);
            prefixes.extend(page.prefixes);
            op.resume = page.next;
            if op.resume.is_none() {
                break;
            }
        }
        let expected_items: Vec<_> = expected.iter().filter_map(|entry| entry.as_ref().ok().copied()).collect();
        let expected_prefixes: Vec<_> = expected.iter().filter_map(|entry| entry.as_ref().err()).collect();
        assert_eq!(items.iter().collect::<Vec<_>>(), expected_items, "{op:?}");
        assert_eq!(prefixes.iter().collect::<Vec<_>>(), expected_prefixes, "{op:?}");
    }
}

fn assert_histories_match(rig: &Rig, model: &Model, dice: &mut TestRng) {
    let view = rig.machine.reader().view();
    for _ in 0..10 {
        let key = random_key(dice);
        let expected = model.key_history(&key);
        let mut op = HistoryOp { key, limit: 1 + dice.below(5), before: None, keys_only: false };
        let mut found = Vec::new();
        loop {
            let Some(page) = view.history(&ANYBODY, &op).unwrap() else {
                assert!(expected.is_empty());
                break;
            };
            assert!(!expected.is_empty());
            found.extend(page.items);
            if !page.more {
                break;
            }
            op.before = found.last().map(|item| match item {
                HistoryItem::Put(kv, _) => kv.mod_revision,
                HistoryItem::Delete { revision, .. } => *revision,
            });
        }
        assert_eq!(format!("{found:?}"), format!("{expected:?}"));
    }
}

/// Checks the whole state: all readable events, leases, sizes, and the recomputed hash.
fn assert_whole_state_matches(rig: &Rig, model: &Model) {
    let view = rig.machine.reader().view();
    assert!(view.events(model.compacted - 1, 10).is_err() || model.compacted == 0);
    let mut from = model.compacted;
    while from <= model.revision.max(1) {
        let events = view.events(from, 7).unwrap();
        let Some(last) = events.last() else { break };
        assert_events_match(&view, model, &events, from.max(2), model.compacted);
        from = last.revision + 1;
    }
    assert_eq!(from.max(2), model.revision + 1);
    match model.revision % 3 {
        0 => assert_filtered_events_match(&view, model, &[KeyRange::prefix("d/")]),
        1 => assert_filtered_events_match(&view, model, &[KeyRange::all()]),
        _ => assert_filtered_events_match(&view, model, &[KeyRange::prefix("_tenure/"), KeyRange::key("a")]),
    }
    let leases = view.leases(0, 1000).into_iter().map(|lease| {
        let LeaseInfo { id, ttl_ms, implicit, checkpoint_ms, generation, label } = lease;
        let label = label.as_deref().cloned().unwrap_or_default();
        (id, ModelLease { ttl_ms, implicit, remaining_ms: checkpoint_ms, generation, label })
    });
    assert_eq!(leases.collect::<Vec<_>>(), model.state.leases.clone().into_iter().collect::<Vec<_>>());
    for id in model.state.leases.keys() {
        let attached: Vec<_> = model.state.keys.values().filter(|kv| kv.lease == *id).map(|kv| &kv.key).collect();
        assert_eq!(view.lease_keys(&ANYBODY, *id, 1000).iter().collect::<Vec<_>>(), attached);
    }
    let stats = view.stats();
    assert_eq!(stats.keys, model.state.keys.len() as u64);
    assert_eq!(stats.live_bytes, model.live_bytes());
    assert_eq!(stats.retained_bytes, model.retained_bytes());
    assert_eq!(stats.idempotency_records, model.idempotency_record_count() as u64);
    assert_eq!(stats.used_bytes, model.used_bytes());
    assert_recomputed_hash_matches(rig);
    let in_slots: u64 =
        rig.machine.root.index.iter(&KeyRange::all(), Direction::Forward, 0).map(|key| key.counted_bytes()).sum();
    assert_eq!(stats.cached_value_bytes, in_slots);
    let restored = rig.restore_copy();
    let copy = restored.machine.reader().view();
    assert_eq!(copy.state_hash(), view.state_hash());
    assert_eq!((copy.applied(), copy.stats().used_bytes), (view.applied(), stats.used_bytes));
}

fn assert_recomputed_hash_matches(rig: &Rig) {
    let root = &rig.machine.root;
    let source = ReadSource { root, pending: &[], newest: root.numbers.revision, mask: None };
    let mut sum = HashSum::default();
    for range in [KeyRange::all(), KeyRange::prefix("_tenure/")] {
        for live in iter_live_keys(root, &range, Direction::Forward, root.numbers.revision, 0) {
            sum.add(hash::hash_record(&source.fetch_record(live.place).unwrap()));
            if live.key.lease() != 0 {
                sum.add(leases::attachment_hash(live.key.lease(), live.key.key()));
            }
        }
    }
    for (id, lease) in root.leases.iter() {
        sum.add(leases::lease_hash(id, &lease));
    }
    for record in root.idempotency.iter() {
        sum.add(record.hash());
    }
    sum.add(root.idempotency.clock_offset().unwrap().hash());
    if let Some(bytes) = root.value_bytes_max {
        sum.add(root::value_limit_hash(bytes));
    }
    assert_eq!(sum, root.sum);
}

/// One log gives the same outcomes and state whether it is applied one proposal at a time or in batches, and wherever
/// it is restored from an image or trimmed.
#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn batching_restores_and_trims_do_not_change_the_result() {
    for seed in choose_seeds(short_or_long(1, 12), short_or_long(1, 4)) {
        let _announce = PrintSeedOnPanic(seed);
        let mut dice = TestRng(seed);
        let settings = random_options(&mut dice);
        let mut now_ms = 1_000_000;
        let log: Vec<(u64, Proposal)> = (0..800)
            .map(|at| {
                now_ms = random_next_time_ms(&mut dice, now_ms);
                (now_ms, random_proposal(&mut dice, 2 + at / 3))
            })
            .collect();
        let cache = |bytes| Options { value_cache_bytes: bytes, ..settings.clone() };
        let (outcomes, last) = apply_log(&log, 1, &cache(1 << 20), &mut TestRng(0), false);
        for (most, bytes) in [(1, 0), (7, 3000), (64, 1 << 20), (256, 0)] {
            let (others, other) = apply_log(&log, most, &cache(bytes), &mut dice, true);
            assert_eq!(outcomes, others);
            let (a, b) = (last.reader().view(), other.reader().view());
            assert_eq!((a.state_hash(), a.revision()), (b.state_hash(), b.revision()));
            let everything = tenure_model::RangeOp::at_latest_revision(KeyRange::all());
            assert_eq!(a.range(&ANYBODY, &everything).unwrap(), b.range(&ANYBODY, &everything).unwrap());
            assert_eq!(a.stats().used_bytes, b.stats().used_bytes);
            let from = a.compacted_revision();
            let events = |view: &View| format!("{:?}", view.events(from, usize::MAX).unwrap());
            assert_eq!(events(&a), events(&b));
        }
    }
}

fn apply_log(
    log: &[(u64, Proposal)],
    most: usize,
    options: &Options,
    dice: &mut TestRng,
    disturbed: bool,
) -> (Vec<tenure_model::log::Outcome>, Machine) {
    let mut machine = Machine::new(super::support::new_block_store(), options);
    let mut outcomes = Vec::new();
    let mut index = 0;
    for at_one_time in log.chunk_by(|a, b| a.0 == b.0) {
        for chunk in at_one_time.chunks(most) {
            index += 1;
            let proposals = chunk.iter().map(|(_, proposal)| proposal.clone()).collect();
            let batch = Batch { proposed_at_ms: chunk[0].0, elapsed_ms: 0, proposals };
            let at = LogPosition { term: 1 + chunk[0].0 / 50_000 % 2, node: 1, index };
            outcomes.extend(machine.apply_batch(at, &batch).unwrap().outcomes);
            if disturbed && dice.one_in(20) {
                machine = restore_machine(options, image_blocks(&machine)).unwrap();
            }
            if disturbed && dice.one_in(5) {
                machine.trim_step(1 + dice.below(50) as usize).unwrap();
            }
        }
    }
    (outcomes, machine)
}
