//! Hashes and verifies passwords on the blocking pool, with a bounded number running and waiting.
//!
//! Invariants: no single user or client takes all queue slots; identical checks share one hash and one slot; a check
//! takes just as long for an unknown user; a result, right or wrong, is cached only under a keyed hash of the password
//! together with the stored hash, so a password change invalidates it; nothing here prints or keeps a password.

use super::password_queue::{KeyedHash, QueueSlots};
use argon2::{Argon2, PasswordHasher, PasswordVerifier};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, Entropy, TaskSet};
use tenure_model::{Failure, NamespaceId, PasswordHash, Rejection, Why, limits};
use tokio::sync::Semaphore;

/// A plaintext password from a client.
#[derive(Clone)]
pub struct Password(String);

impl Password {
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(text)
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

/// An attempt to authenticate with a password.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) namespace: NamespaceId,
    pub(super) user: &'a str,
    pub(super) password: &'a str,
    pub(super) from: Option<IpAddr>,
}

/// A cache of recent password checks: the result, and when it expires.
type ResultCache = BTreeMap<KeyedHash, (bool, Duration)>;
type Check = BoxFuture<'static, Result<bool, Failure>>;

pub(super) struct Passwords {
    tasks: TaskSet,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    running_permits: Arc<Semaphore>,
    queue_permits: Arc<Semaphore>,
    slots: QueueSlots,
    /// A random key for keyed hashes, private to this process.
    key: [u8; 32],
    cache: Arc<Mutex<ResultCache>>,
    pending: Mutex<BTreeMap<KeyedHash, WeakShared<Check>>>,
}

impl fmt::Debug for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Passwords").finish_non_exhaustive()
    }
}

pub(super) fn random_bytes<const N: usize>(entropy: &dyn Entropy) -> [u8; N] {
    let mut bytes = [0; N];
    for part in bytes.chunks_mut(8) {
        part.copy_from_slice(&entropy.next_u64().to_le_bytes()[..part.len()]);
    }
    bytes
}

impl Passwords {
    pub(super) fn new(tasks: TaskSet, clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> Self {
        Self {
            key: random_bytes(&*entropy),
            tasks,
            clock,
            entropy,
            running_permits: Arc::new(Semaphore::new(limits::AUTH_HASHES_AT_ONCE)),
            queue_permits: Arc::new(Semaphore::new(limits::AUTH_HASHES_WAITING_MAX + limits::AUTH_HASHES_AT_ONCE)),
            slots: QueueSlots::default(),
            cache: Arc::default(),
            pending: Mutex::default(),
        }
    }

    /// Queues `work` for the blocking pool. It keeps its slot until it has finished, even if the caller stops waiting.
    fn enqueue<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<BoxFuture<'static, Result<T, Failure>>, Failure> {
        let place = self.queue_permits.clone().try_acquire_owned();
        let place = place.map_err(|_| Failure::not_proposed(Why::Overloaded))?;
        let (running_permits, tasks) = (self.running_permits.clone(), self.tasks.clone());
        Ok(Box::pin(async move {
            let turn = running_permits.acquire_owned().await.map_err(|_| Failure::not_proposed(Why::ShuttingDown))?;
            let done = tasks.run_blocking(move || {
                let done = work();
                drop((turn, place));
                done
            });
            done.await.ok_or_else(|| Failure::Fault("hashing a password panicked".to_owned()))
        }))
    }

    pub(super) async fn hash(&self, Password(password): Password) -> Result<PasswordHash, Failure> {
        if password.len() > limits::AUTH_PASSWORD_BYTES_MAX {
            let problem = format!("a password must be at most {} bytes long", limits::AUTH_PASSWORD_BYTES_MAX);
            return Err(Rejection::invalid("password", problem).into());
        }
        let salt: [u8; 16] = random_bytes(&*self.entropy);
        let hashed = self.enqueue(move || hash(&password, &salt))?.await?;
        hashed.map(PasswordHash::new).ok_or_else(|| Failure::Fault("a password could not be hashed".to_owned()))
    }

    /// Whether the password matches the stored hash. Always false if there is none.
    ///
    /// # Errors
    /// `Overloaded`: too many checks are pending for this user or this address.
    pub(super) async fn verify_attempt(
        &self,
        attempt: Attempt<'_>,
        stored: Option<&PasswordHash>,
    ) -> Result<bool, Failure> {
        let Attempt { user, password, .. } = attempt;
        if password.len() > limits::AUTH_PASSWORD_BYTES_MAX {
            return Ok(false);
        }
        let cache_key = self.keyed_hash(&[user, stored.map_or("", PasswordHash::as_str), password]);
        if let Some(right) = find_cached_result(&mut self.cache.lock(), &cache_key, self.clock.monotonic()) {
            return Ok(right);
        }
        self.join_or_start_check(cache_key, attempt, stored)?.await
    }

    fn join_or_start_check(
        &self,
        cache_key: KeyedHash,
        Attempt { namespace, user, password, from }: Attempt<'_>,
        stored: Option<&PasswordHash>,
    ) -> Result<Shared<Check>, Failure> {
        let mut pending = self.pending.lock();
        if let Some(check) =
            pending.get(&cache_key).and_then(WeakShared::upgrade).filter(|check| check.peek().is_none())
        {
            return Ok(check);
        }
        let place = self
            .slots
            .try_acquire(self.keyed_hash(&[&namespace.to_string(), user]), from)
            .ok_or(Failure::not_proposed(Why::Overloaded))?;
        let (password, stored) = (password.to_owned(), stored.cloned());
        let salt: [u8; 16] = random_bytes(&*self.entropy);
        let (found, clock) = (Arc::clone(&self.cache), Arc::clone(&self.clock));
        let compare = move || {
            // An identical check may have ended since the look at the cache.
            let known = find_cached_result(&mut found.lock(), &cache_key, clock.monotonic());
            let right = known.unwrap_or_else(|| {
                let right = match stored {
                    Some(stored) => verify(&password, stored.as_str()),
                    None => {
                        // Hash anyway, so that an unknown user takes just as long.
                        std::hint::black_box(hash(&password, &salt));
                        false
                    }
                };
                cache_result(&mut found.lock(), cache_key, right, clock.monotonic());
                right
            });
            drop(place);
            right
        };
        let check = self.enqueue(compare)?.shared();
        pending.retain(|_, other| other.upgrade().is_some());
        pending.extend(check.downgrade().map(|weak| (cache_key, weak)));
        // The check keeps its place if its requests time out, so that their retries find the result.
        self.tasks.spawn_until_stop("password check", check.clone().map(drop));
        Ok(check)
    }

    pub(super) fn keyed_hash(&self, parts: &[&str]) -> KeyedHash {
        let mut digest = Sha256::new().chain_update(self.key);
        for part in parts {
            digest.update(part.len().to_le_bytes());
            digest.update(part);
        }
        digest.finalize().into()
    }
}

/// A right password stays cached while it is in use, so that a fleet does not wait for a hash once a minute.
fn find_cached_result(found: &mut ResultCache, cache_key: &KeyedHash, now: Duration) -> Option<bool> {
    let (right, until) = found.get_mut(cache_key).filter(|(_, until)| *until > now)?;
    if *right {
        *until = now + Duration::from_secs(limits::AUTH_PASSWORD_CACHE_TTL_S);
    }
    Some(*right)
}

fn cache_result(found: &mut ResultCache, cache_key: KeyedHash, right: bool, now: Duration) {
    if found.len() >= limits::AUTH_PASSWORD_CACHE_MAX {
        // Evict only the oldest entry, so that a client guessing passwords cannot force a hash for every request of
        // other users.
        let oldest = found.iter().min_by_key(|(_, (_, until))| *until).map(|(cache_key, _)| *cache_key);
        oldest.and_then(|oldest| found.remove(&oldest));
    }
    found.insert(cache_key, (right, now + Duration::from_secs(limits::AUTH_PASSWORD_CACHE_TTL_S)));
}

fn hash(password: &str, salt: &[u8; 16]) -> Option<String> {
    Some(Argon2::default().hash_password_with_salt(password.as_bytes(), salt).ok()?.to_string())
}

fn verify(password: &str, stored: &str) -> bool {
    let parsed = argon2::PasswordHash::new(stored);
    parsed.is_ok_and(|stored| Argon2::default().verify_password(password.as_bytes(), &stored).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;
    use futures_util::poll;
    use std::pin::pin;
    use tenure_env::{ManualClock, SeededEntropy};

    fn build_passwords(clock: &Arc<ManualClock>) -> Passwords {
        Passwords::new(TaskSet::new(), clock.clone(), Arc::new(SeededEntropy::new(1)))
    }

    fn attempt_from_host<'a>(host: u8, user: &'a str, password: &'a str) -> Attempt<'a> {
        Attempt { namespace: 0, user, password, from: Some([10, 0, 0, host].into()) }
    }

    fn is_overloaded<T>(result: &Result<T, Failure>) -> bool {
        matches!(result, Err(Failure::Unavailable { why: Why::Overloaded, .. }))
    }

    #[tokio::test]
    async fn password_matches_only_its_own_hash() {
        let passwords = build_passwords(&Arc::new(ManualClock::new(0)));
        let one = Password::new("one".into());
        let hashed = passwords.hash(one.clone()).await.unwrap();
        assert!(!hashed.as_str().contains("one"));
        assert_ne!(passwords.hash(one).await.unwrap(), hashed, "salted");
        let (nonsense, long) = (PasswordHash::new("nonsense".into()), "x".repeat(1025));
        let cases = [
            ("one", Some(&hashed), true),
            ("other", Some(&hashed), false),
            ("one", None, false),
            ("one", Some(&nonsense), false),
            (&long, Some(&hashed), false),
        ];
        for (password, stored, right) in cases {
            assert_eq!(
                passwords.verify_attempt(attempt_from_host(1, "ann", password), stored).await.unwrap(),
                right,
                "{stored:?}"
            );
        }
        assert!(passwords.hash(Password::new(long)).await.is_err());
    }

    #[tokio::test]
    async fn password_guessing_does_not_lock_out_other_addresses() {
        let passwords = build_passwords(&Arc::new(ManualClock::new(0)));
        let hashed = passwords.hash(Password::new("one".into())).await.unwrap();
        let tried: Vec<String> = (0..100).map(|n| format!("former {n}")).collect();
        let turn = passwords.running_permits.clone().acquire_owned().await;
        let tries = join_all(
            tried.iter().map(|former| passwords.verify_attempt(attempt_from_host(1, "ann", former), Some(&hashed))),
        );
        let mut tries = pin!(tries);
        assert!(poll!(&mut tries).is_pending());
        assert!(is_overloaded(&passwords.verify_attempt(attempt_from_host(1, "ann", "one"), Some(&hashed)).await));
        let mut right = pin!(passwords.verify_attempt(attempt_from_host(2, "ann", "one"), Some(&hashed)));
        assert!(poll!(&mut right).is_pending());
        drop(turn);
        let waited = tries.await.into_iter().filter(|tried| !is_overloaded(tried)).count();
        assert_eq!(waited, limits::AUTH_HASHES_PER_SOURCE_MAX / 2);
        assert!(right.await.unwrap());
        assert!(
            passwords.verify_attempt(attempt_from_host(1, "ann", "one"), Some(&hashed)).await.unwrap(),
            "no place is kept"
        );
    }

    #[tokio::test]
    async fn crowd_with_one_password_shares_a_check_that_outlives_its_first_request() {
        let passwords = build_passwords(&Arc::new(ManualClock::new(0)));
        let hashed = passwords.hash(Password::new("one".into())).await.unwrap();
        let turn = passwords.running_permits.clone().acquire_owned().await;
        let verify = || passwords.verify_attempt(attempt_from_host(1, "ann", "one"), Some(&hashed));
        let (mut first, mut crowd) = (Box::pin(verify()), pin!(join_all((0..500).map(|_| verify()))));
        assert!(poll!(&mut first).is_pending() && poll!(&mut crowd).is_pending());
        assert_eq!(passwords.queue_permits.available_permits(), limits::AUTH_HASHES_WAITING_MAX);
        drop((first, turn));
        assert!(crowd.await.into_iter().all(|right| right.unwrap()));
        assert!(passwords.slots.are_all_free());
    }

    #[tokio::test]
    async fn result_is_cached_until_it_expires_or_the_password_changes() {
        let clock = Arc::new(ManualClock::new(0));
        let passwords = build_passwords(&clock);
        let hashed = passwords.hash(Password::new("one".into())).await.unwrap();
        let changed = passwords.hash(Password::new("two".into())).await.unwrap();
        // With the queue full, only cached results are returned.
        let recalled = async |password, stored| {
            let all = u32::try_from(passwords.queue_permits.available_permits()).unwrap();
            let places = passwords.queue_permits.clone().try_acquire_many_owned(all).unwrap();
            let answer = passwords.verify_attempt(attempt_from_host(1, "ann", password), stored).await;
            drop(places);
            assert!(answer.is_ok() || is_overloaded(&answer), "{answer:?}");
            answer.ok()
        };
        let cases = [("one", Some(&hashed), true), ("two", Some(&hashed), false), ("one", None, false)];
        for (password, stored, right) in cases {
            assert_eq!(recalled(password, stored).await, None);
            assert_eq!(passwords.verify_attempt(attempt_from_host(1, "ann", password), stored).await.unwrap(), right);
            assert_eq!(recalled(password, stored).await, Some(right));
            assert_eq!(recalled(password, Some(&changed)).await, None, "another hash is another question");
            clock.advance(Duration::from_secs(limits::AUTH_PASSWORD_CACHE_TTL_S));
            assert_eq!(recalled(password, stored).await, None);
        }
    }

    #[test]
    fn only_a_right_password_stays_cached_while_it_is_in_use() {
        let step = Duration::from_secs(limits::AUTH_PASSWORD_CACHE_TTL_S - 1);
        for (right, later) in [(true, Some(true)), (false, None)] {
            let mut found = ResultCache::new();
            cache_result(&mut found, [7; 32], right, Duration::ZERO);
            assert_eq!(find_cached_result(&mut found, &[7; 32], step), Some(right));
            assert_eq!(find_cached_result(&mut found, &[7; 32], 2 * step), later);
        }
    }

    #[test]
    fn full_cache_evicts_its_oldest_entry() {
        let (mut found, second) = (ResultCache::new(), Duration::from_secs(1));
        cache_result(&mut found, [7; 32], true, Duration::ZERO);
        for n in 0..u16::try_from(limits::AUTH_PASSWORD_CACHE_MAX).unwrap() {
            assert!(found.contains_key(&[7; 32]));
            let mut cache_key = [0; 32];
            cache_key[..2].copy_from_slice(&n.to_be_bytes());
            cache_result(&mut found, cache_key, false, second);
        }
        assert_eq!(
            (found.len(), find_cached_result(&mut found, &[7; 32], second)),
            (limits::AUTH_PASSWORD_CACHE_MAX, None)
        );
    }
}
