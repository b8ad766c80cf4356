//! A record of all changes, and a checker for watch streams. It checks the nine rules of a watch, and completeness
//! across reconnects.
//!
//! The record validates itself. Every revision of the store changes some key, so a record without a missing revision is
//! complete. Versions, creations and previous values must follow from earlier changes. Each stream is then compared
//! with the record: no unrequested, duplicate or reordered event, no split revision, nothing missing between two lines
//! of the stream, and no bookmark ahead of an event.

use serde::Deserialize;
use std::collections::BTreeMap;

/// The keys that are written: `GROUPS` prefixes with `KEYS_PER_GROUP` keys each.
pub(super) const GROUPS: usize = 40;
pub(super) const KEYS_PER_GROUP: usize = 5;
pub(super) const KEY_COUNT: usize = GROUPS * KEYS_PER_GROUP;

pub(super) fn key_name(key: usize) -> String {
    format!("g{:02}/k{}", key / KEYS_PER_GROUP, key % KEYS_PER_GROUP)
}

fn parse_key_index(name: &str) -> Option<usize> {
    let (group, key) = name.strip_prefix('g')?.split_once("/k")?;
    let (group, key): (usize, usize) = (group.parse().ok()?, key.parse().ok()?);
    (group < GROUPS && key < KEYS_PER_GROUP).then_some(group * KEYS_PER_GROUP + key)
}

/// A line of a stream.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Line {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) revision: i64,
    pub(super) key: String,
    pub(super) value: String,
    pub(super) version: i64,
    pub(super) create_revision: i64,
    pub(super) created: bool,
    pub(super) previous: Option<Former>,
    pub(super) reason: String,
    pub(super) initial: bool,
    pub(super) partial: bool,
    pub(super) code: String,
    pub(super) compacted_revision: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Former {
    pub(super) value: String,
    pub(super) mod_revision: i64,
    pub(super) version: i64,
    pub(super) create_revision: i64,
}

/// One key's state after a change; `None` if it is gone.
type KeyState = Option<Former>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) key: usize,
    pub(super) after: KeyState,
    /// The reason for a delete.
    pub(super) reason: String,
}

/// All changes, by revision, without a gap.
#[derive(Debug, Default)]
pub(super) struct ChangeRecord {
    base_revision: i64,
    revisions: Vec<Vec<Event>>,
    states: BTreeMap<usize, Vec<(i64, KeyState)>>,
    /// The revision up to which history may have been compacted.
    pub(super) compacted_revision: i64,
}

impl ChangeRecord {
    /// Creates an empty record that starts after revision `first`.
    pub(super) fn starting_after(first: i64) -> Self {
        Self { base_revision: first, ..Self::default() }
    }

    pub(super) fn last_revision(&self) -> i64 {
        self.base_revision + i64::try_from(self.revisions.len()).unwrap()
    }

    pub(super) fn events_at(&self, revision: i64) -> &[Event] {
        let at = usize::try_from(revision - self.base_revision - 1).ok().and_then(|at| self.revisions.get(at));
        at.map_or(&[], Vec::as_slice)
    }

    fn key_state_at(&self, key: usize, at: i64) -> Option<&Former> {
        let states = self.states.get(&key)?;
        let upto = states.partition_point(|(revision, _)| *revision <= at);
        states[..upto].last().and_then(|(_, state)| state.as_ref())
    }

    /// Adds one revision from a stream that watches all keys. If the revision is already recorded, it must match.
    pub(super) fn append_revision(&mut self, lines: &[Line]) -> Result<(), String> {
        let Some(revision) = lines.first().map(|line| line.revision) else { return Ok(()) };
        let events: Vec<Event> = lines.iter().map(parse_event).collect::<Result<_, _>>()?;
        if revision <= self.last_revision() {
            let known = self.events_at(revision);
            return if known == events {
                Ok(())
            } else {
                Err(format!("{revision} is {events:?} here, {known:?} there"))
            };
        }
        if revision != self.last_revision() + 1 {
            return Err(format!(
                "{} is missing, {revision} follows {}",
                self.last_revision() + 1,
                self.last_revision()
            ));
        }
        for (event, line) in events.iter().zip(lines) {
            let before = self.key_state_at(event.key, revision - 1).cloned();
            check_version_sequence(revision, event, before.as_ref()).map_err(|wrong| format!("{wrong}: {line:?}"))?;
            check_previous_value(self, event.key, line)?;
            if let Some(states) = self.states.get(&event.key)
                && states.last().is_some_and(|(last, _)| *last == revision)
            {
                return Err(format!("{} changes twice in {revision}", key_name(event.key)));
            }
            self.states.entry(event.key).or_default().push((revision, event.after.clone()));
        }
        self.revisions.push(events);
        Ok(())
    }
}

fn parse_event(line: &Line) -> Result<Event, String> {
    let key = parse_key_index(&line.key).ok_or_else(|| format!("a key that nobody writes: {line:?}"))?;
    let after = match line.kind.as_str() {
        "put" if line.created == (line.version == 1) => Some(Former {
            value: line.value.clone(),
            mod_revision: line.revision,
            version: line.version,
            create_revision: line.create_revision,
        }),
        "delete" if ["deleted", "expired", "lease_revoked"].contains(&line.reason.as_str()) => None,
        _ => return Err(format!("no event: {line:?}")),
    };
    Ok(Event { key, after, reason: line.reason.clone() })
}

/// Checks that an event is a valid successor of the state `before`.
fn check_version_sequence(revision: i64, event: &Event, before: Option<&Former>) -> Result<(), &'static str> {
    match (before, &event.after) {
        (None, None) => Err("deletes what is not there"),
        (None, Some(after)) if (after.version, after.create_revision) != (1, revision) => Err("is no creation"),
        (Some(before), Some(after))
            if (after.version, after.create_revision) != (before.version + 1, before.create_revision) =>
        {
            Err("does not follow the version before")
        }
        _ => Ok(()),
    }
}

/// Checks that the previous value is exact, or is missing only because of compaction.
fn check_previous_value(record: &ChangeRecord, key: usize, line: &Line) -> Result<(), String> {
    let before = record.key_state_at(key, line.revision - 1);
    match (&line.previous, before) {
        (None, None) => Ok(()),
        (None, Some(before)) if before.mod_revision < record.compacted_revision => Ok(()),
        (Some(told), Some(before)) if told == before => Ok(()),
        (told, before) => Err(format!("previous {told:?} instead of {before:?}: {line:?}")),
    }
}

/// The checker for one stream: what the stream watches, and the revision up to which it has delivered everything.
#[derive(Debug, Clone)]
pub(super) struct StreamChecker {
    pub(super) watched_keys: Vec<bool>,
    pub(super) wants_puts: bool,
    pub(super) wants_deletes: bool,
    /// Whether the stream requested previous values.
    pub(super) wants_previous: bool,
    pub(super) position: i64,
    /// The events of a revision whose last event has not arrived yet.
    partial_revision: Vec<Line>,
    /// The initial state received so far, while a listing is in progress.
    initial_state: Option<BTreeMap<usize, Former>>,
    pub(super) events: u64,
    pub(super) bookmarks: u64,
    pub(super) gaps: u64,
}

impl StreamChecker {
    pub(super) fn new(wanted: Vec<bool>, position: i64) -> Self {
        Self {
            watched_keys: wanted,
            wants_puts: true,
            wants_deletes: true,
            wants_previous: false,
            position,
            partial_revision: Vec::new(),
            initial_state: None,
            events: 0,
            bookmarks: 0,
            gaps: 0,
        }
    }

    /// Starts a new connection, and discards a partly received revision. With `listing`, the initial state comes first.
    pub(super) fn start_connection(&mut self, listing: bool) {
        self.partial_revision.clear();
        self.initial_state = listing.then(BTreeMap::new);
    }

    fn should_deliver(&self, event: &Event) -> bool {
        self.watched_keys[event.key] && if event.after.is_some() { self.wants_puts } else { self.wants_deletes }
    }

    /// Returns the next revision that the stream must deliver, up to `upto`, with its events.
    fn next_expected_revision<'a>(&self, record: &'a ChangeRecord, upto: i64) -> Option<(i64, Vec<&'a Event>)> {
        (self.position + 1..=upto.min(record.last_revision())).find_map(|revision| {
            let events: Vec<&Event> =
                record.events_at(revision).iter().filter(|event| self.should_deliver(event)).collect();
            (!events.is_empty()).then_some((revision, events))
        })
    }

    /// Checks that the stream has really delivered everything up to `revision`, and advances the position.
    fn advance_to(&mut self, record: &ChangeRecord, revision: i64) -> Result<(), String> {
        if revision < self.position {
            return Err(format!("back from {} to {revision}", self.position));
        }
        if !self.partial_revision.is_empty() {
            return Err(format!("{revision} in the middle of a revision"));
        }
        if let Some((due, events)) = self.next_expected_revision(record, revision) {
            return Err(format!("{revision} was reached without {due}: {events:?}"));
        }
        self.position = revision;
        Ok(())
    }

    /// Checks the stream's next line. The record must already include the line's revision.
    pub(super) fn check_line(&mut self, record: &ChangeRecord, line: Line) -> Result<(), String> {
        match line.kind.as_str() {
            "put" if line.initial => self.check_initial_entry(&line),
            "put" | "delete" => self.check_change_event(record, line),
            "bookmark" if self.initial_state.is_some() => Err("a bookmark in a listing".to_owned()),
            "bookmark" => {
                self.bookmarks += 1;
                self.advance_to(record, line.revision)
            }
            "synced" => self.check_initial_state(record, line.revision),
            "reset"
                if record.compacted_revision > self.position
                    && line.revision >= record.compacted_revision.min(self.position) =>
            {
                self.gaps += 1;
                self.start_connection(true);
                Ok(())
            }
            "problem" if line.code == "compacted" => self.check_compaction_gap(record, line.compacted_revision),
            _ => Err(format!("what is this: {line:?}")),
        }
    }

    /// Checks that events which the stream reports as compacted really were, and skips them.
    pub(super) fn check_compaction_gap(&mut self, record: &ChangeRecord, compacted: i64) -> Result<(), String> {
        if compacted <= self.position || compacted > record.compacted_revision {
            return Err(format!("compacted at {compacted}, at {} of {}", self.position, record.compacted_revision));
        }
        self.gaps += 1;
        self.partial_revision.clear();
        self.position = compacted;
        Ok(())
    }

    fn check_initial_entry(&mut self, line: &Line) -> Result<(), String> {
        let key = parse_key_index(&line.key)
            .filter(|key| self.watched_keys[*key])
            .ok_or_else(|| format!("not asked for: {line:?}"))?;
        let Some(listing) = &mut self.initial_state else { return Err(format!("listed outside a listing: {line:?}")) };
        let (value, mod_revision) = (line.value.clone(), line.revision);
        let (version, create_revision) = (line.version, line.create_revision);
        match listing.insert(key, Former { value, mod_revision, version, create_revision }) {
            None => Ok(()),
            Some(_) => Err(format!("listed twice: {line:?}")),
        }
    }

    fn check_initial_state(&mut self, record: &ChangeRecord, revision: i64) -> Result<(), String> {
        let Some(listing) = self.initial_state.take() else { return Err("synced without a listing".to_owned()) };
        if revision < self.position {
            return Err(format!("listed at {revision}, after {}", self.position));
        }
        let keys = (0..KEY_COUNT).filter(|key| self.watched_keys[*key]);
        let state: BTreeMap<usize, Former> =
            keys.filter_map(|key| Some((key, record.key_state_at(key, revision)?.clone()))).collect();
        if listing != state {
            return Err(format!("at {revision} the state is {state:?}, told was {listing:?}"));
        }
        self.position = revision;
        Ok(())
    }

    fn check_change_event(&mut self, record: &ChangeRecord, line: Line) -> Result<(), String> {
        if self.initial_state.is_some() {
            return Err(format!("a change in a listing: {line:?}"));
        }
        if line.revision <= self.position {
            return Err(format!("told after {}: {line:?}", self.position));
        }
        if self.partial_revision.last().is_some_and(|last| last.revision != line.revision) {
            return Err(format!("in the middle of another revision: {line:?}"));
        }
        let (partial, revision) = (line.partial, line.revision);
        self.partial_revision.push(line);
        if partial {
            return Ok(());
        }
        let lines = std::mem::take(&mut self.partial_revision);
        let told: Vec<Event> = lines.iter().map(parse_event).collect::<Result<_, _>>()?;
        match self.next_expected_revision(record, revision) {
            Some((due, events)) if due == revision && events.iter().copied().eq(&told) => {}
            due => return Err(format!("{revision} is told as {told:?}, due is {due:?}")),
        }
        if self.wants_previous {
            lines.iter().zip(&told).try_for_each(|(line, event)| check_previous_value(record, event.key, line))?;
        } else if lines.iter().any(|line| line.previous.is_some()) {
            return Err(format!("a former value that nobody asked for: {lines:?}"));
        }
        self.events += u64::try_from(lines.len()).unwrap();
        self.position = revision;
        Ok(())
    }
}

/// Tests the checker itself: one that accepts a broken stream proves nothing.
mod self_test {
    use super::*;

    fn put_line(revision: i64, key: usize, version: i64, create_revision: i64) -> Line {
        let created = version == 1;
        let (key, value) = (key_name(key), format!("v{revision}"));
        let kind = "put".to_owned();
        Line { kind, revision, key, value, version, create_revision, created, ..Line::default() }
    }

    fn delete_line(revision: i64, key: usize) -> Line {
        let (kind, reason) = ("delete".to_owned(), "deleted".to_owned());
        Line { kind, revision, key: key_name(key), reason, ..Line::default() }
    }

    fn marker_line(kind: &str, revision: i64) -> Line {
        Line { kind: kind.to_owned(), revision, ..Line::default() }
    }

    fn with_previous(line: Line, revision: i64, version: i64, create_revision: i64) -> Line {
        let former = Former { value: format!("v{revision}"), mod_revision: revision, version, create_revision };
        Line { previous: Some(former), ..line }
    }

    fn mark_partial(line: Line) -> Line {
        Line { partial: true, ..line }
    }

    /// Returns a valid stream. Revision 2 puts key 0, 3 puts keys 0 and 7, 4 deletes key 0, and 5 puts key 9.
    fn valid_stream() -> Vec<Line> {
        vec![
            put_line(2, 0, 1, 2),
            mark_partial(with_previous(put_line(3, 0, 2, 2), 2, 1, 2)),
            put_line(3, 7, 1, 3),
            with_previous(delete_line(4, 0), 3, 2, 2),
            put_line(5, 9, 1, 5),
            marker_line("bookmark", 5),
        ]
    }

    fn sample_record() -> ChangeRecord {
        let lines = valid_stream();
        let mut record = ChangeRecord::starting_after(1);
        for lines in [&lines[..1], &lines[1..3], &lines[3..4], &lines[4..5]] {
            record.append_revision(lines).unwrap();
        }
        record
    }

    fn check_stream(wanted: &[usize], lines: Vec<Line>) -> Result<(), String> {
        let (record, wanted) = (sample_record(), (0..KEY_COUNT).map(|key| wanted.contains(&key)).collect());
        let mut follower = StreamChecker { wants_previous: true, ..StreamChecker::new(wanted, 1) };
        lines.into_iter().try_for_each(|line| follower.check_line(&record, line))
    }

    #[test]
    fn checker_accepts_a_valid_stream_and_rejects_each_broken_one() {
        const ALL: &[usize] = &[0, 7, 9];
        check_stream(ALL, valid_stream()).unwrap();
        check_stream(&[7], vec![put_line(3, 7, 1, 3), marker_line("bookmark", 4), marker_line("bookmark", 5)]).unwrap();
        let mut broken: Vec<(&str, Vec<Line>)> = Vec::new();
        let mut with = |what, change: &dyn Fn(&mut Vec<Line>)| {
            let mut lines = valid_stream();
            change(&mut lines);
            broken.push((what, lines));
        };
        with("a gap", &|lines| drop(lines.remove(3)));
        with("a gap at the end", &|lines| drop(lines.remove(4)));
        with("a duplicate", &|lines| lines.insert(1, put_line(2, 0, 1, 2)));
        with("out of order", &|lines| lines.swap(3, 4));
        with("half a revision", &|lines| drop(lines.remove(2)));
        with("a revision in two pieces", &|lines| lines[1].partial = false);
        with("a revision that never ends", &|lines| lines[2].partial = true);
        with("an early bookmark", &|lines| lines.insert(3, marker_line("bookmark", 4)));
        with("a bookmark inside a revision", &|lines| lines.insert(2, marker_line("bookmark", 2)));
        with("a bookmark that goes back", &|lines| lines.push(marker_line("bookmark", 4)));
        with("an event after its bookmark", &|lines| lines.push(put_line(5, 9, 1, 5)));
        with("another value", &|lines| lines[2].value = "x".to_owned());
        with("no creation", &|lines| lines[2].created = false);
        with("another former value", &|lines| lines[3].previous.as_mut().unwrap().value = "x".to_owned());
        with("no former value", &|lines| lines[3].previous = None);
        with("another reason", &|lines| lines[3].reason = "expired".to_owned());
        with("a phantom", &|lines| lines.push(put_line(6, 9, 2, 5)));
        with("a gap that nobody made", &|lines| {
            lines.insert(1, Line { code: "compacted".to_owned(), compacted_revision: 3, ..marker_line("problem", 5) });
        });
        for (what, lines) in broken {
            assert!(check_stream(ALL, lines).is_err(), "{what} was accepted");
        }
        assert!(check_stream(&[7], vec![put_line(2, 0, 1, 2)]).is_err(), "what was not asked for was accepted");
        assert!(
            check_stream(&[0], vec![put_line(2, 0, 1, 2), marker_line("bookmark", 3)]).is_err(),
            "an early bookmark was accepted"
        );
    }

    #[test]
    fn record_rejects_gaps_and_conflicting_revisions() {
        assert!(sample_record().append_revision(&[put_line(7, 0, 1, 7)]).is_err(), "a hole");
        assert!(sample_record().append_revision(&[put_line(6, 0, 2, 2)]).is_err(), "a version that does not follow");
        assert!(sample_record().append_revision(&[delete_line(6, 0)]).is_err(), "a delete of nothing");
        assert!(sample_record().append_revision(&[put_line(5, 8, 1, 5)]).is_err(), "members that differ");
        sample_record().append_revision(&[put_line(5, 9, 1, 5)]).unwrap();
    }

    #[test]
    fn initial_listing_must_match_the_state_at_its_revision() {
        let (record, wanted) = (sample_record(), vec![true; KEY_COUNT]);
        let listed = |lines: Vec<Line>| {
            let mut follower = StreamChecker::new(wanted.clone(), 1);
            follower.start_connection(true);
            lines.into_iter().try_for_each(|line| follower.check_line(&record, line))
        };
        let initial = |line| Line { initial: true, ..line };
        listed(vec![initial(put_line(3, 7, 1, 3)), initial(put_line(3, 0, 2, 2)), marker_line("synced", 3)]).unwrap();
        assert!(listed(vec![initial(put_line(3, 7, 1, 3)), marker_line("synced", 3)]).is_err(), "an entry is missing");
        assert!(
            listed(vec![initial(put_line(3, 7, 1, 3)), initial(put_line(2, 0, 1, 2)), marker_line("synced", 3)])
                .is_err(),
            "stale"
        );
        assert!(
            listed(vec![initial(put_line(3, 7, 1, 3)), initial(put_line(3, 0, 2, 2)), marker_line("synced", 4)])
                .is_err(),
            "late"
        );
    }
}
