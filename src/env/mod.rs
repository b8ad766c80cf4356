//! Clocks, randomness, small files, tasks and their signals (rank 0). This is the only module that reads a real clock
//! or random generator, and the only one that spawns tasks. Other code is given a `Clock`, an `Entropy` or a `TaskSet`,
//! so that a simulation can substitute its own. It must not know any other module of ours.

pub mod clock;
pub mod courtesy;
pub mod entropy;
mod files;
pub mod signal;
pub mod tasks;

pub use clock::{Clock, ManualClock, SystemClock, host_time, moment, parse_moment};
pub use courtesy::{give_way, take_turns, unhurried};
pub use entropy::{Entropy, SeededEntropy, SystemEntropy};
pub use files::{read_small_file, read_small_text};
pub use signal::Signal;
pub use tasks::TaskSet;
