//! What an apply, a revert or an undo does not do: keys that it skips, and exclusions that match nothing.
//!
//! They are part of the plan and of the result, because nobody reads the standard error of a pipeline. This module must
//! not know how a plan is made.

use crate::args::Exclusions;
use crate::client::{Answer, bytes_to_json_field, quote};
use crate::commands::masking::SKIPPED_SECRET;
use owo_colors::Style;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use tenure_shell::exit::{CONDITION_FAILED, CliError};
use tenure_shell::output::{Mode, Printer, escape_bytes};
use tenure_shell::session::print_warning;

/// Why a key is skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    LeasedInStore,
    LeasedInSource,
    Secret,
    /// A promotion skips the secret, and the destination has no such key.
    MissingSecret,
}

/// The member's lists, in a plan or a result.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Lists {
    blocked_keys: Vec<String>,
    skipped_secrets: Vec<String>,
    missing_secrets: Vec<String>,
    unused_exclude: Vec<String>,
}

#[derive(Debug)]
pub(in crate::commands) struct Omissions {
    skipped: BTreeMap<Vec<u8>, Reason>,
    /// As they were typed.
    pub(super) unmatched_exclusions: Vec<String>,
}

impl Omissions {
    pub(in crate::commands) fn from_answer(answer: &Answer) -> Result<Self, CliError> {
        Ok(Self::from_lists(&answer.json()?))
    }

    fn from_lists(lists: &Lists) -> Self {
        let leased = lists.blocked_keys.iter().map(|key| (key.as_bytes().to_vec(), Reason::LeasedInStore));
        let secret = lists.skipped_secrets.iter().map(|key| (key.as_bytes().to_vec(), Reason::Secret));
        let missing = lists.missing_secrets.iter().map(|key| (key.as_bytes().to_vec(), Reason::MissingSecret));
        Self { skipped: leased.chain(secret).chain(missing).collect(), unmatched_exclusions: Vec::new() }
    }

    pub(super) fn from_apply(
        answer: &Answer,
        exclusions: &Exclusions,
        prefix: &[u8],
        leased_in_source: &BTreeSet<Vec<u8>>,
    ) -> Result<Self, CliError> {
        let lists: Lists = answer.json()?;
        let mut skipped = Self::from_lists(&lists).skipped;
        for key in leased_in_source {
            // The member names the stored twin of such a key too, as text.
            skipped.remove(String::from_utf8_lossy(key).as_bytes());
            skipped.insert(key.clone(), Reason::LeasedInSource);
        }
        let unmatched = exclusions.find_unmatched(prefix, &lists.unused_exclude);
        Ok(Self { skipped, unmatched_exclusions: unmatched.into_iter().map(str::to_owned).collect() })
    }

    pub(in crate::commands) fn find_skipped_secret(&self) -> Option<&[u8]> {
        self.skipped.iter().find(|(_, reason)| **reason == Reason::Secret).map(|(key, _)| &key[..])
    }

    /// Refuses an apply that would leave one of its settings to expire.
    pub(super) fn reject_expiring_setting(&self) -> Result<(), CliError> {
        let Some((key, _)) = self.skipped.iter().find(|(_, reason)| **reason == Reason::LeasedInStore) else {
            return Ok(());
        };
        let problem = format!("{} has a TTL or a lease, so it would expire: nothing was applied", escape_bytes(key));
        let hint = format!("run `tenure ttl {0} --clear` first, or add --exclude {0}", quote(key));
        Err(CliError::new(CONDITION_FAILED, problem).with_hint(hint))
    }

    /// Prints them as lines of the plan, or as warnings if the output is for a program.
    pub(in crate::commands) fn print(&self, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
        let skipped = self.skipped.iter().map(|(key, reason)| {
            let reason = match reason {
                Reason::LeasedInStore => "cannot be applied because it has a TTL or a lease",
                Reason::LeasedInSource => "is skipped because it has a TTL or a lease in its source",
                Reason::Secret => SKIPPED_SECRET,
                Reason::MissingSecret => {
                    "is skipped because it is secret, and does not exist here: `put` its value, or add --include-secrets"
                }
            };
            format!("{} {reason}", escape_bytes(key))
        });
        let unmatched = self.unmatched_exclusions.iter().map(|typed| format!("--exclude {typed} matches no key"));
        for text in skipped.chain(unmatched) {
            if mode == Mode::Human {
                let line = out.colourize(&format!("! {text}"), Style::new().yellow());
                out.print_raw_line(line)?;
            } else {
                print_warning(&text);
            }
        }
        out.flush()
    }

    /// Adds `skipped` and `unmatched_exclude`, each only if it has an item, like the member's own lists.
    pub(in crate::commands) fn add_to_answer(&self, answer: &mut Answer) -> Result<(), CliError> {
        let to_json = |(key, reason): (&Vec<u8>, &Reason)| {
            let (field, key) = bytes_to_json_field("key", key);
            let reason = match reason {
                Reason::LeasedInStore => "leased",
                Reason::LeasedInSource => "leased-in-source",
                Reason::Secret => "secret",
                Reason::MissingSecret => "missing-secret",
            };
            json!({field: key, "reason": reason})
        };
        let skipped: Vec<Value> = self.skipped.iter().map(to_json).collect();
        let unmatched = self.unmatched_exclusions.iter().map(|typed| json!(typed)).collect();
        for (field, items) in [("skipped", skipped), ("unmatched_exclude", unmatched)] {
            if !items.is_empty() {
                let mut json = answer.json::<Value>()?;
                json[field] = items.into();
                answer.body = json.to_string().into();
            }
        }
        Ok(())
    }
}
