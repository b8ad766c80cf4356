//! Which instances `dns` and `--at-least` go on using although they have lost contact with the store.
//!
//! A network fault is more likely than many instances failing at once. So if a loss of contact leaves a service with
//! too few instances, those that lost it together stay in use for a while. An instance that has left for any other
//! reason never does, nor one that an operator has taken out since. Each caller knows whether the last departure was
//! such a loss. This module must not know a clock, or who asks.

use std::collections::BTreeMap;
use std::time::Duration;

/// Instances that are cut off at one moment expire over a third of their TTL. This covers a TTL of a minute.
pub(crate) const LOST_TOGETHER_WITHIN: Duration = Duration::from_secs(20);
/// How long they stay in use after the last loss.
pub(crate) const KEPT_FOR: Duration = Duration::from_secs(300);
/// An older loss no longer matters. Clocks are offset by this much, so that a loss before startup has no negative time.
pub(crate) const LOSS_AGE_MAX: Duration = KEPT_FOR.saturating_add(LOST_TOGETHER_WITHIN);

/// The instances of one service that have lost contact together, by key.
#[derive(Debug)]
pub(crate) struct LostInstances<T>(BTreeMap<Vec<u8>, (Duration, T)>);

impl<T> Default for LostInstances<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> LostInstances<T> {
    pub(crate) fn record_loss(&mut self, key: Vec<u8>, instance: T, at: Duration) {
        self.0.insert(key, (at, instance));
    }

    /// Forgets those that were lost too long before `now` to belong to the same fault as a loss at that time.
    pub(crate) fn forget_earlier_losses(&mut self, now: Duration) {
        self.0.retain(|_, (at, _)| now <= *at + LOST_TOGETHER_WITHIN);
    }

    pub(crate) fn are_usable(&self, now: Duration) -> bool {
        self.0.values().any(|(at, _)| now < *at + KEPT_FOR)
    }

    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&[u8]) -> bool) {
        self.0.retain(|key, _| is_wanted(key));
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        self.0.remove(key);
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&Vec<u8>, &T)> {
        self.0.iter().map(|(key, (_, instance))| (key, instance))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
