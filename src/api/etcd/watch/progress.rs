//! Tracks the watches of one stream, and collects their answers to the client's progress requests.
//!
//! A request starts a round. The round ends when every watch has reported at least the revision that the store had when
//! it began. A request during a round queues another round. A watch that starts at a future revision does not report,
//! so the round waits for it.
//!
//! Clients take the result as the position of every watch. So watches that have caught up with the store count with
//! their position at the end of the round. If one watch has sent an event newer than another's reported position, the
//! round is repeated.

use crate::env::Signal;
use crate::model::Revision;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tokio_util::sync::CancellationToken;

#[derive(Debug, Default)]
pub(super) struct Watches {
    inner: Mutex<Inner>,
    /// The newest revision for which any watch has sent a change.
    newest: AtomicI64,
}

#[derive(Debug, Default)]
struct Inner {
    watches: BTreeMap<i64, Entry>,
    next: i64,
    round: Option<Round>,
}

/// Wakes a watch to report its progress, or to end.
#[derive(Debug, Default)]
pub(super) struct Bell {
    rung: Signal,
    ends: AtomicBool,
}

impl Bell {
    pub(super) async fn rung(&self) {
        self.rung.heard().await;
    }

    pub(super) fn ends(&self) -> bool {
        self.ends.load(Ordering::Acquire)
    }

    fn ask(&self) {
        self.rung.give();
    }

    fn end(&self) {
        self.ends.store(true, Ordering::Release);
        self.rung.give();
    }
}

#[derive(Debug)]
struct Entry {
    bell: Arc<Bell>,
    ended: CancellationToken,
    answer: Answer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answer {
    NotAsked,
    Awaited,
    At(Revision),
}

#[derive(Debug)]
struct Round {
    /// The store's revision when the round began.
    from: Revision,
    /// How many watches have not reported yet.
    awaited: usize,
    again: bool,
}

/// How a watch's progress report affected the current round.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Told {
    NotAsked,
    /// The watch has not yet reached the round's revision.
    NotYet,
    Noted,
}

impl Watches {
    pub(super) fn len(&self) -> usize {
        self.inner.lock().watches.len()
    }

    /// Picks a new watch's id: the client's if it gives one, or else the next free one. Returns `None` if the client's
    /// id is taken.
    pub(super) fn choose(&self, asked: i64) -> Option<i64> {
        let mut inner = self.inner.lock();
        if asked != 0 {
            return (!inner.watches.contains_key(&asked)).then_some(asked);
        }
        while inner.watches.contains_key(&inner.next) {
            inner.next += 1;
        }
        inner.next += 1;
        Some(inner.next - 1)
    }

    pub(super) fn add(&self, id: i64, bell: Arc<Bell>, ended: CancellationToken) {
        let mut inner = self.inner.lock();
        let mut answer = Answer::NotAsked;
        if let Some(round) = &mut inner.round {
            (round.awaited, answer) = (round.awaited + 1, Answer::Awaited);
            bell.ask();
        }
        inner.watches.insert(id, Entry { bell, ended, answer });
    }

    /// Asks a watch to end. The returned token is cancelled once it has ended.
    pub(super) fn cancel(&self, id: i64) -> Option<CancellationToken> {
        let inner = self.inner.lock();
        let entry = inner.watches.get(&id)?;
        entry.bell.end();
        Some(entry.ended.clone())
    }

    pub(super) fn forget(&self, id: i64) {
        let mut inner = self.inner.lock();
        let was_awaited = inner.watches.remove(&id).is_some_and(|entry| entry.answer == Answer::Awaited);
        if let Some(round) = inner.round.as_mut().filter(|_| was_awaited) {
            round.awaited -= 1;
        }
    }

    /// Starts a round, or queues one if a round is running.
    pub(super) fn ask(&self, revision: Revision) {
        let mut inner = self.inner.lock();
        match &mut inner.round {
            Some(round) => round.again = true,
            None => inner.begin(revision, false),
        }
    }

    pub(super) fn told(&self, id: i64, revision: Revision) -> Told {
        let inner = &mut *self.inner.lock();
        let Some(round) = &mut inner.round else { return Told::NotAsked };
        match inner.watches.get_mut(&id) {
            Some(entry) if entry.answer == Answer::Awaited && revision < round.from => Told::NotYet,
            Some(entry) if entry.answer == Answer::Awaited => {
                entry.answer = Answer::At(revision);
                round.awaited -= 1;
                Told::Noted
            }
            _ => Told::NotAsked,
        }
    }

    /// Records that a change at this revision is being sent.
    pub(super) fn tell(&self, revision: Revision) {
        self.newest.fetch_max(revision, Ordering::Relaxed);
    }

    /// Returns the lowest position of all watches, once, when the round is over. `standing` gives the watches that have
    /// caught up with the store, and the revision that they have reached.
    pub(super) fn settled(&self, standing: impl FnOnce() -> (Revision, BTreeSet<i64>)) -> Option<Revision> {
        let mut inner = self.inner.lock();
        let round = inner.round.as_ref().filter(|round| round.awaited == 0 && round.from < Revision::MAX)?;
        let (from, again) = (round.from, round.again);
        let (up, of) = standing();
        let places = inner.watches.iter().filter_map(|(id, entry)| match entry.answer {
            Answer::At(revision) => Some(if of.contains(id) { up.max(revision) } else { revision }),
            Answer::NotAsked | Answer::Awaited => None,
        });
        let least = places.min();
        inner.round = None;
        if least.is_some_and(|least| least < self.newest.load(Ordering::Relaxed)) {
            inner.begin(from, again);
            return None;
        }
        for entry in inner.watches.values_mut() {
            entry.answer = Answer::NotAsked;
        }
        if again {
            // This is a placeholder. `again` starts the real round once this round's response is queued.
            inner.round = Some(Round { from: Revision::MAX, awaited: 0, again: true });
        }
        Some(least.unwrap_or(from))
    }

    /// Starts the round that was queued during the previous one.
    pub(super) fn again(&self, revision: Revision) {
        let mut inner = self.inner.lock();
        if inner.round.as_ref().is_some_and(|round| round.from == Revision::MAX) {
            inner.begin(revision, false);
        }
    }
}

impl Inner {
    fn begin(&mut self, from: Revision, again: bool) {
        self.round = Some(Round { from, awaited: self.watches.len(), again });
        for entry in self.watches.values_mut() {
            entry.answer = Answer::Awaited;
            entry.bell.ask();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settled(watches: &Watches) -> Option<Revision> {
        watches.settled(|| (0, BTreeSet::new()))
    }

    fn add(watches: &Watches, id: i64) {
        watches.add(id, Arc::default(), CancellationToken::new());
    }

    #[test]
    fn ids_are_the_clients_or_the_next_free() {
        let watches = Watches::default();
        add(&watches, 1);
        assert_eq!(watches.choose(1), None);
        assert_eq!(watches.choose(7), Some(7));
        assert_eq!(watches.choose(0), Some(0));
        assert_eq!(watches.choose(0), Some(2), "one is taken");
    }

    #[test]
    fn a_round_waits_for_all_and_tells_the_least() {
        let watches = Watches::default();
        add(&watches, 0);
        add(&watches, 1);
        assert_eq!(watches.told(0, 9), Told::NotAsked);
        watches.ask(5);
        assert_eq!(watches.told(0, 4), Told::NotYet);
        assert_eq!(watches.told(0, 8), Told::Noted);
        assert_eq!(settled(&watches), None);
        assert_eq!(watches.told(1, 6), Told::Noted);
        assert_eq!(settled(&watches), Some(6));
        assert_eq!(settled(&watches), None);
    }

    #[test]
    fn asked_again_meanwhile_another_round_follows() {
        let watches = Watches::default();
        add(&watches, 0);
        watches.ask(5);
        watches.ask(6);
        assert_eq!(watches.told(0, 5), Told::Noted);
        assert_eq!(settled(&watches), Some(5));
        assert_eq!(settled(&watches), None);
        watches.again(7);
        assert_eq!(watches.told(0, 6), Told::NotYet);
        assert_eq!(watches.told(0, 7), Told::Noted);
        assert_eq!(settled(&watches), Some(7));
        assert_eq!(settled(&watches), None);
    }

    /// Starts a round at 5. The first watch reports 5, then a change at 7 is sent, and the second reports 7.
    fn overtaken() -> Watches {
        let watches = Watches::default();
        add(&watches, 0);
        add(&watches, 1);
        watches.ask(5);
        assert_eq!(watches.told(0, 5), Told::Noted);
        watches.tell(7);
        assert_eq!(watches.told(1, 7), Told::Noted);
        watches
    }

    #[test]
    fn a_round_that_was_overtaken_by_changes_is_held_again() {
        let watches = overtaken();
        assert_eq!(settled(&watches), None, "5 is before what was told");
        assert_eq!((watches.told(0, 8), watches.told(1, 7)), (Told::Noted, Told::Noted));
        assert_eq!(settled(&watches), Some(7));
        assert_eq!(settled(&watches), None);
    }

    #[test]
    fn who_is_up_with_the_store_counts_as_it_stands_at_the_end() {
        let watches = overtaken();
        assert_eq!(watches.settled(|| (8, [0].into())), Some(7));
    }

    #[test]
    fn without_watches_the_store_itself_is_the_answer() {
        let watches = Watches::default();
        watches.ask(5);
        assert_eq!(settled(&watches), Some(5));
    }

    #[test]
    fn a_watch_that_goes_does_not_hold_up_the_others() {
        let watches = Watches::default();
        add(&watches, 0);
        add(&watches, 1);
        watches.ask(5);
        assert_eq!(watches.told(0, 5), Told::Noted);
        watches.forget(1);
        assert_eq!(settled(&watches), Some(5));
    }
}
