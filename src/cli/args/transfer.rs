//! The arguments of `export` and `import`.

use super::shared::{RawBytes, ReadFrom, Secret, raw_bytes_parser};
use crate::cli::completion::key_completer;
use crate::cli::fence::Fence;
use crate::cli::forms::{Documents, Form};
use clap::{Args, ValueEnum};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(in crate::cli) struct Export {
    /// Only what begins with this
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX")]
    pub(in crate::cli) prefix: Option<RawBytes>,
    /// Write here instead of standard output; appears only when complete. A new file is its owner's to read, one that
    /// exists keeps its mode
    #[arg(short, long, value_name = "FILE")]
    pub(in crate::cli) file: Option<PathBuf>,
    #[command(flatten)]
    pub(in crate::cli) read: ReadFrom,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Import {
    /// What `export` writes, or another form; `-` is standard input
    #[arg(value_name = "FILE|-", default_value = "-")]
    pub(in crate::cli) file: PathBuf,
    /// Which form it has [default: by its name and its shape]
    #[arg(long, value_name = "FORM")]
    pub(in crate::cli) from: Option<Form>,
    /// What stands in a key between the names of a tree
    #[arg(long, value_name = "TEXT", default_value = "/")]
    pub(in crate::cli) separator: String,
    /// For YAML with several documents: the Spring profiles whose documents you want [default: those that the file
    /// makes active]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    pub(in crate::cli) profile: Vec<String>,
    /// For YAML with several documents: how to combine them [default: by their profiles, or merged if they agree]
    #[arg(long, value_name = "HOW", conflicts_with = "profile")]
    pub(in crate::cli) documents: Option<Documents>,
    /// Only show which keys would be created or changed
    #[arg(long)]
    pub(in crate::cli) dry_run: bool,
    /// What to do with a key that exists
    #[arg(long, value_name = "WHAT", default_value = "overwrite")]
    pub(in crate::cli) on_conflict: OnConflict,
    /// Put before every key
    #[arg(long, value_parser = raw_bytes_parser(), value_name = "PREFIX")]
    pub(in crate::cli) prefix: Option<RawBytes>,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    /// Copy a running etcd, and follow its changes until Ctrl-C or SIGTERM cuts over
    #[arg(long, value_name = "URL,…", value_delimiter = ',', conflicts_with_all = ["file", "from", "separator", "profile", "documents", "dry_run", "on_conflict", "prefix"])]
    pub(in crate::cli) from_etcd: Option<Vec<String>>,
    /// With --from-etcd: end as soon as the copy has caught up
    #[arg(long, requires = "from_etcd")]
    pub(in crate::cli) until_synced: bool,
    /// With --from-etcd: who reads there, by the role root; the password may also be asked for, or stand in the URL
    #[arg(long, value_name = "NAME[:PASSWORD]", env = "TENURE_ETCD_USER", hide_env_values = true)]
    pub(in crate::cli) etcd_user: Option<Secret>,
    /// A file with nothing but that user's password
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(in crate::cli) etcd_password_file: Option<PathBuf>,
    /// Authorities to trust for its https://, as PEM [default: those of this system]
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(in crate::cli) etcd_ca: Option<PathBuf>,
    /// Certificate to show there
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(in crate::cli) etcd_cert: Option<PathBuf>,
    /// Its private key [default: in the same file]
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(in crate::cli) etcd_key: Option<PathBuf>,
    /// With --from-etcd: leave users and roles out
    #[arg(long, requires = "from_etcd")]
    pub(in crate::cli) without_users: bool,
    /// With --from-etcd: delete what is here and not in the etcd
    #[arg(long, requires = "from_etcd")]
    pub(in crate::cli) replace: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum OnConflict {
    Overwrite,
    Skip,
    Fail,
}
