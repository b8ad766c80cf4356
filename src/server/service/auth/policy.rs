//! The optional password rules: a minimum length, and a delay after a failed attempt.
//!
//! The delay applies to one user name from one address (a *source*), and never refuses a request. A source's attempts
//! take turns, and each failure delays the next. But unless the source has been guessing, there is a shortcut for the
//! passwords that it has tried before: a right one does not wait, and a wrong one delays only itself.
//!
//! Invariant: in the long run, a source learns about one password per delay. Having to wait shows that a password has
//! no shortcut, so that counts as a guess, even if the client leaves at once. This module must not know any password
//! except a new one.

use super::Password;
use super::password_queue::{KeyedHash, truncate_ipv6_to_subnet};
use parking_lot::{Mutex, MutexGuard};
use quick_cache::sync::Cache;
use sha2::{Digest, Sha256};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Failure, Rejection, Why};
use tokio::time::{Instant, sleep, sleep_until};

const SOURCES_MAX: usize = 16_384;
const KNOWN_PASSWORDS_MAX: usize = 8;

/// The hash of a user name, and the network that its attempts come from.
type SourceKey = ([u8; 32], Option<IpAddr>);

#[derive(Debug, Default)]
struct Source {
    /// When a new password may be tried. Those attempts take turns at the lock.
    next_turn: tokio::sync::Mutex<Option<Instant>>,
    history: Mutex<History>,
}

#[derive(Debug, Default)]
struct History {
    /// The most recently used come first.
    known: VecDeque<(KeyedHash, Known)>,
    /// Each guess adds one delay to a debt, which is paid off at this time.
    paid_at: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
enum Known {
    Right,
    Wrong { retry_at: Instant },
}

impl History {
    fn find(&self, password: KeyedHash) -> Option<Known> {
        self.known.iter().find(|(other, _)| *other == password).map(|(_, known)| *known)
    }

    /// One failure leaves the shortcut open. That is a program whose password has just become outdated.
    fn is_shortcut_open(&self, delay: Duration) -> bool {
        self.paid_at.is_none_or(|at| at <= add_to_now(delay))
    }

    fn count_guess(&mut self, delay: Duration) {
        self.paid_at = self.paid_at.map(|at| at + delay).max(Some(add_to_now(delay)));
    }

    fn refund_guess(&mut self, delay: Duration) {
        self.paid_at = self.paid_at.and_then(|at| at.checked_sub(delay));
    }

    fn remember<T>(&mut self, password: KeyedHash, outcome: &Result<T, Failure>, delay: Duration) {
        let known = match outcome {
            Ok(_) => Known::Right,
            Err(failure) if failure.is_access_denied() => Known::Wrong { retry_at: add_to_now(delay) },
            Err(_) => return,
        };
        self.known.retain(|(other, _)| *other != password);
        self.known.truncate(KNOWN_PASSWORDS_MAX - 1);
        self.known.push_front((password, known));
    }
}

/// One attempt's share of its source's debt.
struct Guess<'a> {
    history: &'a Mutex<History>,
    password: KeyedHash,
    delay: Duration,
    is_counted: bool,
}

impl Guess<'_> {
    /// Returns what is known of the password if the shortcut is open. Finding nothing there counts as a guess.
    fn try_shortcut(&mut self) -> Option<Known> {
        let history = self.history.lock();
        let known = history.is_shortcut_open(self.delay).then(|| history.find(self.password))?;
        self.set_counted(history, known.is_none());
        known
    }

    fn set_counted(&mut self, mut history: MutexGuard<'_, History>, is_counted: bool) {
        match (std::mem::replace(&mut self.is_counted, is_counted), is_counted) {
            (false, true) => history.count_guess(self.delay),
            (true, false) => history.refund_guess(self.delay),
            _ => {}
        }
    }
}

fn add_to_now(delay: Duration) -> Instant {
    sleep(delay).deadline()
}

#[derive(Debug)]
pub struct PasswordPolicy {
    min_length: usize,
    delay: Duration,
    sources: Cache<SourceKey, Arc<Source>>,
}

impl PasswordPolicy {
    pub fn new(min_length: usize, delay: Duration) -> Self {
        Self { min_length, delay, sources: Cache::new(SOURCES_MAX) }
    }

    pub(super) fn has_delay(&self) -> bool {
        !self.delay.is_zero()
    }

    pub(super) fn check_length(&self, password: &Password) -> Result<(), Rejection> {
        if password.text().chars().count() >= self.min_length {
            return Ok(());
        }
        let problem = format!("choose one with at least {} characters (password-min-length)", self.min_length);
        Err(Rejection::invalid("password", problem))
    }

    /// Runs an attempt to authenticate once it is its turn.
    pub(super) async fn throttle_attempt<T>(
        &self,
        user: &str,
        from: Option<IpAddr>,
        password: KeyedHash,
        attempt: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let (key, delay) = ((Sha256::digest(user).into(), from.map(truncate_ipv6_to_subnet)), self.delay);
        let Ok(source) = self.sources.get_or_insert_with(&key, || Ok::<_, Infallible>(Arc::default()));
        let mut guess = Guess { history: &source.history, password, delay, is_counted: false };
        let mut known = guess.try_shortcut();
        if known.is_none() {
            let mut next_turn = source.next_turn.lock().await;
            // An identical attempt may have had its turn meanwhile.
            known = guess.try_shortcut();
            if known.is_none() {
                return run_in_turn(&mut next_turn, guess, attempt).await;
            }
        }
        if let Some(Known::Wrong { retry_at }) = known {
            sleep_until(retry_at).await;
        }
        let outcome = attempt.await;
        source.history.lock().remember(password, &outcome, delay);
        outcome
    }
}

async fn run_in_turn<T>(
    next_turn: &mut Option<Instant>,
    mut guess: Guess<'_>,
    attempt: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    if let Some(at) = *next_turn {
        sleep_until(at).await;
    }
    let Guess { history, password, delay, .. } = guess;
    // A repetition adds no debt, or a program with an old password would keep the shortcut closed for good.
    let is_new = history.lock().find(password).is_none();
    // An attempt that its client abandons counts as failed.
    *next_turn = Some(add_to_now(delay));
    guess.set_counted(history.lock(), is_new);
    let outcome = attempt.await;
    // A right password that is cached passes a full queue of hashes, so a refusal there tells a guesser something too.
    let has_failed = outcome.as_ref().is_err_and(|failure| {
        failure.is_access_denied() || matches!(failure, Failure::Unavailable { why: Why::Overloaded, .. })
    });
    *next_turn = has_failed.then(|| add_to_now(delay));
    history.lock().remember(password, &outcome, delay);
    guess.set_counted(history.lock(), is_new && has_failed);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::AuthRefusal;

    const DELAY: Duration = Duration::from_secs(5);
    const RIGHT: u8 = 0;

    /// Returns whether the attempt ends within a millisecond. Otherwise it is abandoned.
    async fn is_prompt(policy: &PasswordPolicy, user: &str, host: u8, password: u8) -> bool {
        let outcome = if password == RIGHT { Ok(()) } else { Err(AuthRefusal::Failed.into()) };
        let attempt = policy.throttle_attempt(user, Some([10, 0, 0, host].into()), [password; 32], async { outcome });
        tokio::time::timeout(Duration::from_millis(1), attempt).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_delays_only_that_user_from_that_address() {
        let policy = &PasswordPolicy::new(0, DELAY);
        assert!(is_prompt(policy, "ann", 1, 1).await);
        assert!(is_prompt(policy, "ann", 2, RIGHT).await && is_prompt(policy, "bob", 1, RIGHT).await);
        assert!(!is_prompt(policy, "ann", 1, RIGHT).await);
        sleep(DELAY).await;
        assert!(is_prompt(policy, "ann", 1, RIGHT).await && is_prompt(policy, "ann", 1, RIGHT).await);
    }

    #[tokio::test(start_paused = true)]
    async fn program_that_repeats_an_old_password_delays_only_itself() {
        let policy = &PasswordPolicy::new(0, DELAY);
        assert!(is_prompt(policy, "ann", 1, RIGHT).await);
        let mut answered = 0;
        for _ in 0..60 {
            answered += u32::from(is_prompt(policy, "ann", 1, 1).await);
            assert!(is_prompt(policy, "ann", 1, RIGHT).await);
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(answered, 12);
    }

    #[tokio::test(start_paused = true)]
    async fn guessing_closes_the_shortcut_for_wrong_passwords_too_but_not_for_good() {
        let policy = &PasswordPolicy::new(0, DELAY);
        assert!(is_prompt(policy, "ann", 1, RIGHT).await && is_prompt(policy, "ann", 1, 1).await);
        sleep(DELAY).await;
        assert!(is_prompt(policy, "ann", 1, 2).await && !is_prompt(policy, "ann", 1, 3).await);
        assert!(!is_prompt(policy, "ann", 1, 1).await && !is_prompt(policy, "ann", 1, RIGHT).await);
        for _ in 0..3 {
            sleep(DELAY).await;
            is_prompt(policy, "ann", 1, 1).await;
        }
        assert!(is_prompt(policy, "ann", 1, RIGHT).await);
    }

    #[tokio::test(start_paused = true)]
    async fn guesser_learns_one_password_per_delay_from_a_neighbours_shortcut() {
        let policy = &PasswordPolicy::new(0, DELAY);
        assert!(is_prompt(policy, "ann", 1, RIGHT).await);
        // A guess tells something if it is answered, or if the right password would have been in its place.
        let mut learned = 0;
        for guess in 1..=250 {
            let would_tell = is_prompt(policy, "ann", 1, RIGHT).await;
            learned += u32::from(is_prompt(policy, "ann", 1, guess).await || would_tell);
            sleep(DELAY / 10).await;
        }
        assert!((20..=27).contains(&learned), "{learned} in 25 delays");
    }
}
