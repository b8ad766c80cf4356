//! What commands do when the user names a folder in another way than they take it: `app/` for a key, or `app` for a
//! prefix.
//!
//! Invariant: without `--yes`, no command writes, deletes or delivers both the keys in a folder and those beside it,
//! because its prefix lacks the slash. This module must not know what a command does with the keys.

use crate::client::{Entry, Method, Request, quote};
use crate::exit::{CliError, DENIED};
use crate::output::escape_bytes;
use crate::pages::Pager;
use crate::session::{Session, print_note};
use tenure_model::KeyRange;

fn needs_check(session: &Session, prefix: &[u8]) -> bool {
    !session.has_consent && !prefix.is_empty() && !prefix.ends_with(b"/")
}

/// Fails if some of the selected keys are in the folder `prefix/`, and others beside it.
pub fn reject_neighbours(
    session: &Session,
    prefix: &[u8],
    keys: impl IntoIterator<Item: AsRef<[u8]>>,
) -> Result<(), CliError> {
    if !needs_check(session, prefix) {
        return Ok(());
    }
    let (mut has_folder, mut neighbour) = (false, None);
    for key in keys {
        match key.as_ref().strip_prefix(prefix) {
            Some([b'/', ..]) => has_folder = true,
            Some([_, ..]) => neighbour = neighbour.or(Some(key)),
            _ => {}
        }
    }
    let Some(neighbour) = neighbour.filter(|_| has_folder) else { return Ok(()) };
    let (folder, neighbour) = ([prefix, b"/"].concat(), escape_bytes(neighbour.as_ref()));
    let problem = format!("{} is a folder, but without its slash it also selects {neighbour}", escape_bytes(prefix));
    Err(CliError::Usage(problem).with_hint(format!("write {}, or add --yes if you mean both", quote(&folder))))
}

/// Like `reject_neighbours`, for a command that does not read the keys. It passes if the user may not list them.
pub async fn reject_stored_neighbours(session: &mut Session, prefix: &[u8]) -> Result<(), CliError> {
    reject_listed_neighbours(session, prefix, Request::new(Method::Get, "/v1/kv")).await
}

/// Like `reject_stored_neighbours`. `listing` says how and at which revision to read.
pub async fn reject_listed_neighbours(session: &mut Session, prefix: &[u8], listing: Request) -> Result<(), CliError> {
    if !needs_check(session, prefix) || session.is_curl_mode() {
        return Ok(());
    }
    let (end, mut keys) = (KeyRange::prefix(prefix.to_vec()).end.unwrap_or_default(), Vec::new());
    // The first keys from these three places on are before the folder, in it, and after it.
    for start in [b"\0", b"/", b"0"] {
        let listing = listing.clone().with("start", [prefix, start].concat());
        match find_first_key(session, if end.is_empty() { listing } else { listing.with("end", &end) }).await {
            Err(error) if error.exit_code() == DENIED => return Ok(()),
            first => keys.extend(first?),
        }
    }
    reject_neighbours(session, prefix, keys)
}

pub async fn find_first_key(session: &mut Session, listing: Request) -> Result<Option<Vec<u8>>, CliError> {
    let mut pager = Pager::new(listing.flag("keys_only", true).with("limit", "1"));
    while let Some(page) = pager.next_page(session).await? {
        if let Some(key) = page.items.first().map(Entry::key_bytes) {
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// If a key ends in a slash, the user may have meant the keys below it. Returns a hint that names the command for that.
pub fn folder_hint(key: &[u8], command: &str, effect: &str) -> Option<String> {
    let hint = || format!("`tenure {command} {}` {effect} everything below it", quote(key));
    key.ends_with(b"/").then(hint)
}

/// Prints `folder_hint` for a command that has not failed.
pub fn note_folder_hint(key: &[u8], command: &str, effect: &str) {
    if let Some(hint) = folder_hint(key, command, effect) {
        print_note(&format!("hint: {} matches only the key with that exact name; {hint}", escape_bytes(key)));
    }
}
