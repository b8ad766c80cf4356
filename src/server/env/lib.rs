//! Clocks, randomness, small files, tasks and their signals. This is the only crate that reads a real clock or random
//! generator, and the only one that spawns tasks. Other code is given a `Clock`, an `Entropy` or a `TaskSet`, so that a
//! simulation can substitute its own. It must not know any other crate of the server.

mod background_priority;
pub mod clock;
mod duration;
pub mod entropy;
mod files;
pub mod signal;
pub mod simulation;
pub mod tasks;
mod timer_grid;

pub use background_priority::block_in_place_if;
pub use background_priority::{sync_then_pause, yield_if_background};
pub use clock::{Clock, ManualClock, SystemClock, format_timestamp, host_time, instant_after, parse_timestamp};
pub use duration::{parse_duration, parse_lifetime};
pub use entropy::{Entropy, SeededEntropy, SystemEntropy, draw_secret};
pub use files::read_small_file;
pub use files::read_small_text;
pub use signal::Signal;
pub use tasks::TaskSet;
pub use timer_grid::{set_timer_grid, start_aligned_interval};
