//! Tells the user what a restore gave, or why it failed. It must not know where the backup came from.

use crate::env::format_timestamp;
use crate::exit::CliError;
use crate::node::restore::{LeftOut, Outcome, RestoreError};
use crate::output::{Mode, Printer};
use crate::session::print_note;
use serde_json::{Value, json};

/// Prints a command's text or JSON about a fresh data directory, and adds the backup's time and what was left out.
pub(super) fn print_restore_outcome(
    outcome: &Outcome,
    text: String,
    mut fields: Value,
    mode: Mode,
    out: &mut Printer,
) -> Result<(), CliError> {
    let (time, missing) = (format_timestamp(outcome.source.moment.at_ms), &outcome.source.missing_namespaces);
    warn_about_missing_namespaces(missing);
    if mode != Mode::Human {
        if !missing.is_empty() {
            fields["missing_namespaces"] = json!(missing);
        }
        (fields["backup_time"], fields["left_out"]) = (json!(time), json!(outcome.left_out));
        out.print_json(&fields)?;
        return out.flush();
    }
    out.print_line(text)?;
    out.flush()?;
    note_time_and_omissions(&time, outcome.left_out);
    Ok(())
}

pub(super) fn note_time_and_omissions(time: &str, LeftOut { leases, keys, claims, .. }: LeftOut) {
    print_note(&format!("the last write in the restored state is from {time}"));
    if leases > 0 {
        print_note(&format!(
            "skipped {keys} keys with a lease or TTL, and {leases} leases; use --keep-leases to restore them"
        ));
    }
    if claims > 0 {
        print_note(&format!("skipped {claims} claims on locks, semaphores and elections; claims are never restored"));
    }
}

pub(super) fn restore_error_to_cli(error: RestoreError) -> CliError {
    let hint = match error {
        RestoreError::NotEmpty { .. } => Some("name a directory that does not exist yet".to_owned()),
        RestoreError::BadSnapshot(_) | RestoreError::Identity(_) | RestoreError::Io(_) => None,
    };
    CliError::Failed { message: error.to_string(), hint, code: crate::exit::OTHER }
}

pub(super) fn warn_about_missing_namespaces(names: &[String]) {
    if !names.is_empty() {
        print_note(&format!(
            "warning: the data of these namespaces is missing, and not restored: {}. Restore each with --ns from another \
             backup, or from a member of its group with `tenure recover --group`",
            names.join(", ")
        ));
    }
}

pub(super) fn print_warning(text: &str) {
    print_note(&format!("warning: {text}"));
}
