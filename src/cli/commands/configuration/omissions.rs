//! What an apply was told and does not do: keys that it skips, and exclusions that match nothing.
//!
//! They are part of the plan and of the result, because nobody reads the standard error of a pipeline. This module must
//! not know how a plan is made.

use super::plan::Plan;
use crate::args::Apply;
use crate::client::{Answer, bytes_to_json_field};
use crate::exit::CliError;
use crate::output::{Mode, Printer, escape_bytes};
use crate::session::print_warning;
use owo_colors::Style;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The side on which a skipped key has a TTL or a lease.
#[derive(Debug, Clone, Copy)]
enum Leased {
    InStore,
    InSource,
}

#[derive(Debug)]
pub(super) struct Omissions<'a> {
    skipped: BTreeMap<&'a [u8], Leased>,
    /// As they were typed.
    unmatched_exclusions: Vec<&'a str>,
}

impl<'a> Omissions<'a> {
    pub(super) fn new(args: &'a Apply, prefix: &[u8], plan: &'a Plan, leased_in_source: &'a BTreeSet<Vec<u8>>) -> Self {
        let in_source = leased_in_source.iter().map(|key| (&key[..], Leased::InSource));
        let in_store = plan.blocked_keys.iter().map(|key| (key.as_bytes(), Leased::InStore));
        Self {
            skipped: in_source.chain(in_store).collect(),
            unmatched_exclusions: args.exclusions.find_unmatched(prefix, &plan.unused_exclude),
        }
    }

    /// Prints them as lines of the plan, or as warnings if the output is for a program.
    pub(super) fn print(&self, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
        let skipped = self.skipped.iter().map(|(key, leased)| {
            let reason = match leased {
                Leased::InStore => "differs from the sources, but is skipped because it has a TTL or a lease",
                Leased::InSource => "is skipped because it has a TTL or a lease in its source",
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
    pub(super) fn add_to_answer(&self, answer: &mut Answer) -> Result<(), CliError> {
        let to_json = |(key, leased): (&&[u8], &Leased)| {
            let (field, key) = bytes_to_json_field("key", key);
            let reason = match leased {
                Leased::InStore => "leased",
                Leased::InSource => "leased-in-source",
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
