//! Chooses the instances of one service for a file with `--at-least`.
//!
//! The option guards against stops, crashes, failed checks and lost contact, but not against an operator. So a service
//! needs only as many instances as the file has once those that an operator has removed are gone. This module must not
//! know the store or the template.

use crate::services::absent::{Absence, Cause, choose_stand_ins};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use tenure_shell::formats::numbers::spell_instance;

fn get_name(instance: &Value) -> &str {
    instance["instance"].as_str().unwrap_or_default()
}

pub(super) struct Rule<'a> {
    pub(super) at_least: usize,
    /// The instances that the file has, if that is known.
    pub(super) written: Option<&'a [Value]>,
    pub(super) uses_stand_ins: bool,
}

#[derive(Debug, Default)]
pub(super) struct Choice {
    pub(super) instances: Vec<Value>,
    pub(super) registered: usize,
    /// How many of the instances have lost contact, and make up for missing ones.
    pub(super) stand_ins: usize,
    /// Whether there are too few, so that `instances` keeps those of the file.
    pub(super) is_short: bool,
    /// Whether the file must change even if there are too few. An operator has removed one of its instances, or has
    /// left it with too few and another one has registered since.
    pub(super) must_write: bool,
}

impl Rule<'_> {
    /// Whether the choice depends on why instances are absent.
    pub(super) fn needs_absences(&self, registered: &[Value]) -> bool {
        let names: BTreeSet<_> = registered.iter().map(get_name).collect();
        let has_departure = self.written.unwrap_or_default().iter().any(|one| !names.contains(get_name(one)));
        self.at_least > 0 && (registered.len() < self.at_least || has_departure)
    }

    pub(super) fn choose(&self, mut instances: Vec<Value>, absences: &[Absence]) -> Choice {
        let mut choice = Choice { registered: instances.len(), ..Choice::default() };
        let kept = self.list_kept(absences, !instances.is_empty());
        choice.must_write = self.written.is_some_and(|written| {
            let is_new = |one: &Value| written.iter().all(|other| get_name(other) != get_name(one));
            kept.len() < written.len() || written.len() < self.at_least && instances.iter().any(is_new)
        });
        let needed = self.at_least.min(match self.written {
            Some(_) => kept.len(),
            // Only what the file is known to have can justify an empty list.
            None => self.at_least.saturating_sub(count_latest_removals(absences)).max(1),
        });
        if instances.len() < needed {
            // Without these, the file would stay as it was just before the last of them expired, and that one would
            // get all traffic.
            let lost = if self.uses_stand_ins { choose_stand_ins(absences) } else { Vec::new() };
            if instances.len() + lost.len() >= needed {
                choice.stand_ins = lost.len();
                instances.extend(lost.iter().filter_map(|one| Some(spell_instance(&one.to_instance()?, &one.entry))));
            } else {
                choice.is_short = true;
                instances.extend(kept.into_iter().cloned());
            }
            // The sort is stable, so an instance that is both registered and kept has its present value.
            instances.sort_by(|one, other| get_name(one).cmp(get_name(other)));
            instances.dedup_by(|one, other| get_name(one) == get_name(other));
        }
        Choice { instances, ..choice }
    }

    /// Returns the instances of the file that no operator has removed.
    fn list_kept(&self, absences: &[Absence], has_registered: bool) -> Vec<&Value> {
        let causes: BTreeMap<_, _> = absences.iter().map(|one| (one.name.instance.as_str(), one.cause)).collect();
        let has_cause = |instance: &Value, cause| causes.get(get_name(instance)) == Some(&cause);
        let mut kept: Vec<_> =
            self.written.unwrap_or_default().iter().filter(|one| !has_cause(one, Cause::Excluded)).collect();
        // Deletes that leave nothing may be a slip with `del --prefix`.
        if has_registered || kept.iter().any(|one| !has_cause(one, Cause::Deleted)) {
            kept.retain(|one| !has_cause(one, Cause::Deleted));
        }
        kept
    }
}

/// Counts the instances that operators have removed since the last one stopped.
fn count_latest_removals(absences: &[Absence]) -> usize {
    let is_removal = |absence: &&Absence| matches!(absence.cause, Cause::Excluded | Cause::Deleted);
    let last_departure = absences.iter().filter(|one| !is_removal(one)).map(|one| one.ago).min();
    absences.iter().filter(is_removal).filter(|one| last_departure.is_none_or(|ago| one.ago < ago)).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Each letter is an instance. `absent` has words such as `a=maintenance`, the oldest first. The result ends in `!`
    /// if the file stays as it is.
    fn choose(at_least: usize, written: Option<&str>, registered: &str, absent: &str) -> String {
        let list = |names: &str| names.chars().map(|name| json!({ "instance": name })).collect::<Vec<_>>();
        let absent = absent.split_whitespace().filter_map(|word| word.split_once('=')).rev().zip(1..);
        let absences: Vec<_> = absent.map(|((name, why), ago)| Absence::from_reason(name, why, ago)).collect();
        let written = written.map(list);
        let choice =
            Rule { at_least, written: written.as_deref(), uses_stand_ins: true }.choose(list(registered), &absences);
        let names: String = choice.instances.iter().map(get_name).collect();
        names + if choice.is_short && !choice.must_write { "!" } else { "" }
    }

    #[test]
    fn only_an_operator_takes_a_file_below_its_minimum() {
        for (at_least, written, registered, absent, expected) in [
            (2, "ab", "b", "a=maintenance", "b"),
            (2, "ab", "b", "a=while-registered", "b"),
            (2, "ab", "b", "a=deregistered", "ab!"),
            (2, "ab", "b", "a=check-failed c=maintenance", "ab!"),
            (2, "ab", "", "a=lost-contact b=after-lost-contact", "a"),
            (2, "ab", "", "a=deregistered b=maintenance", "a"),
            (3, "abc", "c", "a=deregistered b=while-registered", "ac"),
            (2, "b", "", "a=maintenance b=deregistered", "b!"),
            (3, "c", "ac", "b=maintenance", "ac"),
            (3, "ab", "c", "a=deregistered b=deregistered", "abc"),
            (2, "ab", "c", "a=deregistered b=deregistered", "abc!"),
            (1, "b", "", "a=lost-contact b=lost-contact", "ab"),
            (1, "a", "", "a=maintenance", ""),
            (1, "a", "", "a=after-lost-contact", ""),
            (1, "ab", "", "a=while-registered b=while-registered", "ab!"),
            (1, "ab", "", "a=while-registered b=maintenance", "a"),
            (2, "ab", "c", "a=while-registered b=while-registered", "c"),
        ] {
            assert_eq!(choose(at_least, Some(written), registered, absent), expected, "{written} {absent}");
        }
    }

    #[test]
    fn unknown_file_loses_instances_only_through_the_latest_removals_and_never_all() {
        assert_eq!(choose(2, None, "b", "c=deregistered a=maintenance"), "b");
        assert_eq!(choose(2, None, "", "b=lost-contact a=maintenance"), "b");
        assert_eq!(choose(2, None, "b", "c=maintenance a=deregistered"), "b!");
        assert_eq!(choose(1, None, "", "a=maintenance"), "!");
    }
}
