//! `recover`: creates a new cluster, offline, from a surviving member of one that lost its quorum. With `--group`,
//! it saves the survivor's replica of a lost group instead.

use super::losses::{add_loss_fields, warn_about_lost_values};
use super::outcome::{print_restore_outcome, restore_error_to_cli};
use super::snapshot::{commit_snapshot_file, create_snapshot_file};
use crate::args::Recover;
use crate::client::quote;
use crate::commands::keys::write::format_key_count;
use serde_json::json;
use std::path::Path;
use tenure_backup::scratch::ScratchFile;
use tenure_node::KeyFiles;
use tenure_node::recover::{recover_group, recover_member};
use tenure_node::recovery::left_out::LeftOutGroup;
use tenure_node::restore::{Outcome, Plan, RestoreError, Source};
use tenure_shell::exit::{CliError, OTHER};
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::{print_note, print_warning};
use tenure_shell::temp_dir::TempDir;

const COMPARE_SURVIVORS: &str = "if other members survived, run this command on each, and keep the result with the \
                                 highest term (if tied, the highest log index)";

pub(crate) fn recover(args: &Recover, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mode = mode.require_one_of(Mode::BASIC)?;
    if args.encryption_key_file.as_ref().is_some_and(|file| file.exists() && !file.is_file()) {
        let problem = "--encryption-key-file is read twice, so it cannot be a pipe. Put the key in a file in /dev/shm";
        return Err(CliError::Usage(problem.to_owned()));
    }
    if let Some(group) = args.group {
        return save_group(args, group, mode, out);
    }
    let mut plan = Plan::new(&args.name);
    (plan.drop_leases, plan.key_files) = (args.drop_leases, to_key_files(args));
    let outcome = recover_member(&args.data_dir, &args.into, &plan).map_err(explain_failure)?;
    let (Outcome { source, revision, keys, .. }, into) = (&outcome, args.into.to_string_lossy());
    let text = format!(
        "recovered {} to the directory '{into}'; the member had reached term {} and log index {}",
        format_key_count(*keys),
        source.last.term,
        source.last.index
    );
    let mut fields = json!({
        "into": into,
        "former_cluster_id": format!("{:016x}", source.cluster_id),
        "keys": keys,
        "revision": revision,
        "found_revision": source.moment.revision,
        "last_index": source.last.index,
        "last_term": source.last.term,
    });
    let left_out = &source.left_out_groups;
    if !left_out.is_empty() {
        fields["left_out_groups"] = json!(left_out);
    }
    print_restore_outcome(&outcome, text, fields, mode, out)?;
    warn_if_stopped_early(source);
    warn_about_left_out_groups(args, source);
    print_note("writes that were not replicated to this member are lost");
    print_note("if a client retries an earlier request, it may be applied twice, even with an idempotency key");
    print_note(COMPARE_SURVIVORS);
    let is_complete = left_out.is_empty() && source.missing_namespaces.is_empty() && source.cut_at_damage.is_empty();
    let when =
        if is_complete { "once the new cluster is running" } else { "only once you have all the data that you need" };
    print_warning(&format!("do not restart the old members with their old data. Delete their data directories {when}"));
    print_note(&format!(
        "next, run `tenure serve --name {} --data-dir {}{}` with your other settings, and then add members with --join",
        quote(args.name.as_bytes()),
        quote(args.into.as_os_str().as_encoded_bytes()),
        format_key_flag("encryption-key-file", args.encryption_key_file.as_deref())
    ));
    out.flush()
}

fn to_key_files(args: &Recover) -> KeyFiles {
    KeyFiles { current: args.encryption_key_file.clone(), old: args.old_encryption_key_file.clone() }
}

/// Returns ` --FLAG FILE` if there is a file, for a command that the user runs next.
fn format_key_flag(flag: &str, file: Option<&Path>) -> String {
    let file = file.map(|file| quote(file.as_os_str().as_encoded_bytes()));
    file.map(|file| format!(" --{flag} {file}")).unwrap_or_default()
}

fn save_group(args: &Recover, group: u64, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let shown = args.into.to_string_lossy();
    if args.into.exists() {
        let hint = Some("name a file that does not exist yet".to_owned());
        return Err(CliError::Failed { message: format!("{shown} already exists"), hint, code: OTHER });
    }
    // The text of the member's key is the file's passphrase.
    let mut target = create_snapshot_file(&args.into, args.encryption_key_file.as_deref())?;
    let scratch = TempDir::create("recover")?;
    let recovered = recover_group(&args.data_dir, &to_key_files(args), group, scratch.path());
    let (file, source, names) = recovered.map_err(explain_failure)?;
    let copied = ScratchFile::open(&file).and_then(|mut file| std::io::copy(&mut file, &mut target));
    copied.map_err(|error| CliError::io(&shown, &error))?;
    commit_snapshot_file(target, &args.into)?;
    warn_if_stopped_early(&source);
    warn_about_lost_values(&source);
    let (index, term) = (source.last.index, source.last.term);
    if mode != Mode::Human {
        let mut fields = json!({ "into": shown, "namespaces": names, "last_index": index, "last_term": term });
        add_loss_fields(&source, &mut fields);
        out.print_json(&fields)?;
        return out.flush();
    }
    let names = names.join(", ");
    out.print_line(format!(
        "saved group {group} to {shown}, up to log index {index} of term {term}; namespaces: {names}"
    ))?;
    out.flush()?;
    print_note(COMPARE_SURVIVORS);
    let file = format!(
        "{}{}",
        quote(args.into.as_os_str().as_encoded_bytes()),
        format_key_flag("backup-key-file", args.encryption_key_file.as_deref())
    );
    print_note(&format!(
        "next, run `tenure snapshot restore {file} --lost-group {group} --confirm tenure`. In a new cluster, run `tenure \
         ns add NAME` and `tenure --ns NAME snapshot restore {file} --confirm NAME` for each namespace instead"
    ));
    Ok(())
}

fn explain_failure(error: RestoreError) -> CliError {
    let hint = match error {
        RestoreError::Key(_) => return restore_error_to_cli(error),
        RestoreError::NotEmpty { .. } => "name a directory that does not exist yet",
        RestoreError::BadSnapshot(_) => {
            "if the disk had read errors, try again. Otherwise, run this command on another member's data directory, or \
             restore a backup with `tenure snapshot restore`"
        }
        RestoreError::Identity(_)
        | RestoreError::Io(_)
        | RestoreError::OpensData(_)
        | RestoreError::PresentUnknown(_) => {
            "--data-dir must be the data directory of a member, and that member must be stopped"
        }
    };
    let message = match error {
        RestoreError::BadSnapshot(cause) => format!("the data directory is too damaged to recover ({cause})"),
        other => other.to_string(),
    };
    CliError::Failed { message, hint: Some(hint.to_owned()), code: OTHER }
}

fn warn_about_left_out_groups(args: &Recover, source: &Source) {
    let dir = format!(
        "{}{}{}",
        quote(args.data_dir.as_os_str().as_encoded_bytes()),
        format_key_flag("encryption-key-file", args.encryption_key_file.as_deref()),
        format_key_flag("old-encryption-key-file", args.old_encryption_key_file.as_deref())
    );
    for LeftOutGroup { group, namespaces, reason } in &source.left_out_groups {
        print_warning(&match &namespaces[..] {
            [] => format!("left out group {group}: {reason}"),
            names => format!(
                "left out these namespaces of group {group}: {}, because {reason}. To save them, run `tenure recover \
                 --data-dir {dir} --group {group} --into group-{group}.snap`",
                names.join(", ")
            ),
        });
    }
}

fn warn_if_stopped_early(source: &Source) {
    if let Some(index) = source.stopped_at {
        print_warning(&format!(
            "log entry {index} restored a backup that never reached this member, so this is the state before \
             that restore. Prefer another member, or that backup"
        ));
    }
}
