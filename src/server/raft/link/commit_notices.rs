//! Skips the appends that only announce a commit, unless the follower needs them.
//!
//! After each commit, openraft sends every follower an empty append with the new commit index. The next entry and the next
//! heartbeat carry that index too, so a follower on which nothing waits declines the notice (`commit_demand`). It
//! then wakes up once per write instead of twice. During a run of closely spaced writes, a notice that is wanted also
//! waits briefly for the next entry, and is dropped if that comes.
//!
//! Invariants: entries are never delayed; a notice that is wanted waits for about `HOLD_TIME` at most; a linearizable read
//! on a follower releases every notice at once. This module must not know how appends are sent.

use crate::protocol::types::{LogId, Types};
use futures_util::{Stream, StreamExt, stream};
use openraft::Instant;
use openraft::alias::InstantOf;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::TypeConfigExt;
use std::time::Duration;
use tokio::sync::watch;

/// How long a notice waits for the next entry, or for its follower's acknowledgement. It covers a client's round trip on a
/// local network.
const HOLD_TIME: Duration = Duration::from_millis(2);
/// Notices wait only after this many in a row were followed by an entry within `HOLD_TIME`.
const RUN_LENGTH_MIN: u32 = 8;
/// The required length doubles up to this whenever a run ends soon after notices began to wait. That happens if the
/// next write depends on the notice, as for a client that takes a lock through a follower.
const RUN_LENGTH_MAX: u32 = 1024;

type Append = AppendEntriesRequest<Types>;

/// Decides for all of a leader's streams when notices may wait. It is cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct CommitNotices {
    follower_reads: watch::Sender<()>,
}

impl CommitNotices {
    /// Sends the waiting notices and ends the current runs, because a follower needs the commit index for a read.
    pub(crate) fn release(&self) {
        self.follower_reads.send_replace(());
    }

    /// Returns `appends` without the notices that are unnecessary. `declined` has the entry that the follower has last
    /// acknowledged, if it declined the notice then.
    pub(crate) fn coalesce<S>(
        &self,
        appends: S,
        declined: watch::Receiver<Option<LogId>>,
    ) -> impl Stream<Item = Append> + use<S>
    where
        S: Stream<Item = Append> + Unpin,
    {
        let follower_reads = self.follower_reads.subscribe();
        let state = Coalescer {
            appends: appends.fuse(),
            follower_reads,
            declined,
            run_length: 0,
            required_length: RUN_LENGTH_MIN,
            last_notice_at: None,
        };
        stream::unfold(state, async |mut state| Some((state.next_append().await?, state)))
    }
}

struct Coalescer<S> {
    appends: stream::Fuse<S>,
    follower_reads: watch::Receiver<()>,
    declined: watch::Receiver<Option<LogId>>,
    /// How many notices in a row were followed by an entry within `HOLD_TIME`.
    run_length: u32,
    /// The run length from which notices wait.
    required_length: u32,
    /// When the last notice was sent, if no entry has followed it yet.
    last_notice_at: Option<InstantOf<Types>>,
}

impl<S: Stream<Item = Append> + Unpin> Coalescer<S> {
    async fn next_append(&mut self) -> Option<Append> {
        let append = self.appends.next().await?;
        if !append.entries.is_empty() {
            if let Some(sent_at) = self.last_notice_at.take() {
                self.run_length = if sent_at.elapsed() <= HOLD_TIME { self.run_length + 1 } else { 0 };
            }
            return Some(append);
        }

        // A read on a follower may be waiting for this commit index, so the notice must not be held.
        if self.follower_reads.borrow_and_update().has_changed() {
            self.run_length = 0;
        } else if self.declined.borrow().is_some() {
            return Some(self.hold_while_declined(append).await);
        }
        if self.run_length >= self.required_length {
            return Some(self.hold_notice(append).await);
        }
        self.last_notice_at = Some(Types::now());
        Some(append)
    }

    /// Returns the next entries, or the newest notice as soon as it is wanted.
    async fn hold_while_declined(&mut self, mut notice: Append) -> Append {
        loop {
            let last_sent = notice.prev_log_id;
            // Another follower may have been faster, so this one's acknowledgement may still be on its way.
            let is_declined = async {
                let answer = self.declined.wait_for(|declined| declined.is_none() || *declined >= last_sent);
                matches!(tokio::time::timeout(HOLD_TIME, answer).await, Ok(Ok(declined)) if declined.is_some())
            };
            tokio::select! {
                biased;
                next = self.appends.next() => match next {
                    Some(next) if next.entries.is_empty() => notice = next,
                    next => return next.unwrap_or(notice),
                },
                _ = self.follower_reads.changed() => return notice,
                false = is_declined => return notice,
            }
        }
    }

    /// Returns the next entries if they come in time. Otherwise ends the run and returns the newest notice.
    async fn hold_notice(&mut self, mut notice: Append) -> Append {
        let timeout = tokio::time::sleep(HOLD_TIME);
        tokio::pin!(timeout);
        loop {
            tokio::select! {
                biased;
                next = self.appends.next() => match next {
                    Some(next) if next.entries.is_empty() => notice = next,
                    Some(entries) => {
                        self.run_length = self.run_length.saturating_add(1);
                        return entries;
                    }
                    None => break,
                },
                _ = self.follower_reads.changed() => break,
                () = &mut timeout => break,
            }
        }

        // If the run ended soon after notices began to wait, the next write may have depended on the notice. Require a
        // longer run next time, so that such a client is rarely delayed.
        let has_paid_off = self.run_length - self.required_length >= RUN_LENGTH_MIN;
        self.required_length =
            if has_paid_off { RUN_LENGTH_MIN } else { (2 * self.required_length).min(RUN_LENGTH_MAX) };
        self.run_length = 0;
        notice
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::entry::Entry;
    use crate::protocol::types::{Vote, to_log_id};
    use futures_util::FutureExt;
    use futures_util::stream::BoxStream;
    use openraft::EntryPayload;
    use tenure_model::LogPosition;
    use tokio::sync::mpsc;

    /// A leader that appends and commits one entry at a time.
    struct Leader {
        notices: CommitNotices,
        input: mpsc::Sender<Append>,
        sent: BoxStream<'static, Append>,
        declined: watch::Sender<Option<LogId>>,
        index: u64,
    }

    impl Leader {
        fn new() -> Self {
            let (notices, (input, mut appends)) = (CommitNotices::default(), mpsc::channel(4));
            let declined = watch::Sender::default();
            let sent = notices.coalesce(stream::poll_fn(move |cx| appends.poll_recv(cx)), declined.subscribe()).boxed();
            Self { notices, input, sent, declined, index: 0 }
        }

        fn acknowledge(&self, declines_notice: bool) {
            let last = to_log_id(LogPosition { term: 1, node: 1, index: self.index });
            self.declined.send_replace(declines_notice.then_some(last));
        }

        /// Returns the commit index of the append that is sent now, if any.
        fn poll_sent(&mut self) -> Option<u64> {
            // This test never yields, so tokio's cooperative budget would run out and hide ready items.
            let next = tokio::task::coop::unconstrained(self.sent.next());
            Some(next.now_or_never()??.leader_commit?.index)
        }

        /// Appends and commits an entry. Returns whether the notice was sent at once.
        fn write(&mut self) -> bool {
            let [before, log_id] =
                [0, 1].map(|add| to_log_id(LogPosition { term: 1, node: 1, index: self.index + add }));
            let append = |at, entries| Append {
                vote: Vote::new_committed(1, 1),
                prev_log_id: Some(at),
                leader_commit: Some(at),
                entries,
            };
            self.input.try_send(append(before, vec![Entry { log_id, payload: EntryPayload::Blank }])).unwrap();
            assert_eq!(self.poll_sent(), Some(self.index), "entries are never delayed");
            self.index += 1;
            self.input.try_send(append(log_id, Vec::new())).unwrap();
            self.poll_sent().is_some()
        }

        fn start_run(&mut self) {
            assert!((0..RUN_LENGTH_MIN).all(|_| self.write()));
            assert!((0..=RUN_LENGTH_MIN).all(|_| !self.write()));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn notices_of_separate_writes_are_sent_at_once() {
        let mut leader = Leader::new();
        for _ in 0..2 * RUN_LENGTH_MIN {
            assert!(leader.write());
            tokio::time::advance(2 * HOLD_TIME).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn last_notice_of_a_run_is_sent_after_the_hold_time() {
        let mut leader = Leader::new();
        leader.start_run();
        tokio::time::advance(HOLD_TIME).await;
        assert_eq!(leader.poll_sent(), Some(leader.index));
        leader.start_run();
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_waits_for_each_notice_is_rarely_delayed() {
        let (mut leader, mut delays) = (Leader::new(), 0);
        for _ in 0..3 * RUN_LENGTH_MAX {
            if !leader.write() {
                tokio::time::advance(HOLD_TIME).await;
                assert_eq!(leader.poll_sent(), Some(leader.index));
                delays += 1;
            }
        }
        assert!(delays <= 10, "{delays}");
    }

    #[tokio::test(start_paused = true)]
    async fn read_on_a_follower_releases_the_notice_and_ends_the_run() {
        let mut leader = Leader::new();
        leader.start_run();
        leader.notices.release();
        assert_eq!(leader.poll_sent(), Some(leader.index));
        assert!((0..RUN_LENGTH_MIN).all(|_| leader.write()));
        // A release also counts if it comes just before the notice is queued.
        leader.notices.release();
        assert!(leader.write());
    }

    #[tokio::test(start_paused = true)]
    async fn declined_notice_waits_for_a_read_and_one_without_an_answer_only_briefly() {
        let mut leader = Leader::new();
        for (answer, is_sent) in [(Some(true), false), (None, true), (Some(false), true), (Some(true), false)] {
            leader.acknowledge(true);
            assert!(!leader.write());
            answer.inspect(|declines_notice| leader.acknowledge(*declines_notice));
            tokio::time::advance(2 * HOLD_TIME).await;
            assert_eq!(leader.poll_sent().is_some(), is_sent, "{answer:?}");
        }
        leader.notices.release();
        assert_eq!(leader.poll_sent(), Some(leader.index));
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_notice_is_sent_before_the_stream_ends() {
        let mut leader = Leader::new();
        leader.start_run();
        leader.input = mpsc::channel(1).0;
        assert_eq!(leader.poll_sent(), Some(leader.index));
        assert!(leader.sent.next().await.is_none());
    }
}
