//! Tests the core against a naive oracle on a simulated clock.

use crate::leases::lessor::core::{Deadlines, DueLease, Renewal};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_model::to_millis;
use tenure_test_support::settings::short_or_long;

/// How late a lease may become due, because of rounding to ms at both ends.
const ROUNDING: Duration = Duration::from_millis(2);

#[derive(Debug, Clone)]
enum Step {
    Start {
        id: i64,
        ttl_ms: u64,
    },
    Renew {
        id: i64,
        ttl_ms: u64,
    },
    End {
        id: i64,
    },
    Checkpoint {
        id: i64,
        logged_ms: u64,
    },
    Pass {
        micros: u64,
    },
    /// The clock jumps ahead, as it does after SIGSTOP.
    Gap {
        seconds: u64,
    },
    TakeDue {
        limit: usize,
    },
    /// Settles the taken leases: either all were expired, or none.
    Settle {
        ended: bool,
    },
    /// A new term gives every lease its whole TTL.
    NewTerm,
}

fn arbitrary_step() -> impl Strategy<Value = Step> {
    let id = 1..12_i64;
    let ttl = prop_oneof![1000..1100_u64, 1000..5000_u64, Just(90_000_u64)];
    prop_oneof![
        4 => (id.clone(), ttl.clone()).prop_map(|(id, ttl_ms)| Step::Start { id, ttl_ms }),
        4 => (id.clone(), ttl).prop_map(|(id, ttl_ms)| Step::Renew { id, ttl_ms }),
        1 => id.clone().prop_map(|id| Step::End { id }),
        1 => (id, 0..100_000_u64).prop_map(|(id, logged_ms)| Step::Checkpoint { id, logged_ms }),
        6 => (0..700_000_u64).prop_map(|micros| Step::Pass { micros }),
        1 => (1..200_u64).prop_map(|seconds| Step::Gap { seconds }),
        5 => (1..5_usize).prop_map(|limit| Step::TakeDue { limit }),
        3 => any::<bool>().prop_map(|ended| Step::Settle { ended }),
        1 => Just(Step::NewTerm),
    ]
}

#[derive(Debug, Clone, Copy)]
struct Lease {
    ttl: Duration,
    /// The lease must live at least until this time, regardless of rounding.
    valid_until: Duration,
    is_expiring: bool,
    checkpointed: bool,
}

#[derive(Default)]
struct Oracle {
    core: Deadlines,
    leases: BTreeMap<i64, Lease>,
    now: Duration,
    taken: Vec<DueLease>,
}

impl Oracle {
    fn start_lease(&mut self, id: i64, ttl_ms: u64) {
        self.core.start_lease(id, ttl_ms, false, self.now);
        let ttl = Duration::from_millis(ttl_ms);
        self.leases.insert(id, Lease { ttl, valid_until: self.now + ttl, is_expiring: false, checkpointed: false });
    }

    fn renew(&mut self, id: i64, ttl_ms: u64) {
        let renewal = self.core.renew(id, ttl_ms, self.now);
        let Some(lease) = self.leases.get_mut(&id) else {
            assert_eq!(renewal, Renewal::Unknown);
            return;
        };
        if lease.is_expiring {
            assert_eq!(renewal, Renewal::Expiring);
        } else if lease.checkpointed {
            assert_eq!(renewal, Renewal::MustLog);
        } else {
            assert_eq!(renewal, Renewal::Renewed);
            lease.valid_until = lease.valid_until.max(self.now + Duration::from_millis(ttl_ms));
        }
    }

    fn take_due_and_check(&mut self, limit: usize) {
        if !self.taken.is_empty() {
            return;
        }
        self.taken = self.core.take_due(self.now, limit);
        assert!(self.taken.len() <= limit);
        for due in &self.taken {
            let lease = self.leases.get_mut(&due.id).expect("only what exists is due");
            assert!(
                !lease.is_expiring && lease.valid_until <= self.now,
                "{due:?} is early: {lease:?} at {:?}",
                self.now
            );
            assert!(Duration::from_millis(due.deadline_ms) >= lease.valid_until);
            lease.is_expiring = true;
        }
        let left =
            self.leases.values().filter(|lease| !lease.is_expiring && lease.valid_until + ROUNDING <= self.now).count();
        assert!(left == 0 || self.taken.len() == limit, "{left} were forgotten");
    }

    fn finish_expiry(&mut self, ended: bool) {
        let taken = std::mem::take(&mut self.taken);
        for due in &taken {
            // It may have been started again meanwhile.
            let ending = self.leases.get(&due.id).is_some_and(|lease| lease.is_expiring);
            if ended && ending {
                self.core.remove_lease(due.id);
                self.leases.remove(&due.id);
            }
        }
        self.core.finish_expiry(&taken);
        for due in &taken {
            if let Some(lease) = self.leases.get_mut(&due.id) {
                lease.is_expiring = false;
            }
        }
    }

    fn checkpoint(&mut self, id: i64, logged_ms: u64) {
        let left_ms = self.core.checkpoint(id, logged_ms, 30_000, self.now);
        let Some(lease) = self.leases.get_mut(&id).filter(|lease| !lease.is_expiring) else {
            assert_eq!(left_ms, None);
            return;
        };
        let left = lease.valid_until.saturating_sub(self.now);
        match left_ms {
            Some(left_ms) => {
                assert!(left_ms + 30_000 < logged_ms);
                assert!(Duration::from_millis(left_ms) >= left, "a checkpoint of less than is left");
                lease.checkpointed = true;
            }
            None => assert!(left + Duration::from_secs(30) + ROUNDING >= Duration::from_millis(logged_ms)),
        }
    }

    fn start_new_term(&mut self) {
        self.core = Deadlines::default();
        self.taken.clear();
        for (id, lease) in &mut self.leases {
            self.core.start_lease(*id, lease.ttl.as_millis().try_into().unwrap(), false, self.now);
            *lease = Lease { valid_until: self.now + lease.ttl, is_expiring: false, checkpointed: false, ..*lease };
        }
    }

    fn apply_step_and_check(&mut self, step: Step) {
        match step {
            Step::Start { id, ttl_ms } => self.start_lease(id, ttl_ms),
            Step::Renew { id, ttl_ms } => self.renew(id, ttl_ms),
            Step::End { id } => {
                self.core.remove_lease(id);
                self.leases.remove(&id);
            }
            Step::Checkpoint { id, logged_ms } => self.checkpoint(id, logged_ms),
            Step::Pass { micros } => self.now += Duration::from_micros(micros),
            Step::Gap { seconds } => self.now += Duration::from_secs(seconds),
            Step::TakeDue { limit } => self.take_due_and_check(limit),
            Step::Settle { ended } => self.finish_expiry(ended),
            Step::NewTerm => self.start_new_term(),
        }
        assert_eq!(self.core.len(), self.leases.len());
        let first = self.leases.values().filter(|lease| !lease.is_expiring).map(|lease| lease.valid_until).min();
        let next = self.core.next_deadline_ms(self.now).map(Duration::from_millis);
        // The queue wakes the driver in time for the first deadline, and reports nothing as due that is not.
        if let Some(first) = first {
            assert!(next.is_some_and(|next| next <= (first + ROUNDING).max(self.now)), "{next:?} is after {first:?}");
        }
        if let Some(next) = next.filter(|next| to_millis(*next) <= to_millis(self.now)) {
            assert!(first.is_some_and(|first| first <= self.now), "{next:?} is no deadline");
        }
        for (id, lease) in &self.leases {
            let left = Duration::from_millis(self.core.remaining_ms(*id, self.now).unwrap());
            assert!(left >= lease.valid_until.saturating_sub(self.now));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(short_or_long(150, 1500)))]
    #[test]
    fn no_lease_expires_early_and_every_lease_becomes_due(steps in prop::collection::vec(arbitrary_step(), 1..120)) {
        let mut oracle = Oracle::default();
        for step in steps {
            oracle.apply_step_and_check(step);
        }
        // Eventually every lease becomes due.
        oracle.finish_expiry(false);
        oracle.now += Duration::from_secs(400);
        oracle.take_due_and_check(usize::MAX);
        prop_assert!(oracle.leases.values().all(|lease| lease.is_expiring));
    }
}

#[test]
fn mass_expiry_returns_all_due_leases_in_bounded_batches() {
    const LEASES: i64 = 100_000;
    let mut core = Deadlines::default();
    for id in 1..=LEASES {
        core.start_lease(id, 10_000, false, Duration::from_micros(u64::try_from(id).unwrap()));
    }
    // Half of them are renewed, so their items come up and are requeued.
    for id in (1..=LEASES).step_by(2) {
        assert_eq!(core.renew(id, 10_000, Duration::from_secs(5)), Renewal::Renewed);
    }
    let now = Duration::from_secs(11);
    let mut ended = 0;
    loop {
        let due = core.take_due(now, 1000);
        assert!(due.len() <= 1000 && due.iter().all(|due| due.id % 2 == 0));
        if due.is_empty() {
            break;
        }
        due.iter().for_each(|due| core.remove_lease(due.id));
        core.finish_expiry(&due);
        ended += due.len();
    }
    assert_eq!((ended, core.len()), (50_000, 50_000));
    assert_eq!(core.next_deadline_ms(now), Some(15_000));
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn a_million_leases_cost_at_most_64_bytes_each() {
    const LEASES: i64 = 1_000_000;
    let mut core = Deadlines::default();
    for id in 1..=LEASES {
        // Spread the ids over their whole range.
        core.start_lease(id.wrapping_mul(0x5851_f42d_4c95_7f2d) & i64::MAX, 60_000, false, Duration::ZERO);
    }
    let each = core.memory_bytes() / core.len();
    assert!(each <= 64, "{each} bytes each");
    // Renewals, revocations and grants do not make it grow.
    for id in 1..=LEASES {
        let spread = id.wrapping_mul(0x5851_f42d_4c95_7f2d) & i64::MAX;
        assert_eq!(core.renew(spread, 60_000, Duration::from_secs(1)), Renewal::Renewed);
        core.remove_lease(spread);
        core.start_lease(spread, 60_000, false, Duration::from_secs(1));
    }
    let each = core.memory_bytes() / core.len();
    assert!(each <= 96, "{each} bytes each with as many stale items as are kept at most");
}

#[test]
fn only_the_first_outage_since_a_renewal_gives_the_whole_ttl() {
    let (mut core, at) = (Deadlines::default(), Duration::from_secs);
    let left_after_outage = |core: &mut Deadlines, end| {
        core.extend_lease(1, 10_000, at(end), at(2));
        core.remaining_ms(1, at(end))
    };
    core.start_lease(1, 10_000, false, at(0));
    assert_eq!(left_after_outage(&mut core, 9), Some(10_000));
    assert_eq!(left_after_outage(&mut core, 18), Some(3_000));
    assert!(core.take_due(at(20), 1).is_empty());
    assert_eq!(core.renew(1, 10_000, at(20)), Renewal::Renewed);
    assert_eq!(left_after_outage(&mut core, 29), Some(10_000));
    assert_eq!(core.take_due(at(39), 1).len(), 1);
}
