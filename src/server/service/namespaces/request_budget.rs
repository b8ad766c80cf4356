//! The token buckets behind a namespace's limit of requests: one for the namespace, and one for each sender. It must
//! not know where the limit or the time comes from.

use std::collections::BTreeMap;
use std::net::IpAddr;
use tenure_model::{Caller, NamespaceId};

/// One request, in the unit of `TokenBucket::left`.
const TOKEN: u64 = 1_000;
pub(super) const SECOND_MS: u64 = 1_000;

/// Whose budget a request is charged to, besides the namespace's.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sender {
    Anonymous,
    /// A host whose credentials are invalid, or that has not logged in yet. A client whose token has expired must hear that,
    /// whatever other hosts send.
    Unidentified(Option<IpAddr>),
    User {
        home: Option<NamespaceId>,
        name: String,
    },
}

impl From<&Caller> for Sender {
    fn from(caller: &Caller) -> Self {
        let home = caller.account().map(|account| account.namespace);
        caller.name().map_or(Self::Anonymous, |name| Self::User { home, name: name.to_owned() })
    }
}

/// What a request may take from the namespace's bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Claim {
    /// Nothing, because it was not admitted.
    OwnBudget,
    FirstCome,
    /// The lower half of the bucket is only for senders that have not used up their share.
    FairShare,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Exhausted {
    Namespace,
    Sender,
}

#[derive(Debug, Default)]
pub(crate) struct RequestBudget {
    namespace: TokenBucket,
    senders: BTreeMap<Sender, SenderBuckets>,
    /// Buckets that are full again are dropped once a second.
    swept_at_ms: u64,
    /// How many senders had used up their share at that time.
    greedy_senders: u64,
    pub(super) refused_at_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct SenderBuckets {
    all: TokenBucket,
    fair_share: TokenBucket,
}

impl RequestBudget {
    pub(super) fn refund(&mut self) {
        self.namespace.left += TOKEN;
    }

    pub(super) fn try_take(&mut self, sender: Sender, claim: Claim, limit: u64, now_ms: u64) -> Result<(), Exhausted> {
        let is_admitted = claim != Claim::OwnBudget;
        if is_admitted && !self.namespace.refill(limit, now_ms) {
            self.refused_at_ms = Some(now_ms);
            return Err(Exhausted::Namespace);
        }
        if now_ms.saturating_sub(self.swept_at_ms) >= SECOND_MS {
            self.senders.retain(|_, own| now_ms.saturating_sub(own.all.refilled_at_ms) < SECOND_MS);
            self.greedy_senders = self.senders.values().filter(|own| own.fair_share.left < TOKEN).count() as u64;
            self.swept_at_ms = now_ms;
        }
        // One share is kept for all who want less than that.
        let share = (limit / (self.greedy_senders.max(1) + 1)).max(1);
        let own = self.senders.entry(sender).or_default();
        if !own.all.refill(limit, now_ms) {
            return Err(Exhausted::Sender);
        }
        if claim == Claim::FairShare {
            if !own.fair_share.refill(share, now_ms) && self.namespace.left / TOKEN < limit / 2 {
                self.refused_at_ms = Some(now_ms);
                return Err(Exhausted::Sender);
            }
            own.fair_share.left = own.fair_share.left.saturating_sub(TOKEN);
        }
        own.all.left -= TOKEN;
        self.namespace.left -= if is_admitted { TOKEN } else { 0 };
        Ok(())
    }
}

/// A token bucket that holds at most one second's worth of requests.
#[derive(Debug, Default)]
struct TokenBucket {
    /// The requests left, in thousandths.
    left: u64,
    refilled_at_ms: u64,
}

impl TokenBucket {
    /// Returns whether a request is left.
    fn refill(&mut self, per_second: u64, now_ms: u64) -> bool {
        let passed_ms = now_ms.saturating_sub(self.refilled_at_ms);
        // The cap leaves room for refunds.
        let capacity = per_second.saturating_mul(TOKEN).min(u64::MAX / 2);
        self.left = self.left.saturating_add(passed_ms.saturating_mul(per_second)).min(capacity);
        self.refilled_at_ms = self.refilled_at_ms.max(now_ms);
        self.left >= TOKEN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_taken(budget: &mut RequestBudget, sender: &Sender, is_admitted: bool, at_ms: u64, count: usize) -> usize {
        let claim = if is_admitted { Claim::FirstCome } else { Claim::OwnBudget };
        (0..count).filter(|_| budget.try_take(sender.clone(), claim, 10, SECOND_MS + at_ms).is_ok()).count()
    }

    #[test]
    fn budget_enforces_requests_per_second() {
        let mut budget = RequestBudget::default();
        let sent = [(0, 20), (50, 20), (150, 20), (1_150, 5), (60_000, 50)];
        let taken = sent.map(|(at_ms, count)| count_taken(&mut budget, &Sender::Anonymous, true, at_ms, count));
        assert_eq!(taken, [10, 0, 1, 5, 10]);
    }

    #[test]
    fn flood_gets_only_what_other_senders_leave_of_a_shared_budget() {
        let (mut budget, mut taken) = (RequestBudget::default(), BTreeMap::<&str, u32>::new());
        for ms in 0..20_000 {
            for (name, _) in
                [("flood", 1), ("ann", 50), ("bob", 5_000)].into_iter().filter(|(_, gap)| ms % gap == gap - 1)
            {
                let sender = Sender::User { home: None, name: name.into() };
                *taken.entry(name).or_default() +=
                    u32::from(budget.try_take(sender, Claim::FairShare, 100, SECOND_MS + ms).is_ok());
            }
        }
        assert_eq!((taken["ann"], taken["bob"]), (400, 4));
        assert!((1_500..=1_700).contains(&taken["flood"]), "{taken:?}");
    }

    #[test]
    fn refused_requests_are_bounded_and_use_up_nobody_else() {
        let (mut budget, user) =
            (RequestBudget::default(), |name: &str| Sender::User { home: None, name: name.into() });
        assert_eq!(count_taken(&mut budget, &Sender::Anonymous, false, 0, 50), 10);
        assert_eq!(count_taken(&mut budget, &user("ann"), true, 0, 6), 6);
        assert_eq!(count_taken(&mut budget, &user("bob"), true, 0, 6), 4);
        for host in 0..1_000_u32 {
            let sender = Sender::Unidentified(Some(IpAddr::from(host.to_be_bytes())));
            assert_eq!(count_taken(&mut budget, &sender, false, u64::from(host) * 100, 1), 1);
        }
        assert!(budget.senders.len() < 30, "{}", budget.senders.len());
    }
}
