//! Watches: each stream is ordered and has no duplicates or gaps. It delivers all events of a revision together, only
//! for the requested keys, and with the correct previous values. A progress notification is never ahead of the events.

use super::replay::{Replay, is_same_event};
use crate::ledger::{Records, Stream, WatchMessage};
use tenure_model::{Event, KeyRange, KeyValue, Revision, RevisionEvents};

pub(crate) fn check(book: &Records, replay: &Replay) -> Vec<String> {
    book.streams.iter().filter_map(|stream| check_stream(stream, book, replay)).collect()
}

/// Returns the first revision after `after` that has events in `range`, with those events.
fn next_expected_events(book: &Records, range: &KeyRange, after: Revision) -> Option<(Revision, Vec<Event>)> {
    book.revisions.range(after + 1..).find_map(|(revision, told)| {
        let events: Vec<Event> =
            told.events.events.iter().filter(|event| range.contains_visible(&event.kv.key)).cloned().collect();
        (!events.is_empty()).then_some((*revision, events))
    })
}

fn check_stream(stream: &Stream, book: &Records, replay: &Replay) -> Option<String> {
    let who = &stream.who;
    let mut position = stream.after;
    for said in &stream.messages {
        let due = next_expected_events(book, &stream.range, position);
        match said {
            WatchMessage::Progress(revision) => {
                if *revision < position {
                    return Some(format!("watch: {who} was told of progress to {revision} after {position}"));
                }
                if let Some((next, _)) = due.filter(|(next, _)| next <= revision) {
                    return Some(format!(
                        "watch: {who} was told of progress to {revision} before the events of {next}"
                    ));
                }
                position = *revision;
            }
            WatchMessage::Change { events, previous } => {
                let Some((next, wanted)) = due else {
                    return Some(format!(
                        "watch: {who} was told of {} after {position}, and there is nothing",
                        events.revision
                    ));
                };
                if events.revision != next {
                    return Some(format!(
                        "watch: {who} was told of {} after {position}, due was {next}",
                        events.revision
                    ));
                }
                let same = events.events.len() == wanted.len()
                    && events.events.iter().zip(&wanted).all(|(one, other)| is_same_event(one, other));
                if !same {
                    let (told, due) = (events.events.len(), wanted.len());
                    return Some(format!("watch: {who} was told {told} events of {next}, and they are not its {due}"));
                }
                if let Some(wrong) = check_previous_values(events, previous, replay) {
                    return Some(format!("watch: {who} was told a wrong former state at {next}: {wrong}"));
                }
                position = next;
            }
        }
    }
    None
}

fn check_previous_values(events: &RevisionEvents, previous: &[Option<KeyValue>], replay: &Replay) -> Option<String> {
    events.events.iter().zip(previous).find_map(|(event, told)| {
        let true_one = replay.version_at(&event.kv.key, events.revision - 1);
        // Compacted previous values are omitted, and revisions from before the stream's store are not known here.
        let told = told.as_ref()?;
        let same = true_one.is_some_and(|kv| kv.mod_revision == told.mod_revision && kv.value == told.value);
        (!same).then(|| format!("{:?} instead of {:?}", told.value, true_one.map(|kv| &kv.value)))
    })
}
