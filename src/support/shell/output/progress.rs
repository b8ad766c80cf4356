//! Shows the progress of a transfer on stderr: as a bar on a terminal, or else as a line every few seconds.

use super::units::format_size;
use crate::session::print_note;
use indicatif::{HumanCount, ProgressBar, ProgressStyle};
use std::io::IsTerminal as _;
use std::time::Duration;
use tenure_env::{Clock, SystemClock};

const LINE_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct Progress {
    bar: Option<ProgressBar>,
    clock: SystemClock,
    last_line_at: Duration,
    label: &'static str,
    done: u64,
    total: Option<u64>,
    /// The unit being counted, or `None` for bytes.
    unit: Option<&'static str>,
}

impl Progress {
    /// Creates a progress display that counts items, such as `keys`.
    pub fn for_items(label: &'static str, unit: &'static str, total: u64) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let style = ProgressStyle::with_template("{prefix} {bar:30} {human_pos}/{human_len} {per_sec} {eta} left");
            let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
            ProgressBar::new(total).with_style(style).with_prefix(label)
        });
        let total = Some(total);
        Self { bar, clock: SystemClock::new(), last_line_at: Duration::ZERO, label, done: 0, total, unit: Some(unit) }
    }

    pub fn for_bytes(label: &'static str, total: Option<u64>) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let (bar, template) = match total {
                Some(total) => {
                    (ProgressBar::new(total), "{prefix} {bar:30} {bytes}/{total_bytes} {bytes_per_sec} {eta} left")
                }
                None => (ProgressBar::new_spinner(), "{prefix} {spinner} {bytes} {bytes_per_sec}"),
            };
            let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
            bar.with_style(style).with_prefix(label)
        });
        Self { bar, clock: SystemClock::new(), last_line_at: Duration::ZERO, label, done: 0, total, unit: None }
    }

    pub fn advance(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.done += bytes;
        if let Some(bar) = &self.bar {
            bar.inc(bytes);
            return;
        }
        let now = self.clock.monotonic();
        if now.saturating_sub(self.last_line_at) >= LINE_EVERY {
            self.last_line_at = now;
            print_note(&self.format_line(now));
        }
    }

    fn format_line(&self, now: Duration) -> String {
        let rate = u128::from(self.done) * 1000 / now.as_millis().max(1);
        let rate = u64::try_from(rate).unwrap_or(u64::MAX);
        if let Some(unit) = self.unit {
            let (done, total) = (HumanCount(self.done), HumanCount(self.total.unwrap_or(self.done)));
            return format!("{}: {done} of {total} {unit}, {}/s", self.label, HumanCount(rate));
        }
        let rate = format_size(rate);
        match self.total {
            Some(total) => format!("{}: {} of {}, {rate}/s", self.label, format_size(self.done), format_size(total)),
            None => format!("{}: {}, {rate}/s", self.label, format_size(self.done)),
        }
    }

    pub fn amount_done(&self) -> u64 {
        self.done
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_amount_and_rate() {
        let mut progress = Progress::for_bytes("saving", Some(10 << 20));
        progress.done = 5 << 20;
        assert_eq!(progress.format_line(Duration::from_secs(5)), "saving: 5.00 MiB of 10.00 MiB, 1.00 MiB/s");
        let mut open_end = Progress::for_bytes("importing", None);
        open_end.done = 512;
        assert_eq!(open_end.format_line(Duration::from_secs(1)), "importing: 512 B, 512 B/s");
        let mut keys = Progress::for_items("copying", "keys", 5_000);
        keys.done = 1_000;
        assert_eq!(keys.format_line(Duration::from_secs(2)), "copying: 1,000 of 5,000 keys, 500/s");
    }
}
