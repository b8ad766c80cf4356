//! Sizes the caches and buffers from the member's memory limit. A size that the operator has set is never changed.
//!
//! This module must not know how much memory is in use.

use super::{Settings, Source, parse};
use crate::model::limits;
use crate::telemetry::memory::MemoryLimits;

const MIB: u64 = 1 << 20;
/// With less, an empty member would be close to refusing writes.
const LIMIT_BYTES_MIN: u64 = 128 * MIB;
/// The value cache and the requests in progress each take at most one part in this many of the limit.
const CACHE_SHARE: u64 = 8;
/// The same for each other buffer. A member has most of them once for each of its groups.
const BUFFER_SHARE: u64 = 32;
/// The same for the cache of an engine. There are many engines, and each may exceed its cache several times over.
const ENGINE_CACHE_SHARE: u64 = 256;

/// The sizes that have no setting of their own.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Buffers {
    /// The size of the value cache in each group other than 0. `None` means `value-cache-bytes`.
    pub(crate) group_value_cache_bytes: Option<u64>,
    pub(crate) write_behind_bytes: usize,
    pub(crate) log_cache_bytes: usize,
    pub(crate) engine_cache_bytes: u64,
    pub(crate) watch_ring_bytes: usize,
    /// A start reads each log segment into memory as a whole.
    pub(crate) log_segment_bytes: u64,
}

impl Default for Buffers {
    fn default() -> Self {
        Self {
            group_value_cache_bytes: None,
            write_behind_bytes: limits::WRITE_BEHIND_BYTES_MAX,
            log_cache_bytes: limits::LOG_CACHE_BYTES,
            engine_cache_bytes: limits::ENGINE_CACHE_BYTES,
            watch_ring_bytes: limits::WATCH_RING_BYTES_MAX,
            log_segment_bytes: limits::WAL_SEGMENT_BYTES,
        }
    }
}

pub(super) fn parse_limit(text: &str) -> Result<Option<u64>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    match parse::bytes(text)? {
        1..LIMIT_BYTES_MIN => Err(format!("must be at least {}MiB, or 0 for no limit", LIMIT_BYTES_MIN / MIB)),
        bytes => Ok(Some(bytes)),
    }
}

impl Settings {
    /// Lowers the default sizes to fit the memory limit of this process.
    pub(in crate::node) fn fit_into_memory(self) -> Self {
        match MemoryLimits::read(self.memory_limit).lowest_bytes() {
            Some(limit_bytes) => self.fit_into(limit_bytes),
            None => self,
        }
    }

    fn fit_into(mut self, limit_bytes: u64) -> Self {
        let share = |parts: u64| (limit_bytes / parts / MIB).max(1) * MIB;
        let buffer_bytes = usize::try_from(share(BUFFER_SHARE)).unwrap_or(usize::MAX);
        self.buffers.write_behind_bytes = self.buffers.write_behind_bytes.min(buffer_bytes);
        self.buffers.log_cache_bytes = self.buffers.log_cache_bytes.min(buffer_bytes);
        self.buffers.watch_ring_bytes = self.buffers.watch_ring_bytes.min(buffer_bytes);
        self.buffers.engine_cache_bytes = self.buffers.engine_cache_bytes.min(share(ENGINE_CACHE_SHARE));
        self.buffers.log_segment_bytes = self.buffers.log_segment_bytes.min(share(BUFFER_SHARE));
        if self.is_default("value-cache-bytes") && self.value_cache_bytes == limits::VALUE_CACHE_BYTES_DEFAULT {
            self.value_cache_bytes = self.value_cache_bytes.min(share(CACHE_SHARE));
            self.buffers.group_value_cache_bytes = Some(self.value_cache_bytes.min(share(BUFFER_SHARE)));
            self.show_size("value-cache-bytes", self.value_cache_bytes);
        }
        if self.is_default("admission-bytes") && self.admission_bytes == limits::ADMISSION_BYTES_DEFAULT {
            // The largest request has to fit, with room for its response.
            let least = (2 * self.max_request_bytes.max(limits::APPLY_BODY_BYTES_MAX) as u64).next_multiple_of(MIB);
            self.admission_bytes = self.admission_bytes.min(share(CACHE_SHARE).max(least));
            self.show_size("admission-bytes", self.admission_bytes);
        }
        self
    }

    fn is_default(&self, name: &str) -> bool {
        self.shown.iter().any(|shown| shown.name == name && shown.source == Source::Default)
    }

    fn show_size(&mut self, name: &str, bytes: u64) {
        for shown in self.shown.iter_mut().filter(|shown| shown.name == name) {
            shown.value = format!("{}MiB", bytes / MIB);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::config::ShownSetting;

    fn fit(set: &[(&'static str, &str)], limit_mib: u64) -> Settings {
        let show = |(name, value): &(&'static str, &str)| ShownSetting {
            name,
            value: (*value).to_owned(),
            source: Source::Flag,
        };
        Settings::from_shown(&set.iter().map(show).collect::<Vec<_>>()).fit_into(limit_mib * MIB)
    }

    fn list_cache_mib(settings: &Settings) -> [u64; 3] {
        let of_group = settings.buffers.group_value_cache_bytes.unwrap_or(settings.value_cache_bytes);
        [settings.value_cache_bytes, of_group, settings.admission_bytes].map(|bytes| bytes / MIB)
    }

    #[test]
    fn default_caches_shrink_with_the_limit_and_are_shown_so() {
        assert_eq!(list_cache_mib(&fit(&[], 64 << 10)), [512, 512, 256]);
        assert_eq!(list_cache_mib(&fit(&[], 4 << 10)), [512, 128, 256]);
        let small = fit(&[], 390);
        assert_eq!(list_cache_mib(&small), [48, 12, 48]);
        assert!(small.shown.iter().any(|shown| (shown.name, &*shown.value) == ("value-cache-bytes", "48MiB")));
    }

    #[test]
    fn sizes_that_were_set_stay_and_the_largest_request_fits() {
        let set = [("value-cache-bytes", "512MiB"), ("admission-bytes", "256MiB")];
        assert_eq!(list_cache_mib(&fit(&set, 390)), [512, 512, 256]);
        assert_eq!(fit(&[("max-request-bytes", "40MiB")], 128).admission_bytes, 80 * MIB);
    }

    #[test]
    fn limit_without_a_unit_is_refused() {
        assert_eq!(parse_limit("512"), Err("must be at least 128MiB, or 0 for no limit".to_owned()));
        assert_eq!(
            [parse_limit(""), parse_limit("0"), parse_limit("1GiB")],
            [Ok(None), Ok(Some(0)), Ok(Some(1 << 30))]
        );
    }
}
