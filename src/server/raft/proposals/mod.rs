//! Turns proposals into log entries: queues them, batches them, stamps them with the log time and returns the results.

pub(super) mod answer;
pub(super) mod batcher;
mod fair_queue;
pub(super) mod log_clock;
pub(super) mod queue;
pub(crate) mod timekeeper;
