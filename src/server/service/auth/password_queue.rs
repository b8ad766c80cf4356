//! Shares the queue slots ("places") for password checks among users and addresses.
//!
//! Invariants: no address ever holds all slots, nor all slots of one user; it makes no difference whether a user
//! exists; dropping a slot frees it.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use tenure_model::limits;

/// A keyed hash that stands for a user name or a password.
pub(super) type KeyedHash = [u8; 32];

/// The key of a slot quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum QuotaKey {
    User(KeyedHash),
    Address(Option<IpAddr>),
    UserAndAddress(KeyedHash, Option<IpAddr>),
}

impl QuotaKey {
    fn max_slots(&self) -> usize {
        match self {
            Self::User(_) | Self::Address(_) => limits::AUTH_HASHES_PER_SOURCE_MAX,
            Self::UserAndAddress(..) => limits::AUTH_HASHES_PER_SOURCE_MAX / 2,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct QueueSlots(Arc<Mutex<BTreeMap<QuotaKey, usize>>>);

/// One slot, counted against each of its three quotas.
#[derive(Debug)]
pub(super) struct QueueSlot {
    pool: QueueSlots,
    quota_keys: [QuotaKey; 3],
}

impl QueueSlots {
    /// Takes a slot for checking this user's password from this address. Returns `None` if a quota is used up.
    pub(super) fn try_acquire(&self, user: KeyedHash, from: Option<IpAddr>) -> Option<QueueSlot> {
        let from = from.map(truncate_ipv6_to_subnet);
        let shares = [QuotaKey::User(user), QuotaKey::Address(from), QuotaKey::UserAndAddress(user, from)];
        let mut taken = self.0.lock();
        if shares.iter().any(|share| taken.get(share).is_some_and(|count| *count >= share.max_slots())) {
            return None;
        }
        shares.iter().for_each(|share| *taken.entry(*share).or_default() += 1);
        Some(QueueSlot { pool: self.clone(), quota_keys: shares })
    }

    #[cfg(test)]
    pub(super) fn are_all_free(&self) -> bool {
        self.0.lock().is_empty()
    }
}

impl Drop for QueueSlot {
    fn drop(&mut self) {
        let mut taken = self.pool.0.lock();
        for share in &self.quota_keys {
            if let Some(count) = taken.get_mut(share) {
                *count -= 1;
                if *count == 0 {
                    taken.remove(share);
                }
            }
        }
    }
}

/// Reduces an IPv6 address to its /64, because one host can send from all of it.
pub(super) fn truncate_ipv6_to_subnet(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acquire_all_slots(places: &QueueSlots, user: u8, from: &str) -> Vec<QueueSlot> {
        std::iter::from_fn(|| places.try_acquire([user; 32], Some(from.parse().unwrap()))).take(1_000).collect()
    }

    #[test]
    fn no_single_address_or_user_takes_all_slots() {
        let places = QueueSlots::default();
        let ann_near = acquire_all_slots(&places, 1, "10.0.0.1");
        assert_eq!(ann_near.len(), limits::AUTH_HASHES_PER_SOURCE_MAX / 2);
        let ann_far = acquire_all_slots(&places, 1, "10.0.0.2");
        assert_eq!(ann_far.len(), limits::AUTH_HASHES_PER_SOURCE_MAX / 2);
        assert!(acquire_all_slots(&places, 1, "10.0.0.3").is_empty(), "all that one user has");
        let near: Vec<QueueSlot> = (2..100).flat_map(|user| acquire_all_slots(&places, user, "10.0.0.1")).collect();
        assert_eq!(ann_near.len() + near.len(), limits::AUTH_HASHES_WAITING_MAX / 2);
        assert!(!acquire_all_slots(&places, 200, "10.0.0.3").is_empty());
        drop((ann_near, ann_far, near));
        assert!(places.are_all_free());
    }

    #[test]
    fn addresses_in_one_ipv6_subnet_share_a_quota() {
        let places = QueueSlots::default();
        let held: Vec<QueueSlot> =
            (0..100).flat_map(|host| acquire_all_slots(&places, 1, &format!("2001:db8:1:2::{host:x}"))).collect();
        assert_eq!(held.len(), limits::AUTH_HASHES_PER_SOURCE_MAX / 2);
        assert!(places.try_acquire([1; 32], Some("2001:db8:1:3::1".parse().unwrap())).is_some());
        assert!(places.try_acquire([1; 32], None).is_some(), "where it came from need not be known");
    }
}
