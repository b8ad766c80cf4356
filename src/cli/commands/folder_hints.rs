//! Hints for a user who names a folder, such as `app/`, where a command takes one key.

use crate::client::quote;
use crate::output::escape_bytes;
use crate::session::print_note;

/// If a key ends in a slash, the user may have meant the keys below it. Returns a hint that names the command for that.
pub(super) fn folder_hint(key: &[u8], command: &str, effect: &str) -> Option<String> {
    let hint = || format!("`tenure {command} {}` {effect} everything below it", quote(key));
    key.ends_with(b"/").then(hint)
}

/// Prints `folder_hint` for a command that has not failed.
pub(super) fn note_folder_hint(key: &[u8], command: &str, effect: &str) {
    if let Some(hint) = folder_hint(key, command, effect) {
        print_note(&format!("hint: {} matches only the key with that exact name; {hint}", escape_bytes(key)));
    }
}
