//! Keeps the tasks that serve clients from crowding out the member's own.
//!
//! Tokio runs tasks in the order in which they were woken. When thousands of clients retry at once, each step of a
//! heartbeat would wait for all of them, and the cluster would lose its leader. So a worker thread admits only a batch
//! of client tasks in each pass of its scheduler, and the others wait here in order.
//!
//! A turn is the permission for a few polls. Several tasks handle each HTTP/2 message, one after the other. If each of them
//! waited here, the message would leave the processor's cache at every step. So a task uses one poll of its turn, and
//! passes the rest to the first idle client task that it wakes.
//!
//! Tokio runs a woken task next, so a connection would write each response as soon as one of its streams has it. If more
//! of its streams are due, the connection lets them run first, and sends their responses with one system call.
//!
//! Only one batch of low-priority tasks waits in that order, and the rest wait behind them. So a renewal does not wait
//! for thousands of reads and watches. This module must not know what the tasks do.

use super::Overload;
use hyper::rt::Executor;
use hyper_util::rt::TokioExecutor;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicIsize, AtomicU8, AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tenure_env::start_aligned_interval;
use tokio::sync::Semaphore;

/// One batch makes at most `TURNS_PER_BATCH * POLLS_PER_TURN` polls of client tasks. Raft may have to wait for them all.
const TURNS_PER_BATCH: usize = 48;
/// A request on an open watch stream takes four polls. The connection's task reads it, the watch's task answers it, the
/// stream's task encodes the answer, and the connection's task sends that.
const POLLS_PER_TURN: u8 = 4;
/// A renewal on a new connection waits for about this many turns, with its handshake and its login.
const TURNS_PER_RENEWAL: u32 = 8;
/// If each turn takes this long, a client soon gives up.
const BACKLOG_MAX: Duration = Duration::from_millis(500);
const BACKLOG_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How many of the tasks that a connection has started are woken and not yet polled. It is negative for a moment if one is
/// polled before the thread that woke it has counted it.
type DueStreams = Arc<AtomicIsize>;

struct Turns {
    free: Semaphore,
    /// A low-priority task needs one of these to wait for a turn.
    low_priority_places: Semaphore,
    taken: AtomicUsize,
}

thread_local! {
    static TURNS: Arc<Turns> = Arc::new(Turns {
        free: Semaphore::new(TURNS_PER_BATCH),
        low_priority_places: Semaphore::new(TURNS_PER_BATCH),
        taken: AtomicUsize::new(0),
    });
    /// How many polls of the running task's turn are left for a task that it wakes.
    static SPARE_POLLS: Cell<u8> = const { Cell::new(0) };
    static HAS_LOW_PRIORITY: Cell<bool> = const { Cell::new(false) };
    /// The count of the running task's connection, for the tasks that it starts.
    static DUE_STREAMS: RefCell<Option<DueStreams>> = const { RefCell::new(None) };
}

/// Sets the priority of the running client task, for its later turns. It is normal again when the task's request ends.
pub fn set_low_priority(is_low: bool) {
    HAS_LOW_PRIORITY.set(is_low);
}

/// Records the wait in `overload` while even the tasks with normal priority wait long for their turns. Runs until stopped.
pub async fn watch_backlog(overload: Arc<Overload>) {
    let mut checks = start_aligned_interval(BACKLOG_CHECK_INTERVAL);
    loop {
        checks.tick().await;
        overload.record_while(wait_for_turn(false), BACKLOG_MAX, |waited| waited * TURNS_PER_RENEWAL).await;
    }
}

/// Admits the next batch when it is dropped, so that a cancelled task cannot block the others.
struct LastTurn<'a>(&'a Turns);

impl Drop for LastTurn<'_> {
    fn drop(&mut self) {
        self.0.free.add_permits(TURNS_PER_BATCH);
    }
}

async fn wait_for_turn(has_low_priority: bool) {
    let turns = TURNS.with(Arc::clone);
    // This is cheaper than `acquire`. It overtakes no other task, because no turn is free while tasks wait.
    let has_turn = turns.free.forget_permits(1) == 1;
    if !has_turn {
        let _place = if has_low_priority { turns.low_priority_places.acquire().await.ok() } else { None };
        let Ok(turn) = turns.free.acquire().await else { return };
        turn.forget();
    }
    if turns.taken.fetch_add(1, Ordering::Relaxed) % TURNS_PER_BATCH == TURNS_PER_BATCH - 1 {
        let _last = LastTurn(&turns);
        // Meanwhile, the scheduler checks its sockets and timers, and runs the tasks that do not take turns.
        tokio::task::yield_now().await;
    }
}

/// Wakes a task, and gives it the rest of the waking task's turn.
struct TurnWaker {
    task: Waker,
    /// How many polls the task's turn has left, or zero while the task is idle. Only an idle task takes over a turn.
    /// If two threads write this at once, a turn may be lost. The task is still woken, and waits for a new one.
    polls: AtomicU8,
    /// The count that a stream's task is part of. `None` for the connection's own task.
    counted_in: Option<DueStreams>,
    /// Whether a wake-up would add nothing to the count: the task is counted already, or has ended.
    is_due: AtomicBool,
}

impl TurnWaker {
    fn set_due(&self, is_due: bool) {
        if let Some(count) = &self.counted_in
            && self.is_due.swap(is_due, Ordering::Relaxed) != is_due
        {
            count.fetch_add(if is_due { 1 } else { -1 }, Ordering::Relaxed);
        }
    }
}

/// Takes a task out of the count for good when it ends, because its waker may still be used.
struct RunningTask(Arc<TurnWaker>);

impl Drop for RunningTask {
    fn drop(&mut self) {
        if let Some(count) = &self.0.counted_in
            && self.0.is_due.swap(true, Ordering::Relaxed)
        {
            count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Wake for TurnWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.polls.load(Ordering::Relaxed) == 0 {
            self.polls.store(SPARE_POLLS.take(), Ordering::Relaxed);
        }
        self.set_due(true);
        self.task.wake_by_ref();
    }
}

/// Runs `task`, which waits for a turn whenever it is woken without one. No wake-up is lost, because a poll follows each
/// wait. Creating a task counts as waking it. A task that another client task creates is a stream of the same connection.
///
/// Spawn the result as a task of its own. It always uses the waker of its first poll. And if it got a turn and were not
/// polled, its batch would never end.
pub fn run_in_turns(mut task: Pin<Box<dyn Future<Output = ()> + Send>>) -> impl Future<Output = ()> + Send {
    // This must run in the creating task, so the function is not `async`.
    let polls = AtomicU8::new(SPARE_POLLS.take());
    let counted_in = DUE_STREAMS.with_borrow(Clone::clone);
    async move {
        let is_connection = counted_in.is_none();
        let mut due_streams = Some(counted_in.clone().unwrap_or_default());
        let task_waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let turn = Arc::new(TurnWaker { task: task_waker, polls, counted_in, is_due: AtomicBool::new(false) });
        let running = RunningTask(turn);
        let (turn, waker) = (&running.0, Waker::from(Arc::clone(&running.0)));
        let mut has_low_priority = false;
        loop {
            let mut polls = turn.polls.load(Ordering::Relaxed);
            if polls == 0 {
                polls = POLLS_PER_TURN;
                turn.polls.store(polls, Ordering::Relaxed);
                wait_for_turn(has_low_priority).await;
            }
            if is_connection && due_streams.as_ref().is_some_and(|count| count.load(Ordering::Relaxed) > 0) {
                let_due_tasks_run(&turn.task).await;
            }
            turn.set_due(false);
            DUE_STREAMS.set(due_streams);
            SPARE_POLLS.set(polls - 1);
            HAS_LOW_PRIORITY.set(has_low_priority);
            let has_ended = task.as_mut().poll(&mut Context::from_waker(&waker)).is_ready();
            SPARE_POLLS.set(0);
            due_streams = DUE_STREAMS.take();
            has_low_priority = HAS_LOW_PRIORITY.get();
            if has_ended {
                return;
            }
            turn.polls.store(0, Ordering::Relaxed);
            wait_until_woken().await;
        }
    }
}

/// Tokio puts a task that wakes itself at the back of the worker's queue. `yield_now` would also make a system call to check the sockets.
async fn let_due_tasks_run(task: &Waker) {
    task.wake_by_ref();
    wait_until_woken().await;
}

/// The inner task has registered the waker, so a second poll means that it was woken.
fn wait_until_woken() -> impl Future<Output = ()> {
    let mut was_polled = false;
    poll_fn(move |_| if std::mem::replace(&mut was_polled, true) { Poll::Ready(()) } else { Poll::Pending })
}

/// Spawns the task of each HTTP/2 stream.
#[derive(Debug, Clone, Copy)]
pub(super) struct StreamExecutor {
    /// False on the peer port, whose streams also carry Raft's messages.
    pub(super) takes_turns: bool,
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, task: F) {
        let task: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(task);
        match self.takes_turns {
            true => TokioExecutor::new().execute(run_in_turns(task)),
            false => TokioExecutor::new().execute(task),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::TaskSet;

    const CLIENTS: usize = 10_000;
    const PAUSE: Duration = Duration::from_secs(1);

    /// Each client is a chain of tasks that wake each other. Returns how many chains had begun when the first one ended.
    async fn count_chains_begun_before_one_ends(length: u8) -> usize {
        let (tasks, begun) = (TaskSet::new(), Arc::new(AtomicUsize::new(0)));
        let (report, mut reports) = tokio::sync::mpsc::channel(CLIENTS);
        let mut starts = Vec::new();
        for _ in 0..CLIENTS {
            let (start, mut previous) = tokio::sync::oneshot::channel();
            starts.push(start);
            for position in 1..=length {
                let (next, receiver) = tokio::sync::oneshot::channel();
                let woken = std::mem::replace(&mut previous, receiver);
                let (begun, report) = (Arc::clone(&begun), report.clone());
                let step = async move {
                    woken.await.unwrap();
                    let count = begun.fetch_add(usize::from(position == 1), Ordering::Relaxed);
                    if position == length { report.try_send(count).unwrap() } else { next.send(()).unwrap() }
                };
                tasks.spawn("step", run_in_turns(Box::pin(step)));
            }
        }
        tokio::time::sleep(PAUSE).await;
        for start in starts {
            start.send(()).unwrap();
        }
        assert!(tasks.stop(PAUSE).await);
        assert_eq!(reports.len(), CLIENTS);
        reports.try_recv().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn woken_task_continues_the_turn_until_it_is_used_up() {
        assert!(count_chains_begun_before_one_ends(POLLS_PER_TURN).await < CLIENTS / 10);
        assert_eq!(count_chains_begun_before_one_ends(POLLS_PER_TURN + 1).await, CLIENTS);
    }

    /// Only the scheduler for several threads runs a woken task next.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn connection_gets_the_responses_of_its_due_streams_together() {
        const STREAMS: usize = 10;
        let (tasks, (report, reports)) = (TaskSet::new(), tokio::sync::oneshot::channel());
        let streams = tasks.clone();
        let connection = async move {
            let (respond, mut responses) = tokio::sync::mpsc::channel(STREAMS);
            let commits = tokio::sync::watch::Sender::new(());
            for _ in 0..STREAMS {
                let (respond, mut commits) = (respond.clone(), commits.subscribe());
                let stream = async move {
                    respond.try_send(()).unwrap();
                    commits.changed().await.unwrap();
                    respond.try_send(()).unwrap();
                };
                streams.spawn("stream", run_in_turns(Box::pin(stream)));
            }
            for _ in 0..STREAMS {
                responses.recv().await.unwrap();
            }
            commits.send_replace(());
            report.send(responses.recv_many(&mut Vec::new(), STREAMS).await).unwrap();
        };
        tasks.spawn("connection", run_in_turns(Box::pin(connection)));
        assert_eq!(reports.await.unwrap(), STREAMS);
    }

    #[tokio::test(start_paused = true)]
    async fn client_task_overtakes_those_with_low_priority() {
        let (tasks, served) = (TaskSet::new(), Arc::new(AtomicUsize::new(0)));
        let (sender, mut served_first) = tokio::sync::mpsc::channel(1);
        for number in 0..=CLIENTS {
            let (served, sender) = (Arc::clone(&served), sender.clone());
            let client = async move {
                set_low_priority(number != CLIENTS / 2);
                tokio::time::sleep(PAUSE).await;
                let before = served.fetch_add(1, Ordering::Relaxed);
                if number == CLIENTS / 2 {
                    sender.try_send(before).unwrap();
                }
            };
            tasks.spawn("client", run_in_turns(Box::pin(client)));
        }
        assert!(served_first.recv().await.unwrap() < CLIENTS / 10);
        assert!(tasks.stop(PAUSE).await);
        assert_eq!(served.load(Ordering::Relaxed), CLIENTS + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn backlog_is_reported_only_while_no_turn_comes() {
        let (tasks, overload) = (TaskSet::new(), Arc::<Overload>::default());
        tasks.spawn_until_stop("watch", watch_backlog(Arc::clone(&overload)));
        assert!(tokio::time::timeout(2 * PAUSE, overload.changed()).await.is_err());
        TURNS.with(|turns| turns.free.forget_permits(TURNS_PER_BATCH));
        assert!(tokio::time::timeout(PAUSE, overload.changed()).await.is_ok());
        assert_eq!(overload.take_backlog().longest_wait, BACKLOG_MAX * TURNS_PER_RENEWAL);
        assert!(tasks.stop(PAUSE).await);
    }

    #[tokio::test(start_paused = true)]
    async fn other_task_overtakes_a_crowd_of_clients_and_all_are_served() {
        let (tasks, served) = (TaskSet::new(), Arc::new(AtomicUsize::new(0)));
        for _ in 0..CLIENTS {
            let served = Arc::clone(&served);
            let client = async move {
                tokio::time::sleep(PAUSE).await;
                served.fetch_add(1, Ordering::Relaxed);
            };
            tasks.spawn("client", run_in_turns(Box::pin(client)));
        }
        tokio::time::sleep(PAUSE).await;
        let (sender, served_first) = tokio::sync::oneshot::channel();
        let count = Arc::clone(&served);
        tasks.spawn("heartbeat", async move { sender.send(count.load(Ordering::Relaxed)).unwrap() });
        assert!(served_first.await.unwrap() <= 2 * TURNS_PER_BATCH);
        assert!(tasks.stop(PAUSE).await);
        assert_eq!(served.load(Ordering::Relaxed), CLIENTS);
    }
}
