//! The arguments of `snapshot`, `backup`, `restore` and `recover`.

use super::{RawBytes, raw_bytes_parser};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use tenure_model::limits::REVISION_JUMP_MAX;
use tenure_shell::parse_time::RevisionOrTime;

/// Where the backups are, and what opens them.
#[derive(Debug, Args)]
pub(crate) struct Backups {
    /// Location of the backups, as in the members' --backup-to: a directory, s3://bucket/path, gs://… or az://…
    #[arg(long, value_name = "DIR|URL", env = "TENURE_BACKUP_TO")]
    pub(crate) from: String,
    /// File with the key or passphrase that the backups are encrypted with
    #[arg(long, value_name = "FILE", env = "TENURE_BACKUP_KEY_FILE")]
    pub(crate) backup_key_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Show which backups exist and which points in time can be restored
    #[command(after_help = "\
With -o json, cluster_periods lists the periods in which you can restore the whole cluster. group_periods lists those \
of one group, whose namespaces are in group_namespaces.")]
    Status(OwnBackups),
    /// Restore the newest backup into a temporary directory, and compare it with the running cluster
    #[command(after_help = "\
Exits with 10 if the backup does not match. With -o json, it prints ok, and for each of the namespaces its name, ok, \
result, backup_time, revision, keys and differing_keys.")]
    Verify(OwnBackups),
}

/// Like `Backups`, but the running cluster can say where they are.
#[derive(Debug, Args)]
pub(crate) struct OwnBackups {
    /// Location of the backups: a directory, s3://bucket/path, gs://… or az://… [default: the members' --backup-to]
    #[arg(long, value_name = "DIR|URL", env = "TENURE_BACKUP_TO")]
    pub(crate) from: Option<String>,
    /// File with the key or passphrase that the backups are encrypted with
    #[arg(long, value_name = "FILE", env = "TENURE_BACKUP_KEY_FILE")]
    pub(crate) backup_key_file: Option<PathBuf>,
}

const RESTORE_HELP: &str = "\
With -o json, missing_namespaces names those that the backup lacks. If any is restored to an earlier moment than the \
others, namespace_times has the moment of each. A dry run prints written and deleted for a prefix, and otherwise \
namespaces, each with its name and action.";

#[derive(Debug, Args)]
#[command(after_help = RESTORE_HELP)]
pub(crate) struct Restore {
    #[command(flatten)]
    pub(crate) backups: Backups,
    /// Point in time to restore, such as 1h (ago) or '2026-12-18 09:14:59' [default: the latest]
    #[arg(long, value_name = "TIME", value_parser = RevisionOrTime::parse)]
    pub(crate) at: Option<RevisionOrTime>,
    /// Which state to restore if the clock was changed, so that --at can mean several. The error lists them
    #[arg(long, value_name = "NUMBER", requires = "at")]
    pub(crate) occurrence: Option<usize>,
    /// Id of the cluster to restore, if the location has backups of several [default: the running cluster]
    #[arg(long, value_name = "ID", value_parser = parse_cluster_id)]
    pub(crate) cluster: Option<u64>,
    /// Timeline to restore from, if `tenure backup status` lists several [default: the one that has that time]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) timeline: Option<u32>,
    #[command(flatten)]
    pub(crate) target: RestoreTarget,
    /// Make the keys with this prefix in the running cluster match the backup, deleting those that it lacks. Keys with
    /// a lease and all other keys are not changed
    #[arg(long, value_parser = raw_bytes_parser(), value_name = "PREFIX", requires = "confirm", group = "keys")]
    #[arg(conflicts_with_all = WHOLE_RESTORE_OPTIONS, default_value_if("all_keys", "true", ""))]
    pub(crate) prefix: Option<RawBytes>,
    /// Like --prefix, for all keys of the namespace
    // No code reads this field: the flag makes `prefix` default to the empty prefix.
    #[arg(long, requires = "confirm", group = "keys", conflicts_with_all = WHOLE_RESTORE_OPTIONS)]
    all_keys: bool,
    /// With --prefix or --all-keys, restore only the values that are lost to disk damage, and change no other key
    #[arg(long, requires = "keys")]
    pub(crate) lost_values: bool,
    /// With --prefix or --all-keys, give secret keys their former values too, although those may have leaked
    #[arg(long, requires = "keys", conflicts_with = "lost_values")]
    pub(crate) include_secrets: bool,
    /// With --prefix or --all-keys, leave secret keys as they are now
    #[arg(long, requires = "keys", conflicts_with_all = ["lost_values", "include_secrets"])]
    pub(crate) skip_secrets: bool,
}

const WHOLE_RESTORE_OPTIONS: [&str; 6] =
    ["keep_leases", "drop_leases", "with_accounts", "delete_namespaces", "lost_group", "lost_namespace"];

/// Where a former state goes.
#[derive(Debug, Args)]
pub(crate) struct RestoreTarget {
    /// Restore into this new data directory, without a server; it must be empty or not exist
    #[arg(long, value_name = "DIR", required_unless_present = "confirm")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Name of the member that will run on the restored --data-dir
    #[arg(long, default_value = "n1")]
    pub(crate) name: String,
    /// Encrypt the restored --data-dir with the key in this file, as `tenure serve` does. Running members use their
    /// own keys
    #[arg(long, value_name = "FILE", env = "TENURE_ENCRYPTION_KEY_FILE")]
    pub(crate) encryption_key_file: Option<PathBuf>,
    /// Replace all data in the running cluster, or only in the namespace given with --ns. To confirm, give the
    /// cluster's name, or the name of that namespace unless it is `default`. If the backup is of another cluster and
    /// this one has data, give this one's id
    #[arg(long, value_name = "CLUSTER", conflicts_with_all = ["data_dir", "name"])]
    pub(crate) confirm: Option<String>,
    /// Also bring back the users, roles and passwords of the restored moment, even those that you have removed since.
    /// In the running cluster, this revokes all tokens
    #[arg(long)]
    pub(crate) with_accounts: bool,
    /// Restore even if authentication is off afterwards, giving every client full access
    #[arg(long)]
    pub(crate) without_auth: bool,
    /// Let a backup from before 0.8.0 delete the running cluster's namespaces that it lacks
    #[arg(long, conflicts_with = "data_dir")]
    pub(crate) delete_namespaces: bool,
    /// Read the backup and show what the restore would do, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also bring back the backup's instances and its keys on leases, each with its full TTL, unless a running program
    /// has that name now. This is the default with --data-dir, for a lost group, and where there has never been a key
    #[arg(long)]
    pub(crate) keep_leases: bool,
    /// Leave out all of the backup's leases, and its keys with a lease or a TTL
    #[arg(long, conflicts_with = "keep_leases")]
    pub(crate) drop_leases: bool,
    /// Restore only the namespaces of this group, which has lost its majority for good. They go to group 0
    #[arg(long, value_name = "GROUP", requires = "confirm")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) lost_group: Option<u64>,
    /// Like --lost-group, but restore only this one of the group's namespaces
    #[arg(long, value_name = "NAME", requires = "confirm", conflicts_with = "lost_group")]
    pub(crate) lost_namespace: Option<String>,
    #[command(flatten)]
    pub(crate) etcdutl: Box<EtcdutlFlags>,
}

// The flags of `etcdutl snapshot restore`.
#[derive(Debug, Args)]
#[group(conflicts_with = "confirm")]
pub(crate) struct EtcdutlFlags {
    /// Names and peer URLs of all voters of the new cluster, which starts serving once a majority is connected
    #[arg(long, value_name = "NAME=URL,…")]
    pub(crate) initial_cluster: Option<String>,
    /// Any text that identifies the new cluster; members restored with different tokens never form one cluster
    #[arg(long, value_name = "TOKEN")]
    pub(crate) initial_cluster_token: Option<String>,
    /// This member's peer URL; must match --initial-cluster
    #[arg(long, value_name = "URL", requires = "initial_cluster")]
    pub(crate) initial_advertise_peer_urls: Option<String>,
    /// Increase the restored data's revision by at least N [default: past all that earlier restores can have reached]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..=REVISION_JUMP_MAX))]
    pub(crate) bump_revision: Option<i64>,
    // Older revisions always count as compacted, the file is always checked, and nothing is mapped into memory.
    #[arg(long, hide = true, require_equals = true)]
    mark_compacted: Option<Option<bool>>,
    #[arg(long, hide = true, require_equals = true)]
    skip_hash_check: Option<Option<bool>>,
    #[arg(long, hide = true)]
    initial_memory_map_size: Option<u64>,
    #[arg(long, hide = true)]
    pub(crate) wal_dir: Option<PathBuf>,
}

pub(crate) fn parse_cluster_id(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|_| "expected a cluster id, as shown by `tenure backup status`".to_owned())
}

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Download a snapshot of the cluster, or of the namespace given with --ns, to a file and verify it
    Save(SnapshotSave),
    /// Restore a snapshot file into a new data directory or into the running cluster
    Restore(SnapshotRestore),
    /// Verify a snapshot file and summarize its contents
    Inspect(SnapshotInspect),
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotSave {
    /// File to save to; it appears only when complete and verified. A new file is readable only by you, and an existing
    /// file keeps its permissions
    pub(crate) file: PathBuf,
    /// Overwrite the snapshot file if it already exists
    #[arg(long)]
    pub(crate) force: bool,
    /// Leave out the data of the namespaces that are not in group 0
    #[arg(long)]
    pub(crate) skip_other_groups: bool,
    /// Encrypt the file with the key (from age-keygen) or the passphrase in this file
    // It has no variable, because one that is set for continuous backups must not change what this command writes.
    #[arg(long, value_name = "FILE")]
    pub(crate) backup_key_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotRestore {
    /// Snapshot file to restore
    pub(crate) file: PathBuf,
    /// File with the key or passphrase that the snapshot file is encrypted with
    #[arg(long, value_name = "FILE", env = "TENURE_BACKUP_KEY_FILE")]
    pub(crate) backup_key_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: RestoreTarget,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Use this only if a majority of the voters is permanently lost. Acknowledged writes that the surviving member never \
received are lost. Never start the other members on their old data again.")]
pub(crate) struct Recover {
    /// Data directory of the surviving member, which must be stopped; its data is kept
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Data directory to create for the new cluster's first member; it must be empty or not exist. With --group, the
    /// snapshot file to create
    #[arg(long, value_name = "DIR")]
    pub(crate) into: PathBuf,
    /// Create no new cluster, but save this group's namespaces for `tenure snapshot restore --lost-group`
    #[arg(long, value_name = "GROUP", conflicts_with_all = ["name", "force_new_cluster", "keep_leases", "drop_leases"])]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) group: Option<u64>,
    /// File with the member's key, if its data directory is encrypted. What this command creates gets the same key
    #[arg(long, value_name = "FILE", env = "TENURE_ENCRYPTION_KEY_FILE")]
    pub(crate) encryption_key_file: Option<PathBuf>,
    /// File with the key that the member's data directory has, if the new one is to have another key or none
    #[arg(long, value_name = "FILE", env = "TENURE_OLD_ENCRYPTION_KEY_FILE")]
    pub(crate) old_encryption_key_file: Option<PathBuf>,
    /// Name of the new cluster's first member
    #[arg(long, default_value = "n1")]
    pub(crate) name: String,
    /// Confirm that acknowledged writes may be lost and that all locks are released
    #[arg(long, required_unless_present = "group")]
    pub(crate) force_new_cluster: bool,
    /// Keep leases and their keys, each with its full TTL. This is the default
    #[arg(long)]
    pub(crate) keep_leases: bool,
    /// Leave out the leases, and the keys with a lease or a TTL
    #[arg(long, conflicts_with = "keep_leases")]
    pub(crate) drop_leases: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotInspect {
    /// Snapshot file to inspect
    pub(crate) file: PathBuf,
    /// File with the key or passphrase that the snapshot file is encrypted with
    #[arg(long, value_name = "FILE", env = "TENURE_BACKUP_KEY_FILE")]
    pub(crate) backup_key_file: Option<PathBuf>,
}
