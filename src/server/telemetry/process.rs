//! Process metrics (memory, CPU time, file descriptors) under the standard Prometheus names. They are read from `/proc`
//! at each scrape, and are absent on systems without it. The count of dropped log lines also belongs to the process.

use super::sampled::{encode_counter, encode_gauge};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;
use std::fs;
use std::time::Duration;

/// Ticks per second of `/proc/…/stat`: Linux fixes it at 100 for user space.
const CLOCK_TICKS: f64 = 100.0;

#[derive(Debug)]
struct ProcessCollector;

/// Registers the process metrics so that they are written after those registered earlier.
pub fn register(registry: &mut Registry) {
    registry.sub_registry_with_labels(std::iter::empty()).register_collector(Box::new(ProcessCollector));
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct Usage {
    cpu_seconds: f64,
    threads: u64,
    resident_bytes: u64,
    virtual_bytes: u64,
}

impl Collector for ProcessCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        let help = "Log lines that were dropped because standard error was blocked or failed";
        encode_counter(&mut encoder, "tenure_log_dropped_lines", help, super::stderr::count_dropped_lines())?;
        if let Some(usage) = read_usage() {
            encode_counter(&mut encoder, "process_cpu_seconds", "User and system time spent", usage.cpu_seconds)?;
            encode_gauge(&mut encoder, "process_resident_memory_bytes", "Resident memory", usage.resident_bytes)?;
            encode_gauge(&mut encoder, "process_virtual_memory_bytes", "Virtual memory", usage.virtual_bytes)?;
            encode_gauge(&mut encoder, "process_threads", "Threads", usage.threads)?;
        }
        if let Some(open) = count_open_files() {
            encode_gauge(&mut encoder, "process_open_fds", "Open file descriptors", open)?;
        }
        if let Some(max) = read_open_files_limit() {
            encode_gauge(&mut encoder, "process_max_fds", "File descriptors allowed", max)?;
        }
        Ok(())
    }
}

fn read_usage() -> Option<Usage> {
    parse_stat(&fs::read_to_string("/proc/self/stat").ok()?)
}

/// Returns the resident memory of this process, if the system reports it.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    read_usage().map(|usage| usage.resident_bytes)
}

/// Returns the user and system time of this process, if the system reports it.
pub fn cpu_time() -> Option<Duration> {
    Duration::try_from_secs_f64(read_usage()?.cpu_seconds).ok()
}

pub fn count_open_files() -> Option<u64> {
    // Do not count the descriptor that is open to read the directory.
    Some((fs::read_dir("/proc/self/fd").ok()?.count() as u64).saturating_sub(1))
}

pub fn read_open_files_limit() -> Option<u64> {
    parse_open_files_limit(&fs::read_to_string("/proc/self/limits").ok()?)
}

fn parse_open_files_limit(limits: &str) -> Option<u64> {
    let line = limits.lines().find(|line| line.starts_with("Max open files"))?;
    line.split_whitespace().nth(3)?.parse().ok()
}

/// Parses the `stat` file of `proc(5)`. It skips the command name, which may contain spaces and parentheses.
fn parse_stat(stat: &str) -> Option<Usage> {
    let (_, rest) = stat.rsplit_once(')')?;
    // Index 0 is field 3 (state).
    let fields: Vec<&str> = rest.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    let ticks = u32::try_from(field(14)?.checked_add(field(15)?)?).unwrap_or(u32::MAX);
    let page_bytes = u64::try_from(rustix::param::page_size()).ok()?;
    Some(Usage {
        cpu_seconds: f64::from(ticks) / CLOCK_TICKS,
        threads: field(20)?,
        virtual_bytes: field(23)?,
        resident_bytes: field(24)?.checked_mul(page_bytes)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_name_with_brackets_does_not_shift_the_fields() {
        let stat = "7 (a) b (c)) S 1 2 3 4 5 6 7 8 9 10 150 50 13 14 15 16 9 18 19 4096 3 22";
        let usage = parse_stat(stat).unwrap();
        assert_eq!((usage.cpu_seconds, usage.threads, usage.virtual_bytes), (2.0, 9, 4096));
        assert_eq!(usage.resident_bytes, 3 * rustix::param::page_size() as u64);
        assert_eq!(parse_stat("7 (a) S 1 2"), None);
    }

    #[test]
    fn the_limit_of_open_files_is_found() {
        let limits = "Limit  Soft Limit  Hard Limit  Units\nMax open files            1024                 4096                 files\n";
        assert_eq!(parse_open_files_limit(limits), Some(1024));
    }
}
