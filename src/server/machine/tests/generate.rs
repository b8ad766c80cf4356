//! Generates random proposals over a few keys, so that they collide.

use bytes::Bytes;
use tenure_model::log::{Command, Op, Proposal, ReleasedAfter, Txn};
use tenure_model::{
    Caller, ClaimKind, ClaimName, Compare, CompareOp, CompareTarget, DeleteReason, Fence, Idempotency, KeyRange,
    LeaseChoice, LeaseLabel, LeaseRemaining, LeaseStart, PutOp, RangeOp, RangeSort, Rate, Revision, SortOrder,
};

/// A SplitMix64 generator: small, and identical on every platform.
pub(super) struct TestRng(pub(super) u64);

impl TestRng {
    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    pub(super) fn one_in(&mut self, chance: u64) -> bool {
        self.below(chance) == 0
    }

    pub(super) fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize].clone()
    }

    pub(super) fn random_revision(&mut self, current: Revision) -> Revision {
        match self.below(4) {
            0 => 0,
            1 => (current - self.below(8) as i64).max(0),
            _ => self.below(current as u64 + 2) as i64,
        }
    }
}

const KEYS: &[&[u8]] = &[
    b"a",
    b"a\0",
    b"aa",
    b"b",
    b"d/1",
    b"d/2",
    b"d/x/1",
    b"d/x/2",
    b"d/x/y/3",
    b"d0",
    b"e/",
    b"_",
    b"_tenure",
    b"_tenure/locks/l/1",
    b"_tenure/locks/l/2",
    b"_tenure0",
    b"f\xff",
    b"f\xff\xff",
    b"\xff",
    b"\xff\xff",
    b"n1",
    b"n2",
];
const VALUES: &[&[u8]] = &[
    b"",
    b"1",
    b"-7",
    b"9223372036854775807",
    b"text",
    b"{}",
    br#"{"a":1,"b":{"c":"x"}}"#,
    br#"{"a":[1,2]}"#,
    b"\xff\xfe",
];
const PATCHES: &[&[u8]] = &[b"{}", br#"{"a":null}"#, br#"{"b":{"d":true}}"#, br#"{"z":"y"}"#, b"[1]", b"7"];

pub(super) fn random_key(dice: &mut TestRng) -> Bytes {
    // Some keys are far more common than others.
    let count = if dice.one_in(3) { KEYS.len() } else { 6 };
    let key = Bytes::from_static(KEYS[dice.below(count as u64) as usize]);
    if dice.one_in(12) { [&key[..], format!("{:02}", dice.below(60)).as_bytes()].concat().into() } else { key }
}

pub(super) fn random_range(dice: &mut TestRng) -> KeyRange {
    match dice.below(8) {
        0..=3 => KeyRange::key(random_key(dice)),
        4 => KeyRange::prefix(dice.pick(&[&b"d/"[..], b"d/x/", b"_", b"_tenure/", b"a", b"f", b"\xff", b""])),
        5 => KeyRange { start: random_key(dice), end: None },
        6 => KeyRange { start: random_key(dice), end: Some(random_key(dice)) },
        _ => KeyRange::all(),
    }
}

fn random_lease_id(dice: &mut TestRng) -> i64 {
    1 + dice.below(6) as i64
}

fn random_lease_choice(dice: &mut TestRng) -> LeaseChoice {
    match dice.below(10) {
        0 => LeaseChoice::Attach(if dice.one_in(3) { 10 + dice.below(30) as i64 } else { random_lease_id(dice) }),
        1 => LeaseChoice::Implicit { id: 10 + dice.below(30) as i64, ttl_ms: 500 + dice.below(9) * 500 },
        2 | 3 => LeaseChoice::Keep,
        _ => LeaseChoice::Detach,
    }
}

pub(super) fn random_range_op(dice: &mut TestRng, current: Revision) -> RangeOp {
    let mut op = RangeOp::at_latest_revision(random_range(dice));
    op.revision = if dice.one_in(2) { 0 } else { dice.random_revision(current) };
    op.limit = dice.pick(&[0, 0, 1, 2, 5]);
    op.bytes_max = dice.pick(&[0, 0, 0, 1, 200, 400]);
    op.sort = dice.pick(&[
        RangeSort::Key,
        RangeSort::Key,
        RangeSort::Version,
        RangeSort::Create,
        RangeSort::Mod,
        RangeSort::Value,
    ]);
    op.order = dice.pick(&[SortOrder::Ascending, SortOrder::Descending]);
    op.keys_only = dice.one_in(4);
    op.count_only = dice.one_in(8);
    for filter in
        [&mut op.min_mod_revision, &mut op.max_mod_revision, &mut op.min_create_revision, &mut op.max_create_revision]
    {
        *filter = if dice.one_in(8) { dice.random_revision(current) } else { 0 };
    }
    op
}

fn random_fence(dice: &mut TestRng, current: Revision) -> Fence {
    Fence { of: ClaimName::new(ClaimKind::Lock, "l"), token: dice.random_revision(current) }
}

fn random_compare(dice: &mut TestRng, current: Revision) -> Compare {
    if dice.one_in(8) {
        return Compare::from_fence(random_fence(dice, current));
    }
    let target = match dice.below(5) {
        0 => CompareTarget::Version(dice.below(4) as i64),
        1 => CompareTarget::CreateRevision(dice.random_revision(current)),
        2 => CompareTarget::ModRevision(dice.random_revision(current)),
        3 => CompareTarget::Value(Bytes::from_static(dice.pick(VALUES))),
        _ => CompareTarget::Lease(dice.below(6) as i64),
    };
    use CompareOp::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let op = dice.pick(&[Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual]);
    Compare { range: random_range(dice), op, target }
}

fn random_op(dice: &mut TestRng, current: Revision, depth: u32) -> Op {
    match dice.below(18) {
        17 => Op::Session {
            id: random_lease_id(dice),
            ttl_ms: 900 + dice.below(5) * 100,
            label: dice.pick(&[LeaseLabel::default(), LeaseLabel { name: Some("me".into()), metadata: None }]),
            unless: dice.one_in(2).then(|| ReleasedAfter {
                key: random_key(dice),
                after: dice.random_revision(current),
                other_key: dice.one_in(2).then(|| random_key(dice)),
            }),
        },
        16 => {
            let burst = 1 + dice.below(4);
            Op::RateTake {
                key: dice.pick(&[Bytes::from("r"), Bytes::from("n1")]),
                rate: Rate { interval_ns: 1 + dice.below(2_000_000_000), burst },
                cost: dice.below(burst + 2),
                lease: random_lease_id(dice),
            }
        }
        0..=6 => Op::Put(PutOp {
            key: random_key(dice),
            value: if dice.one_in(40) {
                vec![b'v'; 3000 + dice.below(4000) as usize].into()
            } else {
                Bytes::from_static(dice.pick(VALUES))
            },
            content_type: dice.pick(&[None, None, Some("text/plain".into()), Some("application/json".into())]),
            lease: random_lease_choice(dice),
            prev_kv: dice.one_in(2),
            ignore_value: dice.one_in(8),
        }),
        7 | 8 => Op::Delete { range: random_range(dice), prev_kv: dice.one_in(2) },
        9 | 10 => Op::Range(random_range_op(dice, current)),
        11 | 12 => Op::Add {
            key: if dice.one_in(3) { random_key(dice) } else { dice.pick(&[Bytes::from("n1"), Bytes::from("n2")]) },
            by: dice.pick(&[1, -1, 5, i64::MAX, i64::MIN]),
            initial: dice.pick(&[0, 0, 7]),
            min: dice.pick(&[None, None, Some(0), Some(-10)]),
            max: dice.pick(&[None, None, Some(10), Some(-20)]),
            clamp: dice.one_in(2),
            lease: random_lease_choice(dice),
        },
        13 => Op::MergePatch {
            key: random_key(dice),
            patch: Bytes::from_static(dice.pick(PATCHES)),
            prev_kv: dice.one_in(2),
            lease: random_lease_choice(dice),
        },
        _ if depth < 3 => Op::Txn(Box::new(random_txn(dice, current, depth + 1))),
        _ => Op::Delete { range: KeyRange::key(random_key(dice)), prev_kv: false },
    }
}

fn random_txn(dice: &mut TestRng, current: Revision, depth: u32) -> Txn {
    let compares = (0..dice.pick(&[0, 0, 1, 2])).map(|_| random_compare(dice, current)).collect();
    let mut branch = |most: u64| {
        let count = dice.below(most + 1);
        (0..count).map(|_| random_op(dice, current, depth)).collect()
    };
    Txn { compares, success: branch(4), failure: branch(2), reply_limit: None }
}

fn random_lease_command(dice: &mut TestRng) -> Command {
    let ttl_ms = 900 + dice.below(5) * 100;
    let label = LeaseLabel {
        name: dice.pick(&[None, Some("worker".into()), Some(String::new())]),
        metadata: dice.pick(&[None, Some("{}".into()), Some(vec![b'm'; 3000].into())]),
    };
    let any = if dice.one_in(2) { random_lease_id(dice) } else { 10 + dice.below(30) as i64 };
    let term = if dice.one_in(5) { 2 } else { 1 };
    // The lease's generation is unknown here, so try many and let some match.
    let first = dice.below(100);
    let starts = (first..first + 50).map(|generation| LeaseStart { id: any, generation });
    match dice.below(10) {
        0 | 1 => Command::LeaseGrant { id: random_lease_id(dice), ttl_ms },
        2 => Command::LeaseGrantLabelled { id: random_lease_id(dice), ttl_ms, label },
        3 => Command::LeaseExpire { term, leases: starts.collect() },
        4 | 5 => {
            let remaining_ms = dice.below(1000);
            Command::LeaseCheckpoint {
                term,
                leases: starts.map(|start| LeaseRemaining { start, remaining_ms }).collect(),
            }
        }
        6 => Command::LeaseRenew { id: any },
        7 | 8 => Command::TtlSet { key: random_key(dice), id: 10 + dice.below(30) as i64, ttl_ms },
        _ => Command::TtlClear { key: random_key(dice) },
    }
}

fn random_command(dice: &mut TestRng, current: Revision, fences: &mut Vec<Fence>) -> Command {
    match dice.below(100) {
        0..=39 => Command::Txn(Txn { success: vec![random_op(dice, current, 3)], ..Txn::default() }),
        40..=78 => Command::Txn(random_txn(dice, current, 0)),
        80..=89 => random_lease_command(dice),
        90..=93 => Command::LeaseRevoke {
            id: if dice.one_in(2) { random_lease_id(dice) } else { 10 + dice.below(30) as i64 },
            reason: dice.pick(&[DeleteReason::Expired, DeleteReason::LeaseRevoked]),
        },
        79 => {
            fences.push(random_fence(dice, current));
            random_command(dice, current, fences)
        }
        94 | 95 => Command::Compact {
            revision: if dice.one_in(3) { current } else { (current - dice.below(30) as i64).max(0) + 1 },
        },
        96 if dice.one_in(3) => Command::SetValueLimit { bytes: dice.pick(&[8, 30, 30, 1 << 20]) },
        97 => Command::SetQuota { bytes: dice.pick(&[2000, 6000, 20_000, 1 << 30, 1 << 30]) },
        96 => Command::Compact { revision: current },
        _ => Command::RaiseFeatureLevel { level: dice.below(2) as u32 },
    }
}

pub(super) fn random_proposal(dice: &mut TestRng, current: Revision) -> Proposal {
    let caller = dice.pick(&[
        Caller::Anonymous,
        Caller::System,
        Caller::User { name: "ann".into(), auth_revision: 1 },
        Caller::User { name: "bob".into(), auth_revision: 1 },
    ]);
    let idempotency = dice
        .one_in(4)
        .then(|| Idempotency { key: format!("request-{}", dice.below(12)), fingerprint: [dice.below(2) as u8; 16] });
    let mut fences = Vec::new();
    let command = random_command(dice, current, &mut fences);
    Proposal { idempotency, fences, ..Proposal::new(caller, command) }
}

/// Picks the next batch's time: usually soon, sometimes beyond every age limit, sometimes in the past.
pub(super) fn random_next_time_ms(dice: &mut TestRng, now_ms: u64) -> u64 {
    match dice.below(100) {
        0 => now_ms + 700_000,
        1..=10 => now_ms + 5000,
        11..=40 => now_ms + dice.below(900),
        41..=45 => now_ms - dice.below(4000),
        _ => now_ms,
    }
}
