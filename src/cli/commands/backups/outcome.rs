//! Tells the user what a restore gave, or why it failed. It must not know where the backup came from.

use super::losses::{add_loss_fields, warn_about_lost_values};
use crate::client::quote;
use crate::commands::keys::write::format_key_count;
use serde_json::{Value, json};
use tenure_env::{Clock as _, SystemClock, format_timestamp};
use tenure_messages::cluster::{KeptRule, RuleChange, RuleKind};
use tenure_node::KeyError;
use tenure_node::recovery::restore::NamespaceAuth;
use tenure_node::restore::{LeftOut, Outcome, RestoreError, Source};
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::{print_note, print_warning};

const CLOCK_ERROR_MAX_MS: u64 = 60_000;
const CLAIMS_ARE_BLOCKED: &str = "former holders may still run, so the new cluster grants no lock, semaphore or election \
                                  in its first 30 s, or until a known holder's TTL has passed";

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
    warn_about_lost_values(&outcome.source);
    warn_about_old_accounts(&outcome.source);
    if outcome.source.moment.at_ms > SystemClock::new().wall_ms() + CLOCK_ERROR_MAX_MS {
        print_warning(&format!(
            "the backup is from {time}, which is in the future by this host's clock. If that clock is slow, revisions \
             and fencing tokens of an earlier restore can repeat: correct it, and restore again"
        ));
    }
    report_namespace_auth(&outcome.source);
    if let Some(command) = outcome.source.autopilot.format_command() {
        print_warning(&format!(
            "autopilot is off in the new cluster, and has its default options. Once all members have joined, turn it \
             on with the former ones: `{command}`"
        ));
    }
    if mode != Mode::Human {
        if !missing.is_empty() {
            fields["missing_namespaces"] = json!(missing);
        }
        (fields["backup_time"], fields["left_out"]) = (json!(time), json!(outcome.left_out));
        add_loss_fields(&outcome.source, &mut fields);
        out.print_json(&fields)?;
        return out.flush();
    }
    out.print_line(text)?;
    out.flush()?;
    print_note(&format!("namespaces in the new cluster: {}", outcome.source.namespaces.join(", ")));
    note_time_and_omissions(&time, outcome.left_out, true);
    print_note(CLAIMS_ARE_BLOCKED);
    if !outcome.source.namespaces_with_tokens.is_empty() {
        print_note(&format!(
            "the backup cannot know of tokens that you revoked after its end. Check `tenure token ls` in these namespaces: {}",
            outcome.source.namespaces_with_tokens.join(", ")
        ));
    }
    print_note(&format!("raised the revision to {}, so that no revision or fencing token repeats", outcome.revision));
    Ok(())
}

/// Prints what a restore into a fresh data directory would give.
pub(super) fn print_directory_dry_run(outcome: &Outcome, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let Outcome { source, keys, left_out, .. } = outcome;
    warn_about_missing_namespaces(&source.missing_namespaces);
    warn_about_lost_values(source);
    report_namespace_auth(source);
    let (time, names) = (format_timestamp(source.moment.at_ms), &source.namespaces);
    let has_tokens = |name: &str| source.namespaces_with_tokens.iter().any(|listed| **listed == *name);
    let is_old = |name: &String| source.namespaces_with_old_accounts.contains(name);
    if mode != Mode::Human {
        let to_json = |name: &String| json!({ "name": name, "action": "create", "has_tokens": has_tokens(name), "has_newest_accounts": !is_old(name) });
        let all: Vec<_> = names.iter().map(to_json).collect();
        out.print_json(
            &json!({ "dry_run": true, "keys": keys, "backup_time": time, "left_out": left_out, "namespaces": all }),
        )?;
        return out.flush();
    }
    out.print_line(format!("would restore {} as of {}", format_key_count(*keys), describe_time(&time)))?;
    for name in names {
        let accounts = if is_old(name) { "the accounts of that moment" } else { "the backup's newest accounts" };
        let tokens = if has_tokens(name) { ", including named tokens" } else { "" };
        out.print_line(format!("would create the namespace {name} with {accounts}{tokens}"))?;
    }
    out.print_line("would take the backup's newest guards, schemas, secret marks and maintenance")?;
    out.print_line(match left_out.leases {
        0 => "would restore keys with a lease or TTL, each with its full TTL".to_owned(),
        _ => format!("would leave out {} with a lease or TTL", format_key_count(left_out.keys)),
    })?;
    out.print_line(CLAIMS_ARE_BLOCKED)?;
    out.flush()
}

fn report_namespace_auth(source: &Source) {
    match source.namespace_auth {
        None => {}
        Some(NamespaceAuth::TurnedOn) => print_note(
            "authentication is on in the new cluster. Log in as one of the namespace's own users, without --ns, or set \
             root's password with `tenure auth reset-root --data-dir DIR` once it runs. Then create new tokens",
        ),
        Some(NamespaceAuth::LeftOff) => print_warning(
            "authentication is off in the new cluster, so it serves only its own host, whose users can read and change \
             all its data. Once it runs, run `tenure auth enable` there",
        ),
    }
}

/// Returns a backup's time for people. A store that was never written has the time 0, which would read as 1970.
pub(super) fn describe_time(time: &str) -> &str {
    if time == format_timestamp(0) { "the store's creation" } else { time }
}

/// `is_dropped_on_request` says that the user has asked to leave out the leases.
pub(super) fn note_time_and_omissions(time: &str, LeftOut { leases, keys, .. }: LeftOut, is_dropped_on_request: bool) {
    print_note(&format!("the restored data includes writes up to {}, but not their history", describe_time(time)));
    if is_dropped_on_request && leases > 0 {
        let (leases, keys) = (format_count(leases, "lease", "leases"), format_key_count(keys));
        print_note(&format!("skipped {leases}, and {keys} with a lease or TTL"));
    } else if keys > 0 {
        print_note(&format!(
            "skipped {} whose lease or instance has gone since. --keep-leases brings such keys back",
            format_key_count(keys)
        ));
    }
}

pub(super) fn describe_kept_rule(KeptRule { namespace, kind, prefix, change }: &KeptRule) -> String {
    let rule = match kind {
        RuleKind::Guard => "guard",
        RuleKind::Schema => "schema",
    };
    let place = format!("{} in the namespace {namespace}", quote(prefix.as_bytes()));
    let text = match change {
        RuleChange::Added => format!("the {rule} of {place} stays, although the backup has none"),
        RuleChange::Changed => format!("the {rule} of {place} stays as it is now, and differs from the backup's"),
        RuleChange::Removed => return format!("the {rule} of {place} stays removed, although the backup has it"),
    };
    match kind {
        RuleKind::Guard => text,
        RuleKind::Schema => text + ". `tenure schema ls` shows whether the keys match it",
    }
}

pub(super) fn restore_error_to_cli(error: RestoreError) -> CliError {
    let hint = match error {
        RestoreError::Key(KeyError { problem, hint }) => return CliError::other(problem).with_hint(hint),
        RestoreError::NotEmpty { .. } => Some("name a directory that does not exist yet"),
        RestoreError::OpensData(_) => Some("add --without-auth to restore it anyway"),
        RestoreError::PresentUnknown(_) => Some("add --with-accounts to take those of the restored moment"),
        RestoreError::BadSnapshot(_) | RestoreError::Identity(_) | RestoreError::Io(_) => None,
    };
    CliError::Failed { message: error.to_string(), hint: hint.map(str::to_owned), code: tenure_shell::exit::OTHER }
}

pub(super) fn warn_about_missing_namespaces(names: &[String]) {
    if !names.is_empty() {
        print_warning(&format!(
            "the data of these namespaces is missing, so they were not restored: {}. Restore each with \
             --ns from another backup, or from a member of its group with `tenure recover --group`",
            names.join(", ")
        ));
    }
}

fn warn_about_old_accounts(source: &Source) {
    let namespaces = &source.namespaces_with_old_accounts;
    if !namespaces.is_empty() {
        print_warning(&format!(
            "these namespaces have the users, passwords and named tokens of the restored moment, even those that you \
             removed later. One that was deleted since also has that moment's guards and secret marks: {}",
            namespaces.join(", ")
        ));
    }
}
