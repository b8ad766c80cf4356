//! Standard error, for the log of a member and the notes of a command. A write blocks until `start_queue` is called.
//! From then on, a separate thread writes the lines, so a reader that hangs stops nothing else.
//!
//! Invariants: lines are written whole and in order. The queue is bounded in lines and in bytes. Each dropped line is
//! counted, and reported once standard error takes lines again. This module must not know what a line says.

use parking_lot::{Condvar, Mutex, MutexGuard};
use std::backtrace::{Backtrace, BacktraceStatus};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::panic::PanicHookInfo;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder};

const LINES_MAX: usize = 8192;
const BYTES_MAX: usize = 2 << 20;
/// Normal lines leave one part in this many of the queue to urgent ones.
const RESERVE_DIVISOR: usize = 16;
/// An exit waits this long for all lines, and then as long again for the urgent ones.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);
const PANIC_TIMEOUT: Duration = Duration::from_millis(100);
const WOULD_BLOCK_PAUSE: Duration = Duration::from_millis(10);

static QUEUE: OnceLock<Queue> = OnceLock::new();

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    Normal,
    /// For an error, which may be the reason for an exit. It still fits when normal lines have filled the queue.
    Urgent,
}

/// Makes all later writes and panics go through the queue. Call `flush` before the process exits.
pub fn start_queue() {
    QUEUE.get_or_init(|| Queue::start(write_to_stderr));
    std::panic::set_hook(Box::new(report_panic));
}

/// Writes one or more whole lines. Errors are ignored, because there is nowhere to report them.
pub fn write(lines: &[u8], priority: Priority) {
    match QUEUE.get() {
        Some(queue) => queue.push(lines, priority),
        None => drop(write_to_stderr(lines)),
    }
}

/// Waits until the queued lines are written, for at most a second. Call it only just before the process exits.
pub fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush();
    }
}

/// Calls `flush` when it is dropped, so also after a panic.
#[derive(Debug)]
pub struct FlushGuard;

impl Drop for FlushGuard {
    fn drop(&mut self) {
        flush();
    }
}

pub(super) fn count_dropped_lines() -> u64 {
    QUEUE.get().map_or(0, |queue| queue.shared.state.lock().dropped)
}

/// Sets the function that formats the line which says how many lines were dropped.
pub(super) fn set_gap_format(format: fn(u64) -> String) {
    if let Some(queue) = QUEUE.get() {
        queue.shared.state.lock().format_gap = format;
    }
}

fn format_gap_warning(lines: u64) -> String {
    format!("warning: standard error was blocked or failed; lines dropped: {lines}\n")
}

/// Holds the lock throughout, because the audit log may write to standard error too.
fn write_to_stderr(mut bytes: &[u8]) -> io::Result<()> {
    let mut stderr = io::stderr().lock();
    while !bytes.is_empty() {
        match stderr.write(bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => bytes = &bytes[written..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // Another process that shares the pipe has made it non-blocking, as Node.js does.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => std::thread::sleep(WOULD_BLOCK_PAUSE),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Replaces the default hook, which would block the panicking thread.
fn report_panic(panic: &PanicHookInfo<'_>) {
    let mut text = format!("thread '{}' {panic}\n", std::thread::current().name().unwrap_or("<unnamed>"));
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        text += &format!("stack backtrace:\n{backtrace}");
    }
    write(text.as_bytes(), Priority::Urgent);
    let Some(queue) = QUEUE.get() else { return };
    // The panic may abort the process without a flush. It may also be caught and repeat, so a stall costs only one wait.
    let mut state = queue.shared.state.lock();
    if state.stalled_at != Some(state.finished) && !queue.wait_until_written(&mut state, PANIC_TIMEOUT) {
        state.stalled_at = Some(state.finished);
    }
}

/// Adds a limit in bytes, priorities and reports of gaps to the library's writer.
struct Queue {
    writer: NonBlocking,
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    line_finished: Condvar,
}

struct State {
    /// One entry for each queued line, including the one that is being written.
    priorities: VecDeque<Priority>,
    bytes: usize,
    /// The number of lines that have left the queue.
    finished: u64,
    dropped: u64,
    unreported: u64,
    /// The value of `finished` at which the unreported lines are missing.
    gap_at: u64,
    format_gap: fn(u64) -> String,
    /// The value of `finished` when a panic last waited in vain.
    stalled_at: Option<u64>,
    /// Set when an exit has no time left for normal lines.
    is_urgent_only: bool,
}

impl State {
    fn has_room(&self, bytes: usize, priority: Priority) -> bool {
        let limit = |max: usize| if priority == Priority::Urgent { max } else { max - max / RESERVE_DIVISOR };
        self.priorities.len() < limit(LINES_MAX) && self.bytes + bytes <= limit(BYTES_MAX)
    }

    /// Returns the value that `finished` will have once the queued lines are written.
    fn end(&self) -> u64 {
        self.finished + self.priorities.len() as u64
    }

    fn count_dropped_line(&mut self) {
        if self.unreported == 0 {
            self.gap_at = self.end();
        }
        self.unreported += 1;
        self.dropped += 1;
    }
}

impl Queue {
    fn start(output: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static) -> Self {
        let state = State {
            priorities: VecDeque::new(),
            bytes: 0,
            finished: 0,
            dropped: 0,
            unreported: 0,
            gap_at: 0,
            format_gap: format_gap_warning,
            stalled_at: None,
            is_urgent_only: false,
        };
        let shared = Arc::new(Shared { state: Mutex::new(state), line_finished: Condvar::new() });
        let builder = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX).thread_name("stderr-writer");
        let (writer, guard) = builder.finish(Sink { output, shared: Arc::clone(&shared) });
        // Dropping the guard with a full queue prints to standard output, which may be blocked too.
        std::mem::forget(guard);
        Self { writer, shared }
    }

    fn push(&self, line: &[u8], priority: Priority) {
        let mut state = self.shared.state.lock();
        if line.is_empty() {
            return;
        }
        if !state.has_room(line.len(), priority) {
            return state.count_dropped_line();
        }
        state.priorities.push_back(priority);
        state.bytes += line.len();
        // The channel has room, so this neither blocks nor drops. The lock keeps it in the order of `priorities`.
        self.writer.clone().write_all(line).ok();
    }

    fn flush(&self) {
        let mut state = self.shared.state.lock();
        if !self.wait_until_written(&mut state, FLUSH_TIMEOUT) {
            state.is_urgent_only = true;
            self.wait_until_written(&mut state, FLUSH_TIMEOUT);
        }
    }

    /// Waits for the lines that are queued now, and returns whether they have left the queue.
    fn wait_until_written(&self, state: &mut MutexGuard<'_, State>, timeout: Duration) -> bool {
        let end = state.end();
        self.shared.line_finished.wait_while_for(state, |state| state.finished < end, timeout);
        state.finished >= end
    }
}

/// The writer thread's end of the queue. It gets each line in one call, and never holds the lock while it writes.
struct Sink<F> {
    output: F,
    shared: Arc<Shared>,
}

impl<F: FnMut(&[u8]) -> io::Result<()>> Write for Sink<F> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut state = self.shared.state.lock();
        let is_skipped = state.is_urgent_only && state.priorities.front() == Some(&Priority::Normal);
        if is_skipped || MutexGuard::unlocked(&mut state, || (self.output)(line)).is_err() {
            state.count_dropped_line();
        }
        if state.unreported > 0 && state.finished + 1 >= state.gap_at {
            let (lines, format_gap) = (state.unreported, state.format_gap);
            if MutexGuard::unlocked(&mut state, || (self.output)(format_gap(lines).as_bytes())).is_ok() {
                state.unreported -= lines;
                // Lines that were dropped during the report belong to the next gap.
                state.gap_at = state.end();
            }
        }
        state.priorities.pop_front();
        state.bytes -= line.len();
        state.finished += 1;
        self.shared.line_finished.notify_all();
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{Receiver, sync_channel};

    /// Returns a queue that has got ten normal lines more than `fitting`, and an urgent one. Nobody has read any yet.
    fn overfill_queue(line: &[u8], fitting: usize) -> (Queue, Receiver<Vec<u8>>) {
        let (sender, written) = sync_channel(0);
        let queue = Queue::start(move |line| sender.send(line.to_vec()).map_err(io::Error::other));
        (0..fitting + 10).for_each(|_| queue.push(line, Priority::Normal));
        queue.push(b"fatal\n", Priority::Urgent);
        (queue, written)
    }

    #[test]
    fn lines_beyond_either_limit_are_dropped_and_reported_at_the_gap() {
        for (line, fitting) in [(vec![b'x'; 1], 7680), (vec![b'x'; 64 << 10], 30)] {
            let (_queue, written) = overfill_queue(&line, fitting);
            assert!(written.iter().take(fitting).all(|written| written == line));
            assert_eq!(written.recv().unwrap(), format_gap_warning(10).as_bytes());
            assert_eq!(written.recv().unwrap(), b"fatal\n");
        }
    }

    #[test]
    fn flush_gives_up_and_lets_an_urgent_line_skip_the_backlog() {
        let (queue, written) = overfill_queue(b"x", 7680);
        queue.flush();
        assert!(written.iter().take(3).any(|line| line == b"fatal\n"));
    }
}
