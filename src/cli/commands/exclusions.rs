//! `--exclude`.
//!
//! This module must not know what a command does with the other keys.

use super::keys::write::format_key_count;
use crate::args::Exclusions;
use crate::client::Entry;
use tenure_model::KeyPattern;
use tenure_shell::exit::CliError;

/// It is safer to exclude too much, so a name counts as a key and as a folder, both as it is and below the prefix.
fn expand(typed: &str, prefix: &[u8]) -> Vec<String> {
    let start = String::from_utf8_lossy(prefix);
    let below = (!typed.starts_with(&*start)).then(|| format!("{start}{typed}"));
    let names = below.into_iter().chain([typed.to_owned()]);
    names.flat_map(|name| [format!("{}/*", name.trim_end_matches('/')), name]).collect()
}

impl Exclusions {
    /// Returns the patterns as the API takes them.
    pub(super) fn to_patterns(&self, prefix: &[u8]) -> Vec<String> {
        self.exclude.iter().flat_map(|typed| expand(typed, prefix)).collect()
    }

    /// Returns the exclusions, as typed, that match no key. `unused` has those of `to_patterns` that match none.
    pub(super) fn find_unmatched(&self, prefix: &[u8], unused: &[String]) -> Vec<&str> {
        let is_unused = |typed: &&str| expand(typed, prefix).iter().all(|pattern| unused.contains(pattern));
        self.exclude.iter().map(String::as_str).filter(is_unused).collect()
    }

    /// Returns the exclusions, as typed, that match no entry.
    pub(super) fn remove_entries(&self, prefix: &[u8], entries: &mut Vec<Entry>) -> Result<Vec<&str>, CliError> {
        let (mut unused, keys) = (Vec::new(), entries.iter().map(Entry::key_bytes).collect::<Vec<_>>());
        for text in self.to_patterns(prefix) {
            let pattern =
                KeyPattern::parse(text.as_bytes()).map_err(|why| CliError::Usage(format!("--exclude: {why}")))?;
            entries.retain(|entry| !pattern.matches(&entry.key_bytes()));
            unused.extend((!keys.iter().any(|key| pattern.matches(key))).then_some(text));
        }
        Ok(self.find_unmatched(prefix, &unused))
    }
}

/// Refuses a plan that may delete the keys that a mistyped exclusion was meant for.
pub(super) fn reject_unmatched(unmatched: &[impl AsRef<str>], deleted: u64) -> Result<(), CliError> {
    let Some(typed) = unmatched.first().filter(|_| deleted > 0) else { return Ok(()) };
    let (typed, keys) = (typed.as_ref(), format_key_count(deleted));
    let problem = format!("--exclude {typed} matches no key, and the plan deletes {keys}: nothing was changed");
    Err(CliError::Usage(problem)
        .with_hint("correct it. If its keys do not exist yet, leave it out of this run".to_owned()))
}
