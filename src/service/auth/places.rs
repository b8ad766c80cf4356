//! Shares the queue slots ("places") for password checks among users and addresses.
//!
//! Invariants: no address ever holds all slots, nor all slots of one user; it makes no difference whether a user
//! exists; dropping a slot frees it.

use crate::model::limits;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// A keyed hash that stands for a user name or a password.
pub(super) type Mark = [u8; 32];

/// The key of a slot quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Share {
    User(Mark),
    Address(Option<IpAddr>),
    Both(Mark, Option<IpAddr>),
}

impl Share {
    fn most(&self) -> usize {
        match self {
            Self::User(_) | Self::Address(_) => limits::AUTH_HASHES_OF_ONE_MAX,
            Self::Both(..) => limits::AUTH_HASHES_OF_ONE_MAX / 2,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Places(Arc<Mutex<BTreeMap<Share, usize>>>);

/// One slot, counted against each of its three quotas.
#[derive(Debug)]
pub(super) struct Place {
    of: Places,
    shares: [Share; 3],
}

impl Places {
    /// Takes a slot for checking this user's password from this address. Returns `None` if a quota is used up.
    pub(super) fn take(&self, user: Mark, from: Option<IpAddr>) -> Option<Place> {
        let from = from.map(network);
        let shares = [Share::User(user), Share::Address(from), Share::Both(user, from)];
        let mut taken = self.0.lock();
        if shares.iter().any(|share| taken.get(share).is_some_and(|count| *count >= share.most())) {
            return None;
        }
        shares.iter().for_each(|share| *taken.entry(*share).or_default() += 1);
        Some(Place { of: self.clone(), shares })
    }

    #[cfg(test)]
    pub(super) fn are_free(&self) -> bool {
        self.0.lock().is_empty()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.of.0.lock();
        for share in &self.shares {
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
pub(super) fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(places: &Places, user: u8, from: &str) -> Vec<Place> {
        std::iter::from_fn(|| places.take([user; 32], Some(from.parse().unwrap()))).take(1_000).collect()
    }

    #[test]
    fn one_address_leaves_room_for_others_and_one_user_too() {
        let places = Places::default();
        let ann_near = held(&places, 1, "10.0.0.1");
        assert_eq!(ann_near.len(), limits::AUTH_HASHES_OF_ONE_MAX / 2);
        let ann_far = held(&places, 1, "10.0.0.2");
        assert_eq!(ann_far.len(), limits::AUTH_HASHES_OF_ONE_MAX / 2);
        assert!(held(&places, 1, "10.0.0.3").is_empty(), "all that one user has");
        let near: Vec<Place> = (2..100).flat_map(|user| held(&places, user, "10.0.0.1")).collect();
        assert_eq!(ann_near.len() + near.len(), limits::AUTH_HASHES_WAITING_MAX / 2);
        assert!(!held(&places, 200, "10.0.0.3").is_empty());
        drop((ann_near, ann_far, near));
        assert!(places.are_free());
    }

    #[test]
    fn a_host_does_not_become_many_by_its_addresses() {
        let places = Places::default();
        let held: Vec<Place> = (0..100).flat_map(|host| held(&places, 1, &format!("2001:db8:1:2::{host:x}"))).collect();
        assert_eq!(held.len(), limits::AUTH_HASHES_OF_ONE_MAX / 2);
        assert!(places.take([1; 32], Some("2001:db8:1:3::1".parse().unwrap())).is_some());
        assert!(places.take([1; 32], None).is_some(), "where it came from need not be known");
    }
}
