//! openraft's runtime: tokio, with the ticks of all groups on one timer grid.
//!
//! openraft starts each group's tick at a random time, so each group would wake the member 50 times a second. Here, a
//! tick waits for the next point of a grid that all groups of a member share. Different members still tick at different
//! times. This module must not change anything else about the runtime.

use super::types::Types;
use crate::env::align_to_grid;
use openraft::impls::TokioRuntime;
use openraft::type_config::TypeConfigExt;
use openraft::{AsyncRuntime, Instant, OptionalSend};
use std::time::Duration;

/// Besides its tick, openraft sleeps for a microsecond to batch finished writes. That must not be delayed.
const ALIGNED_SLEEP_MIN: Duration = Duration::from_micros(100);

#[derive(Debug)]
pub(crate) struct AlignedRuntime(TokioRuntime);

impl AsyncRuntime for AlignedRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        match deadline.saturating_duration_since(Types::now()) {
            delay if delay < ALIGNED_SLEEP_MIN => TokioRuntime::sleep_until(deadline),
            delay => tokio::time::sleep_until(align_to_grid(delay)),
        }
    }

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        TokioRuntime::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}
