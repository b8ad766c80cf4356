//! `diff --with`: compares the same keys in two namespaces.
//!
//! Each namespace is read at one revision. The two listings are merged in key order, so only one page of each is held.
//! This module must not know the history of a namespace.

use crate::args::{Below, Diff};
use crate::client::{Entry, Method, Request};
use crate::commands::history::versions::print_diff;
use crate::commands::keys::decoded_entry::DecodedEntry;
use crate::commands::masking::{mask_change, print_masked_diff};
use owo_colors::Style;
use serde_json::{Value, json};
use std::collections::VecDeque;
use tenure_service::planner;
use tenure_shell::exit::{CliError, DENIED};
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::pages::Pager;
use tenure_shell::session::{Session, print_note};

/// The keys of one namespace that have not been compared yet.
struct Side {
    name: String,
    pager: Pager,
    entries: VecDeque<Entry>,
    revision: i64,
}

impl Side {
    fn new(name: &str, request: Request) -> Self {
        Self { name: escape_bytes(name.as_bytes()), pager: Pager::new(request), entries: VecDeque::new(), revision: 0 }
    }

    /// Fetches pages until there is an entry or the listing has ended.
    async fn refill(&mut self, session: &mut Session) -> Result<(), CliError> {
        while self.entries.is_empty() {
            let Some(page) = self.pager.next_page(session).await? else { break };
            self.revision = page.revision;
            self.entries = page.items.into();
        }
        Ok(())
    }
}

/// One key in both namespaces. It exists in at least one of them.
struct Pair {
    before: Option<Entry>,
    after: Option<Entry>,
}

impl Pair {
    fn take_next(from: &mut VecDeque<Entry>, to: &mut VecDeque<Entry>) -> Option<Self> {
        let planner::Pair { before, after } = planner::Pair::take_next(from, to, Entry::key_bytes)?;
        Some(Self { before, after })
    }

    /// Names the change as `/v1/diff` does. Returns `None` if value and content type are the same.
    fn change(&self) -> Option<&'static str> {
        match (&self.before, &self.after) {
            (None, _) => Some("added"),
            (_, None) => Some("removed"),
            (Some(before), Some(after)) => {
                let [before, after] = [before, after].map(DecodedEntry::new);
                (!before.to_state().has_same_content(&after.to_state())).then_some("changed")
            }
        }
    }

    /// Whether the two values may be the same after all, because the caller may read one only masked.
    fn is_uncompared(&self) -> bool {
        let is_unknown = |entry: &Entry| DecodedEntry::new(entry).to_state().value.is_none();
        self.before
            .as_ref()
            .zip(self.after.as_ref())
            .is_some_and(|(before, after)| is_unknown(before) || is_unknown(after))
    }

    fn either_entry(&self) -> Option<&Entry> {
        self.before.as_ref().or(self.after.as_ref())
    }

    /// Returns an item like those of `/v1/diff`, but without a revision, time or author.
    fn to_json(&self, keys_only: bool) -> Value {
        let state = |entry: &Entry| {
            without_nulls(if keys_only {
                json!({ "size": entry.value_len(), "content_type": entry.content_type })
            } else {
                json!({ "value": entry.value, "value_base64": entry.value_base64, "content_type": entry.content_type })
            })
        };
        without_nulls(json!({
            "key": self.either_entry().and_then(|entry| entry.key.as_ref()),
            "key_base64": self.either_entry().and_then(|entry| entry.key_base64.as_ref()),
            "change": self.change(),
            "compared": self.is_uncompared().then_some(false),
            "before": self.before.as_ref().map(state),
            "after": self.after.as_ref().map(state),
        }))
    }

    /// On a terminal, a key that only one side has is not called added or removed, because it may never have been.
    fn format_heading(&self, from: &str, to: &str, is_terminal: bool) -> String {
        let content_type = |entry: &Entry| escape_bytes(entry.content_type.as_deref().unwrap_or("none").as_bytes());
        let detail = match (&self.before, &self.after) {
            (None, _) => format!("  only in {to}"),
            (_, None) => format!("  only in {from}"),
            (Some(before), Some(after)) if before.content_type != after.content_type => {
                format!("  content type {} in {from}, {} in {to}", content_type(before), content_type(after))
            }
            _ if self.is_uncompared() => "  not compared, because you may read it only masked".to_owned(),
            _ => String::new(),
        };
        let key = escape_bytes(&self.either_entry().map(Entry::key_bytes).unwrap_or_default());
        match (is_terminal, detail.is_empty()) {
            (true, true) => format!("{key}  different values"),
            (true, false) => format!("{key}{detail}"),
            (false, _) => format!("{:<8} {key}{detail}", self.change().unwrap_or_default()),
        }
    }
}

fn without_nulls(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    object
}

fn build_list_request(below: &Below) -> Request {
    let request = Request::new(Method::Get, "/v1/kv");
    match (&below.path, &below.prefix) {
        (Some(key), _) if !key.0.ends_with(b"/") => {
            request.with("start", &key.0).with("end", [key.0.as_slice(), &[0]].concat())
        }
        (Some(prefix), _) | (None, Some(prefix)) => request.with("prefix", &prefix.0),
        (None, None) => request,
    }
}

async fn refill_both(session: &mut Session, from: &mut Side, to: &mut Side) -> Result<(), CliError> {
    from.refill(session).await?;
    to.refill(session).await.map_err(|error| match error.exit_code() {
        DENIED => error.with_hint(format!(
            "--with reads {} with the same credentials: use a cluster user who has a role in both namespaces (`tenure guest set`)",
            to.name
        )),
        _ => error,
    })
}

/// Prints what differs from the session's namespace to the namespace `other`, and returns whether anything does.
pub(super) async fn compare(session: &mut Session, mode: Mode, args: &Diff, other: &str) -> Result<bool, CliError> {
    session.reject_curl("diff --with")?;
    // Without `--ns`, the member chooses the namespace from the token or the host name.
    let own = session.client.namespace().map(str::to_owned);
    let request = args.secrets.flag_unless_set(build_list_request(&args.below));
    let mut from = Side::new(own.as_deref().unwrap_or("this namespace"), request.clone());
    let mut to = Side::new(other, request.with_namespace(other));
    refill_both(session, &mut from, &mut to).await?;
    let has_keys = !from.entries.is_empty() || !to.entries.is_empty();
    if mode == Mode::Human {
        print_note(&format!(
            "comparing {} (revision {}) with {} (revision {})",
            from.name, from.revision, to.name, to.revision
        ));
    }
    let (mut items, mut differs) = (Vec::new(), false);
    while let Some(pair) = Pair::take_next(&mut from.entries, &mut to.entries) {
        if pair.change().is_some() {
            differs = true;
            let is_secret = pair.before.iter().chain(&pair.after).any(|entry| entry.is_secret);
            let mut item = pair.to_json(args.keys);
            if is_secret {
                mask_change(&mut item);
            }
            match mode {
                Mode::Json => items.push(item),
                Mode::Ndjson => session.out.print_json_line(&item)?,
                _ => {
                    let heading = pair.format_heading(&from.name, &to.name, session.out.is_terminal());
                    print_pair(session, &pair, &heading, args.keys, is_secret)?;
                }
            }
        }
        refill_both(session, &mut from, &mut to).await?;
    }
    match mode {
        Mode::Json => session.out.print_json(&json!({
            "from": { "namespace": own, "revision": from.revision },
            "to": { "namespace": other, "revision": to.revision },
            "items": items,
        }))?,
        Mode::Human if !has_keys => print_note("no differences: neither namespace has a matching key"),
        Mode::Human if !differs => print_note("no differences"),
        _ => {}
    }
    Ok(differs)
}

fn print_pair(
    session: &mut Session,
    pair: &Pair,
    heading: &str,
    keys_only: bool,
    is_secret: bool,
) -> Result<(), CliError> {
    let heading = session.out.colourize(heading, Style::new().yellow());
    session.out.print_raw_line(heading)?;
    if keys_only {
        return Ok(());
    }
    if is_secret {
        return print_masked_diff(&mut session.out);
    }
    let value = |entry: Option<&Entry>| entry.map(Entry::value_bytes).unwrap_or_default();
    print_diff(&mut session.out, &value(pair.before.as_ref()), &value(pair.after.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_entries(entries: Value) -> VecDeque<Entry> {
        serde_json::from_value(entries).unwrap()
    }

    #[test]
    fn listings_are_merged_by_key_and_compared_by_content() {
        let mut from = parse_entries(json!([
            { "key": "a", "value": "1" },
            { "key": "same", "value": "1", "mod_revision": 2 },
            { "key": "typed", "value": "1" },
        ]));
        let mut to = parse_entries(json!([
            { "key": "same", "value": "1", "mod_revision": 9 },
            { "key": "typed", "value": "1", "content_type": "text/plain" },
            { "key_base64": "/w==", "value": "" },
        ]));
        let pairs = std::iter::from_fn(|| Pair::take_next(&mut from, &mut to));
        let pairs: Vec<Pair> = pairs.filter(|pair| pair.change().is_some()).collect();
        let [removed, typed, added] = &pairs[..] else { panic!("{} keys differ", pairs.len()) };
        assert_eq!(removed.to_json(true), json!({ "key": "a", "change": "removed", "before": { "size": 1 } }));
        assert_eq!(removed.format_heading("dev", "prod", false), "removed  a  only in dev");
        assert_eq!(
            typed.format_heading("dev", "prod", false),
            "changed  typed  content type none in dev, text/plain in prod"
        );
        assert_eq!(removed.format_heading("dev", "prod", true), "a  only in dev");
        assert_eq!(added.to_json(false), json!({ "key_base64": "/w==", "change": "added", "after": { "value": "" } }));
    }
}
