//! The arguments of `snapshot`, `backup`, `restore` and `recover`.

use super::shared::{RawBytes, raw_bytes_parser};
use crate::cli::when::RevisionOrTime;
use crate::model::limits::REVISION_JUMP_MAX;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// Where the backups are, and what opens them.
#[derive(Debug, Args)]
pub(in crate::cli) struct Backups {
    /// A directory, s3://bucket/path, gs://… or az://…, as the members' --backup-to
    #[arg(long, value_name = "DIR|URL", env = "TENURE_BACKUP_TO")]
    pub(in crate::cli) from: String,
    /// The key or passphrase that they are encrypted with
    #[arg(long, value_name = "FILE", env = "TENURE_BACKUP_KEY_FILE")]
    pub(in crate::cli) backup_key_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum BackupCommand {
    /// Say what could be restored now, and to when
    Status(Backups),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Restore {
    #[command(flatten)]
    pub(in crate::cli) backups: Backups,
    /// What it was then: a time such as 1h or '2026-12-18 09:14:59' [default: the newest state]
    #[arg(long, value_name = "TIME", value_parser = RevisionOrTime::parse)]
    pub(in crate::cli) at: Option<RevisionOrTime>,
    /// The id of the cluster that was backed up, if there are several [default: the running cluster]
    #[arg(long, value_name = "ID", value_parser = parse_cluster_id)]
    pub(in crate::cli) cluster: Option<u64>,
    #[command(flatten)]
    pub(in crate::cli) target: RestoreTarget,
    /// Only keys that begin with this, in the running cluster: as they were, and no others
    #[arg(long, value_parser = raw_bytes_parser(), value_name = "PREFIX", requires = "confirm", conflicts_with = "keep_leases")]
    pub(in crate::cli) prefix: Option<RawBytes>,
}

/// Where a former state goes.
#[derive(Debug, Args)]
pub(in crate::cli) struct RestoreTarget {
    /// Make a fresh data directory of it, without a server; must not exist, or be empty
    #[arg(long, value_name = "DIR", required_unless_present = "confirm")]
    pub(in crate::cli) data_dir: Option<PathBuf>,
    /// Name of the member that will serve that directory
    #[arg(long, default_value = "n1")]
    pub(in crate::cli) name: String,
    /// Replace everything in the running cluster of this name or id; with --ns, in that namespace
    #[arg(long, value_name = "CLUSTER", conflicts_with_all = ["data_dir", "name"])]
    pub(in crate::cli) confirm: Option<String>,
    /// Also if that turns authentication off in the running cluster, so that whoever reaches it may do everything
    #[arg(long, requires = "confirm")]
    pub(in crate::cli) without_auth: bool,
    /// Bring back leases and their keys, each with its full TTL. Locks are always released
    #[arg(long)]
    pub(in crate::cli) keep_leases: bool,
    #[command(flatten)]
    pub(in crate::cli) etcdutl: Box<EtcdutlFlags>,
}

// The flags of `etcdutl snapshot restore`.
#[derive(Debug, Args)]
#[group(conflicts_with = "confirm")]
pub(in crate::cli) struct EtcdutlFlags {
    /// All voters of the new cluster, which serves once a majority has met. Implies --keep-leases
    #[arg(long, value_name = "NAME=URL,…")]
    pub(in crate::cli) initial_cluster: Option<String>,
    /// Members restored with different tokens never form one cluster
    #[arg(long, value_name = "TOKEN")]
    pub(in crate::cli) initial_cluster_token: Option<String>,
    /// This member's peer URL; must match --initial-cluster
    #[arg(long, value_name = "URL", requires = "initial_cluster")]
    pub(in crate::cli) initial_advertise_peer_urls: Option<String>,
    /// Raise the revision by this much, if that is more than the usual 1000000000
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..=REVISION_JUMP_MAX))]
    pub(in crate::cli) bump_revision: Option<i64>,
    // Older revisions always count as compacted, the file is always checked, and nothing is mapped into memory.
    #[arg(long, hide = true, require_equals = true)]
    mark_compacted: Option<Option<bool>>,
    #[arg(long, hide = true, require_equals = true)]
    skip_hash_check: Option<Option<bool>>,
    #[arg(long, hide = true)]
    initial_memory_map_size: Option<u64>,
    #[arg(long, hide = true)]
    pub(in crate::cli) wal_dir: Option<PathBuf>,
}

pub(in crate::cli) fn parse_cluster_id(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|_| "expected an id as `tenure backup status` prints it".to_owned())
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum SnapshotCommand {
    /// Download a backup and verify it
    Save(SnapshotSave),
    /// Write a fresh data directory from a backup, without a server
    Restore(SnapshotRestore),
    /// Check a backup file and say what it holds
    Inspect(SnapshotInspect),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct SnapshotSave {
    /// Written only when complete and verified; a new one is its owner's to read, one that exists keeps its mode
    pub(in crate::cli) file: PathBuf,
    /// Replace the file if it exists
    #[arg(long)]
    pub(in crate::cli) force: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct SnapshotRestore {
    pub(in crate::cli) file: PathBuf,
    #[command(flatten)]
    pub(in crate::cli) target: RestoreTarget,
}

/// What the lost members had acknowledged and this one had not received is gone. Use it only if a
/// majority of the voters is lost for good; the others must never be started on their old data again.
#[derive(Debug, Args)]
pub(in crate::cli) struct Recover {
    /// Of the member that is left; it must not run, and keeps what it holds
    #[arg(long, value_name = "DIR")]
    pub(in crate::cli) data_dir: PathBuf,
    /// The data directory of the new cluster's first member; must not exist, or be empty
    #[arg(long, value_name = "DIR")]
    pub(in crate::cli) into: PathBuf,
    /// Name of that member
    #[arg(long, default_value = "n1")]
    pub(in crate::cli) name: String,
    /// Yes: acknowledged writes may be lost, and all locks end
    #[arg(long, required = true)]
    pub(in crate::cli) force_new_cluster: bool,
    /// Keep leases and their keys, each with its full TTL
    #[arg(long)]
    pub(in crate::cli) keep_leases: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct SnapshotInspect {
    pub(in crate::cli) file: PathBuf,
}
