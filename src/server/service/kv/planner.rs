//! The one rule by which a set of keys is made equal to another. Apply, revert, undo and the restore of a prefix follow
//! it, and so do their previews.
//!
//! Invariants: a key that has a lease on either side is left alone, because its owner decides about it. A secret is
//! left alone unless the user has asked for it, because its old value may have been revoked, and another environment
//! has its own. A value that is not known
//! equals no other.
//!
//! This module must not know where keys come from, or how a plan is written.

use bytes::Bytes;
use std::cmp::Ordering;
use std::collections::VecDeque;
use tenure_model::{KeyPattern, KeyValue};
use tenure_schema::scalars::is_type_hint;

/// One side of a key that exists.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeyState<'a> {
    /// `None` if the value is lost, or masked for the caller.
    pub value: Option<&'a [u8]>,
    pub content_type: Option<&'a str>,
    pub has_lease: bool,
    pub is_secret: bool,
    /// Whether it is an item that comes from another environment.
    pub is_promoted: bool,
}

impl<'a> KeyState<'a> {
    /// An entry that has only the size of its value counts as unknown.
    #[must_use]
    pub fn from_entry(entry: &'a KeyValue, is_secret: bool) -> Self {
        let value = (entry.value.len() as u64 == entry.value_size).then_some(&entry.value[..]);
        Self {
            value,
            content_type: entry.content_type.as_deref(),
            has_lease: entry.lease != 0,
            is_secret,
            is_promoted: false,
        }
    }

    #[must_use]
    pub fn has_same_value(&self, other: &Self) -> bool {
        self.value.is_some() && self.value == other.value
    }

    #[must_use]
    pub fn has_same_content(&self, other: &Self) -> bool {
        self.has_same_value(other) && self.content_type == other.content_type
    }

    /// Whether this stored key needs no write to get an item's value and content type.
    fn satisfies_item(&self, item: &Self) -> bool {
        let is_hint = |content_type| is_type_hint(content_type, self.value.unwrap_or_default());
        self.has_same_value(item)
            && match (self.content_type, item.content_type) {
                // Most sources have no content types, so leaving one out is no reason to write a key.
                (stored, None) => !stored.is_some_and(is_hint),
                // `get --tree` prints JSON as a string if that is the only way to keep its bytes.
                (Some("application/json"), Some(wanted)) if is_hint(wanted) => true,
                (stored, wanted) => stored == wanted,
            }
    }
}

/// Where the wanted keys come from.
#[derive(Debug, Clone, Default)]
pub enum Source {
    /// The history or a backup.
    #[default]
    Past,
    /// The items of an apply. To give an item is to ask for its key, even if that is secret. A promoted item is
    /// the exception, because nobody has picked it.
    Items {
        /// The keys under this prefix stay, even if they are not among the items.
        kept_prefix: Option<Bytes>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Keep,
    Write,
    Delete,
    Exclude,
    SkipLeased,
    SkipSecret,
}

/// What the user has chosen for one plan.
#[derive(Debug, Clone, Default)]
pub struct Planner {
    pub source: Source,
    /// Keys that are neither written nor deleted.
    pub exclude: Vec<KeyPattern>,
    pub includes_leased: bool,
    pub includes_secrets: bool,
    /// The key or prefix that the user has typed. A secret of exactly this name is included.
    pub named_key: Option<Bytes>,
}

impl Planner {
    #[must_use]
    pub fn choose_action(&self, key: &[u8], current: Option<KeyState<'_>>, wanted: Option<KeyState<'_>>) -> Action {
        let is_unchanged = match (&self.source, current, wanted) {
            (_, None, wanted) => wanted.is_none(),
            (Source::Past, Some(current), wanted) => wanted.is_some_and(|wanted| current.has_same_content(&wanted)),
            (Source::Items { .. }, Some(current), Some(item)) => {
                let would_expire = current.has_lease && !item.has_lease && !self.includes_leased;
                current.satisfies_item(&item) && !would_expire
            }
            (Source::Items { kept_prefix }, Some(_), None) => {
                kept_prefix.as_ref().is_some_and(|it| key.starts_with(it))
            }
        };
        let is_requested = self.includes_secrets
            || self.named_key.as_deref() == Some(key)
            || (wanted.is_some_and(|wanted| !wanted.is_promoted) && matches!(self.source, Source::Items { .. }));
        let sides = || current.iter().chain(&wanted);
        if self.exclude.iter().any(|pattern| pattern.matches(key)) {
            Action::Exclude
        } else if is_unchanged {
            Action::Keep
        } else if !self.includes_leased && sides().any(|side| side.has_lease) {
            Action::SkipLeased
        } else if !is_requested && sides().any(|side| side.is_secret) {
            Action::SkipSecret
        } else if wanted.is_some() {
            Action::Write
        } else {
            Action::Delete
        }
    }
}

/// One key on both sides. It exists on at least one of them.
#[derive(Debug)]
pub struct Pair<T> {
    pub before: Option<T>,
    pub after: Option<T>,
}

impl<T> Pair<T> {
    /// Takes the smallest key from the fronts of two queues in key order. Refill an empty queue before each call, unless
    /// its listing has ended.
    pub fn take_next<K: Ord>(before: &mut VecDeque<T>, after: &mut VecDeque<T>, to_key: fn(&T) -> K) -> Option<Self> {
        let order = match (before.front(), after.front()) {
            (None, None) => return None,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(before), Some(after)) => to_key(before).cmp(&to_key(after)),
        };
        Some(Self { before: before.pop_front_if(|_| order.is_le()), after: after.pop_front_if(|_| order.is_ge()) })
    }

    pub fn find_either(&self) -> Option<&T> {
        self.before.as_ref().or(self.after.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::Action::{Delete, Exclude, Keep, SkipLeased, SkipSecret, Write};
    use super::*;

    /// Reads a state such as `1 typed secret`. `-` is a missing key, and `?` an unknown value.
    fn parse_state(text: &str) -> Option<KeyState<'_>> {
        let value = text.split(' ').next().filter(|value| *value != "-")?;
        Some(KeyState {
            value: (value != "?").then_some(value.as_bytes()),
            content_type: text.contains("typed").then_some("text/html"),
            has_lease: text.contains("leased"),
            is_secret: text.contains("secret"),
            is_promoted: text.contains("promoted"),
        })
    }

    fn choose(planner: &Planner, current: &str, wanted: &str) -> Action {
        planner.choose_action(b"app/key", parse_state(current), parse_state(wanted))
    }

    #[test]
    fn sources_differ_only_in_content_types_and_given_secrets() {
        let items = Planner { source: Source::Items { kept_prefix: None }, ..Planner::default() };
        for (current, wanted, from_past, from_items) in [
            ("1", "1", Keep, Keep),
            ("1", "2", Write, Write),
            ("-", "1", Write, Write),
            ("1", "-", Delete, Delete),
            ("?", "?", Write, Write),
            ("1", "1 typed", Write, Write),
            ("1 typed", "1", Write, Keep),
            ("1 leased", "1", Keep, SkipLeased),
            ("1 leased", "2", SkipLeased, SkipLeased),
            ("1 leased", "-", SkipLeased, SkipLeased),
            ("1", "2 leased", SkipLeased, SkipLeased),
            ("-", "2 leased", SkipLeased, SkipLeased),
            ("1 secret", "1", Keep, Keep),
            ("1 secret", "-", SkipSecret, SkipSecret),
            ("1 secret", "2", SkipSecret, Write),
            ("-", "2 secret", SkipSecret, Write),
            ("1", "2 promoted", Write, Write),
            ("1 secret", "2 promoted", SkipSecret, SkipSecret),
            ("1", "2 promoted secret", SkipSecret, SkipSecret),
            ("-", "2 promoted secret", SkipSecret, SkipSecret),
        ] {
            let actions = [&Planner::default(), &items].map(|planner| choose(planner, current, wanted));
            assert_eq!(actions, [from_past, from_items], "{current} to {wanted}");
        }
    }

    #[test]
    fn each_choice_lifts_only_its_own_rule() {
        let named = |key: &'static str| Planner { named_key: Some(key.into()), ..Planner::default() };
        let keeping = Source::Items { kept_prefix: Some("app/".into()) };
        let exclude = vec![KeyPattern::parse(b"*key").unwrap()];
        for (planner, expected) in [
            (Planner { includes_secrets: true, ..Planner::default() }, [Delete, SkipLeased]),
            (Planner { includes_leased: true, ..Planner::default() }, [SkipSecret, Delete]),
            (named("app/key"), [Delete, SkipLeased]),
            (named("app/"), [SkipSecret, SkipLeased]),
            (Planner { source: keeping, ..Planner::default() }, [Keep, Keep]),
            (Planner { exclude, includes_secrets: true, ..Planner::default() }, [Exclude, Exclude]),
        ] {
            assert_eq!(["1 secret", "1 leased"].map(|current| choose(&planner, current, "-")), expected, "{planner:?}");
        }
    }

    #[test]
    fn queues_are_paired_by_key() {
        let (mut before, mut after) = (VecDeque::from([1, 2, 4]), VecDeque::from([2, 3]));
        let pairs = std::iter::from_fn(|| Pair::take_next(&mut before, &mut after, |key| *key));
        let pairs: Vec<_> = pairs.map(|pair| (pair.before, pair.after)).collect();
        assert_eq!(pairs, [(Some(1), None), (Some(2), Some(2)), (None, Some(3)), (Some(4), None)]);
    }
}
