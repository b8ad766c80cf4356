//! Encodes watch events as JSON lines or server-sent events. The objects are the same in both.
//!
//! Invariant: every line but the last of a revision, or of the initial state, is marked `partial`. A line has an event
//! id only if the stream can be resumed after it.

use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::rest::codec::response::{self, ValueDisplay};
use tenure_model::{Event, EventKind, KeyValue, Revision};
use tenure_service::Change;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Sse,
    Ndjson,
}

/// Selects which parts of an event are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EventOptions {
    pub(super) values: bool,
    pub(super) prev: bool,
}

/// Writes lines of one format.
#[derive(Debug)]
pub(super) struct EventWriter {
    json: Writer,
    format: Format,
}

impl EventWriter {
    pub(super) fn new(format: Format, bytes: usize) -> Self {
        Self { json: Writer::with_capacity(bytes), format }
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.json.into_bytes()
    }

    fn write_line(&mut self, kind: &str, id: Option<Revision>, write: impl FnOnce(&mut Writer)) {
        let json = &mut self.json;
        if self.format == Format::Sse {
            json.append_raw_bytes(b"event: ");
            json.append_raw_bytes(kind.as_bytes());
            if let Some(id) = id {
                json.append_raw_bytes(b"\nid: ");
                json.append_raw_bytes(id.to_string().as_bytes());
            }
            json.append_raw_bytes(b"\ndata: ");
        }
        json.begin_object();
        json.write_string("type", kind);
        write(json);
        json.end_object();
        json.end_line();
        if self.format == Format::Sse {
            json.append_raw_bytes(b"\n");
        }
    }

    /// Writes a marker line. A client can resume at `synced`, but not at `reset`, whose listing is still to come.
    pub(super) fn write_marker(&mut self, kind: &str, revision: Revision) {
        let id = (kind != "reset").then_some(revision);
        self.write_line(kind, id, |json| json.write_i64("revision", revision));
    }

    pub(super) fn write_bookmark(&mut self, revision: Revision, confirmed: Option<std::time::Duration>) {
        self.write_line("bookmark", Some(revision), |json| {
            json.write_i64("revision", revision);
            if let Some(ms) = confirmed.and_then(|time| time.as_millis().try_into().ok()) {
                json.write_u64("confirmed_ms", ms);
            }
        });
    }

    /// `has_more` says whether other entries of the initial state follow these.
    pub(super) fn write_initial_entries(&mut self, entries: &[KeyValue], shape: EventOptions, has_more: bool) {
        for (at, kv) in entries.iter().enumerate() {
            self.write_line("put", None, |json| {
                write_put_fields(json, kv, shape);
                if has_more || at + 1 < entries.len() {
                    json.write_bool("partial", true);
                }
                json.write_bool("initial", true);
            });
        }
    }

    pub(super) fn write_change(&mut self, change: &Change, message: Option<&str>, shape: EventOptions) {
        let revision = change.events.revision;
        let count = change.events.events.len();
        for (at, event) in change.events.events.iter().enumerate() {
            let partial = at + 1 < count;
            let previous = change.previous.get(at).and_then(Option::as_ref);
            self.write_line(event_type_name(event), (!partial).then_some(revision), |json| {
                write_event_fields(json, change, event, previous, message, shape);
                if partial {
                    json.write_bool("partial", true);
                }
            });
        }
    }

    pub(super) fn write_problem(&mut self, problem: &Problem, revision: Revision, request_id: &str) {
        self.write_line("problem", None, |json| {
            problem.write_summary(json);
            json.write_i64("revision", revision);
            json.write_string("request_id", request_id);
        });
    }
}

/// Writes an entry of the initial listing as an array item.
pub(super) fn write_initial_item(json: &mut Writer, kv: &KeyValue, shape: EventOptions) {
    json.begin_object();
    json.write_string("type", "put");
    write_put_fields(json, kv, shape);
    json.write_bool("initial", true);
    json.end_object();
}

/// Writes the events of one revision as array items.
pub(super) fn write_change_items(json: &mut Writer, change: &Change, message: Option<&str>, shape: EventOptions) {
    let count = change.events.events.len();
    for (at, event) in change.events.events.iter().enumerate() {
        json.begin_object();
        json.write_string("type", event_type_name(event));
        write_event_fields(json, change, event, change.previous.get(at).and_then(Option::as_ref), message, shape);
        if at + 1 < count {
            json.write_bool("partial", true);
        }
        json.end_object();
    }
}

fn event_type_name(event: &Event) -> &'static str {
    match event.kind {
        EventKind::Put => "put",
        EventKind::Delete(_) => "delete",
    }
}

fn write_event_fields(
    json: &mut Writer,
    change: &Change,
    event: &Event,
    previous: Option<&KeyValue>,
    message: Option<&str>,
    shape: EventOptions,
) {
    match event.kind {
        EventKind::Put => write_put_fields(json, &event.kv, shape),
        EventKind::Delete(reason) => {
            json.write_i64("revision", change.events.revision);
            json.write_store_key(&event.kv.key);
            json.write_string("reason", response::delete_reason_name(reason));
        }
    }
    response::write_time_and_author(json, &change.events.stamp);
    if let Some(message) = message {
        json.write_string("message", message);
    }
    if let Some(previous) = previous.filter(|_| shape.prev) {
        json.write_field_name("previous");
        response::write_entry(json, previous, ValueDisplay::from_keys_only(!shape.values));
    }
}

fn write_put_fields(json: &mut Writer, kv: &KeyValue, shape: EventOptions) {
    json.write_i64("revision", kv.mod_revision);
    json.write_store_key(&kv.key);
    ValueDisplay::from_keys_only(!shape.values).write_value(json, &kv.value, kv.value_size);
    if let Some(content_type) = &kv.content_type {
        json.write_string("content_type", content_type);
    }
    json.write_i64("version", kv.version);
    json.write_i64("create_revision", kv.create_revision);
    json.write_bool("created", kv.version == 1);
    response::write_lease_id(json, kv.lease);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::{DeleteReason, Failure, Rejection, RevisionEvents, Stamp};

    const ALL: EventOptions = EventOptions { values: true, prev: true };

    fn sample_key_value(key: &'static str, value: &'static [u8], revision: Revision, version: i64) -> KeyValue {
        KeyValue {
            key: key.into(),
            value: value.into(),
            value_size: value.len() as u64,
            content_type: None,
            create_revision: 7,
            mod_revision: revision,
            version,
            lease: 0,
        }
    }

    fn sample_change() -> Change {
        let put = Event { kind: EventKind::Put, kv: sample_key_value("a", b"\xff", 44, 2), prev: None };
        let delete = Event {
            kind: EventKind::Delete(DeleteReason::LeaseRevoked),
            kv: sample_key_value("b", b"", 44, 0),
            prev: None,
        };
        Change {
            events: RevisionEvents {
                revision: 44,
                stamp: Stamp { at_ms: 1000, author: Some("ann".into()) },
                events: [put, delete].into(),
            },
            previous: vec![Some(sample_key_value("a", b"1", 7, 1)), None],
        }
    }

    fn encode_to_string(format: Format, write: impl FnOnce(&mut EventWriter)) -> String {
        let mut lines = EventWriter::new(format, 0);
        write(&mut lines);
        String::from_utf8(lines.into_bytes()).unwrap()
    }

    #[test]
    fn event_lines_match_the_documented_format() {
        assert_eq!(
            encode_to_string(Format::Ndjson, |lines| lines.write_change(&sample_change(), None, ALL)),
            concat!(
                r#"{"type":"put","revision":44,"key":"a","value_base64":"/w==","version":2,"create_revision":7,"#,
                r#""created":false,"at":"1970-01-01T00:00:01.000Z","by":"ann","previous":{"key":"a","value":"1","create_revision":7,"mod_revision":7,"version":1},"#,
                r#""partial":true}"#,
                "\n",
                r#"{"type":"delete","revision":44,"key":"b","reason":"lease_revoked","at":"1970-01-01T00:00:01.000Z","by":"ann"}"#,
                "\n"
            )
        );
        let shape = EventOptions { values: false, prev: false };
        assert_eq!(
            encode_to_string(Format::Ndjson, |lines| lines.write_initial_entries(
                &[sample_key_value("a", b"123", 9, 1)],
                shape,
                false
            )),
            concat!(
                r#"{"type":"put","revision":9,"key":"a","size":3,"version":1,"create_revision":7,"created":true,"#,
                r#""initial":true}"#,
                "\n"
            )
        );
    }

    #[test]
    fn only_resumable_events_have_an_id() {
        let ids = |text: String| text.matches("\nid: ").count();
        let sse = encode_to_string(Format::Sse, |lines| lines.write_change(&sample_change(), None, ALL));
        assert!(sse.starts_with("event: put\ndata: {"), "{sse}");
        assert!(sse.contains("}\n\nevent: delete\nid: 44\ndata: {"), "{sse}");
        assert!(sse.ends_with("}\n\n") && ids(sse.clone()) == 1, "{sse}");
        assert_eq!(
            ids(encode_to_string(Format::Sse, |lines| lines.write_initial_entries(
                &[sample_key_value("a", b"", 9, 1)],
                ALL,
                false
            ))),
            0
        );
        assert_eq!(ids(encode_to_string(Format::Sse, |lines| lines.write_marker("reset", 9))), 0);
        assert_eq!(
            encode_to_string(Format::Sse, |lines| lines.write_marker("synced", 9)),
            "event: synced\nid: 9\ndata: {\"type\":\"synced\",\"revision\":9}\n\n"
        );
    }

    #[test]
    fn problem_is_encoded_as_a_flat_json_line() {
        let compacted = Rejection::Compacted { requested: 3, compacted: 88, current: 90 };
        let problem = Problem::from(Failure::from(compacted));
        let line = encode_to_string(Format::Ndjson, |lines| lines.write_problem(&problem, 90, "01K"));
        let line: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!((&line["type"], &line["code"]), (&"problem".into(), &"compacted".into()));
        assert_eq!((&line["compacted_revision"], &line["revision"]), (&88.into(), &90.into()));
    }
}
