//! Names the values that disk damage has destroyed, and the writes that `recover` cannot vouch for because of that.

use crate::client::{bytes_to_json_field, quote};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tenure_model::KeyRange;
use tenure_node::restore::Source;
use tenure_node::restore::{RecoveryOutcome, UncertainWrite};
use tenure_shell::listing::format_count;
use tenure_shell::session::print_warning;

pub(super) fn warn_about_lost_values(source: &Source) {
    for (namespace, revision) in &source.cut_at_damage {
        print_warning(&format!(
            "the log is damaged, so the namespace {namespace} was recovered only up to revision {revision}. Any later \
             write is missing, and so is any later change to users or authentication. Another member or a backup may \
             have more"
        ));
    }
    for (namespace, key) in &source.lost_keys {
        print_warning(&format!(
            "the value of the key {} in the namespace {namespace} is lost to disk damage: overwrite or delete the key",
            quote(key)
        ));
    }
    let mut alike: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    for UncertainWrite { namespace, log_index, keys, outcome } in &source.uncertain_writes {
        alike.entry((outcome, namespace, keys)).or_default().push(*log_index);
    }
    for ((outcome, namespace, keys), indexes) in alike {
        let (verb, reason) = match outcome {
            RecoveryOutcome::LeftOut => ("left out", "the outcome depends on a lost value"),
            RecoveryOutcome::NotApplied => {
                ("did not apply", "a condition failed, possibly because an earlier write needs a lost value")
            }
            RecoveryOutcome::Applied => (
                "applied but cannot confirm",
                "the outcome may differ because this or an earlier write needs a lost value",
            ),
        };
        let entries = match indexes[..] {
            [first, .., last] if first != last => format!("entries {first} to {last}"),
            _ => format!("entry {}", indexes[0]),
        };
        let writes = format_count(indexes.len() as u64, "write", "writes");
        let keys = keys.iter().map(describe_range).collect::<Vec<_>>().join(", ");
        print_warning(&format!("{verb} {writes} to {keys} in the namespace {namespace} (log {entries}): {reason}"));
    }
}

fn describe_range(range: &KeyRange) -> String {
    match (range.single_key(), &range.end) {
        (Some(key), _) => quote(key),
        (None, Some(end)) => format!("the keys from {} up to {}", quote(&range.start), quote(end)),
        (None, None) => format!("the keys from {} on", quote(&range.start)),
    }
}

/// Adds `lost_keys`, `uncertain_writes` and `cut_at_damage` to a command's JSON, unless they are empty.
pub(super) fn add_loss_fields(source: &Source, fields: &mut Value) {
    let lost_keys = source.lost_keys.iter().map(|(namespace, key)| {
        let (name, key) = bytes_to_json_field("key", key);
        json!({ "namespace": **namespace, name: key })
    });
    let writes: Vec<_> = source.uncertain_writes.iter().map(write_to_json).collect();
    let cuts = source.cut_at_damage.iter().map(|(name, at)| json!({ "namespace": **name, "revision": at }));
    for (name, items) in
        [("cut_at_damage", cuts.collect()), ("lost_keys", lost_keys.collect()), ("uncertain_writes", writes)]
    {
        if !Vec::is_empty(&items) {
            fields[name] = items.into();
        }
    }
}

fn write_to_json(UncertainWrite { namespace, log_index, keys, outcome }: &UncertainWrite) -> Value {
    let outcome = match outcome {
        RecoveryOutcome::LeftOut => "left-out",
        RecoveryOutcome::NotApplied => "not-applied",
        RecoveryOutcome::Applied => "applied",
    };
    let keys: Vec<_> = keys.iter().map(range_to_json).collect();
    json!({ "namespace": **namespace, "log_index": log_index, "keys": keys, "outcome": outcome })
}

fn range_to_json(range: &KeyRange) -> Value {
    if let Some(key) = range.single_key() {
        return Value::from_iter([bytes_to_json_field("key", key)]);
    }
    let end = range.end.as_ref().map(|end| bytes_to_json_field("end", end));
    [bytes_to_json_field("start", &range.start)].into_iter().chain(end).collect()
}
