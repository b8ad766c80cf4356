//! Sizes the caches and buffers from the member's memory limit. A size that the operator has set is never changed.
//!
//! This module must not know how much memory is in use.

use super::{Settings, Source, parse};
use tenure_model::limits;
use tenure_model::limits::memory_shares::MemoryShares;
use tenure_telemetry::memory::MemoryLimits;

const MIB: u64 = 1 << 20;
/// With less, an empty member would be close to refusing writes.
const LIMIT_BYTES_MIN: u64 = 128 * MIB;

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
    pub(crate) fn fit_into_memory(self) -> Self {
        let limit_bytes = MemoryLimits::read(self.memory_limit).lowest_bytes();
        self.fit_into(limit_bytes.unwrap_or(u64::MAX))
    }

    fn fit_into(mut self, limit_bytes: u64) -> Self {
        self.shares = MemoryShares::for_limit(limit_bytes);
        if self.is_default("value-cache-bytes") && self.value_cache_bytes == limits::VALUE_CACHE_BYTES_DEFAULT {
            self.value_cache_bytes = self.shares.value_cache_bytes;
            self.show_size("value-cache-bytes", self.value_cache_bytes);
        } else {
            self.shares.other_groups.value_cache_bytes = None;
        }
        if self.is_default("admission-bytes") && self.admission_bytes == limits::ADMISSION_BYTES_DEFAULT {
            // The largest request has to fit, with room for its response.
            let least = (2 * self.max_request_bytes.max(limits::APPLY_BODY_BYTES_MAX) as u64).next_multiple_of(MIB);
            self.admission_bytes = self.admission_bytes.min(self.shares.admission_bytes.max(least));
            self.shares.admission_ceiling_bytes = limits::ADMISSION_BYTES_DEFAULT;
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
    use crate::config::{Config, Layers};

    fn fit(set: &[(&'static str, &str)], limit_mib: u64) -> Settings {
        let flags = set.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let config = Config::from_layers(Layers { flags, ..Layers::default() }).unwrap();
        Settings::from_config(&config).unwrap().fit_into(limit_mib * MIB)
    }

    fn list_cache_mib(settings: &Settings) -> [u64; 3] {
        let of_group = settings.shares.other_groups.value_cache_bytes.unwrap_or(settings.value_cache_bytes);
        [settings.value_cache_bytes, of_group, settings.admission_bytes].map(|bytes| bytes / MIB)
    }

    #[test]
    fn default_caches_shrink_with_the_limit_and_are_shown_so() {
        assert_eq!(list_cache_mib(&fit(&[], 64 << 10)), [512, 512, 256]);
        assert_eq!(list_cache_mib(&fit(&[], 4 << 10)), [512, 64, 256]);
        let small = fit(&[], 390);
        assert_eq!(list_cache_mib(&small), [48, 6, 48]);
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
