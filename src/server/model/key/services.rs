//! The keys that say why a service instance is absent. They are hidden, because whoever reads `services/` must find
//! only instances that should get traffic. This module must not know what their values mean.

use super::KeyRange;
use crate::limits::MESSAGE_BYTES_MAX;
use tenure_dial::internal::service_names::{FAILING_PREFIX, MAINTENANCE_PREFIX, SERVICES_PREFIX};

/// Returns the key that keeps the instance with this key from registering.
pub fn to_maintenance_key(instance_key: &[u8]) -> Option<Vec<u8>> {
    Some([MAINTENANCE_PREFIX.as_bytes(), instance_key.strip_prefix(SERVICES_PREFIX.as_bytes())?].concat())
}

/// Reverses `to_maintenance_key`.
pub fn to_instance_key(maintenance_key: &[u8]) -> Option<Vec<u8>> {
    Some([SERVICES_PREFIX.as_bytes(), maintenance_key.strip_prefix(MAINTENANCE_PREFIX.as_bytes())?].concat())
}

/// Returns whether `key` and `reason` put the instance with `instance_key` into maintenance.
pub fn is_maintenance_entry(instance_key: &[u8], key: &[u8], reason: &[u8]) -> bool {
    is_any_maintenance_entry(key, reason) && to_maintenance_key(instance_key).is_some_and(|expected| expected == key)
}

/// Returns whether `key` and `reason` put any instance into maintenance.
pub fn is_any_maintenance_entry(key: &[u8], reason: &[u8]) -> bool {
    reason.len() <= MESSAGE_BYTES_MAX && key.starts_with(MAINTENANCE_PREFIX.as_bytes())
}

/// Returns the keys of the instances that `range` is about, if it has nothing but keys of maintenance or of failures.
pub fn to_instance_range(range: &KeyRange) -> Option<KeyRange> {
    let prefix =
        [MAINTENANCE_PREFIX, FAILING_PREFIX].into_iter().find(|one| range.start.starts_with(one.as_bytes()))?;
    let replace_prefix =
        |key: &[u8]| Some([SERVICES_PREFIX.as_bytes(), key.strip_prefix(prefix.as_bytes())?].concat().into());
    let end = match range.end == KeyRange::prefix(prefix).end {
        true => KeyRange::prefix(SERVICES_PREFIX).end,
        false => Some(replace_prefix(range.end.as_ref()?)?),
    };
    Some(KeyRange { start: replace_prefix(&range.start)?, end })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_maps_to_instances_only_if_it_stays_within_one_prefix() {
        let prefix = |text: &'static str| KeyRange::prefix(text);
        assert_eq!(to_instance_range(&prefix("_tenure/failing/")), Some(prefix("services/")));
        assert_eq!(to_instance_range(&prefix("_tenure/maintenance/web/")), Some(prefix("services/web/")));
        assert_eq!(to_instance_range(&KeyRange::key("_tenure/failing/web/1")), Some(KeyRange::key("services/web/1")));
        for end in [None, Some("_tenure/failing1".into()), Some("_tenure/maintenance/a".into())] {
            assert_eq!(to_instance_range(&KeyRange { start: "_tenure/failing/web/".into(), end }), None);
        }
        assert_eq!(to_instance_range(&prefix("_tenure/")), None);
    }
}
