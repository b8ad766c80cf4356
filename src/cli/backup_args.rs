//! What can be typed about backups that look after themselves.

use super::args::{Verbatim, verbatim};
use super::exit::CliError;
use super::session::note;
use super::when::When;
use crate::model::limits::REVISION_JUMP_MAX;
use crate::node::config::parse;
use crate::node::restore::Plan;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// Where the backups are, and what opens them.
#[derive(Debug, Args)]
pub(super) struct Backups {
    /// A directory, s3://bucket/path, gs://… or az://…, as the members' --backup-to
    #[arg(long, value_name = "DIR|URL", env = "TENURE_BACKUP_TO")]
    pub(super) from: String,
    /// The key or passphrase that they are encrypted with
    #[arg(long, value_name = "FILE", env = "TENURE_BACKUP_KEY_FILE")]
    pub(super) backup_key_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(super) enum BackupCommand {
    /// Say what could be restored now, and to when
    Status(Backups),
}

#[derive(Debug, Args)]
pub(super) struct Restore {
    #[command(flatten)]
    pub(super) backups: Backups,
    /// What it was then: a time such as 1h or '2026-12-18 09:14:59' [default: the newest state]
    #[arg(long, value_name = "TIME", value_parser = When::parse)]
    pub(super) at: Option<When>,
    /// The id of the cluster that was backed up, if there are several [default: the running cluster]
    #[arg(long, value_name = "ID", value_parser = cluster_id)]
    pub(super) cluster: Option<u64>,
    #[command(flatten)]
    pub(super) target: RestoreTarget,
    /// Only keys that begin with this, in the running cluster: as they were, and no others
    #[arg(long, value_parser = verbatim(), value_name = "PREFIX", requires = "confirm", conflicts_with = "keep_leases")]
    pub(super) prefix: Option<Verbatim>,
}

/// Where a former state goes.
#[derive(Debug, Args)]
pub(super) struct RestoreTarget {
    /// Make a fresh data directory of it, without a server; must not exist, or be empty
    #[arg(long, value_name = "DIR", required_unless_present = "confirm")]
    pub(super) data_dir: Option<PathBuf>,
    /// Name of the member that will serve that directory
    #[arg(long, default_value = "n1")]
    pub(super) name: String,
    /// Replace everything in the running cluster of this name or id; with --ns, in that namespace
    #[arg(long, value_name = "CLUSTER", conflicts_with_all = ["data_dir", "name"])]
    pub(super) confirm: Option<String>,
    /// Also if that turns authentication off in the running cluster, so that whoever reaches it may do everything
    #[arg(long, requires = "confirm")]
    pub(super) without_auth: bool,
    /// Bring back leases and their keys, each with its full TTL. Locks are always released
    #[arg(long)]
    pub(super) keep_leases: bool,
    #[command(flatten)]
    etcdutl: Box<EtcdutlFlags>,
}

// The flags of `etcdutl snapshot restore`.
#[derive(Debug, Args)]
#[group(conflicts_with = "confirm")]
struct EtcdutlFlags {
    /// All voters of the new cluster, which serves once a majority has met. Implies --keep-leases
    #[arg(long, value_name = "NAME=URL,…")]
    initial_cluster: Option<String>,
    /// Members restored with different tokens never form one cluster
    #[arg(long, value_name = "TOKEN")]
    initial_cluster_token: Option<String>,
    /// This member's peer URL; must match --initial-cluster
    #[arg(long, value_name = "URL", requires = "initial_cluster")]
    initial_advertise_peer_urls: Option<String>,
    /// Raise the revision by this much, if that is more than the usual 1000000000
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..=REVISION_JUMP_MAX))]
    bump_revision: Option<i64>,
    // Older revisions always count as compacted, the file is always checked, and nothing is mapped into memory.
    #[arg(long, hide = true, require_equals = true)]
    mark_compacted: Option<Option<bool>>,
    #[arg(long, hide = true, require_equals = true)]
    skip_hash_check: Option<Option<bool>>,
    #[arg(long, hide = true)]
    initial_memory_map_size: Option<u64>,
    #[arg(long, hide = true)]
    wal_dir: Option<PathBuf>,
}

impl RestoreTarget {
    /// Checks the flags for a fresh data directory against each other.
    pub(super) fn to_plan(&self) -> Result<Plan, CliError> {
        let (flags, name) = (&self.etcdutl, &self.name);
        let mut plan = Plan::new(name);
        if let Some(members) = &flags.initial_cluster {
            let wrong = |why: String| CliError::Usage(format!("--initial-cluster: {why}"));
            plan.initial_cluster = parse::initial_cluster(members).map_err(wrong)?;
            let own = plan.initial_cluster.iter().find(|(member, _)| member == name);
            let (_, url) =
                own.ok_or_else(|| wrong(format!("it has no member {name}; say with --name which one this is")))?;
            if let Some(advertised) = flags.initial_advertise_peer_urls.as_ref().filter(|advertised| *advertised != url)
            {
                return Err(wrong(format!(
                    "{name} has the URL {url}, but --initial-advertise-peer-urls says {advertised}"
                )));
            }
        }
        if flags.wal_dir.is_some() {
            note("--wal-dir is ignored: the log is in the directory `wal` below --data-dir");
        }
        plan.initial_cluster_token = flags.initial_cluster_token.clone().unwrap_or_default();
        plan.keep_leases = self.keep_leases || flags.initial_cluster.is_some();
        plan.bump_revision = flags.bump_revision.unwrap_or_default();
        Ok(plan)
    }
}

pub(super) fn cluster_id(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|_| "expected an id as `tenure backup status` prints it".to_owned())
}
