//! The arguments of `export` and `import`.

use super::SourceFormat;
use super::{RawBytes, ReadFrom, Secret, raw_bytes_parser};
use clap::{Args, ValueEnum};
use std::path::PathBuf;
use tenure_shell::completion::key_completer;
use tenure_shell::session::fence::Fence;

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Export only the keys with this prefix
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX")]
    pub(crate) prefix: Option<RawBytes>,
    /// Write to this file instead of standard output; it appears only when complete. A new file is readable only by
    /// you, and an existing file keeps its permissions
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) read: ReadFrom,
}

#[derive(Debug, Args)]
pub(crate) struct Import {
    /// File to import, in any format that --from lists; `-` reads standard input
    #[arg(value_name = "FILE|-", default_value = "-")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) format: SourceFormat,
    /// Do not warn about a source without keys
    #[arg(long)]
    pub(crate) allow_empty: bool,
    /// Only show which keys would be created or changed
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// What to do if an imported key already exists: `overwrite`, `skip` or `fail`
    #[arg(long, value_name = "WHAT", default_value = "overwrite")]
    pub(crate) on_conflict: OnConflict,
    /// Add this prefix to every imported key
    #[arg(long, value_parser = raw_bytes_parser(), value_name = "PREFIX")]
    pub(crate) prefix: Option<RawBytes>,
    #[command(flatten)]
    pub(crate) fence: Fence,
    /// Copy the data of a running etcd, and keep copying its changes until you cut over with Ctrl-C or SIGTERM
    #[arg(long, value_name = "URL,…", value_delimiter = ',', conflicts_with_all = ["file", "from", "separator", "profile", "encoding", "documents", "allow_partial", "allow_empty", "dry_run", "on_conflict", "prefix"])]
    pub(crate) from_etcd: Option<Vec<String>>,
    /// With --from-etcd: exit as soon as all of etcd's data is copied, instead of continuing to copy its changes
    #[arg(long, requires = "from_etcd")]
    pub(crate) until_synced: bool,
    /// With --from-etcd: an etcd user with the root role. You can also give the password in the URL or at a prompt
    #[arg(long, value_name = "NAME[:PASSWORD]", env = "TENURE_ETCD_USER", hide_env_values = true)]
    pub(crate) etcd_user: Option<Secret>,
    /// Read the password for --etcd-user from this file
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(crate) etcd_password_file: Option<PathBuf>,
    /// CA certificates to trust for etcd, in PEM format [default: the system's CA certificates]
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(crate) etcd_ca: Option<PathBuf>,
    /// Client certificate to present to etcd
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(crate) etcd_cert: Option<PathBuf>,
    /// Private key for --etcd-cert [default: read from the --etcd-cert file]
    #[arg(long, value_name = "FILE", requires = "from_etcd")]
    pub(crate) etcd_key: Option<PathBuf>,
    /// With --from-etcd: do not copy users and roles
    #[arg(long, requires = "from_etcd")]
    pub(crate) without_users: bool,
    /// With --from-etcd: delete data in Tenure that does not exist in etcd
    #[arg(long, requires = "from_etcd")]
    pub(crate) replace: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnConflict {
    Overwrite,
    Skip,
    Fail,
}
